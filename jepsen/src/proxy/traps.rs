//! Traps hold back one message between a worker and a node, so that a process can be killed at exactly this moment.
//!
//! Each message about a run has its id. So a trap looks for the id first, and reads only the messages that have it.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::moments::{Direction, Moment, RunMoments};

/// The armed traps by the id of their run.
#[derive(Debug, Default)]
pub struct Traps(Mutex<BTreeMap<String, ArmedTrap>>);

#[derive(Debug)]
struct ArmedTrap {
    /// `None`: the trap only watches the run.
    target: Option<Moment>,
    moments: RunMoments,
    /// `None` once a message was held back.
    held: Option<oneshot::Sender<HeldMessage>>,
}

/// A message that was held back. Dropping it breaks the connection, so the message never arrives.
#[derive(Debug)]
pub struct HeldMessage {
    pub worker: String,
    pub direction: Direction,
    _connection: oneshot::Sender<()>,
}

/// Dropping a trap disarms it.
#[derive(Debug)]
pub struct Trap {
    traps: Arc<Traps>,
    run: String,
    held: oneshot::Receiver<HeldMessage>,
}

impl Traps {
    /// Holds back the message with which a run comes to this moment. Without one, the trap only watches the run. A run
    /// has at most one trap.
    pub fn arm(self: &Arc<Self>, run: &str, target: Option<Moment>) -> Trap {
        let (sender, receiver) = oneshot::channel();
        let armed = ArmedTrap {
            target,
            moments: RunMoments::default(),
            held: Some(sender),
        };
        self.0.lock().insert(run.to_string(), armed);
        Trap {
            traps: Arc::clone(self),
            run: run.to_string(),
            held: receiver,
        }
    }

    /// Whether to hold back this message of a worker or to it. It is released when the channel closes.
    pub(super) fn hold(
        &self,
        worker: &str,
        direction: Direction,
        message: &[u8],
    ) -> Option<oneshot::Receiver<()>> {
        let mut traps = self.0.lock();
        let mut about = traps.iter_mut().filter(|(run, _)| contains(message, run));
        about.find_map(|(run, trap)| trap.hold(run, worker, direction, message))
    }
}

impl ArmedTrap {
    fn hold(
        &mut self,
        run: &str,
        worker: &str,
        direction: Direction,
        message: &[u8],
    ) -> Option<oneshot::Receiver<()>> {
        let moments = self.moments.add(run, direction, message);
        if !moments.contains(self.target.as_ref()?) {
            return None;
        }
        let held = self.held.take()?;
        let (connection, released) = oneshot::channel();
        let message = HeldMessage {
            worker: worker.to_string(),
            direction,
            _connection: connection,
        };
        held.send(message).ok()?;
        Some(released)
    }
}

impl Trap {
    /// Waits until the message is held back, and disarms the trap. `None`: another trap for the run has replaced this
    /// one.
    pub async fn wait(mut self) -> Option<HeldMessage> {
        (&mut self.held).await.ok()
    }

    /// The moments to which the run has come, in order.
    pub fn moments(&self) -> Vec<Moment> {
        self.read(|moments| moments.seen().to_vec())
    }

    /// Whether a node has not answered a request of a worker about the run yet.
    pub fn awaits_reply(&self) -> bool {
        self.read(RunMoments::awaits_reply)
    }

    fn read<T: Default>(&self, read: impl FnOnce(&RunMoments) -> T) -> T {
        let traps = self.traps.0.lock();
        let trap = traps.get(&self.run);
        trap.map_or_default(|trap| read(&trap.moments))
    }
}

impl Drop for Trap {
    fn drop(&mut self) {
        self.traps.0.lock().remove(&self.run);
    }
}

/// Returns the worker on a link, and the direction of the link. The workers of a test run are `w1`, `w2` and so on.
pub(super) fn worker_on<'a>(from: &'a str, to: &'a str) -> Option<(&'a str, Direction)> {
    let is_worker = |process: &str| process.starts_with('w');
    if is_worker(from) {
        Some((from, Direction::ToNode))
    } else if is_worker(to) {
        Some((to, Direction::ToWorker))
    } else {
        None
    }
}

fn contains(bytes: &[u8], run: &str) -> bool {
    let id = run.as_bytes();
    bytes.windows(id.len().max(1)).any(|window| window == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_trap_holds_back_the_message_of_its_moment() {
        let traps: Arc<Traps> = Arc::default();
        let send = |worker, text: &str| traps.hold(worker, Direction::ToNode, text.as_bytes());
        let watching = traps.arm("run-7", None);
        for text in ["GET run-7", "GET run-8", "GET run-7"] {
            assert!(send("w1", text).is_none());
        }
        let moments = watching.moments();
        assert_eq!(moments.len(), 2);
        drop(watching);

        let trap = traps.arm("run-7", moments.last().cloned());
        assert!(send("w1", "GET run-7").is_none());
        let released = send("w2", "GET run-7").unwrap();
        assert!(send("w2", "GET run-7").is_none());
        let held = trap.wait().await.unwrap();
        assert_eq!(held.worker, "w2");
        assert_eq!(held.direction, Direction::ToNode);
        drop(held);
        assert!(released.await.is_err());
    }

    #[test]
    fn only_the_links_of_workers_have_traps() {
        assert_eq!(worker_on("w1", "n1"), Some(("w1", Direction::ToNode)));
        assert_eq!(worker_on("n1", "w1"), Some(("w1", Direction::ToWorker)));
        assert_eq!(worker_on("n1", "n2"), None);
    }

    #[test]
    fn a_trap_that_was_dropped_holds_nothing_back() {
        let traps: Arc<Traps> = Arc::default();
        let watching = traps.arm("run-7", None);
        assert!(traps.hold("w1", Direction::ToNode, b"GET run-7").is_none());
        let moment = watching.moments().pop();
        drop(watching);
        drop(traps.arm("run-7", moment));
        assert!(traps.hold("w1", Direction::ToNode, b"GET run-7").is_none());
    }
}
