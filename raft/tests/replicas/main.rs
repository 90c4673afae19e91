//! Tests of replicas: their log and their state on disk, and clusters of them in one process.
//!
//! They are one program, because every further program would compile the generic code of openraft again.
#![expect(clippy::unwrap_used, reason = "tests")]

mod calls;
mod crash;
mod divergence;
mod durability;
mod failpoints;
mod faults;
mod groups;
mod leaders;
mod log_memory;
mod log_purges;
mod members;
mod membership;
mod options;
mod promises;
mod proposals;
mod reads;
mod recovery;
mod restores;
mod slow_nodes;
mod state;
mod suite;
#[path = "../support/mod.rs"]
mod support;
mod transfers;

use holdfast_raft::Profile;

/// With a lease that lasts long enough to append some entries without a quorum.
const LONG_LEASE: Profile = Profile::Custom {
    heartbeat_ms: 100,
    election_min_ms: 1_500,
    election_max_ms: 3_000,
};
