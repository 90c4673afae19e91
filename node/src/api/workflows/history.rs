//! Implements `Workflows.GetHistory`: adds up the durations that the partitions have recorded of a workflow.

use tonic::{Request, Response, Status};

use holdfast_codec::wire::{self, durations};
use holdfast_proto::v1;
use holdfast_scheduler::{
    rows::TypedRows,
    views::{self, History},
};

use super::WorkflowsApi;
use crate::api::{Hop, access::Caller, requested_freshness, status};

impl WorkflowsApi {
    /// All partitions have the same workers and versions, so the first one says which builds and rollouts there were.
    pub(super) async fn get_history(
        &self,
        request: Request<v1::GetHistoryRequest>,
    ) -> Result<Response<v1::WorkflowHistory>, Status> {
        let freshness = requested_freshness(&request);
        let request = request.into_inner();
        let workflow = wire::name("name", &request.name).map_err(status::bad_request)?;
        let span = durations::span(request.span).map_err(status::bad_request)?;
        Caller::current().verify_workflow(workflow.as_str())?;
        let partitions = self.0.partitions_for(Hop::First)?;
        let first = partitions.first().ok_or_else(status::not_formed)?;
        let name = workflow.clone();
        let read = self.0.read(first, freshness, move |rows| {
            Ok(match rows.workflow(&name)? {
                Some(_) => Ok(rows.rollouts(&name)?.unwrap_or_default()),
                None => Err(views::unknown_workflow(rows, &name)?),
            })
        });
        let (rollouts, _) = read.await?;
        let rollouts = rollouts.map_err(|unknown| status::rejected(&unknown))?;

        let now = first.approximate_now();
        let (mut history, mut positions) = (History::default(), Vec::new());
        for partition in &partitions {
            let name = workflow.clone();
            let read = self.0.scan(partition, freshness, move |rows| {
                History::read(rows, &name, span, now)
            });
            let (part, position) = read.await?;
            history.merge(&part);
            positions.push(position);
        }
        let from = span.beginning(now);
        let builds = durations::builds(&first.indexes.read().registry, &workflow, &history, from);
        Ok(Response::new(v1::WorkflowHistory {
            positions,
            recording: true,
            builds,
            rollouts: durations::rollouts(&rollouts, from),
            ..durations::history(&history, span, now)
        }))
    }
}
