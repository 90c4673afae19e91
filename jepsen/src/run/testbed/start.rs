//! Starts the processes of a testbed, and forms the cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};
use std::time::Instant;

use holdfast::wire as v1;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use super::{POLL_INTERVAL, START_TIMEOUT, SetupError, Testbed, system_error};
use crate::load::WorkerConfig;
use crate::nemesis::first_program;
use crate::network::Network;
use crate::proxy::KnownProcesses;
use crate::records::{EFFECTS, NEMESIS};
use crate::run::children::ChildRole;
use crate::run::injection::FaultLog;
use crate::run::member::{Member, MemberSpec, failpoints_of, supports_tap};
use crate::run::options::{Options, ProgressFn};
use crate::run::served::wait_until_served;
use crate::sink::SinkMode;
use crate::store::RunStore;
use holdfast_local::cluster::{Process, ProcessSpec, free_port};

impl Testbed {
    /// Starts all processes, forms the cluster, and waits until workers serve it. After an error everything is stopped
    /// again.
    pub async fn set_up(options: Options, store: RunStore) -> Result<Arc<Self>, SetupError> {
        let testbed = Arc::new(Self::with_sink(options, store)?);
        if let Err(cause) = testbed.start_cluster().await {
            testbed.tear_down().await;
            return Err(cause);
        }
        Ok(testbed)
    }

    /// A testbed in which only the sink is running.
    fn with_sink(options: Options, store: RunStore) -> Result<Self, SetupError> {
        let all_nodes: Arc<RwLock<Vec<Arc<Member>>>> = Arc::default();
        let workers: Arc<RwLock<Vec<Arc<Process>>>> = Arc::default();
        let network = if options.has_sites {
            Network::with_sites()
        } else {
            Network::create(options.network, known_processes(&all_nodes, &workers))
        };
        let network = network.map_err(system_error("the network cannot be created"))?;
        let port = free_port().map_err(system_error("there is no free port for the sink"))?;
        let sink_address = SocketAddr::new(network.harness_address(), port);
        let role = ChildRole::Sink {
            mode: options.sink,
            file: store.path(EFFECTS),
            address: sink_address,
        };
        let sink = options.child.spec("sink", store.path("sink.log"), &role);
        let fault_log = store
            .json_lines(NEMESIS)
            .map_err(system_error("nemesis.jsonl cannot be opened"))?;
        let on_progress = with_elapsed_time(Arc::clone(&options.on_progress));
        Ok(Self {
            has_tap: supports_tap(&options),
            failpoints: failpoints_of(&options),
            network,
            violations: Mutex::default(),
            stalls: Mutex::default(),
            starvation: Mutex::default(),
            worker_exits: AtomicU32::new(0),
            members: Arc::default(),
            workers,
            all_nodes,
            sink: Process::start(sink)?,
            sink_address,
            fault_log: FaultLog::new(fault_log, Arc::clone(&on_progress)),
            on_progress,
            next_id: AtomicU16::new(1),
            reserved: Mutex::default(),
            fault_phase_over: watch::Sender::new(false),
            options,
            store,
        })
    }

    async fn start_cluster(&self) -> Result<(), SetupError> {
        for _ in 0..self.options.nodes {
            let member = self.start_member()?;
            self.members.write().push(member);
        }
        for member in self.members() {
            self.wait_until_ok(&member, "/livez", START_TIMEOUT).await?;
        }
        self.form_cluster().await?;
        crate::nemesis::keep_leaders(self).await;
        for number in 1..=self.options.workers {
            self.add_worker(
                &format!("w{number}"),
                self.options.worker_command.as_deref(),
            )?;
        }
        wait_until_served(self).await
    }

    /// Starts a worker with this shell command, or else the harness's own.
    pub(crate) fn add_worker(&self, name: &str, command: Option<&str>) -> Result<(), SetupError> {
        let spec = self.worker_spec(name, command)?;
        // A proxy that wants to know who connects waits for this lock.
        let mut workers = self.workers.write();
        workers.push(Arc::new(Process::start(spec)?));
        Ok(())
    }

