//! Tries whether this node can make backups in a place, so that a mistake is found before a backup is due.

use std::time::Duration;

use tokio::time::timeout;

use holdfast_raft::Reservation;

use super::{
    BackupError, BackupLocation, Repository, S3Settings, blocking,
    create::{not_formed, verify_place},
};
use crate::api::Api;

/// Requests to S3 are repeated for this long. An operator waits for the answer.
const RETRY_MAX: Duration = Duration::from_secs(2);
/// Clients wait ten seconds for a change of a setting.
const TRIAL_MAX: Duration = Duration::from_secs(5);

/// Tries a place that the cluster does not use yet. A missing folder is created.
pub(crate) async fn new_place(api: &Api, place: &BackupLocation) -> Result<(), BackupError> {
    let reservation = api.groups.reservation().ok_or_else(not_formed)?;
    let trial = async {
        let (folder, data) = (place.clone(), api.backups.data.clone());
        let created = blocking(move || {
            folder.verify_outside(&data)?;
            folder.create_folder()
        });
        created.await??;
        write(place, &api.backups.s3, &reservation).await
    };
    in_time(place, trial).await
}

/// Tries the place that the cluster uses. `last` is the newest backup in it, which may come from another node.
pub(super) async fn known_place(
    api: &Api,
    place: &BackupLocation,
    last: Option<&str>,
) -> Result<(), BackupError> {
    let reservation = api.groups.reservation().ok_or_else(not_formed)?;
    let trial = async {
        verify_folder(place).await?;
        let (folder, data) = (place.clone(), api.backups.data.clone());
        blocking(move || folder.verify_outside(&data)).await??;
        write(place, &api.backups.s3, &reservation).await?;
        let repository = open(api, place).await?;
        match last {
            Some(last) if !repository.has_backup(last).await? => {
                Err(not_shared(place, &format!("backup {last}")))
            }
            Some(_) | None => Ok(()),
        }
    };
    in_time(place, trial).await
}

/// Fails if a folder that this node has tried is gone, or has lost its newest backup. An unmounted disk leaves an empty
/// folder behind.
pub(super) async fn still_mounted(
    api: &Api,
    place: &BackupLocation,
    last: Option<&str>,
) -> Result<(), BackupError> {
    let trial = async {
        verify_folder(place).await?;
        if let (BackupLocation::Folder(_), Some(last)) = (place, last)
            && !open(api, place).await?.has_backup(last).await?
        {
            return Err(BackupError::Refused(format!(
                "the last backup, {last}, has disappeared from {place}; mount the folder that all nodes share, or run `holdfast backup create`"
            )));
        }
        Ok(())
    };
    in_time(place, trial).await
}

/// Opens a place for an operator who waits for the answer.
pub(crate) async fn open(api: &Api, place: &BackupLocation) -> Result<Repository, BackupError> {
    let (to, s3) = (place.clone(), api.backups.s3.clone());
    blocking(move || to.open_with(&s3, RETRY_MAX)).await?
}

fn not_shared(place: &BackupLocation, missing: &str) -> BackupError {
    BackupError::Refused(format!(
        "this node does not find {missing} of another node in {place}, as if each node had a folder of its own there; mount the folder \
         that all nodes share"
    ))
}

/// An object that this node leaves in a place for a moment, so that the others can say whether they find it.
pub(crate) struct Mark {
    repository: Repository,
    pub(crate) id: String,
}

impl Mark {
    pub(crate) async fn leave(api: &Api, place: &BackupLocation) -> Result<Self, BackupError> {
        let repository = open(api, place).await?;
        let id = format!("-{}", uuid::Uuid::new_v4());
        repository.put_trial(&id).await?;
        Ok(Self { repository, id })
    }

    pub(crate) async fn remove(self) {
        self.repository.delete_trial(&self.id).await;
    }
}

/// Fails if this node does not find the mark of another one.
pub(crate) async fn find_mark(
    api: &Api,
    place: &BackupLocation,
    id: &str,
) -> Result<(), BackupError> {
    verify_folder(place).await?;
    if open(api, place).await?.has_trial(id).await? {
        return Ok(());
    }
    Err(not_shared(place, "a file"))
}

