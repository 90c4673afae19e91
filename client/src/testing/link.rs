//! `Link`: the connection of a worker to a test cluster, and what the cluster knows about that worker.

use std::collections::BTreeSet;

use holdfast_codec::wire::{offers::HeldLeases, payloads::StepOutputs};
use holdfast_proto::v1::{self, to_worker::Message as ToWorker};
use tokio::sync::mpsc::UnboundedSender;

use super::traffic::Meter;

pub(super) struct Link {
    /// The id of the worker's process.
    pub(super) process: String,
    /// Distinguishes the connections of one session.
    pub(super) stream: u64,
    pub(super) held: HeldLeases,
    pub(super) outputs: StepOutputs,
    /// The fences of workflow functions that have to stop, until the worker confirms that they have.
    pub(super) stopping_functions: BTreeSet<u64>,
    pub(super) queue: UnboundedSender<v1::ToWorker>,
    pub(super) meter: Meter,
}

impl Link {
    /// A function that is cancelled while it waits has no lease, but still runs to its end and may report warnings.
    pub(super) fn await_end_of_function(&mut self, fence: u64) {
        self.stopping_functions.insert(fence);
        self.send(ToWorker::ConfirmStop(v1::ConfirmStop { fence }));
    }

    pub(super) fn send(&self, message: ToWorker) {
        self.meter.count_to_worker(&message);
        let message = Some(message);
        drop(self.queue.send(v1::ToWorker { message })); // the worker may have closed the stream
    }
}
