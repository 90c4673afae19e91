//! What a node tells operators besides metrics: its log, trace spans and recent trouble.

#[cfg(not(holdfast_sim))]
pub mod logs;
pub(crate) mod problem_log;
#[cfg(not(holdfast_sim))]
pub mod recent_log;
#[cfg(not(holdfast_sim))]
pub(crate) mod recent_trouble;
pub mod redact;
#[cfg(not(holdfast_sim))]
pub mod spans;
