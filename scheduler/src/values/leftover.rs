//! `Leftover`: an operation of an earlier try that a second try recognizes, and what it inherits from it.

use bytes::Bytes;

use crate::{
    bounds,
    entry::{Certainty, ChildSpec, Operation, OperationKind, StepSpec},
    ids::{Digest, Name, PayloadId, RequestId, RunId},
    reply::Outcome,
    values::{
        child_id, ended_operations::EffectState, input_fields, named_key::KeyName,
        outgoing::RequestTry, run::KeySource,
    },
};

/// The first byte of a payload that a codec has encoded.
const ENCODED: u8 = 0;

/// Stored names are never empty. This one is not printable, so nothing else has it, and it sorts before all others.
const NO_TEXT: &str = "\u{1}";

/// Why something is tried again, which decides how much it inherits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SecondTry {
    /// The retry of a dead letter, and of the requests and children below it.
    #[default]
    Retry,
    /// A person resumes a handler that was held for the mistake of another run. Its state is still the same, so it keeps
    /// all results.
    Resume,
    /// A restart from what has failed. It repeats the completed work that it drops.
    Restart,
    /// A request or a child that such a restart tries again.
    BelowRestart,
    /// Any other restart, or the next attempt of a child. Only key names count.
    Afresh,
}

impl SecondTry {
    /// Whether a person decides about any operation that has the name of a leftover, but not its input.
    pub fn asks(self) -> bool {
        matches!(self, Self::Retry | Self::Resume)
    }

    /// What a request or a child of this try is for the run that gets it.
    #[must_use]
    pub fn below(self) -> Self {
        if self.asks() {
            Self::Retry
        } else {
            Self::BelowRestart
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureKind {
    Step,
    Map,
    Request,
    Send,
    Child,
    Detached,
}

/// What an operation is recognized by.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signature {
    pub kind: SignatureKind,
    /// That of the step, or the workflow of a child.
    pub name: Name,
    /// The receiver of a request, or the ID that the function has chosen for a child.
    pub target: Option<RunId>,
    pub key_name: Option<String>,
    /// How often the function has used its name before.
    pub occurrence: u32,
    /// The same, but only for an inline step whose input does not tell it apart.
    pub position: Option<u32>,
    pub is_at_most_once: bool,
    /// That of the operation. A codec masks it by the position, so it is equal only at the same one.
    pub digest: Digest,
    /// The digest of the bytes of the input. A codec writes equal values alike, as long as its key stays.
    pub input_digest: KeyName,
    /// For people. It is empty if it is too large.
    pub input: Bytes,
}

/// What a second try gets in place of a key, an ID or a run of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Inheritance {
    Key(KeySource),
    Items(Vec<ItemKeys>),
    Request {
        key: KeySource,
        last: RequestTry,
    },
    Child(RunId),
    /// A person has said that this call is new, or an inline step has claimed the leftover at this position.
    Nothing,
    /// What the earlier try has done is not known any more, so any call may repeat it.
    Unknown,
}

/// The keys of the items of a map from `first` to the one before `end`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemKeys {
    pub first: u32,
    pub end: u32,
    pub state: EffectState,
    /// That of the map that had them first. In a handler, only its round counts.
    pub source: KeySource,
    /// How often the handler had called a map over this step before that one.
    pub call: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leftover {
    pub call: Signature,
    pub state: EffectState,
    /// Whether it may have changed something. A step that has never read its key may only have read something.
    pub has_effect: bool,
    /// Set if the second try takes it, and executes nothing.
    pub outcome: Option<Outcome>,
    pub inheritance: Inheritance,
    pub second_try: SecondTry,
}

/// What happens when a second try requests a leftover again, as people are told beforehand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Continuation {
    TakesResult,
    KeepsKey,
    IsTriedAgain,
    Pauses,
}

