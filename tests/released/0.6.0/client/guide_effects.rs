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
const BILL: Workflow<u64, String> = Workflow::new("bill");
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

const SEND_INVOICE: Step<u64, String> = Step::new("send-invoice");
const FIND_INVOICE: Step<Probe<u64>, Found<String>> = Step::new("find-invoice");

async fn send_invoice(cx: StepCx, cents: u64) -> StepResult<String> {
    Ok(cx.app::<Billing>().send(cents, cx.idempotency_key())) // the key is the reference
}

async fn find_invoice(cx: StepCx, probe: Probe<u64>) -> StepResult<Found<String>> {
    let number = cx.app::<Billing>().find(&probe.key);
    Ok(number.map_or(Found::Absent, Found::Done))
}

async fn bill(cx: Cx, cents: u64) -> Result<String, Fail> {
    Ok(cx.step(SEND_INVOICE, cents).reconcile(FIND_INVOICE).await?)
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

    fn refund(&self, key: &str) {
        self.charges().remove(key);
    }
}

/// Stands for a service that sends another invoice at each call, and can look one up by its reference.
#[derive(Clone, Default)]
struct Billing(Arc<Mutex<Vec<String>>>);

impl Billing {
    fn references(&self) -> std::sync::MutexGuard<'_, Vec<String>> {
        self.0.lock().expect("no one panics while holding it")
    }

    fn send(&self, _cents: u64, reference: &str) -> String {
        let mut references = self.references();
        references.push(reference.to_owned());
        format!("invoice-{}", references.len())
    }

    fn find(&self, reference: &str) -> Option<String> {
        let position = self.references().iter().position(|r| r == reference)?;
        Some(format!("invoice-{}", position + 1))
    }
}

fn billing_worker(client: &Client, billing: Billing) -> Worker {
    Worker::new(client, "billing")
        .app(billing)
        .workflow(BILL, bill)
        .step(SEND_INVOICE, send_invoice)
        .step(FIND_INVOICE, find_invoice)
}

fn worker(client: &Client, bank: Bank) -> Worker {
    Worker::new(client, "effects")
        .app(bank)
        .workflow(CHECKOUT, checkout)
        .workflow(PREORDER, preorder)
        .step(CHARGE, charge)
        .step(REFUND, refund)
        .step(SHIP, ship)
        .step(APOLOGIZE, async |_, _| Ok(()))
}

#[cfg(test)]
mod tests {
    use holdfast::testing::TestCluster;

    use super::*;
    use crate::faults::{RECOVERY, under_faults};

    #[tokio::test]
    async fn the_probe_finds_the_invoice_of_a_worker_that_has_died() {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster
            .spawn(billing_worker(&client, Billing::default()))
            .await;
        cluster.crash_worker_after(SEND_INVOICE);
        let number = client.start(BILL, "bill-1", 42).result().await;
        assert_eq!(number.unwrap(), "invoice-1");
    }

    // effects.md: Undo completed steps
    #[tokio::test]
    async fn only_the_charge_of_a_shipped_order_remains() {
        under_faults(async |play| {
            let bank = Bank::default();
            let worker = worker(&play.client, bank.clone());
            play.serve(worker, &["charge", "refund", "ship"]).await;
            for (id, address, cents) in [("order-1", "Bonn", 1), ("order-2", "", 2)] {
                let address = address.to_owned();
                let run = play.client.start(CHECKOUT, id, Order { address, cents });
                assert_eq!(run.result().await.is_ok(), cents == 1);
            }
            assert!(bank.charges().values().eq(["receipt for 1 cents"]));
        })
        .await;
    }

    // effects.md: Probes
    #[tokio::test]
    async fn a_service_that_can_only_look_up_sends_one_invoice() {
        under_faults(async |play| {
            let billing = Billing::default();
            let worker = billing_worker(&play.client, billing.clone());
            play.serve(worker, &["send-invoice"]).await;
            assert_eq!(play.result_of("bill", 42).await, "invoice-1");
            assert_eq!(billing.references().len(), 1);
        })
        .await;
    }

    // effects.md: Act on a cancellation
    #[tokio::test]
    async fn a_cancelled_preorder_sends_one_apology() {
        under_faults(async |play| {
            play.serve(worker(&play.client, Bank::default()), &[]).await;
            let mails = play.stand_in("apologize", ());
            let run = play.start("preorder", "Ada").await;
            play.cluster.advance(RECOVERY).await;
            run.cancel("sold out").await.unwrap();
            assert!(run.result().await.is_err());
            assert_eq!(mails.only_effect()["input"], "Ada");
        })
        .await;
    }
}
