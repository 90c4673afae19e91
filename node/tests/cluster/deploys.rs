//! Tests of checks and moves of open runs, which a worker replays.

use holdfast_proto::v1::{
    self, from_worker::Message as From, to_worker::Message as To, workflows_client::WorkflowsClient,
};

use crate::{
    codes,
    harness::{
        Cluster, Worker, advance, approve, attempt_outcome, charge, done, hello, wait_for_approval,
    },
};

/// So large that the node stores it in parts.
const OUTPUT_BYTES: usize = 300 * 1024;

/// Expects journals to replay.
async fn next_replay(worker: &mut Worker) -> v1::Replay {
    match worker.next().await {
        Some(To::Replay(replay)) => replay,
        other => panic!("expected Replay, got {other:?}"),
    }
}

/// Reports that the code fits all runs.
async fn report_fitting(worker: &mut Worker, replay: &v1::Replay) {
    let replayed = v1::Replayed {
        number: replay.number,
        ..Default::default()
    };
    worker.send(From::Replayed(replayed)).await;
}

/// Starts a run that waits for a signal after a step with a large output. Its worker has registered versions 1 and 2,
/// and the run uses the newer one.
async fn waiting_run(cluster: &Cluster) -> Worker {
    let registered = |version| v1::WorkflowRegistration {
        name: "order".into(),
        version,
        ..v1::WorkflowRegistration::default()
    };
    let hello = v1::Hello {
        workflows: vec![registered(1), registered(2)],
        ..hello(1)
    };
    let mut worker = cluster.worker_with(hello).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    assert_eq!(drive.version, 2);
    let charged = worker.advance(advance(&drive, 1, vec![], vec![charge(0)]));
    let grant = charged.await.grants.remove(0);
    let large = v1::attempt_outcome::Kind::Done(vec![b'1'; OUTPUT_BYTES].into());
    let result = v1::StepResult {
        outcome: Some(attempt_outcome(large)),
        ..done(&grant)
    };
    let waits = advance(&drive, 2, vec![result], vec![wait_for_approval(1)]);
    let suspended = worker.advance(waits).await;
    assert_eq!(suspended.outcome(), v1::AdvanceOutcome::Suspended);
    worker
}

#[tokio::test(flavor = "multi_thread")]
async fn open_runs_are_checked_through_any_node_without_a_lease() {
    let cluster = Cluster::formed(1).await;
    let mut worker = waiting_run(&cluster).await;
    let mut workflows = WorkflowsClient::new(cluster.channel(cluster.follower().await));
    let check = |version| v1::CheckVersionRequest {
        name: "order".into(),
        version,
        page_token: String::new(),
        accept: None,
    };
    let answer = async {
        let replay = next_replay(&mut worker).await;
        report_fitting(&mut worker, &replay).await;
        replay
    };
    let (checked, mut replay) = tokio::join!(workflows.check(check(1)), answer);
    let checked = checked.unwrap().into_inner();
    assert_eq!((checked.replayed, checked.diverging.len()), (1, 0));
    assert_eq!(checked.next_page_token, "");
    let run = replay.runs.remove(0);
    let lease = (run.version, run.fence);
    assert_eq!((run.run.as_str(), lease), ("order-1", (1, 0)));
    assert_eq!(run.rows[0].intents.len(), 1);
    let output = &run.rows[1].outcomes[0].kind;
    assert!(
        matches!(output, Some(v1::outcome::Kind::Done(output)) if output.len() == OUTPUT_BYTES),
        "the large output is not whole"
    );
    let unknown = workflows.check(check(3)).await.unwrap_err();
    assert_eq!(codes(&unknown).1, "HF3003", "{unknown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_moves_unless_it_has_continued_since_its_journal_was_replayed() {
    let cluster = Cluster::formed(1).await;
    let mut worker = waiting_run(&cluster).await;
    let mut workflows = WorkflowsClient::new(cluster.channel(cluster.follower().await));
    let request = v1::MoveRunsRequest {
        name: "order".into(),
        version: 1,
        run_ids: vec!["order-1".into()],
        request_id: "move-1".into(),
        accept: None,
        at_fold: false,
    };
    let answer = async {
        let replay = next_replay(&mut worker).await;
        let mut runs = cluster.runs(cluster.any());
        runs.signal(approve("order-1")).await.unwrap();
        report_fitting(&mut worker, &replay).await;
    };
    let (refused, ()) = tokio::join!(workflows.move_runs(request.clone()), answer);
    let refused = refused.unwrap().into_inner().runs.remove(0);
    assert_eq!(refused.code, "HF2002");
    assert!(refused.detail.contains("it has continued"), "{refused:?}");

    let drive = worker.drive().await;
    assert_eq!(drive.version, 2, "the signal continues the run");
    let answer = async {
        let replay = next_replay(&mut worker).await;
        report_fitting(&mut worker, &replay).await;
    };
    let (moved, ()) = tokio::join!(workflows.move_runs(request), answer);
    let moved = moved.unwrap().into_inner().runs.remove(0);
    assert_eq!((moved.code.as_str(), moved.detail.as_str()), ("", ""));
    let drive = loop {
        match worker.next().await {
            Some(To::Drive(drive)) => break drive,
            Some(_) => {} // the end of the earlier lease
            None => panic!("the stream has ended"),
        }
    };
    assert_eq!((drive.version, drive.first_seq), (1, 0));
}
