//! Commands of workers: they attach, move runs, report attempts, and return leases.

use bytes::Bytes;

use crate::{
    entry::EntitySpec,
    ids::{
        AdvanceNo, DeliveryNo, Fence, LimitName, Name, OperationNo, PayloadId, ProcessId, Protocol,
        RunId, SessionId, StepKey, Version,
    },
    time::Millis,
    values::{
        capacity::{Capacity, Share},
        limit::LimitSpec,
        warning::Warning,
    },
};

use super::Operation;

/// A worker process registers what it can execute, for the first time or after a reconnect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attach {
    /// `None` opens a new session.
    pub session: Option<SessionId>,
    pub process: ProcessId,
    /// The worker's display name.
    pub worker: Name,
    pub queue: Name,
    pub workflows: Vec<(Name, Version)>,
    /// A description of the input of each workflow, in the same order. Empty if it is not known.
    pub shapes: Vec<String>,
    pub steps: Vec<Name>,
    /// Declared only where there is no such limit yet.
    pub limits: Vec<(LimitName, LimitSpec)>,
    /// How many steps of other workers' runs the worker executes at the same time.
    pub slots: u32,
    /// Without one, the steps of its own runs begin at once.
    pub capacity: Option<Capacity>,
    pub protocol: Protocol,
    /// Those of the workflows that are entities.
    pub entities: Vec<(Name, Version, EntitySpec)>,
    /// The name of the worker's code. Workers before release 0.6.0 have none.
    pub build: Option<Name>,
}

/// A worker gives this partition another share of its capacity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetShare {
    pub session: SessionId,
    pub share: Share,
}

/// A driver moves its run: results of finished steps, and the next operations of the workflow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advance {
    pub run: RunId,
    /// The driver's fence. It is checked before anything else.
    pub fence: Fence,
    pub number: AdvanceNo,
    /// The last delivery that the driver has seen.
    pub seen: DeliveryNo,
    /// The results of local steps. Each has a fence of its own.
    pub results: Vec<StepResult>,
    /// The next operations, in program order. Only the last one may end the run.
    pub operations: Vec<Operation>,
    /// The reply grants at most this many local steps.
    pub free_slots: u32,
    /// Set if the workflow code cannot continue on this worker.
    pub failure: Option<WorkflowFailure>,
    /// Whether the function has panicked after an effect outside of a step, which another try would repeat.
    pub has_had_effect: bool,
    /// The protocol that a worker needs to replay the journal after this Advance.
    pub protocol: Protocol,
    /// Waits whose signal or answer the workflow cannot read, each with the reason.
    pub unreadable: Vec<(OperationNo, String)>,
    /// What the workflow has left out. The operations have placeholders for it.
    pub warnings: Vec<Warning>,
    /// Further operations follow in the next Advance, so the drive goes on in any case.
    pub more: bool,
    /// The receives that the function has found in the journal and still awaits, with their names in its code.
    pub receives: Vec<(OperationNo, Vec<Name>)>,
    /// If the function folds here, the run takes the version that a new run would get.
    pub upgrades: bool,
}

/// Why workflow code cannot continue on its worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkflowFailure {
    /// The code does not match the journal that it replays.
    Diverged {
        key: StepKey,
        expected: String,
        got: String,
    },
    Panicked(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepResult {
    pub operation: OperationNo,
    pub fence: Fence,
    pub outcome: AttemptOutcome,
    /// Where the attempt has failed. Empty if its worker does not say so. Earlier releases ignore this.
    pub traceback: String,
    /// Whether the attempt has read its idempotency key, which only a step with an effect needs.
    pub has_read_key: bool,
}

/// How one attempt at a step, a probe or an undo ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptOutcome {
    Done(Bytes),
    Retryable {
        message: String,
        /// The delay that the called service requested. It replaces the delay of the retry policy.
        after: Option<Millis>,
        /// Nothing has failed: the step polls a condition that is not met yet. Earlier releases ignore this.
        not_yet: bool,
    },
    /// The step fails without a retry.
    Terminal {
        code: String,
        message: String,
    },
    /// The called service is overloaded. This closes a limit that the step names.
    Throttled {
        limit: LimitName,
        after: Millis,
        message: String,
    },
    Panicked(String),
    /// The attempt was stopped or handed back. No failure is counted.
    Stopped,
    /// The probe found that the step did not happen.
    Absent,
    /// It cannot be determined whether the step happened.
    Unsure(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub run: RunId,
    pub result: StepResult,
}

/// Progress that an attempt records. The next attempt receives it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    pub run: RunId,
    pub operation: OperationNo,
    pub fence: Fence,
    /// At most `PROGRESS_BYTES_MAX`.
    pub progress: Bytes,
}

/// An attempt saves a value, such as the id of a job that it has started elsewhere. Later attempts
/// receive it. The attempt continues only once this command is applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SaveValue {
    pub run: RunId,
    pub operation: OperationNo,
    pub fence: Fence,
    /// Counts the values that the attempt saves, so that a late repeat cannot replace a newer one.
    pub number: u32,
    /// At most `SAVED_BYTES_MAX`.
    pub value: Bytes,
}

/// An attempt adds a batch to a stream of its run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Emit {
    pub run: RunId,
    pub operation: OperationNo,
    pub fence: Fence,
    /// Counts the batches of the attempt, so that a repeat has no effect.
    pub number: u32,
    pub stream: Name,
    /// At most `INLINE_PAYLOAD_BYTES_MAX`.
    pub pieces: Bytes,
}

/// Stores a part of a payload that is too large for a command. The parts come in order, and before
/// the command that refers to the payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorePart {
    pub run: RunId,
    pub payload: PayloadId,
    /// Counted from 0.
    pub number: u32,
    /// `PART_BYTES`, or fewer in the last part.
    pub bytes: Bytes,
    /// Whether a client sends the payload. Its command comes after the parts, and may start the run.
    pub of_client: bool,
}

/// A worker hands leases back. No failure is counted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReturnLeases {
    /// Runs that the worker drives.
    pub runs: Vec<(RunId, Fence)>,
    /// Steps that it received outside of a drive.
    pub steps: Vec<(RunId, OperationNo, Fence)>,
    /// Whether the worker has begun none of these steps, and none that is still leased to it as the
    /// driver of these runs.
    pub unbegun: bool,
    /// The session of a worker that leaves. The same applies to everything else that is leased to it.
    pub rest_of: Option<SessionId>,
    /// Attempts that were told to stop, and that have done so or whose leases have expired (`StoppingAttempt`).
    pub stopped: Vec<Fence>,
}
