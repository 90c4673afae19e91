//! The state of each group: the rows that applying the log produces, written by one thread per group.
//!
//! Readers see everything that is applied. Rows and the pointer to the last applied entry
//! reach the disk in one batch, in log order.

#[cfg(not(holdfast_sim))]
mod blob_files;
#[cfg(not(holdfast_sim))]
mod checkpoint;
mod db;
#[cfg(not(holdfast_sim))]
mod detached;
mod effects;
mod group;
mod key_gaps;
#[cfg(not(holdfast_sim))]
mod options;
pub(crate) mod pointer;
mod restored;
mod rows;
mod sizes;
mod snapshot;
mod snapshot_part_list;
mod snapshot_part_reader;
mod snapshot_parts;
mod snapshot_staging;
#[cfg(not(holdfast_sim))]
mod space;
mod stopped;

#[cfg(not(holdfast_sim))]
pub(crate) use blob_files::BlobFile;
#[cfg(not(holdfast_sim))]
pub use checkpoint::{Checkpoint, CheckpointFile};
#[cfg(holdfast_sim)]
pub(crate) use db::durable_index;
pub use db::{DbStats, StateDb};
#[cfg(not(holdfast_sim))]
pub use detached::DetachedState;
pub use effects::{EffectBatch, Effects};
pub use group::{GroupState, ToApply};
pub(crate) use rows::key_range;
pub use rows::{Overlay, Row, RowSnapshot};
pub use snapshot::{Block, Blocks, KeptPart, PartEnd, Progress, SnapshotId, SnapshotMeta, Trailer};
pub(crate) use snapshot_part_reader::{PartReader, Piece, ReadParts};
pub use snapshot_parts::PartStaging;
pub use snapshot_staging::{SnapshotData, Staged, Staging};
#[cfg(not(holdfast_sim))]
pub(crate) use space::COMPACTION_BYTES_MAX;
