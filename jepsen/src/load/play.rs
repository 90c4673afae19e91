//! The workflow of the load, which carries out the actions of a program.
//!
//! A run that gets the result of something else than it has awaited fails with the code [`WRONG_RESULT`], and the
//! checkers find it.

use std::pin::Pin;
use std::time::Duration;

use holdfast::{Cx, Fail, Found, GiveUp, Probe, Retry, Signal, Step, Undo, View, Workflow};
use serde::{Deserialize, Serialize};

use super::program::{Action, Certainty, LIMIT, Program, SIGNALS, StepAction};
use crate::records::WRONG_RESULT;

pub(crate) const PLAY: Workflow<Program, Played> = Workflow::new("play");
/// The same function under another name. `holdfast batch` selects runs by workflow, and must not find those of the
/// load.
pub(crate) const ASIDE: Workflow<Program, Played> = Workflow::new("aside");
/// The same function for runs that a schedule starts.
pub(crate) const TIMED: Workflow<Program, Played> = Workflow::new("timed");
/// The same function in two versions, between which runs move. The second one has a change: see `play_changed`.
pub(crate) const MOVED: Workflow<Program, Played> = Workflow::new("moved");
/// Like the second version of `moved`, but under one version. A worker that was rolled back has the code from before the
/// change.
pub(crate) const PATCHED: Workflow<Program, Played> = Workflow::new("patched");
/// A workflow that is never started, so that one of its two versions can be retired.
pub(crate) const UNUSED: Workflow<(), ()> = Workflow::new("unused");
/// A child run that takes a large input and returns a large output.
pub(super) const CARRY: Workflow<Parcel, Parcel> = Workflow::new("carry");
/// Identifies the program of a run in its journal.
pub(super) const SERIAL: View<u64> = View::new("serial");
pub(super) const ACT: Step<StepAction, u64> = Step::new("act");
pub(super) const FIND: Step<Probe<StepAction>, Found<u64>> = Step::new("find-act");
pub(super) const TAKE_BACK: Step<Undo<StepAction, u64>, ()> = Step::new("take-back");
/// Like `ACT`, with an output of this many bytes.
pub(super) const PACK: Step<(StepAction, u64), Parcel> = Step::new("pack");
pub(super) const UNPACK: Step<Parcel, u64> = Step::new("unpack");
/// The queue of all workers.
pub(super) const QUEUE: &str = "load";
const ITEMS_IN_FLIGHT: u32 = 20;
/// Larger payloads are stored in parts.
const INLINE_BYTES_MAX: u64 = 256 * 1024;

/// The result of a run.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Played {
    pub serial: u64,
}

/// An output that is large enough to be stored in parts.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Parcel {
    pub(super) serial: u64,
    bytes: u64,
    content: String,
}

impl Parcel {
    /// The content follows from the serial, so that a parcel with that of another one is noticed.
    pub(super) fn new(serial: u64, bytes: u64) -> Self {
        let unit = format!("{serial} ");
        let units = usize::try_from(bytes).unwrap_or_default() / unit.len();
        Self {
            serial,
            bytes,
            content: unit.repeat(units),
        }
    }

    pub(super) fn is_intact(&self) -> bool {
        *self == Self::new(self.serial, self.bytes)
    }
}

pub(super) async fn play(cx: Cx, program: Program) -> Result<Played, Fail> {
    cx.publish(SERIAL, program.serial);
    let done: usize = cx.folded().unwrap_or(0);
    for (next, action) in (1_usize..).zip(&program.actions).skip(done) {
        if *action == Action::Fold {
            return cx.fold(next).await;
        }
        run_action(&cx, action).await?;
    }
    Ok(Played {
        serial: program.serial,
    })
}

/// The second version of the workflow `moved`. Runs that had begun with the first one continue without its change.
pub(super) async fn play_changed(cx: Cx, program: Program) -> Result<Played, Fail> {
    if cx.patched("label") {
        cx.set_attribute("changed", true);
    }
    play(cx, program).await
}

/// The code from before that change. The line in the log of the worker proves that a run has met it.
#[expect(clippy::print_stdout, reason = "the output is the log of the worker")]
pub(super) async fn play_unchanged(cx: Cx, program: Program) -> Result<Played, Fail> {
    println!("old code continues a run");
    play(cx, program).await
}

/// Some actions contain others, and only a boxed future can call itself.
fn run_action<'a>(
    cx: &'a Cx,
    action: &'a Action,
) -> Pin<Box<dyn Future<Output = Result<(), Fail>> + 'a>> {
    Box::pin(async move {
        match action {
            Action::Step(step) => run_step(cx, step).await,
            Action::Wait { signal, timeout_ms } => {
                let timeout = Duration::from_millis(*timeout_ms);
                cx.wait(numbered_signal(*signal)).timeout(timeout).await?;
                Ok(())
            }
            Action::Ask { signal, timeout_ms } => {
                let timeout = Duration::from_millis(*timeout_ms);
                let question = cx.wait(numbered_signal(*signal)).ask("Which number?");
                question.timeout(timeout).await?;
                Ok(())
            }
            Action::Sleep { ms } => Ok(cx.sleep(Duration::from_millis(*ms)).await?),
            Action::Parallel { actions } => {
                let actions = actions.iter().map(|action| run_action(cx, action));
                cx.join_all(actions).await?;
                Ok(())
            }
            Action::Settle { actions } => run_and_settle(cx, actions).await,
            Action::Race { actions, next } => run_race(cx, actions, next).await,
            Action::Undo { actions } => run_and_undo(cx, actions).await,
            Action::Child { program, detached } => {
                let child = cx.child(PLAY, program.clone());
                if *detached {
                    child.detached().await?;
                    return Ok(());
                }
                check_serial("a child run", child.await?.serial, program.serial)
            }
            Action::Map { steps } => run_map(cx, steps).await,
            Action::Large { step, bytes } => run_large(cx, step, *bytes).await,
            Action::Fold => Ok(()),
            Action::Fail => Err(Fail::new("PLANNED", "the program fails here")),
        }
    })
}

