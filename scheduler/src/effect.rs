//! Effects: hints for the leader about work, leases and deadlines that changed.
//!
//! Every replica produces the same effects in the order of the log, and only the leader acts on
//! them. An effect may arrive late or twice, or be replaced by reading the run again. Nothing is
//! lost by that, because the rows hold the same facts.

use std::sync::Arc;

use crate::{
    entry::Work,
    ids::{Fence, LimitName, Name, Protocol, RequestId, RunId, SessionId, Version},
    reply::{JournalRow, Status, StepGrant},
    time::{Millis, Timestamp},
    values::{capacity::Capacity, outgoing::OutgoingKey, ready_work::ReadyWork, run::Run},
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// A `BecomeLeader` was applied. Its boot id says whether this process proposed it.
    EpochStarted { epoch: u64, boot: Name },
    /// A run or a step waits for a worker.
    Ready(Work, ReadyWork),
    /// The work no longer waits for a worker.
    NotReady(Work),
    /// A lease began, and the leader has to watch its end. Every lease has this effect.
    LeaseBegan {
        work: Work,
        session: SessionId,
        fence: Fence,
        /// The most time that the attempt may take. The leader ends the lease some seconds later.
        timeout: Option<Millis>,
        /// The longest time between two heartbeats.
        heartbeat: Option<Millis>,
    },
    /// A leader command granted a lease, and the leader has to send it to the worker. This comes
    /// before the `LeaseBegan` of the same lease. Leases that were granted by an Advance do not have
    /// this effect, because the reply contains them.
    Granted {
        work: Work,
        session: SessionId,
        fence: Fence,
        /// The step that was granted. For a run: the local steps that were granted with it.
        grants: Vec<StepGrant>,
        /// Set for a local step of a run that has a driver. It reaches the driver as `News`.
        driver: Option<Fence>,
    },
    /// An attempt recorded progress or saved a value. This counts as a heartbeat.
    Progressed { work: Work, fence: Fence },
    LeaseEnded {
        work: Work,
        session: SessionId,
        fence: Fence,
        /// The step or undo that was attempted. `None` for a drive.
        step: Option<Name>,
    },
    /// A driver advanced its run. Left out while the driver keeps having local steps in progress.
    DriveAdvanced {
        run: RunId,
        fence: Fence,
        /// The number of local steps that are leased now.
        in_flight: u32,
    },
    /// Something happened outside of a run that has a driver. The driver receives the row as
    /// `News`.
    JournalGrew {
        run: RunId,
        session: SessionId,
        fence: Fence,
        row: Arc<JournalRow>,
    },
    /// The worker has to stop this work.
    Stop {
        work: Work,
        session: SessionId,
        fence: Fence,
        why: &'static str,
    },
    /// The worker has to say when the attempt with this fence has stopped. The request to stop it comes first.
    ConfirmStop { session: SessionId, fence: Fence },
    /// A run was cancelled or has timed out while it had no driver, so its function has not seen this. The run is as it was then.
    MissedCancel(Arc<Run>),
    /// Something in a run falls due at this time.
    Due(Timestamp),
    /// Steps wait for a limit, and the leader has to check them at this time.
    LimitWaits { limit: LimitName, at: Timestamp },
    /// The leader has to run this schedule at this time, which replaces the one before. `None` if
    /// there is nothing to run.
    ScheduleDue {
        schedule: Name,
        at: Option<Timestamp>,
    },
    /// A workflow was paused or resumed.
    WorkflowPaused { workflow: Name, is_paused: bool },
    SessionAttached {
        session: SessionId,
        queue: Name,
        workflows: Vec<(Name, Version)>,
        steps: Vec<Name>,
        slots: u32,
        protocol: Protocol,
    },
    /// This also follows each `SessionAttached` of a worker with a capacity.
    CapacityChanged(SessionId, Capacity),
    /// A session ended, or its worker has left and its leases are still to be ended.
    SessionEnded(SessionId),
    /// A request has its outcome.
    RequestSettled { run: RunId, id: RequestId },
    /// A workflow has sent a request, or wants to withdraw it.
    Outgoing(OutgoingKey),
    /// A stream of this run has another batch.
    Emitted(RunId),
    /// This run has published a view.
    Published(RunId),
    /// An attempt has failed in a way that may be due to its worker. The end of its lease follows.
    AttemptFailed(FailedLease),
    /// A run has another status.
    RunChanged {
        run: RunId,
        status: Status,
        /// What metrics need once the run has ended.
        ended: Option<EndedRun>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedLease {
    /// What needs a worker for the next attempt. For a local step, that is its run.
    pub retry: Work,
    pub step: Name,
    pub session: SessionId,
    pub fence: Fence,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndedRun {
    pub workflow: Name,
    pub duration: Millis,
    pub journal_rows: u32,
}

/// Which sessions may take a piece of work.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Needs {
    /// Sessions that registered this workflow version and support this protocol.
    Workflow(Name, Version, Protocol),
    /// Sessions that serve this queue and registered this step.
    Step { queue: Name, step: Name },
    /// The session that drives the run.
    Session(SessionId),
}
