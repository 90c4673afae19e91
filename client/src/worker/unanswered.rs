//! Leaves an at-most-once step to a person if its attempt has got no answer, and no retry policy says what follows.
//!
//! After a timeout or a broken connection, the called service may have done its work. Other errors are retried.

use std::sync::atomic::Ordering;

use holdfast_proto::v1::{self, attempt_outcome::Kind};

use super::assignment::Assignment;
use crate::{error::StepError, step_cx::StepCx};

/// How the standard library, Tokio and common clients describe a timeout or a broken connection. An error of a step in Rust
/// keeps only the text of its causes: `?` accepts errors that cannot be downcast, and `ResultExt` those that can only be
/// displayed.
const PHRASES: [&str; 14] = [
    "timed out",
    "timeout expired",
    "timeout: ",
    "deadline has elapsed",
    "deadline exceeded",
    "resource temporarily unavailable", // the read timeout of a blocking socket
    "connection reset",
    "connection aborted",
    "connection closed",
    "closed connection",
    "broken pipe",
    "unexpected end of file",
    "unexpected eof",
    "end of file before message length reached",
];

/// Replaces an error that means that there was no answer. A step that names a delay has asked for its retry.
pub(super) fn judge_error(assignment: &Assignment, cx: &StepCx, error: StepError) -> StepError {
    if !assignment.body.pauses_if_unanswered {
        return error;
    }
    let is_in_guest = cx.0.is_in_guest.load(Ordering::Relaxed);
    let message = match &error {
        StepError::Unanswered(message) => message,
        StepError::Retryable {
            message,
            after: None,
        } if !is_in_guest && names_missing_answer(message) => message,
        _ => return error,
    };
    StepError::Unsure(reason(assignment, message))
}

/// Replaces the failure of an attempt that has exceeded its timeout. Any error may be a consequence of the stop.
pub(super) fn judge_after_timeout(assignment: &Assignment, outcome: Kind) -> Kind {
    let message = match &outcome {
        _ if !assignment.body.pauses_if_unanswered => return outcome,
        Kind::Retryable(error) if error.after_ms == 0 => &error.message,
        Kind::Panicked(panic) => &panic.message,
        _ => return outcome,
    };
    Kind::Unsure(v1::Failure {
        code: "OUTCOME_UNKNOWN".to_owned(),
        message: reason(assignment, message),
    })
}

fn names_missing_answer(message: &str) -> bool {
    // The status 504 is an answer.
    let message = message.to_lowercase().replace("gateway timeout", "");
    PHRASES.iter().any(|phrase| message.contains(phrase))
}

/// Has the words of the pause after the loss of a worker, which the manual explains.
fn reason(assignment: &Assignment, error: &str) -> String {
    let attempt = assignment.grant.attempt;
    format!("attempt {attempt} may have happened and must not be repeated: {error}")
}
