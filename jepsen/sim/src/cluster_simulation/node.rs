//! A node of the simulated cluster: its process can be started, paused and ended.
//!
//! Everything in a process lives in its own runtime. Dropping the runtime is like SIGKILL: only the
//! simulated disk remains.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

use holdfast_node::leader::NodeContext;
use holdfast_node::machine::Engine;
use holdfast_node::partitions::Partitions;
use holdfast_node::partitions::groups::{GroupHandles, follow_groups};
use holdfast_node::settings::DiskMarks;
use holdfast_node::storage::disk::{self as disk_space, Disk};
use holdfast_node::workers::promised_terms::EarlierTerm;
use holdfast_raft::log::Durability;
use holdfast_raft::platform::Listener;
use holdfast_raft::platform::sim::disk::{self, End};
use holdfast_raft::platform::sim::{self, Dice, Platform, net};
use holdfast_raft::{Clock, Entropy, Environment, Groups, NodeId, Settings};
use holdfast_scheduler::ids::{Name, NodeId as CoreNodeId};
use holdfast_scheduler::leader::LeaseTimes;

use super::plan::Plan;

/// The wall clock at the beginning of the simulation.
const START_MS: u64 = 1_700_000_000_000;
/// The default settings of a node.
const DISK_MARKS: DiskMarks = DiskMarks {
    soft_percent: 15,
    hard_percent: 5,
};
/// How long runs are kept. This is longer than any simulation, because the final state of all runs
/// is checked at the end. It is shorter than the longest jump of a clock, so a wrong clock that
/// counts would delete runs.
const RETENTION: &str = "7d";
const RETENTION_SETTINGS: [&str; 3] = ["retention.completed", "retention.failed", "retention.ids"];
/// How long a session lives without a heartbeat.
const LEASE_TERM_MS: u64 = 4_000;

/// The clocks of a process. The wall clock belongs to the machine, so it keeps its offset when the
/// process restarts.
struct SimulatedClock {
    started_ms: u64,
    offset_ms: Arc<AtomicI64>,
}

impl Clock for SimulatedClock {
    fn wall_ms(&self) -> u64 {
        let offset_ms = self.offset_ms.load(Ordering::Relaxed);
        (START_MS + sim::now_ms()).saturating_add_signed(offset_ms)
    }

    fn mono_ms(&self) -> u64 {
        sim::now_ms() - self.started_ms
    }

    /// A clock that is wrong by more than the usual error of a network is not synchronized.
    fn synchronized_for_ms(&self) -> u64 {
        let is_right = self.offset_ms.load(Ordering::Relaxed).abs() < 1_000;
        if is_right { u64::MAX } else { 0 }
    }
}

struct SimulatedEntropy(Mutex<Dice>);

impl Entropy for SimulatedEntropy {
    fn bytes16(&self) -> [u8; 16] {
        let mut rng = self.0.lock();
        (u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64())).to_be_bytes()
    }
}

/// The parts of a running process that the simulation uses.
#[derive(Default)]
pub struct ProcessParts {
    pub groups: Mutex<Option<Arc<Groups<Engine>>>>,
    pub partitions: Arc<Partitions>,
    /// Why the process cannot start.
    pub failed: Mutex<Option<String>>,
    /// `None` unless disks may become full.
    pub disk: Option<Arc<Disk>>,
}

pub struct Process {
    pub platform: Arc<Platform>,
    pub runtime: Runtime,
    pub parts: Arc<ProcessParts>,
    started_ms: u64,
    started: tokio::time::Instant,
    _stop: watch::Sender<bool>,
}

pub struct Node {
    pub id: u64,
    pub folder: PathBuf,
    /// The running process, if there is one.
    pub process: Option<Process>,
    /// How often it was started.
    pub boots: u64,
    /// Whether it never starts again, because its disk is damaged.
    pub is_out: bool,
    /// When it starts again, if it is down.
    pub back_at_ms: Option<u64>,
    paused_until_ms: Option<u64>,
    /// The error of its wall clock.
    clock_offset_ms: Arc<AtomicI64>,
}

/// The address at which a node listens for its peers.
pub fn peer_address(id: u64) -> String {
    format!("n{id}:7001")
}

impl Node {
    pub fn new(id: u64, clock_offset_ms: i64) -> Self {
        net::assign_address(&peer_address(id), id);
        Self {
            id,
            folder: PathBuf::from(format!("/sim/n{id}")),
            process: None,
            boots: 0,
            is_out: false,
            back_at_ms: Some(0),
            paused_until_ms: None,
            clock_offset_ms: Arc::new(AtomicI64::new(clock_offset_ms)),
        }
    }

    pub fn start(&mut self, plan: &Plan, rng: &mut Dice) {
        self.boots += 1;
        self.back_at_ms = None;
        self.paused_until_ms = None;
        net::power_on(self.id);
        sim::trace(&format!("n{} starts, boot {}", self.id, self.boots));
        let runtime_seed = rng.next_u64();
        let platform = Platform::new(self.id, rng.next_u64(), plan.disk_behaviour);
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(tokio::runtime::RngSeed::from_bytes(
                &runtime_seed.to_be_bytes(),
            ))
            .build()
            .expect("a runtime without IO needs nothing from the system");
        let folder = self.folder.clone();
        let free_space = move || Some((disk::free_percent(&folder), 100));
        let has_full_disks = plan.disk_faults.fills_disks;
        let parts = Arc::new(ProcessParts {
            disk: has_full_disks
                .then(|| Arc::new(Disk::with_space(Box::new(free_space), DISK_MARKS))),
            ..ProcessParts::default()
        });
        let (stop, stopped) = watch::channel(false);
        let clock: Arc<dyn Clock> = Arc::new(SimulatedClock {
            started_ms: sim::now_ms(),
            offset_ms: Arc::clone(&self.clock_offset_ms),
        });
        let opening = open(
            settings(self, plan),
            Environment {
                clock: Arc::clone(&clock),
                entropy: Arc::new(SimulatedEntropy(Mutex::new(Dice::new(rng.next_u64())))),
            },
            clock,
            format!("boot-{}-{}", self.id, self.boots),
            plan.profile.lease(),
            Arc::clone(&parts),
            stopped,
        );
        let started = sim::run_as(&platform, || {
            runtime.block_on(async {
                let started = tokio::time::Instant::now();
                tokio::spawn(opening);
                started
            })
        });
        self.process = Some(Process {
            platform,
            runtime,
            parts,
            started_ms: sim::now_ms(),
            started,
            _stop: stop,
        });
    }

