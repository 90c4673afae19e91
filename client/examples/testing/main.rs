//! A workflow that waits for days, with the tests that `docs/workflows/test.md` explains.
//!
//! `cargo test -p holdfast --features testing --example testing` runs the tests. With `run` instead of `test` it prints the journal of a run.

#![expect(clippy::print_stdout, reason = "an example prints its result")]

use std::{
    collections::BTreeSet,
    error::Error,
    sync::{Arc, Mutex},
    time::Duration,
};

use holdfast::{
    Client, Cx, Fail, Signal, Step, StepCx, StepResult, Worker, Workflow, testing::TestCluster,
};

const DAY: Duration = Duration::from_secs(86_400);

const ORDER: Workflow<u64, String> = Workflow::new("order");
const CHARGE: Step<u64, String> = Step::new("charge");
const REMIND: Step<String, ()> = Step::new("remind");
const COLLECTED: Signal<String> = Signal::new("collected");

/// The customer pays, and is reminded if the parcel is still there after three days.
async fn order(cx: Cx, cents: u64) -> Result<String, Fail> {
    let receipt = cx.step(CHARGE, cents).await?;
    match cx.wait(COLLECTED).timeout(3 * DAY).await? {
        Some(customer) => Ok(format!("{receipt}, collected by {customer}")),
        None => {
            cx.step(REMIND, receipt.clone()).await?;
            Ok(format!("{receipt}, reminded"))
        }
    }
}

/// A bank that charges once for each idempotency key.
#[derive(Default)]
struct Bank(Mutex<BTreeSet<String>>);

async fn charge(cx: StepCx, _cents: u64) -> StepResult<String> {
    let mut charges = cx.app::<Arc<Bank>>().0.lock().expect("no charge panics");
    charges.insert(cx.idempotency_key().to_owned());
    Ok(format!("receipt {}", charges.len()))
}

fn worker(client: &Client, bank: &Arc<Bank>) -> Worker {
    Worker::new(client, "orders")
        .app(Arc::clone(bank))
        .workflow(ORDER, order)
        .step(CHARGE, charge)
        .step(REMIND, async |_, _receipt: String| Ok(()))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster.spawn(worker(&client, &Arc::default())).await;
    client.start(ORDER, "order-1", 4_200).result().await?;
    println!("{}", cluster.journal("order-1"));
    Ok(())
}

#[cfg(test)]
mod tests;
