//! `ThreadClock`: the time in which a thread computes or sleeps, without the time in which it waits for a processor.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// The unit of times in `/proc`.
const TICK_MS: u64 = 10;

pub(super) struct ThreadClock {
    /// The file `stat` of the thread. Only Linux has it.
    file: Option<PathBuf>,
    /// The processor time that earlier periods have used up.
    counted: Duration,
}

impl ThreadClock {
    pub(super) fn of_this_thread() -> Self {
        let thread = fs::read_link("/proc/thread-self").ok();
        Self {
            file: thread.map(|thread| Path::new("/proc").join(thread).join("stat")),
            counted: Duration::ZERO,
        }
    }

    /// Call this once in each period. Returns whether the thread sleeps, or has computed for another whole period. If
    /// the system does not tell it, every period counts.
    pub(super) fn has_spent(&mut self, period: Duration) -> bool {
        let stat = self
            .file
            .as_ref()
            .and_then(|file| fs::read_to_string(file).ok());
        stat.and_then(|stat| self.count(&stat, period))
            .unwrap_or(true)
    }

    fn count(&mut self, stat: &str, period: Duration) -> Option<bool> {
        let (_, after_name) = stat.rsplit_once(") ")?;
        let mut fields = after_name.split(' ');
        let is_runnable = fields.next()? == "R";
        let user_and_system = fields.skip(10).take(2);
        let ticks: Option<u64> = user_and_system.map(|ticks| ticks.parse::<u64>().ok()).sum();
        let used = Duration::from_millis(ticks? * TICK_MS);
        if is_runnable && used < self.counted + period {
            return Some(false);
        }
        // A small rest is kept for the next period. A large one is from code that ran between two calls.
        self.counted = (self.counted + period).clamp(used.saturating_sub(period / 2), used);
        Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 100 periods count for a thread that is always found in this state.
    fn counted_periods(state: char, ticks_per_period: u64) -> usize {
        let mut clock = ThreadClock::of_this_thread();
        let counted = (1..=100).filter(|period| {
            let ticks = period * ticks_per_period;
            let stat = format!("7 (a) b) {state} 1 7 7 0 -1 64 9 0 0 0 {ticks} 0 0 0 20");
            clock.count(&stat, Duration::from_millis(100)).unwrap()
        });
        counted.count()
    }

    #[test]
    fn waiting_for_a_processor_does_not_count() {
        assert_eq!(counted_periods('R', 0), 0);
        assert_eq!(counted_periods('R', 1), 10);
    }

    #[test]
    fn computing_and_sleeping_count() {
        assert_eq!(counted_periods('R', 10), 100);
        assert_eq!(counted_periods('S', 0), 100);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn linux_tells_that_a_running_thread_has_not_computed_for_an_hour() {
        assert!(!ThreadClock::of_this_thread().has_spent(Duration::from_hours(1)));
    }
}
