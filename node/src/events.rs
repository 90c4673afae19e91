//! Recent changes of runs, limits, workers and leaders, kept in log order for event streams.
//!
//! Every node derives events from the rows that an applied entry changed. An event therefore has
//! the same position on every node, and a reader whose node fails can continue at another one. A
//! reader that receives an event can already read the changed rows on the same node.

pub mod changes;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use holdfast_scheduler::{ids::RunId, time::Timestamp};

pub use changes::{Change, RunRef};

/// Events kept for one group: about 10 MiB. Even in a busy cluster, this gives a reader minutes to
/// reconnect to another node.
const EVENTS_MAX: usize = 65_536;
/// Events visited while the lock is held. An entry that is being applied may wait for the lock.
const VISITED_MAX: usize = 4_096;

/// The position of an event in the log of its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventPosition {
    /// The log index of the entry.
    pub index: u64,
    /// The number of the event within the entry, from 1.
    pub number: u32,
}

impl EventPosition {
    /// The position after all events of an entry.
    pub const fn after_entry(index: u64) -> Self {
        Self {
            index,
            number: u32::MAX,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub position: EventPosition,
    /// The time of the entry on the group clock.
    pub at: Timestamp,
    pub change: Change,
}

/// Events after the requested position have already been discarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooOld;

/// A ring buffer with the newest events of one group.
pub struct Ring {
    buffer: Mutex<Buffer>,
    changed: Arc<Notify>,
}

struct Buffer {
    events: VecDeque<Event>,
    /// Events at or before this position are unknown.
    floor: EventPosition,
    last_applied: u64,
    events_max: usize,
}

impl Ring {
    fn new(changed: Arc<Notify>, events_max: usize) -> Self {
        Self {
            buffer: Mutex::new(Buffer {
                events: VecDeque::new(),
                floor: EventPosition::after_entry(0),
                last_applied: 0,
                events_max,
            }),
            changed,
        }
    }

    /// Starts again after this entry, without earlier events: when the node starts, and after a
    /// snapshot was installed.
    pub fn reset(&self, last_applied: u64) {
        let mut buffer = self.buffer.lock();
        buffer.events.clear();
        buffer.floor = EventPosition::after_entry(last_applied);
        buffer.last_applied = last_applied;
        drop(buffer);
        self.changed.notify_waiters();
    }

    /// Appends the changes of an applied entry.
    pub fn append(
        &self,
        index: u64,
        at: Timestamp,
        changes: impl ExactSizeIterator<Item = Change>,
    ) {
        let has_changes = changes.len() > 0;
        let mut buffer = self.buffer.lock();
        buffer.last_applied = index;
        for (number, change) in (1..).zip(changes) {
            if buffer.events.len() == buffer.events_max
                && let Some(oldest) = buffer.events.pop_front()
            {
                buffer.floor = oldest.position;
            }
            let position = EventPosition { index, number };
            buffer.events.push_back(Event {
                position,
                at,
                change,
            });
        }
        drop(buffer);
        if has_changes {
            self.changed.notify_waiters();
        }
    }

    /// Removes the events of runs that a person has deleted. The other events keep their positions.
    pub fn forget(&self, runs: &BTreeSet<RunId>) {
        let is_deleted =
            |event: &Event| event.change.run().is_some_and(|run| runs.contains(&run.id));
        self.buffer.lock().events.retain(|event| !is_deleted(event));
    }

    /// The position before the oldest event in the buffer.
    pub fn oldest(&self) -> EventPosition {
        self.buffer.lock().floor
    }

    /// The position after the last applied entry.
    pub fn latest(&self) -> EventPosition {
        EventPosition::after_entry(self.buffer.lock().last_applied)
    }

    /// Returns the next wanted events after a position,
    /// and the position up to which events were examined.
    ///
    /// Returns no events if this node has not yet applied the entry at that position.
    pub fn after(
        &self,
        position: EventPosition,
        is_wanted: impl Fn(&Change) -> bool,
    ) -> Result<(Vec<Event>, EventPosition), TooOld> {
        let mut found = Vec::new();
        let end = self.visit(position, |event| {
            if is_wanted(&event.change) {
                found.push(event.clone());
            }
        })?;
        Ok((found, end))
    }

    /// Passes the next events after a position to `each`, which must be fast, because it holds up the entries that are
    /// being applied. Returns the position up to which events were visited.
    pub fn visit(
        &self,
        position: EventPosition,
        each: impl FnMut(&Event),
    ) -> Result<EventPosition, TooOld> {
        let buffer = self.buffer.lock();
        if position < buffer.floor {
            return Err(TooOld);
        }
        let events = &buffer.events;
        let first = events.partition_point(|event| event.position <= position);
        let remaining = events.len() - first;
        let visited = events.range(first..first + remaining.min(VISITED_MAX));
        visited.for_each(each);
        Ok(if remaining <= VISITED_MAX {
            position.max(EventPosition::after_entry(buffer.last_applied))
        } else {
            events[first + VISITED_MAX - 1].position
        })
    }
}

/// The events of all groups on this node.
#[derive(Default)]
pub struct Events {
    rings: Mutex<BTreeMap<u32, Arc<Ring>>>,
    changed: Arc<Notify>,
}

impl Events {
    /// The events of one group.
    pub fn ring(&self, group: u32) -> Arc<Ring> {
        let mut rings = self.rings.lock();
        let new_ring = || Arc::new(Ring::new(Arc::clone(&self.changed), EVENTS_MAX));
        Arc::clone(rings.entry(group).or_insert_with(new_ring))
    }

    /// Completes at the next change in any group. Enable the future before reading a ring, so that
    /// no change is missed.
    pub fn changed(&self) -> tokio::sync::futures::Notified<'_> {
        self.changed.notified()
    }
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::ids::{LimitName, Name, RunId};

    use super::*;

    fn view_of(run: &str) -> Change {
        Change::View {
            run: RunRef {
                id: RunId::new(run).unwrap(),
                workflow: Name::new("order").unwrap(),
            },
            view: Name::new("stage").unwrap(),
        }
    }

    fn limit_closed() -> Change {
        Change::LimitClosed {
            limit: LimitName::new("stripe").unwrap(),
            until: Timestamp(9),
        }
    }

    fn ring(events_max: usize) -> Ring {
        Ring::new(Arc::default(), events_max)
    }

    fn append(ring: &Ring, index: u64, changes: Vec<Change>) {
        ring.append(index, Timestamp(index), changes.into_iter());
    }

    #[test]
    fn a_reader_that_continues_after_an_event_gets_the_next_one_of_the_same_entry() {
        let ring = ring(10);
        append(&ring, 4, vec![view_of("a"), limit_closed(), view_of("b")]);
        append(&ring, 5, vec![]);
        let (all, end) = ring.after(EventPosition::after_entry(3), |_| true).unwrap();
        assert_eq!(all.len(), 3);
        assert_eq!(end, EventPosition::after_entry(5));
        let (rest, _) = ring.after(all[0].position, |_| true).unwrap();
        assert_eq!(rest, all[1..]);
        let of_runs = ring.after(all[0].position, |change| change.run().is_some());
        assert_eq!(of_runs.unwrap().0, all[2..]);
    }

    #[test]
    fn a_reader_that_is_ahead_of_this_node_gets_only_what_follows_its_position() {
        let ring = ring(10);
        append(&ring, 4, vec![view_of("a")]);
        let ahead = EventPosition {
            index: 6,
            number: 1,
        };
        assert_eq!(ring.after(ahead, |_| true), Ok((vec![], ahead)));
        append(&ring, 5, vec![view_of("b")]);
        append(&ring, 6, vec![view_of("c"), view_of("d")]);
        let (found, _) = ring.after(ahead, |_| true).unwrap();
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].change, view_of("d"));
    }

    #[test]
    fn a_position_older_than_the_buffer_is_refused() {
        let ring = ring(2);
        let after_entry = EventPosition::after_entry;
        ring.reset(3);
        assert_eq!(ring.after(after_entry(2), |_| true), Err(TooOld));
        assert!(ring.after(after_entry(3), |_| true).is_ok());
        append(&ring, 4, vec![view_of("a"), view_of("b")]);
        assert!(ring.after(after_entry(3), |_| true).is_ok());
        append(&ring, 5, vec![view_of("c")]);
        assert_eq!(ring.after(after_entry(3), |_| true), Err(TooOld));
        let (kept, _) = ring.after(ring.oldest(), |_| true).unwrap();
        assert_eq!(kept.len(), 2);
    }
}
