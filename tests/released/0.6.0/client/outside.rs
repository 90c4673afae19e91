//! Two ways to wait for work that another system does: ask it again and again, or let it report back.
//!
//! `cargo run --example outside --features testing` runs both on a test cluster, in which hours take no time.

#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::{error::Error, time::Duration};

use holdfast::{
    Client, Cx, Either, Fail, Signal, Step, StepCx, StepError, StepResult, Worker, Workflow,
    testing::TestCluster,
};
use tokio::sync::mpsc;

const MINUTE: Duration = Duration::from_secs(60);

const EXPORT: Workflow<String, String> = Workflow::new("export");
const AWAIT_FILE: Step<String, String> = Step::new("await-file");

async fn export(cx: Cx, job: String) -> Result<String, Fail> {
    match cx
        .race(cx.step(AWAIT_FILE, job), cx.sleep(600 * MINUTE))
        .await
    {
        Either::Left(link) => Ok(link?),
        Either::Right(slept) => {
            slept?;
            Err(Fail::new("TOO_SLOW", "no file after 10 hours"))
        }
    }
}

async fn await_file(cx: StepCx, job: String) -> StepResult<String> {
    match find_file(&job, cx.attempt()) {
        Some(link) => Ok(link),
        None => Err(StepError::not_yet(5 * MINUTE)),
    }
}

/// Stands for a service that has the file when it is asked for the tenth time.
fn find_file(job: &str, request: u32) -> Option<String> {
    (request >= 10).then(|| format!("{job}.csv"))
}

const VIDEO: Workflow<(), String> = Workflow::new("video");
const SUBMIT: Step<String, ()> = Step::new("submit");
const RENDERED: Signal<String> = Signal::new("rendered");

async fn video(cx: Cx, (): ()) -> Result<String, Fail> {
    let rendered = cx.wait(RENDERED).fallible().timeout(600 * MINUTE);
    let (token, link) = rendered.heartbeat(10 * MINUTE).token();
    cx.step(SUBMIT, token).await?;
    match link.await {
        Err(failed) if failed.code == "BAD_CODEC" => Ok("the original file".to_owned()),
        other => Ok(other?),
    }
}

/// Passes the token to the render farm.
async fn submit(cx: StepCx, token: String) -> StepResult<()> {
    Ok(cx.app::<mpsc::Sender<String>>().send(token).await?)
}

async fn render_farm(client: &Client, token: &str) -> Result<(), Box<dyn Error>> {
    client.heartbeat(token).await?;
    client
        .reject_with_code(token, "BAD_CODEC", "no AV1")
        .await?;
    Ok(())
}

pub(crate) fn worker(client: &Client) -> Worker {
    Worker::new(client, "outside")
        .workflow(EXPORT, export)
        .workflow(VIDEO, video)
        .step(AWAIT_FILE, await_file)
        .step(SUBMIT, submit)
}

async fn try_both() -> Result<[String; 2], Box<dyn Error>> {
    let cluster = TestCluster::new();
    let client = cluster.client();
    let (farm, mut tokens) = mpsc::channel::<String>(1);
    cluster.spawn(worker(&client).app(farm)).await;
    let file = client.start(EXPORT, "export-1", "sales".to_owned());
    let file = file.result().await?;
    let video = client.start(VIDEO, "video-1", ()).await?;
    render_farm(&client, &tokens.recv().await.ok_or("no token")?).await?;
    Ok([file, video.result().await?])
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    println!("{}", try_both().await?.join("\n"));
    Ok(())
}

#[tokio::test]
async fn the_export_gets_its_file_and_the_video_survives_the_failure_of_the_farm() {
    assert_eq!(
        try_both().await.unwrap(),
        ["sales.csv", "the original file"]
    );
}
