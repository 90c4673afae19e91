//! Detects that this node has the disk of another cluster, in which it is the only member.
//!
//! Such a node is a majority by itself, so it leads and serves clients. Only two facts together show the mistake: nodes
//! of another cluster call this one as their member, and a seed in the settings belongs to the same cluster. Each fact
//! alone can be harmless. The seed may be a wrong address, and the callers may look for a node that was at this address
//! before.

use futures::future::join_all;
use uuid::Uuid;

use holdfast_proto::peer as wire;

use crate::machine::Machine;
use crate::peer::identity::Reservation;

use super::Groups;

impl<M: Machine> Groups<M> {
    /// The name of the cluster to which this node should belong, if it has the disk of another one and is the only
    /// member there. `None` if the disk is right, or if that is unknown.
    pub async fn find_right_cluster(&self) -> Option<String> {
        let own = self.reservation()?;
        let called_by = self.identity.expected_by();
        // Without such calls the seeds do not matter.
        let seeds = if called_by.is_some() {
            self.probe_seeds().await
        } else {
            Vec::new()
        };
        choose_right_cluster(&own, self.member_count(), called_by, &seeds)
    }

    /// The answers of the seeds that answer.
    async fn probe_seeds(&self) -> Vec<wire::ProbeReply> {
        let seeds = self.settings.seeds.iter();
        let replies = join_all(seeds.map(|seed| self.probe_seed(seed))).await;
        replies.into_iter().flatten().collect()
    }

    fn member_count(&self) -> usize {
        let replicas = self.replicas.borrow();
        let members = replicas
            .iter()
            .map(|replica| replica.consensus.status().members.len());
        members.max().unwrap_or(0)
    }
}

/// Returns the name of the cluster to which a node should belong, if that is not `own`, the cluster of its disk.
///
/// `members` is the number of members of `own`. `called_by` is another cluster, whose nodes call this one as their
/// member.
fn choose_right_cluster(
    own: &Reservation,
    members: usize,
    called_by: Option<Uuid>,
    seeds: &[wire::ProbeReply],
) -> Option<String> {
    let called_by = called_by?;
    if members != 1 {
        return None; // the other members accept this node, or refuse it themselves
    }
    // An init that failed leaves a cluster without a log on some nodes.
    let formed = seeds.iter().filter(|seed| seed.has_log);
    let mut clusters = formed.filter_map(|seed| seed.reservation.as_ref());
    let right = clusters.find(|cluster| {
        // A restored or recovered cluster keeps its namespace. The lost nodes may come back, and must not stop it.
        let is_related = cluster.namespace.as_ref() == own.namespace.as_bytes();
        cluster.genesis.as_ref() == called_by.as_bytes() && !is_related
    });
    right.map(|cluster| cluster.cluster_id.clone())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const SHOP: Uuid = Uuid::from_u128(2);

    /// The cluster of the disk, in which this node is the only member.
    fn own() -> Reservation {
        Reservation {
            genesis: Uuid::from_u128(1),
            cluster_id: "alone".to_owned(),
            namespace: Uuid::from_u128(1),
            members: BTreeMap::new(),
            partitions: 1,
            skipped_indexes: 0,
            recovery: None,
        }
    }

    /// The answer of a node of the cluster `shop`.
    fn seed() -> wire::ProbeReply {
        let shop = Reservation {
            genesis: SHOP,
            cluster_id: "shop".to_owned(),
            namespace: SHOP,
            ..own()
        };
        wire::ProbeReply {
            reservation: Some(shop.to_wire()),
            has_log: true,
            ..wire::ProbeReply::default()
        }
    }

    #[test]
    fn a_node_belongs_to_the_cluster_of_its_seeds_if_that_calls_it_as_a_member() {
        let right = choose_right_cluster(&own(), 1, Some(SHOP), &[seed()]);
        assert_eq!(right.as_deref(), Some("shop"));
    }

    #[test]
    fn a_wrong_seed_does_not_affect_a_cluster_of_one_node_or_of_three() {
        assert_eq!(choose_right_cluster(&own(), 1, None, &[seed()]), None);
        assert_eq!(choose_right_cluster(&own(), 3, None, &[seed()]), None);
        assert_eq!(choose_right_cluster(&own(), 3, Some(SHOP), &[seed()]), None);
    }

    #[test]
    fn a_single_node_without_seeds_or_with_silent_ones_has_the_right_disk() {
        assert_eq!(choose_right_cluster(&own(), 1, None, &[]), None);
        assert_eq!(choose_right_cluster(&own(), 1, Some(SHOP), &[]), None);
    }

    #[test]
    fn a_cluster_that_looks_for_a_node_at_its_old_address_needs_the_seeds_as_witnesses() {
        let bank = Uuid::from_u128(3);
        assert_eq!(choose_right_cluster(&own(), 1, Some(bank), &[seed()]), None);
    }

    #[test]
    fn seeds_whose_cluster_is_not_formed_yet_prove_nothing() {
        let reserved = wire::ProbeReply {
            has_log: false,
            ..seed()
        };
        let seeds = [reserved, wire::ProbeReply::default()];
        assert_eq!(choose_right_cluster(&own(), 1, Some(SHOP), &seeds), None);
    }

    #[test]
    fn a_restored_cluster_works_even_if_its_old_nodes_come_back() {
        let restored = Reservation {
            namespace: SHOP,
            ..own()
        };
        let right = choose_right_cluster(&restored, 1, Some(SHOP), &[seed()]);
        assert_eq!(right, None);
    }
}
