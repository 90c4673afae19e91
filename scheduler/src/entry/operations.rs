//! Operations: the operations of workflow code that a run records.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    entry::{Commit, HandledRequest, RequestSpec, StateChange},
    ids::{
        Digest, LimitName, Name, OperationNo, ParentSpan, Protocol, RequestId, RunId, StepKey,
        Token,
    },
    time::{Millis, Timestamp},
    values::{
        attribute::Attribute, child::ChildRefusal, retry_policy::RetryPolicy, step::Certainty,
    },
    values::{leftover::ItemKeys, run::KeySource},
};

/// Since this protocol, workflows start child runs, withdraw operations, undo steps while they go on,
/// execute maps and fold their journals.
const COMPOSES_OPERATIONS: Protocol = Protocol(3);

/// One operation of workflow code.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// Must be the run's next number.
    pub number: OperationNo,
    pub key: StepKey,
    /// The digest of the arguments.
    pub digest: Digest,
    pub kind: OperationKind,
}

impl Operation {
    pub fn token(&self) -> Option<Token> {
        match &self.kind {
            OperationKind::Wait { token, .. } => *token,
            OperationKind::Step(_)
            | OperationKind::Child(_)
            | OperationKind::Map(_)
            | OperationKind::Timer(_)
            | OperationKind::Record(_)
            | OperationKind::Publish { .. }
            | OperationKind::Receive { .. }
            | OperationKind::Reply { .. }
            | OperationKind::Emit { .. }
            | OperationKind::SetAttribute { .. }
            | OperationKind::Withdraw(_)
            | OperationKind::UndoTo(_)
            | OperationKind::Fold(_)
            | OperationKind::Handle(_)
            | OperationKind::Commit(_)
            | OperationKind::Complete(_)
            | OperationKind::Fail { .. } => None,
        }
    }

    /// The number of the next operation. The items of a map have the numbers in between.
    pub fn next_number(&self) -> OperationNo {
        let items = match &self.kind {
            OperationKind::Map(map) => map.items,
            OperationKind::Step(_)
            | OperationKind::Child(_)
            | OperationKind::Timer(_)
            | OperationKind::Wait { .. }
            | OperationKind::Record(_)
            | OperationKind::Publish { .. }
            | OperationKind::Receive { .. }
            | OperationKind::Reply { .. }
            | OperationKind::Emit { .. }
            | OperationKind::SetAttribute { .. }
            | OperationKind::Withdraw(_)
            | OperationKind::UndoTo(_)
            | OperationKind::Fold(_)
            | OperationKind::Handle(_)
            | OperationKind::Commit(_)
            | OperationKind::Complete(_)
            | OperationKind::Fail { .. } => 0,
        };
        OperationNo(self.number.0.saturating_add(items).saturating_add(1))
    }

    /// What the workflow has passed to the operation, or has recorded with it.
    pub fn payload(&self) -> Option<&Bytes> {
        match &self.kind {
            OperationKind::Step(spec) => Some(&spec.input),
            OperationKind::Child(spec) => Some(&spec.input),
            OperationKind::Map(spec) => Some(&spec.step.input),
            OperationKind::Record(value)
            | OperationKind::Publish { value, .. }
            | OperationKind::Reply {
                reply: RequestReply::Value(value),
                ..
            }
            | OperationKind::Emit { pieces: value, .. }
            | OperationKind::Complete(value)
            | OperationKind::Fold(value) => Some(value),
            OperationKind::Handle(request) => Some(&request.input),
            OperationKind::Commit(commit) => match commit.state.as_ref()? {
                StateChange::Whole(state) | StateChange::Patch(state) => Some(state),
                StateChange::Delete => None,
            },
            OperationKind::Timer(_)
            | OperationKind::Wait { .. }
            | OperationKind::Receive { .. }
            | OperationKind::Reply { .. }
            | OperationKind::SetAttribute { .. }
            | OperationKind::Withdraw(_)
            | OperationKind::UndoTo(_)
            | OperationKind::Fail { .. } => None,
        }
    }

    /// Whether the operation stays open until it has an outcome.
    pub fn opens(&self) -> bool {
        matches!(
            self.kind,
            OperationKind::Step(_)
                | OperationKind::Child(_)
                | OperationKind::Map(_)
                | OperationKind::Timer(_)
                | OperationKind::Wait { .. }
                | OperationKind::Receive { .. }
                | OperationKind::UndoTo(_)
        )
    }

