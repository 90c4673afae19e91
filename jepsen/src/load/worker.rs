//! A worker process of the load: runs programs, and records when each attempt of a step begins and ends.
//!
//! It uses only the public client library, as a user's worker does. An attempt is recorded before it does anything, and
//! its end is recorded unless the process is killed.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{FutureExt, LocalBoxFuture};
use holdfast::{
    Client, ClientError, Cx, Found, LimitSpec, Probe, StepCx, StepError, StepResult, Undo, Worker,
    Workflow,
};
use serde::{Deserialize, Serialize};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

use super::entities::{COUNTER, Chapter, STORY, TELL, count, emit_words, narrate};
use super::events::{COLLECTED, CONSUME, CONSUME_TIME, DEBOUNCED, consume_list, consume_one};
use super::play::{
    ACT, ASIDE, CARRY, FIND, MOVED, PACK, PATCHED, PLAY, Parcel, QUEUE, TAKE_BACK, TIMED, UNPACK,
    UNUSED, carry, play, play_changed, play_unchanged,
};
use super::program::{Attempt, LIMIT, StepAction};
use crate::clock::monotonic_ns;
use crate::records::{AttemptEvent, AttemptEventKind, SinkResponse, WORKERS_PREFIX, WRONG_RESULT};
use crate::sink::{SinkAction, SinkCall, SinkClient};
use crate::store::JsonLines;

/// Workflows that are never started. Clients set and read their current version as a register.
pub(crate) const REGISTERS: [&str; 8] = [
    "reg-0", "reg-1", "reg-2", "reg-3", "reg-4", "reg-5", "reg-6", "reg-7",
];
/// The registers have the values from 1 to this.
pub(crate) const REGISTER_VALUES: u32 = 9;
/// How long a throttled step closes its limit.
const THROTTLED_FOR: Duration = Duration::from_millis(100);
/// Steps that each worker of a herd runs at the same time.
const HERD_SLOTS: usize = 2;
/// The time between the starts of two workers of a herd. They come at once only after they have lost their leader.
const HERD_START_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WorkerConfig {
    /// `w1`, `w2` and so on.
    pub name: String,
    /// The API addresses of the nodes.
    pub endpoints: Vec<String>,
    pub sink: SocketAddr,
    /// The folder of the test run, to which the worker writes a file of its own.
    pub folder: PathBuf,
    /// Whether each attempt announces its fence to the sink before it does anything else.
    pub registers_fences: bool,
    /// How many steps from a queue it executes at the same time.
    pub slots: usize,
    pub capacity: Option<u16>,
    /// Whether it has the code from before the change of the workflow `patched`.
    pub is_rolled_back: bool,
}

impl WorkerConfig {
    /// `workers.w1-4711.jsonl`. Each process has its own file, because a killed one may leave an incomplete line.
    fn file(&self) -> PathBuf {
        let (name, pid) = (&self.name, std::process::id());
        self.folder
            .join(format!("{WORKERS_PREFIX}{name}-{pid}.jsonl"))
    }
}

/// What all steps of a worker share.
struct WorkerState {
    config: WorkerConfig,
    sink: Arc<SinkClient>,
    attempts: Arc<JsonLines>,
}

/// Runs a worker until SIGTERM.
///
/// The future is boxed, because the unit tests would compile a public async function with everything that it calls.
pub fn run_worker(config: WorkerConfig) -> LocalBoxFuture<'static, Result<(), ClientError>> {
    Box::pin(async move {
        let state = WorkerState::new(config)?;
        let client = Client::connect(&state.config.endpoints).await?;
        let mut worker = worker(&client, Arc::new(state));
        for name in REGISTERS {
            for version in 1..=REGISTER_VALUES {
                let workflow = Workflow::<(), ()>::new(name).version(version);
                worker = worker.workflow(workflow, async |_: Cx, ()| Ok(()));
            }
        }
        for version in [1, 2] {
            worker = worker.workflow(UNUSED.version(version), async |_: Cx, ()| Ok(()));
        }
        worker.run().await
    })
}

