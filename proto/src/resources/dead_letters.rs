//! Dead letters, the other losses of runs, and requests for later.

use serde::Serialize;
use utoipa::ToSchema;

use super::{format, leftovers::Leftover, payload::Payload};
use crate::v1;

/// A request that an entity has refused, or has sent in vain. The entity keeps it until it is retried or discarded.
#[derive(Debug, Serialize, ToSchema)]
pub struct DeadLetter {
    /// ID of the entity.
    run_id: String,
    /// ID of the request.
    id: String,
    /// Name of the request.
    name: String,
    /// Input of the request, if requested with `payloads=true`.
    #[schema(value_type = Value)]
    input: Payload,
    /// The run that has sent it. `null` for a client.
    sender: Option<String>,
    /// The run that has not taken it, if the entity has sent it. A retry sends it there again. `null` if the entity has refused it.
    target_run_id: Option<String>,
    workflow: String,
    /// The version that has refused or sent it.
    version: u32,
    code: String,
    message: String,
    /// Where the handler has failed if it has a bug, and if requested with `payloads=true`.
    traceback: Option<String>,
    /// Key of all dead letters with this workflow, name and code.
    cause: String,
    #[schema(format = DateTime)]
    arrived: String,
    #[schema(format = DateTime)]
    refused: String,
    /// Whether a program is wrong. Otherwise a handler or a person has refused it.
    mistake: bool,
    /// Whether it is retried without a person once the code changes.
    automatic_retry: bool,
    /// What its handler has done, and no undo has taken back.
    lasting_steps: Vec<String>,
    /// Up to 20 operations that a retry inherits. It repeats everything else.
    leftovers: Vec<Leftover>,
}

/// What a run has dropped for one cause, or keeps as dead letters.
#[derive(Debug, Serialize, ToSchema)]
pub struct Loss {
    /// Name of the request, if one was refused.
    request: Option<String>,
    code: String,
    /// The newest message.
    message: String,
    /// Key with which runs and dead letters are listed.
    cause: String,
    #[schema(format = DateTime)]
    since: String,
    dead_letters: u32,
    /// How often something was not kept.
    dropped: u32,
}

/// A request that was sent for later.
#[derive(Debug, Serialize, ToSchema)]
pub struct DelayedRequest {
    name: String,
    /// ID of the run that has sent it.
    sender: String,
    /// ID of the run that gets it.
    target: String,
    #[schema(format = DateTime)]
    due: String,
}

impl From<v1::DeadLetter> for DeadLetter {
    fn from(letter: v1::DeadLetter) -> Self {
        let v1::Failure { code, message } = letter.refusal.unwrap_or_default();
        Self {
            run_id: letter.run_id,
            id: letter.request_id,
            name: letter.name,
            input: Payload::from_stored(&letter.input),
            sender: format::optional_text(letter.sender_run_id),
            target_run_id: format::optional_text(letter.target_run_id),
            workflow: letter.workflow,
            version: letter.version,
            code,
            message,
            traceback: format::optional_text(letter.traceback),
            cause: letter.cause,
            arrived: format::time(letter.arrived_unix_ms),
            refused: format::time(letter.refused_unix_ms),
            mistake: letter.mistake,
            automatic_retry: letter.automatic_retry,
            lasting_steps: letter.lasting_steps,
            leftovers: letter.leftovers.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<v1::RunError> for Loss {
    fn from(loss: v1::RunError) -> Self {
        Self {
            request: format::optional_text(loss.step),
            code: loss.code,
            message: crate::details::for_people(&loss.message).into_owned(),
            cause: loss.cause,
            since: format::time(loss.since_unix_ms),
            dead_letters: u32::try_from(loss.dead_letters).unwrap_or(u32::MAX),
            dropped: u32::try_from(loss.dropped).unwrap_or(u32::MAX),
        }
    }
}

impl From<v1::DelayedRequest> for DelayedRequest {
    fn from(request: v1::DelayedRequest) -> Self {
        Self {
            name: request.name,
            sender: request.sender_run_id,
            target: request.target_run_id,
            due: format::time(request.due_unix_ms),
        }
    }
}
