//! `Emitter`: collects the pieces that one attempt emits into batches, and sends them to the cluster.
//!
//! Invariants: one batch is in flight, so batches are stored in the order of their pieces, also over several streams.
//! After a failure no later piece is stored, so a stream has no gap.

use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use holdfast_proto::v1;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

use super::saver::Saver;
use crate::{
    codec::Payloads,
    digest::VALUE_BYTES_MAX,
    error::{self, StepError, StepResult},
};

/// The code of a step whose pieces cannot be stored. It is not retried, because the next attempt would emit the same.
pub(crate) const NOT_EMITTED: &str = "NOT_EMITTED";
/// The largest JSON text of a piece. A batch has two brackets around it.
pub(crate) const PIECE_BYTES_MAX: usize = VALUE_BYTES_MAX - 2;

/// Pieces that follow a batch are collected for this long.
const BATCH_EVERY: Duration = Duration::from_millis(100);
/// Pieces of this size are sent without waiting for others. Only a single piece makes a batch larger.
const BATCH_BYTES: usize = 64 * 1024;
/// While this much is unsent, the step has to wait.
const UNSENT_BYTES_MAX: usize = 1024 * 1024;

pub(crate) struct Emitter {
    saver: Arc<Saver>,
    payloads: Payloads,
    queue: Mutex<Queue>,
    /// Notified when the sending task has a reason to stop waiting.
    is_due: Notify,
    /// Notified when a batch has left the queue, and when the sending task ends.
    has_sent: Notify,
}

#[derive(Default)]
struct Queue {
    batches: VecDeque<UnsentBatch>,
    /// The size of these batches.
    bytes: usize,
    /// The number of batches that were sent.
    sent: u32,
    /// Whether a task sends batches. It ends when none has come for `BATCH_EVERY`.
    is_sending: bool,
    /// Whether the attempt has ended, so that its result waits for the batches.
    is_closed: bool,
    failure: Option<StepError>,
}

struct UnsentBatch {
    stream: String,
    /// A JSON array without its closing bracket.
    pieces: Vec<u8>,
}

impl Queue {
    fn push(&mut self, stream: &str, piece: &[u8]) {
        self.bytes += piece.len() + 1;
        match self.batches.back_mut() {
            Some(last)
                if last.stream == stream && last.pieces.len() + piece.len() < BATCH_BYTES =>
            {
                last.pieces.push(b',');
                last.pieces.extend_from_slice(piece);
            }
            _ => self.batches.push_back(UnsentBatch {
                stream: stream.to_owned(),
                pieces: [b"[", piece].concat(),
            }),
        }
    }

    /// Takes the oldest batch, and gives it its number.
    fn pop(&mut self) -> Option<(u32, UnsentBatch)> {
        let batch = self.batches.pop_front()?;
        self.bytes -= batch.pieces.len();
        self.sent += 1;
        Some((self.sent, batch))
    }

    fn is_due(&self) -> bool {
        self.is_closed || self.bytes >= BATCH_BYTES
    }

    fn discard(&mut self) {
        self.batches.clear();
        self.bytes = 0;
    }
}

impl Emitter {
    pub(crate) fn new(saver: Arc<Saver>, payloads: Payloads) -> Arc<Self> {
        Arc::new(Self {
            saver,
            payloads,
            queue: Mutex::default(),
            is_due: Notify::new(),
            has_sent: Notify::new(),
        })
    }

    /// Adds a piece of JSON. Returns at once, unless too much is unsent.
    pub(crate) async fn emit(self: &Arc<Self>, stream: &str, piece: &[u8]) -> StepResult<()> {
        loop {
            let has_sent = self.has_sent.notified(); // first, so that no notification is missed
            if self.try_push(stream, piece)? {
                return Ok(());
            }
            has_sent.await;
        }
    }

