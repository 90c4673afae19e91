//! `Capacity`: how many attempts a worker executes at once, and how many of them one partition may lease to it.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capacity {
    /// The places of the worker, for all partitions together.
    pub total: u32,
    pub share: Share,
    /// Attempts whose leases have ended, and that keep their places until they have stopped.
    pub stopping: u32,
}

/// The places that a worker has given to one partition. The partition may still use more, if it had more before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Share {
    pub places: u32,
    /// Counts the shares of the worker, so that a late one does not replace a newer one. 0 if the share never changes.
    pub number: u64,
}

impl Capacity {
    /// The capacity of a worker in a cluster with one partition.
    pub fn undivided(total: u32) -> Self {
        Self {
            total,
            share: Share {
                places: total,
                number: 0,
            },
            stopping: 0,
        }
    }

    /// The places that are left if leases take this many.
    pub fn free(self, leased: u32) -> u32 {
        self.share
            .places
            .saturating_sub(leased.saturating_add(self.stopping))
    }

    /// Whether the worker moves places between partitions.
    pub fn is_divided(self) -> bool {
        self.share.number > 0
    }

    #[must_use]
    pub fn with_newest(mut self, share: Share) -> Self {
        if share.number > self.share.number {
            self.share = Share {
                places: share.places.min(self.total),
                ..share
            };
        }
        self
    }
}
