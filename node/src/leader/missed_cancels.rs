//! Lets workers replay runs that were cancelled or timed out while no worker had their function in memory.
//!
//! A function that has seen the cancellation may request steps that do not happen any more, and the run gets a warning
//! about them. The replay changes nothing else. So it is slow, and is left out if many runs are cancelled at once.

use std::sync::Arc;

use holdfast_proto::v1::{self, to_worker::Message};
use holdfast_scheduler::{
    ids::SessionId,
    rows::{Fault, ReadRows},
    values::run::Run,
};

use super::LeaderTask;
use crate::{partitions::Partition, workers::streams::Outgoing};

/// The most runs that wait for their replay.
const WAITING_MAX: usize = 100;

impl LeaderTask {
    pub(super) fn note_missed_cancel(&mut self, run: &Arc<Run>) {
        let streams = &self.partition.streams;
        let cached = run
            .driver
            .cached
            .and_then(|cached| streams.of(cached.session));
        // A worker that has the function in memory continues it when the cancellation arrives.
        let is_in_memory = cached.is_some_and(|stream| stream.worker().leases.may_remember(run));
        if self.core.epoch().is_some() && !is_in_memory && self.missed_cancels.len() < WAITING_MAX {
            self.missed_cancels.push_back(Arc::clone(run));
        }
    }

    /// Sends the next run to a worker. If there is none for its version, the run waits behind the others.
    pub(super) async fn replay_missed_cancel(&mut self) {
        let Some(run) = self.missed_cancels.pop_front() else {
            return;
        };
        let (partition, replayed) = (Arc::clone(&self.partition), Arc::clone(&run));
        let read = self.read_rows(move |rows| replay(rows, &partition, &replayed));
        let Some(Some((session, messages))) = read.await else {
            return self.missed_cancels.push_back(run);
        };
        for replay in messages {
            let message = Outgoing::Message(Message::Replay(replay));
            self.partition.streams.send(session, message);
        }
    }
}

/// A connected worker that has the code of the run, and the messages to it. They have no number, because the worker
/// reports warnings in an Advance.
fn replay(
    rows: &impl ReadRows,
    partition: &Partition,
    run: &Run,
) -> Result<Option<(SessionId, Vec<v1::Replay>)>, Fault> {
    let mut workers = partition.workers_with_code_of(run).into_iter();
    let worker = workers.find(|session| partition.streams.of(session.id).is_some());
    let (Some(worker), Some(last)) = (worker, &run.driver.last_advance) else {
        return Ok(None);
    };
    let parts = partition.offers(rows).replay(run, run.version)?;
    let messages = parts.into_iter().map(|part| v1::Replay {
        number: 0,
        more: part.more,
        runs: vec![v1::Drive {
            fence: last.fence.number(),
            advance: last.number.0,
            ..part
        }],
    });
    Ok(Some((worker.id, messages.collect())))
}
