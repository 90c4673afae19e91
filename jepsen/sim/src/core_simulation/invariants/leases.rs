//! Invariants of leases: who may run what, with which fence and as which attempt.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::{Certainty, ClientCommand, StepSpec, Work},
    ids::{Fence, OperationNo, RunId},
    reply::End,
    rows::Row,
    time::Timestamp,
    values::{
        run::{ResumeState, Run},
        step::{Phase, Step},
    },
};

use super::{
    super::{
        recording_rows::Write,
        violation::{Violation, require},
    },
    InvariantChecker, LeaseKind, Observation, ObservedOperation, ObservedRun, OperationRequest,
};

pub(super) fn run_in(row: Option<&Row>) -> Option<&Arc<Run>> {
    match row {
        Some(Row::Run(run)) => Some(run),
        _ => None,
    }
}

fn leases_of(run: Option<&Arc<Run>>) -> Vec<(Work, Fence)> {
    let leases = run.map_or_default(|run| run.leases());
    leases
        .into_iter()
        .map(|(work, lease)| (work, lease.fence))
        .collect()
}

/// The fences of the leases that begin with this write.
pub(super) fn new_leases(write: &Write) -> Vec<Fence> {
    let Some(run) = run_in(write.after.as_ref()) else {
        return Vec::new();
    };
    let before = leases_of(run_in(write.before.as_ref()));
    let after = leases_of(Some(run)).into_iter();
    let new = after.filter(|lease| !before.contains(lease));
    new.map(|(_, fence)| fence).collect()
}

/// Whether this is the lease on a local step of a quarantined run. Its driver had to stop, so it has dropped the
/// step and reports nothing. `run` still has the lease.
fn is_dropped(run: &Run, fence: Fence) -> bool {
    let mut local_steps = run.steps().filter(|(_, step)| step.is_local());
    run.driver.lease.is_none() && local_steps.any(|(_, step)| step.attempts.is_leased_under(fence))
}

/// Whether a worker has returned a step, its run or everything, and said that the step had never begun. `run` still has
/// the lease. A worker cannot know that of a step that its driver has dropped.
fn is_unbegun(run: &Run, fence: Fence, entry: &Observation<'_>) -> bool {
    if is_dropped(run, fence) {
        return false;
    }
    let leases = run.leases();
    let lease = leases.iter().find(|(_, lease)| lease.fence == fence);
    let session = lease.map(|(_, lease)| lease.session);
    entry.client_commands().any(|(command, _)| match command {
        ClientCommand::ReturnLeases(leases) if leases.unbegun => {
            let mut steps = leases.steps.iter();
            leases.runs.iter().any(|(id, _)| *id == run.id)
                || steps.any(|(_, _, step)| *step == fence)
                || (leases.rest_of.is_some() && leases.rest_of == session)
        }
        _ => false,
    })
}

impl InvariantChecker {
    pub(super) fn check_run(
        &mut self,
        id: &RunId,
        write: &Write,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let (before, after) = (run_in(write.before.as_ref()), run_in(write.after.as_ref()));
        let Some(generation) = after.or(before).map(|run| run.generation) else {
            return Ok(());
        };
        let (old_leases, new_leases) = (leases_of(before), leases_of(after));
        if let Some(observed) = self.run_mut(id, generation) {
            observed.is_cancelled &= !after.is_some_and(|run| run.is_between_requests());
            let ended = old_leases
                .iter()
                .filter(|lease| !new_leases.contains(lease));
            for (work, fence) in ended {
                if let Some(run) = before {
                    self.end_lease(run, work, *fence, entry);
                }
            }
            let begun = new_leases
                .iter()
                .filter(|lease| !old_leases.contains(lease));
            for (work, fence) in begun {
                if let Some(run) = after {
                    let is_held = |run: &Arc<Run>| run.is_paused_or_quarantined();
                    require!(
                        !(before.is_some_and(is_held) && is_held(run)),
                        "S17",
                        "{work:?} was granted although its run is held"
                    );
                    self.check_worker(run, work, *fence)?;
                    self.begin_lease(run, work, *fence)?;
                }
            }
        } else {
            // A later command of this entry has begun the next generation.
            let ended = old_leases.iter().map(|(_, fence)| *fence);
            self.ended_leases.extend(ended);
        }
        after.map_or(Ok(()), |run| check_retries(run))?;
        self.check_admissions(before.map(|run| &**run), after.map(|run| &**run), entry)
    }

