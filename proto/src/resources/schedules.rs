//! Schedules, and what became of their last times.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{
    attributes::{self, Attributes},
    format,
    payload::Payload,
    runs::{RunSummary, Status},
};
use crate::v1;

/// What happens to a time that comes while the run of an earlier one is open.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Overlap {
    /// The time starts no run.
    #[default]
    Skip,
    /// Its run starts once the open one has ended. Further times start no run until then.
    Queue,
    /// Its run starts at once.
    Allow,
    /// The open run is cancelled. The next one starts once that has undone its steps.
    Cancel,
}

impl From<Overlap> for v1::Overlap {
    fn from(overlap: Overlap) -> Self {
        match overlap {
            Overlap::Skip => Self::Skip,
            Overlap::Queue => Self::Queue,
            Overlap::Allow => Self::Allow,
            Overlap::Cancel => Self::Cancel,
        }
    }
}

impl From<v1::Overlap> for Overlap {
    fn from(overlap: v1::Overlap) -> Self {
        match overlap {
            v1::Overlap::Unspecified | v1::Overlap::Skip => Self::Skip,
            v1::Overlap::Queue => Self::Queue,
            v1::Overlap::Allow => Self::Allow,
            v1::Overlap::Cancel => Self::Cancel,
        }
    }
}

/// What became of a time.
#[derive(Debug, Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TimeOutcome {
    /// A run has started.
    Started,
    /// The run of an earlier time was open.
    Overlapped,
    /// It had passed longer ago than the catch-up window, or was `superseded`. Later times may have been missed with it, see `last_missed`.
    Missed,
    /// The schedule was paused while the run waited for an earlier one.
    Paused,
    /// Another run has the ID.
    Refused,
}

impl From<v1::TimeOutcome> for TimeOutcome {
    fn from(outcome: v1::TimeOutcome) -> Self {
        match outcome {
            v1::TimeOutcome::Unspecified | v1::TimeOutcome::Started => Self::Started,
            v1::TimeOutcome::Overlapped => Self::Overlapped,
            v1::TimeOutcome::Missed => Self::Missed,
            v1::TimeOutcome::Paused => Self::Paused,
            v1::TimeOutcome::Refused => Self::Refused,
        }
    }
}

/// A time of a schedule that has passed.
#[derive(Debug, Serialize, ToSchema)]
pub struct PastTime {
    #[schema(format = DateTime)]
    time: String,
    /// ID of the run that belongs to this time.
    run: String,
    outcome: TimeOutcome,
    /// The last of the times that were missed together with this one.
    #[schema(format = DateTime)]
    last_missed: Option<String>,
    /// Set for missed times that were within the catch-up window, and of which only the newest one counted.
    superseded: bool,
    /// Status of the run that this time has started, unless that is deleted. `null` in lists.
    run_status: Option<Status>,
}

/// A schedule, which starts runs at certain times.
#[derive(Debug, Serialize, ToSchema)]
pub struct Schedule {
    name: String,
    /// Workflow of the runs.
    workflow: String,
    /// Input of the runs. `null` in lists.
    #[schema(value_type = Value)]
    input: Payload,
    /// Whether each run gets its time in place of the placeholders of the input.
    input_is_template: bool,
    /// Time limit of each run.
    timeout: Option<String>,
    /// Attributes of the runs.
    attributes: Attributes,
    /// Serial key of the runs.
    serial_key: Option<String>,
    /// Priority of the runs.
    priority: i32,
    /// Tenant of the runs.
    tenant: Option<String>,
    /// Such as `0 9 * * MON-FRI`. `null` if the schedule has an interval.
    cron: Option<String>,
    /// Time zone of `cron` or `from`.
    zone: Option<String>,
    /// Interval between two times, such as `15m`.
    every: Option<String>,
    /// First time of the interval on the clock of the time zone, such as `2027-01-08T09:00:00`.
    from: Option<String>,
    overlap: Overlap,
    /// A time that has passed longer ago than this starts no run.
    catch_up: String,
    /// Each run starts up to this much later than its time.
    jitter: Option<String>,
    #[schema(format = DateTime)]
    created: String,
    paused: bool,
    /// Why it is paused.
    pause_reason: Option<String>,
    /// The next times on the clock of the time zone: one in lists, ten for a single schedule, and none if it is paused.
    next: Vec<String>,
    /// Runs that have not started yet, because an earlier one is open.
    waiting: u32,
    /// What became of the last ten times, newest first.
    recent: Vec<PastTime>,
    /// Since when a run should have started. `null` if none is overdue.
    #[schema(format = DateTime)]
    overdue_since: Option<String>,
    /// ID of the open run because of which the next one is overdue.
    blocking_run: Option<String>,
    /// The run that it has started last, without its error. `null` if there is none, or if it is deleted.
    last_run: Option<RunSummary>,
}

