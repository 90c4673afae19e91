//! The rules that a worker has to follow, each with the runs that show whether it does.

use std::time::Duration;

use holdfast::{RunError, wire};
use holdfast_local::proxy::Link;

use super::testbed::{NAME, PATIENCE, Task, Testbed, completes, result, wait_until_lease_is_lost};

/// A step that has to be stopped. The worker has one slot, so it would get no other step meanwhile.
const TOO_LONG: Duration = Duration::from_secs(600);
const READY_TIMEOUT: Duration = Duration::from_secs(20);

/// The order is that of the results in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    Retry,
    Terminal,
    Throttle,
    Heartbeat,
    Stop,
    LostLease,
    StaleFence,
    LeaderKilled,
    RepeatedCalls,
    Drain,
}

/// Rules that are judged one after the other, with a cluster and a process of the worker for them alone.
pub struct Group {
    pub nodes: u16,
    pub rules: &'static [Rule],
}

impl Rule {
    /// The groups are judged at the same time, because most rules only wait. None of them should take much longer than
    /// the others.
    pub const GROUPS: &'static [Group] = &[
        Group {
            nodes: 3,
            rules: &[Self::LeaderKilled, Self::Drain], // The worker ends with the last one.
        },
        Group {
            nodes: 1,
            rules: &[Self::Heartbeat, Self::Stop],
        },
        Group {
            nodes: 1,
            rules: &[Self::Retry, Self::Terminal, Self::Throttle, Self::LostLease],
        },
        Group {
            nodes: 1,
            rules: &[Self::RepeatedCalls, Self::StaleFence],
        },
    ];

    pub fn text(self) -> &'static str {
        match self {
            Self::Retry => "retry: a failed attempt is reported as retryable",
            Self::Terminal => "terminal: the workflow gets the code of a final failure",
            Self::Throttle => "throttle: a throttled attempt does not count as a failure",
            Self::Heartbeat => "heartbeat: a step may take longer than its lease",
            Self::Stop => "stop: a step ends when its run is cancelled",
            Self::LostLease => "lost lease: a step ends when no node answers any more",
            Self::StaleFence => {
                "stale fence: after a report that comes too late, the worker goes on"
            }
            Self::LeaderKilled => "leader killed: a step continues with another leader",
            Self::RepeatedCalls => "repeated calls: a report is sent until it is answered",
            Self::Drain => "drain: the worker finishes its step and ends",
        }
    }

    /// Returns how the worker breaks the rule, if it does.
    pub async fn judge(self, testbed: &Testbed) -> Result<(), String> {
        match self {
            Self::Retry => {
                let tasks = vec![Task::new("retryable"), Task::new("done")];
                completes(&testbed.start_run("retry", tasks).await?, 2).await
            }
            Self::Terminal => fails_with_its_code(testbed).await,
            Self::Throttle => {
                let throttled = Task {
                    limit: NAME.to_owned(),
                    after_ms: 200,
                    ..Task::new("throttled")
                };
                // After three failures, the step would give up.
                let mut tasks = vec![throttled; 3];
                tasks.push(Task::new("done"));
                completes(&testbed.start_run("throttle", tasks).await?, 4).await
            }
            Self::Heartbeat => {
                let tasks = vec![Task::work(Duration::from_secs(7))];
                completes(&testbed.start_run("heartbeat", tasks).await?, 1).await
            }
            Self::Stop => stops_when_cancelled(testbed).await,
            Self::LostLease => loses_its_lease(testbed).await,
            Self::StaleFence => reports_too_late(testbed).await,
            Self::LeaderKilled => survives_the_leader(testbed).await,
            Self::RepeatedCalls => repeats_calls(testbed).await,
            Self::Drain => ends_when_drained(testbed).await,
        }
    }
}

async fn fails_with_its_code(testbed: &Testbed) -> Result<(), String> {
    let failure = Task {
        code: "NO_SUCH_FILE".to_owned(),
        ..Task::new("terminal")
    };
    let run = testbed.start_run("terminal", vec![failure]).await?;
    match result(&run).await {
        Err(RunError::Failed(fail)) if fail.code == "NO_SUCH_FILE" => Ok(()),
        Err(other) => Err(format!("the run {other}, without the code NO_SUCH_FILE")),
        Ok(attempt) => Err(format!("attempt {attempt} has completed the step")),
    }
}

