//! Starts a node, and connects its parts.

mod admin_port;
mod alone;
mod api_server;
mod client_certificates;
mod cluster_settings;
mod connections;
mod console;
mod earlier_term;
mod folder_claim;
mod health;
mod kept_settings;
mod leadership_log;
mod listeners;
mod shutdown;
mod slow_nodes;
mod spread_leaders;
mod start_log;
mod system;
mod systemd;
pub(crate) mod tls;

use std::{
    io,
    net::{SocketAddr, TcpListener as StdListener},
    path::PathBuf,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, Runtime},
    sync::watch,
    task::JoinSet,
};

use holdfast_proto::tls::{NodeTls, TlsError};
use holdfast_raft::{Clock, Environment, Groups, OpenError};
use holdfast_scheduler::{
    ids::{Name, NodeId},
    leader::LeaseTimes,
};

use self::{
    api_server::Encryption,
    connections::{Limits, OpenConnections},
    health::Health,
    listeners::{Addresses, Listeners},
    shutdown::THREADS_END_MAX,
};
use crate::{
    api::{
        Api,
        access::{Access, keyring::Keyring, last_uses},
        cluster::{
            advertised,
            diagnose::Diagnostics,
            membership_check::{self, MembershipCheck},
            sites,
        },
        forward::Forwarder,
        http::Http,
        memory::WorkerMemory,
        probe, relay,
        scans::Scans,
        sign_in,
        wait_permits::WaitingCalls,
    },
    backup::{jobs::Backups, schedule},
    diagnostics::{logs, spans},
    events::Events,
    leader::{ApiPulse, NodeContext},
    machine::{Engine, tap::Tap},
    metrics::{counters, durations, recorder},
    partitions::{
        Partitions,
        groups::{GroupHandles, follow_groups},
    },
    settings::{STOP_MARGIN_ABOVE_LEASE, Settings, at_start, cluster},
    storage::{
        disk::{self, Disk},
        release::{self, NewerData},
    },
    time::{
        clock::{SystemClock, SystemEntropy},
        clock_rate,
    },
};

pub use folder_claim::FolderClaim;
pub use kept_settings::keep_settings;

/// The log explains a start that takes longer than this.
const SLOW_START: Duration = Duration::from_secs(1);

/// Why a node cannot start or serve. Most texts include a remedy.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error("{what} cannot listen on {address}: {cause}; {remedy}")]
    Listen {
        what: &'static str,
        address: SocketAddr,
        remedy: String,
        #[source]
        cause: io::Error,
    },
    #[error("the data folder {} cannot be written: {cause}; give --data a folder that this user may write", path.display())]
    Folder {
        path: PathBuf,
        #[source]
        cause: io::Error,
    },
    #[error("the data folder {} would be among the backups in {}, and prevent further backups; give --data another folder", path.display(), backups.display())]
    AmongBackups { path: PathBuf, backups: PathBuf },
    #[error("the tap {} cannot be written: {cause}", path.display())]
    Tap {
        path: PathBuf,
        #[source]
        cause: io::Error,
    },
    #[error("{} is in use by another process; stop it first", path.display())]
    InUse { path: PathBuf },
    #[error("the address of the node cannot be written to {}: {cause}", path.display())]
    Announcement {
        path: PathBuf,
        #[source]
        cause: io::Error,
    },
    /// A node without other members cannot form its cluster, or store its addresses.
    #[error("{0}")]
    Alone(String),
    /// A folder cannot keep its settings.
    #[error("{0}")]
    NotKept(String),
    #[error(transparent)]
    NewerData(#[from] NewerData),
    #[error(
        "a restore into {} was interrupted; repeat `holdfast restore`, or delete everything in this folder to start a new node", path.display()
    )]
    InterruptedRestore { path: PathBuf },
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Logs(#[from] logs::LogError),
    /// The operating system refused something, such as a new thread.
    #[error("{what}: {cause}")]
    System {
        what: &'static str,
        #[source]
        cause: io::Error,
    },
}

