//! Encodes the messages that go out on a work stream, and splits those that are too large.
//!
//! Messages that take long to send are sent in parts. Echoes of heartbeats pass in between, because the worker would
//! otherwise stop its steps.
//!
//! Encoding runs on the task of the connection, so that it does not slow down the threads that apply entries.

use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use futures::stream::BoxStream;
use prost::Message;
use tokio::sync::mpsc;
use tonic::Status;

use holdfast_codec::wire::{self, large};
use holdfast_proto::{
    codes,
    parts::PartSender,
    v1::{self, to_worker::Message as ToWorker},
};
use holdfast_raft::{Freshness, ProposeError};
use holdfast_scheduler::{
    ids::{Fence, Generation, RunId},
    reply::{Rejected, Reply},
    rows::TypedRows,
};

use super::position;
use crate::{
    machine::SnapshotRows,
    partitions::Partition,
    workers::streams::{AdvanceResult, Outgoing, QUEUED_MAX},
};

/// The outgoing half of a work stream. It ends after the queue's last message. Without `parts`, all messages are sent
/// whole. `is_delayed` is set while messages wait for a large one.
pub(super) fn outbound(
    partition: Arc<Partition>,
    parts: Option<PartSender>,
    is_delayed: Arc<AtomicBool>,
    queue: mpsc::Receiver<Outgoing>,
) -> BoxStream<'static, Result<v1::ToWorker, Status>> {
    let state = Outbound {
        encoder: Encoder::new(partition),
        parts,
        is_delayed,
        queue,
        ready: VecDeque::new(),
        has_ended: false,
    };
    Box::pin(futures::stream::unfold(state, |mut state| async move {
        let message = state.next().await?;
        Some((Ok(message), state))
    }))
}

struct Outbound {
    encoder: Encoder,
    parts: Option<PartSender>,
    is_delayed: Arc<AtomicBool>,
    queue: mpsc::Receiver<Outgoing>,
    /// Encoded messages that have not been sent yet.
    ready: VecDeque<ToWorker>,
    has_ended: bool,
}

impl Outbound {
    /// The next message, or the next part of a large one.
    async fn next(&mut self) -> Option<v1::ToWorker> {
        loop {
            while let Some(parts) = &mut self.parts
                && parts.is_sending()
            {
                if let Some(part) = parts.next_part(Instant::now()) {
                    return Some(to_worker(ToWorker::Part(part)));
                }
                if let Some(urgent) = self.wait_for_confirmation().await {
                    return Some(to_worker(urgent));
                }
            }
            let next = self.next_whole().await?;
            let is_first = matches!(next, ToWorker::Welcome(_)); // workers expect it to be whole
            let message = to_worker(next);
            match &mut self.parts {
                Some(parts) if !is_first && parts.must_split(message.encoded_len()) => {
                    parts.start(message.encode_to_vec().into());
                    self.is_delayed.store(true, Ordering::Relaxed);
                }
                _ => return Some(message),
            }
        }
    }

    /// Waits until the worker has received a part, or until there is a message that must not wait for that.
    async fn wait_for_confirmation(&mut self) -> Option<ToWorker> {
        match self.queue.recv().await {
            Some(Outgoing::PartConfirmed) => self.confirm_part(),
            Some(Outgoing::Message(urgent @ (ToWorker::Beat(_) | ToWorker::PartReceived(_)))) => {
                return Some(urgent);
            }
            Some(Outgoing::End(last)) => self.abandon(last),
            Some(later) if self.ready.len() < QUEUED_MAX => {
                self.encoder.encode(later, &mut self.ready);
            }
            Some(_) | None => self.abandon(None),
        }
        None
    }

    /// Ends the stream in the middle of a large message. The worker attaches again, and then gets what it lacks.
    fn abandon(&mut self, last: Option<ToWorker>) {
        self.parts = None;
        self.ready = last.into_iter().collect();
        self.has_ended = true;
    }

    fn confirm_part(&mut self) {
        if let Some(parts) = &mut self.parts {
            parts.confirm(Instant::now());
            self.is_delayed.store(parts.is_sending(), Ordering::Relaxed);
        }
    }

    async fn next_whole(&mut self) -> Option<ToWorker> {
        while self.ready.is_empty() {
            if self.has_ended {
                return None;
            }
            match self.queue.recv().await? {
                Outgoing::PartConfirmed => self.confirm_part(),
                Outgoing::End(last) => {
                    self.has_ended = true;
                    self.ready.extend(last);
                }
                out => self.encoder.encode(out, &mut self.ready),
            }
        }
        let message = self.ready.pop_front()?;
        if large::missing_bytes(&message) == 0 {
            return Some(message);
        }
        // The rare future is boxed, because this one is moved for each message.
        Box::pin(self.restore_payloads(message)).await
    }

    /// Reads large payloads at the last moment, so that only one message at a time has them in memory.
    /// If that fails, the stream ends, and the worker connects again.
    async fn restore_payloads(&mut self, mut message: ToWorker) -> Option<ToWorker> {
        let replica = &self.encoder.partition.replica;
        let restored = replica.read(Freshness::Stale, move |rows| {
            large::restore_message(&SnapshotRows(rows), &mut message).map(|()| message)
        });
        match restored.await {
            Ok((Ok(message), _)) => Some(message),
            Ok((Err(fault), _)) => {
                tracing::warn!(%fault, "a message to a worker cannot be completed");
                None
            }
            Err(error) => {
                tracing::warn!(%error, "the payloads for a worker cannot be read");
                None
            }
        }
    }
}

