//! `WaitingWork`: the ready work for which no lease is proposed, in the order in which it gets workers.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    iter::Peekable,
};

use crate::{
    effect::Needs,
    entry::Work,
    ids::{Name, Priority},
    time::Timestamp,
    values::run::ReadyWork,
};

/// Work with the same needs has a queue for each workflow, because the API key of a worker may not permit all of them.
#[derive(Debug, Default)]
pub(super) struct WaitingWork(BTreeMap<Needs, BTreeMap<Name, Queue>>);

/// The highest priority first, and of one priority the longest waiting first.
type Queue = BTreeMap<Reverse<Priority>, BTreeSet<(Timestamp, Work)>>;

/// Waiting work with what decides when its turn is.
pub(super) type Place<'a> = (&'a Reverse<Priority>, &'a Timestamp, &'a Work);

impl WaitingWork {
    pub(super) fn add(&mut self, work: Work, ready: &ReadyWork) {
        let queues = self.0.entry(ready.needs.clone()).or_default();
        let queue = queues.entry(ready.workflow.clone()).or_default();
        let of_priority = queue.entry(Reverse(ready.priority)).or_default();
        of_priority.insert((ready.since, work));
    }

    /// Does nothing if the work does not wait.
    pub(super) fn remove(&mut self, work: &Work, ready: &ReadyWork) {
        let Some(queues) = self.0.get_mut(&ready.needs) else {
            return;
        };
        let Some(queue) = queues.get_mut(&ready.workflow) else {
            return;
        };
        let priority = Reverse(ready.priority);
        if let Some(of_priority) = queue.get_mut(&priority) {
            of_priority.remove(&(ready.since, work.clone()));
            if of_priority.is_empty() {
                queue.remove(&priority);
            }
        }
        if queue.is_empty() {
            queues.remove(&ready.workflow);
        }
        if queues.is_empty() {
            self.0.remove(&ready.needs);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has(&self, needs: &Needs) -> bool {
        self.0.contains_key(needs)
    }

    /// For each kind of needs, the amount of work and the time since which the oldest waits.
    pub(super) fn totals(&self) -> impl Iterator<Item = (&Needs, usize, Timestamp)> {
        self.0.iter().filter_map(|(needs, queues)| {
            let by_priority = || queues.values().flat_map(BTreeMap::values);
            let count: usize = by_priority().map(BTreeSet::len).sum();
            let first_of_each = by_priority().filter_map(BTreeSet::first);
            let oldest = first_of_each.map(|(since, _)| *since).min()?;
            Some((needs, count, oldest))
        })
    }

    /// The work with these needs, in its order.
    pub(super) fn queues(&self, needs: &Needs) -> Queues<impl Iterator<Item = Place<'_>>> {
        let queues = self.0.get(needs).into_iter().flat_map(BTreeMap::values);
        let queues = queues.map(|queue| {
            let places = queue.iter().flat_map(|(priority, waiting)| {
                let waiting = waiting.iter();
                waiting.map(move |(since, work)| (priority, since, work))
            });
            places.peekable()
        });
        Queues(queues.collect())
    }
}

/// Goes through the queues of several workflows in one order.
pub(super) struct Queues<I: Iterator>(Vec<Peekable<I>>);

impl<'a, I: Iterator<Item = Place<'a>>> Queues<I> {
    /// The place of the next work.
    pub(super) fn first(&mut self) -> Option<Place<'a>> {
        let queues = self.0.iter_mut();
        queues.filter_map(|queue| queue.peek().copied()).min()
    }

    /// Returns the next work, and the number of its queue.
    pub(super) fn take_first(&mut self) -> Option<(&'a Work, usize)> {
        let queues = self.0.iter_mut().enumerate();
        let firsts = queues.filter_map(|(number, queue)| Some((*queue.peek()?, number)));
        let ((_, _, work), number) = firsts.min()?;
        self.0[number].next();
        Some((work, number))
    }

    /// Leaves out the rest of the queue that had this number in the last call of `take_first`.
    pub(super) fn leave_out(&mut self, number: usize) {
        drop(self.0.swap_remove(number));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{RunId, SessionId};

    #[test]
    fn the_work_of_several_workflows_has_one_order_and_that_of_one_can_be_left_out() {
        let mut waiting = WaitingWork::default();
        let needs = Needs::Session(SessionId(7));
        for (workflow, priority, since) in [
            ("order", 0, 2),
            ("order", 5, 9),
            ("invoice", 0, 1),
            ("invoice", 0, 3),
        ] {
            let ready = ReadyWork {
                workflow: Name::from_stored(workflow),
                needs: needs.clone(),
                priority: Priority(priority),
                since: Timestamp(since),
                preferred_session: None,
                exclusive: false,
                refused_by: vec![],
            };
            let run = RunId::from_stored(&format!("{workflow}-{since}"));
            waiting.add(Work::Run(run), &ready);
        }
        let order = |left_out: &str| {
            let (mut queues, mut order) = (waiting.queues(&needs), Vec::new());
            while let Some((work, queue)) = queues.take_first() {
                let run = work.run().as_str();
                order.push(run);
                if run == left_out {
                    queues.leave_out(queue);
                }
            }
            order.join(" ")
        };
        assert_eq!(order(""), "order-9 invoice-1 order-2 invoice-3");
        assert_eq!(order("invoice-1"), "order-9 invoice-1 order-2");
    }
}
