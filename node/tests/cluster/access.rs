//! Tests of API keys: who is refused and why, and how soon a revocation counts.

mod forwarded_streams;
mod permissions;
mod records;
mod requests_and_streams;
mod sessions;
mod sign_in;
mod teams;
mod walk;

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use holdfast_node::settings::Overrides;
use holdfast_proto::{
    api_key::ApiKey,
    v1::{self, keys_client::KeysClient, steps_client::StepsClient, workers_client::WorkersClient},
};
use reqwest::Response;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tonic::{Code, Request};

use crate::{
    codes,
    harness::{Cluster, PATIENCE, start},
    http_client,
};

/// Every node refuses a revoked key after this time.
const EFFECTIVE_AFTER: Duration = Duration::from_secs(1);

fn key(number: u8) -> ApiKey {
    ApiKey::from_bits([number; 32])
}

fn new_key(name: &str, key: &ApiKey, role: v1::Role) -> v1::CreateKeyRequest {
    v1::CreateKeyRequest {
        name: name.into(),
        hash: key.hash().to_vec().into(),
        role: role.into(),
        ..v1::CreateKeyRequest::default()
    }
}

fn with_key<M>(key: Option<&ApiKey>, message: M) -> Request<M> {
    let mut request = Request::new(message);
    if let Some(key) = key {
        let value = format!("Bearer {}", key.text());
        let metadata = request.metadata_mut();
        metadata.insert("authorization", value.parse().unwrap());
    }
    request
}

