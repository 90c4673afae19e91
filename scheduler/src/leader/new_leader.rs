//! How a new leader takes over the sessions and leases of all workers, and how the old one gives them up.
//!
//! # Why it is safe
//!
//! No lease ends early at a failover, and no two leaders decide at a time:
//!
//! 1. Sessions and leases are rows, so they outlive a leader.
//! 2. Only that leader knew the times of the last heartbeats, so each session gets a whole lease term under the new one.
//! 3. A node acts as leader only once it has applied its own `BecomeLeader`, and so all earlier entries. The index of that
//!    entry is its epoch.
//! 4. `apply` ignores the commands of a leader with another epoch. So the proposals of an earlier one can be forgotten.

use std::sync::Arc;

use super::{LeaderCore, LeaderView, Output, Proposal};
use crate::{
    ids::{Epoch, SessionId},
    values::run::Session,
};

impl LeaderCore {
    pub(super) fn rebuild(&mut self, view: LeaderView, sessions: &[Arc<Session>], mono: u64) {
        let earlier = std::mem::replace(&mut self.view, view);
        self.view.transient.health = earlier.transient.health;
        for session in sessions.iter().filter(|session| !session.leaving) {
            self.renew_session(session.id, mono);
        }
        if self.epoch.is_some() {
            self.view.watch_leases(mono);
            self.expire_departed_sessions();
        }
    }

    /// Begins a new lease term for a session. If its expiry was proposed, that may still be
    /// applied, so its heartbeats must not be echoed again.
    pub(super) fn renew_session(&mut self, session: SessionId, mono: u64) {
        if !self.is_expiring(session) {
            self.sessions.renew(session, mono);
        }
    }

    pub(super) fn is_expiring(&self, session: SessionId) -> bool {
        let expiry = Proposal::ExpireSession(session);
        self.failed_expiries.contains(&session)
            || self.proposals.values().any(|proposal| *proposal == expiry)
    }

    /// Lets this node act as leader, because it has applied its own `BecomeLeader`.
    pub(super) fn begin_epoch(&mut self, epoch: Epoch, mono: u64) {
        debug_assert!(self.epoch <= Some(epoch), "an earlier epoch begins again");
        self.epoch = Some(epoch);
        self.proposals.clear();
        self.failed_expiries.clear();
        (self.firing, self.is_behind) = (0, false);
        self.is_collecting = false;
        self.paused_until = 0;
        // Heartbeats went to the earlier leader, so every session gets a whole lease term.
        let sessions = self.view.session_ids();
        self.sessions.renew_all(sessions, mono, self.times.term_ms);
        self.view.begin_epoch(mono);
        self.expire_departed_sessions();
        // Workers may have opened streams before. Nothing has been sent on these yet.
        for session in self.sessions.open_sessions() {
            self.reoffer(session);
        }
    }

    pub(super) fn end_epoch(&mut self) {
        self.epoch = None;
        self.view.end_epoch();
        self.proposals.clear();
        self.failed_expiries.clear();
        self.sessions
            .close_all(|session| self.view.has_session(session));
    }

    /// Offers a worker everything that is leased to it. A worker whose session has ended is informed,
    /// because it would wait forever.
    pub(super) fn reoffer(&mut self, session: SessionId) {
        if self.epoch.is_none() {
            return; // `begin_epoch` does this for all open streams
        }
        if !self.view.has_session(session) {
            self.sessions.remove(session);
            self.outputs.push(Output::SessionEnded(session));
            return;
        }
        self.view.change_load(session, |load| load.reported = None);
        let leases = self.view.leases_of(session);
        if !leases.is_empty() {
            self.outputs.push(Output::Reoffer { session, leases });
        }
    }
}
