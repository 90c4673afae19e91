//! Polls a workflow function until it waits for an event, and explains why a function cannot continue.

use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

use bytes::Bytes;
use tracing::{
    Dispatch, Event, Metadata, Subscriber, dispatcher, level_filters::LevelFilter, span,
};

use crate::{
    cx::WorkflowState,
    error::{self, Fail},
};

/// How often a function that wakes itself is polled in a row. No combinator needs that many polls.
const POLLS_MAX: usize = 1_000;

/// Gets the events of replays. With `Dispatch::none`, `tracing` would disable a log statement for the rest of the
/// process if a replay is the first to reach it.
static SILENCE: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(Silence));

/// A running workflow function. Its output is JSON.
pub(crate) type WorkflowFuture = Pin<Box<dyn Future<Output = Result<Bytes, Fail>>>>;

pub(super) struct WorkflowFunction {
    future: WorkflowFuture,
    wake_flag: Arc<WakeFlag>,
}

/// What a function has done when it was polled.
pub(super) enum Polled {
    /// The function waits for an event of its run, or its guest is still executing it.
    Waiting,
    /// The function begins again with this state.
    Folds(Bytes),
    Returned(Result<Bytes, Fail>),
    /// The run was cancelled, but the function continues to start operations.
    IgnoresCancel,
    /// The function has panicked or waits forever. The text explains it.
    Broken(String),
}

/// Notes whether a function woke itself while it was polled.
#[derive(Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Unlike `NoSubscriber`, it does not make `tracing` consider the levels that the program has turned off.
struct Silence;

impl Subscriber for Silence {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        false
    }
    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::OFF)
    }
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn event(&self, _: &Event<'_>) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

impl WorkflowFunction {
    pub(super) fn new(future: WorkflowFuture) -> Self {
        Self {
            future,
            wake_flag: Arc::default(),
        }
    }

    pub(super) fn poll(&mut self, state: &WorkflowState) -> Polled {
        state.note_event();
        match self.poll_until_waiting(state) {
            Ok(Poll::Pending) if state.ignores_cancel() => Polled::IgnoresCancel,
            Ok(Poll::Pending) if state.waits_for_guest() => Polled::Waiting,
            Ok(Poll::Pending) => match (state.take_fold(), explain_foreign_future(state)) {
                (Some(folded), _) => Polled::Folds(folded),
                (None, None) => Polled::Waiting,
                (None, Some(why)) => Polled::Broken(why),
            },
            Ok(Poll::Ready(result)) => Polled::Returned(result),
            Err(panic) => {
                let mut why = explain_panic(state, &*panic);
                error::cut(&mut why);
                Polled::Broken(why)
            }
        }
    }

    /// Events of the run alone move a function, except for combinators that wake themselves. Those are polled again at
    /// once.
    fn poll_until_waiting(
        &mut self,
        state: &WorkflowState,
    ) -> std::thread::Result<Poll<Result<Bytes, Fail>>> {
        let waker = Waker::from(Arc::clone(&self.wake_flag));
        let mut cx = Context::from_waker(&waker);
        let future = &mut self.future;
        let mut poll_once = || {
            let mut poll = || catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(&mut cx)));
            // The original execution has logged what a replay logs again.
            if state.inner.borrow().journal.is_replaying() {
                dispatcher::with_default(&SILENCE, poll)
            } else {
                poll()
            }
        };
        let mut polled = poll_once();
        for _ in 0..POLLS_MAX {
            let was_woken = self.wake_flag.0.swap(false, Ordering::Relaxed);
            if !was_woken || !matches!(polled, Ok(Poll::Pending)) {
                break;
            }
            polled = poll_once();
        }
        polled
    }
}

/// A function that awaits no operation of its run would never continue.
fn explain_foreign_future(state: &WorkflowState) -> Option<String> {
    if state.awaits_operation() || state.inner.borrow().findings.has_diverged() {
        return None;
    }
    Some(format!(
        "the workflow function of run {} awaits something that is not an operation of Cx, after {}: move it into a step",
        state.run,
        state.last_operation()
    ))
}

fn explain_panic(state: &WorkflowState, panic: &(dyn Any + Send)) -> String {
    let text = error::panic_text(panic);
    let (run, last) = (&state.run, state.last_operation());
    if state.inner.borrow().guest.is_some() {
        return format!("the workflow function of run {run} failed after {last}: {text}");
    }
    let hint = if text.contains("no reactor running") || text.contains("Tokio") {
        "; workflow functions run outside Tokio: move I/O, timers and spawning into a step"
    } else {
        ""
    };
    format!("the workflow function of run {run} panicked after {last}: {text}{hint}")
}
