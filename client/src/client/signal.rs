//! `Outgoing`: a signal that is about to be sent.

use bytes::Bytes;
use holdfast_proto::v1;

use super::runs_service;
use crate::{
    call::{CallFuture, Caller, warn_of_random_id_in_step},
    debug::show_fields,
    error::ClientError,
    id::IntoId,
    status::Status,
};

/// A signal that is about to be sent. Await it to send it. See [`Run::signal`](crate::Run::signal).
#[must_use = "nothing is sent until it is awaited"]
pub struct Outgoing {
    caller: Caller,
    /// The request, or why it cannot be sent.
    request: Result<v1::SignalRequest, ClientError>,
    has_random_id: bool,
}

show_fields!(Outgoing, |signal| name: signal.request.as_ref().map(|request| &request.name));

impl Outgoing {
    pub(super) fn new(
        caller: &Caller,
        request: v1::SignalRequest,
        payload: Result<Bytes, ClientError>,
        has_random_id: bool,
    ) -> Self {
        Self {
            caller: caller.clone(),
            request: payload.map(|payload| v1::SignalRequest { payload, ..request }),
            has_random_id,
        }
    }

    /// Sets the id of the signal. The run receives signals with the same id only once. By default each signal has an id
    /// of its own.
    ///
    /// ```no_run
    /// # use holdfast::{ClientError, Run, Signal};
    /// # const PAID: Signal<u64> = Signal::new("paid");
    /// # async fn demo(run: Run<String>, event_id: &str) -> Result<(), ClientError> {
    /// run.signal(PAID, 4_200).id(event_id).await?; // the webhook may be delivered twice
    /// # Ok(()) }
    /// ```
    pub fn id<Kind>(mut self, id: impl IntoId<Kind>) -> Self {
        if let Ok(request) = &mut self.request {
            request.signal_id = id.into_id();
        }
        self.has_random_id = false;
        self
    }

    /// Sends the signal, and returns the status of the run afterwards.
    ///
    /// # Errors
    /// Returns the errors of [`Run::signal`](crate::Run::signal).
    pub async fn send(self) -> Result<Status, ClientError> {
        let mut request = self.request?;
        if self.has_random_id {
            warn_of_random_id_in_step(format_args!("sends signal {}", request.name), "cx.signal");
        }
        let payloads = self.caller.payloads();
        payloads.encode("the signal", &mut request.payload)?;
        let reply = runs_service::signal(&self.caller, request).await?;
        Ok(Status::of(reply.status()))
    }
}

impl IntoFuture for Outgoing {
    type Output = Result<(), ClientError>;
    type IntoFuture = CallFuture<Self::Output>;
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.send().await.map(|_| ()) })
    }
}
