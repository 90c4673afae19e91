//! Prepares the machine for a node: the data folder, the limit of open files, and signals.

use std::{
    fs::{self, DirBuilder, Permissions},
    io,
    os::unix::{
        fs::{DirBuilderExt, PermissionsExt},
        process::CommandExt,
    },
    path::Path,
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};

use super::ServeError;
use crate::{
    backup,
    storage::{
        data_folder::{self, has_no_other_files},
        release,
    },
};

/// A node never needs more open files, though some systems allow a billion.
const OPEN_FILES_MAX: u64 = 1 << 20;
/// With fewer open files a busy node has to close connections early.
const OPEN_FILES_MIN: u64 = 4_096;
/// The files that are reserved for data, other nodes and the admin port. If the limit is small, half of it is reserved.
const RESERVED_FILES_MAX: u64 = 2_048;

/// Prepares the data folder, and refuses data that this node must not or cannot use.
pub fn prepare_data(folder: &Path) -> Result<(), ServeError> {
    let path = folder.to_owned();
    if !data_folder::is_of_node(folder)
        && let Some(backups) = backup::backups_around(folder)
    {
        return Err(ServeError::AmongBackups { path, backups });
    }
    if let Err(cause) = prepare_folder(folder) {
        return Err(ServeError::Folder { path, cause });
    }
    // Otherwise an empty node would start, and could form a cluster without the data of the backup.
    if backup::is_incomplete(folder) {
        return Err(ServeError::InterruptedRestore { path });
    }
    release::verify(folder).map_err(ServeError::from)
}

/// Creates the data folder, restricts it to this user unless it has other files, and checks that it can be written.
fn prepare_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)?;
    let mode = fs::metadata(folder)?.permissions().mode();
    let (is_shared, is_open) = (mode & 0o1000 != 0, mode & 0o077 != 0);
    if is_open && !is_shared && has_no_other_files(folder)? {
        fs::set_permissions(folder, Permissions::from_mode(0o700)).unwrap_or_else(|cause| {
            tracing::warn!(data = %folder.display(), %cause, "other users can read the data folder, and its permissions cannot be changed");
        });
    }
    let probe = folder.join(".holdfast-write");
    fs::write(&probe, b"")?;
    fs::remove_file(&probe)
}

/// Raises the limit of open files as far as the system allows. Returns how many connections to the API fit into it.
pub fn raise_open_files() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let mut files = current.unwrap_or(OPEN_FILES_MAX).min(OPEN_FILES_MAX);
    let wanted = maximum.unwrap_or(OPEN_FILES_MAX).min(OPEN_FILES_MAX);
    if files < wanted {
        let raised = Rlimit {
            current: Some(wanted),
            maximum,
        };
        match setrlimit(Resource::Nofile, raised) {
            Ok(()) => files = wanted,
            Err(cause) => tracing::warn!(%cause, "cannot raise the limit of open files"),
        }
    }
    if files < OPEN_FILES_MIN {
        tracing::warn!(
            "only {files} files can be open, so with many clients connections are closed early; raise the hard limit, with \
             `ulimit -Hn 65536` or LimitNOFILE="
        );
    }
    connections_max(files)
}

/// How many connections to the API fit into the current limit of open files.
pub fn connections_allowed() -> usize {
    let files = getrlimit(Resource::Nofile).current;
    connections_max(files.unwrap_or(OPEN_FILES_MAX).min(OPEN_FILES_MAX))
}

fn connections_max(files: u64) -> usize {
    let reserved = (files / 2).min(RESERVED_FILES_MAX);
    usize::try_from(files - reserved).unwrap_or(usize::MAX)
}

/// Handles SIGTERM and SIGINT from now on. The returned future completes when one of them arrives. If the node is still
/// starting by then, the process exits immediately.
pub fn shutdown_signal(is_starting: Arc<AtomicBool>) -> impl Future<Output = ()> + Send + 'static {
    let signals = (
        signal(SignalKind::terminate()),
        signal(SignalKind::interrupt()),
    );
    async move {
        let (Ok(mut terminate), Ok(mut interrupt)) = signals else {
            tracing::warn!(
                "cannot receive signals; stop this node with SIGKILL, from which it recovers"
            );
            return std::future::pending().await;
        };
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        if is_starting.load(Ordering::Relaxed) {
            tracing::info!("stopped while starting; no data is lost");
            exit_immediately();
        }
    }
}

/// Ends a process whose databases are still being opened by other threads.
///
/// An ordinary exit would either wait for these threads, or destroy locks that they use. A program that replaces the
/// process does neither, and exits with status 0.
fn exit_immediately() {
    // The file of the program may have been replaced by an upgrade, which only this path of Linux survives.
    let program = if cfg!(target_os = "linux") {
        "/proc/self/exe".into()
    } else {
        std::env::current_exe().unwrap_or_default()
    };
    let mut replacement = Command::new(program);
    let cause = replacement.arg("--version").stdout(Stdio::null()).exec();
    tracing::warn!(%cause, "cannot exit while starting; the node stops after its start");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(folder: &Path) -> u32 {
        fs::metadata(folder).unwrap().permissions().mode() & 0o7777
    }

    fn create_files_of_node(folder: &Path) {
        fs::create_dir(folder.join("log")).unwrap();
        fs::write(folder.join("WATERMARK"), b"").unwrap();
    }

    #[test]
    fn only_its_user_can_read_the_data_folder() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("a/b");
        prepare_folder(&folder).unwrap();
        assert_eq!(mode(&folder), 0o700);
        // An older release created the folder with these permissions.
        create_files_of_node(&folder);
        fs::set_permissions(&folder, Permissions::from_mode(0o755)).unwrap();
        prepare_folder(&folder).unwrap();
        assert_eq!(mode(&folder), 0o700);
    }

    #[test]
    fn a_folder_with_other_files_or_for_all_users_keeps_its_permissions() {
        let parent = tempfile::tempdir().unwrap();
        for (mode_before, file) in [(0o755, Some("letters")), (0o1777, None)] {
            let folder = parent.path().join(format!("{mode_before:o}"));
            fs::create_dir(&folder).unwrap();
            if let Some(file) = file {
                fs::write(folder.join(file), b"").unwrap();
            }
            fs::set_permissions(&folder, Permissions::from_mode(mode_before)).unwrap();
            prepare_folder(&folder).unwrap();
            assert_eq!(mode(&folder), mode_before);
            create_files_of_node(&folder);
            prepare_folder(&folder).unwrap();
            assert_eq!(mode(&folder), mode_before, "at the second start");
        }
    }

    #[test]
    fn a_folder_of_backups_is_refused_as_data_folder_and_stays_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let manifests = folder.path().join("backups");
        fs::create_dir(&manifests).unwrap();
        fs::write(manifests.join("20261220T150000Z-1a2b3c4d"), b"").unwrap();
        for data in [folder.path().to_owned(), folder.path().join("n1")] {
            let refused = prepare_data(&data).unwrap_err().to_string();
            assert!(refused.contains("prevent further backups"), "{refused}");
        }
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn connections_leave_files_for_data_and_other_nodes() {
        assert_eq!(connections_max(128), 64);
        assert_eq!(connections_max(65_536), 63_488);
    }
}
