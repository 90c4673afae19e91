//! The records that a test run writes and that the checkers read.
//!
//! There is one file for each kind of line. Lines are appended as things happen. All times are
//! nanoseconds of `CLOCK_MONOTONIC`, so the records of different processes on one machine have an
//! exact order. Every input, signal and payload has its own serial number, so each observation
//! belongs to one operation. The field names are those of the JSON files; stored test runs depend
//! on them.

mod applied;
mod entities;
mod events;
mod health;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::applied::{AppliedCommand, AppliedEntry, TapEvent, TapLimit, TapResult, Work};
pub use self::entities::{
    Piece, ReadBatch, ReadResult, RequestAction, RequestAnswer, RequestCall, StreamRead,
};
pub use self::events::{EventAnswer, EventCall, EventRule};
pub use health::{HEALTH, HealthSample};

/// Operations of clients: an [`Op`] per line, written when the operation has returned or timed out.
pub const HISTORY: &str = "history.jsonl";
/// Calls about requests to counters: a [`RequestCall`] per line.
pub const REQUESTS: &str = "requests.jsonl";
/// Calls of the readers of streams: a [`StreamRead`] per line.
pub const READS: &str = "reads.jsonl";
/// Starts with a rule for overlaps: an [`EventCall`] per line.
pub const EVENTS: &str = "events.jsonl";
/// Calls that the sink received: an [`Effect`] per line, synced to disk before the caller gets its
/// answer.
pub const EFFECTS: &str = "effects.jsonl";
/// Attempts at steps, one file for each worker process (`workers.NAME.jsonl`): an [`AttemptEvent`]
/// per line.
pub const WORKERS_PREFIX: &str = "workers.";
/// Log entries that a node applied, one file for each node (`tap.nN.jsonl`): an [`AppliedEntry`]
/// per line. After a restart the node writes the entries that it applies again.
pub const TAP_PREFIX: &str = "tap.n";
/// Faults: a [`Fault`] per line.
pub const NEMESIS: &str = "nemesis.jsonl";
/// All runs after the faults ended, one file for each node (`journal.nN.jsonl`): a [`FinalRun`] per
/// line.
pub const JOURNAL_PREFIX: &str = "journal.n";
/// Clusters that were restored from a backup: a [`RestoredBackup`] per line.
pub const RESTORED: &str = "restored.jsonl";
/// How the test run was made: a [`Setup`].
pub const SETUP: &str = "setup.json";
/// What a proof of a user's workflow was to show: a [`ProofPlan`].
pub const PROOF: &str = "proof.json";

/// The code with which a run of the load fails if it gets the result of something else than it has awaited.
pub const WRONG_RESULT: &str = "WRONG_RESULT";

/// Marks the note of a healed fault whose leader was replaced although it was alive.
pub const SUSPECTED: &str = "suspected wrongly";

/// A position in the log. Only positions in the same group can be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// Groups are numbered from 1.
    pub group: u32,
    pub index: u64,
    /// The command within the entry. A read has no command and comes after all of them.
    pub slot: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Ok,
    /// The operation certainly did not happen.
    Fail,
    /// The operation may or may not have happened: it timed out, the connection was lost, or the
    /// answer was "unknown".
    Info,
}

/// An operation of a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Op {
    pub id: u64,
    /// A client sends one operation after the other.
    pub client: u32,
    /// The node that got the request (`n1`); empty if the client library chose it.
    pub node: String,
    pub call: Call,
    /// When the request was sent.
    pub t_inv: u64,
    /// When the answer arrived or the client gave up.
    pub t_ret: u64,
    pub outcome: Outcome,
    pub answer: Option<Answer>,
    /// An error code (`HF3001`) or a text.
    pub error: Option<String>,
    /// Where the operation is in the log; for a read, the last entry that it includes.
    pub position: Option<Position>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
