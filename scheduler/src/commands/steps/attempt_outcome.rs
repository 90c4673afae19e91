//! Decides what follows when an attempt at a step or its probe ends: a result, a retry or a pause.
//!
//! `values::retry_policy` computes whether and when there is a further attempt. `undos` does the same for undos.

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    commands::{
        leases::lost_lease::decide_lost_step,
        limits::limit_queue::{close_limit, release_limits, schedule_step},
        runs::ending::{begin_ending, close_step, close_withdrawn_step},
    },
    entry::{AttemptOutcome, Work},
    ids::{Fence, LimitName, OperationNo},
    levels,
    reply::{End, Outcome},
    rows::{Fault, Rows},
    time::Millis,
    values::{
        reason::Reason,
        retry_policy::{DelayInputs, GiveUp, Jitter, RetryDecision},
        run::{Mode, Run},
        step::{Phase, failure_of, poll_delay, truncated},
    },
};

/// Ends an attempt at a step or its probe. If the step is over, returns the outcome that the
/// workflow sees. It sees the items of a map only when the map is over.
pub fn finish_attempt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    outcome: &AttemptOutcome,
) -> Result<Option<Outcome>, Fault> {
    let Some(phase) = run.step(operation).map(|step| step.phase) else {
        return Ok(None);
    };
    let seen = if run.is_withdrawn(operation) {
        let seen = finish_withdrawn_attempt(context, run, operation, phase, outcome)?;
        // While the run goes on, only the undo of the step needs the outcome.
        let is_needed = run.is_ending() || matches!(seen, Outcome::Done(_));
        is_needed.then_some(seen)
    } else if let Some(after) = poll_delay(outcome, context.level) {
        release_limits(context, run, operation)?;
        if let Some(step) = run.step_mut(operation) {
            step.attempts.poll_again(after, context.now);
        }
        None
    } else {
        match phase {
            Phase::Body => finish_body_attempt(context, run, operation, outcome)?,
            Phase::Probe => finish_probe_attempt(context, run, operation, outcome)?,
        }
    };
    Ok(seen.and_then(|outcome| run.take_item_outcome(operation, outcome)))
}

fn finish_body_attempt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    outcome: &AttemptOutcome,
) -> Result<Option<Outcome>, Fault> {
    match outcome {
        AttemptOutcome::Done(output) => complete_step(context, run, operation, output).map(Some),
        AttemptOutcome::Stopped => {
            decide_lost_step(context, run, operation, "its attempt was stopped")
        }
        AttemptOutcome::Terminal { code, .. } => {
            let failed = failed_outcome(run, operation, outcome);
            if context.level >= levels::FAILED_STEPS_REMEMBERED {
                run.remember_failed_step(operation, code, context.now);
            }
            close_step(context, run, operation)?;
            Ok(Some(failed))
        }
        AttemptOutcome::Retryable { message, after, .. } => {
            retry_or_give_up(context, run, operation, message, *after)
        }
        AttemptOutcome::Panicked(message) => retry_after_panic(context, run, operation, message),
        AttemptOutcome::Throttled {
            limit,
            after,
            message,
        } => throttle(context, run, operation, limit, *after, message),
        // The step may have happened, and retrying it may repeat its effect.
        AttemptOutcome::Unsure(message) if context.level >= levels::UNSURE_ATTEMPTS_HELD => {
            release_limits(context, run, operation)?;
            hold_step(context, run, operation, message);
            Ok(None)
        }
        AttemptOutcome::Absent | AttemptOutcome::Unsure(_) => {
            let error = "the step answered as a probe does";
            retry_or_give_up(context, run, operation, error, None)
        }
    }
}

