//! The code of docs/workflows/start-runs.md: a client that starts runs, reads them and handles errors.

use std::time::Duration;

use holdfast::{Client, ClientError, RunError, Signal, View, Workflow};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Order {
    customer: String,
    cents: u64,
}

const CHECKOUT: Workflow<Order, String> = Workflow::new("checkout");
const DELIVERY: Workflow<Order, String> = Workflow::new("delivery");
const ADDRESS: Signal<String> = Signal::new("address");
const STAGE: View<String> = View::new("stage");

async fn place_order(client: &Client, number: u64, order: Order) -> Result<String, RunError> {
    let start = client.start(CHECKOUT, format!("order-{number}"), order);
    let run = start.timeout(Duration::from_secs(3_600)).await?;
    run.result().await // waits for the end of the run
}

async fn outcome(client: &Client, run_id: &str, timeout: Duration) -> Result<String, RunError> {
    let run = client.run(CHECKOUT, run_id);
    match run.result_within(timeout).await {
        Err(RunError::Failed(fail)) => Ok(format!("failed with {}", fail.code)),
        Err(RunError::Client(ClientError::TimedOut)) => Ok("still open".to_owned()),
        other => other,
    }
}

async fn send_address(client: &Client, run_id: &str, address: String) -> Result<(), ClientError> {
    let run = client.run(DELIVERY, run_id);
    run.signal(ADDRESS, address).await?;
    Ok(())
}

async fn stage(client: &Client, run_id: &str) -> Result<Option<String>, ClientError> {
    client.run(DELIVERY, run_id).view(STAGE).await
}

async fn deliveries_of(client: &Client, customer: &str) -> Result<Vec<String>, ClientError> {
    let deliveries = client.runs().workflow("delivery");
    let mut runs = deliveries.attribute("customer", customer);
    let mut ids = Vec::new();
    while let Some(page) = runs.page().await? {
        ids.extend(page.into_iter().map(|run| run.id));
    }
    Ok(ids)
}

async fn try_to_start(client: &Client, id: &str, order: Order) -> Result<String, ClientError> {
    match client.start(CHECKOUT, id, order).await {
        Ok(_) => Ok("started".to_owned()),
        Err(ClientError::IdConflict { .. }) => Ok("another order has this ID".to_owned()),
        Err(ClientError::Unavailable(_)) => Ok("try again with the same ID".to_owned()),
        Err(other) => Err(other),
    }
}

#[cfg(test)]
mod tests {
    use holdfast::{Cx, Fail, Worker, testing::TestCluster};

    use super::*;

    fn order(cents: u64) -> Order {
        let customer = "ada".to_owned();
        Order { customer, cents }
    }

    async fn checkout(_: Cx, order: Order) -> Result<String, Fail> {
        if order.cents > 100_000 {
            return Err(Fail::new("CARD_DECLINED", "the amount is too high"));
        }
        Ok(format!("paid {}", order.cents))
    }

    async fn delivery(cx: Cx, order: Order) -> Result<String, Fail> {
        cx.set_attribute("customer", order.customer);
        cx.publish(STAGE, "waiting".to_owned());
        Ok(cx.wait(ADDRESS).await?)
    }

    async fn shop() -> (TestCluster, Client) {
        let cluster = TestCluster::new();
        let client = cluster.client();
        let worker = Worker::new(&client, "shop")
            .workflow(CHECKOUT, checkout)
            .workflow(DELIVERY, delivery);
        cluster.spawn(worker).await;
        (cluster, client)
    }

    #[tokio::test]
    async fn a_start_can_be_repeated_with_the_same_input_only() {
        let (_cluster, client) = shop().await;
        let paid = place_order(&client, 1, order(4200)).await;
        assert_eq!(paid.unwrap(), "paid 4200");
        let same = try_to_start(&client, "order-1", order(4200)).await;
        assert_eq!(same.unwrap(), "started");
        let other = try_to_start(&client, "order-1", order(1)).await;
        assert_eq!(other.unwrap(), "another order has this ID");
    }

    #[tokio::test]
    async fn a_result_is_a_failure_or_a_timeout_if_it_is_no_output() {
        let (_cluster, client) = shop().await;
        client.start(CHECKOUT, "a", order(200_000)).await.unwrap();
        client.start(DELIVERY, "b", order(1)).await.unwrap();
        let failed = outcome(&client, "a", Duration::from_secs(60)).await;
        assert_eq!(failed.unwrap(), "failed with CARD_DECLINED");
        let open = outcome(&client, "b", Duration::from_millis(10)).await;
        assert_eq!(open.unwrap(), "still open");
    }

    #[tokio::test]
    async fn a_client_finds_a_run_reads_its_view_and_signals_it() {
        let (cluster, client) = shop().await;
        let run = client.start(DELIVERY, "d-1", order(1)).await.unwrap();
        cluster.advance(Duration::ZERO).await;
        assert_eq!(deliveries_of(&client, "ada").await.unwrap(), ["d-1"]);
        assert_eq!(stage(&client, "d-1").await.unwrap().unwrap(), "waiting");
        let address = "Berlin".to_owned();
        send_address(&client, "d-1", address).await.unwrap();
        assert_eq!(run.result().await.unwrap(), "Berlin");
    }
}
