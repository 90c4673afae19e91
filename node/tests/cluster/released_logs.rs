//! Today's `apply` makes the same rows of the logs of all releases as these releases did.
//!
//! A start applies the entries that are not in the rows yet, and replicas stop at different entries. So the rules of
//! old feature levels must never change. The samples in `tests/released/` have whole logs, and the digest of all writes
//! up to the last entry in their rows.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use holdfast_node::machine::Engine;
use holdfast_raft::{
    NodeId, StoredEntry,
    inspect::{self, GroupReport, Opening, Validator},
    state::{DetachedState, ToApply},
};

/// The partition of a stopped node.
struct Replica {
    name: String,
    report: GroupReport,
    log: Vec<StoredEntry>,
}

impl Replica {
    fn last_in_rows(&self) -> u64 {
        self.report.applied.unwrap().index
    }

    fn last_in_log(&self) -> u64 {
        self.report.last.unwrap().index
    }
}

#[derive(Default)]
struct LogReader(Vec<StoredEntry>);

impl Validator for LogReader {
    fn entry(&mut self, entry: &StoredEntry) -> Result<(), String> {
        self.0.push(entry.clone());
        Ok(())
    }

    fn row(&mut self, _key: &[u8], _value: &[u8]) -> Result<(), String> {
        Ok(())
    }
}

/// The archives with this name, of all releases that have one.
fn samples(name: &str) -> Vec<PathBuf> {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    let list = fs::read_to_string(released.join("list")).unwrap();
    let archives: Vec<PathBuf> = list
        .lines()
        .filter_map(|line| line.split(' ').next())
        .map(|release| released.join(release).join(name))
        .filter(|archive| archive.exists())
        .collect();
    assert!(!archives.is_empty(), "no release has {name}");
    archives
}

/// Reads the three nodes in an archive.
fn replicas_in(archive: &Path) -> Vec<Replica> {
    let unpacked = tempfile::tempdir().unwrap();
    let tar = Command::new("tar")
        .arg("-xzf")
        .arg(archive)
        .current_dir(unpacked.path())
        .status();
    assert!(tar.unwrap().success());
    let read = |id: u64| {
        let folder = format!("n{id}");
        let name = format!("{folder} of {}", archive.display());
        let (path, mut reader) = (unpacked.path().join(folder), LogReader::default());
        let found = inspect::inspect(&path, NodeId(id), Opening::ReadOnly, &mut reader);
        let [report] = found.unwrap().groups.try_into().unwrap();
        let LogReader(log) = reader;
        Replica { name, report, log }
    };
    (1..=3).map(read).collect()
}

/// Applies the whole log to an empty state, and compares the digest at the last entry that the replica has in its rows.
async fn assert_replays(replica: &Replica) {
    let Replica { name, report, log } = replica;
    assert_eq!(report.purged, None, "the log of {name} is not whole");
    let folder = tempfile::tempdir().unwrap();
    let state = DetachedState::open(folder.path()).unwrap();
    let group = state.open_group(report.group, Engine::default()).unwrap();
    let apply = |entries: &[StoredEntry]| {
        let entries = entries.iter().cloned();
        group.apply(entries.map(|entry| ToApply { entry, done: None }).collect())
    };
    let applied = replica.last_in_rows();
    let (in_rows, tail) = log.split_at(log.partition_point(|entry| entry.id.index <= applied));
    apply(in_rows).await.unwrap();
    let replayed = group.digest();
    apply(tail).await.unwrap();
    group.close();
    assert_eq!(
        replayed,
        (applied, report.digest),
        "the log of {name} gives other rows than in its release"
    );
}

#[tokio::test]
async fn the_log_of_each_release_gives_the_rows_that_the_release_has_written() {
    for archive in samples("data.tar.gz") {
        // The nodes have the same log, so the one with the most entries in its rows stands for all.
        let replicas = replicas_in(&archive).into_iter();
        assert_replays(&replicas.max_by_key(Replica::last_in_rows).unwrap()).await;
    }
}

#[tokio::test]
async fn killed_nodes_have_stopped_at_different_entries_and_each_log_gives_its_rows() {
    for archive in samples("killed.tar.gz") {
        let replicas = replicas_in(&archive);
        for end in [Replica::last_in_rows, Replica::last_in_log] {
            let ends: BTreeSet<u64> = replicas.iter().map(end).collect();
            assert_eq!(ends.len(), replicas.len(), "{}", archive.display());
        }
        for replica in &replicas {
            let has_tail = replica.last_in_rows() < replica.last_in_log();
            assert!(has_tail, "{} has no tail", replica.name);
            assert_replays(replica).await;
        }
    }
}
