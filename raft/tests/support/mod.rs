//! A small state machine, and copies of data folders as a crash would leave them, for all tests of this crate.
#![allow(dead_code, reason = "each test program uses only a part")]

pub mod cluster;
pub mod counters;
pub mod delayed_log;
pub mod load;
#[path = "../../../local/src/proxy.rs"]
pub mod proxy;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use holdfast_raft::state::ToApply;
use holdfast_raft::{
    Applied, Encoded, EntryKind, EntryStamp, Fault, LogId, Machine, NodeId, Overlay, RowSnapshot,
    StoredEntry, failpoints,
};
use parking_lot::{Condvar, Mutex};
use tempfile::TempDir;

/// Longer than anything takes on a slow machine.
pub const TIMEOUT: Duration = Duration::from_secs(20);
pub const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Panics if `future` takes too long.
pub async fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future)
        .await
        .expect("this takes too long")
}

/// Polls until `condition` holds. `what` describes the condition.
pub async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < TIMEOUT, "this never happened: {what}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits for a process that has to end by itself. Kills it, and fails, if it does not.
pub fn wait_for_exit(mut child: Child, within: Duration) -> ExitStatus {
    let began = Instant::now();
    loop {
        if let Some(exit) = child.try_wait().unwrap() {
            return exit;
        }
        if began.elapsed() > within {
            child.kill().unwrap();
            child.wait().unwrap();
            panic!("the process is still alive after {within:?}");
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[derive(Debug, Clone)]
pub enum Command {
    /// Adds one to the count of this id, and stores `padding` more bytes with it.
    Add { id: u64, padding: usize },
    /// Like `Add`, with these bytes as the padding.
    Store { id: u64, value: Vec<u8> },
    /// Deletes the count of this id.
    Remove(u64),
    /// Stores a row of this size. It can be larger than any command.
    LargeRow(usize),
    /// Waits until the gate is open.
    Wait,
    /// No replica can apply this command.
    Poison,
}

pub fn add(id: u64) -> Command {
    Command::Add { id, padding: 0 }
}

/// Each id is used once in a process.
pub fn new_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Blocks `Command::Wait` while closed.
#[derive(Default)]
pub struct Gate {
    is_closed: Mutex<bool>,
    opened: Condvar,
}

impl Gate {
    pub fn close(&self) {
        *self.is_closed.lock() = true;
    }

    pub fn open(&self) {
        *self.is_closed.lock() = false;
        self.opened.notify_all();
    }

    fn wait(&self) {
        let mut is_closed = self.is_closed.lock();
        while *is_closed {
            self.opened.wait(&mut is_closed);
        }
    }
}

/// Counts commands: all of them, and those of each id. Its rows also contain the index of the last entry with commands.
#[derive(Default)]
pub struct Register {
    pub gate: Arc<Gate>,
}

const COUNT: &[u8] = b"count";
const LAST_INDEX: &[u8] = b"last";

fn id_key(id: u64) -> Bytes {
    let mut key = BytesMut::from(&b"id"[..]);
    key.put_u64(id);
    key.freeze()
}

fn number(row: Option<Bytes>) -> u64 {
    row.map_or(0, |mut row| row.get_u64())
}

impl Machine for Register {
    type Command = Command;
    /// The count after the command.
    type Reply = u64;
    type Effect = u64;
    type Dirty = u64;

    fn encode(command: &Command) -> Encoded {
        let mut item = BytesMut::new();
        match command {
            Command::Add { id, padding } => {
                item.put_u8(0);
                item.put_u64(*id);
                item.put_u32(u32::try_from(*padding).unwrap());
                item.put_bytes(7, *padding);
            }
            Command::Store { id, value } => {
                item.put_u8(0);
                item.put_u64(*id);
                item.put_u32(u32::try_from(value.len()).unwrap());
                item.put_slice(value);
            }
            Command::Wait => item.put_u8(1),
            Command::Poison => item.put_u8(2),
            Command::Remove(id) => {
                item.put_u8(3);
                item.put_u64(*id);
            }
            Command::LargeRow(bytes) => {
                item.put_u8(4);
                item.put_u64(new_id());
                item.put_u32(u32::try_from(*bytes).unwrap());
            }
        }
        Encoded::Item(item.freeze())
    }

    fn entry(_: EntryStamp, items: &[Bytes]) -> Bytes {
        items.concat().into()
    }

    fn apply(
        &mut self,
        rows: &mut Overlay<'_>,
        at: u64,
        entry: &Bytes,
    ) -> Result<Applied<u64, u64>, Fault> {
        let mut entry = &entry[..];
        let (mut replies, mut effects) = (Vec::new(), Vec::new());
        while entry.has_remaining() {
            match entry.get_u8() {
                0 => {
                    let (id, padding) = (entry.get_u64(), entry.get_u32() as usize);
                    let mut value = BytesMut::new();
                    value.put_u64(number(rows.get(&id_key(id)).unwrap()) + 1);
                    value.put_slice(&entry[..padding]);
                    entry.advance(padding);
                    rows.put(id_key(id), value.freeze());
                    let count = number(rows.get(COUNT).unwrap()) + 1;
                    rows.put(
                        Bytes::from_static(COUNT),
                        Bytes::from(count.to_be_bytes().to_vec()),
                    );
                    effects.push(id);
                }
                1 => self.gate.wait(),
                3 => rows.delete(id_key(entry.get_u64())),
                4 => {
                    let (id, bytes) = (entry.get_u64(), entry.get_u32() as usize);
                    rows.put(id_key(id), vec![0; bytes].into());
                }
                _ => return Err(Fault("poison".to_owned())),
            }
            replies.push(number(rows.get(COUNT).unwrap()));
        }
        rows.put(
            Bytes::from_static(LAST_INDEX),
            Bytes::from(at.to_be_bytes().to_vec()),
        );
        Ok(Applied { replies, effects })
    }

    fn rebuild(&mut self, _rows: &RowSnapshot<'_>) {}

    fn dirty(effect: &u64) -> u64 {
        *effect
    }

    const LEVEL_MIN: u32 = 1;
    const LEVEL_MAX: u32 = 1;
}

/// The bytes of an entry with these commands.
pub fn entry_of(commands: &[Command]) -> Bytes {
    let item = |command| match Register::encode(command) {
        Encoded::Item(item) | Encoded::Entry(item) => item,
    };
    let items: Vec<Bytes> = commands.iter().map(item).collect();
    let stamp = EntryStamp {
        epoch: 0,
        at_ms: 0,
        level: 1,
    };
    Register::entry(stamp, &items)
}

/// The number of commands that were counted.
pub fn count(rows: &RowSnapshot<'_>) -> u64 {
    number(rows.get(COUNT).unwrap())
}

/// How often the command of this id was counted.
pub fn times_counted(rows: &RowSnapshot<'_>, id: u64) -> u64 {
    number(rows.get(&id_key(id)).unwrap())
}

/// The index of the last entry with commands.
pub fn last_index(rows: &RowSnapshot<'_>) -> u64 {
    number(rows.get(LAST_INDEX).unwrap())
}

/// Changes the count on the disk of a stopped node, as a bad disk might. The node then counts on from the wrong number.
pub fn corrupt_count(folder: &Path, wrong: u64) {
    let db = rocksdb::DB::open(&rocksdb::Options::default(), folder.join("state")).unwrap();
    let key = [&1_u32.to_be_bytes()[..], &0_u32.to_be_bytes(), COUNT].concat();
    assert!(db.get(&key).unwrap().is_some(), "there is no count");
    db.put(&key, wrong.to_be_bytes()).unwrap();
    db.flush().unwrap();
}

pub fn log_id(term: u64, index: u64) -> LogId {
    let node = NodeId(1);
    LogId { term, node, index }
}

/// An entry with one command, whose id is the index of the entry.
pub fn entry(term: u64, index: u64) -> StoredEntry {
    StoredEntry {
        id: log_id(term, index),
        kind: EntryKind::Normal,
        payload: entry_of(&[Command::Add {
            id: index,
            padding: 40,
        }]),
    }
}

pub fn to_apply(entry: StoredEntry) -> ToApply<Register> {
    ToApply { entry, done: None }
}

/// Copies a folder as a crash of the process would leave it now. If a background job changes files meanwhile, the copy
/// starts again, since no crash leaves files of two moments.
pub fn take_image(folder: &Path) -> TempDir {
    for _ in 0..200 {
        let copy = tempfile::tempdir().unwrap();
        let before = files(folder);
        if copy_into(folder, copy.path()).is_ok() && files(folder) == before {
            return copy;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("the files of {} keep changing", folder.display());
}

/// All files with their sizes, except for the logs that RocksDB writes for people.
pub fn files(folder: &Path) -> BTreeMap<PathBuf, u64> {
    let mut sizes = BTreeMap::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let Ok(meta) = entry.metadata() else { continue };
            if meta.is_dir() {
                folders.push(entry.path());
            } else if !is_text_log(&entry.file_name()) {
                sizes.insert(entry.path(), meta.len());
            }
        }
    }
    sizes
}

/// Arms failpoints until the result is dropped.
pub fn arm(points: &str) -> Armed {
    failpoints::arm(points).unwrap();
    Armed
}

pub struct Armed;

impl Drop for Armed {
    fn drop(&mut self) {
        failpoints::arm("").unwrap();
    }
}

/// Copies of a folder, each with the failpoint at which it was taken.
pub type Images = Arc<Mutex<Vec<(&'static str, TempDir)>>>;

/// Takes an image of `folder` at each step of every install of a snapshot there.
pub fn image_install_steps(folder: &Path) -> Images {
    let images = Images::default();
    let (taken, copied) = (Arc::clone(&images), folder.to_owned());
    failpoints::on_reach(folder, move |point| {
        if point.starts_with("install::") {
            taken.lock().push((point, take_image(&copied)));
        }
    });
    images
}

fn is_text_log(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b"LO") // LOCK, LOG, LOG.old.…
}

fn copy_into(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            fs::create_dir_all(&to)?;
            copy_into(&entry.path(), &to)?;
        } else if !is_text_log(&entry.file_name()) {
            fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}
