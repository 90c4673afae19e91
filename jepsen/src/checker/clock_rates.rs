//! Finds out how much time the leader of a group has measured, which is what the group clock and leases follow.

use std::time::Duration;

use crate::checker::fault_windows::FaultWindow;
use crate::checker::test_run::TestRun;
use crate::nemesis::FaultKind;

/// The time between two moments of one epoch on the monotonic clock of its leader. It is the real time, unless a fault
/// has changed the rate of that clock.
pub fn elapsed_on_leader_ms(test: &TestRun<'_>, group: u32, from: u64, to: u64) -> u64 {
    let leader = test.log.leader_at(group, from);
    let mut elapsed = Duration::from_nanos(to.saturating_sub(from));
    for window in &test.fault_windows {
        if let Some(rate) = rate_during(window)
            && leader.is_some_and(|leader| window.hits_node(leader.node))
        {
            let overlap_ns = to.min(window.to).saturating_sub(from.max(window.from));
            let overlap = Duration::from_nanos(overlap_ns);
            elapsed = (elapsed + overlap.mul_f64(rate)).saturating_sub(overlap);
        }
    }
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}

/// The note of the fault `clock` is the line that it has written to the control file of the node.
fn rate_during(window: &FaultWindow<'_>) -> Option<f64> {
    if window.kind != Some(FaultKind::Clock) {
        return None;
    }
    window.note.strip_prefix("mono_rate=")?.parse().ok()
}
