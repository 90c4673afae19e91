//! A stage whose worker connects over a socket, as those of the judge in Python and TypeScript do.

use std::{future::pending, time::Duration};

use holdfast::{
    Client, Status,
    testing::{Stage, TestCluster},
};
use tokio::{io::copy_bidirectional, net::TcpListener, task::JoinSet, time::timeout};

use crate::{ORDER, orders};

/// Much longer than a test cluster waits for a worker to take a run.
const CUT_FOR: Duration = Duration::from_millis(500);

/// Forwards connections to the cluster until `work` ends, and then cuts them.
async fn forward_during<T>(port: &TcpListener, stage: &Stage, work: impl Future<Output = T>) -> T {
    let mut connections = JoinSet::new();
    let forwarding = async {
        loop {
            let (mut socket, _) = port.accept().await.unwrap();
            let mut cluster = stage.connect().unwrap();
            connections.spawn(async move { copy_bidirectional(&mut socket, &mut cluster).await });
        }
    };
    let result = tokio::select! {
        result = work => result,
        never = forwarding => never,
    };
    connections.shutdown().await;
    result
}

#[tokio::test]
async fn a_stage_waits_for_a_worker_that_has_lost_its_connection() {
    let cluster = TestCluster::new();
    let stage = Stage::of(&cluster);
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = port.local_addr().unwrap().to_string();
    forward_during(&port, &stage, async {
        let client = Client::connect(&[address]).await.unwrap();
        tokio::spawn(orders(&client).run_until(pending()));
        stage.adopt_worker().await.unwrap();
    })
    .await;

    let client = cluster.client();
    let run = client.start(ORDER, "order-1", "ada".to_owned()).await;
    let rested = timeout(CUT_FOR, stage.rest()).await;
    assert!(rested.is_err(), "it has rested without its worker");
    assert_eq!(stage.next_event(), None, "the worker would lose its leases");

    forward_during(&port, &stage, stage.rest()).await.unwrap();
    assert_eq!(run.unwrap().status().await.unwrap(), Status::Waiting);
}
