//! Finds and ends the processes of a guest that would work beside the next attempt.
//!
//! A process that dies leaves its children to `init`, and nothing shows any more whose they were. So the host notes the
//! descendants of each process while that lives. Only the `/proc` of Linux shows them.

use std::{
    collections::{HashMap, HashSet},
    os::unix::process::parent_id,
    sync::{Arc, Once},
    thread::sleep,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};

use crate::worker::stuck::EXIT_CODE;

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// On a machine with many processes, the pause is this many times as long as a look.
const PAUSE_PER_LOOK: u32 = 20;
/// A process of another user cannot be frozen, and may start new ones forever.
const FREEZE_ROUNDS_MAX: usize = 10;
/// A killed process runs no more code, but has its files and locks until it has ended.
const ENDED_WITHIN: Duration = Duration::from_secs(1);
const CHECK_ENDED_EVERY: Duration = Duration::from_millis(2);

/// The time of its start tells a process from a later one with the same ID.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Process {
    pid: u32,
    started: u64,
}

/// A living process, as `/proc` describes it.
struct Stat {
    process: Process,
    parent: u32,
    session: u32,
    is_host: bool,
}

impl Stat {
    fn read(pid: u32) -> Option<Self> {
        let stat = std::fs::read(format!("/proc/{pid}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let (name, fields) = stat.rsplit_once(") ")?;
        let fields: Vec<&str> = fields.split(' ').collect();
        let [state, parent, _group, session, ..] = fields[..] else {
            return None;
        };
        let started = fields.get(19)?.parse().ok()?;
        (state != "Z").then_some(Self {
            process: Process { pid, started },
            parent: parent.parse().ok()?,
            session: session.parse().ok()?,
            is_host: name.ends_with("(holdfast-host") || pid == std::process::id(),
        })
    }

    fn read_all() -> Vec<Self> {
        let folders = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        folders
            .filter_map(|folder| Self::read(folder.file_name().to_str()?.parse().ok()?))
            .collect()
    }

    /// A process with a session of its own is meant to live on, and so is the node that a host has started.
    fn is_work_of(&self, guest: u32) -> bool {
        self.parent == guest && self.session != self.process.pid && !self.is_host
    }
}

type Tree = HashSet<Process>;

/// Those of these processes that live, with all of their descendants.
fn with_descendants<'a>(tree: &Tree, all: &'a [Stat]) -> Vec<&'a Stat> {
    let (mut found, mut rest): (Vec<_>, Vec<_>) =
        all.iter().partition(|stat| tree.contains(&stat.process));
    let mut next = 0;
    while let Some(parent) = found.get(next).map(|stat| stat.process.pid) {
        found.extend(rest.extract_if(.., |stat| stat.parent == parent));
        next += 1;
    }
    found
}

fn send(pid: u32, signal: Signal) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        let _ = kill_process(pid, signal); // it has ended, or belongs to another user
    }
}

/// Stops these processes and their descendants, so that none starts a further one, and returns them all.
fn freeze(tree: &Tree) -> Tree {
    let mut frozen = Tree::new();
    for _ in 0..FREEZE_ROUNDS_MAX {
        let (before, all) = (frozen.len(), Stat::read_all());
        for stat in with_descendants(&(tree | &frozen), &all) {
            if frozen.insert(stat.process) {
                send(stat.process.pid, Signal::STOP);
            }
        }
        if frozen.len() == before {
            break;
        }
    }
    frozen
}

/// Returns when they have ended.
fn kill(frozen: &Tree) {
    for process in frozen {
        send(process.pid, Signal::KILL);
    }
    let lives =
        |process: &Process| Stat::read(process.pid).is_some_and(|stat| stat.process == *process);
    let deadline = Instant::now() + ENDED_WITHIN;
    while frozen.iter().any(lives) && Instant::now() < deadline {
        sleep(CHECK_ENDED_EVERY);
    }
}

fn children_of(guest: u32) -> Tree {
    let all = Stat::read_all().into_iter();
    all.filter(|stat| stat.is_work_of(guest))
        .map(|stat| stat.process)
        .collect()
}

