//! The metrics of a node: their catalogue, what counts or measures them, and their text for `/metrics`.

#[cfg(not(holdfast_sim))]
pub mod counters;
#[cfg(not(holdfast_sim))]
pub mod gauges;
pub mod labels;
pub mod run_metrics;
