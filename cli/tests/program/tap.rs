//! A node can write all that it applies to a file, its tap, in the form that the checkers of `holdfast-jepsen` read.

// With a dependency on the harness, each test of this crate would wait for its compilation.
#[path = "../../../jepsen/src/records/applied.rs"]
mod applied;

use std::{collections::BTreeMap, path::Path, process::Command, time::Duration};

use holdfast::{
    Cx, Fail, LimitSpec, Retry, Signal, Status, Step, StepCx, StepError, Undo, Worker, Workflow,
};

use self::applied::{AppliedCommand, AppliedEntry, TapEvent, Work};
use crate::support::{ClusterOptions, TIMEOUT, TestCluster, worker_client};

const ORDER: Workflow<u32, String> = Workflow::new("order");
const CHARGE: Step<u32, u32> = Step::new("charge");
const REFUND: Step<Undo<u32, u32>, ()> = Step::new("refund");
const SHIP: Step<u32, ()> = Step::new("ship");
const APPROVAL: Signal<bool> = Signal::new("approval");

async fn order(cx: Cx, n: u32) -> Result<String, Fail> {
    let charge = cx.step(CHARGE, n).limit("erp").undo(REFUND);
    let paid = charge
        .retry(Retry::exponential(Duration::from_millis(20)))
        .await?;
    let approved = cx.wait(APPROVAL).await?;
    cx.step(SHIP, n).await?;
    Ok(format!("{paid} {approved}"))
}

/// The first attempt of order 1 fails.
async fn charge(cx: StepCx, n: u32) -> Result<u32, StepError> {
    if n == 1 && cx.attempt() == 1 {
        return Err(StepError::Retryable {
            message: "not yet".to_owned(),
            after: None,
        });
    }
    Ok(n)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let erp = LimitSpec::rate(10_000, Duration::from_secs(1)).concurrency(1);
    Worker::new(&client, "shop")
        .limit("erp", erp)
        .workflow(ORDER, order)
        .step(CHARGE, charge)
        .step(REFUND, async |_: StepCx, _: Undo<u32, u32>| Ok(()))
        .step(SHIP, async |_: StepCx, _: u32| Ok(()))
        .run()
        .await
        .unwrap();
}

/// Starts three nodes with taps, a worker, and four orders that wait for approval. Then node 1 is killed and restarted,
/// three orders are approved, and one is cancelled.
async fn cluster_with_taps() -> TestCluster {
    let options = ClusterOptions {
        taps: true,
        ..ClusterOptions::default()
    };
    let test = TestCluster::start(options).await;
    let _worker = test.worker("shop");
    test.wait_served("order", 1).await;
    for n in 0..4 {
        let run = format!("order-{n}");
        test.client.start(ORDER, &run, n).await.unwrap();
        test.wait_status(&run, Status::Waiting).await;
    }
    test.cluster.node(1).kill9().unwrap();
    test.cluster.node(1).restart().unwrap();
    test.cluster.wait_live(TIMEOUT).await.unwrap();
    for n in 0..3 {
        let run = format!("order-{n}");
        test.call(&format!("run signal {run} approval true"))
            .exits_with(0, &[]);
        test.wait_status(&run, Status::Completed).await;
    }
    test.call("run cancel order-3").exits_with(0, &[]);
    test.wait_status("order-3", Status::Cancelled).await;
    test
}

/// All lines of a node's tap, once it contains the entry `last`.
async fn wait_tap(test: &TestCluster, node: u16, last: u64) -> Vec<(String, AppliedEntry)> {
    test.wait_until("a node has applied everything", async |test| {
        let lines = read_tap(&test.tap(node));
        lines
            .iter()
            .any(|(_, applied)| applied.index >= last)
            .then_some(lines)
    })
    .await
}

