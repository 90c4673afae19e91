//! Tests of faults: broken connections, slow disks, panics, and invalid entries.

use std::{
    collections::BTreeSet,
    os::unix::process::ExitStatusExt,
    process::{Command as Process, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use futures::future::join_all;
use holdfast_raft::{Freshness, GroupId, Profile, ProposeError, failpoints};
use parking_lot::Mutex;

use crate::support::{
    Command, POLL_INTERVAL, TIMEOUT, add,
    cluster::{Cluster, Node, NodeOptions},
    count, counters,
    load::Load,
    new_id, wait_for_exit, wait_until,
};

const GROUP: GroupId = GroupId(1);
const RECONNECTS: &str = "holdfast_raft_stream_reconnects_total";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_of_every_legal_size_reach_a_lagging_follower_and_larger_ones_are_refused() {
    let bytes_max = 1 << 20;
    let mut cluster = Cluster::form(1).await;
    let away = cluster.follower(1).await;
    cluster.node_mut(away).kill().await;
    let command_of = |bytes: usize| Command::Add {
        id: new_id(),
        padding: bytes - 13, // an encoded command has 13 other bytes
    };
    for _ in 0..30 {
        let (_, leader) = cluster.running.leader(1).unwrap();
        let proposals = (0..10).map(|_| leader.propose(command_of(64 << 10)));
        for result in join_all(proposals).await {
            result.unwrap();
        }
    }
    cluster.propose(1, &command_of(bytes_max)).await;
    let (_, leader) = cluster.running.leader(1).unwrap();
    let last = leader.status().last_log;
    let bytes = bytes_max + 1;
    let result = leader.propose(command_of(bytes)).await;
    assert_eq!(result, Err(ProposeError::TooLarge { bytes, bytes_max }));
    assert_eq!(leader.status().last_log, last);
    drop(leader);
    cluster.node_mut(away).start().await;
    cluster.wait_agreed(1).await;
}

/// The established connections to these ports, as pairs of the ports at both ends.
fn connections(ports: &BTreeSet<u16>) -> BTreeSet<(u16, u16)> {
    const ESTABLISHED: &str = "01";
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let port = |address: &str| {
        let port = address.rsplit(':').next().unwrap();
        u16::from_str_radix(port, 16).unwrap()
    };
    let rows = table.lines().skip(1).map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        (port(fields[1]), port(fields[2]), fields[3] == ESTABLISHED)
    });
    rows.filter(|(_, to, is_established)| *is_established && ports.contains(to))
        .map(|(from, to, _)| (from, to))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
async fn an_idle_cluster_keeps_its_connections_its_leader_and_its_quorum() {
    let cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let port = |node: &Node| {
        let port = node.listen_address.rsplit(':').next();
        port.unwrap().parse().unwrap()
    };
    let ports: BTreeSet<u16> = cluster.nodes.iter().map(port).collect();
    let leader = cluster.leader(1).await;
    let replica = cluster.node(leader).replica(1);
    let term = replica.status().term;
    let before = connections(&ports);
    for port in &ports {
        // Each of the two other nodes has up to two connections to this one.
        let count = before.iter().filter(|(_, to)| to == port).count();
        assert!((1..=4).contains(&count), "{count} connections");
    }
    let began = Instant::now();
    let mut oldest = Duration::ZERO;
    while began.elapsed() < Duration::from_secs(5) {
        let age = replica.quorum_ack_age().expect("the node leads");
        oldest = oldest.max(age);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // There is a heartbeat every 100 ms. If none counted, the age would grow to five seconds.
    assert!(oldest < Duration::from_millis(800), "{oldest:?}");
    replica.propose(add(new_id())).await.unwrap();
    assert_eq!(replica.status().term, term);
    assert_eq!(connections(&ports), before, "there are new connections");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replication_resumes_after_every_broken_connection_under_load() {
    let options = NodeOptions {
        has_proxy: true,
        ..NodeOptions::default()
    };
    let cluster = Cluster::form_with(1, options).await;
    let load = Load::start(&cluster.running, 1, 4, 1_000);
    load.wait_acked(20).await;
    let mut slowest = Duration::ZERO;
    for round in 0..60 {
        // Breaks the connections to all nodes in every fourth round, otherwise those to one node.
        let nodes = cluster.nodes.iter();
        for node in nodes.filter(|node| round % 4 == 0 || node.id == 1 + round % 3) {
            node.proxy.as_ref().unwrap().break_connections();
        }
        let began = Instant::now();
        load.wait_acked(10).await;
        slowest = slowest.max(began.elapsed());
    }
    // Long enough for an election, which may follow when all connections break.
    assert!(slowest < Duration::from_secs(6), "{slowest:?}");
    let outcomes = load.stop().await;
    cluster.verify(1, &outcomes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blocked_state_machine_stops_no_heartbeat_and_a_full_queue_refuses_commands() {
    let cluster = Cluster::form(1).await;
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    let node = cluster.node(leader);
    let (replica, term) = (node.replica(1), node.status(1).term);
    // A leader that alone is blocked would be replaced.
    cluster.nodes.iter().for_each(|node| node.gate.close());
    let results = Arc::new(Mutex::new(Vec::new()));
    let propose = |command: Command| {
        let results = Arc::clone(&results);
        replica.propose_with(command, move |result| results.lock().push(result.map(drop)));
    };
    propose(Command::Wait);
    let began = Instant::now();
    let mut proposed = 1;
    while began.elapsed() < Duration::from_secs(5) {
        propose(Command::Add {
            id: new_id(),
            padding: 30_000,
        });
        proposed += 1;
        let age = replica.quorum_ack_age().expect("the node leads");
        assert!(age < Duration::from_millis(1_500), "{age:?}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    {
        let refused = results.lock();
        assert!(
            !refused.is_empty(),
            "{proposed} commands fit into the queue"
        );
        for result in &*refused {
            let is_overloaded =
                matches!(result, Err(ProposeError::Overloaded { group: GROUP, .. }));
            assert!(is_overloaded, "{result:?}");
        }
    }
    for node in &cluster.nodes {
        assert_eq!(node.status(1).term, term, "there was an election");
    }
    cluster.nodes.iter().for_each(|node| node.gate.open());
    wait_until("every command is answered", || {
        results.lock().len() == proposed
    })
    .await;
    let applied = results
        .lock()
        .iter()
        .filter(|result| result.is_ok())
        .count();
    cluster.propose(1, &add(new_id())).await;
    cluster.wait_agreed(1).await;
    let (count, _) = replica.read(Freshness::Linear, count).await.unwrap();
    // One applied command did not count, and two others were proposed before and after.
    assert_eq!(count, applied as u64 - 1 + 2);
}

/// Runs in a process of its own. The next test starts it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "started by another test"]
async fn panic_in_one_group() {
    let cluster = Cluster::form_of(1, 2, NodeOptions::default()).await;
    cluster.node(1).replica(2).panic_in_consensus().await;
    tokio::time::sleep(TIMEOUT).await;
}

#[test]
fn a_panic_in_one_group_ends_the_process() {
    assert_aborts("faults::panic_in_one_group");
}

/// Runs in a process of its own. The next test starts it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "started by another test"]
async fn panic_in_one_state_machine() {
    let cluster = Cluster::form_of(1, 1, NodeOptions::default()).await;
    let replica = cluster.node(1).replica(1);
    replica.panic_in_state_machine().await;
    // openraft notices it only when it has something to apply.
    for _ in 0..2 {
        drop(replica.propose(add(new_id())).await);
    }
    tokio::time::sleep(TIMEOUT).await;
}

#[test]
fn a_panic_in_the_task_that_applies_entries_ends_the_process() {
    assert_aborts("faults::panic_in_one_state_machine");
}

fn assert_aborts(test: &str) {
    let folder = tempfile::tempdir().unwrap(); // The process cannot delete its data itself.
    let child = Process::new("sh")
        .args(["-c", "ulimit -c 0; exec \"$@\"", "sh"])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", test, "--ignored"])
        .env("TMPDIR", folder.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let exit = wait_for_exit(child, TIMEOUT * 2);
    assert_eq!(exit.signal(), Some(6), "the process did not abort: {exit}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_that_no_replica_can_apply_stops_only_its_group() {
    let cluster = Cluster::form(2).await;
    cluster.propose(2, &add(new_id())).await;
    let (_, leader) = cluster.running.leader(1).unwrap();
    let result = leader.propose(Command::Poison).await;
    assert_eq!(result, Err(ProposeError::Unknown));
    // The third replica may never learn that the entry is committed, because the other two have stopped.
    wait_until("a majority has stopped", || {
        let nodes = cluster.nodes.iter();
        let stopped = nodes.filter(|node| node.status(1).running.is_err());
        stopped.count() >= 2
    })
    .await;
    let result = leader.propose(add(new_id())).await;
    assert!(result.is_err(), "{result:?}");
    for _ in 0..50 {
        cluster.propose(2, &add(new_id())).await;
    }
    cluster.wait_agreed(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_reports_its_last_term_at_once() {
    let mut cluster = Cluster::form(1).await;
    let leader = cluster.leader(1).await;
    let node = cluster.node_mut(leader);
    node.options.is_starved = true;
    for _ in 0..3 {
        let before = node.status(1).term;
        node.kill().await;
        node.start().await;
        let after = node.status(1).term;
        assert!(after >= before, "{before}, then {after}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_disks_cause_no_reconnect_and_no_election() {
    counters::start_recording();
    let cluster = Cluster::form(1).await;
    let is_slow = Arc::new(AtomicBool::new(false));
    for node in &cluster.nodes {
        let is_slow = Arc::clone(&is_slow);
        failpoints::on_reach(node.folder(), move |point| {
            if point == "log::after-write" && is_slow.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_millis(150));
            }
        });
    }
    let load = Load::start(&cluster.running, 1, 4, 100);
    load.wait_acked(50).await;
    let term = cluster.node(cluster.leader(1).await).status(1).term;
    let connects = counters::count(RECONNECTS);
    assert!(connects >= 2, "a follower is not connected");
    is_slow.store(true, Ordering::Relaxed);
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(6) {
        load.wait_acked(1).await;
    }
    assert_eq!(counters::count(RECONNECTS), connects);
    for node in &cluster.nodes {
        assert_eq!(node.status(1).term, term);
    }
    is_slow.store(false, Ordering::Relaxed);
    let outcomes = load.stop().await;
    cluster.verify(1, &outcomes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_wan_cluster_with_a_delay_of_150_ms_keeps_its_leader() {
    let options = NodeOptions {
        profile: Profile::Wan,
        has_proxy: true,
        delay: Duration::from_millis(150),
        ..NodeOptions::default()
    };
    let cluster = Cluster::form_with(1, options).await;
    cluster.propose(1, &add(new_id())).await;
    let leader = cluster.leader(1).await;
    let replica = cluster.node(leader).replica(1);
    let (term, lease) = (replica.status().term, Profile::Wan.lease());
    let began = Instant::now();
    while began.elapsed() < lease * 3 {
        let age = replica.quorum_ack_age().expect("the node leads");
        assert!(age < lease, "no quorum has answered for {age:?}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    replica.propose(add(new_id())).await.unwrap();
    assert_eq!(replica.status().term, term, "there was an election");
}
