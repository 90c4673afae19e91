//! The log of one group in memory: its ends, its vote and its newest entries.
//!
//! An entry stays in memory until it is durable, since it could be read nowhere else.

use std::collections::VecDeque;
use std::ops::Range;

use super::sizes::Sizes;
use super::{LogOp, LogState, Ticket};
use crate::types::{LogId, StoredEntry};

#[derive(Debug, Default)]
pub(super) struct Tail {
    pub(super) state: LogState,
    /// The newest entries, without a gap up to the end of the log.
    entries: VecDeque<StoredEntry>,
    bytes: usize,
    /// Appends that are not durable yet: the first index, and the ticket of the operation.
    pending: VecDeque<(u64, Ticket)>,
    /// Bytes appended since the process started.
    pub(super) appended_bytes: u64,
    pub(super) sizes: Sizes,
}

impl Tail {
    /// The tail of a log that was read from disk.
    pub(super) fn open(state: LogState) -> Self {
        Self {
            state,
            ..Self::default()
        }
    }

    pub(super) fn apply(&mut self, op: &LogOp, ticket: Ticket) {
        match op {
            LogOp::Append(entries) => self.append(entries, ticket),
            LogOp::Truncate(last) => self.truncate(*last),
            LogOp::Purge(upto) => self.purge(*upto),
            LogOp::Vote(vote) => self.state.vote = Some(*vote),
            LogOp::Barrier => {}
        }
    }

    fn append(&mut self, entries: &[StoredEntry], ticket: Ticket) {
        let Some(first) = entries.first() else { return };
        let next = self.state.last.map_or(0, |id| id.index + 1);
        debug_assert!(
            first.id.index == next || self.state.last.is_none(),
            "append at {} after {next}",
            first.id.index
        );
        if self.state.last == self.state.purged {
            self.state.first = first.id.index;
        }
        self.pending.push_back((first.id.index, ticket));
        for entry in entries {
            self.bytes += entry_bytes(entry);
            self.appended_bytes += entry_bytes(entry) as u64;
            self.sizes.append(entry.id.index, entry_bytes(entry) as u64);
            self.entries.push_back(entry.clone());
        }
        self.state.last = self.entries.back().map(|entry| entry.id);
    }

    fn truncate(&mut self, last: Option<LogId>) {
        let end = self.state.last.map(|id| id.index);
        if last.is_some_and(|last| end <= Some(last.index)) {
            return; // there is nothing after it
        }
        let keep = last.map_or(0, |id| id.index + 1);
        self.sizes.truncate(keep);
        while let Some(removed) = self.entries.pop_back_if(|entry| entry.id.index >= keep) {
            self.bytes -= entry_bytes(&removed);
        }
        while self
            .pending
            .pop_back_if(|(first, _)| *first >= keep)
            .is_some()
        {}
        self.state.last = last.or(self.state.purged);
    }

    fn purge(&mut self, upto: LogId) {
        self.sizes.purge(upto.index);
        while let Some(removed) = self
            .entries
            .pop_front_if(|entry| entry.id.index <= upto.index)
        {
            self.bytes -= entry_bytes(&removed);
        }
        self.state.purged = self.state.purged.max(Some(upto));
        self.state.first = self.state.first.max(upto.index + 1);
        if self.state.last.is_none_or(|last| last.index <= upto.index) {
            self.state.last = Some(upto);
        }
    }

    /// The ticket with which the entry that is at `index` now becomes durable. `None`: it is durable.
    pub(super) fn pending_ticket(&self, index: u64) -> Option<Ticket> {
        self.pending
            .iter()
            .rev()
            .find(|(first, _)| *first <= index)
            .map(|(_, ticket)| *ticket)
    }

    /// Everything up to this ticket is on disk. Entries leave the memory until it holds `bytes_max`.
    pub(super) fn mark_durable(&mut self, ticket: Ticket, bytes_max: usize) {
        while self
            .pending
            .pop_front_if(|(_, pending)| *pending <= ticket)
            .is_some()
        {}
        let end = self.state.last.map_or(0, |id| id.index + 1);
        // Entries before this index are durable, and may leave the memory.
        let durable_end = self.pending.front().map_or(end, |(first, _)| *first);
        while self.bytes > bytes_max
            && let Some(removed) = self
                .entries
                .pop_front_if(|entry| entry.id.index < durable_end)
        {
            self.bytes -= entry_bytes(&removed);
        }
    }

    /// Works like `mark_durable`, and also returns the memory of the entries that have left.
    pub(super) fn shrink(&mut self, ticket: Ticket, bytes_max: usize) {
        self.mark_durable(ticket, bytes_max);
        self.entries.shrink_to_fit();
    }

    /// The entries whose sizes are not known.
    #[cfg(not(holdfast_sim))]
    pub(super) fn unmeasured(&self) -> Range<u64> {
        self.existing(&(0..self.sizes.first().unwrap_or(u64::MAX)))
    }

