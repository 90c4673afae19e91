//! Short test runs of the harness against this build, with and without faults.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use holdfast::{Client, Cx, Fail, Step, Worker, Workflow};
use holdfast_jepsen::checker::{missing_coverage, recorded::Records, test_run::TestRun};
use holdfast_jepsen::load::Workload;
use holdfast_jepsen::nemesis::FaultKind;
use holdfast_jepsen::records::{
    Answer, AttemptEvent, AttemptEventKind, Call, EFFECTS, Effect, Fault, FaultStatus, FinalRun,
    HISTORY, NEMESIS, Op, Outcome, SETUP, Setup, SinkResponse, TAP_PREFIX, WORKERS_PREFIX,
};
use holdfast_jepsen::run::{FinishedTestRun, Options, conduct};
use holdfast_local::procfs::Socket;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::{RAFT_TIMES, child_command, holdfast_program, node_env};

/// Every run waits this long for the end of a lease after its worker was killed.
const LEASE_TIMES: [(&str, &str); 2] = [
    ("HOLDFAST_LEASE__BEAT", "500ms"),
    ("HOLDFAST_LEASE__TERM", "3s"),
];

const GREET: Step<String, String> = Step::new("greet");

#[test]
#[ignore = "a user's own worker, as a child process of the other tests"]
fn own_worker() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let client = Client::from_env().await.unwrap();
        Worker::new(&client, "greetings")
            .workflow(Workflow::new("hello"), async |cx: Cx, name: String| {
                Ok::<String, Fail>(cx.step(GREET, name).await?)
            })
            .step(GREET, async |_, name: String| Ok(format!("hello, {name}")))
            .run()
            .await
            .unwrap();
    });
}

async fn run(store: &Path, workload: &str, change: impl FnOnce(&mut Options)) -> FinishedTestRun {
    let holdfast = holdfast_program();
    let workload = Workload::by_name(workload).unwrap();
    let mut options = Options::new(holdfast, child_command(), workload);
    options.store = store.to_owned();
    options.clients = 3;
    options.rate = 20;
    options.seed = 20;
    options.lead_in = Duration::from_secs(1);
    options.node_env = node_env(&[&RAFT_TIMES[..], &LEASE_TIMES].concat());
    change(&mut options);
    let (_sender, interrupted) = watch::channel(false);
    conduct(options, interrupted).await.unwrap()
}

fn assert_no_problems(run: &FinishedTestRun) {
    assert_eq!(run.violations, Vec::<String>::new());
    assert_eq!(run.harness_errors, Vec::<String>::new());
    assert_eq!(run.open_runs, 0);
}

fn assert_can_be_judged(run: &FinishedTestRun) {
    let recorded = Records::read(run.store.folder());
    let test = TestRun::new(&recorded);
    assert_eq!(missing_coverage(&test), Vec::<String>::new());
    assert!(test.successful_ops().count() * 2 >= recorded.history.len());
}

