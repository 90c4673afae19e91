//! `RunSchedule`: decides about a time that has passed, and starts the next run of a schedule.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    commands::{runs::change_run, starts::start},
    effect::Effect,
    entry::{PassedTime, RunSchedule},
    ids::Name,
    reply::Reply,
    rows::{Fault, Key, Row, Rows, TypedRows},
    schedules,
    values::schedule::{Schedule, TimeOutcome},
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &RunSchedule,
) -> Result<Reply, Fault> {
    let name = &command.schedule;
    let reply = context.with_savepoint(|context| run_schedule(context, command))?;
    if matches!(reply, Reply::Quarantined) {
        context.with_savepoint(|context| pause_after_panic(context, name))?;
    }
    Ok(reply)
}

/// Always tells the leader when to run the schedule again.
fn run_schedule<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &RunSchedule,
) -> Result<Reply, Fault> {
    let Some(row) = context.schedule(&command.schedule)? else {
        context.emit(Effect::ScheduleDue {
            schedule: command.schedule.clone(),
            at: None,
        });
        return Ok(Reply::NothingToDo);
    };
    let mut schedule = Schedule::clone(&row);
    // The leader's clock may be ahead of the log, and the schedule may have changed since.
    let next = schedule.next_if_due(context.now);
    if let Some(passed) = command
        .passed
        .as_ref()
        .filter(|passed| next == Some(passed.time))
    {
        pass_time(context, &mut schedule, passed)?;
    }
    let reply = start_next(context, &mut schedule)?;
    if schedule == *row {
        notify_leader(context, &schedule)?;
        return Ok(Reply::NothingToDo);
    }
    store(context, schedule)?;
    Ok(match reply {
        Reply::NothingToDo => Reply::Done,
        reply => reply,
    })
}

pub(super) fn pass_time<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    schedule: &mut Schedule,
    passed: &PassedTime,
) -> Result<(), Fault> {
    let is_open = schedules::has_open_run(context, schedule)?;
    let must_cancel = schedule.pass(passed, is_open, context.now);
    if let Some(newest) = schedule.newest.filter(|_| must_cancel) {
        let next = schedule.run_id(passed.newest());
        change_run::cancel_replaced(context, schedule.run_id(newest.time), &next)?;
    }
    Ok(())
}

/// Starts the run that has waited longest, unless an earlier one has to end first. `NothingToDo` if
/// no run started.
pub(super) fn start_next<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    schedule: &mut Schedule,
) -> Result<Reply, Fault> {
    if !schedules::has_place(context, schedule)? {
        return Ok(Reply::NothingToDo);
    }
    let Some(run) = schedule.take_first() else {
        return Ok(Reply::NothingToDo);
    };
    let reply = start::start_or_attach(context, &schedule.start_of(run.time))?;
    match reply {
        Reply::Started { created, .. } => {
            if created {
                schedule.record(run.time, TimeOutcome::Started);
            }
            schedule.newest = Some(run);
            Ok(reply)
        }
        _ => {
            schedule.record(run.time, TimeOutcome::Refused);
            Ok(Reply::NothingToDo)
        }
    }
}

/// Stores a schedule, and tells the leader when to run it.
pub(super) fn store<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    schedule: Schedule,
) -> Result<(), Fault> {
    notify_leader(context, &schedule)?;
    let key = Key::Schedule(schedule.name());
    context.put(key, Row::Schedule(Arc::new(schedule)));
    Ok(())
}

fn notify_leader<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    schedule: &Schedule,
) -> Result<(), Fault> {
    let at = schedules::due(context, schedule)?;
    context.emit(Effect::ScheduleDue {
        schedule: schedule.name(),
        at,
    });
    Ok(())
}

/// The reason does not contain the text of the panic, which may differ between replicas.
fn pause_after_panic<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    name: &Name,
) -> Result<Reply, Fault> {
    if let Some(schedule) = context.schedule(name)? {
        let mut schedule = Arc::unwrap_or_clone(schedule);
        let (log_index, slot) = (context.log_index, context.slot);
        schedule.waiting.append(&mut schedule.requested);
        schedule.pause(format!(
            "command {slot} of log entry {log_index} broke a rule of Holdfast"
        ));
        store(context, schedule)?;
    }
    Ok(Reply::Done)
}
