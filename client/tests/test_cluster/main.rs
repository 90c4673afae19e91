//! Test clusters: their clock, their faults, and what they refuse.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails here")]

mod answers;
mod branches;
mod builtin_steps;
mod calls;
mod changed_inputs;
mod children;
mod crashes;
mod details;
mod entities;
mod faults;
mod folds;
mod handlers;
mod limits;
mod logs;
mod many_steps;
mod maps;
mod marks;
mod moving_keys;
mod options;
mod overlaps;
mod payloads;
mod races;
mod replays;
mod requests;
mod restarts;
mod retries;
mod sdk_cases;
mod second_tries;
mod stage;
mod streams;
mod time;
mod trouble;
mod unanswered;

use std::{sync::Arc, time::Duration};

use holdfast::{
    Client, Cx, Fail, Signal, Step, StepCx, StepResult, Worker, Workflow, testing::TestCluster,
};
use parking_lot::Mutex;

const DAY: Duration = Duration::from_secs(86_400);

const ORDER: Workflow<String, String> = Workflow::new("order");
const PAY: Step<String, String> = Step::new("pay");
const APPROVAL: Signal<bool> = Signal::new("approval");

/// The customer pays, and a person has two days to approve the order.
async fn order(cx: Cx, customer: String) -> Result<String, Fail> {
    let paid = cx.step(PAY, customer).await?;
    let approval = cx.wait(APPROVAL).ask("Ship it?").timeout(2 * DAY);
    Ok(match approval.await? {
        Some(true) => format!("{paid}, shipped"),
        Some(false) => format!("{paid}, rejected"),
        None => format!("{paid}, forgotten"),
    })
}

/// The idempotency keys of all attempts of the step `pay`.
type Attempts = Arc<Mutex<Vec<String>>>;

async fn pay(cx: StepCx, customer: String) -> StepResult<String> {
    let attempts = cx.app::<Attempts>();
    attempts.lock().push(cx.idempotency_key().to_owned());
    Ok(format!("paid by {customer} in attempt {}", cx.attempt()))
}

fn orders(client: &Client) -> Worker {
    Worker::new(client, "orders")
        .app(Attempts::default())
        .workflow(ORDER, order)
        .step(PAY, pay)
}

/// A cluster with a worker for orders.
async fn order_cluster() -> (TestCluster, Client) {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster.spawn(orders(&client)).await;
    (cluster, client)
}
