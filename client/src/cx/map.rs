//! `MapCall`: one step that the workflow function calls for many items.
//!
//! A map is one operation in the journal. Its items have the entries after that of the map. The node grants them a few
//! at a time, and records their outcomes in groups. A map with options that such items cannot have becomes `ItemSteps`.

mod item_steps;

use std::{
    marker::PhantomData,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use bytes::Bytes;
use holdfast_proto::v1::{self, intent, outcome};

use self::item_steps::ItemSteps;
use super::{
    call::{failure_of, read_output},
    certainty,
    changed_input::InputType,
    in_flight,
    map_items::MapItems,
    operation::Operation,
    retry::Retry,
    state::WorkflowState,
};
use crate::{
    debug::show_fields,
    digest::{self, Encoded},
    error::{Cancelled, StepFailed},
    journal::Digests,
    names::{Data, Found, Probe, Step, Undo},
    time::millis,
};

/// The largest number of items. Nodes have the same limit.
const ITEMS_MAX: usize = 100_000;
const IN_FLIGHT: u32 = 64;
/// The largest number of items in progress. Nodes have the same limit.
const IN_FLIGHT_MAX: u32 = 1_000;

/// A step that is about to run for many items. Await it to start the items and to get their outputs, in the order of
/// the items.
///
/// All items run on the worker that executes the workflow function, which has to register the step. They do not count
/// for its [`slots`](crate::Worker::slots). With an undo, a probe, a queue or
/// [`at_most_once`](Self::at_most_once), each item is a step of its own instead, and costs as much as one.
///
/// ```
/// # use holdfast::{Cx, Fail, Retry, Step};
/// # const RESIZE: Step<String, u64> = Step::new("resize");
/// async fn gallery(cx: Cx, photos: Vec<String>) -> Result<u64, Fail> {
///     let sizes = cx
///         .map(RESIZE, photos)
///         .max_in_flight(200)
///         .retry(Retry::default().max_attempts(5))
///         .await?;
///     Ok(sizes.iter().sum())
/// }
/// ```
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct MapCall<I, O> {
    operation: Operation,
    /// The inputs of all items, until the map has a journal entry.
    inputs: Vec<Bytes>,
    items: u32,
    /// Set from the first poll on if each item is a step of its own.
    steps: Option<ItemSteps<O>>,
    /// Creates them. It is kept here because awaiting a map has no bound on `I`.
    into_steps: fn(&Operation, v1::MapIntent, Vec<Bytes>) -> ItemSteps<O>,
    types: PhantomData<fn(I) -> O>,
}

/// A [`MapCall`] that continues after an item has failed.
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct SettledMapCall<I, O>(MapCall<I, O>);

show_fields!(MapCall<I, O>, |map| step: map.operation.key.name, items: map.items);
show_fields!(SettledMapCall<I, O>, |map| step: map.0.operation.key.name, items: map.0.items);

/// # Panics
/// There are too many items.
fn check_count(step: &str, items: usize) {
    assert!(
        items <= ITEMS_MAX,
        "a map over step {step} has more than {ITEMS_MAX} items; split them over several maps, one after the other"
    );
}

/// # Panics
/// The item cannot be recorded.
fn encode_item<I: Data>(state: &WorkflowState, step: &str, position: usize, item: &I) -> Encoded {
    let what = format_args!("the input of item {position} of step {step}");
    let input = digest::encode_argument(item)
        .unwrap_or_else(|cause| panic!("{}", state.explain_unrecordable(what, &cause)));
    if let Err(why) = state.check_recordable(what, &input, digest::VALUE_BYTES_MAX) {
        panic!("{why}");
    }
    input
}

impl<I: Data, O: Data> MapCall<I, O> {
    /// # Panics
    /// There are too many items, or one of them cannot be recorded. The node then quarantines the run with the text of
    /// the panic.
    pub(super) fn new(
        state: Rc<WorkflowState>,
        name: &str,
        items: impl IntoIterator<Item = I>,
    ) -> Self {
        let key = state.next_key(name);
        let mut items = items.into_iter();
        check_count(name, items.size_hint().0);
        let mut inputs = Vec::new();
        let digests = state.convert(|| {
            let mut digests = Vec::new();
            while let Some(item) = state.call_function(|| items.next()) {
                let position = inputs.len();
                check_count(name, position + 1);
                let input = encode_item(&state, name, position, &item);
                digests.push(Digests::from(&input));
                inputs.push(input.json);
            }
            Digests::joined(&digests)
        });
        let items = u32::try_from(inputs.len()).expect("the number of items was checked");
        let step = v1::StepIntent {
            step: name.to_owned(),
            input: inputs.first().cloned().unwrap_or_default(),
            ..Default::default()
        };
        let map = v1::MapIntent {
            step: Some(step),
            items,
            max_in_flight: IN_FLIGHT,
            ..Default::default()
        };
        let mut operation = Operation::with_key(state, key, intent::Kind::Map(map));
        operation.digests = digests;
        operation.input_type = Some(InputType::of::<I>());
        Self {
            operation,
            inputs,
            items,
            steps: None,
            into_steps: ItemSteps::new::<I>,
            types: PhantomData,
        }
    }

    fn change(mut self, change: impl FnOnce(&mut v1::MapIntent)) -> Self {
        if let Some(intent::Kind::Map(map)) = &mut self.operation.kind {
            change(map);
        }
        self
    }

    pub(super) fn change_step(self, change: impl FnOnce(&mut v1::StepIntent)) -> Self {
        self.change(|map| change(map.step.get_or_insert_default()))
    }

    /// Sets how many items may be in progress at the same time, from 1 to 1,000. The default is 64. A larger number
    /// counts as 1,000.
    ///
    /// # Panics
    /// The number is 0, and there are items.
    #[track_caller]
    pub fn max_in_flight(self, n: u32) -> Self {
        let n = in_flight::at_least_one(&self.operation.state, n, self.items as usize);
        self.change(|map| map.max_in_flight = n.min(IN_FLIGHT_MAX))
    }

    /// Sets the retry policy of each item.
    ///
    /// # Panics
    /// The policy adds attempts or times to [`Retry::never`].
    pub fn retry(self, policy: Retry) -> Self {
        policy.verify(&self.operation.state);
        self.change_step(|step| step.retry = Some(policy.into_policy()))
    }

    /// Limits the duration of one attempt at an item.
    pub fn timeout(self, d: Duration) -> Self {
        self.change_step(|step| step.timeout_ms = millis(d).max(1))
    }

    /// Runs each item under a rate or concurrency limit. If there are several limits, all of them have to admit it.
    pub fn limit(self, name: impl Into<String>) -> Self {
        self.change_step(|step| step.limits.push(name.into()))
    }

    /// Sends each item to the workers of this queue.
    pub fn queue(self, name: &str) -> Self {
        self.change_step(|step| step.queue = name.to_owned())
    }

    /// Gives each item an undo, as [`Call::undo`](crate::Call::undo) does.
    pub fn undo(self, undo: Step<Undo<I, O>, ()>) -> Self {
        self.change_step(|step| step.undo = undo.name().to_owned())
    }

    /// Does not repeat an item whose worker has died, as [`Call::at_most_once`](crate::Call::at_most_once) does.
    ///
    /// # Panics
    /// The step has a [probe](Self::reconcile).
    pub fn at_most_once(self) -> Self {
        let state = Rc::clone(&self.operation.state);
        self.change_step(|step| certainty::set(&state, step, v1::Certainty::AtMostOnce))
    }

    /// Gives each item a probe, as [`Call::reconcile`](crate::Call::reconcile) does.
    ///
    /// # Panics
    /// The step is [at most once](Self::at_most_once).
    pub fn reconcile(self, probe: Step<Probe<I>, Found<O>>) -> Self {
        let state = Rc::clone(&self.operation.state);
        self.change_step(|step| {
            certainty::set(&state, step, v1::Certainty::Reconcile);
            step.probe = probe.name().to_owned();
        })
    }

    /// Ends the map once this many items are done, and returns their outputs. Items in progress are then asked to stop,
    /// and those that complete anyway add their outputs. If there are fewer items, all of them have to succeed.
    ///
    /// The map fails once so many items have failed that this number is out of reach.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// # const QUOTE: Step<String, u64> = Step::new("quote");
    /// async fn cheapest(cx: Cx, carriers: Vec<String>) -> Result<Option<u64>, Fail> {
    ///     let quotes = cx.map(QUOTE, carriers).max_in_flight(5).enough(3).await?;
    ///     Ok(quotes.into_iter().min())
    /// }
    /// ```
    pub fn enough(self, n: u32) -> Self {
        let spare = self.items.saturating_sub(n);
        self.change(|map| map.enough = Some(n)).tolerate(spare)
    }

    /// Goes on until more than this many items have failed. Returns the outputs of the others.
    pub fn tolerate(self, n: u32) -> Self {
        self.change(|map| map.tolerated = Some(n.min(map.tolerated.unwrap_or(n))))
    }

    /// Continues after an item has failed, and returns the outcomes of all items. If [`enough`](Self::enough) or
    /// [`tolerate`](Self::tolerate) ends the map early, the items without an outcome have the code `STOPPED`.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, GiveUp, Retry, Step};
    /// # const MAIL: Step<String, ()> = Step::new("mail");
    /// async fn newsletter(cx: Cx, people: Vec<String>) -> Result<usize, Fail> {
    ///     let policy = Retry::default().max_attempts(3).then(GiveUp::Fail);
    ///     let outcomes = cx.map(MAIL, people).retry(policy).settle().await?;
    ///     Ok(outcomes.iter().filter(|outcome| outcome.is_err()).count())
    /// }
    /// ```
    pub fn settle(self) -> SettledMapCall<I, O> {
        SettledMapCall(self.change(|map| map.settle = true))
    }
}

impl<I, O> MapCall<I, O> {
    /// The steps of the items, if each is one. The first call decides that.
    fn steps(&mut self) -> Option<&mut ItemSteps<O>> {
        if item_steps::are_needed(&self.operation)
            && let Some(intent::Kind::Map(map)) = self.operation.kind.take()
        {
            let inputs = std::mem::take(&mut self.inputs);
            self.steps = Some((self.into_steps)(&self.operation, map, inputs));
        }
        self.steps.as_mut()
    }

    /// Returns the outcome of the map, and those of its items.
    fn poll_items(&mut self, waker: &Waker) -> Poll<(outcome::Kind, Vec<Option<outcome::Kind>>)> {
        if let Some(refusal) = self.operation.poll_refusal() {
            return refusal.map(|failed| (failed.clone(), vec![Some(failed); self.inputs.len()]));
        }
        if !self.operation.has_begun() {
            let limits = match &self.operation.kind {
                Some(intent::Kind::Map(v1::MapIntent {
                    step: Some(step), ..
                })) => step.limits.clone(),
                _ => Vec::new(),
            };
            self.operation.begin(Some(MapItems {
                limits,
                step: self.operation.key.name.clone(),
                inputs: std::mem::take(&mut self.inputs),
            }));
        }
        let kind = ready!(self.operation.poll(waker));
        let Some(map) = self.operation.entry else {
            return Poll::Ready((kind, vec![None; self.items as usize])); // it has ended before it had room
        };
        let mut state = self.operation.state.inner.borrow_mut();
        let first = map.saturating_add(1);
        let entries = first..first.saturating_add(self.items);
        let items = entries.map(|entry| state.operations.take_outcome(entry));
        Poll::Ready((kind, items.collect()))
    }

    fn read_item(&self, position: usize, kind: Option<outcome::Kind>) -> Result<O, StepFailed>
    where
        O: Data,
    {
        let Operation { state, key, .. } = &self.operation;
        let step = &key.name;
        let output = match kind {
            Some(kind) => read_output(state, step, kind),
            None => Err(stopped(step)),
        };
        output.map_err(|failed| of_item(position, failed))
    }
}

/// The failure of an item that has no outcome.
fn stopped(step: &str) -> StepFailed {
    let message = "the map was stopped before this item ended".to_owned();
    StepFailed::new(step, "STOPPED".to_owned(), message, 0)
}

fn of_item(position: usize, failed: StepFailed) -> StepFailed {
    StepFailed {
        message: format!("item {position}: {}", failed.message),
        item: Some(position),
        ..failed
    }
}

impl<I, O: Data> Future for MapCall<I, O> {
    type Output = Result<Vec<O>, StepFailed>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let state = Rc::clone(&self.operation.state);
        state.convert(|| {
            if let Some(steps) = self.steps() {
                return steps.poll_outputs(cx);
            }
            let (kind, items) = ready!(self.poll_items(cx.waker()));
            let is_failure =
                |kind: &Option<outcome::Kind>| matches!(kind, Some(outcome::Kind::Failed(_)));
            Poll::Ready(match (kind, items.iter().position(is_failure)) {
                (outcome::Kind::Done(_), _) => {
                    // Others are there only if the map has tolerated or stopped them.
                    let items = items.into_iter().enumerate();
                    items
                        .filter(|(_, kind)| matches!(kind, Some(outcome::Kind::Done(_))))
                        .map(|(position, kind)| self.read_item(position, kind))
                        .collect()
                }
                (kind, failed) => {
                    let failure = failure_of(&self.operation.key.name, kind);
                    Err(StepFailed {
                        item: failed,
                        ..failure
                    })
                }
            })
        })
    }
}

