//! Determines which members of a partition are up, how far they lag behind, and how many more of them may fail.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use holdfast_proto::v1;
use holdfast_raft::{NodeId, Replica, Slowness};

use crate::{machine::Engine, settings::cluster::Notice, time::clock::millis};

/// A leader sends many messages to each member in this time. If none arrives, it is down or has
/// removed this node.
const LEADER_SILENT_MAX: Duration = Duration::from_secs(5);

/// The state of a member, as far as this node can tell from its messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Whether it is up and takes part in the partition.
    pub is_up: bool,
    /// Why its replica has stopped although the node works, and what to do.
    pub failure: Option<String>,
    /// When the member's process started if it is up, or when its last message arrived.
    /// 0 if unknown.
    pub since_unix_ms: u64,
}

#[derive(Debug)]
pub struct Members {
    pub all: BTreeMap<NodeId, Member>,
    /// How many more voters may fail. `None` if there is no quorum, or if this node may not know the voters.
    pub may_fail: Option<u32>,
    /// Whether this node leads, or receives messages from the leader.
    pub has_leader: bool,
}

impl Members {
    pub fn of(replica: &Replica<Engine>) -> Self {
        let status = replica.status();
        let mut all = BTreeMap::new();
        for heard in replica.member_health() {
            let is_up = heard.is_up && heard.failure.is_none();
            let since = if is_up {
                let notice = heard.notice.as_ref().and_then(Notice::read);
                notice.map(|notice| notice.started_unix_ms)
            } else {
                heard.last_up_unix_ms
            };
            let member = Member {
                is_up,
                failure: heard.failure,
                since_unix_ms: since.unwrap_or_default(),
            };
            all.insert(heard.node, member);
        }
        let up = all.iter().filter(|(_, member)| member.is_up);
        let up: BTreeSet<NodeId> = up.map(|(node, _)| *node).collect();
        let may_fail_without = |is_left_out: fn(Slowness) -> bool| {
            let mut others = up.clone();
            others.retain(|node| !replica.slowness(*node).is_some_and(is_left_out));
            may_fail(&status.voters, &others)
        };
        // A slow node is no spare, and one whose log stands still is not even part of a quorum.
        let spare = may_fail_without(|_| true).unwrap_or_default();
        let is_majority_up = may_fail(&status.voters, &up).is_some();
        let can_store =
            may_fail_without(|slow| slow.stage == v1::Stage::Log && slow.is_stalled()).is_some();
        if status.is_leader {
            // The replies to its own messages tell a leader whether it has a quorum.
            let has_quorum = !replica.is_cut_off() && (can_store || !is_majority_up);
            return Self {
                all,
                may_fail: has_quorum.then_some(spare),
                has_leader: has_quorum,
            };
        }
        let silent_for = replica.leader_silent_for();
        let is_leader_heard = silent_for.is_some_and(|silent| silent < LEADER_SILENT_MAX);
        let is_leader_up = status.leader.is_some_and(|leader| up.contains(&leader));
        Self {
            all,
            // A node that was removed while it was down knows only the voters of that time.
            may_fail: (can_store && !replica.may_be_removed()).then_some(spare),
            has_leader: is_leader_heard && is_leader_up,
        }
    }

    /// Whether a majority of the voters is up.
    pub fn has_quorum(&self) -> bool {
        self.may_fail.is_some()
    }

    /// Describes the problem if there is no quorum.
    pub fn problem(&self) -> Option<String> {
        if self.has_quorum() {
            return None;
        }
        let up = self.all.values().filter(|member| member.is_up).count();
        Some(format!(
            "no quorum: {up} of {} nodes are up",
            self.all.len()
        ))
    }
}

pub fn slowness_to_wire(slowness: Slowness) -> v1::Slowness {
    v1::Slowness {
        stage: slowness.stage.into(),
        delay_ms: millis(slowness.delay),
        unfit: slowness.is_unfit,
    }
}

/// How many entries a replica lacks, as its leader sees it. If it has acknowledged nothing to this leader, only the
/// entries after the beginning of the `epoch` are known to be missing. The index of the last entry would say nothing, all
/// the more after a restore, which leaves out billions of them.
pub fn lag(last_log: u64, matched: Option<u64>, epoch: Option<u64>) -> u64 {
    let known = matched.or(epoch).unwrap_or(last_log);
    last_log.saturating_sub(known)
}

/// How many more voters may fail before there is no majority. `None` if there already is none.
///
/// There are two sets of voters while the membership changes. Each needs its own majority.
fn may_fail(voters: &[BTreeSet<NodeId>], up: &BTreeSet<NodeId>) -> Option<u32> {
    let spare = |set: &BTreeSet<NodeId>| {
        let majority = set.len() / 2 + 1;
        set.intersection(up).count().checked_sub(majority)
    };
    let least = voters.iter().map(spare).min()??;
    u32::try_from(least).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn two_of_three_nodes_are_a_quorum_and_none_of_them_may_fail() {
        let voters = [nodes(&[1, 2, 3])];
        assert_eq!(may_fail(&voters, &nodes(&[1, 2, 3])), Some(1));
        assert_eq!(may_fail(&voters, &nodes(&[1, 3])), Some(0));
        assert_eq!(may_fail(&voters, &nodes(&[3])), None);
        // Nodes that do not vote do not count.
        assert_eq!(may_fail(&voters, &nodes(&[3, 4, 5])), None);
    }

    #[test]
    fn while_members_change_both_sets_of_voters_need_a_majority() {
        let voters = [nodes(&[1, 2, 3]), nodes(&[3, 4, 5])];
        assert_eq!(may_fail(&voters, &nodes(&[1, 2, 3])), None);
        assert_eq!(may_fail(&voters, &nodes(&[1, 2, 3, 4])), Some(0));
        assert_eq!(may_fail(&[], &nodes(&[1])), None);
    }
}
