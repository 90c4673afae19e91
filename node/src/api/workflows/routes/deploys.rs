//! The routes that change which versions new and open runs use.

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::workflows::{DivergingRun, MovedRun, UnreadableValue},
    v1,
};

use crate::api::http::{
    Http,
    extract::{Body, Id, IdAndName, IdempotencyKey},
    format,
    response::{ApiResult, JsonResponse, Problem},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(set_ramp))
        .routes(routes!(retire))
        .routes(routes!(check))
        .routes(routes!(move_runs))
}

/// The version in a path, with or without the letter `v`.
fn version_number(text: &str) -> Result<u32, Problem> {
    let number = text.strip_prefix(['v', 'V']).unwrap_or(text).parse();
    number.map_err(|_| Problem::field("version", format!("{text} is not a number, such as 3")))
}

/// A share of the new runs, and the version that they use.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetRampRequest {
    version: u32,
    /// Percentage of new runs. The run ID decides whether a run belongs to them.
    #[schema(minimum = 1, maximum = 99)]
    percent: u32,
}

/// A workflow whose new runs use two versions.
#[derive(Debug, Serialize, ToSchema)]
pub struct RampSet {
    name: String,
    version: u32,
    percent: u32,
    /// Version of the other new runs.
    current: u32,
}

/// Start a share of the new runs with another version. Setting the current version ends this.
#[utoipa::path(
    put, path = "/workflows/{name}/ramp", tag = "workflows",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = SetRampRequest, responses((status = 200, body = RampSet))
)]
async fn set_ramp(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
    Body(SetRampRequest { version, percent }): Body<SetRampRequest>,
) -> ApiResult<RampSet> {
    let message = v1::SetRampRequest {
        name: name.clone(),
        version,
        percent,
        request_id: key.repeatable(),
    };
    let reply = http.workflows.set_ramp(tonic::Request::new(message)).await;
    let is_share = (1..100).contains(&percent);
    let field = if is_share { "version" } else { "percent" };
    let reply = reply.map_err(|error| Problem::from(error).about(field))?;
    let reply = reply.into_inner();
    let body = RampSet {
        name,
        version,
        percent,
        current: reply.current,
    };
    Ok(JsonResponse::new(reply.positions, body))
}

/// A removed version.
#[derive(Debug, Serialize, ToSchema)]
pub struct Retired {
    name: String,
    version: u32,
}

/// Remove a version that neither open nor new runs use.
#[utoipa::path(
    delete, operation_id = "retire_version", path = "/workflows/{name}/versions/{version}", tag = "workflows",
    params(("name" = String, Path), ("version" = u32, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = Retired))
)]
async fn retire(
    State(http): State<Arc<Http>>,
    IdAndName(name, version): IdAndName,
    key: IdempotencyKey,
) -> ApiResult<Retired> {
    let version = version_number(&version)?;
    let message = v1::RetireVersionRequest {
        name: name.clone(),
        version,
        request_id: key.repeatable(),
    };
    let reply = http.workflows.retire(tonic::Request::new(message));
    let reply = reply.await?.into_inner();
    Ok(JsonResponse::new(
        reply.positions,
        Retired { name, version },
    ))
}

/// What new code may change about the past of a run: the `values` of replies and views, `fields` of the folded state that it does not read, or `outcomes`, where a refusal becomes a reply or the reverse.
#[derive(Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AcceptedChange {
    Values,
    Fields,
    Outcomes,
}

fn accepted(changes: &[AcceptedChange]) -> v1::AcceptedChanges {
    v1::AcceptedChanges {
        values: changes.contains(&AcceptedChange::Values),
        fields: changes.contains(&AcceptedChange::Fields),
        outcomes: changes.contains(&AcceptedChange::Outcomes),
    }
}

/// Which runs to check.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckRequest {
    /// `next_page_token` of the previous response. Defaults to the first runs.
    page_token: Option<String>,
    /// Changes that do not count as a misfit.
    #[serde(default)]
    accept: Vec<AcceptedChange>,
}

