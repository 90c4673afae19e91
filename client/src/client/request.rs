//! `OutgoingRequest` and `SentRequest`: a request to a run before and after it is sent.

use std::{marker::PhantomData, time::Duration};

use bytes::Bytes;
use holdfast_proto::v1::{self, RequestState};
use serde_json::value::RawValue;

use super::{
    exchange::{DEFAULT_TIMEOUT, Exchange, Until},
    payload::{check_text_below, encode_below, refused},
    request_error::RequestError,
    run::Run,
};
use crate::{
    call::{CallFuture, Caller, is_own_run, warn_of_random_id_in_step},
    codec::explain,
    debug::show_fields,
    digest::{Encoded, VALUE_BYTES_MAX},
    error::ClientError,
    id::IntoId,
    names::{Data, Request},
};

const INPUT: &str = "the input of the request";

impl<R> Run<R> {
    /// Sends the run a request, and waits for the reply of its function, which gets it from
    /// [`Cx::receive`](crate::Cx::receive).
    ///
    /// The request is stored durably, and is handled once, also if nodes or workers fail. Its input has at most 256
    /// KiB. If the run may not exist yet, use [`Start::request`](crate::Start::request).
    ///
    /// ```no_run
    /// # use holdfast::{Request, RequestError, Run};
    /// # const ADD: Request<String, usize> = Request::new("add");
    /// # async fn demo(cart: Run<()>, click_id: &str) -> Result<(), RequestError> {
    /// let count = cart.request(ADD, "tea".to_owned()).id(click_id).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// A workflow uses [`Cx::request`](crate::Cx::request). A request from a step to its own run is refused, because the
    /// function may be waiting for this very step.
    ///
    /// # Errors
    /// Each outcome other than a reply is a variant of [`RequestError`].
    pub fn request<I: Data, O: Data>(
        &self,
        request: Request<I, O>,
        input: I,
    ) -> OutgoingRequest<O> {
        self.outgoing_request(request.name(), encode_input(&input))
    }

    /// Sends a request by its name, with JSON text as input and as reply. Use this in tools that do not know the types.
    pub fn request_text(&self, request: &str, input: &str) -> OutgoingRequest<Box<RawValue>> {
        self.outgoing_request(request, check_input(input))
    }

    pub(super) fn outgoing_request<O>(
        &self,
        name: &str,
        input: Result<Bytes, ClientError>,
    ) -> OutgoingRequest<O> {
        OutgoingRequest {
            caller: self.caller.clone(),
            request: input.map(|input| v1::SendRequest {
                run_id: self.id.clone(),
                name: name.to_owned(),
                request_id: self.request_id(),
                input,
                ..Default::default()
            }),
            has_random_id: self.request_id.is_none(),
            timeout: None,
            reply: PhantomData,
        }
    }

    /// Returns a handle for a request that was sent with this ID, maybe by another program. This makes no call.
    ///
    /// ```no_run
    /// # use holdfast::{Request, RequestError, Run};
    /// # const ADD: Request<String, usize> = Request::new("add");
    /// # async fn demo(cart: Run<()>) -> Result<(), RequestError> {
    /// let count = cart.sent_request(ADD, "click-4711").reply().await?;
    /// # Ok(()) }
    /// ```
    pub fn sent_request<I, O>(&self, _request: Request<I, O>, id: &str) -> SentRequest<O> {
        self.request_with_id(id)
    }

    /// Returns a handle for a request whose reply is JSON text. Use this in tools that do not know the types.
    pub fn sent_request_text(&self, id: &str) -> SentRequest<Box<RawValue>> {
        self.request_with_id(id)
    }

    fn request_with_id<O>(&self, id: &str) -> SentRequest<O> {
        SentRequest {
            exchange: Exchange {
                caller: self.caller.clone(),
                run: self.id.clone(),
                id: id.to_owned(),
                with_start: None,
            },
            stream_position: None,
            reply: PhantomData,
        }
    }
}

/// Sorts the keys, so that a repeat has the same bytes also after a codec has encoded them.
pub(super) fn encode_input(input: &impl Data) -> Result<Bytes, ClientError> {
    encode_below(INPUT, input, VALUE_BYTES_MAX).map(Encoded::into_sorted_json)
}

pub(super) fn check_input(input: &str) -> Result<Bytes, ClientError> {
    check_text_below(INPUT, input, VALUE_BYTES_MAX)
}

/// A request that is about to be sent. Await it to get the reply. See [`Run::request`].
#[must_use = "nothing is sent until it is awaited"]
pub struct OutgoingRequest<O> {
    caller: Caller,
    /// The message, or why it cannot be sent.
    request: Result<v1::SendRequest, ClientError>,
    has_random_id: bool,
    timeout: Option<Duration>,
    reply: PhantomData<fn() -> O>,
}

