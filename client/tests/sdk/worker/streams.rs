//! Batches that steps emit, and replies of functions: over lost connections, and with a codec.

use std::sync::atomic::AtomicU32;

use holdfast::{Request, Stream, wire::SaveOutcome};

use super::*;
use crate::support::{Inverted, inverted};

const NUMBERS: Stream<u32> = Stream::new("numbers");
const WORDS: Stream<String> = Stream::new("words");

/// Emits the numbers from 1 to its input.
async fn count(cx: StepCx, n: u32) -> StepResult<u32> {
    for number in 1..=n {
        cx.emit(NUMBERS, number).await?;
    }
    Ok(n)
}

async fn next_batch(stream: &mut WorkStream) -> wire::Emit {
    match stream.next().await {
        Some(From::Emit(emit)) => emit,
        other => panic!("{other:?} is not an Emit"),
    }
}

fn answer_batch(stream: &WorkStream, batch: &wire::Emit, outcome: SaveOutcome) {
    stream.send(To::Emitted(wire::Saved {
        fence: batch.fence,
        number: batch.number,
        outcome: outcome.into(),
        ..Default::default()
    }));
}

/// Accepts the next report, and ends the worker.
async fn last_outcome(running: RunningWorker, mut stream: WorkStream) -> StepOutcome {
    let report = stream.report().await;
    stream.answer_report(&report, ReportOutcome::Accepted);
    tokio::join!(running.end(), answer_until_goodbye(stream));
    kind(report.outcome)
}

#[tokio::test]
async fn one_batch_is_in_flight_and_is_sent_again_until_it_is_stored_before_the_result() {
    let mut node = Node::start().await;
    let running = RunningWorker::start(worker(&node.client().await, count));
    let mut stream = node.welcomed(3).await;
    stream.send(execute("charge", 9, 1));
    let first = next_batch(&mut stream).await;
    assert_eq!((first.fence, first.number), (9, 1));
    assert_eq!(first.pieces, "[1]", "it does not wait for others");
    answer_batch(&stream, &first, SaveOutcome::Unknown);
    assert_eq!(next_batch(&mut stream).await, first);
    drop(stream);

    let mut stream = node.welcomed(3).await;
    assert_eq!(next_batch(&mut stream).await, first);
    answer_batch(&stream, &first, SaveOutcome::Saved);
    let second = next_batch(&mut stream).await;
    assert_eq!(second.number, 2);
    assert_eq!(second.pieces, "[2,3,4,5,6,7]");
    answer_batch(&stream, &second, SaveOutcome::Unknown);
    assert_eq!(next_batch(&mut stream).await, second, "and no report");
    answer_batch(&stream, &second, SaveOutcome::Saved);
    assert_eq!(last_outcome(running, stream).await, done("7"));
}

#[tokio::test]
async fn the_last_batch_of_a_step_comes_before_its_late_result_if_the_session_ends() {
    let mut node = Node::start().await;
    let last_word = async |cx: StepCx, _| -> StepResult<u32> {
        cx.emit(WORDS, "end".to_owned()).await?;
        Ok(7)
    };
    let running = RunningWorker::start(worker(&node.client().await, last_word));
    let mut ended = node.welcomed(3).await;
    ended.send(execute("charge", 9, 1));
    let batch = next_batch(&mut ended).await;
    heartbeats(&ended, 2).await;
    ended.send(To::SessionEnded(wire::SessionEnded::default()));

    let mut stream = node.welcomed(3).await;
    assert_eq!(next_batch(&mut stream).await, batch);
    answer_batch(&stream, &batch, SaveOutcome::Saved);
    assert_eq!(last_outcome(running, stream).await, done("7"));
}

#[tokio::test]
async fn a_step_waits_while_a_megabyte_is_unsent_and_sends_nothing_after_its_lease() {
    let mut node = Node::start().await;
    let emitted = Arc::new(AtomicU32::new(0));
    let flood = async |cx: StepCx, _| -> StepResult<u32> {
        loop {
            cx.emit(WORDS, "x".repeat(100_000)).await?;
            cx.app::<Arc<AtomicU32>>().fetch_add(1, Ordering::Relaxed);
        }
    };
    let worker = worker(&node.client().await, flood).app(Arc::clone(&emitted));
    let running = RunningWorker::start(worker);
    let mut stream = node.welcomed(3).await;
    stream.send(execute("charge", 9, 1));
    let first = next_batch(&mut stream).await;
    while emitted.load(Ordering::Relaxed) < 12 {
        heartbeats(&stream, 1).await;
    }
    heartbeats(&stream, 2).await;
    assert_eq!(emitted.load(Ordering::Relaxed), 12, "one in flight, and 11");
    answer_batch(&stream, &first, SaveOutcome::Stale);
    assert_eq!(last_outcome(running, stream).await, stopped());
}

