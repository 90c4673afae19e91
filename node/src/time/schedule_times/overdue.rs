//! `Overdue`: since when a schedule should have started a run.

use holdfast_scheduler::{
    entry::Overlap,
    ids::RunId,
    rows::{Fault, ReadRows, TypedRows},
    time::{Millis, Timestamp},
    values::schedule::{Schedule, ScheduleState, TimeOutcome},
};

use super::ScheduleTimes;

/// The leader starts a run within this time, even if it has to be elected first.
const USUAL_DELAY: Millis = Millis::from_secs(60);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overdue {
    pub since: Timestamp,
    /// The open run that holds back later ones. `None` if the leader does not run the schedule.
    pub blocking_run: Option<RunId>,
}

impl Overdue {
    /// `None` if the schedule is on time, or paused.
    pub fn find<R: ReadRows + ?Sized>(
        rows: &R,
        schedule: &Schedule,
        now: Timestamp,
    ) -> Result<Option<Self>, Fault> {
        let newest = schedule
            .newest
            .map(|newest| rows.run(&schedule.run_id(newest.time)));
        let open_run = newest.transpose()?.flatten();
        Ok(Self::of(schedule, open_run.map(|run| run.started), now))
    }

    /// `open_since` is the start of the newest run, if that is open.
    pub(super) fn of(
        schedule: &Schedule,
        open_since: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<Self> {
        let ScheduleState::Active(next) = schedule.state else {
            return None;
        };
        let blocked = open_since.and_then(|started| first_held_back(schedule, started));
        if let Some(since) = blocked.filter(|since| *since <= now) {
            let blocking_run = schedule.newest.map(|newest| schedule.run_id(newest.time));
            return Some(Self {
                since,
                blocking_run,
            });
        }
        let (since, blocking_run) = (schedule.start_time(next), None);
        (now.since(since) > USUAL_DELAY).then_some(Self {
            since,
            blocking_run,
        })
    }
}

/// The first time that could not start because of the open run. It is computed, because the history has only ten.
fn first_held_back(schedule: &Schedule, started: Timestamp) -> Option<Timestamp> {
    let last = schedule.history.last().map(|past| past.outcome);
    let holds_back = !schedule.waiting.is_empty() || last == Some(TimeOutcome::Overlapped);
    if !holds_back || schedule.spec.overlap == Overlap::Allow {
        return None;
    }
    let times = ScheduleTimes::new(&schedule.spec.timing).ok()?;
    times.after(started).ok().map(|time| time.at)
}
