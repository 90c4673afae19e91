//! Matching: decides which session gets which ready work.
//!
//! Runs and steps of all queues have one order, that of `waiting_work`, because they share the room of their workers. The
//! only exception are undos, which get at least every second lease whatever their priority is.
//!
//! A run goes to the session that has its workflow in memory, if that has room. Otherwise it goes
//! to the session with the most room, or with the fewest leases if any has no capacity.
//!
//! Exclusive work goes only to an idle session, so that two runs
//! that kill their workers never share one: each would be suspected for the other's deaths. It also
//! comes last at first, because a backlog would join it, and could exhaust the memory of the worker again.
//!
//! A retry goes to another session than the one at which it has failed, if one has room. A session that keeps failing or
//! stands still is passed over as long as a sound one serves the same work, even if that one is full. If it keeps failing
//! only at one step, it is passed over for that step.
//!
//! A session gets only the steps that the API key of its worker permits.

use std::{cmp::Reverse, mem, sync::Arc};

use super::{
    LeaderView, Sessions,
    sessions::{CreditKind, UsedCredit},
    waiting_work::{Head, Queue},
};
use crate::{
    bounds,
    effect::Needs,
    entry::{GrantLease, Work},
    ids::{Name, Priority, Protocol, RunId, SessionId, Version},
    time::Timestamp,
    values::{
        ready_work::{ReadyWork, WorkClass},
        run::Run,
    },
};

/// How long exclusive work lets other work go first. Under a steady load, it would otherwise never find an idle session.
const EXCLUSIVE_LAST_MS: u64 = 60_000;

/// Only this many of the workers that can take some work are compared, in turns, so that a large fleet costs no more.
const COMPARED_SESSIONS_MAX: usize = 16;

/// The first work of a queue, with a session that can take it. The smallest one is next.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Match {
    goes_last: bool,
    goes_first: Reverse<bool>,
    priority: Reverse<Priority>,
    awaits_other_session: bool,
    was_cut_off: bool,
    head: Head,
    session: SessionId,
    class: Arc<WorkClass>,
}

impl LeaderView {
    /// Returns at most `max_grants` leases to propose. Their credit is used already.
    pub(super) fn match_ready_work(
        &mut self,
        sessions: &mut Sessions,
        max_grants: usize,
        now: Timestamp,
    ) -> Vec<(GrantLease, UsedCredit)> {
        let mut grants = Vec::new();
        while grants.len() < max_grants {
            let Some(next) = self.next_match(sessions, now) else {
                self.transient.cut_off.clear();
                break;
            };
            let Match {
                head,
                session,
                class,
                ..
            } = next;
            let transient = &mut self.transient;
            if next.was_cut_off {
                transient.cut_off.clear(); // all others have had their turn
            }
            if grants.len() + 1 == max_grants {
                transient.cut_off.insert(class.needs.clone());
            }
            transient.has_granted_undo_last = class.is_undo;
            if let Some(abilities) = self.sessions.get(&session) {
                transient.waiting.end_turn(&class, &abilities.serves);
            }
            let credit = sessions.use_credit(session, credit_kind(&class.needs));
            let ready = ReadyWork {
                since: head.since,
                class,
            };
            transient.waiting.remove(&head.work, &ready);
            grants.push((self.reserve(head.work, &ready.class, session), credit));
        }
        grants
    }

    /// Finds the next work in the changed queues. Those whose work finds no session count as unchanged from now on.
    fn next_match(&mut self, sessions: &Sessions, now: Timestamp) -> Option<Match> {
        let mut changed = mem::take(&mut self.transient.changed_queues);
        let mut next = None;
        changed.retain(|needs| {
            let queues = self.transient.waiting.queues(needs);
            let first = queues
                .filter_map(|queue| self.match_first(queue, sessions, now))
                .min();
            let has_match = first.is_some();
            next = next.take().into_iter().chain(first).min();
            has_match
        });
        self.transient.changed_queues = changed;
        next
    }

    fn match_first(&self, queue: &Queue, sessions: &Sessions, now: Timestamp) -> Option<Match> {
        let head = queue.first()?;
        let ready = self.ready.get(&head.work)?;
        let class = &ready.class;
        let waited_ms = now.0.saturating_sub(ready.since.0);
        let session = self.choose_session(&head.work, class, sessions)?;
        let is_full = |other| other != session && self.transient.loads.contains_key(&other);
        Some(Match {
            session,
            awaits_other_session: class.awaited_session().is_some_and(is_full),
            goes_last: class.exclusive && waited_ms < EXCLUSIVE_LAST_MS,
            goes_first: Reverse(class.is_undo && !self.transient.has_granted_undo_last),
            priority: head.priority,
            was_cut_off: self.transient.cut_off.contains(&class.needs),
            head: head.clone(),
            class: Arc::clone(class),
        })
    }

