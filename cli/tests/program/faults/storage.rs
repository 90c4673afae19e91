//! A node refuses data and ports of others, and data that it has lost, and says what to do.

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::Command,
};

use super::start;
use crate::support::{CommandOutput, TIMEOUT, TestCluster, chains::CHAIN};

/// Runs `holdfast serve` with these settings, on free ports, until it exits.
fn serve(data: &Path, settings: &[(&str, &str)]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_holdfast"));
    command.arg("serve").env("HOLDFAST_NODE__DATA", data);
    for name in ["API", "PEER", "ADMIN"] {
        command.env(format!("HOLDFAST_LISTEN__{name}"), "127.0.0.1:0");
    }
    for (key, value) in settings {
        command.args(["--set", &format!("{key}={value}")]);
    }
    CommandOutput::of(&command.output().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_with_data_or_ports_of_others_and_says_what_to_do() {
    let test = TestCluster::new().await;
    let data = test.cluster.data(2);
    let shown = data.display();
    let is_used = format!(
        "this node cannot use the data folder: {shown}/log is in use by another process; stop it first"
    );
    serve(&data, &[("node.id", "2")]).fails_with(1, &is_used);
    test.cluster.node(2).kill9().unwrap();
    let is_of_node_2 = format!(
        "this node cannot use the data folder: {shown} belongs to node 2, this process was started as node 7; start it with its \
         own folder"
    );
    serve(&data, &[("node.id", "7")]).fails_with(1, &is_of_node_2);
    let other_cluster = [("node.id", "2"), ("cluster.name", "city")];
    serve(&data, &other_cluster).fails_with(
        1,
        "the data folder belongs to cluster \"test\", the settings name \"city\"; use another folder, or correct cluster.name",
    );
    let port = test.cluster.ports(1).api;
    let address = format!("127.0.0.1:{port}");
    let is_busy = format!(
        "the API cannot listen on {address}: Address already in use (os error 98); port {port} is in use: stop the program that \
         listens there (`ss -ltnp sport = :{port}`), or set listen.api to a free port"
    );
    let busy_port = [("node.id", "2"), ("listen.api", address.as_str())];
    serve(&data, &busy_port).fails_with(1, &is_busy);
    let file = test.folder().join("file");
    std::fs::write(&file, b"").unwrap();
    let in_file = file.join("data");
    let is_in_file = format!(
        "the data folder {} cannot be written: Not a directory (os error 20); give --data a folder that this user may write",
        in_file.display()
    );
    serve(&in_file, &[("node.id", "9")]).fails_with(1, &is_in_file);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_disk_was_wiped_must_be_replaced_and_the_others_continue() {
    let test = TestCluster::new().await;
    let data = test.cluster.data(3);
    test.cluster.node(3).kill9().unwrap();
    std::fs::remove_dir_all(&data).unwrap();
    // With a seed, the node asks the cluster before it starts.
    let seeds = test.cluster.peers()[0].clone();
    let wiped = [("node.id", "3"), ("cluster.seeds", seeds.as_str())];
    let is_wiped = format!(
        "node 3 is known in its cluster with another disk ({seeds}): if its data still exists, mount that disk or correct node.data; \
         otherwise start it under a new node id, and run `holdfast cluster replace 3` on the cluster"
    );
    serve(&data, &wiped).fails_with(1, &is_wiped);
    // Without one, it learns it from the other nodes later.
    test.cluster.node(3).restart().unwrap();
    let logged = "a cluster knows this node with another disk: if its data still exists, mount that disk or correct node.data; \
                  otherwise start it under a new node id and an empty folder, then run `holdfast cluster replace`";
    test.wait_until("the node logs what to do", async |test| {
        let log = test.cluster.node(3).log_tail(50);
        log.contains(logged).then_some(())
    })
    .await;
    assert!(!test.cluster.responds_ok(3, "/readyz").await);
    let _worker = test.worker("shop");
    test.wait_served("shop", 1).await;
    let run = start(&test, "plain").await;
    assert_eq!(run.result_within(TIMEOUT).await.unwrap(), "shop");
}

/// The newest file of the write-ahead log of the node's log.
fn newest_wal(data: &Path) -> PathBuf {
    let files = std::fs::read_dir(data.join("log")).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    let logs = paths.filter(|path| path.extension().is_some_and(|name| name == "log"));
    logs.max().unwrap()
}

async fn complete_chain(test: &TestCluster, id: &str) {
    let run = test.client.start(CHAIN, id, 3).await.unwrap();
    assert_eq!(run.result_within(TIMEOUT).await.unwrap(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_repairs_an_incomplete_write_but_refuses_a_log_that_lost_acknowledged_entries() {
    let mut test = TestCluster::new().await;
    let _worker = test.worker("chain");
    test.wait_served("chain", 1).await;
    complete_chain(&test, "one").await;
    let (node, data) = (3, test.cluster.data(3));
    test.cluster.node(node).kill9().unwrap();
    // A write that was interrupted by a power failure, and was never acknowledged.
    let mut wal = std::fs::OpenOptions::new()
        .append(true)
        .open(newest_wal(&data))
        .unwrap();
    wal.write_all(&[0x5a; 700]).unwrap();
    test.cluster.node(node).restart().unwrap();
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    complete_chain(&test, "two").await;
    test.wait_until("the node has all entries", async |test| {
        let (own, other) = (applied(test, node).await?, applied(test, 1).await?);
        (own >= other).then_some(())
    })
    .await;
    test.cluster.node(node).kill9().unwrap();
    // Acknowledged entries are lost.
    let path = newest_wal(&data);
    let wal = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
    let len = wal.metadata().unwrap().len();
    assert!(len > 100, "{} has only {len} bytes", path.display());
    wal.set_len(len - 100).unwrap();
    let lost = "holdfast: HF6001: this replica lost acknowledged log: it was synced up to record ";
    serve(&data, &[("node.id", "3")]).exits_with(1, &[lost, "; replace it under a new node id\n"]);
    let new = test.cluster.start_another().unwrap();
    test.cluster.wait_live(TIMEOUT).await.unwrap();
    let peer = test.cluster.peers()[usize::from(new) - 1].clone();
    test.call(&format!("cluster replace 3 --peer {peer}"))
        .exits_with(0, &[&format!("node {new} has replaced node 3")]);
    complete_chain(&test, "three").await;
    for id in ["one", "two"] {
        assert_eq!(test.result(id).await.unwrap(), 3, "{id}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_and_the_doctor_name_the_folder_with_a_damaged_manifest_and_the_way_to_replace_it() {
    let test = TestCluster::one_node().await;
    test.cluster.node(1).kill9().unwrap();
    let data = test.cluster.data(1);
    for database in ["state", "log"] {
        let folder = data.join(database);
        let current = std::fs::read_to_string(folder.join("CURRENT")).unwrap();
        let manifest = folder.join(current.trim_end());
        let mut bytes = std::fs::read(&manifest).unwrap();
        // A header has seven bytes, and ends with the length and the type. RocksDB would never stop reading this record.
        let second_record = 7 + usize::from(u16::from_le_bytes([bytes[4], bytes[5]]));
        bytes[second_record + 6] ^= 4;
        std::fs::write(manifest, bytes).unwrap();
        let damaged = format!("{} is damaged", folder.display());
        let texts = [damaged.as_str(), "MANIFEST-", "holdfast cluster replace"];
        serve(&data, &[("node.id", "1")]).exits_with(1, &texts);
        test.call(&format!("doctor disk --node-id 1 {}", data.display()))
            .exits_with(1, &texts);
    }
}

/// The last log entry that a node has applied.
async fn applied(test: &TestCluster, node: u16) -> Option<u64> {
    let page = test.cluster.text(node, "/metrics").await.ok()?;
    let mut lines = page.lines();
    let line = lines.find(|line| line.starts_with("holdfast_raft_applied_index{"))?;
    line.rsplit(' ').next()?.parse().ok()
}
