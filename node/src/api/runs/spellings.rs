//! Gives a repeated signal or output the bytes that it had first, if its JSON has the same meaning.

use tonic::Status;

use holdfast_codec::wire::spellings;
use holdfast_scheduler::entry::{CompleteStep, Signal, Start};

use crate::{
    api::{Api, status},
    machine::SnapshotRows,
    partitions::Partition,
};

impl Api {
    /// The core compares bytes, so this comes before the command is proposed. A node that is behind may
    /// not find the first signal. The leader does when the call reaches it.
    pub(in crate::api) fn use_first_spelling(
        &self,
        partition: &Partition,
        signal: &mut Signal,
    ) -> Result<(), Status> {
        let used = partition
            .replica
            .look(|rows| spellings::use_first_spelling(&SnapshotRows(rows), signal));
        used.map_err(|fault| status::fault(&fault))
    }

    /// As `use_first_spelling`, for the signal that a start sends.
    pub(in crate::api) fn use_first_spelling_in(
        &self,
        partition: &Partition,
        start: &mut Start,
    ) -> Result<(), Status> {
        if start.signal.is_none() {
            return Ok(()); // nearly all starts, which then need not wait for the rows
        }
        let used = partition
            .replica
            .look(|rows| spellings::use_first_spelling_in(&SnapshotRows(rows), start));
        used.map_err(|fault| status::fault(&fault))
    }

    /// As `use_first_spelling`, for the output that a person states for a step.
    pub(in crate::api) fn use_first_output(
        &self,
        partition: &Partition,
        completion: &mut CompleteStep,
    ) -> Result<(), Status> {
        let used = partition
            .replica
            .look(|rows| spellings::use_first_output(&SnapshotRows(rows), completion));
        used.map_err(|fault| status::fault(&fault))
    }
}
