//! The worker of the bank in Rust, with three versions of the accounts.
//!
//! Handlers and workflows reply with the fee.
//!
//! `jepsen/python/bank.py` and `typescript/test/faults/bank.ts` do the same.

mod breakable;

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use holdfast::{
    Client, Cx, Data, Entity, Fail, Handler, Handlers, Step, StepCx, StepError, StepResult, Undo,
    Worker, Workflow,
};
use holdfast_local::http;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::breakable::Code;
use super::ACCOUNT;
use super::broken_deploys::Defect;
use super::operator::NEWEST_VERSION;
use super::outside::address_from_env;
use super::records::{Booking, Order, Payment, Statement, Wire};

const FIRST: Entity<Account<OldRules>> = Entity::new(ACCOUNT);
const ROLLED_BACK: Entity<Account<OldRules>> = FIRST
    .version(2)
    .migrate(|state| rename(state, "balance", "cents"));
const NEWEST: Entity<Account<NewRules>> = Entity::new(ACCOUNT)
    .version(NEWEST_VERSION)
    .migrate(|state| rename(state, "cents", "balance"));

const CREDIT: Handler<Account<OldRules>, Payment, i64> = FIRST.handler("credit");
const DEBIT: Handler<Account<OldRules>, Payment, i64> = FIRST.handler("debit");
const REVOKE: Handler<Account<OldRules>, Payment, i64> = FIRST.handler("revoke");

const LOOK_UP: Step<String, ()> = Step::new("look_up");
const SEND_WIRE: Step<Wire, ()> = Step::new("send_wire");
const RECALL: Step<Undo<Wire, ()>, ()> = Step::new("recall");
const CONFIRM: Step<Payment, ()> = Step::new("confirm");

/// Two accounts that call each other wait this long for each cent, so timeouts hit requests at all stages.
const TIMEOUT_MS_PER_CENT: u64 = 5;
const SEND_DELAY: Duration = Duration::from_millis(100);
const POST_TIMEOUT: Duration = Duration::from_secs(10);

/// The idempotency keys that a worker sends to the outside bank.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum Keys {
    /// Those of the steps
    OfStep,
    /// A bug on purpose: a step gets another key when another process takes it over
    OfProcess,
}

impl Keys {
    fn for_step(self, key: &str) -> String {
        match self {
            Self::OfStep => key.to_owned(),
            Self::OfProcess => format!("{key}@{}", std::process::id()),
        }
    }
}

/// Runs a worker until SIGTERM.
pub fn run_worker(keys: Keys) -> LocalBoxFuture<'static, Result<(), String>> {
    Box::pin(async move {
        let address = address_from_env()?;
        if [1, 2]
            .into_iter()
            .any(|version| Code::of(version).has(Defect::NoStart))
        {
            return Err("this worker is broken on purpose".to_owned());
        }
        let client = Client::from_env().await.map_err(|e| e.to_string())?;
        let mut worker = Worker::new(&client, "bank")
            .app(address)
            .entity(with_handlers(FIRST, Code::of(1)))
            .entity(with_handlers(ROLLED_BACK, Code::of(2)))
            .entity(
                with_handlers(NEWEST, Code::of(NEWEST_VERSION))
                    .on(NEWEST.handler("express"), Account::pay),
            )
            .step(LOOK_UP, look_up)
            .step(SEND_WIRE, move |cx, wire| order(cx, keys, wire, None))
            .step(RECALL, move |cx, undo| {
                order(cx, keys, undo.input, Some(undo.key))
            })
            .step(CONFIRM, async |_, payment| confirm(&payment));
        for version in 1..=NEWEST_VERSION {
            let code = Code::of(version);
            worker = worker
                .workflow(
                    Workflow::new("transfer").version(version),
                    async move |cx, payment| transfer(code, cx, payment).await,
                )
                .workflow(Workflow::new("payout").version(version), payout);
        }
        worker.run().await.map_err(|cause| cause.to_string())
    })
}

