//! A run that has not ended: its state, its open operations, its leases, and what will wake it.
//!
//! At most one driver's lease is live per run. A run ends only when no step is leased and no undo
//! is left. Until then something must be able to wake it (`Run::wake_source`). Indexes, counters
//! and deadlines follow from a run's row, and no command writes them by hand (`index_rows` and
//! `memory_indexes`).

mod calls;
mod failing_steps;
mod finished_run;
mod folded_journal;
mod items;
mod partition;
mod session;
mod signals;
mod wake_sources;
mod workflow;

use std::sync::Arc;

use litemap::LiteMap;

use crate::{
    bounds,
    entry::{Fallible, OperationKind},
    entry::{Operation, Work},
    ids::{
        AdvanceNo, DeliveryNo, Digest, Fence, Generation, Name, OperationNo, ParentSpan, ProcessId,
        Protocol, RequestId, RunId, Seq, SessionId, StepKey, Token, Version,
    },
    reply::{Advanced, End, Status},
    time::{Millis, Timestamp},
    values::{
        attribute::Attributes,
        child::{ChildrenToEnd, ParentRun},
        map::Map,
        run_order::{RunOrder, SerialPlace},
        step::{AttemptState, Attempts, PendingUndo, Step},
        warning::Warning,
    },
};

pub use calls::{Call, CallNumbers, NumberedCall};
pub use failing_steps::FailedStep;
pub use finished_run::{
    EarlierGeneration, FinishedRun, KeptOperations, KeySource, RestartData, UnansweredStep,
};
pub use folded_journal::FoldedJournal;
pub use partition::PartitionRow;
pub use session::Session;
pub use signals::{BufferedSignal, NumberedSignal, Question, SignalNumbers};
pub use wake_sources::{LeaseTarget, LimitWaiter, LiveLease, ReadyWork, WakeSource};
pub use workflow::{Failures, Ramp, VersionRow, Workflow};

/// A sorted vector, because most runs have few open operations and every command looks through them.
pub type OpenOperations = LiteMap<OperationNo, OpenOperation>;

/// An open run, which is one that has not ended. `FinishedRun` takes its place at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub id: RunId,
    pub generation: Generation,
    pub workflow: Name,
    /// Fixed when the run starts. Only `MoveRun` changes it.
    pub version: Version,
    /// The queue of the last driver, where undos and probes wait. Before the first one, it is that of the
    /// version.
    pub queue: Name,
    /// The same as in `Start`, like the next field.
    pub digest: Digest,
    pub value_digest: Option<Digest>,
    pub started: Timestamp,
    /// When the whole run times out.
    pub due: Option<Timestamp>,
    /// The most time that the whole run may take. `None` also if it began below level `RELEASE_0_1_1`.
    pub timeout: Option<Millis>,
    pub mode: Mode,
    /// When the run began to wait for a driver. A pause does not reset it.
    pub ready_since: Option<Timestamp>,
    pub drive: Option<DriverLease>,
    /// The newest driver's fence. An Advance under an older one is stale.
    pub newest_fence: Option<Fence>,
    pub next_operation: OperationNo,
    pub next_seq: Seq,
    /// The size of the journal in the memory of a worker. Rows from before level `RELEASE_0_1_1` do not count.
    pub journal_bytes: u64,
    /// The number of the newest delivery, maybe to an earlier driver. 0 after a row that was written while there was no
    /// driver, and below level `RELEASE_0_1_1`.
    pub last_delivery: DeliveryNo,
    pub folded: FoldedJournal,
    /// Steps, timers and waits. The items of maps that are in progress are steps as well.
    pub open: OpenOperations,
    /// Sorted by operation.
    pub maps: Vec<Map>,
    /// Sorted by operation.
    pub undos: Vec<PendingUndo>,
    pub last_advance: Option<LastAdvance>,
    pub cached: Option<CachedWorkflow>,
    /// Worker processes that died while they had this run. A completed step clears the list.
    pub suspects: Vec<ProcessId>,
    /// The workers whose code could not replay the journal. They do not get the run again before it has completed a step,
    /// or a person has resumed it.
    pub refused_by: Vec<SessionId>,
    /// The row of the journal that says why the last of these workers could not replay it. `None` below level `RELEASE_0_3_0`.
    pub diverged_at: Option<Seq>,
    /// Some of the steps that have failed for good, the newest first. Empty below level `RELEASE_0_2_0`.
    pub failed_steps: Vec<FailedStep>,
    /// Panics of the workflow code in a row.
    pub panics: u32,
    /// Changes that the first release remembers here. Later releases use rows of their own
    /// (`commands::idempotency`).
    pub requests: Vec<RequestId>,
    /// The fences of the newest reports that were accepted, at most `REPORTS_REMEMBERED_MAX`.
    pub reports: Vec<Fence>,
    /// The number of buffered signals, and the sum of their bytes.
    pub buffered: (u32, u64),
    /// How many signals have a row under `Key::ReceivedSignal`. Those from before level `RELEASE_0_3_0` do not count.
    pub lasting_signals: u32,
    /// The newest answers of people, at most `ANSWERS_SHOWN_MAX`.
    pub answers: Vec<Answer>,
    pub attributes: Attributes,
    /// At most `WARNINGS_PER_RUN_MAX`. The end of the run may add as many about unread signals.
    pub warnings: Vec<Warning>,
    pub parent: Option<ParentSpan>,
    /// The protocol that a worker needs to replay the journal.
    pub protocol: Protocol,
    /// Whether workers withdraw what the function drops after a race. The first driver decides it, so that open runs
    /// go on as they have begun.
    pub withdraws_dropped: bool,
    /// What a restart has kept from earlier generations, sorted by operation.
    pub kept: Vec<KeptOperations>,
    /// Steps of earlier generations that keep their idempotency keys.
    pub unanswered: Vec<UnansweredStep>,
    /// How many numbers this generation has used for `Key::FailedAttempt`.
    pub failure_rows: u32,
    /// Set for a child.
    pub parent_run: Option<ParentRun>,
    /// The number of attached children that have not ended. An index has their ids
    /// (`Key::ByParent`), so that the row stays small.
    pub open_children: u32,
    /// The number of those that the workflow does not await any more. Requested undos begin after them.
    pub withdrawn_children: u32,
    /// Whether attached children have completed whose steps can be undone (`Key::UndoableChild`).
    pub has_undoable_children: bool,
    /// Set while the run is ending, until the end of each attached child has been requested. The same applies to the
    /// children that an undo concerns although the run has folded since.
    pub children_to_end: Option<ChildrenToEnd>,
    /// The same as in `Start`.
    pub order: RunOrder,
    /// `None` without a serial key, and until the start time has come.
    pub serial_place: Option<SerialPlace>,
}

