//! `Steps.Heartbeat`: extends the leases of a worker, and records the progress of its attempts.

use std::sync::atomic::Ordering;

use futures::future::join_all;
use tokio::sync::oneshot;
use tonic::Status;

use holdfast_codec::wire::{
    BadRequest,
    steps::{self, LeaseName, SessionName},
};
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{ClientCommand, Work},
    ids::{Epoch, Fence, SessionId},
    leader::{Claims, HeartbeatCall},
    reply::{Rejected, Reply},
    rows::TypedRows,
    time::Millis,
};

use super::{StepsApi, propose, sessions::session_ended};
use crate::{api::status, leader::Heartbeat, partitions::Partition};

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

    /// Lets other workers have the steps that this one has got, but never named.
    async fn return_unclaimed(
        &self,
        partition: &Partition,
        session: SessionId,
        named: &[Fence],
    ) -> Result<(), Status> {
        let term = Millis(partition.lease_term_ms.load(Ordering::Relaxed));
        let now = partition.approximate_now();
        let unclaimed = with_claims(partition, session, named, |claims, call| {
            claims.note_heartbeat(call, term, now)
        });
        // A call that is waiting gets them in a moment.
        if unclaimed.is_empty() || partition.streams.of(session).is_some() {
            return Ok(());
        }
        let read = self.0.read(partition, Freshness::Stale, move |rows| {
            unclaimed.into_command(rows)
        });
        if let (Some(returned), _) = read.await? {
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

/// Returns the leases that a leaving worker does not name.
async fn return_others(
    partition: &Partition,
    session: SessionId,
    named: &[Fence],
) -> Result<(), Status> {
    for returned in with_claims(partition, session, named, Claims::note_leaving) {
        propose(partition, ClientCommand::ReturnLeases(returned)).await?;
    }
    Ok(())
}

/// Reads the leases while the claims are locked. Older ones could lack a lease that another call has just claimed.
fn with_claims<T>(
    partition: &Partition,
    session: SessionId,
    named: &[Fence],
    decide: impl FnOnce(&mut Claims, HeartbeatCall<'_>) -> T,
) -> T {
    let mut claims = partition.claims.lock();
    let call = HeartbeatCall {
        session,
        named,
        epoch: partition.clock.epoch().map(Epoch),
        indexes: &partition.indexes.read(),
    };
    decide(&mut claims, call)
}
