//! `Backoff`: how often a cluster without a leader is asked for a new one.
//!
//! The delay grows with the time since the leader was lost. A new leader is therefore found soon, and many waiting
//! clients do not overload the nodes.

use std::time::Duration;

use rand::RngExt;
use tokio::time::{Instant, sleep};

/// If the process of a leader dies, a new one is elected within tens of milliseconds.
const SHORTEST: Duration = Duration::from_millis(10);
/// If there is no leader for seconds, thousands of workers may be asking.
const LONGEST: Duration = Duration::from_millis(200);
/// Between these limits, a delay is this fraction of the time since the leader was lost.
const FRACTION: u32 = 8;

/// The time at which the leader was lost.
pub(crate) struct Backoff(Instant);

impl Backoff {
    pub(crate) fn start() -> Self {
        Self(Instant::now())
    }

    /// The time without a leader.
    pub(crate) fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }

    /// Waits for the next delay. It varies by half, so that clients which have lost the same leader do not ask at the
    /// same time.
    pub(crate) async fn wait(&self) {
        let delay = (self.elapsed() / FRACTION).clamp(SHORTEST, LONGEST);
        let percent = rand::rng().random_range(50..150);
        sleep(delay * percent / 100).await;
    }
}

/// Waits up to half as long again as a node has requested, so that the clients which it has refused do not return at once.
pub(crate) async fn wait_at_least(delay: Duration) {
    let percent = rand::rng().random_range(100..150);
    sleep(delay * percent / 100).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn delays_stay_short_compared_to_the_time_without_a_leader_and_never_become_too_many() {
        let (backoff, started) = (Backoff::start(), Instant::now());
        let mut waits = 0;
        while started.elapsed() < Duration::from_secs(20) {
            let without_leader = started.elapsed();
            backoff.wait().await;
            let delay = started.elapsed().saturating_sub(without_leader);
            let longest = (without_leader / 4).clamp(Duration::from_millis(20), LONGEST * 2);
            assert!(delay <= longest, "{delay:?} after {without_leader:?}");
            waits += 1;
        }
        assert!(waits < 250, "{waits} waits in 20 s");
    }
}
