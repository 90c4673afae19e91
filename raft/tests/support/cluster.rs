//! Clusters of nodes in one process, which talk over real gRPC on loopback.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures::future::join_all;
use holdfast_raft::log::Durability;
use holdfast_raft::{
    Clock, Entropy, EntryStamp, Environment, Freshness, GroupId, Groups, InitMember, LogRetention,
    NodeId, OpenError, Position, Profile, Replica, RowSnapshot, Settings, StampSource, Status,
    failpoints,
};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use uuid::Uuid;

use super::load::Outcomes;
use super::proxy::Proxy;
use super::{
    Command, Gate, POLL_INTERVAL, Register, TIMEOUT, take_image, times_counted, wait_until,
    with_timeout,
};

/// Elections begin so late that a busy machine causes none. Few tests are about elections.
const SLOW_ELECTIONS: Profile = Profile::Custom {
    heartbeat_ms: 100,
    election_min_ms: 800,
    election_max_ms: 1500,
};

/// A free port below those that the system gives to outgoing connections, which could
/// otherwise take the port of a stopped node.
pub fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let base = u16::try_from(std::process::id() % 1_000).unwrap() * 10;
    (0..10_000)
        .map(|_| 20_000 + (base + NEXT.fetch_add(1, Ordering::Relaxed)) % 10_000)
        .find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
        .expect("a port is free")
}

/// The clock, the randomness and the stamps of every node.
struct TestEnvironment;

impl Clock for TestEnvironment {
    fn wall_ms(&self) -> u64 {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        u64::try_from(since_epoch.as_millis()).unwrap()
    }

    fn mono_ms(&self) -> u64 {
        self.wall_ms()
    }
}

impl Entropy for TestEnvironment {
    fn bytes16(&self) -> [u8; 16] {
        *Uuid::new_v4().as_bytes()
    }
}

impl StampSource for TestEnvironment {
    fn stamp(&self) -> EntryStamp {
        EntryStamp {
            epoch: 0,
            at_ms: 0,
            level: 1,
        }
    }
}

#[derive(Clone)]
#[allow(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct NodeOptions {
    pub log_retention: LogRetention,
    pub profile: Profile,
    pub takeover: bool,
    pub seeds: Vec<String>,
    pub cluster_name: Option<String>,
    /// Whether other nodes reach the node through a proxy.
    pub has_proxy: bool,
    /// How long the proxy holds back everything, in each direction.
    pub delay: Duration,
    /// Whether the tasks of the node hardly run while it starts.
    pub is_starved: bool,
    pub reserves_log: bool,
}

impl Default for NodeOptions {
    fn default() -> Self {
        Self {
            log_retention: LogRetention::default(),
            profile: SLOW_ELECTIONS,
            takeover: true,
            seeds: Vec::new(),
            cluster_name: None,
            has_proxy: false,
            delay: Duration::ZERO,
            is_starved: false,
            reserves_log: false,
        }
    }
}

impl NodeOptions {
    /// With so little log that a follower which was down for a moment needs a snapshot.
    pub fn with_short_log() -> Self {
        Self {
            log_retention: LogRetention {
                snapshot_entries: 50,
                entries: 20,
                ..LogRetention::default()
            },
            ..Self::default()
        }
    }
}

/// The nodes that run now, by id.
#[derive(Clone, Default)]
pub struct RunningNodes(Arc<Mutex<BTreeMap<u64, Arc<Groups<Register>>>>>);

impl RunningNodes {
    /// The running replicas of a group, by node.
    pub fn replicas(&self, group: u32) -> Vec<(u64, Replica<Register>)> {
        let nodes = self.0.lock();
        let replicas = nodes
            .iter()
            .filter_map(|(id, groups)| Some((*id, find_replica(groups, group)?)));
        replicas.collect()
    }

    pub fn groups(&self) -> Vec<Arc<Groups<Register>>> {
        self.0.lock().values().cloned().collect()
    }

    /// The replica that leads. If several believe that they lead, the one with the newest term.
    pub fn leader(&self, group: u32) -> Option<(u64, Replica<Register>)> {
        let replicas = self.replicas(group).into_iter();
        replicas
            .filter(|(_, replica)| replica.watch_leader().borrow().is_self)
            .max_by_key(|(_, replica)| replica.watch_leader().borrow().term)
    }
}

