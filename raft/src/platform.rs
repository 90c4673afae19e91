//! Everything that this crate takes from the machine: database, files, threads, sockets and random ids.
//!
//! `--cfg holdfast_sim` replaces all of it, so that the same code runs in a simulation. The flag is set in `RUSTFLAGS`.
//! It is not a cargo feature, so that no dependency can enable it: a build with it stores nothing on disk.

use std::any::Any;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::task::JoinError;

#[cfg(not(holdfast_sim))]
mod real;
#[cfg(not(holdfast_sim))]
pub use real::*;

#[cfg(holdfast_sim)]
pub mod sim;
#[cfg(holdfast_sim)]
pub use sim::machine::*;

/// Whose connections a port accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Users {
    All,
    /// The user of this process, and root, on this machine.
    Own,
}

/// A result whose type only the caller knows.
pub(crate) type AnyResult = Box<dyn Any + Send>;

/// Like `blocking`, but compiled once, and not for each type of `call`. Nodes have many queries.
pub(crate) fn blocking_any(
    call: Box<dyn FnOnce() -> AnyResult + Send>,
) -> BoxFuture<'static, Result<AnyResult, JoinError>> {
    Box::pin(async move { blocking(call).await })
}

/// Runs jobs one after the other, on a thread of its own. In the simulation it is a task.
///
/// It has nothing to do with the workers that execute workflows.
pub(crate) trait Worker: Send + 'static {
    type Job: Send;

    /// Measures each call of `run` and `on_idle`.
    fn meter(&self) -> &crate::Meter;

    /// How long to wait for a job before [`Worker::on_idle`] is called. `None`: without limit.
    fn idle_after(&self) -> Option<Duration>;

    /// Runs `job`, and any number of the jobs that wait in `queue`. Returns whether the worker continues.
    fn run(&mut self, job: Self::Job, queue: &mut JobQueue<Self::Job>) -> bool;

    /// Returns whether the worker continues.
    fn on_idle(&mut self) -> bool;

    /// Called once at the end, even if all senders were dropped.
    fn end(&mut self);
}
