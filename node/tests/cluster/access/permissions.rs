//! Tests of what an API key permits: only its workflows and queues, and only the payloads that it may read.

use holdfast_proto::{
    api_key::ApiKey,
    v1::{self, steps_client::StepsClient, work_client::WorkClient},
};
use serde_json::json;

use super::{create, http_post, key, new_key, problem, protect, protect_with_grace, with_key};
use crate::{
    codes,
    harness::{
        Cluster, Worker, advance, approve, attempt_outcome, charge, get, hello, intent, paid,
        start, wait_for_approval,
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn a_viewer_sees_only_what_its_key_permits_and_answers_with_a_token() {
    let cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let wait = v1::WaitIntent {
        signal: "approval".into(),
        ask: "ship it?".into(),
        token: "7".repeat(32),
        ..v1::WaitIntent::default()
    };
    let wait = intent(0, "approval", v1::intent::Kind::Wait(wait));
    worker.advance(advance(&drive, 1, vec![], vec![wait])).await;

    let admin = protect(&cluster).await;
    let (viewer, reader, other) = (key(2), key(3), key(4));
    let new_keys = [
        new_key("eve", &viewer, v1::Role::Viewer),
        v1::CreateKeyRequest {
            payloads: true,
            ..new_key("mia", &reader, v1::Role::Viewer)
        },
        v1::CreateKeyRequest {
            workflows: vec!["refund".into()],
            ..new_key("refunds", &other, v1::Role::Viewer)
        },
    ];
    for new in new_keys {
        create(&cluster, Some(&admin), new).await;
    }
    let request = v1::GetRequest {
        input: true,
        ..get("order-1")
    };
    for (key, expected) in [(&viewer, "$hidden"), (&reader, "1001"), (&admin, "1001")] {
        let request = with_key(Some(key), request.clone());
        let reply = cluster.runs(0).get(request).await.unwrap();
        let input = reply.into_inner().run.unwrap().input;
        let input = String::from_utf8(input.to_vec()).unwrap();
        assert!(input.contains(expected), "{input}");
        let waits = with_key(Some(key), v1::ListWaitsRequest::default());
        let waits = cluster.waits(0).list(waits).await.unwrap();
        let has_token = !waits.get_ref().waits[0].token.is_empty();
        assert_eq!(has_token, key == &admin);
    }
    let refused = cluster.runs(0).get(with_key(Some(&other), request)).await;
    assert_eq!(codes(&refused.unwrap_err()).1, "HF4007");
    let runs = with_key(Some(&other), v1::ListRequest::default());
    let runs = cluster.runs(0).list(runs).await.unwrap();
    assert!(runs.get_ref().runs.is_empty());
    let counts = with_key(Some(&other), v1::ListRequest::default());
    let counts = cluster.runs(0).count(counts).await.unwrap();
    assert!(counts.get_ref().versions.is_empty());
    let answer = v1::ResolveRequest {
        token: "7".repeat(32),
        by: "eve".into(),
        answer: Some(v1::resolve_request::Answer::Payload("true".into())),
    };
    let refused = with_key(Some(&other), answer.clone());
    let refused = cluster.waits(0).resolve(refused).await.unwrap_err();
    assert_eq!(codes(&refused).1, "HF4007");
    let answer = with_key(Some(&viewer), answer);
    cluster.waits(0).resolve(answer).await.unwrap();
}

/// Starts a run whose worker quotes a payload twice: in the error of a step, and as the reason why it ignores a signal.
async fn run_with_quoted_payload(cluster: &Cluster) {
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let intents = vec![wait_for_approval(0), charge(1)];
    let begun = worker.advance(advance(&drive, 1, vec![], intents)).await;
    cluster.runs(0).signal(approve("order-1")).await.unwrap();
    let why = r#"invalid type: string "secret", expected u32"#;
    let retryable = v1::attempt_outcome::Kind::Retryable(v1::Retryable {
        message: why.into(),
        after_ms: 3_600_000,
        not_yet: false,
    });
    let failed = v1::StepResult {
        entry: 1,
        fence: begun.grants[0].fence,
        outcome: Some(attempt_outcome(retryable)),
    };
    let ignored = v1::Unreadable {
        entry: 0,
        why: why.into(),
    };
    let report = v1::Advance {
        delivery: 1,
        unreadable: vec![ignored],
        protocol: 2,
        ..advance(&drive, 2, vec![failed], vec![])
    };
    worker.advance(report).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_viewer_sees_no_part_of_a_payload_that_an_error_quotes() {
    let cluster = Cluster::formed(1).await;
    run_with_quoted_payload(&cluster).await;
    let admin = protect(&cluster).await;
    let viewer = key(2);
    let new = new_key("eve", &viewer, v1::Role::Viewer);
    create(&cluster, Some(&admin), new).await;
    let run_id = "order-1".to_owned();
    let explain = v1::ExplainRequest {
        run_id: run_id.clone(),
    };
    let attempts = v1::ListAttemptsRequest {
        run_id: run_id.clone(),
        ..v1::ListAttemptsRequest::default()
    };
    let journal = v1::JournalRequest {
        run_id,
        ..v1::JournalRequest::default()
    };
    let (steps, errors) = (
        v1::ListStepsRequest::default(),
        v1::ListErrorsRequest::default(),
    );
    let with_text = |text: &str| v1::ListRequest {
        filter: Some(v1::RunFilter {
            text: Some(text.to_owned()),
            ..v1::RunFilter::default()
        }),
        ..v1::ListRequest::default()
    };
    for (key, sees_payloads) in [(&viewer, false), (&admin, true)] {
        let (mut runs, key) = (cluster.runs(0), Some(key));
        let replies = [
            format!("{:?}", runs.explain(with_key(key, explain.clone())).await),
            format!("{:?}", runs.get(with_key(key, get("order-1"))).await),
            format!("{:?}", runs.journal(with_key(key, journal.clone())).await),
            format!(
                "{:?}",
                runs.list_attempts(with_key(key, attempts.clone())).await
            ),
            format!("{:?}", runs.list_steps(with_key(key, steps.clone())).await),
            format!(
                "{:?}",
                runs.list_errors(with_key(key, errors.clone())).await
            ),
            format!("{:?}", runs.list(with_key(key, with_text("type"))).await),
        ];
        let found = runs.list(with_key(key, with_text("secret"))).await.unwrap();
        assert_eq!(found.get_ref().runs.len(), usize::from(sees_payloads));
        let counts = runs
            .count(with_key(key, with_text("secret")))
            .await
            .unwrap();
        assert_eq!(counts.get_ref().versions.len(), usize::from(sees_payloads));
        for reply in replies {
            assert!(reply.contains("invalid type: string"), "{reply}");
            assert_eq!(reply.contains("secret"), sees_payloads, "{reply}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_for_one_queue_gets_and_reports_no_steps_of_another() {
    let cluster = Cluster::formed(1).await;
    let mut driver = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = driver.drive().await;
    let begun = driver.advance(advance(&drive, 1, vec![], vec![charge(0)]));
    let fence = begun.await.grants[0].fence;
    let admin = protect(&cluster).await;
    let (bank, images) = (key(2), key(3));
    for (name, key) in [("bank", &bank), ("images", &images)] {
        let new = v1::CreateKeyRequest {
            queues: vec![name.into()],
            ..new_key(name, key, v1::Role::Worker)
        };
        create(&cluster, Some(&admin), new).await;
    }
    let mut steps = StepsClient::new(cluster.channel(0));
    let register = v1::RegisterRequest {
        queue: "bank".into(),
        steps: vec!["charge".into()],
        ..v1::RegisterRequest::default()
    };
    let refused = steps.register(with_key(Some(&images), register.clone()));
    assert_eq!(codes(&refused.await.unwrap_err()).1, "HF4007");
    let registered = steps.register(with_key(Some(&bank), register));
    let lease = v1::LeaseRequest {
        session: registered.await.unwrap().into_inner().session,
        wait_ms: 100,
        ..v1::LeaseRequest::default()
    };
    let refused = steps.lease(with_key(Some(&images), lease.clone()));
    assert_eq!(codes(&refused.await.unwrap_err()).1, "HF4007");
    steps.lease(with_key(Some(&bank), lease)).await.unwrap();

    let report = v1::ReportRequest {
        lease: format!("order-1/0/{fence}"),
        outcome: Some(paid()),
    };
    let refused = steps.report(with_key(Some(&images), report));
    assert_eq!(codes(&refused.await.unwrap_err()).1, "HF4007");
}

/// The code with which a node refuses a worker that opens a stream, or an empty text.
async fn refusal_of_stream(cluster: &Cluster, key: &ApiKey, hello: v1::Hello) -> String {
    let hello = v1::FromWorker {
        message: Some(v1::from_worker::Message::Hello(hello)),
    };
    let mut work = WorkClient::new(cluster.channel(0));
    let attached = work.attach(with_key(Some(key), tokio_stream::iter([hello])));
    let refused = attached.await.err();
    refused.map_or_else(String::new, |refused| codes(&refused).1)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_for_one_workflow_gets_no_steps_of_a_queue_that_all_workflows_share() {
    let cluster = Cluster::formed(1).await;
    let admin = protect(&cluster).await;
    let orders = key(2);
    let new = v1::CreateKeyRequest {
        workflows: vec!["order".into()],
        ..new_key("orders", &orders, v1::Role::Worker)
    };
    create(&cluster, Some(&admin), new).await;

    let body = json!({ "queue": "bank", "steps": ["charge"] });
    let refused = http_post(&cluster, "/steps/register", orders.text(), &body).await;
    assert_eq!(problem(refused).await, (403, "HF4007".to_owned()));
    let mut steps = StepsClient::new(cluster.channel(0));
    let register = v1::RegisterRequest {
        queue: "bank".into(),
        steps: vec!["charge".into()],
        ..v1::RegisterRequest::default()
    };
    let refused = steps.register(with_key(Some(&orders), register.clone()));
    let refused = refused.await.unwrap_err();
    assert!(refused.message().contains("--queue bank"), "{refused:?}");
    let registered = steps.register(with_key(Some(&admin), register)).await;
    let lease = v1::LeaseRequest {
        session: registered.unwrap().into_inner().session,
        wait_ms: 100,
        ..v1::LeaseRequest::default()
    };
    let refused = steps.lease(with_key(Some(&orders), lease)).await;
    assert_eq!(codes(&refused.unwrap_err()).1, "HF4007");

    let with_workflow = hello(1);
    let steps_alone = v1::Hello {
        workflows: Vec::new(),
        ..with_workflow.clone()
    };
    let refused = refusal_of_stream(&cluster, &orders, steps_alone).await;
    assert_eq!(refused, "HF4007");
    let refused = refusal_of_stream(&cluster, &orders, with_workflow).await;
    assert_eq!(refused, "", "it drives the workflow of its key");
}

/// Lets a run wait for the step `charge` of the queue `default`.
async fn wait_for_charge(driver: &mut Worker) {
    let drive = driver.drive().await;
    let mut remote = charge(0);
    if let Some(v1::intent::Kind::Step(step)) = &mut remote.kind {
        step.queue = "default".into();
    }
    let waits = driver.advance(advance(&drive, 1, vec![], vec![remote]));
    assert_eq!(waits.await.outcome(), v1::AdvanceOutcome::Suspended);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_gets_the_steps_of_its_queue_only_from_workflows_that_its_key_permits() {
    let cluster = Cluster::formed(1).await;
    let admin = protect_with_grace(&cluster).await;
    let orders = key(2);
    let new = v1::CreateKeyRequest {
        workflows: vec!["order".into()],
        ..new_key("orders", &orders, v1::Role::Worker)
    };
    create(&cluster, Some(&admin), new).await;
    let mut album = v1::Hello {
        steps: Vec::new(),
        ..hello(1)
    };
    album.workflows[0].name = "album".into();
    let mut driver = cluster.worker_with(album).await;
    let run = v1::StartRequest {
        workflow: "album".into(),
        ..start("album-1")
    };
    cluster.runs(0).start(run).await.unwrap();
    wait_for_charge(&mut driver).await;

    let leader = cluster.channel(cluster.leader(1).await);
    let limited = Worker::attach_with(leader, hello(1), |to_node| with_key(Some(&orders), to_node));
    let mut limited = limited.await.ok().unwrap();
    cluster.start("order-1").await;
    wait_for_charge(&mut limited).await; // it would get the step of the other run before
    assert_eq!(limited.execute().await.run, "order-1");
    let mut unlimited = cluster.worker(1).await;
    assert_eq!(unlimited.execute().await.run, "album-1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_for_one_workflow_cannot_replace_a_finished_run_of_another() {
    let cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    let mut refunds = hello(1);
    refunds.workflows[0].name = "refund".into();
    let _refunds = cluster.worker_with(refunds).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    worker.finish(&drive).await;
    let admin = protect(&cluster).await;
    let limited = key(2);
    let new = v1::CreateKeyRequest {
        workflows: vec!["refund".into()],
        ..new_key("refunds", &limited, v1::Role::Operator)
    };
    create(&cluster, Some(&admin), new).await;
    let refund = v1::StartRequest {
        workflow: "refund".into(),
        if_ended: v1::IfEnded::NewGeneration.into(),
        ..start("order-1")
    };
    let refund = with_key(Some(&limited), refund);
    let refused = cluster.runs(0).start(refund).await.unwrap_err();
    assert_eq!(codes(&refused).1, "HF4007", "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_starter_starts_runs_and_gets_their_results_but_neither_reads_nor_changes_nor_executes_them()
 {
    let cluster = Cluster::formed(1).await;
    let _worker = cluster.worker(1).await;
    let admin = protect_with_grace(&cluster).await;
    let shop = key(2);
    let new = new_key("shop", &shop, v1::Role::Starter);
    create(&cluster, Some(&admin), new).await;
    let (mut runs, key) = (cluster.runs(0), Some(&shop));
    runs.start(with_key(key, start("order-1"))).await.unwrap();
    let result = v1::ResultRequest {
        run_id: "order-1".into(),
        ..v1::ResultRequest::default()
    };
    runs.result(with_key(key, result)).await.unwrap();
    let (mut steps, lease) = (
        StepsClient::new(cluster.channel(0)),
        v1::LeaseRequest::default(),
    );
    for refused in [
        runs.get(with_key(key, get("order-1"))).await.err(),
        runs.signal(with_key(key, approve("order-1"))).await.err(),
        steps.lease(with_key(key, lease)).await.err(),
    ] {
        let refused = refused.unwrap();
        assert_eq!(codes(&refused).1, "HF4006");
        assert!(
            refused.message().contains("has the role starter"),
            "{refused}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_starts_runs_and_reads_the_views_of_its_workflows_and_a_starter_does_not() {
    let cluster = Cluster::formed(1).await;
    let _worker = cluster.worker(1).await;
    let admin = protect_with_grace(&cluster).await;
    let (shop, starter, other) = (key(2), key(3), key(4));
    for new in [
        new_key("shop", &shop, v1::Role::Client),
        new_key("starter", &starter, v1::Role::Starter),
        v1::CreateKeyRequest {
            workflows: vec!["refund".into()],
            ..new_key("other", &other, v1::Role::Client)
        },
    ] {
        create(&cluster, Some(&admin), new).await;
    }
    let mut runs = cluster.runs(0);
    runs.start(with_key(Some(&shop), start("order-1")))
        .await
        .unwrap();
    let view = v1::GetViewRequest {
        run_id: "order-1".into(),
        name: "items".into(),
        ..v1::GetViewRequest::default()
    };
    runs.get_view(with_key(Some(&shop), view.clone()))
        .await
        .unwrap();
    for (key, code) in [(&starter, "HF4006"), (&other, "HF4007")] {
        let refused = runs.get_view(with_key(Some(key), view.clone())).await;
        assert_eq!(codes(&refused.unwrap_err()).1, code);
    }
    let refused = runs.get(with_key(Some(&shop), get("order-1"))).await;
    assert_eq!(codes(&refused.unwrap_err()).1, "HF4006");
}
