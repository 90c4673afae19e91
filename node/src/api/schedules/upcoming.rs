//! Implements `Schedules.ListUpcoming`: schedules and delayed runs of all partitions, by the time of their start.

use tonic::{Request, Response, Status};

use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    ids::RunId,
    time::Timestamp,
    views::{self, Upcoming, UpcomingStart},
};

use super::{SchedulesApi, summary};
use crate::{
    api::{
        Hop,
        access::Caller,
        pages::{self, MergedPage},
        requested_freshness,
    },
    partitions::Partition,
};

/// The runs that are read for one page. Most deadlines belong to runs that have started long ago.
const DEADLINES_CHECKED_MAX: usize = 5_000;

impl SchedulesApi {
    pub(super) async fn list_upcoming(
        &self,
        request: Request<v1::ListUpcomingRequest>,
    ) -> Result<Response<v1::ListUpcomingReply>, Status> {
        let freshness = requested_freshness(&request);
        let request = request.into_inner();
        let limit = pages::page_size(request.page_size);
        let tokens = self.0.page_tokens();
        let after = tokens.runs_start(&request.page_token)?;
        let (mut page, mut positions) = (MergedPage::new(), Vec::new());
        for partition in self.0.partitions_for(Hop::First)? {
            let (reader, start) = (Caller::current().reader(), after.clone());
            let read = self.0.scan(&partition, freshness, move |rows| {
                views::upcoming_schedules(rows, &reader, start.as_ref(), limit)
            });
            let (schedules, position) = read.await?;
            // The deadlines are as fresh as the rows that were just read.
            let (reader, deadlines) = (
                Caller::current().reader(),
                deadlines(&partition, after.as_ref()),
            );
            let has_more = deadlines.len() == DEADLINES_CHECKED_MAX;
            let read = self.0.scan(&partition, Freshness::Stale, move |rows| {
                views::upcoming_runs(rows, &reader, deadlines, has_more, limit)
            });
            let (runs, _) = read.await?;
            positions.push(position);
            for part in [schedules, runs] {
                let items = part.items.into_iter();
                page.add(
                    items.map(|(start, item)| (start.clone(), describe(&start, &item))),
                    part.end,
                );
            }
        }
        let (starts, end) = page.finish(limit);
        Ok(Response::new(v1::ListUpcomingReply {
            positions,
            starts,
            next_page_token: end.map_or_default(|end| tokens.of_runs(&end)),
        }))
    }
}

fn deadlines(partition: &Partition, after: Option<&UpcomingStart>) -> Vec<UpcomingStart> {
    let first = (Timestamp(0), RunId::from_stored(""));
    let (time, run) = after.unwrap_or(&first);
    let indexes = partition.indexes.read();
    let later = indexes.deadlines.after(*time, run);
    later.take(DEADLINES_CHECKED_MAX).collect()
}

fn describe((at, run): &UpcomingStart, item: &Upcoming) -> v1::UpcomingStart {
    let (workflow, schedule) = match item {
        Upcoming::Schedule(schedule) => {
            (&schedule.spec.start.workflow, Some(summary(schedule, None)))
        }
        Upcoming::Run { workflow } => (workflow, None),
    };
    v1::UpcomingStart {
        at_unix_ms: at.0,
        run_id: run.to_string(),
        workflow: workflow.to_string(),
        schedule,
    }
}
