//! Tests of calls between nodes: for another node or cluster, from a candidate, or to a node that stalls.

use std::time::Duration;

use bytes::Bytes;
use holdfast_proto::{peer as wire, peer::peer_client::PeerClient};
use holdfast_raft::{NodeRef, ProposeError, Reservation};
use prost::Message;
use tonic::{Code, Request, Status, metadata::MetadataValue};

use crate::support::{
    Command, add,
    cluster::{Cluster, NodeOptions},
    new_id, wait_until, with_timeout,
};

fn request<T>(message: T, address: Option<&wire::Address>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(address) = address {
        let bytes = MetadataValue::from_bytes(&address.encode_to_vec());
        let metadata = request.metadata_mut();
        metadata.insert_bin("holdfast-peer-bin", bytes);
    }
    request
}

/// Calls every RPC that needs a cluster, with `address` as its metadata. Returns the status of each call.
async fn call_all(to: &str, address: Option<&wire::Address>) -> Vec<(&'static str, Status)> {
    let mut peer = PeerClient::connect(format!("http://{to}")).await.unwrap();
    let mut results = Vec::new();
    macro_rules! call {
        ($name:literal, $method:ident, $message:expr) => {
            let call = peer.$method(request($message, address));
            let status = match with_timeout(call).await {
                Ok(_) => Status::ok("the call succeeded"),
                Err(status) => status,
            };
            results.push(($name, status));
        };
    }
    let appends = tokio_stream::iter([wire::AppendRequest::default()]);
    let frames = tokio_stream::iter([wire::SnapshotFrame::default()]);
    call!("AppendStream", append_stream, appends);
    call!("Heartbeat", heartbeat, wire::AppendRequest::default());
    call!("Vote", vote, wire::VoteRequest::default());
    call!("PreVote", pre_vote, wire::VoteRequest::default());
    call!("Transfer", transfer, wire::TransferRequest::default());
    call!("ReadIndex", read_index, wire::ReadIndexRequest {});
    call!("Watch", watch, wire::WatchRequest {});
    call!("Snapshot", snapshot, frames);
    let offer = wire::SnapshotOffer::default();
    call!("ListKeptParts", list_kept_parts, offer);
    results
}

fn right_address(cluster: &Reservation, from: NodeRef, to: NodeRef) -> wire::Address {
    let node_ref = |node: NodeRef| wire::NodeRef {
        id: node.id.0,
        incarnation: Bytes::copy_from_slice(node.incarnation.as_bytes()),
    };
    wire::Address {
        cluster_id: cluster.cluster_id.clone(),
        genesis: Bytes::copy_from_slice(cluster.genesis.as_bytes()),
        from: Some(node_ref(from)),
        to: Some(node_ref(to)),
        group: 1,
    }
}

