//! `GroupState`: the state of one group, which a thread of its own changes.

mod applier;

use std::io;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{oneshot, watch};

use super::db::{StateDb, prefix};
use super::effects::{EffectQueue, Effects};
use super::rows::{ROWS_UNDER_LOCK_MAX, Recent, RowSnapshot};
use super::snapshot::{SnapshotId, SnapshotMeta};
use super::snapshot_parts::{self, PartStaging};
use super::snapshot_staging::{SnapshotData, Staged, Staging};
use crate::divergence::OwnDigests;
use crate::error::StorageFault;
use crate::failpoints;
use crate::fitness::meter::Meter;
use crate::machine::Machine;
use crate::platform::rocksdb::{Range, ReadTier};
use crate::platform::{self, AnyResult, SyncSender, WorkerThread};
use crate::types::{GroupId, LogId, StoredEntry};
use applier::Applier;

pub(super) use applier::digest;

/// openraft makes few calls at once, so that callers hardly ever wait.
const CALLS_MAX: usize = 64;

/// Called on the state thread with the replies to an entry. It must not block.
pub type Replies<M> = Box<dyn FnOnce(Vec<<M as Machine>::Reply>) + Send>;

pub struct ToApply<M: Machine> {
    pub entry: StoredEntry,
    /// Called once the entry is applied. An entry without commands has no replies.
    pub done: Option<Replies<M>>,
}

type Answer<T> = oneshot::Sender<Result<T, StorageFault>>;

enum Call<M: Machine> {
    Apply(Vec<ToApply<M>>, Answer<()>),
    WriteOut(Answer<()>),
    Snapshot(Answer<(SnapshotMeta, SnapshotData)>),
    Install(SnapshotMeta, Box<Staged>, Answer<()>),
    Stop,
}

pub struct GroupState<M: Machine> {
    shared: Arc<Shared<M>>,
}

impl<M: Machine> Clone for GroupState<M> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
        }
    }
}

struct Shared<M: Machine> {
    db: Arc<StateDb>,
    group: GroupId,
    recent: RwLock<Recent>,
    /// Each received snapshot gets a generation of its own, even if two are received at once.
    next_generation: AtomicU32,
    applied: watch::Sender<u64>,
    /// How long it took to apply what is not flushed, in microseconds. The next start has to apply it again.
    unflushed_us: AtomicU64,
    effects: Arc<EffectQueue<M>>,
    calls: SyncSender<Call<M>>,
    thread: Mutex<Option<WorkerThread>>,
    meter: Meter,
    digests: Arc<Mutex<OwnDigests>>,
    /// Why this replica has stopped: it cannot apply an entry, or its rows have diverged.
    fault: OnceLock<StorageFault>,
    /// The first damage that a reader has found.
    damage: watch::Sender<Option<StorageFault>>,
}

impl<M: Machine> Shared<M> {
    fn rows(&self) -> RowSnapshot<'_> {
        self.rows_for(ROWS_UNDER_LOCK_MAX)
    }

    /// For the times at which no entry waits.
    fn locked_rows(&self) -> RowSnapshot<'_> {
        self.rows_for(usize::MAX)
    }

    fn rows_for(&self, rows_under_lock: usize) -> RowSnapshot<'_> {
        let (db, recent) = (&self.db.rocks, self.recent.read());
        RowSnapshot::new(db, self.group, recent, rows_under_lock, &self.damage)
    }

    /// Flushes the database, which contains all rows up to entry `last`. Blocking.
    fn persist(&self, last: Option<LogId>) -> Result<(), StorageFault> {
        failpoints::reach("snapshot::before-flush");
        self.unflushed_us.store(0, Ordering::Relaxed);
        self.db.flush()?;
        let persisted = self.db.pointer(self.group, ReadTier::Persisted)?;
        assert!(
            persisted.last >= last,
            "a snapshot at {last:?} with only {:?} persisted",
            persisted.last
        );
        failpoints::reach("snapshot::built");
        Ok(())
    }
}

