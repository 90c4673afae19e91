//! The recipes of docs/workflows in one program, which runs each of them and checks the results.
//!
//! Start `holdfast dev` in one terminal, and `cargo run --example recipes` in another.

#![expect(clippy::print_stdout, reason = "an example prints its progress")]

use std::{
    collections::HashSet,
    error::Error,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use holdfast::{
    Client, ClientError, Cx, Ended, Fail, GiveUp, LimitSpec, Overlap, ResultExt, Retry, Signal,
    Step, StepCx, StepResult, Worker, Workflow,
};
use serde::{Deserialize, Serialize};

const DAY: Duration = Duration::from_secs(86_400);

// An API with a rate limit.

const SYNC: Workflow<Vec<String>, usize> = Workflow::new("sync-customers");
const SYNC_ONE: Step<String, ()> = Step::new("sync-customer");

async fn sync(cx: Cx, customers: Vec<String>) -> Result<usize, Fail> {
    let each = customers.into_iter();
    let synced = each.map(|customer| cx.step(SYNC_ONE, customer).limit("crm"));
    Ok(cx.join_all(synced).await?.len())
}

async fn sync_one(cx: StepCx, customer: String) -> StepResult<()> {
    match cx.app::<Services>().put(&customer) {
        Err(busy) => Err("429 from the CRM").throttled("crm", busy.retry_after),
        Ok(()) => Ok(()),
    }
}

// An API that limits the rate of each account.

const BILL: Workflow<Vec<String>, usize> = Workflow::new("bill-accounts");
const BILL_ONE: Step<String, ()> = Step::new("bill-account");

async fn bill(cx: Cx, accounts: Vec<String>) -> Result<usize, Fail> {
    let billed = accounts.into_iter().map(|account| {
        let limit = format!("stripe:{account}");
        cx.step(BILL_ONE, account).limit(limit)
    });
    Ok(cx.join_all(billed).await?.len())
}

// An effect that cannot be repeated, looked up or undone.

const PAYOUT: Workflow<u64, String> = Workflow::new("payout");
const TRANSFER: Step<u64, String> = Step::new("bank-transfer");

async fn payout(cx: Cx, cents: u64) -> Result<String, Fail> {
    let transfer = cx
        .step(TRANSFER, cents)
        .at_most_once() // if its worker dies, the run pauses, since the money may have moved
        .retry(Retry::never().then(GiveUp::Pause)); // the same after an error
    Ok(transfer.await?)
}

// A question with a link in a mail.

const OFFER: Workflow<String, bool> = Workflow::new("offer");
const ACCEPTED: Signal<bool> = Signal::new("accepted");
const MAIL: Step<(String, String), ()> = Step::new("mail");

async fn offer(cx: Cx, customer: String) -> Result<bool, Fail> {
    let question = cx.wait(ACCEPTED).ask(format!("Does {customer} accept?"));
    let (token, answer) = question.timeout(14 * DAY).token();
    let link = format!("https://shop.example/accept/{token}");
    cx.step(MAIL, (customer, link)).await?;
    Ok(answer.await?.unwrap_or(false)) // no answer means no
}

// A webhook that may arrive before its run has started, and that may arrive twice.

const DELIVERY: Workflow<String, String> = Workflow::new("delivery");
const PAID: Signal<String> = Signal::new("paid");

async fn delivery(cx: Cx, order: String) -> Result<String, Fail> {
    let payment = cx.wait(PAID).await?;
    Ok(format!("order {order}, paid by {payment}"))
}

struct Paid {
    event: String,
    order: String,
    payment: String,
}

async fn on_paid(client: &Client, paid: Paid) -> Result<(), ClientError> {
    let run = format!("delivery-{}", paid.order);
    let start = client.start(DELIVERY, run, paid.order); // if the run exists, only the signal is sent
    let start = start.with_signal(PAID, paid.payment);
    start.signal_id(paid.event).await?; // a repeated event is the same signal
    Ok(())
}

// A loop that runs for years.

const DIGEST: Workflow<Rounds, u32> = Workflow::new("digest");
const SEND: Step<u32, ()> = Step::new("send-digest");
const ROUNDS_PER_FOLD: u32 = 3; // in a real program, a thousand

#[derive(Serialize, Deserialize)]
struct Rounds {
    count: u32,
    pause: Duration,
}

async fn digest(cx: Cx, rounds: Rounds) -> Result<u32, Fail> {
    let first: u32 = cx.folded().unwrap_or(0);
    let end = rounds.count.min(first + ROUNDS_PER_FOLD);
    for round in first..end {
        cx.step(SEND, round).await?;
        cx.sleep(rounds.pause).await?;
    }
    if end < rounds.count {
        return cx.fold(end).await; // the function begins again, and `folded` returns `end`
    }
    Ok(end)
}

// A report on every working day.

const REPORT: Workflow<String, String> = Workflow::new("report");

async fn report(cx: Cx, department: String) -> Result<String, Fail> {
    let report = format!("the report of {department}");
    cx.step(MAIL, (department, report.clone())).await?;
    Ok(report)
}

async fn schedule_reports(client: &Client) -> Result<(), ClientError> {
    let daily = client.create_schedule(REPORT, "sales-report", "sales".to_owned());
    let daily = daily.cron("0 9 * * MON-FRI", "Europe/Berlin");
    daily.overlap(Overlap::Queue).await?; // a report that takes days delays the next one
    Ok(())
}

// Changes of one account, one after the other.

const DEPOSIT: Workflow<u64, u64> = Workflow::new("deposit");
const READ_BALANCE: Step<(), u64> = Step::new("read-balance");
const WRITE_BALANCE: Step<u64, ()> = Step::new("write-balance");

async fn deposit(cx: Cx, cents: u64) -> Result<u64, Fail> {
    let balance = cx.step(READ_BALANCE, ()).await? + cents;
    cx.step(WRITE_BALANCE, balance).await?; // no other deposit has written in between
    Ok(balance)
}

async fn read_balance(cx: StepCx, (): ()) -> StepResult<u64> {
    Ok(cx.app::<Services>().balance.load(Ordering::Relaxed))
}

async fn write_balance(cx: StepCx, cents: u64) -> StepResult<()> {
    cx.app::<Services>().balance.store(cents, Ordering::Relaxed);
    Ok(())
}

async fn accept_deposit(
    client: &Client,
    id: &str,
    account: &str,
    cents: u64,
) -> Result<(), ClientError> {
    client.start(DEPOSIT, id, cents).serial_key(account).await?;
    Ok(())
}

// One worker for all recipes.

pub(crate) fn worker(client: &Client) -> Worker {
    let crm = LimitSpec::rate(20, Duration::from_secs(1)).concurrency(5);
    Worker::new(client, "recipes")
        .app(Services::default())
        .limit("crm", crm)
        .limit("stripe:*", LimitSpec::rate(20, Duration::from_secs(1)))
        .workflow(SYNC, sync)
        .workflow(BILL, bill)
        .workflow(PAYOUT, payout)
        .workflow(OFFER, offer)
        .workflow(DELIVERY, delivery)
        .workflow(DIGEST, digest)
        .workflow(REPORT, report)
        .workflow(DEPOSIT, deposit)
        .step(SYNC_ONE, sync_one)
        .step(BILL_ONE, async |_, _account: String| Ok(()))
        .step(TRANSFER, async |_, cents: u64| {
            Ok(format!("{cents} cents sent"))
        })
        .step(MAIL, async |_, (to, link): (String, String)| {
            println!("mail to {to}: {link}");
            Ok(())
        })
        .step(SEND, async |_, round: u32| {
            println!("digest {round} sent");
            Ok(())
        })
        .step(READ_BALANCE, read_balance)
        .step(WRITE_BALANCE, write_balance)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::from_env().await?;
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let worker = worker(&client).run_until(async { drop(stopped.await) });
    let running = tokio::spawn(worker);
    // The cluster accepts a run once a worker has registered its workflow.
    while client.start(PAYOUT, "payout-1", 4_200).await.is_err() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    try_all(&client).await?;
    drop(stop); // the worker finishes its steps, and ends
    Ok(running.await??)
}

async fn try_all(client: &Client) -> Result<(), Box<dyn Error>> {
    let paid = client.run(PAYOUT, "payout-1").result().await?;
    assert_eq!(paid, "4200 cents sent");

    let customers = ["ada", "grace", "mary"].map(str::to_owned).to_vec();
    let sync = client.start(SYNC, "sync-1", customers).priority(-10); // all other work comes first
    let synced = sync.result().await?;
    assert_eq!(synced, 3);

    let accounts = ["acct_42", "acct_43"].map(str::to_owned).to_vec();
    let billed = client.start(BILL, "bill-1", accounts).result().await?;
    assert_eq!(billed, 2);

    let offer = client.start(OFFER, "offer-1", "ada".to_owned());
    // If this program has run before, the offer has ended, and would ask no question.
    let run = offer.if_ended(Ended::NewGeneration).await?;
    let wait = loop {
        let waits = client.waits().page().await?.unwrap_or_default();
        if let Some(wait) = waits.into_iter().find(|wait| wait.run == "offer-1") {
            break wait;
        }
    };
    client.approve(&wait.token).by("ada").await?;
    assert!(run.result().await?, "{} yes", wait.question);

    for _ in 0..2 {
        let (event, order, payment) = ("event-1".to_owned(), "7".to_owned(), "card".to_owned());
        let paid = Paid {
            event,
            order,
            payment,
        };
        on_paid(client, paid).await?;
    }
    let delivered = client.run(DELIVERY, "delivery-7").result().await?;
    assert_eq!(delivered, "order 7, paid by card");

    let pause = Duration::from_millis(10);
    let rounds = Rounds { count: 5, pause };
    let sent = client.start(DIGEST, "digest-1", rounds).result().await?;
    assert_eq!(sent, 5);

    schedule_reports(client).await?;
    let run = client.schedule("sales-report").trigger().await?;
    let report = client.run(REPORT, &run).result().await?;
    assert_eq!(report, "the report of sales");

    accept_deposit(client, "deposit-1", "account-7", 500).await?;
    accept_deposit(client, "deposit-2", "account-7", 250).await?;
    let balance = client.run(DEPOSIT, "deposit-2").result().await?;
    assert_eq!(balance, 750);
    println!("all recipes worked");
    Ok(())
}

/// The services that the steps call. In a real program they are reached over HTTP.
#[derive(Default)]
struct Services {
    busy_with: Mutex<HashSet<String>>,
    balance: AtomicU64,
}

struct Busy {
    retry_after: Duration,
}

impl Services {
    /// A CRM that refuses the first request for each customer, because it is busy.
    fn put(&self, customer: &str) -> Result<(), Busy> {
        let mut busy_with = self
            .busy_with
            .lock()
            .expect("no one panics while holding it");
        if busy_with.insert(customer.to_owned()) {
            let retry_after = Duration::from_millis(100);
            return Err(Busy { retry_after });
        }
        Ok(())
    }
}
