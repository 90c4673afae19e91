//! The settings of a node: a TOML file, the environment and flags are merged, and checked together.
//!
//! A [`Settings`] value is valid, so nothing has to check it again.

pub mod at_start;
pub mod backups;
pub mod cluster;
mod dump;
pub mod kept;
mod keys;
mod log_filter;
pub mod logs_link;
mod reader;
pub mod sign_in;
pub mod sites;
pub mod timings;
pub mod trouble;
pub mod workflow_retention;

use std::{
    collections::BTreeMap,
    fmt,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use holdfast_proto::tls::Files;
use holdfast_raft::{LogRetention, Profile, log::Durability, platform::Users};
use holdfast_scheduler::entry::KeyHash;

use backups::S3Settings;
use keys::KEYS;
use reader::Reader;
pub(crate) use reader::{lifetime_in_cluster, snapshot_rate};

const ENVIRONMENT_PREFIX: &str = "HOLDFAST_";

/// Where a value comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    Default,
    File(PathBuf),
    /// An environment variable, by name.
    Environment(String),
    Flag,
    /// A file in which the data folder keeps the value.
    Kept(PathBuf),
    /// The cluster has set the value for all nodes.
    Cluster,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File(path) | Self::Kept(path) => write!(f, "file {}", path.display()),
            Self::Environment(name) => write!(f, "environment {name}"),
            Self::Flag => f.write_str("flag"),
            Self::Cluster => f.write_str("the cluster"),
        }
    }
}

/// The values that replace defaults. Flags replace the environment, and the environment replaces the file.
#[derive(Debug, Clone, Default)]
pub struct Overrides {
    pub file: Option<PathBuf>,
    /// Environment variables. Only those named `HOLDFAST_A__B` are used.
    pub environment: Vec<(String, String)>,
    /// Settings from the command line, such as `("listen.api", "127.0.0.1:7100")`.
    pub flags: Vec<(String, String)>,
}

impl Overrides {
    /// Starts with the environment of this process.
    pub fn from_environment() -> Self {
        // A variable that is not valid UTF-8 is not one of ours.
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        Self {
            environment: variables.collect(),
            ..Self::default()
        }
    }

    /// Sets a value as a flag does.
    #[must_use]
    pub fn set(mut self, key: &str, value: impl fmt::Display) -> Self {
        self.flags.push((key.to_owned(), value.to_string()));
        self
    }
}

/// The checked settings of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub node: u64,
    /// The data centre or zone of the node, in lower case.
    pub site: Option<String>,
    pub data: PathBuf,
    pub listen: Listen,
    pub advertise: Advertise,
    /// The name that the cluster must have, if it is restricted.
    pub cluster_name: Option<String>,
    /// The host names under which the API may be called. Without any, every name is accepted.
    pub hosts: Vec<String>,
    /// The peer addresses that the first start uses.
    pub seeds: Vec<String>,
    /// The hash of an admin key that is not part of the replicated state.
    pub recovery_key: Option<KeyHash>,
    /// The URL with which the console decodes payloads.
    pub decoder: Option<String>,
    /// The address at which browsers open the console. Its path ends with a slash.
    pub console_url: Option<sign_in::Url>,
    pub sign_in: Option<sign_in::SignInSettings>,
    /// The times of heartbeats and elections.
    pub profile: Profile,
    /// Whether a follower takes over immediately from a leader whose process has ended.
    pub takeover: bool,
    pub keep: LogRetention,
    /// How many bytes of snapshots the node sends per second.
    pub snapshot_rate: u64,
    pub lease: LeaseSettings,
    pub retention: Retention,
    pub disk: DiskMarks,
    /// How S3 is reached for backups.
    pub backup: S3Settings,
    pub log: String,
    pub log_format: LogFormat,
    /// Whether addresses other than loopback are allowed.
    pub insecure: bool,
    /// How connections are encrypted. `None`: they are not.
    pub tls: Option<TlsSettings>,
    /// Whether clients may kill the node over its API, for `holdfast demo`.
    pub demo: bool,
    /// Where `holdfast demo` takes the requests for its show.
    pub demo_show: Option<std::net::SocketAddr>,
    pub clock: ClockSettings,
    /// The file to which the node appends what it applies, for tests.
    pub chaos_tap: Option<PathBuf>,
    /// Whether the log waits for the disk.
    pub sync: Durability,
    sources: Sources,
    /// The values before those of the cluster were applied.
    own_sources: Sources,
    /// Describes the stored values and paths that can be read in several ways. They have to be corrected, but a node starts
    /// with them.
    pub unclear: Vec<String>,
}

