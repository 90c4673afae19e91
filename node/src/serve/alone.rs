//! A node without other members: forms its cluster, and follows its own addresses from start to start.

use std::time::Duration;

use holdfast_proto::v1::{self, cluster_server::Cluster};
use holdfast_raft::{GroupId, NodeId};
use holdfast_scheduler::ids::PartitionId;
use tokio::time::{Instant, sleep};

use super::{Node, ServeError};
use crate::api::cluster::ClusterApi;

/// A node that is alone elects itself at once, but it may have to apply a long log first.
const LEADS_WITHIN: Duration = Duration::from_mins(1);
const POLL_EVERY: Duration = Duration::from_millis(5);

impl Node {
    /// The number of nodes in the cluster, as far as this one knows. It is 0 until the cluster is formed.
    pub fn member_count(&self) -> usize {
        let replicas = self.groups.replicas().borrow().clone();
        let counts = replicas
            .iter()
            .map(|replica| replica.status().members.len());
        counts.max().unwrap_or_default()
    }

    /// Forms a cluster of this node with this name, unless it belongs to one. Completes an init that was interrupted.
    pub async fn form_alone(&self, name: &str) -> Result<(), ServeError> {
        let (name, partitions) = match self.groups.reservation() {
            Some(_) if self.member_count() > 0 => return Ok(()),
            Some(begun) => (begun.cluster_id, begun.partitions),
            None => (name.to_owned(), 1),
        };
        let init = v1::InitRequest {
            name,
            partitions,
            ..v1::InitRequest::default()
        };
        let cluster = ClusterApi(self.api.clone());
        let formed = cluster.init(tonic::Request::new(init)).await;
        formed
            .map(drop)
            .map_err(|status| ServeError::Alone(status.message().to_owned()))
    }

    /// If this node is the only member, waits until it leads, and replaces the addresses that its cluster has stored
    /// for it. Clients follow those, and so do nodes that are added.
    pub async fn store_own_addresses(&self) -> Result<(), ServeError> {
        let deadline = Instant::now() + LEADS_WITHIN;
        // The members of a cluster that exists may be unknown for a moment after the start.
        while self.groups.reservation().is_some()
            && self.member_count() <= 1
            && let Err(cause) = self.try_to_store_addresses().await
        {
            if Instant::now() > deadline {
                let why = format!("the node cannot store its addresses: {cause}");
                return Err(ServeError::Alone(why));
            }
            sleep(POLL_EVERY).await;
        }
        Ok(())
    }

    async fn try_to_store_addresses(&self) -> Result<(), String> {
        let partitions = self.groups.reservation().map_or(0, |all| all.partitions);
        for number in 1..=partitions {
            let partition = self.partitions.get(PartitionId(number));
            if !partition.is_some_and(|partition| partition.is_led_here()) {
                return Err(format!("it does not lead partition {number}"));
            }
            let (group, this) = (GroupId(number), NodeId(self.id));
            let stored = self
                .groups
                .set_address(group, this, &self.advertised_peer, None);
            stored.await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}
