//! The clients of the load, which make their calls one after the other and record the outcomes.
//!
//! After a call with an unknown outcome a client continues under a new number, because that call may still take effect
//! later, and the checkers expect the operations of one client not to overlap.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{ApiClient, CallResult, Generator, PlannedCall};
use crate::clock::monotonic_ns;
use crate::records::{Answer, Call, Op, Outcome, Position};
use crate::store::JsonLines;

/// Returns the names and addresses of the current nodes.
pub type NodeAddresses = Arc<dyn Fn() -> Vec<(String, String)> + Send + Sync>;

/// All clients of a test run, and the history that they record.
pub struct Clients {
    nodes: NodeAddresses,
    history: JsonLines,
    next_operation: AtomicU64,
    next_client: AtomicU32,
    /// How many operations could not be recorded.
    pub unwritten: AtomicU64,
}

impl Clients {
    /// Reserves the numbers below `clients` for the clients of the load.
    pub fn new(nodes: NodeAddresses, history: JsonLines, clients: u32) -> Arc<Self> {
        Arc::new(Self {
            nodes,
            history,
            next_operation: AtomicU64::new(0),
            next_client: AtomicU32::new(clients),
            unwritten: AtomicU64::new(0),
        })
    }

    /// Makes `rate` calls per second over all clients until `stop` is true, and then waits for calls in flight.
    pub async fn run_load(
        self: &Arc<Self>,
        generators: Vec<Generator>,
        rate: u32,
        stop: watch::Receiver<bool>,
    ) {
        let count = u32::try_from(generators.len()).unwrap_or(1).max(1);
        let interval = Duration::from_secs(1) * count / rate.max(1);
        let now = tokio::time::Instant::now();
        let mut tasks = JoinSet::new();
        for (number, generator) in (0..).zip(generators) {
            let (clients, stop) = (Arc::clone(self), stop.clone());
            // The clients start one after the other, so that their calls are spread evenly.
            let first_call = now + interval * number / count;
            tasks.spawn(async move {
                clients
                    .run_client(number, generator, first_call, interval, stop)
                    .await;
            });
        }
        while tasks.join_next().await.is_some() {}
    }

    async fn run_client(
        &self,
        mut number: u32,
        mut generator: Generator,
        first_call: tokio::time::Instant,
        interval: Duration,
        mut stop: watch::Receiver<bool>,
    ) {
        let api = ApiClient::default();
        let mut seen: BTreeMap<u32, Position> = BTreeMap::new();
        let mut next = first_call;
        loop {
            tokio::select! {
                () = tokio::time::sleep_until(next) => {}
                stopped = stop.wait_for(|is_stopped| *is_stopped) => { drop(stopped); return; }
            }
            let call = generator.next_call();
            let result = self.call(&api, number, call, &mut seen).await;
            if result.outcome == Outcome::Info {
                number = self.new_client();
            }
            // A client that was delayed does not catch up.
            next = (next + interval).max(tokio::time::Instant::now());
        }
    }

    /// The number of an additional client.
    pub fn new_client(&self) -> u32 {
        self.next_client.fetch_add(1, Ordering::Relaxed)
    }

    /// The name and the address of the node with this index, modulo the number of nodes.
    pub(super) fn node(&self, index: usize) -> (String, String) {
        let mut nodes = (self.nodes)();
        nodes.swap_remove(index % nodes.len())
    }

    /// Makes one call and records it. `seen` has the newest position that the client has seen of each group.
    pub async fn call(
        &self,
        api: &ApiClient,
        client: u32,
        planned: PlannedCall,
        seen: &mut BTreeMap<u32, Position>,
    ) -> CallResult {
        let (node, address) = self.node(planned.node);
        let mut call = planned.call;
        if let Call::Get { at_least, .. } = &mut call
            && planned.needs_fresh_read
        {
            // With several groups it is not known here which position belongs to the run.
            *at_least = match seen.len() {
                1 => seen.values().next().copied(),
                _ => None,
            };
        }
        let id = self.next_operation.fetch_add(1, Ordering::Relaxed);
        let t_inv = monotonic_ns();
        let result = api.call(&address, &call, planned.input.as_deref()).await;
        let t_ret = monotonic_ns();
        // A node that was recovered by mistake answers stale reads with positions that the cluster never reaches.
        if let Some(position) = result.position
            && !matches!(call, Call::Get { stale: true, .. })
        {
            let newest = seen.entry(position.group).or_insert(position);
            *newest = (*newest).max(position);
        }
        self.record(&Op {
            id,
            client,
            node,
            call,
            t_inv,
            t_ret,
            outcome: result.outcome,
            answer: result.answer.clone(),
            error: result.error.clone(),
            position: result.position,
        });
        result
    }

    /// Records a call that was made in another way, for example by a command. `span` is the time at which it was sent
    /// and the time at which it returned. Without an answer its outcome is unknown.
    pub(crate) fn record_call(
        &self,
        client: u32,
        call: Call,
        span: (u64, u64),
        answer: Option<Answer>,
    ) {
        let (t_inv, t_ret) = span;
        let outcome = if answer.is_some() {
            Outcome::Ok
        } else {
            Outcome::Info
        };
        self.record(&Op {
            id: self.next_operation.fetch_add(1, Ordering::Relaxed),
            client,
            node: String::new(), // the caller chose the node, and does not report which
            call,
            t_inv,
            t_ret,
            outcome,
            answer,
            error: None,
            position: None,
        });
    }

    fn record(&self, op: &Op) {
        if self.history.append(op).is_err() {
            self.unwritten.fetch_add(1, Ordering::Relaxed);
        }
    }
}
