//! Detects workflow functions that block the driver thread, and replaces the thread.
//!
//! The codec of the program also works on this thread. If it never returns, the process ends, because the next thread
//! would need it as well.
//!
//! Invariant: a thread that was replaced never returns from the poll that it is in. It can therefore not send anything
//! about the runs that the new thread drives.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior};

use super::{
    driver::WorkflowFuture, messages::RunKey, panic_hook, stuck::end_process,
    thread_clock::ThreadClock,
};
use crate::{cx::Stopwatch, error::Fail, notice};

const CHECK_EVERY: Duration = Duration::from_millis(100);
/// A function blocks its thread if more checks than this find it at work before it waits for the next event. Checks are
/// counted instead of time, because a process that was frozen finds its threads where it left them. Those at which
/// the thread has only waited for a processor are left out.
const CHECKS_MAX: u32 = 10;
/// The same for the conversion of one value to or from JSON, and for the payloads of one message in the codec. The
/// largest ones take far less than this minute, but a type or the codec of the program may wait forever. The panic
/// hook has the same time.
const CONVERSION_CHECKS_MAX: u32 = 600;
/// How often the node learns that a function is still at work.
const KEEP_LEASE_EVERY: Duration = Duration::from_secs(5);
/// The number of replaced threads at which the process ends. Each of them keeps its memory, and may keep a processor busy.
const REPLACED_MAX: u32 = 4;

/// Tracks in which code of the program a driver thread is.
#[derive(Default)]
pub(super) struct PollTracker {
    /// The thread is the loop of a host. It only converts values, and cannot be replaced.
    is_of_host: bool,
    current: Mutex<CurrentPoll>,
    /// The thread sets it when it starts.
    clock: Mutex<Option<ThreadClock>>,
    /// The library converts values for the function.
    is_converting: AtomicBool,
    /// The checks that have found the function at work since its last event, without those during conversions.
    checks: AtomicU32,
    /// The checks that have found the thread in the present conversion, or in the codec.
    conversion_checks: AtomicU32,
}

#[derive(Default)]
struct CurrentPoll {
    /// The run for which the thread executes code of the program.
    run: Option<Arc<RunKey>>,
    /// The codec encodes or decodes payloads of the run.
    is_in_codec: bool,
    /// Another thread has taken over.
    is_replaced: bool,
}

/// What blocks a driver thread.
#[derive(Debug, PartialEq, Eq)]
enum Blocked {
    ByFunction(Arc<RunKey>),
    ByCodec(Arc<RunKey>),
    InHost(Arc<RunKey>),
}

/// The thread is inside code of the program until this guard is dropped.
pub(super) struct InsideProgram<'a>(&'a PollTracker);

impl Drop for InsideProgram<'_> {
    fn drop(&mut self) {
        let mut current = self.0.current.lock();
        current.run = None;
        if current.is_replaced {
            drop(current);
            loop {
                std::thread::park();
            }
        }
    }
}

impl PollTracker {
    pub(super) fn of_host() -> Self {
        Self {
            is_of_host: true,
            ..Self::default()
        }
    }

    pub(super) fn track_this_thread(&self) {
        *self.clock.lock() = Some(ThreadClock::of_this_thread());
        panic_hook::watch();
    }

    fn enter(&self, run: &Arc<RunKey>) -> InsideProgram<'_> {
        let mut current = self.current.lock();
        current.run = Some(Arc::clone(run));
        current.is_in_codec = false;
        InsideProgram(self)
    }

    pub(super) fn enter_codec(&self, run: &RunKey) -> InsideProgram<'_> {
        let mut current = self.current.lock();
        current.run = Some(Arc::new(run.clone()));
        current.is_in_codec = true;
        self.conversion_checks.store(0, Ordering::Relaxed);
        InsideProgram(self)
    }

    pub(super) fn control(&self, change: Stopwatch) {
        match change {
            Stopwatch::Restart => {
                self.checks.store(0, Ordering::Relaxed);
                self.conversion_checks.store(0, Ordering::Relaxed);
            }
            Stopwatch::Pause => {
                self.conversion_checks.store(0, Ordering::Relaxed);
                self.is_converting.store(true, Ordering::Relaxed);
            }
            Stopwatch::Resume => self.is_converting.store(false, Ordering::Relaxed),
        }
    }

    /// Notes where a check finds the thread, and returns what blocks it. If this is a function, the thread counts as
    /// replaced from now on.
    fn check(&self) -> Option<Blocked> {
        self.current.lock().run.as_ref()?; // the lock is released again, or the thread could sleep because of it
        let mut is_in_panic_hook = false;
        if let Some(clock) = &mut *self.clock.lock() {
            if !clock.has_spent(CHECK_EVERY) {
                return None;
            }
            is_in_panic_hook = panic_hook::is_running();
        }
        let mut current = self.current.lock();
        let run = current.run.clone()?;
        let is_converting = self.is_of_host || self.is_converting.load(Ordering::Relaxed);
        let (checks, max) = if current.is_in_codec || is_converting || is_in_panic_hook {
            (&self.conversion_checks, CONVERSION_CHECKS_MAX)
        } else {
            (&self.checks, CHECKS_MAX)
        };
        if checks.fetch_add(1, Ordering::Relaxed) < max {
            return None;
        }
        if current.is_in_codec {
            return Some(Blocked::ByCodec(run));
        }
        if self.is_of_host {
            return Some(Blocked::InHost(run));
        }
        current.is_replaced = true;
        Some(Blocked::ByFunction(run))
    }
}

