//! Commands of the leader: it grants and ends leases, admits steps, and deletes old runs.

use crate::{
    ids::{Fence, LimitName, Name, OperationNo, RunId, SessionId},
    rows::RetentionClass,
    time::Timestamp,
};

/// A piece of work that a session can hold a lease on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// Driving a run.
    Run(RunId),
    /// One attempt at a step or at its probe.
    Step(RunId, OperationNo),
    /// One attempt at undoing a step.
    Undo(RunId, OperationNo),
}

impl Work {
    pub fn run(&self) -> &RunId {
        match self {
            Self::Run(run) | Self::Step(run, _) | Self::Undo(run, _) => run,
        }
    }
}

/// Leases ready work to a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantLease {
    pub work: Work,
    pub session: SessionId,
    /// With the lease on a run, at most this many of its local steps are granted.
    pub free_slots: u32,
}

/// Admits waiters of a limit in this order, as far as their limits allow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdmitWaiters {
    pub limit: LimitName,
    /// Waiters that have a worker, in the order of the queue. At most `RUNS_PER_COMMAND_MAX`.
    pub waiters: Vec<Work>,
}

/// Ends leases whose holder is lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExpireLeases {
    /// The worker sent no heartbeat for a whole lease term. Each command ends the leases of at most
    /// `max_runs` runs, and the last one ends the session.
    Session { session: SessionId, max_runs: u32 },
    /// An attempt exceeded its timeout, or its heartbeats stopped.
    Attempt { work: Work, fence: Fence },
    /// A driver without a local step in progress sent no Advance for too long.
    Drive { run: RunId, fence: Fence },
}

/// Deletes what is kept of runs that ended before these times of the steady clock (`PartitionRow::steady_clock`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CollectExpiredRuns {
    /// Deletes the data of runs that completed before this.
    pub completed_before: Timestamp,
    /// Deletes the data of runs that ended in another way before this.
    pub failed_before: Timestamp,
    /// Deletes the ids and statuses of runs that ended before this.
    pub ids_before: Timestamp,
    pub max_runs: u32,
    /// Replace the times above for single workflows.
    pub of_workflows: Vec<WorkflowCutoff>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkflowCutoff {
    pub class: RetentionClass,
    pub workflow: Name,
    pub before: Timestamp,
}

impl CollectExpiredRuns {
    /// The runs of this class and workflow that ended before the returned time have expired.
    pub fn cutoff(&self, class: RetentionClass, workflow: &Name) -> Timestamp {
        let mut own = self.of_workflows.iter();
        let own = own.find(|own| own.class == class && own.workflow == *workflow);
        own.map_or(self.default_cutoff(class), |own| own.before)
    }

    /// No run of this class has expired that ended at this time or later.
    pub fn latest_cutoff(&self, class: RetentionClass) -> Timestamp {
        let own = self.of_workflows.iter().filter(|own| own.class == class);
        own.fold(self.default_cutoff(class), |latest, own| {
            latest.max(own.before)
        })
    }

    fn default_cutoff(&self, class: RetentionClass) -> Timestamp {
        match class {
            RetentionClass::Completed => self.completed_before,
            RetentionClass::Failed => self.failed_before,
            RetentionClass::Id => self.ids_before,
            RetentionClass::WithParent => Timestamp(0),
        }
    }
}
