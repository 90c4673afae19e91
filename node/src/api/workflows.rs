//! Implements the `Workflows` service: the registered versions, and which ones new and open runs use.

mod batch;
mod candidate;
mod check;
mod history;
mod move_runs;
mod retire;
pub(super) mod routes;

use std::{fmt, sync::Arc};

use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::{shape, v1};
use holdfast_scheduler::{
    entry::ClientCommand,
    ids::{Name, Version},
    reply::Reply,
    views,
};

use super::{Api, Call, access::Caller, describe, requested_freshness, status};

pub struct WorkflowsApi(pub Arc<Api>);

/// The version that a request is about.
#[derive(Debug, Clone)]
struct Target {
    workflow: Name,
    version: Version,
    /// What its code may change about the past of a run.
    accept: v1::AcceptedChanges,
}

impl Target {
    fn new(workflow: &str, version: u32) -> Result<Self, Status> {
        let workflow = wire::name("name", workflow).map_err(status::bad_request)?;
        let version = wire::version(version).map_err(status::bad_request)?;
        Caller::current().verify_workflow(workflow.as_str())?;
        Ok(Self {
            workflow,
            version,
            accept: v1::AcceptedChanges::default(),
        })
    }

    fn accepting(self, accept: Option<v1::AcceptedChanges>) -> Self {
        Self {
            accept: accept.unwrap_or_default(),
            ..self
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@v{}", self.workflow, self.version)
    }
}

grpc_service! {
    workflows_server::Workflows for WorkflowsApi {
        list(v1::ListWorkflowsRequest) -> v1::ListWorkflowsReply;
        get_input(v1::GetInputRequest) -> v1::GetInputReply;
        get_history(v1::GetHistoryRequest) -> v1::WorkflowHistory;
        set_current(v1::SetCurrentRequest) -> v1::SetCurrentReply;
        set_ramp(v1::SetRampRequest) -> v1::SetRampReply;
        set_paused(v1::SetPausedRequest) -> v1::SetPausedReply;
        retire(v1::RetireVersionRequest) -> v1::RetireVersionReply;
        check(v1::CheckVersionRequest) -> v1::CheckVersionReply;
        move_runs(v1::MoveRunsRequest) -> v1::MoveRunsReply;
    }
}

impl WorkflowsApi {
    async fn list(
        &self,
        request: Request<v1::ListWorkflowsRequest>,
    ) -> Result<Response<v1::ListWorkflowsReply>, Status> {
        let mut reply = v1::ListWorkflowsReply::default();
        let freshness = requested_freshness(&request);
        let caller = Caller::current();
        for partition in self.0.partitions_for(Call::new(request).hop)? {
            let read = self.0.read(&partition, freshness, |rows| {
                Ok((views::workflows(rows)?, views::missing_workflows(rows)?))
            });
            let ((workflows, mut missing), position) = read.await?;
            missing.retain(|workflow| caller.permits_workflow(workflow.name.as_str()));
            for workflow in &mut missing {
                workflow
                    .nearest
                    .take_if(|name| !caller.permits_workflow(name));
                reply
                    .missing
                    .push(describe::missing_workflow(partition.number, workflow));
            }
            let (group, now) = (partition.number, partition.approximate_now());
            let workflows = workflows
                .iter()
                .filter(|workflow| caller.permits_workflow(workflow.name.as_str()));
            let workflows = workflows.map(|workflow| describe::workflow(group, workflow, now));
            reply.positions.push(position);
            reply.workflows.extend(workflows);
        }
        Ok(Response::new(reply))
    }

    async fn get_input(
        &self,
        request: Request<v1::GetInputRequest>,
    ) -> Result<Response<v1::GetInputReply>, Status> {
        let name = request.get_ref().name.clone();
        let listed = self
            .list(request.map(|_| v1::ListWorkflowsRequest {}))
            .await?;
        let input_shapes = shape::of_new_runs(&listed.get_ref().workflows, &name);
        Ok(Response::new(v1::GetInputReply { input_shapes }))
    }

    async fn set_current(
        &self,
        request: Request<v1::SetCurrentRequest>,
    ) -> Result<Response<v1::SetCurrentReply>, Status> {
        let call = Call::new(request);
        let deploy = wire::deploy(call.message.clone()).map_err(status::bad_request)?;
        let partitions = self.0.partitions_for(call.hop)?;
        let convert = |reply, position| match reply {
            Reply::Deployed { previous } => Ok(v1::SetCurrentReply {
                positions: vec![position],
                previous: previous.unwrap_or(Version(0)).0,
            }),
            _ => Err(status::unexpected_reply("a change of the current version")),
        };
        let command = ClientCommand::Deploy(deploy);
        let proposed = self
            .0
            .propose_to_each(&partitions, &command, &call, convert);
        let mut reply = v1::SetCurrentReply::default();
        for part in proposed.await? {
            reply.positions.extend(part.positions);
            reply.previous = reply.previous.max(part.previous);
        }
        Ok(Response::new(reply))
    }

    async fn set_ramp(
        &self,
        request: Request<v1::SetRampRequest>,
    ) -> Result<Response<v1::SetRampReply>, Status> {
        let call = Call::new(request);
        let ramp = wire::ramp(call.message.clone()).map_err(status::bad_request)?;
        Caller::current().verify_workflow(ramp.workflow.as_str())?;
        let partitions = self.0.partitions_for(call.hop)?;
        let convert = |reply, position| match reply {
            Reply::Deployed { previous } => Ok(v1::SetRampReply {
                positions: vec![position],
                current: previous.unwrap_or(Version(0)).0,
            }),
            _ => Err(status::unexpected_reply("a ramp")),
        };
        let command = ClientCommand::RampVersion(ramp);
        let proposed = self
            .0
            .propose_to_each(&partitions, &command, &call, convert);
        let mut reply = v1::SetRampReply::default();
        for part in proposed.await? {
            reply.positions.extend(part.positions);
            reply.current = reply.current.max(part.current);
        }
        Ok(Response::new(reply))
    }

    async fn set_paused(
        &self,
        request: Request<v1::SetPausedRequest>,
    ) -> Result<Response<v1::SetPausedReply>, Status> {
        let call = Call::new(request);
        let pause = wire::pause_workflow(call.message.clone()).map_err(status::bad_request)?;
        Caller::current().verify_workflow(pause.workflow.as_str())?;
        let partitions = self.0.partitions_for(call.hop)?;
        let convert = |reply, position| match reply {
            Reply::Done => Ok(v1::SetPausedReply {
                positions: vec![position],
            }),
            _ => Err(status::unexpected_reply("a pause of a workflow")),
        };
        let command = ClientCommand::PauseWorkflow(pause);
        let proposed = self
            .0
            .propose_to_each(&partitions, &command, &call, convert);
        let parts = proposed.await?.into_iter();
        let positions = parts.flat_map(|part| part.positions).collect();
        Ok(Response::new(v1::SetPausedReply { positions }))
    }
}
