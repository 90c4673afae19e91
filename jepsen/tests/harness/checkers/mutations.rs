//! Changes correct test runs and expects the checkers to notice the violation.
//!
//! Each change is in one place and is tried with many seeds. A change may find nothing to change in
//! the test run of some seed, but it has to apply to most of them.

use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::checker::{Overall, check};
use holdfast_jepsen::dice::Dice;
use holdfast_jepsen::records::{
    AppliedCommand, AppliedEntry, FinalRun, Op, TapEvent, Verdict, Work,
};

use super::generator::correct_test_run;

const SEEDS: u64 = 25;

/// The verdicts after a change: seed, verdict on the invariant, and overall verdict.
fn verdicts(
    invariant: &str,
    sink: &str,
    change: impl Fn(&mut Records, &mut Dice) -> Option<()>,
) -> Vec<(u64, Verdict, Overall)> {
    let mut verdicts = Vec::new();
    for seed in 0..SEEDS {
        let mut recorded = correct_test_run(seed, sink);
        if change(&mut recorded, &mut Dice::new(seed + 1_000)).is_none() {
            continue;
        }
        recorded.sort();
        let report = check(&recorded);
        let mut results = report.invariants.into_iter();
        let result = results.find(|result| result.id == invariant).unwrap();
        verdicts.push((seed, result.verdict, report.overall));
    }
    let changed = verdicts.len() as u64;
    assert!(
        changed * 2 > SEEDS,
        "only {changed} of {SEEDS} test runs could be changed"
    );
    verdicts
}

/// The verdicts on an invariant and on the whole test run, after a change that does not depend on the seed.
pub fn verdict_after(invariant: &str, change: impl FnOnce(&mut Records)) -> (Verdict, Overall) {
    let mut recorded = correct_test_run(1, "idempotent");
    change(&mut recorded);
    recorded.sort();
    let report = check(&recorded);
    let mut results = report.invariants.into_iter();
    let result = results.find(|result| result.id == invariant).unwrap();
    (result.verdict, report.overall)
}

/// Expects that this change violates the invariant. `change` returns `None` if there is nothing to
/// change.
pub fn violates(
    invariant: &str,
    sink: &str,
    change: impl Fn(&mut Records, &mut Dice) -> Option<()>,
) {
    let verdicts = verdicts(invariant, sink, change);
    let changed = verdicts.len();
    let is_missed = |(_, verdict, overall): &(u64, Verdict, Overall)| {
        let is_violated =
            matches!(verdict, Verdict::Violated { descriptions } if !descriptions.is_empty());
        !is_violated || *overall != Overall::Violated
    };
    let missed: Vec<_> = verdicts.into_iter().filter(is_missed).collect();
    assert!(
        missed.is_empty(),
        "the checker of {invariant} missed {} of {changed} violations: {missed:#?}",
        missed.len()
    );
}

/// Expects that the invariant still holds after this change.
pub fn keeps(invariant: &str, sink: &str, change: impl Fn(&mut Records, &mut Dice) -> Option<()>) {
    for (seed, verdict, _) in verdicts(invariant, sink, change) {
        let is_valid = matches!(verdict, Verdict::Valid { .. });
        assert!(is_valid, "seed {seed}: {verdict:#?}");
    }
}

/// One of these values, chosen at random.
pub fn any<T>(dice: &mut Dice, mut values: Vec<T>) -> Option<T> {
    if values.is_empty() {
        return None;
    }
    Some(values.swap_remove(dice.index(values.len())))
}

/// The indexes of log entries with such a command.
pub fn entries_with_command(
    recorded: &Records,
    is_wanted: impl Fn(&AppliedCommand) -> bool,
) -> Vec<u64> {
    let records = recorded.taps["n1"].iter();
    let mut indexes: Vec<u64> = records
        .filter(|record| record.commands.iter().any(&is_wanted))
        .map(|record| record.index)
        .collect();
    // The node that was killed has recorded its entries twice.
    indexes.sort_unstable();
    indexes.dedup();
    indexes
}

/// The indexes of log entries with such an event.
pub fn entries_with_event(recorded: &Records, is_wanted: impl Fn(&TapEvent) -> bool) -> Vec<u64> {
    let records = recorded.taps["n2"].iter();
    records
        .filter(|record| record.events.iter().any(&is_wanted))
        .map(|record| record.index)
        .collect()
}

/// The record of a log entry on the first node.
pub fn entry(recorded: &Records, index: u64) -> Option<&AppliedEntry> {
    let mut records = recorded.taps["n1"].iter();
    records.find(|record| record.index == index)
}

pub fn last_index(recorded: &Records) -> u64 {
    let indexes = recorded.taps["n1"].iter().map(|record| record.index);
    indexes.max().unwrap()
}

/// Changes a log entry in the same way on all nodes.
pub fn change_entry(recorded: &mut Records, index: u64, change: impl Fn(&mut AppliedEntry)) {
    let records = recorded.taps.values_mut().flatten();
    records
        .filter(|record| record.index == index)
        .for_each(change);
}

/// Changes a run in the same way on all nodes.
pub fn change_run(recorded: &mut Records, id: &str, change: impl Fn(&mut FinalRun)) {
    let runs = recorded.journals.values_mut().flatten();
    runs.filter(|run| run.run == id).for_each(change);
}

/// The ids of the runs for which this holds.
pub fn runs(recorded: &Records, is_wanted: impl Fn(&FinalRun) -> bool) -> Vec<String> {
    let runs = recorded.journals["n1"].iter();
    runs.filter(|run| is_wanted(run))
        .map(|run| run.run.clone())
        .collect()
}

/// The places of such operations in the history.
pub fn ops(recorded: &Records, is_wanted: impl Fn(&Op) -> bool) -> Vec<usize> {
    (0..recorded.history.len())
        .filter(|i| is_wanted(&recorded.history[*i]))
        .collect()
}

pub fn grants_step(event: &TapEvent) -> bool {
    matches!(
        event,
        TapEvent::LeaseBegan {
            work: Work::Step { .. },
            ..
        }
    )
}

pub fn grants_second_attempt(event: &TapEvent) -> bool {
    matches!(
        event,
        TapEvent::LeaseBegan {
            attempt: Some(2),
            ..
        }
    )
}
