//! Tests of work streams that a follower forwards: whose key counts, and when they end.

use holdfast_proto::{
    api_key::ApiKey,
    v1::{self, to_worker::Message as To, work_client::WorkClient},
};

use super::{create, key, new_key, protect_with_grace, revoke, with_key};
use crate::harness::{Cluster, PATIENCE, Worker, hello};

async fn cluster() -> Cluster {
    Cluster::formed_with(1, |overrides| overrides.set("lease.term", "2m")).await
}

/// Attaches a worker at a follower, as soon as that knows the leader.
#[expect(clippy::result_large_err, reason = "tests match the message")]
async fn attach(
    cluster: &Cluster,
    follower: usize,
    key: Option<&ApiKey>,
    mut hello: v1::Hello,
) -> Result<Worker, Option<To>> {
    hello.forwarding.get_or_insert_default();
    let attaching = async {
        loop {
            let request = |messages| with_key(key, messages);
            match Worker::attach_with(cluster.channel(follower), hello.clone(), request).await {
                Err(Some(To::Moved(moved))) if moved.address.is_empty() => {}
                answer => return answer,
            }
        }
    };
    tokio::time::timeout(PATIENCE, attaching).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_applies_the_limits_of_the_workers_key_and_the_stream_ends_with_that_key() {
    let cluster = cluster().await;
    let admin = protect_with_grace(&cluster).await;
    let _owner = cluster.worker(1).await;
    let billing = key(2);
    let new = v1::CreateKeyRequest {
        queues: vec!["billing".into()],
        ..new_key("billing", &billing, v1::Role::Worker)
    };
    create(&cluster, Some(&admin), new).await;
    let follower = cluster.follower().await;
    let mut hello = v1::Hello {
        queue: "billing".into(),
        ..hello(1)
    };
    let taken = attach(&cluster, follower, Some(&billing), hello.clone()).await;
    assert!(matches!(taken, Err(None)), "another queue has the workflow");
    hello.workflows[0].name = "invoice".into();
    let mut worker = attach(&cluster, follower, Some(&billing), hello)
        .await
        .unwrap();
    assert!(worker.welcome.forwarded_by.is_some());
    revoke(&cluster, &admin, "billing").await;
    assert_eq!(worker.next().await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_forwards_until_it_shuts_down_unless_the_worker_reaches_the_leader() {
    let mut cluster = cluster().await;
    let (leader, follower) = (cluster.leader(1).await, cluster.follower().await);
    let except_to = vec![cluster.nodes[leader].node().api().to_string()];
    let reaching = v1::Hello {
        forwarding: Some(v1::Forwarding { except_to }),
        ..hello(1)
    };
    let answer = attach(&cluster, follower, None, reaching).await;
    assert!(matches!(answer, Err(Some(To::Moved(_)))));
    let mut worker = attach(&cluster, follower, None, hello(1)).await.unwrap();
    let last = async move { worker.next().await };
    let (_, last) = tokio::join!(cluster.nodes[follower].stop(), last);
    assert!(matches!(last, Some(To::Moved(_))), "{last:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_a_node_of_another_cluster_forwards_is_refused() {
    let cluster = cluster().await;
    let forwarded_by = Some(v1::ForwardingNode {
        node: 2,
        genesis: "another".into(),
    });
    let message = Some(v1::from_worker::Message::Hello(v1::Hello {
        forwarded_by,
        ..hello(1)
    }));
    let mut leader = WorkClient::new(cluster.channel(cluster.leader(1).await));
    let answer = leader
        .attach(tokio_stream::iter([v1::FromWorker { message }]))
        .await;
    assert!(
        answer
            .unwrap_err()
            .message()
            .contains("reaches another cluster")
    );
}
