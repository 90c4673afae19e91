//! `Operations`: the table of the operations that a workflow function is not done with, by journal entry.
//!
//! ```text
//! start ──► Running or Waiting ──► Ended ──► the function reads the outcome, and the row is removed
//!                │                   │
//!                └───── withdraw ────┴─────► the row is removed, or Stopping until the outcome of a map
//! ```

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    ops::RangeBounds,
    task::Waker,
};

use holdfast_proto::v1::{intent, outcome};

use super::{events::Arrived, held::Pool};
use crate::cx::{map_items::MapItems, step_body::StepBody};

#[derive(Default)]
pub(in crate::cx) struct Operations {
    /// Only `change` writes to it. An operation without a row has the default one.
    rows: BTreeMap<u32, Row>,
    /// The number of rows with a waker.
    awaited: usize,
    /// The number of rows in each pool.
    open: [usize; Pool::ALL.len()],
    /// The inputs of the maps that have no outcome. They are apart from the rows, so that an item finds its map without
    /// passing the rows of all other items.
    maps: BTreeMap<u32, MapItems>,
    /// Only the entry is kept of a withdrawn operation, because a grant or an outcome may still arrive for it.
    withdrawn: BTreeSet<u32>,
}

#[derive(Default)]
struct Row {
    state: State,
    claim: Option<Claim>,
    /// Set while nodes count the operation as open.
    pool: Option<Pool>,
    /// Set while the function awaits the operation. It may await one that has ended, if a race hides the outcome.
    waker: Option<Waker>,
}

#[derive(Default)]
enum State {
    /// A timer, a wait, a child run or an undo without an outcome.
    #[default]
    Waiting,
    /// A step or a map without an outcome. A step has a body if this worker can execute it.
    Running(Option<StepBody>),
    /// A withdrawn map whose items have not all stopped.
    Stopping,
    /// The function has not read the outcome yet. In a replay, it may not even have started the operation.
    Ended(Arrived<outcome::Kind>),
}

/// What the cluster has to give back or to cancel if the function never reads the outcome.
enum Claim {
    Wait(WaitKind),
    /// The ID of an attached child run.
    Child(String),
}

/// What a wait takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cx) enum WaitKind {
    Signal,
    Request,
}

impl Row {
    fn is_default(&self) -> bool {
        matches!(self.state, State::Waiting)
            && self.claim.is_none()
            && self.pool.is_none()
            && self.waker.is_none()
    }

    fn is_open_step(&self) -> bool {
        matches!(self.state, State::Running(_) | State::Stopping)
    }

    fn unread_wait(&self) -> Option<WaitKind> {
        match self.claim.as_ref()? {
            Claim::Wait(kind) => Some(*kind),
            Claim::Child(_) => None,
        }
    }

    fn unread_child(&self) -> Option<&str> {
        match self.claim.as_ref()? {
            Claim::Child(run) => Some(run),
            Claim::Wait(_) => None,
        }
    }
}

impl Operations {
    /// Changes a row, and removes it if nothing is left to remember.
    fn change<T>(&mut self, entry: u32, change: impl FnOnce(&mut Row) -> T) -> T {
        let mut slot = match self.rows.entry(entry) {
            Entry::Occupied(slot) => slot,
            Entry::Vacant(slot) => slot.insert_entry(Row::default()),
        };
        let row = slot.get_mut();
        self.awaited -= usize::from(row.waker.is_some());
        if let Some(pool) = row.pool {
            self.open[pool as usize] -= 1;
        }
        let result = change(row);
        if let Some(pool) = row.pool {
            self.open[pool as usize] += 1;
        }
        self.awaited += usize::from(row.waker.is_some());
        if row.is_default() {
            slot.remove();
        }
        result
    }

    pub(super) fn start(&mut self, entry: u32, kind: &intent::Kind) {
        match kind {
            intent::Kind::Step(_) | intent::Kind::Map(_) => self.change(entry, |row| {
                if matches!(row.state, State::Waiting) {
                    row.state = State::Running(None);
                    row.pool = Pool::of(kind);
                }
            }),
            intent::Kind::Timer(_) => self.change(entry, |row| {
                if matches!(row.state, State::Waiting) {
                    row.pool = Pool::of(kind);
                }
            }),
            intent::Kind::Child(child) if !child.detached => {
                let claim = Claim::Child(child.run_id.clone());
                self.change(entry, |row| row.claim = Some(claim));
            }
            intent::Kind::Wait(_) => self.open_wait(entry, WaitKind::Signal),
            intent::Kind::Receive(_) => self.open_wait(entry, WaitKind::Request),
            _ => {}
        }
    }

    /// A wait opens when it starts, and again if the function cannot read what it has got.
    pub(super) fn open_wait(&mut self, entry: u32, kind: WaitKind) {
        self.change(entry, |row| row.claim = Some(Claim::Wait(kind)));
    }

    /// Keeps the body of a step for as long as the step runs.
    pub(super) fn set_body(&mut self, step: u32, body: StepBody) {
        self.change(step, |row| {
            if let State::Running(kept) = &mut row.state {
                *kept = Some(body);
            }
        });
    }

    pub(super) fn set_items(&mut self, map: u32, items: MapItems) {
        self.maps.insert(map, items);
    }

    pub(super) fn set_waker(&mut self, entry: u32, waker: Waker) {
        self.change(entry, |row| row.waker = Some(waker));
    }

    pub(super) fn take_waker(&mut self, entry: u32) -> Option<Waker> {
        self.change(entry, |row| row.waker.take())
    }

