//! Samples of schedules and their commands.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::{Digest, RunId, Version},
    rows::{Key, Row},
    time::{Millis, Timestamp},
    values::run::{Failures, Workflow},
    values::schedule::{NewestRun, PastTime, Schedule, ScheduleState, TimeOutcome},
};

use super::{attributes, bytes, name, named};

named!(SCHEDULE_CHANGES, schedule_change(ScheduleChange),
    ScheduleChange::Create(_) => "create schedule",
    ScheduleChange::Pause { .. } => "pause schedule",
    ScheduleChange::Resume { .. } => "resume schedule",
    ScheduleChange::Request { .. } => "request runs",
    ScheduleChange::Delete(_) => "delete schedule",
    ScheduleChange::Update(_) => "update schedule",
);
named!(TIMINGS, timing(Timing),
    Timing::Cron { .. } => "timing cron",
    Timing::Every(_) => "timing every",
    Timing::EveryFrom { .. } => "timing every from",
);
named!(OVERLAPS, overlap(Overlap),
    Overlap::Skip => "overlap skip",
    Overlap::Queue => "overlap queue",
    Overlap::Allow => "overlap allow",
    Overlap::Cancel => "overlap cancel",
);
named!(TIME_OUTCOMES, time_outcome(TimeOutcome),
    TimeOutcome::Started => "time started",
    TimeOutcome::Overlapped => "time overlapped",
    TimeOutcome::Missed => "time missed",
    TimeOutcome::Paused => "time paused",
    TimeOutcome::Refused => "time refused",
    TimeOutcome::Superseded => "time superseded",
);

fn time(days: u64, offset_min: i32) -> ScheduledTime {
    let at = Timestamp(1_797_840_000_000 + days * 86_400_000);
    ScheduledTime { at, offset_min }
}

fn spec(timing: Timing, overlap: Overlap) -> ScheduleSpec {
    ScheduleSpec {
        start: Start {
            run: RunId::new("report").unwrap(),
            workflow: name("order"),
            input: bytes("1001"),
            digest: Digest(9),
            value_digest: Some(Digest(10)),
            at: None,
            timeout: Some(Millis(60_000)),
            if_ended: IfEnded::ReturnResult,
            signal: None,
            attributes: attributes(),
            warnings: Vec::new(),
            parent: None,
            request: None,
            order: RunOrder::default(),
        },
        timing,
        overlap,
        catch_up: Millis(600_000),
        jitter: Millis(30_000),
        input_is_template: false,
        is_partitioned: false,
    }
}

fn weekdays(overlap: Overlap) -> ScheduleSpec {
    let cron = Timing::Cron {
        text: "0 9 * * MON-FRI".into(),
        zone: "Europe/Berlin".into(),
    };
    spec(cron, overlap)
}

pub fn hourly(overlap: Overlap) -> ScheduleSpec {
    spec(Timing::Every(Millis(3_600_000)), overlap)
}

pub fn commands() -> Vec<Command> {
    let schedule = || name("report");
    let create = |spec, next| {
        let open_run = None;
        ScheduleChange::Create(Box::new(NewSchedule {
            spec,
            next,
            open_run,
        }))
    };
    let changes = [
        create(weekdays(Overlap::Skip), time(0, 60)),
        create(hourly(Overlap::Queue), time(0, 0)),
        create(weekdays(Overlap::Allow), time(0, -570)),
        create(hourly(Overlap::Cancel), time(0, 0)),
        ScheduleChange::Pause {
            schedule: schedule(),
            reason: "holidays".into(),
        },
        ScheduleChange::Resume {
            schedule: schedule(),
            next: time(1, 60),
        },
        ScheduleChange::Request {
            schedule: schedule(),
            times: vec![time(2, 60), time(3, -570)],
            range: None,
            must_be_new: false,
        },
        ScheduleChange::Delete(schedule()),
    ];
    let changes = changes.map(|change| {
        let request = None;
        Command::Client(ClientCommand::ChangeSchedule(ChangeSchedule {
            change,
            request,
        }))
    });
    let passed = PassedTime {
        time: time(0, 60),
        next: time(1, 60),
        caught_up: Vec::new(),
    };
    let runs = [None, Some(passed)].map(|passed| {
        Command::Leader(LeaderCommand::RunSchedule(RunSchedule {
            schedule: schedule(),
            passed,
        }))
    });
    changes.into_iter().chain(runs).collect()
}

pub fn rows() -> [(Key, Row); 2] {
    let outcomes = [
        TimeOutcome::Started,
        TimeOutcome::Overlapped,
        TimeOutcome::Missed,
        TimeOutcome::Paused,
        TimeOutcome::Refused,
    ];
    let active = Schedule {
        waiting: vec![time(0, 60)],
        requested: vec![time(2, 60), time(3, -570)],
        newest: Some(NewestRun {
            time: time(1, 0),
            is_requested: true,
        }),
        history: outcomes
            .map(|outcome| PastTime {
                time: time(0, 60),
                outcome,
                missed_before: None,
            })
            .to_vec(),
        ..Schedule::new(weekdays(Overlap::Skip), time(4, 60), Timestamp(7))
    };
    let paused = Schedule {
        state: ScheduleState::Paused("holidays".into()),
        ..Schedule::new(hourly(Overlap::Queue), time(4, 0), Timestamp(7))
    };
    [active, paused].map(|schedule| {
        let key = Key::Schedule(schedule.name());
        (key, Row::Schedule(Arc::new(schedule)))
    })
}

fn fortnightly() -> ScheduleSpec {
    let timing = Timing::EveryFrom {
        interval: Millis(14 * 86_400_000),
        from: "2027-01-08T09:00:00".into(),
        zone: "Europe/Berlin".into(),
    };
    ScheduleSpec {
        input_is_template: true,
        ..spec(timing, Overlap::Queue)
    }
}

pub fn third_level_commands() -> [Command; 2] {
    let create = ScheduleChange::Create(Box::new(NewSchedule {
        spec: fortnightly(),
        next: time(0, 60),
        open_run: None,
    }));
    let update = ScheduleChange::Update(Box::new(ScheduleUpdate {
        spec: fortnightly(),
        revision: Digest(11),
        passed: Some(PassedTime {
            time: time(0, 60),
            next: time(3, 60),
            caught_up: vec![time(1, 60), time(2, 60)],
        }),
        next: time(4, 60),
        changes: Some(Digest(12)),
    }));
    [create, update].map(|change| {
        let request = None;
        Command::Client(ClientCommand::ChangeSchedule(ChangeSchedule {
            change,
            request,
        }))
    })
}

pub fn third_level_rows() -> [(Key, Row); 2] {
    let schedule = Schedule {
        history: vec![PastTime {
            time: time(0, 60),
            outcome: TimeOutcome::Superseded,
            missed_before: Some(time(2, 60).at),
        }],
        caught_up_to: Some(time(3, 60).at),
        ..Schedule::new(fortnightly(), time(4, 60), Timestamp(7))
    };
    let failing = Workflow {
        name: name("order"),
        current: Version(2),
        ramp: None,
        failures: Some(Failures {
            count: 3,
            last: Timestamp(7),
        }),
        rolled_back_from: None,
        paused_since: None,
    };
    [
        (
            Key::Schedule(schedule.name()),
            Row::Schedule(Arc::new(schedule)),
        ),
        (Key::Workflow(name("order")), Row::Workflow(failing)),
    ]
}
