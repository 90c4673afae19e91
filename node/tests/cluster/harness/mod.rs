//! Test support: a cluster in this process, and a worker whose messages the test sends.

pub mod cart;
pub mod function;
pub mod old_release;
mod worker;

use std::{
    net::{SocketAddr, TcpListener},
    path::Path,
    process,
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use futures::future::join_all;
use holdfast_node::{
    serve::Node,
    settings::{Overrides, Settings},
};
use holdfast_proto::v1::{
    self, cluster_client::ClusterClient, runs_client::RunsClient, waits_client::WaitsClient,
};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tonic::transport::{Channel, Endpoint};

pub use worker::{
    PROTOCOL, Worker, advance, attempt_outcome, charge, complete, done, hello, intent, paid,
    wait_for_approval,
};

/// The longest wait for anything. It is long enough for a slow machine.
pub const PATIENCE: Duration = Duration::from_secs(20);
/// The threads of a node for its API.
const THREADS: usize = 2;

pub struct TestNode {
    runtime: Option<Runtime>,
    node: Option<Node>,
    overrides: Overrides,
}

impl TestNode {
    fn stopped(overrides: Overrides) -> Self {
        Self {
            runtime: None,
            node: None,
            overrides,
        }
    }

    async fn start(overrides: Overrides) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(THREADS)
            .enable_all()
            .build()
            .unwrap();
        let settings = Settings::load(&overrides).unwrap();
        holdfast_node::diagnostics::logs::init_logs(&settings).unwrap();
        let node = runtime.spawn(Node::start(settings)).await.unwrap().unwrap();
        // A restarted node keeps its ports, so that others find it.
        let overrides = overrides
            .set("listen.api", node.api())
            .set("listen.peer", node.peer())
            .set("listen.admin", node.admin());
        Self {
            runtime: Some(runtime),
            node: Some(node),
            overrides,
        }
    }

    pub fn node(&self) -> &Node {
        self.node.as_ref().unwrap()
    }

    pub fn is_up(&self) -> bool {
        self.node.is_some()
    }

    /// Blocks the threads of the API for this long. Consensus and the leader tasks continue.
    pub fn stall(&self, duration: Duration) {
        // The tasks wait for each other, so that each blocks a thread of its own.
        let all = std::sync::Arc::new(std::sync::Barrier::new(THREADS + 1));
        for _ in 0..THREADS {
            let all = all.clone();
            self.runtime.as_ref().unwrap().spawn(async move {
                all.wait();
                std::thread::sleep(duration);
            });
        }
        all.wait();
    }

    /// Ends the node as if its process had died.
    pub fn kill(&mut self) {
        self.node.take().unwrap().kill();
        self.runtime.take().unwrap().shutdown_background();
    }

    /// Stops the node in order. Returns how long that took.
    pub async fn stop(&mut self) -> Duration {
        let (node, began) = (self.node.take().unwrap(), Instant::now());
        let runtime = self.runtime.take().unwrap();
        runtime.spawn(node.stop()).await.unwrap();
        runtime.shutdown_background();
        began.elapsed()
    }
}

/// Databases have to be closed before the process ends, because its end destroys objects that their threads use.
impl Drop for Cluster {
    fn drop(&mut self) {
        let stopping = self.nodes.iter_mut().filter_map(|node| {
            let (node, runtime) = (node.node.take()?, node.runtime.take()?);
            // A runtime cannot be blocked on inside another one, so each node stops on a thread of its own.
            Some(std::thread::spawn(move || runtime.block_on(node.stop())))
        });
        for thread in stopping.collect::<Vec<_>>() {
            drop(thread.join());
        }
    }
}

pub struct Cluster {
    pub nodes: Vec<TestNode>,
    folders: Vec<TempDir>,
}

impl Cluster {
    pub async fn formed(partitions: u32) -> Self {
        Self::formed_with(partitions, |overrides| overrides).await
    }

    /// Forms a cluster of three nodes, whose settings `set` may change.
    pub async fn formed_with(partitions: u32, set: impl Fn(Overrides) -> Overrides) -> Self {
        Self::form(3, partitions, set).await
    }

    /// A cluster with one partition, for tests that stop no node and use no follower.
    pub async fn one_node() -> Self {
        Self::one_node_with(|overrides| overrides).await
    }

    pub async fn one_node_with(set: impl Fn(Overrides) -> Overrides) -> Self {
        Self::form(1, 1, set).await
    }

    /// Three nodes with empty folders, none of which has started yet.
    pub fn not_started() -> Self {
        let folders: Vec<TempDir> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
        let nodes = (1..)
            .zip(&folders)
            .map(|(id, folder)| TestNode::stopped(settings_of(id, folder.path())));
        Self {
            nodes: nodes.collect(),
            folders,
        }
    }

