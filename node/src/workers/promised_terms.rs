//! The lease terms that workers may still rely on after the settings have changed.
//!
//! A worker with a stream gets its term from each leader. A worker without one keeps the `lease_ms` of its registration,
//! so that is a part of its process ID.

use std::time::Duration;

const LEASE_MARK: &str = ":lease-";

/// The term that this node gave to workers before it restarted.
#[derive(Debug, Clone, Copy, Default)]
pub struct EarlierTerm {
    pub term: Duration,
    /// When the last lease with this term has ended, by the monotonic clock.
    pub until_ms: u64,
}

impl EarlierTerm {
    /// The term, as long as a worker may rely on it.
    pub(crate) fn at(self, mono_ms: u64) -> Option<Duration> {
        (mono_ms < self.until_ms).then_some(self.term)
    }
}

/// The process ID of a worker without a stream.
#[cfg(not(holdfast_sim))]
pub(crate) fn process_id(unique: &str, lease_ms: u64) -> String {
    format!("{unique}{LEASE_MARK}{lease_ms}")
}

/// How long a worker without a stream executes steps after a heartbeat.
pub(crate) fn lease_of(process: &str) -> Option<Duration> {
    let (_, lease_ms) = process.rsplit_once(LEASE_MARK)?;
    lease_ms.parse().ok().map(Duration::from_millis)
}

/// The term that a worker needs, whatever the nodes give to others now. `stop_margin` is that of the current elections.
pub(crate) fn term_of(
    process: &str,
    stop_margin: Duration,
    earlier: Option<Duration>,
) -> Option<Duration> {
    lease_of(process)
        .map(|lease| lease + stop_margin)
        .or(earlier)
}
