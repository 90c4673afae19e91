//! `Sessions`: when each session expires, whether it has a stream, and how much work its worker accepts.
//!
//! Once the expiry of a session is proposed, none of its heartbeats is echoed any more. So its
//! worker stops its work before the leases are granted to others.

use std::collections::{BTreeMap, BTreeSet};

use super::clock_rate::session_wait_ms;
use crate::ids::{Name, SessionId};

/// A new leader distributes the earliest expiry of sessions over this share of a lease term.
const SPREAD_PERCENT: u64 = 10;

#[derive(Debug, Default)]
pub struct Sessions {
    states: BTreeMap<SessionId, SessionState>,
    /// The sessions whose expiry is not proposed, by their last heartbeat. The leader asks for the first after each input.
    by_heartbeat: BTreeSet<(u64, SessionId)>,
}

#[derive(Debug, Default)]
struct SessionState {
    last_heartbeat: u64,
    expiry_proposed: bool,
    is_open: bool,
    /// Whether the worker was asked to shut down. It finishes the runs that it has, and refuses everything else.
    is_draining: bool,
    /// The workflows to which the API key of the worker is limited. `None` if it permits all.
    workflows: Option<BTreeSet<Name>>,
    /// Counts the streams of the session. Credit is valid for one stream.
    streams: u64,
    drives: Credit,
    steps: Credit,
}

impl SessionState {
    fn credit_mut(&mut self, kind: CreditKind) -> Option<&mut Credit> {
        match kind {
            CreditKind::Drive => Some(&mut self.drives),
            CreditKind::Step => Some(&mut self.steps),
            CreditKind::None => None,
        }
    }
}

/// Both numbers are totals since the stream was opened.
#[derive(Debug, Default, Clone, Copy)]
struct Credit {
    granted: u64,
    used: u64,
}

impl Credit {
    fn free(self) -> u64 {
        self.granted.saturating_sub(self.used)
    }
}

/// Which credit of its worker a piece of work uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CreditKind {
    Drive,
    Step,
    /// The work is a local step of a run that the worker drives already.
    None,
}

/// Credit that was used for one lease. It is returned if the lease is not granted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct UsedCredit {
    session: SessionId,
    kind: CreditKind,
    stream: u64,
}

impl UsedCredit {
    pub(super) fn is_drive_of(self, session: SessionId) -> bool {
        self.session == session && self.kind == CreditKind::Drive
    }
}

impl Sessions {
    /// Begins a new lease term for a session.
    pub(super) fn renew(&mut self, session: SessionId, mono: u64) {
        self.states.entry(session).or_default().expiry_proposed = false;
        self.set_last_heartbeat(session, mono);
    }

    fn set_last_heartbeat(&mut self, session: SessionId, mono: u64) {
        let state = self.states.entry(session).or_default();
        self.by_heartbeat.remove(&(state.last_heartbeat, session));
        state.last_heartbeat = mono;
        if !state.expiry_proposed {
            self.by_heartbeat.insert((mono, session));
        }
    }

    /// Begins a new lease term for all sessions of a new leader. They do not all expire at once.
    pub(super) fn renew_all(
        &mut self,
        sessions: impl Iterator<Item = SessionId>,
        mono: u64,
        term_ms: u64,
    ) {
        let sessions: Vec<SessionId> = sessions.collect();
        let count = sessions.len().max(1) as u64;
        for (nth, session) in (0..).zip(sessions) {
            self.renew(session, mono + term_ms * SPREAD_PERCENT / 100 * nth / count);
        }
    }

    pub(super) fn open(&mut self, session: SessionId, mono: u64) {
        let state = self.states.entry(session).or_default();
        state.is_open = true;
        state.streams += 1;
        state.drives = Credit::default();
        state.steps = Credit::default();
        state.workflows = None; // the worker may use another key
        let last_heartbeat = state.last_heartbeat.max(mono);
        self.set_last_heartbeat(session, last_heartbeat);
    }

    /// Gives the worker no steps of other workflows on its open stream.
    pub(super) fn limit_to(&mut self, session: SessionId, workflows: BTreeSet<Name>) {
        if let Some(state) = self.states.get_mut(&session) {
            state.workflows = Some(workflows);
        }
    }

    pub(super) fn close(&mut self, session: SessionId) {
        if let Some(state) = self.states.get_mut(&session) {
            state.is_open = false;
        }
    }

    pub(super) fn drain(&mut self, session: SessionId) {
        if let Some(state) = self.states.get_mut(&session) {
            state.is_draining = true;
        }
    }

    /// Closes all streams, and forgets sessions that have ended. Drains are forgotten as well, because a worker may not
    /// have got the request.
    pub(super) fn close_all(&mut self, has_session: impl Fn(SessionId) -> bool) {
        self.states.retain(|session, state| {
            state.is_open = false;
            state.is_draining = false;
            has_session(*session)
        });
        self.by_heartbeat
            .retain(|(_, session)| has_session(*session));
    }

