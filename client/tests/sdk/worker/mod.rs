//! A worker that is connected to a scripted node.

mod blocked_threads;
mod connections;
mod failures;
mod replays;
mod runs;
mod saved_values;
mod shutdown;
mod streams;
mod unreadable_values;

use std::{
    process::{Command, Stdio},
    sync::{Arc, atomic::Ordering, mpsc as blocking},
    time::Duration,
};

use holdfast::{
    Client, ClientError, Cx, Fail, Step, StepCx, StepResult, Worker, Workflow,
    wire::{
        self, AdvanceOutcome, ReportOutcome, attempt_outcome::Kind as StepOutcome,
        from_worker::Message as From, to_worker::Message as To,
    },
};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::timeout,
};

use crate::support::{Node, PATIENCE, TERM, WorkStream, led_by};

const ORDER: Workflow<u32, u32> = Workflow::new("order");
const CHARGE: Step<u32, u32> = Step::new("charge");

async fn order(cx: Cx, n: u32) -> Result<u32, Fail> {
    Ok(cx.step(CHARGE, n).await?)
}

/// A worker that runs until the test stops it.
struct RunningWorker {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), ClientError>>,
}

impl RunningWorker {
    fn start(worker: Worker) -> Self {
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(worker.run_until(async move { drop(stopped.await) }));
        Self { stop, task }
    }

    /// Stops the worker and waits for its end. Its node has to answer it meanwhile, see `answer_until_goodbye`.
    async fn end(self) {
        drop(self.stop);
        wait_for_end(self.task).await;
    }
}

async fn wait_for_end(task: JoinHandle<Result<(), ClientError>>) {
    let ended = timeout(PATIENCE, task).await;
    ended.expect("the worker ends").unwrap().unwrap();
}

/// Answers the last messages of a worker that shuts down.
async fn answer_until_goodbye(mut stream: WorkStream) {
    loop {
        match stream.next().await {
            Some(From::Goodbye(_)) | None => return,
            Some(From::Advance(advance)) => {
                stream.answer_advance(&advance, AdvanceOutcome::GoesOn, vec![]);
            }
            Some(From::Report(report)) => stream.answer_report(&report, ReportOutcome::Accepted),
            Some(_) => {}
        }
    }
}

/// A worker with the workflow `order` and this step.
fn worker<F, Fut>(client: &Client, charge: F) -> Worker
where
    F: Fn(StepCx, u32) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = StepResult<u32>> + Send + 'static,
{
    Worker::new(client, "shop")
        .workflow(ORDER, order)
        .step(CHARGE, charge)
}

/// A worker whose step reports when it starts, and ends when the test drops the sender.
fn worker_with_held_step(
    client: &Client,
) -> (Worker, mpsc::UnboundedReceiver<()>, oneshot::Sender<()>) {
    let (finish, finished) = oneshot::channel::<()>();
    let finished = Arc::new(Mutex::new(Some(finished)));
    let (report, started) = mpsc::unbounded_channel();
    let worker = worker(client, move |_, n| {
        let (finished, report) = (finished.lock().take(), report.clone());
        async move {
            report.send(()).unwrap();
            drop(finished.expect("the step starts once").await);
            Ok(n)
        }
    });
    (worker, started, finish)
}

fn drive(run: &str, fence: u64) -> wire::Drive {
    wire::Drive {
        run: run.to_owned(),
        fence,
        workflow: "order".to_owned(),
        version: 1,
        input: "7".into(),
        ..Default::default()
    }
}

fn execute(step: &str, fence: u64, attempt: u32) -> To {
    To::Execute(wire::Execute {
        run: "order-1".to_owned(),
        entry: 0,
        step: step.to_owned(),
        fence,
        attempt,
        idempotency_key: "hf-order-1-0".to_owned(),
        input: "7".into(),
        ..Default::default()
    })
}

fn grant(entry: u32, fence: u64) -> wire::Grant {
    wire::Grant {
        entry,
        fence,
        attempt: 1,
        ..Default::default()
    }
}

fn kind(outcome: Option<wire::AttemptOutcome>) -> StepOutcome {
    outcome.unwrap().kind.unwrap()
}

fn done(json: &'static str) -> StepOutcome {
    StepOutcome::Done(json.into())
}

fn stopped() -> StepOutcome {
    StepOutcome::Stopped(wire::Empty {})
}

/// Runs one of the ignored tests in a process of its own, which has no subscriber for events.
fn in_own_process(test: &str) -> Command {
    let (_, module) = module_path!().split_once("::").unwrap(); // without the crate
    let mut program = Command::new(std::env::current_exe().unwrap());
    program
        .args(["--exact", &format!("{module}::{test}")])
        .args(["--ignored", "--nocapture"])
        .stdout(Stdio::null());
    program
}

/// Waits until the worker has sent this number of further heartbeats.
async fn heartbeats(stream: &WorkStream, count: usize) {
    let seen = stream.heartbeats.load(Ordering::Relaxed);
    let more = async {
        while stream.heartbeats.load(Ordering::Relaxed) < seen + count {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENCE, more).await.expect("heartbeats continue");
}
