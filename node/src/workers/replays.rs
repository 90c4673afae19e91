//! Replays of journals that workers have not answered yet.

use std::{
    collections::HashMap,
    sync::atomic::{AtomicU64, Ordering},
};

use parking_lot::Mutex;
use tokio::sync::oneshot;

use holdfast_proto::v1;

#[derive(Default)]
pub struct PendingReplays {
    last_number: AtomicU64,
    callers: Mutex<HashMap<u64, oneshot::Sender<v1::Replayed>>>,
}

impl PendingReplays {
    /// Waits for an answer from now on.
    pub fn begin(&self) -> PendingReplay<'_> {
        let number = self.last_number.fetch_add(1, Ordering::Relaxed) + 1;
        let (caller, answer) = oneshot::channel();
        self.callers.lock().insert(number, caller);
        PendingReplay {
            number,
            replays: self,
            answer,
        }
    }

    /// Passes an answer on to the caller that waits for it, if there is one.
    pub fn complete(&self, replayed: v1::Replayed) {
        let caller = self.callers.lock().remove(&replayed.number);
        if let Some(caller) = caller {
            drop(caller.send(replayed)); // the caller may have given up
        }
    }
}

/// A replay that one caller waits for. Dropping it forgets the replay.
pub struct PendingReplay<'a> {
    pub number: u64,
    replays: &'a PendingReplays,
    answer: oneshot::Receiver<v1::Replayed>,
}

impl PendingReplay<'_> {
    /// Waits forever if the worker does not answer.
    pub async fn answer(&mut self) -> v1::Replayed {
        match (&mut self.answer).await {
            Ok(replayed) => replayed,
            Err(_) => std::future::pending().await, // only `drop` removes the sender without an answer
        }
    }
}

impl Drop for PendingReplay<'_> {
    fn drop(&mut self) {
        self.replays.callers.lock().remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_reaches_its_caller_and_a_late_one_is_ignored() {
        let replays = PendingReplays::default();
        let answer = |number, run: &str| {
            let misfit = v1::Misfit {
                run: run.to_owned(),
                ..v1::Misfit::default()
            };
            replays.complete(v1::Replayed {
                number,
                misfits: vec![misfit],
                changed_prompts: Vec::new(),
            });
        };
        let (mut first, second) = (replays.begin(), replays.begin());
        let number = second.number;
        drop(second);
        answer(number, "late");
        answer(first.number, "order-1");
        assert_eq!(first.answer().await.misfits[0].run, "order-1");
        drop(first);
        assert!(replays.callers.lock().is_empty());
    }
}
