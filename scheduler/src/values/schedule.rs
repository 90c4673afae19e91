//! Schedules: which of their times start a run, when, and which are left out.
//!
//! The leader computes the next time of a schedule (`node/src/time/schedule_times.rs`), because only it reads
//! the data of time zones. Log entries and rows carry the results.

pub mod template;

use std::{collections::BTreeSet, fmt};

use twox_hash::XxHash3_64;

use crate::{
    bounds,
    entry::{PassedTime, Start},
    ids::{Digest, Name, RunId},
    reply::Rejected,
    time::{Millis, Timestamp},
    values::attribute::Attributes,
};

/// The length of a `ScheduledTime` as text up to the year 9999, without and with milliseconds.
const TIME_TEXT_BYTES: [usize; 2] = [25, 29];

/// A time at which a schedule starts a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ScheduledTime {
    /// In whole seconds, unless a person has requested a run for now. Two such requests within a second
    /// are two runs.
    pub at: Timestamp,
    /// How many minutes the clocks of the time zone are ahead of UTC then.
    pub offset_min: i32,
}

impl ScheduledTime {
    /// The id of the run that this time of a schedule starts. So a time starts one run, whatever is repeated.
    /// `prefix` is the result of [`run_prefix`].
    pub fn run_id(self, prefix: &str) -> RunId {
        RunId::from_stored(&format!("{prefix}/{self}"))
    }
}

/// What the ids of a schedule's runs have before the `/` and their time.
pub fn run_prefix(schedule: &str, is_partitioned: bool) -> String {
    let separator = if is_partitioned { "~" } else { "" };
    format!("{schedule}{separator}")
}

/// As in `2026-12-21T09:00:00+01:00`, or `2026-12-21T09:00:00.512+01:00`.
impl fmt::Display for ScheduledTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let utc = i64::try_from(self.at.0 / 1000).unwrap_or_default();
        let local = utc + i64::from(self.offset_min) * 60;
        let (year, month, day) = date(local.div_euclid(86_400));
        let second = local.rem_euclid(86_400);
        let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
        write!(
            f,
            "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}"
        )?;
        if !self.at.0.is_multiple_of(1000) {
            write!(f, ".{:03}", self.at.0 % 1000)?;
        }
        let sign = if self.offset_min < 0 { '-' } else { '+' };
        let offset = self.offset_min.unsigned_abs();
        let (offset_hour, offset_minute) = (offset / 60, offset % 60);
        write!(f, "{sign}{offset_hour:02}:{offset_minute:02}")
    }
}

/// Year, month and day of a day that is counted from 1970-01-01.
fn date(day: i64) -> (i64, i64, i64) {
    // Years begin in March here, so that a leap day is the last day of its year.
    let day = day + 719_468; // counted from 0000-03-01
    let (era, day) = (day.div_euclid(146_097), day.rem_euclid(146_097)); // of 400 years
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let is_next_year = month >= 10;
    let month = if is_next_year { month - 9 } else { month + 3 };
    (era * 400 + year + i64::from(is_next_year), month, day)
}

/// The definition of a schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduleSpec {
    /// What all runs start with. Its run id is the name of the schedule. Nodes refuse one with a start time, a signal
    /// or an idempotency key.
    pub start: Start,
    pub timing: Timing,
    pub overlap: Overlap,
    /// A time that has passed longer ago than this starts no run. The jitter does not count.
    pub catch_up: Millis,
    /// Each run starts up to this much later than its time.
    pub jitter: Millis,
    /// Whether each run gets its time in place of the placeholders of the input (`template`).
    pub input_is_template: bool,
    /// Whether the cluster has several partitions. The ids of the runs then have a `~` after the name of the schedule, so
    /// that they are in its partition.
    pub is_partitioned: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Timing {
    Cron {
        text: String,
        /// The name of a time zone, such as `Europe/Berlin`.
        zone: String,
    },
    /// Counted from 1970-01-01 UTC.
    Every(Millis),
    /// Counted from a first time. Whole days follow the clock of the time zone.
    EveryFrom {
        interval: Millis,
        /// On the clock of the time zone, such as `2027-01-08T09:00:00`.
        from: String,
        zone: String,
    },
}

