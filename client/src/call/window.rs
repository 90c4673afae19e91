//! `Window`: bounds the calls of one kind that a client has in flight in one partition.
//!
//! Further ones wait here, where they cost the cluster nothing. When the partition is overloaded, the window shrinks to half of
//! the calls in flight. It grows while it is in full use.
//!
//! A smaller window holds back only new calls. So those that the partition has refused take turns at their next attempts.
//!
//! A call can also wait for its result, and then says nothing about its commit. Such calls are counted apart and never queue:
//! if there are too many, the next one only stores its work, and its caller asks for the result with a second call.

#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use holdfast_proto::partition;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, Semaphore, SemaphorePermit},
    time::{Instant, timeout_at},
};
use tonic::{Code, Status};

use super::{
    CALL_WITHIN, Caller, TRY_WITHIN,
    failure::{CallError, classify, last_cause},
};
use crate::error::ClientError;

const SIZE_MIN: usize = 8;
const SIZE_AT_START: usize = 512;
const SIZE_MAX: usize = 4_096;
/// The window grows by one place after this many answers.
const ANSWERS_PER_PLACE: u32 = 8;
/// This soon after a refusal, the overload is also the likely cause of any other failure.
const OVERLOAD_LASTS: Duration = Duration::from_secs(10);
/// A call waits for its place as long as others are answered, and otherwise as long as it would have tried itself.
const SILENCE_MAX: Duration = CALL_WITHIN.saturating_add(TRY_WITHIN);

/// Each kind has its own window, so that what a run waits for does not queue behind the starts of further runs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CallKind {
    Start,
    /// A signal or a request.
    Message,
    /// A list of runs. Each reads all partitions, so they share the window of the empty ID.
    List,
}

#[derive(Default)]
pub(super) struct Windows {
    /// 0 until a node has told it.
    partitions: AtomicU32,
    by_partition: Mutex<BTreeMap<(u32, CallKind), Arc<Window>>>,
}

struct Window {
    free: Semaphore,
    /// For the attempts of calls that have met an overload.
    turns: Semaphore,
    /// Tells the calls that wait for a turn that their node may be gone.
    turn_failed: Notify,
    state: Mutex<State>,
}

struct State {
    size: usize,
    /// The places that are still in use although the window has shrunk.
    excess: usize,
    /// The calls in flight that also wait for a result.
    waiting_calls: usize,
    answers_since_growth: u32,
    /// The failure of an attempt from before this time says nothing about the present size.
    shrunk_at: Option<Instant>,
    refused_at: Option<Instant>,
    answered_at: Instant,
    last_failure: Option<String>,
}

/// The right to have one call in flight, with all its attempts.
pub(crate) struct CallPermit {
    /// `None` in a test cluster, which has no load.
    window: Option<Arc<Window>>,
    /// Whether it counts among the calls that wait for a result.
    is_waiting_call: bool,
    takes_turns: AtomicBool,
}

impl Windows {
    pub(super) fn set_partitions(&self, partitions: u32) {
        self.partitions.store(partitions, Ordering::Relaxed);
    }

    fn of(&self, kind: CallKind, run: &str) -> Arc<Window> {
        let partitions = self.partitions.load(Ordering::Relaxed).max(1);
        let mut windows = self.by_partition.lock();
        let window = windows.entry((partition::of_run(run, partitions), kind));
        Arc::clone(window.or_insert_with(Window::new))
    }
}

impl Caller {
    /// Waits until a call for this run may be sent.
    pub(crate) async fn take_place(
        &self,
        kind: CallKind,
        run: &str,
        would_wait: bool,
    ) -> Result<CallPermit, ClientError> {
        if self.is_in_process() {
            return Ok(CallPermit::new(None, would_wait));
        }
        self.shared
            .windows
            .of(kind, run)
            .take_place(would_wait)
            .await
    }
}

