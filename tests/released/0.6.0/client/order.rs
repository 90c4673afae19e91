//! An order with a payment, an approval and a delivery: workflow, steps, worker and client in one file.
//!
//! The tutorial shows the workflow. Start `holdfast dev` in one terminal, and the worker with `cargo run --example order` in another. Then
//! `cargo run --example order -- submit 1001` starts an order, approves it and waits for its end. Kill the worker while it is running, and
//! start it again.

#![expect(clippy::print_stdout, reason = "an example prints its progress")]

use std::{
    collections::HashMap,
    error::Error,
    sync::{Arc, Mutex},
    time::Duration,
};

use holdfast::{
    Client, Cx, Fail, Found, Probe, ResultExt, Retry, Signal, Step, StepCx, StepResult, Undo, View,
    Worker, Workflow,
};
use serde::{Deserialize, Serialize};

const DAY: u64 = 86_400;

// The typed names that clients, workers and tests share.

const ORDER: Workflow<String, Shipped> = Workflow::new("order");
const FETCH: Step<String, Order> = Step::new("fetch-order");
const CHARGE: Step<Charge, Receipt> = Step::new("charge-payment");
const FIND_CHARGE: Step<Probe<Charge>, Found<Receipt>> = Step::new("find-charge");
const REFUND: Step<Undo<Charge, Receipt>, ()> = Step::new("refund-payment");
const RESERVE: Step<Reserve, ()> = Step::new("update-inventory");
const RELEASE: Step<Undo<Reserve, ()>, ()> = Step::new("release-inventory");
const NOTIFY: Step<(String, String), ()> = Step::new("notify");
const APPROVAL: Signal<Approval> = Signal::new("approval");
const STAGE: View<Stage> = View::new("stage");

#[derive(Serialize, Deserialize)]
struct Order {
    id: String,
    sku: String,
    units: u32,
    cents: u64,
    email: String,
}

#[derive(Serialize, Deserialize)]
struct Charge {
    order: String,
    cents: u64,
}

#[derive(Serialize, Deserialize, Clone)]
struct Receipt {
    charge: String,
}

#[derive(Serialize, Deserialize)]
struct Reserve {
    sku: String,
    units: u32,
}

#[derive(Serialize, Deserialize)]
struct Approval {
    by: String,
    approved: bool,
}

#[derive(Serialize, Deserialize, Debug)]
enum Stage {
    Charging,
    AwaitingApproval,
    Shipping,
}

#[derive(Serialize, Deserialize, Debug)]
struct Shipped {
    charge: String,
}

// The workflow. It is deterministic, and does no I/O.

async fn order(cx: Cx, id: String) -> Result<Shipped, Fail> {
    let order = cx.step(FETCH, id).await?;
    cx.publish(STAGE, Stage::Charging);
    let charge = Charge {
        order: order.id.clone(),
        cents: order.cents,
    };
    let receipt = cx
        .step(CHARGE, charge)
        .retry(Retry::exponential(Duration::from_secs(1)).max_attempts(5))
        .timeout(Duration::from_secs(30)) // for each attempt
        .reconcile(FIND_CHARGE) // if the worker dies, look for the charge before charging again
        .undo(REFUND) // runs if the order fails or is cancelled later
        .limit("payments") // a 429 slows down all orders
        .await?;
    cx.publish(STAGE, Stage::AwaitingApproval);
    let approval = cx.wait(APPROVAL).ask(format!("Ship order {}?", order.id));
    match approval.timeout(Duration::from_secs(3 * DAY)).await? {
        Some(answer) if answer.approved => {}
        Some(answer) => return Err(Fail::new("REJECTED", format!("by {}", answer.by))),
        None => return Err(Fail::new("APPROVAL_TIMEOUT", "no answer in 3 days")),
    }
    cx.publish(STAGE, Stage::Shipping);
    let (sku, units) = (order.sku, order.units);
    cx.step(RESERVE, Reserve { sku, units })
        .undo(RELEASE)
        .await?;
    let mails = [order.email, "warehouse@example.com".to_owned()];
    cx.join_all(mails.map(|to| cx.step(NOTIFY, (to, order.id.clone()))))
        .await?; // in parallel
    let charge = receipt.charge;
    Ok(Shipped { charge })
}

/// The version without approvals. Runs that were started with it also end with it.
async fn order_v1(cx: Cx, id: String) -> Result<Shipped, Fail> {
    let Order { id, cents, .. } = cx.step(FETCH, id).await?;
    let charge = cx.step(CHARGE, Charge { order: id, cents });
    let receipt = charge.undo(REFUND).limit("payments").await?;
    let charge = receipt.charge;
    Ok(Shipped { charge })
}

// The steps. They are ordinary async functions.

async fn charge(cx: StepCx, charge: Charge) -> StepResult<Receipt> {
    let key = cx.idempotency_key(); // the same for all attempts
    match cx.app::<Shop>().charge(&charge, key).await {
        Err(error) if error.is_declined() => Err(error).terminal("CARD_DECLINED"), // no retry
        Err(error) if error.is_busy() => Err(error).throttled("payments", Duration::from_secs(2)),
        other => Ok(other?), // after any other error, `?` retries the step
    }
}

async fn find_charge(cx: StepCx, probe: Probe<Charge>) -> StepResult<Found<Receipt>> {
    let found = cx.app::<Shop>().find_charge(&probe.key).await?;
    Ok(found.map_or(Found::Absent, Found::Done))
}

async fn refund(cx: StepCx, undo: Undo<Charge, Receipt>) -> StepResult<()> {
    // The key finds the charge even if its answer was lost.
    Ok(cx.app::<Shop>().refund(&undo.key).await?)
}