    /// The protocol that a worker needs to replay the operation.
    pub fn protocol(&self) -> Protocol {
        if let OperationKind::Step(step) = &self.kind
            && (step.movable || step.key_name.is_some() || step.request.is_some())
        {
            return Protocol::ENTITIES;
        }
        if self.has_options_of_protocol_4() {
            return Protocol::WITHDRAWS_DROPPED;
        }
        match self.kind {
            OperationKind::Child(_)
            | OperationKind::Map(_)
            | OperationKind::Withdraw(_)
            | OperationKind::UndoTo(_)
            | OperationKind::Fold(_) => COMPOSES_OPERATIONS,
            OperationKind::Step(_)
            | OperationKind::Timer(_)
            | OperationKind::Wait { .. }
            | OperationKind::Record(_)
            | OperationKind::Publish { .. }
            | OperationKind::SetAttribute { .. }
            | OperationKind::Complete(_)
            | OperationKind::Fail { .. } => Protocol::FIRST,
            OperationKind::Receive { .. }
            | OperationKind::Reply { .. }
            | OperationKind::Emit { .. } => Protocol::REQUESTS_AND_STREAMS,
            OperationKind::Handle(_) | OperationKind::Commit(_) => Protocol::ENTITIES,
        }
    }

    fn has_options_of_protocol_4(&self) -> bool {
        match &self.kind {
            OperationKind::Step(step) => step.retry.without_jitter,
            OperationKind::Child(child) => child.timeout.is_some(),
            OperationKind::Map(map) => {
                map.step.retry.without_jitter || map.enough.or(map.tolerated).is_some()
            }
            OperationKind::Wait { fallible, .. } => fallible.is_some(),
            OperationKind::Timer(_)
            | OperationKind::Record(_)
            | OperationKind::Publish { .. }
            | OperationKind::Receive { .. }
            | OperationKind::Reply { .. }
            | OperationKind::Emit { .. }
            | OperationKind::SetAttribute { .. }
            | OperationKind::Withdraw(_)
            | OperationKind::UndoTo(_)
            | OperationKind::Fold(_)
            | OperationKind::Handle(_)
            | OperationKind::Commit(_)
            | OperationKind::Complete(_)
            | OperationKind::Fail { .. } => false,
        }
    }

    /// Whether the workflow function ends with it. After a fold, it begins again.
    pub fn is_ending(&self) -> bool {
        matches!(
            self.kind,
            OperationKind::Fold(_)
                | OperationKind::Commit(_)
                | OperationKind::Complete(_)
                | OperationKind::Fail { .. }
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OperationKind {
    Step(StepSpec),
    /// Starts another run.
    Child(ChildSpec),
    /// It is boxed, because it would make every operation larger.
    Map(Box<MapSpec>),
    Timer(TimerSpec),
    /// Waits for a signal.
    Wait {
        signal: Name,
        timeout: Option<Millis>,
        /// The question that people are shown. `None` if no person is expected to answer.
        ask: Option<String>,
        token: Option<Token>,
        /// Whether the workflow accepts a plain yes or no.
        yes_or_no: bool,
        /// A description of the expected answer.
        shape: Option<Arc<str>>,
        /// `None` if the workflow accepts no failure as the outcome.
        fallible: Option<Fallible>,
    },
    /// Waits for the oldest request with one of these names.
    Receive {
        names: Vec<Name>,
        timeout: Option<Millis>,
    },
    /// Gives a request its outcome, unless it has one.
    Reply {
        id: RequestId,
        reply: RequestReply,
    },
    /// Adds a batch to a stream.
    Emit {
        stream: Name,
        pieces: Bytes,
    },
    /// A value that replay must not compute again: a time, a random number, a UUID.
    Record(Bytes),
    Publish {
        view: Name,
        value: Bytes,
    },
    SetAttribute {
        name: Name,
        value: Attribute,
    },
    Withdraw(Withdrawal),
    /// Undoes the steps since this operation while the run goes on. Its outcome comes after the last
    /// undo.
    UndoTo(OperationNo),
    /// Drops the journal before this row. The workflow function begins again with this state.
    Fold(Bytes),
    /// An entity begins a request that does not end in the same Advance.
    Handle(Box<HandledRequest>),
    Commit(Box<Commit>),
    Complete(Bytes),
    /// The run fails after its completed steps are undone.
    Fail {
        code: String,
        message: String,
    },
}

/// What a workflow function answers to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestReply {
    Value(Bytes),
    Refusal { code: String, message: String },
}

/// How a wait can fail, besides by an answer that is a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fallible {
    /// The longest time without a heartbeat of the side that will answer.
    pub heartbeat: Option<Millis>,
}

/// Operations that have lost a race. The workflow does not await them any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Withdrawal {
    /// All of them except the waits.
    pub operations: Vec<OperationNo>,
    /// A signal or a request that one of these has received is kept for the next wait.
    pub waits: Vec<OperationNo>,
    /// The child runs among the operations. They are cancelled.
    pub children: Vec<RunId>,
}