fn finish_probe_attempt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    outcome: &AttemptOutcome,
) -> Result<Option<Outcome>, Fault> {
    match outcome {
        AttemptOutcome::Done(output) => complete_step(context, run, operation, output).map(Some),
        AttemptOutcome::Absent => {
            repeat_absent_step(context, run, operation)?;
            Ok(None)
        }
        AttemptOutcome::Stopped => {
            decide_lost_step(context, run, operation, "its attempt was stopped")
        }
        AttemptOutcome::Retryable { message, after, .. } => {
            retry_or_give_up(context, run, operation, message, *after)
        }
        AttemptOutcome::Throttled {
            limit,
            after,
            message,
        } if context.level >= levels::PROBES_AFTER_FAILURES => {
            throttle(context, run, operation, limit, *after, message)
        }
        AttemptOutcome::Throttled { message, after, .. } => {
            retry_or_give_up(context, run, operation, message, Some(*after))
        }
        AttemptOutcome::Panicked(message) => retry_after_panic(context, run, operation, message),
        AttemptOutcome::Unsure(message) => {
            release_limits(context, run, operation)?;
            let why = format!("its probe is unsure: {message}");
            hold_step(context, run, operation, &why);
            Ok(None)
        }
        AttemptOutcome::Terminal { message, .. } => {
            release_limits(context, run, operation)?;
            let why = format!("its probe failed: {message}");
            hold_step(context, run, operation, &why);
            Ok(None)
        }
    }
}

/// Ends an attempt at a step whose result is not needed. The step is over, whatever the outcome is.
fn finish_withdrawn_attempt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    phase: Phase,
    outcome: &AttemptOutcome,
) -> Result<Outcome, Fault> {
    let seen = match (phase, outcome) {
        (_, AttemptOutcome::Done(output)) => {
            record_output_seq(run, operation);
            Outcome::Done(output.clone())
        }
        (Phase::Probe, AttemptOutcome::Absent) => {
            run.remove_undo(operation);
            Outcome::Cancelled("it never happened".to_owned())
        }
        (_, AttemptOutcome::Stopped) => Outcome::Cancelled("stopped".to_owned()),
        (_, other) => failed_outcome(run, operation, other),
    };
    close_withdrawn_step(context, run, operation)?;
    Ok(seen)
}

fn failed_outcome(run: &Run, operation: OperationNo, outcome: &AttemptOutcome) -> Outcome {
    let (code, message) = failure_of(outcome);
    let attempts = run
        .step(operation)
        .map_or(1, |step| step.attempts.failures.saturating_add(1));
    Outcome::failed(&code, message, attempts)
}

fn complete_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    output: &Bytes,
) -> Result<Outcome, Fault> {
    record_output_seq(run, operation);
    run.worker_failures.forget_all();
    close_step(context, run, operation)?;
    Ok(Outcome::Done(output.clone()))
}

/// The next journal row will contain the output, which the undo of the step receives.
pub fn record_output_seq(run: &mut Run, operation: OperationNo) {
    let seq = run.journal.next_seq;
    if let Some(undo) = run.undo_mut(operation) {
        undo.output_seq = Some(seq);
    }
}

fn retry_after_panic<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    message: &str,
) -> Result<Option<Outcome>, Fault> {
    let has_own_code = context.level >= levels::PANICKED_CODE;
    let code = if has_own_code { "PANICKED" } else { "GAVE_UP" };
    let error = format!("panicked: {message}");
    retry_or_fail(context, run, operation, code, &error, None)
}

fn retry_or_give_up<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    error: &str,
    requested_delay: Option<Millis>,
) -> Result<Option<Outcome>, Fault> {
    retry_or_fail(context, run, operation, "GAVE_UP", error, requested_delay)
}

