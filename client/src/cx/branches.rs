//! `Branches`: operations that run a few at a time, until enough of them have succeeded or too many have failed.
//!
//! Branches are a race with several winners. They see the events of the run one after the other, so every replay begins
//! the same branches in the same order, and ends after the same event.

use std::{
    collections::BTreeSet,
    fmt,
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll, Wake, Waker, ready},
};

use parking_lot::Mutex;

use super::{
    Cx,
    race::{Branch, OpenRace},
    state::WorkflowState,
};
use crate::error::Cancelled;

impl Cx {
    /// Runs steps, child runs or async blocks in parallel, with a limit on their number and rules for an early end.
    /// Returns the outputs of those that have succeeded, in the order of the branches.
    ///
    /// Without options, all branches begin at once, and the first failure ends them. At an early end, the branches in
    /// progress are withdrawn like the losers of a [race](Cx::race), and the others never begin.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Workflow};
    /// # const ASK_PRICE: Workflow<String, u64> = Workflow::new("ask-price");
    /// async fn three_prices(cx: Cx, shops: Vec<String>) -> Result<Vec<u64>, Fail> {
    ///     let prices = shops.into_iter().map(|shop| cx.child(ASK_PRICE, shop));
    ///     Ok(cx.branches(prices).max_in_flight(5).enough(3).await?)
    /// }
    /// ```
    pub fn branches<'a, T, E>(
        &self,
        branches: impl IntoIterator<Item = impl Future<Output = Result<T, E>> + 'a>,
    ) -> Branches<'a, T, E> {
        let branches = branches.into_iter();
        let branches = branches.map(|branch| Progress::Open(Box::pin(branch)));
        Branches {
            state: Rc::clone(&self.0),
            race: None,
            rules: Rules::default(),
            set: BranchSet::new(branches.collect()),
        }
    }
}

/// Branches that are about to run. Await them to begin them and to get their outputs. See [`Cx::branches`].
///
/// The result is an error if more branches have failed than are [tolerated](Self::tolerate), if [enough](Self::enough)
/// successes are out of reach, or if the run is cancelled. It is the error of the branch that has failed last.
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct Branches<'a, T, E> {
    state: Rc<WorkflowState>,
    /// `None` before the first poll and after the end.
    race: Option<OpenRace>,
    rules: Rules,
    set: BranchSet<'a, T, E>,
}

/// [`Branches`] that return the outcome of each branch.
#[derive(Debug)]
#[must_use = "a durable operation does nothing until it is awaited"]
pub struct SettledBranches<'a, T, E>(Branches<'a, T, E>);

impl<T, E> fmt::Debug for Branches<'_, T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Branches");
        fields.field("rules", &self.rules).finish_non_exhaustive()
    }
}

// Each branch is pinned in a box of its own, and outcomes are never pinned.
impl<T, E> Unpin for Branches<'_, T, E> {}

#[derive(Debug, Default)]
struct Rules {
    max_in_flight: Option<u32>,
    enough: Option<u32>,
    tolerate: Option<u32>,
    settles: bool,
}

impl Rules {
    /// How many of this number of branches may fail.
    fn failures_max(&self, all: usize) -> usize {
        let spare = self.enough.map(|n| all.saturating_sub(n as usize));
        let limits = spare.into_iter().chain(self.tolerate.map(|n| n as usize));
        limits.min().unwrap_or(if self.settles { all } else { 0 })
    }
}

impl<'a, T, E> Branches<'a, T, E> {
    /// Sets how many branches may be in progress at the same time. They begin in their order.
    ///
    /// # Panics
    /// The number is 0, and there are branches.
    #[track_caller]
    pub fn max_in_flight(mut self, n: u32) -> Self {
        let n = super::in_flight::at_least_one(&self.state, n, self.set.branches.len());
        self.rules.max_in_flight = Some(n);
        self
    }

    /// Ends once this number of branches have succeeded. If there are fewer branches, all of them have to succeed.
    ///
    /// The branches fail once so many have failed that this number is out of reach.
    pub fn enough(mut self, n: u32) -> Self {
        self.rules.enough = Some(n);
        self
    }

    /// Goes on until more than this number of branches have failed.
    pub fn tolerate(mut self, n: u32) -> Self {
        self.rules.tolerate = Some(n);
        self
    }

    /// Returns the outcome of each branch, and `None` for those that were withdrawn or have not begun.
    ///
    /// Failures do not end the branches then, unless [`tolerate`](Self::tolerate) or [`enough`](Self::enough) limits them.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Workflow};
    /// # const UPDATE: Workflow<String, ()> = Workflow::new("update");
    /// async fn roll_out(cx: Cx, hosts: Vec<String>) -> Result<usize, Fail> {
    ///     let updates = hosts.into_iter().map(|host| cx.child(UPDATE, host));
    ///     let outcomes = cx.branches(updates).max_in_flight(2).tolerate(1).settle().await?;
    ///     Ok(outcomes.iter().filter(|outcome| matches!(outcome, Some(Ok(())))).count())
    /// }
    /// ```
    pub fn settle(mut self) -> SettledBranches<'a, T, E> {
        self.rules.settles = true;
        SettledBranches(self)
    }

    fn poll_to_end(&mut self, waker: &Waker) -> Poll<End<T, E>> {
        if self.set.is_over {
            return Poll::Pending; // no operation returns a second outcome
        }
        let (state, rules, set) = (&*self.state, &self.rules, &mut self.set);
        set.woken.lock().function.clone_from(waker);
        let race = self.race.get_or_insert_with(|| OpenRace::begin(state));
        let reason = ready!(race.poll(state, || set.poll(state, rules)));
        set.is_over = true;
        let mut losers = Vec::new();
        let outcomes = set.branches.drain(..).map(|progress| match progress {
            Progress::Ended(outcome) => Some(outcome),
            Progress::Open(branch) => {
                losers.push(branch);
                None
            }
        });
        let outcomes = outcomes.collect();
        if let Some(race) = self.race.take() {
            race.end(state, losers);
        }
        Poll::Ready(End { reason, outcomes })
    }
}

