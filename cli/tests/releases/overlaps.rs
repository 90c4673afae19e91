//! Rules for overlaps and workflows for trouble, beside nodes and workers of release 0.3.0.

use std::path::Path;

use holdfast::{Cx, Status, Worker, Workflow};
use holdfast_local::cluster::{Process, ProcessSpec};
use serde_json::{Value, json};

use crate::{
    support::{ClusterOptions, TIMEOUT, TestCluster, worker_client},
    upgrade::{build_released, make_leader, replace_program},
};

/// The last release without them.
const RELEASE: &str = "0.3.0";

/// The worker `office` of the release has a workflow with this name, which sleeps.
const LUNCH: Workflow<Value, Value> = Workflow::new("lunch");

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let worker = Worker::new(&worker_client().await, "office");
    let worker = worker.workflow(LUNCH, async |_: Cx, input: Value| Ok(input));
    worker.run().await.unwrap();
}

/// Uses HTTP, because other clients choose the node, and try for a while.
async fn assert_each_node_refuses(test: &TestCluster) {
    let http = reqwest::Client::new();
    let start = json!({ "workflow": "lunch", "id": "k~1", "serial_key": "k", "overlap": "skip" });
    let setting = json!({ "value": "lunch" });
    for node in test.endpoints() {
        let settings = format!("{node}/api/v1/cluster/settings/trouble.workflow");
        for (request, word) in [
            (
                http.post(format!("{node}/api/v1/runs")).json(&start),
                "overlap",
            ),
            (http.put(settings).json(&setting), "trouble"),
        ] {
            // A node that does not know the new leader yet refuses for that reason.
            test.wait_until(&format!("{node} refuses {word}"), async |_| {
                let response = request.try_clone().unwrap().send().await.unwrap();
                assert!(
                    [422, 503].contains(&response.status().as_u16()),
                    "{response:?}"
                );
                let problem: Value = response.json().await.unwrap();
                problem["detail"].as_str()?.contains(word).then_some(())
            })
            .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: scripts/test/releases --night"]
async fn rules_and_trouble_begin_after_the_upgrade_and_an_old_worker_gets_no_collected_run() {
    let released = build_released(&[RELEASE]);
    let office = build_released(&[RELEASE, "office"]);
    let current = Path::new(env!("CARGO_BIN_EXE_holdfast"));
    let test = TestCluster::start(ClusterOptions {
        program: &released,
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    let worker = test.worker("office");
    test.wait_served("lunch", 1).await;
    worker.stop(TIMEOUT).await.unwrap();
    test.call("run start lunch ada --id k~1 --serial-key k --overlap skip")
        .exits_with(2, &["need release 0.4.0"]);
    for id in [1, 2] {
        replace_program(&test, id, current).await;
    }
    for leader in [3, 1] {
        make_leader(&test, leader).await;
        assert_each_node_refuses(&test).await;
    }

    replace_program(&test, 3, current).await;
    test.wait_newest_level().await;
    test.call("run show k~1").exits_with(3, &[]);
    test.call("cluster unset trouble.workflow")
        .exits_with(3, &["is not set"]);
    test.call("cluster set trouble.workflow=lunch")
        .exits_with(0, &[]);
    for (key, rule) in [
        ("list", "collect --max-items 2 --max-wait 1h"),
        ("last", "debounce --quiet-time 10ms --max-wait 10ms"),
    ] {
        for guest in ["ada", "eve"] {
            let start = format!(
                "run start lunch {guest} --id {key}~{guest} --serial-key {key} --overlap {rule} -o id"
            );
            assert_eq!(
                test.call(&start).exits_with(0, &[]).stdout,
                format!("{key}~ada\n")
            );
        }
    }

    let old = ProcessSpec::new("old", &office, test.folder().join("old.log"));
    let _old = Process::start(old.env("HOLDFAST_ENDPOINTS", test.endpoints().join(","))).unwrap();
    // The old worker takes a run that became ready after the list.
    test.wait_status("last~ada", Status::Waiting).await;
    test.call("run explain list~ada")
        .exits_with(0, &["for a worker of a newer release"]);
    let _current = test.worker_named("office", "again");
    assert_eq!(
        test.result("list~ada").await.unwrap(),
        json!(["ada", "eve"])
    );
}
