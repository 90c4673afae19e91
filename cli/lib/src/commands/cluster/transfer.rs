//! `holdfast cluster transfer-leader`: moves leadership to another node, or away from one.

use holdfast::{Client, wire};

use crate::output::{self, Failure};

#[derive(clap::Args)]
pub struct Transfer {
    /// Id of the new leader; 0 for any node that is up to date
    #[arg(long, default_value_t = 0)]
    to: u64,
    /// Partition; 0 for all
    #[arg(long, default_value_t = 0)]
    partition: u32,
    /// Only partitions that this node leads; 0 for the node that responds
    #[arg(long)]
    from: Option<u64>,
}

impl Transfer {
    pub async fn call(self, client: &Client) -> Result<(), Failure> {
        let Some(from) = self.from else {
            return transfer(client, self.partition, self.to).await;
        };
        let status = super::status::read(client).await?;
        let from = match from {
            0 => status.answering_node,
            from => from,
        };
        let partitions = led_partitions(&status, from, self.partition);
        if partitions.is_empty() {
            output::eprint(format!("Node {from} leads nothing: no transfer is needed"));
        }
        for partition in partitions {
            transfer(client, partition, self.to).await?;
        }
        Ok(())
    }
}

async fn transfer(client: &Client, partition: u32, to: u64) -> Result<(), Failure> {
    let request = wire::TransferLeaderRequest {
        partition,
        to,
        request_id: Client::request_id(),
    };
    output::eprint(client.transfer_leader(request).await?.done);
    Ok(())
}

/// The partitions that a node leads, or only `partition` if it leads that one. 0 stands for all.
fn led_partitions(status: &wire::ClusterStatusReply, node: u64, partition: u32) -> Vec<u32> {
    let groups = status.groups.iter().filter(|group| group.leader == node);
    let partitions = groups.map(|group| group.group);
    partitions
        .filter(|led| partition == 0 || *led == partition)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_partitions_of_the_node_are_transferred() {
        let groups = [(1, 2), (2, 3), (3, 2)];
        let groups = groups.map(|(group, leader)| wire::GroupStatus {
            group,
            leader,
            ..Default::default()
        });
        let status = wire::ClusterStatusReply {
            groups: groups.into(),
            ..Default::default()
        };
        assert_eq!(led_partitions(&status, 2, 0), [1, 3]);
        assert_eq!(led_partitions(&status, 2, 3), [3]);
        assert!(led_partitions(&status, 2, 2).is_empty());
        assert!(led_partitions(&status, 1, 0).is_empty());
    }
}
