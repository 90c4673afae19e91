//! Calls the gRPC service `Runs` of a node.
//!
//! No function here has the type of a workflow's output, so they are compiled once, with this crate. In a method of
//! `Run<O>`, they would be compiled for each type and in each program.

use std::time::Duration;

use futures::future::BoxFuture;
use holdfast_proto::{
    LARGE_MESSAGE_BYTES_MAX,
    v1::{self, runs_client::RunsClient, settle_step_request::Outcome},
};
use tonic::transport::Channel;

use crate::{
    call::{CallKind, Caller, TRY_WITHIN},
    error::ClientError,
};

pub(super) type Reply<'a, T> = BoxFuture<'a, Result<T, ClientError>>;

macro_rules! calls {
    ($($name:ident($request:ident) -> $reply:ident;)*) => { $(
        pub(super) fn $name(caller: &Caller, request: v1::$request) -> Reply<'_, v1::$reply> {
            Box::pin(async move {
                let run = request.run_id.clone();
                let send = |channel, request| async move { runs(channel).$name(request).await };
                caller.call(Some(&run), request, send).await
            })
        }
    )* };
}
pub(super) use calls;

calls! {
    retry(RetryRequest) -> ChangeReply;
    restart(RestartRequest) -> StartReply;
    preview_restart(RestartRequest) -> RestartPreview;
    get(GetRequest) -> GetReply;
    explain(ExplainRequest) -> ExplainReply;
    journal(JournalRequest) -> JournalReply;
    list_attempts(ListAttemptsRequest) -> ListAttemptsReply;
}

/// Answers can have large payloads.
pub(super) fn runs(channel: Channel) -> RunsClient<Channel> {
    RunsClient::new(channel).max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX)
}

/// The time for one attempt that sends payloads of this size: a second more for each MiB.
pub(crate) fn time_to_send(bytes: usize) -> Duration {
    TRY_WITHIN + Duration::from_millis(bytes as u64 / 1024)
}

pub(super) fn signal(caller: &Caller, request: v1::SignalRequest) -> Reply<'_, v1::ChangeReply> {
    Box::pin(async move {
        let run = request.run_id.clone();
        let bytes = request.payload.len();
        let place = &caller.take_place(CallKind::Message, &run, false).await?;
        let send =
            |channel, request| async move { place.attempt(runs(channel).signal(request)).await };
        caller
            .sending(bytes)
            .call_within(Some(&run), request, time_to_send(bytes), send)
            .await
    })
}

pub(super) fn settle_step(
    caller: &Caller,
    request: v1::SettleStepRequest,
) -> Reply<'_, v1::ChangeReply> {
    Box::pin(async move {
        let run = request.run_id.clone();
        let bytes = match &request.outcome {
            Some(Outcome::Output(output)) => output.len(),
            Some(Outcome::Failure(_)) | None => 0,
        };
        let send = |channel, request| async move { runs(channel).settle_step(request).await };
        caller
            .sending(bytes)
            .call_within(Some(&run), request, time_to_send(bytes), send)
            .await
    })
}

/// The node may wait for the end of the run before it answers.
pub(super) fn start(caller: &Caller, mut request: v1::StartRequest) -> Reply<'_, v1::StartReply> {
    Box::pin(async move {
        let run = request.run_id.clone();
        let place = &caller
            .take_place(CallKind::Start, &run, request.wait_ms > 0)
            .await?;
        if !place.may_wait() {
            request.wait_ms = 0;
        }
        let signal = request.signal.as_ref();
        let bytes = request.input.len() + signal.map_or(0, |signal| signal.payload.len());
        let try_within = time_to_send(bytes) + Duration::from_millis(request.wait_ms);
        let has_rule = request.overlap.is_some();
        let attempt = |channel, mut request: tonic::Request<v1::StartRequest>| async move {
            if !place.may_wait() {
                request.get_mut().wait_ms = 0;
            }
            caller.shorten_wait(&mut request.get_mut().wait_ms);
            if has_rule {
                runs(channel).start_with_overlap(request).await
            } else {
                runs(channel).start(request).await
            }
        };
        let send = |channel, request| place.attempt(attempt(channel, request));
        caller
            .sending(bytes)
            .waiting(request.wait_ms)
            .call_within(Some(&run), request, try_within, send)
            .await
    })
}

/// The node may wait for another value before it answers.
pub(super) fn get_view(
    caller: &Caller,
    request: v1::GetViewRequest,
) -> Reply<'_, v1::GetViewReply> {
    Box::pin(async move {
        let run = request.run_id.clone();
        let try_within = TRY_WITHIN + Duration::from_millis(request.wait_ms);
        let send = |channel, mut request: tonic::Request<v1::GetViewRequest>| async move {
            caller.shorten_wait(&mut request.get_mut().wait_ms);
            runs(channel).get_view(request).await
        };
        caller
            .waiting(request.wait_ms)
            .call_within(Some(&run), request, try_within, send)
            .await
    })
}

/// The node may wait for the end of the run before it answers.
pub(super) fn result(caller: &Caller, request: v1::ResultRequest) -> Reply<'_, v1::GetReply> {
    Box::pin(async move {
        let run = request.run_id.clone();
        let try_within = TRY_WITHIN + Duration::from_millis(request.wait_ms);
        let send = |channel, mut request: tonic::Request<v1::ResultRequest>| async move {
            caller.shorten_wait(&mut request.get_mut().wait_ms);
            runs(channel).result(request).await
        };
        caller
            .waiting(request.wait_ms)
            .call_within(Some(&run), request, try_within, send)
            .await
    })
}
