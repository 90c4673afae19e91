//! Stored rows: their keys, their values, and the traits through which the core reads and writes them.
//!
//! Crate `codec` turns keys and values into bytes. Encoded keys sort in the same order as `Key`. Rows of older
//! releases have the same format with fewer fields, and `codec/src/values.rs` has the defaults of the others.

use std::{cmp::Reverse, collections::BTreeMap, fmt, ops::Bound, sync::Arc};

use bytes::Bytes;

use crate::{
    entry::CallKind,
    ids::{
        BatchPlace, Digest, Fence, Generation, LimitName, LogIndex, Name, OperationNo, PayloadId,
        RequestId, RunId, Seq, SessionId, Ticket, Token, Version,
    },
    reply::{JournalRow, Status},
    time::Timestamp,
    trouble::NoticePace,
    values::{
        api_keys::ApiKeys,
        attribute::Attribute,
        audit::AuditRecord,
        build::{Build, Rollout},
        cause_mark::CauseMark,
        cluster_call::{ClusterCall, ClusterPart, Day},
        durations::{Span, WorkflowDurations},
        ended_runs::EndedRuns,
        failed_attempt::FailedAttempt,
        leftover::Leftover,
        limit::Limit,
        request::{RequestInput, RequestNumbers, RequestRecord, SettledRequest},
        run::{
            BufferedSignal, Call, CallNumbers, EarlierGeneration, FinishedRun, NumberedCall,
            NumberedSignal, PartitionRow, Question, Run, Session, SignalNumbers, VersionRow,
            Workflow,
        },
        schedule::Schedule,
        start_overlap::MergedStart,
        stopping_attempt::StoppingAttempt,
        streams::{Batch, Streams},
    },
    values::{
        dead_letter::{DeadLetter, LetterSender, RetrySweep},
        entity::Sweep,
        loss::{LossCounts, Losses},
        named_key::KeyName,
        outgoing::{OutgoingKey, OutgoingRequest},
    },
};

