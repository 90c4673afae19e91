//! The routes that list, retry and discard dead letters.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::{dead_letters::DeadLetter, format},
    v1,
};

use crate::api::http::{
    Http,
    extract::{Body, Params},
    response::{ApiResult, JsonResponse},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(list_dead_letters))
        .routes(routes!(retry_dead_letters))
        .routes(routes!(discard_dead_letters))
}

#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListParams {
    /// Only the dead letters of this entity.
    run_id: Option<String>,
    /// Only those of this kind of entity.
    workflow: Option<String>,
    /// Only those with this `cause`.
    cause: Option<String>,
    /// Include inputs and tracebacks.
    #[serde(default)]
    payloads: bool,
    /// The default is 50, and the maximum 500. A short page need not be the last one.
    page_size: Option<u32>,
    /// `next_page_token` of the previous page.
    page_token: Option<String>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
    /// Return data at least as recent as this position.
    at_least: Option<String>,
}

/// A page of dead letters.
#[derive(Debug, Serialize, ToSchema)]
pub struct DeadLetters {
    dead_letters: Vec<DeadLetter>,
    /// `null` on the last page.
    next_page_token: Option<String>,
}

/// List the refused requests that entities keep, by entity and in the order of their arrival.
#[utoipa::path(get, path = "/dead-letters", tag = "entities", params(ListParams), responses((status = 200, body = DeadLetters)))]
async fn list_dead_letters(
    State(http): State<Arc<Http>>,
    Params(params): Params<ListParams>,
) -> ApiResult<DeadLetters> {
    let message = v1::ListDeadLettersRequest {
        run_id: params.run_id.unwrap_or_default(),
        workflow: params.workflow.unwrap_or_default(),
        cause: params.cause.unwrap_or_default(),
        payloads: params.payloads,
        page_size: params.page_size.unwrap_or_default(),
        page_token: params.page_token.unwrap_or_default(),
    };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http
        .entities
        .list_dead_letters(request.await?)
        .await?
        .into_inner();
    let page = DeadLetters {
        dead_letters: reply.dead_letters.into_iter().map(Into::into).collect(),
        next_page_token: format::optional_text(reply.next_page_token),
    };
    Ok(JsonResponse::new(reply.positions, page))
}

/// Selects dead letters by their IDs, or by their cause.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeDeadLettersRequest {
    /// ID of the entity. With a cause, it is optional.
    run_id: Option<String>,
    /// IDs of requests. Those that are no dead letters any more are left out.
    #[serde(default)]
    #[schema(max_items = 256)]
    request_ids: Vec<String>,
    /// Takes the place of the IDs. A request then changes one page of dead letters.
    cause: Option<String>,
    /// `next_page_token` of the previous response.
    page_token: Option<String>,
    /// Stored in the audit log.
    reason: Option<String>,
}

/// What has happened to the selected dead letters.
#[derive(Debug, Serialize, ToSchema)]
pub struct DeadLettersChanged {
    changed: u32,
    /// Number of dead letters with this cause that are not retried, because clients have sent them.
    left_to_ids: u32,
    /// Send it in the next request. `null` once all are changed.
    next_page_token: Option<String>,
}

/// Queue dead letters again, with their IDs, or send them again if they have a `target_run_id`. A cause selects only those that workflows have sent.
#[utoipa::path(
    post, path = "/dead-letters/retry", tag = "entities", request_body = ChangeDeadLettersRequest,
    responses(
        (status = 200, body = DeadLettersChanged),
        (status = 409, description = "An entity was terminated, and has to be restarted first"),
    )
)]
async fn retry_dead_letters(
    State(http): State<Arc<Http>>,
    Body(request): Body<ChangeDeadLettersRequest>,
) -> ApiResult<DeadLettersChanged> {
    Ok(changed(
        http.entities.retry_dead_letters(message(request)).await?,
    ))
}

/// Make the refusals of dead letters final, and delete their inputs.
#[utoipa::path(
    post, path = "/dead-letters/discard", tag = "entities", request_body = ChangeDeadLettersRequest,
    responses((status = 200, body = DeadLettersChanged))
)]
async fn discard_dead_letters(
    State(http): State<Arc<Http>>,
    Body(request): Body<ChangeDeadLettersRequest>,
) -> ApiResult<DeadLettersChanged> {
    Ok(changed(
        http.entities.discard_dead_letters(message(request)).await?,
    ))
}

fn message(request: ChangeDeadLettersRequest) -> tonic::Request<v1::ChangeDeadLettersRequest> {
    tonic::Request::new(v1::ChangeDeadLettersRequest {
        run_id: request.run_id.unwrap_or_default(),
        request_ids: request.request_ids,
        cause: request.cause.unwrap_or_default(),
        page_token: request.page_token.unwrap_or_default(),
        reason: request.reason.unwrap_or_default(),
    })
}

fn changed(reply: tonic::Response<v1::ChangeDeadLettersReply>) -> JsonResponse<DeadLettersChanged> {
    let reply = reply.into_inner();
    let changed = DeadLettersChanged {
        changed: reply.changed,
        left_to_ids: reply.left_to_ids,
        next_page_token: format::optional_text(reply.next_page_token),
    };
    JsonResponse::new(reply.positions, changed)
}
