//! Matching: decides which session gets which ready work.
//!
//! A run goes to the session that has its workflow in memory, if that has room. Otherwise it goes
//! to the session with the most room. Exclusive work goes only to an idle session, so that two runs
//! that kill their workers never share one: each would be suspected for the other's deaths. Within
//! a queue, the highest priority goes first, and then the work that waits longest. Steps have this
//! order also among all queues, because they share the slots of their workers. A queue can have
//! steps of several workflows, and a session gets only those that the API key of its worker permits.

use std::collections::BTreeMap;

use super::{
    LeaderView, Sessions,
    sessions::{CreditKind, UsedCredit},
    waiting_work::{Place, Queues},
};
use crate::{
    bounds,
    effect::Needs,
    entry::{GrantLease, Work},
    ids::{Name, Priority, Protocol, RunId, SessionId, Version},
    time::Timestamp,
    values::run::{ReadyWork, Run},
};

/// Work with the session that gets it, and the credit that it uses.
type Match = (Work, SessionId, UsedCredit);

impl LeaderView {
    /// Returns at most `max_grants` leases to propose. Their credit is used already.
    pub(super) fn match_ready_work(
        &mut self,
        sessions: &mut Sessions,
        max_grants: usize,
    ) -> Vec<(GrantLease, UsedCredit)> {
        let mut grants = Vec::new();
        let changed = self.transient.take_changed_queues();
        let is_step = |needs: &Needs| matches!(needs, Needs::Step { .. });
        for queues in changed.chunk_by(|one, next| is_step(one) && is_step(next)) {
            if grants.len() < max_grants {
                let matches = self.match_queues(queues, sessions, max_grants - grants.len());
                for (work, session, credit) in matches {
                    grants.push((self.reserve(work, session), credit));
                }
                if grants.len() >= max_grants {
                    self.transient.cut_off = queues.last().cloned();
                }
            }
            if grants.len() >= max_grants {
                // They may have more work, which is matched after the next outcome.
                self.transient.changed_queues.extend(queues.iter().cloned());
            }
        }
        grants
    }

    /// Matches the work of several queues in one order.
    fn match_queues(
        &self,
        queues: &[Needs],
        sessions: &mut Sessions,
        max_grants: usize,
    ) -> Vec<Match> {
        let mut matches = Vec::new();
        let mut by_first_work = BTreeMap::new();
        for needs in queues {
            let mut queue = self.transient.waiting.queues(needs);
            if let Some(place) = queue.first() {
                by_first_work.insert(place, (needs, queue));
            }
        }
        while matches.len() < max_grants
            && let Some((_, (needs, mut queue))) = by_first_work.pop_first()
        {
            let may_continue = self.match_first(needs, &mut queue, sessions, &mut matches);
            if may_continue && let Some(place) = queue.first() {
                by_first_work.insert(place, (needs, queue));
            }
        }
        matches
    }

