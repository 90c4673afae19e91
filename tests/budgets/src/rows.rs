//! Applies a recording to rows in memory, and counts what the core reads, writes and keeps.

use std::cell::Cell;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use holdfast_codec::{keys, log, rows};
use holdfast_scheduler::{
    apply::{Applied, apply},
    ids::LogIndex,
    leader::{Input, LeaderCore, LeaseTimes},
    memory_indexes::MemoryIndexes,
    reply::Reply,
    rows::{Fault, Key, KeyRange, MemRows, ReadRows, Row, Rows},
    time::Timestamp,
};
use serde_json::{Value, json};
use stats_alloc::Region;

use crate::{ALLOCATOR, recording::Recording};

pub fn count(recording: &Recording) -> Result<Value> {
    let mut core = Core::default();
    for entry in &recording.warm_up {
        core.apply(entry)?;
    }
    core.rows.counts = Counts::default();
    for entry in &recording.load {
        core.apply(entry)?;
    }
    let counts = core.rows.counts;
    Ok(json!({
        "rows_read": counts.read.get(),
        "rows_written": counts.written,
        "row_bytes": counts.written_bytes,
    }))
}

/// Counts the memory that a node needs while this many runs are ready, apart from its caches of a fixed size.
pub fn weigh_backlog(recording: &Recording, runs: usize) -> Result<Value> {
    let mut core = Core::default();
    let mut leader = LeaderCore::new(LeaseTimes {
        term_ms: 5_000,
        election_lease_ms: 400,
    });
    let mut entries = recording.warm_up.iter().chain(&recording.load);
    while leader.view().ready_count() < runs {
        let entry = entries.next().context("the backlog has too few runs")?;
        let effects = core.apply(entry)?.effects;
        leader.handle_input(Input::Effects(effects), 0, Timestamp(0));
    }
    // The rows go first, because they share the IDs of runs with the indexes.
    drop(core.rows);
    let region = Region::new(ALLOCATOR);
    drop((core.indexes, leader));
    Ok(json!({ "memory_bytes": region.change().bytes_deallocated }))
}

#[derive(Default)]
pub struct Core {
    rows: CountedRows,
    indexes: MemoryIndexes,
    applied: u64,
}

impl Core {
    pub fn next_index(&self) -> LogIndex {
        LogIndex(self.applied + 1)
    }

    pub fn apply(&mut self, entry: &Bytes) -> Result<Applied> {
        let index = self.next_index();
        let entry = log::decode(entry.clone())?;
        let applied = apply(&mut self.rows, &mut self.indexes, index, &entry)?;
        self.applied += 1;
        // Refusals are cheap, so a broken load would look like an improvement.
        for reply in &applied.replies {
            let is_refused = matches!(reply, Reply::Rejected(_) | Reply::Quarantined);
            ensure!(!is_refused, "entry {index} is refused: {reply:?}");
        }
        Ok(applied)
    }
}

#[derive(Default)]
struct Counts {
    read: Cell<usize>,
    written: usize,
    written_bytes: usize,
}

#[derive(Default)]
struct CountedRows {
    rows: MemRows,
    counts: Counts,
}

impl CountedRows {
    fn count_read(&self) {
        self.counts.read.update(|read| read + 1);
    }
}

impl ReadRows for CountedRows {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        self.count_read();
        self.rows.get(key)
    }

    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        self.count_read(); // a scan that finds nothing still needs a seek
        self.rows.scan(range, &mut |key, row| {
            self.count_read();
            each(key, row)
        })
    }
}

impl Rows for CountedRows {
    fn put(&mut self, key: Key, row: Row) {
        self.counts.written += 1;
        self.counts.written_bytes += keys::encode(&key).len() + rows::encode(&row).len();
        self.rows.put(key, row);
    }

    fn delete(&mut self, key: Key) {
        self.counts.written += 1;
        self.counts.written_bytes += keys::encode(&key).len();
        self.rows.delete(key);
    }
}
