//! Races: the first operation that completes in the order of the journal wins, and the others are withdrawn.
//!
//! Several events may have arrived when a function is polled. A race shows them to its operations one after the other,
//! and polls the operations after each. So its result does not depend on how many events a worker or a replay gets at
//! once.

use std::{
    future::poll_fn,
    pin::Pin,
    task::{Context, Poll, Waker},
};

use super::{state::WorkflowState, withdrawal::Dropped};
use crate::journal::OperationKey;

pub(super) const NAME: &str = "cx.race";

/// The result of [`Cx::race`](crate::Cx::race): that of the operation that has won.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Either<A, B> {
    /// The first operation has won.
    Left(A),
    /// The second operation has won.
    Right(B),
}

pub(super) type Branch<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// Returns the number and the output of the branch that completes first.
pub(super) async fn first_of<T>(
    state: &WorkflowState,
    mut branches: Vec<Branch<'_, T>>,
) -> (usize, T) {
    let race = OpenRace::begin(state);
    let first = poll_fn(|cx| race.poll(state, || poll_each(&mut branches, cx))).await;
    race.end(state, branches);
    first
}

/// A race that is not decided yet.
pub(super) struct OpenRace {
    /// The key of the entry that withdraws the losers.
    key: OperationKey,
    number: usize,
}

impl OpenRace {
    pub(super) fn begin(state: &WorkflowState) -> Self {
        let key = state.next_key(NAME);
        let number = state.inner.borrow_mut().races.begin();
        Self { key, number }
    }

    /// Calls `poll` after each event, until it has decided the race or has seen all events.
    pub(super) fn poll<T>(&self, state: &WorkflowState, poll: impl FnMut() -> Poll<T>) -> Poll<T> {
        let set_race = |race| std::mem::replace(&mut state.inner.borrow_mut().races.current, race);
        let around = set_race(Some(self.number));
        let polled = state.poll_in_order(poll);
        set_race(around);
        polled
    }

    pub(super) fn end<T>(self, state: &WorkflowState, losers: Vec<Branch<'_, T>>) {
        state.inner.borrow_mut().races.all[self.number].is_over = true;
        state.withdraw_losers(self.key, losers);
    }
}

fn poll_each<T>(branches: &mut [Branch<'_, T>], cx: &mut Context<'_>) -> Poll<(usize, T)> {
    for (number, branch) in branches.iter_mut().enumerate() {
        if let Poll::Ready(output) = branch.as_mut().poll(cx) {
            return Poll::Ready((number, output));
        }
    }
    Poll::Pending
}

impl WorkflowState {
    /// Polls operations until one is ready, or until they have seen all events.
    pub(super) fn poll_in_order<T>(&self, mut poll: impl FnMut() -> Poll<T>) -> Poll<T> {
        let set_last = |last| self.inner.borrow_mut().events.horizon.move_to(last);
        let outer = set_last(Some(0));
        let polled = loop {
            let polled = poll();
            if polled.is_ready() {
                break polled;
            }
            let Some(event) = self.wake_for_next_event(outer) else {
                break polled;
            };
            set_last(Some(event));
        };
        set_last(outer);
        // The function may keep operations that have lost, and await them later.
        while self.wake_for_next_event(outer).is_some() {}
        polled
    }

    /// Wakes the operation that waits for the next invisible event, and returns the number of the event. `last` is the
    /// last event that the race around this one can see. Returns `None` if there is no invisible event up to there.
    fn wake_for_next_event(&self, last: Option<u64>) -> Option<u64> {
        let mut inner = self.inner.borrow_mut();
        let (event, entry) = inner.events.horizon.take_hidden(last)?;
        // Combinators such as `FuturesUnordered` poll only the futures that were woken.
        let wakers: Vec<Waker> = match entry {
            Some(entry) => inner.operations.waker(entry).cloned().into_iter().collect(),
            None => inner.all_wakers().cloned().collect(),
        };
        drop(inner);
        for waker in wakers {
            waker.wake();
        }
        Some(event)
    }

    /// Drops the branches of a race, and withdraws the operations that they awaited.
    pub(super) fn withdraw_losers<T>(&self, key: OperationKey, branches: Vec<Branch<'_, T>>) {
        self.inner.borrow_mut().races.losers = Some(Vec::new());
        drop(branches);
        let dropped = self.inner.borrow_mut().races.losers.take();
        self.withdraw(key, &dropped.unwrap_or_default());
    }
}

/// The races that a function has begun, by their numbers.
#[derive(Default)]
pub(super) struct Races {
    all: Vec<Race>,
    current: Option<usize>,
    losers: Option<Vec<Dropped>>,
}

struct Race {
    is_over: bool,
    /// The race that has this one in a branch.
    around: Option<usize>,
}

impl Races {
    fn begin(&mut self) -> usize {
        self.all.push(Race {
            is_over: false,
            around: self.current,
        });
        self.all.len() - 1
    }

    /// The innermost race that is being polled.
    pub(super) fn current(&self) -> Option<usize> {
        self.current
    }

    /// While a race drops its branches, their operations are collected here.
    pub(super) fn losers(&mut self) -> Option<&mut Vec<Dropped>> {
        self.losers.as_mut()
    }

    /// Whether this race or one around it is over. `None` is outside of races.
    pub(super) fn is_over(&self, race: Option<usize>) -> bool {
        let around = |race: &usize| self.all[*race].around;
        let mut races = std::iter::successors(race, around);
        races.any(|race| self.all[race].is_over)
    }
}
