//! The harness's own child processes: the sink and the workers.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::load::{WorkerConfig, run_worker, run_worker_herd};
use crate::sink::{Sink, SinkMode};
use holdfast_local::cluster::ProcessSpec;

/// The environment variable that holds the role of a child process, as JSON. Any binary that calls [`ChildRole::run`]
/// can therefore be a child.
pub const CHILD_ROLE_VARIABLE: &str = "JEPSEN_PART";

/// Gives each thread of a herd its own arena of glibc's allocator, with room for 4 MiB. By default, about a hundred of
/// them would share the lock of one arena, and wait for seconds while its holder waits for more memory or a processor.
const HERD_ALLOCATOR: [(&str, &str); 2] =
    [("MALLOC_ARENA_MAX", "4096"), ("MALLOC_TOP_PAD_", "4194304")];

/// The command that starts a child process.
#[derive(Debug, Clone)]
pub struct ChildCommand {
    pub program: PathBuf,
    pub args: Vec<OsString>,
}

impl ChildCommand {
    pub(super) fn spec(&self, name: &str, log: PathBuf, role: &ChildRole) -> ProcessSpec {
        let json = serde_json::to_string(role).unwrap_or_default();
        let spec = match role {
            // Real workers have their own machines. Here, their thousand threads would crowd out the nodes, even with
            // the highest niceness.
            ChildRole::Herd { .. } => ProcessSpec::new(name, "chrt", log)
                .args(["--idle", "0"])
                .args([&self.program])
                .envs(HERD_ALLOCATOR),
            ChildRole::Sink { .. } | ChildRole::Worker(_) => {
                ProcessSpec::new(name, &self.program, log)
            }
        };
        spec.args(self.args.clone()).env(CHILD_ROLE_VARIABLE, json)
    }
}

/// What a child process does.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "role", rename_all = "kebab-case")]
pub enum ChildRole {
    Sink {
        mode: SinkMode,
        /// Where it records all calls.
        file: PathBuf,
        address: SocketAddr,
    },
    Worker(WorkerConfig),
    /// Many workers in one process. Each appends its number to the name in `config`.
    Herd {
        config: WorkerConfig,
        workers: u16,
    },
}

impl ChildRole {
    /// The role of this process, if it is a child.
    pub fn from_env() -> Option<Self> {
        let text = std::env::var(CHILD_ROLE_VARIABLE).ok()?;
        serde_json::from_str(&text).ok()
    }

    /// Runs until the process is asked to stop.
    pub async fn run(self) -> Result<(), String> {
        match self {
            Self::Sink {
                mode,
                file,
                address,
            } => {
                let sink = Sink::open(mode, &file, address).await;
                let sink = sink.map_err(|cause| cause.to_string())?;
                sink.serve().await.map_err(|cause| cause.to_string())
            }
            Self::Worker(config) => run_worker(config).await.map_err(|cause| cause.to_string()),
            Self::Herd { config, workers } => run_worker_herd(config, workers)
                .await
                .map_err(|cause| cause.to_string()),
        }
    }
}
