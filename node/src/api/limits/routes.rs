//! The routes for rate and concurrency limits.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::limits::{Limit, LimitSpec},
    v1,
};
use holdfast_scheduler::ids::LimitName;

use crate::api::http::{
    Http,
    extract::{Body, Id, IdempotencyKey, Params, ReadParams},
    format,
    response::{ApiResult, JsonResponse, Problem},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
}

/// Limits that are declared or in use.
#[derive(Debug, Serialize, ToSchema)]
pub struct Limits {
    limits: Vec<Limit>,
    /// Number of keys that are not listed. A list has 1,000 keys of a limit such as `stripe:*`: those with the most waiting
    /// steps.
    left_out: String,
}

impl From<v1::ListLimitsReply> for Limits {
    fn from(reply: v1::ListLimitsReply) -> Self {
        Self {
            limits: reply.limits.into_iter().map(Limit::from).collect(),
            left_out: reply.left_out.to_string(),
        }
    }
}

/// List limits.
#[utoipa::path(get, operation_id = "list_limits", path = "/limits", tag = "limits", params(ReadParams), responses((status = 200, body = Limits)))]
async fn list(
    State(http): State<Arc<Http>>,
    Params(params): Params<ReadParams>,
) -> ApiResult<Limits> {
    let message = v1::ListLimitsRequest {};
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let mut reply = http.limits.list(request.await?).await?.into_inner();
    let positions = std::mem::take(&mut reply.positions);
    Ok(JsonResponse::new(positions, Limits::from(reply)))
}

/// Show a limit in each partition.
#[utoipa::path(get, operation_id = "get_limit", path = "/limits/{name}", tag = "limits", params(("name" = String, Path), ReadParams), responses((status = 200, body = Limits)))]
async fn get(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    Params(params): Params<ReadParams>,
) -> ApiResult<Limits> {
    let message = v1::GetLimitRequest { name };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let mut reply = http.limits.get(request.await?).await?.into_inner();
    let positions = std::mem::take(&mut reply.positions);
    Ok(JsonResponse::new(positions, Limits::from(reply)))
}

/// What a limit allows. Needs a rate, a concurrency, or both.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LimitRequest {
    /// Steps that may start in a time, such as `10/s`, `600/m` or `5/250ms`.
    rate: Option<String>,
    /// Steps that may start at once after a quiet period. Defaults to 1, or with `whole_cluster` to the number of partitions.
    burst: Option<u32>,
    /// Steps that may run at the same time.
    concurrency: Option<u32>,
    /// Whether the numbers are for all partitions together. By default, they apply to each partition separately.
    #[serde(default)]
    whole_cluster: bool,
}

/// A limit that was changed.
#[derive(Debug, Serialize, ToSchema)]
pub struct LimitSet {
    name: String,
    /// What the limit allowed before. `null` if it was not declared.
    previous: Option<LimitSpec>,
}

/// Declare or change a limit. `stripe:*` declares a limit for each key, such as `stripe:acct_42`. A key that is declared by its
/// full name does not follow it.
#[utoipa::path(
    put, operation_id = "set_limit", path = "/limits/{name}", tag = "limits",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = LimitRequest, responses((status = 200, body = LimitSet))
)]
async fn put(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
    Body(request): Body<LimitRequest>,
) -> ApiResult<LimitSet> {
    let rate = request.rate.as_deref().map(format::parse_rate).transpose();
    let rate = rate.map_err(|problem| Problem::field("rate", problem))?;
    let (rate_count, rate_per_ms) = rate.unwrap_or_default();
    let concurrency = request.concurrency.unwrap_or_default();
    if rate_count == 0 && request.concurrency == Some(0) {
        let problem = "must be at least 1; to hold the steps back for a while, set a low rate, such as 1/d, or pause their runs";
        return Err(Problem::field("concurrency", problem));
    }
    if rate_count == 0 && concurrency == 0 {
        let problem = "a limit needs a rate, a concurrency above 0, or both";
        return Err(Problem::field("rate", problem));
    }
    let spec = v1::LimitSpec {
        rate_count,
        rate_per_ms,
        burst: request.burst.unwrap_or_default(),
        concurrency,
        whole_cluster: request.whole_cluster,
    };
    set(&http, name, spec, key).await
}

/// Remove a limit. A worker that declares the limit adds it again when it attaches.
#[utoipa::path(
    delete, operation_id = "remove_limit", path = "/limits/{name}", tag = "limits",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = LimitSet))
)]
async fn remove(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
) -> ApiResult<LimitSet> {
    set(&http, name, v1::LimitSpec::default(), key).await
}

async fn set(
    http: &Http,
    name: String,
    spec: v1::LimitSpec,
    key: IdempotencyKey,
) -> ApiResult<LimitSet> {
    let message = v1::SetLimitRequest {
        name: name.clone(),
        spec: Some(spec),
        request_id: key.value,
    };
    let reply = http.limits.set(tonic::Request::new(message)).await;
    let has_misplaced_star = LimitName::new(&name).is_ok_and(|name| name.has_misplaced_star());
    let field = if has_misplaced_star { "name" } else { "rate" };
    let reply = reply.map_err(|error| Problem::from(error).about(field))?;
    let reply = reply.into_inner();
    let previous = reply.previous.map(LimitSpec::from);
    Ok(JsonResponse::new(
        reply.positions,
        LimitSet { name, previous },
    ))
}