/// Serves until SIGTERM or SIGINT arrives. It blocks, and starts the async runtimes of the process.
pub fn run(settings: Settings) -> Result<(), ServeError> {
    logs::init_logs(&settings)?;
    let cores = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
    let api = runtime("holdfast-api", cores)?;
    let served = api.block_on(async {
        // The first process of a container ignores signals without a handler, so the handler comes before anything that
        // takes time.
        let is_starting = Arc::new(AtomicBool::new(true));
        let signal = tokio::spawn(system::shutdown_signal(Arc::clone(&is_starting)));
        let shutdown = async {
            // `serve` polls this future after the start.
            is_starting.store(false, Ordering::Relaxed);
            drop(signal.await); // It returns nothing.
        };
        serve(settings, shutdown).await
    });
    // Tasks that still use the databases have to end before the process does, because its end destroys locks of their
    // library.
    api.shutdown_timeout(THREADS_END_MAX);
    served
}

fn runtime(name: &str, threads: usize) -> Result<Runtime, ServeError> {
    Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name(name)
        .enable_all()
        .build()
        .map_err(|cause| ServeError::System {
            what: "cannot start threads",
            cause,
        })
}

/// Serves until `shutdown` completes.
pub async fn serve(
    settings: Settings,
    shutdown: impl Future<Output = ()> + Send,
) -> Result<(), ServeError> {
    let mut claim = FolderClaim::if_endpoint(&settings.data).await?;
    let node = Node::start(settings.clone()).await?;
    // A node that cannot start leaves the folder to the programs that use it.
    if let Err(cause) = kept_settings::mark_as_regular(&settings) {
        tracing::error!("{cause}");
    }
    if let Some(claim) = &mut claim {
        node.keep_touching_mark(settings.data.clone());
        // The node serves in any case, so that an operator can use it to set the addresses.
        if let Err(cause) = node.store_own_addresses().await {
            tracing::error!(
                "{cause}; set them with `holdfast cluster set-address` before you add nodes"
            );
        }
        if let Err(cause) = node.share_retention(&settings.data).await {
            tracing::error!("{cause}");
        }
        if let Err(cause) = claim.announce(&node) {
            tracing::error!("{cause}");
        }
    }
    let (id, api) = (node.node_id(), node.api());
    systemd::notify(&format!(
        "READY=1\nSTATUS=Node {id} serves clients on {api}"
    ));
    shutdown.await;
    tracing::info!(node = id, "shutting down");
    systemd::notify("STOPPING=1\nSTATUS=Moving leadership to other nodes, and finishing calls");
    node.stop().await;
    if claim.is_some() {
        kept_settings::touch_mark(&settings.data);
    }
    Ok(())
}

pub struct Node {
    id: u64,
    addresses: Addresses,
    /// The address at which other nodes reach this one.
    advertised_peer: String,
    api: Arc<Api>,
    groups: Arc<Groups<Engine>>,
    partitions: Arc<Partitions>,
    /// The number of open connections to the API.
    connections: watch::Sender<usize>,
    /// The task that serves the API until the last call has ended.
    calls: Mutex<JoinSet<()>>,
    /// Stops all other tasks.
    stop: watch::Sender<bool>,
    tasks: Mutex<JoinSet<()>>,
    consensus: Option<Runtime>,
    /// Runs the leader tasks, which renew leases however many calls wait for the threads of the API.
    leaders: Option<Runtime>,
    /// Serves the admin port, which has to answer while the threads of the API wait for the disk.
    admin: Option<Runtime>,
}

/// Installs the recorder first, so that no metric is missed.
fn install_metrics() {
    drop(recorder::handle());
    metrics::counter!("holdfast_stale_fence_total").increment(0);
    metrics::counter!("holdfast_run_requests_total", "outcome" => "replied").increment(0);
    metrics::counter!("holdfast_stream_batches_total").increment(0);
    metrics::counter!("holdfast_stream_bytes_total").increment(0);
}