/// Creates a key. That is possible once the leader knows that all nodes run a release with keys.
async fn create(cluster: &Cluster, admin: Option<&ApiKey>, new: v1::CreateKeyRequest) {
    let began = Instant::now();
    let mut keys = KeysClient::new(cluster.channel(1));
    while let Err(refused) = keys.create(with_key(admin, new.clone())).await {
        let is_early = refused.code() == Code::Unavailable && began.elapsed() < PATIENCE;
        assert!(is_early, "{refused:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn revoke(cluster: &Cluster, admin: &ApiKey, name: &str) {
    let request = v1::RevokeKeyRequest {
        name: name.into(),
        request_id: format!("revoke-{name}"),
    };
    let mut keys = KeysClient::new(cluster.channel(0));
    keys.revoke(with_key(Some(admin), request)).await.unwrap();
}

/// Creates the admin key `ada`, and waits until every node refuses requests without a key.
async fn protect(cluster: &Cluster) -> ApiKey {
    let admin = key(1);
    create(cluster, None, new_key("ada", &admin, v1::Role::Admin)).await;
    for node in 0..3 {
        assert_eq!(wait_for_refusal(cluster, node, None).await, "HF4001");
    }
    admin
}

/// Creates the admin key `ada`, while requests without a key are still accepted. Waits until every node knows it.
async fn protect_with_grace(cluster: &Cluster) -> ApiKey {
    let admin = key(1);
    let new = v1::CreateKeyRequest {
        grace_ms: 3_600_000,
        ..new_key("ada", &admin, v1::Role::Admin)
    };
    create(cluster, None, new).await;
    for node in 0..3 {
        let code = wait_for_refusal(cluster, node, Some(&key(9))).await;
        assert_eq!(code, "HF4003");
    }
    admin
}

/// Waits until a node refuses to list runs for a reason other than its leader, and returns the code.
async fn wait_for_refusal(cluster: &Cluster, node: usize, key: Option<&ApiKey>) -> String {
    let began = Instant::now();
    loop {
        let request = with_key(key, v1::ListRequest::default());
        match cluster.runs(node).list(request).await {
            Err(refused) if refused.code() != Code::Unavailable => return codes(&refused).1,
            other => assert!(began.elapsed() < PATIENCE, "{other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn url(cluster: &Cluster, node: usize, path: &str) -> String {
    format!("http://{}/api/v1{path}", cluster.nodes[node].node().api())
}

async fn http_get(cluster: &Cluster, node: usize, path: &str, token: &str) -> Response {
    let request = http_client().get(url(cluster, node, path));
    request.bearer_auth(token).send().await.unwrap()
}

async fn http_post(cluster: &Cluster, path: &str, token: &str, body: &Value) -> Response {
    let request = http_client().post(url(cluster, 0, path));
    let request = request.bearer_auth(token).json(body);
    request.send().await.unwrap()
}

async fn assert_ends(mut events: Response) {
    let ended = async { while let Ok(Some(_)) = events.chunk().await {} };
    let ended = tokio::time::timeout(PATIENCE, ended).await;
    assert!(ended.is_ok(), "the stream of events is still open");
}

/// The status and the error code of a refusal over HTTP.
async fn problem(response: Response) -> (u16, String) {
    let status = response.status().as_u16();
    let problem: Value = response.json().await.unwrap();
    (status, problem["code"].as_str().unwrap().to_owned())
}

fn unix_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    now.as_millis().try_into().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_reason_for_a_refusal_has_its_own_code_in_grpc_and_http() {
    let cluster = Cluster::formed(1).await;
    let admin = protect(&cluster).await;
    let (viewer, limited, short, revoked) = (key(2), key(3), key(4), key(5));
    let new_keys = [
        new_key("eve", &viewer, v1::Role::Viewer),
        v1::CreateKeyRequest {
            workflows: vec!["refund".into()],
            ..new_key("refunds", &limited, v1::Role::Operator)
        },
        v1::CreateKeyRequest {
            expires_unix_ms: unix_ms() + 4_000,
            ..new_key("guest", &short, v1::Role::Viewer)
        },
        new_key("lost", &revoked, v1::Role::Viewer),
    ];
    for new in new_keys {
        create(&cluster, Some(&admin), new).await;
    }
    revoke(&cluster, &admin, "lost").await;
    let events = http_get(&cluster, 2, "/events", short.text()).await;
    for (key, code) in [
        (&key(6), "HF4003"),
        (&short, "HF4004"),
        (&revoked, "HF4005"),
    ] {
        assert_eq!(wait_for_refusal(&cluster, 2, Some(key)).await, code);
        let refused = http_get(&cluster, 2, "/runs", key.text()).await;
        assert_eq!(refused.headers()["www-authenticate"], "Bearer");
        assert_eq!(problem(refused).await, (401, code.to_owned()));
    }
    assert_ends(events).await; // Its key has expired.
    for (key, code) in [(&viewer, "HF4006"), (&limited, "HF4007")] {
        let order = with_key(Some(key), start("order-1"));
        let refused = cluster.runs(0).start(order).await.unwrap_err();
        assert_eq!(codes(&refused), (Code::PermissionDenied, code.to_owned()));
        let order = json!({ "workflow": "order", "id": "order-1", "input": 1 });
        let refused = http_post(&cluster, "/runs", key.text(), &order).await;
        assert_eq!(problem(refused).await, (403, code.to_owned()));
    }
}

/// Sends a request to create a key, until the node has a leader. Returns the status and the body.
async fn create_over_http(
    cluster: &Cluster,
    node: usize,
    token: &str,
    body: &Value,
) -> (u16, Value) {
    let began = Instant::now();
    loop {
        let request = http_client().post(url(cluster, node, "/keys"));
        let response = request.bearer_auth(token).json(body).send().await.unwrap();
        let status = response.status().as_u16();
        if status != 503 || began.elapsed() > PATIENCE {
            return (status, response.json().await.unwrap());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_key_over_http_is_not_lost_with_a_leader_that_dies_before_it_replies() {
    let mut cluster = Cluster::formed(1).await;
    let leader = cluster.leader(1).await;
    let mut body = json!({ "name": "ada", "role": "admin" });
    let (status, refused) = create_over_http(&cluster, leader, "", &body).await;
    assert_eq!(
        (status, &refused["errors"][0]["field"]),
        (422, &json!("key"))
    );
    body["key"] = json!("hf_5ec4e7");
    let (status, refused) = create_over_http(&cluster, leader, "", &body).await;
    assert_eq!(
        (status, &refused["errors"][0]["field"]),
        (422, &json!("key"))
    );
    assert!(!refused.to_string().contains("5ec4e7"), "{refused}");

    let admin = key(1);
    body["key"] = json!(admin.text());
    create_over_http(&cluster, leader, admin.text(), &body).await; // The client never gets this response.
    cluster.nodes[leader].kill();
    let other = (leader + 1) % 3;
    let (status, created) = create_over_http(&cluster, other, admin.text(), &body).await;
    assert_eq!((status, &created["key"]), (201, &json!(admin.text())));

    // A key that is lost later does no harm, so the cluster can create it.
    let body = json!({ "name": "ci", "role": "operator" });
    let (status, created) = create_over_http(&cluster, other, admin.text(), &body).await;
    assert_eq!(status, 201, "{created}");
    let runs = http_get(&cluster, other, "/runs", created["key"].as_str().unwrap()).await;
    assert_eq!(runs.status(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_key_is_refused_by_every_node_after_a_second_and_its_streams_end() {
    let cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    let admin = protect(&cluster).await;
    let has_ended = worker.next().await.is_none();
    assert!(has_ended, "a worker without a key is still attached");

    let viewer = key(2);
    let new = new_key("eve", &viewer, v1::Role::Viewer);
    create(&cluster, Some(&admin), new).await;
    let order = with_key(Some(&admin), start("order-1"));
    cluster.runs(0).start(order).await.unwrap();
    let result = v1::ResultRequest {
        run_id: "order-1".into(),
        wait_ms: 30_000,
        at_least: None,
    };
    let (mut runs, result) = (cluster.runs(2), with_key(Some(&viewer), result));
    let waiting = tokio::spawn(async move { runs.result(result).await });
    let mut events = http_get(&cluster, 2, "/events", viewer.text()).await;
    assert_eq!(events.status(), 200);
    assert!(events.chunk().await.unwrap().is_some());
    revoke(&cluster, &admin, "eve").await;
    tokio::time::sleep(EFFECTIVE_AFTER).await;
    for node in 0..3 {
        let request = with_key(Some(&viewer), v1::ListRequest::default());
        let refused = cluster.runs(node).list(request).await.unwrap_err();
        let (_, code) = codes(&refused);
        // On a slow machine, the node may not know yet why.
        assert!(code == "HF4005" || code == "HF1001", "{refused:?}");
    }
    assert_ends(events).await;
    let ended = tokio::time::timeout(PATIENCE, waiting).await;
    assert!(ended.is_ok(), "a call still waits for the end of a run");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_whose_key_is_revoked_before_its_last_byte_arrives_is_refused() {
    let cluster = Cluster::formed(1).await;
    let admin = protect(&cluster).await;
    let operator = key(2);
    let new = new_key("ops", &operator, v1::Role::Operator);
    create(&cluster, Some(&admin), new).await;
    let address = cluster.nodes[0].node().api();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let headers = format!(
        "POST /api/v1/runs/order-1/cancel HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {}\r\n\
         Content-Length: 2\r\nExpect: 100-continue\r\nConnection: close\r\n\r\n",
        operator.text()
    );
    stream.write_all(headers.as_bytes()).await.unwrap();
    let mut answer = [0; 12];
    stream.read_exact(&mut answer).await.unwrap();
    assert_eq!(&answer, b"HTTP/1.1 100", "the node has accepted the key");
    revoke(&cluster, &admin, "ops").await;
    let code = wait_for_refusal(&cluster, 0, Some(&operator)).await;
    assert_eq!(code, "HF4005");
    stream.write_all(b"{}").await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.contains("HF4005"), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_knows_when_a_key_was_last_used_at_another_one() {
    let cluster = Cluster::formed(1).await;
    let used = cluster.follower().await;
    let admin = protect(&cluster).await;
    let viewer = key(2);
    let new = new_key("eve", &viewer, v1::Role::Viewer);
    create(&cluster, Some(&admin), new).await;
    let list = with_key(Some(&viewer), v1::ListRequest::default());
    cluster.runs(used).list(list).await.unwrap();
    let mut keys = KeysClient::new(cluster.channel((used + 1) % 3));
    let began = Instant::now();
    loop {
        let request = with_key(Some(&admin), v1::ListKeysRequest {});
        let listed = keys.list(request).await.unwrap().into_inner().keys;
        let eve = listed.iter().find(|key| key.name == "eve").unwrap();
        if eve.last_used_unix_ms > 0 {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{eve:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_claims_to_be_of_a_node_ends_with_the_first_key_like_others() {
    let cluster = Cluster::formed(1).await;
    let request = http_client().get(url(&cluster, 2, "/events"));
    let request = request.header("holdfast-forwarded", "1");
    let mut events = request.send().await.unwrap();
    assert!(events.chunk().await.unwrap().is_some());
    protect(&cluster).await;
    assert_ends(events).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_clock_is_behind_needs_a_key_like_the_others() {
    let clock_ahead =
        |by: &'static str| move |settings: Overrides| settings.set("testing.clock_ahead", by);
    let mut cluster = Cluster::formed_with(1, clock_ahead("1h")).await;
    let behind = cluster.follower().await;
    cluster.nodes[behind].stop().await;
    cluster.start_again_with(behind, clock_ahead("0s")).await;
    // Once it knows that there is no such run, it follows the others again.
    cluster
        .wait_until_refused(behind, "order-1", "HF3003")
        .await;
    protect(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_just_lost_its_quorum_does_not_call_a_key_unknown() {
    let mut cluster = Cluster::formed(1).await;
    protect(&cluster).await;
    for other in &mut cluster.nodes[1..] {
        other.kill();
    }
    // One of the others may have created this key before it died.
    let request = with_key(Some(&key(2)), v1::ListRequest::default());
    let refused = cluster.runs(0).list(request).await.unwrap_err();
    assert_eq!(codes(&refused), (Code::Unavailable, "HF1001".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_a_key_only_shows_the_state_of_the_cluster() {
    let mut cluster = Cluster::formed(1).await;
    let admin = protect(&cluster).await;
    for other in &mut cluster.nodes[1..] {
        other.stop().await;
    }
    tokio::time::sleep(EFFECTIVE_AFTER).await;
    let stale = v1::ListRequest {
        stale: true,
        ..v1::ListRequest::default()
    };
    let refused = cluster.runs(0).list(with_key(Some(&admin), stale)).await;
    let refused = codes(&refused.unwrap_err());
    assert_eq!(refused, (Code::Unavailable, "HF1001".to_owned()));
    let status = |key: &ApiKey| with_key(Some(key), v1::ClusterStatusRequest::default());
    let shown = cluster.admin(0).status(status(&admin)).await;
    assert!(shown.is_ok(), "{shown:?}");
    let refused = cluster.admin(0).status(status(&key(2))).await;
    assert_eq!(codes(&refused.unwrap_err()).1, "HF4003");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_waits_for_steps_gets_none_after_its_key_is_revoked() {
    let cluster = Cluster::formed(1).await;
    let admin = protect(&cluster).await;
    let worker = key(2);
    let new = new_key("bank", &worker, v1::Role::Worker);
    create(&cluster, Some(&admin), new).await;
    let mut steps = StepsClient::new(cluster.channel(0));
    let register = v1::RegisterRequest {
        queue: "bank".into(),
        steps: vec!["charge".into()],
        ..v1::RegisterRequest::default()
    };
    let registered = steps.register(with_key(Some(&worker), register)).await;
    let lease = v1::LeaseRequest {
        session: registered.unwrap().into_inner().session,
        ..v1::LeaseRequest::default()
    };
    let waiting = steps.lease(with_key(Some(&worker), lease));
    let waiting = tokio::time::timeout(PATIENCE, waiting);
    let revoking = async {
        let mut workers = WorkersClient::new(cluster.channel(0));
        let waits = async {
            let list = || with_key(Some(&admin), v1::ListWorkersRequest {});
            while !workers.list(list()).await.unwrap().get_ref().workers[0].connected {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(PATIENCE, waits).await.unwrap();
        revoke(&cluster, &admin, "bank").await;
    };
    let (ended, ()) = tokio::join!(waiting, revoking);
    let refused = ended.expect("the call still waits").unwrap_err();
    assert_eq!(codes(&refused).1, "HF4005", "{refused:?}");
}
