//! Estimates the space that ranges of rows take on the disk.

use crate::platform::rocksdb::{DB, Direction, IteratorMode, Range, ReadOptions};

/// A number that RocksDB reports.
pub(super) fn property(db: &DB, name: &str) -> u64 {
    db.property_int_value(name).ok().flatten().unwrap_or(0)
}

/// RocksDB does not know the keys in a blob file. So each range gets the same share of these files as of the tables.
pub(super) fn approximate_bytes(db: &DB, ranges: &[Range<'_>]) -> Vec<u64> {
    let mut sizes = db.get_approximate_sizes(ranges);
    let garbage_bytes = property(db, "rocksdb.live-blob-file-garbage-size");
    let blob_bytes = property(db, "rocksdb.live-blob-file-size").saturating_sub(garbage_bytes);
    if blob_bytes == 0 {
        return sizes;
    }
    let table_bytes = table_bytes_of_all_groups(db);
    for bytes in &mut sizes {
        // Tables are measured in whole blocks, and a single one can refer to many large rows.
        let share = u128::from(blob_bytes) * u128::from(*bytes + 1) / u128::from(table_bytes + 1);
        *bytes += u64::try_from(share).unwrap_or(blob_bytes).min(blob_bytes);
    }
    sizes
}

/// A range beyond the last pointer would also count the last block of each table, which no range of rows does.
fn table_bytes_of_all_groups(db: &DB) -> u64 {
    let mut options = ReadOptions::default();
    options.set_total_order_seek(true);
    let behind_groups = IteratorMode::From(&[0xff; 4], Direction::Reverse);
    let Some(Ok((last_pointer, _))) = db.iterator_opt(behind_groups, options).next() else {
        return 0;
    };
    db.get_approximate_sizes(&[Range::new(&[0; 4], &last_pointer)])
        .iter()
        .sum()
}