/// A few threads are faster than many. An entry passes through a dozen tasks, and each of them may have to wake an idle
/// thread.
fn consensus_threads() -> usize {
    let cores = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
    (cores / 2).clamp(1, 4)
}

fn connection_limits(settings: &Settings, connections_max: usize) -> Limits {
    Limits {
        connections_max,
        idle: Some(settings.listen.idle).filter(|idle| !idle.is_zero()),
        users: settings.listen.users,
    }
}

impl Node {
    /// Starts a node on the current runtime. Consensus and the leader tasks get runtimes of their own.
    pub async fn start(settings: Settings) -> Result<Self, ServeError> {
        install_metrics();
        let connections_max = system::raise_open_files();
        system::prepare_data(&settings.data)?;
        let settings = cluster_settings::apply(settings);
        let tap = open_tap(&settings)?;
        let (listeners, addresses) = Listeners::bind(&settings)?;
        let tls = tls::load(&settings, addresses.api, addresses.peer)?;
        let consensus = runtime("holdfast-consensus", consensus_threads())?;
        let clock = clock(&settings)?;
        let handles = GroupHandles::new(Arc::clone(&clock));
        let events = Arc::new(Events::default());
        let opening = Groups::open(
            raft_settings(&settings, addresses, tls.clone()),
            Environment {
                clock: Arc::clone(&clock),
                entropy: Arc::new(SystemEntropy),
            },
            handles.machines(Arc::clone(&events), tap),
            holdfast_raft::platform::listener(listeners.peer),
            consensus.handle().clone(),
        );
        let groups = match log_if_slow(opening).await {
            Ok(groups) => groups,
            Err(error) => {
                consensus.shutdown_background();
                return Err(error.into());
            }
        };
        let (stop, stopped) = watch::channel(false);
        let api = new_api(
            &settings,
            addresses,
            groups,
            events,
            tls.clone(),
            &clock,
            &stopped,
        );
        let mut node = Self {
            id: settings.node,
            addresses,
            advertised_peer: settings.peer_address(addresses.peer),
            groups: Arc::clone(&api.groups),
            partitions: Arc::clone(&api.partitions),
            api,
            connections: watch::Sender::default(),
            calls: Mutex::new(JoinSet::new()),
            stop,
            tasks: Mutex::new(JoinSet::new()),
            consensus: Some(consensus),
            leaders: None,
            admin: None,
        };
        node.follow_certificate(tls.as_ref(), &clock, &stopped);
        node.spawn_partitions(&settings, handles, &clock, &stopped)?;
        let limits = connection_limits(&settings, connections_max);
        node.spawn_api(&settings, listeners.api, limits, tls, &clock)?;
        node.spawn_admin(listeners.admin, limits.for_admin(), &stopped)?;
        node.spawn_background_tasks(&settings, &stopped);
        start_log::log_start(&settings, addresses.api, addresses.peer, addresses.admin);
        Ok(node)
    }

    fn spawn_partitions(
        &mut self,
        settings: &Settings,
        handles: GroupHandles,
        clock: &Arc<dyn Clock>,
        stopped: &watch::Receiver<bool>,
    ) -> Result<(), ServeError> {
        let api_pulse = self.spawn_api_pulse(clock, stopped);
        let context = Arc::new(self.context(settings, Arc::clone(clock), api_pulse));
        self.spawn(earlier_term::follow(
            Arc::clone(&context),
            Arc::clone(&self.partitions),
            settings.data.clone(),
            stopped.clone(),
        ));
        let following = follow_groups(
            Arc::clone(&self.groups),
            Arc::clone(&self.partitions),
            handles,
            context,
            stopped.clone(),
        );
        let leaders = runtime("holdfast-leader", consensus_threads())?;
        let leaders = self.leaders.insert(leaders).handle();
        self.tasks.lock().spawn_on(following, leaders);
        Ok(())
    }

