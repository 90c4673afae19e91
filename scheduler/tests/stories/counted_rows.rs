//! `CountedRows`: rows that count how many of them are read and written.

use std::cell::Cell;

use holdfast_scheduler::rows::{Fault, Key, KeyRange, MemRows, ReadRows, Row, Rows};

pub struct Counts {
    pub reads: usize,
    pub writes: usize,
}

pub struct CountedRows<'a> {
    rows: &'a mut MemRows,
    reads: Cell<usize>,
    writes: usize,
}

impl<'a> CountedRows<'a> {
    pub fn new(rows: &'a mut MemRows) -> Self {
        Self {
            rows,
            reads: Cell::new(0),
            writes: 0,
        }
    }

    pub fn counts(&self) -> Counts {
        Counts {
            reads: self.reads(),
            writes: self.writes,
        }
    }

    pub fn reads(&self) -> usize {
        self.reads.get()
    }
}

impl ReadRows for CountedRows<'_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        self.reads.set(self.reads() + 1);
        self.rows.get(key)
    }

    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        self.rows.scan(range, &mut |key, row| {
            self.reads.set(self.reads() + 1);
            each(key, row)
        })
    }
}

impl Rows for CountedRows<'_> {
    fn put(&mut self, key: Key, row: Row) {
        self.writes += 1;
        self.rows.put(key, row);
    }

    fn delete(&mut self, key: Key) {
        self.writes += 1;
        self.rows.delete(key);
    }
}
