//! Requests to runs with their replies, and waits for the next value of a view.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Answer, TestApi, harness::wait_until};

impl TestApi {
    /// Sends a request to a cart, which it starts if it is not open.
    pub(super) async fn ask(&self, run: &str, name: &str, input: Value) -> Answer {
        let start = json!({ "workflow": "cart", "if_ended": "new_generation" });
        let path = format!("/runs/{run}/requests/{name}");
        self.post(1, &path, json!({ "input": input, "start": start }))
            .await
    }

    /// Sends a request with an ID, and without a body.
    async fn ask_as(&self, id: &str, path: &str, prefer: &str) -> Answer {
        let request = self.http.post(self.url(2, &format!("/api/v1{path}")));
        Answer::to(
            request
                .header("idempotency-key", id)
                .header("prefer", prefer),
        )
        .await
    }

    /// Waits until a call waits at the first node.
    async fn has_waiting_call(&self) {
        let calls = &self.cluster.nodes[0].node().places().calls;
        wait_until("a call waits", || calls.in_use() == 1).await;
    }
}

pub(super) async fn a_request_without_any_header_gets_its_reply(api: &TestApi) {
    let first = api.ask("plain", "add", json!("tea")).await.has_status(200);
    assert_eq!(
        (&first.body["state"], &first.body["reply"]),
        (&json!("replied"), &json!(1))
    );
    let second = api.post(0, "/runs/plain/requests/add", Value::Null).await;
    assert_eq!(second.has_status(200).body["reply"], 2);
    let path = format!("/runs/plain/replies/{}", first.body["id"].as_str().unwrap());
    assert_eq!(api.get(2, &path).await.has_status(200).body, first.body);
    api.get(2, "/runs/plain/replies/unknown")
        .await
        .has_problem(404, "HF3003");
}

pub(super) async fn a_request_without_an_outcome_says_where_its_reply_will_be(api: &TestApi) {
    api.ask("slow", "add", json!("tea")).await.has_status(200);
    api.post(0, "/runs/slow/pause", json!({}))
        .await
        .has_status(200);
    let pending = api
        .ask_as("click/7?", "/runs/slow/requests/add", "wait=0")
        .await
        .has_status(202);
    assert_eq!(pending.location, "/api/v1/runs/slow/replies/click%2F7%3F");
    let explanation = pending.body["explanation"].as_str().unwrap();
    assert!(explanation.contains("paused"), "{pending:?}");
    let path = pending.location.strip_prefix("/api/v1").unwrap();
    assert_eq!(
        api.get(0, path).await.has_status(202).body["state"],
        "received"
    );
    let resumes = async {
        api.has_waiting_call().await;
        api.post(1, "/runs/slow/resume", json!({})).await
    };
    let path = format!("{path}?wait=30s");
    let (reply, _) = tokio::join!(api.get(0, &path), resumes);
    assert_eq!(reply.has_status(200).body["reply"], 2);
}

pub(super) async fn each_other_outcome_is_a_problem_with_the_request(api: &TestApi) {
    let refused = api
        .ask("ends", "checkout", Value::Null)
        .await
        .has_problem(422, "HF2008");
    let refusal = json!({ "code": "EMPTY", "message": "the cart of \"ada\" is empty" });
    assert_eq!(refused.body["request"]["refusal"], refusal);
    assert_eq!(refused.body["retryable"], false);

    let send = async |id, name| {
        api.ask_as(id, &format!("/runs/ends/requests/{name}"), "wait=30")
            .await
    };
    let withdraw = async |id| {
        api.call(
            0,
            Method::DELETE,
            &format!("/runs/ends/replies/{id}"),
            Value::Null,
        )
        .await
    };
    api.ask_as("rum", "/runs/ends/requests/misspelt", "wait=0")
        .await
        .has_status(202);
    for _ in 0..2 {
        assert_eq!(
            withdraw("rum").await.has_status(200).body["state"],
            "withdrawn"
        );
    }
    send("rum", "misspelt").await.has_problem(409, "HF2009");
    send("tea", "add").await.has_status(200);
    send("tea", "checkout").await.has_problem(409, "HF2007");
    let too_late = withdraw("tea").await.has_problem(409, "HF2002");
    assert_eq!(too_late.body["request"]["reply"], 1);

    for (id, name, code, state) in [
        ("bye", "leave", "HF2011", "unanswered"),
        ("milk", "add", "HF2010", "not_received"),
    ] {
        let read = async { api.get(0, &format!("/runs/ends/replies/{id}")).await };
        for ended in [send(id, name).await, read.await] {
            let request = &ended.has_problem(409, code).body["request"];
            assert_eq!(
                (&request["state"], &request["run_status"]),
                (&json!(state), &json!("completed"))
            );
        }
    }
}

