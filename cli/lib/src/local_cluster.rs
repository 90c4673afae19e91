//! What `bench` and `demo` share for the clusters that they start on this machine.

use std::time::Duration;

use holdfast::{Client, ClientError, wire};

use crate::commands::cluster::init_request;

const POLL_EVERY: Duration = Duration::from_millis(10);
const POLLS_MAX: usize = 1000;

/// Forms a cluster from running nodes.
pub async fn form(
    client: &Client,
    name: &str,
    partitions: u32,
    peers: Vec<String>,
) -> Result<(), ClientError> {
    let request = init_request(name.to_owned(), partitions, peers, false);
    client.cluster_init(request).await?;
    Ok(())
}

/// Waits up to 10 s for the first partition to have a leader.
pub async fn wait_leader(client: &Client) -> Option<wire::PartitionLeader> {
    for _ in 0..POLLS_MAX {
        let leaders = client.topology().await.unwrap_or_default().leaders;
        let mut leaders = leaders.into_iter();
        let leader = leaders.find(|leader| leader.partition == 1 && leader.node != 0);
        if leader.is_some() {
            return leader;
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
    None
}

/// The sum of all samples of a metric that have this label, from the text of a metrics page.
pub fn sum_metric(page: &str, name: &str, label: &str) -> f64 {
    let samples = page.lines().filter_map(|line| line.strip_prefix(name));
    let values = samples.filter_map(|sample| {
        let (labels, value) = sample.rsplit_once(' ')?;
        // Otherwise the line is of another metric whose name begins alike.
        let is_metric = labels.is_empty() || labels.starts_with('{');
        (is_metric && labels.contains(label)).then(|| value.parse::<f64>().ok())?
    });
    values.sum()
}
