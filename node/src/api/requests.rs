//! Implements the `Requests` service, which sends requests to runs, and reads and withdraws them.
//!
//! The leader answers a whole `Send`, because it has the outcome before any follower. It does not know the limits of a key
//! with which another node was called, so that node checks them before it forwards the call, and hides afterwards what the key
//! may not see.

mod outcome;
mod queue;
pub(super) mod routes;

use std::sync::Arc;

use prost::Message;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use holdfast_codec::wire::{relay, run_requests};
use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{ClientCommand, SendRequest, Start},
    ids::RunId,
    reply::Reply,
    views,
};

use self::outcome::WatchedRequest;
use super::{
    Api, Call, Hop, access::Caller, describe, runs::traceparent, status, waiting::deadline,
};
use crate::{machine::SnapshotRows, partitions::Partition};

/// Marks the calls with which this node delivers the requests of workflows.
#[derive(Clone)]
pub(super) struct FromRelay;

pub struct RequestsApi(pub Arc<Api>);

grpc_service! {
    requests_server::Requests for RequestsApi {
        send(v1::SendRequest) -> v1::RequestStatus;
        get_reply(v1::GetReplyRequest) -> v1::RequestStatus;
        withdraw(v1::WithdrawRequest) -> v1::RequestStatus;
        list(v1::ListRequestsRequest) -> v1::ListRequestsReply;
        withdraw_queued(v1::WithdrawQueuedRequest) -> v1::WithdrawQueuedReply;
    }
}

impl RequestsApi {
    async fn send(
        &self,
        request: Request<v1::SendRequest>,
    ) -> Result<Response<v1::RequestStatus>, Status> {
        let traceparent = traceparent(request.metadata().as_ref());
        let is_from_relay = request.extensions().get::<FromRelay>().is_some();
        let mut call = Call::new(request);
        if call.hop == Hop::First && !is_from_relay {
            call.message.sender = None;
        }
        match &mut call.message.start {
            Some(start) if !start.traceparent.is_empty() => {}
            start => {
                if call.message.traceparent.is_empty() {
                    call.message.traceparent = traceparent;
                }
                if let Some(start) = start {
                    start.traceparent.clone_from(&call.message.traceparent);
                }
            }
        }
        let send = run_requests::send(&call.message).map_err(status::bad_request)?;
        let (hop, deadline) = (call.hop, deadline(call.message.wait_ms));
        let partition = self.0.partition_of(&send.run)?;
        if call
            .message
            .sender
            .as_ref()
            .is_some_and(|sender| sender.only_starts)
        {
            return Box::pin(self.only_start(&partition, send, call)).await;
        }
        if let Some(start) = &send.start {
            self.verify_start(&partition, start).await?;
        } else if !self.verify_limits(&partition, &send.run).await? {
            return Err(describe::no_such_run(&send.run));
        }
        let request = if let Some(leader) = self.other_leader(&partition, hop) {
            let mut request = Box::pin(self.forward(&partition, &leader, call)).await?;
            let watched = WatchedRequest::new(&self.0, &partition, &send.run, &send.id);
            watched.limit_explanation(&mut request).await;
            request
        } else {
            drop(call);
            self.send_here(&partition, send, deadline).await?
        };
        self.0.access.verify_caller()?; // the key may have been revoked during the wait
        if hop == Hop::First {
            partition.run_metrics.count_request(label(request.state()));
        }
        Ok(respond(request))
    }

    /// Starts the run that a handler has requested with its commit. The type of the input is not checked: no caller could
    /// correct it, whereas a run that fails can be restarted.
    async fn only_start(
        &self,
        partition: &Partition,
        send: SendRequest,
        call: Call<v1::SendRequest>,
    ) -> Result<Response<v1::RequestStatus>, Status> {
        let Some(workflow) = send.start.as_ref().map(|start| start.workflow.clone()) else {
            return Err(status::invalid("start", "is required"));
        };
        Caller::current().verify_workflow(workflow.as_str())?;
        self.verify_limits(partition, &send.run).await?;
        let convert = |reply, _| {
            if let Reply::Started { created: true, .. } = reply {
                partition.run_metrics.count_started(&workflow);
            }
            Ok(relay::started())
        };
        self.0
            .propose(partition, ClientCommand::SendRequest(send), &call, convert)
            .await
    }

    /// Proposes a request, and waits for its outcome. If its run ends before the function has received it, its start
    /// takes it to the next generation. That happens after the deadline, too, because the caller takes `NOT_RECEIVED`
    /// for final.
    async fn send_here(
        &self,
        partition: &Partition,
        send: SendRequest,
        deadline: Option<Instant>,
    ) -> Result<v1::RequestStatus, Status> {
        let watched = WatchedRequest::new(&self.0, partition, &send.run, &send.id);
        loop {
            let command = ClientCommand::SendRequest(send.clone());
            let reply = self.0.propose_here(partition, command).await?;
            if let (Reply::Started { created: true, .. }, Some(start)) = (reply, &send.start) {
                partition.run_metrics.count_started(&start.workflow);
            }
            let found = match watched.outcome(deadline).await {
                Ok(Some(settled)) => settled,
                // The request is stored, which the caller has to learn. Its next call says why this one cannot wait.
                Ok(None) | Err(_) => Box::pin(watched.describe(Freshness::Stale)).await?,
            };
            match &send.start {
                Some(start) if watched.would_be_queued(&found, start)? => {}
                Some(_) | None => return Ok(found.status),
            }
        }
    }

