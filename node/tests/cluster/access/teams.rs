//! Tests that a limited key sees and takes nothing of another team, and that no key sees a deleted run.
//!
//! Everything of the other team has the word `zebra` in it.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_proto::{
    api_key::ApiKey,
    v1::{self, intent::Kind, requests_client::RequestsClient, schedules_client::SchedulesClient},
};
use serde_json::Value;

use super::{
    create, http_get, key, new_key, protect_with_grace,
    walk::{Answer, Target, walk},
    with_key,
};
use crate::{
    codes,
    harness::{
        Cluster, Worker, advance, cart::request, charge, function::emit, hello, intent, start,
        wait_for_approval,
    },
    overlaps::{RULES, event},
};

const MARKER: &str = "zebra";

/// A cluster whose workers need not send heartbeats, with an admin key and the position from which it has events.
async fn cluster_with_keys() -> (Cluster, ApiKey, String) {
    let cluster = Cluster::formed_with(1, |overrides| overrides.set("lease.term", "2m")).await;
    let admin = protect_with_grace(&cluster).await;
    let runs = http_get(&cluster, 0, "/runs", admin.text()).await;
    let position = runs.headers()["x-holdfast-position"].to_str().unwrap();
    (cluster, admin, position.to_owned())
}

async fn limited_key(cluster: &Cluster, admin: &ApiKey, new: v1::CreateKeyRequest) {
    create(cluster, Some(admin), new).await;
    tokio::time::sleep(super::EFFECTIVE_AFTER).await;
}

fn zebra_hello() -> v1::Hello {
    let one_at_a_time = |name: &str| v1::NamedLimit {
        name: name.into(),
        spec: Some(v1::LimitSpec {
            concurrency: 1,
            ..v1::LimitSpec::default()
        }),
    };
    let mut hello = v1::Hello {
        name: "zebra-worker".into(),
        queue: "zebra-queue".into(),
        steps: vec!["zebra-step".into()],
        limits: vec![one_at_a_time("zebra-limit"), one_at_a_time("bank")],
        ..hello(1)
    };
    hello.workflows[0].name = "zebra-flow".into();
    hello
}

fn zebra_run(id: &str) -> v1::StartRequest {
    v1::StartRequest {
        workflow: "zebra-flow".into(),
        input: r#""zebra-input""#.into(),
        attributes: vec![v1::Attribute {
            name: "zebra_customer".into(),
            value: Some(v1::attribute::Value::Text("zebra@example.com".into())),
        }],
        ..start(id)
    }
}

fn step_with_limit(entry: u32, name: &str, limit: &str) -> v1::Intent {
    let step = v1::StepIntent {
        step: name.into(),
        input: format!("{name:?}").into(),
        limits: vec![limit.into()],
        ..v1::StepIntent::default()
    };
    intent(entry, name, Kind::Step(step))
}

fn child(entry: u32, run: &str, workflow: &str) -> v1::Intent {
    let child = v1::ChildIntent {
        run_id: run.into(),
        workflow: workflow.into(),
        input: "1".into(),
        ..v1::ChildIntent::default()
    };
    intent(entry, workflow, Kind::Child(child))
}

fn failed_attempt(grant: &v1::Grant) -> v1::StepResult {
    let retryable = v1::attempt_outcome::Kind::Retryable(v1::Retryable {
        message: "the zebra is asleep".into(),
        after_ms: 3_600_000,
        not_yet: false,
    });
    v1::StepResult {
        entry: grant.entry,
        fence: grant.fence,
        outcome: Some(v1::AttemptOutcome {
            kind: Some(retryable),
            traceback: "in zebra.py".into(),
            read_key: false,
        }),
    }
}

/// Starts a run, and sends its first intents.
async fn begin(
    cluster: &Cluster,
    worker: &mut Worker,
    run: v1::StartRequest,
    intents: Vec<v1::Intent>,
) -> (v1::Drive, v1::Advanced) {
    cluster.runs(0).start(run).await.unwrap();
    let drive = worker.drive().await;
    let advanced = worker.advance(advance(&drive, 1, vec![], intents)).await;
    assert_eq!(advanced.detail, "", "{advanced:?}");
    (drive, advanced)
}

