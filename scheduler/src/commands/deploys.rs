//! Which version of a workflow a run has, and where a run goes whose journal does not fit its code.

pub mod builds;
pub mod deploy;
pub mod diverged_runs;
pub mod move_run;
pub mod pause_workflow;
pub mod ramp_version;
pub mod retire_version;
pub mod upgrade_at_fold;
