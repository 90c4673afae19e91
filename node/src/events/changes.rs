//! Derives the changes that watchers are sent from the rows that a log entry writes.
//!
//! The state machine (`machine`) passes in each row before and after it is written.

use std::collections::BTreeSet;

use holdfast_scheduler::{
    commands::runs::change_run::delete::digest_of,
    entry::{Operation, OperationKind},
    ids::{Generation, LimitName, Name, NodeId, OperationNo, RunId, SessionId, Version},
    reply::{JournalRow, Outcome, Status},
    time::Timestamp,
    values::{
        limit::Limit,
        run::{FinishedRun, OpenKind, OpenOperation, OpenOperations, Run, Session},
        step::{Attempts, PendingUndo, Step},
    },
    views::attempt_state,
};

/// The state of a step or an undo that has no further attempts.
pub const OVER: &str = "over";

/// The run that a change belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunRef {
    pub id: RunId,
    pub workflow: Name,
}

/// The state of a step's attempts before a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PreviousState {
    /// The word that `state_word` returns for the state.
    pub state: &'static str,
    pub since: Timestamp,
}

/// How a step or an undo ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Done,
    /// It failed, and no attempts are left.
    Failed,
    /// The run no longer needed it.
    Withdrawn,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A step, or the probe that finds out whether the step took effect.
    Step,
    Undo,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A run started, or its status changed.
    Status {
        run: RunRef,
        generation: Generation,
        version: Version,
        status: Status,
        started: Timestamp,
    },
    /// A run published a view.
    View { run: RunRef, view: Name },
    /// The attempts at a step, a probe or an undo have a new state.
    Attempt {
        run: RunRef,
        /// The number of the step. An undo has that of the step that it undoes.
        operation: OperationNo,
        /// The name of the function that a worker executes.
        step: Name,
        queue: Name,
        purpose: Purpose,
        /// The number of attempts so far.
        attempt: u32,
        /// The word that `state_word` returns for the state, or [`OVER`].
        state: &'static str,
        /// `None` if the attempts have just begun, or if
        /// the step was held for a decision by a person.
        previous: Option<PreviousState>,
        /// `Some` if the state is [`OVER`].
        ending: Option<Ending>,
    },
    /// A run began to wait for a signal, or the wait ended.
    Wait {
        run: RunRef,
        operation: OperationNo,
        signal: Name,
        due: Option<Timestamp>,
        is_open: bool,
    },
    TimerFired {
        run: RunRef,
        operation: OperationNo,
        /// `None` if the timer was already due when it was set.
        due: Option<Timestamp>,
    },
    /// A node became leader of the group.
    LeaderChanged { node: NodeId },
    /// A throttled step closed a limit.
    LimitClosed { limit: LimitName, until: Timestamp },
    /// A worker attached, or its session ended.
    Worker {
        session: SessionId,
        name: Name,
        queue: Name,
        /// The workflows that it drives.
        workflows: Vec<Name>,
        is_attached: bool,
    },
}

impl Change {
    /// The run that this change belongs to, if any.
    pub fn run(&self) -> Option<&RunRef> {
        match self {
            Self::Status { run, .. }
            | Self::View { run, .. }
            | Self::Attempt { run, .. }
            | Self::Wait { run, .. }
            | Self::TimerFired { run, .. } => Some(run),
            Self::LeaderChanged { .. } | Self::LimitClosed { .. } | Self::Worker { .. } => None,
        }
    }

    /// The queue of an attempt or a worker.
    pub fn queue(&self) -> Option<&Name> {
        match self {
            Self::Attempt { queue, .. } | Self::Worker { queue, .. } => Some(queue),
            Self::Status { .. }
            | Self::View { .. }
            | Self::Wait { .. }
            | Self::TimerFired { .. }
            | Self::LeaderChanged { .. }
            | Self::LimitClosed { .. } => None,
        }
    }
}

/// Collects the changes of one log entry while its rows are written.
#[derive(Debug, Default)]
pub struct ChangeRecorder {
    /// The changes in the order in which their rows were written.
    pub changes: Vec<Change>,
    /// A run whose live row was deleted. The row of the finished run is written next.
    ending: Option<RunId>,
    /// Timers that the last write of a run row removed.
    /// The journal row that follows says which of them fired.
    removed_timers: Vec<(OperationNo, Timestamp)>,
    /// Finished runs whose rows were removed, for whatever reason.
    pub removed_runs: Vec<RunId>,
    /// The digests of the IDs of the runs that a person has deleted.
    pub deleted_digests: BTreeSet<RunId>,
}

