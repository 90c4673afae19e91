//! Writes and reads the sentences that rows have instead of reasons and notes below the level `FACTS_IN_ROWS`.
//!
//! These sentences never change. Most are still the words of `Display`: before you reword one there, add its present words
//! here. `codec/tests/golden/sentences.txt` has them all.

use std::borrow::Cow;

use super::{
    note::Note,
    reason::{Divergence, LOST_WORKERS, Reason},
};
use crate::{
    ids::{FeatureLevel, Generation, Name, ProcessId},
    levels,
};

impl Reason {
    /// What a partition at this level stores.
    #[must_use]
    pub fn into_stored(self, level: FeatureLevel) -> Self {
        if level >= levels::FACTS_IN_ROWS {
            return self;
        }
        let must_split = level < levels::RESUME_EXTENDS_JOURNAL;
        Self::Text(match self {
            Self::GaveUp {
                step,
                attempts,
                error,
            } if level < levels::ONE_ATTEMPT_IN_SINGULAR => {
                format!("{step} gave up after {attempts} attempts: {error}")
            }
            Self::LostWorkers { processes } if level < levels::LOST_WORKERS_REWORDED => {
                let names: Vec<&str> = processes.iter().map(ProcessId::as_str).collect();
                format!(
                    "its worker died {} times: {}",
                    names.len(),
                    names.join(", ")
                )
            }
            Self::TooManyRows { rows } if must_split => {
                format!("its journal has {rows} rows; split the work into several runs")
            }
            Self::TooManyBytes { mebibytes } if must_split => {
                format!("its journal has {mebibytes} MiB; split the work into several runs")
            }
            reason => reason.to_string(),
        })
    }

    /// The facts of a reason that the system has given. A sentence that no code asks about stays one.
    pub fn facts(&self) -> Cow<'_, Self> {
        let Self::Text(sentence) = self else {
            return Cow::Borrowed(self);
        };
        let facts = read_divergence(sentence).map(Self::Diverged);
        let facts = facts.or_else(|| read_reason_about_run(sentence));
        let facts = facts.or_else(|| read_reason_about_step(sentence));
        facts.map_or(Cow::Borrowed(self), Cow::Owned)
    }
}

impl Note {
    /// What a partition at this level stores.
    #[must_use]
    pub fn into_stored(self, level: FeatureLevel) -> Self {
        if level >= levels::FACTS_IN_ROWS {
            return self;
        }
        Self::Text(match self {
            Self::Resumed { .. } | Self::ResumedForNewWorker | Self::ResumedByLateReport
                if level < levels::RESUME_REASON_IN_JOURNAL =>
            {
                "resumed".to_owned()
            }
            note => note.to_string(),
        })
    }

    /// A sentence that no code asks about stays one.
    pub fn facts(&self) -> Cow<'_, Self> {
        let Self::Text(sentence) = self else {
            return Cow::Borrowed(self);
        };
        let facts = read_divergence(sentence).map(Self::Diverged);
        let facts = facts.or_else(|| read_earlier_end(sentence));
        facts.map_or(Cow::Borrowed(self), Cow::Owned)
    }
}

fn read_divergence(sentence: &str) -> Option<Divergence> {
    let rest = sentence.strip_prefix("replay diverged")?;
    if let Some(got) = rest.strip_prefix(": the stored state does not fit ") {
        let got = got.to_owned();
        return Some(Divergence::State { got });
    }
    let Some(rest) = rest.strip_prefix(" at ") else {
        return Some(Divergence::Forgotten);
    };
    let (key, rest) = rest.split_once(": the journal has ")?;
    let (expected, got) = rest.split_once(", the code asked for ")?;
    Some(Divergence::Operation {
        key: key.to_owned(),
        expected: expected.to_owned(),
        got: got.to_owned(),
    })
}

fn read_reason_about_run(sentence: &str) -> Option<Reason> {
    let (beginning, rest) = sentence.split_once(": ").unwrap_or((sentence, ""));
    if beginning.starts_with("its worker died ") || beginning.ends_with(LOST_WORKERS) {
        let processes = rest.split(", ").map(ProcessId::from_stored).collect();
        return Some(Reason::LostWorkers { processes });
    }
    if let Some(times) = beginning.strip_prefix("its function panicked ") {
        let times = times.strip_suffix(" times")?.parse().ok()?;
        let error = rest.to_owned();
        return Some(Reason::Panicked { times, error });
    }
    if let Some(rest) = sentence.strip_prefix("its end waits for step ") {
        let step = Name::from_stored(rest.split_once(", which was asked")?.0);
        return Some(Reason::SlowStop { step });
    }
    if let Some(rest) = sentence.strip_prefix("its journal has ") {
        let (number, unit) = rest.split_once(' ')?;
        return Some(if unit.starts_with("rows") {
            Reason::TooManyRows {
                rows: number.parse().ok()?,
            }
        } else {
            Reason::TooManyBytes {
                mebibytes: number.parse().ok()?,
            }
        });
    }
    let awaits_nothing = sentence == "its function awaits nothing that could wake it";
    awaits_nothing.then_some(Reason::AwaitsNothing)
}

fn read_reason_about_step(sentence: &str) -> Option<Reason> {
    if let Some(rest) = sentence.strip_prefix("undo stuck: ") {
        let (undo, error) = rest.split_once(": ")?;
        let (undo, error) = (Name::from_stored(undo), error.to_owned());
        return Some(Reason::UndoStuck { undo, error });
    }
    let (beginning, error) = sentence.split_once(": ")?;
    let error = error.to_owned();
    // The name of a step has no spaces.
    let Some((step, rest)) = beginning.split_once(' ') else {
        let step = Name::from_stored(beginning);
        return Some(Reason::StepHeld { step, error });
    };
    let (attempts, _) = rest.strip_prefix("gave up after ")?.split_once(' ')?;
    Some(Reason::GaveUp {
        step: Name::from_stored(step),
        attempts: attempts.parse().ok()?,
        error,
    })
}

fn read_earlier_end(sentence: &str) -> Option<Note> {
    let (generation, end) = sentence.strip_prefix("generation ")?.split_once(" had ")?;
    let generation = Generation(generation.parse().ok()?);
    let Some(failure) = end.strip_prefix("failed [") else {
        return Some(Note::EarlierTimeout { generation });
    };
    // The sentence may have been cut in its code.
    let (code, message) = failure.split_once("]: ").unwrap_or((failure, ""));
    Some(Note::EarlierFailure {
        generation,
        code: code.to_owned(),
        message: message.to_owned(),
    })
}
