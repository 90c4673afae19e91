//! `MemoryUse`: estimates how many runs fit into the memory, from what the present ones have taken.

/// A run is assumed to have taken its memory after this number of ticks.
const SETTLE_TICKS: usize = 10;
/// The size of one imaginary run that is part of the average, so that few runs lead to a careful estimate.
const UNKNOWN_RUN_BYTES: u64 = 64 << 20;
/// Memory that becomes free is trusted only over about this number of ticks, because steps need it in bursts.
const RECOVERY_TICKS: u64 = 1_200;

#[derive(Default)]
pub(super) struct MemoryUse {
    /// The most runs that were held in each of the last ticks.
    peaks: [u64; SETTLE_TICKS],
    /// The number of runs whose memory shows in the readings.
    settled: u64,
    /// What is available without runs.
    idle_bytes: u64,
    /// The least that was available recently.
    low_bytes: u64,
    /// While the reserve is in use: what was available when the intake last reacted to that.
    scarce_bytes: Option<u64>,
}

impl MemoryUse {
    /// Notes the most runs that were held during a tick, and how many have ended.
    pub(super) fn note_runs(&mut self, peak: u64, ended: u64) {
        self.peaks.rotate_right(1);
        self.peaks[0] = peak;
        let held_throughout = self.peaks.into_iter().min().unwrap_or(0);
        self.settled = held_throughout.max(ended.min(peak));
    }

    pub(super) fn is_idle(&self) -> bool {
        self.peaks == [0; SETTLE_TICKS]
    }

    /// Notes a reading, and returns how many runs fit if a quarter of the memory for runs stays in reserve.
    pub(super) fn count_fitting(&mut self, available_bytes: Option<u64>) -> u64 {
        let Some(available) = available_bytes else {
            return u64::MAX; // the system does not tell it
        };
        if self.is_idle() {
            self.idle_bytes = available;
            self.low_bytes = available;
        }
        self.idle_bytes = self.idle_bytes.max(available);
        let recovered = available.saturating_sub(self.low_bytes) / RECOVERY_TICKS;
        self.low_bytes = available.min(self.low_bytes + recovered);
        let for_runs = self.idle_bytes - self.idle_bytes / 4;
        for_runs / self.bytes_per_run()
    }

    /// Whether the reserve has just come into use, or has lost another quarter.
    pub(super) fn has_become_scarcer(&mut self, available: u64) -> bool {
        if available >= self.idle_bytes / 4 {
            self.scarce_bytes = None;
            return false;
        }
        let is_scarcer = self
            .scarce_bytes
            .is_none_or(|before| available < before - before / 4);
        if is_scarcer {
            self.scarce_bytes = Some(available);
        }
        is_scarcer
    }

    /// How many further runs fit into all that is left.
    pub(super) fn count_fitting_in_reserve(&self) -> u64 {
        self.low_bytes / self.bytes_per_run()
    }

    fn bytes_per_run(&self) -> u64 {
        let taken = self.idle_bytes - self.low_bytes;
        // A very small container would otherwise never get beyond one run.
        let unknown = (self.idle_bytes / 4).clamp(1, UNKNOWN_RUN_BYTES);
        (taken + unknown).div_ceil(self.settled + 1)
    }
}
