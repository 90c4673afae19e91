//! The simulated machine: one thread, time that only the test moves, disks and sockets in memory.
//!
//! The same seed gives the same run, since nothing here reads the real machine. A process
//! that ends loses what a real one loses: the memory of its databases, the unsynced parts of
//! its files, and its connections. `holdfast_sim::cluster_simulation` decides which fault happens when.

pub mod disk;
pub(crate) mod machine;
pub mod net;
pub mod rocksdb;
mod store;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::types::{GroupId, LogId, StoredEntry};

pub use crate::dice::Dice;

/// The reason with which a process ends that dies between a write and its sync.
pub const AT_A_SYNC: &str = "at a sync";

thread_local! {
    static CURRENT: RefCell<Option<Arc<Platform>>> = const { RefCell::new(None) };
    static NOW_MS: Cell<u64> = const { Cell::new(0) };
    static STATE_CHANGES: RefCell<Vec<StateChange>> = const { RefCell::new(Vec::new()) };
    static TRACE: RefCell<Option<Box<dyn FnMut(&str)>>> = const { RefCell::new(None) };
}

/// How slow and how reliable the disk of a node is. Each duration is drawn at random.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskBehaviour {
    /// The longest sync of the log, unless it stalls.
    pub sync_ms_max: u64,
    /// Each of these syncs takes this much longer.
    pub sync_extra_ms: u64,
    /// How many of 1,000 syncs stall.
    pub stall_permille: u64,
    pub stall_ms_max: u64,
    /// The longest wait before the state takes its next job.
    pub apply_ms_max: u64,
    /// How many of a million syncs fail.
    pub sync_fails_ppm: u64,
    /// In how many of a million syncs the process dies after the write and before the sync.
    pub dies_at_sync_ppm: u64,
}

impl DiskBehaviour {
    pub const GOOD: Self = Self {
        sync_ms_max: 2,
        sync_extra_ms: 0,
        stall_permille: 0,
        stall_ms_max: 0,
        apply_ms_max: 0,
        sync_fails_ppm: 0,
        dies_at_sync_ppm: 0,
    };
}

/// Work with a disk that a scenario can make hang.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    WritingLog,
    Applying,
    /// What follows the switch to the rows of a snapshot, such as reading all of them.
    EndOfInstall,
}

/// One process of the simulation, from its start to its end.
pub struct Platform {
    pub node: u64,
    rng: Mutex<Dice>,
    disk: Mutex<DiskBehaviour>,
    hangs_until_ms: Mutex<BTreeMap<Work, u64>>,
    ended: Mutex<Option<&'static str>>,
}

impl Platform {
    pub fn new(node: u64, seed: u64, disk: DiskBehaviour) -> Arc<Self> {
        Arc::new(Self {
            node,
            rng: Mutex::new(Dice::new(seed)),
            disk: Mutex::new(disk),
            hangs_until_ms: Mutex::default(),
            ended: Mutex::new(None),
        })
    }

    /// Why the process has ended itself. The test then drops its runtime.
    pub fn ended(&self) -> Option<&'static str> {
        *self.ended.lock()
    }

    pub fn set_disk(&self, disk: DiskBehaviour) {
        *self.disk.lock() = disk;
    }

    /// This work makes no progress for some time, from now on.
    pub fn hang(&self, work: Work, for_ms: u64) {
        self.hangs_until_ms.lock().insert(work, now_ms() + for_ms);
    }

    pub(crate) fn disk(&self) -> DiskBehaviour {
        *self.disk.lock()
    }

    pub(crate) fn draw(&self) -> u64 {
        self.rng.lock().next_u64()
    }

    pub(crate) fn below(&self, end: u64) -> u64 {
        self.rng.lock().below(end)
    }

    /// Returns true `ppm` times in a million.
    pub(crate) fn happens(&self, ppm: u64) -> bool {
        ppm > 0 && self.below(1_000_000) < ppm
    }
}

/// Runs `code` as this process: files, sockets and randomness in it are those of the process.
pub fn run_as<T>(platform: &Arc<Platform>, code: impl FnOnce() -> T) -> T {
    struct Restore(Option<Arc<Platform>>);
    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.with_borrow_mut(|current| *current = self.0.take());
        }
    }
    let before = CURRENT.with_borrow_mut(|current| current.replace(Arc::clone(platform)));
    let _restore = Restore(before);
    code()
}

/// The process that runs now.
pub(crate) fn current() -> Arc<Platform> {
    let current = CURRENT.with_borrow(Option::clone);
    current.expect("code of a node runs inside `run_as`")
}

pub(crate) async fn wait_while_hanging(work: Work) {
    let until_ms = || current().hangs_until_ms.lock().get(&work).copied();
    while let Some(until_ms) = until_ms().filter(|until_ms| *until_ms > now_ms()) {
        // The hang may be ended early.
        tokio::time::sleep(Duration::from_millis((until_ms - now_ms()).min(100))).await;
    }
}

/// Ends this process: unwinds its current task; the test then drops the others.
pub(crate) fn end(why: &'static str) -> ! {
    let platform = current();
    trace(&format!("n{} ends: {why}", platform.node));
    platform.ended.lock().get_or_insert(why);
    std::panic::resume_unwind(Box::new(why))
}

/// The simulated time, in milliseconds since the start of the simulation.
pub fn now_ms() -> u64 {
    NOW_MS.get()
}

pub fn set_now_ms(now: u64) {
    NOW_MS.set(now);
}

/// Sets the receiver of the trace. `None` drops its lines.
pub fn set_trace(to: Option<Box<dyn FnMut(&str)>>) {
    TRACE.with_borrow_mut(|trace| *trace = to);
}

pub fn trace(line: &str) {
    TRACE.with_borrow_mut(|trace| {
        if let Some(trace) = trace {
            trace(line);
        }
    });
}

/// A replica has applied an entry, or installed a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateChange {
    pub node: u64,
    pub group: u32,
    /// The entry, or the last one that the snapshot covers.
    pub id: LogId,
    /// The checksum of the entry. `None`: a snapshot was installed.
    pub hash: Option<u32>,
    /// The running digest afterwards.
    pub digest: u128,
}

/// The changes since the last call, in order.
pub fn take_state_changes() -> Vec<StateChange> {
    STATE_CHANGES.take()
}

pub(crate) fn applied(group: GroupId, entry: &StoredEntry, digest: u128) {
    let hash = crc32fast::hash(&entry.payload);
    record(group, entry.id, Some(hash), digest);
}

pub(crate) fn installed(group: GroupId, last: Option<LogId>, digest: u128) {
    if let Some(last) = last {
        record(group, last, None, digest);
    }
}

fn record(group: GroupId, id: LogId, hash: Option<u32>, digest: u128) {
    let node = current().node;
    let what = if hash.is_some() {
        "applied"
    } else {
        "installed"
    };
    trace(&format!(
        "n{node} g{} {what} {} of t{}/n{} {:08x} digest {digest:032x}",
        group.0,
        id.index,
        id.term,
        id.node.0,
        hash.unwrap_or_default()
    ));
    STATE_CHANGES.with_borrow_mut(|changes| {
        changes.push(StateChange {
            node,
            group: group.0,
            id,
            hash,
            digest,
        });
    });
}

/// Whether the node would still have the entry if it lost power now and kept only what is synced.
pub fn is_durable(folder: &std::path::Path, group: u32, id: LogId) -> bool {
    let group = GroupId(group);
    crate::log::rocks::is_durable(folder, group, id)
        || crate::state::durable_index(folder, group) >= id.index
}
