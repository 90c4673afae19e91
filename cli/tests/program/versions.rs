//! New code for runs: checks, moves between versions, ramps, retired versions, and restarts from a step.

use std::{
    io::{BufRead, BufReader},
    process::Stdio,
    time::Instant,
};

use holdfast::{Client, Cx, Fail, Run, Status, Step, StepCx, Worker, wire};
use rustix::process::{Pid, kill_process};

use crate::{
    deploys::{APPROVAL, CHARGE, ORDER, SHIP, order, order_v1, order_v2},
    support::{CommandOutput, TIMEOUT, TestCluster, record, worker_client, worker_kind},
};

const PACK: Step<u32, u32> = Step::new("pack");

/// Does not fit the journals of the other versions.
async fn order_v3(cx: Cx, n: u32) -> Result<String, Fail> {
    cx.step(PACK, n).await?;
    order(cx, n, "v3").await
}

/// Requests another step each time it is replayed.
async fn order_by_the_clock(cx: Cx, _: u32) -> Result<String, Fail> {
    cx.step(SHIP, format!("{:?}", std::time::Instant::now()))
        .await?;
    order(cx, 1, "clock").await
}

/// Requests a step after its run was cancelled.
async fn order_that_tells(cx: Cx, n: u32) -> Result<String, Fail> {
    if cx.wait(APPROVAL).await.is_err() {
        cx.step(PACK, n).await?;
    }
    Ok(String::new())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = match std::env::var_os("TEST_ENDPOINTS") {
        Some(_) => worker_client().await,
        None => Client::from_env().await.unwrap(), // `holdfast replay` has started this process
    };
    let worker = Worker::new(&client, "shop")
        .step(CHARGE, async |cx: StepCx, n: u32| {
            record(&cx, "charge");
            Ok(n)
        })
        .step(PACK, async |_: StepCx, n: u32| Ok(n))
        .step(SHIP, async |cx: StepCx, _: String| {
            record(&cx, "ship");
            Ok(())
        });
    let worker = match worker_kind().as_str() {
        "v1" => worker.workflow(ORDER, order_v1),
        "v2" => worker.workflow(ORDER.version(2), order_v2),
        "v3" => worker.workflow(ORDER.version(3), order_v3),
        "clock" => worker.workflow(ORDER, order_by_the_clock),
        "tells" => worker.workflow(ORDER, order_that_tells),
        other => panic!("no worker {other}"),
    };
    worker.run().await.unwrap();
}

/// Waits until a worker has registered this version, and replays journals.
async fn wait_checked(test: &TestCluster, version: u32) {
    test.wait_until(&format!("v{version} can be checked"), async |test| {
        let request = wire::CheckVersionRequest {
            name: "order".to_owned(),
            version,
            page_token: String::new(),
            accept: None,
        };
        test.client.check_version(request).await.ok()
    })
    .await;
}

async fn start_waiting(test: &TestCluster, id: &str) -> Run<String> {
    let run = test.client.start(ORDER, id, 1).await.unwrap();
    test.wait_status(id, Status::Waiting).await;
    run
}

