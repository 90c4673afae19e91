//! Attempts that are *overdue*: they go on after their timeout, because nothing can stop a thread or a promise.
//!
//! An overdue attempt keeps its lease, so that no retry begins beside it. After a minute it is *stuck*, and only the end
//! of the process can end it. If the program prefers an overlap to an exit, the lease ends 5 seconds after the timeout
//! instead.

use std::{sync::atomic::Ordering, time::Duration};

use holdfast_proto::v1;
use tokio::time::{Instant, sleep};

use super::{ActiveAttempt, Executor, timeout_of};
use crate::worker::messages::ToNode;

/// Checks are counted instead of time, so that an attempt is not blamed for a process that was frozen.
pub(in crate::worker) const CHECK_EVERY: Duration = Duration::from_millis(500);
/// A lease that is not kept ends this long after the timeout.
const LEASE_AFTER_TIMEOUT: Duration = Duration::from_secs(5);
const STUCK_AFTER: Duration = Duration::from_secs(60);
/// A worker that has not begun to shut down after this further time cannot, because all of its threads are blocked.
const SHUTS_DOWN_WITHIN: Duration = Duration::from_secs(5);

pub(super) struct Timeout {
    at: Instant,
    keeps_lease: bool,
    /// The number of checks that have found the attempt overdue.
    checks: u32,
}

impl Timeout {
    /// When the lease ends although the worker is connected.
    #[cfg(feature = "host")]
    pub(super) fn lease_end(&self) -> Option<std::time::Instant> {
        (!self.keeps_lease).then(|| self.at.into_std() + LEASE_AFTER_TIMEOUT)
    }

    /// The first check may come right after the timeout.
    fn has_passed_by(&self, time: Duration) -> bool {
        CHECK_EVERY * self.checks > time
    }

    fn has_just_passed_by(&self, time: Duration) -> bool {
        self.has_passed_by(time) && !self.has_passed_by(time + CHECK_EVERY)
    }

    pub(super) fn has_ended_lease(&self) -> bool {
        !self.keeps_lease && self.has_passed_by(LEASE_AFTER_TIMEOUT)
    }

    fn is_stuck(&self) -> bool {
        self.keeps_lease && self.has_passed_by(STUCK_AFTER)
    }

    fn news(&self) -> Option<Overdue> {
        if !self.keeps_lease {
            let has_overrun = self.has_just_passed_by(LEASE_AFTER_TIMEOUT + CHECK_EVERY);
            return has_overrun.then_some(Overdue::LeaseEnded);
        }
        let stages = [
            (LEASE_AFTER_TIMEOUT, Overdue::Late),
            (STUCK_AFTER, Overdue::Stuck),
            (STUCK_AFTER + SHUTS_DOWN_WITHIN, Overdue::StillStuck),
        ];
        let mut stages = stages.into_iter();
        stages.find_map(|(time, stage)| self.has_just_passed_by(time).then_some(stage))
    }
}

/// What has become of an overdue attempt since the last check.
pub(in crate::worker) enum Overdue {
    /// It is worth a warning.
    Late,
    Stuck,
    /// Its worker has had the time to begin its shutdown.
    StillStuck,
    /// It has lost its lease.
    LeaseEnded,
}

impl Executor {
    /// Lets overdue attempts keep their leases. Call this before the first attempt starts.
    pub(in crate::worker) fn keep_overdue_leases(&self) {
        self.0.keeps_overdue_leases.store(true, Ordering::Relaxed);
    }

    /// The timeout of an attempt that begins now.
    pub(super) fn timeout(&self, grant: &v1::Grant) -> Option<Timeout> {
        Some(Timeout {
            at: Instant::now().checked_add(timeout_of(grant)?)?,
            keeps_lease: self.0.keeps_overdue_leases.load(Ordering::Relaxed),
            checks: 0,
        })
    }

    /// Keeps or ends the leases of the overdue attempts, and describes those with news. Call this every `CHECK_EVERY`.
    pub(in crate::worker) fn check_overdue(&self, partition: u32) -> Vec<(String, Overdue)> {
        let now = Instant::now();
        let mut news = Vec::new();
        for (&(in_partition, fence), attempt) in &mut *self.0.attempts.lock() {
            let is_watched = in_partition == partition && attempt.is_working();
            let timeout = attempt.timeout.as_mut();
            let Some(timeout) = timeout.filter(|timeout| is_watched && timeout.at <= now) else {
                continue;
            };
            timeout.checks += 1;
            if timeout.keeps_lease {
                // A step with heartbeats cannot send any once it is told to stop.
                let heartbeat = v1::Progress {
                    run: attempt.run.clone(),
                    entry: attempt.entry,
                    fence,
                    ..v1::Progress::default()
                };
                self.send_to_node(partition, ToNode::Progress(heartbeat));
            } else if timeout.has_ended_lease() {
                let message = v1::from_worker::Message::Abandon(v1::Abandon { fence });
                self.send_to_node(partition, ToNode::Message(message.into()));
            }
            if let Some(stage) = timeout.news() {
                news.push((attempt.describe(fence), stage));
            }
        }
        news
    }

    /// Waits until no attempt is running, except for stuck ones.
    pub(in crate::worker) async fn idle_or_stuck(&self) {
        let only_stuck = async {
            while !self.has_only_stuck_attempts() {
                sleep(CHECK_EVERY).await;
            }
        };
        tokio::select! {
            () = self.idle() => {}
            () = only_stuck => {}
        }
    }

    fn has_only_stuck_attempts(&self) -> bool {
        let is_stuck =
            |attempt: &ActiveAttempt| attempt.timeout.as_ref().is_some_and(Timeout::is_stuck);
        let attempts = self.0.attempts.lock();
        let mut running = attempts
            .values()
            .filter(|attempt| !attempt.has_ended)
            .peekable();
        running.peek().is_some() && running.all(is_stuck)
    }
}
