//! `bench backlog`: how a backlog spreads over workers with a capacity, and what its size costs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use holdfast::{Client, ClientError, Cx, Fail, Step, Worker, Workflow, wire};
use serde_json::{Value, json};
use tokio::{sync::oneshot, task::JoinHandle, time::sleep};

use super::local::{Local, leader};
use super::sleepers::for_each;
use crate::output::{self, Failure};

const WORKERS: u32 = 4;
/// The capacity of a worker with slow steps, and of one whose steps do nothing.
const CAPACITY: u32 = 8;
const DRAINING_CAPACITY: u32 = 64;
const PARALLEL_STEPS: u32 = 320;
const STALLED_AFTER: Duration = Duration::from_secs(60);

/// Returns how many steps have begun before it, as does the workflow `ONE_STEP`.
const WORK: Step<u32, u32> = Step::new("bench-work");
const ONE_STEP: Workflow<(), u32> = Workflow::new("bench-backlog");
const PARALLEL: Workflow<u32, ()> = Workflow::new("bench-movable");

#[derive(clap::Args)]
pub struct Backlog {
    /// Runs with one slow step that wait for four workers
    #[arg(long, default_value_t = 600)]
    slow_runs: u32,
    /// Duration of a slow step in milliseconds
    #[arg(long, default_value_t = 600)]
    step_ms: u64,
    /// Runs in the large backlog
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(100..))]
    runs: u32,
    /// Tenants to which these runs belong
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    tenants: u64,
}

/// What one part has measured.
struct Figures {
    text: String,
    json: Value,
}

impl Backlog {
    pub async fn measure(
        &self,
        local: &Local,
        client: &Client,
        duration: Duration,
        as_json: bool,
    ) -> Result<(), Failure> {
        let print = |figures: Figures| {
            output::print(if as_json {
                figures.json.to_string()
            } else {
                figures.text
            });
        };
        register(client).await?;
        let mut workers = Workers::new(client, self.step_time());
        print(self.spread(client, &mut workers).await?);
        print(self.move_steps(client).await?);
        workers.stop().await?;

        print(self.fill(local, client).await?);
        if self.tenants == 1 {
            print(self.overtake(client).await?);
        }
        let mut workers = Workers::new(client, Duration::ZERO);
        workers.add(WORKERS, DRAINING_CAPACITY);
        print(self.drain(&workers, duration).await?);
        if local.cluster.endpoints().len() > 2 {
            print(fail_over(local, client).await?);
        }
        workers.stop().await
    }

    fn step_time(&self) -> Duration {
        Duration::from_millis(self.step_ms)
    }

    /// One worker begins with a backlog. Then the others join, and an urgent run starts.
    async fn spread(&self, client: &Client, workers: &mut Workers) -> Result<Figures, Failure> {
        let start = async |number| {
            client.start(ONE_STEP, format!("slow-{number}"), ()).await?;
            Ok(())
        };
        for_each("slow runs", self.slow_runs, start).await?;
        let began = Instant::now();
        workers.add(1, CAPACITY);
        sleep(self.step_time()).await;
        let joined = Instant::now();
        workers.add(WORKERS - 1, CAPACITY);
        sleep(self.step_time() / 2).await;
        let urgent_began = Instant::now();
        client
            .start(ONE_STEP, "urgent", ())
            .priority(10)
            .result()
            .await
            .map_err(Failure::error)?;
        let urgent_s = urgent_began.elapsed().as_secs_f64();
        let runs = self.slow_runs + 1;
        workers.wait_for_steps(runs).await?;

        let share = self.share_of_ideal(runs, began.elapsed() + joined.elapsed() * (WORKERS - 1));
        let (secs, steps) = (began.elapsed().as_secs_f64(), workers.ended_steps());
        Ok(Figures {
            text: format!(
                "spread {runs}    {secs:.1} s  {share:.0} % of the ideal rate  steps of each worker {steps:?}  urgent run {urgent_s:.2} s"
            ),
            json: json!({ "bench": "spread", "secs": secs, "percent_of_ideal": share, "steps": steps, "urgent_s": urgent_s }),
        })
    }

