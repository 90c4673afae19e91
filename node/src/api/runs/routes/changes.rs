//! The routes that change a run: signal, cancel, terminate, pause, resume, retry and delete.

use std::{num::NonZeroU32, sync::Arc};

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{resources::runs::Status, v1};

use crate::api::http::{
    Http,
    extract::{Body, Id, IdAndName, IdempotencyKey},
    payload::Payload,
    response::{ApiResult, JsonResponse, Problem},
    with_large_payloads,
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    let signal = OpenApiRouter::new().routes(routes!(signal));
    OpenApiRouter::new()
        .merge(with_large_payloads(signal, 1))
        .routes(routes!(cancel))
        .routes(routes!(terminate))
        .routes(routes!(pause))
        .routes(routes!(resume))
        .routes(routes!(retry))
        .routes(routes!(delete))
}

/// A changed run.
#[derive(Debug, Serialize, ToSchema)]
pub struct Changed {
    /// Run ID.
    pub id: String,
    /// Status after the change.
    pub status: Status,
}

pub(in crate::api) fn changed(
    id: String,
    reply: tonic::Response<v1::ChangeReply>,
) -> JsonResponse<Changed> {
    let reply = reply.into_inner();
    let status = reply.status().into();
    JsonResponse::new(reply.position, Changed { id, status })
}

/// The signal to send.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignalRequest {
    /// Passed on exactly as written.
    #[serde(default)]
    #[schema(value_type = Value)]
    payload: Payload,
    /// The run receives each signal ID only once. Defaults to the `Idempotency-Key`.
    #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
    signal_id: Option<String>,
}

/// Send a signal to a run. The run keeps it until the workflow reads it.
#[utoipa::path(
    post, path = "/runs/{id}/signals/{name}", tag = "runs",
    params(("id" = String, Path), ("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<SignalRequest>, responses((status = 200, body = Changed))
)]
async fn signal(
    State(http): State<Arc<Http>>,
    IdAndName(id, name): IdAndName,
    key: IdempotencyKey,
    Body(request): Body<SignalRequest>,
) -> ApiResult<Changed> {
    let message = v1::SignalRequest {
        run_id: id.clone(),
        name,
        signal_id: request.signal_id.unwrap_or(key.value),
        payload: request.payload.into_bytes(),
    };
    let reply = http.runs.signal(tonic::Request::new(message)).await?;
    Ok(changed(id, reply))
}

/// Why a run is changed.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeRequest {
    /// Stored with the run.
    reason: Option<String>,
    /// Only for a resume: the `unmatched` call repeats the leftover with this number, and gets its idempotency key or its result.
    #[schema(value_type = Option<u32>, minimum = 1)]
    same_as: Option<NonZeroU32>,
    /// Only for a resume: the `unmatched` call is another effect, and gets a new key. Excludes `same_as`.
    #[serde(default)]
    as_new: bool,
}

impl ChangeRequest {
    fn into_wire(self, id: &str, key: IdempotencyKey) -> tonic::Request<v1::ChangeRequest> {
        tonic::Request::new(v1::ChangeRequest {
            run_id: id.to_owned(),
            reason: self.reason.unwrap_or_default(),
            request_id: key.value,
            same_as: self.same_as.map_or(0, NonZeroU32::get),
            as_new: self.as_new,
        })
    }
}

/// Cancel a run. The workflow is notified, and completed steps are undone.
#[utoipa::path(
    post, path = "/runs/{id}/cancel", tag = "runs",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<ChangeRequest>, responses((status = 200, body = Changed))
)]
async fn cancel(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    key: IdempotencyKey,
    Body(request): Body<ChangeRequest>,
) -> ApiResult<Changed> {
    let reply = http.runs.cancel(request.into_wire(&id, key)).await?;
    Ok(changed(id, reply))
}

/// Why a run is terminated.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TerminateRequest {
    /// Stored with the run.
    #[schema(min_length = 1)]
    reason: String,
}

/// Terminate a run at once. Nothing is undone.
#[utoipa::path(
    post, path = "/runs/{id}/terminate", tag = "runs",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = TerminateRequest, responses((status = 200, body = Changed))
)]
async fn terminate(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    key: IdempotencyKey,
    Body(TerminateRequest { reason }): Body<TerminateRequest>,
) -> ApiResult<Changed> {
    let reason = Some(reason);
    let request = ChangeRequest {
        reason,
        same_as: None,
        as_new: false,
    };
    let reply = http.runs.terminate(request.into_wire(&id, key)).await;
    let reply = reply.map_err(|error| Problem::from(error).about("reason"))?;
    Ok(changed(id, reply))
}

/// Pause a run. Steps that are running finish.
#[utoipa::path(
    post, path = "/runs/{id}/pause", tag = "runs",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<ChangeRequest>, responses((status = 200, body = Changed))
)]
async fn pause(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    key: IdempotencyKey,
    Body(request): Body<ChangeRequest>,
) -> ApiResult<Changed> {
    let reply = http.runs.pause(request.into_wire(&id, key)).await?;
    Ok(changed(id, reply))
}

/// Resume a paused or quarantined run.
#[utoipa::path(
    post, path = "/runs/{id}/resume", tag = "runs",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<ChangeRequest>, responses((status = 200, body = Changed))
)]
async fn resume(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    key: IdempotencyKey,
    Body(request): Body<ChangeRequest>,
) -> ApiResult<Changed> {
    let reply = http.runs.resume(request.into_wire(&id, key)).await?;
    Ok(changed(id, reply))
}

/// Delete a finished run and its children, with their IDs. The audit log keeps the reason.
#[utoipa::path(
    post, operation_id = "delete_run", path = "/runs/{id}/delete", tag = "runs",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<ChangeRequest>, responses((status = 200, body = Changed))
)]
async fn delete(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    key: IdempotencyKey,
    Body(request): Body<ChangeRequest>,
) -> ApiResult<Changed> {
    let reply = http.runs.delete(request.into_wire(&id, key)).await?;
    Ok(changed(id, reply))
}

/// The step to retry.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetryRequest {
    /// Name of the step. Defaults to all steps that wait for a retry.
    step: Option<String>,
}

/// Retry steps now instead of waiting for their next attempt.
#[utoipa::path(
    post, path = "/runs/{id}/retry", tag = "runs",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<RetryRequest>, responses((status = 200, body = Changed))
)]
async fn retry(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    key: IdempotencyKey,
    Body(request): Body<RetryRequest>,
) -> ApiResult<Changed> {
    // The service takes an empty name for all steps.
    if request.step.as_deref() == Some("") {
        let problem = "a name must not be empty; to retry all steps, leave out this field";
        return Err(Problem::field("step", problem));
    }
    let message = v1::RetryRequest {
        run_id: id.clone(),
        step: request.step.unwrap_or_default(),
        request_id: key.value,
    };
    let reply = http.runs.retry(tonic::Request::new(message)).await?;
    Ok(changed(id, reply))
}
