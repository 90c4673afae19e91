//! Spreads the leaders of the partitions evenly over the nodes.
//!
//! Only the node that leads most partitions acts, and it hands over one at a time. It waits until neither the leaders nor
//! the nodes that are up have changed for a while, so a node that restarts again and again gets none.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use holdfast_raft::{DiskSpace, GroupId, NodeId};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    api::{Api, cluster::members::Members},
    machine::SnapshotRows,
    partitions::{FIRST_PARTITION, Partition},
    settings::cluster,
    stop::stopped,
};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A partition has no leader until its next one has all entries.
const LAG_MAX: u64 = 1_000;

/// The leaders of all partitions, and the nodes that could lead.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Distribution {
    leaders: BTreeMap<u32, NodeId>,
    candidates: BTreeSet<NodeId>,
}

impl Distribution {
    /// `None` while a partition has no leader, or its members change.
    fn of(api: &Api) -> Option<Self> {
        let mut leaders = BTreeMap::new();
        let mut candidates: Option<BTreeSet<NodeId>> = None;
        for partition in api.partitions.all() {
            leaders.insert(partition.number, partition.known_leader()?);
            let [mut voters] = <[_; 1]>::try_from(partition.replica.status().voters).ok()?;
            let members = Members::of(&partition.replica).all;
            voters.retain(|node| members.get(node).is_some_and(|member| member.is_up));
            candidates
                .get_or_insert_with(|| voters.clone())
                .retain(|node| voters.contains(node));
        }
        let mut candidates = candidates?;
        candidates.retain(|node| api.groups.disk_space_of(*node) == DiskSpace::Enough);
        Some(Self {
            leaders,
            candidates,
        })
    }

    fn led_by(&self, node: NodeId) -> usize {
        self.leaders
            .values()
            .filter(|leader| **leader == node)
            .count()
    }

    /// The node to which `this` one should give a partition.
    fn receiver(&self, this: NodeId) -> Option<NodeId> {
        let leaders = self.leaders.values().copied();
        let busiest = leaders.max_by_key(|node| (self.led_by(*node), *node))?;
        let candidates = self.candidates.iter().copied();
        let idlest = candidates.min_by_key(|node| self.led_by(*node))?;
        (busiest == this && self.led_by(this) > self.led_by(idlest) + 1).then_some(idlest)
    }
}

pub(super) async fn follow(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    tokio::select! {
        biased;
        () = stopped(&mut stop) => {}
        () = spread_regularly(&api) => {}
    }
}

async fn spread_regularly(api: &Api) {
    let (mut known, mut known_since) = (None, Instant::now());
    loop {
        sleep(CHECK_INTERVAL).await;
        if api.partitions.all().len() < 2 {
            continue;
        }
        let current = Distribution::of(api);
        if current != known {
            (known, known_since) = (current, Instant::now());
        }
        let is_steady = || spread_after(api).is_some_and(|after| known_since.elapsed() >= after);
        if let Some(distribution) = &mut known
            && let Some(to) = distribution.receiver(api.groups.this().id)
            && is_steady()
        {
            match hand_over_one(api, to).await {
                // This is no reason to wait again.
                Some(partition) => drop(distribution.leaders.insert(partition, to)),
                None => known_since = Instant::now(),
            }
        }
    }
}

/// `None` if leaders never spread, or if the setting cannot be read.
fn spread_after(api: &Api) -> Option<Duration> {
    let first = api.partitions.get(FIRST_PARTITION)?;
    first
        .replica
        .look(|rows| cluster::spread_after(&SnapshotRows(rows)).ok()?)
}

/// Returns the partition that the other node leads now.
async fn hand_over_one(api: &Api, to: NodeId) -> Option<u32> {
    let mut partitions = api.partitions.all().into_iter().rev();
    let partition =
        partitions.find(|partition| partition.is_led_here() && has_caught_up(partition, to))?;
    let group = partition.number;
    tracing::info!(
        group,
        to = to.0,
        "hands over the leadership, so that the leaders are spread over the nodes"
    );
    if let Err(error) = api.groups.transfer(GroupId(group), Some(to)).await {
        tracing::warn!(group, to = to.0, %error, "cannot spread the leaders");
        return None;
    }
    Some(group)
}

fn has_caught_up(partition: &Partition, node: NodeId) -> bool {
    let status = partition.replica.status();
    let matched = status.replication.get(&node).copied().flatten();
    matched.is_some_and(|matched| status.last_log.unwrap_or(0).saturating_sub(matched) <= LAG_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The node that each of the nodes 1 to 3 gives a partition to, or 0.
    fn receivers(leaders: &[u64], candidates: &[u64]) -> [u64; 3] {
        let distribution = Distribution {
            leaders: (1..).zip(leaders.iter().copied().map(NodeId)).collect(),
            candidates: candidates.iter().copied().map(NodeId).collect(),
        };
        [1, 2, 3].map(|node| distribution.receiver(NodeId(node)).map_or(0, |to| to.0))
    }

    #[test]
    fn only_the_busiest_node_hands_over_and_only_until_the_leaders_are_even() {
        let all = [1, 2, 3];
        assert_eq!(receivers(&[1, 1, 1], &all), [2, 0, 0]);
        assert_eq!(receivers(&[1, 1, 2], &all), [3, 0, 0]);
        assert_eq!(receivers(&[1, 1, 2, 2], &all), [0, 3, 0]);
        assert_eq!(receivers(&[1, 1, 2, 3], &all), [0, 0, 0]);
    }

    #[test]
    fn a_node_that_cannot_lead_gets_no_partition() {
        assert_eq!(receivers(&[1, 1, 2], &[1, 2]), [0, 0, 0]);
        assert_eq!(receivers(&[1, 1, 1], &[1, 3]), [3, 0, 0]);
    }
}
