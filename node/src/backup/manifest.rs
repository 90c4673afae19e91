//! `Manifest`: what a backup contains, written last, so that an interrupted backup has none.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, iter,
    path::Path,
};

use bytes::Bytes;
use futures::{StreamExt, stream};
use holdfast_scheduler::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    BackupError, Repository,
    repository::{FOLDERS, Listed, digest_of},
};

const FOLDER: &str = "backups";
/// The first line: this, the format, and the digest of the rest.
const HEADER: &str = "holdfast-backup";
const FORMAT: u32 = 1;
/// Manifests that are read at once.
const READS_MAX: usize = 16;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Begins with the second of the last entry. The rest is random.
    pub id: String,
    pub cluster: String,
    /// Distinguishes clusters of the same name.
    pub genesis: String,
    /// The namespace of idempotency keys.
    pub namespace: String,
    pub partitions: u32,
    /// The node that made the backup.
    pub node: u64,
    /// Identifies the data folder of that node.
    pub incarnation: String,
    pub release: String,
    /// The feature level that the data needs.
    pub level: u32,
    /// The newest group clock in the backup.
    pub made_unix_ms: u64,
    pub groups: Vec<GroupPosition>,
    pub files: Vec<StoredFile>,
    /// The size of the files that no earlier backup had.
    pub new_bytes: u64,
}

/// The position of a partition in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupPosition {
    pub group: u32,
    /// The last log entry that the backup contains.
    pub index: u64,
    /// The running digest after it.
    pub digest: String,
    /// The group clock.
    pub clock_unix_ms: u64,
    /// How far this clock had jumped in total.
    #[serde(default)]
    pub jumped_ms: u64,
}

/// A file of the state database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredFile {
    pub name: String,
    pub bytes: u64,
    pub sha256: String,
}

impl StoredFile {
    /// The name of the object with its content.
    pub(super) fn object(&self) -> String {
        format!("files/{}", self.sha256)
    }
}

impl Manifest {
    /// The steady clock of the first partition, which decides when the backup is old.
    pub(super) fn steady_clock(&self) -> Timestamp {
        let first = self.groups.first();
        first.map_or(Timestamp(self.made_unix_ms), |first| {
            Timestamp(first.clock_unix_ms.saturating_sub(first.jumped_ms))
        })
    }

    pub fn total_bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    pub(super) fn encode(&self) -> Bytes {
        let body = serde_json::to_string_pretty(self).expect("all keys are texts");
        format!("{HEADER} {FORMAT} {}\n{body}", digest_of(body.as_bytes())).into()
    }

    /// Reads a manifest. `what` names it in errors.
    fn decode(bytes: &[u8], what: &str) -> Result<Self, BackupError> {
        let damaged = |cause: &str| BackupError::damaged(what, cause);
        let text = std::str::from_utf8(bytes).map_err(|_| damaged("it is not text"))?;
        let (header, body) = text.split_once('\n').unwrap_or((text, ""));
        let mut parts = header.split(' ');
        let (name, format) = (parts.next(), parts.next());
        let format = format.and_then(|format| format.parse::<u32>().ok());
        let (Some(HEADER), Some(format)) = (name, format) else {
            return Err(damaged("it is not the manifest of a backup"));
        };
        if format > FORMAT {
            return Err(BackupError::Refused(format!(
                "{what} has format {format}, and this release knows {FORMAT}; use the release that made the backup, or a newer one"
            )));
        }
        let digest = digest_of(body.as_bytes());
        if parts.next() != Some(digest.as_str()) || format != FORMAT {
            return Err(damaged("its checksum does not match"));
        }
        serde_json::from_str(body).map_err(|cause| damaged(&cause.to_string()))
    }
}

impl Repository {
    pub(super) async fn put_manifest(&self, manifest: &Manifest) -> Result<(), BackupError> {
        let name = format!("{FOLDER}/{}", manifest.id);
        self.put(&name, manifest.encode()).await
    }

    pub(super) async fn manifest(&self, id: &str) -> Result<Manifest, BackupError> {
        let name = format!("{FOLDER}/{id}");
        let bytes = self.get(&name).await?;
        let bytes = bytes.ok_or_else(|| {
            BackupError::Refused(format!(
                "there is no backup {id} in {}; `holdfast backup list` shows all",
                self.place()
            ))
        })?;
        Manifest::decode(&bytes, &format!("{name} in {}", self.place()))
    }

    pub(super) async fn has_backup(&self, id: &str) -> Result<bool, BackupError> {
        let found = self.get(&format!("{FOLDER}/{id}")).await?;
        Ok(found.is_some())
    }

