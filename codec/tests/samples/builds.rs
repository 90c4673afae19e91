//! Fixed samples of builds, durations and marks of causes.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::{ClientCommand, Command, LeaderCommand, MarkCause, RecordDurations},
    ids::{LogIndex, Version},
    rows::{Key, Row},
    time::{Millis, Timestamp},
    values::{build::*, cause::Cause, cause_mark::*, durations::*, run::Session},
};

use super::{name, request, rows::session, runs::full_run};

fn cause() -> Cause {
    "00112233445566778899aabbccddeeff".parse().unwrap()
}

fn durations() -> WorkflowDurations {
    let mut durations = WorkflowDurations::starting_at(Timestamp(60_000));
    durations.runs.record(Millis(1_500));
    durations.runs.failed = 1;
    durations.of_step(&name("charge")).record(Millis(22));
    durations.other_steps.record(Millis(0));
    durations.add_queue(&name("q"));
    durations
}

pub fn commands() -> [Command; 2] {
    let mark = MarkCause {
        workflow: name("order"),
        cause: cause(),
        mark: Some(Mark::Expected),
        request: Some(request()),
    };
    let record = RecordDurations {
        measured: vec![(name("order"), durations())],
        up_to: LogIndex(70),
    };
    [
        Command::Client(ClientCommand::MarkCause(mark)),
        Command::Leader(LeaderCommand::RecordDurations(record)),
    ]
}

pub fn rows() -> [(Key, Row); 7] {
    let (order, at) = (name("order"), Timestamp(9_000));
    let build = Build {
        name: name("4f2a1c"),
        queue: name("q"),
        workflows: vec![order.clone()],
        arrived: Timestamp(1_000),
        left: Some(at),
    };
    let session = Session {
        build: Some(build.name.clone()),
        ..session(false)
    };
    let mut run = full_run();
    let name = build.name.clone();
    run.step_failures
        .set_function(Some(FailedBuild { name, at }));
    let rollout = Rollout {
        at,
        version: Version(2),
        percent: 10,
    };
    let mark = CauseMark {
        cause: cause(),
        mark: Mark::Dismissed,
        at,
    };
    [
        (Key::Session(session.id), Row::Session(Arc::new(session))),
        (Key::Run(run.id.clone()), Row::Run(Arc::new(run))),
        (build.key(), Row::Build(Arc::new(build))),
        (Key::Rollouts(order.clone()), Row::Rollouts(vec![rollout])),
        (Key::CauseMarks(order.clone()), Row::CauseMarks(vec![mark])),
        (
            Key::Durations(order, Span::Week, 55),
            Row::Durations(Arc::new(durations())),
        ),
        (Key::DurationsUpTo, Row::DurationsUpTo(LogIndex(70))),
    ]
}
