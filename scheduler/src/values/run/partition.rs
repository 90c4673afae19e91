//! `PartitionRow`: the clock, the feature level and the leader on which all replicas of a partition agree.

use crate::{
    ids::{FeatureLevel, LogIndex, Name},
    levels,
    time::{Millis, Timestamp},
};

/// A log that continues after a loss has at most this many entries of elections before its first epoch begins. It has
/// skipped billions of indexes, so these cannot be lost ones.
const ELECTION_ENTRIES_MAX: u64 = 256;

/// What all replicas of a partition have agreed on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionRow {
    /// Never goes back.
    pub level: FeatureLevel,
    /// Never goes back.
    pub clock: Timestamp,
    /// How far the clock has jumped in total. No node has measured that this time has passed.
    pub jumped: Millis,
    /// The log index of the newest `BecomeLeader`.
    pub epoch: u64,
    /// The boot id of the leading process.
    pub boot: Option<Name>,
    /// Raised when log entries were lost, so that new fences are larger than lost ones: see `recovery`.
    pub incarnation: u8,
    /// What restores and recoveries have lost, the oldest first.
    pub lost: Vec<LostEntries>,
}

/// Log indexes that only an earlier incarnation can have used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LostEntries {
    /// The last entry that was kept.
    pub after: u64,
    /// The first epoch after the loss. `None` until it begins.
    pub next_epoch: Option<u64>,
}

impl Default for PartitionRow {
    fn default() -> Self {
        Self {
            level: levels::FIRST,
            clock: Timestamp::default(),
            jumped: Millis::default(),
            epoch: 0,
            boot: None,
            incarnation: 0,
            lost: Vec::new(),
        }
    }
}

impl PartitionRow {
    /// Whether a restore or a recovery has lost this entry. `applied` is the last entry that the rows contain.
    pub fn has_lost(&self, index: LogIndex, applied: LogIndex) -> bool {
        self.lost.iter().any(|lost| {
            let continued = lost.next_epoch.unwrap_or(applied.0);
            lost.after < index.0 && index.0 < continued.saturating_sub(ELECTION_ENTRIES_MAX)
        })
    }

    /// The partition after its clock has jumped forward to this time.
    #[must_use]
    pub fn after_jump(self, to: Timestamp) -> Self {
        let by = to.since(self.clock);
        Self {
            clock: self.clock.max(to),
            jumped: Millis(self.jumped.0.saturating_add(by.0)),
            ..self
        }
    }

    /// The clock without its jumps. It alone decides how old something is that will be deleted or forgotten, so that a
    /// wrong clock deletes nothing.
    pub fn steady_clock(&self) -> Timestamp {
        Timestamp(self.clock.0.saturating_sub(self.jumped.0))
    }
}