    fn context(
        &self,
        settings: &Settings,
        clock: Arc<dyn Clock>,
        api_pulse: Arc<ApiPulse>,
    ) -> NodeContext {
        NodeContext {
            node: NodeId(settings.node),
            incarnation: Name::from_stored(&self.groups.this().incarnation.to_string()),
            boot: Name::from_stored(&uuid::Uuid::new_v4().to_string()),
            lease_times: LeaseTimes {
                term_ms: crate::time::clock::millis(settings.lease.term),
                election_lease_ms: crate::time::clock::millis(settings.profile.lease()),
            },
            earlier_term: earlier_term::read(&settings.data, &*clock),
            settings: cluster::announced_values(settings, self.addresses.api),
            clock,
            disk: Some(Arc::clone(&self.api.disk)),
            api_pulse: Some(api_pulse),
        }
    }

    fn spawn_api_pulse(
        &self,
        clock: &Arc<dyn Clock>,
        stopped: &watch::Receiver<bool>,
    ) -> Arc<ApiPulse> {
        let pulse = Arc::new(ApiPulse::default());
        let (beating, clock, mut stop) = (Arc::clone(&pulse), Arc::clone(clock), stopped.clone());
        self.spawn(async move {
            tokio::select! {
                () = beating.beat(&*clock) => {}
                () = crate::stop::stopped(&mut stop) => {}
            }
        });
        pulse
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.lock().spawn(task);
    }

    fn follow_certificate(
        &self,
        tls: Option<&Arc<NodeTls>>,
        clock: &Arc<dyn Clock>,
        stopped: &watch::Receiver<bool>,
    ) {
        if let Some(tls) = tls {
            let (tls, clock) = (Arc::clone(tls), Arc::clone(clock));
            self.spawn(tls::follow(tls, clock, stopped.clone()));
        }
    }

    fn spawn_api(
        &self,
        settings: &Settings,
        listener: StdListener,
        limits: Limits,
        tls: Option<Arc<NodeTls>>,
        clock: &Arc<dyn Clock>,
    ) -> Result<(), ServeError> {
        let listener = listeners::into_tokio(listener)?;
        let closing = self.api.closing.subscribe();
        let encryption = tls.zip(settings.tls.clone());
        let encryption = encryption.map(|(tls, settings)| Encryption {
            tls,
            settings: Arc::new(settings),
            clock: Arc::clone(clock),
        });
        let http = Http::new(
            Arc::clone(&self.api),
            settings.is_exposed(),
            closing.clone(),
        )
        .with_settings(settings);
        if settings.sign_in.is_some() {
            self.spawn(sign_in::warn_while_open(
                Arc::clone(&self.api),
                closing.clone(),
            ));
        }
        let (api, count) = (Arc::clone(&self.api), self.connections.clone());
        let serving = api_server::serve(api, http, listener, encryption, limits, count, closing);
        self.calls.lock().spawn(serving);
        Ok(())
    }

    /// Serves metrics and health checks.
    fn spawn_admin(
        &mut self,
        listener: StdListener,
        limits: Limits,
        stopped: &watch::Receiver<bool>,
    ) -> Result<(), ServeError> {
        let router = admin_port::router(Arc::new(Health::new(Arc::clone(&self.api))));
        let admin = self.admin.insert(runtime("holdfast-admin", 1)?).handle();
        let listener = {
            let _entered = admin.enter();
            listeners::into_tokio(listener)?
        };
        let (open, stop) = (OpenConnections::ignored(), stopped.clone());
        let serving = connections::serve(listener, None, router, limits, open, stop);
        self.tasks.lock().spawn_on(serving, admin);
        self.spawn(membership_check::run(
            Arc::clone(&self.api),
            self.advertised_peer.clone(),
            stopped.clone(),
        ));
        Ok(())
    }

