//! `Chunk`: some neighbouring entries of a `PackedWork`, whose run ids share one buffer and their common prefix.

use std::{cmp::Ordering, mem};

use crate::{
    entry::Work,
    ids::{OperationNo, RunId},
};

/// A chunk with this many entries is split. A change moves half of them on average.
const ENTRIES_MAX: usize = 128;
/// A chunk with fewer entries is not worth its allocations.
const ENTRIES_MIN: usize = 8;
/// A chunk grows by this many entries. If it doubled, a third of its memory would be unused.
const GROWTH_ENTRIES: usize = 16;
/// A chunk whose whole ids have this size is split, so that each position in its buffer fits 16 bits.
const ID_BYTES_MAX: usize = 16 << 10;
/// The ids of removed entries stay in the buffer until they take this much more than the others.
const UNUSED_BYTES_MAX: usize = 256;
const LENGTH_BYTES: usize = size_of::<u16>();

/// The variants of `Work`, in the same order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Run,
    Step,
    Undo,
}

/// What a search looks for. Entries are sorted by these fields.
pub(super) struct Key<'a, R> {
    rank: R,
    kind: Kind,
    id: &'a [u8],
    operation: OperationNo,
}

impl<'a, R> Key<'a, R> {
    pub(super) fn new(rank: R, work: &'a Work) -> Self {
        let (kind, operation) = match work {
            Work::Run(_) => (Kind::Run, OperationNo(0)),
            Work::Step(_, operation) => (Kind::Step, *operation),
            Work::Undo(_, operation) => (Kind::Undo, *operation),
        };
        Self {
            rank,
            kind,
            id: work.run().as_str().as_bytes(),
            operation,
        }
    }
}

#[derive(Clone)]
struct Entry<R, V> {
    rank: R,
    kind: Kind,
    /// Where the rest of the run id is in `Chunk::ids`.
    suffix_at: u16,
    operation: OperationNo,
    value: V,
}

#[derive(Clone)]
pub(super) struct Chunk<R, V> {
    entries: Vec<Entry<R, V>>,
    /// The prefix of all run ids, and then the suffix of each behind its length, in any order.
    ids: Vec<u8>,
    prefix_bytes: usize,
    /// The size of the suffixes that still have an entry, with their lengths.
    suffix_bytes: usize,
}

