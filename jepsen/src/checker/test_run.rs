//! A recorded test run, prepared for the checkers.
//!
//! This merges the log, builds the timeline of each run, and finds out when each fault was active.

use std::collections::BTreeMap;

use crate::checker::fault_windows::{FaultWindow, fault_windows};
use crate::checker::impact::Reach;
use crate::checker::log::{self, Lease, Log, RunKey, Timeline};
use crate::checker::recorded::Records;
use crate::checker::spans::{Spans, Timing, Wait};
use crate::records::{FinalRun, Op, Outcome};

/// One millisecond in nanoseconds, the unit of all recorded times.
pub const MS: u64 = 1_000_000;

#[derive(Debug)]
pub struct TestRun<'a> {
    pub recorded: &'a Records,
    pub log: Log<'a>,
    pub timelines: BTreeMap<RunKey, Timeline<'a>>,
    /// Every lease by run and fence.
    pub leases: BTreeMap<(&'a str, u64), Lease<'a>>,
    pub fault_windows: Vec<FaultWindow<'a>>,
    /// The times in which faults slowed the cluster down.
    pub slow_times: Spans,
}

impl<'a> TestRun<'a> {
    pub fn new(recorded: &'a Records) -> Self {
        let log = Log::merge(recorded);
        let timelines = log::timelines(&log);
        let fault_windows = fault_windows(recorded, &log);
        let slowing = fault_windows
            .iter()
            .filter(|w| w.impact.reach == Reach::Speed);
        Self {
            recorded,
            leases: log::leases(&timelines),
            slow_times: slowing.map(FaultWindow::span).collect(),
            fault_windows,
            timelines,
            log,
        }
    }

    pub fn judge(&self, wait: Wait, excuses: &Spans) -> Timing {
        excuses.judge(wait, &self.recorded.setup, &self.slow_times)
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
