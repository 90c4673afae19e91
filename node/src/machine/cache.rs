//! A cache of decoded rows, because a busy run is read and written once per Advance.

use std::{collections::HashMap, hash::Hash, mem, sync::Arc};

use foldhash::fast::RandomState;

use holdfast_scheduler::{
    ids::RunId,
    rows::{Key, Row},
    values::run::Run,
};

/// The size of each half of a table. A run takes about 2 KiB.
const ROWS_MAX: usize = 8_192;

/// Rows of the kinds that are soon read again, except for runs that only wait or have ended.
///
/// A cached row equals the stored one, so a replica that has just started writes the same bytes as the others. Rows of
/// a command are written only after it has succeeded, so the cache needs no savepoints.
#[derive(Debug, Default)]
pub(super) struct Cache {
    /// Nearly every command looks for a run. Without other rows the table is so small that it stays in the processor's
    /// cache.
    runs: Table<RunId, Arc<Run>>,
    others: Table<Key, Row>,
}

#[expect(clippy::option_option, reason = "an absent row is not an unknown row")]
impl Cache {
    pub(super) fn accepts(key: &Key) -> bool {
        matches!(
            key,
            Key::Partition
                | Key::Run(_)
                | Key::Streams(_)
                | Key::Session(_)
                | Key::Limit(_)
                | Key::Workflow(_)
                | Key::Version(..)
                | Key::EndedRuns(..)
        )
    }

    /// Returns `None` if the row is not cached, and `Some(None)` if it is known that there is no such row.
    pub(super) fn get(&mut self, key: &Key) -> Option<Option<Row>> {
        match key {
            Key::Run(id) => self.runs.get(id).map(run_row),
            _ => self.others.get(key),
        }
    }

    /// Returns what was cached under this key.
    pub(super) fn remove(&mut self, key: &Key) -> Option<Option<Row>> {
        match key {
            Key::Run(id) => self.runs.remove(id).map(run_row),
            _ => self.others.remove(key),
        }
    }

    /// Returns what was cached under this key before.
    pub(super) fn put(&mut self, key: &Key, row: Option<&Row>) -> Option<Option<Row>> {
        match (key, row) {
            (Key::Run(id), Some(Row::Run(run))) => {
                let run = Some(Arc::clone(run));
                self.runs.put(id, run).map(run_row)
            }
            (Key::Run(id), None) => self.runs.put(id, None).map(run_row),
            (_, row) => self.others.put(key, row.cloned()),
        }
    }
}

fn run_row(run: Option<Arc<Run>>) -> Option<Row> {
    run.map(Row::Run)
}

/// Rows by their keys. When the new half is full, the rows in the old half are dropped.
#[derive(Debug)]
struct Table<K, V> {
    new: HashMap<K, Option<V>, RandomState>,
    old: HashMap<K, Option<V>, RandomState>,
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Self {
            new: HashMap::default(),
            old: HashMap::default(),
        }
    }
}

#[expect(clippy::option_option, reason = "as for `Cache`")]
impl<K: Clone + Eq + Hash, V: Clone> Table<K, V> {
    fn get(&mut self, key: &K) -> Option<Option<V>> {
        if let Some(row) = self.new.get(key) {
            return Some(row.clone());
        }
        let row = self.old.remove(key)?;
        self.put(key, row.clone());
        Some(row)
    }

    fn remove(&mut self, key: &K) -> Option<Option<V>> {
        self.new.remove(key).or_else(|| self.old.remove(key))
    }

    fn put(&mut self, key: &K, row: Option<V>) -> Option<Option<V>> {
        // Most rows were read just before.
        if let Some(cached) = self.new.get_mut(key) {
            return Some(mem::replace(cached, row));
        }
        if self.new.len() >= ROWS_MAX {
            self.old = mem::take(&mut self.new);
        }
        let older = self.old.remove(key);
        self.new.insert(key.clone(), row);
        older
    }
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::ids::SessionId;

    use super::*;

    #[test]
    fn a_removed_row_is_returned_once() {
        let mut cache = Cache::default();
        let key = Key::Session(SessionId(1));
        cache.put(&key, None);
        assert_eq!(cache.remove(&key), Some(None));
        assert_eq!(cache.remove(&key), None);
        assert_eq!(cache.get(&key), None);
    }

    #[test]
    fn a_full_cache_drops_the_older_half_only() {
        let mut cache = Cache::default();
        let key = |n: u64| Key::Session(SessionId(n));
        for n in 0..=ROWS_MAX as u64 {
            cache.put(&key(n), None);
        }
        assert!(cache.get(&key(0)).is_some());
        assert!(cache.others.new.len() + cache.others.old.len() <= 2 * ROWS_MAX);
    }
}
