//! Rows of journals: the operations that the workflow code requested, and their outcomes.

use serde::Serialize;
use utoipa::ToSchema;

use super::{
    attributes::{self, Attributes},
    entities::{HandledRequest, RequestTarget},
    format,
    payload::Payload,
    requests::Refusal,
};
use crate::v1::{self, intent, outcome, reply_intent};

/// A row of the journal. Rows never change.
///
/// A worker's advance has outcomes and new operations. A delivery from outside has outcomes alone.
#[derive(Debug, Serialize, ToSchema)]
pub struct JournalRow {
    seq: u32,
    #[schema(format = DateTime)]
    at: String,
    /// Position in the log.
    position: Option<String>,
    /// Number of the delivery. `null` for an advance, and if no worker was executing the run.
    delivery: Option<u32>,
    /// Last delivery that the worker had received before this advance.
    seen: Option<u32>,
    outcomes: Vec<Outcome>,
    /// Items of a map that ended.
    items: Option<ItemOutcomes>,
    /// New operations.
    intents: Vec<Intent>,
    /// What happened, such as a pause, a retry or a lost lease.
    note: Option<String>,
    /// Reason of a cancellation request.
    cancel: Option<String>,
}

/// Outcomes of items of a map.
#[derive(Debug, Serialize, ToSchema)]
pub struct ItemOutcomes {
    /// Number of the map. Its first item has the next number.
    entry: u32,
    /// Outcomes of failed items, and of completed ones if requested with `payloads=true`.
    outcomes: Vec<Outcome>,
    /// Number of completed items that are left out.
    done: u32,
}

/// Outcome of an operation.
#[derive(Debug, Serialize, ToSchema)]
pub struct Outcome {
    /// Number of the operation.
    entry: u32,
    #[serde(flatten)]
    kind: OutcomeKind,
}

/// Kind of an outcome, with its details.
#[derive(Debug, Serialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[schema(as = Came)]
pub enum OutcomeKind {
    /// A step completed, or a signal arrived.
    Done {
        /// Output or payload, if requested with `payloads=true`.
        #[schema(value_type = Value)]
        value: Payload,
    },
    /// A request arrived.
    Request {
        /// Name of the request.
        request: String,
        request_id: String,
        /// Input of the request, if requested with `payloads=true`.
        #[schema(value_type = Value)]
        input: Payload,
    },
    /// A step failed, and no attempts are left.
    Failed {
        /// Code from the workflow, or a code of Holdfast.
        code: String,
        /// Error message.
        message: String,
        /// Number of attempts.
        attempts: u32,
    },
    /// A timer fired.
    Fired,
    /// A wait timed out.
    TimedOut,
    /// The run was cancelled.
    Cancelled {
        /// Always `CANCELLED`.
        code: String,
        /// Reason of the cancellation.
        message: String,
    },
}

/// An operation that the workflow code requested.
#[derive(Debug, Serialize, ToSchema)]
pub struct Intent {
    /// Number of the operation in the run.
    entry: u32,
    /// Position in the workflow code. Starts with the number of folds. In an entity it is `@` and the ID of the request.
    scope: String,
    name: String,
    /// Distinguishes operations of the same name and scope, from 0.
    occurrence: u32,
    /// Digest of the input with which a replay finds out whether the code has changed, if requested with `payloads=true`.
    digest: Option<String>,
    #[serde(flatten)]
    kind: IntentKind,
}

