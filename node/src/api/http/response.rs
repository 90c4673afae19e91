//! JSON responses with the log position that they reflect, and problems with a stable code (RFC 9457).

use std::{ops::Deref, time::Duration};

use axum::{
    Json,
    http::{HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use tonic_types::StatusExt;
use utoipa::ToSchema;

use holdfast_proto::{
    codes::{self, Code},
    forms::format_duration,
    resources::requests::RequestStatus,
    v1,
};

use crate::api::status;

/// The header with the log positions that a response reflects.
pub const POSITION: HeaderName = HeaderName::from_static("x-holdfast-position");

/// The result of a handler.
pub type ApiResult<T> = Result<JsonResponse<T>, Problem>;

pub struct JsonResponse<T> {
    status: StatusCode,
    positions: Vec<v1::Position>,
    body: T,
}

impl<T> JsonResponse<T> {
    /// A response with status 200.
    pub fn new(positions: impl IntoIterator<Item = v1::Position>, body: T) -> Self {
        Self {
            status: StatusCode::OK,
            positions: positions.into_iter().collect(),
            body,
        }
    }

    #[must_use]
    pub fn with_status(mut self, status: StatusCode) -> Self {
        self.status = status;
        self
    }

    /// Sets a status that depends on the body.
    #[must_use]
    pub fn with_status_of(mut self, status: impl FnOnce(&T) -> StatusCode) -> Self {
        self.status = status(&self.body);
        self
    }
}

impl<T: Serialize> IntoResponse for JsonResponse<T> {
    fn into_response(self) -> Response {
        let mut response = (self.status, Json(self.body)).into_response();
        let positions = positions_text(&self.positions);
        if !positions.is_empty()
            && let Ok(value) = HeaderValue::from_str(&positions)
        {
            response.headers_mut().insert(POSITION, value);
        }
        response
    }
}

/// Formats positions for the header.
/// The slot is 0, because a response reflects the whole log entry.
fn positions_text(positions: &[v1::Position]) -> String {
    let texts = positions
        .iter()
        .map(|position| format!("{}:{}.0", position.group, position.index));
    texts.collect::<Vec<_>>().join(",")
}

/// Why a request failed. The body is boxed to keep the `Err` variant of results small.
#[derive(Debug, Clone)]
pub struct Problem(Box<ProblemBody>);

/// Why a request failed.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct ProblemBody {
    /// Page about the error code.
    #[serde(rename = "type")]
    pub kind: String,
    /// Name of the error code.
    pub title: String,
    /// HTTP status.
    #[schema(minimum = 400, maximum = 599)]
    pub status: u16,
    /// What happened, and what to do.
    pub detail: String,
    /// Error code, such as `HF2001`.
    pub code: String,
    /// Whether the same request may succeed later.
    pub retryable: bool,
    /// Page about the error code.
    pub docs: String,
    /// When to retry, such as `100ms`.
    pub retry_after: Option<String>,
    /// `unknown` if the change may or may not have been made. Repeat the request with the same ID or key.
    pub outcome: Option<String>,
    /// The run that the error is about.
    pub run_id: Option<String>,
    /// The run that has taken the start with this ID, by a rule for overlaps.
    pub taken_by: Option<String>,
    /// The request to that run, if the error is about its outcome.
    #[schema(value_type = Option<RequestStatus>)]
    request: Option<Box<RawValue>>,
    /// Invalid fields.
    pub errors: Vec<FieldFault>,
    #[serde(skip)]
    retry: Option<Duration>,
}

/// An invalid field of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct FieldFault {
    /// Path of the field, such as `signal.payload`.
    pub field: String,
    /// What is wrong, and what is expected.
    pub detail: String,
}

impl Deref for Problem {
    type Target = ProblemBody;

    fn deref(&self) -> &ProblemBody {
        &self.0
    }
}

