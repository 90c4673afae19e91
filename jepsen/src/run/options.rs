//! The options of a test run.

use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use super::ChildCommand;
use crate::checker::{LIVENESS, invariants_named};
use crate::load::Workload;
use crate::nemesis::FaultKind;
use crate::network::NetworkKind;
use crate::sink::SinkMode;

/// Receives progress messages, one line each.
pub type ProgressFn = Arc<dyn Fn(&str) + Send + Sync>;

/// A fault that must have been installed at least this often, or an invariant of which at least this many cases must
/// have been judged. It is written as `kill-leader>=5` or `L1>=2`; a name alone means once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requirement {
    pub name: String,
    pub count: u32,
}

impl FromStr for Requirement {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || {
            format!(
                "invalid requirement {text}; expected a fault or an invariant, for example kill-leader>=5, L1>=2 or {LIVENESS}"
            )
        };
        let (name, count) = text.split_once(">=").unwrap_or((text, "1"));
        let name = name.trim();
        if name.parse::<FaultKind>().is_err() && invariants_named(name).is_empty() {
            return Err(invalid());
        }
        Ok(Self {
            name: name.to_string(),
            count: count.trim().parse().map_err(|_| invalid())?,
        })
    }
}

/// When faults strike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultSchedule {
    /// Each kind strikes at its own random times.
    Overlapping,
    /// The kinds take turns, and the cluster recovers in between. So no fault excuses the consequences of another.
    Sparse,
}

#[derive(Clone)]
pub struct Options {
    /// The `holdfast` binary.
    pub holdfast: PathBuf,
    /// Starts the harness's own child processes.
    pub child: ChildCommand,
    /// The folder in which each test run creates its own.
    pub store: PathBuf,
    pub nodes: u16,
    pub partitions: u32,
    pub workers: u16,
    /// The capacity of each worker of the harness.
    pub capacity: Option<u16>,
    pub clients: u32,
    /// Calls per second, over all clients.
    pub rate: u32,
    pub workload: &'static Workload,
    pub network: NetworkKind,
    /// Whether the processes are in three sites. `in_sites` sets it.
    pub has_sites: bool,
    pub faults: Vec<FaultKind>,
    pub fault_schedule: FaultSchedule,
    /// The average time between two faults of a kind, or the time between two sparse faults.
    pub fault_interval: Duration,
    /// The time with load before faults begin.
    pub lead_in: Duration,
    /// The time with load until faults end, the lead-in included.
    pub duration: Duration,
    /// A test run without faults has this much time without any calls. After it, all nodes must still answer.
    pub idle: Duration,
    /// The seed of all random choices.
    pub seed: u64,
    pub sink: SinkMode,
    /// Faults that must have occurred and invariants that must have been judged, or the result is unknown.
    pub requirements: Vec<Requirement>,
    /// A shell command that starts a user's own worker, instead of the harness's worker.
    pub worker_command: Option<String>,
    /// With `worker_command`: the workflow to start, and its input as JSON.
    pub user_workflow: Option<(String, String)>,
    /// Environment variables of every node.
    pub node_env: Vec<(String, String)>,
    /// The command line that repeats this test run.
    pub command: String,
    /// Leaves the processes running when the test run is over.
    pub leave_running: bool,
    pub on_progress: ProgressFn,
}

impl std::fmt::Debug for Options {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Options")
            .field("command", &self.command)
            .finish_non_exhaustive()
    }
}

impl Options {
    /// Three nodes, two workers, four clients and no faults.
    pub fn new(
        holdfast: impl Into<PathBuf>,
        child: ChildCommand,
        workload: &'static Workload,
    ) -> Self {
        Self {
            holdfast: holdfast.into(),
            child,
            store: PathBuf::from("store"),
            nodes: 3,
            partitions: 1,
            workers: 2,
            capacity: None,
            clients: 4,
            rate: 40,
            workload,
            network: NetworkKind::Proxy,
            has_sites: false,
            faults: Vec::new(),
            fault_schedule: FaultSchedule::Overlapping,
            fault_interval: Duration::from_secs(10),
            lead_in: Duration::from_secs(5),
            duration: Duration::from_secs(30),
            idle: Duration::from_secs(10),
            seed: 1,
            sink: SinkMode::Idempotent,
            requirements: Vec::new(),
            worker_command: None,
            user_workflow: None,
            node_env: Vec::new(),
            command: String::new(),
            leave_running: false,
            on_progress: Arc::new(|_| {}),
        }
    }

    /// The nodes and workers of [`SITES`](crate::network::SITES), with the timeouts for such distances.
    #[must_use]
    pub fn in_sites(mut self) -> Self {
        self.node_env
            .push(("HOLDFAST_RAFT__PROFILE".to_owned(), "region".to_owned()));
        Self {
            nodes: 5,
            workers: 3,
            rate: 20,
            network: NetworkKind::Namespaces,
            has_sites: true,
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_requirement_names_a_fault_or_an_invariant_and_a_count() {
        for (text, expected) in [
            ("kill>=2", ("kill", 2)),
            ("L1>=3", ("L1", 3)),
            ("liveness", ("liveness", 1)),
        ] {
            let Requirement { name, count } = text.parse().unwrap();
            assert_eq!((name.as_str(), count), expected);
        }
        for invalid in ["kill=2", "kil>=2", "L99", "L1>=many", ""] {
            assert!(invalid.parse::<Requirement>().is_err(), "{invalid}");
        }
    }
}
