//! Stops the steps of a partition before their leases end, whether or not the worker reaches a node.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, MissedTickBehavior, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{
    executor::{
        Executor,
        overdue::{self, Overdue},
    },
    lease::{LeaseTime, LeaseTimes, STOP_GRACE},
};
use crate::notice;

/// An attempt that does not block its thread has ended this long after its cancellation, even on a busy machine.
const STOPS_WITHIN: Duration = Duration::from_secs(1);
/// How often the last attempts of a worker that shuts down are checked.
const CHECK_LAST_EVERY: Duration = Duration::from_millis(50);

pub(super) type OnOverrun = Arc<dyn Fn(Vec<String>) + Send + Sync>;

pub(super) struct LeaseWatchdog {
    pub(super) partition: u32,
    pub(super) lease_times: LeaseTimes,
    pub(super) executor: Executor,
    /// A guest names its late attempts and ends its process itself, because it knows their lines.
    pub(super) is_of_guest: bool,
    /// Cancel this to shut the worker down, because an attempt is stuck.
    pub(super) stuck: CancellationToken,
    /// Cancelled when a thread that no step can block has taken over the shutdown.
    pub(super) closing: CancellationToken,
    /// Cancelled when the worker has shut down.
    pub(super) closed: CancellationToken,
    /// Called with the attempts that still run when their lease ends.
    pub(super) on_overrun: OnOverrun,
}

impl LeaseWatchdog {
    /// Runs until the worker has shut down, and no attempt is left.
    pub(super) async fn run(self) {
        tokio::select! {
            () = self.watch_partition() => {}
            () = self.watch_timeouts() => {}
            () = self.closed.cancelled() => {}
        }
        self.watch_last_attempts().await;
    }

    /// Waits for the attempts that block their threads after all others were stopped. The program cannot end before
    /// them, and no heartbeat renews their leases any more.
    async fn watch_last_attempts(&self) {
        let time = *self.lease_times.subscribe(self.partition).borrow();
        let Some(LeaseTime { stop_at, ends_at }) = time else {
            return;
        };
        // A stuck attempt has had its time, and has to be over before its retry can begin.
        let is_hopeless = self.stuck.is_cancelled() && !self.is_of_guest;
        let ends_at = if is_hopeless { stop_at } else { ends_at };
        loop {
            let still_running = self.executor.running_attempts(self.partition);
            if still_running.is_empty() {
                return;
            }
            if ends_at <= Instant::now() {
                return (self.on_overrun)(still_running);
            }
            sleep(CHECK_LAST_EVERY).await;
        }
    }

    /// Looks for attempts that go on after their timeout.
    async fn watch_timeouts(&self) {
        let mut checks = tokio::time::interval(overdue::CHECK_EVERY);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            checks.tick().await;
            for (attempt, news) in self.executor.check_overdue(self.partition) {
                self.handle_overdue(attempt, &news);
            }
        }
    }

    fn handle_overdue(&self, attempt: String, news: &Overdue) {
        match news {
            Overdue::Late if self.is_of_guest => {}
            Overdue::Late => notice::warning(&format!(
                "{attempt} goes on after its timeout, so its retry waits. It blocks its thread: move blocking work into \
                 tokio::task::spawn_blocking"
            )),
            Overdue::Stuck => {
                notice::problem(&format!(
                    "{attempt} has not stopped a minute after its timeout, so this worker hands over its other work, and ends"
                ));
                self.stuck.cancel();
            }
            Overdue::StillStuck if self.closing.is_cancelled() => {}
            Overdue::StillStuck | Overdue::LeaseEnded => (self.on_overrun)(vec![attempt]),
        }
    }

    async fn watch_partition(&self) {
        let mut times = self.lease_times.subscribe(self.partition);
        loop {
            let time = *times.borrow_and_update();
            tokio::select! {
                changed = times.changed() => match changed {
                    Ok(()) => {}
                    Err(_) => return,
                },
                () = self.stop_before_end(time) => {}
            }
        }
    }

    /// Stops the steps in time. Never returns, because a heartbeat may still be echoed and renew the lease.
    async fn stop_before_end(&self, time: Option<LeaseTime>) {
        if let Some(LeaseTime { stop_at, ends_at }) = time {
            sleep_until(stop_at.checked_sub(STOP_GRACE).unwrap_or(stop_at)).await;
            let stopped_at = Instant::now();
            if self.executor.stop_all(self.partition) > 0 {
                notice::warning(
                    "no node echoes the heartbeats of this worker; its steps are stopped before their leases end",
                );
            }
            // If this process was frozen, the lease may have ended by now. Its attempts still get the time to stop.
            sleep_until(ends_at.max(stopped_at + STOPS_WITHIN)).await;
            let still_running = self.executor.running_attempts(self.partition);
            if !still_running.is_empty() {
                (self.on_overrun)(still_running);
            }
        }
        std::future::pending::<()>().await;
    }
}
