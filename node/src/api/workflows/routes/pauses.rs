//! The routes that pause and resume a workflow.

use std::sync::Arc;

use axum::extract::State;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::v1;

use crate::api::http::{
    Http,
    extract::{Id, IdempotencyKey},
    response::{ApiResult, JsonResponse},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(pause))
        .routes(routes!(resume))
}

/// A workflow that was paused or resumed.
#[derive(Debug, Serialize, ToSchema)]
pub struct PauseSet {
    name: String,
    paused: bool,
}

/// Pause a workflow. Starts are kept, and its runs get workers only for undos.
#[utoipa::path(
    post, operation_id = "pause_workflow", path = "/workflows/{name}/pause", tag = "workflows",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = PauseSet))
)]
async fn pause(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
) -> ApiResult<PauseSet> {
    let paused = true;
    set(&http, PauseSet { name, paused }, key).await
}

/// Resume a paused workflow.
#[utoipa::path(
    post, operation_id = "resume_workflow", path = "/workflows/{name}/resume", tag = "workflows",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = PauseSet))
)]
async fn resume(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
) -> ApiResult<PauseSet> {
    let paused = false;
    set(&http, PauseSet { name, paused }, key).await
}

async fn set(http: &Http, wanted: PauseSet, key: IdempotencyKey) -> ApiResult<PauseSet> {
    let message = v1::SetPausedRequest {
        name: wanted.name.clone(),
        paused: wanted.paused,
        request_id: key.repeatable(),
    };
    let reply = http.workflows.set_paused(tonic::Request::new(message));
    let positions = reply.await?.into_inner().positions;
    Ok(JsonResponse::new(positions, wanted))
}