/// Kind of an operation, with its details.
#[derive(Debug, Serialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[schema(as = Asked)]
pub enum IntentKind {
    /// Execute a step.
    Step(StepIntent),
    /// Start another run.
    Child {
        /// ID of that run.
        run_id: String,
        workflow: String,
        /// Input of that run, if requested with `payloads=true`.
        #[schema(value_type = Value)]
        input: Payload,
        /// Whether it continues when this run ends.
        detached: bool,
    },
    /// Execute a step for many items.
    Map(MapIntent),
    /// Sleep.
    Timer {
        /// Duration.
        after: Option<String>,
        /// End time, if the timer has no duration.
        #[schema(format = DateTime)]
        until: Option<String>,
    },
    /// Wait for a signal.
    Wait {
        /// Name of the signal.
        signal: String,
        /// Time limit.
        timeout: Option<String>,
        /// Question to a person.
        ask: Option<String>,
    },
    /// Wait for a request.
    Receive {
        /// Names of the requests.
        requests: Vec<String>,
        /// Time limit.
        timeout: Option<String>,
    },
    /// Reply to a request, or refuse it.
    Reply {
        request_id: String,
        /// The reply, if requested with `payloads=true`.
        #[schema(value_type = Value)]
        value: Payload,
        refusal: Option<Refusal>,
    },
    /// Add a batch to a stream.
    Emit {
        /// Name of the stream.
        stream: String,
        /// The pieces of the batch, if requested with `payloads=true`.
        #[schema(value_type = Value)]
        pieces: Payload,
    },
    /// Record a time, a random number or a UUID.
    Record {
        /// Recorded value, if requested with `payloads=true`.
        #[schema(value_type = Value)]
        value: Payload,
    },
    /// Publish a view.
    Publish {
        /// Name of the view.
        view: String,
        /// Published value, if requested with `payloads=true`.
        #[schema(value_type = Value)]
        value: Payload,
    },
    /// Set an attribute.
    SetAttribute {
        /// The attribute and its value.
        attribute: Attributes,
    },
    /// Stop to await operations that have lost a race or are undone.
    Withdraw {
        /// Numbers of the operations.
        operations: Vec<u32>,
    },
    /// Undo steps while the run goes on.
    UndoTo {
        /// Number of the first operation that is undone.
        mark: u32,
    },
    /// Drop the journal before this row, and begin the workflow again.
    Fold {
        /// State with which the workflow begins again, if requested with `payloads=true`.
        #[schema(value_type = Value)]
        state: Payload,
    },
    /// An entity begins a request whose handler awaits something.
    Handle { request: HandledRequest },
    /// An entity ends requests, and stores its state.
    Commit {
        /// In the order in which they were handled.
        handled: Vec<HandledRequest>,
    },
    /// End the run successfully.
    Complete {
        /// Output of the run, if requested with `payloads=true`.
        #[schema(value_type = Value)]
        output: Payload,
    },
    /// End the run with a failure.
    Fail {
        /// Code from the workflow.
        code: String,
        /// Error message.
        message: String,
    },
}

/// A step with its options.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = StepAsked)]
pub struct StepIntent {
    step: String,
    /// `null` if the worker that executes the run also executes the step.
    queue: Option<String>,
    /// Input of the step, if requested with `payloads=true`.
    #[schema(value_type = Value)]
    input: Payload,
    /// Time limit of one attempt.
    timeout: Option<String>,
    limits: Vec<String>,
    /// `at_least_once`, `at_most_once` or `reconcile`.
    certainty: String,
    probe: Option<String>,
    undo: Option<String>,
    /// Whether the step is a closure in the workflow code.
    inline: bool,
    /// The name from which the idempotency key follows.
    key_name: Option<String>,
    /// Set if the step is a request to another run.
    target: Option<RequestTarget>,
}

/// A map with its options. The input is that of the first item.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = MapAsked)]
pub struct MapIntent {
    #[serde(flatten)]
    step: StepIntent,
    /// Number of items.
    items: u32,
    /// Number of items that may be in progress at the same time.
    max_in_flight: u32,
    /// Whether the map continues after an item has failed.
    settle: bool,
}

impl From<v1::JournalRow> for JournalRow {
    fn from(row: v1::JournalRow) -> Self {
        let position = row
            .position
            .map(|position| format!("{}:{}.{}", position.group, position.index, position.slot));
        let outcomes = row.outcomes.into_iter();
        let intents = row.intents.into_iter();
        Self {
            seq: row.seq,
            at: format::time(row.at_unix_ms),
            position,
            delivery: (row.delivery > 0).then_some(row.delivery),
            seen: row.seen,
            outcomes: outcomes.filter_map(Outcome::from_wire).collect(),
            items: row.items.map(ItemOutcomes::from_wire),
            intents: intents.filter_map(Intent::from_wire).collect(),
            note: format::optional_text(row.note),
            cancel: row.cancel.map(|cancel| cancel.message),
        }
    }
}

impl ItemOutcomes {
    fn from_wire(items: v1::ItemOutcomes) -> Self {
        let outcomes = items.outcomes.into_iter();
        Self {
            entry: items.entry,
            outcomes: outcomes.filter_map(Outcome::from_wire).collect(),
            done: items.done,
        }
    }
}

impl Outcome {
    fn from_wire(outcome: v1::Outcome) -> Option<Self> {
        let kind = match outcome.kind? {
            outcome::Kind::Done(value) => OutcomeKind::Done {
                value: Payload::from_stored(&value),
            },
            outcome::Kind::Request(request) => OutcomeKind::Request {
                request: request.name,
                request_id: request.request_id,
                input: Payload::from_stored(&request.input),
            },
            outcome::Kind::Failed(failure) => OutcomeKind::Failed {
                code: failure.code,
                message: failure.message,
                attempts: failure.attempts,
            },
            outcome::Kind::Fired(_) => OutcomeKind::Fired,
            outcome::Kind::TimedOut(_) => OutcomeKind::TimedOut,
            outcome::Kind::Cancelled(cancel) => OutcomeKind::Cancelled {
                code: cancel.code,
                message: cancel.message,
            },
        };
        let entry = outcome.entry;
        Some(Self { entry, kind })
    }
}