/// Runs many workers until SIGTERM. Each has its own name, connection and session, as if it were a process of its own.
/// There can be at most 512, which is the number of blocking threads of a runtime.
pub fn run_worker_herd(
    config: WorkerConfig,
    workers: u16,
) -> LocalBoxFuture<'static, Result<(), ClientError>> {
    Box::pin(run_herd(config, workers))
}

async fn run_herd(config: WorkerConfig, workers: u16) -> Result<(), ClientError> {
    let shared = WorkerState::new(config)?;
    let mut herd = JoinSet::new();
    // One listener serves all workers, so that those which start after the signal stop as well.
    let mut signals = signal(SignalKind::terminate()).expect("SIGTERM can be handled");
    let stop = async move {
        signals.recv().await;
    }
    .shared();
    for number in 1..=workers {
        let config = WorkerConfig {
            name: format!("{}.{number}", shared.config.name),
            ..shared.config.clone()
        };
        let state = Arc::new(WorkerState {
            sink: Arc::new(SinkClient::new(config.sink)), // Connections end with their runtime.
            config,
            attempts: Arc::clone(&shared.attempts),
        });
        let stop = stop.clone();
        herd.spawn_blocking(move || run_member_of_herd(state, stop));
        tokio::time::sleep(HERD_START_INTERVAL).await;
    }
    let mut result = Ok(());
    while let Some(ended) = herd.join_next().await {
        // A worker that panicked has printed why, and the others continue.
        result = result.and(ended.unwrap_or(Ok(())));
    }
    result
}

/// Each worker has a runtime of its own. A shared one would get no more of a busy processor than the threads of one worker.
fn run_member_of_herd(
    state: Arc<WorkerState>,
    stop: impl Future<Output = ()>,
) -> Result<(), ClientError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime can be built").block_on(async {
        let client = Client::connect(&state.config.endpoints).await?;
        let worker = worker(&client, state).slots(HERD_SLOTS);
        worker.run_until(stop).await
    })
}

fn worker(client: &Client, state: Arc<WorkerState>) -> Worker {
    let mut worker = Worker::new(client, QUEUE);
    if let Some(capacity) = state.config.capacity {
        worker = worker.capacity(capacity.into());
    }
    let worker = if state.config.is_rolled_back {
        worker.workflow(PATCHED, play_unchanged)
    } else {
        worker.workflow(PATCHED, play_changed)
    };
    worker
        .name(&state.config.name)
        .slots(state.config.slots)
        .app(Arc::clone(&state))
        .limit(LIMIT, LimitSpec::rate(40, Duration::from_secs(1)).burst(10))
        .workflow(PLAY, play)
        .workflow(ASIDE, play)
        .workflow(TIMED, play)
        .workflow(CARRY, carry)
        .workflow(MOVED.version(1), play)
        .workflow(MOVED.version(2), play_changed)
        .workflow(COUNTER, count)
        .workflow(STORY, narrate)
        .workflow(COLLECTED, consume_list)
        .workflow(DEBOUNCED, consume_one)
        .step(ACT, act)
        .step(FIND, find)
        .step(TAKE_BACK, take_back)
        .step(PACK, pack)
        .step(UNPACK, unpack)
        .step(TELL, tell)
        .step(CONSUME, consume)
}

async fn act(cx: StepCx, step: StepAction) -> StepResult<u64> {
    let state = cx.app::<Arc<WorkerState>>();
    let record = state.begin_attempt(&cx)?;
    let serial = record.run(&cx, &step).await;
    record.end(serial)
}

async fn pack(cx: StepCx, (step, bytes): (StepAction, u64)) -> StepResult<Parcel> {
    let state = cx.app::<Arc<WorkerState>>();
    let record = state.begin_attempt(&cx)?;
    let serial = record.run(&cx, &step).await;
    record.end(serial.map(|serial| Parcel::new(serial, bytes)))
}

async fn unpack(cx: StepCx, parcel: Parcel) -> StepResult<u64> {
    let state = cx.app::<Arc<WorkerState>>();
    let record = state.begin_attempt(&cx)?;
    record.end(if parcel.is_intact() {
        Ok(parcel.serial)
    } else {
        let message = "the input differs from the output of the step before";
        Err(StepError::terminal(WRONG_RESULT, message))
    })
}

