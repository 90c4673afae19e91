//! `Driver`: which worker executes the workflow function of a run, or since when the run waits for one.
//!
//! At most one lease is live, and it has the newest fence. A workflow is cached only while there is no lease.

use super::part;
use crate::{
    ids::{AdvanceNo, DeliveryNo, Fence, Seq, SessionId},
    reply::Advanced,
    time::Timestamp,
};

part!(Driver(DriverFields));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DriverFields {
    /// When the run began to wait for a driver. A pause does not reset it.
    pub ready_since: Option<Timestamp>,
    pub lease: Option<DriverLease>,
    /// The newest driver's fence. An Advance under an older one is stale.
    pub newest_fence: Option<Fence>,
    pub last_advance: Option<LastAdvance>,
    pub cached: Option<CachedWorkflow>,
}

/// The lease of the worker that drives a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DriverLease {
    pub session: SessionId,
    pub fence: Fence,
    pub since: Timestamp,
    /// The last delivery under this lease.
    pub delivery: DeliveryNo,
    /// The last delivery that the driver has confirmed.
    pub seen: DeliveryNo,
    /// The journal row of the first delivery that it has not confirmed.
    pub unseen_from: Seq,
    /// The first journal row that the driver needs. 0 unless it had the workflow in memory.
    pub shown_from: Seq,
}

/// A suspended workflow that its worker keeps in memory. Only newer journal rows have to be sent to
/// continue it there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CachedWorkflow {
    pub session: SessionId,
    /// The first journal row that the worker has not received.
    pub shown_from: Seq,
}

/// Kept so that a repeat of the Advance gets the same reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastAdvance {
    pub fence: Fence,
    pub number: AdvanceNo,
    pub reply: Advanced,
    /// The first and the last row of the journal that have the deliveries of the reply. `reply` has
    /// none then. Below level `DELIVERIES_ONLY_IN_JOURNAL` it has all of them.
    pub delivered: Option<(Seq, Seq)>,
}

impl Driver {
    /// Begins to wait for a driver, unless there is one or the run waits already.
    pub(super) fn wait(&mut self, now: Timestamp) {
        if self.lease.is_none() {
            self.0.ready_since.get_or_insert(now);
        }
    }

    pub fn stop_waiting(&mut self) {
        self.0.ready_since = None;
    }

    /// `next_seq` is the next row of the journal.
    pub fn grant(&mut self, session: SessionId, fence: Fence, now: Timestamp, next_seq: Seq) {
        debug_assert!(self.lease.is_none(), "a run gets a second driver");
        debug_assert!(
            self.newest_fence < Some(fence),
            "a driver gets an old fence"
        );
        // Any other session replays the run from the start. The cache is used once: the next Advance
        // changes the journal.
        let cached = self.0.cached.take();
        let cached = cached.filter(|cached| cached.session == session);
        self.0.lease = Some(DriverLease {
            session,
            fence,
            since: now,
            delivery: DeliveryNo(0),
            seen: DeliveryNo(0),
            unseen_from: next_seq,
            shown_from: cached.map_or(Seq(0), |cached| cached.shown_from),
        });
        self.0.newest_fence = Some(fence);
        self.stop_waiting();
    }

    pub fn end_lease(&mut self) {
        self.0.lease = None;
    }

    /// Ends the lease. The worker keeps the workflow in memory, and has all rows before `next_seq`.
    pub fn suspend(&mut self, next_seq: Seq) {
        self.0.cached = self.0.lease.take().map(|lease| CachedWorkflow {
            session: lease.session,
            shown_from: next_seq,
        });
    }

    /// The next driver has to replay the journal, whichever worker it is.
    pub fn forget_cached(&mut self) {
        self.0.cached = None;
    }

    /// Numbers a delivery. `None` without a driver.
    pub fn next_delivery(&mut self) -> Option<DeliveryNo> {
        let lease = self.0.lease.as_mut()?;
        lease.delivery.0 += 1;
        Some(lease.delivery)
    }

    /// The driver has seen all deliveries up to this one. The next one is not before the row `unseen_from`.
    pub fn confirm(&mut self, seen: DeliveryNo, unseen_from: Seq) {
        if let Some(lease) = &mut self.0.lease {
            debug_assert!(seen <= lease.delivery, "a driver confirms more than it got");
            (lease.seen, lease.unseen_from) = (seen, unseen_from);
        }
    }

    pub fn into_fields(self) -> DriverFields {
        self.0
    }

    pub fn remember(&mut self, advance: LastAdvance) {
        debug_assert_eq!(
            self.newest_fence,
            Some(advance.fence),
            "a stale Advance counts"
        );
        self.0.last_advance = Some(advance);
    }
}
