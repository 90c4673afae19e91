//! Starts, stops, kills and restarts a local cluster of real node processes.
//!
//! A node is known only by its pid, ports, folder and log file, and is asked nothing that a load balancer would not
//! ask. Forming the cluster (`Cluster.Init`) is left to a client.

mod certificates;
mod network_namespace;
mod ports;
mod process;
mod strace;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

pub use self::certificates::Certificates;
pub use self::network_namespace::{NetworkNamespace, enter_new_network_namespace};
pub use self::ports::{BusyPort, Claim, NodePorts, claim_ports, free_port};
pub use self::process::{Process, ProcessError, ProcessSpec};
pub use self::strace::{Hindrance, Strace};
use crate::http;

const POLL_EVERY: Duration = Duration::from_millis(10);
/// A node that does not answer a probe on loopback within this time counts as down for the probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// Lines of a node's log that an error carries.
const LOG_TAIL_LINES: usize = 12;
/// Environment variables of a node that accepts work however full its disk is. A developer's disk is mostly used for
/// other things.
pub const WITHOUT_DISK_MARKS: [(&str, &str); 2] =
    [("HOLDFAST_DISK__SOFT", "0"), ("HOLDFAST_DISK__HARD", "0")];

#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    #[error("no free ports for the nodes")]
    Ports(#[source] io::Error),
    #[error("cannot create the folder {folder}; choose one that you may write to")]
    Folder {
        folder: String,
        #[source]
        cause: io::Error,
    },
    #[error("cannot create certificates for the nodes: {0}")]
    Certificates(String),
    #[error(transparent)]
    Process(#[from] ProcessError),
    #[error("{node} exited unexpectedly; the end of {log}:\n{tail}")]
    Exited {
        node: String,
        log: String,
        /// The end of its log.
        tail: String,
    },
    #[error("{node} did not answer {path} with 200 within {within:?}; the end of {log}:\n{tail}")]
    TimedOut {
        node: String,
        /// The path that was probed.
        path: &'static str,
        within: Duration,
        log: String,
        /// The end of its log.
        tail: String,
    },
}

#[derive(Debug, Clone)]
pub struct ClusterSpec {
    program: PathBuf,
    folder: PathBuf,
    nodes: u16,
    port_base: u16,
    tls_mode: Option<&'static str>,
    env: Vec<(String, String)>,
}

impl ClusterSpec {
    /// Three nodes of the given `holdfast` binary on any free ports, with their data and logs in `folder`.
    pub fn new(program: impl Into<PathBuf>, folder: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            folder: folder.into(),
            nodes: 3,
            port_base: 0,
            tls_mode: None,
            env: Vec::new(),
        }
    }

    #[must_use]
    pub fn nodes(mut self, nodes: u16) -> Self {
        self.nodes = nodes;
        self
    }

    /// The first node's API port. If it is busy, the next free base is used; 0 stands for any free ports.
    #[must_use]
    pub fn port_base(mut self, base: u16) -> Self {
        self.port_base = base;
        self
    }

    /// Creates certificates in the folder `certificates`, and starts the nodes with this `tls.mode`: `off`, `accept` or
    /// `require`.
    #[must_use]
    pub fn tls(mut self, mode: &'static str) -> Self {
        self.tls_mode = Some(mode);
        self
    }

    /// The data folder of a node, which may have data before the node starts.
    pub fn data(&self, id: u16) -> PathBuf {
        self.folder.join(format!("n{id}"))
    }

    /// Adds an environment variable to each node, for example a setting (`HOLDFAST_A__B`) or a preloaded library.
    #[must_use]
    pub fn env(mut self, key: &str, value: impl Into<String>) -> Self {
        self.env.push((key.to_string(), value.into()));
        self
    }
}

/// Running nodes, numbered from 1. Dropping the cluster kills them and keeps their data.
#[derive(Debug)]
pub struct Cluster {
    spec: ClusterSpec,
    claim: Claim,
    certificates: Option<Certificates>,
    nodes: Vec<Process>,
}

