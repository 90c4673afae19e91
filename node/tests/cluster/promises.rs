//! Tests of the guarantees while a follower lags, the leader is lost, clocks jump or replicas differ.
//!
//! `jepsen selftest --tests` plants bugs that these tests must catch. They are listed in `jepsen/planted/node.toml`.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use futures::future::join_all;
use holdfast_codec::{keys, rows as stored};
use holdfast_node::{settings::Overrides, time::group_clock::GroupClock};
use holdfast_proto::v1::{self, to_worker::Message as To};
use holdfast_raft::{Clock, StampSource};
use holdfast_scheduler::{
    ids::{Digest, RunId},
    levels,
    rows::{Key, Row},
    time::Timestamp,
};
use tonic::Code;
use tonic_types::StatusExt;

use crate::harness::{Cluster, PATIENCE, Worker, approve, get, hello, http_get, start};

const HOUR_MS: u64 = 3_600_000;

#[tokio::test(flavor = "multi_thread")]
async fn a_run_whose_start_was_acknowledged_is_found_on_every_node() {
    let cluster = Cluster::formed(1).await;
    let _worker = cluster.worker(1).await;
    cluster.start("order").await;
    let leader = cluster.leader(1).await;
    // The clients are already connected when the runs start, so that a read can reach a follower before it has applied
    // the start.
    let mut clients: Vec<_> = (0..3).map(|node| cluster.runs(node)).collect();
    for client in &mut clients {
        client.get(get("order")).await.unwrap();
    }
    for nth in 0..60 {
        let run = format!("order-{nth}");
        clients[leader].start(start(&run)).await.unwrap();
        let replies = clients.iter_mut().map(|client| client.get(get(&run)));
        for (node, reply) in join_all(replies).await.into_iter().enumerate() {
            assert!(reply.is_ok(), "{run} on node {node}: {reply:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_that_no_leader_took_is_not_answered_as_sent() {
    let mut cluster = Cluster::formed(1).await;
    let _worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let leader = cluster.leader(1).await;
    let remaining = cluster.follower().await;
    let other = (0..3)
        .find(|nth| *nth != leader && *nth != remaining)
        .unwrap();
    cluster.nodes[other].kill();
    cluster.nodes[leader].kill();
    let mut runs = cluster.runs(remaining);
    let reply = tokio::time::timeout(PATIENCE, runs.signal(approve("order-1"))).await;
    let refused = reply.expect("the signal got no answer").unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable, "{refused:?}");
    let details = refused.get_error_details();
    let error = details.error_info().expect("the refusal has no error code");
    assert_eq!(error.reason, "HF1001", "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watched_run_is_shown_to_its_end() {
    let cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    cluster.runs(0).start(start("order-1")).await.unwrap();
    let request = v1::WatchRequest {
        run_id: "order-1".into(),
    };
    let watch = cluster.runs(cluster.follower().await).watch(request).await;
    let mut changes = watch.unwrap().into_inner();
    let first = tokio::time::timeout(PATIENCE, changes.message()).await;
    assert!(first.unwrap().unwrap().is_some());
    let drive = worker.drive().await;
    worker.finish(&drive).await;
    let mut last = None;
    while let Some(next) = tokio::time::timeout(PATIENCE, changes.message())
        .await
        .expect("the watch neither continued nor ended")
        .unwrap()
    {
        last = Some(next.run.unwrap().summary.unwrap().status());
    }
    assert_eq!(last, Some(v1::RunStatus::Completed));
}

/// Clocks that the test sets.
#[derive(Default)]
struct ManualClocks {
    wall_ms: AtomicU64,
    mono_ms: AtomicU64,
}

impl Clock for ManualClocks {
    fn wall_ms(&self) -> u64 {
        self.wall_ms.load(Ordering::Relaxed)
    }

    fn mono_ms(&self) -> u64 {
        self.mono_ms.load(Ordering::Relaxed)
    }
}

#[test]
fn the_group_clock_ignores_jumps_of_the_leaders_wall_clock() {
    let machine = Arc::new(ManualClocks::default());
    machine.wall_ms.store(10 * HOUR_MS, Ordering::Relaxed);
    let clock = GroupClock::new(Arc::clone(&machine) as Arc<dyn Clock>);
    clock.start_leading(7, Timestamp(10 * HOUR_MS), None, levels::RELEASE_0_1_0);
    for wall_hours in [9, 11] {
        machine
            .wall_ms
            .store(wall_hours * HOUR_MS, Ordering::Relaxed);
        machine.mono_ms.fetch_add(500, Ordering::Relaxed);
        let expected = 10 * HOUR_MS + machine.mono_ms();
        let stamped = clock.stamp();
        assert_eq!((stamped.epoch, stamped.at_ms), (7, expected));
        assert_eq!(clock.now(), Some(Timestamp(expected)));
    }
}

/// Changes the row of a run on the disk of a stopped node, and differently on each node. The nodes notice it when the
/// row is written again.
fn damage(overrides: &Overrides, run: &str) {
    let setting = |key: &str| {
        let flag = overrides.flags.iter().find(|(name, _)| name == key);
        flag.unwrap().1.as_str()
    };
    let folder = Path::new(setting("node.data")).join("state");
    let db = rocksdb::DB::open(&rocksdb::Options::default(), folder).unwrap();
    let key = Key::Run(RunId::from_stored(run));
    let (group, generation) = (1_u32.to_be_bytes(), 0_u32.to_be_bytes());
    let stored_key = [&group[..], &generation[..], &keys::encode(&key)[..]].concat();
    let row = db.get(&stored_key).unwrap().expect("the run has no row");
    let Row::Run(run) = stored::decode(&key, &Bytes::from(row)).unwrap() else {
        panic!("{key:?} holds another kind of row");
    };
    let mut run = Arc::unwrap_or_clone(run);
    run.digest = Digest(setting("node.id").parse().unwrap());
    let row = stored::encode(&Row::Run(Arc::new(run)));
    db.put(&stored_key, row).unwrap();
    db.flush().unwrap();
}

/// Waits until the metrics of a node report that the replicas differ.
async fn wait_for_dispute(cluster: &Cluster, node: usize) {
    let admin = cluster.nodes[node].node().admin();
    let began = Instant::now();
    loop {
        let metrics = http_get(admin, "/metrics").await;
        let mut disputes = metrics
            .lines()
            .filter(|line| line.starts_with("holdfast_replica_digest_disputed{"));
        if disputes.any(|line| line.ends_with(" 1")) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "no dispute was reported");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_worker_gets_work_when_all_three_replicas_differ() {
    let mut cluster = Cluster::formed(1).await;
    let worker = cluster.worker(1).await;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let in_an_hour = v1::StartRequest {
        at_unix_ms: u64::try_from(now.as_millis()).unwrap() + HOUR_MS,
        ..start("order-1")
    };
    cluster.runs(0).start(in_an_hour).await.unwrap();
    for node in 0..3 {
        let reply = cluster.runs(node).get(get("order-1")).await;
        assert!(reply.is_ok(), "{reply:?}");
    }
    drop(worker);
    cluster
        .restart_all(|overrides| {
            damage(&overrides, "order-1");
            overrides
        })
        .await;
    let mut worker = cluster.worker(1).await;
    let leader = cluster.leader(1).await;
    // The signal makes each replica write its own version of the row.
    let mut runs = cluster.runs(leader);
    runs.signal(approve("order-1")).await.unwrap();
    wait_for_dispute(&cluster, leader).await;
    while !matches!(worker.next().await, None | Some(To::Moved(_))) {}
    // The cluster still accepts a new run, but no worker gets it.
    cluster.start("order-2").await;
    let began = Instant::now();
    while began.elapsed() < Duration::from_millis(1_500) {
        for node in 0..3 {
            let Ok(mut worker) = Worker::attach(cluster.channel(node), hello(1)).await else {
                continue;
            };
            let message = tokio::time::timeout(Duration::from_millis(500), worker.next()).await;
            assert!(
                matches!(message, Err(_) | Ok(None | Some(To::Moved(_)))),
                "{message:?}"
            );
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let reply = runs.get(get("order-2")).await.unwrap();
    let status = reply.into_inner().run.unwrap().summary.unwrap().status();
    assert_eq!(status, v1::RunStatus::Ready);
}
