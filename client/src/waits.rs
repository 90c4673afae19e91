//! `Waits`: approvals and questions that wait for a person, and the answers to them.

use std::time::SystemTime;

use bytes::Bytes;
use holdfast_proto::v1::{self, resolve_request, waits_client::WaitsClient};

use crate::{
    call::{CallFuture, Caller},
    client::{Client, check_large_text, encode_large, time_to_send},
    debug::show_fields,
    digest::Encoded,
    error::ClientError,
    names::{Data, Signal},
    status::Status,
    time::from_unix_ms,
};

impl Client {
    /// Lists the approvals and questions that wait for a person, the oldest first.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError};
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let mut waits = client.waits();
    /// while let Some(page) = waits.page().await? {
    ///     page.iter().for_each(|wait| println!("{}: {}", wait.run, wait.question));
    /// }
    /// # Ok(()) }
    /// ```
    pub fn waits(&self) -> Waits {
        Waits {
            caller: self.caller().clone(),
            request: v1::ListWaitsRequest::default(),
            run: None,
            is_done: false,
        }
    }

    /// Answers the wait that has this token. The token is in [`OpenWait::token`], or was created by
    /// [`Wait::token`](crate::Wait::token).
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Signal};
    /// # const PRICE: Signal<u64> = Signal::new("price");
    /// # async fn demo(client: Client, token: &str) -> Result<(), ClientError> {
    /// client.resolve(token, PRICE, 4_200).by("ada").await?;
    /// # Ok(()) }
    /// ```
    pub fn resolve<T: Data>(&self, token: &str, _signal: Signal<T>, value: T) -> Resolve {
        self.answer(
            token,
            encode_large("the answer", &value).map(Encoded::into_sorted_json),
        )
    }

    /// Answers a wait with a JSON value. Use this in tools that do not know the type.
    pub fn resolve_json(&self, token: &str, value: &serde_json::Value) -> Resolve {
        self.answer(
            token,
            encode_large("the answer", value).map(Encoded::into_sorted_json),
        )
    }

    /// Answers a wait with JSON text. The workflow function reads exactly this text, so numbers keep all of their
    /// digits.
    pub fn resolve_text(&self, token: &str, value: &str) -> Resolve {
        self.answer(token, check_large_text("the answer", value))
    }

    /// Approves a wait that accepts a plain yes or no ([`OpenWait::yes_or_no`]), or whose signal has the type `()`.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError};
    /// # async fn demo(client: Client, token: &str) -> Result<(), ClientError> {
    /// client.approve(token).by("ada").await?;
    /// # Ok(()) }
    /// ```
    pub fn approve(&self, token: &str) -> Resolve {
        self.decide(token, true, "")
    }

    /// Rejects a wait that accepts a plain yes or no. The workflow function gets the rejection as its answer, and
    /// decides what happens next. A [fallible](crate::Wait::fallible) wait for another type fails with the code
    /// `REJECTED`.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError};
    /// # async fn demo(client: Client, token: &str) -> Result<(), ClientError> {
    /// client.reject(token, "out of stock").by("ada").await?;
    /// # Ok(()) }
    /// ```
    pub fn reject(&self, token: &str, reason: &str) -> Resolve {
        self.decide(token, false, reason)
    }

    /// Answers a [fallible](crate::Wait::fallible) wait with a failure. The workflow function gets a
    /// [`WaitFailed`](crate::WaitFailed) with this code and this message.
    pub fn reject_with_code(&self, token: &str, code: &str, message: &str) -> Resolve {
        let (code, message) = (code.to_owned(), message.to_owned());
        let failure = resolve_request::Answer::Failure(v1::Failure { code, message });
        Resolve::new(self.caller(), token, Ok(failure))
    }

    /// Shows that the side that will answer a wait is alive, see [`FallibleWait::heartbeat`](crate::FallibleWait::heartbeat).
    /// The call is refused once the wait has ended, so that this side can stop its work.
    pub fn heartbeat(&self, token: &str) -> Resolve {
        let heartbeat = resolve_request::Answer::Heartbeat(v1::Empty {});
        Resolve::new(self.caller(), token, Ok(heartbeat))
    }

    fn decide(&self, token: &str, approved: bool, reason: &str) -> Resolve {
        let reason = reason.to_owned();
        let verdict = v1::Verdict { approved, reason };
        Resolve::new(
            self.caller(),
            token,
            Ok(resolve_request::Answer::Verdict(verdict)),
        )
    }

    fn answer(&self, token: &str, value: Result<Bytes, ClientError>) -> Resolve {
        let answer = value.map(resolve_request::Answer::Payload);
        Resolve::new(self.caller(), token, answer)
    }
}

/// A list of approvals and questions that wait for a person. See [`Client::waits`].
#[must_use = "nothing is listed until a page is requested"]
pub struct Waits {
    caller: Caller,
    request: v1::ListWaitsRequest,
    /// The run whose waits are listed. No run has an empty id, so nothing is listed for that.
    run: Option<String>,
    is_done: bool,
}

show_fields!(Waits, |waits| run: waits.run);

