//! The order workflow of the demo: that of `client/examples/order.rs`, with steps that call the shop over HTTP.
//!
//! Express orders are for the show. They need no approval and no stock, and take long enough to kill something meanwhile.

use std::{net::SocketAddr, time::Duration};

use holdfast::{
    Client, ClientError, Cx, Fail, Found, LimitSpec, Probe, ResultExt, Retry, Signal, Step, StepCx,
    StepResult, Undo, View, Worker, Workflow,
};
use holdfast_local::shop::{Caller, ShopClient, ShopError};
use serde::{Deserialize, Serialize};

const DAY: u64 = 86_400;
/// The only article of the shop.
pub const SKU: &str = "widget";
/// Units in stock at the beginning.
pub const STOCK: u64 = 1_000;
pub const QUEUE: &str = "orders";
/// The IDs of express orders begin with this.
pub const EXPRESS: &str = "express-";
/// The attribute with the number of parcels that an express order has packed.
pub const PACKED: &str = "packed";
const PARCELS: i64 = 6;
const PACKING_TIME: Duration = Duration::from_millis(500);
const PAUSE_BETWEEN_PARCELS: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize, Clone)]
pub struct Order {
    pub id: String,
    pub units: u64,
    pub cents: u64,
}

#[derive(Serialize, Deserialize, Clone)]
pub struct Charge {
    order: String,
    cents: u64,
}

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Receipt {
    id: String,
}

#[derive(Serialize, Deserialize, Clone)]
pub struct Reserve {
    order: String,
    units: u64,
}

#[derive(Serialize, Deserialize)]
pub struct Approval {
    pub by: String,
    pub approved: bool,
}

#[derive(Serialize, Deserialize, Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    Charging,
    AwaitingApproval,
    Shipping,
}

pub const ORDER: Workflow<String, Receipt> = Workflow::new("order");
pub const FETCH: Step<String, Order> = Step::new("fetch-order");
pub const CHARGE: Step<Charge, Receipt> = Step::new("charge-payment");
pub const FIND_CHARGE: Step<Probe<Charge>, Found<Receipt>> = Step::new("find-charge");
pub const REFUND: Step<Undo<Charge, Receipt>, ()> = Step::new("refund-payment");
pub const RESERVE: Step<Reserve, ()> = Step::new("update-inventory");
pub const RELEASE: Step<Undo<Reserve, ()>, ()> = Step::new("release-inventory");
pub const PACK: Step<i64, ()> = Step::new("pack-parcel");
pub const NOTIFY: Step<(String, String), ()> = Step::new("notify");
pub const APPROVAL: Signal<Approval> = Signal::new("approval");
pub const STAGE: View<Stage> = View::new("stage");

async fn order(cx: Cx, id: String) -> Result<Receipt, Fail> {
    let order = cx.step(FETCH, id).await?;
    cx.publish(STAGE, Stage::Charging);
    let charge = Charge {
        order: order.id.clone(),
        cents: order.cents,
    };
    let receipt = cx
        .step(CHARGE, charge)
        .retry(Retry::exponential(Duration::from_millis(100)))
        .timeout(Duration::from_secs(30))
        .reconcile(FIND_CHARGE) // Looks for the charge before charging again.
        .undo(REFUND) // Runs if the order fails or is cancelled.
        .limit("payments") // A 429 closes it for every run.
        .await?;
    if order.id.starts_with(EXPRESS) {
        pack_parcels(&cx).await?;
        return Ok(receipt);
    }
    cx.publish(STAGE, Stage::AwaitingApproval);
    let approval = cx
        .wait(APPROVAL)
        .ask(format!("Ship order {}?", order.id))
        .timeout(Duration::from_secs(3 * DAY));
    match approval.await? {
        Some(approval) if approval.approved => {}
        Some(approval) => return Err(Fail::new("REJECTED", format!("by {}", approval.by))),
        None => return Err(Fail::new("APPROVAL_TIMEOUT", "no answer in 3 days")),
    }
    cx.publish(STAGE, Stage::Shipping);
    let reserve = Reserve {
        order: order.id.clone(),
        units: order.units,
    };
    cx.step(RESERVE, reserve).undo(RELEASE).await?;
    let mails =
        ["customer", "warehouse"].map(|to| cx.step(NOTIFY, (to.to_owned(), order.id.clone())));
    cx.join_all(mails).await?; // in parallel
    Ok(receipt)
}

async fn pack_parcels(cx: &Cx) -> Result<(), Fail> {
    cx.publish(STAGE, Stage::Shipping);
    for parcel in 1..=PARCELS {
        cx.sleep(PAUSE_BETWEEN_PARCELS).await?;
        cx.step(PACK, parcel).await?;
        cx.set_attribute(PACKED, parcel);
    }
    Ok(())
}

