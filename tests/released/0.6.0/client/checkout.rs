//! Checkouts whose steps fail on request, for trying the console and for its browser tests.
//!
//! Start `holdfast dev` in one terminal, `cargo run --example checkout -- faults 1` in another, and type the rest in a third:
//!
//! ```text
//! mkdir faults && echo 'connection refused' > faults/charge-card
//! holdfast run start checkout '{"customer":"ada","lines":[],"delivery":"Standard","review":false}'
//! rm faults/charge-card
//! ```
//!
//! A step fails while the folder of the first argument has a file with its name. The text of the file is the error, with
//! `{run}` and `{attempt}` replaced. A first line such as `CARD_DECLINED` is a code, and then the step is not retried. The
//! other arguments are the versions of the workflow that this worker has.

use std::{error::Error, io::ErrorKind, path::PathBuf, time::Duration};

use holdfast::{
    Client, Cx, Fail, Retry, Signal, Step, StepCx, StepError, StepResult, Worker, Workflow,
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Cart {
    customer: String,
    lines: Vec<Line>,
    delivery: Delivery,
    /// Whether a person has to approve the cart before it is shipped.
    review: bool,
    note: Option<String>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Line {
    sku: String,
    units: u32,
}

#[derive(Clone, Serialize, Deserialize)]
enum Delivery {
    Standard,
    Express,
}

#[derive(Serialize, Deserialize)]
struct Review {
    by: String,
    approved: bool,
}

const CHECKOUT: Workflow<Cart, String> = Workflow::new("checkout");
const RESERVE: Step<Cart, String> = Step::new("reserve-stock");
const CHARGE: Step<Cart, String> = Step::new("charge-card");
const INSURE: Step<Cart, String> = Step::new("insure-parcel");
const SHIP: Step<Cart, String> = Step::new("ship-parcel");
const REVIEW: Signal<Review> = Signal::new("review");

async fn checkout_v1(cx: Cx, cart: Cart) -> Result<String, Fail> {
    cx.step(RESERVE, cart.clone()).await?;
    let retry = Retry::exponential(Duration::from_millis(100)).cap(Duration::from_secs(30));
    cx.step(CHARGE, cart.clone()).retry(retry).await?;
    if cart.review {
        let question = format!("Ship the cart of {}?", cart.customer);
        let review = cx.wait(REVIEW).ask(question).await?;
        if !review.approved {
            return Err(Fail::new("REJECTED", format!("by {}", review.by)));
        }
    }
    Ok(cx.step(SHIP, cart).await?)
}

/// Fits the open runs of version 1 with a standard delivery, but not those with an express delivery.
async fn checkout_v2(cx: Cx, cart: Cart) -> Result<String, Fail> {
    if matches!(cart.delivery, Delivery::Express) {
        cx.step(INSURE, cart.clone()).await?;
    }
    checkout_v1(cx, cart).await
}

fn execute(cx: &StepCx, step: &str, cart: &Cart) -> StepResult<String> {
    let fault = match std::fs::read_to_string(cx.app::<PathBuf>().join(step)) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Ok(format!("{step} done for {}", cart.customer));
        }
        fault => fault?,
    };
    let fault = fault.trim().replace("{run}", cx.run_id());
    let fault = fault.replace("{attempt}", &cx.attempt().to_string());
    Err(match fault.split_once('\n') {
        Some((code, message)) if code == code.to_uppercase() => StepError::terminal(code, message),
        _ => StepError::retryable(fault),
    })
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let faults = arguments.next().ok_or("usage: checkout FOLDER VERSION…")?;
    let client = Client::from_env().await?;
    let mut worker = Worker::new(&client, "checkouts").app(PathBuf::from(faults));
    for version in arguments {
        worker = match version.as_str() {
            "1" => worker.workflow(CHECKOUT.version(1), checkout_v1),
            "2" => worker.workflow(CHECKOUT.version(2), checkout_v2),
            // The mistake that quarantines open runs: new code under the old number.
            "2-as-1" => worker.workflow(CHECKOUT.version(1), checkout_v2),
            other => return Err(format!("{other} is no version: use 1, 2 or 2-as-1").into()),
        };
    }
    for step in [RESERVE, CHARGE, INSURE, SHIP] {
        worker = worker.step(step, move |cx, cart: Cart| async move {
            execute(&cx, step.name(), &cart)
        });
    }
    Ok(worker.run().await?)
}
