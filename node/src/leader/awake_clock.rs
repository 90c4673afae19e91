//! `AwakeClock`: the monotonic clock without the times in which the leader task or the API was stalled.
//!
//! Leases expire by this clock. A leader that gets no processor reads no heartbeats, so that time says nothing about its
//! workers. The clock is never faster than the monotonic one, so no lease ends earlier than its worker expects.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use holdfast_raft::Clock;

const PULSE_INTERVAL: Duration = Duration::from_millis(100);
/// A leader reads the clock at least every 100 ms (`ROUND_INTERVAL`). Of a longer gap only this much counts, so that dead
/// workers are still found if the leader stalls again and again.
const GAP_MAX_MS: u64 = 300;

/// When the threads of the API have last got to a task. They read the heartbeats, and pass them to the leader tasks.
#[derive(Default)]
pub struct ApiPulse(AtomicU64);

impl ApiPulse {
    /// Run this on the threads of the API. It never returns.
    pub async fn beat(&self, clock: &dyn Clock) {
        loop {
            self.0.store(clock.mono_ms(), Ordering::Relaxed);
            tokio::time::sleep(PULSE_INTERVAL).await;
        }
    }

    pub(super) fn last_ms(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Default)]
pub(super) struct AwakeClock {
    last_mono_ms: u64,
    awake_ms: u64,
}

impl AwakeClock {
    pub(super) fn read(&mut self, mono_ms: u64, api_pulse_ms: u64) -> u64 {
        let gap_ms = mono_ms.saturating_sub(self.last_mono_ms);
        self.last_mono_ms += gap_ms;
        if mono_ms.saturating_sub(api_pulse_ms) <= GAP_MAX_MS {
            self.awake_ms += gap_ms.min(GAP_MAX_MS);
        }
        self.awake_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_leaves_out_most_of_a_stall_and_never_makes_up_for_it() {
        let mut clock = AwakeClock::default();
        let read = [100, 200, 9_000, 9_100, 20_000].map(|mono_ms| clock.read(mono_ms, mono_ms));
        assert_eq!(read, [100, 200, 500, 600, 900]);
    }

    #[test]
    fn the_clock_stands_while_the_api_reads_no_heartbeats() {
        let mut clock = AwakeClock::default();
        let times = [(200, 100), (400, 100), (600, 100), (800, 100), (900, 900)];
        let read = times.map(|(mono_ms, api_pulse_ms)| clock.read(mono_ms, api_pulse_ms));
        assert_eq!(read, [200, 400, 400, 400, 500]);
    }
}
