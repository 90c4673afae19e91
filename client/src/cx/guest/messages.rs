//! The events that a guest gets in a turn, and the requests with which it answers.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::{
    entity::{EntityStart, RunRequest},
    operations::{ChildRequest, MapRequest, StepRequest},
    receive::ReceiveRequest,
    wait::WaitRequest,
};
use crate::{
    attribute::Attribute,
    cx::Mark,
    host::values::{Ms, Payload, Raw},
};

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(super) enum ToGuest<'a> {
    Turn {
        function: u64,
        event: Event,
        now_ms: u64,
        /// The entries of the journal that the function has not requested yet.
        recorded: usize,
        /// The recorded values and the tokens of waits by name, in the order in which the function needs them.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        values: BTreeMap<String, Vec<Option<String>>>,
        /// The events that probably follow. With them, the answer is a `LookedAhead`.
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        ahead: &'a [Guess],
    },
    Drop {
        function: u64,
    },
    /// The answer has the inputs as the type of this operation reads and writes them, or is `null`.
    Reread {
        function: u64,
        op: u64,
        inputs: Vec<Payload>,
    },
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(super) enum Event {
    Start {
        worker: u64,
        workflow: String,
        version: u32,
        run: String,
        input: Payload,
        #[cfg_attr(test, schema(required))]
        folded: Option<Payload>,
        /// A replay without a lease, which only checks the code.
        is_check: bool,
        /// Whether the guest has to report the fields of the input that it does not read.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        checks_input: bool,
        /// The time zone that the schedule of the run has now.
        #[cfg_attr(test, schema(required))]
        schedule_zone: Option<String>,
        /// Set for a handler, whose input is that of its request.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[cfg_attr(test, schema(nullable = false))]
        entity: Option<Box<EntityStart>>,
    },
    Ended {
        op: u64,
        #[serde(flatten)]
        outcome: Outcome,
    },
    Cancel {
        reason: String,
    },
}

/// An operation that probably ends in a later turn, named by its key in the journal.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Guess {
    /// Its position in the list.
    pub(super) id: usize,
    pub(super) name: String,
    pub(super) occurrence: u32,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

/// The answer to a turn with guesses.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct LookedAhead {
    pub(super) actions: Vec<Request>,
    #[cfg_attr(test, schema(value_type = Vec<GuessedTurn>))]
    pub(super) ahead: VecDeque<GuessedTurn>,
}

/// A turn that the guest has played with a guess: what it has shown the function, and what that has requested.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct GuessedTurn {
    pub(super) id: usize,
    pub(super) op: u64,
    pub(super) recorded: usize,
    pub(super) actions: Vec<Request>,
}

#[derive(PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Done(Payload),
    #[cfg_attr(test, schema(no_recursion))]
    Items(Vec<Outcome>),
    Request {
        name: String,
        id: String,
        input: Payload,
    },
    Failed(Failure),
}

#[derive(Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Failure {
    pub(super) code: String,
    pub(super) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(nullable = false))]
    pub(super) details: Option<String>,
    pub(super) attempts: u32,
    #[cfg_attr(test, schema(required))]
    pub(super) item: Option<usize>,
    /// The id of a child run.
    #[cfg_attr(test, schema(required))]
    pub(super) run: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Request {
    /// The number by which the guest knows the operation.
    #[serde(default)]
    pub(super) op: u64,
    /// The file and the line of the request.
    pub(super) at: String,
    /// An `Action`. It is read later, so that a mistake in it can be named with its line.
    #[serde(rename = "do")]
    #[cfg_attr(test, schema(value_type = Action))]
    pub(super) action: Raw,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Refusal {
    pub(super) name: String,
    pub(super) id: String,
    pub(super) code: String,
    pub(super) message: String,
    pub(super) details: Option<String>,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Action {
    Step(Box<StepRequest>),
    Map(Box<MapRequest>),
    Child(Box<ChildRequest>),
    Wait(Box<WaitRequest>),
    Receive(ReceiveRequest),
    Reply {
        name: String,
        id: String,
        value: Payload,
    },
    Refuse(Refusal),
    Emit {
        stream: String,
        pieces: Vec<Payload>,
    },
    Signal {
        run: String,
        name: String,
        value: Payload,
    },
    AddUndo {
        undo: String,
        input: Payload,
    },
    Sleep {
        duration_ms: Ms,
    },
    SleepUntil {
        time_ms: Ms,
    },
    Mark {},
    UndoTo {
        mark: Mark,
    },
    Record {
        name: String,
        value: Payload,
    },
    Publish {
        view: String,
        value: Payload,
    },
    Attribute {
        name: String,
        value: Attribute,
    },
    LeaveOut {
        label: String,
        why: String,
    },
    Warn {
        left_out: String,
        reason: String,
    },
    FailTests {
        why: String,
    },
    Withdraw {
        ops: Vec<u64>,
    },
    Unreadable {
        why: String,
    },
    Complete {
        output: Payload,
    },
    Fail {
        code: String,
        message: String,
        details: Option<String>,
    },
    Fold {
        state: Payload,
        upgrade: Option<bool>,
    },
    UnreadFields {
        fields: Vec<String>,
    },
    UnreadableInput {
        why: String,
    },
    Request(Box<RunRequest>),
    Send(Box<RunRequest>),
    EndEntity {},
    Start {
        workflow: String,
        id: String,
        input: Payload,
    },
    UnreadInputFields {
        fields: Vec<String>,
    },
    Handled {
        reply: Payload,
        state: Payload,
        #[serde(default)]
        layout: String,
    },
    UnreadableState {
        why: String,
    },
}

/// The schemas of turns, from which the types of guests are generated.
#[cfg(test)]
pub(crate) fn add_schemas(schemas: &mut crate::host::guest_types::Schemas) {
    schemas.add_to::<ToGuest>("HostCall");
    schemas.add::<LookedAhead>();
}
