//! Backups of a cluster: makes them while it works, verifies them, and restores nodes from them.
//!
//! A place for backups is a folder or a part of an S3 bucket:
//!
//! | Objects | Content |
//! |---|---|
//! | `files/SHA256` | files of the state database, which several backups share |
//! | `log/GENESIS/GROUP/FIRST-LAST-SHA256` | log entries, with which a restore continues after a backup |
//! | `backups/ID` | the manifest of a backup, which is written last |
//!
//! So an interrupted backup leaves nothing but files that the next one uses. `create` and `archive` write, and
//! `schedule` decides which node does it when. `restore` downloads a backup, and `assemble` makes the state of a new
//! cluster from it.

mod archive;
mod assemble;
mod copies;
mod create;
mod error;
mod hangs;
pub mod jobs;
mod location;
mod manifest;
mod prune;
mod replay;
mod repository;
mod reserve;
mod restore;
pub mod schedule;
#[cfg(test)]
mod tests;
mod transport;
pub(crate) mod trial;
mod verify;

use std::io;

use jiff::Timestamp;

pub use assemble::RestoreReport;
pub use copies::{Copies, NewRun, add_copies};
pub use create::{Occasion, Progress};
pub use error::BackupError;
pub(crate) use location::backups_around;
pub use manifest::{Manifest, list};
pub use repository::Repository;
pub(crate) use restore::is_incomplete;
pub use restore::{Wanted, has_data, restore};
pub use verify::{Verified, verify};

pub use crate::settings::backups::{BackupLocation, S3Settings};

/// Runs `work` on a thread that may wait for a disk.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, BackupError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|cause| BackupError::Local {
        what: "a task of the backup ended early".to_owned(),
        cause: io::Error::other(cause),
    })
}

/// Writes a time as `2026-12-20T15:00:00Z`, which `--at` accepts.
pub fn time_text(unix_ms: u64) -> String {
    let ms = i64::try_from(unix_ms).unwrap_or_default();
    Timestamp::from_millisecond(ms)
        .unwrap_or_default()
        .to_string()
}
