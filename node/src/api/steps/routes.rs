//! The routes with which workers in any language register and get steps.
//!
//! Times are numbers of milliseconds here, because programs read them.

mod attempts;

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::v1;

use crate::api::http::{
    Http,
    extract::Body,
    format,
    payload::Payload,
    response::{ApiResult, JsonResponse},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .merge(attempts::routes())
        .routes(routes!(register))
        .routes(routes!(lease))
}

/// Milliseconds as a number that every language can read.
fn ms(ms: u64) -> u32 {
    u32::try_from(ms).unwrap_or(u32::MAX)
}

/// A worker for steps of workflows.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RegisterRequest {
    /// Queue that the worker serves.
    queue: String,
    /// Names of the steps, probes and undos that it executes.
    steps: Vec<String>,
    /// Steps that it executes at the same time. 1 by default.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    slots: u32,
    /// Name of the worker. Begins with the name of the queue by default.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    name: String,
    /// Partition to serve. The first one by default.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    partition: u32,
    /// Name of the worker's code, such as the hash of a commit.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    build: String,
}

/// A registered worker.
#[derive(Debug, Serialize, ToSchema)]
pub struct Registration {
    /// Identifies the worker in its other calls.
    session: String,
    /// How often the worker sends a heartbeat while it executes steps.
    heartbeat_ms: u32,
    /// How long the worker may execute steps without an answered heartbeat. The time begins when it sends the heartbeat. So a
    /// step begins after a heartbeat that names its lease.
    lease_ms: u32,
    /// Number of partitions. A worker registers in each of them.
    partitions: u32,
}

/// Register a worker for steps of a queue. It registers again when a call fails with `HF5004`.
#[utoipa::path(
    post, operation_id = "register_worker", path = "/steps/register", tag = "workers",
    request_body = RegisterRequest, responses((status = 200, body = Registration))
)]
async fn register(
    State(http): State<Arc<Http>>,
    Body(request): Body<RegisterRequest>,
) -> ApiResult<Registration> {
    let message = v1::RegisterRequest {
        queue: request.queue,
        steps: request.steps,
        slots: request.slots,
        name: request.name,
        partition: request.partition,
        build: request.build,
    };
    let reply = http.steps.register(tonic::Request::new(message)).await?;
    let reply = reply.into_inner();
    let registration = Registration {
        session: reply.session,
        heartbeat_ms: ms(reply.heartbeat_ms),
        lease_ms: ms(reply.lease_ms),
        partitions: reply.partitions,
    };
    Ok(JsonResponse::new(reply.position, registration))
}

/// A request for steps.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LeaseRequest {
    session: String,
    /// The leases that the worker has. It keeps each of them until its report was answered. The response contains only others.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    leases: Vec<String>,
    /// How many more steps the worker can execute now. 1 by default.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    free_slots: u32,
    /// How long to wait for a step: 30000 by default, which is the maximum.
    wait_ms: Option<u32>,
}

/// Steps to execute. There may be none.
#[derive(Debug, Serialize, ToSchema)]
pub struct Assignments {
    assignments: Vec<Assignment>,
    /// Set if the worker has to shut down.
    drain: Option<Drain>,
}

/// An attempt at a step, a probe or an undo.
#[derive(Debug, Serialize, ToSchema)]
pub struct Assignment {
    /// Identifies the attempt in later calls.
    lease: String,
    run_id: String,
    /// Name of the step, probe or undo.
    step: String,
    purpose: Purpose,
    /// Number of the attempt, from 1.
    attempt: u32,
    /// Grows with each attempt. A receiver can refuse a call with an older one.
    fence: String,
    /// The same for all attempts. Probes and undos have keys of their own.
    idempotency_key: String,
    /// Input of the step. Probes and undos get it as well.
    #[schema(value_type = Value)]
    input: Payload,
    /// For an undo, whether the step has an output. Without one, it may have happened or not.
    has_output: bool,
    /// For an undo, the output of the step.
    #[schema(value_type = Value)]
    output: Payload,
    /// For a probe or an undo, the idempotency key of the step.
    step_key: Option<String>,
    /// The worker ends the attempt after this time, and reports it as `retryable`. `null` for no limit.
    timeout_ms: Option<u32>,
    /// The last progress that an earlier attempt has recorded.
    #[schema(value_type = Value)]
    progress: Payload,
    /// The last value that an earlier attempt has saved.
    #[schema(value_type = Value)]
    saved: Payload,
    /// For an undo, the last value that its step had saved, unless the step has an output.
    #[schema(value_type = Value)]
    saved_by_step: Payload,
    /// A header for requests of this attempt, so that they join the trace of the run.
    traceparent: String,
}

/// What an attempt has to do.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    Step,
    /// Find out whether a step has happened whose outcome is unknown.
    Probe,
    /// Undo a step.
    Undo,
}

/// How a worker has to shut down.
#[derive(Debug, Serialize, ToSchema)]
pub struct Drain {
    /// Steps that take longer are given back. `null` if the worker finishes all of them.
    grace_ms: Option<u32>,
}

impl From<v1::Drain> for Drain {
    fn from(drain: v1::Drain) -> Self {
        Self {
            grace_ms: (drain.grace_ms > 0).then(|| ms(drain.grace_ms)),
        }
    }
}

impl From<v1::Assignment> for Assignment {
    fn from(assignment: v1::Assignment) -> Self {
        let purpose = match assignment.purpose() {
            v1::Purpose::Step | v1::Purpose::Unspecified => Purpose::Step,
            v1::Purpose::Probe => Purpose::Probe,
            v1::Purpose::Undo => Purpose::Undo,
        };
        Self {
            lease: assignment.lease,
            run_id: assignment.run_id,
            step: assignment.step,
            purpose,
            attempt: assignment.attempt,
            fence: assignment.fence.to_string(),
            idempotency_key: assignment.idempotency_key,
            input: Payload::from_stored(&assignment.input),
            has_output: assignment.output.is_some(),
            output: Payload::from_stored(&assignment.output.unwrap_or_default()),
            step_key: format::optional_text(assignment.step_key),
            timeout_ms: (assignment.timeout_ms > 0).then(|| ms(assignment.timeout_ms)),
            progress: Payload::from_stored(&assignment.progress),
            saved: Payload::from_stored(&assignment.saved),
            saved_by_step: Payload::from_stored(&assignment.saved_by_step),
            traceparent: assignment.traceparent,
        }
    }
}

/// Wait for steps to execute. A repeated call returns the steps whose response was lost.
#[utoipa::path(
    post, operation_id = "lease_steps", path = "/steps/lease", tag = "workers",
    request_body = LeaseRequest, responses((status = 200, body = Assignments))
)]
async fn lease(
    State(http): State<Arc<Http>>,
    Body(request): Body<LeaseRequest>,
) -> ApiResult<Assignments> {
    let message = v1::LeaseRequest {
        session: request.session,
        leases: request.leases,
        free_slots: request.free_slots,
        // The message uses 0 for the default.
        wait_ms: request.wait_ms.map_or(0, |ms| ms.max(1)).into(),
    };
    let reply = http.steps.lease(tonic::Request::new(message)).await?;
    let reply = reply.into_inner();
    let assignments = Assignments {
        assignments: reply
            .assignments
            .into_iter()
            .map(Assignment::from)
            .collect(),
        drain: reply.drain.map(Drain::from),
    };
    Ok(JsonResponse::new([], assignments))
}
