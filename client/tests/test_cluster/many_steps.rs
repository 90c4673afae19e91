//! Functions that request more steps or timers at once than a run can have open.

use std::sync::atomic::{AtomicU32, Ordering};

use holdfast::{Either, Retry, Status, StepError};

use super::*;

const MANY: u32 = 1_200;
const MAILING: Workflow<(), u32> = Workflow::new("mailing");
const MAIL: Step<u32, u32> = Step::new("mail");
/// Fails until its run ends.
const DOWN: Step<u32, u32> = Step::new("down");

/// The highest input with which a step has begun, and the number of mails.
#[derive(Default)]
struct Begun {
    highest: AtomicU32,
    mails: AtomicU32,
}

async fn cluster_with<F>(function: fn(Cx, ()) -> F) -> (TestCluster, Client, Arc<Begun>)
where
    F: Future<Output = Result<u32, Fail>> + 'static,
{
    let (cluster, begun) = (TestCluster::new(), Arc::<Begun>::default());
    let client = cluster.client();
    let worker = Worker::new(&client, "mails")
        .app(Arc::clone(&begun))
        .workflow(MAILING, function)
        .step(MAIL, async |cx: StepCx, reader: u32| {
            cx.app::<Arc<Begun>>().mails.fetch_add(1, Ordering::SeqCst);
            Ok(reader)
        })
        .step(DOWN, async |cx: StepCx, reader: u32| {
            let highest = &cx.app::<Arc<Begun>>().highest;
            highest.fetch_max(reader, Ordering::SeqCst);
            Err::<u32, _>(StepError::retryable("the server is down"))
        });
    cluster.spawn(worker).await;
    (cluster, client, begun)
}

fn hanging_steps(cx: &Cx) -> impl Future<Output = Result<Vec<u32>, holdfast::StepFailed>> {
    let retry = Retry::fixed(DAY / 2);
    cx.join_all((0..MANY).map(move |reader| cx.step(DOWN, reader).retry(retry.clone())))
}

#[tokio::test]
async fn any_number_of_steps_can_be_joined() {
    let (_cluster, client, begun) = cluster_with(|cx, ()| async move {
        let sent = cx.join_all((0..MANY).map(|reader| cx.step(MAIL, reader)));
        assert_eq!(sent.await?, (0..MANY).collect::<Vec<_>>());
        Ok(0)
    })
    .await;
    client.start(MAILING, "m", ()).result().await.unwrap();
    assert_eq!(begun.mails.load(Ordering::SeqCst), MANY);
}

#[tokio::test]
async fn any_number_of_timers_can_be_joined() {
    let (_cluster, client, _) = cluster_with(|cx, ()| async move {
        let slept = cx.join_all((0..MANY).map(|_| cx.sleep(DAY))).await?;
        Ok(u32::try_from(slept.len()).unwrap())
    })
    .await;
    assert_eq!(client.start(MAILING, "m", ()).result().await.unwrap(), MANY);
}

#[tokio::test]
async fn a_timeout_does_not_wait_for_room_and_held_losers_never_start_also_not_in_a_replay() {
    let (cluster, client, begun) = cluster_with(|cx, ()| async move {
        let timeout = cx.sleep(Duration::from_secs(60));
        let first = cx.race(hanging_steps(&cx), timeout).await;
        assert!(matches!(first, Either::Right(_)));
        let mailed = cx.step(MAIL, 7).await?;
        cx.sleep(DAY).await?;
        Ok(mailed)
    })
    .await;
    cluster.crash_worker_after(MAIL);
    assert_eq!(client.start(MAILING, "m", ()).result().await.unwrap(), 7);
    assert_eq!(begun.highest.load(Ordering::SeqCst), 999);
}

#[tokio::test]
async fn more_waits_than_a_run_can_have_quarantine_it_with_the_reason() {
    let (cluster, client, _) = cluster_with(|cx, ()| async move {
        cx.join_all((0..MANY).map(|_| cx.wait(APPROVAL))).await?;
        Ok(0)
    })
    .await;
    let run = client.start(MAILING, "m", ()).await.unwrap();
    cluster.advance(Duration::from_secs(10)).await;
    let described = run.describe().await.unwrap();
    assert_eq!(run.status().await.unwrap(), Status::Quarantined);
    assert!(
        described.reason.contains("open waits for signals"),
        "{described:?}"
    );
}
