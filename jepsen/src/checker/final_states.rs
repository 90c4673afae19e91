//! Checks final states (S2), results (S10) and cancelled runs (S17).

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::evidence::{self, describe_work};
use crate::checker::findings::Findings;
use crate::checker::log::{EventKind, Timeline, is_final};
use crate::checker::test_run::TestRun;
use crate::load::root_of;
use crate::records::{Answer, Call, TapEvent, Verdict, Work};

/// The final status of a run and the log index at which the run reached it.
pub fn final_status<'a>(timeline: &Timeline<'a>) -> Option<(&'a str, u64)> {
    ends_of(timeline).last()
}

fn ends_of<'a>(timeline: &Timeline<'a>) -> impl Iterator<Item = (&'a str, u64)> {
    timeline.events.iter().filter_map(|event| match event.kind {
        EventKind::Change(TapEvent::Run { status, .. }) if is_final(status) => {
            Some((status.as_str(), event.index()))
        }
        _ => None,
    })
}

/// Whether a run has ended more often than it may. A child that has completed ends a second time if its parent fails,
/// because it undoes its steps then.
fn ended_too_often(run: &str, timeline: &Timeline<'_>) -> bool {
    let ends: Vec<&str> = ends_of(timeline).map(|(status, _)| status).collect();
    match ends[..] {
        [] | [_] => false,
        ["COMPLETED", _] => root_of(run) == run,
        _ => true,
    }
}

/// S2: a run has one final state, the same for every client and on every node. Nothing is in
/// progress when the run reaches it, and nothing happens afterwards.
pub fn s2(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let mut statuses: BTreeMap<(&str, u32), BTreeSet<&str>> = BTreeMap::new();
    for ((run, generation), timeline) in &test.timelines {
        let Some((status, index)) = final_status(timeline) else {
            continue;
        };
        findings.checked();
        let of_run = statuses.entry((run, *generation)).or_default();
        of_run.insert(status);
        if ended_too_often(run, timeline) {
            let headline = format!("S2: {run} ended more than once");
            findings.violation(|| evidence::about_run(test, &headline, run));
        }
        if let Some(problem) = problem_at_end(timeline, index) {
            let headline = format!("S2: {run} became {status} at log index {index}, but {problem}");
            findings.violation(|| evidence::about_run(test, &headline, run));
        }
    }
    for (parent, child) in late_children(test, &mut findings) {
        let headline = format!("S2: {parent} ended before its child {child}");
        findings.violation(|| evidence::about_run(test, &headline, parent));
    }
    let final_runs = test.final_runs().map(|(_, run)| run);
    for run in final_runs.filter(|run| is_final(&run.status)) {
        findings.checked();
        let intents = run.journal.iter().flat_map(|row| &row.intents);
        let endings = intents.filter(|(_, kind, _)| kind == "complete" || kind == "fail");
        if endings.count() > 1 {
            let headline = format!("S2: the journal of {} ends the run twice", run.run);
            findings.violation(|| evidence::about_run(test, &headline, &run.run));
        }
        let key = (run.run.as_str(), run.generation);
        statuses.entry(key).or_default().insert(&run.status);
    }
    for op in test.successful_ops() {
        let answer = match &op.answer {
            Some(Answer::Run {
                status, generation, ..
            }) => Some((status, *generation)),
            Some(Answer::Ended { status }) => Some((status, 1)),
            _ => None,
        };
        if let (Some(run), Some((status, generation))) = (op.call.run(), answer)
            && is_final(status)
        {
            findings.checked();
            let of_run = statuses.entry((run, generation)).or_default();
            of_run.insert(status);
        }
    }
    for ((run, generation), statuses) in &statuses {
        // `Answer::Ended` does not name the generation, so generation 1 is compared only if there
        // is no other.
        let has_one_generation = !test.timelines.contains_key(&((*run).to_owned(), 2));
        if statuses.len() > 1 && (*generation > 1 || has_one_generation) {
            let statuses: Vec<&str> = statuses.iter().copied().collect();
            let headline = format!(
                "S2: {run} was reported with different final states: {}",
                statuses.join(", ")
            );
            findings.violation(|| evidence::about_run(test, &headline, run));
        }
    }
    findings.verdict()
}

/// Runs that ended before a child that they had to wait for, each with that child.
fn late_children<'a>(test: &TestRun<'a>, findings: &mut Findings) -> Vec<(&'a str, &'a str)> {
    let end_of = |run: &str, generation| {
        let timeline = test.timelines.get(&(run.to_owned(), generation))?;
        Some(final_status(timeline).map_or(u64::MAX, |(_, index)| index))
    };
    let mut late = Vec::new();
    for ((parent, generation), final_run) in test.runs() {
        let intents = final_run.journal.iter().flat_map(|row| &row.intents);
        for (_, _, child) in intents.filter(|(_, kind, _)| kind == "child") {
            // A child that was refused has no events.
            if let (Some(parent_end), Some(child_end)) =
                (end_of(parent, generation), end_of(child, 1))
            {
                findings.checked();
                if child_end > parent_end {
                    late.push((parent, child.as_str()));
                }
            }
        }
    }
    late
}

