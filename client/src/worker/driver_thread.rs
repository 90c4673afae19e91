//! The driver thread, which executes the workflow functions of all runs of a worker.
//!
//! Workflow functions run outside of any async runtime. If one blocks the thread, `FunctionWatchdog` notices it and
//! another thread takes over. That thread reports what is in the outboxes of the runs, and replays their functions from
//! the journals.
//!
//! The functions of a guest run in another process, and cannot block the thread. So a host uses its loop instead.

mod drives;
mod to_nodes;

use std::{
    future::poll_fn,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, atomic::AtomicI64},
    time::{Duration, Instant, SystemTime},
};

use holdfast_proto::{
    spans::Spans,
    v1::{self, from_worker::Message},
};
use parking_lot::Mutex;
use tokio::sync::{mpsc::UnboundedReceiver, oneshot};
use tokio_util::sync::CancellationToken;

use super::{
    assignment::Assignment,
    driver::{Actions, Driver, DriverState, Outbox},
    executor::Executor,
    function_watchdog::{self, FunctionWatchdog, PollTracker},
    messages::{ByRun, LeftSteps, NodeSender, RunKey, ToDriver, ToNode},
    metrics::RunMetrics,
    registry::Registry,
    stuck::{end_after_panic, guard},
    suspended_runs::SuspendedRuns,
};
use crate::codec::Payloads;

/// After this time, drivers let the loop of a host read and write frames, even if more messages wait.
const LOOP_HELD_MAX: Duration = Duration::from_millis(5);

/// Starts the driver thread. The receiver is notified when the last driver thread has ended.
pub(super) fn start(
    inbox: UnboundedReceiver<ToDriver>,
    registry: Arc<Registry>,
    nodes: NodeSender,
    executor: Executor,
    free_slots: Arc<AtomicI64>,
    spans: Option<Arc<Spans>>,
    shutting_down: CancellationToken,
) -> (FunctionWatchdog, oneshot::Receiver<()>) {
    let (ended, has_ended) = oneshot::channel();
    let shared = Arc::new(Shared {
        registry,
        nodes,
        executor,
        free_slots,
        spans,
        shutting_down,
        inbox: Mutex::new(inbox),
        left_steps: Mutex::default(),
        outboxes: Mutex::default(),
        incomplete: Mutex::default(),
        returned: Mutex::default(),
        ended: Mutex::new(Some(ended)),
    });
    let tracker = if shared.registry.drives_on_loop {
        DriverThread::start_on_loop(&shared)
    } else {
        DriverThread::start(&shared, None)
    };
    let of_watchdog = Arc::clone(&shared);
    let replace_thread =
        move |blocked: &RunKey| DriverThread::start(&shared, Some(blocked.clone()));
    let watchdog = FunctionWatchdog::new(tracker, Box::new(replace_thread))
        .keeping_leases(move |run| of_watchdog.keep_lease(run));
    (watchdog, has_ended)
}

/// What survives the loss of a driver thread.
struct Shared {
    registry: Arc<Registry>,
    nodes: NodeSender,
    executor: Executor,
    free_slots: Arc<AtomicI64>,
    spans: Option<Arc<Spans>>,
    /// Cancelled when the worker stops taking new work.
    shutting_down: CancellationToken,
    inbox: Mutex<UnboundedReceiver<ToDriver>>,
    /// Not `None` once the worker shuts down.
    left_steps: Mutex<LeftSteps>,
    /// The outboxes of all runs that are driven.
    outboxes: Mutex<ByRun<Outbox>>,
    /// Drives whose journal has not arrived completely. If the next thread had only the last part, it could take that
    /// for the whole journal.
    incomplete: Mutex<ByRun<v1::Drive>>,
    /// The leases with which runs were returned although their steps may have begun. A node may still have them. All
    /// other runs are dropped after a node has ended their leases, or has recorded the results of all steps.
    returned: Mutex<ByRun<u64>>,
    ended: Mutex<Option<oneshot::Sender<()>>>,
}

impl Shared {
    /// Waits for the next message. None: all senders were dropped.
    fn receive(&self) -> Option<ToDriver> {
        self.inbox.lock().blocking_recv()
    }

    /// Returns the next message if it has arrived already.
    fn try_receive(&self) -> Option<ToDriver> {
        self.inbox.lock().try_recv().ok()
    }

    fn send(&self, partition: u32, message: Message) {
        self.nodes.send(partition, ToNode::Message(message.into()));
    }

