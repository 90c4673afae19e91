//! The probe with which nodes find out whether the others answer at their API addresses.
//!
//! It needs no key and no leader, and is never forwarded.

use std::{
    collections::HashMap,
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use axum::{
    http::Request,
    response::{IntoResponse, Response},
};
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::{body::Body, codegen::Service, transport::Channel};

use holdfast_raft::NodeId;

use super::Api;
use crate::stop::stopped;

pub(crate) const PATH: &str = "/api/node-probe";
/// The header with the node that has answered. An address that is meant for clients may lead to another one from here.
const ANSWERED_BY: &str = "holdfast-node";
/// A port may serve its open connections, and accept no new one. All nodes connect again at the same times, so that a
/// failure of the name service does not look like that of the first node that it hits.
const RECONNECT_EVERY_MS: u64 = 5_000;

static HAS_BEEN_REACHED: AtomicBool = AtomicBool::new(false);

/// Whether any probe has arrived since this process started.
pub(crate) fn has_been_reached() -> bool {
    HAS_BEEN_REACHED.load(Ordering::Relaxed)
}

pub(crate) fn answer(this: NodeId) -> Response {
    HAS_BEEN_REACHED.store(true, Ordering::Relaxed);
    [(ANSWERED_BY, this.0.to_string())].into_response()
}

/// Probes the other nodes until `stop` is set.
pub(crate) async fn follow(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    let prober = Arc::new(Prober {
        api: Arc::clone(&api),
        connections: Mutex::default(),
    });
    let probing = api.groups.probe_apis(Arc::new(move |node, address| {
        let (prober, address) = (Arc::clone(&prober), address.to_owned());
        Box::pin(async move { prober.probe(node, &address).await.is_some() })
    }));
    tokio::select! {
        () = probing => {}
        () = stopped(&mut stop) => {}
    }
}

struct Prober {
    api: Arc<Api>,
    /// The connections on which the last probe has succeeded, with the period in which each was opened.
    connections: Mutex<HashMap<NodeId, (Channel, u64)>>,
}

impl Prober {
    /// `None` unless the node answers.
    async fn probe(&self, node: NodeId, address: &str) -> Option<()> {
        let (mut channel, opened_in) = self.take_connection(node, address)?;
        poll_fn(|cx| channel.poll_ready(cx)).await.ok()?;
        let request = Request::get(PATH).body(Body::empty()).ok()?;
        let response = channel.call(request).await.ok()?;
        let has_answered = match response.headers().get(ANSWERED_BY) {
            Some(answering) => *answering == node.0.to_string(),
            None => !response.status().is_server_error(), // A proxy answers so for a node that it does not reach.
        };
        has_answered.then(|| drop(self.connections.lock().insert(node, (channel, opened_in))))
    }

    fn take_connection(&self, node: NodeId, address: &str) -> Option<(Channel, u64)> {
        let mut connections = self.connections.lock();
        let period = self.api.clock.wall_ms() / RECONNECT_EVERY_MS;
        connections.retain(|_, (_, opened_in)| *opened_in == period);
        let open = || Some((self.api.forwarder.connect_to(address).ok()?, period));
        connections.remove(&node).or_else(open)
    }
}
