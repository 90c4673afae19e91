//! `FireDue`: fires timers, timeouts, retries and scheduled starts that are due, the earliest first.
//!
//! This also wakes a run that has slept for days. Its row says when something falls due
//! (`Run::next_due`). `memory_indexes` and the leader keep these times in order. When the first of
//! them has passed, the leader proposes this command. It writes to the journal what has fired and
//! makes the run ready, so that a worker gets it and continues it.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        entities,
        limits::limit_queue::schedule_step,
        requests::{dead_letters::retries, outgoing::delayed},
        runs::{
            children::{cancel_withdrawn, end_children, withdraw_next_children},
            ending::{begin_ending, cancel_function, store_or_finish},
        },
        steps::undos::retry_undos,
    },
    effect::Effect,
    explain,
    ids::{OperationNo, RunId},
    journal::Delivery,
    levels,
    reply::{End, Outcome, Reply},
    rows::{Fault, Rows, TypedRows},
    serial_queue,
    time::Timestamp,
    trouble,
    values::{
        note::Note,
        run::{Mode, OpenKind, Run},
    },
};

/// Each run has a savepoint of its own.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    up_to: Timestamp,
    max_runs: u32,
) -> Result<Reply, Fault> {
    let up_to = up_to.min(context.now);
    let max_runs = usize::try_from(max_runs)
        .unwrap_or(usize::MAX)
        .min(bounds::RUNS_PER_COMMAND_MAX);
    let due = context.indexes().deadlines.due_by(up_to);
    let due: Vec<RunId> = due.take(max_runs).collect();
    let (mut fired, mut changed) = (0_u32, 0_usize);
    for run in &due {
        if changed >= bounds::RUNS_PER_COMMAND_MAX {
            break; // these runs have changed that many children
        }
        let reply = context.with_run_savepoint(run, |context| fire_run(context, run))?;
        fired += 1;
        changed += match reply {
            Reply::Processed { count, .. } => usize::try_from(count).unwrap_or(usize::MAX),
            _ => 1,
        };
    }
    let is_sweeping = [
        entities::versions::sweep(context)?,
        retries::sweep(context)?,
        delayed::index_next(context)?,
    ]
    .contains(&true);
    let next = context.indexes().deadlines.times().next();
    let has_more = is_sweeping || next.is_some_and(|due| due <= up_to);
    if let Some(next) = next.filter(|_| !has_more) {
        // The leader's clock may be ahead of the log. Then it took this deadline for due already,
        // and has to watch it again.
        context.with_savepoint(|context| {
            context.emit(Effect::Due(next));
            Ok(Reply::Done)
        })?;
    }
    Ok(Reply::Processed {
        count: fired,
        has_more,
    })
}

fn fire_run<R: Rows>(context: &mut ApplyContext<'_, R>, id: &RunId) -> Result<Reply, Fault> {
    let Some(run) = context.run(id)? else {
        return Ok(Reply::NothingToDo);
    };
    let mut run = Arc::unwrap_or_clone(run);
    let now = context.now;
    if run.withdrawn_since().is_some() {
        cancel_withdrawn(context, run)?;
        return Ok(Reply::Done);
    }
    if matches!(run.mode, Mode::Undoing { .. })
        && let Some(children) = run.children.take_to_end()
    {
        return end_children(context, run, &children);
    }
    let mut count = 1;
    let waits_until = run.open_input.as_ref().map_or(now, |input| input.until);
    match &run.mode {
        Mode::Scheduled { .. } if waits_until > now => {
            run.mode = Mode::Scheduled { at: waits_until };
        }
        Mode::Scheduled { .. } => {
            run.mode = Mode::Live;
            if context.level >= levels::READY_FROM_START_TIME {
                run.driver.stop_waiting(); // a pause before the start time has set it
            }
            trouble::take_current_version(context, &mut run)?;
            serial_queue::join(context, &mut run)?;
            run.wake(now);
        }
        Mode::Live if run.time_limit.due.is_some_and(|due| due <= now) => {
            time_out_run(context, &mut run)?;
        }
        Mode::Live => {
            count += withdraw_next_children(context, &mut run)?;
            fire_operations(context, &mut run, now)?;
            retry_undos(&mut run, now);
            entities::fire(context, &mut run)?;
        }
        Mode::Undoing { .. } => retry_undos(&mut run, now),
        Mode::Paused { .. } | Mode::Quarantined { .. } => {}
    }
    store_or_finish(context, run)?;
    Ok(Reply::Processed {
        count,
        has_more: false,
    })
}

fn time_out_run<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    let activity = if context.level >= levels::TIMEOUT_FROM_START_TIME {
        explain::activity_at_timeout(run, context.now)
    } else {
        String::new()
    };
    let note = Delivery::note(Note::TimedOut);
    if context.level >= levels::TIMEOUT_CANCELS_FUNCTION {
        let why = "the run timed out";
        let cancel = Some(why.to_owned());
        cancel_function(context, run, Delivery { cancel, ..note }, why);
    } else {
        context.deliver(run, note);
    }
    begin_ending(context, run, End::TimedOut(activity))
}

/// Fires the timers, the timeouts of waits, and the retries of steps that are due.
fn fire_operations<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    now: Timestamp,
) -> Result<(), Fault> {
    let mut due: Vec<(Timestamp, OperationNo)> = run
        .open
        .iter()
        .filter_map(|(operation, open)| open.next_due().map(|due| (due, *operation)))
        .filter(|(due, _)| *due <= now)
        .collect();
    due.sort_unstable();
    let mut outcomes = Vec::new();
    for (at, operation) in due {
        let outcome = match run.open.get(&operation).map(|open| &open.kind) {
            Some(OpenKind::Timer { .. }) => Outcome::Fired,
            Some(OpenKind::Wait { due, .. }) if *due == Some(at) => Outcome::TimedOut,
            Some(OpenKind::Receive { .. }) => Outcome::TimedOut,
            Some(OpenKind::Wait { .. }) => {
                let why = "the side that has to answer has sent no heartbeat in time";
                Outcome::failed("HEARTBEAT_MISSED", why, 0)
            }
            Some(OpenKind::Step(_)) => {
                schedule_step(context, run, operation)?;
                continue;
            }
            Some(OpenKind::UndoTo(_)) | None => continue,
        };
        run.open.remove(&operation);
        outcomes.push((operation, outcome));
    }
    if !outcomes.is_empty() {
        context.deliver(run, Delivery::outcomes(outcomes));
    }
    Ok(())
}
