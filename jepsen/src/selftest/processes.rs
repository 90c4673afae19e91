//! Bugs that test runs with real processes have to find.
//!
//! The same test run has to be valid without the bug.

use std::fmt::Write as _;
use std::time::Duration;

use crate::checker::{Overall, Report};
use crate::records::Verdict;

/// A planted bug, and the test run that has to find it.
#[derive(Debug, Clone, Copy)]
pub struct ProcessBug {
    pub name: &'static str,
    /// The arguments of `jepsen run`.
    pub arguments: &'static str,
    /// The test run has to violate one of these invariants.
    pub invariants: &'static [&'static str],
}

/// Clients send requests to all nodes while one of them applies no entries.
const LAGGING: &str = "--workload register --nemesis hanging-state --nemesis-interval 4s --duration 30s --rate 80 \
                       --workers 2 --clients 6";

/// More runs wait than the workers have room for, and some of them have parallel steps.
const BACKLOG: &str = "--workload mix --nemesis flood --sparse --duration 12s --rate 15 --nodes 1 --workers 3 --capacity 2";

/// Events are collected and debounced while leaders die.
const EVENTS: &str = "--workload events --nemesis kill-leader --nemesis-interval 4s --duration 12s --rate 15 --workers 2";

/// Bugs with the same test run follow each other, because they share the test run without a bug.
pub const PROCESS_BUGS: &[ProcessBug] = &[
    ProcessBug {
        name: "ack-before-commit",
        arguments: "--workload submit --nemesis partition --nemesis-interval 4s --duration 20s --rate 80 \
                    --workers 2 --clients 6",
        invariants: &["S1"],
    },
    ProcessBug {
        name: "signal-dropped-on-change",
        arguments: "--workload signals --nemesis kill-leader --nemesis-interval 4s --duration 25s --rate 60 \
                    --workers 2 --clients 6",
        invariants: &["S12"],
    },
    ProcessBug {
        name: "follower-read-no-barrier",
        arguments: LAGGING,
        invariants: &["S11"],
    },
    ProcessBug {
        name: "not-found-from-follower",
        arguments: LAGGING,
        invariants: &["S11"],
    },
    ProcessBug {
        name: "timer-on-local-clock",
        arguments: "--workload timers --nemesis clocks --nemesis-interval 5s --duration 25s --rate 40 \
                    --workers 2 --clients 6",
        invariants: &["S26", "S13"],
    },
    ProcessBug {
        name: "local-steps-need-no-room",
        arguments: BACKLOG,
        invariants: &["capacity"],
    },
    ProcessBug {
        name: "backlog-waits-for-first-worker",
        arguments: BACKLOG,
        invariants: &["room"],
    },
    ProcessBug {
        name: "item-joins-begun-run",
        arguments: EVENTS,
        invariants: &["collected"],
    },
    ProcessBug {
        name: "repeated-event-taken-again",
        arguments: EVENTS,
        invariants: &["collected"],
    },
    ProcessBug {
        name: "debounce-joins-begun-run",
        arguments: EVENTS,
        invariants: &["debounced"],
    },
];

/// A test run with its verdict.
#[derive(Debug, Clone)]
pub struct JudgedRun {
    /// The bug that was active, if there was one.
    pub bug: Option<ProcessBug>,
    /// The arguments of `jepsen run`.
    pub arguments: &'static str,
    pub overall: Overall,
    /// The names of the violated invariants.
    pub violated: Vec<String>,
    pub elapsed: Duration,
}

impl JudgedRun {
    pub fn new(
        bug: Option<ProcessBug>,
        arguments: &'static str,
        report: &Report,
        elapsed: Duration,
    ) -> Self {
        let invariants = report.invariants.iter();
        let violated =
            invariants.filter(|invariant| matches!(invariant.verdict, Verdict::Violated { .. }));
        Self {
            bug,
            arguments,
            overall: report.overall,
            violated: violated.map(|invariant| invariant.id.clone()).collect(),
            elapsed,
        }
    }

    /// Without a bug, a test run has to be valid. With one, it has to violate one of its
    /// invariants.
    pub fn is_as_expected(&self) -> bool {
        match self.bug {
            None => self.overall == Overall::Valid,
            Some(bug) => {
                let mut violated = self.violated.iter();
                violated.any(|invariant| bug.invariants.contains(&invariant.as_str()))
            }
        }
    }
}

/// The test runs as a Markdown table.
pub fn table(runs: &[JudgedRun]) -> String {
    let mut text = String::from("| Bug | `jepsen run` | Violated | Time |\n|---|---|---|---|\n");
    for run in runs {
        let name = run.bug.map_or("none", |bug| bug.name);
        let violated = match (run.violated.is_empty(), run.overall) {
            (true, Overall::Valid) => "nothing".to_owned(),
            (true, _) => "nothing, but not valid either".to_owned(),
            (false, _) => run.violated.join(", "),
        };
        let problem = if run.is_as_expected() {
            ""
        } else {
            "**unexpected**: "
        };
        let (arguments, seconds) = (run.arguments, run.elapsed.as_secs());
        let _ = writeln!(
            text,
            "| {name} | `{arguments}` | {problem}{violated} | {seconds} s |"
        );
    }
    text
}
