//! `Cx`: the operations of a workflow function, which are deterministic and do no I/O.
//!
//! Invariant: operations are numbered in the order in which they are polled first. A replay finds them in the journal
//! by name and occurrence, which are fixed when the operation is built. If the journal has another operation there, the
//! run is quarantined.

mod branches;
pub(crate) mod builtin_steps;
mod call;
mod certainty;
mod changed_input;
mod child;
pub(crate) mod entity;
#[cfg(feature = "host")]
pub(crate) mod guest;
mod horizon;
mod in_flight;
mod map;
mod map_items;
mod operation;
mod patched;
mod payloads;
mod race;
mod receive;
mod received;
mod refused_names;
mod request;
mod retry;
mod state;
mod step_body;
mod timer;
mod undo;
mod wait;
mod withdrawal;

use std::{
    rc::Rc,
    time::{Duration, SystemTime},
};

use futures::FutureExt;
use race::Branch;
use uuid::Uuid;

pub use branches::{Branches, SettledBranches};
pub use call::Call;
pub(crate) use call::encode_output;
pub use child::{Child, DetachedChild};
pub use map::{MapCall, SettledMapCall};
pub use operation::Op;
pub use race::Either;
pub use receive::{Receive, Requests, TimedReceive};
pub use received::{AnyReceived, Received, Replier};
pub use request::{RequestCall, RequestKind};
pub use retry::{GiveUp, Retry};
#[cfg(feature = "testing")]
pub(crate) use state::excerpts;
pub(crate) use state::{Clock, Stopwatch, WorkflowState};
pub(crate) use step_body::StepBody;
pub use undo::Mark;
pub use wait::{FallibleWait, Wait};

use crate::{
    attribute::Attribute,
    debug::show_fields,
    error::{Cancelled, Fail, StepFailed, StepResult},
    names::{Data, Signal, Step, Stream, Undo, View, Workflow},
    step_cx::StepCx,
    time::{from_unix_ms, millis, unix_ms},
};

/// The operations that a workflow function can use: steps, child runs, timers, signals, requests and recorded values.
///
/// Everything that the function awaits comes from its `Cx`. Other I/O belongs in a step, because the function is
/// replayed whenever another worker continues the run. For the same reason a `Cx` cannot be sent to another thread.
///
/// ```
/// use holdfast::{Cx, Fail, Step};
/// const GREET: Step<String, String> = Step::new("greet");
/// async fn hello(cx: Cx, name: String) -> Result<String, Fail> {
///     Ok(cx.step(GREET, name).await?)
/// }
/// ```
#[derive(Clone)]
pub struct Cx(pub(crate) Rc<WorkflowState>);

show_fields!(Cx, |cx| run_id: cx.0.run);

impl Cx {
    /// Runs a registered step. Its output is recorded, and replays use the recorded output.
    ///
    /// The step runs on this worker if it has registered the step, and otherwise on any worker of the same queue.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{Cx, Fail, Found, Probe, Retry, Step, Undo};
    /// # const CHARGE: Step<u64, String> = Step::new("charge");
    /// # const FIND_CHARGE: Step<Probe<u64>, Found<String>> = Step::new("find-charge");
    /// # const REFUND: Step<Undo<u64, String>, ()> = Step::new("refund");
    /// async fn order(cx: Cx, cents: u64) -> Result<String, Fail> {
    ///     let receipt = cx
    ///         .step(CHARGE, cents)
    ///         .retry(Retry::exponential(Duration::from_secs(1)).max_attempts(5))
    ///         .timeout(Duration::from_secs(30))
    ///         .reconcile(FIND_CHARGE)
    ///         .undo(REFUND)
    ///         .limit("payments")
    ///         .await?;
    ///     Ok(receipt)
    /// }
    /// ```
    pub fn step<I: Data, O: Data>(&self, step: Step<I, O>, input: I) -> Call<I, O> {
        Call::step(self.0.clone(), step.name(), &input)
    }

