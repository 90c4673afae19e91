//! Why a backup could not be made, read or restored, with what to do next.

use std::{error::Error, fmt, io};

use holdfast_raft::StorageFault;

/// RocksDB describes the errors of files only in words.
const NO_SPACE: &str = "No space left on device";

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The request cannot succeed as it is. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// The same request can succeed later.
    #[error("{0}")]
    NotNow(String),
    #[error(
        "no backup was made, because this node has no quorum ({0}); see `holdfast cluster status`, and run the command again"
    )]
    NoQuorum(String),
    #[error("the backup failed because of a bug in Holdfast; report it with the log of the node")]
    Bug,
    #[error(
        "{place} needs credentials, and {missing} missing; set the environment variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
         name a file with them in the setting backup.credentials"
    )]
    NoCredentials {
        place: String,
        /// The names of the missing variables with their verb, such as `AWS_ACCESS_KEY_ID is`.
        missing: String,
    },
    #[error(
        "the disk of {place} {}; free space there and run the command again, earlier backups are intact",
        lack_of_space(*file_bytes)
    )]
    DiskFull {
        place: String,
        /// The size of the file that did not fit, if it is known.
        file_bytes: Option<u64>,
    },
    #[error(
        "{file} in {place} has disappeared while a backup needed it, so there is no new backup; run the command again"
    )]
    Incomplete { file: String, place: String },
    #[error("{what} in {place} failed: {cause}; {}", storage_advice(.place, .cause))]
    Storage {
        /// The operation, such as `reading backups/1`.
        what: String,
        place: String,
        cause: String,
    },
    #[error(
        "{what} is damaged: {cause}; restore another backup, which `holdfast backup list` shows"
    )]
    Damaged { what: String, cause: String },
    /// The data of this node, or a database on its disk.
    #[error(transparent)]
    Node(#[from] StorageFault),
    #[error("{what}: {cause}{}", next_step(.cause))]
    Local {
        what: String,
        #[source]
        cause: io::Error,
    },
}

impl BackupError {
    pub(super) fn damaged(what: impl Into<String>, cause: impl fmt::Display) -> Self {
        Self::Damaged {
            what: what.into(),
            cause: cause.to_string(),
        }
    }

    /// A fault of the state that a backup contains. `what` names the backup.
    pub(super) fn of_backup(what: &str, fault: StorageFault) -> Self {
        match fault {
            StorageFault::Corrupt { what: part, cause } => {
                Self::damaged(what, format!("{part}: {cause}"))
            }
            fault @ StorageFault::Apply { .. } => Self::damaged(what, fault),
            StorageFault::Io { what, cause } if cause.contains(NO_SPACE) => {
                Self::local(what)(io::ErrorKind::StorageFull.into())
            }
            fault => Self::Node(fault),
        }
    }

    /// Whether a disk is full: that of the place, or that of this node.
    pub(crate) fn is_disk_full(&self) -> bool {
        match self {
            Self::DiskFull { .. } => true,
            Self::Local { cause, .. } => is_full(cause.kind()),
            Self::Node(StorageFault::Io { cause, .. }) => cause.contains(NO_SPACE),
            Self::Refused(_)
            | Self::NotNow(_)
            | Self::NoQuorum(_)
            | Self::Bug
            | Self::NoCredentials { .. }
            | Self::Incomplete { .. }
            | Self::Storage { .. }
            | Self::Damaged { .. }
            | Self::Node(_) => false,
        }
    }

    /// Whether the storage has refused an upload because it had no checksum.
    pub(super) fn demands_checksum(&self) -> bool {
        matches!(self, Self::Storage { cause, .. } if names_checksum(cause))
    }

    /// Adds the size of the file whose upload has failed.
    pub(super) fn while_storing(self, file_bytes: u64) -> Self {
        match self {
            Self::DiskFull { place, .. } => Self::DiskFull {
                place,
                file_bytes: Some(file_bytes),
            },
            other => other,
        }
    }

    /// An error of a file or folder on this machine.
    pub(super) fn local(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let what = what.into();
        move |cause| Self::Local { what, cause }
    }

