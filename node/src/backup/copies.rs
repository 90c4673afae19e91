//! Adds many copies of executed runs to restored data, for measurements of large stores.
//!
//! A copy goes through the commands of its original: its start, the lease for a worker, and what the worker has
//! answered. They are applied by the same function as on every replica, but to a few rows in memory, without a log, a
//! network or a worker. No later copy needs the rows of an earlier one, so these are then only written.

use std::{
    collections::BTreeMap,
    ops::Range,
    panic::resume_unwind,
    path::Path,
    sync::mpsc::{Receiver, SyncSender, sync_channel},
    thread::{self, ScopedJoinHandle},
    time::Duration,
};

use bytes::Bytes;

use holdfast_codec::{keys, rows as stored, wire};
use holdfast_proto::v1;
use holdfast_raft::{Clock, GroupId, StorageFault, state::DetachedState};
use holdfast_scheduler::{
    apply::{self, Applied},
    effect::Effect,
    entry::{
        Advance, Attach, Body, ClientCommand, Command, Entry, GrantLease, LeaderCommand, Operation,
        Start, Work,
    },
    ids::{
        AdvanceNo, DeliveryNo, Epoch, Fence, LogIndex, Name, ProcessId, Protocol, RunId, Seq,
        SessionId, Version,
    },
    levels,
    memory_indexes::MemoryIndexes,
    reply::{AdvanceOutcome, Reply},
    rows::{Fault, Key, MemRows, ReadRows, Row, Rows, TypedRows},
    time::Timestamp,
    views,
};

use super::BackupError;
use crate::{
    machine::{Engine, stopped},
    time::clock::SystemClock,
};

/// Each of them needs two commands, and an entry has at most 512.
const RUNS_PER_ENTRY: usize = 128;
/// What one thread may prepare for the next one.
const QUEUED_MAX: usize = 16;

/// Runs that do the same as one that a worker has executed.
pub struct Copies {
    /// The id of the original. Its workflow function has ended or begun to wait when it was called for the first time.
    pub original: String,
    pub numbers: Range<u64>,
    /// Returns the id and the input of the copy with this number. No other run may have this id.
    pub run: Box<dyn Fn(u64) -> NewRun + Send + Sync>,
}

pub struct NewRun {
    pub id: String,
    /// The input as JSON.
    pub input: String,
}

/// The starts of copies in one partition.
type Starts = (GroupId, Vec<Start>);
/// Rows of a partition, with the index of the entry that has written them.
type NewRows = (GroupId, u64, Vec<(Bytes, Bytes)>);

/// Adds copies to the data of a node that was restored and has not started since. The data can then be copied to the
/// other nodes of the new cluster. After an error it cannot be used. Blocking.
pub fn add_copies(data: &Path, all: &[Copies]) -> Result<(), BackupError> {
    let state = DetachedState::open_for_loading(data)?;
    let restored = state.restored()?.ok_or_else(|| {
        BackupError::Refused(format!(
            "{} has no restored data that waits for its cluster; restore a backup there first",
            data.display()
        ))
    })?;
    for copies in all {
        add(&state, restored.partitions, copies)?;
    }
    state.merge_tables();
    for group in (1..=restored.partitions).map(GroupId) {
        // This stores the index of the waiting runs. Otherwise each node would read all of these runs when it starts.
        state.open_group(group, Engine::default())?.close();
    }
    state.detach(restored)?;
    Ok(())
}

/// Three threads share the work: one prepares the starts, this one applies all commands, and one writes the rows.
fn add(state: &DetachedState, partitions: u32, copies: &Copies) -> Result<(), BackupError> {
    let original = &Original::find(state, partitions, &copies.original)?;
    let mut opened = BTreeMap::new();
    for group in (1..=partitions).map(GroupId) {
        opened.insert(group, Partition::open(state, group, original)?);
    }
    thread::scope(|scope| {
        let (starts, prepared) = sync_channel(QUEUED_MAX);
        let (rows, written) = sync_channel(QUEUED_MAX);
        let preparing = scope.spawn(move || prepare(copies, original, partitions, &starts));
        let writing = scope.spawn(move || write(state, written));
        let executed = execute(opened, original, prepared, &rows);
        drop(rows); // the last thread ends when it has written all of them
        let results = [join(preparing), executed, join(writing)];
        results.into_iter().collect()
    })
}

fn join(thread: ScopedJoinHandle<'_, Result<(), BackupError>>) -> Result<(), BackupError> {
    match thread.join() {
        Ok(result) => result,
        Err(panic) => resume_unwind(panic),
    }
}

