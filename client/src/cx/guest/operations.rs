//! Turns the steps, maps, child runs, timers and undos that a guest requests into operations.

use std::{rc::Rc, sync::Arc};

use futures::FutureExt;
use holdfast_proto::{shape::Shape, v1};
use serde::{Deserialize, Serialize};

use super::{
    Open, Remote,
    messages::{Failure, Outcome},
};
use crate::{
    cx::{Call, Child, Cx, GiveUp, MapCall, Mark, Retry, WorkflowState, builtin_steps, certainty},
    error::{Cancelled, ChildFailed, StepFailed, details},
    host::{
        steps::Body,
        values::{Ms, Payload, Raw, With},
    },
    time::millis,
};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct StepRequest {
    name: String,
    input: Payload,
    /// The guest has a closure for this operation, and has not registered the step.
    #[serde(default)]
    inline: bool,
    /// Stands for the prompt of a step that calls a model.
    fingerprint: Option<String>,
    /// What the function can read. Only a step for another worker needs it.
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    output: Option<Shape>,
    retry: Option<RetryRequest>,
    timeout_ms: Option<Ms>,
    heartbeat_ms: Option<Ms>,
    #[serde(default)]
    limits: Vec<String>,
    queue: Option<String>,
    undo: Option<String>,
    reconcile: Option<String>,
    key_name: Option<String>,
    #[serde(default)]
    at_most_once: bool,
    #[serde(default)]
    movable: bool,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct MapRequest {
    name: String,
    items: Vec<Payload>,
    retry: Option<RetryRequest>,
    timeout_ms: Option<Ms>,
    #[serde(default)]
    limits: Vec<String>,
    /// What the function can read. Only items for other workers need it.
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    output: Option<Shape>,
    heartbeat_ms: Option<Ms>,
    queue: Option<String>,
    undo: Option<String>,
    reconcile: Option<String>,
    #[serde(default)]
    at_most_once: bool,
    #[serde(default)]
    movable: bool,
    max_in_flight: Option<u32>,
    enough: Option<u32>,
    tolerate: Option<u32>,
    #[serde(default)]
    settle: bool,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct ChildRequest {
    workflow: String,
    input: Payload,
    id: Option<String>,
    timeout_ms: Option<Ms>,
    retry: Option<RetryRequest>,
    #[serde(default)]
    detached: bool,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct RetryRequest {
    #[serde(default)]
    never: bool,
    delay_ms: Option<Ms>,
    factor: Option<f64>,
    cap_ms: Option<Ms>,
    #[serde(default)]
    without_jitter: bool,
    max_attempts: Option<u32>,
    give_up_after_ms: Option<Ms>,
    then: Option<GiveUp>,
}

impl RetryRequest {
    fn policy(self) -> Retry {
        let first = match self.delay_ms {
            _ if self.never => Retry::never(),
            Some(delay) => Retry::exponential(delay.into()),
            None => Retry::default(),
        };
        first
            .with(self.factor, Retry::factor)
            .with_ms(self.cap_ms, Retry::cap)
            .with_if(self.without_jitter, Retry::without_jitter)
            .with(self.max_attempts, Retry::max_attempts)
            .with_ms(self.give_up_after_ms, Retry::give_up_after)
            .with(self.then, Retry::then)
    }
}

impl StepRequest {
    pub(super) fn open(self, state: &Rc<WorkflowState>, remote: &Arc<Remote>, op: u64) -> Open {
        let mut call: Call<Raw, Raw> = Call::step(Rc::clone(state), &self.name, &self.input.0);
        if let Some(fingerprint) = self.fingerprint {
            state.convert(|| state.compare_prompt(&call.operation.key, fingerprint));
        }
        if self.inline {
            let closure = Arc::new((Arc::clone(remote), self.input));
            call = call.with_closure(move |cx| {
                let closure = Arc::clone(&closure);
                async move {
                    let (remote, input) = &*closure;
                    let function = remote.id;
                    let body = Body::Closure { function, op };
                    remote.host.execute(body, input.0.get(), cx).await
                }
            });
        }
        let call = call
            .with(self.retry.map(RetryRequest::policy), Call::retry)
            .with_ms(self.timeout_ms, Call::timeout)
            .with_ms(self.heartbeat_ms, Call::heartbeat)
            .with_each(self.limits, Call::limit)
            .with(self.queue.as_deref(), Call::queue)
            .with(self.key_name, Call::key_name)
            .with_if(self.movable, Call::movable)
            .with_if(self.at_most_once, Call::at_most_once);
        open(call.change(|step| {
            set_typed_options(state, step, self.output, self.undo, self.reconcile);
        }))
    }
}

/// Sets the options that have types in Rust.
fn set_typed_options(
    state: &WorkflowState,
    step: &mut v1::StepIntent,
    output: Option<Shape>,
    undo: Option<String>,
    probe: Option<String>,
) {
    step.output_shape = output.map_or_default(|shape| shape.text());
    step.undo = undo.unwrap_or_default();
    if let Some(probe) = probe {
        certainty::set(state, step, v1::Certainty::Reconcile);
        step.probe = probe;
    }
}

impl MapRequest {
    pub(super) fn open(self, state: &Rc<WorkflowState>) -> Open {
        let items = self.items.into_iter().map(|item| item.0);
        let map = MapCall::<Raw, Raw>::new(Rc::clone(state), &self.name, items)
            .with(self.retry.map(RetryRequest::policy), MapCall::retry)
            .with_ms(self.timeout_ms, MapCall::timeout)
            .with_each(self.limits, MapCall::limit)
            .with(self.max_in_flight, MapCall::max_in_flight)
            .with(self.enough, MapCall::enough)
            .with(self.tolerate, MapCall::tolerate)
            .with(self.queue.as_deref(), MapCall::queue)
            .with_if(self.at_most_once, MapCall::at_most_once)
            .change_step(|step| {
                step.heartbeat_ms = self
                    .heartbeat_ms
                    .map_or(0, |time| millis(time.into()).max(1));
                step.movable = self.movable;
                set_typed_options(state, step, self.output, self.undo, self.reconcile);
            });
        if self.settle {
            open(map.settle())
        } else {
            open(map)
        }
    }
}

impl ChildRequest {
    pub(super) fn open(self, state: &Rc<WorkflowState>) -> Open {
        let child = Child::<Raw>::new(Rc::clone(state), &self.workflow, &self.input.0)
            .with(self.id, Child::id)
            .with_ms(self.timeout_ms, Child::timeout);
        match self.retry {
            _ if self.detached => open(child.detached().map(|started| started.map(raw))),
            Some(retry) => open(child.retry(retry.policy())),
            None => open(child),
        }
    }
}

pub(super) fn signal(
    state: &Rc<WorkflowState>,
    run: String,
    signal: String,
    value: Payload,
) -> Open {
    let value = value.0;
    let message = builtin_steps::Message { run, signal, value };
    open(builtin_steps::signal(Rc::clone(state), &message).map(|sent| sent.map(raw)))
}

pub(super) fn add_undo(state: &Rc<WorkflowState>, undo: &str, input: &Payload) -> Open {
    let call = builtin_steps::add_undo(Rc::clone(state), undo, &input.0);
    open(call.map(|added| added.map(raw)))
}

pub(super) fn sleep(state: &Rc<WorkflowState>, time: Ms) -> Open {
    let timer = Cx(Rc::clone(state)).sleep(time.into());
    open(timer.map(|slept| slept.map(raw)))
}

pub(super) fn sleep_until(state: &Rc<WorkflowState>, time: Ms) -> Open {
    let timer = Cx(Rc::clone(state)).sleep_until(time.into());
    open(timer.map(|slept| slept.map(raw)))
}

pub(super) fn mark(state: &Rc<WorkflowState>) -> Open {
    open(std::future::ready(raw(Cx(Rc::clone(state)).mark())))
}

pub(super) fn undo_to(state: &Rc<WorkflowState>, mark: Mark) -> Open {
    let cx = Cx(Rc::clone(state));
    open(async move { cx.undo_to(mark).await.map(raw) })
}

pub(super) fn open(operation: impl Future<Output: Into<Outcome>> + 'static) -> Open {
    Box::pin(operation.map(|outcome| (outcome.into(), None)))
}

pub(super) fn raw(value: impl Serialize) -> Raw {
    serde_json::value::to_raw_value(&value).expect("texts, numbers and flags are always JSON")
}

impl From<Raw> for Outcome {
    fn from(output: Raw) -> Self {
        Self::Done(Payload(output))
    }
}

impl<T: Into<Outcome>> From<Vec<T>> for Outcome {
    fn from(items: Vec<T>) -> Self {
        Self::Items(items.into_iter().map(T::into).collect())
    }
}

impl<T: Into<Outcome>, E: Into<Failure>> From<Result<T, E>> for Outcome {
    fn from(result: Result<T, E>) -> Self {
        result.map_or_else(|failed| Self::Failed(failed.into()), T::into)
    }
}

impl Failure {
    pub(super) fn new(code: String, message: String) -> Self {
        Self {
            code,
            message,
            ..Self::default()
        }
    }

    /// For a failure that the code of a user has caused.
    fn with_details(code: String, message: &str) -> Self {
        let (text, details) = details::split(message);
        Self {
            details: details.map(str::to_owned),
            ..Self::new(code, text.to_owned())
        }
    }
}

impl From<StepFailed> for Failure {
    fn from(failed: StepFailed) -> Self {
        Self {
            attempts: failed.attempts,
            item: failed.item,
            ..Self::with_details(failed.code, &failed.message)
        }
    }
}

impl From<ChildFailed> for Failure {
    fn from(failed: ChildFailed) -> Self {
        Self {
            run: Some(failed.run),
            ..Self::with_details(failed.code, &failed.message)
        }
    }
}

impl From<Cancelled> for Failure {
    fn from(cancelled: Cancelled) -> Self {
        Self::new("CANCELLED".to_owned(), cancelled.0)
    }
}
