//! `WaitingWork`: the ready work for which no lease is proposed, in the order in which it gets workers.
//!
//! The highest priority goes first, and within a priority the tenants take turns. Each tenant has a *lane* in a queue, and
//! only the first work of each lane is compared. So neither a long lane nor many lanes make the next work hard to find.
//!
//! Turns are numbers, and the smallest one is next. A tenant that is served gets the largest one in all queues of that
//! worker. Its other lanes keep their turns, because it has taken nothing from the tenants there.

mod by_age;
#[cfg(test)]
mod tests;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use litemap::LiteMap;

use crate::{
    effect::Needs,
    entry::Work,
    ids::{Name, Priority, SessionId, Tenant},
    time::Timestamp,
    values::ready_work::{ReadyWork, Stage, WorkClass},
};
use by_age::WorkByAge;

#[derive(Debug, Default)]
pub(super) struct WaitingWork {
    queues: BTreeMap<Needs, BTreeMap<QueueKey, Queue>>,
    turns: Turns,
}

/// Divides the work with the same needs, so that a session that cannot take the first work of a queue can take none of it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct QueueKey {
    /// The API key of a worker may not permit all workflows.
    workflow: Name,
    exclusive: bool,
    refused_by: Vec<SessionId>,
    is_undo: bool,
    has_place: bool,
    awaited_session: Option<SessionId>,
}

