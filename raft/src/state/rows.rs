//! Rows as the state machine and readers see them: recent writes in memory, over the rows in the database.
//!
//! The writes in memory are those of whole entries. They reach the database in one batch with the pointer to the last
//! of these entries, so a reader that holds the lock sees the rows as of one entry. So does a copy of these writes over a
//! snapshot of the database, if both were taken under the lock.

use std::borrow::Borrow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use foldhash::fast::RandomState;
use indexmap::{IndexMap, map::Entry};
use parking_lot::RwLockReadGuard;
use tokio::sync::watch;

use super::db::{PREFIX_BYTES, index_generation, prefix, stored_key};
use super::key_gaps::KeyGaps;
use super::pointer::Pointer;
use crate::error::StorageFault;
use crate::platform::rocksdb::{
    self, DB, Direction, IteratorMode, ReadOptions, SnapshotWithThreadMode,
};
use crate::types::GroupId;

/// A scan for this many rows or more leaves the block cache as it is. Such scans read most rows once, for example when
/// the leader checks all open runs, and would fill the cache with runs that only wait.
const LONG_SCAN_ROWS: usize = 64;
/// A search for the next key passes at most this many deleted rows. Each run that has ended leaves one, so there can be
/// a million.
const DELETED_ROWS_MAX: u64 = 1_000;
/// A reader lets go of the lock after this much work, in rows. Reading them takes about as long as copying the recent writes
/// of a busy group.
pub(super) const ROWS_UNDER_LOCK_MAX: usize = 256;
/// A large row counts as one row for each of these.
const BYTES_PER_ROW: usize = 4 << 10;

/// Key and value. The key has no group and no generation.
pub type Row = (Bytes, Bytes);

/// `None` deletes the row.
type Value = Option<Bytes>;

/// The writes of one entry: each row once, in the order of the first write.
pub(super) type Writes = IndexMap<Bytes, Value, RandomState>;

/// What is applied, but not yet in the database.
#[derive(Debug, Default, Clone)]
pub(super) struct Recent {
    pub(super) writes: BTreeMap<RecentKey, Value>,
    pub(super) bytes: usize,
    /// The pointer after the last applied entry.
    pub(super) pointer: Pointer,
}

impl Recent {
    pub(super) fn add(&mut self, writes: Writes) {
        for (key, value) in writes {
            self.bytes += key.len() + value.as_ref().map_or(0, Bytes::len) + 64;
            self.writes.insert(key.into(), value);
        }
    }

    /// Returns `None` if the current row is in the database. Unlike a search for `key` itself, this hardly ever reads
    /// the whole of another key.
    fn get(&self, key: &[u8]) -> Option<&Value> {
        self.writes
            .get(&RecentKey::from(Bytes::copy_from_slice(key)))
    }

    /// The writes with `from <= key < to` in order, of which those in `newest` replace the others.
    fn merged_with<'a>(
        &'a self,
        newest: Option<&'a Writes>,
        (from, to): (&'a [u8], &'a [u8]),
    ) -> impl Iterator<Item = (&'a Bytes, &'a Value)> {
        let range = (Bound::Included(from), Bound::Excluded(to));
        let recent = self.writes.range::<[u8], _>(range);
        let mut recent = recent.map(|(key, value)| (&key.whole, value)).peekable();
        let newest: BTreeMap<&Bytes, &Value> = newest
            .into_iter()
            .flatten()
            .filter(|(key, _)| from <= &key[..] && &key[..] < to)
            .collect();
        let mut newest = newest.into_iter().peekable();
        std::iter::from_fn(move || {
            let Some(&(newest_key, _)) = newest.peek() else {
                return recent.next();
            };
            recent.next_if(|(key, _)| *key < newest_key).or_else(|| {
                recent.next_if(|(key, _)| *key == newest_key);
                newest.next()
            })
        })
    }
}

/// A key with a copy of its first 48 bytes. Most comparisons need only these, and do not follow the pointer to the
/// whole key. If the id of a run is a UUID, the keys of its journal have no more.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RecentKey {
    first: [u128; 3],
    pub(super) whole: Bytes,
}

impl From<Bytes> for RecentKey {
    fn from(whole: Bytes) -> Self {
        let mut first = [[0_u8; 16]; 3];
        let first_bytes = first.as_flattened_mut();
        let known = whole.len().min(first_bytes.len());
        first_bytes[..known].copy_from_slice(&whole[..known]);
        let first = first.map(u128::from_be_bytes);
        Self { first, whole }
    }
}

impl Borrow<[u8]> for RecentKey {
    fn borrow(&self) -> &[u8] {
        &self.whole
    }
}

/// A row of the database. Its key begins with group and generation.
type StoredRow = (Box<[u8]>, Box<[u8]>);

/// The rows of one group and generation in the database.
#[derive(Clone, Copy)]
pub(super) struct Stored<'a> {
    db: &'a DB,
    /// `None` stands for the present rows.
    snapshot: Option<&'a SnapshotWithThreadMode<'a, DB>>,
    group: GroupId,
    generation: u32,
}

