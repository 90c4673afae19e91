//! `Workflow`: a registered workflow, its versions, and which of them a new run takes.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    entry::EntitySpec,
    ids::{Name, RunId, Version},
    reply::Status,
    time::{Millis, Timestamp},
};

/// Runs can be started only for workflows that have this row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Workflow {
    pub name: Name,
    /// The version that new runs take, except for those of the ramp.
    pub current: Version,
    pub ramp: Option<Ramp>,
    /// `None` if no run has failed since one has completed, and below level `WORKFLOW_FAILURES_COUNTED`.
    pub failures: Option<Failures>,
    /// The highest version that has had new runs, if a person has gone back to a lower one.
    pub rolled_back_from: Option<Version>,
    /// Set while its runs get leases only for undos (`PauseWorkflow`).
    pub paused_since: Option<Timestamp>,
}

/// The runs of a workflow that have failed or timed out since the last one has completed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Failures {
    pub count: u32,
    pub last: Timestamp,
}

impl Failures {
    /// This is longer than a day, so that a daily workflow is reported between its runs. An unused one is not reported.
    const REPORTED_FOR: Millis = Millis::from_secs(2 * 86_400);

    /// The failures after a further run has ended with this status. A person's decision says nothing about the workflow.
    pub fn after(before: Option<Self>, end: Status, now: Timestamp) -> Option<Self> {
        if end == Status::Completed {
            return None;
        }
        if !matches!(end, Status::Failed | Status::TimedOut) {
            return before;
        }
        let count = before.map_or(0, |before| before.count).saturating_add(1);
        Some(Self { count, last: now })
    }

    /// Their number, or 0 if the last one was long ago.
    pub fn recent(self, now: Timestamp) -> u32 {
        if now.since(self.last) <= Self::REPORTED_FOR {
            self.count
        } else {
            0
        }
    }
}

impl Workflow {
    /// The version that a new run takes. It stays the same for a run id while the ramp stays the
    /// same, and a ramp that grows keeps the runs that it had.
    pub fn version_for(&self, run: &RunId) -> Version {
        match self.ramp {
            Some(ramp) if run.percentile() < ramp.percent => ramp.version,
            Some(_) | None => self.current,
        }
    }
}

/// A share of the new runs that takes another version than the current one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ramp {
    pub version: Version,
    pub percent: u32,
}

/// A registered version of a workflow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionRow {
    pub name: Name,
    pub version: Version,
    /// The queue of the worker that has registered the version first.
    pub queue: Name,
    /// The number of its runs that have not ended, by status.
    pub open: BTreeMap<Status, u64>,
    /// A description of the input. Empty if it is not known. It can be long, and most runs copy this
    /// row several times.
    pub shape: Arc<str>,
    /// Set if its runs are entities. It has all handlers that workers have ever registered for this version.
    pub entity: Option<Arc<EntitySpec>>,
}

impl VersionRow {
    /// Counts the child runs that have no version yet, and wait on the queue of their parents until then.
    pub fn pending(workflow: &Name, queue: &Name) -> Self {
        Self {
            name: workflow.clone(),
            version: Version::PENDING,
            queue: queue.clone(),
            open: BTreeMap::new(),
            shape: "".into(),
            entity: None,
        }
    }
}
