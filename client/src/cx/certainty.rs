//! Reports options with which a step may run more often than its author expects.

use holdfast_proto::v1::{self, Certainty};

use super::WorkflowState;
use crate::notice;

/// Chooses what follows the death of a worker. A step has only one such rule.
pub(super) fn set(state: &WorkflowState, step: &mut v1::StepIntent, certainty: Certainty) {
    if ![Certainty::Unspecified, certainty].contains(&step.certainty()) {
        state.refuse_option(format_args!(
            "step {} is at most once and also has the option reconcile, but only one of them can apply; remove the other",
            step.step
        ));
    }
    step.set_certainty(certainty);
}

/// Whether the step is at most once, and has no retry policy of its own.
pub(super) fn has_default_retries(step: &v1::StepIntent) -> bool {
    step.certainty() == Certainty::AtMostOnce && !step.retry.is_some_and(decides_on_retries)
}

pub(super) fn warn_of_default_retries(step: &v1::StepIntent) {
    if has_default_retries(step) {
        notice::warning_once(&format!(
            "step {} is at most once, but the default retry policy repeats it after an error such as the status 504, even if it has had its effect; give it a retry policy with one attempt, or with more if that is safe",
            step.step
        ));
    }
}

/// Whether the policy says how often or when the step is repeated.
fn decides_on_retries(policy: v1::RetryPolicy) -> bool {
    let undecided = v1::RetryPolicy {
        give_up: policy.give_up,
        without_jitter: policy.without_jitter,
        ..Default::default()
    };
    policy != undecided
}
