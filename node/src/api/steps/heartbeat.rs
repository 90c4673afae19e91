//! `Steps.Heartbeat`: extends the leases of a worker, and records the progress of its attempts.

use std::{collections::BTreeSet, sync::atomic::Ordering, time::Duration};

use futures::future::join_all;
use tokio::{sync::oneshot, time::Instant};
use tonic::Status;

use holdfast_codec::wire::{
    BadRequest,
    steps::{self, LeaseName, SessionName},
};
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{ClientCommand, ReturnLeases, Work},
    ids::{Fence, OperationNo, RunId, SessionId},
    reply::{Rejected, Reply},
    rows::TypedRows,
    values::{run::Run, step::AfterLostLease},
};

use super::{StepsApi, propose, sessions::session_ended};
use crate::{api::status, leader::Heartbeat, partitions::Partition};

/// The number of lease terms after which another worker gets a step that this one has never named.
const UNCLAIMED_TERMS: u32 = 2;
const NO_LEASE: &str = "its lease has ended";
const NOT_NEEDED: &str = "its result is not needed any more";

/// An attempt that the worker executes, as far as it knows.
struct Attempt {
    lease: String,
    fence: Fence,
    /// The commands that record its progress and its saved value, or what is wrong with these.
    records: Result<Vec<ClientCommand>, BadRequest>,
}

impl Attempt {
    fn of(attempt: v1::HeldAttempt) -> Result<Self, BadRequest> {
        let name = LeaseName::parse(&attempt.lease)?;
        Ok(Self {
            lease: attempt.lease.clone(),
            fence: name.fence,
            records: steps::records_of(&name, attempt),
        })
    }
}

impl StepsApi {
    /// Extends the leases of a worker. Returns the attempts that have to stop.
    pub(super) async fn renew_attempts(
        &self,
        partition: &Partition,
        session: &SessionName,
        request: v1::HeartbeatRequest,
    ) -> Result<v1::HeartbeatReply, Status> {
        let attempts = request.attempts.into_iter().map(Attempt::of);
        let attempts: Result<Vec<Attempt>, BadRequest> = attempts.collect();
        let attempts = attempts.map_err(status::bad_request)?;
        let open = self.open_session(partition, session, Freshness::Stale);
        let has_ended = open.await?.is_none();
        let session = session.id;
        if request.leaving && attempts.is_empty() {
            if !has_ended {
                return_others(partition, session, &[]).await?;
            }
            return Ok(v1::HeartbeatReply::default());
        }
        if has_ended {
            return Err(session_ended(session));
        }
        renew(partition, session).await?;
        let held: Vec<Fence> = attempts.iter().map(|attempt| attempt.fence).collect();
        let attempts = attempts.into_iter();
        let updates = attempts.map(|attempt| self.update_attempt(partition, session, attempt));
        // If one of them has sent something invalid, the others are alive all the same.
        let stops = join_all(updates).await.into_iter();
        let stops: Vec<Option<v1::AttemptToStop>> = stops.collect::<Result<_, Status>>()?;
        if request.leaving {
            return_others(partition, session, &held).await?;
        } else if let Err(status) = self.return_unclaimed(partition, session, &held).await {
            // The leases are extended nevertheless, and the next heartbeat tries this again.
            let error = status.message();
            tracing::debug!(%session, error, "steps that a worker has never named stay with it");
        }
        Ok(v1::HeartbeatReply {
            stop: stops.into_iter().flatten().collect(),
            drain: partition.drains.of(session),
        })
    }

    /// Lets other workers have the steps that this one has got, but never named. A busy worker may ask for its next
    /// steps only much later. A step that must not be repeated stays, because its run would wait for a person to say
    /// whether it has begun.
    async fn return_unclaimed(
        &self,
        partition: &Partition,
        session: SessionId,
        named: &[Fence],
    ) -> Result<(), Status> {
        let term = Duration::from_millis(partition.lease_term_ms.load(Ordering::Relaxed));
        let (live, now) = (live_leases(partition, session), Instant::now());
        let unclaimed = &partition.unclaimed_leases;
        let overdue = unclaimed.overdue(session, &live, named, UNCLAIMED_TERMS * term, now);
        // A call that is waiting gets them in a moment.
        if overdue.is_empty() || partition.streams.of(session).is_some() {
            return Ok(());
        }
        let others = other_leases(partition, session, named);
        let read = self.0.read(partition, Freshness::Stale, move |rows| {
            let mut steps = Vec::new();
            for (run, operation, fence) in others {
                if overdue.contains(&fence) && !may_pause(rows.run(&run)?.as_deref(), operation) {
                    steps.push((run, operation, fence));
                }
            }
            Ok(steps)
        });
        let (steps, _) = read.await?;
        if !steps.is_empty() {
            let returned = ReturnLeases {
                steps,
                ..ReturnLeases::default()
            };
            propose(partition, ClientCommand::ReturnLeases(returned)).await?;
        }
        Ok(())
    }

