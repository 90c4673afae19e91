//! Error types, with one variant for each thing that the caller can do next.

pub(crate) mod details;

use std::{
    any::Any,
    error::Error,
    fmt::{self, Display},
    time::Duration,
};

use crate::status::Status;

/// The size at which nodes cut error texts (`scheduler::bounds::ERROR_TEXT_BYTES_MAX`), less the few words that they
/// add.
pub(crate) const TEXT_BYTES_MAX: usize = 2 * 1024 - 48;
/// A message with details leaves more room, so that no node cuts them off when it names the failed item of a map.
const WITH_DETAILS_BYTES_MAX: usize = TEXT_BYTES_MAX - 128;

/// A step failed and is not retried any more. The workflow function decides what happens next.
///
/// ```
/// # use holdfast::{Cx, Fail, Step};
/// # const CHARGE: Step<u64, String> = Step::new("charge");
/// # const INVOICE: Step<u64, String> = Step::new("invoice");
/// async fn pay(cx: Cx, cents: u64) -> Result<String, Fail> {
///     match cx.step(CHARGE, cents).await {
///         Err(failed) if failed.code == "CARD_DECLINED" => Ok(cx.step(INVOICE, cents).await?),
///         other => Ok(other?),
///     }
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("step {step} failed [{code}] after {}: {message}", counted(.attempts))]
#[non_exhaustive]
pub struct StepFailed {
    /// The name of the step.
    pub step: String,
    /// The code that the step returned, or `GAVE_UP`, `PANICKED`, `CANCELLED`, `OUTCOME_UNKNOWN` after
    /// [`Call::at_most_once`](crate::Call::at_most_once), or `UNDONE` after [`Cx::undo_to`](crate::Cx::undo_to).
    pub code: String,
    /// A description for people.
    pub message: String,
    /// The number of attempts. Attempts that were throttled or lost their worker do not count.
    pub attempts: u32,
    /// The position of the item that failed, if the step belongs to [`Cx::map`](crate::Cx::map). The first item has
    /// position 0.
    pub item: Option<usize>,
}

fn counted(attempts: &u32) -> String {
    let plural = if *attempts == 1 { "" } else { "s" };
    format!("{attempts} attempt{plural}")
}

impl StepFailed {
    pub(crate) fn new(step: &str, code: String, message: String, attempts: u32) -> Self {
        Self {
            step: step.to_owned(),
            code,
            message,
            attempts,
            item: None,
        }
    }

    /// Whether the step ended because the run was cancelled. All later operations of the function then end in the same
    /// way.
    pub fn is_cancelled(&self) -> bool {
        self.code == "CANCELLED"
    }
}

/// A child run did not complete, or could not start. The workflow function decides what happens next.
///
/// ```
/// # use holdfast::{Cx, Fail, Workflow};
/// # const SHIPMENT: Workflow<String, String> = Workflow::new("shipment");
/// async fn order(cx: Cx, address: String) -> Result<(), Fail> {
///     let shipped = cx.child(SHIPMENT, address).await;
///     Ok(shipped.map(|_parcel| ())?) // the failure of the order names the child and its cause
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("child run {run} failed [{code}]: {message}")]
#[non_exhaustive]
pub struct ChildFailed {
    /// The id of the child.
    pub run: String,
    /// The code of the failure that the child returned, or one of Holdfast, such as `CHILD_CANCELLED` or
    /// `CHILD_ID_IN_USE`.
    pub code: String,
    /// A description for people.
    pub message: String,
}

impl ChildFailed {
    pub(crate) fn new(run: &str, code: &str, message: String) -> Self {
        Self {
            run: run.to_owned(),
            code: code.to_owned(),
            message,
        }
    }

    /// Whether this run was cancelled, which ends its children as well. All later operations of the function end in the
    /// same way.
    pub fn is_cancelled(&self) -> bool {
        self.code == "CANCELLED"
    }
}

/// A [fallible](crate::Wait::fallible) wait has ended without a value. The workflow function decides what happens next.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the wait for {signal} failed [{code}]: {message}")]
#[non_exhaustive]
pub struct WaitFailed {
    /// The name of the signal.
    pub signal: String,
    /// The code of the answer, or `REJECTED`, `TIMED_OUT`, `HEARTBEAT_MISSED` or `CANCELLED`.
    pub code: String,
    /// A description for people.
    pub message: String,
}

