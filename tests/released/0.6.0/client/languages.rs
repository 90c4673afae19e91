//! A ledger that exchanges values with programs in other languages: a large integer, a time, a decimal and failures.
//!
//! `typescript/test/languages.test.ts` runs it beside workers in TypeScript and in Python.

use holdfast::{Client, ClientError, Cx, Fail, Step, StepError, Worker, Workflow};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Entry {
    id: u64,
    /// A time in the format of RFC 3339.
    at: String,
    /// A decimal, which is a string in every language.
    amount: String,
    rate: f64,
    note: Option<String>,
    /// The languages that have booked the entry.
    seen: Vec<String>,
}

const BOOK: Step<Entry, Entry> = Step::new("book-in-rust");
const BOOKING: Workflow<Entry, Entry> = Workflow::new("booking-in-rust");
const TOUR: Workflow<Entry, Entry> = Workflow::new("tour-from-rust");

// A worker in TypeScript has the code of these.
const BOOK_ELSEWHERE: Step<Entry, Entry> = Step::new("book-in-typescript");
const BOOKING_ELSEWHERE: Workflow<Entry, Entry> = Workflow::new("booking-in-typescript");

fn book(mut entry: Entry) -> Result<Entry, StepError> {
    if entry.amount.starts_with('-') {
        return Err(StepError::terminal("NEGATIVE", "refused in Rust"));
    }
    entry.id += 1;
    entry.seen.push("Rust".to_owned());
    Ok(entry)
}

async fn booking(cx: Cx, entry: Entry) -> Result<Entry, Fail> {
    Ok(cx.step(BOOK, entry).await?)
}

async fn tour(cx: Cx, entry: Entry) -> Result<Entry, Fail> {
    let entry = cx.step(BOOK_ELSEWHERE, entry).queue("typescript").await?;
    Ok(cx.child(BOOKING_ELSEWHERE, entry).await?)
}

#[tokio::main]
async fn main() -> Result<(), ClientError> {
    let client = Client::from_env().await?;
    Worker::new(&client, "rust")
        .workflow(BOOKING, booking)
        .workflow(TOUR, tour)
        .step(BOOK, async |_, entry| book(entry))
        .run()
        .await
}
