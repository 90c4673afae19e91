//! Transfers the leadership of a group to another node: for operators, before a shutdown, or if the leader is too slow.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::machine::Machine;
use crate::replica::Replica;
use crate::types::{GroupId, NodeId};

use super::membership::{CHECK_EVERY, MemberError};
use super::{Groups, maintenance};

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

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
        }
        let consensus = Arc::clone(&replica.consensus);
        let transferring = self.runtime.spawn(async move {
            match to {
                Some(to) => maintenance::hand_to(&replica, to, TRANSFER_TIMEOUT).await,
                None => maintenance::hand_over(&replica, TRANSFER_TIMEOUT).await,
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
    /// On the leader: hands leadership to the best follower, if the connected followers are a majority without this
    /// node. Even if that message is lost, the heartbeats end, so that the followers elect a leader.
    pub async fn resign(&self) {
        let consensus = &self.consensus;
        let is_connected_follower =
            |node: &&NodeId| **node != consensus.this && consensus.peers.level_of(**node).is_some();
        let has_majority = |voters: &BTreeSet<NodeId>| {
            voters.iter().filter(is_connected_follower).count() > voters.len() / 2
        };
        if consensus.status().voters.iter().all(has_majority) {
            maintenance::hand_over(self, TRANSFER_TIMEOUT).await;
        }
    }
}
