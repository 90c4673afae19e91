//! The errors that a run has now, or has ended with, and its losses.

use super::{AnyRun, Reader};
use crate::{
    commands::steps::failed_attempts,
    ids::{Name, RunId},
    reply::End,
    rows::{Fault, ReadRows, TypedRows},
    time::Timestamp,
    values::{
        build::FailedBuild,
        cause::{Cause, first_quote},
        failed_attempt::FailedAttempt,
        run::{FailedStep, Mode, Run},
    },
};

/// An error as one reader may see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunError {
    /// The step or undo. `None` if the workflow function itself failed, or if the run is quarantined.
    pub step: Option<Name>,
    /// `None` until a step has failed for good.
    pub code: Option<String>,
    pub message: String,
    pub cause: Cause,
    /// When the first attempt failed.
    pub first: Timestamp,
    pub last: Timestamp,
    /// Whether there is a next attempt without a person.
    pub is_retried: bool,
    /// Set while that attempt waits for its time.
    pub next_try: Option<Timestamp>,
    /// As in `Loss`, like the next field. Both are 0 unless the error is a loss.
    pub dead_letters: u64,
    pub dropped: u64,
}

impl RunError {
    fn new(
        workflow: &Name,
        step: Option<&Name>,
        code: Option<&str>,
        message: &str,
        at: Timestamp,
    ) -> Self {
        Self {
            step: step.cloned(),
            code: code.map(str::to_owned),
            message: message.to_owned(),
            cause: Cause::new(workflow, step, code, message),
            first: at,
            last: at,
            is_retried: false,
            next_try: None,
            dead_letters: 0,
            dropped: 0,
        }
    }

    fn hide_quotes(&mut self) {
        self.cause = self.cause.up_to_quote();
        if let Some(at) = first_quote(&self.message) {
            self.message.replace_range(at.., "…");
        }
    }
}

/// The errors of open steps and undos come first. With `hides_quotes`, nothing in the result depends on what follows the
/// first quotation mark of a message.
pub fn errors(run: &AnyRun, hides_quotes: bool) -> Vec<RunError> {
    let mut errors = match run {
        AnyRun::Live(run) => errors_of_open_run(run),
        AnyRun::Final(run) => {
            let step = run.failed_step.as_ref();
            Vec::from_iter(failure(&run.workflow, &run.end, step, run.ended))
        }
    };
    if hides_quotes {
        errors.iter_mut().for_each(RunError::hide_quotes);
    }
    errors
}

/// The build with which an error of this step has begun, or one of the workflow function.
pub fn first_failed_build<R: ReadRows + ?Sized>(
    rows: &R,
    run: &AnyRun,
    step: Option<&Name>,
) -> Result<Option<FailedBuild>, Fault> {
    let Some(step) = step else {
        return Ok(match run {
            AnyRun::Live(run) => run.step_failures.function.clone(),
            AnyRun::Final(run) => run.failed_function.clone(),
        });
    };
    let mut attempts = failed_attempts::list(rows, run)?;
    attempts.retain(|attempt| attempt.name == *step);
    attempts.sort_by_key(|attempt| attempt.ended);
    // Earlier attempts may have had another error, on another build.
    let kind_of = |attempt: &FailedAttempt| {
        let cause = Cause::new(run.workflow(), None, None, &attempt.message);
        (attempt.code.clone(), cause)
    };
    let last_kind = attempts.last().map(|last| kind_of(last));
    let first = attempts
        .iter()
        .find(|attempt| Some(kind_of(attempt)) == last_kind);
    Ok(first.and_then(|first| {
        let (name, at) = (first.build.clone()?, first.ended);
        Some(FailedBuild { name, at })
    }))
}

/// The losses of a run, the newest first. The name of a request stands for the step.
pub fn losses<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    reader: &Reader,
) -> Result<Vec<RunError>, Fault> {
    let Some(losses) = rows.losses(run)? else {
        return Ok(Vec::new());
    };
    let seen = losses
        .list
        .iter()
        .rev()
        .filter(|loss| reader.sees(&loss.workflow));
    let errors = seen.map(|loss| {
        let mut error = RunError {
            cause: loss.cause(),
            first: loss.first,
            dead_letters: loss.dead_letters,
            dropped: loss.dropped,
            ..RunError::new(
                &loss.workflow,
                loss.request.as_ref(),
                Some(&loss.code),
                &loss.message,
                loss.last,
            )
        };
        if reader.hides_quotes {
            error.hide_quotes();
        }
        error
    });
    Ok(errors.collect())
}

fn errors_of_open_run(run: &Run) -> Vec<RunError> {
    let workflow = &run.workflow;
    let mut errors = Vec::new();
    for (step, attempts) in run.failing() {
        let last = attempts.state.since().or(attempts.failing_since);
        let last = last.unwrap_or(run.started);
        let is_retried = run.retries(attempts);
        errors.push(RunError {
            first: attempts.failing_since.unwrap_or(last),
            is_retried,
            next_try: attempts.retry_at().filter(|_| is_retried),
            ..RunError::new(workflow, Some(step), None, &attempts.last_error, last)
        });
    }
    if let Mode::Quarantined { evidence, .. } = &run.mode {
        // Notices of trouble, which are stored, do not use this one.
        let reason = evidence.facts().for_people();
        let failed = run.step_failures.function.as_ref();
        let at = failed.map_or(run.started, |failed| failed.at);
        errors.push(RunError::new(workflow, None, None, &reason, at));
    }
    if let Some(end) = run.planned_end() {
        let step = run.failed_step(end);
        let at = step.map_or(run.started, |step| step.since);
        errors.extend(failure(workflow, end, step, at));
    }
    errors
}

fn failure(
    workflow: &Name,
    end: &End,
    step: Option<&FailedStep>,
    at: Timestamp,
) -> Option<RunError> {
    let End::Failed { code, message } = end else {
        return None;
    };
    let own_message = step.and_then(|step| step.own_message(message));
    let (name, message) = (step.map(|step| &step.step), own_message.unwrap_or(message));
    Some(RunError {
        first: step.map_or(at, |step| step.since),
        ..RunError::new(workflow, name, Some(code), message, at)
    })
}
