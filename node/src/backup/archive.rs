//! Archives log entries, so that a restore can continue from a backup to any later time.

use std::{collections::BTreeMap, mem, sync::Arc};

use holdfast_raft::{
    AppliedEntries, EntryKind, Freshness, GroupId, Groups, Reservation, log::segment,
};

use super::{
    BackupError, Manifest, Repository,
    create::{not_formed, verify_place},
    manifest::GroupPosition,
    replay,
    repository::{Listed, digest_of},
};
use crate::machine::Engine;

const SEGMENT_BYTES: usize = 8 << 20;
/// Far more entries than a segment can have.
const SEGMENT_ENTRIES_MAX: u64 = 1 << 20;

/// Consecutive log entries in one object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Segment {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) sha256: String,
    pub(super) object: String,
}

impl Segment {
    fn parse(folder: &str, name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        Some(Self {
            first: parts.next()?.parse().ok()?,
            last: parts.next()?.parse().ok()?,
            sha256: parts.next()?.to_owned(),
            object: format!("{folder}/{name}"),
        })
    }
}

fn folder(genesis: &str, group: u32) -> String {
    format!("log/{genesis}/{group}")
}

/// The archived log of a group from entry `from` on, sorted by the first entry. Segments may overlap.
pub(super) async fn segments(
    repository: &Repository,
    genesis: &str,
    group: u32,
    from: u64,
) -> Result<Vec<Segment>, BackupError> {
    let folder = folder(genesis, group);
    // Names begin with the first entry. After a year there are millions of segments, so most of them are not listed.
    let after = format!("{:020}", from.saturating_sub(SEGMENT_ENTRIES_MAX));
    let objects = repository.list_after(&folder, &after).await?;
    let segments = objects
        .iter()
        .filter_map(|object| Segment::parse(&folder, &object.name));
    let mut segments: Vec<Segment> = segments.filter(|segment| segment.last >= from).collect();
    segments.sort();
    Ok(segments)
}

/// The entry of each group after which the archive continues. Refuses a place with entries that the cluster has lost,
/// because a restore would apply them together with those that have taken their places.
pub(super) async fn find_archived(
    groups: &Groups<Engine>,
    repository: &Repository,
    reservation: &Reservation,
    newest: Option<&Manifest>,
) -> Result<BTreeMap<u32, u64>, BackupError> {
    let positions = newest.into_iter().flat_map(|newest| &newest.groups);
    let positions: BTreeMap<u32, u64> = positions.map(|at| (at.group, at.index)).collect();
    let genesis = reservation.genesis.to_string();
    let mut archived = BTreeMap::new();
    for GroupId(group) in reservation.groups() {
        let position = positions.get(&group).copied().unwrap_or_default();
        let segment = newest_segment(groups, repository, &genesis, group, position).await?;
        let last = segment.as_ref().map_or(position, |segment| segment.last);
        for (index, segment) in [(last, segment.as_ref()), (position, None)] {
            if index > 0 && is_lost(groups, repository, group, index, segment).await? {
                return Err(BackupError::Refused(format!(
                    "{} has log entries that this cluster has lost, as if all nodes had started with an old copy of their data; choose \
                     a new place for its backups",
                    repository.place()
                )));
            }
        }
        archived.insert(group, last);
    }
    Ok(archived)
}

/// The last archived segment, if this node can continue after it. Otherwise the archive continues after the newest
/// backup, whose last entry is `position`.
///
/// The segment can end before that backup, because the node that archived the log may have died in between. Without the
/// missing entries, no restore could continue from an earlier backup past this one.
async fn newest_segment(
    groups: &Groups<Engine>,
    repository: &Repository,
    genesis: &str,
    group: u32,
    position: u64,
) -> Result<Option<Segment>, BackupError> {
    let first = match groups.applied_entries(GroupId(group), 1, 1).await? {
        AppliedEntries::Purged { first } => first,
        AppliedEntries::Read(_) => 1,
    };
    let mut newest: Option<Segment> = None;
    let from = (first - 1).min(position + 1);
    for segment in segments(repository, genesis, group, from).await? {
        let last = newest.as_ref().map_or(0, |newest| newest.last);
        if segment.first <= position.max(last) + 1 && segment.last > last {
            newest = Some(segment);
        }
    }
    Ok(newest)
}