    pub fn settings(&self, node: usize) -> Settings {
        Settings::load(&self.nodes[node].overrides).unwrap()
    }

    async fn form(nodes: usize, partitions: u32, set: impl Fn(Overrides) -> Overrides) -> Self {
        let folders: Vec<TempDir> = (0..nodes).map(|_| tempfile::tempdir().unwrap()).collect();
        let starting = (1..)
            .zip(&folders)
            .map(|(id, folder)| TestNode::start(set(settings_of(id, folder.path()))));
        let nodes = join_all(starting).await;
        let cluster = Self { nodes, folders };
        let members = cluster.nodes.iter().map(|node| v1::InitMember {
            node: 0,
            peer: node.node().peer().to_string(),
            api: String::new(),
        });
        let request = v1::InitRequest {
            name: "test".into(),
            partitions,
            members: members.collect(),
            abandon: false,
        };
        let mut admin = cluster.admin(0);
        let first = admin.init(request.clone()).await.unwrap().into_inner();
        let repeated = admin.init(request).await.unwrap().into_inner();
        assert!(first.formed && !repeated.formed);
        for partition in 1..=partitions {
            cluster.leader(partition).await;
        }
        cluster
    }

    pub fn channel(&self, node: usize) -> Channel {
        let address = format!("http://{}", self.nodes[node].node().api());
        Endpoint::from_shared(address).unwrap().connect_lazy()
    }

    pub fn runs(&self, node: usize) -> RunsClient<Channel> {
        RunsClient::new(self.channel(node))
    }

    pub fn waits(&self, node: usize) -> WaitsClient<Channel> {
        WaitsClient::new(self.channel(node))
    }