fn to_worker(message: ToWorker) -> v1::ToWorker {
    let message = Some(message);
    v1::ToWorker { message }
}

struct Encoder {
    partition: Arc<Partition>,
    /// The generations of the runs that are driven over this stream, by the fences of their drivers. Idempotency keys
    /// contain them.
    generations: HashMap<Fence, Generation>,
    /// Counters of replies to Advances, indexed by the number of the outcome.
    outcomes: Vec<metrics::Counter>,
}

impl Encoder {
    fn new(partition: Arc<Partition>) -> Self {
        let outcomes = (0..).map_while(|number| v1::AdvanceOutcome::try_from(number).ok());
        let counter = |outcome: v1::AdvanceOutcome| metrics::counter!("holdfast_advances_total", "outcome" => outcome.as_str_name());
        Self {
            partition,
            generations: HashMap::new(),
            outcomes: outcomes.map(counter).collect(),
        }
    }

    fn encode(&mut self, out: Outgoing, ready: &mut VecDeque<ToWorker>) {
        match out {
            Outgoing::Message(message) => ready.push_back(message),
            Outgoing::DriverLease(generation, drive) => {
                self.generations
                    .insert(Fence::from_wire(drive.fence), generation);
                ready.push_back(ToWorker::Drive(*drive));
            }
            Outgoing::News(generation, news) => {
                self.generations
                    .insert(Fence::from_wire(news.fence), generation);
                if !news.deliveries.is_empty() || !news.grants.is_empty() {
                    ready.push_back(ToWorker::News(news));
                }
            }
            Outgoing::Advanced(advanced) => {
                ready.extend(wire::split_answer(self.reply_to_advance(advanced)));
            }
            Outgoing::Reported(mut reported) => {
                if let Some(failed) = reported.next_try.take() {
                    let run = RunId::from_stored(&reported.run);
                    reported.next_try = self.partition.next_tries(&run, vec![failed]).pop();
                }
                ready.push_back(ToWorker::Reported(reported));
            }
            Outgoing::End(last) => ready.extend(last),
            Outgoing::PartConfirmed => {}
        }
    }

    fn reply_to_advance(&mut self, advanced: AdvanceResult) -> v1::Advanced {
        let reply = match advanced.result {
            Ok((reply, at)) => v1::Advanced {
                position: Some(position(at)),
                next_tries: self.partition.next_tries(&advanced.run, advanced.failed),
                ..self.convert_reply(&advanced.run, advanced.fence, reply)
            },
            Err(error @ ProposeError::TooLarge { .. }) => v1::Advanced {
                outcome: v1::AdvanceOutcome::Refused.into(),
                detail: error.to_string(),
                code: codes::TOO_LARGE.id.to_owned(),
                ..v1::Advanced::default()
            },
            Err(error) => v1::Advanced {
                outcome: v1::AdvanceOutcome::Unknown.into(),
                detail: error.to_string(),
                ..v1::Advanced::default()
            },
        };
        let outcome = reply.outcome();
        if let Some(counter) = self.outcomes.get(outcome as usize) {
            counter.increment(1);
        }
        if !is_lease_kept(outcome) {
            self.generations.remove(&advanced.fence);
        }
        v1::Advanced {
            run: advanced.run.as_str().to_owned(),
            fence: advanced.fence.number(),
            number: advanced.number,
            ..reply
        }
    }

    fn convert_reply(&mut self, run: &RunId, fence: Fence, reply: Reply) -> v1::Advanced {
        if let Reply::Rejected(Rejected::StaleFence(_) | Rejected::NoSuchRun(_)) = &reply {
            metrics::counter!("holdfast_stale_fence_total").increment(1);
        }
        let has_grants = matches!(&reply, Reply::Advanced(advanced) if !advanced.grants.is_empty());
        let generation = if has_grants {
            self.generation(run, fence)
        } else {
            Generation::default() // not used
        };
        let Partition {
            number: group,
            namespace,
            ..
        } = &*self.partition;
        wire::answer_to_advance(*group, reply, |grant| {
            wire::grant_to_wire(namespace, run, generation, grant)
        })
    }

    /// The generation is known from the Drive. If the worker reattached with a run that it already
    /// drives, it is read once.
    fn generation(&mut self, run: &RunId, fence: Fence) -> Generation {
        if let Some(generation) = self.generations.get(&fence) {
            return *generation;
        }
        let found = self
            .partition
            .replica
            .look(|rows| SnapshotRows(rows).run(run));
        let generation = found.ok().flatten().map(|run| run.generation);
        // If the run has ended by now, its grants are no
        // longer valid, and the generation does not matter.
        let generation = generation.unwrap_or(Generation(1));
        self.generations.insert(fence, generation);
        generation
    }
}

/// Whether the worker continues to drive the run after this reply.
fn is_lease_kept(outcome: v1::AdvanceOutcome) -> bool {
    matches!(
        outcome,
        v1::AdvanceOutcome::GoesOn
            | v1::AdvanceOutcome::Deliveries
            | v1::AdvanceOutcome::Interrupted
            | v1::AdvanceOutcome::Refused
            | v1::AdvanceOutcome::Unknown
    )
}
