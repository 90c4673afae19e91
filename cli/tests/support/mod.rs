//! A cluster for tests, with real node and worker processes, and records of what their steps do.
//!
//! A worker process is the test program itself, started again to run an ignored test `worker_process`. It is killed
//! with the cluster.

#![allow(dead_code, reason = "each test program uses its own part")]

pub mod chains;
mod dev;
mod output;

use std::{
    collections::BTreeMap,
    panic::Location,
    path::{Path, PathBuf},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use holdfast::{Client, ClientError, RunError, Status, StepCx, wire};
use holdfast_local::cluster::{Cluster, ClusterSpec, Process, ProcessSpec};
use holdfast_local::proxy::Proxy;

#[allow(unused_imports, reason = "each test program uses its own part")]
pub use dev::{DevNode, call_args, holdfast};
#[allow(unused_imports, reason = "each test program uses its own part")]
pub use output::{CommandOutput, without_spans};

/// Long enough for a slow machine.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// With the default heartbeats, the idle nodes of four tests at once would keep a processor busy, because their program
/// is not optimized. A leader whose process has ended is replaced immediately all the same.
pub const RAFT_TIMES: [(&str, &str); 4] = [
    ("HOLDFAST_RAFT__PROFILE", "custom"),
    ("HOLDFAST_RAFT__HEARTBEAT", "150ms"),
    ("HOLDFAST_RAFT__ELECTION_MIN", "600ms"),
    ("HOLDFAST_RAFT__ELECTION_MAX", "1s"),
];
/// For tests that depend on which node leads. With the times above, a starved machine elects other leaders.
pub const STEADY_LEADERS: [(&str, &str); 4] = [
    ("HOLDFAST_RAFT__HEARTBEAT", "500ms"),
    ("HOLDFAST_RAFT__ELECTION_MIN", "4s"),
    ("HOLDFAST_RAFT__ELECTION_MAX", "5s"),
    ("HOLDFAST_LEASE__TERM", "15s"),
];

pub struct TestCluster {
    pub cluster: Cluster,
    pub client: Client,
    /// One for each node, between the node and its workers; empty unless requested.
    pub proxies: Vec<Proxy>,
    folder: PathBuf,
    _temporary: Option<KeptOnFailure>,
}

/// A temporary folder that stays if its test fails, because it has the logs.
struct KeptOnFailure(tempfile::TempDir);

impl Drop for KeptOnFailure {
    fn drop(&mut self) {
        self.0.disable_cleanup(std::thread::panicking());
    }
}

pub struct ClusterOptions<'a> {
    /// The program of the nodes.
    pub program: &'a Path,
    pub partitions: u32,
    pub nodes: u16,
    pub env: &'a [(&'a str, &'a str)],
    /// The nodes have certificates, and this `tls.mode`.
    pub tls: Option<&'static str>,
    /// The folder for data and logs; a temporary one by default.
    pub folder: Option<&'a Path>,
    /// Clients and workers reach the nodes through proxies.
    pub behind_proxies: bool,
    /// Each node writes what it applies to a file.
    pub taps: bool,
    /// The nodes are formed into a cluster.
    pub is_formed: bool,
}

impl Default for ClusterOptions<'_> {
    fn default() -> Self {
        Self {
            program: Path::new(env!("CARGO_BIN_EXE_holdfast")),
            partitions: 1,
            nodes: 3,
            env: &[],
            tls: None,
            folder: None,
            behind_proxies: false,
            taps: false,
            is_formed: true,
        }
    }
}

impl TestCluster {
    /// Three nodes.
    pub async fn new() -> Self {
        Self::with_env(&[]).await
    }

    /// One node. In a test of workers or of the command line, others would only take processor time.
    pub async fn one_node() -> Self {
        Self::start(ClusterOptions {
            nodes: 1,
            ..ClusterOptions::default()
        })
        .await
    }

    /// Three nodes with these settings.
    pub async fn with_env(env: &[(&str, &str)]) -> Self {
        Self::start(ClusterOptions {
            env,
            ..ClusterOptions::default()
        })
        .await
    }

