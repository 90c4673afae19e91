//! Shares of a capacity, against leaders whose messages take any time.

use std::collections::VecDeque;

use super::*;

#[derive(Default)]
struct Leader {
    share: v1::Share,
    waiting: u32,
    running: u32,
    done: u32,
    /// Its steps never end.
    is_stuck: bool,
    is_lost: bool,
    reported: v1::Demand,
    shares: VecDeque<v1::Share>,
    demands: VecDeque<v1::Demand>,
}

struct Cluster {
    shares: Shares,
    leaders: Vec<Leader>,
    random: u64,
}

impl Cluster {
    fn new(capacity: u32, backlogs: &[u32], seed: u64) -> Self {
        let shares = Shares::new(capacity, backlogs.len().try_into().unwrap());
        let leaders = (1..).zip(backlogs).map(|(number, waiting)| Leader {
            share: shares.of(number),
            waiting: *waiting,
            ..Leader::default()
        });
        let leaders = leaders.collect();
        Self {
            shares,
            leaders,
            random: seed,
        }
    }

    fn below(&mut self, end: usize) -> usize {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        usize::try_from(self.random >> 33).unwrap() % end
    }

    /// Lets this many messages arrive or steps end.
    fn run(&mut self, events: u32) {
        for _ in 0..events {
            let (index, event) = (self.below(self.leaders.len()), self.below(5));
            let leader = &mut self.leaders[index];
            if leader.is_lost {
                continue;
            }
            if event == 0 {
                leader.share = leader.shares.pop_front().unwrap_or(leader.share);
            } else if event == 1 && leader.running > 0 && !leader.is_stuck {
                leader.running -= 1;
                leader.done += 1;
            } else if let Some(demand) = leader.demands.pop_front() {
                self.shares
                    .note_demand(u32::try_from(index).unwrap() + 1, demand);
            }
            let granted = leader
                .waiting
                .min(leader.share.places.saturating_sub(leader.running));
            leader.waiting -= granted;
            leader.running += granted;
            let demand = v1::Demand {
                share: leader.share.number,
                used: leader.running + granted, // as long as these leases also count as proposed
                waiting: leader.waiting.min(self.shares.capacity),
            };
            if std::mem::replace(&mut leader.reported, demand) != demand {
                leader.demands.push_back(demand);
            }
            let changed = self
                .shares
                .divide(|number| self.leaders[number as usize - 1].is_lost);
            for (number, share) in changed {
                self.leaders[number as usize - 1].shares.push_back(share);
            }
            let running: u32 = self.each(|leader| leader.running).iter().sum();
            assert!(running <= self.shares.capacity, "{running} steps at once");
        }
    }

    fn each<T>(&self, read: impl Fn(&Leader) -> T) -> Vec<T> {
        self.leaders.iter().map(read).collect()
    }
}

#[test]
fn all_partitions_together_stay_within_the_capacity_and_no_backlog_starves_another() {
    for (seed, capacity) in (0..40).zip([1, 2, 3, 8, 100].into_iter().cycle()) {
        let mut cluster = Cluster::new(capacity, &[1_000_000, 10, 0, 1_000_000], seed);
        cluster.run(400);
        cluster.leaders[2].waiting = 3;
        cluster.run(5_000);
        let done = cluster.each(|leader| leader.done.min(10));
        assert_eq!(done, [10, 10, 3, 10], "seed {seed}");
    }
}

#[test]
fn the_only_partition_with_work_gets_the_whole_capacity_and_then_no_share_changes() {
    let mut cluster = Cluster::new(8, &[0, 0, 0], 1);
    cluster.run(400);
    assert!(
        cluster
            .leaders
            .iter()
            .all(|leader| leader.share.places >= 2)
    );
    cluster.leaders[1].waiting = 1_000;
    cluster.run(400);
    let shares = cluster.each(|leader| leader.share);
    cluster.run(400);
    assert_eq!(cluster.each(|leader| leader.running), [0, 8, 0]);
    assert_eq!(cluster.each(|leader| leader.share), shares);
}

#[test]
fn a_partition_without_places_gets_the_first_one_that_any_other_frees() {
    let mut cluster = Cluster::new(4, &[3, 0, 0], 1);
    cluster.leaders[0].is_stuck = true;
    cluster.run(400);
    cluster.leaders[1].waiting = 1_000;
    cluster.run(400);
    cluster.leaders[2].waiting = 1;
    cluster.run(400);
    assert_eq!(
        (cluster.leaders[0].running, cluster.leaders[2].done),
        (3, 1)
    );
}

#[test]
fn a_partition_whose_leases_have_ended_loses_its_places_until_it_is_back() {
    let mut cluster = Cluster::new(4, &[1_000, 1_000], 1);
    cluster.run(400);
    assert_eq!(cluster.each(|leader| leader.running), [2, 2]);
    cluster.leaders[0].is_lost = true;
    cluster.leaders[0].running = 0;
    cluster.run(400);
    assert_eq!(cluster.each(|leader| leader.running), [0, 4]);

    cluster.leaders[0].is_lost = false;
    cluster.leaders[0].share = cluster.shares.of(1); // as its `Hello` has it
    cluster.run(400);
    assert_eq!(cluster.each(|leader| leader.running), [2, 2]);
}
