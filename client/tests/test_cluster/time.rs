//! The clock of a test cluster jumps while a test waits, and stands still otherwise.

use std::time::SystemTime;

use holdfast::Status;

use super::*;

const NAP: Workflow<u32, u64> = Workflow::new("nap");

/// Sleeps for some days, and returns the seconds that have passed.
async fn nap(cx: Cx, days: u32) -> Result<u64, Fail> {
    let before = cx.now();
    cx.sleep(days * DAY).await?;
    let slept = cx.now().duration_since(before);
    Ok(slept.unwrap_or_default().as_secs())
}

#[tokio::test]
async fn three_days_pass_while_a_test_waits_for_a_result() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster
        .spawn(Worker::new(&client, "naps").workflow(NAP, nap))
        .await;
    let begin = cluster.now();
    let slept = client.start(NAP, "nap-1", 3).result().await.unwrap();
    assert_eq!(slept, 3 * 86_400);
    assert_eq!(cluster.now(), begin + 3 * DAY);
}

const NAPS: Workflow<u32, u64> = Workflow::new("naps");

/// Sleeps for several days at the same time, and returns the seconds that have passed.
async fn naps(cx: Cx, count: u32) -> Result<u64, Fail> {
    let before = cx.now();
    cx.join_all((0..count).map(|_| cx.sleep(DAY))).await?;
    let slept = cx.now().duration_since(before);
    Ok(slept.unwrap_or_default().as_secs())
}

#[tokio::test]
async fn hundreds_of_timers_begin_at_the_same_time() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "naps").workflow(NAPS, naps);
    cluster.spawn(worker).await;
    let slept = client.start(NAPS, "naps-1", 300).result().await;
    assert_eq!(slept.unwrap(), 86_400);
}

#[tokio::test]
async fn every_test_cluster_begins_at_the_same_time() {
    let begin = SystemTime::UNIX_EPOCH + Duration::from_secs(1_767_225_600);
    assert_eq!(TestCluster::new().now(), begin);
}

#[tokio::test]
async fn a_signal_counts_only_if_it_arrives_before_the_timeout() {
    let (cluster, client) = order_cluster().await;
    let late = client.start(ORDER, "late", "ada".to_owned()).await.unwrap();
    cluster.advance(DAY).await;
    let early = client.start(ORDER, "early", "bob".to_owned());
    let early = early.await.unwrap();
    cluster.advance(DAY).await;
    early.signal(APPROVAL, true).await.unwrap();
    let late = late.result().await.unwrap();
    assert_eq!(late, "paid by ada in attempt 1, forgotten");
    let early = early.result().await.unwrap();
    assert_eq!(early, "paid by bob in attempt 1, shipped");
}

const WAKE: Workflow<u32, ()> = Workflow::new("wake");
const LOG: Step<u32, ()> = Step::new("log");

async fn wake(cx: Cx, days: u32) -> Result<(), Fail> {
    cx.sleep(days * DAY).await?;
    cx.step(LOG, days).await?;
    Ok(())
}

#[tokio::test]
async fn all_timers_on_the_way_fire_in_their_order() {
    type Woken = Arc<Mutex<Vec<u32>>>;
    let woken = Woken::default();
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "alarms")
        .app(Arc::clone(&woken))
        .workflow(WAKE, wake)
        .step(LOG, async |cx: StepCx, days: u32| {
            cx.app::<Woken>().lock().push(days);
            Ok(())
        });
    cluster.spawn(worker).await;
    for days in [3, 1, 4, 2] {
        let id = format!("wake-{days}");
        client.start(WAKE, id, days).await.unwrap();
    }
    cluster.advance(3 * DAY).await;
    assert_eq!(*woken.lock(), [1, 2, 3]);
}

const STUCK: Workflow<(), bool> = Workflow::new("stuck");

async fn stuck(cx: Cx, (): ()) -> Result<bool, Fail> {
    Ok(cx.wait(APPROVAL).await?)
}

#[tokio::test]
async fn a_wait_that_cannot_end_fails_with_its_reason() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "stuck").workflow(STUCK, stuck);
    cluster.spawn(worker).await;
    let error = client.start(STUCK, "stuck-1", ()).result().await;
    let error = error.unwrap_err().to_string();
    let reason = "in the test cluster: run stuck-1: waiting for approval";
    assert!(error.contains(reason), "{error}");
}

const VISIT: Workflow<bool, u64> = Workflow::new("visit");
const AWAIT_NAP: Step<(), u64> = Step::new("await-nap");

/// Its step, which is registered or a closure, waits for a run that sleeps for two days.
async fn visit_cluster() -> (TestCluster, Client) {
    async fn await_nap(cx: StepCx, (): ()) -> StepResult<u64> {
        Ok(cx.app::<Client>().start(NAP, "nap-1", 2).result().await?)
    }
    let visit = async |cx: Cx, is_closure: bool| {
        Ok(if is_closure {
            cx.run("await-nap", |cx| await_nap(cx, ())).await?
        } else {
            cx.step(AWAIT_NAP, ()).await?
        })
    };
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "naps")
        .app(client.clone())
        .workflow(NAP, nap)
        .workflow(VISIT, visit)
        .step(AWAIT_NAP, await_nap);
    cluster.spawn(worker).await;
    (cluster, client)
}

#[tokio::test]
async fn time_passes_while_a_step_waits_for_the_result_of_another_run() {
    for is_closure in [false, true] {
        let (cluster, client) = visit_cluster().await;
        let begin = cluster.now();
        let slept = client.start(VISIT, "visit-1", is_closure).result().await;
        assert_eq!(slept.unwrap(), 2 * 86_400);
        assert_eq!(cluster.now(), begin + 2 * DAY);
    }
}

#[tokio::test]
async fn a_step_that_waits_for_another_run_does_not_move_the_clock_itself() {
    let (cluster, client) = visit_cluster().await;
    let begin = cluster.now();
    let visit = client.start(VISIT, "visit-1", false).await.unwrap();
    cluster.advance(DAY).await;
    assert_eq!(cluster.now(), begin + DAY);
    assert_eq!(visit.status().await.unwrap(), Status::Running);
    cluster.advance(DAY).await;
    assert_eq!(visit.status().await.unwrap(), Status::Completed);
}

const FORGOTTEN: Workflow<(), ()> = Workflow::new("forgotten");

async fn forgotten(cx: Cx, (): ()) -> Result<(), Fail> {
    let losers = cx.race(cx.sleep(Duration::MAX), cx.sleep(30 * DAY));
    _ = cx.race(losers, cx.sleep(DAY)).await;
    Ok(cx.sleep(Duration::MAX).await?)
}

#[tokio::test]
async fn the_clock_jumps_neither_to_a_timer_that_has_lost_its_race_nor_to_an_infinite_one() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster
        .spawn(Worker::new(&client, "naps").workflow(FORGOTTEN, forgotten))
        .await;
    let begin = cluster.now();
    let run = client.start(FORGOTTEN, "nap-1", ()).await.unwrap();
    cluster.advance(DAY).await;
    run.result_within(Duration::from_millis(300))
        .await
        .unwrap_err();
    assert_eq!(cluster.now(), begin + DAY);
}
