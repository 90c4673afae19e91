//! How much memory a worker has left: in its container or machine, and in its guest.

use std::sync::atomic::{AtomicU64, Ordering};

/// What the heap of the guest can still take, if it has a limit of its own, as in Node.js.
pub(crate) static FREE_IN_GUEST_BYTES: AtomicU64 = AtomicU64::new(UNLIMITED);

const UNLIMITED: u64 = 1 << 62;

/// Returns `None` on other systems than Linux, unless the guest has a limit.
pub(super) fn available_bytes() -> Option<u64> {
    let in_guest =
        Some(FREE_IN_GUEST_BYTES.load(Ordering::Relaxed)).filter(|bytes| *bytes < UNLIMITED);
    let in_system = holdfast_proto::memory::available_bytes();
    in_guest.into_iter().chain(in_system).min()
}
