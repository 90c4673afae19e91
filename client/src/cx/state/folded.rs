//! Reads the state of the last fold, and reports stored fields that the code does not read.

use std::collections::BTreeSet;

use holdfast_proto::v1;
use serde::de::DeserializeOwned;

use super::WorkflowState;
use crate::{
    journal::{Divergence, OperationKey},
    notice, unread_fields,
};

/// The number of unread fields that a report names.
const NAMED_MAX: usize = 8;
const ADVICE: &str =
    "read it under its old name, or drop it with `holdfast deploy move --accept fields`";

impl WorkflowState {
    /// The state of the last fold.
    ///
    /// # Panics
    /// It has another type.
    pub(crate) fn folded<S: DeserializeOwned>(&self) -> Option<S> {
        let (state, unread) = self.read_folded(unread_fields::read)?;
        self.note_unread_fields(unread);
        Some(state)
    }

    /// Like `folded`, for a caller that notes the unread fields itself.
    pub(crate) fn read_folded<S>(
        &self,
        read: impl FnOnce(&[u8]) -> serde_json::Result<S>,
    ) -> Option<S> {
        let state = self.inner.borrow().journal.state.clone()?;
        Some(self.convert(|| read(&state)).unwrap_or_else(|cause| {
            let what = format_args!("the state of the last fold is of another type");
            panic!("{what}: {}", self.hide_cause(what, cause.to_string()))
        }))
    }

    /// A function may read its state with several types. A field counts as read if one of them has it.
    pub(crate) fn note_unread_fields(&self, fields: BTreeSet<String>) {
        match &mut self.inner.borrow_mut().unread_fields {
            Some(unread) => unread.retain(|field| fields.contains(field)),
            first @ None => *first = Some(fields),
        }
    }

    /// Turns unread fields into a divergence if the node guards the state, and otherwise into a warning.
    pub(crate) fn report_unread_fields(&self) {
        let mut inner = self.inner.borrow_mut();
        let unread = inner.unread_fields.as_mut().map(std::mem::take);
        let Some(unread) = unread.filter(|unread| !unread.is_empty()) else {
            return;
        };
        let names: Vec<String> = unread.into_iter().take(NAMED_MAX).collect();
        // The keys of a map are data.
        let names = self.payloads.hide_cause(names.join(", "), |names| {
            let run = &self.run;
            notice::warning(&format!(
                "run {run} does not read these fields of its folded state: {names}"
            ));
        });
        if inner.past_rules.guards_state {
            // Any other difference probably follows from this one.
            inner.divergence = Some(Divergence {
                key: OperationKey {
                    scope: inner.journal.scope(),
                    name: "cx.folded".to_owned(),
                    occurrence: 0,
                },
                expected: format!("a folded state with {names}"),
                got: "one without that".to_owned(),
                cause: Some(ADVICE.to_owned()),
            });
        } else {
            inner.warnings.push(v1::Warning {
                left_out: format!("folded field {names}"),
                reason: "the code does not read it, so the next fold drops it".to_owned(),
            });
        }
    }
}
