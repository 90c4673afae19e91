//! Requests to the functions of runs, with their outcomes.

use serde::Serialize;
use utoipa::ToSchema;

use super::{
    failure::{details_of, text_of},
    format,
    payload::Payload,
    runs::Status,
};
use crate::v1;

/// A request to a run.
#[derive(Debug, Serialize, ToSchema)]
pub struct RequestStatus {
    /// ID of the run.
    pub run_id: String,
    /// ID of the request.
    pub id: String,
    /// `null` if the request was withdrawn before it had arrived.
    pub name: Option<String>,
    pub state: RequestState,
    /// What the workflow has replied.
    #[schema(value_type = Value)]
    pub reply: Payload,
    /// Why the workflow has refused the request.
    pub refusal: Option<Refusal>,
    /// Whether the refused request is kept. A retry can then still change its outcome.
    pub dead_letter: bool,
    /// Whether the request was refused because a program is wrong, and not by the decision of a handler or a person.
    pub mistake: bool,
    /// How the run has ended, if that has left the request without a reply.
    pub run_status: Option<Status>,
    /// What the run waits for, while the request has no outcome.
    pub explanation: Option<String>,
    /// Generation of the run that has got the request.
    pub generation: u32,
    /// Everything that the run has emitted since the request arrived comes after this position of its streams.
    pub stream_position: String,
}

/// State of a request. Only `queued` and `received` can still change, and the refusal of a dead letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RequestState {
    Queued,
    Received,
    Replied,
    Refused,
    Withdrawn,
    NotReceived,
    Unanswered,
}

/// Why a workflow has refused a request.
#[derive(Debug, Serialize, ToSchema)]
pub struct Refusal {
    /// Code from the workflow, or `INPUT_TYPE` if it cannot read the input.
    pub code: String,
    pub message: String,
    /// The message without its last line, which has the details. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The value that the code has given the failure, for programs. Left out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    details: Option<Payload>,
}

/// The requests with one name that have no outcome yet.
#[derive(Debug, Serialize, ToSchema)]
pub struct OpenRequests {
    name: String,
    /// Number of those that wait for the workflow.
    queued: u32,
    /// Number of those that it has received.
    received: u32,
}

/// A request that has no outcome yet.
#[derive(Debug, Serialize, ToSchema)]
pub struct PendingRequest {
    id: String,
    name: String,
    state: RequestState,
    /// Whether it is queued while the workflow waits for requests with other names.
    ignored: bool,
    /// Size of the input.
    input_bytes: u32,
}

/// The result of withdrawing the queued requests with one name.
#[derive(Debug, Serialize, ToSchema)]
pub struct WithdrawnRequests {
    /// Number of requests.
    pub withdrawn: u32,
}

impl From<v1::PendingRequest> for PendingRequest {
    fn from(request: v1::PendingRequest) -> Self {
        Self {
            state: request.state().into(),
            id: request.request_id,
            name: request.name,
            ignored: request.ignored,
            input_bytes: request.input_bytes,
        }
    }
}

impl From<v1::RequestStatus> for RequestStatus {
    fn from(status: v1::RequestStatus) -> Self {
        let run_status = Some(status.run_status());
        let run_status = run_status.filter(|status| *status != v1::RunStatus::Unspecified);
        Self {
            state: status.state().into(),
            run_status: run_status.map(Status::from),
            run_id: status.run_id,
            id: status.request_id,
            name: format::optional_text(status.name),
            reply: Payload::from_stored(&status.reply),
            refusal: status.refusal.map(Refusal::from),
            explanation: format::optional_text(status.explanation),
            generation: status.generation,
            dead_letter: status.dead_letter,
            mistake: status.mistake,
            stream_position: status.stream_position,
        }
    }
}

impl From<v1::RequestState> for RequestState {
    fn from(state: v1::RequestState) -> Self {
        match state {
            v1::RequestState::Unspecified | v1::RequestState::Queued => Self::Queued,
            v1::RequestState::Received => Self::Received,
            v1::RequestState::Replied => Self::Replied,
            v1::RequestState::Refused => Self::Refused,
            v1::RequestState::Withdrawn => Self::Withdrawn,
            v1::RequestState::NotReceived => Self::NotReceived,
            v1::RequestState::Unanswered => Self::Unanswered,
        }
    }
}

impl From<v1::Failure> for Refusal {
    fn from(v1::Failure { code, message }: v1::Failure) -> Self {
        Self {
            code,
            text: text_of(&message),
            details: details_of(&message),
            message,
        }
    }
}

impl From<v1::OpenRequests> for OpenRequests {
    fn from(open: v1::OpenRequests) -> Self {
        Self {
            name: open.name,
            queued: open.queued,
            received: open.received,
        }
    }
}
