//! Restores the data of a node from a backup and the log that was archived after it.
//!
//! Everything happens in a subfolder, which is renamed at the end. So an interrupted restore leaves a folder that no
//! node takes for data, and that the next restore replaces.

use std::{
    ffi::OsString,
    fs::{self, DirBuilder, File, TryLockError},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::atomic::Ordering,
};

use holdfast_proto::shell;
use holdfast_scheduler::{levels, recovery::keys_at_risk::IfAtRisk};

use super::{
    BackupError, Manifest, Progress, Repository,
    assemble::{RestoreReport, assemble},
    list,
    manifest::{StoredFile, id_time},
    time_text,
};
use crate::storage::{
    data_folder::{KeptOwner, LOST_FOUND},
    release,
};

const UNFINISHED: &str = "restore-incomplete";
/// The folder of the state in the data of a node.
const STATE: &str = "state";

/// The subfolder in which a restore works. Another restore into the same data folder is refused until this value is
/// dropped.
struct Unfinished {
    folder: PathBuf,
    _lock: Option<File>,
}

/// Which state is restored.
#[derive(Debug, Clone, Default)]
pub struct Wanted {
    /// The id of the backup with which the restore begins. Without it, the newest that is old enough.
    pub backup: Option<String>,
    /// Later changes are left out. Without it, the whole archived log is applied.
    pub at_unix_ms: Option<u64>,
    pub if_at_risk: IfAtRisk,
}

/// Makes the data of a node in an empty folder. The node can then form a new cluster with others that were restored in
/// the same way.
pub async fn restore(
    repository: &Repository,
    wanted: &Wanted,
    data: &Path,
    progress: &Progress,
) -> Result<RestoreReport, BackupError> {
    let manifest = choose(repository, wanted).await?;
    let unfinished = prepare(data, manifest.total_bytes())?;
    let _owner = KeptOwner::of_empty(data);
    let folder = &unfinished.folder;
    let restored = restore_into(repository, &manifest, folder, wanted, progress).await?;
    publish(data, folder)?;
    Ok(restored)
}

/// Restores into the subfolder `state` of `folder`.
pub(super) async fn restore_into(
    repository: &Repository,
    manifest: &Manifest,
    folder: &Path,
    wanted: &Wanted,
    progress: &Progress,
) -> Result<RestoreReport, BackupError> {
    download(repository, manifest, folder, wanted, progress).await?;
    assemble(repository, manifest, folder.to_owned(), wanted).await
}

/// Finds the backup with which a restore begins.
pub(super) async fn choose(
    repository: &Repository,
    wanted: &Wanted,
) -> Result<Manifest, BackupError> {
    let place = repository.place();
    let is_early_enough = |manifest: &Manifest| {
        wanted
            .at_unix_ms
            .is_none_or(|at| manifest.made_unix_ms <= at)
    };
    if let Some(id) = &wanted.backup {
        let manifest = repository.manifest(id).await?;
        if !is_early_enough(&manifest) {
            return Err(BackupError::Refused(format!(
                "backup {id} has the data of {}, which is later than --at; choose an earlier backup from `holdfast backup list`",
                time_text(manifest.made_unix_ms)
            )));
        }
        return verify_level(manifest);
    }
    let ids = repository.ids().await?;
    // Ids begin with the time, so only a few manifests are read.
    let latest = wanted.at_unix_ms.map(|at| format!("{}~", id_time(at)));
    let is_candidate = |id: &&String| latest.as_ref().is_none_or(|latest| *id < latest);
    let candidates: Vec<&String> = ids.iter().rev().filter(is_candidate).collect();
    for id in candidates {
        let manifest = repository.manifest(id).await?;
        if is_early_enough(&manifest) {
            return verify_level(manifest);
        }
    }
    let Some(oldest) = ids.first() else {
        return Err(BackupError::Refused(format!(
            "there is no backup in {place}; check the place, or make a backup with `holdfast backup create --to {}`",
            shell::word(place)
        )));
    };
    let oldest = repository.manifest(oldest).await?;
    Err(BackupError::Refused(format!(
        "{place} has no backup that is old enough, and the oldest has the data of {}; choose a later time with --at",
        time_text(oldest.made_unix_ms)
    )))
}

fn verify_level(manifest: Manifest) -> Result<Manifest, BackupError> {
    if manifest.level > levels::NEWEST.0 {
        return Err(BackupError::Refused(format!(
            "backup {} was made by release {}, whose data this release, {}, cannot read; restore it with that release or a newer one",
            manifest.id,
            manifest.release,
            release::name()
        )));
    }
    Ok(manifest)
}

