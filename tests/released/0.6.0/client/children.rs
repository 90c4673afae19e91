//! An order that ships each of its parcels as a run of its own, and asks for a rating after its end.
//!
//! Start `holdfast dev` in one terminal, `cargo run --example children` in another, and a run in a third:
//! `holdfast run start split-order '["Bonn","Kiel"]' --id order-1 --wait`. `holdfast run show order-1` shows the tree of its runs.

use std::{error::Error, time::Duration};

use holdfast::{Client, Cx, Fail, Step, StepCx, StepResult, Worker, Workflow};

const ORDER: Workflow<Vec<String>, Vec<String>> = Workflow::new("split-order");
const SHIPMENT: Workflow<String, String> = Workflow::new("shipment");
const SURVEY: Workflow<usize, ()> = Workflow::new("survey");
const HAND_OVER: Step<String, String> = Step::new("hand-over");
const ASK: Step<usize, ()> = Step::new("ask");

async fn order(cx: Cx, addresses: Vec<String>) -> Result<Vec<String>, Fail> {
    let count = addresses.len();
    let shipments = addresses.into_iter();
    let shipments = shipments.map(|address| cx.child(SHIPMENT, address));
    let parcels = cx.join_all(shipments).await?;
    cx.child(SURVEY, count).detached().await?; // it continues when the order has ended
    Ok(parcels)
}

async fn shipment(cx: Cx, address: String) -> Result<String, Fail> {
    if address.is_empty() {
        return Err(Fail::new("NO_ADDRESS", "the parcel has no address"));
    }
    let parcel = cx.step(HAND_OVER, address).await?;
    cx.sleep(Duration::from_secs(20)).await?; // the way to the customer
    Ok(parcel)
}

async fn survey(cx: Cx, parcels: usize) -> Result<(), Fail> {
    cx.sleep(Duration::from_secs(60)).await?;
    Ok(cx.step(ASK, parcels).await?)
}

async fn hand_over(_: StepCx, address: String) -> StepResult<String> {
    Ok(format!("parcel to {address}"))
}

async fn ask(_: StepCx, _parcels: usize) -> StepResult<()> {
    Ok(())
}

pub(crate) fn worker(client: &Client) -> Worker {
    Worker::new(client, "shop")
        .workflow(ORDER, order)
        .workflow(SHIPMENT, shipment)
        .workflow(SURVEY, survey)
        .step(HAND_OVER, hand_over)
        .step(ASK, ask)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::from_env().await?;
    Ok(worker(&client).run().await?)
}
