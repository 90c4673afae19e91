//! Builds the answers to Advances and reports of workers from the replies of the core.

use holdfast_proto::v1::{self, to_worker::Message as ToWorker};
use holdfast_scheduler::{
    entry::{AttemptOutcome, StepResult},
    explain,
    ids::{OperationNo, RunId},
    reply::{Rejected, Reply, Reported, StepGrant},
    rows::{ReadRows, TypedRows},
};

use super::{
    BadRequest, error_code, journal_row_to_wire, offers::split_rows,
    replies::advance_outcome_to_wire,
};

/// Tells a worker that one of its messages is refused.
pub fn refusal(error: &BadRequest) -> ToWorker {
    ToWorker::Refused(v1::Refused {
        code: error.code().id.to_owned(),
        message: error.to_string(),
    })
}

/// Builds the answer to an Advance that was applied. The caller adds the position, and the fields
/// that name the Advance.
///
/// `grant` converts the steps that the driver may begin.
pub fn answer_to_advance(
    group: u32,
    reply: Reply,
    grant: impl Fn(&StepGrant) -> v1::Grant,
) -> v1::Advanced {
    let outcome = |outcome: v1::AdvanceOutcome| v1::Advanced {
        outcome: outcome.into(),
        ..v1::Advanced::default()
    };
    match reply {
        Reply::Advanced(advanced) => {
            let deliveries = advanced.deliveries.iter();
            v1::Advanced {
                grants: advanced.grants.iter().map(grant).collect(),
                deliveries: deliveries
                    .map(|row| journal_row_to_wire(group, row, true))
                    .collect(),
                ..outcome(advance_outcome_to_wire(&advanced.outcome))
            }
        }
        Reply::Rejected(Rejected::StaleFence(_) | Rejected::NoSuchRun(_)) => {
            outcome(v1::AdvanceOutcome::StaleFence)
        }
        Reply::Rejected(rejected) => v1::Advanced {
            detail: rejected.to_string(),
            code: error_code(&rejected).id.to_owned(),
            ..outcome(v1::AdvanceOutcome::Refused)
        },
        // The run is quarantined, which ended the lease.
        _ => outcome(v1::AdvanceOutcome::StaleFence),
    }
}

/// Splits an answer into messages that are small enough. Deliveries that do not fit into the answer
/// are sent before it.
pub fn split_answer(mut answer: v1::Advanced) -> Vec<ToWorker> {
    let mut parts = split_rows(std::mem::take(&mut answer.deliveries));
    answer.deliveries = parts.pop().unwrap_or_default();
    let news = parts.into_iter().map(|deliveries| {
        ToWorker::News(v1::News {
            run: answer.run.clone(),
            fence: answer.fence,
            deliveries,
            grants: Vec::new(),
        })
    });
    let mut messages: Vec<ToWorker> = news.collect();
    messages.push(ToWorker::Advanced(answer));
    messages
}

/// Builds the answer to a value that a step wants to save. The caller adds the position, and the fields that name the
/// value.
pub fn answer_to_save(reply: &Reply) -> v1::Saved {
    let outcome = match reply {
        Reply::Done => v1::SaveOutcome::Saved,
        Reply::Rejected(Rejected::StaleFence(_)) => v1::SaveOutcome::Stale,
        Reply::Rejected(rejected) => {
            return v1::Saved {
                outcome: v1::SaveOutcome::Refused.into(),
                detail: rejected.to_string(),
                code: error_code(rejected).id.to_owned(),
                ..v1::Saved::default()
            };
        }
        // The run is quarantined, which ended the lease.
        _ => v1::SaveOutcome::Stale,
    };
    v1::Saved {
        outcome: outcome.into(),
        ..v1::Saved::default()
    }
}

/// The answer to a report that was applied.
pub fn report_outcome(reply: &Reply) -> v1::ReportOutcome {
    match reply {
        // A part of the output is missing, because a fold has deleted it. The node stores it again.
        Reply::Rejected(Rejected::PayloadMissing(_)) => v1::ReportOutcome::Unknown,
        Reply::Reported(Reported::Duplicate) => v1::ReportOutcome::Duplicate,
        Reply::Reported(Reported::Stale) | Reply::Rejected(_) => v1::ReportOutcome::Stale,
        _ => v1::ReportOutcome::Accepted,
    }
}

/// Lists the attempts after which the retry policy decides. `next_tries` adds the texts.
pub fn failed_attempts(results: &[StepResult]) -> Vec<v1::NextTry> {
    let failed = results.iter().filter(|result| {
        matches!(
            result.outcome,
            AttemptOutcome::Retryable { not_yet: false, .. } | AttemptOutcome::Panicked(_)
        )
    });
    let failed = failed.map(|result| v1::NextTry {
        entry: result.operation.0,
        fence: result.fence.number(),
        text: String::new(),
    });
    failed.collect()
}

/// Says what follows these failed attempts. The rows have recorded the failures.
pub fn next_tries<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    mut failed: Vec<v1::NextTry>,
) -> Vec<v1::NextTry> {
    let Ok(run) = rows.run(run) else {
        return Vec::new(); // the worker then says less
    };
    for next in &mut failed {
        next.text = explain::next_try(run.as_deref(), OperationNo(next.entry));
    }
    failed
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::ids::PayloadId;

    use super::*;

    #[test]
    fn results_that_do_not_fit_into_an_answer_are_sent_before_it() {
        let result = |number| v1::JournalRow {
            delivery: number,
            note: "x".repeat(250 * 1024),
            ..v1::JournalRow::default()
        };
        let answer = v1::Advanced {
            run: "order-1".to_owned(),
            fence: 7,
            deliveries: (1..=64).map(result).collect(),
            ..v1::Advanced::default()
        };
        let mut messages = split_answer(answer);
        let Some(ToWorker::Advanced(last)) = messages.pop() else {
            panic!("the answer is not the last message");
        };
        let news = messages.into_iter().map(|message| match message {
            ToWorker::News(news) if (news.run.as_str(), news.fence) == ("order-1", 7) => {
                news.deliveries
            }
            other => panic!("{other:?} is not for this drive"),
        });
        let parts: Vec<Vec<v1::JournalRow>> = news.chain([last.deliveries]).collect();
        assert!(parts.iter().all(|part| part.len() <= 8), "2 MiB at most");
        let numbers = parts.iter().flatten().map(|row| row.delivery);
        assert!(numbers.eq(1..=64), "all of them, in order");
    }

    #[test]
    fn a_worker_repeats_a_report_only_if_a_part_of_the_output_was_missing() {
        let incomplete = Rejected::PayloadMissing(PayloadId::default());
        let too_large = Rejected::payload_too_large("a step's output", 1 << 20);
        for (reply, outcome) in [
            (Reply::Rejected(incomplete), v1::ReportOutcome::Unknown),
            (Reply::Rejected(too_large), v1::ReportOutcome::Stale),
            (Reply::Reported(Reported::Stale), v1::ReportOutcome::Stale),
            (
                Reply::Reported(Reported::Duplicate),
                v1::ReportOutcome::Duplicate,
            ),
            (
                Reply::Reported(Reported::Accepted),
                v1::ReportOutcome::Accepted,
            ),
        ] {
            assert_eq!(report_outcome(&reply), outcome, "{reply:?}");
        }
    }
}
