//! Forming clusters, changing their nodes, and setting versions and limits in them.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use holdfast::{Cx, Step, StepCx, StepError, Worker, Workflow};

use super::{cluster_with_worker, table};
use crate::{
    support::{ClusterOptions, TIMEOUT, TestCluster, call_args, restart_with, without_spans},
    terminal::TerminalCommand,
};

#[tokio::test(flavor = "multi_thread")]
async fn the_default_version_for_new_runs_can_be_set_and_is_listed() {
    let (test, worker) = cluster_with_worker().await;
    worker.stop(TIMEOUT).await.unwrap();
    let _worker = test.worker("v2");
    test.wait_served("order", 2).await;
    test.call("deploy set order@v2").exits_with(
        0,
        &[
            "New runs of order use v2",
            "Revert with: holdfast deploy set order@v1",
        ],
    );
    let repeated = test.call("deploy set order@v2").stderr;
    assert_eq!(repeated, "New runs of order use v2\n");
    test.call("deploy set order@v9").fails_with(
        3,
        "not found: no worker has registered order@v9; registered versions: v1, v2",
    );
    test.call("deploy set order")
        .exits_with(2, &["invalid version \"order\"; expected e.g. order@v3"]);
    let list = test.call("deploy list");
    let rows = table(&list);
    assert_eq!(rows[0][0], "WORKFLOW");
    assert_eq!(rows[1], ["order@v1", "0", "active", "1"]);
    assert_eq!(rows[2], ["order@v2", "default", "0", "active", "1"]);
    let ids = test.call("deploy list -o id").stdout;
    assert_eq!(ids, "order@v1\norder@v2\n");
    let order = test.call("deploy list -o json").json();
    assert_eq!(order[0]["versions"][1]["version"], order[0]["current"]);
    test.call("run start order plain --wait")
        .exits_with(0, &["order@v2 started"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_that_only_a_step_has_closed_is_listed_with_its_end_and_can_be_opened() {
    const SYNC: Workflow<(), ()> = Workflow::new("sync");
    const CALL: Step<(), ()> = Step::new("call");
    static MAY_CALL: AtomicBool = AtomicBool::new(false);
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let worker = Worker::new(&test.client, "erp")
        .workflow(SYNC, async |cx: Cx, (): ()| {
            cx.step(CALL, ()).limit("erp").await?;
            Ok(())
        })
        .step(CALL, async |_: StepCx, (): ()| {
            if MAY_CALL.load(Ordering::Relaxed) {
                return Ok(());
            }
            Err(StepError::throttled("erp", Duration::from_hours(5)))
        });
    let opening = async {
        test.wait_served("sync", 1).await;
        test.client.start(SYNC, "sync-1", ()).await.unwrap();
        test.wait_until("the limit is closed", async |test| {
            let listed = test.call("limit list --time iso").stdout;
            listed.contains("closed").then_some(())
        })
        .await;
        let listed = test.call("limit list -o json").json();
        let until = format!(
            "closed until {}",
            &listed[0]["closed_until"].as_str().unwrap()[..16]
        );
        test.call("limit list --time iso").exits_with(0, &[&until]);
        MAY_CALL.store(true, Ordering::Relaxed);
        test.call("limit rm erp --time iso")
            .exits_with(0, &["Opened limit erp, which steps had", &until]);
        test.result("sync-1").await.unwrap();
    };
    tokio::select! {
        () = opening => {}
        ended = worker.run() => panic!("{ended:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_can_be_set_listed_and_removed() {
    let (test, _worker) = cluster_with_worker().await;
    let spec = "10/s, burst 20, 5 at a time";
    test.call("limit set payments --rate 10/s --burst 20 --concurrency 5")
        .exits_with(
            0,
            &[
                &format!("Saved limit payments: {spec}"),
                "(was 1000/s, burst 100). It replaces the numbers in the code of workers. Revert with: holdfast limit rm payments",
            ],
        );
    test.call("limit set payments")
        .fails_with(2, "a limit needs --rate, --concurrency above 0, or both");
    test.call("limit set payments --concurrency 0").fails_with(
        2,
        "--concurrency must be at least 1; to hold the steps back for a while, set a low rate, e.g. --rate 1/d, or pause their runs",
    );
    let no_rate = "\"fast\" is not a rate; use a form like 10/s, 600/m or 5/250ms";
    test.call("limit set payments --rate fast")
        .exits_with(2, &[no_rate]);
    test.call("limit list")
        .exits_with(0, &["payments", spec, "limit set"]);
    assert_eq!(test.call("limit list -o id").stdout, "payments\n");
    assert_eq!(test.call("limit list -o json").json()[0]["waiting"], "0");
    let lines = test.call("limit list -o jsonl").stdout;
    assert_eq!(lines.lines().count(), 1);
    let of_worker = "Limit payments has the numbers in the code of worker";
    test.call("limit rm payments")
        .exits_with(0, &["Removed limit payments (was 10/s", of_worker]);
    test.call("limit show payments")
        .exits_with(0, &["1000/s, burst 100", "worker "]);
    test.call("limit delete crm").fails_with(
        3,
        "not found: there is no limit crm; `holdfast limit list` lists them",
    );

    check_limits_with_keys(&test);

    test.call("limit set payments --rate 1/3600s")
        .exits_with(0, &[]);
    let runs = ["one", "two", "three"];
    for id in runs {
        test.call(&format!("run start order plain --id {id}"))
            .exits_with(0, &[]);
    }
    test.wait_until("one run is the second in the queue", async |test| {
        for id in runs {
            let explanation = test.client.run_json(id).explain().await.ok()?;
            let second =
                "step pay is waiting for limit payments for SPAN: place 2 of 2, about SPAN";
            if without_spans(&explanation) == second {
                return Some(());
            }
        }
        None
    })
    .await;
}

fn check_limits_with_keys(test: &TestCluster) {
    let set = "Saved limit stripe:*: 2/m, burst 1";
    test.call("limit set stripe:* --rate 2/m")
        .exits_with(0, &[set, "each key separately, e.g. to stripe:a"]);
    test.call("limit set stripe:big --concurrency 9")
        .exits_with(0, &["Saved limit stripe:big: 9 at a time"]);
    test.call("limit set stripe:big --concurrency 9 --rate 1/s")
        .exits_with(
            0,
            &["Revert with: holdfast limit set stripe:big --concurrency 9"],
        );
    test.call("limit show stripe:acct_42")
        .exits_with(0, &["stripe:acct_42", "2/m, burst 1", "limit stripe:*"]);
    test.call("limit list")
        .exits_with(0, &["2/m, burst 1 for each key", "9 at a time"]);
    test.call("limit rm stripe:acct_42")
        .exits_with(3, &["limit stripe:acct_42 has no setting of its own"]);
    test.call("limit set stripe* --rate 2/m")
        .exits_with(2, &["a * stands for all keys", "as in stripe:*"]);
    test.call("limit show erp")
        .exits_with(3, &["limit erp is neither declared nor in use"]);
    for name in ["stripe:big", "stripe:*"] {
        test.call(&format!("limit rm {name}"))
            .exits_with(0, &[&format!("Removed limit {name}")]);
    }
}

/// The parts of the error about a node that does not run. The operating system words the cause between them.
const NOBODY_LISTENS: [&str; 2] = [
    "holdfast: [HF1001] the node at 127.0.0.1:1 does not answer (",
    "); start it, or correct the address, and run the command again\n",
];

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_formed_once_and_errors_name_the_address() {
    let test = TestCluster::start(ClusterOptions {
        is_formed: false,
        ..ClusterOptions::default()
    })
    .await;
    // This command repeats its call for 20 s before it fails.
    let unreachable =
        std::thread::spawn(|| call_args(&["--endpoints", "127.0.0.1:1", "run", "show", "x"]));
    let began = Instant::now();
    test.call("cluster status").fails_with(
        7,
        "[HF1001] this node belongs to no cluster yet; run `holdfast cluster init`",
    );
    let took = began.elapsed();
    assert!(took < Duration::from_secs(10), "it took {took:?}");
    let peers = test.cluster.peers();
    let endpoint = &test.endpoints()[0];
    let other = &peers[1];
    test.call(&format!(
        "--endpoints {endpoint} cluster init --peers {other}"
    ))
    .fails_with(
        2,
        "[HF3002] node 1 received this command, but is not one of the nodes in it; add its address, or send the command to one of \
         them with --endpoints",
    );
    test.call(&format!("cluster init --peers http://{other}"))
        .exits_with(2, &["is not an address", ":7101"]);
    let peers = peers.join(",");
    test.call(&format!("cluster init --peers {peers},127.0.0.1:1"))
        .exits_with(7, &NOBODY_LISTENS);
    let api = endpoint.trim_start_matches("http://");
    test.call(&format!("cluster init --peers {peers},{api}")).fails_with(
        2,
        &format!("[HF3002] {api} is not an address for other nodes; use the port of `listen.peer`, which is 7101 by default"),
    );
    let init = format!("cluster init --name town --peers {peers}");
    let decline = || {
        let alone = test.holdfast(&["cluster", "init"]);
        TerminalCommand::start(alone).type_text("n\n").finish()
    };
    decline().exits_with(6, &["a cluster of 1 node, but 3 endpoints"]);
    test.call(&init)
        .exits_with(0, &["Formed cluster town of 3 nodes"]);
    // These nodes cannot form another cluster, so there is nothing to confirm.
    decline().exits_with(2, &["belongs to cluster \"town\" already"]);
    test.call(&init).exits_with(0, &["already exists"]);
    test.call(&format!("cluster init --name city --peers {peers}"))
        .fails_with(
            2,
            "[HF3002] node 1 belongs to cluster \"town\" already, which has another name, other nodes or another number of \
             partitions; `holdfast cluster status` shows that cluster, and only nodes with an empty data folder can form a new one",
        );
    test.cluster.wait_leader(TIMEOUT).await.unwrap();
    test.call("cluster status")
        .exits_with(0, &["cluster town", "node 3  voter", "partition 1  leader"]);
    let json = test.call("cluster status -o json").json();
    assert_eq!(json["nodes"].as_array().unwrap().len(), 3);
    assert_eq!(test.call("cluster status -o id").stdout, "1\n2\n3\n");
    let lines = test.call("cluster status -o jsonl").stdout;
    assert_eq!(lines.lines().count(), 1);
    // Only the leader knows the lags. The other nodes ask it.
    for endpoint in test.cluster.endpoints() {
        let status = test.call(&format!("cluster status --endpoints {endpoint}"));
        status.exits_with(0, &["node 1 lag", "node 3 lag"]);
        assert!(!status.stdout.contains("unknown"), "{status:?}");
    }
    unreachable.join().unwrap().exits_with(7, &["127.0.0.1:1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_to_a_node_that_dies_meanwhile_is_reported_and_there_is_a_leader() {
    let test = TestCluster::new().await;
    test.cluster.wait_ready(TIMEOUT).await.unwrap(); // until then, nodes may still vote for their leader
    let leader = test.cluster.wait_leader(TIMEOUT).await.unwrap();
    let next = if leader == 1 { 2 } else { 1 };
    // It accepts the leadership, and dies when it votes for itself.
    let dies = "vote::after-write=kill";
    restart_with(&test.cluster, next, "HOLDFAST_FAILPOINTS", dies);
    test.cluster.wait_ready(TIMEOUT).await.unwrap();
    // Another node would repeat the command if its connection broke.
    let address = &test.cluster.endpoints()[usize::from(leader) - 1];
    let transfer = format!("cluster transfer-leader --to {next} --endpoints {address}");
    test.call(&transfer)
        .exits_with(2, &["partition 1", "check `holdfast cluster status`"]);
    assert!(!test.cluster.node(next).is_running());
    test.call("limit set erp --concurrency 2")
        .exits_with(0, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_can_be_added_removed_and_replaced() {
    let mut test = TestCluster::new().await;
    let four = test.cluster.start_another().unwrap();
    let five = test.cluster.start_another().unwrap();
    test.cluster.wait_live(TIMEOUT).await.unwrap();
    let peers = test.cluster.peers();
    let peer = |id: u16| &peers[usize::from(id) - 1];
    test.wait_newest_level().await;
    test.call("cluster set raft.snapshot_rate=20MB")
        .exits_with(0, &["raft.snapshot_rate"]);
    test.wait_until("all nodes send their state at this speed", async |test| {
        let has_changed = |id: u16| {
            let log = test.cluster.node(id).log_tail(200);
            log.contains("the speed of snapshots has changed")
        };
        (1..=3).all(has_changed).then_some(())
    })
    .await;
    test.call(&format!("cluster add --peer {}", peer(four)))
        .exits_with(0, &["node 4 is now a voting member"]);
    test.call(&format!("cluster add --peer {}", peer(four)))
        .exits_with(0, &["node 4 is already a voting member"]);
    test.call("cluster status")
        .exits_with(0, &["node 4  voter"]);
    for _ in 0..2 {
        // The command is safe to repeat.
        test.call("cluster remove 4")
            .exits_with(0, &["node 4 is no longer a member; stop it"]);
    }
    test.call("cluster remove 77").fails_with(
        2,
        "[HF3002] node 77 was never in this cluster; `holdfast cluster status` lists its nodes",
    );
    test.call("cluster remove --abort")
        .exits_with(0, &["no change of the members is in progress"]);
    test.cluster.node(3).kill9().unwrap();
    test.call("cluster transfer-leader --to 3")
        .exits_with(2, &["node 3 does not respond, so it cannot lead"]);
    test.call("cluster snapshot")
        .exits_with(1, &["3     1          -", "some nodes did not respond"]);
    test.call(&format!("cluster replace 3 --peer {}", peer(five)))
        .exits_with(0, &["node 5 has replaced node 3"]);
    // The node is a member already, so this looks like the repetition of an earlier call.
    test.call(&format!("cluster replace 77 --peer {}", peer(five)))
        .exits_with(2, &["node 77 was never in this cluster"]);
    let status = test.call("cluster status");
    status.exits_with(0, &["node 5  voter"]);
    assert!(!status.stdout.contains("node 3 "), "{status:?}");
    test.call("cluster replace 2 --peer 127.0.0.1:1")
        .exits_with(7, &NOBODY_LISTENS);
    let _worker = test.worker("v1");
    test.wait_served("order", 1).await;
    test.call("run start order plain --wait")
        .exits_with(0, &["paid plain"]);
}
