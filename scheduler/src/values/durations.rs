//! `Durations`: how long runs or attempts have taken, as a histogram of bounded size.
//!
//! A workflow has a row for each interval of the last hour, day and week, which is overwritten when its slot comes round
//! again. So nothing has to delete these rows, and they outlast the runs themselves.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    bounds::{QUEUES_WITH_DURATIONS_MAX, STEPS_WITH_DURATIONS_MAX},
    ids::Name,
    time::{Millis, Timestamp},
};

/// Each doubling has 8 buckets, so the middle of a bucket is at most 6.25 % off. Up to 15 ms, they are exact.
const BUCKET_BITS: u32 = 3;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Durations {
    /// The count of each bucket that has any.
    pub buckets: BTreeMap<u32, u64>,
    /// Failures are in the buckets, too.
    pub failed: u64,
    pub longest: Millis,
}

impl Durations {
    pub fn record(&mut self, took: Millis) {
        *self.buckets.entry(bucket_of(took)).or_default() += 1;
        self.longest = self.longest.max(took);
    }

    pub fn add(&mut self, other: &Self) {
        for (bucket, count) in &other.buckets {
            let sum = self.buckets.entry(*bucket).or_default();
            *sum = sum.saturating_add(*count);
        }
        self.failed = self.failed.saturating_add(other.failed);
        self.longest = self.longest.max(other.longest);
    }

    pub fn count(&self) -> u64 {
        let counts = self.buckets.values().copied();
        counts.fold(0, u64::saturating_add)
    }

    pub fn median(&self) -> Millis {
        self.percentile(50)
    }

    /// The duration that this percentage of all has not exceeded. 0 if there are none.
    pub fn percentile(&self, percent: u64) -> Millis {
        let rank = self.count().saturating_mul(percent).div_ceil(100);
        let mut seen = 0_u64;
        for (bucket, count) in &self.buckets {
            seen = seen.saturating_add(*count);
            if seen >= rank {
                return middle_of(*bucket).min(self.longest);
            }
        }
        Millis(0)
    }
}

/// The highest four bits of the duration, and how many follow them.
fn bucket_of(took: Millis) -> u32 {
    let dropped_bits = took.0.max(1).ilog2().saturating_sub(BUCKET_BITS);
    let kept = u32::try_from(took.0 >> dropped_bits).expect("four bits are left");
    (dropped_bits << BUCKET_BITS) + kept
}

fn middle_of(bucket: u32) -> Millis {
    let dropped_bits = (bucket >> BUCKET_BITS).saturating_sub(1);
    let kept = u64::from(bucket - (dropped_bits << BUCKET_BITS));
    let width = 2_u64.saturating_pow(dropped_bits);
    Millis(kept.saturating_mul(width).saturating_add(width / 2))
}

/// The runs of a workflow and their attempts that have ended in some time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WorkflowDurations {
    /// The beginning of that time.
    pub from: Timestamp,
    pub runs: Durations,
    /// By the name of the step, probe or undo.
    pub steps: BTreeMap<Name, Durations>,
    /// The steps for which there was no room, because programs can make up names from their data.
    pub other_steps: Durations,
    /// The queues of the steps, whose builds concern the workflow.
    pub queues: BTreeSet<Name>,
}

impl WorkflowDurations {
    pub fn starting_at(from: Timestamp) -> Self {
        Self {
            from,
            ..Self::default()
        }
    }

    pub fn of_step(&mut self, step: &Name) -> &mut Durations {
        if self.steps.len() >= STEPS_WITH_DURATIONS_MAX && !self.steps.contains_key(step) {
            return &mut self.other_steps;
        }
        self.steps.entry(step.clone()).or_default()
    }

    pub fn add_queue(&mut self, queue: &Name) {
        if self.queues.len() < QUEUES_WITH_DURATIONS_MAX && !self.queues.contains(queue) {
            self.queues.insert(queue.clone());
        }
    }

    pub fn add(&mut self, other: &Self) {
        self.runs.add(&other.runs);
        for (step, durations) in &other.steps {
            self.of_step(step).add(durations);
        }
        self.other_steps.add(&other.other_steps);
        for queue in &other.queues {
            self.add_queue(queue);
        }
    }
}

/// How far a history looks back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Span {
    Hour = 1,
    Day = 2,
    Week = 3,
}

impl Span {
    pub const ALL: [Self; 3] = [Self::Hour, Self::Day, Self::Week];

    pub fn interval(self) -> Millis {
        let minutes = match self {
            Self::Hour => 1,
            Self::Day => 30,
            Self::Week => 180,
        };
        Millis::from_secs(60 * minutes)
    }

    pub fn intervals(self) -> u32 {
        match self {
            Self::Hour => 60,
            Self::Day => 48,
            Self::Week => 56,
        }
    }

    /// The beginning of the interval that contains this time.
    pub fn interval_of(self, time: Timestamp) -> Timestamp {
        Timestamp(time.0 - time.0 % self.interval().0)
    }

    /// The number of the row for that interval.
    pub fn slot_of(self, time: Timestamp) -> u32 {
        let slot = time.0 / self.interval().0 % u64::from(self.intervals());
        u32::try_from(slot).expect("a remainder of a u32")
    }

    /// The end of the interval that is not over yet.
    pub fn end(self, now: Timestamp) -> Timestamp {
        self.interval_of(now).after(self.interval())
    }

    pub fn beginning(self, now: Timestamp) -> Timestamp {
        let length_ms = self.interval().0 * u64::from(self.intervals());
        Timestamp(self.end(now).0.saturating_sub(length_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_at_most_a_sixteenth_off() {
        let large = (10..64).flat_map(|bits| [(1 << bits) - 1, 1 << bits, 3 << (bits - 1)]);
        for took_ms in (0..3_000).chain(large).chain([u64::MAX]) {
            let middle_ms = middle_of(bucket_of(Millis(took_ms))).0;
            assert!(middle_ms.abs_diff(took_ms) <= took_ms / 16, "{took_ms}");
        }
    }

    #[test]
    fn a_few_slow_attempts_move_the_95th_percentile_and_not_the_median() {
        let mut durations = Durations::default();
        for took_ms in [10; 90].into_iter().chain([1_000; 10]) {
            durations.record(Millis(took_ms));
        }
        assert_eq!(durations.median(), Millis(10));
        assert_eq!(durations.percentile(95), Millis(992));
        assert_eq!(Durations::default().median(), Millis(0));
    }

    #[test]
    fn steps_with_names_from_data_are_counted_together_once_there_is_no_room() {
        let mut sum = WorkflowDurations::default();
        for number in 0..STEPS_WITH_DURATIONS_MAX + 7 {
            let mut one = WorkflowDurations::default();
            let name = Name::from_stored(&format!("fetch-{number}"));
            one.of_step(&name).record(Millis(5));
            one.add_queue(&name);
            sum.add(&one);
        }
        assert_eq!(sum.steps.len(), STEPS_WITH_DURATIONS_MAX);
        assert_eq!(sum.other_steps.count(), 7);
        assert_eq!(sum.queues.len(), QUEUES_WITH_DURATIONS_MAX);
    }
}
