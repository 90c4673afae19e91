//! The routes that repeat a finished run, and that say before which effects happen again.

use std::sync::Arc;

use axum::{extract::State, http::StatusCode};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{resources::restarts::RestartPreview, v1};

use super::start_request::Started;
use crate::api::http::{
    Http,
    extract::{Body, Id, IdempotencyKey, Params},
    response::{ApiResult, JsonResponse},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(restart, preview))
}

/// Where a finished run begins again.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RestartRequest {
    /// First step that runs again: its name, or `#` and the number of its journal entry, such as `#3`. Defaults to the beginning.
    from: Option<String>,
    /// Repeat only what has failed or was undone, and what the workflow requested after it had seen that. Excludes `from`.
    #[serde(default)]
    from_failure: bool,
    /// With `from_failure`: continue the earlier generation, whose folded state a new start has left behind.
    #[serde(default)]
    earlier: bool,
}

/// Where the run would begin again.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct PreviewParams {
    /// As in the request that restarts the run.
    from: Option<String>,
    /// As in the request that restarts the run.
    #[serde(default)]
    from_failure: bool,
    /// As in the request that restarts the run.
    #[serde(default)]
    earlier: bool,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
}

/// Begin a new generation of a finished run, with the same input and timeout, and the current version. It keeps the results before a step, or those that do not follow from a failure.
#[utoipa::path(
    post, path = "/runs/{id}/restart", tag = "runs",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<RestartRequest>,
    responses(
        (status = 201, body = Started, description = "The run was restarted"),
        (status = 200, body = Started, description = "An earlier request with this key restarted the run"),
    )
)]
async fn restart(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    key: IdempotencyKey,
    Body(request): Body<RestartRequest>,
) -> ApiResult<Started> {
    let message = v1::RestartRequest {
        run_id: id,
        from: request.from,
        request_id: key.value,
        from_failure: request.from_failure,
        earlier: request.earlier,
    };
    let reply = http.runs.restart(tonic::Request::new(message)).await?;
    let reply = reply.into_inner();
    let status = if reply.created {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    let response = JsonResponse::new(reply.position, Started::from(reply));
    Ok(response.with_status(status))
}

/// Say which effects would happen again if a finished run was restarted. A restart that would be refused is refused here, too.
#[utoipa::path(
    get, operation_id = "preview_restart", path = "/runs/{id}/restart", tag = "runs",
    params(("id" = String, Path), PreviewParams),
    responses((status = 200, body = RestartPreview))
)]
async fn preview(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    Params(params): Params<PreviewParams>,
) -> ApiResult<RestartPreview> {
    let message = v1::RestartRequest {
        run_id: id,
        from: params.from,
        request_id: String::new(),
        from_failure: params.from_failure,
        earlier: params.earlier,
    };
    let request = http.read_request(message, params.stale, None).await?;
    let preview = http.runs.preview_restart(request).await?.into_inner();
    Ok(JsonResponse::new(preview.position, preview.into()))
}
