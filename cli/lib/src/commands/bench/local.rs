//! A cluster that a benchmark starts on this machine, and the resources that its processes use.

use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast::{Client, wire};
use holdfast_local::cluster::{Cluster, ClusterSpec, Process};
use holdfast_local::procfs::{self, Stat};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::commands::cluster::init_request;
use crate::local_cluster;
use crate::output::{Failure, Format};
use crate::settings::Globals;

/// Enough for a process to shut down, even if others do so at the same time.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(20);
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// Restored nodes first read all waiting runs.
const READY_TIMEOUT: Duration = Duration::from_mins(2);

/// Dropping it kills the nodes and deletes their data.
pub struct Local {
    pub cluster: Cluster,
    _folder: TempDir,
}

/// The resources that a process has used so far.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    pub cpu_secs: f64,
    /// The bytes that reached the disk, not only the page cache.
    pub written_bytes: u64,
}

/// The memory and disk space that a node occupies.
#[derive(Debug, Clone, Copy)]
pub struct NodeSize {
    pub rss_mib: u64,
    pub disk_bytes: u64,
}

impl NodeSize {
    pub fn json(self) -> Value {
        json!({ "rss_mib": self.rss_mib, "disk_bytes": self.disk_bytes })
    }

    pub fn text(self) -> String {
        let disk_mib = self.disk_bytes >> 20;
        format!("RSS {} MiB  on disk {disk_mib} MiB", self.rss_mib)
    }
}

impl Local {
    /// Starts the nodes and forms a cluster.
    pub async fn start(nodes: u16, partitions: u32) -> Result<Self, Failure> {
        let folder = new_folder()?;
        let spec = spec(folder.path(), nodes)?;
        let (local, client) = Self::start_nodes(folder, spec).await?;
        local_cluster::form(&client, "bench", partitions, local.cluster.peers()).await?;
        leader(&client).await?;
        Ok(local)
    }

    /// Starts nodes whose data was restored from a backup, and forms a cluster.
    pub async fn start_restored(folder: TempDir, spec: ClusterSpec) -> Result<Self, Failure> {
        let (local, client) = Self::start_nodes(folder, spec).await?;
        let peers = local.cluster.peers();
        let request = wire::FormRestoredRequest {
            name: String::new(), // that of the backup
            members: init_request(String::new(), 0, peers, false).members,
        };
        client.form_restored(request).await?;
        let ready = local.cluster.wait_ready(READY_TIMEOUT).await;
        ready.map_err(Failure::error)?;
        leader(&client).await?;
        Ok(local)
    }

    async fn start_nodes(folder: TempDir, spec: ClusterSpec) -> Result<(Self, Client), Failure> {
        let cluster = Cluster::start(spec).map_err(Failure::error)?;
        let live = cluster.wait_live(START_TIMEOUT).await;
        live.map_err(Failure::error)?;
        let client = Client::connect(&cluster.endpoints()).await?;
        let local = Self {
            cluster,
            _folder: folder,
        };
        Ok((local, client))
    }

    /// Lets all nodes end in order. `scripts/dist` needs this, because only then do they write down how often each function ran.
    pub async fn stop(self) -> Result<(), Failure> {
        let stopped = self.cluster.stop(STOP_TIMEOUT).await;
        stopped.map_err(Failure::error)
    }

    /// How clients reach this cluster, whatever other cluster the command line is set up for.
    pub fn globals(&self, output: Format) -> Globals {
        Globals {
            endpoints: self.cluster.endpoints(),
            ca: None,
            certificate: None,
            output,
            key: None,
        }
    }

    /// The resources that each node has used so far.
    pub fn usage(&self) -> Vec<Usage> {
        let nodes = self.cluster.ids().map(|id| self.cluster.node(id));
        nodes.map(usage).collect()
    }

