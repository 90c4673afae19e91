//! A stopped node: what it has of its partitions, and how it becomes the only member after a majority was lost.
//!
//! The node gets a new genesis first, so that the lost nodes cannot take part any more, even if some of them come back.
//! Then every group continues from its rows, like one that has just installed a snapshot: at a log index and in a term
//! that none of the lost nodes can have used. Nodes that join later get these rows, and see nothing of the old log.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::adapter::types::{members_and_voters, sole_membership};
use crate::error::StorageFault;
use crate::log::rocks::RocksLog;
use crate::log::{LogBackend, LogOp, LogState};
use crate::machine::{Fault, Machine};
use crate::peer::identity::{Member, Recovery, Reservation};
use crate::platform::fs::File;
use crate::platform::rocksdb::ReadTier;
use crate::platform::uuid;
use crate::state::{GroupState, Overlay, StateDb, ToApply};
use crate::types::{EntryKind, GroupId, LogId, NodeId, StoredEntry, Vote};

/// One read of the log.
const READ_BYTES: usize = 4 << 20;
/// The lost nodes cannot have written more entries than this one lacks: it is more than a week of the heaviest load.
const LOST_ENTRIES_MAX: u64 = 1 << 32;
/// More log entries than a cluster writes in a millisecond, on average over a long time.
const ENTRIES_PER_MS: u64 = 4;
/// About a year. Fences have room for 2^40 log indexes, and a wrong clock must not use up many of them.
const SINCE_MAX_MS: u64 = 1 << 35;

/// How many log indexes a cluster leaves out if it continues from a state of the past. `since` is the age of that
/// state.
///
/// Another cluster may have continued from the same state in the meantime, after an earlier restore or recovery.
/// Workers and external systems know its fences, which contain log indexes. So they must not be granted again.
pub fn skipped_indexes(since: Duration) -> u64 {
    let since_ms = u64::try_from(since.as_millis()).unwrap_or(u64::MAX);
    LOST_ENTRIES_MAX + since_ms.min(SINCE_MAX_MS) * ENTRIES_PER_MS
}

/// The data folder of a node that does not run. No process can start the node before this is dropped.
pub struct StoppedNode {
    log: Arc<RocksLog>,
    db: Arc<StateDb>,
    cluster: Reservation,
}

/// The replica of a group on a stopped node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoppedGroup {
    pub group: GroupId,
    /// The last entry that the node has. It may not be committed.
    pub last: Option<LogId>,
    /// All members, according to the newest membership on the node.
    pub members: BTreeMap<NodeId, Member>,
    /// The sets of voters: two while the membership changes, otherwise one.
    pub voters: Vec<BTreeSet<NodeId>>,
}

impl StoppedNode {
    /// Opens the data folder as a start of the node would. Fails while a process uses it. Blocking.
    pub fn open(folder: &Path) -> Result<Self, StorageFault> {
        // Every node has this file from its first start on. Opening the databases would create them.
        match File::open(folder.join("WATERMARK")) {
            Ok(_) => {}
            // The latter is the error if `folder` is a file.
            Err(cause)
                if matches!(cause.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                let cause = format!(
                    "{} is not the data folder of a node; name the folder with which the node was started, which has a file WATERMARK",
                    folder.display()
                );
                return Err(StorageFault::NotOurs { cause });
            }
            Err(cause) => {
                let what = format!("reading {}", folder.display());
                let cause = format!("{cause}; call this as the user of the node or as root");
                return Err(StorageFault::io(what, cause));
            }
        }
        let on_failure =
            Arc::new(|fault: &StorageFault| tracing::error!(%fault, "the disk of the log failed"));
        let log = RocksLog::open_stopped(folder, on_failure)?;
        let ident = log.ident();
        let db = StateDb::open(folder, ident.node, ident.incarnation)?;
        let Some(cluster) = log.reservation() else {
            let cause = format!("node {} never belonged to a cluster", ident.node.0);
            return Err(StorageFault::NotOurs { cause });
        };
        let cluster = Reservation::decode(&cluster)
            .map_err(|cause| StorageFault::corrupt("the reservation", cause))?;
        Ok(Self { log, db, cluster })
    }

    pub fn node(&self) -> NodeId {
        self.log.ident().node
    }

    pub fn cluster(&self) -> &Reservation {
        &self.cluster
    }

    pub fn groups(&self) -> Result<Vec<StoppedGroup>, StorageFault> {
        let groups = self.cluster.groups();
        groups.map(|group| self.group(group)).collect()
    }

