//! `RequestCall`: a request that a function sends to another run, and what else concerns entities in `Cx`.

use std::{
    fmt::Display,
    marker::PhantomData,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll},
    time::Duration,
};

use holdfast_proto::v1::{self, intent};
use twox_hash::XxHash3_64;

use super::{
    Call, Cx, WorkflowState, changed_input::InputType, operation::Operation, refused_names,
};
use crate::{
    Data, Handler, Request, StepFailed, Workflow, debug::show_fields, digest, journal::Digests,
    time::millis,
};

/// Ends the wait of two entities that have sent each other a request.
const TIMEOUT_IN_HANDLER: Duration = Duration::from_secs(60);
/// The longest name of a step.
const NAME_BYTES_MAX: usize = 120;

/// What [`Cx::request`] can send: the [`Handler`] of an entity, or the [`Request`] of a workflow that receives it.
pub trait RequestKind {
    /// The state of the entity, or `()` for a workflow.
    type State;
    /// The type of the input.
    type Input: Data;
    /// The type of the reply.
    type Reply: Data;

    #[doc(hidden)]
    fn request_name(&self) -> &'static str;

    #[doc(hidden)]
    fn entity_name(&self) -> Option<&'static str>;
}

impl<S, I: Data, O: Data> RequestKind for Handler<S, I, O> {
    type State = S;
    type Input = I;
    type Reply = O;

    fn request_name(&self) -> &'static str {
        self.name()
    }

    fn entity_name(&self) -> Option<&'static str> {
        Some(self.entity)
    }
}

impl<I: Data, O: Data> RequestKind for Request<I, O> {
    type State = ();
    type Input = I;
    type Reply = O;

    fn request_name(&self) -> &'static str {
        self.name()
    }

    fn entity_name(&self) -> Option<&'static str> {
        None
    }
}

impl Cx {
    /// Sends a request to the entity or the run with this ID, and waits for its reply. No worker is occupied meanwhile.
    ///
    /// At a timeout, a cancellation or a lost race, the request is withdrawn. If it was received already, its real outcome
    /// counts, and so does its [undo](RequestCall::undo).
    ///
    /// ```
    /// # use holdfast::{Cx, Entity, Fail, Handler};
    /// # const ACCOUNT: Entity<u64> = Entity::new("account");
    /// # const WITHDRAW: Handler<u64, u64, u64> = ACCOUNT.handler("withdraw");
    /// # const DEPOSIT: Handler<u64, u64, u64> = ACCOUNT.handler("deposit");
    /// async fn transfer(cx: Cx, (from, to, cents): (String, String, u64)) -> Result<(), Fail> {
    ///     cx.request(&from, WITHDRAW, cents).undo(DEPOSIT).await?;
    ///     cx.request(&to, DEPOSIT, cents).await?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// The code is that of the refusal. It is `TIMED_OUT`, `NOT_FOUND`, `RUN_ENDED` or `REFUSED` if the request was not
    /// received, and `UNANSWERED` if the other run has ended in the middle of it.
    ///
    /// # Panics
    /// The input cannot be recorded, for example because it is larger than 256 KiB.
    pub fn request<K: RequestKind>(
        &self,
        id: &str,
        kind: K,
        input: K::Input,
    ) -> RequestCall<K::State, K::Input, K::Reply> {
        let target = v1::RequestTarget {
            run_id: id.to_owned(),
            workflow: kind.entity_name().unwrap_or_default().to_owned(),
            name: kind.request_name().to_owned(),
            send_after_ms: None,
            only_starts: false,
        };
        RequestCall::new(Rc::clone(&self.0), target, &input)
    }

    /// Starts a workflow together with the reply of this handler, and not after a refusal.
    ///
    /// Nothing happens if a run with this ID and input exists, or has ended. If it has another input, the entity reports a loss.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Workflow};
    /// # const PAYOUT: Workflow<u64, ()> = Workflow::new("payout");
    /// async fn pay_out(cents: &mut u64, cx: Cx, (): ()) -> Result<(), Fail> {
    ///     let id = format!("payout-{}-{}", cx.run_id(), cx.request_id());
    ///     cx.start(PAYOUT, &id, std::mem::take(cents));
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Panics
    /// The function is no handler, the ID is invalid, or the input is larger than 256 KiB.
    pub fn start<I: Data, O>(&self, workflow: Workflow<I, O>, id: &str, input: I) {
        self.start_by_name(workflow.name(), id, &input);
    }

    pub(super) fn start_by_name<I: Data>(&self, workflow: &str, id: &str, input: &I) {
        self.0.with_handler("start", |_| ());
        let target = v1::RequestTarget {
            run_id: id.to_owned(),
            workflow: workflow.to_owned(),
            name: "start".to_owned(),
            send_after_ms: None,
            only_starts: true,
        };
        RequestCall::<(), I, ()>::new(Rc::clone(&self.0), target, input).send();
    }

    /// The ID of the request that this handler has got.
    ///
    /// # Panics
    /// The function is no handler of an entity.
    pub fn request_id(&self) -> String {
        self.0
            .with_handler("request_id", |handler| handler.request_id.clone())
    }

    /// Deletes the state of the entity together with the reply to this request. A later request finds the initial state.
    ///
    /// # Panics
    /// The function is no handler of an entity.
    pub fn end_entity(&self) {
        self.0
            .with_handler("end_entity", |handler| handler.ends_entity = true);
    }
}

