//! Flushes the state of a group, and purges its log by the number, the size and the age of its entries.
//!
//! A purge only marks entries as deleted. `reclaim` removes them from the files.
//!
//! # Why it is safe
//!
//! After any crash, the rows on the disk and the log together have every entry:
//!
//! 1. Rows and the index of the last applied entry are written in one batch, so the rows on the disk are those of some entry.
//! 2. The log is purged only up to that entry, as the database reports it for what it has flushed. The word of openraft about
//!    its snapshot is not enough. No bound of size or age overrides this: a log that is too large is flushed first.
//! 3. Followers, receivers of snapshots and the archive can only keep more. One that is given up needs a snapshot or a new
//!    backup, and loses nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::Groups;
use crate::log::LogBackend;
use crate::machine::Machine;
use crate::replica::{Replica, Status};
use crate::types::{GroupId, NodeId};

/// The state is flushed after this much log, even if that is only a few entries.
const FLUSH_AFTER_BYTES: u64 = 64 << 20;
/// The state is also flushed when the next start would need this long to apply the log again.
const FLUSH_AFTER_REPLAY_TIME: Duration = Duration::from_secs(1);
/// If a flush takes longer, the next check purges the log.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(5);
/// The most entries that are kept for an archive. It needs them within seconds, unless its storage cannot be reached.
const ARCHIVE_LAG_MAX: u64 = 200_000;
/// Purging fewer entries would only add tombstones, unless they are too large or too old.
const PURGE_ENTRIES_MIN: u64 = 4_096;
/// The entries that are kept take at most this share of the disk.
const DISK_PERCENT_MAX: u64 = 5;
/// What is kept on a disk that is nearly full. With nothing, a follower would need a snapshot after each election.
pub(super) const LOW_DISK_BYTES: u64 = 4 << 20;
/// With less for each of many groups, the state would be flushed all the time.
const GROUP_BYTES_MIN: u64 = 1 << 20;
/// A follower that has stored nothing for this long holds no log.
const STALLED_AFTER: Duration = Duration::from_secs(15);

/// The disk that holds the data folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskUsage {
    pub free_bytes: u64,
    pub total_bytes: u64,
    /// Whether the node has to free all the space that it can.
    pub is_low: bool,
}

impl Default for DiskUsage {
    /// A disk of unknown size limits nothing.
    fn default() -> Self {
        Self {
            free_bytes: u64::MAX,
            total_bytes: u64::MAX,
            is_low: false,
        }
    }
}

/// How much log is kept for those who keep it larger or older than its bounds allow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HeldLog {
    /// What the archive of backups lacks.
    pub archive_bytes: u64,
    /// What the receivers of snapshots need next.
    pub snapshot_bytes: u64,
    /// What followers lack that are catching up.
    pub follower_bytes: u64,
}

/// What bounds the log besides the settings.
#[derive(Default)]
pub(super) struct LogBounds {
    pub(super) disk: watch::Sender<DiskUsage>,
    /// The newest entry of each group that is too old.
    pub(super) expired: Mutex<BTreeMap<GroupId, u64>>,
    /// Entries after these are purged neither for their size nor for their age. A missing group keeps all.
    pub(super) reserved: Mutex<Option<BTreeMap<GroupId, u64>>>,
    pub(super) followers: Mutex<BTreeMap<(GroupId, NodeId), Progress>>,
}

/// The last entry of a follower, and since when it has lacked the next one.
#[derive(Clone, Copy)]
pub(super) struct Progress {
    matched: u64,
    since: Instant,
}