/// An approval or a question that waits for a person.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct OpenWait {
    /// The token that answers the wait once. Empty: only a signal answers it.
    pub token: String,
    /// The id of the run.
    pub run: String,
    /// The name of the workflow.
    pub workflow: String,
    /// The name of the signal.
    pub signal: String,
    /// The question, as the workflow function has asked it.
    pub question: String,
    /// When the wait started.
    pub since: SystemTime,
    /// When the wait times out.
    pub due: Option<SystemTime>,
    /// Whether [`Client::approve`] and [`Client::reject`] can answer the wait.
    pub yes_or_no: bool,
    /// Whether [`Client::reject_with_code`] can answer the wait.
    pub fallible: bool,
    /// A JSON Schema that every answer has to match. Empty: none is known.
    pub shape: String,
}

impl Waits {
    /// Lists only the waits of this run.
    pub fn run(mut self, id: &str) -> Self {
        id.clone_into(&mut self.request.run_id);
        self.run = Some(id.to_owned());
        self
    }

    /// Sets the number of waits on a page. The default is 50, and the maximum is 500.
    pub fn page_size(mut self, n: u32) -> Self {
        self.request.page_size = n;
        self
    }

    /// Returns the next page, and `None` after the last one.
    ///
    /// # Errors
    /// Returns `Unavailable` if no node answers: request the page again then.
    pub async fn page(&mut self) -> Result<Option<Vec<OpenWait>>, ClientError> {
        let page = self.raw_page().await?;
        Ok(page.map(|waits| waits.into_iter().map(open_wait).collect()))
    }

    /// Works like [`page`](Self::page), and returns the raw messages, see [`wire`](crate::wire).
    ///
    /// # Errors
    /// Returns `Unavailable` if no node answers: request the page again then.
    pub async fn raw_page(&mut self) -> Result<Option<Vec<v1::OpenWait>>, ClientError> {
        if self.is_done {
            return Ok(None);
        }
        let send = |channel, request| async move { WaitsClient::new(channel).list(request).await };
        let page = self.caller.call(None, self.request.clone(), send).await?;
        self.is_done = page.next_page_token.is_empty();
        self.request.page_token = page.next_page_token;
        // For an empty ID, the node returns the waits of all runs.
        let run = self.run.as_deref();
        let is_wanted = |wait: &v1::OpenWait| run.is_none_or(|run| wait.run_id == run);
        Ok(Some(page.waits.into_iter().filter(is_wanted).collect()))
    }
}

fn open_wait(wait: v1::OpenWait) -> OpenWait {
    OpenWait {
        token: wait.token,
        run: wait.run_id,
        workflow: wait.workflow,
        signal: wait.signal,
        question: wait.question,
        since: from_unix_ms(wait.since_unix_ms),
        due: (wait.due_unix_ms != 0).then(|| from_unix_ms(wait.due_unix_ms)),
        yes_or_no: wait.yes_or_no,
        fallible: wait.fallible,
        shape: wait.shape,
    }
}

/// An answer that is about to be sent. Await it to send it. The first answer to a wait counts, and sending the same
/// answer again succeeds.
#[must_use = "nothing is answered until it is awaited"]
pub struct Resolve {
    caller: Caller,
    /// The request, or why it cannot be sent.
    request: Result<v1::ResolveRequest, ClientError>,
}

// The token is a secret.
show_fields!(Resolve, |answer| by: answer.request.as_ref().map(|request| &request.by));

impl Resolve {
    fn new(
        caller: &Caller,
        token: &str,
        answer: Result<resolve_request::Answer, ClientError>,
    ) -> Self {
        Self {
            caller: caller.clone(),
            request: answer.map(|answer| v1::ResolveRequest {
                token: token.to_owned(),
                by: String::new(),
                answer: Some(answer),
            }),
        }
    }

    /// Sets who answers. The name is stored with the run.
    pub fn by(mut self, who: impl Into<String>) -> Self {
        if let Ok(request) = &mut self.request {
            request.by = who.into();
        }
        self
    }

    /// Sends the answer, and returns the id of the run and its status afterwards.
    ///
    /// # Errors
    /// Returns `Refused` with the code HF2006 if the wait was answered differently or has ended, `NotFound` if no wait
    /// has this token, and `Unavailable` if no node answers: repeat the call then.
    pub async fn send(self) -> Result<(String, Status), ClientError> {
        let mut request = self.request?;
        let mut bytes = 0;
        // A yes or no is written by the node, and stays plain.
        if let Some(resolve_request::Answer::Payload(payload)) = &mut request.answer {
            self.caller.payloads().encode("the answer", payload)?;
            bytes = payload.len();
        }
        let send =
            |channel, request| async move { WaitsClient::new(channel).resolve(request).await };
        let caller = self.caller.sending(bytes);
        let reply = caller.call_within(None, request, time_to_send(bytes), send);
        let reply = reply.await?;
        let status = Status::of(reply.status());
        Ok((reply.run_id, status))
    }
}

impl IntoFuture for Resolve {
    type Output = Result<(), ClientError>;
    type IntoFuture = CallFuture<Self::Output>;
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.send().await.map(|_| ()) })
    }
}
