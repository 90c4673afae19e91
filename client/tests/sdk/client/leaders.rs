//! Calls find the leader, follow it, and are repeated unchanged.

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tonic_types::{ErrorDetails, StatusExt};

use super::*;

/// Two nodes of which the second one leads, and a client that was given the first one and has found the leader.
async fn two_nodes() -> (Node, Node, Client) {
    let (one, two) = (Node::start().await, Node::start().await);
    set_leader(2, &one, &two);
    let client = one.client().await;
    let found = async {
        while two.script.gets.requests().is_empty() {
            drop(client.run(ORDER, "order-0").status().await); // neither node has an answer
        }
    };
    tokio::time::timeout(crate::support::PATIENCE, found)
        .await
        .expect("calls go to the leader");
    (one, two, client)
}

fn set_leader(leader: usize, one: &Node, two: &Node) {
    let addresses = [one.address.as_str(), two.address.as_str()];
    *one.script.topology.lock() = led_by(leader, &addresses);
    *two.script.topology.lock() = led_by(leader, &addresses);
}

#[tokio::test]
async fn a_call_is_sent_to_the_leader_that_any_node_names() {
    let (one, two, client) = two_nodes().await;
    two.script.starts.then(Ok(started()));
    start(&client, "order-1").await.unwrap();
    assert!(one.script.starts.requests().is_empty());
    assert_eq!(two.script.starts.requests().len(), 1);
}

#[tokio::test]
async fn a_call_follows_the_leader_unchanged() {
    let (one, two, client) = two_nodes().await;
    let starts = &two.script.starts;
    starts.then(Ok(started())).then(Err(not_leader()));
    one.script.starts.then(Ok(started()));
    start(&client, "order-1").await.unwrap();
    set_leader(1, &one, &two);
    start(&client, "order-2").await.unwrap();
    assert_eq!(one.script.starts.requests()[..], starts.requests()[1..]);
}

#[tokio::test]
async fn a_call_goes_at_once_to_the_leader_that_a_refusal_names() {
    let (old, new) = (Node::start().await, Node::start().await);
    let client = old.client().await;
    let starts = &old.script.starts;
    starts.then(Err(led_at(&new.address)));
    new.script.starts.then(Ok(started()));
    start(&client, "order-1").await.unwrap();
    // No topology has the new leader, so only the refusal has led to it.
    assert_eq!(new.script.starts.requests(), starts.requests());
    starts.then(Err(led_at(&old.address))).then(Ok(started()));
    start(&client, "order-2").await.unwrap();
    assert_eq!(starts.requests().len(), 3, "a node that names itself");
}

#[tokio::test]
async fn a_node_that_hangs_does_not_delay_the_search_for_a_new_leader() {
    let node = Node::start().await;
    let hangs = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hanging = hangs.local_addr().unwrap().to_string();
    let client = Client::connect(&[&node.address, &hanging]).await.unwrap();
    node.script.topology.lock().leaders[0].node = 0; // the last leader has stopped
    let requests = || node.script.topology_requests.load(Ordering::Relaxed);
    let before = requests();
    node.script.starts.then(Ok(started()));
    start(&client, "order-1").await.unwrap();
    let asked = requests() - before;
    assert!(asked >= 4, "the node was asked {asked} times");
}

#[tokio::test]
async fn a_client_finds_the_cluster_after_all_nodes_were_replaced() {
    let (one, two, client) = two_nodes().await;
    let three = Node::start().await;
    let starts = &two.script.starts;
    starts.then(Ok(started()));
    for _ in 0..200 {
        starts.then(Err(not_leader())); // until the client has checked the address of the third node
    }
    three.script.starts.then(Ok(started()));
    start(&client, "order-1").await.unwrap();
    one.die();
    let left = [two.address.as_str(), three.address.as_str()];
    *two.script.topology.lock() = led_by(2, &left);
    *three.script.topology.lock() = led_by(2, &left);
    start(&client, "order-2").await.unwrap();
    assert_eq!(three.script.starts.requests().len(), 1);
}

#[tokio::test]
async fn simultaneous_calls_share_one_request_for_the_topology() {
    let node = Node::start().await;
    let client = Client::connect(&[&node.address]).await.unwrap();
    let before = node.script.topology_requests.load(Ordering::Relaxed);
    tokio::time::sleep(Duration::from_millis(2_100)).await; // the known topology expires
    let calls = (0..100).map(|_| client.topology());
    futures::future::try_join_all(calls).await.unwrap();
    let requests = node.script.topology_requests.load(Ordering::Relaxed) - before;
    // One request may have started before the last calls arrived.
    assert!((1..10).contains(&requests), "{requests} requests");
}

#[tokio::test]
async fn an_error_of_the_connection_is_not_taken_for_an_answer_of_the_cluster() {
    let node = Node::start().await;
    let client = node.client().await;
    let starts = &node.script.starts;
    // The connection has too many requests, or was closed during the call by a node that stops.
    for code in [Code::ResourceExhausted, Code::Internal] {
        starts.then(Err(tonic::Status::new(code, "h2 protocol error")));
    }
    starts.then(Ok(started()));
    start(&client, "order-1").await.unwrap();
    assert_eq!(starts.requests().len(), 3);
}

