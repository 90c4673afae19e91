//! Tests of the rules for starts that overlap, over gRPC and HTTP, through a node that does not lead.

use holdfast_proto::v1::{self, StartRule};
use serde_json::{Value, json};
use tonic::Code;

use crate::{
    harness::{Cluster, Worker, get, hello, start},
    http_client, long_leases,
};

const HOUR_MS: u64 = 3_600_000;
pub const RULES: [(StartRule, &str); 5] = [
    (StartRule::Skip, "skip"),
    (StartRule::Latest, "latest"),
    (StartRule::Cancel, "cancel"),
    (StartRule::Debounce, "debounce"),
    (StartRule::Collect, "collect"),
];

/// A start with the ID `KEY~NUMBER`, whose input is the number. A list is full with three items.
pub fn event(rule: StartRule, key: &str, number: u32) -> v1::StartRequest {
    let (quiet_ms, max_wait_ms, max_items) = match rule {
        StartRule::Debounce => (HOUR_MS, HOUR_MS, 0),
        StartRule::Collect => (0, HOUR_MS, 3),
        _ => (0, 0, 0),
    };
    v1::StartRequest {
        input: number.to_string().into(),
        serial_key: Some(key.into()),
        overlap: Some(v1::StartOverlap {
            rule: rule.into(),
            quiet_ms,
            max_wait_ms,
            max_items,
        }),
        ..start(&format!("{key}~{number}"))
    }
}

/// The same start for HTTP.
fn http_event(rule: &str, key: &str, number: u32) -> Value {
    let overlap = match rule {
        "debounce" => json!({ "rule": rule, "quiet": "1h", "max_wait": "1h" }),
        "collect" => json!({ "rule": rule, "max_items": 3, "max_wait": "1h" }),
        _ => json!(rule),
    };
    let id = format!("{key}~{number}");
    json!({ "workflow": "order", "id": id, "input": number, "serial_key": key, "overlap": overlap })
}

struct Follower {
    cluster: Cluster,
    node: usize,
    http: reqwest::Client,
}

impl Follower {
    async fn start(&self, request: v1::StartRequest) -> v1::StartReply {
        let reply = self
            .cluster
            .runs(self.node)
            .start_with_overlap(request)
            .await;
        reply.unwrap().into_inner()
    }

    fn url(&self, path: &str) -> String {
        format!(
            "http://{}/api/v1/runs{path}",
            self.cluster.nodes[self.node].node().api()
        )
    }

    async fn post(&self, body: &Value, status: u16) -> Value {
        answer(self.http.post(self.url("")).json(body), status).await
    }

    async fn get(&self, path: &str, status: u16) -> Value {
        answer(self.http.get(self.url(path)), status).await
    }
}

async fn answer(request: reqwest::RequestBuilder, expected: u16) -> Value {
    let response = request.send().await.unwrap();
    let status = response.status();
    let body: Value = response.json().await.unwrap();
    assert_eq!(status, expected, "{body}");
    body
}