fn read_lines<T: DeserializeOwned>(run: &FinishedTestRun, name: &str) -> Vec<T> {
    let text = std::fs::read_to_string(run.store.path(name)).unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// For each node all workflow runs by id, as the node has them.
fn read_journals(run: &FinishedTestRun, nodes: u16) -> Vec<BTreeMap<String, FinalRun>> {
    let of_node = |id| {
        let runs = read_lines::<FinalRun>(run, &format!("journal.n{id}.jsonl"));
        runs.into_iter().map(|run| (run.run.clone(), run)).collect()
    };
    (1..=nodes).map(of_node).collect()
}

/// The ids of all runs whose start was acknowledged.
fn acknowledged_starts(operations: &[Op]) -> BTreeSet<String> {
    let succeeded = operations.iter().filter(|op| op.outcome == Outcome::Ok);
    let run = |op: &Op| match (&op.call, &op.answer) {
        (Call::Start { run, .. }, Some(Answer::Started { .. })) => Some(run.clone()),
        _ => None,
    };
    succeeded.filter_map(run).collect()
}

fn installed_faults(run: &FinishedTestRun) -> usize {
    let faults: Vec<Fault> = read_lines(run, NEMESIS);
    let installed = faults
        .iter()
        .filter(|fault| fault.status == FaultStatus::Installed);
    installed.count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_required_fault_still_strikes_when_the_time_for_faults_is_over() {
    let store = tempfile::tempdir().unwrap();
    let run = run(store.path(), "mix", |options| {
        options.nodes = 1;
        options.faults = vec![FaultKind::KillWorker, FaultKind::KillAll];
        options.requirements = vec!["kill-worker>=1".parse().unwrap()];
        options.fault_interval = Duration::from_secs(1);
        (options.lead_in, options.duration) = (Duration::from_secs(4), Duration::from_secs(4));
    })
    .await;
    assert_no_problems(&run);
    let faults: Vec<Fault> = read_lines(&run, NEMESIS);
    assert!(faults.iter().all(|fault| fault.fault == "kill-worker"));
    assert_eq!(installed_faults(&run), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn under_killed_leaders_and_cuts_every_acknowledged_start_ends_once_on_every_node() {
    let store = tempfile::tempdir().unwrap();
    let run = run(store.path(), "mix", |options| {
        options.faults = vec![
            FaultKind::KillLeader,
            FaultKind::Partition,
            FaultKind::KillWorker,
        ];
        options.fault_interval = Duration::from_secs(2);
        options.duration = Duration::from_secs(11);
    })
    .await;
    assert_no_problems(&run);
    assert_can_be_judged(&run);
    assert!(installed_faults(&run) >= 2);

    let acknowledged = acknowledged_starts(&read_lines(&run, HISTORY));
    assert!(acknowledged.len() > 20, "{}", acknowledged.len());
    let journals = read_journals(&run, 3);
    for of_node in &journals {
        assert_eq!(*of_node, journals[0], "the nodes disagree");
        for id in &acknowledged {
            let found = of_node.get(id).unwrap_or_else(|| panic!("{id} is lost"));
            let final_states = ["COMPLETED", "FAILED", "CANCELLED", "TERMINATED"];
            assert!(final_states.contains(&found.status.as_str()), "{found:?}");
            if found.status == "COMPLETED" {
                assert_eq!(found.result, found.serial);
            }
        }
    }

    let mut effects_by_key = BTreeMap::new();
    for effect in read_lines::<Effect>(&run, EFFECTS) {
        if effect.response == SinkResponse::Acted {
            *effects_by_key.entry(effect.key).or_insert(0) += 1;
        }
    }
    assert!(effects_by_key.len() > 20);
    assert!(effects_by_key.values().all(|count| *count == 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_faults_every_call_is_answered_and_every_file_is_complete() {
    let store = tempfile::tempdir().unwrap();
    let run = run(store.path(), "submit", |options| {
        options.duration = Duration::from_secs(4);
        options.idle = Duration::from_secs(3);
        options.command = "jepsen run --seed 20".to_string();
        // With longer election timeouts a busy machine does not look like a dead leader.
        options.node_env = node_env(&[("HOLDFAST_RAFT__PROFILE", "wan")]);
    })
    .await;
    assert_no_problems(&run);
    assert_can_be_judged(&run);

    let operations: Vec<Op> = read_lines(&run, HISTORY);
    assert!(operations.iter().all(|op| op.outcome != Outcome::Info));
    // The only refusals are those of starts with the id of another run.
    let unexpected: Vec<&Op> = operations
        .iter()
        .filter(|op| op.outcome == Outcome::Fail && op.error.as_deref() != Some("HF2001"))
        .collect();
    assert!(unexpected.is_empty(), "{unexpected:#?}");
    let nodes: BTreeSet<&str> = operations.iter().map(|op| op.node.as_str()).collect();
    assert_eq!(nodes, BTreeSet::from(["n1", "n2", "n3"]));

    let text = std::fs::read_to_string(run.store.path(SETUP)).unwrap();
    let setup: Setup = serde_json::from_str(&text).unwrap();
    assert!(setup.phases.is_sorted() && setup.phases[0] > 0);
    assert_eq!(setup.term_ms, 12_000);
    let script = std::fs::read_to_string(run.store.path("repro.sh")).unwrap();
    assert!(script.contains("jepsen run --seed 20"));
    for id in 1..=3 {
        let tap = run.store.path(&format!("{TAP_PREFIX}{id}.jsonl"));
        assert!(tap.metadata().unwrap().len() > 0);
    }
    assert_attempts_are_complete(&run);
    wait_until_no_port_is_open().await;
}

/// Each of the two workers has recorded an end for every attempt that it began.
fn assert_attempts_are_complete(run: &FinishedTestRun) {
    let files = std::fs::read_dir(run.store.folder()).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let of_workers: Vec<String> = names
        .filter(|name| name.starts_with(WORKERS_PREFIX))
        .collect();
    assert_eq!(of_workers.len(), 2);
    for name in of_workers {
        let events: Vec<AttemptEvent> = read_lines(run, &name);
        let count = |what| events.iter().filter(|event| event.what == what).count();
        let ended = count(AttemptEventKind::Done)
            + count(AttemptEventKind::Failed)
            + count(AttemptEventKind::Stopped);
        assert_eq!(count(AttemptEventKind::Began), ended);
    }
}

/// Proxies that are not closed would take the ports of later runs.
async fn wait_until_no_port_is_open() {
    for _ in 0..500 {
        if listening_sockets() == 0 {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("{} ports are still open", listening_sockets());
}

/// The number of sockets on which this process listens.
fn listening_sockets() -> usize {
    let table = std::fs::read_to_string("/proc/self/net/tcp").unwrap();
    let listening = Socket::all_in(&table).filter(|socket| socket.is_listening);
    let own = listening.filter(|socket| socket.belongs_to(std::process::id()));
    own.count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_users_own_worker_can_be_tested_under_faults() {
    let store = tempfile::tempdir().unwrap();
    let program = std::env::current_exe().unwrap();
    let run = run(store.path(), "submit", |options| {
        options.worker_command = Some(format!(
            "{} --ignored --exact campaigns::run::own_worker --nocapture",
            program.display()
        ));
        options.user_workflow = Some(("hello".to_string(), "\"you\"".to_string()));
        options.faults = vec![FaultKind::KillWorker];
        options.fault_interval = Duration::from_secs(1);
        options.duration = Duration::from_secs(4);
    })
    .await;
    assert_no_problems(&run);
    assert!(installed_faults(&run) >= 1);
    let acknowledged = acknowledged_starts(&read_lines(&run, HISTORY));
    assert!(acknowledged.len() > 10);
    let journals = read_journals(&run, 3);
    for id in acknowledged {
        let found = &journals[0][&id];
        assert_eq!(found.workflow, "hello");
        assert_eq!(found.status, "COMPLETED");
    }
}