impl<M: Machine> GroupState<M> {
    /// Opens the state of a group, rebuilds the machine from its rows, and starts the thread.
    pub fn open(db: &Arc<StateDb>, group: GroupId, machine: M) -> Result<Self, StorageFault> {
        if let Some(index) = db.diverged_at(group)? {
            return Err(StorageFault::Diverged { group, index });
        }
        let pointer = db.pointer(group, ReadTier::All)?;
        db.delete_other_generations(group, pointer.generation)?;
        let applied = pointer.last.map_or(0, |id| id.index);
        let kept_generation = snapshot_parts::keep_useful(db, group, applied, pointer.generation)?;
        let kept_generation = kept_generation.unwrap_or(0);
        let next_generation = AtomicU32::new(pointer.generation.max(kept_generation) + 1);
        let (calls, queue) = platform::bounded(CALLS_MAX);
        let mut digests = OwnDigests::default();
        digests.restart(applied, pointer.digest);
        let shared = Arc::new(Shared {
            db: Arc::clone(db),
            group,
            recent: RwLock::new(Recent {
                pointer,
                ..Recent::default()
            }),
            next_generation,
            applied: watch::Sender::new(applied),
            unflushed_us: AtomicU64::new(0),
            effects: EffectQueue::new(),
            calls,
            thread: Mutex::new(None),
            meter: Meter::default(),
            digests: Arc::new(Mutex::new(digests)),
            fault: OnceLock::new(),
            damage: watch::Sender::new(None),
        });
        M::verify(&shared.rows()).map_err(|fault| StorageFault::NotOurs {
            cause: format!("partition {}: {}", group.0, fault.0),
        })?;
        let applier = Applier::new(Arc::clone(&shared), machine)?;
        let thread = platform::start_worker(format!("state-{}", group.0), applier, queue)
            .map_err(|cause| StorageFault::io("starting a state thread", cause))?;
        *shared.thread.lock() = Some(thread);
        Ok(Self { shared })
    }

    /// The last applied entry, and the membership with the entry that contains it.
    pub fn applied(&self) -> (Option<LogId>, Option<(LogId, Bytes)>) {
        let recent = self.shared.recent.read();
        let pointer = &recent.pointer;
        let membership = pointer
            .membership_at
            .map(|at| (at, pointer.membership.clone()));
        (pointer.last, membership)
    }

    /// An estimate of the size of its rows on disk.
    pub fn disk_bytes(&self) -> u64 {
        let generation = self.shared.recent.read().pointer.generation;
        let from = prefix(self.shared.group, generation);
        let to = prefix(self.shared.group, generation + 1);
        let db = &self.shared.db.rocks;
        let sizes = super::sizes::approximate_bytes(db, &[Range::new(&from, &to)]);
        sizes.first().copied().unwrap_or_default()
    }

    /// The last applied index, or 0 before the first entry.
    pub fn applied_watch(&self) -> watch::Receiver<u64> {
        self.shared.applied.subscribe()
    }

