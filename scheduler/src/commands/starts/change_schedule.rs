//! `ChangeSchedule`: creates, updates, pauses, resumes and deletes schedules, and requests runs of them.

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        calls::idempotency::digest,
        starts::{
            run_schedule::{pass_time, start_next, store},
            start,
        },
    },
    effect::Effect,
    entry::{NewSchedule, ScheduleChange, ScheduleSpec, ScheduleUpdate, ScheduledTime},
    ids::{Digest, Name, RunId},
    levels,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Rows, TypedRows},
    time::Timestamp,
    values::{
        schedule::{NewestRun, Schedule, ScheduleState},
        step::truncated,
    },
    views,
};

/// A repeated change has no effect.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    change: &ScheduleChange,
) -> Result<Reply, Fault> {
    match change {
        ScheduleChange::Create(new) => create(context, new),
        ScheduleChange::Pause { schedule, reason } => {
            change_existing(context, schedule, |_, schedule| {
                // A paused schedule gets the new reason, if there is one.
                if matches!(schedule.state, ScheduleState::Active(_)) || !reason.is_empty() {
                    schedule.pause(truncated(reason));
                }
                Ok(Reply::Done)
            })
        }
        ScheduleChange::Resume { schedule, next } => {
            change_existing(context, schedule, |_, schedule| {
                if matches!(schedule.state, ScheduleState::Paused(_)) {
                    schedule.state = ScheduleState::Active(*next);
                }
                Ok(Reply::Done)
            })
        }
        ScheduleChange::Request {
            schedule,
            times,
            must_be_new,
            ..
        } => {
            change_existing(context, schedule, |context, schedule| {
                if *must_be_new && let Some(run) = find_taken(context, schedule, times)? {
                    return Ok(Rejected::IdConflict(run).into());
                }
                match schedule.request(times) {
                    Ok(false) => return Ok(Reply::Done),
                    Ok(true) => {}
                    Err(rejected) => return Ok(rejected.into()),
                }
                Ok(match start_next(context, schedule)? {
                    Reply::NothingToDo => Reply::Done, // an earlier run has to end first
                    started => started,
                })
            })
        }
        ScheduleChange::Delete(name) => delete(context, name),
        ScheduleChange::Update(new) => {
            let name = Name::from_stored(change.schedule());
            change_existing(context, &name, |context, schedule| {
                update(context, schedule, new)
            })
        }
    }
}

fn create<R: Rows>(context: &mut ApplyContext<'_, R>, new: &NewSchedule) -> Result<Reply, Fault> {
    let spec = &new.spec;
    let mut schedule = Schedule::new(spec.clone(), new.next, context.now);
    if let Some(earlier) = context.schedule(&schedule.name())? {
        return Ok(match earlier.check_repeat(spec) {
            Ok(()) => Reply::Done,
            Err(rejected) => rejected.into(),
        });
    }
    if let Some(rejected) = check_runs(context, spec)? {
        return Ok(rejected.into());
    }
    let count = context.indexes().registry.schedule_count() + 1;
    let count_max = if context.level >= levels::MANY_SCHEDULES {
        bounds::SCHEDULES_MAX
    } else {
        bounds::FEW_SCHEDULES_MAX
    };
    if count > count_max {
        return Ok(Rejected::TooLarge {
            what: if spec.is_partitioned {
                "schedules of one partition"
            } else {
                "schedules of the cluster"
            }
            .to_owned(),
            size: count as u64,
            max: count_max as u64,
            advice: "delete some, or start several runs from the workflow of one".to_owned(),
        }
        .into());
    }
    if let Some(time) = new.open_run {
        schedule.newest = find_earlier(context, &schedule, time)?;
    }
    store(context, schedule)?;
    Ok(Reply::Done)
}

fn update<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    schedule: &mut Schedule,
    update: &ScheduleUpdate,
) -> Result<Reply, Fault> {
    if schedule.spec.is_same(&update.spec) {
        return Ok(Reply::Done);
    }
    if is_outdated(update, schedule, context.now) {
        return Ok(Rejected::ScheduleExists(schedule.name()).into());
    }
    if let Some(rejected) = check_runs(context, &update.spec)? {
        return Ok(rejected.into());
    }
    if matches!(schedule.state, ScheduleState::Active(_)) {
        if let Some(passed) = &update.passed {
            pass_time(context, schedule, passed)?;
        }
        schedule.state = ScheduleState::Active(update.next);
    }
    schedule.spec = update.spec.clone();
    Ok(Reply::Done)
}

/// Whether an update would undo another change, lose a time that has passed meanwhile, or start a run too early.
fn is_outdated(update: &ScheduleUpdate, schedule: &Schedule, now: Timestamp) -> bool {
    if update.revision != revision(schedule) {
        return true;
    }
    let replaced = match (&schedule.state, &update.passed) {
        (ScheduleState::Paused(_), _) => return false,
        (ScheduleState::Active(_), Some(passed)) if passed.newest().at > now => return true,
        (ScheduleState::Active(_), Some(passed)) => passed.next,
        (ScheduleState::Active(next), None) => *next,
    };
    replaced.at <= now && replaced.at != update.next.at
}