    fn end_lease(&mut self, before: &Run, work: &Work, fence: Fence, entry: &Observation<'_>) {
        self.ended_leases.insert(fence);
        if is_dropped(before, fence) {
            self.reported_attempts.insert(fence);
        }
        let kind = self.leases.get(&fence).copied();
        let has_result = self.attempts_with_result.contains(&fence);
        let Some(run) = self.runs.get_mut(&before.id) else {
            return;
        };
        match work {
            Work::Run(_) => run.drive = None,
            Work::Step(_, operation) => {
                if let Some(operation) = run.operations.get_mut(operation) {
                    operation.lease = None;
                    let was_body = matches!(kind, Some(LeaseKind::Body(_)));
                    let is_forgiven = run.resumed_at == entry.index && !operation.has_probe();
                    let may_have_begun = was_body && !is_unbegun(before, fence, entry);
                    operation.may_have_happened |= !has_result && may_have_begun && !is_forgiven;
                }
            }
            Work::Undo(..) => {}
        }
    }

    fn begin_lease(&mut self, run: &Run, work: &Work, fence: Fence) -> Result<(), Violation> {
        require!(
            fence > self.newest_fence,
            "S7",
            "{work:?} was granted with fence {fence} after {}",
            self.newest_fence
        );
        let is_used = self.leases.contains_key(&fence);
        require!(!is_used, "S7", "two leases have fence {fence}");
        let now = self.now;
        let Some(observed) = self.runs.get_mut(work.run()) else {
            return Ok(());
        };
        let kind = match work {
            Work::Run(_) => {
                require!(
                    observed.drive.is_none(),
                    "S6",
                    "run {} has two drivers",
                    run.id
                );
                require!(
                    !observed.is_cancelled,
                    "S17",
                    "run {} got a driver after an acknowledged cancel",
                    run.id
                );
                (observed.drive, observed.last_delivery) = (Some(fence), 0);
                LeaseKind::Drive
            }
            Work::Step(_, operation) => begin_step(observed, run, *operation, fence, now)?,
            Work::Undo(_, operation) => begin_undo(observed, run, *operation)?,
        };
        self.leases.insert(fence, kind);
        Ok(())
    }
}

/// A step waits for another attempt only if its policy allows one.
fn check_retries(run: &Run) -> Result<(), Violation> {
    for (number, step) in run.steps() {
        let (failures, max) = (step.attempts.failures, step.retry.max_attempts);
        require!(
            step.attempts.retry_at().is_none() || max.is_none_or(|max| failures < max),
            "S9",
            "step {number} of run {} is retried after {failures} failures, but its policy allows {max:?} attempts",
            run.id
        );
    }
    Ok(())
}

fn begin_step(
    observed: &mut ObservedRun,
    run: &Run,
    number: OperationNo,
    fence: Fence,
    now: Timestamp,
) -> Result<LeaseKind, Violation> {
    let id = &run.id;
    require!(
        !observed.is_cancelled,
        "S17",
        "step {number} of run {id} was granted after an acknowledged cancel"
    );
    let Some(step) = run.step(number) else {
        return Ok(LeaseKind::Body(number));
    };
    let kind = match step.phase {
        Phase::Body => LeaseKind::Body(number),
        Phase::Probe => LeaseKind::Probe(number),
    };
    let Some(operation) = observed.operations.get_mut(&number) else {
        // The command writes the journal row with the operation after this row.
        let mut operation = ObservedOperation::new(OperationRequest::Other);
        operation.begin_attempt(step.phase, fence, step.attempts.count);
        observed.operations.insert(number, operation);
        return Ok(kind);
    };
    require!(
        !operation.is_done,
        "S5a",
        "step {number} of run {id} was granted after it had completed"
    );
    require!(
        operation.withdrawn_by.is_none(),
        "S5a",
        "step {number} of run {id} was granted after its function had withdrawn it"
    );
    require!(
        operation.lease.is_none(),
        "S6",
        "step {number} of run {id} has two leases"
    );
    require!(
        fence > operation.newest_fence,
        "S7",
        "step {number} of run {id} was granted with fence {fence} after {}",
        operation.newest_fence
    );
    check_attempt(operation, step, (id, number), now)?;
    operation.begin_attempt(step.phase, fence, step.attempts.count);
    Ok(kind)
}

/// An attempt follows the last one, has what that has stored, and comes only if and when the step may be tried again.
fn check_attempt(
    operation: &ObservedOperation,
    step: &Step,
    (id, number): (&RunId, OperationNo),
    now: Timestamp,
) -> Result<(), Violation> {
    let (attempt, last) = (step.attempts.count, operation.attempts);
    require!(
        attempt == last + 1,
        "S9",
        "attempt {attempt} at step {number} of run {id} comes after attempt {last}"
    );
    require!(
        step.attempts.saved == operation.saved,
        "S28",
        "attempt {attempt} at step {number} of run {id} got the saved value {:?} instead of {:?}",
        step.attempts.saved,
        operation.saved
    );
    require!(
        step.attempts.progress == operation.progress,
        "S28",
        "attempt {attempt} at step {number} of run {id} got the progress {:?} instead of {:?}",
        step.attempts.progress,
        operation.progress
    );
    require!(
        now >= operation.retry_at,
        "S13",
        "step {number} of run {id} was tried again at {now}, but has to wait until {}",
        operation.retry_at
    );
    if step.phase == Phase::Body && operation.may_have_happened {
        require!(
            operation.certainty() != Some(&Certainty::AtMostOnce),
            "S9",
            "at-most-once step {number} of run {id} may have happened, and was granted again"
        );
        require!(
            !operation.has_probe(),
            "S9",
            "step {number} of run {id} was granted again before its probe"
        );
    }
    Ok(())
}

