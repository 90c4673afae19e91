//! Repeated requests: a repeat has no effect, and a different request is never mistaken for a repeat.

use holdfast_scheduler::{
    commands::calls::idempotency, entry::*, ids::*, repeated_payload, reply::*, rows::TypedRows,
    time::Millis, values::attribute::Attribute,
};
use proptest::prelude::*;

use crate::story::{request_id, *};

const DAY: u64 = 24 * 3600 * 1000;

/// Returns a start of `order-1` that may begin a new generation.
fn restart(if_ended: IfEnded, key: &str) -> ClientCommand {
    ClientCommand::Start(Start {
        if_ended,
        request: Some(request_id(key)),
        ..start("order-1", "1")
    })
}

/// Returns a start with a signal. The first release gives the same id to the signals of all starts
/// of a run.
fn with_signal(input: &str, payload: &str) -> ClientCommand {
    let id = request_id("start-order-1");
    ClientCommand::Start(Start {
        signal: Some((name("added"), id, bytes(payload))),
        ..start("order-1", input)
    })
}

/// Ends the run `order-1` with this operation.
pub fn finish(story: &mut Story, worker: SessionId, how: OperationKind) {
    let id = run_id("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![how]);
}

/// Returns the generation, and whether the start created it.
pub fn started(reply: &Reply) -> (u32, bool) {
    match reply {
        Reply::Started {
            generation,
            created,
            ..
        } => (generation.0, *created),
        other => panic!("the start was refused: {other:?}"),
    }
}

#[test]
fn signals_of_repeated_starts_are_distinguished_by_their_payload() {
    let mut story = Story::new();
    story.worker("w1");
    for payload in ["tea", "milk", "bread", "milk"] {
        let reply = story.send(with_signal("1", payload));
        assert!(matches!(reply, Reply::Started { .. }), "{reply:?}");
    }
    let run = story.live_run(&run_id("order-1"));
    assert_eq!(run.signals.buffered, 3);
}

#[test]
fn a_start_with_a_signal_delivers_it_to_an_existing_run_with_another_input() {
    let mut story = Story::new();
    story.worker("w1");
    story.start("order-1");
    assert_eq!(
        started(&story.send(with_signal("null", "paid"))),
        (1, false)
    );
    let run = story.live_run(&run_id("order-1"));
    assert_eq!(run.signals.buffered, 1);
    let conflict = story.start_with("order-1", "2");
    assert!(matches!(conflict, Reply::Rejected(Rejected::IdConflict(_))));
}

#[test]
fn a_webhook_that_is_repeated_after_the_end_of_its_run_succeeds_and_a_new_one_learns_of_the_end() {
    for (ending, status) in [
        (complete(), Status::Completed),
        (fail("NO_STOCK"), Status::Failed),
    ] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let run = story.start("order-1");
        let paid = || with_signal("null", "paid");
        assert_eq!(started(&story.send(paid())), (1, false));
        let mut driver = story.drive(&run, worker);
        let ship = OperationKind::Step(step("ship"));
        story.advance(&mut driver, vec![], vec![ship]);
        let done = driver.done(0);
        story.advance(&mut driver, vec![done], vec![ending]);
        assert_eq!(started(&story.send(paid())), (1, false));
        let refused = story.send(with_signal("null", "refunded"));
        assert_eq!(refused, Rejected::RunEnded { run, status }.into());
    }
}

#[test]
fn a_signal_id_can_be_reused_only_for_a_signal_with_another_name() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    let mut send = |signal: &str, payload: &str| {
        story.send(ClientCommand::Signal(Signal {
            run: id.clone(),
            name: name(signal),
            id: request_id("webhook-7"),
            payload: bytes(payload),
        }))
    };
    assert_eq!(send("paid", "1"), Reply::Changed(Status::Ready));
    assert_eq!(send("paid", "1"), Reply::Changed(Status::Ready));
    assert_eq!(send("shipped", "1"), Reply::Changed(Status::Ready));
    let reused = send("paid", "2");
    assert!(
        matches!(reused, Reply::Rejected(Rejected::KeyReused { .. })),
        "{reused:?}"
    );
    let run = story.live_run(&id);
    assert_eq!(run.signals.buffered, 2);
}

