//! Finds the leaders that faults have taken, and measures each failover.
//!
//! A leader may keep working during a fault, for example if only one follower stops hearing it. It
//! counts as lost from the last step that it completed, or from its last commit while no worker could
//! complete one. If no new leader followed a fault, and none had to, there was no failover.

use serde::{Deserialize, Serialize};

use crate::checker::excuses;
use crate::checker::fault_windows::FaultWindow;
use crate::checker::impact::{Process, Reach};
use crate::checker::log::{Leader, index_of_grant};
use crate::checker::test_run::{MS, TestRun};
use crate::records::AppliedEntry;

/// The longest that a failover may take if only one leader was lost.
pub(super) const FAILOVER_MAX_NS: u64 = 5_000 * MS;
/// If a cut or a pause ended longer ago than this, a new leader is not a consequence of it.
pub(super) const CONSEQUENCE_NS: u64 = 2_000 * MS;
/// Fewer samples have no meaningful 99th percentile.
pub const P99_SAMPLES: usize = 1_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failover {
    pub fault: String,
    /// The leader that was lost.
    pub target: String,
    /// When the fault began.
    pub t: u64,
    pub group: u32,
    /// The next leader.
    pub next: String,
    /// The time from the loss of the leader to the first entry of the next one.
    pub leader_us: u64,
    /// From the loss of the leader to the first step granted and completed under the next one, if
    /// there was such a step.
    pub first_step_us: Option<u64>,
}

/// The distribution of a set of durations, in microseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Distribution {
    pub n: usize,
    pub p50: u64,
    /// `None` if there are fewer than [`P99_SAMPLES`].
    pub p99: Option<u64>,
    pub max: u64,
}

impl Distribution {
    pub fn of(mut samples: Vec<u64>) -> Option<Self> {
        samples.sort_unstable();
        let max = *samples.last()?;
        let n = samples.len();
        Some(Self {
            n,
            p50: samples[(n - 1) / 2],
            p99: (n >= P99_SAMPLES).then(|| samples[(n * 99).div_ceil(100) - 1]),
            max,
        })
    }

    /// `p50 … · max … (n=312)`; with many samples also the 99th percentile. `format` adds the unit.
    pub fn describe(&self, format: impl Fn(u64) -> String) -> String {
        let (p50, max, n) = (format(self.p50), format(self.max), self.n);
        let p99 = self.p99.map(|us| format!(" · p99 {}", format(us)));
        format!("p50 {p50}{} · max {max} (n={n})", p99.unwrap_or_default())
    }
}

/// A leader that a fault has taken from its group.
pub(super) struct LostLeader<'t> {
    pub window: &'t FaultWindow<'t>,
    pub group: u32,
    pub leader: Leader,
    pub lost_at: u64,
    /// `None` if no node took over, although one had to.
    pub next: Option<Leader>,
    /// When the next leader began, the old one returned, or the records end.
    pub leaderless_until: u64,
    /// When the first step was completed that the next leader, or a later one, had granted.
    pub first_step_at: Option<u64>,
}

/// Every failover of the test run, in time order.
pub fn failovers(test: &TestRun<'_>) -> Vec<Failover> {
    let failovers = lost_leaders(test).into_iter().filter_map(|lost| {
        let us_until = |t: u64| t.saturating_sub(lost.lost_at) / 1000;
        Some(Failover {
            fault: lost.window.fault.to_owned(),
            target: format!("n{}", lost.leader.node),
            t: lost.window.from,
            group: lost.group,
            next: format!("n{}", lost.next?.node),
            leader_us: us_until(lost.leaderless_until),
            first_step_us: lost.first_step_at.map(us_until),
        })
    });
    failovers.collect()
}

pub(super) fn lost_leaders<'t>(test: &'t TestRun<'_>) -> Vec<LostLeader<'t>> {
    let mut lost = Vec::new();
    for window in &test.fault_windows {
        if window.impact.impairs_nodes() || window.impact.reach == Reach::Handover {
            let groups = test.log.groups.keys();
            lost.extend(groups.filter_map(|group| lost_leader(test, window, *group)));
        }
    }
    lost
}

fn lost_leader<'t>(
    test: &TestRun<'_>,
    window: &'t FaultWindow<'t>,
    group: u32,
) -> Option<LostLeader<'t>> {
    let leader = test.log.leader_at(group, window.from)?;
    if !window.hits_node(leader.node) {
        return None;
    }
    let has_ended = window.is_confirmed && window.impact.process == Process::Ends;
    let next = test.log.leader_after(group, window.from);
    let next = next.filter(|l| has_ended || l.began_at <= window.to.saturating_add(CONSEQUENCE_NS));
    let is_silent = window.is_confirmed && window.impact.reach == Reach::SilentNode;
    let leaderless_until = match next {
        Some(next) => next.began_at,
        None if has_ended => test.recorded.setup.phases[3],
        None if is_silent && window.to - window.from > FAILOVER_MAX_NS => window.to,
        None => return None,
    };
    let lost_at = if has_ended || is_silent {
        window.from
    } else {
        last_progress(test, &leader, group, leaderless_until).max(window.from)
    };
    Some(LostLeader {
        window,
        group,
        leader,
        lost_at,
        next,
        leaderless_until,
        first_step_at: next.and_then(|next| first_step_under(test, group, &next)),
    })
}

/// A step that the old leader had granted may complete at any time, and says nothing about the new one.
fn first_step_under(test: &TestRun<'_>, group: u32, next: &Leader) -> Option<u64> {
    let mut entries = test.log.groups[&group].range(next.epoch..);
    let (_, entry) = entries.find(|(_, entry)| {
        let commands = entry.record.commands.iter();
        let mut results = commands.flat_map(|command| &command.results);
        results.any(|result| result.outcome == "done" && index_of_grant(result.fence) >= next.epoch)
    })?;
    Some(entry.applied_at)
}

/// When a leader itself last applied a completed step in its own epoch, before the next leader was
/// elected; 0 if never. While faults keep all workers away, any entry counts.
fn last_progress(test: &TestRun<'_>, leader: &Leader, group: u32, next_elected: u64) -> u64 {
    let completes_step = |record: &AppliedEntry| {
        let mut results = record.commands.iter().flat_map(|command| &command.results);
        results.any(|result| result.outcome == "done")
    };
    let without_workers = excuses::of_all_workers(test);
    let records = test.recorded.taps.get(&format!("n{}", leader.node));
    let records = records.into_iter().flatten();
    records
        .filter(|record| record.group == group && record.epoch == leader.epoch)
        .filter(|record| record.t < next_elected)
        .filter(|record| completes_step(record) || without_workers.overlaps(record.t, record.t))
        .map(|record| record.t)
        .max()
        .unwrap_or_default()
}