/// Addresses that differ from `right` in one respect each.
fn wrong_addresses(right: &wire::Address) -> Vec<(&'static str, Option<wire::Address>)> {
    fn change_disk(node: &mut Option<wire::NodeRef>) {
        node.as_mut().unwrap().incarnation = vec![9; 16].into();
    }
    type Change = fn(&mut wire::Address);
    let changes: [(&'static str, Change); 7] = [
        ("another cluster", |a| a.cluster_id = "other".into()),
        ("another genesis", |a| a.genesis = vec![1; 16].into()),
        ("another receiver", |a| a.to.as_mut().unwrap().id = 3),
        ("another disk of the receiver", |a| change_disk(&mut a.to)),
        ("another disk of the sender", |a| change_disk(&mut a.from)),
        ("no sender", |a| a.from = None),
        ("no receiver", |a| a.to = None),
    ];
    let mut addresses = vec![("no address", None)];
    for (what, change) in changes {
        let mut address = right.clone();
        change(&mut address);
        addresses.push((what, Some(address)));
    }
    addresses
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_for_another_node_or_cluster_is_refused() {
    let mut cluster = Cluster::form(1).await;
    let outsider = cluster.start_node(9, NodeOptions::default()).await;
    let outsider = outsider.address();
    let sender = cluster.node(1).groups();
    let receiver = cluster.node(2);
    let reservation = sender.reservation().unwrap();
    let right = right_address(&reservation, sender.this(), receiver.groups().this());
    let before = receiver.status(1);
    for (what, wrong) in wrong_addresses(&right) {
        for (rpc, status) in call_all(&receiver.address(), wrong.as_ref()).await {
            let code = status.code();
            assert_eq!(code, Code::PermissionDenied, "{what}, {rpc}: {status:?}");
        }
    }
    // A node that belongs to no cluster refuses every call.
    for (rpc, status) in call_all(&outsider, Some(&right)).await {
        assert_eq!(status.code(), Code::PermissionDenied, "{rpc}: {status:?}");
    }
    // With the right address a call may still fail, but for another reason.
    for (rpc, status) in call_all(&receiver.address(), Some(&right)).await {
        assert_ne!(status.code(), Code::PermissionDenied, "{rpc}: {status:?}");
    }
    let after = receiver.status(1);
    assert_eq!((after.term, after.leader), (before.term, before.leader));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_has_stopped_accepts_no_snapshot() {
    let cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    let (_, leader) = cluster.running.leader(1).unwrap();
    let result = leader.propose(Command::Poison).await;
    assert_eq!(result, Err(ProposeError::Unknown));
    let find_stopped = || {
        let mut nodes = cluster.nodes.iter();
        nodes.find(|node| node.status(1).running.is_err())
    };
    wait_until("a replica has stopped", || find_stopped().is_some()).await;
    let receiver = find_stopped().unwrap();
    let mut others = cluster.nodes.iter().filter(|node| node.id != receiver.id);
    let sender = others.next().unwrap().groups();
    let reservation = sender.reservation().unwrap();
    let address = right_address(&reservation, sender.this(), receiver.groups().this());
    let calls = call_all(&receiver.address(), Some(&address)).await;
    for name in ["ListKeptParts", "Snapshot"] {
        let (_, status) = calls.iter().find(|(rpc, _)| *rpc == name).unwrap();
        assert_eq!(status.code(), Code::Unavailable, "{name}: {status:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_that_were_cancelled_while_a_node_stalled_do_not_close_its_connection() {
    let cluster = Cluster::start_nodes(1, NodeOptions::default()).await;
    let node = cluster.node(1);
    let peer = PeerClient::connect(format!("http://{}", node.address()));
    let peer = peer.await.unwrap();
    // The node refuses a heartbeat without an address, which shows that the call has arrived.
    let heartbeat = async || {
        let refused = peer.clone().heartbeat(wire::AppendRequest::default()).await;
        refused.unwrap_err()
    };
    assert_eq!(heartbeat().await.code(), Code::PermissionDenied);
    node.pause(Duration::from_millis(800));
    for _ in 0..50 {
        drop(tokio::time::timeout(Duration::from_millis(3), heartbeat()).await);
    }
    let answer = with_timeout(heartbeat()).await;
    assert_eq!(answer.code(), Code::PermissionDenied, "{answer:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_candidate_gets_votes_during_a_lease_only_if_the_current_leader_has_asked_it() {
    let options = NodeOptions {
        profile: crate::LONG_LEASE,
        ..NodeOptions::default()
    };
    let cluster = Cluster::form_with(1, options).await;
    // In the term of the leader, only a candidate with a higher id could win.
    cluster.make_leader(1, 1).await;
    cluster.propose(1, &add(new_id())).await;
    let (index, _) = cluster.wait_agreed(1).await;
    let term = cluster.node(1).status(1).term;
    let (candidate, voter) = (cluster.node(3).groups(), cluster.node(2));
    let reservation = candidate.reservation().unwrap();
    let address = right_address(&reservation, candidate.this(), voter.groups().this());
    let peer = PeerClient::connect(format!("http://{}", voter.address()));
    let peer = peer.await.unwrap();
    let is_granted = async |message: wire::VoteRequest| {
        let mut peer = peer.clone();
        let reply = with_timeout(peer.vote(request(message, Some(&address)))).await;
        reply.unwrap().into_inner().granted
    };
    let asked_in = |asking_term| wire::VoteRequest {
        vote: Some(wire::Vote {
            term: term + 1,
            node: 3,
            committed: false,
        }),
        last: Some(wire::LogId {
            term,
            node: 1,
            index,
        }),
        leadership_transfer: true,
        transfer_from: Some(wire::Vote {
            term: asking_term,
            node: 1,
            committed: true,
        }),
        ..wire::VoteRequest::default()
    };
    let ordinary = wire::VoteRequest {
        leadership_transfer: false,
        transfer_from: None,
        ..asked_in(term)
    };
    assert!(!is_granted(ordinary).await, "no leader has asked");
    assert!(
        !is_granted(asked_in(term - 1)).await,
        "an earlier leader has asked"
    );
    assert!(is_granted(asked_in(term)).await);
}
