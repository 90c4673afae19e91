//! Simulations of Holdfast that run in one thread and follow from a seed.
//!
//! These are the only modules of the harness that use the crates under test. `core_simulation`
//! applies random log entries to the core alone, and a seed keeps its meaning in every release.
//! `cluster_simulation` runs whole clusters, and a seed has a meaning only for one build.

pub mod cluster_simulation;
pub mod core_simulation;