/// Whether the cluster has another entry, or none, in the place of the last archived one. `segment` contains that one,
/// unless only a backup does.
async fn is_lost(
    groups: &Groups<Engine>,
    repository: &Repository,
    group: u32,
    last: u64,
    segment: Option<&Segment>,
) -> Result<bool, BackupError> {
    let replicas = groups.replicas().borrow().clone();
    let replica = replicas.iter().find(|replica| replica.group().0 == group);
    let replica = replica.ok_or_else(not_formed)?;
    // After this, the node has everything that any node had archived before.
    let read = replica.read(Freshness::Linear, |_| ()).await;
    read.map_err(|cause| BackupError::NoQuorum(cause.to_string()))?;
    let own = match groups.applied_entries(GroupId(group), last, 1).await? {
        AppliedEntries::Read(entries) => entries.into_iter().next(),
        // The archive will have a gap behind this entry, so a restore cannot mix both.
        AppliedEntries::Purged { .. } => return Ok(false),
    };
    let (Some(own), Some(segment)) = (&own, segment) else {
        return Ok(own.is_none());
    };
    let archived = match replay::read(repository, segment).await {
        Err(BackupError::Damaged { .. }) => return Ok(false), // A restore will refuse it.
        read => read?.pop(),
    };
    // Another release may encode the members of a group differently.
    Ok(archived.is_some_and(|archived| {
        own.id != archived.id || (own.kind == EntryKind::Normal && *own != archived)
    }))
}

/// Deletes the archived log of a group up to the position of a backup.
pub(super) async fn delete_up_to(
    repository: &Repository,
    genesis: &str,
    position: &GroupPosition,
) -> Result<(), BackupError> {
    let (folder, last) = (folder(genesis, position.group), position.index);
    let path = folder.clone();
    let is_useless = move |object: &Listed| {
        let segment = Segment::parse(&path, &object.name);
        segment.is_some_and(|segment| segment.last <= last)
    };
    repository.delete(&folder, is_useless).await
}

/// Archives the log of this node. While it exists, the log is kept until it is archived.
pub(super) struct Archive {
    groups: Arc<Groups<Engine>>,
    repository: Repository,
    genesis: String,
    /// The last archived entry of each group.
    archived: BTreeMap<u32, u64>,
    /// Whether entries are missing, and no call has reported that yet. The one that notices it usually fails, because
    /// the storage still cannot be reached.
    has_gap: bool,
}

impl Archive {
    /// Continues after what another node has archived.
    pub(super) async fn open(
        groups: Arc<Groups<Engine>>,
        repository: Repository,
    ) -> Result<Self, BackupError> {
        let reservation = groups.reservation().ok_or_else(not_formed)?;
        let newest = verify_place(&repository, &reservation).await?;
        let archived = find_archived(&groups, &repository, &reservation, newest.as_ref()).await?;
        for (group, last) in &archived {
            groups.keep_log_after(GroupId(*group), Some(*last));
        }
        let genesis = reservation.genesis.to_string();
        Ok(Self {
            groups,
            repository,
            genesis,
            archived,
            has_gap: false,
        })
    }

    /// The last entry of each group that this node has applied.
    fn applied(&self) -> BTreeMap<u32, u64> {
        let replicas = self.groups.replicas();
        let replicas = replicas.borrow();
        let applied = replicas.iter().map(|replica| {
            let applied = *replica.applied().borrow();
            (replica.group().0, applied)
        });
        applied.collect()
    }

    /// Archives everything that is applied. Returns false if entries were missing in the log of this node since the
    /// last call that succeeded, so that a restore needs a later backup.
    pub(super) async fn catch_up(&mut self) -> Result<bool, BackupError> {
        // A busy group always has newer entries. They wait for the next call, so that the other groups get their turn.
        let applied = self.applied();
        for (group, archived) in &mut self.archived {
            let id = GroupId(*group);
            let applied = applied.get(group).copied().unwrap_or_default();
            while *archived < applied {
                let read = self
                    .groups
                    .applied_entries(id, *archived + 1, SEGMENT_BYTES);
                let entries = match read.await? {
                    AppliedEntries::Read(entries) => entries,
                    AppliedEntries::Purged { first } => {
                        // Nothing is missing before the first backup.
                        self.has_gap |= *archived > 0;
                        *archived = first - 1;
                        continue;
                    }
                };
                let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
                    break;
                };
                let (first, last) = (first.id.index, last.id.index);
                let bytes = segment::encode(&entries);
                let folder = folder(&self.genesis, *group);
                let name = format!("{folder}/{first:020}-{last:020}-{}", digest_of(&bytes));
                self.repository.put(&name, bytes).await?;
                *archived = last;
                self.groups.keep_log_after(id, Some(last));
            }
        }
        Ok(!mem::take(&mut self.has_gap))
    }
}

