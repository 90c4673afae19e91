//! Lists and counts the runs that match a filter.

use std::cmp::Reverse;

use tonic::{Request, Response, Status};

use holdfast_codec::wire::lists;
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::views::{self, Counter, Counts, Filter};

use super::{RunsApi, filters::filters};
use crate::{
    api::{
        Hop, describe, freshness,
        pages::{self, MergedPage},
    },
    partitions::Partition,
};

impl RunsApi {
    pub(super) async fn list(
        &self,
        request: Request<v1::ListRequest>,
    ) -> Result<Response<v1::ListReply>, Status> {
        let request = request.into_inner();
        let filters = filters(&request)?;
        let limit = pages::page_size(request.page_size);
        let tokens = self.0.page_tokens();
        let after = tokens.runs_start(&request.page_token)?;
        let (mut page, mut positions) = (MergedPage::new(), Vec::new());
        for partition in self.0.partitions_for(Hop::First)? {
            let (filters, after) = (filters.clone(), after.clone());
            let freshness = freshness(partition.number, request.stale, None);
            let read = self.0.scan(&partition, freshness, move |rows| {
                views::list_any(rows, &filters, &after, limit)
            });
            let ((runs, end), position) = read.await?;
            positions.push(position);
            let runs = runs
                .into_iter()
                .map(|run| ((Reverse(run.started), run.id.clone()), run));
            page.add(runs, end.map(|(started, id)| (Reverse(started), id)));
        }
        let (runs, end) = page.finish(limit);
        let next = end.map(|(Reverse(started), id)| tokens.of_runs(&(started, id)));
        Ok(Response::new(v1::ListReply {
            positions,
            runs: runs.iter().map(describe::summary).collect(),
            next_page_token: next.unwrap_or_default(),
            filter: request.filter,
        }))
    }

    pub(super) async fn count(
        &self,
        request: Request<v1::ListRequest>,
    ) -> Result<Response<v1::CountReply>, Status> {
        let request = request.into_inner();
        let filters = filters(&request)?;
        let (mut counts, mut positions) = (Counts::default(), Vec::new());
        for partition in self.0.partitions_for(Hop::First)? {
            let freshness = freshness(partition.number, request.stale, None);
            let mut first = None;
            for filter in filters.clone() {
                let position;
                (counts, position) = self
                    .add_counts(&partition, freshness, filter, counts)
                    .await?;
                first.get_or_insert(position);
            }
            positions.extend(first);
        }
        Ok(Response::new(v1::CountReply {
            positions,
            filter: request.filter,
            ..lists::counts(counts, &filters[0])
        }))
    }

    async fn add_counts(
        &self,
        partition: &Partition,
        freshness: Freshness,
        filter: Filter,
        counts: Counts,
    ) -> Result<(Counts, v1::Position), Status> {
        let read = self.0.scan(partition, freshness, move |rows| {
            let mut counter = Counter::new(rows, filter, counts)?;
            counter.advance(rows).map(|()| counter)
        });
        let (mut counter, position) = read.await?;
        while !counter.is_done() {
            let read = self.0.scan(partition, Freshness::Stale, move |rows| {
                counter.advance(rows).map(|()| counter)
            });
            (counter, _) = read.await?;
        }
        Ok((counter.into_counts(), position))
    }
}
