//! A duration without a unit is refused wherever it is typed, and the message names the unit.

use holdfast_proto::address;
use reqwest::Method;
use serde_json::json;

use super::cluster_with_worker;
use crate::{
    http_client,
    support::{TestCluster, call_args},
};

#[test]
fn a_plain_number_in_an_option_is_refused_with_the_forms_that_it_may_mean() {
    for option in [
        "schedule create often --workflow order --every",
        "schedule update often --catch-up",
        "schedule update often --jitter",
        "schedule update often --timeout",
        "run start order --timeout",
        "run restart one --timeout",
        "run result one --within",
        "batch start rows.csv --workflow order --timeout",
        "worker drain one --grace",
    ] {
        let call = |value| call_args(&option.split(' ').chain([value]).collect::<Vec<_>>());
        call("30").exits_with(2, &["\"30\" has no unit", "30s"]);
        call("3M").exits_with(2, &["minutes or months"]);
    }
}

#[test]
fn a_rate_without_a_unit_is_refused() {
    call_args(&["limit", "set", "mails", "--rate", "5/30"]).exits_with(2, &["has no unit", "30s"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_number_over_http_is_refused() {
    let (test, _worker) = cluster_with_worker().await;
    let address = address::without_scheme(&test.endpoints()[0]).to_owned();
    let schedule = json!({ "name": "often", "workflow": "order", "input": "waits", "every": 30 });
    let start = json!({ "workflow": "order", "id": "one", "input": "waits", "timeout": "600" });
    let every = "/cluster/settings/backup.every";
    for (method, path, body) in [
        (Method::PUT, "/limits/mails", json!({ "rate": "5/30" })),
        (Method::POST, "/schedules", schedule),
        (Method::POST, "/runs", start),
        (Method::PUT, every, json!({ "value": 7200 })),
    ] {
        let url = format!("http://{address}/api/v1{path}");
        let request = http_client().request(method, url).json(&body);
        let response = request.send().await.unwrap();
        let (status, text) = (response.status(), response.text().await.unwrap());
        assert!(
            status.is_client_error() && text.contains("unit"),
            "{path}: {status} {text}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_number_in_a_setting_is_refused_unless_it_is_a_size() {
    let check = |setting| {
        call_args(&[
            "serve",
            "--node-id",
            "1",
            "--set",
            setting,
            "--check-config",
        ])
    };
    check("lease.term=10").exits_with(2, &["lease.term", "has no unit", "10s"]);
    check("lease.term=2M").exits_with(2, &["minutes or months"]);
    check("retention.completed=7").exits_with(2, &["a number with a unit"]);

    let test = TestCluster::one_node().await;
    for setting in ["lease.term=10", "retention.completed=7", "backup.keep=7"] {
        test.call(&format!("cluster set {setting} --yes"))
            .exits_with(2, &["unit"]);
    }
    test.call("cluster set raft.snapshot_rate=2000000")
        .exits_with(0, &[]);
}