    fn group(&self, group: GroupId) -> Result<StoppedGroup, StorageFault> {
        let log = self.log.read_state(group)?;
        let pointer = self.db.pointer(group, ReadTier::All)?;
        if pointer.last < log.purged {
            return Err(StorageFault::corrupt(
                format!("group {}", group.0),
                "its state is older than the beginning of its log",
            ));
        }
        let mut membership = pointer.membership;
        self.visit_unapplied(group, &mut |entry| {
            if entry.kind == EntryKind::Membership {
                membership = entry.payload.clone();
            }
            Ok(())
        })?;
        let found = members_and_voters(&membership);
        let (members, voters) =
            found.map_err(|cause| StorageFault::corrupt("the membership", cause))?;
        Ok(StoppedGroup {
            group,
            last: log.last.max(pointer.last),
            members,
            voters,
        })
    }

    /// Visits the entries whose rows are not on disk, in order. An error of `visit` says why this release cannot apply
    /// an entry.
    pub fn visit_unapplied(
        &self,
        group: GroupId,
        visit: &mut dyn FnMut(&StoredEntry) -> Result<(), String>,
    ) -> Result<(), StorageFault> {
        let log = self.log.read_state(group)?;
        let mut next = self.first_unapplied(group)?;
        loop {
            let entries = self.read_log(group, &log, next)?;
            let Some(last) = entries.last() else {
                return Ok(());
            };
            next = last.id.index + 1;
            for entry in &entries {
                visit(entry).map_err(|cause| StorageFault::Apply {
                    group,
                    index: entry.id.index,
                    cause,
                })?;
            }
        }
    }

    fn first_unapplied(&self, group: GroupId) -> Result<u64, StorageFault> {
        let pointer = self.db.pointer(group, ReadTier::All)?;
        Ok(pointer.last.map_or(0, |id| id.index + 1))
    }

    /// Reads a part of the log that begins with entry `next`. It is empty at the end of the log.
    fn read_log(
        &self,
        group: GroupId,
        log: &LogState,
        next: u64,
    ) -> Result<Vec<StoredEntry>, StorageFault> {
        let end = log.last.map_or(0, |id| id.index + 1);
        if next >= end {
            return Ok(Vec::new());
        }
        let entries = self.log.read_disk(group, &(next..end), READ_BYTES)?;
        let mut indexes = entries.iter().map(|entry| entry.id.index).zip(next..);
        if entries.is_empty() || indexes.any(|(found, expected)| found != expected) {
            let what = format!("the log of group {}", group.0);
            let cause = format!("entries from {next} on are missing");
            return Err(StorageFault::corrupt(what, cause));
        }
        Ok(entries)
    }

    /// The newest entries of the log, at most `count`. There are none after a recovery or a snapshot.
    pub fn newest_entries(
        &self,
        group: GroupId,
        count: u64,
    ) -> Result<Vec<StoredEntry>, StorageFault> {
        let log = self.log.read_state(group)?;
        let end = log.last.map_or(0, |id| id.index + 1);
        let first = end.saturating_sub(count).max(log.first);
        self.log.read_disk(group, &(first..end), usize::MAX)
    }

