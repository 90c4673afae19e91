//! `Exchange`: the calls with which one request is sent, awaited and withdrawn.
//!
//! Invariant: all of them have the ID of the request, so each can be repeated. If no node answers, the error has this
//! ID.

use std::time::Duration;

use futures::future::BoxFuture;
use holdfast_proto::v1::{self, RequestState, requests_client::RequestsClient};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::Status;
use tonic_types::StatusExt;

use super::{
    long_poll::{POLL_WAIT, pause_after},
    request_error::RequestError,
};
use crate::{
    call::{CallKind, CallPermit, Caller, TRY_WITHIN},
    error::ClientError,
    time::millis,
};

/// How long a caller waits by default. Without a limit, two runs that ask each other would wait forever.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long after the end of its time a caller waits for the node to say that there is no reply yet.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// Stands for longer timeouts, whose ends no clock can show.
const FOREVER: Duration = Duration::from_hours(100 * 365 * 24);

type Outcome<'a> = BoxFuture<'a, Result<v1::RequestStatus, RequestError>>;

/// What a caller waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Until {
    Stored,
    Settled,
}

/// Why a node has refused a call last. Such calls are repeated, so the timeout of the caller would hide the reason.
#[derive(Default)]
struct LastRefusal(Mutex<Option<String>>);

impl LastRefusal {
    fn note(&self, status: &Status) {
        if status.get_details_error_info().is_some() {
            *self.0.lock() = Some(status.message().to_owned());
        }
    }

    fn explain_timeout(&self) -> String {
        match self.0.lock().take() {
            Some(refusal) => format!("a node has refused the call: {refusal}"),
            None => "no node has answered in time".to_owned(),
        }
    }
}

/// A request that no node has confirmed.
pub(super) struct Unsent {
    request: v1::SendRequest,
    /// Its place in the window of the client, if it has waited for one already.
    place: Option<CallPermit>,
}

#[derive(Clone)]
pub(super) struct Exchange {
    pub(super) caller: Caller,
    pub(super) run: String,
    pub(super) id: String,
    /// A request with a start is sent again if its run ends without it, and then reaches the next generation.
    pub(super) with_start: Option<Box<v1::SendRequest>>,
}

impl Exchange {
    /// Sends a request and waits. The default timeout begins once the request has a place in the window, so that the last
    /// ones of very many do not expire unsent.
    pub(super) async fn begin(
        &self,
        request: v1::SendRequest,
        until: Until,
        timeout: Option<Duration>,
    ) -> Result<v1::RequestStatus, RequestError> {
        let mut unsent = Unsent {
            request,
            place: None,
        };
        if timeout.is_none() {
            let place =
                self.caller
                    .take_place(CallKind::Message, &self.run, until == Until::Settled);
            unsent.place = Some(place.await.map_err(|error| self.explain(error))?);
        }
        self.wait(Some(unsent), until, timeout.unwrap_or(DEFAULT_TIMEOUT))
            .await
    }

