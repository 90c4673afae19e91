//! `ScheduleWatch`: when the leader has to run each schedule.

use std::collections::{BTreeMap, BTreeSet};

use crate::{ids::Name, time::Timestamp};

/// Very many schedules may be due at midnight. They leave room for the other commands of the leader.
const RUNNING_MAX: usize = 128;

#[derive(Debug, Default)]
pub(super) struct ScheduleWatch {
    by_name: BTreeMap<Name, Timestamp>,
    /// The same times, the earliest first, except those for which a command is in progress.
    by_time: BTreeSet<(Timestamp, Name)>,
    /// The number of commands in progress.
    running: usize,
}

impl PartialEq for ScheduleWatch {
    /// Compares the times, and ignores which commands are in progress.
    fn eq(&self, other: &Self) -> bool {
        self.by_name == other.by_name
    }
}
impl Eq for ScheduleWatch {}

impl ScheduleWatch {
    pub(super) fn new(times: Vec<(Name, Timestamp)>) -> Self {
        let mut watch = Self::default();
        for (schedule, at) in times {
            watch.set(schedule, Some(at));
        }
        watch
    }

    /// Replaces the time of a schedule. `None` if there is nothing to run.
    pub(super) fn set(&mut self, schedule: Name, at: Option<Timestamp>) {
        let earlier = match at {
            Some(at) => self.by_name.insert(schedule.clone(), at),
            None => self.by_name.remove(&schedule),
        };
        if let Some(earlier) = earlier {
            self.by_time.remove(&(earlier, schedule.clone()));
        }
        if let Some(at) = at {
            self.by_time.insert((at, schedule));
        }
    }

    pub(super) fn times(&self) -> Vec<(Name, Timestamp)> {
        let times = self.by_name.iter();
        times
            .map(|(schedule, at)| (schedule.clone(), *at))
            .collect()
    }

    pub(super) fn next_due(&self) -> Option<Timestamp> {
        let (at, _) = self.by_time.first()?;
        (self.running < RUNNING_MAX).then_some(*at)
    }

    /// Returns the schedules that have to run now. Each is returned once for each `set`.
    pub(super) fn take_due(&mut self, now: Timestamp) -> Vec<Name> {
        let mut due = Vec::new();
        while self.next_due().is_some_and(|at| at <= now) {
            due.extend(self.by_time.pop_first().map(|(_, schedule)| schedule));
            self.running += 1;
        }
        due
    }

    /// The command for a schedule that `take_due` has returned has ended.
    pub(super) fn finish(&mut self) {
        self.running = self.running.saturating_sub(1);
    }

    /// The command for this schedule may have had no effect, and has to be repeated.
    pub(super) fn retry(&mut self, schedule: Name) {
        if let Some(at) = self.by_name.get(&schedule) {
            self.by_time.insert((*at, schedule));
        }
    }

    /// Commands of an earlier epoch may have had no effect.
    pub(super) fn retry_all(&mut self) {
        self.running = 0;
        let times = self.by_name.iter();
        self.by_time = times
            .map(|(schedule, at)| (*at, schedule.clone()))
            .collect();
    }
}
