//! `Node`: the only node of a test cluster, which its clients, its workers and the test share.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::{Duration, Instant, SystemTime},
};

use bytes::Bytes;
use futures::FutureExt;
use holdfast_scheduler::{ids::Fence, time::Timestamp};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{faults::Faults, state::State};
use crate::{
    call::{Caller, InProcess},
    cx::{Clock, StepBody},
    error::{StepError, StepResult},
    step_cx::StepCx,
    time::from_unix_ms,
    worker::{
        CreateStepBody,
        test_process::{Blueprint, Process},
    },
};

/// How often a wait checks for changes without a notification, such as the time.
const CHECK_EVERY: Duration = Duration::from_millis(20);
/// A wait fails if nothing can happen for this long. Another task of the test may still do something.
const IDLE_MAX: Duration = Duration::from_secs(3);
/// A wait fails if a worker does not get anything done for this long.
const BUSY_MAX: Duration = Duration::from_secs(15);
/// A wait fails after this time even if things happen all the time, as in a function that sleeps again and again.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The steps of a process that is killed end at their next await.
const STEPS_END_WITHIN: Duration = Duration::from_secs(1);

/// Whether a call that waits can be answered.
pub(super) type Ready = Arc<dyn Fn(&State) -> bool + Send + Sync>;

pub(super) struct Node {
    state: Mutex<State>,
    /// Notified after each change.
    changes: watch::Sender<()>,
    pub(super) connections: InProcess,
    pub(super) faults: Faults,
    workers: Mutex<Workers>,
}

/// The running workers, by the id of their process.
#[derive(Default)]
struct Workers {
    running: HashMap<String, (Arc<Blueprint>, Process)>,
    /// The test has ended, and no worker starts any more.
    is_over: bool,
}

impl Node {
    pub(super) fn new(connections: InProcess) -> Self {
        Self {
            state: Mutex::new(State::new()),
            changes: watch::Sender::new(()),
            connections,
            faults: Faults::default(),
            workers: Mutex::default(),
        }
    }

    /// Reads or changes the state of the cluster.
    pub(super) fn with<T>(self: &Arc<Self>, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock();
        let version = state.version;
        let result = change(&mut state);
        let (killed, has_changed) = (std::mem::take(&mut state.killed), state.version != version);
        drop(state);
        for (process, next) in killed {
            self.replace_worker(&process, next);
        }
        if has_changed {
            self.changes.send_replace(());
        }
        result
    }

    pub(super) fn now(&self) -> SystemTime {
        let now = self.state.lock().now;
        from_unix_ms(now.0)
    }

    /// Waits until `check` returns something. Fails with an explanation if that takes too long.
    pub(super) async fn wait_for<T>(
        self: &Arc<Self>,
        check: impl FnMut(&mut State) -> Option<T>,
    ) -> Result<T, String> {
        self.wait_since(Instant::now(), check).await
    }

    /// Continues a wait that has begun at this time.
    pub(super) async fn wait_since<T>(
        self: &Arc<Self>,
        begin: Instant,
        mut check: impl FnMut(&mut State) -> Option<T>,
    ) -> Result<T, String> {
        let mut changes = self.changes.subscribe();
        let started = Instant::now();
        loop {
            changes.mark_unchanged();
            let found = self.with(|state| match check(state) {
                Some(found) => Some(Ok(found)),
                None => explain_if_late(state, begin, started).map(Err),
            });
            if let Some(found) = found {
                return found;
            }
            drop(tokio::time::timeout(CHECK_EVERY, changes.changed()).await);
        }
    }

    /// Holds a call until there is something new or until `end`. A call of the test moves the clock when nothing else
    /// can move, but not beyond `latest`.
    pub(super) async fn long_poll(
        self: &Arc<Self>,
        attempt: Option<Fence>,
        end: Instant,
        latest: impl Fn(&State) -> Timestamp,
        is_ready: Ready,
    ) -> Result<(), String> {
        if let Some(fence) = attempt {
            let wait = end.saturating_duration_since(Instant::now());
            self.wait_in_step(fence, wait, is_ready).await;
            return Ok(());
        }
        let ready = self.wait_for(|state| {
            if is_ready(state) || Instant::now() >= end {
                return Some(());
            }
            state.skip_to_event_until(latest(state));
            None
        });
        ready.await
    }

