//! Checks whether the cluster still accepts this node as a member and can reach it.
//!
//! A node that was removed, has a different disk or has a new address receives no messages from the
//! others, and cannot tell why. It therefore asks the other nodes over their API ports. A node that
//! receives messages from a leader and is reached by it always passes the check. A node without other
//! members leads by itself, so only its seeds can show that it has the disk of another cluster.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::sync::watch;

use holdfast_proto::v1;
use holdfast_raft::NodeId;

use super::{ClusterApi, addresses, cluster_status::NodeStatuses, members::Members};
use crate::{api::Api, diagnostics::problem_log::ProblemLog, stop::continues_after};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// What this node knows about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Identity {
    node: u64,
    incarnation: String,
    cluster: String,
    genesis: String,
    /// Its address for other nodes.
    peer: String,
    /// Its address for clients.
    api: String,
}

/// The result of the last check.
#[derive(Debug, Default)]
pub struct MembershipCheck(Mutex<Option<String>>);

impl MembershipCheck {
    /// Why the cluster does not work with this node, and what to do.
    /// `None` if it does, or if that is unknown.
    pub fn problem(&self) -> Option<String> {
        self.0.lock().clone()
    }
}

/// Repeats the check until `stop` is set. `peer` is the address of this node for other nodes.
pub(crate) async fn run(api: Arc<Api>, peer: String, mut stop: watch::Receiver<bool>) {
    let cluster = ClusterApi(api);
    let (own_problems, address_problems) = (ProblemLog::new(), ProblemLog::new());
    while continues_after(CHECK_INTERVAL, &mut stop).await {
        let problem = find_problem(&cluster, &peer).await;
        cluster.0.membership.0.lock().clone_from(&problem);
        if let Some(problem) = problem
            && own_problems.is_due()
        {
            tracing::error!("{problem}");
        }
        if let Some(problem) = addresses::correct(&cluster, &peer).await
            && address_problems.is_due()
        {
            tracing::error!("{problem}");
        }
    }
}

async fn find_problem(cluster: &ClusterApi, peer: &str) -> Option<String> {
    let reservation = cluster.0.groups.reservation()?;
    let this = cluster.0.groups.this();
    let own = Identity {
        node: this.id.0,
        incarnation: this.incarnation.to_string(),
        cluster: reservation.cluster_id.clone(),
        genesis: reservation.genesis.to_string(),
        peer: peer.to_owned(),
        api: cluster.0.api_address.clone(),
    };
    if let Some(right) = cluster.0.groups.find_right_cluster().await {
        return Some(explain_wrong_disk(&own, &right));
    }
    let nodes = cluster.nodes();
    let is_known = nodes
        .iter()
        .any(|node| node.node == own.node && node.peer == own.peer);
    let partitions = cluster.0.partitions.all();
    let members = partitions.iter().map(|p| Members::of(&p.replica));
    let members: Vec<Members> = members.collect();
    let is_down = |node: u64| {
        let mut known = members
            .iter()
            .filter_map(|members| members.all.get(&NodeId(node)));
        known.any(|member| !member.is_up)
    };
    let others = nodes.iter().filter(|node| node.node != own.node);
    if is_known && members.iter().all(|members| members.has_leader) {
        // The nodes that are down may have been recovered as a cluster of their own.
        let missing = others.filter(|node| is_down(node.node));
        let statuses = cluster.node_statuses(missing).await;
        let statuses = without_split_off(cluster, &own, statuses).await;
        let mut statuses = statuses.iter().filter_map(|(node, status)| {
            let status = status.as_ref()?;
            (status.answering_node == *node).then_some(status)
        });
        return statuses.find_map(|status| find_recovery(&own, status));
    }
    let statuses = cluster.node_statuses(others).await;
    let statuses = without_split_off(cluster, &own, statuses).await;
    let mut statuses = statuses.values().flatten().peekable();
    if statuses.peek().is_none() {
        // A cluster of one node works wherever it is.
        let has_leader = members.iter().any(|members| members.has_leader);
        return find_move(&own, &nodes).filter(|_| !has_leader);
    }
    statuses.find_map(|status| compare(&own, status))
}

