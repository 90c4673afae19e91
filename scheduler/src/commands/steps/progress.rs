//! `Progress`: records the progress of an attempt, which the next attempt receives.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::steps::attempt_outcome::work_under_fence,
    effect::Effect,
    entry::Progress,
    ids::{Fence, OperationNo, RunId},
    reply::{Rejected, Reply},
    rows::{Fault, Rows, TypedRows},
    values::step::Attempts,
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Progress,
) -> Result<Reply, Fault> {
    if command.progress.len() > bounds::PROGRESS_BYTES_MAX {
        return Ok(Rejected::TooLarge {
            what: "the progress of an attempt".to_owned(),
            size: command.progress.len() as u64,
            max: bounds::PROGRESS_BYTES_MAX as u64,
            advice: "record only what the next attempt needs to continue".to_owned(),
        }
        .into());
    }
    let (run, operation, fence) = (&command.run, command.operation, command.fence);
    update_attempt(context, run, operation, fence, |attempts| {
        attempts.progress = Some(command.progress.clone());
    })
}

/// Updates what is stored about an attempt, if it still has its lease.
pub fn update_attempt<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    operation: OperationNo,
    fence: Fence,
    update: impl FnOnce(&mut Attempts),
) -> Result<Reply, Fault> {
    let Some(run) = context.run(run)? else {
        return Ok(Rejected::StaleFence(fence).into());
    };
    let Some(work) = work_under_fence(&run, operation, fence) else {
        return Ok(Rejected::StaleFence(fence).into());
    };
    let mut run = Arc::unwrap_or_clone(run);
    if let Some(attempts) = run.attempts_mut(&work) {
        update(attempts);
    }
    context.store_run(run);
    context.emit(Effect::Progressed { work, fence });
    Ok(Reply::Done)
}
