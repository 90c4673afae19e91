//! The routes for workflows and their versions, and for counters of open runs.

mod deploys;
mod errors;
mod history;
mod pauses;

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    codes,
    resources::workflows::{Version, Workflow, by_status},
    v1,
};
use holdfast_raft::Freshness;

use crate::api::{
    http::{
        Http,
        extract::{Body, Id, IdempotencyKey, Params, ReadParams},
        format,
        response::{ApiResult, JsonResponse, Problem},
    },
    runs::routes::counts::Count,
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .merge(deploys::routes())
        .merge(errors::routes())
        .merge(history::routes())
        .merge(pauses::routes())
        .routes(routes!(list))
        .routes(routes!(get, set_current))
        .routes(routes!(overview))
}

/// Workflows that a worker has registered.
#[derive(Debug, Serialize, ToSchema)]
pub struct Workflows {
    workflows: Vec<Workflow>,
}

/// List workflows.
#[utoipa::path(get, operation_id = "list_workflows", path = "/workflows", tag = "workflows", params(ReadParams), responses((status = 200, body = Workflows)))]
async fn list(
    State(http): State<Arc<Http>>,
    Params(params): Params<ReadParams>,
) -> ApiResult<Workflows> {
    let (workflows, positions) = read_workflows(&http, &params).await?;
    Ok(JsonResponse::new(positions, Workflows { workflows }))
}

async fn read_workflows(
    http: &Http,
    params: &ReadParams,
) -> Result<(Vec<Workflow>, Vec<v1::Position>), Problem> {
    let message = v1::ListWorkflowsRequest {};
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.workflows.list(request.await?).await?.into_inner();
    let workflows = reply.workflows.into_iter().map(Workflow::from).collect();
    Ok((workflows, reply.positions))
}

/// Show a workflow in each partition.
#[utoipa::path(get, operation_id = "get_workflow", path = "/workflows/{name}", tag = "workflows", params(("name" = String, Path), ReadParams), responses((status = 200, body = Workflows)))]
async fn get(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    Params(params): Params<ReadParams>,
) -> ApiResult<Workflows> {
    let (mut workflows, positions) = read_workflows(&http, &params).await?;
    workflows.retain(|workflow| workflow.name == name);
    if workflows.is_empty() {
        let message = format!("no worker has registered workflow {name}");
        return Err(Problem::new(codes::NOT_FOUND, message));
    }
    Ok(JsonResponse::new(positions, Workflows { workflows }))
}

/// The version of new runs.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetCurrentRequest {
    current: u32,
}

/// A workflow whose current version was set.
#[derive(Debug, Serialize, ToSchema)]
pub struct CurrentSet {
    name: String,
    current: u32,
    /// The current version before the change.
    previous: u32,
}

/// Set the version of new runs. Open runs keep their version.
#[utoipa::path(
    put, path = "/workflows/{name}", tag = "workflows",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = SetCurrentRequest, responses((status = 200, body = CurrentSet))
)]
async fn set_current(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
    Body(SetCurrentRequest { current }): Body<SetCurrentRequest>,
) -> ApiResult<CurrentSet> {
    let message = v1::SetCurrentRequest {
        name: name.clone(),
        version: current,
        request_id: key.value,
    };
    let reply = http.workflows.set_current(tonic::Request::new(message));
    let reply = reply.await;
    let reply =
        reply.map_err(|error| Problem::from(error).with_field_name("version", "current"))?;
    let reply = reply.into_inner();
    let body = CurrentSet {
        name,
        current,
        previous: reply.previous,
    };
    Ok(JsonResponse::new(reply.positions, body))
}

/// Counters of open runs over all partitions.
#[derive(Debug, Serialize, ToSchema)]
pub struct Overview {
    open_runs: OpenRuns,
    /// Open runs in which a step or an undo has failed and is retried. They are also counted under their statuses.
    retrying: Count,
    workflows: Vec<WorkflowVersion>,
    /// Workflows whose last three runs or more have failed or timed out, with the number of these runs.
    failing_workflows: BTreeMap<String, u32>,
    /// Workflows that no worker has registered, although child runs wait for them. `open_runs` counts these runs, too.
    missing_workflows: Vec<MissingWorkflow>,
}

/// A workflow that child runs wait for, over all partitions. Its worker is not deployed yet, or its name is misspelled.
#[derive(Debug, Serialize, ToSchema)]
pub struct MissingWorkflow {
    name: String,
    open_runs: String,
    /// The registered workflow with the most similar name.
    nearest: Option<String>,
}

/// A workflow needs attention after this many failures in a row. The alert in `deploy/monitoring/alerts.yml` has the same number.
const FAILING_FROM: u32 = 3;

/// Number of open runs in each status.
#[derive(Debug, Serialize, ToSchema)]
pub struct OpenRuns {
    scheduled: String,
    ready: String,
    running: String,
    waiting: String,
    paused: String,
    quarantined: String,
    undoing: String,
}