    /// Reads rows of a group, without the entries that are not applied yet.
    pub fn with_rows<T>(
        &self,
        group: GroupId,
        read: impl FnOnce(&mut Overlay<'_>) -> T,
    ) -> Result<T, StorageFault> {
        self.db.with_rows(group, read)
    }

    /// Makes this node the only member of its cluster. It keeps all its entries, including those that may never have
    /// been committed.
    ///
    /// `change` changes the rows of each group. It gets the next log index after `skipped_indexes`. After an
    /// interruption the same call continues; the node must not start before that.
    pub async fn recover<M: Machine, T>(
        &mut self,
        now_unix_ms: u64,
        skipped_indexes: u64,
        make_machine: impl Fn() -> M,
        mut change: impl FnMut(GroupId, u64, &mut Overlay<'_>) -> Result<T, Fault>,
    ) -> Result<Vec<T>, StorageFault> {
        let groups = self.groups()?;
        let member = self.leave_lost_nodes(now_unix_ms, &groups)?;
        let mut changed = Vec::new();
        for StoppedGroup { group, .. } in groups {
            self.apply_log(group, make_machine()).await?;
            let change = |index, rows: &mut Overlay<'_>| change(group, index, rows);
            let member = member.clone();
            let restarting = self.restart_group(group, member, skipped_indexes, change);
            changed.push(restarting.await?);
        }
        Ok(changed)
    }

    /// Gives the cluster a new genesis, with this node as its only member. From then on, this node and the others
    /// refuse each other.
    fn leave_lost_nodes(
        &mut self,
        now_unix_ms: u64,
        groups: &[StoppedGroup],
    ) -> Result<Member, StorageFault> {
        let this = self.node();
        let newest = groups.iter().find_map(|group| group.members.get(&this));
        let member = newest.or_else(|| self.cluster.members.get(&this)).cloned();
        let member = member.ok_or_else(|| StorageFault::NotOurs {
            cause: format!("node {} is not a member of its cluster", this.0),
        })?;
        let before = self.cluster.recovery.take();
        let mut lost = before.map_or_default(|recovery| recovery.lost);
        let members = groups.iter().flat_map(|group| group.members.clone());
        lost.extend(members.filter(|(id, _)| *id != this));
        let cluster = Reservation {
            genesis: uuid(),
            members: BTreeMap::from([(this, member.clone())]),
            recovery: Some(Recovery {
                unix_ms: now_unix_ms,
                lost,
                continued_by: None,
            }),
            ..self.cluster.clone()
        };
        self.log.set_reservation(Some(cluster.encode()))?;
        self.cluster = cluster;
        Ok(member)
    }

    /// Applies the whole log, since the entries that were committed last are not known.
    async fn apply_log<M: Machine>(&self, group: GroupId, machine: M) -> Result<(), StorageFault> {
        let log = self.log.read_state(group)?;
        let mut next = self.first_unapplied(group)?;
        let state = GroupState::open(&self.db, group, machine)?;
        let mut applied = Ok(());
        while applied.is_ok() {
            let entries = self.read_log(group, &log, next)?;
            let Some(last) = entries.last() else { break };
            next = last.id.index + 1;
            let entries = entries.into_iter();
            let entries = entries.map(|entry| ToApply { entry, done: None });
            applied = state.apply(entries.collect()).await;
        }
        state.close();
        applied
    }

    /// Continues a group from its changed rows, with one member. Each step is durable before the next.
    async fn restart_group<T>(
        &self,
        group: GroupId,
        member: Member,
        skipped_indexes: u64,
        change: impl FnOnce(u64, &mut Overlay<'_>) -> Result<T, Fault>,
    ) -> Result<T, StorageFault> {
        let this = self.node();
        let log = self.log.read_state(group)?;
        let rows = self.db.pointer(group, ReadTier::All)?;
        let last = log.last.max(rows.last);
        let terms = [log.vote.map(|vote| vote.term), last.map(|id| id.term)];
        let term = terms.into_iter().flatten().max().unwrap_or(0) + 1;
        let last = LogId {
            term,
            node: this,
            index: last.map_or(0, |id| id.index) + skipped_indexes,
        };
        let vote = Vote {
            term,
            node: this,
            committed: false,
        };
        self.write(group, LogOp::Vote(vote)).await?;
        let membership = sole_membership(this, member)
            .map_err(|cause| StorageFault::io("encoding the membership", cause))?;
        let rewritten = self
            .db
            .rewrite(group, last, membership, |rows| change(last.index, rows));
        let changed = rewritten?;
        self.write(group, LogOp::Purge(last)).await?;
        self.write(group, LogOp::Barrier).await?; // a purge alone is not synced
        Ok(changed)
    }

    async fn write(&self, group: GroupId, op: LogOp) -> Result<(), StorageFault> {
        let (done, written) = oneshot::channel::<io::Result<()>>();
        let done = Box::new(move |result| drop(done.send(result)));
        self.log.submit(group, op, done).await;
        let failed = |cause: &dyn std::fmt::Display| StorageFault::io("writing the log", cause);
        let written = written.await.map_err(|cause| failed(&cause))?;
        written.map_err(|cause| failed(&cause))
    }
}

impl Drop for StoppedNode {
    fn drop(&mut self) {
        self.log.close();
        self.db.close();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_that_is_used_again_continues_behind_everything_that_was_written_since() {
        // One cluster continues from the state after an hour, and another one after three hours.
        let (hour, entries_per_second) = (3_600, 3_000);
        let first = skipped_indexes(Duration::from_secs(hour)) + entries_per_second * 2 * hour;
        assert!(skipped_indexes(Duration::from_secs(3 * hour)) > first);
    }

    #[test]
    fn a_wrong_clock_leaves_most_of_the_room_for_log_indexes() {
        assert!(skipped_indexes(Duration::MAX) < 1 << 38);
    }
}
