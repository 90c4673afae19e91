//! `Held`: the steps and timers that wait for room, because their run has as many open ones as nodes accept.
//!
//! A held operation has no journal entry. So it delays nothing else that the function requests, and if the function gives it
//! up, nothing has to be withdrawn.
//!
//! Invariant: a replay never starts an operation that the original execution has given up while it was held. The replay
//! finds all started operations in the journal, so it is as full as the original execution was, and it starts no other
//! operation before it has passed the journal.

use std::{
    collections::BTreeMap,
    task::{Poll, Waker},
};

use holdfast_proto::v1::{self, intent, outcome};

use super::{Inner, WorkflowState, new_intents, outcomes::undone};
use crate::{
    cx::{map_items::MapItems, payloads::payload_bytes, step_body::StepBody},
    journal::{Digests, OperationKey},
};

/// The number of open operations in each pool. Nodes have the same limit.
const OPEN_MAX: usize = 1_000;

/// Timers have a pool of their own, so that a timeout does not wait for the steps that it limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pool {
    Steps,
    Timers,
}

impl Pool {
    pub(super) const ALL: [Self; 2] = [Self::Steps, Self::Timers];

    pub(super) fn of(kind: &intent::Kind) -> Option<Self> {
        let is_sent = |request: &v1::RequestTarget| request.send_after_ms.is_some();
        match kind {
            intent::Kind::Step(step) if step.request.as_ref().is_some_and(is_sent) => None,
            intent::Kind::Step(_) | intent::Kind::Map(_) => Some(Self::Steps),
            intent::Kind::Timer(_) => Some(Self::Timers),
            _ => None,
        }
    }
}

/// An operation that is about to get its journal entry.
pub(in crate::cx) struct Requested {
    pub(in crate::cx) digests: Digests,
    pub(in crate::cx) kind: intent::Kind,
    pub(in crate::cx) body: Option<StepBody>,
    pub(in crate::cx) items: Option<MapItems>,
}

struct HeldOperation {
    key: OperationKey,
    requested: Requested,
    /// That of what awaits the operation.
    waker: Waker,
}

/// The place of a held operation in the queue of its pool.
#[derive(Debug, Clone, Copy)]
pub(in crate::cx) struct Ticket {
    pool: Pool,
    number: u32,
}

/// Why an operation is not held any more.
pub(in crate::cx) enum Released {
    /// It has this journal entry.
    Started(u32),
    /// It never starts.
    Ended(outcome::Kind),
}

#[derive(Default)]
pub(super) struct Held {
    /// The operations of each pool by the numbers of their tickets.
    queues: [BTreeMap<u32, HeldOperation>; Pool::ALL.len()],
    /// What has become of the operations that have left their queue, until the function polls or drops them.
    released: BTreeMap<u32, Released>,
    next_number: u32,
    payload_bytes: usize,
    has_been_full: bool,
    /// The function has folded, and its steps are executed all the same.
    outlives_function: bool,
}

impl Held {
    fn take(&mut self, ticket: Ticket) -> Option<HeldOperation> {
        let operation = self.queues[ticket.pool as usize].remove(&ticket.number)?;
        self.payload_bytes -= payload_bytes(&operation.requested.kind);
        Some(operation)
    }

    fn take_first(&mut self, pool: Pool) -> Option<(u32, HeldOperation)> {
        let number = *self.queues[pool as usize].keys().next()?;
        Some((number, self.take(Ticket { pool, number })?))
    }

    pub(super) fn has_steps(&self) -> bool {
        !self.queues[Pool::Steps as usize].is_empty()
    }

    pub(super) fn count(&self) -> usize {
        self.queues.iter().map(BTreeMap::len).sum()
    }
}

impl Inner {
    fn is_full(&self, pool: Pool) -> bool {
        self.operations.open_in(pool) >= OPEN_MAX
    }

    /// The wakers of all that the function awaits.
    pub(in crate::cx) fn all_wakers(&self) -> impl Iterator<Item = &Waker> {
        let held = self.held.queues.iter().flat_map(BTreeMap::values);
        self.operations.wakers().chain(held.map(|held| &held.waker))
    }

    /// Gives a started operation what this worker needs to execute it.
    pub(in crate::cx) fn attach(
        &mut self,
        entry: u32,
        body: Option<StepBody>,
        items: Option<MapItems>,
    ) {
        if let Some(body) = body {
            self.operations.set_body(entry, body);
        }
        if let Some(items) = items {
            self.operations.set_items(entry, items);
        }
    }
}

