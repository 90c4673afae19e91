//! `Reason`: why a run is paused or quarantined, as facts that are put into words when they are read.

use std::fmt;

use super::{leftover::CallName, step::truncated};
use crate::ids::{Name, ProcessId};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// What a person has written, or a sentence of an earlier level (`old_sentences`).
    Text(String),

    // The system pauses a run.
    GaveUp {
        step: Name,
        attempts: u32,
        error: String,
    },
    /// Only a person can say what has become of the step.
    StepHeld {
        step: Name,
        error: String,
    },
    UndoStuck {
        undo: Name,
        error: String,
    },
    /// The run cannot end before this step has stopped.
    SlowStop {
        step: Name,
    },
    TooManyRows {
        rows: u32,
    },
    TooManyBytes {
        mebibytes: u64,
    },
    AwaitsNothing,
    /// The run collects notices, and its workflow has become an entity.
    EntityGetsNotices {
        workflow: Name,
    },
    /// A call of a second try may repeat a leftover.
    Unmatched(CallName),
    /// A panic has stopped the steps beside it, and one of them has then paused the run.
    PanickedBeside {
        pause: Box<Self>,
        error: String,
    },

    // The system quarantines a run.
    BrokenRule {
        log_index: u64,
        slot: u32,
    },
    Diverged(Divergence),
    EffectOutsideOfStep {
        error: String,
    },
    Panicked {
        times: u32,
        error: String,
    },
    LostWorkers {
        processes: Vec<ProcessId>,
    },
    IdleFolds {
        folds: u32,
    },
    /// A handler has failed after a step that no undo takes back.
    Mistake {
        is_own: bool,
        code: String,
        message: String,
    },
}

/// How the code of a worker differs from a journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Divergence {
    Operation {
        key: String,
        expected: String,
        got: String,
    },
    /// The stored state of an entity does not fit this type.
    State { got: String },
    /// The journal does not have the difference any more.
    Forgotten,
}

impl Reason {
    /// Whether it stays true whatever people decide about the steps of the run.
    pub fn is_about_whole_run(&self) -> bool {
        matches!(
            self,
            Self::SlowStop { .. }
                | Self::TooManyRows { .. }
                | Self::TooManyBytes { .. }
                | Self::AwaitsNothing
                | Self::PanickedBeside { .. }
        )
    }

    /// The name of the step or undo that waits for a person, and its error.
    pub fn stuck_step(&self) -> Option<(&Name, &str)> {
        match self {
            Self::GaveUp { step, error, .. }
            | Self::StepHeld { step, error }
            | Self::UndoStuck { undo: step, error } => Some((step, error)),
            _ => None,
        }
    }

    /// The words of `Display`, with another label for the stuck step.
    pub fn with_label(&self, label: &str) -> String {
        let mut labelled = self.clone();
        if let Self::GaveUp { step, .. }
        | Self::StepHeld { step, .. }
        | Self::UndoStuck { undo: step, .. } = &mut labelled
        {
            *step = Name::from_stored(label);
        }
        labelled.to_string()
    }

    /// The words of `Display` without worker processes, which do not exist any more, and without panics in languages that
    /// have none.
    pub fn for_people(&self) -> String {
        match self {
            Self::LostWorkers { processes } => format!("{} {LOST_WORKERS}", processes.len()),
            Self::Panicked { times, error } if is_of_guest(error) => {
                format!("its function failed {times} times: {error}")
            }
            Self::PanickedBeside { pause, error } if is_of_guest(error) => truncated(&format!(
                "its function has failed, and {pause}; the error: {error}"
            )),
            _ => self.to_string(),
        }
    }
}

pub(super) const LOST_WORKERS: &str = "workers died or sent no heartbeats while they had it";

/// Workers in Python and TypeScript write "failed after" where those in Rust write "panicked after".
fn is_of_guest(error: &str) -> bool {
    error.contains(" failed after ") && !error.contains(" panicked after ")
}

impl fmt::Display for Reason {
    #[expect(clippy::too_many_lines, reason = "one sentence for each variant")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const RESUME_OR_FOLD: &str =
            "resume the run to allow as much again, and fold the journal in long loops";
        match self {
            Self::Text(text) => f.write_str(text),
            Self::GaveUp {
                step,
                attempts,
                error,
            } => {
                let plural = if *attempts == 1 { "" } else { "s" };
                write!(
                    f,
                    "{step} gave up after {attempts} attempt{plural}: {error}"
                )
            }
            Self::StepHeld { step, error } => write!(f, "{step}: {error}"),
            Self::UndoStuck { undo, error } => write!(f, "undo stuck: {undo}: {error}"),
            Self::SlowStop { step } => write!(
                f,
                "its end waits for step {step}, which was asked to stop and goes on; the run continues by itself once the step ends or its worker is restarted"
            ),
            Self::TooManyRows { rows } => {
                write!(f, "its journal has {rows} rows; {RESUME_OR_FOLD}")
            }
            Self::TooManyBytes { mebibytes } => {
                write!(f, "its journal has {mebibytes} MiB; {RESUME_OR_FOLD}")
            }
            Self::AwaitsNothing => f.write_str("its function awaits nothing that could wake it"),
            Self::EntityGetsNotices { workflow } => write!(
                f,
                "{workflow} is an entity, which cannot get notices; deploy a version with a workflow function, and resume this run"
            ),
            Self::Unmatched(call) => write!(
                f,
                "{call} matches nothing that an earlier try has left, and may repeat it all the same"
            ),
            Self::PanickedBeside { pause, error } => f.write_str(&truncated(&format!(
                "its function has panicked, and {pause}; the panic: {error}"
            ))),
            Self::BrokenRule { log_index, slot } => {
                write!(
                    f,
                    "command {slot} of log entry {log_index} broke a rule of Holdfast"
                )
            }
            Self::Diverged(divergence) => divergence.fmt(f),
            Self::EffectOutsideOfStep { error } => {
                write!(
                    f,
                    "its function may have had an effect outside of a step: {error}"
                )
            }
            Self::Panicked { times, error } => {
                write!(f, "its function panicked {times} times: {error}")
            }
            Self::LostWorkers { processes } => {
                let names: Vec<&str> = processes.iter().map(ProcessId::as_str).collect();
                write!(f, "{} {LOST_WORKERS}: {}", names.len(), names.join(", "))
            }
            Self::IdleFolds { folds } => write!(
                f,
                "its function has folded {folds} times in a row and awaited nothing in between; let each round await an operation"
            ),
            Self::Mistake {
                is_own,
                code,
                message,
            } => {
                let what = if *is_own {
                    "made a mistake"
                } else {
                    "met the mistake of another run"
                };
                f.write_str(&truncated(&format!(
                    "its handler has {what} after a step that no undo takes back: [{code}] {message}"
                )))
            }
        }
    }
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operation { key, expected, got } => write!(
                f,
                "replay diverged at {key}: the journal has {expected}, the code asked for {got}"
            ),
            Self::State { got } => {
                write!(f, "replay diverged: the stored state does not fit {got}")
            }
            Self::Forgotten => {
                f.write_str("replay diverged: the code of no connected worker fits the journal")
            }
        }
    }
}