async fn tell(cx: StepCx, chapter: Chapter) -> StepResult<u64> {
    let state = cx.app::<Arc<WorkerState>>();
    let record = state.begin_attempt(&cx)?;
    let fence = emit_words(&cx, chapter).await;
    record.end(fence)
}

async fn consume(cx: StepCx, serials: Vec<u64>) -> StepResult<()> {
    let state = cx.app::<Arc<WorkerState>>();
    let record = state.begin_attempt(&cx)?;
    for serial in serials {
        record.write_value(AttemptEventKind::Received, Some(serial))?;
    }
    tokio::time::sleep(CONSUME_TIME).await;
    record.end(Ok(()))
}

async fn take_back(cx: StepCx, undo: Undo<StepAction, u64>) -> StepResult<()> {
    let state = cx.app::<Arc<WorkerState>>();
    let record = state.begin_attempt(&cx)?;
    let undone = state.cause_effect(&cx, &undo.input, true).await;
    record.end(undone.map(|_| ()))
}

async fn find(cx: StepCx, probe: Probe<StepAction>) -> StepResult<Found<u64>> {
    let state = cx.app::<Arc<WorkerState>>();
    let record = state.begin_attempt(&cx)?;
    let mut call = state.sink_call(&cx, SinkAction::Probe, &probe.input, false);
    call.key = probe.key;
    let answer = state.sink.call(&call).await;
    record.end(match answer?.response {
        SinkResponse::Probed { found: true } => Ok(Found::Done(probe.input.serial)),
        SinkResponse::Probed { found: false } => Ok(Found::Absent),
        _ => Ok(Found::Unsure),
    })
}

impl WorkerState {
    fn new(config: WorkerConfig) -> Result<Self, ClientError> {
        let attempts = JsonLines::open(&config.file()).map_err(|cause| ClientError::Refused {
            code: "FILE".to_string(),
            message: cause.to_string(),
        })?;
        Ok(Self {
            sink: Arc::new(SinkClient::new(config.sink)),
            attempts: Arc::new(attempts),
            config,
        })
    }

    async fn run_attempt(&self, cx: &StepCx, step: &StepAction) -> StepResult<u64> {
        const PLANNED: &str = "the program fails this attempt";
        let number = usize::try_from(cx.attempt()).unwrap_or(usize::MAX);
        let attempt = step.attempts.get(number.saturating_sub(1));
        let attempt = *attempt.unwrap_or(&Attempt::Succeed);
        if self.config.registers_fences {
            let call = self.sink_call(cx, SinkAction::Register, step, false);
            if self.sink.call(&call).await?.response == SinkResponse::Stale {
                return Err(StepError::Stopped);
            }
        }
        tokio::time::sleep(Duration::from_millis(step.duration_ms)).await;
        match attempt {
            Attempt::FailBeforeEffect => return Err(StepError::retryable(PLANNED)),
            Attempt::FailTerminally => return Err(StepError::terminal("PLANNED", PLANNED)),
            Attempt::Succeed | Attempt::FailAfterEffect => {}
        }
        let serial = self.cause_effect(cx, step, false).await?;
        if attempt == Attempt::FailAfterEffect {
            return Err(StepError::retryable(PLANNED));
        }
        Ok(serial)
    }

    async fn cause_effect(&self, cx: &StepCx, step: &StepAction, is_undo: bool) -> StepResult<u64> {
        let call = self.sink_call(cx, SinkAction::Act, step, is_undo);
        match self.sink.call(&call).await?.response {
            SinkResponse::Acted | SinkResponse::Repeated => Ok(step.serial),
            SinkResponse::Throttled => Err(StepError::throttled(LIMIT, THROTTLED_FOR)),
            SinkResponse::Stale => Err(StepError::Stopped),
            SinkResponse::Registered | SinkResponse::Probed { .. } => Err(StepError::terminal(
                "SINK",
                "the sink answered another question",
            )),
        }
    }

