//! The course of the demo: starts the processes, submits orders, kills one process, and audits the effects.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use holdfast::{Client, ClientError, wire};
use holdfast_cli_lib::{
    local_cluster,
    output::{self, Exit, Failure},
    signals, words,
};
use holdfast_local::cluster::{Cluster, ClusterSpec, Process, ProcessSpec, free_port};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::net::TcpSocket;

use super::{
    Kill, Options,
    audit::Audit,
    observe::{self, metric},
    order,
    show::{self, Show},
};

/// The demo fails after this time, and explains the orders that have not ended.
const TIMEOUT: Duration = Duration::from_secs(120);
const READY_TIMEOUT: Duration = Duration::from_secs(20);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(20);
/// Long enough that steps are running when a process is killed.
const SHOP_LATENCY_MS: u64 = 60;
/// Time between a kill and the restart.
const DOWNTIME: Duration = Duration::from_secs(1);
/// With `--kill loop`, the longest downtime, and the longest pause before the next kill.
const LOOP_PAUSE_MS_MAX: u64 = 400;
/// Running steps that are waited for before a process is killed.
const RUNNING_MIN: usize = 5;
const SHOW_BACKLOG: u32 = 128;
const LEDGER: &str = "ledger.jsonl";

struct Scenario {
    started: Instant,
    folder: PathBuf,
    nodes: Cluster,
    worker: Process,
    _shop: Process,
    client: Client,
    orders: u32,
}

pub(crate) async fn run(options: Options) -> Result<(), Failure> {
    let folder = create_folder()?;
    let random_seed = || uuid::Uuid::new_v4().as_u64_pair().0;
    let seed = options.seed.unwrap_or_else(random_seed);
    let seed_text = if options.kill == Kill::Loop {
        format!("   seed {seed}")
    } else {
        String::new()
    };
    output::print(format!(
        "holdfast demo: {} nodes, 1 worker, {} orders      data and logs in {}{seed_text}",
        options.nodes,
        options.orders,
        folder.display()
    ));
    let show_port = (!options.exit).then(show::reserve_port).transpose()?;
    let show_address = show_port.as_ref().map(TcpSocket::local_addr).transpose()?;
    let playing = play(&options, seed, &folder, show_address);
    let played = tokio::time::timeout(TIMEOUT, playing).await;
    let timed_out = |_| Failure::error(format!("the demo did not end within {TIMEOUT:?}"));
    let scenario = match played.map_err(timed_out).flatten() {
        Ok(scenario) => scenario,
        Err(failure) => {
            output::eprint(format!("Data and logs are kept in {}", folder.display()));
            return Err(failure);
        }
    };
    if let Some(port) = show_port {
        let listener = port.listen(SHOW_BACKLOG)?;
        let ledger = folder.join(LEDGER);
        let show = Show::new(&scenario.nodes, &scenario.worker, &scenario.client, ledger);
        output::print(format!(
            "Cluster is still running. Kill the leader yourself in the console: {} · Ctrl-C to stop",
            scenario.console()
        ));
        tokio::select! {
            () = signals::interrupted() => {}
            failure = show.run(listener) => output::eprint(failure.message),
            failure = scenario.keep_running() => output::eprint(failure.message),
        }
    }
    if options.keep {
        scenario.stop().await;
    } else {
        drop(scenario); // kills all processes, because their data is not needed
        std::fs::remove_dir_all(&folder)?;
    }
    Ok(())
}

fn create_folder() -> Result<PathBuf, Failure> {
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache
        .or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cache")))
        .ok_or_else(|| Failure::error("neither XDG_CACHE_HOME nor HOME is set"))?;
    let name = uuid::Uuid::new_v4().simple().to_string();
    let folder = cache.join("holdfast").join(format!("demo-{}", &name[..6]));
    std::fs::create_dir_all(&folder)?;
    Ok(folder)
}

