//! Tests of new clusters that begin with the state of an old one.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use holdfast_raft::state::{Checkpoint, DetachedState};
use holdfast_raft::{
    AppliedEntries, FormError, Formed, Freshness, GroupId, Reservation, Restored, StoredEntry,
};

use crate::support::cluster::{Cluster, Node, NodeOptions, RunningNodes};
use crate::support::{Register, add, count, new_id, to_apply};

const GROUP: GroupId = GroupId(1);
const SKIPPED_INDEXES: u64 = 1 << 33;

/// Does in a folder what `holdfast restore` does, without commands of the state machine.
async fn restore(
    folder: &Path,
    checkpoint: &Checkpoint,
    later: &[StoredEntry],
    old: &Reservation,
) -> Restored {
    let state = folder.join("state");
    std::fs::create_dir(&state).unwrap();
    for file in checkpoint.files() {
        std::fs::copy(&file.path, state.join(&file.name)).unwrap();
    }
    let detached = DetachedState::open(folder).unwrap();
    let group = detached.open_group(GROUP, Register::default()).unwrap();
    let later = later.iter().cloned().map(to_apply).collect();
    group.apply(later).await.unwrap();
    group.close();
    drop(group);
    let restored = Restored {
        backup: "b".into(),
        cluster_id: old.cluster_id.clone(),
        namespace: old.namespace,
        partitions: old.partitions,
        groups: BTreeMap::new(),
        summary: Bytes::new(),
    };
    detached.detach(restored).unwrap()
}

async fn init_restored(cluster: &Cluster, node: u64) -> Result<Formed, FormError> {
    let members = cluster.nodes.iter().map(Node::init_member).collect();
    let groups = cluster.node(node).groups();
    groups.init_restored(None, members, SKIPPED_INDEXES).await
}

/// Entries of the first group after `index`.
async fn entries_after(cluster: &Cluster, index: u64) -> Vec<StoredEntry> {
    cluster.wait_agreed(1).await;
    let groups = cluster.node(1).groups();
    let read = groups.applied_entries(GROUP, index + 1, usize::MAX);
    match read.await.unwrap() {
        AppliedEntries::Read(entries) => entries,
        AppliedEntries::Purged { first } => panic!("the log begins with {first}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_started_before_its_restore_is_refused_and_says_what_to_do() {
    let mut new = Cluster {
        nodes: Vec::new(),
        running: RunningNodes::default(),
    };
    let mut node = Node::new(1, NodeOptions::default(), &new.running).await;
    node.start().await;
    new.nodes.push(node);
    let refused = init_restored(&new, 1).await.unwrap_err().to_string();
    assert!(refused.contains("no data of a backup"), "{refused}");
    assert!(refused.contains("holdfast restore"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_a_checkpoint_and_the_entries_after_it_form_a_new_cluster_that_goes_on() {
    let old = Cluster::form(1).await;
    for _ in 0..30 {
        old.propose(1, &add(new_id())).await;
    }
    old.wait_agreed(1).await;
    let checkpoint = old.node(1).groups().checkpoint().await.unwrap();
    let (index, _) = checkpoint.position(GROUP).unwrap();
    for _ in 0..10 {
        old.propose(1, &add(new_id())).await;
    }
    let later = entries_after(&old, index).await;
    assert!(!later.is_empty());
    let reservation = old.node(1).groups().reservation().unwrap();

    let mut new = Cluster {
        nodes: Vec::new(),
        running: RunningNodes::default(),
    };
    for id in 4..=6 {
        let mut node = Node::new(id, NodeOptions::default(), &new.running).await;
        // The last node gets less at first.
        let later = if id == 6 { &later[..1] } else { &later[..] };
        restore(node.folder(), &checkpoint, later, &reservation).await;
        node.start().await;
        new.nodes.push(node);
    }
    let members = new.nodes.iter().map(Node::init_member).collect();
    let refused = new.nodes[0].groups().init("test", 1, members).await;
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("--from-restore"), "{refused}");
    let refused = init_restored(&new, 4).await.unwrap_err().to_string();
    assert!(refused.contains("restore all nodes"), "{refused}");

    let last = new.node_mut(6);
    last.stop().await;
    last.wipe_disk();
    restore(last.folder(), &checkpoint, &later, &reservation).await;
    last.start().await;
    let formed = init_restored(&new, 4).await.unwrap().reservation;
    assert_ne!(formed.genesis, reservation.genesis);
    assert_eq!(formed.namespace, reservation.namespace);
    assert!(init_restored(&new, 4).await.unwrap().already);

    new.propose(1, &add(new_id())).await;
    new.node_mut(4).stop().await;
    new.propose(1, &add(new_id())).await;
    new.node_mut(4).start().await;
    let (last, _) = new.wait_agreed(1).await;
    let skipped = last - index;
    assert!(
        (SKIPPED_INDEXES..SKIPPED_INDEXES + 1_000).contains(&skipped),
        "{skipped}"
    );
    for node in &new.nodes {
        let read = node.replica(1).read(Freshness::Stale, count).await;
        assert_eq!(read.unwrap().0, 42, "node {}", node.id);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_init_that_reaches_two_restored_nodes_at_once_succeeds_at_both() {
    let old = Cluster::form(1).await;
    old.propose(1, &add(new_id())).await;
    old.wait_agreed(1).await;
    let checkpoint = old.node(1).groups().checkpoint().await.unwrap();
    let reservation = old.node(1).groups().reservation().unwrap();
    let mut new = Cluster {
        nodes: Vec::new(),
        running: RunningNodes::default(),
    };
    for id in 4..=6 {
        let mut node = Node::new(id, NodeOptions::default(), &new.running).await;
        restore(node.folder(), &checkpoint, &[], &reservation).await;
        node.start().await;
        new.nodes.push(node);
    }

    let (first, second) = tokio::join!(init_restored(&new, 5), init_restored(&new, 6));
    assert_eq!(first.unwrap().reservation, second.unwrap().reservation);
    new.propose(1, &add(new_id())).await;
    new.wait_agreed(1).await;
    for node in &new.nodes {
        let read = node.replica(1).read(Freshness::Stale, count).await;
        assert_eq!(read.unwrap().0, 2);
    }
}
