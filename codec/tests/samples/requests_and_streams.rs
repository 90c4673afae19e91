//! Fixed samples of requests and streams, which feature level 6 added.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::*,
    reply::{JournalRow, Outcome, Status},
    rows::{Key, Row},
    time::{Millis, Timestamp},
    values::{
        request::*,
        run::{Mode, OpenKind},
        streams::{Batch, Stream, Streams, Writer},
    },
};

use super::{bytes, fence, name, named, request, run, runs::bare_run, step_key};

const AT: Timestamp = Timestamp(1_700_000_000_123);
const PLACE: BatchPlace = BatchPlace(1 << 56 | 9 << 16 | 2);

named!(REQUEST_OUTCOMES, outcome(RequestOutcome),
    RequestOutcome::Replied(_) => "request replied",
    RequestOutcome::Refused { .. } => "request refused",
    RequestOutcome::Withdrawn => "request withdrawn",
    RequestOutcome::NotReceived(_) => "request not received",
    RequestOutcome::Unanswered(_) => "request unanswered",
    RequestOutcome::UnansweredAtFold => "request unanswered at a fold",
);

pub fn commands() -> Vec<Command> {
    let start = Start {
        run: run(),
        workflow: name("cart"),
        input: bytes("null"),
        digest: Digest(3),
        value_digest: None,
        at: None,
        timeout: None,
        if_ended: IfEnded::NewGeneration,
        signal: None,
        attributes: Vec::new(),
        warnings: Vec::new(),
        parent: None,
        request: None,
        order: RunOrder::default(),
    };
    let send = SendRequest {
        run: run(),
        name: name("add"),
        id: request(),
        input: bytes("\"tea\""),
        digest: Digest(7),
        start: Some(Box::new(start)),
        entity: None,
        sender: None,
        parent: None,
    };
    let withdrawal = WithdrawRequest {
        run: run(),
        id: request(),
        try_number: 0,
    };
    let emit = Emit {
        run: run(),
        operation: OperationNo(3),
        fence: fence(9),
        number: 2,
        stream: name("tokens"),
        pieces: bytes("[\"Hel\",\"lo\"]"),
    };
    let advance = Advance {
        run: run(),
        fence: fence(9),
        number: AdvanceNo(1),
        seen: DeliveryNo(0),
        results: Vec::new(),
        operations: operations(),
        free_slots: 1,
        failure: None,
        protocol: Protocol::REQUESTS_AND_STREAMS,
        unreadable: Vec::new(),
        warnings: Vec::new(),
        more: false,
        receives: Vec::new(),
        upgrades: false,
        has_had_effect: false,
    };
    let commands = [
        ClientCommand::SendRequest(send),
        ClientCommand::WithdrawRequest(withdrawal),
        ClientCommand::Emit(emit),
        ClientCommand::Advance(advance),
    ];
    commands.map(Command::Client).into()
}

fn operations() -> Vec<Operation> {
    let reply = |reply| OperationKind::Reply {
        id: request(),
        reply,
    };
    let kinds = [
        OperationKind::Receive {
            names: vec![name("add"), name("checkout")],
            timeout: Some(Millis(60_000)),
        },
        reply(RequestReply::Value(bytes("1"))),
        reply(RequestReply::Refusal {
            code: "EMPTY".into(),
            message: "the cart is empty".into(),
        }),
        OperationKind::Emit {
            stream: name("events"),
            pieces: bytes("[1]"),
        },
    ];
    let operation = |(number, kind)| Operation {
        number: OperationNo(number),
        key: step_key(),
        digest: Digest(0),
        kind,
    };
    (0..).zip(kinds).map(operation).collect()
}

pub fn rows() -> Vec<(Key, Row)> {
    let input = RequestInput {
        id: request(),
        input: bytes("\"tea\""),
        arrived: Timestamp(0),
        sender: None,
    };
    let numbers = RequestNumbers {
        oldest: 3,
        next: 5,
        remembered_for: None,
    };
    let settled = SettledRequest {
        at: AT,
        id: request(),
    };
    let mut rows = vec![
        receiving_run(),
        journal_row(),
        (Key::OpenRequest(run(), 4), Row::OpenRequest(input)),
        (Key::RequestNumbers(run()), Row::RequestNumbers(numbers)),
        (Key::SettledRequest(run(), 4), Row::SettledRequest(settled)),
    ];
    rows.extend(records());
    rows.extend(streams());
    rows
}

fn receiving_run() -> (Key, Row) {
    let mut live = bare_run(Mode::Live);
    live.open_requests.push(name("add"), &bytes("\"tea\""));
    live.open_requests.push(name("remove"), &bytes("1"));
    live.open_requests.receive(&[name("add")], OperationNo(0));
    let receive = OpenKind::Receive {
        names: vec![name("checkout")],
        due: Some(AT.after(Millis(60_000))),
        since: AT,
    };
    live.add_open_operation(OperationNo(1), step_key(), receive);
    (Key::Run(run()), Row::Run(Arc::new(live)))
}

fn journal_row() -> (Key, Row) {
    let received = Outcome::Request {
        name: name("add"),
        id: request(),
        input: bytes("\"tea\""),
    };
    let row = JournalRow {
        seq: Seq(1),
        at: AT,
        position: (9, 2),
        signal_ticket: (0, 0),
        delivery: None,
        seen: None,
        outcomes: vec![(OperationNo(0), received)],
        items: None,
        operations: operations(),
        cancel: None,
        note: None,
    };
    let key = Key::Journal(run(), Generation(1), Seq(1));
    (key, Row::Journal(Arc::new(row)))
}

fn records() -> impl Iterator<Item = (Key, Row)> {
    let outcomes = [
        RequestOutcome::Replied(bytes("1")),
        RequestOutcome::Refused {
            code: "EMPTY".into(),
            message: "the cart is empty".into(),
        },
        RequestOutcome::Withdrawn,
        RequestOutcome::NotReceived(Status::Completed),
        RequestOutcome::Unanswered(Status::Failed),
        RequestOutcome::UnansweredAtFold,
    ];
    outcomes.map(Some).into_iter().chain([None]).map(|outcome| {
        let record = RequestRecord {
            name: Some(name("add")),
            digest: Digest(7),
            generation: Generation(2),
            place: PLACE,
            has_started_run: true,
            number: 4,
            outcome,
            is_dead_letter: false,
            has_leftovers: false,
            knows_leftovers: false,
            is_mistake: false,
            try_number: 0,
        };
        (
            Key::Request(run(), request()),
            Row::Request(Arc::new(record)),
        )
    })
}

fn streams() -> [(Key, Row); 2] {
    let (generation, tokens) = (Generation(2), name("tokens"));
    let streams = Streams {
        list: vec![Stream {
            generation,
            name: tokens.clone(),
            batches: 1,
            bytes: 12,
            deleted_up_to: BatchPlace(8 << 16),
            last: PLACE,
        }],
        writers: vec![Writer {
            operation: OperationNo(3),
            is_undo: true,
            stream: tokens.clone(),
            fence: fence(9),
            number: 2,
        }],
        forgotten: Generation(1),
    };
    let batch = Batch {
        at: AT,
        operation: Some(OperationNo(3)),
        step: Some(name("answer")),
        is_retry: true,
        pieces: bytes("[\"Hel\",\"lo\"]"),
    };
    [
        (Key::Streams(run()), Row::Streams(Arc::new(streams))),
        (
            Key::Batch(run(), generation, tokens, PLACE),
            Row::Batch(batch),
        ),
    ]
}
