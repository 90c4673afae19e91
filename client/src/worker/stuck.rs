//! `Stuck`: what a worker does when user code blocks its threads.

use std::{any::Any, panic::AssertUnwindSafe, sync::Arc};

use futures::FutureExt;

use super::lease_watchdog::OnOverrun;
use crate::{error, notice};

/// `EX_SOFTWARE`, an internal software error, in the convention of `sysexits`.
pub(crate) const EXIT_CODE: i32 = 70;

/// What a worker does if a step blocks its thread for a minute after its timeout, or until its lease has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stuck {
    /// Hands over its other work if it reaches the cluster, names the step on stderr, and ends the process with exit
    /// code 70, so that its supervisor restarts it. This is the default.
    Exit,
    /// Logs an error and continues. The retry may begin beside the step, 5 seconds after its timeout. Use this only if
    /// the receivers of all steps check fences, see [`StepCx::fence`](crate::StepCx::fence).
    GoOn,
}

impl Stuck {
    pub(super) fn on_overrun(self) -> OnOverrun {
        match self {
            Self::Exit => Arc::new(|steps: Vec<String>| {
                let steps = steps.join(", ");
                end_process(&format!(
                    "a step did not stop before its lease ended, and may be running elsewhere by now: {steps}. It blocks its \
                     thread: move blocking work into tokio::task::spawn_blocking. This worker ends (see Worker::if_stuck)"
                ));
            }),
            Self::GoOn => Arc::new(|steps: Vec<String>| {
                let steps = steps.join(", ");
                notice::problem(&format!(
                    "a step did not stop before its lease ended, and may be running elsewhere by now: {steps}"
                ));
            }),
        }
    }
}

/// Ends the process. Its supervisor restarts it, and the cluster gives its work to other workers in the meantime.
pub(crate) fn end_process(reason: &str) {
    holdfast_proto::stderr::write(format!("holdfast: {reason}\n").as_bytes());
    holdfast_proto::stderr::flush();
    std::process::exit(EXIT_CODE);
}

/// Ends the process after a part of the worker has panicked, for example in a codec. The worker would otherwise look
/// alive, and do nothing.
pub(super) fn end_after_panic(panic: &(dyn Any + Send)) {
    let reason = error::panic_text(panic);
    end_process(&format!(
        "this worker ends, because a part of it panicked: {reason}"
    ));
}

/// Ends the process if a part of the worker panics.
pub(super) async fn guard(part: impl Future<Output = ()>) {
    if let Err(panic) = AssertUnwindSafe(part).catch_unwind().await {
        end_after_panic(&*panic);
    }
}