impl<R: Copy + Ord, V> Chunk<R, V> {
    pub(super) fn new() -> Self {
        Self {
            entries: Vec::new(),
            ids: Vec::new(),
            prefix_bytes: 0,
            suffix_bytes: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn is_sparse(&self) -> bool {
        self.entries.len() < ENTRIES_MIN
    }

    pub(super) fn is_full(&self) -> bool {
        let count = self.entries.len();
        count >= ENTRIES_MAX || count * self.prefix_bytes + self.suffix_bytes >= ID_BYTES_MAX
    }

    pub(super) fn value(&self, position: usize) -> &V {
        &self.entries[position].value
    }

    pub(super) fn get(&self, position: usize) -> Option<(R, Work, &V)> {
        let entry = self.entries.get(position)?;
        let id = [self.prefix(), read_suffix(&self.ids, entry.suffix_at)].concat();
        let run = RunId::from_stored(str::from_utf8(&id).expect("these are the bytes of an id"));
        let work = match entry.kind {
            Kind::Run => Work::Run(run),
            Kind::Step => Work::Step(run, entry.operation),
            Kind::Undo => Work::Undo(run, entry.operation),
        };
        Some((entry.rank, work, &entry.value))
    }

    pub(super) fn iter_from(&self, first: usize) -> impl Iterator<Item = (R, Work, &V)> {
        (first..).map_while(|position| self.get(position))
    }

    /// The chunk must not be empty.
    pub(super) fn begins_after(&self, key: &Key<'_, R>) -> bool {
        self.compare_with(key)(&self.entries[0]).is_gt()
    }

    /// Returns the position of the key. The error is the position that it would have.
    pub(super) fn find(&self, key: &Key<'_, R>) -> Result<usize, usize> {
        self.entries.binary_search_by(self.compare_with(key))
    }

    /// Returns a function that compares entries with this key. The prefix is compared only once.
    fn compare_with(&self, key: &Key<'_, R>) -> impl Fn(&Entry<R, V>) -> Ordering {
        let (prefix, suffix) = key.id.split_at(self.prefix_bytes.min(key.id.len()));
        let by_prefix = self.prefix().cmp(prefix);
        move |entry| {
            (entry.rank, entry.kind)
                .cmp(&(key.rank, key.kind))
                .then(by_prefix)
                .then_with(|| read_suffix(&self.ids, entry.suffix_at).cmp(suffix))
                .then_with(|| entry.operation.cmp(&key.operation))
        }
    }

    pub(super) fn replace(&mut self, position: usize, value: V) -> V {
        mem::replace(&mut self.entries[position].value, value)
    }

    pub(super) fn insert(&mut self, position: usize, key: &Key<'_, R>, value: V) {
        if !key.id.starts_with(self.prefix()) {
            self.repack(common_prefix(self.prefix(), key.id).len());
        }
        let suffix = &key.id[self.prefix_bytes..];
        let bytes = LENGTH_BYTES + suffix.len();
        let growth = self.entries.len().clamp(2, GROWTH_ENTRIES);
        if self.entries.len() == self.entries.capacity() {
            self.entries.reserve_exact(growth);
        }
        if self.ids.len() + bytes > self.ids.capacity() {
            self.ids.reserve_exact(growth * bytes);
        }
        let entry = Entry {
            rank: key.rank,
            kind: key.kind,
            suffix_at: write_suffix(&mut self.ids, suffix),
            operation: key.operation,
            value,
        };
        self.entries.insert(position, entry);
        self.suffix_bytes += bytes;
    }

    pub(super) fn remove(&mut self, position: usize) -> V {
        let entry = self.entries.remove(position);
        self.suffix_bytes -= LENGTH_BYTES + read_suffix(&self.ids, entry.suffix_at).len();
        let unused_bytes = self.ids.len() - self.prefix_bytes - self.suffix_bytes;
        if self.is_empty() {
            self.ids.clear();
            self.prefix_bytes = 0;
        } else if unused_bytes > self.suffix_bytes + UNUSED_BYTES_MAX {
            self.repack(self.prefix_bytes);
        }
        entry.value
    }

    /// Takes the second half of the entries.
    pub(super) fn split_off_half(&mut self) -> Self {
        let mut end = Self {
            entries: self.entries.split_off(self.entries.len() / 2),
            ids: self.ids.clone(),
            ..*self
        };
        self.repack(self.longest_prefix_bytes());
        end.repack(end.longest_prefix_bytes());
        end
    }

    fn prefix(&self) -> &[u8] {
        &self.ids[..self.prefix_bytes]
    }

    fn longest_prefix_bytes(&self) -> usize {
        let entries = self.entries.iter();
        let suffixes = entries.map(|entry| read_suffix(&self.ids, entry.suffix_at));
        self.prefix_bytes + suffixes.reduce(common_prefix).map_or(0, <[u8]>::len)
    }

    /// Writes the ids again with a prefix of this size, which all of them have in common, and frees unused memory.
    fn repack(&mut self, prefix_bytes: usize) {
        let mut ids = Vec::with_capacity(self.ids.len());
        let mut id = self.prefix().to_vec();
        for entry in &mut self.entries {
            id.truncate(self.prefix_bytes);
            id.extend_from_slice(read_suffix(&self.ids, entry.suffix_at));
            let (prefix, suffix) = id.split_at(prefix_bytes);
            if ids.is_empty() {
                ids.extend_from_slice(prefix);
            }
            entry.suffix_at = write_suffix(&mut ids, suffix);
        }
        ids.shrink_to_fit();
        self.entries.shrink_to_fit();
        self.prefix_bytes = prefix_bytes;
        self.suffix_bytes = ids.len() - prefix_bytes;
        self.ids = ids;
    }

    #[cfg(test)]
    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.entries.capacity() * size_of::<Entry<R, V>>() + self.ids.capacity()
    }
}

fn read_suffix(ids: &[u8], at: u16) -> &[u8] {
    let at = usize::from(at);
    let length = usize::from(u16::from_le_bytes([ids[at], ids[at + 1]]));
    let start = at + LENGTH_BYTES;
    &ids[start..start + length]
}

/// Appends a suffix, and returns where it is.
fn write_suffix(ids: &mut Vec<u8>, suffix: &[u8]) -> u16 {
    let at = u16::try_from(ids.len()).expect("a large chunk is split");
    let length = u16::try_from(suffix.len()).expect("a run id has a few hundred bytes at most");
    ids.extend_from_slice(&length.to_le_bytes());
    ids.extend_from_slice(suffix);
    at
}

fn common_prefix<'a>(one: &'a [u8], other: &'a [u8]) -> &'a [u8] {
    if other.starts_with(one) {
        return one;
    }
    let equal = one.iter().zip(other).take_while(|(a, b)| a == b);
    &one[..equal.count()]
}
