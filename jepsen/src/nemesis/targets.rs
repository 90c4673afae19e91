//! Chooses the nodes that a fault hits, and reserves them.
//!
//! A reserved node is hit by no other fault, and a majority of the nodes always stays healthy. A fault without a target
//! is recorded as skipped, with the reason.

use std::sync::Arc;

use crate::dice::Dice;
use crate::records::FaultStatus::Skipped;
use crate::run::{Injection, Leader, Member, Reservation, Testbed};

/// How often a fault on any node hits a leader, in percent. Leaders are the more interesting targets.
pub(super) const LEADER_PERCENT: u64 = 65;

/// The leader of a random group.
pub(super) async fn random_leader(testbed: &Testbed, dice: &mut Dice) -> Option<Leader> {
    let group = dice.between(1, u64::from(testbed.options.partitions.max(1)));
    testbed.leader(u32::try_from(group).unwrap_or(1)).await
}

/// A random node that leads no group. If every node leads one, it is any node.
pub(super) async fn random_follower(testbed: &Testbed, dice: &mut Dice) -> Option<Arc<Member>> {
    let mut leaders = Vec::new();
    for group in 1..=testbed.options.partitions {
        leaders.push(testbed.leader(group).await?.member.id);
    }
    let members = testbed.members();
    let mut followers = members.clone();
    followers.retain(|member| !leaders.contains(&member.id));
    if followers.is_empty() {
        followers = members;
    }
    Some(Arc::clone(dice.pick(&followers)))
}

/// A random leader with this probability, otherwise a random follower.
async fn random_node(
    testbed: &Testbed,
    dice: &mut Dice,
    leader_percent: u64,
) -> Option<(Arc<Member>, Option<Leader>)> {
    if dice.chance(leader_percent) {
        let leader = random_leader(testbed, dice).await?;
        return Some((Arc::clone(&leader.member), Some(leader)));
    }
    Some((random_follower(testbed, dice).await?, None))
}

/// A random leader, without a reservation.
pub(super) async fn find_leader(
    testbed: &Testbed,
    dice: &mut Dice,
    fault: &Injection,
) -> Option<Leader> {
    or_skip(fault, random_leader(testbed, dice).await)
}

/// A random node, without a reservation.
pub(super) async fn find_node(
    testbed: &Testbed,
    dice: &mut Dice,
    fault: &Injection,
    leader_percent: u64,
) -> Option<Arc<Member>> {
    let node = random_node(testbed, dice, leader_percent).await;
    or_skip(fault, node).map(|(member, _)| member)
}

/// Reserves the leader of a random group.
pub(super) async fn reserve_leader(
    testbed: &Arc<Testbed>,
    dice: &mut Dice,
    fault: &Injection,
) -> Option<(Leader, Reservation)> {
    let leader = find_leader(testbed, dice, fault).await?;
    let reservation = reserve(testbed, fault, &leader.member)?;
    Some((leader, reservation))
}

/// Reserves a random node that leads no group.
pub(super) async fn reserve_follower(
    testbed: &Arc<Testbed>,
    dice: &mut Dice,
    fault: &Injection,
) -> Option<(Arc<Member>, Reservation)> {
    let member = or_skip(fault, random_follower(testbed, dice).await)?;
    let reservation = reserve(testbed, fault, &member)?;
    Some((member, reservation))
}

/// Reserves a random node. The leader is set if the node was chosen as one.
pub(super) async fn reserve_node(
    testbed: &Arc<Testbed>,
    dice: &mut Dice,
    fault: &Injection,
    leader_percent: u64,
) -> Option<(Arc<Member>, Option<Leader>, Reservation)> {
    let node = random_node(testbed, dice, leader_percent).await;
    let (member, leader) = or_skip(fault, node)?;
    let reservation = reserve(testbed, fault, &member)?;
    Some((member, leader, reservation))
}

/// Reserves this node for a fault, which is recorded as skipped if too few other nodes are healthy.
pub(super) fn reserve(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    member: &Member,
) -> Option<Reservation> {
    let reservation = testbed.reserve(&[member.id]);
    if reservation.is_none() {
        let reason = "too few other nodes are healthy";
        fault.record(&[&member.name], Skipped, reason);
    }
    reservation
}

fn or_skip<T>(fault: &Injection, target: Option<T>) -> Option<T> {
    if target.is_none() {
        fault.record(&[], Skipped, "there is no leader");
    }
    target
}
