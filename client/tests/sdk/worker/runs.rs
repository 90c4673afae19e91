//! Runs and steps from their assignment to their end.

use std::sync::atomic::AtomicUsize;

use holdfast::Codec;

use super::*;

/// Can decode nothing, as if all payloads had been encrypted with another key.
struct OtherKey;

impl Codec for OtherKey {
    fn encode(&self, payload: &[u8]) -> Vec<u8> {
        payload.to_vec()
    }
    fn decode(&self, _: &[u8]) -> Result<Vec<u8>, String> {
        Err("it has another key".to_owned())
    }
}

#[tokio::test]
async fn a_run_completes_over_one_stream() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let worker = worker(&client, async |_, n| Ok(n + 1)).slots(4).name("w1");
    let running = RunningWorker::start(worker);
    let mut stream = node.welcomed(3).await;
    let hello = &stream.hello;
    assert_eq!(
        (hello.queue.as_str(), hello.name.as_str(), hello.slots),
        ("shop", "w1", 4)
    );
    let workflow = &hello.workflows[0];
    assert_eq!((workflow.name.as_str(), workflow.version), ("order", 1));
    let shape = &workflow.input_shape;
    assert!(shape.contains("integer"), "the input is a number: {shape}");
    assert_eq!(
        (hello.steps.as_slice(), hello.session),
        (["charge".to_owned()].as_slice(), 0)
    );
    stream.send(To::Drive(drive("order-1", 5)));
    let first = stream.advance().await;
    assert_eq!(
        (first.number, first.intents.len(), first.free_slots),
        (1, 1, 4)
    );
    stream.answer_advance(&first, AdvanceOutcome::GoesOn, vec![grant(0, 6)]);
    let second = stream.advance().await;
    assert_eq!(kind(second.results[0].outcome.clone()), done("8"));
    let end = second.intents[0].kind.clone();
    assert_eq!(
        end,
        Some(wire::intent::Kind::Complete("8".into())),
        "the result and the end share one commit"
    );
    stream.answer_advance(&second, AdvanceOutcome::Finished, vec![]);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_journal_may_come_in_parts() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(drive("order-1", 5)));
    let first = stream.advance().await;
    stream.answer_advance(&first, AdvanceOutcome::StaleFence, vec![]);
    let intents = wire::JournalRow {
        seen: Some(0),
        intents: first.intents,
        ..Default::default()
    };
    let output = wire::JournalRow {
        seq: 1,
        outcomes: vec![wire::Outcome {
            entry: 0,
            kind: Some(wire::outcome::Kind::Done("8".into())),
        }],
        ..Default::default()
    };
    stream.send(To::Drive(wire::Drive {
        rows: vec![intents],
        more: true,
        ..drive("order-1", 9)
    }));
    stream.send(To::Drive(wire::Drive {
        rows: vec![output],
        first_seq: 1,
        ..drive("order-1", 9)
    }));
    let next = stream.advance().await;
    assert_eq!(
        next.intents[0].kind,
        Some(wire::intent::Kind::Complete("8".into()))
    );
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn the_first_row_of_a_journal_may_come_after_the_input() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(drive("order-1", 5)));
    let first = stream.advance().await;
    stream.answer_advance(&first, AdvanceOutcome::StaleFence, vec![]);
    let row = wire::JournalRow {
        seen: Some(0),
        intents: first.intents,
        ..Default::default()
    };
    stream.send(To::Drive(wire::Drive {
        more: true,
        ..drive("order-1", 9)
    }));
    stream.send(To::Drive(wire::Drive {
        input: "".into(),
        rows: vec![row],
        ..drive("order-1", 9)
    }));
    let next = stream.advance().await;
    assert!(
        next.intents.is_empty() && next.diverged.is_none(),
        "{next:?}"
    );
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_that_drops_suspended_functions_reports_the_last_fence_of_the_newest() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.welcomed(3).await;
    for fence in 1..=1_003 {
        stream.send(To::Drive(drive(&format!("order-{fence}"), fence)));
        let advance = stream.advance().await;
        // It waits for something. The worker keeps the last thousand functions that do.
        stream.answer_advance(&advance, AdvanceOutcome::Suspended, vec![]);
        let forgotten = stream.credit.lock().forgotten_fence;
        assert!(forgotten <= fence.saturating_sub(1_000), "{forgotten}");
        assert!(fence < 1_003 || forgotten > 0, "the first one is gone");
    }
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn an_advance_that_was_not_answered_is_sent_again_unchanged_under_the_same_session() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(drive("order-1", 5)));
    let first = stream.advance().await;
    drop(stream);
    let mut stream = node.attached().await;
    assert_eq!(stream.hello.session, 3);
    let runs = stream.hello.runs.iter();
    let runs: Vec<_> = runs.map(|held| (held.run.as_str(), held.fence)).collect();
    assert_eq!(runs, [("order-1", 5)]);
    stream.welcome(3);
    let again = stream.advance().await;
    let without_slots = |advance: wire::Advance| wire::Advance {
        free_slots: 0,
        ..advance
    };
    assert_eq!(without_slots(again), without_slots(first));
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_report_that_was_not_answered_is_sent_again_without_a_second_attempt() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let started = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&started);
    let running = RunningWorker::start(worker(&client, move |_, n| {
        counter.fetch_add(1, Ordering::Relaxed);
        async move { Ok(n) }
    }));
    let mut stream = node.welcomed(3).await;
    stream.send(execute("charge", 9, 1));
    let report = stream.report().await;
    drop(stream);
    let mut stream = node.attached().await;
    let held = stream.hello.held_steps[0].fence;
    assert_eq!(
        held, 9,
        "the worker names the step until its report is answered"
    );
    stream.welcome(3);
    stream.send(execute("charge", 9, 1)); // a new leader does not know that the step has started
    assert_eq!(stream.report().await, report);
    stream.answer_report(&report, ReportOutcome::Unknown);
    assert_eq!(stream.report().await, report);
    stream.answer_report(&report, ReportOutcome::Accepted);
    stream.send(execute("charge", 11, 2));
    let second = stream.report().await;
    assert_eq!(second.fence, 11);
    stream.answer_report(&second, ReportOutcome::Accepted);
    assert_eq!(started.load(Ordering::Relaxed), 2, "one attempt a fence");
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn runs_and_steps_that_are_not_registered_are_returned_at_once() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.welcomed(3).await;
    stream.send(execute("refund", 9, 1));
    assert_eq!(stream.returned().await.steps[0].fence, 9);
    stream.send(To::Drive(wire::Drive {
        version: 2,
        ..drive("order-1", 5)
    }));
    assert_eq!(stream.returned().await.runs[0].fence, 5);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn two_registrations_of_one_name_are_refused_before_the_worker_starts() {
    let node = Node::start().await;
    let client = node.client().await;
    let twice = worker(&client, async |_, n| Ok(n)).step(CHARGE, async |_, n| Ok(n));
    let refused = twice.run_until(std::future::pending()).await;
    let text = refused.unwrap_err().to_string();
    assert!(text.contains("step charge is registered twice"), "{text}");
}

