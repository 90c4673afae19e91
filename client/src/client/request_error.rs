//! `RequestError`: the outcomes of a request other than a reply.

use holdfast_proto::{codes, v1};

use crate::{error::ClientError, status::Status};

/// Why a request has no reply. Each variant says whether the workflow function has handled the request.
///
/// ```no_run
/// # use holdfast::{Request, RequestError, Run};
/// # const ADD: Request<String, usize> = Request::new("add");
/// # async fn demo(cart: Run<()>) -> Result<(), RequestError> {
/// match cart.request(ADD, "tea".to_owned()).await {
///     Ok(count) => println!("{count} items"),
///     Err(RequestError::Refused { code, .. }) if code == "FULL" => println!("the cart is full"),
///     Err(RequestError::Pending { id, .. }) => println!("ask again later for {id}"),
///     Err(other) => return Err(other),
/// }
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The function has handled the request, and has refused it.
    #[error("the request was refused [{code}]: {message}")]
    Refused {
        /// The code of the function. Holdfast uses `INPUT_TYPE` if the function cannot read the input, and `REPLY_TYPE`
        /// or `REPLY_TOO_LARGE` if its reply cannot be recorded.
        code: String,
        /// A description for people.
        message: String,
    },
    /// The time is over, and the request may still be handled. Send it again with the same ID to get its outcome, or
    /// [withdraw](crate::SentRequest::withdraw) it.
    #[error("request {id} has no reply yet, and may still be handled: {explanation}")]
    Pending {
        /// The ID of the request.
        id: String,
        /// What the run waits for, or that no node has answered.
        explanation: String,
    },
    /// The request was withdrawn, and is not handled.
    #[error("the request was withdrawn before the workflow function received it")]
    Withdrawn,
    /// The run has ended before its function received the request, which is not handled.
    #[error("the run has ended as {status} before its function received the request")]
    NotReceived {
        /// How the run has ended.
        status: Status,
    },
    /// The function has received the request and may have handled a part of it, but it will never reply.
    #[error("the workflow function has received the request, and {} without a reply", how_ended(*.status))]
    Unanswered {
        /// How the run has ended. `None` if the function has folded, and the run continues.
        status: Option<Status>,
    },
    /// The ID belongs to a request with another name or input. This one is not handled.
    #[error("{0}")]
    KeyReused(String),
    /// The run has too many requests without a reply. This one is not handled, and can be sent again later.
    #[error("{0}")]
    Overflow(String),
    /// The run, its workflow or the request does not exist.
    #[error("not found: {0}")]
    NotFound(String),
    /// The function has replied, but the reply is not of the requested type.
    #[error("the reply cannot be read: {0}")]
    BadReply(String),
    /// The call was refused for another reason, for example because its input is too large.
    #[error(transparent)]
    Client(ClientError),
}

fn how_ended(status: Option<Status>) -> String {
    match status {
        Some(status) => format!("its run has ended as {status}"),
        None => "has folded".to_owned(),
    }
}

impl RequestError {
    /// The error that the raw status of a request stands for. `None` if it has a reply.
    pub fn of(request: &v1::RequestStatus) -> Option<Self> {
        use v1::RequestState as State;
        let status = request.run_status();
        Some(match request.state() {
            State::Replied => return None,
            State::Unspecified | State::Queued | State::Received => Self::Pending {
                id: request.request_id.clone(),
                explanation: request.explanation.clone(),
            },
            State::Refused => {
                let v1::Failure { code, message } = request.refusal.clone().unwrap_or_default();
                Self::Refused { code, message }
            }
            State::Withdrawn => Self::Withdrawn,
            State::NotReceived => Self::NotReceived {
                status: Status::of(status),
            },
            State::Unanswered => Self::Unanswered {
                status: (status != v1::RunStatus::Unspecified).then(|| Status::of(status)),
            },
        })
    }

    /// The error code with which the HTTP API reports the same outcome, such as `HF2008` for a refusal. `None` for
    /// `Pending`, `BadReply` and `Client`.
    pub fn code(&self) -> Option<&'static str> {
        Some(match self {
            Self::Refused { .. } => codes::REQUEST_REFUSED.id,
            Self::Withdrawn => codes::REQUEST_WITHDRAWN.id,
            Self::NotReceived { .. } => codes::REQUEST_NOT_RECEIVED.id,
            Self::Unanswered { .. } => codes::REQUEST_UNANSWERED.id,
            Self::KeyReused(_) => codes::KEY_REUSED.id,
            Self::Overflow(_) => codes::SIGNAL_OVERFLOW.id,
            Self::NotFound(_) => codes::NOT_FOUND.id,
            Self::Pending { .. } | Self::BadReply(_) | Self::Client(_) => return None,
        })
    }
}

impl From<ClientError> for RequestError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::NotFound(message) => Self::NotFound(message),
            ClientError::Refused { code, message } if code == codes::KEY_REUSED.id => {
                Self::KeyReused(message)
            }
            ClientError::Refused { code, message } if code == codes::SIGNAL_OVERFLOW.id => {
                Self::Overflow(message)
            }
            other => Self::Client(other),
        }
    }
}
