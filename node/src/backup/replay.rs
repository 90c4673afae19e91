//! Applies the archived log to the state of a backup, up to a time.

use holdfast_raft::{
    StoredEntry,
    log::segment,
    state::{GroupState, ToApply},
};

use super::{
    BackupError, Manifest, Repository,
    archive::{self, Segment},
    manifest::GroupPosition,
    repository::digest_of,
};
use crate::machine::{
    Engine,
    stopped::{UnusableEntry, written_at},
};

/// Applies all archived entries after the position of the backup, or those up to `at_unix_ms`.
pub(super) async fn replay(
    repository: &Repository,
    manifest: &Manifest,
    position: &GroupPosition,
    state: &GroupState<Engine>,
    at_unix_ms: Option<u64>,
) -> Result<(), BackupError> {
    let (group, mut applied) = (position.group, position.index);
    let mut last_unix_ms = position.clock_unix_ms;
    let segments = archive::segments(repository, &manifest.genesis, group, applied + 1);
    for segment in segments.await? {
        if segment.last <= applied {
            continue;
        }
        let entries = match read_next(repository, &segment, applied).await? {
            Ok(entries) => entries,
            // Nothing that is missing is earlier than the last entry.
            Err(_) if at_unix_ms.is_some_and(|at| at <= last_unix_ms) => break,
            Err(problem) => {
                return Err(unusable(repository, group, &problem, applied, last_unix_ms));
            }
        };
        let later = entries.into_iter().filter(|entry| entry.id.index > applied);
        let mut wanted = Vec::new();
        let mut is_complete = false;
        for entry in later {
            let unix_ms = time_of(&entry, &segment)?;
            if at_unix_ms.is_some_and(|at| unix_ms > at) {
                is_complete = true;
                break;
            }
            last_unix_ms = last_unix_ms.max(unix_ms);
            wanted.push(ToApply { entry, done: None });
        }
        if let Some(last) = wanted.last() {
            applied = last.entry.id.index;
        }
        let done = state.apply(wanted).await;
        done.map_err(|fault| BackupError::of_backup(&segment.object, fault))?;
        if is_complete {
            break;
        }
    }
    Ok(())
}

/// Reads the segment that follows the entry `applied`. If it is unusable, the inner error says what is wrong with the
/// archived log.
async fn read_next(
    repository: &Repository,
    segment: &Segment,
    applied: u64,
) -> Result<Result<Vec<StoredEntry>, String>, BackupError> {
    if segment.first > applied + 1 {
        return Ok(Err("has a gap".to_owned()));
    }
    match read(repository, segment).await {
        Err(BackupError::Damaged { what, cause }) => {
            Ok(Err(format!("is damaged ({what}: {cause})")))
        }
        read => read.map(Ok),
    }
}

/// The archived log cannot be applied after the entry `applied`.
fn unusable(
    repository: &Repository,
    group: u32,
    problem: &str,
    applied: u64,
    last_unix_ms: u64,
) -> BackupError {
    let (place, last) = (repository.place(), super::time_text(last_unix_ms));
    BackupError::Refused(format!(
        "the archived log of partition {group} in {place} {problem} after entry {applied} of {last}; choose that time or an earlier \
         one with --at, or a later backup from `holdfast backup list`"
    ))
}

/// Reads a segment, after its checksum was compared.
pub(super) async fn read(
    repository: &Repository,
    segment: &Segment,
) -> Result<Vec<StoredEntry>, BackupError> {
    let name = &segment.object;
    let bytes = repository.get(name).await?;
    let bytes = bytes.ok_or_else(|| repository.damaged(name, "it is missing"))?;
    if digest_of(&bytes) != segment.sha256 {
        return Err(repository.damaged(name, "its checksum does not match"));
    }
    let entries = segment::decode(&bytes);
    entries.map_err(|fault| BackupError::of_backup(name, fault))
}

/// The group clock when an entry was written, or 0 if it has no time.
fn time_of(entry: &StoredEntry, segment: &Segment) -> Result<u64, BackupError> {
    written_at(entry).map_err(|cause| match cause {
        UnusableEntry::NewerRelease(_) => BackupError::Refused(format!(
            "{} was written by a newer release; restore it with that release",
            segment.object
        )),
        UnusableEntry::Damaged(cause) => BackupError::damaged(&segment.object, cause),
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use holdfast_raft::{GroupId, state::DetachedState};

    use super::*;
    use crate::backup::{BackupLocation, S3Settings};

    #[tokio::test]
    async fn a_backup_can_be_restored_as_it_is_if_the_log_after_it_is_missing_or_damaged() {
        for (first, problem) in [(9, "has a gap after entry 5"), (6, "is damaged")] {
            assert_restored_without_log(first, problem).await;
        }
    }

    /// Restores a backup that ends with entry 5. The log after it has one segment without content, which begins with
    /// `first`.
    async fn assert_restored_without_log(first: u64, problem: &str) {
        let folder = tempfile::tempdir().unwrap();
        let place = BackupLocation::Folder(folder.path().join("backups"));
        let repository = place.create(&S3Settings::default()).unwrap();
        let segment = format!("log/g/1/{first:020}-{:020}-abc", 12);
        repository.put(&segment, Bytes::new()).await.unwrap();
        let manifest = Manifest {
            genesis: "g".to_owned(),
            ..Manifest::default()
        };
        let position = GroupPosition {
            group: 1,
            index: 5,
            digest: String::new(),
            clock_unix_ms: 1_000,
            jumped_ms: 0,
        };
        let state = DetachedState::open(folder.path()).unwrap();
        let group = state.open_group(GroupId(1), Engine::default()).unwrap();

        let replay_until = |at| replay(&repository, &manifest, &position, &group, at);
        replay_until(Some(1_000)).await.unwrap();
        for later in [Some(1_001), None] {
            let refused = replay_until(later).await.unwrap_err().to_string();
            assert!(refused.contains(problem), "{refused}");
            assert!(refused.contains("with --at"), "{refused}");
        }
        group.close();
    }
}