impl Drop for Archive {
    fn drop(&mut self) {
        for group in self.archived.keys() {
            self.groups.keep_log_after(GroupId(*group), None);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, net::TcpListener, path::Path, time::Duration};

    use bytes::Bytes;
    use holdfast_raft::{
        Clock, Environment, LogId, LogRetention, NodeId, Profile, Settings, StoredEntry,
        log::Durability, platform,
    };
    use holdfast_scheduler::entry::ClientCommand;
    use tokio::runtime::Handle;

    use super::*;
    use crate::{
        backup::{BackupLocation, S3Settings},
        machine::Proposal,
        partitions::groups::GroupHandles,
        time::clock::{SystemClock, SystemEntropy},
    };

    /// The leader of a cluster of one node.
    async fn start_leader(folder: &Path, log_retention: LogRetention) -> Arc<Groups<Engine>> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let settings = Settings {
            node: NodeId(1),
            folder: folder.to_owned(),
            profile: Profile::Lan,
            takeover: true,
            log_retention,
            sync: Durability::Synced,
            peer_address: listener.local_addr().unwrap().to_string(),
            api_address: "127.0.0.1:1".to_owned(),
            cluster_name: None,
            seeds: Vec::new(),
            tls: None,
            users: holdfast_raft::platform::Users::All,
            holds_level: false,
            reserves_log: false,
            lease_term: std::time::Duration::from_secs(5),
        };
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new(Duration::ZERO));
        let environment = Environment {
            clock: Arc::clone(&clock),
            entropy: Arc::new(SystemEntropy),
        };
        let machines = GroupHandles::new(clock).machines(Arc::default(), None);
        let (listener, runtime) = (platform::listener(listener), Handle::current());
        let opening = Groups::open(settings, environment, machines, listener, runtime);
        let groups = opening.await.unwrap();
        groups.init("test", 1, Vec::new()).await.unwrap();
        let mut leader = groups.replicas().borrow()[0].watch_leader();
        drop(leader.wait_for(|leader| leader.is_self).await.unwrap());
        groups
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn missing_entries_are_reported_even_if_the_storage_still_refuses_the_next_ones() {
        let folder = tempfile::tempdir().unwrap();
        let short_log = LogRetention {
            snapshot_entries: 1,
            entries: 0,
            every: Duration::from_millis(10),
            ..LogRetention::default()
        };
        let data = folder.path().join("data");
        let groups = start_leader(&data, short_log).await;
        let replica = groups.replicas().borrow()[0].clone();
        let write = || replica.propose(Proposal::from(ClientCommand::Noop(Bytes::new())));
        let (id, archived) = (replica.group(), 1);
        while let AppliedEntries::Read(_) =
            groups.applied_entries(id, archived + 1, 1).await.unwrap()
        {
            write().await.unwrap();
        }
        groups.keep_log_after(id, Some(archived));
        let (_, last) = write().await.unwrap();
        let mut applied = replica.applied();
        let is_applied = applied.wait_for(|applied| *applied >= last.index);
        drop(is_applied.await.unwrap());

        let place = folder.path().join("backups");
        let repository = BackupLocation::Folder(place.clone()).create(&S3Settings::default());
        let mut archive = Archive {
            groups: Arc::clone(&groups),
            repository: repository.unwrap(),
            genesis: "g".to_owned(),
            archived: BTreeMap::from([(id.0, archived)]),
            has_gap: false,
        };
        let obstacle = place.join("log");
        fs::write(&obstacle, "").unwrap();
        assert!(archive.catch_up().await.is_err());
        fs::remove_file(&obstacle).unwrap();
        assert!(!archive.catch_up().await.unwrap(), "no backup would follow");
        assert!(archive.catch_up().await.unwrap());
        drop(archive);
        groups.shutdown().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_place_with_entries_that_the_cluster_has_lost_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        let groups = start_leader(&data, LogRetention::default()).await;
        let genesis = groups.reservation().unwrap().genesis;
        // The cluster has no entry with the first index, and another one with the second.
        for index in [1_000, 1] {
            let node = NodeId(1);
            let lost = StoredEntry {
                id: LogId {
                    term: 9,
                    node,
                    index,
                },
                kind: EntryKind::Blank,
                payload: Bytes::new(),
            };
            let bytes = segment::encode(&[lost]);
            let place = BackupLocation::Folder(folder.path().join(index.to_string()));
            let repository = place.create(&S3Settings::default()).unwrap();
            let name = format!(
                "log/{genesis}/1/{:020}-{index:020}-{}",
                1,
                digest_of(&bytes)
            );
            repository.put(&name, bytes).await.unwrap();
            let opened = Archive::open(Arc::clone(&groups), repository).await;
            let refused = opened.err().unwrap().to_string();
            assert!(refused.contains("has lost"), "{refused}");
        }
        groups.shutdown().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn entries_that_a_dead_node_left_out_before_the_newest_backup_are_archived() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        let groups = start_leader(&data, LogRetention::default()).await;
        let genesis = groups.reservation().unwrap().genesis.to_string();
        let replica = groups.replicas().borrow()[0].clone();
        let mut applied = replica.applied();
        drop(applied.wait_for(|applied| *applied > 0).await.unwrap());
        let group = replica.group().0;
        let place = BackupLocation::Folder(folder.path().join("backups"));
        let repository = place.create(&S3Settings::default()).unwrap();
        let archive_all = async || {
            let opened = Archive::open(Arc::clone(&groups), repository.clone()).await;
            assert!(opened.unwrap().catch_up().await.unwrap());
        };
        archive_all().await;
        let entry = Proposal::from(ClientCommand::Noop(Bytes::new()));
        let (_, last) = replica.propose(entry).await.unwrap();
        let position = GroupPosition {
            group,
            index: last.index,
            digest: String::new(),
            clock_unix_ms: 0,
            jumped_ms: 0,
        };
        let backup = Manifest {
            id: "1".to_owned(),
            genesis: genesis.clone(),
            groups: vec![position],
            ..Manifest::default()
        };
        repository.put_manifest(&backup).await.unwrap();
        archive_all().await;

        let mut archived = 0;
        for segment in segments(&repository, &genesis, group, 1).await.unwrap() {
            assert_eq!(segment.first, archived + 1, "entries are missing");
            archived = segment.last;
        }
        assert!(archived >= last.index, "the archive ends at {archived}");
        groups.shutdown().await;
    }