/// Prepares the starts as a node does that receives them from clients.
fn prepare(
    copies: &Copies,
    original: &Original,
    partitions: u32,
    starts: &SyncSender<Starts>,
) -> Result<(), BackupError> {
    let mut waiting: BTreeMap<GroupId, Vec<Start>> = BTreeMap::new();
    for number in copies.numbers.clone() {
        let NewRun { id, input } = (copies.run)(number);
        let start = wire::start(&v1::StartRequest {
            workflow: original.workflow.to_string(),
            run_id: id,
            input: input.into(),
            ..v1::StartRequest::default()
        });
        let start = start.map_err(|cause| BackupError::Refused(cause.to_string()))?;
        let group = GroupId(start.run.partition(partitions).0);
        let together = waiting.entry(group).or_default();
        together.push(start);
        if together.len() < RUNS_PER_ENTRY {
            continue;
        }
        if starts.send((group, std::mem::take(together))).is_err() {
            return Ok(()); // the receiver has failed, and reports it
        }
    }
    for rest in waiting {
        if starts.send(rest).is_err() {
            return Ok(());
        }
    }
    Ok(())
}

/// Executes the copies, and passes their rows on.
fn execute(
    mut partitions: BTreeMap<GroupId, Partition>,
    original: &Original,
    starts: Receiver<Starts>,
    rows: &SyncSender<NewRows>,
) -> Result<(), BackupError> {
    for (group, starts) in starts {
        let Some(partition) = partitions.get_mut(&group) else {
            continue;
        };
        let new = partition.execute(starts, original)?;
        if rows.send((group, partition.last_index, new)).is_err() {
            return Ok(()); // the receiver has failed, and reports it
        }
    }
    for (group, mut partition) in partitions {
        let shared = partition.close()?;
        if rows.send((group, partition.last_index, shared)).is_err() {
            return Ok(());
        }
    }
    Ok(())
}

fn write(state: &DetachedState, rows: Receiver<NewRows>) -> Result<(), BackupError> {
    for (group, index, rows) in rows {
        state.add_rows(group, index, rows)?;
    }
    Ok(())
}

/// Gives `query` access to the stored rows of a partition.
fn read<T>(
    state: &DetachedState,
    group: GroupId,
    query: impl FnOnce(&dyn ReadRows) -> Result<T, Fault>,
) -> Result<T, BackupError> {
    let found = state.with_rows(group, |rows| stopped::read(rows, query))?;
    Ok(found.map_err(|fault| StorageFault::corrupt("a row", fault))?)
}

/// What a worker has done with the original.
struct Original {
    workflow: Name,
    version: Version,
    /// The operations of its only Advance.
    operations: Vec<Operation>,
}

impl Original {
    fn find(state: &DetachedState, partitions: u32, id: &str) -> Result<Self, BackupError> {
        let refused = |why: &str| BackupError::Refused(format!("run {id} cannot be copied: {why}"));
        let run = wire::run_id(id).map_err(|cause| refused(&cause.to_string()))?;
        let group = GroupId(run.partition(partitions).0);
        let found = read(state, group, |rows| {
            let Some(found) = views::run(rows, &run)? else {
                return Ok(None);
            };
            let journal = views::journal(rows, &run, found.generation(), Seq(0), 2)?;
            Ok(Some((found.summary(), journal)))
        });
        let (run, journal) = found?.ok_or_else(|| refused("it does not exist"))?;
        match &journal[..] {
            [row] if row.seen.is_some() => Ok(Self {
                workflow: run.workflow,
                version: run.version,
                operations: row.operations.clone(),
            }),
            _ => Err(refused("its worker has sent none or several Advances")),
        }
    }

    /// What the worker sends for a copy.
    fn advance(&self, run: &RunId, fence: Fence) -> Advance {
        let protocols = self.operations.iter().map(Operation::protocol);
        Advance {
            run: run.clone(),
            fence,
            number: AdvanceNo(1),
            seen: DeliveryNo(0),
            results: Vec::new(),
            operations: self.operations.clone(),
            free_slots: 0,
            failure: None,
            protocol: protocols.max().unwrap_or(Protocol::FIRST),
            unreadable: Vec::new(),
            more: false,
            warnings: Vec::new(),
            receives: Vec::new(),
            upgrades: false,
            has_had_effect: false,
        }
    }
}

/// A partition that gets copies, and its worker.
struct Partition {
    group: GroupId,
    /// The index of the last entry.
    last_index: u64,
    epoch: Epoch,
    session: SessionId,
    /// The rows that all copies read or change, such as the counters of the workflow. All others belong to single runs.
    shared: Vec<Key>,
    rows: MemRows,
}

