//! The route for the durations, builds and rollouts of a workflow.

use std::sync::Arc;

use axum::extract::State;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{resources::history::WorkflowHistory, v1};

use crate::api::http::{
    Http,
    extract::{Id, Params},
    response::{ApiResult, JsonResponse},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(workflow_history))
}

/// The time to show.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct HistoryParams {
    /// `hour` has 60 intervals of a minute, `day` has 48 of 30 minutes, and `week` has 56 of 3 hours. Defaults to `hour`.
    #[serde(default)]
    #[param(inline)]
    last: Span,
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
    Week,
}

/// Show how long the runs and steps of a workflow have taken, how often they have failed, and what was deployed meanwhile.
#[utoipa::path(get, path = "/workflows/{name}/history", tag = "workflows", params(("name" = String, Path), HistoryParams), responses((status = 200, body = WorkflowHistory)))]
async fn workflow_history(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    Params(params): Params<HistoryParams>,
) -> ApiResult<WorkflowHistory> {
    let span = match params.last {
        Span::Hour => v1::HistorySpan::Hour,
        Span::Day => v1::HistorySpan::Day,
        Span::Week => v1::HistorySpan::Week,
    };
    let message = v1::GetHistoryRequest {
        name,
        span: span.into(),
    };
    let request = http.read_request(message, params.stale, None).await?;
    let history = http.workflows.get_history(request).await?.into_inner();
    Ok(JsonResponse::new(history.positions.clone(), history.into()))
}