impl Intent {
    fn from_wire(intent: v1::Intent) -> Option<Self> {
        let key = intent.key.unwrap_or_default();
        Some(Self {
            entry: intent.entry,
            scope: key.scope,
            name: key.name,
            occurrence: key.occurrence,
            digest: format::optional_id(intent.digest),
            kind: intent.kind?.into(),
        })
    }
}

impl From<intent::Kind> for IntentKind {
    fn from(kind: intent::Kind) -> Self {
        match kind {
            intent::Kind::Step(step) => Self::Step(step.into()),
            intent::Kind::Child(child) => Self::Child {
                run_id: child.run_id,
                workflow: child.workflow,
                input: Payload::from_stored(&child.input),
                detached: child.detached,
            },
            intent::Kind::Map(map) => Self::Map(MapIntent {
                step: map.step.unwrap_or_default().into(),
                items: map.items,
                max_in_flight: map.max_in_flight,
                settle: map.settle,
            }),
            intent::Kind::Timer(timer) => Self::Timer {
                after: (timer.at_unix_ms == 0).then(|| format::duration(timer.delay_ms)),
                until: format::optional_time(timer.at_unix_ms),
            },
            intent::Kind::Wait(wait) => Self::Wait {
                signal: wait.signal,
                timeout: format::optional_duration(wait.timeout_ms),
                ask: format::optional_text(wait.ask),
            },
            intent::Kind::Receive(receive) => Self::Receive {
                requests: receive.names,
                timeout: format::optional_duration(receive.timeout_ms),
            },
            intent::Kind::Reply(reply) => reply.into(),
            intent::Kind::Emit(emit) => Self::Emit {
                stream: emit.stream,
                pieces: Payload::from_stored(&emit.pieces),
            },
            intent::Kind::Record(value) => Self::Record {
                value: Payload::from_stored(&value),
            },
            intent::Kind::Publish(publish) => Self::Publish {
                view: publish.view,
                value: Payload::from_stored(&publish.value),
            },
            intent::Kind::SetAttribute(attribute) => Self::SetAttribute {
                attribute: attributes::from_wire(vec![attribute]),
            },
            intent::Kind::Withdraw(mut withdrawal) => {
                let mut operations = withdrawal.operations;
                operations.append(&mut withdrawal.waits);
                operations.sort_unstable();
                Self::Withdraw { operations }
            }
            intent::Kind::UndoTo(mark) => Self::UndoTo { mark },
            intent::Kind::Fold(state) => Self::Fold {
                state: Payload::from_stored(&state),
            },
            intent::Kind::Handle(request) => Self::Handle {
                request: request.into(),
            },
            intent::Kind::Commit(commit) => Self::Commit {
                handled: commit.requests.into_iter().map(Into::into).collect(),
            },
            intent::Kind::Complete(output) => Self::Complete {
                output: Payload::from_stored(&output),
            },
            intent::Kind::Fail(failure) => Self::Fail {
                code: failure.code,
                message: failure.message,
            },
        }
    }
}

impl From<v1::ReplyIntent> for IntentKind {
    fn from(reply: v1::ReplyIntent) -> Self {
        let (value, refusal) = match reply.kind {
            Some(reply_intent::Kind::Value(value)) => (Payload::from_stored(&value), None),
            Some(reply_intent::Kind::Refusal(refusal)) => {
                (Payload::default(), Some(refusal.into()))
            }
            None => (Payload::default(), None),
        };
        Self::Reply {
            request_id: reply.request_id,
            value,
            refusal,
        }
    }
}

impl From<v1::StepIntent> for StepIntent {
    fn from(step: v1::StepIntent) -> Self {
        let certainty = match step.certainty() {
            v1::Certainty::Unspecified | v1::Certainty::AtLeastOnce => "at_least_once",
            v1::Certainty::AtMostOnce => "at_most_once",
            v1::Certainty::Reconcile => "reconcile",
        };
        Self {
            certainty: certainty.to_owned(),
            step: step.step,
            queue: format::optional_text(step.queue),
            input: Payload::from_stored(&step.input),
            timeout: format::optional_duration(step.timeout_ms),
            limits: step.limits,
            probe: format::optional_text(step.probe),
            undo: format::optional_text(step.undo),
            inline: step.inline,
            key_name: format::optional_text(step.key_name),
            target: step.request.map(Into::into),
        }
    }
}
