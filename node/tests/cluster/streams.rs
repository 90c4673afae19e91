//! Tests of the streams of runs: what steps emit, and what readers get at any node, also if nodes die.

use std::time::Duration;

use futures::future::join_all;
use holdfast_proto::v1::{
    self, SaveOutcome, from_worker::Message as From, intent::Kind, streams_client::StreamsClient,
    to_worker::Message as To,
};
use tokio::task::JoinHandle;
use tonic::{Code, Status, Streaming, transport::Channel};
use tonic_types::StatusExt;

use crate::{
    change, codes,
    harness::{
        Cluster, PATIENCE, Worker, charge,
        function::{Function, emit, hello_for, receive, returns},
        start, wait_until,
    },
    http_client, long_leases,
};

type Page = Result<v1::ReadStreamReply, Status>;

/// Reads the stream `tokens`. The call would wait for longer than the test, so a reader that is not woken is noticed.
async fn read(channel: Channel, run: &str, after: &str) -> Page {
    let request = v1::ReadStreamRequest {
        run_id: run.into(),
        stream: "tokens".into(),
        after: after.into(),
        wait_ms: 30_000,
    };
    let mut streams = StreamsClient::new(channel);
    let page = tokio::time::timeout(PATIENCE, streams.read(request)).await;
    page.unwrap().map(tonic::Response::into_inner)
}

/// Returns as soon as a node has the call. It must be its only reader.
async fn waiting(cluster: &Cluster, node: usize, run: &str, after: &str) -> JoinHandle<Page> {
    let (channel, run, after) = (cluster.channel(node), run.to_owned(), after.to_owned());
    let call = tokio::spawn(async move { read(channel, &run, &after).await });
    let readers = &cluster.nodes[node].node().places().readers;
    wait_until("the reader waits", || readers.in_use() == 1).await;
    call
}

fn pieces(page: &v1::ReadStreamReply) -> Vec<u32> {
    let batches = page.batches.iter();
    let pieces =
        batches.flat_map(|batch| serde_json::from_slice::<Vec<u32>>(&batch.pieces).unwrap());
    pieces.collect()
}

/// Starts a run, and skips the messages about earlier ones.
async fn begin(cluster: &Cluster, worker: &mut Worker, run: &str) -> Function {
    cluster.start(run).await;
    loop {
        match worker.next().await.unwrap() {
            To::Drive(drive) if drive.run == run => return Function::new(drive),
            _ => {}
        }
    }
}

/// Starts a run whose function executes a step.
async fn begin_step(cluster: &Cluster, worker: &mut Worker, run: &str) -> (Function, v1::Grant) {
    let mut function = begin(cluster, worker, run).await;
    let mut begun = function.does(worker, vec![charge(0).kind.unwrap()]).await;
    (function, begun.grants.remove(0))
}

