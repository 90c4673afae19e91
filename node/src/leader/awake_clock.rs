//! `AwakeClock`: the monotonic clock without the times in which the leader task was stalled.
//!
//! Leases expire by this clock. A leader that gets no processor reads no heartbeats, so that time says nothing about its
//! workers. The clock is never faster than the monotonic one, so no lease ends earlier than its worker expects.

/// A leader reads the clock at least every 100 ms (`ROUND_INTERVAL`). Of a longer gap only this much counts, so that dead
/// workers are still found if the leader stalls again and again.
const GAP_MAX_MS: u64 = 300;

#[derive(Default)]
pub(super) struct AwakeClock {
    last_mono_ms: u64,
    awake_ms: u64,
}

impl AwakeClock {
    pub(super) fn read(&mut self, mono_ms: u64) -> u64 {
        let gap_ms = mono_ms.saturating_sub(self.last_mono_ms);
        self.last_mono_ms += gap_ms;
        self.awake_ms += gap_ms.min(GAP_MAX_MS);
        self.awake_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_leaves_out_most_of_a_stall_and_never_makes_up_for_it() {
        let mut clock = AwakeClock::default();
        let read = [100, 200, 9_000, 9_100, 20_000].map(|mono_ms| clock.read(mono_ms));
        assert_eq!(read, [100, 200, 500, 600, 900]);
    }
}
