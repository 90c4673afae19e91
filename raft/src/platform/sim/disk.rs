//! The disks of all simulated nodes: databases by path, and files with the part of them that is synced.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::store::{Rows, Store};
use super::{Dice, trace};

/// The error code of Linux for a full disk.
const ENOSPC: i32 = 28;

thread_local! {
    static DISKS: Disks = Disks::default();
}

#[derive(Default)]
struct Disks {
    databases: Mutex<BTreeMap<PathBuf, Arc<Mutex<Store>>>>,
    files: Mutex<BTreeMap<PathBuf, Arc<Mutex<Content>>>>,
    tables: Mutex<BTreeMap<PathBuf, Rows>>,
    folders: Mutex<BTreeSet<PathBuf>>,
    /// Names that were created since the folder around them was synced, in order.
    unsynced_names: Mutex<Vec<PathBuf>>,
    /// Decides how many unsynced names a loss of power takes. `None`: it takes none.
    name_loss: Mutex<Option<Dice>>,
    /// Whether syncing a folder has no effect.
    ignores_folder_syncs: Mutex<bool>,
    /// The free space of each node's disk in percent, where it is not 100.
    free_percent: Mutex<BTreeMap<PathBuf, u64>>,
}

impl Disks {
    fn add_name(&self, path: &Path) {
        self.unsynced_names.lock().push(path.to_owned());
    }

    /// Removes a name, and everything below it.
    fn remove(&self, name: &Path) {
        let is_other = |path: &PathBuf| !path.starts_with(name);
        self.databases.lock().retain(|path, _| is_other(path));
        self.files.lock().retain(|path, _| is_other(path));
        self.tables.lock().retain(|path, _| is_other(path));
        self.folders.lock().retain(is_other);
    }

    /// Keeps a random number of the first unsynced names below `folder`, and removes the others.
    fn lose_names(&self, folder: &Path) {
        let mut names = self.unsynced_names.lock();
        let (own, others) = names.drain(..).partition(|path| path.starts_with(folder));
        *names = others;
        let own: Vec<PathBuf> = own;
        let mut name_loss = self.name_loss.lock();
        let Some(rng) = name_loss.as_mut().filter(|_| !own.is_empty()) else {
            return;
        };
        let kept = usize::try_from(rng.below(own.len() as u64 + 1)).unwrap_or(0);
        for name in &own[kept..] {
            trace(&format!("disk {} loses its name", name.display()));
            self.remove(name);
        }
    }
}

/// From now on, a loss of power takes unsynced names.
pub fn lose_names(seed: u64) {
    DISKS.with(|disks| *disks.name_loss.lock() = Some(Dice::new(seed)));
}

/// From now on, syncing a folder has no effect. A test of the simulation must notice it.
pub fn ignore_folder_syncs() {
    DISKS.with(|disks| *disks.ignores_folder_syncs.lock() = true);
}

/// Sets the free space of the disk below `folder`. With 0 percent every write fails.
pub fn set_free_percent(folder: &Path, percent: u64) {
    trace(&format!("disk {} has {percent} % free", folder.display()));
    DISKS.with(|disks| disks.free_percent.lock().insert(folder.to_owned(), percent));
}

pub fn free_percent(folder: &Path) -> u64 {
    DISKS.with(|disks| {
        let free = disks.free_percent.lock();
        free.get(folder).copied().unwrap_or(100)
    })
}

pub(super) fn is_full(path: &Path) -> bool {
    DISKS.with(|disks| {
        let free = disks.free_percent.lock();
        let mut full = free.iter().filter(|(_, percent)| **percent == 0);
        full.any(|(folder, _)| path.starts_with(folder))
    })
}

/// Damages one of the values in the log below `folder`. Returns whether there was any.
pub fn rot_log(folder: &Path, rng: &mut Dice) -> bool {
    let path = folder.join("log");
    let store = DISKS.with(|disks| disks.databases.lock().get(&path).cloned());
    let rotten = store.and_then(|store| store.lock().rot(rng));
    if let Some((key, rot)) = &rotten {
        trace(&format!("disk {}: {key:02x?} {rot:?}", path.display()));
    }
    rotten.is_some()
}

/// Whether a read has met a damaged value below `folder`.
pub fn is_rot_seen(folder: &Path) -> bool {
    DISKS.with(|disks| {
        let databases = disks.databases.lock();
        let mut own = databases
            .iter()
            .filter(|(path, _)| path.starts_with(folder));
        own.any(|(_, store)| store.lock().is_rot_seen)
    })
}

#[derive(Debug, Default)]
struct Content {
    now: Vec<u8>,
    synced: Vec<u8>,
}

/// How a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The process is killed. Everything that the operating system has survives, synced or not.
    Killed,
    /// The machine loses power. Unsynced data is lost from some record on.
    PowerLost,
}

/// Leaves of everything below `folder` what such an end leaves.
pub fn crash(folder: &Path, end: End, rng: &mut Dice) {
    DISKS.with(|disks| {
        for (path, store) in disks.databases.lock().iter() {
            if path.starts_with(folder) {
                let (kept, lost) = store.lock().crash(end, rng);
                trace(&format!(
                    "disk {} {end:?}: {kept} unsynced records kept, {lost} lost",
                    path.display()
                ));
            }
        }
        for (path, content) in disks.files.lock().iter() {
            if path.starts_with(folder) && end == End::PowerLost && rng.chance(50) {
                let mut content = content.lock();
                content.now = content.synced.clone();
            }
        }
        if end == End::PowerLost {
            disks.lose_names(folder);
        }
    });
}

