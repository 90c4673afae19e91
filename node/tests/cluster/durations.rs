//! The durations of a workflow outlast its leader and a restart of all nodes.

use std::time::Duration;

use holdfast_proto::v1::{self, workflows_client::WorkflowsClient};
use tokio::time::{Instant, sleep};

use crate::harness::{Cluster, PATIENCE, advance, charge, complete, done};

async fn complete_run(cluster: &Cluster, id: &str) {
    let mut worker = cluster.worker(1).await;
    cluster.start(id).await;
    let drive = worker.drive().await;
    let begun = worker
        .advance(advance(&drive, 1, vec![], vec![charge(0)]))
        .await;
    let results = vec![done(&begun.grants[0])];
    worker
        .advance(advance(&drive, 2, results, vec![complete(1)]))
        .await;
}

/// Waits until this many runs are recorded, and returns the numbers of runs and of attempts.
async fn recorded(cluster: &Cluster, runs_min: u64) -> (u64, u64) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let request = v1::GetHistoryRequest {
            name: "order".to_owned(),
            span: v1::HistorySpan::Week.into(),
        };
        let mut workflows = WorkflowsClient::new(cluster.channel(cluster.any()));
        let reply = workflows.get_history(request).await;
        if let Ok(history) = reply.as_ref().map(tonic::Response::get_ref) {
            let count = |series: &v1::DurationSeries| series.total.unwrap().count;
            let runs = history.runs.iter().map(count).sum();
            if runs >= runs_min {
                return (runs, history.steps.iter().map(count).sum());
            }
        }
        assert!(Instant::now() < deadline, "{reply:?}");
        sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test]
async fn the_next_leader_records_what_the_last_one_has_left_and_nothing_twice() {
    let mut cluster = Cluster::formed(1).await;
    complete_run(&cluster, "recorded").await;
    assert_eq!(recorded(&cluster, 1).await, (1, 1));
    complete_run(&cluster, "left").await;
    let leader = cluster.leader(1).await;
    cluster.nodes[leader].stop().await;
    assert_eq!(recorded(&cluster, 2).await, (2, 2));
    cluster.start_again(leader).await;
    cluster.restart_all(|settings| settings).await;
    complete_run(&cluster, "after-restart").await;
    assert_eq!(recorded(&cluster, 3).await, (3, 3));
}
