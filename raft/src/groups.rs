//! `Groups`, the entry point of this crate: opens the data folder and all groups of a node, and serves its peers.

mod addresses;
#[cfg(not(holdfast_sim))]
mod backup;
mod catch_up;
mod forming;
mod forming_member;
mod idle_flush;
mod maintenance;
mod membership;
mod old_copy;
mod progress;
mod purge;
#[cfg(not(holdfast_sim))]
mod reclaim;
mod restoring;
mod split_cluster;
mod transfer;
mod unfit_leader;
mod wrong_disk;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use holdfast_proto::{peer::DiskSpace, tls::NodeTls};

#[cfg(not(holdfast_sim))]
pub use backup::AppliedEntries;
pub use forming::{FormError, Formed, InitMember};
pub use membership::{AddedMember, CATCH_UP_MAX, CHANGE_MAX, JoiningNode, MemberError, NewMember};
#[cfg(feature = "testing")]
pub(crate) use purge::maintain_log;
pub use purge::{DiskUsage, HeldLog};
pub use transfer::Successor;

use crate::adapter::consensus::{Consensus, ConsensusParts};
use crate::adapter::pulse::Pulses;
use crate::adapter::settings::Profile;
use crate::adapter::snapshot_transfer::Transfers;
use crate::divergence::Verdict;
use crate::environment::{Environment, StampSource};
use crate::error::StorageFault;
use crate::fitness::meter::Meter;
use crate::log::rocks::{RocksLog, abort_on_failure};
use crate::log::{Durability, LogBackend};
use crate::machine::Machine;
use crate::peer::clocks::{self, ClockReading};
use crate::peer::connections::Peers;
use crate::peer::identity::{Identity, Member, NodeRef, Reservation};
use crate::peer::server::{GroupService, Registry, Service};
use crate::platform;
use crate::proposer::Proposer;
use crate::replica::Replica;
use crate::restored::Restored;
use crate::state::{DbStats, GroupState, StateDb};
use crate::types::{GroupId, NodeId};

use split_cluster::WorkingTimes;

#[derive(Debug, Clone)]
pub struct Settings {
    pub node: NodeId,
    pub folder: PathBuf,
    pub profile: Profile,
    /// The lease term of workers. A leader that hangs has to be replaced well within it.
    pub lease_term: Duration,
    /// Whether followers take over at once when the process of the leader has died.
    pub takeover: bool,
    pub log_retention: LogRetention,
    /// Whether the log is synced before anything is acknowledged.
    pub sync: Durability,
    /// The address for other nodes, `host:port`.
    pub peer_address: String,
    /// The address for clients, `host:port`.
    pub api_address: String,
    /// The node refuses to belong to a cluster with another name.
    pub cluster_name: Option<String>,
    /// The peer addresses of other nodes. With them, the first start checks that no node knows this one with another
    /// disk. Later, they show whether a node without other members has the disk of another cluster.
    pub seeds: Vec<String>,
    /// The certificate for connections to other nodes. Without it, they are not encrypted.
    pub tls: Option<Arc<NodeTls>>,
    /// Who may connect to the port for other nodes.
    pub users: platform::Users,
    /// Whether the node holds the feature level from its start on, as after [`Groups::hold_level`].
    pub holds_level: bool,
    /// Whether the whole log is reserved for an archive until the first call of `Groups::reserve_log_after`.
    pub reserves_log: bool,
}

/// How much log is kept, and how long deleted data stays in files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRetention {
    /// The state is flushed after this many entries. They are then no longer needed to restore it.
    pub snapshot_entries: u64,
    /// How many flushed entries are kept for followers. A follower that lags further behind gets a snapshot.
    pub entries: u64,
    /// The most bytes that are kept for followers, in all groups together. A small or full disk lowers this.
    pub bytes: u64,
    /// Older entries are purged.
    pub age: Duration,
    /// Changes of the state are merged into its oldest tables after this time, which erases the deleted rows.
    pub compact_after: Duration,
    /// How often the log is checked, beginning at the start.
    pub every: Duration,
}