/// Starts a snapshot if one is due, and purges the log that is no longer needed.
/// `flushed_bytes` is the size of the log at the last snapshot.
pub(crate) async fn maintain_log<M: Machine>(
    groups: &Groups<M>,
    replica: &Replica<M>,
    flushed_bytes: &mut u64,
) {
    let (group, consensus) = (replica.group(), &replica.consensus);
    let mut status = consensus.status();
    let Some(applied) = status.applied else {
        return;
    };
    let retention = groups.settings.log_retention;
    let excess = groups.last_excess(group, &status);
    let excess = excess.min(groups.purge_max(replica, &status));
    let is_excess_unflushed = excess > status.snapshot.unwrap_or(0);
    let unflushed = applied.saturating_sub(status.snapshot.unwrap_or(0));
    let appended = groups.log.appended_bytes(group);
    let unflushed_bytes = appended.saturating_sub(*flushed_bytes);
    if is_excess_unflushed
        || unflushed >= retention.snapshot_entries
        || (unflushed_bytes >= FLUSH_AFTER_BYTES && unflushed > 0)
        || replica.state.replay_time() >= FLUSH_AFTER_REPLAY_TIME
    {
        *flushed_bytes = appended;
        consensus.trigger_snapshot().await;
    }
    if is_excess_unflushed {
        let is_flushed = |status: &Status| status.snapshot >= Some(excess);
        consensus.wait_until(FLUSH_WAIT_MAX, is_flushed).await;
        status = consensus.status();
    }
    let Some(snapshot) = status.snapshot else {
        return;
    };
    groups
        .transfers
        .discard_outdated_parts(group, applied)
        .await;
    let Ok(persisted) = replica.state.persisted().await else {
        return;
    };
    let flushed = snapshot.min(persisted);
    let unneeded = flushed.saturating_sub(retention.entries).max(excess);
    let purge_max = groups.purge_max(replica, &status);
    let up_to = unneeded.min(flushed).min(purge_max);
    let purged = status.purged.unwrap_or(0);
    let entries_min = if excess > purged {
        1
    } else {
        PURGE_ENTRIES_MIN.min(retention.snapshot_entries)
    };
    if up_to >= purged + entries_min {
        debug_assert!(
            up_to <= persisted,
            "entry {up_to} is purged, but its rows may be lost"
        );
        consensus.trigger_purge(up_to).await;
    }
}

/// Waits for the next regular check. Large entries can fill a small disk in this time, so a log that is too large is
/// purged with each report about the disk.
pub(super) async fn limit_size_until_next_check<M: Machine>(
    groups: &Groups<M>,
    replica: &Replica<M>,
    flushed_bytes: &mut u64,
) {
    let next_check = Instant::now() + groups.settings.log_retention.every;
    let mut disk = groups.bounds.disk.subscribe();
    while Instant::now() < next_check && timeout_at(next_check, disk.changed()).await.is_ok() {
        if groups.last_beyond(replica.group(), groups.log_bytes_max()) > 0 {
            maintain_log(groups, replica, flushed_bytes).await;
        }
    }
}

impl<M: Machine> Groups<M> {
    /// Adapts the log to the disk. The node calls this about once a second.
    pub fn report_disk_usage(&self, usage: DiskUsage) {
        self.bounds.disk.send_replace(usage);
    }

    /// What keeps the log of this node beyond its bounds.
    pub fn held_log(&self) -> HeldLog {
        let mut held = HeldLog::default();
        let replicas = self.replicas.borrow().clone();
        for replica in &replicas {
            let (group, status) = (replica.group(), replica.consensus.status());
            let excess = self.last_excess(group, &status);
            let bytes_after = |purge_max: Option<u64>| {
                let holding =
                    purge_max.filter(|last| excess > status.purged.unwrap_or(0).max(*last));
                holding.map_or(0, |last| self.log.bytes_after(group, last))
            };
            held.archive_bytes +=
                bytes_after(self.archived_up_to(group, status.applied.unwrap_or(0)));
            held.snapshot_bytes += bytes_after(self.transfers.purge_max(group));
            held.follower_bytes += bytes_after(self.last_replicated(replica, &status));
        }
        held
    }

    pub(super) fn disk_usage(&self) -> DiskUsage {
        *self.bounds.disk.borrow()
    }

