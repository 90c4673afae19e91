//! Tests without a server: while a test waits for a result, the clock jumps from timer to timer.
use std::time::Duration;

use holdfast::{Cx, Fail, Workflow, testing::TestCluster};

use crate::{GREET, HELLO, worker};

const REMIND: Workflow<String, String> = Workflow::new("remind");

async fn remind(cx: Cx, name: String) -> Result<String, Fail> {
    cx.sleep(Duration::from_secs(3 * 86_400)).await?;
    Ok(cx.step(GREET, name).await?)
}

#[tokio::test]
async fn hello_greets_by_name() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster.spawn(worker(&client)).await;
    let run = client.start(HELLO, "hello-1", "ada".to_owned());
    assert_eq!(run.result().await.unwrap(), "hello, ada, a second later");
}

#[tokio::test]
async fn three_days_pass_in_milliseconds() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster
        .spawn(worker(&client).workflow(REMIND, remind))
        .await;
    let run = client.start(REMIND, "remind-1", "ada".to_owned());
    assert_eq!(run.result().await.unwrap(), "hello, ada");
}
