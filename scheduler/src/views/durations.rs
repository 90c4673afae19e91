//! `History`: the durations of a workflow and its steps over a span, and which of them have become slower.

use std::collections::BTreeMap;

use crate::{
    ids::Name,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row},
    time::{Millis, Timestamp},
    values::durations::{Durations, Span, WorkflowDurations},
};

/// Smaller changes are the usual noise of a busy machine.
const SLOWER_BY_FACTOR_MIN: u64 = 2;
const SLOWER_BY_MIN: Millis = Millis(100);
/// The median of fewer says little.
const COMPARED_MIN: u64 = 3;

/// The intervals that have anything, by their beginnings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History(BTreeMap<Timestamp, WorkflowDurations>);

impl History {
    pub fn read<R: ReadRows + ?Sized>(
        rows: &R,
        workflow: &Name,
        span: Span,
        now: Timestamp,
    ) -> Result<Self, Fault> {
        let mut history = Self::default();
        let first = Key::Durations(workflow.clone(), span, 0);
        let slots = KeyRange::starting_at(first, PrefixDepth::Two);
        rows.scan(&slots, &mut |_, row| {
            // A slot keeps its interval until the workflow has a newer one for it.
            if let Row::Durations(interval) = row
                && (span.beginning(now)..span.end(now)).contains(&interval.from)
            {
                history.add(&interval);
            }
            true
        })?;
        Ok(history)
    }

    /// Adds the history of another partition.
    pub fn merge(&mut self, other: &Self) {
        for interval in other.0.values() {
            self.add(interval);
        }
    }

    fn add(&mut self, interval: &WorkflowDurations) {
        let empty = || WorkflowDurations::starting_at(interval.from);
        let sum = self.0.entry(interval.from).or_insert_with(empty);
        sum.add(interval);
    }

    /// All intervals together. If they have too many steps, those of the newest ones keep their names.
    pub fn total(&self) -> WorkflowDurations {
        let mut total = WorkflowDurations::default();
        for interval in self.0.values().rev() {
            total.add(interval);
        }
        total
    }

    pub fn of_runs(&self) -> Series {
        self.series(|interval| interval.runs.clone())
    }

    pub fn of_step(&self, step: &Name) -> Series {
        self.series(|interval| interval.steps.get(step).cloned().unwrap_or_default())
    }

    /// The steps that have no name in `total`.
    pub fn of_other_steps(&self, total: &WorkflowDurations) -> Series {
        self.series(|interval| {
            let mut sum = interval.other_steps.clone();
            for (step, durations) in &interval.steps {
                if !total.steps.contains_key(step) {
                    sum.add(durations);
                }
            }
            sum
        })
    }

    fn series(&self, select: impl Fn(&WorkflowDurations) -> Durations) -> Series {
        let intervals = self.0.iter().map(|(from, all)| (*from, select(all)));
        Series(intervals.filter(|(_, one)| one.count() > 0).collect())
    }
}

/// The intervals of the runs or of one step, the earliest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Series(pub Vec<(Timestamp, Durations)>);

/// An interval whose median is much longer than that of everything before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Slowdown {
    pub from: Timestamp,
    pub before: Millis,
    pub after: Millis,
}

impl Slowdown {
    pub fn factor(self) -> u64 {
        self.after.0 / self.before.0.max(1)
    }
}

impl Series {
    pub fn total(&self) -> Durations {
        let mut total = Durations::default();
        for (_, interval) in &self.0 {
            total.add(interval);
        }
        total
    }

    /// The largest slowdown, with the interval in which it has begun. It may be over.
    pub fn slowdown(&self) -> Option<Slowdown> {
        let (mut earlier, mut found) = (Durations::default(), Vec::new());
        for (number, (from, interval)) in (0..).zip(&self.0) {
            let slowdown = Slowdown {
                from: *from,
                before: earlier.median(),
                after: interval.median(),
            };
            // One slow attempt is no slowdown, unless an interval usually has no more, as for a nightly job.
            let usual_count = earlier.count().checked_div(number).unwrap_or_default();
            if earlier.count() >= COMPARED_MIN
                && interval.count() >= usual_count.min(COMPARED_MIN)
                && slowdown.factor() >= SLOWER_BY_FACTOR_MIN
                && slowdown.after.0 >= slowdown.before.0.saturating_add(SLOWER_BY_MIN.0)
            {
                found.push(slowdown);
            }
            earlier.add(interval);
        }
        let largest = found.iter().map(|slowdown| slowdown.factor()).max()?;
        found
            .into_iter()
            .find(|slowdown| slowdown.factor() >= largest / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The minute in which a slowdown begins, and its factor.
    fn slowdown(minutes: &[&[u64]]) -> Option<(u64, u64)> {
        let intervals = (0..).zip(minutes).map(|(minute, took_ms)| {
            let mut durations = Durations::default();
            took_ms.iter().for_each(|ms| durations.record(Millis(*ms)));
            (Timestamp(minute), durations)
        });
        let found = Series(intervals.collect()).slowdown()?;
        Some((found.from.0, found.factor()))
    }

    #[test]
    fn the_intervals_of_merged_partitions_keep_their_times() {
        let (mut partition, mut merged) = (History::default(), History::default());
        for from in [60_000, 120_000] {
            let mut interval = WorkflowDurations::starting_at(Timestamp(from));
            interval.runs.record(Millis(10));
            partition.add(&interval);
        }
        merged.merge(&partition);
        let times: Vec<u64> = merged.of_runs().0.iter().map(|(from, _)| from.0).collect();
        assert_eq!(times, [60_000, 120_000]);
    }

    #[test]
    fn a_slowdown_is_found_where_it_has_begun_also_after_it_is_over() {
        let (quick, slow, slower) = (&[10; 5][..], &[736; 5][..], &[800; 5][..]);
        assert_eq!(
            slowdown(&[quick, quick, slow, slower, quick]),
            Some((2, 73))
        );
    }

    #[test]
    fn neither_one_slow_attempt_nor_some_milliseconds_are_a_slowdown() {
        assert_eq!(slowdown(&[&[10; 5], &[900]]), None);
        assert_eq!(slowdown(&[&[2; 5], &[40; 5]]), None);
        assert_eq!(slowdown(&[&[10], &[900; 5]]), None);
    }

    #[test]
    fn one_slow_run_of_a_nightly_job_is_a_slowdown() {
        assert_eq!(slowdown(&[&[10], &[10], &[10], &[736]]), Some((3, 73)));
    }
}
