//! `RunningWorker`: starts the threads of a worker, and shuts them down.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::AtomicI64},
    time::{Duration, Instant},
};

use futures::FutureExt;
use holdfast_proto::spans::Spans;
use parking_lot::Mutex;
use tokio::{
    runtime::{Handle, Runtime},
    sync::{
        mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
        oneshot,
    },
};
use tokio_util::sync::CancellationToken;

use super::{
    driver_thread,
    executor::Executor,
    function_watchdog::FunctionWatchdog,
    intake::Intake,
    lease::{LeaseTimes, STOP_GRACE},
    lease_watchdog::{LeaseWatchdog, OnOverrun},
    messages::{DriverSender, LeftSteps, NodeSender, ToDriver, ToNode},
    registry::Registry,
    replay_requests::IncompleteReplays,
    runtime_watchdog,
    shares::Shares,
    stream::{HeldRuns, PartitionStream, PendingSaves},
    stuck::{Stuck, end_process, guard},
};
use crate::{call::Caller, error::ClientError, notice, step_cx::App};

/// After this time, a shutdown no longer waits for steps that were aborted.
const ABORTED_WITHIN: Duration = Duration::from_millis(500);
/// Even if the grace period is over, a shutdown waits this long until the last step results are recorded.
const RECORDED_WITHIN: Duration = Duration::from_secs(2);
/// After this time, a shutdown no longer waits for the driver thread, which a workflow function may block.
const DRIVER_ENDS_WITHIN: Duration = Duration::from_secs(1);
/// A step that was granted before the node learned of the drain has started after this time.
const LAST_STEP_WITHIN: Duration = Duration::from_millis(500);
const HAS_SHUT_DOWN: &str = "it has shut down for a step that went on long after its timeout";

/// The settings of a worker, as the program has built them.
pub(super) struct Settings {
    pub(super) caller: Caller,
    pub(super) registry: Registry,
    pub(super) app: Option<App>,
    pub(super) grace: Duration,
    pub(super) stuck: Stuck,
    /// False in a test cluster, and in a host, where only the guest can end a step.
    pub(super) may_end_process: bool,
}

pub(super) struct RunningWorker {
    parts: Parts,
    grace: Duration,
    may_end_process: bool,
    stream_thread: std::thread::JoinHandle<()>,
    /// Notified when the driver thread has ended.
    driver_ended: oneshot::Receiver<()>,
    /// The first error ends the worker.
    failures: UnboundedReceiver<ClientError>,
    spans: Option<Arc<Spans>>,
}

/// What the threads of a worker share.
struct Parts {
    registry: Arc<Registry>,
    executor: Executor,
    drivers: DriverSender,
    lease_times: LeaseTimes,
    intake: Arc<Mutex<Intake>>,
    shares: Option<Arc<Mutex<Shares>>>,
    /// Cancelled when the worker stops taking new work.
    shutting_down: CancellationToken,
    /// Cancelled when an attempt has not stopped a minute after its timeout.
    stuck: CancellationToken,
    /// Cancelled when the last steps get their grace period.
    closing: CancellationToken,
    /// Cancelled when nodes have recorded everything that the worker has begun.
    all_recorded: CancellationToken,
    /// Cancelled when the worker has finished its work.
    closed: CancellationToken,
    /// Ends the worker with an error.
    failure: UnboundedSender<ClientError>,
}

impl Parts {
    /// Drivers learn of a shutdown before attempts do, or they would start a step again that has handed itself over.
    fn begin_to_leave(&self, steps: LeftSteps) {
        self.drivers.send(ToDriver::Leave(steps));
        self.executor.announce_shutdown();
    }

    fn lease_watchdog(&self, partition: u32, on_overrun: &OnOverrun) -> LeaseWatchdog {
        LeaseWatchdog {
            partition,
            lease_times: self.lease_times.clone(),
            executor: self.executor.clone(),
            is_of_guest: self.registry.guest.is_some(),
            stuck: self.stuck.clone(),
            closing: self.closing.clone(),
            closed: self.closed.clone(),
            on_overrun: Arc::clone(on_overrun),
        }
    }

    fn stream(
        &self,
        partition: u32,
        caller: Caller,
        inbox: UnboundedReceiver<ToNode>,
    ) -> PartitionStream {
        PartitionStream {
            partition,
            caller,
            registry: Arc::clone(&self.registry),
            drivers: self.drivers.clone(),
            executor: self.executor.clone(),
            inbox,
            lease_times: self.lease_times.clone(),
            shutting_down: self.shutting_down.clone(),
            all_recorded: self.all_recorded.clone(),
            closed: self.closed.clone(),
            failure: self.failure.clone(),
            intake: Arc::clone(&self.intake),
            shares: self.shares.clone(),
            session: 0,
            held_runs: HeldRuns::default(),
            reports: HashMap::new(),
            saves: PendingSaves::default(),
            batches: PendingSaves::default(),
            progress: HashMap::new(),
            replays: IncompleteReplays::default(),
            forgotten: 0,
        }
    }

