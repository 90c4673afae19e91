//! The leases of each partition: how long they last, and when the steps under them have to be over.
//!
//! Times are counted from the sending of the last echoed heartbeat, on the monotonic clock of this process. The node
//! counts from its arrival, which is later, so a lease never ends earlier than this worker expects.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::Instant};

/// An attempt that does not stop when it is cancelled is aborted after this time.
pub(crate) const STOP_GRACE: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy)]
pub(super) struct LeaseTime {
    /// When the last step has to be over.
    pub(super) stop_at: Instant,
    /// When the leases end.
    pub(super) ends_at: Instant,
}

/// The lease times of all partitions. A partition has none before its first heartbeat.
#[derive(Clone)]
pub(crate) struct LeaseTimes(Arc<Vec<watch::Sender<Option<LeaseTime>>>>);

/// The current lease time of one partition.
pub(crate) struct LeaseWatch {
    times: LeaseTimes,
    partition: u32,
}

impl LeaseTimes {
    pub(crate) fn new(partitions: u32) -> Self {
        let none = |_| watch::Sender::new(None);
        Self(Arc::new((0..partitions).map(none).collect()))
    }

    /// Renews the leases after an echoed heartbeat. `margin` is the time before their end at which steps have to be
    /// over.
    pub(crate) fn renew(
        &self,
        partition: u32,
        heartbeat_sent_at: Instant,
        term: Duration,
        margin: Duration,
    ) {
        let time = LeaseTime {
            stop_at: heartbeat_sent_at + term.saturating_sub(margin),
            ends_at: heartbeat_sent_at + term,
        };
        self.of(partition).send_replace(Some(time));
    }

    #[cfg(feature = "testing")]
    pub(super) fn forget_all(&self) {
        for time in self.0.iter() {
            time.send_replace(None);
        }
    }

    fn of(&self, partition: u32) -> &watch::Sender<Option<LeaseTime>> {
        &self.0[partition as usize - 1]
    }

    pub(super) fn subscribe(&self, partition: u32) -> watch::Receiver<Option<LeaseTime>> {
        self.of(partition).subscribe()
    }

    pub(crate) fn watch(&self, partition: u32) -> LeaseWatch {
        let times = self.clone();
        LeaseWatch { times, partition }
    }
}

impl LeaseWatch {
    /// How long an attempt may continue to work.
    pub(crate) fn remaining(&self, now: std::time::Instant) -> Duration {
        let time = *self.times.of(self.partition).borrow();
        time.map_or(Duration::MAX, |time| {
            time.stop_at.into_std().saturating_duration_since(now)
        })
    }

    /// Whether the leases have ended, so that no attempt runs under them.
    pub(super) fn has_ended(&self) -> bool {
        let time = *self.times.of(self.partition).borrow();
        time.is_some_and(|time| time.ends_at <= Instant::now())
    }

    /// Whether it is too late to start an attempt.
    pub(crate) fn is_over(&self) -> bool {
        self.remaining(std::time::Instant::now()) <= STOP_GRACE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_may_start_before_the_first_heartbeat_is_echoed() {
        assert!(!LeaseTimes::new(1).watch(1).is_over());
    }
}
