//! Checks that reads of runs and of workflow versions are linearizable (S11).
//!
//! This is decided twice. First by log positions: an operation that returned before another one
//! began has no larger position, the operations replayed in the order of their positions give the
//! same answers, and each read is as fresh as the client asked. Then without positions, by a search
//! for each key. Before that, the log settles which writes with an unknown outcome happened.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::checker::findings::Findings;
use crate::checker::linearize::{Linearized, linearize};
use crate::checker::log::is_final;
use crate::checker::model::{Model, RunModel, VersionModel};
use crate::checker::spans::Spans;
use crate::checker::test_run::TestRun;
use crate::checker::{evidence, excuses};
use crate::nemesis::FaultKind;
use crate::records::{Answer, AppliedCommand, Call, Op, Outcome, Position, Verdict};

/// The time limit of the search for one key.
const KEY_TIME_LIMIT: Duration = Duration::from_secs(5);
/// The time limit of all searches together.
const TOTAL_TIME_LIMIT: Duration = Duration::from_secs(120);
/// Operations before a violation that its description shows.
const CONTEXT_OPS: usize = 8;

pub fn s11(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    check_real_time_order(test, &mut findings);
    check_requested_freshness(test, &mut findings);
    check_stale_reads(test, &mut findings);
    check_started_runs_are_found(test, &mut findings);
    let deadline = Instant::now() + TOTAL_TIME_LIMIT;
    let keys = Keys::of(test);
    for (run, ops) in &keys.runs {
        replay::<RunModel>(test, run, ops, &mut findings);
        search::<RunModel>(test, run, ops, deadline, &mut findings);
    }
    for (workflow, ops) in &keys.versions {
        replay::<VersionModel>(test, workflow, ops, &mut findings);
        search::<VersionModel>(test, workflow, ops, deadline, &mut findings);
    }
    findings.verdict()
}

/// Whether the operation has an entry in the log.
fn is_write(call: &Call) -> bool {
    match call {
        Call::Start { .. }
        | Call::Signal { .. }
        | Call::Cancel { .. }
        | Call::Terminate { .. }
        | Call::SetCurrent { .. }
        | Call::SetLimit { .. } => true,
        Call::Result { .. } | Call::Get { .. } | Call::GetCurrent { .. } => false,
    }
}

/// Whether the answer has to include everything that returned before the operation began.
fn is_linearizable(call: &Call) -> bool {
    match call {
        Call::Get {
            stale, at_least, ..
        } => !stale && at_least.is_none(),
        _ => true,
    }
}

/// The place of an operation in the log. A read comes after all commands of its entry.
fn log_position(op: &Op) -> Option<Position> {
    let mut position = op.position?;
    if !is_write(&op.call) {
        position.slot = u32::MAX;
    }
    Some(position)
}

/// Whether this is a stale read at a node that was recovered as a cluster of its own. Such a node stops, but still shows
/// its data if stale data is requested. Its positions are in another log than that of the cluster, so it has to refuse
/// a read that names a position.
fn is_read_of_other_log(test: &TestRun<'_>, op: &Op) -> bool {
    matches!(op.call, Call::Get { stale: true, at_least, .. } if at_least.is_none())
        && test.fault_windows.iter().any(|window| {
            window.kind == Some(FaultKind::NeedlessRecovery)
                && window.nodes().next() == Some(&op.node)
                && window.from <= op.t_ret
        })
}

/// An operation that returned before another one began has a smaller position, or the same one if
/// the later one is a read.
fn check_real_time_order(test: &TestRun<'_>, findings: &mut Findings) {
    let ops = test.successful_ops();
    let ops = ops.filter(|op| !is_read_of_other_log(test, op));
    let by_start: Vec<(&Op, Position)> =
        ops.filter_map(|op| Some((op, log_position(op)?))).collect();
    let mut by_end = by_start.clone();
    by_end.sort_by_key(|(op, _)| op.t_ret);
    let mut by_end = by_end.into_iter().peekable();
    // The newest position of each group that was returned before the current operation began.
    let mut newest: BTreeMap<u32, (Position, &Op)> = BTreeMap::new();
    for (op, position) in by_start {
        while let Some((earlier, returned)) = by_end.next_if(|(other, _)| other.t_ret < op.t_inv) {
            let newest = newest.entry(returned.group).or_insert((returned, earlier));
            if returned > newest.0 {
                *newest = (returned, earlier);
            }
        }
        if !is_linearizable(&op.call) {
            continue;
        }
        findings.checked();
        let Some((before, earlier)) = newest.get(&position.group) else {
            continue;
        };
        if position < *before || (is_write(&op.call) && position == *before) {
            let headline = format!(
                "S11: op {} returned log position {}:{} before op {} began, but the position of op {} is {}:{}",
                earlier.id, before.index, before.slot, op.id, op.id, position.index, position.slot
            );
            findings.violation(|| evidence::about_ops(test, &headline, &[earlier, op]));
        }
    }
}

