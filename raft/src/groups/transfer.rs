//! Transfers the leadership of a group to another node, and decides which nodes may get it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use holdfast_proto::peer::DiskSpace;

use crate::fitness::{Record, moves::FIRST_WAIT};
use crate::machine::Machine;
use crate::replica::Replica;
use crate::types::{GroupId, NodeId};

use super::Groups;
use super::membership::{CHECK_EVERY, MemberError};

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
const LAG_MAX: u64 = 1_000;
/// A node counts as unfit for a moment after its fault has ended.
const FIT_AGAIN_WITHIN: Duration = Duration::from_secs(3);
/// How often a leader that hands over checks whether there are still enough nodes to elect another one.
const CHECK_VOTERS_EVERY: Duration = Duration::from_millis(50);
/// Checks in a row with too few nodes. A connection can also break for a moment.
const CHECKS_WITHOUT_MAJORITY: u32 = 4;

/// Another voter that is up and not unfit.
#[derive(Debug, Clone, Copy)]
pub struct Successor {
    pub node: NodeId,
    pub space: DiskSpace,
    /// How many entries its log lacks. Only the leader knows this.
    missing_entries: u64,
    record: Record,
}

impl Successor {
    /// The group would have no leader until such a node has caught up.
    pub fn is_far_behind(&self) -> bool {
        self.missing_entries > LAG_MAX
    }

    /// Whether the node has been up and fit for this time, which each further setback doubles.
    pub fn is_steady(&self, wait: Duration) -> bool {
        self.record.is_steady(wait)
    }
}

impl<M: Machine> Groups<M> {
    /// On the leader of `group`: hands leadership to `to`, or to the best follower.
    pub async fn transfer(
        self: &Arc<Self>,
        group: GroupId,
        to: Option<NodeId>,
    ) -> Result<(), MemberError> {
        let replica = self.replica(group)?;
        let status = Self::leader_status(&replica)?;
        if to == Some(self.settings.node) {
            return Ok(());
        }
        if let Some(to) = to {
            if !status.voters.iter().flatten().any(|id| *id == to) {
                return Err(MemberError::Refused(format!(
                    "node {} does not vote in partition {}",
                    to.0, group.0
                )));
            }
            Self::verify_responds(&replica, to).await?;
            self.verify_fit(to).await?;
        }
        let consensus = Arc::clone(&replica.consensus);
        let transferring = self.runtime.spawn(async move {
            match to {
                Some(to) => hand_to(&replica, to, TRANSFER_TIMEOUT).await,
                None => hand_over(&replica, TRANSFER_TIMEOUT).await,
            }
        });
        if transferring.await.unwrap_or(false) {
            let leader = consensus.status().leader;
            return match (to, leader) {
                // The node may have died during the transfer.
                (Some(to), Some(other)) if to != other => Err(MemberError::Refused(format!(
                    "node {} leads partition {} now, because node {} did not take over; check `holdfast cluster status`",
                    other.0, group.0, to.0
                ))),
                _ => Ok(()),
            };
        }
        Err(MemberError::Refused(format!(
            "leadership of partition {} was not taken over; check `holdfast cluster status`",
            group.0
        )))
    }