/// Leaves out the nodes that were recovered although this cluster worked. They have to stop, and not this node.
async fn without_split_off(
    cluster: &ClusterApi,
    own: &Identity,
    mut statuses: NodeStatuses,
) -> NodeStatuses {
    let recovered = statuses.iter().filter_map(|(node, status)| {
        let status = status.as_ref()?;
        find_recovery(own, status).map(|_| *node)
    });
    for node in recovered.collect::<Vec<_>>() {
        if cluster.0.groups.continues_without(NodeId(node)).await {
            statuses.remove(&node);
        }
    }
    statuses
}

/// Explains that this node should belong to the cluster `right`, though it is the only member of another one.
fn explain_wrong_disk(own: &Identity, right: &str) -> String {
    let Identity { node, cluster, .. } = own;
    format!(
        "node {node} has the disk of cluster {cluster:?} and is the only member there, but its seeds belong to another cluster, {right:?}, \
         which expects node {node} at this address: start it with its own data folder, or correct cluster.seeds"
    )
}

/// Whether this node has moved, if no other node answers. If all of them have moved at once, none finds the others.
fn find_move(own: &Identity, nodes: &[v1::NodeInfo]) -> Option<String> {
    let node = own.node;
    let known = nodes.iter().find(|known| known.node == node)?;
    // A host name can be another name for the same address.
    let addresses = [&known.peer, &own.peer].map(|address| address.parse::<SocketAddr>());
    let has_moved = matches!(addresses, [Ok(known), Ok(own)] if known != own);
    has_moved.then(|| {
        format!(
            "no other node answers, and the cluster knows node {node} at {}, but it is at {}: if all nodes have new addresses, start them \
             with the old ones, and then move one node after the other",
            known.peer, own.peer
        )
    })
}

/// Whether another node continues the cluster without this one, after `holdfast recover`.
fn find_recovery(own: &Identity, reported: &v1::ClusterStatusReply) -> Option<String> {
    let Identity { node, cluster, .. } = own;
    let is_recovered = reported.genesis != own.genesis && reported.cluster == *cluster;
    is_recovered.then(|| {
        format!(
            "cluster {cluster:?} was recovered without node {node}, or the other nodes belong to another cluster of this name: stop \
             node {node}; to use its machine again, start it with an empty data folder, then run `holdfast cluster add`"
        )
    })
}

