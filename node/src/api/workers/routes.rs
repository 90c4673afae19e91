//! The routes for workers and queues.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    codes,
    resources::workers::{Queue, Worker},
    v1,
};

use crate::api::http::{
    Http,
    extract::{Body, Id, IdempotencyKey, Params, ReadParams},
    format::{self, TextOrLiteral},
    response::{ApiResult, JsonResponse, Problem},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(workers))
        .routes(routes!(worker))
        .routes(routes!(drain))
        .routes(routes!(queues))
}

/// Workers.
#[derive(Debug, Serialize, ToSchema)]
pub struct Workers {
    workers: Vec<Worker>,
}

/// List workers with their leases.
#[utoipa::path(get, path = "/workers", tag = "workers", params(ReadParams), responses((status = 200, body = Workers)))]
async fn workers(
    State(http): State<Arc<Http>>,
    Params(params): Params<ReadParams>,
) -> ApiResult<Workers> {
    let (workers, positions) = read_workers(&http, &params).await?;
    Ok(JsonResponse::new(positions, Workers { workers }))
}

/// Show a worker in each partition that it serves.
#[utoipa::path(
    get, path = "/workers/{id}", tag = "workers",
    params(("id" = String, Path, description = "Name of the worker, or ID of its process"), ReadParams), responses((status = 200, body = Workers))
)]
async fn worker(
    State(http): State<Arc<Http>>,
    Id(id): Id,
    Params(params): Params<ReadParams>,
) -> ApiResult<Workers> {
    let (mut workers, positions) = read_workers(&http, &params).await?;
    workers.retain(|worker| worker.name == id || worker.process == id);
    if workers.is_empty() {
        let message = format!("there is no worker {id}");
        return Err(Problem::new(codes::NOT_FOUND, message));
    }
    Ok(JsonResponse::new(positions, Workers { workers }))
}

/// How a worker shuts down.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DrainRequest {
    /// Time for running steps to finish, such as `5m`. Other workers then take over the rest. Unlimited by default.
    #[schema(value_type = Option<String>)]
    grace: Option<TextOrLiteral>,
}

/// Workers that are shutting down.
#[derive(Debug, Serialize, ToSchema)]
pub struct Drained {
    /// Process IDs.
    processes: Vec<String>,
}

/// Drain a worker: it finishes its work, gets no new work, and stops. Refused if several processes share the name.
#[utoipa::path(
    post, path = "/workers/{id}/drain", tag = "workers",
    params(
        ("id" = String, Path, description = "Name of the worker, or ID of its process"),
        ("Idempotency-Key" = Option<String>, Header)
    ),
    request_body = Option<DrainRequest>, responses((status = 200, body = Drained))
)]
async fn drain(
    State(http): State<Arc<Http>>,
    Id(worker): Id,
    key: IdempotencyKey,
    Body(request): Body<DrainRequest>,
) -> ApiResult<Drained> {
    let grace = request.grace.as_deref().map(format::parse_duration);
    let grace = grace.transpose();
    let grace = grace.map_err(|problem| Problem::field("grace", problem))?;
    let message = v1::DrainWorkerRequest {
        worker,
        // 0 would wait for all steps.
        grace_ms: grace.map_or(0, |grace| grace.max(1)),
        request_id: key.repeatable(),
    };
    let reply = http.workers.drain(tonic::Request::new(message)).await?;
    let processes = reply.into_inner().processes;
    Ok(JsonResponse::new([], Drained { processes }))
}

async fn read_workers(
    http: &Http,
    params: &ReadParams,
) -> Result<(Vec<Worker>, Vec<v1::Position>), Problem> {
    let message = v1::ListWorkersRequest {};
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.workers.list(request.await?).await?.into_inner();
    let workers = reply.workers.into_iter().map(Worker::from).collect();
    Ok((workers, reply.positions))
}

/// Queues.
#[derive(Debug, Serialize, ToSchema)]
pub struct Queues {
    queues: Vec<Queue>,
}

/// List queues with their backlog.
#[utoipa::path(get, path = "/queues", tag = "workers", params(ReadParams), responses((status = 200, body = Queues)))]
async fn queues(
    State(http): State<Arc<Http>>,
    Params(params): Params<ReadParams>,
) -> ApiResult<Queues> {
    let message = v1::ListQueuesRequest {};
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.queues.list(request.await?).await?.into_inner();
    let queues = reply.queues.into_iter().map(Queue::from).collect();
    Ok(JsonResponse::new(reply.positions, Queues { queues }))
}
