//! The routes with which workers in any language send heartbeats and report how their attempts have ended.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::v1::{self, attempt_outcome::Kind};

use super::Drain;
use crate::api::http::{
    Http,
    extract::{Body, Object},
    format,
    payload::Payload,
    response::{ApiResult, JsonResponse},
    with_large_payloads,
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    let report = OpenApiRouter::new().routes(routes!(report));
    OpenApiRouter::new()
        .routes(routes!(heartbeat))
        .merge(with_large_payloads(report, 1))
}

/// A heartbeat of a worker.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HeartbeatRequest {
    session: String,
    /// All attempts that the worker executes.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    #[schema(value_type = Vec<HeldAttempt>)]
    attempts: Vec<Object<HeldAttempt>>,
    /// The worker takes no more steps. Leases that it does not name go to other workers, and its session ends when it names none.
    #[serde(default, deserialize_with = "format::deserialize_flag")]
    leaving: bool,
}

/// An attempt that a worker executes.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HeldAttempt {
    lease: String,
    /// Passed to the next attempt, up to 16 KiB.
    #[schema(value_type = Option<Value>)]
    progress: Option<Payload>,
    /// Passed to the next attempts. The response says that it is stored.
    #[schema(value_type = Option<SavedValue>)]
    saved: Option<Object<SavedValue>>,
}

/// A value that an attempt saves before it ends.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SavedValue {
    /// Counts the values of the attempt, from 1. A late repeat of an earlier one changes nothing.
    number: u32,
    /// Up to 16 KiB.
    #[schema(value_type = Value)]
    value: Payload,
}

impl From<HeldAttempt> for v1::HeldAttempt {
    fn from(attempt: HeldAttempt) -> Self {
        let saved = attempt.saved.map(|Object(saved)| v1::SavedValue {
            number: saved.number,
            value: saved.value.into_bytes(),
        });
        Self {
            lease: attempt.lease,
            progress: attempt.progress.map_or_default(Payload::into_bytes),
            saved,
        }
    }
}

/// The leases of the worker are extended.
#[derive(Debug, Serialize, ToSchema)]
pub struct Renewal {
    /// Attempts that have to stop.
    stop: Vec<AttemptToStop>,
    /// Set if the worker has to shut down.
    drain: Option<Drain>,
}

/// An attempt that has to stop.
#[derive(Debug, Serialize, ToSchema)]
pub struct AttemptToStop {
    lease: String,
    reason: String,
}

/// Extend the leases of a worker, and learn which attempts have to stop.
#[utoipa::path(
    post, operation_id = "send_heartbeat", path = "/steps/heartbeat", tag = "workers",
    request_body = HeartbeatRequest, responses((status = 200, body = Renewal))
)]
async fn heartbeat(
    State(http): State<Arc<Http>>,
    Body(request): Body<HeartbeatRequest>,
) -> ApiResult<Renewal> {
    let attempts = request.attempts.into_iter();
    let message = v1::HeartbeatRequest {
        session: request.session,
        attempts: attempts.map(|Object(attempt)| attempt.into()).collect(),
        leaving: request.leaving,
    };
    let reply = http.steps.heartbeat(tonic::Request::new(message)).await?;
    let reply = reply.into_inner();
    let stop = reply.stop.into_iter().map(|stop| AttemptToStop {
        lease: stop.lease,
        reason: stop.reason,
    });
    let renewal = Renewal {
        stop: stop.collect(),
        drain: reply.drain.map(Drain::from),
    };
    Ok(JsonResponse::new([], renewal))
}

/// The end of an attempt.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReportRequest {
    lease: String,
    #[serde(deserialize_with = "format::deserialize_choice")]
    outcome: AttemptOutcome,
    /// Output of the step, for `done`.
    #[serde(default)]
    #[schema(value_type = Value)]
    output: Payload,
    /// Error code that the workflow sees, for `terminal`. `STEP_FAILED` by default.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    code: String,
    /// What went wrong.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    message: String,
    /// Limit that closes for `after_ms`, for `throttled`.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    limit: String,
    /// Delay before the next attempt, for `retryable`, `throttled` and `not_yet`. By default, the retry policy of the step
    /// decides, and `not_yet` waits a second.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    after_ms: u32,
}

