//! `Worker`: the registration of workflows and steps, and the process that executes them.
//!
//! A running worker has a thread for its connections (`stream`), one for workflow functions (`driver_thread`), and uses
//! the Tokio runtime of the program for steps (`executor`).

mod assignment;
mod build;
pub(crate) mod driver;
mod driver_thread;
pub(crate) mod emitter;
mod executor;
mod failures;
mod folder_advice;
mod function_watchdog;
mod intake;
pub(crate) mod lease;
mod lease_watchdog;
mod limit;
pub(crate) mod memory;
mod messages;
mod metrics;
mod missing_steps;
mod panic_hook;
mod registry;
mod replay_requests;
mod running;
mod runtime_watchdog;
pub(crate) mod saver;
mod shares;
mod signal_shapes;
mod stream;
mod stream_message;
pub(crate) mod stuck;
mod suspended_runs;
#[cfg(feature = "testing")]
pub(crate) mod test_process;
#[cfg(feature = "testing")]
pub(crate) mod test_replay;
mod thread_clock;
mod unanswered;
mod undeclared_limits;
mod undecodable;

use std::{pin::pin, rc::Rc, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt;
use tokio_util::sync::CancellationToken;

pub use limit::LimitSpec;
pub use stuck::Stuck;

use crate::{
    Handlers,
    call::CallFuture,
    client::Client,
    cx::entity::{self, CallHandler},
    cx::{Cx, StepBody, WorkflowState, encode_output},
    debug::show_fields,
    digest,
    error::{ClientError, Fail, StepError, StepResult},
    marks,
    names::{Data, Step, Workflow},
    notice, shape,
    step_cx::{App, StepCx},
};
pub(crate) use registry::{CallWorkflow, CreateStepBody};
use registry::{RegisteredWorkflow, Registry};
use running::{RunningWorker, Settings};

/// A process that executes workflows and steps.
///
/// Workers with the same queue share the work. Start as many as you need, on any number of machines.
///
/// ```no_run
/// # use holdfast::{Client, ClientError, Cx, Fail, Step, Worker, Workflow};
/// # const HELLO: Workflow<String, String> = Workflow::new("hello");
/// # const GREET: Step<String, String> = Step::new("greet");
/// # async fn hello(cx: Cx, name: String) -> Result<String, Fail> { Ok(cx.step(GREET, name).await?) }
/// # async fn demo() -> Result<(), ClientError> {
/// let client = Client::from_env().await?;
/// Worker::new(&client, "greetings")
///     .workflow(HELLO, hello)
///     .step(GREET, async |_, name: String| Ok(format!("hello, {name}")))
///     .run()
///     .await?;
/// # Ok(()) }
/// ```
#[must_use = "a worker does nothing until it is run"]
pub struct Worker {
    client: Client,
    registry: Registry,
    app: Option<App>,
    grace: Duration,
    stuck: Stuck,
    /// Why the worker cannot run, for example because a name is registered twice.
    mistakes: Vec<String>,
}

show_fields!(Worker, |worker| queue: worker.registry.queue, name: worker.registry.name);

impl Worker {
    /// Creates a worker for a queue.
    pub fn new(client: &Client, queue: &str) -> Self {
        let mut registry = Registry::new(queue);
        registry.client = Some(client.clone());
        Self {
            client: client.clone(),
            registry,
            app: None,
            grace: Duration::from_secs(10),
            stuck: Stuck::Exit,
            mistakes: Vec::new(),
        }
    }

    /// Sets the value that steps get from [`StepCx::app`], for example a connection pool. A worker has one such value,
    /// so put several into a struct.
    ///
    /// ```
    /// # use holdfast::{Client, Step, StepCx, Worker};
    /// # const COUNT: Step<String, usize> = Step::new("count");
    /// struct Files { folder: std::path::PathBuf }
    ///
    /// # fn demo(client: &Client) -> Worker {
    /// Worker::new(client, "files")
    ///     .app(Files { folder: "/srv/files".into() })
    ///     .step(COUNT, async |cx: StepCx, name: String| {
    ///         let path = cx.app::<Files>().folder.join(name);
    ///         Ok(tokio::fs::read(path).await?.len())
    ///     })
    /// # }
    /// ```
    pub fn app<T: Send + Sync + 'static>(mut self, app: T) -> Self {
        self.app = Some(App::new(app));
        self
    }

    /// Sets how many steps, probes and undos this worker executes at the same time. It takes runs only while it has room,
    /// so a backlog stays in the cluster, where other workers, priorities and metrics reach it.
    ///
    /// A step that waits for room has not begun, and its timeout does not run. A run that waits for a timer, a signal, a
    /// child or a reply takes no room. Without a capacity, the steps of the worker's own runs begin at once.
    ///
    /// ```
    /// # fn worker(client: &holdfast::Client) -> holdfast::Worker {
    /// holdfast::Worker::new(client, "reports").capacity(8)
    /// # }
    /// ```
    ///
    /// # Panics
    /// The capacity is 0.
    pub fn capacity(mut self, n: usize) -> Self {
        assert!(n > 0, "the capacity of a worker must be at least 1");
        let capacity = u32::try_from(n).unwrap_or(u32::MAX);
        self.registry.capacity = Some(capacity);
        // Nodes decide what fits. The credit must also allow for the runs that wait for room between two steps.
        self.registry.fixed_credit = Some(intake::RUNS_MAX.max(2 * u64::from(capacity)));
        self
    }

    /// Sets how many steps of runs that other workers drive are executed at the same time. The default is the
    /// [capacity](Self::capacity), or 64 without one. To protect a service from too many calls, use a limit.
    pub fn slots(mut self, n: usize) -> Self {
        self.registry.slots = Some(u32::try_from(n.max(1)).unwrap_or(u32::MAX));
        self
    }

    /// Sets how long steps may continue after the worker was asked to stop. The default is 10 s. Steps that take longer
    /// are stopped, and run again on another worker. If the leader changes in this time, the worker waits for the next
    /// one, which records the results of its last steps.
    ///
    /// The process needs about four seconds more to end. Docker kills it after 10 s, unless you set a longer time.
    ///
    /// A worker that is drained (`holdfast worker drain`) waits for all of its steps, unless it is asked to stop in the
    /// meantime.
    pub fn grace(mut self, d: Duration) -> Self {
        self.grace = d;
        self
    }

    /// Sets what happens if a step blocks its thread for a minute after its timeout, or until its lease has ended.
    pub fn if_stuck(mut self, then: Stuck) -> Self {
        self.stuck = then;
        self
    }

    /// Sets the name under which people find the worker. The default consists of the queue, the host and the process
    /// id.
    pub fn name(mut self, name: &str) -> Self {
        name.clone_into(&mut self.registry.name);
        self
    }

    /// Names the worker's code, for example after its commit. Errors then say with which build they began. The default is
    /// the variable `HOLDFAST_BUILD`, or else a digest of the program.
    pub fn build(mut self, name: &str) -> Self {
        self.registry.build = Some(name.to_owned());
        self
    }

    /// Declares a limit. Of the numbers that connected workers declare, the strictest apply, unless a person has set others
    /// with `holdfast limit set`.
    ///
    /// `stripe:*` declares a limit for each key, such as `stripe:acct_42`.
    pub fn limit(mut self, name: &str, spec: LimitSpec) -> Self {
        let limit = spec.named(name);
        let spec = limit.spec.unwrap_or_default();
        if spec.rate_count == 0 && spec.burst > 0 && self.registry.guest.is_none() {
            // Guests check this when they are given the limit.
            self.mistakes.push(format!(
                "the burst of limit {name} needs a rate; begin with LimitSpec::rate, or remove the burst"
            ));
        }
        if let Some(warning) = LimitSpec::explain_small_burst(name, &spec) {
            notice::warning(&warning);
        }
        self.registry.limits.push(limit);
        self
    }

    /// Registers a version of a workflow.
    ///
    /// Register the old code as well, as long as it has open runs. New runs take the current version, which is the
    /// highest one at first, and which `holdfast deploy set` changes later.
    ///
    /// ```
    /// # use holdfast::{Client, Cx, Fail, Worker, Workflow};
    /// # const ORDER: Workflow<String, ()> = Workflow::new("order");
    /// # async fn order_v1(_: Cx, _: String) -> Result<(), Fail> { Ok(()) }
    /// # async fn order_v2(_: Cx, _: String) -> Result<(), Fail> { Ok(()) }
    /// # fn demo(client: &Client) -> Worker {
    /// Worker::new(client, "orders")
    ///     .workflow(ORDER.version(1), order_v1)
    ///     .workflow(ORDER.version(2), order_v2)
    /// # }
    /// ```
    pub fn workflow<I, O, F>(self, workflow: Workflow<I, O>, f: F) -> Self
    where
        I: Data,
        O: Data,
        F: AsyncFn(Cx, I) -> Result<O, Fail> + Send + Sync + 'static,
    {
        let (call, input_shape) = (create_workflow_call(f), shape::of_input::<I>().text());
        self.with_workflow(workflow.name(), workflow.number(), call, input_shape)
    }

    /// Registers a version of an [`Entity`](crate::Entity) with its handlers. The steps that they call need registrations of their own.
    pub fn entity<S: Data + Default>(self, handlers: Handlers<S>) -> Self {
        let (workflow, registration) = (handlers.entity.workflow, handlers.registration());
        self.with_entity(
            workflow.name(),
            workflow.number(),
            registration,
            handlers.into_call(),
        )
    }

    pub(crate) fn with_entity(
        self,
        name: &str,
        version: u32,
        registration: crate::wire::EntityRegistration,
        call: CallHandler,
    ) -> Self {
        let registered = RegisteredWorkflow {
            call: entity::workflow(&registration, call),
            input_shape: shape::of::<()>().text(),
            entity: Some(registration),
        };
        self.register(name, version, registered)
    }

    pub(crate) fn with_workflow(
        self,
        name: &str,
        version: u32,
        call: CallWorkflow,
        input_shape: String,
    ) -> Self {
        self.register(
            name,
            version,
            RegisteredWorkflow {
                call,
                input_shape,
                entity: None,
            },
        )
    }

    fn register(mut self, name: &str, version: u32, registered: RegisteredWorkflow) -> Self {
        let (key, workflows) = ((name.to_owned(), version), &mut self.registry.workflows);
        if workflows.insert(key, registered).is_some() {
            self.note_duplicate(&format!("workflow {name}@v{version}"));
        }
        self
    }

    /// Registers a step: an async function that can do I/O.
    ///
    /// ```
    /// # use holdfast::{Client, Step, StepCx, StepResult, Worker};
    /// # const READ: Step<String, String> = Step::new("read");
    /// async fn read(_cx: StepCx, path: String) -> StepResult<String> {
    ///     Ok(tokio::fs::read_to_string(path).await?) // an error retries the step
    /// }
    ///
    /// # fn demo(client: &Client) -> Worker {
    /// Worker::new(client, "files").step(READ, read)
    /// # }
    /// ```
    pub fn step<I, O, F, Fut>(self, step: Step<I, O>, f: F) -> Self
    where
        I: Data,
        O: Data,
        F: Fn(StepCx, I) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = StepResult<O>> + Send + 'static,
    {
        let (create, output_shape) = (create_step_body(step, f), shape::of::<O>().text());
        self.with_step(step.name(), create, output_shape)
    }

    pub(crate) fn with_step(mut self, name: &str, create: CreateStepBody, output: String) -> Self {
        self.registry.step_outputs.insert(name.to_owned(), output);
        let steps = &mut self.registry.steps;
        if steps.insert(name.to_owned(), create).is_some() {
            self.note_duplicate(&format!("step {name}"));
        }
        self
    }

    /// Makes this the worker of the program that has started this process. That program ends itself if a step outlasts
    /// its lease, since only that ends the step.
    #[cfg(feature = "host")]
    pub(crate) fn of_guest(mut self, sdk: String) -> Self {
        let guest = std::os::unix::process::parent_id();
        self.registry.name = registry::name_of_process(&self.registry.queue, guest);
        self.registry.guest = Some(sdk);
        self.registry.drives_on_loop = !self.client.caller().payloads().has_codec();
        self
    }

    /// While this flag is set, the heartbeats of the worker say that its steps cannot run.
    #[cfg(feature = "host")]
    pub(crate) fn stalled_flag(&self) -> Arc<std::sync::atomic::AtomicBool> {
        Arc::clone(&self.registry.is_stalled)
    }

    /// Resolves once the leaders of all partitions have accepted this worker, and never if it ends before that.
    pub(crate) fn registered(&self) -> impl Future<Output = ()> + use<> {
        let mut unattached = self.registry.unattached.subscribe();
        async move {
            let is_done = |left: &Option<std::collections::BTreeSet<u32>>| {
                left.as_ref()
                    .is_some_and(std::collections::BTreeSet::is_empty)
            };
            if unattached.wait_for(is_done).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Executes workflows and steps until the process gets SIGTERM or Ctrl-C, or until the worker is drained.
    ///
    /// The worker then takes no new work. It finishes its steps as far as its [`grace`](Worker::grace) allows, and
    /// returns the others to the cluster.
    ///
    /// # Errors
    /// Returns `Refused` if a name is registered twice or is invalid, or if a limit has a burst without a rate. Returns
    /// `NotAllowed` if the cluster does not accept the API key, or if the key does not permit this work.
    /// Returns `Unavailable` if no node answers within 15 seconds after the
    /// start, or if the cluster is not formed by then. Later the worker tries for as long as it takes.
    pub async fn run(self) -> Result<(), ClientError> {
        self.run_until_signal().await
    }

    /// This is compiled with this crate, but an async method would be compiled with each program that runs a worker.
    fn run_until_signal(self) -> CallFuture<Result<(), ClientError>> {
        Box::pin(self.run_until(stop_signal()))
    }

    /// Executes workflows and steps until `stop` resolves, or until the worker is drained. Tests use this to stop a
    /// worker.
    ///
    /// ```no_run
    /// # use holdfast::{ClientError, Worker};
    /// # async fn demo(worker: Worker) -> Result<(), Box<dyn std::error::Error>> {
    /// let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    /// let running = tokio::spawn(worker.run_until(async { drop(stopped.await) }));
    /// // … start runs, and check their results …
    /// drop(stop);
    /// running.await??;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns the same errors as [`run`](Worker::run).
    pub async fn run_until(mut self, stop: impl Future<Output = ()>) -> Result<(), ClientError> {
        if let Some(message) = self.first_mistake() {
            return Err(ClientError::Refused {
                code: "HF3002".to_owned(),
                message,
            });
        }
        if self.registry.build.is_none() && self.registry.guest.is_none() {
            self.registry.build = build::from_environment().or_else(build::of_program);
        }
        let mut stop = pin!(stop);
        let caller = self.client.caller();
        if let Some(folder) = caller.folder() {
            folder.show_console();
        }
        let partitions = tokio::select! {
            formed = notice::while_waiting_for_nodes(caller, caller.wait_until_formed()) => formed?,
            () = &mut stop => return Ok(()),
        };
        let registered = self.registered().boxed();
        let settings = Settings {
            caller: caller.clone(),
            may_end_process: self.registry.guest.is_none(),
            registry: self.registry,
            app: self.app,
            grace: self.grace,
            stuck: self.stuck,
        };
        let worker = RunningWorker::start(settings, partitions);
        let ended = CancellationToken::new();
        let advice = folder_advice::announce(&self.client, worker.registry(), registered, &ended);
        let served = worker.run_until(stop).inspect(|_| ended.cancel());
        let (served, ()) = tokio::join!(served, advice);
        holdfast_proto::stderr::flush(); // most programs end now
        served
    }

    fn note_duplicate(&mut self, duplicate: &str) {
        self.mistakes.push(format!(
            "{duplicate} is registered twice in this worker; remove one of the two"
        ));
    }

    /// Says why the worker cannot run, if it cannot.
    fn first_mistake(&self) -> Option<String> {
        self.mistakes.first().cloned()
    }
}

/// Lets a function of the program execute a run whose input and output are JSON. Both may be large, so converting them
/// does not count as time in which the function blocks its thread.
fn create_workflow_call<I, O, F>(f: F) -> CallWorkflow
where
    I: Data,
    O: Data,
    F: AsyncFn(Cx, I) -> Result<O, Fail> + Send + Sync + 'static,
{
    let f = Arc::new(f);
    Arc::new(move |state, input| {
        let f = Arc::clone(&f);
        Box::pin(async move {
            state.find_unread_input::<I>(&input);
            let input: I = state
                .convert(|| marks::read(&input))
                .map_err(|cause| unreadable_input(&state, cause.to_string()))?;
            let output = f(Cx(Rc::clone(&state)), input).await?;
            Ok::<_, Fail>(state.convert(|| encode_run_output(&state, &output)))
        })
    })
}

/// The failure of a function that cannot read its input. If the journal has operations, the driver notices that the
/// function has not requested them, and the run does not fail.
///
/// # Panics
/// The run has done nothing since it has folded its journal. A failure would undo its earlier steps. So the node
/// quarantines it with the text of the panic, and other code can continue it.
pub(crate) fn unreadable_input(state: &WorkflowState, cause: String) -> Fail {
    let cause = state.hide_cause(format_args!("its input cannot be read"), cause);
    let inner = state.inner.borrow();
    let has_just_folded = inner.journal.state.is_some() && !inner.journal.is_replaying();
    drop(inner);
    assert!(
        !has_just_folded,
        "the run's input is of another type: {cause}; register code that can read it, then resume the run"
    );
    state.note_input_problem(Fail::new("INPUT_TYPE", cause))
}

/// Lets a function of the program execute a step whose input and output are JSON.
pub(crate) fn create_step_body<I, O, F, Fut>(step: Step<I, O>, f: F) -> CreateStepBody
where
    I: Data,
    O: Data,
    F: Fn(StepCx, I) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = StepResult<O>> + Send + 'static,
{
    let (f, name) = (Arc::new(f), Arc::<str>::from(step.name()));
    Arc::new(move |input: Bytes| {
        let f = Arc::clone(&f);
        StepBody::new(Arc::clone(&name), move |cx: StepCx| {
            let (f, input) = (Arc::clone(&f), input.clone());
            async move {
                let input: I = marks::read(&input).map_err(|cause| {
                    let cause = cx.hide_cause("its input cannot be read", cause.to_string());
                    StepError::terminal("INPUT_TYPE", cause)
                })?;
                encode_output(&f(cx, input).await?)
            }
            .boxed()
        })
    })
}

/// Encodes the output of a run.
///
/// # Panics
/// The output cannot be recorded. The node then quarantines the run with the text of the panic, and undoes nothing.
pub(crate) fn encode_run_output<O: Data>(state: &WorkflowState, output: &O) -> Bytes {
    let what = format_args!("the run's output");
    let output = digest::text(output)
        .unwrap_or_else(|cause| panic!("{}", state.explain_unrecordable(what, &cause)));
    digest::check_size_below(what, &output.json, digest::LARGE_VALUE_BYTES_MAX)
        .unwrap_or_else(|too_large| panic!("{too_large}"));
    if let Some(loss) = output.loss {
        panic!("{}", state.explain_unrecordable(what, &loss));
    }
    output.json
}

async fn stop_signal() {
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())
        .expect("a process can watch its signals");
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::cx::Stopwatch;

    #[test]
    fn reading_the_input_of_a_run_and_writing_its_output_does_not_block_a_thread() {
        let changes = Rc::new(RefCell::new(Vec::new()));
        let (run, queue) = ("order-7".to_owned(), "shop".to_owned());
        let state = WorkflowState::new(run, queue, Box::new(|_, _| None));
        let noted = Rc::clone(&changes);
        let state = state.with_stopwatch(move |change| noted.borrow_mut().push(change));
        let call = create_workflow_call::<u64, u64, _>(async |_, cents| Ok(cents + 1));
        let output = call(Rc::new(state), Bytes::from_static(b"41")).now_or_never();
        assert_eq!(output.unwrap().unwrap(), "42");
        let conversion = [Stopwatch::Pause, Stopwatch::Resume];
        assert_eq!(*changes.borrow(), [conversion, conversion].concat());
    }

    #[test]
    #[should_panic(expected = "register code that can read it")]
    fn code_that_cannot_read_the_input_of_a_run_does_not_end_it_after_a_fold() {
        let (run, queue) = ("order-7".to_owned(), "shop".to_owned());
        let state = WorkflowState::new(run, queue, Box::new(|_, _| None));
        state.inner.borrow_mut().journal.state = Some(Bytes::from_static(b"1"));
        let call = create_workflow_call::<u64, u64, _>(async |_, cents| Ok(cents));
        drop(call(Rc::new(state), Bytes::from_static(b"\"41\"")).now_or_never());
    }
}
