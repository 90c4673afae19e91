//! Tests of the record of changes: which API key has made them, and from which address.

use std::time::{Duration, Instant};

use holdfast_proto::{
    api_key::ApiKey,
    v1::{
        self, audit_client::AuditClient, backups_client::BackupsClient, keys_client::KeysClient,
        workers_client::WorkersClient,
    },
};
use tonic::Code;

use super::{create, key, new_key, protect_with_grace, with_key};
use crate::harness::{Cluster, PATIENCE, get, start};

#[tokio::test(flavor = "multi_thread")]
async fn a_change_through_any_node_is_recorded_with_its_key_and_address() {
    let cluster = Cluster::formed(1).await;
    let admin = protect_with_grace(&cluster).await;
    let _worker = cluster.worker(1).await;
    drain_worker(&cluster, &admin).await;
    for node in 0..3 {
        let run = format!("order-{node}");
        let mut runs = cluster.runs(node);
        let started = runs.start(with_key(Some(&admin), start(&run))).await;
        started.unwrap();
        let pause = v1::ChangeRequest {
            run_id: run.clone(),
            reason: "no stock".into(),
            request_id: "r1".into(),
            as_new: false,
            same_as: 0,
        };
        runs.pause(with_key(Some(&admin), pause)).await.unwrap();
        let run = runs.get(with_key(Some(&admin), get(&run))).await;
        let changes = run.unwrap().into_inner().run.unwrap().changes;
        let actions: Vec<&str> = changes.iter().map(|change| &change.action[..]).collect();
        assert_eq!(actions, ["start", "pause"]);
    }
    back_up(&cluster, &admin).await;
    let to = cluster.follower().await;
    let transfer = v1::TransferLeaderRequest {
        partition: 0,
        to: cluster.nodes[to].node().node_id(),
        request_id: String::new(),
    };
    let mut any = cluster.admin(to);
    let transferred = any.transfer_leader(with_key(Some(&admin), transfer));
    transferred.await.unwrap();

    let leader = cluster.leader(1).await;
    let request = with_key(Some(&admin), v1::ListAuditRequest::default());
    let listed = AuditClient::new(cluster.channel(leader))
        .list(request)
        .await;
    let records = listed.unwrap().into_inner().records;
    let expected = [
        ("change-cluster", "is to hand over to node"),
        ("create-backup", "/backups"),
        ("pause", "no stock"),
        ("pause", "no stock"),
        ("pause", "no stock"),
        ("change-cluster", "worker worker-a is to drain"),
    ];
    assert_eq!(records.len(), expected.len(), "{records:?}");
    for (record, (action, detail)) in records.iter().zip(expected) {
        assert_eq!((&record.by[..], &record.action[..]), ("ada", action));
        assert!(record.detail.contains(detail), "{record:?}");
        assert!(record.from.starts_with("127.0.0.1:"), "{record:?}");
    }
}

/// Drains the worker as soon as the leader knows that it is connected.
async fn drain_worker(cluster: &Cluster, admin: &ApiKey) {
    let began = Instant::now();
    let drain = v1::DrainWorkerRequest {
        worker: "worker-a".into(),
        ..v1::DrainWorkerRequest::default()
    };
    let mut workers = WorkersClient::new(cluster.channel(0));
    while let Err(refused) = workers.drain(with_key(Some(admin), drain.clone())).await {
        let is_early = refused.code() == Code::NotFound && began.elapsed() < PATIENCE;
        assert!(is_early, "{refused:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn back_up(cluster: &Cluster, admin: &ApiKey) {
    let folder = tempfile::tempdir().unwrap();
    let mut backups = BackupsClient::new(cluster.channel(0));
    let mut request = v1::CreateBackupRequest {
        to: folder.path().join("backups").display().to_string(),
        request_id: "b1".into(),
        node: 0,
    };
    loop {
        let made = backups.create(with_key(Some(admin), request.clone())).await;
        let made = made.unwrap().into_inner();
        if made.done {
            return;
        }
        request.node = made.node;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_key_that_creates_another_one_is_recorded_even_right_after_the_first() {
    let cluster = Cluster::formed(1).await;
    let follower = cluster.follower().await;
    let admin = key(1);
    create(&cluster, None, new_key("ada", &admin, v1::Role::Admin)).await;
    let mut keys = KeysClient::new(cluster.channel(follower));
    let new = new_key("eve", &key(2), v1::Role::Viewer);
    keys.create(with_key(Some(&admin), new)).await.unwrap();
    let request = with_key(Some(&admin), v1::ListKeysRequest {});
    let listed = keys.list(request).await.unwrap().into_inner().keys;
    let eve = listed.iter().find(|key| key.name == "eve").unwrap();
    assert_eq!(eve.created_by, "ada");
}
