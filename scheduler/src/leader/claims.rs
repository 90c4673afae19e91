//! `Claims`: decides which steps a worker without a stream gives back, and whether it may have begun them.
//!
//! # Why it is safe
//!
//! A step that is returned as unbegun runs again even if it must never be repeated. So no such step may have begun:
//!
//! 1. A worker begins a step only after a heartbeat that names its lease has been answered. That is its claim.
//! 2. The leader notes each claim before it answers, and keeps it as long as the lease and its own epoch last.
//! 3. A lease of this epoch can only have been claimed here. One of an earlier epoch may have been claimed anywhere, and
//!    therefore counts as begun.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    entry::{ReturnLeases, Work},
    ids::{Epoch, Fence, OperationNo, RunId, SessionId},
    memory_indexes::MemoryIndexes,
    rows::{Fault, ReadRows, TypedRows},
    time::{Millis, Timestamp},
    values::step::AfterLostLease,
};

/// The number of lease terms after which another worker gets a step that this one has never named.
const UNCLAIMED_TERMS: u64 = 2;

type StepLease = (RunId, OperationNo, Fence);

/// A heartbeat of a worker, with what the node knows when it arrives.
#[derive(Debug, Clone, Copy)]
pub struct HeartbeatCall<'a> {
    pub session: SessionId,
    pub named: &'a [Fence],
    /// `None` if the node has just lost the leadership.
    pub epoch: Option<Epoch>,
    pub indexes: &'a MemoryIndexes,
}

impl HeartbeatCall<'_> {
    fn has_lease(&self, fence: Fence) -> bool {
        let leases = self.indexes.leases.get(&self.session);
        leases.is_some_and(|leases| leases.contains_key(&fence))
    }

    fn unnamed_leases(&self) -> impl Iterator<Item = StepLease> {
        let leases = self.indexes.leases.get(&self.session).into_iter().flatten();
        let unnamed = leases.filter(|(fence, _)| !self.named.contains(fence));
        unnamed.filter_map(|(fence, (work, _))| match work {
            Work::Step(run, operation) | Work::Undo(run, operation) => {
                Some((run.clone(), *operation, *fence))
            }
            Work::Run(_) => None,
        })
    }

    fn is_of_this_epoch(&self, fence: Fence) -> bool {
        self.epoch
            .is_some_and(|epoch| fence.log_index().0 > epoch.0)
    }
}

/// Only the leader of a partition has them, and only in memory.
#[derive(Debug, Default)]
pub struct Claims {
    /// The newest epoch in which this node has got a heartbeat.
    epoch: Option<Epoch>,
    sessions: BTreeMap<SessionId, SessionClaims>,
}

#[derive(Debug, Default)]
struct SessionClaims {
    claimed: BTreeSet<Fence>,
    /// All other leases, and when they were found.
    unclaimed: BTreeMap<Fence, Timestamp>,
}

impl Claims {
    /// Notes the claims of a worker that stays. Returns the steps that it has left unclaimed for too long: a busy worker
    /// may ask for its next steps only much later.
    pub fn note_heartbeat(
        &mut self,
        call: HeartbeatCall<'_>,
        term: Millis,
        now: Timestamp,
    ) -> Unclaimed {
        let SessionClaims { claimed, unclaimed } = self.note(call);
        let mut overdue = Vec::new();
        for lease @ (_, _, fence) in call.unnamed_leases() {
            if !claimed.contains(&fence) {
                let found = *unclaimed.entry(fence).or_insert(now);
                if now.since(found).0 >= UNCLAIMED_TERMS * term.0 {
                    overdue.push(lease);
                }
            }
        }
        Unclaimed(overdue)
    }

    /// The commands that return the leases which a leaving worker does not name. If it names none, its session ends.
    ///
    /// Each may be proposed only after the one before has been applied, because the last one takes all that is left.
    pub fn note_leaving(&mut self, call: HeartbeatCall<'_>) -> Vec<ReturnLeases> {
        let claimed = &self.note(call).claimed;
        let may_have_begun =
            |(_, _, fence): &StepLease| claimed.contains(fence) || !call.is_of_this_epoch(*fence);
        let (begun, unbegun): (Vec<_>, Vec<_>) = call.unnamed_leases().partition(may_have_begun);
        let begun = ReturnLeases {
            steps: begun,
            ..ReturnLeases::default()
        };
        let unbegun = ReturnLeases {
            steps: unbegun,
            unbegun: true,
            rest_of: call.named.is_empty().then_some(call.session),
            ..ReturnLeases::default()
        };
        let returns_any = |all: &ReturnLeases| !all.steps.is_empty() || all.rest_of.is_some();
        [begun, unbegun].into_iter().filter(returns_any).collect()
    }

    /// Drops what is known of a session that has ended.
    pub fn forget(&mut self, session: SessionId) {
        self.sessions.remove(&session);
    }

    fn note(&mut self, call: HeartbeatCall<'_>) -> &mut SessionClaims {
        if call.epoch > self.epoch {
            self.epoch = call.epoch;
            self.sessions.clear();
        }
        let known = self.sessions.entry(call.session).or_default();
        let SessionClaims { claimed, unclaimed } = known;
        claimed.extend(call.named);
        claimed.retain(|fence| call.has_lease(*fence));
        unclaimed.retain(|fence, _| call.has_lease(*fence) && !claimed.contains(fence));
        known
    }
}

/// Steps that a worker has got, but has not claimed in time.
#[derive(Debug)]
pub struct Unclaimed(Vec<StepLease>);

impl Unclaimed {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The command that lets other workers have them. A step that must not be repeated stays, because its run would wait
    /// for a person to say whether it has begun.
    pub fn into_command<R: ReadRows + ?Sized>(
        self,
        rows: &R,
    ) -> Result<Option<ReturnLeases>, Fault> {
        let mut returned = ReturnLeases::default();
        for (id, operation, fence) in self.0 {
            let run = rows.run(&id)?;
            let step = run.as_ref().and_then(|run| run.step(operation));
            if step.is_none_or(|step| step.after_lost_lease() != AfterLostLease::PauseRun) {
                returned.steps.push((id, operation, fence));
            }
        }
        Ok((!returned.steps.is_empty()).then_some(returned))
    }
}
