//! Refuses reads that have to include a log entry which a restore or a recovery has lost.

use tonic::Status;

use holdfast_proto::codes;
use holdfast_raft::Freshness;
use holdfast_scheduler::{ids::LogIndex, rows::TypedRows};

use super::status;
use crate::{machine::SnapshotRows, partitions::Partition};

/// Waits until this replica has applied an entry. The log skips the indexes of lost entries, so a later index alone does
/// not prove that.
pub(super) async fn wait_for_entry(partition: &Partition, index: u64) -> Result<(), Status> {
    let reached = partition
        .replica
        .wait_until_fresh(Freshness::AtLeast(index));
    reached.await.map_err(|error| status::read(&error))?;
    let (row, applied) = partition
        .replica
        .look(|rows| (SnapshotRows(rows).partition(), rows.applied()));
    let row = row.map_err(|fault| status::fault(&fault))?;
    if !row.is_some_and(|row| row.has_lost(LogIndex(index), LogIndex(applied))) {
        return Ok(());
    }
    let message = format!(
        "a restore or a recovery has lost entry {index} of partition {}; read without `at_least`, and repeat the changes that are missing",
        partition.number
    );
    Err(status::with_code(codes::POSITION_GONE, message))
}
