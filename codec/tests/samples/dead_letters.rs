//! Samples of dead letters and losses.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::*,
    rows::{Key, NewestFirst, Row, StatusClass},
    time::Timestamp,
    values::{
        dead_letter::*,
        entity::Entity,
        loss::*,
        outgoing::{OutgoingKey, RequestTry},
        request::*,
        run::Mode,
    },
};

use super::{bytes, name, request, run, runs::bare_run};

const AT: Timestamp = Timestamp(1_700_000_000_000);
const PLACE: BatchPlace = BatchPlace(900);
const SENT: OutgoingKey = OutgoingKey {
    due: AT,
    ticket: (77, 2),
};

fn payroll() -> RunId {
    RunId::new("payroll-3").unwrap()
}

pub fn commands() -> Vec<Command> {
    let send = |call| {
        ClientCommand::SendRequest(SendRequest {
            run: run(),
            name: name("deposit"),
            id: request(),
            input: bytes("500"),
            digest: Digest(5),
            start: None,
            sender: Some(Sender {
                run: payroll(),
                call,
                this_try: RequestTry::default(),
            }),
            entity: Some(name("account")),
            parent: None,
        })
    };
    let change = |action| {
        ClientCommand::ChangeDeadLetters(ChangeDeadLetters {
            run: run(),
            action,
            ids: vec![request()],
            reason: "ticket 12".into(),
        })
    };
    let sends = [SenderCall::Request, SenderCall::Send, SenderCall::Start].map(send);
    let changes = [LetterAction::Retry, LetterAction::Discard].map(change);
    sends
        .into_iter()
        .chain(changes)
        .map(Command::Client)
        .collect()
}

pub(super) fn letter(class: LetterClass) -> DeadLetter {
    DeadLetter {
        id: request(),
        name: name("deposit"),
        input: bytes("500"),
        arrived: AT,
        sender: Some(payroll()),
        class,
        workflow: name("account"),
        version: Version(2),
        code: "HANDLER_BUG".into(),
        message: "KeyError".into(),
        traceback: "account.py:7".into(),
        refused: AT,
        expires: Some(AT),
        refused_by: Some(SessionId(4)),
        lasting_steps: vec!["wire".into()],
        outgoing: None,
    }
}

pub(super) fn row_of(letter: DeadLetter) -> (Key, Row) {
    (
        Key::DeadLetter(run(), PLACE),
        Row::DeadLetter(Arc::new(letter)),
    )
}

fn retrying_entity() -> (Key, Row) {
    let mut entity = bare_run(Mode::Live);
    let refused_by = vec![WorkerCode {
        version: Version(2),
        session: SessionId(4),
    }];
    entity.entity = Some(Box::new(Entity {
        retries: Some(Retries {
            refused_by,
            first: PLACE,
            next: Some(PLACE),
        }),
        has_used_key: true,
        ..Entity::default()
    }));
    for source in [RequestSource::Run, RequestSource::DeadLetter] {
        let open = entity.open_requests.push(name("deposit"), &bytes("500"));
        (open.source, open.is_overtaken) = (source, true);
    }
    (Key::Run(run()), Row::Run(Arc::new(entity)))
}

pub fn rows() -> Vec<(Key, Row)> {
    let version = Version(2);
    let loss = Loss {
        workflow: name("account"),
        version,
        request: Some(name("deposit")),
        code: "HANDLER_BUG".into(),
        message: "KeyError".into(),
        first: AT,
        last: AT,
        dead_letters: 3,
        dropped: 1,
    };
    let losses = Losses {
        list: vec![loss],
        started: AT,
        expires: Some(AT),
    };
    let counts = LossCounts {
        letters: vec![LetterCount {
            version,
            class: LetterClass::SendMistake,
            count: 3,
            bytes: 69,
        }],
        dropped: vec![DropCount {
            version,
            count: 1,
            last: AT,
        }],
    };
    let sender = LetterSender {
        letters: 3,
        last_handled: PLACE,
    };
    let sweep = RetrySweep {
        after: Some(run()),
        advanced: AT,
    };
    let listed = |class| {
        (
            Key::ByClass(class, NewestFirst::from_time(AT), run()),
            Row::Mark,
        )
    };
    vec![
        row_of(letter(LetterClass::ClientMistake)),
        row_of(letter(LetterClass::SendMistake)),
        row_of(letter(LetterClass::SendDecision)),
        retrying_entity(),
        (
            Key::LetterSender(run(), payroll()),
            Row::LetterSender(sender),
        ),
        (Key::RetrySweep, Row::RetrySweep(sweep)),
        (Key::Losses(run()), Row::Losses(Arc::new(losses))),
        (
            Key::LossCounts(name("account")),
            Row::LossCounts(Arc::new(counts)),
        ),
        listed(StatusClass::DeadLetters),
        listed(StatusClass::Losses),
        (Key::LetterExpiry(AT, run(), PLACE), Row::Mark),
        (Key::LossExpiry(AT, run()), Row::Mark),
        (Key::Delayed(run(), SENT), Row::Mark),
        (Key::UnindexedFrom, Row::UnindexedFrom(SENT)),
    ]
}
