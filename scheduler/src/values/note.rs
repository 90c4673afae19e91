//! `Note`: what has happened to a run besides its operations, as facts that are put into words when they are read.

use std::fmt;

use super::{leftover::CallName, reason::Divergence, step::truncated};
use crate::{
    entry::MoveOption,
    ids::{Generation, Name, OperationNo, RequestId, Version},
};

/// The fields `by` and `reason` are what people have written. They may be empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Note {
    /// A sentence of an earlier level (`old_sentences`).
    Text(String),

    // People change a run.
    Paused {
        reason: String,
    },
    Resumed {
        reason: String,
    },
    /// `step` is the name or the number that the person has given.
    StepCompleted {
        step: String,
        by: String,
        reason: String,
    },
    StepFailed {
        step: String,
        code: String,
        by: String,
        reason: String,
    },
    Answered {
        signal: Name,
        by: String,
    },
    Rejected {
        signal: Name,
        by: String,
    },
    StateReplaced {
        reason: String,
    },
    Moved {
        from: Version,
        to: Version,
        option: Option<MoveOption>,
    },

    // A run has a second try.
    Restarted {
        from: OperationNo,
    },
    RestartedFromFailures,
    EarlierFailure {
        generation: Generation,
        code: String,
        message: String,
    },
    EarlierTimeout {
        generation: Generation,
    },
    RequestBeginsAgain {
        request: RequestId,
    },
    ChosenAsNew(CallName),
    ChosenAsRepeat {
        call: CallName,
        leftover: u32,
    },

    // The system changes a run.
    Undone {
        undo: Name,
        operation: OperationNo,
    },
    TimedOut,
    MovedAtFold {
        from: Version,
        to: Version,
    },
    Diverged(Divergence),
    ResumedForNewWorker,
    ResumedByLateReport,
    UnreadableSignal {
        signal: Name,
        error: String,
    },
    UnreadableRequest {
        error: String,
    },
    WokenByAudit,
}

impl Note {
    pub fn resumed(reason: &str) -> Self {
        let reason = truncated(if reason.trim().is_empty() { "" } else { reason });
        Self::Resumed { reason }
    }
}

/// A word and a text, unless the text is empty.
fn optional(word: &str, text: &str) -> String {
    match text {
        "" => String::new(),
        text => format!("{word}{text}"),
    }
}

fn by_person(by: &str, reason: &str) -> String {
    let by = if by.is_empty() { "a person" } else { by };
    format!("by {by}{}", optional(": ", reason))
}

impl fmt::Display for Note {
    #[expect(clippy::too_many_lines, reason = "one sentence for each variant")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Paused { reason } => write!(f, "paused: {reason}"),
            Self::Resumed { reason } => write!(f, "resumed{}", optional(": ", reason)),
            Self::StepCompleted { step, by, reason } => {
                write!(f, "step {step} was completed {}", by_person(by, reason))
            }
            Self::StepFailed {
                step,
                code,
                by,
                reason,
            } => {
                write!(
                    f,
                    "step {step} was failed with {code} {}",
                    by_person(by, reason)
                )
            }
            Self::Answered { signal, by } => {
                write!(f, "{signal} was answered{}", optional(" by ", by))
            }
            Self::Rejected { signal, by } => {
                write!(f, "{signal} was rejected{}", optional(" by ", by))
            }
            Self::StateReplaced { reason } => write!(f, "the state was replaced: {reason}"),
            Self::Moved { from, to, option } => {
                let option = optional(", ", option.map_or("", MoveOption::words));
                write!(f, "moved from v{from} to v{to}{option}")
            }
            Self::Restarted { from } => {
                write!(f, "restarted from entry {from}, with the results before it")
            }
            Self::RestartedFromFailures => f.write_str(
                "restarted from what had failed, with the results that do not follow from it",
            ),
            Self::EarlierFailure {
                generation,
                code,
                message,
            } => f.write_str(&truncated(&format!(
                "generation {generation} had failed [{code}]: {message}"
            ))),
            Self::EarlierTimeout { generation } => {
                write!(f, "generation {generation} had timed out")
            }
            Self::RequestBeginsAgain { request } => {
                write!(
                    f,
                    "request {request} begins again, with the results that it has"
                )
            }
            Self::ChosenAsNew(call) => write!(f, "{call} is new"),
            Self::ChosenAsRepeat { call, leftover } => {
                write!(f, "{call} repeats leftover {leftover}")
            }
            Self::Undone { undo, operation } => write!(f, "{undo} took back entry {operation}"),
            Self::TimedOut => f.write_str("the run's own time ran out"),
            Self::MovedAtFold { from, to } => write!(f, "moved from v{from} to v{to} at its fold"),
            Self::Diverged(divergence) => divergence.fmt(f),
            Self::ResumedForNewWorker => f.write_str("resumed: another worker has connected"),
            Self::ResumedByLateReport => f.write_str("resumed: its worker has reported late"),
            Self::UnreadableSignal { signal, error } => {
                write!(
                    f,
                    "{signal} was ignored, its function cannot read it: {error}"
                )
            }
            Self::UnreadableRequest { error } => {
                write!(
                    f,
                    "a request was refused, its function cannot read it: {error}"
                )
            }
            Self::WokenByAudit => {
                f.write_str("nothing would have moved this run; woken by the audit")
            }
        }
    }
}