    /// Runs a registered step for many items, several at the same time, and returns their outputs in the order of the
    /// items.
    ///
    /// The first failure stops the map and names the item, unless the map [settles](MapCall::settle) or
    /// [tolerates](MapCall::tolerate) it. A map has at most 100,000 items, and costs far less than as many
    /// steps.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// # const RESIZE: Step<String, u64> = Step::new("resize");
    /// async fn gallery(cx: Cx, photos: Vec<String>) -> Result<u64, Fail> {
    ///     let sizes = cx.map(RESIZE, photos).max_in_flight(200).await?;
    ///     Ok(sizes.iter().sum())
    /// }
    /// ```
    pub fn map<I: Data, O: Data>(
        &self,
        step: Step<I, O>,
        items: impl IntoIterator<Item = I>,
    ) -> MapCall<I, O> {
        MapCall::new(self.0.clone(), step.name(), items)
    }

    /// Runs a closure as a step, which needs no registration. It always runs on the worker that executes the workflow
    /// function.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail};
    /// async fn import(cx: Cx, path: String) -> Result<usize, Fail> {
    ///     let count = cx.run("count-lines", move |_| {
    ///         let path = path.clone(); // the closure is called again if the step is retried
    ///         async move { Ok(tokio::fs::read_to_string(&path).await?.lines().count()) }
    ///     });
    ///     Ok(count.await?)
    /// }
    /// ```
    ///
    /// # Panics
    /// No node accepts the name, for example because it has a space. The node then quarantines the run with the text of
    /// the panic.
    pub fn run<O: Data, F, Fut>(&self, name: &'static str, body: F) -> Call<(), O>
    where
        F: Fn(StepCx) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = StepResult<O>> + Send + 'static,
    {
        Call::inline(self.0.clone(), name, body)
    }

    /// Runs a closure as a step, like [`run`](Self::run), and passes it an input. Each attempt gets a copy.
    ///
    /// The journal has the input, so people see it, an [undo](Call::undo) gets it, and a replay notices if it changes.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail};
    /// async fn import(cx: Cx, path: String) -> Result<usize, Fail> {
    ///     let count = cx.run_with("count-lines", path, |_, path| async move {
    ///         Ok(tokio::fs::read_to_string(path).await?.lines().count())
    ///     });
    ///     Ok(count.await?)
    /// }
    /// ```
    ///
    /// # Panics
    /// No node accepts the name, or the input cannot be recorded. The node then quarantines the run with the text of the
    /// panic.
    pub fn run_with<I, O: Data, F, Fut>(&self, name: &'static str, input: I, body: F) -> Call<I, O>
    where
        I: Data + Clone + Send + Sync,
        F: Fn(StepCx, I) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = StepResult<O>> + Send + 'static,
    {
        let call = Call::step(self.0.clone(), name, &input);
        call.with_closure(move |cx| body(cx, input.clone()))
    }

    /// Starts another run as a child of this one, and waits for its output.
    ///
    /// The child has a status, a journal and retries of its own. If this run is cancelled, fails or completes, its open
    /// children are cancelled first. A child that is [detached](Child::detached) continues.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Workflow};
    /// # const SHIPMENT: Workflow<String, String> = Workflow::new("shipment");
    /// async fn order(cx: Cx, address: String) -> Result<String, Fail> {
    ///     match cx.child(SHIPMENT, address).await {
    ///         Err(failed) if failed.code == "NO_ADDRESS" => Ok("to be collected".to_owned()),
    ///         other => Ok(other?),
    ///     }
    /// }
    /// ```
    pub fn child<I: Data, O: Data>(&self, workflow: Workflow<I, O>, input: I) -> Child<O> {
        Child::new(self.0.clone(), workflow.name(), &input)
    }

    /// Waits for a signal. A signal that arrives before the wait is buffered.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{Cx, Fail, Signal};
    /// # const APPROVED: Signal<bool> = Signal::new("approved");
    /// async fn order(cx: Cx, id: String) -> Result<bool, Fail> {
    ///     let approval = cx.wait(APPROVED).ask(format!("Ship order {id}?"));
    ///     Ok(approval.timeout(Duration::from_secs(3 * 86_400)).await?.unwrap_or(false))
    /// }
    /// ```
    pub fn wait<T: Data>(&self, signal: Signal<T>) -> Wait<T> {
        Wait::new(self.0.clone(), signal.name())
    }

    /// Waits for a request, to which the function then replies. A request that arrives earlier is queued, also over a
    /// [fold](Cx::fold).
    ///
    /// With a tuple of up to 16 kinds, the function gets the oldest request of any of them, as an [`AnyReceived`]. A
    /// request whose input is of another type is refused with the code `INPUT_TYPE`, and the receive continues. If a
    /// receive loses a race or is dropped, a request that has reached it in the meantime goes back to the queue.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Request};
    /// const ADD: Request<u64, u64> = Request::new("add");
    ///
    /// async fn counter(cx: Cx, (): ()) -> Result<(), Fail> {
    ///     let mut sum: u64 = cx.folded().unwrap_or(0);
    ///     for _ in 0..100 {
    ///         let add = cx.receive(ADD).await?;
    ///         sum += add.input;
    ///         add.reply(sum);
    ///     }
    ///     cx.fold(sum).await
    /// }
    /// ```
    ///
    /// Code that adds a kind can continue open runs. A receive that is open at that moment keeps its old kinds.
    pub fn receive<R: Requests>(&self, requests: R) -> Receive<R> {
        Receive::new(self.0.clone(), requests)
    }

    /// Sends a signal to another run. It arrives once, also if this worker dies in between.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Signal};
    /// # const PAID: Signal<u64> = Signal::new("paid");
    /// async fn payment(cx: Cx, (order, cents): (String, u64)) -> Result<(), Fail> {
    ///     Ok(cx.signal(&order, PAID, cents).await?)
    /// }
    /// ```
    ///
    /// # Errors
    /// The code is `NOT_FOUND` if there is no such run, `RUN_ENDED` if it has ended, and `REFUSED` if the value is too
    /// large or the run waits for another type. Other failures are retried like those of a step.
    pub fn signal<T: Data>(
        &self,
        run: &str,
        signal: Signal<T>,
        value: T,
    ) -> impl Future<Output = Result<(), StepFailed>> + use<T> {
        let message = builtin_steps::Message {
            run: run.to_owned(),
            signal: signal.name().to_owned(),
            value,
        };
        builtin_steps::signal(self.0.clone(), &message)
    }

    /// Sleeps at least this long. The run needs no worker meanwhile, so it can sleep for years.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{Cx, Fail, Step};
    /// # const REMIND: Step<String, ()> = Step::new("remind");
    /// async fn trial(cx: Cx, customer: String) -> Result<(), Fail> {
    ///     cx.sleep(Duration::from_secs(14 * 86_400)).await?;
    ///     Ok(cx.step(REMIND, customer).await?)
    /// }
    /// ```
    pub fn sleep(&self, d: Duration) -> Op<Result<(), Cancelled>> {
        timer::after(self.0.clone(), millis(d))
    }

    /// Sleeps until this time, by the clock of the cluster.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{Cx, Fail, Step};
    /// # const MEASURE: Step<(), f64> = Step::new("measure");
    /// async fn change_within_a_day(cx: Cx, (): ()) -> Result<f64, Fail> {
    ///     let begin = cx.now();
    ///     let first = cx.step(MEASURE, ()).await?;
    ///     cx.sleep_until(begin + Duration::from_secs(86_400)).await?; // however long the step has taken
    ///     Ok(cx.step(MEASURE, ()).await? - first)
    /// }
    /// ```
    pub fn sleep_until(&self, t: SystemTime) -> Op<Result<(), Cancelled>> {
        let at = unix_ms(t).max(1);
        timer::at(self.0.clone(), at)
    }

    /// Runs two operations in parallel, which may be of different types. Returns both results, failures too, once both
    /// have ended.
    ///
    /// For more than two, use the macros `join!` and `try_join!` of the crate `futures`. Those of `tokio` change the
    /// order in which they continue the operations, so that a replay may request other steps than before.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// # const CHARGE: Step<u64, String> = Step::new("charge");
    /// # const RESERVE: Step<String, u32> = Step::new("reserve");
    /// async fn order(cx: Cx, (cents, product): (u64, String)) -> Result<String, Fail> {
    ///     let (receipt, shelf) = cx.join(cx.step(CHARGE, cents), cx.step(RESERVE, product)).await;
    ///     Ok(format!("{}, on shelf {}", receipt?, shelf?))
    /// }
    /// ```
    pub async fn join<A: Future, B: Future>(&self, a: A, b: B) -> (A::Output, B::Output) {
        futures::future::join(a, b).await
    }

    /// Runs several operations in parallel. Returns all results in order, or the first failure.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// # const NOTIFY: Step<String, ()> = Step::new("notify");
    /// async fn announce(cx: Cx, people: Vec<String>) -> Result<usize, Fail> {
    ///     let notified = cx.join_all(people.into_iter().map(|name| cx.step(NOTIFY, name))).await?;
    ///     Ok(notified.len())
    /// }
    /// ```
    ///
    /// # Errors
    /// Returns the first failure. The other operations continue, but their results are not used. Their undos run only
    /// if the run fails or is cancelled. A function that continues after a failure can undo them with [`Cx::undo_to`].
    /// Waits are closed, so that the next wait gets their signals.
    pub async fn join_all<T, E>(
        &self,
        ops: impl IntoIterator<Item = impl Future<Output = Result<T, E>>>,
    ) -> Result<Vec<T>, E> {
        futures::future::try_join_all(ops).await
    }

    /// Runs several operations in parallel. Returns all results in order, failures too, once the last operation has
    /// ended.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// # const NOTIFY: Step<String, ()> = Step::new("notify");
    /// async fn announce(cx: Cx, people: Vec<String>) -> Result<usize, Fail> {
    ///     let notified = cx.settle_all(people.into_iter().map(|name| cx.step(NOTIFY, name))).await;
    ///     Ok(notified.iter().filter(|result| result.is_ok()).count())
    /// }
    /// ```
    pub async fn settle_all<T>(
        &self,
        ops: impl IntoIterator<Item = impl Future<Output = T>>,
    ) -> Vec<T> {
        futures::future::join_all(ops).await
    }

    /// Waits for the first of two operations, and withdraws the other one. The order of the journal decides, so every
    /// replay has the same result. Each of the two can also be an async block with several operations.
    ///
    /// - A withdrawn timer or wait is closed. If a signal has reached the wait in the meantime, the next wait for this signal gets it.
    /// - A withdrawn step that is being executed is asked to stop, and is not retried. Its [undo](Call::undo) runs when the run ends, even
    ///   if the run completes.
    /// - A withdrawn [map](Cx::map) starts no more items, and a withdrawn [child run](Cx::child) is cancelled.
    /// - Steps that an async block had completed before it lost are not undone. [`Cx::undo_to`] can do this.
    ///
    /// Do not use `select!` for this, neither that of `tokio` nor that of `futures`. It chooses at random if both have
    /// ended, so that a replay may choose the other one, and it withdraws nothing.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{Cx, Either, Fail, Step};
    /// # const ASK_PRICE: Step<String, u64> = Step::new("ask-price");
    /// async fn price(cx: Cx, item: String) -> Result<u64, Fail> {
    ///     let answer = cx.step(ASK_PRICE, item);
    ///     match cx.race(answer, cx.sleep(Duration::from_secs(10))).await {
    ///         Either::Left(price) => Ok(price?),
    ///         Either::Right(slept) => {
    ///             slept?;
    ///             Ok(100) // the price of the catalogue
    ///         }
    ///     }
    /// }
    /// ```
    pub async fn race<A: Future, B: Future>(&self, a: A, b: B) -> Either<A::Output, B::Output> {
        let (a, b) = (a.map(Either::Left), b.map(Either::Right));
        let branches: Vec<Branch<'_, Either<A::Output, B::Output>>> =
            vec![Box::pin(a), Box::pin(b)];
        let (_, first) = race::first_of(&self.0, branches).await;
        first
    }

    /// Waits for the first of several operations, and withdraws the others like [`Cx::race`]. Returns its position and
    /// its result.
    ///
    /// To await the others later, pass references: an operation is then withdrawn only when the function drops it.
    /// Remove the one that has ended, because it never returns a second result.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// # const ASK_PRICE: Step<String, u64> = Step::new("ask-price");
    /// async fn two_prices(cx: Cx, shops: Vec<String>) -> Result<(u64, u64), Fail> {
    ///     let mut prices: Vec<_> = shops.into_iter().map(|shop| cx.step(ASK_PRICE, shop)).collect();
    ///     let (shop, first) = cx.select(&mut prices).await;
    ///     drop(prices.remove(shop)); // it has answered
    ///     let (_, second) = cx.select(prices).await;
    ///     Ok((first?, second?))
    /// }
    /// ```
    ///
    /// # Panics
    /// There is no operation.
    pub async fn select<T>(
        &self,
        ops: impl IntoIterator<Item = impl Future<Output = T>>,
    ) -> (usize, T) {
        let branches = ops.into_iter().map(|op| Box::pin(op) as Branch<'_, T>);
        let branches: Vec<Branch<'_, T>> = branches.collect();
        assert!(
            !branches.is_empty(),
            "cx.select has got no operation, so it would wait forever; check the list before the call"
        );
        race::first_of(&self.0, branches).await
    }

    /// Adds an undo that belongs to no step. It runs if the run fails, is cancelled or times out later, in its place among
    /// the undos of steps: the newest first.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step, Undo};
    /// # const APOLOGIZE: Step<Undo<String, ()>, ()> = Step::new("apologize");
    /// # const SHIP: Step<String, ()> = Step::new("ship");
    /// async fn order(cx: Cx, customer: String) -> Result<(), Fail> {
    ///     cx.add_undo(APOLOGIZE, customer.clone()).await?;
    ///     Ok(cx.step(SHIP, customer).await?)
    /// }
    /// ```
    ///
    /// # Errors
    /// The run was cancelled.
    pub fn add_undo<I: Data>(
        &self,
        undo: Step<Undo<I, ()>, ()>,
        input: I,
    ) -> impl Future<Output = Result<(), StepFailed>> + use<I> {
        builtin_steps::add_undo(self.0.clone(), undo.name(), &input)
    }

    /// Marks this place in the function. [`Cx::undo_to`] undoes the steps that the function has started since.
    pub fn mark(&self) -> Mark {
        undo::mark(&self.0)
    }

    /// Undoes all steps since a mark, the newest first, while the run goes on. Returns after the last undo.
    ///
    /// As at the end of a run, an undo runs if an attempt of its step was ever started, and the run pauses if an undo
    /// keeps failing. Steps that are being executed are asked to stop, and are undone after that. [Child
    /// runs](Cx::child) since the mark are cancelled, and end before the first undo. If another part of the function
    /// still awaits one of these operations, it gets a failure with the code `UNDONE`.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step, Undo};
    /// # const BOOK: Step<String, String> = Step::new("book");
    /// # const CANCEL: Step<Undo<String, String>, ()> = Step::new("cancel");
    /// async fn trip(cx: Cx, plans: Vec<Vec<String>>) -> Result<Vec<String>, Fail> {
    ///     for parts in plans {
    ///         let start = cx.mark();
    ///         let bookings = parts.into_iter().map(|part| cx.step(BOOK, part).undo(CANCEL));
    ///         match cx.join_all(bookings).await {
    ///             Ok(booked) => return Ok(booked),
    ///             Err(_) => cx.undo_to(start).await?,
    ///         }
    ///     }
    ///     Err(Fail::new("SOLD_OUT", "no plan can be booked completely"))
    /// }
    /// ```
    ///
    /// # Errors
    /// The run was cancelled. The remaining undos run before it ends.
    pub async fn undo_to(&self, mark: Mark) -> Result<(), Cancelled> {
        undo::undo_to(&self.0, mark).await
    }

    /// Whether this run has a change of the workflow's code. It is `false` for runs that had passed this place before
    /// the code was changed, and `true` for all others. A run never changes sides, also if it comes here several times,
    /// until it [folds](Cx::fold): the function then begins again, with all changes.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// # const CHECK: Step<String, ()> = Step::new("check");
    /// # const SHIP: Step<String, ()> = Step::new("ship");
    /// async fn order(cx: Cx, id: String) -> Result<(), Fail> {
    ///     if cx.patched("check-before-shipping") {
    ///         cx.step(CHECK, id.clone()).await?;
    ///     }
    ///     Ok(cx.step(SHIP, id).await?)
    /// }
    /// ```
    ///
    /// Runs that have the change need code with this call until they end. A worker with the older code cannot continue
    /// them.
    pub fn patched(&self, change: &str) -> bool {
        patched::is_patched(&self.0, change)
    }

    /// Drops the journal so far, and begins the workflow function again with this state, in the same run. So a loop can
    /// run for years.
    ///
    /// Return the result at once: the call itself never returns. When the function begins again,
    /// [`folded`](Self::folded) has the state. The id, the deadline, attributes, views, streams, unread signals and
    /// queued requests of the run stay, and so do the undos of its steps and its open child runs.
    ///
    /// Await an operation in each round. A function that folds 1,000 times in a row and awaits nothing in between would
    /// never end, so the node quarantines its run.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{Cx, Fail, Step};
    /// # const SEND: Step<u64, ()> = Step::new("send");
    /// async fn digest(cx: Cx, (): ()) -> Result<(), Fail> {
    ///     let first: u64 = cx.folded().unwrap_or(0);
    ///     for round in first..first + 1_000 {
    ///         cx.step(SEND, round).await?;
    ///         cx.sleep(Duration::from_secs(86_400)).await?;
    ///     }
    ///     cx.fold(first + 1_000).await
    /// }
    /// ```
    ///
    /// # Errors
    /// Never returns an error. The type is that of the function.
    ///
    /// # Panics
    /// The state cannot be recorded, for example because it is larger than 32 MiB. The node then quarantines the run
    /// with the reason, and its journal stays.
    pub async fn fold<T>(&self, state: impl Data) -> Result<T, Fail> {
        self.0.fold(&state);
        std::future::pending().await
    }

    /// Folds like [`fold`](Self::fold), and continues with the version of the workflow that a new run would get.
    ///
    /// Nothing is replayed with the new code, so it only has to read the input and the state. If it leaves a field of the
    /// state unread, the run is quarantined until a worker connects whose code reads it.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Signal};
    /// # const ADD: Signal<u64> = Signal::new("add");
    /// async fn total(cx: Cx, (): ()) -> Result<(), Fail> {
    ///     let sum: u64 = cx.folded().unwrap_or(0);
    ///     let added = cx.wait(ADD).await?;
    ///     cx.fold_and_upgrade(sum + added).await
    /// }
    /// ```
    ///
    /// # Errors
    /// Never returns an error. The type is that of the function.
    ///
    /// # Panics
    /// The state cannot be recorded.
    pub async fn fold_and_upgrade<T>(&self, state: impl Data) -> Result<T, Fail> {
        self.0.upgrade_at_fold();
        self.fold(state).await
    }

    /// The state with which the last [`fold`](Self::fold) has begun the function again. None: the run has not folded.
    ///
    /// If the state has a field that `S` does not read, the run gets a warning, and `holdfast deploy check` reports it.
    /// Keep a renamed field with `#[serde(alias = "old_name")]`.
    ///
    /// # Panics
    /// The state has another type.
    pub fn folded<S: Data>(&self) -> Option<S> {
        self.0.folded()
    }

    /// Publishes a value that clients read with [`Run::view`](crate::Run::view), even while no worker is running. A new
    /// value replaces the old one.
    ///
    /// A value that cannot be recorded, for example because it is larger than 256 KiB, is left out. The run continues,
    /// and has a warning, which `holdfast run show` prints.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step, View};
    /// # const CHARGE: Step<u64, String> = Step::new("charge");
    /// # const STAGE: View<String> = View::new("stage");
    /// async fn order(cx: Cx, cents: u64) -> Result<String, Fail> {
    ///     cx.publish(STAGE, "charging".to_owned());
    ///     Ok(cx.step(CHARGE, cents).await?)
    /// }
    /// ```
    pub fn publish<T: Data>(&self, view: View<T>, value: T) {
        self.0.publish(view.name(), &value);
    }

    /// Adds a piece to a stream, which clients follow with [`Run::read`](crate::Run::read). A replay does not add it
    /// again.
    ///
    /// Each piece is an entry of the journal, so use this for a few events, and [`StepCx::emit`] for many. A piece that
    /// cannot be recorded, for example because it is larger than 256 KiB, is left out. The run continues, and has a
    /// warning.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step, Stream};
    /// # const CHARGE: Step<u64, String> = Step::new("charge");
    /// # const EVENTS: Stream<String> = Stream::new("events");
    /// async fn order(cx: Cx, cents: u64) -> Result<(), Fail> {
    ///     let receipt = cx.step(CHARGE, cents).await?;
    ///     cx.emit(EVENTS, format!("paid with {receipt}"));
    ///     Ok(())
    /// }
    /// ```
    pub fn emit<T: Data>(&self, stream: Stream<T>, piece: T) {
        self.0.emit(stream.name(), &[piece]);
    }

    /// Sets an attribute, by which [`Runs::attribute`](crate::Runs::attribute) finds the run, even after its end. A new
    /// value replaces the old one.
    ///
    /// A run has at most eight attributes. A ninth one, and a text that is empty or longer than 200 bytes, is left out.
    /// The run continues, and has a warning, which `holdfast run show` prints.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// # const FETCH: Step<String, String> = Step::new("fetch");
    /// async fn order(cx: Cx, id: String) -> Result<(), Fail> {
    ///     let customer = cx.step(FETCH, id).await?;
    ///     cx.set_attribute("customer", customer);
    ///     cx.set_attribute("express", true);
    ///     Ok(())
    /// }
    /// ```
    pub fn set_attribute(&self, name: &str, value: impl Into<Attribute>) {
        self.0.set_attribute(name, value.into());
    }

    /// The current time. It is recorded, so that every replay gets the same time.
    pub fn now(&self) -> SystemTime {
        from_unix_ms(self.0.record_time("now"))
    }

    /// A random number. It is recorded, so that every replay gets the same number.
    pub fn random(&self) -> u64 {
        self.0.record("random", rand::random::<u64>)
    }

    /// A random UUID. It is recorded, so that every replay gets the same UUID.
    pub fn uuid(&self) -> Uuid {
        Uuid::from_u128(self.0.record("uuid", || Uuid::new_v4().as_u128()))
    }

    /// The id of this run.
    pub fn run_id(&self) -> &str {
        &self.0.run
    }
}