    pub async fn start(options: ClusterOptions<'_>) -> Self {
        let temporary = options
            .folder
            .is_none()
            .then(|| tempfile::tempdir().unwrap());
        let folder = options.folder.map(Path::to_owned);
        let folder = folder.unwrap_or_else(|| temporary.as_ref().unwrap().path().to_owned());
        let mut spec = ClusterSpec::new(options.program, &folder).nodes(options.nodes);
        for (key, value) in RAFT_TIMES.iter().chain(options.env) {
            spec = spec.env(key, *value);
        }
        if let Some(mode) = options.tls {
            spec = spec.tls(mode);
        }
        let cluster = Cluster::start(spec).unwrap();
        cluster.wait_live(TIMEOUT).await.unwrap();
        let mut proxies = Vec::new();
        if options.behind_proxies {
            for id in cluster.ids() {
                let api = format!("127.0.0.1:{}", cluster.ports(id).api);
                let proxy = Proxy::start(&api, Duration::ZERO).await.unwrap();
                restart_with(&cluster, id, "HOLDFAST_ADVERTISE__API", &proxy.address());
                proxies.push(proxy);
            }
            cluster.wait_live(TIMEOUT).await.unwrap();
        }
        if options.taps {
            for id in cluster.ids() {
                let tap = tap_path(&folder, id).display().to_string();
                restart_with(&cluster, id, "HOLDFAST_TESTING__CHAOS_TAP", &tap);
            }
            cluster.wait_live(TIMEOUT).await.unwrap();
        }
        let mut client = Client::builder().endpoints(&cluster.endpoints());
        if let Some(certificates) = cluster.certificates() {
            client = client.ca_certificate(certificates.ca());
        }
        let client = client.connect().await.unwrap();
        let test = Self {
            cluster,
            client,
            proxies,
            folder,
            _temporary: temporary.map(KeptOnFailure),
        };
        if options.is_formed {
            test.form(options.partitions).await;
        }
        test
    }

    /// The file to which a node writes what it applies.
    pub fn tap(&self, id: u16) -> PathBuf {
        tap_path(&self.folder, id)
    }

    async fn form(&self, partitions: u32) {
        let peers = self.cluster.peers().into_iter();
        let members = peers.map(|peer| wire::InitMember {
            peer,
            ..Default::default()
        });
        let request = wire::InitRequest {
            name: "test".to_owned(),
            partitions,
            members: members.collect(),
            abandon: false,
        };
        self.client.cluster_init(request).await.unwrap();
        self.cluster.wait_leader(TIMEOUT).await.unwrap();
    }

    /// The addresses for workers: those of the proxies, if there are any.
    pub fn endpoints(&self) -> Vec<String> {
        if self.proxies.is_empty() {
            return self.cluster.endpoints();
        }
        self.proxies.iter().map(Proxy::address).collect()
    }

    /// A command of the binary for this cluster, not yet executed.
    pub fn holdfast(&self, args: &[&str]) -> std::process::Command {
        let mut command = holdfast(args);
        command.env("HOLDFAST_ENDPOINTS", self.cluster.endpoints().join(","));
        if let Some(certificates) = self.cluster.certificates() {
            command.env("HOLDFAST_CA", certificates.ca());
        }
        command
    }

    /// Executes a command line whose arguments have no spaces.
    pub fn call(&self, line: &str) -> CommandOutput {
        self.call_args(&line.split(' ').collect::<Vec<_>>())
    }

    /// Executes a command line with an API key.
    pub fn call_with(&self, key: &str, line: &str) -> CommandOutput {
        let mut command = self.holdfast(&line.split(' ').collect::<Vec<_>>());
        CommandOutput::of(&command.env("HOLDFAST_KEY", key).output().unwrap())
    }

    /// Executes a command line that has to succeed, and returns its standard output.
    pub fn printed(&self, line: &str) -> String {
        self.call(line).exits_with(0, &[]).stdout.clone()
    }

