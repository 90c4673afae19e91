//! Dead letters on the command line and over HTTP, with two partitions and with limited keys.

use reqwest::Method;
use serde_json::json;

use super::{
    Bank, SENDS,
    access::{create, first_key},
    far_from_ada,
    http::{get, send},
};

impl Bank {
    /// Replaces all workers. The code keeps its version.
    fn replace_workers(&mut self, kind: &str) {
        self.workers.clear();
        self.start_worker(kind, "");
    }

    fn refused_deposit(&self, account: &str) {
        let line = format!(
            "run request {account} deposit 987654321 --start account --request-id click --within 60s"
        );
        self.test
            .call(&line)
            .exits_with(4, &["HANDLER_BUG", "dead letter"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fix_under_the_same_version_gets_the_sends_in_order_and_a_person_decides_about_clients() {
    let mut bank = Bank::open(3).await;
    bank.separate_leaders();
    bank.replace_workers("bug");
    bank.add_payer("").await;
    let far = far_from_ada("bob");
    bank.refused_deposit("ada");
    bank.refused_deposit(&far);
    bank.call(&format!(
        r#"run start spread ["ada",86400000] --id {}"#,
        far_from_ada("spread")
    ));
    bank.wait_shown("run explain ada", "31 dead letters of request deposit")
        .await;
    bank.shows("run explain ada", &["to ada is due in"]);
    bank.shows("run show ada", &["later  request deposit from spread-"]);
    bank.shows("run list --losses", &["ada", &far]);
    bank.shows("dead-letter list", &["with other code", "by hand", &far]);
    let api = format!("{}/api/v1", bank.test.endpoints()[2]);
    assert_eq!(
        get(&format!("{api}/overview")).await["workflows"][0]["dead_letters"],
        "32"
    );
    let error = &get(&format!("{api}/errors")).await["errors"][0];
    assert_eq!(
        (&error["count"], &error["dead_letters"]),
        (&json!(2), &json!(32))
    );
    let is_measured = async |test: &super::TestCluster| {
        let metrics = test.cluster.text(1, "/metrics").await.ok()?;
        metrics
            .lines()
            .find(|line| line.starts_with("holdfast_dead_letters{") && line.ends_with(" 31"))
            .map(drop)
    };
    bank.test
        .wait_until("the leader counts them", is_measured)
        .await;

    bank.replace_workers("fixed");
    let expected: Vec<u64> = [10].into_iter().chain(1..=SENDS).collect();
    bank.test
        .wait_until("all sends are handled", async |_| {
            (bank.deposits().await == expected).then_some(())
        })
        .await;
    let cause = error["cause"].as_str().unwrap();
    bank.shows(
        &format!("dead-letter retry --cause {cause}"),
        &["Retried 0", "Left out 2"],
    );
    let body = json!({ "run_id": "ada", "request_ids": ["click"] });
    assert_eq!(
        send(Method::POST, &format!("{api}/dead-letters/retry"), body)
            .await
            .1["changed"],
        1
    );
    bank.wait_shown("run state ada", "987654321").await;
    bank.test
        .call(&format!("dead-letter discard --cause {cause}"))
        .exits_with(2, &["--yes"]);
    bank.shows(
        &format!("dead-letter discard --cause {cause} --yes"),
        &["Discarded 1 dead letter"],
    );
    assert_eq!(
        get(&format!("{api}/dead-letters")).await["dead_letters"],
        json!([])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_see_and_change_only_their_dead_letters_and_a_delete_removes_them() {
    let mut bank = Bank::open(1).await;
    bank.replace_workers("bug");
    bank.refused_deposit("ada");
    let admin = first_key(&bank);
    let viewer = create(&bank, &admin, "eve --role viewer");
    let other = create(&bank, &admin, "max --role operator --workflow vault");
    let own = create(&bank, &admin, "mia --role operator --workflow account");
    let list = "dead-letter list --payloads -o json";
    bank.call_with(&own, list)
        .exits_with(0, &["987654321", "secret"]);
    for line in [list, "run explain ada", "run show ada -o json"] {
        let seen = bank.call_with(&viewer, line);
        seen.exits_with(0, &["HANDLER_BUG"]);
        assert!(
            !seen.stdout.contains("987654321") && !seen.stdout.contains("secret"),
            "{seen:?}"
        );
    }
    assert!(
        !bank
            .call_with(&other, list)
            .exits_with(0, &[])
            .stdout
            .contains("click")
    );
    let retry = "dead-letter retry ada click --reason ticket-7";
    bank.call_with(&viewer, retry).exits_with(9, &["HF4006"]);
    bank.call_with(&other, retry).exits_with(9, &["HF4007"]);
    bank.call_with(&own, retry).exits_with(0, &["Retried 1"]);
    bank.call_with(&admin, "audit").exits_with(0, &["ticket-7"]);

    bank.call("run terminate ada --reason erased --yes");
    bank.shows(list, &["click"]);
    bank.call("run delete ada --yes");
    assert!(!bank.call(list).contains("click"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_of_a_version_names_the_queued_requests_that_it_would_refuse() {
    let mut bank = Bank::open(1).await;
    bank.add_version_2("texts").await;
    bank.call("deploy check account@v2");
    bank.call("run pause ada");
    bank.call("run request ada deposit 5 --no-wait");
    bank.call("run request ada hold 5 --no-wait");
    bank.test
        .call("deploy check account@v2")
        .exits_with(8, &["deposit", "INPUT_TYPE", "hold", "NO_HANDLER"]);
}
