//! An office with a run in every state that the release knows: children, maps, folds, races, waits, saved values, large results,
//! serial keys, undos that are stuck, and steps that fail or poll. `capture` starts them, and `open-data` lets another build finish them.

use std::{error::Error, time::Duration};

use holdfast::{
    Client, Cx, Either, Fail, GiveUp, ResultExt, Retry, Signal, Step, StepCx, StepError,
    StepResult, Undo, View, Worker, Workflow,
};
use serde::{Deserialize, Serialize};

const DAY: Duration = Duration::from_secs(86_400);

const FILE: Workflow<Folder, Vec<String>> = Workflow::new("file-folder");
const PAGE: Workflow<String, String> = Workflow::new("scan-page");
const NEWSLETTER: Workflow<u32, u32> = Workflow::new("newsletter");
const ROUNDS: Workflow<u32, u32> = Workflow::new("rounds");
const MOVE: Workflow<u64, String> = Workflow::new("move-desk");
const COUNT: Workflow<(), String> = Workflow::new("count");

const LUNCH: Workflow<String, ()> = Workflow::new("lunch");
const PARTY: Workflow<u32, u32> = Workflow::new("party");
const PRINT: Workflow<u32, u32> = Workflow::new("print");

const PARCEL: Workflow<String, String> = Workflow::new("parcel");
const COURIER: Workflow<String, String> = Workflow::new("courier");
const COFFEE: Workflow<u32, u32> = Workflow::new("coffee");
const REPAIR: Workflow<String, String> = Workflow::new("repair");
const TENDER: Workflow<u32, Vec<usize>> = Workflow::new("tender");
const ELECTION: Workflow<(), usize> = Workflow::new("election");
const TRIP: Workflow<(), ()> = Workflow::new("trip");
const PAYROLL: Workflow<u32, u32> = Workflow::new("payroll");
const PAYSLIP: Workflow<u32, u32> = Workflow::new("payslip");
const SEATING: Workflow<(), String> = Workflow::new("seating");

const SCAN: Step<String, String> = Step::new("scan");
const SHRED: Step<Undo<String, String>, ()> = Step::new("shred");
const MAIL: Step<u32, u32> = Step::new("mail");
const ARCHIVE: Step<u32, String> = Step::new("archive");
const CARRY: Step<u64, String> = Step::new("carry");
const BROKEN: Step<(), ()> = Step::new("broken");
const ORDER_CAKE: Step<u32, u32> = Step::new("order-cake");
const RETURN_CAKE: Step<Undo<u32, u32>, ()> = Step::new("return-cake");
const BREW: Step<u32, u32> = Step::new("brew");
const QUOTE: Step<u32, String> = Step::new("quote");
const TRANSFER: Step<u32, u32> = Step::new("transfer");

const REPAIRED: Signal<String> = Signal::new("repaired");
const SIGNED: Signal<bool> = Signal::new("signed");
const STAGE: View<String> = View::new("stage");

#[derive(Serialize, Deserialize)]
struct Folder {
    pages: Vec<String>,
    owner: Option<String>,
}

/// Waits for a signature after its pages were scanned by children, each with an undo.
async fn file_folder(cx: Cx, folder: Folder) -> Result<Vec<String>, Fail> {
    if let Some(owner) = folder.owner {
        cx.set_attribute("owner", owner);
    }
    cx.publish(STAGE, "scanning".to_owned());
    let pages = folder.pages.into_iter().map(|page| cx.child(PAGE, page));
    let mut pages = cx.join_all(pages).await?;
    cx.publish(STAGE, "signing".to_owned());
    match cx
        .wait(SIGNED)
        .ask("Is the folder complete?")
        .timeout(900 * DAY)
        .await?
    {
        Some(true) => pages.push("signed".to_owned()),
        Some(false) => return Err(Fail::new("INCOMPLETE", "a page is missing")),
        None => pages.push("unsigned".to_owned()),
    }
    Ok(pages)
}

async fn scan_page(cx: Cx, page: String) -> Result<String, Fail> {
    Ok(cx.step(SCAN, page).undo(SHRED).await?)
}

/// A map whose later items wait for the switch `POST_OPEN`.
async fn newsletter(cx: Cx, readers: u32) -> Result<u32, Fail> {
    let mailed = cx.map(MAIL, 0..readers).max_in_flight(20).settle().await?;
    Ok(u32::try_from(mailed.iter().filter(|mail| mail.is_ok()).count()).unwrap_or(0))
}

