//! The workloads of the benchmarks, and the worker that serves them.

use std::{
    fmt::Write as _,
    path::Path,
    sync::OnceLock,
    time::{Duration, Instant, UNIX_EPOCH},
};

use holdfast::{
    Client, Cx, Fail, Signal, Status, Step, Worker, Workflow,
    wire::{self, outcome::Kind as OutcomeKind},
};
use holdfast_local::cluster::{Process, ProcessSpec};
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use serde_json::json;

use super::{NewRun, local::STOP_TIMEOUT, requests, streams};
use crate::output::Failure;
use crate::settings::Globals;
use crate::time::to_ms;

pub const STEPS: Workflow<u32, u32> = Workflow::new("bench-steps");
const FOLDS: Workflow<(u32, u32), u32> = Workflow::new("bench-folds");
const FAN_OUT: Workflow<u32, u32> = Workflow::new("bench-fan-out");
const MAP: Workflow<(u32, u32), u32> = Workflow::new("bench-map");
const CHILDREN: Workflow<u32, u32> = Workflow::new("bench-children");
const CHILD: Workflow<u32, u32> = Workflow::new("bench-child");
const WAIT: Workflow<(), u32> = Workflow::new("bench-waits");
const SLEEP: Workflow<u64, u64> = Workflow::new("bench-sleeps");
const PAYLOAD: Workflow<(u32, u32), u32> = Workflow::new("bench-carries");
const KEEP: Workflow<String, ()> = Workflow::new("bench-keeps");
/// The name of the workflow of runs that wake up at a certain time.
pub const WAKERS: &str = "bench-wakes";
const WAKE: Workflow<u64, ()> = Workflow::new(WAKERS);
const NO_OP: Step<u32, u32> = Step::new("bench-noop");
const MAKE_PAYLOAD: Step<u32, String> = Step::new("bench-make");
const CONTINUE: Signal<u32> = Signal::new("bench-go");
/// Workflows that the worker registers.
const WORKFLOWS: usize = 14;
/// More runs and steps than any benchmark has in progress.
pub const SLOTS: usize = 1024;
const MONTH_MS: u64 = 30 * 86_400_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// A run of this many no-op steps, one after the other.
    Steps(u32),
    /// A run of this many no-op steps that folds its journal each time it has the second number of steps.
    Folds(u32, u32),
    /// A run of this many no-op steps at once.
    FanOut(u32),
    /// A run that executes a no-op step for many items.
    Map { items: u32, in_flight: u32 },
    /// A run that starts this many child runs without steps, and gets their results.
    Children(u32),
    /// A run that waits for a signal, which is sent this long after its start. The latency is the time from the signal
    /// to the result.
    Signal(Duration),
    /// A run that sleeps. The latency is how late it ends.
    Timer(Duration),
    /// A run of steps whose results have this many bytes, and do not compress.
    Payload { steps: u32, bytes: u32 },
}

impl Workload {
    /// Steps of one execution.
    pub fn steps(self) -> u64 {
        match self {
            Self::Steps(steps)
            | Self::Folds(steps, _)
            | Self::FanOut(steps)
            | Self::Map { items: steps, .. }
            | Self::Payload { steps, .. } => u64::from(steps),
            Self::Children(_) | Self::Signal(_) | Self::Timer(_) => 0,
        }
    }

    /// Executes it once. Returns the time from which the latency counts, unless it is that of the call.
    pub async fn execute(self, client: &Client) -> Result<Option<Instant>, Failure> {
        let id = uuid::Uuid::now_v7().to_string();
        match self {
            Self::Steps(steps) => drop(client.start(STEPS, id, steps).result().await?),
            Self::Folds(steps, every) => {
                client.start(FOLDS, id, (steps, every)).result().await?;
            }
            Self::FanOut(steps) => drop(client.start(FAN_OUT, id, steps).result().await?),
            Self::Map { items, in_flight } => {
                let input = (items, in_flight);
                client.start(MAP, id, input).result().await?;
            }
            Self::Children(count) => drop(client.start(CHILDREN, id, count).result().await?),
            Self::Payload { steps, bytes } => {
                client.start(PAYLOAD, id, (steps, bytes)).result().await?;
            }
            Self::Signal(pause) => {
                let run = client.start(WAIT, id, ()).await?;
                let signal = async {
                    if !pause.is_zero() {
                        tokio::time::sleep(pause).await;
                    }
                    let sent = Instant::now();
                    run.signal(CONTINUE, 1).await?;
                    Ok::<_, Failure>(sent)
                };
                let (sent, _) = tokio::try_join!(signal, async { Ok(run.result().await?) })?;
                return Ok(Some(sent));
            }
            Self::Timer(duration) => {
                let run = client.start(SLEEP, id, to_ms(duration)).await?;
                let due = Instant::now() + duration;
                run.result().await?;
                return Ok(Some(due));
            }
        }
        Ok(None)
    }
}