    /// Records what an attempt has sent. Returns why the attempt has to stop, if it has to.
    async fn update_attempt(
        &self,
        partition: &Partition,
        session: SessionId,
        attempt: Attempt,
    ) -> Result<Option<v1::AttemptToStop>, Status> {
        let lease = attempt.lease;
        let stop = |reason: &str| {
            Some(v1::AttemptToStop {
                lease,
                reason: reason.to_owned(),
            })
        };
        let Some(work) = leased_work(partition, session, attempt.fence) else {
            return Ok(stop(NO_LEASE));
        };
        let recorded = self.record(partition, attempt.fence, attempt.records);
        if !recorded.await? {
            return Ok(stop(NO_LEASE));
        }
        let is_withdrawn = self.is_withdrawn(partition, work).await?;
        Ok(if is_withdrawn { stop(NOT_NEEDED) } else { None })
    }

    /// Reports to the leader that an attempt is alive, and applies its records. Returns whether it still has its lease.
    async fn record(
        &self,
        partition: &Partition,
        fence: Fence,
        records: Result<Vec<ClientCommand>, BadRequest>,
    ) -> Result<bool, Status> {
        let alive = Heartbeat::Attempt(fence);
        drop(partition.heartbeats.send(alive).await); // fails only if the node shuts down
        for record in records.map_err(status::bad_request)? {
            let has_space = self.0.disk.verify_proposals();
            if has_space.is_err() && matches!(record, ClientCommand::Progress(_)) {
                continue; // The next heartbeat contains newer progress.
            }
            has_space?;
            match propose(partition, record).await? {
                (Reply::Rejected(Rejected::StaleFence(_)), _) => return Ok(false),
                (Reply::Rejected(rejected), _) => return Err(status::rejected(&rejected)),
                (Reply::Quarantined, _) => return Err(status::quarantined()),
                _ => {}
            }
        }
        Ok(true)
    }

    /// Whether the workflow does not need the result of a step any more. Undos are always needed.
    async fn is_withdrawn(&self, partition: &Partition, work: Work) -> Result<bool, Status> {
        let Work::Step(run, operation) = work else {
            return Ok(false);
        };
        let read = self.0.read(partition, Freshness::Stale, move |rows| {
            let run = rows.run(&run)?;
            Ok(run.is_some_and(|run| run.is_withdrawn(operation)))
        });
        let (is_withdrawn, _) = read.await?;
        Ok(is_withdrawn)
    }
}

/// Extends all leases of a session.
async fn renew(partition: &Partition, session: SessionId) -> Result<(), Status> {
    let (reply, replied) = oneshot::channel();
    let heartbeat = Heartbeat::Call(session, reply);
    let sent = partition.heartbeats.send(heartbeat).await;
    if sent.is_ok() && replied.await.unwrap_or(false) {
        return Ok(());
    }
    // The node may have lost the leadership, or the session is about to end. The next heartbeat finds out.
    Err(status::not_leader(partition.number, None))
}

fn leased_work(partition: &Partition, session: SessionId, fence: Fence) -> Option<Work> {
    let indexes = partition.indexes.read();
    let (work, _) = indexes.leases.get(&session)?.get(&fence)?;
    Some(work.clone())
}

fn live_leases(partition: &Partition, session: SessionId) -> BTreeSet<Fence> {
    let indexes = partition.indexes.read();
    let leases = indexes.leases.get(&session).into_iter().flatten();
    leases.map(|(fence, _)| *fence).collect()
}

/// Whether a run pauses if the lease on this step ends.
fn may_pause(run: Option<&Run>, operation: OperationNo) -> bool {
    let step = run.and_then(|run| run.step(operation));
    step.is_some_and(|step| step.after_lost_lease() == AfterLostLease::PauseRun)
}

/// Returns the leases that a leaving worker does not name. If it names none, its session ends.
///
/// A worker names a lease before it begins the step. So a step that it has never named can go to another worker even if
/// it must not be repeated. What was named to an earlier leader is not known.
async fn return_others(
    partition: &Partition,
    session: SessionId,
    held: &[Fence],
) -> Result<(), Status> {
    let claimed = partition.unclaimed_leases.claimed(session, held);
    let epoch = partition.clock.epoch().unwrap_or(u64::MAX);
    let (unbegun, begun): (Vec<_>, Vec<_>) = other_leases(partition, session, held)
        .into_iter()
        .partition(|(_, _, fence)| fence.log_index().0 > epoch && !claimed.contains(fence));
    if !begun.is_empty() {
        let returned = ReturnLeases {
            steps: begun,
            ..ReturnLeases::default()
        };
        propose(partition, ClientCommand::ReturnLeases(returned)).await?;
    }
    if !unbegun.is_empty() || held.is_empty() {
        let returned = ReturnLeases {
            steps: unbegun,
            unbegun: true,
            rest_of: held.is_empty().then_some(session),
            ..ReturnLeases::default()
        };
        propose(partition, ClientCommand::ReturnLeases(returned)).await?;
    }
    Ok(())
}

/// The leases of a session that its worker has not named.
fn other_leases(
    partition: &Partition,
    session: SessionId,
    held: &[Fence],
) -> Vec<(RunId, OperationNo, Fence)> {
    let indexes = partition.indexes.read();
    let leases = indexes.leases.get(&session).into_iter().flatten();
    let others = leases.filter(|(fence, _)| !held.contains(fence));
    let steps = others.filter_map(|(fence, (work, _))| match work {
        Work::Step(run, operation) | Work::Undo(run, operation) => {
            Some((run.clone(), *operation, *fence))
        }
        Work::Run(_) => None,
    });
    steps.collect()
}