/// An answer that was given with a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    pub signal: Name,
    /// The name that the caller gave. May be empty.
    pub by: String,
    pub at: Timestamp,
    /// The digest of the payload, to recognize a repeat.
    pub digest: Digest,
    /// The token, if a fold has dropped the wait from the journal. It is deleted together with this answer.
    pub folded_token: Option<Token>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mode {
    /// Starts at this time.
    Scheduled { at: Timestamp },
    /// Ready, running or waiting, as `drive` and `ready_since` say.
    Live,
    /// Ends as `end` says once no step is leased and no undo is left.
    Undoing { end: End },
    Paused {
        reason: String,
        by_system: bool,
        resume_state: ResumeState,
    },
    /// Its workers died, its code diverged from the journal, or a command on it panicked.
    Quarantined {
        evidence: String,
        resume_state: ResumeState,
    },
}

/// Where a paused or quarantined run continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResumeState {
    Scheduled { at: Timestamp },
    Live,
    Undoing { end: End },
}

/// The lease of the worker that drives a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DriverLease {
    pub session: SessionId,
    pub fence: Fence,
    pub since: Timestamp,
    /// The last delivery under this lease.
    pub delivery: DeliveryNo,
    /// The last delivery that the driver has confirmed.
    pub seen: DeliveryNo,
    /// The journal row of the first delivery that it has not confirmed.
    pub unseen_from: Seq,
    /// The first journal row that the driver needs. 0 unless it had the workflow in memory.
    pub shown_from: Seq,
}

/// A suspended workflow that its worker keeps in memory. Only newer journal rows have to be sent to
/// continue it there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CachedWorkflow {
    pub session: SessionId,
    /// The first journal row that the worker has not received.
    pub shown_from: Seq,
}

/// Kept so that a repeat of the Advance gets the same reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastAdvance {
    pub fence: Fence,
    pub number: AdvanceNo,
    pub reply: Advanced,
    /// The first and the last row of the journal that have the deliveries of the reply. `reply` has
    /// none then. Below level `RELEASE_0_1_1` it has all of them.
    pub delivered: Option<(Seq, Seq)>,
}

