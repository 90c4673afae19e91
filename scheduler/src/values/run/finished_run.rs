//! `FinishedRun`: what is kept of a run that has ended, and what a restart of it needs.

use std::sync::Arc;

use super::LastFold;
use super::{Answer, FailedStep, LastAdvance};
use crate::{
    ids::{
        Digest, Fence, Generation, Name, OperationNo, ParentSpan, PayloadId, Protocol, RunId, Seq,
        StepKey, Version,
    },
    reply::End,
    rows::RetentionClass,
    time::{Millis, Timestamp},
    values::{
        attribute::Attributes, child::ParentRun, run_order::RunOrder, step::PendingUndo,
        warning::Warning,
    },
    values::{entity::StoredState, named_key::NamedKey},
};

/// A run that has ended. Fields without a comment are those of `Run`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FinishedRun {
    pub id: RunId,
    pub generation: Generation,
    pub workflow: Name,
    pub version: Version,
    pub digest: Digest,
    pub value_digest: Option<Digest>,
    pub started: Timestamp,
    /// `None` also if the run ended below level `TIMEOUT_REMEMBERED`.
    pub timeout: Option<Millis>,
    pub ended: Timestamp,
    /// How far the group clock had jumped in total when the run ended.
    pub jumped: Millis,
    /// By how much an entity outlasts its retention period, because it remembers IDs or has dead letters.
    pub kept_longer: Millis,
    pub end: End,
    /// The step whose error the run has failed with. `None` also if it failed below level `FAILED_STEPS_REMEMBERED`.
    pub failed_step: Option<FailedStep>,
    /// The number of rows in the journal.
    pub journal_rows: Seq,
    pub failure_rows: u32,
    pub last_advance: Option<LastAdvance>,
    pub reports: Vec<Fence>,
    pub answers: Vec<Answer>,
    pub attributes: Attributes,
    pub warnings: Vec<Warning>,
    pub parent: Option<ParentSpan>,
    pub parent_run: Option<ParentRun>,
    /// `None` if the run ended below level `RESTARTS`, or if its data is deleted.
    pub restart: Option<RestartData>,
    pub order: RunOrder,
    pub merged_starts: u64,
    /// Whether the steps of this child are undone if its parent fails. Its data is kept as long as that of its parent.
    pub kept_for_parent: bool,
    /// The retention period is over. Input, output, journal, views and index rows are deleted.
    pub forgotten: bool,
    /// Set for an entity.
    pub entity_state: Option<StoredState>,
}

impl FinishedRun {
    /// When the retention period of the run begins on the steady clock, which is usually at its end.
    pub fn ended_steadily(&self) -> Timestamp {
        Timestamp(self.ended.0.saturating_sub(self.jumped.0)).after(self.kept_longer)
    }

    /// The fold from which a restart can continue.
    pub fn last_fold(&self) -> Option<&LastFold> {
        self.restart.as_ref()?.fold.as_ref()
    }

    /// What a restart had kept from earlier generations. Empty if no restart can keep its steps.
    pub fn kept_operations(&self) -> &[KeptOperations] {
        self.restart.as_ref().map_or(&[], |data| &data.kept)
    }

    /// The generation that has executed an operation.
    pub fn generation_of(&self, operation: OperationNo) -> Generation {
        generation_of(self.generation, self.kept_operations(), operation)
    }

    pub fn retention_class(&self) -> RetentionClass {
        match &self.end {
            _ if self.forgotten => RetentionClass::Id,
            _ if self.kept_for_parent => RetentionClass::WithParent,
            // The IDs of its requests need the longer period.
            _ if self.entity_state.is_some() => RetentionClass::Failed,
            End::Completed(_) => RetentionClass::Completed,
            End::Failed { .. } | End::Cancelled(_) | End::Terminated { .. } | End::TimedOut(_) => {
                RetentionClass::Failed
            }
        }
    }
}

/// The generation that the last restart of a run has replaced. Its input, its journal and its failed attempts stay under
/// their keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlierGeneration {
    pub run: Arc<FinishedRun>,
    /// The large payloads that its rows refer to.
    pub payloads: Vec<PayloadId>,
}

/// What a restart needs that keeps steps of a finished run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestartData {
    /// The undos that were not done when the run ended. Some may have begun if it was terminated.
    pub undos: Vec<PendingUndo>,
    /// As in `Run`, like the next fields.
    pub kept: Vec<KeptOperations>,
    pub unanswered: Vec<UnansweredStep>,
    pub protocol: Protocol,
    /// `None` if the journal is whole.
    pub fold: Option<LastFold>,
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
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeySource {
    pub generation: Generation,
    pub operation: OperationNo,
    /// Takes the place of the other fields.
    pub named: Option<NamedKey>,
}

impl KeySource {
    pub fn numbered(generation: Generation, operation: OperationNo) -> Self {
        Self {
            generation,
            operation,
            named: None,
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
            |step| step.source,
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
