//! `AdmitWaiters`: admits or calls steps and undos that wait for a limit, in the order of its queue.
//!
//! The leader searches for waiters that can be admitted (`waiter_search`) and names them in the
//! command. A command that names none checks the first waiters itself.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        limits::{
            limit_calls::{call_step, needs_call},
            limit_queue::{QueueOrder, admit_step},
            limited_undos,
            waiter_search::{CHECK_AGAIN_AFTER, WaiterSearch},
        },
        runs::ending::store_or_finish,
    },
    effect::Effect,
    entry::{AdmitWaiters, Work},
    ids::{LimitName, OperationNo, RunId},
    levels,
    memory_indexes::LimitQueue,
    reply::Reply,
    rows::{Fault, Rows, TypedRows},
    time::{Millis, Timestamp},
};

/// Waiters without a worker keep their place in the queue, and later ones are admitted before them.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &AdmitWaiters,
) -> Result<Reply, Fault> {
    let has_capacities = context.indexes().registry.has_capacities();
    let queue = context.indexes().limit_queues.get(&command.limit);
    let needs_search = has_capacities || queue.is_some_and(LimitQueue::has_undos);
    let (waiters, mut has_more) = if needs_search && command.waiters.is_empty() {
        search_first_waiters(context, &command.limit)?
    } else {
        waiters_to_check(context, command)
    };
    let mut count = 0;
    let mut has_refused = false;
    for work in &waiters {
        if count as usize >= bounds::RUNS_PER_COMMAND_MAX {
            has_more = true;
            break;
        }
        let limit = context.limit(&command.limit)?;
        if limit.is_some_and(|limit| !limit.admits(context.now)) {
            has_more = false; // no other waiter can be admitted either
            break;
        }
        let reply = context.with_run_savepoint(work.run(), |context| match work {
            Work::Step(run, operation) => admit(context, run, *operation),
            Work::Undo(run, operation) => admit_undo(context, run, *operation),
            Work::Run(_) => Ok(Reply::NothingToDo),
        })?;
        count += u32::from(reply == Reply::Done);
        has_refused |= reply != Reply::Done;
    }
    if has_capacities && !waiters.is_empty() {
        // The search has kept admissions for these steps, and has not looked behind them.
        check_at(context, command.limit.clone(), context.now)?;
    } else if has_refused && !command.waiters.is_empty() {
        // There may have been capacities during the search. Without progress, a pause prevents a busy loop.
        let pause = if count == 0 {
            CHECK_AGAIN_AFTER
        } else {
            Millis(0)
        };
        check_at(context, command.limit.clone(), context.now.after(pause))?;
    }
    schedule_next_check(context, &command.limit)?;
    Ok(Reply::Processed { count, has_more })
}

/// Works like `waiters_to_check`, but returns no more steps than may be called.
fn search_first_waiters<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    limit: &LimitName,
) -> Result<(Vec<Work>, bool), Fault> {
    let search = WaiterSearch::begin(context, context.indexes(), limit.clone(), context.now)?;
    let has_more = !search.is_over() || search.found.is_full();
    for (limit, at) in search.found.reopening {
        check_at(context, limit, at)?;
    }
    Ok((search.found.waiters, has_more))
}

/// Returns the waiters, and whether there are more behind them.
fn waiters_to_check<R: Rows>(
    context: &ApplyContext<'_, R>,
    command: &AdmitWaiters,
) -> (Vec<Work>, bool) {
    if !command.waiters.is_empty() {
        return (command.waiters.clone(), false);
    }
    let Some(queue) = context.indexes().limit_queues.get(&command.limit) else {
        return (Vec::new(), false);
    };
    let count_max = if context.level >= levels::BOUNDED_WAITER_CHECKS {
        bounds::WAITERS_PER_COMMAND_MAX
    } else {
        usize::MAX
    };
    let first = queue.waiters().values().take(count_max);
    let first = first.map(|waiter| waiter.work.clone()).collect();
    (first, queue.waiters().len() > count_max)
}

fn admit<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: &RunId,
    operation: OperationNo,
) -> Result<Reply, Fault> {
    let Some(run) = context.run(id)?.filter(|run| run.is_live()) else {
        return Ok(Reply::NothingToDo);
    };
    let Some(step) = run.step(operation) else {
        return Ok(Reply::NothingToDo);
    };
    let registry = &context.indexes().registry;
    if step.is_called() || !run.worker_pool(step).has_worker(registry) {
        return Ok(Reply::NothingToDo);
    }
    let pass = if needs_call(&run, step, registry) {
        call_step
    } else {
        admit_step
    };
    let mut run = Arc::unwrap_or_clone(run);
    if !pass(context, &mut run, operation, QueueOrder::ChosenByLeader)? {
        return Ok(Reply::NothingToDo);
    }
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}

fn admit_undo<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: &RunId,
    operation: OperationNo,
) -> Result<Reply, Fault> {
    let Some(mut run) = context.run(id)?.map(Arc::unwrap_or_clone) else {
        return Ok(Reply::NothingToDo);
    };
    if !limited_undos::pass(context, &mut run, operation)? {
        return Ok(Reply::NothingToDo);
    }
    context.store_run(run);
    Ok(Reply::Done)
}

/// Lets the leader check the limit again when time alone admits the next waiter. A step that frees
/// its place has an effect of its own.
fn schedule_next_check<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    name: &LimitName,
) -> Result<(), Fault> {
    if !context.indexes().limit_queues.contains_key(name) {
        return Ok(());
    }
    let Some(limit) = context.limit(name)? else {
        return Ok(());
    };
    let next = limit.next_admission(context.now);
    if let Some(at) = next.filter(|at| *at > context.now) {
        check_at(context, name.clone(), at)?;
    }
    Ok(())
}

fn check_at<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    limit: LimitName,
    at: Timestamp,
) -> Result<(), Fault> {
    context.with_savepoint(|context| {
        context.emit(Effect::LimitWaits { limit, at });
        Ok(Reply::Done)
    })?;
    Ok(())
}
