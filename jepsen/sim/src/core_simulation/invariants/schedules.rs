//! Invariants of schedules: no run starts before its time, none beside an open one, and no time is lost.

use std::iter::successors;

use holdfast_scheduler::{
    entry::{ClientCommand, IfEnded, Overlap},
    ids::{Generation, RunId},
    reply::{Reply, Status},
    rows::{Key, Row},
    time::Timestamp,
    values::{
        run::Run,
        schedule::{PastTime, Schedule, ScheduleState, schedule_of},
    },
};

use super::{
    super::violation::{Violation, require},
    InvariantChecker, Milestone, Observation, ObservedRun,
};

impl Observation<'_> {
    /// The run that this command has created, if it has an ID of a schedule. The commands of schedules do not name their
    /// runs, but runs are written in the order of the commands.
    fn scheduled_run_created_by(&self, command: usize) -> Option<&Run> {
        let creates_one = |command: &usize| {
            matches!(
                self.applied.replies[*command],
                Reply::Started { created: true, .. }
            ) && self
                .run_to_start(*command)
                .is_none_or(|id| schedule_of(id).is_some())
        };
        if !creates_one(&command) {
            return None;
        }
        let mut created = self.writes.iter().filter_map(|write| {
            let (None, Some(Row::Run(run))) = (&write.before, &write.after) else {
                return None;
            };
            schedule_of(&run.id).map(|_| &**run)
        });
        created.nth((0..command).filter(creates_one).count())
    }

    /// Whether a command of this entry has created a generation of this run, which has an ID of a schedule.
    pub(super) fn has_scheduled(&self, id: &RunId) -> bool {
        let commands = 0..self.commands().len();
        let mut created = commands.filter_map(|command| self.scheduled_run_created_by(command));
        created.any(|run| run.id == *id)
    }

    /// The run that a client wants to start with this command.
    fn run_to_start(&self, command: usize) -> Option<&RunId> {
        match self.commands()[command].of_client()? {
            ClientCommand::Start(start) => Some(&start.run),
            ClientCommand::SendRequest(send) => Some(&send.run),
            ClientCommand::RestartRun(restart) => Some(&restart.run),
            _ => None,
        }
    }
}

impl InvariantChecker {
    /// A schedule starts a run by the same rules as a client, which may have used the ID before.
    pub(super) fn check_scheduled_start(
        &mut self,
        entry: &Observation<'_>,
        command: usize,
    ) -> Result<(), Violation> {
        let Some(run) = entry.scheduled_run_created_by(command) else {
            return Ok(());
        };
        if let Some(ClientCommand::SendRequest(_)) = entry.commands()[command].of_client() {
            self.reached.push(Milestone::RequestTookScheduledId);
        }
        if entry.run_to_start(command).is_some() {
            return Ok(()); // It is checked with its reply, like any other start of a client.
        }
        if run.generation == Generation(1) && entry.deletes_id(&run.id) {
            self.runs.remove(&run.id);
        }
        self.check_new_generation(&run.id, IfEnded::ReturnResult, run.generation, command == 0)?;
        let observed = ObservedRun::new(run.digest, run.workflow.clone(), run.generation);
        self.runs.insert(run.id.clone(), observed);
        Ok(())
    }

    /// A schedule may cancel only its newest run, and only if its policy says so.
    fn allow_cancel(&mut self, schedule: &Schedule) {
        if let Some(newest) = schedule.newest
            && schedule.spec.overlap == Overlap::Cancel
        {
            self.request_end(&schedule.run_id(newest.time), Status::Cancelled);
        }
    }

    pub(super) fn check_schedules(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        for write in entry.writes {
            match (&write.key, &write.before, &write.after) {
                (Key::Run(id), _, Some(_)) if schedule_of(id).is_some() => {
                    self.open_scheduled_runs.insert(id.clone());
                }
                (Key::Run(id), _, None) => {
                    self.open_scheduled_runs.remove(id);
                }
                // A command writes its runs before its schedule.
                (Key::Schedule(_), Some(Row::Schedule(before)), Some(Row::Schedule(after))) => {
                    check_passed_times(before, after, self.now)?;
                    self.allow_cancel(before);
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
