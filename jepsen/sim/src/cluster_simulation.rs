//! Simulates whole clusters in a single thread.
//!
//! Consensus, storage, leaders and the messages between nodes are the production code. Disks,
//! networks and clocks come from `holdfast_raft::platform::sim`. A seed gives the same trace in every
//! run of one build, and each seed needs its own process.
//!
//! `world` moves time and runs the phases of a seed. `plan` draws its configuration. These modules
//! need `--cfg holdfast_sim --cfg tokio_unstable`, which `make sim` sets. Every other build has just
//! the interface in this file.

use std::path::PathBuf;

pub use bug::Bug;

mod bug;
pub mod command;

#[cfg(holdfast_sim)]
mod checks;
#[cfg(holdfast_sim)]
mod clients;
#[cfg(holdfast_sim)]
mod disk_faults;
#[cfg(holdfast_sim)]
mod faults;
#[cfg(holdfast_sim)]
mod lasting_faults;
#[cfg(holdfast_sim)]
mod liveness;
#[cfg(holdfast_sim)]
mod node;
#[cfg(holdfast_sim)]
mod plan;
#[cfg(holdfast_sim)]
mod scenarios;
#[cfg(all(holdfast_sim, target_os = "linux"))]
mod system_clock;
#[cfg(holdfast_sim)]
mod workers;
#[cfg(holdfast_sim)]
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

const NOT_AVAILABLE: &str = "this program was built without simulated disks and networks; \
run `make sim`, which builds `jepsen-sim` with them";

/// What only a build with simulated disks and networks has.
#[derive(Debug, Clone, Copy)]
pub struct Simulator {
    scenarios: &'static [&'static str],
    /// Simulates one seed in this process. Returns an error for an unknown scenario, and for a trace
    /// that cannot be written.
    run_seed: fn(&SeedOptions) -> Result<SeedResult, String>,
}

#[cfg(holdfast_sim)]
const SIMULATOR: Option<Simulator> = Some(Simulator {
    scenarios: scenarios::NAMES,
    run_seed: world::run,
});
#[cfg(not(holdfast_sim))]
const SIMULATOR: Option<Simulator> = None;
