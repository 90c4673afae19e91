//! Declares how schedules are stored, and the commands that change and run them.

use holdfast_scheduler::{
    entry::{
        ChangeSchedule, NewSchedule, Overlap, PassedTime, RunSchedule, ScheduleChange,
        ScheduleSpec, ScheduleUpdate, ScheduledTime, Timing,
    },
    time::{Millis, Timestamp},
    values::schedule::{NewestRun, PastTime, Schedule, ScheduleState, TimeOutcome},
};

use crate::{
    DecodeError,
    fields::{Message, Reader, Value, Writer},
    required,
};

message! {
    ChangeSchedule { _ => change, 6 => request }
    NewSchedule { 1 => spec, 2 => next, 3 => open_run }
    ScheduleUpdate { 1 => spec, 2 => revision, 3 => passed, 4 => next, 5 => changes }
    RunSchedule { 1 => schedule, 2 => passed }
    PassedTime { 1 => time, 2 => next, 3 => caught_up }
    ScheduledTime { 1 => at, 2 => offset_min }
    Schedule {
        1 => spec,
        2 => created,
        _ => state,
        5 => waiting,
        6 => requested,
        7 => newest,
        8 => history,
        9 => caught_up_to,
    }
    NewestRun { 1 => time, 2 => is_requested }
    PastTime { 1 => time, 2 => outcome, 3 => missed_before }
}

one_of! {
    ScheduleChange {
        1 => Create(new),
        2 => Pause { 1 => schedule, 2 => reason },
        3 => Resume { 1 => schedule, 2 => next },
        4 => Request { 1 => schedule, 2 => times, 3 => range, 4 => must_be_new },
        5 => Delete(name),
        7 => Update(update),
    }
    ScheduleState { 3 => Active(next), 4 => Paused(reason) }
}

numbered! {
    Overlap { 1 => Skip, 2 => Queue, 3 => Allow, 4 => Cancel }
    TimeOutcome { 1 => Started, 2 => Overlapped, 3 => Missed, 4 => Paused, 5 => Refused, 6 => Superseded }
}

message! {
    (Timestamp, Timestamp) as (from, to) { 1 => from, 2 => to }
}

impl Message for ScheduleSpec {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "schedule", {
            1 => start,
            2 => cron,
            3 => every,
            4 => zone,
            5 => overlap,
            6 => catch_up,
            7 => jitter,
            8 => from,
            9 => input_is_template,
            10 => is_partitioned
        });
        Ok(Self {
            start,
            timing: timing(cron, every, zone, from)?,
            overlap,
            catch_up,
            jitter,
            input_is_template,
            is_partitioned,
        })
    }

    fn write_fields(&self, out: &mut Writer) {
        out.field(1, &self.start);
        write_timing(out, 2, &self.timing);
        out.field(5, &self.overlap);
        out.field(6, &self.catch_up);
        out.field(7, &self.jitter);
        write_first_time(out, 8, &self.timing);
        out.field(9, &self.input_is_template);
        out.field(10, &self.is_partitioned);
    }
}

/// A timing has a cron expression or an interval.
pub(crate) fn timing(
    cron: Option<String>,
    every: Option<Millis>,
    zone: String,
    from: Option<String>,
) -> Result<Timing, DecodeError> {
    if let Some(text) = cron {
        return Ok(Timing::Cron { text, zone });
    }
    let interval = required(every, "schedule")?;
    Ok(match from {
        Some(from) => Timing::EveryFrom {
            interval,
            from,
            zone,
        },
        None => Timing::Every(interval),
    })
}

/// Writes this field and the next two.
pub(crate) fn write_timing(out: &mut Writer, first: u32, timing: &Timing) {
    match timing {
        Timing::Cron { text, zone } => {
            text.write(first, out);
            out.field(first + 2, zone);
        }
        Timing::Every(interval) => interval.write(first + 1, out),
        Timing::EveryFrom { interval, zone, .. } => {
            interval.write(first + 1, out);
            out.field(first + 2, zone);
        }
    }
}

pub(crate) fn write_first_time(out: &mut Writer, number: u32, timing: &Timing) {
    if let Timing::EveryFrom { from, .. } = timing {
        from.write(number, out);
    }
}
