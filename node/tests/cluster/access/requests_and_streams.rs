//! Tests of who may send requests and read streams, and of the tokens with which web pages read them.

use std::time::Instant;

use holdfast_proto::{
    api_key::ApiKey,
    v1::{self, streams_client::StreamsClient},
};
use reqwest::{Method, Response};
use serde_json::{Value, json};

use super::{
    assert_ends, create, http_get, http_post, key, new_key, problem, protect, revoke, url, with_key,
};
use crate::{
    harness::{
        Cluster, PATIENCE,
        cart::{Carts, new_cart},
        function::hello_for,
    },
    http_client, long_leases,
    streams::next_page,
};

const STREAM: &str = "/runs/cart-7/streams/added";
const ALLOWS_ORIGIN: &str = "access-control-allow-origin";

/// Sends a request as a page of a shop does.
async fn from_page(cluster: &Cluster, method: Method, path: &str) -> Response {
    let request = http_client().request(method, url(cluster, 2, path));
    request
        .header("origin", "https://shop.example")
        .send()
        .await
        .unwrap()
}

async fn send(cluster: &Cluster, node: usize, path: &str, key: &ApiKey, body: Value) -> Response {
    let request = http_client().post(url(cluster, node, path)).json(&body);
    let id = path.rsplit('/').next().unwrap();
    let request = request
        .header("idempotency-key", id)
        .bearer_auth(key.text());
    request.send().await.unwrap()
}

async fn json_of(response: Response) -> Value {
    response.json().await.unwrap()
}

