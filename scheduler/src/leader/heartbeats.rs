//! How the heartbeats of a worker renew its leases, with or without a stream.
//!
//! A session has one lease term for all of its leases. It expires if `Sessions` records no heartbeat in that time. An
//! attempt may have heartbeats of its own, which `LeaseWatch` follows.
//!
//! # Why it is safe
//!
//! A worker has stopped its steps before another one gets them:
//!
//! 1. It counts its term from the moment at which it sent the last heartbeat that was echoed, and stops a margin before the end.
//! 2. The leader counts from the later moment at which it got that heartbeat, and allows for a faster clock (`clock_rate`).
//! 3. It echoes nothing after it has proposed the expiry, which may still be applied whatever it hears of that proposal.
//! 4. It echoes only shortly after a quorum has acknowledged it. So a deposed leader extends a term by less than the margin.

use super::{LeaderCore, Output};
use crate::ids::{Fence, SessionId};

impl LeaderCore {
    /// Offers a worker the leases that it lacks, and lets it get as many more steps as it wants.
    pub(super) fn handle_poll(
        &mut self,
        session: SessionId,
        held: &[Fence],
        steps: u64,
        mono: u64,
    ) {
        if self.epoch.is_none() {
            return; // the worker is sent to the leader
        }
        if !self.view.has_session(session) {
            self.outputs.push(Output::SessionEnded(session));
            return;
        }
        if !self.sessions.is_open(session) {
            self.sessions.open(session, mono);
        }
        let leases = self.view.leases_of(session).into_iter();
        let (known, missing): (Vec<_>, Vec<_>) =
            leases.partition(|(_, fence)| held.contains(fence));
        let coming = missing.len() + self.view.proposed_leases_of(session);
        let free = steps.saturating_sub(coming as u64);
        self.sessions.set_free_steps(session, free);
        if steps == 0 {
            return;
        }
        if known.is_empty() {
            // A worker without work need not send heartbeats while it waits for some.
            self.sessions.record_heartbeat(session, mono);
        }
        if !missing.is_empty() {
            self.outputs.push(Output::Reoffer {
                session,
                leases: missing,
            });
        }
        self.view.match_queues_of(session);
    }

    /// An echo lets the worker keep its leases. So a leader may send it only if a quorum has
    /// acknowledged the leader recently, and only until it proposes the expiry of the session.
    pub(super) fn handle_heartbeat(
        &mut self,
        session: SessionId,
        number: u64,
        ack_age_ms: u64,
        mono: u64,
    ) {
        let has_fresh_quorum = ack_age_ms < self.times.election_lease_ms;
        let may_echo = self.epoch.is_some() && has_fresh_quorum && self.view.has_session(session);
        if may_echo && self.sessions.record_heartbeat(session, mono) {
            debug_assert!(
                !self.is_expiring(session),
                "a session that expires is renewed"
            );
            self.outputs.push(Output::Echo { session, number });
        }
    }

    /// The time since the last heartbeat does not count for the leases of a worker. Its work may still be on its way to
    /// it, and its results and signs of life may be on their way back.
    pub(super) fn handle_delay(&mut self, session: SessionId, mono: u64) {
        if let Some(silent_ms) = self.sessions.silent_ms(session, mono) {
            self.view.extend_leases(session, silent_ms, mono);
        }
    }
}
