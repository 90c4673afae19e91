//! `ThreadClock`: the time in which a thread computes or sleeps, without the time in which it waits for a processor.

use std::{
    collections::BTreeSet,
    fs, mem,
    path::{Path, PathBuf},
    time::Duration,
};

/// The unit of times in `/proc`.
const TICK_MS: u64 = 10;
/// A thread may sleep because another one that gets no processor holds a lock, for example of the allocator. So only one of
/// this many periods counts while there is such a thread.
const PERIODS_BESIDE_STARVED: u32 = 20;

/// The threads that could run, each with the nanoseconds for which it has run so far.
type RunnableThreads = BTreeSet<(PathBuf, u64)>;

pub(super) struct ThreadClock {
    /// The file `stat` of the thread. Only Linux has it.
    file: Option<PathBuf>,
    /// The processor time that earlier periods have used up.
    counted: Duration,
    /// As they were when this thread was last found asleep.
    runnable: RunnableThreads,
    sleeps: u32,
}

impl ThreadClock {
    pub(super) fn of_this_thread() -> Self {
        let thread = fs::read_link("/proc/thread-self").ok();
        Self {
            file: thread.map(|thread| Path::new("/proc").join(thread).join("stat")),
            counted: Duration::ZERO,
            runnable: RunnableThreads::new(),
            sleeps: 0,
        }
    }

    /// Call this once in each period. Returns whether the thread sleeps, or has computed for another whole period. If
    /// the system does not tell it, every period counts.
    pub(super) fn has_spent(&mut self, period: Duration) -> bool {
        let stat = self
            .file
            .as_ref()
            .and_then(|file| fs::read_to_string(file).ok());
        stat.and_then(|stat| self.count(&stat, period, runnable_threads))
            .unwrap_or(true)
    }

    fn count(
        &mut self,
        stat: &str,
        period: Duration,
        runnable: impl FnOnce() -> RunnableThreads,
    ) -> Option<bool> {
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
        Some(is_runnable || self.count_sleep(runnable()))
    }

    fn count_sleep(&mut self, runnable: RunnableThreads) -> bool {
        let before = mem::replace(&mut self.runnable, runnable);
        self.sleeps = (self.sleeps + 1) % PERIODS_BESIDE_STARVED;
        before.is_disjoint(&self.runnable) || self.sleeps == 0
    }
}

fn runnable_threads() -> RunnableThreads {
    let read = |thread: PathBuf| {
        let stat = fs::read_to_string(thread.join("stat")).ok()?;
        stat.rsplit_once(") ")
            .filter(|(_, fields)| fields.starts_with('R'))?;
        let times = fs::read_to_string(thread.join("schedstat")).ok()?;
        let run_ns: u64 = times.split(' ').next()?.parse().ok()?;
        (run_ns > 0).then_some((thread, run_ns)) // some kernels do not count
    };
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten();
    threads
        .filter_map(|thread| read(thread.ok()?.path()))
        .collect()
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
            clock
                .count(&stat, Duration::from_millis(100), RunnableThreads::new)
                .unwrap()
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
    fn a_sleep_hardly_counts_while_another_thread_gets_no_processor() {
        let counted = |ns_per_period: u64| {
            let mut clock = ThreadClock::of_this_thread();
            let other = |period| [(PathBuf::from("8"), period * ns_per_period)].into();
            (1..=100_u64)
                .filter(|period| clock.count_sleep(other(*period)))
                .count()
        };
        assert_eq!((counted(0), counted(1_000)), (6, 100));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn linux_tells_that_a_running_thread_has_not_computed_for_an_hour() {
        assert!(!ThreadClock::of_this_thread().has_spent(Duration::from_hours(1)));
    }
}
