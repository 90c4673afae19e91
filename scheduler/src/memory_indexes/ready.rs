//! `ReadyIndex`: all work that waits for a worker, and how much of each class there is.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    effect::Needs,
    entry::Work,
    packed_work::ReadyMap,
    values::ready_work::{ReadyWork, WorkClass},
};

/// The amount of work of each class.
pub type ClassCounts = BTreeMap<Arc<WorkClass>, u32>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReadyIndex {
    work: ReadyMap,
    classes: BTreeMap<Needs, ClassCounts>,
}

impl ReadyIndex {
    pub fn work(&self) -> &ReadyMap {
        &self.work
    }

    pub fn classes(&self) -> &BTreeMap<Needs, ClassCounts> {
        &self.classes
    }

    /// Returns the work as it is stored, with the one copy of its class.
    pub(super) fn insert(&mut self, work: &Work, mut ready: ReadyWork) -> ReadyWork {
        let counts = self.classes.entry(ready.class.needs.clone()).or_default();
        let count = counts.entry(ready.class);
        ready.class = Arc::clone(count.key());
        *count.or_default() += 1;
        if let Some(replaced) = self.work.insert(work, ready.clone()) {
            self.count_out(&replaced.class);
        }
        ready
    }

    pub(super) fn remove(&mut self, work: &Work) {
        if let Some(removed) = self.work.remove(work) {
            self.count_out(&removed.class);
        }
    }

    fn count_out(&mut self, class: &WorkClass) {
        let Some(counts) = self.classes.get_mut(&class.needs) else {
            return;
        };
        match counts.get_mut(class) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => drop(counts.remove(class)),
        }
        if counts.is_empty() {
            self.classes.remove(&class.needs);
        }
    }
}