    /// The part of a range that exists.
    fn existing(&self, range: &Range<u64>) -> Range<u64> {
        let end = self.state.last.map_or(0, |id| id.index + 1);
        range.start.max(self.state.first)..range.end.min(end)
    }

    pub(super) fn is_cached(&self, range: &Range<u64>) -> bool {
        let range = self.existing(range);
        range.is_empty()
            || self
                .entries
                .front()
                .is_some_and(|first| first.id.index <= range.start)
    }

    /// The part of a range that has to be read from disk. An entry that is in memory may be on disk in an older
    /// version: it was truncated and written again, and the disk does not have that yet.
    pub(super) fn uncached(&self, range: &Range<u64>) -> Range<u64> {
        let Range { start, end } = self.existing(range);
        let cached = self.entries.front().map_or(end, |entry| entry.id.index);
        start..end.min(cached)
    }

    /// Entries of a cached range: about `bytes_max` bytes at most, and at least one entry if there is any.
    pub(super) fn read(&self, range: &Range<u64>, bytes_max: usize) -> Vec<StoredEntry> {
        let range = self.existing(range);
        let Some(first) = self.entries.front().map(|entry| entry.id.index) else {
            return Vec::new();
        };
        let skip = usize::try_from(range.start.saturating_sub(first)).unwrap_or(usize::MAX);
        let mut bytes = 0;
        let mut read = Vec::new();
        for entry in self.entries.iter().skip(skip) {
            bytes += entry_bytes(entry);
            if entry.id.index >= range.end || (bytes > bytes_max && !read.is_empty()) {
                break;
            }
            read.push(entry.clone());
        }
        read
    }
}

/// How much memory an entry takes, about.
pub(super) fn entry_bytes(entry: &StoredEntry) -> usize {
    entry.payload.len() + 64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{EntryKind, NodeId};

    fn entries(range: Range<u64>, term: u64) -> Vec<StoredEntry> {
        range
            .map(|index| StoredEntry {
                id: LogId {
                    term,
                    node: NodeId(1),
                    index,
                },
                kind: EntryKind::Normal,
                payload: vec![0; 100].into(),
            })
            .collect()
    }

    #[test]
    fn an_entry_stays_in_memory_until_it_is_durable() {
        let mut tail = Tail::default();
        tail.apply(&LogOp::Append(entries(0..10, 1)), Ticket(1));
        tail.apply(&LogOp::Append(entries(10..20, 1)), Ticket(2));
        tail.mark_durable(Ticket(1), 0);
        assert!(!tail.is_cached(&(0..10)));
        assert!(tail.is_cached(&(10..20)));
        assert_eq!(tail.read(&(10..20), usize::MAX).len(), 10);
    }

    #[test]
    fn a_replaced_entry_is_durable_only_once_its_replacement_is() {
        let mut tail = Tail::default();
        tail.apply(&LogOp::Append(entries(0..10, 1)), Ticket(1));
        tail.mark_durable(Ticket(1), usize::MAX);
        assert_eq!(tail.pending_ticket(7), None);
        let last = entries(4..5, 1)[0].id;
        tail.apply(&LogOp::Truncate(Some(last)), Ticket(2));
        tail.apply(&LogOp::Append(entries(5..8, 2)), Ticket(3));
        assert_eq!(tail.pending_ticket(7), Some(Ticket(3)));
        assert_eq!(tail.pending_ticket(4), None);
    }

    #[test]
    fn an_entry_that_is_in_memory_is_never_read_from_disk() {
        let mut tail = Tail::default();
        tail.apply(&LogOp::Append(entries(0..10, 1)), Ticket(1));
        tail.mark_durable(Ticket(1), 0);
        assert_eq!(tail.uncached(&(3..20)), 3..10);
        let last = entries(5..6, 1)[0].id;
        tail.apply(&LogOp::Truncate(Some(last)), Ticket(2));
        tail.apply(&LogOp::Append(entries(6..9, 2)), Ticket(3));
        assert_eq!(
            tail.uncached(&(3..9)),
            3..6,
            "the disk has 6 to 8 of term 1"
        );
    }

    #[test]
    fn a_read_is_bounded_and_returns_at_least_one_entry() {
        let mut tail = Tail::default();
        tail.apply(&LogOp::Append(entries(0..10, 1)), Ticket(1));
        assert_eq!(tail.read(&(3..10), 1).len(), 1);
        assert_eq!(tail.read(&(3..10), 400).len(), 2);
        assert_eq!(tail.read(&(3..100), usize::MAX).len(), 7);
    }

    #[test]
    fn a_purge_beyond_the_end_leaves_its_entry_as_the_last_one() {
        let mut tail = Tail::default();
        tail.apply(&LogOp::Append(entries(0..3, 1)), Ticket(1));
        let upto = LogId {
            term: 5,
            node: NodeId(2),
            index: 100,
        };
        tail.apply(&LogOp::Purge(upto), Ticket(2));
        assert_eq!(
            (tail.state.purged, tail.state.last),
            (Some(upto), Some(upto))
        );
    }
}