/// Counts a failed attempt. The retry policy decides whether there is another one. If there is none
/// and the step is over, returns the failure with this code that the workflow sees.
fn retry_or_fail<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    code: &str,
    error: &str,
    requested_delay: Option<Millis>,
) -> Result<Option<Outcome>, Fault> {
    release_limits(context, run, operation)?;
    let id = run.id.clone();
    let delay = DelayInputs {
        run: &id,
        operation,
        requested: requested_delay,
        jitter: Jitter::at(context.level),
    };
    let Some(step) = run.step_mut(operation) else {
        return Ok(None);
    };
    let decision = step
        .attempts
        .record_failure(&step.retry, delay, error, context.now);
    let (name, failures) = (step.step.clone(), step.attempts.failures);
    let give_up = match decision {
        RetryDecision::RetryAfter(_) => return Ok(None),
        RetryDecision::GiveUp(give_up) => give_up,
    };
    let message = truncated(error);
    if give_up == GiveUp::Pause {
        run.pause_by_system(Reason::GaveUp {
            step: name,
            attempts: failures,
            error: message,
        });
        return Ok(None);
    }
    fail_step(context, run, operation, code, message).map(Some)
}

/// Ends a step that its retry policy lets fail, and the run as well if the policy says so. Returns the outcome that the
/// workflow sees.
pub fn fail_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    code: &str,
    message: String,
) -> Result<Outcome, Fault> {
    if context.level >= levels::FAILED_STEPS_REMEMBERED {
        run.remember_failed_step(operation, code, context.now);
    }
    if let Some(undo) = run.undo_mut(operation) {
        undo.is_unclear = context.level >= levels::CAUGHT_FAILURES_REPORTED;
    }
    let step = run.step(operation);
    let attempts = step.map_or(1, |step| step.attempts.failures);
    let ends_run = step.is_some_and(|step| step.retry.give_up == GiveUp::Compensate);
    close_step(context, run, operation)?;
    if ends_run {
        let end = End::Failed {
            code: code.to_owned(),
            message: message.clone(),
        };
        fail_run(context, run, end)?;
    }
    Ok(Outcome::failed(code, message, attempts))
}

/// Begins to end a run. A paused or quarantined run keeps that state and ends after it is resumed.
fn fail_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    end: End,
) -> Result<(), Fault> {
    let mode = run.mode.clone();
    begin_ending(context, run, end)?;
    match mode {
        Mode::Paused {
            reason, by_system, ..
        } => run.pause(*reason, by_system),
        Mode::Quarantined { evidence, .. } => run.quarantine(*evidence),
        Mode::Scheduled { .. } | Mode::Live | Mode::Undoing { .. } => {}
    }
    Ok(())
}

/// Closes a limit of the step, which then waits for it again. No failure is counted.
fn throttle<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    name: &LimitName,
    after: Millis,
    message: &str,
) -> Result<Option<Outcome>, Fault> {
    let step = run.step_mut(operation);
    let Some(step) = step.filter(|step| step.limits.contains(name)) else {
        let error = format!("throttled by {name}, a limit that the step does not name: {message}");
        return retry_or_give_up(context, run, operation, &error, Some(after));
    };
    step.attempts
        .set_error(&format!("throttled by {name}: {message}"));
    close_limit(context, name, after)?;
    schedule_step(context, run, operation)?;
    Ok(None)
}

/// The probe found that the step did not happen. It is executed again, and needs no undo so far.
fn repeat_absent_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
) -> Result<(), Fault> {
    run.remove_undo(operation);
    if let Some(step) = run.step_mut(operation) {
        step.phase = Phase::Body;
    }
    schedule_step(context, run, operation)
}

/// Pauses the run until a person decides about a step.
pub fn hold_step<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    why: &str,
) {
    if let Some(step) = run.step_mut(operation) {
        step.attempts.hold(why, context.now);
        let (step, error) = (step.step.clone(), why.to_owned());
        run.pause_by_system(Reason::StepHeld { step, error });
    }
}

/// The step or undo that is leased under this fence.
pub fn work_under_fence(run: &Run, operation: OperationNo, fence: Fence) -> Option<Work> {
    let step = run.step(operation);
    if step.is_some_and(|step| step.attempts.is_leased_under(fence)) {
        return Some(Work::Step(run.id.clone(), operation));
    }
    let attempts = run.undo(operation)?.attempts.as_ref()?;
    attempts
        .is_leased_under(fence)
        .then(|| Work::Undo(run.id.clone(), operation))
}
