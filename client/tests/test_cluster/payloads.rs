//! Payloads of runs, steps, signals, answers and folds: large ones, and ones with many digits.

use holdfast::{RunError, Status};
use serde_json::value::RawValue;

use super::*;

const FILM: Workflow<usize, usize> = Workflow::new("film");
const RENDER: Step<usize, String> = Step::new("render");
const MEASURE: Step<String, usize> = Step::new("measure");

async fn film(cx: Cx, bytes: usize) -> Result<usize, Fail> {
    let frames = cx.step(RENDER, bytes).await?;
    Ok(cx.step(MEASURE, frames).await?)
}

const ARCHIVE: Workflow<usize, usize> = Workflow::new("archive");

/// The first thing in the journal is large.
async fn archive(cx: Cx, bytes: usize) -> Result<usize, Fail> {
    Ok(cx.step(MEASURE, "x".repeat(bytes)).await?)
}

const DUB: Workflow<String, String> = Workflow::new("dub");
const SOUND: Signal<String> = Signal::new("sound");

/// It takes and returns large payloads itself.
async fn dub(cx: Cx, film: String) -> Result<String, Fail> {
    let sound = cx.wait(SOUND).await?;
    Ok(film + &sound)
}

const SERIES: Workflow<usize, usize> = Workflow::new("series");

/// It begins again with a large state, which a child run gets and returns.
async fn series(cx: Cx, bytes: usize) -> Result<usize, Fail> {
    let Some(pilot) = cx.folded::<String>() else {
        return cx.fold("x".repeat(bytes)).await;
    };
    Ok(cx.child(REVIEW, pilot).await?.len())
}

const REVIEW: Workflow<String, String> = Workflow::new("review");

async fn review(cx: Cx, film: String) -> Result<String, Fail> {
    let sound = cx.wait(SOUND).ask("Which sound does it get?").await?;
    Ok(film + &sound)
}

const SEASON: Workflow<Vec<usize>, usize> = Workflow::new("season");

async fn season(cx: Cx, bytes: Vec<usize>) -> Result<usize, Fail> {
    let episodes = cx.map(RENDER, bytes).await?;
    Ok(episodes.iter().map(String::len).sum())
}

async fn studio() -> (TestCluster, Client) {
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "studio")
        .workflow(FILM, film)
        .workflow(ARCHIVE, archive)
        .workflow(DUB, dub)
        .workflow(SERIES, series)
        .workflow(REVIEW, review)
        .workflow(SEASON, season)
        .step(RENDER, async |_, bytes: usize| Ok("x".repeat(bytes)))
        .step(MEASURE, async |_, frames: String| Ok(frames.len()));
    cluster.spawn(worker).await;
    (cluster, client)
}

#[tokio::test]
async fn ten_megabytes_pass_from_one_step_to_the_next() {
    let (cluster, client) = studio().await;
    let run = client.start(FILM, "film-1", 10_000_000).await.unwrap();
    assert_eq!(run.result().await.unwrap(), 10_000_000);
    let text = cluster.journal("film-1");
    assert!(
        text.contains("step measure (10000002 bytes) -> 10000000"),
        "{text}"
    );
    let journal = run.journal(true).await.unwrap();
    let bytes = journal.iter().map(prost::Message::encoded_len);
    assert!(bytes.sum::<usize>() > 20_000_000, "people get all of it");
}

#[tokio::test]
async fn a_run_that_begins_with_a_large_input_continues_on_another_worker() {
    let (cluster, client) = studio().await;
    cluster.crash_worker_after(MEASURE);
    let run = client.start(ARCHIVE, "archive-1", 3_000_000);
    assert_eq!(run.result().await.unwrap(), 3_000_000);
}

#[tokio::test]
async fn folds_child_runs_and_answers_pass_megabytes_on() {
    let (cluster, client) = studio().await;
    let run = client.start(SERIES, "series-1", 1_000_000).await.unwrap();
    cluster.advance(Duration::ZERO).await;
    let waits = client.waits().page().await.unwrap().unwrap();
    let sound = client.resolve(&waits[0].token, SOUND, "s".repeat(1_000_000));
    sound.by("ada").await.unwrap();
    assert_eq!(run.result().await.unwrap(), 2_000_000);
}

#[tokio::test]
async fn the_items_of_a_map_return_megabytes_and_are_executed_once() {
    let (cluster, client) = studio().await;
    let bytes = vec![300_000, 1, 3_000_000, 5_000_000];
    let run = client.start(SEASON, "season-1", bytes);
    assert_eq!(run.result().await.unwrap(), 8_300_001);
    let journal = cluster.journal("season-1");
    assert!(journal.contains(r#"{"done":4,"failed":0}"#), "{journal}");
}

#[tokio::test]
async fn an_output_above_the_maximum_pauses_the_run_until_a_person_states_a_shorter_one() {
    let (_cluster, client) = studio().await;
    let run = client.start(FILM, "film-1", 33 << 20).await.unwrap();
    let Err(RunError::Held { reason, .. }) = run.result_unless_held().await else {
        panic!("the run is not paused")
    };
    assert!(reason.contains("at most 33554432"), "{reason}");
    let shorter = "x".repeat(1_000_000);
    run.complete_step("render", &shorter).await.unwrap();
    assert_eq!(run.result().await.unwrap(), 1_000_000);
}

#[tokio::test]
async fn a_run_gets_a_large_input_and_a_large_signal_and_returns_both() {
    let (cluster, client) = studio().await;
    let (film, sound) = ("f".repeat(1_000_000), "s".repeat(1_000_000));
    let start = client.start(DUB, "dub-1", film.clone());
    let run = start.with_signal(SOUND, sound.clone()).await.unwrap();
    assert_eq!(run.result().await.unwrap(), film + &sound);
    let text = cluster.journal("dub-1");
    assert!(text.contains("complete (2000002 bytes)"), "{text}");
    let described = run.describe_with_input().await.unwrap();
    let sizes = (described.input_bytes, described.output_bytes);
    assert_eq!(sizes, (1_000_002, 2_000_002));
    assert_eq!(described.input.len(), 1_000_002);
    let brief = run.describe_without_large().await.unwrap();
    assert_eq!((brief.output.len(), brief.output_bytes), (0, 2_000_002));
    assert_eq!(run.status().await.unwrap(), Status::Completed);
}

/// JSON that is kept as text.
type Json = Box<RawValue>;

const PRICES: Workflow<(), Vec<Json>> = Workflow::new("prices");
const PRICE: Signal<Json> = Signal::new("price");

/// Returns what a program and a person have sent.
async fn prices(cx: Cx, (): ()) -> Result<Vec<Json>, Fail> {
    let signal = cx.wait(PRICE).await?;
    let answer = cx.wait(PRICE).ask("What does it cost?").await?;
    Ok(vec![signal, answer])
}

#[tokio::test]
async fn a_signal_and_an_answer_arrive_as_they_were_typed() {
    const TYPED: &str = r#"{"b": 117.63331139400017, "a": [9007199254740993, 1.50]}"#;
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "prices").workflow(PRICES, prices);
    cluster.spawn(worker).await;
    let run = client.start(PRICES, "prices-1", ()).await.unwrap();
    run.signal_text("price", TYPED).await.unwrap();
    cluster.advance(Duration::ZERO).await;
    let waits = client.waits().page().await.unwrap().unwrap();
    let answer = client.resolve_text(&waits[0].token, TYPED);
    answer.await.unwrap();
    let output = run.result_text(None).await.unwrap();
    assert_eq!(output, format!("[{TYPED},{TYPED}]"));
}
