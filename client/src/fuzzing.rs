//! Entry points for the fuzzer: any messages of a node, against a function with every operation.
//!
//! This module is compiled for tests and with the feature `fuzzing` only. A violated promise is a panic.

use std::{rc::Rc, time::Duration};

use bytes::{Buf, Bytes};
use futures::FutureExt;
use holdfast_proto::v1::{self, to_worker::Message as ToWorker};
use prost::Message;

use crate::{
    cx::{Cx, Either, StepBody, WorkflowState},
    error::Fail,
    names::{Signal, Step, View, Workflow},
    worker::driver::{Actions, Driver, DriverState},
};

const A: Step<u32, u32> = Step::new("a");
const B: Step<u32, String> = Step::new("b");
/// A step that this worker has not registered.
const ELSEWHERE: Step<u32, u32> = Step::new("elsewhere");
const SHIP: Workflow<u32, u32> = Workflow::new("ship");
const GO: Signal<u32> = Signal::new("go");
const STAGE: View<u32> = View::new("stage");
/// The size of one command of the cluster. An Advance becomes one command.
const ADVANCE_BYTES_MAX: usize = 1 << 20;

/// Uses every operation, and continues after every error.
async fn function(cx: Cx) -> Result<u32, Fail> {
    let random = cx.random();
    cx.now();
    cx.uuid();
    cx.publish(STAGE, 1);
    let first = cx.step(A, 1).await;
    let wait = cx.wait(GO).timeout(Duration::from_secs(60));
    let (second, slept, signal) =
        futures::join!(cx.step(B, 2), cx.sleep(Duration::from_secs(1)), wait);
    cx.publish(STAGE, 2);
    if slept.is_err() || second.is_err() {
        cx.step(ELSEWHERE, 3).await?;
    }
    let many = cx.join_all((0..3).map(|n| cx.step(A, n))).await;
    if cx.patched("fuzzed") {
        let start = cx.mark();
        let raced = cx.race(cx.step(A, 4), cx.child(SHIP, 8)).await;
        let settled = cx.settle_all([cx.step(A, 5), cx.step(A, 6)]).await;
        if matches!(raced, Either::Left(_)) || settled.iter().any(Result::is_err) {
            cx.undo_to(start).await?;
        }
    }
    let mapped = cx.map(A, 0..3).max_in_flight(2).await;
    if random.is_multiple_of(3) && cx.folded::<u32>().is_none() {
        return cx.fold(1_u32).await;
    }
    Ok(first.unwrap_or(7)
        + signal.ok().flatten().unwrap_or(0) % 9
        + many.map_or(0, |outputs| outputs.iter().sum::<u32>() % 9)
        + mapped.map_or(0, |outputs| outputs.iter().sum::<u32>() % 9)
        + u32::from(random.is_multiple_of(2)))
}

/// Sends messages to a new driver. Each message follows its length.
///
/// # Panics
/// The driver has panicked, or has made an Advance that is too large for a command.
pub fn replay(data: &[u8]) {
    let mut bytes = Bytes::copy_from_slice(data);
    let mut driver = driver();
    while bytes.has_remaining() {
        let Ok(message) = v1::ToWorker::decode_length_delimited(&mut bytes) else {
            return;
        };
        let actions = match message.message {
            Some(ToWorker::Drive(drive)) => driver.drive(drive),
            Some(ToWorker::News(news)) => driver.handle_news(news),
            Some(ToWorker::Advanced(answer)) => driver.handle_advanced(answer),
            _ => return,
        };
        if !perform(&mut driver, actions) {
            return;
        }
    }
}

/// Does what a worker would do: each step ends at once, and its result is sent. Returns whether the driver continues.
fn perform(driver: &mut Driver, mut actions: Actions) -> bool {
    loop {
        if let Some(advance) = &actions.advance {
            check_size(advance);
        }
        if matches!(actions.next, DriverState::Dropped | DriverState::Returned) {
            return false;
        }
        if actions.start.is_empty() {
            return true;
        }
        for (grant, _) in actions.start {
            let kind = v1::attempt_outcome::Kind::Done(Bytes::from_static(b"5"));
            driver.add_result(v1::StepResult {
                entry: grant.entry,
                fence: grant.fence,
                outcome: Some(v1::AttemptOutcome {
                    kind: Some(kind),
                    traceback: String::new(),
                    read_key: false,
                }),
            });
        }
        actions = Actions {
            advance: driver.next_advance(),
            ..Actions::default()
        };
    }
}

/// Only intents are measured. Other parts may repeat what the node has sent, and are as large as it was.
fn check_size(advance: &v1::Advance) {
    assert!(
        advance.intents.len() <= 128,
        "too many intents in an Advance"
    );
    let bytes: usize = advance.intents.iter().map(Message::encoded_len).sum();
    assert!(
        bytes <= ADVANCE_BYTES_MAX,
        "{bytes} bytes of intents in an Advance"
    );
}