impl Default for LogRetention {
    fn default() -> Self {
        Self {
            snapshot_entries: 50_000,
            entries: 20_000,
            bytes: 1_000_000_000,
            age: Duration::from_hours(6),
            compact_after: Duration::from_hours(24),
            every: Duration::from_secs(5),
        }
    }
}

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Storage(#[from] StorageFault),
    #[error(
        "the reservation in the data folder cannot be read ({0}); replace this node under a new id"
    )]
    Reservation(String),
    #[error(
        "the data folder belongs to cluster {found:?}, the settings name {wanted:?}; use another folder, or correct cluster.name"
    )]
    OtherCluster { found: String, wanted: String },
    /// The data folder is empty, and another node knows this one with another disk.
    #[error("node {} is known in its cluster with another disk ({}): if its data still exists, mount that disk or correct node.data; otherwise start it under a new node id, and run `holdfast cluster replace {}` on the cluster", node.0, known_by, node.0)]
    Wiped { node: NodeId, known_by: String },
    #[error("partition {} could not be started: {cause}", group.0)]
    Group { group: GroupId, cause: String },
}

impl OpenError {
    /// RocksDB describes damaged files only in words.
    fn of_group(group: GroupId, cause: String) -> Self {
        if cause.contains("Corruption: ") {
            let what = format!("the data of partition {}", group.0);
            return Self::Storage(StorageFault::corrupt(what, cause));
        }
        Self::Group { group, cause }
    }
}

/// Creates the state machine of a group, and the stamps of its entries.
pub type MakeMachine<M> = Arc<dyn Fn(GroupId) -> (M, Arc<dyn StampSource>) + Send + Sync>;

pub struct Groups<M: Machine> {
    settings: Settings,
    environment: Environment,
    make_machine: MakeMachine<M>,
    runtime: Handle,
    pub(crate) log: Arc<RocksLog>,
    db: Arc<StateDb>,
    identity: Arc<Identity>,
    pub(crate) peers: Arc<Peers>,
    registry: Arc<Registry>,
    pub(crate) transfers: Arc<Transfers>,
    replicas: watch::Sender<Vec<Replica<M>>>,
    /// How often this node has started. 0 until the data folder is checked.
    starts: watch::Sender<u64>,
    /// Cancelled at the beginning of a shutdown, so that peers do not mistake it for a death.
    leaving: CancellationToken,
    /// Cancelled when the groups have shut down.
    stop: CancellationToken,
    tasks: Mutex<JoinSet<()>>,
    /// Held during an init or a membership change, even during calls to other nodes.
    changing: tokio::sync::Mutex<()>,
    /// Held while the reservation changes, so that only one of two inits can succeed.
    /// Calls from other nodes never wait for it.
    reserving: tokio::sync::Mutex<()>,
    /// The new node that the membership change waits for.
    joining: Mutex<Option<JoiningNode>>,
    /// Ends the membership change that runs.
    aborting: tokio::sync::Notify,
    /// The backup from which this node was restored, while it waits for its new cluster.
    restored: Mutex<Option<Restored>>,
    /// The last entry of each group that an archive has. Later ones are not purged.
    archived: Mutex<BTreeMap<GroupId, u64>>,
    bounds: purge::LogBounds,
    pub(crate) working_times: Mutex<WorkingTimes>,
    scheduling: Meter,
}

/// How long a shutdown waits for another leader.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long it then waits until the new leader has committed the entries in flight.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

impl<M: Machine> Groups<M> {
    /// Opens the data folder and, if the node belongs to a cluster, its groups. Serves peers on `listener`.
    /// Everything runs on `runtime`, which must not be the one that handles user requests.
    pub async fn open(
        settings: Settings,
        environment: Environment,
        make_machine: MakeMachine<M>,
        listener: platform::Listener,
        runtime: Handle,
    ) -> Result<Arc<Self>, OpenError> {
        let opening = runtime.clone().spawn(async move {
            let groups = Self::open_folder(settings, environment, make_machine, runtime).await?;
            groups.verify_not_wiped().await?;
            // Before the groups open, so that nodes which start at the same time can answer each other.
            groups.serve(listener)?;
            if let Err(cause) = groups.open_reserved().await {
                groups.leave().await;
                return Err(cause);
            }
            Ok(groups)
        });
        opening
            .await
            .map_err(|cause| StorageFault::io("starting consensus", cause))?
    }

