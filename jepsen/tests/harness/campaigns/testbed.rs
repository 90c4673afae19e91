//! The testbed alone, without a load.

use std::time::Duration;

use holdfast::wire as v1;
use holdfast_jepsen::load::Workload;
use holdfast_jepsen::network::{CLIENTS, LinkFault};
use holdfast_jepsen::run::{Options, Testbed};
use holdfast_jepsen::store::RunStore;

use super::{RAFT_TIMES, child_command, holdfast_program, node_env};

const START_TIMEOUT: Duration = Duration::from_secs(60);
/// A new member has called the others several times by then.
const OBSERVED_TIME: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread")]
async fn cutting_off_the_clients_does_not_hit_a_node_that_joins() {
    let folder = tempfile::tempdir().unwrap();
    let workload = Workload::by_name("mix").unwrap();
    let mut options = Options::new(holdfast_program(), child_command(), workload);
    options.workers = 1;
    options.node_env = node_env(&RAFT_TIMES);
    let store = RunStore::create(folder.path(), "mix").unwrap();
    let testbed = Testbed::set_up(options, store).await.unwrap();

    let hits = hits_of_clients_while_a_node_joins(&testbed).await;

    testbed.tear_down().await;
    assert_eq!(hits.unwrap(), 0);
}

async fn hits_of_clients_while_a_node_joins(
    testbed: &Testbed,
) -> Result<u64, Box<dyn std::error::Error>> {
    let links = ["n1", "n2", "n3"].map(|node| (CLIENTS.to_owned(), node.to_owned()));
    testbed.network.set_fault(&links, LinkFault::Cut).await?;
    let new = testbed.start_member()?;
    testbed.wait_until_ok(&new, "/livez", START_TIMEOUT).await?;
    let leader = testbed.leader(1).await.ok_or("there is no leader")?;
    let request = v1::AddNodeRequest {
        peer: new.peer(),
        ..v1::AddNodeRequest::default()
    };
    leader.member.client.cluster().add(request).await?;
    tokio::time::sleep(OBSERVED_TIME).await;
    Ok(testbed.network.hits(&links).await)
}