impl Window {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            free: Semaphore::new(SIZE_AT_START),
            turns: Semaphore::new(SIZE_MIN),
            turn_failed: Notify::new(),
            state: Mutex::new(State {
                size: SIZE_AT_START,
                excess: 0,
                waiting_calls: 0,
                answers_since_growth: 0,
                shrunk_at: None,
                refused_at: None,
                answered_at: Instant::now(),
                last_failure: None,
            }),
        })
    }

    async fn take_place(self: Arc<Self>, would_wait: bool) -> Result<CallPermit, ClientError> {
        let may_wait = would_wait && self.admits_waiting_call();
        if !may_wait {
            match self.free.try_acquire() {
                Ok(permit) => permit.forget(),
                Err(_) => Box::pin(self.wait_for_place()).await?, // few calls need this large future
            }
        }
        Ok(CallPermit::new(Some(self), may_wait))
    }

    fn admits_waiting_call(&self) -> bool {
        let mut state = self.state.lock();
        let admits = state.waiting_calls < state.size && self.free.available_permits() > 0;
        state.waiting_calls += usize::from(admits);
        admits
    }

    async fn wait_for_place(&self) -> Result<(), ClientError> {
        let (mut acquired, mut since) = (pin!(self.free.acquire()), Instant::now());
        loop {
            if let Ok(permit) = timeout_at(since + SILENCE_MAX, &mut acquired).await {
                permit.expect("the semaphore is never closed").forget();
                return Ok(());
            }
            let state = self.state.lock();
            if state.answered_at <= since {
                let why = state
                    .last_failure
                    .as_deref()
                    .unwrap_or("no node has answered");
                return Err(ClientError::Unavailable(format!(
                    "the call was not sent, because none of the calls before it has succeeded: {why}"
                )));
            }
            since = state.answered_at;
        }
    }

    /// An error lets the call choose its node again.
    async fn wait_for_turn(&self) -> Result<SemaphorePermit<'_>, Status> {
        tokio::select! {
            biased;
            () = self.turn_failed.notified() => {
                let cause = self.state.lock().last_failure.clone();
                Err(Status::unavailable(cause.unwrap_or_default()))
            }
            turn = self.turns.acquire() => Ok(turn.expect("the semaphore is never closed")),
        }
    }

    fn add_place(&self, state: &mut State) {
        match state.excess.checked_sub(1) {
            Some(excess) => state.excess = excess,
            None => self.free.add_permits(1),
        }
    }

    fn note_answer(&self) {
        let mut state = self.state.lock();
        (state.answered_at, state.last_failure) = (Instant::now(), None);
        let is_too_small = state.size < SIZE_AT_START || self.free.available_permits() == 0;
        if is_too_small && state.size < SIZE_MAX {
            state.answers_since_growth += 1;
            if state.answers_since_growth == ANSWERS_PER_PLACE {
                state.answers_since_growth = 0;
                state.size += 1;
                self.add_place(&mut state);
            }
        }
    }

    fn shrink(&self, attempt_began: Instant) {
        let mut state = self.state.lock();
        if state
            .shrunk_at
            .is_none_or(|shrunk_at| attempt_began > shrunk_at)
        {
            // Many modest clients overload a partition long before any of them has filled its window.
            let in_flight = state.size - self.free.available_permits() + state.waiting_calls;
            let removed = state.size - (in_flight.min(state.size) / 2).max(SIZE_MIN);
            state.size -= removed;
            state.excess += removed - self.free.forget_permits(removed);
            state.shrunk_at = Some(Instant::now());
        }
    }
}

impl CallPermit {
    fn new(window: Option<Arc<Window>>, is_waiting_call: bool) -> Self {
        Self {
            window,
            is_waiting_call,
            takes_turns: AtomicBool::new(false),
        }
    }

    /// Whether the next attempt may wait for a result. One that has a turn must not keep it that long.
    pub(crate) fn may_wait(&self) -> bool {
        self.is_waiting_call && !self.takes_turns.load(Ordering::Relaxed)
    }

    /// Makes one attempt of the call, and adapts the window to its outcome.
    pub(crate) async fn attempt<A>(
        &self,
        attempt: impl Future<Output = Result<A, Status>>,
    ) -> Result<A, Status> {
        let Some(window) = &self.window else {
            return attempt.await;
        };
        let _turn = if self.takes_turns.load(Ordering::Relaxed) {
            Some(Box::pin(window.wait_for_turn()).await?) // few calls need this large future
        } else {
            None
        };
        let began = Instant::now();
        let answer = attempt.await;
        match &answer {
            Ok(_) => window.note_answer(),
            Err(status) => self.note_failure(window, status, began),
        }
        answer
    }

    fn note_failure(&self, window: &Window, status: &Status, began: Instant) {
        let is_refused = match classify("a node", status) {
            CallError::Final(_) => return window.note_answer(),
            failure => matches!(failure, CallError::Overloaded { .. }),
        };
        let is_overloaded = {
            let mut state = window.state.lock();
            state.last_failure = Some(last_cause(status));
            state.refused_at = is_refused.then(Instant::now).or(state.refused_at);
            (state.refused_at).is_some_and(|at| at.elapsed() < OVERLOAD_LASTS)
        };
        let had_turn = self.takes_turns.swap(is_overloaded, Ordering::Relaxed);
        if had_turn && !is_refused {
            window.turn_failed.notify_waiters();
        }
        if is_refused || matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled) {
            window.shrink(began);
        }
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        let Some(window) = &self.window else { return };
        let mut state = window.state.lock();
        if self.is_waiting_call {
            state.waiting_calls -= 1;
        } else {
            window.add_place(&mut state);
        }
    }
}
