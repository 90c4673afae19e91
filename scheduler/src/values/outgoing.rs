//! `OutgoingRequest`: a request that a workflow has sent, until a node has learned its outcome.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    entry::RequestSpec,
    ids::{ParentSpan, RunId, Tenant, Ticket},
    time::Timestamp,
    values::{leftover::SecondTry, run::KeySource},
};

/// The code with which a request fails that was withdrawn before it was received.
pub const TIMED_OUT: &str = "TIMED_OUT";
/// The same if it was withdrawn because the other run had ended.
pub const RUN_ENDED: &str = "RUN_ENDED";
/// The code of a request that was received and has no reply, so that it may have had effects.
pub const UNANSWERED: &str = "UNANSWERED";

/// Why a request or a child has failed. Its code cannot say that, because a function may pass on any code.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FailureOrigin {
    /// A function or a person has decided it. So has every failure below level `MISTAKES_PASS`.
    #[default]
    Decision,
    /// A program is wrong.
    Mistake,
    /// No function has received the request.
    NotReceived,
}

/// Which try of a request this is. All tries have one ID, so the receiver knows what the earlier ones have left.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestTry {
    /// 0 for the first.
    pub number: u32,
    pub second_try: SecondTry,
    /// Whether a function has received an earlier one.
    pub was_received: bool,
}

/// Orders the outgoing requests of a partition as they have to be delivered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OutgoingKey {
    pub due: Timestamp,
    pub ticket: Ticket,
}

/// It has a row of its own, so it is delivered even if its sender folds or ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutgoingRequest {
    pub sender: RunId,
    pub spec: Arc<RequestSpec>,
    pub input: Bytes,
    /// Its ID is the idempotency key of the step in its place.
    pub source: KeySource,
    /// Set for an undo. Each attempt has an ID of its own, because a refusal is remembered.
    pub undo_attempt: Option<u32>,
    /// From this time on it is withdrawn, unless it has been received.
    pub withdraw_at: Option<Timestamp>,
    /// The tenant of the sender, which an entity gets if this request creates it.
    pub tenant: Option<Tenant>,
    /// The span for which the sender works.
    pub parent: Option<ParentSpan>,
}
