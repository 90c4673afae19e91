//! The code of docs/workflows/workers.md: a worker with options, a step with a dependency, and one that hands over.

use std::{collections::BTreeMap, time::Duration};

use holdfast::{Client, Cx, Fail, Step, StepCx, StepError, StepResult, Worker, Workflow};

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
        .capacity(10)
        .grace(Duration::from_secs(30))
        .workflow(IN_STOCK, in_stock)
        .step(COUNT, count)
}

async fn index_page(_page: u32) -> std::io::Result<()> {
    tokio::task::yield_now().await; // in a real program, a request
    Ok(())
}

async fn reindex(attempt: StepCx, pages: u32) -> StepResult<u32> {
    let first: u32 = attempt.saved()?.unwrap_or(0);
    for page in first..pages {
        if attempt.is_shutting_down() {
            attempt.save(&page).await?;
            return Err(StepError::Stopped); // another worker continues with this page
        }
        index_page(page).await?;
    }
    Ok(pages)
}

#[cfg(test)]
mod tests {
    use holdfast::testing::TestCluster;

    use super::*;

    #[tokio::test]
    async fn a_step_that_can_hand_over_finishes_if_its_worker_stays() {
        const REINDEX: Step<u32, u32> = Step::new("reindex");
        const REBUILD: Workflow<u32, u32> = Workflow::new("rebuild");
        async fn rebuild(cx: Cx, pages: u32) -> Result<u32, Fail> {
            Ok(cx.step(REINDEX, pages).await?)
        }
        let cluster = TestCluster::new();
        let client = cluster.client();
        let worker = Worker::new(&client, "search").workflow(REBUILD, rebuild);
        cluster.spawn(worker.step(REINDEX, reindex)).await;
        let run = client.start(REBUILD, "rebuild-1", 3);
        assert_eq!(run.result().await.unwrap(), 3);
    }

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