/// The run was cancelled, or has timed out. The text is the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cancelled: {0}")]
pub struct Cancelled(pub String);

/// The error with which a workflow function ends its run as failed. The completed steps of the run are undone first.
///
/// The operator `?` turns [`StepFailed`], [`ChildFailed`], [`WaitFailed`] and [`Cancelled`] into a `Fail`, and no other
/// error; see [`EndsRun`].
///
/// ```
/// # use holdfast::{Cx, Fail, Step};
/// # const STOCK: Step<String, u32> = Step::new("stock");
/// async fn order(cx: Cx, sku: String) -> Result<(), Fail> {
///     if cx.step(STOCK, sku).await? == 0 {
///         return Err(Fail::new("SOLD_OUT", "the last one was sold today"));
///     }
///     Ok(())
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("[{code}] {message}")]
pub struct Fail {
    /// A code of your own, for programs.
    pub code: String,
    /// A description for people.
    pub message: String,
}

impl Fail {
    /// Creates a failure from a code of your own and a description for people.
    pub fn new(code: &str, message: impl Into<String>) -> Self {
        Self {
            code: code.into(),
            message: details::as_text(&message.into()),
        }
    }
}

/// Errors that `?` turns into a [`Fail`], which ends the run. Only errors of Holdfast itself implement this trait.
///
/// Errors of I/O do not, because workflow functions must not do I/O: their code is replayed. Move the call into a step.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot end a run: I/O does not belong in workflow code",
    note = "move the call into a step, or map the error with `Fail::new(code, message)`"
)]
pub trait EndsRun {
    /// Converts the error into the failure of the run.
    fn fail(self) -> Fail;
}

impl EndsRun for StepFailed {
    fn fail(self) -> Fail {
        Fail {
            code: self.code,
            message: format!("{}: {}", self.step, self.message),
        }
    }
}

impl EndsRun for ChildFailed {
    fn fail(self) -> Fail {
        Fail {
            code: self.code,
            message: format!("child run {}: {}", self.run, self.message),
        }
    }
}

impl EndsRun for WaitFailed {
    fn fail(self) -> Fail {
        Fail {
            code: self.code,
            message: format!("wait for {}: {}", self.signal, self.message),
        }
    }
}

impl EndsRun for Cancelled {
    fn fail(self) -> Fail {
        Fail::new("CANCELLED", self.0)
    }
}

impl<E: EndsRun> From<E> for Fail {
    fn from(error: E) -> Self {
        error.fail()
    }
}

/// Why an attempt of a step did not succeed, which decides what happens next.
///
/// The operator `?` turns every standard error into `Retryable`. `anyhow::Error` is not a standard error, and needs
/// [`with_causes`](ResultExt::with_causes). For the other variants see [`ResultExt`]. `StepError` is not a standard
/// error itself, since Rust would not allow this conversion then.
///
/// ```
/// # use holdfast::{ResultExt, StepCx, StepError, StepResult};
/// # async fn store(_: &str) -> anyhow::Result<u64> { Ok(7) }
/// async fn import(_cx: StepCx, path: String) -> StepResult<u64> {
///     let text = tokio::fs::read_to_string(&path).await?; // retried by the policy of the step
///     if text.is_empty() {
///         return Err(StepError::terminal("EMPTY", format!("{path} is empty"))); // not retried
///     }
///     store(&text).await.with_causes() // an `anyhow::Error`, after which the step is retried as well
/// }
/// ```
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum StepError {
    /// The step is retried.
    Retryable {
        /// A description for people.
        message: String,
        /// The delay until the next attempt. `None` or zero: the retry policy of the step decides.
        after: Option<Duration>,
    },
    /// The step is not retried. The workflow function gets [`StepFailed`] with this code.
    Terminal {
        /// A code of your own.
        code: String,
        /// A description for people.
        message: String,
    },
    /// The callee asked for fewer requests. The limit is closed for all runs, and the attempt does not count.
    Throttled {
        /// The name of the limit. The step has to name it with [`Call::limit`](crate::Call::limit).
        limit: String,
        /// How long the limit stays closed.
        after: Duration,
        /// A description for people.
        message: String,
    },
    /// Nothing has failed: the step polls a condition that is not met yet. See [`StepError::not_yet`].
    NotYet {
        /// The delay until the next attempt.
        after: Duration,
    },
    /// The attempt was stopped, because its lease was lost or the run was cancelled. It does not count as a failure.
    Stopped,
    /// Created by the SDK alone: the step has succeeded, but its output cannot be recorded.
    #[doc(hidden)]
    Unrecorded(String),
    /// Created by the SDK alone: only a person can decide whether the step has to run.
    #[doc(hidden)]
    Unsure(String),
    /// Created by the SDK alone: like `Retryable`, but a timeout or a broken connection is among the causes.
    #[doc(hidden)]
    Unanswered(String),
}