/// Runs that a worker has replayed with the code of a version.
#[derive(Debug, Serialize, ToSchema)]
pub struct Checked {
    /// Name of the worker.
    worker: String,
    /// Number of runs replayed for this response.
    replayed: String,
    diverging: Vec<DivergingRun>,
    /// IDs of the runs that fit, but in which a call of a model has another prompt than its recorded answer.
    changed_prompts: Vec<String>,
    /// Number of stored requests, signals and inputs that were checked for this response.
    checked_values: String,
    /// Number of those whose type the worker does not know.
    unchecked_values: String,
    unreadable_values: Vec<UnreadableValue>,
    /// What the options of the version would change, each with the number of entities in this response that it concerns.
    option_effects: BTreeMap<String, String>,
    /// Send it in the next request. `null` once all runs are checked.
    next_page_token: Option<String>,
}

/// Replay open runs on a connected worker that has this version, and list the runs and stored values that its code does not fit. Nothing changes.
#[utoipa::path(
    post, operation_id = "check_version", path = "/workflows/{name}/versions/{version}/check", tag = "workflows",
    params(("name" = String, Path), ("version" = u32, Path)),
    request_body = Option<CheckRequest>, responses((status = 200, body = Checked))
)]
async fn check(
    State(http): State<Arc<Http>>,
    IdAndName(name, version): IdAndName,
    Body(CheckRequest { page_token, accept }): Body<CheckRequest>,
) -> ApiResult<Checked> {
    let message = v1::CheckVersionRequest {
        name,
        version: version_number(&version)?,
        page_token: page_token.unwrap_or_default(),
        accept: Some(accepted(&accept)),
    };
    let reply = http.workflows.check(tonic::Request::new(message));
    let reply = reply.await?.into_inner();
    let body = Checked {
        worker: reply.worker,
        replayed: reply.replayed.to_string(),
        diverging: reply
            .diverging
            .into_iter()
            .map(DivergingRun::from)
            .collect(),
        changed_prompts: reply.changed_prompts,
        checked_values: reply.checked_values.to_string(),
        unchecked_values: reply.unchecked_values.to_string(),
        unreadable_values: reply
            .unreadable_values
            .into_iter()
            .map(Into::into)
            .collect(),
        option_effects: reply
            .option_effects
            .into_iter()
            .map(|option| (option.effect, option.entities.to_string()))
            .collect(),
        next_page_token: format::optional_text(reply.next_page_token),
    };
    Ok(JsonResponse::new(reply.positions, body))
}

/// The runs to move.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveRequest {
    #[schema(max_items = 500)]
    run_ids: Vec<String>,
    /// Changes that do not count as a misfit.
    #[serde(default)]
    accept: Vec<AcceptedChange>,
    /// Move each run when it folds the next time, without a replay. Excludes `accept`.
    #[serde(default)]
    at_fold: bool,
}

/// What happened to each run.
#[derive(Debug, Serialize, ToSchema)]
pub struct MovedRuns {
    runs: Vec<MovedRun>,
}

/// Move open runs to this version. Each run is replayed first, and stays where it is if the code does not fit it.
#[utoipa::path(
    post, path = "/workflows/{name}/versions/{version}/move", tag = "workflows",
    params(("name" = String, Path), ("version" = u32, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = MoveRequest, responses((status = 200, body = MovedRuns))
)]
async fn move_runs(
    State(http): State<Arc<Http>>,
    IdAndName(name, version): IdAndName,
    key: IdempotencyKey,
    Body(MoveRequest {
        run_ids,
        accept,
        at_fold,
    }): Body<MoveRequest>,
) -> ApiResult<MovedRuns> {
    let message = v1::MoveRunsRequest {
        name,
        version: version_number(&version)?,
        run_ids,
        request_id: key.repeatable(),
        accept: Some(accepted(&accept)),
        at_fold,
    };
    let reply = http.workflows.move_runs(tonic::Request::new(message)).await;
    let reply = reply.map_err(|error| Problem::from(error).with_field_name("id", "run_ids"))?;
    let reply = reply.into_inner();
    let runs = reply.runs.into_iter().map(MovedRun::from).collect();
    Ok(JsonResponse::new(reply.positions, MovedRuns { runs }))
}
