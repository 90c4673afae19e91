//! The phases of a test run: set-up, healthy load, faults, repair, final queries, journals and tear-down.
//!
//! An interrupt ends load and faults early. Everything after them still happens, so that all processes end and all
//! files are complete.

use std::io;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{LocalBoxFuture, OptionFuture};
use holdfast_proto::forms;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use super::testbed::{SetupError, Testbed, system_error};
use super::{Options, heal, journals, samples, starvation};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::load::{Audience, CALL_TIMEOUT, Clients, Generator};
use crate::nemesis;
use crate::records::{HISTORY, SETUP, Setup};
use crate::store::RunStore;

/// The load continues after the repair, because that is when a stale leader would show.
const LOAD_AFTER_HEAL: Duration = Duration::from_secs(3);
/// Each fault ends by itself after the fault phase. The longest part of that is a slow restart.
const FAULTS_END_TIMEOUT: Duration = Duration::from_secs(150);
/// The longest election with the default settings of nodes: lease, election timeout and a second attempt.
const ELECTION_MS: u64 = 1600;

/// The result of a test run. The checkers judge the files in `store`.
pub struct FinishedTestRun {
    pub store: RunStore,
    /// Workflow runs that had not ended long after the repair.
    pub open_runs: u64,
    /// What went wrong in the harness. With errors the test run proves nothing.
    pub harness_errors: Vec<String>,
    /// What the harness itself saw a node do that no node may do.
    pub violations: Vec<String>,
    /// The testbed, if its processes were to be left running.
    pub still_running: Option<Arc<Testbed>>,
}

/// Makes one test run in a new folder. An error means that it could not be set up; everything that was started has been
/// stopped again.
///
/// The future is boxed, because the unit tests would compile a public async function with everything that it calls.
pub fn conduct(
    options: Options,
    interrupted: watch::Receiver<bool>,
) -> LocalBoxFuture<'static, Result<FinishedTestRun, SetupError>> {
    Box::pin(async move {
        let store = RunStore::create(&options.store, options.workload.name)
            .map_err(system_error("the folder of the run cannot be created"))?;
        conduct_in(store, options, interrupted).await
    })
}

/// Makes one test run in this folder, as `conduct` does. The caller knows the folder even if the set-up fails.
pub fn conduct_in(
    store: RunStore,
    options: Options,
    interrupted: watch::Receiver<bool>,
) -> LocalBoxFuture<'static, Result<FinishedTestRun, SetupError>> {
    Box::pin(go_through_phases(store, options, interrupted))
}

async fn go_through_phases(
    store: RunStore,
    options: Options,
    mut interrupted: watch::Receiver<bool>,
) -> Result<FinishedTestRun, SetupError> {
    let mut setup = setup_of(&options)?;
    write_setup(&store, &setup)?;
    let history = store
        .json_lines(HISTORY)
        .map_err(system_error("history.jsonl cannot be opened"))?;
    let testbed = Testbed::set_up(options, store).await?;
    let options = &testbed.options;
    let clients = Clients::new(testbed.node_addresses(), history, options.clients);

    let mut errors = Vec::new();
    let mut background = JoinSet::new();
    background.spawn(samples::sample(Arc::clone(&testbed)));
    background.spawn(samples::record_stalls(Arc::clone(&testbed)));
    background.spawn(starvation::record_starvation(Arc::clone(&testbed)));
    let supervised = Arc::clone(&testbed);
    background.spawn(async move {
        supervised.restart_ended_workers().await;
        Ok(())
    });
    let (stop_load, load_stopped) = watch::channel(false);
    let load = start_load(&testbed, &clients, load_stopped);
    setup.phases[0] = monotonic_ns();
    sleep_unless(&mut interrupted, options.lead_in).await;

    setup.phases[1] = monotonic_ns();
    let faults = nemesis::start(&testbed, &clients, &Dice::new(options.seed));
    let fault_time = options.duration.saturating_sub(options.lead_in);
    sleep_unless(&mut interrupted, fault_time).await;
    tokio::select! {
        () = faults.wait_for_required() => {}
        () = sleep_unless(&mut interrupted, options.duration) => {}
    }
    testbed.end_fault_phase();
    if tokio::time::timeout(FAULTS_END_TIMEOUT, faults.wait_for_end())
        .await
        .is_err()
    {
        errors.push("faults did not end in time".to_string());
    }
    errors.extend(heal::repair_everything(&testbed).await);
    setup.phases[2] = monotonic_ns();

    sleep_unless(&mut interrupted, LOAD_AFTER_HEAL).await;
    stop_load.send_replace(true);
    let ended = heal::wait_for_load(&testbed, load).await;
    if let Err(cause) = ended.unwrap_or_else(|cause| Err(cause.into())) {
        errors.push(format!("the load ended early: {cause}"));
    }
    if options.faults.is_empty() {
        testbed.log("no calls for a while, then every node is queried");
        sleep_unless(&mut interrupted, options.idle).await;
    }
    heal::query_every_node(&testbed, &clients).await;
    let open_runs = heal::wait_for_open_runs(&testbed, &clients).await;
    if errors.is_empty() {
        errors.extend(
            crate::nemesis::verify_that_leaders_spread(&testbed)
                .await
                .err(),
        );
    }
    errors.extend(journals::write_journals(&testbed).await);
    background.shutdown().await;
    setup.phases[3] = monotonic_ns();
    finish(testbed, &clients, setup, open_runs, errors).await
}