/// Compares what this node knows about itself with what another node reports.
fn compare(own: &Identity, reported: &v1::ClusterStatusReply) -> Option<String> {
    let Identity { node, cluster, .. } = own;
    if let Some(problem) = find_recovery(own, reported) {
        return Some(problem);
    }
    if reported.genesis != own.genesis {
        return Some(format!(
            "node {node} has the disk of cluster {cluster:?}, but the nodes that it knows belong to another cluster, {:?}: \
             start it with its own data folder, or with an empty one under a new ID",
            reported.cluster
        ));
    }
    // A node without a quorum may not know the newest members.
    if reported.has_quorum != Some(true) {
        return None;
    }
    let Some(known) = reported.nodes.iter().find(|known| known.node == *node) else {
        return Some(format!(
            "node {node} is no longer a member of cluster {cluster:?}: stop it; to use this machine again, start it with an \
             empty data folder under a new ID, then run `holdfast cluster add`"
        ));
    };
    if known.incarnation != own.incarnation {
        return Some(format!(
            "cluster {cluster:?} knows node {node} with a different disk: start this node with an empty data folder under a new ID, \
             then run `holdfast cluster replace {node} --peer {}`",
            own.peer
        ));
    }
    let led = reported
        .groups
        .iter()
        .filter(|group| group.leader == reported.answering_node);
    let mut replicas = led.flat_map(|group| &group.replicas);
    let is_unreachable = replicas.any(|replica| {
        replica.node == *node && replica.up == Some(false) && replica.failure.is_empty()
    });
    (is_unreachable && known.peer != own.peer).then(|| {
        format!(
            "the other nodes expect node {node} at {}, but it is at {}: run `holdfast cluster set-address {node} \
             --peer {} --api {}`, or give the node its old address again",
            known.peer, own.peer, own.peer, own.api
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own() -> Identity {
        Identity {
            node: 3,
            incarnation: "disk-3".to_owned(),
            cluster: "shop".to_owned(),
            genesis: "g1".to_owned(),
            peer: "10.0.0.3:7101".to_owned(),
            api: "10.0.0.3:7100".to_owned(),
        }
    }

    /// The status from node 1, which leads the cluster and knows node 3.
    fn reported(is_node_3_up: bool) -> v1::ClusterStatusReply {
        let known = v1::NodeInfo {
            node: 3,
            peer: "10.0.0.3:7101".to_owned(),
            incarnation: "disk-3".to_owned(),
            ..v1::NodeInfo::default()
        };
        let replica = v1::ReplicaStatus {
            node: 3,
            up: Some(is_node_3_up),
            ..v1::ReplicaStatus::default()
        };
        let group = v1::GroupStatus {
            leader: 1,
            replicas: vec![replica],
            ..v1::GroupStatus::default()
        };
        v1::ClusterStatusReply {
            cluster: "shop".to_owned(),
            genesis: "g1".to_owned(),
            nodes: vec![known],
            groups: vec![group],
            answering_node: 1,
            has_quorum: Some(true),
            ..v1::ClusterStatusReply::default()
        }
    }

    #[test]
    fn a_member_that_is_only_slow_to_start_passes_the_check() {
        assert_eq!(compare(&own(), &reported(true)), None);
        assert_eq!(compare(&own(), &reported(false)), None);
    }

    #[test]
    fn nodes_that_have_all_moved_at_once_name_their_old_addresses() {
        let find = |known: &str| {
            let mut nodes = reported(true).nodes;
            nodes[0].peer = known.to_owned();
            find_move(&own(), &nodes)
        };
        let problem = find("10.9.9.3:7101").unwrap();
        let addresses = "at 10.9.9.3:7101, but it is at 10.0.0.3:7101";
        assert!(problem.contains(addresses), "{problem}");
        assert_eq!(find("10.0.0.3:7101"), None);
        assert_eq!(find("n3.example.com:7101"), None);
    }

    #[test]
    fn a_removed_node_learns_of_it_only_from_nodes_with_a_quorum() {
        let mut removed = reported(false);
        removed.nodes.clear();
        let problem = compare(&own(), &removed).unwrap();
        assert!(problem.contains("no longer a member of cluster \"shop\""));
        removed.has_quorum = Some(false);
        assert_eq!(compare(&own(), &removed), None);
    }

    #[test]
    fn another_disk_another_cluster_and_another_address_are_different_problems() {
        let mut other_disk = reported(false);
        other_disk.nodes[0].incarnation = "disk-4".to_owned();
        let problem = compare(&own(), &other_disk).unwrap();
        assert!(problem.contains("with a different disk"), "{problem}");
        let mut other_cluster = reported(false);
        other_cluster.genesis = "g2".to_owned();
        other_cluster.cluster = "bank".to_owned();
        let problem = compare(&own(), &other_cluster).unwrap();
        assert!(problem.contains("belong to another cluster"), "{problem}");
        other_cluster.cluster = "shop".to_owned();
        let problem = compare(&own(), &other_cluster).unwrap();
        assert!(problem.contains("recovered without node 3"), "{problem}");
        let moved = Identity {
            peer: "10.0.0.9:7101".to_owned(),
            ..own()
        };
        let problem = compare(&moved, &reported(false)).unwrap();
        let addresses = "at 10.0.0.3:7101, but it is at 10.0.0.9:7101";
        assert!(problem.contains(addresses), "{problem}");
        let command = "`holdfast cluster set-address 3 --peer 10.0.0.9:7101 --api 10.0.0.3:7100`";
        assert!(problem.contains(command), "{problem}");
        // If the other nodes reach it, the stored address is another name for the same one.
        assert_eq!(compare(&moved, &reported(true)), None);
        let mut stopped = reported(false);
        stopped.groups[0].replicas[0].failure = "HF6002".to_owned();
        assert_eq!(compare(&moved, &stopped), None);
    }
}
