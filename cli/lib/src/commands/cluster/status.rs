//! `holdfast cluster status`: shows the nodes, the leaders, and how far each replica lags behind.

use holdfast::{Client, ClientError, wire};
use holdfast_proto::resources::cluster_warnings;

use super::survey::{Endpoints, Survey};
use crate::{
    json,
    output::{self, Exit, Failure, Format},
    settings::Globals,
    terminal, time, words,
};

/// Reads the status of the cluster.
pub async fn read(client: &Client) -> Result<wire::ClusterStatusReply, ClientError> {
    let request = wire::ClusterStatusRequest::default();
    client.cluster_status(request).await
}

pub(super) async fn watch(client: &Client, globals: &Globals) -> Result<(), Failure> {
    let endpoints = Endpoints::new(client, globals).await?;
    let lines = async || {
        let Survey { status, outsiders } = endpoints.survey().await?;
        Ok::<_, Failure>([status_lines(&status), outsiders].concat())
    };
    terminal::refresh(lines).await
}

pub(super) async fn print(client: &Client, globals: &Globals) -> Result<(), Failure> {
    let endpoints = Endpoints::new(client, globals).await?;
    let Survey { status, outsiders } = endpoints.survey().await?;
    let format = globals.output;
    if format == Format::Table {
        output::until_closed(|| status_lines(&status).iter().for_each(output::print));
    } else {
        let ids = status.nodes.iter().map(|node| node.node.to_string());
        let ids: Vec<String> = ids.collect();
        output::print_item(format, &ids.join("\n"), &json::cluster(&status));
    }
    outsiders.iter().for_each(output::eprint);
    if !status.has_quorum() {
        return Err(Failure::new(Exit::NoCluster, quorum_advice(&status)));
    }
    Ok(())
}

/// What to do without a quorum. If the cluster goes on without this node, the missing nodes must not be started.
fn quorum_advice(status: &wire::ClusterStatusReply) -> &str {
    if let Some(reason) = cluster_warnings::shut_out(status) {
        return reason;
    }
    "no quorum: nothing can be changed until a majority of the nodes is up; start the missing nodes, or check the network \
     between them; if they are up, their logs say whether one refuses the calls of another, and why"
}

fn status_lines(status: &wire::ClusterStatusReply) -> Vec<String> {
    let partitions = words::count(status.partitions as usize, "partition");
    let mut lines = vec![format!(
        "cluster {} ({}), {partitions}, reported by node {}",
        status.cluster, status.cluster_id, status.answering_node
    )];
    let this = status.answering_node;
    let replicas = status.groups.iter().flat_map(|group| &group.replicas);
    let mut replicas = replicas.peekable();
    // A node that joins the cluster does not know any members at first.
    if replicas.peek().is_some() && !replicas.any(|replica| replica.node == this) {
        lines.push(format!("node {this} is not a member of the cluster"));
    }
    lines.push(health(status));
    if !status.preferred_site.is_empty() {
        lines.push(format!("leaders prefer site {}", status.preferred_site));
    }
    lines.extend(status.nodes.iter().map(|node| node_line(status, node)));
    lines.extend(status.groups.iter().map(partition_line));
    let last_backup = status.last_backup_unix_ms.filter(|made| *made > 0);
    lines.extend(last_backup.map(|made| format!("last backup {}", time::display(made))));
    let warnings = cluster_warnings::of(status).into_iter();
    lines.extend(warnings.map(|warning| format!("warning: {}", warning.message)));
    lines
}

fn has_stopped(replica: &wire::ReplicaStatus) -> bool {
    !replica.failure.is_empty()
}

/// A replica of the node, if it is known whether the node is up. One that is down comes first.
fn replica(status: &wire::ClusterStatusReply, node: u64) -> Option<&wire::ReplicaStatus> {
    let replicas = status.groups.iter().flat_map(|group| &group.replicas);
    let known = replicas.filter(|replica| replica.node == node && replica.up.is_some());
    known.min_by_key(|replica| replica.up)
}

/// How many nodes are up and may still fail.
fn health(status: &wire::ClusterStatusReply) -> String {
    let has_quorum = status.has_quorum();
    // A node that is shut out counts the others as down, or does not know them.
    if !has_quorum && cluster_warnings::shut_out(status).is_some() {
        let node = status.answering_node;
        return format!(
            "node {node} takes no part in the cluster, and cannot tell whether a majority works without it"
        );
    }
    let replicas = status.nodes.iter();
    let replicas = replicas.filter_map(|node| replica(status, node.node));
    let up = replicas.filter(|replica| replica.up == Some(true)).count();
    let up = format!("{up} of {} nodes up", status.nodes.len());
    match (has_quorum, status.may_fail) {
        (false, _) => format!("no quorum: {up}"),
        (true, 0) => format!("{up}, no more may fail"),
        (true, more) => format!("{up}, {more} more may fail"),
    }
}