/// Starts a run with a view, a question, a stream and a request, whose step has failed once.
async fn begin_zebra_run(cluster: &Cluster, worker: &mut Worker, run: v1::StartRequest) {
    let view = v1::PublishIntent {
        view: "zebra-view".into(),
        value: r#""zebra-value""#.into(),
    };
    let question = v1::WaitIntent {
        signal: "zebra-signal".into(),
        ask: "feed the zebra?".into(),
        token: "7".repeat(32),
        ..v1::WaitIntent::default()
    };
    let intents = vec![
        intent(0, "zebra-view", Kind::Publish(view)),
        intent(1, "zebra-signal", Kind::Wait(question)),
        step_with_limit(2, "zebra-step", "zebra-limit"),
        intent(
            3,
            "zebra-stream",
            emit("zebra-stream", format!("[{:?}]", run.run_id)),
        ),
    ];
    let sent = v1::SendRequest {
        wait_ms: 0,
        ..request(&run.run_id, "zebra-signal", "zebra-request")
    };
    let (drive, begun) = begin(cluster, worker, run, intents).await;
    let failed = vec![failed_attempt(&begun.grants[0])];
    worker.advance(advance(&drive, 2, failed, vec![])).await;
    RequestsClient::new(cluster.channel(0))
        .send(sent)
        .await
        .unwrap();
}

/// Lets both teams work. The run `order-1` waits for a limit that `zebra-2` holds, `order-2` waits behind `zebra-1`, and
/// `order-3` is a child of their run `trip-4`. A child may know the ID of its parent.
async fn two_teams(cluster: &Cluster) -> (Worker, Worker) {
    let mut theirs = cluster.worker_with(zebra_hello()).await;
    let mut ours = cluster.worker(1).await;
    let with_serial_key = |run| v1::StartRequest {
        serial_key: Some("customer-7".into()),
        ..run
    };
    begin_zebra_run(cluster, &mut theirs, with_serial_key(zebra_run("zebra-1"))).await;
    let holds = vec![step_with_limit(0, "zebra-step", "bank")];
    begin(cluster, &mut theirs, zebra_run("zebra-2"), holds).await;
    let failure = v1::Failure {
        code: "NO_ZEBRA".into(),
        message: "the zebra has gone".into(),
    };
    let fails = vec![intent(0, "end", Kind::Fail(failure))];
    begin(cluster, &mut theirs, zebra_run("zebra-3"), fails).await;

    let waits = vec![step_with_limit(0, "charge", "bank")];
    begin(cluster, &mut ours, start("order-1"), waits).await;
    let behind = with_serial_key(start("order-2"));
    cluster.runs(0).start(behind).await.unwrap();
    let children = vec![
        child(0, "order-3", "order"),
        child(1, "zebra-5", "zebra-missing"),
    ];
    begin(cluster, &mut theirs, zebra_run("trip-4"), children).await;
    let drive = ours.drive().await;
    let waits = vec![wait_for_approval(0), charge(1)];
    ours.advance(advance(&drive, 1, vec![], waits)).await;

    let schedule = v1::CreateScheduleRequest {
        name: "zebra-nightly".into(),
        start: Some(zebra_run("")),
        every_ms: 86_400_000,
        ..v1::CreateScheduleRequest::default()
    };
    let mut schedules = SchedulesClient::new(cluster.channel(0));
    schedules.create(schedule).await.unwrap();
    let retention = v1::SetSettingRequest {
        name: "retention.completed.zebra-flow".into(),
        value: "90d".into(),
        request_id: "retention".into(),
    };
    cluster.admin(0).set(retention).await.unwrap();
    (ours, theirs)
}

/// Asks for a run, and for the other things of the team whose names begin with `team`.
fn target(run: &str, team: &str, worker: &Worker, position: &str) -> Target {
    let mut target = Target::default()
        .with("run", run)
        .with("session", format!("1:{}", worker.welcome.session))
        .with("position", position)
        .with("token", "7".repeat(32))
        .with("reason", "a test")
        .with("code", "GAVE_UP")
        .with("every", "1d");
    for (field, ending) in [
        ("workflow", "flow"),
        ("worker", "worker"),
        ("queue", "queue"),
        ("step", "step"),
        ("limit", "limit"),
        ("view", "view"),
        ("signal", "signal"),
        ("stream", "stream"),
        ("request", "request"),
        ("schedule", "nightly"),
    ] {
        target = target.with(field, format!("{team}-{ending}"));
    }
    target
}

