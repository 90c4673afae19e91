//! Executes the async part of a command.

use std::time::Duration;

use crate::{output::Failure, signals};

/// How long a command that is done waits for its threads. One may still look up the name of a node that it has not needed.
const THREADS_END_MAX: Duration = Duration::from_millis(200);

pub fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = new_runtime()?;
    signals::end_first_process(&runtime)?;
    let outcome = runtime.block_on(work);
    runtime.shutdown_timeout(THREADS_END_MAX);
    outcome
}

/// Like [`block_on`], for work that handles signals itself.
pub fn block_on_until_stopped<T>(
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    new_runtime()?.block_on(work)
}

pub(crate) fn new_runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
}