    fn spawn_background_tasks(&self, settings: &Settings, stopped: &watch::Receiver<bool>) {
        self.spawn(cluster_settings::follow(
            Arc::clone(&self.partitions),
            settings.data.clone(),
            at_start::effective_values(settings),
            stopped.clone(),
        ));
        self.spawn(cluster_settings::follow_snapshot_rate(
            Arc::clone(&self.groups),
            Arc::clone(&self.partitions),
            settings.snapshot_rate,
            stopped.clone(),
        ));
        self.spawn(cluster_settings::follow_log_filter(
            Arc::clone(&self.partitions),
            settings.log.clone(),
            stopped.clone(),
        ));
        self.spawn(advertised::apply(
            Arc::clone(&self.api),
            settings.data.clone(),
            settings.advertise.api.clone().unwrap_or_default(),
            stopped.clone(),
        ));
        let keyring = Arc::clone(&self.api.access.keyring);
        self.spawn(keyring.follow(stopped.clone()));
        self.spawn(last_uses::store_regularly(
            Arc::clone(&self.api),
            stopped.clone(),
        ));
        self.spawn(leadership_log::follow(
            Arc::clone(&self.api),
            stopped.clone(),
        ));
        self.spawn(sites::follow(Arc::clone(&self.api), stopped.clone()));
        self.spawn(spread_leaders::follow(
            Arc::clone(&self.api),
            stopped.clone(),
        ));
        self.spawn(probe::follow(Arc::clone(&self.api), stopped.clone()));
        self.spawn(slow_nodes::log(Arc::clone(&self.api), stopped.clone()));
        self.spawn(relay::follow(Arc::clone(&self.api), stopped.clone()));
        self.spawn(clock_rate::follow(Arc::clone(&self.api), stopped.clone()));
        self.spawn(recorder::upkeep(stopped.clone()));
        self.spawn(counters::follow(
            Arc::clone(&self.partitions),
            Arc::clone(&self.api.events),
            stopped.clone(),
        ));
        self.spawn(durations::follow(
            Arc::clone(&self.partitions),
            Arc::clone(&self.api.events),
            stopped.clone(),
        ));
        self.spawn(spans::follow(
            Arc::clone(&self.partitions),
            Arc::clone(&self.api.events),
            stopped.clone(),
        ));
        self.spawn(schedule::follow(Arc::clone(&self.api), stopped.clone()));
        self.spawn(disk::watch(
            Arc::clone(&self.api.disk),
            Arc::clone(&self.groups),
            Arc::clone(&self.partitions),
            stopped.clone(),
        ));
    }

    /// Completes when no client has been connected for this time.
    pub async fn unused_for(&self, idle: Duration) {
        let mut count = self.connections.subscribe();
        loop {
            let is_used = *count.borrow_and_update() > 0;
            tokio::select! {
                _ = count.changed() => {}
                () = tokio::time::sleep(idle), if !is_used => return,
            }
        }
    }

    /// The address for clients and workers.
    pub fn api(&self) -> SocketAddr {
        self.addresses.api
    }

    /// The address for other nodes.
    pub fn peer(&self) -> SocketAddr {
        self.addresses.peer
    }

    /// The address of metrics and health checks.
    pub fn admin(&self) -> SocketAddr {
        self.addresses.admin
    }

    pub fn node_id(&self) -> u64 {
        self.id
    }

    /// The places of the calls that wait at this node. This is for tests.
    pub fn places(&self) -> &WaitingCalls {
        &self.api.places
    }
}

