//! Makes a backup: a checkpoint of the state of this node, of which only new files are uploaded.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use holdfast_codec::{keys, rows as stored};
use holdfast_raft::{
    Freshness, GroupId, Groups, NodeRef, Reservation, StorageFault,
    state::{Checkpoint, CheckpointFile},
};
use holdfast_scheduler::{
    rows::{Key, Row},
    values::run::PartitionRow,
};

use super::{
    BackupError, Manifest, Repository,
    archive::find_archived,
    blocking,
    manifest::{GroupPosition, StoredFile, id_time},
    repository::{FOLDERS, digest_of_file},
};
use crate::{
    machine::Engine,
    partitions::Partition,
    storage::{data_folder::LOST_FOUND, release},
};

/// Uploads are slower than disks and networks, so that they do not delay the syncs of the log.
const BYTES_PER_SECOND: u64 = 64 << 20;
const DAY_MS: u64 = 86_400_000;
/// How the names of RocksDB's tables and blob files end. Such a file never changes, and no other one gets its name.
const IMMUTABLE: [&str; 2] = [".sst", ".blob"];

#[derive(Debug, Default)]
pub struct Progress {
    /// Bytes that are in the backup now.
    pub done_bytes: AtomicU64,
    /// 0 until it is known.
    pub total_bytes: AtomicU64,
}

/// Why a backup is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    /// It reads back only some of the stored files that it shares with earlier backups.
    Scheduled,
    /// A user relies on this backup, for example before an upgrade. It reads everything that it consists of.
    Requested,
}

/// Uploads all files of a checkpoint that the place does not have yet, and then the manifest.
pub(super) async fn create(
    groups: &Groups<Engine>,
    partitions: &[Arc<Partition>],
    repository: &Repository,
    occasion: Occasion,
    progress: &Progress,
) -> Result<Manifest, BackupError> {
    let reservation = groups.reservation().filter(|_| !partitions.is_empty());
    let reservation = reservation.ok_or_else(not_formed)?;
    let previous = verify_place(repository, &reservation).await?;
    confirm_quorum(partitions).await?;
    find_archived(groups, repository, &reservation, previous.as_ref()).await?;
    let checkpoint = groups.checkpoint().await?;
    let checkpoint = blocking(move || checkpoint.verify_tables().map(|()| checkpoint)).await??;
    let mut manifest = describe(&checkpoint, groups.this(), &reservation)?;
    let known = known_files(previous.as_ref(), &manifest);
    let total_bytes = checkpoint.files().iter().map(|file| file.bytes).sum();
    progress.total_bytes.store(total_bytes, Ordering::Relaxed);
    let present = repository.stored_files().await?;
    let inspection = Inspection::new(occasion, previous.as_ref(), &manifest);
    let pace = Pace::default();
    for file in checkpoint.files() {
        let stored = describe_file(file, &known).await?;
        let is_present = present.get(&stored.sha256) == Some(&stored.bytes);
        if !is_present || inspection.finds_damage(repository, &stored, &pace).await {
            if known.contains_key(&file.name) {
                verify_own_file(file, &stored).await?;
            }
            let (object, wait) = (stored.object(), |bytes| pace.wait(bytes));
            let put = repository.put_file(&object, &file.path, wait).await;
            put.map_err(|error| error.while_storing(stored.bytes))?;
            manifest.new_bytes += stored.bytes;
        }
        progress
            .done_bytes
            .fetch_add(stored.bytes, Ordering::Relaxed);
        manifest.files.push(stored);
    }
    drop(checkpoint);
    verify_files(repository, &manifest).await?;
    repository.put_manifest(&manifest).await?;
    // A node that deletes old backups at this moment may not know of this one. If it deletes files later, it finds the
    // manifest afterwards.
    let verified = verify_files(repository, &manifest).await;
    if let Err(BackupError::Incomplete { .. }) = &verified {
        let incomplete = std::slice::from_ref(&manifest);
        repository.delete_manifests(incomplete).await?;
    }
    verified.map(|()| manifest)
}

pub(super) fn not_formed() -> BackupError {
    BackupError::Refused(
        "this node belongs to no cluster yet; run `holdfast cluster init`".to_owned(),
    )
}

/// Refuses a place with the backups of another cluster, or with other files, and a new one inside the place of other
/// backups. Returns the newest backup.
pub(super) async fn verify_place(
    repository: &Repository,
    reservation: &Reservation,
) -> Result<Option<Manifest>, BackupError> {
    let place = repository.place();
    let names = repository.top_level().await?;
    if let Some(other) = names.iter().find(|name| is_foreign(name)) {
        return Err(BackupError::Refused(format!(
            "{place} has other files, such as {other}; move them away, or choose an empty folder for the backups"
        )));
    }
    let newest = repository.newest_manifest().await?;
    match &newest {
        Some(found) if found.genesis != reservation.genesis.to_string() => {
            Err(BackupError::Refused(format!(
                "{place} has the backups of another cluster ({}, {}); choose a folder of its own for this one",
                found.cluster, found.genesis
            )))
        }
        Some(_) => Ok(newest),
        None => match repository.place_around().await {
            Some(outer) => Err(BackupError::Refused(format!(
                "{place} is inside the place of other backups ({}), where it would prevent further backups; choose another prefix",
                outer.place()
            ))),
            None => Ok(None),
        },
    }
}

