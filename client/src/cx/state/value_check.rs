//! What a replay without a lease learns about the values that the code can read.

use std::collections::HashMap;

use serde::de::DeserializeOwned;

use super::{WorkflowState, folded::NAMED_MAX};
use crate::{Fail, unread_fields};

#[derive(Default)]
pub(crate) struct ValueCheck {
    /// Whether the function is called only to read its input.
    pub(crate) is_about_input: bool,
    pub(crate) problem: Option<Fail>,
    /// The shapes of the signals that the function has waited for.
    pub(crate) signals: HashMap<String, String>,
}

impl WorkflowState {
    pub(crate) fn checks_value(&self) -> bool {
        self.value_check
            .borrow()
            .as_ref()
            .is_some_and(|check| check.is_about_input)
    }

    /// Notes why the function does not get its input as it was sent, and returns that.
    pub(crate) fn note_input_problem(&self, problem: Fail) -> Fail {
        if let Some(check) = self.value_check.borrow_mut().as_mut() {
            check.problem = Some(problem.clone());
        }
        problem
    }

    pub(crate) fn find_unread_input<I: DeserializeOwned>(&self, input: &[u8]) {
        if self.checks_value()
            && let Ok((_, unread)) = unread_fields::read::<I>(input)
        {
            self.note_unread_input(unread);
        }
    }

    pub(crate) fn note_unread_input(&self, fields: impl IntoIterator<Item = String>) {
        let names: Vec<String> = fields.into_iter().take(NAMED_MAX).collect();
        if !names.is_empty() {
            // The keys of a map are data.
            let what = format_args!("the code does not read {} of its fields", names.len());
            let message = format!("{what}: {}", self.hide_cause(what, names.join(", ")));
            self.note_input_problem(Fail::new("UNREAD_FIELDS", message));
        }
    }

    pub(crate) fn note_signal_shape(&self, signal: &str, shape: impl FnOnce() -> String) {
        if let Some(check) = self.value_check.borrow_mut().as_mut() {
            check.signals.entry(signal.to_owned()).or_insert_with(shape);
        }
    }
}
