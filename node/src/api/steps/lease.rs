//! `Steps.Lease`: waits until the leader has steps for a worker.

use std::{iter, sync::Arc, time::Duration};

use futures::{FutureExt, StreamExt, stream::BoxStream};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until};
use tonic::Status;

use holdfast_codec::wire::{
    BadRequest,
    steps::{self, LeaseName, SessionName},
};
use holdfast_proto::v1::{self, to_worker::Message as ToWorker};
use holdfast_raft::{Freshness, ProposeError};
use holdfast_scheduler::ids::{Fence, SessionId};

use super::{StepsApi, sessions::session_ended};
use crate::{
    api::{outbound::outbound, status},
    leader::ToLeader,
    partitions::Partition,
    workers::streams::{AttachedWorker, Stream},
};

/// The longest time that a call waits, and the default.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// A lease is committed before the worker gets it, which takes a moment.
const WAIT_MIN: Duration = Duration::from_millis(100);

type Messages = BoxStream<'static, Result<v1::ToWorker, Status>>;

impl StepsApi {
    pub(super) async fn wait_for_steps(
        &self,
        partition: &Arc<Partition>,
        session: &SessionName,
        request: &v1::LeaseRequest,
    ) -> Result<v1::LeaseReply, Status> {
        let held = request.leases.iter().map(|lease| LeaseName::parse(lease));
        let held: Result<Vec<LeaseName>, BadRequest> = held.collect();
        let held = held.map_err(status::bad_request)?;
        // A majority has to confirm that this node still leads. Otherwise it may offer steps again that were reported
        // to the new leader.
        let open = self.open_session(partition, session, Freshness::Linear);
        if open.await?.is_none() {
            return Err(session_ended(session.id));
        }
        let wait = match request.wait_ms {
            0 => WAIT_MAX,
            ms => Duration::from_millis(ms).clamp(WAIT_MIN, WAIT_MAX),
        };
        let beat = self.0.lease.beat;
        let worker = AttachedWorker {
            polls: true,
            ..AttachedWorker::default()
        };
        let (stream, queue) = Stream::open(worker);
        let call = OpenCall {
            partition: Arc::clone(partition),
            session: session.id,
            stream: stream.id(),
            held: held.iter().map(|lease| lease.fence).collect(),
            free_slots: request.free_slots.max(1).into(),
        };
        partition.streams.insert(session.id, stream);
        if let Some(drain) = partition.drains.of(session.id) {
            sleep(wait.min(beat)).await; // The worker may call again at once.
            return Ok(drained(drain));
        }
        let messages = outbound(Arc::clone(partition), None, Arc::default(), queue);
        call.wait(messages, wait, beat).await
    }
}

/// A call that waits for steps. The leader task sends to it what it would send over a work stream.
struct OpenCall {
    partition: Arc<Partition>,
    session: SessionId,
    stream: u64,
    held: Vec<Fence>,
    free_slots: u64,
}

impl OpenCall {
    async fn wait(
        &self,
        mut messages: Messages,
        wait: Duration,
        beat: Duration,
    ) -> Result<v1::LeaseReply, Status> {
        let deadline = Instant::now() + wait;
        let mut polls = interval(beat);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let message = tokio::select! {
                biased;
                message = messages.next() => message.transpose()?,
                _ = polls.tick() => {
                    self.poll().await?;
                    continue;
                }
                () = sleep_until(deadline) => return Ok(v1::LeaseReply::default()),
            };
            let Some(message) = message else {
                return Err(self.why_ended());
            };
            match message.message {
                Some(ToWorker::Execute(execute)) => {
                    return Ok(gather(execute, &mut messages, self.free_slots));
                }
                Some(ToWorker::Drain(drain)) => return Ok(drained(drain)),
                Some(ToWorker::Moved(moved)) => {
                    return Err(status::not_leader(moved.partition, Some(moved.address)));
                }
                Some(ToWorker::SessionEnded(_)) => return Err(session_ended(self.session)),
                _ => {} // The worker learns everything else from its heartbeats.
            }
        }
    }

    /// Says how many steps the worker wants, and that it is still there.
    async fn poll(&self) -> Result<(), Status> {
        let poll = ToLeader::Poll {
            session: self.session,
            held: self.held.clone(),
            steps: self.free_slots,
        };
        let partition = &self.partition;
        if partition.is_led_here() && partition.leader.send(poll).await.is_ok() {
            return Ok(());
        }
        let leader = partition.other_leader_address();
        Err(status::not_leader(partition.number, leader))
    }

    /// Why the leader task sends nothing more to this call.
    fn why_ended(&self) -> Status {
        let current = self.partition.streams.of(self.session);
        if current.is_some_and(|stream| stream.id() == self.stream) {
            // The input of a step could not be read. The next call gets the step.
            return status::propose(&ProposeError::Unknown, None);
        }
        let problem = "another call of this worker has taken the place of this one; make one call at a time, and ask for several steps with free_slots";
        status::invalid("session", problem)
    }
}

impl Drop for OpenCall {
    /// Until its next call, the worker gets no more steps.
    fn drop(&mut self) {
        if self.partition.streams.remove(self.session, self.stream) {
            let poll = ToLeader::Poll {
                session: self.session,
                held: Vec::new(),
                steps: 0,
            };
            // If the inbox is full, the leader may grant steps that this call does not return. The next call gets them.
            drop(self.partition.leader.try_send(poll));
        }
    }
}

/// Replies with the first step, and those that have arrived together with it.
fn gather(first: v1::Execute, messages: &mut Messages, free_slots: u64) -> v1::LeaseReply {
    let others = iter::from_fn(|| match messages.next().now_or_never()??.ok()?.message? {
        ToWorker::Execute(execute) => Some(execute),
        _ => None,
    });
    steps::lease_reply(iter::once(first).chain(others), free_slots)
}

fn drained(drain: v1::Drain) -> v1::LeaseReply {
    v1::LeaseReply {
        assignments: Vec::new(),
        drain: Some(drain),
    }
}