impl Problem {
    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        let page = format!("/api/errors/{}", code.id);
        Self(Box::new(ProblemBody {
            kind: page.clone(),
            title: code.name.to_owned(),
            status: code.http,
            detail: detail.into(),
            code: code.id.to_owned(),
            retryable: false,
            docs: page,
            retry_after: None,
            outcome: None,
            run_id: None,
            taken_by: None,
            request: None,
            errors: Vec::new(),
            retry: None,
        }))
    }

    /// A field with an invalid value.
    pub fn field(field: &str, detail: impl Into<String>) -> Self {
        let (field, detail) = (field.to_owned(), detail.into());
        let mut problem = Self::new(codes::INVALID_INPUT, format!("{field}: {detail}"));
        problem.0.errors.push(FieldFault { field, detail });
        problem
    }

    /// Says that the same request may succeed after this time.
    #[must_use]
    pub fn with_retry(mut self, after: Duration) -> Self {
        self.0.retryable = true;
        self.0.retry_after = Some(format_duration(after));
        self.0.retry = Some(after);
        self
    }

    /// Says that the change may or may not have been made.
    #[must_use]
    pub fn with_unknown_outcome(mut self) -> Self {
        self.0.outcome = Some("unknown".to_owned());
        self
    }

    /// Adds the request to a run whose outcome this is about.
    #[must_use]
    pub fn with_request(mut self, request: &RequestStatus) -> Self {
        self.0.run_id = Some(request.run_id.clone());
        self.0.request = to_raw_value(request).ok();
        self
    }

    /// Whether the cause ends as soon as this node knows the new leader.
    pub fn is_about_election(&self) -> bool {
        let is_soon = self
            .retry
            .is_some_and(|after| after <= status::ELECTION_RETRY);
        is_soon && [codes::NO_LEADER.id, codes::NOT_LEADER.id].contains(&self.code.as_str())
    }

    /// Names a field as the request of this API does. The service uses the names of gRPC messages.
    #[must_use]
    pub fn with_field_name(mut self, in_service: &str, in_request: &str) -> Self {
        let body = &mut *self.0;
        let mut faults = body.errors.iter_mut();
        if let Some(fault) = faults.find(|fault| fault.field == in_service) {
            in_request.clone_into(&mut fault.field);
            body.detail = format!("{in_request}: {}", fault.detail);
        }
        self
    }

    /// Names the field that the service has refused, if its message names none.
    #[must_use]
    pub fn about(mut self, field: &str) -> Self {
        let body = &mut *self.0;
        if body.code == codes::INVALID_INPUT.id && body.errors.is_empty() {
            body.errors.push(FieldFault {
                field: field.to_owned(),
                detail: body.detail.clone(),
            });
        }
        self
    }

    /// Sets an HTTP status that is more precise than the one of the error code.
    #[must_use]
    pub fn with_status(mut self, status: StatusCode) -> Self {
        self.0.status = status.as_u16();
        self
    }
}

/// Converts an error of a gRPC service.
impl From<tonic::Status> for Problem {
    fn from(status: tonic::Status) -> Self {
        let details = status.get_error_details();
        let info = details.error_info();
        let code = info.and_then(|info| codes::by_id(&info.reason));
        // Errors without a code come from the connection to another node, or from a concurrent
        // change of members.
        let code = code.copied().unwrap_or(match status.code() {
            tonic::Code::Unavailable | tonic::Code::Aborted => codes::NO_LEADER,
            _ => codes::INVARIANT_BROKEN,
        });
        let mut problem = Self::new(code, status.message());
        if code == codes::INVALID_INPUT
            && let Some((field, detail)) = status.message().split_once(": ")
        {
            let (field, detail) = (field.to_owned(), detail.to_owned());
            problem.0.errors.push(FieldFault { field, detail });
        }
        if let Some(info) = info {
            problem.0.run_id = info.metadata.get(status::RUN_ID).cloned();
            problem.0.taken_by = info.metadata.get(status::TAKEN_BY).cloned();
            problem.0.outcome = info.metadata.get(status::OUTCOME).cloned();
        }
        let problem = problem.with_field_name("run_id", "id");
        match details.retry_info().and_then(|retry| retry.retry_delay) {
            Some(after) => problem.with_retry(after),
            None => problem,
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status);
        let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let retry = self.retry;
        let mut response = (status, Json(self.0)).into_response();
        let headers = response.headers_mut();
        let content_type = HeaderValue::from_static("application/problem+json");
        headers.insert(header::CONTENT_TYPE, content_type);
        if let Some(after) = retry {
            // The header has whole seconds. 0 would make some clients retry without a pause.
            let seconds = after.as_millis().div_ceil(1_000).max(1);
            if let Ok(value) = HeaderValue::from_str(&seconds.to_string()) {
                headers.insert(header::RETRY_AFTER, value);
            }
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use holdfast_raft::ProposeError;
    use holdfast_scheduler::{
        ids::RunId, reply::Rejected, time::Millis, values::cluster_call::CallTarget,
    };

    use super::*;

    #[test]
    fn a_problem_contains_the_details_of_the_grpc_status() {
        let unknown = Problem::from(status::propose(&ProposeError::Unknown, None));
        assert_eq!((unknown.status, unknown.code.as_str()), (503, "HF1001"));
        assert_eq!(unknown.outcome.as_deref(), Some("unknown"));
        assert!(unknown.retryable);
        let response = unknown.into_response();
        assert_eq!(response.headers()[header::RETRY_AFTER], "1");
        let invalid = Problem::from(status::invalid("run_id", "must not be empty"));
        assert_eq!(invalid.status, 422);
        assert_eq!(
            invalid.errors[0].field, "id",
            "as in the paths and bodies of this API"
        );
        assert_eq!(invalid.detail, "id: must not be empty");
        assert_eq!(invalid.about("other").errors.len(), 1);
        let unnamed = status::with_code(codes::INVALID_INPUT, "terminate needs a reason");
        let named = Problem::from(unnamed).about("reason");
        assert_eq!(named.errors[0].field, "reason");
        let run = RunId::new("order-1").unwrap();
        let conflict = Problem::from(status::rejected(&Rejected::IdConflict(run)));
        assert_eq!(conflict.run_id.as_deref(), Some("order-1"));
    }

    #[test]
    fn a_run_that_was_changed_too_often_says_when_to_retry() {
        let refused = Rejected::TooManyCalls {
            target: CallTarget::Run(RunId::new("order-1").unwrap()),
            retry_after: Millis(5_400_000),
        };
        let response = Problem::from(status::rejected(&refused)).into_response();
        assert_eq!(response.status(), StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(response.headers()[header::RETRY_AFTER], "5400");
    }
}
