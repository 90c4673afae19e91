//! Replaces a leader that is unfit: it hands over, and if it does not, its followers take over.
//!
//! Neither way waits for the disk, the API or the tasks of that leader.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::transfer::hand_to;
use crate::fitness::{Limits, moves::Moves, verdict::Slowness};
use crate::machine::Machine;
use crate::replica::Replica;
use crate::types::NodeId;

/// A follower may learn only this much later that its last leader was unfit.
const REPORTED_WITHIN: Duration = Duration::from_millis(500);

/// Runs until the group has ended.
pub(super) async fn replace_each<M: Machine>(replica: &Replica<M>, limits: Limits) {
    let fitness = &replica.consensus.peers.fitness;
    let (mut verdicts, mut hints) = (fitness.slow.subscribe(), replica.watch_leader());
    let mut moves = Moves::new(limits);
    let mut leader = None;
    let mut last_leader: Option<(NodeId, Instant)> = None;
    loop {
        let current = hints.borrow_and_update().leader;
        if let Some(last) =
            std::mem::replace(&mut leader, current).filter(|last| Some(*last) != current)
        {
            last_leader = Some((last, Instant::now()));
        }
        if let Some((node, until)) = last_leader
            && until.elapsed() < REPORTED_WITHIN
            && let Some(slowness) = fitness.unfit(node)
        {
            moves.note(slowness);
            last_leader = None;
        }
        if let Some(node) = leader
            && let Some(slowness) = fitness.unfit(node)
            && moves.is_due(slowness)
        {
            replace(replica, node, slowness, limits).await;
            moves.note(slowness);
            leader = None; // This move is counted.
            sleep(limits.patience).await;
        }
        tokio::select! {
            biased;
            changed = hints.changed() => if changed.is_err() { return },
            _ = verdicts.changed() => {}
        }
    }
}

async fn replace<M: Machine>(
    replica: &Replica<M>,
    leader: NodeId,
    slowness: Slowness,
    limits: Limits,
) {
    let consensus = &replica.consensus;
    if leader != consensus.this {
        // The leader knows best which follower has all entries, so it gets the first try.
        sleep(limits.timings.election_max).await;
        if consensus.peers.fitness.unfit(leader).is_some() {
            consensus.replace_leader(leader).await;
        }
    } else if let Some(successor) = replica.successors().first() {
        tracing::warn!(
            group = replica.group().0,
            to = successor.node.0,
            stage = slowness.stage.name(),
            "hands over the leadership, because this node is much slower than the others"
        );
        hand_to(replica, successor.node, consensus.cut_off_after).await;
    }
}
