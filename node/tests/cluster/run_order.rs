//! Tests of serial keys in a whole cluster.

use std::time::{Duration, Instant};

use holdfast_proto::v1;
use tonic::{Code, Status};

use crate::{
    harness::{Cluster, PATIENCE, start},
    status_of,
};

/// Starts a run with a serial key. Repeats that until the leader knows that all nodes support such keys.
async fn start_with_key(cluster: &Cluster, run: &str) -> Result<v1::StartReply, Status> {
    let request = v1::StartRequest {
        serial_key: Some("customer-7".into()),
        ..start(run)
    };
    let began = Instant::now();
    loop {
        let mut runs = cluster.runs(cluster.any());
        match runs.start(request.clone()).await {
            Ok(reply) => return Ok(reply.into_inner()),
            Err(status) if status.code() != Code::Unavailable => return Err(status),
            Err(status) => assert!(began.elapsed() < PATIENCE, "{status:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_run_of_a_serial_key_begins_when_the_one_before_has_ended() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    start_with_key(&cluster, "order-1").await.unwrap();
    let next = start_with_key(&cluster, "order-2").await.unwrap();
    assert_eq!(next.status(), v1::RunStatus::Waiting);
    let drive = worker.drive().await;
    assert_eq!(drive.run, "order-1");
    let request = v1::ExplainRequest {
        run_id: "order-2".into(),
    };
    let explained = cluster.runs(cluster.any()).explain(request).await.unwrap();
    let sentence = explained.into_inner().sentence;
    assert!(sentence.contains("after run order-1"), "{sentence}");
    worker.finish(&drive).await;
    let drive = worker.drive().await;
    assert_eq!(drive.run, "order-2");
    worker.finish(&drive).await;
    let run = cluster.result("order-2").await;
    assert_eq!(status_of(&run), v1::RunStatus::Completed);
}
