//! A test run of a user's own workflow, whose processes are killed right before and right after each commit of its runs.
//!
//! A run changes only by commits, and a worker takes part in them only by messages: one that asks for a commit, and one
//! that tells it about a commit. So a process that is killed while such a message is held back dies right before or
//! right after the commit.

mod commits;
mod one_run;
mod plan;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{LocalBoxFuture, join_all};
use holdfast::Client;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::commits::Commits;
use self::plan::{Plan, run_id};
use super::conduct::{finish, setup_of, write_setup};
use super::testbed::{SetupError, Testbed, system_error};
use super::{FinishedTestRun, Options, ProgressFn, heal, journals, samples};
use crate::checker::OPS_PER_NODE_MIN;
use crate::checker::log::is_final;
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::load::{ApiClient, Clients, PlannedCall};
use crate::nemesis;
use crate::proxy::Moment;
use crate::records::{Call, HISTORY, PROOF, ProofPlan, Setup};
use crate::store::RunStore;

/// The names of the faults, which are those of `jepsen run`.
const KILL_WORKER: &str = "kill-worker";
const KILL_LEADER: &str = "kill-leader";
/// Every run waits this long for the end of a lease after its worker was killed.
const LEASE_SETTINGS: [(&str, &str); 2] = [
    ("HOLDFAST_LEASE__BEAT", "500ms"),
    ("HOLDFAST_LEASE__TERM", "3s"),
];
/// The longest that the client repeats a call.
const CALL_TIME_MS: u64 = 15_000;
const REPLY_POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Clone)]
pub struct ProofOptions {
    /// The testbed with the user's worker and workflow. `{run}` in the input stands for the id of the run.
    pub test: Options,
    /// How many processes are killed.
    pub kills: usize,
    /// The signals that each run gets: name and payload as JSON.
    pub signals: Vec<(String, String)>,
    /// The status with which every run has to end, such as `COMPLETED`.
    pub expected: String,
    /// How long to wait for the end of a run, kills included.
    pub run_timeout: Duration,
    pub on_progress: ProgressFn,
}

/// What a run that nothing disturbs has shown.
struct FirstRun {
    moments: Vec<Moment>,
    commits: usize,
}

struct Prover {
    options: ProofOptions,
    testbed: Arc<Testbed>,
    clients: Arc<Clients>,
    client: Client,
    commits: Commits,
    interrupted: watch::Receiver<bool>,
    /// Why runs did not end as expected.
    reasons: Mutex<BTreeMap<String, String>>,
}

/// Makes a proof. An error means that there was nothing to judge; everything that was started has been stopped again.
///
/// The future is boxed for the same reason as that of `conduct`.
pub fn prove(
    options: ProofOptions,
    interrupted: watch::Receiver<bool>,
) -> LocalBoxFuture<'static, Result<FinishedTestRun, SetupError>> {
    Box::pin(make_proof(options, interrupted))
}

async fn make_proof(
    options: ProofOptions,
    interrupted: watch::Receiver<bool>,
) -> Result<FinishedTestRun, SetupError> {
    let mut test = options.test.clone();
    let leases = LEASE_SETTINGS.map(|(name, value)| (name.to_string(), value.to_string()));
    test.node_env.extend(leases);
    let store = RunStore::create(&test.store, test.workload.name)
        .map_err(system_error("the folder of the proof cannot be created"))?;
    let mut setup = Setup {
        nemeses: vec![KILL_WORKER.to_string(), KILL_LEADER.to_string()],
        deadline_ms: CALL_TIME_MS,
        ..setup_of(&test)?
    };
    write_setup(&store, &setup)?;
    let history = store
        .json_lines(HISTORY)
        .map_err(system_error("history.jsonl cannot be opened"))?;
    let (nodes, workers) = (test.nodes, test.workers);
    (options.on_progress)(&format!("starting {nodes} nodes and {workers} workers"));
    let testbed = Testbed::set_up(test, store).await?;
    let clients = Clients::new(testbed.node_addresses(), history, 0);
    let mut sampling = JoinSet::new();
    sampling.spawn(samples::sample(Arc::clone(&testbed)));
    sampling.spawn(samples::record_stalls(Arc::clone(&testbed)));
    let proved = match Prover::new(options, &testbed, &clients, interrupted).await {
        Ok(prover) => Box::pin(prover.prove(&mut setup)).await,
        Err(cause) => Err(cause),
    };
    sampling.shutdown().await;
    setup.phases[3] = monotonic_ns();
    match proved {
        Ok(errors) => finish(testbed, &clients, setup, 0, errors).await,
        Err(cause) => {
            testbed.tear_down().await;
            Err(cause)
        }
    }
}

fn refused<T>(why: impl Into<String>) -> Result<T, SetupError> {
    Err(SetupError::NotReady(why.into()))
}

