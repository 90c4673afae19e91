//! Runs go on while name resolution, the folder of the backups and the collector of traces hang, crawl or fail.

use std::{
    fs,
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};

use holdfast_local::proxy::{Link, Proxy};

use super::{Access, PAYMENT, Shop};
use crate::{
    http_client,
    support::{ClusterOptions, TestCluster},
    traces::Collector,
};

/// Nodes resolve names, archive their log and send their spans every five seconds.
const OUTAGE: Duration = Duration::from_secs(7);

fn outage_of(test: &TestCluster, node: u16) -> PathBuf {
    test.folder().join(format!("outage.n{node}"))
}

/// A shop with keys and three partitions, whose nodes have names, make backups, and load `outages.c`.
async fn open_shop(env: &[(&str, &str)]) -> Shop {
    let test = super::start_cluster(ClusterOptions {
        partitions: 3,
        env,
        ..ClusterOptions::default()
    })
    .await;
    let [library, backups] = ["outages.so", "backups"].map(|name| test.folder().join(name));
    let compiled = Command::new("cc")
        .args(["-shared", "-fPIC", "-Wall", "-Wextra", "-Werror", "-o"])
        .arg(&library)
        .args(["tests/program/faults/hangs/outages.c", "-ldl"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .status();
    assert!(compiled.unwrap().success());
    for id in test.cluster.ids() {
        let node = test.cluster.node(id);
        let name = format!("localhost:{}", test.cluster.ports(id).api);
        node.set_env("HOLDFAST_ADVERTISE__API", Some(&name));
        node.set_env("LD_PRELOAD", library.to_str());
        node.set_env("TEST_OUTAGE", outage_of(&test, id).to_str());
        node.set_env("TEST_OUTAGE_FOLDER", backups.to_str());
    }
    let shop = Shop::in_cluster(test, Access::WithKeys, env).await;
    let set = format!("cluster set backup.to={}", backups.display());
    shop.test
        .call_with(shop.key.as_deref().unwrap(), &set)
        .exits_with(0, &[]);
    shop.wait_for_status("a backup is made", |status| {
        status.last_backup_unix_ms > Some(0)
    })
    .await;
    shop
}

/// Completes runs, whose spans come from the worker, and terminates others, whose spans come from a node.
async fn work_during_outage(shop: &Shop, name: &str) {
    let began = Instant::now();
    for number in (0..1_000).take_while(|_| began.elapsed() < OUTAGE) {
        shop.pay_at_once(&format!("{name}-{number}")).await;
        let id = format!("{name}-{number}-ended");
        let run = shop
            .test
            .client
            .start(PAYMENT, &id, "paid".to_owned())
            .await;
        run.unwrap().terminate("not needed").await.unwrap();
        tokio::time::sleep(OUTAGE / 7).await;
    }
}

async fn assert_no_run_waits_for_outage(kind: &str, link: Link, delay: Duration) {
    let (_collector, address) = Collector::start().await;
    let proxy = Proxy::start(address.trim_start_matches("http://"), delay)
        .await
        .unwrap();
    proxy.set(link);
    let endpoint = format!("http://{}", proxy.address());
    let shop = open_shop(&[("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint)]).await;
    for nodes in [&[shop.leader][..], &[shop.follower()], &[1, 2, 3]] {
        let outages = || nodes.iter().map(|node| outage_of(&shop.test, *node));
        outages().for_each(|outage| std::os::unix::fs::symlink(kind, outage).unwrap());
        work_during_outage(&shop, &format!("{}-from-{}", nodes.len(), nodes[0])).await;
        for id in shop.test.cluster.ids() {
            let is_ready = shop.test.cluster.responds_ok(id, "/readyz").await;
            assert!(is_ready, "node {id}, during an outage of {nodes:?}");
        }
        outages().for_each(|outage| fs::remove_file(outage).unwrap());
    }
    shop.assert_paid_once().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_go_on_while_names_backups_and_the_collector_hang() {
    assert_no_run_waits_for_outage("hang", Link::Cut, Duration::ZERO).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_go_on_while_names_backups_and_the_collector_crawl() {
    assert_no_run_waits_for_outage("crawl", Link::Up, Duration::from_secs(2)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_go_on_while_names_backups_and_the_collector_fail() {
    assert_no_run_waits_for_outage("fail", Link::Down, Duration::ZERO).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_warns_while_the_folder_of_the_backups_hangs() {
    let shop = open_shop(&[]).await;
    // Any node may be the one that makes the backups.
    let outages = [1, 2, 3].map(|node| outage_of(&shop.test, node));
    // Names still resolve, because a node may need a new connection to ask the others for their status.
    for outage in &outages {
        std::os::unix::fs::symlink("folder-hangs", outage).unwrap();
    }
    // The warning comes after 30 seconds.
    for round in 0..4 {
        work_during_outage(&shop, &format!("round-{round}")).await;
    }
    wait_for_warning_at_all_nodes(&shop, true).await;
    for outage in outages {
        fs::remove_file(outage).unwrap();
    }
    wait_for_warning_at_all_nodes(&shop, false).await;
}

async fn wait_for_warning_at_all_nodes(shop: &Shop, is_shown: bool) {
    let http = http_client();
    for endpoint in shop.test.endpoints() {
        let poll = async |_: &TestCluster| {
            let request = http.get(format!("{endpoint}/api/v1/cluster"));
            let response = request.bearer_auth(shop.key.as_ref()?).send().await.ok()?;
            let status = response.error_for_status().ok()?.text().await.ok()?;
            (status.contains("the place of the backups hangs") == is_shown).then_some(())
        };
        let what = format!("{endpoint} shows the warning: {is_shown}");
        shop.test.wait_until(&what, poll).await;
    }
}
