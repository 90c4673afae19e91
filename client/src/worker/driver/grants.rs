//! Decides which granted steps can start.

use std::time::Duration;

use holdfast_proto::v1::{self, attempt_outcome};

use super::{Driver, LeftSteps, handed_back, result_of};
use crate::{cx::StepBody, time::millis};

/// The delay before a step that this worker has not registered is tried again. Another worker may drive the run by
/// then.
const NOT_REGISTERED_DELAY: Duration = Duration::from_secs(5);

/// What happens to a granted step.
enum GrantDecision {
    Start(StepBody),
    /// The step does not start. The node gets this result.
    Report(v1::StepResult),
    /// The decision is made later.
    Wait,
    /// Another worker executes the step, because this one shuts down.
    Leave,
    /// The grant was handled before.
    Ignore,
}

impl Driver {
    /// Selects the granted steps that can start. They are marked as started.
    pub(super) fn start_steps(&mut self, grants: Vec<v1::Grant>) -> Vec<(v1::Grant, StepBody)> {
        self.waiting_grants.extend(grants);
        let mut start = Vec::new();
        for grant in std::mem::take(&mut self.waiting_grants) {
            match self.decide_grant(&grant) {
                GrantDecision::Start(body) => {
                    self.started.insert(grant.fence);
                    self.running.insert(grant.fence);
                    start.push((grant, body));
                }
                GrantDecision::Report(result) => {
                    self.started.insert(grant.fence);
                    self.outbox.add_result(result);
                }
                GrantDecision::Wait => self.waiting_grants.push(grant),
                GrantDecision::Leave => self.has_left_steps = true,
                GrantDecision::Ignore => {}
            }
        }
        start
    }

    fn decide_grant(&self, grant: &v1::Grant) -> GrantDecision {
        let entry = grant.entry;
        if self.started.contains(&grant.fence) {
            return GrantDecision::Ignore;
        }
        if self.is_over() {
            return GrantDecision::Wait; // the next Advance returns the grant
        }
        if self.waits_for_guest() {
            return GrantDecision::Wait; // the function may be about to withdraw the step
        }
        if self.state.is_withdrawn(entry) {
            // Before the node knows that the step is withdrawn, it would grant the step again.
            return if self.has_sent_intents() {
                GrantDecision::Report(handed_back(grant))
            } else {
                GrantDecision::Wait
            };
        }
        let is_left = match self.left_steps {
            LeftSteps::None => false,
            LeftSteps::Items => self.state.is_item(entry),
            LeftSteps::Parallel => {
                self.state.is_item(entry) || self.has_left_steps || !self.running.is_empty()
            }
            LeftSteps::All => true,
        };
        if is_left {
            return GrantDecision::Leave;
        }
        match self.state.step_body(entry) {
            Some(body) => GrantDecision::Start(body),
            None if self.is_folding() || self.state.awaits_step(entry) => {
                GrantDecision::Report(not_registered(grant))
            }
            None => GrantDecision::Wait, // the function has not requested the step yet
        }
    }

    /// Leaves the run to another worker if a step that it needs has stopped during a shutdown. Here the step
    /// would only stop again.
    pub(crate) fn leave_if_handed_over(&mut self, result: &v1::StepResult) {
        let outcome = result.outcome.as_ref();
        let kind = outcome.and_then(|outcome| outcome.kind.as_ref());
        if self.left_steps != LeftSteps::None
            && matches!(kind, Some(attempt_outcome::Kind::Stopped(_)))
            && !self.state.is_withdrawn(result.entry)
        {
            self.leave(LeftSteps::All);
        }
    }

    fn has_sent_intents(&self) -> bool {
        self.unsent_intents.is_empty() && self.state.inner.borrow().new_intents.is_empty()
    }

    /// Whether this is the result of an item, whose map has not ended.
    pub(super) fn is_item(&self, result: &v1::StepResult) -> bool {
        self.state.is_item(result.entry)
    }
}

/// The result of a step that was requested by another worker, and that this one has not registered.
fn not_registered(grant: &v1::Grant) -> v1::StepResult {
    let message =
        "the worker that runs the workflow has not registered this step; register it there too"
            .to_owned();
    let after_ms = millis(NOT_REGISTERED_DELAY);
    let retryable = attempt_outcome::Kind::Retryable(v1::Retryable {
        message,
        after_ms,
        not_yet: false,
    });
    result_of(grant, retryable)
}