    /// Sends a request if there is one, and waits up to `timeout`. Returns its state then.
    pub(super) fn wait(
        &self,
        unsent: Option<Unsent>,
        until: Until,
        timeout: Duration,
    ) -> Outcome<'_> {
        Box::pin(async move {
            let end = Instant::now() + timeout.min(FOREVER);
            let refusal = LastRefusal::default();
            let polling = self.poll(unsent, until, end, &refusal);
            // A call that does not wait has as much time as any other. A test cluster always answers.
            let mut status = if timeout.is_zero() || self.caller.is_in_process() {
                polling.await?
            } else {
                let polled = tokio::time::timeout_at(end + ANSWER_WITHIN, polling).await;
                polled.map_err(|_| self.pending(refusal.explain_timeout()))??
            };
            self.caller.payloads().decode(&mut status.reply);
            Ok(status)
        })
    }

    async fn poll(
        &self,
        mut unsent: Option<Unsent>,
        until: Until,
        end: Instant,
        refusal: &LastRefusal,
    ) -> Result<v1::RequestStatus, RequestError> {
        let wait_end = match until {
            Until::Stored => Instant::now(),
            Until::Settled => end,
        };
        loop {
            let began = Instant::now();
            let answer = match &mut unsent {
                Some(unsent) => self.send(unsent, wait_end, refusal).await,
                None => self.get_reply(wait_end, refusal).await,
            };
            match answer {
                Ok(status) => {
                    let has_sent = unsent.take().is_some();
                    if status.state() == RequestState::NotReceived && !has_sent {
                        let request = self.with_start.as_deref().cloned();
                        unsent = request.map(|request| Unsent {
                            request,
                            place: None,
                        });
                    }
                    // A test cluster holds one call for the whole time, which passes on its own clock.
                    let is_over = Instant::now() >= wait_end || self.caller.is_in_process();
                    if unsent.is_none() && (is_over || !is_open(&status)) {
                        return Ok(status);
                    }
                }
                Err(error) if is_silence(&error) && Instant::now() < end => {}
                Err(error) => return Err(self.explain(error)),
            }
            pause_after(began).await;
        }
    }

    /// How long the next call may wait.
    fn time_left(&self, end: Instant) -> Duration {
        let left = end.saturating_duration_since(Instant::now());
        if self.caller.is_in_process() {
            return left;
        }
        left.min(POLL_WAIT)
    }

    /// Rounds up, so that the time is over when the node answers.
    fn wait_ms(&self, end: Instant) -> u64 {
        millis(self.time_left(end) + Duration::from_micros(999))
    }

    async fn send(
        &self,
        unsent: &mut Unsent,
        end: Instant,
        refusal: &LastRefusal,
    ) -> Result<v1::RequestStatus, ClientError> {
        let place = &match unsent.place.take() {
            Some(place) => place,
            None => {
                self.caller
                    .take_place(CallKind::Message, &self.run, end > Instant::now())
                    .await?
            }
        };
        let request = unsent.request.clone();
        let end = || {
            if place.may_wait() {
                end
            } else {
                end.min(Instant::now())
            }
        };
        let send = |channel, mut request: tonic::Request<v1::SendRequest>| {
            request.get_mut().wait_ms = self.wait_ms(end()); // a failover has taken a part of the time
            self.caller.shorten_wait(&mut request.get_mut().wait_ms);
            async move {
                let answer = place
                    .attempt(RequestsClient::new(channel).send(request))
                    .await;
                answer.inspect_err(|status| refusal.note(status))
            }
        };
        let within = TRY_WITHIN + self.time_left(end());
        let run = Some(self.run.as_str());
        let caller = self.caller.waiting(self.wait_ms(end()));
        caller.call_within(run, request, within, send).await
    }

    async fn get_reply(
        &self,
        end: Instant,
        refusal: &LastRefusal,
    ) -> Result<v1::RequestStatus, ClientError> {
        let request = v1::GetReplyRequest {
            run_id: self.run.clone(),
            request_id: self.id.clone(),
            wait_ms: 0,
        };
        let send = |channel, mut request: tonic::Request<v1::GetReplyRequest>| {
            request.get_mut().wait_ms = self.wait_ms(end);
            self.caller.shorten_wait(&mut request.get_mut().wait_ms);
            async move {
                let answer = RequestsClient::new(channel).get_reply(request).await;
                answer.inspect_err(|status| refusal.note(status))
            }
        };
        let within = TRY_WITHIN + self.time_left(end);
        let run = Some(self.run.as_str());
        let caller = self.caller.waiting(self.wait_ms(end));
        caller.call_within(run, request, within, send).await
    }

    pub(super) fn withdraw(&self) -> Outcome<'_> {
        Box::pin(async move {
            let request = v1::WithdrawRequest {
                run_id: self.run.clone(),
                request_id: self.id.clone(),
                try_number: 0,
            };
            let send = |channel, request| async move {
                RequestsClient::new(channel).withdraw(request).await
            };
            let answer = self.caller.call(Some(&self.run), request, send).await;
            let mut status: v1::RequestStatus = answer.map_err(|error| self.explain(error))?;
            self.caller.payloads().decode(&mut status.reply);
            Ok(status)
        })
    }

    fn explain(&self, error: ClientError) -> RequestError {
        if is_silence(&error) {
            return self.pending(format!("no node has answered in time: {error}"));
        }
        error.into()
    }

    fn pending(&self, explanation: String) -> RequestError {
        let id = self.id.clone();
        RequestError::Pending { id, explanation }
    }
}

fn is_open(status: &v1::RequestStatus) -> bool {
    matches!(
        status.state(),
        RequestState::Queued | RequestState::Received
    )
}

/// Whether the call may or may not have taken effect.
fn is_silence(error: &ClientError) -> bool {
    matches!(error, ClientError::Unavailable(_) | ClientError::TimedOut)
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, future::try_join_all};

    use super::*;
    use crate::{call::Authorization, codec::Payloads};

    #[tokio::test(start_paused = true)]
    async fn while_earlier_calls_succeed_only_a_timeout_that_the_program_has_set_runs() {
        let (key, payloads) = (Authorization::default(), Payloads::default());
        let caller = Caller::new(&["127.0.0.1:1"], None, key, payloads).unwrap();
        let places = (0..512).map(|_| caller.take_place(CallKind::Message, "cart", false));
        let places = try_join_all(places).await.unwrap();
        let exchange = Exchange {
            caller,
            run: "cart".to_owned(),
            id: "add".to_owned(),
            with_start: None,
        };
        let begin = |timeout| exchange.begin(v1::SendRequest::default(), Until::Settled, timeout);
        let (mut default, mut set) = (begin(None).boxed(), begin(Some(DEFAULT_TIMEOUT)).boxed());
        let mut has_expired = false;
        for _ in 0..6 {
            assert!((&mut default).now_or_never().is_none());
            has_expired = has_expired || (&mut set).now_or_never().is_some();
            tokio::time::advance(Duration::from_secs(10)).await;
            places[0].attempt(async { Ok(()) }).await.unwrap();
        }
        assert!(has_expired);
    }
}
