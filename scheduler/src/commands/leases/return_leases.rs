//! `ReturnLeases`: a worker hands leases back, for example before it stops, and no failure is counted.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    commands::{
        leases::{
            expire_leases::detach,
            lost_lease::{
                local_step_leases, lose_driver_lease, lose_step_lease, lose_undo_lease,
                return_unbegun_step,
            },
        },
        limits::stopping_attempts,
        runs::ending::store_or_finish,
        steps::{attempt_outcome::work_under_fence, undos::finish_undo_attempt},
    },
    entry::{AttemptOutcome, ReturnLeases, Work},
    ids::{Fence, OperationNo, RunId, SessionId},
    levels,
    reply::Reply,
    rows::{Fault, Rows, TypedRows},
    values::{run::Run, step::Step},
};

const HANDED_BACK: &str = "its worker handed it back";

/// Each run has a savepoint of its own. Leases that ended before are skipped.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ReturnLeases,
) -> Result<Reply, Fault> {
    let mut count = 0;
    for (run, fence) in &command.runs {
        let reply = context
            .with_run_savepoint(run, |context| return_drive(context, command, run, *fence))?;
        count += u32::from(reply == Reply::Done);
    }
    for (run, operation, fence) in &command.steps {
        let reply = context.with_run_savepoint(run, |context| {
            return_step(context, command, run, *operation, *fence)
        })?;
        count += u32::from(reply == Reply::Done);
    }
    for fence in &command.stopped {
        context.with_savepoint(|context| {
            stopping_attempts::end(context, *fence)?;
            Ok(Reply::Done)
        })?;
    }
    if let Some(session) = command.rest_of.filter(|_| is_unbegun(context, command)) {
        return_rest(context, command, session)?;
        detach(context, session)?;
    }
    Ok(Reply::Processed {
        count,
        has_more: false,
    })
}

/// Whether the steps have never begun. Below level `UNBEGUN_STEPS_RETURNED`, all of them count as begun.
fn is_unbegun<R: Rows>(context: &ApplyContext<'_, R>, command: &ReturnLeases) -> bool {
    command.unbegun && context.level >= levels::UNBEGUN_STEPS_RETURNED
}

/// Returns everything that is still leased to a session.
fn return_rest<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ReturnLeases,
    session: SessionId,
) -> Result<(), Fault> {
    let leases = context.indexes().leases.get(&session).into_iter().flatten();
    let rest: Vec<(Fence, Work)> = leases
        .map(|(fence, (work, _))| (*fence, work.clone()))
        .collect();
    for (fence, work) in rest {
        let run = work.run();
        context.with_run_savepoint(run, |context| match &work {
            Work::Run(_) => return_drive(context, command, run, fence),
            Work::Step(_, operation) | Work::Undo(_, operation) => {
                return_step(context, command, run, *operation, fence)
            }
        })?;
    }
    Ok(())
}

fn return_drive<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ReturnLeases,
    id: &RunId,
    fence: Fence,
) -> Result<Reply, Fault> {
    let run = context.run(id)?;
    let Some(run) = run.filter(|run| run.driver.lease.is_some_and(|drive| drive.fence == fence))
    else {
        return Ok(Reply::NothingToDo);
    };
    let mut run = Arc::unwrap_or_clone(run);
    if is_unbegun(context, command) {
        for (operation, _) in local_step_leases(&run) {
            return_unbegun_step(context, &mut run, operation)?;
        }
    }
    lose_driver_lease(context, &mut run, HANDED_BACK)?;
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}

/// Whether this step belonged to the driver of a quarantined run. That driver had to stop, so its worker has dropped the
/// result, and does not know any more that the step had begun.
fn has_lost_driver(run: &Run, operation: OperationNo) -> bool {
    run.driver.lease.is_none() && run.step(operation).is_some_and(Step::is_local)
}

fn return_step<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ReturnLeases,
    id: &RunId,
    operation: OperationNo,
    fence: Fence,
) -> Result<Reply, Fault> {
    let Some(run) = context.run(id)? else {
        return Ok(Reply::NothingToDo);
    };
    let Some(work) = work_under_fence(&run, operation, fence) else {
        return Ok(Reply::NothingToDo);
    };
    let mut run = Arc::unwrap_or_clone(run);
    match work {
        Work::Undo(..) if is_unbegun(context, command) => {
            finish_undo_attempt(context, &mut run, operation, &AttemptOutcome::Stopped)?;
        }
        Work::Undo(..) => lose_undo_lease(context, &mut run, operation, HANDED_BACK)?,
        Work::Step(..) if is_unbegun(context, command) && !has_lost_driver(&run, operation) => {
            return_unbegun_step(context, &mut run, operation)?;
        }
        // The step may have begun before the worker handed it back.
        Work::Step(..) | Work::Run(_) => {
            lose_step_lease(context, &mut run, operation, HANDED_BACK)?;
        }
    }
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}