/// The things of the other team by their names and by misspelled ones, and then our own.
fn targets(ours: &Worker, theirs: &Worker, position: &str) -> Vec<Target> {
    let own = |run| {
        target(run, "our", ours, position)
            .with("workflow", "order")
            .with("queue", "default")
            .with("limit", "bank")
    };
    vec![
        target("zebra-1", MARKER, theirs, position),
        target("zebra-3", MARKER, theirs, position),
        target("zebra-1", "our", theirs, position).with("workflow", "order"),
        target("zebr-1", "zebr", theirs, position),
        own("order-1"),
        own("order-2"),
        own("order-3"),
    ]
}

/// The place of the marker in each of these answers, by route.
fn excerpts(answers: &[&Answer]) -> BTreeMap<String, String> {
    let excerpts = answers.iter().map(|answer| {
        let (before, after) = answer.text.rsplit_once(MARKER).unwrap();
        let before = &before[before.floor_char_boundary(before.len().saturating_sub(200))..];
        let asked = &answer.asked;
        let excerpt = format!("{asked:?}: {before}{MARKER}{after:.100}");
        (answer.route.clone(), excerpt)
    });
    excerpts.collect()
}

fn revealing(answers: &[Answer]) -> Vec<&Answer> {
    let answers = answers.iter();
    answers.filter(|answer| answer.reveals(MARKER)).collect()
}

