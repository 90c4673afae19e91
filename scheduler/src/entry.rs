//! Log entries and the commands in them, as plain data.
//!
//! A client command comes from a client, a worker or an operator. Its own ids and fences decide
//! whether it counts, whatever the epoch. A leader command comes from the leader itself and changes
//! nothing under another epoch than the one in which it was proposed.

mod deploys;
mod entities;
mod history;
mod leader_commands;
mod operations;
mod schedules;
mod worker_commands;

use bytes::Bytes;

pub use self::{
    deploys::{
        Deploy, MoveOption, MoveRun, PauseWorkflow, RampVersion, RestartPoint, RestartRun,
        RetireVersion,
    },
    entities::{
        ChangeDeadLetters, Commit, EntityRepair, EntitySpec, HandledRequest, LetterAction,
        RepairEntity, RequestSpec, SettleOutgoing, StateChange,
    },
    history::{MarkCause, RecordDurations},
    leader_commands::{
        AdmitWaiters, CollectExpiredRuns, ExpireLeases, GrantLease, Work, WorkflowCutoff,
    },
    operations::{
        ChildSpec, Fallible, MapSpec, Operation, OperationKind, RequestReply, StepSpec, TimerSpec,
        Withdrawal,
    },
    schedules::{
        ChangeSchedule, NewSchedule, PassedTime, RunSchedule, ScheduleChange, ScheduleUpdate,
    },
    worker_commands::{
        Advance, Attach, AttemptOutcome, Emit, Progress, Report, ReturnLeases, SaveValue, SetShare,
        StepResult, StorePart, WorkflowFailure,
    },
};
pub use crate::values::people::{ChangePeople, GroupRole, PeopleChange, SignIn};

// Parts of commands that also decide something are defined beside that code.
pub use crate::command_table::{CallKind, RunAction};
pub use crate::values::{
    api_keys::{KeyHash, NodeSecret, Role},
    child::ChildRefusal,
    limit::LimitSpec,
    retry_policy::{GiveUp, RetryPolicy},
    run_order::RunOrder,
    schedule::{Overlap, ScheduleSpec, ScheduledTime, Timing},
    start_overlap::StartOverlap,
    step::Certainty,
    warning::Warning,
};

use crate::{
    ids::{
        Digest, Epoch, FeatureLevel, LimitName, Name, NodeId, OperationNo, ParentSpan, RequestId,
        RunId, SessionId, Token,
    },
    time::{Millis, Timestamp},
    values::attribute::Attribute,
    values::request::Sender,
};

/// What one log index holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// A replica whose release does not support this level refuses the entry and stops.
    pub level: FeatureLevel,
    pub body: Body,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// The log index of this entry becomes the epoch.
    BecomeLeader(BecomeLeader),
    /// Commands, which are applied in order.
    Batch {
        /// The proposer's epoch. `Epoch(0)` until the proposer has applied its own `BecomeLeader`.
        epoch: Epoch,
        /// The group clock as the leader read it. `Timestamp(0)` if the entry carries no time.
        proposed_at: Timestamp,
        /// At most `COMMANDS_PER_ENTRY_MAX`.
        commands: Vec<Command>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BecomeLeader {
    pub node: NodeId,
    pub incarnation: Name,
    /// Minted at each start of the process, so that a restarted node is not mistaken for the leader
    /// that it was before.
    pub boot: Name,
    /// The lowest and the highest feature level that the node supports.
    pub levels: (FeatureLevel, FeatureLevel),
    /// The median of a quorum's wall clocks. The group clock never goes back to it, and from level `CLOCK_JUMPS` on only the
    /// first leader of an incarnation brings it forward to it. The others use `JumpClock`.
    pub anchor: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    Client(ClientCommand),
    Leader(LeaderCommand),
    /// A command of a client that has identified itself with an API key.
    Audited(Audited),
}

impl Command {
    /// The command of a client, whether it is audited or not.
    pub fn of_client(&self) -> Option<&ClientCommand> {
        match self {
            Self::Client(command) | Self::Audited(Audited { command, .. }) => Some(command),
            Self::Leader(_) => None,
        }
    }
}

/// A command whose change is recorded together with its requester.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audited {
    pub requester: Requester,
    pub command: ClientCommand,
}

