//! Tests of runs that wait for people, signals and timers.

use std::time::{Duration, Instant};

use holdfast_proto::v1::{self, resolve_request::Answer};
use holdfast_scheduler::ids::Fence;

use crate::{
    codes,
    harness::{Cluster, advance, approve, complete, intent, wait_for_approval},
    long_leases,
};

/// A question to people, which the token answers.
fn question(token: &str) -> v1::Intent {
    let wait = v1::WaitIntent {
        signal: "approval".into(),
        ask: "ship it?".into(),
        token: token.into(),
        yes_or_no: true,
        ..v1::WaitIntent::default()
    };
    intent(0, "approval", v1::intent::Kind::Wait(wait))
}

async fn list_waits(cluster: &Cluster, page_size: u32) -> Vec<v1::OpenWait> {
    let (mut waits, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = v1::ListWaitsRequest {
            page_size,
            page_token,
            ..v1::ListWaitsRequest::default()
        };
        let page = cluster.waits(cluster.any()).list(request).await;
        let page = page.unwrap().into_inner();
        assert!(page.waits.len() <= page_size as usize);
        waits.extend(page.waits);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return waits;
        }
    }
}

fn verdict(approved: bool) -> Answer {
    let reason = "no stock".to_owned();
    Answer::Verdict(v1::Verdict { approved, reason })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_question_of_any_partition_is_listed_and_answered_once_through_any_node() {
    let cluster = Cluster::formed_with(3, long_leases).await;
    let mut workers = Vec::new();
    for partition in 1..=3 {
        workers.push(cluster.worker(partition).await);
    }
    let token = |nth: u32| format!("{nth:032x}");
    for nth in 0..6 {
        let started = cluster.start(&format!("order-{nth}")).await;
        let partition = started.position.unwrap().group as usize;
        let worker = &mut workers[partition - 1];
        let drive = worker.drive().await;
        let waits = advance(&drive, 1, vec![], vec![question(&token(nth))]);
        let advanced = worker.advance(waits).await;
        assert_eq!(advanced.outcome(), v1::AdvanceOutcome::Suspended);
    }
    assert_eq!(list_waits(&cluster, 2).await.len(), 6);

    for nth in 0..6 {
        let request = v1::ResolveRequest {
            token: token(nth),
            by: "ada".into(),
            answer: Some(verdict(false)),
        };
        let mut node = cluster.waits(nth as usize % 3);
        for _ in 0..2 {
            let reply = node.resolve(request.clone()).await.unwrap().into_inner();
            assert_eq!(reply.run_id, format!("order-{nth}"));
        }
        let other_answer = v1::ResolveRequest {
            answer: Some(verdict(true)),
            ..request
        };
        let refused = node.resolve(other_answer).await.unwrap_err();
        assert_eq!(codes(&refused).1, "HF2006", "{refused}");
    }
    assert!(list_waits(&cluster, 9).await.is_empty());
    let unknown = v1::ResolveRequest {
        token: "f".repeat(32),
        answer: Some(verdict(true)),
        ..v1::ResolveRequest::default()
    };
    let refused = cluster.waits(0).resolve(unknown).await.unwrap_err();
    assert_eq!(codes(&refused).1, "HF3003");

    let request = v1::JournalRequest {
        run_id: "order-1".into(),
        payloads: true,
        ..v1::JournalRequest::default()
    };
    let journal = cluster.runs(cluster.any()).journal(request).await.unwrap();
    let journal = format!("{:?}", journal.into_inner());
    assert!(!journal.contains(&token(1)), "{journal}");
    assert!(
        journal.contains("approval was answered by ada"),
        "{journal}"
    );
    assert!(journal.contains("no stock"), "{journal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_and_a_timer_wake_a_suspended_run() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let waits = advance(&drive, 1, vec![], vec![wait_for_approval(0)]);
    let suspended = worker.advance(waits).await;
    assert_eq!(suspended.outcome(), v1::AdvanceOutcome::Suspended);
    let mut runs = cluster.runs(cluster.any());
    runs.signal(approve("order-1")).await.unwrap();
    runs.signal(approve("order-1")).await.unwrap(); // This repeats the same signal.
    let drive = worker.drive().await;
    let outcomes: Vec<_> = drive.rows.iter().flat_map(|row| &row.outcomes).collect();
    assert_eq!(outcomes.len(), 1, "the signal counts once: {outcomes:?}");

    let timer = v1::TimerIntent {
        delay_ms: 150,
        at_unix_ms: 0,
    };
    let timer = intent(1, "sleep", v1::intent::Kind::Timer(timer));
    let began = Instant::now();
    let sleeps = advance(&drive, 1, vec![], vec![timer]);
    let suspended = worker.advance(sleeps).await;
    assert_eq!(
        suspended.outcome(),
        v1::AdvanceOutcome::Suspended,
        "{suspended:?}"
    );
    let drive = worker.drive().await;
    assert!(
        began.elapsed() >= Duration::from_millis(140),
        "the timer fired early"
    );
    let last = advance(&drive, 1, vec![], vec![complete(2)]);
    let last = worker.advance(last).await;
    assert_eq!(last.outcome(), v1::AdvanceOutcome::Finished);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_gets_its_worker_in_the_log_entry_of_its_start_or_signal_or_answer() {
    let cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    let beat = worker.beat().await; // the leader has the credit once it has echoed this
    assert!(worker.is_echoed(beat, Duration::from_secs(10)).await);
    let entry_of = |drive: &v1::Drive| Fence::from_wire(drive.fence).log_index().0;
    for run in ["signalled", "answered"] {
        let started = cluster.start(run).await.position;
        let drive = worker.drive().await;
        assert_eq!(entry_of(&drive), started.unwrap().index, "start of {run}");
        let token = format!("{:032x}", drive.fence);
        let waits = advance(&drive, 1, vec![], vec![question(&token)]);
        worker.advance(waits).await;
        let woken = if run == "signalled" {
            let reply = cluster.runs(cluster.any()).signal(approve(run)).await;
            reply.unwrap().into_inner().position
        } else {
            let request = v1::ResolveRequest {
                token,
                answer: Some(verdict(true)),
                ..v1::ResolveRequest::default()
            };
            let reply = cluster.waits(cluster.any()).resolve(request).await;
            reply.unwrap().into_inner().position
        };
        assert_eq!(
            entry_of(&worker.drive().await),
            woken.unwrap().index,
            "{run}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timer_of_days_survives_a_restart_of_every_node_and_fires_by_the_group_clock() {
    let mut cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let two_days = v1::TimerIntent {
        delay_ms: 2 * 86_400_000,
        at_unix_ms: 0,
    };
    let timer = intent(0, "sleep", v1::intent::Kind::Timer(two_days));
    let sleeps = advance(&drive, 1, vec![], vec![timer]);
    let suspended = worker.advance(sleeps).await;
    assert_eq!(suspended.outcome(), v1::AdvanceOutcome::Suspended);
    drop(worker);
    cluster
        .restart_all(|overrides| overrides.set("testing.clock_ahead", "3d"))
        .await;
    let mut worker = cluster.worker(1).await;
    let drive = worker.drive().await;
    assert_eq!(drive.run, "order-1");
    let last = advance(&drive, 1, vec![], vec![complete(1)]);
    let last = worker.advance(last).await;
    assert_eq!(last.outcome(), v1::AdvanceOutcome::Finished);
}