pub enum Call {
    /// Start a run. If the run exists with the same input, this attaches to it.
    Start {
        run: String,
        workflow: String,
        /// The serial in the input. Another serial with the same run id is a conflict.
        serial: u64,
    },
    /// Wait until a run ends.
    Result {
        run: String,
    },
    Get {
        run: String,
        /// Whether the node may answer from its own state.
        stale: bool,
        /// The answer has to include this position.
        at_least: Option<Position>,
    },
    Signal {
        run: String,
        name: String,
        /// Requests with the same id send one signal.
        signal_id: String,
        /// The serial in the payload.
        serial: u64,
    },
    Cancel {
        run: String,
        request: String,
    },
    /// End a run without undoing its steps.
    Terminate {
        run: String,
        request: String,
    },
    /// Set the version with which new runs of a workflow start.
    SetCurrent {
        workflow: String,
        version: u32,
    },
    GetCurrent {
        workflow: String,
    },
    SetLimit {
        limit: String,
        /// Admissions per second.
        rate: Option<u32>,
        burst: Option<u32>,
        concurrency: Option<u32>,
        #[serde(default)]
        whole_cluster: bool,
    },
}

impl Call {
    pub fn run(&self) -> Option<&str> {
        match self {
            Self::Start { run, .. }
            | Self::Result { run }
            | Self::Get { run, .. }
            | Self::Signal { run, .. }
            | Self::Cancel { run, .. }
            | Self::Terminate { run, .. } => Some(run),
            Self::SetCurrent { .. } | Self::GetCurrent { .. } | Self::SetLimit { .. } => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "kebab-case")]
pub enum Answer {
    Started {
        /// False if the run existed before.
        created: bool,
        generation: u32,
    },
    Run {
        /// For example `WAITING` or `COMPLETED`.
        status: String,
        generation: u32,
        /// The serial in the result of a completed run.
        serial: Option<u64>,
    },
    NoRun,
    Done {
        /// Whether an earlier request with the same id had done it.
        already: bool,
    },
    /// The request came too late: the run had ended with this status.
    Ended {
        status: String,
    },
    /// The current version of a workflow; 0 if none was set.
    Version {
        version: u32,
    },
}

/// What the sink did with a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SinkResponse {
    /// It performed the effect.
    Acted,
    /// It had performed an effect with this key before, and repeated the first answer.
    Repeated,
    /// It refused the call, because it had seen a newer fence for the same step.
    Stale,
    /// It looked for an earlier effect.
    Probed { found: bool },
    /// It refused the call for now.
    Throttled,
    /// It registered the fence of an attempt that has had no effect yet.
    Registered,
}

/// A call that the sink received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    /// The sink numbers calls from 0, in the order in which it handles them.
    pub seq: u64,
    pub t: u64,
    pub run: String,
    pub generation: u32,
    /// The part of the idempotency key that names the step within its run, or the name that a user's own worker has
    /// given to the effect.
    pub step: String,
    /// Attempts are numbered from 1. A user's own worker does not report the number, which is then 0.
    pub attempt: u32,
    pub fence: u64,
    /// The idempotency key.
    pub key: String,
    pub worker: String,
    /// The serial in the payload.
    pub serial: u64,
    /// Whether the call undoes the effect of the step.
    pub undo: bool,
    #[serde(rename = "ruling")]
    pub response: SinkResponse,
}

/// The beginning or the end of an attempt at a step, as its worker saw it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptEvent {
    pub t: u64,
    pub worker: String,
    pub pid: u32,
    pub run: String,
    /// The step, written as in [`Effect::step`].
    pub step: String,
    pub attempt: u32,
    pub fence: u64,
    pub what: AttemptEventKind,
    /// The value that was saved, read or received.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AttemptEventKind {
    Began,
    /// It has looked for a value that an earlier attempt has saved.
    Read,
    /// The cluster has confirmed that it has saved a value.
    Saved,
    /// Its input has the serial of this event. A list has a line for each item.
    Received,
    /// The step returned an output.
    Done,
    /// The step returned an error.
    Failed,
    /// The worker stopped the step before it returned.
    Stopped,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultStatus {
    /// The harness saw the fault take effect.
    Installed,
    /// The fault ended, or the harness has requested its end.
    Healed,
    /// The harness could not end the fault, so it lasts until everything is repaired after the last fault.
    Unrepaired,
    /// The fault is impossible on this machine, or there was no suitable target. It does not count.
    Skipped,
    /// It is unknown whether the fault took effect.
    Indeterminate,
}