/// Undos run newest step first.
pub(super) fn check_order_of_undos(
    observed: &ObservedRun,
    run: &Run,
    number: OperationNo,
) -> Result<(), Violation> {
    let id = &run.id;
    let ending = observed.ending;
    let is_due = |operation: &ObservedOperation| match run.resume_state() {
        ResumeState::Undoing {
            end: End::Completed(_),
        } => operation.was_withdrawn(ending),
        ResumeState::Undoing { .. } => true,
        ResumeState::Live | ResumeState::Scheduled { .. } => operation.is_undo_requested,
    };
    for (newer, operation) in observed.operations.range(number..).skip(1) {
        require!(
            !(operation.needs_undo && is_due(operation)),
            "S23",
            "operation {number} of run {id} is undone before the newer operation {newer}"
        );
    }
    Ok(())
}

/// An undo runs only after the step itself has ended.
fn begin_undo(
    observed: &mut ObservedRun,
    run: &Run,
    number: OperationNo,
) -> Result<LeaseKind, Violation> {
    let id = &run.id;
    check_order_of_undos(observed, run, number)?;
    let Some(operation) = observed.operations.get_mut(&number) else {
        return Ok(LeaseKind::Undo(number));
    };
    require!(
        operation.lease.is_none(),
        "S23",
        "the undo of step {number} of run {id} was granted while the step was running"
    );
    let undo = run.undos.iter().find(|undo| undo.operation == number);
    let attempts = undo.and_then(|undo| undo.attempts.as_ref());
    let attempt = attempts.map_or(0, |attempts| attempts.count);
    let last = operation.undo_attempts;
    require!(
        attempt == last + 1,
        "S9",
        "attempt {attempt} at undoing operation {number} of run {id} comes after attempt {last}"
    );
    operation.undo_attempts = attempt;
    Ok(LeaseKind::Undo(number))
}

impl ObservedOperation {
    pub(super) fn new(request: OperationRequest) -> Self {
        Self {
            request,
            outcome: None,
            is_done: false,
            lease: None,
            attempts: 0,
            newest_fence: Fence::default(),
            may_have_happened: false,
            needs_undo: false,
            withdrawn_by: None,
            is_undo_requested: false,
            undo_attempts: 0,
            key: None,
            has_read_key: false,
            saved: None,
            progress: None,
            outputs: Vec::new(),
            retry_at: Timestamp(0),
            received: None,
            given_back_by: None,
        }
    }

    fn begin_attempt(&mut self, phase: Phase, fence: Fence, attempt: u32) {
        (self.lease, self.newest_fence, self.attempts) = (Some(fence), fence, attempt);
        self.needs_undo |= self.has_undo() && phase == Phase::Body;
    }

    pub(super) fn set_request(&mut self, request: OperationRequest) {
        self.request = request;
        self.needs_undo |= self.has_undo() && self.attempts > 0;
    }

    pub(super) fn has_undo(&self) -> bool {
        self.step().is_some_and(|spec| spec.undo.is_some())
    }

    pub(super) fn step(&self) -> Option<&StepSpec> {
        match &self.request {
            OperationRequest::Step(spec) => Some(spec),
            OperationRequest::Child(_)
            | OperationRequest::Map(..)
            | OperationRequest::Timer(_)
            | OperationRequest::Wait(..)
            | OperationRequest::Receive(_)
            | OperationRequest::UndoTo(_)
            | OperationRequest::Other => None,
        }
    }

    fn certainty(&self) -> Option<&Certainty> {
        self.step().map(|spec| &spec.certainty)
    }

    pub(super) fn has_probe(&self) -> bool {
        matches!(self.certainty(), Some(Certainty::Reconcile(_)))
    }

    /// Whether the workflow function had withdrawn its step, or had ended before the step.
    pub(super) fn was_withdrawn(&self, ending: Option<(u64, u32)>) -> bool {
        self.withdrawn_by.is_some()
            || ending.is_none_or(|ending| self.outcome.is_none_or(|outcome| outcome > ending))
    }
}
