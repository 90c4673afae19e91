//! A cluster on this machine, the worker under test, and a workflow whose step that worker executes.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use holdfast::{Client, ClientError, Cx, Fail, Retry, Run, RunError, Step, Worker, Workflow, wire};
use holdfast_local::cluster::{Cluster, ClusterSpec, Process, ProcessSpec};
use holdfast_local::proxy::{Link, Proxy};
use serde::{Deserialize, Serialize};

use crate::{
    commands::replay::CLUSTER_VARIABLES,
    local_cluster,
    output::{Exit, Failure},
    time::to_ms,
};

/// The name of the queue, of the step and of its limit.
pub const NAME: &str = "conformance";
/// How long a rule waits for anything. A lost lease is given to another worker after five seconds.
pub const PATIENCE: Duration = Duration::from_secs(30);
const START_TIMEOUT: Duration = Duration::from_secs(20);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(50);
/// The time in which an answer on its way reaches the worker.
const ARRIVAL: Duration = Duration::from_millis(300);

/// Its input says what each attempt has to do. Further attempts do the same as the last. Its output is the number of
/// the attempt.
const STEP: Step<Vec<Task>, u32> = Step::new(NAME);
const WORKFLOW: Workflow<Vec<Task>, u32> = Workflow::new(NAME);

/// What one attempt has to do.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Task {
    /// How long the attempt works, unless it has to stop.
    pub work_ms: u64,
    /// How it ends then: `done`, `retryable`, `terminal` or `throttled`.
    pub outcome: String,
    pub message: String,
    pub code: String,
    pub limit: String,
    pub after_ms: u64,
}

impl Task {
    pub fn new(outcome: &str) -> Self {
        Self {
            outcome: outcome.to_owned(),
            message: "this is a test".to_owned(),
            ..Self::default()
        }
    }

    /// Works for this time, and succeeds.
    pub fn work(time: Duration) -> Self {
        Self {
            work_ms: to_ms(time),
            ..Self::new("done")
        }
    }
}

async fn call_step(cx: Cx, tasks: Vec<Task>) -> Result<u32, Fail> {
    let retry = Retry::fixed(Duration::from_millis(100)).max_attempts(3);
    let step = cx.step(STEP, tasks).queue(NAME).limit(NAME).retry(retry);
    Ok(step.await?)
}

pub struct Testbed {
    pub nodes: Cluster,
    /// The worker reaches each node only through its proxy.
    proxies: Vec<Proxy>,
    pub client: Client,
    pub worker: Process,
}

impl Testbed {
    pub async fn start(command: &str, nodes: u16, folder: &Path) -> Result<Self, Failure> {
        let spec = ClusterSpec::new(std::env::current_exe()?, folder)
            .nodes(nodes)
            .env("HOLDFAST_TELEMETRY__LOG", "warn")
            .env("HOLDFAST_TLS__MODE", "off")
            .env("HOLDFAST_LEASE__BEAT", "1s")
            .env("HOLDFAST_LEASE__TERM", "5s");
        let nodes = Cluster::start(spec).map_err(Failure::error)?;
        let live = nodes.wait_live(START_TIMEOUT).await;
        live.map_err(Failure::error)?;
        let client = Client::connect(&nodes.endpoints()).await?;
        local_cluster::form(&client, NAME, 1, nodes.peers()).await?;
        let mut proxies = Vec::new();
        for id in nodes.ids() {
            let api = format!("127.0.0.1:{}", nodes.ports(id).api);
            proxies.push(Proxy::start(&api, Duration::ZERO).await?);
        }
        let endpoints: Vec<String> = proxies.iter().map(Proxy::address).collect();
        let without = CLUSTER_VARIABLES
            .into_iter()
            .flat_map(|variable| ["-u", variable]);
        let worker = ProcessSpec::new("the worker", "env", folder.join("worker.log"))
            .args(without)
            .args(["sh", "-c", command])
            .env("HOLDFAST_ENDPOINTS", endpoints.join(","));
        Ok(Self {
            worker: Process::start(worker).map_err(Failure::error)?,
            nodes,
            proxies,
            client,
        })
    }

    /// Changes the links between the worker and all nodes.
    pub fn set_link(&self, link: Link) {
        self.proxies.iter().for_each(|proxy| proxy.set(link));
    }

    /// Executes the workflow, but not its step.
    pub async fn run_workflows(&self) -> Result<(), ClientError> {
        let worker = Worker::new(&self.client, "conformance-workflow");
        worker.workflow(WORKFLOW, call_step).run().await
    }

    pub fn log_tail(&self, lines: usize) -> String {
        self.worker.log_tail(lines)
    }

    /// Gives the worker time to end in order. The nodes are killed, because their data is deleted next.
    pub async fn stop(self) {
        drop(self.worker.stop(STOP_TIMEOUT).await);
    }

