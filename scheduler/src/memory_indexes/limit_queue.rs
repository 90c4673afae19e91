//! `LimitQueue`: the steps and undos that wait for one limit, in their order, and by pool, tenant and age.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Bound, RangeInclusive},
    sync::Arc,
};

use crate::{
    ids::{LimitName, Priority, Tenant, Ticket},
    time::Timestamp,
    values::{
        limit_waiter::{LimitWaiter, WorkerPool},
        run_order::{Lane, QueuePlace, RunOrder},
    },
};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LimitQueue {
    waiters: BTreeMap<QueuePlace, LimitWaiter>,
    by_pool: BTreeMap<Arc<WorkerPool>, PoolQueue>,
    /// The turn of each step.
    by_tenant: BTreeMap<(Option<Tenant>, Priority, Ticket), u64>,
    tenant_counts: BTreeMap<(Option<Tenant>, Priority), usize>,
    by_age: BTreeMap<Ticket, Timestamp>,
    /// How many of the waiters also wait for each other limit.
    shared: BTreeMap<LimitName, usize>,
    calls: usize,
    undos: usize,
}

/// The waiters of one pool. Those with the same other limits form a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct PoolQueue {
    places: BTreeSet<QueuePlace>,
    groups: BTreeMap<Vec<LimitName>, BTreeSet<QueuePlace>>,
    /// The first waiter of each group.
    heads: BTreeSet<QueuePlace>,
}

impl PoolQueue {
    fn insert(&mut self, place: QueuePlace, other_limits: &[LimitName]) {
        self.places.insert(place);
        let group = self.groups.entry(other_limits.to_vec()).or_default();
        if let Some(head) = group.first() {
            self.heads.remove(head);
        }
        group.insert(place);
        self.heads.extend(group.first());
    }

    fn remove(&mut self, place: QueuePlace, other_limits: &[LimitName]) {
        self.places.remove(&place);
        self.heads.remove(&place);
        if let Some(group) = self.groups.get_mut(other_limits) {
            group.remove(&place);
            self.heads.extend(group.first());
            if group.is_empty() {
                self.groups.remove(other_limits);
            }
        }
    }
}

fn count_down<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        Some(_) | None => drop(counts.remove(key)),
    }
}

fn first_from(places: &BTreeSet<QueuePlace>, from: Bound<QueuePlace>) -> Option<QueuePlace> {
    places.range((from, Bound::Unbounded)).next().copied()
}

impl LimitQueue {
    pub fn waiters(&self) -> &BTreeMap<QueuePlace, LimitWaiter> {
        &self.waiters
    }

    /// Since when each waiter waits, the longest first.
    pub fn by_age(&self) -> &BTreeMap<Ticket, Timestamp> {
        &self.by_age
    }

    pub fn has_calls(&self) -> bool {
        self.calls > 0
    }

    pub fn has_undos(&self) -> bool {
        self.undos > 0
    }

    pub fn len_of(&self, lane: Lane) -> usize {
        match lane {
            Lane::Undos => self.undos,
            Lane::Steps => self.waiters.len() - self.undos,
        }
    }

    pub fn has_tenants(&self) -> bool {
        let last = self.by_tenant.last_key_value();
        last.is_some_and(|((tenant, ..), _)| tenant.is_some())
    }

    pub fn pools(&self) -> impl Iterator<Item = &Arc<WorkerPool>> {
        self.by_pool.keys()
    }

    pub fn first_in_pool(&self, pool: &WorkerPool, from: Bound<QueuePlace>) -> Option<QueuePlace> {
        first_from(&self.by_pool.get(pool)?.places, from)
    }

    /// The next waiter of a pool that is the first with its other limits.
    pub fn next_group(&self, pool: &WorkerPool, after: QueuePlace) -> Option<QueuePlace> {
        first_from(&self.by_pool.get(pool)?.heads, Bound::Excluded(after))
    }

    pub fn next_in_group(
        &self,
        pool: &WorkerPool,
        other_limits: &[LimitName],
        after: QueuePlace,
    ) -> Option<QueuePlace> {
        let group = self.by_pool.get(pool)?.groups.get(other_limits)?;
        first_from(group, Bound::Excluded(after))
    }

    /// How many waiters have the tenant and the priority of a run.
    pub fn count_of_tenant(&self, order: &RunOrder) -> usize {
        let key = (order.tenant.clone(), order.priority);
        self.tenant_counts.get(&key).copied().unwrap_or(0)
    }

    /// The places of the waiters with the tenant and the priority of a run, in the order of their arrival.
    pub fn places_of_tenant(
        &self,
        order: &RunOrder,
        tickets: RangeInclusive<Ticket>,
    ) -> impl DoubleEndedIterator<Item = QueuePlace> {
        let key = |ticket| (order.tenant.clone(), order.priority, ticket);
        let (first, last) = tickets.into_inner();
        let turns = self.by_tenant.range(key(first)..=key(last));
        turns.map(|((_, priority, ticket), turn)| QueuePlace::new(*priority, *turn, *ticket))
    }

    /// The other limits for which all of the waiters wait.
    pub fn common_limits(&self) -> impl Iterator<Item = &LimitName> {
        let first = self.waiters.values().take(1);
        let limits = first.flat_map(|waiter| &waiter.other_limits);
        limits.filter(|limit| self.shared.get(*limit) == Some(&self.waiters.len()))
    }

    pub(super) fn insert(&mut self, place: QueuePlace, mut waiter: LimitWaiter) {
        if self.waiters.get(&place) == Some(&waiter) {
            return;
        }
        self.remove(place);
        if let Some(pool) = &mut waiter.pool {
            let places = self.by_pool.entry(Arc::clone(pool));
            *pool = Arc::clone(places.key()); // all waiters share one copy
            places.or_default().insert(place, &waiter.other_limits);
        }
        if place.lane == Lane::Undos {
            self.undos += 1;
        } else {
            let tenant = (waiter.tenant.clone(), place.priority.0);
            *self.tenant_counts.entry(tenant).or_default() += 1;
            let key = (waiter.tenant.clone(), place.priority.0, place.ticket);
            self.by_tenant.insert(key, place.turn);
        }
        self.by_age.insert(place.ticket, waiter.since);
        for limit in &waiter.other_limits {
            *self.shared.entry(limit.clone()).or_default() += 1;
        }
        self.calls += usize::from(waiter.called_at.is_some());
        self.waiters.insert(place, waiter);
    }

    pub(super) fn remove(&mut self, place: QueuePlace) {
        let Some(waiter) = self.waiters.remove(&place) else {
            return;
        };
        if let Some(pool) = &waiter.pool
            && let Some(queue) = self.by_pool.get_mut(pool)
        {
            queue.remove(place, &waiter.other_limits);
            if queue.places.is_empty() {
                self.by_pool.remove(pool);
            }
        }
        if place.lane == Lane::Undos {
            self.undos -= 1;
        } else {
            let tenant = (waiter.tenant.clone(), place.priority.0);
            count_down(&mut self.tenant_counts, &tenant);
            let key = (waiter.tenant, place.priority.0, place.ticket);
            self.by_tenant.remove(&key);
        }
        self.by_age.remove(&place.ticket);
        for limit in &waiter.other_limits {
            count_down(&mut self.shared, limit);
        }
        self.calls -= usize::from(waiter.called_at.is_some());
    }
}