impl<'a> Stored<'a> {
    pub(super) fn new(db: &'a DB, group: GroupId, generation: u32) -> Self {
        Self {
            db,
            snapshot: None,
            group,
            generation,
        }
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StorageFault> {
        let key = stored_key(self.group, self.generation, key);
        let found = match self.snapshot {
            Some(snapshot) => snapshot.get_pinned(key),
            None => self.db.get_pinned(key),
        };
        let found = found.map_err(|cause| StorageFault::reading("the state", cause))?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }

    /// Returns the first key of the same kind that is stored behind this one, or the end of the kind. `None` if there
    /// are many deleted rows before it.
    fn find_next_key(&self, key: &[u8]) -> Option<Vec<u8>> {
        let kind_end = vec![key.first()?.checked_add(1)?];
        let from = stored_key(self.group, self.generation, key);
        let mut options = ReadOptions::default();
        options.set_total_order_seek(true);
        options.set_iterate_upper_bound(stored_key(self.group, self.generation, &kind_end));
        options.set_max_skippable_internal_keys(DELETED_ROWS_MAX);
        let mode = IteratorMode::From(&from, Direction::Forward);
        match self.db.iterator_opt(mode, options).next() {
            Some(Ok((next, _))) => Some(next[8..].to_vec()),
            Some(Err(_)) => None,
            None => Some(kind_end),
        }
    }

    /// Merges stored rows with `from <= key < to` with the writes in `recent` and then
    /// those in `newest`. Returns at most `limit` rows.
    fn scan(
        &self,
        recent: &Recent,
        newest: Option<&Writes>,
        (from, to): (&[u8], &[u8]),
        limit: usize,
    ) -> Result<Vec<Row>, StorageFault> {
        if from >= to || limit == 0 {
            return Ok(Vec::new());
        }
        let mut writes = recent.merged_with(newest, (from, to)).peekable();
        let mut rows = Vec::new();
        for item in self.iterate(from, to, limit) {
            let (key, value) = item.map_err(|cause| StorageFault::reading("the state", cause))?;
            let key = Bytes::copy_from_slice(&key[8..]);
            while let Some((added, value)) = writes.next_if(|(added, _)| **added < key) {
                rows.extend(value.clone().map(|value| (added.clone(), value)));
            }
            match writes.next_if(|(k, _)| **k == key) {
                Some((_, newer)) => rows.extend(newer.clone().map(|newer| (key, newer))),
                None => rows.push((key, Bytes::from(value))),
            }
            if rows.len() >= limit {
                break;
            }
        }
        while rows.len() < limit
            && let Some((key, value)) = writes.next()
        {
            rows.extend(value.clone().map(|value| (key.clone(), value)));
        }
        rows.truncate(limit);
        Ok(rows)
    }

    /// Returns all rows of a range. The caller reads at most `limit` of them.
    fn iterate(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
    ) -> impl Iterator<Item = Result<StoredRow, rocksdb::Error>> {
        let low = stored_key(self.group, self.generation, from);
        let high = stored_key(self.group, self.generation, to);
        let mut options = ReadOptions::default();
        // A prefix filter covers one kind of rows. A scan over several kinds that used it
        // would skip files without the first kind.
        options.set_total_order_seek(low.get(..PREFIX_BYTES) != high.get(..PREFIX_BYTES));
        options.fill_cache(limit < LONG_SCAN_ROWS);
        options.set_iterate_lower_bound(low.clone());
        options.set_iterate_upper_bound(high);
        let mode = IteratorMode::From(&low, Direction::Forward);
        match self.snapshot {
            Some(snapshot) => snapshot.iterator_opt(mode, options),
            None => self.db.iterator_opt(mode, options),
        }
    }
}

/// The rows of one group while an entry is applied. Keys have no group and no generation.
pub struct Overlay<'a> {
    pub(super) stored: Stored<'a>,
    pub(super) recent: &'a Recent,
    /// Where the database has no rows.
    pub(super) gaps: &'a RefCell<KeyGaps>,
    pub(super) writes: Writes,
}

impl Overlay<'_> {
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StorageFault> {
        if let Some(value) = self.writes.get(key) {
            return Ok(value.clone());
        }
        if let Some(value) = self.recent.get(key) {
            return Ok(value.clone());
        }
        let mut gaps = self.gaps.borrow_mut();
        if gaps.contains(key) {
            return Ok(None);
        }
        let found = self.stored.get(key)?;
        if found.is_none()
            && gaps.count_miss(key)
            && let Some(end) = self.stored.find_next_key(key)
        {
            gaps.replace(key, end);
        }
        Ok(found)
    }

    pub fn put(&mut self, key: Bytes, value: Bytes) {
        self.writes.insert(key, Some(value));
    }

    /// Writes a row. Does nothing and returns the key if this entry has written or deleted the row before.
    pub fn put_first(&mut self, key: Bytes, value: impl FnOnce() -> Bytes) -> Option<Bytes> {
        match self.writes.entry(key) {
            Entry::Vacant(place) => {
                place.insert(Some(value()));
                None
            }
            Entry::Occupied(place) => Some(place.key().clone()),
        }
    }

    pub fn delete(&mut self, key: Bytes) {
        self.writes.insert(key, None);
    }

    /// Returns rows with `from <= key < to` in order, at most `limit`.
    pub fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StorageFault> {
        let (recent, newest) = (self.recent, Some(&self.writes));
        self.stored.scan(recent, newest, (from, to), limit)
    }
}

