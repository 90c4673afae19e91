//! Lists, checks and rewrites the blob files, in which the state keeps its large rows.
//!
//! A merge of tables only counts the rows that it drops as *garbage* of their blob files. RocksDB deletes a file that has
//! nothing else. Any other file has to be rewritten, which RocksDB can only do from the oldest one on.
//!
//! Everything here is blocking.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use super::db::StateDb;
use crate::error::StorageFault;
use crate::platform::fs;
use crate::platform::rocksdb::{BottommostLevelCompaction, CompactOptions, LiveFile};

/// The header and the footer of a blob file.
const FRAME_BYTES: u64 = 30 + 32;
const REWRITING: &str = "rewriting the blob files of the state";

#[derive(Debug)]
pub(crate) struct BlobFile {
    /// Newer files have larger numbers.
    pub(crate) number: u64,
    pub(crate) live_bytes: u64,
    pub(crate) garbage_bytes: u64,
    /// The names of the tables that refer to this file, and to no older one.
    pub(crate) tables: Vec<String>,
}

impl BlobFile {
    /// Parses `blob_file_number: 9 … total_blob_bytes: 80 … linked_ssts: { 8 } … garbage_blob_bytes: 40`. The bindings of
    /// RocksDB have no other list of blob files.
    fn parse(line: &str) -> Option<Self> {
        let after = |name: &'static str| {
            let words = line.split_whitespace();
            words.skip_while(move |word| *word != name).skip(1)
        };
        let number = |name| after(name).next()?.parse::<u64>().ok();
        let garbage_bytes = number("garbage_blob_bytes:")?;
        let tables = after("{").take_while(|word| *word != "}");
        Some(Self {
            number: number("blob_file_number:")?,
            live_bytes: number("total_blob_bytes:")?.checked_sub(garbage_bytes)?,
            garbage_bytes,
            tables: tables.map(|table| format!("/{table:0>6}.sst")).collect(),
        })
    }
}

impl StateDb {
    pub(crate) fn has_blob_files(&self) -> bool {
        self.property("rocksdb.num-blob-files") > 0
    }

    pub(crate) fn blob_garbage_bytes(&self) -> u64 {
        self.property("rocksdb.live-blob-file-garbage-size")
    }

    /// The oldest file comes first.
    pub(crate) fn blob_files(&self) -> Result<Vec<BlobFile>, StorageFault> {
        const LISTING: &str = "listing the blob files of the state";
        let text = self.rocks.property_value("rocksdb.sstables");
        let text = text.map_err(|cause| StorageFault::io(LISTING, cause))?;
        let lines = text.iter().flat_map(|text| text.lines());
        let files = lines
            .skip_while(|line| !line.starts_with("--- blob files"))
            .skip(1);
        let unknown = |line| StorageFault::io(LISTING, format!("unknown format: {line}"));
        files
            .map(|line| BlobFile::parse(line).ok_or_else(|| unknown(line)))
            .collect()
    }

    /// Fails if a blob file is missing or truncated. RocksDB itself would notice that only when it reads one of its rows.
    pub(super) fn verify_blob_files(&self) -> Result<(), StorageFault> {
        for file in self.blob_files()? {
            let path = self.rocks.path().join(format!("{:06}.blob", file.number));
            let bytes = FRAME_BYTES + file.live_bytes + file.garbage_bytes;
            let damage = match fs::metadata(&path) {
                Ok(found) if found.len() == bytes => continue,
                Ok(found) => format!("it has {} bytes instead of {bytes}", found.len()),
                Err(cause) if cause.kind() == ErrorKind::NotFound => "it is missing".to_owned(),
                Err(cause) => return Err(StorageFault::opening(&path, cause.to_string())),
            };
            // A merge may have deleted the file meanwhile.
            if self
                .blob_files()?
                .iter()
                .any(|live| live.number == file.number)
            {
                return Err(StorageFault::corrupt(path.display().to_string(), damage));
            }
        }
        Ok(())
    }

    /// Copies the live rows of the files up to the number `last` to new files. Some of the old files can remain if other
    /// merges run at the same time, but it fails if all of them do.
    pub(crate) fn rewrite_blob_files(&self, last: u64) -> Result<(), StorageFault> {
        let mut files = self.blob_files()?;
        files.retain(|file| file.number <= last);
        let rewritten = self.merge_tables_of(&files, last);
        self.set_options(&[("enable_blob_garbage_collection", "false")])?;
        rewritten?;
        // A compaction reports no errors.
        let left = self
            .blob_files()?
            .partition_point(|file| file.number <= last);
        if left > 0 && left >= files.len() {
            return Err(StorageFault::io(
                REWRITING,
                "no file was replaced; see state/LOG",
            ));
        }
        Ok(())
    }

    /// Leaves out the other tables, because a large state may have only a few large rows.
    fn merge_tables_of(&self, files: &[BlobFile], last: u64) -> Result<(), StorageFault> {
        let names: BTreeSet<&String> = files.iter().flat_map(|file| &file.tables).collect();
        let tables = self.rocks.live_files();
        let mut tables = tables.map_err(|cause| StorageFault::io(REWRITING, cause))?;
        tables.sort_by(|one, other| one.start_key.cmp(&other.start_key));
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        for neighbours in tables.split(|table| !names.contains(&table.name)) {
            if let Some((start, end)) = key_range(neighbours)
                && self.collect_garbage_up_to(last)?
            {
                self.rocks
                    .compact_range_opt(Some(start), Some(end), &options);
            }
        }
        Ok(())
    }

    /// Lets merges copy the rows of the files up to the number `last`. Returns whether there are such files.
    #[expect(clippy::cast_precision_loss, reason = "numbers of files")]
    fn collect_garbage_up_to(&self, last: u64) -> Result<bool, StorageFault> {
        let files = self.blob_files()?;
        let count = files.partition_point(|file| file.number <= last);
        if count == 0 {
            return Ok(false);
        }
        // RocksDB takes a share of all files, and rounds their number down.
        let share = ((count as f64 + 0.5) / files.len() as f64).min(1.0);
        self.set_options(&[
            ("enable_blob_garbage_collection", "true"),
            ("blob_garbage_collection_age_cutoff", &share.to_string()),
        ])?;
        Ok(true)
    }

    fn set_options(&self, options: &[(&str, &str)]) -> Result<(), StorageFault> {
        let changed = self.rocks.set_options(options);
        changed.map_err(|cause| StorageFault::io(REWRITING, cause))
    }
}

/// The first and the last key of these tables.
fn key_range(tables: &[LiveFile]) -> Option<(&[u8], &[u8])> {
    let starts = tables.iter().filter_map(|table| table.start_key.as_deref());
    let ends = tables.iter().filter_map(|table| table.end_key.as_deref());
    starts.min().zip(ends.max())
}