/// A workflow function whose polls are tracked, and its drop as well, because its destructors are user code.
pub(super) struct TrackedFunction {
    future: Option<WorkflowFuture>,
    run: Arc<RunKey>,
    tracker: Arc<PollTracker>,
}

impl TrackedFunction {
    pub(super) fn new(future: WorkflowFuture, run: RunKey, tracker: Arc<PollTracker>) -> Self {
        Self {
            future: Some(future),
            run: Arc::new(run),
            tracker,
        }
    }
}

impl Future for TrackedFunction {
    type Output = Result<Bytes, Fail>;
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let inside = this.tracker.enter(&this.run);
        let polled = match &mut this.future {
            Some(future) => future.as_mut().poll(cx),
            None => Poll::Pending,
        };
        drop(inside);
        polled
    }
}

impl Drop for TrackedFunction {
    fn drop(&mut self) {
        self.tracker.control(Stopwatch::Restart); // destructors have as much time as a function has after an event
        let inside = self.tracker.enter(&self.run);
        let future = self.future.take();
        if catch_unwind(AssertUnwindSafe(|| drop(future))).is_err() {
            let run = &self.run.run;
            let text = format!("a destructor of the workflow function of run {run} panicked");
            notice::rule_broken(run, &text);
        }
        drop(inside);
    }
}

/// Starts a new driver thread after this run has blocked the old one.
pub(super) type ReplaceThread = Box<dyn Fn(&RunKey) -> Arc<PollTracker> + Send>;

pub(super) struct FunctionWatchdog {
    tracker: Arc<PollTracker>,
    replace_thread: ReplaceThread,
    keep_lease: Box<dyn Fn(&RunKey) + Send>,
    /// The run that the last check has found at work, and when its lease has to be kept next.
    at_work: Option<(Arc<RunKey>, Instant)>,
    /// Ends the process for this reason.
    give_up: fn(&str),
}

impl FunctionWatchdog {
    pub(super) fn new(tracker: Arc<PollTracker>, replace_thread: ReplaceThread) -> Self {
        Self {
            tracker,
            replace_thread,
            keep_lease: Box::new(|_| {}),
            at_work: None,
            give_up: end_process,
        }
    }

    pub(super) fn keeping_leases(mut self, keep_lease: impl Fn(&RunKey) + Send + 'static) -> Self {
        self.keep_lease = Box::new(keep_lease);
        self
    }

    fn keep_lease_of_slow_function(&mut self) {
        let current = self.tracker.current.lock();
        let run = current.run.clone().filter(|_| !current.is_in_codec);
        drop(current);
        let now = Instant::now();
        if let Some((known, due)) = &self.at_work
            && run.as_ref() == Some(known)
        {
            if now < *due {
                return;
            }
            (self.keep_lease)(known);
        }
        self.at_work = run.map(|run| (run, now + KEEP_LEASE_EVERY));
    }

    /// Never returns.
    pub(super) async fn run(mut self) {
        let mut checks = tokio::time::interval(CHECK_EVERY);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut replaced = 0;
        loop {
            checks.tick().await;
            self.keep_lease_of_slow_function();
            let run = match self.tracker.check() {
                None => continue,
                Some(Blocked::ByFunction(run)) => run,
                Some(Blocked::InHost(run)) => {
                    (self.give_up)(&format!(
                        "this host ends, because it hangs in run {}",
                        run.run
                    ));
                    continue;
                }
                Some(Blocked::ByCodec(run)) => {
                    (self.give_up)(&explain_codec(&run.run));
                    continue;
                }
            };
            notice::rule_broken(&run.run, &explain(&run.run));
            replaced += 1;
            if replaced == REPLACED_MAX {
                (self.give_up)(&format!(
                    "this worker ends, because workflow functions have blocked {REPLACED_MAX} of its threads. The last one: {}",
                    explain(&run.run)
                ));
            }
            self.tracker = (self.replace_thread)(&run);
        }
    }
}

/// Says what is wrong with the function of this run, and what to do.
pub(super) fn explain(run: &str) -> String {
    let seconds = (CHECK_EVERY * CHECKS_MAX).as_secs();
    format!(
        "the workflow function of run {run} blocked its thread for {seconds} s; move blocking work and long computations into a step"
    )
}

