//! What has recently gone wrong in this process.
//!
//! Alerts find this in the changes of metrics, and the status here.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use holdfast_proto::{stderr, v1};
use parking_lot::Mutex;

use crate::metrics::sync_times::{Bucket, p99_ms, sync_buckets};

const SYNC_PERIOD: Duration = Duration::from_mins(5);

/// Such a client connects again every ten minutes.
pub(crate) static EXPIRING_CLIENT: Event = Event::reported_for(Duration::from_mins(30));
static DROPPED_LINES: Event = Event::reported_for(Duration::from_mins(10));
static SYNC_P99_MS: AtomicU32 = AtomicU32::new(0);

pub(crate) struct Event {
    reported_for: Duration,
    last_at: Mutex<Option<Instant>>,
}

impl Event {
    const fn reported_for(reported_for: Duration) -> Self {
        Self {
            reported_for,
            last_at: Mutex::new(None),
        }
    }

    pub(crate) fn note(&self) {
        *self.last_at.lock() = Some(Instant::now());
    }

    fn is_recent(&self) -> bool {
        self.last_at
            .lock()
            .is_some_and(|at| at.elapsed() < self.reported_for)
    }
}

pub(crate) fn add_to(node: &mut v1::NodeInfo) {
    node.has_expiring_client = EXPIRING_CLIENT.is_recent();
    node.drops_log_lines = DROPPED_LINES.is_recent();
    node.recent_fsync_p99_ms = SYNC_P99_MS.load(Ordering::Relaxed);
}

/// The counts at the last sample.
pub(crate) struct Sampler {
    dropped_lines: u64,
    syncs: Vec<Bucket>,
    syncs_at: Instant,
}

impl Sampler {
    pub(crate) fn new() -> Self {
        Self {
            dropped_lines: 0,
            syncs: Vec::new(),
            syncs_at: Instant::now(),
        }
    }

    pub(crate) fn sample(&mut self) {
        let lines = stderr::dropped_lines() - self.dropped_lines;
        if lines > 0 {
            self.dropped_lines += lines;
            DROPPED_LINES.note();
            tracing::warn!(
                lines,
                "log lines were dropped, because standard error did not take them"
            );
        }
        if self.syncs_at.elapsed() >= SYNC_PERIOD {
            let earlier = std::mem::replace(&mut self.syncs, sync_buckets());
            self.syncs_at = Instant::now();
            SYNC_P99_MS.store(p99_ms(&since(&earlier, &self.syncs)), Ordering::Relaxed);
        }
    }
}

fn since(earlier: &[Bucket], now: &[Bucket]) -> Vec<Bucket> {
    let mut buckets = now.to_vec();
    for ((_, count), (_, before)) in buckets.iter_mut().zip(earlier) {
        *count -= before;
    }
    buckets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_time_of_quick_syncs_does_not_hide_the_slow_ones_of_the_last_period() {
        let earlier = [(0.001, 90_000.0), (0.25, 90_000.0)];
        let now = [(0.001, 90_100.0), (0.25, 90_200.0)];
        assert_eq!(p99_ms(&now), 1);
        assert_eq!(p99_ms(&since(&earlier, &now)), 250);
    }
}