    async fn verify_fit(&self, node: NodeId) -> Result<(), MemberError> {
        let began = Instant::now();
        while self.peers.fitness.unfit(node).is_some() {
            if began.elapsed() > FIT_AGAIN_WITHIN {
                return Err(MemberError::Refused(format!(
                    "node {} is much slower than the others, so it cannot lead; `holdfast cluster status` names the cause",
                    node.0
                )));
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
        Ok(())
    }

    /// Fails if `node` does not respond. A leader that hands over to it would accept no changes until another election.
    async fn verify_responds(replica: &Replica<M>, node: NodeId) -> Result<(), MemberError> {
        let target = BTreeSet::from([node]);
        let began = Instant::now();
        // A new leader has not heard from all nodes yet.
        while replica.consensus.responding(&target).is_empty() {
            if began.elapsed() > replica.consensus.cut_off_after {
                return Err(MemberError::Refused(format!(
                    "node {} does not respond, so it cannot lead; start it, or choose another node",
                    node.0
                )));
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
        Ok(())
    }
}

impl<M: Machine> Replica<M> {
    /// The nodes that may get the leadership from this one, the best first.
    pub fn successors(&self) -> Vec<Successor> {
        let peers = &self.consensus.peers;
        let mut voters = self.other_voters();
        voters.retain(|voter| peers.level_of(voter.node).is_some() && self.can_lead(voter.node));
        voters
    }

    fn can_lead(&self, node: NodeId) -> bool {
        let peers = &self.consensus.peers;
        peers.failure(node, self.group()).is_none() && peers.fitness.unfit(node).is_none()
    }

    /// All other voters, the best leader first.
    fn other_voters(&self) -> Vec<Successor> {
        let (peers, status) = (&self.consensus.peers, self.consensus.status());
        let mut nodes: BTreeSet<NodeId> = status.voters.iter().flatten().copied().collect();
        nodes.remove(&self.consensus.this);
        let responding = self.consensus.responding(&nodes);
        let voters = nodes.into_iter().map(|node| {
            let matched = status.replication.get(&node).copied().flatten();
            Successor {
                node,
                space: peers.disk_space_of(node),
                missing_entries: status
                    .last_log
                    .unwrap_or(0)
                    .saturating_sub(matched.unwrap_or(0)),
                record: peers.fitness.record(node),
            }
        });
        let mut voters: Vec<Successor> = voters.collect();
        voters.sort_by_cached_key(|voter| {
            // The gravest flaw comes first. A dead follower may have the whole log, too.
            let flaws = [
                !responding.contains(&voter.node),
                !self.can_lead(voter.node),
                voter.is_far_behind(),
                voter.space == DiskSpace::Full,
                peers.fitness.slowness(voter.node).is_some(),
                voter.record.had_setback_within(FIRST_WAIT),
            ];
            (flaws, voter.missing_entries)
        });
        voters
    }
}

/// Hands leadership to the best follower, even if none is good, and waits until another node leads. Returns whether this
/// node does not lead any more.
pub(super) async fn hand_over<M: Machine>(replica: &Replica<M>, within: Duration) -> bool {
    if !replica.consensus.status().is_leader {
        return true;
    }
    match replica.other_voters().first() {
        Some(best) => hand_to(replica, best.node, within).await,
        None => false,
    }
}

/// Hands leadership to `to` and waits until another node leads, or this one again. Returns whether another node leads.
pub(super) async fn hand_to<M: Machine>(
    replica: &Replica<M>,
    to: NodeId,
    within: Duration,
) -> bool {
    let term = replica.consensus.status().term;
    if replica.consensus.transfer(to).await.is_err() {
        return false;
    }
    let this = replica.consensus.this;
    let has_leader = replica.consensus.wait_until(within, |status| {
        let is_reelected = status.is_leader && status.term > term;
        is_reelected || status.leader.is_some_and(|leader| leader != this)
    });
    let has_leader = tokio::select! {
        has_leader = has_leader => has_leader,
        () = majority_gone(replica) => false,
    };
    let is_handed_over = has_leader && !replica.consensus.status().is_leader;
    if !is_handed_over {
        tracing::warn!(
            group = replica.group().0,
            to = to.0,
            "leadership was not taken over"
        );
    }
    is_handed_over
}

/// Returns when too few nodes are left to elect a leader. So nodes that shut down together do not wait for each other.
async fn majority_gone<M: Machine>(replica: &Replica<M>) {
    let mut checks = 0;
    while checks < CHECKS_WITHOUT_MAJORITY {
        tokio::time::sleep(CHECK_VOTERS_EVERY).await;
        checks = if has_majority(replica) { 0 } else { checks + 1 };
    }
}

/// Whether a majority of the voters is left. A node counts as lost if its connection has ended, but not if it has yet
/// to connect.
fn has_majority<M: Machine>(replica: &Replica<M>) -> bool {
    let peers = &replica.consensus.peers;
    let is_gone = |node: NodeId| peers.starts_of(node) > 0 && peers.level_of(node).is_none();
    let status = replica.consensus.status();
    status.voters.iter().all(|voters| {
        let left = voters.iter().filter(|node| !is_gone(**node));
        left.count() > voters.len() / 2
    })
}
