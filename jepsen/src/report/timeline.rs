//! The course of a test run as a table: operations, latencies, faults and leaders in each interval.

use std::ops::Range;

use crate::checker::failover::Distribution;
use crate::checker::log::new_leader;
use crate::checker::test_run::{MS, TestRun};
use crate::records::{Op, Outcome};

const SECOND: u64 = 1000 * MS;
/// An interval is one second, or more if the table would have more rows than this.
const ROWS_MAX: u64 = 200;
/// A time without an answer is a gap only if it is at least this long, and this many times as long as usual.
const GAP_MIN: u64 = 100 * MS;
const GAP_FACTOR: u64 = 5;

pub const COLUMNS: [&str; 8] = [
    "Time",
    "Ok",
    "Refused",
    "Unknown",
    "Latency",
    "No answer for",
    "Faults",
    "New leaders",
];

/// A row for each interval since the load began. An operation belongs to the interval in which it ended.
pub fn rows(test: &TestRun<'_>) -> Vec<[String; COLUMNS.len()]> {
    let history = &test.recorded.history;
    let began = test.load_began_at();
    let ended = history.iter().map(|op| op.t_ret).max().unwrap_or(began);
    let seconds = ended.saturating_sub(began) / SECOND + 1;
    let step = seconds.div_ceil(ROWS_MAX);
    let gaps = gaps(test);
    let row = |number: u64| {
        let second = number * step;
        let span = began + second * SECOND..began + (second + step) * SECOND;
        let ops = history.iter().filter(|op| span.contains(&op.t_ret));
        let count = |outcome| ops.clone().filter(|op| op.outcome == outcome).count();
        let gaps = gaps.iter().filter(|gap| span.contains(&gap.start));
        [
            format!("{second} s"),
            count(Outcome::Ok).to_string(),
            count(Outcome::Fail).to_string(),
            count(Outcome::Info).to_string(),
            describe_latencies(ops.clone()),
            longest_ms(gaps).map_or_else(String::new, |ms| format!("{ms} ms")),
            faults_in(test, &span),
            new_leaders_in(test, &span),
        ]
    };
    (0..seconds.div_ceil(step)).map(row).collect()
}

fn faults_in(test: &TestRun<'_>, span: &Range<u64>) -> String {
    let windows = test.fault_windows.iter();
    let active = windows.filter(|window| window.overlaps(span.start, span.end - 1));
    let faults = active.map(|window| match window.targets.as_slice() {
        [] => window.fault.to_owned(),
        targets => format!("{} on {}", window.fault, targets.join(", ")),
    });
    faults.collect::<Vec<_>>().join(" · ")
}

fn new_leaders_in(test: &TestRun<'_>, span: &Range<u64>) -> String {
    let entries = test.log.entries();
    let applied = entries.filter(|entry| span.contains(&entry.applied_at));
    let leaders = applied.filter_map(|entry| {
        let node = new_leader(entry.record).filter(|node| *node > 0)?;
        Some(format!("n{node} in group {}", entry.record.group))
    });
    leaders.collect::<Vec<_>>().join(" · ")
}

/// The latencies of the successful operations: `p50 1.2 ms · max 40.1 ms (n=312)`.
pub fn describe_latencies<'a>(ops: impl Iterator<Item = &'a Op>) -> String {
    let successful = ops.filter(|op| op.outcome == Outcome::Ok);
    let latencies_us = successful.map(|op| op.t_ret.saturating_sub(op.t_inv) / 1000);
    let ms = |us: u64| format!("{}.{} ms", us / 1000, us % 1000 / 100);
    let latencies = Distribution::of(latencies_us.collect());
    latencies.map_or_else(|| "none".to_owned(), |latencies| latencies.describe(ms))
}

/// The times in which operations were sent but none was answered.
pub fn gaps(test: &TestRun<'_>) -> Vec<Range<u64>> {
    let mut answered: Vec<u64> = test.successful_ops().map(|op| op.t_ret).collect();
    answered.sort_unstable();
    let pauses = answered.windows(2).map(|pair| pair[0]..pair[1]);
    let lengths = pauses.clone().map(|pause| pause.end - pause.start);
    let usual = Distribution::of(lengths.collect()).map_or(0, |lengths| lengths.p50);
    let shortest = GAP_MIN.max(GAP_FACTOR * usual);
    // The history is sorted by `t_inv`.
    let history = &test.recorded.history;
    let was_requested = |gap: &Range<u64>| {
        let next = history.partition_point(|op| op.t_inv <= gap.start);
        history.get(next).is_some_and(|op| op.t_inv < gap.end)
    };
    pauses
        .filter(|gap| gap.end - gap.start > shortest && was_requested(gap))
        .collect()
}

pub fn longest_ms<'a>(gaps: impl Iterator<Item = &'a Range<u64>>) -> Option<u64> {
    gaps.map(|gap| (gap.end - gap.start) / MS).max()
}
