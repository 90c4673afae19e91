//! Faults: which kinds there are, when they strike, and a watch for nodes that end by themselves.
//!
//! A fault counts as installed only once its effect was observed. Each kind has its own random choices. It also has
//! its own timer, so kinds overlap without influencing each other, unless faults are sparse. Every fault repairs what it
//! broke, and does so early when the fault phase ends.
//!
//! `docs/internals/fault-tests.md` explains how to add a fault.

mod cgroup;
mod deploys;
mod disk;
mod failpoints;
mod fault_client;
mod flood;
mod hangs;
mod herd;
mod hosts;
mod interrupted_batch;
mod leader_call;
mod membership;
mod mixed_cluster;
mod mixed_workers;
mod network;
mod operator;
mod packets;
mod process;
mod released;
mod restore;
mod rolled_back_worker;
mod schedules;
mod sparse;
mod spreading;
mod targets;
mod throttle;
mod wrong_payload;

use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;

use self::hosts::kill_random_half;
pub(crate) use self::hosts::{Half, kill_half, repair_half};
use self::interrupted_batch::interrupt;
pub(crate) use self::membership::remove_contents;
pub(crate) use self::mixed_cluster::{complete_upgrade, first_program};
use self::network::{Direction, cut_off};
pub(crate) use self::operator::recover;
use self::operator::remove_while_down;
pub(crate) use self::process::restore_settings;
pub(crate) use self::restore::holdfast;
use self::rolled_back_worker::connect_old_worker;
pub(crate) use self::spreading::{keep_leaders, verify_that_leaders_spread};
use holdfast_local::cluster::Hindrance;

use self::hangs::hang;
use crate::dice::Dice;
use crate::load::Clients;
use crate::network::{NetworkKind, missing_for_namespaces};
use crate::records::FaultStatus;
use crate::run::{FaultSchedule, Testbed};

/// How often the watch looks for nodes that have ended.
const WATCH_INTERVAL: Duration = Duration::from_millis(200);

/// The kinds of faults. [`FAULTS`] has their names and descriptions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum FaultKind {
    KillLeader,
    KillQuick,
    Kill,
    KillAll,
    Majority,
    KillWorker,
    KillHost,
    KillGuest,
    Stop,
    Storm,
    Herd,
    Pause,
    PauseWorker,
    Partition,
    OneWay,
    Deaf,
    Ring,
    Flap,
    CutClients,
    CutWorkers,
    SlowNet,
    Reset,
    Truncate,
    Loss,
    Duplicate,
    HalfOpen,
    Vanish,
    Membership,
    Transfer,
    Wipe,
    DiskFull,
    FsyncError,
    SlowDisk,
    HangingDisk,
    HangingState,
    HangingApi,
    HangingStderr,
    Cpu,
    Throttle,
    Flood,
    Overload,
    Oom,
    Clock,
    Clocks,
    Bitrot,
    Failpoint,
    RestoredCopy,
    NeedlessRecovery,
    RemoveWhileDown,
    ChangedSetting,
    InterruptedBatch,
    MixedCluster,
    MixedWorkers,
    RolledBackWorker,
    UnsharedFolder,
    WrongPayload,
    Restore,
    Deploy,
    Schedule,
}

