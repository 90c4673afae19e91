//! Tests of large messages of workers and nodes, which are sent in parts.

use std::time::Instant;

use holdfast_proto::{
    parts::{PartReceiver, PartSender},
    v1::{self, from_worker::Message as From, to_worker::Message as To},
};
use prost::Message;

use crate::harness::{Cluster, PATIENCE, Worker, advance, attempt_outcome, charge, done, hello};

/// Sends a message in parts, each after the node has confirmed the one before.
async fn send_in_parts(worker: &mut Worker, message: From) {
    let message = Some(message);
    let message = v1::FromWorker { message }.encode_to_vec();
    let mut parts = PartSender::default();
    parts.start(message.into());
    while let Some(part) = parts.next_part(Instant::now()) {
        worker.send(From::Part(part)).await;
        let confirmed = worker.next().await;
        assert!(matches!(confirmed, Some(To::PartReceived(_))));
        parts.confirm(Instant::now());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn heartbeats_are_echoed_while_a_large_message_is_on_its_way() {
    let cluster = Cluster::one_node().await;
    let hello = v1::Hello {
        accepts_parts: true,
        ..hello(1)
    };
    let mut worker = cluster.worker_with(hello).await;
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
    let next = advance(&drive, 2, vec![result], vec![charge(1)]);
    send_in_parts(&mut worker, From::Advance(next)).await;
    match worker.next().await {
        Some(To::Advanced(answer)) => assert_eq!(answer.outcome(), v1::AdvanceOutcome::GoesOn),
        other => panic!("{other:?} is not an answer to the Advance"),
    }

    let need = v1::NeedJournal {
        run: drive.run.clone(),
        fence: drive.fence,
    };
    worker.send(From::NeedJournal(need)).await;
    assert!(worker.drive().await.more, "the output has its own message");
    let mut parts = PartReceiver::default();
    let replayed = loop {
        let Some(To::Part(part)) = worker.next().await else {
            panic!("the output does not come in parts");
        };
        let beat = worker.beat().await;
        assert!(worker.is_echoed(beat, PATIENCE).await);
        let received = v1::PartReceived {};
        worker.send(From::PartReceived(received)).await;
        if let Some(whole) = parts.add::<v1::ToWorker>(&part).unwrap() {
            break whole.message;
        }
    };
    let Some(To::Drive(replayed)) = replayed else {
        panic!("the parts do not belong to a journal");
    };
    let expected = Some(v1::outcome::Kind::Done(output.into()));
    let is_whole = replayed.rows[0].outcomes[0].kind == expected;
    assert!(is_whole, "the output has changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_message_does_not_wait_for_others_that_have_only_begun() {
    let cluster = Cluster::one_node().await;
    let mut workers = Vec::new();
    for _ in 0..4 {
        let mut worker = cluster.worker(1).await;
        let first = v1::Part {
            message_bytes: 100 << 20,
            data: "1".into(),
        };
        worker.send(From::Part(first)).await;
        assert!(matches!(worker.next().await, Some(To::PartReceived(_))));
        workers.push(worker); // its message is still on its way
    }
}