/// The load ends when `stop` is true, and its last calls have returned.
fn start_load(
    testbed: &Testbed,
    clients: &Arc<Clients>,
    stop: watch::Receiver<bool>,
) -> JoinHandle<io::Result<()>> {
    let options = &testbed.options;
    let (seed, rate, generators) = (options.seed, options.rate, generators(options));
    // The workers of a user have none of the workflows that the audience needs.
    let workload = options.worker_command.is_none().then_some(options.workload);
    let (clients, store) = (Arc::clone(clients), testbed.store.clone());
    tokio::spawn(async move {
        let audience = Audience::new(&clients, &store, stop.clone())?;
        let load = clients.run_load(generators, rate, stop);
        let audience = workload.map(|workload| audience.run(seed, workload));
        tokio::join!(load, OptionFuture::from(audience));
        Ok(())
    })
}

pub(super) async fn finish(
    testbed: Arc<Testbed>,
    clients: &Clients,
    mut setup: Setup,
    open_runs: u64,
    mut harness_errors: Vec<String>,
) -> Result<FinishedTestRun, SetupError> {
    let violations = testbed.violations.lock().clone();
    let leave_running = testbed.options.leave_running;
    if !leave_running {
        testbed.tear_down().await;
    }
    let unwritten = clients.unwritten.load(Ordering::Relaxed);
    if unwritten > 0 {
        harness_errors.push(format!("{unwritten} operations could not be recorded"));
    }
    setup.harness_errors.clone_from(&harness_errors);
    setup.observed_violations.clone_from(&violations);
    setup.stalls.clone_from(&testbed.stalls.lock());
    setup.starvation.clone_from(&testbed.starvation.lock());
    setup.worker_exits = testbed.worker_exits();
    write_setup(&testbed.store, &setup)?;
    Ok(FinishedTestRun {
        store: testbed.store.clone(),
        open_runs,
        harness_errors,
        violations,
        still_running: leave_running.then_some(testbed),
    })
}

/// One generator for each client.
fn generators(options: &Options) -> Vec<Generator> {
    let clients = options.clients;
    let generators = (0..clients).map(|client| generator(options, client, clients));
    generators.collect()
}

/// The generator of a client, which is one of this number of clients.
pub(super) fn generator(options: &Options, client: u32, clients: u32) -> Generator {
    let generator = Generator::new(options.seed, options.workload, client, clients);
    let mut generator = generator.with_partitions(options.partitions);
    if options.capacity.is_some() {
        generator = generator.with_movable_steps();
    }
    match &options.user_workflow {
        Some((workflow, input)) => generator.with_user_workflow(workflow, input),
        None => generator,
    }
}

async fn sleep_unless(interrupted: &mut watch::Receiver<bool>, time: Duration) {
    tokio::select! {
        () = tokio::time::sleep(time) => {}
        _ = interrupted.wait_for(|is_interrupted| *is_interrupted) => {}
    }
}

pub(crate) fn setup_of(options: &Options) -> Result<Setup, SetupError> {
    let faults = options.faults.iter();
    let requirements = options.requirements.iter();
    let mut node_env = options.node_env.iter();
    let raft_profile = node_env.rfind(|(name, _)| name == "HOLDFAST_RAFT__PROFILE");
    Ok(Setup {
        command: options.command.clone(),
        seed: options.seed,
        nodes: options.nodes,
        partitions: options.partitions,
        workers: options.workers,
        capacity: options.capacity,
        worker_exits: 0,
        clients: options.clients,
        workload: options.workload.name.to_string(),
        nemeses: faults.map(|kind| kind.name().to_string()).collect(),
        net: options.network.name().to_string(),
        sink: options.sink.name().to_string(),
        term_ms: lease_term_ms(options)?,
        election_ms: ELECTION_MS,
        raft_profile: raft_profile.map(|(_, profile)| profile.clone()),
        require: requirements
            .map(|requirement| (requirement.name.clone(), requirement.count))
            .collect(),
        phases: [0; 4],
        build: version_of(options),
        deadline_ms: u64::try_from(CALL_TIMEOUT.as_millis()).unwrap_or_default(),
        stalls: Vec::new(),
        starvation: Vec::new(),
        harness_errors: Vec::new(),
        observed_violations: Vec::new(),
    })
}

/// Asks the program for the lease term of the nodes, because its default depends on the profile and on the release.
fn lease_term_ms(options: &Options) -> Result<u64, SetupError> {
    let program = options.holdfast.display();
    let output = Command::new(&options.holdfast)
        .args(["serve", "--node-id", "1", "--dump-config"])
        .envs(options.node_env.iter().cloned())
        .output()
        .map_err(system_error(&format!("{program} cannot be started")))?;
    let read_term = || {
        let settings: toml::Table = String::from_utf8_lossy(&output.stdout).parse().ok()?;
        let term = settings.get("lease")?.get("term")?.as_str()?;
        u64::try_from(forms::duration(term).ok()?.as_millis()).ok()
    };
    read_term().ok_or_else(|| {
        let error = String::from_utf8_lossy(&output.stderr);
        SetupError::NotReady(format!(
            "{program} does not print its lease.term: {}",
            error.trim()
        ))
    })
}

fn version_of(options: &Options) -> String {
    let output = Command::new(&options.holdfast).arg("--version").output();
    output.map_or_else(
        |_| String::new(),
        |output| String::from_utf8_lossy(&output.stdout).trim().to_string(),
    )
}

/// Writes `setup.json`, and `repro.sh` with the command that repeats the test run.
pub(crate) fn write_setup(store: &RunStore, setup: &Setup) -> Result<(), SetupError> {
    let write = || -> io::Result<()> {
        store.write(SETUP, &serde_json::to_string_pretty(setup)?)?;
        let script = format!(
            "#!/bin/sh\n\
             # Repeats the run with the same seed and choices. Processes, disks and sockets have their own timing, so the result may differ.\n\
             exec {} \"$@\"\n",
            setup.command
        );
        store.write("repro.sh", &script)
    };
    write().map_err(system_error("setup.json or repro.sh cannot be written"))
}
