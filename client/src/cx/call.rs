//! `Call`: a step that the workflow function calls, with its options.

use std::{
    marker::PhantomData,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    rc::Rc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::FutureExt;
use holdfast_proto::v1::{self, intent, outcome};

use super::{
    certainty, changed_input::InputType, operation::Operation, retry::Retry, state::WorkflowState,
    step_body::StepBody,
};
use crate::{
    debug::show_fields,
    digest::{self, LARGE_VALUE_BYTES_MAX},
    error::{self, StepError, StepFailed, StepResult},
    journal::Digests,
    names::{self, Data, Found, Probe, Step, Undo},
    notice, shape,
    step_cx::StepCx,
    time::millis,
};

/// Heartbeats are sent once a second, and one of them may be late.
const HEARTBEAT_MIN: Duration = Duration::from_secs(3);

/// A step that is about to run. Await it to start the step and to get its output.
///
/// ```
/// # use std::time::Duration;
/// # use holdfast::{Cx, Fail, GiveUp, Retry, Step};
/// # const TRANSFER: Step<u64, String> = Step::new("bank-transfer");
/// async fn payout(cx: Cx, cents: u64) -> Result<String, Fail> {
///     let transfer = cx
///         .step(TRANSFER, cents)
///         .at_most_once() // if its worker dies, the run pauses, since the money may have moved
///         .retry(Retry::never().then(GiveUp::Pause));
///     Ok(transfer.await?)
/// }
/// ```
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct Call<I, O> {
    pub(super) operation: Operation,
    types: PhantomData<fn(I) -> O>,
}

show_fields!(Call<I, O>, |call| step: call.operation.key.name);

impl<I: Data, O: Data> Call<I, O> {
    /// # Panics
    /// The input cannot be recorded. The node then quarantines the run with the text of the panic.
    pub(super) fn step(state: Rc<WorkflowState>, name: &str, input: &I) -> Self {
        let key = state.next_key(name);
        let what = format_args!("the input of step {name}");
        let input = state
            .convert(|| digest::encode_argument(input))
            .unwrap_or_else(|cause| panic!("{}", state.explain_unrecordable(what, &cause)));
        // An earlier release may have recorded this input although it loses something. A replay must accept it.
        let checked = if state.is_recorded(&key) {
            digest::check_size_below(what, &input.json, LARGE_VALUE_BYTES_MAX)
        } else {
            state.check_recordable(what, &input, LARGE_VALUE_BYTES_MAX)
        };
        if let Err(why) = checked {
            panic!("{why}");
        }
        let digests = Digests::from(&input);
        let step_body = (state.find_step_body)(name, input.json.clone());
        let is_local = step_body.is_some();
        // A step that this worker has not registered can run on any worker of the same queue.
        let queue = if is_local {
            String::new()
        } else {
            state.queue.clone()
        };
        let step = v1::StepIntent {
            step: name.to_owned(),
            queue,
            input: input.json,
            ..Default::default()
        };
        let mut operation = Operation::with_key(state, key, intent::Kind::Step(step));
        operation.digests = digests;
        operation.input_type = Some(InputType::of::<I>());
        operation.step_body = step_body;
        let call = Self {
            operation,
            types: PhantomData,
        };
        if is_local {
            call
        } else {
            call.with_output_shape()
        }
    }

    pub(super) fn of(operation: Operation) -> Self {
        Self {
            operation,
            types: PhantomData,
        }
    }

    /// Makes the step an inline one.
    pub(super) fn with_closure<F, Fut>(mut self, body: F) -> Self
    where
        F: Fn(StepCx) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = StepResult<O>> + Send + 'static,
    {
        let name = self.operation.key.name.as_str();
        assert!(
            names::is_valid_name(name),
            "cx.run cannot name a step {name:?}: {}",
            names::NAME_RULE
        );
        self.operation.step_body = Some(StepBody::new(name, move |cx| {
            let body = body(cx);
            async move { encode_output(&body.await?) }.boxed()
        }));
        self.into_inline()
    }

    /// Lets only the worker that executes the workflow function execute the step.
    pub(super) fn into_inline(self) -> Self {
        self.change(|step| {
            step.inline = true;
            step.queue.clear();
            step.output_shape.clear();
        })
    }

    /// Describes the output of another worker, which may have another type. Nodes refuse what this function cannot
    /// read.
    fn with_output_shape(self) -> Self {
        let Operation { state, key, .. } = &self.operation;
        if state.is_recorded(key) {
            return self; // the journal has the description
        }
        self.change(|step| step.output_shape = shape::text_of::<O>())
    }

    pub(super) fn change(mut self, change: impl FnOnce(&mut v1::StepIntent)) -> Self {
        if let Some(intent::Kind::Step(step)) = &mut self.operation.kind {
            change(step);
        }
        self
    }

    /// Sets the retry policy.
    ///
    /// # Panics
    /// The policy adds attempts or times to [`Retry::never`].
    pub fn retry(self, policy: Retry) -> Self {
        policy.verify(&self.operation.state);
        self.change(|step| step.retry = Some(policy.into_policy()))
    }

    /// Limits the duration of one attempt. An attempt that takes longer is stopped, and the step is retried by its
    /// policy.
    pub fn timeout(self, d: Duration) -> Self {
        self.change(|step| step.timeout_ms = millis(d).max(1))
    }

    /// Retries the step if an attempt sends no [`heartbeat`](StepCx::heartbeat) for this long.
    ///
    /// Heartbeats are sent at most once a second, so use 3 s or more.
    pub fn heartbeat(self, d: Duration) -> Self {
        self.change(|step| {
            if d < HEARTBEAT_MIN {
                notice::warning_once(&format!(
                    "step {} has a heartbeat of less than 3 s, but heartbeats are sent at most once a second, so an attempt that works may be stopped and repeated; give it 3 s or more",
                    step.step
                ));
            }
            step.heartbeat_ms = millis(d).max(1);
        })
    }

    /// Runs the step under a rate or concurrency limit. If a step has several limits, all of them have to admit it.
    ///
    /// The name can have a key, such as `stripe:acct_42`. One declaration, such as that of `stripe:*`, then gives each
    /// key a limit of its own.
    ///
    /// The name of a limit or a queue is any printable text of up to 200 bytes. With another one, the step fails with the
    /// code `NAME_INVALID`.
    pub fn limit(self, name: impl Into<String>) -> Self {
        self.change(|step| step.limits.push(name.into()))
    }

    /// Runs the step on a worker of this queue, instead of the worker that executes the workflow function.
    ///
    /// That worker can be a program in any language. No worker needs to hold the run while it waits for such a step.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// const RESIZE: Step<String, u64> = Step::new("resize"); // registered by a Python program
    /// async fn thumbnail(cx: Cx, photo: String) -> Result<u64, Fail> {
    ///     Ok(cx.step(RESIZE, photo).queue("images").await?)
    /// }
    /// ```
    ///
    /// # Panics
    /// The step is an inline one ([`Cx::run`](crate::Cx::run)), which no other worker has.
    pub fn queue(mut self, name: &str) -> Self {
        self.operation.step_body = None;
        if let Some(intent::Kind::Step(step)) = &self.operation.kind {
            let what = &step.step;
            assert!(
                !step.inline,
                "inline step {what} runs on the worker of its workflow; register it to send it to a queue"
            );
        }
        self.change(|step| step.queue = name.to_owned())
            .with_output_shape()
    }

    /// Lets another worker of the same queue execute the step if the worker of its run has no room for it. So the parallel
    /// steps of one run can use the [capacity](crate::Worker::capacity) of all workers. The step must not need files or
    /// memory that an earlier step has left on its worker.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// const RENDER: Step<u32, String> = Step::new("render");
    /// async fn book(cx: Cx, pages: u32) -> Result<Vec<String>, Fail> {
    ///     let steps = (0..pages).map(|page| cx.step(RENDER, page).movable());
    ///     Ok(futures::future::try_join_all(steps).await?)
    /// }
    /// ```
    ///
    /// # Panics
    /// The step is an inline one ([`Cx::run`](crate::Cx::run)), which no other worker has.
    pub fn movable(self) -> Self {
        let call = self.change(|step| {
            assert!(
                !step.inline,
                "inline step {} runs on the worker of its workflow; register it to make it movable",
                step.step
            );
            step.movable = true;
        });
        call.with_output_shape()
    }

    /// Names the step that undoes this one if the run fails or is cancelled.
    ///
    /// The undo runs if an attempt of this step was ever started, whether it succeeded or not. The one exception is a
    /// step whose probe answered [`Found::Absent`].
    pub fn undo(self, undo: Step<Undo<I, O>, ()>) -> Self {
        self.change(|step| step.undo = undo.name().to_owned())
    }

    /// Lets the [idempotency key](StepCx::idempotency_key) follow from a name in your data, such as the number of a bill.
    ///
    /// The same run ID, step and name then give the same key in any order, also after a restore. Once the step has been undone,
    /// the name gives a new key. It has at most 1,024 bytes, and a codec does not encode it.
    ///
    /// # Panics
    /// The name is empty.
    pub fn key_name(self, name: impl std::fmt::Display) -> Self {
        let name = name.to_string();
        assert!(!name.is_empty(), "the name of a key must not be empty");
        self.change(|step| step.key_name = name)
    }

    /// Does not repeat the step if its worker dies. The run then pauses until a person decides.
    /// With [`GiveUp::Fail`](crate::GiveUp::Fail) or [`GiveUp::Compensate`](crate::GiveUp::Compensate), the step fails
    /// with the code `OUTCOME_UNKNOWN` instead.
    ///
    /// After an error or a timeout, a [retry policy](Self::retry) decides that says how often or when. Without one, the
    /// run pauses after a timeout or a broken connection. Other errors are retried then, so the worker logs a warning.
    ///
    /// # Panics
    /// The step has a [probe](Self::reconcile).
    pub fn at_most_once(self) -> Self {
        let state = Rc::clone(&self.operation.state);
        self.change(|step| certainty::set(&state, step, v1::Certainty::AtMostOnce))
    }

    /// After a failed attempt or the death of its worker, calls this probe to find out whether the step took effect, before
    /// it runs again.
    ///
    /// # Panics
    /// The step is [at most once](Self::at_most_once).
    pub fn reconcile(self, probe: Step<Probe<I>, Found<O>>) -> Self {
        let state = Rc::clone(&self.operation.state);
        self.change(|step| {
            certainty::set(&state, step, v1::Certainty::Reconcile);
            step.probe = probe.name().to_owned();
        })
    }
}

impl<O: Data> Call<(), O> {
    pub(super) fn inline<F, Fut>(state: Rc<WorkflowState>, name: &'static str, body: F) -> Self
    where
        F: Fn(StepCx) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = StepResult<O>> + Send + 'static,
    {
        let step = v1::StepIntent {
            step: name.to_owned(),
            input: Bytes::from_static(b"null"),
            ..Default::default()
        };
        let call = Self {
            operation: Operation::new(state, name, intent::Kind::Step(step)),
            types: PhantomData,
        };
        call.with_closure(body)
    }
}

impl<I, O: Data> Future for Call<I, O> {
    type Output = Result<O, StepFailed>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let operation = &mut self.operation;
        if let Some(intent::Kind::Step(step)) = &operation.kind {
            certainty::warn_of_default_retries(step);
            operation.state.note_key_name(step, operation.digests);
            if let Some(body) = &mut operation.step_body {
                body.pauses_if_unanswered = certainty::has_default_retries(step);
                body.limits = Some(step.limits.clone());
            }
        }
        let refusal = self.operation.poll_refusal();
        let ready = refusal.unwrap_or_else(|| self.operation.poll(cx.waker()));
        let Operation { state, key, .. } = &self.operation;
        ready.map(|kind| read_output(state, &key.name, kind))
    }
}

/// Encodes the output of a step. No error leads to another attempt, because the step has taken effect. The executor
/// checks the size, since a codec may change it.
pub(crate) fn encode_output<O: Data>(output: &O) -> StepResult<Bytes> {
    // Whether an output can be written may depend on its data, for example on the name of a file.
    let written = catch_unwind(AssertUnwindSafe(|| digest::text(output)))
        .map_err(|panic| StepError::Unrecorded(error::panic_text(&*panic)))?;
    let output = written.map_err(|cause| StepError::Unrecorded(cause.to_string()))?;
    match output.loss {
        None => Ok(output.json),
        Some(loss) => Err(StepError::Unrecorded(loss)),
    }
}

pub(super) fn read_output<O: Data>(
    state: &WorkflowState,
    step: &str,
    kind: outcome::Kind,
) -> Result<O, StepFailed> {
    let outcome::Kind::Done(output) = kind else {
        return Err(failure_of(step, kind));
    };
    let read = state.read_output(format_args!("step {step}"), &output);
    read.map_err(|message| StepFailed::new(step, "OUTPUT_TYPE".to_owned(), message, 0))
}

/// Reads the outcome of a step that has no output.
pub(super) fn failure_of(step: &str, kind: outcome::Kind) -> StepFailed {
    match kind {
        outcome::Kind::Failed(failed) => {
            StepFailed::new(step, failed.code, failed.message, failed.attempts)
        }
        outcome::Kind::Cancelled(reason) => StepFailed::new(step, reason.code, reason.message, 0),
        outcome::Kind::Done(_)
        | outcome::Kind::Request(_)
        | outcome::Kind::Fired(_)
        | outcome::Kind::TimedOut(_) => {
            let message = "the journal has no outcome of a step here".to_owned();
            StepFailed::new(step, "INTERNAL".to_owned(), message, 0)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::HashMap, ffi::OsStr, os::unix::ffi::OsStrExt, path::PathBuf};

    use super::*;

    #[test]
    fn an_output_that_json_cannot_represent_is_not_recorded() {
        let price = |price: f64| HashMap::from([("price".to_owned(), Some(price))]);
        assert_eq!(encode_output(&price(1.5)).unwrap(), r#"{"price":1.5}"#);
        let Err(StepError::Unrecorded(why)) = encode_output(&price(f64::NAN)) else {
            panic!("the output is recorded");
        };
        assert!(why.contains("price is NaN"), "{why}");
    }

    #[test]
    fn an_output_that_has_no_json_at_all_is_not_recorded_either() {
        let no_text = PathBuf::from(OsStr::from_bytes(b"caf\xe9.pdf"));
        let Err(StepError::Unrecorded(why)) = encode_output(&no_text) else {
            panic!("the step is repeated or fails");
        };
        assert!(why.contains("UTF-8"), "{why}");
    }

    #[test]
    fn a_step_is_not_repeated_if_the_type_of_its_output_panics() {
        #[derive(serde::Deserialize)]
        struct Sum;
        impl serde::Serialize for Sum {
            fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
                panic!("attempt to add with overflow")
            }
        }
        let Err(StepError::Unrecorded(why)) = encode_output(&Sum) else {
            panic!("the step is repeated or fails");
        };
        assert!(why.contains("with overflow"), "{why}");
    }
}
