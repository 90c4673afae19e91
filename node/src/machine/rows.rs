//! The rows of a group as `scheduler` reads and writes them: over the overlay of an entry, or over a snapshot.

use std::{cell::RefCell, collections::HashMap, mem};

use bytes::Bytes;
use foldhash::fast::RandomState;

use holdfast_codec::{keys, rows as stored};
use holdfast_raft::{Overlay, RowSnapshot, StorageFault};
use holdfast_scheduler::{
    ids::{OperationNo, RunId},
    memory_indexes::IndexedRun,
    rows::{Fault, Key, KeyRange, ReadRows, Row, Rows, TypedRows},
    values::run::{Run, Session},
};

use super::{cache::Cache, run_index::RunChange};
use crate::{
    events::{Change, RunRef, changes::ChangeRecorder},
    partitions::input_shapes::changes_inputs,
};

/// The rows while an entry is applied.
pub(super) struct OverlayRows<'a, 'o> {
    pub(super) log_index: u64,
    pub(super) overlay: &'a mut Overlay<'o>,
    pub(super) cache: &'a RefCell<Cache>,
    /// The steps that passed their limits, if there is a tap.
    pub(super) admitted: Option<Vec<(RunId, OperationNo)>>,
    pub(super) changes: Option<ChangeRecorder>,
    /// The runs of the entry whose index rows change.
    pub(super) indexed: Vec<RunChange>,
    pub(super) rewritten: RewrittenRows,
    /// Whether new runs may need another input after this entry.
    pub(super) changes_inputs: bool,
}

/// Rows that an entry has written more than once, by their encoded keys.
///
/// Hundreds of its commands may change the same row, for example the counters of a workflow version. So such a row is
/// encoded only at the end of the entry. Until then, the overlay has an empty value for it, which no encoded row has.
pub(super) type RewrittenRows = HashMap<Bytes, Row, RandomState>;

impl Drop for OverlayRows<'_, '_> {
    /// Encodes the rows that were written more than once.
    fn drop(&mut self) {
        for (key, row) in mem::take(&mut self.rewritten) {
            self.overlay.put(key, stored::encode(&row));
        }
    }
}

impl OverlayRows<'_, '_> {
    /// Writes or removes a row, and records the events that follow from the change.
    fn write(&mut self, key: Key, after: Option<Row>) {
        let indexed = after.as_ref().and_then(indexed_run);
        let mut before = None;
        if Cache::accepts(&key) {
            // Nothing will read a run soon that only waits or has ended. Any number of runs may wait at a time, and most
            // of them for long.
            let is_active = indexed.is_some_and(|run| run.is_active);
            let cached = if matches!(key, Key::Run(_)) && !is_active {
                self.cache.borrow_mut().remove(&key)
            } else {
                self.cache.borrow_mut().put(&key, after.as_ref())
            };
            // A row that cannot be decoded stops the replica when a command reads it.
            before = cached.unwrap_or_else(|| self.stored(&key).ok().flatten());
        }
        self.store(keys::encode(&key), after.as_ref());
        self.changes_inputs |= changes_inputs(before.as_ref(), after.as_ref());
        self.record_index(&key, before.as_ref(), indexed);
        self.record_admissions(before.as_ref(), after.as_ref());
        self.record_events(&key, before.as_ref(), after.as_ref());
    }

    fn store(&mut self, key: Bytes, row: Option<&Row>) {
        let Some(row) = row else {
            self.rewritten.remove(&key);
            return self.overlay.delete(key);
        };
        let Some(key) = self.overlay.put_first(key, || stored::encode(row)) else {
            return;
        };
        if self.rewritten.insert(key.clone(), row.clone()).is_none() {
            self.overlay.put(key, Bytes::new());
        }
    }

    fn stored(&self, key: &Key) -> Result<Option<Row>, Fault> {
        let stored_key = keys::encode(key);
        if let Some(row) = self.rewritten.get(&stored_key) {
            return Ok(Some(row.clone()));
        }
        decode_found(key, self.overlay.get(&stored_key))
    }

