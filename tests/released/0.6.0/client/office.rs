//! An office with a run in every state that the release knows: children, maps, folds, races, waits, saved values, large results,
//! serial keys, undos that are stuck, steps that fail or poll, requests, streams, entities, named keys, lists, tenants,
//! steps that must not be repeated, limits that the worker declares, and second tries.
//! `capture` starts them, and `open-data` lets another build finish them.

use std::{
    error::Error,
    fs::File,
    io::Write,
    path::PathBuf,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use holdfast::{
    Client, Cx, Either, Entity, Fail, GiveUp, Handler, LimitSpec, Request, ResultExt, Retry,
    Signal, Step, StepCx, StepError, StepResult, Stream, TroubleNotice, Undo, View, Worker,
    Workflow,
};
use serde::{Deserialize, Serialize};

const HOUR: Duration = Duration::from_secs(3_600);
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

const TILL: Workflow<(), u32> = Workflow::new("till");
const INVITATION: Workflow<String, ()> = Workflow::new("invitation");

const GIFT: Workflow<(String, String, u32), u32> = Workflow::new("gift");
const RENT: Workflow<(), String> = Workflow::new("rent");
const AGENDA: Workflow<Vec<String>, Vec<String>> = Workflow::new("agenda");
const CAMPAIGN: Workflow<u32, Vec<u32>> = Workflow::new("campaign");
const CARETAKER: Workflow<Vec<TroubleNotice>, Vec<String>> = Workflow::new("caretaker");

const PAYOUT: Workflow<u32, String> = Workflow::new("payout");
const BOOKING: Workflow<u32, ()> = Workflow::new("booking");
const ATLAS: Workflow<u32, String> = Workflow::new("atlas");

const CHORES: Workflow<Vec<String>, ()> = Workflow::new("chores-in-rust");
const INVENTORY: Workflow<Vec<String>, ()> = Workflow::new("inventory");
const ASSIGN: Workflow<(String, Vec<String>), ()> = Workflow::new("assign-in-rust");
const CLERK: Entity<u32> = Entity::new("clerk-in-rust");
const WORK: Handler<u32, Vec<String>, u32> = CLERK.handler("work");

const WALLET: Entity<Wallet> = Entity::new("wallet");
const DEPOSIT: Handler<Wallet, u32, u32> = WALLET.handler("deposit");
const WITHDRAW: Handler<Wallet, u32, u32> = WALLET.handler("withdraw");
const SPEND: Handler<Wallet, u32, u32> = WALLET.handler("spend");
const PROMISE: Handler<Wallet, (String, u32), ()> = WALLET.handler("promise");
const NOTE: Handler<Wallet, usize, Vec<usize>> = WALLET.handler("note");
const CLOSE: Handler<Wallet, (), ()> = WALLET.handler("close");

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
const BOOK: Step<u32, u32> = Step::new("book");
const APOLOGIZE: Step<Undo<String, ()>, ()> = Step::new("apologize");
const WIRE: Step<u32, String> = Step::new("wire");
const RECALL: Step<Undo<u32, String>, ()> = Step::new("recall");
const FRANK: Step<u32, u32> = Step::new("frank");
const HAND_OVER: Step<u32, String> = Step::new("hand-over");
const RESERVE_ROOM: Step<u32, String> = Step::new("reserve-room");
const FREE_ROOM: Step<Undo<u32, String>, ()> = Step::new("free-room");
const DRAW: Step<u32, String> = Step::new("draw");
const STAMP: Step<String, ()> = Step::new("stamp");
const UNSTAMP: Step<Undo<String, ()>, ()> = Step::new("unstamp");
const PASS_GATE: Step<String, ()> = Step::new("pass-gate");

const PAY: Request<u32, u32> = Request::new("pay");
const RECEIPTS: Stream<String> = Stream::new("receipts");
const TOTALS: Stream<String> = Stream::new("totals");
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

/// An entity, which folds after three requests, and ends with a payment of 0.
async fn till(cx: Cx, (): ()) -> Result<u32, Fail> {
    let mut total: u32 = cx.folded().unwrap_or(0);
    for _ in 0..3 {
        let payment = cx.receive(PAY).await?;
        if payment.input == 0 {
            payment.reply(total);
            return Ok(total);
        }
        if payment.input > 100 {
            payment.refuse("TOO_MUCH", "the till has no change");
            continue;
        }
        total += cx.step(BOOK, payment.input).await?;
        cx.emit(TOTALS, format!("{total} "));
        payment.reply(total);
    }
    cx.fold(total).await
}

async fn book(cx: StepCx, cents: u32) -> StepResult<u32> {
    cx.emit(RECEIPTS, format!("{cents} ")).await?;
    if cents == 13 && !is_open("BANK_OPEN") {
        return Err(StepError::not_yet(DAY));
    }
    Ok(cents)
}

/// Sends a signal to another run, and has an undo without a step.
async fn invitation(cx: Cx, guest: String) -> Result<(), Fail> {
    cx.add_undo(APOLOGIZE, guest.clone()).await?;
    cx.signal(&guest, SIGNED, true).await?;
    if cx.wait(SIGNED).ask("Is the room free?").await? {
        Ok(())
    } else {
        Err(Fail::new("NO_ROOM", "the room is taken"))
    }
}

/// The workflows and steps for what is new in release 0.3.0.
fn with_counter(worker: Worker) -> Worker {
    worker
        .workflow(TILL, till)
        .workflow(INVITATION, invitation)
        .step(BOOK, book)
        .step(APOLOGIZE, async |cx: StepCx, undo: Undo<String, ()>| {
            cx.emit(RECEIPTS, format!("sorry, {}", undo.input)).await
        })
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Wallet {
    cents: u32,
    notes: Vec<String>,
}

async fn deposit(wallet: &mut Wallet, _: Cx, cents: u32) -> Result<u32, Fail> {
    wallet.cents += cents;
    Ok(wallet.cents)
}

async fn withdraw(wallet: &mut Wallet, _: Cx, cents: u32) -> Result<u32, Fail> {
    if cents > wallet.cents {
        let missing = cents - wallet.cents;
        return Err(Fail::new("NO_FUNDS", "the balance is too low").with_details(&missing));
    }
    wallet.cents -= cents;
    Ok(wallet.cents)
}

/// Wires a fee of one cent, which has an undo, and then the amount.
async fn spend(wallet: &mut Wallet, cx: Cx, cents: u32) -> Result<u32, Fail> {
    withdraw(wallet, cx.clone(), 1 + cents).await?;
    cx.step(WIRE, 1).undo(RECALL).await?;
    cx.step(WIRE, cents).await?;
    Ok(wallet.cents)
}

/// The money leaves now, and arrives in an hour.
async fn promise(wallet: &mut Wallet, cx: Cx, (to, cents): (String, u32)) -> Result<(), Fail> {
    withdraw(wallet, cx.clone(), cents).await?;
    cx.request(&to, DEPOSIT, cents).send_after(HOUR);
    Ok(())
}

/// Of a large state, only the changes are written.
async fn note(wallet: &mut Wallet, _: Cx, length: usize) -> Result<Vec<usize>, Fail> {
    wallet.notes.push("x".repeat(length));
    Ok(wallet.notes.iter().map(String::len).collect())
}

async fn close(_: &mut Wallet, cx: Cx, (): ()) -> Result<(), Fail> {
    cx.end_entity();
    Ok(())
}

async fn gift(cx: Cx, (from, to, cents): (String, String, u32)) -> Result<u32, Fail> {
    cx.request(&from, WITHDRAW, cents).undo(DEPOSIT).await?;
    Ok(cx.request(&to, DEPOSIT, cents).key_name("gift").await?)
}

/// Calls a step with one key name before and after its wait, and then with another one.
async fn rent(cx: Cx, (): ()) -> Result<String, Fail> {
    let first = cx.step(WIRE, 1).key_name("January").undo(RECALL).await?;
    cx.wait(SIGNED).ask("Is the rent right?").await?;
    let again = cx.step(WIRE, 1).key_name("January").await?;
    let other = cx.step(WIRE, 13).key_name("February").await?;
    if again != first || other == first {
        return Err(Fail::new("WRONG_KEY", format!("{first}, {again}, {other}")));
    }
    Ok("paid once".to_owned())
}

/// Returns its idempotency key, and fails if an earlier attempt had another one. 13 cents wait for the bank.
async fn wire(cx: StepCx, cents: u32) -> StepResult<String> {
    let key = cx.idempotency_key().to_owned();
    if cx.saved::<String>()?.is_some_and(|earlier| earlier != key) {
        return Err(StepError::terminal("WRONG_KEY", "the key has changed"));
    }
    if cents == 13 && !is_open("BANK_OPEN") {
        cx.save(&key).await?;
        return Err(StepError::not_yet(DAY));
    }
    Ok(key)
}

/// Returns the places of its letters among all that this worker has franked.
async fn campaign(cx: Cx, letters: u32) -> Result<Vec<u32>, Fail> {
    let letters = (0..letters).map(|letter| cx.step(FRANK, letter).limit("stamps"));
    Ok(cx.join_all(letters).await?)
}

async fn frank(_: StepCx, _letter: u32) -> StepResult<u32> {
    static FRANKED: AtomicU32 = AtomicU32::new(0);
    Ok(FRANKED.fetch_add(1, Ordering::Relaxed) + 1)
}

async fn caretaker(_: Cx, notices: Vec<TroubleNotice>) -> Result<Vec<String>, Fail> {
    let describe = |notice: &TroubleNotice| format!("{} {}", notice.run_id, notice.status.as_str());
    Ok(notices.iter().map(describe).collect())
}

/// The entity, the workflows and the steps for what is new in release 0.4.0.
fn with_accounts(worker: Worker) -> Worker {
    let wallet = WALLET
        .on(DEPOSIT, deposit)
        .on(WITHDRAW, withdraw)
        .on(SPEND, spend)
        .on(PROMISE, promise)
        .on(NOTE, note)
        .on(CLOSE, close);
    worker
        .entity(wallet)
        .workflow(GIFT, gift)
        .workflow(RENT, rent)
        .workflow(AGENDA, async |_, topics: Vec<String>| Ok(topics))
        .workflow(CAMPAIGN, campaign)
        .workflow(CARETAKER, caretaker)
        .step(WIRE, wire)
        .step(RECALL, async |cx: StepCx, undo: Undo<u32, String>| {
            cx.emit(RECEIPTS, format!("recalled {}", undo.input)).await
        })
        .step(FRANK, frank)
}

/// Pauses if its worker dies during the step.
async fn payout(cx: Cx, cents: u32) -> Result<String, Fail> {
    let retry = Retry::never().then(GiveUp::Pause);
    let handed_over = cx.step(HAND_OVER, cents).at_most_once().retry(retry);
    Ok(handed_over.await?)
}

/// Emits and returns its idempotency key. In between, it hangs as long as the bank is closed.
async fn hand_over(cx: StepCx, _cents: u32) -> StepResult<String> {
    let key = cx.idempotency_key().to_owned();
    cx.emit(RECEIPTS, key.clone()).await?;
    if !is_open("BANK_OPEN") {
        std::future::pending::<()>().await;
    }
    Ok(key)
}

/// Its step has a limit and an undo.
async fn booking(cx: Cx, room: u32) -> Result<(), Fail> {
    let reserved = cx.step(RESERVE_ROOM, room).limit("rooms").undo(FREE_ROOM);
    reserved.await?;
    cx.wait(SIGNED).ask("Has the guest arrived?").await?;
    Ok(())
}

/// Each attempt emits its own idempotency key. The output of the step to undo is the key of that step.
async fn free_room(cx: StepCx, undo: Undo<u32, String>) -> StepResult<()> {
    if undo.output.as_ref() != Some(&undo.key) {
        return Err(StepError::terminal("WRONG_KEY", "the key has changed"));
    }
    cx.emit(RECEIPTS, cx.idempotency_key().to_owned()).await?;
    if is_open("SHOP_OPEN") {
        Ok(())
    } else {
        Err(StepError::not_yet(DAY))
    }
}

/// Returns the large output of its step after a wait.
async fn atlas(cx: Cx, pages: u32) -> Result<String, Fail> {
    let drawn = cx.step(DRAW, pages).await?;
    cx.wait(SIGNED).ask("Is the atlas right?").await?;
    Ok(drawn)
}

/// Each page has 100 bytes, and ends with its number. `capture` looks for the first word in the blob files.
async fn draw(_: StepCx, pages: u32) -> StepResult<String> {
    let pages: String = (1..=pages).map(|page| format!("{page:>100}")).collect();
    Ok(format!("Mercator{pages}"))
}

/// The workflows, steps and limits for what is new in the data of release 0.5.0.
fn with_reception(worker: Worker) -> Worker {
    let rooms = LimitSpec::rate(10, Duration::from_secs(1)).concurrency(2);
    worker
        .limit("rooms", rooms)
        .limit("porters", LimitSpec::with_concurrency(3))
        .workflow(PAYOUT, payout)
        .workflow(BOOKING, booking)
        .workflow(ATLAS, atlas)
        .step(HAND_OVER, hand_over)
        .step(RESERVE_ROOM, async |cx: StepCx, _room: u32| {
            Ok(cx.idempotency_key().to_owned())
        })
        .step(FREE_ROOM, free_room)
        .step(DRAW, draw)
}

/// Does the chores of its input in order, and folds at the chore `fold`.
async fn chores(cx: Cx, chores: Vec<String>) -> Result<(), Fail> {
    let first: usize = cx.folded().unwrap_or(0);
    for (position, chore) in chores.into_iter().enumerate().skip(first) {
        if chore == "fold" {
            return cx.fold(position + 1).await;
        }
        do_chore(cx.clone(), chore).await?;
    }
    Ok(())
}

/// Counts the lists of chores that the clerk has done.
async fn work(done: &mut u32, cx: Cx, chores: Vec<String>) -> Result<u32, Fail> {
    for chore in chores {
        do_chore(cx.clone(), chore).await?;
    }
    *done += 1;
    Ok(*done)
}

/// The first word of a chore says how it is done. `chores.py` and `chores.ts` have the same words.
async fn do_chore(cx: Cx, chore: String) -> Result<(), Fail> {
    let (kind, rest) = chore.split_once(' ').unwrap_or((&chore, ""));
    let items: Vec<String> = rest.split(',').map(str::to_owned).collect();
    let what = chore.clone();
    match kind {
        "undoable" => cx.step(STAMP, what).undo(UNSTAMP).await?,
        "named" => cx.step(STAMP, what).key_name("toll").await?,
        "once" => cx.step(STAMP, what).at_most_once().await?,
        "gate" => cx.step(PASS_GATE, what).undo(UNSTAMP).await?,
        "dated" => cx.step(STAMP, format!("dated@{:?}", cx.now())).await?,
        "unclear" => {
            let retry = Retry::never().then(GiveUp::Fail);
            cx.step(STAMP, what).retry(retry).await?;
        }
        "map" => {
            cx.map(STAMP, items).max_in_flight(1).undo(UNSTAMP).await?;
        }
        "child" => {
            let id = format!("{}-child", cx.run_id());
            cx.child(CHORES, items).id(id).await?;
        }
        "wait" => {
            cx.wait(SIGNED).ask("May the chores go on?").await?;
        }
        "fail" => return Err(Fail::new("GIVEN_UP", "the chores are undone")),
        _ => cx.step(STAMP, what).await?,
    }
    Ok(())
}

fn outside(file: &str) -> PathBuf {
    PathBuf::from(std::env::var_os("OUTSIDE").unwrap_or_default()).join(file)
}

/// Appends the run, the effect and its idempotency key to the ledger, with one write.
fn write_to_ledger(cx: &StepCx, what: &str) -> StepResult<()> {
    let line = format!("{}\t{what}\t{}\n", cx.run_id(), cx.idempotency_key());
    File::options()
        .append(true)
        .create(true)
        .open(outside("chores.tsv"))
        .and_then(|mut ledger| ledger.write_all(line.as_bytes()))
        .map_err(|error| StepError::terminal("NO_LEDGER", error.to_string()))
}

/// As long as the bank is closed, a `held` chore polls, and an `unclear` one loses its response. What follows `@` is
/// left out of the ledger.
async fn stamp(cx: StepCx, chore: String) -> StepResult<()> {
    let (what, _) = chore.split_once('@').unwrap_or((&chore, ""));
    write_to_ledger(&cx, what)?;
    if what.ends_with("slowly") {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    match what.split(' ').next() {
        Some("held") if !is_open("BANK_OPEN") => Err(StepError::not_yet(DAY)),
        Some("unclear") if !is_open("BANK_OPEN") => {
            Err(StepError::retryable("the response is lost"))
        }
        _ => Ok(()),
    }
}

/// Polls as long as the file `gate` exists. This stops a second try before it has claimed its leftovers.
async fn pass_gate(_: StepCx, _chore: String) -> StepResult<()> {
    if outside("gate").exists() {
        Err(StepError::not_yet(DAY))
    } else {
        Ok(())
    }
}

async fn assign(cx: Cx, (clerk, chores): (String, Vec<String>)) -> Result<(), Fail> {
    cx.request(&clerk, WORK, chores).send();
    Ok(())
}

/// The entity, the workflows and the steps whose keys are in the ledger.
fn with_chores(worker: Worker) -> Worker {
    worker
        .limit("counters", LimitSpec::with_concurrency(4))
        .entity(CLERK.on(WORK, work))
        .workflow(CHORES, chores)
        .workflow(INVENTORY, chores)
        .workflow(ASSIGN, assign)
        .step(STAMP, stamp)
        .step(PASS_GATE, pass_gate)
        .step(UNSTAMP, async |cx: StepCx, undo: Undo<String, ()>| {
            write_to_ledger(&cx, &format!("undo of {}", undo.input))
        })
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
    let worker = with_reception(with_accounts(with_counter(with_errands(worker))));
    Ok(with_chores(worker).run().await?)
}