/// Whether this belongs neither to a backup nor to the file system. A disk of its own has `lost+found`, and file
/// servers add hidden folders such as `.snapshot`.
fn is_foreign(name: &str) -> bool {
    !FOLDERS.contains(&name) && name != LOST_FOUND && !name.starts_with('.')
}

/// Without a quorum, this node may lack what others have acknowledged. Returns once it has everything that was
/// acknowledged before the call.
async fn confirm_quorum(partitions: &[Arc<Partition>]) -> Result<(), BackupError> {
    for partition in partitions {
        let read = partition.replica.read(Freshness::Linear, |_| ());
        read.await
            .map_err(|cause| BackupError::NoQuorum(cause.to_string()))?;
    }
    Ok(())
}

/// The manifest of a checkpoint, without its files.
fn describe(
    checkpoint: &Checkpoint,
    node: NodeRef,
    reservation: &Reservation,
) -> Result<Manifest, BackupError> {
    let states = group_states(checkpoint, reservation)?;
    let made_unix_ms = states.iter().map(|(group, _)| group.clock_unix_ms).max();
    let made_unix_ms = made_unix_ms.unwrap_or_default();
    let level = states.iter().map(|(_, level)| *level).max();
    Ok(Manifest {
        id: new_id(made_unix_ms),
        cluster: reservation.cluster_id.clone(),
        genesis: reservation.genesis.to_string(),
        namespace: reservation.namespace.to_string(),
        partitions: reservation.partitions,
        node: node.id.0,
        incarnation: node.incarnation.to_string(),
        release: release::name(),
        level: level.unwrap_or_default(),
        made_unix_ms,
        groups: states.into_iter().map(|(group, _)| group).collect(),
        files: Vec::new(),
        new_bytes: 0,
    })
}

/// The position of each group, with the feature level of its data.
fn group_states(
    checkpoint: &Checkpoint,
    reservation: &Reservation,
) -> Result<Vec<(GroupPosition, u32)>, BackupError> {
    let groups = reservation.groups();
    groups.map(|group| group_state(checkpoint, group)).collect()
}

fn group_state(
    checkpoint: &Checkpoint,
    group: GroupId,
) -> Result<(GroupPosition, u32), BackupError> {
    let (index, digest) = checkpoint.position(group)?;
    let row = checkpoint.row(group, &keys::encode(&Key::Partition))?;
    let row = row.map(|bytes| stored::decode(&Key::Partition, &bytes));
    let row = row.transpose();
    let row = row.map_err(|cause| BackupError::damaged(format!("partition {}", group.0), cause))?;
    let found = match row {
        Some(Row::Partition(found)) => found,
        _ => PartitionRow::default(),
    };
    let state = GroupPosition {
        group: group.0,
        index,
        digest: format!("{digest:032x}"),
        clock_unix_ms: found.clock.0,
        jumped_ms: found.jumped.0,
    };
    Ok((state, found.level.0))
}

/// `20261220T150000Z-1a2b3c4d`: the time, and a part that makes the id unique.
fn new_id(unix_ms: u64) -> String {
    let unique = uuid::Uuid::new_v4().simple().to_string();
    format!("{}-{}", id_time(unix_ms), &unique[..8])
}

/// The immutable files of the previous backup by name, if the same node made it. They need not be read again.
fn known_files(previous: Option<&Manifest>, current: &Manifest) -> BTreeMap<String, StoredFile> {
    let previous = previous.filter(|previous| previous.incarnation == current.incarnation);
    let files = previous.into_iter().flat_map(|previous| &previous.files);
    files
        .filter(|file| IMMUTABLE.iter().any(|end| file.name.ends_with(end)))
        .map(|file| (file.name.clone(), file.clone()))
        .collect()
}

async fn describe_file(
    file: &CheckpointFile,
    known: &BTreeMap<String, StoredFile>,
) -> Result<StoredFile, BackupError> {
    let known = known.get(&file.name);
    if let Some(known) = known.filter(|known| known.bytes == file.bytes) {
        return Ok(known.clone());
    }
    let path = file.path.clone();
    let digest = blocking(move || digest_of_file(&path)).await?;
    Ok(StoredFile {
        name: file.name.clone(),
        bytes: file.bytes,
        sha256: digest?,
    })
}

/// Fails if a file of this node has changed since an earlier backup described it. It must not replace an intact one.
async fn verify_own_file(file: &CheckpointFile, known: &StoredFile) -> Result<(), BackupError> {
    let path = file.path.clone();
    let digest = blocking(move || digest_of_file(&path)).await??;
    if digest == known.sha256 {
        return Ok(());
    }
    let what = format!("{} in the state of this node", file.name);
    Err(StorageFault::corrupt(what, "it has changed since an earlier backup").into())
}