/// Changes with the definition of a schedule, and with its next time.
pub fn revision(schedule: &Schedule) -> Digest {
    let next = match schedule.state {
        ScheduleState::Active(next) => next.at,
        ScheduleState::Paused(_) => Timestamp(0),
    };
    let definition = digest_of(&schedule.spec);
    digest(&[&definition.0.to_be_bytes(), &next.0.to_be_bytes()])
}

/// The digest of a definition. Rows contain it, so all releases have to compute the same one.
pub fn digest_of(spec: &ScheduleSpec) -> Digest {
    let start = start::digest_of(&spec.start, &spec.start.order);
    let [start, interval, catch_up, jitter] = [
        start.0,
        spec.timing.interval().0,
        spec.catch_up.0,
        spec.jitter.0,
    ]
    .map(u64::to_be_bytes);
    let overlap = (spec.overlap as u32).to_be_bytes();
    let mut arguments = vec![
        &start[..],
        spec.timing.cron().as_bytes(),
        spec.timing.zone().as_bytes(),
        &interval,
        &overlap,
        &catch_up,
        &jitter,
    ];
    // Left out unless they were chosen, so that earlier definitions keep their digests.
    let first_time = spec.timing.first_time().as_bytes();
    arguments.extend((!first_time.is_empty()).then_some(first_time));
    arguments.extend(spec.input_is_template.then_some(&b"template"[..]));
    digest(&arguments)
}

/// Refuses a definition whose runs could not start.
fn check_runs<R: Rows>(
    context: &ApplyContext<'_, R>,
    spec: &ScheduleSpec,
) -> Result<Option<Rejected>, Fault> {
    if let Some(rejected) = start::check_sizes(&spec.start) {
        return Ok(Some(rejected));
    }
    let input_bytes = spec.start.input.len();
    if input_bytes > bounds::SCHEDULE_INPUT_BYTES_MAX {
        return Ok(Some(Rejected::TooLarge {
            what: "size of the schedule's input in bytes".to_owned(),
            size: input_bytes as u64,
            max: bounds::SCHEDULE_INPUT_BYTES_MAX as u64,
            advice: "store it elsewhere and pass a reference".to_owned(),
        }));
    }
    if context.workflow(&spec.start.workflow)?.is_none() {
        return views::unknown_workflow(context, &spec.start.workflow).map(Some);
    }
    Ok(None)
}

/// The open run of an earlier schedule with the same name. If it has started long after its time, or its time has
/// milliseconds, a person has requested it, for example with a backfill. It then delays the next run, and is not
/// cancelled.
fn find_earlier<R: Rows>(
    context: &ApplyContext<'_, R>,
    schedule: &Schedule,
    time: ScheduledTime,
) -> Result<Option<NewestRun>, Fault> {
    let run = context.run(&schedule.run_id(time))?;
    Ok(run.map(|run| NewestRun {
        time,
        is_requested: time.at < schedule.missed_before(run.started)
            || !time.at.0.is_multiple_of(1_000),
    }))
}

/// The run of one of these times, if it exists or waits for its start.
fn find_taken<R: Rows>(
    context: &ApplyContext<'_, R>,
    schedule: &Schedule,
    times: &[ScheduledTime],
) -> Result<Option<RunId>, Fault> {
    for time in times {
        let run = schedule.run_id(*time);
        let is_waiting = schedule.waiting.contains(time) || schedule.requested.contains(time);
        if is_waiting || context.run(&run)?.is_some() || context.finished(&run)?.is_some() {
            return Ok(Some(run));
        }
    }
    Ok(None)
}

fn change_existing<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    name: &Name,
    change: impl FnOnce(&mut ApplyContext<'_, R>, &mut Schedule) -> Result<Reply, Fault>,
) -> Result<Reply, Fault> {
    let Some(row) = context.schedule(name)? else {
        return Ok(Rejected::NoSuchSchedule(name.clone()).into());
    };
    let mut schedule = Schedule::clone(&row);
    let reply = change(context, &mut schedule)?;
    let is_refused = matches!(reply, Reply::Rejected(_));
    if !is_refused && schedule != *row {
        store(context, schedule)?;
    }
    Ok(reply)
}

fn delete<R: Rows>(context: &mut ApplyContext<'_, R>, name: &Name) -> Result<Reply, Fault> {
    if context.schedule(name)?.is_none() {
        return Ok(Rejected::NoSuchSchedule(name.clone()).into());
    }
    context.delete(Key::Schedule(name.clone()));
    context.emit(Effect::ScheduleDue {
        schedule: name.clone(),
        at: None,
    });
    Ok(Reply::Done)
}