    pub fn admin(&self, node: usize) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel(node))
    }

    /// Waits until a node reports that it leads a partition, and also accepts a command.
    pub async fn leader(&self, partition: u32) -> usize {
        let began = Instant::now();
        loop {
            for (nth, node) in self.nodes.iter().enumerate() {
                if !node.is_up() {
                    continue;
                }
                let topology = self.admin(nth).topology(v1::TopologyRequest {}).await;
                let Ok(topology) = topology else { continue };
                let mut leaders = topology.into_inner().leaders.into_iter();
                let leader = leaders.find(|leader| leader.partition == partition);
                if leader.is_some_and(|leader| leader.node == node.node().node_id())
                    && self.accepts_commands(nth, partition).await
                {
                    return nth;
                }
            }
            assert!(
                began.elapsed() < PATIENCE,
                "partition {partition} got no leader"
            );
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn accepts_commands(&self, node: usize, partition: u32) -> bool {
        let noop = v1::NoopRequest {
            first: 0,
            count: 1,
            payload: bytes::Bytes::new(),
            partition,
        };
        let replies = self.admin(node).noop(tokio_stream::iter([noop])).await;
        let Ok(replies) = replies else { return false };
        let reply = replies.into_inner().message().await;
        reply.is_ok_and(|reply| reply.is_some_and(|reply| reply.error.is_empty()))
    }

    /// A running node that does not lead partition 1.
    pub async fn follower(&self) -> usize {
        let leader = self.leader(1).await;
        (0..3)
            .find(|nth| *nth != leader && self.nodes[*nth].is_up())
            .unwrap()
    }

    /// The first running node.
    pub fn any(&self) -> usize {
        self.nodes.iter().position(TestNode::is_up).unwrap()
    }

    /// Starts another node, which belongs to no cluster yet.
    pub async fn add_node(&mut self, id: u64) -> usize {
        let folder = tempfile::tempdir().unwrap();
        let overrides = settings_of(id, folder.path());
        self.nodes.push(TestNode::start(overrides).await);
        self.folders.push(folder);
        self.nodes.len() - 1
    }

    /// Starts a stopped node again.
    pub async fn start_again(&mut self, node: usize) {
        self.start_again_with(node, |overrides| overrides).await;
    }

    /// Starts a stopped node again, with other settings.
    pub async fn start_again_with(&mut self, node: usize, set: impl Fn(Overrides) -> Overrides) {
        let overrides = set(self.nodes[node].overrides.clone());
        self.nodes[node] = TestNode::start(overrides).await;
    }

    pub async fn restart_all(&mut self, set: impl Fn(Overrides) -> Overrides) {
        let running = self.nodes.iter_mut().filter(|node| node.is_up());
        join_all(running.map(TestNode::stop)).await;
        let nodes = self.nodes.iter();
        let starting = nodes.map(|node| TestNode::start(set(node.overrides.clone())));
        self.nodes = join_all(starting).await;
        self.leader(1).await;
    }

    /// Starts a run, even while the leader changes.
    pub async fn start(&self, run: &str) -> v1::StartReply {
        let began = Instant::now();
        loop {
            match self.runs(self.any()).start(start(run)).await {
                Ok(reply) => return reply.into_inner(),
                Err(status)
                    if matches!(
                        status.code(),
                        tonic::Code::Unavailable | tonic::Code::ResourceExhausted
                    ) =>
                {
                    assert!(began.elapsed() < PATIENCE, "{status:?}");
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                Err(status) => panic!("{status:?}"),
            }
        }
    }

    /// Returns why a start is refused, even while the leader changes.
    pub async fn refused_start(&self, request: v1::StartRequest) -> tonic::Status {
        let began = Instant::now();
        loop {
            let reply = self.runs(self.any()).start(request.clone()).await;
            let status = reply.unwrap_err();
            if status.code() != tonic::Code::Unavailable || began.elapsed() > PATIENCE {
                return status;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until a run has ended.
    pub async fn result(&self, run: &str) -> v1::RunDescription {
        let request = v1::ResultRequest {
            run_id: run.into(),
            wait_ms: 15_000,
            at_least: None,
        };
        let reply = self.runs(self.any()).result(request).await;
        reply.unwrap().into_inner().run.unwrap()
    }

    /// Waits until a node refuses to show a run with this error code.
    pub async fn wait_until_refused(&self, node: usize, run: &str, code: &str) -> tonic::Status {
        let began = Instant::now();
        loop {
            let code_of = |status: &tonic::Status| {
                let info = tonic_types::StatusExt::get_details_error_info(status);
                info.map_or_default(|info| info.reason)
            };
            match self.runs(node).get(get(run)).await {
                Err(status) if code_of(&status) == code => return status,
                other => assert!(began.elapsed() < PATIENCE, "{other:?}"),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until a run has this status.
    pub async fn wait_for_status(&self, run: &str, status: v1::RunStatus) -> v1::RunDescription {
        let began = Instant::now();
        loop {
            let reply = self.runs(self.any()).get(get(run)).await;
            if let Ok(reply) = &reply {
                let run = reply.get_ref().run.clone().unwrap();
                if run.summary.as_ref().unwrap().status() == status {
                    return run;
                }
            }
            assert!(
                began.elapsed() < PATIENCE,
                "{run} is not {status:?} but {reply:?}"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Attaches a new worker at the leader of a partition.
    pub async fn worker(&self, partition: u32) -> Worker {
        self.worker_with(hello(partition)).await
    }

    pub async fn worker_with(&self, hello: v1::Hello) -> Worker {
        let began = Instant::now();
        loop {
            let leader = self.leader(hello.partition).await;
            match Worker::attach(self.channel(leader), hello.clone()).await {
                Ok(worker) => return worker,
                Err(last) => assert!(began.elapsed() < PATIENCE, "{last:?}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Waits until something is true that the test cannot wait for in another way.
pub async fn wait_until(what: &str, is_true: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_true() {
        assert!(began.elapsed() < PATIENCE, "never true: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// An address with a free port. The system gives ports below 32768 to no outgoing connection, so a node that restarts
/// gets its own again.
fn free_address() -> String {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    loop {
        let number = process::id() * 101 + TRIED.fetch_add(1, Ordering::Relaxed);
        let address = format!("127.0.0.1:{}", 10_000 + number % 20_000);
        if TcpListener::bind(&address).is_ok() {
            return address;
        }
    }
}

pub fn settings_of(id: u64, folder: &Path) -> Overrides {
    Overrides::default()
        .set("node.id", id)
        .set("node.data", folder.display())
        .set("listen.api", free_address())
        .set("listen.peer", free_address())
        .set("listen.admin", free_address())
        // These times are long, so that a busy machine causes no elections.
        .set("raft.profile", "custom")
        .set("raft.heartbeat", "100ms")
        .set("raft.election_min", "800ms")
        .set("raft.election_max", "1500ms")
        .set("disk.soft", 0)
        .set("disk.hard", 0)
        .set(
            "telemetry.log",
            std::env::var("RUST_LOG").unwrap_or("error".into()),
        )
}

/// Sends a GET request, and returns the status line, the headers and the body.
pub async fn http_get(address: SocketAddr, path: &str) -> String {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

pub fn start(run: &str) -> v1::StartRequest {
    v1::StartRequest {
        workflow: "order".into(),
        run_id: run.into(),
        input: b"1001".as_slice().into(),
        ..v1::StartRequest::default()
    }
}

pub fn get(run: &str) -> v1::GetRequest {
    v1::GetRequest {
        run_id: run.into(),
        ..v1::GetRequest::default()
    }
}

/// Approves a run that waits for the signal `approval`.
pub fn approve(run: &str) -> v1::SignalRequest {
    v1::SignalRequest {
        run_id: run.into(),
        name: "approval".into(),
        signal_id: "s1".into(),
        payload: b"true".as_slice().into(),
    }
}