/// Emits the batch with this number, whose only piece is that number.
async fn emit_from_step(
    worker: &mut Worker,
    run: &str,
    grant: &v1::Grant,
    number: u32,
) -> v1::Saved {
    let batch = v1::Emit {
        run: run.into(),
        entry: grant.entry,
        fence: grant.fence,
        number,
        stream: "tokens".into(),
        pieces: format!("[{number}]").into(),
    };
    worker.send(From::Emit(batch)).await;
    loop {
        match worker.next().await {
            Some(To::Emitted(answer)) => return answer,
            Some(To::News(_)) => {} // a new leader sends the grant again
            other => panic!("expected the answer to a batch, got {other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_serves_the_readers_of_a_stream() {
    let cluster = Cluster::formed_with(1, long_leases).await;
    let mut worker = cluster.worker_with(hello_for("order")).await;
    a_batch_wakes_the_readers_at_all_nodes_and_is_stored_once(&cluster, &mut worker).await;
    one_call_follows_a_stream_until_it_is_silent_or_ends(&cluster, &mut worker).await;
    every_way_to_end_a_run_ends_its_readers(&cluster, &mut worker).await;
    a_reader_learns_that_batches_are_deleted(&cluster, &mut worker).await;
    a_reader_past_the_limit_is_refused_at_once(&cluster).await;
    #[cfg(feature = "chaos")]
    a_reader_is_woken_although_effects_were_dropped(&cluster, &mut worker).await;
}

async fn a_batch_wakes_the_readers_at_all_nodes_and_is_stored_once(
    cluster: &Cluster,
    worker: &mut Worker,
) {
    let (_, grant) = begin_step(cluster, worker, "talks").await;
    let readers = join_all((0..3).map(|node| waiting(cluster, node, "talks", ""))).await;
    for number in [1, 1] {
        let answer = emit_from_step(worker, "talks", &grant, number).await;
        assert_eq!((answer.outcome(), answer.number), (SaveOutcome::Saved, 1));
    }
    let pages = join_all(readers).await.into_iter();
    let pages: Vec<_> = pages.map(|page| page.unwrap().unwrap()).collect();
    assert!(pages.iter().all(|page| page.batches == pages[0].batches));
    let first = &pages[0];
    assert_eq!(
        (pieces(first), first.batches[0].step.as_str()),
        (vec![1], "charge")
    );
    assert!(first.up_to_date && !first.ended && !first.truncated);

    let stale = v1::Grant {
        fence: grant.fence + 1,
        ..grant.clone()
    };
    assert_eq!(
        emit_from_step(worker, "talks", &stale, 2).await.outcome(),
        SaveOutcome::Stale
    );
    emit_from_step(worker, "talks", &grant, 3).await;
    let follower = cluster.channel(cluster.follower().await);
    assert_eq!(
        pieces(&read(follower.clone(), "talks", &first.next).await.unwrap()),
        [3]
    );
    let run_id = "talks".to_owned();
    let mut streams = StreamsClient::new(follower.clone());
    let listed = streams
        .list(v1::ListStreamsRequest { run_id })
        .await
        .unwrap();
    assert_eq!(listed.get_ref().streams[0].batches, 2);

    for invented in [
        "0000000100ffffffff000000",
        "000000017f00000000010000",
        "000000090000000000000000",
    ] {
        let refused = read(follower.clone(), "talks", invented).await.unwrap_err();
        assert_eq!(codes(&refused), (Code::OutOfRange, "HF2012".to_owned()));
    }
    let unknown = read(follower.clone(), "unknown", &first.next).await;
    assert_eq!(unknown.unwrap_err().code(), Code::NotFound);
    let malformed = read(follower, "talks", "17").await;
    assert_eq!(malformed.unwrap_err().code(), Code::InvalidArgument);
}

async fn one_call_follows_a_stream_until_it_is_silent_or_ends(
    cluster: &Cluster,
    worker: &mut Worker,
) {
    let (_, grant) = begin_step(cluster, worker, "followed").await;
    let mut streams = StreamsClient::new(cluster.channel(cluster.follower().await));
    let request = |wait_ms| v1::ReadStreamRequest {
        run_id: "followed".into(),
        stream: "tokens".into(),
        after: String::new(),
        wait_ms,
    };
    let mut pages = streams.follow(request(30_000)).await.unwrap().into_inner();
    let first = next_page(&mut pages).await.unwrap();
    assert!(first.batches.is_empty() && first.can_follow);
    for number in 1..=3 {
        emit_from_step(worker, "followed", &grant, number).await;
        assert_eq!(pieces(&next_page(&mut pages).await.unwrap()), [number]);
    }

    let mut impatient = streams.follow(request(1)).await.unwrap().into_inner();
    assert_eq!(pieces(&next_page(&mut impatient).await.unwrap()), [1, 2, 3]);
    assert!(!next_page(&mut impatient).await.unwrap().ended);
    assert_eq!(next_page(&mut impatient).await, None);

    cluster.runs(0).terminate(change("followed")).await.unwrap();
    assert!(next_page(&mut pages).await.unwrap().ended);
    assert_eq!(next_page(&mut pages).await, None);
}

pub(crate) async fn next_page(
    pages: &mut Streaming<v1::ReadStreamReply>,
) -> Option<v1::ReadStreamReply> {
    let page = tokio::time::timeout(PATIENCE, pages.message()).await;
    page.unwrap().unwrap()
}

async fn every_way_to_end_a_run_ends_its_readers(cluster: &Cluster, worker: &mut Worker) {
    let follower = cluster.follower().await;
    for run in ["completes", "fails", "is-terminated", "is-cancelled"] {
        let mut function = begin(cluster, worker, run).await;
        let reader = waiting(cluster, follower, run, "").await;
        match run {
            "completes" => drop(function.does(worker, vec![returns()]).await),
            "fails" => {
                let (code, message) = ("NO".into(), "no".into());
                function
                    .does(worker, vec![Kind::Fail(v1::Failure { code, message })])
                    .await;
            }
            "is-terminated" => {
                function.does(worker, vec![receive(&["add"])]).await;
                cluster.runs(0).terminate(change(run)).await.unwrap();
            }
            _ => {
                function.does(worker, vec![receive(&["add"])]).await;
                cluster.runs(0).cancel(change(run)).await.unwrap();
            }
        }
        let last = reader.await.unwrap().unwrap();
        assert!(last.ended && last.batches.is_empty(), "{run}: {last:?}");
    }
    // This worker sends nothing, so only the timeout ends the run.
    let _idle = cluster.worker_with(hello_for("idle")).await;
    let times_out = v1::StartRequest {
        workflow: "idle".into(),
        timeout_ms: 300,
        ..start("times-out")
    };
    cluster.runs(0).start(times_out).await.unwrap();
    assert!(
        read(cluster.channel(follower), "times-out", "")
            .await
            .unwrap()
            .ended
    );
}

async fn a_reader_learns_that_batches_are_deleted(cluster: &Cluster, worker: &mut Worker) {
    let mut function = begin(cluster, worker, "long").await;
    let channel = cluster.channel(cluster.follower().await);
    let mut first = None;
    for from in (0..4_200).step_by(120) {
        let batches = (from..from + 120).map(|piece| emit("tokens", format!("[{piece}]")));
        let advance = v1::Advance {
            more: true,
            ..function.next_advance(batches.collect())
        };
        assert_eq!(worker.advance(advance).await.detail, "");
        if first.is_none() {
            first = Some(
                read(channel.clone(), "long", "")
                    .await
                    .unwrap()
                    .batches
                    .remove(0),
            );
        }
    }
    let kept = read(channel.clone(), "long", "").await.unwrap();
    assert!(kept.truncated && !kept.up_to_date);
    assert_eq!(pieces(&kept)[0], 4_200 - 4_096);
    let gone = read(channel.clone(), "long", &first.unwrap().position).await;
    assert_eq!(codes(&gone.unwrap_err()).1, "HF2012");
    assert!(!read(channel, "long", &kept.next).await.unwrap().truncated);
}

async fn a_reader_past_the_limit_is_refused_at_once(cluster: &Cluster) {
    let readers = &cluster.nodes[0].node().places().readers;
    let mut taken: Vec<_> = std::iter::from_fn(|| readers.take().ok()).collect();
    let refused = read(cluster.channel(0), "talks", "").await.unwrap_err();
    assert_eq!(
        codes(&refused),
        (Code::ResourceExhausted, "HF1005".to_owned())
    );
    let info = refused.get_details_error_info().unwrap();
    assert_eq!(info.metadata["scope"], "node");
    taken.pop();
    for _ in 0..2 {
        read(cluster.channel(0), "talks", "").await.unwrap();
    }
}

#[cfg(feature = "chaos")]
async fn a_reader_is_woken_although_effects_were_dropped(cluster: &Cluster, worker: &mut Worker) {
    let mut function = begin(cluster, worker, "unheard").await;
    let reader = waiting(cluster, cluster.follower().await, "unheard", "").await;
    holdfast_raft::failpoints::arm("apply::before-effects=error").unwrap();
    let advance = function.next_advance(vec![emit("tokens", "[7]"), receive(&["add"])]);
    worker.send(From::Advance(advance)).await;
    let page = reader.await;
    holdfast_raft::failpoints::arm("").unwrap();
    assert_eq!(pieces(&page.unwrap().unwrap()), [7]);
}

/// Reads all pieces as a client does, which goes to the next node after an error.
async fn follow(nodes: Vec<Channel>, run: &str) -> Vec<u32> {
    let (mut all, mut after, mut node) = (Vec::new(), String::new(), 0);
    loop {
        let Ok(page) = read(nodes[node % nodes.len()].clone(), run, &after).await else {
            node += 1;
            tokio::time::sleep(Duration::from_millis(20)).await;
            continue;
        };
        all.extend(pieces(&page));
        if page.ended {
            return all;
        }
        after = page.next;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_leader_causes_no_gap_no_repeat_and_no_early_end_and_a_lone_node_lets_its_readers_go()
 {
    let mut cluster = Cluster::formed_with(1, long_leases).await;
    let hello = hello_for("order");
    let mut worker = cluster.worker_with(hello.clone()).await;
    let (function, grant) = begin_step(&cluster, &mut worker, "talks").await;
    let leader = cluster.leader(1).await;
    let from_node = |first: usize| {
        (first..first + 3)
            .map(|nth| cluster.channel(nth % 3))
            .collect()
    };
    let readers = [leader, leader + 1].map(|first| tokio::spawn(follow(from_node(first), "talks")));
    for number in 1..=10 {
        emit_from_step(&mut worker, "talks", &grant, number).await;
    }
    cluster.nodes[leader].kill();
    let held = v1::HeldRun {
        run: "talks".into(),
        fence: function.drive.fence,
        delivery: 0,
    };
    let again = v1::Hello {
        session: worker.welcome.session,
        runs: vec![held],
        ..hello
    };
    let mut worker = cluster.worker_with(again).await;
    for number in 10..=20 {
        let answer = emit_from_step(&mut worker, "talks", &grant, number).await;
        assert_eq!(answer.outcome(), SaveOutcome::Saved);
    }
    cluster.start("silent").await;
    let mut runs = cluster.runs(cluster.leader(1).await);
    runs.terminate(change("talks")).await.unwrap();
    for reader in readers {
        let all = tokio::time::timeout(PATIENCE, reader)
            .await
            .unwrap()
            .unwrap();
        assert_eq!(all, (1..=20).collect::<Vec<_>>());
    }

    let (leader, lone) = (cluster.leader(1).await, cluster.follower().await);
    let beginning = "000000010000000000000000";
    let reader = waiting(&cluster, lone, "silent", beginning).await;
    cluster.nodes[leader].kill();
    let refused = reader.await.unwrap().unwrap_err();
    assert_eq!(codes(&refused), (Code::Unavailable, "HF1001".to_owned()));
    let refused = read(cluster.channel(lone), "silent", beginning).await;
    assert_eq!(refused.unwrap_err().code(), Code::Unavailable);
    // A browser would give up at the status 503.
    let address = cluster.nodes[lone].node().api();
    let events = http_client().get(format!(
        "http://{address}/api/v1/runs/silent/streams/tokens?live=sse"
    ));
    let events = events
        .header("accept", "text/event-stream")
        .send()
        .await
        .unwrap();
    assert_eq!(events.status(), 200);
    let text = events.text().await.unwrap();
    assert!(
        text.starts_with("retry: ") && !text.contains("event:"),
        "{text}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_stops_ends_the_calls_that_follow_a_stream_before_it_closes_its_replicas() {
    let mut cluster = Cluster::formed_with(1, long_leases).await;
    let _worker = cluster.worker(1).await;
    cluster.start("silent").await;
    let follower = cluster.follower().await;
    let request = v1::ReadStreamRequest {
        run_id: "silent".into(),
        stream: "tokens".into(),
        after: String::new(),
        wait_ms: 30_000,
    };
    let mut streams = StreamsClient::new(cluster.channel(follower));
    let mut pages = streams.follow(request).await.unwrap().into_inner();
    assert!(!next_page(&mut pages).await.unwrap().ended);
    cluster.nodes[follower].stop().await;
    assert_eq!(pages.message().await.unwrap(), None);
}
