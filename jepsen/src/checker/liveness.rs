//! Checks that the cluster makes progress and serves requests (L2 to L6).

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::failover::{CONSEQUENCE_NS, P99_SAMPLES};
use crate::checker::fault_windows::{FaultWindow, SETTLE_NS};
use crate::checker::findings::Findings;
use crate::checker::impact::Reach;
use crate::checker::log::is_final;
use crate::checker::spans::{Spans, Timing, Wait};
use crate::checker::test_run::{MS, TestRun};
use crate::checker::{evidence, excuses, status};
use crate::nemesis::FaultKind;
use crate::records::{AppliedEntry, FinalRun, Op, Outcome, Setup, Verdict, Work};

/// How long after the first node another one may apply an entry.
const LAG_MAX_NS: u64 = 5_000 * MS;
/// How many of the last operations on each node must succeed.
const LAST_OPS: usize = 5;
/// How long a client may take after the deadline of an operation.
const GRACE_MS: u64 = 2_000;
/// A node gives up a little before the deadline, so that its answer arrives in time.
const EARLY_MS: u64 = 500;
/// If one of these faults hits a follower, the other nodes have to work as if nothing had happened.
const FAULTS_OF_FOLLOWERS: [FaultKind; 12] = [
    FaultKind::Kill,
    FaultKind::Stop,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::OneWay,
    FaultKind::Deaf,
    FaultKind::Flap,
    FaultKind::Vanish,
    FaultKind::Wipe,
    FaultKind::Bitrot,
    FaultKind::RestoredCopy,
    FaultKind::NeedlessRecovery,
];

/// Whether a run is paused because of a step that must not simply be repeated. A step that has ended is no reason, and
/// neither is one that has failed too often.
pub fn waits_for_person(test: &TestRun<'_>, run: &FinalRun) -> bool {
    let outcomes = run.journal.iter().flat_map(|row| &row.outcomes);
    let ended: BTreeSet<u32> = outcomes.map(|(entry, _)| *entry).collect();
    let details = run.journal.iter().flat_map(|row| &row.details);
    let mut certainties = details.filter_map(|detail| {
        let certainty = detail.certainty.as_deref()?;
        Some((detail.entry, certainty))
    });
    run.status == "PAUSED"
        && certainties.any(|(entry, certainty)| {
            certainty != "at-least-once" && !ended.contains(&entry) && !has_failed(test, run, entry)
        })
}

/// Whether the last attempt at a step has reported an error after which steps are tried again.
fn has_failed(test: &TestRun<'_>, run: &FinalRun, entry: u32) -> bool {
    let step = Work::Step {
        run: run.run.clone(),
        entry,
    };
    let leases = test.leases.values();
    let of_step = leases.filter(|lease| *lease.work == step && lease.generation == run.generation);
    let last = of_step.max_by_key(|lease| lease.fence);
    let outcome = last.and_then(|lease| lease.outcome);
    matches!(outcome, Some("retryable" | "panicked"))
}

/// L2: every run is final on every node. A run may stay paused only if one of its steps must not
/// simply be repeated.
pub fn l2(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    for (node, run) in test.final_runs() {
        if is_final(&run.status) {
            findings.checked();
        } else if waits_for_person(test, run) {
            findings.excused();
        } else {
            let headline = format!(
                "L2: {} is still {} on {node} after the faults ended",
                run.run, run.status
            );
            findings.violation(|| evidence::about_run(test, &headline, &run.run));
        }
    }
    let journals = test.recorded.journals.iter();
    let counts: BTreeMap<&str, usize> = journals
        .map(|(node, runs)| (node.as_str(), runs.len()))
        .collect();
    if counts.values().max() != counts.values().min() {
        let counts: Vec<String> = counts
            .iter()
            .map(|(node, count)| format!("{node} has {count}"))
            .collect();
        findings.violation(|| {
            format!(
                "L2: the nodes have different numbers of runs: {}",
                counts.join(", ")
            )
        });
    }
    status::check_leaders_agree(test, &mut findings);
    findings.verdict()
}

/// L3: each node applies an entry at most 5 s after the first node did, unless a fault keeps it from that.
pub fn l3(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    for (node, records) in &test.recorded.taps {
        for group in test.log.groups.keys() {
            check_replica(test, node, *group, records, &mut findings);
        }
    }
    status::check_committed_is_applied(test, &mut findings);
    findings.verdict()
}