/// Each kind with its name on the command line and its description.
#[rustfmt::skip]
pub const FAULTS: &[(FaultKind, &str, &str)] = &[
    (FaultKind::KillLeader, "kill-leader", "SIGKILL of a group's leader, which is restarted later"),
    (FaultKind::KillQuick, "kill-quick", "SIGKILL of a group's leader, which is restarted within milliseconds"),
    (FaultKind::Kill, "kill", "SIGKILL of a node that leads no group"),
    (FaultKind::KillAll, "kill-all", "SIGKILL of all nodes at once"),
    (FaultKind::Majority, "majority", "SIGKILL of a majority of the nodes, including a leader"),
    (FaultKind::KillWorker, "kill-worker", "SIGKILL of a worker, which is restarted later"),
    (FaultKind::KillHost, "kill-host", "SIGKILL of the host of a worker in another language: its guest must start another one"),
    (FaultKind::KillGuest, "kill-guest", "SIGKILL of a worker in another language, but not of its host, which must end by itself"),
    (FaultKind::Stop, "stop", "rolling restart of all nodes with SIGTERM"),
    (FaultKind::Storm, "storm", "SIGKILL and restart of all nodes every 2 s"),
    (FaultKind::Herd, "herd", "SIGKILL of a leader to which 500 more workers are connected"),
    (FaultKind::Pause, "pause", "SIGSTOP of a node, from a fraction of an election to several session timeouts"),
    (FaultKind::PauseWorker, "pause-worker", "SIGSTOP of a worker, also for longer than its session lasts"),
    (FaultKind::Partition, "partition", "a node is cut off from the other nodes"),
    (FaultKind::OneWay, "one-way", "a node receives from the other nodes, but they do not receive from it"),
    (FaultKind::Deaf, "deaf", "a node receives nothing from the other nodes, but they receive from it"),
    (FaultKind::Ring, "ring", "two nodes are cut off from each other, but not from the rest"),
    (FaultKind::Flap, "flap", "a node is cut off and reconnected every 50 to 500 ms"),
    (FaultKind::CutClients, "cut-clients", "clients cannot reach a node"),
    (FaultKind::CutWorkers, "cut-workers", "workers cannot reach a leader"),
    (FaultKind::SlowNet, "slow-net", "a node has a slow connection to the other nodes"),
    (FaultKind::Reset, "reset", "all connections of a node are reset at once"),
    (FaultKind::Truncate, "truncate", "connections of a node break in the middle of a message"),
    (FaultKind::Loss, "loss", "1 to 30 % of a node's packets are lost"),
    (FaultKind::Duplicate, "duplicate", "packets between a node and the other nodes arrive twice"),
    (FaultKind::HalfOpen, "half-open", "a leader's connections are reset for the other nodes only, so the leader keeps them"),
    (FaultKind::Vanish, "vanish", "a node's host disappears without closing its connections, and returns later"),
    (FaultKind::Membership, "membership", "a node is added, then another one is removed"),
    (FaultKind::Transfer, "transfer", "leadership of a group is handed over"),
    (FaultKind::Wipe, "wipe", "a node returns without its data under its old id: it must be refused, and is replaced"),
    (FaultKind::DiskFull, "disk-full", "the disk of a node is full for some time"),
    (FaultKind::FsyncError, "fsync-error", "a sync of a node fails: the node must end"),
    (FaultKind::SlowDisk, "slow-disk", "each sync of a node takes 150 ms longer"),
    (FaultKind::HangingDisk, "hanging-disk", "the sync of the log of a node does not return for 30 s"),
    (FaultKind::HangingState, "hanging-state", "a node stops applying entries for 30 s, while its log works"),
    (FaultKind::HangingApi, "hanging-api", "a node answers no client and no worker for 30 s, but still the other nodes"),
    (FaultKind::HangingStderr, "hanging-stderr", "the standard error of a node takes no lines for 30 s"),
    (FaultKind::Cpu, "cpu", "a node gets only 5 % of one processor"),
    (FaultKind::Throttle, "throttle", "nodes and workers get 10 to 50 ms of processor time in each 100 ms, as with a container's CPU limit"),
    (FaultKind::Flood, "flood", "one tenant starts 400 runs as fast as it can: all of them must complete"),
    (FaultKind::Overload, "overload", "800 callers start a run at once, while each node gets a quarter of a processor"),
    (FaultKind::Oom, "oom", "a node gets no more memory, so the kernel kills it"),
    (FaultKind::Clock, "clock", "a node's clock is up to a day ahead; with feature chaos it also changes while the node runs"),
    (FaultKind::Clocks, "clocks", "the clocks of most nodes are hours ahead for some seconds; needs a binary with feature chaos"),
    (FaultKind::Bitrot, "bitrot", "a byte in the files of a stopped node changes: the node must refuse to start, and is replaced"),
    (FaultKind::Failpoint, "failpoint", "a node is killed at a named point in its code; needs a binary with feature chaos"),
    (FaultKind::RestoredCopy, "restored-copy", "a node starts with an older copy of its data: it must refuse, and is replaced"),
    (FaultKind::NeedlessRecovery, "needless-recovery", "a node is recovered as if the others were lost: it must not serve, and is replaced"),
    (FaultKind::RemoveWhileDown, "remove-while-down", "the removal of a live node is requested while another one is down"),
    (FaultKind::ChangedSetting, "changed-setting", "a node that keeps completed runs for only 1 s becomes the leader"),
    (FaultKind::InterruptedBatch, "interrupted-batch", "`holdfast batch` is killed halfway, and repeated with the same id"),
    (FaultKind::MixedCluster, "mixed-cluster", "nodes return to the last release and back, one at a time"),
    (FaultKind::MixedWorkers, "mixed-workers", "workers of the release and of the current version serve the same runs, and are killed in turn"),
    (FaultKind::RolledBackWorker, "rolled-back-worker", "one more worker has older code, which cannot continue the open runs"),
    (FaultKind::UnsharedFolder, "unshared-folder", "backups are to go to a folder that each node has for itself: that must be refused"),
    (FaultKind::WrongPayload, "wrong-payload", "inputs, signals and answers of the wrong type, followed by correct ones"),
    (FaultKind::Restore, "restore", "all nodes are lost: another cluster is restored from a backup that was made under load"),
    (FaultKind::Deploy, "deploy", "open runs move between two versions of their workflow, one of them changed, and restart from a step later"),
    (FaultKind::Schedule, "schedule", "a schedule starts a run every second, and is deleted later"),
];

