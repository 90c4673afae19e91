//! Keeps the state for the next fold, reads that of the last one, and reports stored fields that the code does not read.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_proto::v1;
use serde::{Serialize, de::DeserializeOwned};

use super::WorkflowState;
use crate::{
    digest,
    journal::{Divergence, OperationKey},
    notice, unread_fields,
};

/// The number of unread fields that a report names.
pub(super) const NAMED_MAX: usize = 8;
const ADVICE: &str =
    "read it under its old name, or drop it with `holdfast deploy move --accept fields`";

#[derive(Default)]
pub(super) struct Fold {
    /// The state with which the function begins again.
    next_state: Option<Bytes>,
    /// Whether the run takes the current version with that fold.
    upgrades: bool,
    /// Whether the function has asked for the state of the last fold. A guest checks this itself.
    is_read: bool,
    /// The fields of the folded state that no call has read, once the function has asked for the state.
    unread_fields: Option<BTreeSet<String>>,
}

impl WorkflowState {
    /// Lets the function begin again with this state, once it waits.
    ///
    /// # Panics
    /// The state cannot be recorded.
    pub(crate) fn fold<S: Serialize>(&self, state: &S) {
        self.verify_no_handler("fold");
        let what = format_args!("the state of a fold");
        let encoded = self
            .convert(|| digest::encode_argument(state))
            .unwrap_or_else(|cause| panic!("{}", self.explain_unrecordable(what, &cause)));
        let max = digest::LARGE_VALUE_BYTES_MAX;
        if let Err(why) = self.check_recordable(what, &encoded, max) {
            panic!("{why}");
        }
        let inner = &mut *self.inner.borrow_mut();
        if !inner.fold.is_read && inner.guest.is_none() && encoded.json != "null" {
            let run = &self.run;
            notice::warning(&format!(
                "run {run} folds, but has not called cx.folded, so it begins again without its state; read the state with cx.folded first"
            ));
        }
        inner.fold.next_state = Some(encoded.json);
    }

    pub(crate) fn take_fold(&self) -> Option<Bytes> {
        self.inner.borrow_mut().fold.next_state.take()
    }

    pub(in crate::cx) fn upgrade_at_fold(&self) {
        self.inner.borrow_mut().fold.upgrades = true;
    }

    pub(crate) fn upgrades_at_fold(&self) -> bool {
        self.inner.borrow().fold.upgrades
    }

    /// The state of the last fold.
    ///
    /// # Panics
    /// It has another type.
    pub(crate) fn folded<S: DeserializeOwned>(&self) -> Option<S> {
        self.inner.borrow_mut().fold.is_read = true;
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
        match &mut self.inner.borrow_mut().fold.unread_fields {
            Some(unread) => unread.retain(|field| fields.contains(field)),
            first @ None => *first = Some(fields),
        }
    }

    /// Turns unread fields into a divergence if the node guards the state, and otherwise into a warning.
    pub(crate) fn report_unread_fields(&self) {
        let inner = &mut *self.inner.borrow_mut();
        let unread = inner.fold.unread_fields.as_mut().map(std::mem::take);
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
        if inner.settings.past_rules.guards_state {
            inner.findings.replace_divergence(Divergence {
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
            inner.findings.warn(v1::Warning {
                left_out: format!("folded field {names}"),
                reason: "the code does not read it, so the next fold drops it".to_owned(),
            });
        }
    }
}
