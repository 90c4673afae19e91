//! Checks that timers fire once, never early, and at most slightly late (S13).
//!
//! Early is decided on the group clock, by the times in the journal, and in real time, by the times
//! at which nodes applied the same entries. Timeouts of waits and retry delays are not checked.

use std::collections::BTreeMap;

use crate::checker::clock_rates::{elapsed_on_leader_ms, was_leader_too_fast};
use crate::checker::findings::Findings;
use crate::checker::log::EventKind;
use crate::checker::spans::{Spans, Timing, Wait};
use crate::checker::test_run::{MS, TestRun};
use crate::checker::{evidence, excuses};
use crate::records::{FinalRun, JournalLine, Position, TapEvent, Verdict};

/// How late a timer may fire without any fault: the machine may be busy, and the leader looks for
/// due timers periodically.
const LATE_MAX_MS: u64 = 5_000;
/// How much faster than real time the group clock may run while it is corrected.
const CLOCK_SLEW_PERCENT: u64 = 1;
/// An entry carries the group clock from when it was proposed, but nodes record when they applied
/// it. This is the longest time between the two.
const COMMIT_MAX_MS: u64 = 2_000;

/// A timer that fired.
struct Timer<'a> {
    run: &'a FinalRun,
    /// The number of its intent.
    entry: u32,
    set: &'a JournalLine,
    fired: &'a JournalLine,
}

/// The times in which faults explain the timers of one group.
struct Excuses {
    /// The entry that set a timer may have been applied long after it was proposed.
    early: Spans,
    late: Spans,
}

pub fn s13(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let excuses = test.log.groups.keys().map(|&group| {
        let early = excuses::of_stalled_leader(test, group);
        let late = excuses::of_timers(test, group);
        (group, Excuses { early, late })
    });
    let excuses: BTreeMap<u32, Excuses> = excuses.collect();
    for run in test.runs().into_values() {
        for row in &run.journal {
            for detail in &row.details {
                let due_ms = match (detail.delay_ms, detail.due_ms) {
                    (_, Some(due_ms)) => due_ms,
                    (Some(delay_ms), None) if row.at_ms > 0 => row.at_ms + delay_ms,
                    _ => continue,
                };
                let fired = rows_with_firing(run, detail.entry);
                let Some(&first) = fired.first() else {
                    continue;
                };
                let timer = Timer {
                    run,
                    entry: detail.entry,
                    set: row,
                    fired: first,
                };
                if fired.len() > 1 {
                    let problem = format!("fired {} times", fired.len());
                    findings.violation(|| timer.describe(test, &problem));
                }
                if first.at_ms < due_ms {
                    let early_ms = due_ms - first.at_ms;
                    let problem = format!("fired {early_ms} ms too early on the group clock");
                    findings.violation(|| timer.describe(test, &problem));
                }
                match detail.delay_ms {
                    Some(ms) => timer.check_real_time(test, ms, &excuses, &mut findings),
                    None => findings.checked(),
                }
            }
        }
    }
    findings.verdict()
}

fn rows_with_firing(run: &FinalRun, timer: u32) -> Vec<&JournalLine> {
    let rows = run.journal.iter();
    rows.filter(|row| {
        let mut outcomes = row.outcomes.iter();
        outcomes.any(|(entry, outcome)| *entry == timer && outcome == "fired")
    })
    .collect()
}

impl Timer<'_> {
    fn describe(&self, test: &TestRun<'_>, problem: &str) -> String {
        let run = &self.run.run;
        let headline = format!("S13: timer {} of {run} {problem}", self.entry);
        evidence::about_run(test, &headline, run)
    }

    fn check_real_time(
        &self,
        test: &TestRun<'_>,
        delay_ms: u64,
        excuses: &BTreeMap<u32, Excuses>,
        findings: &mut Findings,
    ) {
        let key = (self.run.run.clone(), self.run.generation);
        let Some(timeline) = test.timelines.get(&key) else {
            return;
        };
        let entry_of = |row: &JournalLine| {
            let (index, slot) = row.position?;
            let group = timeline.group;
            test.log.entry_at(&Position { group, index, slot })
        };
        let (Some(set), Some(fired)) = (entry_of(self.set), entry_of(self.fired)) else {
            return;
        };
        let excuses = &excuses[&timeline.group];
        let took_ms = fired.applied_at.saturating_sub(set.applied_at) / MS;
        let slew_ms = delay_ms * CLOCK_SLEW_PERCENT / 100;
        // A new epoch may begin with a clock that is ahead of the last one.
        let has_steady_clock = set.record.in_force == fired.record.in_force
            && !excuses.early.overlaps(set.applied_at, fired.applied_at);
        let measured_ms =
            elapsed_on_leader_ms(test, timeline.group, set.applied_at, fired.applied_at);
        if has_steady_clock && took_ms.max(measured_ms) + COMMIT_MAX_MS < delay_ms - slew_ms {
            let problem =
                format!("was set for {delay_ms} ms but fired after {took_ms} ms of real time");
            findings.violation(|| self.describe(test, &problem));
        }
        let was_paused = timeline.events.iter().any(|event| {
            let EventKind::Change(TapEvent::Run { status, .. }) = event.kind else {
                return false;
            };
            matches!(status.as_str(), "PAUSED" | "QUARANTINED")
        });
        let wait = Wait {
            from: set.applied_at,
            until: fired.applied_at,
            limit_ns: (delay_ms + slew_ms + LATE_MAX_MS) * MS,
        };
        let was_too_fast =
            was_leader_too_fast(test, timeline.group, set.applied_at, fired.applied_at);
        let timing = if was_paused {
            Timing::Excused
        } else {
            test.judge(wait, &excuses.late)
        };
        let timing = match timing {
            Timing::InTime if was_too_fast => Timing::Excused,
            timing => timing,
        };
        findings.timed(timing, || {
            let problem = format!("was set for {delay_ms} ms but fired only after {took_ms} ms");
            self.describe(test, &problem)
        });
    }
}