#[tokio::test]
async fn work_whose_input_cannot_be_decoded_fails_with_the_reason() {
    let mut node = Node::start().await;
    let builder = Client::builder().endpoints(&[&node.address]);
    let client = builder.codec(OtherKey).connect().await.unwrap();
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(wire::Drive {
        input: "\0encoded".into(),
        ..drive("order-1", 5)
    }));
    let advance = stream.advance().await;
    assert_eq!((advance.fence, advance.number), (5, 1));
    let why = advance.panicked.unwrap().message;
    assert!(why.contains("it has another key"), "{why}");
    stream.send(To::Execute(wire::Execute {
        run: "order-2".to_owned(),
        step: "charge".to_owned(),
        fence: 9,
        attempt: 1,
        input: "\0encoded".into(),
        ..Default::default()
    }));
    let report = stream.report().await;
    let StepOutcome::Retryable(error) = kind(report.outcome.clone()) else {
        panic!("{report:?} is not retryable")
    };
    assert!(error.message.contains("it has another key"), "{error:?}");
    stream.answer_report(&report, ReportOutcome::Accepted);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_journal_is_not_replayed_without_a_part_that_cannot_be_decoded() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.welcomed(3).await;
    let encoded = wire::Intent {
        kind: Some(wire::intent::Kind::Record("\0encoded".into())),
        ..Default::default()
    };
    let encoded = wire::JournalRow {
        seq: 1,
        intents: vec![encoded],
        ..Default::default()
    };
    let parts = [vec![], vec![encoded], vec![]];
    for (first_seq, rows) in (0..).zip(parts) {
        stream.send(To::Drive(wire::Drive {
            rows,
            first_seq,
            more: first_seq < 2,
            ..drive("order-1", 5)
        }));
    }
    let advance = stream.advance().await;
    assert!(advance.panicked.is_some(), "{advance:?}");
    assert!(matches!(stream.next().await, Some(From::NeedJournal(_))));
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_gives_its_credit_gradually() {
    let mut node = Node::start().await;
    let running = RunningWorker::start(worker(&node.client().await, async |_, n| Ok(n)));
    let stream = node.attached().await;
    stream.welcome(3);
    let corrected = async {
        while stream.credit.lock().unused_drives.is_none() {
            heartbeats(&stream, 1).await;
        }
    };
    timeout(PATIENCE, corrected).await.unwrap();
    let credit = *stream.credit.lock();
    assert!((1..=64).contains(&credit.drives), "{credit:?}");
    tokio::join!(running.end(), answer_until_goodbye(stream));
}
