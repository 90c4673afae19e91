//! `Executor`: runs steps on the runtime of the program, sends their outcomes, and stops them before their leases end.
//!
//! Invariant: at most one attempt starts under each fence of a partition. If a node has assigned the attempt, its fence
//! is remembered until the node has answered the report, because the node may assign the attempt again until then.

pub(super) mod overdue;

use std::{
    any::Any,
    collections::{HashMap, hash_map::Entry},
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering},
    },
    time::{Duration, Instant, SystemTime},
};

use bytes::Bytes;
use foldhash::fast::RandomState;
use futures::FutureExt;
use holdfast_proto::{
    spans::{AttemptSpan, Spans},
    v1::{self, attempt_outcome::Kind},
};
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{Notify, Semaphore},
};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, field};

use super::{
    assignment::{AssignedBy, Assignment, ReadOutput},
    emitter::Emitter,
    failures::Failures,
    lease::{LeaseTimes, STOP_GRACE},
    messages::{DriverSender, NodeSender, ToDriver, ToNode},
    metrics::{AttemptMetrics, outcome_name},
    saver::Saver,
    unanswered,
};
use crate::{
    call::in_step_of,
    codec::Payloads,
    digest,
    error::{self, StepError, StepResult},
    step_cx::{App, Attempt, StepCx},
    time::millis,
};
use overdue::Timeout;

/// The partition and the fence of an attempt.
type Lease = (u32, u64);

struct ActiveAttempt {
    run: String,
    entry: u32,
    step: Arc<str>,
    assigned_by: AssignedBy,
    /// The body has ended, but the node has not answered the report.
    has_ended: bool,
    /// The body has ended, so the attempt does no work that could outlast its lease. Its outcome waits for its batches.
    is_emitting_rest: bool,
    /// The node has asked to confirm its end.
    is_end_awaited: bool,
    timeout: Option<Timeout>,
    stop: CancellationToken,
}

impl ActiveAttempt {
    fn is_working(&self) -> bool {
        !self.has_ended && !self.is_emitting_rest
    }

    fn describe(&self, fence: u64) -> String {
        format!("step {} of run {} (fence {fence})", self.step, self.run)
    }
}

struct Shared {
    handle: Handle,
    app: Option<App>,
    attempts: Mutex<HashMap<Lease, ActiveAttempt, RandomState>>,
    /// Cancelled when attempts may know that the worker shuts down.
    shutdown: CancellationToken,
    /// All attempts were stopped, and no others start.
    is_shut_down: AtomicBool,
    keeps_overdue_leases: AtomicBool,
    failures: Failures,
    /// The number of attempts whose outcome was not sent yet.
    running: AtomicUsize,
    /// Notified when the last of them has ended.
    last_ended: Notify,
    /// Notified when a node has answered the report of an attempt.
    answered: Notify,
    free_slots: Arc<AtomicI64>,
    /// The free places of a worker with a capacity. Nodes grant no more, but they cannot count the attempts of a session
    /// that has ended, which may still be stopping.
    places: OnceLock<Semaphore>,
    lease_times: LeaseTimes,
    nodes: NodeSender,
    drivers: Mutex<Option<DriverSender>>,
    metrics: AttemptMetrics,
    spans: Option<Arc<Spans>>,
    payloads: Payloads,
}

#[derive(Clone)]
pub(super) struct Executor(Arc<Shared>);

impl Executor {
    /// Creates an executor for the current Tokio runtime.
    pub(super) fn new(
        app: Option<App>,
        free_slots: Arc<AtomicI64>,
        lease_times: LeaseTimes,
        nodes: NodeSender,
        drivers: DriverSender,
        spans: Option<Arc<Spans>>,
        payloads: Payloads,
    ) -> Self {
        Self(Arc::new(Shared {
            handle: Handle::current(),
            app,
            attempts: Mutex::default(),
            shutdown: CancellationToken::new(),
            is_shut_down: AtomicBool::new(false),
            keeps_overdue_leases: AtomicBool::new(false),
            failures: Failures::default(),
            running: AtomicUsize::new(0),
            last_ended: Notify::new(),
            answered: Notify::new(),
            free_slots,
            places: OnceLock::new(),
            lease_times,
            nodes,
            drivers: Mutex::new(Some(drivers)),
            metrics: AttemptMetrics::default(),
            spans,
            payloads,
        }))
    }

