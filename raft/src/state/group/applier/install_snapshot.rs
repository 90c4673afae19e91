//! Installs a received snapshot: its rows replace those of the group.
//!
//! # Why it is safe
//!
//! After a crash at any step, the group has either the old rows or the new ones:
//!
//! 1. The new rows get a generation of their own, which nothing reads yet.
//! 2. One write changes the pointer, which has the generation, the last applied entry and the members.
//! 3. The old generation is deleted only after that pointer is flushed.

use std::sync::Arc;

use super::Applier;
use crate::error::StorageFault;
use crate::failpoints;
use crate::machine::Machine;
use crate::platform::rocksdb::WriteBatch;
use crate::state::key_gaps::KeyGaps;
use crate::state::pointer::{self, Pointer};
use crate::state::rows::Recent;
use crate::state::snapshot::SnapshotMeta;
use crate::state::snapshot_staging::Staged;

impl<M: Machine> Applier<M> {
    /// Switches to the rows of a received snapshot.
    pub(super) fn install(
        &mut self,
        meta: SnapshotMeta,
        staged: Staged,
    ) -> Result<(), StorageFault> {
        let (group, db) = (self.shared.group, Arc::clone(&self.shared.db));
        failpoints::reach("snapshot::received");
        let (generation, digest) = staged.ingest()?;
        debug_assert_ne!(
            generation,
            self.shared.recent.read().pointer.generation,
            "a snapshot is mixed with the rows that it replaces"
        );
        failpoints::reach_at("install::ingested", db.rocks.path())?;
        let pointer = Pointer {
            generation,
            digest,
            last: meta.last,
            membership_at: meta.membership_at,
            membership: meta.membership,
        };
        let mut batch = WriteBatch::default();
        batch.put(pointer::key(group), pointer.encode());
        db.write(batch)?;
        failpoints::reach_at("install::pointed", db.rocks.path())?;
        db.flush()?;
        failpoints::reach_at("install::flushed", db.rocks.path())?;
        // Readers have used the old generation until here, so that they did not wait for the flush.
        *self.shared.recent.write() = Recent {
            pointer,
            ..Recent::default()
        };
        *self.gaps.get_mut() = KeyGaps::default();
        db.delete_other_generations(group, generation)?;
        failpoints::reach_at("install::dropped", db.rocks.path())?;
        self.rebuild()?;
        let index = meta.last.map_or(0, |id| id.index);
        self.shared.digests.lock().restart(index, digest);
        self.shared.applied.send_replace(index);
        self.shared.effects.push_everything(index);
        #[cfg(holdfast_sim)]
        crate::platform::sim::installed(group, meta.last, digest);
        Ok(())
    }
}
