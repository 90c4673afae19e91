//! The partitions that have a replica on this node, as the API and the leader tasks use them.
//!
//! A node has no partitions before its cluster is formed.

pub mod contact;
pub mod gate;
pub mod groups;
pub mod growth;
pub mod input_shapes;
pub mod pace;
pub mod watchers;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::{Mutex, RwLock};
use tokio::{
    sync::{Notify, Semaphore, mpsc},
    time::{sleep, timeout},
};

use holdfast_codec::wire::{self, offers::Offers};
use holdfast_proto::v1::{self, to_worker::Message};
use holdfast_raft::{NodeId, ProposeError, Replica, Verdict};
use holdfast_scheduler::{
    entry::{ClientCommand, StorePart, Work},
    explain::{Queues, VisitPartition},
    ids::{LimitName, PartitionId, RequestId, RunId, SerialKey, SessionId, Ticket},
    leader::Claims,
    levels,
    memory_indexes::{MemoryIndexes, UsedSlots},
    rows::{Fault, ReadRows, TypedRows},
    time::Timestamp,
    values::outgoing::OutgoingKey,
    values::run::{Run, Session},
    values::run_order::QueuePlace,
    views::{self, Reader},
};

use crate::{
    leader::{Heartbeat, ToLeader},
    machine::{Engine, SnapshotRows},
    metrics::run_metrics::RunMetrics,
    partitions::{
        contact::Contact, gate::Gate, growth::Growth, input_shapes::InputShapes, pace::Pace,
        watchers::Watchers,
    },
    time::group_clock::GroupClock,
    workers::{drains::Drains, replays::PendingReplays, streams::Streams},
};

/// The partition that stores what a cluster has only once, such as its API keys and the records of its changes.
pub const FIRST_PARTITION: PartitionId = PartitionId(1);
/// Calls and workers that store large payloads at the same time. Each of them has one part in the queue of commands,
/// and all together a quarter of the queue.
pub const UPLOADS_MAX: usize = 4;
/// How long commands wait for the `BecomeLeader` of this node. It is proposed at most three seconds after the election.
const CLAIM_MAX: Duration = Duration::from_secs(4);
/// How often a command that waits looks whether this node acts as leader.
const CLAIM_PAUSE: Duration = Duration::from_millis(2);

pub struct Partition {
    /// `raft` knows the partition as the group with this number.
    pub number: u32,
    /// A part of every idempotency key. It was fixed when the cluster was formed.
    pub namespace: Arc<str>,
    pub replica: Replica<Engine>,
    /// The indexes in memory of this replica. Hold the lock for a moment only, because no entry is applied meanwhile.
    pub indexes: Arc<RwLock<MemoryIndexes>>,
    /// Why the leader task cannot read the rows of this replica. It tries again every second.
    pub read_fault: Mutex<Option<Fault>>,
    /// Set once the rows are known to have a level that is served. A level never falls.
    has_served_level: AtomicBool,
    pub input_shapes: Arc<InputShapes>,
    pub clock: Arc<GroupClock>,
    pub streams: Streams,
    pub drains: Drains,
    pub claims: Mutex<Claims>,
    /// Replays that this node has requested from workers.
    pub replays: PendingReplays,
    pub run_metrics: RunMetrics,
    /// Callers that wait for a change of a run.
    pub watchers: Watchers,
    /// Callers that wait for the end of a run.
    pub end_watchers: Watchers,
    /// Callers that wait for the outcome of a request.
    pub request_watchers: Watchers<(RunId, RequestId)>,
    /// Readers that wait for a batch of a run, or for its end.
    pub stream_watchers: Watchers,
    /// Callers that wait for the next value of a view of a run, or for its end.
    pub view_watchers: Watchers,
    /// Wakes `api::relay` after a workflow has sent a request.
    pub outgoing_sent: Notify,
    /// Deliveries that have to learn if their request is withdrawn.
    pub outgoing_watchers: Watchers<OutgoingKey>,
    pub contact: Contact,
    /// The number of open runs that nothing would move, as the last check of this node found them.
    pub without_wake_source: AtomicUsize,
    /// On the leader: the number of workers that are failing or stalled.
    pub troubled_workers: AtomicU32,
    /// The lease term that workers are given when they attach. It only grows, and a leader waits for a silent worker at
    /// least as long.
    pub lease_term_ms: AtomicU64,
    /// On the leader: bounds the new work in flight.
    pub gate: Gate,
    /// On the leader: slows the runs that make too much work.
    pub pace: Pace,
    /// On the leader: finds the workflows that multiply.
    pub growth: Growth,
    /// The permits to store large payloads.
    pub uploads: Semaphore,
    pub leader: mpsc::Sender<ToLeader>,
    pub heartbeats: mpsc::Sender<Heartbeat>,
}

impl Partition {
    /// Whether this node acts as the leader of the partition. It does so once it was elected and its `BecomeLeader` is
    /// applied.
    pub fn is_led_here(&self) -> bool {
        self.clock.epoch().is_some()
    }

