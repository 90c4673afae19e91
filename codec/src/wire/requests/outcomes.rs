//! Reads how the attempts of workers have ended, whatever is wrong with their outcomes.

use holdfast_proto::{
    names,
    v1::{self, attempt_outcome::Kind},
};
use holdfast_scheduler::{
    bounds::TRACEBACK_BYTES_MAX,
    entry::{AttemptOutcome, Report, StepResult},
    ids::{Fence, LimitName, OperationNo},
    time::Millis,
    values::step::{truncated, truncated_to},
};

use super::{Checked, optional_span, required, run_id, sizes::large_payload};

pub fn report(report: v1::Report) -> Checked<Report> {
    let result = step_result(v1::StepResult {
        entry: report.entry,
        fence: report.fence,
        outcome: report.outcome,
    })?;
    Ok(Report {
        run: run_id(&report.run)?,
        result,
    })
}

pub(super) fn step_result(result: v1::StepResult) -> Checked<StepResult> {
    let reported = required("outcome", result.outcome)?;
    Ok(StepResult {
        operation: OperationNo(result.entry),
        fence: Fence::from_wire(result.fence),
        traceback: truncated_to(&reported.traceback, TRACEBACK_BYTES_MAX),
        has_read_key: reported.read_key,
        outcome: outcome(reported)?,
    })
}

/// The attempt has ended, whatever is wrong with its outcome. If that were refused, the step would be executed again
/// and again.
///
/// The core cuts error texts before it stores them. They are cut here as well, because workers in other languages and
/// of the first release report whole pages, which would not fit into a command.
fn outcome(outcome: v1::AttemptOutcome) -> Checked<AttemptOutcome> {
    Ok(match required("outcome", outcome.kind)? {
        Kind::Done(output) => match large_payload("the output", output) {
            Ok(output) => AttemptOutcome::Done(output),
            // The step took effect, so it is neither repeated nor undone before a person has decided.
            Err(refused) => AttemptOutcome::Unsure(format!(
                "the step is done, but its output cannot be recorded: {refused}"
            )),
        },
        Kind::Retryable(failure) => AttemptOutcome::Retryable {
            message: truncated(&failure.message),
            after: optional_span(failure.after_ms),
            not_yet: failure.not_yet,
        },
        Kind::Terminal(failure) => AttemptOutcome::Terminal {
            code: truncated(&failure.code),
            message: truncated(&failure.message),
        },
        Kind::Throttled(throttled) => match names::parse("the name of a limit", &throttled.limit) {
            Ok(limit) => AttemptOutcome::Throttled {
                limit: LimitName::from_stored(&limit),
                after: Millis(throttled.after_ms),
                message: truncated(&throttled.message),
            },
            Err(bad) => AttemptOutcome::Retryable {
                message: truncated(&format!("{} (it names no limit: {bad})", throttled.message)),
                after: optional_span(throttled.after_ms),
                not_yet: false,
            },
        },
        Kind::Panicked(failure) => AttemptOutcome::Panicked(truncated(&failure.message)),
        Kind::Stopped(_) => AttemptOutcome::Stopped,
        Kind::Absent(_) => AttemptOutcome::Absent,
        Kind::Unsure(failure) => AttemptOutcome::Unsure(truncated(&failure.message)),
    })
}
