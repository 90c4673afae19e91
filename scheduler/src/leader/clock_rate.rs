//! How long the leader waits before it ends a lease, given that its clock may run faster than that of the worker.

use crate::{bounds, time::Millis};

/// The monotonic clock of a leader may advance by this many milliseconds in a second of a worker.
pub const RATE_MAX_PERMILLE: u64 = 1_100;
/// A worker has stopped its steps this long before its lease term ends, even if a deposed leader has renewed the term.
pub const TERM_MARGIN_MS: u64 = 500;
/// A guest whose attempt ignores its timeout exits this long before the lease ends.
const TIMEOUT_MARGIN_MS: u64 = 1_000;

/// How long a session may be silent.
pub(super) fn session_wait_ms(term_ms: u64) -> u64 {
    wait_ms(term_ms, TERM_MARGIN_MS)
}

/// How long an attempt with this timeout keeps its lease.
pub(super) fn attempt_wait_ms(timeout: Millis) -> u64 {
    let lease_ms = timeout.0.saturating_add(bounds::LEASE_AFTER_TIMEOUT.0);
    wait_ms(lease_ms, TIMEOUT_MARGIN_MS)
}

/// The margin makes up for a fast clock only if the lease is short. Otherwise the leader waits longer.
fn wait_ms(lease_ms: u64, margin_ms: u64) -> u64 {
    let working_ms = lease_ms.saturating_sub(margin_ms);
    let on_fast_clock_ms = working_ms.saturating_mul(RATE_MAX_PERMILLE).div_ceil(1_000);
    lease_ms.max(on_fast_clock_ms)
}
