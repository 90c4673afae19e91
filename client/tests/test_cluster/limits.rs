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
async fn a_run_that_goes_back_to_a_mark_waits_for_the_limit_of_its_undo() {
    const REBOOK: Workflow<(), ()> = Workflow::new("rebook");
    let rebook = async |cx: Cx, ()| {
        let mark = cx.mark();
        cx.step(RESERVE, ()).limit("erp").undo(RELEASE).await?;
        Ok(cx.undo_to(mark).await?)
    };
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster
        .spawn(agency(&client).workflow(REBOOK, rebook))
        .await;
    let begin = cluster.now();
    client.start(REBOOK, "trip", ()).result().await.unwrap();
    assert_eq!(cluster.now(), begin + SECOND);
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
    lines.sort(); // The worker looks each name up in a task of its own.
    let expected = [
        "step reserve names limit ERP, which nothing declares, so it admits every step; did you mean erp?",
        "step reserve names limit car:a, which nothing declares, so it admits every step; add it to the limits of this worker",
    ];
    assert_eq!(lines, expected);
}

#[tokio::test]
async fn a_step_that_throttles_a_limit_which_its_call_does_not_name_gets_a_warning() {
    const CALL: Workflow<(), ()> = Workflow::new("call");
    const ASK: Step<String, ()> = Step::new("ask");
    let ask = async |cx: holdfast::StepCx, limit: String| match cx.attempt() {
        1 => Err(holdfast::StepError::throttled(limit, SECOND)),
        _ => Ok(()),
    };
    let call = async |cx: Cx, ()| {
        for (local, remote, item) in [("api", "api", "api"), ("one", "two", "three")] {
            cx.step(ASK, local.to_owned()).limit("api").await?;
            let remote = cx.step(ASK, remote.to_owned()).queue("callers");
            remote.limit("api").await?;
            cx.map(ASK, [item.to_owned()]).limit("api").await?;
        }
        Ok(())
    };
    logs::capture();
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "callers").workflow(CALL, call);
    cluster.spawn(worker.step(ASK, ask)).await;
    client.start(CALL, "call", ()).result().await.unwrap();
    let lines = logs::lines_of("");
    let warned = lines.iter().filter_map(|line| {
        line.split_once("step ask throttles limit ")?
            .1
            .split(',')
            .next()
    });
    assert_eq!(warned.collect::<Vec<_>>(), ["one", "two", "three"]);
}