    #[tokio::test]
    async fn the_segments_from_an_entry_on_include_the_one_that_contains_it() {
        let folder = tempfile::tempdir().unwrap();
        let place = BackupLocation::Folder(folder.path().to_owned());
        let repository = place.create(&S3Settings::default()).unwrap();
        for (first, last) in [(1, 100), (90, 200), (201, 300), (9_000_000, 9_000_100)] {
            let name = format!("log/g/1/{first:020}-{last:020}-abc");
            repository.put(&name, Bytes::new()).await.unwrap();
        }
        for (from, expected) in [
            (150, vec![200, 300, 9_000_100]),
            (9_000_050, vec![9_000_100]),
        ] {
            let segments = segments(&repository, "g", 1, from).await.unwrap();
            let last: Vec<u64> = segments.iter().map(|segment| segment.last).collect();
            assert_eq!(last, expected);
        }
    }

    #[test]
    fn the_name_of_a_segment_says_which_entries_it_has() {
        let name = format!("{:020}-{:020}-abc", 7, 12);
        let segment = Segment::parse("log/g/1", &name).unwrap();
        assert_eq!((segment.first, segment.last), (7, 12));
        assert_eq!(segment.sha256, "abc");
        assert_eq!(segment.object, format!("log/g/1/{name}"));
        assert_eq!(Segment::parse("log/g/1", "notes.txt"), None);
    }
}