/// A read that names a minimum position is answered from that position or a later one.
fn check_requested_freshness(test: &TestRun<'_>, findings: &mut Findings) {
    for op in test.successful_ops() {
        if let Call::Get {
            at_least: Some(minimum),
            ..
        } = &op.call
            && let Some(position) = op.position
            && position.group == minimum.group
        {
            findings.checked();
            if position.index < minimum.index {
                let headline = format!(
                    "S11: op {} asked for a state at log index {} or later, but the answer is from index {}",
                    op.id, minimum.index, position.index
                );
                findings.violation(|| evidence::about_ops(test, &headline, &[op]));
            }
        }
    }
}

/// Stale reads on one node never go back in time, except while it recovers from a restart.
fn check_stale_reads(test: &TestRun<'_>, findings: &mut Findings) {
    let ops = test.successful_ops();
    let mut reads: Vec<(&Op, Position)> = ops
        .filter(|op| matches!(op.call, Call::Get { stale: true, .. }) && !op.node.is_empty())
        .filter_map(|op| Some((op, op.position?)))
        .collect();
    reads.sort_by_key(|(op, _)| op.t_ret);
    // By node and group, in the order of the answers: the time of each answer and the newest index
    // up to it.
    let mut newest: BTreeMap<(&str, u32), Vec<(u64, u64)>> = BTreeMap::new();
    for (op, position) in &reads {
        let answers = newest.entry((&op.node, position.group)).or_default();
        let previous = answers.last().map_or(0, |(_, index)| *index);
        answers.push((op.t_ret, previous.max(position.index)));
    }
    let mut restarts_by_node: BTreeMap<&str, Spans> = BTreeMap::new();
    for (op, position) in &reads {
        let answers = &newest[&(op.node.as_str(), position.group)];
        let earlier = answers.partition_point(|(t_ret, _)| *t_ret < op.t_inv);
        let Some((answered_at, index)) = earlier.checked_sub(1).map(|last| answers[last]) else {
            continue;
        };
        // After a restart a node may have applied less than before, until it has caught up.
        let restarts = restarts_by_node.entry(&op.node);
        let restarts = restarts.or_insert_with(|| excuses::of_restarts(test, &op.node));
        if restarts.overlaps(op.t_inv, op.t_ret) {
            findings.excused();
            continue;
        }
        findings.checked();
        if position.index < index {
            let headline = format!(
                "S11: {} had answered a stale read from log index {index} at {}, but answered op {} later from the older index {}",
                op.node,
                test.time(answered_at),
                op.id,
                position.index
            );
            findings.violation(|| evidence::about_ops(test, &headline, &[op]));
        }
    }
}

/// A read that names a minimum position finds each run that was started up to that position. The
/// answer "no such run" has no position, so no other check can see this.
fn check_started_runs_are_found(test: &TestRun<'_>, findings: &mut Findings) {
    let mut starts: BTreeMap<&str, (Position, &Op)> = BTreeMap::new();
    for op in test.successful_ops() {
        if let (Call::Start { run, .. }, Some(position)) = (&op.call, op.position) {
            starts.entry(run).or_insert((position, op));
        }
    }
    for op in test.successful_ops() {
        let Call::Get {
            run,
            stale: false,
            at_least: Some(minimum),
        } = &op.call
        else {
            continue;
        };
        let Some((started, start)) = starts.get(run.as_str()) else {
            continue;
        };
        if started.group != minimum.group || started.index > minimum.index {
            continue;
        }
        findings.checked();
        if op.answer == Some(Answer::NoRun) {
            let headline = format!(
                "S11: op {} asked for a state at log index {} or later and did not find {run}, although op {} had started the run at index {}",
                op.id, minimum.index, start.id, started.index
            );
            findings.violation(|| evidence::about_ops(test, &headline, &[start, op]));
        }
    }
}

