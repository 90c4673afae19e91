//! `Turns`: lets the task that delivers a request hold its turn, and end it by dropping it.

use std::{collections::HashMap, sync::Arc};

use holdfast_scheduler::{ids::RunId, relay::Lane};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// The requests that try to get into the queue of one run at the same time. If it is full, only these repeat their calls.
const SENDING_PER_TARGET: usize = 64;

/// The next request of the lane is sent when this is dropped.
pub(super) struct Turn {
    lane: Lane,
    sending: Arc<Semaphore>,
    ended: mpsc::UnboundedSender<Lane>,
}

impl Turn {
    /// Waits until fewer other senders try to reach the same run.
    pub(super) async fn wait_for_target(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.sending).acquire_owned().await.ok()
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        drop(self.ended.send(self.lane.clone())); // The relay may have ended.
    }
}

pub(super) struct Turns {
    sending: HashMap<RunId, Arc<Semaphore>>,
    ended: mpsc::UnboundedSender<Lane>,
}

impl Turns {
    /// The receiver gets the lane of each turn that has ended.
    pub(super) fn new() -> (Self, mpsc::UnboundedReceiver<Lane>) {
        let (ended, ended_turns) = mpsc::unbounded_channel();
        let sending = HashMap::new();
        (Self { sending, ended }, ended_turns)
    }

    pub(super) fn begin(&mut self, lane: Lane) -> Turn {
        let sending = self.sending.entry(lane.target.clone());
        let sending = sending.or_insert_with(|| Arc::new(Semaphore::new(SENDING_PER_TARGET)));
        Turn {
            lane,
            sending: Arc::clone(sending),
            ended: self.ended.clone(),
        }
    }

    pub(super) fn forget(&mut self, target: &RunId) {
        self.sending.remove(target);
    }
}
