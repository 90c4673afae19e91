//! The leader's search for the waiters of a limit that can be admitted or called.
//!
//! It follows the order of the queue, but leaves out all further waiters of a pool that has no worker, or enough calls. So it
//! does with a group, the waiters of a pool that have the same limits, if one of those is closed. It reads no runs.
//! It takes from the lanes of undos and steps in turn.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::Bound,
    sync::Arc,
};

use crate::{
    bounds,
    commands::{leases::room, limits::limit_calls::is_admission_left},
    entry::Work,
    ids::LimitName,
    memory_indexes::{LimitQueue, MemoryIndexes},
    rows::{Fault, ReadRows, TypedRows},
    time::{Millis, Timestamp},
    values::{
        limit_waiter::{LimitWaiter, WorkerPool},
        run_order::{Lane, QueuePlace},
    },
};

/// A called step whose pool has room is about to be admitted, so other pools leave it the admission. They do so no longer
/// than this, because the worker with the room may be unreachable.
const LEASE_EXPECTED_WITHIN: Millis = Millis(1_000);
/// Meanwhile the limit is checked this often, because other work may take the room.
pub(super) const CHECK_AGAIN_AFTER: Millis = Millis(100);

#[derive(Debug, Default, PartialEq, Eq)]
pub struct AdmissibleWaiters {
    /// Waiters that have a worker, and whose limits all admit a step. In the order of the queue, and at
    /// most as many as one command admits.
    pub waiters: Vec<Work>,
    /// Limits that have to be checked again, each with the time for that.
    pub reopening: BTreeMap<LimitName, Timestamp>,
}

impl AdmissibleWaiters {
    /// Searches without a pause.
    pub fn find<R: ReadRows + ?Sized>(
        rows: &R,
        indexes: &MemoryIndexes,
        limit: &LimitName,
        now: Timestamp,
    ) -> Result<Self, Fault> {
        let mut search = WaiterSearch::begin(rows, indexes, limit.clone(), now)?;
        while !search.is_over() {
            search.check_more(rows, indexes)?;
        }
        Ok(search.found)
    }

    /// Whether there are enough waiters for one command. More may wait behind them.
    pub fn is_full(&self) -> bool {
        self.waiters.len() >= bounds::RUNS_PER_COMMAND_MAX
    }
}

/// A search in several parts, between which entries may be applied.
#[derive(Debug)]
pub struct WaiterSearch {
    pub found: AdmissibleWaiters,
    limit: LimitName,
    now: Timestamp,
    /// Without capacities nothing is called, and `apply` alone counts the admissions.
    has_capacities: bool,
    /// How many more steps each limit admits, after those that are about to be admitted.
    admissions: BTreeMap<LimitName, u32>,
    /// The pools that are still searched, by their next waiters.
    pools: BTreeMap<QueuePlace, SearchedPool>,
    next_lane: Lane,
}

#[derive(Debug)]
struct SearchedPool {
    workers: Arc<WorkerPool>,
    /// The free places that are left. `None` until they are needed.
    room: Option<u32>,
    /// The calls at each limit that find no room. Other pools may take their admissions.
    calls: BTreeMap<LimitName, u32>,
    /// The other limits of the groups that have passed so far, by their next waiters.
    open_groups: BTreeMap<QueuePlace, Vec<LimitName>>,
}

impl SearchedPool {
    /// The next waiter that is the first of its group, or whose group is open.
    fn next_after(&self, queue: &LimitQueue, place: QueuePlace) -> Option<QueuePlace> {
        let in_open_group = self.open_groups.keys().next().copied();
        let in_new_group = queue.next_group(&self.workers, place);
        in_open_group.into_iter().chain(in_new_group).min()
    }
}

impl WaiterSearch {
    /// Checks the first waiters.
    pub fn begin<R: ReadRows + ?Sized>(
        rows: &R,
        indexes: &MemoryIndexes,
        limit: LimitName,
        now: Timestamp,
    ) -> Result<Self, Fault> {
        let queue = indexes.limit_queues.get(&limit);
        let mut search = Self {
            found: AdmissibleWaiters::default(),
            limit,
            now,
            has_capacities: false,
            admissions: BTreeMap::new(),
            pools: BTreeMap::new(),
            next_lane: Lane::Undos,
        };
        if let Some(queue) = queue
            && search.admissions_at(rows, &search.limit.clone())? > 0
        {
            if queue.has_undos()
                && let Some(limit) = rows.limit(&search.limit)?
            {
                search.next_lane = limit.next_lane();
            }
            search.has_capacities = indexes.registry.has_capacities();
            match search.wider_limit(indexes, queue) {
                Some(wider) => drop(search.found.reopening.insert(wider.clone(), now)),
                None => search.add_pools(indexes, queue),
            }
            search.check_more(rows, indexes)?;
        }
        Ok(search)
    }

    pub fn is_over(&self) -> bool {
        self.pools.is_empty() || self.found.is_full()
    }

