//! A driver without a node: the journal is written by hand, or by an earlier driver of the same test.

mod advances;
mod cancellation;
mod children;
mod failures;
mod folds;
mod guests;
mod held;
mod maps;
mod new_versions;
mod races;
mod recorded_values;
mod recovery;
mod replays;
mod undo;
mod waits;
mod wrong_options;

use std::time::Duration;

use futures::FutureExt;
use v1::{attempt_outcome::Kind as StepOutcome, outcome::Kind as EntryOutcome};

use super::*;
use crate::{
    codec::Payloads,
    cx::Cx,
    journal,
    names::{Signal, Step, View},
};

const A: Step<u32, u32> = Step::new("a");
const B: Step<u32, u32> = Step::new("b");
/// A step that the worker has not registered.
const ELSEWHERE: Step<u32, u32> = Step::new("elsewhere");
const GO: Signal<String> = Signal::new("go");
const STAGE: View<String> = View::new("stage");
const RUN: &str = "order-7";

/// A driver of this function, on a worker that has registered all steps but `ELSEWHERE`.
fn driver_of<F, T>(function: F) -> Driver
where
    F: AsyncFnOnce(Cx) -> Result<T, Fail> + 'static,
    T: serde::Serialize + 'static,
{
    driver_with(Payloads::default(), function)
}

fn driver_with<F, T>(payloads: Payloads, function: F) -> Driver
where
    F: AsyncFnOnce(Cx) -> Result<T, Fail> + 'static,
    T: serde::Serialize + 'static,
{
    let find_step_body = |name: &str, _: Bytes| {
        let body = StepBody::new("pay", |_| async { Ok(Bytes::from_static(b"0")) }.boxed());
        (name != ELSEWHERE.name()).then_some(body)
    };
    let (run, queue) = (RUN.to_owned(), "shop".to_owned());
    let state = WorkflowState::new(run, queue, Box::new(find_step_body));
    let state = Rc::new(state.with_payloads(payloads));
    let cx = Cx(Rc::clone(&state));
    let future = async move {
        let output = function(cx).await?;
        Ok(serde_json::to_vec(&output).unwrap().into())
    };
    Driver::new(state, Box::pin(future))
}

/// Starts a run with an empty journal, and returns its first Advance.
fn start(driver: &mut Driver) -> v1::Advance {
    sent(driver.drive(drive(vec![], vec![])))
}

/// Replays this journal with a new driver, and returns its first Advance.
fn replay<F, T>(function: F, rows: Vec<v1::JournalRow>) -> v1::Advance
where
    F: AsyncFnOnce(Cx) -> Result<T, Fail> + 'static,
    T: serde::Serialize + 'static,
{
    sent(driver_of(function).drive(drive(rows, vec![])))
}

fn next_advance(driver: &mut Driver) -> v1::Advance {
    let advance = driver.next_advance();
    Arc::unwrap_or_clone(advance.expect("there is something to report"))
}

fn sent(actions: Actions) -> v1::Advance {
    let advance = actions.advance;
    Arc::unwrap_or_clone(advance.expect("there is something to report"))
}

fn drive(rows: Vec<v1::JournalRow>, grants: Vec<v1::Grant>) -> v1::Drive {
    let delivery = rows.iter().map(|row| row.delivery).max().unwrap_or(0);
    v1::Drive {
        run: RUN.to_owned(),
        fence: 1,
        rows,
        grants,
        delivery,
        ..Default::default()
    }
}

fn news(deliveries: Vec<v1::JournalRow>, grants: Vec<v1::Grant>) -> v1::News {
    v1::News {
        run: RUN.to_owned(),
        fence: 1,
        deliveries,
        grants,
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

fn result(entry: u32, fence: u64, kind: StepOutcome) -> v1::StepResult {
    result_of(&grant(entry, fence), kind)
}

fn done(entry: u32, fence: u64, json: &str) -> v1::StepResult {
    result(entry, fence, StepOutcome::Done(json.to_owned().into()))
}

fn stopped(entry: u32, fence: u64) -> v1::StepResult {
    result(entry, fence, StepOutcome::Stopped(v1::Empty {}))
}

fn outcome(entry: u32, kind: EntryOutcome) -> v1::Outcome {
    v1::Outcome {
        entry,
        kind: Some(kind),
    }
}

fn json_outcome(entry: u32, json: &'static str) -> v1::Outcome {
    outcome(entry, EntryOutcome::Done(json.into()))
}

fn delivery(number: u32, outcomes: Vec<v1::Outcome>) -> v1::JournalRow {
    v1::JournalRow {
        delivery: number,
        outcomes,
        ..Default::default()
    }
}

fn cancellation(number: u32) -> v1::JournalRow {
    let cancel = Some(v1::Failure {
        code: "CANCELLED".to_owned(),
        message: "the customer changed her mind".to_owned(),
    });
    v1::JournalRow {
        delivery: number,
        cancel,
        ..Default::default()
    }
}

fn answer(advance: &v1::Advance, outcome: v1::AdvanceOutcome) -> v1::Advanced {
    v1::Advanced {
        run: RUN.to_owned(),
        fence: advance.fence,
        number: advance.number,
        outcome: outcome.into(),
        ..Default::default()
    }
}

fn accepted(advance: &v1::Advance, grants: Vec<v1::Grant>) -> v1::Advanced {
    let answer = answer(advance, v1::AdvanceOutcome::GoesOn);
    v1::Advanced { grants, ..answer }
}

/// The journal row that a node writes for an Advance.
fn row_of(advance: &v1::Advance) -> v1::JournalRow {
    let outcomes = advance.results.iter().filter_map(|result| {
        let output = output_of(result)?.clone();
        Some(outcome(result.entry, EntryOutcome::Done(output)))
    });
    v1::JournalRow {
        seen: Some(advance.delivery),
        outcomes: outcomes.collect(),
        intents: advance.intents.clone(),
        ..Default::default()
    }
}

/// The operations that an Advance requests: kind, name and occurrence.
fn requested(advance: &v1::Advance) -> Vec<String> {
    let describe = |intent: &v1::Intent| {
        let key = intent.key.clone().unwrap();
        let kind = journal::kind_name(intent.kind.as_ref().unwrap());
        format!("{kind} {}#{}", key.name, key.occurrence)
    };
    advance.intents.iter().map(describe).collect()
}

/// The output of a run that this Advance completes.
fn run_output(advance: &v1::Advance) -> String {
    match advance
        .intents
        .last()
        .and_then(|intent| intent.kind.clone())
    {
        Some(intent::Kind::Complete(output)) => String::from_utf8(output.to_vec()).unwrap(),
        other => panic!("{other:?} does not complete the run"),
    }
}

/// The failure of a run that this Advance ends.
fn run_failure(advance: &v1::Advance) -> v1::Failure {
    match advance
        .intents
        .last()
        .and_then(|intent| intent.kind.clone())
    {
        Some(intent::Kind::Fail(failure)) => failure,
        other => panic!("{other:?} does not fail the run"),
    }
}

fn panic_message(advance: &v1::Advance) -> String {
    advance
        .panicked
        .clone()
        .expect("it reports a panic")
        .message
}

fn divergence(advance: &v1::Advance) -> v1::Diverged {
    advance.diverged.clone().expect("it reports a divergence")
}

fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part} is not in: {text}");
    }
}

/// Two steps, one after the other.
async fn two_steps(cx: Cx) -> Result<u32, Fail> {
    let a = cx.step(A, 1).await?;
    Ok(a + cx.step(B, a).await?)
}
