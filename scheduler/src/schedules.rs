//! All schedules, and when the leader has to run each of them.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    effect::Effect,
    entry::{Overlap, ScheduleSpec},
    ids::{Name, RunId},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Timestamp,
    values::schedule::{Schedule, ScheduleState, schedule_of},
};

/// A time that has always passed.
const AT_ONCE: Timestamp = Timestamp(0);
/// Other runs may have ids that begin like those of a schedule.
const OPEN_RUNS_LOOKED_AT_MAX: usize = 10_000;

/// In the order of their names.
pub fn all<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<Arc<Schedule>>, Fault> {
    let mut schedules = Vec::new();
    visit(rows, "", |schedule| {
        schedules.push(schedule);
        Ok(true)
    })?;
    Ok(schedules)
}

/// Visits the schedules from this name on, in the order of their names, as long as `each` returns true.
pub fn visit<R: ReadRows + ?Sized>(
    rows: &R,
    first: &str,
    mut each: impl FnMut(Arc<Schedule>) -> Result<bool, Fault>,
) -> Result<(), Fault> {
    let first = Key::Schedule(Name::from_stored(first));
    let all = KeyRange::starting_at(first, PrefixDepth::Kind);
    let mut goes_on = Ok(true);
    rows.scan(&all, &mut |_, row| {
        let Row::Schedule(schedule) = row else {
            return false;
        };
        goes_on = each(schedule);
        matches!(goes_on, Ok(true))
    })?;
    goes_on.map(drop)
}

/// The open runs whose ids have the name of this schedule and a time. An earlier schedule with the
/// same name may have started them.
pub fn open_runs<R: ReadRows + ?Sized>(rows: &R, spec: &ScheduleSpec) -> Result<Vec<RunId>, Fault> {
    let schedule = &Name::from_stored(spec.start.run.as_str());
    let prefix = format!("{}/", spec.run_prefix());
    let first = Key::Run(RunId::from_stored(&prefix));
    let (mut runs, mut looked_at) = (Vec::new(), 0);
    let all = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&all, &mut |key, _| {
        let Key::Run(run) = key else {
            return false;
        };
        let has_prefix = run.as_str().starts_with(&prefix);
        if has_prefix && schedule_of(&run).as_ref() == Some(schedule) {
            runs.push(run);
        }
        looked_at += 1;
        has_prefix && looked_at < OPEN_RUNS_LOOKED_AT_MAX
    })?;
    Ok(runs)
}

/// The times of all schedules that the leader has to run.
pub fn all_due<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<(Name, Timestamp)>, Fault> {
    let mut times = Vec::new();
    visit(rows, "", |schedule| {
        times.extend(due(rows, &schedule)?.map(|at| (schedule.name(), at)));
        Ok(true)
    })?;
    Ok(times)
}

/// When the leader has to run a schedule. `None` if it is paused and no run can start.
pub fn due<R: ReadRows + ?Sized>(
    rows: &R,
    schedule: &Schedule,
) -> Result<Option<Timestamp>, Fault> {
    if schedule.has_waiting() && has_place(rows, schedule)? {
        return Ok(Some(AT_ONCE));
    }
    Ok(match schedule.state {
        ScheduleState::Active(next) => Some(schedule.start_time(next)),
        ScheduleState::Paused(_) => None,
    })
}

/// Whether a further run may start.
pub fn has_place<R: ReadRows + ?Sized>(rows: &R, schedule: &Schedule) -> Result<bool, Fault> {
    let may_overlap = schedule.spec.overlap == Overlap::Allow;
    Ok(may_overlap || !has_open_run(rows, schedule)?)
}

/// Whether the run that the schedule has started last is open.
pub fn has_open_run<R: ReadRows + ?Sized>(rows: &R, schedule: &Schedule) -> Result<bool, Fault> {
    match schedule.newest {
        Some(newest) => Ok(rows.run(&schedule.run_id(newest.time))?.is_some()),
        None => Ok(false),
    }
}

/// Notifies the leader if a run has begun or ended, and other runs of its schedule wait for that.
pub fn follow_run<R: Rows>(context: &mut ApplyContext<'_, R>, run: &RunId) -> Result<(), Fault> {
    let Some(name) = schedule_of(run) else {
        return Ok(());
    };
    let Some(schedule) = context.schedule(&name)? else {
        return Ok(());
    };
    if schedule.has_waiting() {
        let at = due(context, &schedule)?;
        context.emit(Effect::ScheduleDue { schedule: name, at });
    }
    Ok(())
}
