//! The code of docs/workflows/code.md: workflows, steps, retries, errors, signals and views.

use std::time::Duration;

use holdfast::{
    Client, Cx, Fail, GiveUp, Retry, Signal, Step, StepCx, StepError, StepResult, View, Worker,
    Workflow,
};
use serde::{Deserialize, Serialize};

/// Stands for a request to another service.
async fn call_bank(cents: u64, _idempotency_key: &str) -> std::io::Result<String> {
    tokio::task::yield_now().await;
    Ok(format!("paid {cents}"))
}

#[derive(Serialize, Deserialize)]
struct Order {
    customer: String,
    cents: u64,
}

const CHARGE: Step<Order, String> = Step::new("charge");
const CHECKOUT: Workflow<Order, String> = Workflow::new("checkout");

async fn charge(attempt: StepCx, order: Order) -> StepResult<String> {
    if order.cents > 100_000 {
        let message = "the amount is too high";
        return Err(StepError::terminal("CARD_DECLINED", message)); // not retried
    }
    Ok(call_bank(order.cents, attempt.idempotency_key()).await?) // an error is retried
}

async fn checkout(cx: Cx, order: Order) -> Result<String, Fail> {
    Ok(cx.step(CHARGE, order).await?)
}

async fn quick_checkout(cx: Cx, order: Order) -> Result<String, Fail> {
    let retry = Retry::exponential(Duration::from_secs(1))
        .max_attempts(5)
        .then(GiveUp::Fail);
    let timeout = Duration::from_secs(30);
    Ok(cx.step(CHARGE, order).retry(retry).timeout(timeout).await?)
}

async fn pay(cx: Cx, order: Order) -> Result<String, Fail> {
    if order.cents == 0 {
        return Err(Fail::new("EMPTY_ORDER", "there is nothing to pay")); // the run fails
    }
    match cx.step(CHARGE, order).await {
        Err(failed) if failed.code == "CARD_DECLINED" => Ok("pay by invoice".to_owned()),
        other => Ok(other?),
    }
}

const ADDRESS: Signal<String> = Signal::new("address");
const STAGE: View<String> = View::new("stage");

async fn delivery(cx: Cx, order: Order) -> Result<String, Fail> {
    cx.set_attribute("customer", order.customer);
    cx.publish(STAGE, "waiting for the address".to_owned());
    let address = cx.wait(ADDRESS).await?;
    cx.publish(STAGE, "shipped".to_owned());
    Ok(format!("shipped to {address}"))
}

async fn file_size(cx: Cx, path: String) -> Result<u64, Fail> {
    let size = cx.run_with("measure", path, |_, path| async move {
        Ok(tokio::fs::metadata(path).await?.len())
    });
    Ok(size.await?)
}

const RESIZE: Step<String, u64> = Step::new("resize"); // another program has the code

async fn thumbnail(cx: Cx, photo: String) -> Result<u64, Fail> {
    Ok(cx.step(RESIZE, photo).queue("images").await?)
}

const QUICK_CHECKOUT: Workflow<Order, String> = Workflow::new("quick_checkout");
const PAY: Workflow<Order, String> = Workflow::new("pay");
const DELIVERY: Workflow<Order, String> = Workflow::new("delivery");
const FILE_SIZE: Workflow<String, u64> = Workflow::new("file_size");
const THUMBNAIL: Workflow<String, u64> = Workflow::new("thumbnail");

fn worker(client: &Client) -> Worker {
    Worker::new(client, "shop")
        .workflow(CHECKOUT, checkout)
        .workflow(QUICK_CHECKOUT, quick_checkout)
        .workflow(PAY, pay)
        .workflow(DELIVERY, delivery)
        .workflow(FILE_SIZE, file_size)
        .workflow(THUMBNAIL, thumbnail)
        .step(CHARGE, charge)
}

#[cfg(test)]
mod tests {
    use holdfast::{RunError, testing::TestCluster};

    use super::*;
    use crate::faults::under_faults;

    fn order(cents: u64) -> Order {
        let customer = "ada".to_owned();
        Order { customer, cents }
    }

    async fn shop() -> (TestCluster, Client) {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker(&client)).await;
        (cluster, client)
    }

    fn has_code(result: &Result<String, RunError>, code: &str) -> bool {
        matches!(result, Err(RunError::Failed(fail)) if fail.code == code)
    }

    #[tokio::test]
    async fn a_step_is_retried_after_an_error() {
        let (cluster, client) = shop().await;
        cluster.fail_times(CHARGE, 2, StepError::retryable("the bank is down"));
        let paid = client.start(CHECKOUT, "checkout-1", order(4200));
        assert_eq!(paid.result().await.unwrap(), "paid 4200");
    }

    #[tokio::test]
    async fn a_policy_that_gives_up_with_fail_lets_the_run_fail() {
        let (cluster, client) = shop().await;
        cluster.fail_times(CHARGE, 5, StepError::retryable("the bank is down"));
        let paid = client.start(QUICK_CHECKOUT, "checkout-1", order(4200));
        assert!(has_code(&paid.result().await, "GAVE_UP"));
    }

    #[tokio::test]
    async fn a_workflow_handles_a_declined_card_and_fails_for_an_empty_order() {
        let (_cluster, client) = shop().await;
        let declined = client.start(PAY, "pay-1", order(200_000));
        assert_eq!(declined.result().await.unwrap(), "pay by invoice");
        let empty = client.start(PAY, "pay-2", order(0));
        assert!(has_code(&empty.result().await, "EMPTY_ORDER"));
    }

    #[tokio::test]
    async fn a_run_has_a_view_while_it_waits_for_a_signal() {
        let (cluster, client) = shop().await;
        let run = client.start(DELIVERY, "d-1", order(1)).await.unwrap();
        cluster.advance(Duration::ZERO).await;
        let stage = run.view(STAGE).await.unwrap();
        assert_eq!(stage.unwrap(), "waiting for the address");
        run.signal(ADDRESS, "Berlin".to_owned()).await.unwrap();
        assert_eq!(run.result().await.unwrap(), "shipped to Berlin");
    }

    #[tokio::test]
    async fn an_inline_step_may_read_files() {
        let (_cluster, client) = shop().await;
        let program = std::env::current_exe().unwrap();
        let size = client.start(FILE_SIZE, "size-1", program.display().to_string());
        let expected = program.metadata().unwrap().len();
        assert_eq!(size.result().await.unwrap(), expected);
    }

    #[tokio::test]
    async fn a_step_without_code_runs_on_the_worker_that_has_it() {
        let (cluster, client) = shop().await;
        let images = Worker::new(&client, "images").step(RESIZE, async |_, _| Ok(7));
        cluster.spawn(images).await;
        let size = client.start(THUMBNAIL, "thumbnail-1", "cat.png".to_owned());
        assert_eq!(size.result().await.unwrap(), 7);
    }

    // code.md: Declare a workflow and a step
    // retries.md: Set retries and timeouts
    // retries.md: Handle errors
    #[tokio::test]
    async fn each_checkout_pays_once() {
        under_faults(async |play| {
            play.serve(worker(&play.client), &[]).await;
            let payments = play.stand_in("charge", "paid");
            for workflow in [QUICK_CHECKOUT, CHECKOUT, PAY] {
                play.result_of(workflow.name(), order(42)).await;
            }
            assert_eq!(payments.effects().len(), 3);
        })
        .await;
    }
}