    /// Whether the rows of this replica have reached `levels::OLDEST_SERVED`. Rows that cannot be read count as served, so
    /// that calls report that fault.
    pub fn is_served(&self) -> bool {
        if self.has_served_level.load(Ordering::Relaxed) {
            return true;
        }
        let Ok(row) = self.replica.look(|rows| SnapshotRows(rows).partition()) else {
            return true;
        };
        let is_served = row.unwrap_or_default().level >= levels::OLDEST_SERVED;
        self.has_served_level.fetch_or(is_served, Ordering::Relaxed);
        is_served
    }

    /// The lease term of a worker that attaches now.
    pub fn offered_term_ms(&self) -> u64 {
        self.lease_term_ms.load(Ordering::Relaxed)
    }

    /// Waits until this node acts as leader, if it was elected a moment ago.
    ///
    /// Until then its entries have no time, and those of an idle cluster would count as old as the last one before them.
    /// A run that started in one could time out as soon as the group clock continues. The same holds until a jump of
    /// the group clock is recorded, for example after all nodes were down for a long time.
    pub async fn end_of_claim(&self) {
        if self.is_claiming() {
            let end = async {
                while self.is_claiming() {
                    sleep(CLAIM_PAUSE).await;
                }
            };
            drop(Box::pin(timeout(CLAIM_MAX, end)).await); // Commands are accepted even if the claim takes longer.
        }
    }

    /// Whether this node was elected and is about to act as leader. It does not do so while it cannot use its replica,
    /// or while no majority of the replicas agrees.
    fn is_claiming(&self) -> bool {
        (!self.is_led_here() || self.clock.is_about_to_jump())
            && self.replica.watch_leader().borrow().is_self
            && self.failure().is_none()
            && !matches!(self.replica.verdict(), Verdict::Disputed(_))
    }

    /// Why this node cannot use its replica, if it has stopped or its data cannot be read.
    pub fn failure(&self) -> Option<String> {
        if let Err(cause) = self.replica.status().running {
            return Some(format!("it has stopped: {cause}"));
        }
        let fault = self.read_fault.lock();
        fault.as_ref().map(|Fault(cause)| {
            format!(
                "its data cannot be read: {cause}; replace this node, or restore a backup if the cluster has no other"
            )
        })
    }

    /// Wakes all callers that wait for something in this partition, for when it is not known what has changed.
    pub fn wake_all_callers(&self) {
        self.watchers.notify_all();
        self.end_watchers.notify_all();
        self.request_watchers.notify_all();
        self.stream_watchers.notify_all();
        self.view_watchers.notify_all();
        self.outgoing_watchers.notify_all();
        self.outgoing_sent.notify_one();
    }

    /// Wakes the callers for which the end of a run ends the wait. Each of its requests has an effect of its own.
    pub fn wake_at_end(&self, run: &RunId) {
        self.end_watchers.notify(run);
        self.stream_watchers.notify(run);
        self.view_watchers.notify(run);
    }

    /// The group clock, as far as this node knows it.
    pub fn approximate_now(&self) -> Timestamp {
        let offsets_ms = || self.replica.clock_offsets_ms();
        self.clock.approximate_now(offsets_ms)
    }

    /// Makes messages to workers from these rows.
    pub fn offers<'a, R: ReadRows + ?Sized>(&'a self, rows: &'a R) -> Offers<'a, R> {
        Offers {
            rows,
            group: self.number,
            namespace: &self.namespace,
            now: self.approximate_now(),
        }
    }

    /// The workers that have registered the workflow and the version of a run, the oldest first.
    pub fn workers_with_code_of(&self, run: &Run) -> Vec<Arc<Session>> {
        let version = (run.workflow.clone(), run.version);
        let indexes = self.indexes.read();
        let sessions = indexes.registry.sessions();
        let with_code = sessions.filter(|session| session.workflows.contains(&version));
        with_code.cloned().collect()
    }

    /// The leader, as far as this node knows. A leader without a quorum does not know whether it still leads.
    pub fn known_leader(&self) -> Option<NodeId> {
        let leader = self.replica.status().leader;
        leader.filter(|_| !self.replica.is_cut_off())
    }

    /// The address at which clients reach the known leader.
    pub fn leader_address(&self) -> Option<String> {
        let leader = self.known_leader()?;
        let status = self.replica.status();
        status
            .members
            .get(&leader)
            .map(|member| member.api_address.clone())
    }

    /// The address of the leader, if it is another node. While this node hands over its leadership it still counts as
    /// the leader, but must not redirect clients to itself.
    pub fn other_leader_address(&self) -> Option<String> {
        if self.replica.status().is_leader {
            return None;
        }
        self.leader_address()
    }

    /// Stores large payloads, part by part. If all calls did this at the same time, the queue would be full, and all
    /// other commands would be refused.
    pub async fn store_parts(&self, parts: &[StorePart]) -> Result<(), ProposeError> {
        if parts.is_empty() {
            return Ok(());
        }
        let _permit = self.uploads.acquire().await;
        for part in parts {
            let part = ClientCommand::StorePart(part.clone());
            while let Err(error) = self.replica.propose(part.clone().into()).await {
                // After any other error, the caller has to send the whole payload again.
                let ProposeError::Overloaded { retry_after, .. } = error else {
                    return Err(error);
                };
                sleep(retry_after).await;
            }
        }
        Ok(())
    }

