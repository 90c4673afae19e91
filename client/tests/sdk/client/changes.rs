//! Changes of runs, one at a time and in batches.

use futures::StreamExt;
use holdfast::Each;
use tonic_types::{ErrorDetails, StatusExt};

use super::*;

#[tokio::test]
async fn a_cancellation_is_one_request_however_often_it_is_sent() {
    let node = Node::start().await;
    let client = node.client().await;
    let undoing = wire::ChangeReply {
        status: wire::RunStatus::Undoing.into(),
        ..Default::default()
    };
    let cancels = &node.script.cancels;
    cancels.then(Err(not_leader())).then(Ok(undoing));
    let run = client.run(ORDER, "order-1");
    let status = run.cancel("a change of mind").await.unwrap();
    assert_eq!(status, Status::Undoing);
    let requests = cancels.requests();
    assert_eq!(requests.len(), 2);
    assert_eq!(requests[0].reason, "a change of mind");
    assert_eq!(requests[0], requests[1]);
}

#[tokio::test]
async fn a_run_that_accepts_no_more_changes_today_refuses_at_once_with_the_time_to_retry() {
    let node = Node::start().await;
    let client = node.client().await;
    let message = "run order-1 was changed too often within 24 hours; retry in 3 h 0 min";
    let mut details = ErrorDetails::with_error_info("HF1005", "holdfast", []);
    details.set_retry_info(Some(Duration::from_secs(3 * 3_600)));
    let refusal = tonic::Status::with_error_details(Code::ResourceExhausted, message, details);
    let cancels = &node.script.cancels;
    cancels.then(Err(refusal));
    let refused = client.run(ORDER, "order-1").cancel("").await;
    let text = refused.unwrap_err().to_string();
    assert!(text.contains("retry in 3 h"), "{text}");
    assert_eq!(cancels.requests().len(), 1);
}

#[tokio::test]
async fn a_call_waits_as_long_as_an_overloaded_node_asks_and_tries_no_other_node() {
    let (leader, follower) = (Node::start().await, Node::start().await);
    for node in [&leader, &follower] {
        *node.script.topology.lock() = led_by(1, &[&leader.address, &follower.address]);
    }
    let delay = Duration::from_millis(300);
    let mut details = ErrorDetails::with_error_info("HF1005", "holdfast", []);
    details.set_retry_info(Some(delay));
    let refusal = tonic::Status::with_error_details(Code::ResourceExhausted, "too many", details);
    let signals = &leader.script.signals;
    signals.then(Err(refusal.clone())).then(Err(refusal));
    signals.then(Ok(wire::ChangeReply::default()));
    let (client, began) = (leader.client().await, std::time::Instant::now());
    let run = client.run(ORDER, "order-1");
    run.signal(APPROVAL, true).await.unwrap();
    assert!(began.elapsed() >= delay * 2);
    assert_eq!(signals.requests().len(), 3);
    assert_eq!(follower.script.signals.requests(), []);
}

#[tokio::test]
async fn a_call_leaves_a_node_that_is_at_its_own_limit_and_waits_once_all_nodes_are() {
    let (leader, follower) = (Node::start().await, Node::start().await);
    let (delay, scope) = (
        Duration::from_millis(300),
        ("scope".to_owned(), "node".to_owned()),
    );
    let mut details = ErrorDetails::with_error_info("HF1005", "holdfast", [scope]);
    details.set_retry_info(Some(delay));
    let refusal = tonic::Status::with_error_details(Code::ResourceExhausted, "too many", details);
    for node in [&leader, &follower] {
        *node.script.topology.lock() = led_by(1, &[&leader.address, &follower.address]);
        node.script.signals.then(Err(refusal.clone()));
    }
    leader.script.signals.then(Ok(wire::ChangeReply::default()));
    let client = Client::connect(&[&leader.address, &follower.address]).await;
    let (client, began) = (client.unwrap(), std::time::Instant::now());
    let run = client.run(ORDER, "order-1");
    run.signal(APPROVAL, true).await.unwrap();
    assert!(began.elapsed() >= delay);
    assert_eq!(follower.script.signals.requests().len(), 1);
}

#[tokio::test]
async fn an_empty_name_does_not_retry_all_steps() {
    let node = Node::start().await;
    let client = node.client().await;
    let refused = client.run(ORDER, "order-1").retry(Some("")).await;
    let text = refused.unwrap_err().to_string();
    assert!(text.contains("must not be empty"), "{text}");
}

#[tokio::test]
async fn a_restart_is_one_request_however_often_it_is_sent_and_reads_the_result_of_its_generation()
{
    let node = Node::start().await;
    let client = node.client().await;
    let position = Some(wire::Position {
        group: 1,
        index: 90,
        slot: 0,
    });
    let restarts = &node.script.restarts;
    restarts.then(Err(not_leader())).then(Ok(wire::StartReply {
        position,
        generation: 2,
        ..started()
    }));
    let ended = client.run(ORDER, "order-1");
    let (run, reply) = ended.restart_from("ship").await.unwrap();
    assert_eq!((run.id(), reply.generation), ("order-1", 2));
    let requests = restarts.requests();
    assert_eq!(
        (requests.len(), requests[0].from.as_deref()),
        (2, Some("ship"))
    );
    assert_eq!(requests[0], requests[1]);
    let results = &node.script.results;
    results.then(Ok(run_with(wire::RunStatus::Completed)));
    run.result().await.unwrap();
    assert_eq!(results.requests()[0].at_least, position);
    restarts.then(Ok(started()));
    ended.restart().await.unwrap();
    assert_eq!(restarts.requests()[2].from, None, "from the beginning");
}

