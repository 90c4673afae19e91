//! Nodes deliver the requests of workflows to another partition.

use super::{ACCOUNT, Bank, DEPOSIT, SENDS, far_from_ada};

const HOUR_MS: u64 = 3_600_000;

/// Starts a run in the other partition that sends to `ada`, and returns its ID.
fn start(bank: &Bank, workflow: &str, ms: u64) -> String {
    let id = far_from_ada(&format!("{workflow}-{ms}"));
    bank.call(&format!(r#"run start {workflow} ["ada",{ms}] --id {id}"#));
    id
}

async fn wait_for_deposit(bank: &Bank, cents: u64) -> Vec<u64> {
    let find = async |_: &_| Some(bank.deposits().await).filter(|all| all.contains(&cents));
    bank.test.wait_until("the deposit has arrived", find).await
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_arrive_once_and_in_order_if_the_leader_of_either_partition_is_killed() {
    for killed in [1, 2] {
        let mut bank = Bank::open(3).await;
        bank.add_payer("").await;
        bank.separate_leaders();
        bank.call("run pause ada");
        let pay = start(&bank, "pay", HOUR_MS);
        bank.wait_shown("run requests ada", "deposit").await;
        bank.shows(
            &format!("run show {pay}"),
            &["waiting for the reply of ada"],
        );
        bank.test
            .result(&start(&bank, "spread", 2_000))
            .await
            .unwrap();
        bank.test.cluster.node(killed).kill9().unwrap();

        bank.call("run resume ada");
        assert_eq!(bank.test.result(&pay).await.unwrap(), 15);
        let expected: Vec<u64> = [10, 5].into_iter().chain(1..=SENDS).chain([100]).collect();
        assert_eq!(wait_for_deposit(&bank, 100).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_times_out_or_is_cancelled_in_the_queue_is_never_handled() {
    let mut bank = Bank::open(1).await;
    bank.add_payer("").await;
    bank.call("run pause ada");
    let late = start(&bank, "pay", 300);
    bank.test
        .call(&format!("run result {late}"))
        .exits_with(4, &["TIMED_OUT"]);
    let cancelled = start(&bank, "pay", HOUR_MS);
    bank.wait_shown("run requests ada", "deposit").await;
    bank.call(&format!("run cancel {cancelled}"));
    bank.test
        .call(&format!("run result {cancelled}"))
        .exits_with(5, &[]);
    bank.call("run resume ada");
    assert_eq!(bank.call("run request ada deposit 1"), "11");
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_wait_in_their_order_for_room_in_a_full_queue_unless_they_time_out() {
    let mut bank = Bank::open(1).await;
    bank.add_payer("").await;
    bank.call("run pause ada");
    let file = bank.test.folder().join("large.json");
    std::fs::write(&file, format!("{:?}", "x".repeat(256 * 1024 - 2))).unwrap();
    for _ in 0..16 {
        bank.call(&format!(
            "run request ada deposit @{} --no-wait",
            file.display()
        ));
    }
    let refused = bank.test.call("run request ada deposit 1 --no-wait");
    assert!(refused.stderr.contains("HF2003"), "{refused:?}");
    bank.test
        .result(&start(&bank, "spread", HOUR_MS))
        .await
        .unwrap();
    let late = start(&bank, "pay", 300);
    bank.test
        .call(&format!("run result {late}"))
        .exits_with(4, &["TIMED_OUT"]);

    bank.call("run resume ada");
    let expected: Vec<u64> = [10].into_iter().chain(1..=SENDS).collect();
    assert_eq!(wait_for_deposit(&bank, SENDS).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deadlock_across_partitions_is_explained_and_ends_with_one_cancellation() {
    let bank = Bank::open(1).await;
    let vault = bank.deadlock().await;
    bank.call("run cancel ada");
    assert_eq!(wait_for_deposit(&bank, 1).await, [10, 1]);
    assert_eq!(bank.call(&format!("run request {vault} deposit 2")), "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entity_keeps_the_tenant_of_the_request_that_has_created_it() {
    let mut bank = Bank::open(1).await;
    bank.add_payer("").await;
    bank.call("run request bob deposit 1 --start account --tenant globex");
    let eve = bank.test.client.entity(ACCOUNT, "eve").tenant("initech");
    eve.request(DEPOSIT, 1).await.unwrap();
    for (account, tenant) in [
        ("new", Some("acme")),
        ("bob", Some("globex")),
        ("eve", Some("initech")),
        ("ada", None),
    ] {
        bank.call(&format!(
            r#"run start pay ["{account}",{HOUR_MS}] --tenant acme --wait"#
        ));
        let shown = bank
            .test
            .call(&format!("run show {account} -o json"))
            .json();
        assert_eq!(shown["tenant"].as_str(), tenant, "{account}");
    }
}