/// An operation of the workflow that has no outcome yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenOperation {
    pub key: StepKey,
    pub kind: OpenKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenKind {
    Step(Arc<Step>),
    Timer {
        due: Timestamp,
    },
    /// The fields are those of `OperationKind::Wait`.
    Wait {
        signal: Name,
        due: Option<Timestamp>,
        ask: Option<String>,
        token: Option<Token>,
        yes_or_no: bool,
        shape: Option<Arc<str>>,
        fallible: Option<Fallible>,
        since: Timestamp,
        last_heartbeat: Option<Timestamp>,
    },
    /// The steps since this operation are being undone.
    UndoTo(OperationNo),
}

impl OpenKind {
    /// The wait that an operation has opened at this time. `None` for other operations.
    pub fn wait(operation: &OperationKind, since: Timestamp) -> Option<Self> {
        let OperationKind::Wait {
            signal,
            timeout,
            ask,
            token,
            yes_or_no,
            shape,
            fallible,
        } = operation
        else {
            return None;
        };
        Some(Self::Wait {
            signal: signal.clone(),
            due: timeout.map(|timeout| since.after(timeout)),
            ask: ask.clone(),
            token: *token,
            yes_or_no: *yes_or_no,
            shape: shape.clone(),
            fallible: *fallible,
            since,
            last_heartbeat: None,
        })
    }

    /// When a wait fails unless it gets a heartbeat.
    pub fn heartbeat_due(&self) -> Option<Timestamp> {
        let Self::Wait {
            fallible,
            since,
            last_heartbeat,
            ..
        } = self
        else {
            return None;
        };
        let longest = fallible.as_ref()?.heartbeat?;
        Some(last_heartbeat.unwrap_or(*since).after(longest))
    }
}

/// After the loss of this many workers, a run only gets a worker without other work.
const LOSSES_BEFORE_EXCLUSIVE: usize = 2;
/// A run that has lost this many workers is quarantined. The last one had no other work.
pub const LOSSES_BEFORE_QUARANTINE: usize = 3;
/// After this many refusals, only a person resumes the run. A worker that restarts again and again looks like new code.
pub const REFUSALS_MAX: usize = 8;
/// More requests than a user makes for one run at the same time.
const REQUESTS_REMEMBERED_MAX: usize = 8;

impl Run {
    /// A run without a journal that waits for its first driver.
    pub fn new(id: RunId, generation: Generation, version: &VersionRow, now: Timestamp) -> Self {
        Self {
            id,
            generation,
            workflow: version.name.clone(),
            version: version.version,
            queue: version.queue.clone(),
            digest: Digest(0),
            value_digest: None,
            started: now,
            due: None,
            timeout: None,
            mode: Mode::Live,
            ready_since: Some(now),
            drive: None,
            newest_fence: None,
            next_operation: OperationNo(0),
            next_seq: Seq(0),
            journal_bytes: 0,
            last_delivery: DeliveryNo(0),
            folded: FoldedJournal::default(),
            open: OpenOperations::new(),
            maps: Vec::new(),
            undos: Vec::new(),
            last_advance: None,
            cached: None,
            suspects: Vec::new(),
            refused_by: Vec::new(),
            diverged_at: None,
            failed_steps: Vec::new(),
            panics: 0,
            requests: Vec::new(),
            reports: Vec::new(),
            buffered: (0, 0),
            lasting_signals: 0,
            answers: Vec::new(),
            attributes: Attributes::new(),
            warnings: Vec::new(),
            parent: None,
            protocol: Protocol::FIRST,
            withdraws_dropped: false,
            failure_rows: 0,
            kept: Vec::new(),
            unanswered: Vec::new(),
            parent_run: None,
            open_children: 0,
            withdrawn_children: 0,
            has_undoable_children: false,
            children_to_end: None,
            order: RunOrder::default(),
            serial_place: None,
        }
    }

    pub fn status(&self) -> Status {
        match &self.mode {
            Mode::Scheduled { .. } => Status::Scheduled,
            Mode::Live if self.drive.is_some() => Status::Running,
            Mode::Live if self.ready_since.is_some() => Status::Ready,
            Mode::Live => Status::Waiting,
            Mode::Undoing { .. } => Status::Undoing,
            Mode::Paused { .. } => Status::Paused,
            Mode::Quarantined { .. } => Status::Quarantined,
        }
    }

    /// Whether the workflow may continue. An open run can also be scheduled, paused, quarantined or
    /// undoing.
    pub fn is_live(&self) -> bool {
        matches!(self.mode, Mode::Live)
    }

