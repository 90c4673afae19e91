//! The invariant `capacity`: no attempt is granted beyond the share that its worker has given to this partition.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_scheduler::{
    commands::limits::stopping_attempts,
    entry::{ClientCommand, OperationKind, Work},
    ids::{Fence, SessionId},
    reply::Reply,
    rows::Fault,
};

use super::{
    super::{
        coverage::Milestone,
        violation::{Violation, require},
    },
    InvariantChecker, Observation,
};

impl InvariantChecker {
    pub(super) fn check_capacities(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        for (session, share) in self.observe_shares(entry) {
            let attempts = self.attempts_of(session, entry)?;
            // A share may become smaller than what is in use.
            if attempts.is_disjoint(&self.new_leases) {
                continue;
            }
            let count = attempts.len();
            require!(
                count <= share as usize,
                "capacity",
                "session {session} got an attempt and has {count} now, but its share is {share}"
            );
            if count == share as usize {
                self.reached.push(Milestone::ShareFilled);
            }
        }
        self.capacities
            .retain(|session, _| self.sessions.contains_key(session));
        if self.has_moved_step(entry) {
            self.reached.push(Milestone::StepMoved);
        }
        Ok(())
    }

    /// Returns the largest share that each session had during the entry.
    fn observe_shares(&mut self, entry: &Observation<'_>) -> BTreeMap<SessionId, u32> {
        let before = self.capacities.iter();
        let mut largest: BTreeMap<_, _> = before
            .map(|(session, capacity)| (*session, capacity.share.places))
            .collect();
        for command in entry.client_commands() {
            let (session, share) = match command {
                (ClientCommand::Attach(attach), Reply::Attached { session, .. }) => {
                    let Some(capacity) = attach.capacity else {
                        continue;
                    };
                    self.capacities.entry(*session).or_insert(capacity);
                    (*session, capacity.share)
                }
                (ClientCommand::SetShare(set), Reply::Done) => (set.session, set.share),
                _ => continue,
            };
            let Some(known) = self.capacities.get_mut(&session) else {
                continue;
            };
            if share.number > known.share.number {
                known.share.number = share.number;
                known.share.places = share.places.min(known.total);
            }
            let places = largest.entry(session).or_default();
            *places = known.share.places.max(*places);
        }
        largest
    }

    /// The attempts that a session may be executing after the entry.
    fn attempts_of(
        &self,
        session: SessionId,
        entry: &Observation<'_>,
    ) -> Result<BTreeSet<Fence>, Violation> {
        let stopping = stopping_attempts::all(entry.rows)
            .map_err(|Fault(text)| Violation::new("fault", text))?;
        let stopping = stopping
            .iter()
            .filter(|(_, attempt)| attempt.session == session);
        let leases = self.open_runs.values().flat_map(|run| run.leases());
        let leases = leases
            .filter(|(work, lease)| lease.session == session && !matches!(work, Work::Run(_)));
        let fences = leases.map(|(_, lease)| lease.fence);
        Ok(fences.chain(stopping.map(|(fence, _)| *fence)).collect())
    }

    fn has_moved_step(&self, entry: &Observation<'_>) -> bool {
        entry.client_commands().any(|command| {
            let (ClientCommand::Advance(advance), Reply::Advanced(_)) = command else {
                return false;
            };
            let run = self.open_runs.get(&advance.run);
            advance.operations.iter().any(|operation| {
                let step = run.and_then(|run| run.step(operation.number));
                matches!(&operation.kind, OperationKind::Step(spec) if spec.movable && spec.queue.is_none())
                    && step.is_some_and(|step| step.queue.is_some())
            })
        })
    }
}