impl<T, E> Future for Branches<'_, T, E> {
    type Output = Result<Vec<T>, E>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let End {
            reason,
            mut outcomes,
        } = ready!(self.poll_to_end(cx.waker()));
        if let EndReason::Failed(last) | EndReason::Cancelled(last) = reason
            && let Some(Err(failure)) = outcomes[last].take()
        {
            return Poll::Ready(Err(failure));
        }
        Poll::Ready(Ok(outcomes.into_iter().flatten().flatten().collect()))
    }
}

impl<T, E> Future for SettledBranches<'_, T, E> {
    type Output = Result<Vec<Option<Result<T, E>>>, Cancelled>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let End { reason, outcomes } = ready!(self.0.poll_to_end(cx.waker()));
        Poll::Ready(match (reason, self.0.state.visible_cancel()) {
            (EndReason::Cancelled(_), Some(cancelled)) => Err(cancelled),
            _ => Ok(outcomes),
        })
    }
}

struct End<T, E> {
    reason: EndReason,
    outcomes: Vec<Option<Result<T, E>>>,
}

/// Why branches have ended. The numbers are the position of the branch that has failed last.
#[derive(Clone, Copy)]
enum EndReason {
    Succeeded,
    Failed(usize),
    Cancelled(usize),
}

enum Progress<'a, T, E> {
    Open(Branch<'a, Result<T, E>>),
    Ended(Result<T, E>),
}

/// The branches, and how far they have got.
struct BranchSet<'a, T, E> {
    branches: Vec<Progress<'a, T, E>>,
    begun: usize,
    succeeded: usize,
    failed: usize,
    last_failed: Option<usize>,
    /// Whether the run was cancelled before the last failure.
    is_cancelled: bool,
    woken: Arc<Mutex<Woken>>,
    is_over: bool,
}

impl<'a, T, E> BranchSet<'a, T, E> {
    fn new(branches: Vec<Progress<'a, T, E>>) -> Self {
        let woken = Woken {
            positions: BTreeSet::new(),
            function: Waker::noop().clone(),
        };
        Self {
            branches,
            begun: 0,
            succeeded: 0,
            failed: 0,
            last_failed: None,
            is_cancelled: false,
            woken: Arc::new(Mutex::new(woken)),
            is_over: false,
        }
    }

    /// Lets the branches get as far as they can with the events that are visible.
    fn poll(&mut self, state: &WorkflowState, rules: &Rules) -> Poll<EndReason> {
        loop {
            if let Some(reason) = self.decide_end(rules) {
                return Poll::Ready(reason);
            }
            let woken = self.woken.lock().positions.pop_first();
            let Some(position) = woken.or_else(|| self.begin_next(rules)) else {
                return Poll::Pending;
            };
            self.poll_branch(state, position);
        }
    }

    fn decide_end(&self, rules: &Rules) -> Option<EndReason> {
        let all = self.branches.len();
        if rules.enough.is_some_and(|n| self.succeeded >= n as usize) {
            return Some(EndReason::Succeeded);
        }
        match self.last_failed {
            Some(last) if self.is_cancelled => Some(EndReason::Cancelled(last)),
            Some(last) if self.failed > rules.failures_max(all) => Some(EndReason::Failed(last)),
            _ => (self.succeeded + self.failed == all).then_some(EndReason::Succeeded),
        }
    }

    /// Returns the position of the next branch, if there is one and it has room.
    fn begin_next(&mut self, rules: &Rules) -> Option<usize> {
        let (next, in_flight) = (self.begun, self.begun - self.succeeded - self.failed);
        let is_full = rules.max_in_flight.is_some_and(|n| in_flight >= n as usize);
        if is_full || next == self.branches.len() {
            return None;
        }
        self.begun += 1;
        Some(next)
    }

    fn poll_branch(&mut self, state: &WorkflowState, position: usize) {
        let Progress::Open(branch) = &mut self.branches[position] else {
            return;
        };
        let woken = Arc::clone(&self.woken);
        let waker = Waker::from(Arc::new(BranchWaker { position, woken }));
        let Poll::Ready(outcome) = branch.as_mut().poll(&mut Context::from_waker(&waker)) else {
            return;
        };
        if outcome.is_ok() {
            self.succeeded += 1;
        } else {
            self.failed += 1;
            self.last_failed = Some(position);
            self.is_cancelled = state.visible_cancel().is_some();
        }
        self.branches[position] = Progress::Ended(outcome);
    }
}

/// Only the branches that were woken are polled, so an event costs as much with thousands of branches as with two.
struct Woken {
    positions: BTreeSet<usize>,
    /// Wakes what awaits the branches.
    function: Waker,
}

struct BranchWaker {
    position: usize,
    woken: Arc<Mutex<Woken>>,
}

impl Wake for BranchWaker {
    fn wake(self: Arc<Self>) {
        let mut woken = self.woken.lock();
        woken.positions.insert(self.position);
        woken.function.wake_by_ref();
    }
}

impl WorkflowState {
    /// The cancellation of the run, unless a race hides it.
    pub(super) fn visible_cancel(&self) -> Option<Cancelled> {
        let reason = self.inner.borrow_mut().events.visible_cancel();
        reason.map(Cancelled)
    }
}
