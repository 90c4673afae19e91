//! `FailedAttempt`: what a run keeps of an attempt that has ended with an error.

use crate::{
    ids::{Name, OperationNo},
    time::{Millis, Timestamp},
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedAttempt {
    /// The step. Its probe and its undo have the same number.
    pub operation: OperationNo,
    pub kind: AttemptKind,
    /// The name under which workers register what was executed.
    pub name: Name,
    /// As `Attempts::count` during the attempt.
    pub number: u32,
    pub started: Timestamp,
    pub ended: Timestamp,
    /// The planned time until the next attempt. `None` if none was planned.
    pub wait: Option<Millis>,
    pub worker: Option<Name>,
    /// That of the worker.
    pub build: Option<Name>,
    pub code: String,
    pub message: String,
    /// Empty if the worker has sent none.
    pub traceback: String,
}

/// What an attempt has executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttemptKind {
    Step,
    Probe,
    Undo,
}

impl FailedAttempt {
    /// The attempts that are counted together: those of a step and its probe, or those of its undo.
    pub fn series(&self) -> (OperationNo, bool) {
        (self.operation, self.kind == AttemptKind::Undo)
    }
}
