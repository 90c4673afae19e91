//! Random commands about schedules, and the times that a node adds to those of its leader.

use std::iter::successors;

use bytes::Bytes;
use holdfast_scheduler::{
    commands::starts::change_schedule::revision,
    entry::{
        ChangeSchedule, ClientCommand, Command, IfEnded, LeaderCommand, NewSchedule, Overlap,
        PassedTime, RunSchedule, ScheduleChange, ScheduleSpec, ScheduleUpdate, ScheduledTime,
        Start, Timing,
    },
    ids::{Digest, Name, RequestId, RunId},
    rows::TypedRows,
    time::{Millis, Timestamp},
    values::schedule::ScheduleState,
};

use super::{Generator, LARGE_PAYLOAD, ProposalId, Violation, name, payload};

type Proposal = (ProposalId, LeaderCommand);

const SCHEDULES: [&str; 2] = ["s0", "s1"];
const INTERVAL: Millis = Millis(2_000);
const CATCH_UP: Millis = Millis(5_000);

/// The first time of a schedule after this moment.
fn time_after(moment: Timestamp) -> ScheduledTime {
    ScheduledTime {
        at: Timestamp((moment.0 / INTERVAL.0 + 1) * INTERVAL.0),
        offset_min: 0,
    }
}

impl Generator {
    pub(super) fn schedule_command(&mut self) -> Command {
        let schedule = name(self.dice.pick_text(&SCHEDULES));
        let change = match self.dice.below(20) {
            0..9 => {
                let run = self.run_schedule(schedule);
                return Command::Leader(LeaderCommand::RunSchedule(run));
            }
            9..13 => self.define_schedule(&schedule),
            13 => ScheduleChange::Pause {
                schedule,
                reason: "lunch".to_owned(),
            },
            14..17 => ScheduleChange::Resume {
                schedule,
                next: time_after(self.now),
            },
            17..19 => {
                let times = self.requested_times();
                let range = times.first().zip(times.last());
                let range = range.map(|(first, last)| (first.at, last.at));
                ScheduleChange::Request {
                    schedule,
                    range: range.filter(|_| times.len() > 1),
                    must_be_new: times.len() == 1 && self.now.0.is_multiple_of(2),
                    times,
                }
            }
            _ => ScheduleChange::Delete(schedule),
        };
        let request = self.sometimes_repeated_request();
        Command::Client(ClientCommand::ChangeSchedule(ChangeSchedule {
            change,
            request,
        }))
    }

    /// The ID of a run that a schedule has started last, or may start soon.
    pub(super) fn scheduled_run(&mut self) -> Option<RunId> {
        let schedule = name(self.dice.pick_text(&SCHEDULES));
        let schedule = self.group().rows().schedule(&schedule).ok()??;
        let mut times = vec![time_after(self.now)];
        times.extend(schedule.newest.map(|run| run.time));
        times.extend(schedule.waiting.first());
        times.extend(schedule.requested.first());
        Some(schedule.run_id(*self.dice.pick(&times)))
    }

    /// An idempotency key for some of the changes, which an earlier one may have had. The dice do not decide which, so
    /// that fewer seeds change their meaning.
    pub(super) fn sometimes_repeated_request(&self) -> Option<RequestId> {
        let index = self.group().next_index().0;
        let request = RequestId::from_stored(&format!("c{}", index / 16));
        index.is_multiple_of(2).then_some(request)
    }