    /// Sets the capacity. Call this before the first attempt starts.
    pub(super) fn limit_to(&self, capacity: u32) {
        self.0
            .places
            .get_or_init(|| Semaphore::new(capacity as usize));
    }

    /// Drops the sender to the driver thread, which ends when all senders are dropped.
    pub(super) fn disconnect(&self) {
        *self.0.drivers.lock() = None;
        self.0.failures.announce_all();
    }

    pub(super) fn payloads(&self) -> &Payloads {
        &self.0.payloads
    }

    pub(super) fn failures(&self) -> &Failures {
        &self.0.failures
    }

    pub(super) fn send_to_node(&self, partition: u32, message: ToNode) {
        self.0.nodes.send(partition, message);
    }

    pub(super) fn send_to_driver(&self, message: ToDriver) {
        if let Some(drivers) = &*self.0.drivers.lock() {
            drivers.send(message);
        }
    }

    /// Starts an attempt, unless one was started under the same fence.
    pub(super) fn start(&self, assignment: Assignment) {
        let stop = CancellationToken::new();
        if !self.register(&assignment, &stop) {
            return;
        }
        let partition = assignment.run.partition;
        let is_shut_down = self.0.is_shut_down.load(Ordering::Relaxed);
        // If the process was frozen, the lease may have ended in the meantime.
        if is_shut_down || self.0.lease_times.watch(partition).is_over() {
            let kind = Some(Kind::Stopped(v1::Empty {}));
            return self.send_outcome(
                assignment,
                v1::AttemptOutcome {
                    kind,
                    ..Default::default()
                },
            );
        }
        let executor = self.clone();
        self.0.handle.spawn(async move {
            let cx = executor.step_cx(&assignment, stop);
            let outcome = executor.execute(&assignment, cx.clone()).await;
            let traceback = cx.0.traceback.get().cloned().unwrap_or_default();
            let read_key = cx.0.has_read_key.load(Ordering::Relaxed);
            executor.send_outcome(
                assignment,
                v1::AttemptOutcome {
                    kind: Some(outcome),
                    traceback,
                    read_key,
                },
            );
        });
    }

    /// Notes that an attempt is running. Returns false if its fence is known.
    fn register(&self, assignment: &Assignment, stop: &CancellationToken) -> bool {
        let lease = (assignment.run.partition, assignment.grant.fence);
        let attempt = ActiveAttempt {
            run: assignment.run.run.clone(),
            entry: assignment.grant.entry,
            step: Arc::clone(&assignment.body.step),
            assigned_by: assignment.assigned_by,
            has_ended: false,
            is_emitting_rest: false,
            is_end_awaited: false,
            timeout: self.timeout(&assignment.grant),
            stop: stop.clone(),
        };
        match self.0.attempts.lock().entry(lease) {
            Entry::Occupied(_) => return false,
            Entry::Vacant(place) => place.insert(attempt),
        };
        let slots = slots_of(assignment);
        self.0.free_slots.fetch_sub(slots, Ordering::Relaxed);
        self.0.running.fetch_add(1, Ordering::Relaxed);
        true
    }

    /// Whether an attempt was started under this fence, and its outcome has no answer yet.
    pub(super) fn has_started(&self, partition: u32, fence: u64) -> bool {
        self.0.attempts.lock().contains_key(&(partition, fence))
    }

