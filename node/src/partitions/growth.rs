//! `Growth`: finds the workflows whose open runs keep multiplying, because their detached runs start further ones.
//!
//! A chain of runs, in which each starts the next, keeps its number. So does a batch that another workflow has started.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_scheduler::ids::Name;
use parking_lot::Mutex;

/// A smaller number of open runs harms no cluster.
const OPEN_RUNS_MIN: u64 = 1_000;
/// A workflow is reported once it has grown in this many periods in a row.
const PERIODS_MIN: u32 = 2;

#[derive(Default)]
pub struct Growth(Mutex<State>);

#[derive(Default)]
struct State {
    /// The detached runs of this period, by the workflows of their parents and by their own.
    detached: BTreeMap<Name, BTreeMap<Name, u64>>,
    watched: BTreeMap<Name, Watched>,
}

#[derive(Clone, Copy)]
struct Watched {
    open_runs: u64,
    growing_periods: u32,
}

impl Growth {
    pub fn note_detached(&self, parent: &Name, child: &Name) {
        let mut state = self.0.lock();
        let children = state.detached.entry(parent.clone()).or_default();
        *children.entry(child.clone()).or_default() += 1;
    }

    /// Ends a period. Returns the workflows that have started themselves in it, also through others, with their new runs.
    pub fn take_recursive(&self) -> BTreeMap<Name, u64> {
        let detached = std::mem::take(&mut self.0.lock().detached);
        let mut recursive = BTreeMap::new();
        for (parent, children) in &detached {
            for (child, count) in children {
                if leads_to(&detached, child, parent) {
                    *recursive.entry(child.clone()).or_default() += count;
                }
            }
        }
        recursive
    }

    /// Judges the result of `take_recursive`. If each run starts two, the open runs grow by half of the new ones.
    pub fn judge(&self, recursive: BTreeMap<Name, u64>, open_runs: &BTreeMap<Name, u64>) {
        let mut state = self.0.lock();
        let watched = recursive.into_iter().map(|(workflow, started)| {
            let open_runs = open_runs.get(&workflow).copied().unwrap_or_default();
            let before = state.watched.get(&workflow);
            let has_grown = |before: &&Watched| open_runs > before.open_runs + started / 4;
            let growing_periods = before
                .filter(has_grown)
                .map_or(0, |before| before.growing_periods + 1);
            (
                workflow,
                Watched {
                    open_runs,
                    growing_periods,
                },
            )
        });
        state.watched = watched.collect();
    }

    pub fn multiplying(&self) -> Vec<Name> {
        let state = self.0.lock();
        let multiplying = state.watched.iter().filter(|(_, watched)| {
            watched.growing_periods >= PERIODS_MIN && watched.open_runs >= OPEN_RUNS_MIN
        });
        multiplying.map(|(workflow, _)| workflow.clone()).collect()
    }
}

fn leads_to(detached: &BTreeMap<Name, BTreeMap<Name, u64>>, from: &Name, to: &Name) -> bool {
    let (mut reached, mut next) = (BTreeSet::new(), vec![from]);
    while let Some(workflow) = next.pop() {
        if reached.insert(workflow) {
            next.extend(detached.get(workflow).into_iter().flat_map(BTreeMap::keys));
        }
    }
    reached.contains(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays three periods, in each of which every pair starts 1,000 runs, and every workflow gets this many more open ones.
    fn multiplying(starts: &[(&str, &str)], growth_per_period: u64) -> Vec<String> {
        let (growth, name) = (Growth::default(), Name::from_stored);
        for period in 1..=3 {
            for (parent, child) in starts.iter().cycle().take(1_000 * starts.len()) {
                growth.note_detached(&name(parent), &name(child));
            }
            let open = starts
                .iter()
                .map(|(_, child)| (name(child), 1_000 + period * growth_per_period));
            growth.judge(growth.take_recursive(), &open.collect());
        }
        growth.multiplying().iter().map(Name::to_string).collect()
    }

    #[test]
    fn a_workflow_that_starts_itself_twice_is_named_but_neither_a_chain_nor_a_batch() {
        assert_eq!(multiplying(&[("bomb", "bomb")], 500), ["bomb"]);
        assert_eq!(multiplying(&[("a", "b"), ("b", "a")], 500), ["a", "b"]);
        assert!(multiplying(&[("poll", "poll")], 0).is_empty());
        assert!(multiplying(&[("import", "file"), ("file", "row")], 1_000).is_empty());
    }
}
