//! Implements `Requests.List` and `Requests.WithdrawQueued`, with which operators see and clear the queue of a run.

use futures::future::try_join_all;
use tonic::{Request, Response, Status};

use holdfast_codec::wire::{self, run_requests};
use holdfast_proto::v1::{self, requests_server::Requests};
use holdfast_raft::Freshness;
use holdfast_scheduler::views::{self, AnyRun};

use super::RequestsApi;
use crate::api::{access::Caller, describe, status};

const WITHDRAWALS_IN_FLIGHT: usize = 64;

impl RequestsApi {
    pub(super) async fn list(
        &self,
        request: Request<v1::ListRequestsRequest>,
    ) -> Result<Response<v1::ListRequestsReply>, Status> {
        let pending = self.pending(&request.get_ref().run_id).await?;
        Ok(Response::new(pending))
    }

    /// Withdraws the requests one by one, so that one which the function receives meanwhile keeps its real outcome.
    pub(super) async fn withdraw_queued(
        &self,
        request: Request<v1::WithdrawQueuedRequest>,
    ) -> Result<Response<v1::WithdrawQueuedReply>, Status> {
        let v1::WithdrawQueuedRequest { run_id, name } = request.into_inner();
        let name = wire::name("name", &name).map_err(status::bad_request)?;
        let mut queued = self.pending(&run_id).await?.requests;
        queued
            .retain(|open| open.name == name.as_str() && open.state() == v1::RequestState::Queued);
        let mut withdrawn = 0;
        for part in queued.chunks(WITHDRAWALS_IN_FLIGHT) {
            let mut calls = Vec::new();
            for open in part {
                let (run_id, request_id) = (run_id.clone(), open.request_id.clone());
                let call = Request::new(v1::WithdrawRequest {
                    run_id,
                    request_id,
                    try_number: 0,
                });
                calls.push(Requests::withdraw(self, call));
            }
            for outcome in try_join_all(calls).await? {
                withdrawn += u32::from(outcome.get_ref().state() == v1::RequestState::Withdrawn);
            }
        }
        let position = self.pending(&run_id).await?.position;
        Ok(Response::new(v1::WithdrawQueuedReply {
            position,
            withdrawn,
        }))
    }

    async fn pending(&self, run_id: &str) -> Result<v1::ListRequestsReply, Status> {
        let id = wire::run_id(run_id).map_err(status::bad_request)?;
        let partition = self.0.partition_of(&id)?;
        let wanted = id.clone();
        let read = self.0.read(&partition, Freshness::Linear, move |rows| {
            let run = views::run(rows, &wanted)?;
            let requests = match &run {
                Some(AnyRun::Live(run)) => run_requests::pending(rows, run)?,
                Some(AnyRun::Final(_)) | None => Vec::new(),
            };
            Ok((run, requests))
        });
        let ((run, requests), position) = read.await?;
        let run = run.ok_or_else(|| describe::no_such_run(&id))?;
        Caller::current().verify_workflow_of(format_args!("run {id}"), run.workflow())?;
        Ok(v1::ListRequestsReply {
            position: Some(position),
            requests,
        })
    }
}
