//! Handles an Advance that the node has refused as a whole.

use holdfast_proto::v1::{self, attempt_outcome, intent};

use super::{Actions, Driver, DriverState, Failure, output_of};
use crate::{digest::VALUE_BYTES_MAX, journal};

/// After this number of refusals in a row, the run is returned to the node.
const REFUSALS_MAX: u32 = 3;

impl Driver {
    /// If the Advance had views or attributes, those are left out. Otherwise the function fails, because the node does
    /// not accept what it requests.
    pub(super) fn handle_refusal(
        &mut self,
        mut sent: v1::Advance,
        answer: &v1::Advanced,
    ) -> Actions {
        if self.is_recovering {
            self.outbox.restore_results(sent.results);
            // The replayed function requests the same, and the refusal is handled then.
            return Actions::change_to(DriverState::NeedsJournal);
        }
        let reason = format!("[{}] {}", answer.code, answer.detail);
        let run = &self.state.run;
        if leave_labels_out(&mut sent, &reason) {
            tracing::warn!(run, reason, "views and attributes were left out");
            sent.warnings = self.warnings_of(&sent.intents);
            return self.resend(sent);
        }
        if self.leave_large_items_out(&mut sent, &reason) {
            return self.resend(sent);
        }
        tracing::error!(run, reason, "the node refused what the run requests");
        self.refusals += 1;
        if self.refusals >= REFUSALS_MAX {
            return Actions::change_to(DriverState::Returned);
        }
        self.last_advance = self.last_advance.saturating_sub(1); // the node does not count a refused Advance
        let results = sent.results.into_iter();
        let results = results.map(|result| without_cause(result, &reason));
        self.outbox.restore_results(results.collect());
        self.fail(Failure::Panicked(reason));
        Actions {
            advance: self.next_advance(),
            ..Actions::default()
        }
    }

    /// Leaves items with large outputs to a person, because nodes of older releases refuse these outputs. Returns whether
    /// there were any.
    fn leave_large_items_out(&self, advance: &mut v1::Advance, reason: &str) -> bool {
        let mut has_large = false;
        for result in &mut advance.results {
            let is_large = output_of(result).is_some_and(|output| output.len() > VALUE_BYTES_MAX);
            if is_large
                && self.is_item(result)
                && let Some(outcome) = &mut result.outcome
            {
                outcome.kind = Some(attempt_outcome::Kind::Unsure(v1::Failure {
                    code: "OUTPUT_TOO_LARGE".to_owned(),
                    message: format!(
                        "the step is done, but its output cannot be recorded: {reason}"
                    ),
                }));
                has_large = true;
            }
        }
        has_large
    }
}

/// A result as it is sent again after a refusal. It still counts: otherwise a step that has taken effect would be
/// repeated. Only a result that names an invalid limit may be the cause, and nodes of the first release refuse it.
fn without_cause(mut result: v1::StepResult, reason: &str) -> v1::StepResult {
    use attempt_outcome::Kind;
    if let Some(outcome) = &mut result.outcome
        && matches!(outcome.kind, Some(Kind::Throttled(_)))
    {
        outcome.kind = Some(Kind::Retryable(v1::Retryable {
            message: reason.to_owned(),
            after_ms: 0,
            not_yet: false,
        }));
    }
    result
}

/// Replaces views and attributes, which may be the cause of a refusal, by its reason. Returns whether there were any.
fn leave_labels_out(advance: &mut v1::Advance, reason: &str) -> bool {
    use intent::Kind;
    let mut has_labels = false;
    for intent in &mut advance.intents {
        if let Some(Kind::Publish(_) | Kind::SetAttribute(_)) = intent.kind {
            intent.kind = Some(journal::placeholder_of_label(reason));
            has_labels = true;
        }
    }
    has_labels
}
