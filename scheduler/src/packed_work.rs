//! `PackedWork`: a sorted map with work as its key, packed because a backlog can have millions of runs.

mod chunk;
#[cfg(test)]
mod tests;

use std::{collections::VecDeque, fmt};

use crate::{entry::Work, values::ready_work::ReadyWork};
use chunk::{Chunk, Key};

/// A map that is sorted by a rank `R`, such as a time, and then by the work.
///
/// An entry takes 10 bytes, its rank, its value, and the end of its run id in which it differs from its neighbours. In a
/// `BTreeMap`, it would take several times as much: the nodes are often half empty, and each id is an allocation.
#[derive(Clone)]
pub(crate) struct PackedWork<R, V> {
    /// In order. A chunk is empty only if it is the only one, which stays so that the next work allocates nothing.
    chunks: VecDeque<Chunk<R, V>>,
    len: usize,
}

impl<R, V> Default for PackedWork<R, V> {
    fn default() -> Self {
        Self {
            chunks: VecDeque::new(),
            len: 0,
        }
    }
}

impl<R: Copy + Ord, V> PackedWork<R, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    fn get(&self, rank: R, work: &Work) -> Option<&V> {
        let key = Key::new(rank, work);
        let chunk = self.chunks.get(self.chunk_of(&key))?;
        Some(chunk.value(chunk.find(&key).ok()?))
    }

    /// Returns the value that it replaces.
    pub(crate) fn insert(&mut self, rank: R, work: &Work, value: V) -> Option<V> {
        if self.chunks.is_empty() {
            self.chunks = [Chunk::new()].into();
        }
        let key = Key::new(rank, work);
        let at = self.chunk_of(&key);
        let chunk = &mut self.chunks[at];
        match chunk.find(&key) {
            Ok(position) => return Some(chunk.replace(position, value)),
            Err(position) => chunk.insert(position, &key, value),
        }
        self.len += 1;
        if chunk.is_full() {
            let end = chunk.split_off_half();
            self.chunks.insert(at + 1, end);
        }
        None
    }

    pub(crate) fn remove(&mut self, rank: R, work: &Work) -> Option<V> {
        let key = Key::new(rank, work);
        let at = self.chunk_of(&key);
        let position = self.chunks.get(at)?.find(&key).ok()?;
        Some(self.remove_at(at, position))
    }

    /// Removes the first entry, and returns its key.
    pub(crate) fn pop_first(&mut self) -> Option<(R, Work)> {
        let (rank, work, _) = self.chunks.front()?.get(0)?;
        self.remove_at(0, 0);
        Some((rank, work))
    }

    fn iter(&self) -> impl Iterator<Item = (R, Work, &V)> {
        self.chunks.iter().flat_map(|chunk| chunk.iter_from(0))
    }

    /// The entries whose key is this one or a later one.
    fn iter_from<'a>(
        &'a self,
        rank: R,
        work: &Work,
    ) -> impl Iterator<Item = (R, Work, &'a V)> + use<'a, R, V> {
        let key = Key::new(rank, work);
        let mut chunks = self.chunks.range(self.chunk_of(&key)..);
        let first = chunks.next().map(|chunk| {
            let (Ok(position) | Err(position)) = chunk.find(&key);
            chunk.iter_from(position)
        });
        let later = chunks.flat_map(|chunk| chunk.iter_from(0));
        first.into_iter().flatten().chain(later)
    }

    /// The chunk in which this key is, or would be.
    fn chunk_of(&self, key: &Key<'_, R>) -> usize {
        // Most ids grow, so a backlog is drained in its first chunk.
        if self.chunks.len() < 2 || self.chunks[1].begins_after(key) {
            return 0;
        }
        self.chunks
            .partition_point(|chunk| !chunk.begins_after(key))
            - 1
    }

    fn remove_at(&mut self, at: usize, position: usize) -> V {
        let value = self.chunks[at].remove(position);
        self.len -= 1;
        if at > 0 && self.chunks[at].is_sparse() {
            self.dissolve(at);
        } else if self.len > 0 && self.chunks[at].is_empty() {
            self.chunks.remove(at);
        }
        value
    }

    /// Moves the entries of a chunk to the one before it.
    fn dissolve(&mut self, at: usize) {
        let Some(mut chunk) = self.chunks.remove(at) else {
            return;
        };
        while let Some((rank, work, _)) = chunk.get(0) {
            self.len -= 1;
            self.insert(rank, &work, chunk.remove(0));
        }
    }
}

impl<R: Copy + Ord + fmt::Debug, V: fmt::Debug> fmt::Debug for PackedWork<R, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// Ready work, in the order of `Work`. Its iterators allocate the run id of each entry.
#[derive(Debug, Clone, Default)]
pub struct ReadyMap(PackedWork<(), ReadyWork>);

impl ReadyMap {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn get(&self, work: &Work) -> Option<&ReadyWork> {
        self.0.get((), work)
    }

    pub fn contains_key(&self, work: &Work) -> bool {
        self.get(work).is_some()
    }

    pub fn iter(&self) -> impl Iterator<Item = (Work, &ReadyWork)> {
        self.0.iter().map(|((), work, ready)| (work, ready))
    }

    pub fn keys(&self) -> impl Iterator<Item = Work> {
        self.iter().map(|(work, _)| work)
    }

    /// Includes both ends.
    pub(crate) fn keys_between(&self, first: Work, last: Work) -> impl Iterator<Item = Work> {
        let keys = self.0.iter_from((), &first).map(|((), work, _)| work);
        keys.take_while(move |work| *work <= last)
    }

    /// Returns the value that it replaces.
    pub(crate) fn insert(&mut self, work: &Work, ready: ReadyWork) -> Option<ReadyWork> {
        self.0.insert((), work, ready)
    }

    pub(crate) fn remove(&mut self, work: &Work) -> Option<ReadyWork> {
        self.0.remove((), work)
    }
}

/// Ignores how the work is distributed over chunks.
impl PartialEq for ReadyMap {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}
impl Eq for ReadyMap {}
