//! Deletes backups that are older than the cluster wants to keep, and the files that only they needed.

use std::{
    collections::BTreeSet,
    fs::{self, DirEntry},
    io,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use holdfast_scheduler::time::Timestamp;

use super::{
    BackupError, BackupLocation, Manifest, Repository, archive, blocking, list,
    repository::{FOLDERS, Listed},
};
use crate::time::clock::millis;

/// A backup in progress may need files that no manifest names yet.
const UNNAMED_FILES_KEPT: Duration = Duration::from_hours(24);

#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    /// The time of the group clock.
    pub now: Timestamp,
    /// The same clock without its jumps, as of the newest entry. It decides which backups are old, so that a wrong clock
    /// deletes none.
    pub steady_now: Timestamp,
}

/// Deletes all backups older than `keep` except the newest one. Returns whether a new backup of another node has lost
/// files by this, and was deleted, too.
pub(super) async fn prune(
    repository: &Repository,
    keep: Duration,
    Times { now, steady_now }: Times,
) -> Result<bool, BackupError> {
    let (mut kept, damaged) = list(repository).await?;
    // Files of a backup that cannot be read might be deleted.
    if let Some(error) = damaged.into_iter().next() {
        return Err(error);
    }
    let known = kept.iter().map(|manifest| manifest.id.clone());
    let known: BTreeSet<String> = known.collect();
    let first = first_kept(&kept, steady_now, keep);
    let old: Vec<Manifest> = kept.drain(..first).collect();
    if old.is_empty() {
        return Ok(false);
    }
    repository.delete_manifests(&old).await?;
    tracing::info!(
        backups = old.len(),
        place = repository.place(),
        "old backups were deleted"
    );
    let needed = kept.iter().flat_map(|manifest| &manifest.files);
    let needed: BTreeSet<String> = needed.map(|file| file.sha256.clone()).collect();
    let is_useless = move |file: &Listed| {
        let modified_unix_ms = file.modified_unix_ms.try_into().unwrap_or_default();
        !needed.contains(&file.name) && age(modified_unix_ms, now) > UNNAMED_FILES_KEPT
    };
    repository.delete("files", is_useless).await?;
    let has_lost_files = delete_incomplete(repository, &known).await?;
    let Some(oldest) = kept.first() else {
        return Ok(has_lost_files);
    };
    // A restore begins with the oldest backup at the earliest, and needs only entries after it.
    for position in &oldest.groups {
        archive::delete_up_to(repository, &oldest.genesis, position).await?;
    }
    Ok(has_lost_files)
}

/// Deletes backups that are not `known` and lack files. Their nodes found these files in the place, and did not upload
/// them again, while this one deleted them. Returns whether there was any.
async fn delete_incomplete(
    repository: &Repository,
    known: &BTreeSet<String>,
) -> Result<bool, BackupError> {
    let mut incomplete = Vec::new();
    for id in repository.ids().await? {
        if known.contains(&id) {
            continue;
        }
        let manifest = match repository.manifest(&id).await {
            // Its node has just deleted it for the same reason, or has a newer release.
            Err(BackupError::Refused(_)) => continue,
            found => found?,
        };
        if let Some(file) = repository.missing_file(&manifest).await? {
            tracing::warn!(
                backup = id,
                file = file.sha256,
                "a new backup needed a file that was deleted with old ones, so it is deleted, too"
            );
            incomplete.push(manifest);
        }
    }
    if incomplete.is_empty() {
        return Ok(false);
    }
    repository.delete_manifests(&incomplete).await?;
    Ok(true)
}

/// Deletes what killed nodes have left of the files that they were writing. Backups do not need this, so a failure is
/// only logged. A bucket shows no such files, and deletes them by its own rules.
pub(super) async fn delete_partial_files(place: &BackupLocation, now: Timestamp) {
    let BackupLocation::Folder(folder) = place.clone() else {
        return;
    };
    let deleted = blocking(move || -> io::Result<usize> {
        let mut deleted = 0;
        for name in FOLDERS {
            let folder = folder.join(name);
            if folder.is_dir() {
                deleted += delete_partial_in(&folder, now)?;
            }
        }
        Ok(deleted)
    });
    match deleted.await {
        Ok(Ok(0)) => {}
        Ok(Ok(files)) => tracing::info!(files, %place, "deleted partial files of killed nodes"),
        Ok(Err(error)) => tracing::warn!(%error, %place, "cannot delete partial files"),
        Err(error) => tracing::warn!(%error, %place, "cannot delete partial files"),
    }
}

fn delete_partial_in(folder: &Path, now: Timestamp) -> io::Result<usize> {
    let mut deleted = 0;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            deleted += delete_partial_in(&entry.path(), now)?;
        } else if is_partial(&entry.file_name().to_string_lossy()) && is_abandoned(&entry, now) {
            fs::remove_file(entry.path())?;
            deleted += 1;
        }
    }
    Ok(deleted)
}

/// Until a file is complete, `object_store` writes it under a name such as `files/SHA256#1`, which it never lists.
fn is_partial(name: &str) -> bool {
    name.rsplit_once('#').is_some_and(|(_, number)| {
        !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
    })
}

/// A node that still writes the file has changed it in the last seconds. If it has just completed and renamed the file,
/// there is nothing to delete.
fn is_abandoned(entry: &DirEntry, now: Timestamp) -> bool {
    let Ok(modified) = entry.metadata().and_then(|metadata| metadata.modified()) else {
        return false;
    };
    let modified = modified.duration_since(UNIX_EPOCH).unwrap_or_default();
    age(millis(modified), now) > UNNAMED_FILES_KEPT
}

