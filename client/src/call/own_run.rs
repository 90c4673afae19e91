//! Remembers the run of the step that makes a call, so that the step cannot wait for its own run.

use std::fmt::Arguments;

use crate::notice;

tokio::task_local! {
    static RUN: String;
}

/// Notes that the calls of this future come from a step of this run.
pub(crate) fn in_step_of<F: Future>(run: String, body: F) -> impl Future<Output = F::Output> {
    RUN.scope(run, body)
}

/// Whether the current task is a step of this run.
pub(crate) fn is_own_run(run: &str) -> bool {
    RUN.try_with(|own| own == run).unwrap_or(false)
}

/// Warns if the current task is a step, because each of its attempts makes up another ID.
pub(crate) fn warn_of_random_id_in_step(what: Arguments<'_>, instead: &str) {
    if RUN.try_with(|own| !own.is_empty()).unwrap_or(false) {
        notice::warning_once(&format!(
            "a step {what} without an ID, so a retry of the step does it again; use {instead} in the workflow, or an ID made from the idempotency key of the step"
        ));
    }
}
