//! What the calls of clients share: how repeats are recognized, large payloads, and replies with a status.

pub mod idempotency;
pub mod run_status;
pub mod store_part;
