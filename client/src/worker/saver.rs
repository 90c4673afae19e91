//! `Saver`: saves the progress, the values and the batches of one attempt in the cluster, and has the newest value.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use holdfast_proto::v1;
use parking_lot::Mutex;
use tokio::{
    sync::{Mutex as AsyncMutex, oneshot},
    time::{Instant, sleep_until},
};

use super::messages::{NodeSender, RunKey, ToNode};
use crate::error::{StepError, StepResult};

/// The code of a step that could not save a value. It is not retried, because the next attempt would begin the same
/// work again.
pub(crate) const NOT_SAVED: &str = "NOT_SAVED";

/// The progress of an attempt is sent at most this often, and when the attempt ends.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// The progress that was not sent yet, and when the one before it was.
#[derive(Default)]
struct NewestProgress {
    unsent: Option<Bytes>,
    last_sent: Option<Instant>,
}

pub(crate) struct Saver {
    nodes: NodeSender,
    pub(crate) run: RunKey,
    entry: u32,
    fence: u64,
    progress: Mutex<NewestProgress>,
    /// Saved by an earlier attempt, or by this one.
    newest: Mutex<Option<Bytes>>,
    /// Whether this attempt has read or saved a value.
    has_used_value: AtomicBool,
    /// The number of values that this attempt has saved. It is locked until the node has answered, so that no value
    /// overtakes another.
    count: AsyncMutex<u32>,
}

impl Saver {
    pub(super) fn new(
        nodes: NodeSender,
        run: RunKey,
        grant: &v1::Grant,
        newest: Option<Bytes>,
    ) -> Self {
        Self {
            nodes,
            run,
            entry: grant.entry,
            fence: grant.fence,
            progress: Mutex::default(),
            newest: Mutex::new(newest),
            has_used_value: AtomicBool::new(false),
            count: AsyncMutex::new(0),
        }
    }

    pub(crate) fn newest(&self) -> Option<Bytes> {
        self.has_used_value.store(true, Ordering::Relaxed);
        self.newest.lock().clone()
    }

    /// The value of an earlier attempt, unless this one has read or replaced it. It counts as read afterwards.
    pub(crate) fn take_unread(&self) -> Option<Bytes> {
        let has_used_value = self.has_used_value.swap(true, Ordering::Relaxed);
        self.newest.lock().clone().filter(|_| !has_used_value)
    }

    /// Returns at once. Sends the progress now or a little later, unless a newer one replaces it until then. An empty one
    /// replaces nothing.
    pub(crate) fn record_progress(self: &Arc<Self>, progress: Bytes) {
        let mut newest = self.progress.lock();
        if let Some(unsent) = &mut newest.unsent {
            if !progress.is_empty() {
                *unsent = progress;
            }
            return;
        }
        newest.unsent = Some(progress);
        let due = newest.last_sent.map(|last| last + PROGRESS_EVERY);
        drop(newest);
        let Some(due) = due.filter(|due| *due > Instant::now()) else {
            return self.send_progress();
        };
        let saver = Arc::downgrade(self);
        tokio::spawn(async move {
            sleep_until(due).await;
            if let Some(saver) = saver.upgrade() {
                saver.send_progress();
            }
        });
    }

    /// Sends the newest progress, if it was not sent yet.
    pub(crate) fn send_progress(&self) {
        let mut newest = self.progress.lock();
        let Some(progress) = newest.unsent.take() else {
            return;
        };
        newest.last_sent = Some(Instant::now());
        let progress = v1::Progress {
            run: self.run.run.clone(),
            entry: self.entry,
            fence: self.fence,
            progress,
        };
        let message = ToNode::Progress(progress);
        self.nodes.send(self.run.partition, message);
    }

    /// Returns the answer of the node to a batch. Call it for one batch after the other.
    pub(super) async fn send_batch(
        &self,
        number: u32,
        stream: &str,
        pieces: Bytes,
    ) -> StepResult<v1::Saved> {
        let emit = v1::Emit {
            run: self.run.run.clone(),
            entry: self.entry,
            fence: self.fence,
            number,
            stream: stream.to_owned(),
            pieces,
        };
        let (answer, answered) = oneshot::channel();
        self.nodes
            .send(self.run.partition, ToNode::Emit(emit, answer));
        answered.await.map_err(|_| StepError::Stopped) // the worker has shut down
    }

    /// Returns once the cluster has committed the value. `encoded` is what the codec has made of it, if there is one.
    pub(crate) async fn save(&self, value: Bytes, encoded: Option<Bytes>) -> StepResult<()> {
        let mut count = self.count.lock().await;
        *count += 1;
        let save = v1::Save {
            run: self.run.run.clone(),
            entry: self.entry,
            fence: self.fence,
            number: *count,
            value: encoded.unwrap_or_else(|| value.clone()),
        };
        let (answer, answered) = oneshot::channel();
        let message = ToNode::Save(save, answer);
        self.nodes.send(self.run.partition, message);
        // There is no answer if the session has ended. Its attempts are stopped then.
        let answer = answered.await.map_err(|_| StepError::Stopped)?;
        match answer.outcome() {
            v1::SaveOutcome::Saved => {
                *self.newest.lock() = Some(value);
                Ok(())
            }
            v1::SaveOutcome::Refused => Err(StepError::terminal(NOT_SAVED, answer.detail)),
            v1::SaveOutcome::Stale | v1::SaveOutcome::Unknown | v1::SaveOutcome::Unspecified => {
                Err(StepError::Stopped)
            }
        }
    }
}
