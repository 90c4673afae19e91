//! What a run remembers about its steps that fail: since when they do, and which one has let the run fail.

use twox_hash::XxHash3_64;

use super::{Run, part};
use crate::{
    ids::{Digest, Name, OperationNo},
    reply::End,
    time::Timestamp,
    values::{build::FailedBuild, step::Attempts},
};

/// Steps that run in parallel may fail before the workflow returns the error of one of them.
const FAILED_STEPS_MAX: usize = 4;

part!(StepFailures(StepFailuresFields));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StepFailuresFields {
    /// Some of the steps that have failed for good, the newest first. Empty below level `FAILED_STEPS_REMEMBERED`.
    pub steps: Vec<FailedStep>,
    /// How many numbers this generation has used for `Key::FailedAttempt`.
    pub rows: u32,
    /// Set from a failure of the workflow function until it continues.
    pub function: Option<FailedBuild>,
}

impl StepFailures {
    /// For a finished run that opens again in the same generation.
    pub fn reopened(rows: u32) -> Self {
        Self(StepFailuresFields {
            rows,
            ..StepFailuresFields::default()
        })
    }

    pub fn set_function(&mut self, failed: Option<FailedBuild>) {
        self.0.function = failed;
    }

    fn add(&mut self, failed: FailedStep) {
        let steps = &mut self.0.steps;
        steps.retain(|known| (&known.step, known.code) != (&failed.step, failed.code));
        steps.insert(0, failed);
        steps.truncate(FAILED_STEPS_MAX);
    }

    pub fn forget_steps(&mut self) {
        self.0.steps.clear();
    }

    /// Numbers a failed attempt.
    pub fn next_row(&mut self) -> u32 {
        self.0.rows += 1;
        self.rows - 1
    }
}

/// A step that has failed for good.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedStep {
    pub step: Name,
    /// The digest of the error code, which can be long.
    pub code: Digest,
    /// When its first attempt failed.
    pub since: Timestamp,
}

fn digest_of(code: &str) -> Digest {
    Digest(XxHash3_64::oneshot(code.as_bytes()))
}

impl Attempts {
    fn has_error(&self) -> bool {
        !self.last_error.is_empty()
    }

    fn has_outdated_mark(&self) -> bool {
        self.has_error() != self.failing_since.is_some()
    }
}

impl Run {
    /// The steps and undos whose last attempt has failed, and whose result is still needed.
    pub fn failing(&self) -> impl Iterator<Item = (&Name, &Attempts)> {
        let steps = self.steps().map(|(_, step)| step);
        let steps = steps.filter(|step| !step.withdrawn && !self.is_ending());
        let undos = self.undos.iter();
        steps
            .map(|step| (&step.step, &step.attempts))
            .chain(undos.filter_map(|undo| Some((&undo.undo, undo.attempts.as_ref()?))))
            .filter(|(_, attempts)| attempts.has_error())
    }

    /// Whether the next attempt of a failing step or undo needs no person.
    pub fn retries(&self, attempts: &Attempts) -> bool {
        !self.is_paused_or_quarantined() && !attempts.is_held()
    }

    /// Whether a step or an undo has failed and is retried. That includes the time of its next attempt.
    pub fn is_retrying(&self) -> bool {
        self.failing().any(|(_, attempts)| self.retries(attempts))
    }

    /// Whether the run is in the index of `StatusClass::Retrying`. One that has not changed since level `RETRYING_INDEX` began is
    /// not.
    pub fn is_indexed_as_retrying(&self) -> bool {
        self.failing()
            .any(|(_, attempts)| attempts.failing_since.is_some() && self.retries(attempts))
    }

    /// Whether `mark_failing` would change something.
    pub fn has_outdated_marks(&self) -> bool {
        let steps = self.steps().map(|(_, step)| &step.attempts);
        let undos = self.undos.iter().filter_map(|undo| undo.attempts.as_ref());
        steps.chain(undos).any(Attempts::has_outdated_mark)
    }

    /// Sets `Attempts::failing_since` where the first error has occurred, and clears it where the error is gone.
    pub fn mark_failing(&mut self, now: Timestamp) {
        let mark = |attempts: &mut Attempts| {
            if attempts.has_outdated_mark() {
                attempts.failing_since = attempts.has_error().then_some(now);
            }
        };
        let steps = self.steps();
        let steps = steps.filter(|(_, step)| step.attempts.has_outdated_mark());
        let operations: Vec<OperationNo> = steps.map(|(operation, _)| operation).collect();
        for operation in operations {
            if let Some(step) = self.step_mut(operation) {
                mark(&mut step.attempts);
            }
        }
        let undos = self.undos.iter_mut();
        undos
            .filter_map(|undo| undo.attempts.as_mut())
            .for_each(mark);
    }

    /// Remembers that an open step ends with this error code.
    pub fn remember_failed_step(&mut self, operation: OperationNo, code: &str, now: Timestamp) {
        let Some(step) = self.step(operation) else {
            return;
        };
        let failed = FailedStep {
            step: step.step.clone(),
            code: digest_of(code),
            since: step.attempts.failing_since.unwrap_or(now),
        };
        self.step_failures.add(failed);
    }

    /// The step whose error code the run fails with. Of several, it is the one that the message names, or the newest.
    pub fn failed_step(&self, end: &End) -> Option<&FailedStep> {
        let End::Failed { code, message } = end else {
            return None;
        };
        let code = digest_of(code);
        let mut steps = self
            .step_failures
            .steps
            .iter()
            .filter(|step| step.code == code);
        let named = steps
            .clone()
            .find(|step| step.own_message(message).is_some());
        named.or_else(|| steps.next())
    }
}

impl FailedStep {
    /// The message of a run without the name of this step, if workers have put that in front of it.
    pub fn own_message<'m>(&self, of_run: &'m str) -> Option<&'m str> {
        of_run.strip_prefix(self.step.as_str())?.strip_prefix(": ")
    }
}