fn read_tap(path: &Path) -> Vec<(String, AppliedEntry)> {
    let text = std::fs::read_to_string(path).unwrap();
    // The node may still be writing the last line.
    let complete = text
        .split_inclusive('\n')
        .filter_map(|line| line.strip_suffix('\n'));
    complete
        .map(|line| {
            let applied = serde_json::from_str(line);
            let applied = applied.unwrap_or_else(|cause| panic!("{cause}: {line}"));
            (line.to_owned(), applied)
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_writes_the_same_applied_entries_in_the_form_of_the_checkers() {
    let test = cluster_with_taps().await;
    let last = read_tap(&test.tap(2)).last().unwrap().1.index;
    let mut by_index: BTreeMap<u64, AppliedEntry> = BTreeMap::new();
    let mut lines_of_node_1 = 0;
    for node in 1..=3 {
        let lines = wait_tap(&test, node, last).await;
        assert!(lines.windows(2).all(|pair| {
            let (before, after) = (pair[0].1.index, pair[1].1.index);
            after == before + 1 || (node == 1 && after <= before) // the restart
        }));
        for (line, applied) in lines {
            assert_eq!(serde_json::to_string(&applied).unwrap(), line);
            let applied = AppliedEntry { t: 0, ..applied };
            let other = by_index.entry(applied.index).or_insert(applied.clone());
            assert_eq!(*other, applied, "node {node}");
            lines_of_node_1 += usize::from(node == 1);
        }
    }
    assert!(
        lines_of_node_1 >= by_index.len(),
        "node 1 wrote {lines_of_node_1} of {} entries",
        by_index.len()
    );
    let entries: Vec<AppliedEntry> = by_index.into_values().collect();
    check_commands_of_order_1(&entries);
    check_events(&entries);
}

fn check_commands_of_order_1(entries: &[AppliedEntry]) {
    let commands: Vec<&AppliedCommand> = entries.iter().flat_map(|e| &e.commands).collect();
    let of_kind = |kind: &str| -> Vec<&AppliedCommand> {
        let applied = commands
            .iter()
            .filter(|c| c.kind == kind && c.answer == "ok");
        let of_order_1 = applied.filter(|c| c.run.as_deref().is_none_or(|run| run == "order-1"));
        of_order_1.copied().collect()
    };
    assert!(
        entries
            .iter()
            .any(|e| e.epoch == e.index && e.in_force == e.index)
    );
    assert!(entries.windows(2).all(|pair| pair[0].now <= pair[1].now));
    let start = &of_kind("start")[0];
    assert_eq!(start.name.as_deref(), Some("order"));
    assert_eq!(start.generation, Some(1));
    let signal = &of_kind("signal")[0];
    assert_eq!(signal.name.as_deref(), Some("approval"));
    assert!(signal.request.is_some());
    assert!(of_kind("attach")[0].session.is_some());
    assert!(
        of_kind("grant")
            .iter()
            .all(|c| c.fence.is_some() && c.session.is_some())
    );

    let advances = of_kind("advance");
    let results = advances.iter().flat_map(|c| &c.results);
    let outcomes: Vec<&str> = results.map(|r| r.outcome.as_str()).collect();
    assert_eq!(outcomes, ["retryable", "done", "done"]);
    let admitted = commands.iter().flat_map(|c| &c.admitted);
    let of_order_1 = admitted.filter(|(run, _)| run == "order-1").count();
    assert_eq!(of_order_1, 2, "one admission for each attempt");
}

fn check_events(entries: &[AppliedEntry]) {
    let events: Vec<&TapEvent> = entries.iter().flat_map(|e| &e.events).collect();
    let mut attempts = Vec::new();
    for event in &events {
        if let TapEvent::LeaseBegan {
            work: Work::Step { run, .. },
            fence,
            attempt,
            ..
        } = event
        {
            let is_end = |event: &&&TapEvent| matches!(event, TapEvent::LeaseEnded { fence: of, .. } if of == fence);
            assert_eq!(events.iter().filter(is_end).count(), 1);
            attempts.extend(attempt.filter(|_| run == "order-1"));
        }
    }
    assert_eq!(attempts, [1, 2, 1]);
    assert!(events.iter().any(|event| {
        matches!(event, TapEvent::Ready { work: Work::Drive { run }, priority: 0, .. } if run == "order-1")
    }));
    assert!(events.iter().any(|event| {
        matches!(event, TapEvent::SessionAttached { process, .. } if !process.is_empty())
    }));
    let statuses = |id: &str| -> Vec<&str> {
        let statuses = events.iter().filter_map(|event| match event {
            TapEvent::Run { run, status, .. } if run == id => Some(status.as_str()),
            _ => None,
        });
        statuses.collect()
    };
    assert_eq!(statuses("order-1").first(), Some(&"READY"));
    assert_eq!(statuses("order-1").last(), Some(&"COMPLETED"));
    assert_eq!(statuses("order-3").last(), Some(&"CANCELLED"));
}

#[test]
fn a_node_does_not_start_with_a_tap_that_it_cannot_write() {
    let data = tempfile::tempdir().unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_holdfast"))
        .args(["serve", "--node-id", "1", "--chaos-tap", "/proc/tap.jsonl"])
        .args(["--set", "listen.api=127.0.0.1:0"])
        .args(["--set", "listen.peer=127.0.0.1:0"])
        .args(["--set", "listen.admin=127.0.0.1:0"])
        .arg("--data")
        .arg(data.path())
        .output()
        .unwrap();
    assert!(!output.status.success());
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("tap /proc/tap.jsonl"), "{stderr}");
}