    fn sink_call(
        &self,
        cx: &StepCx,
        action: SinkAction,
        step: &StepAction,
        is_undo: bool,
    ) -> SinkCall {
        let key = StepKey::of(cx);
        SinkCall {
            action,
            run: cx.run_id().to_string(),
            generation: key.generation,
            step: key.step.to_string(),
            attempt: cx.attempt(),
            fence: cx.fence(),
            key: cx.idempotency_key().to_string(),
            worker: self.config.name.clone(),
            serial: step.serial,
            undo: is_undo,
            throttle: if is_undo { 0 } else { step.throttled_calls },
        }
    }

    /// Records that an attempt begins. The caller has to record its end.
    fn begin_attempt(&self, cx: &StepCx) -> StepResult<AttemptRecord<'_>> {
        let record = AttemptRecord {
            state: self,
            line: AttemptEvent {
                t: 0,
                worker: self.config.name.clone(),
                pid: std::process::id(),
                run: cx.run_id().to_string(),
                step: StepKey::of(cx).step.to_string(),
                attempt: cx.attempt(),
                fence: cx.fence(),
                what: AttemptEventKind::Began,
                value: None,
            },
            has_ended: false,
        };
        record.write(AttemptEventKind::Began)?;
        Ok(record)
    }
}

/// The record of an attempt that has begun. Dropping it records that the attempt was stopped.
struct AttemptRecord<'a> {
    state: &'a WorkerState,
    line: AttemptEvent,
    has_ended: bool,
}

impl AttemptRecord<'_> {
    async fn run(&self, cx: &StepCx, step: &StepAction) -> StepResult<u64> {
        if step.saves {
            self.read_or_save(cx).await?;
        }
        self.state.run_attempt(cx, step).await
    }

    /// Reads the value that an earlier attempt has saved. If there is none, it saves one that no other attempt has.
    async fn read_or_save(&self, cx: &StepCx) -> StepResult<()> {
        let saved: Option<u64> = cx.saved()?;
        self.write_value(AttemptEventKind::Read, saved)?;
        if saved.is_none() {
            let value = cx.fence();
            cx.save(&value).await?;
            self.write_value(AttemptEventKind::Saved, Some(value))?;
        }
        Ok(())
    }

    fn write(&self, what: AttemptEventKind) -> io::Result<()> {
        self.write_value(what, None)
    }

    fn write_value(&self, what: AttemptEventKind, value: Option<u64>) -> io::Result<()> {
        self.state.attempts.append(&AttemptEvent {
            t: monotonic_ns(),
            what,
            value,
            ..self.line.clone()
        })
    }

    fn end<T>(mut self, result: StepResult<T>) -> StepResult<T> {
        self.has_ended = true;
        self.write(match &result {
            Ok(_) => AttemptEventKind::Done,
            Err(StepError::Stopped) => AttemptEventKind::Stopped,
            Err(_) => AttemptEventKind::Failed,
        })?;
        result
    }
}

impl Drop for AttemptRecord<'_> {
    fn drop(&mut self) {
        if !self.has_ended {
            // An error cannot be returned here. If the disk is full, the next attempt reports it.
            let _ = self.write(AttemptEventKind::Stopped);
        }
    }
}

/// The parts of an idempotency key: `NAMESPACE:RUN:GENERATION:STEP`. The step may end in `:undo` or `:probe`.
struct StepKey<'a> {
    generation: u32,
    step: &'a str,
}

impl<'a> StepKey<'a> {
    fn of(cx: &'a StepCx) -> Self {
        Self::parse(cx.idempotency_key(), cx.run_id())
    }

    /// A key in another form becomes the name of the step, so that different steps still have different names.
    fn parse(key: &'a str, run: &str) -> Self {
        let parts = key
            .split_once(&format!(":{run}:"))
            .and_then(|(_, rest)| rest.split_once(':'))
            .and_then(|(generation, step)| Some((generation.parse().ok()?, step)));
        let (generation, step) = parts.unwrap_or((0, key));
        Self { generation, step }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idempotency_key_contains_the_generation_and_the_step() {
        let key = StepKey::parse("01J:mix-3-7:2:14:undo", "mix-3-7");
        assert_eq!((key.generation, key.step), (2, "14:undo"));
        let other = StepKey::parse("something else", "mix-3-7");
        assert_eq!((other.generation, other.step), (0, "something else"));
    }
}
