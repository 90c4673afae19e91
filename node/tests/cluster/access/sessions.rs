//! Tests of the sessions of the console, which stand for an API key.

use holdfast_proto::v1;
use serde_json::{Value, json};

use super::{
    create, http_get, http_post, key, new_key, problem, protect, revoke, url, wait_for_refusal,
};
use crate::{harness::Cluster, http_client};

#[tokio::test(flavor = "multi_thread")]
async fn a_session_of_the_console_is_valid_at_every_node_and_its_cookie_only_restores_it() {
    let cluster = Cluster::formed(1).await;
    let admin = protect(&cluster).await;
    let body = json!({ "key": admin.text() });
    let signed_in = http_post(&cluster, "/session", "", &body).await;
    let cookie = signed_in.headers()["set-cookie"].to_str().unwrap();
    assert!(cookie.contains("HttpOnly; SameSite=Strict"), "{cookie}");
    let cookie = cookie.split(';').next().unwrap().to_owned();
    let state: Value = signed_in.json().await.unwrap();
    let token = state["session"]["token"].as_str().unwrap();
    let runs = http_get(&cluster, 2, "/runs", token).await;
    assert_eq!(runs.status(), 200);

    let with_cookie = async |path: &str| {
        let request = http_client().get(url(&cluster, 0, path));
        request.header("cookie", &cookie).send().await.unwrap()
    };
    let refused = problem(with_cookie("/runs").await).await;
    assert_eq!(refused, (401, "HF4001".to_owned()));
    let restored: Value = with_cookie("/session").await.json().await.unwrap();
    assert_eq!(restored, state);

    let worker = key(2);
    let new = new_key("shop", &worker, v1::Role::Worker);
    create(&cluster, Some(&admin), new).await;
    let body = json!({ "key": worker.text() });
    let refused = http_post(&cluster, "/session", "", &body).await;
    assert_eq!(problem(refused).await, (403, "HF4006".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_that_is_loaded_again_learns_why_its_session_has_ended() {
    let cluster = Cluster::formed(1).await;
    let admin = protect(&cluster).await;
    let viewer = key(2);
    let new = new_key("eve", &viewer, v1::Role::Viewer);
    create(&cluster, Some(&admin), new).await;
    let body = json!({ "key": viewer.text() });
    let signed_in = http_post(&cluster, "/session", "", &body).await;
    let signed_in: Value = signed_in.json().await.unwrap();
    let token = signed_in["session"]["token"].as_str().unwrap();
    revoke(&cluster, &admin, "eve").await;
    wait_for_refusal(&cluster, 0, Some(&viewer)).await;
    let state = http_get(&cluster, 0, "/session", token).await;
    let state: Value = state.json().await.unwrap();
    let reason = state["ended"].as_str().unwrap();
    assert!(reason.contains("eve was revoked"), "{state}");
}