fn explain_codec(run: &str) -> String {
    let seconds = (CHECK_EVERY * CONVERSION_CHECKS_MAX).as_secs();
    format!(
        "this worker ends, because its codec has not finished the payloads of run {run} within {seconds} s"
    )
}

#[cfg(test)]
mod tests {
    use std::{process::Command, rc::Rc};

    use serde::{Deserialize, Serialize};
    use tokio::{sync::mpsc, time::Instant};

    use super::*;
    use crate::{
        cx::{Cx, WorkflowState},
        error,
        names::Step,
    };

    const RESIZE: Step<Photo, u32> = Step::new("resize");

    /// An item of a map. When the library drops it after its conversion, the watchdog checks this thread.
    #[derive(Serialize, Deserialize)]
    struct Photo {
        #[serde(skip)]
        tracker: Arc<PollTracker>,
    }

    impl Drop for Photo {
        fn drop(&mut self) {
            self.tracker.check();
        }
    }

    fn key(run: &str) -> Arc<RunKey> {
        Arc::new(RunKey::new(1, run.to_owned()))
    }

    /// The tracker of a thread that stays in a poll of this run forever.
    fn blocked_by(run: &str) -> Arc<PollTracker> {
        let tracker = Arc::<PollTracker>::default();
        std::mem::forget(tracker.enter(&key(run)));
        tracker
    }

    #[test]
    fn the_loop_of_a_host_has_the_time_of_a_conversion_and_is_never_replaced() {
        let tracker = PollTracker::of_host();
        std::mem::forget(tracker.enter(&key("large")));
        assert!((0..CONVERSION_CHECKS_MAX).all(|_| tracker.check().is_none()));
        assert_eq!(tracker.check(), Some(Blocked::InHost(key("large"))));
        assert!(!tracker.current.lock().is_replaced);
    }

    #[tokio::test(start_paused = true)]
    async fn each_blocked_thread_is_replaced_and_the_fourth_ends_the_process() {
        static GIVEN_UP: AtomicU32 = AtomicU32::new(0);
        let (report, mut replaced) = mpsc::unbounded_channel();
        let replace_thread = move |blocked: &RunKey| {
            report.send(blocked.run.clone()).unwrap();
            blocked_by("order-8")
        };
        let mut watchdog = FunctionWatchdog::new(blocked_by("order-7"), Box::new(replace_thread));
        watchdog.give_up = |_| {
            GIVEN_UP.fetch_add(1, Ordering::Relaxed);
        };
        let watching = tokio::spawn(watchdog.run());
        assert_eq!(replaced.recv().await.as_deref(), Some("order-7"));
        for _ in 1..REPLACED_MAX {
            assert_eq!(GIVEN_UP.load(Ordering::Relaxed), 0);
            assert_eq!(replaced.recv().await.as_deref(), Some("order-8"));
        }
        assert_eq!(GIVEN_UP.load(Ordering::Relaxed), 1);
        watching.abort();
    }

    /// Runs in a process of its own, which has no subscriber for events. The next test starts it.
    #[tokio::test(start_paused = true)]
    #[ignore = "started by another test"]
    async fn a_function_that_blocks_its_thread() {
        let replace_thread = |_: &RunKey| -> Arc<PollTracker> { std::process::exit(0) };
        let watchdog = FunctionWatchdog::new(blocked_by("order-7"), Box::new(replace_thread));
        watchdog.run().await;
    }

    #[test]
    fn a_program_without_a_subscriber_names_the_run_that_blocks_its_thread_on_stderr() {
        let test = concat!(module_path!(), "::a_function_that_blocks_its_thread");
        let (_, test) = test.split_once("::").unwrap(); // without the crate
        let mut worker = Command::new(std::env::current_exe().unwrap());
        let output = worker.args(["--exact", test, "--ignored", "--nocapture"]);
        let output = output.output().unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        let expected = "holdfast: the workflow function of run order-7 blocked its thread for 1 s";
        assert!(log.contains(expected), "{output:?}");
    }

    #[test]
    fn a_function_that_computes_between_conversions_blocks_its_thread() {
        let tracker = blocked_by("order-7");
        for _ in 0..CHECKS_MAX {
            assert_eq!(tracker.check(), None);
            tracker.control(Stopwatch::Pause);
            assert_eq!(tracker.check(), None, "a conversion does not count");
            tracker.control(Stopwatch::Resume);
        }
        assert_eq!(tracker.check(), Some(Blocked::ByFunction(key("order-7"))));
    }

