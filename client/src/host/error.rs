//! `CallError`: the one form of all errors that cross the pipe, in both directions.

use std::{fmt::Display, time::Duration};

use holdfast_proto::{codes, resources::runs::Status};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::values::Payload;
use crate::{
    RequestError,
    error::{ClientError, RunError, StepError, details},
};

pub(crate) type Answer = Result<Box<RawValue>, CallError>;

pub(super) fn answer(value: impl Serialize) -> Answer {
    serde_json::value::to_raw_value(&value).map_err(CallError::malformed)
}

/// Answers with the JSON forms of messages.
pub(super) fn answer_list<M, R: From<M> + Serialize>(messages: Vec<M>) -> Answer {
    answer(messages.into_iter().map(R::from).collect::<Vec<R>>())
}

/// What has gone wrong. `docs/internals/guests.md` says what each side does about it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ErrorKind))]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    // How an attempt has ended. Calls of an attempt have some of these too.
    Retry,
    NotYet,
    Throttled,
    Fail,
    Crashed,
    Unreadable,
    Unrecorded,
    Unsure,
    Stopped,
    // Why a call of a client or a test has failed.
    Refused,
    NotFound,
    IdConflict,
    NotAllowed,
    Unavailable,
    TimedOut,
    RunFailed,
    Held,
    RequestRefused,
    Pending,
    Withdrawn,
    NotReceived,
    Unanswered,
    KeyReused,
    Overflow,
    PositionGone,
    Misfit,
    Abandoned,
    /// The guest has sent a kind that is none of the above.
    #[default]
    #[serde(other)]
    Unknown,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(default)]
pub(crate) struct CallError {
    #[cfg_attr(test, schema(required))]
    pub(super) kind: Kind,
    code: Box<str>,
    #[cfg_attr(test, schema(required))]
    pub(crate) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(nullable = false))]
    details: Option<Box<Payload>>,
    // Only guests set this field and the next four.
    #[serde(skip_serializing_if = "Option::is_none")]
    after_ms: Option<u64>,
    #[serde(skip_serializing_if = "str::is_empty")]
    limit: Box<str>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) traceback: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_had_effect: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_unanswered: bool,
    #[serde(flatten, skip_deserializing)]
    request: Option<Box<RequestFields>>,
}

/// What only the errors of requests have.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
pub(super) enum RequestFields {
    Pending { id: String, explanation: String },
    Ended { status: Option<Status> },
}

impl CallError {
    pub(super) fn new(kind: Kind, message: impl Display) -> Self {
        Self {
            kind,
            message: message.to_string(),
            ..Self::default()
        }
    }

    pub(super) fn with_code(self, code: &str) -> Self {
        let code = code.into();
        Self { code, ..self }
    }

    /// For a failure that the code of a user has caused.
    fn with_details(kind: Kind, message: &str) -> Self {
        let (text, details) = details::split(message);
        let details = details.and_then(|json| serde_json::from_str(json).ok());
        Self {
            details: details.map(|json| Box::new(Payload(json))),
            ..Self::new(kind, text)
        }
    }

    pub(super) fn malformed(cause: impl Display) -> Self {
        Self::new(Kind::Refused, cause).with_code(codes::INVALID_INPUT.id)
    }

    /// What the error of a step means. The other kinds are retried.
    pub(super) fn into_step_error(self) -> StepError {
        let (code, message, limit) = (self.code.into(), self.message, self.limit.into());
        let after = self.after_ms.map(Duration::from_millis);
        match self.kind {
            Kind::Fail => {
                let message = details::join(&message, self.details.as_deref().map(Payload::text));
                StepError::Terminal { code, message }
            }
            Kind::NotYet => StepError::not_yet(after.unwrap_or_default()),
            Kind::Throttled => StepError::Throttled {
                limit,
                after: after.unwrap_or_default(),
                message,
            },
            Kind::Retry if self.is_unanswered => StepError::Unanswered(message),
            Kind::Unsure => StepError::Unsure(message),
            Kind::Stopped => StepError::Stopped,
            Kind::Unrecorded => StepError::Unrecorded(message),
            _ => StepError::Retryable { message, after },
        }
    }
}

impl From<StepError> for CallError {
    fn from(error: StepError) -> Self {
        match error {
            StepError::Terminal { code, message } => {
                Self::new(Kind::Fail, message).with_code(&code)
            }
            StepError::Stopped => Self::new(Kind::Stopped, error),
            _ => Self::new(Kind::Retry, error),
        }
    }
}

impl From<ClientError> for CallError {
    fn from(error: ClientError) -> Self {
        let (kind, code) = match &error {
            ClientError::Refused { code, message } => {
                return Self::new(Kind::Refused, message).with_code(code);
            }
            ClientError::PositionGone(message) => {
                return Self::new(Kind::PositionGone, message).with_code(codes::POSITION_GONE.id);
            }
            ClientError::NotFound(_) => (Kind::NotFound, codes::NOT_FOUND.id),
            ClientError::IdConflict { .. } => (Kind::IdConflict, codes::ID_CONFLICT.id),
            ClientError::NotAllowed(why) => {
                let named = codes::ALL.iter().find(|code| why.contains(code.id));
                (Kind::NotAllowed, named.unwrap_or(&codes::FORBIDDEN).id)
            }
            ClientError::Unavailable(_) => (Kind::Unavailable, ""),
            ClientError::TimedOut => (Kind::TimedOut, ""),
        };
        Self::new(kind, error).with_code(code)
    }
}

impl From<RequestError> for CallError {
    fn from(error: RequestError) -> Self {
        let ended = |status: Option<crate::Status>| {
            let status = status.map(|status| status.to_wire().into());
            Some(RequestFields::Ended { status })
        };
        let (kind, fields) = match error.clone() {
            RequestError::Client(error) => return error.into(),
            RequestError::BadReply(_) => return Self::malformed(error),
            RequestError::Refused { code, message } => {
                return Self::with_details(Kind::RequestRefused, &message).with_code(&code);
            }
            RequestError::Pending { id, explanation } => (
                Kind::Pending,
                Some(RequestFields::Pending { id, explanation }),
            ),
            RequestError::Withdrawn => (Kind::Withdrawn, None),
            RequestError::NotReceived { status } => (Kind::NotReceived, ended(Some(status))),
            RequestError::Unanswered { status } => (Kind::Unanswered, ended(status)),
            RequestError::KeyReused(_) => (Kind::KeyReused, None),
            RequestError::Overflow(_) => (Kind::Overflow, None),
            RequestError::NotFound(_) => (Kind::NotFound, None),
        };
        Self {
            request: fields.map(Box::new),
            ..Self::new(kind, &error).with_code(error.code().unwrap_or_default())
        }
    }
}

impl From<RunError> for CallError {
    fn from(error: RunError) -> Self {
        let ended = |code| Self::new(Kind::RunFailed, &error).with_code(code);
        match &error {
            RunError::Client(error) => error.clone().into(),
            RunError::Failed(fail) => {
                Self::with_details(Kind::RunFailed, &fail.message).with_code(&fail.code)
            }
            RunError::Cancelled => ended("CANCELLED"),
            RunError::Terminated(_) => ended("TERMINATED"),
            RunError::TimedOut => ended("RUN_TIMED_OUT"),
            RunError::BadOutput(_) => Self::malformed(error),
            RunError::Held { .. } => Self::new(Kind::Held, error),
        }
    }
}
