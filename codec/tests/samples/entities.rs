//! Samples of entities, of the requests that workflows send, and of named keys.

use std::{collections::BTreeMap, sync::Arc};

use holdfast_scheduler::{
    entry::*,
    ids::*,
    reply::JournalRow,
    rows::{Key, Row},
    time::{Millis, Timestamp},
    values::{
        entity::{Entity, StoredState, Sweep},
        named_key::{KeyName, NamedKey},
        outgoing::{FailureOrigin, OutgoingKey, OutgoingRequest, RequestTry},
        request::{RequestInput, RequestNumbers},
        run::{Call, FinishedRun, KeySource, Mode, Run, VersionRow},
        step::AttemptState,
    },
};

use super::{
    bytes,
    commands::advance,
    name, named, request, retry_policy, run,
    runs::{bare_run, finished, full_run, journal},
    step_key,
};

const AT: Timestamp = Timestamp(1_700_000_000_000);
const SENT: OutgoingKey = OutgoingKey {
    due: AT,
    ticket: (77, 2),
};
const STATE: StoredState = StoredState {
    revision: 900,
    parts: 3,
};
const KEY_NAME: KeyName = KeyName(*b"a name's digest!");

named!(STATE_CHANGES, state_change(StateChange),
    StateChange::Whole(_) => "state: whole",
    StateChange::Patch(_) => "state: patch",
    StateChange::Delete => "state: delete",
);
named!(REPAIRS, repair(EntityRepair),
    EntityRepair::ReplaceState { .. } => "replace-state",
    EntityRepair::RefuseRequest(_) => "refuse-request",
);

fn named_key(round: u32) -> NamedKey {
    NamedKey {
        name: KEY_NAME,
        round,
    }
}

fn entity_spec() -> EntitySpec {
    EntitySpec {
        handlers: vec![name("deposit"), name("pay")],
        idle_timeout: Some(Millis(60_000)),
        remember_ids: Some(Millis(86_400_000)),
    }
}

fn request_spec(send_after: Option<Millis>) -> Arc<RequestSpec> {
    Arc::new(RequestSpec {
        run: RunId::new("bob").unwrap(),
        workflow: Some(name("account")),
        name: name("deposit"),
        send_after,
        permitted: vec![name("account"), name("order")],
        only_starts: false,
        this_try: RequestTry::default(),
    })
}

fn request_step(send_after: Option<Millis>) -> StepSpec {
    StepSpec {
        retry: retry_policy(GiveUp::Fail),
        key_name: Some("bill-1".into()),
        request: Some(request_spec(send_after)),
        ..StepSpec::new(name("request.deposit"), bytes("10"))
    }
}

fn replies() -> [RequestReply; 2] {
    let (code, message) = ("NO".to_owned(), "no money".to_owned());
    [
        RequestReply::Value(bytes("7")),
        RequestReply::Refusal { code, message },
    ]
}

fn operations() -> Vec<Operation> {
    let begun = HandledRequest {
        id: request(),
        name: name("pay"),
        reply: None,
        input: bytes("10"),
        arrived: AT,
        sends: Vec::new(),
        traceback: String::new(),
    };
    let ended = replies().map(|reply| HandledRequest {
        reply: Some(reply),
        sends: vec![request_step(Some(Millis(0)))],
        traceback: "line 7".into(),
        ..begun.clone()
    });
    let commit = |requests, state| {
        OperationKind::Commit(Box::new(Commit {
            requests,
            state,
            layout: String::new(),
        }))
    };
    let kinds = [
        OperationKind::Handle(Box::new(begun)),
        OperationKind::Step(request_step(None)),
        commit(ended.into(), None),
        commit(Vec::new(), Some(StateChange::Whole(bytes("{}")))),
        commit(Vec::new(), Some(StateChange::Patch(bytes("[]")))),
        commit(Vec::new(), Some(StateChange::Delete)),
    ];
    let operations = (0..).zip(kinds).map(|(number, kind)| Operation {
        number: OperationNo(number),
        key: step_key(),
        digest: Digest(0),
        kind,
    });
    operations.collect()
}

