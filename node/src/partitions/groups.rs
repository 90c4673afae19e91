//! Connects each consensus group of this node with its engine, its clock and its leader task.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize},
    },
    time::Duration,
};

use futures::future::{BoxFuture, join_all};
use parking_lot::{Mutex, RwLock};
use tokio::{
    sync::{Semaphore, mpsc, oneshot, watch},
    task::JoinSet,
    time::sleep,
};

use holdfast_raft::{Clock, GroupId, Groups, MakeMachine, Replica, StampSource};
use holdfast_scheduler::memory_indexes::MemoryIndexes;

use crate::{
    events::Events,
    leader::{Heartbeat, INBOX_MAX, Inbox, LeaderTask, NodeContext},
    machine::{Engine, tap::Tap},
    metrics::run_metrics::RunMetrics,
    partitions::{
        Partition, Partitions, UPLOADS_MAX, contact::Contact, gate::Gate, growth::Growth,
        input_shapes::InputShapes, pace::Pace, watchers::Watchers,
    },
    stop::stopped,
    time::group_clock::GroupClock,
    workers::{drains::Drains, replays::PendingReplays, streams::Streams},
};

const PROBE_PAUSE: Duration = Duration::from_millis(250);

/// What the engine of a group shares with its leader task and with the API.
#[derive(Clone)]
struct GroupHandle {
    clock: Arc<GroupClock>,
    indexes: Arc<RwLock<MemoryIndexes>>,
    input_shapes: Arc<InputShapes>,
}

/// The handle of each group. It is made together with the engine, and used again when the leader task starts.
#[derive(Clone)]
pub struct GroupHandles {
    clock: Arc<dyn Clock>,
    by_group: Arc<Mutex<HashMap<GroupId, GroupHandle>>>,
}

impl GroupHandles {
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            by_group: Arc::default(),
        }
    }

    fn of(&self, group: GroupId) -> GroupHandle {
        let mut by_group = self.by_group.lock();
        let new_handle = || GroupHandle {
            clock: Arc::new(GroupClock::new(Arc::clone(&self.clock))),
            indexes: Arc::default(),
            input_shapes: Arc::default(),
        };
        by_group.entry(group).or_insert_with(new_handle).clone()
    }

    /// Returns the function with which `raft` makes the engine of a group, and the clock that stamps its entries.
    pub fn machines(&self, events: Arc<Events>, tap: Option<Tap>) -> MakeMachine<Engine> {
        let handles = self.clone();
        Arc::new(move |group| {
            let tap = tap.as_ref().map(|tap| tap.of(group.0));
            let GroupHandle {
                clock,
                indexes,
                input_shapes,
            } = handles.of(group);
            let engine = Engine::new(events.ring(group.0), indexes, input_shapes, tap);
            let stamps: Arc<dyn StampSource> = clock;
            (engine, stamps)
        })
    }
}

/// Runs a leader task for every open group until `stop` is set.
///
/// The future is boxed, because the unit tests would compile a public async function, and with it the whole leader
/// task.
pub fn follow_groups(
    groups: Arc<Groups<Engine>>,
    partitions: Arc<Partitions>,
    handles: GroupHandles,
    node: Arc<NodeContext>,
    mut stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut replicas = groups.replicas();
        let mut leaders = JoinSet::new();
        loop {
            let open_replicas = replicas.borrow_and_update().clone();
            leaders.shutdown().await; // They belong to groups that were given up.
            let namespace = groups
                .reservation()
                .map(|reservation| reservation.namespace.simple().to_string());
            let namespace: Arc<str> = namespace.unwrap_or_default().into();
            let mut open_partitions = Vec::new();
            for replica in open_replicas {
                let term_ms = node.lease_times.term_ms;
                let (partition, inbox) = open_partition(replica, &handles, &namespace, term_ms);
                let leader = LeaderTask::new(
                    Arc::clone(&partition),
                    Arc::clone(&node),
                    inbox,
                    stop.clone(),
                );
                leaders.spawn(leader.run());
                open_partitions.push(partition);
            }
            partitions.set(open_partitions);
            tokio::select! {
                changed = replicas.changed() => if changed.is_err() { break },
                () = stopped(&mut stop) => break,
                () = probe_leader_tasks(&partitions, &groups) => {}
            }
        }
        while leaders.join_next().await.is_some() {}
    })
}

/// Measures how long the slowest leader task keeps a heartbeat waiting, and says if load is the reason. Never ends.
async fn probe_leader_tasks(partitions: &Partitions, groups: &Groups<Engine>) {
    let meter = groups.scheduling_meter();
    loop {
        sleep(PROBE_PAUSE).await;
        let is_overloaded = |partition: &Arc<Partition>| partition.gate.overload().is_some();
        groups.set_overloaded(partitions.all().iter().any(is_overloaded));
        let probes = partitions.all().into_iter().map(|partition| async move {
            let (sender, dropped) = oneshot::channel();
            drop(partition.heartbeats.send(Heartbeat::Probe(sender)).await); // The replica may have stopped.
            drop(dropped.await);
        });
        meter.begin();
        join_all(probes).await;
        meter.end();
    }
}

fn open_partition(
    replica: Replica<Engine>,
    handles: &GroupHandles,
    namespace: &Arc<str>,
    term_ms: u64,
) -> (Arc<Partition>, Inbox) {
    let (leader, messages) = mpsc::channel(INBOX_MAX);
    let (heartbeat_sender, heartbeats) = mpsc::channel(INBOX_MAX);
    let inbox = Inbox {
        messages,
        heartbeats,
    };
    let group = replica.group();
    let GroupHandle {
        clock,
        indexes,
        input_shapes,
    } = handles.of(group);
    let partition = Partition {
        number: group.0,
        namespace: Arc::clone(namespace),
        replica,
        indexes,
        read_fault: Mutex::default(),
        has_served_level: AtomicBool::new(false),
        input_shapes,
        clock,
        streams: Streams::default(),
        drains: Drains::default(),
        claims: Mutex::default(),
        replays: PendingReplays::default(),
        run_metrics: RunMetrics::default(),
        watchers: Watchers::default(),
        end_watchers: Watchers::default(),
        request_watchers: Watchers::default(),
        stream_watchers: Watchers::default(),
        view_watchers: Watchers::default(),
        outgoing_sent: tokio::sync::Notify::new(),
        outgoing_watchers: Watchers::default(),
        contact: Contact::default(),
        without_wake_source: AtomicUsize::new(0),
        troubled_workers: AtomicU32::new(0),
        lease_term_ms: AtomicU64::new(term_ms),
        gate: Gate::default(),
        pace: Pace::default(),
        growth: Growth::default(),
        uploads: Semaphore::new(UPLOADS_MAX),
        leader,
        heartbeats: heartbeat_sender,
    };
    (Arc::new(partition), inbox)
}
