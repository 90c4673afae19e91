//! Changes the members and the leader of a group.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{
    ChangeMembers, Precondition, RaftMetrics,
    async_runtime::watch::WatchReceiver,
    error::{ChangeMembershipError, ClientWriteError, RaftError},
    raft::ChangeMembershipRequest,
};

use super::{ChangeError, Consensus, voters_of};
use crate::{
    adapter::types::{Types, our_log_id},
    peer::identity::Member,
    types::{LogId, NodeId},
};

impl Consensus {
    /// openraft refuses to change the members until a new leader has committed an entry. A leader without a quorum stops
    /// waiting, and its change is refused.
    pub(crate) async fn wait_for_first_commit(&self) {
        let wait = self.raft.wait(Some(self.cut_off_after));
        let is_ready = |metrics: &RaftMetrics<Types>| {
            let author = metrics.cluster_committed.map(|id| id.leader_id);
            !metrics.state.is_leader() || author == Some(metrics.vote.leader_id)
        };
        drop(wait.metrics(is_ready, "the first commit").await);
    }

    /// The sets of voters before and after a change that is in progress, or else the only set. openraft adds or removes a
    /// single voter without a joint membership, so only the committed membership shows such a change.
    pub(crate) fn changing_voters(&self) -> Vec<BTreeSet<NodeId>> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let current = voters_of(metrics.membership_config.membership());
        let committed = voters_of(metrics.committed_membership_config.membership());
        match (committed.as_slice(), current.as_slice()) {
            ([before], [after]) if before != after => [committed, current].concat(),
            _ => current,
        }
    }

    pub(crate) async fn add_learner(&self, id: NodeId, member: Member) -> Result<(), ChangeError> {
        let added = self.raft.add_learner(id.0, member, false).await;
        added.map(drop).map_err(|cause| self.change_error(cause))
    }

    /// Replaces the voters, if the membership is still the one that was logged at `seen`.
    pub(crate) async fn change_voters(
        &self,
        voters: BTreeSet<NodeId>,
        seen: Option<LogId>,
    ) -> Result<(), ChangeError> {
        let voters = ChangeMembers::ReplaceAllVoters(voters.into_iter().map(|id| id.0).collect());
        let request =
            ChangeMembershipRequest::new(voters, false).with_preconditions([membership_is(seen)]);
        let changed = self.raft.change_membership_with_payload(request).await;
        changed.map(drop).map_err(|cause| self.change_error(cause))
    }

    /// Changes the addresses of a member, if the membership is still the one that was
    /// logged at `seen`. The voters stay the same.
    pub(crate) async fn set_member(
        &self,
        id: NodeId,
        member: Member,
        seen: Option<LogId>,
    ) -> Result<(), ChangeError> {
        self.wait_for_first_commit().await;
        let member = ChangeMembers::SetNodes(BTreeMap::from([(id.0, member)]));
        let request =
            ChangeMembershipRequest::new(member, false).with_preconditions([membership_is(seen)]);
        let changed = self.raft.change_membership_with_payload(request).await;
        changed.map(drop).map_err(|cause| self.change_error(cause))
    }

    pub(crate) async fn remove_learner(&self, id: NodeId) -> Result<(), ChangeError> {
        let removal = ChangeMembers::RemoveNodes(BTreeSet::from([id.0]));
        let removed = self.raft.change_membership(removal, false).await;
        removed.map(drop).map_err(|cause| self.change_error(cause))
    }

    /// The entry with the current membership.
    pub(crate) fn membership_at(&self) -> Option<LogId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.log_id().as_ref().map(our_log_id)
    }

    fn change_error(&self, cause: RaftError<Types, ClientWriteError<Types>>) -> ChangeError {
        match cause {
            RaftError::Fatal(_) => ChangeError::Stopped,
            RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => ChangeError::NotLeader {
                group: self.group,
                leader: to.leader_id.map(NodeId),
            },
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => ChangeError::Unknown,
            RaftError::APIError(ClientWriteError::PreconditionFailed(why)) => {
                ChangeError::Raced(why.to_string())
            }
            RaftError::APIError(ClientWriteError::ChangeMembershipError(why)) => match why {
                ChangeMembershipError::InProgress(_)
                | ChangeMembershipError::UncommittedLeaderLog(_) => {
                    ChangeError::Raced(why.to_string())
                }
                why => ChangeError::Refused(why.to_string()),
            },
        }
    }

    /// Hands leadership to `to`. This leader then writes nothing more in its term, even if the target dies.
    pub(crate) async fn transfer(&self, to: NodeId) -> Result<(), ChangeError> {
        self.raft
            .trigger()
            .transfer_leader(to.0)
            .await
            .map_err(|_| ChangeError::Stopped)
    }
}

/// The current membership is the one that was logged at `seen`.
fn membership_is(seen: Option<LogId>) -> Precondition<Types> {
    Precondition::LastMembershipLogId {
        last_membership_log_id: seen.map(crate::adapter::types::core_log_id),
    }
}
