//! Commands treat a cluster with several partitions as one.

use holdfast::{Cx, Fail, Worker, Workflow, wire};
use serde_json::{Value, json};

use crate::{
    http_client,
    support::{ClusterOptions, TestCluster, worker_client},
};

const JOB: Workflow<u32, u32> = Workflow::new("job");

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let echo = async |_: Cx, n: u32| Ok::<_, Fail>(n);
    Worker::new(&client, "jobs")
        .workflow(JOB, echo)
        .run()
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_ids_fit_their_serial_key_and_lists_have_each_row_once() {
    let options = ClusterOptions {
        nodes: 1,
        partitions: 3,
        ..Default::default()
    };
    let test = TestCluster::start(options).await;
    test.wait_newest_level().await;
    let _worker = test.worker("jobs");
    let is_everywhere = async |test: &TestCluster| {
        let listed = test
            .client
            .list_workers(wire::ListWorkersRequest {})
            .await
            .ok()?;
        (listed.workers.len() == 3).then_some(())
    };
    test.wait_until("the worker has joined all partitions", is_everywhere)
        .await;
    generated_ids_fit_their_serial_key(&test).await;
    lists_have_each_row_once(&test);
}

async fn generated_ids_fit_their_serial_key(test: &TestCluster) {
    let started = test.call("run start job 7 --serial-key ada -o id");
    let id = started.exits_with(0, &["ada~"]).stdout.trim();
    assert_eq!(test.result(id).await.unwrap(), 7);

    let address = &test.endpoints()[0];
    let url = format!(
        "http://{}/api/v1/runs",
        address.trim_start_matches("http://")
    );
    let body = json!({ "workflow": "job", "input": 8, "serial_key": "ada" });
    for status in [201, 200] {
        let request = http_client().post(&url).header("idempotency-key", "k1");
        let response = request.json(&body).send().await.unwrap();
        assert_eq!(response.status(), status);
        assert_eq!(response.json::<Value>().await.unwrap()["id"], "ada~k1");
    }
}

fn lists_have_each_row_once(test: &TestCluster) {
    test.call("limit set crm --concurrency 5")
        .exits_with(0, &[]);
    for list in ["worker list", "limit list", "deploy list", "queue list"] {
        assert_eq!(
            test.call(list).lines().len(),
            2,
            "{list} has a header and a row"
        );
        assert_eq!(
            test.call(&format!("{list} -o id")).lines().len(),
            1,
            "{list}"
        );
    }
    test.call("limit list")
        .exits_with(0, &["5 at a time in each partition", "1,2,3"]);
    assert_eq!(test.call("limit show crm").lines().len(), 4);
}
