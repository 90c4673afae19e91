//! Which partition has a run.
//!
//! Clients and nodes must agree on this, and stored data depends on it.

use twox_hash::XxHash3_64;

/// The part of a run ID before its first `~`. Runs with the same root are in the same partition.
pub fn root(run_id: &str) -> &str {
    run_id.split('~').next().unwrap_or_default()
}

/// The partition of a run, from 1 to `partitions`.
pub fn of_run(run_id: &str, partitions: u32) -> u32 {
    let remainder = XxHash3_64::oneshot(root(run_id).as_bytes()) % u64::from(partitions.max(1));
    u32::try_from(remainder).unwrap_or_default() + 1
}
