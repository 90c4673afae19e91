//! Commands that record durations, and mark causes of errors.

use crate::{
    ids::{LogIndex, Name, RequestId},
    values::{cause::Cause, cause_mark::Mark, durations::WorkflowDurations},
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkCause {
    pub workflow: Name,
    pub cause: Cause,
    /// `None` removes the mark.
    pub mark: Option<Mark>,
    pub request: Option<RequestId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordDurations {
    /// By workflow. Each lies within one minute.
    pub measured: Vec<(Name, WorkflowDurations)>,
    /// The last entry that was measured. The next leader continues after it.
    pub up_to: LogIndex,
}
