//! The forms of requests: bodies, parameters, errors, and the sites from which they may come.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};
use holdfast_proto::v1;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Answer, TestApi};

/// Sends a text that need not be valid JSON.
async fn post_text(api: &TestApi, path: &str, text: impl Into<reqwest::Body>) -> Answer {
    let url = api.url(0, &format!("/api/v1{path}"));
    Answer::to(api.http.post(url).body(text)).await
}

pub(super) async fn a_payload_is_returned_exactly_as_it_was_sent(api: &TestApi) {
    let input = r#"{"b":117.63331139400017, "a":[1500000000000000000001,9007199254740993,1.50]}"#;
    let body = format!(r#"{{"workflow":"order","id":"exact-1","input":{input}}}"#);
    post_text(api, "/runs", body).await.has_status(201);
    let url = api.url(1, "/api/v1/runs/exact-1?input=true");
    let run = api.http.get(url).send().await.unwrap();
    let run = run.text().await.unwrap();
    assert!(run.contains(&format!(r#""input":{input},"#)), "{run}");
}

pub(super) async fn a_body_may_have_a_byte_order_mark_or_be_compressed(api: &TestApi) {
    let start = |id: &str| format!(r#"{{"workflow":"order","id":"{id}"}}"#);
    let with_mark = format!("\u{feff}{}", start("saved-1"));
    post_text(api, "/runs", with_mark).await.has_status(201);
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(start("saved-2").as_bytes()).unwrap();
    let request = api.http.post(api.url(0, "/api/v1/runs"));
    let request = request
        .header("content-encoding", "gzip")
        .header("content-type", "Application/JSON")
        .body(encoder.finish().unwrap());
    Answer::to(request).await.has_status(201);
}

pub(super) async fn a_repeated_signal_may_be_written_in_another_way(api: &TestApi) {
    api.start(0, "waits-9").await.has_status(201);
    let send = async |payload: &str| {
        let body = format!(r#"{{"signal_id":"n1","payload":{payload}}}"#);
        post_text(api, "/runs/waits-9/signals/note", body).await
    };
    for payload in [r#"{"a":1,"b":20}"#, r#"{ "b": 2e1, "a": 1.0 }"#] {
        send(payload).await.has_status(200);
    }
    send(r#"{"a":1,"b":21}"#).await.has_problem(409, "HF2007");
    let cancelled = api.post(0, "/runs/waits-9/cancel", Value::Null).await;
    cancelled.has_status(200);
}

pub(super) async fn an_unknown_name_is_refused_with_the_most_similar_one(api: &TestApi) {
    let refused = api.post(0, "/runs", json!({ "workflo": "order" })).await;
    let refused = refused.has_problem(422, "HF3002");
    assert_eq!(refused.body["errors"][0]["field"], "workflo");
    let refused = api.get(0, "/runs?statu=failed").await;
    let refused = refused.has_problem(422, "HF3002");
    let detail = refused.body["detail"].as_str().unwrap();
    assert!(detail.contains("did you mean status?"), "{detail}");
}

pub(super) async fn every_error_has_its_code(api: &TestApi) {
    api.get(0, "/runs/missing").await.has_problem(404, "HF3003");
    let twice = api.get(0, "/api/v1/runs").await.has_problem(404, "HF3003");
    let detail = twice.body["detail"].as_str().unwrap();
    assert!(detail.contains("no path /api/v1/api/v1/runs"), "{detail}");
    let unknown = json!({ "workflow": "odrer", "id": "x" });
    let unknown = api.post(0, "/runs", unknown).await;
    unknown.has_problem(404, "HF3003");
    let method = api.call(0, Method::DELETE, "/runs", Value::Null).await;
    method.has_problem(405, "HF3002");
    for method in [Method::TRACE, Method::PUT] {
        let with_query = api.call(0, method, "/runs?stale=true", Value::Null);
        with_query.await.has_problem(405, "HF3002");
    }
    let tab = api.post(0, "/runs", json!({ "workflow": "order", "id": "a\tb" }));
    let tab = tab.await.has_problem(422, "HF3002");
    assert_eq!(tab.body["errors"][0]["field"], "id");
    let malformed = post_text(api, "/runs", "{").await;
    malformed.has_problem(422, "HF3002");
    let large = json!({ "reason": "x".repeat(300_000) });
    let large = api.post(0, "/runs/waits-0/cancel", large).await;
    large.has_problem(413, "HF3001");
    let no_reason = api.post(0, "/runs/waits-0/terminate", json!({ "reason": "" }));
    let refused = no_reason.await.has_problem(422, "HF3002");
    assert_eq!(refused.body["errors"][0]["field"], "reason");
}

pub(super) async fn a_page_of_another_origin_cannot_change_anything(api: &TestApi) {
    let cancel = api.http.post(api.url(0, "/api/v1/runs/waits-0/cancel"));
    let foreign = cancel.header("origin", "http://elsewhere.example");
    Answer::to(foreign).await.has_problem(403, "HF4002");
    let origin = format!("http://{}", api.cluster.nodes[0].node().api());
    let retry = api.http.post(api.url(0, "/api/v1/runs/waits-0/retry"));
    let own = retry.header("origin", origin);
    // The node accepts the request, but the run has nothing to retry.
    Answer::to(own).await.has_problem(409, "HF2002");
}

pub(super) async fn forms_foreign_pages_and_foreign_host_names_are_refused(api: &TestApi) {
    let url = api.url(0, "/holdfast.v1.Runs/Terminate");
    let form = api.http.post(&url).header("content-type", "text/plain");
    Answer::to(form).await.has_problem(415, "HF3002");
    let call = api.http.post(&url);
    let call = call.header("content-type", "application/grpc");
    let from_page = call.header("origin", "http://elsewhere.example");
    Answer::to(from_page).await.has_problem(403, "HF4002");
    // The name of a foreign page may resolve to the address of this node.
    let renamed = api.http.get(api.url(0, "/api/v1/runs"));
    let renamed = renamed.header("host", "elsewhere.example");
    let refused = Answer::to(renamed).await.has_problem(403, "HF4002");
    let detail = refused.body["detail"].as_str().unwrap();
    assert!(detail.contains("listen.hosts"), "{detail}");
}

pub(super) async fn api_and_health_paths_never_get_the_console(api: &TestApi) {
    for path in [
        "/api",
        "/api/runs",
        "/api/v1/",
        "//api/v1/runs",
        "/healthz",
        "/metrics",
    ] {
        let request = api.http.get(api.url(0, path));
        Answer::to(request).await.has_problem(404, "HF3003");
    }
    // A variable with the ID is not set. The list of all runs would be a wrong answer.
    let without_id = api.get(0, "/runs/").await.has_problem(404, "HF3003");
    let detail = without_id.body["detail"].as_str().unwrap();
    assert!(detail.contains("add the ID that is missing"), "{detail}");
    let without_id = api.get(0, "/runs//result").await;
    without_id.has_problem(422, "HF3002");
}

pub(super) async fn parameters_may_be_written_in_several_ways(api: &TestApi) {
    let attributes = json!({ "customer": "4711", "express": true });
    let body = json!({ "workflow": "order", "id": "found-1", "attributes": attributes });
    api.post(0, "/runs", body).await.has_status(201);
    let path = "/runs?attribute=customer=4711&attribute=express=true&limit=5";
    let found = api.get(1, path).await.has_status(200).body;
    assert_eq!(
        found["runs"][0]["id"], "found-1",
        "the attribute is a text that looks like a number"
    );
    let path = "/runs?attribute=customer=4711&attribute=express=false";
    let none = api.get(1, path).await.has_status(200).body;
    assert_eq!(none["runs"], json!([]));
    for path in [
        "/runs?status=Timed-Out",
        "/runs/found-1?input=True",
        "/runs/found-1/result?wait=20",
    ] {
        api.get(0, path).await.has_status(200);
    }
    let unknown = api.get(0, "/runs?status=nope").await;
    unknown.has_problem(422, "HF3002");
}

pub(super) async fn a_list_is_refused_if_one_of_its_filters_is_empty(api: &TestApi) {
    for (path, field) in [
        ("/runs?workflow=", "workflow"),
        ("/runs?parent=&limit=5", "parent"),
        ("/runs?status=", "status"),
        ("/runs?workflow=order&version=0", "version"),
        ("/runs?attribute=", "attribute"),
        ("/errors?workflow=", "workflow"),
        ("/steps?only=", "only"),
        ("/events?queue=", "queue"),
    ] {
        let refused = api.get(0, path).await.has_problem(422, "HF3002");
        assert_eq!(refused.body["errors"][0]["field"], field, "{path}");
    }
}

pub(super) async fn an_empty_name_never_stands_for_all_steps(api: &TestApi) {
    for (change, field) in [("retry", "step"), ("restart", "from")] {
        let path = format!("/runs/waits-0/{change}");
        let refused = api.post(0, &path, json!({ field: "" })).await;
        let refused = refused.has_problem(422, "HF3002");
        assert_eq!(refused.body["errors"][0]["field"], field);
    }
}

pub(super) async fn an_optional_body_may_be_null_or_an_empty_array_but_no_other(api: &TestApi) {
    api.start(0, "waits-null").await.has_status(201);
    let pause = async |body: &'static str| {
        let request = api.http.post(api.url(1, "/api/v1/runs/waits-null/pause"));
        let request = request.header("content-type", "application/json");
        Answer::to(request.body(body)).await
    };
    pause("[null]").await.has_problem(422, "HF3002");
    for body in ["null", "[]"] {
        pause(body).await.has_status(200);
    }
}

pub(super) async fn only_the_resume_of_a_run_with_an_unmatched_call_takes_a_choice(api: &TestApi) {
    api.start(0, "waits-choice").await.has_status(201);
    let change = async |verb: &str, body: Value| {
        api.post(1, &format!("/runs/waits-choice/{verb}"), body)
            .await
    };
    let as_new = json!({ "as_new": true });
    change("pause", as_new.clone())
        .await
        .has_problem(422, "HF3002");
    let request = v1::ChangeRequest {
        run_id: "waits-choice".into(),
        request_id: "choice".into(),
        same_as: 1,
        ..Default::default()
    };
    let mut runs = v1::runs_client::RunsClient::new(api.cluster.channel(1));
    let refused = runs.cancel(request).await.unwrap_err();
    assert!(refused.message().starts_with("same_as: "), "{refused:?}");

    change("pause", Value::Null).await.has_status(200);
    for wrong in [
        json!({ "same_as": 0 }),
        json!({ "same_as": 1, "as_new": true }),
    ] {
        change("resume", wrong).await.has_problem(422, "HF3002");
    }
    let refused = change("resume", as_new).await.has_status(409);
    let detail = refused.body["detail"].as_str().unwrap();
    assert!(detail.contains("resume it without a choice"), "{detail}");
    change("resume", Value::Null).await.has_status(200);
}