    /// A node ends the lease of a driver that sends nothing for ten seconds. A function that takes longer could then
    /// neither finish nor be reported as blocking.
    fn keep_lease(&self, key: &RunKey) {
        if let Some(outbox) = self.outboxes.lock().get(key) {
            let heartbeat = v1::Progress {
                run: key.run.clone(),
                fence: outbox.fence(),
                ..v1::Progress::default()
            };
            self.send(key.partition, Message::Progress(heartbeat));
        }
    }

    fn end_drive(&self, partition: u32, fence: u64) {
        self.nodes.send(partition, ToNode::DriveEnded(fence));
    }
}

/// Starts a thread for workflow functions. Their panics are caught one by one, so any other panic ends the process.
fn start_thread(run: impl FnOnce() + Send + 'static) {
    let run = move || {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(run)) {
            end_after_panic(&*panic);
        }
    };
    let thread = std::thread::Builder::new().name("holdfast-driver".to_owned());
    drop(thread.spawn(run).expect("a thread can be started")); // `Shared::ended` says when it has ended
}

struct DriverThread {
    shared: Arc<Shared>,
    tracker: Arc<PollTracker>,
    /// Drivers are large, and each is moved several times.
    driven: ByRun<Box<Driver>>,
    /// The runs whose steps have ended during the present batch of messages.
    with_results: Vec<RunKey>,
    suspended: SuspendedRuns,
    /// Runs that were cancelled while they were suspended, until their guests have answered.
    cancelled: ByRun<Box<Driver>>,
    /// The partitions and fences of those among them whose end a test cluster waits for.
    unconfirmed_stops: Vec<(u32, u64)>,
    /// Notified as `ToDriver::Flush` says.
    flushes: Vec<oneshot::Sender<bool>>,
    metrics: RunMetrics,
}

impl DriverThread {
    fn new(shared: Arc<Shared>, tracker: Arc<PollTracker>) -> Self {
        tracker.track_this_thread();
        Self {
            shared,
            tracker,
            driven: ByRun::default(),
            with_results: Vec::new(),
            suspended: SuspendedRuns::default(),
            cancelled: ByRun::default(),
            unconfirmed_stops: Vec::new(),
            flushes: Vec::new(),
            metrics: RunMetrics::default(),
        }
    }

    /// Starts a thread. If a run has blocked the previous thread, the new one takes over all of its runs.
    fn start(shared: &Arc<Shared>, blocked_by: Option<RunKey>) -> Arc<PollTracker> {
        let tracker = Arc::<PollTracker>::default();
        let (shared, thread_tracker) = (Arc::clone(shared), Arc::clone(&tracker));
        start_thread(move || {
            let mut thread = Self::new(shared, thread_tracker);
            if let Some(run) = blocked_by {
                thread.take_over(&run);
            }
            while let Some(first) = thread.shared.receive() {
                thread.handle_all(first, || false);
            }
            thread.end();
        });
        tracker
    }

    /// Starts a task on the loop of a host, which is the calling thread.
    fn start_on_loop(shared: &Arc<Shared>) -> Arc<PollTracker> {
        let tracker = Arc::new(PollTracker::of_host());
        let mut task = Self::new(Arc::clone(shared), Arc::clone(&tracker));
        tokio::task::spawn_local(guard(async move {
            while let Some(first) = poll_fn(|cx| task.shared.inbox.lock().poll_recv(cx)).await {
                let began = Instant::now();
                let is_overdue = || began.elapsed() > LOOP_HELD_MAX;
                task.handle_all(first, is_overdue);
                if is_overdue() {
                    tokio::task::yield_now().await;
                }
            }
            task.end();
        }));
        tracker
    }

    /// Continues the runs of a thread that this run has blocked. Each Advance in flight has to be answered first. Then
    /// the node sends the journal, and the function is replayed.
    fn take_over(&mut self, blocked_by: &RunKey) {
        let outboxes = self.shared.outboxes.lock().clone();
        for (key, outbox) in outboxes {
            let reason = (key == *blocked_by).then(|| function_watchdog::explain(&key.run));
            let driver = Driver::recovering(key.run.clone(), outbox, reason);
            if driver.needs_journal() {
                self.request_journal(&key, driver.fence());
            }
            self.driven.insert(key, Box::new(driver));
        }
    }

    /// Handles a message, and all that have arrived behind it, as long as there is time.
    fn handle_all(&mut self, first: ToDriver, is_overdue: impl Fn() -> bool) {
        self.handle(first);
        while !is_overdue()
            && let Some(next) = self.shared.try_receive()
        {
            self.handle(next);
        }
        // Results that have arrived together are sent together.
        for key in mem::take(&mut self.with_results) {
            if let Some(driver) = self.driven.get_mut(&key) {
                let advance = driver.next_advance();
                self.send_advance(&key, advance);
            }
        }
        self.metrics.set(self.driven.len(), self.suspended.len());
        // Thousands of runs may be driven, and this thread gets several messages for each of them.
        let is_awaited = !self.flushes.is_empty();
        let mut driven = self.driven.values();
        if is_awaited && driven.all(|driver| driver.has_recorded_results()) {
            let all_recorded = self.shared.returned.lock().is_empty();
            for flush in self.flushes.drain(..) {
                let _ = flush.send(all_recorded); // the receiver may have given up
            }
        }
    }

