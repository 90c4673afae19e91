//! Folders whose names survive a loss of power.
//!
//! Syncing a file does not make its name durable. After a file or folder is created, the folder around it has to be
//! synced before anything in it is acknowledged.

use std::io;
use std::path::{Path, PathBuf};

use crate::platform::fs::{self, File};

/// Creates the folder and its missing parents. Their names are durable on return.
pub(crate) fn create(folder: &Path) -> io::Result<()> {
    let missing: Vec<PathBuf> = folder
        .ancestors()
        .take_while(|path| !path.as_os_str().is_empty() && !fs::exists(path).unwrap_or(false))
        .map(Path::to_owned)
        .collect();
    fs::create_dir_all(folder)?;
    for created in missing {
        let parent = created.parent().filter(|path| !path.as_os_str().is_empty());
        sync(parent.unwrap_or(Path::new(".")))?;
    }
    Ok(())
}

/// Makes the names in this folder durable.
pub(crate) fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}
