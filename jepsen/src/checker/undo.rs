//! Checks that every undo that is due runs, in the right order (S23).

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::evidence;
use crate::checker::final_states::final_status;
use crate::checker::findings::Findings;
use crate::checker::log::{EventKind, Timeline};
use crate::checker::test_run::TestRun;
use crate::records::{FinalRun, TapEvent, Verdict, Work};

pub fn s23(test: &TestRun<'_>) -> Verdict {
    if !test.log.is_complete() {
        return Verdict::NotExercised;
    }
    let mut findings = Findings::default();
    let runs = test.runs();
    for ((run, generation), timeline) in &test.timelines {
        if let Some(problem) = problem_with_order(timeline, &mut findings) {
            let headline = format!("S23: in {run}, {problem}");
            findings.violation(|| evidence::about_run(test, &headline, run));
        }
        let (Some((status, index)), Some(final_run)) = (
            final_status(timeline),
            runs.get(&(run.as_str(), *generation)),
        ) else {
            continue;
        };
        let ending = Ending {
            status,
            index,
            run: final_run,
        };
        for entry in ending.missing_undos(timeline, &mut findings) {
            let headline = format!("S23: {run} became {status}, but step {entry} was not undone");
            findings.violation(|| evidence::about_run(test, &headline, run));
        }
        for entry in ignored_requests(final_run, timeline, &mut findings) {
            let headline = format!(
                "S23: {run} continued after it had undone its last steps, but step {entry} was not undone"
            );
            findings.violation(|| evidence::about_run(test, &headline, run));
        }
    }
    for (parent, child, entry) in kept_steps_of_children(test, &mut findings) {
        let headline =
            format!("S23: {parent} was undone, but not step {entry} of its child {child}");
        findings.violation(|| evidence::about_run(test, &headline, child));
    }
    findings.verdict()
}

/// Steps that were not undone although their run is the child of one that was, each with both runs.
fn kept_steps_of_children<'a>(
    test: &TestRun<'a>,
    findings: &mut Findings,
) -> Vec<(&'a str, &'a str, u32)> {
    let runs = test.runs();
    let final_status_of = |run: &str, generation| {
        let timeline = test.timelines.get(&(run.to_owned(), generation))?;
        Some((timeline, final_status(timeline)?))
    };
    let mut kept = Vec::new();
    for ((parent, generation), final_run) in &runs {
        let status = final_status_of(parent, *generation).map(|(_, (status, _))| status);
        if !matches!(status, Some("FAILED" | "CANCELLED" | "TIMED_OUT")) {
            continue;
        }
        let intents = final_run.journal.iter().flat_map(|row| &row.intents);
        for (_, _, id) in intents.filter(|(_, kind, _)| kind == "child") {
            let Some((id, child)) = runs.get_key_value(&(id.as_str(), 1)) else {
                continue;
            };
            let Some((timeline, ("COMPLETED", index))) = final_status_of(id.0, 1) else {
                continue; // otherwise the child has undone its steps itself
            };
            findings.checked();
            let due = due_undos(timeline, &steps_with_undo(child), index).into_iter();
            let due = due.filter(|(_, is_due)| *is_due);
            kept.extend(due.map(|(entry, _)| (*parent, id.0, entry)));
        }
    }
    kept
}

/// A workflow may undo some steps, continue, and undo newer ones later. So the order counts only for the undos at the
/// end of the run. A child run has two ends if it completes, undoing the losers of its races, and its parent fails later.
fn problem_with_order(timeline: &Timeline<'_>, findings: &mut Findings) -> Option<String> {
    let mut running_steps: BTreeSet<u32> = BTreeSet::new();
    let mut granted_undos: BTreeSet<u32> = BTreeSet::new();
    let mut granted_before_end: BTreeSet<u32> = BTreeSet::new();
    let mut last_undone: Option<u32> = None;
    let mut is_ending = false;
    for event in &timeline.events {
        match event.kind {
            EventKind::Change(TapEvent::Run { status, .. }) if status == "COMPLETED" => {
                last_undone = None;
            }
            EventKind::Change(TapEvent::Run { status, .. }) => is_ending |= status == "UNDOING",
            EventKind::Change(TapEvent::LeaseBegan { work, .. }) => match work {
                Work::Step { entry, .. } => {
                    running_steps.insert(*entry);
                    if granted_undos.contains(entry) {
                        return Some(format!("step {entry} was granted after its undo"));
                    }
                }
                Work::Undo { entry, .. } => {
                    findings.checked();
                    granted_undos.insert(*entry);
                    if !is_ending {
                        granted_before_end.insert(*entry);
                    }
                    if running_steps.contains(entry) {
                        return Some(format!(
                            "the undo of step {entry} was granted while the step was running"
                        ));
                    }
                }
                Work::Drive { .. } => {}
            },
            EventKind::Change(TapEvent::LeaseEnded {
                work: Work::Step { entry, .. },
                ..
            }) => {
                running_steps.remove(entry);
            }
            EventKind::Result(result) if result.outcome == "done" => {
                if let Work::Undo { entry, .. } = &result.work
                    && is_ending
                    && !granted_before_end.contains(entry)
                {
                    if let Some(last) = last_undone.filter(|last| last < entry) {
                        return Some(format!(
                            "step {entry} was undone after the older step {last}"
                        ));
                    }
                    last_undone = Some(*entry);
                }
            }
            EventKind::Change(_) | EventKind::Result(_) | EventKind::Command(_) => {}
        }
    }
    None
}