async fn approve(run: &Run<String>) {
    run.signal(APPROVAL, true).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn open_runs_move_only_to_a_version_whose_code_fits_them() {
    let test = TestCluster::one_node().await;
    let old = test.worker("v1");
    test.wait_served("order", 1).await;
    let runs = [
        start_waiting(&test, "a").await,
        start_waiting(&test, "b").await,
    ];
    let _fits = test.worker("v2");
    let _changed = test.worker("v3");
    wait_checked(&test, 2).await;
    wait_checked(&test, 3).await;
    test.call("deploy check order@v2")
        .exits_with(0, &["order@v2 fits all 2 open runs"]);
    let diverging = ["charge#0", "step charge", "step pack", "2 of 2 open runs"];
    test.call("deploy check order@v3").exits_with(8, &diverging);
    test.call("deploy check order@v4")
        .exits_with(3, &["no connected worker has registered order@v4"]);
    test.call("deploy move a order@v3")
        .exits_with(8, &["the code asked for step pack", "Moved 0 runs"]);
    test.call("deploy retire order@v1")
        .exits_with(8, &["it has 2 open runs (a, b)"]);

    test.call("deploy move a b order@v2")
        .exits_with(2, &["2 runs to order@v2: a, b", "confirm with --yes"]);
    test.call("deploy move a b no-such-run order@v2 --yes")
        .exits_with(3, &["Moved 2 runs", "no run no-such-run"]);
    test.call("deploy move a b order@v2 --yes")
        .exits_with(0, &[]);
    old.stop(TIMEOUT).await.unwrap();
    for run in &runs {
        approve(run).await;
        assert_eq!(run.result_within(TIMEOUT).await.unwrap(), "v2");
    }
    let records = test.records();
    assert!(
        records.counts().values().all(|count| *count == 1),
        "{records:?}"
    );

    test.call("deploy retire order@v1")
        .exits_with(8, &["new runs take it"]);
    test.call("deploy set order@v2").exits_with(0, &[]);
    test.call("deploy retire order@v1").exits_with(0, &[]);
    let list = test.call("deploy list").stdout;
    assert!(
        list.contains("order@v2") && !list.contains("order@v1"),
        "{list}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ramp_gives_a_share_of_the_runs_another_version_and_a_repeated_start_the_same() {
    let test = TestCluster::one_node().await;
    let _workers = [test.worker("v1"), test.worker("v2")];
    test.wait_served("order", 1).await;
    test.wait_served("order", 2).await;
    test.call("deploy set order@v1").exits_with(0, &[]);
    test.wait_until("a ramp can be set", async |test| {
        let set = test.call("deploy set order@v2 --ramp 50%");
        (set.code == Some(0)).then_some(())
    })
    .await;
    assert!(test.call("deploy list").stdout.contains("50%"));
    let version_of = async |id: &str| {
        let start = test.client.start(ORDER, id, 1);
        start.send().await.unwrap().1.version
    };
    let mut versions = Vec::new();
    for n in 0..20 {
        let id = format!("run-{n}");
        let version = version_of(&id).await;
        assert_eq!(version_of(&id).await, version, "{id}");
        versions.push(version);
    }
    assert!(
        versions.contains(&1) && versions.contains(&2),
        "{versions:?}"
    );
    test.call("deploy set order@v1")
        .exits_with(0, &["deploy set order@v2 --ramp 50%"]);
    for n in 20..40 {
        assert_eq!(version_of(&format!("run-{n}")).await, 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_finished_run_is_restarted_from_a_step_and_keeps_what_came_before() {
    let test = TestCluster::one_node().await;
    let _worker = test.worker("v1");
    test.wait_served("order", 1).await;
    wait_checked(&test, 1).await; // from then on, ended runs keep what a restart needs
    let run = start_waiting(&test, "a").await;
    test.call("run restart a --from ship")
        .exits_with(8, &["only a finished run can be restarted"]);
    approve(&run).await;
    run.result_within(TIMEOUT).await.unwrap();
    test.call("run restart a --from weigh")
        .exits_with(8, &["no step weigh", "holdfast run show --journal a"]);
    test.call("run restart a --from ship")
        .exits_with(0, &["Restarted a from ship with v1 (generation 2)"]);
    test.wait_status("a", Status::Completed).await;
    let records = test.records();
    assert_eq!(records.count("a", "charge"), 1, "{records:?}");
    let keys: Vec<&str> = records
        .of("a", "ship")
        .map(|ship| ship.key.as_str())
        .collect();
    assert!(keys.len() == 2 && keys[0] != keys[1], "{keys:?}");

    test.call("run restart a --input 7")
        .exits_with(0, &["generation 3"]);
    test.wait_status("a", Status::Waiting).await;
    let shown = test.call("run show a --payloads -o json").json();
    assert_eq!(shown["input"], 7);
    assert_eq!(test.records().count("a", "charge"), 2);
}

/// Replays a file with the code of a worker of this kind.
fn replay(test: &TestCluster, kind: &str, args: &[&str]) -> CommandOutput {
    let program = std::env::current_exe().unwrap();
    let worker = format!(
        "TEST_WORKER_KIND={kind} exec '{}' --ignored --exact versions::worker_process --nocapture",
        program.display()
    );
    let mut call = vec!["replay", "--worker", &worker];
    call.extend(args);
    test.call_args(&call)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exported_run_is_replayed_without_a_cluster() {
    let test = TestCluster::one_node().await;
    let _worker = test.worker("v1");
    test.wait_served("order", 1).await;
    let run = start_waiting(&test, "a").await;
    let file = |name: &str| test.folder().join(name).display().to_string();
    let (open, ended) = (file("open.json"), file("ended.json"));
    std::fs::write(&open, test.call("run export a").stdout).unwrap();
    approve(&run).await;
    run.result_within(TIMEOUT).await.unwrap();
    let line = test.call("run export a -o jsonl").stdout;
    assert_eq!(line.lines().count(), 1);
    std::fs::write(&ended, line).unwrap();

    replay(&test, "v1", &[&open, &ended]).exits_with(0, &["The code fits 2 runs"]);
    replay(&test, "v2", &[&open, "--as", "v2"]).exits_with(0, &["The code fits 1 run"]);
    // The input of its last step has the version.
    replay(&test, "v2", &[&ended, "--as", "v2"])
        .exits_with(8, &["step ship with a different input"]);
    replay(&test, "v3", &[&open, "--as", "v3"]).exits_with(8, &["charge#0", "step pack"]);
    replay(&test, "v2", &[&open]).exits_with(3, &["order@v1", "registered only order@v2"]);

    let redacted = file("redacted.json");
    std::fs::write(&redacted, test.call("run export a --redact").stdout).unwrap();
    replay(&test, "v1", &[&redacted]).exits_with(2, &["without --redact"]);
    let ends = test.call_args(&["replay", "--worker", "exit 4", &open]);
    ends.exits_with(1, &["ended before the runs were replayed"]);
    // The test would read the output of `sleep` until it ends, if it were left behind.
    let started_at = Instant::now();
    let worker = "sleep 60; true";
    test.call_args(&["replay", "--worker", worker, "--within", "50ms", &open])
        .exits_with(6, &["does the command start one?"]);
    assert!(started_at.elapsed() < TIMEOUT);
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_ends_a_replay_together_with_its_worker() {
    let test = TestCluster::one_node().await;
    let _worker = test.worker("v1");
    test.wait_served("order", 1).await;
    start_waiting(&test, "a").await;
    let file = test.folder().join("a.json");
    std::fs::write(&file, test.call("run export a").stdout).unwrap();
    let worker = "echo started; sleep 20; echo continues";
    let mut command = test.holdfast(&["replay", "--worker", worker, file.to_str().unwrap()]);
    let mut replay = command.stderr(Stdio::piped()).spawn().unwrap();
    let output = BufReader::new(replay.stderr.take().unwrap());
    let mut lines = output.lines().map(Result::unwrap);
    assert_eq!(lines.next().as_deref(), Some("started"));
    kill_process(Pid::from_child(&replay), rustix::process::Signal::INT).unwrap();
    let rest: Vec<String> = lines.collect(); // until no process has the pipe any more
    assert_eq!(rest, ["holdfast: interrupted"]);
    assert_eq!(replay.wait().unwrap().code(), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn deploy_check_finds_a_function_that_reads_the_clock_and_names_the_cause() {
    let test = TestCluster::one_node().await;
    let _worker = test.worker("clock");
    wait_checked(&test, 1).await;
    start_waiting(&test, "a").await;
    test.call("deploy check order@v1")
        .exits_with(8, &["ship#0", "cx.now()", "1 of 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_after_a_cancellation_is_named_although_no_worker_has_the_function_in_memory() {
    let test = TestCluster::one_node().await;
    let first = test.worker_named("tells", "first");
    wait_checked(&test, 1).await;
    let run = start_waiting(&test, "a").await;
    first.stop(TIMEOUT).await.unwrap();
    run.cancel("too late").await.unwrap();
    let second = test.worker_named("tells", "second");
    let warned = test.wait_until("the run has a warning", async |_| {
        run.describe().await.ok()?.warnings.pop()
    });
    assert_eq!(warned.await.left_out, "step pack");
    let log = second.log_tail(20);
    assert!(log.contains("does not happen any more: step pack"), "{log}");
}