fn numbered_signal(number: usize) -> Signal<u64> {
    Signal::new(SIGNALS[number % SIGNALS.len()])
}

pub(super) fn retry() -> Retry {
    Retry::exponential(Duration::from_millis(30))
        .cap(Duration::from_millis(500))
        .max_attempts(20)
        .then(GiveUp::Fail)
}

/// Fails the run unless this is the serial of what it has awaited.
fn check_serial(what: &str, serial: u64, expected: u64) -> Result<(), Fail> {
    if serial == expected {
        return Ok(());
    }
    let message = format!("{what} returned serial {serial} instead of {expected}");
    Err(Fail::new(WRONG_RESULT, message))
}

async fn run_step(cx: &Cx, step: &StepAction) -> Result<(), Fail> {
    let mut call = cx.step(ACT, step.clone()).retry(retry());
    if step.is_queued {
        call = call.queue(QUEUE);
    } else if step.is_movable {
        call = call.movable();
    }
    if step.has_undo {
        call = call.undo(TAKE_BACK);
    }
    if step.is_limited {
        call = call.limit(LIMIT);
    }
    call = match step.certainty {
        Certainty::AtLeastOnce => call,
        Certainty::AtMostOnce => call.at_most_once(),
        Certainty::Reconcile => call.reconcile(FIND),
    };
    match call.await {
        Err(failure) if failure.is_cancelled() || !step.may_fail => Err(failure.into()),
        Err(_) => Ok(()),
        Ok(serial) => check_serial("a step", serial, step.serial),
    }
}

/// The next step depends on the winner.
async fn run_race(cx: &Cx, actions: &[Action], next: &[StepAction]) -> Result<(), Fail> {
    let actions = actions.iter().map(|action| run_action(cx, action));
    let (winner, result) = cx.select(actions).await;
    result?;
    run_step(cx, &next[winner]).await
}

async fn run_and_settle(cx: &Cx, actions: &[Action]) -> Result<(), Fail> {
    let actions = actions.iter().map(|action| run_action(cx, action));
    let results = cx.settle_all(actions).await;
    let mut failures = results.into_iter().filter_map(Result::err);
    // A cancelled run has to end, and no other failure matters.
    match failures.find(|failure| ["CANCELLED", WRONG_RESULT].contains(&failure.code.as_str())) {
        Some(failure) => Err(failure),
        None => Ok(()),
    }
}

async fn run_and_undo(cx: &Cx, actions: &[Action]) -> Result<(), Fail> {
    let start = cx.mark();
    for action in actions {
        match run_action(cx, action).await {
            Err(failure) if failure.code == WRONG_RESULT => return Err(failure),
            Err(_) => break, // if the run was cancelled, the undo returns an error as well
            Ok(()) => {}
        }
    }
    Ok(cx.undo_to(start).await?)
}

/// The first failure stops a map with an odd number of items.
async fn run_map(cx: &Cx, steps: &[StepAction]) -> Result<(), Fail> {
    let items = steps.iter().cloned();
    let map = cx.map(ACT, items).max_in_flight(ITEMS_IN_FLIGHT);
    let map = map.retry(retry());
    let outcomes: Vec<Option<u64>> = if steps.len().is_multiple_of(2) {
        let outcomes = map.settle().await?;
        outcomes.into_iter().map(Result::ok).collect()
    } else {
        match map.await {
            Ok(serials) => serials.into_iter().map(Some).collect(),
            Err(failure) if failure.is_cancelled() => return Err(failure.into()),
            Err(failure) if failure.item.is_none() => {
                let message = format!("a map does not name the item that failed: {failure}");
                return Err(Fail::new(WRONG_RESULT, message));
            }
            Err(_) => return Ok(()), // a program may let items fail
        }
    };
    if outcomes.len() != steps.len() {
        let message = format!("a map of {} items has {}", steps.len(), outcomes.len());
        return Err(Fail::new(WRONG_RESULT, message));
    }
    for (step, outcome) in steps.iter().zip(outcomes) {
        let serial = outcome.unwrap_or(step.serial); // a program may let items fail
        check_serial("an item of a map", serial, step.serial)?;
    }
    Ok(())
}

async fn run_large(cx: &Cx, step: &StepAction, bytes: u64) -> Result<(), Fail> {
    let mut parcel = cx.step(PACK, (step.clone(), bytes)).retry(retry()).await?;
    if bytes > INLINE_BYTES_MAX {
        parcel = cx.child(CARRY, parcel).await?;
    }
    let serial = cx.step(UNPACK, parcel).retry(retry()).await?;
    check_serial("a large output", serial, step.serial)
}

/// Returns half of what it gets.
pub(super) async fn carry(_: Cx, parcel: Parcel) -> Result<Parcel, Fail> {
    if !parcel.is_intact() {
        let message = "a child run has received an input that its parent did not send";
        return Err(Fail::new(WRONG_RESULT, message));
    }
    Ok(Parcel::new(parcel.serial, parcel.bytes / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parcel_with_the_content_of_another_one_is_noticed() {
        let parcel = Parcel::new(12, 1_000);
        assert!(parcel.is_intact());
        assert_eq!(parcel.content.len(), 999);
        let other = Parcel {
            serial: 13,
            ..parcel
        };
        assert!(!other.is_intact());
    }
}
