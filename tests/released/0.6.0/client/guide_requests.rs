//! The examples of docs/workflows/requests.md: a shopping cart that answers its callers.

use std::time::Duration;

use holdfast::{
    Client, ClientError, Cx, Ended, Fail, Request, RequestError, Step, View, Worker, Workflow,
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Item {
    name: String,
    cents: u64,
}

#[derive(Clone, Serialize, Deserialize)]
struct Receipt {
    cents: u64,
}

const ADD: Request<Item, usize> = Request::new("add");
const CHECKOUT: Request<(), Receipt> = Request::new("checkout");
const ITEMS: View<Vec<Item>> = View::new("items");
const CHARGE: Step<Vec<Item>, Receipt> = Step::new("charge");
const CART: Workflow<(), Option<Receipt>> = Workflow::new("cart");
const DAY: Duration = Duration::from_secs(86_400);

async fn cart(cx: Cx, (): ()) -> Result<Option<Receipt>, Fail> {
    let mut items: Vec<Item> = cx.folded().unwrap_or_default();
    for _ in 0..100 {
        let oldest = cx.receive((ADD, CHECKOUT)); // of both kinds
        let Some(request) = oldest.timeout(30 * DAY).await? else {
            return Ok(None);
        };
        if let Some(add) = request.of(ADD) {
            items.push(add.input.clone());
            cx.publish(ITEMS, items.clone()); // readers use the view, and send no request
            add.reply(items.len());
        } else if items.is_empty() {
            request.refuse("EMPTY", "the cart is empty");
        } else if let Some(checkout) = request.of(CHECKOUT) {
            let receipt = cx.step(CHARGE, items).key_name(checkout.id()).await?;
            checkout.reply(receipt.clone());
            return Ok(Some(receipt));
        }
    }
    cx.fold(items).await
}

async fn check_out(client: &Client, user: &str, order_id: &str) -> Result<String, RequestError> {
    let cart = client.run(CART, &format!("cart-{user}"));
    let checkout = cart.request(CHECKOUT, ()).id(order_id);
    Ok(match checkout.timeout(Duration::from_secs(10)).await {
        Ok(receipt) => format!("You have paid {} cents.", receipt.cents),
        Err(RequestError::Refused { message, .. }) => format!("Sorry, {message}."),
        Err(RequestError::NotReceived { .. }) => "This cart is closed.".to_owned(),
        Err(RequestError::Pending { .. }) => "We are still working on your order.".to_owned(),
        Err(other) => return Err(other),
    })
}

async fn add_to_cart(
    client: &Client,
    user: &str,
    item: Item,
    click_id: &str,
) -> Result<usize, RequestError> {
    let cart = client.start(CART, format!("cart-{user}"), ());
    let cart = cart.if_ended(Ended::Reject); // the first request starts the run
    cart.request(ADD, item).id(click_id).await
}

async fn add_or_give_up(
    client: &Client,
    user: &str,
    item: Item,
    click_id: &str,
) -> Result<Option<usize>, RequestError> {
    let cart = client.run(CART, &format!("cart-{user}"));
    let sent = cart.request(ADD, item).id(click_id).send().await?;
    match sent.reply_within(Duration::from_secs(2)).await {
        // The item is not in the cart, and never will be.
        Err(RequestError::Pending { .. }) if sent.withdraw().await? => Ok(None),
        // The workflow has received the request in the meantime.
        Err(RequestError::Pending { .. }) => sent.reply().await.map(Some),
        other => other.map(Some),
    }
}

const BIRTHDAY: Workflow<String, usize> = Workflow::new("birthday");

async fn birthday(cx: Cx, user: String) -> Result<usize, Fail> {
    let (name, cents) = ("gift".to_owned(), 0);
    let add = cx.request(&format!("cart-{user}"), ADD, Item { name, cents });
    Ok(add.start(CART).await?)
}

async fn show_total(
    client: &Client,
    user: &str,
    mut show: impl FnMut(u64),
) -> Result<(), ClientError> {
    let mut changes = client.run(CART, &format!("cart-{user}")).watch(ITEMS);
    while let Some(items) = changes.next().await? {
        show(items.iter().map(|item| item.cents).sum());
    }
    Ok(()) // the run has ended
}

fn worker(client: &Client) -> Worker {
    Worker::new(client, "carts")
        .workflow(CART, cart)
        .workflow(BIRTHDAY, birthday)
        .step(CHARGE, async |_, items: Vec<Item>| {
            let cents = items.iter().map(|item| item.cents).sum();
            Ok(Receipt { cents })
        })
}

#[cfg(test)]
mod tests {
    use holdfast::testing::TestCluster;

    use super::*;
    use crate::faults::{RECOVERY, under_faults};

    async fn cluster() -> (TestCluster, Client) {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker(&client)).await;
        (cluster, client)
    }

    fn tea() -> Item {
        let (name, cents) = ("tea".to_owned(), 450);
        Item { name, cents }
    }

    #[tokio::test]
    async fn a_cart_counts_each_click_once_and_is_paid_once() {
        let (cluster, client) = cluster().await;
        for (click, count) in [("click-1", 1), ("click-1", 1), ("click-2", 2)] {
            let added = add_to_cart(&client, "ada", tea(), click).await;
            assert_eq!(added.unwrap(), count);
        }
        for _ in 0..2 {
            let paid = check_out(&client, "ada", "order-1").await.unwrap();
            assert_eq!(paid, "You have paid 900 cents.");
        }
        let late = check_out(&client, "ada", "order-2").await.unwrap();
        assert_eq!(late, "This cart is closed.");
        let mut totals = Vec::new();
        let shown = show_total(&client, "ada", |total| totals.push(total));
        shown.await.unwrap();
        assert_eq!(totals, [900]);
        cluster.check_keys().await;
    }

    #[tokio::test]
    async fn an_empty_cart_refuses_the_checkout() {
        let (_cluster, client) = cluster().await;
        client.start(CART, "cart-ada", ()).await.unwrap();
        let refused = check_out(&client, "ada", "order-1").await.unwrap();
        assert_eq!(refused, "Sorry, the cart is empty.");
    }

    #[tokio::test]
    async fn an_item_that_the_cart_does_not_take_in_time_is_never_added() {
        let (_cluster, client) = cluster().await;
        let later = client.start(CART, "cart-ada", ());
        let run = later
            .at(std::time::UNIX_EPOCH + 36_500 * DAY)
            .await
            .unwrap();
        let added = add_or_give_up(&client, "ada", tea(), "click-1").await;
        assert_eq!(added.unwrap(), None);
        let outcome = run.sent_request(ADD, "click-1").reply().await;
        assert!(matches!(outcome, Err(RequestError::Withdrawn)));
    }

    #[tokio::test]
    async fn a_workflow_starts_a_cart_with_its_gift() {
        let (_cluster, client) = cluster().await;
        let run = client.start(BIRTHDAY, "birthday-ada", "ada".to_owned());
        assert_eq!(run.result().await.unwrap(), 1);
    }

    // requests.md: Receive requests
    // requests.md: Send a request from a workflow
    #[tokio::test]
    async fn a_cart_gets_one_gift_and_is_charged_once() {
        under_faults(async |play| {
            play.serve(worker(&play.client), &[]).await;
            let charges = play.stand_in("charge", Receipt { cents: 0 });
            play.result_of("birthday", "ada").await;
            let cart = play.client.run(CART, "cart-ada");
            for _ in 0..2 {
                let checkout = cart.request(CHECKOUT, ()).id("order-1");
                checkout.timeout(RECOVERY).await.unwrap();
            }
            assert_eq!(charges.only_effect().as_array().unwrap().len(), 1);
        })
        .await;
    }
}