show_fields!(OutgoingRequest<O>, |outgoing| name: outgoing.request.as_ref().map(|request| &request.name));

impl<O> OutgoingRequest<O> {
    pub(super) fn with_start(mut self, start: Result<v1::StartRequest, ClientError>) -> Self {
        self.request = self.request.and_then(|request| {
            let start = Some(start?);
            Ok(v1::SendRequest { start, ..request })
        });
        self
    }

    /// Lets the handler of an entity join the caller's trace. See [`Start::traceparent`](crate::Start::traceparent).
    pub fn traceparent(mut self, header: &str) -> Self {
        if let Ok(request) = &mut self.request {
            header.clone_into(&mut request.traceparent);
        }
        self
    }

    /// Lets another kind of entity refuse the request.
    #[cfg(feature = "host")]
    pub(crate) fn for_entity(mut self, entity: String) -> Self {
        if let Ok(request) = &mut self.request {
            request.entity = entity;
        }
        self
    }

    /// Sets the ID of the request. By default each request has an ID of its own.
    ///
    /// The run handles requests with the same ID only once, and each of them gets the same outcome. The cluster
    /// remembers it for 24 hours, or 30 days for an entity, also after a fold, the end of the run or a new generation.
    pub fn id<Kind>(mut self, id: impl IntoId<Kind>) -> Self {
        if let Ok(request) = &mut self.request {
            request.request_id = id.into_id();
        }
        self.has_random_id = false;
        self
    }

    /// Sets how long the caller waits. `Duration::MAX` means no limit. The default is 30 seconds, which begin when the
    /// earlier calls of this client leave room for the request.
    ///
    /// After this time the caller gets [`Pending`](RequestError::Pending), and the request stays.
    pub fn timeout(mut self, d: Duration) -> Self {
        self.timeout = Some(d);
        self
    }

    /// Sends the request, and returns as soon as it is stored.
    ///
    /// ```no_run
    /// # use holdfast::{Request, RequestError, Run};
    /// # const ADD: Request<String, usize> = Request::new("add");
    /// # async fn demo(cart: Run<()>) -> Result<(), RequestError> {
    /// let sent = cart.request(ADD, "tea".to_owned()).send().await?;
    /// println!("request {} is on its way", sent.id());
    /// let count = sent.reply().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `KeyReused`, `Overflow`, `NotFound` or `Client` if the cluster does not accept the request, and
    /// `Pending` if no node answers in time.
    pub async fn send(self) -> Result<SentRequest<O>, RequestError> {
        self.warn_of_random_id_in_step();
        let (exchange, request) = prepare(self.caller, self.request?)?;
        let stored = exchange.begin(request, Until::Stored, self.timeout);
        let stream_position = Some(stored.await?.stream_position);
        Ok(SentRequest {
            exchange,
            stream_position,
            reply: PhantomData,
        })
    }

    /// Sends the request, waits for its outcome, and returns its raw status, whichever state it has. Use this in tools.
    ///
    /// # Errors
    /// Returns the errors of [`send`](Self::send).
    pub async fn status(self) -> Result<v1::RequestStatus, RequestError> {
        self.warn_of_random_id_in_step();
        let (exchange, request) = prepare(self.caller, self.request?)?;
        let settled = exchange.begin(request, Until::Settled, self.timeout);
        settled.await
    }

    fn warn_of_random_id_in_step(&self) {
        if let Ok(v1::SendRequest { name, .. }) = &self.request
            && self.has_random_id
        {
            warn_of_random_id_in_step(format_args!("sends request {name}"), "cx.request");
        }
    }
}

fn prepare(
    caller: Caller,
    mut request: v1::SendRequest,
) -> Result<(Exchange, v1::SendRequest), ClientError> {
    if is_own_run(&request.run_id) {
        let (name, run) = (&request.name, &request.run_id);
        let message = format!(
            "a step of run {run} cannot send request {name} to its own run, whose function may be waiting for the step; return the value from the step instead"
        );
        return Err(refused("HF3002", message));
    }
    let payloads = caller.payloads();
    let encoded = payloads.encode_below(INPUT, &request.input, VALUE_BYTES_MAX);
    if let Some(encoded) = encoded.map_err(|message| refused("HF3001", message))? {
        request.input = encoded;
    }
    if let Some(start) = &mut request.start {
        payloads.encode_start(start)?;
    }
    let exchange = Exchange {
        caller,
        run: request.run_id.clone(),
        id: request.request_id.clone(),
        with_start: request.start.is_some().then(|| Box::new(request.clone())),
    };
    Ok((exchange, request))
}