impl Partition {
    /// Attaches a worker for the workflow of the original.
    fn open(
        state: &DetachedState,
        group: GroupId,
        original: &Original,
    ) -> Result<Self, BackupError> {
        let (name, number) = (&original.workflow, original.version);
        let found = read(state, group, |rows| {
            let (workflow, version) = (rows.workflow(name)?, rows.version(name, number)?);
            Ok((rows.partition()?.unwrap_or_default(), workflow.zip(version)))
        });
        let (settings, registered) = found?;
        let (workflow, version) = registered.ok_or_else(|| {
            BackupError::Refused(format!(
                "partition {} does not know workflow {name}; make the backup after a worker has connected",
                group.0
            ))
        })?;
        let attach = Attach {
            session: None,
            process: ProcessId::from_stored("copies"),
            worker: Name::from_stored("copies"),
            queue: version.queue.clone(),
            workflows: vec![(name.clone(), number)],
            shapes: vec![version.shape.to_string()],
            steps: Vec::new(),
            limits: Vec::new(),
            slots: 0,
            protocol: Protocol::FIRST,
            entities: Vec::new(),
            capacity: None,
            build: None,
        };
        let mut partition = Self {
            group,
            last_index: state.last_index(group)?,
            epoch: Epoch(settings.epoch),
            session: SessionId::default(),
            shared: Vec::new(),
            rows: MemRows::default(),
        };
        let shared = [
            (Key::Partition, Row::Partition(settings)),
            (Key::Workflow(name.clone()), Row::Workflow(workflow)),
            (Key::Version(name.clone(), number), Row::Version(version)),
        ];
        for (key, row) in shared {
            partition.shared.push(key.clone());
            partition.rows.put(key, row);
        }
        let attach = Command::Client(ClientCommand::Attach(attach));
        let attached = partition.apply(&mut MemoryIndexes::default(), vec![attach])?;
        if let Some(Reply::Attached { session, .. }) = attached.replies.first() {
            partition.session = *session;
            partition.shared.push(Key::Session(*session));
        }
        Ok(partition)
    }

    /// Applies the next entry. Fails if a command does not do what it did for the original.
    fn apply(
        &mut self,
        indexes: &mut MemoryIndexes,
        commands: Vec<Command>,
    ) -> Result<Applied, BackupError> {
        self.last_index += 1;
        let entry = Entry {
            level: levels::NEWEST, // all nodes of the new cluster have this release
            body: Body::Batch {
                epoch: self.epoch,
                proposed_at: Timestamp(SystemClock::new(Duration::ZERO).wall_ms()),
                commands,
            },
        };
        let applied = apply::apply(&mut self.rows, indexes, LogIndex(self.last_index), &entry);
        let applied = applied.map_err(|fault| StorageFault::Apply {
            group: self.group,
            index: self.last_index,
            cause: fault.0,
        })?;
        let mut replies = applied.replies.iter();
        match replies.find(|reply| !is_expected(reply)) {
            None => Ok(applied),
            Some(other) => Err(BackupError::Refused(format!(
                "a run was not copied, perhaps because its id was taken: {other:?}"
            ))),
        }
    }

    /// Starts copies, leases them to the worker, and applies its answers. Returns the rows of the copies.
    fn execute(
        &mut self,
        starts: Vec<Start>,
        original: &Original,
    ) -> Result<Vec<(Bytes, Bytes)>, BackupError> {
        let mut indexes = MemoryIndexes::default(); // none of the rows is that of an open run
        let mut commands = Vec::with_capacity(2 * starts.len());
        for start in starts {
            let grant = GrantLease {
                work: Work::Run(start.run.clone()),
                session: self.session,
                free_slots: 0,
            };
            commands.push(Command::Client(ClientCommand::Start(start)));
            commands.push(Command::Leader(LeaderCommand::GrantLease(grant)));
        }
        let granted = self.apply(&mut indexes, commands)?;
        let advances = granted.effects.iter().filter_map(|effect| {
            let Effect::Granted { work, fence, .. } = effect else {
                return None;
            };
            let advance = original.advance(work.run(), *fence);
            Some(Command::Client(ClientCommand::Advance(advance)))
        });
        self.apply(&mut indexes, advances.collect())?;
        Ok(self.take_rows())
    }

    /// Lets the worker leave, and returns the shared rows.
    fn close(&mut self) -> Result<Vec<(Bytes, Bytes)>, BackupError> {
        let detach = Command::Client(ClientCommand::Detach(self.session));
        self.apply(&mut MemoryIndexes::default(), vec![detach])?;
        self.shared.clear();
        Ok(self.take_rows())
    }

    /// Removes all rows that are not shared, and returns them as a node stores them.
    fn take_rows(&mut self) -> Vec<(Bytes, Bytes)> {
        let (mut shared, mut taken) = (MemRows::default(), Vec::new());
        for (key, row) in self.rows.iter() {
            if self.shared.contains(key) {
                shared.put(key.clone(), row.clone());
            } else {
                taken.push((keys::encode(key), stored::encode(row)));
            }
        }
        self.rows = shared;
        taken
    }
}

fn is_expected(reply: &Reply) -> bool {
    match reply {
        Reply::Attached { .. }
        | Reply::Started { created: true, .. }
        | Reply::Done
        | Reply::Processed { .. } => true,
        // With any other outcome, the worker would have to continue.
        Reply::Advanced(advanced) => matches!(
            advanced.outcome,
            AdvanceOutcome::Finished | AdvanceOutcome::Suspended
        ),
        Reply::Started { created: false, .. }
        | Reply::Merged { .. }
        | Reply::WrongEpoch
        | Reply::NothingToDo
        | Reply::Changed(_)
        | Reply::Reported(_)
        | Reply::Deployed { .. }
        | Reply::LimitSet { .. }
        | Reply::Rejected(_)
        | Reply::Quarantined => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_are_added_only_to_restored_data() {
        let folder = tempfile::tempdir().unwrap();
        let refused = add_copies(folder.path(), &[]).unwrap_err().to_string();
        assert!(refused.contains("restore a backup"), "{refused}");
    }
}
