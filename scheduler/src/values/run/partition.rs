//! `PartitionRow`: the clock, the feature level and the leader on which all replicas of a partition agree.

use crate::{
    ids::{FeatureLevel, Name},
    levels,
    time::{Millis, Timestamp},
};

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
}

impl Default for PartitionRow {
    fn default() -> Self {
        Self {
            level: levels::RELEASE_0_1_0,
            clock: Timestamp::default(),
            jumped: Millis::default(),
            epoch: 0,
            boot: None,
            incarnation: 0,
        }
    }
}

impl PartitionRow {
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
