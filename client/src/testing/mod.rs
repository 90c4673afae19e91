//! Tests of workflows without a server: a whole cluster in the memory of the test, with a clock that jumps.
//!
//! Enable the feature `testing` in the `dev-dependencies` of your project. A [`TestCluster`] needs no port and no disk.
//! It decides with the code of real nodes, and runs your [`Worker`] unchanged.
//!
//! ```
//! # use std::time::Duration;
//! use holdfast::{Cx, Fail, Step, Worker, Workflow, testing::TestCluster};
//!
//! const TRIAL: Workflow<String, String> = Workflow::new("trial");
//! const REMIND: Step<String, String> = Step::new("remind");
//!
//! async fn trial(cx: Cx, customer: String) -> Result<String, Fail> {
//!     cx.sleep(Duration::from_secs(3 * 86_400)).await?;
//!     Ok(cx.step(REMIND, customer).await?)
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! let cluster = TestCluster::new();
//! let client = cluster.client();
//! let worker = Worker::new(&client, "trials")
//!     .workflow(TRIAL, trial)
//!     .step(REMIND, async |_, customer: String| Ok(format!("mail to {customer}")));
//! cluster.spawn(worker).await;
//! let run = client.start(TRIAL, "trial-1", "ada".to_owned());
//! assert_eq!(run.result().await.unwrap(), "mail to ada"); // after milliseconds
//! # }
//! ```
//!
//! # Time
//!
//! The clock of a test cluster starts at 2026-01-01T00:00:00Z, and stands still until your test waits for the result of
//! a run. When nothing else can continue, it jumps to the next timer. [`TestCluster::advance`] moves it as well.
//! Workflow functions see this clock in [`Cx::now`](crate::Cx::now).
//!
//! So send signals before you wait for the result, or first call `advance` up to the moment at which they have to
//! arrive. Steps are your own code. They run in real time, and so do their timeouts. Missing heartbeats are not
//! noticed. The clock stands still while a step runs, unless the step waits for another run.
//!
//! Other waits move the clock only a little, so that they do not fire the timeout of an idle entity. A caller that
//! waits for the reply to a request moves it at most by its own timeout. A reader of a stream or a view moves it only
//! to timers within the next 20 seconds, such as a retry.
//!
//! # Waits that would never end
//!
//! If nothing happens for some seconds of real time, calls that wait fail with an explanation, such as the signal that
//! a run lacks. A request is [`Pending`](crate::RequestError::Pending) then.
//!
//! # Functions that decide differently
//!
//! When a run has completed, calls that wait for it also replay its function a few times, as another worker would after a
//! crash. They fail if it then decides something else, for example because it loops over a `HashSet`.

mod calls;
pub(crate) mod commits;
mod crashes;
mod entities;
mod faults;
mod journal;
pub(crate) mod keys;
mod link;
mod node;
mod payloads;
mod replay;
mod requests;
mod server;
mod stage;
mod state;
mod streams;
mod time;
mod tokens;
mod traffic;
mod trouble;
mod work;

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use holdfast_scheduler::time::Millis;
use tokio::runtime::{Builder, Runtime};

pub use crashes::crash_everywhere;
pub use replay::{ReplayError, replay};
#[doc(hidden)]
pub use stage::Stage;
#[doc(hidden)]
pub use traffic::Traffic;

use crate::{
    call::InProcess,
    client::Client,
    debug::show_fields,
    error::{StepError, StepResult},
    names::{Data, Step},
    notice,
    step_cx::StepCx,
    time::millis,
    worker::{Worker, create_step_body, test_process::Blueprint},
};
use node::Node;
use state::ProcessState;

/// A cluster in the memory of a test. See the [module](self).
///
/// It ends with all of its workers when it is dropped.
pub struct TestCluster {
    node: Arc<Node>,
    connections: InProcess,
    /// Executes the tasks of the cluster. None: it has ended.
    runtime: Option<Runtime>,
}

show_fields!(TestCluster, |cluster| now: cluster.now());

impl Default for TestCluster {
    fn default() -> Self {
        Self::new()
    }
}

impl TestCluster {
    /// Creates a cluster without workers.
    ///
    /// # Panics
    /// The system cannot start another thread.
    pub fn new() -> Self {
        notice::show_in_failed_tests();
        let (connections, incoming) = InProcess::new();
        let node = Arc::new(Node::new(connections.clone()));
        // It has a thread of its own, because the test may block its thread.
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("holdfast-cluster")
            .enable_all()
            .build()
            .expect("a thread can be started");
        runtime.spawn(server::serve(Arc::clone(&node), incoming));
        Self {
            node,
            connections,
            runtime: Some(runtime),
        }
    }

    /// Creates a client of this cluster.
    pub fn client(&self) -> Client {
        Client::in_process(self.connections.clone())
    }

    /// Runs a worker until the cluster is dropped. Returns when the worker is connected, so that runs can be started.
    ///
    /// The worker has threads of its own. If it is killed ([`crash_worker_after`](Self::crash_worker_after)), another
    /// one with the same registrations starts. Its [`app`](Worker::app) survives: use it for everything outside of the
    /// worker, such as a bank.
    ///
    /// # Panics
    /// The cluster refuses the worker, for example because a name is registered twice.
    pub async fn spawn(&self, worker: Worker) {
        let blueprint = Blueprint::of(worker).unwrap_or_else(|why| panic!("{why}"));
        self.spawn_blueprint(Arc::new(blueprint)).await;
    }