impl StepError {
    /// An error after which the step is retried by its policy.
    pub fn retryable(message: impl Into<String>) -> Self {
        Self::Retryable {
            message: message.into(),
            after: None,
        }
    }

    /// An error after which the step is not retried.
    pub fn terminal(code: &str, message: impl Into<String>) -> Self {
        Self::Terminal {
            code: code.into(),
            message: details::as_text(&message.into()),
        }
    }

    /// Says that a condition is not met yet, so that the step is executed again after this delay.
    ///
    /// This is no failure: it is not logged, the journal does not grow by it, and the retry policy starts from its
    /// beginning. So a step can poll without end. To limit the time, let it [race](crate::Cx::race) a sleep.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast::{StepCx, StepError, StepResult};
    /// # async fn link_of(_: &str) -> std::io::Result<Option<String>> { Ok(None) }
    /// async fn await_export(_cx: StepCx, job: String) -> StepResult<String> {
    ///     link_of(&job).await?.ok_or(StepError::not_yet(Duration::from_secs(30)))
    /// }
    /// ```
    pub fn not_yet(after: Duration) -> Self {
        Self::NotYet { after }
    }

    /// An error that closes a limit for all runs.
    pub fn throttled(limit: impl Into<String>, after: Duration) -> Self {
        Self::Throttled {
            limit: limit.into(),
            after,
            message: String::new(),
        }
    }
}

/// Makes `?` retry the step after any standard error. The message includes the causes of the error, for example
/// `error sending request: connection refused`.
impl<E: Error> From<E> for StepError {
    fn from(error: E) -> Self {
        Self::retryable(text_with_causes(&error))
    }
}

/// Writes the message alone.
impl Display for StepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Retryable { message, .. }
            | Self::Terminal { message, .. }
            | Self::Unrecorded(message)
            | Self::Unsure(message)
            | Self::Unanswered(message)
            | Self::Throttled { message, .. } => message,
            Self::NotYet { .. } => "not yet",
            Self::Stopped => "the attempt was stopped",
        })
    }
}

/// An error and its causes in one line. Many errors repeat their cause in their own text; such a cause is left out.
fn text_with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        source = cause.source();
    }
    text
}

/// Cuts a text to the size that nodes store, and appends its original size. The details of a failure stay whole.
pub(crate) fn cut(message: &mut String) {
    let (text, details) = details::split(message);
    let max = details.map_or(TEXT_BYTES_MAX, |_| WITH_DETAILS_BYTES_MAX);
    if message.len() <= max {
        return;
    }
    let size = text.len();
    let suffix = format!("… ({size} bytes)");
    let surplus = message.len() + suffix.len() - max;
    let end = text.floor_char_boundary(size - surplus);
    message.replace_range(end..size, &suffix);
}

/// The message of a panic.
pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "the panic has no text".to_owned())
}

/// The result of a step.
pub type StepResult<T> = Result<T, StepError>;

