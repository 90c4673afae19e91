//! Commands that deploy, ramp and retire versions, pause workflows, and move or restart their runs.

use std::fmt;

use super::StepSelector;
use crate::ids::{Generation, Name, RequestId, RunId, Seq, Version};

/// Sets the version that new runs of a workflow take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deploy {
    pub workflow: Name,
    pub version: Version,
    pub request: RequestId,
}

/// Lets a share of the new runs of a workflow take another version than the current one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RampVersion {
    pub workflow: Name,
    pub version: Version,
    /// The share of the new runs, from 1 to 99.
    pub percent: u32,
    pub request: Option<RequestId>,
}

/// Pauses a workflow, or resumes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PauseWorkflow {
    pub workflow: Name,
    pub is_paused: bool,
    pub request: Option<RequestId>,
}

/// Removes a version that has no open runs, so that no run can get it any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetireVersion {
    pub workflow: Name,
    pub version: Version,
    pub request: Option<RequestId>,
}

/// Pins an open run to another version of its workflow, whose code has replayed the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveRun {
    pub run: RunId,
    pub version: Version,
    pub generation: Generation,
    /// The number of journal rows that were replayed. If the run has more by now, it does not move.
    pub journal_rows: Seq,
    pub request: Option<RequestId>,
    /// Needs level `MOVE_OPTIONS`.
    pub option: Option<MoveOption>,
}

/// How a move differs from one to code that fits the run entirely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveOption {
    /// The run moves at its next fold, so nothing was replayed.
    AtFold,
    /// The code may compute other replies and views, or leave fields of the folded state unread.
    AcceptData,
    /// The code may reply to requests that were refused, or the reverse.
    AcceptOutcomes,
}

impl MoveOption {
    /// The audit log stores these words.
    pub fn words(self) -> &'static str {
        match self {
            Self::AtFold => "at the next fold",
            Self::AcceptData => "accepting changed data",
            Self::AcceptOutcomes => "accepting changed outcomes",
        }
    }
}

/// Begins a new generation of a finished run, with the same input and the same time limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestartRun {
    pub run: RunId,
    pub from: RestartPoint,
    /// A repeat with the same id does not begin another generation.
    pub request: RequestId,
}

/// What a restarted run repeats.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestartPoint {
    /// Nothing is kept.
    Beginning,
    /// This step and everything that the workflow requested after it.
    Step(StepSelector),
    /// What has failed or was undone, and everything that the workflow requested after it had seen that.
    Failure,
    /// The same for the earlier generation, whose folded state was left behind. Needs level `RESTARTS_FROM_FOLD`.
    EarlierFailure,
}

impl fmt::Display for RestartPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Beginning => Ok(()),
            Self::Step(step) => step.fmt(f),
            Self::Failure => f.write_str("what has failed"), // no step has such a name
            Self::EarlierFailure => f.write_str("the earlier generation"),
        }
    }
}