/// A version of a workflow over all partitions.
#[derive(Debug, Serialize, ToSchema)]
pub struct WorkflowVersion {
    name: String,
    version: u32,
    /// Whether new runs use it.
    current: bool,
    queue: String,
    /// Whether a connected worker can execute it.
    served: bool,
    /// Whether it has open runs but no worker.
    stranded: bool,
    open_runs: String,
    /// Number of open runs in each status.
    by_status: BTreeMap<String, String>,
    /// Number of dead letters that it has refused.
    dead_letters: String,
    /// Number of its other losses, since its last day without any.
    dropped: String,
}

/// Count open runs by status and workflow version. This is fast, because it reads only counters and the runs that are retrying.
#[utoipa::path(get, path = "/overview", tag = "overview", params(ReadParams), responses((status = 200, body = Overview)))]
async fn overview(
    State(http): State<Arc<Http>>,
    Params(params): Params<ReadParams>,
) -> ApiResult<Overview> {
    let freshness = http.freshness(params.stale, params.at_least.as_deref());
    let (overview, positions) = http.overview(freshness.await?).await?;
    Ok(JsonResponse::new(positions, overview))
}

impl Http {
    /// The overview, with the positions that it reflects.
    pub async fn overview(
        &self,
        freshness: Freshness,
    ) -> Result<(Overview, Vec<v1::Position>), Problem> {
        let mut request = tonic::Request::new(v1::ListWorkflowsRequest {});
        request.extensions_mut().insert(freshness);
        let reply = self.workflows.list(request).await?.into_inner();
        let retrying = self.count_retrying(freshness).await?;
        let overview = Overview::new(reply.workflows, &reply.missing, retrying);
        Ok((overview, reply.positions))
    }
}

impl Overview {
    /// Adds up the counters of all partitions.
    fn new(
        workflows: Vec<v1::WorkflowInfo>,
        missing: &[v1::MissingWorkflow],
        retrying: Count,
    ) -> Self {
        let mut versions: BTreeMap<(String, u32), v1::VersionInfo> = BTreeMap::new();
        let mut current = BTreeMap::new();
        let mut failing_workflows = BTreeMap::new();
        for workflow in workflows {
            if workflow.failures_in_a_row >= FAILING_FROM {
                *failing_workflows.entry(workflow.name.clone()).or_default() +=
                    workflow.failures_in_a_row;
            }
            for part in workflow.versions {
                let key = (workflow.name.clone(), part.version);
                add_version(versions.entry(key).or_default(), part);
            }
            current.insert(workflow.name, workflow.current);
        }
        let all = versions
            .values()
            .flat_map(|version| version.by_state.clone());
        let without_workflow = missing
            .iter()
            .flat_map(|workflow| workflow.by_state.clone());
        let all = by_status(all.chain(without_workflow));
        let count = |status: &str| all.get(status).copied().unwrap_or_default().to_string();
        let open_runs = OpenRuns {
            scheduled: count("scheduled"),
            ready: count("ready"),
            running: count("running"),
            waiting: count("waiting"),
            paused: count("paused"),
            quarantined: count("quarantined"),
            undoing: count("undoing"),
        };
        let workflows = versions.into_iter().map(|((name, version), sum)| {
            let sum = Version::from(sum);
            WorkflowVersion {
                current: current.get(&name) == Some(&version),
                name,
                version,
                queue: sum.queue,
                served: sum.served,
                stranded: sum.stranded,
                open_runs: sum.open_runs,
                by_status: sum.by_status,
                dead_letters: sum.dead_letters,
                dropped: sum.dropped,
            }
        });
        Self {
            open_runs,
            retrying,
            workflows: workflows.collect(),
            failing_workflows,
            missing_workflows: add_up_missing(missing),
        }
    }
}

fn add_up_missing(parts: &[v1::MissingWorkflow]) -> Vec<MissingWorkflow> {
    let mut sums: BTreeMap<&str, (u64, &str)> = BTreeMap::new();
    for part in parts {
        let (open_runs, _) = sums.entry(&part.name).or_insert((0, &part.nearest));
        *open_runs += part.by_state.values().sum::<u64>();
    }
    let workflows = sums
        .into_iter()
        .map(|(name, (open_runs, nearest))| MissingWorkflow {
            name: name.to_owned(),
            open_runs: open_runs.to_string(),
            nearest: format::optional_text(nearest.to_owned()),
        });
    workflows.collect()
}

/// Adds the counters that one partition has of a version.
fn add_version(sum: &mut v1::VersionInfo, part: v1::VersionInfo) {
    sum.version = part.version;
    sum.queue = part.queue;
    sum.open_runs += part.open_runs;
    sum.dead_letters += part.dead_letters;
    sum.dropped += part.dropped;
    sum.served |= part.served;
    sum.stranded |= part.stranded;
    for (status, count) in part.by_state {
        *sum.by_state.entry(status).or_default() += count;
    }
}
