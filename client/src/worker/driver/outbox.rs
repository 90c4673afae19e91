//! `Outbox`: the step results and the Advance that a node has not acknowledged yet.
//!
//! It outlives the driver. If a workflow function blocks the driver thread, another thread continues with the same
//! outbox.
//!
//! Invariant: a result stays here until an Advance carries it, and an Advance stays until the node has answered it.

use std::{collections::BTreeSet, sync::Arc};

use holdfast_proto::v1;
use parking_lot::Mutex;
use prost::Message;

/// The outbox of one run. Clones share their contents.
#[derive(Clone, Default)]
pub(crate) struct Outbox(Arc<Mutex<Contents>>);

/// Everything belongs to the same lease.
#[derive(Default)]
struct Contents {
    fence: u64,
    in_flight: Option<Arc<v1::Advance>>,
    /// Results that no Advance has carried yet.
    results: Vec<v1::StepResult>,
    /// Fences of attempts that are being executed.
    executing: BTreeSet<u64>,
}

impl Outbox {
    pub(crate) fn fence(&self) -> u64 {
        self.0.lock().fence
    }

    /// Starts a lease. Contents that belong to an older lease are discarded, because the node would refuse them.
    pub(super) fn start_lease(&self, fence: u64) {
        let mut contents = self.0.lock();
        if contents.fence != fence {
            *contents = Contents {
                fence,
                ..Contents::default()
            };
        }
    }

    pub(super) fn mark_executing(&self, fence: u64) {
        self.0.lock().executing.insert(fence);
    }

    pub(super) fn executing(&self) -> BTreeSet<u64> {
        self.0.lock().executing.clone()
    }

    pub(super) fn is_executing(&self) -> bool {
        !self.0.lock().executing.is_empty()
    }

    pub(super) fn add_result(&self, result: v1::StepResult) {
        let mut contents = self.0.lock();
        contents.executing.remove(&result.fence);
        contents.results.push(result);
    }

    /// Puts the results of an Advance that was not accepted before all newer results.
    pub(super) fn restore_results(&self, mut results: Vec<v1::StepResult>) {
        let mut contents = self.0.lock();
        results.append(&mut contents.results);
        contents.results = results;
    }

    /// Fences of the attempts whose results are here.
    pub(super) fn finished(&self) -> Vec<u64> {
        let contents = self.0.lock();
        contents.results.iter().map(|result| result.fence).collect()
    }

    pub(super) fn has_results(&self) -> bool {
        !self.0.lock().results.is_empty()
    }

    /// Whether the node has recorded the results of all attempts that have ended.
    pub(super) fn has_recorded_results(&self) -> bool {
        let contents = self.0.lock();
        let mut sent = contents.in_flight.iter();
        contents.results.is_empty() && sent.all(|advance| advance.results.is_empty())
    }

    /// Returns the oldest results that fit into this size, and at least one if there is any. They stay here until
    /// `send`.
    pub(super) fn next_results(&self, bytes_max: usize) -> Vec<v1::StepResult> {
        let contents = self.0.lock();
        let mut bytes = 0;
        let fits = |result: &&v1::StepResult| {
            bytes += result.encoded_len();
            bytes <= bytes_max
        };
        let count = contents.results.iter().take_while(fits).count().max(1);
        contents.results.iter().take(count).cloned().collect()
    }

    /// Notes that this Advance is sent, and removes the results that it carries.
    pub(super) fn send(&self, advance: Arc<v1::Advance>) {
        let mut contents = self.0.lock();
        contents.results.drain(..advance.results.len());
        contents.in_flight = Some(advance);
    }

    /// Notes that an Advance whose results were removed before is sent again.
    pub(super) fn resend(&self, advance: Arc<v1::Advance>) {
        self.0.lock().in_flight = Some(advance);
    }

    pub(super) fn is_answered(&self) -> bool {
        self.0.lock().in_flight.is_none()
    }

    pub(super) fn unanswered(&self) -> Option<v1::Advance> {
        self.0.lock().in_flight.as_deref().cloned()
    }

    /// Removes the Advance in flight, if it has this number.
    pub(super) fn take_answered(&self, number: u32) -> Option<Arc<v1::Advance>> {
        let mut contents = self.0.lock();
        contents
            .in_flight
            .take_if(|advance| advance.number == number)
    }
}
