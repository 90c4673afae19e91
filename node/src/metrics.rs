//! The metrics of a node: their catalogue, what counts or measures them, and their text for `/metrics`.
//!
//! The names of metrics start with `holdfast_` and end in their unit. Run ids, inputs and outputs are never labels.

#[cfg(not(holdfast_sim))]
pub mod catalogue;
#[cfg(not(holdfast_sim))]
pub mod counters;
#[cfg(not(holdfast_sim))]
pub mod durations;
#[cfg(not(holdfast_sim))]
pub mod gauges;
pub mod labels;
#[cfg(not(holdfast_sim))]
mod process;
#[cfg(not(holdfast_sim))]
pub mod recorder;
pub mod run_metrics;
#[cfg(not(holdfast_sim))]
pub(crate) mod sync_times;
