//! `StepCx`: what an attempt of a step can use; it cannot start other steps.

use std::{
    any::{Any, type_name},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use holdfast_proto::{once, trace::TraceOrigin};
use serde::{Serialize, de::DeserializeOwned};
use tokio_util::sync::CancellationToken;

use crate::{
    codec::{self, Payloads},
    debug::show_fields,
    digest::{self, Text},
    error::{ResultExt, StepError, StepResult},
    names::{Data, Stream},
    notice,
    worker::{
        emitter::{Emitter, NOT_EMITTED, PIECE_BYTES_MAX},
        lease::LeaseWatch,
        saver::{NOT_SAVED, Saver},
    },
};

/// The context of one attempt of a step.
///
/// ```
/// # use holdfast::{StepCx, StepResult};
/// # struct Shop;
/// # impl Shop { async fn charge(&self, _: u64, _key: &str) -> std::io::Result<String> { Ok(String::new()) } }
/// async fn charge(cx: StepCx, cents: u64) -> StepResult<String> {
///     // After an error, `?` retries the step. The key lets the shop recognize the second attempt.
///     Ok(cx.app::<Shop>().charge(cents, cx.idempotency_key()).await?)
/// }
/// ```
#[derive(Clone)]
pub struct StepCx(pub(crate) Arc<Attempt>);

show_fields!(StepCx, |cx| run_id: cx.run_id(), attempt: cx.0.attempt, fence: cx.0.fence);

pub(crate) struct Attempt {
    pub(crate) step: Arc<str>,
    /// The generation of the run, and the span that started it.
    pub(crate) trace_origin: TraceOrigin,
    /// Whether this worker exports spans.
    pub(crate) is_traced: bool,
    pub(crate) key: String,
    pub(crate) fence: u64,
    pub(crate) attempt: u32,
    /// The progress that an earlier attempt recorded.
    pub(crate) progress: Option<Bytes>,
    pub(crate) stop: CancellationToken,
    /// Cancelled when the worker begins to shut down.
    pub(crate) shutdown: CancellationToken,
    /// A program in another language executes the attempt, so it cannot be aborted.
    pub(crate) is_in_guest: AtomicBool,
    /// Where the attempt has failed, if a guest has said so.
    pub(crate) traceback: OnceLock<String>,
    /// The position of the item, if the step belongs to a map.
    #[cfg(feature = "host")]
    pub(crate) item: Option<u32>,
    #[cfg(feature = "host")]
    pub(crate) usage: crate::host::usage::Usage,
    /// When the node ends the lease because of the timeout of the step.
    #[cfg(feature = "host")]
    pub(crate) lease_ends_at: Option<Instant>,
    pub(crate) app: Option<App>,
    /// Whether a progress was left out. Only the first one is announced.
    pub(crate) has_left_out_progress: AtomicBool,
    /// Only a step with an effect needs its key.
    pub(crate) has_read_key: AtomicBool,
    pub(crate) saver: Arc<Saver>,
    /// Created for the first piece, since most steps emit nothing.
    pub(crate) emitter: OnceLock<Arc<Emitter>>,
    /// For an undo: what its step had saved.
    pub(crate) saved_by_step: Option<Bytes>,
    /// For an undo: the recorded output of its step.
    pub(crate) output_of_step: Option<Bytes>,
    pub(crate) lease: LeaseWatch,
    pub(crate) payloads: Payloads,
}

/// The value that a program passes to its steps, with the name of its type for people.
#[derive(Clone)]
pub(crate) struct App {
    value: Arc<dyn Any + Send + Sync>,
    type_name: &'static str,
}

impl App {
    #[cfg(feature = "testing")]
    pub(crate) fn downcast<T: 'static>(&self) -> Option<&T> {
        self.value.downcast_ref()
    }

    pub(crate) fn new<T: Send + Sync + 'static>(app: T) -> Self {
        Self {
            value: Arc::new(app),
            type_name: type_name::<T>(),
        }
    }
}

impl StepCx {
    /// A key that is the same for all attempts of this step, and different for every other step. Pass it to the API
    /// that you call, so that the API can recognize a repeated request.
    pub fn idempotency_key(&self) -> &str {
        self.0.has_read_key.store(true, Ordering::Relaxed);
        &self.0.key
    }

