//! `RetryNow`: an operator retries steps and undos at once, even those that had given up.
//!
//! `attempt_outcome` and `values::retry_policy` decide about automatic retries.

use crate::{
    apply_context::ApplyContext,
    commands::{
        calls::idempotency::CallIdentity,
        limits::limit_queue::schedule_step,
        runs::{
            change_run::{change_once, resume_run},
            ending::store_or_finish,
        },
    },
    entry::RetryNow,
    ids::{Name, OperationNo},
    levels,
    reply::{Rejected, Reply},
    rows::{Fault, Rows},
    values::{
        note::Note,
        run::Run,
        step::{AttemptState, Attempts},
    },
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &RetryNow,
    call: CallIdentity,
) -> Result<Reply, Fault> {
    change_once(context, call, |context, run| {
        retry(context, run, command.step.as_ref())
    })
}

/// Also resumes a run that the system paused, usually because the step gave up.
fn retry<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut run: Run,
    selected: Option<&Name>,
) -> Result<Reply, Fault> {
    let is_selected = |name: &Name| selected.is_none_or(|selected| selected == name);
    // The error of a probe has its own name, by which a batch finds the run.
    let knows_probes = context.level >= levels::PROBES_AFTER_FAILURES;
    let steps: Vec<OperationNo> = run
        .steps()
        .filter(|(_, step)| {
            is_selected(&step.step) || (knows_probes && is_selected(step.handler_name()))
        })
        .filter(|(_, step)| waits_for_retry(&step.attempts))
        .map(|(operation, _)| operation)
        .collect();
    let undos: Vec<OperationNo> = run
        .undos
        .iter()
        .filter(|undo| is_selected(&undo.undo))
        .filter(|undo| undo.attempts.as_ref().is_some_and(waits_for_retry))
        .map(|undo| undo.operation)
        .collect();
    if steps.is_empty() && undos.is_empty() {
        let why = match selected {
            Some(name) => format!("it has no failed step {name} to retry"),
            None => "it has no failed step to retry".to_owned(),
        };
        let (run, status) = (run.id.clone(), run.status());
        return Ok(Rejected::NotNow { run, status, why }.into());
    }
    if run.is_paused_by_system() {
        resume_run(context, &mut run, Note::resumed(""))?;
    }
    for operation in steps {
        if let Some(step) = run.step_mut(operation) {
            step.attempts.reset_retries();
            // `resume_run` may have scheduled it already.
            if waits_for_retry(&step.attempts) {
                schedule_step(context, &mut run, operation)?;
            }
        }
    }
    for operation in undos {
        let undo = run.undo_mut(operation);
        let attempts = undo.and_then(|undo| undo.attempts.as_mut());
        if let Some(attempts) = attempts.filter(|attempts| waits_for_retry(attempts)) {
            attempts.reset_retries();
            attempts.schedule(context.now);
        }
    }
    let status = run.status();
    store_or_finish(context, run)?;
    Ok(Reply::Changed(status))
}

fn waits_for_retry(attempts: &Attempts) -> bool {
    matches!(
        attempts.state,
        AttemptState::Backoff { .. } | AttemptState::Held
    )
}
