//! The clocks of most nodes jump ahead, as after a power failure, or the clock of one node runs too fast.

use std::{
    fs,
    time::{Duration, SystemTime},
};

use holdfast::Status;

use crate::support::{
    TIMEOUT, TestCluster,
    chains::{self, CHAIN},
    restart_with, worker_client,
};

const HOUR: Duration = Duration::from_hours(1);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    chains::worker(&client, Duration::ZERO).run().await.unwrap();
}

/// Runs the command that `cluster status` shows if the clocks of most nodes have jumped.
pub async fn accept_clocks(test: &TestCluster) {
    let command = test.wait_until("the jump is reported", async |test| {
        let status = test.call("cluster status").stdout;
        let (_, command) = status.split_once("`holdfast cluster set clock")?;
        let (rest, _) = command.split_once('`')?;
        Some(format!("cluster set clock{rest}"))
    });
    test.call(&command.await).exits_with(0, &["may follow"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn clocks_that_jump_ahead_delete_nothing_and_start_nothing_before_an_operator_accepts_them() {
    let folder = tempfile::tempdir().unwrap();
    let clocks = folder.path().join("clocks");
    let test = TestCluster::with_env(&[("HOLDFAST_CHAOS_CLOCK", clocks.to_str().unwrap())]).await;
    test.wait_newest_level().await;
    let _worker = test.worker("chain");
    test.wait_served("chain", 1).await;
    let to = folder.path().join("backups");
    for setting in [
        "retention.completed=1h",
        "backup.keep=1h",
        "backup.every=1s",
        &format!("backup.to={}", to.display()),
    ] {
        test.call(&format!("cluster set {setting}"))
            .exits_with(0, &[]);
    }
    let done = test.client.start(CHAIN, "done", 1).await.unwrap();
    done.result_within(TIMEOUT).await.unwrap();
    let later = test.client.start(CHAIN, "later", 1);
    let later = later.at(SystemTime::now() + HOUR).await.unwrap();
    let backups = || {
        let files = fs::read_dir(to.join("backups")).into_iter().flatten();
        let mut ids: Vec<_> = files.flatten().map(|file| file.file_name()).collect();
        ids.retain(|id| !id.to_string_lossy().contains('#')); // it is still being written, and will be renamed
        ids.sort();
        ids
    };
    test.wait_until("there is a backup", async |_| backups().pop())
        .await;
    let first = backups().remove(0);

    fs::write(&clocks, "wall_offset_ms=32400000").unwrap();
    test.wait_until("the leader ignores the clocks", async |test| {
        let logs = test.cluster.ids();
        let mut logs = logs.map(|id| test.cluster.node(id).log_tail(100));
        logs.any(|log| log.contains("far ahead of the group clock"))
            .then_some(())
    })
    .await;
    test.call("cluster status")
        .exits_with(0, &["9 h behind the clocks of most nodes"]);
    test.call("doctor").exits_with(1, &["9 h behind"]);
    assert_eq!(later.status().await.unwrap(), Status::Scheduled);

    accept_clocks(&test).await;
    later.result_within(TIMEOUT).await.unwrap();
    let newest = backups().pop();
    test.wait_until("two more backups are made", async |_| {
        let newer = backups()
            .into_iter()
            .filter(|id| Some(id) > newest.as_ref());
        (newer.count() >= 2).then_some(())
    })
    .await;
    assert!(backups().contains(&first), "{first:?}: {:?}", backups());
    assert_eq!(done.result_within(TIMEOUT).await.unwrap(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_that_runs_too_fast_is_in_the_status_the_log_and_the_metrics_until_it_is_fixed() {
    let test = TestCluster::new().await;
    let clock = test.folder().join("clock");
    fs::write(&clock, "mono_rate=2").unwrap();
    restart_with(
        &test.cluster,
        2,
        "HOLDFAST_CHAOS_CLOCK",
        clock.to_str().unwrap(),
    );
    let is_reported_by = |endpoint: &String| {
        let status = test.call(&format!("cluster status --endpoints {endpoint}"));
        status
            .stdout
            .contains("the monotonic clock of node 2 counts")
    };
    test.wait_until("all nodes report the rate", async |test| {
        test.endpoints().iter().all(is_reported_by).then_some(())
    })
    .await;
    test.wait_logged(2, "runs at another rate").await;
    for id in test.cluster.ids() {
        let log = test.cluster.node(id).log_tail(1_000);
        assert_eq!(log.contains("runs at another rate"), id == 2, "{log}");
        let page = test.cluster.text(id, "/metrics").await.unwrap();
        let mut lines = page.lines();
        let rate = lines.find_map(|line| line.strip_prefix("holdfast_node_clock_rate_ratio "));
        let rate: f64 = rate.unwrap().parse().unwrap();
        assert_eq!((0.909..=1.1).contains(&rate), id != 2, "node {id}: {rate}");
    }

    fs::write(&clock, "").unwrap();
    test.wait_until("the warning ends", async |test| {
        let log = test.cluster.node(2).log_tail(1_000);
        log.contains("no longer measures a wrong rate")
            .then_some(())
    })
    .await;
    assert!(!test.endpoints().iter().any(is_reported_by));
}
