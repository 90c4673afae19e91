//! Withdraws operations that the workflow function does not need any more, and closes waits that nothing would read.

use std::task::Waker;

use holdfast_proto::v1::{self, intent, outcome};

use super::state::{Dropped, Inner, WorkflowState};
use crate::{
    journal::{CLOSED_BY_DROP, CLOSED_BY_FOLD, Digests, OperationKey},
    protocol,
};

/// The number of operations in one withdrawal. The core accepts no more.
const WITHDRAWN_MAX: usize = 1_000;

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
        let wakers: Vec<Waker> = entries.filter_map(|entry| inner.withdraw(entry)).collect();
        drop(inner);
        for waker in wakers {
            waker.wake();
        }
    }

    /// Closes all waits of a function that folds. A signal that one of them has received, or receives in this moment,
    /// goes to the next wait.
    pub(crate) fn close_waits(&self) {
        let mut inner = self.inner.borrow_mut();
        let unread = std::mem::take(&mut inner.unread_waits);
        // An earlier driver may have closed some or all of them, and could not fold yet.
        let waits = unread.difference(&inner.journal.closed);
        let waits: Vec<u32> = waits.copied().collect();
        inner.close_waits(CLOSED_BY_FOLD, &waits);
    }

    /// Closes the receives of a function that has returned. The caller of a request that one of them has got would
    /// otherwise learn that it may have been handled.
    pub(crate) fn close_receives(&self) {
        let inner = &mut *self.inner.borrow_mut();
        if inner.cancel.is_some() || inner.journal.has_passed() {
            return; // the cluster accepts nothing more, or the original execution has not returned here
        }
        let unread = inner.unread_waits.intersection(&inner.receives);
        let open = unread.filter(|receive| !inner.journal.closed.contains(receive));
        let receives: Vec<u32> = open.copied().collect();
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
        let replayed = std::mem::take(&mut inner.waits_dropped_in_replay);
        for wait in replayed {
            if inner.outcomes.contains_key(&wait) {
                // It is closed, or an earlier release has left its signal there. The sender may have repeated that.
                inner.withdraw(wait);
            } else {
                inner.dropped_waits.insert(wait);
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
        if inner.dropped_waits.is_empty() {
            return;
        }
        let dropped = std::mem::take(&mut inner.dropped_waits);
        if self.protocol() < protocol::COMPOSES_OPERATIONS || inner.cancel.is_some() {
            return; // the cluster cannot store it yet, or accepts nothing more
        }
        let mut waits = Vec::new();
        for wait in dropped {
            let is_closed = inner.journal.closed.contains(&wait);
            let outcome = inner.outcomes.get(&wait).map(|outcome| &outcome.value);
            let may_have_signal = matches!(
                outcome,
                None | Some(outcome::Kind::Done(_) | outcome::Kind::Request(_))
            );
            if !is_closed && may_have_signal {
                waits.push(wait);
            }
            inner.withdraw(wait);
        }
        inner.close_waits(CLOSED_BY_DROP, &waits);
    }

    /// Withdraws what the function has dropped after a race. Call it after each poll.
    pub(crate) fn withdraw_dropped(&self) {
        let mut inner = self.inner.borrow_mut();
        if inner.dropped_after_race.is_empty() || inner.journal.has_passed() {
            return;
        }
        let dropped = std::mem::take(&mut inner.dropped_after_race);
        let mut new = Vec::new();
        if inner.cancel.is_none() {
            let unrecorded = dropped.difference(&inner.journal.closed);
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
            inner.withdraw(entry);
        }
    }

    fn withdrawal_of(&self, dropped: &[Dropped]) -> v1::WithdrawIntent {
        let (waits, operations): (Vec<Dropped>, Vec<Dropped>) =
            dropped.iter().partition(|operation| operation.is_wait);
        let entries = |dropped: Vec<Dropped>| dropped.into_iter().map(|one| one.entry).collect();
        let inner = self.inner.borrow();
        let children = operations
            .iter()
            .filter_map(|operation| inner.children.get(&operation.entry));
        v1::WithdrawIntent {
            child_runs: children.cloned().collect(),
            operations: entries(operations),
            waits: entries(waits),
        }
    }
}

impl Inner {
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