fn steps_with_undo(run: &FinalRun) -> BTreeSet<u32> {
    let details = run.journal.iter().flat_map(|row| &row.details);
    let with_undo = details.filter(|detail| detail.undo.is_some());
    with_undo.map(|detail| detail.entry).collect()
}

/// Whether each of these steps still has to be undone after a log entry. Steps that had no attempt until then are left
/// out.
fn due_undos(
    timeline: &Timeline<'_>,
    steps: &BTreeSet<u32>,
    last_index: u64,
) -> BTreeMap<u32, bool> {
    let mut is_due: BTreeMap<u32, bool> = BTreeMap::new();
    let events = timeline.events.iter();
    for event in events.take_while(|event| event.index() <= last_index) {
        match event.kind {
            EventKind::Change(TapEvent::LeaseBegan {
                work: Work::Step { entry, .. },
                ..
            }) if steps.contains(entry) => {
                is_due.insert(*entry, true);
            }
            EventKind::Result(result) => match (&result.work, result.outcome.as_str()) {
                // "absent": a probe found that the step had no effect.
                (Work::Step { entry, .. }, "absent") | (Work::Undo { entry, .. }, "done") => {
                    is_due.insert(*entry, false);
                }
                _ => {}
            },
            EventKind::Change(_) | EventKind::Command(_) => {}
        }
    }
    is_due
}

/// Steps that the workflow wanted to undo while it continued, but that had not been undone when it did.
fn ignored_requests(run: &FinalRun, timeline: &Timeline<'_>, findings: &mut Findings) -> Vec<u32> {
    let steps = steps_with_undo(run);
    let details = run.journal.iter().flat_map(|row| &row.details);
    let mut ignored = Vec::new();
    for (mark, request) in details.filter_map(|detail| Some((detail.mark?, detail.entry))) {
        let is_end = |(entry, outcome): &(u32, String)| *entry == request && outcome == "done";
        let mut rows = run.journal.iter();
        let end = rows.find(|row| row.outcomes.iter().any(is_end));
        let Some((index, _)) = end.and_then(|row| row.position) else {
            continue;
        };
        findings.checked();
        let due = due_undos(timeline, &steps, index).into_iter();
        let due = due.filter(|(entry, is_due)| *is_due && (mark..request).contains(entry));
        ignored.extend(due.map(|(entry, _)| entry));
    }
    ignored
}

struct Ending<'a> {
    status: &'a str,
    /// The log index at which the run became final.
    index: u64,
    run: &'a FinalRun,
}

impl Ending<'_> {
    /// The steps that should have been undone before the run ended.
    fn missing_undos(&self, timeline: &Timeline<'_>, findings: &mut Findings) -> Vec<u32> {
        if self.status == "TERMINATED" {
            return Vec::new();
        }
        let is_due = due_undos(timeline, &steps_with_undo(self.run), self.index);
        findings.checked_many(is_due.len());
        let kept = if self.status == "COMPLETED" {
            self.steps_seen_by_workflow()
        } else {
            // The result of a step does not matter here: even a failed attempt may have taken
            // effect.
            BTreeSet::new()
        };
        let due = is_due.into_iter().filter(|(_, is_due)| *is_due);
        due.map(|(entry, _)| entry)
            .filter(|entry| !kept.contains(entry))
            .collect()
    }

    /// Steps whose outcome the workflow saw before it completed. They are not undone. Those that have lost a race are.
    fn steps_seen_by_workflow(&self) -> BTreeSet<u32> {
        let (mut seen, mut lost) = (BTreeSet::new(), BTreeSet::new());
        for row in &self.run.journal {
            seen.extend(row.outcomes.iter().map(|(entry, _)| *entry));
            lost.extend(
                row.details
                    .iter()
                    .flat_map(|detail| detail.withdrawn.iter().copied()),
            );
            if row.intents.iter().any(|(_, kind, _)| kind == "complete") {
                break;
            }
        }
        seen.retain(|entry| !lost.contains(entry));
        seen
    }
}