#[test]
fn the_first_payload_of_a_repeated_signal_is_found_before_and_after_its_delivery() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let signal = |payload: &str| Signal {
        run: id.clone(),
        name: name("paid"),
        id: request_id("webhook-7"),
        payload: bytes(payload),
    };
    let first = |story: &Story, payload: &str| {
        repeated_payload::of_signal(&story.rows, &signal(payload)).unwrap()
    };
    story.signal(&id, "paid", "webhook-6");
    assert_eq!(first(&story, "1"), None, "a new signal");
    story.send(ClientCommand::Signal(signal("1")));
    assert_eq!(first(&story, "1"), None, "the same bytes");
    assert_eq!(first(&story, "1.0"), Some(bytes("1")));
    let mut driver = story.drive(&id, worker);
    let waits = vec![wait_for("paid", None), wait_for("paid", None)];
    story.advance(&mut driver, vec![], waits);
    assert_eq!(story.live_run(&id).signals.buffered, 0);
    assert_eq!(first(&story, "1.0"), Some(bytes("1")));
}

#[test]
fn a_repeated_start_begins_only_one_new_generation() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.start("order-1");
    finish(&mut story, worker, complete());
    let again = || restart(IfEnded::NewGeneration, "checkout-9");
    assert_eq!(started(&story.send(again())), (2, true));
    assert_eq!(started(&story.send(again())), (2, false));
    finish(&mut story, worker, complete());
    assert_eq!(started(&story.send(again())), (2, false));
    assert_eq!(story.status(&run_id("order-1")), Status::Completed);
    let other = restart(IfEnded::NewGeneration, "checkout-10");
    assert_eq!(started(&story.send(other)), (3, true));
}

#[test]
fn the_key_of_a_start_cannot_be_reused_with_another_signal_or_another_option() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.start("order-1");
    finish(&mut story, worker, complete());
    let first = Start {
        if_ended: IfEnded::NewGeneration,
        request: Some(request_id("click-7")),
        signal: Some((name("added"), request_id("s1"), bytes("tea"))),
        ..start("order-1", "1")
    };
    let mut send = |start: Start| story.send(ClientCommand::Start(start));
    assert_eq!(started(&send(first.clone())), (2, true));
    assert_eq!(started(&send(first.clone())), (2, false));
    let others = [
        Start {
            signal: Some((name("added"), request_id("s2"), bytes("milk"))),
            ..first.clone()
        },
        Start {
            timeout: Some(Millis(5_000)),
            ..first.clone()
        },
        Start {
            if_ended: IfEnded::RetryFailed,
            ..first.clone()
        },
        Start {
            attributes: vec![(name("express"), Attribute::Flag(true))],
            ..first.clone()
        },
        Start {
            signal: None,
            input: bytes("2"),
            digest: Digest(2),
            ..first
        },
    ];
    for other in others {
        let reply = send(other);
        let is_refused = matches!(reply, Reply::Rejected(Rejected::KeyReused { .. }));
        assert!(is_refused, "{reply:?}");
    }
}

#[test]
fn a_repeated_start_may_have_its_attributes_in_another_order_but_no_other_values() {
    let mut story = Story::new();
    story.worker("w1");
    let first = Start {
        if_ended: IfEnded::NewGeneration,
        request: Some(request_id("click-7")),
        attributes: vec![
            (name("express"), Attribute::Flag(true)),
            (name("cents"), Attribute::Number(4_200)),
        ],
        ..start("order-1", "1")
    };
    let mut repeat = first.clone();
    repeat.attributes.reverse();
    let reply = story.send(ClientCommand::Start(first));
    assert_eq!(started(&reply), (1, true));
    let reply = story.send(ClientCommand::Start(repeat.clone()));
    assert_eq!(started(&reply), (1, false));
    repeat.attributes[0].1 = Attribute::Number(4_300);
    let reply = story.send(ClientCommand::Start(repeat));
    let is_refused = matches!(reply, Reply::Rejected(Rejected::KeyReused { .. }));
    assert!(is_refused, "{reply:?}");
}

#[test]
fn a_new_generation_receives_a_signal_with_an_id_of_the_earlier_one() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    story.signal(&id, "paid", "webhook-7");
    finish(&mut story, worker, complete());
    story.send(restart(IfEnded::NewGeneration, "again"));
    story.signal(&id, "paid", "webhook-7");
    assert_eq!(story.live_run(&id).signals.buffered, 1);
}

#[test]
fn retry_failed_restarts_a_failed_run_but_not_a_completed_or_cancelled_one() {
    let retry =
        |story: &mut Story, key: &str| started(&story.send(restart(IfEnded::RetryFailed, key)));
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.start("order-1");
    finish(&mut story, worker, fail("ERP_DOWN"));
    assert_eq!(retry(&mut story, "a"), (2, true));
    assert_eq!(retry(&mut story, "a"), (2, false));
    finish(&mut story, worker, complete());
    assert_eq!(retry(&mut story, "b"), (2, false));

    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    story.cancel(&id);
    assert_eq!(retry(&mut story, "a"), (1, false));
}

