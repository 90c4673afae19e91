//! `WorkerLoad`: the places that a worker with a capacity has in use, as the leader counts them.
//!
//! `commands::leases::room` has the rules, and the exact count. `proposed` is the count in `Reservations`.

use std::collections::BTreeMap;

use super::Demand;
use crate::{entry::Work, ids::RunId, values::capacity::Capacity};

/// For each of its places, a worker takes this many runs of one priority. Those without a place wait for their
/// next turn on this worker, where no other one can help them.
const RUNS_PER_PLACE: u32 = 2;
/// It may take one more after this many steps for each of its runs. Long runs would otherwise keep further tenants out.
const ROUNDS_BEFORE_FURTHER_RUN: u32 = 4;

#[derive(Debug)]
pub(super) struct WorkerLoad {
    pub(super) capacity: Capacity,
    /// What the worker has learned last on its current stream.
    pub(super) reported: Option<Demand>,
    /// Since when the worker does not get a newer demand.
    pub(super) withheld_since: Option<u64>,
    runs: BTreeMap<RunId, RunLoad>,
    /// The sums over `runs`.
    places: u32,
    drives: u32,
    attempts_since_last_run: u32,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct RunLoad {
    drives: u32,
    attempts: u32,
    /// Local steps that wait for a place.
    waiting: u32,
}

impl RunLoad {
    fn places(&self) -> u32 {
        let keeps_one = self.drives > 0 && self.waiting == 0;
        self.attempts.max(u32::from(keeps_one))
    }

    fn leases_like(&mut self, work: &Work) -> &mut u32 {
        match work {
            Work::Run(_) => &mut self.drives,
            Work::Step(..) | Work::Undo(..) => &mut self.attempts,
        }
    }
}

impl WorkerLoad {
    pub(super) fn new(capacity: Capacity) -> Self {
        Self {
            capacity,
            reported: None,
            withheld_since: None,
            runs: BTreeMap::new(),
            places: 0,
            drives: 0,
            attempts_since_last_run: 0,
        }
    }

    /// The places in use, without those that are proposed.
    pub(super) fn used(&self) -> u32 {
        self.places + self.capacity.stopping
    }

    pub(super) fn free(&self, proposed: u32) -> u32 {
        self.capacity.free(self.places + proposed)
    }

    /// Whether the partition has only one place, and has given it to a run that has not begun a step yet.
    pub(super) fn is_about_to_use_only_place(&self, proposed: u32) -> bool {
        let mut runs = self.runs.values();
        self.capacity.share.places == 1
            && self.free(proposed) == 0
            && runs.all(|run| run.attempts == 0)
    }

    pub(super) fn has_enough_runs(&self, proposed: u32) -> bool {
        let places = self.capacity.share.places.max(1);
        self.drives + proposed >= places.saturating_mul(RUNS_PER_PLACE)
            && self.attempts_since_last_run / ROUNDS_BEFORE_FURTHER_RUN < self.drives + proposed
    }

    pub(super) fn add_lease(&mut self, work: &Work) {
        self.attempts_since_last_run = match work {
            Work::Run(_) => 0,
            Work::Step(..) | Work::Undo(..) => self.attempts_since_last_run.saturating_add(1),
        };
        self.change(work, |run| *run.leases_like(work) += 1);
    }

    pub(super) fn remove_lease(&mut self, work: &Work) {
        self.change(work, |run| *run.leases_like(work) -= 1);
    }

    pub(super) fn add_waiting_step(&mut self, work: &Work) {
        self.change(work, |run| run.waiting += 1);
    }

    pub(super) fn remove_waiting_step(&mut self, work: &Work) {
        self.change(work, |run| run.waiting = run.waiting.saturating_sub(1));
    }

    fn change(&mut self, work: &Work, change: impl FnOnce(&mut RunLoad)) {
        let run = self.runs.entry(work.run().clone()).or_default();
        self.places -= run.places();
        self.drives -= run.drives;
        change(run);
        self.places += run.places();
        self.drives += run.drives;
        if *run == RunLoad::default() {
            self.runs.remove(work.run());
        }
    }
}