    fn record_index(&mut self, key: &Key, before: Option<&Row>, after: Option<IndexedRun>) {
        let Key::Run(run) = key else { return };
        let before = before.and_then(indexed_run).unwrap_or_default();
        let after = after.unwrap_or_default();
        if before != after {
            self.indexed.push((run.clone(), before, after));
        }
    }

    fn record_events(&mut self, key: &Key, before: Option<&Row>, after: Option<&Row>) {
        if self.changes.is_none() {
            return;
        }
        let run = match (key, after) {
            // A restart copies rows of earlier entries, whose events are recorded already.
            (Key::Journal(run, ..), Some(Row::Journal(row)))
                if row.position.0 == self.log_index && ChangeRecorder::is_relevant(row) =>
            {
                self.run_ref(run)
            }
            (Key::View(run, _), Some(_)) => self.run_ref(run),
            _ => None,
        };
        let Some(changes) = &mut self.changes else {
            return;
        };
        match (key, after, run) {
            (Key::Run(_), after, _) => {
                changes.record_run(before.and_then(run_in), after.and_then(run_in));
            }
            (Key::Finished(_), Some(Row::Finished(run)), _) => changes.record_finished(run),
            (Key::Finished(run), None, _) => changes.removed_runs.push(run.clone()),
            (Key::Deleted(digest), Some(_), _) => {
                changes.deleted_digests.insert(digest.clone());
            }
            (Key::Journal(..), Some(Row::Journal(row)), Some(run)) => {
                changes.record_journal(row, &run);
            }
            (Key::View(_, view), _, Some(run)) => {
                let view = view.clone();
                changes.changes.push(Change::View { run, view });
            }
            (Key::Limit(name), Some(Row::Limit(after)), _) => {
                let before = before.and_then(|row| match row {
                    Row::Limit(limit) => Some(limit),
                    _ => None,
                });
                changes.record_limit(name, before, after);
            }
            (Key::Session(_), after, _) => {
                changes.record_session(before.and_then(session_in), after.and_then(session_in));
            }
            _ => {}
        }
    }

    /// Finds the workflow of a run. A command writes its rows in the order of their kinds, so the row of the run itself
    /// is already written.
    fn run_ref(&self, run: &RunId) -> Option<RunRef> {
        let open = self.run(run).ok()?.map(|run| run.workflow.clone());
        let workflow = match open {
            Some(workflow) => workflow,
            None => self.finished(run).ok()??.workflow.clone(),
        };
        let id = run.clone();
        Some(RunRef { id, workflow })
    }

    fn record_admissions(&mut self, before: Option<&Row>, after: Option<&Row>) {
        let (Some(admitted), Some(run)) = (&mut self.admitted, after.and_then(run_in)) else {
            return;
        };
        let before = before.and_then(run_in);
        let was_admitted = |operation| {
            let step = before.and_then(|run| run.step(operation));
            step.is_some_and(|step| step.admitted)
        };
        let new = run
            .steps()
            .filter(|(operation, step)| step.admitted && !was_admitted(*operation));
        admitted.extend(new.map(|(operation, _)| (run.id.clone(), operation)));
    }
}

fn run_in(row: &Row) -> Option<&Run> {
    match row {
        Row::Run(run) => Some(run),
        _ => None,
    }
}

fn indexed_run(row: &Row) -> Option<IndexedRun> {
    run_in(row).map(IndexedRun::of)
}

fn session_in(row: &Row) -> Option<&Session> {
    match row {
        Row::Session(session) => Some(session),
        _ => None,
    }
}

impl ReadRows for OverlayRows<'_, '_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        if Cache::accepts(key)
            && let Some(row) = self.cache.borrow_mut().get(key)
        {
            return Ok(row);
        }
        let row = self.stored(key)?;
        if Cache::accepts(key) {
            self.cache.borrow_mut().put(key, row.as_ref());
        }
        Ok(row)
    }

    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        scan(
            |from, to, limit| self.overlay.scan(from, to, limit),
            |key| self.rewritten.get(key).cloned(),
            range,
            each,
        )
    }
}

