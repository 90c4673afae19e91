//! Invariants of results: what was accepted is stored, and runs get and return nothing else.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use holdfast_scheduler::{
    entry::{
        Advance, AttemptOutcome, ClientCommand, CompleteStep, Operation, OperationKind, Report,
        RunAction, StatedOutcome, StepResult,
    },
    ids::{OperationNo, RunId},
    reply::{AdvanceOutcome, Advanced, End, JournalRow, Outcome, Reply, Status},
    rows::{Key, Row},
    time::Millis,
    values::{outgoing::RequestTry, run::FinishedRun},
};

use super::{
    super::violation::{Violation, require},
    InvariantChecker, LeaseKind, Observation, ObservedRun, OperationRequest,
};

impl InvariantChecker {
    /// Parents get these outputs in the same entry, or later if a person has repaired the child. A child may complete and
    /// begin to undo its steps in one entry, so its journal counts as well.
    pub(super) fn observe_outputs_of_runs(&mut self, entry: &Observation<'_>) {
        for write in entry.writes {
            match (&write.key, &write.after) {
                (Key::Finished(id), Some(Row::Finished(run))) => {
                    if let End::Completed(output) = &run.end {
                        self.outputs_of_runs.insert((id.clone(), output.clone()));
                    }
                }
                (Key::Journal(id, ..), Some(Row::Journal(row))) => {
                    for operation in &row.operations {
                        if let OperationKind::Complete(output) = &operation.kind {
                            self.outputs_of_runs.insert((id.clone(), output.clone()));
                        }
                    }
                }
                _ => {}
            }
        }
    }

    pub(super) fn record_stated_output(&mut self, settle: &CompleteStep) {
        if let StatedOutcome::Done(output) = &settle.outcome
            && let Some(run) = self.runs.get_mut(&settle.run)
        {
            run.stated_outputs.push(if output.is_empty() {
                Bytes::from_static(b"null")
            } else {
                output.clone()
            });
        }
    }

    pub(super) fn request_end(&mut self, run: &RunId, end: Status) {
        if let Some(run) = self.runs.get_mut(run) {
            run.requested_ends.push(end);
        }
    }

    /// Notes when a step may be tried again after a failure that was accepted.
    pub(super) fn record_failure(&mut self, run: &RunId, result: &StepResult) {
        let now = self.now;
        let Some(operation) = self.leased_step(run, result.operation, result.fence) else {
            return;
        };
        let requested = match &result.outcome {
            AttemptOutcome::Retryable { after, .. } => *after,
            AttemptOutcome::Panicked(_) => None,
            _ => return,
        };
        // The jitter takes at most half of the delay.
        let shortest = operation
            .step()
            .map(|spec| Millis(spec.retry.initial.0 / 2));
        let delay = requested.or(shortest).unwrap_or_default();
        operation.retry_at = now.after(delay);
    }

    /// `rows` are those that the command has written.
    pub(super) fn check_report(
        &self,
        report: &Report,
        rows: &[&JournalRow],
    ) -> Result<(), Violation> {
        let fence = &report.result.fence;
        let kind = self.leases.get(fence);
        let kind = kind.or_else(|| self.lost_leases.get(fence));
        let is_of_step = matches!(kind, Some(LeaseKind::Body(_) | LeaseKind::Probe(_)));
        match self.runs.get(&report.run).filter(|_| is_of_step) {
            Some(run) => check_stored(run, &report.run, &report.result, rows),
            None => Ok(()),
        }
    }

    /// A run that was paused, cancelled or terminated is so, and the reply has its status.
    pub(super) fn check_acknowledged_change(
        &self,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let mut commands = entry.client_commands();
        let (Some((command, Reply::Changed(status))), 1) =
            (commands.next(), entry.commands().len())
        else {
            return Ok(());
        };
        let (change, has_happened) = match command {
            ClientCommand::ChangeRun(RunAction::Pause, change) => {
                let is_held = matches!(status, Status::Paused | Status::Quarantined);
                (change, is_held)
            }
            ClientCommand::ChangeRun(RunAction::Cancel, change) if *status == Status::Paused => {
                // It was ending already, and waits for a step that does not stop.
                let run = self.open_runs.get(&change.run);
                let waits = run.is_some_and(|run| {
                    run.is_ending()
                        && run.is_paused_by_system()
                        && run.time_limit.stop_due.is_some()
                });
                (change, waits)
            }
            ClientCommand::ChangeRun(RunAction::Cancel, change)
                if self
                    .entities
                    .get(&change.run)
                    .is_some_and(|entity| entity.in_progress.is_none()) =>
            {
                (change, true)
            }
            ClientCommand::ChangeRun(RunAction::Cancel | RunAction::Terminate, change) => {
                (change, *status == Status::Undoing || status.is_final())
            }
            ClientCommand::ChangeRun(RunAction::Resume, change) => (change, true),
            _ => return Ok(()),
        };
        let id = &change.run;
        let open = self.open_runs.get(id).map(|run| run.status());
        let current = open.or_else(|| self.runs.get(id)?.ended);
        require!(
            current == Some(*status) && (has_happened || !entry.has_new_call()),
            "S1",
            "run {id} is {current:?} after {command:?} with the reply {status:?}"
        );
        Ok(())
    }
}

impl ObservedRun {
    /// Whether an attempt at this step, or a person, has returned this output.
    pub(super) fn has_returned(&self, step: OperationNo, output: &Bytes) -> bool {
        let operation = self.operations.get(&step);
        operation.is_some_and(|operation| operation.outputs.contains(output))
            || self.stated_outputs.contains(output)
    }
}

