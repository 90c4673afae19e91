//! `Bystander`: another team, with its own queue, worker and client, that executes small runs and has payments in progress.
//!
//! It has threads of its own, because the load keeps those of the benchmark busy.

use std::{
    fmt,
    time::{Duration, Instant, SystemTime},
};

use holdfast::{Client, ClientError, Cx, Retry, Status, Step, StepCx, Worker, Workflow, wire};
use serde::Serialize;
use tokio::{
    runtime::Runtime,
    sync::oneshot,
    task::{JoinHandle, JoinSet},
    time::sleep,
};

use super::super::results::{histogram, micros_since, to_ms};
use crate::output::Failure;

const SMALL: Workflow<(), ()> = Workflow::new("bystander-small");
const PAYMENT: Workflow<(), ()> = Workflow::new("bystander-pays");
const NO_OP: Step<(), ()> = Step::new("bystander-noop");
/// Lasts until it is stopped, so a lost lease pauses its run.
const PAY: Step<(), ()> = Step::new("bystander-pay");
const PAYMENTS: [&str; 3] = ["payment-1", "payment-2", "payment-3"];
const RUN_EVERY: Duration = Duration::from_millis(200);
/// A run or a cancel that takes longer counts as an error, and with this time.
const PATIENCE: Duration = Duration::from_secs(20);

pub struct Bystander {
    client: Client,
    worker: JoinHandle<Result<(), ClientError>>,
    /// The worker stops when this is dropped.
    stop: oneshot::Sender<()>,
    threads: Threads,
}

/// A runtime that can be dropped in another one. It is `None` only meanwhile.
struct Threads(Option<Runtime>);

/// How the cluster has served the bystander.
#[derive(Serialize)]
pub struct Experience {
    p50_ms: f64,
    p99_ms: f64,
    slowest_cancel_ms: f64,
    errors: u64,
}

/// One small run, and the cancel of another one.
struct Round {
    run_micros: u64,
    cancel_micros: u64,
    has_failed: bool,
}

fn worker(client: &Client) -> Worker {
    let pay = async |cx: Cx, ()| {
        let payment = cx.step(PAY, ()).at_most_once().retry(Retry::never());
        Ok(payment.timeout(Duration::from_hours(1)).await?)
    };
    Worker::new(client, "bystander")
        .grace(Duration::ZERO)
        .workflow(SMALL, async |cx: Cx, ()| Ok(cx.step(NO_OP, ()).await?))
        .workflow(PAYMENT, pay)
        .step(NO_OP, async |_, ()| Ok(()))
        .step(PAY, async |_: StepCx, ()| std::future::pending().await)
}

impl Bystander {
    /// Returns once its payments have started.
    pub async fn start(endpoints: Vec<String>) -> Result<Self, Failure> {
        let threads = Threads(Some(crate::runtime::new_runtime()?));
        let client = threads.run(async move { Client::connect(&endpoints).await });
        let (client, (stop, stopped)) = (client.await??, oneshot::channel());
        let worker = threads.spawn(worker(&client).run_until(async { _ = stopped.await }));
        let started = tokio::time::timeout(PATIENCE, threads.run(start_payments(client.clone())));
        let late = |_| Failure::error("the worker of the bystander has not connected");
        started.await.map_err(late)???;
        Ok(Self {
            client,
            worker,
            stop,
            threads,
        })
    }

    /// Begins rounds at fixed times until the future ends.
    pub async fn during<T>(
        &self,
        time: impl Future<Output = T>,
    ) -> Result<(Experience, T), Failure> {
        let (end, ended) = oneshot::channel();
        let rounds = self.threads.spawn(play_rounds(self.client.clone(), ended));
        let output = time.await;
        drop(end);
        Ok((
            Experience::of(&rounds.await.map_err(Failure::error)?),
            output,
        ))
    }

    /// Stops the worker. Returns the number of payments that were paused before.
    pub async fn stop(self) -> Result<usize, Failure> {
        let mut paused = 0;
        for id in PAYMENTS {
            let run = self.client.run(PAYMENT, id);
            let status = self.threads.run(async move { run.status().await });
            paused += usize::from(status.await?? == Status::Paused);
        }
        drop(self.stop);
        self.worker.await.map_err(Failure::error)??;
        Ok(paused)
    }
}

impl Threads {
    fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        let runtime = self.0.as_ref().expect("it has not been dropped");
        runtime.spawn(work)
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Failure> {
        self.spawn(work).await.map_err(Failure::error)
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

async fn start_payments(client: Client) -> Result<(), ClientError> {
    loop {
        let known = client.list_workflows(wire::ListWorkflowsRequest {}).await?;
        if known
            .workflows
            .iter()
            .any(|known| known.name == PAYMENT.name())
        {
            break;
        }
        sleep(RUN_EVERY).await;
    }
    for id in PAYMENTS {
        client.start(PAYMENT, id, ()).await?;
    }
    Ok(())
}

async fn play_rounds(client: Client, mut ended: oneshot::Receiver<()>) -> Vec<Round> {
    let (mut rounds, mut ticks) = (JoinSet::new(), tokio::time::interval(RUN_EVERY));
    loop {
        tokio::select! {
            _ = ticks.tick() => drop(rounds.spawn(play_round(client.clone()))),
            _ = &mut ended => return rounds.join_all().await,
        }
    }
}

async fn play_round(client: Client) -> Round {
    let new_id = || uuid::Uuid::now_v7().to_string();
    let began = Instant::now();
    let (mut run_micros, mut cancel_began) = (None, None);
    let round = async {
        client.start(SMALL, new_id(), ()).result().await?;
        run_micros = Some(micros_since(began));
        let later = client
            .start(SMALL, new_id(), ())
            .at(SystemTime::now() + Duration::from_hours(1));
        let later = later.await?;
        cancel_began = Some(Instant::now());
        later.cancel("a benchmark").await?;
        Ok::<_, Failure>(())
    };
    let has_failed = !matches!(tokio::time::timeout(PATIENCE, round).await, Ok(Ok(())));
    Round {
        run_micros: run_micros.unwrap_or_else(|| micros_since(began)),
        cancel_micros: cancel_began.map_or(0, micros_since),
        has_failed,
    }
}

impl Experience {
    fn of(rounds: &[Round]) -> Self {
        let mut runs = histogram();
        for round in rounds {
            runs.saturating_record(round.run_micros);
        }
        let cancels = rounds.iter().map(|round| round.cancel_micros);
        Self {
            p50_ms: to_ms(runs.value_at_quantile(0.5)),
            p99_ms: to_ms(runs.value_at_quantile(0.99)),
            slowest_cancel_ms: to_ms(cancels.max().unwrap_or_default()),
            errors: rounds.iter().map(|round| u64::from(round.has_failed)).sum(),
        }
    }
}

impl fmt::Display for Experience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "p50 {:.0} ms  p99 {:.0} ms  slowest cancel {:.0} ms  errors {}",
            self.p50_ms, self.p99_ms, self.slowest_cancel_ms, self.errors
        )
    }
}
