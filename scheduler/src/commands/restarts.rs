//! New generations of finished runs, and what stays of the earlier ones.

pub mod earlier_failures;
pub mod earlier_generation;
pub mod restart_run;