    /// Checks a bounded number of further waiters. Each may have limits of its own, whose rows are read.
    pub fn check_more<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        indexes: &MemoryIndexes,
    ) -> Result<(), Fault> {
        let limit = self.limit.clone();
        let Some(queue) = indexes.limit_queues.get(&limit) else {
            self.pools.clear();
            return Ok(());
        };
        for _ in 0..bounds::WAITERS_PER_COMMAND_MAX {
            if self.found.is_full() {
                break;
            }
            let Some((place, mut pool)) = self.take_next_pool() else {
                break;
            };
            if !self.admits(rows, &limit, &pool)? {
                continue;
            }
            // A group stays open if its waiter has left since the last part of the search.
            let mut open_group = pool.open_groups.remove(&place);
            if let Some(waiter) = queue.waiters().get(&place) {
                let passes = self.check_waiter(rows, indexes, waiter, &mut pool)?;
                if passes {
                    self.next_lane = place.lane.other();
                }
                open_group = passes.then(|| waiter.other_limits.clone());
            }
            if let Some(limits) = open_group
                && let Some(next) = queue.next_in_group(&pool.workers, &limits, place)
            {
                pool.open_groups.insert(next, limits);
            }
            if let Some(next) = pool.next_after(queue, place) {
                self.pools.insert(next, pool);
            }
        }
        Ok(())
    }

    /// The first pool of the lane whose turn it is, or else of the other one.
    fn take_next_pool(&mut self) -> Option<(QueuePlace, SearchedPool)> {
        let from_lane = self.pools.range(QueuePlace::start_of(self.next_lane)..);
        let (&place, _) = from_lane.chain(&self.pools).next()?;
        self.pools.remove_entry(&place)
    }

    /// A limit whose queue has all of these waiters and more, such as `mail` for `mail:acme`. Its order decides. Otherwise
    /// each tenant would get past the others there, and have calls of its own.
    fn wider_limit<'q>(
        &self,
        indexes: &MemoryIndexes,
        queue: &'q LimitQueue,
    ) -> Option<&'q LimitName> {
        let decides = |other: &LimitQueue| {
            other.waiters().len() > queue.waiters().len()
                && (self.has_capacities || other.has_tenants() || other.has_undos())
        };
        let mut limits = queue.common_limits();
        limits.find(|limit| indexes.limit_queues.get(*limit).is_some_and(decides))
    }

    fn add_pools(&mut self, indexes: &MemoryIndexes, queue: &LimitQueue) {
        for workers in queue
            .pools()
            .filter(|pool| pool.has_worker(&indexes.registry))
        {
            let first = queue.first_in_pool(workers, Bound::Unbounded);
            let pool = SearchedPool {
                workers: Arc::clone(workers),
                room: None,
                calls: BTreeMap::new(),
                open_groups: BTreeMap::new(),
            };
            self.pools.extend(first.map(|first| (first, pool)));
        }
    }

    /// Returns whether the other limits of the waiter admit it.
    fn check_waiter<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        indexes: &MemoryIndexes,
        waiter: &LimitWaiter,
        pool: &mut SearchedPool,
    ) -> Result<bool, Fault> {
        for limit in &waiter.other_limits {
            if !self.admits(rows, limit, pool)? {
                return Ok(false);
            }
        }
        if waiter.called_at.is_none() {
            self.found.waiters.push(waiter.work.clone());
        }
        if self.has_capacities {
            self.count_call(indexes, waiter, pool);
        }
        Ok(true)
    }

    fn count_call(
        &mut self,
        indexes: &MemoryIndexes,
        waiter: &LimitWaiter,
        pool: &mut SearchedPool,
    ) {
        let limits = waiter.other_limits.iter().chain([&self.limit]);
        let free_places = || room::in_pool(indexes, &pool.workers);
        let room = pool.room.get_or_insert_with(free_places);
        let called_for = self.now.since(waiter.called_at.unwrap_or(self.now));
        if *room == 0 || called_for >= LEASE_EXPECTED_WITHIN {
            for limit in limits {
                *pool.calls.entry(limit.clone()).or_default() += 1;
            }
            return;
        }
        *room -= 1;
        for limit in limits {
            if let Some(admissions) = self.admissions.get_mut(limit) {
                *admissions -= 1;
            }
        }
        if waiter.called_at.is_some() {
            let at = self.now.after(CHECK_AGAIN_AFTER);
            self.found.reopening.insert(self.limit.clone(), at);
        }
    }

    fn admits<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        limit: &LimitName,
        pool: &SearchedPool,
    ) -> Result<bool, Fault> {
        let calls = pool.calls.get(limit).copied().unwrap_or(0);
        Ok(is_admission_left(self.admissions_at(rows, limit)?, calls))
    }

    fn admissions_at<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        name: &LimitName,
    ) -> Result<u32, Fault> {
        let unknown = match self.admissions.entry(name.clone()) {
            Entry::Occupied(known) => return Ok(*known.get()),
            Entry::Vacant(unknown) => unknown,
        };
        let Some(limit) = rows.limit(name)? else {
            return Ok(*unknown.insert(u32::MAX));
        };
        if let Some(at) = limit.next_admission(self.now).filter(|at| *at > self.now) {
            self.found.reopening.insert(name.clone(), at);
        }
        Ok(*unknown.insert(limit.admissions(self.now)))
    }
}