    /// Starts the thread of the work streams and the watchdogs.
    fn start_streams(
        &self,
        caller: &Caller,
        inboxes: Vec<UnboundedReceiver<ToNode>>,
        on_overrun: &OnOverrun,
        function_watchdog: FunctionWatchdog,
    ) -> std::thread::JoinHandle<()> {
        let of_partition = |(partition, inbox)| {
            // A connection belongs to the runtime that has made it, so the streams need a caller of their own.
            let stream = self.stream(partition, caller.with_new_connections(), inbox);
            (stream, self.lease_watchdog(partition, on_overrun))
        };
        let (streams, lease_watchdogs) = (1..).zip(inboxes).map(of_partition).unzip();
        // No step runs on the loop of a host.
        let steps = (!self.registry.drives_on_loop).then(Handle::current);
        std::thread::Builder::new()
            .name("holdfast-stream".to_owned())
            .spawn(move || run_streams(streams, lease_watchdogs, function_watchdog, steps))
            .expect("a thread can be started")
    }
}

impl RunningWorker {
    pub(super) fn start(settings: Settings, partitions: u32) -> Self {
        let registry = Arc::new(settings.registry);
        let unattached = (1..=partitions).collect();
        registry.unattached.send_replace(Some(unattached));
        let spans = Spans::from_env(&registry.queue, crate::notice::error).map(Arc::new);
        let free_slots = Arc::new(AtomicI64::new(i64::from(registry.slots())));
        let lease_times = LeaseTimes::new(partitions);
        let (nodes, inboxes) = NodeSender::new(partitions);
        let (drivers, driver_inbox) = DriverSender::new();
        let executor = Executor::new(
            settings.app,
            Arc::clone(&free_slots),
            lease_times.clone(),
            nodes.clone(),
            drivers.clone(),
            spans.clone(),
            settings.caller.payloads().clone(),
        );
        if let Some(capacity) = registry.capacity {
            executor.limit_to(capacity);
        }
        if settings.stuck == Stuck::Exit {
            executor.keep_overdue_leases();
        }
        let shutting_down = CancellationToken::new();
        let (function_watchdog, driver_ended) = driver_thread::start(
            driver_inbox,
            Arc::clone(&registry),
            nodes,
            executor.clone(),
            free_slots,
            spans.clone(),
            shutting_down.clone(),
        );
        let (failure, failures) = unbounded_channel();
        let divided = registry.capacity.filter(|_| partitions > 1);
        let parts = Parts {
            shares: divided.map(|capacity| Arc::new(Mutex::new(Shares::new(capacity, partitions)))),
            registry,
            executor,
            drivers,
            lease_times,
            intake: Arc::new(Mutex::new(Intake::new(partitions))),
            shutting_down,
            stuck: CancellationToken::new(),
            closing: CancellationToken::new(),
            all_recorded: CancellationToken::new(),
            closed: CancellationToken::new(),
            failure,
        };
        let on_overrun = if settings.may_end_process {
            settings.stuck.on_overrun()
        } else {
            Stuck::GoOn.on_overrun()
        };
        let stream_thread =
            parts.start_streams(&settings.caller, inboxes, &on_overrun, function_watchdog);
        Self {
            parts,
            grace: settings.grace,
            may_end_process: settings.may_end_process,
            stream_thread,
            driver_ended,
            failures,
            spans,
        }
    }

    pub(super) fn registry(&self) -> Arc<Registry> {
        Arc::clone(&self.parts.registry)
    }

    /// Waits until `stop` resolves, the worker is drained, an attempt is stuck or the API key does not permit the work,
    /// and then shuts the worker down.
    pub(super) async fn run_until(
        mut self,
        mut stop: impl Future<Output = ()> + Unpin,
    ) -> Result<(), ClientError> {
        let mut exits = false;
        let (grace, ended) = tokio::select! {
            () = &mut stop => (self.grace, Ok(())),
            () = self.parts.shutting_down.cancelled() => (self.drain(stop).await, Ok(())),
            () = self.parts.stuck.cancelled() => {
                exits = self.may_end_process;
                (self.grace, Err(ClientError::Unavailable(HAS_SHUT_DOWN.to_owned())))
            }
            Some(error) = self.failures.recv() => (Duration::ZERO, Err(error)),
        };
        // Steps may block all threads of the program's runtime, whose timers would not fire then.
        let shut_down = move || new_runtime().block_on(self.shut_down(grace));
        drop(tokio::task::spawn_blocking(shut_down).await);
        if exits {
            // The attempt has returned at the last moment, but only a supervisor starts this worker again.
            end_process(&format!("this worker ends, because {HAS_SHUT_DOWN}"));
        }
        ended
    }

