//! Commands that change schedules and start their runs.

use crate::{
    ids::{Digest, Name, RequestId},
    time::Timestamp,
    values::schedule::{ScheduleSpec, ScheduledTime},
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSchedule {
    pub change: ScheduleChange,
    pub request: Option<RequestId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ScheduleChange {
    Create(Box<NewSchedule>),
    /// Its times start no run until it is resumed.
    Pause {
        schedule: Name,
        reason: String,
    },
    Resume {
        schedule: Name,
        next: ScheduledTime,
    },
    /// Starts a run for each of these times, one after the other unless the schedule allows overlap.
    /// The reply is that of the first start, if it comes at once.
    Request {
        schedule: Name,
        /// At most `REQUESTED_TIMES_MAX`.
        times: Vec<ScheduledTime>,
        /// The first and the last moment, if the caller has given a range. A repeat is recognized by
        /// them, because there may be more times in the range by then.
        range: Option<(Timestamp, Timestamp)>,
        /// Refuses times of other requests and runs. Two people may ask for a run in the same millisecond.
        must_be_new: bool,
    },
    /// The runs that it has started continue.
    Delete(Name),
    Update(Box<ScheduleUpdate>),
}

impl ScheduleChange {
    pub fn schedule(&self) -> &str {
        match self {
            Self::Create(new) => new.spec.start.run.as_str(),
            Self::Update(update) => update.spec.start.run.as_str(),
            Self::Pause { schedule, .. }
            | Self::Resume { schedule, .. }
            | Self::Request { schedule, .. }
            | Self::Delete(schedule) => schedule.as_str(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewSchedule {
    pub spec: ScheduleSpec,
    /// The first time of the schedule.
    pub next: ScheduledTime,
    /// The newest open run of an earlier schedule with this name. Its end is awaited like that of an own run.
    pub open_run: Option<ScheduledTime>,
}

/// Another definition for a schedule, which keeps its pause, its waiting runs and its history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduleUpdate {
    pub spec: ScheduleSpec,
    /// The `revision` of the row from which the node has computed the other fields. If the row has another one by now,
    /// the update is refused with `ScheduleExists`, and the node computes it again.
    pub revision: Digest,
    /// The times of the earlier definition that have passed, and have started no run yet.
    pub passed: Option<PassedTime>,
    /// The next time, unless the schedule is paused.
    pub next: ScheduledTime,
    /// The digest of the fields that the caller has changed, by which a repeat is recognized. `None` if the caller has
    /// given the whole definition, in a call that would also have created the schedule.
    pub changes: Option<Digest>,
}

/// Starts the next run of a schedule, if there is one to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunSchedule {
    pub schedule: Name,
    /// `None` if only runs that wait already may start.
    pub passed: Option<PassedTime>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PassedTime {
    /// Must be the next time of the schedule.
    pub time: ScheduledTime,
    /// The time after it, and after those that are caught up. The leader has computed it.
    pub next: ScheduledTime,
    /// If several times are due, those within the catch-up window, the earliest first. Unless `time` is the first of
    /// them, it was missed. At most `CAUGHT_UP_TIMES_MAX`.
    pub caught_up: Vec<ScheduledTime>,
}

impl PassedTime {
    /// The last of the times that have passed.
    pub fn newest(&self) -> ScheduledTime {
        self.caught_up.last().copied().unwrap_or(self.time)
    }
}
