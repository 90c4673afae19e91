//! Logs each change of leadership, members and quorum in one line, for operators who investigate a failover.
//!
//! Two changes are logged elsewhere: `leader` logs that this node became leader, and `api::cluster` logs changes of
//! members that this node made as leader, with the caller.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::sync::watch;

use holdfast_raft::NodeId;

use crate::{
    api::{Api, cluster::members::Members},
    partitions::Partition,
    stop::continues_after,
};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The number of checks without a quorum after which it is an error. Nodes that are stopped together have ended by
/// then.
const CHECKS_WITHOUT_QUORUM: u32 = 10;

/// The state of a partition at one check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Snapshot {
    term: u64,
    leader: Option<NodeId>,
    is_leader: bool,
    has_quorum: bool,
    voters: BTreeSet<NodeId>,
}

impl Snapshot {
    fn of(partition: &Partition) -> Self {
        let status = partition.replica.status();
        let members = Members::of(&partition.replica);
        Self {
            term: status.term,
            leader: status.leader.filter(|_| members.has_leader),
            is_leader: status.is_leader && members.has_leader,
            has_quorum: members.has_quorum(),
            voters: status.voters.into_iter().flatten().collect(),
        }
    }

    /// Describes what has changed since `before`.
    fn changes_since(&self, before: &Self) -> Vec<String> {
        let mut changes = Vec::new();
        let leader = self.leader.map(|leader| leader.0);
        match (before.is_leader, self.is_leader, leader) {
            (true, false, Some(leader)) => {
                changes.push(format!("leadership lost; node {leader} is leader"));
            }
            (true, false, None) => changes.push("leadership lost".to_owned()),
            (false, false, Some(leader)) if before.leader != self.leader => {
                changes.push(format!("node {leader} is leader"));
            }
            _ => {}
        }
        let is_logged_by_api = before.is_leader && self.is_leader;
        if before.voters != self.voters && !before.voters.is_empty() && !is_logged_by_api {
            let voters: Vec<String> = self.voters.iter().map(|node| node.0.to_string()).collect();
            changes.push(format!(
                "members changed; the voters are nodes {}",
                voters.join(", ")
            ));
        }
        changes
    }
}

/// The checks in a row in which a partition had no quorum.
#[derive(Debug, Default)]
struct WithoutQuorum(u32);

#[derive(Debug, PartialEq, Eq)]
enum QuorumChange {
    Lost,
    Restored,
}

impl WithoutQuorum {
    /// Counts a check, and returns what an operator has to know. `exclusion` says why the cluster does not work with this
    /// node. Then another log line says what to do, and starting other nodes would be wrong.
    fn count(&mut self, has_quorum: bool, exclusion: Option<&str>) -> Option<QuorumChange> {
        if has_quorum {
            let checks = std::mem::take(&mut self.0);
            return (checks >= CHECKS_WITHOUT_QUORUM).then_some(QuorumChange::Restored);
        }
        if exclusion.is_some() {
            return None;
        }
        self.0 += 1;
        (self.0 == CHECKS_WITHOUT_QUORUM).then_some(QuorumChange::Lost)
    }
}

/// Logs changes until `stop` is set, and remembers changes of the leader for diagnostics.
pub(crate) async fn follow(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    let mut previous: BTreeMap<u32, (Snapshot, WithoutQuorum)> = BTreeMap::new();
    while continues_after(CHECK_INTERVAL, &mut stop).await {
        for partition in api.partitions.all() {
            if partition.replica.status().running.is_err() {
                continue; // a replica that has stopped still takes the last leader for the current one
            }
            let (group, now) = (partition.number, Snapshot::of(&partition));
            let (before, without_quorum) = previous.entry(group).or_default();
            for change in now.changes_since(before) {
                tracing::info!(group, "{change}");
            }
            if let Some(leader) = now.leader
                && (now.leader, now.term) != (before.leader, before.term)
            {
                api.diagnostics.record_leader(group, now.term, leader.0);
            }
            let exclusion = api.membership.problem();
            match without_quorum.count(now.has_quorum, exclusion.as_deref()) {
                Some(QuorumChange::Lost) => tracing::error!(
                    group,
                    "no quorum: a majority of the nodes cannot be reached, or no leader has called this node since it \
                     started; start the missing nodes, or check the network between them"
                ),
                Some(QuorumChange::Restored) => tracing::info!(group, "quorum restored"),
                None => {}
            }
            *before = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(leader: Option<u64>, this: u64, voters: &[u64]) -> Snapshot {
        Snapshot {
            term: 1,
            leader: leader.map(NodeId),
            is_leader: leader == Some(this),
            has_quorum: true,
            voters: voters.iter().copied().map(NodeId).collect(),
        }
    }

    #[test]
    fn each_node_logs_a_failover_in_one_line() {
        let all = [1, 2, 3];
        let change = |this, from, to| {
            let before = snapshot(from, this, &all);
            snapshot(to, this, &all).changes_since(&before)
        };
        assert_eq!(
            change(1, Some(1), Some(2)),
            ["leadership lost; node 2 is leader"]
        );
        assert!(
            change(2, Some(1), Some(2)).is_empty(),
            "the leader task logs this"
        );
        assert_eq!(change(3, Some(1), Some(2)), ["node 2 is leader"]);
        assert!(change(3, Some(2), Some(2)).is_empty());
        assert!(
            change(3, Some(2), None).is_empty(),
            "an election under way is not logged"
        );
    }

    #[test]
    fn a_node_that_its_cluster_excludes_does_not_log_that_others_have_to_start() {
        let changes = |exclusion| {
            let mut without_quorum = WithoutQuorum::default();
            let checks = (0..=60).map(|second| second == 60);
            let changes =
                checks.filter_map(|has_quorum| without_quorum.count(has_quorum, exclusion));
            changes.collect::<Vec<_>>()
        };
        assert_eq!(changes(None), [QuorumChange::Lost, QuorumChange::Restored]);
        assert!(changes(Some("it was removed")).is_empty());
    }

    #[test]
    fn a_change_of_members_is_logged_and_the_first_check_is_not_a_change() {
        let now = snapshot(Some(1), 2, &[1, 2, 4]);
        let before = snapshot(Some(1), 2, &[1, 2, 3]);
        assert_eq!(
            now.changes_since(&before),
            ["members changed; the voters are nodes 1, 2, 4"]
        );
        assert_eq!(
            now.changes_since(&Snapshot::default()),
            ["node 1 is leader"]
        );
        let leader = |voters| snapshot(Some(1), 1, voters);
        let changes = leader(&[1, 2, 4]).changes_since(&leader(&[1, 2, 3]));
        assert!(changes.is_empty(), "the API logs this: {changes:?}");
    }
}
