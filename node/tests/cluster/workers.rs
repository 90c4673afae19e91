//! Tests of workers: leases, what they are sent, and what happens when they fall silent.

use std::time::{Duration, Instant};

use futures::FutureExt;
use holdfast_proto::v1::{self, from_worker::Message as From, to_worker::Message as To};

use crate::{
    harness::{
        Cluster, PATIENCE, Worker, advance, approve, attempt_outcome, charge, complete, done,
        hello, paid, wait_for_approval,
    },
    short_leases, status_of,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_advance_gets_its_first_answer() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let charges = advance(&drive, 1, vec![], vec![charge(0)]);
    let first = worker.advance(charges.clone()).await;
    let repeated = worker.advance(charges).await;
    assert_eq!(first.grants, repeated.grants);
    assert!(first.position.unwrap().index < repeated.position.unwrap().index);
    assert!(first.grants[0].idempotency_key.contains("order-1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_fence_changes_nothing() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let stale = v1::Drive {
        fence: drive.fence - 1,
        ..drive.clone()
    };
    let late = advance(&stale, 1, vec![], vec![complete(0)]);
    let refused = worker.advance(late).await;
    assert_eq!(refused.outcome(), v1::AdvanceOutcome::StaleFence);
    worker.finish(&drive).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_worker_is_warned_if_another_queue_has_its_workflow() {
    let cluster = Cluster::one_node().await;
    let mut first = cluster.worker(1).await;
    cluster.start("order-1").await;
    first.drive().await; // it is connected
    let same_queue = cluster.worker(1).await;
    assert!(same_queue.welcome.warnings.is_empty());
    let hello = v1::Hello {
        queue: "shop".into(),
        ..hello(1)
    };
    let other_queue = cluster.worker_with(hello).await;
    let warnings = other_queue.welcome.warnings.join("; ");
    assert!(
        warnings.contains("queue default have order@v1"),
        "{warnings}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_sends_a_worker_to_the_leader() {
    let cluster = Cluster::formed(1).await;
    let leader = cluster.leader(1).await;
    let follower = cluster.channel(cluster.follower().await);
    let began = Instant::now();
    let moved = loop {
        match Worker::attach(follower.clone(), hello(1)).await {
            Err(Some(To::Moved(moved))) if !moved.address.is_empty() => break moved,
            Err(Some(To::Moved(_))) => {
                assert!(began.elapsed() < PATIENCE, "the leader stays unknown");
            }
            _ => panic!("expected Moved"),
        }
    };
    let address = cluster.nodes[leader].node().api().to_string();
    assert_eq!(moved.address, address);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_with_the_function_in_memory_gets_new_rows_only_and_the_journal_on_request() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let first = worker.drive().await;
    assert_eq!((first.first_seq, first.rows.len()), (0, 0));
    assert!(!first.input.is_empty());
    let waits = advance(&first, 1, vec![], vec![wait_for_approval(0)]);
    let suspended = worker.advance(waits).await;
    assert_eq!(suspended.outcome(), v1::AdvanceOutcome::Suspended);
    let mut runs = cluster.runs(cluster.any());
    runs.signal(approve("order-1")).await.unwrap();

    let second = worker.drive().await;
    assert_eq!(second.first_seq, 1, "the worker has the row of the wait");
    assert!(second.input.is_empty());
    let [row] = second.rows.as_slice() else {
        panic!("expected one new row: {second:?}");
    };
    assert_eq!((row.seq, row.outcomes.len()), (1, 1));

    let need = v1::NeedJournal {
        run: second.run.clone(),
        fence: second.fence,
    };
    worker.send(From::NeedJournal(need)).await;
    let whole = worker.drive().await;
    assert_eq!(whole.fence, second.fence);
    assert_eq!((whole.first_seq, whole.rows.len()), (0, 2));
    assert_eq!(whole.input, first.input);
}

#[cfg(feature = "chaos")]
#[tokio::test(flavor = "multi_thread")]
async fn a_run_is_not_sent_again_with_a_step_that_has_completed_since_the_message_was_made() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let charges = advance(&drive, 1, vec![], vec![charge(0)]);
    let charging = worker.advance(charges).await;

    let (is_made, may_send) = hold_back_next_grant();
    let need = v1::NeedJournal {
        run: drive.run.clone(),
        fence: drive.fence,
    };
    worker.send(From::NeedJournal(need)).await;
    let made = tokio::time::timeout(PATIENCE, is_made).await;
    made.expect("the message is made").unwrap();
    let results = vec![done(&charging.grants[0])];
    let waits = advance(&drive, 2, results, vec![wait_for_approval(1)]);
    let suspended = worker.advance(waits).await;
    assert_eq!(suspended.outcome(), v1::AdvanceOutcome::Suspended);
    drop(may_send);

    let mut runs = cluster.runs(cluster.any());
    runs.signal(approve("order-1")).await.unwrap();
    let next = worker.drive().await;
    assert_eq!(next.grants, [], "the step would run twice");
    assert!(next.fence > drive.fence);
}

/// Lets the leader wait with the next message that it has made for a lease. The receiver says when it waits, and it
/// continues when the sender is dropped.
#[cfg(feature = "chaos")]
fn hold_back_next_grant() -> (
    tokio::sync::oneshot::Receiver<()>,
    std::sync::mpsc::Sender<()>,
) {
    let (made, is_made) = tokio::sync::oneshot::channel();
    let (may_send, released) = std::sync::mpsc::channel();
    let once = std::sync::Mutex::new(Some((made, released)));
    holdfast_raft::failpoints::on_reach(std::path::Path::new(""), move |point| {
        let next = once
            .lock()
            .unwrap()
            .take_if(|_| point == "grant::before-send");
        if let Some((made, released)) = next {
            made.send(()).unwrap();
            tokio::task::block_in_place(|| released.recv().unwrap_err());
        }
    });
    (is_made, may_send)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_has_dropped_a_function_gets_the_whole_journal_without_asking() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let first = worker.drive().await;
    // The node handles messages in their order, so it knows this before it answers the Advance.
    let credit = v1::Credit {
        drives: 1,
        forgotten_fence: first.fence,
        ..v1::Credit::default()
    };
    worker.send(From::Credit(credit)).await;
    let waits = advance(&first, 1, vec![], vec![wait_for_approval(0)]);
    worker.advance(waits).await;
    let mut runs = cluster.runs(cluster.any());
    runs.signal(approve("order-1")).await.unwrap();
    let second = worker.drive().await;
    assert_eq!((second.first_seq, second.rows.len()), (0, 2));
    assert_eq!(second.input, first.input);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_shuts_down_gets_no_more_runs() {
    let cluster = Cluster::one_node().await;
    let mut leaving = cluster.worker(1).await;
    let credit = v1::Credit {
        drives: 1000, // as before, because the worker has got none of them
        steps: 1000,
        leaving: true,
        ..v1::Credit::default()
    };
    leaving.send(From::Credit(credit)).await;
    // The node handles messages in their order, so it knows this before it echoes the beat.
    let beat = leaving.beat().await;
    assert!(leaving.is_echoed(beat, PATIENCE).await);
    cluster.start("order-1").await;
    let mut other = cluster.worker(1).await;
    assert_eq!(other.drive().await.run, "order-1");
    // Without this, the run would reach the other worker only after the first one has lost its lease.
    let received = leaving.next().now_or_never().flatten();
    assert!(!matches!(received, Some(To::Drive(_))), "{received:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_that_must_not_be_repeated_pauses_no_run_if_its_worker_leaves_before_it_begins() {
    let cluster = Cluster::one_node().await;
    let mut leaving = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = leaving.drive().await;
    let mut once = charge(0);
    if let Some(v1::intent::Kind::Step(step)) = &mut once.kind {
        step.certainty = v1::Certainty::AtMostOnce.into();
    }
    let first = advance(&drive, 1, vec![], vec![once]);
    assert_eq!(leaving.advance(first).await.grants.len(), 1);
    let rest = v1::Return {
        unbegun: true,
        rest: true,
        ..v1::Return::default()
    };
    leaving.send(From::Return(rest)).await;
    let mut other = cluster.worker(1).await;
    assert_eq!(other.drive().await.grants.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_has_to_attach_again_if_the_leases_that_it_returns_are_not_recorded() {
    let cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    let step = v1::HeldStep {
        run: "r".repeat(200),
        entry: 1,
        fence: 1,
    };
    // A command may have 1 MiB. A full queue refuses smaller ones as well.
    let too_large = v1::Return {
        steps: vec![step; 6_000],
        ..v1::Return::default()
    };
    worker.send(From::Return(too_large)).await;
    let last = worker.next().await;
    assert!(matches!(last, Some(To::Moved(_))), "{last:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_worker_loses_its_session_and_another_one_gets_its_run() {
    let cluster = Cluster::one_node_with(short_leases).await;
    let hello = hello(1);
    let mut silent = cluster.worker_with(hello.clone()).await;
    cluster.start("order-1").await;
    let lost = silent.drive().await;
    let ended = silent.next().await;
    assert!(matches!(ended, Some(To::SessionEnded(_))), "{ended:?}");
    let same_session = v1::Hello {
        session: silent.welcome.session,
        ..hello.clone()
    };
    let leader = cluster.channel(cluster.leader(1).await);
    let refused = Worker::attach(leader, same_session).await;
    assert!(matches!(refused, Err(Some(To::SessionEnded(_)))));
    let mut other = cluster.worker_with(hello).await;
    let drive = other.drive().await;
    assert!(drive.fence > lost.fence, "a later grant has a larger fence");
    other.finish(&drive).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_are_notified_when_a_run_is_quarantined_because_its_workers_died() {
    let cluster = Cluster::one_node_with(short_leases).await;
    let mut silent = cluster.worker(1).await;
    cluster.start("order-1").await;
    silent.drive().await;
    for _ in 0..2 {
        let ended = silent.next().await;
        assert!(matches!(ended, Some(To::SessionEnded(_))), "{ended:?}");
        silent = cluster.worker(1).await;
        silent.drive().await;
    }
    // The third worker has the run and falls silent as well, while another one sends beats.
    let mut observer = cluster.worker(1).await;
    let began = Instant::now();
    let message = loop {
        observer.beat().await;
        let next = tokio::time::timeout(Duration::from_millis(100), observer.next());
        if let Ok(message) = next.await {
            break message;
        }
        assert!(began.elapsed() < PATIENCE, "the worker is not notified");
    };
    let Some(To::Quarantined(notice)) = message else {
        panic!("expected Quarantined, got {message:?}");
    };
    assert_eq!(notice.run, "order-1");
    assert!(
        notice.reason.contains("3 workers died"),
        "{}",
        notice.reason
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_gets_a_longer_lease_term_of_the_cluster_only_when_its_leader_waits_that_long() {
    const TERM: Duration = Duration::from_secs(4);
    let mut cluster = Cluster::formed_with(1, short_leases).await;
    let set_term = v1::SetSettingRequest {
        name: "lease.term".into(),
        value: "4s".into(),
        request_id: "r1".into(),
    };
    cluster.admin(0).set(set_term).await.unwrap();
    let began = Instant::now();
    loop {
        let attached = Instant::now();
        let mut silent = cluster.worker(1).await;
        let term = Duration::from_millis(silent.welcome.term_ms);
        let last = silent.next().await;
        if matches!(last, Some(To::SessionEnded(_))) {
            assert!(attached.elapsed() >= term, "{term:?} had not passed");
            if term == TERM {
                break;
            }
        }
        assert!(began.elapsed() < PATIENCE, "{term:?}, then {last:?}");
    }
    // The settings of the nodes themselves still have a shorter term.
    cluster.restart_all(|overrides| overrides).await;
    let worker = cluster.worker(1).await;
    assert_eq!(Duration::from_millis(worker.welcome.term_ms), TERM);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_beat_is_echoed_until_the_leader_is_alone() {
    let mut cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    let leader = cluster.leader(1).await;
    let began = Instant::now();
    loop {
        let number = worker.beat().await;
        if worker.is_echoed(number, Duration::from_millis(500)).await {
            break;
        }
        assert!(began.elapsed() < PATIENCE, "no beat was echoed");
    }
    for nth in (0..3).filter(|nth| *nth != leader) {
        cluster.nodes[nth].kill();
    }
    // No beat may be echoed after one election lease, which is 1.5 s here, since the last acknowledgement of a quorum.
    tokio::time::sleep(Duration::from_millis(1700)).await;
    let number = worker.beat().await;
    assert!(!worker.is_echoed(number, Duration::from_millis(600)).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_of_another_queue_goes_to_its_worker_while_the_run_has_no_driver() {
    let cluster = Cluster::one_node().await;
    let mut driver = cluster.worker(1).await;
    let bank = v1::Hello {
        queue: "bank".into(),
        name: "bank".into(),
        process: "bank-process".into(),
        workflows: vec![],
        ..hello(1)
    };
    let mut bank = cluster.worker_with(bank).await;
    cluster.start("order-1").await;
    let drive = driver.drive().await;
    let mut remote = charge(0);
    if let Some(v1::intent::Kind::Step(step)) = &mut remote.kind {
        step.queue = "bank".into();
    }
    let charges = advance(&drive, 1, vec![], vec![remote]);
    let suspended = driver.advance(charges).await;
    assert_eq!(suspended.outcome(), v1::AdvanceOutcome::Suspended);
    let execute = bank.execute().await;
    assert_eq!(execute.step, "charge");
    assert_eq!(execute.purpose(), v1::Purpose::Step);
    assert_eq!(execute.input.as_ref(), b"1001");
    cluster
        .wait_for_status("order-1", v1::RunStatus::Waiting)
        .await;

    let report = v1::Report {
        run: execute.run.clone(),
        entry: execute.entry,
        fence: execute.fence,
        outcome: Some(paid()),
    };
    bank.send(From::Report(report.clone())).await;
    assert_eq!(
        next_report_outcome(&mut bank).await,
        v1::ReportOutcome::Accepted
    );
    bank.send(From::Report(report)).await;
    let repeated = next_report_outcome(&mut bank).await;
    assert!(
        matches!(
            repeated,
            v1::ReportOutcome::Duplicate | v1::ReportOutcome::Stale
        ),
        "{repeated:?}"
    );
    let drive = driver.drive().await;
    let last = advance(&drive, 1, vec![], vec![complete(1)]);
    let last = driver.advance(last).await;
    assert_eq!(last.outcome(), v1::AdvanceOutcome::Finished);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_learns_when_a_failed_step_is_tried_again() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let mut remote = charge(1);
    remote.key.as_mut().unwrap().occurrence = 1;
    if let Some(v1::intent::Kind::Step(step)) = &mut remote.kind {
        step.queue = "default".into();
    }
    let charges = advance(&drive, 1, vec![], vec![charge(0), remote]);
    let grant = worker.advance(charges).await.grants.remove(0);
    let execute = worker.execute().await;
    let overloaded = v1::attempt_outcome::Kind::Retryable(v1::Retryable {
        message: "503".into(),
        after_ms: 12_000,
        not_yet: false,
    });
    let outcome = Some(attempt_outcome(overloaded));

    let failed = v1::StepResult {
        outcome: outcome.clone(),
        ..done(&grant)
    };
    let answer = worker.advance(advance(&drive, 2, vec![failed], vec![]));
    let next = answer.await.next_tries.remove(0);
    assert_eq!(next.fence, grant.fence);
    assert_eq!(next.text, "next try in 12 s");

    let report = v1::Report {
        run: execute.run,
        entry: execute.entry,
        fence: execute.fence,
        outcome,
    };
    worker.send(From::Report(report)).await;
    let Some(To::Reported(reported)) = worker.next().await else {
        panic!("the report is not answered");
    };
    assert_eq!(reported.next_try.unwrap().text, "next try in 12 s");
}

async fn next_report_outcome(worker: &mut Worker) -> v1::ReportOutcome {
    match worker.next().await {
        Some(To::Reported(reported)) => reported.outcome(),
        other => panic!("expected Reported, got {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_passes_its_limit_before_hundreds_of_older_steps_whose_workers_are_away() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    let limited = |entry, queue: &str| {
        let mut intent = charge(entry);
        if let Some(v1::intent::Kind::Step(step)) = &mut intent.kind {
            step.queue = queue.into();
            step.limits = vec!["stripe".into()];
        }
        if let Some(key) = &mut intent.key {
            key.occurrence = entry;
        }
        intent
    };
    for nth in 0..5 {
        cluster.start(&format!("away-{nth}")).await;
        let drive = worker.drive().await;
        let steps = (0..128).map(|entry| limited(entry, "away")).collect();
        let suspended = worker.advance(advance(&drive, 1, vec![], steps)).await;
        assert_eq!(suspended.outcome(), v1::AdvanceOutcome::Suspended);
        worker.beat().await;
    }
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let step = limited(0, "default");
    worker.advance(advance(&drive, 1, vec![], vec![step])).await;
    assert_eq!(worker.execute().await.run, "order-1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_run_undoes_its_completed_steps() {
    let cluster = Cluster::formed(1).await;
    let hello = v1::Hello {
        steps: vec!["charge".into(), "refund".into()],
        ..hello(1)
    };
    let mut worker = cluster.worker_with(hello).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let mut undoable = charge(0);
    if let Some(v1::intent::Kind::Step(step)) = &mut undoable.kind {
        step.undo = "refund".into();
    }
    let charges = advance(&drive, 1, vec![], vec![undoable]);
    let charging = worker.advance(charges).await;
    let charged = done(&charging.grants[0]);
    let waits = advance(&drive, 2, vec![charged], vec![wait_for_approval(1)]);
    worker.advance(waits).await;
    let cancel = v1::ChangeRequest {
        run_id: "order-1".into(),
        reason: "the customer called".into(),
        request_id: "r1".into(),
        as_new: false,
        same_as: 0,
    };
    let mut follower = cluster.runs(cluster.follower().await);
    follower.cancel(cancel).await.unwrap();

    let stopped = worker.next().await; // its function may still want to do something
    assert!(matches!(stopped, Some(To::Stop(_))), "{stopped:?}");
    let undo = worker.execute().await;
    assert_eq!(undo.step, "refund");
    assert_eq!(undo.purpose(), v1::Purpose::Undo);
    assert!(undo.has_output && undo.output.as_ref() == b"\"paid\"");
    assert_eq!(undo.key_asked, charging.grants[0].idempotency_key);
    assert_ne!(undo.idempotency_key, undo.key_asked);
    let undone = v1::attempt_outcome::Kind::Done(bytes::Bytes::new());
    let report = v1::Report {
        run: undo.run.clone(),
        entry: undo.entry,
        fence: undo.fence,
        outcome: Some(attempt_outcome(undone)),
    };
    worker.send(From::Report(report)).await;
    let run = cluster.result("order-1").await;
    assert_eq!(status_of(&run), v1::RunStatus::Cancelled);
    assert_eq!(run.reason, "the customer called");
}
