//! The RocksDB options of the state database.

use crate::error::StorageFault;
use crate::platform::rocksdb::{
    self, BlockBasedOptions, Cache, DBCompressionType, Options, SliceTransform, WriteBufferManager,
};

use super::db::PREFIX_BYTES;

/// The smallest cache of all groups. It has room for the filters and indexes of about ten million runs. Each start of a
/// run reads them, to learn that its id is free, unless it lies in one of the `KeyGaps`. With a smaller cache it would
/// read them from files.
const CACHE_BYTES_MIN: usize = 128 << 20;
/// What the cache gets for each core beyond the second. A small machine often has other programs, or several nodes.
const CACHE_BYTES_PER_CORE: usize = 256 << 20;
/// The cache takes at most this part of the memory. The system caches the files as well.
const MEMORY_PER_CACHE: u64 = 16;
/// The unflushed rows of all groups. After a kill, the next start applies at most this much again.
const MEMTABLES_BYTES_MAX: usize = 256 << 20;
/// Limits flushes and compactions, so that they do not slow down the syncs of the log.
const BYTES_PER_SECOND_AND_JOB: i64 = 48 << 20;

/// A file with this share of deletions is compacted soon, so that expired runs free their space even where nothing else
/// is written. Ordinary runs delete up to a fifth of what they write; their files must not be compacted one by one.
const DELETIONS_TO_COMPACT: f64 = 0.7;

/// How many files collect in level 0 before they are merged. A merge rewrites much of the other data: with RocksDB's
/// default of 4, compaction took more than twice the processor time under steady load. Readers have to look into more
/// files, but the filters skip most of them.
const LEVEL_ZERO_FILES: i32 = 8;
/// With more files in level 0, writes are slowed down, and with many more they stop. RocksDB's defaults of 20 and 36
/// are too small for a large snapshot: if there are deletions below it, all of its tables begin in level 0.
const LEVEL_ZERO_SLOWDOWN: i32 = 64;
const LEVEL_ZERO_STOP: i32 = 1_024;

/// Rows of this size are kept in blob files, which merges do not rewrite.
const BLOB_BYTES_MIN: u64 = 32 << 10;
/// As large as a table. A rewrite needs room for at least one file.
const BLOB_FILE_BYTES: u64 = 64 << 20;

/// More than any disk writes. While rows are loaded, there is no log whose syncs could become slow.
const LOADING_BYTES_PER_SECOND: i64 = 16 << 30;
/// Threads that merge the tables of loaded rows.
const LOADING_THREADS: u32 = 2;

/// What follows the size of the machine, or of the container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Sizes {
    cache_bytes: usize,
    /// Flushes and compactions at the same time.
    background_jobs: u8,
}

impl Sizes {
    fn of_this_machine() -> Self {
        let cores = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
        Self::of(cores, holdfast_proto::memory::available_bytes())
    }

    fn of(cores: usize, memory_bytes: Option<u64>) -> Self {
        let by_cores = CACHE_BYTES_MIN + cores.saturating_sub(2) * CACHE_BYTES_PER_CORE;
        let by_memory = memory_bytes.map_or(0, |bytes| bytes / MEMORY_PER_CACHE);
        let by_memory = usize::try_from(by_memory).unwrap_or(usize::MAX);
        Self {
            cache_bytes: by_cores.min(by_memory).max(CACHE_BYTES_MIN),
            background_jobs: u8::try_from(cores / 2).unwrap_or(u8::MAX).clamp(2, 16),
        }
    }
}

/// The format of a table, with the filters by which readers skip it.
fn table_options() -> BlockBasedOptions {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_bloom_filter(10.0, false);
    blocks.set_whole_key_filtering(true);
    blocks.set_partition_filters(true);
    blocks.set_index_type(rocksdb::BlockBasedIndexType::TwoLevelIndexSearch);
    blocks
}