/// The faults of the name `chaos`: they work together on every machine.
const CHAOS: &[FaultKind] = &[
    FaultKind::KillLeader,
    FaultKind::Kill,
    FaultKind::KillWorker,
    FaultKind::Pause,
    FaultKind::PauseWorker,
    FaultKind::Partition,
    FaultKind::OneWay,
    FaultKind::Flap,
    FaultKind::Reset,
    FaultKind::Transfer,
];

impl FaultKind {
    /// The kind of network that this fault needs, or `None` if it works with both.
    pub fn required_network(self) -> Option<NetworkKind> {
        match self {
            Self::Truncate => Some(NetworkKind::Proxy),
            Self::Loss | Self::Duplicate | Self::HalfOpen | Self::Vanish => {
                Some(NetworkKind::Namespaces)
            }
            // For each connection a proxy looks up the caller, which is too slow for hundreds at once.
            Self::Herd => Some(NetworkKind::Namespaces),
            _ => None,
        }
    }

    /// Whether both faults can occur in the same run, which has only one kind of network.
    pub fn is_compatible_with(self, other: Self) -> bool {
        // An earlier release may react differently to other faults.
        let suits_release = |kind: Self| kind == Self::MixedCluster || CHAOS.contains(&kind);
        let has_released_nodes = [self, other].contains(&Self::MixedCluster);
        if has_released_nodes && !(suits_release(self) && suits_release(other)) {
            return false;
        }
        match (self.required_network(), other.required_network()) {
            (Some(one), Some(other)) => one == other,
            _ => true,
        }
    }

    /// Whether it affects links, and works with both kinds of network.
    pub fn is_link_fault(self) -> bool {
        matches!(
            self,
            Self::Partition
                | Self::OneWay
                | Self::Deaf
                | Self::Ring
                | Self::Flap
                | Self::CutClients
                | Self::CutWorkers
                | Self::SlowNet
                | Self::Reset
        )
    }

    /// Whether the bank can have it. Its restores need the same members with the same settings all the time.
    pub fn suits_bank(self) -> bool {
        let is_kill = matches!(self, Self::KillQuick | Self::KillAll | Self::Majority);
        is_kill || CHAOS.contains(&self) || self.is_link_fault() || self.needs_hosts()
    }

    /// Whether packets get lost on their way, if the network has real packets.
    pub fn drops_packets(self) -> bool {
        let is_lossy = matches!(self, Self::Loss | Self::HalfOpen | Self::Vanish);
        is_lossy || (self.is_link_fault() && self != Self::Reset)
    }

