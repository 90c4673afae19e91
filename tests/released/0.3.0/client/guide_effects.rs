//! The examples of docs/workflows/effects.md: idempotency keys, probes and undos.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use holdfast::{
    Client, Cx, Fail, Found, Probe, Step, StepCx, StepError, StepResult, Undo, Worker, Workflow,
};
use serde::{Deserialize, Serialize};

const CHECKOUT: Workflow<Order, String> = Workflow::new("checkout");
const PAY: Workflow<u64, String> = Workflow::new("pay");
const PREORDER: Workflow<String, ()> = Workflow::new("preorder");

#[derive(Serialize, Deserialize)]
struct Order {
    address: String,
    cents: u64,
}

const CHARGE: Step<u64, String> = Step::new("charge");
const REFUND: Step<Undo<u64, String>, ()> = Step::new("refund"); // with the types of `CHARGE`
const SHIP: Step<String, ()> = Step::new("ship");

async fn charge(cx: StepCx, cents: u64) -> StepResult<String> {
    Ok(cx.app::<Bank>().charge(cents, cx.idempotency_key())) // returns a receipt
}

async fn refund(cx: StepCx, undo: Undo<u64, String>) -> StepResult<()> {
    cx.app::<Bank>().refund(&undo.key); // the key finds the charge even if its response was lost
    Ok(())
}

async fn ship(_: StepCx, address: String) -> StepResult<()> {
    if address.is_empty() {
        return Err(StepError::terminal("NO_ADDRESS", "it has no address")); // not retried
    }
    Ok(())
}

async fn checkout(cx: Cx, order: Order) -> Result<String, Fail> {
    let receipt = cx.step(CHARGE, order.cents).undo(REFUND).await?;
    cx.step(SHIP, order.address).await?; // if this fails, the charge is refunded
    Ok(receipt)
}

const FIND_CHARGE: Step<Probe<u64>, Found<String>> = Step::new("find-charge");

async fn find_charge(cx: StepCx, probe: Probe<u64>) -> StepResult<Found<String>> {
    let receipt = cx.app::<Bank>().find(&probe.key);
    Ok(receipt.map_or(Found::Absent, Found::Done))
}

async fn pay(cx: Cx, cents: u64) -> Result<String, Fail> {
    Ok(cx.step(CHARGE, cents).reconcile(FIND_CHARGE).await?)
}

const APOLOGIZE: Step<Undo<String, ()>, ()> = Step::new("apologize");

async fn preorder(cx: Cx, customer: String) -> Result<(), Fail> {
    cx.add_undo(APOLOGIZE, customer).await?;
    Ok(cx.sleep(Duration::from_secs(86_400)).await?)
}

/// Stands for a service behind HTTP. A charge with a key that it knows has no further effect.
#[derive(Clone, Default)]
struct Bank(Arc<Mutex<HashMap<String, String>>>);

impl Bank {
    fn charges(&self) -> std::sync::MutexGuard<'_, HashMap<String, String>> {
        self.0.lock().expect("no one panics while holding it")
    }

    fn charge(&self, cents: u64, key: &str) -> String {
        let receipt = format!("receipt for {cents} cents");
        let mut charges = self.charges();
        charges.entry(key.to_owned()).or_insert(receipt).clone()
    }

    fn find(&self, key: &str) -> Option<String> {
        self.charges().get(key).cloned()
    }

    fn refund(&self, key: &str) {
        self.charges().remove(key);
    }
}

fn worker(client: &Client, bank: Bank) -> Worker {
    Worker::new(client, "effects")
        .app(bank)
        .workflow(CHECKOUT, checkout)
        .workflow(PAY, pay)
        .workflow(PREORDER, preorder)
        .step(CHARGE, charge)
        .step(REFUND, refund)
        .step(SHIP, ship)
        .step(FIND_CHARGE, find_charge)
        .step(APOLOGIZE, async |_, _| Ok(()))
}

#[cfg(test)]
mod tests {
    use holdfast::testing::TestCluster;

    use super::*;

    async fn cluster_with(bank: &Bank) -> TestCluster {
        let cluster = TestCluster::new();
        cluster.spawn(worker(&cluster.client(), bank.clone())).await;
        cluster
    }

    #[tokio::test]
    async fn only_an_order_that_cannot_be_shipped_is_refunded() {
        let bank = Bank::default();
        let cluster = cluster_with(&bank).await;
        let client = cluster.client();
        for (id, address, cents) in [("order-1", "Bonn", 1), ("order-2", "", 2)] {
            let address = address.to_owned();
            let run = client.start(CHECKOUT, id, Order { address, cents });
            assert_eq!(run.result().await.is_ok(), cents == 1);
        }
        assert!(bank.charges().values().eq(["receipt for 1 cents"]));
    }

    #[tokio::test]
    async fn the_probe_finds_the_charge_of_a_worker_that_has_died() {
        let cluster = cluster_with(&Bank::default()).await;
        cluster.crash_worker_after(CHARGE);
        let receipt = cluster.client().start(PAY, "pay-1", 42).result().await;
        assert_eq!(receipt.unwrap(), "receipt for 42 cents");
    }

    #[tokio::test]
    async fn a_cancelled_preorder_sends_an_apology() {
        let cluster = cluster_with(&Bank::default()).await;
        let (sender, mut apologies) = tokio::sync::mpsc::unbounded_channel();
        cluster.mock(APOLOGIZE, move |_, undo| {
            let sent = sender.send(undo.input);
            async move { Ok(sent?) }
        });
        let client = cluster.client();
        let run = client.start(PREORDER, "preorder-1", "Ada".to_owned());
        let run = run.await.unwrap();
        cluster.advance(Duration::from_secs(1)).await;
        run.cancel("sold out").await.unwrap();
        assert!(run.result().await.is_err());
        assert_eq!(apologies.try_recv().unwrap(), "Ada");
    }
}
