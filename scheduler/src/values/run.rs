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
mod mode;
mod open_operations;
mod partition;
mod request_queue;
mod session;
mod signals;
mod slow_stops;
mod undos;
mod wake_sources;
mod workflow;

use crate::{
    bounds,
    entry::{Operation, Work},
    ids::{
        AdvanceNo, DeliveryNo, Digest, Fence, Generation, Name, OperationNo, ParentSpan, ProcessId,
        Protocol, RequestId, RunId, Seq, SessionId, Token, Version,
    },
    reply::Advanced,
    time::{Millis, Timestamp},
    values::entity::Entity,
    values::{
        attribute::Attributes,
        child::{ChildrenToEnd, ParentRun},
        map::Map,
        request::OpenRequests,
        run_order::{RunOrder, SerialPlace},
        start_overlap::OpenInput,
        step::{Attempts, PendingUndo},
        warning::Warning,
    },
};

pub use calls::{Call, CallNumbers, NumberedCall};
pub use failing_steps::FailedStep;
pub use finished_run::{
    EarlierGeneration, FinishedRun, KeptOperations, KeySource, RestartData, UnansweredStep,
};
pub use folded_journal::{FoldedJournal, LastFold};
pub use mode::{Mode, ResumeState};
pub use open_operations::{OpenKind, OpenOperation, OpenOperations};
pub use partition::{LostEntries, PartitionRow};
pub use session::Session;
pub use signals::{BufferedSignal, NumberedSignal, Question, SignalNumbers};
pub use wake_sources::{LeaseTarget, LiveLease, WakeSource};
pub use workflow::{Failures, Ramp, VersionRow, Workflow};

/// An open run, which is one that has not ended. `FinishedRun` takes its place at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub id: RunId,
    pub generation: Generation,
    pub workflow: Name,
    /// Fixed when the run starts. A move or a fold can change it, and an entity follows deploys.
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
    /// The most time that the whole run may take. `None` also if it began below level `TIMEOUT_REMEMBERED`.
    pub timeout: Option<Millis>,
    /// When the steps of an ending run should have stopped. `None` below level `SLOW_STOPS_PAUSE`.
    pub stop_due: Option<Timestamp>,
    pub mode: Mode,
    /// When the run began to wait for a driver. A pause does not reset it.
    pub ready_since: Option<Timestamp>,
    pub drive: Option<DriverLease>,
    /// The newest driver's fence. An Advance under an older one is stale.
    pub newest_fence: Option<Fence>,
    pub next_operation: OperationNo,
    pub next_seq: Seq,
    /// The size of the journal in the memory of a worker. Rows from before level `JOURNAL_COUNTED` do not count.
    pub journal_bytes: u64,
    /// The number of the newest delivery, maybe to an earlier driver. 0 after a row that was written while there was no
    /// driver, and below level `JOURNAL_COUNTED`.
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
    /// Worker processes that died while they had this run. A completed step or a reply clears the list.
    pub suspects: Vec<ProcessId>,
    /// The workers whose code could not replay the journal. They do not get the run again before it has completed a step,
    /// or a person has resumed it.
    pub refused_by: Vec<SessionId>,
    /// The row of the journal that says why the last of these workers could not replay it. `None` below level `REFUSED_RUNS_QUARANTINED`.
    pub diverged_at: Option<Seq>,
    /// Some of the steps that have failed for good, the newest first. Empty below level `FAILED_STEPS_REMEMBERED`.
    pub failed_steps: Vec<FailedStep>,
    /// Panics of the workflow code in a row.
    pub panics: u32,
    /// Changes that the first release remembers here. Later releases use rows of their own
    /// (`commands::calls::idempotency`).
    pub requests: Vec<RequestId>,
    /// The fences of the newest reports that were accepted, at most `REPORTS_REMEMBERED_MAX`.
    pub reports: Vec<Fence>,
    /// The number of buffered signals, and the sum of their bytes.
    pub buffered: (u32, u64),
    /// How many signals have a row under `Key::ReceivedSignal`. Those from before level `OLD_SIGNALS_FORGOTTEN` do not count.
    pub lasting_signals: u32,
    pub open_requests: OpenRequests,
    pub entity: Option<Box<Entity>>,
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
    /// `None` without a serial key, and until the time `Start::at` has come.
    pub serial_place: Option<SerialPlace>,
    pub open_input: Option<Box<OpenInput>>,
    /// How many starts with other IDs this run has taken, in all of its generations.
    pub merged_starts: u64,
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
    /// none then. Below level `DELIVERIES_ONLY_IN_JOURNAL` it has all of them.
    pub delivered: Option<(Seq, Seq)>,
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
        let mut run = Self {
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
            stop_due: None,
            open_requests: OpenRequests::default(),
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
            open_input: None,
            merged_starts: 0,
            entity: None,
        };
        run.become_entity(version, now);
        run
    }

    /// Makes the run ready, unless it has a driver or waits for its turn. The driver reads in the
    /// journal what happened.
    pub fn wake(&mut self, now: Timestamp) {
        if self.drive.is_none() && self.ready_since.is_none() && !self.waits_for_turn() {
            self.ready_since = Some(now);
        }
    }

    /// The attempts at a step or an undo. `None` for the run itself.
    pub fn attempts_mut(&mut self, work: &Work) -> Option<&mut Attempts> {
        match work {
            Work::Run(_) => None,
            Work::Step(_, operation) => self.step_mut(*operation).map(|step| &mut step.attempts),
            Work::Undo(_, operation) => self.undo_mut(*operation)?.attempts.as_mut(),
        }
    }

    /// The number of runs that wait for this one, directly or through others.
    pub fn depth(&self) -> u32 {
        self.parent_run.as_ref().map_or(0, |parent| parent.depth)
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
        let named = match self.step(operation) {
            Some(step) => step.key,
            None => self.undo(operation).and_then(|undo| undo.key),
        };
        KeySource {
            named,
            ..KeySource::find(self.generation, &self.kept, &self.unanswered, operation)
        }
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

    /// A step has completed, or a request has its reply. So earlier losses, refusals and panics do not lead to a quarantine.
    pub fn forget_failures_of_workers(&mut self) {
        self.suspects.clear();
        self.refused_by.clear();
        self.panics = 0;
    }

    /// Whether the run may only get a worker without other work.
    pub fn is_exclusive(&self) -> bool {
        self.suspects.len() >= LOSSES_BEFORE_EXCLUSIVE
    }
}