/// What differs between the versions, including the name of the field with the balance.
trait Rules: Data + Default {
    const LIMIT: i64;
    const FEE: i64;
    fn balance(&mut self) -> &mut i64;
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct OldRules {
    cents: i64,
}

impl Rules for OldRules {
    const LIMIT: i64 = 300;
    const FEE: i64 = 0;
    fn balance(&mut self) -> &mut i64 {
        &mut self.cents
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct NewRules {
    balance: i64,
}

impl Rules for NewRules {
    const LIMIT: i64 = 350;
    const FEE: i64 = 1;
    fn balance(&mut self) -> &mut i64 {
        &mut self.balance
    }
}

fn rename(state: &mut Value, old: &str, new: &str) {
    if let Some(value) = state.as_object_mut().and_then(|fields| fields.remove(old)) {
        state[new] = value;
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Account<R> {
    #[serde(flatten)]
    rules: R,
    bookings: Vec<Booking>,
    /// Only a defect sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<f64>,
}

fn with_handlers<R: Rules>(entity: Entity<Account<R>>, code: Code) -> Handlers<Account<R>> {
    code.handlers(entity)
        .on(
            entity.handler("revoke"),
            async |account: &mut Account<R>, _, payment: Payment| {
                account.book(&payment, -payment.cents);
                Ok(0)
            },
        )
        .on(
            entity.handler("debit"),
            async |account: &mut Account<R>, _, payment| account.charge(&payment, 0),
        )
        .on(
            entity.handler("statement"),
            async |account: &mut Account<R>, _, ()| Ok(account.statement()),
        )
        .on(entity.handler("pay"), Account::pay)
        .on(entity.handler("call"), Account::call)
        .on(entity.handler("send"), Account::send)
}

impl<R: Rules> Account<R> {
    fn book(&mut self, payment: &Payment, cents: i64) {
        let payment = payment.id.clone();
        *self.rules.balance() += cents;
        self.bookings.push(Booking { payment, cents });
    }

    /// The state changes before the checks, so a refusal has to discard it.
    fn charge(&mut self, payment: &Payment, fee: i64) -> Result<i64, Fail> {
        self.book(payment, -payment.cents - fee);
        if payment.cents > R::LIMIT {
            return Err(Fail::new("OVER_LIMIT", "the payment is too large"));
        }
        if *self.rules.balance() < 0 {
            return Err(Fail::new("NO_FUNDS", "the balance is too low"));
        }
        Ok(fee)
    }

    fn statement(&mut self) -> Statement {
        Statement {
            cents: *self.rules.balance(),
            bookings: self.bookings.clone(),
        }
    }

    async fn pay(&mut self, cx: Cx, payment: Payment) -> Result<i64, Fail> {
        // This step of the newest version must not change the key of the next one.
        if R::FEE > 0 {
            cx.step(LOOK_UP, payment.id.clone()).await?;
        }
        let fee = self.charge(&payment, R::FEE)?;
        cx.step(SEND_WIRE, wire(&payment, 0, payment.cents))
            .undo(RECALL)
            .await?;
        cx.step(CONFIRM, payment).await?;
        Ok(fee)
    }

    async fn call(&mut self, cx: Cx, payment: Payment) -> Result<i64, Fail> {
        self.charge(&payment, 0)?;
        let credit = cx.request(&payment.payee, CREDIT, payment.clone());
        let timeout = Duration::from_millis(payment.cents.unsigned_abs() * TIMEOUT_MS_PER_CENT);
        credit.timeout(timeout).undo(REVOKE).await?;
        cx.step(CONFIRM, payment).await?;
        Ok(0)
    }

    async fn send(&mut self, cx: Cx, payment: Payment) -> Result<i64, Fail> {
        self.charge(&payment, 0)?;
        let credit = cx.request(&payment.payee, CREDIT, payment.clone());
        if payment.cents % 4 == 0 {
            credit.send_after(SEND_DELAY);
        } else {
            credit.send();
        }
        cx.step(CONFIRM, payment).await?;
        Ok(0)
    }
}

async fn transfer(code: Code, cx: Cx, payment: Payment) -> Result<i64, Fail> {
    code.pass(Defect::BugBefore);
    let debit = cx.request(&payment.account, DEBIT, payment.clone());
    debit.undo(CREDIT).await?;
    code.pass(Defect::BugBetween);
    let credit = cx.request(&payment.payee, CREDIT, payment.clone());
    credit.undo(REVOKE).await?;
    cx.step(CONFIRM, payment).await?;
    code.pass(Defect::BugAfter);
    Ok(0)
}

async fn payout(cx: Cx, payment: Payment) -> Result<i64, Fail> {
    let debit = cx.request(&payment.account, DEBIT, payment.clone());
    debit.undo(CREDIT).key_name(payment.id.as_str()).await?;
    let pay_half = async |part: u32| {
        cx.step(LOOK_UP, payment.id.clone()).await?;
        let step = cx.step(SEND_WIRE, wire(&payment, part, payment.cents / 2));
        step.undo(RECALL).key_name(part).await
    };
    cx.join_all([pay_half(0), pay_half(1)]).await?;
    cx.step(CONFIRM, payment).await?;
    Ok(0)
}

fn wire(payment: &Payment, part: u32, cents: i64) -> Wire {
    Wire {
        payment: payment.id.clone(),
        part,
        cents,
    }
}

fn confirm(payment: &Payment) -> StepResult<()> {
    if payment.declined {
        return Err(StepError::terminal("DECLINED", "the payment is declined"));
    }
    Ok(())
}

async fn look_up(cx: StepCx, payment: String) -> StepResult<()> {
    post(&cx, "/look-ups", &serde_json::to_vec(&payment)?).await
}

async fn order(cx: StepCx, keys: Keys, wire: Wire, recalls: Option<String>) -> StepResult<()> {
    let key = keys.for_step(cx.idempotency_key());
    let recalls = recalls.map(|key| keys.for_step(&key));
    let body = serde_json::to_vec(&Order { wire, key, recalls })?;
    post(&cx, "/orders", &body).await
}

async fn post(cx: &StepCx, path: &str, body: &[u8]) -> StepResult<()> {
    let response = http::request(*cx.app::<SocketAddr>(), "POST", path, body, POST_TIMEOUT).await?;
    match response.status {
        200 => Ok(()),
        status => Err(StepError::retryable(format!("the bank answers {status}"))),
    }
}
