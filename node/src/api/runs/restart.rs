//! Implements `Runs.Restart`: begins a new generation of a finished run, and says before what it would repeat.

use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    commands::restarts::restart_run::plan::preview_restart, entry::ClientCommand,
};

use super::{RunsApi, start::NewRun};
use crate::api::{Call, requested_freshness, run_id, status};

impl RunsApi {
    pub(super) async fn restart(
        &self,
        request: Request<v1::RestartRequest>,
    ) -> Result<Response<v1::StartReply>, Status> {
        let call = Call::new(request);
        let restart = wire::restart(call.message.clone()).map_err(status::bad_request)?;
        let id = restart.run.clone();
        let partition = self.0.partition_of(&id)?;
        // This also refuses a caller whose API key is not meant for the workflow.
        let read = self.read_run(&partition, &id, Freshness::Linear, |_, run| {
            Ok((run.workflow().clone(), run.summary().order.serial_key))
        });
        let ((workflow, serial_key), _) = read.await?;
        let run = NewRun {
            id,
            workflow,
            is_ready: serial_key.is_none(),
        };
        let command = ClientCommand::RestartRun(restart);
        self.propose_run(&partition, run, command, &call).await
    }

    pub(super) async fn preview_restart(
        &self,
        request: Request<v1::RestartRequest>,
    ) -> Result<Response<v1::RestartPreview>, Status> {
        let freshness = requested_freshness(&request);
        let request = request.into_inner();
        let from = wire::restart_point(&request).map_err(status::bad_request)?;
        let id = run_id(&request.run_id)?;
        let partition = self.0.partition_of(&id)?;
        let run = id.clone();
        let read = self.read_run(&partition, &id, freshness, move |rows, _| {
            preview_restart(rows, &run, &from)
        });
        let (preview, position) = read.await?;
        let preview = preview.map_err(|rejected| status::rejected(&rejected))?;
        Ok(Response::new(v1::RestartPreview {
            position: Some(position),
            ..wire::restart_preview_to_wire(preview)
        }))
    }
}
