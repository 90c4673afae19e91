//! The journal of a restarted run says how the run had failed.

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