    async fn execute(&self, assignment: &Assignment, cx: StepCx) -> Kind {
        let (run, step) = (&assignment.run.run, &assignment.body.step);
        let (started_at, started) = (SystemTime::now(), Instant::now());
        self.0.metrics.started();
        let stop = cx.0.stop.clone();
        let saver = Arc::clone(&cx.0.saver);
        let attempt_cx = cx.clone();
        let running = async {
            let timeout = timeout_of(&assignment.grant);
            let times_out_at =
                timeout.and_then(|time| tokio::time::Instant::now().checked_add(time));
            let body = run_body(assignment, cx, stop, self.0.places.get());
            let mut outcome = in_step_of(run.clone(), body).await;
            if times_out_at.is_some_and(|at| at <= tokio::time::Instant::now()) {
                outcome = unanswered::judge_after_timeout(assignment, outcome);
            }
            self.encode_output(outcome, assignment)
        };
        #[cfg(feature = "testing")]
        let running = crate::call::as_attempt(assignment.grant.fence, running);
        let (item, attempt) = (assignment.body.item, assignment.grant.attempt);
        let span = assignment.body.caller.in_scope(|| {
            tracing::info_span!(
                "attempt",
                run,
                step = &**step,
                item,
                attempt,
                outcome = field::Empty
            )
        });
        // The body of a stopped attempt is dropped, and its destructors or the codec may panic. The attempt is over all
        // the same.
        let running = AssertUnwindSafe(running.instrument(span.clone()));
        let outcome = running.catch_unwind().await;
        let mut outcome = outcome.unwrap_or_else(|panic| panicked(&*panic));
        if let Some(emitter) = attempt_cx.0.emitter.get()
            && let Some(error) = self.emit_rest(assignment, emitter, &outcome).await
        {
            outcome = outcome_of(Err(error), &attempt_cx, assignment.read_output);
        }
        span.record("outcome", outcome_name(&outcome));
        cut_texts(&mut outcome);
        if !matches!(outcome, Kind::Done(_)) {
            saver.send_progress(); // before the outcome, because the next attempt may begin at once
        }
        self.0.failures.add(assignment, &outcome);
        self.0.metrics.ended(step, started.elapsed(), &outcome);
        if let Some(spans) = &self.0.spans {
            spans.send_attempt(&AttemptSpan {
                trace: assignment.trace_origin.trace(run),
                run,
                step,
                grant: &assignment.grant,
                began: started_at,
                kind: &outcome,
                outcome: outcome_name(&outcome),
            });
        }
        outcome
    }

    /// Waits until the batches of an attempt are stored, so that they come before those of later steps. Returns the
    /// error that replaces the success of the attempt if the cluster has refused one.
    async fn emit_rest(
        &self,
        assignment: &Assignment,
        emitter: &Emitter,
        outcome: &Kind,
    ) -> Option<StepError> {
        if matches!(outcome, Kind::Stopped(_)) {
            emitter.abandon();
            return None;
        }
        let lease = (assignment.run.partition, assignment.grant.fence);
        if let Some(attempt) = self.0.attempts.lock().get_mut(&lease) {
            attempt.is_emitting_rest = true;
        }
        let failure = emitter.finish().await?;
        // A success stays one after a lost lease, or its effect would be repeated, or not undone.
        let is_refusal = !matches!(failure, StepError::Stopped);
        (is_refusal && matches!(outcome, Kind::Done(_))).then_some(failure)
    }

    /// Encodes the output of an attempt that a node has assigned. A driver gets it as it is, and encodes it later.
    ///
    /// If the output is too large, also once it is encoded, or if the codec panics, the step is left to a person. It
    /// would otherwise be executed again and again.
    fn encode_output(&self, outcome: Kind, assignment: &Assignment) -> Kind {
        let Kind::Done(output) = &outcome else {
            return outcome;
        };
        let max = digest::LARGE_VALUE_BYTES_MAX;
        let what = "the step is done, but its output";
        let encode = || {
            digest::check_size_below(what, output, max)
                .and_then(|()| self.0.payloads.encode_below(what, output, max))
        };
        let encoded = catch_unwind(AssertUnwindSafe(encode)).unwrap_or_else(|panic| {
            let why = error::panic_text(&*panic);
            Err(format!("{what} cannot be encoded: {why}"))
        });
        match encoded {
            Ok(Some(encoded)) if assignment.assigned_by == AssignedBy::Node => Kind::Done(encoded),
            Ok(_) => outcome,
            Err(message) => unrecorded("OUTPUT_TOO_LARGE", message),
        }
    }

    fn step_cx(&self, assignment: &Assignment, stop: CancellationToken) -> StepCx {
        let grant = &assignment.grant;
        // An empty one stays, because it says that the step has completed.
        let mut output_of_step = assignment.output_of_step.clone();
        if let Some(output) = &mut output_of_step {
            self.0.payloads.decode(output);
        }
        StepCx(Arc::new(Attempt {
            trace_origin: assignment.trace_origin,
            is_traced: self.0.spans.is_some(),
            step: Arc::clone(&assignment.body.step),
            key: grant.idempotency_key.clone(),
            fence: grant.fence,
            attempt: grant.attempt,
            progress: self.decode(&grant.progress),
            stop,
            shutdown: self.0.shutdown.clone(),
            is_in_guest: AtomicBool::new(false),
            traceback: OnceLock::new(),
            #[cfg(feature = "host")]
            item: assignment.body.item,
            #[cfg(feature = "host")]
            usage: assignment.usage,
            #[cfg(feature = "host")]
            lease_ends_at: self.lease_end_of(assignment),
            app: self.0.app.clone(),
            has_left_out_progress: AtomicBool::new(false),
            has_read_key: AtomicBool::new(false),
            saver: Arc::new(Saver::new(
                self.0.nodes.clone(),
                assignment.run.clone(),
                grant,
                self.decode(&grant.saved),
            )),
            emitter: OnceLock::new(),
            saved_by_step: self.decode(&assignment.saved_by_step),
            output_of_step,
            lease: self.0.lease_times.watch(assignment.run.partition),
            payloads: self.0.payloads.clone(),
        }))
    }