impl<O: Data> IntoFuture for OutgoingRequest<O> {
    type Output = Result<O, RequestError>;
    type IntoFuture = CallFuture<Self::Output>;
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { reply_of(&self.status().await?) })
    }
}

/// A handle for a request that was sent. [`OutgoingRequest::send`] and [`Run::sent_request`] return one.
///
/// ```no_run
/// # use std::time::Duration;
/// # use holdfast::{RequestError, SentRequest};
/// # async fn demo(sent: SentRequest<usize>) -> Result<(), RequestError> {
/// match sent.reply_within(Duration::from_secs(2)).await {
///     Err(RequestError::Pending { .. }) if sent.withdraw().await? => println!("nothing was added"),
///     Err(RequestError::Pending { .. }) => println!("{} items", sent.reply().await?),
///     other => println!("{} items", other?),
/// }
/// # Ok(()) }
/// ```
pub struct SentRequest<O> {
    exchange: Exchange,
    /// `None` if this handle has not sent the request.
    stream_position: Option<String>,
    reply: PhantomData<fn() -> O>,
}

show_fields!(SentRequest<O>, |sent| run: sent.exchange.run, id: sent.exchange.id);

// A derived `Clone` would require that the reply is `Clone` as well.
impl<O> Clone for SentRequest<O> {
    fn clone(&self) -> Self {
        Self {
            exchange: self.exchange.clone(),
            stream_position: self.stream_position.clone(),
            reply: PhantomData,
        }
    }
}

impl<O> SentRequest<O> {
    /// The ID of the request.
    pub fn id(&self) -> &str {
        &self.exchange.id
    }

    /// The position in the streams of the run at which the request has arrived. A [reader](crate::Reader::after) gets
    /// everything from there that the run emits in answer to it. This makes no call if this handle has sent the
    /// request.
    ///
    /// # Errors
    /// Returns the errors of [`status_within`](Self::status_within).
    pub async fn stream_position(&self) -> Result<String, RequestError> {
        match &self.stream_position {
            Some(position) => Ok(position.clone()),
            None => Ok(self.status_within(Duration::ZERO).await?.stream_position),
        }
    }

    /// Waits up to this long for the outcome, and returns the raw status, whichever state it has. Use this in tools.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run or request, and `Pending` if no node answers in time.
    pub async fn status_within(&self, d: Duration) -> Result<v1::RequestStatus, RequestError> {
        self.exchange.wait(None, Until::Settled, d).await
    }

    /// Takes the request back. Returns `true` if it is never handled, and `false` if the function has received it
    /// already.
    ///
    /// A request that has not arrived yet is withdrawn as well, so this also settles one that no node has confirmed.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run, and `Pending` if no node answers: repeat the call then.
    pub async fn withdraw(&self) -> Result<bool, RequestError> {
        let state = self.withdraw_with_status().await?.state();
        Ok(matches!(
            state,
            RequestState::Withdrawn | RequestState::NotReceived
        ))
    }

    /// Takes the request back like [`withdraw`](Self::withdraw), and returns its raw status afterwards. Use this in
    /// tools.
    ///
    /// # Errors
    /// Returns the errors of [`withdraw`](Self::withdraw).
    pub async fn withdraw_with_status(&self) -> Result<v1::RequestStatus, RequestError> {
        self.exchange.withdraw().await
    }
}

impl<O: Data> SentRequest<O> {
    /// Waits up to 30 seconds for the reply.
    ///
    /// # Errors
    /// Each outcome other than a reply is a variant of [`RequestError`].
    pub async fn reply(&self) -> Result<O, RequestError> {
        self.reply_within(DEFAULT_TIMEOUT).await
    }

    /// Waits up to this long for the reply. `Duration::MAX` means no limit.
    ///
    /// # Errors
    /// Each outcome other than a reply is a variant of [`RequestError`].
    pub async fn reply_within(&self, d: Duration) -> Result<O, RequestError> {
        reply_of(&self.status_within(d).await?)
    }
}

fn reply_of<O: Data>(status: &v1::RequestStatus) -> Result<O, RequestError> {
    if let Some(error) = RequestError::of(status) {
        return Err(error);
    }
    if status.reply.is_empty() {
        let why = "the function has replied, but this API key may not see payloads";
        return Err(ClientError::NotAllowed(why.to_owned()).into());
    }
    serde_json::from_slice(&status.reply)
        .map_err(|cause| RequestError::BadReply(explain(&status.reply, &cause)))
}
