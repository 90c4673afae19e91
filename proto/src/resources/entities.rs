//! Entities, and the requests that workflows send.

use serde::Serialize;
use utoipa::ToSchema;

use super::{format, journal::StepIntent, payload::Payload, requests::Refusal};
use crate::v1::{self, handled_request::Outcome};

/// What a run has besides if it is an entity with handlers.
#[derive(Debug, Serialize, ToSchema)]
pub struct Entity {
    /// Names of the requests that its version handles.
    handlers: Vec<String>,
    /// Revision of its state.
    revision: String,
    /// ID of the request whose handler has begun an operation.
    request_in_progress: Option<String>,
    /// What that request has done that no undo takes back.
    lasting_steps: Vec<String>,
}

/// The state of an entity after the last request that has ended.
#[derive(Debug, Serialize, ToSchema)]
pub struct EntityState {
    #[schema(value_type = Value)]
    state: Payload,
    /// Whether nothing is stored. `state` is then `null`, because only workers know the initial state.
    initial: bool,
    /// Empty unless workers use a codec. Only a client with that codec can apply these later changes to `state`.
    #[schema(value_type = Vec<Value>)]
    patches: Vec<Payload>,
    /// Changes whenever the state does.
    revision: String,
    workflow: String,
}

/// A request in the journal of an entity.
#[derive(Debug, Serialize, ToSchema)]
pub struct HandledRequest {
    id: String,
    name: String,
    #[schema(format = DateTime)]
    arrived: Option<String>,
    /// Input of the request, if requested with `payloads=true`.
    #[schema(value_type = Value)]
    input: Payload,
    /// The reply, if requested with `payloads=true`.
    #[schema(value_type = Value)]
    reply: Payload,
    refusal: Option<Refusal>,
    /// Where the handler has failed if it has a bug, and if requested with `payloads=true`.
    traceback: Option<String>,
    /// The requests that the handler has sent without waiting for them.
    sends: Vec<StepIntent>,
}

/// Where a workflow sends a request.
#[derive(Debug, Serialize, ToSchema)]
pub struct RequestTarget {
    run_id: String,
    /// The workflow with which that run is started if there is none.
    workflow: Option<String>,
    /// Name of the request.
    request: String,
    /// The delay, if the sender does not wait for the outcome.
    send_after: Option<String>,
    /// Whether that run is only started, and gets no request.
    only_starts: bool,
}

impl From<v1::HandledRequest> for HandledRequest {
    fn from(request: v1::HandledRequest) -> Self {
        let (reply, refusal) = match request.outcome {
            Some(Outcome::Reply(reply)) => (Payload::from_stored(&reply), None),
            Some(Outcome::Refusal(refusal)) => (Payload::default(), Some(refusal.into())),
            None => (Payload::default(), None),
        };
        Self {
            id: request.request_id,
            name: request.name,
            arrived: format::optional_time(request.arrived_unix_ms),
            input: Payload::from_stored(&request.input),
            reply,
            refusal,
            traceback: format::optional_text(request.traceback),
            sends: request.sends.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<v1::RequestTarget> for RequestTarget {
    fn from(target: v1::RequestTarget) -> Self {
        Self {
            run_id: target.run_id,
            workflow: format::optional_text(target.workflow),
            request: target.name,
            only_starts: target.only_starts,
            send_after: target.send_after_ms.map(format::duration),
        }
    }
}

impl From<v1::EntityDescription> for Entity {
    fn from(entity: v1::EntityDescription) -> Self {
        Self {
            handlers: entity.handlers,
            lasting_steps: entity.lasting_steps,
            revision: entity.revision.to_string(),
            request_in_progress: format::optional_text(entity.request_in_progress),
        }
    }
}

impl From<v1::EntityState> for EntityState {
    fn from(stored: v1::EntityState) -> Self {
        let mut parts = stored.parts.iter().map(|part| Payload::from_stored(part));
        Self {
            state: parts.next().unwrap_or_default(),
            initial: stored.parts.is_empty(),
            patches: parts.collect(),
            revision: stored.revision.to_string(),
            workflow: stored.workflow,
        }
    }
}