fn find_replica(groups: &Groups<Register>, group: u32) -> Option<Replica<Register>> {
    let replicas = groups.replicas();
    let replicas = replicas.borrow();
    replicas.iter().find(|r| r.group().0 == group).cloned()
}

/// What a real node has in its process.
struct Process {
    runtime: Runtime,
    groups: Arc<Groups<Register>>,
}

pub struct Node {
    pub id: u64,
    pub gate: Arc<Gate>,
    pub options: NodeOptions,
    pub proxy: Option<Proxy>,
    pub listen_address: String,
    folder: TempDir,
    running: RunningNodes,
    /// `None` while the node is stopped.
    process: Option<Process>,
}

impl Node {
    /// A stopped node with an empty folder.
    pub async fn new(id: u64, options: NodeOptions, running: &RunningNodes) -> Self {
        let listen_address = format!("127.0.0.1:{}", free_port());
        let mut proxy = None;
        if options.has_proxy {
            proxy = Some(Proxy::start(&listen_address, options.delay).await.unwrap());
        }
        Self {
            id,
            gate: Arc::default(),
            options,
            proxy,
            listen_address,
            folder: tempfile::tempdir().unwrap(),
            running: running.clone(),
            process: None,
        }
    }

    /// The address for other nodes.
    pub fn address(&self) -> String {
        let proxy = self.proxy.as_ref();
        proxy.map_or_else(|| self.listen_address.clone(), Proxy::address)
    }