/// Folds its journal every five rounds, and sleeps for long once it is half way.
async fn rounds(cx: Cx, count: u32) -> Result<u32, Fail> {
    let first: u32 = cx.folded().unwrap_or(0);
    for round in first..count.min(first + 5) {
        cx.step(ARCHIVE, round).await?;
        if count > 5 && round == count / 2 {
            let sleep = cx.sleep(900 * DAY);
            if let Either::Left(signed) = cx.race(cx.wait(SIGNED), sleep).await {
                cx.publish(STAGE, format!("went on in round {round}: {signed:?}"));
            }
        }
    }
    if first + 5 < count {
        cx.fold(first + 5).await
    } else {
        Ok(count)
    }
}

async fn move_desk(cx: Cx, desk: u64) -> Result<String, Fail> {
    let start = cx.now();
    let carried = cx
        .step(CARRY, desk)
        .retry(Retry::fixed(Duration::from_secs(3_600)))
        .await?;
    if cx.patched("ask-after-the-move") {
        cx.wait(SIGNED).timeout(900 * DAY).await?;
    }
    let _ = (start, cx.uuid(), cx.random());
    Ok(carried)
}

async fn count(cx: Cx, (): ()) -> Result<String, Fail> {
    cx.step(BROKEN, ())
        .retry(
            Retry::fixed(Duration::from_millis(10))
                .max_attempts(2)
                .then(GiveUp::Pause),
        )
        .await?;
    Ok("counted".to_owned())
}

/// Goes on after the end of its parent.
async fn lunch(cx: Cx, guest: String) -> Result<(), Fail> {
    cx.sleep(900 * DAY).await?;
    cx.publish(STAGE, guest);
    Ok(())
}

/// Fails, and cannot undo its step as long as the shop is closed.
async fn party(cx: Cx, guests: u32) -> Result<u32, Fail> {
    cx.child(LUNCH, "the boss".to_owned())
        .id("lunch-1")
        .detached()
        .await?;
    cx.step(ORDER_CAKE, guests).undo(RETURN_CAKE).await?;
    Err(Fail::new("RAIN", "the party is outside"))
}

/// Version 1 panics, so that its runs are quarantined.
async fn print_v1(_: Cx, pages: u32) -> Result<u32, Fail> {
    assert!(is_open("PAPER"), "no paper for {pages} pages");
    Ok(pages)
}

async fn print_v2(_: Cx, pages: u32) -> Result<u32, Fail> {
    Ok(pages)
}

/// Its child has a time limit, and waits for a worker, which has its workflow only with the switch `COURIER`.
async fn parcel(cx: Cx, to: String) -> Result<String, Fail> {
    Ok(cx.child(COURIER, to).timeout(900 * DAY).await?)
}

/// Its step polls, and has a retry policy without jitter.
async fn coffee(cx: Cx, cups: u32) -> Result<u32, Fail> {
    let retry = Retry::exponential(DAY).factor(1.5).without_jitter();
    Ok(cx.step(BREW, cups).retry(retry).await?)
}

/// Its wait needs heartbeats, and accepts a failure as its answer.
async fn repair(cx: Cx, thing: String) -> Result<String, Fail> {
    let repaired = cx.wait(REPAIRED).ask(format!("Is the {thing} repaired?"));
    match repaired.fallible().heartbeat(900 * DAY).await {
        Err(failed) if failed.code == "NO_PARTS" => Ok(format!("a new {thing}")),
        other => Ok(other?),
    }
}

/// A map that has a large output and a tolerated failure, and lacks one of the three outputs that are enough.
async fn tender(cx: Cx, firms: u32) -> Result<Vec<usize>, Fail> {
    let quotes = cx.map(QUOTE, 0..firms).max_in_flight(1).enough(3).await?;
    Ok(quotes.iter().map(String::len).collect())
}

/// Drops a child after a race, which withdraws it.
async fn election(cx: Cx, (): ()) -> Result<usize, Fail> {
    let mut pages = vec![cx.child(LUNCH, "the voters".to_owned()).id("lunch-2")];
    let counted = cx.race(cx.select(&mut pages), cx.step(ARCHIVE, 0)).await;
    drop(pages);
    cx.wait(SIGNED).await?;
    Ok(usize::from(matches!(counted, Either::Right(_))))
}

/// Requests a step after its cancellation, which leaves a warning.
async fn trip(cx: Cx, (): ()) -> Result<(), Fail> {
    let booked = cx.wait(SIGNED).ask("Is the trip booked?").await;
    cx.step(ARCHIVE, 0).await?;
    Ok(booked.map(drop)?)
}

/// Fails after a step that has succeeded, because its child fails.
async fn payroll(cx: Cx, cents: u32) -> Result<u32, Fail> {
    cx.step(ARCHIVE, 0).await?;
    let payslip = cx.child(PAYSLIP, cents).id(format!("payslip-{cents}"));
    Ok(payslip.await?)
}