    /// Starts a node under a new id. It does not belong to the cluster yet.
    pub fn start_member(&self) -> Result<Arc<Member>, SetupError> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let program = first_program(self, id);
        let spec = MemberSpec {
            id,
            program: &program,
            options: &self.options,
            store: &self.store,
            has_tap: self.has_tap,
            has_failpoints: !self.failpoints.is_empty(),
        };
        let node = Arc::new(Member::start(spec, &self.network)?);
        self.all_nodes.write().push(Arc::clone(&node));
        Ok(node)
    }

    /// Starts a process with many workers. The caller has to stop it.
    pub fn start_herd(&self, name: &str, workers: u16) -> Result<Process, SetupError> {
        let config = self.worker_config(name);
        self.start_child(name, &ChildRole::Herd { config, workers })
    }

    /// Starts one more worker, with the code from before a change. The caller has to stop it.
    pub fn start_rolled_back_worker(&self, name: &str) -> Result<Process, SetupError> {
        let config = WorkerConfig {
            is_rolled_back: true,
            ..self.worker_config(name)
        };
        self.start_child(name, &ChildRole::Worker(config))
    }

    fn start_child(&self, name: &str, role: &ChildRole) -> Result<Process, SetupError> {
        let space = self
            .network
            .add_process(name)
            .map_err(system_error("a process cannot be connected to the network"))?;
        let log = self.store.path(&format!("{name}.log"));
        let spec = self
            .options
            .child
            .spec(name, log, role)
            .network_namespace(space);
        Ok(Process::start(spec)?)
    }

    fn worker_config(&self, name: &str) -> WorkerConfig {
        WorkerConfig {
            folder: self.store.folder().to_owned(),
            name: name.to_string(),
            endpoints: self.members().iter().map(|member| member.api()).collect(),
            sink: self.sink_address,
            registers_fences: self.options.sink != SinkMode::Naive,
            slots: self.options.workload.worker_slots(),
            capacity: self.options.capacity,
            is_rolled_back: false,
        }
    }

    fn worker_spec(&self, name: &str, command: Option<&str>) -> Result<ProcessSpec, SetupError> {
        let space = self
            .network
            .add_process(name)
            .map_err(system_error("a worker cannot be connected to the network"))?;
        let log = self.store.path(&format!("{name}.log"));
        let config = self.worker_config(name);
        if let Some(command) = command {
            return Ok(ProcessSpec::new(name, "sh", log)
                .args(["-c", &format!("exec {command}")])
                .env("HOLDFAST_ENDPOINTS", config.endpoints.join(","))
                .env("JEPSEN_SINK", self.sink_address.to_string())
                .network_namespace(space));
        }
        let role = ChildRole::Worker(config);
        Ok(self
            .options
            .child
            .spec(name, log, &role)
            .network_namespace(space))
    }

    /// Forms the cluster, and waits until every partition has a leader.
    async fn form_cluster(&self) -> Result<(), SetupError> {
        let members = self.members();
        let request = v1::InitRequest {
            name: "jepsen".to_string(),
            partitions: self.options.partitions,
            members: members
                .iter()
                .map(|member| v1::InitMember {
                    peer: member.peer(),
                    ..Default::default()
                })
                .collect(),
            abandon: false,
        };
        let mut cluster = members[0].client.cluster();
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            match tokio::time::timeout(START_TIMEOUT, cluster.init(request.clone())).await {
                Ok(Ok(_)) => break,
                Ok(Err(status)) if Instant::now() > deadline => {
                    let message = format!("the cluster was not formed: {}", status.message());
                    return Err(SetupError::NotReady(message));
                }
                Err(_) => {
                    let message = "the request to form the cluster was not answered".to_string();
                    return Err(SetupError::NotReady(message));
                }
                // The request can be repeated safely.
                Ok(Err(_)) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
        for group in 1..=self.options.partitions {
            while self.leader(group).await.is_none() {
                if Instant::now() > deadline {
                    let message = format!("group {group} has no leader");
                    return Err(SetupError::NotReady(message));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }
}

/// Puts the time since now in front of each progress message.
fn with_elapsed_time(on_progress: ProgressFn) -> ProgressFn {
    let began = Instant::now();
    Arc::new(move |text| {
        let seconds = began.elapsed().as_secs_f64();
        on_progress(&format!("{seconds:6.1}s  {text}"));
    })
}

/// A function that lists the nodes and workers that are running.
fn known_processes(
    nodes: &Arc<RwLock<Vec<Arc<Member>>>>,
    workers: &Arc<RwLock<Vec<Arc<Process>>>>,
) -> KnownProcesses {
    let (nodes, workers) = (Arc::clone(nodes), Arc::clone(workers));
    Arc::new(move || {
        let nodes = nodes.read().clone().into_iter();
        let nodes = nodes.filter_map(|n| Some((n.name.clone(), n.process.pid()?)));
        let workers = workers.read().clone().into_iter();
        let workers = workers.filter_map(|w| Some((w.name().to_string(), w.pid()?)));
        nodes.chain(workers).collect()
    })
}
