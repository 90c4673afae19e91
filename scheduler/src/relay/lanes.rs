//! `Lanes`: keeps the requests of each sender to each run in their order, by letting them take turns.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::ids::RunId;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lane {
    pub sender: RunId,
    pub target: RunId,
}

/// Each lane has a request whose turn it is, and those that wait behind it.
#[derive(Debug)]
pub struct Lanes<T> {
    /// By target and sender.
    waiting: BTreeMap<RunId, BTreeMap<RunId, VecDeque<T>>>,
    /// The requests of each sender that are not stored at their receivers.
    undelivered: BTreeMap<RunId, usize>,
    backlog_min: usize,
    senders_ahead: BTreeSet<RunId>,
    have_senders_changed: bool,
}

impl<T> Lanes<T> {
    /// A sender is ahead while it has at least `backlog_min` undelivered requests.
    pub fn new(backlog_min: usize) -> Self {
        Self {
            waiting: BTreeMap::new(),
            undelivered: BTreeMap::new(),
            backlog_min,
            senders_ahead: BTreeSet::new(),
            have_senders_changed: false,
        }
    }

    /// Returns the request if it has its turn at once.
    pub fn push(&mut self, lane: &Lane, request: T) -> Option<T> {
        let undelivered = self.undelivered.entry(lane.sender.clone()).or_default();
        *undelivered += 1;
        if *undelivered == self.backlog_min {
            self.have_senders_changed |= self.senders_ahead.insert(lane.sender.clone());
        }
        let lanes = self.waiting.entry(lane.target.clone()).or_default();
        if let Some(waiting) = lanes.get_mut(&lane.sender) {
            waiting.push_back(request);
            return None;
        }
        lanes.insert(lane.sender.clone(), VecDeque::new());
        Some(request)
    }

    /// Ends the turn in a lane. Returns the request that has the next one.
    pub fn end_turn(&mut self, lane: &Lane) -> Option<T> {
        self.count_delivered(&lane.sender);
        let lanes = self.waiting.get_mut(&lane.target)?;
        let next = lanes.get_mut(&lane.sender)?.pop_front();
        if next.is_none() {
            lanes.remove(&lane.sender);
            if lanes.is_empty() {
                self.waiting.remove(&lane.target);
            }
        }
        next
    }

    pub fn has_requests_to(&self, target: &RunId) -> bool {
        self.waiting.contains_key(target)
    }

    fn count_delivered(&mut self, sender: &RunId) {
        let Some(undelivered) = self.undelivered.get_mut(sender) else {
            debug_assert!(false, "a turn of {sender} has ended twice");
            return;
        };
        if *undelivered == self.backlog_min {
            self.have_senders_changed |= self.senders_ahead.remove(sender);
        }
        *undelivered -= 1;
        if *undelivered == 0 {
            self.undelivered.remove(sender);
        }
    }

    /// The senders with a backlog. `None` if they are the same as at the last call.
    pub fn take_senders_ahead(&mut self) -> Option<BTreeSet<RunId>> {
        std::mem::take(&mut self.have_senders_changed).then(|| self.senders_ahead.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lane(sender: &str) -> Lane {
        let (sender, target) = (RunId::from_stored(sender), RunId::from_stored("account"));
        Lane { sender, target }
    }

    #[test]
    fn a_backlog_delays_no_other_sender_and_is_known_while_it_is_long() {
        let (mut lanes, greedy, modest) = (Lanes::new(3), lane("greedy"), lane("modest"));
        let turns = [1, 2, 3].map(|request| lanes.push(&greedy, request));
        assert_eq!(turns, [Some(1), None, None]);
        let ahead = BTreeSet::from([greedy.sender.clone()]);
        assert_eq!(lanes.take_senders_ahead(), Some(ahead));

        assert_eq!(lanes.push(&modest, 4), Some(4));
        assert_eq!(lanes.end_turn(&modest), None);
        assert_eq!(lanes.take_senders_ahead(), None);

        let turns = [(); 3].map(|()| lanes.end_turn(&greedy));
        assert_eq!(turns, [Some(2), Some(3), None]);
        assert_eq!(lanes.take_senders_ahead(), Some(BTreeSet::new()));
        assert!(lanes.waiting.is_empty() && lanes.undelivered.is_empty());
    }
}
