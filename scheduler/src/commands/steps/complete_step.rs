//! `CompleteStep`: an operator states the outcome of a step or undo that cannot finish by itself.
//!
//! The journal records who stated it, when and why.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        advance::check::check_item,
        calls::{
            idempotency::{CallIdentity, CallLookup},
            run_status, store_part,
        },
        leases::grant_lease::remember_undo,
        limits::limited_undos,
        runs::{change_run::resume_run, ending::store_or_finish},
        steps::{attempt_outcome::finish_attempt, named_keys},
    },
    entry::{AttemptOutcome, CompleteStep, StatedOutcome, StepSelector},
    ids::{FeatureLevel, Name, OperationNo, PayloadId},
    journal::Delivery,
    levels,
    reply::{Rejected, Reply},
    rows::{Fault, Rows, TypedRows},
    shell,
    values::{
        note::Note,
        run::Run,
        step::{Attempts, Phase, truncated},
    },
};

/// The entries that a refusal names. A run can have hundreds of open steps.
const NAMED_MAX: usize = 5;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Selected {
    Step(OperationNo),
    Undo(OperationNo),
}

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &CompleteStep,
    call: CallIdentity,
) -> Result<Reply, Fault> {
    if let StatedOutcome::Done(output) = &command.outcome
        && output.len() > bounds::INLINE_PAYLOAD_BYTES_MAX
    {
        return Ok(Rejected::payload_too_large("a step's output", output.len()).into());
    }
    match call.look_up(context)? {
        CallLookup::New => {}
        CallLookup::Repeat(_) => return run_status::current(context, &command.run),
        CallLookup::Rejected(rejected) => return Ok(rejected.into()),
    }
    let Some(run) = context.run(&command.run)? else {
        return run_status::not_open(context, &command.run);
    };
    let selected = match select(&run, command, context.level) {
        Ok(selected) => selected,
        Err(rejected) => return Ok(rejected.into()),
    };
    if let (Selected::Step(operation), StatedOutcome::Done(output)) = (selected, &command.outcome) {
        let large = PayloadId::parse(output);
        if let Err(rejected) = check_item(&run, operation, large, context.level) {
            return Ok(rejected.into());
        }
        if let Some(rejected) = store_part::find_incomplete(context, &command.run, large)? {
            return Ok(rejected.into());
        }
    }
    let mut run = Arc::unwrap_or_clone(run);
    call.remember(context, (run.generation, run.version))?;
    match selected {
        Selected::Step(operation) => settle_step(context, &mut run, operation, command)?,
        Selected::Undo(operation) => {
            named_keys::retire_undone(context, &run, operation)?;
            if let Some(undo) = run.undo_mut(operation) {
                limited_undos::release(context, undo)?;
            }
            run.remove_undo(operation);
            context.deliver(&mut run, Delivery::note(note(command)));
        }
    }
    if run.is_paused_by_system() && !run.has_held_attempts() {
        resume_run(context, &mut run, Note::resumed(""))?;
    }
    store_or_finish(context, run)?;
    run_status::current(context, &command.run)
}

/// The stated outcome has the same effect as the end of an attempt.
fn settle_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: OperationNo,
    command: &CompleteStep,
) -> Result<(), Fault> {
    if let Some(step) = run.step_mut(operation) {
        step.phase = Phase::Body;
    }
    let outcome = match &command.outcome {
        StatedOutcome::Done(output) => {
            store_part::require_protocol(run, output, context.level);
            remember_undo(run, operation, context.level); // the person may have done the step before any worker got it
            AttemptOutcome::Done(if output.is_empty() {
                Bytes::from_static(b"null")
            } else {
                output.clone()
            })
        }
        StatedOutcome::Failed { code, message } => AttemptOutcome::Terminal {
            code: code.clone(),
            message: message.clone(),
        },
    };
    let outcome = finish_attempt(context, run, operation, &outcome)?;
    let delivery = Delivery {
        outcomes: outcome
            .map(|outcome| (operation, outcome))
            .into_iter()
            .collect(),
        note: Some(note(command)),
        ..Delivery::default()
    };
    context.deliver(run, delivery);
    Ok(())
}

