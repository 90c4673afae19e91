//! Runs survive deploys, rolling restarts, waits of days, throttling, failed steps and replaced nodes.

use std::time::Duration;

use holdfast::{
    Client, Cx, Fail, GiveUp, LimitSpec, Retry, Signal, Status, Step, StepCx, StepError, Undo,
    Worker, Workflow, wire,
};

use crate::support::{
    Record, TIMEOUT, TestCluster,
    chains::{self, CHAIN, Load},
    is_first, record, worker_client, worker_kind,
};

pub const ORDER: Workflow<u32, String> = Workflow::new("order");
const MONTH: Workflow<u32, String> = Workflow::new("month");
const CALLS: Workflow<u32, u32> = Workflow::new("calls");
const FLAKY: Workflow<u32, u32> = Workflow::new("flaky");
const SALE: Workflow<String, String> = Workflow::new("sale");

pub const CHARGE: Step<u32, u32> = Step::new("charge");
pub const SHIP: Step<String, ()> = Step::new("ship");
const CALL: Step<u32, u32> = Step::new("call");
const TRY: Step<u32, u32> = Step::new("try");
const PAY: Step<String, String> = Step::new("pay");
const REFUND: Step<Undo<String, String>, ()> = Step::new("refund");
const PACK: Step<String, ()> = Step::new("pack");

pub const APPROVAL: Signal<bool> = Signal::new("approval");

// ---- the worker processes

pub(crate) async fn order(cx: Cx, n: u32, version: &str) -> Result<String, Fail> {
    cx.step(CHARGE, n).await?;
    cx.wait(APPROVAL).await?;
    cx.step(SHIP, version.to_owned()).await?;
    Ok(version.to_owned())
}

pub(crate) async fn order_v1(cx: Cx, n: u32) -> Result<String, Fail> {
    order(cx, n, "v1").await
}

pub(crate) async fn order_v2(cx: Cx, n: u32) -> Result<String, Fail> {
    order(cx, n, "v2").await
}

async fn month(cx: Cx, n: u32) -> Result<String, Fail> {
    cx.step(CHARGE, n).await?;
    cx.sleep(Duration::from_secs(3 * 86_400)).await?;
    let approval = cx.wait(APPROVAL);
    let approved = approval.timeout(Duration::from_secs(10 * 86_400)).await?;
    cx.step(SHIP, "month".to_owned()).await?;
    Ok(format!("{approved:?}"))
}

async fn calls(cx: Cx, n: u32) -> Result<u32, Fail> {
    let retry = Retry::fixed(Duration::from_millis(50))
        .max_attempts(1)
        .then(GiveUp::Fail);
    Ok(cx.step(CALL, n).limit("erp").retry(retry).await?)
}

async fn flaky(cx: Cx, failures: u32) -> Result<u32, Fail> {
    let retry = Retry::exponential(Duration::from_millis(20));
    Ok(cx.step(TRY, failures).retry(retry).await?)
}

async fn sale(cx: Cx, kind: String) -> Result<String, Fail> {
    let paid = match kind.as_str() {
        "aborts" => cx.step(PAY, kind.clone()).at_most_once().await?,
        _ => cx.step(PAY, kind.clone()).undo(REFUND).await?,
    };
    cx.step(PACK, kind).await?;
    Ok(paid)
}

async fn call(cx: StepCx, n: u32) -> Result<u32, StepError> {
    if cx.run_id() == "call-0" && is_first("throttled") {
        record(&cx, "throttled");
        return Err(StepError::throttled("erp", Duration::from_secs(1)));
    }
    record(&cx, "call");
    Ok(n)
}

async fn attempt(cx: StepCx, failures: u32) -> Result<u32, StepError> {
    record(&cx, "try");
    if cx.attempt() <= failures {
        return Err(StepError::Retryable {
            message: "not yet".to_owned(),
            after: (cx.attempt() == 1).then(|| Duration::from_millis(400)),
        });
    }
    Ok(cx.attempt())
}

async fn pay(cx: StepCx, kind: String) -> Result<String, StepError> {
    record(&cx, "pay");
    if kind == "aborts" {
        std::process::abort(); // after the payment, but before its result is reported
    }
    Ok(format!("paid {kind}"))
}