    /// A number that grows with every attempt of this step.
    ///
    /// A database can use it to refuse a late write by an attempt that was replaced: see `examples/fenced_receiver.rs`.
    /// Compare only fences of the same step of the same run. A fence fits a signed 64-bit column, because its highest
    /// bit is never set.
    pub fn fence(&self) -> u64 {
        self.0.fence
    }

    /// The number of this attempt, from 1.
    pub fn attempt(&self) -> u32 {
        self.0.attempt
    }

    /// The id of the run that the step belongs to.
    pub fn run_id(&self) -> &str {
        &self.0.saver.run.run
    }

    /// The value of the `traceparent` header for requests that this attempt makes, so that they join the trace of the
    /// run.
    ///
    /// All attempts of a run are in one trace, whichever workers make them. The worker exports spans of its own if
    /// `OTEL_EXPORTER_OTLP_ENDPOINT` is set. Otherwise the header says that the trace is not sampled.
    ///
    /// ```
    /// # use holdfast::{StepCx, StepResult};
    /// # async fn post(_url: &str, _header: (&str, String)) -> std::io::Result<()> { Ok(()) }
    /// async fn notify(cx: StepCx, url: String) -> StepResult<()> {
    ///     Ok(post(&url, ("traceparent", cx.traceparent())).await?)
    /// }
    /// ```
    pub fn traceparent(&self) -> String {
        let trace = self.0.trace_origin.trace(self.run_id());
        trace.traceparent(trace.attempt_span(self.0.fence), self.0.is_traced)
    }