    /// The bound for the entries of all groups while the disk has space.
    fn usual_log_bytes_max(&self) -> u64 {
        let of_disk = self.disk_usage().total_bytes / 100 * DISK_PERCENT_MAX;
        let bytes_max = self.settings.log_retention.bytes;
        bytes_max.min(of_disk.max(LOW_DISK_BYTES))
    }

    /// The bound for the entries of all groups now.
    pub(super) fn log_bytes_max(&self) -> u64 {
        let usual = self.usual_log_bytes_max();
        if self.disk_usage().is_low {
            usual.min(LOW_DISK_BYTES)
        } else {
            usual
        }
    }

    /// What each group gets of a bound for all of them.
    pub(super) fn share_of(&self, bytes: u64) -> u64 {
        let groups = self.replicas.borrow().len().max(1);
        (bytes / groups as u64).max(GROUP_BYTES_MIN)
    }

    /// The newest entry that does not fit into the group's share of `bytes_max`, or 0.
    fn last_beyond(&self, group: GroupId, bytes_max: u64) -> u64 {
        let last = self.log.last_beyond(group, self.share_of(bytes_max));
        last.unwrap_or(0)
    }

    /// The newest applied entry that makes the log too large or too old, or 0.
    fn last_excess(&self, group: GroupId, status: &Status) -> u64 {
        let too_large = self.last_beyond(group, self.log_bytes_max());
        let too_old = self.bounds.expired.lock().get(&group).copied();
        let excess = too_large.max(too_old.unwrap_or(0));
        let unreserved = self.last_unreserved(group).unwrap_or(u64::MAX);
        excess.min(unreserved).min(status.applied.unwrap_or(0))
    }

    /// An archive on this node says exactly what it needs, so nothing is reserved then.
    fn last_unreserved(&self, group: GroupId) -> Option<u64> {
        if self.archived.lock().contains_key(&group) {
            return None;
        }
        let reserved = self.bounds.reserved.lock();
        Some(reserved.as_ref()?.get(&group).copied().unwrap_or(0))
    }

    /// On the leader: the last entry that all followers have which make progress, and which need no snapshot anyway.
    /// openraft would postpone the whole purge while it sends a later entry, and then prefer a snapshot to the entries.
    fn last_replicated(&self, replica: &Replica<M>, status: &Status) -> Option<u64> {
        let followers = status.replication.keys().copied().collect();
        let responding = replica.consensus.responding(&followers).into_iter();
        let mut known = self.bounds.followers.lock();
        let holding = responding.filter_map(|node| {
            let installed = self.transfers.last_installed(replica.group(), node);
            let (matched, since) = (status.replication[&node].max(installed)?, Instant::now());
            let current = Progress { matched, since };
            let progress = known.entry((replica.group(), node)).or_insert(current);
            if progress.matched != matched || Some(matched) >= status.applied {
                *progress = current;
            }
            let is_stalled = progress.since.elapsed() >= STALLED_AFTER;
            (!is_stalled && Some(matched) >= status.purged).then_some(matched)
        });
        holding.min()
    }

    /// The last entry that no receiver of a snapshot, no follower and no archive needs.
    fn purge_max(&self, replica: &Replica<M>, status: &Status) -> u64 {
        // When a transfer ends, its receiver holds the log as a follower. In the other order, both could miss it.
        let holds = [
            self.transfers.purge_max(replica.group()),
            self.last_replicated(replica, status),
            self.archived_up_to(replica.group(), status.applied.unwrap_or(0)),
        ];
        holds.into_iter().flatten().min().unwrap_or(u64::MAX)
    }

    /// The last entry that may be purged, because an archive has it or has fallen too far behind.
    fn archived_up_to(&self, group: GroupId, applied: u64) -> Option<u64> {
        let archived = self.archived.lock().get(&group).copied();
        archived.map(|last| last.max(applied.saturating_sub(ARCHIVE_LAG_MAX)))
    }
}
