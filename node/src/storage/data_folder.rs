//! The files in the data folder of a node: which of them belong to the node, and which user owns them.

use std::{
    fs, io,
    os::unix::fs::{MetadataExt, lchown},
    path::Path,
};

use holdfast_proto::folder::{
    ADDRESS_FILE, LOCK_FILE, LOG_FILE, NEW_ADDRESS_FILE, NODE_MARK, PRODUCTION_MARK, REGULAR_MARK,
    STORE_FILE,
};
use rustix::process::geteuid;

/// Every file system of the type ext4 has this folder. A disk of its own is empty nevertheless.
pub(crate) const LOST_FOUND: &str = "lost+found";
/// Everything that nodes of this and earlier releases store in the folder itself.
const FILES_OF_NODE: &[&str] = &[
    NODE_MARK,
    LOCK_FILE,
    ADDRESS_FILE,
    NEW_ADDRESS_FILE,
    LOG_FILE,
    STORE_FILE,
    REGULAR_MARK,
    "regular-node.toml.new",
    PRODUCTION_MARK,
    "production.new",
    "kept-settings.toml",
    "kept-settings.toml.new",
    ".gitignore",
    "log",
    "state",
    "state-staging",
    "cluster.toml",
    "cluster.toml.new",
    "release.toml",
    "release.toml.new",
    "hold-level",
    "advertised",
    "lease-term",
    "lease-term.new",
    "restore-incomplete",
    ".holdfast-write",
];
const ROOT: u32 = 0;

/// Whether the folder is empty, or has only files of a node. Other users may need any other files.
pub(crate) fn has_no_other_files(folder: &Path) -> io::Result<bool> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        if name != LOST_FOUND {
            names.push(name);
        }
    }
    let are_known = names
        .iter()
        .all(|name| FILES_OF_NODE.iter().any(|known| name == known));
    // Another program may have a folder `log`, too.
    Ok(names.is_empty() || (are_known && is_of_node(folder)))
}

/// Whether a node has started with this folder before.
pub(crate) fn is_of_node(folder: &Path) -> bool {
    folder.join(NODE_MARK).exists()
}

/// When this value is dropped, files that root has created in a data folder belong to the owner of the folder.
///
/// Otherwise the node could not use them, for example after `sudo holdfast recover`. Declare it before anything that
/// opens the folder, so that it is dropped last.
pub(crate) struct KeptOwner<'a>(&'a Path);

impl<'a> KeptOwner<'a> {
    /// `None` if the folder is not that of a node: a wrong path must not change any owner.
    pub(crate) fn of_node(folder: &'a Path) -> Option<Self> {
        // `then_some` would create the value in any case, and drop it.
        is_of_node(folder).then(|| Self(folder))
    }

    /// For a folder that was empty a moment ago.
    pub(crate) fn of_empty(folder: &'a Path) -> Self {
        Self(folder)
    }
}

impl Drop for KeptOwner<'_> {
    fn drop(&mut self) {
        let Ok(owner) = fs::metadata(self.0) else {
            return;
        };
        // Only root can change the owner of a file.
        if owner.uid() == ROOT || !geteuid().is_root() {
            return;
        }
        if let Err(cause) = give(self.0, owner.uid(), owner.gid()) {
            let folder = self.0.display();
            tracing::warn!(%folder, %cause, "some files belong to root, so the node cannot use them; change that with chown -R");
        }
    }
}

/// Gives the files of root in a folder to another user. It follows no symbolic links.
fn give(folder: &Path, user: u32, group: u32) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let found = match entry.metadata() {
            Ok(found) if entry.file_name() != LOST_FOUND => found,
            Ok(_) => continue,
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => continue,
            Err(cause) => return Err(cause),
        };
        if found.uid() == ROOT {
            lchown(entry.path(), Some(user), Some(group))?;
        }
        if found.is_dir() {
            give(&entry.path(), user, group)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::chown;

    use super::*;

    #[test]
    fn files_that_root_creates_for_a_node_belong_to_the_owner_of_the_folder() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        // Only root can change the owner of a folder.
        let user = if geteuid().is_root() {
            12_345
        } else {
            geteuid().as_raw()
        };
        chown(folder, Some(user), None).unwrap();
        let state = folder.join("state");
        fs::create_dir(&state).unwrap();
        let owner = |path: &Path| fs::metadata(path).unwrap().uid();
        let before = owner(&state);
        drop(KeptOwner::of_node(folder));
        assert_eq!(owner(&state), before, "it is not the folder of a node");

        fs::write(folder.join(NODE_MARK), "").unwrap();
        let kept = KeptOwner::of_node(folder);
        fs::write(state.join("CURRENT"), "").unwrap();
        drop(kept);
        assert_eq!((owner(&state), owner(&state.join("CURRENT"))), (user, user));
    }
}
