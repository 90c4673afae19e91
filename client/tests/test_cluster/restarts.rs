//! Restarts of single runs and in batches, and what the journal says about earlier failures.

use futures::StreamExt;
use holdfast::{Ended, Run, StepError};

use super::*;

const SUBSCRIBE: Workflow<(), ()> = Workflow::new("subscribe");
const FIRST: Step<(), ()> = Step::new("first");
const SECOND: Step<(), ()> = Step::new("second");

async fn subscribe(cx: Cx, (): ()) -> Result<(), Fail> {
    cx.step(FIRST, ()).await?;
    Ok(cx.step(SECOND, ()).await?)
}

#[derive(Debug, Clone, Copy)]
enum Way {
    Beginning,
    Failure,
    FirstStep,
    Start,
}

async fn restart(client: &Client, way: Way) -> Result<Run<()>, holdfast::ClientError> {
    let run = client.run(SUBSCRIBE, "ada");
    let start = client.start(SUBSCRIBE, "ada", ());
    let (run, _) = match way {
        Way::Beginning => run.restart().await?,
        Way::Failure => run.restart_from_failure().await?,
        Way::FirstStep => run.restart_from("first").await?,
        Way::Start => start.if_ended(Ended::RetryFailed).send().await?,
    };
    Ok(run)
}

#[tokio::test]
async fn the_journal_has_the_first_and_the_last_failure_however_a_run_is_restarted() {
    use Way::{Beginning, Failure, FirstStep, Start};
    for ways in [
        [Beginning, Failure, Start],
        [Failure, Failure, Failure],
        [Start, FirstStep, Failure],
        [Failure, Beginning, FirstStep],
    ] {
        let cluster = TestCluster::new();
        let client = cluster.client();
        let worker = Worker::new(&client, "subscriptions")
            .workflow(SUBSCRIBE, subscribe)
            .step(FIRST, async |_, ()| Ok(()))
            .step(SECOND, async |_, ()| Ok(()));
        cluster.spawn(worker).await;
        for code in ["ONE", "TWO", "THREE"] {
            cluster.fail_times(SECOND, 1, StepError::terminal(code, "no"));
        }
        let mut run = client.start(SUBSCRIBE, "ada", ()).await.unwrap();
        for way in ways {
            run.result().await.unwrap_err();
            run = restart(&client, way).await.unwrap();
        }
        run.result().await.unwrap();
        let journal = cluster.journal("ada");
        for note in [
            "generation 1 had failed [ONE]: second: no\n",
            "generation 3 had failed [THREE]: second: no\n",
        ] {
            assert_eq!(journal.matches(note).count(), 1, "{ways:?}: {journal}");
        }
    }
}

#[tokio::test]
async fn a_batch_restarts_the_failed_runs_once_and_leaves_children_to_their_parents() {
    const FAMILY: Workflow<(), ()> = Workflow::new("family");
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "subscriptions")
        .workflow(FAMILY, async |cx: Cx, ()| {
            Ok(cx.child(SUBSCRIBE, ()).await?)
        })
        .workflow(SUBSCRIBE, subscribe)
        .step(FIRST, async |_, ()| Ok(()))
        .step(SECOND, async |_, ()| Ok(()));
    cluster.spawn(worker).await;
    let completed = client.start(SUBSCRIBE, "completed", ()).await.unwrap();
    completed.result().await.unwrap();
    cluster.fail_times(SECOND, 99, StepError::terminal("DECLINED", "no"));
    let ada = client.start(SUBSCRIBE, "ada", ()).await.unwrap();
    let family = client.start(FAMILY, "family", ()).await.unwrap();
    ada.result().await.unwrap_err();
    family.result().await.unwrap_err();

    let mut in_step = client.runs().step("second").code("DECLINED");
    assert_eq!(in_step.page().await.unwrap().unwrap().len(), 2);
    let batch = client.restart_batch("b1", holdfast::RestartFrom::Failure);
    for _ in 0..2 {
        let mut found = batch.find(client.runs(), 9).await.unwrap();
        found.sort();
        assert_eq!(found, ["ada", "family"]);
        let changed: Vec<_> = batch.change(found).collect().await;
        assert!(
            changed.iter().all(|(_, status)| status.is_ok()),
            "{changed:?}"
        );
        for id in ["ada", "family"] {
            let run = client.run_json(id);
            run.result().await.unwrap_err();
            let summary = run.describe().await.unwrap().summary.unwrap();
            assert_eq!(summary.generation, 2, "{id}");
        }
    }
    let completed = client.runs().status(holdfast::Status::Completed);
    assert_eq!(batch.find(completed, 9).await.unwrap(), ["completed"]);
}
