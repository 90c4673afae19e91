//! The records of a node: the log entries that it has applied, with their commands and changes.

use serde::{Deserialize, Serialize};

/// A log entry that a node applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedEntry {
    pub t: u64,
    /// Groups are numbered from 1.
    pub group: u32,
    /// The log index.
    pub index: u64,
    /// The epoch in which the leader made its commands in this entry. For a `BecomeLeader`, its own
    /// index.
    pub epoch: u64,
    /// The epoch after this entry.
    pub in_force: u64,
    /// The group clock in milliseconds.
    pub now: u64,
    /// The commands in order. A `BecomeLeader` is recorded as a command of that kind.
    pub commands: Vec<AppliedCommand>,
    /// Changes of leases, runs and sessions, in order.
    pub events: Vec<TapEvent>,
    /// A digest of all row changes up to this entry, in hexadecimal. Each digest includes the one
    /// before it.
    pub digest: String,
}

/// A command in a log entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AppliedCommand {
    /// The position in its entry.
    pub slot: u32,
    /// For example `start`, `signal`, `cancel`, `advance`, `report`, `grant`, `expire`, `fire`,
    /// `admit` or `become-leader`.
    pub kind: String,
    /// `ok`, `void` (a leader's command from another epoch), `unchanged` (there was nothing to do),
    /// `quarantined`, or an error code (`HF2001`).
    pub answer: String,
    pub run: Option<String>,
    /// The run that has taken a start. No run has the ID of that start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub merged_into: Option<String>,
    /// The generation of the run after the command.
    pub generation: Option<u32>,
    /// The session that sent the command or that it is about.
    pub session: Option<u64>,
    pub fence: Option<u64>,
    /// The id of the request that a client repeats, for example of a signal or a cancel.
    pub request: Option<String>,
    /// The name of a signal, limit or workflow.
    pub name: Option<String>,
    /// The number of an Advance, a version that was set, or the node that became leader.
    pub number: Option<u64>,
    /// The results in the command that were accepted.
    pub results: Vec<TapResult>,
    /// The steps that a limit admitted: run and number of the intent.
    pub admitted: Vec<(String, u32)>,
    /// The limits in a `set-limit` or an `attach`. An `attach` sets a limit only if it does not
    /// exist yet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<TapLimit>,
}

/// The setting of a limit: `rate_count` admissions in each `rate_per_ms` milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TapLimit {
    pub name: String,
    pub rate_count: Option<u32>,
    pub rate_per_ms: u64,
    pub burst: u32,
    pub concurrency: Option<u32>,
    /// Set if the numbers are for this many partitions together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partitions: Option<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TapResult {
    pub work: Work,
    pub fence: u64,
    /// `done`, `retryable`, `terminal`, `throttled`, `panicked`, `stopped`, `absent` or `unsure`.
    pub outcome: String,
    /// The limit that a throttled attempt closed, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<String>,
    /// How long a throttled attempt closed the limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_ms: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum TapEvent {
    /// The work waits for a free worker. This is repeated if any of it changes.
    Ready {
        #[serde(flatten)]
        work: Work,
        /// Work with the same needs waits for the same workers.
        needs: String,
        /// That of the run.
        priority: i32,
        /// Only a worker without other work may get it, because workers died while they had it.
        exclusive: bool,
        /// The sessions whose code cannot continue the run.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        refused_by: Vec<u64>,
    },
    /// A step waits for the session that drives its run.
    WaitsForRoom {
        #[serde(flatten)]
        work: Work,
        session: u64,
    },
    /// The work does not wait for a free worker any more.
    NotReady {
        #[serde(flatten)]
        work: Work,
    },
    LeaseBegan {
        #[serde(flatten)]
        work: Work,
        session: u64,
        fence: u64,
        /// `None` unless the lease is for a step or an undo.
        attempt: Option<u32>,
    },
    LeaseEnded {
        #[serde(flatten)]
        work: Work,
        session: u64,
        fence: u64,
    },
    /// The status of a run changed.
    Run {
        run: String,
        status: String,
    },
    /// A session began, or its worker connected again.
    SessionAttached {
        session: u64,
        /// The process of the worker.
        process: String,
    },
    /// What a session that has just attached can do.
    Serves {
        session: u64,
        /// Written as in `Ready`, but without a protocol.
        needs: Vec<String>,
        protocol: u32,
        slots: u32,
    },
    /// A worker with a capacity has attached, or one of these numbers has changed.
    Capacity {
        session: u64,
        total: u32,
        /// The places that this group may use.
        share: u32,
        /// The attempts that have lost their leases, and keep their places until they have stopped.
        stopping: u32,
    },
    SessionEnded {
        session: u64,
    },
    /// A request has got its outcome.
    RequestSettled {
        run: String,
        request: String,
        /// `replied`, `refused`, `withdrawn`, `not-received` or `unanswered`.
        outcome: String,
    },
    /// A stream of the run has another batch.
    Emitted {
        run: String,
    },
}

/// Work for which a lease is granted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(tag = "work", rename_all = "kebab-case")]
pub enum Work {
    /// Driving a run.
    Drive { run: String },
    /// A step, or the probe of a step.
    Step {
        run: String,
        /// The number of its intent.
        entry: u32,
    },
    /// The undo of a step.
    Undo {
        run: String,
        /// The number of the step's intent.
        entry: u32,
    },
}