    /// Returns whether there was room for the piece.
    fn try_push(self: &Arc<Self>, stream: &str, piece: &[u8]) -> StepResult<bool> {
        let mut queue = self.queue.lock();
        if let Some(failure) = &queue.failure {
            return Err(failure.clone());
        }
        if queue.is_closed {
            return Err(StepError::Stopped);
        }
        if queue.bytes >= UNSENT_BYTES_MAX {
            return Ok(false);
        }
        queue.push(stream, piece);
        if !std::mem::replace(&mut queue.is_sending, true) {
            tokio::spawn(Arc::clone(self).send_batches());
        } else if queue.is_due() {
            self.is_due.notify_one();
        }
        Ok(true)
    }

    /// Accepts no further pieces, and lets the attempt end with this error. Earlier pieces are still sent.
    #[cfg(feature = "host")]
    pub(crate) fn fail(&self, error: StepError) {
        self.queue.lock().failure.get_or_insert(error);
    }

    /// Waits until the cluster has answered the last batch. Returns why a piece was not stored, if one was not.
    pub(super) async fn finish(&self) -> Option<StepError> {
        self.queue.lock().is_closed = true;
        self.is_due.notify_one();
        loop {
            let has_sent = self.has_sent.notified(); // first, so that no notification is missed
            if !self.queue.lock().is_sending {
                return self.queue.lock().failure.take();
            }
            has_sent.await;
        }
    }

    /// Drops the unsent pieces of an attempt that was stopped.
    pub(super) fn abandon(&self) {
        let mut queue = self.queue.lock();
        queue.is_closed = true;
        queue.discard();
        self.is_due.notify_one();
    }

    async fn send_batches(self: Arc<Self>) {
        loop {
            let next_round = Instant::now() + BATCH_EVERY;
            if let Err(error) = self.send_queued().await {
                let mut queue = self.queue.lock();
                queue.failure = Some(error);
                queue.discard();
            }
            self.has_sent.notify_waiters();
            while !self.queue.lock().is_due()
                && timeout_at(next_round, self.is_due.notified()).await.is_ok()
            {}
            let mut queue = self.queue.lock();
            if queue.batches.is_empty() {
                queue.is_sending = false;
                return self.has_sent.notify_waiters();
            }
        }
    }

    /// Sends the batches that exist now. Those that begin in the meantime belong to the next round.
    async fn send_queued(&self) -> StepResult<()> {
        let count = self.queue.lock().batches.len();
        for _ in 0..count {
            let Some((number, batch)) = self.queue.lock().pop() else {
                break;
            };
            self.has_sent.notify_waiters();
            self.send(number, batch).await?;
        }
        Ok(())
    }

    async fn send(&self, number: u32, batch: UnsentBatch) -> StepResult<()> {
        let UnsentBatch { stream, mut pieces } = batch;
        pieces.push(b']');
        let refused = |why: &str| {
            let message = format!("a batch of stream {stream} cannot be stored: {why}");
            StepError::terminal(NOT_EMITTED, message)
        };
        let pieces = self.encode(pieces.into()).map_err(|why| refused(&why))?;
        let answer = self.saver.send_batch(number, &stream, pieces).await?;
        match answer.outcome() {
            v1::SaveOutcome::Saved => Ok(()),
            v1::SaveOutcome::Refused => Err(refused(&answer.detail)),
            v1::SaveOutcome::Stale | v1::SaveOutcome::Unknown | v1::SaveOutcome::Unspecified => {
                Err(StepError::Stopped)
            }
        }
    }

    /// If a panic of the codec ended the sending task, the result of the attempt would wait forever.
    fn encode(&self, pieces: Bytes) -> Result<Bytes, String> {
        let encode = || self.payloads.encode_below("it", &pieces, VALUE_BYTES_MAX);
        let encoded = catch_unwind(AssertUnwindSafe(encode)).unwrap_or_else(|panic| {
            let why = error::panic_text(&*panic);
            Err(format!("the codec has panicked: {why}"))
        });
        Ok(encoded?.unwrap_or(pieces))
    }
}