const ECHO: Request<String, String> = Request::new("echo");

/// Replies to each request with its input, and emits this without two characters, which make room for the brackets.
async fn echo(cx: Cx, _: u32) -> Result<u32, Fail> {
    loop {
        let (text, caller) = cx.receive(ECHO).await?.split();
        cx.emit(WORDS, text[2..].to_owned());
        caller.reply(text);
    }
}

/// Answers an Advance with an encoded request for its last operation, and returns the next Advance.
async fn deliver(stream: &mut WorkStream, advance: &wire::Advance, text: &str) -> wire::Advance {
    let request = wire::ReceivedRequest {
        name: "echo".to_owned(),
        request_id: format!("request-{}", advance.number),
        input: inverted(&format!("\"{text}\"")),
        traceparent: String::new(),
    };
    let outcome = wire::Outcome {
        entry: advance.intents.last().unwrap().entry,
        kind: Some(wire::outcome::Kind::Request(request)),
    };
    stream.send(To::Advanced(wire::Advanced {
        run: advance.run.clone(),
        fence: advance.fence,
        number: advance.number,
        outcome: AdvanceOutcome::GoesOn.into(),
        deliveries: vec![wire::JournalRow {
            delivery: advance.delivery + 1,
            outcomes: vec![outcome],
            ..Default::default()
        }],
        ..Default::default()
    }));
    stream.advance().await
}

#[tokio::test]
async fn a_codec_encodes_replies_and_whole_batches_and_what_it_makes_too_large_is_replaced() {
    use wire::{intent::Kind, reply_intent::Kind as Reply};
    let mut node = Node::start().await;
    let client = Client::builder().endpoints(&[&node.address]);
    let client = client.codec(Inverted).connect().await.unwrap();
    let worker = Worker::new(&client, "shop").workflow(ORDER, echo);
    let running = RunningWorker::start(worker.step(CHARGE, async |cx, _| count(cx, 1).await));
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(drive("order-1", 4)));
    let first = stream.advance().await;
    let second = deliver(&mut stream, &first, "a secret").await;
    let kinds: Vec<Kind> = second
        .intents
        .iter()
        .filter_map(|one| one.kind.clone())
        .collect();
    let [Kind::Emit(emit), Kind::Reply(reply), Kind::Receive(_)] = &kinds[..] else {
        panic!("{kinds:?}");
    };
    assert_eq!(emit.pieces, inverted(r#"["secret"]"#));
    assert_eq!(reply.kind, Some(Reply::Value(inverted(r#""a secret""#))));

    // Both have exactly the largest size before the codec, and go into an Advance each.
    let third = deliver(&mut stream, &second, &"x".repeat(256 * 1024 - 2)).await;
    stream.answer_advance(&third, AdvanceOutcome::GoesOn, vec![]);
    let fourth = stream.advance().await;
    assert!(matches!(third.intents[0].kind, Some(Kind::Record(_))));
    assert_eq!(third.warnings[0].left_out, "stream words");
    let Some(Kind::Reply(wire::ReplyIntent {
        kind: Some(Reply::Refusal(refusal)),
        ..
    })) = &fourth.intents[0].kind
    else {
        panic!("the reply is not refused");
    };
    assert_eq!(refusal.code, "REPLY_TOO_LARGE");
    assert_eq!(fourth.warnings[0].left_out, "reply to request echo");
    stream.answer_advance(&fourth, AdvanceOutcome::Suspended, vec![]);

    stream.send(execute("charge", 9, 1));
    let batch = next_batch(&mut stream).await;
    assert_eq!(batch.pieces, inverted("[1]"));
    answer_batch(&stream, &batch, SaveOutcome::Saved);
    last_outcome(running, stream).await;
}
