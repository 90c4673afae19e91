//! `CallError`: the one form of all errors that cross the pipe, in both directions.

use std::{fmt::Display, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::error::{ClientError, RunError, StepError, Unrecorded};

pub(crate) type Answer = Result<Box<RawValue>, CallError>;

pub(super) fn answer(value: impl Serialize) -> Answer {
    serde_json::value::to_raw_value(&value).map_err(CallError::malformed)
}

/// Answers with the JSON forms of messages.
pub(super) fn answer_list<M, R: From<M> + Serialize>(messages: Vec<M>) -> Answer {
    answer(messages.into_iter().map(R::from).collect::<Vec<R>>())
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CallError {
    pub(super) kind: String,
    code: String,
    pub(crate) message: String,
    #[serde(skip_serializing)]
    after_ms: Option<u64>,
    #[serde(skip_serializing)]
    limit: String,
}

impl CallError {
    pub(super) fn new(kind: &str, message: impl Display) -> Self {
        Self {
            kind: kind.to_owned(),
            message: message.to_string(),
            ..Self::default()
        }
    }

    fn with_code(self, code: String) -> Self {
        Self { code, ..self }
    }

    pub(super) fn malformed(cause: impl Display) -> Self {
        Self::new("refused", cause).with_code("HF3002".to_owned())
    }

    /// What the error of a step means. A kind that this host does not know is retried.
    pub(super) fn into_step_error(self) -> StepError {
        let (code, message, limit) = (self.code, self.message, self.limit);
        let after = self.after_ms.map(Duration::from_millis);
        match self.kind.as_str() {
            "fail" => StepError::Terminal { code, message },
            "not_yet" => StepError::not_yet(after.unwrap_or_default()),
            "throttled" => StepError::Throttled {
                limit,
                after: after.unwrap_or_default(),
                message,
            },
            "stopped" => StepError::Stopped,
            "unrecorded" => StepError::Unrecorded(Unrecorded {
                output: None,
                why: message,
            }),
            _ => StepError::Retryable { message, after },
        }
    }
}

impl From<StepError> for CallError {
    fn from(error: StepError) -> Self {
        match error {
            StepError::Terminal { code, message } => Self::new("fail", message).with_code(code),
            StepError::Stopped => Self::new("stopped", error),
            _ => Self::new("retry", error),
        }
    }
}

impl From<ClientError> for CallError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Refused { code, message } => Self::new("refused", message).with_code(code),
            ClientError::NotFound(_) => Self::new("not_found", error),
            ClientError::IdConflict { .. } => Self::new("id_conflict", error),
            ClientError::NotAllowed(_) => Self::new("not_allowed", error),
            ClientError::Unavailable(_) => Self::new("unavailable", error),
            ClientError::TimedOut => Self::new("timed_out", error),
        }
    }
}

impl From<RunError> for CallError {
    fn from(error: RunError) -> Self {
        let ended = |code: &str| Self::new("run_failed", &error).with_code(code.to_owned());
        match &error {
            RunError::Client(error) => error.clone().into(),
            RunError::Failed(fail) => {
                Self::new("run_failed", &fail.message).with_code(fail.code.clone())
            }
            RunError::Cancelled => ended("CANCELLED"),
            RunError::Terminated(_) => ended("TERMINATED"),
            RunError::TimedOut => ended("RUN_TIMED_OUT"),
            RunError::BadOutput(_) => Self::malformed(error),
            RunError::Held { .. } => Self::new("held", error),
        }
    }
}
