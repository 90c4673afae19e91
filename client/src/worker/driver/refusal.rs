//! Handles an Advance that the node has refused as a whole.

use holdfast_proto::v1::{self, intent};

use super::{Actions, Driver, DriverState, Failure};
use crate::journal;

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
        tracing::error!(run, reason, "the node refused what the run requests");
        self.refusals += 1;
        if self.refusals >= REFUSALS_MAX {
            return Actions::change_to(DriverState::Returned);
        }
        self.last_advance = self.last_advance.saturating_sub(1); // the node does not count a refused Advance
        // The results still count. Otherwise a step that has taken effect would be repeated.
        self.outbox.restore_results(sent.results);
        self.fail(Failure::Panicked(reason));
        Actions {
            advance: self.next_advance(),
            ..Actions::default()
        }
    }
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