#[tokio::test]
async fn a_list_returns_its_pages_and_ends() {
    let node = Node::start().await;
    let client = node.client().await;
    let page = |id: &str, next: &str| wire::ListReply {
        runs: vec![wire::RunSummary {
            run_id: id.to_owned(),
            status: wire::RunStatus::Waiting.into(),
            ..Default::default()
        }],
        next_page_token: next.to_owned(),
        ..Default::default()
    };
    let lists = &node.script.lists;
    lists.then(Ok(page("order-2", "more")));
    lists.then(Ok(page("order-1", "")));
    let runs = client.runs().workflow("order").status(Status::Waiting);
    let mut runs = runs.page_size(1);
    let mut ids = Vec::new();
    while let Some(page) = runs.page().await.unwrap() {
        ids.extend(page.into_iter().map(|run| run.id));
    }
    assert_eq!(ids, ["order-2", "order-1"]);
    let requests = lists.requests();
    let tokens: Vec<&str> = requests.iter().map(|r| r.page_token.as_str()).collect();
    assert_eq!(tokens, ["", "more"]);
    assert_eq!(requests[0].status(), wire::RunStatus::Waiting);
}

#[tokio::test]
async fn a_batch_changes_the_matching_runs_and_its_repetition_changes_nothing_twice() {
    let node = Node::start().await;
    let client = node.client().await;
    let run = |id: &str, status: wire::RunStatus| wire::RunSummary {
        run_id: id.to_owned(),
        status: status.into(),
        ..Default::default()
    };
    let batch = client.batch("b1", Each::Cancel("shop closed".to_owned()));
    for _ in 0..2 {
        let runs = vec![
            run("order-1", wire::RunStatus::Waiting),
            run("order-2", wire::RunStatus::Completed),
        ];
        node.script.lists.then(Ok(wire::ListReply {
            runs,
            ..Default::default()
        }));
        node.script.cancels.then(Ok(wire::ChangeReply {
            status: wire::RunStatus::Cancelled.into(),
            ..Default::default()
        }));
        let found = batch.find(client.runs(), 100).await.unwrap();
        assert_eq!(found, ["order-1"]);
        let changed: Vec<_> = batch.change(found).collect().await;
        assert!(matches!(&changed[..], [(id, Ok(Status::Cancelled))] if id == "order-1"));
    }
    let requests = node.script.cancels.requests();
    assert_eq!(requests[0].request_id, "cancel-b1");
    assert_eq!(requests[0], requests[1]);
}

#[tokio::test]
async fn a_batch_for_a_workflow_without_a_name_selects_no_runs() {
    let node = Node::start().await;
    let client = node.client().await;
    let batch = client.batch("b1", Each::Cancel("shop closed".to_owned()));
    let refused = batch.find(client.runs().workflow(""), 100).await;
    assert!(matches!(refused, Err(ClientError::Refused { .. })));
    assert!(node.script.lists.requests().is_empty());
}

#[tokio::test]
async fn a_batch_selects_no_runs_if_a_node_has_ignored_a_filter() {
    let node = Node::start().await;
    let client = node.client().await;
    let batch = client.batch("b1", Each::Cancel("shop closed".to_owned()));
    let only_step = wire::RunFilter {
        step: Some("charge".to_owned()),
        ..Default::default()
    };
    let both = wire::RunFilter {
        retrying: true,
        ..only_step.clone()
    };
    for (understood, is_refused) in [(None, true), (Some(only_step), true), (Some(both), false)] {
        node.script.lists.then(Ok(wire::ListReply {
            filter: understood,
            ..Default::default()
        }));
        let found = batch.find(client.runs().retrying().step("charge"), 9).await;
        let why = found.err().map_or_default(|error| error.to_string());
        assert_eq!(why.contains("does not know a filter"), is_refused, "{why}");
    }
    assert!(batch.find(client.runs().statuses([]), 9).await.is_err());
}

#[tokio::test]
async fn a_step_can_be_completed_or_failed_by_hand() {
    let node = Node::start().await;
    let client = node.client().await;
    let running = wire::ChangeReply {
        status: wire::RunStatus::Running.into(),
        ..Default::default()
    };
    let settles = &node.script.settles;
    settles.then(Err(not_leader())).then(Ok(running));
    settles.then(Ok(running));
    let run = client.run(ORDER, "order-1");
    let done = run.complete_step("transfer", &"t-7").by("ada");
    let status = done.reason("the bank statement shows it").await.unwrap();
    assert_eq!(status, Status::Running);
    let failed = run.fail_step("#3", "CLOSED", "no such account");
    failed.await.unwrap();

    let requests = settles.requests();
    assert_eq!(requests[0], requests[1], "a repetition is the same request");
    let (done, failed) = (&requests[1], &requests[2]);
    assert_eq!((done.step.as_str(), done.by.as_str()), ("transfer", "ada"));
    assert_eq!(done.reason, "the bank statement shows it");
    let output = wire::settle_step_request::Outcome::Output(r#""t-7""#.into());
    assert_eq!(done.outcome, Some(output));
    assert_eq!(failed.step, "#3");
    let failure = wire::settle_step_request::Outcome::Failure(wire::Failure {
        code: "CLOSED".to_owned(),
        message: "no such account".to_owned(),
    });
    assert_eq!(failed.outcome, Some(failure));
    assert_ne!(done.request_id, failed.request_id);
}
