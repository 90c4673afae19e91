//! Measures the stages that only other nodes can see: the network of a node, and its API.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{sleep, timeout};

use super::{Limits, meter::Meter};
use crate::environment::Clock;
use crate::peer::clocks;
use crate::peer::connections::{Peer, Peers};
use crate::types::NodeId;

/// Workers that cannot reach their leader have little time left, so its API is asked more often.
const API_PAUSE: Duration = Duration::from_millis(250);
const NETWORK_PAUSE: Duration = Duration::from_millis(500);

/// Returns whether a node answers at its API address.
pub type ApiProbe = Arc<dyn Fn(NodeId, &str) -> BoxFuture<'static, bool> + Send + Sync>;

pub(crate) async fn of_networks(peers: Arc<Peers>, clock: Arc<dyn Clock>, limits: Limits) {
    let probing = peers.for_each(|peer| {
        let clock = Arc::clone(&clock);
        Box::pin(async move {
            loop {
                let answer = async { clocks::read(&peer, clock.as_ref()).await.is_some() };
                measure(&peer, &peer.network, limits, answer).await;
                sleep(NETWORK_PAUSE).await;
            }
        })
    });
    probing.await;
}

pub(crate) async fn of_apis(peers: Arc<Peers>, probe: ApiProbe, limits: Limits) {
    let probing = peers.for_each(|peer| {
        let probe = Arc::clone(&probe);
        Box::pin(async move {
            loop {
                let answer = async { probe(peer.node.id, &peer.member.api_address).await };
                measure(&peer, &peer.api, limits, answer).await;
                sleep(API_PAUSE).await;
            }
        })
    });
    probing.await;
}

/// A probe that fails counts as unfinished until a later one succeeds. A node that is down is not slow.
async fn measure(peer: &Peer, meter: &Meter, limits: Limits, answer: impl Future<Output = bool>) {
    if !peer.is_connected() {
        return meter.restart();
    }
    meter.begin();
    if timeout(limits.patience, answer).await == Ok(true) {
        meter.end();
    }
}