/// The beginning or the end of a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// All records of one fault have the same ID. Skipped faults have none, nor have those of releases up to 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    pub t: u64,
    /// The name of the fault, for example `kill-leader`.
    pub fault: String,
    /// For example `n1`, `w2` or `n1->n2`.
    pub targets: Vec<String>,
    pub status: FaultStatus,
    /// Details for people.
    pub note: String,
}

/// A run as one node had it after the faults ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalRun {
    pub run: String,
    pub generation: u32,
    pub workflow: String,
    pub version: u32,
    pub status: String,
    /// The serial in its input.
    pub serial: Option<u64>,
    /// The serial in the result of a completed run.
    pub result: Option<u64>,
    /// Runs with the same key run one after the other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial_key: Option<String>,
    pub journal: Vec<JournalLine>,
}

/// A backup of the cluster, and the runs of another cluster that was restored from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredBackup {
    /// When the backup was requested.
    pub t: u64,
    pub backup: String,
    /// Each group with the index of the last log entry in the backup.
    pub positions: Vec<(u32, u64)>,
    /// Each run with its generation and its status.
    pub runs: Vec<(String, u32, String)>,
    /// The steps and undos that may run again, as `holdfast cluster init --from-restore` has listed them. `None` in
    /// test runs that did not record them.
    #[serde(default)]
    pub steps: Option<Vec<Work>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JournalLine {
    pub seq: u32,
    /// What the workflow requested: number, kind (`step`, `timer`, `wait`, `complete`, `fail`, …)
    /// and name.
    pub intents: Vec<(u32, String, String)>,
    /// Outcomes of earlier intents: number, and `done`, `request`, `failed`, `fired`, `timed-out` or
    /// `cancelled`.
    pub outcomes: Vec<(u32, String)>,
    /// The number of the delivery that brought the row to a driver.
    pub delivery: Option<u32>,
    /// Whether the row asks the workflow to cancel.
    pub cancel: bool,
    /// The group clock in milliseconds when the row was written; 0 if it was not recorded.
    pub at_ms: u64,
    /// Log index and slot of the command that wrote the row.
    pub position: Option<(u64, u32)>,
    /// The last delivery that the driver had seen when it sent this Advance.
    pub seen: Option<u32>,
    /// Details of some of the intents.
    pub details: Vec<IntentDetail>,
    /// The serials of signals that waits received, with the number of the wait's intent.
    pub received: Vec<(u32, u64)>,
    /// Outcomes of the items of a map, as in `outcomes`.
    pub items: Vec<(u32, String)>,
    /// How a replay differed from the journal, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub misfit: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IntentDetail {
    /// The number of the intent.
    pub entry: u32,
    /// The name of the step's undo.
    pub undo: Option<String>,
    /// `at-least-once`, `at-most-once` or `reconcile`.
    pub certainty: Option<String>,
    /// The limits that have to admit the step.
    pub limits: Vec<String>,
    /// How long after its row a timer is due.
    pub delay_ms: Option<u64>,
    /// When a timer is due on the group clock.
    pub due_ms: Option<u64>,
    /// How many items a map has. They have the numbers after that of the map.
    pub items: Option<u32>,
    /// The mark since which the workflow undoes its steps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mark: Option<u32>,
    /// The operations that have lost a race, except for the waits.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub withdrawn: Vec<u32>,
    /// The waits that have lost a race. The next waits get their signals.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub withdrawn_waits: Vec<u32>,
}

