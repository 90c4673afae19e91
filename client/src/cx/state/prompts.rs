//! Tells a reworded prompt from calls of a model that have changed their order.
//!
//! Such steps have no input, so that a reworded prompt replays. Instead, each output has the fingerprint of the prompt
//! that it answers. If one call gets the answer to a prompt that another call asks in vain, the calls are mixed up.

use std::collections::{HashMap, HashSet};

use holdfast_proto::v1::outcome::Kind;
use serde::Deserialize;

use super::{Inner, WorkflowState};
use crate::journal::{self, Divergence, OperationKey};

const OTHER_ORDER: &str = "the function calls the agent in another order than before; if its code was changed, register it as a new version; if it loops over a set, sort that first";

/// The name of a step, and the fingerprint of a prompt.
type Prompt = (String, String);

#[derive(Default)]
pub(super) struct Prompts {
    /// Prompts whose calls have not found an answer to them in the journal.
    unanswered: HashSet<Prompt>,
    /// Prompts whose recorded answers have gone to calls with other prompts, with these calls.
    replaced: HashMap<Prompt, OperationKey>,
}

#[derive(Deserialize)]
struct Answer {
    fingerprint: String,
}

impl WorkflowState {
    /// Compares the prompt of a step with the one that its recorded output answers.
    pub(crate) fn compare_prompt(&self, key: &OperationKey, fingerprint: String) {
        let inner = &mut *self.inner.borrow_mut();
        let answered = match inner.recorded_output(key) {
            None => None,
            Some(output) => match serde_json::from_slice::<Answer>(output) {
                Ok(answer) if answer.fingerprint != fingerprint => Some(answer.fingerprint),
                // Outputs of earlier releases, and those that a person has stated, have no fingerprint.
                Ok(_) | Err(_) => return,
            },
        };
        let prompts = &mut inner.prompts;
        let asked = (key.name.clone(), fingerprint);
        let mut mixed_up = prompts.replaced.get(&asked).cloned();
        prompts.unanswered.insert(asked);
        if let Some(answered) = answered {
            let answered = (key.name.clone(), answered);
            if prompts.unanswered.contains(&answered) {
                mixed_up.get_or_insert_with(|| key.clone());
            }
            prompts.replaced.insert(answered, key.clone());
            inner.findings.has_changed_prompt = true;
        }
        if let Some(key) = mixed_up {
            let step = journal::describe_operation("step", &key.name, key.occurrence);
            inner.findings.diverge(Divergence {
                key,
                got: format!("{step} with the prompt of another call"),
                expected: step,
                cause: Some(OTHER_ORDER.to_owned()),
            });
        }
    }
}

impl Inner {
    /// The output that a step is going to get in this replay.
    fn recorded_output(&self, key: &OperationKey) -> Option<&[u8]> {
        let entry = self.journal.intents.get(key)?.entry;
        let mut upcoming = self.journal.events.iter().flat_map(|batch| &batch.outcomes);
        let outcome = match self.operations.outcome(entry) {
            Some(arrived) => &arrived.value,
            None => upcoming.find(|one| one.entry == entry)?.kind.as_ref()?,
        };
        match outcome {
            Kind::Done(output) => Some(output),
            _ => None,
        }
    }
}
