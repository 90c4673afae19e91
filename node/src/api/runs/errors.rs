//! Groups the errors of runs by their causes, and marks these.

use std::cmp::Reverse;

use tonic::{Request, Response, Status};

use holdfast_codec::wire::lists;
use holdfast_proto::v1;
use holdfast_scheduler::{entry::ClientCommand, error_report::ErrorReport, reply::Reply};

use super::{RunsApi, filters::filter};
use crate::api::{Call, Hop, access::Caller, requested_freshness, status};

impl RunsApi {
    pub(super) async fn list_errors(
        &self,
        request: Request<v1::ListErrorsRequest>,
    ) -> Result<Response<v1::ListErrorsReply>, Status> {
        let freshness = requested_freshness(&request);
        let filter = filter(&v1::ListRequest {
            workflow: request.into_inner().workflow,
            ..v1::ListRequest::default()
        })?;
        let (mut all, mut positions) = (ErrorReport::default(), Vec::new());
        let partitions = self.0.partitions_for(Hop::First)?;
        for partition in &partitions {
            let filter = filter.clone();
            let read = self.0.scan(partition, freshness, move |rows| {
                ErrorReport::read(rows, &filter)
            });
            let (found, position) = read.await?;
            all.merge(found);
            positions.push(position);
        }
        let first = partitions.first().ok_or_else(status::not_formed)?;
        let describe = |group| lists::error_group(group, &first.indexes.read().registry);
        let mut errors: Vec<_> = all.groups.into_iter().map(describe).collect();
        errors.sort_by_key(|error| Reverse(error.count));
        Caller::current().hide_quotes(&mut errors); // those of earlier failures
        Ok(Response::new(v1::ListErrorsReply {
            positions,
            errors,
            looked_at: all.checked_runs,
            complete: !all.has_more,
        }))
    }

    /// Each partition keeps the mark, because it decides which of its runs a report examines.
    pub(super) async fn mark_cause(
        &self,
        request: Request<v1::MarkCauseRequest>,
    ) -> Result<Response<v1::MarkCauseReply>, Status> {
        let call = Call::new(request);
        let mark = lists::mark_cause(call.message.clone()).map_err(status::bad_request)?;
        Caller::current().verify_workflow(mark.workflow.as_str())?;
        let partitions = self.0.partitions_for(call.hop)?;
        let convert = |reply, position| match reply {
            Reply::Done => Ok(v1::MarkCauseReply {
                positions: vec![position],
            }),
            _ => Err(status::unexpected_reply("a mark of a cause")),
        };
        let command = ClientCommand::MarkCause(mark);
        let proposed = self
            .0
            .propose_to_each(&partitions, &command, &call, convert);
        let parts = proposed.await?.into_iter();
        let positions = parts.flat_map(|part| part.positions).collect();
        Ok(Response::new(v1::MarkCauseReply { positions }))
    }
}
