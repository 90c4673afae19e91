//! Random schedules, and random changes of them.

use holdfast_scheduler::{
    entry::*,
    ids::Digest,
    values::schedule::{NewestRun, PastTime, Schedule, ScheduleState, TimeOutcome},
};

use super::Choices;

impl Choices {
    pub(super) fn schedule_change(&mut self, kind: &ScheduleChange) -> ScheduleChange {
        match kind {
            ScheduleChange::Create(_) => ScheduleChange::Create(Box::new(NewSchedule {
                spec: self.schedule_spec(),
                next: self.scheduled_time(),
                open_run: self.maybe(Self::scheduled_time),
            })),
            ScheduleChange::Pause { .. } => ScheduleChange::Pause {
                schedule: self.name(),
                reason: self.text(),
            },
            ScheduleChange::Resume { .. } => ScheduleChange::Resume {
                schedule: self.name(),
                next: self.scheduled_time(),
            },
            ScheduleChange::Request { .. } => ScheduleChange::Request {
                schedule: self.name(),
                times: self.list(Self::scheduled_time),
                range: self.maybe(|choices| (choices.time(), choices.time())),
                must_be_new: self.flag(),
            },
            ScheduleChange::Delete(_) => ScheduleChange::Delete(self.name()),
            ScheduleChange::Update(_) => ScheduleChange::Update(Box::new(ScheduleUpdate {
                spec: self.schedule_spec(),
                revision: Digest(self.n64()),
                passed: self.maybe(Self::passed_time),
                next: self.scheduled_time(),
                changes: self.maybe(|choices| Digest(choices.n64())),
            })),
        }
    }

    pub(super) fn run_schedule(&mut self) -> RunSchedule {
        RunSchedule {
            schedule: self.name(),
            passed: self.maybe(Self::passed_time),
        }
    }

    fn passed_time(&mut self) -> PassedTime {
        PassedTime {
            time: self.scheduled_time(),
            next: self.scheduled_time(),
            caught_up: self.list(Self::scheduled_time),
        }
    }

    fn scheduled_time(&mut self) -> ScheduledTime {
        ScheduledTime {
            at: self.time(),
            offset_min: self.n32().cast_signed(),
        }
    }

    pub(super) fn timing(&mut self) -> Timing {
        if self.flag() {
            return Timing::Every(self.span());
        }
        if self.flag() {
            Timing::EveryFrom {
                interval: self.span(),
                from: self.text(),
                zone: self.text(),
            }
        } else {
            Timing::Cron {
                text: self.text(),
                zone: self.text(),
            }
        }
    }

    fn schedule_spec(&mut self) -> ScheduleSpec {
        ScheduleSpec {
            start: self.start(),
            timing: self.timing(),
            overlap: self.one_of(&[
                Overlap::Skip,
                Overlap::Queue,
                Overlap::Allow,
                Overlap::Cancel,
            ]),
            catch_up: self.span(),
            jitter: self.span(),
            input_is_template: self.flag(),
            is_partitioned: self.flag(),
        }
    }

    pub(super) fn schedule(&mut self) -> Schedule {
        Schedule {
            spec: self.schedule_spec(),
            created: self.time(),
            state: if self.flag() {
                ScheduleState::Paused(self.text())
            } else {
                ScheduleState::Active(self.scheduled_time())
            },
            waiting: self.list(Self::scheduled_time),
            requested: self.list(Self::scheduled_time),
            newest: self.maybe(|choices| NewestRun {
                time: choices.scheduled_time(),
                is_requested: choices.flag(),
            }),
            history: self.list(|choices| PastTime {
                time: choices.scheduled_time(),
                outcome: choices.one_of(&[
                    TimeOutcome::Started,
                    TimeOutcome::Overlapped,
                    TimeOutcome::Missed,
                    TimeOutcome::Paused,
                    TimeOutcome::Refused,
                    TimeOutcome::Superseded,
                ]),
                missed_before: choices.maybe(Self::time),
            }),
            caught_up_to: self.maybe(Self::time),
        }
    }
}