    pub fn init_member(&self) -> InitMember {
        InitMember {
            node: Some(NodeId(self.id)),
            peer_address: self.address(),
            api_address: None,
        }
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn groups(&self) -> &Arc<Groups<Register>> {
        &self.process.as_ref().expect("the node runs").groups
    }

    pub fn replica(&self, group: u32) -> Replica<Register> {
        find_replica(self.groups(), group).expect("the node has the group")
    }

    pub fn status(&self, group: u32) -> Status {
        self.replica(group).status()
    }

    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    pub async fn start(&mut self) {
        if let Err(cause) = self.try_start().await {
            panic!("node {} did not start: {cause}", self.id);
        }
    }

    pub async fn try_start(&mut self) -> Result<(), OpenError> {
        assert!(!self.is_running(), "node {} runs already", self.id);
        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .thread_name(format!("node-{}", self.id))
            .enable_all()
            .build()
            .unwrap();
        let environment = Environment {
            clock: Arc::new(TestEnvironment),
            entropy: Arc::new(TestEnvironment),
        };
        let gate = Arc::clone(&self.gate);
        let make_machine = Arc::new(move |_: GroupId| {
            let gate = Arc::clone(&gate);
            let stamps: Arc<dyn StampSource> = Arc::new(TestEnvironment);
            (Register { gate }, stamps)
        });
        let listener = TcpListener::bind(&self.listen_address).unwrap();
        if self.options.is_starved {
            runtime.spawn(starve());
            runtime.spawn(starve());
        }
        let handle = runtime.handle().clone();
        let opening = Groups::open(self.settings(), environment, make_machine, listener, handle);
        match opening.await {
            Ok(groups) => {
                self.running.0.lock().insert(self.id, Arc::clone(&groups));
                self.process = Some(Process { runtime, groups });
                Ok(())
            }
            Err(cause) => {
                end(runtime).await;
                Err(cause)
            }
        }
    }

    fn settings(&self) -> Settings {
        Settings {
            node: NodeId(self.id),
            folder: self.folder.path().to_owned(),
            profile: self.options.profile,
            takeover: self.options.takeover,
            log_retention: self.options.log_retention,
            sync: Durability::Synced,
            peer_address: self.address(),
            api_address: "127.0.0.1:1".to_owned(),
            cluster_name: self.options.cluster_name.clone(),
            seeds: self.options.seeds.clone(),
            tls: None,
            users: holdfast_raft::platform::Users::All,
            holds_level: false,
            reserves_log: self.options.reserves_log,
            lease_term: Duration::from_secs(5),
        }
    }

    fn take_process(&mut self) -> Process {
        self.running.0.lock().remove(&self.id);
        self.process.take().expect("the node runs")
    }

    pub async fn stop(&mut self) {
        let Process { runtime, groups } = self.take_process();
        groups.shutdown().await;
        end(runtime).await;
        // The databases stay open until every caller has received the answer to its proposal.
        let released = async {
            while Arc::strong_count(&groups) > 1 {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        with_timeout(released).await;
    }

    /// Ends the node like a process that dies: sockets close, memory is lost, and files stay as they are.
    pub async fn kill(&mut self) {
        let Process { runtime, groups } = self.take_process();
        let folder = self.folder.path().to_owned();
        let end = move || {
            runtime.shutdown_timeout(Duration::from_secs(5));
            groups.flush_log();
            let left = take_image(&folder);
            groups.close();
            left
        };
        self.folder = tokio::task::spawn_blocking(end).await.unwrap();
    }

    /// Gives the stopped node an empty disk.
    pub fn wipe_disk(&mut self) {
        self.replace_folder(tempfile::tempdir().unwrap());
    }

    pub fn replace_folder(&mut self, folder: TempDir) {
        assert!(!self.is_running(), "node {} runs", self.id);
        self.folder = folder;
    }

    /// Blocks all threads of the node for this long, like a process that is paused. Its sockets stay open.
    pub fn pause(&self, duration: Duration) {
        let process = self.process.as_ref().expect("the node runs");
        // Both tasks wait for each other, so that each blocks a thread of its own.
        let both = Arc::new(std::sync::Barrier::new(2));
        for _ in 0..2 {
            let both = Arc::clone(&both);
            process.runtime.spawn(async move {
                both.wait();
                std::thread::sleep(duration);
            });
        }
    }

    /// Closes the databases on another thread, since a runtime must not wait for the end of another one. Returns the
    /// thread, unless the node is stopped.
    fn close(&mut self) -> Option<JoinHandle<()>> {
        self.gate.open();
        if !self.is_running() {
            return None;
        }
        let Process { runtime, groups } = self.take_process();
        Some(std::thread::spawn(move || {
            runtime.shutdown_timeout(Duration::from_secs(5));
            groups.close();
        }))
    }
}

/// Closes the databases. If one were open at the end of the process, its destructors
/// would meet threads that still use it.
impl Drop for Node {
    fn drop(&mut self) {
        if let Some(closing) = self.close() {
            drop(closing.join());
        }
    }
}

/// Blocks a thread of its runtime most of the time.
async fn starve() {
    for _ in 0..100 {
        std::thread::sleep(Duration::from_millis(5));
        tokio::task::yield_now().await;
    }
}

async fn end(runtime: Runtime) {
    let ending = move || runtime.shutdown_timeout(Duration::from_secs(5));
    tokio::task::spawn_blocking(ending).await.unwrap();
}

/// Holds back every sync of the log in `folder` until the result is dropped.
pub fn hold_syncs(folder: &Path) -> HeldSyncs {
    let held = Arc::new(AtomicBool::new(true));
    let is_held = Arc::clone(&held);
    failpoints::on_reach(folder, move |point| {
        let began = Instant::now();
        let is_sync = point == "log::after-write";
        while is_sync && is_held.load(Ordering::Relaxed) && began.elapsed() < TIMEOUT {
            std::thread::sleep(POLL_INTERVAL);
        }
    });
    HeldSyncs(held)
}

pub struct HeldSyncs(Arc<AtomicBool>);

impl Drop for HeldSyncs {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

pub struct Cluster {
    pub nodes: Vec<Node>,
    pub running: RunningNodes,
}

/// Closes all nodes at the same time.
impl Drop for Cluster {
    fn drop(&mut self) {
        let closing: Vec<_> = self.nodes.iter_mut().filter_map(Node::close).collect();
        for thread in closing {
            drop(thread.join());
        }
    }
}

impl Cluster {
    /// Forms a cluster of three nodes.
    pub async fn form(partitions: u32) -> Self {
        Self::form_with(partitions, NodeOptions::default()).await
    }

    pub async fn form_with(partitions: u32, options: NodeOptions) -> Self {
        Self::form_of(3, partitions, options).await
    }

    /// Forms a cluster of `count` nodes.
    pub async fn form_of(count: u64, partitions: u32, options: NodeOptions) -> Self {
        let cluster = Self::start_nodes(count, options).await;
        let members = cluster.nodes.iter().map(Node::init_member).collect();
        let forming = cluster.nodes[0].groups().init("test", partitions, members);
        let formed = with_timeout(forming).await.unwrap();
        assert!(!formed.already);
        for group in 1..=partitions {
            cluster.leader(group).await;
        }
        cluster
    }

    /// Starts nodes that do not belong to a cluster yet.
    pub async fn start_nodes(count: u64, options: NodeOptions) -> Self {
        let mut cluster = Self {
            nodes: Vec::new(),
            running: RunningNodes::default(),
        };
        for id in 1..=count {
            let node = Node::new(id, options.clone(), &cluster.running).await;
            cluster.nodes.push(node);
        }
        join_all(cluster.nodes.iter_mut().map(Node::start)).await;
        cluster
    }

    /// Starts one more node, which is not a member yet.
    pub async fn start_node(&mut self, id: u64, options: NodeOptions) -> &Node {
        let mut node = Node::new(id, options, &self.running).await;
        node.start().await;
        self.nodes.push(node);
        self.node(id)
    }

    pub fn node(&self, id: u64) -> &Node {
        self.nodes.iter().find(|node| node.id == id).unwrap()
    }

    pub fn node_mut(&mut self, id: u64) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == id).unwrap()
    }

    /// Waits until the group has a leader, and returns the node.
    pub async fn leader(&self, group: u32) -> u64 {
        let what = format!("group {group} has a leader");
        wait_until(&what, || self.running.leader(group).is_some()).await;
        self.running.leader(group).map_or(0, |(id, _)| id)
    }

    /// Moves leadership to this node, again if another node takes over meanwhile.
    pub async fn make_leader(&self, group: u32, node: u64) {
        let began = Instant::now();
        while !self.node(node).status(group).is_leader {
            assert!(began.elapsed() < TIMEOUT, "node {node} does not lead");
            let leader = self.leader(group).await;
            let transfer = self
                .node(leader)
                .groups()
                .transfer(GroupId(group), Some(NodeId(node)));
            drop(transfer.await); // fails if the leader has just changed, or does not know the other node yet
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// A running node that does not lead.
    pub async fn follower(&self, group: u32) -> u64 {
        let leader = self.leader(group).await;
        let mut nodes = self.nodes.iter();
        let follower = nodes.find(|node| node.is_running() && node.id != leader);
        follower.unwrap().id
    }

    /// Proposes a command to the current leader until it is applied. It may be applied more than once.
    pub async fn propose(&self, group: u32, command: &Command) -> Position {
        let began = Instant::now();
        loop {
            let error = match self.running.leader(group) {
                Some((_, leader)) => match with_timeout(leader.propose(command.clone())).await {
                    Ok((_, position)) => return position,
                    Err(error) => error.to_string(),
                },
                None => "there is no leader".to_owned(),
            };
            assert!(began.elapsed() < TIMEOUT, "not applied: {error}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until all running nodes have applied the whole log of the leader, and have
    /// the same rows. Returns the last index and the digest.
    pub async fn wait_agreed(&self, group: u32) -> (u64, u128) {
        let began = Instant::now();
        loop {
            if let Some(agreed) = self.agreed(group) {
                return agreed;
            }
            if began.elapsed() > TIMEOUT {
                let replicas = self.running.replicas(group).into_iter();
                let states = replicas.map(|(id, replica)| (id, replica.digest(), replica.status()));
                panic!("the replicas differ: {:?}", states.collect::<Vec<_>>());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn agreed(&self, group: u32) -> Option<(u64, u128)> {
        let (_, leader) = self.running.leader(group)?;
        let last = leader.status().last_log?;
        let replicas = self.running.replicas(group);
        let digests: BTreeSet<(u64, u128)> = replicas.iter().map(|(_, r)| r.digest()).collect();
        let first = *digests.first()?;
        (digests.len() == 1 && first.0 == last).then_some(first)
    }

    /// Checks on every running node that each command was applied as often as its outcome allows.
    pub async fn verify(&self, group: u32, outcomes: &Outcomes) {
        self.wait_agreed(group).await;
        assert!(!outcomes.acked.is_empty(), "the load did nothing");
        for (node, replica) in self.running.replicas(group) {
            let allowed = outcomes.allowed_counts();
            let find_wrong = move |rows: &RowSnapshot<'_>| {
                let counts = allowed.into_iter();
                let counts = counts.map(|(id, allowed)| (id, times_counted(rows, id), allowed));
                let wrong = counts.filter(|(_, count, allowed)| !allowed.contains(count));
                wrong.collect::<Vec<_>>()
            };
            let (wrong, _) = replica.read(Freshness::Stale, find_wrong).await.unwrap();
            assert!(
                wrong.is_empty(),
                "on node {node}, as (id, count, allowed): {wrong:?}"
            );
        }
    }
}
