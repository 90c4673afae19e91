//! Random values of second tries.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::Choice,
    ids::*,
    rows::Key,
    values::{
        leftover::*,
        outgoing::{FailureOrigin, RequestTry},
        request::WhichTry,
        run::{KeySource, PassedMistake, RunPart, Tries, TriesFields},
    },
};

use super::{
    super::second_tries::{KINDS, SECOND_TRIES, STATES},
    Choices,
};

impl Choices {
    pub(super) fn choice(&mut self) -> Choice {
        self.maybe(Self::n32).map_or(Choice::New, Choice::SameAs)
    }

    pub(super) fn failure_origin(&mut self) -> FailureOrigin {
        self.one_of(&[
            FailureOrigin::Decision,
            FailureOrigin::Mistake,
            FailureOrigin::NotReceived,
        ])
    }

    pub(super) fn which_try(&mut self) -> WhichTry {
        self.one_of(&[WhichTry::First, WhichTry::Second, WhichTry::Resumed])
    }

    pub(super) fn request_try(&mut self) -> RequestTry {
        let later = self.maybe(|choices| RequestTry {
            number: choices.n32(),
            second_try: choices.one_of(&SECOND_TRIES),
            was_received: choices.flag(),
        });
        later.unwrap_or_default()
    }

    pub(super) fn inherited_key(&mut self) -> Option<Arc<KeySource>> {
        self.maybe(Self::key_source).map(Arc::new)
    }

    pub(super) fn item_keys(&mut self) -> ItemKeys {
        ItemKeys {
            first: self.n32(),
            end: self.n32(),
            state: self.one_of(&STATES),
            source: self.key_source(),
            call: self.n32(),
        }
    }

    pub(super) fn tries(&mut self) -> Tries {
        Tries::from_stored(TriesFields {
            is_second: self.flag(),
            unmatched: self.maybe(Self::signature).map(Box::new),
            keyed_steps: self.list(Self::name),
            key_owner: self.maybe(Self::run_id),
            passed_mistake: self
                .maybe(Self::end)
                .map(|end| Box::new(PassedMistake { end })),
        })
    }

    /// The leftovers of a run have an empty request.
    pub(super) fn leftover_key(&mut self) -> Key {
        let request = self
            .maybe(Self::request)
            .unwrap_or_else(Leftover::no_request);
        Key::Leftover(self.run_id(), request, self.name_of_leftover(), self.n32())
    }

    fn name_of_leftover(&mut self) -> Name {
        self.maybe(Self::name).unwrap_or_else(Leftover::any_name)
    }

    pub(super) fn leftover(&mut self) -> Leftover {
        Leftover {
            call: Signature {
                name: self.name_of_leftover(),
                ..self.signature()
            },
            state: self.one_of(&STATES),
            has_effect: self.flag(),
            outcome: self.maybe(Self::outcome),
            inheritance: self.inheritance(),
            second_try: self.one_of(&SECOND_TRIES),
        }
    }

    fn signature(&mut self) -> Signature {
        Signature {
            occurrence: self.n32(),
            kind: self.one_of(&KINDS),
            name: self.name(),
            target: self.maybe(Self::run_id),
            key_name: self.maybe(Self::text),
            position: self.maybe(Self::n32),
            is_at_most_once: self.flag(),
            digest: Digest(self.n64()),
            input_digest: self.key_name(),
            input: self.bytes(),
        }
    }

    fn inheritance(&mut self) -> Inheritance {
        match self.below(6) {
            0 => Inheritance::Nothing,
            1 => Inheritance::Unknown,
            2 => Inheritance::Key(self.key_source()),
            3 => Inheritance::Items(self.list(Self::item_keys)),
            4 => Inheritance::Request {
                key: self.key_source(),
                last: self.request_try(),
            },
            _ => Inheritance::Child(self.run_id()),
        }
    }
}