/// The key of a row. The order of the variants is the order of their stored numbers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key {
    Partition,
    /// A run that has not ended.
    Run(RunId),
    /// A run that has ended.
    Finished(RunId),
    /// The input of a run.
    Input(RunId, Generation),
    Journal(RunId, Generation, Seq),
    /// A buffered signal. The ticket keeps the order of arrival.
    Signal(RunId, Name, Ticket),
    /// The id of a signal that was accepted. A repeat has no effect.
    ReceivedSignal(RunId, RequestId),
    /// The newest value that a run published under a name.
    View(RunId, Name),
    Session(SessionId),
    Limit(LimitName),
    Workflow(Name),
    Version(Name, Version),
    /// Index of runs, the newest first.
    ByClass(StatusClass, NewestFirst, RunId),
    /// Index of runs, the newest first.
    ByWorkflow(Name, Version, NewestFirst, RunId),
    /// Index of runs, the newest first.
    ByTime(NewestFirst, RunId),
    /// Index of the runs that have ended, the earliest end first.
    ByEnd(RetentionClass, Timestamp, RunId),
    /// Leads from a token to its wait.
    Token(Token),
    /// Index of the open waits that people are expected to answer, the oldest first.
    OpenQuestion(Timestamp, RunId, OperationNo),
    /// Index of runs, the newest first.
    ByAttribute(Name, Attribute, NewestFirst, RunId),
    /// A call that started or changed a run.
    Call(RunId, RequestId, CallKind),
    /// A setting of the whole cluster.
    Setting(Name),
    /// All API keys. Only the first partition has this row.
    ApiKeys,
    /// A change of the cluster, or of a run by hand, the newest first.
    Audit(NewestFirst, CommandPosition),
    /// A change of this run, the oldest first.
    AuditOfRun(RunId, CommandPosition),
    Schedule(Name),
    /// Index of the children of a run, the newest first.
    ByParent(RunId, NewestFirst, RunId),
    /// A child that has completed, as it was before, in case that its parent fails and it has to undo its steps. The key
    /// has the operation of the parent, the newest first.
    UndoableChild(RunId, Generation, Reverse<OperationNo>),
    /// A payload whose parts are stored, at least some of them.
    LargePayload(RunId, PayloadId),
    /// A part of a large payload.
    Part(RunId, PayloadId, u32),
    /// Index of the runs for which clients have stored parts, the earliest first. The commands may still follow.
    EarlyParts(Timestamp, RunId),
    /// A call that changed a part of the cluster on this day.
    ClusterCall(Day, ClusterPart, RequestId, CallKind),
    /// The number of these calls.
    ClusterCallCount(Day, ClusterPart),
    /// Which numbers the calls of a run have.
    CallNumbers(RunId),
    /// Leads from a number to its call.
    NumberedCall(RunId, u32),
    /// Takes the place of `ByEnd` for a run that is kept longer than those of some other workflow. So the runs that expire
    /// next are at the start of each index.
    ByWorkflowEnd(RetentionClass, Name, Timestamp, RunId),
    /// The digest of the ID of a run that a person has deleted. It is in `ByWorkflowEnd` like an ID.
    Deleted(RunId),
    /// An attempt that has failed. The number only distinguishes the rows of a generation.
    FailedAttempt(RunId, Generation, u32),
    /// The generation before the last restart of a run.
    EarlierGeneration(RunId),
    /// Takes the place of `ReceivedSignal` once a run has very many of those. It expires.
    RecentSignal(RunId, Generation, RequestId),
    /// Which numbers the recent signals of a run have.
    SignalNumbers(RunId),
    /// Leads from a number to its recent signal.
    NumberedSignal(RunId, u64),
    /// An attempt that has lost the lease with this fence, and keeps its places at limits until it has stopped.
    StoppingAttempt(Fence),
    /// The runs of a workflow that have ended in this minute of the day.
    EndedRuns(u32, Name),
    /// A request that is open, or that has had its outcome for less than a day.
    Request(RunId, RequestId),
    /// The input of an open request. The row of the run has its number.
    OpenRequest(RunId, u64),
    /// Which numbers the settled requests of a run have.
    RequestNumbers(RunId),
    /// Leads from a number to its settled request.
    SettledRequest(RunId, u64),
    /// Which streams a run has.
    Streams(RunId),
    Batch(RunId, Generation, Name, BatchPlace),
    /// A part of the state of an entity.
    State(RunId, u32),
    /// The workflows whose entities are getting another version. There is no row if there are none.
    Sweeps,
    /// A request that a workflow has sent, and whose outcome it has not got yet.
    Outgoing(OutgoingKey),
    /// How often the step with this named key was undone, in all generations of a run.
    KeyRound(RunId, KeyName),
    /// An item that a run has collected, until it begins.
    Item(RunId, u32),
    /// Leads from the ID of a start to the run that has taken it.
    MergedStart(RunId),
    /// Leads from a run and a number to the ID of a start that it has taken.
    NumberedStart(RunId, u64),
    /// An item that the first run has collected about the trouble of the second one.
    Notice(RunId, RunId, u32),
    /// When the last notices about the runs of this workflow were due.
    NoticePace(Name),
    /// The number of partitions, once a workflow for trouble was named.
    PartitionCount,
    /// The dead letters of an entity, in the order of their first arrival.
    DeadLetter(RunId, BatchPlace),
    /// The first run has dead letters that the second one has sent.
    LetterSender(RunId, RunId),
    /// There is no row unless a sweep is in progress.
    RetrySweep,
    Losses(RunId),
    LossCounts(Name),
    /// Index of the dead letters that expire, the earliest first.
    LetterExpiry(Timestamp, RunId, BatchPlace),
    /// The same for `Losses`.
    LossExpiry(Timestamp, RunId),
    /// Index of the requests for later, by their senders and by their targets.
    Delayed(RunId, OutgoingKey),
    /// From here on, the requests of release 0.4.0 are missing in that index.
    UnindexedFrom,
    /// What earlier tries of a run or of one of its requests have left, by name and in order. A run has `Leftover::no_request`.
    Leftover(RunId, RequestId, Name, u32),
    /// A build by its arrival, its queue and its name.
    Build(Timestamp, Name, Name),
    /// When new runs of a workflow have begun to take which version, the earliest first.
    Rollouts(Name),
    /// The marked causes of the errors of a workflow, the earliest mark first.
    CauseMarks(Name),
    /// The durations of a workflow in this slot of a span.
    Durations(Name, Span, u32),
    /// The last log entry whose durations are recorded.
    DurationsUpTo,
}

