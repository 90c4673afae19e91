//! Purchases whose types change while runs are open: a struct gets a new field, and two versions have different inputs.
//!
//! Start `holdfast dev` in one terminal, `cargo run --example types` in another, and type this in a third:
//!
//! ```text
//! holdfast run start purchase '{"item":"chair","currency":"USD"}' --id purchase-1 --wait 10s
//! ```

use std::error::Error;

use holdfast::{Client, Cx, Fail, Step, Worker, Workflow};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Purchase {
    item: String,
    /// This field is new. Purchases from before have none, and are paid in euros.
    #[serde(default = "euros")]
    currency: String,
}

fn euros() -> String {
    "EUR".to_owned()
}

/// Version 1 takes the name of the item.
const PURCHASE_V1: Workflow<String, String> = Workflow::new("purchase");
const PURCHASE: Workflow<Purchase, String> = Workflow::new("purchase").version(2);

/// A step has no versions, so the one with another input has another name.
const PAY_V1: Step<String, String> = Step::new("pay");
const PAY: Step<Purchase, String> = Step::new("pay-purchase");

async fn purchase_v1(cx: Cx, item: String) -> Result<String, Fail> {
    Ok(cx.step(PAY_V1, item).await?)
}

async fn purchase(cx: Cx, purchase: Purchase) -> Result<String, Fail> {
    Ok(cx.step(PAY, purchase).await?)
}

fn worker(client: &Client) -> Worker {
    Worker::new(client, "purchases")
        .workflow(PURCHASE_V1, purchase_v1)
        .workflow(PURCHASE, purchase)
        .step(PAY_V1, async |_, item| Ok(format!("{item} paid in EUR")))
        .step(PAY, async |_, purchase: Purchase| {
            Ok(format!("{} paid in {}", purchase.item, purchase.currency))
        })
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::from_env().await?;
    Ok(worker(&client).run().await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_purchase_from_before_the_new_field_is_paid_in_euros() {
        let before = r#"{"item":"chair"}"#;
        let purchase: Purchase = serde_json::from_str(before).unwrap();
        assert_eq!(purchase.currency, "EUR");
    }
}