#[tokio::test(flavor = "multi_thread")]
async fn starts_with_a_rule_work_through_a_follower() {
    let cluster = Cluster::formed_with(1, long_leases).await;
    let mut hello = hello(1);
    for (name, shape) in [
        (
            "export",
            r#"{"type":["array"],"items":{"type":["object"],"required":["name"]}}"#,
        ),
        ("count", r#"{"type":["integer"]}"#),
    ] {
        hello.workflows.push(v1::WorkflowRegistration {
            name: name.into(),
            version: 1,
            input_shape: shape.into(),
            entity: None,
        });
    }
    let mut worker = cluster.worker_with(hello).await;
    let node = cluster.follower().await;
    let api = Follower {
        cluster,
        node,
        http: http_client(),
    };

    a_merged_start_waits_for_the_run_that_has_taken_it(&api, &mut worker).await;
    each_rule_means_the_same_in_grpc_and_http(&api).await;
    a_list_that_waits_is_read_at_any_size(&api).await;
    wrong_starts_are_refused_with_their_field(&api).await;
}

async fn a_merged_start_waits_for_the_run_that_has_taken_it(api: &Follower, worker: &mut Worker) {
    api.start(event(StartRule::Collect, "k", 1)).await;
    let mut without_input = event(StartRule::Collect, "k", 2);
    without_input.input.clear();
    api.start(without_input).await;
    let waiting = || {
        let request = api.http.post(api.url("")).header("prefer", "wait=30");
        answer(request.json(&http_event("collect", "k", 3)), 200)
    };
    let working = async {
        let drive = worker.drive().await;
        assert_eq!(drive.input, "[1,null,3]");
        worker.finish(&drive).await;
    };
    let (first, ()) = tokio::join!(waiting(), working);
    for reply in [first, waiting().await] {
        assert_eq!([&reply["id"], &reply["run"]["output"]], ["k~1", "ok"]);
    }
    for path in ["/k~3", "/k~3/result", "/k~3/explain"] {
        let problem = api.get(path, 404).await.to_string();
        assert!(problem.contains("run k~1 has taken"), "{problem}");
    }
}

async fn each_rule_means_the_same_in_grpc_and_http(api: &Follower) {
    let inputs = [json!(1), json!(3), json!(3), json!(3), json!([1, 2, 3])];
    for ((rule, name), input) in RULES.into_iter().zip(inputs) {
        // It never ends, so the run behind it does not begin.
        let ahead = v1::StartRequest {
            workflow: "count".into(),
            overlap: None,
            ..event(rule, name, 0)
        };
        api.start(ahead).await;
        let run = format!("{name}~1");
        api.post(&http_event(name, name, 1), 201).await;
        let merged = api.start(event(rule, name, 2)).await;
        assert_eq!((&merged.run_id, merged.created), (&run, false));
        for number in [3, 2, 1] {
            assert_eq!(
                api.post(&http_event(name, name, number), 200).await["id"],
                run
            );
        }
        let mut other = http_event(name, name, 2);
        other["input"] = json!(9);
        assert_eq!(api.post(&other, 409).await["code"], "HF2001");
        let described = api.get(&format!("/{run}?input=true"), 200).await;
        assert_eq!(described["overlap"]["rule"], name);
        assert_eq!(described["start_count"], 3, "{name}");
        assert_eq!(described["input"], input, "{name}");
    }
}

async fn a_list_that_waits_is_read_at_any_size(api: &Follower) {
    for (number, bytes, status) in [(1, 200_000, 201), (2, 300_000, 413), (2, 200_000, 200)] {
        let mut item = http_event("collect", "large", number);
        item["input"] = "x".repeat(bytes).into();
        api.post(&item, status).await;
    }
    for (without_large, bytes) in [(false, 400_007), (true, 0)] {
        let request = v1::GetRequest {
            input: true,
            without_large,
            ..get("large~1")
        };
        let reply = api.cluster.runs(api.node).get(request).await.unwrap();
        let run = reply.into_inner().run.unwrap();
        assert_eq!((run.input.len(), run.input_bytes), (bytes, 400_007));
    }
}

async fn wrong_starts_are_refused_with_their_field(api: &Follower) {
    #[rustfmt::skip]
    let mistakes = [
        (json!({ "serial_key": null }), "needs a serial key"),
        (json!({ "at": "2h" }), "at: a start with the rule collect"),
        (json!({ "if_ended": "reject" }), "if_ended: a start with the rule"),
        (json!({ "overlap": "queue" }), "debounce"),
        (json!({ "overlap": "debounce" }), "overlap.quiet"),
        (json!({ "overlap": { "rule": "skip", "quiet": "1s" } }), "overlap.quiet"),
        (json!({ "overlap": { "rule": "skip", "quite": "1s" } }), "quite"),
        (json!({ "overlap": { "rule": "debounce", "quiet": "2s", "max_wait": "1s" } }), "overlap.max_wait"),
        (json!({ "overlap": { "rule": "collect", "max_items": 10_001, "max_wait": "1s" } }), "overlap.max_items"),
        (json!({ "workflow": "export", "input": {} }), "input.name: this field is missing"),
        (json!({ "workflow": "count" }), "the input of count is not a list"),
    ];
    for (fields, expected) in mistakes {
        let mut body = http_event("collect", "wrong", 1);
        body.as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        let problem = api.post(&body, 422).await.to_string();
        assert!(problem.contains(expected), "{fields}: {problem}");
    }
    let mut runs = api.cluster.runs(api.node);
    let item = event(StartRule::Collect, "wrong", 1);
    let refused = runs.start(item.clone()).await.unwrap_err();
    assert!(refused.message().contains("StartWithOverlap"), "{refused}");
    let two_values = v1::StartRequest {
        input: "1,2".into(),
        ..item
    };
    let refused = runs.start_with_overlap(two_values).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    api.get("/wrong~1", 404).await;
}