    /// Takes all wakers, in the order of their entries.
    pub(super) fn take_wakers(&mut self) -> Vec<Waker> {
        let entries: Vec<u32> = self.rows.keys().copied().collect();
        entries
            .into_iter()
            .filter_map(|entry| self.take_waker(entry))
            .collect()
    }

    /// Keeps an outcome until the function reads it. Returns the waker of what awaits it.
    pub(super) fn end(&mut self, entry: u32, outcome: Arrived<outcome::Kind>) -> Option<Waker> {
        self.maps.remove(&entry);
        self.change(entry, |row| {
            row.state = State::Ended(outcome);
            row.pool = None;
            row.waker.take()
        })
    }

    /// Notes the end of an operation whose outcome the function does not get.
    pub(super) fn end_unseen(&mut self, entry: u32) {
        self.maps.remove(&entry);
        self.change(entry, |row| {
            row.pool = None;
            if row.is_open_step() {
                row.state = State::Waiting;
            }
        });
    }

    pub(in crate::cx) fn take_outcome(&mut self, entry: u32) -> Option<outcome::Kind> {
        self.change(entry, |row| match std::mem::take(&mut row.state) {
            State::Ended(outcome) => Some(outcome.value),
            open @ (State::Waiting | State::Running(_) | State::Stopping) => {
                row.state = open;
                None
            }
        })
    }

    /// Notes that the function has got a result. If that is a cancellation, a step still runs.
    pub(super) fn note_read(&mut self, entry: u32) {
        self.change(entry, |row| {
            row.claim = None;
            row.waker = None;
        });
    }

    /// Notes that the function does not need an operation any more. Returns the waker of what awaits it.
    pub(in crate::cx) fn withdraw(&mut self, entry: u32) -> Option<Waker> {
        self.withdrawn.insert(entry);
        let items = self.maps.get(&entry).map(|items| items.entries(entry));
        let is_map = items.is_some();
        for item in items.into_iter().flatten() {
            self.take_outcome(item);
        }
        self.change(entry, |row| {
            let before = std::mem::take(row);
            if is_map && before.is_open_step() {
                row.state = State::Stopping;
                row.pool = before.pool;
            }
            before.waker
        })
    }

    /// Returns the unread waits and receives, which do not count as unread afterwards.
    pub(in crate::cx) fn take_unread_waits(&mut self) -> Vec<u32> {
        let waits: Vec<u32> = self.find(.., |row| row.unread_wait().is_some()).collect();
        for wait in &waits {
            self.change(*wait, |row| row.claim = None);
        }
        waits
    }

    /// The outcome that has arrived, and that the function has not read.
    pub(in crate::cx) fn outcome(&self, entry: u32) -> Option<&Arrived<outcome::Kind>> {
        match &self.rows.get(&entry)?.state {
            State::Ended(outcome) => Some(outcome),
            State::Waiting | State::Running(_) | State::Stopping => None,
        }
    }

    pub(super) fn body(&self, step: u32) -> Option<&StepBody> {
        match &self.rows.get(&step)?.state {
            State::Running(body) => body.as_ref(),
            State::Waiting | State::Stopping | State::Ended(_) => None,
        }
    }

    /// The entry and the inputs of the map that has this item.
    pub(super) fn map_of(&self, item: u32) -> Option<(u32, &MapItems)> {
        let (&map, items) = self.maps.range(..item).next_back()?;
        items.entries(map).contains(&item).then_some((map, items))
    }

    /// The map that has this item, or the entry itself if it is no item.
    pub(super) fn operation_of(&self, entry: u32) -> u32 {
        self.map_of(entry).map_or(entry, |(map, _)| map)
    }

    pub(super) fn is_withdrawn(&self, operation: u32) -> bool {
        self.withdrawn.contains(&operation)
    }

    pub(in crate::cx) fn waker(&self, entry: u32) -> Option<&Waker> {
        self.rows.get(&entry)?.waker.as_ref()
    }

    /// All wakers, in the order of their entries.
    pub(in crate::cx) fn wakers(&self) -> impl Iterator<Item = &Waker> {
        self.rows.values().filter_map(|row| row.waker.as_ref())
    }

    pub(super) fn open_in(&self, pool: Pool) -> usize {
        self.open[pool as usize]
    }

    pub(super) fn is_any_awaited(&self) -> bool {
        self.awaited > 0
    }

    /// The steps and maps without an outcome. A withdrawn map counts until all of its items have stopped.
    pub(in crate::cx) fn open_steps(&self) -> impl Iterator<Item = u32> {
        self.find(.., Row::is_open_step)
    }

    pub(super) fn is_unread_wait(&self, entry: u32) -> bool {
        self.rows.get(&entry).and_then(Row::unread_wait).is_some()
    }

    pub(in crate::cx) fn unread_receives(&self) -> impl Iterator<Item = u32> {
        self.find(.., |row| row.unread_wait() == Some(WaitKind::Request))
    }

    /// The ID of an attached child run whose outcome the function has not read.
    pub(in crate::cx) fn unread_child(&self, entry: u32) -> Option<&str> {
        self.rows.get(&entry)?.unread_child()
    }

    pub(in crate::cx) fn unread_children_since(&self, first: u32) -> impl Iterator<Item = u32> {
        self.find(first.., |row| row.unread_child().is_some())
    }

    fn find(
        &self,
        entries: impl RangeBounds<u32>,
        is_wanted: fn(&Row) -> bool,
    ) -> impl Iterator<Item = u32> {
        let rows = self.rows.range(entries);
        rows.filter_map(move |(entry, row)| is_wanted(row).then_some(*entry))
    }
}