impl Rows for OverlayRows<'_, '_> {
    fn put(&mut self, key: Key, row: Row) {
        self.write(key, Some(row));
    }

    fn delete(&mut self, key: Key) {
        self.write(key, None);
    }
}

/// The rows of a group in a snapshot, for readers.
pub struct SnapshotRows<'a, 's>(pub &'a RowSnapshot<'s>);

impl ReadRows for SnapshotRows<'_, '_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        decode_found(key, self.0.get(&keys::encode(key)))
    }

    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        scan(
            |from, to, limit| self.0.scan(from, to, limit),
            |_| None,
            range,
            each,
        )
    }
}

fn decode_found(
    key: &Key,
    found: Result<Option<Bytes>, StorageFault>,
) -> Result<Option<Row>, Fault> {
    let found = found.map_err(|fault| Fault(fault.to_string()))?;
    found.map(|bytes| decode(key, &bytes)).transpose()
}

fn decode(key: &Key, bytes: &Bytes) -> Result<Row, Fault> {
    stored::decode(key, bytes).map_err(|cause| Fault(format!("row {key}: {cause}")))
}

/// The size of the first part of a scan. Most callers need one or two rows.
const FIRST_PART_ROWS: usize = 4;
/// Parts grow up to this size, so that a long scan needs few seeks.
const PART_ROWS_MAX: usize = 1_024;

/// `rewritten` returns a row that is not encoded yet.
fn scan(
    read_part: impl Fn(&[u8], &[u8], usize) -> Result<Vec<(Bytes, Bytes)>, StorageFault>,
    rewritten: impl Fn(&Bytes) -> Option<Row>,
    range: &KeyRange,
    each: &mut dyn FnMut(Key, Row) -> bool,
) -> Result<(), Fault> {
    let (mut next, end) = keys::range(range);
    let mut limit = FIRST_PART_ROWS;
    loop {
        let rows = read_part(&next, &end, limit);
        let rows = rows.map_err(|fault| Fault(fault.to_string()))?;
        let has_more = rows.len() == limit;
        if let Some((last, _)) = rows.last() {
            next = keys::successor(last);
        }
        for (stored_key, value) in rows {
            let key = keys::decode(&stored_key).map_err(|cause| Fault(cause.to_string()))?;
            let row = match rewritten(&stored_key) {
                Some(row) => row,
                None => decode(&key, &value)?,
            };
            if !each(key, row) {
                return Ok(());
            }
        }
        if !has_more {
            return Ok(());
        }
        limit = (limit * 4).min(PART_ROWS_MAX);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use holdfast_scheduler::{
        entry::{ClientCommand, Deploy, Start},
        ids::{RequestId, Version},
        reply::Status,
    };

    use super::*;
    use crate::machine::{
        run_index::tests::Replica,
        test_commands::{attach, name, start},
    };

    #[test]
    fn a_row_that_an_entry_writes_several_times_is_read_and_stored_as_it_was_written_last() {
        let folder = tempfile::tempdir().unwrap();
        let replica = Replica::open(folder.path());
        let deploy = ClientCommand::Deploy(Deploy {
            workflow: name("order"),
            version: Version(1),
            request: RequestId::from_stored("deploy"),
        });
        let ClientCommand::Start(misspelled) = start("lost", None) else {
            panic!("it is a start")
        };
        // Its refusal names similar workflows, and so reads all of them.
        let misspelled = ClientCommand::Start(Start {
            workflow: name("ordre"),
            ..misspelled
        });
        let mut commands = vec![attach(), deploy, misspelled];
        commands.extend(["a", "b", "c"].map(|id| start(id, None)));
        replica.apply(1, commands);
        let (order, version) = (name("order"), Version(1));
        let stored = replica
            .state
            .look(|rows| SnapshotRows(rows).version(&order, version));
        let open = stored.unwrap().unwrap().open.clone();
        assert_eq!(open, BTreeMap::from([(Status::Ready, 3)]));
        replica.state.close();
    }
}