#[test]
fn a_request_id_can_be_reused_for_another_kind_of_change_but_not_for_another_reason() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    let change = story.change(&id, "key");
    let pause = RunAction::Pause.command(change.clone());
    assert_eq!(story.send(pause.clone()), Reply::Changed(Status::Paused));
    let resume = RunAction::Resume.command(change.clone());
    assert_eq!(story.send(resume), Reply::Changed(Status::Ready));
    let reply = story.send(pause);
    assert_eq!(reply, Reply::Changed(Status::Ready), "a repeat");
    let other = ChangeRun {
        reason: "stock-taking".into(),
        ..change.clone()
    };
    assert!(matches!(
        story.send(RunAction::Pause.command(other)),
        Reply::Rejected(Rejected::KeyReused { .. })
    ));
    let cancelled = story.send(RunAction::Cancel.command(change));
    assert_eq!(cancelled, Reply::Changed(Status::Cancelled));
}

#[test]
fn a_pause_that_is_repeated_within_a_day_has_no_effect_even_on_a_later_generation() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let pause = RunAction::Pause.command(story.change(&id, "first"));
    story.send(pause.clone());
    for n in 0..9 {
        story.send(RunAction::Resume.command(story.change(&id, &format!("r{n}"))));
        story.send(RunAction::Pause.command(story.change(&id, &format!("p{n}"))));
    }
    story.send(RunAction::Resume.command(story.change(&id, "last")));
    assert_eq!(story.send(pause.clone()), Reply::Changed(Status::Ready));
    finish(&mut story, worker, complete());
    story.send(restart(IfEnded::NewGeneration, "restart"));
    story.wait(DAY - 1);
    assert_eq!(story.send(pause.clone()), Reply::Changed(Status::Ready));
    story.wait(1);
    let reply = story.send(pause);
    assert_eq!(reply, Reply::Changed(Status::Paused), "a new request");
}

#[test]
fn a_run_that_failed_before_its_first_step_can_be_started_with_another_input() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.start("order-1");
    finish(&mut story, worker, fail("INPUT_TYPE"));
    assert_eq!(started(&story.start_with("order-1", "1")), (1, false));
    let corrected = Start {
        if_ended: IfEnded::Reject,
        ..start("order-1", "2")
    };
    let started_again = story.send(ClientCommand::Start(corrected));
    assert_eq!(started(&started_again), (2, true));

    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let ship = OperationKind::Step(step("ship"));
    story.advance(&mut driver, vec![], vec![ship]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("OUT_OF_STOCK")]);
    assert!(matches!(
        story.start_with("order-1", "2"),
        Reply::Rejected(Rejected::IdConflict(_))
    ));
}

#[test]
fn a_cancelled_run_keeps_its_id_even_if_it_never_did_anything() {
    for is_terminated in [false, true] {
        let mut story = Story::new();
        story.worker("w1");
        let id = story.start("order-1");
        let change = story.change(&id, "end-1");
        story.send(if is_terminated {
            RunAction::Terminate.command(change)
        } else {
            RunAction::Cancel.command(change)
        });
        assert!(matches!(
            story.start_with("order-1", "2"),
            Reply::Rejected(Rejected::IdConflict(_))
        ));
        let wanted = Start {
            if_ended: IfEnded::NewGeneration,
            ..start("order-1", "2")
        };
        let started_again = story.send(ClientCommand::Start(wanted));
        assert_eq!(started(&started_again), (2, true));
    }
}

#[test]
fn a_run_that_timed_out_without_a_worker_can_be_started_with_another_input() {
    let mut story = Story::new();
    story.worker("w1");
    story.send(ClientCommand::Start(Start {
        timeout: Some(Millis(500)),
        ..start("order-1", "1")
    }));
    story.wait(500).fire_timers();
    assert_eq!(story.status(&run_id("order-1")), Status::TimedOut);
    assert_eq!(started(&story.start_with("order-1", "1")), (1, false));
    assert_eq!(started(&story.start_with("order-1", "2")), (2, true));
}

#[test]
fn an_input_that_is_encrypted_differently_is_the_same_as_long_as_its_value_is() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let send = |story: &mut Story, encrypted: &str, value: u64| {
        story.send(ClientCommand::Start(Start {
            value_digest: Some(Digest(value)),
            ..start("order-1", encrypted)
        }))
    };
    assert_eq!(started(&send(&mut story, "x", 7)), (1, true));
    for has_ended in [false, true] {
        if has_ended {
            finish(&mut story, worker, complete());
        }
        assert_eq!(started(&send(&mut story, "y", 7)), (1, false));
        let other = send(&mut story, "x", 8);
        let is_conflict = matches!(other, Reply::Rejected(Rejected::IdConflict(_)));
        assert!(is_conflict, "{other:?}");
    }
}