    /// The metrics page of each node.
    pub async fn metrics(&self) -> Result<Vec<String>, Failure> {
        let mut pages = Vec::new();
        for id in self.cluster.ids() {
            let page = self.cluster.text(id, "/metrics").await;
            pages.push(page.map_err(Failure::error)?);
        }
        Ok(pages)
    }

    /// The size of the files with the rows of a node, as the mean of all nodes.
    pub fn state_bytes(&self) -> u64 {
        let folders = self
            .cluster
            .ids()
            .map(|id| self.cluster.data(id).join("state"));
        let sizes: Vec<u64> = folders.map(|folder| bytes_in(&folder)).collect();
        sizes.iter().sum::<u64>() / sizes.len().max(1) as u64
    }

    /// The memory of the node that needs most.
    pub fn most_mib(&self) -> u64 {
        let pids = self
            .cluster
            .ids()
            .filter_map(|id| self.cluster.node(id).pid());
        pids.map(rss_mib).max().unwrap_or_default()
    }

    pub fn sizes(&self) -> Vec<NodeSize> {
        let size = |id| {
            let pid = self.cluster.node(id).pid().unwrap_or_default();
            NodeSize {
                rss_mib: rss_mib(pid),
                disk_bytes: bytes_in(&self.cluster.data(id)),
            }
        };
        self.cluster.ids().map(size).collect()
    }
}

/// Creates a folder for the data of a cluster, on the disk of the home folder.
pub fn new_folder() -> Result<TempDir, Failure> {
    let home = std::env::var_os("HOME").map_or_else(std::env::temp_dir, PathBuf::from);
    let cache = home.join(".cache").join("holdfast");
    std::fs::create_dir_all(&cache)?;
    let folder = tempfile::Builder::new()
        .prefix("bench-")
        .tempdir_in(cache)?;
    Ok(folder)
}

/// How the nodes of a benchmark are started.
pub fn spec(folder: &Path, nodes: u16) -> Result<ClusterSpec, Failure> {
    let spec = ClusterSpec::new(std::env::current_exe()?, folder)
        .nodes(nodes)
        .env("HOLDFAST_TELEMETRY__LOG", "warn")
        .env("HOLDFAST_TLS__MODE", "off");
    Ok(spec)
}

/// The id of the node that leads the first partition.
pub(crate) async fn leader(client: &Client) -> Result<u64, Failure> {
    let leader = local_cluster::wait_leader(client).await;
    let leader = leader.ok_or_else(|| Failure::error("no leader within 10 s"))?;
    Ok(leader.node)
}

/// The resources that a process has used so far; none once it has exited.
pub fn usage(process: &Process) -> Usage {
    process.pid().map_or_else(Usage::default, usage_of_pid)
}

/// The processor time that the host of a worker in another language has used so far.
pub fn cpu_secs_of_host(worker: &Process) -> f64 {
    let all = procfs::pids().filter_map(Stat::of);
    let children = all.filter(|stat| Some(stat.parent) == worker.pid());
    children.fold(0.0, |sum, stat| sum + stat.cpu_time.as_secs_f64())
}

/// The resources that this process has used so far.
pub fn own_usage() -> Usage {
    usage_of_pid(std::process::id())
}

fn usage_of_pid(pid: u32) -> Usage {
    let io = std::fs::read_to_string(format!("/proc/{pid}/io")).unwrap_or_default();
    Usage {
        cpu_secs: Stat::of(pid).map_or(0.0, |stat| stat.cpu_time.as_secs_f64()),
        written_bytes: number_after(&io, "write_bytes:"),
    }
}

fn rss_mib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    number_after(&status, "VmRSS:") / 1024
}

/// The number that follows a name at the beginning of a line.
fn number_after(text: &str, name: &str) -> u64 {
    let mut values = text.lines().filter_map(|line| line.strip_prefix(name));
    let number = values
        .next()
        .and_then(|value| value.split_whitespace().next());
    number.and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn bytes_in(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path()),
        Ok(metadata) => metadata.len(),
        Err(_) => 0, // The file was removed since it was listed.
    };
    entries.map(size).sum()
}