/// Says what an error means for the step: retry it, give up, or slow down.
///
/// ```
/// # use std::time::Duration;
/// # use holdfast::{ResultExt, StepCx, StepResult};
/// # struct Answer { status: u16, body: String }
/// # async fn post(_: &str) -> Result<Answer, std::io::Error> { Ok(Answer { status: 200, body: String::new() }) }
/// async fn charge(cx: StepCx, cents: u64) -> StepResult<String> {
///     let answer = post(cx.idempotency_key()).await?; // no connection: retried by the policy of the step
///     match answer.status {
///         200 => Ok(answer.body),
///         402 => Err(answer.body).terminal("CARD_DECLINED"), // the workflow function gets StepFailed
///         429 => Err(answer.body).throttled("payments", Duration::from_secs(2)), // slows down all runs
///         _ => Err(answer.body).retry_after(Duration::from_secs(30)),
///     }
/// }
/// ```
///
/// The trait works with everything that can be displayed: errors, `anyhow::Error`, `Box<dyn Error>` and plain texts.
/// The message is what the error displays. That includes the causes of an `anyhow::Error`, but not those of other
/// errors: call [`with_causes`](ResultExt::with_causes) first to keep them.
pub trait ResultExt<T> {
    /// Adds the causes of the error to its message, as `?` does. Without a further call the step is retried by its
    /// policy.
    ///
    /// ```
    /// # use holdfast::{ResultExt, StepCx, StepResult};
    /// # async fn upload(_: &str) -> Result<u64, std::io::Error> { Ok(7) }
    /// async fn archive(cx: StepCx, path: String) -> StepResult<u64> {
    ///     upload(&path).await.with_causes().terminal("UPLOAD_FAILED")
    /// }
    /// ```
    ///
    /// # Errors
    /// Returns the error as `Retryable`.
    fn with_causes(self) -> StepResult<T>
    where
        Self: Sized + HasCauses<T>,
    {
        self.collect_causes()
    }

    /// Retries the step by its policy. The message has no causes unless [`with_causes`](ResultExt::with_causes) is
    /// called before.
    ///
    /// # Errors
    /// Returns the error as `Retryable`.
    fn retryable(self) -> StepResult<T>;

    /// Retries the step after this delay. The message has no causes unless [`with_causes`](ResultExt::with_causes) is
    /// called before.
    ///
    /// # Errors
    /// Returns the error as `Retryable`.
    fn retry_after(self, d: Duration) -> StepResult<T>;

    /// Does not retry the step: the workflow function gets [`StepFailed`] with this code. The message has no causes
    /// unless [`with_causes`](ResultExt::with_causes) is called before.
    ///
    /// # Errors
    /// Returns the error as `Terminal`.
    fn terminal(self, code: &str) -> StepResult<T>;

    /// Closes a limit of the step for all runs, and retries the step when the limit opens again. The message has no
    /// causes unless [`with_causes`](ResultExt::with_causes) is called before.
    ///
    /// # Errors
    /// Returns the error as `Throttled`.
    fn throttled(self, limit: &str, after: Duration) -> StepResult<T>;
}

impl<T, E: Display> ResultExt<T> for Result<T, E> {
    fn retryable(self) -> StepResult<T> {
        self.map_err(|error| StepError::retryable(format!("{error:#}")))
    }
    fn retry_after(self, d: Duration) -> StepResult<T> {
        self.map_err(|error| StepError::Retryable {
            message: format!("{error:#}"),
            after: Some(d),
        })
    }
    fn terminal(self, code: &str) -> StepResult<T> {
        self.map_err(|error| StepError::terminal(code, format!("{error:#}")))
    }
    fn throttled(self, limit: &str, after: Duration) -> StepResult<T> {
        self.map_err(|error| StepError::Throttled {
            limit: limit.to_owned(),
            after,
            message: format!("{error:#}"),
        })
    }
}

/// Results on which [`ResultExt::with_causes`] can be called: all whose error converts into a `Box<dyn Error + Send +
/// Sync>`.
///
/// The other methods of `ResultExt` require `Display` alone, which does not name the causes. Released programs use them
/// with such types, so their bound cannot change.
#[diagnostic::on_unimplemented(
    message = "the causes of `{Self}` are not known",
    note = "the error has to implement `std::error::Error + Send + Sync + 'static`"
)]
pub trait HasCauses<T> {
    /// Implements [`ResultExt::with_causes`].
    ///
    /// # Errors
    /// Returns the error as `Retryable`.
    #[doc(hidden)]
    fn collect_causes(self) -> StepResult<T>;
}