/// Starts a run that sleeps for a month.
pub(crate) async fn start_sleeper(client: &Client, number: u64) -> Result<(), Failure> {
    client.start(SLEEP, sleeper_id(number), MONTH_MS).await?;
    Ok(())
}

/// The run of `start_sleeper`, to be written into a backup.
pub fn sleeper(number: u64) -> NewRun {
    NewRun {
        id: sleeper_id(number),
        input: json!(MONTH_MS).to_string(),
    }
}

fn sleeper_id(number: u64) -> String {
    format!("sleeper-{number}")
}

/// Waits until such a run sleeps.
pub(crate) async fn wait_until_asleep(client: &Client, number: u64) -> Result<(), Failure> {
    let run = client.run(SLEEP, &sleeper_id(number));
    for _ in 0..500 {
        if run.status().await? == Status::Waiting {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Err(Failure::error("a run did not begin to sleep within 10 s"))
}

/// Starts a run that sleeps until this time, in Unix milliseconds, and then ends.
pub(crate) async fn start_waker(client: &Client, number: u64, due: u64) -> Result<(), Failure> {
    client.start(WAKE, waker_id(number), due).await?;
    Ok(())
}

/// When the timer of such a run has fired, and when the run has ended, in Unix milliseconds.
pub(crate) async fn wake_times(client: &Client, number: u64) -> Result<(u64, u64), Failure> {
    let journal = client.run(WAKE, &waker_id(number)).journal(false).await?;
    let is_fired = |outcome: &wire::Outcome| matches!(outcome.kind, Some(OutcomeKind::Fired(_)));
    let mut rows = journal.iter();
    let fired = rows.find(|row| row.outcomes.iter().any(is_fired));
    match (fired, journal.last()) {
        (Some(fired), Some(last)) => Ok((fired.at_unix_ms, last.at_unix_ms)),
        _ => Err(Failure::error("the timer of a run has not fired")),
    }
}

fn waker_id(number: u64) -> String {
    format!("waker-{number}")
}

/// Executes a run without steps, with an input of this size.
pub(crate) async fn finish_run(client: &Client, number: u64, bytes: usize) -> Result<(), Failure> {
    let input = incompressible(number, bytes);
    client
        .start(KEEP, finished_id(number), input)
        .result()
        .await?;
    Ok(())
}

/// The run of `finish_run`, to be written into a backup.
pub fn finished_run(number: u64, bytes: usize) -> NewRun {
    NewRun {
        id: finished_id(number),
        input: json!(incompressible(number, bytes)).to_string(),
    }
}

fn finished_id(number: u64) -> String {
    format!("finished-{number}")
}

/// A text that does not compress, so that a store grows by its size.
fn incompressible(seed: u64, bytes: usize) -> String {
    let mut random = SmallRng::seed_from_u64(seed);
    let mut text = String::with_capacity(bytes + 16);
    while text.len() < bytes {
        let _ = write!(text, "{:016x}", random.random::<u64>()); // writing to a String cannot fail
    }
    text.truncate(bytes);
    text
}

async fn steps(cx: Cx, steps: u32) -> Result<u32, Fail> {
    let mut sum = 0;
    for number in 0..steps {
        sum += cx.step(NO_OP, number).await?;
    }
    Ok(sum)
}

async fn folds(cx: Cx, (steps, every): (u32, u32)) -> Result<u32, Fail> {
    let first: u32 = cx.folded().unwrap_or(0);
    let end = steps.min(first.saturating_add(every));
    for number in first..end {
        cx.step(NO_OP, number).await?;
    }
    if end < steps {
        return cx.fold(end).await;
    }
    Ok(end)
}

async fn fan_out(cx: Cx, steps: u32) -> Result<u32, Fail> {
    let steps = (0..steps).map(|number| cx.step(NO_OP, number));
    Ok(cx.join_all(steps).await?.into_iter().sum())
}

async fn map(cx: Cx, (items, in_flight): (u32, u32)) -> Result<u32, Fail> {
    let outputs = cx.map(NO_OP, 0..items).max_in_flight(in_flight).await?;
    Ok(u32::try_from(outputs.len()).unwrap_or(u32::MAX))
}

async fn children(cx: Cx, count: u32) -> Result<u32, Fail> {
    let children = (0..count).map(|number| cx.child(CHILD, number));
    let outputs = cx.join_all(children).await?;
    Ok(u32::try_from(outputs.len()).unwrap_or(u32::MAX))
}

async fn wait(cx: Cx, (): ()) -> Result<u32, Fail> {
    Ok(cx.wait(CONTINUE).await?)
}

async fn sleep(cx: Cx, ms: u64) -> Result<u64, Fail> {
    cx.sleep(Duration::from_millis(ms)).await?;
    Ok(ms)
}

async fn wake(cx: Cx, due: u64) -> Result<(), Fail> {
    cx.sleep_until(UNIX_EPOCH + Duration::from_millis(due))
        .await?;
    Ok(())
}

async fn payload(cx: Cx, (steps, bytes): (u32, u32)) -> Result<u32, Fail> {
    for _ in 0..steps {
        cx.step(MAKE_PAYLOAD, bytes).await?;
    }
    Ok(steps)
}

pub fn worker(client: &Client) -> Worker {
    Worker::new(client, "bench")
        .slots(SLOTS)
        .workflow(STEPS, steps)
        .workflow(FOLDS, folds)
        .workflow(FAN_OUT, fan_out)
        .workflow(MAP, map)
        .workflow(CHILDREN, children)
        .workflow(CHILD, async |_, number: u32| Ok(number))
        .workflow(WAIT, wait)
        .workflow(SLEEP, sleep)
        .workflow(WAKE, wake)
        .workflow(PAYLOAD, payload)
        .workflow(KEEP, async |_, _: String| Ok(()))
        .workflow(requests::COUNTER, requests::counter)
        .workflow(requests::SENDER, requests::sender)
        .workflow(streams::SPEAKER, streams::speaker)
        .step(streams::SPEAK, streams::speak)
        .step(NO_OP, async |_, number: u32| Ok(number))
        .step(MAKE_PAYLOAD, async |_, bytes: u32| {
            // A worker serves one benchmark, whose results have one size.
            static RESULT: OnceLock<String> = OnceLock::new();
            Ok(RESULT
                .get_or_init(|| incompressible(0, bytes as usize))
                .clone())
        })
}

/// Which worker a benchmark needs.
#[derive(Clone, Copy)]
pub enum Serving<'a> {
    Workflows,
    Entity,
    /// A shell command that starts another worker than those of this program.
    Command(&'a str),
}

/// Calls `measure` with a worker, which is stopped afterwards.
pub(crate) async fn with_worker<T>(
    client: &Client,
    cluster: &Globals,
    serving: Serving<'_>,
    measure: impl AsyncFnOnce(&Process) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut folder = tempfile::tempdir()?;
    let log = folder.path().join("worker.log");
    let worker = start_worker(client, cluster, serving, &log).await?;
    let measured = measure(&worker).await;
    let stopped = worker.stop(STOP_TIMEOUT).await;
    folder.disable_cleanup(stopped.is_err()); // The error names the log.
    let measured = measured?;
    stopped.map_err(Failure::error)?;
    Ok(measured)
}

/// Starts the worker as a separate process, as in production, and waits until it is connected.
async fn start_worker(
    client: &Client,
    cluster: &Globals,
    serving: Serving<'_>,
    log: &Path,
) -> Result<Process, Failure> {
    let endpoints = cluster.endpoints.join(",");
    let args = ["--endpoints", &endpoints, "bench", "worker"];
    let own = ProcessSpec::new("worker", std::env::current_exe()?, log).args(args);
    let mut spec = match serving {
        Serving::Workflows => own,
        Serving::Entity => own.args(["--handlers"]),
        Serving::Command(command) => ProcessSpec::new("worker", "sh", log)
            .args(["-c", &format!("exec env {command}")])
            .env("HOLDFAST_ENDPOINTS", endpoints.as_str()),
    };
    let expected = match serving {
        Serving::Workflows => WORKFLOWS,
        Serving::Entity | Serving::Command(_) => 1,
    };
    let files = [
        ("HOLDFAST_CA", &cluster.ca),
        ("HOLDFAST_CERTIFICATE", &cluster.certificate),
    ];
    for (variable, path) in files {
        if let Some(path) = path {
            spec = spec.env(variable, path.display().to_string());
        }
    }
    if let Some(key) = cluster.api_key()? {
        spec = spec.env("HOLDFAST_KEY", key.text());
    }
    let process = Process::start(spec).map_err(Failure::error)?;
    // A restored cluster knows the workflows already.
    let is_served = |workflow: &&wire::WorkflowInfo| workflow.versions.iter().any(|v| v.served);
    for _ in 0..500 {
        let known = client.list_workflows(wire::ListWorkflowsRequest {}).await;
        let known = known.unwrap_or_default().workflows;
        if known.iter().filter(is_served).count() >= expected {
            return Ok(process);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Err(Failure::error(format!(
        "the worker did not connect within 10 s:\n{}",
        process.log_tail(5)
    )))
}