impl Signature {
    /// `None` for an operation without effects outside of its run.
    pub fn of(operation: &Operation, run: &RunId) -> Option<Self> {
        let call = match &operation.kind {
            // It is refused at once, so it must not take over the effect and the undo of another request.
            OperationKind::Step(spec) if spec.awaits_request_to(run) => return None,
            OperationKind::Step(spec) => Self::of_step(spec, operation),
            OperationKind::Map(spec) => Self {
                kind: SignatureKind::Map,
                // The journal has only the first item, which does not stand for the others.
                input_digest: KeyName::of(&[&operation.digest.0.to_be_bytes()]),
                ..Self::of_step(&spec.step, operation)
            },
            OperationKind::Child(spec) => Self::of_child(spec, operation, run),
            OperationKind::Timer(_)
            | OperationKind::Wait { .. }
            | OperationKind::Receive { .. }
            | OperationKind::Reply { .. }
            | OperationKind::Emit { .. }
            | OperationKind::Record(_)
            | OperationKind::Publish { .. }
            | OperationKind::SetAttribute { .. }
            | OperationKind::Withdraw(_)
            | OperationKind::UndoTo(_)
            | OperationKind::Fold(_)
            | OperationKind::Handle(_)
            | OperationKind::Commit(_)
            | OperationKind::Complete(_)
            | OperationKind::Fail { .. } => return None,
        };
        let occurrence = operation.key.occurrence;
        Some(Self { occurrence, ..call })
    }

    pub fn new(kind: SignatureKind, name: Name, digest: Digest, input: &Bytes) -> Self {
        let is_shown =
            input.len() <= bounds::LEFTOVER_INPUT_BYTES_MAX && PayloadId::parse(input).is_none();
        Self {
            kind,
            name,
            target: None,
            key_name: None,
            occurrence: 0,
            position: None,
            is_at_most_once: false,
            digest,
            input_digest: KeyName::of(&[input]),
            input: if is_shown {
                input.clone()
            } else {
                Bytes::new()
            },
        }
    }

    fn of_step(spec: &StepSpec, operation: &Operation) -> Self {
        let kind = match &spec.request {
            None => SignatureKind::Step,
            Some(request) if request.send_after.is_some() => SignatureKind::Send,
            Some(_) => SignatureKind::Request,
        };
        let may_lack_input = spec.input == b"null"[..] || spec.input.first() == Some(&ENCODED);
        Self {
            target: spec.request.as_ref().map(|request| request.run.clone()),
            key_name: spec.key_name.clone(),
            is_at_most_once: spec.certainty == Certainty::AtMostOnce,
            position: (spec.inline && may_lack_input).then_some(operation.key.occurrence),
            ..Self::new(kind, spec.step.clone(), operation.digest, &spec.input)
        }
    }

    fn of_child(spec: &ChildSpec, operation: &Operation, parent: &RunId) -> Self {
        let kind = if spec.detached {
            SignatureKind::Detached
        } else {
            SignatureKind::Child
        };
        Self {
            target: child_id::chosen(parent, spec),
            ..Self::new(kind, spec.workflow.clone(), operation.digest, &spec.input)
        }
    }

    /// Whether a second try that makes this call repeats the earlier one, which has the same name.
    pub fn repeats(&self, earlier: &Self) -> bool {
        let has_same_target = self.target == earlier.target;
        if self.kind != earlier.kind {
            return false;
        }
        if self.key_name.is_some() && earlier.key_name.is_some() {
            return self.key_name == earlier.key_name && has_same_target;
        }
        // The call with that key name may still come.
        if self.position.is_some() && earlier.key_name.is_some() {
            return false;
        }
        let has_same_position = self
            .position
            .zip(earlier.position)
            .is_none_or(|(a, b)| a == b);
        has_same_target && has_same_position && self.has_input_of(earlier)
    }

    pub fn has_input_of(&self, earlier: &Self) -> bool {
        self.digest == earlier.digest || self.input_digest == earlier.input_digest
    }

    /// Whether this call could repeat the earlier one although it differs, for example by a timestamp.
    pub fn may_repeat(&self, earlier: &Self) -> bool {
        let are_both_named = self.key_name.is_some() && earlier.key_name.is_some();
        self.is_child() == earlier.is_child() && !are_both_named
    }