impl Timing {
    /// Empty for an interval.
    pub fn cron(&self) -> &str {
        match self {
            Self::Cron { text, .. } => text,
            Self::Every(_) | Self::EveryFrom { .. } => "",
        }
    }

    /// Empty for an interval without a first time.
    pub fn zone(&self) -> &str {
        match self {
            Self::Cron { zone, .. } | Self::EveryFrom { zone, .. } => zone,
            Self::Every(_) => "",
        }
    }

    /// 0 for a cron expression.
    pub fn interval(&self) -> Millis {
        match self {
            Self::Every(interval) | Self::EveryFrom { interval, .. } => *interval,
            Self::Cron { .. } => Millis(0),
        }
    }

    /// Empty if there is none.
    pub fn first_time(&self) -> &str {
        match self {
            Self::EveryFrom { from, .. } => from,
            Self::Cron { .. } | Self::Every(_) => "",
        }
    }
}

/// What happens to a time that comes while the run of an earlier one is open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Overlap {
    /// It starts no run.
    Skip = 1,
    /// Its run starts once the open one has ended. Further times start no run until then.
    Queue = 2,
    /// Its run starts at once.
    Allow = 3,
    /// The open run is cancelled. The next one starts once that has undone its steps.
    Cancel = 4,
}

impl ScheduleSpec {
    pub fn run_prefix(&self) -> String {
        run_prefix(self.start.run.as_str(), self.is_partitioned)
    }

    /// Whether both define the same schedule. Inputs are compared by their digests, because a codec
    /// may encrypt the same input differently each time. The order of attributes does not matter.
    pub fn is_same(&self, other: &Self) -> bool {
        self.comparable() == other.comparable()
    }

