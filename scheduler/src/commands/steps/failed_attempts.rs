//! Keeps the errors of the first and the newest failed attempts with their run, in rows that only a failure writes.
//!
//! A generation numbers these rows, and each step knows its own numbers. So no command searches for rows. A step that has
//! enough of them overwrites the oldest one after its first three, and each new number beyond the maximum of a run deletes
//! the smallest one.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds::{
        FAILED_ATTEMPTS_PER_RUN_MAX, FIRST_FAILED_ATTEMPTS_MAX, LAST_FAILED_ATTEMPTS_MAX,
        NAME_BYTES_MAX, TRACEBACK_BYTES_MAX,
    },
    effect::{Effect, FailedLease},
    entry::{AttemptOutcome, StepResult, Work},
    ids::{Generation, RunId},
    levels,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Millis,
    values::{
        failed_attempt::{AttemptKind, FailedAttempt},
        kept_journal::KeptJournal,
        run::{FinishedRun, Run},
        step::{AttemptState, Phase, Step, truncated, truncated_to},
    },
    views::AnyRun,
};

/// The code of an attempt whose lease has ended without a result.
pub const LOST: &str = "LOST";
/// The code of an attempt that has exceeded its timeout, or has sent no heartbeat in time.
pub const TIMED_OUT: &str = "TIMED_OUT";
const RETRYABLE: &str = "RETRYABLE";
const PANICKED: &str = "PANICKED";

/// A failed attempt whose consequences are not decided yet. The step may be gone afterwards, so this has everything
/// that `store` needs of it.
pub struct Failure {
    work: Work,
    attempt: FailedAttempt,
    /// As in `Attempts`.
    rows: Vec<u32>,
    /// `None` unless another worker might have done better.
    lease: Option<FailedLease>,
}

/// The code and the message of a reported outcome, if it is a failure.
fn error_of(outcome: &AttemptOutcome) -> Option<(&str, &str)> {
    match outcome {
        AttemptOutcome::Done(_)
        | AttemptOutcome::Absent
        | AttemptOutcome::Retryable { not_yet: true, .. } => None,
        AttemptOutcome::Retryable { message, .. } => Some((RETRYABLE, message)),
        AttemptOutcome::Terminal { code, message } => Some((code, message)),
        AttemptOutcome::Throttled { message, .. } => Some(("THROTTLED", message)),
        AttemptOutcome::Panicked(message) => Some((PANICKED, message)),
        AttemptOutcome::Unsure(message) => Some(("UNSURE", message)),
        AttemptOutcome::Stopped => Some((LOST, "its attempt was stopped")),
    }
}

/// The delay that a limit will cause, which the state of the step does not show.
fn throttled_for(outcome: &AttemptOutcome) -> Option<Millis> {
    match outcome {
        AttemptOutcome::Throttled { after, .. } => Some(*after),
        _ => None,
    }
}

fn traceback_of<R: Rows>(context: &ApplyContext<'_, R>, result: &StepResult) -> String {
    if context.level < levels::TRACEBACKS_KEPT {
        return String::new();
    }
    truncated_to(&result.traceback, TRACEBACK_BYTES_MAX)
}

/// Describes the attempt under the live lease, if the outcome that its worker reports is a failure.
pub fn reported<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    work: &Work,
    result: &StepResult,
) -> Result<Option<Failure>, Fault> {
    let Some(error) = error_of(&result.outcome) else {
        return Ok(None);
    };
    let mut failure = describe(context, run, work, error)?;
    if let Some(failure) = &mut failure {
        failure.attempt.wait = throttled_for(&result.outcome);
        failure.attempt.traceback = traceback_of(context, result);
    }
    Ok(failure)
}

/// Describes the attempt under the live lease, which ends with this code and message. A step that was asked to stop has
/// not failed by stopping.
pub fn describe<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    work: &Work,
    (code, message): (&str, &str),
) -> Result<Option<Failure>, Fault> {
    let found = match *work {
        _ if context.level < levels::FAILED_ATTEMPTS_KEPT => None,
        Work::Run(_) => None,
        Work::Step(_, operation) if code == LOST && run.is_withdrawn(operation) => None,
        Work::Step(_, operation) => run.step(operation).map(|step| {
            let kind = match step.phase {
                Phase::Body => AttemptKind::Step,
                Phase::Probe => AttemptKind::Probe,
            };
            (operation, kind, step.handler_name(), &step.attempts)
        }),
        Work::Undo(_, operation) => run.undo(operation).and_then(|undo| {
            let attempts = undo.attempts.as_ref()?;
            Some((operation, AttemptKind::Undo, &undo.undo, attempts))
        }),
    };
    let Some((operation, kind, name, attempts)) = found else {
        return Ok(None);
    };
    let Some(lease) = attempts.lease() else {
        return Ok(None);
    };
    let session = context.session(lease.session)?;
    let retry = match *work {
        Work::Step(_, operation) if run.step(operation).is_some_and(Step::is_local) => {
            Work::Run(run.id.clone())
        }
        Work::Step(..) | Work::Undo(..) | Work::Run(_) => work.clone(),
    };
    Ok(Some(Failure {
        lease: matches!(code, RETRYABLE | PANICKED | TIMED_OUT).then(|| FailedLease {
            retry,
            step: name.clone(),
            session: lease.session,
            fence: lease.fence,
        }),
        work: work.clone(),
        rows: attempts.failure_rows.clone(),
        attempt: FailedAttempt {
            operation,
            kind,
            name: name.clone(),
            number: attempts.count,
            started: lease.since,
            ended: context.now,
            wait: None,
            worker: session.as_ref().map(|session| session.worker.clone()),
            build: session.and_then(|session| session.build.clone()),
            code: truncated_to(code, NAME_BYTES_MAX),
            message: truncated(message),
            traceback: String::new(),
        },
    }))
}