fn node_line(status: &wire::ClusterStatusReply, node: &wire::NodeInfo) -> String {
    let role = if node.voter { "voter" } else { "learner" };
    let state = replica(status, node.node).map(|replica| {
        let (state, event) = match replica.up {
            Some(false) if has_stopped(replica) => return "  replica stopped".to_owned(),
            Some(false) => ("down", "last seen"),
            _ if node.slowness.is_some() => ("up but slow", "started"),
            _ => ("up", "started"),
        };
        match replica.since_unix_ms {
            0 => format!("  {state}"),
            since => format!("  {state}, {event} {}", time::display(since)),
        }
    });
    // A node that is down does not report its release.
    let release = match node.version.as_str() {
        "" => String::new(),
        version => format!("  release {version}, feature level {}", node.newest_level),
    };
    let site = match node.site.as_str() {
        "" => String::new(),
        site => format!("  site {site}"),
    };
    format!(
        "node {}{site}  {role}{}  api {}  peer {}{release}",
        node.node,
        state.unwrap_or_default(),
        node.api,
        node.peer
    )
}

fn partition_line(group: &wire::GroupStatus) -> String {
    let is_from_leader = group.leader == group.told_by;
    let is_down = |replica: &wire::ReplicaStatus| replica.up == Some(false);
    let lags = group.replicas.iter().map(|replica| {
        let node = replica.node;
        if has_stopped(replica) {
            format!("node {node} stopped")
        } else if is_down(replica) {
            format!("node {node} down")
        } else if let Some(copy) = &replica.copy {
            format!("node {node} {}", words::copying(copy))
        } else if is_from_leader {
            format!("node {node} lag {}", replica.lag)
        } else {
            format!("node {node} lag unknown")
        }
    });
    let lags: Vec<String> = lags.collect();
    // A node that is cut off still reports its last known leader.
    let mut replicas = group.replicas.iter();
    let is_leader_down = replicas.any(|replica| replica.node == group.leader && is_down(replica));
    let leader = if group.leader == 0 || is_leader_down {
        "none".to_owned()
    } else {
        group.leader.to_string()
    };
    let level = match group.level {
        0 => String::new(),
        level => format!("  feature level {level} in use"),
    };
    format!(
        "partition {}  leader {leader}  term {}  applied {} of {}  snapshot {}  open runs {}  {}{level}",
        group.group,
        group.term,
        group.applied,
        group.last_log,
        group.snapshot,
        group.open_runs,
        lags.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(node: u64, is_up: bool) -> wire::ReplicaStatus {
        wire::ReplicaStatus {
            node,
            up: Some(is_up),
            since_unix_ms: 1_772_357_400_000,
            ..Default::default()
        }
    }

    /// Three nodes, reported by node 1 while the others are down.
    fn without_quorum() -> wire::ClusterStatusReply {
        let nodes = (1..4).map(|node| wire::NodeInfo {
            node,
            voter: true,
            ..Default::default()
        });
        let group = wire::GroupStatus {
            group: 1,
            leader: 2,
            told_by: 1,
            replicas: vec![replica(1, true), replica(2, false), replica(3, false)],
            ..Default::default()
        };
        wire::ClusterStatusReply {
            nodes: nodes.collect(),
            groups: vec![group],
            answering_node: 1,
            has_quorum: Some(false),
            ..Default::default()
        }
    }

    #[test]
    fn a_node_that_is_down_has_no_lag_and_is_not_shown_as_leader() {
        let text = status_lines(&without_quorum()).join("\n");
        for part in [
            "no quorum: 1 of 3 nodes up",
            "node 1  voter  up, started ",
            "node 2  voter  down, last seen ",
            "leader none",
            "node 2 down, node 3 down",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        assert!(!text.contains("lag 0"), "{text}");
    }

    #[test]
    fn a_node_that_is_shut_out_does_not_claim_that_the_majority_is_lost() {
        let mut returned = without_quorum();
        returned.problem = "the cluster was recovered without node 1".to_owned();
        let mut stopped = without_quorum();
        stopped.nodes.clear();
        for status in [returned, stopped] {
            let text = status_lines(&status).join("\n") + quorum_advice(&status);
            assert!(
                text.contains("cannot tell whether a majority works"),
                "{text}"
            );
            assert!(
                !text.contains("no quorum") && !text.contains("missing"),
                "{text}"
            );
        }
    }

    #[test]
    fn a_replica_that_has_stopped_is_named_with_what_to_do() {
        let mut status = without_quorum();
        status.has_quorum = Some(true);
        status.groups[0].replicas = vec![replica(1, true), replica(2, true), replica(3, false)];
        let failure = "HF6004: node 1 leads without committed entries; do not replace this node";
        status.groups[0].replicas[2].failure = failure.to_owned();
        let text = status_lines(&status).join("\n");
        for part in [
            "2 of 3 nodes up, no more may fail",
            "node 3  voter  replica stopped",
            "node 2 lag unknown, node 3 stopped",
            "the replica of partition 1 on node 3 has stopped, and node 3 reports: HF6004: ",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        let json = json::cluster(&status);
        let replicas = &json["groups"][0]["replicas"];
        assert_eq!(replicas[2]["failure"], failure);
        assert!(replicas[0]["failure"].is_null(), "{replicas}");
    }

    #[test]
    fn a_new_node_that_does_not_respond_is_named_because_all_changes_of_members_wait_for_it() {
        let mut status = without_quorum();
        status.groups[0].joining_node = 4;
        status.groups[0].joining_silent_ms = 1_000;
        assert_eq!(cluster_warnings::silent_new_node(&status), None);
        status.groups[0].joining_silent_ms = 12_000;
        let text = status_lines(&status).join("\n");
        assert!(text.contains("node 4 is joining"), "{text}");
        assert!(text.contains("not responded for 12 s"), "{text}");
        let group = &json::cluster(&status)["groups"][0];
        assert_eq!(
            (&group["joining_node"], &group["joining_silent"]),
            (&"4".into(), &"12s".into())
        );
    }

    #[test]
    fn a_node_whose_disk_is_nearly_full_is_named_with_the_mark_and_what_to_do() {
        let mut status = without_quorum();
        let text = |status: &wire::ClusterStatusReply| status_lines(status).join("\n");
        assert!(!text(&status).contains("disk"), "{status:?}");
        status.nodes[1].disk_free_percent = Some(12);
        for (mark, name, refused) in [
            (wire::DiskMark::Soft, "soft", "refuses new runs"),
            (wire::DiskMark::Hard, "hard", "refuses all changes"),
        ] {
            status.nodes[1].disk_mark = mark.into();
            let text = text(&status);
            let named = format!(
                "the disk of node 2 is nearly full: 12 % is free, which is below the {name} mark"
            );
            for part in [named.as_str(), refused, "free space there"] {
                assert!(text.contains(part), "{part}: {text}");
            }
            assert_eq!(json::cluster(&status)["nodes"][1]["disk_mark"], name);
        }
    }

    #[test]
    fn each_node_is_shown_with_its_release_and_each_partition_with_the_level_in_use() {
        let mut status = without_quorum();
        status.nodes[0].version = "0.2.0".to_owned();
        status.nodes[0].newest_level = 3;
        status.groups[0].level = 2;
        let lines = status_lines(&status);
        let has = |line: &str, text: &str| {
            let line = lines.iter().find(|known| known.starts_with(line));
            line.is_some_and(|line| line.contains(text))
        };
        assert!(has("node 1", "release 0.2.0, feature level 3"), "{lines:?}");
        assert!(!has("node 2", "release"), "{lines:?}");
        assert!(has("partition 1", "feature level 2 in use"), "{lines:?}");
        assert!(!has("feature level held", ""), "{lines:?}");
    }

    #[test]
    fn a_node_that_was_removed_says_so() {
        let mut status = without_quorum();
        status.answering_node = 4;
        let text = status_lines(&status).join("\n");
        assert!(text.contains("node 4 is not a member"), "{text}");
        status.nodes.clear();
        status.groups[0].replicas.clear();
        let text = status_lines(&status).join("\n");
        assert!(!text.contains("member"), "it joins the cluster: {text}");
    }

    #[test]
    fn a_held_feature_level_is_shown_with_the_command_that_completes_the_upgrade() {
        let mut status = without_quorum();
        status.level_held_by = vec![1, 3];
        let text = status_lines(&status).join("\n");
        assert!(text.contains("held by node 1, node 3: "), "{text}");
        let command = "`holdfast cluster set upgrade.hold=false`";
        assert!(text.contains(command), "{text}");
    }

    #[test]
    fn a_cluster_without_a_backup_says_so_with_the_setting_that_makes_them() {
        let mut status = without_quorum();
        status.last_backup_unix_ms = Some(0);
        let text = status_lines(&status).join("\n");
        let missing = text.contains("no backup: ") && text.contains("cluster set backup.to=PLACE");
        assert!(missing, "{text}");
        status.last_backup_unix_ms = Some(1_772_357_400_000);
        let text = status_lines(&status).join("\n");
        assert!(
            text.contains("last backup ") && text.contains(" ago"),
            "{text}"
        );
    }

    #[test]
    fn a_node_that_copies_the_state_is_shown_with_its_progress() {
        let mut status = without_quorum();
        status.groups[0].replicas[0].copy = Some(wire::StateCopy {
            copied_bytes: 2_300_000_000,
            total_bytes: 5_100_000_000,
        });
        let text = status_lines(&status).join("\n");
        let progress = "node 1 copying the state, 45 % of about 5.1 GB";
        assert!(text.contains(progress), "{text}");
    }
}