    /// Applies entries that follow the last applied one. Returns after all `done` were called.
    pub fn apply(&self, entries: Vec<ToApply<M>>) -> BoxFuture<'static, Result<(), StorageFault>> {
        self.call(|answer| Call::Apply(entries, answer))
    }

    /// Reads the current rows on a thread that may wait for the disk.
    pub fn read<T: Send + 'static>(
        &self,
        query: impl FnOnce(&RowSnapshot<'_>) -> T + Send + 'static,
    ) -> BoxFuture<'static, Result<T, StorageFault>> {
        let shared = Arc::clone(&self.shared);
        let query = move || -> AnyResult { Box::new(query(&shared.rows())) };
        let found = platform::blocking_any(Box::new(query));
        Box::pin(async move {
            let found = found.await;
            let found = found.map_err(|cause| StorageFault::reading("the state", cause))?;
            Ok(*found.downcast::<T>().expect("the query returns this type"))
        })
    }

    /// Reads the current rows on the calling thread. Only for a few rows that are most likely in memory.
    pub fn look<T>(&self, query: impl FnOnce(&RowSnapshot<'_>) -> T) -> T {
        query(&self.shared.rows())
    }

    /// The effects of applied entries. A group has one reader.
    pub fn effects(&self) -> Effects<M> {
        Effects::new(&self.shared.effects)
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.shared.meter
    }

    pub(crate) fn digests(&self) -> Arc<Mutex<OwnDigests>> {
        Arc::clone(&self.shared.digests)
    }

    /// Stops this replica permanently, because its rows differ from those of a majority since `index`.
    pub(crate) async fn mark_diverged(&self, index: u64) -> StorageFault {
        let (group, shared) = (self.shared.group, Arc::clone(&self.shared));
        let fault = StorageFault::Diverged { group, index };
        let fault = self.shared.fault.get_or_init(|| fault).clone();
        let marked = platform::blocking(move || shared.db.mark_diverged(group, index)).await;
        if let Ok(Err(cause)) = marked {
            tracing::error!(%cause, "a diverged replica could not be marked; it will be found again after a restart");
        }
        fault
    }

    /// Completes when a reader has found a damaged row. Nothing is applied from then on.
    pub(crate) async fn damage(&self) -> StorageFault {
        let mut damage = self.shared.damage.subscribe();
        let found = damage.wait_for(Option::is_some).await;
        let found = found.ok().and_then(|found| found.clone());
        let found = found.expect("the sender lives as long as this state");
        self.shared.fault.get_or_init(|| found).clone()
    }

    /// Why this replica has stopped, unless its disk failed.
    pub fn fault(&self) -> Option<&StorageFault> {
        self.shared.fault.get()
    }

    /// The last applied index, and the running digest there.
    pub fn digest(&self) -> (u64, u128) {
        let recent = self.shared.recent.read();
        let index = recent.pointer.last.map_or(0, |id| id.index);
        (index, recent.pointer.digest)
    }

    /// The last index whose rows would survive a loss of power now.
    pub fn persisted(&self) -> BoxFuture<'static, Result<u64, StorageFault>> {
        let shared = Arc::clone(&self.shared);
        async move {
            let read = move || shared.db.pointer(shared.group, ReadTier::Persisted);
            let pointer = platform::blocking(read)
                .await
                .map_err(|cause| StorageFault::io("reading a group's pointer", cause))??;
            Ok(pointer.last.map_or(0, |id| id.index))
        }
        .boxed()
    }

    /// About how long a start would take to apply again what is not flushed.
    pub(crate) fn replay_time(&self) -> Duration {
        Duration::from_micros(self.shared.unflushed_us.load(Ordering::Relaxed))
    }

    /// Writes everything that is applied to the database. It is durable only after a later flush.
    #[cfg(not(holdfast_sim))]
    pub(crate) fn write_out(&self) -> BoxFuture<'static, Result<(), StorageFault>> {
        self.call(Call::WriteOut)
    }

    /// Takes a snapshot of the current rows, and flushes them.
    pub fn snapshot(
        &self,
    ) -> BoxFuture<'static, Result<(SnapshotMeta, SnapshotData), StorageFault>> {
        let this = self.clone();
        async move {
            let (meta, data) = this.call(Call::Snapshot).await?;
            let (shared, last) = (this.shared, meta.last);
            // This does not run on the state thread, because a flush after many writes takes a second, and entries
            // are applied meanwhile.
            let flushed = platform::blocking(move || shared.persist(last)).await;
            flushed.map_err(|cause| StorageFault::io("flushing a snapshot", cause))??;
            Ok((meta, data))
        }
        .boxed()
    }

    /// Takes a snapshot of the current rows for another node. It does not flush them.
    pub fn snapshot_to_send(
        &self,
    ) -> BoxFuture<'static, Result<(SnapshotMeta, SnapshotData), StorageFault>> {
        self.call(Call::Snapshot)
    }

    /// Begins to receive a snapshot. Blocking.
    pub fn stage(&self) -> Result<Staging, StorageFault> {
        let generation = self.shared.next_generation.fetch_add(1, Ordering::Relaxed);
        Staging::begin(&self.shared.db, self.shared.group, generation)
    }

    /// Begins to receive a snapshot in parts, with those that earlier transfers have left. Blocking.
    pub fn stage_parts(&self, id: SnapshotId) -> Result<PartStaging, StorageFault> {
        let shared = &self.shared;
        let in_use = shared.recent.read().pointer.generation;
        let new_generation = || shared.next_generation.fetch_add(1, Ordering::Relaxed);
        PartStaging::open(&shared.db, shared.group, id, in_use, new_generation)
    }

    /// Replaces the rows by those of a received snapshot, after waiting for `barrier`.
    pub fn install(
        &self,
        meta: SnapshotMeta,
        data: Staged,
        barrier: BoxFuture<'static, io::Result<()>>,
    ) -> BoxFuture<'static, Result<(), StorageFault>> {
        let this = self.clone();
        async move {
            this.call(Call::WriteOut).await?;
            // If the pointer passed a truncation of the log that is not durable, the node could not start again.
            barrier
                .await
                .map_err(|cause| StorageFault::io("the log's barrier", cause))?;
            this.call(|answer| Call::Install(meta, Box::new(data), answer))
                .await
        }
        .boxed()
    }

    /// Applies nothing more, and flushes. The thread has ended on return. Blocking.
    pub fn close(&self) {
        drop(self.shared.calls.send(Call::Stop));
        if let Some(thread) = self.shared.thread.lock().take() {
            thread.join();
        }
    }

    fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(Answer<T>) -> Call<M>,
    ) -> BoxFuture<'static, Result<T, StorageFault>> {
        let (answer, answered) = oneshot::channel();
        let ended = || StorageFault::io("the state thread", "it has ended");
        // This blocks only while the queue is full, which means that calls take seconds.
        if self.shared.calls.send(call(answer)).is_err() {
            return futures::future::ready(Err(ended())).boxed();
        }
        async move { answered.await.map_err(|_| ended())? }.boxed()
    }
}
