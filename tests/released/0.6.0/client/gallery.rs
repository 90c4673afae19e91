//! A gallery of thousands of photos: one operation resizes all of them, 200 at the same time.
//!
//! Start `holdfast dev` in one terminal, `cargo run --example gallery` in another, and a run in a third:
//! `holdfast run start gallery 20000 --id gallery-1`. `holdfast run show gallery-1` shows the progress. Kill the worker with `kill -9`,
//! and start it again: it continues, and repeats only the photos that were in progress.

use std::{error::Error, time::Duration};

use holdfast::{
    Client, Cx, Fail, GiveUp, ResultExt, Retry, Step, StepCx, StepResult, Worker, Workflow,
};
use serde::{Deserialize, Serialize};

const GALLERY: Workflow<u32, Summary> = Workflow::new("gallery");
const RESIZE: Step<u32, u64> = Step::new("resize");

#[derive(Serialize, Deserialize)]
struct Summary {
    bytes: u64,
    /// The photos that could not be resized.
    broken: Vec<usize>,
}

async fn gallery(cx: Cx, photos: u32) -> Result<Summary, Fail> {
    let resized = cx
        .map(RESIZE, 0..photos)
        .max_in_flight(200)
        .retry(Retry::default().max_attempts(3).then(GiveUp::Fail))
        .settle() // a broken photo does not stop the others
        .await?;
    let broken = resized
        .iter()
        .filter_map(|photo| photo.as_ref().err()?.item);
    Ok(Summary {
        broken: broken.collect(),
        bytes: resized.iter().flatten().sum(),
    })
}

/// Stands for a program that resizes a photo. One of a thousand is broken.
async fn resize(_: StepCx, photo: u32) -> StepResult<u64> {
    tokio::time::sleep(Duration::from_millis(20)).await;
    if photo % 1_000 == 999 {
        return Err("not a photo").terminal("BROKEN");
    }
    Ok(u64::from(photo % 7) * 1_000)
}

pub(crate) fn worker(client: &Client) -> Worker {
    Worker::new(client, "photos")
        .workflow(GALLERY, gallery)
        .step(RESIZE, resize)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::from_env().await?;
    Ok(worker(&client).run().await?)
}
