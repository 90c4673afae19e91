//! Operations that combine others: the first of several answers, all of them, and bookings that are cancelled.
//!
//! `cargo run -p holdfast --features testing --example trip` runs the workflows without a server, and prints the journal of a trip. With
//! `test` instead of `run`, it kills their worker at each moment and checks that the result stays the same.

#![expect(clippy::print_stdout, reason = "an example prints its result")]

use std::{
    collections::BTreeMap,
    error::Error,
    sync::{Arc, Mutex},
    time::Duration,
};

use holdfast::{
    Client, Cx, Either, Fail, Step, StepCx, StepError, StepResult, Undo, Worker, Workflow,
    testing::TestCluster,
};

// The first price that arrives, if one does within a minute.

const PRICE: Workflow<Vec<String>, Option<u64>> = Workflow::new("price");
const ASK_PRICE: Step<String, u64> = Step::new("ask-price");

async fn price(cx: Cx, agencies: Vec<String>) -> Result<Option<u64>, Fail> {
    let answers = agencies
        .into_iter()
        .map(|agency| cx.step(ASK_PRICE, agency));
    let first = cx.select(answers);
    match cx.race(first, cx.sleep(Duration::from_secs(60))).await {
        Either::Left((_, price)) => Ok(Some(price?)),
        Either::Right(slept) => {
            slept?; // an error means that the run was cancelled
            Ok(None)
        }
    }
}

async fn ask_price(cx: StepCx, agency: String) -> StepResult<u64> {
    if agency == "slow" {
        cx.cancelled().await; // its answer is not needed any more
        return Err(StepError::Stopped);
    }
    Ok(420)
}

// The first plan of which every part can be booked.

const TRIP: Workflow<Vec<Vec<String>>, Vec<String>> = Workflow::new("trip");
const BOOK: Step<String, String> = Step::new("book");
const CANCEL: Step<Undo<String, String>, ()> = Step::new("cancel-booking");

async fn trip(cx: Cx, plans: Vec<Vec<String>>) -> Result<Vec<String>, Fail> {
    for plan in plans {
        let start = cx.mark();
        let bookings = plan
            .into_iter()
            .map(|part| cx.step(BOOK, part).undo(CANCEL));
        match cx.join_all(bookings).await {
            Ok(booked) => return Ok(booked),
            Err(_) => cx.undo_to(start).await?, // cancels what this plan has booked
        }
    }
    Err(Fail::new("SOLD_OUT", "no plan can be booked as a whole"))
}

/// The booked parts by the idempotency keys of their steps.
pub(crate) type Bookings = Arc<Mutex<BTreeMap<String, String>>>;

async fn book(cx: StepCx, part: String) -> StepResult<String> {
    if part == "hotel on the island" {
        return Err(StepError::terminal("SOLD_OUT", "no room is left"));
    }
    let mut bookings = cx.app::<Bookings>().lock().expect("no booking panics");
    bookings.insert(cx.idempotency_key().to_owned(), part.clone());
    Ok(format!("{part} booked"))
}

async fn cancel(cx: StepCx, booking: Undo<String, String>) -> StepResult<()> {
    let mut bookings = cx.app::<Bookings>().lock().expect("no booking panics");
    bookings.remove(&booking.key);
    Ok(())
}

// All results, including the failures.

const NEWS: Workflow<Vec<String>, Vec<String>> = Workflow::new("news");
const MAIL: Step<String, ()> = Step::new("mail");
const CHECK_ADDRESS: Step<String, ()> = Step::new("check-address");

async fn news(cx: Cx, readers: Vec<String>) -> Result<Vec<String>, Fail> {
    if cx.patched("check-addresses") {
        let checks = readers
            .iter()
            .map(|reader| cx.step(CHECK_ADDRESS, reader.clone()));
        cx.join_all(checks).await?;
    }
    let mails = readers.iter().map(|reader| cx.step(MAIL, reader.clone()));
    let sent = cx.settle_all(mails).await;
    let failed = readers
        .into_iter()
        .zip(sent)
        .filter(|(_, sent)| sent.is_err());
    Ok(failed.map(|(reader, _)| reader).collect())
}

async fn mail(_: StepCx, reader: String) -> StepResult<()> {
    if reader == "nobody" {
        return Err(StepError::terminal("UNKNOWN", "there is no such reader"));
    }
    Ok(())
}

pub(crate) fn worker(client: &Client, bookings: &Bookings) -> Worker {
    Worker::new(client, "trips")
        .app(Arc::clone(bookings))
        .workflow(PRICE, price)
        .workflow(TRIP, trip)
        .workflow(NEWS, news)
        .step(ASK_PRICE, ask_price)
        .step(BOOK, book)
        .step(CANCEL, cancel)
        .step(MAIL, mail)
        .step(CHECK_ADDRESS, async |_, _reader: String| Ok(()))
}

fn texts<const N: usize>(texts: [&str; N]) -> Vec<String> {
    texts.map(str::to_owned).to_vec()
}

fn plans() -> Vec<Vec<String>> {
    vec![
        texts(["flight", "hotel on the island"]),
        texts(["train", "hotel in the city"]),
    ]
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster.spawn(worker(&client, &Bookings::default())).await;
    let agencies = texts(["slow", "quick"]);
    let price = client.start(PRICE, "price-1", agencies).result().await?;
    println!("the first price: {price:?}");
    let readers = texts(["ada", "nobody"]);
    let failed = client.start(NEWS, "news-1", readers).result().await?;
    println!("not sent to: {failed:?}");
    client.start(TRIP, "trip-1", plans()).result().await?;
    println!("{}", cluster.journal("trip-1"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use holdfast::testing::crash_everywhere;

    use super::*;

    #[tokio::test]
    async fn a_trip_keeps_the_bookings_of_one_plan_whenever_its_worker_dies() {
        crash_everywhere(async |cluster| {
            let (client, bookings) = (cluster.client(), Bookings::default());
            cluster.spawn(worker(&client, &bookings)).await;
            let booked = client.start(TRIP, "trip-1", plans()).result().await;
            assert_eq!(
                booked.unwrap(),
                ["train booked", "hotel in the city booked"]
            );
            let bookings = bookings.lock().unwrap();
            let mut left: Vec<&str> = bookings.values().map(String::as_str).collect();
            left.sort_unstable();
            assert_eq!(left, ["hotel in the city", "train"]);
        })
        .await;
    }

    #[tokio::test]
    async fn the_first_price_wins_whenever_the_worker_dies() {
        crash_everywhere(async |cluster| {
            let client = cluster.client();
            cluster.spawn(worker(&client, &Bookings::default())).await;
            let agencies = texts(["slow", "quick"]);
            let price = client.start(PRICE, "price-1", agencies).result().await;
            assert_eq!(price.unwrap(), Some(420));
        })
        .await;
    }

    #[tokio::test]
    async fn after_a_minute_without_a_price_the_workflow_continues() {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker(&client, &Bookings::default())).await;
        cluster.fail_times(ASK_PRICE, 1_000, StepError::retryable("no answer"));
        let agencies = texts(["slow", "quick"]);
        let price = client.start(PRICE, "price-1", agencies).result().await;
        assert_eq!(price.unwrap(), None);
    }

    #[tokio::test]
    async fn readers_without_a_mail_are_listed() {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker(&client, &Bookings::default())).await;
        let readers = texts(["ada", "nobody"]);
        let failed = client.start(NEWS, "news-1", readers).result().await;
        assert_eq!(failed.unwrap(), ["nobody"]);
        client
            .start(TRIP, "trip-1", plans())
            .result()
            .await
            .unwrap();
        cluster.check_keys().await;
    }
}
