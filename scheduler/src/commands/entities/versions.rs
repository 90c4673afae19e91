//! Keeps entities on the current version of their workflow.
//!
//! An entity takes it before each request. After a deploy, a sweep also gives it to all others, a few in each `FireDue`. So
//! none of them waits for workers of the old version, or keeps that version from being retired.

use bytes::Bytes;

use super::{entity_of, prepare_next, restart_idle_time, state};
use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        leases::lost_lease::lose_driver_lease, requests::dead_letters::retries,
        runs::ending::store_or_finish, starts::start::version_for,
    },
    effect::Effect,
    entry::StateChange,
    ids::{Name, RunId, Version},
    levels,
    reply::Reply,
    rows::{Fault, Key, KeyRange, NewestFirst, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Timestamp,
    values::{
        entity::Sweep,
        run::{Mode, Run, VersionRow},
    },
};

/// Changes the version of an entity between two requests. It keeps its own if the current one is no entity.
pub fn take_current<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    let Some(current) = version_for(context, &run.workflow, &run.id)? else {
        return Ok(());
    };
    let Some(spec) = &current.entity else {
        return Ok(());
    };
    if entity_of(run).ends_sooner_with(spec) {
        restart_idle_time(context, run);
    }
    entity_of(run).take_options(spec);
    if current.version == run.version {
        return Ok(());
    }
    if run.driver.lease.is_some() {
        lose_driver_lease(context, run, "the entity takes another version")?;
    }
    run.version = current.version;
    run.queue = current.queue.clone();
    run.worker_failures.forget_all();
    for request in &mut run.open_requests.list {
        request.postponed_until = None;
    }
    if matches!(run.mode, Mode::Quarantined { .. }) {
        run.resume(context.now);
    }
    Ok(())
}

/// Makes an entity of a loop that has just folded with this state, if its new version is one.
pub fn hand_over<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    version: &VersionRow,
    folded: &Bytes,
) -> Result<(), Fault> {
    run.become_entity(version, context.now);
    if run.entity.is_none() {
        return Ok(());
    }
    entity_of(run).next_cut = run.journal.folded.first_row;
    state::change(context, run, &StateChange::Whole(folded.clone()))
}

/// Whether a deploy may still bring this handler: a worker has registered it for the version of the run, or a higher one.
pub(super) fn may_get_handler<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &Run,
    handler: &Name,
) -> Result<bool, Fault> {
    let first = Key::Version(run.workflow.clone(), run.version);
    let mut is_registered = false;
    context.scan(
        &KeyRange::starting_at(first, PrefixDepth::One),
        &mut |_, row| {
            let Row::Version(version) = row else {
                return false;
            };
            is_registered = version
                .entity
                .iter()
                .any(|spec| spec.handlers.contains(handler));
            !is_registered
        },
    )?;
    Ok(is_registered)
}

/// Begins a sweep if this version, whose share of the runs has changed, is an entity.
pub fn begin_sweep<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    workflow: &Name,
    version: Version,
) -> Result<(), Fault> {
    if context
        .version(workflow, version)?
        .is_none_or(|row| row.entity.is_none())
    {
        return Ok(());
    }
    let mut sweeps = context.sweeps()?.unwrap_or_default();
    sweeps.retain(|sweep| sweep.workflow != *workflow);
    sweeps.push(Sweep {
        workflow: workflow.clone(),
        version: Version::PENDING,
        after: None,
    });
    context.put(Key::Sweeps, Row::Sweeps(sweeps));
    retries::begin_sweep(context, workflow)?;
    remind_leader(context)
}

/// Lets the leader propose `FireDue` if a sweep is not finished. A node that has just started does not know of it.
pub fn remind_leader<R: Rows>(context: &mut ApplyContext<'_, R>) -> Result<(), Fault> {
    if context.sweeps()?.is_some()
        || context.retry_sweep()?.is_some()
        || context.unindexed_from()?.is_some()
    {
        context.emit(Effect::Due(context.now));
    }
    Ok(())
}

/// Continues the newest sweep. Each run has a savepoint of its own. Returns whether something is left to sweep.
pub fn sweep<R: Rows>(context: &mut ApplyContext<'_, R>) -> Result<bool, Fault> {
    if context.level < levels::ENTITIES {
        return Ok(false);
    }
    let (mut runs, mut has_more) = (Vec::new(), false);
    context.with_savepoint(|context| {
        let mut sweeps = context.sweeps()?.unwrap_or_default();
        let Some(mut sweep) = sweeps.pop() else {
            return Ok(Reply::NothingToDo);
        };
        runs = next_runs(context, &mut sweep)?;
        if runs.len() == bounds::RUNS_PER_COMMAND_MAX {
            sweeps.push(sweep);
        }
        has_more = !sweeps.is_empty();
        if has_more {
            context.put(Key::Sweeps, Row::Sweeps(sweeps));
        } else {
            context.delete(Key::Sweeps);
        }
        Ok(Reply::Done)
    })?;
    for id in &runs {
        context.with_run_savepoint(id, |context| sweep_run(context, id))?;
    }
    Ok(has_more)
}

fn next_runs<R: Rows>(
    context: &ApplyContext<'_, R>,
    sweep: &mut Sweep,
) -> Result<Vec<RunId>, Fault> {
    let beginning = || (Timestamp(u64::MAX), RunId::from_stored(""));
    let (started, id) = sweep.after.take().unwrap_or_else(beginning);
    let last = Key::ByWorkflow(
        sweep.workflow.clone(),
        sweep.version,
        NewestFirst::from_time(started),
        id,
    );
    let mut runs = Vec::new();
    context.scan(&KeyRange::after(last, PrefixDepth::One), &mut |key, _| {
        if let Key::ByWorkflow(_, version, started, id) = key {
            sweep.version = version;
            sweep.after = Some((started.time(), id.clone()));
            runs.push(id);
        }
        runs.len() < bounds::RUNS_PER_COMMAND_MAX
    })?;
    Ok(runs)
}

fn sweep_run<R: Rows>(context: &mut ApplyContext<'_, R>, id: &RunId) -> Result<Reply, Fault> {
    if let Some(before) = context.run(id)?.filter(|run| run.is_between_requests()) {
        let mut run = Run::clone(&before);
        if entity_of(&mut run).retries.is_some() && run.open_requests.list.is_empty() {
            take_current(context, &mut run)?; // the sweep of dead letters wakes it, at its own pace
        } else {
            prepare_next(context, &mut run)?;
        }
        if run != *before {
            store_or_finish(context, run)?;
        }
    }
    Ok(Reply::Done)
}
