//! The routes that list open steps and that record the outcome of a step by hand.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::runs::StepInFlight,
    v1::{self, settle_step_request::Outcome},
};

use super::changes::{Changed, changed};
use crate::api::http::{
    Http,
    extract::{Body, IdAndName, IdempotencyKey, Params},
    format,
    payload::{self, Payload},
    response::{ApiResult, JsonResponse, Problem},
    with_large_payloads,
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    let complete = OpenApiRouter::new().routes(routes!(complete_step));
    OpenApiRouter::new()
        .routes(routes!(list))
        .merge(with_large_payloads(complete, 1))
        .routes(routes!(fail_step))
}

/// Which steps to list.
#[derive(Debug, Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StepFilter {
    /// A worker executes them.
    Running,
    /// Their last attempt failed, and they are retried.
    Retrying,
    /// They have not changed for a minute, or have been running for ten.
    Overdue,
}

impl From<StepFilter> for v1::StepFilter {
    fn from(filter: StepFilter) -> Self {
        match filter {
            StepFilter::Running => Self::Running,
            StepFilter::Retrying => Self::Retrying,
            StepFilter::Overdue => Self::Overdue,
        }
    }
}

/// The filter and the page of a list of steps.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ListParams {
    /// Only running, retrying or overdue steps. Defaults to all open steps.
    #[param(inline)]
    only: Option<StepFilter>,
    /// Steps per page: 50 by default, at most 500. `limit` is an alias.
    #[serde(alias = "limit")]
    page_size: Option<u32>,
    /// `next_page_token` of the previous page.
    page_token: Option<String>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
    /// Return data at least as recent as this position, which is the `x-holdfast-position` header of an earlier response.
    at_least: Option<String>,
}

/// A page of open steps, sorted by run ID.
#[derive(Debug, Serialize, ToSchema)]
pub struct Steps {
    steps: Vec<StepInFlight>,
    /// `null` on the last page.
    next_page_token: Option<String>,
}

/// List the open steps of all runs.
#[utoipa::path(get, operation_id = "list_steps", path = "/steps", tag = "runs", params(ListParams), responses((status = 200, body = Steps)))]
async fn list(
    State(http): State<Arc<Http>>,
    Params(params): Params<ListParams>,
) -> ApiResult<Steps> {
    let filter = params.only.map(v1::StepFilter::from);
    let message = v1::ListStepsRequest {
        filter: filter.unwrap_or_default().into(),
        page_size: params.page_size.unwrap_or_default(),
        page_token: params.page_token.unwrap_or_default(),
    };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.runs.list_steps(request.await?).await?.into_inner();
    let steps = Steps {
        steps: reply.steps.into_iter().map(StepInFlight::from).collect(),
        next_page_token: format::optional_text(reply.next_page_token),
    };
    Ok(JsonResponse::new(reply.positions, steps))
}

/// The result of a step.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompleteStepRequest {
    /// Output of the step. Leave it out for an undo.
    #[serde(default, deserialize_with = "payload::deserialize_some")]
    #[schema(value_type = Option<Value>)]
    output: Option<Payload>,
    /// Who decided this. Stored in the journal.
    by: Option<String>,
    /// Stored in the journal.
    reason: Option<String>,
}

/// Mark a step or an undo as completed, and continue the run. For steps that are held, retried or cannot succeed.
#[utoipa::path(
    post, path = "/runs/{id}/steps/{step}/complete", tag = "runs",
    params(
        ("id" = String, Path),
        ("step" = String, Path, description = "Name of the step, or its number in the run, such as `#3` (`%233` in a URL)"),
        ("Idempotency-Key" = Option<String>, Header),
    ),
    request_body = Option<CompleteStepRequest>, responses((status = 200, body = Changed))
)]
async fn complete_step(
    State(http): State<Arc<Http>>,
    IdAndName(id, step): IdAndName,
    key: IdempotencyKey,
    Body(request): Body<CompleteStepRequest>,
) -> ApiResult<Changed> {
    let output = request.output.map(Payload::into_bytes);
    let message = v1::SettleStepRequest {
        run_id: id,
        step,
        outcome: Some(Outcome::Output(output.unwrap_or_default())),
        by: request.by.unwrap_or_default(),
        reason: request.reason.unwrap_or_default(),
        request_id: key.value,
    };
    settle(&http, message).await
}

/// The failure of a step.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FailStepRequest {
    /// A code that the workflow code can check.
    code: String,
    /// Error message.
    message: Option<String>,
    /// Who decided this. Stored in the journal.
    by: Option<String>,
    /// Stored in the journal.
    reason: Option<String>,
}

/// Mark a step as failed, and continue the run. For steps that are held, retried or cannot succeed.
#[utoipa::path(
    post, path = "/runs/{id}/steps/{step}/fail", tag = "runs",
    params(
        ("id" = String, Path),
        ("step" = String, Path, description = "Name of the step, or its number in the run, such as `#3` (`%233` in a URL)"),
        ("Idempotency-Key" = Option<String>, Header),
    ),
    request_body = FailStepRequest, responses((status = 200, body = Changed))
)]
async fn fail_step(
    State(http): State<Arc<Http>>,
    IdAndName(id, step): IdAndName,
    key: IdempotencyKey,
    Body(request): Body<FailStepRequest>,
) -> ApiResult<Changed> {
    let failure = v1::Failure {
        code: request.code,
        message: request.message.unwrap_or_default(),
    };
    let message = v1::SettleStepRequest {
        run_id: id,
        step,
        outcome: Some(Outcome::Failure(failure)),
        by: request.by.unwrap_or_default(),
        reason: request.reason.unwrap_or_default(),
        request_id: key.value,
    };
    settle(&http, message).await
}

async fn settle(http: &Http, message: v1::SettleStepRequest) -> ApiResult<Changed> {
    let id = message.run_id.clone();
    let reply = http.runs.settle_step(tonic::Request::new(message)).await;
    let reply =
        reply.map_err(|error| Problem::from(error).with_field_name("failure.code", "code"))?;
    Ok(changed(id, reply))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_output_of_null_differs_from_one_that_was_left_out() {
        for (body, has_output) in [(r#"{"output":null}"#, true), ("{}", false)] {
            let request: CompleteStepRequest = serde_json::from_str(body).unwrap();
            assert_eq!(request.output.is_some(), has_output);
        }
    }
}