/// For errors, which get into logs: without the value of an attribute.
impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ByAttribute(name, _, _, run) => write!(f, "ByAttribute({name}, {run})"),
            other => fmt::Debug::fmt(other, f),
        }
    }
}

/// The log index of an entry, and the number of a command in it.
pub type CommandPosition = (u64, u32);

/// What is kept of a run that has ended. Each class has a retention period of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RetentionClass {
    /// All data of a completed run.
    Completed = 1,
    /// All data of any other run.
    Failed = 2,
    /// Id and status alone, so that a late repeat of the start does not begin a new run.
    Id = 3,
    /// All data of a completed child, as long as its parent has data. It never expires by itself.
    WithParent = 4,
}

/// A timestamp that sorts the newest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NewestFirst(u64);

impl NewestFirst {
    pub const fn from_time(time: Timestamp) -> Self {
        Self(u64::MAX - time.0)
    }
    pub const fn time(self) -> Timestamp {
        Timestamp(u64::MAX - self.0)
    }
    /// The number that a key stores.
    pub const fn number(self) -> u64 {
        self.0
    }
    pub const fn from_number(number: u64) -> Self {
        Self(number)
    }
}

/// Groups statuses that change often, so that a plain step writes no index row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum StatusClass {
    /// Scheduled, ready, running or waiting.
    Live = 1,
    Paused = 2,
    Quarantined = 3,
    Undoing = 4,
    Completed = 5,
    Failed = 6,
    Cancelled = 7,
    Terminated = 8,
    TimedOut = 9,
    /// No status, but runs that are also in `Live` or `Undoing` (`Run::is_indexed_as_retrying`).
    Retrying = 10,
    /// No status, but runs that have dead letters.
    DeadLetters = 11,
    /// No status, but runs that have only other losses.
    Losses = 12,
}

