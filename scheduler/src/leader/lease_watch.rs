//! `LeaseWatch`: finds the leases whose driver or attempt takes too long, or gives no sign of life.
//!
//! Only the leader has one, because it alone ends leases.

use std::collections::{BTreeMap, BTreeSet};

use super::clock_rate::attempt_wait_ms;
use crate::{
    entry::Work,
    ids::{Fence, RunId, SessionId},
    values::run::LiveLease,
};

/// Heartbeats of attempts may be this late.
const HEARTBEAT_GRACE_MS: u64 = 1_000;
/// A driver without a local step in progress must send an Advance within this time.
const DRIVE_IDLE_MS: u64 = 10_000;

/// The leases of each session, the oldest first.
pub(super) type Leases = BTreeMap<SessionId, BTreeMap<Fence, (Work, LiveLease)>>;

#[derive(Debug, Default)]
pub(super) struct LeaseWatch {
    /// The leases that can expire. Most steps have neither a timeout nor heartbeats.
    leases: BTreeMap<Fence, WatchedLease>,
    /// When they expire, on the monotonic clock of this process.
    expiries: BTreeSet<(u64, Fence)>,
    /// Runs that have a driver.
    driven: BTreeSet<RunId>,
}

#[derive(Debug)]
struct WatchedLease {
    work: Work,
    lease: LiveLease,
    /// The last sign of life, or later if some of the time since then does not count.
    alive_at: u64,
    /// When the timeout of the attempt ends the lease, whatever heartbeats arrive.
    timeout_end: Option<u64>,
    /// Whether its worker wants the lease to end although the attempt goes on.
    is_given_up: bool,
    expiry: Option<u64>,
    /// For a driver: whether it executes a local step.
    is_busy: bool,
}

impl WatchedLease {
    /// Counts the timeout from now on.
    fn restart_timeout(&mut self, mono: u64) {
        let wait_ms = self.lease.timeout.map(attempt_wait_ms);
        self.timeout_end = wait_ms.map(|wait_ms| mono.saturating_add(wait_ms));
    }

    /// When the lease expires if this is the last sign of life.
    fn expiry_after(&self, mono: u64) -> Option<u64> {
        let is_idle_drive = matches!(self.work, Work::Run(_)) && !self.is_busy;
        let heartbeat = self
            .lease
            .heartbeat
            .map(|heartbeat| mono.saturating_add(heartbeat.0.saturating_add(HEARTBEAT_GRACE_MS)));
        let idle = is_idle_drive.then_some(mono + DRIVE_IDLE_MS);
        let expiry = [self.timeout_end, heartbeat, idle].into_iter().flatten();
        expiry.min()
    }
}

fn can_expire(work: &Work, lease: &LiveLease) -> bool {
    matches!(work, Work::Run(_)) || lease.timeout.is_some() || lease.heartbeat.is_some()
}

impl LeaseWatch {
    /// Every lease gets its whole time from now on.
    pub(super) fn new(leases: &Leases, mono: u64) -> Self {
        let mut watch = Self::default();
        for leases in leases.values() {
            let steps = leases.values().filter_map(|(work, _)| match work {
                Work::Step(run, _) => Some(run),
                Work::Run(_) | Work::Undo(..) => None,
            });
            let steps: BTreeSet<&RunId> = steps.collect();
            for (work, lease) in leases.values() {
                watch.add(work, *lease, mono);
                // The session executes a step of the run that it drives. If that is no local step, the next Advance
                // corrects this.
                if matches!(work, Work::Run(run) if steps.contains(run)) {
                    watch.set_busy(lease.fence, true, mono);
                }
            }
        }
        watch
    }

    pub(super) fn add(&mut self, work: &Work, lease: LiveLease, mono: u64) {
        if let Work::Run(run) = work {
            self.driven.insert(run.clone());
        }
        if !can_expire(work, &lease) {
            return;
        }
        // A rebuilt view may have the lease already when its effect arrives.
        let watched = self.leases.entry(lease.fence);
        let watched = watched.or_insert_with(|| WatchedLease {
            work: work.clone(),
            lease,
            alive_at: mono,
            timeout_end: None,
            is_given_up: false,
            expiry: None,
            is_busy: false,
        });
        watched.restart_timeout(mono);
        set_expiry(&mut self.expiries, watched, mono);
    }

