//! Implements `Schedules.List`: the schedules of all partitions in the order of their names, page by page.

use tonic::{Request, Response, Status};

use holdfast_proto::v1;
use holdfast_scheduler::{rows::Fault, schedules, time::Timestamp};

use super::{SchedulesApi, with_last_run};
use crate::{
    api::{Hop, access::Caller, requested_freshness},
    machine::SnapshotRows,
    time::schedule_times::Overdue,
};

const PAGE_SIZE_MAX: u32 = 1_000;

impl SchedulesApi {
    /// The token of a page is the last name of the page before it.
    pub(super) async fn list(
        &self,
        request: Request<v1::ListSchedulesRequest>,
    ) -> Result<Response<v1::ListSchedulesReply>, Status> {
        let freshness = requested_freshness(&request);
        let request = request.into_inner();
        let page_size = match request.page_size {
            0 => usize::MAX,
            size => size.min(PAGE_SIZE_MAX) as usize,
        };
        let mut reply = v1::ListSchedulesReply::default();
        for partition in self.0.partitions_for(Hop::First)? {
            let (request, caller) = (request.clone(), Caller::current());
            let now = partition.approximate_now();
            let read = self.0.scan(&partition, freshness, move |rows| {
                find(rows, &request, &caller, page_size.saturating_add(1), now)
            });
            let (schedules, position) = read.await?;
            reply.schedules.extend(schedules);
            reply.position.get_or_insert(position);
        }
        reply
            .schedules
            .sort_by(|one, other| one.name.cmp(&other.name));
        if reply.schedules.len() > page_size {
            reply.schedules.truncate(page_size);
            reply.next_page_token = reply.schedules[page_size - 1].name.clone();
        }
        Ok(Response::new(reply))
    }
}

fn find(
    rows: &SnapshotRows<'_, '_>,
    request: &v1::ListSchedulesRequest,
    caller: &Caller,
    count_max: usize,
    now: Timestamp,
) -> Result<Vec<v1::ScheduleInfo>, Fault> {
    let (prefix, after) = (request.prefix.as_str(), request.page_token.as_str());
    let mut found = Vec::new();
    schedules::visit(rows, prefix.max(after), |schedule| {
        let name = schedule.name();
        if !name.as_str().starts_with(prefix) {
            return Ok(false);
        }
        if name.as_str() != after && caller.permits_workflow(schedule.spec.start.workflow.as_str())
        {
            let overdue = Overdue::find(rows, &schedule, now)?;
            if overdue.is_some() || !request.overdue {
                found.push(with_last_run(rows, &schedule, overdue)?);
            }
        }
        Ok(found.len() < count_max)
    })?;
    Ok(found)
}
