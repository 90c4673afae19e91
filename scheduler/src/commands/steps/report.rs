//! `Report`: the outcome of a step, probe or undo that a worker received outside of a drive.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        advance::check::check_item,
        calls::store_part,
        entities,
        limits::stopping_attempts,
        runs::{change_run::resume_run, ending::store_or_finish},
        steps::{
            attempt_outcome::{finish_attempt, work_under_fence},
            failed_attempts,
            late_report::{take_back_loss, work_of_lost_lease},
            undos::finish_undo_attempt,
        },
    },
    entry::{AttemptOutcome, Report, StepResult, Work},
    ids::Fence,
    journal::Delivery,
    large_payload, levels,
    reply::{Outcome, Rejected, Reply, Reported},
    rows::{Fault, Rows, TypedRows},
    values::{note::Note, run::Run},
};

pub fn apply<R: Rows>(context: &mut ApplyContext<'_, R>, command: &Report) -> Result<Reply, Fault> {
    let result = &command.result;
    if let AttemptOutcome::Done(output) = &result.outcome
        && output.len() > bounds::INLINE_PAYLOAD_BYTES_MAX
    {
        return Ok(Rejected::payload_too_large("a step's output", output.len()).into());
    }
    let Some(run) = context.run(&command.run)? else {
        let finished = context.finished(&command.run)?;
        let reports = finished.as_ref().map(|run| run.reports.as_slice());
        return take_old_report(context, reports.unwrap_or_default(), result);
    };
    let leased = work_under_fence(&run, result.operation, result.fence);
    let is_late = leased.is_none();
    let Some(work) = leased.or_else(|| work_of_lost_lease(context, &run, result)) else {
        return take_old_report(context, &run.recent.reports, result);
    };
    let large = large_payload::output_of(&result.outcome);
    if let Err(rejected) = check_item(&run, result.operation, large, context.level) {
        return Ok(rejected.into());
    }
    if let Some(rejected) = store_part::find_incomplete(context, &command.run, large)? {
        return Ok(rejected.into());
    }
    let mut run = Arc::unwrap_or_clone(run);
    if context.level >= levels::REPORTS_REMEMBERED {
        run.recent.add_report(result.fence);
        if large.is_some() {
            run.journal.require(large_payload::PROTOCOL);
        }
    }
    let failure = if is_late {
        failed_attempts::reported_late(context, &mut run, &work, result)?
    } else {
        failed_attempts::reported(context, &run, &work, result)?
    };
    let resumes = is_late && take_back_loss(context, &mut run, &work);
    // Resuming can fail the run, which closes this step. So an output comes first. A failure comes last, because it may
    // pause the run again.
    let has_output = matches!(result.outcome, AttemptOutcome::Done(_));
    let resumes_last = has_output && context.level >= levels::LATE_OUTPUT_BEFORE_RESUME;
    if resumes && !resumes_last {
        resume_run(context, &mut run, Note::ResumedByLateReport)?;
    }
    match work {
        Work::Undo(_, operation) => {
            finish_undo_attempt(context, &mut run, operation, &result.outcome)?;
        }
        Work::Step(..) | Work::Run(_) => finish_step(context, &mut run, result)?,
    }
    if resumes && resumes_last {
        resume_run(context, &mut run, Note::ResumedByLateReport)?;
    }
    failed_attempts::store(context, &mut run, failure);
    store_or_finish(context, run)?;
    Ok(Reply::Reported(Reported::Accepted))
}

/// Answers a report that does not count any more. It only shows that its attempt has stopped. `reports` are those that the
/// run remembers.
fn take_old_report<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    reports: &[Fence],
    result: &StepResult,
) -> Result<Reply, Fault> {
    if reports.contains(&result.fence) {
        return Ok(Reply::Reported(Reported::Duplicate));
    }
    stopping_attempts::end(context, result.fence)?;
    Ok(Reply::Reported(Reported::Stale))
}

fn finish_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    result: &StepResult,
) -> Result<(), Fault> {
    entities::lasting::note_result(context, run, result);
    let outcome = finish_attempt(context, run, result.operation, &result.outcome)?;
    // The journal of an ending run records only the outputs, which undos need.
    let recorded =
        outcome.filter(|outcome| !run.is_ending() || matches!(outcome, Outcome::Done(_)));
    if let Some(outcome) = recorded {
        context.deliver(run, Delivery::outcomes(vec![(result.operation, outcome)]));
    }
    Ok(())
}
