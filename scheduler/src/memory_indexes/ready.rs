//! `ReadyIndex`: all work that waits for a worker, and how much of each class there is.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    effect::Needs,
    entry::Work,
    values::ready_work::{ReadyWork, WorkClass},
};

/// The amount of work of each class.
pub type ClassCounts = BTreeMap<Arc<WorkClass>, u32>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReadyIndex {
    work: BTreeMap<Work, ReadyWork>,
    classes: BTreeMap<Needs, ClassCounts>,
}

impl ReadyIndex {
    pub fn work(&self) -> &BTreeMap<Work, ReadyWork> {
        &self.work
    }

    pub fn classes(&self) -> &BTreeMap<Needs, ClassCounts> {
        &self.classes
    }

    /// Returns the work as it is stored, with the one copy of its class.
    pub(super) fn insert(&mut self, work: Work, mut ready: ReadyWork) -> ReadyWork {
        self.remove(&work);
        let counts = self.classes.entry(ready.class.needs.clone()).or_default();
        let count = counts.entry(ready.class);
        ready.class = Arc::clone(count.key());
        *count.or_default() += 1;
        self.work.insert(work, ready.clone());
        ready
    }

    pub(super) fn remove(&mut self, work: &Work) {
        let Some(ReadyWork { class, .. }) = self.work.remove(work) else {
            return;
        };
        let Some(counts) = self.classes.get_mut(&class.needs) else {
            return;
        };
        match counts.get_mut(&class) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => drop(counts.remove(&class)),
        }
        if counts.is_empty() {
            self.classes.remove(&class.needs);
        }
    }
}
