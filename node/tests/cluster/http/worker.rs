//! A worker that completes every run of the tests.

use std::{collections::BTreeMap, time::Duration};

use holdfast_proto::v1::{
    self, from_worker::Message as From, intent::Kind, to_worker::Message as To,
};
use tonic::transport::Channel;

use super::harness::{Worker, advance, charge, complete, done, hello, intent};

/// Serves workflow `order`. When the stream ends, attaches to the next node until one accepts, as
/// the client library does.
pub(super) async fn work(first: Worker, nodes: [Channel; 3]) {
    serve(first).await;
    for node in nodes.iter().cycle() {
        match Worker::attach(node.clone(), hello(1)).await {
            Ok(worker) => serve(worker).await,
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Completes every run, and those named `waits…` after their signal has arrived.
/// Returns when the stream ends.
async fn serve(mut worker: Worker) {
    let mut drives: BTreeMap<String, (v1::Drive, u32)> = BTreeMap::new();
    let mut beats = tokio::time::interval(Duration::from_millis(worker.welcome.beat_ms));
    loop {
        let message = tokio::select! {
            message = worker.next() => message,
            _ = beats.tick() => {
                worker.beat().await;
                continue;
            }
        };
        let Some(message) = message else { return };
        let (run, results, intents) = match message {
            To::Drive(drive) => {
                let run = drive.run.clone();
                let (results, intents) = first_advance(&drive);
                let number = drive.advance;
                drives.insert(run.clone(), (drive, number));
                (run, results, intents)
            }
            To::Advanced(reply) if !reply.grants.is_empty() => {
                let results = reply.grants.iter().map(done).collect();
                (reply.run, results, vec![complete(1)])
            }
            // A delivery arrived before the run was suspended.
            To::Advanced(reply) if reply.outcome() == v1::AdvanceOutcome::Deliveries => {
                let (drive, _) = drives.get_mut(&reply.run).unwrap();
                drive.delivery = reply.deliveries.last().unwrap().delivery;
                let mut deliveries = reply.deliveries.iter();
                let has_signal = deliveries.any(|row| !row.outcomes.is_empty());
                let intents = has_signal.then(|| complete(2));
                (reply.run, vec![], intents.into_iter().collect())
            }
            _ => continue,
        };
        let (drive, number) = drives.get_mut(&run).unwrap();
        *number += 1;
        let next = advance(drive, *number, results, intents);
        worker.send(From::Advance(next)).await;
    }
}

/// What the workflow function does first after the worker
/// has received the run, depending on its journal.
fn first_advance(drive: &v1::Drive) -> (Vec<v1::StepResult>, Vec<v1::Intent>) {
    if !drive.run.starts_with("waits") {
        return match drive.grants.as_slice() {
            [] => (vec![], vec![charge(0)]),
            repeated => (repeated.iter().map(done).collect(), vec![complete(1)]),
        };
    }
    if drive.rows.iter().any(|row| !row.outcomes.is_empty()) {
        return (vec![], vec![complete(2)]);
    }
    if drive.first_seq > 0 || drive.rows.iter().any(|row| !row.intents.is_empty()) {
        return (vec![], vec![]); // the run still waits for its signal
    }
    let view = v1::PublishIntent {
        view: "stage".into(),
        value: b"\"asking\"".as_slice().into(),
    };
    let wait = v1::WaitIntent {
        signal: "approval".into(),
        timeout_ms: 3_600_000,
        ask: "Ship it?".into(),
        ..v1::WaitIntent::default()
    };
    let intents = vec![
        intent(0, "stage", Kind::Publish(view)),
        intent(1, "approval", Kind::Wait(wait)),
    ];
    (vec![], intents)
}