/// Fails with `PANICKED` after two attempts, as long as the bank is closed.
async fn payslip(cx: Cx, cents: u32) -> Result<u32, Fail> {
    let retry = Retry::fixed(Duration::from_millis(10)).max_attempts(2);
    let transfer = cx.step(TRANSFER, cents).retry(retry.then(GiveUp::Fail));
    Ok(transfer.await?)
}

/// A run that has begun with the switch `OLD_PLAN` does not fit a worker without it.
async fn seating(cx: Cx, (): ()) -> Result<String, Fail> {
    let plan = if is_open("OLD_PLAN") { "old" } else { "new" };
    let plan = cx.step(SCAN, plan.to_owned()).await?;
    cx.wait(SIGNED).ask("Does everyone have a seat?").await?;
    Ok(plan)
}

async fn brew(_: StepCx, cups: u32) -> StepResult<u32> {
    if is_open("WATER_BOILS") {
        Ok(cups)
    } else {
        Err(StepError::not_yet(DAY))
    }
}

async fn quote(_: StepCx, firm: u32) -> StepResult<String> {
    match firm {
        0 => Ok("x".repeat(400_000)),
        1 => Err(StepError::terminal("NO_OFFER", "the firm is busy")),
        3.. if !is_open("POST_OPEN") => Err(StepError::not_yet(DAY)),
        _ => Ok("an offer".to_owned()),
    }
}

async fn transfer(_: StepCx, cents: u32) -> StepResult<u32> {
    assert!(is_open("BANK_OPEN"), "the bank is closed");
    Ok(cents)
}

/// The workflows and steps for what is new in release 0.2.0.
fn with_errands(worker: Worker) -> Worker {
    let worker = worker
        .workflow(PARCEL, parcel)
        .workflow(COFFEE, coffee)
        .workflow(REPAIR, repair)
        .workflow(TENDER, tender)
        .workflow(ELECTION, election)
        .workflow(TRIP, trip)
        .workflow(PAYROLL, payroll)
        .workflow(PAYSLIP, payslip)
        .workflow(SEATING, seating)
        .step(BREW, brew)
        .step(QUOTE, quote)
        .step(TRANSFER, transfer);
    if is_open("COURIER") {
        worker.workflow(COURIER, async |_, to: String| {
            Ok(format!("brought to {to}"))
        })
    } else {
        worker
    }
}

fn is_open(switch: &str) -> bool {
    std::env::var_os(switch).is_some()
}

async fn carry(cx: StepCx, desk: u64) -> StepResult<String> {
    let job = match cx.saved::<u64>()? {
        Some(job) => job,
        None => {
            cx.save(&(desk * 10)).await?;
            desk * 10
        }
    };
    if desk % 2 == 1 && !is_open("LIFT_WORKS") {
        return Err("the lift is out of order").retryable();
    }
    Ok(format!("job {job}"))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::from_env().await?;
    let worker = Worker::new(&client, "office")
        .workflow(FILE, file_folder)
        .workflow(PAGE, scan_page)
        .workflow(NEWSLETTER, newsletter)
        .workflow(ROUNDS, rounds)
        .workflow(MOVE, move_desk)
        .workflow(COUNT, count)
        .workflow(LUNCH, lunch)
        .workflow(PARTY, party)
        .workflow(PRINT.version(1), print_v1)
        .workflow(PRINT.version(2), print_v2)
        .step(SCAN, async |_, page: String| Ok(format!("{page}.pdf")))
        .step(SHRED, async |_, _undo: Undo<String, String>| Ok(()))
        .step(MAIL, async |_, reader: u32| {
            if reader >= 100 && !is_open("POST_OPEN") {
                return Err("the post office is closed").retryable();
            }
            if reader % 50 == 49 {
                return Err("no such address").terminal("BAD_ADDRESS");
            }
            Ok(reader)
        })
        .step(ARCHIVE, async |_, round: u32| {
            Ok("x".repeat(if round == 1 { 700_000 } else { 10 }))
        })
        .step(CARRY, carry)
        .step(ORDER_CAKE, async |_, guests: u32| Ok(guests))
        .step(RETURN_CAKE, async |_, _undo: Undo<u32, u32>| {
            if is_open("SHOP_OPEN") {
                Ok(())
            } else {
                Err("the shop is closed").retryable()
            }
        })
        .step(BROKEN, async |_, (): ()| {
            if is_open("SCALE_WORKS") {
                Ok(())
            } else {
                Err("the scale is broken").retryable()
            }
        });
    Ok(with_errands(worker).run().await?)
}