    async fn open_folder(
        settings: Settings,
        environment: Environment,
        make_machine: MakeMachine<M>,
        runtime: Handle,
    ) -> Result<Arc<Self>, OpenError> {
        platform::return_large_blocks();
        let (folder, node, sync) = (settings.folder.clone(), settings.node, settings.sync);
        let compact_after = settings.log_retention.compact_after;
        let open = move || {
            let log = RocksLog::open_with(&folder, node, sync, abort_on_failure())?;
            let db =
                StateDb::open_compacting(&folder, node, log.ident().incarnation, compact_after)?;
            let restored = db.restored()?;
            Ok::<_, StorageFault>((log, db, restored))
        };
        let opened = platform::blocking(open).await;
        let (log, db, restored) =
            opened.map_err(|cause| StorageFault::io("opening the data folder", cause))??;
        let working_times = WorkingTimes::decode(&log.working_times());
        let reservation = read_reservation(&log, settings.cluster_name.as_deref())?;
        let this = NodeRef {
            id: node,
            incarnation: log.ident().incarnation,
        };
        let identity = Arc::new(Identity::new(this, reservation));
        let peers = Peers::new(Arc::clone(&identity), settings.tls.clone(), M::LEVEL_MIN);
        peers.hold_level(settings.holds_level);
        let (replicas, _) = watch::channel(Vec::new());
        let bounds = purge::LogBounds {
            reserved: Mutex::new(settings.reserves_log.then(BTreeMap::new)),
            ..purge::LogBounds::default()
        };
        Ok(Arc::new(Self {
            settings,
            environment,
            make_machine,
            runtime,
            log,
            db,
            identity,
            peers,
            registry: Arc::default(),
            transfers: Transfers::new(),
            replicas,
            starts: watch::Sender::new(0),
            leaving: CancellationToken::new(),
            stop: CancellationToken::new(),
            tasks: Mutex::new(JoinSet::new()),
            changing: tokio::sync::Mutex::default(),
            reserving: tokio::sync::Mutex::default(),
            joining: Mutex::default(),
            aborting: tokio::sync::Notify::new(),
            restored: Mutex::new(restored),
            archived: Mutex::default(),
            bounds,
            working_times: Mutex::new(working_times),
            scheduling: Meter::default(),
        }))
    }

    pub fn this(&self) -> NodeRef {
        self.identity.this()
    }

    /// The cluster that this node belongs to, if any.
    pub fn reservation(&self) -> Option<Reservation> {
        self.identity.reservation()
    }

    /// The groups of this node. There are none before the cluster is formed.
    pub fn replicas(&self) -> watch::Receiver<Vec<Replica<M>>> {
        self.replicas.subscribe()
    }

    /// Statistics of the log's database and of the state's.
    pub fn db_stats(&self) -> [DbStats; 2] {
        [self.log.db_stats(), self.db.db_stats()]
    }

    /// Limits the speed of all outgoing snapshots together, including those that are being sent.
    pub fn limit_snapshots(&self, bytes_per_second: u64) {
        self.transfers.limit(bytes_per_second);
    }

    /// Holds the feature level of all groups, or lets it rise again. It rises only when no member holds it.
    pub fn hold_level(&self, is_held: bool) {
        self.peers.hold_level(is_held);
    }

    /// Asks the other nodes for their clocks, and leaves out those that do not answer.
    pub async fn read_clocks(&self) -> BTreeMap<NodeId, ClockReading> {
        clocks::read_all(&self.peers, self.environment.clock.as_ref()).await
    }

    /// Names a member whose release is too old to work with this node, and says what to do.
    pub fn older_member(&self) -> Option<String> {
        self.peers
            .all()
            .iter()
            .find_map(|peer| peer.verify_release().err())
    }

    /// The nodes that hold the feature level, as far as they are up.
    pub fn level_holders(&self) -> Vec<NodeId> {
        let mut holders = self.peers.level_holders();
        if self.peers.holds_level() {
            holders.push(self.settings.node);
        }
        holders.sort_unstable();
        holders
    }

    /// Tells the other nodes how full the disk of this one is, before they let it lead.
    pub fn report_disk_space(&self, space: DiskSpace) {
        self.peers.report_disk_space(space);
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = self.tasks.lock();
        while tasks.try_join_next().is_some() {} // forgets the ones that have ended
        tasks.spawn_on(task, &self.runtime);
    }

    /// Connects to these members of a group, and disconnects from nodes that are in no group any more.
    fn update_members(&self, group: GroupId, members: &BTreeMap<NodeId, Member>) {
        for (id, member) in members {
            self.identity.learn(*id, member.incarnation);
        }
        self.connect(members);
        if members.is_empty() {
            return; // the group has no membership yet
        }
        let replicas = self.replicas.borrow();
        let others = replicas.iter().filter(|replica| replica.group() != group);
        let others: Vec<_> = others.map(|r| r.consensus.status().members).collect();
        self.peers.retain(|id| {
            members.contains_key(&id) || others.iter().any(|members| members.contains_key(&id))
        });
    }

