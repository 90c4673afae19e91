//! Rows in memory that record all writes, and that can panic at a chosen read.
//!
//! The panic is always inside the savepoint of a command, never in the writes that make the command
//! count. To find out which reads those are, the command is first applied to a copy.

use std::{cell::Cell, panic::resume_unwind};

use holdfast_scheduler::rows::{Fault, Key, KeyRange, MemRows, ReadRows, Row, Rows};

#[derive(Debug, Clone)]
pub struct Write {
    pub key: Key,
    pub before: Option<Row>,
    pub after: Option<Row>,
}

#[derive(Debug, Clone, Default)]
pub struct RecordingRows {
    rows: MemRows,
    writes: Vec<Write>,
    reads: Cell<u32>,
    /// How many reads came before the first write, and so belong to the first savepoint.
    reads_before_first_write: Option<u32>,
    /// How many more reads succeed before one panics.
    reads_until_panic: Cell<Option<u32>>,
}

impl RecordingRows {
    pub fn rows(&self) -> &MemRows {
        &self.rows
    }

    /// Keeps only what a snapshot has.
    pub fn restart(&mut self) {
        self.rows = self.rows.snapshot();
    }

    /// Forgets the writes and reads of the last entry.
    pub fn begin_entry(&mut self) {
        self.writes.clear();
        self.reads.set(0);
        self.reads_before_first_write = None;
        self.reads_until_panic.set(None);
    }

    /// What the entry has written, in order.
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// The number of reads that the only command of the entry made inside its savepoint.
    pub fn reads_in_savepoint(&self) -> u32 {
        let reads = self.reads_before_first_write.unwrap_or(self.reads.get());
        reads.saturating_sub(1) // the first read of an entry is the row of the group
    }

    /// Lets the entry panic at one of the reads in its savepoint, numbered from 0.
    pub fn panic_at_read(&self, number: u32) {
        self.reads_until_panic.set(Some(number + 1));
    }

    fn count_read(&self) {
        self.reads.set(self.reads.get() + 1);
        match self.reads_until_panic.get() {
            Some(0) => {
                self.reads_until_panic.set(None);
                resume_unwind(Box::new("injected panic")); // a panic that prints nothing
            }
            Some(left) => self.reads_until_panic.set(Some(left - 1)),
            None => {}
        }
    }

    fn write(&mut self, key: Key, after: Option<Row>) {
        if self.reads_before_first_write.is_none() && key != Key::Partition {
            self.reads_before_first_write = Some(self.reads.get());
        }
        let before = self.rows.get(&key).ok().flatten();
        match after.clone() {
            Some(row) => self.rows.put(key.clone(), row),
            None => self.rows.delete(key.clone()),
        }
        self.writes.push(Write { key, before, after });
    }
}

impl ReadRows for RecordingRows {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        self.count_read();
        self.rows.get(key)
    }
    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        self.count_read();
        self.rows.scan(range, each)
    }
}

impl Rows for RecordingRows {
    fn put(&mut self, key: Key, row: Row) {
        self.write(key, Some(row));
    }
    fn delete(&mut self, key: Key) {
        self.write(key, None);
    }
}