/// Options of a table that is ingested from a received snapshot. It may be read for long
/// before it is compacted, so it needs filters too.
pub(super) fn ingested_table_options() -> Options {
    let mut options = Options::default();
    options.set_block_based_table_factory(&table_options());
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_prefix_extractor(SliceTransform::create_fixed_prefix(PREFIX_BYTES));
    options
}

/// A test reads back what RocksDB makes of these options.
fn options(sizes: Sizes) -> Options {
    let mut blocks = table_options();
    let cache = Cache::new_hyper_clock_cache(sizes.cache_bytes, 0);
    blocks.set_block_cache(&cache);
    blocks.set_cache_index_and_filter_blocks(true);
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_block_based_table_factory(&blocks);
    options.set_write_buffer_size(64 << 20);
    options.set_write_buffer_manager(&WriteBufferManager::new_write_buffer_manager(
        MEMTABLES_BYTES_MAX,
        false,
    ));
    options.set_max_write_buffer_number(4);
    options.set_level_compaction_dynamic_level_bytes(true);
    options.set_level_zero_file_num_compaction_trigger(LEVEL_ZERO_FILES);
    options.set_level_zero_slowdown_writes_trigger(LEVEL_ZERO_SLOWDOWN);
    options.set_level_zero_stop_writes_trigger(LEVEL_ZERO_STOP);
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_prefix_extractor(SliceTransform::create_fixed_prefix(PREFIX_BYTES));
    // About 12 bits per row. Then only about one in a hundred rows that do not exist is searched for, and the filter is
    // small enough for the processor's cache. Every read and every write looks there.
    options.set_memtable_prefix_bloom_ratio(0.005);
    options.set_memtable_whole_key_filtering(true);
    let bytes_per_second = BYTES_PER_SECOND_AND_JOB * i64::from(sizes.background_jobs);
    options.set_ratelimiter(bytes_per_second, 100_000, 10);
    options.set_bytes_per_sync(1 << 20);
    // Unlike the log's, these files are cheap to open again: only starts and snapshots delete ranges.
    options.set_max_open_files(512);
    options.set_keep_log_file_num(4);
    options.set_max_log_file_size(4 << 20);
    options.set_max_background_jobs(sizes.background_jobs.into());
    options.add_compact_on_deletion_collector_factory(0, 0, DELETIONS_TO_COMPACT);
    options.set_enable_blob_files(true);
    options.set_min_blob_size(BLOB_BYTES_MIN);
    options.set_blob_file_size(BLOB_FILE_BYTES);
    options.set_blob_compression_type(DBCompressionType::Lz4);
    options.set_blob_cache(&cache);
    options
}

/// The options, with threads that RocksDB shares among all databases of the process.
/// Flushes have their own, so that they never wait for a compaction.
pub(super) fn options_with_threads() -> Result<Options, StorageFault> {
    let mut env =
        rocksdb::Env::new().map_err(|cause| StorageFault::io("starting RocksDB", cause))?;
    let sizes = Sizes::of_this_machine();
    env.set_high_priority_background_threads(2);
    env.set_low_priority_background_threads(sizes.background_jobs.into());
    let mut options = options(sizes);
    options.set_env(&env);
    Ok(options)
}

/// Options for many rows that are added at once. Their tables are merged only at the end, because nothing reads them
/// before.
pub(super) fn loading_options() -> Result<Options, StorageFault> {
    let mut options = options_with_threads()?;
    options.set_disable_auto_compactions(true);
    options.set_max_subcompactions(LOADING_THREADS);
    options.set_ratelimiter(LOADING_BYTES_PER_SECOND, 100_000, 10);
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_and_the_background_jobs_follow_the_machine() {
        let sizes = |cores, memory_gib: u64| {
            let sizes = Sizes::of(cores, Some(memory_gib << 30));
            (sizes.cache_bytes >> 20, sizes.background_jobs)
        };
        assert_eq!(sizes(2, 24), (128, 2));
        assert_eq!(sizes(16, 64), (3_712, 8));
        assert_eq!(sizes(64, 1), (128, 16), "a small container on a large host");
    }
}
