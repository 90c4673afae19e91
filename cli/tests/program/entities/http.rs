//! The HTTP routes for entities, at nodes that lead and at those that forward.

use reqwest::Method;
use serde_json::{Value, json};

use super::Bank;
use crate::http_client;

pub(super) async fn send(method: Method, url: &str, body: Value) -> (u16, Value) {
    let request = http_client().request(method, url).json(&body);
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}

pub(super) async fn get(url: &str) -> Value {
    http_client()
        .get(url)
        .send()
        .await
        .unwrap()
        .json()
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_reads_and_replaces_a_large_state_and_refuses_a_request() {
    let bank = Bank::open(3).await;
    for (number, node) in (0_u64..).zip(bank.test.endpoints()) {
        let run = format!("{node}/api/v1/runs/ada");
        let url = format!("{run}/state");
        let state = json!({ "deposits": vec![(1 << 60) + number; 60_000] });
        let body = json!({ "state": state, "revision": get(&url).await["revision"] });

        let id = format!("hold-{number}");
        bank.hold(&id).await;
        assert_eq!(get(&run).await["entity"]["request_in_progress"], id);
        assert_eq!(send(Method::PUT, &url, body.clone()).await.0, 409);
        let reply = format!("{run}/replies/{id}");
        assert_eq!(
            send(Method::POST, &format!("{reply}/refuse"), json!({}))
                .await
                .0,
            200
        );
        assert_eq!(get(&format!("{reply}?wait=30s")).await["code"], "HF2008");

        assert_eq!(send(Method::PUT, &url, body.clone()).await.0, 200);
        assert_eq!(get(&url).await["state"], state);
        assert_eq!(send(Method::PUT, &url, body).await.0, 409);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_incomplete_or_oversized_replacement_leaves_the_state_as_it_is() {
    let bank = Bank::open(1).await;
    let url = format!("{}/api/v1/runs/ada/state", bank.test.endpoints()[0]);
    let revision = bank.revision();
    for (body, expected) in [
        (json!({ "revision": revision }), 422),
        (json!({ "state": {} }), 422),
        (json!({ "state": {}, "revision": "newest" }), 422),
        (
            json!({ "state": "x".repeat(2 << 20), "revision": revision }),
            413,
        ),
    ] {
        let (status, problem) = send(Method::PUT, &url, body).await;
        assert_eq!(status, expected, "{problem}");
    }
    assert_eq!(bank.deposits().await, [10]);
}
