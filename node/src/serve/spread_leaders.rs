//! Spreads the leaders of the partitions evenly over the nodes, or over those of the preferred site.
//!
//! Only the node that leads most partitions acts, and it hands over one at a time. It waits until neither the leaders nor
//! the nodes that are up have changed for a while, so a node that restarts again and again gets none. Neither does one that
//! has recently been unfit.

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
    api::{
        Api,
        cluster::sites::{self, spread_after},
    },
    partitions::Partition,
    stop::stopped,
};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const CATCH_UP_CHECK_INTERVAL: Duration = Duration::from_millis(10);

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
        for partition in api.partitions.all() {
            leaders.insert(partition.number, partition.known_leader()?);
        }
        let candidates = candidates(api, Duration::ZERO)?;
        Some(Self {
            leaders,
            candidates,
        })
    }

    /// Leaves out all other sites, unless no node of the preferred one can lead.
    fn within_site(mut self, is_preferred: impl Fn(NodeId) -> bool) -> Self {
        let mut nodes = self.candidates.iter().chain(self.leaders.values());
        if nodes.any(|node| is_preferred(*node)) {
            self.candidates.retain(|node| is_preferred(*node));
            self.leaders.retain(|_, leader| is_preferred(*leader));
        }
        self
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

/// The other nodes that could lead each partition, and have been steady for this time. `None` while the members change.
fn candidates(api: &Api, steady_for: Duration) -> Option<BTreeSet<NodeId>> {
    let mut candidates: Option<BTreeSet<NodeId>> = None;
    for partition in api.partitions.all() {
        if partition.replica.status().voters.len() != 1 {
            return None;
        }
        let mut successors = partition.replica.successors();
        successors.retain(|successor| {
            successor.space == DiskSpace::Enough && successor.is_steady(steady_for)
        });
        let nodes: BTreeSet<NodeId> = successors.iter().map(|successor| successor.node).collect();
        candidates
            .get_or_insert_with(|| nodes.clone())
            .retain(|node| nodes.contains(node));
    }
    candidates
}

/// The node of the preferred site that takes over when this one shuts down.
pub(super) async fn successor_in_site(api: &Api, partition: &Partition) -> Option<NodeId> {
    let mut nodes = Vec::from_iter(candidates(api, Duration::ZERO)?);
    nodes.retain(|node| sites::is_preferred(api, *node));
    first_to_catch_up(api, partition, &nodes).await
}

pub(super) async fn follow(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    tokio::select! {
        biased;
        () = stopped(&mut stop) => {}
        () = spread_regularly(&api) => {}
        () = return_regularly(&api) => {}
    }
}

async fn spread_regularly(api: &Api) {
    let (mut known, mut known_since) = (None, Instant::now());
    loop {
        sleep(CHECK_INTERVAL).await;
        if api.partitions.all().len() < 2 {
            continue;
        }
        let is_preferred = |node| sites::is_preferred(api, node);
        let current = Distribution::of(api).map(|all| all.within_site(is_preferred));
        if current != known {
            (known, known_since) = (current, Instant::now());
        }
        if let Some(distribution) = &mut known
            && let Some(to) = distribution.receiver(api.groups.this().id)
            && let Some(wait) = spread_after(api).filter(|wait| known_since.elapsed() >= *wait)
            && candidates(api, wait).is_some_and(|steady| steady.contains(&to))
        {
            match hand_over_one(api, to).await {
                // This is no reason to wait again.
                Some(partition) => drop(distribution.leaders.insert(partition, to)),
                None => known_since = Instant::now(),
            }
        }
    }
}

/// Gives the partitions that this node leads outside the preferred site to the nodes there.
async fn return_regularly(api: &Api) {
    // The last known leader of each partition, and since when it leads.
    let mut leaders: BTreeMap<u32, (NodeId, Instant)> = BTreeMap::new();
    loop {
        sleep(CHECK_INTERVAL).await;
        if sites::preferred(api).is_none() || sites::is_preferred(api, api.groups.this().id) {
            leaders.clear();
            continue;
        }
        for partition in api.partitions.all() {
            let Some(leader) = partition.known_leader() else {
                continue;
            };
            let (known, since) = leaders
                .entry(partition.number)
                .or_insert((leader, Instant::now()));
            if *known != leader {
                note_loss_of_partition(api, &partition, *known, leader);
                (*known, *since) = (leader, Instant::now());
            }
            // Workers that are still looking for a new leader have no time left for another change.
            if let Some(wait) = spread_after(api).filter(|wait| since.elapsed() >= *wait)
                && partition.is_led_here()
            {
                return_to_site(api, &partition, wait).await;
            }
        }
    }
}

/// A node of the preferred site may be up and seem fit, and yet keep losing elections.
fn note_loss_of_partition(api: &Api, partition: &Partition, from: NodeId, to: NodeId) {
    let is_up = partition
        .replica
        .successors()
        .iter()
        .any(|successor| successor.node == from);
    if is_up && sites::is_preferred(api, from) && !sites::is_preferred(api, to) {
        api.groups.note_setback(from);
    }
}

async fn return_to_site(api: &Api, partition: &Partition, wait: Duration) {
    let (group, distribution) = (partition.number, Distribution::of(api).unwrap_or_default());
    let mut receivers = Vec::from_iter(candidates(api, wait).unwrap_or_default());
    receivers.retain(|node| sites::is_preferred(api, *node));
    receivers.sort_by_key(|node| distribution.led_by(*node));
    let Some(to) = first_to_catch_up(api, partition, &receivers).await else {
        return;
    };
    tracing::info!(
        group,
        to = to.0,
        "hands over the leadership to the preferred site"
    );
    if let Err(error) = api.groups.transfer(GroupId(group), Some(to)).await {
        tracing::warn!(group, to = to.0, %error, "cannot move the leader to the preferred site");
        api.groups.note_setback(to);
    }
}

/// Returns the partition that the other node leads now.
async fn hand_over_one(api: &Api, to: NodeId) -> Option<u32> {
    let mut partitions = api.partitions.all().into_iter().rev();
    let partition = loop {
        let led = partitions.find(|partition| partition.is_led_here())?;
        if first_to_catch_up(api, &led, &[to]).await.is_some() {
            break led;
        }
    };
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

/// One of these nodes that gets all current entries within an election timeout. A partition has no leader until its next
/// one has them, and after a restart a node may need long even for a few.
async fn first_to_catch_up(api: &Api, partition: &Partition, nodes: &[NodeId]) -> Option<NodeId> {
    let (goal, began) = (partition.replica.status().last_log, Instant::now());
    loop {
        let matched = partition.replica.status().replication;
        let has_caught_up = |node: &NodeId| matched.get(node).is_some_and(|index| *index >= goal);
        let found = nodes.iter().copied().find(has_caught_up);
        // The first node is the best one, so it is worth waiting for.
        if found == nodes.first().copied()
            || began.elapsed() >= api.settings.profile.timings().election_max
        {
            return found;
        }
        sleep(CATCH_UP_CHECK_INTERVAL).await;
    }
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
    fn leaders_spread_beyond_the_preferred_site_only_if_no_node_there_can_lead() {
        let receiver = |site: &[u64]| {
            let all = Distribution {
                leaders: (1..).zip([NodeId(1); 3]).collect(),
                candidates: [NodeId(2), NodeId(3)].into(),
            };
            all.within_site(|node| site.contains(&node.0))
                .receiver(NodeId(1))
        };
        assert_eq!(receiver(&[1, 3]), Some(NodeId(3)));
        assert_eq!(receiver(&[1]), None);
        assert_eq!(receiver(&[4]), Some(NodeId(2)));
    }

    #[test]
    fn a_node_that_cannot_lead_gets_no_partition() {
        assert_eq!(receivers(&[1, 1, 2], &[1, 2]), [0, 0, 0]);
        assert_eq!(receivers(&[1, 1, 1], &[1, 3]), [3, 0, 0]);
    }
}
