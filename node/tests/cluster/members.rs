//! Tests of changes of the members and of their addresses.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use holdfast_node::settings::Overrides;
use holdfast_proto::v1;
use tonic::Code;

use crate::{
    codes,
    harness::{Cluster, PATIENCE, get, http_get},
};

/// Waits until a node is not ready for a reason that contains `text`.
pub async fn wait_until_not_ready(admin: SocketAddr, text: &str) {
    let began = Instant::now();
    loop {
        let ready = http_get(admin, "/readyz?verbose").await;
        if ready.contains("503") && ready.contains(text) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{ready}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn known_nodes(cluster: &Cluster, node: usize) -> Vec<v1::NodeInfo> {
    let topology = cluster.admin(node).topology(v1::TopologyRequest {}).await;
    topology.unwrap().into_inner().nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_replaced_in_one_step_and_the_cluster_goes_on() {
    let mut cluster = Cluster::formed(1).await;
    let _worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let leader = cluster.leader(1).await;
    let old = cluster.follower().await;
    let old_id = cluster.nodes[old].node().node_id();
    cluster.nodes[old].kill();
    let new = cluster.add_node(4).await;
    let replace = v1::ReplaceNodeRequest {
        old: old_id,
        peer: cluster.nodes[new].node().peer().to_string(),
        request_id: "replace-1".into(),
        ..v1::ReplaceNodeRequest::default()
    };
    for attempt in ["the request", "its repetition"] {
        let reply = cluster.admin(leader).replace(replace.clone()).await;
        assert_eq!(reply.unwrap().into_inner().node, 4, "{attempt}");
    }
    let request = v1::ClusterStatusRequest::default();
    let status = cluster.admin(leader).status(request).await.unwrap();
    let nodes = status.get_ref().nodes.iter();
    let voters: Vec<u64> = nodes
        .filter(|node| node.voter)
        .map(|node| node.node)
        .collect();
    assert!(
        voters.contains(&4) && !voters.contains(&old_id),
        "{voters:?}"
    );
    cluster.runs(new).get(get("order-1")).await.unwrap();
    late_repeats_have_no_effect(&cluster, replace).await;
}

/// Repeats a replacement and a transfer of the leadership after the cluster has changed again.
async fn late_repeats_have_no_effect(cluster: &Cluster, replace: v1::ReplaceNodeRequest) {
    let (first, second) = (cluster.leader(1).await, cluster.follower().await);
    let mut admin = cluster.admin(second);
    admin.replace(replace.clone()).await.unwrap();
    for (to, key, leader) in [
        (second, "away", second),
        (first, "back", first),
        (second, "away", first),
    ] {
        let to = cluster.nodes[to].node().node_id();
        let transfer = v1::TransferLeaderRequest {
            partition: 1,
            to,
            request_id: key.into(),
        };
        let done = admin.transfer_leader(transfer).await.unwrap();
        let expected = format!("node {to} is now leader");
        assert_eq!(done.into_inner().done, expected);
        assert_eq!(cluster.leader(1).await, leader, "{key}");
    }
    let remove = v1::RemoveNodeRequest {
        node: 4,
        ..v1::RemoveNodeRequest::default()
    };
    admin.remove(remove).await.unwrap();
    let repeated = admin.replace(replace).await.unwrap();
    assert_eq!(repeated.into_inner().node, 4);
    let nodes = known_nodes(cluster, first).await;
    assert!(nodes.iter().all(|node| node.node != 4), "{nodes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_does_not_report_that_a_node_that_is_down_lacks_the_whole_log() {
    let mut cluster = Cluster::formed(1).await;
    let (first, down) = (cluster.leader(1).await, cluster.follower().await);
    let second = 3 - first - down;
    let [to, down_id] = [second, down].map(|node| cluster.nodes[node].node().node_id());
    cluster.nodes[down].stop().await;
    let transfer = v1::TransferLeaderRequest {
        partition: 1,
        to,
        ..v1::TransferLeaderRequest::default()
    };
    cluster
        .admin(first)
        .transfer_leader(transfer)
        .await
        .unwrap();
    let mut admin = cluster.admin(cluster.leader(1).await);
    let status = admin.status(v1::ClusterStatusRequest::default()).await;
    let group = status.unwrap().into_inner().groups.remove(0);
    let mut replicas = group.replicas.iter();
    let replica = replicas.find(|replica| replica.node == down_id).unwrap();
    assert!(replica.lag < group.last_log, "{group:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_removed_while_it_was_down_is_never_ready() {
    let mut cluster = Cluster::formed(1).await;
    let leader = cluster.leader(1).await;
    let removed = cluster.follower().await;
    let request = v1::RemoveNodeRequest {
        node: cluster.nodes[removed].node().node_id(),
        ..v1::RemoveNodeRequest::default()
    };
    cluster.nodes[removed].stop().await;
    cluster.admin(leader).remove(request).await.unwrap();
    cluster.start_again(removed).await;
    let admin = cluster.nodes[removed].node().admin();
    let began = Instant::now();
    loop {
        let ready = http_get(admin, "/readyz?verbose").await;
        assert!(ready.contains("503"), "{ready}");
        // The check of the membership takes seconds.
        if ready.contains("no longer a member") {
            break;
        }
        assert!(began.elapsed() < PATIENCE, "{ready}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    shows_only_current_members(&cluster, removed).await;
    cluster.nodes[leader].kill();
    reports_no_quorum(&cluster, removed).await;
}

/// Waits until a node that was removed reports that the other two have no quorum. Without them, it knows only the three
/// voters of an earlier time, and two of those are up.
async fn reports_no_quorum(cluster: &Cluster, removed: usize) {
    let mut admin = cluster.admin(removed);
    for (own, known_nodes) in [(false, 2), (true, 3)] {
        let began = Instant::now();
        loop {
            let status = admin.status(v1::ClusterStatusRequest { own }).await;
            let status = status.unwrap().into_inner();
            if status.has_quorum == Some(false) && status.nodes.len() == known_nodes {
                break;
            }
            assert!(began.elapsed() < PATIENCE, "{status:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Waits until a node that was removed shows the cluster as its leader does.
async fn shows_only_current_members(cluster: &Cluster, removed: usize) {
    let id = cluster.nodes[removed].node().node_id();
    let mut admin = cluster.admin(removed);
    let began = Instant::now();
    loop {
        let status = admin.status(v1::ClusterStatusRequest::default()).await;
        let status = status.unwrap().into_inner();
        let is_listed = status.nodes.iter().any(|node| node.node == id);
        if !is_listed && status.groups.iter().all(|group| group.leader > 0) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{status:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_the_disk_of_another_cluster_is_not_ready_although_it_leads_there() {
    let mut cluster = Cluster::formed(1).await;
    let right = cluster.follower().await;
    let (id, peer) = {
        let node = cluster.nodes[right].node();
        (node.node_id(), node.peer())
    };
    let seed = cluster.nodes[(right + 1) % 3].node().peer();
    cluster.nodes[right].stop().await;

    let wrong = cluster.add_node(id).await;
    let init = v1::InitRequest {
        name: "alone".into(),
        ..v1::InitRequest::default()
    };
    cluster.admin(wrong).init(init).await.unwrap();
    cluster.nodes[wrong].stop().await;
    cluster
        .start_again_with(wrong, |overrides| {
            overrides
                .set("listen.peer", peer)
                .set("cluster.seeds", seed)
        })
        .await;
    let admin = cluster.nodes[wrong].node().admin();
    let problem = r#"its seeds belong to another cluster, "test""#;
    wait_until_not_ready(admin, problem).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_new_address_names_the_remedy_and_votes_again_after_it() {
    let mut cluster = Cluster::formed(1).await;
    let moved = cluster.follower().await;
    cluster.nodes[moved].stop().await;
    cluster
        .start_again_with(moved, |overrides| {
            overrides
                .set("listen.api", "127.0.0.1:0")
                .set("listen.peer", "127.0.0.1:0")
        })
        .await;
    let node = cluster.nodes[moved].node();
    let (id, peer, api) = (node.node_id(), node.peer().to_string(), node.api());
    let remedy = format!("`holdfast cluster set-address {id} --peer {peer} --api {api}`");
    wait_until_not_ready(node.admin(), &remedy).await;

    let leader = cluster.leader(1).await;
    let request = v1::SetAddressRequest {
        node: id,
        peer: peer.clone(),
        ..v1::SetAddressRequest::default()
    };
    cluster.admin(leader).set_address(request).await.unwrap();
    let nodes = known_nodes(&cluster, leader).await;
    let known = nodes.iter().find(|known| known.node == id).unwrap();
    assert!(known.voter && known.peer == peer && known.api == api.to_string());
    // Without the third node there is a leader only if this one votes.
    let third = (0..3).find(|nth| *nth != moved && *nth != leader).unwrap();
    cluster.nodes[third].stop().await;
    cluster.leader(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_learns_a_changed_api_address_and_keeps_one_that_a_person_has_set() {
    let mut cluster = Cluster::formed(1).await;
    let leader = cluster.leader(1).await;
    let mut followers = (0..3).filter(|nth| *nth != leader);
    // The leader checks members in the order of their ids, so it checks the address set by a person first.
    let (set_by_person, changed) = (followers.next().unwrap(), followers.next().unwrap());
    let node = cluster.nodes[set_by_person].node();
    let person_address = format!("localhost:{}", node.api().port());
    let request = v1::SetAddressRequest {
        node: node.node_id(),
        peer: node.peer().to_string(),
        api: person_address.clone(),
        request_id: String::new(),
    };
    cluster.admin(leader).set_address(request).await.unwrap();

    cluster.nodes[changed].stop().await;
    cluster
        .start_again_with(changed, |overrides| {
            overrides.set("listen.api", "127.0.0.1:0")
        })
        .await;
    let new_address = cluster.nodes[changed].node().api().to_string();
    let began = Instant::now();
    let known = loop {
        let nodes = known_nodes(&cluster, leader).await;
        let known: Vec<String> = nodes.into_iter().map(|node| node.api).collect();
        if known.contains(&new_address) {
            break known;
        }
        assert!(
            began.elapsed() < PATIENCE,
            "{new_address} is not in {known:?}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert!(
        known.contains(&person_address),
        "{person_address} is not in {known:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_advertised_address_applies_although_the_old_one_still_answers() {
    let mut cluster = Cluster::formed(2).await;
    let advertised = format!("localhost:{}", cluster.nodes[0].node().api().port());
    cluster.nodes[0].stop().await;
    let set = |overrides: Overrides| overrides.set("advertise.api", &advertised);
    cluster.start_again_with(0, set).await;
    let began = Instant::now();
    while known_nodes(&cluster, 1).await[0].api != advertised {
        assert!(
            began.elapsed() < PATIENCE,
            "the cluster has the old address"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_incomplete_address_of_a_node_is_refused_with_its_field() {
    let cluster = Cluster::one_node().await;
    let mut admin = cluster.admin(0);
    let add = v1::AddNodeRequest {
        peer: "::1".into(),
        ..v1::AddNodeRequest::default()
    };
    let no_peer = admin.add(add).await.unwrap_err();
    let node = cluster.nodes[0].node();
    let set_address = v1::SetAddressRequest {
        node: node.node_id(),
        peer: node.peer().to_string(),
        api: "::1".into(),
        ..v1::SetAddressRequest::default()
    };
    let no_api = admin.set_address(set_address).await.unwrap_err();
    for (refused, field) in [(no_peer, "peer: "), (no_api, "api: ")] {
        let invalid = (Code::InvalidArgument, "HF3002".to_owned());
        assert_eq!(codes(&refused), invalid, "{refused}");
        assert!(refused.message().starts_with(field), "{refused}");
    }
}
