//! Invalid input, full disks, lost quorums and killed workers lose nothing acknowledged, and messages say what to do.
//!
//! `docs/internals/catalogue.md` lists all such cases with their tests.

mod broken_workers;
mod erasure;
mod full_disk;
mod hangs;
mod input;
mod outside_jobs;
mod proxies;
mod quorum;
mod recovery;
mod storage;
mod workers;

use std::time::{Duration, Instant};

use holdfast::{Client, Cx, Fail, Retry, Run, Signal, Step, StepCx, StepError, Worker, Workflow};

use crate::support::{
    Record, TestCluster, chains, is_first, record, wait_for_mark, worker_client, worker_kind,
    worker_name,
};

const SHOP: Workflow<String, String> = Workflow::new("shop");
const CHARGE: Step<String, ()> = Step::new("charge");
const WORK: Step<String, String> = Step::new("work");
const MISSPELT: Step<String, ()> = Step::new("chrge");
const GO: Signal<bool> = Signal::new("go");

/// Charges, works, and returns the name of the worker that did the work.
async fn shop(cx: Cx, kind: String) -> Result<String, Fail> {
    cx.step(CHARGE, kind.clone()).await?;
    match kind.as_str() {
        "misspelt" => cx.step(MISSPELT, kind.clone()).await?,
        "waits" => {
            cx.wait(GO).await?;
        }
        "function-panics" => panic!("the shop is on fire"),
        _ => {}
    }
    let retry = Retry::fixed(Duration::from_millis(20));
    let work = cx.step(WORK, kind.clone());
    let work = if kind == "hangs" {
        work.timeout(Duration::from_secs(1))
    } else {
        work.retry(retry)
    };
    Ok(work.await?)
}

async fn work(cx: StepCx, kind: String) -> Result<String, StepError> {
    record(&cx, "work");
    let is_first = is_first(cx.run_id());
    match kind.as_str() {
        "panics" if is_first => panic!("out of paper"),
        "oversize" => return Ok("x".repeat(33 << 20)),
        // It never awaits, so only the end of the process can stop it.
        "hangs" if is_first => std::thread::sleep(Duration::from_secs(600)),
        "holds" if is_first => return Err(work_until_cancelled(&cx).await),
        "freezes" if is_first => wait_for_mark("thaws").await,
        _ => {}
    }
    Ok(worker_name())
}

/// Records whether the cancellation came as soon as no time was left.
async fn work_until_cancelled(cx: &StepCx) -> StepError {
    let mut expired: Option<Instant> = None;
    loop {
        tokio::select! {
            () = cx.cancelled() => break,
            () = tokio::time::sleep(Duration::from_millis(10)) => {}
        }
        if cx.lease_remaining().is_zero() {
            expired.get_or_insert_with(Instant::now);
        }
    }
    let is_late = expired.is_some_and(|at| at.elapsed() > Duration::from_millis(400));
    record(cx, if is_late { "stopped-late" } else { "stopped" });
    StepError::Stopped
}

fn worker(kind: &str, client: &Client) -> Worker {
    match kind {
        "shop" => Worker::new(client, "shop")
            .workflow(SHOP, shop)
            .step(WORK, work)
            .step(CHARGE, async |cx: StepCx, _| {
                record(&cx, "charge");
                Ok(())
            }),
        "chain" => chains::worker(client, Duration::from_millis(30)),
        "payments" => hangs::worker(client),
        "exports" => broken_workers::worker(client),
        "films" => outside_jobs::worker(client),
        other => panic!("no worker {other}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    worker(&worker_kind(), &client).run().await.unwrap();
}

/// Starts a run of the workflow `shop`. Its id is its kind.
async fn start(test: &TestCluster, kind: &str) -> Run<String> {
    let run = test.client.start(SHOP, kind, kind.to_owned()).await;
    run.unwrap()
}

/// Asserts that the step `work` was repeated once, with the same key and a higher fence, and that no other step was.
/// Returns the record of the second attempt.
fn second_work(test: &TestCluster, run: &str) -> Record {
    let records = test.records();
    let counts = (records.count(run, "charge"), records.count(run, "work"));
    assert_eq!(counts, (1, 2), "{records:?}");
    let work: Vec<&Record> = records.of(run, "work").collect();
    assert!(work[1].fence > work[0].fence, "{records:?}");
    assert_eq!(work[1].key, work[0].key, "{records:?}");
    work[1].clone()
}
