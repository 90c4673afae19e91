//! Simulates whole clusters in a single thread.
//!
//! Consensus, storage, leaders and the messages between nodes are the production code. Disks,
//! networks and clocks come from `holdfast_raft::platform::sim`. A seed gives the same trace in every
//! run of one build, and each seed needs its own process.
//!
//! `world` moves time and runs the phases of a seed. `plan` draws its configuration. These modules
//! need `--cfg holdfast_sim --cfg tokio_unstable` and the feature `sim-cluster`, which only
//! `make sim` sets. Every other build has just the interface in this file.

use std::path::PathBuf;

pub use bug::Bug;

mod bug;
pub mod command;

#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod checks;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod clients;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod disk_faults;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod faults;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod lasting_faults;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod liveness;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod node;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod plan;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod scenarios;
#[cfg(all(feature = "sim-cluster", holdfast_sim, target_os = "linux"))]
mod system_clock;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod workers;
#[cfg(all(feature = "sim-cluster", holdfast_sim))]
mod world;

#[derive(Debug, Clone)]
pub struct SeedOptions {
    pub seed: u64,
    /// A scenario in place of the random faults.
    pub scenario: Option<String>,
    pub bug: Option<Bug>,
    /// Where the trace is written; `-` is standard output.
    pub trace: Option<PathBuf>,
}

#[derive(Debug, Clone, Default)]
pub struct SeedResult {
    pub violations: Vec<String>,
    /// A description of what the seed has drawn.
    pub plan: String,
    pub simulated_ms: u64,
    /// Applied entries, on all replicas together.
    pub applied: u64,
    /// Requests that were acknowledged.
    pub acknowledged: u64,
    /// Requests without an answer in time.
    pub unknown: u64,
    /// Runs that ended.
    pub finished: u64,
    /// Terms that had a leader.
    pub leaders: u64,
    /// Processes that were ended.
    pub ends: u64,
    /// Snapshots that were installed.
    pub installed: u64,
    /// Nodes that found damage on their disk and never started again.
    pub out: u64,
    pub judged: Judged,
}

/// How many cases each check for liveness has judged.
#[derive(Debug, Clone, Copy, Default)]
pub struct Judged {
    /// L1: groups that had to have a leader.
    pub leaders: u64,
    /// L2: runs that had to end.
    pub runs: u64,
    /// L3: starts that had to be acknowledged quickly.
    pub starts: u64,
    /// L6: requests that had to be answered.
    pub requests: u64,
}

pub const NOT_AVAILABLE: &str = "this program was built without simulated disks and networks; \
run `make sim`, which builds `jepsen-sim` with them";

pub fn scenarios() -> &'static [&'static str] {
    #[cfg(all(feature = "sim-cluster", holdfast_sim))]
    return scenarios::NAMES;
    #[cfg(not(all(feature = "sim-cluster", holdfast_sim)))]
    return &[];
}

/// Simulates one seed in this process.
///
/// Returns an error for an unknown scenario, for a trace that cannot be written, and in a
/// program that was not built for this.
pub fn run(options: &SeedOptions) -> Result<SeedResult, String> {
    #[cfg(all(feature = "sim-cluster", holdfast_sim))]
    return world::run(options);
    #[cfg(not(all(feature = "sim-cluster", holdfast_sim)))]
    {
        let SeedOptions { .. } = options;
        Err(NOT_AVAILABLE.to_owned())
    }
}
