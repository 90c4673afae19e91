//! Finds the times of a schedule that have passed: for the leader, and for an update.

use std::iter::successors;

use holdfast_scheduler::{
    bounds::CAUGHT_UP_TIMES_MAX,
    entry::{PassedTime, ScheduleSpec, ScheduledTime},
    time::Timestamp,
    values::schedule::{Schedule, ScheduleState},
};

use super::{BadTiming, ScheduleTimes};

/// The times whose runs have to start by now, and the time after them.
pub fn due_times(schedule: &Schedule, now: Timestamp) -> Result<Option<PassedTime>, BadTiming> {
    let Some(time) = schedule.next_if_due(now) else {
        return Ok(None);
    };
    let times = ScheduleTimes::new(&schedule.spec.timing)?;
    // A long jitter lets a later time be due before an earlier one, and that is no outage.
    let is_behind = times.after(time.at)?.at.after(schedule.spec.jitter) <= now;
    if is_behind {
        let mut caught_up = within_window(schedule, &times, time, now)?;
        let last_due = caught_up
            .iter()
            .rposition(|time| schedule.start_time(*time) <= now);
        caught_up.truncate(last_due.unwrap_or(0) + 1);
        return with_next(&times, time, caught_up, now).map(Some);
    }
    Ok(Some(PassedTime {
        time,
        next: times.after(time.at.max(schedule.missed_before(now)))?,
        caught_up: Vec::new(),
    }))
}

/// The times of a schedule that count at once if it gets this definition, and its next time after that.
pub fn times_of_update(
    schedule: &Schedule,
    new: &ScheduleSpec,
    now: Timestamp,
) -> Result<(Option<PassedTime>, ScheduledTime), BadTiming> {
    let next = ScheduleTimes::new(&new.timing)?.after(now)?;
    let ScheduleState::Active(time) = schedule.state else {
        return Ok((None, next));
    };
    let old = &schedule.spec;
    if (&old.timing, old.jitter, old.catch_up) == (&new.timing, new.jitter, new.catch_up) {
        return Ok((None, time));
    }
    if time.at > now {
        return Ok((None, next));
    }
    // An update is the way out if this machine cannot compute the earlier times.
    let passed = ScheduleTimes::new(&old.timing).and_then(|times| {
        let caught_up = within_window(schedule, &times, time, now)?;
        with_next(&times, time, caught_up, now)
    });
    let only_stored = PassedTime {
        time,
        next,
        caught_up: Vec::new(),
    };
    Ok((Some(passed.unwrap_or(only_stored)), next))
}

/// The newest of the times from `first` to now that may be caught up.
fn within_window(
    schedule: &Schedule,
    times: &ScheduleTimes,
    first: ScheduledTime,
    now: Timestamp,
) -> Result<Vec<ScheduledTime>, BadTiming> {
    let mut earliest = first.at.max(schedule.missed_before(now));
    let next_second = Timestamp((now.0 / 1_000 + 1) * 1_000);
    let newest_first = successors(times.before(next_second), |time| times.before(time.at));
    let mut newest_first = newest_first.take_while(|time| time.at > earliest);
    if let Some(oldest) = newest_first.nth(CAUGHT_UP_TIMES_MAX - 1) {
        earliest = oldest.at;
    }
    // The stored time counts even if the rules of its zone have changed since.
    let oldest = if first.at == earliest {
        first
    } else {
        times.after(Timestamp(earliest.0 - 1))?
    };
    let all = successors(Some(oldest), |time| times.after(time.at).ok());
    let passed = all.take_while(|time| time.at <= now);
    Ok(passed.take(CAUGHT_UP_TIMES_MAX).collect())
}

fn with_next(
    times: &ScheduleTimes,
    time: ScheduledTime,
    mut caught_up: Vec<ScheduledTime>,
    now: Timestamp,
) -> Result<PassedTime, BadTiming> {
    let next = times.after(caught_up.last().map_or(now, |newest| newest.at))?;
    if caught_up == [time] {
        caught_up.clear();
    }
    Ok(PassedTime {
        time,
        next,
        caught_up,
    })
}