#[tokio::test]
async fn a_call_is_repeated_until_there_is_a_leader() {
    let node = Node::start().await;
    let client = node.client().await;
    let signals = &node.script.signals;
    for _ in 0..3 {
        signals.then(Err(not_leader()));
    }
    signals.then(Ok(wire::ChangeReply::default()));
    let run = client.run(ORDER, "order-1");
    run.signal(APPROVAL, true).await.unwrap();
    let ids = signals
        .requests()
        .into_iter()
        .map(|signal| signal.signal_id);
    let ids: Vec<_> = ids.collect();
    assert_eq!(ids.len(), 4);
    assert!(ids.iter().all(|id| *id == ids[0]), "one signal: {ids:?}");
}

#[tokio::test]
async fn a_command_fails_at_once_if_the_cluster_is_not_formed_and_a_program_waits() {
    let node = Node::start().await;
    let starts = &node.script.starts;
    let not_formed = || coded(Code::Unavailable, "HF1001", "the node has no cluster");
    let command = Client::builder().endpoints(&[&node.address]);
    let command = command.fail_unformed().connect().await.unwrap();

    *node.script.topology.lock() = wire::TopologyReply {
        cluster: "being-formed".to_owned(),
        ..Default::default()
    };
    starts.then(Err(not_formed())).then(Ok(started()));
    start(&command, "order-1").await.unwrap();

    *node.script.topology.lock() = wire::TopologyReply::default();
    starts.then(Err(not_formed()));
    let refused = start(&command, "order-2").await.err().unwrap();
    assert!(refused.to_string().contains("no cluster"), "{refused}");

    starts.then(Err(not_formed())).then(Ok(started()));
    let program = node.client().await;
    start(&program, "order-3").await.unwrap();
}

#[tokio::test]
async fn a_node_that_is_down_is_not_an_error() {
    let (dead, alive) = (Node::start().await, Node::start().await);
    let addresses = [dead.address.clone(), alive.address.clone()];
    dead.die();
    alive.script.starts.then(Ok(started()));
    let client = Client::connect(&addresses).await.unwrap();
    start(&client, "order-1").await.unwrap();
}

#[tokio::test]
async fn a_refusal_is_returned_at_once_as_the_error_that_tells_what_to_do() {
    let node = Node::start().await;
    let client = node.client().await;
    let starts = &node.script.starts;
    let run = [("run_id".to_owned(), "order-1".to_owned())];
    starts.then(Err(tonic::Status::with_error_details(
        Code::AlreadyExists,
        "the run exists with a different input or workflow",
        ErrorDetails::with_error_info("HF2001", "holdfast", run),
    )));
    starts.then(Err(coded(
        Code::NotFound,
        "HF3003",
        "no worker has registered workflow order; start a worker that registers it",
    )));
    starts.then(Err(coded(
        Code::FailedPrecondition,
        "HF2002",
        "run order-1 has ended",
    )));
    let error = || async { start(&client, "order-1").await.err().unwrap() };
    assert!(matches!(error().await, ClientError::IdConflict { run } if run == "order-1"));
    assert!(matches!(error().await, ClientError::NotFound(_)));
    assert!(matches!(error().await, ClientError::Refused { code, .. } if code == "HF2002"));
    assert_eq!(starts.requests().len(), 3, "none was repeated");
}

#[tokio::test]
async fn no_call_goes_to_a_leader_whose_address_is_silent_or_leads_to_another_cluster() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let other = Node::start().await;
    other.script.topology.lock().nodes[0].incarnation = "another".to_owned();
    for leader in [&silent.local_addr().unwrap().to_string(), &other.address] {
        let node = Node::start().await;
        *node.script.topology.lock() = led_by(2, &[&node.address, leader]);
        let client = node.client().await;
        node.script.starts.then(Err(led_at(leader)));
        for _ in 0..30 {
            node.script.starts.then(Ok(started()));
            start(&client, "order-1").await.unwrap();
        }
        // Each attempt that fails makes the client ask again.
        let asked = node.script.topology_requests.load(Ordering::Relaxed);
        assert!(asked < 20, "the node was asked {asked} times");
    }
}

/// Takes the port of a dead node, and fills its queue. The kernel then drops each attempt to connect.
async fn drop_packets_to(address: &str) -> (TcpListener, Vec<TcpStream>) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    while socket.bind(address.parse().unwrap()).is_err() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let (listener, mut queued) = (socket.listen(1).unwrap(), Vec::new());
    let connect = || tokio::time::timeout(Duration::from_millis(100), TcpStream::connect(address));
    while let Ok(Ok(stream)) = connect().await {
        queued.push(stream);
    }
    (listener, queued)
}

#[tokio::test]
async fn calls_leave_a_vanished_host_together_and_not_one_after_the_other() {
    let (one, two, client) = two_nodes().await;
    let address = two.address.clone();
    two.die();
    let calls = async {
        let _vanished = drop_packets_to(&address).await;
        // If each of them waited for its own attempt to connect, the last one would need 50 s.
        let starts = (0..100).map(|_| {
            one.script.starts.then(Ok(started()));
            start(&client, "order-1")
        });
        futures::future::try_join_all(starts).await.unwrap();
    };
    let ended = tokio::time::timeout(crate::support::PATIENCE, calls).await;
    ended.expect("the calls go to the other node");
}
