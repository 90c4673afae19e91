//! Further attempts: their delays, steps that poll, closures with an input, and child runs that are retried.

use holdfast::{GiveUp, Retry, RunError, StepError, testing::crash_everywhere};

use super::*;

const HOUR: Duration = Duration::from_secs(3_600);
const JOB: Workflow<u32, u32> = Workflow::new("job");
const PART: Workflow<u32, u32> = Workflow::new("part");

/// Returns the output or the code of the failure of the run `job-1`, and how many hours it took.
async fn execute<Fut>(
    cluster: &TestCluster,
    job: fn(Cx, u32) -> Fut,
    input: u32,
) -> (Result<u32, String>, u64)
where
    Fut: Future<Output = Result<u32, Fail>> + 'static,
{
    let (client, started) = (cluster.client(), cluster.now());
    let worker = Worker::new(&client, "jobs").workflow(JOB, job);
    cluster.spawn(worker.workflow(PART, part)).await;
    let result = client.start(JOB, "job-1", input).result().await;
    let result = result.map_err(|error| match error {
        RunError::Failed(fail) => fail.code,
        other => panic!("{other}"),
    });
    (
        result,
        cluster.now().duration_since(started).unwrap().as_secs() / 3_600,
    )
}

/// Fails at its first attempt, and sleeps for a day at its second one.
async fn part(cx: Cx, number: u32) -> Result<u32, Fail> {
    match cx.run_id().rsplit_once("+try") {
        None => return Err(Fail::new("BUSY", "come back later")),
        Some((_, "2")) => cx.sleep(DAY).await?,
        Some(_) => {}
    }
    Ok(number)
}

#[tokio::test]
async fn delays_grow_by_their_factor_and_are_exact_without_jitter() {
    let job = |cx: Cx, _| async move {
        let policy = Retry::exponential(10 * HOUR)
            .factor(3.0)
            .cap(9 * DAY)
            .without_jitter();
        let step = cx.run("try", async |cx| match cx.attempt() {
            1..=3 => Err(StepError::retryable("busy")),
            attempt => Ok(attempt),
        });
        Ok(step.retry(policy.max_attempts(4)).await?)
    };
    assert_eq!(
        execute(&TestCluster::new(), job, 0).await,
        (Ok(4), 10 + 30 + 90)
    );
}

#[tokio::test]
async fn a_step_polls_beyond_its_retry_policy_and_its_journal_does_not_grow() {
    let job = |cx: Cx, polls| async move {
        let step = cx.run_with("poll", polls, async |cx, polls| match cx.attempt() {
            attempt if attempt > polls => Ok(attempt),
            // Failures count only as long as they follow each other.
            attempt if attempt % 10 == 0 => Err(StepError::retryable("503")),
            _ => Err(StepError::not_yet(HOUR)),
        });
        Ok(step
            .retry(Retry::default().max_attempts(2).then(GiveUp::Fail))
            .await?)
    };
    let cluster = TestCluster::new();
    assert_eq!(execute(&cluster, job, 100).await, (Ok(101), 90));
    let journal = cluster.journal("job-1");
    assert!(journal.contains("0 step poll 100 -> 101"), "{journal}");
    assert!(journal.lines().count() <= 3, "{journal}");
}

#[tokio::test]
async fn a_step_that_polls_is_not_shown_as_failing() {
    let job = async |cx: Cx, _: u32| {
        let step = cx.run("poll", async |_| Err::<u32, _>(StepError::not_yet(HOUR)));
        Ok(step.await?)
    };
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster
        .spawn(Worker::new(&client, "jobs").workflow(JOB, job))
        .await;
    let run = client.start(JOB, "job-1", 0).await.unwrap();
    cluster.advance(HOUR / 2).await;
    let step = run.describe().await.unwrap().open.remove(0);
    assert_eq!(
        (step.state.as_str(), step.last_error.as_str()),
        ("polling", "")
    );
}

async fn retried(cx: Cx, attempts: u32) -> Result<u32, Fail> {
    let policy = Retry::fixed(HOUR).without_jitter().max_attempts(attempts);
    let parts = [1, 2].map(|number| {
        cx.child(PART, number)
            .timeout(5 * HOUR)
            .retry(policy.clone())
    });
    Ok(cx.join_all(parts).await?.iter().sum())
}

#[tokio::test]
async fn children_are_retried_after_a_failure_and_a_timeout_whenever_a_worker_dies() {
    crash_everywhere(async |cluster| {
        assert_eq!(execute(&cluster, retried, 3).await, (Ok(3), 1 + 5 + 1));
        let journal = cluster.journal("job-1");
        assert!(
            journal.contains("child job-1~part+2+try3 2 -> 2"),
            "{journal}"
        );
    })
    .await;
}

#[tokio::test]
async fn the_parent_gets_the_failure_of_the_last_attempt_of_its_child() {
    let timed_out = Err("CHILD_TIMED_OUT".to_owned());
    assert_eq!(
        execute(&TestCluster::new(), retried, 2).await,
        (timed_out, 6)
    );
}

#[tokio::test]
async fn a_child_that_a_person_has_cancelled_is_not_retried() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "jobs").workflow(JOB, retried);
    cluster.spawn(worker.workflow(PART, part)).await;
    let run = client.start(JOB, "job-1", 3).await.unwrap();
    cluster.advance(2 * HOUR).await;
    let second = client.run(PART, "job-1~part+try2");
    second.cancel("not needed").await.unwrap();
    let Err(RunError::Failed(fail)) = run.result().await else {
        panic!("the run has not failed");
    };
    assert_eq!(fail.code, "CHILD_CANCELLED");
}