    /// Whether it needs the workflows of the harness, which a user's workers do not have.
    fn needs_own_workers(self) -> bool {
        matches!(
            self,
            Self::Herd
                | Self::Flood
                | Self::Overload
                | Self::InterruptedBatch
                | Self::RolledBackWorker
                | Self::WrongPayload
                | Self::Deploy
                | Self::Schedule
        )
    }

    /// Whether it needs workers with a host, which those of the harness are not.
    pub fn needs_hosts(self) -> bool {
        matches!(self, Self::KillHost | Self::KillGuest)
    }

    pub fn name(self) -> &'static str {
        let entry = FAULTS.iter().find(|(kind, _, _)| *kind == self);
        entry.map_or("", |(_, name, _)| name)
    }

    /// What this machine lacks for the fault, or `None`.
    pub fn missing_requirement(self) -> Option<&'static str> {
        match self {
            Self::DiskFull if !rustix::process::geteuid().is_root() => {
                Some("needs root, to mount a small file system")
            }
            Self::FsyncError
            | Self::SlowDisk
            | Self::HangingDisk
            | Self::HangingState
            | Self::HangingApi
            | Self::HangingStderr
                if !disk::has_strace() =>
            {
                Some("needs strace")
            }
            _ if (self.is_link_fault() || self == Self::Truncate)
                && !Path::new("/proc/net/tcp").exists() =>
            {
                Some("needs /proc, to identify connections")
            }
            Self::Throttle | Self::Overload if !Path::new("/proc/self/stat").exists() => {
                Some("needs /proc, to measure processor time")
            }
            Self::Cpu => cgroup::missing_for_cpu(),
            Self::Oom => cgroup::missing_for_memory(),
            Self::MixedCluster | Self::MixedWorkers => released::missing_requirement(),
            _ if self.required_network() == Some(NetworkKind::Namespaces) => {
                missing_for_namespaces()
            }
            _ => None,
        }
    }

    /// What this test run lacks for the fault, or `None`.
    fn missing_in(self, testbed: &Testbed) -> Option<&'static str> {
        match self.required_network() {
            Some(network) if network != testbed.network.kind() => Some(match network {
                NetworkKind::Proxy => "needs --net proxy",
                NetworkKind::Namespaces => "needs --net netns",
            }),
            _ if matches!(self, Self::Failpoint | Self::Clocks)
                && testbed.failpoints.is_empty() =>
            {
                Some("needs a binary with feature chaos")
            }
            _ if self.needs_own_workers() && testbed.options.user_workflow.is_some() => {
                Some("not possible with --worker-cmd")
            }
            _ if self.needs_hosts() && testbed.options.worker_command.is_none() => {
                Some("needs --worker-cmd with a worker in another language")
            }
            _ if self == Self::MixedCluster => mixed_cluster::missing_in(testbed),
            _ => self.missing_requirement(),
        }
    }

    /// Reads names of faults, `none`, `chaos` and `all`, separated by commas.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, String> {
        let mut kinds: Vec<Self> = Vec::new();
        let names = text.split(',').map(str::trim);
        for name in names.filter(|name| !name.is_empty()) {
            let mut named = match name {
                "none" => vec![],
                "chaos" => CHAOS.to_vec(),
                "all" => FAULTS.iter().map(|(kind, _, _)| *kind).collect(),
                name => vec![name.parse()?],
            };
            named.retain(|kind| !kinds.contains(kind));
            kinds.extend(named);
        }
        Ok(kinds)
    }
}

impl FromStr for FaultKind {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let entry = FAULTS.iter().find(|(_, name, _)| *name == text);
        entry
            .map(|(kind, _, _)| *kind)
            .ok_or_else(|| format!("unknown fault {text}; see `jepsen list`"))
    }
}

/// The time from the start of the fault phase to the first fault of a kind: at most one interval. The healthy time
/// before faults is over by then.
fn time_to_first_fault(dice: &mut Dice, interval: Duration) -> Duration {
    let percent = u32::try_from(dice.between(0, 100)).unwrap_or(50);
    interval * percent / 100
}

/// The time from one fault to the next of the same kind: 50 to 150 % of the interval.
fn time_to_next_fault(dice: &mut Dice, interval: Duration) -> Duration {
    let percent = u32::try_from(dice.between(50, 150)).unwrap_or(100);
    interval * percent / 100
}