async fn token(cluster: &Cluster, key: &ApiKey, body: Value) -> String {
    let created = http_post(cluster, &format!("{STREAM}/token"), key.text(), &body).await;
    let created = json_of(created.error_for_status().unwrap()).await;
    created["token"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_and_streams_need_a_key_or_a_token_that_is_meant_for_them() {
    let cluster = Cluster::formed_with(1, long_leases).await;
    let _orders = cluster.worker_with(hello_for("order")).await;
    let _carts = Carts::serve(&cluster).await;
    cluster.runs(0).start(new_cart("cart-7")).await.unwrap();
    a_cluster_without_keys_has_no_tokens(&cluster).await;

    // With the grace period, the workers keep their streams.
    let admin = super::protect_with_grace(&cluster).await;
    let (shop, viewer, other) = (key(2), key(3), key(4));
    let starter = |name, key, workflow: &str| v1::CreateKeyRequest {
        workflows: vec![workflow.into()],
        ..new_key(name, key, v1::Role::Starter)
    };
    for new in [
        starter("shop", &shop, "cart"),
        starter("orders", &other, "order"),
        new_key("eve", &viewer, v1::Role::Viewer),
    ] {
        create(&cluster, Some(&admin), new).await;
    }
    let (leader, follower) = (cluster.leader(1).await, cluster.follower().await);
    let refused = send(
        &cluster,
        follower,
        "/runs/cart-7/requests/checkout",
        &shop,
        json!({}),
    )
    .await;
    assert_eq!(problem(refused).await, (422, "HF2008".to_owned()));
    let added = send(
        &cluster,
        leader,
        "/runs/cart-7/requests/add",
        &shop,
        json!({ "input": "tea" }),
    )
    .await;
    assert_eq!(json_of(added).await["reply"], 1);
    for node in [leader, follower] {
        a_key_for_another_workflow_gets_nothing(&cluster, node, &other).await;
    }
    an_explanation_from_the_leader_names_no_run_of_another_team(&cluster, &admin, &shop).await;
    a_viewer_sends_nothing_and_sees_no_payloads(&cluster, &viewer).await;
    a_token_opens_one_stream_to_any_page(&cluster, &shop).await;
    a_token_ends_at_its_time_and_with_its_key(&cluster, &admin, &shop).await;
    a_viewer_follows_without_payloads_until_its_key_is_revoked(&cluster, &admin, &viewer).await;
}

async fn a_cluster_without_keys_has_no_tokens(cluster: &Cluster) {
    let asked = http_client().post(url(cluster, 0, &format!("{STREAM}/token")));
    assert_eq!(
        problem(asked.send().await.unwrap()).await,
        (403, "HF4002".to_owned())
    );
    let read = from_page(cluster, Method::GET, &format!("{STREAM}?token=ht_1.2.3")).await;
    assert!(!read.headers().contains_key(ALLOWS_ORIGIN));
}

async fn a_key_for_another_workflow_gets_nothing(cluster: &Cluster, node: usize, other: &ApiKey) {
    let start = |workflow| json!({ "input": "tea", "start": { "workflow": workflow, "if_ended": "new_generation" } });
    let withdrawal = http_client().delete(url(cluster, node, "/runs/cart-7/replies/add"));
    for refused in [
        send(
            cluster,
            node,
            "/runs/cart-7/requests/add",
            other,
            json!({ "input": "tea" }),
        )
        .await,
        send(
            cluster,
            node,
            "/runs/cart-7/requests/add",
            other,
            start("order"),
        )
        .await,
        send(
            cluster,
            node,
            "/runs/cart-8/requests/add",
            other,
            start("cart"),
        )
        .await,
        send(cluster, node, &format!("{STREAM}/token"), other, json!({})).await,
        http_get(cluster, node, "/runs/cart-7/replies/add", other.text()).await,
        withdrawal.bearer_auth(other.text()).send().await.unwrap(),
        http_get(cluster, node, "/runs/cart-7/streams", other.text()).await,
        http_get(cluster, node, STREAM, other.text()).await,
    ] {
        let path = refused.url().to_string();
        assert_eq!(problem(refused).await, (403, "HF4007".to_owned()), "{path}");
    }
}

async fn an_explanation_from_the_leader_names_no_run_of_another_team(
    cluster: &Cluster,
    admin: &ApiKey,
    shop: &ApiKey,
) {
    let theirs = v1::StartRequest {
        serial_key: Some("ada".into()),
        ..crate::harness::start("zebra-1")
    };
    cluster
        .runs(0)
        .start(with_key(Some(admin), theirs))
        .await
        .unwrap();
    let body = json!({ "start": { "workflow": "cart", "serial_key": "ada" } });
    let path = url(
        cluster,
        cluster.follower().await,
        "/runs/cart-9/requests/add",
    );
    for (key, is_named) in [(shop, false), (admin, true)] {
        let request = http_client()
            .post(&path)
            .json(&body)
            .bearer_auth(key.text());
        let pending = json_of(request.header("prefer", "wait=0").send().await.unwrap()).await;
        let explanation = pending["explanation"].as_str().unwrap();
        assert_eq!(explanation.contains("zebra-1"), is_named, "{explanation}");
    }
}

async fn a_viewer_sends_nothing_and_sees_no_payloads(cluster: &Cluster, viewer: &ApiKey) {
    let get = async |path: &str| http_get(cluster, 0, path, viewer.text()).await;
    let sent = send(cluster, 0, "/runs/cart-7/requests/add", viewer, json!({})).await;
    let withdrawal = http_client().delete(url(cluster, 0, "/runs/cart-7/replies/add"));
    let withdrawn = withdrawal.bearer_auth(viewer.text()).send().await.unwrap();
    for refused in [
        sent,
        withdrawn,
        get("/runs/cart-7/views/count?after=none").await,
    ] {
        assert_eq!(problem(refused).await, (403, "HF4006".to_owned()));
    }
    let reply = json_of(get("/runs/cart-7/replies/add").await).await;
    assert!(reply["reply"]["$hidden"].is_string(), "{reply}");
    let refusal = json_of(get("/runs/cart-7/replies/checkout").await)
        .await
        .to_string();
    assert!(
        refusal.contains("EMPTY") && !refusal.contains("ada"),
        "{refusal}"
    );
    assert_eq!(
        json_of(get("/runs/cart-7/views/count").await).await["tag"],
        Value::Null
    );
    let token = token(cluster, viewer, json!({})).await;
    let with_token = from_page(cluster, Method::GET, &format!("{STREAM}?token={token}")).await;
    for read in [get(STREAM).await, with_token] {
        let batches = json_of(read).await;
        assert!(
            batches[0]["position"].is_string() && batches[0]["pieces"].is_null(),
            "{batches}"
        );
    }
}

async fn a_viewer_follows_without_payloads_until_its_key_is_revoked(
    cluster: &Cluster,
    admin: &ApiKey,
    viewer: &ApiKey,
) {
    let request = v1::ReadStreamRequest {
        run_id: "cart-7".into(),
        stream: "added".into(),
        after: String::new(),
        wait_ms: 30_000,
    };
    let mut streams = StreamsClient::new(cluster.channel(0));
    let pages = streams.follow(with_key(Some(viewer), request)).await;
    let mut pages = pages.unwrap().into_inner();
    let add = http_client().post(url(cluster, 0, "/runs/cart-7/requests/add"));
    let add = add
        .json(&json!({ "input": "milk" }))
        .bearer_auth(admin.text());
    assert_eq!(add.send().await.unwrap().status(), 200);
    for _ in ["tea", "milk"] {
        assert_eq!(next_page(&mut pages).await.unwrap().batches[0].pieces, "");
    }
    revoke(cluster, admin, "eve").await;
    let refused = pages.message().await.unwrap_err();
    assert_eq!(crate::codes(&refused).1, "HF4005");
}

async fn a_token_opens_one_stream_to_any_page(cluster: &Cluster, shop: &ApiKey) {
    let token = token(cluster, shop, json!({})).await;
    let path = format!("{STREAM}?token={token}");
    let read = from_page(cluster, Method::GET, &path).await;
    assert_eq!(read.headers()[ALLOWS_ORIGIN], "*");
    let exposed = read.headers()["access-control-expose-headers"]
        .to_str()
        .unwrap();
    assert!(exposed.contains("stream-next-offset"), "{exposed}");
    assert_eq!(json_of(read).await[0]["pieces"], json!(["tea"]));
    for (method, status) in [(Method::HEAD, 200), (Method::OPTIONS, 204)] {
        let response = from_page(cluster, method, &path).await;
        assert_eq!(response.status(), status);
        assert_eq!(response.headers()[ALLOWS_ORIGIN], "*");
    }
    for (method, path, status) in [
        (
            Method::GET,
            format!("/runs/cart-7/streams/other?token={token}"),
            401,
        ),
        (
            Method::GET,
            format!("/runs/cart-9/streams/added?token={token}"),
            401,
        ),
        (Method::GET, format!("{STREAM}?token={}", shop.text()), 401),
        (
            Method::OPTIONS,
            format!("/runs/cart-7/streams/other?token={token}"),
            403,
        ),
        (Method::OPTIONS, STREAM.to_owned(), 403),
        (Method::POST, format!("{STREAM}/token?token={token}"), 403),
    ] {
        let refused = from_page(cluster, method, &path).await;
        assert_eq!(refused.status(), status, "{path}");
        assert!(!refused.headers().contains_key(ALLOWS_ORIGIN), "{path}");
        assert!(!refused.text().await.unwrap().contains(&token), "{path}");
    }
    assert_eq!(http_get(cluster, 0, STREAM, &token).await.status(), 401);
    let for_days = json!({ "valid_for": "2d" });
    let refused = http_post(cluster, &format!("{STREAM}/token"), shop.text(), &for_days).await;
    assert_eq!(json_of(refused).await["errors"][0]["field"], "valid_for");
}

async fn a_token_ends_at_its_time_and_with_its_key(
    cluster: &Cluster,
    admin: &ApiKey,
    shop: &ApiKey,
) {
    for (valid_for, code) in [("2s", "HF4004"), ("1h", "HF4005")] {
        let token = token(cluster, shop, json!({ "valid_for": valid_for })).await;
        let path = format!("{STREAM}?live=sse&token={token}");
        let events = from_page(cluster, Method::GET, &path).await;
        if valid_for == "1h" {
            assert_eq!(events.status(), 200);
            revoke(cluster, admin, "shop").await;
        }
        assert_ends(events).await;
        // A follower only estimates the clock of the cluster, so the token can be valid a moment longer, or again.
        let began = Instant::now();
        let refused = loop {
            let again = from_page(cluster, Method::GET, &path).await;
            if again.status() == 401 && !again.headers().contains_key(ALLOWS_ORIGIN) {
                break again;
            }
            assert!(began.elapsed() < PATIENCE, "{again:?}");
        };
        let refused = json_of(refused).await;
        assert_eq!(refused["code"], code);
        assert!(!refused.to_string().contains("shop"), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_no_key_for_other_routes() {
    let cluster = Cluster::formed(1).await;
    let _carts = Carts::serve(&cluster).await;
    cluster.runs(0).start(new_cart("cart-7")).await.unwrap();
    let admin = protect(&cluster).await;
    let token = token(&cluster, &admin, json!({})).await;
    let get =
        async |path: &str| from_page(&cluster, Method::GET, &format!("{path}?token={token}")).await;
    assert_eq!(get(STREAM).await.status(), 200);
    for path in [
        "/runs/cart-7",
        "/runs/cart-7/streams",
        "/runs/cart-7/views/added",
        "/keys",
    ] {
        let refused = get(path).await;
        assert!(!refused.headers().contains_key(ALLOWS_ORIGIN), "{path}");
        assert_eq!(problem(refused).await, (401, "HF4001".to_owned()), "{path}");
    }
    let another = http_client().post(url(&cluster, 0, &format!("{STREAM}/token?token={token}")));
    assert_eq!(another.send().await.unwrap().status(), 401);
}
