//! The demo processes every order exactly once, although nodes and workers are killed.

use std::{
    process::{Command, Output},
    time::Duration,
};

use holdfast_local::cluster::{Process, ProcessSpec};
use serde_json::{Value, json};

use crate::{http_client, support::RAFT_TIMES};

/// Runs the demo on its own ports and in its own folder.
fn demo(port_base: u16, args: &[&str]) -> Output {
    let cache = tempfile::tempdir().unwrap();
    let port_base = port_base.to_string();
    Command::new(env!("CARGO_BIN_EXE_holdfast"))
        .args(["demo", "--exit", "--port-base", &port_base])
        .args(args)
        .envs(RAFT_TIMES) // which the nodes inherit
        .env("XDG_CACHE_HOME", cache.path())
        .output()
        .unwrap()
}

/// Asserts that the audit found nothing wrong, and returns what the demo printed.
fn audited(output: &Output) -> String {
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stdout}\n{stderr}");
    assert!(stdout.contains("0 lost · 0 duplicates"), "{stdout}");
    stdout
}

#[test]
fn every_order_survives_a_killed_leader_charged_exactly_once() {
    let text = audited(&demo(21_000, &["--orders", "16", "--kill", "leader"]));
    assert!(text.contains("SIGKILL"), "{text}");
    assert!(text.contains("no leader for"), "{text}");
}

#[test]
fn every_order_survives_a_killed_leader_with_three_partitions() {
    let args = ["--orders", "16", "--kill", "leader", "--partitions", "3"];
    audited(&demo(23_000, &args));
}

#[test]
fn every_order_survives_a_killed_follower() {
    audited(&demo(25_000, &["--orders", "16", "--kill", "follower"]));
}

#[test]
fn every_order_survives_a_killed_worker_and_no_completed_step_is_repeated() {
    audited(&demo(27_000, &["--orders", "16", "--kill", "worker"]));
}

#[test]
fn every_order_survives_nodes_that_are_killed_by_chance_again_and_again() {
    let args = ["--orders", "80", "--kill", "loop", "--seed", "20"];
    let text = audited(&demo(31_000, &args));
    assert!(text.lines().next().unwrap().ends_with("seed 20"), "{text}");
    let kills = text.matches("random").count();
    assert!(kills >= 2, "only {kills} kills: {text}");
    assert!(text.matches("is back").count() >= kills - 1, "{text}");
}

/// Asks until there is an answer, for up to a minute.
async fn wait_for<T>(what: &str, ask: impl AsyncFn() -> Option<T>) -> T {
    for _ in 0..600 {
        if let Some(answer) = ask().await {
            return answer;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("waited in vain for {what}");
}

/// Returns the status of the response.
async fn play(api: &str, action: &str) -> u16 {
    let request = http_client().post(format!("{api}/api/v1/demo/show"));
    let request = request.header("content-type", "application/json");
    let response = request.body(json!({ "action": action }).to_string()).send();
    response.await.unwrap().status().as_u16()
}

/// The state of the show, once no action is in progress and `is_wanted` accepts it.
async fn show_when(api: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    let show = wait_for("the show", async || {
        let response = http_client()
            .get(format!("{api}/api/v1/demo/show"))
            .send()
            .await
            .ok()?;
        let show: Value = serde_json::from_str(&response.text().await.ok()?).ok()?;
        assert_eq!(show["problem"], Value::Null);
        (show["busy"] == false && is_wanted(&show)).then_some(show)
    });
    show.await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_show_measures_each_kill_and_brings_back_what_it_has_killed() {
    let cache = tempfile::tempdir().unwrap();
    let log = cache.path().join("demo.log");
    let spec = ProcessSpec::new("demo", env!("CARGO_BIN_EXE_holdfast"), log)
        .args(["demo", "--orders", "4", "--kill", "none"])
        .args(["--port-base", "26500"])
        .envs(RAFT_TIMES)
        .env("XDG_CACHE_HOME", cache.path().to_str().unwrap());
    let demo = Process::start(spec).unwrap();
    let api = wait_for("the address of the console", async || {
        let line = demo.log_tail(1);
        let (text, _) = line.split_once(" · Ctrl-C")?;
        Some(text.rsplit_once(' ')?.1.to_owned())
    });
    let api = api.await;
    assert_eq!(play(&api, "kill_everything").await, 422);
    assert_eq!(play(&api, "start_orders").await, 202);
    show_when(&api, |show| show["orders"]["started"] == 50).await;
    assert_eq!(play(&api, "kill_worker").await, 202);
    assert_eq!(play(&api, "kill_leader").await, 409, "one at a time");
    for _ in 0..2 {
        show_when(&api, |_| true).await;
        assert_eq!(play(&api, "kill_leader").await, 202);
    }
    let show = show_when(&api, |show| show["orders"]["audit"].is_array()).await;
    let orders = json!({ "round": 1, "started": 50, "completed": 50, "lost": 0, "audit": [] });
    assert_eq!(show["orders"], orders);
    let kills = show["kills"].as_array().unwrap();
    assert_eq!(kills.len(), 3, "{show}");
    assert_eq!(kills[0]["takeover"]["by"], "a new worker", "{show}");
    assert!(kills[0]["open"].as_u64().unwrap() > 0, "{show}");
    for kill in kills {
        assert!(kill["takeover"]["seconds"].is_f64(), "{show}");
        assert_eq!(kill["continued"], kill["open"], "{show}");
    }
}

#[test]
fn an_unreachable_cluster_has_exit_code_7_and_its_address_in_the_message() {
    let output = Command::new(env!("CARGO_BIN_EXE_holdfast"))
        .args(["--endpoints", "127.0.0.1:1", "doctor", "healthcheck"])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(7));
    assert!(String::from_utf8_lossy(&output.stderr).contains("127.0.0.1:1"));
}