/// The operations on each run and on the current version of each workflow, with unknown outcomes
/// settled.
#[derive(Default)]
struct Keys<'a> {
    runs: BTreeMap<&'a str, Vec<Op>>,
    versions: BTreeMap<&'a str, Vec<Op>>,
}

impl<'a> Keys<'a> {
    fn of(test: &TestRun<'a>) -> Self {
        let log_writes = LogWrites::of(test);
        let mut keys = Self::default();
        let ops = test.recorded.history.iter();
        for op in ops.filter(|op| !is_read_of_other_log(test, op)) {
            let (by_key, key) = match &op.call {
                Call::Start { run, .. }
                | Call::Result { run }
                | Call::Get { run, .. }
                | Call::Cancel { run, .. }
                | Call::Terminate { run, .. } => (&mut keys.runs, run),
                Call::SetCurrent { workflow, .. } | Call::GetCurrent { workflow } => {
                    (&mut keys.versions, workflow)
                }
                Call::Signal { .. } | Call::SetLimit { .. } => continue,
            };
            if let Some(mut op) = settle(test, op, &log_writes) {
                // Each partition has its own versions, and the answer to a change is the largest of
                // them.
                if test.recorded.setup.partitions > 1 && matches!(op.call, Call::SetCurrent { .. })
                {
                    op.answer = None;
                }
                by_key.entry(key).or_default().push(op);
            }
        }
        // The model of a run has a single generation.
        let timelines = &test.timelines;
        keys.runs
            .retain(|run, _| !timelines.contains_key(&((*run).to_owned(), 2)));
        keys
    }
}

struct LogWrite<'a> {
    position: Position,
    applied_at: u64,
    command: &'a AppliedCommand,
}

struct LogWrites<'a> {
    /// The writes by the kind of the command, and the run or workflow.
    by_key: BTreeMap<(&'a str, &'a str), Vec<LogWrite<'a>>>,
    /// The positions of writes that were answered.
    answered: BTreeSet<Position>,
}

impl<'a> LogWrites<'a> {
    fn of(test: &TestRun<'a>) -> Self {
        let mut by_key: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (entry, command) in test.log.commands() {
            let kind = command.kind.as_str();
            let key = command.run.as_deref().or(command.name.as_deref());
            if let (Some(key), "start" | "cancel" | "terminate" | "deploy") = (key, kind) {
                let writes = by_key.entry((kind, key)).or_default();
                writes.push(LogWrite {
                    position: Position {
                        group: entry.record.group,
                        index: entry.record.index,
                        slot: command.slot,
                    },
                    applied_at: entry.applied_at,
                    command,
                });
            }
        }
        let writes = test.successful_ops().filter(|op| is_write(&op.call));
        Self {
            by_key,
            answered: writes.filter_map(|op| op.position).collect(),
        }
    }
}

