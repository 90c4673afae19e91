//! Signals and answers, and the waits that take them.

pub mod answer_wait;
pub mod received_signals;
pub mod reopen_waits;
pub mod signal;