/// The value that is left after a loss of power that keeps only synced data.
pub(crate) fn durable(database: &Path, key: &[u8]) -> Option<bytes::Bytes> {
    DISKS.with(|disks| {
        let databases = disks.databases.lock();
        databases.get(database)?.lock().durable(key)
    })
}

pub(super) fn database(path: &Path) -> Arc<Mutex<Store>> {
    DISKS.with(|disks| {
        let mut databases = disks.databases.lock();
        if !databases.contains_key(path) {
            disks.add_name(path);
        }
        Arc::clone(databases.entry(path.to_owned()).or_default())
    })
}

pub(super) fn put_table(path: PathBuf, rows: Rows) {
    DISKS.with(|disks| disks.tables.lock().insert(path, rows));
}

pub(super) fn take_table(path: &Path) -> Option<Rows> {
    DISKS.with(|disks| disks.tables.lock().remove(path))
}

pub(crate) fn create_dir_all(folder: impl AsRef<Path>) -> io::Result<()> {
    let folder = folder.as_ref();
    let is_missing = |path: &&Path| !exists(path).unwrap_or(false);
    let mut missing: Vec<&Path> = folder.ancestors().take_while(is_missing).collect();
    if !missing.is_empty() && is_full(folder) {
        return Err(io::Error::from_raw_os_error(ENOSPC));
    }
    missing.reverse();
    DISKS.with(|disks| {
        for created in missing {
            disks.folders.lock().insert(created.to_owned());
            disks.add_name(created);
        }
    });
    Ok(())
}

#[expect(clippy::unnecessary_wraps, reason = "a real disk may fail")]
pub(crate) fn remove_dir_all(folder: impl AsRef<Path>) -> io::Result<()> {
    let folder = folder.as_ref();
    DISKS.with(|disks| disks.remove(folder));
    Ok(())
}

/// Whether the folder exists. The root always does.
#[expect(clippy::unnecessary_wraps, reason = "a real disk may fail")]
pub(crate) fn exists(folder: impl AsRef<Path>) -> io::Result<bool> {
    let folder = folder.as_ref();
    let is_created = DISKS.with(|disks| disks.folders.lock().contains(folder));
    Ok(is_created || folder.parent().is_none())
}

/// A file, or a folder. Syncing a folder makes the names in it durable.
#[derive(Debug)]
pub(crate) struct File {
    content: Arc<Mutex<Content>>,
    folder: Option<PathBuf>,
}

impl File {
    pub(crate) fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref();
        let found = DISKS.with(|disks| disks.files.lock().get(path).cloned());
        let is_folder = exists(path)?;
        // A table is durable from the start. As a file it is empty, since only an ingest reads its rows.
        let is_table = DISKS.with(|disks| disks.tables.lock().contains_key(path));
        let folder = is_folder.then(|| path.to_owned());
        match found {
            Some(content) => Ok(Self { content, folder }),
            None if is_folder || is_table => Ok(Self {
                content: Arc::default(),
                folder,
            }),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    #[expect(clippy::unnecessary_wraps, reason = "a real disk may fail")]
    pub(crate) fn sync_all(&self) -> io::Result<()> {
        let mut content = self.content.lock();
        content.synced = content.now.clone();
        if let Some(folder) = &self.folder {
            let is_elsewhere = |name: &PathBuf| name.parent() != Some(folder);
            DISKS.with(|disks| {
                if !*disks.ignores_folder_syncs.lock() {
                    disks.unsynced_names.lock().retain(is_elsewhere);
                }
            });
        }
        Ok(())
    }

    pub(crate) fn sync_data(&self) -> io::Result<()> {
        self.sync_all()
    }
}

pub(crate) trait FileExt {
    fn read_at(&self, to: &mut [u8], at: u64) -> io::Result<usize>;
    fn write_all_at(&self, from: &[u8], at: u64) -> io::Result<()>;
}

impl FileExt for File {
    fn read_at(&self, to: &mut [u8], at: u64) -> io::Result<usize> {
        let content = self.content.lock();
        let at = usize::try_from(at).unwrap_or(usize::MAX);
        let from = content.now.get(at..).unwrap_or_default();
        let len = from.len().min(to.len());
        to[..len].copy_from_slice(&from[..len]);
        Ok(len)
    }

    fn write_all_at(&self, from: &[u8], at: u64) -> io::Result<()> {
        let mut content = self.content.lock();
        let at = usize::try_from(at).unwrap_or(usize::MAX);
        let end = at + from.len();
        if content.now.len() < end {
            content.now.resize(end, 0);
        }
        content.now[at..end].copy_from_slice(from);
        Ok(())
    }
}

#[derive(Debug, Default)]
pub(crate) struct OpenOptions {
    create: bool,
    truncate: bool,
}

impl OpenOptions {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn read(&mut self, _read: bool) -> &mut Self {
        self
    }

    pub(crate) fn write(&mut self, _write: bool) -> &mut Self {
        self
    }

    pub(crate) fn create(&mut self, create: bool) -> &mut Self {
        self.create = create;
        self
    }

    pub(crate) fn truncate(&mut self, truncate: bool) -> &mut Self {
        self.truncate = truncate;
        self
    }

    pub(crate) fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let path = path.as_ref();
        let content = DISKS.with(|disks| {
            let mut files = disks.files.lock();
            if self.create {
                if !files.contains_key(path) {
                    disks.add_name(path);
                }
                return Some(Arc::clone(files.entry(path.to_owned()).or_default()));
            }
            files.get(path).cloned()
        });
        let content = content.ok_or(io::ErrorKind::NotFound)?;
        if self.truncate {
            content.lock().now.clear();
        }
        Ok(File {
            content,
            folder: None,
        })
    }
}
