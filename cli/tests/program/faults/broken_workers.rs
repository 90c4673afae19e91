//! One broken worker beside a good one lets no run give up, and is named.

use std::time::Duration;

use futures::future::try_join_all;
use holdfast::{Client, Cx, Fail, Retry, Step, StepCx, StepError, Worker, Workflow, wire};

use crate::support::{TIMEOUT, TestCluster, worker_name};

const EXPORT: Workflow<String, String> = Workflow::new("export");
const UPLOAD: Step<String, String> = Step::new("upload");

/// A second attempt at the broken worker would pause the run.
async fn export(cx: Cx, how: String) -> Result<String, Fail> {
    let upload = cx
        .step(UPLOAD, how.clone())
        .retry(Retry::fixed(Duration::from_millis(20)).max_attempts(2));
    Ok(match how.as_str() {
        "hangs" => upload.timeout(Duration::from_secs(2)).await?,
        "fails-from-queue" => upload.queue("exports").await?,
        _ => upload.await?,
    })
}

async fn upload(_: StepCx, how: String) -> Result<String, StepError> {
    match worker_name().as_str() {
        "broken" if how == "hangs" => std::future::pending().await,
        "broken" => Err(std::io::Error::other("no route to the archive").into()),
        name => Ok(name.to_owned()),
    }
}

pub(super) fn worker(client: &Client) -> Worker {
    Worker::new(client, "exports")
        .name(&worker_name())
        .workflow(EXPORT, export)
        .step(UPLOAD, upload)
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_go_to_the_good_worker_and_the_broken_one_is_named() {
    for how in ["fails", "hangs", "fails-from-queue"] {
        let test = TestCluster::one_node().await;
        let _workers = ["good", "broken"].map(|name| test.worker_named("exports", name));
        let workers = async || {
            test.client
                .list_workers(wire::ListWorkersRequest {})
                .await
                .unwrap()
                .workers
        };
        test.wait_until("two workers", async |_| {
            (workers().await.len() == 2).then_some(())
        })
        .await;
        let export = async |_| {
            let run = test
                .client
                .start(EXPORT, Client::request_id(), how.to_owned())
                .await;
            run.unwrap().result_within(TIMEOUT).await
        };
        test.wait_until("a worker counts as failing", async |_| {
            assert_eq!(
                try_join_all((0..10).map(export)).await.unwrap(),
                ["good"; 10],
                "{how}"
            );
            workers().await.into_iter().find(|worker| worker.failing)
        })
        .await;
        let list = test.call("worker list").stdout;
        let row = |name| list.lines().find(|row| row.starts_with(name)).unwrap();
        let failures = |name| row(name).split_whitespace().nth_back(1);
        assert!(
            row("broken").contains("failing") && failures("good") == Some("0"),
            "{list}"
        );
        let has_warning = async |test: &TestCluster| {
            test.call("cluster status")
                .stdout
                .find("a worker is failing or stalled")
        };
        test.wait_until("a warning", has_warning).await;
    }
}
