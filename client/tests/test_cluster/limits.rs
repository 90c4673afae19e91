//! Undos keep to the limits of their steps, and a limit that nothing declares is reported.

use holdfast::{LimitSpec, Undo};

use super::*;

const BOOK: Workflow<Vec<String>, ()> = Workflow::new("book");
const RESERVE: Step<(), ()> = Step::new("reserve");
const RELEASE: Step<Undo<(), ()>, ()> = Step::new("release");
const SECOND: Duration = Duration::from_secs(1);

/// Reserves once under each of these limits, and then fails.
async fn book(cx: Cx, limits: Vec<String>) -> Result<(), Fail> {
    for limit in limits {
        cx.step(RESERVE, ()).limit(limit).undo(RELEASE).await?;
    }
    Err(Fail::new("SOLD_OUT", ""))
}

fn agency(client: &Client) -> Worker {
    Worker::new(client, "agency")
        .limit("erp", LimitSpec::rate(1, SECOND))
        .limit("hotel:*", LimitSpec::rate(1, SECOND))
        .workflow(BOOK, book)
        .step(RESERVE, async |_, ()| Ok(()))
        .step(RELEASE, async |_, _| Ok(()))
}

#[tokio::test]
async fn an_undo_keeps_to_the_rate_of_its_step() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster.spawn(agency(&client)).await;
    let begin = cluster.now();
    let run = client.start(BOOK, "trip", vec!["erp".to_owned(); 3]);
    run.result().await.unwrap_err();
    assert_eq!(cluster.now(), begin + 5 * SECOND); // the first of the six calls starts at once
}

#[tokio::test]
async fn a_limit_that_nothing_declares_gets_one_warning() {
    logs::capture();
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster.spawn(agency(&client)).await;
    let other = Worker::new(&client, "bus").limit("bus", LimitSpec::rate(1, SECOND));
    cluster
        .spawn(other.step(RESERVE, async |_, ()| Ok(())))
        .await;
    let limits = [
        "bus", "hotel:a", "model.a", "ERP", "ERP", "car:a", "car:b", "erp",
    ];
    let run = client.start(BOOK, "trip", limits.map(str::to_owned).to_vec());
    run.result().await.unwrap_err();
    let mut lines = logs::lines_of("");
    lines.retain(|line| line.contains("step reserve names limit"));
    let expected = [
        "step reserve names limit ERP, which nothing declares, so it admits every step; did you mean erp?",
        "step reserve names limit car:a, which nothing declares, so it admits every step; add it to the limits of this worker",
    ];
    assert_eq!(lines, expected);
}
