//! openraft's state machine, implemented with the state of a group.
//!
//! An entry is applied only once it is durable on this node. A snapshot is offered only
//! if this process has built or installed it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};

use crate::adapter::log_storage::LogStorage;
use crate::adapter::snapshot_transfer::Transfers;
use crate::adapter::stages::Stages;
use crate::adapter::types::{
    CoreEntry, CoreLogId, CoreSnapshot, CoreSnapshotMeta, CoreStoredMembership, Replies, Types,
    core_log_id, membership_bytes, membership_from_bytes, our_log_id, stored_entry,
};
use crate::error::StorageFault;
use crate::log::{LogBackend, wait_for_sync};
use crate::machine::Machine;
use crate::state::{self, GroupState, PartStaging, SnapshotData, SnapshotId, SnapshotMeta, Staged};
use crate::types::{GroupId, LogId, StoredEntry};

/// How many entries the state thread gets at once. Reads and snapshots can run in between.
const ENTRIES_PER_CALL: usize = 64;

/// Called with the replies to an entry, a `Vec` of the machine's own type.
pub(crate) type Done = Box<dyn FnOnce(Box<dyn std::any::Any + Send>) + Send>;

/// An entry, with the callback of its proposal. `state::ToApply` is the same with the types of the machine.
pub(crate) struct CommittedEntry {
    pub(crate) entry: StoredEntry,
    pub(crate) done: Option<Done>,
}

/// The state of a group, without the type of its machine.
pub(crate) trait AnyState: Send + Sync + 'static {
    fn applied(&self) -> (Option<LogId>, Option<(LogId, bytes::Bytes)>);
    fn apply(&self, entries: Vec<CommittedEntry>) -> BoxFuture<'static, Result<(), StorageFault>>;
    /// Blocks the thread.
    fn stage_parts(&self, id: SnapshotId) -> Result<PartStaging, StorageFault>;
    fn snapshot(&self) -> BoxFuture<'static, Result<(SnapshotMeta, SnapshotData), StorageFault>>;
    fn snapshot_to_send(
        &self,
    ) -> BoxFuture<'static, Result<(SnapshotMeta, SnapshotData), StorageFault>>;
    fn install(
        &self,
        meta: SnapshotMeta,
        data: Staged,
        barrier: BoxFuture<'static, io::Result<()>>,
    ) -> BoxFuture<'static, Result<(), StorageFault>>;
}

impl<M: Machine> AnyState for GroupState<M> {
    fn applied(&self) -> (Option<LogId>, Option<(LogId, bytes::Bytes)>) {
        Self::applied(self)
    }

    fn apply(&self, entries: Vec<CommittedEntry>) -> BoxFuture<'static, Result<(), StorageFault>> {
        let typed = |entry: CommittedEntry| state::ToApply::<M> {
            entry: entry.entry,
            done: entry.done.map(|done| {
                Box::new(move |replies: Vec<M::Reply>| done(Box::new(replies)))
                    as Box<dyn FnOnce(Vec<M::Reply>) + Send>
            }),
        };
        Self::apply(self, entries.into_iter().map(typed).collect())
    }

    fn stage_parts(&self, id: SnapshotId) -> Result<PartStaging, StorageFault> {
        Self::stage_parts(self, id)
    }

    fn snapshot(&self) -> BoxFuture<'static, Result<(SnapshotMeta, SnapshotData), StorageFault>> {
        Self::snapshot(self)
    }

    fn snapshot_to_send(
        &self,
    ) -> BoxFuture<'static, Result<(SnapshotMeta, SnapshotData), StorageFault>> {
        Self::snapshot_to_send(self)
    }

    fn install(
        &self,
        meta: SnapshotMeta,
        data: Staged,
        barrier: BoxFuture<'static, io::Result<()>>,
    ) -> BoxFuture<'static, Result<(), StorageFault>> {
        Self::install(self, meta, data, barrier)
    }
}

#[derive(Clone)]
pub struct StateMachine {
    group: GroupId,
    state: Arc<dyn AnyState>,
    log: Arc<dyn LogBackend>,
    reader: LogStorage,
    stages: Stages,
    transfers: Arc<Transfers>,
    /// Whether this process has built or installed a snapshot. At a start, rows that were applied and not flushed must
    /// not be offered as one: openraft would purge the log that is needed to apply them again.
    has_snapshot: Arc<AtomicBool>,
}

impl StateMachine {
    pub(crate) fn new(
        group: GroupId,
        state: Arc<dyn AnyState>,
        log: Arc<dyn LogBackend>,
        stages: Stages,
        transfers: Arc<Transfers>,
    ) -> Self {
        Self {
            group,
            state,
            reader: LogStorage::new(group, Arc::clone(&log), stages.clone()),
            log,
            stages,
            transfers,
            has_snapshot: Arc::default(),
        }
    }

