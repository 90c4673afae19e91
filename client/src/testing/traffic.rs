//! Counts what clients and workers cause in a test cluster, for the budgets of `docs/internals/budgets.md`.
//!
//! Whatever is sent periodically or merged by time is left out, so that the counts do not depend on the machine.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_codec::log;
use holdfast_proto::v1::{from_worker::Message as FromWorker, to_worker::Message as ToWorker};
use holdfast_scheduler::entry::Entry;
use parking_lot::Mutex;
use serde::Serialize;

use super::TestCluster;

/// What has happened in a test cluster during some time. It is no part of the stable API.
#[derive(Debug, Default, Serialize)]
pub struct Traffic {
    calls: usize,
    messages: usize,
    message_bytes: usize,
    commands: usize,
    log_bytes: usize,
    /// The encoded log entries. Each has one command.
    #[serde(skip)]
    pub log: Vec<Bytes>,
}

impl TestCluster {
    /// Returns the traffic since the last call. The first call begins the counting, and returns only the log entries
    /// with which the cluster has started.
    #[doc(hidden)]
    pub fn take_traffic(&self) -> Traffic {
        self.node.with(|state| state.meter.take())
    }
}

#[derive(Clone, Default)]
pub(super) struct Meter(Arc<Mutex<Reading>>);

#[derive(Default)]
struct Reading {
    traffic: Traffic,
    is_paused: bool,
}

impl Meter {
    /// Counts nothing until the traffic is taken, so that other tests do not pay for it.
    pub(super) fn pause(&self) {
        self.0.lock().is_paused = true;
    }

    fn take(&self) -> Traffic {
        std::mem::take(&mut *self.0.lock()).traffic
    }

    fn count(&self, add: impl FnOnce(&mut Traffic)) {
        let mut reading = self.0.lock();
        if !reading.is_paused {
            add(&mut reading.traffic);
        }
    }

    pub(super) fn count_entry(&self, entry: &Entry) {
        self.count(|traffic| {
            let encoded = log::encode(entry);
            traffic.commands += 1;
            traffic.log_bytes += encoded.len();
            traffic.log.push(encoded);
        });
    }

    pub(super) fn count_call(&self, call: &str) {
        if call != "Cluster/Topology" {
            self.count(|traffic| traffic.calls += 1);
        }
    }

    pub(super) fn count_from_worker(&self, message: &FromWorker) {
        let keeps_lease = matches!(message, FromWorker::Progress(sent) if sent.progress.is_empty());
        if !keeps_lease && !matches!(message, FromWorker::Beat(_) | FromWorker::Credit(_)) {
            self.count(|traffic| traffic.add_message(message.encoded_len()));
        }
    }

    pub(super) fn count_to_worker(&self, message: &ToWorker) {
        if !matches!(message, ToWorker::Beat(_) | ToWorker::Demand(_)) {
            self.count(|traffic| traffic.add_message(message.encoded_len()));
        }
    }
}

impl Traffic {
    fn add_message(&mut self, bytes: usize) {
        self.messages += 1;
        self.message_bytes += bytes;
    }
}
