//! Wakes the callers that wait for a change of a run, or of something in it.

use std::{collections::HashMap, hash::Hash, pin::Pin, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{Notify, futures::OwnedNotified};

use holdfast_scheduler::ids::RunId;

/// The next change of what is watched.
pub type NextChange = Pin<Box<OwnedNotified>>;

/// Callers by what they wait for. A caller that wakes up has to read that again.
pub struct Watchers<K = RunId>(Arc<Mutex<HashMap<K, Watched>>>);

#[derive(Default)]
struct Watched {
    notify: Arc<Notify>,
    watches: usize,
}

impl<K> Default for Watchers<K> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<K: Clone + Eq + Hash> Watchers<K> {
    pub fn watch(&self, key: &K) -> Watch<K> {
        let mut waiting = self.0.lock();
        let watched = waiting.entry(key.clone()).or_default();
        watched.watches += 1;
        Watch {
            watchers: Self(Arc::clone(&self.0)),
            key: key.clone(),
            notify: Arc::clone(&watched.notify),
        }
    }

    pub fn notify(&self, key: &K) {
        let notify = self.0.lock().get(key).map(|w| Arc::clone(&w.notify));
        if let Some(notify) = notify {
            notify.notify_waiters();
        }
    }

    /// Wakes every caller, for when it is not known what has changed.
    pub fn notify_all(&self) {
        for watched in self.0.lock().values() {
            watched.notify.notify_waiters();
        }
    }
}

pub struct Watch<K: Eq + Hash = RunId> {
    watchers: Watchers<K>,
    key: K,
    notify: Arc<Notify>,
}

impl<K: Eq + Hash> Watch<K> {
    /// Subscribes to the next change. Subscribe before reading the rows, so that no change is missed.
    pub fn subscribe(&self) -> NextChange {
        let mut next = Box::pin(Arc::clone(&self.notify).notified_owned());
        next.as_mut().enable();
        next
    }
}

impl<K: Eq + Hash> Drop for Watch<K> {
    fn drop(&mut self) {
        let mut waiting = self.watchers.0.lock();
        let Some(watched) = waiting.get_mut(&self.key) else {
            return;
        };
        watched.watches -= 1;
        if watched.watches == 0 {
            waiting.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_watcher_is_woken_by_its_run_alone_and_leaves_nothing_behind() {
        let watchers = Watchers::default();
        let (watched, other) = (RunId::new("watched").unwrap(), RunId::new("other").unwrap());
        let watch = watchers.watch(&watched);
        drop(watchers.watch(&watched));
        let mut next = watch.subscribe();
        watchers.notify(&other);
        assert!(futures::poll!(next.as_mut()).is_pending());
        watchers.notify(&watched);
        next.await;
        // A caller can be done before the task that has woken it.
        let _still_notifying = Arc::clone(&watch.notify);
        drop(watch);
        assert!(watchers.0.lock().is_empty());
    }
}