fn driver() -> Driver {
    let find_step_body = |name: &str, _: Bytes| {
        let body = StepBody::new("pay", |_| async { Ok(Bytes::from_static(b"5")) }.boxed());
        (name != ELSEWHERE.name()).then_some(body)
    };
    let (run, queue) = ("order-7".to_owned(), "shop".to_owned());
    let state = Rc::new(WorkflowState::new(run, queue, Box::new(find_step_body)));
    let cx = Cx(Rc::clone(&state));
    let future = async move {
        let output = function(cx).await?;
        Ok(output.to_string().into())
    };
    Driver::new(state, Box::pin(future))
}

fn drive(rows: Vec<v1::JournalRow>) -> v1::Drive {
    v1::Drive {
        run: "order-7".to_owned(),
        fence: 1,
        rows,
        ..Default::default()
    }
}

fn grant(entry: u32, fence: u64) -> v1::Grant {
    v1::Grant {
        entry,
        fence,
        attempt: 1,
        ..Default::default()
    }
}

fn advanced(number: u32, outcome: v1::AdvanceOutcome, grants: Vec<v1::Grant>) -> ToWorker {
    ToWorker::Advanced(v1::Advanced {
        run: "order-7".to_owned(),
        fence: 1,
        number,
        outcome: outcome.into(),
        grants,
        ..Default::default()
    })
}

/// Valid sequences of messages, from which the fuzzer starts.
pub fn seeds() -> Vec<Vec<u8>> {
    let first = driver().drive(drive(vec![])).advance.unwrap_or_default();
    let row = v1::JournalRow {
        seen: Some(0),
        intents: first.intents.clone(),
        ..Default::default()
    };
    let fired = |entry| v1::Outcome {
        entry,
        kind: Some(v1::outcome::Kind::Fired(v1::Empty {})),
    };
    let delivery = v1::JournalRow {
        seq: 2,
        delivery: 1,
        outcomes: vec![fired(6), fired(7)],
        ..Default::default()
    };
    let news = ToWorker::News(v1::News {
        run: "order-7".to_owned(),
        fence: 1,
        deliveries: vec![delivery.clone()],
        grants: vec![grant(5, 11)],
    });
    let drive = |rows| ToWorker::Drive(drive(rows));
    let accepted = |number, grants| advanced(number, v1::AdvanceOutcome::GoesOn, grants);
    let started = || accepted(1, vec![grant(4, 10)]);
    let refused = advanced(1, v1::AdvanceOutcome::Refused, vec![]);
    let suspended = advanced(1, v1::AdvanceOutcome::Suspended, vec![]);
    let sequences = [
        vec![drive(vec![])],
        vec![drive(vec![]), started(), accepted(2, vec![])],
        vec![drive(vec![row.clone()]), started()],
        vec![
            drive(vec![row, delivery]),
            news.clone(),
            accepted(1, vec![]),
        ],
        vec![drive(vec![]), news, refused],
        vec![drive(vec![]), suspended],
    ];
    sequences.into_iter().map(encode).collect()
}

fn encode(messages: Vec<ToWorker>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for message in messages {
        let message = v1::ToWorker {
            message: Some(message),
        };
        bytes.extend(message.encode_length_delimited_to_vec());
    }
    bytes
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn damaged_messages_never_panic_a_driver() {
        let seeds = seeds();
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..4_000 {
            let mut messages = seeds[random.random_range(0..seeds.len())].clone();
            for _ in 0..random.random_range(1..=4) {
                let at = random.random_range(0..messages.len());
                match random.random_range(0..4) {
                    0 => messages[at] ^= 1 << random.random_range(0..8_u32),
                    1 => messages[at] = 0xff,
                    2 => messages.insert(at, random.random()),
                    _ => messages.extend_from_within(at..),
                }
                messages.truncate(1 << 14);
            }
            replay(&messages);
        }
    }

    #[test]
    fn numbers_at_their_bounds_are_no_reason_to_panic() {
        let max = u32::MAX;
        let intent = v1::Intent {
            entry: max,
            key: Some(v1::StepKey {
                scope: "0".to_owned(),
                name: "a".to_owned(),
                occurrence: 0,
            }),
            digest: 1,
            kind: Some(v1::intent::Kind::Record(Bytes::new())),
        };
        let row = v1::JournalRow {
            seq: max,
            delivery: max,
            intents: vec![intent],
            ..Default::default()
        };
        let drive = v1::Drive {
            fence: 1,
            advance: max,
            first_seq: max,
            delivery: max,
            rows: vec![row.clone(), row.clone()],
            ..Default::default()
        };
        let news = v1::News {
            fence: 1,
            deliveries: vec![v1::JournalRow { delivery: 1, ..row }],
            ..Default::default()
        };
        replay(&encode(vec![ToWorker::Drive(drive), ToWorker::News(news)]));
    }
}
