//! What a node tells operators besides metrics: its log, trace spans and recent trouble.

pub(crate) mod problem_log;
pub mod redact;
#[cfg(not(holdfast_sim))]
pub mod spans;