impl Prover {
    async fn new(
        options: ProofOptions,
        testbed: &Arc<Testbed>,
        clients: &Arc<Clients>,
        interrupted: watch::Receiver<bool>,
    ) -> Result<Self, SetupError> {
        let members = testbed.members();
        let taps = members
            .iter()
            .map(|member| member.tap().to_owned())
            .collect();
        let addresses: Vec<String> = members.iter().map(|member| member.direct_api()).collect();
        let client = Client::connect(&addresses).await;
        Ok(Self {
            options,
            testbed: Arc::clone(testbed),
            clients: Arc::clone(clients),
            client: client.map_err(|cause| SetupError::NotReady(cause.to_string()))?,
            commits: Commits::new(taps),
            interrupted,
            reasons: Mutex::default(),
        })
    }

    /// Makes all runs, repairs everything, and records the results. Returns what went wrong in the harness.
    async fn prove(&self, setup: &mut Setup) -> Result<Vec<String>, SetupError> {
        setup.phases[0] = monotonic_ns();
        (self.options.on_progress)("making the first run without any kill");
        let first = self.make_first_run().await?;
        setup.phases[1] = monotonic_ns();
        // The options name no faults, so this only watches the nodes.
        let faults = nemesis::start(&self.testbed, &self.clients, &Dice::new(setup.seed));
        let moments = self.kill_at_every_moment(&first.moments).await;
        self.testbed.end_fault_phase();
        faults.wait_for_end().await;
        (self.options.on_progress)("reading the results");
        let mut errors = heal::repair_everything(&self.testbed).await;
        setup.phases[2] = monotonic_ns();
        self.read_on_every_node().await;
        errors.extend(journals::write_journals(&self.testbed).await);
        let plan = ProofPlan {
            kills: self.options.kills,
            expected: self.options.expected.clone(),
            commits: first.commits,
            moments,
            reasons: self.reasons.lock().clone(),
            worker_exits: self.testbed.worker_exits(),
        };
        let text = serde_json::to_string_pretty(&plan).unwrap_or_default();
        if let Err(cause) = self.testbed.store.write(PROOF, &text) {
            errors.push(format!("{PROOF} cannot be written: {cause}"));
        }
        Ok(errors)
    }

    /// Makes a run that nothing disturbs. If even that does not end as expected, there is nothing to prove.
    async fn make_first_run(&self) -> Result<FirstRun, SetupError> {
        let members = self.testbed.members();
        if !members.iter().all(|member| member.tap().exists()) {
            return refused(
                "the nodes do not record what they apply; use a `holdfast` of the same version as `jepsen`",
            );
        }
        let run = run_id(0);
        let deadline = Instant::now() + self.options.run_timeout;
        let Some(trap) = self.testbed.network.trap(&run, None) else {
            return refused("messages can be held back only by proxies");
        };
        if let Err(cause) = self.start(&run, deadline).await {
            return refused(format!("the first run cannot be started: {cause}"));
        }
        self.wait_for_end(&run, deadline).await;
        let status = self.commits.status(&run);
        if status != self.options.expected {
            return refused(self.describe_first_end(&run, &status).await);
        }
        // The worker learns about the last commit a moment after the nodes.
        while trap.awaits_reply() && Instant::now() < deadline {
            tokio::time::sleep(REPLY_POLL_INTERVAL).await;
        }
        let moments = trap.moments();
        if moments.is_empty() {
            return refused(
                "the connections of the worker were not recognized; it has to run on this machine, as a child of its command",
            );
        }
        let commits = self.commits.count(&run);
        Ok(FirstRun { moments, commits })
    }

    /// Why the first run shows that there is nothing to prove, and what to do.
    async fn describe_first_end(&self, run: &str, status: &str) -> String {
        let state = self.explain(run).await;
        if is_final(status) {
            return format!(
                "the first run ended as {status} although nothing was killed: {state}. Correct the workflow or its input, or use \
                 --expect if this is intended"
            );
        }
        let timeout = self.options.run_timeout;
        format!(
            "the first run is still {status} after {timeout:?} although nothing was killed: {state}. Send it what it waits for with \
             --signal, or wait longer with --run-timeout"
        )
    }

    /// Makes as many runs at the same time as there are workers, until enough processes were killed. Returns how often
    /// that happened at each moment.
    async fn kill_at_every_moment(&self, moments: &[Moment]) -> Vec<u32> {
        let plan = Mutex::new(Plan::new(self.options.kills, moments.len()));
        let lanes = (0..self.options.test.workers).map(|_| self.make_runs(&plan, moments));
        tokio::select! {
            _ = join_all(lanes) => {}
            () = self.testbed.restart_ended_workers() => {}
        }
        plan.into_inner().into_moments()
    }

    /// Reads the first run on every node, until each has answered often enough to show that it serves requests again.
    async fn read_on_every_node(&self) {
        let api = ApiClient::default();
        for node in 0..self.testbed.members().len() {
            let mut answers = 0;
            for _ in 0..3 * OPS_PER_NODE_MIN {
                let read = PlannedCall {
                    node,
                    call: Call::Get {
                        run: run_id(0),
                        stale: false,
                        at_least: None,
                    },
                    input: None,
                    needs_fresh_read: false,
                };
                let (client, mut seen) = (self.clients.new_client(), BTreeMap::new());
                let result = self.clients.call(&api, client, read, &mut seen).await;
                answers += usize::from(result.error.is_none());
                if answers > OPS_PER_NODE_MIN {
                    break;
                }
            }
        }
    }
}