/// The journal has everything that an accepted Advance contains, and the reply has every delivery that the driver has
/// not seen. An Advance that does not continue the run may count only in part.
pub(super) fn check_accepted(
    run: &ObservedRun,
    advance: &Advance,
    advanced: &Advanced,
    rows: &[&JournalRow],
) -> Result<(), Violation> {
    let (id, seen) = (&advance.run, advance.seen.0);
    match advanced.outcome {
        AdvanceOutcome::GoesOn | AdvanceOutcome::Suspended | AdvanceOutcome::DeliveriesWait => {}
        AdvanceOutcome::Finished | AdvanceOutcome::Interrupted | AdvanceOutcome::Superseded => {
            return Ok(());
        }
    }
    let requested = advance
        .operations
        .iter()
        .filter(|operation| !operation.is_ending());
    let stored = rows.iter().flat_map(|row| &row.operations);
    require!(
        stored.clone().count() == requested.clone().count()
            && stored
                .zip(requested)
                .all(|(stored, requested)| is_as_requested(stored, requested)),
        "S1",
        "the journal of {id} lacks operations of Advance {}",
        advance.number
    );
    for result in &advance.results {
        check_stored(run, id, result, rows)?;
    }
    let deliveries = advanced.deliveries.iter();
    let numbers: Vec<u32> = deliveries
        .filter_map(|row| row.delivery)
        .map(|number| number.0)
        .collect();
    let last = numbers.last().copied().unwrap_or(seen);
    let has_all = numbers.iter().copied().eq(seen + 1..=last) && last >= run.last_delivery;
    require!(
        has_all || run.drive != Some(advance.fence),
        "S24",
        "the driver of {id} has seen {seen} of {} deliveries, and got {numbers:?}",
        run.last_delivery
    );
    Ok(())
}

/// Whether an operation of the journal differs only by what it has inherited from an earlier try.
fn is_as_requested(stored: &Operation, requested: &Operation) -> bool {
    let mut operation = stored.clone();
    match &mut operation.kind {
        OperationKind::Step(step) => {
            step.inherited_key = None;
            if matches!(&requested.kind, OperationKind::Step(own) if own.key_name.is_none()) {
                step.key_name = None;
            }
            if let Some(request) = &mut step.request {
                Arc::make_mut(request).this_try = RequestTry::default();
            }
        }
        OperationKind::Map(map) => map.inherited_keys.clear(),
        _ => {}
    }
    operation == *requested
}

/// The outputs of items are stored later, together with others.
fn check_stored(
    run: &ObservedRun,
    id: &RunId,
    result: &StepResult,
    rows: &[&JournalRow],
) -> Result<(), Violation> {
    let number = result.operation;
    let operation = run.operations.get(&number);
    let AttemptOutcome::Done(output) = &result.outcome else {
        return Ok(());
    };
    let outcome = (number, Outcome::Done(output.clone()));
    let is_stored = rows.iter().any(|row| row.outcomes.contains(&outcome));
    require!(
        is_stored || operation.is_none_or(|operation| operation.step().is_none()),
        "S1",
        "the output of step {number} was accepted, but is not in the journal of {id}, which got {rows:?}"
    );
    Ok(())
}

/// A workflow function gets only outputs that a worker, a person or the child run has returned.
pub(super) fn check_source(
    run: &ObservedRun,
    id: &RunId,
    (number, outcome): (OperationNo, &Outcome),
    outputs_of_runs: &BTreeSet<(RunId, Bytes)>,
) -> Result<(), Violation> {
    let (Some(operation), Outcome::Done(output)) = (run.operations.get(&number), outcome) else {
        return Ok(());
    };
    let is_known = match &operation.request {
        // Nothing waits for the reply to a send.
        OperationRequest::Step(step)
            if step
                .request
                .as_ref()
                .is_some_and(|spec| spec.send_after.is_some()) =>
        {
            output == "null"
        }
        OperationRequest::Step(_) => run.has_returned(number, output),
        // A detached child has no output for its parent.
        OperationRequest::Child(child) => {
            output.is_empty() || outputs_of_runs.contains(&(child.clone(), output.clone()))
        }
        OperationRequest::Map(..)
        | OperationRequest::Timer(_)
        | OperationRequest::Wait(..)
        | OperationRequest::Receive(_)
        | OperationRequest::UndoTo(_)
        | OperationRequest::Other => true,
    };
    require!(
        is_known,
        "S4",
        "run {id} got an output of operation {number} that was never returned"
    );
    Ok(())
}

/// Runs end only as their functions, people, their schedules or their time say. An attached child may end with its parent.
pub(super) fn check_cause(run: &ObservedRun, finished: &FinishedRun) -> Result<(), Violation> {
    let (id, end) = (&finished.id, &finished.end);
    let has_cause = match end {
        End::Completed(_) if run.is_entity() => true, // `entities` checks this
        End::Completed(output) => run.output.as_ref() == Some(output),
        End::Failed { .. } => true,
        End::Cancelled(_) | End::Terminated { .. } => {
            let parent = finished.parent_run.as_ref();
            run.requested_ends.contains(&end.status())
                || parent.is_some_and(|parent| !parent.detached)
        }
        End::TimedOut(_) => {
            let timeout = finished.timeout;
            timeout.is_some_and(|timeout| finished.ended >= finished.started.after(timeout))
        }
    };
    require!(has_cause, "S4", "run {id} ended without a cause as {end:?}");
    Ok(())
}
