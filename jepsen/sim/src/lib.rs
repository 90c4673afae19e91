//! Simulations of Holdfast that run in one thread and follow from a seed.
//!
//! Unlike the harness in `jepsen`, they use the crates under test. `core_simulation` applies random
//! log entries to the core alone, and a seed keeps its meaning in every release.
//! `cluster_simulation` runs whole clusters, and a seed has a meaning only for one build.

pub mod cluster_simulation;
pub mod core_simulation;
// The simulated machine of `raft` makes its choices with the same code. A build for the core alone leaves out `raft`.
#[path = "../../../raft/src/dice.rs"]
pub mod dice;
#[path = "../../src/terminal.rs"]
mod terminal;
