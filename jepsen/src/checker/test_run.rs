//! A recorded test run, prepared for the checkers.
//!
//! This merges the log, builds the timeline of each run, and finds out when each fault was active.

use std::collections::BTreeMap;

use crate::checker::log::{self, Lease, Log, RunKey, Timeline};
use crate::checker::recorded::Records;
use crate::records::{Fault, FaultStatus, FinalRun, Op, Outcome};

/// One millisecond in nanoseconds, the unit of all recorded times.
pub const MS: u64 = 1_000_000;
/// A fault may still show its effects for this long after it ended.
const AFTERMATH_NS: u64 = 10_000 * MS;
/// Faults that a majority of the nodes works through as soon as it has a leader.
const FAULTS_OF_ONE_NODE: [&str; 23] = [
    "kill",
    "kill-leader",
    "kill-quick",
    "kill-worker",
    "kill-host",
    "kill-guest",
    "transfer",
    "membership",
    "wipe",
    "bitrot",
    "restored-copy",
    "needless-recovery",
    "remove-while-down",
    "changed-setting",
    "interrupted-batch",
    "mixed-cluster",
    "mixed-workers",
    "rolled-back-worker",
    "unshared-folder",
    "wrong-payload",
    "restore",
    "deploy",
    "schedule",
];

#[derive(Debug)]
pub struct TestRun<'a> {
    pub recorded: &'a Records,
    pub log: Log<'a>,
    pub timelines: BTreeMap<RunKey, Timeline<'a>>,
    /// Every lease by run and fence.
    pub leases: BTreeMap<(&'a str, u64), Lease<'a>>,
    pub fault_windows: Vec<FaultWindow<'a>>,
    disturbed: Vec<(u64, u64)>,
    stalled: Vec<(u64, u64)>,
}

/// The time in which a fault was active.
#[derive(Debug, Clone)]
pub struct FaultWindow<'a> {
    pub fault: &'a str,
    pub targets: &'a [String],
    pub from: u64,
    /// `u64::MAX` if the fault never ended.
    pub to: u64,
}

impl FaultWindow<'_> {
    /// Whether the fault hit this node or worker, also as one end of a link.
    pub fn hits(&self, name: &str) -> bool {
        self.targets.iter().any(|target| {
            target
                .split(|c: char| !c.is_ascii_alphanumeric())
                .any(|part| part == name || part == "all")
        })
    }

    pub fn overlaps(&self, from: u64, to: u64) -> bool {
        self.from <= to && from <= self.to
    }
}

impl<'a> TestRun<'a> {
    pub fn new(recorded: &'a Records) -> Self {
        let log = Log::merge(recorded);
        let timelines = log::timelines(&log);
        let leases = log::leases(&timelines);
        let fault_windows = fault_windows(recorded);
        let stalls_a_group = |window: &&FaultWindow<'_>| {
            let fault = window.fault;
            !FAULTS_OF_ONE_NODE.contains(&fault) && !fault.starts_with("clock")
        };
        Self {
            recorded,
            leases,
            disturbed: merged_spans(fault_windows.iter()),
            stalled: merged_spans(fault_windows.iter().filter(stalls_a_group)),
            fault_windows,
            timelines,
            log,
        }
    }

    /// Whether some fault may have had an effect between these times.
    pub fn is_disturbed(&self, from: u64, to: u64) -> bool {
        overlaps_any(&self.disturbed, from, to)
    }

    /// Whether some fault may have made a whole group wait between these times. The death of one
    /// node does not, nor does a clock that jumps.
    pub fn is_stalled(&self, from: u64, to: u64) -> bool {
        overlaps_any(&self.stalled, from, to)
    }

    pub fn successful_ops(&self) -> impl Iterator<Item = &'a Op> {
        let history = self.recorded.history.iter();
        history.filter(|op| op.outcome == Outcome::Ok)
    }

    /// Every run as each node had it after the faults ended, with the node's name.
    pub fn final_runs(&self) -> impl Iterator<Item = (&'a str, &'a FinalRun)> {
        let journals = self.recorded.journals.iter();
        journals.flat_map(|(node, runs)| runs.iter().map(move |run| (node.as_str(), run)))
    }

    /// Every run once, by id and generation, as the first node had it. S15 compares the nodes.
    pub fn runs(&self) -> BTreeMap<(&'a str, u32), &'a FinalRun> {
        let mut runs = BTreeMap::new();
        for (_, run) in self.final_runs() {
            let key = (run.run.as_str(), run.generation);
            runs.entry(key).or_insert(run);
        }
        runs
    }

    /// Formats a time as seconds since the load began.
    pub fn time(&self, t: u64) -> String {
        let began = self.load_began_at();
        let (sign, span) = if t < began {
            ("-", began - t)
        } else {
            ("", t - began)
        };
        format!(
            "{sign}{}.{:03} s",
            span / (1000 * MS),
            span % (1000 * MS) / MS
        )
    }

    pub fn load_began_at(&self) -> u64 {
        match self.recorded.setup.phases[0] {
            0 => self.recorded.history.first().map_or(0, |op| op.t_inv),
            began => began,
        }
    }

    /// When the last fault ended; `u64::MAX` if that was not recorded.
    pub fn healed_at(&self) -> u64 {
        match self.recorded.setup.phases[2] {
            0 => u64::MAX,
            healed => healed,
        }
    }
}

/// Pairs the beginning of each fault with its end.
fn fault_windows(recorded: &Records) -> Vec<FaultWindow<'_>> {
    let mut windows: Vec<FaultWindow<'_>> = Vec::new();
    for fault in &recorded.faults {
        match fault.status {
            // Whether the fault ended is unknown, so its window stays open.
            FaultStatus::Indeterminate if windows.iter().any(|window| is_open(window, fault)) => {}
            FaultStatus::Installed | FaultStatus::Indeterminate => windows.push(FaultWindow {
                fault: &fault.fault,
                targets: &fault.targets,
                from: fault.t,
                to: u64::MAX,
            }),
            FaultStatus::Healed => {
                if let Some(open) = windows.iter_mut().find(|window| is_open(window, fault)) {
                    open.to = fault.t;
                }
            }
            FaultStatus::Skipped => {}
        }
    }
    let healed = recorded.setup.phases[2];
    for window in &mut windows {
        if window.to == u64::MAX && healed >= window.from {
            window.to = healed;
        }
    }
    windows
}

fn is_open(window: &FaultWindow<'_>, fault: &Fault) -> bool {
    window.to == u64::MAX && window.fault == fault.fault && window.targets == fault.targets
}

/// The windows with their aftermath as time spans that do not overlap, in order.
fn merged_spans<'w>(windows: impl Iterator<Item = &'w FaultWindow<'w>>) -> Vec<(u64, u64)> {
    let mut spans: Vec<(u64, u64)> = windows
        .map(|window| (window.from, window.to.saturating_add(AFTERMATH_NS)))
        .collect();
    spans.sort_unstable();
    let mut merged: Vec<(u64, u64)> = Vec::new();
    for (from, to) in spans {
        match merged.last_mut() {
            Some(last) if from <= last.1 => last.1 = last.1.max(to),
            _ => merged.push((from, to)),
        }
    }
    merged
}

fn overlaps_any(spans: &[(u64, u64)], from: u64, to: u64) -> bool {
    let next = spans.partition_point(|span| span.1 < from);
    spans.get(next).is_some_and(|span| span.0 <= to)
}
