//! `Shares`: divides the capacity of a worker among the partitions, whose leaders know nothing of each other.
//!
//! Each partition grants attempts only within its share, and says how many places it needs. Places that it does not need
//! stay with it until another one does. If there are too few, the partitions get equal numbers, or take turns.
//!
//! Invariant: a place goes to another partition only after the one that had it has confirmed its smaller share, and does
//! not use the place any more, or after its leases have ended.

use holdfast_proto::v1;

pub(super) struct Shares {
    capacity: u32,
    partitions: Vec<Partition>,
    /// How often a partition has got more places.
    raises: u64,
}

#[derive(Clone, Default)]
struct Partition {
    share: v1::Share,
    /// The most places that it may be using.
    held: u32,
    /// `None` until it has confirmed its newest share.
    demand: Option<v1::Demand>,
    /// Whether work has waited there, according to its last demand.
    has_backlog: bool,
    /// The number of the raise with which it last got more places.
    last_raise: u64,
}

impl Partition {
    fn give(&mut self, places: u32) -> v1::Share {
        self.share = v1::Share {
            places,
            number: self.share.number + 1,
        };
        self.held = self.held.max(places);
        self.demand = None;
        self.share
    }
}

/// The places that a partition should have.
struct Plan {
    index: usize,
    share: u32,
    demand: v1::Demand,
    last_raise: u64,
    places: u32,
}

impl Plan {
    fn wanted(&self) -> u32 {
        self.demand.used.saturating_add(self.demand.waiting)
    }
}

impl Shares {
    /// A partition gets its first places once it has answered, because it may have no leader.
    pub(super) fn new(capacity: u32, partitions: u32) -> Self {
        let mut partition = Partition::default();
        partition.give(0);
        Self {
            capacity,
            partitions: vec![partition; partitions as usize],
            raises: 0,
        }
    }

    pub(super) fn of(&self, partition: u32) -> v1::Share {
        self.partitions[partition as usize - 1].share
    }

    pub(super) fn note_demand(&mut self, partition: u32, mut demand: v1::Demand) {
        let partition = &mut self.partitions[partition as usize - 1];
        if demand.share == partition.share.number {
            // A leader counts a new lease twice for a moment, and a lost partition counts attempts that have stopped.
            demand.used = demand.used.min(partition.held);
            partition.held = partition.share.places.max(demand.used);
            partition.demand = Some(demand);
            partition.has_backlog = demand.waiting > 0;
        }
    }

    /// Returns the new shares, with the numbers of their partitions. A partition is lost while its leases are over.
    pub(super) fn divide(&mut self, is_lost: impl Fn(u32) -> bool) -> Vec<(u32, v1::Share)> {
        let before: Vec<v1::Share> = self
            .partitions
            .iter()
            .map(|partition| partition.share)
            .collect();
        let mut plans = Vec::new();
        let mut free = self.capacity;
        for (number, (index, partition)) in (1..).zip(self.partitions.iter_mut().enumerate()) {
            if is_lost(number) {
                partition.has_backlog = false;
                if partition.held > 0 {
                    partition.give(0);
                    partition.held = 0;
                }
            } else if let Some(demand) = partition.demand {
                free = free.saturating_sub(demand.used);
                plans.push(Plan {
                    index,
                    share: partition.share.places,
                    demand,
                    last_raise: partition.last_raise,
                    places: demand.used,
                });
            } else {
                free = free.saturating_sub(partition.held);
            }
        }
        let partitions = u32::try_from(self.partitions.len()).unwrap_or(u32::MAX);
        let equal_part = self.capacity.div_ceil(partitions);
        fill(&mut plans, &mut free, Plan::wanted);
        fill(&mut plans, &mut free, |plan| plan.share);
        // Otherwise the rest is for a partition that has yet to confirm its share.
        if !self
            .partitions
            .iter()
            .any(|partition| partition.has_backlog)
        {
            fill(&mut plans, &mut free, |_| equal_part);
        }
        make_room(&mut plans);
        self.carry_out(plans);

        let shares = (1..).zip(self.partitions.iter().map(|partition| partition.share));
        let changed = shares.zip(before).filter(|((_, new), old)| new != old);
        changed.map(|(new, _)| new).collect()
    }

    /// Changes the shares as far as the places are free already.
    fn carry_out(&mut self, mut plans: Vec<Plan>) {
        let held = self.partitions.iter().map(|partition| partition.held);
        let mut unheld = held.fold(self.capacity, u32::saturating_sub);
        plans.sort_by_key(|plan| (plan.demand.waiting == 0, plan.last_raise));
        for plan in plans {
            let partition = &mut self.partitions[plan.index];
            let places = plan.places.min(partition.held + unheld);
            if places > partition.held {
                unheld -= places - partition.held;
                self.raises += 1;
                partition.last_raise = self.raises;
            }
            if places != plan.share {
                partition.give(places);
            }
        }
    }
}

/// Gives free places to the partitions that have fewer than `wanted`, first to those with the fewest.
fn fill(plans: &mut [Plan], free: &mut u32, wanted: impl Fn(&Plan) -> u32) {
    let count = u32::try_from(plans.len()).unwrap_or(u32::MAX);
    while *free > 0 {
        let short = plans.iter_mut().filter(|plan| plan.places < wanted(plan));
        let Some(plan) = short.min_by_key(|plan| (plan.places, plan.last_raise)) else {
            return;
        };
        // One by one would take long with a capacity of thousands.
        let more = (*free / count).clamp(1, wanted(plan) - plan.places);
        plan.places += more;
        *free -= more;
    }
}

/// Lets partitions return their next free places if another one needs them more. All of them are asked, because it is
/// unknown whose step ends first.
fn make_room(plans: &mut [Plan]) {
    let short = plans.iter().filter(|plan| plan.places < plan.wanted());
    let Some(fewest) = short.map(|plan| plan.places).min() else {
        return;
    };
    for plan in plans {
        if plan.places > fewest && plan.places == plan.demand.used {
            let half_of_lead = (plan.places - fewest) / 2;
            plan.places -= half_of_lead.max(u32::from(fewest == 0));
        }
    }
}

#[cfg(test)]
mod tests;