    /// The amount of waiting work that a session would get if it had the places.
    pub(super) fn waiting_for(&self, session: SessionId, sessions: &Sessions) -> usize {
        let may_take = |queue: &&Queue| {
            let first = queue.first().and_then(|head| self.ready.get(&head.work));
            first.is_some_and(|first| self.may_take(session, &first.class, sessions))
        };
        let needs = self.waiting_needs_of(session);
        let queues = needs.flat_map(|needs| self.transient.waiting.queues(needs));
        queues.filter(may_take).map(Queue::len).sum()
    }

    /// The work must not be in a queue.
    fn reserve(&mut self, work: Work, class: &WorkClass, session: SessionId) -> GrantLease {
        let free_slots = self.slots_of(session);
        self.transient.health.note_grant(session, step_of(class));
        self.transient.next_session = SessionId(session.0.wrapping_add(1));
        self.transient.reserved.add(work.clone(), session);
        self.match_if_free(session);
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
        self.match_early(sessions, run, &WorkClass::new(workflow.clone(), needs))
    }

    /// Chooses a session for a run that a command is about to wake. `None` if other runs wait already.
    pub(super) fn match_waking_run(
        &mut self,
        sessions: &mut Sessions,
        run: &Run,
    ) -> Option<(GrantLease, UsedCredit)> {
        self.match_early(sessions, &run.id, &run.driver_class())
    }

    fn match_early(
        &mut self,
        sessions: &mut Sessions,
        run: &RunId,
        class: &WorkClass,
    ) -> Option<(GrantLease, UsedCredit)> {
        let work = Work::Run(run.clone());
        let is_known = self.transient.reserved.contains(&work) || self.has_run(run);
        if is_known || self.transient.waiting.has(&class.needs) {
            return None;
        }
        let session = self.choose_session(&work, class, sessions)?;
        let credit = sessions.use_credit(session, CreditKind::Drive);
        Some((self.reserve(work, class, session), credit))
    }

    fn choose_session(
        &self,
        work: &Work,
        class: &WorkClass,
        sessions: &Sessions,
    ) -> Option<SessionId> {
        let room = |session: &SessionId| {
            let credit = sessions.free_credit(*session, credit_kind(&class.needs));
            let places = self.free_places(*session);
            places.map_or(credit, |places| credit.min(places.into()))
        };
        let can_take =
            |session: &SessionId| room(session) > 0 && self.may_take(*session, class, sessions);
        let servers = self.servers.get(&class.needs)?;
        let health = &self.transient.health;
        let failure = health.last_failure(work);
        let is_where_it_failed = |session| failure.is_some_and(|at| at.session == session);
        let fails_its_step =
            |session| failure.is_some_and(|at| health.has_failed_last(session, &at.step));
        if let Some(preferred) = class.preferred_session
            && !is_where_it_failed(preferred)
            && servers.contains(&preferred)
            && can_take(&preferred)
        {
            return Some(preferred);
        }
        let needs_its_room = |session| self.transient.waiting.has(&Needs::Session(session));
        let first = self.transient.next_session;
        let in_turns = servers.range(first..).chain(servers.range(..first));
        let able = in_turns
            .copied()
            .filter(can_take)
            .take(COMPARED_SESSIONS_MAX);
        // A worker without a capacity gives its credit for runs gradually, so that says nothing about its load.
        let is_unlimited = |session| !self.transient.loads.contains_key(&session);
        let compares_work =
            credit_kind(&class.needs) == CreditKind::Drive && able.clone().any(is_unlimited);
        let least_work =
            |session: &SessionId| compares_work.then(|| Reverse(self.amount_of_work(*session)));
        able.max_by_key(|session| {
            (
                !fails_its_step(*session),
                !is_where_it_failed(*session),
                !needs_its_room(*session),
                least_work(session),
                room(session),
                *session,
            )
        })
    }

    /// Whether a session that serves the needs of this work may get it once it has a free place.
    fn may_take(&self, session: SessionId, class: &WorkClass, sessions: &Sessions) -> bool {
        let kind = credit_kind(&class.needs);
        sessions.free_credit(session, kind) > 0
            && !class.is_held_by(&self.paused_workflows)
            && sessions.permits(session, kind, &class.workflow)
            && (!class.exclusive || self.is_idle(session))
            && !class.refused_by.contains(&session)
            && !(kind == CreditKind::Drive && self.must_finish_runs_first(session, class.priority))
            && !self.is_passed_over(session, class, sessions)
    }