    pub(super) fn remove(&mut self, work: &Work, lease: &LiveLease) {
        if let Work::Run(run) = work {
            self.driven.remove(run);
        }
        if can_expire(work, lease)
            && let Some(watched) = self.leases.remove(&lease.fence)
            && let Some(expiry) = watched.expiry
        {
            self.expiries.remove(&(expiry, lease.fence));
        }
    }

    /// An attempt is alive. That does not extend its timeout.
    pub(super) fn record_heartbeat(&mut self, fence: Fence, mono: u64) {
        if let Some(watched) = self.leases.get_mut(&fence) {
            set_expiry(&mut self.expiries, watched, mono);
        }
    }

    /// These last milliseconds do not count for a lease, and not for its timeout either.
    pub(super) fn extend(&mut self, fence: Fence, ms: u64, mono: u64) {
        if let Some(watched) = self.leases.get_mut(&fence) {
            let timeout_end = watched.timeout_end;
            watched.timeout_end = timeout_end.map(|end| end.saturating_add(ms));
            let alive_at = mono.min(watched.alive_at + ms);
            set_expiry(&mut self.expiries, watched, alive_at);
        }
    }

    /// A driver has advanced its run, and executes a local step or not.
    pub(super) fn set_busy(&mut self, fence: Fence, is_busy: bool, mono: u64) {
        if let Some(watched) = self.leases.get_mut(&fence) {
            watched.is_busy = is_busy;
            watched.restart_timeout(mono);
            set_expiry(&mut self.expiries, watched, mono);
        }
    }

    /// Lets the lease of an overdue attempt expire now.
    pub(super) fn give_up(&mut self, session: SessionId, fence: Fence, mono: u64) {
        if let Some(watched) = self.leases.get_mut(&fence)
            && watched.lease.session == session
            && watched.lease.timeout.is_some()
            && !watched.is_given_up
        {
            watched.is_given_up = true;
            watched.timeout_end = Some(mono);
            set_expiry(&mut self.expiries, watched, mono);
        }
    }

    /// Returns the leases that have expired. Each is returned once.
    ///
    /// `keeps_overdue` is asked only now, because a session gets a newer protocol while it has leases.
    pub(super) fn take_expired(
        &mut self,
        mono: u64,
        keeps_overdue: impl Fn(SessionId) -> bool,
    ) -> Vec<(Work, Fence)> {
        let mut expired = Vec::new();
        while let Some((expiry, fence)) = self.expiries.first().copied() {
            if expiry > mono {
                break;
            }
            self.expiries.pop_first();
            let Some(watched) = self.leases.get_mut(&fence) else {
                continue;
            };
            watched.expiry = None;
            let has_timed_out = watched.timeout_end == Some(expiry);
            if has_timed_out && !watched.is_given_up && keeps_overdue(watched.lease.session) {
                watched.timeout_end = None;
                set_expiry(&mut self.expiries, watched, watched.alive_at);
            } else {
                expired.push((watched.work.clone(), fence));
            }
        }
        expired
    }

    pub(super) fn next_expiry(&self) -> Option<u64> {
        self.expiries.first().map(|(expiry, _)| *expiry)
    }

    pub(super) fn has_driver(&self, run: &RunId) -> bool {
        self.driven.contains(run)
    }
}

/// Sets when a lease expires if this is its last sign of life.
fn set_expiry(expiries: &mut BTreeSet<(u64, Fence)>, watched: &mut WatchedLease, mono: u64) {
    watched.alive_at = mono;
    let (fence, expiry) = (watched.lease.fence, watched.expiry_after(mono));
    if expiry == watched.expiry {
        return;
    }
    if let Some(old) = std::mem::replace(&mut watched.expiry, expiry) {
        expiries.remove(&(old, fence));
    }
    if let Some(new) = expiry {
        expiries.insert((new, fence));
    }
}