    /// The ids of all backups, the oldest first.
    pub(super) async fn ids(&self) -> Result<Vec<String>, BackupError> {
        let listed = self.list(FOLDER).await?;
        // The place of the backups is often called `backups` itself. So an operator may name the folder above it.
        if listed.iter().any(|object| is_in_place(&object.name)) {
            let place = self.place().trim_end_matches('/');
            return Err(BackupError::Refused(format!(
                "{place} is not the place of the backups, but {place}/{FOLDER} is; name that one"
            )));
        }
        let mut ids: Vec<String> = listed.into_iter().map(|object| object.name).collect();
        let seconds = ids.chunk_by_mut(|one, next| one.split('-').next() == next.split('-').next());
        let seconds: Vec<&mut [String]> = seconds.filter(|ids| ids.len() > 1).collect();
        for same_second in seconds {
            self.sort_by_position(same_second).await?;
        }
        Ok(ids)
    }

    /// Sorts backups by how much of the log they have. One that this release cannot read may be the newest.
    async fn sort_by_position(&self, ids: &mut [String]) -> Result<(), BackupError> {
        let mut positions = BTreeMap::new();
        for id in &*ids {
            let position = match self.manifest(id).await {
                Ok(manifest) => manifest.groups.iter().map(|group| group.index).sum(),
                Err(BackupError::Damaged { .. } | BackupError::Refused(_)) => u64::MAX,
                Err(error) => return Err(error),
            };
            positions.insert(id.clone(), position);
        }
        ids.sort_by_key(|id| positions[id]);
        Ok(())
    }

    /// The place of other backups around this part of a bucket. Of each folder above, it reads only the first page of
    /// names. Those of backups are there, because they begin with a digit.
    pub(super) async fn place_around(&self) -> Option<Self> {
        for outer in iter::successors(self.parent(), Self::parent) {
            let first = outer.list_page(FOLDER).await.unwrap_or_else(|error| {
                // The key may permit only the place itself.
                tracing::debug!(%error, "a folder around the backups cannot be checked");
                Vec::new()
            });
            if first.iter().any(|object| is_id(&object.name)) {
                return Some(outer);
            }
        }
        None
    }

    /// The newest backup with an intact manifest. A damaged one must not prevent the next backup.
    pub(super) async fn newest_manifest(&self) -> Result<Option<Manifest>, BackupError> {
        for id in self.ids().await?.iter().rev() {
            match self.manifest(id).await {
                Err(error @ BackupError::Damaged { .. }) => {
                    tracing::warn!(%error, "a backup cannot be used");
                }
                found => return found.map(Some),
            }
        }
        Ok(None)
    }

    /// The sizes of the stored files, by digest.
    pub(super) async fn stored_files(&self) -> Result<BTreeMap<String, u64>, BackupError> {
        let files = self.list("files").await?.into_iter();
        Ok(files.map(|file| (file.name, file.bytes)).collect())
    }

    /// A file of this backup that is not in the place.
    pub(super) async fn missing_file(
        &self,
        manifest: &Manifest,
    ) -> Result<Option<StoredFile>, BackupError> {
        let stored = self.stored_files().await?;
        let is_missing = |file: &&StoredFile| stored.get(&file.sha256) != Some(&file.bytes);
        Ok(manifest.files.iter().find(is_missing).cloned())
    }

    pub(super) async fn delete_manifests(&self, old: &[Manifest]) -> Result<(), BackupError> {
        let old = old.iter().map(|manifest| manifest.id.clone());
        let old: BTreeSet<String> = old.collect();
        let is_old = move |object: &Listed| old.contains(&object.name);
        self.delete(FOLDER, is_old).await
    }
}

/// Whether an object is in one of the folders that a place for backups has.
fn is_in_place(name: &str) -> bool {
    let folder = name.split_once('/').map(|(folder, _)| folder);
    folder.is_some_and(|folder| FOLDERS.contains(&folder))
}

/// Whether this folder has backups itself, and not only in a subfolder. Blocking.
pub(super) fn has_backups(folder: &Path) -> bool {
    let found = fs::read_dir(folder.join(FOLDER)).into_iter().flatten();
    let mut names = found.flatten().map(|file| file.file_name());
    names.any(|name| is_id(&name.to_string_lossy()))
}

/// Whether a name has the form `20261220T150000Z-1a2b3c4d`.
fn is_id(name: &str) -> bool {
    let is_time = |byte: u8| byte.is_ascii_digit() || byte == b'T';
    name.split_once("Z-").is_some_and(|(time, unique)| {
        (time.len(), unique.len()) == (15, 8) && time.bytes().all(is_time)
    })
}

/// The time with which the id of a backup begins.
pub(super) fn id_time(unix_ms: u64) -> String {
    let ms = i64::try_from(unix_ms).unwrap_or_default();
    let time = jiff::Timestamp::from_millisecond(ms).unwrap_or_default();
    time.strftime("%Y%m%dT%H%M%SZ").to_string()
}