impl Withdrawal {
    /// The numbers of all operations.
    pub fn all(&self) -> impl Iterator<Item = OperationNo> {
        self.operations.iter().chain(&self.waits).copied()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimerSpec {
    /// Counted from the command that records the timer.
    After(Millis),
    At(Timestamp),
}

/// A step as workflow code describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepSpec {
    /// The name under which workers register the step.
    pub step: Name,
    /// `None` executes the step on the worker that drives the run.
    pub queue: Option<Name>,
    pub input: Bytes,
    pub retry: RetryPolicy,
    /// The most time that one attempt may take.
    pub timeout: Option<Millis>,
    /// The longest time between two heartbeats of an attempt.
    pub heartbeat: Option<Millis>,
    /// Each attempt needs a place at all of them.
    pub limits: Vec<LimitName>,
    pub certainty: Certainty,
    /// The step that undoes this one.
    pub undo: Option<Name>,
    /// The step is a closure in the workflow, and only a driver can run it.
    pub inline: bool,
    /// A description of the output, if another worker executes the step.
    pub output_shape: Option<Arc<str>>,
    /// The name from which its idempotency key follows.
    pub key_name: Option<String>,
    /// Whether a local step goes to any worker of the queue if its driver has no room for it.
    pub movable: bool,
    pub request: Option<Arc<RequestSpec>>,
    /// The key of an earlier try. Only the journal has this field, and no Advance.
    pub inherited_key: Option<Arc<KeySource>>,
}

impl StepSpec {
    /// A step whose options all have their defaults.
    pub fn new(step: Name, input: Bytes) -> Self {
        Self {
            step,
            queue: None,
            input,
            retry: RetryPolicy::default(),
            timeout: None,
            heartbeat: None,
            limits: Vec::new(),
            certainty: Certainty::AtLeastOnce,
            undo: None,
            inline: false,
            output_shape: None,
            key_name: None,
            movable: false,
            request: None,
            inherited_key: None,
        }
    }

    /// Whether it is a request to this run whose sender waits for the outcome.
    pub fn awaits_request_to(&self, run: &RunId) -> bool {
        let request = self.request.as_ref();
        request.is_some_and(|request| request.send_after.is_none() && request.run == *run)
    }
}

/// A child run as workflow code describes it. The digest of its input is that of the operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChildSpec {
    pub run: RunId,
    pub workflow: Name,
    pub input: Bytes,
    /// The child goes on without its parent, which gets no result.
    pub detached: bool,
    /// The span of the parent.
    pub parent: Option<ParentSpan>,
    /// Set by the node that received the Advance, because only nodes know partitions and API keys.
    pub refusal: Option<ChildRefusal>,
    /// The time limit of the child.
    pub timeout: Option<Millis>,
}

/// The same step for many items, as one operation of the workflow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapSpec {
    /// The step of each item, which only the driver executes. It has the input of the first item,
    /// for people: the driver knows all of them.
    pub step: StepSpec,
    /// The number of items. They have the numbers after that of the operation.
    pub items: u32,
    /// How many items may be in progress at the same time.
    pub in_flight_max: u32,
    /// Whether the map continues after an item has failed.
    pub settle: bool,
    /// The map ends once this many items are done.
    pub enough: Option<u32>,
    /// The map stops once more than this many items have failed. It replaces `settle`.
    pub tolerated: Option<u32>,
    /// As `StepSpec::inherited_key`. The first range with an item counts.
    pub inherited_keys: Vec<ItemKeys>,
}

impl MapSpec {
    pub fn keys_of_item(&self, position: u32) -> Option<&ItemKeys> {
        let mut ranges = self.inherited_keys.iter();
        ranges.find(|keys| (keys.first..keys.end).contains(&position))
    }
}
