//! What most workflows need: async blocks, a few operations at a time, `anyhow`, attributes, logs and fair limits.
//!
//! `cargo run -p holdfast --features testing --example everyday` runs the workflows without a server, and checks their
//! results. With `test` instead of `run`, it also kills their worker at each moment.

use std::time::Duration;

use anyhow::Context;
use futures::{StreamExt, TryStreamExt, stream};
use holdfast::{
    Client, Cx, Fail, LimitSpec, ResultExt, Step, StepCx, StepResult, Worker, Workflow,
    testing::TestCluster,
};
use tracing_subscriber::fmt::format::FmtSpan;

const SECOND: Duration = Duration::from_secs(1);

// Async blocks that share the context, and a step that logs.

const PUBLISH: Workflow<Vec<String>, Vec<String>> = Workflow::new("publish");
const RENDER: Step<String, String> = Step::new("render");
const UPLOAD: Step<String, String> = Step::new("upload");

async fn publish(cx: Cx, pages: Vec<String>) -> Result<Vec<String>, Fail> {
    let cx = &cx; // each block copies the reference
    let pages = pages.into_iter().map(|page| async move {
        let text = cx.step(RENDER, page.clone()).await?;
        cx.step(UPLOAD, text).key_name(page).await
    });
    Ok(cx.join_all(pages).await?)
}

async fn upload(_: StepCx, text: String) -> StepResult<String> {
    tracing::info!(text, "uploading");
    Ok(format!("{} bytes", text.len()))
}

// A few operations at a time.

const ROLL_OUT: Workflow<Vec<String>, Vec<String>> = Workflow::new("roll-out");
const UPDATE: Workflow<String, String> = Workflow::new("update");
const CHECK_ALL: Workflow<Vec<String>, Vec<bool>> = Workflow::new("check-all");
const CHECK: Step<String, bool> = Step::new("check");

async fn roll_out(cx: Cx, hosts: Vec<String>) -> Result<Vec<String>, Fail> {
    let updates = hosts.into_iter().map(|host| cx.child(UPDATE, host));
    Ok(cx.branches(updates).max_in_flight(2).tolerate(1).await?)
}

async fn update(cx: Cx, host: String) -> Result<String, Fail> {
    if !cx.step(CHECK, host.clone()).await? {
        return Err(Fail::new("HOST_DOWN", format!("{host} does not answer")));
    }
    Ok(host)
}

async fn check_all(cx: Cx, hosts: Vec<String>) -> Result<Vec<bool>, Fail> {
    let checks = stream::iter(hosts).map(|host| cx.step(CHECK, host));
    Ok(checks.buffered(3).try_collect().await?)
}

// A step that calls code with `anyhow` errors.

const CONFIGURE: Workflow<String, u16> = Workflow::new("configure");
const READ_PORT: Step<String, u16> = Step::new("read-port");

async fn read_port(_: StepCx, text: String) -> StepResult<u16> {
    let settings = fetch(&text).await.with_causes()?; // the step is retried
    parse_port(&settings).terminal("BAD_SETTINGS") // the workflow function gets `StepFailed`
}

/// Stands for a request to another service.
async fn fetch(text: &str) -> anyhow::Result<String> {
    tokio::task::yield_now().await;
    Ok(text.to_owned())
}

fn parse_port(settings: &str) -> anyhow::Result<u16> {
    settings.parse().context("cannot read the port")
}

// An attribute, and a fair share of an API for each customer.

const CAMPAIGN: Workflow<(String, u32), ()> = Workflow::new("campaign");
const SEND: Step<u32, ()> = Step::new("send");

async fn campaign(cx: Cx, (customer, count): (String, u32)) -> Result<(), Fail> {
    cx.set_attribute("customer", customer.clone());
    let mails = (0..count).map(|mail| cx.step(SEND, mail).limit("mail"));
    cx.join_all(mails).await?;
    Ok(())
}

pub(crate) fn worker(client: &Client) -> Worker {
    Worker::new(client, "everyday")
        .limit("mail", LimitSpec::rate(10, SECOND))
        .workflow(PUBLISH, publish)
        .workflow(ROLL_OUT, roll_out)
        .workflow(UPDATE, update)
        .workflow(CHECK_ALL, check_all)
        .workflow(CONFIGURE, async |cx: Cx, text| {
            Ok(cx.step(READ_PORT, text).await?)
        })
        .workflow(CAMPAIGN, campaign)
        .step(RENDER, async |_, page| Ok(format!("<h1>{page}</h1>")))
        .step(UPLOAD, upload)
        .step(CHECK, async |_, host: String| Ok(host != "b"))
        .step(READ_PORT, read_port)
        .step(SEND, async |_, _| Ok(()))
}

fn words(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

async fn try_parallel_work(client: &Client) -> anyhow::Result<()> {
    let published = client.start(PUBLISH, "site-1", words("home contact"));
    assert_eq!(published.result().await?, ["13 bytes", "16 bytes"]);
    let updated = client.start(ROLL_OUT, "release-1", words("a b c"));
    assert_eq!(updated.result().await?, ["a", "c"]);
    let checked = client.start(CHECK_ALL, "check-1", words("a b c d"));
    assert_eq!(checked.result().await?, [true, false, true, true]);
    Ok(())
}

async fn try_all() -> anyhow::Result<()> {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster.spawn(worker(&client)).await;
    try_parallel_work(&client).await?;
    cluster.check_keys().await;

    let port = client.start(CONFIGURE, "configure-1", "http".to_owned());
    let error = port.result().await.err().context("it has a port")?;
    let causes = "[BAD_SETTINGS]: read-port: cannot read the port: invalid digit";
    assert!(error.to_string().contains(causes), "{error}");

    let (large, small) = (("acme".to_owned(), 100), ("ada".to_owned(), 2));
    client
        .start(CAMPAIGN, "campaign-1", large)
        .tenant("acme")
        .await?;
    cluster.advance(SECOND).await;
    let begin = cluster.now();
    let small = client.start(CAMPAIGN, "campaign-2", small).tenant("ada");
    small.result().await?;
    assert!(
        cluster.now() <= begin + SECOND,
        "it has not waited for acme"
    );

    let mut found = client.runs().attribute("customer", "ada");
    let runs = found.page().await?.unwrap_or_default();
    assert!(runs.iter().map(|run| &run.id).eq(["campaign-2"]));
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt()
        .with_span_events(FmtSpan::CLOSE)
        .init();
    try_all().await
}

#[cfg(test)]
mod tests {
    use holdfast::testing::crash_everywhere;

    use super::*;

    #[tokio::test]
    async fn each_workflow_has_the_result_that_its_guide_describes() {
        try_all().await.unwrap();
    }

    #[tokio::test]
    async fn parallel_work_has_the_same_results_whenever_the_worker_dies() {
        crash_everywhere(async |cluster| {
            let client = cluster.client();
            cluster.spawn(worker(&client)).await;
            try_parallel_work(&client).await.unwrap();
        })
        .await;
    }
}
