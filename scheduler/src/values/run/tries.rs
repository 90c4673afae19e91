//! `Tries`: what a run knows as a second try, and what it notes for one.
//!
//! Of an entity, this concerns its request in progress.

use super::{Run, part};
use crate::{
    ids::{Name, OperationNo, RunId},
    reply::End,
    values::leftover::Signature,
};

part!(Tries(TriesFields));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TriesFields {
    /// Whether an earlier try has left something under `Key::Leftover`.
    pub is_second: bool,
    /// The call for which the run is paused, because it may repeat a leftover.
    pub unmatched: Option<Box<Signature>>,
    /// The steps of which an attempt has read its idempotency key, or has ended without a report.
    pub keyed_steps: Vec<Name>,
    /// The first attempt of a retried child. Keys with names follow from its ID.
    pub key_owner: Option<RunId>,
    /// The mistake of another run that the handler has passed on, and is held for.
    pub passed_mistake: Option<Box<PassedMistake>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PassedMistake {
    /// How the handler has failed.
    pub end: End,
}

impl Tries {
    pub fn of_ended_run(keyed_steps: Vec<Name>, key_owner: Option<RunId>) -> Self {
        Self(TriesFields {
            keyed_steps,
            key_owner,
            ..TriesFields::default()
        })
    }

    pub fn set_second(&mut self, is_second: bool) {
        self.0.is_second = is_second;
    }

    pub fn ask_about(&mut self, call: Signature) {
        self.0.unmatched = Some(Box::new(call));
    }

    pub fn forget_unmatched(&mut self) {
        self.0.unmatched = None;
    }

    pub fn set_key_owner(&mut self, owner: Option<RunId>) {
        self.0.key_owner = owner;
    }

    pub fn hold_for(&mut self, end: End) {
        self.0.passed_mistake = Some(Box::new(PassedMistake { end }));
    }

    pub fn add_keyed_step(&mut self, step: &Name) {
        if !self.keyed_steps.contains(step) {
            self.0.keyed_steps.push(step.clone());
        }
    }

    /// The steps before a fold are never tried again.
    pub fn forget_keyed_steps(&mut self) {
        self.0.keyed_steps.clear();
    }
}

impl Run {
    /// Notes that an open step may have had an effect that no undo takes back.
    pub fn note_keyed_step(&mut self, operation: OperationNo) {
        let step = self.step(operation).filter(|step| step.undo.is_none());
        if let Some(name) = step.map(|step| step.step.clone()) {
            self.tries.add_keyed_step(&name);
        }
    }
}