/// Creates what all services share. Backups end when `stopped` is set.
fn new_api(
    settings: &Settings,
    addresses: Addresses,
    groups: Arc<Groups<Engine>>,
    events: Arc<Events>,
    tls: Option<Arc<NodeTls>>,
    clock: &Arc<dyn Clock>,
    stopped: &watch::Receiver<bool>,
) -> Arc<Api> {
    let partitions = Arc::new(Partitions::default());
    let keyring = Arc::new(Keyring::new(
        Arc::clone(&partitions),
        Arc::clone(&groups),
        settings.recovery_key,
    ));
    Arc::new(Api {
        groups,
        forwarder: Forwarder::new(tls, Arc::clone(&keyring)),
        access: Arc::new(Access::new(keyring, Arc::clone(&partitions))),
        partitions,
        disk: Arc::new(Disk::new(&settings.data, settings.disk)),
        clock: Arc::clone(clock),
        clock_rate: Mutex::default(),
        settings: settings.clone(),
        lease: settings.lease,
        worker_memory: WorkerMemory::default(),
        places: WaitingCalls::new(system::connections_allowed()),
        scans: Scans::default(),
        stop_margin: settings.profile.lease() + STOP_MARGIN_ABOVE_LEASE,
        api_address: settings.api_address(addresses.api),
        events,
        diagnostics: Arc::new(Diagnostics::new(settings)),
        membership: MembershipCheck::default(),
        backups: Backups::new(settings, stopped.clone()),
        level_hold: release::LevelHold::in_folder(&settings.data),
        decoder: settings.decoder.clone(),
        is_demo: settings.demo,
        demo_show: settings.demo_show,
        closing: watch::Sender::new(false),
    })
}

/// Logs why the start takes time, if it does.
async fn log_if_slow<T>(opening: impl Future<Output = T>) -> T {
    let mut opening = pin!(opening);
    tokio::select! {
        opened = opening.as_mut() => return opened,
        () = tokio::time::sleep(SLOW_START) => {}
    }
    tracing::info!(
        "still starting; applying the log entries that were not in the state on disk when the node last stopped"
    );
    systemd::notify("STATUS=Applying the log entries that were not in the state on disk");
    opening.await
}

#[cfg(not(feature = "chaos"))]
#[expect(
    clippy::unnecessary_wraps,
    reason = "with the feature chaos it can fail"
)]
fn clock(settings: &Settings) -> Result<Arc<dyn Clock>, ServeError> {
    Ok(Arc::new(SystemClock::of_node(settings.clock)))
}

#[cfg(feature = "chaos")]
fn clock(settings: &Settings) -> Result<Arc<dyn Clock>, ServeError> {
    let real = Arc::new(SystemClock::of_node(settings.clock));
    crate::chaos::clock(real).map_err(|cause| ServeError::System {
        what: "cannot start a thread for the clock",
        cause,
    })
}

fn open_tap(settings: &Settings) -> Result<Option<Tap>, ServeError> {
    let Some(path) = &settings.chaos_tap else {
        return Ok(None);
    };
    Tap::open(path).map(Some).map_err(|cause| ServeError::Tap {
        path: path.clone(),
        cause,
    })
}

/// Checks the certificates that the settings name, without starting a node.
pub fn verify_certificates(settings: &Settings) -> Result<(), TlsError> {
    let listen = &settings.listen;
    tls::load(settings, listen.api, listen.peer).map(drop)
}

fn raft_settings(
    settings: &Settings,
    addresses: Addresses,
    tls: Option<Arc<NodeTls>>,
) -> holdfast_raft::Settings {
    holdfast_raft::Settings {
        node: holdfast_raft::NodeId(settings.node),
        folder: settings.data.clone(),
        profile: settings.profile,
        lease_term: settings.lease.term,
        takeover: settings.takeover,
        log_retention: settings.keep,
        sync: settings.sync,
        peer_address: settings.peer_address(addresses.peer),
        api_address: settings.api_address(addresses.api),
        cluster_name: settings.cluster_name.clone(),
        seeds: settings.seeds.clone(),
        tls,
        users: settings.listen.users,
        holds_level: release::LevelHold::in_folder(&settings.data).is_set(),
        reserves_log: true,
    }
}
