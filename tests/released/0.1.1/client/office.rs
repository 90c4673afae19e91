//! An office with a run in every state that the release knows: children, maps, folds, races, waits, saved values, large results,
//! serial keys, undos that are stuck, and steps that fail. `capture` starts them, and `open-data` lets another build finish them.

use std::{error::Error, time::Duration};

use holdfast::{
    Client, Cx, Either, Fail, GiveUp, ResultExt, Retry, Signal, Step, StepCx, StepResult, Undo,
    View, Worker, Workflow,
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

const SCAN: Step<String, String> = Step::new("scan");
const SHRED: Step<Undo<String, String>, ()> = Step::new("shred");
const MAIL: Step<u32, u32> = Step::new("mail");
const ARCHIVE: Step<u32, String> = Step::new("archive");
const CARRY: Step<u64, String> = Step::new("carry");
const BROKEN: Step<(), ()> = Step::new("broken");
const ORDER_CAKE: Step<u32, u32> = Step::new("order-cake");
const RETURN_CAKE: Step<Undo<u32, u32>, ()> = Step::new("return-cake");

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
    Ok(worker.run().await?)
}