impl QueueKey {
    fn of(class: &WorkClass) -> Self {
        Self {
            workflow: class.workflow.clone(),
            exclusive: class.exclusive,
            refused_by: class.refused_by.clone(),
            is_undo: class.is_undo,
            has_place: class.has_place,
            awaited_session: class.awaited_session(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct LaneKey {
    priority: Priority,
    tenant: Option<Tenant>,
}

impl LaneKey {
    fn of(class: &WorkClass) -> Self {
        Self {
            priority: class.priority,
            tenant: class.tenant.clone(),
        }
    }
}

/// The first work of a lane. The smallest one is next.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Head {
    pub(super) priority: Reverse<Priority>,
    turn: u64,
    stage: Stage,
    pub(super) since: Timestamp,
    pub(super) work: Work,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    lanes: BTreeMap<LaneKey, Lane>,
    heads: BTreeSet<Head>,
    /// The lanes by the time of their oldest work.
    ages: BTreeSet<(Timestamp, LaneKey)>,
    len: usize,
}

#[derive(Debug)]
struct Lane {
    turn: u64,
    /// Few lanes have all stages, and there can be a lane for each run, so this is a list and not a tree.
    stages: LiteMap<Stage, WorkByAge>,
}

impl Lane {
    fn head(&self, priority: Priority) -> Option<Head> {
        let (stage, waiting) = self.stages.first()?;
        let (since, work) = waiting.first()?.clone();
        Some(Head {
            priority: Reverse(priority),
            turn: self.turn,
            stage: *stage,
            since,
            work,
        })
    }

    fn len(&self) -> usize {
        self.stages.values().map(WorkByAge::len).sum()
    }

    fn oldest(&self) -> Option<Timestamp> {
        let firsts = self.stages.values().filter_map(WorkByAge::first);
        firsts.map(|(since, _)| *since).min()
    }
}

impl Queue {
    pub(super) fn first(&self) -> Option<&Head> {
        self.heads.first()
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    fn oldest(&self) -> Option<Timestamp> {
        self.ages.first().map(|(since, _)| *since)
    }

    /// Changes a lane if it exists. Returns whether it was removed, because it is empty.
    fn change_lane(&mut self, key: &LaneKey, change: impl FnOnce(&mut Lane)) -> bool {
        let Some(lane) = self.lanes.get_mut(key) else {
            return false;
        };
        if let Some(head) = lane.head(key.priority) {
            self.heads.remove(&head);
        }
        self.len -= lane.len();
        let oldest = lane.oldest();
        change(lane);
        if lane.oldest() != oldest {
            if let Some(since) = oldest {
                self.ages.remove(&(since, key.clone()));
            }
            self.ages
                .extend(lane.oldest().map(|since| (since, key.clone())));
        }
        self.len += lane.len();
        lane.stages.retain(|_, waiting| !waiting.is_empty());
        let Some(head) = lane.head(key.priority) else {
            self.lanes.remove(key);
            return true;
        };
        self.heads.insert(head);
        false
    }
}

/// Decides the turns of new lanes.
#[derive(Debug, Default)]
struct Turns {
    /// The newest turn of each tenant that has lanes, and their number.
    waiting: BTreeMap<LaneKey, (u64, usize)>,
    served_last: Option<Tenant>,
    /// The turn of a tenant that begins to wait: behind all others, but before the one that was served last.
    of_newcomer: u64,
}

impl Turns {
    fn open_lane(&mut self, key: &LaneKey) -> u64 {
        let first_turn = self.of_newcomer + u64::from(key.tenant == self.served_last);
        let (turn, lanes) = self.waiting.entry(key.clone()).or_insert((first_turn, 0));
        *lanes += 1;
        *turn
    }

    fn close_lane(&mut self, key: &LaneKey) {
        match self.waiting.get_mut(key) {
            Some((_, lanes)) if *lanes > 1 => *lanes -= 1,
            Some(_) | None => drop(self.waiting.remove(key)),
        }
    }

    /// Returns the next turn of a tenant that was just served.
    fn serve(&mut self, key: &LaneKey) -> u64 {
        if key.tenant != self.served_last {
            self.served_last.clone_from(&key.tenant);
            self.of_newcomer += 2;
        }
        let next = self.of_newcomer + 1;
        if let Some((turn, _)) = self.waiting.get_mut(key) {
            *turn = next;
        }
        next
    }
}

impl WaitingWork {
    pub(super) fn add(&mut self, work: Work, ready: &ReadyWork) {
        let class = &ready.class;
        let queues = self.queues.entry(class.needs.clone()).or_default();
        let queue = queues.entry(QueueKey::of(class)).or_default();
        let key = LaneKey::of(class);
        queue.lanes.entry(key.clone()).or_insert_with(|| Lane {
            turn: self.turns.open_lane(&key),
            stages: LiteMap::with_capacity(1),
        });
        queue.change_lane(&key, |lane| {
            let waiting = lane.stages.entry(class.stage).or_default();
            waiting.insert(ready.since, work);
        });
    }

    /// Does nothing if the work does not wait.
    pub(super) fn remove(&mut self, work: &Work, ready: &ReadyWork) {
        let class = &ready.class;
        let Some(queues) = self.queues.get_mut(&class.needs) else {
            return;
        };
        let (queue_key, lane_key) = (QueueKey::of(class), LaneKey::of(class));
        let Some(queue) = queues.get_mut(&queue_key) else {
            return;
        };
        let is_lane_empty = queue.change_lane(&lane_key, |lane| {
            if let Some(waiting) = lane.stages.get_mut(&class.stage) {
                waiting.remove(ready.since, work);
            }
        });
        if is_lane_empty {
            self.turns.close_lane(&lane_key);
        }
        if queue.lanes.is_empty() {
            queues.remove(&queue_key);
        }
        if queues.is_empty() {
            self.queues.remove(&class.needs);
        }
    }

    /// Ends the turn of a tenant whose work has got a worker that serves these needs.
    pub(super) fn end_turn(&mut self, class: &WorkClass, serves: &BTreeSet<Needs>) {
        let key = LaneKey::of(class);
        let next = self.turns.serve(&key);
        let served = self
            .queues
            .iter_mut()
            .filter(|(needs, _)| serves.contains(needs));
        for queue in served.flat_map(|(_, queues)| queues.values_mut()) {
            if queue.lanes.get(&key).is_some_and(|lane| lane.turn != next) {
                queue.change_lane(&key, |lane| lane.turn = next);
            }
        }
    }

    pub(super) fn has(&self, needs: &Needs) -> bool {
        self.queues.contains_key(needs)
    }

    /// The needs for which work waits.
    pub(super) fn needs(&self) -> impl Iterator<Item = &Needs> {
        self.queues.keys()
    }

    pub(super) fn queues(&self, needs: &Needs) -> impl Iterator<Item = &Queue> + use<'_> {
        self.queues
            .get(needs)
            .into_iter()
            .flat_map(BTreeMap::values)
    }

    /// For each kind of needs, the amount of work and the time since which the oldest waits.
    pub(super) fn totals(&self) -> impl Iterator<Item = (&Needs, usize, Timestamp)> {
        self.needs().filter_map(|needs| {
            let count = self.queues(needs).map(Queue::len).sum();
            let oldest = self.queues(needs).filter_map(Queue::oldest).min()?;
            Some((needs, count, oldest))
        })
    }
}