/// Reads the manifests of all backups in a place, the oldest first, and returns the errors of those that cannot be
/// used.
pub async fn list(
    repository: &Repository,
) -> Result<(Vec<Manifest>, Vec<BackupError>), BackupError> {
    let ids = repository.ids().await?.into_iter();
    let reads = ids.map(|id| async move { repository.manifest(&id).await });
    let reads: Vec<_> = reads.collect();
    let mut reads = stream::iter(reads).buffered(READS_MAX);
    let (mut found, mut damaged) = (Vec::new(), Vec::new());
    while let Some(read) = reads.next().await {
        match read {
            Ok(manifest) => found.push(manifest),
            Err(error @ (BackupError::Damaged { .. } | BackupError::Refused(_))) => {
                damaged.push(error);
            }
            Err(error) => return Err(error),
        }
    }
    Ok((found, damaged))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{BackupLocation, S3Settings};

    fn manifest() -> Manifest {
        Manifest {
            id: "20261220T150000Z-1a2b3c4d".into(),
            cluster: "orders".into(),
            genesis: "g".into(),
            namespace: "n".into(),
            partitions: 1,
            node: 2,
            incarnation: "i".into(),
            release: "0.1.0".into(),
            level: 2,
            made_unix_ms: 7,
            groups: vec![GroupPosition {
                group: 1,
                index: 1_234,
                digest: "d".into(),
                clock_unix_ms: 7,
                jumped_ms: 0,
            }],
            files: vec![StoredFile {
                name: "000012.sst".into(),
                bytes: 100,
                sha256: digest_of(b"x"),
            }],
            new_bytes: 100,
        }
    }

    #[test]
    fn every_changed_byte_of_a_manifest_is_detected() {
        let good = manifest().encode();
        assert_eq!(Manifest::decode(&good, "m").unwrap(), manifest());
        for at in 0..good.len() {
            let mut bad = good.to_vec();
            bad[at] ^= 1;
            assert!(Manifest::decode(&bad, "m").is_err(), "byte {at}");
        }
    }

    #[tokio::test]
    async fn a_damaged_manifest_does_not_prevent_the_next_backup() {
        let folder = tempfile::tempdir().unwrap();
        let place = BackupLocation::Folder(folder.path().to_owned());
        let repository = place.create(&S3Settings::default()).unwrap();
        repository.put_manifest(&manifest()).await.unwrap();
        let later = "backups/20261221T150000Z-1a2b3c4d";
        let damaged = Bytes::from_static(b"no manifest");
        repository.put(later, damaged).await.unwrap();
        let newest = repository.newest_manifest().await.unwrap();
        assert_eq!(newest, Some(manifest()));
    }

    #[tokio::test]
    async fn of_two_backups_of_one_second_the_one_with_more_entries_is_the_newest() {
        let folder = tempfile::tempdir().unwrap();
        let place = BackupLocation::Folder(folder.path().to_owned());
        let repository = place.create(&S3Settings::default()).unwrap();
        let ids = ["20261220T150000Z-ffffffff", "20261220T150000Z-00000000"];
        for (index, id) in (1..).zip(ids) {
            let mut backup = manifest();
            backup.id = id.to_owned();
            backup.groups[0].index = index;
            repository.put_manifest(&backup).await.unwrap();
        }
        assert_eq!(repository.ids().await.unwrap(), ids);
    }

    #[tokio::test]
    async fn the_folder_above_the_backups_is_refused_with_the_right_one() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("backups");
        let s3 = S3Settings::default();
        let repository = BackupLocation::Folder(folder.clone()).create(&s3).unwrap();
        repository.put_manifest(&manifest()).await.unwrap();
        assert_eq!(repository.ids().await.unwrap(), [manifest().id]);
        let above = BackupLocation::Folder(parent.path().to_owned())
            .open(&s3)
            .unwrap();
        let refused = above.ids().await.unwrap_err().to_string();
        let right = format!("but {} is", folder.display());
        assert!(refused.contains(&right), "{refused}");
    }

    #[test]
    fn a_newer_format_is_refused_with_what_to_do() {
        let newer = manifest().encode();
        let newer = String::from_utf8(newer.to_vec()).unwrap();
        let newer = newer.replacen("holdfast-backup 1", "holdfast-backup 2", 1);
        let error = Manifest::decode(newer.as_bytes(), "m").unwrap_err();
        assert!(error.to_string().contains("use the release"), "{error}");
        let foreign = Manifest::decode(b"{}", "m").unwrap_err().to_string();
        assert!(foreign.contains("not the manifest"), "{foreign}");
    }
}
