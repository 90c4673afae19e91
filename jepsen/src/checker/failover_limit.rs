//! Checks that a lost leader is replaced in time, and that steps complete under the next one (L1).

use std::collections::BTreeSet;

use crate::checker::excuses;
use crate::checker::failover::{FAILOVER_MAX_NS, LostLeader, lost_leaders};
use crate::checker::findings::Findings;
use crate::checker::liveness::is_served;
use crate::checker::spans::{Spans, Timing, Wait};
use crate::checker::test_run::{MS, TestRun};
use crate::records::{Call, Op, TapEvent, Verdict, Work};

/// Work that arrives later than this before the end of the limit need not complete within it.
const WORK_TIME_NS: u64 = 1_000 * MS;

pub fn l1(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let setup = &test.recorded.setup;
    let without_workers = excuses::of_all_workers(test);
    for lost in lost_leaders(test) {
        // The fault that has taken the leader is no excuse, unless it has also taken the majority.
        let of_others = excuses::of_group_by(test, lost.group, |other| {
            !std::ptr::addr_eq(other, lost.window)
        });
        let wait_until = |until: u64| Wait {
            from: lost.lost_at,
            until,
            limit_ns: FAILOVER_MAX_NS,
        };
        let election = test.judge(wait_until(lost.leaderless_until), &of_others);
        let excuses: Spans = of_others.iter().chain(without_workers.iter()).collect();
        let first_step = lost.first_step_at.unwrap_or(setup.phases[3]);
        match (election, test.judge(wait_until(first_step), &excuses)) {
            (Timing::Late { .. }, _) => findings.violation(|| describe(test, &lost)),
            (_, Timing::Late { since }) if had_work(test, lost.group, since) => {
                findings.violation(|| describe(test, &lost));
            }
            (_, Timing::InTime) if lost.first_step_at.is_some() => findings.checked(),
            _ => findings.excused(),
        }
    }
    findings.verdict()
}

fn describe(test: &TestRun<'_>, lost: &LostLeader<'_>) -> String {
    let ms_until = |t: u64| t.saturating_sub(lost.lost_at) / MS;
    let election_ms = ms_until(lost.leaderless_until);
    let outcome = match (lost.next, lost.first_step_at) {
        (None, _) => format!("no other node became leader in {election_ms} ms"),
        (Some(next), None) => format!(
            "n{} became leader after {election_ms} ms, but no step completed under it",
            next.node
        ),
        (Some(next), Some(t)) => format!(
            "n{} became leader after {election_ms} ms, but the first step completed only after {} ms",
            next.node,
            ms_until(t)
        ),
    };
    format!(
        "L1: fault {} hit n{}, the leader of group {}, at {}; {outcome} (limit {} ms)",
        lost.window.fault,
        lost.leader.node,
        lost.group,
        test.time(lost.window.from),
        FAILOVER_MAX_NS / MS
    )
}

/// Whether a group had a step to complete within the limit that began at this time.
fn had_work(test: &TestRun<'_>, group: u32, since: u64) -> bool {
    let deadline = since + FAILOVER_MAX_NS;
    let arrival = since..deadline - WORK_TIME_NS;
    let mut ops = test.recorded.history.iter();
    let mut leases = test.leases.values();
    ops.any(|op| arrival.contains(&op.t_inv) && brings_work(test, op, group, arrival.end))
        || leases.any(|lease| {
            matches!(lease.work, Work::Step { .. })
                && lease.granted.record.group == group
                && arrival.contains(&lease.granted.applied_at)
        })
        || has_waiting_work(test, group, arrival.end, deadline)
}

/// Whether an operation is a start that the cluster did not serve, or that of a run which begins with a step.
fn brings_work(test: &TestRun<'_>, op: &Op, group: u32, ready_by: u64) -> bool {
    let Call::Start { run, .. } = &op.call else {
        return false;
    };
    // A node with a fault may lose the request or hold it back, which says nothing about the group.
    let is_node_healthy = !excuses::of_node(test, &op.node).overlaps(op.t_inv, op.t_ret);
    if !is_served(op) {
        return is_node_healthy;
    }
    let Some(position) = op.position.filter(|position| position.group == group) else {
        return false;
    };
    let has_arrived = |t: u64| t >= op.t_inv && (is_node_healthy || t < ready_by);
    let created = test.log.entry_at(&position);
    let final_run = test.final_runs().find(|(_, other)| other.run == *run);
    let rows = final_run.into_iter().flat_map(|(_, run)| &run.journal);
    let first_intents = rows.map(|row| &row.intents).find(|all| !all.is_empty());
    created.is_some_and(|entry| has_arrived(entry.applied_at))
        && first_intents.is_some_and(|all| all.iter().any(|(_, kind, _)| kind == "step"))
}

/// Whether some work waited for a worker at the first of these times, and still at the second.
fn has_waiting_work(test: &TestRun<'_>, group: u32, ready_by: u64, until: u64) -> bool {
    let mut waiting: BTreeSet<&Work> = BTreeSet::new();
    let entries = test.log.groups[&group].values();
    for entry in entries.take_while(|entry| entry.applied_at <= until) {
        for event in &entry.record.events {
            if let TapEvent::Ready { work, .. } | TapEvent::WaitsForRoom { work, .. } = event
                && entry.applied_at < ready_by
            {
                waiting.insert(work);
            } else if let TapEvent::NotReady { work } | TapEvent::LeaseBegan { work, .. } = event {
                waiting.remove(work);
            }
        }
    }
    !waiting.is_empty()
}