/// Deletes the row of a lost attempt whose worker reports after all. If the outcome is a failure, returns the attempt
/// with its true error.
pub fn reported_late<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    work: &Work,
    result: &StepResult,
) -> Result<Option<Failure>, Fault> {
    let (id, generation, outcome) = (run.id.clone(), run.generation, &result.outcome);
    let Some(attempts) = run.attempts_mut(work) else {
        return Ok(None);
    };
    let Some(&row) = attempts.failure_rows.last() else {
        return Ok(None);
    };
    let lost = context.failed_attempt(&id, generation, row)?;
    let Some(lost) = lost.filter(|lost| lost.number == attempts.count) else {
        return Ok(None);
    };
    attempts.failure_rows.pop();
    context.delete(Key::FailedAttempt(id, generation, row));
    Ok(error_of(outcome).map(|(code, message)| Failure {
        lease: None,
        work: work.clone(),
        rows: attempts.failure_rows.clone(),
        attempt: FailedAttempt {
            ended: context.now,
            wait: throttled_for(outcome),
            code: truncated_to(code, NAME_BYTES_MAX),
            message: truncated(message),
            traceback: traceback_of(context, result),
            ..Arc::unwrap_or_clone(lost)
        },
    }))
}

/// Writes the row of a failed attempt, once it is decided whether and when the next one follows.
pub fn store<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run, failure: Option<Failure>) {
    let Some(Failure {
        work,
        mut attempt,
        mut rows,
        lease,
    }) = failure
    else {
        return;
    };
    if let Some(lease) = lease {
        context.emit(Effect::AttemptFailed(lease));
    }
    rows.retain(|row| *row >= first_row(run.step_failures.rows));
    let first_kept = if context.level >= levels::FIRST_FAILED_ATTEMPTS_KEPT {
        FIRST_FAILED_ATTEMPTS_MAX
    } else {
        0
    };
    let row = if rows.len() >= first_kept + LAST_FAILED_ATTEMPTS_MAX {
        rows.remove(first_kept)
    } else {
        new_row(context, run)
    };
    rows.push(row);
    let attempts = run.attempts_mut(&work);
    attempt.wait = match attempts.as_ref().map(|attempts| &attempts.state) {
        Some(AttemptState::Backoff { until, .. }) => Some(until.since(context.now)),
        Some(AttemptState::Scheduled { .. } | AttemptState::WaitingForLimit { .. }) => {
            Some(attempt.wait.unwrap_or_default())
        }
        Some(AttemptState::Leased(_) | AttemptState::Held | AttemptState::Sent(_)) | None => None,
    };
    if let Some(attempts) = attempts {
        attempts.failure_rows = rows;
    }
    let key = Key::FailedAttempt(run.id.clone(), run.generation, row);
    context.put(key, Row::FailedAttempt(Arc::new(attempt)));
}

/// The smallest number that can have a row, after this many were used.
pub fn first_row(used: u32) -> u32 {
    used.saturating_sub(FAILED_ATTEMPTS_PER_RUN_MAX)
}

fn new_row<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> u32 {
    let row = run.step_failures.next_row();
    if let Some(oldest) = row.checked_sub(FAILED_ATTEMPTS_PER_RUN_MAX) {
        context.delete(Key::FailedAttempt(run.id.clone(), run.generation, oldest));
    }
    row
}

/// Gives a restarted run the failed attempts of the steps whose outcomes it keeps.
pub fn copy_kept<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    earlier: &FinishedRun,
    journal: &KeptJournal,
) -> Result<(), Fault> {
    let attempts = read(context, &run.id, earlier.generation, earlier.failure_rows)?;
    if attempts.is_empty() {
        return Ok(());
    }
    let kept = journal.operations_with_outcome();
    for attempt in attempts {
        if kept.contains(&attempt.operation) {
            let row = new_row(context, run);
            let key = Key::FailedAttempt(run.id.clone(), run.generation, row);
            context.put(key, Row::FailedAttempt(attempt));
        }
    }
    Ok(())
}

pub fn delete<R: Rows>(context: &mut ApplyContext<'_, R>, run: &FinishedRun) {
    for row in first_row(run.failure_rows)..run.failure_rows {
        context.delete(Key::FailedAttempt(run.id.clone(), run.generation, row));
    }
}

/// The failed attempts of a generation, by step. Those of a step come before those of its undo, and the oldest first.
pub fn list<R: ReadRows + ?Sized>(
    rows: &R,
    run: &AnyRun,
) -> Result<Vec<Arc<FailedAttempt>>, Fault> {
    let mut attempts = match run {
        AnyRun::Live(run) => read(rows, &run.id, run.generation, run.step_failures.rows)?,
        AnyRun::Final(run) => read(rows, &run.id, run.generation, run.failure_rows)?,
    };
    attempts.sort_by_key(|attempt| (attempt.series(), attempt.number));
    Ok(attempts)
}

fn read<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    generation: Generation,
    used: u32,
) -> Result<Vec<Arc<FailedAttempt>>, Fault> {
    let mut attempts = Vec::new();
    if used == 0 {
        return Ok(attempts);
    }
    let first = Key::FailedAttempt(id.clone(), generation, first_row(used));
    let range = KeyRange::starting_at(first, PrefixDepth::Two);
    rows.scan(&range, &mut |_, row| {
        let Row::FailedAttempt(attempt) = row else {
            return false;
        };
        attempts.push(attempt);
        true
    })?;
    Ok(attempts)
}
