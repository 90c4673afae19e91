//! `FolderClaim`: lets a node that a person has started be the node of the endpoint `file:FOLDER`.
//!
//! Clients then join it instead of starting one. If they have started one before, it makes way.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use holdfast_proto::folder::{self, Announcement};
use tokio::time::{Instant, sleep};

use super::{Node, ServeError, system};

/// A node that a client is starting has to be ready before it can be asked to end.
const FREE_WITHIN: Duration = Duration::from_secs(30);
/// Clients try less often, so that they do not start another node in between.
const TRY_EVERY: Duration = Duration::from_millis(1);

pub struct FolderClaim {
    folder: PathBuf,
    // The fields are dropped in this order, so that no other node starts while this one is announced.
    announcement: Option<File>,
    _lock: File,
}

impl FolderClaim {
    /// Claims a folder if it has ever been an endpoint. Other folders get no further files.
    pub(super) async fn if_endpoint(folder: &Path) -> Result<Option<Self>, ServeError> {
        if !folder.join(folder::LOCK_FILE).exists() {
            return Ok(None);
        }
        Self::take(folder).await.map(Some)
    }

    /// Claims a folder, which is created if it is missing.
    pub async fn take(folder: &Path) -> Result<Self, ServeError> {
        // A folder that this node cannot use gets no files, and keeps the node that it has.
        system::prepare_data(folder)?;
        let path = folder.to_owned();
        match wait_for_lock(folder).await {
            Ok(Some(lock)) => Ok(Self {
                folder: path,
                announcement: None,
                _lock: lock,
            }),
            Ok(None) => Err(ServeError::InUse { path }),
            Err(cause) => Err(ServeError::Folder { path, cause }),
        }
    }

    /// Lets clients find the node, until the claim is dropped.
    pub fn announce(&mut self, node: &Node) -> Result<(), ServeError> {
        let announcement = Announcement {
            api: node.api.api_address.clone(),
            process: std::process::id(),
            is_on_demand: false,
        };
        let published = announcement.publish(&self.folder);
        let path = self.folder.clone();
        let file = published.map_err(|cause| ServeError::Announcement { path, cause })?;
        self.announcement = Some(file);
        Ok(())
    }
}

/// `None` if the folder has a node that does not make way.
async fn wait_for_lock(folder: &Path) -> io::Result<Option<File>> {
    let deadline = Instant::now() + FREE_WITHIN;
    while Instant::now() < deadline {
        if let Some(lock) = folder::try_lock(folder)? {
            return Ok(Some(lock));
        }
        match Announcement::of_running(folder)? {
            Some(node) if node.is_on_demand => {
                tracing::info!(
                    process = node.process,
                    "taking the folder over from the node that a client has started"
                );
                fs::remove_file(folder.join(folder::ADDRESS_FILE))?;
            }
            Some(_) => return Ok(None),
            None => {}
        }
        sleep(TRY_EVERY).await;
    }
    Ok(None)
}
