//! Dead letters begin with the feature level of release 0.5.0, also for what a node of 0.4.0 has stored.

use std::{path::Path, time::Duration};

use holdfast::{Entity, Handler, Worker};

use crate::{
    support::{ClusterOptions, TestCluster, worker_client},
    upgrade::{build_released, check_replicas_agree, make_leader, replace_program},
};

const ACCOUNT: Entity<u64> = Entity::new("account");
const RENEW: Handler<u64, (), ()> = ACCOUNT.handler("renew");

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let account = ACCOUNT.on(RENEW, async |_, cx, ()| {
        cx.request(cx.run_id(), RENEW, ())
            .send_after(Duration::from_secs(86_400));
        Ok(())
    });
    Worker::new(&worker_client().await, "bank")
        .entity(account)
        .run()
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: scripts/test/releases --night"]
async fn a_mixed_cluster_refuses_as_release_0_4_0_does_and_keeps_dead_letters_after_its_upgrade() {
    let test = TestCluster::start(ClusterOptions {
        program: &build_released(&["0.4.0"]),
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    let _worker = test.worker("accounts");
    test.wait_served("account", 1).await;
    test.call("run request ada renew --start account")
        .exits_with(0, &[]);
    let refuse = |id: &str| {
        test.call(&format!("run request ada renew wrong --request-id {id}"))
            .exits_with(4, &["INPUT_TYPE"]);
    };
    let current = Path::new(env!("CARGO_BIN_EXE_holdfast"));
    replace_program(&test, 1, current).await;
    for leader in [1, 2] {
        make_leader(&test, leader).await;
        refuse(&format!("mixed-{leader}"));
    }
    for node in [2, 3] {
        replace_program(&test, node, current).await;
    }
    test.wait_newest_level().await;
    refuse("upgraded");
    assert_eq!(
        test.call("dead-letter list -o id").stdout.trim(),
        "upgraded"
    );
    test.wait_until("the old request for later is listed", async |test| {
        test.call("run show ada")
            .stdout
            .contains("later  request renew")
            .then_some(())
    })
    .await;
    check_replicas_agree(&test).await;
}
