//! The routes for the views that a run publishes.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{codes, v1};

use crate::{
    api::http::{
        DEFAULT_WAIT, Http,
        extract::{Id, IdAndName, Params, ReadParams, parse_wait},
        format,
        payload::Payload,
        response::{ApiResult, JsonResponse, Problem},
    },
    time::clock::millis,
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(views))
        .routes(routes!(view))
}

/// The latest value that a run published under a name.
#[derive(Debug, Serialize, ToSchema)]
pub struct View {
    name: String,
    #[schema(value_type = Value)]
    value: Payload,
    /// Stands for the value in the parameter `after`. `null` in a list, and if the API key may not see payloads.
    tag: Option<String>,
    /// Whether the run has ended, so that the view keeps this value. `null` in a list.
    ended: Option<bool>,
}

/// The views of a run.
#[derive(Debug, Serialize, ToSchema)]
pub struct Views {
    /// Sorted by name, at most 100.
    views: Vec<View>,
}

/// List the views of a run.
#[utoipa::path(get, path = "/runs/{id}/views", tag = "runs", params(("id" = String, Path), ReadParams), responses((status = 200, body = Views)))]
async fn views(
    State(http): State<Arc<Http>>,
    Id(run_id): Id,
    Params(params): Params<ReadParams>,
) -> ApiResult<Views> {
    let message = v1::ListViewsRequest { run_id };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.runs.list_views(request.await?).await?.into_inner();
    let views = reply.views.into_iter().map(|view| View {
        value: Payload::from_stored(&view.value),
        name: view.name,
        tag: None,
        ended: None,
    });
    let views = views.collect();
    Ok(JsonResponse::new(reply.position, Views { views }))
}

/// Whether to wait for the next value.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ViewParams {
    /// Wait until the view has another `tag` than this, or the run has ended. `none` waits for the first value.
    after: Option<String>,
    /// How long to wait, such as `10s`: 20 seconds by default, at most 30. A plain number is in seconds.
    wait: Option<String>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
    /// Return data at least as recent as this position, which is the `x-holdfast-position` header of an earlier response.
    at_least: Option<String>,
}

/// Show a view of a run, or wait for its next value.
#[utoipa::path(
    get, path = "/runs/{id}/views/{name}", tag = "runs",
    params(("id" = String, Path), ("name" = String, Path), ViewParams), responses((status = 200, body = View))
)]
async fn view(
    State(http): State<Arc<Http>>,
    IdAndName(run_id, name): IdAndName,
    Params(params): Params<ViewParams>,
) -> ApiResult<View> {
    let missing = format!("run {run_id} has published no view {name}");
    let wait = params.wait.as_deref().map(parse_wait).transpose()?;
    let after = params.after.unwrap_or_default();
    if wait.is_some() && after.is_empty() {
        let problem = "needs `after`: the tag of the value that you have, or `none`";
        return Err(Problem::field("wait", problem));
    }
    let message = v1::GetViewRequest {
        run_id,
        name: name.clone(),
        after,
        wait_ms: millis(wait.unwrap_or(DEFAULT_WAIT)),
    };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.runs.get_view(request.await?).await?.into_inner();
    if !reply.found {
        return Err(Problem::new(codes::NOT_FOUND, missing));
    }
    let view = View {
        name,
        value: Payload::from_stored(&reply.value),
        tag: format::optional_text(reply.tag),
        ended: Some(reply.ended),
    };
    Ok(JsonResponse::new(reply.position, view))
}
