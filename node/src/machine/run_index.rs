//! Index rows of the open runs, with which a start builds `MemoryIndexes` without reading the runs that only wait.
//!
//! There is one row for each deadline, and one for each run that may be in another index. They belong to this replica
//! alone. Without them, for example after a snapshot was installed, all runs are read once and the rows are written
//! again.

use std::collections::HashMap;

use bytes::Bytes;
use foldhash::fast::RandomState;

use holdfast_raft::{IndexChanges, RowSnapshot};
use holdfast_scheduler::{
    ids::RunId,
    memory_indexes::{IndexedRun, MemoryIndexes},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row},
    time::Timestamp,
};

use super::rows::SnapshotRows;

/// Raise it when `MemoryIndexes` needs more than these rows have. The next start then reads all runs.
const FORMAT: u8 = 1;

// The kinds of index rows.

/// The only row of this kind has the format, and says that no other row is missing.
const COMPLETE: u8 = 0;
/// The time at which something in a run falls due next, and the run.
const DEADLINE: u8 = 1;
/// A run that may be in another index.
const ACTIVE: u8 = 2;

/// If there are more active runs, it is faster to read all runs in their order.
const ACTIVE_MAX: usize = 50_000;

/// A change of an open run: what was indexed of it before, and what is now.
pub(super) type RunChange = (RunId, IndexedRun, IndexedRun);

/// The changes of the index that are not stored yet.
#[derive(Debug, Default)]
pub(super) struct RunIndex {
    /// What the stored rows have of each changed run, and what they have to have.
    changed: HashMap<RunId, (IndexedRun, IndexedRun), RandomState>,
    /// All rows, if none were stored.
    rebuilt: Option<IndexChanges>,
}

impl RunIndex {
    /// Builds the memory indexes of a replica that starts, or has installed a snapshot.
    pub(super) fn load(rows: &RowSnapshot<'_>) -> Result<(Self, MemoryIndexes), Fault> {
        if let Some((deadlines, active)) = read(rows)? {
            let rows = SnapshotRows(rows);
            let indexes = if active.len() > ACTIVE_MAX {
                MemoryIndexes::rebuild(&rows)?
            } else {
                MemoryIndexes::build(&rows, deadlines, &active)?
            };
            return Ok((Self::default(), indexes));
        }
        let (rebuilt, indexes) = rebuild(&SnapshotRows(rows))?;
        let index = Self {
            rebuilt: Some(rebuilt),
            ..Self::default()
        };
        Ok((index, indexes))
    }

    /// Adds the changes of an entry, in order.
    pub(super) fn add(&mut self, changes: Vec<RunChange>) {
        for (run, before, after) in changes {
            self.changed.entry(run).or_insert((before, before)).1 = after;
        }
    }

    /// The changes since the last call. Runs that began and ended in between leave none.
    pub(super) fn take_changes(&mut self) -> IndexChanges {
        if let Some(rebuilt) = self.rebuilt.take() {
            return rebuilt;
        }
        let mut changes = IndexChanges::default();
        for (run, (stored, current)) in std::mem::take(&mut self.changed) {
            add_rows(&mut changes.rows, &run, stored, current);
        }
        changes.rows.sort_unstable(); // the map has no order, and simulations have to repeat exactly
        changes
    }
}

/// The deadlines and the active runs of a complete index.
type StoredIndex = (Vec<(Timestamp, RunId)>, Vec<RunId>);

/// Returns `None` if the index is not complete, or has another format.
fn read(rows: &RowSnapshot<'_>) -> Result<Option<StoredIndex>, Fault> {
    let (mut is_complete, mut deadlines, mut active) = (false, Vec::new(), Vec::new());
    let failed = |fault: holdfast_raft::StorageFault| Fault(fault.to_string());
    rows.index_rows(COMPLETE, |key| is_complete |= key == [COMPLETE, FORMAT])
        .map_err(failed)?;
    if !is_complete {
        return Ok(None);
    }
    rows.index_rows(DEADLINE, |key| match decode_deadline(key) {
        Some(deadline) => deadlines.push(deadline),
        None => is_complete = false,
    })
    .map_err(failed)?;
    rows.index_rows(ACTIVE, |key| match decode_run(&key[1..]) {
        Some(run) => active.push(run),
        None => is_complete = false,
    })
    .map_err(failed)?;
    Ok(is_complete.then_some((deadlines, active)))
}

/// Reads all open runs, and returns the index rows of all of them.
fn rebuild<R: ReadRows + ?Sized>(rows: &R) -> Result<(IndexChanges, MemoryIndexes), Fault> {
    let (mut indexes, mut ignored_effects) = (MemoryIndexes::without_runs(rows)?, Vec::new());
    let mut changes = IndexChanges {
        replaces_all: true,
        rows: Vec::new(),
    };
    let first = Key::Run(RunId::from_stored(""));
    let runs = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&runs, &mut |_, row| {
        let Row::Run(run) = row else { return false };
        indexes.update(None, Some(&run), &mut ignored_effects);
        ignored_effects.clear();
        let (none, indexed) = (IndexedRun::default(), IndexedRun::of(&run));
        add_rows(&mut changes.rows, &run.id, none, indexed);
        true
    })?;
    // The last one, so that it is missing if not all rows could be written.
    changes.rows.push((key(&[COMPLETE, FORMAT], ""), true));
    Ok((changes, indexes))
}