async fn play(
    options: &Options,
    seed: u64,
    folder: &Path,
    show: Option<SocketAddr>,
) -> Result<Scenario, Failure> {
    let scenario = Scenario::start(options, folder, show).await?;
    order::submit_all(&scenario.client, options.orders).await?;
    scenario.print(format!("{} orders submitted", options.orders));
    let approving = tokio::spawn(approve_all(scenario.client.clone(), options.orders));
    if options.kill == Kill::Loop {
        scenario
            .kill_until_ended(StdRng::seed_from_u64(seed))
            .await?;
    } else {
        scenario.wait_steps_running().await?;
        scenario.kill(options.kill).await?;
        scenario.wait_ended().await?;
    }
    approving.abort();
    observe::print_audit(&scenario.audit().await?)?;
    Ok(scenario)
}

async fn approve_all(client: Client, orders: u32) {
    for number in (1..=orders).filter(|number| *number != order::unapproved(orders)) {
        while let Err(error) = order::approve(&client, number, orders).await {
            if !matches!(error, ClientError::Unavailable(_) | ClientError::TimedOut) {
                output::eprint(format!("cannot approve order-{number}: {error}"));
                break;
            }
        }
        tokio::time::sleep(Duration::from_millis(40)).await;
    }
}

fn cannot_form(cause: impl std::fmt::Display) -> Failure {
    let message = format!("the cluster could not be formed: {cause}");
    Failure::new(Exit::NoCluster, message)
}

impl Scenario {
    /// Starts all processes, forms the cluster, and waits until the worker is connected.
    async fn start(
        options: &Options,
        folder: &Path,
        show: Option<SocketAddr>,
    ) -> Result<Self, Failure> {
        let started = Instant::now();
        let program = std::env::current_exe()?;
        let mut spec = ClusterSpec::new(&program, folder)
            .env("HOLDFAST_TESTING__DEMO", "true")
            .env("HOLDFAST_TLS__MODE", "off")
            .nodes(options.nodes)
            .port_base(options.port_base);
        if let Some(address) = show {
            spec = spec.env("HOLDFAST_TESTING__DEMO_SHOW", address.to_string());
        }
        let nodes = Cluster::start(spec).map_err(cannot_form)?;
        for busy in nodes.busy() {
            let first_port = nodes.ports(1).api;
            output::print(format!("        {busy}; using ports from {first_port} on"));
        }
        nodes.wait_live(READY_TIMEOUT).await.map_err(cannot_form)?;
        let client = Client::connect(&nodes.endpoints()).await?;
        let formed = local_cluster::form(&client, "demo", options.partitions, nodes.peers()).await;
        formed.map_err(cannot_form)?;
        let (shop, shop_address) = start_shop(&program, folder, options.orders)?;
        let worker = start_worker(&program, folder, &nodes.endpoints(), &shop_address)?;
        let scenario = Self {
            started,
            folder: folder.to_owned(),
            nodes,
            worker,
            _shop: shop,
            client,
            orders: options.orders,
        };
        let leader = scenario.leader().await?;
        scenario.print(format!(
            "n{} is leader (term {})       api {}",
            leader.node,
            leader.term,
            scenario.console()
        ));
        scenario.wait_worker().await?;
        Ok(scenario)
    }

    /// Prints a line with the time since the start.
    fn print(&self, text: impl std::fmt::Display) {
        let secs = self.started.elapsed().as_secs_f64();
        output::print(format!("{secs:5.1}s  {text}"));
    }

    /// The URL of the console, which is also that of the API.
    fn console(&self) -> String {
        format!("http://127.0.0.1:{}", self.nodes.ports(1).api)
    }

    fn admin(&self, node: u16) -> String {
        format!("127.0.0.1:{}", self.nodes.ports(node).admin)
    }

    async fn leader(&self) -> Result<wire::PartitionLeader, Failure> {
        let leader = local_cluster::wait_leader(&self.client).await;
        leader.ok_or_else(|| cannot_form("no leader within 10 s"))
    }