    /// Returns whether the session had an open stream.
    pub(super) fn remove(&mut self, session: SessionId) -> bool {
        let Some(state) = self.states.remove(&session) else {
            return false;
        };
        self.by_heartbeat.remove(&(state.last_heartbeat, session));
        state.is_open
    }

    /// Whether the worker has a stream to this node, or polls it.
    pub fn is_open(&self, session: SessionId) -> bool {
        self.states.get(&session).is_some_and(|state| state.is_open)
    }

    /// The time since the last heartbeat. `None` without an open stream.
    pub(super) fn silent_ms(&self, session: SessionId, mono: u64) -> Option<u64> {
        let state = self.states.get(&session).filter(|state| state.is_open)?;
        Some(mono.saturating_sub(state.last_heartbeat))
    }

    pub(super) fn open_sessions(&self) -> Vec<SessionId> {
        let open = self.states.iter().filter(|(_, state)| state.is_open);
        open.map(|(session, _)| *session).collect()
    }

    /// Returns whether the heartbeat may be echoed.
    pub(super) fn record_heartbeat(&mut self, session: SessionId, mono: u64) -> bool {
        match self.states.get(&session) {
            Some(state) if !state.expiry_proposed => {
                self.set_last_heartbeat(session, mono);
                true
            }
            Some(_) | None => false,
        }
    }

    pub(super) fn grant_credit(&mut self, session: SessionId, drives: u64, steps: u64) {
        if let Some(state) = self.states.get_mut(&session) {
            state.drives.granted = state.drives.granted.max(drives);
            state.steps.granted = state.steps.granted.max(steps);
        }
    }

    /// Sets how many more runs the worker may get. The total stays, because the worker continues to count from it.
    pub(super) fn set_free_drives(&mut self, session: SessionId, free: u64) {
        if let Some(state) = self.states.get_mut(&session) {
            state.drives.used = state.drives.granted.saturating_sub(free);
        }
    }

    /// Sets how many more steps the worker may get, whatever it has got before.
    pub(super) fn set_free_steps(&mut self, session: SessionId, free: u64) {
        if let Some(state) = self.states.get_mut(&session) {
            state.steps.granted = state.steps.used.saturating_add(free);
        }
    }

    /// Whether the API key of the worker permits work of this workflow.
    pub(super) fn permits(&self, session: SessionId, kind: CreditKind, workflow: &Name) -> bool {
        if kind != CreditKind::Step {
            return true; // a worker can register only workflows that its key permits
        }
        let state = self.states.get(&session);
        let limited_to = state.and_then(|state| state.workflows.as_ref());
        limited_to.is_none_or(|workflows| workflows.contains(workflow))
    }

    /// How much work of this kind the worker can take. Zero without an open stream.
    pub(super) fn free_credit(&self, session: SessionId, kind: CreditKind) -> u64 {
        let state = self.states.get(&session);
        let Some(state) = state.filter(|state| state.is_open && !state.expiry_proposed) else {
            return 0;
        };
        match kind {
            CreditKind::None => u64::MAX,
            CreditKind::Drive | CreditKind::Step if state.is_draining => 0,
            CreditKind::Drive => state.drives.free(),
            CreditKind::Step => state.steps.free(),
        }
    }

    /// Whether a worker gets new work once it has credit.
    pub(super) fn takes_work(&self, session: SessionId) -> bool {
        let state = self.states.get(&session);
        state.is_some_and(|state| state.is_open && !state.expiry_proposed && !state.is_draining)
    }

    pub(super) fn use_credit(&mut self, session: SessionId, kind: CreditKind) -> UsedCredit {
        let mut stream = 0;
        if let Some(state) = self.states.get_mut(&session) {
            stream = state.streams;
            if let Some(credit) = state.credit_mut(kind) {
                credit.used += 1;
            }
        }
        UsedCredit {
            session,
            kind,
            stream,
        }
    }

    /// Does nothing if the worker has opened another stream since.
    pub(super) fn return_credit(&mut self, used: UsedCredit) {
        if let Some(state) = self.states.get_mut(&used.session)
            && state.streams == used.stream
            && let Some(credit) = state.credit_mut(used.kind)
        {
            credit.used = credit.used.saturating_sub(1);
        }
    }

    /// When the next session expires without a further heartbeat.
    pub(super) fn next_expiry(&self, term_ms: u64) -> Option<u64> {
        let (last_heartbeat, _) = self.by_heartbeat.first()?;
        Some(last_heartbeat + session_wait_ms(term_ms) + 1)
    }

    /// Returns the sessions that sent no heartbeat for a whole lease term. Each is returned once,
    /// and its heartbeats are not echoed any more.
    pub(super) fn take_expired(&mut self, mono: u64, term_ms: u64) -> Vec<SessionId> {
        let mut expired = Vec::new();
        while self.next_expiry(term_ms).is_some_and(|at| at <= mono)
            && let Some((_, session)) = self.by_heartbeat.pop_first()
        {
            self.states.entry(session).or_default().expiry_proposed = true;
            expired.push(session);
        }
        expired.sort_unstable();
        expired
    }
}
