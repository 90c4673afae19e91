//! Finds out how much time the leader of a group has measured, which is what the group clock and leases follow.

use std::time::Duration;

use crate::checker::test_run::TestRun;

/// The guarantees hold while no monotonic clock runs more than this many times as fast as another one.
const RATE_MAX: f64 = 1.1;

pub fn is_tolerated(rate: f64) -> bool {
    (1.0 / RATE_MAX..=RATE_MAX).contains(&rate)
}

/// The time between two moments of one epoch on the monotonic clock of its leader. It is the real time, unless a fault
/// has changed the rate of that clock.
pub fn elapsed_on_leader_ms(test: &TestRun<'_>, group: u32, from: u64, to: u64) -> u64 {
    let leader = test.log.leader_at(group, from);
    let mut elapsed = Duration::from_nanos(to.saturating_sub(from));
    for window in &test.fault_windows {
        if let Some(rate) = window.clock_rate
            && leader.is_some_and(|leader| window.hits_node(leader.node))
        {
            let overlap_ns = to.min(window.to).saturating_sub(from.max(window.from));
            let overlap = Duration::from_nanos(overlap_ns);
            elapsed = (elapsed + overlap.mul_f64(rate)).saturating_sub(overlap);
        }
    }
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}

/// Whether the leader at the time `to` has had a faster clock than is tolerated since `from`.
pub fn was_leader_too_fast(test: &TestRun<'_>, group: u32, from: u64, to: u64) -> bool {
    rates_of_leader(test, group, from, to).any(|rate| rate > RATE_MAX)
}

/// The rates that faults have given to the leader at the time `to`, since `from` or since its election.
pub fn rates_of_leader(
    test: &TestRun<'_>,
    group: u32,
    from: u64,
    to: u64,
) -> impl Iterator<Item = f64> {
    let leader = test.log.leader_at(group, to);
    test.fault_windows.iter().filter_map(move |window| {
        let (rate, leader) = (window.clock_rate?, leader?);
        let is_hit =
            window.hits_node(leader.node) && window.overlaps(from.max(leader.began_at), to);
        is_hit.then_some(rate)
    })
}