impl ChangeRecorder {
    /// Returns the runs that a person has deleted in this entry, and starts over.
    pub fn take_deleted_runs(&mut self) -> BTreeSet<RunId> {
        let digests = std::mem::take(&mut self.deleted_digests);
        let is_deleted =
            |run: &RunId| !digests.is_empty() && digests.contains(&digest_of(run.as_str()));
        self.removed_runs.drain(..).filter(is_deleted).collect()
    }

    /// Records a write of a live run's row.
    pub fn record_run(&mut self, before: Option<&Run>, after: Option<&Run>) {
        let Some(run) = after.or(before) else { return };
        self.removed_timers.clear();
        let run_ref = || RunRef {
            id: run.id.clone(),
            workflow: run.workflow.clone(),
        };
        self.record_open_items(before, after, &run_ref);
        self.record_failed_items(before, after);
        self.record_undos(before, after, &run_ref);
        match after {
            None => self.ending = Some(run.id.clone()),
            Some(run) if before.map(Run::status) != Some(run.status()) => {
                self.changes.push(Change::Status {
                    run: run_ref(),
                    generation: run.generation,
                    version: run.version,
                    status: run.status(),
                    started: run.started,
                });
            }
            Some(_) => {}
        }
    }

    /// Records a write of a finished run's row. The row is written when the run ends, and again
    /// when parts of it are deleted.
    pub fn record_finished(&mut self, run: &FinishedRun) {
        if self.ending.take_if(|id| *id == run.id).is_some() {
            self.changes.push(Change::Status {
                run: RunRef {
                    id: run.id.clone(),
                    workflow: run.workflow.clone(),
                },
                generation: run.generation,
                version: run.version,
                status: run.end.status(),
                started: run.started,
            });
        }
    }

    /// Whether a journal row has to be passed to [`Self::record_journal`]. Most rows only say that
    /// steps completed, which is the default.
    pub fn is_relevant(row: &JournalRow) -> bool {
        let items = row.items.iter().flat_map(|items| &items.outcomes);
        let mut outcomes = row.outcomes.iter().chain(items);
        outcomes.any(|(_, outcome)| !matches!(outcome, Outcome::Done(_) | Outcome::Request { .. }))
            || row.operations.iter().any(withdraws)
    }

    /// Records a journal row. The row of its run has to be recorded first.
    pub fn record_journal(&mut self, row: &JournalRow, run: &RunRef) {
        let items = row.items.iter().flat_map(|items| &items.outcomes);
        for (operation, outcome) in row.outcomes.iter().chain(items) {
            match outcome {
                Outcome::Fired => {
                    let mut timers = self.removed_timers.iter();
                    let timer = timers.find(|(timer, _)| timer == operation);
                    self.changes.push(Change::TimerFired {
                        run: run.clone(),
                        operation: *operation,
                        due: timer.map(|(_, due)| *due),
                    });
                }
                Outcome::Failed { .. } => self.correct_ending(&run.id, *operation, Ending::Failed),
                Outcome::Cancelled(_) => {
                    self.correct_ending(&run.id, *operation, Ending::Withdrawn);
                }
                Outcome::Done(_) | Outcome::Request { .. } | Outcome::TimedOut => {}
            }
        }
        for operation in &row.operations {
            let is_withdrawn = |step: OperationNo| match &operation.kind {
                OperationKind::Withdraw(withdrawal) => withdrawal.operations.contains(&step),
                OperationKind::UndoTo(mark) => (*mark..operation.number).contains(&step),
                _ => false,
            };
            let has_output =
                |step: OperationNo| row.outcomes.iter().any(|(other, _)| *other == step);
            if withdraws(operation) {
                let is_withdrawn = |step| is_withdrawn(step) && !has_output(step);
                self.correct_endings(&run.id, is_withdrawn, Ending::Withdrawn);
            }
        }
    }

    /// Works like `correct_ending` for several steps.
    fn correct_endings(
        &mut self,
        id: &RunId,
        steps: impl Fn(OperationNo) -> bool,
        correct: Ending,
    ) {
        for change in &mut self.changes {
            if let Change::Attempt {
                run,
                operation,
                purpose: Purpose::Step,
                ending: Some(ending),
                ..
            } = change
                && run.id == *id
                && steps(*operation)
            {
                *ending = correct;
            }
        }
    }