impl From<Status> for StatusClass {
    fn from(status: Status) -> Self {
        match status {
            Status::Scheduled | Status::Ready | Status::Running | Status::Waiting => Self::Live,
            Status::Paused => Self::Paused,
            Status::Quarantined => Self::Quarantined,
            Status::Undoing => Self::Undoing,
            Status::Completed => Self::Completed,
            Status::Failed => Self::Failed,
            Status::Cancelled => Self::Cancelled,
            Status::Terminated => Self::Terminated,
            Status::TimedOut => Self::TimedOut,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Row {
    Partition(PartitionRow),
    Run(Arc<Run>),
    UndoableChild(Arc<Run>),
    Finished(Arc<FinishedRun>),
    /// Under `Key::Input`, `Key::View`, `Key::Setting`, `Key::Part`, `Key::State`, `Key::Item` and `Key::Notice`.
    Bytes(Bytes),
    Journal(Arc<JournalRow>),
    Signal(BufferedSignal),
    /// Under keys that say everything: the indexes, `Key::LargePayload`, and `Key::ReceivedSignal` of the
    /// first release.
    Mark,
    Session(Arc<Session>),
    Limit(Limit),
    Workflow(Workflow),
    Version(Arc<VersionRow>),
    /// Under `Key::Token`.
    Question(Arc<Question>),
    Call(Call),
    /// Under `Key::ReceivedSignal` and `Key::RecentSignal`: the digest of the payload.
    SignalDigest(Digest),
    ApiKeys(Arc<ApiKeys>),
    /// Under `Key::Audit` and `Key::AuditOfRun`.
    Audit(AuditRecord),
    Schedule(Arc<Schedule>),
    ClusterCall(ClusterCall),
    /// Under `Key::ClusterCallCount`, `Key::KeyRound` and `Key::PartitionCount`.
    Count(u32),
    CallNumbers(CallNumbers),
    NumberedCall(NumberedCall),
    /// How the run had ended.
    Deleted(Status),
    FailedAttempt(Arc<FailedAttempt>),
    EarlierGeneration(EarlierGeneration),
    SignalNumbers(SignalNumbers),
    NumberedSignal(NumberedSignal),
    StoppingAttempt(StoppingAttempt),
    EndedRuns(EndedRuns),
    Request(Arc<RequestRecord>),
    OpenRequest(RequestInput),
    RequestNumbers(RequestNumbers),
    SettledRequest(SettledRequest),
    Streams(Arc<Streams>),
    Batch(Batch),
    Sweeps(Vec<Sweep>),
    Outgoing(Arc<OutgoingRequest>),
    MergedStart(MergedStart),
    NumberedStart(RunId),
    NoticePace(NoticePace),
    DeadLetter(Arc<DeadLetter>),
    LetterSender(LetterSender),
    RetrySweep(RetrySweep),
    Losses(Arc<Losses>),
    LossCounts(Arc<LossCounts>),
    UnindexedFrom(OutgoingKey),
    Leftover(Arc<Leftover>),
    Build(Arc<Build>),
    Rollouts(Vec<Rollout>),
    CauseMarks(Vec<CauseMark>),
    Durations(Arc<WorkflowDurations>),
    DurationsUpTo(LogIndex),
}

/// This replica cannot continue: it cannot decode a row, or does not know a command or a level.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("this replica cannot apply: {0}")]
pub struct Fault(pub String);

/// A range of keys of one kind: where it starts, and how many leading parts all of its keys share.
///
/// The shared parts bound the range. A scan that had to find the end by itself would pass all
/// deleted rows behind the last one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    start: Key,
    excludes_start: bool,
    depth: PrefixDepth,
}

/// How much the keys of a range have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrefixDepth {
    Kind,
    /// The kind and the first part.
    One,
    /// The kind and the first two parts.
    Two,
}

impl KeyRange {
    pub fn starting_at(start: Key, depth: PrefixDepth) -> Self {
        Self {
            start,
            excludes_start: false,
            depth,
        }
    }
    /// Starts after this key.
    pub fn after(start: Key, depth: PrefixDepth) -> Self {
        Self {
            start,
            excludes_start: true,
            depth,
        }
    }
    pub fn start(&self) -> Bound<&Key> {
        if self.excludes_start {
            Bound::Excluded(&self.start)
        } else {
            Bound::Included(&self.start)
        }
    }
    /// A key whose first parts all keys of the range share, and how many parts these are.
    pub fn prefix(&self) -> (&Key, PrefixDepth) {
        (&self.start, self.depth)
    }
    /// Whether the range has not ended at this key, which must not lie before its start.
    #[expect(clippy::too_many_lines, reason = "one arm for each kind of key")]
    pub fn reaches(&self, key: &Key) -> bool {
        let (same_first, same_second) = match (&self.start, key) {
            (Key::Partition, Key::Partition) => (true, true),
            (Key::Run(a), Key::Run(b))
            | (Key::Finished(a), Key::Finished(b))
            | (Key::EarlierGeneration(a), Key::EarlierGeneration(b))
            | (Key::Deleted(a), Key::Deleted(b)) => (a == b, true),
            (Key::Input(a, x), Key::Input(b, y)) => (a == b, x == y),
            (Key::Journal(a, x, _), Key::Journal(b, y, _)) => (a == b, x == y),
            (Key::Signal(a, x, _), Key::Signal(b, y, _)) => (a == b, x == y),
            (Key::ReceivedSignal(a, x), Key::ReceivedSignal(b, y)) => (a == b, x == y),
            (Key::View(a, x), Key::View(b, y)) => (a == b, x == y),
            (Key::Session(a), Key::Session(b)) => (a == b, true),
            (Key::Limit(a), Key::Limit(b)) => (a == b, true),
            (Key::Workflow(a), Key::Workflow(b)) => (a == b, true),
            (Key::Version(a, x), Key::Version(b, y)) => (a == b, x == y),
            (Key::ByClass(a, x, _), Key::ByClass(b, y, _)) => (a == b, x == y),
            (Key::ByWorkflow(a, x, ..), Key::ByWorkflow(b, y, ..)) => (a == b, x == y),
            (Key::ByTime(a, x), Key::ByTime(b, y)) => (a == b, x == y),
            (Key::ByEnd(a, x, _), Key::ByEnd(b, y, _)) => (a == b, x == y),
            (Key::Token(a), Key::Token(b)) => (a == b, true),
            (Key::OpenQuestion(a, x, _), Key::OpenQuestion(b, y, _)) => (a == b, x == y),
            (Key::ByAttribute(a, x, ..), Key::ByAttribute(b, y, ..)) => (a == b, x == y),
            (Key::Call(a, x, _), Key::Call(b, y, _)) => (a == b, x == y),
            (Key::Setting(a), Key::Setting(b)) => (a == b, true),
            (Key::ApiKeys, Key::ApiKeys) => (true, true),
            (Key::Audit(a, x), Key::Audit(b, y)) => (a == b, x == y),
            (Key::AuditOfRun(a, x), Key::AuditOfRun(b, y)) => (a == b, x == y),
            (Key::Schedule(a), Key::Schedule(b)) => (a == b, true),
            (Key::ByParent(a, x, _), Key::ByParent(b, y, _)) => (a == b, x == y),
            (Key::UndoableChild(a, x, _), Key::UndoableChild(b, y, _)) => (a == b, x == y),
            (Key::LargePayload(a, x), Key::LargePayload(b, y)) => (a == b, x == y),
            (Key::Part(a, x, _), Key::Part(b, y, _)) => (a == b, x == y),
            (Key::EarlyParts(a, x), Key::EarlyParts(b, y)) => (a == b, x == y),
            (Key::ClusterCall(a, x, ..), Key::ClusterCall(b, y, ..)) => (a == b, x == y),
            (Key::ClusterCallCount(a, x), Key::ClusterCallCount(b, y)) => (a == b, x == y),
            (Key::CallNumbers(a), Key::CallNumbers(b)) => (a == b, true),
            (Key::NumberedCall(a, x), Key::NumberedCall(b, y)) => (a == b, x == y),
            (Key::ByWorkflowEnd(a, x, ..), Key::ByWorkflowEnd(b, y, ..)) => (a == b, x == y),
            (Key::FailedAttempt(a, x, _), Key::FailedAttempt(b, y, _)) => (a == b, x == y),
            (Key::RecentSignal(a, x, _), Key::RecentSignal(b, y, _)) => (a == b, x == y),
            (Key::SignalNumbers(a), Key::SignalNumbers(b)) => (a == b, true),
            (Key::NumberedSignal(a, x), Key::NumberedSignal(b, y)) => (a == b, x == y),
            (Key::StoppingAttempt(a), Key::StoppingAttempt(b)) => (a == b, true),
            (Key::EndedRuns(a, x), Key::EndedRuns(b, y)) => (a == b, x == y),
            (Key::Request(a, x), Key::Request(b, y)) => (a == b, x == y),
            (Key::OpenRequest(a, x), Key::OpenRequest(b, y)) => (a == b, x == y),
            (Key::RequestNumbers(a), Key::RequestNumbers(b)) => (a == b, true),
            (Key::SettledRequest(a, x), Key::SettledRequest(b, y)) => (a == b, x == y),
            (Key::Streams(a), Key::Streams(b)) => (a == b, true),
            (Key::Batch(a, x, ..), Key::Batch(b, y, ..)) => (a == b, x == y),
            (Key::State(a, x), Key::State(b, y)) => (a == b, x == y),
            (Key::Sweeps, Key::Sweeps) => (true, true),
            (Key::Outgoing(a), Key::Outgoing(b)) => (a == b, true),
            (Key::KeyRound(a, x), Key::KeyRound(b, y)) => (a == b, x == y),
            (Key::Item(a, x), Key::Item(b, y)) => (a == b, x == y),
            (Key::MergedStart(a), Key::MergedStart(b)) => (a == b, true),
            (Key::NumberedStart(a, x), Key::NumberedStart(b, y)) => (a == b, x == y),
            (Key::Notice(a, x, _), Key::Notice(b, y, _)) => (a == b, x == y),
            (Key::NoticePace(a), Key::NoticePace(b)) => (a == b, true),
            (Key::PartitionCount, Key::PartitionCount) => (true, true),
            (Key::DeadLetter(a, x), Key::DeadLetter(b, y)) => (a == b, x == y),
            (Key::LetterSender(a, x), Key::LetterSender(b, y)) => (a == b, x == y),
            (Key::RetrySweep, Key::RetrySweep) => (true, true),
            (Key::Losses(a), Key::Losses(b)) => (a == b, true),
            (Key::LossCounts(a), Key::LossCounts(b)) => (a == b, true),
            (Key::LetterExpiry(a, x, _), Key::LetterExpiry(b, y, _)) => (a == b, x == y),
            (Key::LossExpiry(a, x), Key::LossExpiry(b, y)) => (a == b, x == y),
            (Key::Delayed(a, x), Key::Delayed(b, y)) => (a == b, x == y),
            (Key::UnindexedFrom, Key::UnindexedFrom) => (true, true),
            (Key::Leftover(a, x, ..), Key::Leftover(b, y, ..)) => (a == b, x == y),
            (Key::Build(a, x, _), Key::Build(b, y, _)) => (a == b, x == y),
            (Key::Rollouts(a), Key::Rollouts(b)) => (a == b, true),
            (Key::CauseMarks(a), Key::CauseMarks(b)) => (a == b, true),
            (Key::Durations(a, x, _), Key::Durations(b, y, _)) => (a == b, x == y),
            (Key::DurationsUpTo, Key::DurationsUpTo) => (true, true),
            _ => return false, // of another kind
        };
        match self.depth {
            PrefixDepth::Kind => true,
            PrefixDepth::One => same_first,
            PrefixDepth::Two => same_first && same_second,
        }
    }
}

pub trait ReadRows {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault>;