/// Each value as text, with its source.
type Sources = BTreeMap<&'static str, (String, Source)>;

/// What is known about the wall clock of the machine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClockSettings {
    /// Whether it counts as right although the kernel does not say so.
    pub is_trusted: bool,
    /// How far it is set ahead, for tests.
    pub ahead: Duration,
}

/// The addresses on which a node listens. Port 0 stands for any free port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Listen {
    /// The address for clients and workers.
    pub api: SocketAddr,
    /// The address for other nodes.
    pub peer: SocketAddr,
    /// The address for `/metrics`, `/livez` and `/readyz`.
    pub admin: SocketAddr,
    /// How long an idle HTTP/1.1 connection stays open. Zero stands for no limit.
    pub idle: Duration,
    /// Who may connect to the three addresses.
    pub users: Users,
}

/// The addresses, as `HOST:PORT`, at which others reach a node. Without them, others use the addresses on which it
/// listens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Advertise {
    /// The address that clients and workers use.
    pub api: Option<String>,
    /// The address that other nodes use.
    pub peer: Option<String>,
}

/// How connections to clients and other nodes are encrypted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSettings {
    pub files: Files,
    /// Whether connections without TLS are refused.
    pub is_required: bool,
    /// Whether clients and workers need a certificate.
    pub needs_client_certificates: bool,
}

/// How the loss of a worker is noticed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseSettings {
    /// The interval between two heartbeats of a worker.
    pub beat: Duration,
    /// A worker that sends no heartbeat for this time is lost.
    pub term: Duration,
}

/// How long finished runs are kept, counted from their end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    pub completed: Duration,
    /// How long the data of runs that did not complete is kept.
    pub failed: Duration,
    /// How long the id and the result are kept. This is never shorter than the other two.
    pub ids: Duration,
}

/// The percentages of free disk space below which a node refuses work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskMarks {
    /// New runs are refused below this mark.
    pub soft_percent: u8,
    /// The node gives leadership away and refuses proposals below this mark.
    pub hard_percent: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// Text on a terminal, and JSON otherwise.
    Auto,
    Text,
    Json,
}

/// All errors in the settings, one line each.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub struct SettingsError(pub Vec<String>);

impl Settings {
    /// Reads the file, the environment and the flags, and checks all values.
    pub fn load(overrides: &Overrides) -> Result<Self, SettingsError> {
        let mut reader = Reader::default();
        reader.read(overrides);
        reader.finish()
    }

    /// Reads the text of a settings file alone.
    pub fn parse(text: &str) -> Result<Self, SettingsError> {
        let mut reader = Reader::default();
        reader.read(&Overrides::default());
        reader.read_toml(text, Path::new("the text"));
        reader.finish()
    }

    /// Applies the values that the cluster has set. If they do not fit the settings of this node, its own values are
    /// replaced by defaults. A cluster that sets any time of Raft sets all of them, so that nothing is mixed with the
    /// values of the node.
    ///
    /// Fails if the values of the cluster contradict each other, or if this release does not know them.
    pub fn with_cluster_values(&self, cluster: &at_start::Values) -> Result<Self, SettingsError> {
        let sets_raft = cluster.keys().any(|name| name.starts_with("raft."));
        let own = if sets_raft {
            self.with_defaults_in(&["raft."])
        } else {
            self.own_sources.clone()
        };
        let mut merged = reader::apply_cluster_values(own, cluster).or_else(|_| {
            let own = self.with_defaults_in(&["lease.", "raft."]);
            reader::apply_cluster_values(own, cluster)
        })?;
        merged.own_sources.clone_from(&self.own_sources);
        Ok(merged)
    }