    /// The value that was passed to [`Worker::app`](crate::Worker::app).
    ///
    /// # Panics
    /// The worker has no value of this type. The attempt then fails with a text that says so.
    pub fn app<T: 'static>(&self) -> &T {
        let app = self.0.app.as_ref();
        let value = app.and_then(|app| app.value.downcast_ref::<T>());
        value.unwrap_or_else(|| {
            let (needed, found) = (type_name::<T>(), app.map_or("none", |app| app.type_name));
            panic!("the step needs an app of type {needed}, and the worker has {found}: see Worker::app")
        })
    }

    /// Reports that the attempt is alive, and records its progress for the next attempt.
    ///
    /// The newest progress is recorded once a second, and when the attempt fails. It may have up to 16 KiB as JSON. One
    /// that JSON cannot represent, such as NaN, is left out with a warning, and the next attempt gets the one before it.
    ///
    /// ```
    /// # use holdfast::{StepCx, StepResult};
    /// # async fn send(_row: &str, _key: &str) -> std::io::Result<()> { Ok(()) }
    /// async fn export(cx: StepCx, rows: Vec<String>) -> StepResult<usize> {
    ///     let done = cx.progress().unwrap_or(0); // recorded by the previous attempt
    ///     for (nth, row) in rows.iter().enumerate().skip(done) {
    ///         send(row, &format!("{}/{nth}", cx.idempotency_key())).await?;
    ///         cx.heartbeat(nth + 1).await?;
    ///     }
    ///     Ok(rows.len())
    /// }
    /// ```
    ///
    /// # Errors
    /// Returns `Stopped` if the lease is lost or the run is cancelled: return at once. Returns `Terminal` with the code
    /// `PROGRESS_TOO_LARGE` if the progress is too large.
    pub async fn heartbeat<T: Data>(&self, progress: T) -> StepResult<()> {
        if self.0.stop.is_cancelled() {
            return Err(StepError::Stopped);
        }
        let Text { json, loss } = digest::text(&progress).map_err(|cause| {
            let what = "the progress cannot be recorded";
            StepError::retryable(self.hide_cause(what, cause.to_string()))
        })?;
        let (what, max) = ("the progress", digest::PROGRESS_BYTES_MAX);
        let encoded = digest::check_size_below(what, &json, max)
            .and_then(|()| self.0.payloads.encode_below(what, &json, max))
            .map_err(|too_large| StepError::terminal("PROGRESS_TOO_LARGE", too_large))?;
        let recorded = match loss {
            None => encoded.unwrap_or(json),
            Some(loss) => self.leave_out_progress(&loss),
        };
        self.0.saver.record_progress(recorded);
        // A loop that does nothing but compute could not be stopped otherwise.
        tokio::task::yield_now().await;
        Ok(())
    }

    /// A share such as `0.0 / 0.0` must not end a step that works. Without progress, the message is only a heartbeat.
    fn leave_out_progress(&self, loss: &str) -> Bytes {
        if !self.0.has_left_out_progress.swap(true, Ordering::Relaxed) {
            let run = self.run_id();
            notice::warning(&format!(
                "the progress of a step of run {run} is not recorded: {loss}"
            ));
        }
        Bytes::new()
    }

    /// The last progress that an earlier attempt recorded. That attempt may have done more, so work that follows must
    /// be repeatable.
    pub fn progress<T: Data>(&self) -> Option<T> {
        let json = self.0.progress.as_ref().filter(|json| !json.is_empty())?;
        serde_json::from_slice(json).ok()
    }

    /// Adds a piece to a stream of the run, which clients follow with [`Run::read`](crate::Run::read).
    ///
    /// This returns at once, unless 1 MiB is unsent. The first piece is sent immediately, and later ones in batches,
    /// ten times a second. The result of the attempt is recorded only after its last piece. Pieces keep their order
    /// also over several streams, so each change of the stream begins a new batch.
    ///
    /// A stream is for display, and the workflow function cannot read it: return what counts as the output. If the step
    /// is retried, readers learn from [`is_retry`](crate::StreamBatch::is_retry) that it begins again.
    ///
    /// ```
    /// # use holdfast::{StepCx, StepResult, Stream};
    /// # async fn next_token(_prompt: &str) -> std::io::Result<Option<String>> { Ok(None) }
    /// const TOKENS: Stream<String> = Stream::new("tokens");
    ///
    /// async fn answer(cx: StepCx, prompt: String) -> StepResult<String> {
    ///     let mut text = String::new();
    ///     while let Some(token) = next_token(&prompt).await? {
    ///         text += &token;
    ///         cx.emit(TOKENS, token).await?;
    ///     }
    ///     Ok(text)
    /// }
    /// ```
    ///
    /// # Errors
    /// Returns `Stopped` if the lease is lost or the run is cancelled: return at once. Returns `Terminal` with the
    /// code `NOT_EMITTED` if the piece is larger than 256 KiB or cannot be written as JSON.
    ///
    /// If the cluster refuses a batch, for example because the run has 64 other streams, later calls return
    /// `NOT_EMITTED` as well. The step then fails with this code even if it returns an output.
    pub async fn emit<T: Data>(&self, stream: Stream<T>, piece: T) -> StepResult<()> {
        let stream = stream.name();
        let json = match digest::text(&piece) {
            Ok(Text { json, loss: None }) => Ok(json),
            Ok(Text {
                loss: Some(loss), ..
            }) => Err(loss),
            Err(cause) => Err(cause.to_string()),
        };
        let json = json.map_err(|cause| {
            let what = format!("a piece of stream {stream} cannot be recorded");
            let cause = self.hide_cause(&what, cause);
            StepError::terminal(NOT_EMITTED, format!("{what}: {cause}"))
        })?;
        self.emit_json(stream, &json).await?;
        // In a loop that does nothing but compute, no batch would be sent otherwise.
        tokio::task::yield_now().await;
        Ok(())
    }

    pub(crate) async fn emit_json(&self, stream: &str, piece: &[u8]) -> StepResult<()> {
        digest::check_size_below(
            format_args!("a piece of stream {stream}"),
            piece,
            PIECE_BYTES_MAX,
        )
        .terminal(NOT_EMITTED)?;
        let emitted = self.emitter().emit(stream, piece);
        let emitted = self.0.stop.run_until_cancelled(emitted).await;
        emitted.unwrap_or(Err(StepError::Stopped))
    }

    pub(crate) fn emitter(&self) -> &Arc<Emitter> {
        let create = || Emitter::new(Arc::clone(&self.0.saver), self.0.payloads.clone());
        self.0.emitter.get_or_init(create)
    }

    /// Saves a value for the next attempts of this step, which get it from [`saved`](Self::saved).
    ///
    /// Use it as soon as the step has begun something elsewhere that outlives this worker, such as a render job or a
    /// call to a model: the next attempt then continues with that work, and does not pay for it twice.
    ///
    /// The method returns once the cluster has committed the value. Await it before anything else, and without a
    /// timeout. Each value replaces the one before it, and may have up to 16 KiB as JSON. The cluster drops it when the
    /// step has ended.
    ///
    /// ```
    /// # use holdfast::{StepCx, StepResult};
    /// # struct Farm;
    /// # impl Farm {
    /// #     async fn start(&self, _scene: &str, _key: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// #     async fn film(&self, _job: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// # }
    /// async fn render(cx: StepCx, scene: String) -> StepResult<String> {
    ///     let farm = cx.app::<Farm>();
    ///     let job = match cx.saved()? {
    ///         Some(job) => job, // an earlier attempt has started it
    ///         None => {
    ///             let job = farm.start(&scene, cx.idempotency_key()).await?;
    ///             cx.save(&job).await?;
    ///             job
    ///         }
    ///     };
    ///     Ok(farm.film(&job).await?)
    /// }
    /// ```
    ///
    /// # Errors
    /// Returns `Stopped` if another attempt has replaced this one: return at once. Returns `Terminal` with the code
    /// `NOT_SAVED` if the value cannot be saved, for example because it is too large. The step is not retried then,
    /// because it would begin the same work again.
    pub async fn save<T: Serialize + Sync + ?Sized>(&self, value: &T) -> StepResult<()> {
        let unrecordable = "the saved value cannot be recorded";
        let Text { json, loss } = digest::text(&value)
            .map_err(|cause| self.hide_cause(unrecordable, cause.to_string()))
            .terminal(NOT_SAVED)?;
        let (what, max) = ("the saved value", digest::SAVED_BYTES_MAX);
        let encoded = digest::check_size_below(what, &json, max)
            .and_then(|()| self.0.payloads.encode_below(what, &json, max))
            .terminal(NOT_SAVED)?;
        if let Some(loss) = loss {
            let loss = self.hide_cause(unrecordable, loss);
            return Err(StepError::terminal(
                NOT_SAVED,
                format!("{unrecordable}: {loss}"),
            ));
        }
        if self
            .0
            .saver
            .take_unread()
            .is_some_and(|unread| unread != json)
            && json != once::MARK
        {
            notice::warning_once(&format!(
                "step {} replaces the saved value of an earlier attempt without having read it, so it may have begun the same work again; call `saved` first",
                self.0.step
            ));
        }
        // The mark has no data of the program, and the core has to recognize it.
        let encoded = encoded.filter(|_| json != once::MARK);
        self.0.saver.save(json, encoded).await
    }

    /// The last value that this attempt or an earlier one has [saved](Self::save). Call it before the step begins
    /// anything elsewhere.
    ///
    /// A step and its probe share the value. An undo has one of its own, and gets that of its step from
    /// [`saved_by_step`](Self::saved_by_step).
    ///
    /// # Errors
    /// Returns `Retryable` if the value is not of this type.
    pub fn saved<T: DeserializeOwned>(&self) -> StepResult<Option<T>> {
        let saved = self.0.saver.newest();
        saved
            .map(|json| self.read("the saved value", &json))
            .transpose()
    }

    /// In an undo: the last value that the step to undo had [saved](Self::save), for example to cancel the job that it
    /// had started.
    ///
    /// Returns `None` if the step has an output, which the undo gets instead.
    ///
    /// # Errors
    /// Returns `Retryable` if the value is not of this type.
    pub fn saved_by_step<T: DeserializeOwned>(&self) -> StepResult<Option<T>> {
        let saved = self.0.saved_by_step.as_ref();
        saved
            .map(|json| self.read("the saved value", json))
            .transpose()
    }

    /// In an undo: the output of the step to undo, as a type of your choice.
    ///
    /// [`Undo::output`](crate::Undo::output) is `None` if the step did not complete, and also if its output is of another
    /// type, for example because an older version of the step has recorded it. This method returns `None` only in the
    /// first case.
    ///
    /// ```
    /// # use holdfast::{StepCx, StepResult, Undo};
    /// # struct Shop;
    /// # impl Shop { async fn refund(&self, _key: &str, _receipt: Option<u64>) -> std::io::Result<()> { Ok(()) } }
    /// async fn refund(cx: StepCx, undo: Undo<u64, (u64, String)>) -> StepResult<()> {
    ///     let receipt = match &undo.output {
    ///         Some((number, _shop)) => Some(*number),
    ///         None => cx.output_of_step()?, // earlier receipts are numbers
    ///     };
    ///     Ok(cx.app::<Shop>().refund(&undo.key, receipt).await?)
    /// }
    /// ```
    ///
    /// # Errors
    /// Returns `Retryable` if the output is not of this type.
    pub fn output_of_step<T: DeserializeOwned>(&self) -> StepResult<Option<T>> {
        let output = self.0.output_of_step.as_ref();
        output
            .map(|json| self.read("the output of the step", json))
            .transpose()
    }

    /// Waits until this attempt should stop. An attempt that does not stop is aborted 200 ms later.
    ///
    /// ```
    /// # use holdfast::{StepCx, StepError, StepResult};
    /// # async fn render(_: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// async fn film(cx: StepCx, scene: String) -> StepResult<String> {
    ///     tokio::select! {
    ///         done = render(&scene) => Ok(done?),
    ///         () = cx.cancelled() => Err(StepError::Stopped), // does not count as a failure
    ///     }
    /// }
    /// ```
    pub async fn cancelled(&self) {
        self.0.stop.cancelled().await;
    }

    /// Whether the worker has begun to shut down, or is being drained. The attempt may continue for the
    /// [`grace`](crate::Worker::grace) of the worker.
    ///
    /// To continue on another worker, [save](Self::save) the progress and return [`StepError::Stopped`]. That does not
    /// count as a failure.
    pub fn is_shutting_down(&self) -> bool {
        self.0.shutdown.is_cancelled()
    }

    /// Waits until the worker [is shutting down](Self::is_shutting_down).
    ///
    /// ```
    /// # use holdfast::{StepCx, StepError, StepResult};
    /// # async fn wait_for_film(_job: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// async fn film(cx: StepCx, job: String) -> StepResult<String> {
    ///     tokio::select! {
    ///         film = wait_for_film(&job) => Ok(film?),
    ///         () = cx.wait_for_shutdown() => Err(StepError::Stopped), // another worker goes on waiting
    ///     }
    /// }
    /// ```
    pub async fn wait_for_shutdown(&self) {
        self.0.shutdown.cancelled().await;
    }

    /// How long this attempt may continue to work. The worker renews the lease as long as it reaches the cluster. The
    /// time is zero once the attempt has ended or should stop.
    ///
    /// Work in `spawn_blocking` continues after its attempt has ended. Do it in parts, and check this before each of
    /// them.
    ///
    /// ```
    /// # use holdfast::{StepCx, StepError, StepResult};
    /// # fn compress(_: &str) -> std::io::Result<()> { Ok(()) }
    /// async fn archive(cx: StepCx, files: Vec<String>) -> StepResult<()> {
    ///     let compressing = tokio::task::spawn_blocking(move || {
    ///         for file in &files {
    ///             if cx.lease_remaining().is_zero() {
    ///                 return Err(StepError::Stopped);
    ///             }
    ///             compress(file)?;
    ///         }
    ///         Ok(())
    ///     });
    ///     compressing.await?
    /// }
    /// ```
    pub fn lease_remaining(&self) -> Duration {
        if self.0.stop.is_cancelled() {
            return Duration::ZERO;
        }
        self.0.lease.remaining(Instant::now())
    }

    /// An unreadable value is an error and not `None`, because a step would begin the same work again, and an undo
    /// would undo nothing.
    fn read<T: DeserializeOwned>(&self, what: &str, json: &[u8]) -> StepResult<T> {
        serde_json::from_slice(json).map_err(|cause| {
            let what = format!("{what} cannot be read");
            let mut reason = codec::explain(json, &cause);
            if !codec::is_encoded(json) {
                reason = self.hide_cause(&what, reason);
            }
            StepError::retryable(format!("{what}: {reason}"))
        })
    }

    /// Returns the cause of an error for a text that the cluster gets. `what` says what has failed.
    ///
    /// If a codec hides the cause, the log gets it.
    pub(crate) fn hide_cause(&self, what: &str, cause: String) -> String {
        self.0.payloads.hide_cause(cause, |cause| {
            let (step, run) = (&self.0.step, self.run_id());
            notice::cause_of_failure(&format!("step {step} of run {run}: {what}: {cause}"));
        })
    }
}