/// The rows of one group as of one applied entry.
///
/// It begins under the lock, and no entry is applied meanwhile. Once it has read many rows, it continues with a copy, so that
/// a long read delays no commit.
pub struct RowSnapshot<'a> {
    stored: Stored<'a>,
    source: RefCell<Source<'a>>,
    rows_until_copy: Cell<usize>,
    /// Gets the first damage that a read finds.
    damage: &'a watch::Sender<Option<StorageFault>>,
}

enum Source<'a> {
    Locked(RwLockReadGuard<'a, Recent>),
    Copied(Box<(Recent, SnapshotWithThreadMode<'a, DB>)>),
}

impl Source<'_> {
    fn recent(&self) -> &Recent {
        match self {
            Self::Locked(recent) => recent,
            Self::Copied(copy) => &copy.0,
        }
    }
}

impl<'a> RowSnapshot<'a> {
    pub(super) fn new(
        db: &'a DB,
        group: GroupId,
        recent: RwLockReadGuard<'a, Recent>,
        rows_under_lock: usize,
        damage: &'a watch::Sender<Option<StorageFault>>,
    ) -> Self {
        Self {
            stored: Stored::new(db, group, recent.pointer.generation),
            source: RefCell::new(Source::Locked(recent)),
            rows_until_copy: Cell::new(rows_under_lock),
            damage,
        }
    }

    /// The last applied log index, or 0 before the first entry.
    pub fn applied(&self) -> u64 {
        let last = self.source.borrow().recent().pointer.last;
        last.map_or(0, |id| id.index)
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StorageFault> {
        let found = self.read(|stored, recent| match recent.get(key) {
            Some(value) => Ok(value.clone()),
            None => stored.get(key),
        })?;
        self.count_work(found.iter());
        Ok(found)
    }

    /// Returns rows with `from <= key < to` in order, at most `limit`.
    pub fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StorageFault> {
        let rows = self.read(|stored, recent| stored.scan(recent, None, (from, to), limit))?;
        self.count_work(rows.iter().map(|(_, value)| value));
        Ok(rows)
    }

    /// Calls `each` with the key of every index row of this kind, in order. They are those of
    /// `Machine::take_index_changes`, and belong to these rows while the machine is rebuilt. Later they may lag behind.
    pub fn index_rows(&self, kind: u8, mut each: impl FnMut(&[u8])) -> Result<(), StorageFault> {
        let index = Stored {
            generation: index_generation(self.stored.generation),
            ..self.stored
        };
        for item in index.iterate(&[kind], &[kind + 1], usize::MAX) {
            let (key, _) = item.map_err(|cause| StorageFault::reading("the state", cause))?;
            each(&key[8..]);
        }
        Ok(())
    }

    fn read<T>(
        &self,
        read: impl FnOnce(Stored<'_>, &Recent) -> Result<T, StorageFault>,
    ) -> Result<T, StorageFault> {
        let source = self.source.borrow();
        let snapshot = match &*source {
            Source::Locked(_) => None,
            Source::Copied(copy) => Some(&copy.1),
        };
        let stored = Stored {
            snapshot,
            ..self.stored
        };
        read(stored, source.recent()).inspect_err(|fault| {
            if matches!(fault, StorageFault::Corrupt { .. }) {
                self.damage
                    .send_modify(|first| _ = first.get_or_insert_with(|| fault.clone()));
            }
        })
    }

    fn count_work<'v>(&self, values: impl Iterator<Item = &'v Bytes>) {
        let rows: usize = values.map(|value| 1 + value.len() / BYTES_PER_ROW).sum();
        let left = self.rows_until_copy.get().saturating_sub(rows.max(1));
        self.rows_until_copy.set(left);
        let mut source = self.source.borrow_mut();
        if left == 0
            && let Source::Locked(recent) = &*source
        {
            // The database gets only rows that are still among the recent ones, so both describe the same entry.
            let copy = (Recent::clone(recent), self.stored.db.snapshot());
            *source = Source::Copied(Box::new(copy));
        }
    }
}

/// The first key of one group and generation, and the first key after it.
pub(crate) fn key_range(group: GroupId, generation: u32) -> ([u8; 8], [u8; 8]) {
    (prefix(group, generation), prefix(group, generation + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_keys_sort_like_their_bytes_however_many_they_have_in_common() {
        let mut keys = vec![vec![], vec![8]];
        for in_common in [0, 1, 15, 16, 40, 47, 48, 60] {
            for end in [&b""[..], b"\0", b"\0\0", b"a\xff", b"b", b"\xff"] {
                keys.push([&vec![7; in_common][..], end].concat());
            }
        }
        keys.sort();
        let recent = keys
            .into_iter()
            .map(|key| RecentKey::from(Bytes::from(key)));
        assert!(recent.is_sorted());
    }
}