    async fn apply_batch(&self, entries: Vec<CommittedEntry>) -> io::Result<()> {
        let Some(last) = entries.last() else {
            return Ok(());
        };
        let last = last.entry.id.index;
        self.log.wait_durable(self.group, last).await?;
        let since = self.stages.committed(last);
        self.state.apply(entries).await?;
        self.stages.applied(since);
        Ok(())
    }
}

fn core_snapshot((meta, data): (SnapshotMeta, SnapshotData)) -> io::Result<CoreSnapshot> {
    Ok(openraft::Snapshot {
        meta: core_meta(meta)?,
        snapshot: data,
    })
}

fn committed_entry(entry: CoreEntry, responder: Option<ApplyResponder<Types>>) -> CommittedEntry {
    let done = responder
        .map(|responder| Box::new(move |replies| responder.send(Replies::new(replies))) as Done);
    let entry = stored_entry(entry);
    CommittedEntry { entry, done }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<CoreLogId>, CoreStoredMembership)> {
        let (last, membership) = self.state.applied();
        let membership = match membership {
            None => CoreStoredMembership::default(),
            Some((at, bytes)) => {
                CoreStoredMembership::new(Some(core_log_id(at)), membership_from_bytes(&bytes)?)
            }
        };
        Ok((last.map(core_log_id), membership))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        // Fused, since both loops may poll the stream after its end.
        let mut entries = entries.fuse();
        while let Some(first) = entries.next().await {
            let (entry, responder) = first?;
            let entry = self.reader.with_payload(entry).await?;
            let mut batch = vec![committed_entry(entry, responder)];
            while batch.len() < ENTRIES_PER_CALL
                && let Some(Some(next)) = Pin::new(&mut entries).next().now_or_never()
            {
                let (entry, responder) = next?;
                let entry = self.reader.with_payload(entry).await?;
                batch.push(committed_entry(entry, responder));
            }
            self.apply_batch(batch).await?;
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<SnapshotBuilder> {
        Some(SnapshotBuilder(self.clone()))
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder(self.clone())
    }

    async fn install_snapshot(
        &mut self,
        meta: &CoreSnapshotMeta,
        snapshot: SnapshotData,
    ) -> io::Result<()> {
        let SnapshotData::Staged(staged) = snapshot else {
            // At a start openraft installs what `get_current_snapshot` returns, which is nothing then.
            return Err(io::Error::other(
                "a snapshot of this replica itself cannot be installed",
            ));
        };
        let (log, group) = (Arc::clone(&self.log), self.group);
        // Waits until earlier truncations of the log are durable.
        let barrier = async move { wait_for_sync(log.as_ref(), group).await };
        self.state
            .install(our_meta(meta), staged, barrier.boxed())
            .await?;
        #[cfg(holdfast_sim)]
        crate::platform::sim::wait_while_hanging(crate::platform::sim::Work::EndOfInstall).await;
        let label = group.0.to_string();
        metrics::counter!("holdfast_raft_snapshots_installed_total", "group" => label).increment(1);
        self.has_snapshot.store(true, Ordering::Release);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<CoreSnapshot>> {
        if !self.has_snapshot.load(Ordering::Acquire) {
            return Ok(None);
        }
        if let Some(snapshot) = self.transfers.interrupted(self.group) {
            return Ok(Some(snapshot));
        }
        // openraft applies nothing before this returns, so this must not wait for a flush. While a node is down that needs
        // a snapshot, openraft asks for one twice a second.
        core_snapshot(self.state.snapshot_to_send().await?).map(Some)
    }
}

pub struct SnapshotBuilder(StateMachine);

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<CoreSnapshot> {
        let began = tokio::time::Instant::now();
        let snapshot = core_snapshot(self.0.state.snapshot().await?)?;
        self.0.has_snapshot.store(true, Ordering::Release);
        let group = self.0.group.0.to_string();
        metrics::histogram!("holdfast_raft_snapshot_duration_seconds", "group" => group)
            .record(began.elapsed());
        Ok(snapshot)
    }
}

pub(crate) fn our_meta(meta: &CoreSnapshotMeta) -> SnapshotMeta {
    SnapshotMeta {
        last: meta.last_log_id.as_ref().map(our_log_id),
        membership_at: meta.last_membership.log_id().as_ref().map(our_log_id),
        membership: membership_bytes(meta.last_membership.membership()),
    }
}

pub(crate) fn core_meta(meta: SnapshotMeta) -> io::Result<CoreSnapshotMeta> {
    let membership = membership_from_bytes(&meta.membership)?;
    Ok(CoreSnapshotMeta {
        last_log_id: meta.last.map(core_log_id),
        last_membership: CoreStoredMembership::new(meta.membership_at.map(core_log_id), membership),
    })
}
