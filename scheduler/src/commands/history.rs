//! Commands for looking back: the durations of workflows, and what people have said about their errors.

pub mod mark_cause;
pub mod record_durations;
