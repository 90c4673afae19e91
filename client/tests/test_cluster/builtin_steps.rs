//! Signals from one run to another, and undos that belong to no step.

use holdfast::{RunError, Undo, testing::crash_everywhere};

use super::*;

const COLLECT: Workflow<(), Vec<u64>> = Workflow::new("collect");
const PAYMENT: Workflow<String, ()> = Workflow::new("payment");
const PAID: Signal<u64> = Signal::new("paid");
const DELIVERY: Workflow<String, ()> = Workflow::new("delivery");
const APOLOGIZE: Step<Undo<String, ()>, ()> = Step::new("apologize");

type Apologies = Arc<Mutex<Vec<String>>>;

/// Waits for one payment, and a day for a second one.
async fn collect(cx: Cx, (): ()) -> Result<Vec<u64>, Fail> {
    let first = cx.wait(PAID).await?;
    let second = cx.wait(PAID).timeout(DAY).await?;
    Ok([first].into_iter().chain(second).collect())
}

async fn payment(cx: Cx, collector: String) -> Result<(), Fail> {
    Ok(cx.signal(&collector, PAID, 500).await?)
}

async fn delivery(cx: Cx, customer: String) -> Result<(), Fail> {
    cx.add_undo(APOLOGIZE, customer).await?;
    Ok(cx.sleep(DAY).await?)
}

async fn apologize(cx: StepCx, undo: Undo<String, ()>) -> StepResult<()> {
    cx.app::<Apologies>().lock().push(undo.input);
    Ok(())
}

fn shop(client: &Client) -> Worker {
    Worker::new(client, "shop")
        .workflow(COLLECT, collect)
        .workflow(PAYMENT, payment)
        .workflow(DELIVERY, delivery)
        .step(APOLOGIZE, apologize)
}

#[tokio::test]
async fn a_signal_to_another_run_arrives_once_wherever_the_worker_dies() {
    crash_everywhere(async |cluster| {
        let client = cluster.client();
        cluster.spawn(shop(&client)).await;
        let collector = client.start(COLLECT, "collector", ()).await.unwrap();
        let payer = client.start(PAYMENT, "payer", "collector".to_owned());
        payer.result().await.unwrap();
        assert_eq!(collector.result().await.unwrap(), [500]);
    })
    .await;
}

#[tokio::test]
async fn a_signal_to_a_run_that_is_unknown_or_has_ended_fails_with_a_code() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster.spawn(shop(&client)).await;
    for (run, other, code) in [
        ("first", "nobody", "NOT_FOUND"),
        ("second", "first", "RUN_ENDED"),
    ] {
        let result = client.start(PAYMENT, run, other.to_owned()).result().await;
        let has_code = matches!(&result, Err(RunError::Failed(fail)) if fail.code == code);
        assert!(has_code, "{result:?}");
    }
}

#[tokio::test]
async fn an_undo_without_a_step_runs_only_if_its_run_does_not_complete() {
    let (cluster, apologies) = (TestCluster::new(), Apologies::default());
    let client = cluster.client();
    cluster
        .spawn(shop(&client).app(Arc::clone(&apologies)))
        .await;
    let delivered = client.start(DELIVERY, "delivered", "ada".to_owned());
    delivered.result().await.unwrap();
    let cancelled = client.start(DELIVERY, "cancelled", "zoe".to_owned());
    let cancelled = cancelled.await.unwrap();
    cluster.advance(Duration::ZERO).await;
    cancelled.cancel("sold out").await.unwrap();
    assert!(matches!(cancelled.result().await, Err(RunError::Cancelled)));
    assert_eq!(*apologies.lock(), ["zoe"]);
}