    /// Calls `each` for the rows of a range in key order, until it returns false.
    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault>;
}

pub trait Rows: ReadRows {
    fn put(&mut self, key: Key, row: Row);
    /// Does nothing if there is no such row.
    fn delete(&mut self, key: Key);
}

/// Rows in memory alone, for tests, simulations and copies of runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemRows(BTreeMap<Key, Row>);

impl MemRows {
    /// Returns all rows in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&Key, &Row)> {
        self.0.iter()
    }

    /// Returns the rows in key order, beginning with `from`.
    pub fn iter_from(&self, from: &Key) -> impl Iterator<Item = (&Key, &Row)> {
        self.0
            .range::<Key, _>((Bound::Included(from), Bound::Unbounded))
    }

    /// What a snapshot carries to another replica, or to the same one after a restart.
    #[must_use]
    pub fn snapshot(&self) -> Self {
        self.clone()
    }
}

impl ReadRows for MemRows {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        Ok(self.0.get(key).cloned())
    }
    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        let rows = self.0.range::<Key, _>((range.start(), Bound::Unbounded));
        for (key, row) in rows.take_while(|(key, _)| range.reaches(key)) {
            if !each(key.clone(), row.clone()) {
                break;
            }
        }
        Ok(())
    }
}

impl Rows for MemRows {
    fn put(&mut self, key: Key, row: Row) {
        self.0.insert(key, row);
    }
    fn delete(&mut self, key: Key) {
        self.0.remove(&key);
    }
}