/// Refuses a folder that is missing here. It was there when the cluster began to use it, so its disk is not mounted, or
/// other nodes do not share it.
pub(crate) async fn verify_folder(place: &BackupLocation) -> Result<(), BackupError> {
    let BackupLocation::Folder(folder) = place else {
        return Ok(());
    };
    let found = tokio::fs::metadata(folder).await;
    if found.is_ok_and(|found| found.is_dir()) {
        return Ok(());
    }
    Err(BackupError::Refused(format!(
        "this node has no folder {}, to which the cluster makes its backups; mount the folder that all nodes share",
        folder.display()
    )))
}

async fn write(
    place: &BackupLocation,
    s3: &S3Settings,
    reservation: &Reservation,
) -> Result<(), BackupError> {
    let (to, s3) = (place.clone(), s3.clone());
    let repository = blocking(move || to.open_with(&s3, RETRY_MAX)).await??;
    verify_place(&repository, reservation).await?;
    repository.try_writing().await
}

async fn in_time(
    place: &BackupLocation,
    trial: impl Future<Output = Result<(), BackupError>>,
) -> Result<(), BackupError> {
    let tried = timeout(TRIAL_MAX, trial).await;
    tried.unwrap_or_else(|_| {
        Err(BackupError::Storage {
            what: "writing a first file".to_owned(),
            place: place.to_string(),
            cause: format!("there was no answer for {TRIAL_MAX:?}"),
        })
    })
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, fs, sync::Arc};

    use bytes::Bytes;
    use object_store::memory::InMemory;
    use uuid::Uuid;

    use super::*;
    use crate::backup::Repository;
    use crate::backup::repository::Storage;

    fn reservation() -> Reservation {
        Reservation {
            genesis: Uuid::nil(),
            cluster_id: "test".to_owned(),
            namespace: Uuid::nil(),
            members: BTreeMap::new(),
            partitions: 1,
            skipped_indexes: 0,
            recovery: None,
        }
    }

    #[tokio::test]
    async fn a_trial_leaves_nothing_in_the_place_and_refuses_one_with_other_files() {
        let folder = tempfile::tempdir().unwrap();
        let place = BackupLocation::Folder(folder.path().to_owned());
        let (s3, reservation) = (S3Settings::default(), reservation());
        write(&place, &s3, &reservation).await.unwrap();
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
        fs::write(folder.path().join("letters"), "").unwrap();
        let refused = write(&place, &s3, &reservation).await.unwrap_err();
        assert!(refused.to_string().contains("letters"), "{refused}");
    }

    #[tokio::test]
    async fn a_part_of_a_bucket_inside_that_of_other_backups_is_no_new_place() {
        let bucket = Storage::new(Arc::new(InMemory::new()), None);
        let place = |prefix: &str| {
            let place = format!("s3://bucket/{prefix}");
            Repository::new(bucket.clone(), prefix, place)
        };
        let backup = "backups/20261220T150000Z-1a2b3c4d";
        let orders = place("orders");
        orders.put(backup, Bytes::new()).await.unwrap();
        let reservation = reservation();
        for inside in ["orders/before-upgrade", "orders/backups/a/b"] {
            let refused = verify_place(&place(inside), &reservation).await;
            let refused = refused.unwrap_err().to_string();
            let expected = "inside the place of other backups (s3://bucket/orders)";
            assert!(refused.contains(expected), "{refused}");
        }
        let outside = place("orders-2/before-upgrade");
        verify_place(&outside, &reservation).await.unwrap();
        // The cluster of the outer one refuses other files in it.
        let around = Repository::new(bucket, "", "s3://bucket".to_owned());
        let refused = verify_place(&around, &reservation).await.unwrap_err();
        assert!(refused.to_string().contains("such as orders"), "{refused}");
    }

    #[tokio::test]
    async fn a_node_without_the_folder_of_the_backups_names_it() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("backups");
        let place = BackupLocation::Folder(folder.clone());
        let missing = verify_folder(&place).await.unwrap_err().to_string();
        let expected = format!("this node has no folder {}", folder.display());
        assert!(missing.starts_with(&expected), "{missing}");
        place.create_folder().unwrap();
        verify_folder(&place).await.unwrap();
    }
}
