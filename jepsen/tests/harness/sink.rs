//! Tests of the sink over HTTP, with many calls at once; its file must agree with its answers.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_jepsen::records::{Effect, SinkResponse};
use holdfast_jepsen::sink::{Sink, SinkAction, SinkCall, SinkClient, SinkMode};
use holdfast_local::cluster::free_port;
use holdfast_local::http;

/// Starts a sink. Returns a client and the sink's file.
async fn start_sink(mode: SinkMode, folder: &Path) -> (SinkClient, PathBuf) {
    let file = folder.join("effects.jsonl");
    let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let sink = Sink::open(mode, &file, any_port).await.unwrap();
    let address = sink.address();
    tokio::spawn(sink.serve());
    (SinkClient::new(address), file)
}

fn act(key: &str, fence: u64) -> SinkCall {
    SinkCall {
        action: SinkAction::Act,
        run: "r".to_string(),
        generation: 1,
        step: key.to_string(),
        attempt: 1,
        fence,
        key: key.to_string(),
        worker: "w1".to_string(),
        serial: 7,
        undo: false,
        throttle: 0,
    }
}

fn read_effects(file: &Path) -> Vec<Effect> {
    let text = std::fs::read_to_string(file).unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[tokio::test]
async fn every_answered_call_is_in_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let (client, file) = start_sink(SinkMode::Idempotent, folder.path()).await;
    for number in 0..5 {
        let call = act(&format!("k{number}"), number);
        let answer = client.call(&call).await.unwrap();
        assert_eq!(answer.response, SinkResponse::Acted);
        let effects = read_effects(&file);
        let last = effects.last().unwrap();
        assert_eq!((last.seq, last.fence), (number, number));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn of_many_calls_with_the_same_key_one_has_an_effect_and_all_are_recorded_in_order() {
    let folder = tempfile::tempdir().unwrap();
    let (client, file) = start_sink(SinkMode::Idempotent, folder.path()).await;
    let client = Arc::new(client);
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..200 {
        let client = Arc::clone(&client);
        calls.spawn(async move { client.call(&act("same", 5)).await.unwrap().response });
    }
    let responses = calls.join_all().await;
    let acted = responses
        .iter()
        .filter(|response| **response == SinkResponse::Acted);
    assert_eq!(acted.count(), 1);
    let effects = read_effects(&file);
    assert_eq!(effects.len(), 200);
    let mut numbered = effects.iter().zip(0..);
    assert!(numbered.all(|(effect, number)| effect.seq == number));
    assert!(effects.is_sorted_by_key(|effect| effect.t));
    assert_eq!(effects[0].response, SinkResponse::Acted);
}

#[tokio::test]
async fn a_fenced_sink_refuses_old_fences_and_a_naive_one_does_not() {
    let folder = tempfile::tempdir().unwrap();
    let (naive, _) = start_sink(SinkMode::Naive, folder.path()).await;
    for fence in [9, 5] {
        let answer = naive.call(&act("k", fence)).await.unwrap();
        assert_eq!(answer.response, SinkResponse::Acted);
    }
    let folder = tempfile::tempdir().unwrap();
    let (fenced, _) = start_sink(SinkMode::Fenced, folder.path()).await;
    let mut responses = Vec::new();
    for fence in [5, 9, 5] {
        responses.push(fenced.call(&act("k", fence)).await.unwrap().response);
    }
    assert_eq!(
        responses,
        [
            SinkResponse::Acted,
            SinkResponse::Acted,
            SinkResponse::Stale
        ]
    );
}

#[tokio::test]
async fn a_call_without_a_sink_is_an_error() {
    let port = free_port().unwrap();
    let client = SinkClient::new(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    assert!(client.call(&act("k", 1)).await.is_err());
}

#[tokio::test]
async fn a_users_own_worker_reports_effects_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("effects.jsonl");
    let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let sink = Sink::open(SinkMode::Idempotent, &file, any_port).await;
    let sink = sink.unwrap();
    let address = sink.address();
    tokio::spawn(sink.serve());
    let report = async |key: &str, fence: u64| {
        let body = format!(r#"{{"run":"r-1","effect":"charge","key":"{key}","fence":{fence}}}"#);
        let timeout = Duration::from_secs(20);
        let reply = http::request(address, "POST", "/effects", body.as_bytes(), timeout).await;
        let reply = reply.unwrap();
        (reply.status, String::from_utf8(reply.body).unwrap())
    };
    let answer = |repeated: bool| (200, format!(r#"{{"repeated":{repeated}}}"#));
    assert_eq!(report("k", 5).await, answer(false));
    assert_eq!(report("k", 9).await, answer(true));
    let (status, why) = report("k", 5).await;
    assert!(status == 409 && why.contains("newer attempt"), "{why}");
    let (status, why) = report("", 9).await;
    assert!(status == 400 && why.contains("key"), "{why}");
    let effects = read_effects(&file);
    let responses: Vec<SinkResponse> = effects.iter().map(|effect| effect.response).collect();
    let expected = [
        SinkResponse::Acted,
        SinkResponse::Repeated,
        SinkResponse::Stale,
    ];
    assert_eq!(responses, expected);
    assert_eq!(effects[0].step, "charge");
}