    fn connect(&self, members: &BTreeMap<NodeId, Member>) {
        for (id, member) in members {
            if *id != self.settings.node {
                drop(self.peers.connect(*id, member)); // each call reports an invalid address
            }
        }
    }

    /// Opens the groups at a start, while the reservation cannot change.
    async fn open_reserved(self: &Arc<Self>) -> Result<(), OpenError> {
        let _reserving = self.reserving.lock().await;
        self.open_groups().await
    }

    /// Opens the groups of the cluster, unless they are open already.
    async fn open_groups(self: &Arc<Self>) -> Result<(), OpenError> {
        // Restored groups have no members before all nodes have agreed on the new cluster.
        if !self.replicas.borrow().is_empty() || self.restored().is_some() {
            return Ok(());
        }
        match self.reservation() {
            Some(reservation) => self.open_groups_of(&reservation).await,
            None => Ok(()),
        }
    }

    async fn open_groups_of(self: &Arc<Self>, reservation: &Reservation) -> Result<(), OpenError> {
        self.connect(&reservation.members);
        let mut opened = Vec::new();
        for group in reservation.groups() {
            opened.push(self.open_group(group, &reservation.cluster_id).await?);
        }
        let silent = match self.verify_not_old(&opened).await {
            Ok(silent) => silent,
            Err(fault) => {
                close_all(opened).await;
                return Err(fault.into());
            }
        };
        let split = self.find_split().await;
        for replica in &opened {
            let service: Arc<dyn GroupService> = Arc::new(Arc::clone(&replica.consensus));
            self.registry.add(replica.group(), service);
            match &split {
                Some(fault) => replica.consensus.stop_because(fault.clone()),
                None => replica.consensus.run(),
            }
            self.spawn(Arc::clone(&replica.proposer).run());
            self.spawn(maintenance::maintain(Arc::clone(self), replica.clone()));
        }
        self.replicas.send_replace(opened);
        for member in silent {
            self.spawn(old_copy::compare_later(Arc::clone(self), member));
        }
        if split.is_none() && reservation.recovery.is_some() {
            self.spawn(split_cluster::watch_lost_members(Arc::clone(self)));
        }
        Ok(())
    }

    /// Refuses a state that lacks entries which the log no longer has, for example because its folder was deleted.
    fn verify_complete(&self, group: GroupId, state: &GroupState<M>) -> Result<(), StorageFault> {
        let applied = state.applied().0.map(|id| id.index);
        let purged = self.log.state(group).purged.map(|id| id.index);
        if purged <= applied {
            return Ok(());
        }
        Err(StorageFault::corrupt(
            format!("the state of partition {}", group.0),
            "it ends before the first entry of the log",
        ))
    }

    async fn open_group(&self, group: GroupId, cluster: &str) -> Result<Replica<M>, OpenError> {
        let (machine, stamps) = (self.make_machine)(group);
        let db = Arc::clone(&self.db);
        let opened = platform::blocking(move || GroupState::open(&db, group, machine)).await;
        let state = opened.map_err(|cause| StorageFault::io("opening a group", cause))??;
        self.verify_complete(group, &state)?;
        let clock = Arc::clone(&self.environment.clock);
        let pulses = Pulses::new(
            clock,
            Arc::clone(&stamps),
            self.settings.node,
            state.digests(),
        );
        let parts = ConsensusParts {
            group,
            this: self.settings.node,
            cluster: cluster.to_owned(),
            profile: self.settings.profile,
            peers: Arc::clone(&self.peers),
            log: Arc::clone(&self.log) as Arc<dyn LogBackend>,
            state: Arc::new(state.clone()),
            pulses: Arc::new(pulses),
            transfers: Arc::clone(&self.transfers),
        };
        let core = Consensus::build(parts)
            .await
            .map_err(|cause| OpenError::of_group(group, cause))?;
        // If the counters exist from the start, a monitoring system sees the first snapshot.
        metrics::counter!("holdfast_raft_snapshots_installed_total", "group" => group.0.to_string())
            .increment(0);
        metrics::counter!("holdfast_raft_snapshot_sent_bytes_total", "group" => group.0.to_string())
            .increment(0);
        let leader = core.watch_leader();
        let proposer = Proposer::new(group, Arc::clone(&core), stamps, leader.clone());
        Ok(Replica {
            consensus: core,
            state,
            proposer,
            leader,
            verdict: Arc::new(watch::Sender::new(Verdict::Consistent)),
            is_left_behind: watch::Sender::default(),
        })
    }

