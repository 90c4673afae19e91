//! Checks that `/readyz` and the status say what clients experience (L9).

use std::collections::BTreeMap;

use crate::checker::excuses;
use crate::checker::fault_windows::FaultWindow;
use crate::checker::findings::Findings;
use crate::checker::impact::Reach;
use crate::checker::liveness::is_served;
use crate::checker::test_run::{MS, TestRun};
use crate::nemesis::FaultKind;
use crate::records::{Call, HealthSample, Verdict};

/// How long a node may need to notice trouble.
const NOTICED_WITHIN_NS: u64 = 10_000 * MS;
/// Fewer failed starts may be bad luck.
const STARTS_MIN: usize = 3;
const HANGS: [FaultKind; 3] = [
    FaultKind::HangingDisk,
    FaultKind::HangingState,
    FaultKind::HangingApi,
];

pub fn l9(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    check_ready_nodes_serve(test, &mut findings);
    for window in &test.fault_windows {
        if window.is_confirmed && window.kind.is_some_and(|kind| HANGS.contains(&kind)) {
            check_hang_is_reported(test, window, &mut findings);
        }
    }
    findings.verdict()
}

fn check_ready_nodes_serve(test: &TestRun<'_>, findings: &mut Findings) {
    let mut ready_since: BTreeMap<&str, u64> = BTreeMap::new();
    for sample in &test.recorded.health {
        if !sample.is_ready {
            ready_since.remove(sample.node.as_str());
            continue;
        }
        let since = ready_since.entry(&sample.node).or_insert(sample.t);
        if sample.t - *since >= NOTICED_WITHIN_NS {
            check_has_served(test, sample, std::mem::replace(since, sample.t), findings);
        }
    }
}

/// The node of this sample has been ready since `from`.
fn check_has_served(test: &TestRun<'_>, sample: &HealthSample, from: u64, findings: &mut Findings) {
    let node = &sample.node;
    let ops = test.recorded.history.iter();
    let sent = ops.filter(|op| op.node == *node && (from..sample.t).contains(&op.t_inv));
    let starts: Vec<_> = sent
        .filter(|op| matches!(op.call, Call::Start { .. }))
        .collect();
    // A node cannot know what happens on the way from its clients.
    let is_cut = |window: &FaultWindow<'_>| {
        window.impact.reach == Reach::Clients
            && window.hits(node)
            && window.from < sample.t
            && from < window.to
    };
    if starts.iter().any(|op| is_served(op)) {
        findings.checked();
    } else if starts.len() < STARTS_MIN || test.fault_windows.iter().any(is_cut) {
        findings.excused();
    } else {
        let (from, until, count) = (test.time(from), test.time(sample.t), starts.len());
        findings.violation(|| {
            format!(
                "L9: {node} was ready from {from} to {until}, but served none of {count} starts"
            )
        });
    }
}

fn check_hang_is_reported(test: &TestRun<'_>, window: &FaultWindow<'_>, findings: &mut Findings) {
    let without_majority = excuses::of_lost_majority(test);
    let spares_max = u32::from(test.recorded.setup.nodes.saturating_sub(1) / 2).saturating_sub(1);
    let time = window.from + NOTICED_WITHIN_NS..window.to;
    for sample in test
        .recorded
        .health
        .iter()
        .filter(|sample| time.contains(&sample.t))
    {
        let is_named = sample.troubled.iter().any(|node| window.hits_node(*node));
        let wrong = match sample.may_fail {
            _ if window.hits(&sample.node) => sample.is_ready.then_some("was ready"),
            Some(_) if !is_named => Some("did not name that node in its status"),
            Some(may_fail) if may_fail > spares_max => Some("counted that node as a spare"),
            Some(_) | None => None,
        };
        match wrong {
            None => findings.checked(),
            Some(_) if without_majority.overlaps(window.from, sample.t) => findings.excused(),
            Some(wrong) => findings.violation(|| {
                let (fault, targets, node) =
                    (&window.fault, window.targets.join(", "), &sample.node);
                let (began, at) = (test.time(window.from), test.time(sample.t));
                format!("L9: fault {fault} hit {targets} at {began}, but at {at} {node} {wrong}")
            }),
        }
    }
}