/// How a test run was made.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Setup {
    /// The command line that repeats the test run.
    pub command: String,
    pub seed: u64,
    /// The number of nodes at the start.
    pub nodes: u16,
    pub partitions: u32,
    pub workers: u16,
    /// The capacity of each worker of the harness.
    pub capacity: Option<u16>,
    /// How often a worker ended although nothing had killed it, and was started again.
    pub worker_exits: u32,
    pub clients: u32,
    pub workload: String,
    /// The names of the faults.
    pub nemeses: Vec<String>,
    /// How network faults were made: `proxy` or `netns`. Empty means `proxy`.
    pub net: String,
    /// `idempotent`, `fenced` or `naive`.
    pub sink: String,
    /// How long a session lives without a heartbeat.
    pub term_ms: u64,
    /// The longest that an election takes with the settings of the nodes.
    pub election_ms: u64,
    /// The setting `raft.profile` of the nodes, if the test run has changed it.
    pub raft_profile: Option<String>,
    /// Faults with the number of times that they have to take effect, and invariants with the number of cases that have
    /// to be judged; otherwise the verdict is "unknown".
    pub require: Vec<(String, u32)>,
    /// When the load began, the faults began, the faults had ended, and the test run was over.
    pub phases: [u64; 4],
    /// The version that the binary reports.
    pub build: String,
    /// The longest that a client waits for an operation; 0 if it was not recorded.
    pub deadline_ms: u64,
    /// When the harness itself did not run, although it had work, as pairs of start and end. A busy machine causes
    /// this.
    pub stalls: Vec<(u64, u64)>,
    /// The seconds in which a healthy node waited long for a processor, as pairs of start and end.
    pub starvation: Vec<(u64, u64)>,
    /// Errors of the harness itself. With any of them the verdict is "unknown".
    #[serde(rename = "troubles")]
    pub harness_errors: Vec<String>,
    /// Violations that the harness observed while the test ran.
    #[serde(rename = "seen")]
    pub observed_violations: Vec<String>,
}

impl Setup {
    /// How much of the time between `from` and `to` the harness itself did not run.
    pub fn stalled_ns(&self, from: u64, to: u64) -> u64 {
        let stalls = self.stalls.iter();
        let overlaps = stalls.map(|(start, end)| to.min(*end).saturating_sub(from.max(*start)));
        overlaps.sum()
    }
}

/// What `jepsen prove` was to do, and what it has found out that no other file says.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProofPlan {
    /// How many processes were to be killed.
    pub kills: usize,
    /// The status with which every run has to end.
    pub expected: String,
    /// How many log entries record something of a run that nothing disturbs.
    pub commits: usize,
    /// How often a process was killed at each moment of a run, in the order of the moments.
    pub moments: Vec<u32>,
    /// For runs that did not end as expected, the reason in the words of the cluster.
    pub reasons: BTreeMap<String, String>,
    /// How often a worker ended although nothing had killed it.
    pub worker_exits: u32,
}

/// The verdict of a checker on one invariant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "kebab-case")]
pub enum Verdict {
    Valid {
        /// In how many cases the invariant was checked; at least one.
        judged: u64,
        /// Further cases, in which a fault or a stalled machine would have explained a violation.
        #[serde(default)]
        excused: u64,
    },
    /// All cases were excused.
    NotJudged {
        excused: u64,
    },
    Violated {
        /// A description of each violation, the shortest first.
        #[serde(rename = "stories")]
        descriptions: Vec<String>,
    },
    Unknown {
        why: String,
    },
    /// Nothing in the records bears on the invariant.
    NotExercised,
}

impl Verdict {
    /// How many cases were judged and how many were excused. `None` if the invariant is violated or unknown.
    pub fn cases(&self) -> Option<Cases> {
        let (judged, excused) = match *self {
            Self::Valid { judged, excused } => (judged, excused),
            Self::NotJudged { excused } => (0, excused),
            Self::NotExercised => (0, 0),
            Self::Violated { .. } | Self::Unknown { .. } => return None,
        };
        Some(Cases { judged, excused })
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cases {
    pub judged: u64,
    pub excused: u64,
}

impl std::fmt::Display for Cases {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} judged · {} excused", self.judged, self.excused)
    }
}
