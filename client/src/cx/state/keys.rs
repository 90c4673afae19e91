//! Gives each operation its key: the name, and the number of earlier operations with this name.

use std::collections::BTreeMap;

use super::WorkflowState;
use crate::journal::OperationKey;

#[derive(Default)]
pub(super) struct Keys {
    /// The number of the last operation with each name. The first one is 0.
    occurrences: BTreeMap<String, u32>,
    /// The name and the number of the operation that the function has started last.
    last_name: String,
    last_occurrence: u32,
}

impl Keys {
    pub(super) fn next_occurrence(&self, name: &str) -> u32 {
        self.occurrences.get(name).map_or(0, |last| last + 1)
    }

    fn take_occurrence(&mut self, name: &str) -> u32 {
        if let Some(last) = self.occurrences.get_mut(name) {
            *last += 1;
            return *last;
        }
        self.occurrences.insert(name.to_owned(), 0);
        0
    }

    pub(super) fn note_start(&mut self, key: &OperationKey) {
        self.last_name.clone_from(&key.name);
        self.last_occurrence = key.occurrence;
    }
}

impl WorkflowState {
    /// Creates the key of the next operation with this name. Call it when the operation is built, not when it is
    /// polled.
    pub(crate) fn next_key(&self, name: &str) -> OperationKey {
        let mut inner = self.inner.borrow_mut();
        OperationKey {
            scope: inner.journal.scope(),
            name: name.to_owned(),
            occurrence: inner.keys.take_occurrence(name),
        }
    }

    /// Whether the journal has an operation with this key.
    pub(in crate::cx) fn is_recorded(&self, key: &OperationKey) -> bool {
        self.inner.borrow().journal.intents.contains_key(key)
    }

    /// Names the operation that the function has started last.
    pub(crate) fn last_operation(&self) -> String {
        let keys = &self.inner.borrow().keys;
        if keys.last_name.is_empty() {
            return "its start".to_owned();
        }
        format!("{}#{}", keys.last_name, keys.last_occurrence)
    }
}