    /// Ends the threads of this worker, as if its process had died. Its steps end with their runtime.
    #[cfg(feature = "testing")]
    pub(super) fn kill(self) {
        // Those steps never report their end, so a watchdog would wait for them for a whole term.
        self.parts.lease_times.forget_all();
        self.parts.closed.cancel();
        self.parts.executor.disconnect();
    }

    /// Waits for the steps of a worker that is drained, for as long as the drain allows or until `stop` resolves.
    /// Returns how much longer the steps may take.
    async fn drain(&self, stop: impl Future<Output = ()>) -> Duration {
        tracing::info!("this worker is being drained, and finishes its steps");
        self.parts.begin_to_leave(LeftSteps::Items);
        tokio::select! {
            () = self.all_steps_ended() => self.grace,
            () = self.parts.registry.drain_timed_out() => Duration::ZERO,
            () = self.parts.stuck.cancelled() => self.grace,
            () = stop => self.grace,
        }
    }

    /// Waits until no step is running, and none can start any more.
    async fn all_steps_ended(&self) {
        loop {
            self.parts.executor.idle().await;
            tokio::time::sleep(LAST_STEP_WITHIN).await;
            if self.parts.executor.idle().now_or_never().is_some() {
                return;
            }
        }
    }

    /// Finishes or stops all steps, and returns the leases of this worker. A lease is returned only after its step is
    /// over, because the step could otherwise run twice at the same time.
    async fn shut_down(self, grace: Duration) {
        let Self {
            parts,
            stream_thread,
            driver_ended,
            spans,
            ..
        } = self;
        let started = Instant::now();
        parts.closing.cancel();
        parts.shutting_down.cancel();
        let left = match parts.registry.capacity {
            Some(_) => LeftSteps::Parallel,
            None => LeftSteps::Items,
        };
        parts.begin_to_leave(left);
        drop(tokio::time::timeout(grace, parts.executor.idle_or_stuck()).await);
        // As long as this worker drives a run, nodes grant it the next steps, and those that it has stopped. Nothing
        // would stop them once this function has returned.
        parts.drivers.send(ToDriver::Leave(LeftSteps::All));
        parts.executor.shut_down();
        let aborted = STOP_GRACE + ABORTED_WITHIN;
        let all_ended = tokio::time::timeout(aborted, parts.executor.idle()).await;
        let (flush, flushed) = oneshot::channel();
        parts.drivers.send(ToDriver::Flush(flush));
        let recorded = async { tokio::join!(flushed, parts.executor.reported()) };
        // If the leader changes, the next one gets the results that the last one has not answered.
        let rest_of_grace = grace.saturating_sub(started.elapsed());
        let recorded = tokio::time::timeout(rest_of_grace.max(RECORDED_WITHIN), recorded).await;
        // A step that could not be stopped may still be running, so the node must not learn that the rest has never begun.
        if all_ended.is_ok() && matches!(recorded, Ok((Ok(true), ()))) {
            parts.all_recorded.cancel();
        }
        parts.closed.cancel();
        parts.executor.disconnect();
        drop(parts); // the driver thread ends once all senders are dropped
        drop(tokio::task::spawn_blocking(move || drop(stream_thread.join())).await);
        drop(tokio::time::timeout(DRIVER_ENDS_WITHIN, driver_ended).await);
        if let Some(spans) = spans {
            drop(tokio::task::spawn_blocking(move || spans.finish()).await);
        }
    }
}

/// A runtime that the steps of the worker cannot block.
fn new_runtime() -> Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime with one thread can be built")
}

fn run_streams(
    streams: Vec<PartitionStream>,
    lease_watchdogs: Vec<LeaseWatchdog>,
    function_watchdog: FunctionWatchdog,
    steps: Option<Handle>,
) {
    let runtime = new_runtime();
    runtime.block_on(async {
        let streams = streams.into_iter().map(|s| tokio::spawn(guard(s.run())));
        let watchdogs = lease_watchdogs
            .into_iter()
            .map(|w| tokio::spawn(guard(w.run())));
        let tasks: Vec<_> = streams.chain(watchdogs).collect();
        // It has to run as long as the streams, because new sessions and the shutdown wait for the driver thread.
        drop(tokio::spawn(guard(function_watchdog.run())));
        if let Some(steps) = steps {
            let runtime_watchdog = runtime_watchdog::run(steps, notice::threads_blocked);
            drop(tokio::spawn(runtime_watchdog));
        }
        futures::future::join_all(tasks).await;
    });
    runtime.shutdown_background(); // a thread may still look up the name of a node that is out of reach
}