/// Decides whether an operation counts, and when it happened at the latest.
///
/// A write with an unknown outcome is left out if the log has no write like it. If the log has
/// exactly one, the operation gets its position. A refused operation is left out, unless the
/// refusal reveals the state of the key.
fn settle(test: &TestRun<'_>, op: &Op, log_writes: &LogWrites<'_>) -> Option<Op> {
    let reveals_state = |error: &str| error.contains("HF2001") || error.contains("HF3003");
    match op.outcome {
        Outcome::Ok => return Some(op.clone()),
        Outcome::Fail => {
            let counts = op.error.as_deref().is_some_and(reveals_state);
            return counts.then(|| op.clone());
        }
        Outcome::Info if !is_write(&op.call) => return None,
        Outcome::Info => {}
    }
    if !test.log.is_complete() {
        return Some(op.clone());
    }
    let (kind, key, request, version) = match &op.call {
        Call::Start { run, .. } => ("start", run, None, None),
        Call::Cancel { run, request } => ("cancel", run, Some(request), None),
        Call::Terminate { run, request } => ("terminate", run, Some(request), None),
        Call::SetCurrent { workflow, version } => {
            ("deploy", workflow, None, Some(u64::from(*version)))
        }
        _ => return None,
    };
    let writes = log_writes.by_key.get(&(kind, key.as_str()))?;
    // Every partition stores the current versions, and reads use the first one.
    let first_group = writes.iter().map(|write| write.position.group).min();
    let has_request = |write: &LogWrite<'_>| write.command.request.as_ref() == request;
    let log_has_requests = writes.iter().any(has_request);
    let mut candidates = writes.iter().filter(|write| {
        write.command.answer == "ok"
            && write.applied_at >= op.t_inv
            && !log_writes.answered.contains(&write.position)
            && (request.is_none() || !log_has_requests || has_request(write))
            && (version.is_none()
                || (write.command.number == version && Some(write.position.group) == first_group))
    });
    let write = candidates.next()?;
    let mut settled = op.clone();
    if candidates.next().is_none() {
        settled.position = Some(write.position);
        settled.t_ret = write.applied_at;
    }
    Some(settled)
}

/// Replays the operations on one key in the order of their positions and compares the answers.
fn replay<M: Model>(test: &TestRun<'_>, key: &str, ops: &[Op], findings: &mut Findings) {
    // A write without a position may have happened at any time, so a replay of the others would
    // prove nothing.
    let has_unplaced_write = ops
        .iter()
        .any(|op| is_write(&op.call) && op.outcome != Outcome::Fail && op.position.is_none());
    if has_unplaced_write {
        return;
    }
    let mut placed: Vec<(Position, &Op)> = ops
        .iter()
        .filter_map(|op| Some((log_position(op)?, op)))
        .collect();
    placed.sort_by_key(|(position, op)| (*position, op.t_inv));
    let mut state = M::State::default();
    for (number, (position, op)) in placed.iter().enumerate() {
        findings.checked();
        let Some(after) = M::step(&state, op) else {
            let headline = format!(
                "S11: the answer of op {} about {key} is impossible after the operations before it in the log (op {} is at position {}:{})",
                op.id, op.id, position.index, position.slot
            );
            let context = &placed[number.saturating_sub(CONTEXT_OPS)..=number];
            let context: Vec<&Op> = context.iter().map(|(_, op)| *op).collect();
            findings.violation(|| evidence::about_ops(test, &headline, &context));
            return;
        };
        state = after;
    }
}

/// Searches for an order of the operations on one key that explains all answers, without looking at
/// positions.
fn search<M: Model>(
    test: &TestRun<'_>,
    key: &str,
    ops: &[Op],
    deadline: Instant,
    findings: &mut Findings,
) {
    let ops: Vec<&Op> = ops.iter().filter(|op| is_searched(op)).collect();
    if ops.is_empty() {
        return;
    }
    findings.checked();
    let time_left = deadline.saturating_duration_since(Instant::now());
    match linearize::<M>(&ops, time_left.min(KEY_TIME_LIMIT)) {
        Linearized::Yes => {}
        Linearized::TimedOut => findings.undecided(format!(
            "the linearizability search over {} operations on {key} ran out of time",
            ops.len()
        )),
        Linearized::No {
            ordered,
            last,
            stuck,
        } => {
            let ids: Vec<String> = stuck.iter().map(|i| ops[*i].id.to_string()).collect();
            let headline = format!(
                "S11: the operations on {key} are not linearizable: {ordered} of {} can be put into an order, but none of the possible next ones has a possible answer (op {})",
                ops.len(),
                ids.join(", op ")
            );
            let last = &last[last.len().saturating_sub(CONTEXT_OPS)..];
            let context: Vec<&Op> = last.iter().chain(&stuck).map(|i| ops[*i]).collect();
            findings.violation(|| evidence::about_ops(test, &headline, &context));
        }
    }
}

/// Stale reads say nothing about real time, but a final state stays final whichever read shows it.
fn is_searched(op: &Op) -> bool {
    let shows_end = matches!(&op.answer, Some(Answer::Run { status, .. }) if is_final(status));
    is_linearizable(&op.call) || shows_end
}