    /// Whether this call could be the earlier one after a harmless change of the type of its input.
    fn may_differ_by_type(&self, earlier: &Self) -> bool {
        let is_readable = |call: &Self| call.input.first().is_some_and(|first| *first != ENCODED);
        if self.kind != earlier.kind || self.target != earlier.target || self.has_input_of(earlier)
        {
            return false;
        }
        if is_readable(self) && is_readable(earlier) {
            input_fields::may_differ_by_type(&earlier.input, &self.input)
        } else {
            self.occurrence == earlier.occurrence
        }
    }

    pub fn is_child(&self) -> bool {
        matches!(self.kind, SignatureKind::Child | SignatureKind::Detached)
    }

    /// Stored texts contain these words.
    pub fn call_name(&self) -> CallName {
        CallName {
            kind: self.kind,
            name: self.name.clone(),
            target: self.target.clone(),
        }
    }

    pub fn describe(&self) -> String {
        self.call_name().to_string()
    }
}

/// What people know a call by. It has no input, because logs and notices show it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallName {
    pub kind: SignatureKind,
    pub name: Name,
    pub target: Option<RunId>,
}

impl std::fmt::Display for CallName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = &self.name;
        match self.kind {
            SignatureKind::Step => write!(f, "step {name}"),
            SignatureKind::Map => write!(f, "the map over step {name}"),
            SignatureKind::Request | SignatureKind::Send => {
                let name = name.as_str().trim_start_matches("request.");
                let target = self.target.as_ref().map_or("another run", RunId::as_str);
                write!(f, "request {name} to {target}")
            }
            SignatureKind::Child => write!(f, "a child run of {name}"),
            SignatureKind::Detached => write!(f, "a detached run of {name}"),
        }
    }
}

impl Leftover {
    /// Stands in for a call that a second try needs to know nothing about.
    pub fn nothing(call: Signature) -> Self {
        Self {
            call,
            state: EffectState::Undone,
            has_effect: false,
            outcome: None,
            inheritance: Inheritance::Nothing,
            second_try: SecondTry::Retry,
        }
    }

    /// Its name is `any_name`, which no call has.
    pub fn unknown() -> Self {
        let call = Signature::new(
            SignatureKind::Step,
            Self::any_name(),
            Digest(0),
            &Bytes::new(),
        );
        Self {
            state: EffectState::Unclear,
            has_effect: true,
            inheritance: Inheritance::Unknown,
            ..Self::nothing(call)
        }
    }

    pub fn any_name() -> Name {
        Name::from_stored(NO_TEXT)
    }

    /// Takes the place of a request in the keys of the leftovers of a run.
    pub fn no_request() -> RequestId {
        RequestId::from_stored(NO_TEXT)
    }

    /// Stays in place of an inline step with an effect, so that later calls with its name still get their warning.
    pub fn claimed(call: Signature) -> Self {
        Self {
            state: EffectState::Done,
            ..Self::nothing(call)
        }
    }

    pub fn is_claimed(&self) -> bool {
        self.inheritance == Inheritance::Nothing && self.state == EffectState::Done
    }

    /// Whether it has happened, or may have.
    pub fn may_stand(&self) -> bool {
        self.has_effect && self.state.may_have_happened()
    }

    /// Without the others, a step still gets the key of its name, or has no use for a key.
    pub fn is_essential(&self) -> bool {
        let needs_only_key = matches!(self.inheritance, Inheritance::Key(_))
            && self.outcome.is_none()
            && !self.call.is_at_most_once;
        !needs_only_key || (self.has_effect && self.call.key_name.is_none())
    }