    fn comparable(&self) -> Self {
        let mut spec = self.clone();
        spec.start.input.clear();
        let attributes: Attributes = spec.start.attributes.into_iter().collect();
        spec.start.attributes = attributes.into_iter().collect();
        if spec.start.value_digest.is_some() {
            spec.start.digest = Digest(0); // the digest of the value alone decides
        }
        spec
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    pub spec: ScheduleSpec,
    pub created: Timestamp,
    pub state: ScheduleState,
    /// Times that have passed and whose runs have not started yet, the earliest first.
    pub waiting: Vec<ScheduledTime>,
    /// Times for which people have requested runs. They wait as well, but are never left out.
    pub requested: Vec<ScheduledTime>,
    pub newest: Option<NewestRun>,
    /// The outcomes of the latest times, the newest last. At most
    /// `SCHEDULE_HISTORY_MAX`.
    pub history: Vec<PastTime>,
    /// The last time that was queued after an outage. Waiting times up to this one take no place of a later one.
    pub caught_up_to: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ScheduleState {
    /// Starts a run at the next time.
    Active(ScheduledTime),
    /// Starts only runs that people request. Contains the reason for the pause.
    Paused(String),
}

/// The run that a schedule has started last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewestRun {
    pub time: ScheduledTime,
    /// Whether a person has requested it.
    pub is_requested: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PastTime {
    pub time: ScheduledTime,
    pub outcome: TimeOutcome,
    /// All times from this one to this moment had the same outcome, and only the first one is kept.
    pub missed_before: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TimeOutcome {
    /// A run has started.
    Started = 1,
    /// Left out, because the run of an earlier time was open.
    Overlapped = 2,
    /// It had passed longer ago than the catch-up window. Later times may have been missed with it.
    Missed = 3,
    /// The schedule was paused while the run waited for an earlier one.
    Paused = 4,
    /// The start was refused, because another run has the id.
    Refused = 5,
    /// A newer time was due as well, and only that one counted.
    Superseded = 6,
}

impl Schedule {
    pub fn new(spec: ScheduleSpec, next: ScheduledTime, created: Timestamp) -> Self {
        Self {
            spec,
            created,
            state: ScheduleState::Active(next),
            waiting: Vec::new(),
            requested: Vec::new(),
            newest: None,
            history: Vec::new(),
            caught_up_to: None,
        }
    }

    pub fn name(&self) -> Name {
        Name::from_stored(self.spec.start.run.as_str())
    }

    pub fn run_id(&self, time: ScheduledTime) -> RunId {
        time.run_id(&self.spec.run_prefix())
    }

    /// The start of the run for this time. It is not part of the trace in which the schedule was created.
    pub fn start_of(&self, time: ScheduledTime) -> Start {
        let mut start = Start {
            run: self.run_id(time),
            parent: None,
            ..self.spec.start.clone()
        };
        if self.spec.input_is_template {
            start.input = template::fill(&start.input, time);
            start.digest = Digest(XxHash3_64::oneshot(&start.input));
            start.value_digest = None;
        }
        start
    }

    /// When the run of this time starts: up to the jitter later. The delay depends only on the id of the run.
    pub fn start_time(&self, time: ScheduledTime) -> Timestamp {
        let jitter = self.spec.jitter.0;
        if jitter == 0 {
            return time.at;
        }
        let hash = XxHash3_64::oneshot(self.run_id(time).as_str().as_bytes());
        time.at.after(Millis(hash % jitter.saturating_add(1)))
    }

    /// The next time, if its run has to start by now.
    pub fn next_if_due(&self, now: Timestamp) -> Option<ScheduledTime> {
        match self.state {
            ScheduleState::Active(next) if self.start_time(next) <= now => Some(next),
            ScheduleState::Active(_) | ScheduleState::Paused(_) => None,
        }
    }

    /// Earlier times start no run any more. The window begins after the longest delay, because a time may
    /// have to wait for the run of an earlier one with a longer delay.
    pub fn missed_before(&self, now: Timestamp) -> Timestamp {
        let window = self.spec.catch_up.0.saturating_add(self.spec.jitter.0);
        Timestamp(now.0.saturating_sub(window))
    }

    /// Accepts a repeat of the same definition, and refuses any other one.
    pub fn check_repeat(&self, spec: &ScheduleSpec) -> Result<(), Rejected> {
        if self.spec.is_same(spec) {
            Ok(())
        } else {
            Err(Rejected::ScheduleExists(self.name()))
        }
    }

    /// Decides which of the times that are due start runs, and stores the next time. `is_open` says whether
    /// the newest run is open. Returns whether that run has to be cancelled.
    pub fn pass(&mut self, passed: &PassedTime, is_open: bool, now: Timestamp) -> bool {
        let (time, next) = (passed.time, passed.next);
        self.state = ScheduleState::Active(next);
        let (Some(&oldest), Some(&newest)) = (passed.caught_up.first(), passed.caught_up.last())
        else {
            if time.at < self.missed_before(now) {
                self.record_range(time, next, TimeOutcome::Missed);
                return false;
            }
            return self.apply_overlap(time, is_open);
        };
        if self.spec.overlap == Overlap::Cancel {
            self.leave_out_waiting(TimeOutcome::Overlapped); // so that the history stays in order
        }
        if time != oldest {
            self.record_range(time, oldest, TimeOutcome::Missed);
        }
        match self.spec.overlap {
            Overlap::Skip | Overlap::Cancel => {
                if oldest != newest {
                    self.record_range(oldest, newest, TimeOutcome::Superseded);
                }
                self.apply_overlap(newest, is_open)
            }
            Overlap::Queue | Overlap::Allow => {
                self.queue_all(&passed.caught_up, next);
                false
            }
        }
    }

    /// Lets a time wait for its start, or leaves it out. Returns whether the open run has to be cancelled.
    fn apply_overlap(&mut self, passed: ScheduledTime, is_open: bool) -> bool {
        // Runs that people have requested delay the others, but displace none.
        let is_open = is_open && self.newest.is_some_and(|run| !run.is_requested);
        let waiting = self.waiting.iter();
        let waiting = waiting.filter(|time| Some(time.at) > self.caught_up_to);
        let ahead = waiting.count() + usize::from(is_open);
        let has_place = match self.spec.overlap {
            Overlap::Skip => ahead == 0,
            Overlap::Queue => ahead <= 1,
            Overlap::Allow => true,
            Overlap::Cancel => {
                self.leave_out_waiting(TimeOutcome::Overlapped);
                true
            }
        };
        if has_place {
            self.waiting.push(passed);
        } else {
            self.record(passed, TimeOutcome::Overlapped);
        }
        is_open && self.spec.overlap == Overlap::Cancel
    }

    /// Lets all of these times wait for their start, as far as the row has room for them.
    fn queue_all(&mut self, times: &[ScheduledTime], next: ScheduledTime) {
        let room = bounds::CAUGHT_UP_TIMES_MAX.saturating_sub(self.waiting.len());
        let (queued, others) = times.split_at(room.min(times.len()));
        self.waiting.extend(queued);
        self.caught_up_to = queued.last().map(|time| time.at).or(self.caught_up_to);
        if let Some(first) = others.first() {
            self.record_range(*first, next, TimeOutcome::Overlapped);
        }
    }

    /// Adds times for which people request runs. Returns whether there are new ones: the same call
    /// may have added them before.
    pub fn request(&mut self, times: &[ScheduledTime]) -> Result<bool, Rejected> {
        let waiting = self.waiting.iter().chain(&self.requested).copied();
        let newest = self.newest.map(|run| run.time);
        let mut known: BTreeSet<ScheduledTime> = waiting.chain(newest).collect();
        let before = self.requested.len();
        let new = times.iter().filter(|time| known.insert(**time));
        self.requested.extend(new);
        let (count, max) = (self.requested.len(), bounds::REQUESTED_TIMES_MAX);
        if count <= max {
            return Ok(count > before);
        }
        Err(Rejected::TooLarge {
            what: format!("requested runs of schedule {}", self.name()),
            size: count as u64,
            max: max as u64,
            advice: "request the others once these have started".to_owned(),
        })
    }

    /// Removes the time whose run starts next.
    pub fn take_first(&mut self) -> Option<NewestRun> {
        let is_requested = self.waiting.is_empty();
        let times = if is_requested {
            &mut self.requested
        } else {
            &mut self.waiting
        };
        (!times.is_empty()).then(|| NewestRun {
            time: times.remove(0),
            is_requested,
        })
    }

    /// Whether runs wait for their start.
    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty() || !self.requested.is_empty()
    }

    /// Runs that people have requested start nevertheless.
    pub fn pause(&mut self, reason: String) {
        self.state = ScheduleState::Paused(reason);
        self.leave_out_waiting(TimeOutcome::Paused);
    }

    fn leave_out_waiting(&mut self, outcome: TimeOutcome) {
        for time in std::mem::take(&mut self.waiting) {
            self.record(time, outcome);
        }
    }

    pub fn record(&mut self, time: ScheduledTime, outcome: TimeOutcome) {
        self.push_past(PastTime {
            time,
            outcome,
            missed_before: None,
        });
    }

    /// Records the outcome of all times from `first` to the one before `end`.
    fn record_range(&mut self, first: ScheduledTime, end: ScheduledTime, outcome: TimeOutcome) {
        self.push_past(PastTime {
            time: first,
            outcome,
            missed_before: Some(end.at),
        });
    }

    fn push_past(&mut self, past: PastTime) {
        if self.history.len() >= bounds::SCHEDULE_HISTORY_MAX {
            self.history.remove(0);
        }
        self.history.push(past);
    }
}

/// The schedule whose time may have started this run.
pub fn schedule_of(run: &RunId) -> Option<Name> {
    let (name, time) = run.as_str().rsplit_once('/')?;
    let is_time = TIME_TEXT_BYTES.contains(&time.len()) && time.as_bytes()[10] == b'T';
    let name = name.strip_suffix('~').unwrap_or(name);
    is_time.then(|| Name::new(name).ok()).flatten()
}

#[cfg(test)]
mod tests;