    /// When the timeout of an attempt ends its lease, if it does.
    #[cfg(feature = "host")]
    fn lease_end_of(&self, assignment: &Assignment) -> Option<Instant> {
        timeout_of(&assignment.grant)?; // most steps have none, and need no lock
        let lease = (assignment.run.partition, assignment.grant.fence);
        self.0
            .attempts
            .lock()
            .get(&lease)?
            .timeout
            .as_ref()?
            .lease_end()
    }

    /// Decodes a value that an earlier attempt has recorded, or the step to undo. None: it is empty.
    fn decode(&self, value: &Bytes) -> Option<Bytes> {
        let mut value = value.clone();
        self.0.payloads.decode(&mut value);
        Some(value).filter(|value| !value.is_empty())
    }

    /// Sends the outcome of an attempt to the driver or the node that has assigned it.
    fn send_outcome(&self, assignment: Assignment, outcome: v1::AttemptOutcome) {
        let slots = slots_of(&assignment);
        let Assignment { run, grant, .. } = assignment;
        let (entry, fence) = (grant.entry, grant.fence);
        let lease = (run.partition, fence);
        let outcome = Some(outcome);
        match assignment.assigned_by {
            AssignedBy::Driver => {
                let attempt = self.0.attempts.lock().remove(&lease);
                if attempt.is_some_and(|attempt| attempt.is_end_awaited) {
                    self.send_stopped(run.partition, fence);
                }
                self.0.free_slots.fetch_add(slots, Ordering::Relaxed);
                let result = v1::StepResult {
                    entry,
                    fence,
                    outcome,
                };
                self.send_to_driver(ToDriver::StepResult(run, result));
            }
            AssignedBy::Node => {
                if let Some(attempt) = self.0.attempts.lock().get_mut(&lease) {
                    attempt.has_ended = true;
                }
                self.0.free_slots.fetch_add(slots, Ordering::Relaxed);
                let report = v1::Report {
                    run: run.run,
                    entry,
                    fence,
                    outcome,
                };
                self.0.nodes.send(run.partition, ToNode::Report(report));
            }
        }
        // This comes last: a shutdown that waits for the end of all attempts then knows that their outcomes are on
        // their way.
        if self.0.running.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.last_ended.notify_waiters();
        }
    }

    /// Forgets an attempt whose report the node has answered. The node does not assign it again.
    pub(super) fn forget_reported(&self, partition: u32, fence: u64) {
        self.0.attempts.lock().remove(&(partition, fence));
        self.0.answered.notify_waiters();
    }

    /// Stops all attempts of a partition, and forgets those that only had to be reported.
    pub(super) fn end_session(&self, partition: u32) {
        self.stop_all(partition);
        self.0
            .attempts
            .lock()
            .retain(|(in_partition, _), attempt| *in_partition != partition || !attempt.has_ended);
        self.0.answered.notify_waiters();
    }

    pub(super) fn stop(&self, partition: u32, fence: u64) {
        if let Some(attempt) = self.0.attempts.lock().get(&(partition, fence)) {
            attempt.stop.cancel();
        }
    }

    /// Stops an attempt, and informs the node as soon as it has ended. For one that the node has assigned, the report
    /// does that.
    pub(super) fn confirm_stop(&self, partition: u32, fence: u64) {
        let mut attempts = self.0.attempts.lock();
        let Some(attempt) = attempts.get_mut(&(partition, fence)) else {
            return self.send_stopped(partition, fence);
        };
        attempt.is_end_awaited = true;
        attempt.stop.cancel();
        // Its places end with its lease.
        if attempt
            .timeout
            .as_ref()
            .is_some_and(Timeout::has_ended_lease)
        {
            self.send_stopped(partition, fence);
        }
    }

    fn send_stopped(&self, partition: u32, fence: u64) {
        let stopped = v1::from_worker::Message::Return(v1::Return {
            stopped: vec![fence],
            ..v1::Return::default()
        });
        self.send_to_node(partition, ToNode::Message(stopped.into()));
    }

    /// Stops all attempts of a run that its driver has started.
    pub(super) fn stop_run(&self, partition: u32, run: &str) {
        for ((in_partition, _), attempt) in &*self.0.attempts.lock() {
            let is_local = attempt.assigned_by == AssignedBy::Driver;
            if *in_partition == partition && attempt.run == run && is_local {
                attempt.stop.cancel();
            }
        }
    }

    /// Tells all attempts, also later ones, that the worker shuts down. They may continue.
    pub(super) fn announce_shutdown(&self) {
        self.0.shutdown.cancel();
    }

    /// Stops all attempts, and starts no others.
    pub(super) fn shut_down(&self) {
        // An attempt that is registered after the others were stopped finds the flag.
        self.0.is_shut_down.store(true, Ordering::Relaxed);
        let attempts = self.0.attempts.lock();
        attempts.values().for_each(|attempt| attempt.stop.cancel());
    }

    /// Stops all attempts of a partition. Returns their number.
    pub(super) fn stop_all(&self, partition: u32) -> usize {
        let attempts = self.0.attempts.lock();
        let running = attempts.iter().filter(|((in_partition, _), attempt)| {
            *in_partition == partition && !attempt.has_ended
        });
        running.map(|(_, attempt)| attempt.stop.cancel()).count()
    }

    /// Waits until no attempt is running.
    pub(super) async fn idle(&self) {
        loop {
            let last_ended = self.0.last_ended.notified(); // first, so that no notification is missed
            if self.0.running.load(Ordering::Acquire) == 0 {
                return;
            }
            last_ended.await; // another attempt may have started since
        }
    }

    /// Waits until nodes have answered the reports of all attempts that have ended.
    pub(super) async fn reported(&self) {
        loop {
            let answered = self.0.answered.notified(); // first, so that no notification is missed
            let has_ended = |attempt: &ActiveAttempt| attempt.has_ended;
            if !self.0.attempts.lock().values().any(has_ended) {
                return;
            }
            answered.await;
        }
    }

    /// Describes the attempts of a partition that are running.
    pub(super) fn running_attempts(&self, partition: u32) -> Vec<String> {
        let attempts = self.0.attempts.lock();
        let mut descriptions: Vec<String> = attempts
            .iter()
            .filter(|((in_partition, _), attempt)| {
                *in_partition == partition && attempt.is_working()
            })
            .map(|((_, fence), attempt)| attempt.describe(*fence))
            .collect();
        descriptions.sort();
        descriptions
    }

    /// The attempts that a node has assigned and whose reports it has not answered, for a `Hello` message.
    pub(super) fn held_steps(&self, partition: u32) -> Vec<v1::HeldStep> {
        let attempts = self.0.attempts.lock();
        attempts
            .iter()
            .filter(|((in_partition, _), attempt)| {
                *in_partition == partition && attempt.assigned_by == AssignedBy::Node
            })
            .map(|((_, fence), attempt)| v1::HeldStep {
                run: attempt.run.clone(),
                entry: attempt.entry,
                fence: *fence,
            })
            .collect()
    }
}

