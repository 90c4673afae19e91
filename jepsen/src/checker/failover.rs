//! Measures every failover and checks that it takes at most 5 s (L1).
//!
//! A leader may keep working during a fault, for example if only one follower stops hearing it. It
//! counts as lost from the last step that it completed. If no new leader followed a fault, there
//! was no failover.

use serde::{Deserialize, Serialize};

use crate::checker::findings::Findings;
use crate::checker::log::{Leader, index_of_grant};
use crate::checker::test_run::{FaultWindow, MS, TestRun};
use crate::records::{AppliedEntry, Verdict};

/// The longest that a failover may take if only one leader was lost.
const FAILOVER_MAX_MS: u64 = 5_000;
/// If a cut or a pause ended longer ago than this, a new leader is not a consequence of it.
const CONSEQUENCE_NS: u64 = 2_000 * MS;
/// Fewer samples have no meaningful 99th percentile.
pub const P99_SAMPLES: usize = 1_000;
/// Faults that end a process, besides all whose names begin with `kill`.
const FAULTS_THAT_END_PROCESSES: [&str; 13] = [
    "majority",
    "stop",
    "storm",
    "failpoint",
    "fsync-error",
    "wipe",
    "vanish",
    "herd",
    "restored-copy",
    "needless-recovery",
    "remove-while-down",
    "changed-setting",
    "mixed-cluster",
];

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

/// Every failover of the test run, in time order.
pub fn failovers(test: &TestRun<'_>) -> Vec<Failover> {
    let mut failovers = Vec::new();
    for window in &test.fault_windows {
        let hits_only_workers = window.targets.iter().all(|target| target.starts_with('w'));
        if hits_only_workers {
            continue;
        }
        for group in test.log.groups.keys() {
            failovers.extend(failover(test, window, *group));
        }
    }
    failovers.sort_by_key(|failover| (failover.t, failover.group));
    failovers.dedup_by_key(|failover| (failover.t, failover.group));
    failovers
}

fn failover(test: &TestRun<'_>, window: &FaultWindow<'_>, group: u32) -> Option<Failover> {
    let leader = test.log.leader_at(group, window.from)?;
    let target = format!("n{}", leader.node);
    if !window.hits(&target) {
        return None;
    }
    let next = test.log.leader_after(group, window.from)?;
    let ended_process =
        window.fault.starts_with("kill") || FAULTS_THAT_END_PROCESSES.contains(&window.fault);
    if !ended_process && next.began_at > window.to.saturating_add(CONSEQUENCE_NS) {
        return None;
    }
    let lost_at = if ended_process {
        window.from
    } else {
        last_completion(test, &leader, group, next.began_at).max(window.from)
    };
    // A step that the old leader had granted may complete at any time, and says nothing about the
    // new one.
    let mut entries = test.log.groups[&group].range(next.epoch..);
    let first_step = entries.find(|(_, entry)| {
        let commands = entry.record.commands.iter();
        let mut results = commands.flat_map(|command| &command.results);
        results.any(|result| result.outcome == "done" && index_of_grant(result.fence) >= next.epoch)
    });
    Some(Failover {
        fault: window.fault.to_owned(),
        target,
        t: window.from,
        group,
        next: format!("n{}", next.node),
        leader_us: next.began_at.saturating_sub(lost_at) / 1000,
        first_step_us: first_step.map(|(_, entry)| entry.applied_at.saturating_sub(lost_at) / 1000),
    })
}

/// When a leader itself last applied a completed step in its own epoch, before the next leader was
/// elected; 0 if never.
fn last_completion(test: &TestRun<'_>, leader: &Leader, group: u32, next_elected: u64) -> u64 {
    let completes_step = |record: &AppliedEntry| {
        let mut results = record.commands.iter().flat_map(|command| &command.results);
        results.any(|result| result.outcome == "done")
    };
    let records = test.recorded.taps.get(&format!("n{}", leader.node));
    let records = records.into_iter().flatten();
    records
        .filter(|record| record.group == group && record.epoch == leader.epoch)
        .filter(|record| record.t < next_elected && completes_step(record))
        .map(|record| record.t)
        .max()
        .unwrap_or_default()
}

pub fn l1(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    for failover in failovers(test) {
        // The time limit holds for the loss of one leader, with no other fault near.
        let deadline = failover.t + FAILOVER_MAX_MS * MS;
        let mut windows = test.fault_windows.iter();
        let has_other_fault = windows.any(|window| {
            window.overlaps(failover.t, deadline)
                && (window.from != failover.t || takes_quorum(test, window))
        });
        if has_other_fault {
            continue;
        }
        findings.checked();
        let Some(first_step_us) = failover.first_step_us else {
            continue;
        };
        if first_step_us > FAILOVER_MAX_MS * 1000 {
            findings.violation(|| {
                format!(
                    "L1: fault {} hit {}, the leader of group {}, at {}; {} became leader after {} ms, but the first step completed only after {} ms (limit {FAILOVER_MAX_MS} ms)",
                    failover.fault,
                    failover.target,
                    failover.group,
                    test.time(failover.t),
                    failover.next,
                    failover.leader_us / 1000,
                    first_step_us / 1000
                )
            });
        }
    }
    findings.verdict()
}

/// Whether a fault hit at least half of the nodes.
fn takes_quorum(test: &TestRun<'_>, window: &FaultWindow<'_>) -> bool {
    let targets = window.targets.iter();
    let nodes = targets.filter(|target| target.starts_with('n') && !target.contains('>'));
    2 * nodes.count() >= usize::from(test.recorded.setup.nodes).max(1)
}