    pub fn is_paused_or_quarantined(&self) -> bool {
        matches!(self.mode, Mode::Paused { .. } | Mode::Quarantined { .. })
    }

    /// Whether the run is quarantined because the code of its workers does not fit its journal. Only the reason says so,
    /// which is a stored text and never changes.
    pub fn has_diverged(&self) -> bool {
        matches!(&self.mode, Mode::Quarantined { evidence, .. } if evidence.starts_with("replay diverged"))
    }

    /// Whether the run was paused without a request, usually because a step gave up.
    pub fn is_paused_by_system(&self) -> bool {
        matches!(
            self.mode,
            Mode::Paused {
                by_system: true,
                ..
            }
        )
    }

    /// How the run ends, if it undoes its steps now or will do so once it is resumed.
    pub fn planned_end(&self) -> Option<&End> {
        match &self.mode {
            Mode::Undoing { end }
            | Mode::Paused {
                resume_state: ResumeState::Undoing { end },
                ..
            }
            | Mode::Quarantined {
                resume_state: ResumeState::Undoing { end },
                ..
            } => Some(end),
            Mode::Scheduled { .. }
            | Mode::Live
            | Mode::Paused { .. }
            | Mode::Quarantined { .. } => None,
        }
    }

    /// Whether earlier runs of the serial key have to end before anything in this run is executed.
    pub fn waits_for_turn(&self) -> bool {
        self.serial_place.is_some_and(|place| !place.is_first)
    }

    pub fn is_ending(&self) -> bool {
        self.planned_end().is_some()
    }

    /// Where the run continues after a pause, whether it is paused now or not.
    pub fn resume_state(&self) -> ResumeState {
        match &self.mode {
            Mode::Scheduled { at } => ResumeState::Scheduled { at: *at },
            Mode::Live => ResumeState::Live,
            Mode::Undoing { end } => ResumeState::Undoing { end: end.clone() },
            Mode::Paused { resume_state, .. } | Mode::Quarantined { resume_state, .. } => {
                resume_state.clone()
            }
        }
    }

    /// The start time of a scheduled run, whether it is paused or not.
    pub fn starts_at(&self) -> Option<Timestamp> {
        match self.resume_state() {
            ResumeState::Scheduled { at } => Some(at),
            ResumeState::Live | ResumeState::Undoing { .. } => None,
        }
    }

    pub fn pause_by_person(&mut self, reason: String) {
        self.pause(reason, false);
    }

    pub fn pause_by_system(&mut self, reason: String) {
        self.pause(reason, true);
    }

    /// A run that is paused or quarantined keeps that state: only a person may end the pause of a
    /// person, and a quarantine says more than a pause.
    fn pause(&mut self, reason: String, by_system: bool) {
        if !self.is_paused_or_quarantined() {
            self.mode = Mode::Paused {
                reason,
                by_system,
                resume_state: self.resume_state(),
            };
        }
    }

    /// Ends the driver's lease as well.
    pub fn quarantine(&mut self, evidence: String) {
        self.refused_by.clear();
        self.mode = Mode::Quarantined {
            evidence,
            resume_state: self.resume_state(),
        };
        self.drive = None;
    }

    /// Continues a paused or quarantined run. It becomes ready, because the journal may have grown since. It has its
    /// whole timeout again: the old deadline may have passed during the pause, and the run would be undone at once.
    pub fn resume(&mut self, now: Timestamp) {
        self.mode = match self.resume_state() {
            ResumeState::Scheduled { at } => Mode::Scheduled { at },
            ResumeState::Live => Mode::Live,
            ResumeState::Undoing { end } => Mode::Undoing { end },
        };
        if let Some(timeout) = self.timeout {
            let begins = self.starts_at().unwrap_or(now).max(now);
            self.due = Some(begins.after(timeout));
        }
        self.suspects.clear();
        self.refused_by.clear();
        self.panics = 0;
        self.folded.idle_folds = 0;
        if self.is_live() && self.drive.is_none() && !self.waits_for_turn() {
            self.ready_since = Some(now);
        }
    }

    /// Makes the run ready, unless it has a driver or waits for its turn. The driver reads in the
    /// journal what happened.
    pub fn wake(&mut self, now: Timestamp) {
        if self.drive.is_none() && self.ready_since.is_none() && !self.waits_for_turn() {
            self.ready_since = Some(now);
        }
    }

    pub fn add_open_operation(&mut self, operation: OperationNo, key: StepKey, kind: OpenKind) {
        let before = self.open.insert(operation, OpenOperation { key, kind });
        assert!(
            before.is_none(),
            "intent {operation} of run {} was opened twice",
            self.id
        );
    }

