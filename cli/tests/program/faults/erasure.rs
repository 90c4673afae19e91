//! The text of a deleted run leaves all files of all nodes.

use std::process::Command;

use super::SHOP;
use crate::support::{ClusterOptions, TIMEOUT, TestCluster};

/// No part of it repeats, so a compressed file has it as it is.
const SECRET: &str = "q7Zk2Vx9Lm4Rb8Tw1Yc6Hn3Pd5Gs0JfA";

/// `None` if the node has deleted a file during the search.
fn has_secret(test: &TestCluster, node: u16) -> Option<bool> {
    let search = Command::new("grep")
        .args(["-rqsF", SECRET])
        .arg(test.cluster.data(node))
        .status();
    match search.unwrap().code() {
        Some(0) => Some(true),
        Some(1) => Some(false),
        _ => None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_input_of_a_deleted_run_leaves_all_files_of_an_idle_cluster() {
    let test = TestCluster::start(ClusterOptions {
        nodes: 3,
        env: &[
            ("HOLDFAST_RAFT__KEEP_AGE", "1s"),
            ("HOLDFAST_DISK__COMPACT_AFTER", "1s"),
        ],
        ..ClusterOptions::default()
    })
    .await;
    let _worker = test.worker("shop");
    test.wait_served("shop", 1).await;
    let run = test.client.start(SHOP, "ada", SECRET.to_owned()).await;
    run.unwrap().result_within(TIMEOUT).await.unwrap();
    test.call("cluster snapshot").exits_with(0, &[]);
    let all_nodes = |test: &TestCluster, expected| {
        let are_all = (1..=3).all(|node| has_secret(test, node) == Some(expected));
        are_all.then_some(())
    };
    test.wait_until("all nodes have it", async |test| all_nodes(test, true))
        .await;

    test.call("run delete ada --yes").exits_with(0, &[]);
    test.wait_until("no node has it", async |test| all_nodes(test, false))
        .await;
}