    /// Matches the first work with these needs. Returns whether the rest may still find a session.
    fn match_first<'a>(
        &self,
        needs: &Needs,
        queues: &mut Queues<impl Iterator<Item = Place<'a>>>,
        sessions: &mut Sessions,
        matches: &mut Vec<Match>,
    ) -> bool {
        let Some((work, queue)) = queues.take_first() else {
            return false;
        };
        let Some(ready) = self.ready.get(work) else {
            return true;
        };
        let is_idle = |session| {
            self.is_idle(session) && matches.iter().all(|(_, other, _)| *other != session)
        };
        match self.choose_session(work, ready, sessions, is_idle) {
            Some(session) => {
                let credit = sessions.use_credit(session, credit_kind(work, needs));
                matches.push((work.clone(), session, credit));
                true
            }
            None if ready.exclusive || !ready.refused_by.is_empty() => true, // other work may still find a session
            // The workers that have room may not take steps of this workflow.
            None if self.has_room(needs, credit_kind(work, needs), sessions) => {
                queues.leave_out(queue);
                true
            }
            None => false,
        }
    }

    fn reserve(&mut self, work: Work, session: SessionId) -> GrantLease {
        let free_slots = self.slots_of(session);
        if let Some(ready) = self.ready.get(&work) {
            self.transient.waiting.remove(&work, ready);
        }
        self.transient.reserved.insert(work.clone(), session);
        GrantLease {
            work,
            session,
            free_slots,
        }
    }

    /// Chooses a session for a run whose start is not applied yet. `None` if other runs wait
    /// already.
    ///
    /// The workflow version of the run is not known here. If it does not get the newest version,
    /// the grant has no effect.
    pub(super) fn match_starting_run(
        &mut self,
        sessions: &mut Sessions,
        run: &RunId,
        workflow: &Name,
    ) -> Option<(GrantLease, UsedCredit)> {
        let needs = |version, protocol| Needs::Workflow(workflow.clone(), version, protocol);
        let versions =
            needs(Version(0), Protocol::FIRST)..=needs(Version(u32::MAX), Protocol(u32::MAX));
        let (newest, _) = self.servers.range(versions).next_back()?;
        let Needs::Workflow(_, version, _) = newest else {
            return None;
        };
        // Any worker can drive a run that has no journal yet.
        let needs = needs(*version, Protocol::FIRST);
        let ready = ReadyWork {
            workflow: workflow.clone(),
            needs,
            priority: Priority::default(),
            since: Timestamp(0),
            preferred_session: None,
            exclusive: false,
            refused_by: Vec::new(),
        };
        self.match_early(sessions, run, &ready)
    }

    /// Chooses a session for a run that a command is about to wake. `None` if other runs wait already.
    pub(super) fn match_waking_run(
        &mut self,
        sessions: &mut Sessions,
        run: &Run,
    ) -> Option<(GrantLease, UsedCredit)> {
        self.match_early(sessions, &run.id, &run.as_ready_work(Timestamp(0)))
    }

    fn match_early(
        &mut self,
        sessions: &mut Sessions,
        run: &RunId,
        ready: &ReadyWork,
    ) -> Option<(GrantLease, UsedCredit)> {
        let work = Work::Run(run.clone());
        let is_known = self.transient.reserved.contains_key(&work) || self.has_run(run);
        if is_known || self.transient.waiting.has(&ready.needs) {
            return None;
        }
        let is_idle = |session| self.is_idle(session);
        let session = self.choose_session(&work, ready, sessions, is_idle)?;
        let credit = sessions.use_credit(session, CreditKind::Drive);
        Some((self.reserve(work, session), credit))
    }

    fn choose_session(
        &self,
        work: &Work,
        ready: &ReadyWork,
        sessions: &Sessions,
        is_idle: impl Fn(SessionId) -> bool,
    ) -> Option<SessionId> {
        let kind = credit_kind(work, &ready.needs);
        let can_take = |session: &SessionId| {
            sessions.free_credit(*session, kind) > 0
                && sessions.permits(*session, kind, &ready.workflow)
                && (!ready.exclusive || is_idle(*session))
                && !ready.refused_by.contains(session)
        };
        let servers = self.servers.get(&ready.needs)?;
        if let Some(preferred) = ready.preferred_session
            && servers.contains(&preferred)
            && can_take(&preferred)
        {
            return Some(preferred);
        }
        let able = servers.iter().copied().filter(can_take);
        able.max_by_key(|session| sessions.free_credit(*session, kind))
    }

    /// Whether any session that serves these needs can take more work.
    fn has_room(&self, needs: &Needs, kind: CreditKind, sessions: &Sessions) -> bool {
        let mut servers = self.servers.get(needs).into_iter().flatten();
        servers.any(|session| sessions.free_credit(*session, kind) > 0)
    }

    /// How many local steps a driver may be granted together with a run.
    fn slots_of(&self, session: SessionId) -> u32 {
        let abilities = self.sessions.get(&session);
        let slots = abilities.map_or(0, |abilities| abilities.slots);
        let max = u32::try_from(bounds::GRANTS_PER_COMMAND_MAX).unwrap_or(u32::MAX);
        slots.min(max)
    }
}

fn credit_kind(work: &Work, needs: &Needs) -> CreditKind {
    match (work, needs) {
        (Work::Run(_), _) => CreditKind::Drive,
        (Work::Step(..) | Work::Undo(..), Needs::Session(_)) => CreditKind::None,
        (Work::Step(..) | Work::Undo(..), Needs::Workflow(..) | Needs::Step { .. }) => {
            CreditKind::Step
        }
    }
}