impl Cluster {
    /// Starts the processes and returns at once; [`wait_live`](Self::wait_live) waits for them.
    pub fn start(spec: ClusterSpec) -> Result<Self, ClusterError> {
        let claim = claim_ports(spec.port_base, spec.nodes).map_err(ClusterError::Ports)?;
        let create = |_| Certificates::create(&spec.program, spec.folder.join("certificates"));
        let certificates = spec.tls_mode.map(create).transpose()?;
        let mut cluster = Self {
            spec,
            claim,
            certificates,
            nodes: Vec::new(),
        };
        for id in 1..=cluster.spec.nodes {
            let node = cluster.start_process(id)?;
            cluster.nodes.push(node);
        }
        Ok(cluster)
    }

    /// Starts one more node, which is not a member of the cluster yet, and returns its id.
    pub fn start_another(&mut self) -> Result<u16, ClusterError> {
        let claim = claim_ports(0, 1).map_err(ClusterError::Ports)?;
        self.claim.nodes.extend(claim.nodes);
        self.spec.nodes += 1;
        let id = self.spec.nodes;
        let node = self.start_process(id)?;
        self.nodes.push(node);
        Ok(id)
    }

    /// The ids of all nodes, running or not.
    pub fn ids(&self) -> impl Iterator<Item = u16> + use<> {
        1..=self.spec.nodes
    }

    pub fn node(&self, id: u16) -> &Process {
        &self.nodes[index(id)]
    }

    pub fn ports(&self, id: u16) -> NodePorts {
        self.claim.nodes[index(id)]
    }

    /// Ports that were asked for and are in use; empty if the wished base was free.
    pub fn busy(&self) -> &[BusyPort] {
        &self.claim.busy
    }

    /// The API addresses of all nodes as URLs, for clients. They begin with `https://` if the nodes require TLS.
    pub fn endpoints(&self) -> Vec<String> {
        let requires_tls = self.spec.tls_mode == Some("require");
        let scheme = if requires_tls { "https" } else { "http" };
        self.claim
            .nodes
            .iter()
            .map(|ports| format!("{scheme}://127.0.0.1:{}", ports.api))
            .collect()
    }

    /// The certificates of a cluster that was started with [`ClusterSpec::tls`].
    pub fn certificates(&self) -> Option<&Certificates> {
        self.certificates.as_ref()
    }

    /// The peer addresses of all nodes, for forming the cluster.
    pub fn peers(&self) -> Vec<String> {
        self.claim
            .nodes
            .iter()
            .map(|ports| format!("127.0.0.1:{}", ports.peer))
            .collect()
    }

    /// The data folder of a node.
    pub fn data(&self, id: u16) -> PathBuf {
        self.spec.data(id)
    }

    /// Waits until every running node serves requests, which is enough to form a cluster.
    pub async fn wait_live(&self, within: Duration) -> Result<(), ClusterError> {
        self.wait_for("/livez", within).await
    }

    /// Waits until every running node has caught up and is ready for traffic.
    pub async fn wait_ready(&self, within: Duration) -> Result<(), ClusterError> {
        self.wait_for("/readyz", within).await
    }