    /// An error of the storage behind `place`.
    pub(super) fn storage(what: &str, place: &str, cause: &(dyn Error + 'static)) -> Self {
        let (place, what) = (place.to_owned(), what.to_owned());
        let causes = std::iter::successors(Some(cause), |&cause| cause.source());
        let of_files = causes.clone();
        for cause in of_files.filter_map(|cause| cause.downcast_ref::<io::Error>()) {
            match cause.kind() {
                kind if is_full(kind) => {
                    return Self::DiskFull {
                        place,
                        file_bytes: None,
                    };
                }
                kind @ (io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem)
                    if !place.contains("://") =>
                {
                    let what = format!("{what} in {place}");
                    let cause = io::Error::new(kind, cause.to_string());
                    return Self::Local { what, cause };
                }
                _ => {}
            }
        }
        // The innermost cause is the one that people can act on. The outer ones repeat it.
        let cause = causes.last().map_or_default(ToString::to_string);
        Self::Storage { what, place, cause }
    }
}

fn is_full(kind: io::ErrorKind) -> bool {
    matches!(
        kind,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// After a large file was refused, its parts are deleted, so the disk seems to have space.
fn lack_of_space(file_bytes: Option<u64>) -> String {
    match file_bytes.map(|bytes| bytes >> 20) {
        None | Some(0) => "is full".to_owned(),
        Some(mib) => format!("has no room for a file of {mib} MiB"),
    }
}

/// S3 has no code for a missing checksum. The texts differ between makers, but name the oldest header for one.
fn names_checksum(cause: &str) -> bool {
    cause.to_ascii_lowercase().contains("content-md5")
}

/// What to do if a place does not work.
fn storage_advice(place: &str, cause: &str) -> &'static str {
    if !place.contains("://") {
        "check the place and run the command again"
    } else if names_checksum(cause) {
        "this storage accepts no SHA-256 in place of MD5, so upgrade it, or choose a bucket without Object Lock"
    } else {
        "check the endpoint, the bucket and the key and run the command again"
    }
}

/// What to do about an error of a file or folder on this machine.
fn next_step(cause: &io::Error) -> &'static str {
    match cause.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::IsADirectory => "; check the path",
        io::ErrorKind::AlreadyExists | io::ErrorKind::NotADirectory => {
            "; there is a file in its place, so choose another folder"
        }
        io::ErrorKind::PermissionDenied => {
            "; let the user of this process read and write there, or choose another folder"
        }
        io::ErrorKind::ReadOnlyFilesystem => {
            "; choose another folder, or allow this one with ReadWritePaths= in the systemd unit"
        }
        kind if is_full(kind) => "; free space there, or choose a folder on another disk",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_recognized_behind_other_errors() {
        let full = io::Error::from(io::ErrorKind::StorageFull);
        let wrapped = object_store::Error::Generic {
            store: "LocalFileSystem",
            source: Box::new(full),
        };
        let error = BackupError::storage("writing files/1", "/mnt/backups", &wrapped);
        assert!(matches!(error, BackupError::DiskFull { .. }), "{error}");
        assert!(error.to_string().contains("/mnt/backups is full;"));
        // Its parts are deleted again, so that users see a disk with much space.
        let error = error.while_storing(12 << 20).to_string();
        assert!(error.contains("no room for a file of 12 MiB"), "{error}");
    }

    #[test]
    fn an_existing_folder_that_cannot_be_written_is_refused_with_what_to_do() {
        for (kind, step) in [
            (io::ErrorKind::PermissionDenied, "let the user"),
            (io::ErrorKind::ReadOnlyFilesystem, "ReadWritePaths="),
        ] {
            let wrapped = object_store::Error::Generic {
                store: "LocalFileSystem",
                source: Box::new(io::Error::new(kind, "no such right")),
            };
            let error = BackupError::storage("writing files/1", "/mnt/backups", &wrapped);
            let text = error.to_string();
            let expected = "writing files/1 in /mnt/backups: no such right; ";
            assert!(text.starts_with(expected) && text.contains(step), "{text}");
        }
    }

    #[test]
    fn a_disk_that_is_full_during_a_restore_is_named_with_what_to_do() {
        let cause = "IO error: No space left on device: While appending to file: /data/000012.sst: No space left on device";
        let fault = StorageFault::io("writing the state", cause);
        let text = BackupError::of_backup("backup 1", fault).to_string();
        assert!(text.starts_with("writing the state: "), "{text}");
        assert!(text.contains("free space there"), "{text}");
    }

    #[test]
    fn an_error_of_a_folder_says_what_to_do() {
        for (kind, step) in [
            (io::ErrorKind::AlreadyExists, "a file in its place"),
            (io::ErrorKind::PermissionDenied, "let the user"),
            (io::ErrorKind::ReadOnlyFilesystem, "ReadWritePaths="),
            (io::ErrorKind::StorageFull, "free space"),
            (io::ErrorKind::NotADirectory, "there is a file"),
        ] {
            let error = BackupError::local("creating /mnt/backups")(kind.into());
            let text = error.to_string();
            assert!(text.starts_with("creating /mnt/backups: "), "{text}");
            assert!(text.contains(step), "{text}");
        }
    }
}