    async fn get_reply(
        &self,
        request: Request<v1::GetReplyRequest>,
    ) -> Result<Response<v1::RequestStatus>, Status> {
        let request = request.into_inner();
        let identity = run_requests::identity(&request.run_id, &request.request_id);
        let (run, id) = identity.map_err(status::bad_request)?;
        let partition = self.0.partition_of(&run)?;
        let watched = WatchedRequest::new(&self.0, &partition, &run, &id);
        let deadline = deadline(request.wait_ms);
        let mut found = watched.describe(Freshness::Linear).await?;
        if found.is_open() && deadline.is_some() {
            found = match watched.outcome(deadline).await? {
                Some(settled) => settled,
                None => watched.describe(Freshness::Stale).await?,
            };
        }
        Ok(respond(found.status))
    }

    async fn withdraw(
        &self,
        request: Request<v1::WithdrawRequest>,
    ) -> Result<Response<v1::RequestStatus>, Status> {
        let is_from_relay = request.extensions().get::<FromRelay>().is_some();
        let mut call = Call::new(request);
        if call.hop == Hop::First && !is_from_relay {
            call.message.try_number = 0;
        }
        let withdrawal = run_requests::withdraw(&call.message).map_err(status::bad_request)?;
        let partition = self.0.partition_of(&withdrawal.run)?;
        if !self.verify_limits(&partition, &withdrawal.run).await? {
            return Err(describe::no_such_run(&withdrawal.run));
        }
        let watched = WatchedRequest::new(&self.0, &partition, &withdrawal.run, &withdrawal.id);
        if let Some(leader) = self.other_leader(&partition, call.hop) {
            let mut request = self.forward(&partition, &leader, call).await?;
            watched.limit_explanation(&mut request).await;
            return Ok(respond(request));
        }
        let command = ClientCommand::WithdrawRequest(withdrawal);
        self.0.propose_here(&partition, command).await?;
        Ok(respond(watched.describe(Freshness::Stale).await?.status))
    }

    fn other_leader(&self, partition: &Partition, hop: Hop) -> Option<String> {
        if partition.is_led_here() {
            return None; // without a copy of the list of members
        }
        self.0.other_leader(partition, hop)
    }

    async fn forward<M: Message + 'static>(
        &self,
        partition: &Partition,
        leader: &str,
        call: Call<M>,
    ) -> Result<v1::RequestStatus, Status> {
        let response = self.0.forward(partition, leader, call, true).await?;
        Ok(response.into_inner())
    }

    /// Makes the checks of `Runs.Start`.
    async fn verify_start(&self, partition: &Partition, start: &Start) -> Result<(), Status> {
        Caller::current().verify_workflow(start.workflow.as_str())?;
        self.verify_limits(partition, &start.run).await?;
        let verified = Box::pin(self.0.verify_start(partition, start)).await;
        verified.map_err(|refusal| match status::code(&refusal) {
            // The message begins with the field, and the request has an `input` of its own.
            Some(&codes::INVALID_INPUT) => {
                status::with_code(codes::INVALID_INPUT, format!("start.{}", refusal.message()))
            }
            _ => refusal,
        })
    }

    /// Refuses a run of a workflow that the caller's API key is not meant for. Returns `false` if the key has such limits
    /// and there is no run: one that begins a moment later must not get the request unchecked.
    async fn verify_limits(&self, partition: &Partition, id: &RunId) -> Result<bool, Status> {
        let caller = Caller::current();
        if !caller.has_workflow_limits() {
            return Ok(true);
        }
        // The rows of a leader are current. If it has been replaced, its proposal fails.
        if partition.is_led_here()
            && let Ok(Some(run)) = partition
                .replica
                .look(|rows| views::run(&SnapshotRows(rows), id))
            && caller.permits_workflow(run.workflow().as_str())
        {
            return Ok(true);
        }
        let wanted = id.clone();
        let read = self.0.read(partition, Freshness::Linear, move |rows| {
            views::run(rows, &wanted)
        });
        let (Some(run), _) = Box::pin(read).await? else {
            return Ok(false);
        };
        caller.verify_workflow_of(format_args!("run {id}"), run.workflow())?;
        Ok(true)
    }
}

/// Replies with a request, as far as the caller may see it.
fn respond(mut request: v1::RequestStatus) -> Response<v1::RequestStatus> {
    let caller = Caller::current();
    caller.hide(&mut request.reply);
    caller.hide_quotes(&mut request);
    Response::new(request)
}

/// The outcome of a call in metrics.
fn label(state: v1::RequestState) -> &'static str {
    use v1::RequestState as State;
    match state {
        State::Unspecified | State::Queued | State::Received => "pending",
        State::Replied => "replied",
        State::Refused => "refused",
        State::Withdrawn => "withdrawn",
        State::NotReceived => "not_received",
        State::Unanswered => "unanswered",
    }
}