impl<T, E: Into<Box<dyn Error + Send + Sync>>> HasCauses<T> for Result<T, E> {
    fn collect_causes(self) -> StepResult<T> {
        self.map_err(|error| {
            let error: Box<dyn Error + Send + Sync> = error.into();
            StepError::retryable(text_with_causes(&*error))
        })
    }
}

/// Why a call to the cluster failed.
///
/// ```no_run
/// # use holdfast::{Client, ClientError, Workflow};
/// # const ORDER: Workflow<String, String> = Workflow::new("order");
/// # async fn demo(client: Client) -> Result<(), ClientError> {
/// match client.start(ORDER, "order-1001", "1001".to_string()).await {
///     Ok(run) => println!("started {}", run.id()),
///     Err(ClientError::IdConflict { run }) => println!("there is another order with the id {run}"),
///     Err(other) => return Err(other),
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The run, the workflow or the view does not exist. Nothing was changed.
    #[error("not found: {0}")]
    NotFound(String),
    /// A run with this id exists, and has a different input or another workflow. If the start repeats it, use that
    /// run: another id would do its work twice.
    #[error(
        "run {run} already exists with a different input or workflow; if this start repeats it, use that run, because another id would do its work twice"
    )]
    IdConflict {
        /// The id of the run.
        run: String,
    },
    /// The call was refused, and would be refused again if it were repeated without a change.
    #[error("[{code}] {message}")]
    Refused {
        /// The error code, `HF` and four digits. The reference of error codes explains each of them.
        code: String,
        /// What happened, and what to do.
        message: String,
    },
    /// The batches after a position of a stream are deleted. A reader without a position gets those that are kept.
    #[error("[HF2012] {0}")]
    PositionGone(String),
    /// The caller is not allowed to do this.
    #[error("not allowed: {0}")]
    NotAllowed(String),
    /// No node answered, or none can serve the call now, for example because there is no leader. The call may or may
    /// not have taken effect: repeat it with the same id.
    #[error("{0}")]
    Unavailable(String),
    /// The answer did not arrive in time. The call may or may not have taken effect: repeat it with the same id.
    #[error("gave up waiting")]
    TimedOut,
}

/// Writes the message, because Rust prints an error that `main` returns with `Debug`.
impl fmt::Debug for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

impl ClientError {
    /// The cluster is silent. A node that has refused the call is not reported like this.
    pub(crate) fn no_answer(cause: impl Display) -> Self {
        Self::Unavailable(format!("no answer from any endpoint: {cause}"))
    }
}

/// Why a run has no result.
///
/// ```no_run
/// # use holdfast::{Run, RunError};
/// # async fn demo(run: Run<String>) -> Result<(), RunError> {
/// match run.result().await {
///     Ok(parcel) => println!("shipped as {parcel}"),
///     Err(RunError::Failed(fail)) if fail.code == "SOLD_OUT" => println!("sold out: {}", fail.message),
///     Err(other) => return Err(other),
/// }
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RunError {
    /// The workflow function returned this failure.
    #[error("failed [{}]: {}", .0.code, .0.message)]
    Failed(Fail),
    /// The run was cancelled.
    #[error("cancelled")]
    Cancelled,
    /// The run was terminated. The text is the reason.
    #[error("{}", with_reason("terminated", .0))]
    Terminated(String),
    /// The run exceeded its timeout.
    #[error("timed out")]
    TimedOut,
    /// The run has completed, but its output is not of the requested type.
    #[error("the output cannot be read: {0}")]
    BadOutput(String),
    /// The run has not ended: it is paused or quarantined until a person acts.
    #[error("{}", with_reason(held_state(.status), .reason))]
    Held {
        /// `Paused` or `Quarantined`.
        status: Status,
        /// Why the run is held.
        reason: String,
    },
    /// The result could not be requested from the cluster.
    #[error(transparent)]
    Client(#[from] ClientError),
}

fn held_state(status: &Status) -> &'static str {
    if *status == Status::Quarantined {
        "quarantined"
    } else {
        "paused"
    }
}

fn with_reason(state: &str, reason: &str) -> String {
    if reason.is_empty() {
        state.to_owned()
    } else {
        format!("{state}: {reason}")
    }
}

#[cfg(test)]
mod tests;