    /// The values of this node, with defaults for the settings in these tables that a cluster can decide.
    fn with_defaults_in(&self, tables: &[&str]) -> Sources {
        let mut values = self.own_sources.clone();
        for key in KEYS
            .iter()
            .filter(|key| at_start::NAMES.contains(&key.name))
        {
            if tables.iter().any(|table| key.name.starts_with(table)) {
                values.insert(key.name, (key.default.to_owned(), Source::Default));
            }
        }
        values
    }

    /// Whether both have the same values, from whatever sources.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        let without_sources = |settings: &Self| Self {
            sources: BTreeMap::new(),
            own_sources: BTreeMap::new(),
            unclear: Vec::new(),
            ..settings.clone()
        };
        without_sources(self) == without_sources(other)
    }

    /// Whether other machines can use this node without encryption.
    pub fn is_exposed(&self) -> bool {
        let requires_tls = self.tls.as_ref().is_some_and(|tls| tls.is_required);
        let is_reachable = |address: SocketAddr| !reader::is_loopback(address.ip());
        !requires_tls && (is_reachable(self.listen.api) || is_reachable(self.listen.peer))
    }

    /// Describes the values that may not mean what they should, and the settings for tests that are on.
    pub fn warnings(&self) -> Vec<String> {
        self.unclear
            .iter()
            .cloned()
            .chain(self.useless_log_filter())
            .chain(self.settings_for_tests())
            .collect()
    }

    /// A node with real work should have none of these.
    fn settings_for_tests(&self) -> impl Iterator<Item = String> {
        let demo = self
            .demo
            .then(|| "testing.demo: clients may kill this node over its API".to_owned());
        let show = self.demo_show.map(|address| {
            format!("testing.demo_show: with testing.demo, clients may send requests to {address}")
        });
        let ahead = self.clock.ahead;
        let clock = (!ahead.is_zero()).then(|| {
            format!(
                "testing.clock_ahead: the wall clock of this node is {ahead:?} ahead on purpose"
            )
        });
        let tap = self.chaos_tap.as_ref().map(|path| {
            let path = path.display();
            format!("testing.chaos_tap: {path} grows with each log entry that this node applies")
        });
        let unsynced = (self.sync == Durability::Unsynced).then(|| {
            "testing.unsynced: a power failure of this machine loses acknowledged changes"
                .to_owned()
        });
        [demo, show, clock, tap, unsynced].into_iter().flatten()
    }

    fn useless_log_filter(&self) -> Option<String> {
        let (value, _) = self.sources.get("telemetry.log")?;
        let unknown = log_filter::unknown_words(value).next()?;
        Some(format!(
            "telemetry.log: {unknown:?} is taken for a module; the levels are error, warn, info, debug and trace"
        ))
    }

    /// The address at which clients reach the API, which listens on `bound`.
    pub fn api_address(&self, bound: SocketAddr) -> String {
        self.advertise
            .api
            .clone()
            .unwrap_or_else(|| bound.to_string())
    }

    /// The address at which other nodes reach this one, which listens on `bound`.
    pub fn peer_address(&self, bound: SocketAddr) -> String {
        self.advertise
            .peer
            .clone()
            .unwrap_or_else(|| bound.to_string())
    }
}

/// A worker stops its steps before its lease term ends: by one election lease and this time.
pub const STOP_MARGIN_ABOVE_LEASE: Duration =
    Duration::from_millis(holdfast_scheduler::leader::clock_rate::TERM_MARGIN_MS);

#[cfg(test)]
mod tests;
