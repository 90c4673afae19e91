//! The examples of docs/workflows/waits.md: an approval, the token in a mail, and a signal.

use std::time::Duration;

use holdfast::{Client, ClientError, Cx, Fail, Signal, Step, Undo, Worker, Workflow};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Approval {
    approved: bool,
    by: String,
    #[serde(default)]
    reason: String,
}

const APPROVAL: Signal<Approval> = Signal::new("approval");
const ORDER: Workflow<String, String> = Workflow::new("order");
const RESERVE: Step<String, ()> = Step::new("reserve");
const RELEASE: Step<Undo<String, ()>, ()> = Step::new("release");
const DAY: Duration = Duration::from_secs(86_400);

async fn order(cx: Cx, id: String) -> Result<String, Fail> {
    cx.step(RESERVE, id.clone()).undo(RELEASE).await?; // released if the run fails below
    let question = cx.wait(APPROVAL).ask(format!("Ship order {id}?"));
    let Some(answer) = question.timeout(3 * DAY).await? else {
        return Err(Fail::new("APPROVAL_TIMEOUT", "no answer in 3 days"));
    };
    if !answer.approved {
        let message = format!("by {}: {}", answer.by, answer.reason);
        return Err(Fail::new("REJECTED", message));
    }
    Ok(format!("approved by {}", answer.by))
}

async fn answer_order(client: &Client, id: &str, answer: Approval) -> Result<(), ClientError> {
    let run = client.run(ORDER, &format!("order-{id}"));
    run.signal(APPROVAL, answer).id("approval").await?; // the ID refuses a second signal
    Ok(())
}

const OFFER: Workflow<String, bool> = Workflow::new("offer");
const MAIL: Step<(String, String), ()> = Step::new("mail");
const ACCEPTED: Signal<bool> = Signal::new("accepted");

async fn offer(cx: Cx, customer: String) -> Result<bool, Fail> {
    let question = cx.wait(ACCEPTED).ask(format!("Does {customer} accept?"));
    let (token, answer) = question.timeout(14 * DAY).token();
    let link = format!("https://shop.example/accept/{token}");
    cx.step(MAIL, (customer, link)).await?;
    Ok(answer.await?.unwrap_or(false)) // no answer means no
}

// Your web server calls this.
async fn on_accept(client: &Client, token: &str) -> Result<(), ClientError> {
    client.approve(token).by("customer").await
}

const DELIVERY: Workflow<String, String> = Workflow::new("delivery");
const PAID: Signal<String> = Signal::new("paid");

async fn delivery(cx: Cx, order: String) -> Result<String, Fail> {
    let payment = cx.wait(PAID).await?;
    Ok(format!("order {order}, paid by {payment}"))
}

async fn report_payment(client: &Client, order: &str, payment: String) -> Result<(), ClientError> {
    let run = client.run(DELIVERY, &format!("delivery-{order}"));
    run.signal(PAID, payment).await?;
    Ok(())
}

fn worker(client: &Client) -> Worker {
    Worker::new(client, "waits")
        .workflow(ORDER, order)
        .workflow(OFFER, offer)
        .workflow(DELIVERY, delivery)
        .step(RESERVE, async |_, _| Ok(()))
        .step(RELEASE, async |_, _| Ok(()))
        .step(MAIL, async |_, _| Ok(()))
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

    fn answer(approved: bool) -> Approval {
        Approval {
            approved,
            by: "ada".to_owned(),
            reason: String::new(),
        }
    }

    #[tokio::test]
    async fn only_the_first_answer_to_an_order_counts() {
        let (_cluster, client) = cluster().await;
        let run = client.start(ORDER, "order-17", "17".to_owned());
        let run = run.await.unwrap();
        answer_order(&client, "17", answer(true)).await.unwrap();
        answer_order(&client, "17", answer(true)).await.unwrap();
        assert!(answer_order(&client, "17", answer(false)).await.is_err());
        assert_eq!(run.result().await.unwrap(), "approved by ada");
    }

    #[tokio::test]
    async fn an_order_without_an_answer_fails() {
        let (_cluster, client) = cluster().await;
        let run = client.start(ORDER, "order-17", "17".to_owned());
        let error = run.result().await.unwrap_err();
        assert!(error.to_string().contains("APPROVAL_TIMEOUT"), "{error}");
    }

    #[tokio::test]
    async fn the_token_accepts_the_offer() {
        let (cluster, client) = cluster().await;
        let run = client.start(OFFER, "offer-1", "ada".to_owned());
        let run = run.await.unwrap();
        cluster.advance(DAY).await;
        let waits = client.waits().page().await.unwrap().unwrap();
        on_accept(&client, &waits[0].token).await.unwrap();
        assert!(run.result().await.unwrap());
    }

    #[tokio::test]
    async fn a_delivery_gets_its_payment() {
        let (_cluster, client) = cluster().await;
        let run = client.start(DELIVERY, "delivery-7", "7".to_owned());
        let run = run.await.unwrap();
        let card = "card".to_owned();
        report_payment(&client, "7", card).await.unwrap();
        assert_eq!(run.result().await.unwrap(), "order 7, paid by card");
    }

    // waits.md: Ask a person for approval
    #[tokio::test]
    async fn only_the_goods_of_an_approved_order_stay_reserved() {
        under_faults(async |play| {
            let client = &play.client;
            play.serve(worker(client), &[]).await;
            let (reserved, released) = (play.stand_in("reserve", ()), play.stand_in("release", ()));
            let run = client
                .start(ORDER, "order-1", "1".to_owned())
                .await
                .unwrap();
            answer_order(client, "1", answer(true)).await.unwrap();
            run.result().await.unwrap();
            assert!(play.start("order", "2").await.result().await.is_err());
            assert_eq!(reserved.effects(), ["1", "2"]);
            assert_eq!(released.only_effect()["input"], "2");
        })
        .await;
    }

    // waits.md: Links in mails
    #[tokio::test]
    async fn a_customer_gets_one_link_and_it_works() {
        under_faults(async |play| {
            play.serve(worker(&play.client), &[]).await;
            let mails = play.stand_in("mail", ());
            let run = play.start("offer", "ada").await;
            play.cluster.advance(RECOVERY).await;
            let mail = mails.only_effect();
            let (_, token) = mail[1].as_str().unwrap().rsplit_once('/').unwrap();
            on_accept(&play.client, token).await.unwrap();
            assert_eq!(run.result().await.unwrap().as_bool(), Some(true));
        })
        .await;
    }
}
