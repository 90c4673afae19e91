//! A run that has not ended: its state, its open operations, its leases, and what will wake it.
//!
//! At most one driver's lease is live per run. A run ends only when no step is leased and no undo
//! is left. Until then something must be able to wake it (`Run::wake_source`). Indexes, counters
//! and deadlines follow from a run's row, and no command writes them by hand (`index_rows` and
//! `memory_indexes`).
//!
//! Fields that change together are a part with a file of its own, and only its methods change them (`part!`).

mod calls;
mod children;
mod driver;
mod failing_steps;
mod finished_run;
mod folded_journal;
mod inherited;
mod items;
mod journal;
mod mode;
mod open_operations;
mod part;
mod partition;
mod recent;
mod request_queue;
mod session;
mod signals;
mod slow_stops;
mod time_limit;
mod tries;
mod undos;
mod wake_sources;
mod worker_failures;
mod workflow;

use self::part::part;
use crate::{
    entry::Work,
    ids::{Digest, Generation, Name, OperationNo, ParentSpan, RunId, Version},
    time::Timestamp,
    values::{
        attribute::Attributes,
        child::ParentRun,
        entity::Entity,
        map::Map,
        request::OpenRequests,
        run_order::{RunOrder, SerialPlace},
        start_overlap::OpenInput,
        step::{Attempts, PendingUndo},
        warning::Warning,
    },
};

pub use calls::{Call, CallNumbers, NumberedCall};
pub use children::{Children, ChildrenFields};
pub use driver::{CachedWorkflow, Driver, DriverFields, DriverLease, LastAdvance};
pub use failing_steps::{FailedStep, StepFailures, StepFailuresFields};
pub use finished_run::{EarlierGeneration, FinishedRun, RestartData};
pub use folded_journal::{FoldedJournal, LastFold};
pub use inherited::{Inherited, InheritedFields, KeptOperations, KeySource, UnansweredStep};
pub use journal::{Journal, JournalFields};
pub use mode::{Mode, ResumeState};
pub use open_operations::{OpenKind, OpenOperation, OpenOperations};
pub use part::RunPart;
pub use partition::{LostEntries, PartitionRow};
pub use recent::{Answer, Recent, RecentFields};
pub use session::Session;
pub use signals::{
    BufferedSignal, NumberedSignal, Question, SignalCounts, SignalCountsFields, SignalNumbers,
};
pub use time_limit::{TimeLimit, TimeLimitFields};
pub use tries::{PassedMistake, Tries, TriesFields};
pub use wake_sources::{LeaseTarget, LiveLease, WakeSource};
pub use worker_failures::{
    LOSSES_BEFORE_QUARANTINE, REFUSALS_MAX, WorkerFailures, WorkerFailuresFields,
};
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

    // How it was started.
    /// The same as in `Start`, like the next three fields.
    pub digest: Digest,
    pub value_digest: Option<Digest>,
    pub order: RunOrder,
    pub parent_span: Option<ParentSpan>,
    /// Set for a child.
    pub parent_run: Option<ParentRun>,
    pub started: Timestamp,
    pub inherited: Inherited,
    pub tries: Tries,
    /// `None` without a serial key, and until the time `Start::at` has come.
    pub serial_place: Option<SerialPlace>,
    pub open_input: Option<Box<OpenInput>>,
    /// How many starts with other IDs this run has taken, in all of its generations.
    pub merged_starts: u64,

    // Where it is.
    pub mode: Mode,
    pub time_limit: TimeLimit,
    pub driver: Driver,
    pub journal: Journal,
    pub entity: Option<Box<Entity>>,

    // What is open.
    /// Steps, timers and waits. The items of maps that are in progress are steps as well.
    pub open: OpenOperations,
    /// Sorted by operation.
    pub maps: Vec<Map>,
    /// Sorted by operation.
    pub undos: Vec<PendingUndo>,
    pub children: Children,
    pub signals: SignalCounts,
    pub open_requests: OpenRequests,

    // What it remembers.
    pub worker_failures: WorkerFailures,
    pub step_failures: StepFailures,
    pub recent: Recent,
    pub attributes: Attributes,
    /// At most `WARNINGS_PER_RUN_MAX`. The end of the run may add as many about unread signals.
    pub warnings: Vec<Warning>,
}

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
            order: RunOrder::default(),
            parent_span: None,
            parent_run: None,
            started: now,
            inherited: Inherited::default(),
            tries: Tries::default(),
            serial_place: None,
            open_input: None,
            merged_starts: 0,
            mode: Mode::Live,
            time_limit: TimeLimit::default(),
            driver: Driver::default(),
            journal: Journal::default(),
            entity: None,
            open: OpenOperations::new(),
            maps: Vec::new(),
            undos: Vec::new(),
            children: Children::default(),
            signals: SignalCounts::default(),
            open_requests: OpenRequests::default(),
            worker_failures: WorkerFailures::default(),
            step_failures: StepFailures::default(),
            recent: Recent::default(),
            attributes: Attributes::new(),
            warnings: Vec::new(),
        };
        run.driver.wait(now);
        run.become_entity(version, now);
        run
    }

    /// Makes the run ready, unless it has a driver or waits for its turn. The driver reads in the
    /// journal what happened.
    pub fn wake(&mut self, now: Timestamp) {
        if !self.waits_for_turn() {
            self.driver.wait(now);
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

    /// The generation that executed an operation.
    pub fn generation_of(&self, operation: OperationNo) -> Generation {
        inherited::generation_of(self.generation, &self.inherited.kept, operation)
    }

    /// What the idempotency key of a step is made of.
    pub fn key_source(&self, operation: OperationNo) -> KeySource {
        let (named, inherited) = match (self.step(operation), self.undo(operation)) {
            (Some(step), _) => (step.key, step.inherited_key.as_deref()),
            (None, Some(undo)) => (undo.key, undo.inherited_key.as_deref()),
            (None, None) => (None, None),
        };
        if let Some(inherited) = inherited {
            return inherited.clone();
        }
        KeySource {
            named,
            owner: named.and(self.tries.key_owner.as_ref()).cloned(),
            ..KeySource::find(
                self.generation,
                &self.inherited.kept,
                &self.inherited.unanswered,
                operation,
            )
        }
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
            && (1..REFUSALS_MAX).contains(&self.worker_failures.refused_by.len())
            && !self.has_held_attempts()
    }

    /// Whether the run is quarantined because too many workers were lost while they had it.
    pub fn has_lost_too_many_workers(&self) -> bool {
        matches!(self.mode, Mode::Quarantined { .. })
            && self.worker_failures.suspects.len() >= LOSSES_BEFORE_QUARANTINE
    }
}