fn note(command: &CompleteStep) -> Note {
    let (step, by) = (command.step.to_string(), command.by.clone());
    let reason = truncated(&command.reason);
    match &command.outcome {
        StatedOutcome::Done(_) => Note::StepCompleted { step, by, reason },
        StatedOutcome::Failed { code, .. } => Note::StepFailed {
            step,
            code: code.clone(),
            by,
            reason,
        },
    }
}

/// Whether the outcome can only be that of a step. Its undo has the same number, but no output.
///
/// The step may have ended while the person found out what had happened. Its effect must still be undone. An output of
/// `null` is one, too: the step returns nothing.
fn is_about_step(command: &CompleteStep) -> bool {
    match (&command.step, &command.outcome) {
        (StepSelector::Entry(_), StatedOutcome::Done(output)) => !output.is_empty(),
        (StepSelector::Name(_), _) | (_, StatedOutcome::Failed { .. }) => false,
    }
}

/// Finds the one open step or undo that the command selects and that no worker executes.
fn select(run: &Run, command: &CompleteStep, level: FeatureLevel) -> Result<Selected, Rejected> {
    let matches_selector = |operation: OperationNo, name: &Name| match &command.step {
        StepSelector::Entry(entry) => *entry == operation,
        StepSelector::Name(wanted) => wanted == name,
    };
    let steps = run
        .steps()
        .filter(|(operation, step)| matches_selector(*operation, &step.step))
        .map(|(operation, step)| (Selected::Step(operation), Some(&step.attempts)));
    let undos = run
        .undos
        .iter()
        .filter(|undo| run.must_undo(undo) && run.step(undo.operation).is_none())
        .filter(|undo| matches_selector(undo.operation, &undo.undo))
        .map(|undo| (Selected::Undo(undo.operation), undo.attempts.as_ref()));
    let found: Vec<(Selected, Option<&Attempts>)> = steps.chain(undos).collect();
    let why = match found.as_slice() {
        [] => {
            // `run show` has one line for all items of a map.
            let lists_them = if run.maps.is_empty() {
                format!("holdfast run show {}", shell::operand(run.id.as_str()))
            } else {
                "holdfast step list".to_owned()
            };
            let step = &command.step;
            format!("it has no open step {step}; `{lists_them}` lists the open ones")
        }
        [(Selected::Undo(operation), _)]
            if level >= levels::OUTPUT_SETTLES_NO_UNDO && is_about_step(command) =>
        {
            let undo = run.undo(*operation).map_or("", |undo| undo.undo.as_str());
            format!(
                "step {} is not open any more; to mark its undo {undo} as completed, name it, or leave out the output",
                command.step
            )
        }
        [(_, Some(attempts))] if attempts.lease().is_some() => {
            format!("a worker is running {}", command.step)
        }
        [(_, Some(attempts))] if attempts.sent().is_some() => {
            format!(
                "{} is a request that may still be handled; withdraw or refuse it at the run that has got it",
                command.step
            )
        }
        [(Selected::Undo(_), _)] if matches!(command.outcome, StatedOutcome::Failed { .. }) => {
            "an undo cannot be marked as failed; mark it as completed, or retry it".to_owned()
        }
        [(selected, _)] => return Ok(*selected),
        several => {
            let found = several.iter().map(|(selected, _)| match selected {
                Selected::Step(operation) | Selected::Undo(operation) => *operation,
            });
            ask_for_number(run, &command.step, &found.collect::<Vec<_>>())
        }
    };
    Err(Rejected::NotNow {
        run: run.id.clone(),
        status: run.status(),
        why,
    })
}

/// Asks for the number of one of several open steps with the same name.
fn ask_for_number(run: &Run, step: &StepSelector, open: &[OperationNo]) -> String {
    if let Some(item) = open.iter().find(|operation| run.is_item(**operation)) {
        return format!(
            "{step} is open for several items; name one by its number in `holdfast step list`, such as #{item}"
        );
    }
    let named = open.iter().take(NAMED_MAX);
    let named: Vec<String> = named.map(|operation| format!("#{operation}")).collect();
    let more = if open.len() > NAMED_MAX { ", …" } else { "" };
    let named = named.join(", ");
    format!("{step} is open several times; name one of {named}{more}")
}
