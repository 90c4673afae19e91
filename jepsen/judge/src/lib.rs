//! The judge: generates programs and histories, plays them in a test cluster, and checks laws of effects.
//!
//! No law predicts a result. They compare a [bank](bank) with the receipts of the programs, and with what Holdfast reports.
//! `docs/internals/generated-programs.md` describes the laws and their exceptions.

mod bank;
pub mod campaign;
pub mod case;
mod evidence;
pub mod generator;
mod interpreter;
mod job_type;
pub mod laws;
mod operator;
mod play;
pub mod shrink;
pub mod theatre;
