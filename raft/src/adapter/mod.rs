//! The only module that uses openraft: implements its storage and network, and runs the consensus of each group.
//!
//! No openraft type leaves this module, so that a new version of openraft changes nothing else.

pub(crate) mod acks;
pub(crate) mod codec;
pub(crate) mod consensus;
pub(crate) mod log_storage;
pub(crate) mod network;
mod pacing;
pub(crate) mod pulse;
#[cfg(holdfast_sim)]
pub(crate) mod runtime;
pub(crate) mod service;
pub(crate) mod settings;
#[cfg(holdfast_sim)]
mod sim_appends;
mod slow_votes;
pub(crate) mod snapshot_transfer;
pub(crate) mod stages;
pub(crate) mod state_machine;
pub(crate) mod types;