fn timeout_of(grant: &v1::Grant) -> Option<Duration> {
    (grant.timeout_ms > 0).then(|| Duration::from_millis(grant.timeout_ms))
}

/// The items of a map need no slot, because their workflow limits their number itself.
fn slots_of(assignment: &Assignment) -> i64 {
    i64::from(assignment.body.item.is_none())
}

/// Runs the body of an attempt until it ends, exceeds its timeout, or does not react to a stop.
async fn run_body(
    assignment: &Assignment,
    cx: StepCx,
    stop: CancellationToken,
    places: Option<&Semaphore>,
) -> Kind {
    // Blocking work that the body has started learns from its `StepCx` that the attempt is over.
    let _ended = stop.drop_guard_ref();
    let attempt = cx.clone();
    // The body is created inside the future, so that a panic before its first await is caught as well.
    let body = async {
        let _place = match places {
            Some(places) => Some(
                stop.run_until_cancelled(places.acquire())
                    .await
                    .ok_or(StepError::Stopped)?,
            ),
            None => None,
        };
        let result = assignment.body.start(cx).await;
        result.map_err(|error| unanswered::judge_error(assignment, &attempt, error))
    };
    let body = AssertUnwindSafe(body).catch_unwind();
    let mut body = pin!(body.map(|ended| match ended {
        Ok(result) => outcome_of(result, &attempt, assignment.read_output),
        Err(panic) => panicked(&*panic),
    }));
    let stopped = async {
        stop.cancelled().await;
        tokio::time::sleep(STOP_GRACE).await;
    };
    let timeout = timeout_of(&assignment.grant);
    let timed_out = async {
        match timeout {
            Some(timeout) => tokio::time::sleep(timeout).await,
            None => std::future::pending().await,
        }
    };
    let aborted = tokio::select! {
        biased;
        outcome = &mut body => return outcome,
        () = stopped => Kind::Stopped(v1::Empty {}),
        () = timed_out => Kind::Retryable(v1::Retryable {
            message: format!("timed out after {:?}", timeout.unwrap_or_default()),
            after_ms: 0,
            not_yet: false,
        }),
    };
    if !attempt.0.is_in_guest.load(Ordering::Relaxed) {
        return aborted;
    }
    // Dropping the body would not end the work of a guest, and the next attempt could begin beside it.
    stop.cancel();
    match body.await {
        Kind::Stopped(_) => aborted,
        outcome => outcome,
    }
}