/// The journals of the other team's runs, and its schedule.
async fn state_of_zebras(cluster: &Cluster, admin: &ApiKey) -> Vec<Value> {
    let mut state = Vec::new();
    for path in [
        "/runs/zebra-1",
        "/runs/zebra-1/journal",
        "/runs/zebra-3",
        "/schedules/zebra-nightly",
    ] {
        let response = http_get(cluster, 0, path, admin.text()).await;
        state.push(response.error_for_status().unwrap().json().await.unwrap());
    }
    state
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_for_one_workflow_sees_and_changes_nothing_of_another_on_any_route() {
    let (cluster, admin, position) = cluster_with_keys().await;
    let (ours, theirs) = two_teams(&cluster).await;
    let targets = targets(&ours, &theirs, &position);
    let unlimited = key(2);
    let new = new_key("zebra-key", &unlimited, v1::Role::Viewer);
    limited_key(&cluster, &admin, new).await;
    let without_token = targets[0].clone().with("token", "8".repeat(32));
    let answers = walk(&cluster, &unlimited, &[without_token]).await;
    let routes: BTreeSet<_> = revealing(&answers).iter().map(|one| &one.route).collect();
    assert!(routes.len() >= 35, "the walk finds too little: {routes:#?}");

    let before = state_of_zebras(&cluster, &admin).await;
    let roles = [v1::Role::Viewer, v1::Role::Worker, v1::Role::Operator];
    for (number, role) in (3..).zip(roles) {
        let limited = key(number);
        let new = v1::CreateKeyRequest {
            workflows: vec!["order".into()],
            payloads: role == v1::Role::Viewer,
            ..new_key(&format!("orders-{number}"), &limited, role)
        };
        limited_key(&cluster, &admin, new).await;
        let answers = walk(&cluster, &limited, &targets).await;
        let revealing = excerpts(&revealing(&answers));
        assert!(revealing.is_empty(), "{role:?}: {revealing:#?}");
    }
    assert_eq!(state_of_zebras(&cluster, &admin).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_for_one_queue_learns_nothing_of_another_team_but_results_that_it_asks_for_by_id() {
    let (cluster, admin, position) = cluster_with_keys().await;
    let (ours, theirs) = two_teams(&cluster).await;
    let limited = key(2);
    let new = v1::CreateKeyRequest {
        queues: vec!["default".into()],
        ..new_key("orders", &limited, v1::Role::Worker)
    };
    limited_key(&cluster, &admin, new).await;
    let answers = walk(&cluster, &limited, &targets(&ours, &theirs, &position)).await;
    // Only `--workflow` limits which runs a key may start, signal and answer, and of which it gets results, replies and streams.
    let is_about_a_named_run = |answer: &&Answer| {
        let route = answer.route.to_lowercase();
        let is_documented = [
            "result",
            "start",
            "post /api/v1/runs",
            "signal",
            "waits",
            "request",
            "replies",
            "streams",
        ]
        .iter()
        .any(|word| route.contains(word));
        let names_run = |value: &String| value.contains(MARKER) || value.starts_with("777");
        is_documented && answer.asked.iter().any(names_run)
    };
    let mut revealing = revealing(&answers);
    revealing.retain(|answer| !is_about_a_named_run(answer));
    assert!(revealing.is_empty(), "{:#?}", excerpts(&revealing));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_for_one_queue_cannot_take_a_workflow_that_another_queue_serves() {
    let (cluster, admin, _) = cluster_with_keys().await;
    let _theirs = cluster.worker_with(zebra_hello()).await;
    let (billing, shared) = (key(2), key(3));
    let for_queue = |name, key| v1::CreateKeyRequest {
        queues: vec!["billing".into()],
        ..new_key(name, key, v1::Role::Worker)
    };
    create(&cluster, Some(&admin), for_queue("billing", &billing)).await;
    let new = v1::CreateKeyRequest {
        workflows: vec!["zebra-flow".into()],
        ..for_queue("shared", &shared)
    };
    limited_key(&cluster, &admin, new).await;
    let leader = cluster.channel(cluster.leader(1).await);
    let attach = async |key: &ApiKey, workflow: &str, version: u32| {
        let mut hello = v1::Hello {
            queue: "billing".into(),
            ..hello(1)
        };
        (hello.workflows[0].name, hello.workflows[0].version) = (workflow.into(), version);
        let message = Some(v1::from_worker::Message::Hello(hello));
        let request = with_key(Some(key), tokio_stream::iter([v1::FromWorker { message }]));
        let mut work = v1::work_client::WorkClient::new(leader.clone());
        work.attach(request).await.err()
    };
    for version in [1, 2] {
        let refused = attach(&billing, "zebra-flow", version).await.unwrap();
        assert_eq!(codes(&refused).1, "HF4007");
        assert!(!refused.message().contains("zebra-queue"), "{refused}");
    }
    assert!(attach(&billing, "invoice", 1).await.is_none());
    assert!(attach(&shared, "zebra-flow", 1).await.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn no_route_and_no_event_has_anything_of_a_run_after_it_was_deleted() {
    const CUSTOMER: &str = "example.com";
    let (cluster, admin, position) = cluster_with_keys().await;
    let mut worker = cluster.worker_with(zebra_hello()).await;
    let id = format!("ada@{CUSTOMER}");
    let run = v1::StartRequest {
        input: format!("{id:?}").into(),
        ..zebra_run(&id)
    };
    begin_zebra_run(&cluster, &mut worker, run).await;
    let viewer = key(2);
    let new = v1::CreateKeyRequest {
        payloads: true,
        ..new_key("mia", &viewer, v1::Role::Viewer)
    };
    limited_key(&cluster, &admin, new).await;
    let change = v1::ChangeRequest {
        run_id: id.clone(),
        reason: "asked to be forgotten".into(),
        request_id: "forget".into(),
        as_new: false,
        same_as: 0,
    };
    cluster.runs(0).terminate(change.clone()).await.unwrap();
    let targets = [id.as_str(), "another"].map(|run| target(run, MARKER, &worker, &position));
    let routes_with_customer = async || {
        let answers = walk(&cluster, &viewer, &targets).await.into_iter();
        let revealing = answers.filter(|answer| answer.reveals(CUSTOMER));
        let mut routes: BTreeSet<_> = revealing.map(|answer| answer.route).collect();
        for node in 0..3 {
            for path in ["/audit".to_owned(), format!("/events?from={position}")] {
                let mut response = http_get(&cluster, node, &path, admin.text()).await;
                let silence = super::EFFECTIVE_AFTER;
                while let Ok(Ok(Some(chunk))) =
                    tokio::time::timeout(silence, response.chunk()).await
                {
                    if String::from_utf8_lossy(&chunk).contains(CUSTOMER) {
                        routes.insert(format!("{path} at node {node}"));
                    }
                }
            }
        }
        routes
    };
    let before = routes_with_customer().await;
    assert!(before.contains("GET /api/v1/events"), "{before:#?}");
    assert!(before.len() >= 12, "the walk finds too little: {before:#?}");
    cluster.runs(0).delete(change).await.unwrap();
    assert_eq!(routes_with_customer().await, BTreeSet::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_for_overlaps_neither_changes_nor_names_the_run_of_another_team() {
    let (cluster, admin, _) = cluster_with_keys().await;
    let _theirs = cluster.worker_with(zebra_hello()).await;
    let _ours = cluster.worker(1).await;
    let ours = key(2);
    let new = v1::CreateKeyRequest {
        workflows: vec!["order".into()],
        ..new_key("shop", &ours, v1::Role::Operator)
    };
    limited_key(&cluster, &admin, new).await;
    let node = cluster.follower().await;
    let mut runs = cluster.runs(node);
    let zebra = |start| v1::StartRequest {
        workflow: "zebra-flow".into(),
        ..start
    };
    let mut answers = Vec::new();
    for (rule, name) in RULES {
        let id = format!("{name}~zebra");
        let first = v1::StartRequest {
            run_id: id.clone(),
            ..event(rule, name, 1)
        };
        for start in [first, event(v1::StartRule::Skip, name, 2)] {
            runs.start_with_overlap(zebra(start)).await.unwrap();
        }
        let mut send = async |start| runs.start_with_overlap(with_key(Some(&ours), start)).await;
        let outside = send(zebra(event(rule, name, 3))).await.unwrap_err();
        assert_eq!(outside.code(), tonic::Code::PermissionDenied);
        let same_id = send(event(rule, name, 2)).await.unwrap_err();
        answers.push(format!("{same_id:?}"));
        assert!(send(event(rule, name, 3)).await.unwrap().get_ref().created);
        for (path, status) in [
            ("2", 404),
            ("2/result", 404),
            ("3", 200),
            ("3/explain", 200),
        ] {
            let response =
                http_get(&cluster, node, &format!("/runs/{name}~{path}"), ours.text()).await;
            assert_eq!(response.status(), status);
            answers.push(response.text().await.unwrap());
        }
        let theirs = http_get(&cluster, node, &format!("/runs/{id}"), admin.text()).await;
        let theirs: Value = theirs.json().await.unwrap();
        assert_eq!(theirs["start_count"], 2);
        let open = ["scheduled", "ready", "running"];
        assert!(
            open.iter().any(|status| theirs["status"] == *status),
            "{theirs}"
        );
    }
    answers.retain(|answer| answer.contains(MARKER));
    assert!(answers.is_empty(), "{answers:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_hides_the_settings_that_name_the_workflow_of_another_team() {
    let (cluster, admin, _) = cluster_with_keys().await;
    let _theirs = cluster.worker_with(zebra_hello()).await;
    let ours = key(2);
    let new = v1::CreateKeyRequest {
        workflows: vec!["order".into()],
        ..new_key("shop", &ours, v1::Role::Operator)
    };
    limited_key(&cluster, &admin, new).await;
    let node = cluster.follower().await;
    for (name, value) in [
        ("retention.completed.zebra-flow", "90d"),
        ("trouble.workflow", "zebra-flow"),
        ("trouble.workflow.zebra-flow", "none"),
    ] {
        let setting = v1::SetSettingRequest {
            name: name.into(),
            value: value.into(),
            request_id: name.into(),
        };
        cluster
            .admin(node)
            .set(with_key(Some(&admin), setting))
            .await
            .unwrap();
    }
    for (key, sees_them) in [(&admin, true), (&ours, false)] {
        let request = with_key(Some(key), v1::SettingsRequest {});
        let answer = format!("{:?}", cluster.admin(node).settings(request).await.unwrap());
        assert_eq!(answer.contains(MARKER), sees_them, "{answer}");
    }
}