    /// The journal gets the outcomes of items later, so those of new failures are in the run row.
    fn record_failed_items(&mut self, before: Option<&Run>, after: Option<&Run>) {
        let Some(run) = after else { return };
        for map in &run.maps {
            let earlier = before.and_then(|before| before.map(map.operation));
            if map.failed <= earlier.map_or(0, |earlier| earlier.failed) {
                continue;
            }
            for (item, outcome) in &map.outcomes {
                if matches!(outcome, Outcome::Failed { .. }) {
                    self.correct_ending(&run.id, *item, Ending::Failed);
                }
            }
        }
    }

    /// Replaces the ending of a step, which was recorded as [`Ending::Done`] from the run row.
    fn correct_ending(&mut self, id: &RunId, step: OperationNo, correct: Ending) {
        let recorded = self
            .changes
            .iter_mut()
            .rev()
            .find_map(|change| match change {
                Change::Attempt {
                    run,
                    operation,
                    purpose: Purpose::Step,
                    ending: Some(ending),
                    ..
                } if *operation == step && run.id == *id => Some(ending),
                _ => None,
            });
        if let Some(ending) = recorded {
            *ending = correct;
        }
    }

    /// Records a write of a limit's row.
    pub fn record_limit(&mut self, limit: &LimitName, before: Option<&Limit>, after: &Limit) {
        let closed_before = before.and_then(|before| before.closed_until);
        let closed_now = after.closed_until;
        if let Some(until) = closed_now.filter(|until| Some(*until) > closed_before) {
            let limit = limit.clone();
            self.changes.push(Change::LimitClosed { limit, until });
        }
    }

    /// Records a write of a session's row.
    pub fn record_session(&mut self, before: Option<&Session>, after: Option<&Session>) {
        let (session, is_attached) = match (before, after) {
            (None, Some(session)) => (session, true),
            (Some(session), None) => (session, false),
            (Some(_), Some(_)) | (None, None) => return,
        };
        self.changes.push(Change::Worker {
            session: session.id,
            name: session.worker.clone(),
            queue: session.queue.clone(),
            workflows: session
                .workflows
                .iter()
                .map(|(name, _)| name.clone())
                .collect(),
            is_attached,
        });
    }

    /// Compares the open steps, timers and waits of a run. Both lists are sorted by operation.
    fn record_open_items(
        &mut self,
        before: Option<&Run>,
        after: Option<&Run>,
        run_ref: &dyn Fn() -> RunRef,
    ) {
        let Some(queue) = after.or(before).map(|run| &run.queue) else {
            return;
        };
        let nothing = OpenOperations::new();
        let before = before.map_or(&nothing, |run| &run.open);
        let after = after.map_or(&nothing, |run| &run.open);
        let mut old = before.iter().peekable();
        for (operation, open) in after {
            while let Some((closed, old_item)) = old.next_if(|(other, _)| *other < operation) {
                self.record_closed(*closed, old_item, queue, run_ref);
            }
            let old_item = old.next_if(|(other, _)| *other == operation);
            let old_item = old_item.map(|(_, old_item)| old_item);
            self.record_open(*operation, old_item, open, queue, run_ref);
        }
        for (closed, old_item) in old {
            self.record_closed(*closed, old_item, queue, run_ref);
        }
    }

    fn record_open(
        &mut self,
        operation: OperationNo,
        before: Option<&OpenOperation>,
        after: &OpenOperation,
        queue: &Name,
        run_ref: &dyn Fn() -> RunRef,
    ) {
        match &after.kind {
            OpenKind::Step(step) => {
                let before = before.and_then(|before| match &before.kind {
                    OpenKind::Step(step) => Some(&step.attempts),
                    OpenKind::Timer { .. }
                    | OpenKind::Wait { .. }
                    | OpenKind::Receive { .. }
                    | OpenKind::UndoTo(_) => None,
                });
                let target = Target::step(operation, step, queue);
                self.record_attempts(&target, before, &step.attempts, run_ref);
            }
            OpenKind::Wait { signal, due, .. } if before.is_none() => {
                self.changes.push(Change::Wait {
                    run: run_ref(),
                    operation,
                    signal: signal.clone(),
                    due: *due,
                    is_open: true,
                });
            }
            // An entity opens a receive for each request, and its events would push all others out of the buffer.
            OpenKind::Receive { .. } => {}
            OpenKind::Wait { .. } | OpenKind::Timer { .. } | OpenKind::UndoTo(_) => {}
        }
    }