fn check_replica(
    test: &TestRun<'_>,
    node: &str,
    group: u32,
    records: &[AppliedEntry],
    findings: &mut Findings,
) {
    let entries = &test.log.groups[&group];
    let excuses = excuses::of_replica(test, node, group);
    let judge = |from: u64, until: u64| {
        let wait = Wait {
            from,
            until,
            limit_ns: LAG_MAX_NS,
        };
        test.judge(wait, &excuses)
    };
    let joined_at = records.first().map_or(0, |record| record.t);
    let mut last = 0;
    for record in records.iter().filter(|record| record.group == group) {
        if record.index <= last {
            continue; // applied again after a restart
        }
        last = record.index;
        let first = entries[&record.index];
        // A new member begins with the existing entries, and the first node cannot lag behind itself.
        if first.applied_at < joined_at || std::ptr::eq(first.record, record) {
            continue;
        }
        findings.timed(judge(first.applied_at, record.t), || {
            format!(
                "L3: {node} applied log entry {last} of group {group} {} ms after the first node did, at {}, and no fault explains that",
                (record.t - first.applied_at) / MS,
                test.time(record.t)
            )
        });
    }
    // A node may have stopped for good while the others went on. One that was removed from the cluster has no journals.
    if test.recorded.journals.contains_key(node)
        && let Some((index, missed)) = entries.range(last + 1..).next()
        && let Some((_, newest)) = entries.last_key_value()
        && let Timing::Late { .. } = judge(missed.applied_at, newest.applied_at)
    {
        findings.violation(|| {
            format!(
                "L3: {node} never applied log entry {index} of group {group}, which others applied at {}",
                test.time(missed.applied_at)
            )
        });
    }
}

/// Whether an operation was answered, or refused for a reason that lies with the client.
pub fn is_served(op: &Op) -> bool {
    const CLIENT_ERRORS: [&str; 5] = ["HF2001", "HF2002", "HF3001", "HF3002", "HF3003"];
    match op.outcome {
        Outcome::Ok => true,
        Outcome::Fail => op
            .error
            .as_deref()
            .is_some_and(|error| CLIENT_ERRORS.iter().any(|code| error.contains(code))),
        Outcome::Info => false,
    }
}

/// Whether a fault stopped, or cut off, one node that led no group at the time.
fn hits_one_follower(test: &TestRun<'_>, window: &FaultWindow<'_>) -> bool {
    let is_follower_in = |group: &u32| {
        let leader = test.log.leader_at(*group, window.from);
        // A node that was just elected leads before the log shows it.
        let next = test.log.leader_after(*group, window.from);
        let next = next.filter(|next| next.began_at <= window.from + CONSEQUENCE_NS);
        leader.is_some_and(|leader| !window.hits_node(leader.node))
            && next.is_none_or(|next| !window.hits_node(next.node))
    };
    let mut kinds = FAULTS_OF_FOLLOWERS.iter();
    kinds.any(|kind| window.kind == Some(*kind)) && test.log.groups.keys().all(is_follower_in)
}

/// The times in which other faults than this one may have affected requests.
fn other_faults(test: &TestRun<'_>, except: Option<&FaultWindow<'_>>) -> Spans {
    let others = test.fault_windows.iter().filter(|other| {
        !except.is_some_and(|window| std::ptr::addr_eq(window, *other))
            && !matches!(other.impact.reach, Reach::Nothing | Reach::Workers)
    });
    let without_majority = excuses::of_lost_majority(test);
    let others = others.map(FaultWindow::span);
    others.chain(without_majority.iter()).collect()
}

/// Without one follower, a leader gives up as soon as the machine does not run it or the other follower in time. The
/// timeouts of the profile `wan` are longer than a starved node waits.
fn times_of_overload(setup: &Setup) -> Spans {
    let has_short_timeouts = setup.raft_profile.as_deref() != Some("wan");
    let starvation = setup.starvation.iter().filter(|_| has_short_timeouts);
    let spans = setup.stalls.iter().chain(starvation);
    spans.map(|(from, to)| (*from, to + SETTLE_NS)).collect()
}