/// What was in progress when a run ended at this log index, or what happened to the run afterwards.
fn problem_at_end(timeline: &Timeline<'_>, end: u64) -> Option<String> {
    let mut live_leases: BTreeSet<&Work> = BTreeSet::new();
    let mut accepted_requests: BTreeSet<(&str, &str)> = BTreeSet::new();
    for event in &timeline.events {
        if is_repeated_request(event.kind, &mut accepted_requests) {
            continue;
        }
        let index = event.index();
        let is_after_end = index > end;
        match event.kind {
            EventKind::Change(TapEvent::LeaseBegan { work, .. }) if is_after_end => {
                let work = describe_work(work);
                return Some(format!("{work} was granted later, at index {index}"));
            }
            EventKind::Change(TapEvent::Run { status, .. }) if is_after_end => {
                return Some(format!("it became {status} later, at index {index}"));
            }
            EventKind::Command(command)
                if is_after_end
                    && matches!(command.kind.as_str(), "cancel" | "terminate" | "pause")
                    && command.answer == "ok" =>
            {
                let kind = &command.kind;
                return Some(format!("a {kind} was accepted later, at index {index}"));
            }
            EventKind::Change(TapEvent::LeaseBegan { work, .. }) => {
                live_leases.insert(work);
            }
            EventKind::Change(TapEvent::LeaseEnded { work, .. }) if !is_after_end => {
                live_leases.remove(work);
            }
            EventKind::Change(_) | EventKind::Command(_) | EventKind::Result(_) => {}
        }
    }
    let work = live_leases.first()?;
    Some(format!("{} was still in progress", describe_work(work)))
}

/// Whether a command repeats a request that was accepted before. It then gets the first answer,
/// even after the run ended.
fn is_repeated_request<'a>(
    kind: EventKind<'a>,
    accepted_requests: &mut BTreeSet<(&'a str, &'a str)>,
) -> bool {
    let EventKind::Command(command) = kind else {
        return false;
    };
    let request = command.request.as_deref();
    let request = request.filter(|_| command.answer == "ok");
    request.is_some_and(|request| !accepted_requests.insert((&command.kind, request)))
}

/// S10: every client and every node has the same result of a run.
pub fn s10(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let mut results: BTreeMap<(&str, u32), BTreeMap<u64, String>> = BTreeMap::new();
    for op in test.successful_ops() {
        if let (
            Call::Result { run } | Call::Get { run, .. },
            Some(Answer::Run {
                generation,
                serial: Some(serial),
                ..
            }),
        ) = (&op.call, &op.answer)
        {
            findings.checked();
            let of_run = results.entry((run, *generation)).or_default();
            let source = || format!("op {} returned serial {serial}", op.id);
            of_run.entry(*serial).or_insert_with(source);
        }
    }
    for (node, run) in test.final_runs() {
        if let Some(serial) = run.result {
            findings.checked();
            let of_run = results.entry((&run.run, run.generation)).or_default();
            let source = || format!("{node} has serial {serial}");
            of_run.entry(serial).or_insert_with(source);
        }
    }
    for ((run, _), results) in results.iter().filter(|(_, results)| results.len() > 1) {
        let results: Vec<&str> = results.values().map(String::as_str).collect();
        let headline = format!("S10: {run} has different results: {}", results.join(", "));
        findings.violation(|| evidence::about_run(test, &headline, run));
    }
    findings.verdict()
}

/// S17: after an accepted cancel only undos are granted, and after a terminate nothing is.
pub fn s17(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    for ((run, _), timeline) in &test.timelines {
        let mut stopped: Option<(&str, u64)> = None;
        for event in &timeline.events {
            match event.kind {
                EventKind::Command(command) if command.answer == "ok" => {
                    let kind = command.kind.as_str();
                    if kind == "terminate" || (kind == "cancel" && stopped.is_none()) {
                        findings.checked();
                        stopped = Some((kind, event.index()));
                    }
                }
                EventKind::Change(TapEvent::LeaseBegan { work, .. }) => {
                    let Some((kind, index)) = stopped else {
                        continue;
                    };
                    let is_undo = matches!(work, Work::Undo { .. });
                    if event.index() > index && (kind == "terminate" || !is_undo) {
                        let headline = format!(
                            "S17: a {kind} of {run} was accepted at log index {index}, but {} was granted at index {}",
                            describe_work(work),
                            event.index()
                        );
                        findings.violation(|| evidence::about_run(test, &headline, run));
                    }
                }
                EventKind::Command(_) | EventKind::Change(_) | EventKind::Result(_) => {}
            }
        }
    }
    check_ended_runs_stay_ended(test, &mut findings);
    findings.verdict()
}

/// After a client has seen the final state of a run, no later read returns a state that is not
/// final.
fn check_ended_runs_stay_ended(test: &TestRun<'_>, findings: &mut Findings) {
    let mut first_seen: BTreeMap<(&str, u32), (u64, &str)> = BTreeMap::new();
    let mut ops: Vec<_> = test.successful_ops().collect();
    ops.sort_by_key(|op| op.t_ret);
    for op in &ops {
        if let (
            Some(run),
            Some(Answer::Run {
                status, generation, ..
            }),
        ) = (op.call.run(), &op.answer)
            && is_final(status)
        {
            let seen = (op.t_ret, status.as_str());
            first_seen.entry((run, *generation)).or_insert(seen);
        }
    }
    for op in ops {
        let Call::Get {
            run,
            stale: false,
            at_least: None,
        } = &op.call
        else {
            continue;
        };
        let Some(Answer::Run {
            status, generation, ..
        }) = &op.answer
        else {
            continue;
        };
        let Some((seen_at, final_status)) = first_seen.get(&(run.as_str(), *generation)) else {
            continue;
        };
        findings.checked();
        if op.t_inv > *seen_at && !is_final(status) {
            let headline = format!(
                "S17: a client saw {run} as {final_status} at {}, but op {} was sent later and returned {status}",
                test.time(*seen_at),
                op.id
            );
            findings.violation(|| evidence::about_run(test, &headline, run));
        }
    }
}
