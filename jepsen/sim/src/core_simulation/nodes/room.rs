//! The invariant `room`: after a tick, a leader has proposed a lease for all work that a connected worker has room for.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_scheduler::{
    effect::Needs,
    entry::{GrantLease, LeaderCommand, Work},
    ids::{RunId, SessionId},
    leader::CommandOutcome,
    memory_indexes::MemoryIndexes,
    rows::MemRows,
    values::{ready_work::WorkClass, run::Session},
};

use super::{
    super::{
        coverage::{Coverage, Milestone},
        violation::{Violation, require},
    },
    Node, NodeEvent, sessions,
};

/// How long a leader may propose nothing after a command has failed.
const PAUSE_MS: u64 = 50;

/// What a node is certainly allowed to grant.
#[derive(Debug, Default)]
pub(super) struct PossibleGrants {
    credits: BTreeMap<SessionId, Credit>,
    paused_until: u64,
}

#[derive(Debug, Default)]
struct Credit {
    total: u64,
    /// All proposed leases, whatever their kinds and their outcomes are.
    used: u64,
}

impl PossibleGrants {
    pub(super) fn observe(&mut self, event: &NodeEvent, mono_ms: u64) {
        match event {
            NodeEvent::StreamOpened { session, .. } => {
                self.credits.remove(session);
            }
            NodeEvent::Credit { session, total, .. } => self.credit_of(*session).total = *total,
            NodeEvent::Polled { session, .. } => self.credit_of(*session).total = 0,
            NodeEvent::Proposed {
                outcome: CommandOutcome::Unknown | CommandOutcome::Refused,
                ..
            } => self.paused_until = mono_ms + PAUSE_MS,
            _ => {}
        }
    }

    pub(super) fn use_credit(&mut self, session: SessionId) {
        self.credit_of(session).used += 1;
    }

    fn credit_of(&mut self, session: SessionId) -> &mut Credit {
        self.credits.entry(session).or_default()
    }
}

impl Node {
    pub(super) fn check_room(
        &self,
        rows: &MemRows,
        indexes: &MemoryIndexes,
        coverage: &mut Coverage,
    ) -> Result<(), Violation> {
        if self.epoch().is_none() || self.is_behind || self.mono_ms < self.grants.paused_until {
            return Ok(());
        }
        for session in sessions(rows) {
            let waiting = indexes.ready.work().iter().find(|(work, ready)| {
                self.may_give(&session, &ready.class)
                    && !ready.class.is_held_by(indexes.registry.paused_workflows())
                    && self.proposed_grants().all(|grant| grant.work != *work)
            });
            let Some((work, _)) = waiting else { continue };
            let used = self.used_places(session.id, indexes);
            let is_full = session.capacity.is_some_and(|capacity| {
                used + capacity.stopping as usize >= capacity.share.places as usize
            });
            require!(
                is_full,
                "room",
                "{} lets {work:?} wait, although session {} has room",
                self.boot,
                session.id
            );
            coverage.reach(Milestone::WaitsForRoom);
        }
        Ok(())
    }

    fn may_give(&self, session: &Session, class: &WorkClass) -> bool {
        let id = session.id;
        let credit = self.grants.credits.get(&id);
        let has_credit = class.needs == Needs::Session(id)
            || credit.is_some_and(|credit| credit.used < credit.total);
        let is_connected = self.streams.contains(&id) && !self.expiring.contains(&id);
        let is_restricted = class.exclusive || class.refused_by.contains(&id);
        is_connected && has_credit && !is_restricted && session.can_take(&class.needs)
    }

    fn proposed_grants(&self) -> impl Iterator<Item = &GrantLease> {
        self.proposals.values().filter_map(|command| match command {
            LeaderCommand::GrantLease(grant) => Some(grant),
            _ => None,
        })
    }

    /// Each attempt and each proposed lease takes a place, and so does a driver without a step.
    fn used_places(&self, session: SessionId, indexes: &MemoryIndexes) -> usize {
        let leases = indexes.leases.get(&session).into_iter().flatten();
        let (drives, attempts): (Vec<&Work>, Vec<&Work>) = leases
            .map(|(_, (work, _))| work)
            .partition(|work| matches!(work, Work::Run(_)));
        let ready = indexes.ready.work().iter();
        let local = ready.filter(|(_, ready)| ready.class.needs == Needs::Session(session));
        let local: Vec<Work> = local.map(|(work, _)| work).collect();
        let steps = local.iter().chain(attempts.iter().copied());
        let with_steps: BTreeSet<&RunId> = steps.map(Work::run).collect();
        let idle = drives
            .iter()
            .filter(|drive| !with_steps.contains(drive.run()));
        let proposed = self
            .proposed_grants()
            .filter(|grant| grant.session == session);
        attempts.len() + idle.count() + proposed.count()
    }
}