    /// Says what follows failed attempts. `apply` has decided it, and the run's row has it.
    pub fn next_tries(&self, run: &RunId, failed: Vec<v1::NextTry>) -> Vec<v1::NextTry> {
        if failed.is_empty() {
            return failed;
        }
        let replica = &self.replica;
        replica.look(|rows| wire::next_tries(&SnapshotRows(rows), run, failed))
    }

    /// The queues in which runs wait, as `scheduler::explain` needs them.
    pub fn queues(&self) -> PartitionQueues {
        PartitionQueues {
            indexes: Arc::clone(&self.indexes),
            others: None,
        }
    }

    /// Sends all workers to the new leader, because this node does not act for the partition any more.
    pub fn redirect_workers(&self) {
        if !self.streams.is_empty() {
            self.streams.end_all(&self.moved_message());
        }
        self.streams.forget_outputs();
        self.drains.clear();
    }

    /// Sends a worker the address of the leader. The address is empty while it is not known.
    pub fn moved_message(&self) -> Message {
        let address = self.other_leader_address().unwrap_or_default();
        Message::Moved(v1::Moved {
            partition: self.number,
            address,
        })
    }
}

/// Holds the lock on the memory indexes only while it looks something up.
pub struct PartitionQueues {
    indexes: Arc<RwLock<MemoryIndexes>>,
    others: Option<(Arc<Partitions>, Reader)>,
}

impl PartitionQueues {
    /// Lets an explanation follow requests and workers into other partitions, as far as the reader may see their runs.
    #[must_use]
    pub fn across(self, partitions: &Arc<Partitions>, reader: Reader) -> Self {
        let others = Some((Arc::clone(partitions), reader));
        Self { others, ..self }
    }
}

impl Queues for PartitionQueues {
    fn queue_position(&self, limit: &LimitName, place: QueuePlace) -> Option<usize> {
        self.indexes.read().queue_position(limit, place)
    }

    fn serial_position(&self, key: &SerialKey, ticket: Ticket) -> Option<usize> {
        self.indexes.read().serial_position(key, ticket)
    }

    fn first_of_key(&self, key: &SerialKey) -> Option<RunId> {
        self.indexes.read().first_of_key(key)
    }

    fn places(&self, session: SessionId) -> UsedSlots {
        self.indexes.read().places(session)
    }

    fn oldest_attempts(&self, session: SessionId, max: usize) -> Vec<Work> {
        self.indexes.read().oldest_attempts(session, max)
    }

    /// Their replicas on this node may lag behind.
    fn visit_other_partitions(&self, visit: &mut VisitPartition<'_>) -> Result<(), Fault> {
        let all = self
            .others
            .iter()
            .flat_map(|(partitions, _)| partitions.all());
        for other in all.filter(|other| !Arc::ptr_eq(&other.indexes, &self.indexes)) {
            other
                .replica
                .look(|rows| visit(&SnapshotRows(rows), &other.queues()))?;
        }
        Ok(())
    }

    /// The replica on this node may lag behind. If it cannot be read, the explanation only lacks the cycle.
    fn awaited_in_other_partition(&self, id: &RunId) -> Vec<RunId> {
        let awaited = self.others.as_ref().and_then(|(partitions, reader)| {
            partitions.of(id)?.replica.look(|rows| {
                let rows = SnapshotRows(rows);
                let run = rows
                    .run(id)
                    .ok()?
                    .filter(|run| reader.sees(&run.workflow))?;
                views::awaited_runs(&rows, &run).ok()
            })
        });
        awaited.unwrap_or_default()
    }
}

#[derive(Default)]
pub struct Partitions(RwLock<Vec<Arc<Partition>>>);

impl Partitions {
    pub fn set(&self, partitions: Vec<Arc<Partition>>) {
        *self.0.write() = partitions;
    }

    /// All partitions, ordered by number.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        self.0.read().clone()
    }

    pub fn get(&self, id: PartitionId) -> Option<Arc<Partition>> {
        let partitions = self.0.read();
        partitions
            .iter()
            .find(|partition| partition.number == id.0)
            .cloned()
    }

    /// Whether this node has partitions, and serves all of them.
    pub fn are_served(&self) -> bool {
        let partitions = self.0.read();
        !partitions.is_empty() && partitions.iter().all(|partition| partition.is_served())
    }

    /// The partition that owns this run.
    pub fn of(&self, run: &RunId) -> Option<Arc<Partition>> {
        let partitions = self.0.read();
        let count = u32::try_from(partitions.len()).unwrap_or(u32::MAX);
        if count == 0 {
            return None;
        }
        let owner = run.partition(count);
        partitions
            .iter()
            .find(|partition| partition.number == owner.0)
            .cloned()
    }
}