pub fn commands() -> Vec<Command> {
    let attach = ClientCommand::Attach(Attach {
        session: None,
        process: ProcessId::new("p1").unwrap(),
        worker: name("w1"),
        queue: name("bank"),
        workflows: vec![(name("account"), Version(2))],
        shapes: Vec::new(),
        steps: Vec::new(),
        limits: Vec::new(),
        slots: 1,
        capacity: None,
        protocol: Protocol::ENTITIES,
        entities: vec![(name("account"), Version(2), entity_spec())],
        build: None,
    });
    let repairs = [
        EntityRepair::ReplaceState {
            state: bytes("{}"),
            revision: 900,
        },
        EntityRepair::RefuseRequest(RequestId::new("bill-1").unwrap()),
    ];
    let repairs = repairs.map(|repair| {
        ClientCommand::RepairEntity(RepairEntity {
            run: run(),
            repair,
            reason: "a typo".into(),
            request: request(),
        })
    });
    let settled = replies().map(|reply| {
        ClientCommand::SettleOutgoing(SettleOutgoing {
            sender: run(),
            key: SENT,
            reply,
            is_dead_letter: false,
            origin: FailureOrigin::Decision,
        })
    });
    let of_workers = [attach, advance(Vec::new(), operations(), None)];
    let all = of_workers.into_iter().chain(repairs).chain(settled);
    all.map(Command::Client).collect()
}

fn entity() -> Run {
    let mut run = bare_run(Mode::Live);
    run.entity = Some(Box::new(Entity {
        state: STATE,
        first_row: Seq(12),
        first_operation: OperationNo(20),
        idle_since: AT,
        jumped: Millis(500),
        idle_timeout: Some(Millis(60_000)),
        remember_ids: Millis(86_400_000),
        last_batch: 4,
        is_ending: true,
        next_cut: Seq(8),
        requests_since_cut: 5,
        has_used_key: false,
        retries: None,
        layout: String::new(),
    }));
    run.open_requests.push(name("pay"), &bytes("10"));
    run.open_requests.list[0].postponed_until = Some(AT);
    run
}

pub fn rows() -> Vec<(Key, Row)> {
    let ended = FinishedRun {
        entity_state: Some(STATE),
        ..finished().remove(0)
    };
    let history = JournalRow {
        operations: operations(),
        outcomes: Vec::new(),
        ..journal(None)
    };
    let version = VersionRow {
        name: name("account"),
        version: Version(2),
        queue: name("bank"),
        open: BTreeMap::new(),
        shape: "".into(),
        entity: Some(Arc::new(entity_spec())),
    };
    let input = RequestInput {
        id: request(),
        input: bytes("10"),
        arrived: AT,
        sender: None,
    };
    let numbers = RequestNumbers {
        oldest: 3,
        next: 5,
        remembered_for: Some(Millis(86_400_000)),
    };
    let sweeps = [None, Some((AT, run()))].map(|after| Sweep {
        workflow: name("account"),
        version: Version(2),
        after,
    });
    vec![
        (Key::Run(run()), Row::Run(Arc::new(entity()))),
        (Key::Finished(run()), Row::Finished(Arc::new(ended))),
        (
            Key::Journal(run(), Generation(1), history.seq),
            Row::Journal(Arc::new(history)),
        ),
        (
            Key::Version(name("account"), Version(2)),
            Row::Version(Arc::new(version)),
        ),
        (Key::OpenRequest(run(), 4), Row::OpenRequest(input)),
        (Key::RequestNumbers(run()), Row::RequestNumbers(numbers)),
        (Key::State(run(), 2), Row::Bytes(bytes("{}"))),
        (Key::Sweeps, Row::Sweeps(sweeps.into())),
        call_row(CallKind::ReplaceState),
        call_row(CallKind::RefuseRequest),
    ]
}

fn call_row(kind: CallKind) -> (Key, Row) {
    let call = Call {
        at: AT,
        digest: Digest(9),
        generation: Generation(1),
        version: Version(2),
    };
    (Key::Call(run(), request(), kind), Row::Call(call))
}

pub fn rows_of_a_sender() -> [(Key, Row); 3] {
    let mut sender = full_run();
    let step = sender.step_mut(OperationNo(1)).unwrap();
    step.attempts.state = AttemptState::Sent(SENT);
    step.key = Some(named_key(0));
    sender.undos[0].key = Some(named_key(0));
    sender.undos[0].is_request = true;
    let outgoing = OutgoingRequest {
        sender: run(),
        spec: request_spec(Some(Millis(500))),
        input: bytes("10"),
        source: KeySource {
            named: Some(named_key(2)),
            ..KeySource::numbered(Generation(1), OperationNo(4))
        },
        undo_attempt: Some(1),
        withdraw_at: Some(AT),
        tenant: None,
        parent: None,
    };
    [
        (Key::Run(run()), Row::Run(Arc::new(sender))),
        (Key::Outgoing(SENT), Row::Outgoing(Arc::new(outgoing))),
        (Key::KeyRound(run(), KEY_NAME), Row::Count(2)),
    ]
}
