//! The times in which faults explain that a node, a group or the workers make no progress.
//!
//! A fault excuses only the parts of the cluster that it reaches, and only until they have recovered.

use std::collections::BTreeMap;

use crate::checker::failover::FAILOVER_MAX_NS;
use crate::checker::fault_windows::{FaultWindow, SETTLE_NS};
use crate::checker::impact::{Process, Reach};
use crate::checker::spans::Spans;
use crate::checker::test_run::{MS, TestRun};
use crate::nemesis::FaultKind;

/// The times in which a fault kept this node from doing its part.
pub fn of_node(test: &TestRun<'_>, node: &str) -> Spans {
    let windows = test.fault_windows.iter();
    let hitting = windows.filter(|window| window.impact.impairs_nodes() && window.hits(node));
    hitting.map(FaultWindow::span).collect()
}

/// The times in which this node may have restarted, and may have applied less than before.
pub fn of_restarts(test: &TestRun<'_>, node: &str) -> Spans {
    let windows = test.fault_windows.iter();
    let ending = windows.filter(|w| w.impact.process != Process::Lives && w.hits(node));
    let spans = ending.map(|window| (window.from, window.caught_up_at.saturating_add(SETTLE_NS)));
    spans.collect()
}

/// The times in which no majority of the nodes worked.
pub fn of_lost_majority(test: &TestRun<'_>) -> Spans {
    let mut of_nodes: BTreeMap<&str, Vec<(u64, u64)>> = BTreeMap::new();
    let mut of_cluster = Vec::new();
    for window in &test.fault_windows {
        if window.impact.reach == Reach::Cluster {
            of_cluster.push(window.span());
        } else if window.impact.impairs_nodes()
            // A second node replaces the first one, or is the other end of its link.
            && let Some(node) = window.nodes().next()
        {
            of_nodes.entry(node).or_default().push(window.span());
        }
    }
    let too_many = usize::from(test.recorded.setup.nodes).div_ceil(2).max(1);
    let of_nodes = of_nodes.into_values().map(Spans::from_iter);
    let shared = Spans::shared_by(of_nodes, too_many);
    shared.iter().chain(of_cluster).collect()
}

/// The times in which a group had no majority, or no leader that could work.
pub fn of_group(test: &TestRun<'_>, group: u32) -> Spans {
    of_group_by(test, group, |_| true)
}

/// The times in which the leader of a group lived, but may have waited long for its commits.
pub fn of_stalled_leader(test: &TestRun<'_>, group: u32) -> Spans {
    of_group_by(test, group, |window| {
        matches!(window.impact.reach, Reach::SilentNode | Reach::HamperedNode)
    })
}

/// Like [`of_group`], but only some faults count for the leader.
pub fn of_group_by(
    test: &TestRun<'_>,
    group: u32,
    counts: impl Fn(&FaultWindow<'_>) -> bool,
) -> Spans {
    let windows = test.fault_windows.iter().filter(|window| counts(window));
    let without_leader = windows.flat_map(|window| times_without_leader(test, window, group));
    let without_majority = of_lost_majority(test);
    without_leader.chain(without_majority.iter()).collect()
}

/// The times in which one fault took the leader from a group, or kept it from working.
fn times_without_leader(
    test: &TestRun<'_>,
    window: &FaultWindow<'_>,
    group: u32,
) -> Vec<(u64, u64)> {
    let mut spans = Vec::new();
    if !window.impact.impairs_nodes() && window.impact.reach != Reach::Handover {
        return spans;
    }
    let leaders = test.log.leaders.get(&group).map_or(&[][..], Vec::as_slice);
    for (number, leader) in leaders.iter().enumerate() {
        let replaced_at = leaders.get(number + 1).map_or(u64::MAX, |l| l.began_at);
        let led_during_fault = leader.began_at <= window.recovered_at && window.from < replaced_at;
        if !led_during_fault || !window.hits_node(leader.node) {
            continue;
        }
        let took_over_at = leader.began_at.saturating_sub(FAILOVER_MAX_NS);
        let is_held_up = leader.began_at <= window.from
            || matches!(window.impact.reach, Reach::SilentNode | Reach::HamperedNode);
        // The election of the node interrupts the group, if it is a consequence of the fault.
        if leader.began_at > window.from {
            spans.push((took_over_at.max(window.from), leader.began_at + SETTLE_NS));
        }
        let succeeded_at = replaced_at.saturating_add(SETTLE_NS);
        if is_held_up {
            let from = window.from.max(leader.began_at);
            spans.push((from, succeeded_at.min(window.recovered_at)));
        }
        // The fault may end the node at any time, for example to restore its settings.
        if replaced_at <= window.recovered_at.saturating_add(SETTLE_NS) {
            let lost_at = replaced_at.saturating_sub(FAILOVER_MAX_NS);
            spans.push((lost_at.max(window.from), succeeded_at));
        }
    }
    spans
}

/// The times in which no worker may have been able to take work. A worker needs up to a lease term to return.
pub fn of_all_workers(test: &TestRun<'_>) -> Spans {
    let setup = &test.recorded.setup;
    let mut of_workers: BTreeMap<&str, Vec<(u64, u64)>> = BTreeMap::new();
    let mut of_all = Vec::new();
    let windows = test.fault_windows.iter();
    for window in windows.filter(|window| window.impact.reach == Reach::Workers) {
        let returned_at = window.to.saturating_add(setup.term_ms * MS);
        let span = (window.from, returned_at.max(window.recovered_at));
        if window.kind == Some(FaultKind::CutWorkers) {
            of_all.push(span);
        } else if let Some(worker) = window.targets.first() {
            of_workers.entry(worker).or_default().push(span);
        }
    }
    let of_workers = of_workers.into_values().map(Spans::from_iter);
    let shared = Spans::shared_by(of_workers, usize::from(setup.workers).max(1));
    shared.iter().chain(of_all).collect()
}

/// The times in which this node may not have been able to answer a request, which may be for any group.
pub fn of_requests(test: &TestRun<'_>, node: &str) -> Spans {
    let windows = test.fault_windows.iter();
    let cut_off = windows.filter(|w| w.impact.reach == Reach::Clients && w.hits(node));
    let mut spans: Vec<(u64, u64)> = cut_off.map(FaultWindow::span).collect();
    spans.extend(of_node(test, node).iter());
    for group in test.log.groups.keys() {
        spans.extend(of_group(test, *group).iter());
    }
    spans.into_iter().collect()
}

/// The times in which this node may not have been able to apply the entries of a group.
pub fn of_replica(test: &TestRun<'_>, node: &str, group: u32) -> Spans {
    let (of_node, of_group) = (of_node(test, node), of_group(test, group));
    of_node.iter().chain(of_group.iter()).collect()
}

/// The times in which the timers of a group may not have fired. A leader whose clock is wrong may also run slowly.
pub fn of_timers(test: &TestRun<'_>, group: u32) -> Spans {
    let windows = test.fault_windows.iter();
    let of_clocks = windows.filter(|window| {
        let leader = test.log.leader_at(group, window.from);
        window.kind == Some(FaultKind::Clock)
            && window.impact.impairs_nodes()
            && leader.is_some_and(|l| window.hits_node(l.node))
    });
    let of_group = of_group(test, group);
    let of_clocks = of_clocks.map(FaultWindow::span);
    of_clocks.chain(of_group.iter()).collect()
}