    /// Whether a path on the node's admin port answers with status 200.
    pub async fn responds_ok(&self, id: u16, path: &str) -> bool {
        let to = SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports(id).admin));
        http::request(to, "GET", path, b"", PROBE_TIMEOUT)
            .await
            .is_ok_and(|response| response.status == 200)
    }

    /// The body of a page on the node's admin port, for example `/metrics`.
    pub async fn text(&self, id: u16, path: &str) -> io::Result<String> {
        let address = format!("127.0.0.1:{}", self.ports(id).admin);
        http::text(&address, path, Duration::from_secs(5)).await
    }

    /// A node that reports itself as leader. Right after a change an old leader may still do so; ask a client if it has
    /// to be certain.
    pub async fn leader(&self) -> Option<u16> {
        for id in self.ids() {
            if self.node(id).is_running() && self.responds_ok(id, "/readyz?leader=true").await {
                return Some(id);
            }
        }
        None
    }

    /// Waits for a node that reports itself as leader.
    pub async fn wait_leader(&self, within: Duration) -> Result<u16, ClusterError> {
        let deadline = Instant::now() + within;
        loop {
            if let Some(id) = self.leader().await {
                return Ok(id);
            }
            if Instant::now() >= deadline {
                return Err(self.timed_out(1, "/readyz?leader=true", within));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Sends SIGTERM to all nodes and waits for them. Nodes that do not exit in time are killed; the first of them is
    /// the error.
    pub async fn stop(&self, within: Duration) -> Result<(), ClusterError> {
        for node in &self.nodes {
            // A node that has already exited needs no signal.
            let _ = node.resume();
            let _ = node.terminate();
        }
        let deadline = Instant::now() + within;
        let mut first_error = Ok(());
        for node in &self.nodes {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if let Err(error) = node.stop(remaining).await {
                first_error = first_error.and(Err(error.into()));
            }
        }
        first_error
    }

    fn start_process(&self, id: u16) -> Result<Process, ClusterError> {
        let (ports, data) = (self.ports(id), self.data(id));
        std::fs::create_dir_all(&self.spec.folder).map_err(|cause| ClusterError::Folder {
            folder: self.spec.folder.display().to_string(),
            cause,
        })?;
        let log = self.spec.folder.join(format!("n{id}.log"));
        // Settings are passed as environment variables, so that the caller's own `--config` may set the rest.
        let mut spec = ProcessSpec::new(&format!("n{id}"), &self.spec.program, log)
            .arg("serve")
            .env("HOLDFAST_NODE__ID", id.to_string())
            .env("HOLDFAST_NODE__DATA", data.display().to_string())
            .env("HOLDFAST_LISTEN__API", format!("127.0.0.1:{}", ports.api))
            .env("HOLDFAST_LISTEN__PEER", format!("127.0.0.1:{}", ports.peer))
            .env(
                "HOLDFAST_LISTEN__ADMIN",
                format!("127.0.0.1:{}", ports.admin),
            )
            .envs(WITHOUT_DISK_MARKS);
        if let (Some(mode), Some(files)) = (self.spec.tls_mode, &self.certificates) {
            spec = spec
                .env("HOLDFAST_TLS__MODE", mode)
                .env(
                    "HOLDFAST_TLS__CERTIFICATE",
                    files.node().display().to_string(),
                )
                .env("HOLDFAST_TLS__CA", files.ca().display().to_string());
        }
        for (key, value) in &self.spec.env {
            spec = spec.env(key, value);
        }
        Ok(Process::start(spec)?)
    }

    async fn wait_for(&self, path: &'static str, within: Duration) -> Result<(), ClusterError> {
        let deadline = Instant::now() + within;
        for id in self.ids() {
            let node = self.node(id);
            while !self.responds_ok(id, path).await {
                if node.exited_unexpectedly() {
                    return Err(ClusterError::Exited {
                        node: node.name().to_string(),
                        log: node.log_path().display().to_string(),
                        tail: node.log_tail(LOG_TAIL_LINES),
                    });
                }
                // A node that this program has stopped is not waited for.
                if !node.is_running() {
                    break;
                }
                if Instant::now() >= deadline {
                    return Err(self.timed_out(id, path, within));
                }
                tokio::time::sleep(POLL_EVERY).await;
            }
        }
        Ok(())
    }

    fn timed_out(&self, id: u16, path: &'static str, within: Duration) -> ClusterError {
        let node = self.node(id);
        ClusterError::TimedOut {
            node: node.name().to_string(),
            path,
            within,
            log: node.log_path().display().to_string(),
            tail: node.log_tail(LOG_TAIL_LINES),
        }
    }
}

fn index(id: u16) -> usize {
    usize::from(id).checked_sub(1).expect("node ids begin at 1")
}