    async fn move_steps(&self, client: &Client) -> Result<Figures, Failure> {
        let began = Instant::now();
        client
            .start(PARALLEL, "parallel", PARALLEL_STEPS)
            .result()
            .await
            .map_err(Failure::error)?;
        let secs = began.elapsed().as_secs_f64();
        let share = self.share_of_ideal(PARALLEL_STEPS, began.elapsed() * WORKERS);
        Ok(Figures {
            text: format!(
                "movable {PARALLEL_STEPS}    {secs:.1} s  {share:.0} % of the ideal rate"
            ),
            json: json!({ "bench": "movable", "secs": secs, "percent_of_ideal": share }),
        })
    }

    /// The share of the places that slow steps have used, in percent. `worker_time` is the sum over all workers.
    fn share_of_ideal(&self, steps: u32, worker_time: Duration) -> f64 {
        100.0 * (self.step_time() * steps).div_duration_f64(worker_time * CAPACITY)
    }

    async fn fill(&self, local: &Local, client: &Client) -> Result<Figures, Failure> {
        let start = async |number| {
            let start = client.start(ONE_STEP, format!("waiting-{number:09}"), ());
            start
                .tenant(format!("large-{}", number % self.tenants))
                .await?;
            Ok(())
        };
        for_each("waiting runs", self.runs, start).await?;
        let rss_mib: Vec<u64> = local.sizes().iter().map(|size| size.rss_mib).collect();
        Ok(Figures {
            text: format!("backlog {}    RSS of each node {rss_mib:?} MiB", self.runs),
            json: json!({ "bench": "backlog", "runs": self.runs, "tenants": self.tenants, "rss_mib": rss_mib }),
        })
    }

    /// Counts the steps of the backlog that begin between the start of another tenant's run and its step.
    async fn overtake(&self, client: &Client) -> Result<Figures, Failure> {
        let mut workers = Workers::new(client, self.step_time());
        workers.add(1, 1);
        workers.wait_for_steps(1).await?;
        sleep(self.step_time() / 2).await;
        let run = client.start(ONE_STEP, "small", ()).tenant("small").await?;
        let begun_before = workers.begun.load(Ordering::Relaxed);
        let ahead = run
            .result()
            .await
            .map_err(Failure::error)?
            .saturating_sub(begun_before);
        workers.stop().await?;
        Ok(Figures {
            text: format!("small tenant    {ahead} steps of the backlog have begun before its own"),
            json: json!({ "bench": "small tenant", "steps_ahead": ahead }),
        })
    }

    /// Leaves half of the backlog for the failover.
    async fn drain(&self, workers: &Workers, duration: Duration) -> Result<Figures, Failure> {
        let began = Instant::now();
        tokio::select! {
            drained = workers.wait_for_steps(self.runs / 2) => drained?,
            () = sleep(duration) => {}
        }
        let steps: u32 = workers.ended_steps().iter().sum();
        let rate = f64::from(steps) / began.elapsed().as_secs_f64();
        Ok(Figures {
            text: format!("draining    {rate:.0} runs/s"),
            json: json!({ "bench": "draining", "runs_per_s": rate }),
        })
    }
}

/// Measures the time from the death of the leader until a new, urgent run has completed.
async fn fail_over(local: &Local, client: &Client) -> Result<Figures, Failure> {
    let node = u16::try_from(leader(client).await?).map_err(Failure::error)?;
    let killed = Instant::now();
    local.cluster.node(node).kill9().map_err(Failure::error)?;
    client
        .start(ONE_STEP, "after-failover", ())
        .priority(10)
        .result()
        .await
        .map_err(Failure::error)?;
    let ms = killed.elapsed().as_secs_f64() * 1e3;
    Ok(Figures {
        text: format!("failover    {ms:.0} ms to the result of an urgent run"),
        json: json!({ "bench": "failover", "urgent_ms": ms }),
    })
}

