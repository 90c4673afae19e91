//! `Start`: a run that is about to be started.
//!
//! Invariant: one `Start` is one call. Its ids are chosen before it is sent, so that the cluster recognizes a
//! repetition.

use std::{
    collections::BTreeSet,
    marker::PhantomData,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use holdfast_proto::v1;
use serde_json::value::RawValue;

use super::{
    payload::encode_large,
    request::{OutgoingRequest, check_input, encode_input},
    result::{RESULT_WAIT, output},
    run::Run,
    runs_service,
    start_overlap::StartOverlap,
};
use crate::{
    attribute::{self, ATTRIBUTES_MAX, Attribute},
    call::{CallFuture, Caller, new_request_id, warn_of_random_id_in_step},
    debug::show_fields,
    digest::Encoded,
    error::{ClientError, RunError},
    names::{Data, Request, Signal},
    notice,
    time::millis,
};

/// What a start does if a run with the same id has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = IfEnded))]
#[serde(rename_all = "snake_case")]
pub enum Ended {
    /// Return the run that has ended. This is the default.
    ReturnResult,
    /// Refuse the start.
    Reject,
    /// Start a new generation of the run.
    NewGeneration,
    /// Start a new generation if the run has failed or timed out. Otherwise return the run that has ended.
    RetryFailed,
}

/// A run that is about to be started. Await it to start the run. See [`Client::start`](crate::Client::start).
///
/// ```no_run
/// # use std::time::Duration;
/// # use holdfast::{Client, ClientError, Workflow};
/// # const ORDER: Workflow<String, String> = Workflow::new("order");
/// # async fn demo(client: Client) -> Result<(), ClientError> {
/// let run = client
///     .start(ORDER, "order-1001", "1001".to_string())
///     .attribute("customer", "ada")
///     .timeout(Duration::from_secs(3 * 86_400))
///     .await?;
/// println!("started {}", run.id());
/// # Ok(()) }
/// ```
#[must_use = "nothing starts until it is awaited"]
pub struct Start<O> {
    caller: Caller,
    request: v1::StartRequest,
    signal_id: Option<String>,
    /// The first reason why the run cannot be started.
    error: Option<ClientError>,
    output: PhantomData<fn() -> O>,
}

show_fields!(Start<O>, |start| workflow: start.request.workflow, id: start.request.run_id);

impl<O> Start<O> {
    pub(super) fn new(caller: &Caller, workflow: &str, run_id: String) -> Self {
        Self {
            caller: caller.clone(),
            request: v1::StartRequest {
                workflow: workflow.to_owned(),
                run_id,
                ..Default::default()
            },
            signal_id: None,
            error: None,
            output: PhantomData,
        }
    }

    pub(super) fn with_input(mut self, input: Result<Encoded, ClientError>) -> Self {
        match input {
            Ok(input) => {
                self.request.input = input.json;
                self.request.digest = input.digest;
                self.request.exact_digest = input.exact.unwrap_or_default();
            }
            Err(error) => self.error = Some(error),
        }
        self
    }

    /// Sets the input as text. The node computes its digests.
    pub(super) fn with_text(mut self, input: Result<Bytes, ClientError>) -> Self {
        match input {
            Ok(input) => self.request.input = input,
            Err(error) => self.error = Some(error),
        }
        self
    }

    #[cfg(feature = "host")]
    pub(crate) fn with_output<T>(self) -> Start<T> {
        Start {
            caller: self.caller,
            request: self.request,
            signal_id: self.signal_id,
            error: self.error,
            output: PhantomData,
        }
    }

    /// Starts the run at this time instead of now.
    pub fn at(mut self, t: SystemTime) -> Self {
        self.request.at_unix_ms = t.duration_since(UNIX_EPOCH).map_or(1, millis);
        self
    }

    /// Limits the duration of the whole run. A run that takes longer is undone, and ends with
    /// [`Status::TimedOut`](crate::Status::TimedOut). A paused run does not time out, and has the whole duration again
    /// once it is resumed.
    pub fn timeout(mut self, d: Duration) -> Self {
        self.request.timeout_ms = millis(d).max(1);
        self
    }

    /// Sets an attribute, by which [`Runs::attribute`](crate::Runs::attribute) finds the run.
    ///
    /// A run has at most eight attributes. A ninth one, and a text that is empty or longer than 200 bytes, is left out,
    /// because a bad label must not stop the run. The run then has a warning, which `holdfast run show` prints.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Workflow};
    /// # const ORDER: Workflow<String, String> = Workflow::new("order");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let start = client.start(ORDER, "order-1001", "1001".to_string());
    /// start.attribute("customer", "ada").attribute("express", true).await?;
    /// # Ok(()) }
    /// ```
    pub fn attribute(mut self, name: &str, value: impl Into<Attribute>) -> Self {
        let value = value.into();
        match value
            .check(name)
            .and_then(|name| self.check_room_for(&name).map(|()| name))
        {
            Ok(name) => self.request.attributes.push(value.into_wire(&name)),
            Err(reason) => {
                let run = &self.request.run_id;
                let left_out = format!("attribute {name}");
                notice::warning(&format!("run {run} starts without {left_out}: {reason}"));
                let warning = v1::Warning { left_out, reason };
                self.request.warnings.push(warning);
            }
        }
        self
    }

    fn check_room_for(&self, name: &str) -> Result<(), String> {
        let attributes = self.request.attributes.iter();
        let names: BTreeSet<&str> = attributes.map(|a| a.name.as_str()).collect();
        if names.len() < ATTRIBUTES_MAX || names.contains(name) {
            return Ok(());
        }
        Err(attribute::too_many())
    }

    /// Lets runs with the same key run one after the other, in the order of their starts.
    ///
    /// The next run begins when the one before it has ended: completed, failed, cancelled or terminated, with all of
    /// its undos. It waits as well while that run retries a step, sleeps, is paused or has lost its worker. See
    /// [`Client::runs`](crate::Client::runs) and `holdfast run explain` for runs that wait. The key is any printable
    /// text of up to 200 bytes.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Workflow};
    /// # const TRANSFER: Workflow<u64, ()> = Workflow::new("transfer");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// client.start(TRANSFER, "transfer-1", 100).serial_key("account-7").await?;
    /// client.start(TRANSFER, "transfer-2", 250).serial_key("account-7").await?; // begins after transfer-1
    /// # Ok(()) }
    /// ```
    pub fn serial_key(mut self, key: impl Into<String>) -> Self {
        self.request.serial_key = Some(key.into());
        self
    }

    /// Sets what the start does if the workflow has an open run with the same [serial key](Start::serial_key).
    ///
    /// The ID of the start then names an event. The call returns the run that has taken it, which has the ID of its first
    /// start, and so does a repeat. Only runs that were started with the same rule are replaced or cancelled. A rule
    /// cannot be combined with a start time, a signal, a request or [`if_ended`](Start::if_ended).
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, StartOverlap, Workflow};
    /// # const SYNC: Workflow<(), ()> = Workflow::new("sync");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let start = client.start(SYNC, "acme~click-4711", ()).serial_key("acme");
    /// let run = start.overlap(StartOverlap::Skip).await?; // may be the sync that is running already
    /// # Ok(()) }
    /// ```
    pub fn overlap(mut self, rule: StartOverlap) -> Self {
        self.request.overlap = rule.into_wire();
        self
    }

    /// Sets the priority of the run, from -100 to 100. The default is 0.
    ///
    /// Its steps get free workers, and places at limits, before those of runs with a lower priority. Work that has
    /// begun is not interrupted. As long as there is enough work of higher priorities, a run of a low one does not
    /// move.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Workflow};
    /// # const IMPORT: Workflow<String, ()> = Workflow::new("import");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// client.start(IMPORT, "import-2019", "archive".to_string()).priority(-10).await?; // after everything that is urgent
    /// # Ok(()) }
    /// ```
    pub fn priority(mut self, priority: i32) -> Self {
        self.request.priority = priority;
        self
    }

    /// Names the customer or team that the run works for, with any printable text of at most 200 bytes.
    ///
    /// Within a priority, tenants take turns at workers and at limits, so the backlog of one does not hold up the others.
    /// All runs without a tenant count as one. The children of the run, and the entities that it creates, inherit it.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Workflow};
    /// # const IMPORT: Workflow<String, ()> = Workflow::new("import");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// client.start(IMPORT, "import-2019", "archive".to_string()).tenant("acme").await?;
    /// # Ok(()) }
    /// ```
    pub fn tenant(mut self, tenant: impl Into<String>) -> Self {
        self.request.tenant = Some(tenant.into());
        self
    }

    /// Makes the run a part of the caller's trace.
    ///
    /// `header` is the `traceparent` header of W3C Trace Context, as
    /// [`StepCx::traceparent`](crate::StepCx::traceparent) or a tracing library returns it. A malformed header is
    /// ignored.
    ///
    /// ```no_run
    /// # use holdfast::{Client, StepCx, StepResult, Workflow};
    /// # const INVOICE: Workflow<String, ()> = Workflow::new("invoice");
    /// async fn bill(cx: StepCx, order: String) -> StepResult<()> {
    ///     let start = cx.app::<Client>().start(INVOICE, format!("invoice-{order}"), order);
    ///     start.traceparent(&cx.traceparent()).await?;
    ///     Ok(())
    /// }
    /// ```
    pub fn traceparent(mut self, header: &str) -> Self {
        header.clone_into(&mut self.request.traceparent);
        self
    }

    /// Sets what happens if a run with the same id has ended.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Ended, Workflow};
    /// # const ORDER: Workflow<String, String> = Workflow::new("order");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// // The payment provider was down yesterday. Failed orders start again, and completed ones do not.
    /// let start = client.start(ORDER, "order-1001", "1001".to_string());
    /// start.if_ended(Ended::RetryFailed).await?;
    /// # Ok(()) }
    /// ```
    pub fn if_ended(mut self, e: Ended) -> Self {
        self.request.if_ended = match e {
            Ended::ReturnResult => v1::IfEnded::ReturnResult,
            Ended::Reject => v1::IfEnded::Reject,
            Ended::NewGeneration => v1::IfEnded::NewGeneration,
            Ended::RetryFailed => v1::IfEnded::RetryFailed,
        }
        .into();
        self
    }

    /// Sets a key for the call. Calls with the same key start one generation, even if the run has ended in between.
    ///
    /// This matters for [`Ended::NewGeneration`] and [`Ended::RetryFailed`]. With each [`Ended`], a call with the same
    /// key but another option, such as another timeout, is refused. By default each call has a key of its own, which it
    /// keeps when the client repeats it.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Ended, Workflow};
    /// # const REPORT: Workflow<String, String> = Workflow::new("report");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let start = client.start(REPORT, "report-ada", "ada".to_string());
    /// start.if_ended(Ended::NewGeneration).under("click-4711").await?; // a second click with this key starts nothing
    /// # Ok(()) }
    /// ```
    pub fn under(mut self, key: impl Into<String>) -> Self {
        self.request.request_id = key.into();
        self
    }

    /// Sends the run a signal together with its start. If the run exists already, it gets the signal as well.
    ///
    /// Use this if the signal may come first, for example from a webhook. A start has at most one signal: the last one
    /// replaces the others.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Signal, Workflow};
    /// # const CART: Workflow<(), ()> = Workflow::new("cart");
    /// # const ADDED: Signal<String> = Signal::new("added");
    /// # async fn demo(client: Client, product: String, event_id: &str) -> Result<(), ClientError> {
    /// let start = client.start(CART, "cart-42", ()).with_signal(ADDED, product);
    /// start.signal_id(event_id).await?; // the webhook may be delivered twice
    /// # Ok(()) }
    /// ```
    pub fn with_signal<T: Data>(self, signal: Signal<T>, value: T) -> Self {
        self.with_named_signal(signal.name(), &value)
    }

    pub(crate) fn with_named_signal(mut self, signal: &str, value: &impl Data) -> Self {
        match encode_large("the signal", value) {
            Ok(value) => {
                self.request.signal = Some(v1::StartSignal {
                    name: signal.to_owned(),
                    signal_id: String::new(), // set by `send`
                    payload: value.into_sorted_json(),
                });
            }
            Err(error) => self.error = self.error.or(Some(error)),
        }
        self
    }

    /// Sets the id of the signal. The run receives signals with the same id only once. By default it is the key of the
    /// call ([`under`](Start::under)), and otherwise each call has a signal id of its own.
    ///
    /// A start with this id, but without a signal, is refused.
    pub fn signal_id(mut self, id: impl Into<String>) -> Self {
        self.signal_id = Some(id.into());
        self
    }

    /// Sends the run a [request](Run::request), and starts it first unless it is open. This addresses an entity, such
    /// as a cart, that may not exist yet.
    ///
    /// The input of the start has at most 256 KiB, and an open run ignores it. With [`Ended::NewGeneration`], a request
    /// that the run has not received at its end starts the next generation, so exactly one of them handles it. The ID
    /// of the request is by default the key of the start ([`under`](Start::under)).
    ///
    /// ```no_run
    /// # use holdfast::{Client, Ended, Request, RequestError, Workflow};
    /// # const CART: Workflow<(), ()> = Workflow::new("cart");
    /// # const ADD: Request<String, usize> = Request::new("add");
    /// # async fn demo(client: Client, click_id: &str) -> Result<(), RequestError> {
    /// let cart = client.start(CART, "cart-7", ()).if_ended(Ended::NewGeneration);
    /// let count = cart.request(ADD, "tea".to_owned()).id(click_id).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Each outcome other than a reply is a variant of [`RequestError`](crate::RequestError). A start that also has a
    /// signal is refused.
    pub fn request<I: Data, R: Data>(self, request: Request<I, R>, input: I) -> OutgoingRequest<R> {
        self.with_request(request.name(), encode_input(&input))
    }

    /// Sends a [request](Start::request) by its name, with JSON text as input and as reply. Use this in tools that do
    /// not know the types.
    pub fn request_text(self, request: &str, input: &str) -> OutgoingRequest<Box<RawValue>> {
        self.with_request(request, check_input(input))
    }

    fn refuse_unused_signal_id(&mut self) {
        if self.signal_id.is_some() && self.request.signal.is_none() {
            let why = format!(
                "a start of workflow {} has the ID of a signal, but no signal; add the signal, or remove the ID",
                self.request.workflow
            );
            // The cause may be a signal that could not be encoded.
            self.error
                .get_or_insert(super::payload::refused("HF3002", why));
        }
    }

    fn with_request<R>(
        mut self,
        name: &str,
        input: Result<Bytes, ClientError>,
    ) -> OutgoingRequest<R> {
        self.refuse_unused_signal_id();
        let mut run = Run::<O>::new(self.caller, self.request.run_id.clone(), None);
        if !self.request.request_id.is_empty() {
            run = run.under(&self.request.request_id);
        }
        let start = self.error.map_or(Ok(self.request), Err);
        run.outgoing_request(name, input).with_start(start)
    }

    /// Starts the run, and returns the reply of the cluster as well: whether the run is new (`created`), and the status
    /// of a run that existed (`status`). The status is unspecified if the call repeats an earlier one
    /// ([`under`](Start::under)), and the run was started again in between.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Status, Workflow};
    /// # const ORDER: Workflow<String, String> = Workflow::new("order");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let (run, reply) = client.start(ORDER, "order-1001", "1001".to_string()).send().await?;
    /// if !reply.created && Status::of(reply.status()) == Status::Failed {
    ///     println!("{} has failed before", run.id());
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns the errors of [`Client::start`](crate::Client::start).
    pub async fn send(mut self) -> Result<(Run<O>, v1::StartReply), ClientError> {
        self.refuse_unused_signal_id();
        let Self {
            caller,
            mut request,
            signal_id,
            error,
            ..
        } = self;
        if let Some(error) = error {
            return Err(error);
        }
        if let Some(signal) = &mut request.signal {
            // A program that repeats a call under its key means the same signal.
            let key = Some(&request.request_id).filter(|key| !key.is_empty());
            signal.signal_id = signal_id.or_else(|| key.cloned()).unwrap_or_else(|| {
                warn_of_random_id_in_step(
                    format_args!("sends signal {}", signal.name),
                    "cx.signal",
                );
                new_request_id()
            });
        }
        if request.request_id.is_empty() && !is_repeatable(request.if_ended()) {
            if request.if_ended() == v1::IfEnded::NewGeneration {
                let what = format_args!("requests a new generation of {}", request.workflow);
                warn_of_random_id_in_step(what, "a detached run");
            }
            request.request_id = new_request_id();
        }
        caller.payloads().encode_start(&mut request)?;
        let mut id = request.run_id.clone();
        let mut reply = runs_service::start(&caller, request).await?;
        if !reply.run_id.is_empty() && reply.run_id != holdfast_proto::names::normalize(&id) {
            id.clone_from(&reply.run_id); // this run has taken the start
        }
        if let Some(run) = &mut reply.run {
            caller.payloads().decode_run(run);
        }
        Ok((Run::new(caller, id, reply.position), reply))
    }
}

