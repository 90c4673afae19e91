//! What workers, operators and nodes say about entities, and about the requests that workflows send.

use bytes::Bytes;

use super::{RequestReply, StepSpec};
use crate::{
    ids::{Name, RequestId, RunId},
    time::{Millis, Timestamp},
    values::outgoing::OutgoingKey,
    values::outgoing::{FailureOrigin, RequestTry},
};

/// What a worker registers with a workflow whose runs are entities.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EntitySpec {
    pub handlers: Vec<Name>,
    /// An entity ends, and its state is deleted, after this time without a request.
    pub idle_timeout: Option<Millis>,
    /// How long the outcomes of requests are remembered. `None` is the default.
    pub remember_ids: Option<Millis>,
}

/// Ends requests of an entity. All of it takes effect, or nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Commit {
    /// In the order in which they were handled.
    pub requests: Vec<HandledRequest>,
    /// `None` if the state is the same as before, and in the journal.
    pub state: Option<StateChange>,
    /// As in `Entity`. Earlier releases ignore it.
    pub layout: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandledRequest {
    pub id: RequestId,
    pub name: Name,
    /// `None` while the request is in progress. In a commit it means that the worker has no such handler.
    pub reply: Option<RequestReply>,
    /// Only the journal has this field and the next one.
    pub input: Bytes,
    pub arrived: Timestamp,
    /// The requests that the handler has sent without waiting for them.
    pub sends: Vec<StepSpec>,
    /// Where the handler has failed, if it has a bug.
    pub traceback: String,
}

impl HandledRequest {
    pub fn payloads(&self) -> impl Iterator<Item = &Bytes> {
        let reply = match &self.reply {
            Some(RequestReply::Value(value)) => Some(value),
            Some(RequestReply::Refusal { .. }) | None => None,
        };
        let sends = self.sends.iter().map(|step| &step.input);
        sends.chain(reply).chain([&self.input])
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StateChange {
    Whole(Bytes),
    /// The difference to the state before. Only readers of the state understand it.
    Patch(Bytes),
    /// The entity ends, unless further requests are open. Those find the initial state.
    Delete,
}

/// An operator repairs an entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RepairEntity {
    pub run: RunId,
    pub repair: EntityRepair,
    pub reason: String,
    pub request: RequestId,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntityRepair {
    /// Replaces the state if it still has this revision.
    ReplaceState { state: Bytes, revision: u64 },
    /// Refuses an open request, after its undos.
    RefuseRequest(RequestId),
}

/// An operator retries or discards dead letters of one entity. Requests that are none any more are left out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeDeadLetters {
    pub run: RunId,
    pub action: LetterAction,
    pub ids: Vec<RequestId>,
    pub reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LetterAction {
    Retry,
    Discard,
}

/// Makes a step a request to another run, which a node delivers. The timeout of the step bounds its time in the queue, and
/// its undo is another request with the same input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestSpec {
    pub run: RunId,
    /// The workflow with which the run is started if there is none.
    pub workflow: Option<Name>,
    pub name: Name,
    /// Set if the sender does not wait for the outcome.
    pub send_after: Option<Millis>,
    /// The workflows that the API key of the worker is limited to. The node that has received the Advance sets them.
    pub permitted: Vec<Name>,
    /// Whether the run is only started, with the input of the step, and gets no request.
    pub only_starts: bool,
    /// `apply` sets it in a second try.
    pub this_try: RequestTry,
}

/// A node has learned the outcome of a request that a workflow has sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettleOutgoing {
    pub sender: RunId,
    pub key: OutgoingKey,
    /// Each outcome other than a reply is a refusal here.
    pub reply: RequestReply,
    /// Whether the other run keeps the refused request, so that it is no loss of the sender.
    pub is_dead_letter: bool,
    /// That of a refusal.
    pub origin: FailureOrigin,
}