    fn end(self) {
        let ended = self.shared.ended.lock().take();
        drop(self); // destructors of workflow functions run before the thread reports its end
        if let Some(ended) = ended {
            let _ = ended.send(()); // the receiver may have given up
        }
    }

    fn handle(&mut self, message: ToDriver) {
        match message {
            ToDriver::Drive(partition, drive) => self.drive(partition, drive),
            ToDriver::News(partition, mut news) => {
                let key = RunKey::new(partition, mem::take(&mut news.run));
                self.decode_rows(&key, &mut news.deliveries);
                if let Some(driver) = self.driven.get_mut(&key) {
                    let actions = driver.handle_news(news);
                    self.perform(key, actions);
                }
            }
            ToDriver::Advanced(partition, answer) => self.handle_advanced(partition, answer),
            ToDriver::StepResult(key, result) => {
                if let Some(driver) = self.driven.get_mut(&key) {
                    driver.leave_if_handed_over(&result);
                    driver.add_result(result);
                    self.with_results.push(key);
                }
            }
            ToDriver::Turned(key) => self.handle_turned(key),
            ToDriver::Stop(partition, stop) => self.stop(partition, &stop),
            ToDriver::ConfirmStop(partition, fence) => self.confirm_stop(partition, fence),
            ToDriver::Resend(partition) => self.resend(partition),
            ToDriver::SessionEnded(partition) => self.end_session(partition),
            ToDriver::CatchUp(answer) => {
                let _ = answer.send(()); // the receiver may have given up
            }
            ToDriver::Leave(steps) => {
                *self.shared.left_steps.lock() = steps;
                let drivers = self.driven.values_mut();
                drivers.for_each(|driver| driver.leave(steps));
            }
            ToDriver::Flush(flush) => self.flushes.push(flush),
        }
    }

    fn handle_advanced(&mut self, partition: u32, mut answer: v1::Advanced) {
        let key = RunKey::new(partition, mem::take(&mut answer.run));
        self.decode_rows(&key, &mut answer.deliveries);
        let Some(driver) = self.driven.get_mut(&key) else {
            return;
        };
        let is_finished = answer.outcome() == v1::AdvanceOutcome::Finished;
        let actions = driver.handle_advanced(answer);
        if let (Some(spans), Some(status)) = (&self.shared.spans, driver.final_status())
            && is_finished
            && actions.next == DriverState::Dropped
        {
            spans.send_run(driver.span(), SystemTime::now(), status);
        }
        self.perform(key, actions);
    }

    fn handle_turned(&mut self, key: RunKey) {
        if let Some(mut driver) = self.cancelled.remove(&key) {
            let warnings = driver.continue_cancelled();
            self.finish_cancelled(key.clone(), driver, warnings);
        }
        if let Some(driver) = self.driven.get_mut(&key) {
            let actions = driver.handle_turned();
            self.perform(key, actions);
        }
    }

    fn finish_cancelled(
        &mut self,
        key: RunKey,
        driver: Box<Driver>,
        warnings: Option<Arc<v1::Advance>>,
    ) {
        if let Some(warnings) = warnings {
            self.encode_and_send(&key, warnings);
        } else if driver.waits_for_guest() {
            self.cancelled.insert(key, driver);
        }
        if self.cancelled.is_empty() {
            for (partition, fence) in self.unconfirmed_stops.drain(..) {
                self.shared.executor.confirm_stop(partition, fence);
            }
        }
    }

    /// The stop of a cancelled function is confirmed only after its warnings were sent.
    fn confirm_stop(&mut self, partition: u32, fence: u64) {
        let mut cancelled = self.cancelled.iter();
        if cancelled.any(|(key, driver)| key.partition == partition && driver.fence() == fence) {
            self.unconfirmed_stops.push((partition, fence));
        } else {
            self.shared.executor.confirm_stop(partition, fence);
        }
    }

    /// Removes a run that is not driven any more.
    fn remove(&mut self, key: &RunKey) -> Option<Box<Driver>> {
        self.shared.outboxes.lock().remove(key);
        self.driven.remove(key)
    }

    fn decode_rows(&self, key: &RunKey, rows: &mut [v1::JournalRow]) {
        self.with_codec(key, |payloads| payloads.decode_rows(&key.run, rows));
    }