/// A request to another run. Await it to get the reply, or [`send`](Self::send) it. See [`Cx::request`].
#[must_use = "a request does nothing until it is awaited or sent"]
pub struct RequestCall<S, I, O> {
    call: Call<I, O>,
    has_own_timeout: bool,
    state: PhantomData<fn() -> S>,
}

show_fields!(RequestCall<S, I, O>, |request| name: request.call.operation.key.name);

impl<S, I: Data, O: Data> RequestCall<S, I, O> {
    pub(super) fn new(state: Rc<WorkflowState>, target: v1::RequestTarget, input: &I) -> Self {
        let name = format!("request.{}", target.name);
        let what = format!("the input of request {}", target.name);
        let input = state.convert(|| {
            let explain = |cause| state.explain_unrecordable(format_args!("{what}"), &cause);
            let input = digest::encode_argument(input).map_err(explain)?;
            state.check_recordable(format_args!("{what}"), &input, digest::VALUE_BYTES_MAX)?;
            state.check_inline(&what, &input.json).map(|()| input)
        });
        let input = input.unwrap_or_else(|why| panic!("{why}"));
        let digests = [
            XxHash3_64::oneshot(target.run_id.as_bytes()).into(),
            Digests::from(&input),
        ];
        let in_handler = state.has_handlers();
        let step = v1::StepIntent {
            step: name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned(),
            input: input.into_sorted_json(),
            timeout_ms: if in_handler {
                millis(TIMEOUT_IN_HANDLER)
            } else {
                0
            },
            request: Some(target),
            ..Default::default()
        };
        let mut operation = Operation::new(state, &name, intent::Kind::Step(step));
        operation.digests = Digests::joined(&digests);
        operation.input_type = Some(InputType::of::<I>());
        Self {
            call: Call::of(operation),
            has_own_timeout: false,
            state: PhantomData,
        }
    }

    pub(super) fn change(mut self, change: impl FnOnce(&mut v1::StepIntent)) -> Self {
        self.call = self.call.change(change);
        self
    }

    /// Withdraws the request if it has not been received after this time. It then fails with the code `TIMED_OUT`.
    ///
    /// The default is a minute in a handler, and no limit in a workflow. A request that is not awaited has no timeout.
    pub fn timeout(mut self, d: Duration) -> Self {
        self.has_own_timeout = true;
        self.change(|step| step.timeout_ms = millis(d).max(1))
    }

    /// Names the request that undoes this one. It goes to the same run with the same input, and only if this one has got a
    /// reply. If it is refused, this run pauses.
    pub fn undo(self, undo: impl RequestKind<State = S, Input = I>) -> Self {
        self.change(|step| undo.request_name().clone_into(&mut step.undo))
    }

    /// Lets the ID of the request follow from this name, as the [key of a step](Call::key_name) does.
    ///
    /// # Panics
    /// The name is empty.
    pub fn key_name(mut self, name: impl Display) -> Self {
        self.call = self.call.key_name(name);
        self
    }

    /// Sends the request, and does not wait. If an entity refuses it, it becomes a dead letter there.
    ///
    /// Requests to one run arrive in their order. Those of a handler leave with its reply, and not after a refusal.
    ///
    /// # Panics
    /// The request has an undo or a timeout, or the ID is invalid.
    pub fn send(self) {
        self.send_after(Duration::ZERO);
    }

    /// Sends the request after this time, also if this run has ended by then. An entity can send one to itself.
    ///
    /// # Panics
    /// As for [`send`](Self::send).
    pub fn send_after(self, delay: Duration) {
        if self.has_own_timeout {
            let Operation { state, key, .. } = &self.call.operation;
            state.refuse_option(format_args!(
                "the timeout of {} has no effect, because the request is only sent; await it, or remove the timeout",
                key.name
            ));
        }
        let request = self.change(|step| {
            assert!(
                step.undo.is_empty(),
                "only a request that is awaited can have an undo"
            );
            step.timeout_ms = 0;
            step.request.get_or_insert_default().send_after_ms = Some(millis(delay));
        });
        let mut operation = request.call.operation;
        let kind = operation.kind.as_ref();
        let kind = kind.expect("the request has not been awaited");
        if let Some(why) = refused_names::refusal(kind) {
            panic!("{why}");
        }
        let state = Rc::clone(&operation.state);
        match operation.kind.take_if(|_| state.has_handlers()) {
            Some(intent::Kind::Step(step)) => {
                state.with_handler("send", |handler| handler.sends.push(step));
            }
            _ => {
                // A replay must notice code that awaits what was only sent.
                operation.digests = Digests::joined(&[operation.digests]);
                operation.entry();
                operation.entry = None; // nothing awaits it, so its drop withdraws nothing
            }
        }
    }
}

impl<I: Data, O: Data> RequestCall<(), I, O> {
    /// Starts the run with this workflow if there is none with its ID. A run that has ended is not started again.
    pub fn start<R>(self, workflow: Workflow<(), R>) -> Self {
        self.change(|step| {
            workflow
                .name()
                .clone_into(&mut step.request.get_or_insert_default().workflow);
        })
    }
}

impl<S, I, O: Data> Future for RequestCall<S, I, O> {
    type Output = Result<O, StepFailed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.call).poll(cx)
    }
}
