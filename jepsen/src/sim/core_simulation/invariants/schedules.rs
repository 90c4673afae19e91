//! Invariants of schedules: no run starts before its time, none beside an open one, and no time is lost.

use std::iter::successors;

use holdfast_scheduler::{
    entry::Overlap,
    rows::{Key, Row},
    time::Timestamp,
    values::schedule::{PastTime, Schedule, ScheduleState},
};

use super::{
    super::violation::{Violation, require},
    InvariantChecker, Observation, ObservedRun,
};

impl InvariantChecker {
    /// Follows the runs of schedules. No command contains their starts, but their ids have a slash,
    /// which no other run id has here.
    pub(super) fn check_schedules(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        for write in entry.writes {
            match (&write.key, &write.before, &write.after) {
                (Key::Run(id), before, Some(Row::Run(run))) if id.as_str().contains('/') => {
                    if before.is_none() {
                        let (digest, workflow) = (run.digest, run.workflow.clone());
                        let observed = ObservedRun::new(digest, workflow, run.generation);
                        self.runs.insert(id.clone(), observed);
                    }
                    self.open_scheduled_runs.insert(id.clone());
                }
                (Key::Run(id), _, None) => {
                    self.open_scheduled_runs.remove(id);
                }
                // A command writes its runs before its schedule.
                (Key::Schedule(_), Some(Row::Schedule(before)), Some(Row::Schedule(after))) => {
                    check_passed_times(before, after, self.now)?;
                    let Some(newest) = after.newest.filter(|_| after.newest != before.newest)
                    else {
                        continue;
                    };
                    let (id, now) = (after.run_id(newest.time), self.now);
                    require!(
                        newest.is_requested || newest.time.at <= now,
                        "S30",
                        "run {id} started before its time, at {now}"
                    );
                    let last = before.newest.map(|last| before.run_id(last.time));
                    let last = last.filter(|last| self.open_scheduled_runs.contains(last));
                    let may_overlap = after.spec.overlap == Overlap::Allow;
                    require!(
                        may_overlap || last.is_none(),
                        "S30",
                        "run {id} started while {last:?} was open"
                    );
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Each time that has passed waits, has started a run, or is in the history with the reason why not. The schedules of the
/// simulation keep their interval.
fn check_passed_times(
    before: &Schedule,
    after: &Schedule,
    now: Timestamp,
) -> Result<(), Violation> {
    let (ScheduleState::Active(passed), ScheduleState::Active(next)) =
        (&before.state, &after.state)
    else {
        return Ok(());
    };
    let interval = before.spec.timing.interval();
    let times = successors(Some(passed.at), |at| Some(at.after(interval)));
    // An update may replace a time that is still to come.
    for at in times.take_while(|at| *at < next.at && *at <= now) {
        let is_recorded = |past: &PastTime| {
            let is_in_range = |end| (past.time.at..end).contains(&at);
            past.time.at == at || past.missed_before.is_some_and(is_in_range)
        };
        let is_known = after.waiting.iter().any(|time| time.at == at)
            || after.newest.is_some_and(|run| run.time.at == at)
            || after.history.iter().any(is_recorded);
        require!(
            is_known,
            "S30",
            "schedule {} has lost its time {at}",
            after.name()
        );
    }
    Ok(())
}
