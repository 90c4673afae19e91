//! The code of `docs/workflows/entities.md`: accounts that pay bills, and each other.

use std::time::Duration;

use holdfast::{
    Client, ClientError, Cx, Entity, Fail, Handler, RequestError, Step, Undo, Worker, Workflow,
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Bill {
    id: String,
    payee: String,
    cents: i64,
}

const WIRE: Step<Bill, ()> = Step::new("wire");
const RECALL: Step<Undo<Bill, ()>, ()> = Step::new("recall");
const NOTIFY_PAYEE: Step<Bill, ()> = Step::new("notify-payee");

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Account {
    cents: i64,
    plan: Option<String>,
}

const ACCOUNT: Entity<Account> = Entity::new("account");
const DEPOSIT: Handler<Account, i64, i64> = ACCOUNT.handler("deposit");
const WITHDRAW: Handler<Account, i64, i64> = ACCOUNT.handler("withdraw");
const PAY: Handler<Account, Bill, i64> = ACCOUNT.handler("pay");

async fn deposit(account: &mut Account, _: Cx, cents: i64) -> Result<i64, Fail> {
    account.cents += cents;
    Ok(account.cents)
}

async fn withdraw(account: &mut Account, _: Cx, cents: i64) -> Result<i64, Fail> {
    if cents > account.cents {
        return Err(Fail::new("NO_FUNDS", "the balance is too low"));
    }
    account.cents -= cents;
    Ok(account.cents)
}

async fn pay(account: &mut Account, cx: Cx, bill: Bill) -> Result<i64, Fail> {
    withdraw(account, cx.clone(), bill.cents).await?; // an ordinary call, as a part of this request
    cx.step(WIRE, bill.clone()).undo(RECALL).await?;
    cx.step(NOTIFY_PAYEE, bill).await?; // if this fails, the money is recalled and the balance stays
    Ok(account.cents)
}

const SUBSCRIBE: Handler<Account, (), ()> = ACCOUNT.handler("subscribe");
const CHARGE_FEE: Handler<Account, String, ()> = ACCOUNT.handler("charge-fee");
const CLOSE: Handler<Account, (), ()> = ACCOUNT.handler("close");
const COLLECT_FEE: Workflow<i64, ()> = Workflow::new("collect-fee");
const CHARGE_CARD: Step<i64, ()> = Step::new("charge-card");
const FEE_CENTS: i64 = 5;
const MONTH: Duration = Duration::from_secs(30 * 86_400);

async fn subscribe(account: &mut Account, cx: Cx, (): ()) -> Result<(), Fail> {
    let plan = account.plan.insert(cx.request_id()).clone();
    cx.request(cx.run_id(), CHARGE_FEE, plan).send_after(MONTH);
    Ok(())
}

async fn charge_fee(account: &mut Account, cx: Cx, plan: String) -> Result<(), Fail> {
    // Otherwise the account was closed, or has a newer plan.
    if account.plan.as_ref() == Some(&plan) {
        cx.start(COLLECT_FEE, &format!("fee-{}", cx.request_id()), FEE_CENTS);
        cx.request(cx.run_id(), CHARGE_FEE, plan).send_after(MONTH);
    }
    Ok(())
}

async fn close(account: &mut Account, cx: Cx, (): ()) -> Result<(), Fail> {
    if account.cents != 0 {
        return Err(Fail::new("NOT_SETTLED", "the balance is not zero"));
    }
    cx.end_entity();
    Ok(())
}

async fn pay_bill(client: &Client, user: &str, bill: Bill) -> Result<String, RequestError> {
    let account = client.entity(ACCOUNT, format!("account-{user}"));
    let payment = account.request(PAY, bill.clone()).id(bill.id);
    Ok(match payment.timeout(Duration::from_secs(10)).await {
        Ok(left) => format!("You have {left} cents left."),
        Err(RequestError::Refused { message, .. }) => format!("Sorry, {message}."),
        Err(RequestError::Pending { .. }) => "We are still working on your payment.".to_owned(),
        Err(other) => return Err(other),
    })
}

async fn balance_of(client: &Client, user: &str) -> Result<i64, ClientError> {
    let account = client.entity(ACCOUNT, format!("account-{user}"));
    Ok(account.state().await?.cents)
}

const TRANSFER: Workflow<(String, String, i64), ()> = Workflow::new("transfer");

async fn transfer(cx: Cx, (source, target, cents): (String, String, i64)) -> Result<(), Fail> {
    cx.request(&source, WITHDRAW, cents).undo(DEPOSIT).await?;
    let credit = cx.request(&target, DEPOSIT, cents).undo(WITHDRAW);
    credit.timeout(Duration::from_secs(60)).await?;
    Ok(())
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct AccountV2 {
    balance: i64,
}

fn rename_cents(state: &mut serde_json::Value) {
    // It also gets the states that version 2 has stored.
    if let Some(cents) = state.as_object_mut().and_then(|all| all.remove("cents")) {
        state["balance"] = cents;
    }
}

const ACCOUNT_V2: Entity<AccountV2> = Entity::new("account")
    .version(2)
    .migrate(rename_cents)
    .dropped(&["plan"]);

fn worker(client: &Client) -> Worker {
    let account = ACCOUNT
        .on(DEPOSIT, deposit)
        .on(WITHDRAW, withdraw)
        .on(PAY, pay)
        .on(SUBSCRIBE, subscribe)
        .on(CHARGE_FEE, charge_fee)
        .on(CLOSE, close);
    Worker::new(client, "accounts")
        .entity(account)
        .workflow(TRANSFER, transfer)
        .workflow(COLLECT_FEE, async |cx, cents| {
            Ok(cx.step(CHARGE_CARD, cents).await?)
        })
}

#[cfg(test)]
mod tests {
    use holdfast::{StepError, testing::TestCluster};

    use super::*;
    use crate::faults::{RECOVERY, under_faults};

    fn worker_with_steps(client: &Client) -> Worker {
        worker(client)
            .step(WIRE, async |_, _| Ok(()))
            .step(RECALL, async |_, _| Ok(()))
            .step(CHARGE_CARD, async |_, _| {
                Err(StepError::terminal("DECLINED", "the card is blocked"))
            })
            .step(NOTIFY_PAYEE, async |_, bill: Bill| {
                match bill.payee.as_str() {
                    "" => Err(StepError::terminal("NO_PAYEE", "the bill names no payee")),
                    _ => Ok(()),
                }
            })
    }

    async fn bank() -> (TestCluster, Client) {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker_with_steps(&client)).await;
        client
            .entity(ACCOUNT, "account-ada")
            .request(DEPOSIT, 100)
            .await
            .unwrap();
        (cluster, client)
    }

    #[tokio::test]
    async fn a_bill_is_paid_once_and_one_without_a_payee_costs_nothing() {
        let (cluster, client) = bank().await;
        for (id, payee, answer) in [
            ("1", "gym", "70 cents"),
            ("1", "gym", "70 cents"),
            ("2", "", "no payee"),
        ] {
            let bill = Bill {
                id: id.to_owned(),
                payee: payee.to_owned(),
                cents: 30,
            };
            assert!(
                pay_bill(&client, "ada", bill)
                    .await
                    .unwrap()
                    .contains(answer)
            );
        }
        assert_eq!(balance_of(&client, "ada").await.unwrap(), 70);
        cluster.check_keys().await;
    }

    #[tokio::test]
    async fn fees_go_on_after_a_declined_card_until_the_account_is_closed() {
        let (cluster, client) = bank().await;
        let ada = client.entity(ACCOUNT, "account-ada");
        ada.request(SUBSCRIBE, ()).await.unwrap();
        cluster.advance(2 * MONTH).await;
        let order = ("account-ada".to_owned(), "account-bob".to_owned(), 100);
        client
            .start(TRANSFER, "transfer-1", order)
            .result()
            .await
            .unwrap();
        ada.request(CLOSE, ()).await.unwrap();
        cluster.advance(2 * MONTH).await;
        assert_eq!(balance_of(&client, "ada").await.unwrap(), 0);
        assert_eq!(balance_of(&client, "bob").await.unwrap(), 100);
        let fees = client
            .runs()
            .workflow("collect-fee")
            .page()
            .await
            .unwrap()
            .unwrap();
        assert_eq!(fees.len(), 2);
    }

    #[tokio::test]
    async fn the_second_version_reads_the_state_of_the_first() {
        let (_cluster, client) = bank().await;
        assert_eq!(
            client
                .entity(ACCOUNT_V2, "account-ada")
                .state()
                .await
                .unwrap()
                .balance,
            100
        );
    }

    // entities.md: Write an entity
    #[tokio::test]
    async fn a_bill_that_fails_halfway_is_recalled_once() {
        under_faults(async |play| {
            play.serve(worker_with_steps(&play.client), &["notify-payee"])
                .await;
            let (wires, recalls) = (play.stand_in("wire", ()), play.stand_in("recall", ()));
            let ada = play.client.entity(ACCOUNT, "account-ada");
            ada.request(DEPOSIT, 100).timeout(RECOVERY).await.unwrap();
            for (payee, cents) in [("gym", 30), ("", 20)] {
                let (id, payee) = (cents.to_string(), payee.to_owned());
                let payment = ada.request(PAY, Bill { id, payee, cents });
                assert_eq!(payment.timeout(RECOVERY).await.is_ok(), cents == 30);
            }
            assert_eq!(wires.effects().len(), 2);
            assert_eq!(recalls.only_effect()["input"]["cents"], 20);
            assert_eq!(ada.state().await.unwrap().cents, 70);
        })
        .await;
    }

    // entities.md: Send without waiting, and end an entity
    // entities.md: Send a request from a workflow
    #[tokio::test]
    async fn a_fee_and_a_transfer_are_booked_once() {
        under_faults(async |play| {
            play.serve(worker_with_steps(&play.client), &[]).await;
            let fees = play.stand_in("charge-card", ());
            let ada = play.client.entity(ACCOUNT, "account-ada");
            ada.request(DEPOSIT, 100).timeout(RECOVERY).await.unwrap();
            ada.request(SUBSCRIBE, ()).timeout(RECOVERY).await.unwrap();
            play.cluster.advance(MONTH + RECOVERY).await;
            play.result_of("transfer", ("account-ada", "account-bob", 10))
                .await;
            assert_eq!(balance_of(&play.client, "ada").await.unwrap(), 90);
            assert_eq!(fees.only_effect(), FEE_CENTS);
            assert_eq!(balance_of(&play.client, "bob").await.unwrap(), 10);
        })
        .await;
    }
}
