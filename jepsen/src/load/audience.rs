//! The clients that call counters, read stories and send events, beside the other load.
//!
//! Unlike the other clients, they repeat a call at the next node until it is answered. Only the starts of counters and
//! stories are in the common history.

mod callers;
mod readers;
mod senders;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{join, join_all};
use serde::Serialize;
use tokio::sync::watch;
use tonic::Status;
use tonic_types::StatusExt;

use super::{
    ApiClient, CALL_TIMEOUT, Clients, NodeClient, PlannedCall, Workload, first_serial, with_timeout,
};
use crate::dice::Dice;
use crate::records::{Call, EVENTS, Outcome, READS, REQUESTS};
use crate::store::{JsonLines, RunStore};

/// How long a node holds a call that waits for a reply or a batch.
const WAIT_MS: u64 = 1500;
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// After the end of the load, the last counters and stories get this much time. The checkers report what is left.
const END_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Audience {
    clients: Arc<Clients>,
    api: ApiClient,
    requests: JsonLines,
    reads: JsonLines,
    events: JsonLines,
    stop: watch::Receiver<bool>,
}

impl Audience {
    pub(crate) fn new(
        clients: &Arc<Clients>,
        store: &RunStore,
        stop: watch::Receiver<bool>,
    ) -> io::Result<Self> {
        Ok(Self {
            clients: Arc::clone(clients),
            api: ApiClient::default(),
            requests: store.json_lines(REQUESTS)?,
            reads: store.json_lines(READS)?,
            events: store.json_lines(EVENTS)?,
            stop,
        })
    }

    /// Keeps the counters, stories and serial keys of the workload busy until the load stops, and then lets them end.
    pub(crate) async fn run(self, seed: u64, workload: &Workload) {
        let this = &self;
        let dice = |name: &str, number: u32| Dice::new(seed).stream(&format!("{name}-{number}"));
        let pairs = (0..workload.entities()).map(|number| async move {
            let counters = this.call_counters(dice("counter", number));
            let stories = this.read_stories(dice("story", number));
            Box::pin(join(counters, stories)).await;
        });
        let senders =
            (0..workload.event_keys()).map(|key| this.send_events(key, dice("events", key)));
        let mut stop = self.stop.clone();
        let timeout = async {
            drop(stop.wait_for(|is_stopped| *is_stopped).await);
            tokio::time::sleep(END_TIMEOUT).await;
        };
        tokio::select! {
            _ = join(join_all(pairs), join_all(senders)) => {}
            () = timeout => {}
        }
    }

    fn is_stopped(&self) -> bool {
        *self.stop.borrow()
    }

    /// Starts a run, and returns its ID. `input` gets its serial.
    async fn start(&self, workflow: &str, input: impl FnOnce(u64) -> serde_json::Value) -> String {
        let mut client = self.clients.new_client();
        let (run, serial) = (format!("{workflow}-{client}"), first_serial(client));
        let mut start = PlannedCall {
            node: client as usize,
            call: Call::Start {
                run: run.clone(),
                workflow: workflow.to_owned(),
                serial,
            },
            input: Some(input(serial).to_string()),
            needs_fresh_read: false,
        };
        let mut seen = BTreeMap::new();
        loop {
            let call = self
                .clients
                .call(&self.api, client, start.clone(), &mut seen);
            match call.await.outcome {
                Outcome::Ok => return run,
                Outcome::Fail => {}
                Outcome::Info => client = self.clients.new_client(),
            }
            start.node += 1;
            // Starts that fail at once must not outnumber the answered calls of the other clients.
            tokio::time::sleep(10 * RETRY_DELAY).await;
        }
    }

    /// Makes one call at the node after `node`. Returns the name of that node, and the answer or the code of the error.
    async fn call_next_node<T, F>(
        &self,
        node: &mut usize,
        call: impl FnOnce(NodeClient) -> F,
    ) -> (String, Result<T, String>)
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        *node += 1;
        let (name, address) = self.clients.node(*node);
        let answer = match self.api.node(&address) {
            Ok(client) => with_timeout(CALL_TIMEOUT, call(client)).await,
            Err(status) => Err(status),
        };
        if answer.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
        let code = |status: Status| match status.get_details_error_info() {
            Some(info) => info.reason,
            None => format!("{:?}: {}", status.code(), status.message()),
        };
        (name, answer.map_err(code))
    }

    fn record(&self, file: &JsonLines, line: &impl Serialize) {
        if file.append(line).is_err() {
            self.clients.unwritten.fetch_add(1, Ordering::Relaxed);
        }
    }
}