/// Identifies the attempt of a step to the shop.
fn caller(cx: &StepCx, step: &str, order: &str) -> Caller {
    Caller {
        order: order.to_owned(),
        key: cx.idempotency_key().to_owned(),
        run: cx.run_id().to_owned(),
        step: step.to_owned(),
        fence: cx.fence(),
        attempt: cx.attempt(),
        worker: std::process::id().to_string(),
    }
}

async fn charge(cx: StepCx, charge: Charge) -> StepResult<Receipt> {
    let caller = caller(&cx, CHARGE.name(), &charge.order);
    match cx.app::<ShopClient>().charge(&caller, charge.cents).await {
        Err(busy @ ShopError::Busy { .. }) => {
            Err(busy).throttled("payments", Duration::from_secs(2))
        }
        other => Ok(Receipt { id: other?.id }), // `?` makes the step retry.
    }
}

async fn find_charge(cx: StepCx, probe: Probe<Charge>) -> StepResult<Found<Receipt>> {
    let found = cx.app::<ShopClient>().find_charge(&probe.key).await?;
    Ok(found.map_or(Found::Absent, |charge| {
        Found::Done(Receipt { id: charge.id })
    }))
}

async fn refund(cx: StepCx, undo: Undo<Charge, Receipt>) -> StepResult<()> {
    let caller = caller(&cx, REFUND.name(), &undo.input.order);
    cx.app::<ShopClient>().refund(&caller, &undo.key).await?;
    Ok(())
}

async fn reserve(cx: StepCx, reserve: Reserve) -> StepResult<()> {
    let caller = caller(&cx, RESERVE.name(), &reserve.order);
    let shop = cx.app::<ShopClient>();
    shop.reserve(&caller, SKU, reserve.units).await?;
    Ok(())
}

async fn release(cx: StepCx, undo: Undo<Reserve, ()>) -> StepResult<()> {
    let caller = caller(&cx, RELEASE.name(), &undo.input.order);
    cx.app::<ShopClient>().release(&caller, &undo.key).await?;
    Ok(())
}

async fn notify(cx: StepCx, (to, order): (String, String)) -> StepResult<()> {
    let caller = caller(&cx, &format!("{}:{to}", NOTIFY.name()), &order);
    let shop = cx.app::<ShopClient>();
    shop.mail(&caller, &to, "your order has shipped").await?;
    Ok(())
}

pub fn worker(client: &Client, shop: SocketAddr) -> Worker {
    let payments = LimitSpec::rate(100, Duration::from_secs(1)).burst(20);
    Worker::new(client, QUEUE)
        .app(ShopClient::new(shop))
        .slots(16)
        .grace(Duration::from_secs(3))
        .limit("payments", payments)
        .workflow(ORDER, order)
        .step(FETCH, async |_, id: String| {
            Ok(Order {
                id,
                units: 1,
                cents: 4_200,
            })
        })
        .step(CHARGE, charge)
        .step(FIND_CHARGE, find_charge)
        .step(REFUND, refund)
        .step(RESERVE, reserve)
        .step(RELEASE, release)
        .step(PACK, async |_, _| {
            tokio::time::sleep(PACKING_TIME).await;
            Ok(())
        })
        .step(NOTIFY, notify)
}

/// The run id of an order.
pub fn id(number: u32) -> String {
    format!("order-{number}")
}

/// The number of the order that is rejected.
pub fn rejected(orders: u32) -> u32 {
    5.min(unapproved(orders) - 1)
}

/// The number of the order that waits for the user's approval.
pub fn unapproved(orders: u32) -> u32 {
    orders.div_ceil(2) + 2
}

/// The number of the order whose charges are throttled at first.
pub fn throttled(orders: u32) -> u32 {
    orders.min(2)
}

pub(crate) async fn submit_all(client: &Client, orders: u32) -> Result<(), ClientError> {
    for number in 1..=orders {
        client.start(ORDER, id(number), id(number)).await?;
    }
    Ok(())
}

/// Approves an order, or rejects it if it is the one to be rejected.
pub(crate) async fn approve(client: &Client, number: u32, orders: u32) -> Result<(), ClientError> {
    let id = id(number);
    let approval = Approval {
        by: "sales desk".to_owned(),
        approved: number != rejected(orders),
    };
    let run = client.run(ORDER, &id);
    let signal = run.signal(APPROVAL, approval);
    signal.id(format!("approve-{id}")).await
}
