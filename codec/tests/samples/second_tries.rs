//! Samples of second tries and their leftovers.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::*,
    reply::{End, JournalRow, Outcome},
    rows::{Key, Row},
    values::{
        dead_letter::{DeadLetter, LetterClass},
        ended_operations::EffectState,
        leftover::*,
        named_key::{KeyName, NamedKey},
        outgoing::*,
        request::*,
        run::*,
    },
};

use super::{
    bytes, dead_letters,
    maps::map_spec,
    name, request, run,
    runs::{finished, full_run, journal},
    step_key,
};

pub const KINDS: [SignatureKind; 6] = [
    SignatureKind::Step,
    SignatureKind::Map,
    SignatureKind::Request,
    SignatureKind::Send,
    SignatureKind::Child,
    SignatureKind::Detached,
];
pub const STATES: [EffectState; 4] = [
    EffectState::Done,
    EffectState::Unclear,
    EffectState::Failed,
    EffectState::Undone,
];
pub const SECOND_TRIES: [SecondTry; 5] = [
    SecondTry::Retry,
    SecondTry::Resume,
    SecondTry::Restart,
    SecondTry::BelowRestart,
    SecondTry::Afresh,
];
const ORIGINS: [FailureOrigin; 2] = [FailureOrigin::Mistake, FailureOrigin::NotReceived];
const THIRD_TRY: RequestTry = RequestTry {
    number: 2,
    second_try: SecondTry::BelowRestart,
    was_received: true,
};

fn other_run() -> RunId {
    RunId::new("payment-7").unwrap()
}

fn key_source() -> KeySource {
    KeySource {
        named: Some(NamedKey {
            name: KeyName(*b"the name of keys"),
            round: 3,
        }),
        owner: Some(other_run()),
        ..KeySource::numbered(Generation(1), OperationNo(4))
    }
}

fn item_keys() -> Vec<ItemKeys> {
    let ranges = (1..).zip(STATES).map(|(first, state)| ItemKeys {
        first,
        end: first + 1,
        state,
        source: key_source(),
        call: 7,
    });
    ranges.collect()
}

fn request_spec() -> Arc<RequestSpec> {
    Arc::new(RequestSpec {
        run: other_run(),
        workflow: None,
        name: name("deposit"),
        send_after: None,
        permitted: Vec::new(),
        only_starts: false,
        this_try: THIRD_TRY,
    })
}

fn signature(kind: SignatureKind) -> Signature {
    Signature {
        occurrence: 0,
        kind,
        name: name("charge"),
        target: Some(other_run()),
        key_name: Some("invoice 12".into()),
        position: Some(2),
        is_at_most_once: true,
        digest: Digest(9),
        input_digest: KeyName(*b"digest of inputs"),
        input: bytes("500"),
    }
}

pub fn commands() -> Vec<Command> {
    let resume = |choice| {
        RunAction::Resume.command(ChangeRun {
            run: run(),
            reason: String::new(),
            request: request(),
            choice: Some(choice),
        })
    };
    let settle = |origin| {
        ClientCommand::SettleOutgoing(SettleOutgoing {
            sender: run(),
            key: OutgoingKey::default(),
            reply: RequestReply::Refusal {
                code: "NO".into(),
                message: "no".into(),
            },
            is_dead_letter: false,
            origin,
        })
    };
    let send = ClientCommand::SendRequest(SendRequest {
        run: run(),
        name: name("deposit"),
        id: request(),
        input: bytes("500"),
        digest: Digest(5),
        start: None,
        sender: Some(Sender {
            run: other_run(),
            call: SenderCall::Request,
            this_try: THIRD_TRY,
        }),
        entity: None,
        parent: None,
    });
    let withdraw = ClientCommand::WithdrawRequest(WithdrawRequest {
        run: run(),
        id: request(),
        try_number: 2,
    });
    let resumes = [Choice::SameAs(3), Choice::New].map(resume);
    let all = resumes
        .into_iter()
        .chain(ORIGINS.map(settle))
        .chain([send, withdraw]);
    all.map(Command::Client).collect()
}

pub fn rows() -> Vec<(Key, Row)> {
    let mut rows = leftovers();
    rows.extend([
        second_try(),
        ended_try(),
        journal_of_second_try(),
        tried_request(),
    ]);
    rows.extend(dead_letters());
    rows
}

