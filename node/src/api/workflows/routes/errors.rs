//! The routes that list the causes of recent errors, and mark them.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::{
        errors::{CauseMark, ErrorKind},
        format::number,
    },
    v1,
};

use crate::api::http::{
    Http,
    extract::{Body, IdAndName, IdempotencyKey, Params},
    format,
    response::{ApiResult, JsonResponse},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(errors))
        .routes(routes!(mark_cause))
}

/// The filter of recent errors.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ErrorsParams {
    /// Only errors of this workflow. Defaults to all workflows.
    workflow: Option<String>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
    /// Return data at least as recent as this position, which is the `x-holdfast-position` header of an earlier response.
    at_least: Option<String>,
}

/// Errors of recent runs.
#[derive(Debug, Serialize, ToSchema)]
pub struct Errors {
    /// Most frequent first.
    errors: Vec<ErrorKind>,
    /// Number of runs that were examined.
    looked_at: u32,
    /// Whether all runs were examined.
    complete: bool,
}

/// List the errors of recent runs by their causes.
#[utoipa::path(get, path = "/errors", tag = "overview", params(ErrorsParams), responses((status = 200, body = Errors)))]
async fn errors(
    State(http): State<Arc<Http>>,
    Params(params): Params<ErrorsParams>,
) -> ApiResult<Errors> {
    let workflow = params.workflow.unwrap_or_default();
    let message = v1::ListErrorsRequest { workflow };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.runs.list_errors(request.await?).await?.into_inner();
    let body = Errors {
        errors: reply.errors.into_iter().map(ErrorKind::from).collect(),
        looked_at: number(reply.looked_at),
        complete: reply.complete,
    };
    Ok(JsonResponse::new(reply.positions, body))
}

/// The mark of a cause.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MarkedCause {
    #[serde(deserialize_with = "format::deserialize_choice")]
    mark: CauseMark,
}

/// Say that the errors with one cause need no repair, or take that back. No run changes.
#[utoipa::path(
    put, path = "/workflows/{name}/causes/{cause}", tag = "overview",
    params(("name" = String, Path), ("cause" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = MarkedCause, responses((status = 200, body = MarkedCause))
)]
async fn mark_cause(
    State(http): State<Arc<Http>>,
    IdAndName(workflow, cause): IdAndName,
    key: IdempotencyKey,
    Body(marked): Body<MarkedCause>,
) -> ApiResult<MarkedCause> {
    let message = v1::MarkCauseRequest {
        workflow,
        cause,
        mark: v1::CauseMark::from(marked.mark).into(),
        request_id: key.repeatable(),
    };
    let reply = http.runs.mark_cause(tonic::Request::new(message)).await?;
    Ok(JsonResponse::new(reply.into_inner().positions, marked))
}
