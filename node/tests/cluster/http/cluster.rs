//! Limits, versions, workers and nodes, as every node reports them.

use std::time::Duration;

use holdfast_proto::v1::{self, from_worker::Message as From, to_worker::Message as To};
use reqwest::Method;
use serde_json::{Value, json};

use super::{
    Answer, TestApi,
    harness::{Worker, hello},
};

pub(super) async fn limits_and_current_versions_can_be_set_and_read(api: &TestApi) {
    let path = "/limits/stripe:*";
    let limit = json!({ "rate": "10/s", "burst": 20, "concurrency": 5 });
    let set = api.call(1, Method::PUT, path, limit).await;
    assert_eq!(set.has_status(200).body["previous"], Value::Null);
    let limits = api.get(2, path).await.has_status(200).body;
    let limit = &limits["limits"][0];
    assert_eq!(
        (&limit["rate"], &limit["concurrency"]),
        (&json!("10/s"), &json!(5))
    );
    let empty = api.call(0, Method::PUT, "/limits/x", json!({})).await;
    empty.has_problem(422, "HF3002");
    let none_at_once = api.call(0, Method::PUT, "/limits/x", json!({ "concurrency": 0 }));
    let refused = none_at_once.await.has_problem(422, "HF3002");
    assert_eq!(refused.body["errors"][0]["field"], "concurrency");
    api.get(0, "/limits/x").await.has_problem(404, "HF3003");
    let all = api.get(0, "/limits").await.has_status(200).body;
    let mut listed = all["limits"].as_array().unwrap().iter();
    let family = listed.find(|limit| limit["name"] == "stripe:*").unwrap();
    assert_eq!(
        (&family["for_each_key"], &all["left_out"]),
        (&json!(true), &json!("0"))
    );
    let of_key = api.get(0, "/limits/stripe:acct_42").await;
    let of_key = &of_key.has_status(200).body["limits"][0];
    assert_eq!(
        (&of_key["rate"], &of_key["family"]),
        (&json!("10/s"), &json!("stripe:*"))
    );
    let misplaced = api.call(0, Method::PUT, "/limits/stripe*", json!({ "rate": "1/s" }));
    misplaced.await.has_problem(422, "HF3002");
    let removed = api.call(2, Method::DELETE, path, Value::Null).await;
    assert_eq!(removed.has_status(200).body["previous"]["rate"], "10/s");
    api.get(1, path).await.has_problem(404, "HF3003");

    let current = json!({ "current": 1 });
    let set = api.call(2, Method::PUT, "/workflows/order", current).await;
    assert_eq!(set.has_status(200).body["previous"], 1);
    let all = api.get(0, "/workflows").await.has_status(200).body;
    assert_eq!(all["workflows"][0]["versions"][0]["served"], true);
    let one = api.get(1, "/workflows/order").await.has_status(200).body;
    assert_eq!(one["workflows"], json!([all["workflows"][0]]));
    let unknown = api.get(1, "/workflows/ordr").await;
    unknown.has_problem(404, "HF3003");
    let errors = api.get(0, "/errors").await.has_status(200).body;
    assert_eq!(
        (&errors["errors"], &errors["complete"]),
        (&json!([]), &json!(true))
    );
}

pub(super) async fn a_setting_without_a_value_is_refused_and_stays_as_it_is(api: &TestApi) {
    let path = "/cluster/settings/backup.keep";
    let set = async |value: &str| {
        api.call(1, Method::PUT, path, json!({ "value": value }))
            .await
    };
    set("30d").await.has_status(200);
    let refused = set(" ").await.has_problem(422, "HF3002");
    let detail = refused.body["detail"].as_str().unwrap();
    assert_eq!(
        detail,
        "value: a value is required; to remove the setting, use DELETE"
    );
    let is_set = |settings: &Value| {
        let mut settings = settings["settings"].as_array().unwrap().iter();
        settings.any(|setting| setting["name"] == "backup.keep" && setting["is_set"] == true)
    };
    let settings = api.get(2, "/cluster/settings").await.has_status(200);
    assert!(is_set(&settings.body), "{settings:?}");
    for value in ["7d", "1w", "168 hours"] {
        let request = api.http.put(api.url(0, &format!("/api/v1{path}")));
        let request = request.header("idempotency-key", "keep-1");
        let repeated = Answer::to(request.json(&json!({ "value": value }))).await;
        repeated.has_status(200);
    }
    let removed = api.call(0, Method::DELETE, path, Value::Null).await;
    assert!(!is_set(&removed.has_status(200).body));
}

