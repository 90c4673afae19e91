//! The routes that read and replace the state of an entity, and refuse one of its requests.

mod dead_letters;

use std::sync::Arc;

use axum::extract::State;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{resources::entities::EntityState, v1};

use crate::api::{
    http::{
        Http,
        extract::{Body, Id, IdAndName, IdempotencyKey, Params, ReadParams},
        payload::Payload,
        response::{ApiResult, JsonResponse},
        with_large_payloads,
    },
    runs::routes::changes::{Changed, changed},
    status,
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    let state = OpenApiRouter::new().routes(routes!(get_state, replace_state));
    with_large_payloads(state, 1)
        .routes(routes!(refuse_request))
        .merge(dead_letters::routes())
}

/// Show the state of an entity. This needs no worker.
#[utoipa::path(
    get, path = "/runs/{id}/state", tag = "entities",
    params(("id" = String, Path), ReadParams),
    responses((status = 200, body = EntityState))
)]
async fn get_state(
    State(http): State<Arc<Http>>,
    Id(run_id): Id,
    Params(params): Params<ReadParams>,
) -> ApiResult<EntityState> {
    let message = v1::GetStateRequest { run_id };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let state = http.entities.get_state(request.await?).await?.into_inner();
    Ok(JsonResponse::new(state.position, state.into()))
}

/// The new state of an entity.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplaceStateRequest {
    /// The whole state, at most 2 MiB. Stored exactly as written.
    #[schema(value_type = Value)]
    state: Payload,
    /// The revision that was read.
    revision: String,
    /// Stored in the journal and the audit log.
    reason: Option<String>,
}

/// Replace the state of an entity, if it has not changed since it was read.
#[utoipa::path(
    put, path = "/runs/{id}/state", tag = "entities",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = ReplaceStateRequest,
    responses(
        (status = 200, body = Changed),
        (status = 409, description = "The state has another revision, or a request is in progress"),
    )
)]
async fn replace_state(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    key: IdempotencyKey,
    Body(request): Body<ReplaceStateRequest>,
) -> ApiResult<Changed> {
    let Ok(revision) = request.revision.parse() else {
        let problem = "must be the revision that was read with the state";
        return Err(status::invalid("revision", problem).into());
    };
    let message = v1::ReplaceStateRequest {
        run_id: id.clone(),
        state: request.state.into_bytes(),
        revision,
        reason: request.reason.unwrap_or_default(),
        request_id: key.value,
    };
    let reply = http.entities.replace_state(tonic::Request::new(message));
    Ok(changed(id, reply.await?))
}

/// Why a request is refused.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RefuseRequest {
    /// The caller of the request gets this as the message.
    reason: Option<String>,
}

/// Refuse an open request of an entity with the code `CANCELLED`, after its undos.
#[utoipa::path(
    post, path = "/runs/{id}/replies/{key}/refuse", tag = "entities",
    params(
        ("id" = String, Path), ("key" = String, Path, description = "The ID of the request"),
        ("Idempotency-Key" = Option<String>, Header),
    ),
    request_body = Option<RefuseRequest>,
    responses((status = 200, body = Changed), (status = 409, description = "The request is not open"))
)]
async fn refuse_request(
    State(http): State<Arc<Http>>,
    IdAndName(id, refused_id): IdAndName,
    key: IdempotencyKey,
    Body(request): Body<RefuseRequest>,
) -> ApiResult<Changed> {
    let message = v1::RefuseRequestRequest {
        run_id: id.clone(),
        refused_id,
        reason: request.reason.unwrap_or_default(),
        request_id: key.value,
    };
    let reply = http.entities.refuse_request(tonic::Request::new(message));
    Ok(changed(id, reply.await?))
}