fn leftovers() -> Vec<(Key, Row)> {
    let inheritances = [
        Inheritance::Key(key_source()),
        Inheritance::Items(item_keys()),
        Inheritance::Request {
            key: key_source(),
            last: THIRD_TRY,
        },
        Inheritance::Nothing,
        Inheritance::Child(other_run()),
        Inheritance::Child(run()),
    ];
    let mut rows = Vec::new();
    for (position, inheritance) in inheritances.into_iter().enumerate() {
        let leftover = Leftover {
            call: signature(KINDS[position]),
            state: STATES[position % STATES.len()],
            has_effect: true,
            outcome: (position == 0).then(|| Outcome::Done(bytes("1"))),
            inheritance,
            second_try: SECOND_TRIES[position % SECOND_TRIES.len()],
        };
        let key = Key::Leftover(run(), request(), name("charge"), 3);
        rows.push((key, Row::Leftover(Arc::new(leftover))));
    }
    // The leftovers of a run have an empty request, and this one also has an empty name.
    let key = Key::Leftover(run(), Leftover::no_request(), Leftover::any_name(), 1);
    rows.push((key, Row::Leftover(Arc::new(Leftover::unknown()))));
    rows
}

fn second_try() -> (Key, Row) {
    let mut second = full_run();
    let end = End::Failed {
        code: "HANDLER_BUG".into(),
        message: "KeyError".into(),
    };
    second.tries = Tries::from_stored(TriesFields {
        is_second: true,
        unmatched: Some(Box::new(signature(SignatureKind::Step))),
        keyed_steps: vec![name("charge")],
        key_owner: Some(other_run()),
        passed_mistake: Some(Box::new(PassedMistake { end })),
    });
    second.step_mut(OperationNo(1)).unwrap().inherited_key = Some(Arc::new(key_source()));
    second.undos[0].inherited_key = Some(Arc::new(key_source()));
    second.undos[0].is_unclear = true;
    for which_try in [WhichTry::Second, WhichTry::Resumed] {
        second
            .open_requests
            .push(name("deposit"), &bytes("500"))
            .which_try = which_try;
    }
    (Key::Run(run()), Row::Run(Arc::new(second)))
}

fn ended_try() -> (Key, Row) {
    let ended = FinishedRun {
        key_owner: Some(other_run()),
        restart: Some(RestartData {
            undos: Vec::new(),
            kept: Vec::new(),
            protocol: Protocol::FIRST,
            unanswered: Vec::new(),
            fold: None,
            keyed_steps: vec![name("charge")],
        }),
        ..finished().remove(0)
    };
    (Key::Finished(run()), Row::Finished(Arc::new(ended)))
}

fn journal_of_second_try() -> (Key, Row) {
    let step = OperationKind::Step(StepSpec {
        request: Some(request_spec()),
        inherited_key: Some(Arc::new(key_source())),
        ..StepSpec::new(name("request.deposit"), bytes("500"))
    });
    let map = OperationKind::Map(Box::new(MapSpec {
        inherited_keys: item_keys(),
        ..map_spec()
    }));
    let operations = (3..).zip([step, map]).map(|(number, kind)| Operation {
        number: OperationNo(number),
        key: step_key(),
        digest: Digest(9),
        kind,
    });
    let failures = ORIGINS.map(|origin| Outcome::failed("NO", "no", 1).with_origin(origin));
    let row = JournalRow {
        operations: operations.collect(),
        outcomes: (1..).map(OperationNo).zip(failures).collect(),
        ..journal(None)
    };
    (
        Key::Journal(run(), Generation(2), row.seq),
        Row::Journal(Arc::new(row)),
    )
}

fn tried_request() -> (Key, Row) {
    let record = RequestRecord {
        try_number: 2,
        is_mistake: true,
        has_leftovers: true,
        knows_leftovers: true,
        ..RequestRecord::new(Generation(1), BatchPlace(900))
    };
    (
        Key::Request(run(), request()),
        Row::Request(Arc::new(record)),
    )
}

fn dead_letters() -> [(Key, Row); 2] {
    let sent = OutgoingRequest {
        sender: run(),
        spec: request_spec(),
        input: bytes(""),
        source: key_source(),
        undo_attempt: None,
        withdraw_at: None,
        tenant: None,
        parent: None,
    };
    let undelivered = DeadLetter {
        outgoing: Some(Arc::new(sent)),
        ..dead_letters::letter(LetterClass::SendDecision)
    };
    [
        dead_letters::letter(LetterClass::ClientDecision),
        undelivered,
    ]
    .map(dead_letters::row_of)
}