/// Chooses the stored files that a backup reads again. All backups share them, so that a damaged one would make all of
/// them useless.
enum Inspection {
    All,
    /// The checksum of a file determines a time of the day. The first backup after this time reads the file. So each is
    /// read once a day, and a backup never reads much more than the others.
    Due {
        since_unix_ms: u64,
        until_unix_ms: u64,
    },
}

impl Inspection {
    fn new(occasion: Occasion, previous: Option<&Manifest>, current: &Manifest) -> Self {
        match (occasion, previous) {
            (Occasion::Scheduled, Some(previous)) => Self::Due {
                since_unix_ms: previous.made_unix_ms,
                until_unix_ms: current.made_unix_ms,
            },
            // Without an earlier backup, the stored files are those of an interrupted one, and their age is unknown.
            (Occasion::Scheduled, None) | (Occasion::Requested, _) => Self::All,
        }
    }

    fn includes(&self, sha256: &str) -> bool {
        let Self::Due {
            since_unix_ms,
            until_unix_ms,
        } = *self
        else {
            return true;
        };
        let start = sha256.get(..8).unwrap_or_default();
        let time = u64::from_str_radix(start, 16).unwrap_or_default() % DAY_MS;
        // The number of times until a moment that were this time of the day.
        let count = |until_unix_ms: u64| (until_unix_ms + DAY_MS - time) / DAY_MS;
        count(until_unix_ms) > count(since_unix_ms)
    }

    /// Reads a stored file again if it is its turn. Returns whether it has to be written again.
    async fn finds_damage(&self, repository: &Repository, file: &StoredFile, pace: &Pace) -> bool {
        if !self.includes(&file.sha256) {
            return false;
        }
        pace.wait(file.bytes).await;
        let object = file.object();
        let read = repository.get_verified(&object, &file.sha256, None);
        let Err(error) = read.await else {
            return false;
        };
        tracing::warn!(%error, "a stored file cannot be used, so it is written again; check the storage of the backups");
        true
    }
}

/// Fails if a file has disappeared since it was found, because old backups were deleted in the meantime.
async fn verify_files(repository: &Repository, manifest: &Manifest) -> Result<(), BackupError> {
    match repository.missing_file(manifest).await? {
        None => Ok(()),
        Some(file) => Err(BackupError::Incomplete {
            file: file.object(),
            place: repository.place().to_owned(),
        }),
    }
}

/// Limits the rate at which files are uploaded and read again.
#[derive(Debug, Default)]
struct Pace(Mutex<Option<Instant>>);

impl Pace {
    async fn wait(&self, bytes: u64) {
        let duration = Duration::from_micros(bytes * 1_000_000 / BYTES_PER_SECOND);
        let slot = {
            let mut next = self.0.lock();
            let slot = next.unwrap_or_else(Instant::now).max(Instant::now());
            *next = Some(slot + duration);
            slot
        };
        tokio::time::sleep_until(slot).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{BackupLocation, S3Settings, repository::digest_of};

    #[tokio::test]
    async fn a_disk_of_its_own_and_a_folder_of_a_file_server_count_as_empty() {
        let folder = tempfile::tempdir().unwrap();
        let place = BackupLocation::Folder(folder.path().to_owned());
        let repository = place.create(&S3Settings::default()).unwrap();
        let has_foreign = async || {
            let names = repository.top_level().await.unwrap();
            names.iter().any(|name| is_foreign(name))
        };
        for name in ["lost+found", ".snapshot", "files"] {
            std::fs::create_dir(folder.path().join(name)).unwrap();
        }
        assert!(!has_foreign().await);
        std::fs::create_dir(folder.path().join("letters")).unwrap();
        assert!(has_foreign().await);
    }

    #[test]
    fn each_stored_file_is_read_again_once_a_day_and_the_work_is_spread_over_the_backups() {
        let files: Vec<String> = (0..1_000_u32)
            .map(|file| digest_of(&file.to_le_bytes()))
            .collect();
        let mut read = vec![0; files.len()];
        let times = (0..=48).map(|half_hours| 1_700_000_000_000 + half_hours * DAY_MS / 48);
        let times: Vec<u64> = times.collect();
        for interval in times.windows(2) {
            let inspection = Inspection::Due {
                since_unix_ms: interval[0],
                until_unix_ms: interval[1],
            };
            let mut count = 0;
            for (file, reads) in files.iter().zip(&mut read) {
                let is_read = usize::from(inspection.includes(file));
                (count, *reads) = (count + is_read, *reads + is_read);
            }
            assert!((1..60).contains(&count), "{count} files in one backup");
        }
        assert!(read.iter().all(|reads| *reads == 1), "{read:?}");
    }

    #[test]
    fn ids_sort_by_time_and_differ() {
        let (old, new) = (new_id(1_700_000_000_000), new_id(1_700_000_001_000));
        assert!(old.starts_with("20231114T221320Z-") && old < new, "{old}");
        assert_ne!(old, new_id(1_700_000_000_000));
    }
}