macro_rules! typed {
    ($($name:ident($($arg:ident: $ty:ty),*) -> $row:ident($of:ty) = $key:expr;)*) => {
        /// Reads with the value's type. A key that holds another type is a `Fault`.
        pub trait TypedRows: ReadRows { $(
            fn $name(&self, $($arg: $ty),*) -> Result<Option<$of>, Fault> {
                let key = $key;
                match self.get(&key)? {
                    None => Ok(None),
                    Some(Row::$row(row)) => Ok(Some(row)),
                    Some(_) => Err(Fault(format!("row {key} has the wrong kind of value"))),
                }
            }
        )* }
        impl<R: ReadRows + ?Sized> TypedRows for R {}
    };
}
typed! {
    partition() -> Partition(PartitionRow) = Key::Partition;
    run(id: &RunId) -> Run(Arc<Run>) = Key::Run(id.clone());
    finished(id: &RunId) -> Finished(Arc<FinishedRun>) = Key::Finished(id.clone());
    deleted(digest: &RunId) -> Deleted(Status) = Key::Deleted(digest.clone());
    earlier_generation(id: &RunId) -> EarlierGeneration(EarlierGeneration) = Key::EarlierGeneration(id.clone());
    failed_attempt(id: &RunId, generation: Generation, number: u32) -> FailedAttempt(Arc<FailedAttempt>)
        = Key::FailedAttempt(id.clone(), generation, number);
    input(id: &RunId, generation: Generation) -> Bytes(Bytes) = Key::Input(id.clone(), generation);
    journal_row(id: &RunId, generation: Generation, seq: Seq) -> Journal(Arc<JournalRow>)
        = Key::Journal(id.clone(), generation, seq);
    view(id: &RunId, name: &Name) -> Bytes(Bytes) = Key::View(id.clone(), name.clone());
    session(id: SessionId) -> Session(Arc<Session>) = Key::Session(id);
    limit(name: &LimitName) -> Limit(Limit) = Key::Limit(name.clone());
    workflow(name: &Name) -> Workflow(Workflow) = Key::Workflow(name.clone());
    version(name: &Name, version: Version) -> Version(Arc<VersionRow>)
        = Key::Version(name.clone(), version);
    question(token: Token) -> Question(Arc<Question>) = Key::Token(token);
    call(run: &RunId, request: &RequestId, kind: CallKind) -> Call(Call)
        = Key::Call(run.clone(), request.clone(), kind);
    call_numbers(run: &RunId) -> CallNumbers(CallNumbers) = Key::CallNumbers(run.clone());
    numbered_call(run: &RunId, number: u32) -> NumberedCall(NumberedCall)
        = Key::NumberedCall(run.clone(), number);
    received_signal(run: &RunId, identity: &RequestId) -> SignalDigest(Digest)
        = Key::ReceivedSignal(run.clone(), identity.clone());
    recent_signal(run: &RunId, generation: Generation, identity: &RequestId) -> SignalDigest(Digest)
        = Key::RecentSignal(run.clone(), generation, identity.clone());
    signal_numbers(run: &RunId) -> SignalNumbers(SignalNumbers) = Key::SignalNumbers(run.clone());
    numbered_signal(run: &RunId, number: u64) -> NumberedSignal(NumberedSignal)
        = Key::NumberedSignal(run.clone(), number);
    request(run: &RunId, id: &RequestId) -> Request(Arc<RequestRecord>) = Key::Request(run.clone(), id.clone());
    open_request(run: &RunId, number: u64) -> OpenRequest(RequestInput) = Key::OpenRequest(run.clone(), number);
    request_numbers(run: &RunId) -> RequestNumbers(RequestNumbers) = Key::RequestNumbers(run.clone());
    settled_request(run: &RunId, number: u64) -> SettledRequest(SettledRequest)
        = Key::SettledRequest(run.clone(), number);
    state(run: &RunId, part: u32) -> Bytes(Bytes) = Key::State(run.clone(), part);
    merged_start(id: &RunId) -> MergedStart(MergedStart) = Key::MergedStart(id.clone());
    numbered_start(run: &RunId, number: u64) -> NumberedStart(RunId) = Key::NumberedStart(run.clone(), number);
    notice_pace(workflow: &Name) -> NoticePace(NoticePace) = Key::NoticePace(workflow.clone());
    partition_count() -> Count(u32) = Key::PartitionCount;
    dead_letter(run: &RunId, place: BatchPlace) -> DeadLetter(Arc<DeadLetter>) = Key::DeadLetter(run.clone(), place);
    letter_sender(run: &RunId, sender: &RunId) -> LetterSender(LetterSender) = Key::LetterSender(run.clone(), sender.clone());
    retry_sweep() -> RetrySweep(RetrySweep) = Key::RetrySweep;
    losses(run: &RunId) -> Losses(Arc<Losses>) = Key::Losses(run.clone());
    loss_counts(workflow: &Name) -> LossCounts(Arc<LossCounts>) = Key::LossCounts(workflow.clone());
    unindexed_from() -> UnindexedFrom(OutgoingKey) = Key::UnindexedFrom;
    rollouts(workflow: &Name) -> Rollouts(Vec<Rollout>) = Key::Rollouts(workflow.clone());
    cause_marks(workflow: &Name) -> CauseMarks(Vec<CauseMark>) = Key::CauseMarks(workflow.clone());
    durations(workflow: &Name, span: Span, slot: u32) -> Durations(Arc<WorkflowDurations>)
        = Key::Durations(workflow.clone(), span, slot);
    durations_up_to() -> DurationsUpTo(LogIndex) = Key::DurationsUpTo;
    sweeps() -> Sweeps(Vec<Sweep>) = Key::Sweeps;
    outgoing(key: OutgoingKey) -> Outgoing(Arc<OutgoingRequest>) = Key::Outgoing(key);
    key_round(run: &RunId, name: KeyName) -> Count(u32) = Key::KeyRound(run.clone(), name);
    streams(run: &RunId) -> Streams(Arc<Streams>) = Key::Streams(run.clone());
    stopping_attempt(fence: Fence) -> StoppingAttempt(StoppingAttempt) = Key::StoppingAttempt(fence);
    ended_runs(minute: u32, workflow: &Name) -> EndedRuns(EndedRuns) = Key::EndedRuns(minute, workflow.clone());
    undoable_child(parent: &RunId, generation: Generation, operation: OperationNo) -> UndoableChild(Arc<Run>)
        = Key::UndoableChild(parent.clone(), generation, Reverse(operation));
    setting(name: &Name) -> Bytes(Bytes) = Key::Setting(name.clone());
    api_keys() -> ApiKeys(Arc<ApiKeys>) = Key::ApiKeys;
    schedule(name: &Name) -> Schedule(Arc<Schedule>) = Key::Schedule(name.clone());
    part(id: &RunId, payload: PayloadId, number: u32) -> Bytes(Bytes)
        = Key::Part(id.clone(), payload, number);
    cluster_call(day: Day, part: &ClusterPart, request: &RequestId, kind: CallKind)
        -> ClusterCall(ClusterCall)
        = Key::ClusterCall(day, part.clone(), request.clone(), kind);
    cluster_call_count(day: Day, part: &ClusterPart) -> Count(u32)
        = Key::ClusterCallCount(day, part.clone());
}