    pub fn step(&self, operation: OperationNo) -> Option<&Step> {
        match self.open.get(&operation).map(|open| &open.kind) {
            Some(OpenKind::Step(step)) => Some(step),
            Some(OpenKind::Timer { .. } | OpenKind::Wait { .. } | OpenKind::UndoTo(_)) | None => {
                None
            }
        }
    }

    pub fn step_mut(&mut self, operation: OperationNo) -> Option<&mut Step> {
        match self.open.get_mut(&operation).map(|open| &mut open.kind) {
            Some(OpenKind::Step(step)) => Some(Arc::make_mut(step)),
            Some(OpenKind::Timer { .. } | OpenKind::Wait { .. } | OpenKind::UndoTo(_)) | None => {
                None
            }
        }
    }

    pub fn steps(&self) -> impl Iterator<Item = (OperationNo, &Step)> {
        self.open
            .iter()
            .filter_map(|(operation, open)| match &open.kind {
                OpenKind::Step(step) => Some((*operation, &**step)),
                OpenKind::Timer { .. } | OpenKind::Wait { .. } | OpenKind::UndoTo(_) => None,
            })
    }

    /// All open waits that people are expected to answer, each with the time when it began.
    pub fn questions(&self) -> impl Iterator<Item = (OperationNo, Timestamp)> {
        self.open
            .iter()
            .filter_map(|(operation, open)| match &open.kind {
                OpenKind::Wait {
                    ask: Some(_),
                    since,
                    ..
                } => Some((*operation, *since)),
                OpenKind::Wait { .. }
                | OpenKind::Step(_)
                | OpenKind::Timer { .. }
                | OpenKind::UndoTo(_) => None,
            })
    }

    pub fn undo(&self, operation: OperationNo) -> Option<&PendingUndo> {
        self.undos.iter().find(|undo| undo.operation == operation)
    }

    pub fn undo_mut(&mut self, operation: OperationNo) -> Option<&mut PendingUndo> {
        self.undos
            .iter_mut()
            .find(|undo| undo.operation == operation)
    }

    /// The attempts at a step or an undo. `None` for the run itself.
    pub fn attempts_mut(&mut self, work: &Work) -> Option<&mut Attempts> {
        match work {
            Work::Run(_) => None,
            Work::Step(_, operation) => self.step_mut(*operation).map(|step| &mut step.attempts),
            Work::Undo(_, operation) => self.undo_mut(*operation)?.attempts.as_mut(),
        }
    }

    pub fn remove_undo(&mut self, operation: OperationNo) {
        self.undos.retain(|undo| undo.operation != operation);
    }

    /// The number of runs that wait for this one, directly or through others.
    pub fn depth(&self) -> u32 {
        self.parent_run.as_ref().map_or(0, |parent| parent.depth)
    }

    /// The undo that is executed now or next: the newest one that must run. `None` while its step is
    /// still open, or a child that has to end before.
    pub fn next_undo(&self) -> Option<&PendingUndo> {
        if self.undos.is_empty() {
            return None;
        }
        // One undo after the other: newer steps may have to be undone since this one began.
        if let Some(undo) = self.leased_undo() {
            return Some(undo);
        }
        if self.undos_wait_for_children() {
            return None;
        }
        let undo = self.undos.iter().rev().find(|undo| self.must_undo(undo))?;
        let step_is_over = self.step(undo.operation).is_none();
        step_is_over.then_some(undo)
    }

    pub fn leased_undo(&self) -> Option<&PendingUndo> {
        let is_leased = |attempts: &Attempts| attempts.lease().is_some();
        let mut undos = self.undos.iter();
        undos.find(|undo| undo.attempts.as_ref().is_some_and(is_leased))
    }

    /// Whether children have to end before the next undo begins.
    pub fn undos_wait_for_children(&self) -> bool {
        let children = if self.is_ending() {
            self.open_children
        } else {
            self.withdrawn_children
        };
        children > 0 || self.children_to_end.is_some()
    }

    /// Whether the steps of this child are undone if its parent fails after this end.
    pub fn is_undone_with_parent(&self, end: &End) -> bool {
        let link = self.parent_run.as_ref();
        let is_needed = link.is_some_and(|link| !link.detached && link.withdrawn.is_none());
        matches!(end, End::Completed(_)) && is_needed && self.can_be_undone()
    }

