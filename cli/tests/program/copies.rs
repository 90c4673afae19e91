//! Copies of runs, with which benchmarks fill their stores, equal runs that a worker has executed.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use holdfast::{Cx, Fail, Runs, Status, Worker, Workflow, wire};
use holdfast_local::cluster::Process;
use holdfast_node::backup::{Copies, NewRun, add_copies};

use super::backup::{back_up, call, form_restored, restore};
use crate::support::{ClusterOptions, TestCluster, worker_client};

const KEEP: Workflow<String, ()> = Workflow::new("keep");
const SLEEP: Workflow<u64, u64> = Workflow::new("sleep");
const FINISHED: u64 = 200;
const WAITING: u64 = 100;
const MONTH_MS: u64 = 30 * 86_400_000;

async fn sleep(cx: Cx, ms: u64) -> Result<u64, Fail> {
    cx.sleep(Duration::from_millis(ms)).await?;
    Ok(ms)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other test"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = Worker::new(&client, "runs")
        .workflow(KEEP, async |_, _: String| Ok(()))
        .workflow(SLEEP, sleep);
    worker.run().await.unwrap();
}

async fn serve(test: &TestCluster) -> Process {
    let worker = test.worker("runs");
    test.wait_served("keep", 1).await;
    test.wait_served("sleep", 1).await;
    worker
}

fn finished(number: u64) -> (String, String) {
    (format!("finished-{number}"), format!("input {number}"))
}

fn waiting(number: u64) -> String {
    format!("waiting-{number}")
}

/// Lets the worker execute these runs.
async fn execute(test: &TestCluster, finished_runs: Range<u64>, waiting_runs: Range<u64>) {
    for number in finished_runs {
        let (id, input) = finished(number);
        test.client.start(KEEP, id, input).result().await.unwrap();
    }
    for number in waiting_runs.clone() {
        let start = test.client.start(SLEEP, waiting(number), MONTH_MS);
        start.await.unwrap();
    }
    for number in waiting_runs {
        test.wait_status(&waiting(number), Status::Waiting).await;
    }
}

/// Copies of the first run of each kind.
fn copies() -> [Copies; 2] {
    let finished = Copies {
        original: finished(0).0,
        numbers: 1..FINISHED,
        run: Box::new(|number| {
            let (id, input) = finished(number);
            let input = serde_json::json!(input).to_string();
            NewRun { id, input }
        }),
    };
    let waiting = Copies {
        original: waiting(0),
        numbers: 1..WAITING,
        run: Box::new(|number| NewRun {
            id: waiting(number),
            input: MONTH_MS.to_string(),
        }),
    };
    [finished, waiting]
}

/// Workflow, version and status of each run in a list.
async fn list(mut runs: Runs) -> BTreeMap<String, (String, u32, Status)> {
    let mut found = BTreeMap::new();
    while let Some(page) = runs.page().await.unwrap() {
        let page = page.into_iter();
        found.extend(page.map(|run| (run.id, (run.workflow, run.version, run.status))));
    }
    found
}

/// What a run has done, without times and places in the log.
async fn history(test: &TestCluster, run: &str) -> (wire::RunDescription, Vec<wire::JournalRow>) {
    let run = test.client.run_json(run);
    let described = run.describe_with_input().await.unwrap();
    let described = wire::RunDescription {
        input: described.input,
        output: described.output,
        journal_rows: described.journal_rows,
        ..wire::RunDescription::default()
    };
    let journal = run.journal(true).await.unwrap().into_iter();
    let journal = journal.map(|row| wire::JournalRow {
        at_unix_ms: 0,
        position: None,
        ..row
    });
    (described, journal.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_filled_with_copies_equals_one_whose_runs_were_all_executed() {
    let executed = TestCluster::start(ClusterOptions {
        nodes: 1,
        ..ClusterOptions::default()
    });
    let executed = executed.await;
    let _worker = serve(&executed).await;
    execute(&executed, 0..1, 0..1).await;
    let backups = executed.folder().join("backups");
    back_up(&executed, &backups);
    execute(&executed, 1..FINISHED, 1..WAITING).await;

    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("n1");
    restore(&backups, &data, &[]).exits_with(0, &[]);
    tokio::task::block_in_place(|| add_copies(&data, &copies()).unwrap());
    let copied = TestCluster::start(ClusterOptions {
        nodes: 1,
        folder: Some(folder.path()),
        is_formed: false,
        ..ClusterOptions::default()
    });
    let copied = copied.await;
    form_restored(&copied).await;

    for (status, count) in [(Status::Completed, FINISHED), (Status::Waiting, WAITING)] {
        let runs = |test: &TestCluster| list(test.client.runs().status(status).page_size(500));
        let expected = runs(&executed).await;
        assert_eq!(expected.len() as u64, count);
        assert_eq!(runs(&copied).await, expected);
    }
    for run in ["finished-0", "finished-7", "waiting-0", "waiting-7"] {
        let expected = history(&executed, run).await;
        assert_eq!(history(&copied, run).await, expected, "{run}");
    }
    let backups = copied.folder().join("backups");
    back_up(&copied, &backups);
    let verify = format!("backup verify --from {}", backups.display());
    call(&copied, &verify).exits_with(0, &["is intact"]);

    let _worker = serve(&copied).await;
    let checked = copied.wait_until("a worker replays the waiting runs", async |test| {
        Some(call(test, "deploy check sleep@v1")).filter(|checked| checked.code == Some(0))
    });
    checked
        .await
        .exits_with(0, &["sleep@v1 fits all 100 open runs"]);
    execute(&copied, FINISHED..FINISHED + 1, WAITING..WAITING + 1).await;
    let cancelled = copied.client.run(SLEEP, "waiting-7");
    cancelled.cancel("").await.unwrap();
    copied.wait_status("waiting-7", Status::Cancelled).await;
}
