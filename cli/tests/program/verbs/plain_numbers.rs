//! A duration without a unit is in seconds, as release 0.1.1 has documented, and gets a warning that names the unit.

use holdfast_proto::address;
use reqwest::Method;
use serde_json::{Value, json};

use super::cluster_with_worker;
use crate::support::{TestCluster, call_args};

/// Sends a request that has to succeed. Returns the warnings and the body of the response.
async fn send(test: &TestCluster, method: Method, path: &str, body: Value) -> (Vec<String>, Value) {
    let address = address::without_scheme(&test.endpoints()[0]).to_owned();
    let request = reqwest::Client::new().request(method, format!("http://{address}/api/v1{path}"));
    let request = if body.is_null() {
        request
    } else {
        request.json(&body)
    };
    let response = request.send().await.unwrap();
    let status = response.status();
    let warnings = response.headers().get_all("warning").iter();
    let warnings = warnings.map(|warning| warning.to_str().unwrap().to_owned());
    let warnings = warnings.collect();
    let body: Value = response.json().await.unwrap();
    assert!(status.is_success(), "{path}: {body}");
    (warnings, body)
}

fn header(typed: &str) -> String {
    format!("299 - \"{typed} has no unit, and is read as seconds; write {typed}s\"")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_number_in_an_option_is_in_seconds_with_a_warning() {
    let (test, _worker) = cluster_with_worker().await;
    let times = "--every 30 --catch-up 120 --jitter 5 --timeout 3600";
    let created = test.call(&format!(
        "schedule create often --workflow order --input waits {times}"
    ));
    created.exits_with(
        0,
        &[
            "warning: --every 30 has no unit, and is read as seconds; write 30s",
            "--catch-up 120 has no unit",
            "--jitter 5 has no unit",
            "--timeout 3600 has no unit",
        ],
    );
    let schedule = test.call("schedule show often -o json").json();
    let shown = ["every", "catch_up", "jitter", "timeout"].map(|name| schedule[name].as_str());
    assert_eq!(shown, ["30s", "2m", "5s", "1h"].map(Some));
    test.call("limit set mails --rate 5/30")
        .exits_with(0, &["--rate 5/30 has no unit", "write 5/30s"]);
    let limits = test.call("limit list -o json");
    limits.exits_with(0, &["\"5/30s\""]);

    let with_unit = test.call("schedule update often --every 45s --timeout 0");
    assert!(!with_unit.exits_with(0, &[]).stderr.contains("warning"));
    test.call("schedule update often --every 3M")
        .exits_with(2, &["minutes or months"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_number_over_http_is_in_seconds_with_a_warning() {
    let (test, _worker) = cluster_with_worker().await;
    let (warnings, _) = send(
        &test,
        Method::PUT,
        "/limits/mails",
        json!({ "rate": "5/30" }),
    )
    .await;
    assert_eq!(warnings, [header("5/30")]);
    test.call("limit list -o json")
        .exits_with(0, &["\"5/30s\""]);

    let schedule = json!({ "name": "often", "workflow": "order", "input": "waits", "every": 30, "jitter": "5" });
    let (warnings, _) = send(&test, Method::POST, "/schedules", schedule).await;
    assert_eq!(warnings, [header("30"), header("5")]);
    let (warnings, schedule) = send(&test, Method::GET, "/schedules/often", Value::Null).await;
    assert_eq!((warnings, &schedule["every"]), (vec![], &json!("30s")));

    let start = json!({ "workflow": "order", "id": "one", "input": "waits", "timeout": 600 });
    assert_eq!(
        send(&test, Method::POST, "/runs", start).await.0,
        [header("600")]
    );
    let result = send(
        &test,
        Method::GET,
        "/runs/one/result?wait=0.01",
        Value::Null,
    );
    assert_eq!(result.await.0, [header("0.01")]);

    let every = "/cluster/settings/backup.every";
    let (warnings, settings) = send(&test, Method::PUT, every, json!({ "value": 7200 })).await;
    assert_eq!(warnings, [header("7200")]);
    assert!(settings.to_string().contains("\"2h\""), "{settings}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_number_in_a_setting_is_in_seconds_with_a_warning_unless_it_deletes_data() {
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
    check("lease.term=10").exits_with(0, &["lease.term: 10 has no unit", "write 10s", "are valid"]);
    check("lease.term=2M").exits_with(2, &["minutes or months"]);
    check("retention.completed=7").exits_with(2, &["has no unit"]);

    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    test.call("cluster set lease.term=10")
        .exits_with(0, &["lease.term is 10s", "write 10s"]);
    for setting in ["retention.completed=7", "backup.keep=7"] {
        test.call(&format!("cluster set {setting} --yes"))
            .exits_with(2, &["a number with a unit"]);
    }
    let size = test.call("cluster set raft.snapshot_rate=2000000");
    assert!(!size.exits_with(0, &[]).stderr.contains("warning"));
}
