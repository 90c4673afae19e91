//! `PauseWorkflow`: lets the runs of a workflow get leases only for undos, until it is resumed.
//!
//! The command changes no run, so it takes the same time for any number of them. They stay ready, and the leader passes them
//! over. A run that has a driver reports the steps that it has begun, and then leaves its worker.

use crate::{
    apply_context::ApplyContext,
    commands::limits::limit_queue::free_places_of,
    effect::Effect,
    entry::{Advance, OperationKind, PauseWorkflow, Work},
    ids::LimitName,
    reply::Reply,
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::{
        run::{Run, Workflow},
        step::Step,
    },
    views,
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &PauseWorkflow,
) -> Result<Reply, Fault> {
    let (name, is_paused) = (&command.workflow, command.is_paused);
    let Some(workflow) = context.workflow(name)? else {
        return Ok(views::unknown_workflow(context, name)?.into());
    };
    if workflow.paused_since.is_some() == is_paused {
        return Ok(Reply::Done);
    }
    let row = Workflow {
        paused_since: is_paused.then_some(context.now),
        ..workflow
    };
    context.put(Key::Workflow(name.clone()), Row::Workflow(row));
    context.emit(Effect::WorkflowPaused {
        workflow: name.clone(),
        is_paused,
    });
    // Other steps may be first in these queues now.
    let limits: Vec<LimitName> = context.indexes().limit_queues.keys().cloned().collect();
    for limit in limits {
        let at = context.now;
        context.emit(Effect::LimitWaits { limit, at });
    }
    Ok(Reply::Done)
}

/// Whether ready work gets no lease. The steps of a driver get theirs, or it would have nothing to report, and would stay.
pub fn holds_back<R: Rows>(context: &ApplyContext<'_, R>, run: &Run, work: &Work) -> bool {
    context.indexes().registry.is_paused(&run.workflow)
        && match work {
            Work::Run(_) => true,
            Work::Step(_, operation) => !run.step(*operation).is_some_and(Step::is_local),
            Work::Undo(..) => false,
        }
}

/// Frees the places that steps which are held back have at limits, because other workflows may share these.
pub fn free_places<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    let has_driver = run.driver.lease.is_some();
    free_places_of(context, run, |step| !has_driver || !step.is_local())
}

/// Whether a driver has to stop. A function that only returns may still do so.
pub fn interrupts<R: Rows>(context: &ApplyContext<'_, R>, run: &Run, advance: &Advance) -> bool {
    let only_returns = || {
        let first = advance.operations.first().map(|operation| &operation.kind);
        matches!(
            first,
            Some(OperationKind::Complete(_) | OperationKind::Fail { .. })
        )
    };
    context.indexes().registry.is_paused(&run.workflow) && !only_returns()
}