/// How an attempt has ended.
#[derive(Debug, Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AttemptOutcome {
    Done,
    /// It failed, and the step may be retried.
    Retryable,
    /// Nothing has failed: the step polls a condition that is not met yet.
    NotYet,
    /// The step failed, and must not be retried.
    Terminal,
    /// An external system has refused the call because of its own rate limit.
    Throttled,
    /// The worker has stopped it. That does not count as a failure.
    Stopped,
    /// A probe found that the step did not happen.
    Absent,
    /// It is unknown whether the step happened. It is not repeated.
    Unsure,
}

impl From<ReportRequest> for v1::ReportRequest {
    fn from(request: ReportRequest) -> Self {
        let after_ms = request.after_ms.into();
        let (code, message) = (request.code, request.message);
        let kind = match request.outcome {
            AttemptOutcome::Done => Kind::Done(request.output.into_bytes()),
            AttemptOutcome::Retryable => Kind::Retryable(v1::Retryable {
                message,
                after_ms,
                not_yet: false,
            }),
            AttemptOutcome::NotYet => Kind::Retryable(v1::Retryable {
                message: "not yet".to_owned(),
                after_ms,
                not_yet: true,
            }),
            AttemptOutcome::Terminal if code.is_empty() => Kind::Terminal(v1::Failure {
                code: "STEP_FAILED".to_owned(),
                message,
            }),
            AttemptOutcome::Terminal => Kind::Terminal(v1::Failure { code, message }),
            AttemptOutcome::Throttled => Kind::Throttled(v1::Throttled {
                limit: request.limit,
                after_ms,
                message,
            }),
            AttemptOutcome::Stopped => Kind::Stopped(v1::Empty {}),
            AttemptOutcome::Absent => Kind::Absent(v1::Empty {}),
            AttemptOutcome::Unsure => Kind::Unsure(v1::Failure { code, message }),
        };
        Self {
            lease: request.lease,
            outcome: Some(v1::AttemptOutcome {
                read_key: true, // such a worker does not say so, and always gets the key

                kind: Some(kind),
                traceback: String::new(),
            }),
        }
    }
}

/// What became of a report.
#[derive(Debug, Serialize, ToSchema)]
pub struct Reported {
    result: ReportResult,
    /// What follows a failed attempt, as a text for the log of the worker: `next try in 12 s`. `null` if the retry policy has nothing to decide.
    next_try: Option<String>,
}

/// What became of a report. The worker forgets the lease in each case.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportResult {
    Accepted,
    /// The attempt was reported before.
    Duplicate,
    /// The lease had ended before. Another attempt may have taken its place.
    Stale,
}

/// Report how an attempt has ended. Repeat the call until it succeeds.
#[utoipa::path(
    post, operation_id = "report_attempt", path = "/steps/report", tag = "workers",
    request_body = ReportRequest, responses((status = 200, body = Reported))
)]
async fn report(
    State(http): State<Arc<Http>>,
    Body(request): Body<ReportRequest>,
) -> ApiResult<Reported> {
    let request = tonic::Request::new(request.into());
    let reply = http.steps.report(request).await?.into_inner();
    let result = match reply.outcome() {
        v1::ReportOutcome::Duplicate => ReportResult::Duplicate,
        v1::ReportOutcome::Stale => ReportResult::Stale,
        _ => ReportResult::Accepted, // a failed call has no reply
    };
    let reported = Reported {
        result,
        next_try: format::optional_text(reply.next_try),
    };
    Ok(JsonResponse::new(reply.position, reported))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_without_a_code_gets_one_and_null_means_that_a_field_is_left_out() {
        for report in [
            r#"{"lease":"order-7/0/9","outcome":"terminal","message":"no such file"}"#,
            r#"{"lease":"order-7/0/9","outcome":"TERMINAL","message":null,"code":null,"limit":null,"after_ms":null}"#,
        ] {
            let request: ReportRequest = serde_json::from_str(report).unwrap();
            let outcome = v1::ReportRequest::from(request).outcome.unwrap().kind;
            let Some(Kind::Terminal(failure)) = outcome else {
                panic!("{outcome:?}")
            };
            assert_eq!(failure.code, "STEP_FAILED");
        }
    }
}