/// Who has requested a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requester {
    /// The name of the API key, the subject of the client certificate, such as `CN=mia`, or a person, such as
    /// `person=mia@example.com`. No name of a key has a `=`.
    pub by: String,
    /// The network address of the client. May be empty.
    pub from: String,
}

/// What clients, workers and operators can request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientCommand {
    Start(Start),
    Signal(Signal),
    /// Answers a wait by its token.
    AnswerWait(AnswerWait),
    ChangeRun(RunAction, ChangeRun),
    RetryNow(RetryNow),
    Attach(Attach),
    Advance(Advance),
    /// The result of a step, probe or undo that a worker received outside of a drive.
    Report(Report),
    Progress(Progress),
    SaveValue(SaveValue),
    ReturnLeases(ReturnLeases),
    /// A worker leaves for good. Its leases end, and no failure is counted.
    Detach(SessionId),
    SetShare(SetShare),
    Deploy(Deploy),
    SetLimit(SetLimit),
    /// Changes nothing. For measuring the log.
    Noop(Bytes),
    CompleteStep(CompleteStep),
    SetSetting(SetSetting),
    RampVersion(RampVersion),
    RetireVersion(RetireVersion),
    MoveRun(MoveRun),
    RestartRun(RestartRun),
    ChangeKeys(KeyChange),
    /// Changes nothing. If it is audited, this text describes a change that is not a command, such
    /// as a new member.
    RecordChange(String),
    ChangeSchedule(ChangeSchedule),
    StorePart(StorePart),
    RememberCall(RememberCall),
    SendRequest(SendRequest),
    WithdrawRequest(WithdrawRequest),
    Emit(Emit),
    RepairEntity(RepairEntity),
    ChangeDeadLetters(ChangeDeadLetters),
    SettleOutgoing(SettleOutgoing),
    PauseWorkflow(PauseWorkflow),
    MarkCause(MarkCause),
}

/// Changes the list of API keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyChange {
    Create(NewKey),
    Revoke {
        name: Name,
        request: Option<RequestId>,
    },
    /// The names of keys with the times at which they were used last.
    MarkUsed(Vec<(Name, Timestamp)>),
    People(ChangePeople),
}

/// An API key that is to be created. The other fields are those of `ApiKey`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewKey {
    pub name: Name,
    pub hash: KeyHash,
    pub role: Role,
    pub workflows: Vec<Name>,
    pub queues: Vec<Name>,
    pub payloads: bool,
    pub expires: Option<Timestamp>,
    /// How long requests without a key stay allowed. Only the first key begins this time.
    pub grace: Millis,
    /// The secret of all nodes. Only that of the first key is used.
    pub node_secret: NodeSecret,
}

/// An operator states the outcome of a step or an undo.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompleteStep {
    pub run: RunId,
    pub step: StepSelector,
    pub outcome: StatedOutcome,
    /// The operator's name. May be empty.
    pub by: String,
    pub reason: String,
    pub request: RequestId,
}

/// Selects a step or an undo of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StepSelector {
    /// Must match exactly one of them.
    Name(Name),
    Entry(OperationNo),
}

impl std::fmt::Display for StepSelector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Name(name) => name.fmt(f),
            Self::Entry(entry) => write!(f, "#{entry}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StatedOutcome {
    /// The output. It is empty if the person has left it out. That of an undo is not used.
    Done(Bytes),
    Failed {
        code: String,
        message: String,
    },
}

/// Sets a value for all nodes of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetSetting {
    pub name: Name,
    /// An empty value removes the setting.
    pub value: String,
    pub request: RequestId,
    /// The number of partitions if the setting names a workflow for trouble, and otherwise 0.
    pub partitions: u32,
}

/// Remembers a call whose change no command has made, so that a repeat has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RememberCall {
    /// What was changed, such as `the removal of node 3`.
    pub name: Name,
    pub request: RequestId,
    /// The digest of the arguments.
    pub digest: Digest,
    /// The reply that a repeat gets. Only nodes read it.
    pub reply: Bytes,
}

/// What the leader does without a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaderCommand {
    GrantLease(GrantLease),
    AdmitWaiters(AdmitWaiters),
    ExpireLeases(ExpireLeases),
    /// Fires timers, timeouts, retries and scheduled starts.
    FireDue {
        /// Fires nothing that is due later, even if the group clock is ahead of this time.
        up_to: Timestamp,
        max_runs: u32,
    },
    CollectExpiredRuns(CollectExpiredRuns),
    /// Wakes a run that nothing else would move.
    Repair(RunId),
    RunSchedule(RunSchedule),
    /// Gives these limits the current declaration of their family, and deletes those of them that nothing
    /// uses. At most `LIMITS_PER_COMMAND_MAX`.
    TidyLimits(Vec<LimitName>),
    /// Moves the group clock forward to this time, which no node has measured. Ages leave this out.
    JumpClock(Timestamp),
    RecordDurations(RecordDurations),
}