    /// Whether its steps or its completed children have undos.
    pub fn can_be_undone(&self) -> bool {
        !self.undos.is_empty() || self.has_undoable_children
    }

    /// Whether this undo has to run now: the workflow has requested it, or the run can end only
    /// after it.
    pub fn must_undo(&self, undo: &PendingUndo) -> bool {
        let precedes_end = match self.planned_end() {
            None => false,
            // A terminated run is open only until its children have ended.
            Some(End::Terminated { .. }) => return false,
            Some(End::Completed(_)) => undo.withdrawn,
            Some(End::Failed { .. } | End::Cancelled(_) | End::TimedOut(_)) => true,
        };
        undo.requested || precedes_end
    }

    /// Whether the result of an open step is not needed any more, so that it is not retried.
    pub fn is_withdrawn(&self, operation: OperationNo) -> bool {
        self.is_ending() || self.step(operation).is_some_and(|step| step.withdrawn)
    }

    /// Whether no operation of the workflow is open.
    pub fn awaits_nothing(&self) -> bool {
        self.open.is_empty() && self.maps.is_empty() && self.open_children == 0
    }

    pub fn has_leased_step(&self) -> bool {
        self.steps()
            .any(|(_, step)| step.attempts.lease().is_some())
    }

    /// Whether the driver executes a local step, or will be able to as soon as it has a free slot.
    pub fn has_local_work(&self) -> bool {
        self.steps().any(|(_, step)| {
            step.is_local()
                && matches!(
                    step.attempts.state,
                    AttemptState::Leased(_) | AttemptState::Scheduled { .. }
                )
        })
    }

    /// The number of local steps that the driver executes now.
    pub fn local_steps_in_flight(&self) -> u32 {
        let leased = self
            .steps()
            .filter(|(_, step)| step.is_local() && step.attempts.lease().is_some());
        u32::try_from(leased.count()).unwrap_or(u32::MAX)
    }

    pub fn remembers_request(&self, request: &RequestId) -> bool {
        self.requests.contains(request)
    }

    pub fn remember_request(&mut self, request: &RequestId) {
        if self.requests.len() == REQUESTS_REMEMBERED_MAX {
            self.requests.remove(0);
        }
        self.requests.push(request.clone());
    }

    /// Remembers that the report of this attempt was accepted.
    pub fn remember_report(&mut self, fence: Fence) {
        if self.reports.len() >= bounds::REPORTS_REMEMBERED_MAX {
            self.reports.remove(0);
        }
        self.reports.push(fence);
    }

    /// The generation that executed an operation.
    pub fn generation_of(&self, operation: OperationNo) -> Generation {
        finished_run::generation_of(self.generation, &self.kept, operation)
    }

    /// What the idempotency key of a step is made of.
    pub fn key_source(&self, operation: OperationNo) -> KeySource {
        KeySource::find(self.generation, &self.kept, &self.unanswered, operation)
    }

    /// Gives a step the idempotency key of an earlier generation, if it had no clear answer there.
    pub fn keep_key(&mut self, operation: &Operation) -> bool {
        let is_same = |step: &&mut UnansweredStep| {
            step.again.is_none() && step.key == operation.key && step.digest == operation.digest
        };
        let unanswered = self.unanswered.iter_mut().find(is_same);
        unanswered.is_some_and(|step| step.again.replace(operation.number).is_none())
    }

    /// Whether a person has to decide about a step or an undo.
    pub fn has_held_attempts(&self) -> bool {
        let steps = self.steps().map(|(_, step)| &step.attempts);
        let undos = self.undos.iter().filter_map(|undo| undo.attempts.as_ref());
        steps.chain(undos).any(Attempts::is_held)
    }

    /// Whether the run is quarantined until another worker connects whose code may fit its journal. A step or an undo
    /// that is held needs a person anyway.
    pub fn waits_for_other_code(&self) -> bool {
        matches!(self.mode, Mode::Quarantined { .. })
            && (1..REFUSALS_MAX).contains(&self.refused_by.len())
            && !self.has_held_attempts()
    }

    /// Whether the run is quarantined because too many workers were lost while they had it.
    pub fn has_lost_too_many_workers(&self) -> bool {
        matches!(self.mode, Mode::Quarantined { .. })
            && self.suspects.len() >= LOSSES_BEFORE_QUARANTINE
    }

    /// Whether the run may only get a worker without other work.
    pub fn is_exclusive(&self) -> bool {
        self.suspects.len() >= LOSSES_BEFORE_EXCLUSIVE
    }
}