    fn record_closed(
        &mut self,
        operation: OperationNo,
        before: &OpenOperation,
        queue: &Name,
        run_ref: &dyn Fn() -> RunRef,
    ) {
        match &before.kind {
            OpenKind::Step(step) => {
                let target = Target::step(operation, step, queue);
                let ending = if step.withdrawn {
                    Ending::Withdrawn
                } else {
                    Ending::Done
                };
                let ended = target.ended(&step.attempts, run_ref(), ending);
                self.changes.push(ended);
            }
            OpenKind::Wait { signal, due, .. } => self.changes.push(Change::Wait {
                run: run_ref(),
                operation,
                signal: signal.clone(),
                due: *due,
                is_open: false,
            }),
            OpenKind::Timer { due } => self.removed_timers.push((operation, *due)),
            OpenKind::Receive { .. } | OpenKind::UndoTo(_) => {}
        }
    }

    fn record_attempts(
        &mut self,
        target: &Target<'_>,
        before: Option<&Attempts>,
        after: &Attempts,
        run_ref: &dyn Fn() -> RunRef,
    ) {
        let summary = |attempts: &Attempts| (attempts.count, attempt_state(attempts));
        if before.map(summary) == Some(summary(after)) {
            return;
        }
        self.changes.push(Change::Attempt {
            run: run_ref(),
            operation: target.operation,
            step: target.step.clone(),
            queue: target.queue.clone(),
            purpose: target.purpose,
            attempt: after.count,
            state: attempt_state(after),
            previous: before.and_then(previous_state),
            ending: None,
        });
    }

    fn record_undos(
        &mut self,
        before: Option<&Run>,
        after: Option<&Run>,
        run_ref: &dyn Fn() -> RunRef,
    ) {
        let has_undos = |run: Option<&Run>| run.is_some_and(|run| !run.undos.is_empty());
        if !has_undos(before) && !has_undos(after) {
            return;
        }
        let before = before.map_or_default(undos_in_progress);
        let after = after.map_or_default(undos_in_progress);
        for (undo, attempts) in &before {
            if !after
                .iter()
                .any(|(other, _)| other.operation == undo.operation)
            {
                let ended = Target::undo(undo).ended(attempts, run_ref(), Ending::Done);
                self.changes.push(ended);
            }
        }
        for (undo, attempts) in after {
            let mut before = before.iter();
            let before = before.find(|(other, _)| other.operation == undo.operation);
            let before = before.map(|(_, attempts)| *attempts);
            self.record_attempts(&Target::undo(undo), before, attempts, run_ref);
        }
    }
}

/// The step or undo that attempts are made at.
struct Target<'a> {
    operation: OperationNo,
    step: &'a Name,
    queue: &'a Name,
    purpose: Purpose,
}

impl<'a> Target<'a> {
    fn step(operation: OperationNo, step: &'a Step, queue_of_run: &'a Name) -> Self {
        Self {
            operation,
            step: step.handler_name(),
            queue: step.queue.as_ref().unwrap_or(queue_of_run),
            purpose: Purpose::Step,
        }
    }

    fn undo(undo: &'a PendingUndo) -> Self {
        Self {
            operation: undo.operation,
            step: &undo.undo,
            queue: &undo.queue,
            purpose: Purpose::Undo,
        }
    }

    fn ended(&self, last: &Attempts, run: RunRef, ending: Ending) -> Change {
        Change::Attempt {
            run,
            operation: self.operation,
            step: self.step.clone(),
            queue: self.queue.clone(),
            purpose: self.purpose,
            attempt: last.count,
            state: OVER,
            previous: previous_state(last),
            ending: Some(ending),
        }
    }
}

fn previous_state(attempts: &Attempts) -> Option<PreviousState> {
    let since = attempts.state.since()?;
    let state = attempt_state(attempts);
    Some(PreviousState { state, since })
}

/// The undos that have begun and have not ended. Usually there is at most one.
fn undos_in_progress(run: &Run) -> Vec<(&PendingUndo, &Attempts)> {
    let undos = run.undos.iter();
    let begun = undos.filter_map(|undo| Some((undo, undo.attempts.as_ref()?)));
    begun.collect()
}

/// Whether steps may end with this operation because the workflow does not need them any more.
fn withdraws(operation: &Operation) -> bool {
    matches!(
        operation.kind,
        OperationKind::Withdraw(_) | OperationKind::UndoTo(_)
    )
}