    pub fn call_args(&self, args: &[&str]) -> CommandOutput {
        CommandOutput::of(&self.holdfast(args).output().unwrap())
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    fn records_path(&self) -> PathBuf {
        self.folder.join("records.jsonl")
    }

    /// Lets the steps continue that wait for this mark.
    pub fn set_mark(&self, mark: &str) {
        std::fs::write(mark_path(&self.records_path(), mark), "").unwrap();
    }

    /// What the steps of all workers have recorded so far.
    pub fn records(&self) -> Records {
        Records::read(&self.records_path())
    }

    /// Starts a worker process, which runs the test `worker_process` of the calling module with this kind.
    #[track_caller]
    pub fn worker(&self, kind: &str) -> Process {
        self.worker_named(kind, kind)
    }

    #[track_caller]
    pub fn worker_named(&self, kind: &str, name: &str) -> Process {
        self.worker_with_env(kind, name, &[])
    }

    #[track_caller]
    pub fn worker_with_env(&self, kind: &str, name: &str, env: &[(&str, &str)]) -> Process {
        let test = worker_test(Location::caller().file());
        let log = self.folder.join(format!("worker-{name}.log"));
        let mut spec = ProcessSpec::new(name, std::env::current_exe().unwrap(), log)
            .args(["--ignored", "--exact", &test, "--nocapture"])
            .env("TEST_WORKER_KIND", kind)
            .env("TEST_WORKER_NAME", name)
            .env("TEST_ENDPOINTS", self.endpoints().join(","))
            .env("TEST_RECORDS", self.records_path().display().to_string());
        if let Some(certificates) = self.cluster.certificates() {
            spec = spec.env("TEST_CA", certificates.ca().display().to_string());
        }
        for (key, value) in env {
            spec = spec.env(key, *value);
        }
        Process::start(spec).unwrap()
    }

    /// Waits until `poll` returns something.
    pub async fn wait_until<T>(
        &self,
        what: &str,
        mut poll: impl AsyncFnMut(&Self) -> Option<T>,
    ) -> T {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(found) = poll(self).await {
                return found;
            }
            assert!(
                Instant::now() < deadline,
                "not within {TIMEOUT:?}: {what}; logs in {}",
                self.folder.display()
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub async fn wait_status(&self, run: &str, status: Status) {
        self.wait_until(&format!("{run} is {status:?}"), async |test| {
            let found = test.client.run_json(run).status().await.ok()?;
            (found == status).then_some(())
        })
        .await;
    }

    /// A new cluster raises its feature level as soon as its leader knows the releases of all nodes.
    pub async fn wait_newest_level(&self) {
        self.wait_until("the newest feature level is in use", async |test| {
            let status = wire::ClusterStatusRequest::default();
            let status = test.client.cluster_status(status).await.ok()?;
            (status.groups.first()?.level == status.newest_level).then_some(())
        })
        .await;
    }

    /// A node writes its log on a thread of its own, so a line can appear after what it describes.
    pub async fn wait_logged(&self, node: u16, text: &str) {
        let has_line = async |test: &Self| {
            test.cluster
                .node(node)
                .log_tail(1_000)
                .contains(text)
                .then_some(())
        };
        self.wait_until(text, has_line).await;
    }

    /// Waits until a worker has registered this version of a workflow in every partition.
    pub async fn wait_served(&self, workflow: &str, version: u32) {
        let is_served = |known: &wire::WorkflowInfo| {
            let mut versions = known.versions.iter();
            versions.any(|known| known.version == version && known.served)
        };
        self.wait_until(&format!("{workflow}@v{version} is served"), async |test| {
            let request = wire::ListWorkflowsRequest {};
            let mut known = test.client.list_workflows(request).await.ok()?.workflows;
            known.retain(|known| known.name == workflow);
            (!known.is_empty() && known.iter().all(is_served)).then_some(())
        })
        .await;
    }

    /// Waits until a step of this run has made this record, and returns the first one.
    pub async fn wait_recorded(&self, run: &str, what: &str) -> Record {
        self.wait_until(&format!("{run} records {what}"), async |test| {
            test.records().of(run, what).next().cloned()
        })
        .await
    }

    pub async fn result(&self, run: &str) -> Result<serde_json::Value, RunError> {
        self.client.run_json(run).result_within(TIMEOUT).await
    }
}

/// The test `worker_process` for a source file, for example `faults::worker_process` for
/// `cli/tests/program/faults/input.rs`.
fn worker_test(file: &str) -> String {
    let (_, path) = file.rsplit_once("tests/").unwrap();
    let module = path.split(['/', '.']).nth(1).unwrap();
    format!("{module}::worker_process")
}

/// Kills a node, and starts it again with this environment variable.
pub fn restart_with(cluster: &Cluster, id: u16, variable: &str, value: &str) {
    let node = cluster.node(id);
    node.kill9().unwrap();
    node.set_env(variable, Some(value));
    node.restart().unwrap();
}

fn tap_path(folder: &Path, id: u16) -> PathBuf {
    folder.join(format!("tap.n{id}.jsonl"))
}

/// The client of a worker process, with the addresses that [`TestCluster::worker`] passed.
pub async fn worker_client() -> Client {
    let endpoints = std::env::var("TEST_ENDPOINTS").unwrap();
    let endpoints: Vec<&str> = endpoints.split(',').collect();
    let mut client = Client::builder().endpoints(&endpoints);
    if let Some(ca) = std::env::var_os("TEST_CA") {
        client = client.ca_certificate(ca);
    }
    loop {
        match client.clone().connect().await {
            Ok(client) => return client,
            Err(ClientError::Unavailable { .. }) => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

fn mark_path(records: &Path, mark: &str) -> PathBuf {
    records.with_file_name(format!("mark-{mark}"))
}

/// In a step: whether no attempt has used this mark before, in any process.
pub fn is_first(mark: &str) -> bool {
    let records = std::env::var("TEST_RECORDS").unwrap();
    std::fs::File::create_new(mark_path(records.as_ref(), mark)).is_ok()
}

/// In a step: waits until the test sets this mark.
pub async fn wait_for_mark(mark: &str) {
    let records = std::env::var("TEST_RECORDS").unwrap();
    while !mark_path(records.as_ref(), mark).exists() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub fn worker_kind() -> String {
    std::env::var("TEST_WORKER_KIND").unwrap()
}

pub fn worker_name() -> String {
    std::env::var("TEST_WORKER_NAME").unwrap()
}

/// The root of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

pub fn unix_ms() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    u64::try_from(since_epoch.as_millis()).unwrap()
}

/// In a step: appends a record in one write, so that it is complete even if the process is killed right after.
pub fn record(cx: &StepCx, what: &str) {
    use std::io::Write;
    let record = serde_json::json!({
        "run": cx.run_id(), "what": what, "key": cx.idempotency_key(), "fence": cx.fence(), "attempt": cx.attempt(),
        "worker": worker_name(), "at_ms": unix_ms(),
    });
    let path = std::env::var("TEST_RECORDS").unwrap();
    let mut file = std::fs::OpenOptions::new()
        .append(true)
        .create(true)
        .open(path)
        .unwrap();
    file.write_all(format!("{record}\n").as_bytes()).unwrap();
}

#[derive(Debug, Clone, serde::Deserialize)]
pub struct Record {
    pub run: String,
    pub what: String,
    pub key: String,
    pub fence: u64,
    pub attempt: u32,
    pub worker: String,
    pub at_ms: u64,
}

/// All records in the order in which they were made.
#[derive(Debug, Default)]
pub struct Records(pub Vec<Record>);

impl Records {
    fn read(path: &Path) -> Self {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        let records = text.lines();
        let records = records.filter_map(|line| serde_json::from_str(line).ok());
        Self(records.collect())
    }

    pub fn of<'a>(&'a self, run: &'a str, what: &'a str) -> impl Iterator<Item = &'a Record> {
        let records = self.0.iter();
        records.filter(move |record| record.run == run && record.what == what)
    }

    pub fn count(&self, run: &str, what: &str) -> usize {
        self.of(run, what).count()
    }

    /// How often each record was made, by run and text.
    pub fn counts(&self) -> BTreeMap<(String, String), usize> {
        let mut counts = BTreeMap::new();
        for record in &self.0 {
            let key = (record.run.clone(), record.what.clone());
            *counts.entry(key).or_default() += 1;
        }
        counts
    }
}
