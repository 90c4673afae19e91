//! Requests to a run: those that are open, and what is remembered of the others.

use bytes::Bytes;

use crate::{
    bounds,
    ids::{
        BatchPlace, Digest, Generation, Name, OperationNo, ParentSpan, RequestId, RunId,
        StreamPosition,
    },
    reply::Status,
    time::{Millis, Timestamp},
    values::outgoing::RequestTry,
};

/// A request as its caller finds it by its ID. It belongs to no generation, so a late repeat finds it, too.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "it can have any of these together"
)]
pub struct RequestRecord {
    /// `None` if it was withdrawn before it had arrived.
    pub name: Option<Name>,
    /// The digest of the input.
    pub digest: Digest,
    /// The generation to which it was sent last.
    pub generation: Generation,
    /// Everything that the run has emitted since then comes after this place.
    pub place: BatchPlace,
    /// Whether the request has started this generation.
    pub has_started_run: bool,
    /// That of `Key::OpenRequest` while the request is open, and then that of `Key::SettledRequest`.
    pub number: u64,
    /// `None` while the request is open.
    pub outcome: Option<RequestOutcome>,
    /// Whether `Key::DeadLetter` has it at its place. It then has no number, and is not forgotten.
    pub is_dead_letter: bool,
    /// That of the last `RequestTry`. A call with a lower one is late, and changes nothing.
    pub try_number: u32,
    /// Whether it was refused for a mistake. It is never set below level `MISTAKES_PASS`.
    pub is_mistake: bool,
    /// Whether it has rows under `Key::Leftover`.
    pub has_leftovers: bool,
    /// Whether these rows tell what its tries have done. It is set when a try fails, from level `SECOND_TRIES` on.
    pub knows_leftovers: bool,
}

impl RequestRecord {
    /// The record of a request of which nothing else is known.
    pub fn new(generation: Generation, place: BatchPlace) -> Self {
        Self {
            name: None,
            digest: Digest(0),
            generation,
            place,
            has_started_run: false,
            number: 0,
            outcome: None,
            is_dead_letter: false,
            try_number: 0,
            is_mistake: false,
            has_leftovers: false,
            knows_leftovers: false,
        }
    }

    /// Whether its outcome is final.
    pub fn is_settled(&self) -> bool {
        self.outcome.is_some() && !self.is_dead_letter
    }

    /// Whether its sender may try it again. Only an entity knows what an unanswered request has done.
    pub fn can_be_tried_again(&self, is_entity: bool) -> bool {
        match self.outcome.as_ref().filter(|_| !self.is_dead_letter) {
            Some(
                RequestOutcome::Refused { .. }
                | RequestOutcome::Withdrawn
                | RequestOutcome::NotReceived(_),
            ) => true,
            Some(RequestOutcome::Unanswered(_)) => is_entity,
            Some(RequestOutcome::Replied(_) | RequestOutcome::UnansweredAtFold) | None => false,
        }
    }

    pub fn stream_position(&self) -> StreamPosition {
        StreamPosition {
            generation: self.generation,
            place: self.place,
        }
    }

    /// Whether a start may send the request to a later generation. A function that has not even received the request that
    /// started it would otherwise be started again and again.
    pub fn can_be_sent_again(&self) -> bool {
        matches!(self.outcome, Some(RequestOutcome::NotReceived(_))) && !self.has_started_run
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestOutcome {
    Replied(Bytes),
    Refused {
        code: String,
        message: String,
    },
    /// The caller has taken it back before the function received it.
    Withdrawn,
    /// The run has ended with this status before its function received the request.
    NotReceived(Status),
    /// The run has ended with this status after its function had received the request.
    Unanswered(Status),
    /// The function has folded its journal after it had received the request.
    UnansweredAtFold,
}

/// The requests of a run that have no outcome yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OpenRequests {
    /// In the order of their arrival.
    pub list: Vec<OpenRequest>,
    /// The number of the next request.
    pub next: u64,
    /// The size of their inputs.
    pub bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenRequest {
    pub number: u64,
    pub name: Name,
    /// The operation that has received it. `None` while it is queued.
    pub received_by: Option<OperationNo>,
    /// Until this time, an entity waits for a worker that has its handler, and handles later requests.
    pub postponed_until: Option<Timestamp>,
    pub source: RequestSource,
    /// Whether it may be out of order, so that only a person may retry it.
    pub is_overtaken: bool,
    /// The span of the caller, recorded like `source`.
    pub parent: Option<ParentSpan>,
    pub which_try: WhichTry,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum WhichTry {
    /// Or any other to which the earlier ones have left nothing.
    #[default]
    First,
    Second,
    /// A second try whose caller has got no outcome of the first, so that the request counts as received.
    Resumed,
}

/// How a request has got into the queue of an entity. Other runs do not record this, nor do levels below `DEAD_LETTERS`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RequestSource {
    #[default]
    Client,
    Run,
    DeadLetter,
}

/// The run whose function has sent a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sender {
    pub run: RunId,
    pub call: SenderCall,
    pub this_try: RequestTry,
}

/// The method of `cx` that it has used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SenderCall {
    Request,
    Send,
    /// Only the start of the request takes effect.
    Start,
}