pub(super) async fn a_wrong_request_is_refused_with_its_field(api: &TestApi) {
    for (start, field) in [
        (json!({ "workflow": "cart", "input": 7 }), "start.input"),
        (json!({ "workflow": "cart", "id": "other" }), "start.id"),
        (
            json!({ "workflow": "cart", "timeout": "soon" }),
            "start.timeout",
        ),
        (
            json!({ "workflow": "cart", "signal": { "name": "paid" } }),
            "start.signal",
        ),
        (json!({ "workflow": "a cart" }), "start.workflow"),
    ] {
        let refused = api
            .post(0, "/runs/wrong/requests/add", json!({ "start": start }))
            .await;
        assert_eq!(
            refused.has_problem(422, "HF3002").body["errors"][0]["field"],
            field
        );
    }
    api.post(0, "/runs/wrong/requests/add", json!({}))
        .await
        .has_problem(404, "HF3003");
}

pub(super) async fn a_client_waits_for_the_next_value_of_a_view(api: &TestApi) {
    let cart = json!({ "workflow": "cart", "id": "watched" });
    api.post(0, "/runs", cart).await.has_status(201);
    let next_view = async |after: &str, name| {
        let asks = async {
            api.has_waiting_call().await;
            api.ask("watched", name, Value::Null).await
        };
        let path = format!("/runs/watched/views/count?after={after}&wait=30s");
        let view = tokio::time::timeout(super::harness::PATIENCE, api.get(0, &path));
        tokio::join!(view, asks).0.unwrap().has_status(200).body
    };
    let first = next_view("none", "add").await;
    let second = next_view(first["tag"].as_str().unwrap(), "add").await;
    assert_eq!([&first["value"], &second["value"]], [1, 2]);
    let tag = second["tag"].as_str().unwrap();
    let same = api
        .get(
            2,
            &format!("/runs/watched/views/count?after={tag}&wait=20ms"),
        )
        .await;
    assert_eq!((&same.body, &second["ended"]), (&second, &json!(false)));
    let last = next_view(tag, "leave").await;
    assert_eq!(
        (&last["tag"], &last["ended"]),
        (&second["tag"], &json!(true))
    );
    api.get(0, "/runs/watched/views/count?wait=1s")
        .await
        .has_problem(422, "HF3002");
}

pub(super) async fn waiting_calls_have_a_limit_of_their_own(api: &TestApi) {
    let places = api.cluster.nodes[0].node().places();
    let calls: Vec<_> = std::iter::from_fn(|| places.calls.take().ok()).collect();
    let refused = api.post(0, "/runs/plain/requests/add", json!({})).await;
    assert_eq!(refused.has_problem(429, "HF1005").body["retryable"], true);
    api.get(0, "/runs/plain/replies/any?wait=1s")
        .await
        .has_status(429);
    api.get(0, "/runs/plain/views/count?after=none")
        .await
        .has_status(429);
    api.get(0, "/runs/plain/views/count").await.has_status(200);
    api.get(0, "/runs/plain/streams/added")
        .await
        .has_status(200);
    drop(calls);
    let _readers: Vec<_> = std::iter::from_fn(|| places.readers.take().ok()).collect();
    api.get(0, "/runs/plain/streams/added?live=sse")
        .await
        .has_problem(429, "HF1005");
    api.post(0, "/runs/plain/requests/add", json!({}))
        .await
        .has_status(200);
}

pub(super) async fn queued_requests_are_listed_and_withdrawn_by_name_through_any_node(
    api: &TestApi,
) {
    api.ask("typos", "add", json!("tea")).await.has_status(200);
    let (list, named) = ("/runs/typos/requests", "/runs/typos/requests/misspelt");
    for node in 0..3 {
        let id = format!("typo-{node}");
        api.ask_as(&id, named, "wait=0").await.has_status(202);
        let listed = api.get(node, list).await.has_status(200);
        let expected = json!({ "id": id, "name": "misspelt", "state": "queued", "ignored": true, "input_bytes": 4 });
        assert_eq!(listed.body["requests"], json!([expected]));
        let withdrawn = api.call(node, Method::DELETE, named, Value::Null).await;
        assert_eq!(withdrawn.has_status(200).body["withdrawn"], 1);
    }
    api.get(0, "/runs/unknown/requests")
        .await
        .has_problem(404, "HF3003");
}
