//! The first example of docs/workflows/limits.md: a step with a limit, the worker that declares it, and its test.

use std::time::Duration;

use holdfast::{Client, Cx, Fail, LimitSpec, Step, Worker, Workflow};

const SYNC: Workflow<Vec<String>, usize> = Workflow::new("sync-customers");
const SYNC_ONE: Step<String, ()> = Step::new("sync-customer");

async fn sync(cx: Cx, customers: Vec<String>) -> Result<usize, Fail> {
    let each = customers.into_iter();
    let synced = each.map(|customer| cx.step(SYNC_ONE, customer).limit("crm"));
    Ok(cx.join_all(synced).await?.len())
}

fn worker(client: &Client) -> Worker {
    let crm = LimitSpec::rate(10, Duration::from_secs(1)).concurrency(5);
    Worker::new(client, "customers")
        .limit("crm", crm)
        .workflow(SYNC, sync)
        .step(SYNC_ONE, async |_, _customer| Ok(())) // calls the CRM in a real program
}

#[cfg(test)]
mod tests {
    use holdfast::testing::TestCluster;

    use super::*;

    #[tokio::test]
    async fn the_crm_gets_ten_calls_per_second() {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker(&client)).await;
        let begin = cluster.now();
        let customers = (0..11).map(|number| format!("customer-{number}")).collect();
        let run = client.start(SYNC, "sync-1", customers);
        assert_eq!(run.result().await.unwrap(), 11);
        assert_eq!(cluster.now(), begin + Duration::from_secs(1)); // the first call starts at once
    }
}
