//! Withdraws operations that the workflow function does not need any more, and closes waits that nothing would read.

use std::{collections::BTreeMap, task::Waker};

use holdfast_proto::v1::{self, intent, outcome};

use super::state::{Inner, WorkflowState};
use crate::journal::{CLOSED_BY_DROP, CLOSED_BY_FOLD, Digests, OperationKey};

/// The number of operations in one withdrawal. The core accepts no more.
const WITHDRAWN_MAX: usize = 1_000;

/// An operation that was started and has no outcome that the function has read.
#[derive(Clone, Copy)]
pub(super) struct Dropped {
    pub(super) entry: u32,
    pub(super) is_wait: bool,
    /// The race in which the function has awaited it last.
    pub(super) race: Option<usize>,
}

impl Dropped {
    /// An operation that is no wait.
    pub(super) fn operation(entry: u32) -> Self {
        Self {
            entry,
            is_wait: false,
            race: None,
        }
    }
}

/// The operations that the function has dropped, and that are not closed or withdrawn in the journal yet.
#[derive(Default)]
pub(super) struct Cleanups(BTreeMap<u32, Cleanup>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cleanup {
    /// The function has dropped a wait without a race.
    CloseWait,
    /// It has done so in a replayed part of the journal. An earlier driver may have closed the wait.
    CloseReplayedWait,
    /// It has dropped another operation after a race.
    Withdraw,
}

impl Cleanups {
    pub(super) fn contains(&self, entry: u32) -> bool {
        self.0.contains_key(&entry)
    }

    fn add(&mut self, entry: u32, cleanup: Cleanup) {
        self.0.insert(entry, cleanup);
    }

    /// Takes the entries that need this cleanup, in their order.
    fn take(&mut self, cleanup: Cleanup) -> Vec<u32> {
        let due = self.0.extract_if(.., |_, planned| *planned == cleanup);
        due.map(|(entry, _)| entry).collect()
    }
}

impl WorkflowState {
    /// Records that the function does not need some operations any more, and wakes what awaits them.
    pub(super) fn withdraw(&self, key: OperationKey, dropped: &[Dropped]) {
        let name = key.name.clone();
        let mut first_key = Some(key);
        for part in dropped.chunks(WITHDRAWN_MAX) {
            let key = first_key.take().unwrap_or_else(|| self.next_key(&name));
            let withdrawal = intent::Kind::Withdraw(self.withdrawal_of(part));
            self.entry_of(&key, Digests::default(), withdrawal);
        }
        let mut inner = self.inner.borrow_mut();
        let entries = dropped.iter().map(|operation| operation.entry);
        let wakers: Vec<Waker> = entries
            .filter_map(|entry| inner.operations.withdraw(entry))
            .collect();
        drop(inner);
        for waker in wakers {
            waker.wake();
        }
    }

    /// Closes all waits of a function that folds. A signal that one of them has received, or receives in this moment,
    /// goes to the next wait.
    pub(crate) fn close_waits(&self) {
        let mut inner = self.inner.borrow_mut();
        let mut waits = inner.operations.take_unread_waits();
        // An earlier driver may have closed some or all of them, and could not fold yet.
        waits.retain(|wait| !inner.journal.closed.contains(wait));
        inner.close_waits(CLOSED_BY_FOLD, &waits);
    }

    /// Closes the receives of a function that has returned. The caller of a request that one of them has got would
    /// otherwise learn that it may have been handled.
    pub(crate) fn close_receives(&self) {
        let inner = &mut *self.inner.borrow_mut();
        if inner.events.is_cancelled() || inner.journal.has_passed() {
            return; // the cluster accepts nothing more, or the original execution has not returned here
        }
        let unread = inner.operations.unread_receives();
        let open = unread.filter(|receive| !inner.journal.closed.contains(receive));
        let receives: Vec<u32> = open.collect();
        inner.close_waits(CLOSED_BY_DROP, &receives);
    }

    /// Closes the waits that the function has dropped without a race, for example because `join_all` has failed.
    /// Otherwise they would take the next signals, and nothing would read those. Call it when the function waits and
    /// has seen all events.
    pub(crate) fn close_dropped_waits(&self) {
        let mut inner = self.inner.borrow_mut();
        if inner.journal.is_replaying() {
            return;
        }
        for wait in inner.cleanups.take(Cleanup::CloseReplayedWait) {
            if inner.operations.outcome(wait).is_some() {
                // It is closed, or an earlier release has left its signal there. The sender may have repeated that.
                inner.operations.withdraw(wait);
            } else {
                inner.cleanups.add(wait, Cleanup::CloseWait);
            }
        }
        self.close_newly_dropped_waits(&mut inner);
    }

    /// Closes the waits that the function has dropped after the recorded part of its journal. Call it before the next
    /// operation gets its entry.
    ///
    /// A worker may die when it has recorded only the first of the operations that its function has requested. If the
    /// journal had operations after the drop, but not the entry that closes the wait, the next worker would assume that
    /// an earlier release has left the wait open, and would not return its signal.
    pub(super) fn close_newly_dropped_waits(&self, inner: &mut Inner) {
        let dropped = inner.cleanups.take(Cleanup::CloseWait);
        if inner.events.is_cancelled() {
            return; // the cluster accepts nothing more
        }
        let mut waits = Vec::new();
        for wait in dropped {
            let is_closed = inner.journal.closed.contains(&wait);
            let outcome = inner.operations.outcome(wait).map(|outcome| &outcome.value);
            let may_have_signal = matches!(
                outcome,
                None | Some(outcome::Kind::Done(_) | outcome::Kind::Request(_))
            );
            if !is_closed && may_have_signal {
                waits.push(wait);
            }
            inner.operations.withdraw(wait);
        }
        inner.close_waits(CLOSED_BY_DROP, &waits);
    }

    /// Withdraws what the function has dropped after a race. Call it after each poll.
    pub(crate) fn withdraw_dropped(&self) {
        let mut inner = self.inner.borrow_mut();
        if inner.journal.has_passed() {
            return;
        }
        let dropped = inner.cleanups.take(Cleanup::Withdraw);
        let mut new = Vec::new();
        if !inner.events.is_cancelled() {
            let closed = &inner.journal.closed;
            let unrecorded = dropped.iter().filter(|entry| !closed.contains(entry));
            new.extend(unrecorded.map(|entry| Dropped::operation(*entry)));
        }
        drop(inner);
        let parts = new.chunks(WITHDRAWN_MAX);
        let withdrawals: Vec<_> = parts.map(|part| self.withdrawal_of(part)).collect();
        let mut inner = self.inner.borrow_mut();
        for withdrawal in withdrawals {
            inner.add_closing(CLOSED_BY_DROP, withdrawal);
        }
        for entry in dropped {
            inner.operations.withdraw(entry);
        }
    }

    fn withdrawal_of(&self, dropped: &[Dropped]) -> v1::WithdrawIntent {
        let (waits, operations): (Vec<Dropped>, Vec<Dropped>) =
            dropped.iter().partition(|operation| operation.is_wait);
        let entries = |dropped: Vec<Dropped>| dropped.into_iter().map(|one| one.entry).collect();
        let inner = self.inner.borrow();
        let children = operations
            .iter()
            .filter_map(|operation| inner.operations.unread_child(operation.entry));
        v1::WithdrawIntent {
            child_runs: children.map(str::to_owned).collect(),
            operations: entries(operations),
            waits: entries(waits),
        }
    }
}

impl Inner {
    /// Decides what happens to an operation that the function has dropped before it has read the outcome.
    pub(super) fn plan_cleanup(&mut self, dropped: Dropped) {
        if let Some(losers) = self.races.losers() {
            losers.push(dropped);
        } else if dropped.is_wait && self.journal.has_passed() {
            self.cleanups.add(dropped.entry, Cleanup::CloseReplayedWait);
        } else if dropped.is_wait {
            self.cleanups.add(dropped.entry, Cleanup::CloseWait);
        } else if self.settings.withdraws_dropped && self.races.is_over(dropped.race) {
            self.cleanups.add(dropped.entry, Cleanup::Withdraw);
        }
    }

    fn close_waits(&mut self, name: &str, waits: &[u32]) {
        for waits in waits.chunks(WITHDRAWN_MAX) {
            let closed = v1::WithdrawIntent {
                waits: waits.to_vec(),
                ..Default::default()
            };
            self.add_closing(name, closed);
        }
    }

    /// Adds an entry that closes operations. The function did not request it.
    fn add_closing(&mut self, name: &str, closed: v1::WithdrawIntent) {
        // It grows with each entry, so that no two entries have the same key.
        let occurrence = self.journal.closed.len();
        let operations = closed.waits.iter().chain(&closed.operations);
        self.journal.closed.extend(operations);
        let entry = self.journal.next_entry;
        self.journal.next_entry = entry.saturating_add(1);
        let key = v1::StepKey {
            scope: self.journal.scope(),
            name: name.to_owned(),
            occurrence: u32::try_from(occurrence).unwrap_or(u32::MAX),
        };
        self.new_intents.push(v1::Intent {
            entry,
            key: Some(key),
            digest: 0,
            kind: Some(intent::Kind::Withdraw(closed)),
        });
    }
}