    /// The sessions of the worker under test.
    pub async fn connected(&self) -> Vec<wire::WorkerInfo> {
        let listed = self.client.list_workers(wire::ListWorkersRequest {}).await;
        let mut workers = listed.unwrap_or_default().workers;
        workers.retain(|worker| worker.connected && worker.queue == NAME);
        workers
    }

    /// Waits until the worker has registered and asks for steps.
    pub async fn wait_for_worker(&self, within: Duration) -> Result<(), Failure> {
        let deadline = Instant::now() + within;
        loop {
            if let Some(worker) = self.connected().await.first() {
                if worker.slots == 1 && worker.steps.iter().any(|step| step == NAME) {
                    return Ok(());
                }
                let message = format!(
                    "the worker has registered the steps {} with {} slots; for this test, register the step {NAME} with one slot",
                    worker.steps.join(", "),
                    worker.slots
                );
                return Err(Failure::error(message));
            }
            if !self.worker.is_running() {
                let message = "the worker command ended before it registered a worker";
                return Err(Failure::error(message));
            }
            if Instant::now() > deadline {
                let message = format!(
                    "no worker has asked for steps of the queue {NAME} within {within:?}; does it use HOLDFAST_ENDPOINTS?"
                );
                return Err(Failure::new(Exit::GaveUp, message));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Ends all runs and starts the worker again, so that a broken rule does not affect the next one.
    pub async fn restart_worker(&self, within: Duration) -> Result<(), Failure> {
        self.set_link(Link::Up);
        drop(self.worker.kill9()); // It may have ended.
        let mut runs = self.client.runs().workflow(NAME);
        while let Some(page) = runs.page().await? {
            for run in page.into_iter().filter(|run| !run.status.is_final()) {
                let run = self.client.run_json(&run.id);
                drop(run.terminate("the rule is broken").await); // It may have ended.
            }
        }
        // Until the session of the dead worker has ended, it could get the next step.
        let deadline = Instant::now() + PATIENCE;
        while !self.connected().await.is_empty() && Instant::now() < deadline {
            tokio::time::sleep(POLL_EVERY).await;
        }
        self.worker.restart().map_err(Failure::error)?;
        self.wait_for_worker(within).await
    }

    /// Starts a run whose step has these tasks.
    pub async fn start_run(&self, id: &str, tasks: Vec<Task>) -> Result<Run<u32>, String> {
        let started = self.client.start(WORKFLOW, id, tasks).await;
        started.map_err(|error| format!("the run cannot be started: {error}"))
    }

    /// Starts a run, and waits until the worker executes its step.
    pub async fn start_step(&self, id: &str, tasks: Vec<Task>) -> Result<Run<u32>, String> {
        let run = self.start_run(id, tasks).await?;
        wait_until_leased(&run).await?;
        tokio::time::sleep(ARRIVAL).await;
        Ok(run)
    }
}

/// Waits until a worker has the lease on the step of a run.
async fn wait_until_leased(run: &Run<u32>) -> Result<(), String> {
    wait_for_step(run, "begun", |state| state == "leased").await
}

/// Waits until the worker has lost the lease on the step of a run.
pub(crate) async fn wait_until_lease_is_lost(run: &Run<u32>) -> Result<(), String> {
    wait_for_step(run, "been lost", |state| state != "leased").await
}

async fn wait_for_step(
    run: &Run<u32>,
    expected: &str,
    is_expected: fn(&str) -> bool,
) -> Result<(), String> {
    let deadline = Instant::now() + PATIENCE;
    while Instant::now() < deadline {
        if let Ok(described) = run.describe().await {
            let mut open = described.open.iter();
            if open.any(|step| is_expected(&step.state)) {
                return Ok(());
            }
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
    Err(format!(
        "the step has not {expected} within {PATIENCE:?}: {}",
        explain(run).await
    ))
}

/// Waits for the end of a run, or until only a person can continue it.
pub(crate) async fn result(run: &Run<u32>) -> Result<u32, RunError> {
    let ended = tokio::time::timeout(PATIENCE, run.result_unless_held()).await;
    ended.unwrap_or(Err(RunError::Client(ClientError::TimedOut)))
}

/// Expects that this attempt completes the step of a run.
pub(crate) async fn completes(run: &Run<u32>, attempt: u32) -> Result<(), String> {
    match result(run).await {
        Ok(last) if last == attempt => Ok(()),
        Ok(last) => Err(format!(
            "attempt {last} has completed the step instead of attempt {attempt}"
        )),
        Err(RunError::Client(ClientError::TimedOut)) => Err(format!(
            "the step has not ended within {PATIENCE:?}: {}",
            explain(run).await
        )),
        Err(other) => Err(format!("the run {other}")),
    }
}

async fn explain(run: &Run<u32>) -> String {
    let explained = run.explain().await;
    explained.unwrap_or_else(|error| error.to_string())
}