fn panicked(panic: &(dyn Any + Send)) -> Kind {
    Kind::Panicked(v1::Failure {
        code: "PANICKED".to_owned(),
        message: error::panic_text(panic),
    })
}

fn outcome_of(result: StepResult<Bytes>, cx: &StepCx, read_output: ReadOutput) -> Kind {
    let read_output = |output| match read_output(output) {
        // The finding of a probe is of another type.
        Kind::Terminal(v1::Failure { code, message }) => {
            let message = cx.hide_cause("its finding cannot be read", message);
            Kind::Terminal(v1::Failure { code, message })
        }
        outcome => outcome,
    };
    match result {
        Ok(output) => read_output(output),
        Err(StepError::Retryable { message, after }) => Kind::Retryable(v1::Retryable {
            message,
            after_ms: after.map_or(0, millis),
            not_yet: false,
        }),
        Err(StepError::Unanswered(message)) => Kind::Retryable(v1::Retryable {
            message,
            ..v1::Retryable::default()
        }),
        Err(error @ StepError::NotYet { after }) => Kind::Retryable(v1::Retryable {
            message: error.to_string(),
            after_ms: millis(after).max(1),
            not_yet: true,
        }),
        Err(StepError::Terminal { code, message }) => Kind::Terminal(v1::Failure { code, message }),
        Err(StepError::Throttled {
            limit,
            after,
            message,
        }) => Kind::Throttled(v1::Throttled {
            limit,
            after_ms: millis(after),
            message,
        }),
        Err(StepError::Stopped) => Kind::Stopped(v1::Empty {}),
        Err(StepError::Unsure(message)) => unrecorded("OUTCOME_UNKNOWN", message),
        Err(StepError::Unrecorded(why)) => {
            let what = "the step is done, but its output cannot be recorded";
            let why = cx.hide_cause(what, why);
            unrecorded("OUTPUT_TYPE", format!("{what}: {why}"))
        }
    }
}

/// The outcome of a step that is done, but whose output cannot be recorded. It must be neither repeated nor undone
/// before a person has looked at it.
fn unrecorded(code: &str, message: String) -> Kind {
    Kind::Unsure(v1::Failure {
        code: code.to_owned(),
        message,
    })
}

/// Cuts long texts, such as a whole page that an API has sent with its error, to the size that nodes store.
fn cut_texts(outcome: &mut Kind) {
    let cut_as_text = |message: &mut String| {
        *message = error::details::as_text(message);
        error::cut(message);
    };
    match outcome {
        Kind::Retryable(error) => cut_as_text(&mut error.message),
        Kind::Throttled(error) => {
            error::cut(&mut error.limit);
            cut_as_text(&mut error.message);
        }
        Kind::Panicked(failure) | Kind::Unsure(failure) => {
            error::cut(&mut failure.code);
            cut_as_text(&mut failure.message);
        }
        Kind::Terminal(failure) => {
            error::cut(&mut failure.code);
            error::cut(&mut failure.message);
        }
        Kind::Done(_) | Kind::Stopped(_) | Kind::Absent(_) => {}
    }
}

#[cfg(test)]
mod tests;
