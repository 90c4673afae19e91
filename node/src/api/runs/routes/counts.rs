//! The route that counts the runs that match filters.

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::State;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::{
        format::number,
        runs::{STATUSES, Status},
    },
    v1,
};
use holdfast_raft::Freshness;

use super::filters::FilterParams;
use crate::api::http::{
    Http,
    extract::Params,
    format,
    response::{ApiResult, JsonResponse, Problem},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(count_runs))
}

/// How many runs match the filters.
#[derive(Debug, Serialize, ToSchema)]
pub struct RunCounts {
    total: Count,
    /// Runs in which a step or an undo has failed and is retried. They are also counted under their statuses.
    retrying: Count,
    /// Has all statuses.
    #[schema(value_type = BTreeMap<String, Count>)]
    by_status: BTreeMap<Status, Count>,
    /// Sorted by workflow and version. These counts are exact where those of all versions are.
    by_version: Vec<VersionCount>,
    /// With `ended_after`, the newest 300 seconds in which runs have ended, oldest first.
    by_second: Vec<SecondCount>,
}

/// A number of runs.
#[derive(Debug, Serialize, ToSchema)]
pub struct Count {
    count: u32,
    /// If not, there are at least `count` runs.
    exact: bool,
}

/// How many runs of one version match the filters.
#[derive(Debug, Serialize, ToSchema)]
pub struct VersionCount {
    workflow: String,
    version: u32,
    retrying: u32,
    /// Has the statuses that occur.
    #[schema(value_type = BTreeMap<String, u32>)]
    by_status: BTreeMap<Status, u32>,
}

/// How many of the runs have ended within one second.
#[derive(Debug, Serialize, ToSchema)]
pub struct SecondCount {
    #[schema(format = DateTime)]
    second: String,
    completed: u32,
    /// Runs that have ended in another way.
    other: u32,
}

/// Count the runs that match filters. Each status is exact up to 1,000, unless more than 5,000 runs would have to be checked for it.
#[utoipa::path(get, path = "/run-counts", tag = "runs", params(FilterParams), responses((status = 200, body = RunCounts)))]
async fn count_runs(
    State(http): State<Arc<Http>>,
    Params(params): Params<FilterParams>,
) -> ApiResult<RunCounts> {
    let message = http.list_request(params).await?;
    let reply = http.runs.count(tonic::Request::new(message)).await?;
    let reply = reply.into_inner();
    Ok(JsonResponse::new(reply.positions.clone(), reply.into()))
}

impl Http {
    /// The number of all runs that are retrying.
    pub async fn count_retrying(&self, freshness: Freshness) -> Result<Count, Problem> {
        let filter = v1::RunFilter {
            retrying: true,
            ..v1::RunFilter::default()
        };
        let message = v1::ListRequest {
            stale: freshness == Freshness::Stale,
            filter: Some(filter),
            ..v1::ListRequest::default()
        };
        let reply = self.runs.count(tonic::Request::new(message)).await?;
        Ok(RunCounts::from(reply.into_inner()).retrying)
    }
}

impl From<v1::CountReply> for RunCounts {
    fn from(reply: v1::CountReply) -> Self {
        let by_version: Vec<VersionCount> = reply.versions.into_iter().map(Into::into).collect();
        let by_status = STATUSES.map(|(status, on_wire)| {
            let counts = by_version
                .iter()
                .filter_map(|version| version.by_status.get(&status));
            let exact = !reply.inexact.contains(&on_wire.into());
            (status, Count::of(counts.copied(), exact))
        });
        let seconds = reply.seconds.into_iter().map(|ended| SecondCount {
            second: format::time(ended.second_unix_ms),
            completed: number(ended.completed),
            other: number(ended.other),
        });
        let of_statuses = by_status.iter().map(|(_, runs)| runs.count);
        let retrying = by_version.iter().map(|version| version.retrying);
        Self {
            total: Count::of(of_statuses, reply.inexact.is_empty()),
            retrying: Count::of(retrying, !reply.retrying_inexact),
            by_status: by_status.into(),
            by_version,
            by_second: seconds.collect(),
        }
    }
}

impl From<v1::VersionCount> for VersionCount {
    fn from(version: v1::VersionCount) -> Self {
        let statuses = version.statuses.iter();
        let statuses = statuses.map(|runs| (runs.status().into(), number(runs.count)));
        Self {
            by_status: statuses.collect(),
            workflow: version.workflow,
            version: version.version,
            retrying: number(version.retrying),
        }
    }
}

impl Count {
    fn of(parts: impl Iterator<Item = u32>, exact: bool) -> Self {
        let count = parts.fold(0, u32::saturating_add);
        Self { count, exact }
    }
}
