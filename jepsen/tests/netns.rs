//! Tests of packet rules in real network namespaces: which packets arrive, and what each side learns.
//!
//! Each test runs on a thread in a network of its own. The tests need root, `ip`, `tc`, `ss` and `iptables`, so
//! `make test-namespaces` runs them and not `make test`. There a machine without these is a failure.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_jepsen::network::{
    self, CLIENTS, ConnectOutcome, Link, LinkFault, Network, NetworkKind, NodeEndpoints,
    ROUND_TRIP, SITES,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// Long enough for a busy machine, and for packets that have to be sent again.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long a test waits for bytes that must not arrive.
const SILENCE: Duration = Duration::from_millis(400);

/// Runs a test on a thread that has entered a network of its own.
fn in_own_network<F: Future<Output = ()>>(test: impl FnOnce(TestNetwork) -> F + Send + 'static) {
    let thread = std::thread::spawn(move || {
        assert_eq!(network::missing_for_namespaces(), None);
        network::enter_own_namespace().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async { test(TestNetwork::new()).await });
    });
    if let Err(panic) = thread.join() {
        std::panic::resume_unwind(panic);
    }
}

fn link(from: &str, to: &str) -> Link {
    (from.to_string(), to.to_string())
}

/// A network with the endpoints of two nodes, but without their processes.
struct TestNetwork {
    network: Network,
    n1: NodeEndpoints,
    n2: NodeEndpoints,
}

impl TestNetwork {
    fn new() -> Self {
        let network = Network::create(NetworkKind::Namespaces, Arc::new(Vec::new)).unwrap();
        let n1 = network.add_node("n1").unwrap();
        let n2 = network.add_node("n2").unwrap();
        Self { network, n1, n2 }
    }

    /// Listens on the peer port of a node.
    fn listen(node: &NodeEndpoints) -> TcpListener {
        let space = node.network_namespace.as_ref().unwrap();
        let bound = space.run_inside(|| std::net::TcpListener::bind(node.listen[1]));
        let listener = bound.unwrap().unwrap();
        listener.set_nonblocking(true).unwrap();
        TcpListener::from_std(listener).unwrap()
    }

    /// Both ends of a connection from one node to the peer port of the other.
    async fn connect(from: &NodeEndpoints, to: &NodeEndpoints) -> (TcpStream, TcpStream) {
        let listener = Self::listen(to);
        let space = from.network_namespace.as_ref().unwrap();
        let connected = space.run_inside(|| std::net::TcpStream::connect(to.peer.as_str()));
        let near = connected.unwrap().unwrap();
        near.set_nonblocking(true).unwrap();
        let (far, _) = listener.accept().await.unwrap();
        (TcpStream::from_std(near).unwrap(), far)
    }

    async fn try_connect(&self, from: &str, to: &str) -> ConnectOutcome {
        let outcome = self.network.try_connect(&link(from, to)).await;
        outcome.unwrap()
    }
}

async fn send(stream: &mut TcpStream, byte: u8) {
    stream.write_all(&[byte]).await.unwrap();
}

async fn receive(stream: &mut TcpStream) -> u8 {
    let received = timeout(TIMEOUT, stream.read_u8()).await;
    received.unwrap().unwrap()
}

async fn verify_transfer(test: &TestNetwork) {
    let (mut near, mut far) = TestNetwork::connect(&test.n1, &test.n2).await;
    let sent: Vec<u8> = (0..200_000_u32).map(|n| n.to_le_bytes()[0]).collect();
    let mut received = Vec::new();
    let sending = async {
        near.write_all(&sent).await.unwrap();
        near.shutdown().await.unwrap();
    };
    let transfer = async { tokio::join!(sending, far.read_to_end(&mut received)).1 };
    timeout(TIMEOUT, transfer).await.unwrap().unwrap();
    assert_eq!(received, sent);
}