impl From<v1::ScheduleInfo> for Schedule {
    fn from(schedule: v1::ScheduleInfo) -> Self {
        let recent = schedule.recent.iter().map(|past| PastTime {
            time: local(past.time.as_ref()),
            run: past.run_id.clone(),
            outcome: past.outcome().into(),
            last_missed: past.last_missed.as_ref().map(|last| last.local.clone()),
            superseded: past.superseded,
            run_status: (past.run_status != 0).then(|| past.run_status().into()),
        });
        Self {
            recent: recent.collect(),
            overlap: schedule.overlap().into(),
            name: schedule.name,
            workflow: schedule.workflow,
            input: Payload::from_stored(&schedule.input),
            timeout: format::optional_duration(schedule.timeout_ms),
            attributes: attributes::from_wire(schedule.attributes),
            serial_key: format::optional_text(schedule.serial_key),
            priority: schedule.priority,
            tenant: format::optional_text(schedule.tenant),
            cron: format::optional_text(schedule.cron),
            zone: format::optional_text(schedule.zone),
            every: format::optional_duration(schedule.every_ms),
            catch_up: format::duration(schedule.catch_up_ms),
            jitter: format::optional_duration(schedule.jitter_ms),
            created: format::time(schedule.created_unix_ms),
            paused: schedule.paused,
            pause_reason: format::optional_text(schedule.pause_reason),
            next: schedule.next.iter().map(|time| local(Some(time))).collect(),
            waiting: schedule.waiting,
            from: format::optional_text(schedule.from),
            input_is_template: schedule.input_is_template,
            overdue_since: format::optional_time(schedule.overdue_since_unix_ms),
            blocking_run: format::optional_text(schedule.blocking_run_id),
            last_run: schedule.last_run.map(RunSummary::from),
        }
    }
}

fn local(time: Option<&v1::ScheduledTime>) -> String {
    time.map_or_default(|time| time.local.clone())
}

/// A run that starts later.
#[derive(Debug, Serialize, ToSchema)]
pub struct UpcomingStart {
    #[schema(format = DateTime)]
    at: String,
    /// Run ID. The run of a schedule does not exist before this time.
    run: String,
    workflow: String,
    schedule: Option<Schedule>,
}

impl From<v1::UpcomingStart> for UpcomingStart {
    fn from(start: v1::UpcomingStart) -> Self {
        Self {
            at: format::time(start.at_unix_ms),
            run: start.run_id,
            workflow: start.workflow,
            schedule: start.schedule.map(Schedule::from),
        }
    }
}

/// A run that existed before it was requested.
#[derive(Debug, Serialize, ToSchema)]
pub struct ExistingRun {
    /// Run ID.
    id: String,
    status: Status,
}

impl From<v1::ExistingRun> for ExistingRun {
    fn from(run: v1::ExistingRun) -> Self {
        Self {
            status: run.status().into(),
            id: run.run_id,
        }
    }
}

/// Requested runs. Some may have to wait for an earlier one.
#[derive(Debug, Serialize, ToSchema)]
pub struct RequestedRuns {
    /// Run IDs, in the order of their times.
    runs: Vec<String>,
    /// Those of the runs that existed before. They are not started again.
    existing: Vec<ExistingRun>,
}

impl From<v1::RequestedRunsReply> for RequestedRuns {
    fn from(reply: v1::RequestedRunsReply) -> Self {
        Self {
            runs: reply.run_ids,
            existing: reply.existing.into_iter().map(Into::into).collect(),
        }
    }
}
