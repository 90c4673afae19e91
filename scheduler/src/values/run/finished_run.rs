//! `FinishedRun`: what is kept of a run that has ended, and what a restart of it needs.

use std::sync::Arc;

use super::LastFold;
use super::{
    Answer, FailedStep, KeptOperations, LastAdvance, UnansweredStep, inherited::generation_of,
};
use crate::{
    ids::{
        Digest, Fence, Generation, Name, OperationNo, ParentSpan, PayloadId, Protocol, RunId, Seq,
        Version,
    },
    reply::End,
    rows::RetentionClass,
    time::{Millis, Timestamp},
    values::{
        attribute::Attributes, build::FailedBuild, child::ParentRun, entity::StoredState,
        run_order::RunOrder, step::PendingUndo, warning::Warning,
    },
};

/// A run that has ended. Fields without a comment are those of `Run` and its parts.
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
    /// Where its function has failed.
    pub failed_function: Option<FailedBuild>,
    /// The number of rows in the journal.
    pub journal_rows: Seq,
    pub failure_rows: u32,
    pub last_advance: Option<LastAdvance>,
    pub reports: Vec<Fence>,
    pub answers: Vec<Answer>,
    pub attributes: Attributes,
    pub warnings: Vec<Warning>,
    pub parent_span: Option<ParentSpan>,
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
    pub key_owner: Option<RunId>,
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
    /// As in the parts of `Run`, like the next fields.
    pub kept: Vec<KeptOperations>,
    pub unanswered: Vec<UnansweredStep>,
    pub protocol: Protocol,
    pub keyed_steps: Vec<Name>,
    /// `None` if the journal is whole.
    pub fold: Option<LastFold>,
}