async fn reserve(cx: StepCx, reserve: Reserve) -> StepResult<()> {
    for unit in cx.progress().unwrap_or(0)..reserve.units {
        let key = format!("{}/{unit}", cx.idempotency_key());
        cx.app::<Shop>().reserve(&reserve.sku, &key).await?;
        cx.heartbeat(unit + 1).await?; // fails if the attempt has to stop
    }
    Ok(())
}

async fn release(cx: StepCx, undo: Undo<Reserve, ()>) -> StepResult<()> {
    Ok(cx.app::<Shop>().release(&undo.key).await?)
}

async fn notify(cx: StepCx, (to, order): (String, String)) -> StepResult<()> {
    Ok(cx
        .app::<Shop>()
        .mail(&to, &order, cx.idempotency_key())
        .await?)
}

// Worker and client.

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::from_env().await?; // HOLDFAST_ENDPOINTS, or the profile of the command line
    let mut words = std::env::args().skip(1);
    match (words.next().as_deref(), words.next()) {
        (None, _) => work(&client).await,
        (Some("submit"), Some(id)) => submit(&client, &id).await,
        _ => Err("usage: order [submit ID]".into()),
    }
}

async fn work(client: &Client) -> Result<(), Box<dyn Error>> {
    Ok(worker(client, Shop::default()).run().await?) // until SIGTERM or Ctrl-C
}

pub(crate) fn worker(client: &Client, shop: Shop) -> Worker {
    Worker::new(client, "orders")
        .app(shop)
        .capacity(64)
        .workflow(ORDER.version(1), order_v1)
        .workflow(ORDER.version(2), order) // the default for new runs, if the cluster knows no earlier version
        .step(FETCH, async |cx, id: String| {
            Ok(cx.app::<Shop>().order(&id).await?)
        })
        .step(CHARGE, charge)
        .step(FIND_CHARGE, find_charge)
        .step(REFUND, refund)
        .step(RESERVE, reserve)
        .step(RELEASE, release)
        .step(NOTIFY, notify)
}

async fn submit(client: &Client, id: &str) -> Result<(), Box<dyn Error>> {
    let run_id = format!("order-{id}");
    let run = client.start(ORDER, &run_id, id.to_owned()).await?; // a repeated call returns the same run
    let approval = Approval {
        by: "sales desk".to_owned(),
        approved: true,
    };
    run.signal(APPROVAL, approval)
        .id(format!("approve-{id}"))
        .await?;
    let shipped = run.result().await?;
    println!("{:?}, last stage {:?}", shipped, run.view(STAGE).await?);
    Ok(())
}

// The shop that the steps call. In a real program it consists of services behind HTTP. A repeated key has no further effect.

#[derive(Clone, Default)]
pub(crate) struct Shop {
    charges: Arc<Mutex<HashMap<String, Receipt>>>,
    reserved: Arc<Mutex<HashMap<String, String>>>,
    mails: Arc<Mutex<HashMap<String, String>>>,
}

#[derive(Debug)]
struct ShopError {
    status: u16,
}

impl std::fmt::Display for ShopError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the shop answered {}", self.status)
    }
}

impl Error for ShopError {}

impl ShopError {
    fn is_declined(&self) -> bool {
        self.status == 402
    }
    fn is_busy(&self) -> bool {
        self.status == 429
    }
}

type Answer<T> = Result<T, ShopError>;

impl Shop {
    /// The numbers of charges, reserved units and mails.
    #[allow(dead_code, reason = "the tests of the guides call it")]
    pub(crate) fn effects(&self) -> [usize; 3] {
        [
            lock(&self.charges).len(),
            lock(&self.reserved).len(),
            lock(&self.mails).len(),
        ]
    }

    async fn order(&self, id: &str) -> Answer<Order> {
        network_delay().await;
        Ok(Order {
            id: id.to_owned(),
            sku: "widget".to_owned(),
            units: 3,
            cents: 4_200,
            email: "customer@example.com".to_owned(),
        })
    }

    async fn charge(&self, charge: &Charge, key: &str) -> Answer<Receipt> {
        network_delay().await;
        if charge.cents == 0 {
            return Err(ShopError { status: 402 });
        }
        let charge = format!("charge of order {}", charge.order);
        let mut charges = lock(&self.charges);
        Ok(charges
            .entry(key.to_owned())
            .or_insert(Receipt { charge })
            .clone())
    }

    async fn find_charge(&self, key: &str) -> Answer<Option<Receipt>> {
        network_delay().await;
        Ok(lock(&self.charges).get(key).cloned())
    }

    async fn refund(&self, key: &str) -> Answer<()> {
        network_delay().await;
        lock(&self.charges).remove(key);
        Ok(())
    }

    async fn reserve(&self, sku: &str, key: &str) -> Answer<()> {
        network_delay().await;
        lock(&self.reserved).insert(key.to_owned(), sku.to_owned());
        Ok(())
    }

    async fn release(&self, key: &str) -> Answer<()> {
        network_delay().await;
        let unit = format!("{key}/");
        lock(&self.reserved).retain(|key, _| !key.starts_with(&unit));
        Ok(())
    }

    async fn mail(&self, to: &str, order: &str, key: &str) -> Answer<()> {
        network_delay().await;
        let text = format!("to {to}: order {order} has shipped");
        if lock(&self.mails)
            .insert(key.to_owned(), text.clone())
            .is_none()
        {
            println!("mail {text}");
        }
        Ok(())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().expect("no one panics while holding it")
}

async fn network_delay() {
    tokio::time::sleep(Duration::from_millis(20)).await;
}
