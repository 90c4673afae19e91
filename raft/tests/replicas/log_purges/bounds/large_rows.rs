//! Tests of how deleted and replaced rows leave the blob files of the state.

use std::{path::PathBuf, time::Duration};

use holdfast_raft::{DiskUsage, Freshness};

use super::{
    EVERY, LOW_DISK, MIB, Row, bytes_in, form_single_node, keeping, places_of, restart, store,
    store_as,
};
use crate::support::{
    Command, TIMEOUT,
    cluster::{Cluster, Node},
    files, new_id, wait_until,
};

/// Only their names, because a restart moves the folder.
fn blob_files(node: &Node) -> Vec<PathBuf> {
    let paths = files(&node.folder().join("state")).into_keys();
    paths
        .filter(|path| path.extension().is_some_and(|end| end == "blob"))
        .map(|path| path.file_name().unwrap().into())
        .collect()
}

fn is_in_blob_file(node: &Node, row: &Row) -> bool {
    places_of(node, row)
        .iter()
        .any(|place| place == "state.blob")
}

async fn flush(cluster: &Cluster) {
    cluster.node(1).replica(1).snapshot(TIMEOUT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_row_leaves_the_blob_file_of_a_long_run_although_the_node_is_killed_often() {
    let mut cluster = form_single_node(1, keeping(100 * MIB)).await;
    let kept = store(&cluster, 1, 40_000).await;
    let deleted = store(&cluster, 1, 40_000).await;
    flush(&cluster).await;
    store(&cluster, 1, 40_000).await;
    cluster.propose(1, &Command::Remove(deleted.id)).await;
    flush(&cluster).await;
    let [shared, newer] = blob_files(cluster.node(1)).try_into().unwrap();

    for _ in 0..20 {
        restart(&mut cluster, |retention| {
            retention.compact_after = Duration::from_secs(2);
        })
        .await;
        tokio::time::sleep(Duration::from_millis(700)).await;
        if !blob_files(cluster.node(1)).contains(&shared) {
            break;
        }
    }
    assert!(!is_in_blob_file(cluster.node(1), &deleted));
    assert!(is_in_blob_file(cluster.node(1), &kept));
    let left = blob_files(cluster.node(1));
    assert!(left.contains(&newer), "it has no garbage");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_row_that_is_often_replaced_does_not_fill_the_disk() {
    let cluster = form_single_node(1, keeping(100 * MIB)).await;
    let entity = new_id();
    for _ in 0..24 {
        store_as(&cluster, 1, entity, MIB / 4).await;
        store(&cluster, 1, 33_000).await; // so no file is garbage as a whole
        flush(&cluster).await;
    }
    // 1 MiB is live, 1 MiB of garbage may stay, and so may the last 7 versions, whose tables are not merged yet.
    let node = cluster.node(1);
    wait_until("the state shrinks", || bytes_in(node, "state") < 5 * MIB).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_without_room_for_all_large_rows_is_freed_in_parts_after_a_backup() {
    let cluster = form_single_node(1, keeping(100 * MIB)).await;
    let mut deleted = Vec::new();
    for _ in 0..3 {
        for _ in 0..2 {
            store(&cluster, 1, MIB / 2).await;
            deleted.push(store(&cluster, 1, 5 * MIB / 8).await);
        }
        flush(&cluster).await;
    }
    let node = cluster.node(1);
    let checkpoint = node.groups().checkpoint().await.unwrap();
    for row in deleted {
        cluster.propose(1, &Command::Remove(row.id)).await;
    }
    flush(&cluster).await;
    let before = blob_files(node);
    node.groups().report_disk_usage(DiskUsage {
        free_bytes: 2 * MIB,
        ..LOW_DISK
    });
    tokio::time::sleep(EVERY * 4).await;
    let has_new_file = blob_files(node).iter().any(|file| !before.contains(file));
    assert!(!has_new_file, "a copy would only take space");

    drop(checkpoint);
    wait_until("the state shrinks", || bytes_in(node, "state") < 4 * MIB).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_has_the_blob_files_and_finds_a_flipped_bit_in_them() {
    let cluster = form_single_node(1, keeping(100 * MIB)).await;
    store(&cluster, 1, 40_000).await;
    flush(&cluster).await;
    let checkpoint = cluster.node(1).groups().checkpoint().await.unwrap();
    checkpoint.verify_tables().unwrap();

    let [name] = blob_files(cluster.node(1)).try_into().unwrap();
    let mut listed = checkpoint.files().iter();
    let linked = listed.find(|file| file.path.ends_with(&name)).unwrap();
    let mut bytes = std::fs::read(&linked.path).unwrap();
    bytes[20_000] ^= 1;
    std::fs::write(&linked.path, bytes).unwrap();
    let error = checkpoint.verify_tables().unwrap_err().to_string();
    assert!(error.contains("cluster replace"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_that_finds_a_flipped_bit_stops_its_replica() {
    let cluster = form_single_node(1, keeping(100 * MIB)).await;
    store(&cluster, 1, 40_000).await;
    flush(&cluster).await;
    let node = cluster.node(1);
    let [name] = blob_files(node).try_into().unwrap();
    let file = node.folder().join("state").join(name);
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[20_000] ^= 1;
    std::fs::write(&file, bytes).unwrap();

    let replica = node.replica(1);
    let read = replica.read(Freshness::Stale, |rows| rows.scan(b"", b"\xff", 100));
    assert!(read.await.unwrap().0.is_err());
    wait_until("the replica stops", || replica.status().running.is_err()).await;
    let reason = replica.status().running.unwrap_err();
    assert!(reason.contains("cluster replace"), "{reason}");
}