/// Kills the guest before its children, because a step that waits for one of them would continue.
pub(super) fn end_guest(guest: u32) {
    let frozen = freeze(&children_of(guest));
    if parent_id() == guest {
        send(guest, Signal::KILL);
    }
    kill(&frozen);
}

/// Executes a command of a guest that cannot count on a running host, and returns its exit code.
pub(super) fn execute(arguments: &[String]) -> Option<i32> {
    let (command, pids) = arguments.split_first()?;
    let guest = parent_id();
    match (command.as_str(), pids) {
        ("end", pids) => {
            let mut children = children_of(guest);
            children.retain(|child| pids.contains(&child.pid.to_string()));
            kill(&freeze(&children));
        }
        ("end-children", []) => kill(&freeze(&children_of(guest))),
        ("end-guest", []) => end_guest(guest),
        ("exit", []) => {
            // The guest has replaced itself with this program.
            kill(&freeze(&children_of(std::process::id())));
            return Some(EXIT_CODE);
        }
        _ => return None,
    }
    Some(0)
}

/// The processes that the attempts have started.
pub(super) struct Processes {
    pub(super) guest: u32,
    /// What each process has started, and itself, by the ID of its attempt and its own.
    trees: Mutex<HashMap<(u64, u32), Tree>>,
    watching: Once,
}

impl Processes {
    pub(super) fn of(guest: u32) -> Arc<Self> {
        Arc::new(Self {
            guest,
            trees: Mutex::default(),
            watching: Once::new(),
        })
    }

    pub(super) fn add(self: &Arc<Self>, attempt: u64, pid: u32) {
        let Some(stat) = Stat::read(pid).filter(|stat| stat.is_work_of(self.guest)) else {
            return;
        };
        let mut trees = self.trees.lock();
        trees
            .entry((attempt, pid))
            .or_default()
            .insert(stat.process);
        self.watching.call_once(|| {
            let processes = Arc::clone(self);
            std::thread::spawn(move || processes.watch());
        });
    }

    fn watch(&self) {
        loop {
            let began = Instant::now();
            if !self.trees.lock().is_empty() {
                self.look();
            }
            sleep(LOOK_EVERY.max(began.elapsed() * PAUSE_PER_LOOK));
        }
    }

    /// Notes the descendants of all processes, except for daemons, which have left the session.
    fn look(&self) {
        let known = self.trees.lock().clone();
        let all = Stat::read_all();
        let session = Stat::read(self.guest).map(|guest| guest.session);
        for (key, before) in known {
            let living = with_descendants(&before, &all).into_iter();
            let living: Tree = living
                .filter(|stat| Some(stat.session) == session)
                .map(|stat| stat.process)
                .collect();
            let mut trees = self.trees.lock();
            if living.is_empty() {
                trees.remove(&key);
            } else if let Some(tree) = trees.get_mut(&key) {
                // Another thread may have had a later look.
                tree.retain(|process| !before.contains(process));
                tree.extend(living);
            }
        }
    }

    /// Call this before an attempt is told to stop, because it may then kill only the first of its processes.
    pub(super) async fn look_before_stop(self: &Arc<Self>, attempt: u64) {
        if self.trees.lock().keys().any(|(of, _)| *of == attempt) {
            let processes = Arc::clone(self);
            drop(tokio::task::spawn_blocking(move || processes.look()).await);
        }
    }

    /// Ends processes of an attempt, with everything that they have started.
    pub(super) async fn end(&self, attempt: u64, pids: Vec<u32>) {
        let remove = |pid: &u32| self.trees.lock().remove(&(attempt, *pid));
        let tree: Tree = pids.iter().filter_map(remove).flatten().collect();
        if !tree.is_empty() {
            drop(tokio::task::spawn_blocking(move || kill(&freeze(&tree))).await);
        }
    }

    /// What an attempt has not ended lives on.
    pub(super) fn forget(&self, attempt: u64) {
        self.trees.lock().retain(|(of, _), _| *of != attempt);
    }
}
