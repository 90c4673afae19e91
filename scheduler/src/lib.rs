//! The replicated core of Holdfast: what each command does to a run, and what the leader does next.
//!
//! Everywhere in Holdfast, "the core" is this crate. The type `Core` in `raft` is something else: it
//! runs the consensus of a partition.
//!
//! The core does no IO and reads no clock: rows and times are arguments. Start reading at `apply`,
//! which runs one function of `commands` for each command of a log entry. A command loads rows,
//! lets `values` decide, and stores rows. `index_rows` and `memory_indexes` follow from the runs
//! that changed. `leader` chooses the worker for each piece of work, and `commands::leases::grant_lease`
//! grants the lease. `values::retry_policy` decides whether a failed attempt is retried, and
//! `commands::runs::fire_due` continues what has waited for a time. `levels` says which texts are stored
//! and therefore must not change.

pub mod apply;
pub mod apply_context;
pub mod audit_log;
pub mod bounds;
pub mod command_table;
pub mod commands;
pub mod effect;
pub mod entry;
pub mod error_report;
pub mod explain;
pub mod ids;
pub mod index_rows;
pub mod invariants;
pub mod journal;
pub mod large_payload;
pub mod leader;
pub mod levels;
pub mod limit_families;
mod losses;
pub mod memory_indexes;
pub mod packed_work;
mod pending_rows;
pub mod recovery;
pub mod relay;
pub mod repeated_payload;
pub mod reply;
pub mod rows;
pub mod schedules;
pub mod serial_queue;
pub mod steps;
#[cfg(test)]
mod test_dice;
pub mod time;
pub mod trouble;
pub mod values;
pub mod views;

pub use holdfast_formats::{collected, details};
use holdfast_formats::{partition, shell};
