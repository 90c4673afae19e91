//! The code of docs/workflows/workers.md: a worker with options, and a step with a dependency.

use std::{collections::BTreeMap, time::Duration};

use holdfast::{Client, Cx, Fail, Step, StepCx, StepResult, Worker, Workflow};

struct Warehouse {
    stock: BTreeMap<String, u32>, // in a real program, a connection pool
}

const COUNT: Step<String, u32> = Step::new("count");
const IN_STOCK: Workflow<String, bool> = Workflow::new("in_stock");

async fn count(attempt: StepCx, product: String) -> StepResult<u32> {
    let warehouse = attempt.app::<Warehouse>();
    Ok(warehouse.stock.get(&product).copied().unwrap_or(0))
}

async fn in_stock(cx: Cx, product: String) -> Result<bool, Fail> {
    Ok(cx.step(COUNT, product).await? > 0)
}

fn worker(client: &Client, warehouse: Warehouse) -> Worker {
    Worker::new(client, "warehouse")
        .app(warehouse)
        .grace(Duration::from_secs(30))
        .workflow(IN_STOCK, in_stock)
        .step(COUNT, count)
}

#[cfg(test)]
mod tests {
    use holdfast::testing::TestCluster;

    use super::*;

    #[tokio::test]
    async fn a_step_uses_the_value_of_its_worker() {
        let cluster = TestCluster::new();
        let client = cluster.client();
        let stock = BTreeMap::from([("chair".to_owned(), 3)]);
        cluster.spawn(worker(&client, Warehouse { stock })).await;
        for (product, expected) in [("chair", true), ("table", false)] {
            let run = client.start(IN_STOCK, product, product.to_owned());
            assert_eq!(run.result().await.unwrap(), expected);
        }
    }
}