    fn serve(self: &Arc<Self>, listener: platform::Listener) -> Result<(), OpenError> {
        let service = Service {
            identity: Arc::clone(&self.identity),
            peers: Arc::clone(&self.peers),
            tls: self.settings.tls.clone(),
            registry: Arc::clone(&self.registry),
            forming: Arc::new(forming_member::Forming(Arc::clone(self))),
            clock: Arc::clone(&self.environment.clock),
            leaving: self.leaving.clone(),
            level: M::LEVEL_MAX,
            starts: self.starts.subscribe(),
        };
        let serving = service
            .serve(listener, self.settings.users, self.stop.clone())
            .map_err(|cause| StorageFault::io("listening for peers", cause))?;
        self.spawn(serving);
        let (deaths, reported) = mpsc::channel(64);
        let watching = crate::peer::watch::watch_all(
            Arc::clone(&self.peers),
            Arc::clone(&self.environment.clock),
            deaths,
            self.stop.clone(),
        );
        self.spawn(watching);
        self.follow_progress();
        self.spawn(maintenance::take_over(Arc::clone(self), reported));
        self.spawn(old_copy::remember_regularly(Arc::clone(self)));
        self.spawn(split_cluster::remember_work(Arc::clone(self)));
        #[cfg(not(holdfast_sim))]
        reclaim::start(self);
        Ok(())
    }

    /// Hands over leadership, answers the commands in flight, and closes all groups and the data folder.
    pub async fn shutdown(self: &Arc<Self>) {
        let this = Arc::clone(self);
        let leaving = self.runtime.spawn(async move { this.leave().await });
        drop(leaving.await); // a panic is logged already
    }

    /// The order: other nodes become leaders, the commands in flight are answered, the groups end, the databases close.
    async fn leave(self: &Arc<Self>) {
        self.leaving.cancel();
        let replicas = self.replicas.borrow().clone();
        if !replicas.is_empty() {
            // Before the hand-over, since a leader knows most about the others. The log syncs this before it closes.
            self.remember_peers().await;
            self.store_working_times().await;
        }
        let transfers = replicas
            .iter()
            .map(|replica| transfer::hand_over(replica, TRANSFER_TIMEOUT));
        join_all(transfers).await;
        // Without this wait, clients would have to repeat the commands in flight.
        let drained = replicas.iter().map(|replica| {
            replica.proposer.stop();
            tokio::time::timeout(DRAIN_TIMEOUT, replica.proposer.drained())
        });
        join_all(drained).await;
        for replica in &replicas {
            replica.end_consensus().await;
        }
        self.stop.cancel();
        self.registry.clear();
        self.transfers.close();
        let mut tasks = std::mem::take(&mut *self.tasks.lock());
        tasks.shutdown().await;
        let (log, db) = (Arc::clone(&self.log), Arc::clone(&self.db));
        let close = move || {
            for replica in &replicas {
                replica.state.close();
            }
            log.close();
            db.close();
            #[cfg(not(holdfast_sim))]
            {
                log.cancel_compactions();
                db.cancel_compactions();
            }
        };
        drop(platform::blocking(close).await);
    }
}

/// The cluster that this data folder belongs to. Fails if the node may only serve another one.
fn read_reservation(
    log: &RocksLog,
    wanted: Option<&str>,
) -> Result<Option<Reservation>, OpenError> {
    let reservation = log
        .reservation()
        .map(|bytes| Reservation::decode(&bytes))
        .transpose()
        .map_err(|cause| OpenError::Reservation(cause.to_string()))?;
    if let (Some(wanted), Some(found)) = (wanted, &reservation)
        && wanted != found.cluster_id
    {
        return Err(OpenError::OtherCluster {
            found: found.cluster_id.clone(),
            wanted: wanted.to_owned(),
        });
    }
    Ok(reservation)
}

/// Closes replicas that no task uses.
async fn close_all<M: Machine>(replicas: Vec<Replica<M>>) {
    for replica in replicas {
        replica.end_consensus().await;
        let state = replica.state;
        drop(platform::blocking(move || state.close()).await);
    }
}
