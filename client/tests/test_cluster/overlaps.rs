//! Rules for starts that overlap.

use holdfast::{ClientError, Run, StartOverlap, Status};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const EXPORT: Workflow<Vec<String>, Vec<String>> = Workflow::new("export");
const DEBOUNCE: StartOverlap = StartOverlap::Debounce {
    quiet: Duration::from_secs(3),
    max_wait: Duration::from_secs(7),
};

async fn cluster() -> (TestCluster, Client) {
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = orders(&client).workflow(EXPORT, async |_: Cx, rows: Vec<String>| Ok(rows));
    cluster.spawn(worker).await;
    (cluster, client)
}

async fn event(client: &Client, rule: StartOverlap, customer: &str) -> Run<String> {
    let start = client.start(ORDER, format!("k~{customer}"), customer.to_owned());
    start.serial_key("k").overlap(rule).await.unwrap()
}

fn item(client: &Client, id: &str, row: &str) -> holdfast::Start<Vec<String>> {
    client
        .collect(EXPORT, id, row.to_owned(), 3, DAY)
        .serial_key("k")
}

async fn customer_of(run: &Run<String>) -> String {
    run.result()
        .await
        .unwrap()
        .split(' ')
        .nth(2)
        .unwrap()
        .to_owned()
}

#[tokio::test]
async fn a_skipped_start_gets_the_open_run_and_so_does_its_late_repeat() {
    let (_cluster, client) = cluster().await;
    event(&client, StartOverlap::Skip, "ada").await;
    let run = event(&client, StartOverlap::Skip, "bob").await;
    assert_eq!(customer_of(&run).await, "ada");
    assert_eq!(
        event(&client, StartOverlap::Skip, "eve").await.id(),
        "k~eve"
    );
    assert_eq!(
        event(&client, StartOverlap::Skip, "bob").await.id(),
        "k~ada"
    );
}

#[tokio::test]
async fn the_id_of_a_merged_start_names_the_run_that_has_taken_it() {
    let (_cluster, client) = cluster().await;
    event(&client, DEBOUNCE, "ada").await;
    event(&client, DEBOUNCE, "bob").await;
    let error = client.run(ORDER, "k~bob").result().await.unwrap_err();
    assert!(error.to_string().contains("run k~ada has taken"), "{error}");
}

#[tokio::test]
async fn latest_replaces_the_run_that_waits_and_not_the_one_that_has_begun() {
    let (cluster, client) = cluster().await;
    let begun = event(&client, StartOverlap::Latest, "ada").await;
    cluster.advance(SECOND).await;
    let waiting = event(&client, StartOverlap::Latest, "bob").await;
    event(&client, StartOverlap::Latest, "eve").await;
    assert_eq!(customer_of(&begun).await, "ada");
    assert_eq!(customer_of(&waiting).await, "eve");
}

#[tokio::test]
async fn cancel_ends_the_run_that_has_begun() {
    let (cluster, client) = cluster().await;
    let old = event(&client, StartOverlap::Cancel, "ada").await;
    cluster.advance(SECOND).await;
    let new = event(&client, StartOverlap::Cancel, "bob").await;
    assert_eq!(customer_of(&new).await, "bob");
    assert_eq!(old.status().await.unwrap(), Status::Cancelled);
}

#[tokio::test]
async fn a_debounced_run_begins_at_its_longest_wait_although_starts_keep_coming() {
    let (cluster, client) = cluster().await;
    for customer in ["ada", "bob", "eve", "ida"] {
        let run = event(&client, DEBOUNCE, customer).await;
        assert_eq!(run.status().await.unwrap(), Status::Scheduled);
        cluster.advance(2 * SECOND).await;
    }
    let listed = client.runs().page().await.unwrap().unwrap();
    assert_eq!(
        (listed.len(), listed[0].overlap, listed[0].start_count),
        (1, DEBOUNCE, 4)
    );
    assert_eq!(event(&client, DEBOUNCE, "max").await.id(), "k~max");
    assert_eq!(customer_of(&client.run(ORDER, "k~ada")).await, "ida");
}

#[tokio::test]
async fn a_full_list_begins_at_once_and_the_next_one_at_its_time() {
    let (cluster, client) = cluster().await;
    let began = cluster.now();
    for row in ["a", "b", "b"] {
        item(&client, &format!("k~{row}"), row).await.unwrap();
    }
    let other = item(&client, "k~b", "x").await;
    assert!(matches!(other, Err(ClientError::IdConflict { .. })));
    assert_eq!(
        item(&client, "k~c", "c").result().await.unwrap(),
        ["a", "b", "c"]
    );
    assert!(cluster.now() < began + DAY);
    assert_eq!(item(&client, "k~d", "d").result().await.unwrap(), ["d"]);
    assert!(cluster.now() >= began + DAY);
}

#[tokio::test]
async fn a_list_may_be_larger_than_an_item() {
    let (_cluster, client) = cluster().await;
    let row = "x".repeat(200_000);
    item(&client, "k~1", &row).await.unwrap();
    assert!(item(&client, "k~2", &row.repeat(2)).await.is_err());
    let rows = item(&client, "k~2", &row).result().await.unwrap();
    assert_eq!(rows, [row.as_str(); 2]);
}

#[tokio::test]
async fn a_wrong_item_and_a_workflow_without_a_list_are_refused() {
    /// Serde reads this from a list of one string, too.
    #[derive(Serialize, Deserialize)]
    struct Row {
        name: String,
    }
    let (cluster, client) = cluster().await;
    let worker = Worker::new(&client, "rows");
    cluster
        .spawn(worker.workflow(Workflow::new("one-row"), async |_: Cx, _: Row| Ok(())))
        .await;
    let rule = StartOverlap::Collect {
        max_items: 3,
        max_wait: DAY,
    };
    for (workflow, input, expected) in [
        (
            "export",
            json!(["a"]),
            "is one item of the list that export gets",
        ),
        ("order", json!("a"), "the input of order is not a list"),
        (
            "one-row",
            json!({ "name": "a" }),
            "the input of one-row is not a list",
        ),
    ] {
        let start = client.start_json(workflow, "k~1", &input).serial_key("k");
        let error = start.overlap(rule).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn the_check_of_keys_compares_the_steps_of_a_run_with_several_starts() {
    const PAY_ALL: Workflow<Vec<String>, ()> = Workflow::new("pay-all");
    let cluster = TestCluster::new();
    let client = cluster.client();
    let pay_all = async |cx: Cx, customers: Vec<String>| {
        for customer in customers {
            cx.step(PAY, customer).await?;
        }
        Ok(())
    };
    cluster
        .spawn(orders(&client).workflow(PAY_ALL, pay_all))
        .await;
    for customer in ["ada", "bob", "eve"] {
        let start = client.collect(
            PAY_ALL,
            format!("k~{customer}"),
            customer.to_owned(),
            9,
            SECOND,
        );
        start.serial_key("k").await.unwrap();
    }
    client.run(PAY_ALL, "k~ada").result().await.unwrap();
    assert_eq!(cluster.check_keys().await, 3);
}