    /// Lets the codec of the program convert payloads of a run. If it never returns, the watchdog ends the process.
    fn with_codec<T>(&self, key: &RunKey, convert: impl FnOnce(&Payloads) -> T) -> T {
        let payloads = self.shared.executor.payloads();
        let _inside = payloads.has_codec().then(|| self.tracker.enter_codec(key));
        convert(payloads)
    }

    fn perform(&mut self, key: RunKey, actions: Actions) {
        self.send_advance(&key, actions.advance);
        let Some(driver) = self.driven.get(&key) else {
            return;
        };
        let fence = driver.fence();
        for (grant, body) in actions.start {
            driver.mark_executing(grant.fence);
            let trace_origin = driver.trace_origin();
            let body = self.shared.registry.with_faults(body);
            let assignment = Assignment::by_driver(key.clone(), trace_origin, grant, body);
            self.shared.executor.start(assignment);
        }
        match actions.next {
            DriverState::Active => {}
            DriverState::Suspended => {
                if let Some(driver) = self.remove(&key) {
                    let partition = key.partition;
                    self.suspended.insert(key, driver);
                    while let Some((dropped, last_fence)) = self.suspended.make_room() {
                        let forgotten = ToNode::Forgotten(last_fence);
                        self.shared.nodes.send(dropped.partition, forgotten);
                    }
                    self.shared.end_drive(partition, fence);
                }
            }
            DriverState::Returned | DriverState::Left => {
                if actions.next == DriverState::Returned {
                    self.shared.returned.lock().insert(key.clone(), fence);
                }
                self.drop_run(&key);
                self.return_run(&key, fence, actions.next);
            }
            DriverState::NeedsJournal => self.request_journal(&key, fence),
            DriverState::Dropped => self.drop_run(&key),
        }
    }

    fn drop_run(&mut self, key: &RunKey) {
        if let Some(driver) = self.remove(key) {
            self.stop_steps(key, &driver);
            self.shared.end_drive(key.partition, driver.fence());
            drop(driver); // this comes last, because the destructors of its function may block this thread
        }
    }

    /// Stops the steps of a run, if there are any. The executor has to look for them among those of all runs.
    fn stop_steps(&self, key: &RunKey, driver: &Driver) {
        if driver.is_executing() {
            self.shared.executor.stop_run(key.partition, &key.run);
        }
    }

    fn stop(&mut self, partition: u32, stop: &v1::Stop) {
        let key = RunKey::new(partition, stop.run.clone());
        let is_driven = self
            .driven
            .get(&key)
            .is_some_and(|driver| driver.fence() == stop.fence);
        if is_driven {
            let (run, reason) = (&stop.run, &stop.why);
            tracing::info!(run, reason, "the node ended the lease on this run");
            self.drop_run(&key);
        } else if let Some(mut driver) = self.suspended.remove_under(&key, stop.fence) {
            let warnings = driver.end_cancelled(stop.why.clone());
            self.finish_cancelled(key, driver, warnings);
        } else {
            // The executor has got the same message, but maybe before this thread had started the step.
            self.shared.executor.stop(partition, stop.fence);
        }
    }

    fn end_session(&mut self, partition: u32) {
        self.shared
            .incomplete
            .lock()
            .retain(|key, _| key.partition != partition);
        self.shared
            .returned
            .lock()
            .retain(|key, _| key.partition != partition);
        let keys = self.driven.keys();
        let keys: Vec<RunKey> = keys
            .filter(|key| key.partition == partition)
            .cloned()
            .collect();
        for key in keys {
            if let Some(driver) = self.remove(&key) {
                self.stop_steps(&key, &driver);
                drop(driver); // last, as in `drop_run`
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Runs in a process of its own. The next test starts it.
    #[test]
    #[ignore = "started by another test"]
    fn panic_outside_of_a_workflow_function() {
        start_thread(|| panic!("the journal has no such row"));
        loop {
            std::thread::park();
        }
    }

    #[test]
    fn a_worker_whose_driver_thread_panics_ends_instead_of_looking_alive() {
        let test = concat!(module_path!(), "::panic_outside_of_a_workflow_function");
        let (_, test) = test.split_once("::").unwrap(); // without the crate
        let mut worker = Command::new(std::env::current_exe().unwrap());
        let output = worker.args(["--exact", test, "--ignored", "--nocapture"]);
        let output = output.output().unwrap();
        assert_eq!(output.status.code(), Some(70), "{output:?}");
        let log = String::from_utf8_lossy(&output.stderr);
        let reason = "a part of it panicked: the journal has no such row";
        assert!(log.contains(reason), "{log}");
    }
}