/// Otherwise a start that is repeated after an upgrade would be refused.
#[test]
fn a_start_without_newer_options_is_remembered_with_the_digest_of_earlier_releases() {
    let mut story = Story::new();
    story.worker("w1");
    let command = Start {
        if_ended: IfEnded::NewGeneration,
        request: Some(request_id("click-7")),
        timeout: Some(Millis(5_000)),
        ..start("order-1", "1")
    };
    story.send(ClientCommand::Start(command.clone()));
    let call = story
        .rows
        .call(&command.run, &request_id("click-7"), CallKind::Start);
    let (input, timeout) = (command.digest.0.to_be_bytes(), 5_000_u64.to_be_bytes());
    let arguments = [
        &b"order"[..],
        &input[..],
        &timeout[..],
        &b"new-generation"[..],
    ];
    let digest = idempotency::digest(&arguments);
    assert_eq!(call.unwrap().unwrap().digest, digest);
}

/// Something that happens to the run `order-1`.
#[derive(Debug, Clone, Copy)]
enum Event {
    /// The workflow returns, if the run is ready.
    Completes,
    Fails,
    /// A client sends a request of this kind.
    Request(u8),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        1 => Just(Event::Completes),
        1 => Just(Event::Fails),
        6 => (0..11_u8).prop_map(Event::Request),
    ]
}

fn client_command(story: &Story, kind: u8, number: usize) -> ClientCommand {
    let (id, key) = (run_id("order-1"), format!("call-{number}"));
    let change = story.change(&id, &key);
    match kind {
        0 => restart(IfEnded::NewGeneration, &key),
        1 => restart(IfEnded::RetryFailed, &key),
        2 => with_signal("1", &key),
        3 => ClientCommand::Signal(Signal {
            run: id,
            name: name("added"),
            id: request_id(&key),
            payload: bytes("1"),
        }),
        4 => RunAction::Pause.command(change),
        5 => RunAction::Resume.command(change),
        6 => RunAction::Cancel.command(change),
        7 => RunAction::Terminate.command(change),
        8 => restart(IfEnded::ReturnResult, &key),
        9 => ClientCommand::RestartRun(RestartRun {
            run: id,
            from: RestartPoint::Beginning,
            request: request_id(&key),
        }),
        _ => ClientCommand::RetryNow(RetryNow {
            run: id,
            step: None,
            request: request_id(&key),
        }),
    }
}

fn generation(story: &Story) -> Option<Generation> {
    let found = holdfast_scheduler::views::run(&story.rows, &run_id("order-1"));
    found.unwrap().map(|run| run.generation())
}

proptest! {
    #[test]
    fn repeated_requests_have_no_additional_effect(
        script in prop::collection::vec((event(), prop::option::of(any::<prop::sample::Index>())), 1..40)
    ) {
        let mut once = Story::new();
        let worker = once.worker("w1");
        let mut repeated = once.clone();
        // Accepted commands. A repeat has no effect only in this generation, if there is one.
        let mut accepted: Vec<(ClientCommand, Option<Generation>)> = Vec::new();
        for (number, (event, repeat)) in script.into_iter().enumerate() {
            for story in [&mut once, &mut repeated] {
                let is_ready = generation(story).is_some()
                    && story.status(&run_id("order-1")) == Status::Ready;
                match event {
                    Event::Completes if is_ready => finish(story, worker, complete()),
                    Event::Fails if is_ready => finish(story, worker, fail("NO")),
                    Event::Completes | Event::Fails | Event::Request(_) => {}
                }
            }
            if let Event::Request(kind) = event {
                let command = client_command(&once, kind, number);
                let reply = once.send(command.clone());
                prop_assert_eq!(&reply, &repeated.send(command.clone()));
                if !matches!(reply, Reply::Rejected(_)) {
                    // A signal is remembered only as long as the generation that received it.
                    let has_signal = matches!(
                        &command,
                        ClientCommand::Signal(_) | ClientCommand::Start(Start { signal: Some(_), .. })
                    );
                    accepted.push((command, generation(&once).filter(|_| has_signal)));
                }
            }
            if let Some(repeat) = repeat && !accepted.is_empty() {
                let (command, within) = repeat.get(&accepted);
                if within.is_none() || *within == generation(&repeated) {
                    once.send(ClientCommand::Noop(bytes("")));
                    repeated.send(command.clone());
                }
            }
            prop_assert_eq!(&once.rows, &repeated.rows);
        }
    }
}
