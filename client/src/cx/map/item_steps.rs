//! `ItemSteps`: a map whose items are branches with a step each, because they have options that only steps can have.

use std::{
    cell::{OnceCell, RefCell},
    mem::take,
    rc::Rc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use futures::FutureExt;
use holdfast_proto::v1::{self, intent};

use super::{of_item, stopped};
use crate::{
    cx::{
        Call, Cx, SettledBranches, WorkflowState, operation::Operation, race, withdrawal::Dropped,
    },
    error::{Cancelled, StepFailed},
    journal::{Digests, OperationKey},
    marks,
    names::Data,
};

pub(super) struct ItemSteps<O> {
    step: String,
    branches: SettledBranches<'static, O, StepFailed>,
    failures_max: usize,
    shared: Rc<Shared>,
}

/// What the items report to their map.
struct Shared {
    state: Rc<WorkflowState>,
    /// Set once the function has undone an item. As in any map, no further one begins then.
    undone: OnceCell<StepFailed>,
    /// The completed items with an undo, until the function gets their outputs. If it never does, they are withdrawn like
    /// the items in progress, so that a map that fails or loses a race leaves nothing standing.
    unread: RefCell<Vec<Dropped>>,
    has_undo: bool,
}

impl<O> Drop for ItemSteps<O> {
    fn drop(&mut self) {
        for item in self.shared.unread.take() {
            self.shared.state.forget(item, false);
        }
    }
}

/// The key of the entry that says in the journal that the items of a map are steps.
fn key_of_note(map: &OperationKey) -> OperationKey {
    OperationKey {
        name: format!("cx.map.{}", map.name),
        ..map.clone()
    }
}

/// Whether a map that is about to start becomes steps. A replay follows the journal, also if the options have changed.
pub(super) fn are_needed(operation: &Operation) -> bool {
    let Some(intent::Kind::Map(v1::MapIntent {
        step: Some(step), ..
    })) = &operation.kind
    else {
        return false;
    };
    let is_plain = step.queue.is_empty()
        && step.undo.is_empty()
        && step.certainty() == v1::Certainty::Unspecified
        && step.heartbeat_ms == 0
        && !step.movable;
    let Operation { state, key, .. } = operation;
    !state.is_recorded(key) && (!is_plain || state.is_recorded(&key_of_note(key)))
}

/// The step for one item. `options` are those of the map.
fn step_of<I: Data, O: Data>(
    state: &Rc<WorkflowState>,
    options: &v1::StepIntent,
    position: u32,
    input: &[u8],
) -> Call<I, O> {
    let name = &options.step;
    let input: I = marks::read(input).unwrap_or_else(|cause| {
        let what = format_args!("the input of item {position} of step {name} cannot be read again");
        panic!("{what}: {}", state.hide_cause(what, cause.to_string()))
    });
    let mut call = Call::step(Rc::clone(state), name, &input);
    if !options.queue.is_empty() {
        call = call.queue(&options.queue);
    }
    call.change(|step| {
        let mut options = options.clone();
        if options.output_shape.is_empty() {
            options.output_shape = take(&mut step.output_shape);
        }
        *step = v1::StepIntent {
            input: take(&mut step.input),
            queue: take(&mut step.queue),
            ..options
        };
    })
}

impl<O: Data> ItemSteps<O> {
    pub(super) fn new<I: Data>(of: &Operation, map: v1::MapIntent, inputs: Vec<Bytes>) -> Self {
        let state = &of.state;
        let note = intent::Kind::Record(inputs.len().to_string().into());
        state.entry_of(&key_of_note(&of.key), Digests::default(), note);

        let options = map.step.unwrap_or_default();
        let shared = Rc::new(Shared {
            state: Rc::clone(state),
            undone: OnceCell::new(),
            unread: RefCell::default(),
            has_undo: !options.undo.is_empty(),
        });
        let steps = (0..).zip(inputs).map(|(position, input)| {
            let step: Call<I, O> = step_of(state, &options, position, &input);
            run_item(step, Rc::clone(&shared))
        });
        let tolerated = if map.settle { map.items } else { 0 };
        let tolerated = map.tolerated.unwrap_or(tolerated);
        let mut branches = Cx(Rc::clone(state))
            .branches(steps)
            .max_in_flight(map.max_in_flight)
            .tolerate(tolerated);
        if let Some(enough) = map.enough {
            branches = branches.enough(enough);
        }
        Self {
            step: options.step,
            branches: branches.settle(),
            failures_max: tolerated as usize,
            shared,
        }
    }
}

async fn run_item<I, O: Data>(mut step: Call<I, O>, shared: Rc<Shared>) -> Result<O, StepFailed> {
    if let Some(failed) = shared.undone.get() {
        return Err(failed.clone());
    }
    let outcome = (&mut step).await;
    match &outcome {
        Ok(_) if shared.has_undo => {
            let entry = step.operation.entry.map(Dropped::operation);
            shared.unread.borrow_mut().extend(entry);
        }
        Err(failed) if failed.code == "UNDONE" && failed.attempts == 0 => {
            shared.undone.get_or_init(|| failed.clone());
        }
        Ok(_) | Err(_) => {}
    }
    outcome
}

/// The outcome of each item that has ended.
type Outcomes<O> = Vec<Option<Result<O, StepFailed>>>;

impl<O> ItemSteps<O> {
    /// The error ends the whole map: its run was cancelled, or its function has undone it.
    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<Result<Outcomes<O>, StepFailed>> {
        let ended = ready!(self.branches.poll_unpin(cx));
        Poll::Ready(match (ended, self.shared.undone.get()) {
            (Err(Cancelled(reason)), _) => Err(StepFailed::new(
                &self.step,
                "CANCELLED".to_owned(),
                reason,
                0,
            )),
            (Ok(_), Some(undone)) => Err(undone.clone()),
            (Ok(outcomes), None) => Ok(outcomes),
        })
    }

    /// The outputs of the items that have succeeded, unless too many have failed.
    pub(super) fn poll_outputs(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Vec<O>, StepFailed>> {
        let (mut outputs, mut failures) = (Vec::new(), Vec::new());
        for (position, outcome) in ready!(self.poll_end(cx))?.into_iter().enumerate() {
            match outcome {
                Some(Ok(output)) => outputs.push(output),
                Some(Err(failed)) => failures.push(of_item(position, failed)),
                None => {}
            }
        }
        let (state, unread) = (&self.shared.state, self.shared.unread.take());
        if failures.len() > self.failures_max {
            state.withdraw(state.next_key(race::NAME), &unread);
            return Poll::Ready(Err(failures.swap_remove(0)));
        }
        Poll::Ready(Ok(outputs))
    }

    /// The output or the failure of each item.
    pub(super) fn poll_outcomes(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Vec<Result<O, StepFailed>>, Cancelled>> {
        let outcomes = ready!(self.poll_end(cx)).map_err(|ended| Cancelled(ended.message))?;
        self.shared.unread.take();
        let outcomes = outcomes.into_iter().enumerate().map(|(position, outcome)| {
            outcome
                .unwrap_or_else(|| Err(stopped(&self.step)))
                .map_err(|failed| of_item(position, failed))
        });
        Poll::Ready(Ok(outcomes.collect()))
    }
}