/// L4: while only a follower has a fault, the other nodes serve every request. If there are enough
/// samples, their 99th percentile at most doubles.
pub fn l4(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let history = &test.recorded.history;
    let overload = times_of_overload(&test.recorded.setup);
    let mut during_fault: Vec<u64> = Vec::new();
    let windows = test.fault_windows.iter();
    for window in windows.filter(|window| hits_one_follower(test, window)) {
        let excuses = other_faults(test, Some(window));
        let sent = history[history.partition_point(|op| op.t_inv < window.from)..].iter();
        let sent = sent.take_while(|op| op.t_inv <= window.to);
        for op in sent.filter(|op| !op.node.is_empty() && !window.hits(&op.node)) {
            if excuses.overlaps(op.t_inv, op.t_ret) || overload.overlaps(op.t_inv, op.t_ret) {
                findings.excused();
                continue;
            }
            findings.checked();
            during_fault.push(op.t_ret.saturating_sub(op.t_inv));
            if !is_served(op) {
                let headline = format!(
                    "L4: fault {} hit only the follower {}, but {} failed to serve a request",
                    window.fault,
                    window.targets.join(", "),
                    op.node
                );
                findings.violation(|| evidence::about_ops(test, &headline, &[op]));
            }
        }
    }
    let any_fault = other_faults(test, None);
    let mut without_fault: Vec<u64> = history
        .iter()
        .filter(|op| !any_fault.overlaps(op.t_inv, op.t_ret) && is_served(op))
        .map(|op| op.t_ret.saturating_sub(op.t_inv))
        .collect();
    if let (Some(during), Some(without)) = (p99(&mut during_fault), p99(&mut without_fault))
        && during > 2 * without
    {
        findings.violation(|| {
            format!(
                "L4: the 99th percentile of latencies on healthy nodes was {} ms while a follower had a fault, and {} ms without any fault",
                during / MS,
                without / MS
            )
        });
    }
    findings.verdict()
}

fn p99(samples: &mut [u64]) -> Option<u64> {
    if samples.len() < P99_SAMPLES {
        return None;
    }
    samples.sort_unstable();
    Some(samples[samples.len() * 99 / 100])
}

/// L5: each node served its last operations after the faults ended.
pub fn l5(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let mut ops_by_node: BTreeMap<&str, Vec<&Op>> = BTreeMap::new();
    for op in &test.recorded.history {
        if !op.node.is_empty() && op.t_inv >= test.healed_at() {
            ops_by_node.entry(&op.node).or_default().push(op);
        }
    }
    for (node, ops) in ops_by_node {
        let last = &ops[ops.len().saturating_sub(LAST_OPS)..];
        findings.checked_many(last.len());
        if last.iter().any(|op| !is_served(op)) {
            let headline = format!("L5: {node} does not serve all requests after the faults ended");
            findings.violation(|| evidence::about_ops(test, &headline, last));
        }
    }
    findings.verdict()
}

/// L6: a node answers each request before its deadline, unless a fault keeps it from that. Even then, the client gives
/// up in time. The time in which the harness itself did not run does not count.
pub fn l6(test: &TestRun<'_>) -> Verdict {
    let setup = &test.recorded.setup;
    let deadline_ms = setup.deadline_ms;
    if deadline_ms == 0 {
        return Verdict::NotExercised;
    }
    let mut findings = Findings::default();
    let mut excuses_by_node: BTreeMap<&str, Spans> = BTreeMap::new();
    for op in &test.recorded.history {
        let took_ms = op.t_ret.saturating_sub(op.t_inv) / MS;
        let stalled_ms = setup.stalled_ns(op.t_inv, op.t_ret) / MS;
        if took_ms > deadline_ms + stalled_ms + GRACE_MS {
            let headline = format!(
                "L6: an operation took {took_ms} ms although its deadline was {deadline_ms} ms"
            );
            findings.violation(|| evidence::about_ops(test, &headline, &[op]));
            continue;
        }
        if op.node.is_empty() {
            continue; // a command of a fault has made the request, with a deadline of its own
        }
        let excuses = excuses_by_node.entry(&op.node);
        let excuses = excuses.or_insert_with(|| excuses::of_requests(test, &op.node));
        let wait = Wait {
            from: op.t_inv,
            until: end_of_wait(test, op),
            limit_ns: deadline_ms.saturating_sub(EARLY_MS) * MS,
        };
        let timing = match test.judge(wait, excuses) {
            Timing::Late { .. } if is_served(op) => Timing::InTime,
            timing => timing,
        };
        findings.timed(timing, || {
            let (node, waited_ms) = (&op.node, wait.until.saturating_sub(wait.from) / MS);
            let headline = format!(
                "L6: {node} did not serve a request in {waited_ms} ms, and no fault explains that"
            );
            evidence::about_ops(test, &headline, &[op])
        });
    }
    findings.verdict()
}

/// The limit of a slow cluster is longer than a client waits. So there the wait lasts until the node serves another request.
fn end_of_wait(test: &TestRun<'_>, op: &Op) -> u64 {
    if is_served(op) || !test.slow_times.overlaps(op.t_inv, op.t_ret) {
        return op.t_ret;
    }
    let history = &test.recorded.history;
    let later = history[history.partition_point(|other| other.t_inv < op.t_inv)..].iter();
    let mut of_node = later.filter(|other| other.node == op.node);
    // A node that has left the cluster gets no further requests.
    let last = of_node.clone().next_back();
    let next = of_node.find(|other| is_served(other)).or(last);
    next.map_or(op.t_ret, |next| next.t_ret.max(op.t_ret))
}
