//! Gives each operation its key: the name, and the number of earlier operations with this name.

use std::collections::BTreeMap;

use holdfast_proto::v1;

use super::WorkflowState;
use crate::{
    journal::{Digests, OperationKey},
    notice,
};

#[derive(Default)]
pub(super) struct Keys {
    /// The number of the last operation with each name. The first one is 0.
    occurrences: BTreeMap<String, u32>,
    /// The name and the number of the operation that the function has started last.
    last_name: String,
    last_occurrence: u32,
    /// The last call of each step with each key name.
    named_calls: BTreeMap<(String, String), NamedCall>,
}

#[derive(Clone, Copy)]
struct NamedCall {
    digest: u64,
    /// How often the function had called `undo_to` before. An undo gives a name a new key.
    undos: u32,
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

    /// Warns if a step has had this key name with another input. The receiver of a request notices that itself.
    pub(in crate::cx) fn note_key_name(&self, step: &v1::StepIntent, digests: Digests) {
        if step.key_name.is_empty() || step.request.is_some() {
            return;
        }
        let keys = &mut self.inner.borrow_mut().keys;
        let call = NamedCall {
            digest: digests.0[0],
            undos: keys.next_occurrence("cx.undo_to"),
        };
        let names = (step.step.clone(), step.key_name.clone());
        let earlier = keys.named_calls.insert(names, call);
        if earlier
            .is_some_and(|earlier| earlier.undos == call.undos && earlier.digest != call.digest)
        {
            notice::warning_once(&format!(
                "step {} has one key name for different inputs, so a service may take the later call for a repeat and ignore it; give each effect a name of its own",
                step.step
            ));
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