    /// Lets the function that blocks a thread create a map. Returns whether the thread was replaced because of that.
    fn is_replaced_during_map(
        tracker: &Arc<PollTracker>,
        photos: impl Iterator<Item = Photo>,
    ) -> bool {
        let no_steps = Box::new(|_: &str, _: Bytes| None);
        let state = WorkflowState::new("album-1".to_owned(), "photos".to_owned(), no_steps);
        let of_state = Arc::clone(tracker);
        let state = state.with_stopwatch(move |change| of_state.control(change));
        drop(Cx(Rc::new(state)).map(RESIZE, photos));
        tracker.current.lock().is_replaced
    }

    #[test]
    fn a_map_over_many_items_does_not_block_its_thread_however_long_the_library_works_on_them() {
        let tracker = blocked_by("album-1");
        let photos = (0..=CONVERSION_CHECKS_MAX).map(|_| Photo {
            tracker: Arc::clone(&tracker),
        });
        assert!(!is_replaced_during_map(&tracker, photos));
    }

    #[test]
    fn a_function_that_computes_the_items_of_a_map_for_long_blocks_its_thread() {
        let tracker = blocked_by("album-1");
        let photos = (0..=CHECKS_MAX).map(|_| {
            tracker.check();
            Photo {
                tracker: Arc::default(), // that of another thread
            }
        });
        assert!(is_replaced_during_map(&tracker, photos));
    }

    #[tokio::test(start_paused = true)]
    async fn the_conversion_of_a_value_blocks_a_thread_only_after_a_minute() {
        let (report, mut replaced) = mpsc::unbounded_channel();
        let replace_thread = move |blocked: &RunKey| {
            report.send(blocked.run.clone()).unwrap();
            Arc::<PollTracker>::default()
        };
        let tracker = blocked_by("order-7");
        tracker.control(Stopwatch::Pause);
        let watchdog = FunctionWatchdog::new(tracker, Box::new(replace_thread));
        let started = Instant::now();
        let watching = tokio::spawn(watchdog.run());
        assert_eq!(replaced.recv().await.as_deref(), Some("order-7"));
        assert_eq!(started.elapsed().as_secs(), 60);
        watching.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn a_function_that_takes_long_without_blocking_keeps_the_lease_of_its_run() {
        let (report, kept) = mpsc::unbounded_channel();
        let tracker = blocked_by("order-7");
        tracker.control(Stopwatch::Pause);
        let replace_thread = |_: &RunKey| Arc::<PollTracker>::default();
        let watchdog = FunctionWatchdog::new(tracker, Box::new(replace_thread))
            .keeping_leases(move |_| report.send(()).unwrap());
        let watching = tokio::time::timeout(Duration::from_secs(12), watchdog.run());
        assert!(watching.await.is_err());
        assert_eq!(kept.len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_codec_that_does_not_return_within_a_minute_ends_the_process() {
        let tracker = Arc::<PollTracker>::default();
        std::mem::forget(tracker.enter_codec(&key("order-7")));
        let replace_thread =
            |_: &RunKey| -> Arc<PollTracker> { panic!("the next thread needs the codec as well") };
        let mut watchdog = FunctionWatchdog::new(tracker, Box::new(replace_thread));
        watchdog.give_up = |reason| panic!("{reason}");
        let started = Instant::now();
        let ended = tokio::spawn(watchdog.run()).await.unwrap_err();
        assert_eq!(started.elapsed().as_secs(), 60);
        let reason = error::panic_text(&*ended.into_panic());
        assert!(reason.contains("codec"), "{reason}");
        assert!(reason.contains("order-7"), "{reason}");
    }

    #[test]
    fn all_polls_of_a_function_that_wakes_itself_count_together_until_the_next_event() {
        let (tracker, run) = (PollTracker::default(), key("order-7"));
        for _ in 0..2 {
            tracker.control(Stopwatch::Restart);
            for _ in 0..CHECKS_MAX {
                let _inside = tracker.enter(&run);
                assert_eq!(tracker.check(), None);
            }
        }
        std::mem::forget(tracker.enter(&run)); // a thread that was replaced would never return from the poll
        assert_eq!(tracker.check(), Some(Blocked::ByFunction(run)));
    }

    #[test]
    fn a_thread_that_waits_for_messages_is_not_blocked() {
        let tracker = PollTracker::default();
        drop(tracker.enter(&key("order-7")));
        for _ in 0..=CHECKS_MAX {
            assert_eq!(tracker.check(), None);
        }
    }

    #[test]
    fn a_destructor_that_panics_ends_only_its_own_function() {
        struct Broken;
        impl Drop for Broken {
            fn drop(&mut self) {
                panic!("no such table");
            }
        }
        let broken = Broken;
        let future: WorkflowFuture = Box::pin(async move {
            std::future::pending::<()>().await;
            drop(broken);
            Ok(Bytes::new())
        });
        let run = RunKey::new(1, "order-7".to_owned());
        drop(TrackedFunction::new(future, run, Arc::default()));
    }
}
