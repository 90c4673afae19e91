//! `Lanes`: keeps the requests of each sender to each run in their order, by letting them take turns.

use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    sync::Arc,
};

use holdfast_scheduler::{ids::RunId, values::outgoing::OutgoingKey};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::partitions::pace::BACKLOG_MIN;

/// The requests that try to get into the queue of one run at the same time. If it is full, only these repeat their calls.
const SENDING_PER_TARGET: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Lane {
    pub(super) sender: RunId,
    pub(super) target: RunId,
}

/// A request that waits for its turn.
pub(super) enum Queued {
    Send(OutgoingKey),
    /// It has a task, which gets the turn through this channel.
    Watched(oneshot::Sender<Turn>),
}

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

/// The lanes to one run, by their senders. Each has a request whose turn it is, and these behind it.
struct Target {
    sending: Arc<Semaphore>,
    lanes: HashMap<RunId, VecDeque<Queued>>,
}

impl Target {
    fn turn(&self, lane: Lane, ended: &mpsc::UnboundedSender<Lane>) -> Turn {
        Turn {
            lane,
            sending: Arc::clone(&self.sending),
            ended: ended.clone(),
        }
    }
}

pub(super) struct Lanes {
    targets: HashMap<RunId, Target>,
    ended: mpsc::UnboundedSender<Lane>,
    /// The requests of each sender that are not stored at their receivers.
    undelivered: HashMap<RunId, usize>,
    senders_ahead: BTreeSet<RunId>,
    have_senders_changed: bool,
}

impl Lanes {
    /// The receiver gets the lane of each turn that has ended. Pass it to `next`.
    pub(super) fn new() -> (Self, mpsc::UnboundedReceiver<Lane>) {
        let (ended, ended_turns) = mpsc::unbounded_channel();
        let lanes = Self {
            targets: HashMap::new(),
            ended,
            undelivered: HashMap::new(),
            senders_ahead: BTreeSet::new(),
            have_senders_changed: false,
        };
        (lanes, ended_turns)
    }

    /// Returns the request if it has its turn at once.
    pub(super) fn push(&mut self, lane: Lane, request: Queued) -> Option<(Queued, Turn)> {
        let undelivered = self.undelivered.entry(lane.sender.clone()).or_default();
        *undelivered += 1;
        if *undelivered == BACKLOG_MIN {
            self.have_senders_changed |= self.senders_ahead.insert(lane.sender.clone());
        }
        let target = self.targets.entry(lane.target.clone());
        let target = target.or_insert_with(|| Target {
            sending: Arc::new(Semaphore::new(SENDING_PER_TARGET)),
            lanes: HashMap::new(),
        });
        if let Some(waiting) = target.lanes.get_mut(&lane.sender) {
            waiting.push_back(request);
            return None;
        }
        target.lanes.insert(lane.sender.clone(), VecDeque::new());
        Some((request, target.turn(lane, &self.ended)))
    }

    /// Returns the request that follows the turn which has ended.
    pub(super) fn next(&mut self, lane: &Lane) -> Option<(Queued, Turn)> {
        self.count_delivered(&lane.sender);
        let target = self.targets.get_mut(&lane.target)?;
        let Some(request) = target.lanes.get_mut(&lane.sender)?.pop_front() else {
            target.lanes.remove(&lane.sender);
            if target.lanes.is_empty() {
                self.targets.remove(&lane.target);
            }
            return None;
        };
        Some((request, target.turn(lane.clone(), &self.ended)))
    }

    fn count_delivered(&mut self, sender: &RunId) {
        let Some(undelivered) = self.undelivered.get_mut(sender) else {
            return;
        };
        if *undelivered == BACKLOG_MIN {
            self.have_senders_changed |= self.senders_ahead.remove(sender);
        }
        *undelivered -= 1;
        if *undelivered == 0 {
            self.undelivered.remove(sender);
        }
    }

    /// The senders with a backlog. `None` if they are the same as at the last call.
    pub(super) fn take_senders_ahead(&mut self) -> Option<BTreeSet<RunId>> {
        std::mem::take(&mut self.have_senders_changed).then(|| self.senders_ahead.clone())
    }
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::time::Timestamp;

    use super::*;

    fn lane(sender: &str) -> Lane {
        let (sender, target) = (RunId::from_stored(sender), RunId::from_stored("account"));
        Lane { sender, target }
    }

    fn key(number: usize) -> OutgoingKey {
        let (due, ticket) = (Timestamp(0), (number as u64, 0));
        OutgoingKey { due, ticket }
    }

    #[test]
    fn a_backlog_keeps_its_order_delays_no_other_sender_and_is_known_while_it_is_long() {
        let (mut lanes, mut ended) = Lanes::new();
        let pushed =
            (0..BACKLOG_MIN).map(|number| lanes.push(lane("loop"), Queued::Send(key(number))));
        let mut turns: Vec<_> = pushed.flatten().collect();
        assert_eq!(turns.len(), 1);
        assert_eq!(
            lanes.take_senders_ahead(),
            Some([lane("loop").sender].into())
        );

        let modest = lanes.push(lane("modest"), Queued::Send(key(BACKLOG_MIN)));
        assert!(modest.is_some());
        drop(modest);
        assert!(lanes.next(&ended.try_recv().unwrap()).is_none());

        for number in 0..BACKLOG_MIN {
            let (request, turn) = turns.pop().unwrap();
            assert!(matches!(request, Queued::Send(sent) if sent == key(number)));
            drop(turn);
            turns.extend(lanes.next(&ended.try_recv().unwrap()));
        }
        assert_eq!(lanes.take_senders_ahead(), Some(BTreeSet::new()));
        assert!(turns.is_empty() && lanes.targets.is_empty() && lanes.undelivered.is_empty());
    }
}
