//! Changes the members of a group: adds, replaces and removes nodes.
//!
//! One change runs at a time. A change that no majority could confirm is refused before it is written, since nothing
//! could be committed after it. The leader cannot remove itself. While a new node catches up, other changes wait for it,
//! but only as long as it responds.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::adapter::consensus::ChangeError;
use crate::machine::Machine;
use crate::peer::identity::{Member, NodeRef};
use crate::replica::Replica;
use crate::types::{GroupId, NodeId};

use super::Groups;
use super::catch_up::{CatchUp, STANDSTILL_MAX};
use super::forming::FormError;

/// How long a new replica may take to catch up before it votes, as long as it makes progress.
pub const CATCH_UP_MAX: Duration = Duration::from_hours(7 * 24);
/// A change is given up if the new node does not respond for this long.
const SILENT_MAX: Duration = Duration::from_secs(30);
/// A new node that restarts is back within this time. After that, nobody should wait for it without knowing.
const RESTARTED_WITHIN: Duration = Duration::from_secs(3);
/// How much later than the leader it may apply an entry when it begins to vote. The heartbeats that report this have
/// further time.
const LAG_MAX: Duration = Duration::from_secs(1);
/// How long the voters may take to confirm a change, unless the caller sets another limit.
pub const CHANGE_MAX: Duration = Duration::from_secs(30);
pub(super) const CHECK_EVERY: Duration = Duration::from_millis(50);

/// Why a change of the members failed.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// The new node is not usable.
    #[error(transparent)]
    Form(#[from] FormError),
    #[error("{0}")]
    Refused(String),
    #[error("node {} did not catch up within {within:?}; it does not vote yet, check its log and repeat the command", node.0)]
    Slow { node: NodeId, within: Duration },
}

#[derive(Debug, Clone)]
pub struct NewMember {
    pub peer_address: String,
    /// The address for clients. `None`: the one in the settings of the node.
    pub api_address: Option<String>,
    /// The member that the node replaces.
    pub replaces: Option<NodeId>,
}

/// A node that votes after a call to add it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddedMember {
    pub node: NodeId,
    /// Whether it has voted before the call, so that nothing has changed.
    pub was_voter: bool,
}

/// A new node that does not vote yet. Other members cannot change before it does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JoiningNode {
    pub group: GroupId,
    pub node: NodeId,
    pub last_contact: Instant,
}

impl JoiningNode {
    /// How long the node has not responded.
    pub fn silent_for(&self) -> Duration {
        self.last_contact.elapsed()
    }
}

impl<M: Machine> Groups<M> {
    /// The node that joins a group now, if this node leads the group.
    pub fn joining(&self) -> Option<JoiningNode> {
        *self.joining.lock()
    }

