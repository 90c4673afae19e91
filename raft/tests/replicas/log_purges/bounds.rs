//! Tests of the bounds of the log by size and age, and of the files that deleted data leaves.

mod large_rows;

use std::{
    fs,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use holdfast_raft::{DiskUsage, GroupId, HeldLog, LogRetention, NodeId, Profile};
use uuid::Uuid;

use crate::support::{
    Command, TIMEOUT,
    cluster::{Cluster, Node, NodeOptions, hold_syncs},
    counters, files, new_id, wait_until,
};

const MIB: u64 = 1 << 20;
const EVERY: Duration = Duration::from_millis(50);
const LOW_DISK: DiskUsage = DiskUsage {
    free_bytes: 8 * MIB,
    total_bytes: 1_000 * MIB,
    is_low: true,
};

fn keeping(bytes: u64) -> NodeOptions {
    NodeOptions {
        log_retention: LogRetention {
            bytes,
            every: EVERY,
            ..LogRetention::default()
        },
        ..NodeOptions::default()
    }
}

async fn form_single_node(partitions: u32, mut options: NodeOptions) -> Cluster {
    options.profile = Profile::Lan;
    Cluster::form_of(1, partitions, options).await
}

/// A row that cannot be compressed.
struct Row {
    id: u64,
    index: u64,
    /// Some of its bytes.
    marker: Vec<u8>,
}

async fn store(cluster: &Cluster, group: u32, bytes: u64) -> Row {
    store_as(cluster, group, new_id(), bytes).await
}

async fn store_as(cluster: &Cluster, group: u32, id: u64, bytes: u64) -> Row {
    // Compression looks back for only 64 KiB.
    let uuids = (0..bytes.min(128 << 10) / 16).map(|_| Uuid::new_v4());
    let random: Vec<u8> = uuids.flat_map(Uuid::into_bytes).collect();
    let value = random.repeat(usize::try_from(bytes).unwrap() / random.len());
    let marker = value[100..116].to_vec();
    let position = cluster.propose(group, &Command::Store { id, value }).await;
    let index = position.index;
    Row { id, index, marker }
}

async fn store_mebibytes(cluster: &Cluster, count: u64) -> Vec<Row> {
    let mut rows = Vec::new();
    for _ in 0..2 * count {
        rows.push(store(cluster, 1, MIB / 2).await);
    }
    rows
}

fn bytes_in(node: &Node, database: &str) -> u64 {
    files(&node.folder().join(database)).values().sum()
}

/// The kinds of files that contain the row, such as `log.blob`.
fn places_of(node: &Node, row: &Row) -> Vec<String> {
    let paths = files(node.folder()).into_keys();
    let with_row = paths.filter(|path| {
        // The content of a file that has just been deleted may be in a new one.
        fs::read(path).map_or(true, |bytes| {
            bytes.windows(16).any(|part| part == row.marker)
        })
    });
    let places = with_row.map(|path| {
        let database = path.parent().unwrap().file_name().unwrap();
        format!(
            "{}.{}",
            database.display(),
            path.extension().unwrap_or_default().display()
        )
    });
    places.collect()
}

/// A start moves the write-ahead log to tables and blob files.
async fn restart(cluster: &mut Cluster, change: impl FnOnce(&mut LogRetention)) {
    let node = cluster.node_mut(1);
    node.kill().await;
    change(&mut node.options.log_retention);
    node.start().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_node_shrinks_the_log_of_an_earlier_process_although_partitions_share_its_files() {
    let mut cluster = form_single_node(2, keeping(100 * MIB)).await;
    store(&cluster, 2, 40_000).await;
    let rows = store_mebibytes(&cluster, 10).await;
    let [log, _] = cluster.node(1).groups().db_stats();
    assert!(log.file_bytes >= 10 * MIB, "{log:?}");

    restart(&mut cluster, |retention| retention.bytes = 4 * MIB).await;
    let node = cluster.node(1);
    wait_until("the files shrink", || bytes_in(node, "log") < 2 * MIB).await;
    assert_eq!(
        node.status(1).purged,
        Some(rows[16].index),
        "three rows fit"
    );
    assert_eq!(node.status(2).purged, None);
    let kept = node.groups().applied_entries(GroupId(2), 1, usize::MAX);
    kept.await.expect("the entry has moved to another file");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nearly_full_disk_gets_back_the_space_of_the_log_and_after_a_backup_that_of_deleted_rows()
{
    // On a slow machine, regular checks would flush between the rows, and so change which files get merged.
    let mut options = keeping(100 * MIB);
    options.log_retention.every = Duration::from_hours(1);
    let mut cluster = form_single_node(1, options).await;
    let node = cluster.node(1);
    let rows = store_mebibytes(&cluster, 10).await;
    node.replica(1).snapshot(TIMEOUT).await;
    for row in rows {
        cluster.propose(1, &Command::Remove(row.id)).await;
        store(&cluster, 1, 200).await; // RocksDB itself compacts a table that has only deletions
    }
    node.replica(1).snapshot(TIMEOUT).await;
    restart(&mut cluster, |retention| retention.every = EVERY).await;
    let node = cluster.node(1);
    assert!(bytes_in(node, "log").min(bytes_in(node, "state")) > 9 * MIB);

    let checkpoint = node.groups().checkpoint().await.unwrap();
    node.groups().report_disk_usage(LOW_DISK);
    wait_until("the log shrinks", || bytes_in(node, "log") < 5 * MIB).await;
    tokio::time::sleep(EVERY * 4).await;
    assert!(
        bytes_in(node, "state") > 9 * MIB,
        "a compaction would only take space"
    );
    drop(checkpoint);
    wait_until("the state shrinks", || bytes_in(node, "state") < MIB).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_rows_leave_all_files_of_an_idle_node() {
    let mut cluster = form_single_node(2, keeping(100 * MIB)).await;
    let kept = store(&cluster, 2, 40_000).await;
    let large = store(&cluster, 1, 40_000).await;
    let small = store(&cluster, 1, 500).await;
    cluster.node(1).replica(1).snapshot(TIMEOUT).await;
    restart(&mut cluster, |_| {}).await;
    assert_eq!(
        places_of(cluster.node(1), &large),
        ["log.blob", "state.blob"]
    );
    assert_eq!(places_of(cluster.node(1), &small), ["log.sst", "state.sst"]);

    restart(&mut cluster, |retention| {
        retention.age = Duration::from_secs(1);
        retention.compact_after = Duration::from_secs(1);
    })
    .await;
    let node = cluster.node(1);
    node.groups().keep_log_after(GroupId(2), Some(0)); // so the blob file stays in use
    let newest = store(&cluster, 1, 500).await;
    assert!(!places_of(node, &newest).is_empty());
    let deleted = [large, small, newest];
    for row in &deleted {
        cluster.propose(1, &Command::Remove(row.id)).await;
    }
    for row in &deleted {
        wait_until("no file has the row", || places_of(node, row).is_empty()).await;
    }
    assert!(!places_of(node, &kept).is_empty());

    // From now on the state has several levels, like a large one.
    let later = store(&cluster, 1, 500).await;
    node.replica(1).snapshot(TIMEOUT).await;
    cluster.propose(1, &Command::Remove(later.id)).await;
    wait_until("no file has it", || places_of(node, &later).is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_row_leaves_all_files_of_a_node_that_only_serves_reads() {
    let mut options = keeping(100 * MIB);
    options.log_retention.age = Duration::from_secs(1);
    let cluster = form_single_node(1, options).await;
    let node = cluster.node(1);
    let row = store(&cluster, 1, 500).await;
    node.replica(1).snapshot(TIMEOUT).await;
    cluster.propose(1, &Command::Remove(row.id)).await;
    node.replica(1).snapshot(TIMEOUT).await;

    // The readers end with the test, also if it fails.
    let test = Arc::new(());
    for _ in 0..4 {
        let (test, replica) = (Arc::downgrade(&test), node.replica(1));
        thread::spawn(move || {
            while test.strong_count() > 0 {
                replica.look(|rows| rows.get(b"missing")).unwrap();
            }
        });
    }
    wait_until("no file has the row", || places_of(node, &row).is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_grow_old_although_the_node_is_killed_again_and_again() {
    let mut options = keeping(100 * MIB);
    options.log_retention.age = Duration::from_secs(2);
    let mut cluster = form_single_node(1, options).await;
    let row = store(&cluster, 1, 500).await;
    for _ in 0..20 {
        tokio::time::sleep(Duration::from_millis(700)).await;
        if cluster.node(1).status(1).purged >= Some(row.index) {
            return;
        }
        restart(&mut cluster, |_| {}).await;
    }
    panic!("the entry was never purged");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_holds_the_log_on_a_nearly_full_disk_and_the_node_says_so() {
    let cluster = form_single_node(1, keeping(100 * MIB)).await;
    let (node, archived) = (cluster.node(1), store(&cluster, 1, 500).await.index);
    let groups = node.groups();
    groups.keep_log_after(GroupId(1), Some(archived));
    store_mebibytes(&cluster, 6).await;
    assert_eq!(
        groups.held_log(),
        HeldLog::default(),
        "the log is within its bounds"
    );

    groups.report_disk_usage(LOW_DISK);
    wait_until("the log is purged", || node.status(1).purged.is_some()).await;
    assert_eq!(node.status(1).purged, Some(archived));
    assert_eq!(groups.held_log().archive_bytes / MIB, 6);

    groups.keep_log_after(GroupId(1), None);
    wait_until("more is purged", || node.status(1).purged > Some(archived)).await;
    assert_eq!(groups.held_log(), HeldLog::default());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_was_away_briefly_needs_no_snapshot_even_if_disks_are_nearly_full() {
    counters::start_recording();
    let mut cluster = Cluster::form_with(1, keeping(100 * MIB)).await;
    store_mebibytes(&cluster, 4).await;
    cluster.wait_agreed(1).await;
    let away = cluster.follower(1).await;
    cluster.node_mut(away).kill().await;
    store_mebibytes(&cluster, 2).await;
    for node in cluster.nodes.iter().filter(|node| node.is_running()) {
        node.groups().report_disk_usage(LOW_DISK);
        wait_until("the log is purged", || node.status(1).purged.is_some()).await;
    }
    cluster.node_mut(away).start().await;
    cluster.wait_agreed(1).await;
    assert_eq!(
        counters::count("holdfast_raft_snapshots_installed_total"),
        0
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_receiver_of_a_snapshot_holds_the_log_without_a_gap_and_the_leader_says_so() {
    counters::start_recording();
    let mut cluster = Cluster::form_with(1, keeping(MIB)).await;
    let away = cluster.follower(1).await;
    cluster.node_mut(away).kill().await;
    let rows = store_mebibytes(&cluster, 6).await;
    let leader = cluster.leader(1).await;
    let is_purged = || cluster.node(leader).status(1).purged > Some(rows[0].index);
    wait_until("the log is purged", is_purged).await;
    cluster.node(leader).groups().limit_snapshots(500_000);
    cluster.node_mut(away).start().await;
    let leader = cluster.node(leader);
    let is_sending = || counters::count("holdfast_raft_snapshot_sent_bytes_total") > 0;
    wait_until("the transfer has begun", is_sending).await;

    let next = store_mebibytes(&cluster, 2).await[0].index;
    assert!(leader.groups().held_log().snapshot_bytes >= 2 * MIB);
    leader.groups().limit_snapshots(100 * MIB);
    // This loop never sleeps, because a gap at the end of the transfer could be very short.
    let began = Instant::now();
    loop {
        let held = leader.groups().held_log();
        if leader.status(1).replication[&NodeId(away)] >= Some(next) {
            break;
        }
        assert_ne!(held, HeldLog::default());
        assert!(began.elapsed() < TIMEOUT, "the follower never caught up");
    }
    cluster.wait_agreed(1).await;
    assert_eq!(leader.groups().held_log().snapshot_bytes, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_follower_holds_only_the_entries_that_it_lacks_and_the_leader_says_so() {
    let mut options = keeping(MIB);
    options.reserves_log = true; // so the first purge finds the follower far behind
    options.profile = Profile::Custom {
        heartbeat_ms: 100,
        election_min_ms: 2_000,
        election_max_ms: 5_000, // after this time, a node whose disk hangs stops responding
    };
    let cluster = Cluster::form_with(1, options).await;
    let stored = store(&cluster, 1, 500).await.index;
    let slow = cluster.node(cluster.follower(1).await);
    let leader = cluster.node(cluster.leader(1).await);
    let is_replicated = || {
        leader
            .status(1)
            .replication
            .values()
            .all(|last| *last >= Some(stored))
    };
    wait_until("all nodes have the entry", is_replicated).await;
    let held = hold_syncs(slow.folder());
    let rows = store_mebibytes(&cluster, 2).await;
    leader.groups().reserve_log_after(None);
    wait_until("the log is purged", || leader.status(1).purged.is_some()).await;
    assert!(leader.status(1).purged < Some(rows[0].index));
    assert_eq!(leader.groups().held_log().follower_bytes / MIB, 2);

    drop(held);
    wait_until("more is purged", || {
        leader.status(1).purged > Some(rows[0].index)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_is_reserved_from_the_start_until_an_archive_says_what_it_needs() {
    let mut options = keeping(MIB);
    options.reserves_log = true;
    let cluster = form_single_node(1, options).await;
    let (node, rows) = (cluster.node(1), store_mebibytes(&cluster, 3).await);
    let groups = node.groups();
    groups.maintain_log(&node.replica(1)).await;
    let is_purged_up_to = |row: &Row| node.status(1).purged == Some(row.index);

    groups.reserve_log_after(Some([(GroupId(1), rows[0].index)].into()));
    wait_until("only the reserve is left", || is_purged_up_to(&rows[0])).await;
    groups.keep_log_after(GroupId(1), Some(rows[2].index));
    wait_until("the archive decides", || is_purged_up_to(&rows[2])).await;
}
