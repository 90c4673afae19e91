//! `PendingSaves`: the values that steps are saving, or the batches that they emit, until the node has answered.

use std::collections::{HashMap, hash_map::Entry};

use holdfast_proto::v1::{self, from_worker::Message as FromWorker};
use tokio::sync::oneshot;

/// At most one message for each attempt, by its fence.
#[derive(Default)]
pub(in crate::worker) struct PendingSaves(HashMap<u64, PendingSave>);

struct PendingSave {
    /// Counts the values, or the batches, of the attempt.
    number: u32,
    message: FromWorker,
    answer: oneshot::Sender<v1::Saved>,
}

impl PendingSaves {
    /// Keeps a message, and returns a copy. If the attempt has another one here, it no longer waits for that one.
    pub(super) fn add(
        &mut self,
        fence: u64,
        number: u32,
        message: FromWorker,
        answer: oneshot::Sender<v1::Saved>,
    ) -> FromWorker {
        let pending = PendingSave {
            number,
            message: message.clone(),
            answer,
        };
        self.0.insert(fence, pending);
        message
    }

    /// All messages, to send them again.
    pub(super) fn messages(&self) -> Vec<FromWorker> {
        self.0.values().map(|one| one.message.clone()).collect()
    }

    /// The message that has got this answer, unless it is not needed any more.
    pub(super) fn message_of(&self, answer: &v1::Saved) -> Option<FromWorker> {
        let pending = self.0.get(&answer.fence)?;
        (pending.number == answer.number).then(|| pending.message.clone())
    }

    /// Passes an answer on to the step that waits for it.
    pub(super) fn complete(&mut self, answer: v1::Saved) {
        if let Entry::Occupied(pending) = self.0.entry(answer.fence)
            && pending.get().number == answer.number
        {
            drop(pending.remove().answer.send(answer)); // the step may have ended
        }
    }

    /// Drops all messages. The steps that wait for an answer are stopped.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