    /// Whether a person has to decide before a second try makes this call, which matches no leftover.
    pub fn holds_back(&self, call: &Signature) -> bool {
        let may_be_repeated = match &self.inheritance {
            Inheritance::Unknown => true,
            Inheritance::Key(_) | Inheritance::Items(_) => {
                self.may_stand() && call.may_repeat(&self.call)
            }
            // Something may stand inside of them even if they have failed.
            Inheritance::Request { .. } | Inheritance::Child(_) => {
                self.has_effect && call.may_repeat(&self.call)
            }
            Inheritance::Nothing => false,
        };
        may_be_repeated
            && match self.second_try {
                SecondTry::Retry | SecondTry::Resume => true,
                // A fix may correct an input, which then gets a new key.
                SecondTry::Restart | SecondTry::BelowRestart => call.may_differ_by_type(&self.call),
                SecondTry::Afresh => false,
            }
    }

    /// Whether a person may say that a call with another input repeats it.
    pub fn can_be_same_as(&self, call: &Signature) -> bool {
        self.call.kind == call.kind && self.inheritance != Inheritance::Unknown
    }

    pub fn key(&self) -> Option<&KeySource> {
        match &self.inheritance {
            Inheritance::Key(key) | Inheritance::Request { key, .. } => Some(key),
            Inheritance::Items(_)
            | Inheritance::Child(_)
            | Inheritance::Nothing
            | Inheritance::Unknown => None,
        }
    }

    pub fn child(&self) -> Option<&RunId> {
        let Inheritance::Child(id) = &self.inheritance else {
            return None;
        };
        Some(id)
    }

    pub fn describe(&self) -> String {
        match (self.child(), self.call.kind) {
            (Some(id), SignatureKind::Detached) => format!("detached run {id}"),
            (Some(id), _) => format!("child run {id}"),
            (None, _) if self.inheritance == Inheritance::Unknown => {
                "what an earlier try has done, which is not known any more".to_owned()
            }
            (None, _) => self.call.describe(),
        }
    }

    pub fn continuation(&self) -> Continuation {
        match &self.inheritance {
            _ if self.outcome.is_some() => Continuation::TakesResult,
            Inheritance::Request { .. } | Inheritance::Child(_) => Continuation::IsTriedAgain,
            Inheritance::Key(_) if self.call.is_at_most_once && self.may_stand() => {
                Continuation::Pauses
            }
            Inheritance::Unknown => Continuation::Pauses,
            Inheritance::Key(_) | Inheritance::Items(_) | Inheritance::Nothing => {
                Continuation::KeepsKey
            }
        }
    }

    /// What a second try of this kind inherits of it. This is the table of `docs/operate/second-tries.md`.
    pub fn for_second_try(mut self, second_try: SecondTry) -> Option<Self> {
        let is_named = self.call.key_name.is_some();
        let is_restart = second_try == SecondTry::Restart;
        // A restart repeats also the failures that the function has caught. So does the next attempt of a child, for steps.
        let is_failed_step =
            self.call.kind == SignatureKind::Step && self.state != EffectState::Done;
        if (is_restart && !is_named) || (second_try == SecondTry::Afresh && is_failed_step) {
            self.outcome = None;
        }
        let is_kept = match &mut self.inheritance {
            Inheritance::Nothing => false,
            _ if second_try.asks() => true,
            Inheritance::Unknown => false,
            // Its service would answer the same key with the same error.
            Inheritance::Key(_) if !self.state.may_have_happened() && self.outcome.is_none() => {
                false
            }
            _ if is_named => true,
            _ if second_try == SecondTry::Afresh => false,
            _ if is_restart && self.state == EffectState::Done => false,
            Inheritance::Items(items) => {
                items.retain(|items| match items.state {
                    EffectState::Done => !is_restart,
                    EffectState::Unclear => true,
                    EffectState::Failed | EffectState::Undone => false,
                });
                !items.is_empty()
            }
            Inheritance::Key(_) | Inheritance::Request { .. } | Inheritance::Child(_) => true,
        };
        self.second_try = second_try;
        is_kept.then_some(self)
    }

    /// The size that counts towards `LEFTOVER_BYTES_MAX`.
    pub fn bytes(&self) -> usize {
        let outcome = match &self.outcome {
            Some(Outcome::Done(output)) => output.len(),
            Some(Outcome::Failed { message, .. }) => message.len(),
            Some(_) | None => 0,
        };
        self.call.input.len() + outcome
    }
}