async fn pack(cx: StepCx, kind: String) -> Result<(), StepError> {
    record(&cx, "pack");
    if kind == "sold-out" {
        return Err(StepError::terminal("SOLD_OUT", "nothing is left"));
    }
    Ok(())
}

async fn refund(cx: StepCx, undo: Undo<String, String>) -> Result<(), StepError> {
    assert_eq!(undo.output, Some(format!("paid {}", undo.input)));
    record(&cx, "refund");
    Ok(())
}

fn shop_worker(client: &Client) -> Worker {
    Worker::new(client, "shop")
        .step(CHARGE, async |cx: StepCx, n: u32| {
            record(&cx, "charge");
            Ok(n)
        })
        .step(SHIP, async |cx: StepCx, version: String| {
            record(&cx, &format!("ship-{version}"));
            Ok(())
        })
}

fn worker(kind: &str, client: &Client) -> Worker {
    match kind {
        "v1" => shop_worker(client).workflow(ORDER, order_v1),
        "v2" => shop_worker(client).workflow(ORDER.version(2), order_v2),
        "both" => shop_worker(client)
            .workflow(ORDER, order_v1)
            .workflow(ORDER.version(2), order_v2),
        "chain" => chains::worker(client, Duration::from_millis(20)),
        "month" => shop_worker(client).workflow(MONTH, month),
        "calls" => {
            let erp = LimitSpec::rate(10_000, Duration::from_secs(1)).concurrency(1);
            Worker::new(client, "calls")
                .limit("erp", erp)
                .workflow(CALLS, calls)
                .step(CALL, call)
        }
        "flaky" => Worker::new(client, "flaky")
            .workflow(FLAKY, flaky)
            .step(TRY, attempt),
        "sale" => Worker::new(client, "sale")
            .workflow(SALE, sale)
            .step(PAY, pay)
            .step(PACK, pack)
            .step(REFUND, refund),
        other => panic!("no worker {other}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    worker(&worker_kind(), &client).run().await.unwrap();
}

// ---- deploys and restarts

#[tokio::test(flavor = "multi_thread")]
async fn waiting_runs_finish_on_v1_while_v2_is_deployed_and_new_runs_start_on_v2() {
    let test = TestCluster::one_node().await;
    let old = test.worker("v1");
    test.wait_served("order", 1).await;
    test.client.start(ORDER, "early", 1).await.unwrap();
    test.wait_status("early", Status::Waiting).await;
    let _new = test.worker("both");
    test.wait_served("order", 2).await;
    old.stop(TIMEOUT).await.unwrap();
    let before = test.client.start(ORDER, "between", 1).await.unwrap();
    let deploy = wire::SetCurrentRequest {
        name: "order".to_owned(),
        version: 2,
        request_id: Client::request_id(),
    };
    test.client.set_current(deploy).await.unwrap();
    let late = test.client.start(ORDER, "late", 1).await.unwrap();
    for run in ["early", "between", "late"] {
        test.wait_status(run, Status::Waiting).await;
        let run = test.client.run(ORDER, run);
        run.signal(APPROVAL, true).id("yes").await.unwrap();
    }
    assert_eq!(test.result("early").await.unwrap(), "v1");
    assert_eq!(before.result_within(TIMEOUT).await.unwrap(), "v1");
    assert_eq!(late.result_within(TIMEOUT).await.unwrap(), "v2");
    let records = test.records();
    assert!(
        records.counts().values().all(|count| *count == 1),
        "{records:?}"
    );
    assert_eq!(records.0.len(), 6, "two steps in each run: {records:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_whose_version_has_no_worker_says_so_and_continues_when_one_connects() {
    let test = TestCluster::one_node().await;
    let old = test.worker("v1");
    test.wait_served("order", 1).await;
    test.client.start(ORDER, "early", 1).await.unwrap();
    test.wait_status("early", Status::Waiting).await;
    let _new = test.worker("v2");
    test.wait_served("order", 2).await;
    old.stop(TIMEOUT).await.unwrap();
    let run = test.client.run(ORDER, "early");
    run.signal(APPROVAL, true).id("yes").await.unwrap();
    test.wait_until("the explanation names the version", async |test| {
        let text = test.client.run_json("early").explain().await.ok()?;
        (text.contains("no worker") && text.contains("order@v1")).then_some(())
    })
    .await;
    let request = wire::ListWorkflowsRequest {};
    let known = test.client.list_workflows(request).await.unwrap();
    let versions = &known.workflows[0].versions;
    let v1 = versions.iter().find(|known| known.version == 1).unwrap();
    assert!(v1.stranded && v1.open_runs == 1, "{v1:?}");
    let _again = test.worker_named("v1", "v1-again");
    assert_eq!(test.result("early").await.unwrap(), "v1");
    let records = test.records();
    assert_eq!(records.count("early", "charge"), 1, "{records:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_of_all_nodes_under_load_loses_and_repeats_nothing() {
    let test = TestCluster::new().await;
    let _worker = test.worker("chain");
    test.wait_served("chain", 1).await;
    let load = Load::start(&test);
    for id in test.cluster.ids() {
        tokio::time::sleep(Duration::from_millis(300)).await; // load between two restarts
        let node = test.cluster.node(id);
        let status = node.stop(Duration::from_secs(20)).await.unwrap();
        assert!(
            status.success(),
            "node {id} exited with {status}:\n{}",
            node.log_tail(20)
        );
        node.restart().unwrap();
        test.cluster.wait_ready(TIMEOUT).await.unwrap();
    }
    load.stop_and_check(&test).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_waits_for_days_survives_a_restart_of_every_process() {
    let test = TestCluster::new().await;
    let worker = test.worker("month");
    test.wait_served("month", 1).await;
    let run = test.client.start(MONTH, "long", 1).await.unwrap();
    test.wait_status("long", Status::Waiting).await;
    let description = run.describe().await.unwrap();
    assert_eq!(description.worker, "", "a waiting run occupies no worker");
    worker.stop(TIMEOUT).await.unwrap();
    let restart_with_clock_ahead = async |ahead: &str| {
        test.cluster.stop(TIMEOUT).await.unwrap();
        for id in test.cluster.ids() {
            let node = test.cluster.node(id);
            node.set_env("HOLDFAST_TESTING__CLOCK_AHEAD", Some(ahead));
            node.restart().unwrap();
        }
        test.cluster.wait_ready(TIMEOUT).await.unwrap();
    };
    restart_with_clock_ahead("71h").await;
    let text = run.explain().await.unwrap();
    assert!(text.contains("sleep"), "one hour is left: {text}");
    restart_with_clock_ahead("73h").await;
    let _worker = test.worker_named("month", "month-later");
    test.wait_until("the run waits for approval", async |test| {
        let text = test.client.run_json("long").explain().await.ok()?;
        text.contains("approval").then_some(())
    })
    .await;
    run.signal(APPROVAL, true).id("yes").await.unwrap();
    assert_eq!(run.result_within(TIMEOUT).await.unwrap(), "Some(true)");
    let records = test.records();
    assert_eq!(records.0.len(), 2, "each step once: {records:?}");
}

// ---- retries, limits and undos

#[tokio::test(flavor = "multi_thread")]
async fn a_throttled_step_closes_its_limit_for_all_workers_and_uses_no_attempt() {
    let test = TestCluster::one_node().await;
    let _one = test.worker_named("calls", "calls-1");
    let _two = test.worker_named("calls", "calls-2");
    test.wait_served("calls", 1).await;
    let mut runs = Vec::new();
    for n in 0..8 {
        let run = test.client.start(CALLS, format!("call-{n}"), n);
        runs.push(run.await.unwrap());
    }
    for (n, run) in (0..).zip(&runs) {
        assert_eq!(run.result_within(TIMEOUT).await.unwrap(), n);
    }
    let records = test.records();
    let calls = || records.0.iter().filter(|record| record.what == "call");
    assert_eq!(calls().count(), 8, "{records:?}");
    // One step runs at a time, so every later one was admitted after the throttling, which closes the limit for a
    // second.
    let throttled = records.of("call-0", "throttled").next().unwrap();
    let later: Vec<&Record> = calls()
        .filter(|call| call.at_ms > throttled.at_ms)
        .collect();
    assert!(!later.is_empty(), "the throttled step was not repeated");
    for call in later {
        assert!(
            call.at_ms >= throttled.at_ms + 990,
            "{call:?} ran while the limit was closed: {throttled:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_step_is_retried_with_backoff_and_the_same_key_until_it_succeeds() {
    let test = TestCluster::one_node().await;
    let _worker = test.worker("flaky");
    test.wait_served("flaky", 1).await;
    let run = test.client.start(FLAKY, "flaky", 4).await.unwrap();
    assert_eq!(run.result_within(TIMEOUT).await.unwrap(), 5);
    let records = test.records();
    let tries: Vec<&Record> = records.of("flaky", "try").collect();
    let attempts: Vec<u32> = tries.iter().map(|record| record.attempt).collect();
    assert_eq!(attempts, [1, 2, 3, 4, 5]);
    let key = &tries[0].key;
    assert!(tries.iter().all(|record| record.key == *key), "{tries:?}");
    let fences = tries.iter().map(|record| record.fence);
    assert!(
        fences.is_sorted_by(|before, after| before < after),
        "{tries:?}"
    );
    let pause = tries[1].at_ms - tries[0].at_ms;
    assert!(pause >= 400, "{pause} ms, but the step asked for 400 ms");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_is_completed_refunded_or_paused_but_never_lost() {
    let test = TestCluster::one_node().await;
    let worker = test.worker("sale");
    test.wait_served("sale", 1).await;
    let start = async |kind: &str| {
        let run = test.client.start(SALE, kind, kind.to_owned());
        run.await.unwrap()
    };
    let (plain, sold_out) = (start("plain").await, start("sold-out").await);
    assert_eq!(plain.result_within(TIMEOUT).await.unwrap(), "paid plain");
    let failed = sold_out.result_within(TIMEOUT).await.unwrap_err();
    assert!(failed.to_string().contains("SOLD_OUT"), "{failed}");
    test.wait_status("sold-out", Status::Failed).await;
    let aborts = start("aborts").await;
    worker.wait_exit(TIMEOUT).await.unwrap();
    let _again = test.worker_named("sale", "sale-again");
    test.wait_status("aborts", Status::Paused).await;
    let text = aborts.explain().await.unwrap();
    assert!(text.contains("pay"), "{text}");
    let records = test.records();
    for (run, step, expected) in [
        ("plain", "pay", 1),
        ("plain", "refund", 0),
        ("sold-out", "pay", 1),
        ("sold-out", "refund", 1),
        ("aborts", "pay", 1),
        ("aborts", "pack", 0),
    ] {
        let count = records.count(run, step);
        assert_eq!(count, expected, "{run} {step}: {records:?}");
    }
}

// ---- replaced nodes

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lost_its_data_is_replaced_by_one_that_gets_a_snapshot() {
    let small_log = [
        ("HOLDFAST_RAFT__SNAPSHOT_ENTRIES", "50"),
        ("HOLDFAST_RAFT__KEEP_ENTRIES", "10"),
    ];
    let mut test = TestCluster::with_env(&small_log).await;
    let _worker = test.worker("chain");
    test.wait_served("chain", 1).await;
    let lost = 3;
    test.cluster.node(lost).kill9().unwrap();
    std::fs::remove_dir_all(test.cluster.data(lost)).unwrap();
    test.wait_until("the log is purged", async |test| {
        let id = format!("fill-{}", Client::request_id());
        let run = test.client.start(CHAIN, id, 20).await.ok()?;
        run.result_within(TIMEOUT).await.ok()?;
        let request = wire::ClusterStatusRequest::default();
        let status = test.client.cluster_status(request).await.ok()?;
        let mut groups = status.groups.iter();
        groups.any(|group| group.purged > 0).then_some(())
    })
    .await;
    let new = test.cluster.start_another().unwrap();
    test.cluster.wait_live(TIMEOUT).await.unwrap();
    let request = wire::ReplaceNodeRequest {
        old: u64::from(lost),
        peer: test.cluster.peers()[usize::from(new) - 1].clone(),
        ..wire::ReplaceNodeRequest::default()
    };
    let reply = test.client.cluster_replace(request).await.unwrap();
    assert_eq!(reply.node, u64::from(new));
    // With one of the old nodes killed, the quorum needs the new one.
    test.cluster.node(1).kill9().unwrap();
    let run = test.client.start(CHAIN, "after", 6).await.unwrap();
    assert_eq!(run.result_within(TIMEOUT).await.unwrap(), 15);
    let metrics = test.cluster.text(new, "/metrics").await.unwrap();
    assert!(
        metrics.contains("holdfast_raft_snapshots_installed_total"),
        "{metrics}"
    );
}
