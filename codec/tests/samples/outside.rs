//! Fixed samples of work that other systems do: polling, fallible waits, and the options that limit such work.

use holdfast_scheduler::{
    entry::*,
    ids::{Digest, OperationNo},
    rows::{Key, Row},
    time::{Millis, Timestamp},
    values::run::{Mode, OpenKind, Run},
};

use super::{
    bytes, commands::advance, fence, maps::map_spec, name, run, runs::bare_run, step_key, token,
};

fn wait() -> OperationKind {
    OperationKind::Wait {
        signal: name("link"),
        timeout: None,
        ask: None,
        token: Some(token()),
        yes_or_no: false,
        shape: None,
        fallible: Some(Fallible {
            heartbeat: Some(Millis(600)),
        }),
    }
}

pub fn commands() -> Vec<Command> {
    let mut map = map_spec();
    (map.enough, map.tolerated, map.step.retry.without_jitter) = (Some(3), Some(0), true);
    let child = ChildSpec {
        run: run(),
        workflow: name("render"),
        input: bytes("1"),
        detached: false,
        parent: None,
        refusal: None,
        timeout: Some(Millis(9_000)),
    };
    let kinds = [
        wait(),
        OperationKind::Child(child),
        OperationKind::Map(Box::new(map)),
    ];
    let operation = |(number, kind)| Operation {
        number: OperationNo(number),
        key: step_key(),
        digest: Digest(0),
        kind,
    };
    let not_yet = StepResult {
        operation: OperationNo(0),
        fence: fence(7),
        outcome: AttemptOutcome::Retryable {
            message: "not yet".into(),
            after: Some(Millis(30)),
            not_yet: true,
        },
        traceback: String::new(),
        has_read_key: false,
    };
    let answer = |kind| {
        ClientCommand::AnswerWait(AnswerWait {
            run: run(),
            token: token(),
            by: String::new(),
            payload: bytes(""),
            kind: Some(kind),
        })
    };
    let (code, message) = ("BAD_CODEC".into(), "no AV1".into());
    let commands = [
        advance(
            vec![not_yet],
            (1..).zip(kinds).map(operation).collect(),
            None,
        ),
        answer(AnswerKind::Failure { code, message }),
        answer(AnswerKind::Heartbeat),
    ];
    commands.map(Command::Client).into()
}

pub fn row() -> (Key, Row) {
    let mut wait = OpenKind::wait(&wait(), Timestamp(5)).unwrap();
    if let OpenKind::Wait { last_heartbeat, .. } = &mut wait {
        *last_heartbeat = Some(Timestamp(9));
    }
    let mut waiting: Run = bare_run(Mode::Live);
    waiting.add_open_operation(OperationNo(1), step_key(), wait);
    (Key::Run(run()), Row::Run(waiting.into()))
}
