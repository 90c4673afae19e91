//! The attempts at steps and undos: what they report, and what follows from it.

pub mod attempt_outcome;
pub mod complete_step;
pub mod emit;
pub mod failed_attempts;
pub mod late_report;
pub mod maps;
pub mod named_keys;
pub mod progress;
pub mod report;
pub mod retry_now;
pub mod save_value;
pub mod undos;