/// Whether a folder has data, so that nothing can be restored into it.
pub fn has_data(data: &Path) -> Result<bool, BackupError> {
    match find_data(data) {
        Ok(found) => Ok(found.is_some()),
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(cause) => {
            let what = format!("reading {}", data.display());
            Err(BackupError::Local { what, cause })
        }
    }
}

/// Whether a restore into this folder has begun and left no data.
pub(crate) fn is_incomplete(data: &Path) -> bool {
    data.join(UNFINISHED).exists() && has_data(data).is_ok_and(|has_data| !has_data)
}

/// The name of something in a folder that is neither from its file system nor from an interrupted restore.
fn find_data(data: &Path) -> io::Result<Option<OsString>> {
    for found in fs::read_dir(data)? {
        let name = found?.file_name();
        if name != LOST_FOUND && name != UNFINISHED {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Refuses a folder with data, such as that of a node.
fn verify_empty(data: &Path) -> Result<(), BackupError> {
    let found = find_data(data);
    let found = found.map_err(BackupError::local(format!("reading {}", data.display())))?;
    match found {
        None => Ok(()),
        Some(name) => Err(BackupError::Refused(format!(
            "{} is not empty: it contains {}; move it away or give --data an empty folder, since a restore replaces no data",
            data.display(),
            name.display()
        ))),
    }
}

/// Refuses a folder into which another process restores. The lock ends with the process, also if that is killed.
fn lock(data: &Path) -> Result<Option<File>, BackupError> {
    let file = File::open(data);
    let file = file.map_err(BackupError::local(format!("opening {}", data.display())))?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(BackupError::Refused(format!(
            "another restore into {} is in progress; wait for its end, or give --data another folder",
            data.display()
        ))),
        Err(TryLockError::Error(_)) => Ok(None), // Some file systems have no locks for folders.
    }
}

/// Refuses a folder in use or too small a disk. The subfolder for the restore is empty.
fn prepare(data: &Path, bytes: u64) -> Result<Unfinished, BackupError> {
    let what = || format!("preparing {}", data.display());
    let mut builder = DirBuilder::new();
    builder.recursive(true).mode(0o700);
    builder.create(data).map_err(BackupError::local(what()))?;
    verify_empty(data)?;
    let lock = lock(data)?;
    let folder = data.join(UNFINISHED);
    if folder.exists() {
        fs::remove_dir_all(&folder).map_err(BackupError::local(what()))?;
    }
    verify_space(data, bytes)?;
    builder
        .create(&folder)
        .map_err(BackupError::local(what()))?;
    Ok(Unfinished {
        folder,
        _lock: lock,
    })
}

/// Refuses a disk that is too small for a backup of this size.
pub(super) fn verify_space(folder: &Path, bytes: u64) -> Result<(), BackupError> {
    let Ok(disk) = rustix::fs::statvfs(folder) else {
        return Ok(()); // A disk that is too small is then noticed later.
    };
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    if free >= bytes {
        return Ok(());
    }
    Err(BackupError::Refused(format!(
        "the backup has {} MiB, and the disk of {} only {} MiB of free space; free some, or choose a folder on another disk",
        bytes >> 20,
        folder.display(),
        free >> 20
    )))
}

async fn download(
    repository: &Repository,
    manifest: &Manifest,
    folder: &Path,
    wanted: &Wanted,
    progress: &Progress,
) -> Result<(), BackupError> {
    let total = manifest.total_bytes();
    progress.total_bytes.store(total, Ordering::Relaxed);
    let state = folder.join(STATE);
    fs::create_dir(&state).map_err(BackupError::local(format!("creating {}", state.display())))?;
    for file in &manifest.files {
        if Path::new(&file.name).file_name() != Some(file.name.as_ref()) {
            return Err(BackupError::damaged(
                format!("backup {}", manifest.id),
                format!("{:?} is not a file name", file.name),
            ));
        }
        let path = state.join(&file.name);
        let object = file.object();
        let read = repository.get_verified(&object, &file.sha256, Some(&path));
        let bytes = match read.await {
            Err(BackupError::Damaged { what, cause }) => {
                let other = newest_without(repository, file, wanted).await;
                let other = other.unwrap_or_else(|cause| format!("no other was found: {cause}"));
                return Err(BackupError::Refused(format!(
                    "{what} is damaged: {cause}; {other}. If the cluster still works, `holdfast backup create` stores this file again"
                )));
            }
            read => read?,
        };
        progress.done_bytes.fetch_add(bytes, Ordering::Relaxed);
    }
    Ok(())
}

/// Says which backup can be restored although this file is damaged. Most backups share their files.
async fn newest_without(
    repository: &Repository,
    file: &StoredFile,
    wanted: &Wanted,
) -> Result<String, BackupError> {
    let (backups, _) = list(repository).await?;
    let is_intact = |backup: &&Manifest| {
        let mut files = backup.files.iter();
        let is_early_enough = wanted.at_unix_ms.is_none_or(|at| backup.made_unix_ms <= at);
        is_early_enough && files.all(|other| other.sha256 != file.sha256)
    };
    Ok(match backups.iter().rev().find(is_intact) {
        Some(backup) => format!(
            "the newest backup without this file is {0}, so use --backup {0}",
            backup.id
        ),
        None => "every backup up to the wanted time shares this file".to_owned(),
    })
}

/// Moves the state to where a node looks for it. Fails if a node was started with this folder in the meantime.
fn publish(data: &Path, folder: &Path) -> Result<(), BackupError> {
    verify_empty(data)?;
    let moved = || -> io::Result<()> {
        File::open(folder.join(STATE))?.sync_all()?;
        fs::rename(folder.join(STATE), data.join(STATE))?;
        fs::remove_dir_all(folder)?;
        File::open(data)?.sync_all()
    };
    moved().map_err(BackupError::local(format!(
        "finishing the restore in {}",
        data.display()
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{BackupLocation, S3Settings};

    #[test]
    fn a_folder_in_use_is_refused_and_an_interrupted_restore_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        assert!(!has_data(&data).unwrap(), "it does not exist yet");
        let refusal = || prepare(&data, 1).err().unwrap().to_string();
        let unfinished = prepare(&data, 1).unwrap();
        let file = unfinished.folder.join("file");
        fs::write(&file, "x").unwrap();
        let refused = refusal();
        assert!(refused.contains("is in progress"), "{refused}");
        assert!(file.exists(), "the other restore has lost a file");
        drop(unfinished);
        fs::create_dir(data.join("lost+found")).unwrap();
        assert!(!has_data(&data).unwrap());
        assert!(is_incomplete(&data), "a node must not start here");
        let again = prepare(&data, 1).unwrap();
        assert!(fs::read_dir(&again.folder).unwrap().next().is_none());
        fs::create_dir(data.join("log")).unwrap();
        assert!(has_data(&data).unwrap() && !is_incomplete(&data));
        let refused = refusal();
        assert!(refused.contains("contains log"), "{refused}");
        let refused = publish(&data, &again.folder).unwrap_err().to_string();
        assert!(refused.contains("contains log"), "{refused}");
    }

    #[tokio::test]
    async fn a_damaged_file_is_reported_with_the_newest_backup_that_does_not_share_it() {
        let folder = tempfile::tempdir().unwrap();
        let place = BackupLocation::Folder(folder.path().join("backups"));
        let repository = place.create(&S3Settings::default()).unwrap();
        for (id, file) in [("1", "old"), ("2", "old"), ("3", "lost"), ("4", "lost")] {
            let file = StoredFile {
                name: "1.sst".to_owned(),
                bytes: 1,
                sha256: file.to_owned(),
            };
            let manifest = Manifest {
                id: id.to_owned(),
                made_unix_ms: id.parse().unwrap(),
                files: vec![file],
                ..Manifest::default()
            };
            repository.put_manifest(&manifest).await.unwrap();
        }
        for (at_unix_ms, advice) in [(None, "--backup 2"), (Some(1), "every backup")] {
            let wanted = Wanted {
                at_unix_ms,
                ..Wanted::default()
            };
            let data = tempfile::tempdir().unwrap();
            let progress = Progress::default();
            let restoring = restore(&repository, &wanted, data.path(), &progress);
            let refused = restoring.await.unwrap_err().to_string();
            assert!(refused.contains(advice), "{refused}");
        }
    }

    #[test]
    fn a_disk_that_is_too_small_is_refused_before_the_download() {
        let folder = tempfile::tempdir().unwrap();
        let refused = prepare(folder.path(), u64::MAX).err().unwrap();
        let refused = refused.to_string();
        assert!(refused.contains("free space"), "{refused}");
    }
}
