//! Verifies a backup by restoring it into a temporary folder, and checks the archived log.

use std::{
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use futures::future::try_join_all;

use holdfast_proto::v1;
use holdfast_raft::{Fault, GroupId, Overlay, state::DetachedState};
use holdfast_scheduler::{invariants, levels, memory_indexes::MemoryIndexes, rows};

use super::{
    BackupError, Manifest, Progress, Repository, archive, blocking, replay,
    restore::{Wanted, choose, restore_into, verify_space},
};
use crate::machine::stopped;

/// Segments that are read at once. Most of them are small, so that waiting for the storage takes the time.
const READS_MAX: usize = 8;

/// What a backup that is intact contains.
#[derive(Debug, Clone)]
pub struct Verified {
    pub manifest: Manifest,
    pub rows: u64,
    /// The objects with archived log entries.
    pub segments: usize,
    pub restored: v1::RestoredReply,
}

/// Reads every byte of a backup and of the archived log of its cluster, restores it, and runs the invariants of the
/// state machine. `temporary` gets as large as the backup, and is empty afterwards.
pub async fn verify(
    repository: &Repository,
    wanted: &Wanted,
    temporary: &Path,
    progress: &Progress,
) -> Result<Verified, BackupError> {
    let manifest = choose(repository, wanted).await?;
    verify_space(temporary, manifest.total_bytes())?;
    let mut segments = 0;
    for position in &manifest.groups {
        let archived = archive::segments(repository, &manifest.genesis, position.group, 0).await?;
        for part in archived.chunks(READS_MAX) {
            let reads = part.iter().map(|segment| replay::read(repository, segment));
            try_join_all(reads).await?;
        }
        segments += archived.len();
    }
    let folder = Temporary::create(temporary)?;
    let restored = restore_into(repository, &manifest, &folder.0, wanted, progress).await?;
    let (path, partitions) = (folder.0.clone(), manifest.partitions);
    let what = format!("backup {}", manifest.id);
    let rows = blocking(move || check_state(&path, partitions, &what)).await??;
    Ok(Verified {
        manifest,
        rows,
        segments,
        restored: restored.summary,
    })
}

/// Returns the number of rows.
fn check_state(folder: &Path, partitions: u32, what: &str) -> Result<u64, BackupError> {
    let failed = |fault| BackupError::of_backup(what, fault);
    let state = DetachedState::open(folder).map_err(failed)?;
    let mut count = 0;
    for group in (1..=partitions).map(GroupId) {
        let checked = state.with_rows(group, check_rows).map_err(failed)?;
        count += checked.map_err(|cause| BackupError::damaged(what, cause))?;
    }
    Ok(count)
}

fn check_rows(rows: &mut Overlay<'_>) -> Result<u64, Fault> {
    let count = stopped::verify_rows(rows)?;
    stopped::read(rows, |rows| {
        let indexes = MemoryIndexes::rebuild(rows)?;
        let violations = invariants::check_since(rows, &indexes, levels::FIRST)?;
        match violations.first() {
            Some(first) => Err(rows::Fault(format!(
                "{} rules do not hold, first: {first}",
                violations.len()
            ))),
            None => Ok(count),
        }
    })
}

/// A folder that only its owner can read, and that is deleted with this value.
struct Temporary(PathBuf);

impl Temporary {
    fn create(parent: &Path) -> Result<Self, BackupError> {
        let path = parent.join(format!("holdfast-verify-{}", uuid::Uuid::new_v4()));
        let created = DirBuilder::new().mode(0o700).create(&path);
        created.map_err(BackupError::local(format!("creating {}", path.display())))?;
        Ok(Self(path))
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if let Err(cause) = fs::remove_dir_all(&self.0) {
            tracing::warn!(folder = %self.0.display(), %cause, "a temporary folder is left");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn other_users_cannot_read_the_temporary_copy_of_a_backup() {
        let parent = tempfile::tempdir().unwrap();
        let folder = Temporary::create(parent.path()).unwrap();
        let mode = fs::metadata(&folder.0).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
    }
}
