//! Tests of the values that steps save, and of large inputs and outputs on their way to workers and people.

use futures::future::join_all;
use holdfast_proto::v1::{
    self, from_worker::Message as From, resolve_request::Answer, to_worker::Message as To,
};

use crate::harness::{Cluster, Worker, advance, attempt_outcome, charge, done, get, intent, start};

/// Saves the first value of an attempt at a step of run `order-1`.
async fn save(worker: &mut Worker, grant: &v1::Grant, value: &str) -> v1::Saved {
    let save = v1::Save {
        run: "order-1".into(),
        entry: grant.entry,
        fence: grant.fence,
        number: 1,
        value: value.to_owned().into(),
    };
    worker.send(From::Save(save)).await;
    match worker.next().await {
        Some(To::Saved(saved)) => saved,
        other => panic!("expected Saved, got {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_value_is_acknowledged_and_comes_with_the_next_attempt() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let first = worker.advance(advance(&drive, 1, vec![], vec![charge(0)]));
    let grant = first.await.grants.remove(0);
    assert!(grant.saved.is_empty());
    let too_large = save(&mut worker, &grant, &"1".repeat(16 * 1024 + 1)).await;
    assert_eq!(too_large.outcome(), v1::SaveOutcome::Refused);
    assert_eq!(too_large.code, "HF3001", "{}", too_large.detail);
    let saved = save(&mut worker, &grant, "\"job-1\"").await;
    assert_eq!(saved.outcome(), v1::SaveOutcome::Saved, "{}", saved.detail);
    let mut runs = cluster.runs(cluster.any());
    let reply = runs.get(get("order-1")).await.unwrap().into_inner();
    let open = reply.run.unwrap().open.remove(0);
    assert_eq!((open.saved_bytes, open.saved), (7, "\"job-1\"".into()));
    let older = v1::Grant {
        fence: grant.fence - 1,
        ..grant.clone()
    };
    let stale = save(&mut worker, &older, "\"job-0\"").await;
    assert_eq!(stale.outcome(), v1::SaveOutcome::Stale);

    let stopped = v1::attempt_outcome::Kind::Stopped(v1::Empty {});
    let stopped = v1::StepResult {
        outcome: Some(attempt_outcome(stopped)),
        ..done(&grant)
    };
    let second = worker.advance(advance(&drive, 2, vec![stopped], vec![]));
    assert_eq!(second.await.grants[0].saved, "\"job-1\"");
}

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

#[tokio::test(flavor = "multi_thread")]
async fn a_large_output_comes_back_whole_to_workers_and_people() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let charged = worker.advance(advance(&drive, 1, vec![], vec![charge(0)]));
    let grant = charged.await.grants.remove(0);
    let output = vec![b'1'; 3_000_000];
    let large = v1::attempt_outcome::Kind::Done(output.clone().into());
    let result = v1::StepResult {
        outcome: Some(attempt_outcome(large)),
        ..done(&grant)
    };
    let wait = v1::WaitIntent {
        signal: "manual".into(),
        ask: "Which manual?".into(),
        token: TOKEN.into(),
        ..v1::WaitIntent::default()
    };
    let question = intent(2, "manual", v1::intent::Kind::Wait(wait));
    let next = advance(&drive, 2, vec![result], vec![charge(1), question]);
    let next = worker.advance(next).await;
    assert_eq!(next.outcome(), v1::AdvanceOutcome::GoesOn);

    let need = v1::NeedJournal {
        run: drive.run.clone(),
        fence: drive.fence,
    };
    worker.send(From::NeedJournal(need)).await;
    assert!(worker.drive().await.more, "the output has its own message");
    let replayed = worker.drive().await;
    let request = v1::JournalRequest {
        run_id: "order-1".into(),
        payloads: true,
        from_seq: 1,
        ..v1::JournalRequest::default()
    };
    let mut runs = cluster.runs(cluster.any());
    let shown = runs.journal(request).await.unwrap().into_inner();
    let expected = Some(v1::outcome::Kind::Done(output.into()));
    for rows in [replayed.rows, shown.rows] {
        assert!(rows[0].outcomes[0].kind == expected, "it is not whole");
    }
    let answer = v1::ResolveRequest {
        token: TOKEN.into(),
        answer: Some(Answer::Payload(vec![b'2'; 5_000_000].into())),
        ..v1::ResolveRequest::default()
    };
    let answered = cluster.waits(cluster.any()).resolve(answer).await;
    assert_eq!(answered.unwrap().into_inner().run_id, "order-1");
    assert_large_inputs_find_room_together(&cluster).await;
}

/// Sends more large inputs at the same time than the queue of commands has room for.
async fn assert_large_inputs_find_room_together(cluster: &Cluster) {
    let leader = cluster.leader(1).await;
    let input = format!("\"{}\"", "x".repeat(600_000));
    let starts = (0..40).map(|nth| {
        let mut runs = cluster.runs(leader);
        let request = v1::StartRequest {
            input: input.clone().into(),
            ..start(&format!("large-{nth}"))
        };
        async move { runs.start(request).await }
    });
    for started in join_all(starts).await {
        assert!(started.unwrap().into_inner().created);
    }
}
