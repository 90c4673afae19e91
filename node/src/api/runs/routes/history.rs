//! The route that says how many runs have ended in the last hour or day.

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::resources::format::number;
use holdfast_raft::Freshness;
use holdfast_scheduler::{ids::Name, time::Timestamp, values::ended_runs::EndedRuns, views};

use crate::api::{
    Hop,
    access::Caller,
    http::{
        Http,
        extract::Params,
        format,
        response::{ApiResult, JsonResponse},
    },
};

const MINUTE_MS: u64 = 60_000;
/// No entry is applied during a read, so a day is read in parts.
const MINUTES_IN_ONE_READ: u64 = 60;

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(run_history))
}

/// The time to show.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct HistoryParams {
    /// `hour` has 60 intervals of a minute, and `day` has 48 of 30 minutes. Defaults to `hour`.
    #[serde(default)]
    #[param(inline)]
    last: Span,
    /// Only runs of this workflow.
    workflow: Option<String>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
}

#[derive(Debug, Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Span {
    #[default]
    Hour,
    Day,
}

impl Span {
    fn minutes(self) -> u64 {
        match self {
            Self::Hour => 60,
            Self::Day => 1_440,
        }
    }

    fn interval_ms(self) -> u64 {
        match self {
            Self::Hour => MINUTE_MS,
            Self::Day => 30 * MINUTE_MS,
        }
    }
}

/// How many runs have ended in each interval.
#[derive(Debug, Serialize, ToSchema)]
pub struct RunHistory {
    /// The beginning of the first interval.
    #[schema(format = DateTime)]
    from: String,
    /// The end of the last interval, which is not over yet.
    #[schema(format = DateTime)]
    until: String,
    /// The length of an interval.
    interval_seconds: u32,
    /// Always `true`: the cluster counts runs.
    counting: bool,
    /// Sorted by time and workflow. Intervals in which no run of a workflow has ended are left out.
    counts: Vec<EndedCount>,
}

/// The runs of a workflow that have ended in one interval. A run that was restarted counts each time it ends.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct EndedCount {
    /// The beginning of the interval.
    #[schema(format = DateTime)]
    from: String,
    workflow: String,
    completed: u32,
    failed: u32,
    cancelled: u32,
    terminated: u32,
    timed_out: u32,
}

impl EndedCount {
    fn add(&mut self, runs: &EndedRuns) {
        for (sum, count) in [
            (&mut self.completed, runs.completed),
            (&mut self.failed, runs.failed),
            (&mut self.cancelled, runs.cancelled),
            (&mut self.terminated, runs.terminated),
            (&mut self.timed_out, runs.timed_out),
        ] {
            *sum = sum.saturating_add(number(count));
        }
    }
}

/// Count the runs that have ended in the last hour or day, by time, workflow and status. The counts are exact, and include runs that were deleted since.
#[utoipa::path(get, path = "/run-history", tag = "overview", params(HistoryParams), responses((status = 200, body = RunHistory)))]
async fn run_history(
    State(http): State<Arc<Http>>,
    Params(params): Params<HistoryParams>,
) -> ApiResult<RunHistory> {
    let (api, caller) = (&http.api, Caller::current());
    if let Some(workflow) = &params.workflow {
        caller.verify_workflow(workflow)?;
    }
    let is_selected = |workflow: &Name| {
        let wanted = params.workflow.as_deref();
        wanted.is_none_or(|wanted| wanted == workflow.as_str())
            && caller.permits_workflow(workflow.as_str())
    };
    let partitions = api.partitions_for(Hop::First)?;
    let now = partitions
        .iter()
        .map(|partition| partition.approximate_now());
    let (now_ms, interval_ms) = (now.max().unwrap_or_default().0, params.last.interval_ms());
    let interval_of = |time_ms: u64| time_ms - time_ms % interval_ms;
    let until_ms = interval_of(now_ms) + interval_ms;
    let from_ms = until_ms.saturating_sub(params.last.minutes() * MINUTE_MS);

    let mut counts: BTreeMap<(u64, Name), EndedCount> = BTreeMap::new();
    let mut positions = Vec::new();
    let freshness = http.freshness(params.stale, None).await?;
    for partition in &partitions {
        let ((), position) = api.read(partition, freshness, |_| Ok(())).await?;
        positions.push(position);
        for part in 0..params.last.minutes() / MINUTES_IN_ONE_READ {
            let first = Timestamp(from_ms + part * MINUTES_IN_ONE_READ * MINUTE_MS);
            let read = api.scan(partition, Freshness::Stale, move |rows| {
                views::ended_runs(rows, first, MINUTES_IN_ONE_READ)
            });
            let (found, _) = read.await?;
            for (workflow, runs) in found
                .into_iter()
                .filter(|(workflow, _)| is_selected(workflow))
            {
                let place = (interval_of(runs.minute.0), workflow);
                counts.entry(place).or_default().add(&runs);
            }
        }
    }
    let counts = counts
        .into_iter()
        .map(|((from_ms, workflow), count)| EndedCount {
            from: format::time(from_ms),
            workflow: workflow.to_string(),
            ..count
        });
    let history = RunHistory {
        from: format::time(from_ms),
        until: format::time(until_ms),
        interval_seconds: number(interval_ms / 1_000),
        counting: true,
        counts: counts.collect(),
    };
    Ok(JsonResponse::new(positions, history))
}