    fn is_passed_over(&self, session: SessionId, class: &WorkClass, sessions: &Sessions) -> bool {
        let may_get_it = |other| {
            sessions.permits(other, credit_kind(&class.needs), &class.workflow)
                && !class.refused_by.contains(&other)
        };
        let health = &self.transient.health;
        if health.is_avoided(session) && self.sound_servers(&class.needs, sessions).any(may_get_it)
        {
            return true;
        }
        step_of(class).is_some_and(|step| {
            health.is_avoided_for(session, step)
                && self
                    .sound_servers_of(step, &class.needs, sessions)
                    .any(may_get_it)
        })
    }

    fn sound_servers_of(
        &self,
        step: &Name,
        needs: &Needs,
        sessions: &Sessions,
    ) -> impl Iterator<Item = SessionId> {
        self.sound_servers(needs, sessions)
            .filter(move |session| !self.transient.health.has_failed_last(*session, step))
    }

    /// Whether another worker could execute a step, and has not failed at it.
    pub(super) fn has_sound_peer_for(
        &self,
        session: SessionId,
        step: &Name,
        sessions: &Sessions,
    ) -> bool {
        let abilities = self.sessions.get(&session).into_iter();
        let mut served = abilities.flat_map(|abilities| &abilities.serves);
        served.any(|needs| {
            let is_other_step = matches!(needs, Needs::Step { step: other, .. } if other != step);
            !is_other_step
                && self
                    .sound_servers_of(step, needs, sessions)
                    .next()
                    .is_some()
        })
    }

    fn sound_servers(&self, needs: &Needs, sessions: &Sessions) -> impl Iterator<Item = SessionId> {
        let servers = self.servers.get(needs).into_iter().flatten().copied();
        servers.filter(|session| {
            self.transient.health.is_sound(*session) && sessions.takes_work(*session)
        })
    }

    /// Whether a sound worker serves some of the work of this one.
    pub(super) fn has_sound_peer(&self, session: SessionId, sessions: &Sessions) -> bool {
        let mut served = self
            .sessions
            .get(&session)
            .into_iter()
            .flat_map(|abilities| &abilities.serves);
        served.any(|needs| {
            self.sound_servers(needs, sessions)
                .any(|other| other != session)
        })
    }

    /// A trial may be due, and the sound workers may have left or begun to fail.
    pub(super) fn reconsider_avoided_workers(&mut self, mono: u64) {
        for session in self.transient.health.advance(mono) {
            self.match_queues_of(session);
        }
    }

    /// When a worker that keeps failing may get some of the waiting work.
    pub(super) fn next_trial(&self) -> Option<u64> {
        self.transient
            .health
            .next_trial()
            .filter(|_| !self.ready.is_empty())
    }

    pub(super) fn set_stalled(&mut self, session: SessionId, is_stalled: bool) {
        if self.transient.health.set_stalled(session, is_stalled) {
            self.match_queues_of(session);
        }
    }

    /// Whether a worker has to continue its runs before it takes another one of this priority. With many tenants, their
    /// turns would otherwise bring the whole backlog to the first worker.
    fn must_finish_runs_first(&self, session: SessionId, priority: Priority) -> bool {
        let load = self.transient.loads.get(&session);
        let own_queues = self.transient.waiting.queues(&Needs::Session(session));
        let mut own_steps = own_queues.filter_map(Queue::first);
        load.is_some_and(|load| load.has_enough_runs(self.transient.reserved.count(session)))
            && own_steps.any(|step| step.priority.0 >= priority)
    }

    /// How many local steps a driver may be granted together with a run.
    fn slots_of(&self, session: SessionId) -> u32 {
        let abilities = self.sessions.get(&session);
        let slots = abilities.map_or(0, |abilities| abilities.slots);
        let max = u32::try_from(bounds::GRANTS_PER_COMMAND_MAX).unwrap_or(u32::MAX);
        slots.min(max)
    }
}

/// `None` for a run, and for a step that its driver executes.
fn step_of(class: &WorkClass) -> Option<&Name> {
    match &class.needs {
        Needs::Step { step, .. } => Some(step),
        Needs::Workflow(..) | Needs::Session(_) => None,
    }
}

fn credit_kind(needs: &Needs) -> CreditKind {
    match needs {
        Needs::Workflow(..) => CreditKind::Drive,
        Needs::Step { .. } => CreditKind::Step,
        Needs::Session(_) => CreditKind::None,
    }
}
