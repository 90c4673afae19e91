//! After two of three nodes were lost for good, the third one continues, and the cluster grows again.

use std::{path::Path, time::Duration};

use holdfast_local::http;

use holdfast::{Cx, Fail, Step, StepCx, StepError, Worker, Workflow};

use crate::{
    support::{
        ClusterOptions, CommandOutput, TIMEOUT, TestCluster, is_first, record, worker_client,
    },
    terminal::TerminalCommand,
};

const JOB: Workflow<String, String> = Workflow::new("job");
const WORK: Step<String, String> = Step::new("work");

async fn job(cx: Cx, kind: String) -> Result<String, Fail> {
    Ok(cx.step(WORK, kind).await?)
}

/// The first attempt of the kind `open` never ends by itself.
async fn work(cx: StepCx, kind: String) -> Result<String, StepError> {
    record(&cx, "work");
    if kind == "open" && is_first("open") {
        cx.cancelled().await;
        return Err(StepError::Stopped);
    }
    Ok(format!("{kind} is done"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = Worker::new(&client, "jobs").workflow(JOB, job);
    worker.step(WORK, work).run().await.unwrap();
}

/// Starts a run whose id is its kind.
async fn start(test: &TestCluster, kind: &str) {
    let started = test.client.start(JOB, kind, kind.to_owned()).await;
    started.unwrap();
}

async fn assert_done(test: &TestCluster, kind: &str) {
    let result = test.result(kind).await.unwrap();
    assert_eq!(result, format!("{kind} is done"));
}

/// Kills all nodes. Returns the one that led, which has everything that was acknowledged, and the others.
pub async fn kill_all(test: &TestCluster) -> (u16, Vec<u16>) {
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    let followers: Vec<u16> = test.cluster.ids().filter(|id| *id != leader).collect();
    for id in followers.iter().chain([&leader]) {
        test.cluster.node(*id).kill9().unwrap();
    }
    (leader, followers)
}

fn recover(test: &TestCluster, folder: &Path, flags: &[&str]) -> CommandOutput {
    let folder = folder.display().to_string();
    test.call_args(&[&["recover", "--data", &folder], flags].concat())
}

async fn restart(test: &TestCluster, id: u16) {
    test.cluster.node(id).restart().unwrap();
    test.cluster.wait_live(TIMEOUT).await.unwrap();
}

/// Calls `cluster status` with all endpoints, of which this node is the first.
fn status_beginning_with(test: &TestCluster, id: u16) -> CommandOutput {
    let mut endpoints = test.cluster.endpoints();
    endpoints.swap(0, usize::from(id) - 1);
    test.call(&format!(
        "--endpoints {} cluster status",
        endpoints.join(",")
    ))
}

/// Starts a lost node with an empty folder, and adds it to the cluster.
async fn add_empty(test: &TestCluster, id: u16) {
    restart(test, id).await;
    let peer = &test.cluster.peers()[usize::from(id) - 1];
    test.call_args(&["cluster", "add", "--peer", peer])
        .exits_with(0, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_of_three_nodes_keeps_its_runs_ends_old_leases_and_gets_new_members() {
    let test = TestCluster::new().await;
    let _worker = test.worker("job");
    test.wait_served("job", 1).await;
    start(&test, "ended").await;
    assert_done(&test, "ended").await;
    start(&test, "open").await;
    test.wait_recorded("open", "work").await;

    let (survivor, lost) = kill_all(&test).await;
    for id in &lost {
        std::fs::remove_dir_all(test.cluster.data(*id)).unwrap();
    }
    let data = test.cluster.data(survivor);
    let report = ["LAST ENTRY", "--accept-loss"];
    recover(&test, &data, &[]).exits_with(0, &report);
    let kept = ["partition 1: kept everything", "1 step", "open  work"];
    recover(&test, &data, &["--accept-loss"]).exits_with(0, &kept);
    recover(&test, &data, &["--accept-loss"]).exits_with(8, &["nothing to recover"]);

    restart(&test, survivor).await;
    assert_done(&test, "ended").await;
    assert_done(&test, "open").await;
    let records = test.records();
    let fences: Vec<u64> = records.of("open", "work").map(|r| r.fence).collect();
    assert!(
        fences.len() > 1 && fences.is_sorted_by(|a, b| a < b),
        "{fences:?}"
    );
    for id in lost {
        add_empty(&test, id).await;
    }
    test.wait_until("one more node may fail", async |test| {
        let status = test.call("cluster status").stdout;
        let health = "3 of 3 nodes up, 1 more may fail";
        status.contains(health).then_some(())
    })
    .await;

    test.cluster.node(survivor).kill9().unwrap();
    test.cluster.wait_leader(TIMEOUT).await.unwrap();
    assert_done(&test, "open").await;
    start(&test, "later").await;
    assert_done(&test, "later").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_node_that_returns_with_its_old_data_is_refused_and_says_what_to_do() {
    let test = TestCluster::new().await;
    let (survivor, lost) = kill_all(&test).await;
    let data = test.cluster.data(survivor);
    recover(&test, &data, &["--accept-loss"])
        .exits_with(0, &["is now the only member", "backup.to"]);
    restart(&test, survivor).await;
    let old = lost[0];
    restart(&test, old).await;
    test.wait_until("the old node logs why it is refused", async |test| {
        let log = test.cluster.node(old).log_tail(200);
        let problem = format!("was recovered without node {old}");
        log.contains(&problem).then_some(())
    })
    .await;
    assert!(!test.cluster.responds_ok(old, "/readyz").await);
    let endpoint = &test.cluster.endpoints()[usize::from(old) - 1];
    let problem = format!("was recovered without node {old}");
    let stop = format!("stop node {old}");
    test.call(&format!("--endpoints {endpoint} cluster status"))
        .exits_with(7, &[&problem, &stop]);
    status_beginning_with(&test, old).exits_with(0, &["1 of 1 nodes up", &problem]);
    assert_eq!(test.cluster.leader().await, Some(survivor));

    test.cluster.node(old).kill9().unwrap();
    std::fs::remove_dir_all(test.cluster.data(old)).unwrap();
    add_empty(&test, old).await;
}

/// Kills a node, and lets the others work without it. Returns the node and the others.
async fn cut_off(test: &TestCluster) -> (u16, Vec<u16>) {
    let cut_off = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    test.cluster.node(cut_off).kill9().unwrap();
    test.cluster.wait_leader(TIMEOUT).await.unwrap();
    let others = test.cluster.ids().filter(|id| *id != cut_off);
    (cut_off, others.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_not_recovered_while_another_one_accepts_connections() {
    let test = TestCluster::new().await;
    let (cut_off, others) = cut_off(&test).await;
    let (data, peers) = (test.cluster.data(cut_off), test.cluster.peers());
    let address = |id: u16| peers[usize::from(id) - 1].as_str();
    let [first, second] = [others[0], others[1]];
    let refused = format!("node {first} is not lost: {} accepts", address(first));
    let way_on = format!("--ignore-address {}", address(first));
    let all = format!("{first},{second}");
    recover(&test, &data, &["--accept-loss"]).exits_with(8, &[&refused, &way_on]);
    recover(&test, &data, &["--accept-loss", "--lost", &all]).exits_with(8, &[&refused]);

    // One of the others is lost, and this node is needed for a majority.
    test.cluster.node(second).kill9().unwrap();
    let (ignore, lost) = ("--ignore-address", second.to_string());
    let flags = ["--accept-loss", ignore, address(first), "--lost", &lost];
    recover(&test, &data, &flags).exits_with(8, &["are a majority: start them as usual"]);
    restart(&test, cut_off).await;
    test.cluster.wait_leader(TIMEOUT).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_terminal_a_person_types_which_nodes_are_lost() {
    let test = TestCluster::new().await;
    let (survivor, lost) = kill_all(&test).await;
    let data = test.cluster.data(survivor).display().to_string();
    let answer = |typed: String| {
        let recover = test.holdfast(&["recover", "--data", &data, "--accept-loss"]);
        let command = TerminalCommand::start(recover).wait_for("Type their IDs");
        tokio::task::block_in_place(|| command.type_text(&typed).finish())
    };
    let [first, second] = [lost[0], lost[1]];
    answer("\n".to_owned()).exits_with(8, &["are a majority"]);
    answer(format!("{first}\n")).exits_with(8, &["are a majority"]);
    answer(format!("{first},{second}\n")).exits_with(0, &["is now the only member"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_recovered_while_the_others_worked_stops_when_they_meet_and_they_stay_ready()
 {
    let test = TestCluster::new().await;
    let _worker = test.worker("job");
    test.wait_served("job", 1).await;
    let (cut_off, others) = cut_off(&test).await;
    start(&test, "majority").await;
    assert_done(&test, "majority").await;
    // A node notes once a second that its cluster works.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let (data, peers) = (test.cluster.data(cut_off), test.cluster.peers());
    let ignored = others.iter().map(|id| &peers[usize::from(*id) - 1]);
    let ignored = ignored.flat_map(|address| ["--ignore-address", address]);
    let flags: Vec<&str> = ["--accept-loss"].into_iter().chain(ignored).collect();
    recover(&test, &data, &flags).exits_with(0, &["is now the only member"]);

    // As long as they cannot reach each other, both are a cluster.
    for other in &others {
        test.cluster.node(*other).stop(TIMEOUT).await.unwrap();
    }
    restart(&test, cut_off).await;
    start(&test, "minority").await;
    assert_done(&test, "minority").await;
    for other in &others {
        restart(&test, *other).await;
    }
    test.wait_until("the recovered node stops", async |test| {
        let log = test.cluster.node(cut_off).log_tail(200);
        log.contains("HF6005").then_some(())
    })
    .await;
    let problem = format!("on node {cut_off} has stopped");
    let endpoints = test.cluster.endpoints();
    for other in &others {
        let endpoint = &endpoints[usize::from(*other) - 1];
        let status = format!("--endpoints {endpoint} cluster status");
        test.wait_until("the others name the recovered node", async |test| {
            let status = test.call(&status).stdout;
            (status.contains(&problem) && status.contains("HF6005")).then_some(())
        })
        .await;
    }
    assert!(!test.cluster.responds_ok(cut_off, "/readyz").await);
    let api = format!("127.0.0.1:{}", test.cluster.ports(cut_off).api);
    let runs = http::text(&api, "/api/v1/runs?stale=true", TIMEOUT).await;
    assert!(runs.unwrap().contains("\"minority\""));
    assert_refuses_reads_at_a_position(&api).await;
    for other in others {
        assert!(test.cluster.responds_ok(other, "/readyz").await);
        let log = test.cluster.node(other).log_tail(1_000);
        assert!(!log.contains("was recovered without"), "{log}");
    }
    assert_done(&test, "majority").await;
    start(&test, "later").await;
    assert_done(&test, "later").await;
    assert_status_names_stopped_node(&test, cut_off).await;
}

/// The log of a recovered node has larger indexes than that of the others, but lacks their runs.
async fn assert_refuses_reads_at_a_position(api: &str) {
    let path = "/api/v1/runs/majority?at_least=1:1.0";
    let response = http::request(api.parse().unwrap(), "GET", path, b"", TIMEOUT);
    let response = response.await.unwrap();
    let problem = String::from_utf8(response.body).unwrap();
    assert_eq!(response.status, 503, "{problem}");
    assert!(problem.contains("HF6005"), "{problem}");
}

/// After a restart, a node that has stopped does not even know its members.
async fn assert_status_names_stopped_node(test: &TestCluster, stopped: u16) {
    test.cluster.node(stopped).kill9().unwrap();
    restart(test, stopped).await;
    let endpoint = &test.cluster.endpoints()[usize::from(stopped) - 1];
    let alone = test
        .wait_until("the node says why it has stopped", async |test| {
            let status = test.call(&format!("--endpoints {endpoint} cluster status"));
            status.stderr.contains("HF6005").then_some(status)
        })
        .await;
    alone.exits_with(7, &["cannot tell whether a majority works"]);
    let reason = format!("node {stopped} at {endpoint} reports: HF6005");
    status_beginning_with(test, stopped).exits_with(0, &["2 of 3 nodes up", &reason]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_that_is_in_use_is_no_nodes_or_has_newer_data_is_refused() {
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        ..ClusterOptions::default()
    })
    .await;
    let (node, data) = (test.cluster.node(1), test.cluster.data(1));
    let folder = data.display().to_string();
    let check = || test.call_args(&["doctor", "disk", "--node-id", "1", &folder]);
    recover(&test, &data, &[]).exits_with(1, &["in use by another process"]);
    check().exits_with(1, &["in use by another process"]);
    recover(&test, test.folder(), &[]).exits_with(1, &["is not the data folder of a node"]);

    node.stop(TIMEOUT).await.unwrap();
    check().exits_with(0, &["partition 1 is intact"]);
    recover(&test, &data, &[]).exits_with(0, &["Nothing is lost"]);
    let newer = "feature_level = 99\nrelease = \"9.9.9\"\n";
    std::fs::write(data.join("release.toml"), newer).unwrap();
    let refusal = "start release 9.9.9 or a newer one";
    let with_and_without: [&[&str]; 2] = [&[], &["--accept-loss"]];
    for flags in with_and_without {
        recover(&test, &data, flags).exits_with(1, &[refusal]);
    }
    node.restart().unwrap();
    node.wait_exit(TIMEOUT).await.unwrap();
    assert!(node.log_tail(20).contains(refusal), "{}", node.log_tail(20));
}