pub(super) async fn a_share_of_new_runs_gets_another_version_which_cannot_be_retired_then(
    api: &TestApi,
) {
    let mut hello = hello(1);
    hello.name = "ramped".into();
    hello.workflows[0].name = "ramped".into();
    let mut newer = hello.workflows[0].clone();
    newer.version = 2;
    hello.workflows.push(newer);
    let leader = api.cluster.leader(1).await;
    let worker = Worker::attach(api.cluster.channel(leader), hello).await;
    let _worker = worker.ok().unwrap();
    let (path, ramp) = (
        "/workflows/ramped/ramp",
        json!({ "version": 1, "percent": 10 }),
    );
    let set = loop {
        let set = api.call(2, Method::PUT, path, ramp.clone()).await;
        if set.status != 503 {
            break set; // until then, the leader does not know that all nodes run this release
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert_eq!(set.has_status(200).body["current"], 2);
    let shown = api.get(0, "/workflows/ramped").await.has_status(200).body;
    assert_eq!(shown["workflows"][0]["ramp"], ramp);
    let everything = json!({ "version": 1, "percent": 100 });
    let refused = api.call(0, Method::PUT, path, everything).await;
    let refused = refused.has_problem(422, "HF3002");
    assert_eq!(refused.body["errors"][0]["field"], "percent");
    let version = "/workflows/ramped/versions/v1";
    let refused = api.call(1, Method::DELETE, version, Value::Null).await;
    refused.has_problem(409, "HF2002");
}

pub(super) async fn a_follower_lists_workers_with_their_leases(api: &TestApi) {
    // A worker with a queue of its own.
    let mut hello = hello(1);
    hello.name = "idle".into();
    hello.queue = "slow".into();
    hello.workflows[0].name = "slow".into();
    let leader = api.cluster.leader(1).await;
    let idle = Worker::attach(api.cluster.channel(leader), hello.clone()).await;
    let mut idle = idle.ok().unwrap();
    let follower = api.follower().await;
    let body = json!({ "workflow": "slow", "id": "slow-1" });
    api.post(follower, "/runs", body).await.has_status(201);
    idle.drive().await;

    let workers = api.get(follower, "/workers").await.has_status(200).body;
    let mut workers = workers["workers"].as_array().unwrap().iter();
    let listed = workers.find(|worker| worker["name"] == "idle").unwrap();
    assert_eq!(
        (&listed["sdk"], &listed["connected"]),
        (&json!("test/1"), &json!(true))
    );
    assert!(listed["last_beat"].is_string());
    assert_eq!(
        (&listed["holding"], &listed["holds"][0]["run_id"]),
        (&json!(1), &json!("slow-1"))
    );
    let one = api
        .get(follower, "/workers/idle")
        .await
        .has_status(200)
        .body;
    assert_eq!(one["workers"][0]["session"], listed["session"]);
    let unknown = api.get(follower, "/workers/unknown").await;
    unknown.has_problem(404, "HF3003");

    let grace = json!({ "grace": "5m" });
    let drained = api.post(follower, "/workers/idle/drain", grace).await;
    let drained = drained.has_status(200).body;
    assert_eq!(drained["processes"], json!([listed["process"]]));
    let drain = Some(To::Drain(v1::Drain { grace_ms: 300_000 }));
    assert_eq!(idle.next().await, drain);
    // A worker that connects again may have missed the message.
    hello.session = idle.welcome.session;
    let idle = Worker::attach(api.cluster.channel(leader), hello).await;
    let mut idle = idle.ok().unwrap();
    assert_eq!(idle.next().await, drain);
    idle.drive().await; // it gets its run again
    let none = json!({ "grace": 0 });
    let drained = api.post(follower, "/workers/idle/drain", none).await;
    drained.has_status(200);
    let at_once = To::Drain(v1::Drain { grace_ms: 1 }); // with 0, the worker would finish its steps
    assert_eq!(idle.next().await, Some(at_once));
    let unknown = api.post(0, "/workers/unknown/drain", Value::Null).await;
    unknown.has_problem(404, "HF3003");
    idle.send(From::Goodbye(v1::Goodbye {})).await;

    let queues = api.get(follower, "/queues").await.has_status(200).body;
    let queues = queues["queues"].as_array().unwrap().iter();
    let names: Vec<&Value> = queues.map(|queue| &queue["name"]).collect();
    assert_eq!(names, ["default", "slow"]);
    let overview = api.get(follower, "/overview").await.has_status(200).body;
    let mut versions = overview["workflows"].as_array().unwrap().iter();
    let slow = versions.find(|version| version["name"] == "slow").unwrap();
    assert_eq!(slow["open_runs"], "1");
}

pub(super) async fn a_worker_that_is_drained_gets_no_more_runs(api: &TestApi) {
    let start = async |id: &str| {
        let body = json!({ "workflow": "miller", "id": id });
        api.post(0, "/runs", body).await.has_status(201);
    };
    let mut drained = api.attach_worker("miller").await;
    let more_than_others = v1::Credit {
        drives: 5_000,
        ..v1::Credit::default()
    };
    drained.send(From::Credit(more_than_others)).await;
    start("miller-1").await;
    drained.drive().await;
    let drain = api.post(0, "/workers/miller/drain", Value::Null).await;
    drain.has_status(200);
    assert!(matches!(drained.next().await, Some(To::Drain(_))));
    let mut other = api.attach_worker("miller").await;
    start("miller-2").await;
    assert_eq!(other.drive().await.run, "miller-2");
    for mut worker in [other, drained] {
        worker.send(From::Goodbye(v1::Goodbye {})).await;
    }
}

pub(super) async fn a_late_repeat_of_a_drain_does_not_stop_the_next_worker_of_that_name(
    api: &TestApi,
) {
    let start = async |id: &str| {
        let body = json!({ "workflow": "baker", "id": id });
        api.post(0, "/runs", body).await.has_status(201);
    };
    let drain = async || {
        let request = api.http.post(api.url(1, "/api/v1/workers/baker/drain"));
        let drained = Answer::to(request.header("idempotency-key", "drain-1")).await;
        drained.has_status(200).body
    };
    let mut first = api.attach_worker("baker").await;
    start("baker-1").await;
    first.drive().await;
    let drained = drain().await;
    let message = To::Drain(v1::Drain { grace_ms: 0 });
    assert_eq!(first.next().await, Some(message));
    first.send(From::Goodbye(v1::Goodbye {})).await;

    let mut next = api.attach_worker("baker").await;
    assert_eq!(next.drive().await.run, "baker-1");
    assert_eq!(drain().await, drained);
    start("baker-2").await;
    assert_eq!(next.drive().await.run, "baker-2");
    next.send(From::Goodbye(v1::Goodbye {})).await;
}

pub(super) async fn a_snapshot_request_writes_the_state_of_every_node(api: &TestApi) {
    let written = api.start(0, "written-1").await.has_status(201).position;
    let index = written.split([':', '.']).nth(1).unwrap();
    let index: u64 = index.parse().unwrap();
    let read = api.get(1, &format!("/runs?at_least={written}")).await;
    read.has_status(200);
    let reply = api.post(1, "/cluster/snapshot", Value::Null).await;
    let reply = reply.has_status(200).body;
    let snapshots = reply["snapshots"].as_array().unwrap();
    let nodes: Vec<&Value> = snapshots.iter().map(|snapshot| &snapshot["node"]).collect();
    assert_eq!(nodes, ["1", "2", "3"]);
    // The read has shown that this node had applied the entry before.
    let of_second: u64 = snapshots[1]["index"].as_str().unwrap().parse().unwrap();
    assert!(of_second >= index, "{reply}");
}

pub(super) async fn a_follower_returns_the_cluster_status_of_the_leader(api: &TestApi) {
    let leader = json!((api.cluster.leader(1).await + 1).to_string());
    let cluster = api.get(api.follower().await, "/cluster").await;
    let cluster = cluster.has_status(200).body;
    let group = &cluster["groups"][0];
    assert_eq!((&group["leader"], &group["told_by"]), (&leader, &leader));
    let mut replicas = group["replicas"].as_array().unwrap().iter();
    assert!(replicas.all(|replica| replica["lag"].is_string()));
    let nodes = api.get(0, "/cluster/nodes").await.has_status(200).body;
    let nodes = nodes["nodes"].as_array().unwrap().iter();
    let reachable = nodes.filter(|node| node["reachable"] == true);
    assert_eq!(reachable.count(), 3);

    // The tests of the command line change members successfully.
    let path = "/cluster/nodes/77";
    let unknown = api.call(0, Method::DELETE, path, Value::Null).await;
    unknown.has_problem(422, "HF3002");
    let partition = json!({ "partition": 9, "to": 1 });
    let transfer = api.post(0, "/cluster/transfer-leader", partition).await;
    let refused = transfer.has_problem(422, "HF3002");
    assert_eq!(refused.body["errors"][0]["field"], "partition");
    let unreachable = json!({ "peer": "127.0.0.1:1" });
    let unreachable = api.post(0, "/cluster/nodes", unreachable).await;
    unreachable.has_problem(503, "HF1001");
    let kill = api.post(0, "/demo/kill-leader", Value::Null).await;
    kill.has_problem(404, "HF3003");
    api.get(0, "/demo/show").await.has_problem(404, "HF3003");
    let show = api.post(0, "/demo/show", json!({ "action": "kill_worker" }));
    show.await.has_problem(404, "HF3003");
}

pub(super) async fn an_incomplete_address_of_a_node_is_refused_with_its_field(api: &TestApi) {
    let added = api.post(0, "/cluster/nodes", json!({ "peer": "::1" }));
    let refused = added.await.has_problem(422, "HF3002");
    assert_eq!(refused.body["errors"][0]["field"], "peer");
    let node = api.cluster.nodes[0].node();
    let path = format!("/cluster/nodes/{}/address", node.node_id());
    let addresses = json!({ "peer": node.peer().to_string(), "api": "::1" });
    let moved = api.call(0, Method::PUT, &path, addresses).await;
    let refused = moved.has_problem(422, "HF3002");
    assert_eq!(refused.body["errors"][0]["field"], "api");
}