impl<I, O: Data> Future for SettledMapCall<I, O> {
    type Output = Result<Vec<Result<O, StepFailed>>, Cancelled>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let state = Rc::clone(&self.0.operation.state);
        state.convert(|| {
            if let Some(steps) = self.0.steps() {
                return steps.poll_outcomes(cx);
            }
            let (kind, items) = ready!(self.0.poll_items(cx.waker()));
            if let outcome::Kind::Cancelled(reason) = kind {
                return Poll::Ready(Err(Cancelled(reason.message)));
            }
            let items = items.into_iter().enumerate();
            let outcomes = items.map(|(position, kind)| self.0.read_item(position, kind));
            Poll::Ready(Ok(outcomes.collect()))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::FutureExt;

    use super::*;
    use crate::{
        cx::{StepBody, Stopwatch},
        journal::EventBatch,
    };

    #[test]
    fn a_map_has_no_more_items_in_progress_than_nodes_accept() {
        for (requested, expected) in [(1, 1), (200, 200), (u32::MAX, IN_FLIGHT_MAX)] {
            let no_steps = Box::new(|_: &str, _: Bytes| None);
            let state = WorkflowState::new("album-1".to_owned(), "photos".to_owned(), no_steps);
            let map: MapCall<u32, u32> = MapCall::new(Rc::new(state), "resize", [1, 2, 3]);
            let map = map.max_in_flight(requested);
            let Some(intent::Kind::Map(request)) = &map.operation.kind else {
                panic!("the intent is not a map");
            };
            assert_eq!(request.max_in_flight, expected);
        }
    }

    #[test]
    fn the_step_of_an_item_knows_the_position_of_the_item() {
        let step_body =
            |step: &str, _: Bytes| Some(StepBody::new(step, |_| std::future::pending().boxed()));
        let find = Box::new(step_body);
        let state = WorkflowState::new("album-1".to_owned(), "photos".to_owned(), find);
        let state = Rc::new(state);
        let mut map: MapCall<u32, u32> = MapCall::new(Rc::clone(&state), "resize", [1, 2, 3]);
        assert!((&mut map).now_or_never().is_none(), "nothing is done yet");
        let item_of = |entry| state.step_body(entry).and_then(|body| body.item);
        assert_eq!([1, 3].map(item_of), [Some(0), Some(2)]);
    }

    #[test]
    fn the_stopwatch_of_a_function_is_paused_until_all_outputs_of_a_map_were_read() {
        let resumed = Rc::new(Cell::new(0));
        let counter = Rc::clone(&resumed);
        let no_steps = Box::new(|_: &str, _: Bytes| None);
        let state = WorkflowState::new("album-1".to_owned(), "photos".to_owned(), no_steps);
        let state = Rc::new(state.with_stopwatch(move |change| {
            counter.set(counter.get() + u32::from(change == Stopwatch::Resume));
        }));
        let mut map: MapCall<u32, u32> = MapCall::new(Rc::clone(&state), "resize", [1, 2, 3]);
        assert!((&mut map).now_or_never().is_none(), "nothing is done yet");
        let done = |entry| v1::Outcome {
            entry,
            kind: Some(outcome::Kind::Done("7".into())),
        };
        state.add_events(EventBatch {
            outcomes: [1, 2, 3, 0].map(done).to_vec(), // the map itself is the last one
            cancel: None,
        });
        resumed.set(0);
        assert_eq!(map.now_or_never().unwrap().unwrap(), [7, 7, 7]);
        assert_eq!(resumed.get(), 1);
    }
}
