//! The routes for the views that a run publishes.

use std::sync::Arc;

use axum::extract::State;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{codes, v1};

use crate::api::http::{
    Http,
    extract::{Id, IdAndName, Params, ReadParams},
    payload::Payload,
    response::{ApiResult, JsonResponse, Problem},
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
    });
    let views = views.collect();
    Ok(JsonResponse::new(reply.position, Views { views }))
}

/// Show a view of a run.
#[utoipa::path(
    get, path = "/runs/{id}/views/{name}", tag = "runs",
    params(("id" = String, Path), ("name" = String, Path), ReadParams), responses((status = 200, body = View))
)]
async fn view(
    State(http): State<Arc<Http>>,
    IdAndName(run_id, name): IdAndName,
    Params(params): Params<ReadParams>,
) -> ApiResult<View> {
    let missing = format!("run {run_id} has published no view {name}");
    let message = v1::GetViewRequest {
        run_id,
        name: name.clone(),
    };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.runs.get_view(request.await?).await?.into_inner();
    if !reply.found {
        return Err(Problem::new(codes::NOT_FOUND, missing));
    }
    let value = Payload::from_stored(&reply.value);
    Ok(JsonResponse::new(reply.position, View { name, value }))
}