impl OpenRequests {
    pub fn has_room_for(&self, input: &Bytes) -> bool {
        self.list.len() < bounds::OPEN_REQUESTS_MAX
            && self.bytes + input.len() as u64 <= bounds::OPEN_REQUEST_BYTES_MAX
    }

    /// Queues a request, and returns it.
    pub fn push(&mut self, name: Name, input: &Bytes) -> &mut OpenRequest {
        let number = self.next;
        self.next += 1;
        self.bytes += input.len() as u64;
        self.list.push(OpenRequest {
            number,
            name,
            received_by: None,
            postponed_until: None,
            source: RequestSource::Client,
            is_overtaken: false,
            parent: None,
            which_try: WhichTry::First,
        });
        self.list.last_mut().expect("it has just been added")
    }

    pub fn get(&self, number: u64) -> Option<&OpenRequest> {
        self.list.iter().find(|request| request.number == number)
    }

    pub fn get_mut(&mut self, number: u64) -> Option<&mut OpenRequest> {
        self.list
            .iter_mut()
            .find(|request| request.number == number)
    }

    pub fn remove(&mut self, number: u64, input: &Bytes) {
        debug_assert!(
            self.get(number).is_some(),
            "a request gets a second outcome"
        );
        self.list.retain(|request| request.number != number);
        self.bytes -= input.len() as u64;
    }

    /// Gives the oldest queued request with one of these names to an operation.
    pub fn receive(&mut self, names: &[Name], operation: OperationNo) -> Option<&OpenRequest> {
        let mut queued = self.list.iter_mut().filter(|request| request.is_queued());
        let oldest = queued.find(|request| names.contains(&request.name))?;
        oldest.received_by = Some(operation);
        Some(oldest)
    }

    /// Queues the request that this operation has received, at its old place. Returns whether there is one.
    pub fn put_back(&mut self, operation: OperationNo) -> bool {
        let mut requests = self.list.iter_mut();
        let received = requests.find(|request| request.received_by == Some(operation));
        received.is_some_and(|request| request.received_by.take().is_some())
    }

    pub fn received_by(&self, operation: OperationNo) -> Option<&OpenRequest> {
        let mut requests = self.list.iter();
        requests.find(|request| request.received_by == Some(operation))
    }

    pub fn is_queued(&self, number: u64) -> bool {
        let mut requests = self.list.iter();
        requests.any(|request| request.number == number && request.is_queued())
    }
}

impl OpenRequest {
    /// The retry of a dead letter is no longer a matter of its caller, who has got a refusal.
    pub fn can_be_withdrawn(&self) -> bool {
        !self.was_received() && self.source != RequestSource::DeadLetter
    }

    pub fn was_received(&self) -> bool {
        !self.is_queued() || self.which_try == WhichTry::Resumed
    }

    pub fn is_queued(&self) -> bool {
        self.received_by.is_none()
    }
}

/// What the function gets of an open request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestInput {
    pub id: RequestId,
    pub input: Bytes,
    /// 0 below level `ORDER_OF_ARRIVAL`.
    pub arrived: Timestamp,
    /// Recorded like `RequestSource`.
    pub sender: Option<Sender>,
}

/// The numbers of the settled requests of a run, in the order of their outcomes and across its generations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestNumbers {
    pub oldest: u64,
    /// The number of the next request that gets an outcome.
    pub next: u64,
    /// How long an entity remembers outcomes.
    pub remembered_for: Option<Millis>,
}

/// Leads from a number to the row under `Key::Request`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettledRequest {
    /// When the request got its outcome, on the steady clock.
    pub at: Timestamp,
    pub id: RequestId,
}