/// Whether a start can be repeated without a key, even if the run has ended since the first attempt. With the other
/// choices the cluster would refuse the repetition, or start a second generation.
fn is_repeatable(if_ended: v1::IfEnded) -> bool {
    match if_ended {
        v1::IfEnded::Unspecified | v1::IfEnded::ReturnResult => true,
        v1::IfEnded::Reject | v1::IfEnded::NewGeneration | v1::IfEnded::RetryFailed => false,
    }
}

impl<O: Data> Start<O> {
    /// Starts the run, waits for its end however long it takes, and returns its output. This needs only one call to the
    /// cluster.
    ///
    /// ```no_run
    /// # const ORDER: holdfast::Workflow<String, String> = holdfast::Workflow::new("order");
    /// # async fn demo(client: holdfast::Client) -> Result<(), holdfast::RunError> {
    /// let parcel = client.start(ORDER, "order-1001", "1001".to_string()).result().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns the errors of [`Run::result`], and those of [`Client::start`](crate::Client::start) as `Client`.
    pub async fn result(mut self) -> Result<O, RunError> {
        if is_repeatable(self.request.if_ended()) {
            self.request.wait_ms = millis(RESULT_WAIT);
        }
        let (run, reply) = self.send().await?;
        match reply.run {
            Some(ended) => output(ended),
            None => run.result().await,
        }
    }

    /// Starts the run, and waits until it has ended, or until it is paused or quarantined.
    ///
    /// # Errors
    /// Returns the errors of [`Run::result_unless_held`], and those of [`Client::start`](crate::Client::start) as
    /// `Client`.
    pub async fn result_unless_held(self) -> Result<O, RunError> {
        let (run, _) = self.send().await?;
        run.result_unless_held().await
    }
}

impl<O: 'static> IntoFuture for Start<O> {
    type Output = Result<Run<O>, ClientError>;
    type IntoFuture = CallFuture<Self::Output>;
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.send().await.map(|(run, _)| run) })
    }
}