async fn stops_when_cancelled(testbed: &Testbed) -> Result<(), String> {
    let run = testbed
        .start_step("stop", vec![Task::work(TOO_LONG)])
        .await?;
    let cancelled = run.cancel("the rule asks for it").await;
    cancelled.map_err(|error| format!("the run cannot be cancelled: {error}"))?;
    match result(&run).await {
        Err(RunError::Cancelled) => Ok(()),
        other => Err(format!(
            "{PATIENCE:?} later, the step has not ended: {other:?}"
        )),
    }
}

/// The worker loses the nodes until its lease has ended. Its second attempt needs the slot of the first.
async fn loses_its_lease(testbed: &Testbed) -> Result<(), String> {
    let tasks = vec![Task::work(TOO_LONG), Task::new("done")];
    let run = testbed.start_step("lost-lease", tasks).await?;
    testbed.set_link(Link::Down);
    wait_until_lease_is_lost(&run).await?;
    testbed.set_link(Link::Up);
    completes(&run, 2).await
}

/// The worker loses the nodes. Before it can report its step, the step has got its outcome in another way.
async fn reports_too_late(testbed: &Testbed) -> Result<(), String> {
    let tasks = vec![Task::work(Duration::from_secs(1))];
    let run = testbed.start_step("stale-fence", tasks).await?;
    testbed.set_link(Link::Down);
    wait_until_lease_is_lost(&run).await?;
    let completed = run.complete_step(NAME, &0).await;
    completed.map_err(|error| format!("the step cannot be completed by hand: {error}"))?;
    completes(&run, 0).await?;
    testbed.set_link(Link::Up);
    let next = testbed.start_run("after-stale-fence", vec![Task::new("done")]);
    completes(&next.await?, 1).await
}

async fn survives_the_leader(testbed: &Testbed) -> Result<(), String> {
    let tasks = vec![Task::work(Duration::from_secs(3))];
    let run = testbed.start_step("leader-killed", tasks).await?;
    let leader = testbed.nodes.wait_leader(PATIENCE).await;
    let leader = testbed
        .nodes
        .node(leader.map_err(|error| error.to_string())?);
    leader.kill9().map_err(|error| error.to_string())?;
    let judged = completes(&run, 1).await;
    leader.restart().map_err(|error| error.to_string())?;
    let ready = testbed.nodes.wait_ready(READY_TIMEOUT).await;
    ready.map_err(|error| error.to_string())?;
    judged
}

/// First the report gets lost, and then the answer to another one.
async fn repeats_calls(testbed: &Testbed) -> Result<(), String> {
    let short = || vec![Task::work(Duration::from_secs(1))];
    let run = testbed.start_step("lost-report", short()).await?;
    testbed.set_link(Link::Down);
    tokio::time::sleep(Duration::from_millis(1_200)).await;
    testbed.set_link(Link::Up);
    completes(&run, 1).await?;

    let run = testbed.start_step("lost-answer", short()).await?;
    testbed.set_link(Link::WithoutAnswers);
    completes(&run, 1).await?;
    testbed.set_link(Link::Up);
    let next = testbed.start_run("after-lost-answer", vec![Task::new("done")]);
    completes(&next.await?, 1).await
}

async fn ends_when_drained(testbed: &Testbed) -> Result<(), String> {
    let tasks = vec![Task::work(Duration::from_secs(2))];
    let run = testbed.start_step("drain", tasks).await?;
    for worker in testbed.connected().await {
        let request = wire::DrainWorkerRequest {
            worker: worker.process,
            ..wire::DrainWorkerRequest::default()
        };
        let drained = testbed.client.drain_worker(request).await;
        drained.map_err(|error| format!("the worker cannot be drained: {error}"))?;
    }
    completes(&run, 1).await?;
    let ended = testbed.worker.wait_exit(PATIENCE).await;
    ended.map_err(|error| error.to_string())?;
    Ok(())
}