/// Runs can start without a worker only if one has registered their workflow before.
async fn register(client: &Client) -> Result<(), Failure> {
    let mut workers = Workers::new(client, Duration::ZERO);
    workers.add(1, 1);
    wait_for_worker(client).await?;
    workers.stop().await
}

/// Waits until the only worker has a session in each partition.
pub(super) async fn wait_for_worker(client: &Client) -> Result<(), Failure> {
    let began = Instant::now();
    while began.elapsed() < STALLED_AFTER {
        let partitions = client.topology().await?.partitions as usize;
        let sessions = client
            .list_workers(wire::ListWorkersRequest::default())
            .await?;
        if sessions.workers.len() >= partitions {
            return Ok(());
        }
        sleep(Duration::from_millis(20)).await;
    }
    Err(Failure::error("the worker did not connect within a minute"))
}

async fn parallel(cx: Cx, steps: u32) -> Result<(), Fail> {
    let steps = (0..steps).map(|number| cx.step(WORK, number).movable());
    cx.join_all(steps).await?;
    Ok(())
}

/// Workers in this process, so that the order of their steps is known.
struct Workers {
    client: Client,
    step_time: Duration,
    begun: Arc<AtomicU32>,
    running: Vec<RunningWorker>,
}

struct RunningWorker {
    ended_steps: Arc<AtomicU32>,
    /// Dropping it stops the worker.
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), ClientError>>,
}

impl Workers {
    fn new(client: &Client, step_time: Duration) -> Self {
        Self {
            client: client.clone(),
            step_time,
            begun: Arc::default(),
            running: Vec::new(),
        }
    }

    fn add(&mut self, count: u32, capacity: u32) {
        for _ in 0..count {
            let ended_steps = Arc::<AtomicU32>::default();
            let worker = self
                .worker(Arc::clone(&ended_steps))
                .capacity(capacity as usize);
            let (stop, stopped) = oneshot::channel::<()>();
            let task = tokio::spawn(worker.run_until(async { stopped.await.unwrap_or(()) }));
            self.running.push(RunningWorker {
                ended_steps,
                stop,
                task,
            });
        }
    }

    fn worker(&self, ended: Arc<AtomicU32>) -> Worker {
        let (begun, step_time) = (Arc::clone(&self.begun), self.step_time);
        Worker::new(&self.client, "bench-backlog")
            .workflow(ONE_STEP, async |cx: Cx, ()| Ok(cx.step(WORK, 0).await?))
            .workflow(PARALLEL, parallel)
            .step(WORK, move |_, _: u32| {
                let position = begun.fetch_add(1, Ordering::Relaxed);
                let ended = Arc::clone(&ended);
                async move {
                    if !step_time.is_zero() {
                        sleep(step_time).await;
                    }
                    ended.fetch_add(1, Ordering::Relaxed);
                    Ok(position)
                }
            })
    }

    fn ended_steps(&self) -> Vec<u32> {
        let workers = self.running.iter();
        workers
            .map(|worker| worker.ended_steps.load(Ordering::Relaxed))
            .collect()
    }

    async fn wait_for_steps(&self, count: u32) -> Result<(), Failure> {
        let (mut ended, mut changed) = (0, Instant::now());
        while ended < count {
            sleep(Duration::from_millis(5)).await;
            let now_ended: u32 = self.ended_steps().iter().sum();
            if now_ended > ended {
                (ended, changed) = (now_ended, Instant::now());
            } else if changed.elapsed() > STALLED_AFTER + self.step_time {
                return Err(Failure::error(format!(
                    "the workers have stopped after {ended} of {count} steps"
                )));
            }
        }
        Ok(())
    }

    async fn stop(self) -> Result<(), Failure> {
        for worker in self.running {
            drop(worker.stop);
            worker.task.await.map_err(Failure::error)??;
        }
        Ok(())
    }
}