/// The faults of a test run, while they are active.
pub struct RunningFaults {
    faults: JoinSet<()>,
    watch: JoinSet<()>,
    /// The kinds that are possible in this test run.
    kinds: Vec<FaultKind>,
    turns: Arc<Turns>,
}

/// Decides which kinds of faults may still strike.
struct Turns {
    testbed: Arc<Testbed>,
    is_overtime: AtomicBool,
}

impl Turns {
    fn allows(&self, kind: FaultKind) -> bool {
        let is_overtime = self.is_overtime.load(Ordering::Relaxed);
        self.testbed.is_fault_phase() && (!is_overtime || self.testbed.lacks_fault(kind.name()))
    }
}

impl RunningFaults {
    /// Waits until each kind has occurred as often as the test run requires. A fault is skipped while others keep the
    /// nodes busy, so from now on only the missing kinds strike.
    pub async fn wait_for_required(&self) {
        self.turns.is_overtime.store(true, Ordering::Relaxed);
        let lacks_any = || self.kinds.iter().any(|kind| self.turns.allows(*kind));
        if lacks_any() {
            let testbed = &self.turns.testbed;
            testbed.log("the faults continue until the required ones have occurred");
        }
        while lacks_any() {
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    }

    /// Waits until every fault has repaired what it broke. The nodes are watched until then.
    pub async fn wait_for_end(mut self) {
        while self.faults.join_next().await.is_some() {}
        self.watch.shutdown().await;
    }
}

/// Starts all faults of the test run. `clients` records the calls that some faults make themselves.
pub fn start(testbed: &Arc<Testbed>, clients: &Arc<Clients>, dice: &Dice) -> RunningFaults {
    let mut kinds = Vec::new();
    for &kind in &testbed.options.faults {
        if let Some(requirement) = kind.missing_in(testbed) {
            let fault = testbed.injection(kind.name());
            fault.record(&[], FaultStatus::Skipped, requirement);
        } else {
            kinds.push((kind, dice.stream(kind.name())));
        }
    }
    let possible = kinds.iter().map(|(kind, _)| *kind).collect();
    let turns = Arc::new(Turns {
        testbed: Arc::clone(testbed),
        is_overtime: AtomicBool::new(false),
    });
    let mut faults = JoinSet::new();
    match testbed.options.fault_schedule {
        FaultSchedule::Overlapping => {
            for (kind, dice) in kinds {
                let (turns, clients) = (Arc::clone(&turns), Arc::clone(clients));
                faults.spawn(inject_at_random_times(kind, turns, clients, dice));
            }
        }
        FaultSchedule::Sparse => {
            let (turns, clients) = (Arc::clone(&turns), Arc::clone(clients));
            faults.spawn(sparse::inject_in_turn(kinds, turns, clients));
        }
    }
    let mut watch = JoinSet::new();
    watch.spawn(watch_nodes(Arc::clone(testbed)));
    RunningFaults {
        faults,
        watch,
        kinds: possible,
        turns,
    }
}

async fn inject_at_random_times(
    kind: FaultKind,
    turns: Arc<Turns>,
    clients: Arc<Clients>,
    mut dice: Dice,
) {
    let testbed = &turns.testbed;
    let interval = testbed.options.fault_interval;
    let mut pause = time_to_first_fault(&mut dice, interval);
    loop {
        testbed.sleep_in_fault_phase(pause).await;
        if !turns.allows(kind) {
            return;
        }
        inject(kind, testbed, &clients, &mut dice).await;
        pause = time_to_next_fault(&mut dice, interval);
    }
}

/// Injects one fault, and returns when it is repaired.
async fn inject(kind: FaultKind, testbed: &Arc<Testbed>, clients: &Arc<Clients>, dice: &mut Dice) {
    let fault = &testbed.injection(kind.name());
    match kind {
        FaultKind::KillLeader => process::kill_leader(testbed, fault, dice).await,
        FaultKind::KillQuick => process::kill_leader_briefly(testbed, fault, dice).await,
        FaultKind::Kill => process::kill_follower(testbed, fault, dice).await,
        FaultKind::KillAll => process::kill_all(testbed, fault, dice).await,
        FaultKind::Majority => process::kill_majority(testbed, fault, dice).await,
        FaultKind::KillWorker => process::kill_worker(testbed, fault, dice).await,
        FaultKind::KillHost => kill_random_half(testbed, fault, dice, Half::Host).await,
        FaultKind::KillGuest => kill_random_half(testbed, fault, dice, Half::Guest).await,
        FaultKind::Stop => process::restart_in_turn(testbed, fault).await,
        FaultKind::Storm => process::storm(testbed, fault, dice).await,
        FaultKind::Herd => herd::kill_leader_of_herd(testbed, fault, dice).await,
        FaultKind::Pause => process::pause_node(testbed, fault, dice).await,
        FaultKind::PauseWorker => process::pause_worker(testbed, fault, dice).await,
        FaultKind::Clock if !testbed.failpoints.is_empty() && dice.chance(60) => {
            failpoints::change_clock(testbed, fault, dice).await;
        }
        FaultKind::Clock => process::restart_with_clock_ahead(testbed, fault, dice).await,
        FaultKind::Clocks => failpoints::set_most_clocks_ahead(testbed, fault, dice).await,
        FaultKind::Failpoint => failpoints::kill_at_failpoint(testbed, fault, dice).await,
        FaultKind::Partition => cut_off(testbed, fault, dice, Direction::Both).await,
        FaultKind::OneWay => cut_off(testbed, fault, dice, Direction::Outgoing).await,
        FaultKind::Deaf => cut_off(testbed, fault, dice, Direction::Incoming).await,
        FaultKind::Ring => network::ring(testbed, fault, dice).await,
        FaultKind::Flap => network::flap(testbed, fault, dice).await,
        FaultKind::CutClients => network::cut_clients(testbed, fault, dice).await,
        FaultKind::CutWorkers => network::cut_workers(testbed, fault, dice).await,
        FaultKind::SlowNet => network::slow_down(testbed, fault, dice).await,
        FaultKind::Reset => network::reset_connections(testbed, fault, dice).await,
        FaultKind::Truncate => network::truncate(testbed, fault, dice).await,
        FaultKind::Loss => packets::lose(testbed, fault, dice).await,
        FaultKind::Duplicate => packets::duplicate(testbed, fault, dice).await,
        FaultKind::HalfOpen => packets::half_open(testbed, fault, dice).await,
        FaultKind::Vanish => packets::vanish(testbed, fault, dice).await,
        FaultKind::Membership => membership::change(testbed, fault, dice).await,
        FaultKind::Transfer => membership::transfer_leadership(testbed, fault, dice).await,
        FaultKind::Wipe => membership::wipe(testbed, fault, dice).await,
        FaultKind::Bitrot => membership::damage_files(testbed, fault, dice).await,
        FaultKind::Cpu => cgroup::limit_cpu(testbed, fault, dice).await,
        FaultKind::Throttle => throttle::throttle(testbed, fault, dice).await,
        FaultKind::Flood => flood::flood(testbed, fault, clients).await,
        FaultKind::Overload => flood::overload(testbed, fault, clients).await,
        FaultKind::Oom => cgroup::limit_memory(testbed, fault, dice).await,
        FaultKind::DiskFull => disk::fill(testbed, fault, dice).await,
        FaultKind::FsyncError => disk::fail_sync(testbed, fault, dice).await,
        FaultKind::SlowDisk => disk::slow_down(testbed, fault, dice).await,
        FaultKind::HangingDisk => hang(testbed, fault, dice, Hindrance::HangingDisk).await,
        FaultKind::HangingState => hang(testbed, fault, dice, Hindrance::HangingState).await,
        FaultKind::HangingApi => hang(testbed, fault, dice, Hindrance::HangingApi).await,
        FaultKind::HangingStderr => hang(testbed, fault, dice, Hindrance::HangingStderr).await,
        FaultKind::RestoredCopy => operator::restore_copy(testbed, fault, dice).await,
        FaultKind::NeedlessRecovery => operator::recover_needlessly(testbed, fault, dice).await,
        FaultKind::RemoveWhileDown => remove_while_down(testbed, fault, clients, dice).await,
        FaultKind::ChangedSetting => operator::change_setting(testbed, fault, dice).await,
        FaultKind::InterruptedBatch => interrupt(testbed, fault, clients, dice).await,
        FaultKind::MixedCluster => mixed_cluster::return_to_release(testbed, fault, dice).await,
        FaultKind::MixedWorkers => mixed_workers::serve_together(testbed, fault, clients).await,
        FaultKind::RolledBackWorker => connect_old_worker(testbed, fault, clients, dice).await,
        FaultKind::UnsharedFolder => operator::back_up_to_own_folders(testbed, fault).await,
        FaultKind::WrongPayload => wrong_payload::send(testbed, fault, clients).await,
        FaultKind::Restore => restore::drill(testbed, fault).await,
        FaultKind::Deploy => deploys::move_runs(testbed, fault, clients).await,
        FaultKind::Schedule => schedules::run_every_second(testbed, fault, clients).await,
    }
}

/// Reports nodes that end although no fault makes them end, and starts them again so that the test run can continue.
async fn watch_nodes(testbed: Arc<Testbed>) {
    loop {
        tokio::time::sleep(WATCH_INTERVAL).await;
        for member in testbed.members() {
            if member.may_exit.load(Ordering::Acquire) || !member.process.exited_unexpectedly() {
                continue;
            }
            let log = member.process.log_tail(6);
            let crash = testbed.injection("crash");
            crash.record(&[&member.name], FaultStatus::Indeterminate, &log);
            testbed.report_violation(&format!("{} ended by itself:\n{log}", member.name));
            if let Err(cause) = testbed.restart_member(&member).await {
                crash.record(&[&member.name], FaultStatus::Unrepaired, &cause.to_string());
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_its_own_name_and_a_description() {
        let names: std::collections::BTreeSet<&str> =
            FAULTS.iter().map(|(_, name, _)| *name).collect();
        assert_eq!(names.len(), FAULTS.len());
        for (kind, name, description) in FAULTS {
            assert_eq!(kind.name(), *name);
            assert_eq!(name.parse::<FaultKind>().unwrap(), *kind);
            assert!(!description.is_empty());
        }
    }

    #[test]
    fn a_list_contains_each_kind_once_and_refuses_unknown_names() {
        let parse = FaultKind::parse_list;
        assert_eq!(parse("none").unwrap(), []);
        let expected = [FaultKind::Pause, FaultKind::Kill];
        assert_eq!(parse("pause,kill,pause").unwrap(), expected);
        assert_eq!(parse("all").unwrap().len(), FAULTS.len());
        assert_eq!(parse("chaos,kill-leader").unwrap().len(), CHAOS.len());
        assert!(parse("kil").unwrap_err().contains("kil;"));
    }

    #[test]
    fn an_earlier_release_meets_only_faults_that_every_release_survives() {
        let mixed = FaultKind::MixedCluster;
        assert!(mixed.is_compatible_with(FaultKind::KillLeader));
        assert!(!mixed.is_compatible_with(FaultKind::Wipe));
        assert!(!FaultKind::Wipe.is_compatible_with(mixed));
    }

    #[test]
    fn the_same_seed_gives_the_same_times_within_their_bounds() {
        let interval = Duration::from_secs(10);
        let times = |seed| {
            let mut dice = Dice::new(seed).stream("kill-leader");
            let times = (0..50).map(|_| time_to_next_fault(&mut dice, interval));
            times.collect::<Vec<_>>()
        };
        assert_eq!(times(42), times(42));
        assert_ne!(times(42), times(43));
        let bounds = Duration::from_secs(5)..=Duration::from_secs(15);
        assert!(times(42).iter().all(|time| bounds.contains(time)));
        assert!(times(42).iter().any(|time| *time < interval));
        assert!(times(42).iter().any(|time| *time > interval));
        let mut dice = Dice::new(42);
        assert!((0..50).all(|_| time_to_first_fault(&mut dice, interval) <= interval));
    }
}
