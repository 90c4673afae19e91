//! What a worker reports about encrypted values of another type, and what it prints.

use holdfast::{Codec, Signal};

use super::*;

const PAYMENT: Workflow<u32, u32> = Workflow::new("payment");
const PAID: Signal<u32> = Signal::new("paid");

async fn payment(cx: Cx, _: u32) -> Result<u32, Fail> {
    Ok(cx.wait(PAID).await?)
}

/// Inverts all bits, in place of an encryption.
struct Inverted;

impl Codec for Inverted {
    fn encode(&self, payload: &[u8]) -> Vec<u8> {
        payload.iter().map(|byte| !byte).collect()
    }
    fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
        Ok(self.encode(encoded))
    }
}

/// An encrypted text, where the worker expects a number.
fn text() -> Vec<u8> {
    [vec![0], Inverted.encode(b"\"secret\"")].concat()
}

/// The outcome of the first operation of a run.
fn text_arrives() -> Vec<wire::Outcome> {
    vec![wire::Outcome {
        entry: 0,
        kind: Some(wire::outcome::Kind::Done(text().into())),
    }]
}

/// Sends the journal of a run whose step has returned the text, and returns what the worker reports.
async fn replay_output(stream: &mut WorkStream) -> wire::Advance {
    stream.send(To::Drive(drive("order-3", 6)));
    let first = stream.advance().await;
    stream.answer_advance(&first, AdvanceOutcome::StaleFence, vec![]);
    let step = wire::JournalRow {
        seen: Some(0),
        intents: first.intents,
        ..Default::default()
    };
    let output = wire::JournalRow {
        seq: 1,
        outcomes: text_arrives(),
        ..Default::default()
    };
    stream.send(To::Drive(wire::Drive {
        rows: vec![step, output],
        ..drive("order-3", 7)
    }));
    stream.advance().await
}

/// Sends the text as a signal, and returns what the worker reports.
async fn deliver_signal(stream: &mut WorkStream) -> wire::Advance {
    stream.send(To::Drive(wire::Drive {
        workflow: "payment".to_owned(),
        ..drive("order-4", 8)
    }));
    let first = stream.advance().await;
    stream.answer_advance(&first, AdvanceOutcome::GoesOn, vec![]);
    let signal = wire::JournalRow {
        delivery: 1,
        outcomes: text_arrives(),
        ..Default::default()
    };
    stream.send(To::News(wire::News {
        run: "order-4".to_owned(),
        fence: 8,
        deliveries: vec![signal],
        ..Default::default()
    }));
    stream.advance().await
}

/// Runs in a process of its own, which has no subscriber for events. The next test starts it.
#[tokio::test]
#[ignore = "started by another test"]
async fn a_worker_that_gets_texts_in_place_of_numbers() {
    let mut node = Node::start().await;
    let builder = Client::builder().endpoints(&[&node.address]);
    let client = builder.codec(Inverted).connect().await.unwrap();
    let worker = worker(&client, async |_, n| Ok(n)).workflow(PAYMENT, payment);
    let running = RunningWorker::start(worker);
    let mut stream = node.attached().await;
    stream.welcome(3);

    stream.send(To::Drive(wire::Drive {
        input: text().into(),
        ..drive("order-1", 5)
    }));
    let of_run = stream.advance().await;
    stream.answer_advance(&of_run, AdvanceOutcome::Finished, vec![]);
    stream.send(To::Execute(wire::Execute {
        run: "order-2".to_owned(),
        step: "charge".to_owned(),
        fence: 9,
        attempt: 1,
        input: text().into(),
        ..Default::default()
    }));
    let of_step = stream.report().await;
    stream.answer_report(&of_step, ReportOutcome::Accepted);
    let of_output = replay_output(&mut stream).await;
    stream.answer_advance(&of_output, AdvanceOutcome::StaleFence, vec![]);
    let of_signal = deliver_signal(&mut stream).await;
    stream.answer_advance(&of_signal, AdvanceOutcome::GoesOn, vec![]);

    let advances = [of_run, of_output, of_signal].map(|advance| format!("{advance:?}"));
    for report in advances.into_iter().chain([format!("{of_step:?}")]) {
        assert!(report.contains("the log of the worker has it"), "{report}");
        assert!(!report.contains("secret"), "{report}");
    }
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[test]
fn only_the_log_of_a_worker_has_a_part_of_an_encrypted_value_that_it_cannot_read() {
    let test = "unreadable_values::a_worker_that_gets_texts_in_place_of_numbers";
    let output = in_own_process(test).output().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{log}");
    for error in [
        "run order-1: its input cannot be read",
        "step charge of run order-2: its input cannot be read",
        "run order-3: step charge: its recorded output is of another type",
        "run order-4 ignores signal paid, because its function cannot read it",
    ] {
        let notice = format!("holdfast: {error}: invalid type: string \"secret\", expected u32");
        assert!(log.contains(&notice), "{log}");
    }
}
