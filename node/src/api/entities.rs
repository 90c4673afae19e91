//! Implements the `Entities` service, which reads the state of an entity and repairs it.

mod dead_letters;
pub(super) mod routes;

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use tonic::{Request, Response, Status};

use holdfast_codec::wire::entities;
use holdfast_proto::v1;
use holdfast_scheduler::{
    bounds,
    entry::{ClientCommand, RepairEntity},
    ids::RunId,
    rows::TypedRows,
};

use super::{
    Api, Call,
    access::Caller,
    memory::Memory,
    requested_freshness, run_id,
    runs::{RunsApi, change_reply},
    status,
};
use crate::{machine::SnapshotRows, partitions::Partition};

pub struct EntitiesApi(pub Arc<Api>);

grpc_service! {
    entities_server::Entities for EntitiesApi {
        get_state(v1::GetStateRequest) -> v1::EntityState;
        replace_state(v1::ReplaceStateRequest) -> v1::ChangeReply;
        refuse_request(v1::RefuseRequestRequest) -> v1::ChangeReply;
        list_dead_letters(v1::ListDeadLettersRequest) -> v1::ListDeadLettersReply;
        retry_dead_letters(v1::ChangeDeadLettersRequest) -> v1::ChangeDeadLettersReply;
        discard_dead_letters(v1::ChangeDeadLettersRequest) -> v1::ChangeDeadLettersReply;
    }
}

impl EntitiesApi {
    async fn get_state(
        &self,
        request: Request<v1::GetStateRequest>,
    ) -> Result<Response<v1::EntityState>, Status> {
        let freshness = requested_freshness(&request);
        let id = run_id(&request.into_inner().run_id)?;
        let partition = self.0.partition_of(&id)?;
        let (runs, run_id) = (RunsApi(Arc::clone(&self.0)), id.clone());
        let read = runs.read_run(&partition, &id, freshness, move |rows, run| {
            entities::read_state(rows, &run_id, run)
        });
        let (state, position) = read
            .await
            .map_err(|missing| expired_state(&partition, &id).unwrap_or(missing))?;
        let mut state = state.map_err(|rejected| status::rejected(&rejected))?;
        state.position = Some(position);
        let caller = Caller::current();
        if !caller.sees_payloads() {
            state.parts.truncate(1);
            state.parts.iter_mut().for_each(|part| caller.hide(part));
        }
        let bytes = state.parts.iter().map(Bytes::len).sum();
        if bytes > bounds::INLINE_PAYLOAD_BYTES_MAX {
            Memory::current().reserve(bytes)?;
        }
        Ok(Response::new(state))
    }

    async fn replace_state(
        &self,
        request: Request<v1::ReplaceStateRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        let call = Call::new(request);
        let repair = entities::replace_state(&call.message).map_err(status::bad_request)?;
        self.repair(repair, call).await
    }

    async fn refuse_request(
        &self,
        request: Request<v1::RefuseRequestRequest>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        let call = Call::new(request);
        let repair = entities::refuse_request(&call.message).map_err(status::bad_request)?;
        self.repair(repair, call).await
    }

    async fn repair<M: Message + Clone + 'static>(
        &self,
        repair: RepairEntity,
        call: Call<M>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        let partition = self.0.partition_of(&repair.run)?;
        self.0.verify_run(&partition, &repair.run).await?;
        let command = ClientCommand::RepairEntity(repair);
        self.0
            .propose(&partition, command, &call, change_reply)
            .await
    }
}

fn expired_state(partition: &Partition, id: &RunId) -> Option<Status> {
    let ended = partition
        .replica
        .look(|rows| SnapshotRows(rows).finished(id))
        .ok()??;
    let rejected = entities::refuse_expired(&ended)?;
    Caller::current()
        .permits_workflow(ended.workflow.as_str())
        .then(|| status::rejected(&rejected))
}