    /// Waits until no other change of the members runs. Fails at once if that one waits for a node that is down.
    pub(super) async fn begin_change(
        &self,
    ) -> Result<tokio::sync::MutexGuard<'_, ()>, MemberError> {
        let wait_for_problem = async {
            loop {
                let silent = self
                    .joining()
                    .filter(|joining| joining.silent_for() > RESTARTED_WITHIN);
                if let Some(joining) = silent {
                    return occupied_by(&joining);
                }
                tokio::time::sleep(CHECK_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            changing = self.changing.lock() => Ok(changing),
            problem = wait_for_problem => Err(problem),
        }
    }

    pub(super) fn replica(&self, group: GroupId) -> Result<Replica<M>, MemberError> {
        let replicas = self.replicas.borrow();
        let found = replicas.iter().find(|r| r.group() == group).cloned();
        found.ok_or_else(|| MemberError::Refused("this node belongs to no cluster yet".to_owned()))
    }

    /// On the leader of `group`: makes the node at `peer_address` a voter, in place of
    /// `replaces` if that is given. Without `api_address` the node's own setting is used.
    /// Returns the id of the node. After an error, the same call continues where it stopped.
    pub async fn add(
        self: &Arc<Self>,
        group: GroupId,
        peer_address: &str,
        api_address: Option<String>,
        replaces: Option<NodeId>,
    ) -> Result<NodeId, MemberError> {
        let new = NewMember {
            peer_address: peer_address.to_owned(),
            api_address,
            replaces,
        };
        let added = self.add_within(group, new, CATCH_UP_MAX).await?;
        Ok(added.node)
    }

    /// Like [`Groups::add`], with another limit for the time that the new node needs to catch up.
    pub async fn add_within(
        self: &Arc<Self>,
        group: GroupId,
        new: NewMember,
        within: Duration,
    ) -> Result<AddedMember, MemberError> {
        let this = Arc::clone(self);
        let changing = self.runtime.spawn(async move {
            let _changing = this.begin_change().await?;
            this.add_member(group, &new, within).await
        });
        changing
            .await
            .map_err(|cause| MemberError::Refused(format!("the change was interrupted: {cause}")))?
    }

    async fn add_member(
        &self,
        group: GroupId,
        new: &NewMember,
        within: Duration,
    ) -> Result<AddedMember, MemberError> {
        let replica = self.replica(group)?;
        let status = Self::status_for_change(&replica).await?;
        let level = replica.proposer.level();
        let (node, mut member) = self.identify(&new.peer_address, level).await?;
        if let Some(api_address) = &new.api_address {
            member.api_address.clone_from(api_address);
        }
        let mut voters: BTreeSet<NodeId> = status.voters.iter().flatten().copied().collect();
        let known = status.members.get(&node.id);
        let is_known = known.is_some_and(|member| member.incarnation == node.incarnation);
        let is_voter = is_known && voters.contains(&node.id);
        let replaced = new.replaces.filter(|old| voters.contains(old));
        // With two sets of voters, an earlier call was interrupted, and this one continues it.
        if is_voter && status.voters.len() == 1 {
            match new.replaces {
                Some(old) if voters.contains(&old) => {
                    return Err(no_replacement(node.id, old, &new.peer_address));
                }
                // An earlier call has done it.
                Some(old) => self.verify_was_member(old)?,
                None => {}
            }
            return Ok(AddedMember {
                node: node.id,
                was_voter: true,
            });
        }
        self.verify_can_join(group, node, &voters, new.replaces)?;
        if !is_voter {
            Self::verify_majority(&replica, &voters).await?;
            self.reserve_new(&replica, node.id, &member, &new.peer_address)
                .await?;
            self.identity.learn(node.id, node.incarnation);
            tracing::info!(
                group = group.0,
                node = node.id.0,
                "a new member is catching up"
            );
            let catching_up = async {
                replica.consensus.add_learner(node.id, member).await?;
                tokio::select! {
                    caught_up = Self::catch_up(&replica, node.id) => caught_up,
                    silent = self.lose_contact(group, node.id) => Err(silent),
                    slow = Self::stand_still(&replica, node.id, within) => Err(slow),
                }
            };
            let timeout = |within: Duration| MemberError::Slow {
                node: node.id,
                within,
            };
            let caught_up = self.limited(within, catching_up.boxed(), timeout).await;
            *self.joining.lock() = None;
            caught_up?;
        }
        voters.insert(node.id);
        if let Some(old) = replaced {
            voters.remove(&old);
        }
        self.change_voters(&replica, voters, CHANGE_MAX.min(within))
            .await?;
        Ok(AddedMember {
            node: node.id,
            was_voter: false,
        })
    }

    fn verify_can_join(
        &self,
        group: GroupId,
        node: NodeRef,
        voters: &BTreeSet<NodeId>,
        replaces: Option<NodeId>,
    ) -> Result<(), MemberError> {
        let known = self.identity.known_incarnation(node.id);
        if known.is_some_and(|known| known != node.incarnation) {
            return Err(MemberError::Refused(format!(
                "node id {} was used in this cluster with another disk; start the node under a new id",
                node.id.0
            )));
        }
        match replaces {
            // If the new node votes already, an earlier call has removed the old one.
            Some(old) if !voters.contains(&old) && !voters.contains(&node.id) => {
                Err(MemberError::Refused(format!(
                    "node {} is not a member of partition {}",
                    old.0, group.0
                )))
            }
            Some(old) if old == self.settings.node => Err(self.cannot_remove_leader(group)),
            Some(_) | None => Ok(()),
        }
    }

    fn cannot_remove_leader(&self, group: GroupId) -> MemberError {
        MemberError::Refused(format!(
            "node {} leads partition {}; move leadership first (`holdfast cluster transfer-leader`), then repeat",
            self.settings.node.0, group.0
        ))
    }

    /// Replaces the voters, if a majority of the new ones and of the current ones responds.
    async fn change_voters(
        &self,
        replica: &Replica<M>,
        voters: BTreeSet<NodeId>,
        within: Duration,
    ) -> Result<(), MemberError> {
        Self::verify_majority(replica, &voters).await?;
        let names = ids(&voters);
        let seen = replica.consensus.membership_at();
        let changing = async {
            let changed = replica.consensus.change_voters(voters, seen).await;
            changed.map_err(MemberError::from)
        };
        let timeout = |within: Duration| {
            MemberError::Refused(format!(
                "the change was not confirmed within {within:?}; start the nodes that are down and repeat the command, or abort the change"
            ))
        };
        let changed = self.limited(within, changing.boxed(), timeout).await;
        if let Err(why) = &changed {
            let group = replica.group().0;
            tracing::warn!(group, voters = %names, %why, "the members were not changed");
        }
        changed
    }

    /// Fails if no majority of the current voters or of `voters` responds. A change could
    /// then not be committed, and nothing else after it.
    pub(super) async fn verify_majority(
        replica: &Replica<M>,
        voters: &BTreeSet<NodeId>,
    ) -> Result<(), MemberError> {
        // Only responses from now on count: a node that has just died had responded shortly before.
        let moment = replica.consensus.now();
        let current = replica.consensus.status().voters;
        let find_missing = |set: &BTreeSet<NodeId>, remedy| {
            missing_majority(set, &replica.consensus.responded_since(moment, set), remedy)
        };
        let find_problem = || {
            let mut sets = current.iter();
            let now = sets.find_map(|set| find_missing(set, WITHOUT_QUORUM));
            now.or_else(|| find_missing(voters, WITHOUT_LATER_QUORUM))
        };
        let began = Instant::now();
        while let Some(why) = find_problem() {
            if began.elapsed() > replica.consensus.cut_off_after {
                return Err(MemberError::Refused(why));
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
        Ok(())
    }

    /// Runs a part of a change until it is done, takes longer than `within`, or is aborted.
    pub(super) async fn limited(
        &self,
        within: Duration,
        part: BoxFuture<'_, Result<(), MemberError>>,
        timeout: impl FnOnce(Duration) -> MemberError,
    ) -> Result<(), MemberError> {
        tokio::select! {
            done = part => done,
            () = tokio::time::sleep(within) => Err(timeout(within)),
            () = self.aborting.notified() => {
                Err(MemberError::Refused("the change was aborted".to_owned()))
            }
        }
    }

    /// On the leader of `group`: ends a change of the members that hangs, and restores the previous voters. Nodes that
    /// do not vote yet are removed. A change that was written cannot be undone before a majority responds. Returns
    /// whether there was a change.
    pub async fn abort_change(self: &Arc<Self>, group: GroupId) -> Result<bool, MemberError> {
        let this = Arc::clone(self);
        let aborting = self.runtime.spawn(async move {
            let was_changing = this.changing.try_lock().is_err();
            let _changing = loop {
                this.aborting.notify_waiters(); // repeated, since the change may not have waited for it
                let ended = tokio::time::timeout(CHECK_EVERY, this.changing.lock()).await;
                if let Ok(ended) = ended {
                    break ended;
                }
            };
            let restored = this.restore_voters(group).await;
            restored.map(|was_restored| was_changing || was_restored)
        });
        aborting
            .await
            .map_err(|cause| MemberError::Refused(format!("the abort was interrupted: {cause}")))?
    }

    /// Returns whether the members were different.
    async fn restore_voters(&self, group: GroupId) -> Result<bool, MemberError> {
        let replica = self.replica(group)?;
        let status = Self::status_for_change(&replica).await?;
        let mut voters: BTreeSet<NodeId> = status.voters.iter().flatten().copied().collect();
        let mut was_restored = false;
        if let [before, _, ..] = status.voters.as_slice() {
            voters.clone_from(before);
            self.change_voters(&replica, voters.clone(), CHANGE_MAX)
                .await?;
            was_restored = true;
        }
        let members = replica.consensus.status().members;
        for learner in members.keys().filter(|id| !voters.contains(*id)) {
            self.remove_learner(&replica, *learner).await?;
            was_restored = true;
        }
        Ok(was_restored)
    }

    async fn remove_learner(
        &self,
        replica: &Replica<M>,
        learner: NodeId,
    ) -> Result<(), MemberError> {
        let removing = async {
            loop {
                match replica.consensus.remove_learner(learner).await {
                    // The aborted change may not be committed yet.
                    Err(ChangeError::Raced(_)) => tokio::time::sleep(CHECK_EVERY).await,
                    removed => return removed.map_err(MemberError::from),
                }
            }
        };
        let timeout = |within: Duration| {
            MemberError::Refused(format!(
                "the removal of node {} was not confirmed within {within:?}; check `holdfast cluster status`",
                learner.0
            ))
        };
        self.limited(CHANGE_MAX, removing.boxed(), timeout).await
    }

    /// Stores the cluster with its current members on a node that joins.
    async fn reserve_new(
        &self,
        replica: &Replica<M>,
        id: NodeId,
        member: &Member,
        peer_address: &str,
    ) -> Result<(), MemberError> {
        let reservation = self.reservation();
        let mut reservation = reservation
            .ok_or_else(|| MemberError::Refused("this node belongs to no cluster".to_owned()))?;
        reservation.members = replica.consensus.status().members;
        reservation.members.insert(id, member.clone());
        Ok(self.reserve_joiner(peer_address, &reservation).await?)
    }

    /// Fails if this node does not lead the group.
    pub(super) fn leader_status(
        replica: &Replica<M>,
    ) -> Result<crate::replica::Status, MemberError> {
        let status = replica.consensus.status();
        if status.is_leader {
            return Ok(status);
        }
        let (group, leader) = (replica.group(), status.leader);
        Err(ChangeError::NotLeader { group, leader }.into())
    }

    /// Like `leader_status`, with the voters before and after any change that is not committed yet.
    async fn status_for_change(
        replica: &Replica<M>,
    ) -> Result<crate::replica::Status, MemberError> {
        replica.consensus.wait_for_first_commit().await;
        let mut status = Self::leader_status(replica)?;
        status.voters = replica.consensus.changing_voters();
        Ok(status)
    }

    /// Waits until a new node has applied the log. A node that has only stored it could neither answer reads nor lead.
    /// The log grows meanwhile, so this is repeated until it takes little time.
    async fn catch_up(replica: &Replica<M>, id: NodeId) -> Result<(), MemberError> {
        loop {
            let (wanted, began) = (*replica.applied().borrow(), Instant::now());
            while replica.consensus.pulses.applied_by(id) < Some(wanted) {
                tokio::time::sleep(CHECK_EVERY).await;
                Self::leader_status(replica)?; // the next leader continues the change
            }
            if began.elapsed() <= LAG_MAX + replica.consensus.cut_off_after {
                return Ok(());
            }
        }
    }

    /// Returns when a node that joins has neither copied more of the state nor reduced its lag for `STANDSTILL_MAX`. A time
    /// that the caller has chosen holds instead.
    async fn stand_still(replica: &Replica<M>, node: NodeId, within: Duration) -> MemberError {
        let mut catch_up = CatchUp::new();
        while within != CATCH_UP_MAX || !catch_up.stands_still() {
            tokio::time::sleep(LAG_MAX).await;
            let copy = replica
                .state_copies()
                .into_iter()
                .find(|copy| copy.node == node);
            let bytes = copy.map_or(0, |copy| copy.progress.bytes);
            let applied = replica.consensus.pulses.applied_by(node).unwrap_or(0);
            let lag = replica.applied().borrow().saturating_sub(applied);
            catch_up.note(bytes, lag);
        }
        let within = STANDSTILL_MAX;
        MemberError::Slow { node, within }
    }

    /// Returns when a node that joins has not responded for `SILENT_MAX`. Copying the state may take much longer, but the
    /// connection on which the node reports itself stays open in that time.
    async fn lose_contact(&self, group: GroupId, node: NodeId) -> MemberError {
        let mut last_contact = Instant::now();
        loop {
            if self.peers.level_of(node).is_some() {
                last_contact = Instant::now();
            }
            *self.joining.lock() = Some(JoiningNode {
                group,
                node,
                last_contact,
            });
            if last_contact.elapsed() >= SILENT_MAX {
                return MemberError::Refused(format!(
                    "node {id} has not responded for {SILENT_MAX:?}, so it does not vote yet; start it and repeat the command, or \
                     run `holdfast cluster remove {id}`",
                    id = node.0
                ));
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    /// On the leader of `group`: removes a node.
    pub async fn remove(self: &Arc<Self>, group: GroupId, node: NodeId) -> Result<(), MemberError> {
        self.remove_within(group, node, CHANGE_MAX).await
    }

    /// Like [`Groups::remove`], with another time limit.
    pub async fn remove_within(
        self: &Arc<Self>,
        group: GroupId,
        node: NodeId,
        within: Duration,
    ) -> Result<(), MemberError> {
        let this = Arc::clone(self);
        let changing = self.runtime.spawn(async move {
            let _changing = this.begin_change().await?;
            this.remove_member(group, node, within).await
        });
        changing
            .await
            .map_err(|cause| MemberError::Refused(format!("the change was interrupted: {cause}")))?
    }

    async fn remove_member(
        &self,
        group: GroupId,
        node: NodeId,
        within: Duration,
    ) -> Result<(), MemberError> {
        let replica = self.replica(group)?;
        let status = Self::status_for_change(&replica).await?;
        let mut voters: BTreeSet<NodeId> = status.voters.iter().flatten().copied().collect();
        let has_others = voters.iter().any(|voter| *voter != node);
        if node == self.settings.node && has_others {
            return Err(self.cannot_remove_leader(group));
        }
        if voters.remove(&node) {
            if voters.is_empty() {
                return Err(MemberError::Refused(
                    "the last node cannot be removed".to_owned(),
                ));
            }
            self.change_voters(&replica, voters, within).await?;
        } else if status.members.contains_key(&node) {
            self.remove_learner(&replica, node).await?;
        } else {
            self.verify_was_member(node)?; // an earlier call may have removed it
        }
        Ok(())
    }

    fn verify_was_member(&self, node: NodeId) -> Result<(), MemberError> {
        if self.identity.known_incarnation(node).is_some() {
            return Ok(());
        }
        Err(MemberError::Refused(format!(
            "node {} was never in this cluster; `holdfast cluster status` lists its nodes",
            node.0
        )))
    }
}

/// Only a new node can replace another one. A member would leave the cluster with one node less.
fn no_replacement(node: NodeId, old: NodeId, address: &str) -> MemberError {
    let (node, old) = (node.0, old.0);
    MemberError::Refused(if node == old {
        format!("node {node} itself is at {address}; name the address of the new node")
    } else {
        format!(
            "node {node} at {address} is a member already, so it cannot replace node {old}; name the address of a new node, or run \
             `holdfast cluster remove {old}`"
        )
    })
}

/// Why the members cannot change while another node joins.
fn occupied_by(joining: &JoiningNode) -> MemberError {
    MemberError::Refused(format!(
        "node {} is joining the cluster, but has not responded for {} s, and members change one at a time; start it, or give up \
         with `holdfast cluster remove --abort`, then repeat the command",
        joining.node.0,
        joining.silent_for().as_secs()
    ))
}

fn ids(nodes: &BTreeSet<NodeId>) -> String {
    let ids: Vec<String> = nodes.iter().map(|node| node.0.to_string()).collect();
    ids.join(", ")
}

/// What else to do if nodes are missing for a majority now. No node can be replaced then.
const WITHOUT_QUORUM: &str = "or run `holdfast recover` if their data is lost for good";
/// What else to do if nodes would be missing for a majority after a change.
const WITHOUT_LATER_QUORUM: &str =
    "or replace them, because nothing could be written after this change";

/// Explains which nodes are missing for a majority of `voters`. `None`: enough of them respond.
fn missing_majority(
    voters: &BTreeSet<NodeId>,
    responding: &BTreeSet<NodeId>,
    remedy: &str,
) -> Option<String> {
    let (needed, found) = (voters.len() / 2 + 1, responding.len());
    if found >= needed {
        return None;
    }
    let does = if found == 1 { "does" } else { "do" };
    Some(format!(
        "{needed} of {} voters would have to answer, {found} {does}; start the missing nodes ({}), {remedy}",
        voters.len(),
        ids(&(voters - responding))
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn a_change_without_a_majority_is_refused_with_the_missing_nodes() {
        let missing = |voters: &[u64], responding: &[u64]| {
            missing_majority(&nodes(voters), &nodes(responding), WITHOUT_QUORUM)
        };
        let why = missing(&[1, 2, 3], &[1]).unwrap();
        assert!(
            why.starts_with("2 of 3 voters would have to answer, 1 does;"),
            "{why}"
        );
        assert!(why.contains("missing nodes (2, 3)"), "{why}");
        assert!(why.contains("`holdfast recover`"), "{why}");
        assert_eq!(missing(&[1, 2, 3], &[1, 3]), None);
        assert_eq!(missing(&[1], &[1]), None);
    }
}