    /// Waits until the worker has registered the workflow in every partition.
    async fn wait_worker(&self) -> Result<(), Failure> {
        for _ in 0..500 {
            let request = wire::ListWorkflowsRequest {};
            let known = self.client.list_workflows(request).await;
            let topology = self.client.topology().await;
            let partitions = topology.map_or(1, |topology| topology.partitions);
            if known.is_ok_and(|known| known.workflows.len() >= partitions as usize) {
                return Ok(());
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        Err(Failure::error(format!(
            "the worker did not connect:\n{}",
            self.worker.log_tail(5)
        )))
    }

    async fn running_steps(&self) -> Result<usize, Failure> {
        Ok(observe::count_orders(&self.client).await?.running)
    }

    async fn wait_steps_running(&self) -> Result<(), Failure> {
        let orders = self.orders as usize;
        loop {
            let counts = observe::count_orders(&self.client).await?;
            let are_running = counts.running >= RUNNING_MIN.min(orders / 4);
            // With few orders there may never be that many steps at once.
            let is_almost_over = counts.completed + 3 >= orders;
            if (counts.completed > 0 && are_running) || is_almost_over {
                return Ok(());
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    async fn kill(&self, kill: Kill) -> Result<(), Failure> {
        let leader = self.leader().await?.node;
        let nodes = self.nodes.ids().count() as u64;
        match kill {
            Kill::None | Kill::Loop => Ok(()),
            Kill::Worker => self.kill_worker().await,
            Kill::Leader => self.kill_node(leader, "leader", DOWNTIME).await,
            Kill::Follower => {
                let follower = leader % nodes + 1;
                self.kill_node(follower, "follower", DOWNTIME).await
            }
        }
    }

    async fn kill_worker(&self) -> Result<(), Failure> {
        let steps = words::count(self.running_steps().await?, "step");
        let pid = self.worker.pid().unwrap_or_default();
        self.worker.kill9().map_err(Failure::error)?;
        self.print(format!("SIGKILL worker (pid {pid})   {steps} were running"));
        tokio::time::sleep(DOWNTIME).await;
        self.worker.restart().map_err(Failure::error)?;
        self.print("a new worker has started; it continues when the leases of the old one expire");
        Ok(())
    }

    /// Kills a node, waits until the others accept a write, and restarts it.
    async fn kill_node(&self, node: u64, role: &str, downtime: Duration) -> Result<(), Failure> {
        let node = u16::try_from(node).map_err(Failure::error)?;
        let steps = words::count(self.running_steps().await?, "step");
        let process = self.nodes.node(node);
        let pid = process.pid().unwrap_or_default();
        process.kill9().map_err(Failure::error)?;
        let killed = Instant::now();
        self.print(format!(
            "SIGKILL n{node} (pid {pid}, {role})   {steps} were running"
        ));
        self.wait_write_without(node, killed).await?;
        tokio::time::sleep(downtime).await;
        process.restart().map_err(Failure::error)?;
        self.wait_caught_up(node).await
    }

    /// Kills random nodes one after the other until all orders have ended.
    async fn kill_until_ended(&self, mut random: StdRng) -> Result<(), Failure> {
        let nodes = self.nodes.ids().count() as u64;
        let killing = async {
            loop {
                let node = random.random_range(1..=nodes);
                let downtime = random_pause(&mut random);
                if let Err(failure) = self.kill_node(node, "random", downtime).await {
                    return failure;
                }
                tokio::time::sleep(random_pause(&mut random)).await;
            }
        };
        tokio::select! {
            ended = self.wait_ended() => ended?,
            failure = killing => return Err(failure),
        }
        // The node killed last may not have been restarted yet.
        for node in self.nodes.ids().map(|id| self.nodes.node(id)) {
            if !node.is_running() {
                node.restart().map_err(Failure::error)?;
            }
        }
        let ready = self.nodes.wait_ready(READY_TIMEOUT).await;
        ready.map_err(Failure::error)
    }

    /// Measures how long it takes until the other nodes acknowledge a write.
    async fn wait_write_without(&self, node: u16, killed: Instant) -> Result<(), Failure> {
        let mut endpoints = self.nodes.endpoints();
        endpoints.remove(usize::from(node) - 1);
        let client = Client::connect(&endpoints).await?;
        let run = client.run(order::ORDER, &order::id(order::unapproved(self.orders)));
        loop {
            let probe = async {
                let probe = run.signal_json("probe", &serde_json::json!(true));
                probe.id("probe").await
            };
            let written = tokio::time::timeout(Duration::from_millis(200), probe).await;
            if matches!(written, Ok(Ok(()))) {
                break;
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        let outage = killed.elapsed().as_secs_f64();
        let topology = client.topology().await?;
        let leader = topology.leaders.first().cloned().unwrap_or_default();
        self.print(format!(
            "n{} is leader (term {})       no leader for {outage:.3} s",
            leader.node, leader.term
        ));
        Ok(())
    }

    async fn wait_caught_up(&self, node: u16) -> Result<(), Failure> {
        let started = Instant::now();
        let mut newest = 0;
        for other in self.nodes.ids().filter(|id| *id != node) {
            newest = newest.max(self.applied_index(other).await.unwrap_or_default());
        }
        loop {
            let applied = self.applied_index(node).await;
            if applied.is_some_and(|index| index >= newest) {
                break;
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        let secs = started.elapsed().as_secs_f64();
        self.print(format!(
            "n{node} is back                 caught up in {secs:.1} s"
        ));
        Ok(())
    }

    async fn applied_index(&self, node: u16) -> Option<u64> {
        let name = "holdfast_raft_applied_index";
        metric(&self.admin(node), name, "group=\"1\"").await
    }

    async fn wait_ended(&self) -> Result<(), Failure> {
        while !observe::have_ended(&self.client, self.orders).await? {
            if self.started.elapsed() > TIMEOUT.mul_f32(0.9) {
                observe::explain_open_orders(&self.client, self.orders).await;
                return Err(Failure::error("not all orders ended"));
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let shipped = self.orders - 2;
        self.print(format!(
            "{shipped} shipped · 1 rejected and refunded · 1 waiting for your approval:"
        ));
        let id = order::id(order::unapproved(self.orders));
        let approval = r#"'{"by":"you","approved":true}'"#;
        output::print(format!(
            "        holdfast run signal {id} approval {approval}"
        ));
        Ok(())
    }

    async fn audit(&self) -> Result<Audit, Failure> {
        let admins: Vec<String> = self.nodes.ids().map(|id| self.admin(id)).collect();
        let ledger = self.folder.join(LEDGER);
        observe::audit_orders(&self.client, self.orders, &ledger, &admins).await
    }

    /// Restarts nodes and the worker if they exit, for example because the show kills them. Returns if that fails.
    async fn keep_running(&self) -> Failure {
        loop {
            for id in self.nodes.ids() {
                let node = self.nodes.node(id);
                if !node.is_running() {
                    self.print(format!("n{id} has exited; restarting it"));
                    tokio::time::sleep(DOWNTIME).await;
                    if let Err(error) = node.restart() {
                        return Failure::error(error);
                    }
                }
            }
            if !self.worker.is_running() {
                self.print("the worker has exited; restarting it");
                if let Err(error) = self.worker.restart() {
                    return Failure::error(error);
                }
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    async fn stop(self) {
        if let Err(error) = self.worker.stop(STOP_TIMEOUT).await {
            output::eprint(error);
        }
        if let Err(error) = self.nodes.stop(STOP_TIMEOUT).await {
            output::eprint(error);
        }
    }
}

fn random_pause(random: &mut StdRng) -> Duration {
    Duration::from_millis(random.random_range(0..LOOP_PAUSE_MS_MAX))
}

/// Starts the shop, and returns its address.
fn start_shop(program: &Path, folder: &Path, orders: u32) -> Result<(Process, String), Failure> {
    let address = format!("127.0.0.1:{}", free_port()?);
    let ledger = folder.join(LEDGER).display().to_string();
    let latency = SHOP_LATENCY_MS.to_string();
    let throttled = order::id(order::throttled(orders));
    let args = [
        ["--listen", &address],
        ["--ledger", &ledger],
        ["--latency-ms", &latency],
        ["--throttle", &throttled],
    ];
    let shop = start_part("shop", program, folder, args.as_flattened())?;
    Ok((shop, address))
}

fn start_worker(
    program: &Path,
    folder: &Path,
    endpoints: &[String],
    shop: &str,
) -> Result<Process, Failure> {
    let endpoints = endpoints.join(",");
    let args = ["--endpoints", &endpoints, "--shop", shop];
    start_part("worker", program, folder, &args)
}

/// Starts `holdfast demo PART`.
fn start_part(
    part: &str,
    program: &Path,
    folder: &Path,
    args: &[&str],
) -> Result<Process, Failure> {
    let log = folder.join(format!("{part}.log"));
    let spec = ProcessSpec::new(part, program, log).args(["demo", part]);
    Process::start(spec.args(args)).map_err(Failure::error)
}