async fn receives_nothing(stream: &mut TcpStream) {
    assert!(timeout(SILENCE, stream.read_u8()).await.is_err());
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn a_cut_stops_one_direction_and_its_bytes_arrive_once_it_is_removed() {
    in_own_network(async |test: TestNetwork| {
        let (mut near, mut far) = TestNetwork::connect(&test.n1, &test.n2).await;
        let cut = [link("n1", "n2")];
        test.network.set_fault(&cut, LinkFault::Cut).await.unwrap();
        assert!(test.network.has_fault(&cut).await);
        send(&mut near, 1).await;
        receives_nothing(&mut far).await;
        assert!(test.network.hits(&cut).await > 0);
        send(&mut far, 2).await;
        assert_eq!(receive(&mut near).await, 2);
        test.network.clear(&cut).await.unwrap();
        assert!(!test.network.has_fault(&cut).await);
        assert_eq!(receive(&mut far).await, 1);
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn connecting_across_a_cut_gets_no_answer_and_to_a_closed_port_is_refused() {
    in_own_network(async |test: TestNetwork| {
        assert_eq!(test.try_connect("n1", "n2").await, ConnectOutcome::Refused);
        let _listener = TestNetwork::listen(&test.n2);
        assert_eq!(test.try_connect("n1", "n2").await, ConnectOutcome::Accepted);
        let from_clients = test.try_connect(CLIENTS, "n2").await;
        assert_eq!(from_clients, ConnectOutcome::Accepted);
        for cut in [link("n1", "n2"), link("n2", "n1")] {
            let cut = [cut];
            test.network.set_fault(&cut, LinkFault::Cut).await.unwrap();
            assert_eq!(test.try_connect("n1", "n2").await, ConnectOutcome::NoAnswer);
            let from_clients = test.try_connect(CLIENTS, "n2").await;
            assert_eq!(from_clients, ConnectOutcome::Accepted);
            test.network.clear(&cut).await.unwrap();
            assert_eq!(test.try_connect("n1", "n2").await, ConnectOutcome::Accepted);
        }
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn clients_are_cut_off_in_either_direction_but_the_admin_port_stays_reachable() {
    in_own_network(async |test: TestNetwork| {
        let space = test.n1.network_namespace.as_ref().unwrap();
        let bound = space.run_inside(|| std::net::TcpListener::bind(test.n1.listen[2]));
        let _admin = bound.unwrap().unwrap();
        let _peer = TestNetwork::listen(&test.n1);
        for cut in [link(CLIENTS, "n1"), link("n1", CLIENTS)] {
            test.network
                .set_fault(&[cut], LinkFault::Cut)
                .await
                .unwrap();
            let outcome = test.try_connect(CLIENTS, "n1").await;
            assert_eq!(outcome, ConnectOutcome::NoAnswer);
            let connected = timeout(TIMEOUT, TcpStream::connect(test.n1.admin)).await;
            connected.unwrap().unwrap();
            test.network.clear_all().await.unwrap();
            let outcome = test.try_connect(CLIENTS, "n1").await;
            assert_eq!(outcome, ConnectOutcome::Accepted);
        }
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn a_half_open_connection_is_reset_for_one_side_only() {
    in_own_network(async |test: TestNetwork| {
        let (mut near, mut far) = TestNetwork::connect(&test.n1, &test.n2).await;
        assert_eq!(test.network.half_open_connections("n2", "n1").await, 0);
        let links = [link("n1", "n2")];
        let reset = test.network.set_fault(&links, LinkFault::Reset).await;
        reset.unwrap();
        send(&mut near, 1).await;
        let received = timeout(TIMEOUT, near.read_u8()).await.unwrap();
        assert_eq!(received.unwrap_err().kind(), ErrorKind::ConnectionReset);
        receives_nothing(&mut far).await;
        assert_eq!(test.network.half_open_connections("n2", "n1").await, 1);
        assert_eq!(test.network.half_open_connections("n1", "n2").await, 0);
        assert_eq!(test.try_connect("n1", "n2").await, ConnectOutcome::Refused);
        assert!(test.network.hits(&links).await > 0);
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn lost_and_duplicated_packets_do_not_change_what_arrives() {
    in_own_network(async |test: TestNetwork| {
        // Only data is lost. If confirmations were lost too, TCP could pause for longer than the test waits.
        let links = [link("n1", "n2")];
        for fault in [LinkFault::Lose { percent: 20 }, LinkFault::Duplicate] {
            test.network.set_fault(&links, fault).await.unwrap();
            // The kernel sends one transfer in about 15 large packets, which may all escape a random loss.
            for _ in 0..20 {
                verify_transfer(&test).await;
                if test.network.hits(&links).await > 0 {
                    break;
                }
            }
            assert!(test.network.hits(&links).await > 0, "{fault:?}");
            test.network.clear(&links).await.unwrap();
        }
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn a_slow_link_delivers_everything_and_can_be_cleared() {
    in_own_network(async |test: TestNetwork| {
        let links = [link("n1", "n2"), link("n2", "n1")];
        let slow = LinkFault::Slow {
            delay_ms: 0,
            bytes_per_s: 250_000,
        };
        test.network.set_fault(&links, slow).await.unwrap();
        let (mut near, mut far) = TestNetwork::connect(&test.n1, &test.n2).await;
        send(&mut near, 7).await;
        assert_eq!(receive(&mut far).await, 7);
        assert!(test.network.has_fault(&links).await);
        assert!(test.network.hits(&links).await > 0);
        test.network.clear(&links).await.unwrap();
        assert!(!test.network.has_fault(&links).await);
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn a_reset_breaks_the_connections_of_a_node_on_both_sides() {
    in_own_network(async |test: TestNetwork| {
        let (mut near, mut far) = TestNetwork::connect(&test.n1, &test.n2).await;
        assert_eq!(test.network.reset_connections("n1").await, 1);
        for stream in [&mut near, &mut far] {
            assert!(timeout(TIMEOUT, stream.read_u8()).await.unwrap().is_err());
        }
        assert_eq!(test.network.reset_connections("n1").await, 0);
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn simultaneous_faults_are_removed_independently() {
    in_own_network(async |test: TestNetwork| {
        let (cut, reset) = ([link("n1", "n2")], [link(CLIENTS, "n2")]);
        let _listener = TestNetwork::listen(&test.n2);
        test.network.set_fault(&cut, LinkFault::Cut).await.unwrap();
        let set = test.network.set_fault(&reset, LinkFault::Reset).await;
        set.unwrap();
        assert_eq!(test.try_connect("n1", "n2").await, ConnectOutcome::NoAnswer);
        let from_clients = test.try_connect(CLIENTS, "n2").await;
        assert_eq!(from_clients, ConnectOutcome::Refused);
        test.network.clear(&cut).await.unwrap();
        assert_eq!(test.try_connect("n1", "n2").await, ConnectOutcome::Accepted);
        let from_clients = test.try_connect(CLIENTS, "n2").await;
        assert_eq!(from_clients, ConnectOutcome::Refused);
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn a_process_can_have_a_longer_name_than_a_network_device() {
    in_own_network(async |test: TestNetwork| {
        let long = test.network.add_node("a-process-with-a-long-name");
        let (mut near, mut far) = TestNetwork::connect(&test.n1, &long.unwrap()).await;
        send(&mut near, 7).await;
        assert_eq!(receive(&mut far).await, 7);
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn packet_rules_cannot_break_a_connection_after_some_bytes() {
    in_own_network(async |test: TestNetwork| {
        let links = [link("n1", "n2")];
        let fault = LinkFault::BreakAfter { bytes: 1 };
        let error = test.network.set_fault(&links, fault).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported);
        assert!(!test.network.has_fault(&links).await);
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn the_next_run_is_not_affected_by_the_previous_one() {
    in_own_network(async |test: TestNetwork| {
        let links = [link("n1", "n2")];
        let cut = test.network.set_fault(&links, LinkFault::Cut).await;
        cut.unwrap();
        let network = Network::create(NetworkKind::Namespaces, Arc::new(Vec::new)).unwrap();
        drop(test); // the old network must not remove the new one
        let n1 = network.add_node("n1").unwrap();
        let n2 = network.add_node("n2").unwrap();
        let next = TestNetwork { network, n1, n2 };
        let (mut near, mut far) = TestNetwork::connect(&next.n1, &next.n2).await;
        send(&mut near, 3).await;
        assert_eq!(receive(&mut far).await, 3);
        assert!(!next.network.has_fault(&links).await);
    });
}

#[test]
fn the_network_of_the_machine_is_never_changed() {
    let created = Network::create(NetworkKind::Namespaces, Arc::new(Vec::new));
    let message = created.unwrap_err().to_string();
    assert!(message.contains("never changed"), "{message}");
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn packets_between_sites_are_delayed_without_waiting_for_each_other() {
    in_own_network(async |_| {
        let network = Network::with_sites().unwrap();
        let [n1, n3] = ["n1", "n3"].map(|name| network.add_node(name).unwrap());
        let (mut near, mut far) = TestNetwork::connect(&n1, &n3).await;
        let began = Instant::now();
        send(&mut near, 1).await;
        assert_eq!(receive(&mut far).await, 1);
        send(&mut far, 2).await;
        assert_eq!(receive(&mut near).await, 2);
        assert!(began.elapsed() >= ROUND_TRIP);

        // One after the other, these packets would need twice the timeout.
        let (sent, mut received) = (vec![7; 9_000_000], vec![0; 9_000_000]);
        let transfer =
            async { tokio::try_join!(near.write_all(&sent), far.read_exact(&mut received)) };
        timeout(TIMEOUT, transfer).await.unwrap().unwrap();
    });
}

#[test]
#[ignore = "needs root and namespaces: make test-namespaces"]
fn a_site_that_is_cut_off_is_silent_while_all_other_links_work() {
    in_own_network(async |_| {
        let network = Network::with_sites().unwrap();
        let [n1, n2, n3, n5] = ["n1", "n2", "n3", "n5"].map(|name| network.add_node(name).unwrap());
        let (inside, mut outside) = TestNetwork::connect(&n1, &n3).await;
        network.between_sites().unwrap().cut_off(&SITES[0]);
        drop(inside);
        receives_nothing(&mut outside).await;
        let to_closed_port = network.try_connect(&link(CLIENTS, "n1")).await;
        assert_eq!(to_closed_port, Some(ConnectOutcome::NoAnswer));
        TestNetwork::connect(&n1, &n2).await;
        TestNetwork::connect(&n3, &n5).await;

        assert!(network.between_sites().unwrap().reconnect() > 0);
        let end = timeout(TIMEOUT, outside.read_u8()).await.unwrap();
        assert_eq!(end.unwrap_err().kind(), ErrorKind::UnexpectedEof);
    });
}