/// Adds the rows that change when the index has `after` of a run instead of `before`.
fn add_rows(rows: &mut Vec<(Bytes, bool)>, run: &RunId, before: IndexedRun, after: IndexedRun) {
    if before.due != after.due {
        let deadline = |due: Timestamp| {
            let mut start = [DEADLINE; 9];
            start[1..].copy_from_slice(&due.0.to_be_bytes());
            key(&start, run.as_str())
        };
        rows.extend(before.due.map(|due| (deadline(due), false)));
        rows.extend(after.due.map(|due| (deadline(due), true)));
    }
    if before.is_active != after.is_active {
        rows.push((key(&[ACTIVE], run.as_str()), after.is_active));
    }
}

fn key(start: &[u8], run: &str) -> Bytes {
    [start, run.as_bytes()].concat().into()
}

fn decode_deadline(key: &[u8]) -> Option<(Timestamp, RunId)> {
    let (due, run) = key.get(1..)?.split_first_chunk()?;
    Some((Timestamp(u64::from_be_bytes(*due)), decode_run(run)?))
}

fn decode_run(run: &[u8]) -> Option<RunId> {
    std::str::from_utf8(run).ok().map(RunId::from_stored)
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use futures::executor::block_on;
    use parking_lot::RwLock;
    use uuid::Uuid;

    use holdfast_raft::{
        Encoded, EntryKind, EntryStamp, GroupId, LogId, Machine, NodeId, StoredEntry,
        state::{GroupState, StateDb, ToApply},
    };
    use holdfast_scheduler::{
        entry::{ChangeRun, ClientCommand, RunAction},
        ids::RequestId,
    };

    use super::*;
    use crate::{
        events::Events,
        machine::{
            Engine, Proposal,
            test_commands::{attach, start},
        },
    };

    pub(in crate::machine) struct Replica {
        pub(in crate::machine) state: GroupState<Engine>,
        indexes: Arc<RwLock<MemoryIndexes>>,
    }

    impl Replica {
        pub(in crate::machine) fn open(folder: &std::path::Path) -> Self {
            let db = StateDb::open(folder, NodeId(1), Uuid::nil()).unwrap();
            let indexes = Arc::<RwLock<MemoryIndexes>>::default();
            let engine = Engine::new(
                Events::default().ring(1),
                Arc::clone(&indexes),
                <_>::default(),
                None,
            );
            let state = GroupState::open(&db, GroupId(1), engine).unwrap();
            Self { state, indexes }
        }

        /// Applies an entry at second `index`.
        pub(in crate::machine) fn apply(&self, index: u64, commands: Vec<ClientCommand>) {
            let commands = commands.into_iter().map(Proposal::from);
            let items = commands.map(|command| match Engine::encode(&command) {
                Encoded::Item(item) | Encoded::Entry(item) => item,
            });
            let stamp = EntryStamp {
                epoch: 0,
                at_ms: index * 1_000,
                level: Engine::LEVEL_MAX,
            };
            let entry = StoredEntry {
                id: LogId {
                    term: 1,
                    node: NodeId(1),
                    index,
                },
                kind: EntryKind::Normal,
                payload: Engine::entry(stamp, &items.collect::<Vec<Bytes>>()),
            };
            block_on(self.state.apply(vec![ToApply { entry, done: None }])).unwrap();
        }

        /// What is stored for the next start.
        fn stored(&self) -> StoredIndex {
            let index = self.state.look(|rows| read(rows).unwrap());
            index.expect("the index is complete")
        }
    }

    fn run(id: &str) -> RunId {
        RunId::from_stored(id)
    }

    fn terminate(id: &str) -> ClientCommand {
        RunAction::Terminate.command(ChangeRun {
            run: run(id),
            reason: "test".to_owned(),
            request: RequestId::from_stored(id),
            choice: None,
        })
    }

    #[test]
    fn a_start_builds_the_same_indexes_from_the_deadlines_and_the_active_runs_alone() {
        let folder = tempfile::tempdir().unwrap();
        let replica = Replica::open(folder.path());
        let later = Timestamp(90_000);
        let mut commands = vec![attach(), start("ready", None), start("ended", None)];
        commands.extend(["a", "b", "ended-later"].map(|id| start(id, Some(later))));
        replica.apply(1, commands);
        replica.apply(2, vec![terminate("ended")]);
        replica.state.close();
        drop(replica);

        let replica = Replica::open(folder.path());
        replica.apply(3, vec![terminate("ended-later")]);
        replica.state.close();
        drop(replica);

        let replica = Replica::open(folder.path());
        let deadlines = vec![(later, run("a")), (later, run("b"))];
        assert_eq!(replica.stored(), (deadlines, vec![run("ready")]));
        let rebuilt = replica
            .state
            .look(|rows| MemoryIndexes::rebuild(&SnapshotRows(rows)).unwrap());
        assert_eq!(*replica.indexes.read(), rebuilt);
        assert_eq!(rebuilt.ready.work().len(), 1);
        replica.state.close();
    }

    /// A full disk can have room again before the node ends. Then the last write succeeds after one that has failed.
    #[cfg(feature = "chaos")]
    #[test]
    fn a_run_is_in_the_index_if_its_row_was_written_only_at_the_second_attempt() {
        let folder = tempfile::tempdir().unwrap();
        let replica = Replica::open(folder.path());
        holdfast_raft::failpoints::arm("apply::before-write-out=error@1").unwrap();
        let later = Timestamp(90_000);
        replica.apply(1, vec![attach(), start("a", Some(later))]);
        let failed = block_on(replica.state.snapshot());
        assert!(failed.is_err(), "the first write succeeds");
        replica.state.close();
        drop(replica);

        let replica = Replica::open(folder.path());
        assert_eq!(replica.stored(), (vec![(later, run("a"))], Vec::new()));
        replica.state.close();
    }
}
