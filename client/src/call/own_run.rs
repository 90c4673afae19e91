//! Remembers the run of the step that makes a call, so that the step cannot wait for its own run.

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

/// Whether the current task is a step.
pub(crate) fn is_in_step() -> bool {
    RUN.try_with(|own| !own.is_empty()).unwrap_or(false)
}