    /// Lets an attempt wait for another run. Time may move meanwhile, but only the test moves it.
    pub(super) async fn wait_in_step(
        self: &Arc<Self>,
        fence: Fence,
        wait: Duration,
        is_ready: Ready,
    ) {
        /// Ends the wait, also if the step gives up its call.
        struct Waiting<'a>(&'a Arc<Node>, &'a Ready);
        impl Drop for Waiting<'_> {
            fn drop(&mut self) {
                let is_other = |(_, other): &(Fence, Ready)| !Arc::ptr_eq(other, self.1);
                self.0.with(|state| state.waiting_steps.retain(is_other));
            }
        }
        let _waiting = Waiting(self, &is_ready);
        self.with(|state| state.waiting_steps.push((fence, Arc::clone(&is_ready))));
        let mut changes = self.changes.subscribe();
        let ready = async {
            while !self.with(|state| is_ready(state)) && changes.changed().await.is_ok() {}
        };
        _ = tokio::time::timeout(wait, ready).await;
    }

    /// Starts a worker as the process with this id.
    pub(super) fn start_worker(self: &Arc<Self>, blueprint: Arc<Blueprint>, process: String) {
        let node = Arc::downgrade(self);
        let caller = Caller::in_process(self.connections.clone());
        // The lock is held until the worker is in the list, because it may be killed as soon as it runs.
        let mut workers = self.workers.lock();
        if workers.is_over {
            return;
        }
        let id = process.clone();
        let started = blueprint.start(
            process.clone(),
            caller,
            clock_of(&node),
            move |step, create| with_faults(&node, &id, step, create),
        );
        workers.running.insert(process, (blueprint, started));
    }

    /// Ends a process that was killed, and starts its worker again.
    fn replace_worker(self: &Arc<Self>, killed: &str, next: String) {
        let Some((blueprint, process)) = self.workers.lock().running.remove(killed) else {
            return; // the test has ended
        };
        let node = Arc::clone(self);
        // The caller may be a step of this very process.
        std::thread::spawn(move || {
            process.kill(STEPS_END_WITHIN);
            node.start_worker(blueprint, next);
        });
    }

    /// What the running workers have registered.
    pub(super) fn blueprints(&self) -> Vec<Arc<Blueprint>> {
        let workers = self.workers.lock();
        let running = workers.running.values();
        running
            .map(|(blueprint, _)| Arc::clone(blueprint))
            .collect()
    }

    /// Ends all workers.
    pub(super) fn stop(&self) {
        let mut workers = self.workers.lock();
        workers.is_over = true;
        let running = std::mem::take(&mut workers.running);
        drop(workers);
        for (_, process) in running.into_values() {
            process.kill(Duration::ZERO);
        }
    }
}

/// The clock that workflow functions read.
fn clock_of(node: &Weak<Node>) -> Clock {
    let node = Weak::clone(node);
    Arc::new(move || {
        let node = node.upgrade();
        node.map_or_else(SystemTime::now, |node| node.now())
    })
}

/// Says what the cluster waits for, if a wait takes too long. The current part of the wait has begun at `started`.
fn explain_if_late(state: &State, begin: Instant, started: Instant) -> Option<String> {
    let quiet = state.last_change.elapsed().min(started.elapsed());
    let quiet_max = if state.is_at_rest() {
        IDLE_MAX
    } else {
        BUSY_MAX
    };
    let what = if quiet > quiet_max {
        format!("nothing has happened for {} s", quiet.as_secs())
    } else if begin.elapsed() > WAIT_MAX {
        format!("the test has waited for {} s", begin.elapsed().as_secs())
    } else {
        return None;
    };
    let waits = state.explain_waits();
    Some(format!("{what} in the test cluster: {waits}"))
}

/// Lets a step of this process do what the test wants instead of what the worker has registered.
fn with_faults(
    node: &Weak<Node>,
    process: &str,
    step: &str,
    create: &CreateStepBody,
) -> CreateStepBody {
    let (node, create) = (Weak::clone(node), Arc::clone(create));
    let (process, step) = (Arc::<str>::from(process), Arc::<str>::from(step));
    Arc::new(move |input: Bytes| {
        let attempt = Attempt {
            node: Weak::clone(&node),
            process: Arc::clone(&process),
            step: Arc::clone(&step),
            create: Arc::clone(&create),
            input,
        };
        StepBody::new(Arc::clone(&step), move |cx: StepCx| {
            attempt.clone().run(cx).boxed()
        })
    })
}

#[derive(Clone)]
struct Attempt {
    node: Weak<Node>,
    /// The id of the process that makes the attempt.
    process: Arc<str>,
    step: Arc<str>,
    create: CreateStepBody,
    input: Bytes,
}

impl Attempt {
    async fn run(self, cx: StepCx) -> StepResult<Bytes> {
        let Some(node) = self.node.upgrade() else {
            return Err(StepError::Stopped); // the test has ended
        };
        let mock = node.faults.next_attempt(&self.step)?;
        let create = mock.unwrap_or(self.create);
        let output = create(self.input).start(cx).await?;
        if node.faults.take_late_failure(&self.step) {
            let message = "the test lets this attempt fail after its effect";
            return Err(StepError::Unanswered(message.to_owned()));
        }
        if node.faults.take_crash(&self.step) {
            node.with(|state| state.kill(&self.process));
            std::future::pending::<()>().await; // the runtime of this process is about to end
        }
        Ok(output)
    }
}
