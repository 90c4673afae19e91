//! Backups in S3-compatible storage, for which the tests start a server.

use std::{
    fs,
    path::Path,
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

use holdfast_node::{
    backup::{self, BackupLocation, Progress, S3Settings, Wanted},
    settings::Overrides,
};
use holdfast_proto::v1::{self, backups_client::BackupsClient};

use crate::{
    codes,
    harness::{Cluster, PATIENCE},
    http_client,
    s3::{KEY, ObjectLock, Quirks, S3},
};

const TO: &str = "s3://backups/orders";

/// How to reach this server, with the right key.
fn settings(s3: &S3) -> S3Settings {
    S3Settings {
        endpoint: Some(format!("http://{}", s3.address)),
        region: None,
        credentials: Some(s3.credentials()),
    }
}

async fn cluster_with(s3: &S3Settings) -> Cluster {
    let (endpoint, credentials) = (
        s3.endpoint.clone().unwrap(),
        s3.credentials.clone().unwrap(),
    );
    let set = |overrides: Overrides| {
        overrides
            .set("backup.endpoint", &endpoint)
            .set("backup.credentials", credentials.display())
    };
    Cluster::formed_with(1, set).await
}

async fn back_up(cluster: &Cluster, key: &str) -> Result<v1::CreateBackupReply, tonic::Status> {
    let mut client = BackupsClient::new(cluster.channel(0));
    let mut request = v1::CreateBackupRequest {
        to: TO.to_owned(),
        request_id: key.to_owned(),
        node: 0,
    };
    loop {
        let reply = client.create(request.clone()).await?.into_inner();
        if reply.done {
            return Ok(reply);
        }
        request.node = reply.node;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_in_s3_is_incremental_and_can_be_verified_and_restored() {
    let s3 = S3::start(Quirks::default());
    let settings = settings(&s3);
    let cluster = cluster_with(&settings).await;
    let _worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let first = back_up(&cluster, "first").await.unwrap();
    let second = back_up(&cluster, "second").await.unwrap();
    assert_eq!(first.node, second.node, "only it has the same files");
    assert!(second.new_bytes < first.new_bytes, "{first:?} {second:?}");
    let repeated = back_up(&cluster, "first").await.unwrap();
    assert_eq!(repeated, first, "a late repeat makes no other backup");

    let place: BackupLocation = TO.parse().unwrap();
    let repository = place.open(&settings).unwrap();
    let (backups, damaged) = backup::list(&repository).await.unwrap();
    assert!(damaged.is_empty(), "{damaged:?}");
    let ids: Vec<&str> = backups.iter().map(|backup| backup.id.as_str()).collect();
    assert!(ids.contains(&first.backup.as_str()) && ids.len() == 2);
    let folder = tempfile::tempdir().unwrap();
    let (wanted, progress) = (Wanted::default(), Progress::default());
    let verified = backup::verify(&repository, &wanted, folder.path(), &progress);
    assert!(verified.await.unwrap().rows > 0);
    let data = folder.path().join("data");
    let restored = backup::restore(&repository, &wanted, &data, &progress);
    assert_eq!(restored.await.unwrap().summary.open_runs, 1);
    assert!(data.join("state").is_dir());
}

/// The number of files in a folder and below it.
fn count_files(folder: &Path) -> usize {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    let counts = paths.map(|path| if path.is_dir() { count_files(&path) } else { 1 });
    counts.sum()
}

async fn wait_for_more_files(folder: &Path, count: usize) {
    let began = Instant::now();
    while count_files(folder) <= count {
        let path = folder.display();
        assert!(began.elapsed() < PATIENCE, "{path} still has {count} files");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_is_archived_while_old_backups_are_deleted() {
    let s3 = S3::start(Quirks::default());
    let cluster = cluster_with(&settings(&s3)).await;
    let mut admin = cluster.admin(0);
    back_up(&cluster, "old").await.unwrap();
    for (name, value) in [
        ("backup.keep", "1s"),
        ("backup.every", "1s"),
        ("backup.to", TO),
    ] {
        let request = v1::SetSettingRequest {
            name: name.to_owned(),
            value: value.to_owned(),
            request_id: name.to_owned(),
        };
        admin.set(request).await.unwrap();
    }
    let place = s3.bucket().join("orders");
    wait_for_more_files(&place.join("backups"), 1).await;
    s3.holds_deletions.store(true, Ordering::Relaxed);
    // The node may still archive entries from before the deletion, but only once.
    for _ in 0..2 {
        let archived = count_files(&place.join("log"));
        cluster.leader(1).await; // it has written another entry
        wait_for_more_files(&place.join("log"), archived).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_storage_that_does_not_answer_is_no_mistake_in_the_request_and_works_later() {
    let s3 = S3::start(Quirks::default());
    let cluster = cluster_with(&settings(&s3)).await;
    s3.is_down.store(true, Ordering::Relaxed);
    let failed = back_up(&cluster, "first").await.unwrap_err();
    assert_eq!(codes(&failed).1, "HF1006", "{failed:?}");
    let text = failed.message();
    assert!(text.contains("run the command again"), "{text}");
    s3.is_down.store(false, Ordering::Relaxed);
    back_up(&cluster, "second").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn without_credentials_nothing_is_sent_and_a_wrong_key_is_refused_with_what_to_check() {
    let s3 = S3::start(Quirks::default());
    fs::write(s3.credentials(), "aws_access_key_id = x\n").unwrap();
    let cluster = cluster_with(&settings(&s3)).await;
    let refused = back_up(&cluster, "first").await.unwrap_err();
    let text = refused.message();
    assert!(text.contains("aws_secret_access_key is missing"), "{text}");
    assert_eq!(s3.connections.load(Ordering::Relaxed), 0);
    // The node reads the file again for each backup.
    let wrong = format!("aws_access_key_id = {KEY}\naws_secret_access_key = wrong\n");
    fs::write(s3.credentials(), wrong).unwrap();
    let refused = back_up(&cluster, "second").await.unwrap_err();
    assert_eq!(codes(&refused).1, "HF1006", "{refused:?}");
    let text = refused.message();
    assert!(text.contains("the bucket and the key"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_made_in_a_locked_bucket_whose_folders_a_person_has_created() {
    let s3 = S3::start(Quirks {
        object_lock: ObjectLock::AnyChecksum,
        folders: &["orders/", "orders/backups/", "orders/files/"],
        ..Quirks::default()
    });
    let cluster = cluster_with(&settings(&s3)).await;
    let made = back_up(&cluster, "first").await.unwrap();
    let place: BackupLocation = TO.parse().unwrap();
    let repository = place.open(&settings(&s3)).unwrap();
    let (backups, damaged) = backup::list(&repository).await.unwrap();
    assert!(damaged.is_empty(), "{damaged:?}");
    let ids: Vec<&str> = backups.iter().map(|backup| backup.id.as_str()).collect();
    assert_eq!(ids, [made.backup]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backups_in_the_place_of_the_cluster_are_listed_over_http() {
    let s3 = S3::start(Quirks::default());
    let cluster = cluster_with(&settings(&s3)).await;
    let url = format!("http://{}/api/v1/backups", cluster.nodes[0].node().api());
    let list = async || -> serde_json::Value {
        let response = http_client().get(&url).send().await.unwrap();
        response.error_for_status().unwrap().json().await.unwrap()
    };
    back_up(&cluster, "first").await.unwrap();
    assert!(list().await["place"].is_null());
    let request = v1::SetSettingRequest {
        name: "backup.to".to_owned(),
        value: TO.to_owned(),
        request_id: "to".to_owned(),
    };
    cluster.admin(0).set(request).await.unwrap();
    let listed = list().await;
    assert_eq!(listed["place"], TO);
    assert_eq!(listed["backups"][0]["cluster"], "test", "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_is_held_for_an_archive_that_cannot_be_opened() {
    let s3 = S3::start(Quirks::default());
    let set = |overrides: Overrides| {
        overrides
            .set("backup.endpoint", format!("http://{}", s3.address))
            .set("backup.credentials", s3.credentials().display())
            .set("raft.keep_age", "3s")
    };
    let cluster = Cluster::formed_with(1, set).await;
    let mut admin = cluster.admin(0);
    let request = v1::SetSettingRequest {
        name: "backup.to".to_owned(),
        value: TO.to_owned(),
        request_id: "to".to_owned(),
    };
    admin.set(request).await.unwrap();
    s3.is_down.store(true, Ordering::Relaxed);
    let _worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let began = Instant::now();
    loop {
        let status = admin.status(v1::ClusterStatusRequest::default()).await;
        let nodes = status.unwrap().into_inner().nodes;
        let mut held = nodes.iter().filter_map(|node| node.held_log);
        if held.any(|held| held.archive_bytes > 0) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{nodes:?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