    /// Runs the process until the current simulated time. Returns why it ended, if it did.
    pub fn run_until_now(&mut self) -> Option<&'static str> {
        let process = self.process.as_ref()?;
        let paused_until_ms = self.paused_until_ms;
        if paused_until_ms.is_some_and(|until_ms| sim::now_ms() < until_ms) {
            return None;
        }
        self.paused_until_ms = None;
        let running_for = Duration::from_millis(sim::now_ms() - process.started_ms);
        let now = process.started + running_for;
        sim::run_as(&process.platform, || {
            process.runtime.block_on(async {
                if paused_until_ms.is_some() {
                    // After a pause, all the missed time passes at once, and every timer is late.
                    let missed = now.saturating_duration_since(tokio::time::Instant::now());
                    tokio::time::advance(missed).await;
                } else {
                    tokio::time::sleep_until(now).await;
                }
            });
        });
        process.platform.ended()
    }

    /// Pauses the process, as with SIGSTOP. Its sockets still receive data, but it reads nothing.
    pub fn pause(&mut self, for_ms: u64) {
        if self.process.is_some() {
            self.paused_until_ms = Some(sim::now_ms() + for_ms);
        }
    }

    pub fn resume(&mut self) {
        if self.paused_until_ms.is_some() {
            self.paused_until_ms = Some(sim::now_ms());
        }
    }

    pub fn set_clock_offset(&self, offset_ms: i64) {
        sim::trace(&format!("n{} wall clock off by {offset_ms} ms", self.id));
        self.clock_offset_ms.store(offset_ms, Ordering::Relaxed);
    }

    pub fn end(&mut self, how: End, rng: &mut Dice) {
        let Some(process) = self.process.take() else {
            return;
        };
        sim::trace(&format!("n{} is ended: {how:?}", self.id));
        net::end_process(self.id, how == End::Killed);
        let platform = Arc::clone(&process.platform);
        sim::run_as(&platform, || drop(process));
        disk::crash(&self.folder, how, rng);
    }

    /// The groups of the running process, once it has opened its disk.
    pub fn groups(&self) -> Option<Arc<Groups<Engine>>> {
        self.process.as_ref()?.parts.groups.lock().clone()
    }
}

fn settings(node: &Node, plan: &Plan) -> Settings {
    Settings {
        node: NodeId(node.id),
        folder: node.folder.clone(),
        profile: plan.profile,
        lease_term: Duration::from_millis(LEASE_TERM_MS),
        takeover: plan.takeover,
        log_retention: plan.keep,
        sync: Durability::Synced,
        peer_address: peer_address(node.id),
        api_address: format!("n{}:7000", node.id),
        cluster_name: None,
        seeds: Vec::new(),
        tls: None,
        users: holdfast_raft::platform::Users::All,
        holds_level: false,
        reserves_log: false,
    }
}

/// Starts a node as `holdfast serve` does, but without its API.
async fn open(
    settings: Settings,
    seams: Environment,
    clock: Arc<dyn Clock>,
    boot: String,
    election_lease: Duration,
    parts: Arc<ProcessParts>,
    stop: watch::Receiver<bool>,
) {
    let id = settings.node.0;
    let listener = Listener::bind(&settings.peer_address, id);
    let handles = GroupHandles::new(Arc::clone(&clock));
    let runtime = tokio::runtime::Handle::current();
    let machines = handles.machines(Arc::default(), None);
    let groups = match Groups::open(settings, seams, machines, listener, runtime).await {
        Ok(groups) => groups,
        Err(cause) => {
            sim::trace(&format!("n{id} cannot start: {cause}"));
            *parts.failed.lock() = Some(cause.to_string());
            return;
        }
    };
    let context = NodeContext {
        node: CoreNodeId(id),
        incarnation: Name::from_stored(&groups.this().incarnation.to_string()),
        boot: Name::from_stored(&boot),
        lease_times: LeaseTimes {
            term_ms: LEASE_TERM_MS,
            election_lease_ms: u64::try_from(election_lease.as_millis()).unwrap_or(u64::MAX),
        },
        earlier_term: EarlierTerm::default(),
        api_pulse: None,
        settings: RETENTION_SETTINGS
            .map(|name| (name.to_owned(), RETENTION.to_owned()))
            .into(),
        clock,
        disk: parts.disk.clone(),
    };
    *parts.groups.lock() = Some(Arc::clone(&groups));
    let partitions = Arc::clone(&parts.partitions);
    if let Some(disk) = &parts.disk {
        let (disk, groups) = (Arc::clone(disk), Arc::clone(&groups));
        let partitions = Arc::clone(&partitions);
        tokio::spawn(disk_space::watch(disk, groups, partitions, stop.clone()));
    }
    follow_groups(groups, partitions, handles, Arc::new(context), stop).await;
}