/// Starts a run, or attaches to the run that has this id and the same input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Start {
    pub run: RunId,
    /// The run takes the current version of this workflow.
    pub workflow: Name,
    /// At most `INLINE_PAYLOAD_BYTES_MAX`.
    pub input: Bytes,
    /// The digest of the input as text.
    pub digest: Digest,
    /// The digest of the input's value: equal numbers have the same one, however they are written.
    /// If the run has one as well, it alone decides whether the inputs are the same.
    pub value_digest: Option<Digest>,
    /// `None` starts the run at once.
    pub at: Option<Timestamp>,
    /// The most time that the whole run may take.
    pub timeout: Option<Millis>,
    pub if_ended: IfEnded,
    /// Name, id and payload of a signal that the same command sends.
    pub signal: Option<(Name, RequestId, Bytes)>,
    pub attributes: Vec<(Name, Attribute)>,
    /// What was left out of the start.
    pub warnings: Vec<Warning>,
    pub parent: Option<ParentSpan>,
    /// Identifies a repeat of a start that may begin a new generation.
    pub request: Option<RequestId>,
    pub order: RunOrder,
}

impl Start {
    /// The ID that decides about the version during a ramp. All starts that one run may take have the same one.
    pub fn ramp_id(&self) -> RunId {
        match (&self.order.serial_key, self.order.overlap) {
            (Some(key), Some(_)) => RunId::from_stored(key.as_str()),
            _ => self.run.clone(),
        }
    }
}

/// What a start does if the id belongs to a run that has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfEnded {
    /// Attaches to that run.
    ReturnResult,
    Reject,
    NewGeneration,
    /// Begins a new generation if the run failed or timed out. Otherwise attaches to it.
    RetryFailed,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signal {
    pub run: RunId,
    pub name: Name,
    /// A repeat with the same id has no effect.
    pub id: RequestId,
    pub payload: Bytes,
}

/// Sends a message to which the function of a run replies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendRequest {
    pub run: RunId,
    pub name: Name,
    /// A repeat with the same id gets the same outcome.
    pub id: RequestId,
    pub input: Bytes,
    /// The digest of the input's value.
    pub digest: Digest,
    /// Starts the run if it is not open. It has the same run, no signal and no idempotency key.
    pub start: Option<Box<Start>>,
    /// `None` for a client. Earlier releases ignore this field and the following ones.
    pub sender: Option<Sender>,
    /// The kind of entity whose handler the caller means, if there is no start that says so.
    pub entity: Option<Name>,
    pub parent: Option<ParentSpan>,
}

/// Takes a request back, unless the function has received it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WithdrawRequest {
    pub run: RunId,
    pub id: RequestId,
    /// As in `RequestTry`.
    pub try_number: u32,
}

/// Answers the wait that has this token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnswerWait {
    pub run: RunId,
    pub token: Token,
    /// The name that the caller gave. May be empty.
    pub by: String,
    pub payload: Bytes,
    /// `None` if the payload is the answer.
    pub kind: Option<AnswerKind>,
}

/// What a wait gets instead of a payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnswerKind {
    Failure {
        code: String,
        message: String,
    },
    /// The side that will answer is alive. The wait stays open.
    Heartbeat,
}

/// The arguments of each `RunAction`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeRun {
    pub run: RunId,
    pub reason: String,
    pub request: RequestId,
    /// Only for `RunAction::Resume`.
    pub choice: Option<Choice>,
}

/// What a person says about the call for which a second try is paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// It repeats the leftover with this number.
    SameAs(u32),
    New,
}

/// Retries steps now, even those that had given up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetryNow {
    pub run: RunId,
    /// `None` selects all steps and undos that wait for a retry.
    pub step: Option<Name>,
    pub request: RequestId,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetLimit {
    pub name: LimitName,
    /// A spec without rate and concurrency removes the declaration.
    pub spec: LimitSpec,
    pub request: RequestId,
}