    async fn spawn_blueprint(&self, blueprint: Arc<Blueprint>) {
        self.node.with(|state| state.record_worker(&blueprint));
        self.node.faults.add_steps(blueprint.steps());
        let process = self.node.with(state::State::expect_process);
        let node = &self.node;
        node.start_worker(blueprint, process.clone());
        let attached = node.wait_for(|state| match state.processes.get(&process) {
            Some(ProcessState::Starting) => None,
            Some(ProcessState::Refused(why)) => Some(Err(why.clone())),
            Some(ProcessState::Started | ProcessState::Killed) | None => Some(Ok(())),
        });
        if let Err(why) = attached.await.flatten() {
            panic!("the worker cannot run: {why}");
        }
    }

    /// Replaces the body of a step in all workers. It can use the same `StepCx`.
    ///
    /// ```
    /// # use holdfast::{Step, Worker, testing::TestCluster};
    /// # const CHARGE: Step<u64, String> = Step::new("charge");
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// # let cluster = TestCluster::new();
    /// # cluster.spawn(Worker::new(&cluster.client(), "q").step(CHARGE, async |_, _| Ok(String::new()))).await;
    /// cluster.mock(CHARGE, async |_, cents: u64| Ok(format!("receipt for {cents}")));
    /// # }
    /// ```
    ///
    /// # Panics
    /// No worker has registered the step. Call [`spawn`](Self::spawn) first.
    #[track_caller]
    pub fn mock<I, O, F, Fut>(&self, step: Step<I, O>, f: F)
    where
        I: Data,
        O: Data,
        F: Fn(StepCx, I) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = StepResult<O>> + Send + 'static,
    {
        let mock = create_step_body(step, f);
        let change = |faults: &mut faults::StepFaults| faults.mock = Some(mock);
        self.node.faults.change(step.name(), change);
    }

    /// Lets the next attempts of a step fail with this error, instead of executing its body. The time until the next
    /// attempt passes in no time.
    ///
    /// ```
    /// # use holdfast::{Step, StepError, Worker, testing::TestCluster};
    /// # const CHARGE: Step<u64, String> = Step::new("charge");
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// # let cluster = TestCluster::new();
    /// # cluster.spawn(Worker::new(&cluster.client(), "q").step(CHARGE, async |_, _| Ok(String::new()))).await;
    /// cluster.fail_times(CHARGE, 2, StepError::retryable("the bank does not answer"));
    /// # }
    /// ```
    ///
    /// # Panics
    /// No worker has registered the step. Call [`spawn`](Self::spawn) first.
    #[track_caller]
    pub fn fail_times<I, O>(&self, step: Step<I, O>, times: u32, error: impl Into<StepError>) {
        let error = error.into();
        self.node.faults.change(step.name(), |faults| {
            if times > 0 {
                faults.failures.push_back((times, error));
            }
        });
    }

    /// Lets the next attempt of a step fail after its body has succeeded, as if the response of a service was lost. The
    /// retry policy decides what follows. Each call affects one attempt.
    ///
    /// # Panics
    /// No worker has registered the step. Call [`spawn`](Self::spawn) first.
    #[track_caller]
    pub fn fail_after<I, O>(&self, step: Step<I, O>) {
        let faults = &self.node.faults;
        faults.change(step.name(), |faults| faults.late_failures += 1);
    }

    /// As [`fail_after`](Self::fail_after), also for a step of `cx.run`. The name cannot be checked.
    pub fn fail_after_name(&self, step: &str) {
        let faults = &self.node.faults;
        faults.add_steps([step].into_iter());
        faults.change(step, |faults| faults.late_failures += 1);
    }

    /// Kills the worker of this step after its next successful attempt, before the result is recorded. That is the
    /// moment at which an effect can happen twice. Each call kills one worker.
    ///
    /// # Panics
    /// No worker has registered the step. Call [`spawn`](Self::spawn) first.
    #[track_caller]
    pub fn crash_worker_after<I, O>(&self, step: Step<I, O>) {
        self.node
            .faults
            .change(step.name(), |faults| faults.crashes += 1);
    }

    /// As [`crash_worker_after`](Self::crash_worker_after), also for a step of `cx.run`. The name cannot be checked.
    pub fn crash_worker_after_name(&self, step: &str) {
        self.node.faults.add_steps([step].into_iter());
        self.node.faults.change(step, |faults| faults.crashes += 1);
    }

    /// Moves the clock by this duration. All timers on the way fire in their order, and the call returns when nothing
    /// moves any more.
    ///
    /// `advance(Duration::ZERO)` lets all runs get as far as they can without a later time.
    ///
    /// # Panics
    /// A step does not end. The message names it.
    pub async fn advance(&self, d: Duration) {
        let end = self.node.with(|state| state.now.after(Millis(millis(d))));
        let arrived = self
            .node
            .wait_for(|state| state.advance_to(end).then_some(()));
        if let Err(why) = arrived.await {
            panic!("{why}");
        }
    }

    /// The time of the clock.
    pub fn now(&self) -> SystemTime {
        self.node.now()
    }

    /// The journal of a run as a text, for snapshot tests.
    ///
    /// Each operation of the workflow function has a line with its result, in the order of the code:
    ///
    /// ```text
    /// order@v1 completed
    /// 0 step charge 4200 -> "receipt-1"
    /// 1 sleep 3 d 0 h -> done
    /// 2 complete "parcel-7"
    /// ```
    ///
    /// The text is the same in every execution, unless the function or its steps put times or random values into their
    /// results. If the run is still open, call `advance(Duration::ZERO)` before, so that it gets as far as it can.
    ///
    /// # Panics
    /// There is no such run.
    #[track_caller]
    pub fn journal(&self, run: &str) -> String {
        let Some(text) = self.node.with(|state| state.journal_text(run)) else {
            panic!("there is no run {run} in this test cluster");
        };
        text
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        self.node.stop();
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
