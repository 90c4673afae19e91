//! `Inherited`: what a restart has kept from earlier generations, and which idempotency keys follow from that.

use super::part;
use crate::{
    entry::Operation,
    ids::{Digest, Generation, OperationNo, RunId, StepKey},
    values::named_key::NamedKey,
};

part!(Inherited(InheritedFields));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InheritedFields {
    /// Sorted by operation.
    pub kept: Vec<KeptOperations>,
    /// Steps of earlier generations that keep their idempotency keys. From level `SECOND_TRIES` on, they are leftovers instead.
    pub unanswered: Vec<UnansweredStep>,
}

impl Inherited {
    pub fn new(kept: Vec<KeptOperations>, unanswered: Vec<UnansweredStep>) -> Self {
        debug_assert!(
            kept.is_sorted_by_key(|kept| kept.below),
            "kept operations are out of order"
        );
        Self(InheritedFields { kept, unanswered })
    }

    /// Gives a step the idempotency key of an earlier generation, if it had no clear answer there.
    pub fn keep_key(&mut self, operation: &Operation) -> bool {
        let is_same = |step: &&mut UnansweredStep| {
            step.again.is_none() && step.key == operation.key && step.digest == operation.digest
        };
        let unanswered = self.0.unanswered.iter_mut().find(is_same);
        unanswered.is_some_and(|step| step.again.replace(operation.number).is_none())
    }

    /// The operation does not have the key of an earlier generation any more.
    pub fn drop_key(&mut self, operation: OperationNo) {
        self.0
            .unanswered
            .retain(|step| step.again != Some(operation));
    }
}

/// Operations that a restart has kept from an earlier generation. Those of the next element in the list
/// follow them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeptOperations {
    /// The number after the last of them.
    pub below: OperationNo,
    /// The generation that executed them. Their idempotency keys contain it.
    pub generation: Generation,
}

/// A step of an earlier generation without a clear answer. If the workflow requests it again, it has the same
/// idempotency key, so that its effect does not happen twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnansweredStep {
    pub key: StepKey,
    /// The digest of its arguments. With others, it is another effect.
    pub digest: Digest,
    pub source: KeySource,
    /// The operation with which this generation has requested it.
    pub again: Option<OperationNo>,
}

/// What the idempotency key of a step is made of: where it was requested first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySource {
    pub generation: Generation,
    pub operation: OperationNo,
    /// Takes the place of the other fields.
    pub named: Option<NamedKey>,
    /// The run from whose ID a named key follows, if that is an earlier attempt of a child.
    pub owner: Option<RunId>,
}

impl KeySource {
    pub fn numbered(generation: Generation, operation: OperationNo) -> Self {
        Self {
            generation,
            operation,
            named: None,
            owner: None,
        }
    }

    /// Finds the source of the key that an operation of this generation has.
    pub fn find(
        own: Generation,
        kept: &[KeptOperations],
        unanswered: &[UnansweredStep],
        operation: OperationNo,
    ) -> Self {
        let repeated = unanswered.iter().find(|step| step.again == Some(operation));
        repeated.map_or_else(
            || Self::numbered(generation_of(own, kept, operation), operation),
            |step| step.source.clone(),
        )
    }
}

/// The generation that executes an operation. `own` is that of the run.
pub fn generation_of(
    own: Generation,
    kept: &[KeptOperations],
    operation: OperationNo,
) -> Generation {
    let kept = kept.get(kept.partition_point(|kept| kept.below <= operation));
    kept.map_or(own, |kept| kept.generation)
}