    /// What a leader proposes for a schedule. Its next time may not have come yet.
    fn run_schedule(&self, schedule: Name) -> RunSchedule {
        let row = self.group().rows().schedule(&schedule).ok().flatten();
        let next = row.and_then(|row| match row.state {
            ScheduleState::Active(next) => Some(next),
            ScheduleState::Paused(_) => None,
        });
        // Earlier times are missed.
        let first = Timestamp(self.now.0.saturating_sub(CATCH_UP.0));
        let passed = next.map(|time| {
            let oldest = if time.at < first {
                time_after(first)
            } else {
                time
            };
            let all = successors(Some(oldest), |time| Some(time_after(time.at)));
            let mut caught_up: Vec<ScheduledTime> =
                all.take_while(|time| time.at <= self.now).collect();
            let next = time_after(caught_up.last().unwrap_or(&time).at);
            if caught_up == [time] {
                caught_up.clear();
            }
            PassedTime {
                time,
                next,
                caught_up,
            }
        });
        RunSchedule { schedule, passed }
    }

    /// Creates a schedule, or updates one that exists. Some updates are outdated, and some lack the times that have passed.
    fn define_schedule(&mut self, schedule: &Name) -> ScheduleChange {
        let new = self.new_schedule(schedule);
        let row = self.group().rows().schedule(schedule).ok().flatten();
        let index = self.group().next_index().0;
        let Some(row) = row.filter(|_| !index.is_multiple_of(3)) else {
            return ScheduleChange::Create(Box::new(new));
        };
        let passed = self.run_schedule(schedule.clone()).passed;
        ScheduleChange::Update(Box::new(ScheduleUpdate {
            spec: new.spec,
            revision: if index.is_multiple_of(7) {
                Digest(0)
            } else {
                revision(&row)
            },
            passed: passed.filter(|passed| passed.time.at <= self.now && !index.is_multiple_of(5)),
            next: new.next,
            changes: None,
        }))
    }

    /// Adds the times of schedules to the proposals of a leader.
    pub(super) fn add_times(&self, mut proposals: Vec<Proposal>) -> Vec<Proposal> {
        for (_, command) in &mut proposals {
            if let LeaderCommand::RunSchedule(run) = command {
                *run = self.run_schedule(run.schedule.clone());
            }
        }
        proposals
    }

    fn new_schedule(&mut self, schedule: &Name) -> NewSchedule {
        let (workflow, input, digest) = match self.dice.below(20) {
            0 => ("unknown", payload("1"), 0),
            1 => ("order", Bytes::from_static(&LARGE_PAYLOAD), 1),
            _ => ("order", payload("1"), 0),
        };
        let start = Start {
            run: RunId::from_stored(schedule.as_str()),
            workflow: name(workflow),
            input,
            digest: Digest(digest),
            value_digest: None,
            at: None,
            timeout: None,
            if_ended: IfEnded::ReturnResult,
            signal: None,
            attributes: Vec::new(),
            warnings: Vec::new(),
            parent: None,
            request: None,
            order: self.run_order(),
        };
        let policies = [
            Overlap::Skip,
            Overlap::Queue,
            Overlap::Allow,
            Overlap::Cancel,
        ];
        NewSchedule {
            spec: ScheduleSpec {
                start,
                timing: Timing::Every(INTERVAL),
                overlap: *self.dice.pick(&policies),
                catch_up: CATCH_UP,
                jitter: Millis(0),
                input_is_template: false,
                is_partitioned: false,
            },
            next: time_after(self.now),
            open_run: None,
        }
    }

    /// Up to three times around now.
    fn requested_times(&mut self) -> Vec<ScheduledTime> {
        let ago = Millis(self.dice.below(10) * INTERVAL.0);
        let first = Timestamp(self.now.0.saturating_sub(ago.0));
        let count = 1 + self.dice.below(3);
        let moments = (0..count).map(|number| first.after(Millis(number * INTERVAL.0)));
        moments.map(time_after).collect()
    }

    /// Lets no further run begin.
    pub fn delete_schedules(&mut self) -> Result<(), Violation> {
        if self.swarm.has_schedules() {
            for schedule in SCHEDULES {
                let command = ChangeSchedule {
                    change: ScheduleChange::Delete(name(schedule)),
                    request: None,
                };
                self.apply_client_command(ClientCommand::ChangeSchedule(command))?;
            }
        }
        Ok(())
    }
}