/// The position of the oldest backup that is kept. Backups are sorted by time.
fn first_kept(backups: &[Manifest], steady_now: Timestamp, keep: Duration) -> usize {
    let is_old = |manifest: &&Manifest| age(manifest.steady_clock().0, steady_now) > keep;
    let old = backups.iter().take_while(is_old).count();
    old.min(backups.len().saturating_sub(1))
}

fn age(since_unix_ms: u64, now: Timestamp) -> Duration {
    Duration::from_millis(now.0.saturating_sub(since_unix_ms))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::backup::{
        S3Settings,
        manifest::{GroupPosition, StoredFile},
        tests::names,
    };

    const HOUR_MS: u64 = 3_600_000;

    fn backup(id: &str, made_unix_ms: u64, index: u64, files: &[&str]) -> Manifest {
        let files = files.iter().map(|sha256| StoredFile {
            name: "1.sst".to_owned(),
            bytes: 1,
            sha256: (*sha256).to_owned(),
        });
        let position = GroupPosition {
            group: 1,
            index,
            digest: String::new(),
            clock_unix_ms: made_unix_ms,
            jumped_ms: 0,
        };
        Manifest {
            id: id.to_owned(),
            genesis: "g".to_owned(),
            made_unix_ms,
            groups: vec![position],
            files: files.collect(),
            ..Manifest::default()
        }
    }

    #[tokio::test]
    async fn a_partial_file_of_a_killed_node_is_deleted_once_no_node_can_still_write_it() {
        let folder = tempfile::tempdir().unwrap();
        let files = folder.path().join("files");
        fs::create_dir(&files).unwrap();
        for name in ["abc", "abc#1", "abc#note"] {
            fs::write(files.join(name), "x").unwrap();
        }
        let place = BackupLocation::Folder(folder.path().to_owned());
        let written = fs::metadata(files.join("abc#1")).unwrap().modified();
        let written = written.unwrap().duration_since(UNIX_EPOCH).unwrap();
        let written_unix_ms = u64::try_from(written.as_millis()).unwrap();
        for (hours, left) in [(1, 3), (48, 2)] {
            let now = Timestamp(written_unix_ms + hours * HOUR_MS);
            delete_partial_files(&place, now).await;
            assert_eq!(fs::read_dir(&files).unwrap().count(), left);
        }
        assert!(!files.join("abc#1").exists());
    }

    #[tokio::test]
    async fn an_old_backup_is_deleted_with_everything_that_no_other_one_needs_and_not_by_a_jump_of_the_clock()
     {
        let folder = tempfile::tempdir().unwrap();
        let place = BackupLocation::Folder(folder.path().to_owned());
        let repository = place.create(&S3Settings::default()).unwrap();
        let segment = |first: u64, last: u64| format!("{first:020}-{last:020}-abc");
        let (useless, needed) = (segment(1, 20), segment(15, 30));
        for name in [
            "files/old",
            "files/shared",
            &format!("log/g/1/{useless}"),
            &format!("log/g/1/{needed}"),
        ] {
            let content = Bytes::from_static(b"x");
            repository.put(name, content).await.unwrap();
        }
        let written = repository.list("files").await.unwrap()[0].modified_unix_ms;
        let now_unix_ms = u64::try_from(written).unwrap() + 48 * HOUR_MS;
        let old = backup("1", now_unix_ms - 40 * HOUR_MS, 10, &["old", "shared"]);
        let new = backup("2", now_unix_ms - HOUR_MS, 20, &["shared"]);
        for manifest in [&old, &new] {
            repository.put_manifest(manifest).await.unwrap();
        }

        let keep = Duration::from_hours(24);
        // The clock has just jumped, and everything seems to be old.
        let steady_now = Timestamp(now_unix_ms - 40 * HOUR_MS);
        let now = Timestamp(now_unix_ms);
        let jumped = Times { now, steady_now };
        assert!(!prune(&repository, keep, jumped).await.unwrap());
        assert_eq!(names(&repository, "backups").await, ["1", "2"]);
        let steady_now = now;
        let times = Times { now, steady_now };
        assert!(!prune(&repository, keep, times).await.unwrap());
        assert_eq!(names(&repository, "backups").await, ["2"]);
        assert_eq!(names(&repository, "files").await, ["shared"]);
        assert_eq!(names(&repository, "log/g/1").await, [needed]);
    }

    #[tokio::test]
    async fn a_backup_that_was_made_in_the_meantime_and_has_lost_a_file_is_deleted_and_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let place = BackupLocation::Folder(folder.path().to_owned());
        let repository = place.create(&S3Settings::default()).unwrap();
        let content = Bytes::from_static(b"x");
        repository.put("files/stored", content).await.unwrap();
        for (id, file) in [("1", "lost"), ("2", "lost"), ("3", "stored")] {
            let backup = backup(id, HOUR_MS, 10, &[file]);
            repository.put_manifest(&backup).await.unwrap();
        }
        let newer = backup("4", HOUR_MS, 10, &["lost"]).encode();
        let newer = String::from_utf8(newer.to_vec()).unwrap();
        let newer = newer.replacen("holdfast-backup 1", "holdfast-backup 2", 1);
        repository.put("backups/4", newer.into()).await.unwrap();
        let known = BTreeSet::from(["1".to_owned()]);
        for has_lost_files in [true, false] {
            let deleted = delete_incomplete(&repository, &known).await;
            assert_eq!(deleted.unwrap(), has_lost_files);
            assert_eq!(names(&repository, "backups").await, ["1", "3", "4"]);
        }
    }
}