impl WorkflowState {
    /// Starts an operation, and returns its journal entry. If it has to wait for room, this returns its ticket.
    ///
    /// # Panics
    /// The function has started far too many operations without waiting for any.
    pub(in crate::cx) fn start_or_hold(
        &self,
        key: &OperationKey,
        requested: Requested,
    ) -> Result<u32, Ticket> {
        let pool = Pool::of(&requested.kind).filter(|pool| self.must_hold(*pool, key));
        if let Some(pool) = pool {
            return Err(self.hold(pool, key.clone(), requested));
        }
        let entry = self.entry_of(key, requested.digests, requested.kind);
        let mut inner = self.inner.borrow_mut();
        inner.attach(entry, requested.body, requested.items);
        Ok(entry)
    }

    fn must_hold(&self, pool: Pool, key: &OperationKey) -> bool {
        let mut inner = self.inner.borrow_mut();
        inner.held.has_been_full |= inner.is_full(pool);
        if !inner.held.has_been_full
            || inner.journal.intents.contains_key(key)
            || inner.events.is_cancelled()
        {
            return false;
        }
        if inner.journal.has_passed() {
            return true;
        }
        self.fill(&mut inner, pool); // those that are held come first
        inner.is_full(pool)
    }

    fn hold(&self, pool: Pool, key: OperationKey, requested: Requested) -> Ticket {
        let mut inner = self.inner.borrow_mut();
        let held = &mut inner.held;
        let bytes = held.payload_bytes + payload_bytes(&requested.kind);
        if let Err(why) = new_intents::check_room(held.count(), bytes) {
            drop(inner);
            panic!("{why}");
        }
        held.payload_bytes = bytes;
        let number = held.next_number;
        held.next_number += 1;
        let waker = Waker::noop().clone();
        held.queues[pool as usize].insert(
            number,
            HeldOperation {
                key,
                requested,
                waker,
            },
        );
        Ticket { pool, number }
    }

    /// Starts the held operations for which there is room. Call it when the function has seen all events.
    pub(crate) fn start_held(&self) {
        let inner = &mut *self.inner.borrow_mut();
        let may_catch_up = inner.journal.is_replaying() && inner.operations.is_any_awaited();
        if may_catch_up || inner.events.is_cancelled() {
            return;
        }
        for pool in Pool::ALL {
            self.fill(inner, pool);
        }
    }

    fn fill(&self, inner: &mut Inner, pool: Pool) {
        while !inner.is_full(pool)
            && let Some((number, operation)) = inner.held.take_first(pool)
        {
            let HeldOperation {
                key,
                requested,
                waker,
            } = operation;
            let entry = self.add_intent(inner, &key, requested.digests, requested.kind);
            inner.attach(entry, requested.body, requested.items);
            if !inner.held.outlives_function {
                inner.operations.set_waker(entry, waker);
                inner.held.released.insert(number, Released::Started(entry));
            }
        }
    }

    pub(in crate::cx) fn poll_held(&self, ticket: Ticket, waker: &Waker) -> Poll<Released> {
        let inner = &mut *self.inner.borrow_mut();
        if let Some(released) = inner.held.released.remove(&ticket.number) {
            return Poll::Ready(released);
        }
        if let Some(message) = inner.events.visible_cancel() {
            inner.held.take(ticket);
            let code = "CANCELLED".to_owned();
            let cancelled = outcome::Kind::Cancelled(v1::Failure { code, message });
            return Poll::Ready(Released::Ended(cancelled));
        }
        if let Some(held) = inner.held.queues[ticket.pool as usize].get_mut(&ticket.number) {
            held.waker.clone_from(waker);
        }
        Poll::Pending
    }

    /// Notes that the function has dropped an operation. Returns its journal entry if it has started meanwhile.
    pub(in crate::cx) fn forget_held(&self, ticket: Ticket) -> Option<u32> {
        // If the function panics in the middle of an operation, the state is still borrowed.
        let mut inner = self.inner.try_borrow_mut().ok()?;
        if !inner.held.outlives_function || ticket.pool == Pool::Timers {
            inner.held.take(ticket);
        }
        match inner.held.released.remove(&ticket.number)? {
            Released::Started(entry) => Some(entry),
            Released::Ended(_) => None,
        }
    }

    /// A fold waits for the steps that the function has not awaited. Call this before the function is dropped for it.
    pub(crate) fn keep_held_steps(&self) {
        self.inner.borrow_mut().held.outlives_function = true;
    }

    /// Ends the held steps, because the function undoes all since a mark. Returns the wakers of what awaits them.
    pub(in crate::cx) fn undo_held_steps(&self) -> Vec<Waker> {
        let held = &mut self.inner.borrow_mut().held;
        let mut wakers = Vec::new();
        while let Some((number, operation)) = held.take_first(Pool::Steps) {
            held.released.insert(number, Released::Ended(undone()));
            wakers.push(operation.waker);
        }
        wakers
    }

    pub(in crate::cx) fn holds_steps(&self) -> bool {
        self.inner.borrow().held.has_steps()
    }
}
