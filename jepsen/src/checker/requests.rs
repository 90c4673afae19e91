//! Checks that a counter handles each request once, and that its callers learn the true outcome (`requests`).
//!
//! A counter replies with the next number. So a request that is handled twice, or although it counts as withdrawn, leaves a
//! gap, and a counter that forgets a request gives its number again. No fault excuses any of this.

use std::collections::BTreeMap;

use crate::checker::evidence;
use crate::checker::findings::Findings;
use crate::checker::test_run::TestRun;
use crate::records::{RequestAction, RequestAnswer, RequestCall, Verdict};

/// The calls to one counter by the ID of their request, each list in the order sent.
type Calls<'a> = BTreeMap<&'a str, Vec<&'a RequestCall>>;

/// A request with a reply.
struct Counted<'a> {
    request: &'a str,
    /// When it was first sent, and when a caller first had its reply.
    sent_at: u64,
    replied_at: u64,
}

/// One case is a request to a counter whose last number is known.
pub fn requests(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let mut counters: BTreeMap<&str, Calls<'_>> = BTreeMap::new();
    for call in &test.recorded.request_calls {
        let calls = counters.entry(&call.run).or_default();
        calls.entry(&call.request).or_default().push(call);
    }
    for (run, calls) in &counters {
        let is_closed = |call: &&RequestCall| {
            call.action == RequestAction::Close && matches!(call.answer, RequestAnswer::Replied(_))
        };
        let is_complete = calls.values().flatten().any(is_closed)
            && calls.values().all(|calls| outcomes(calls).next().is_some());
        let problem = match numbers_of(calls) {
            Ok(numbers) if is_complete => wrong_order(&numbers).or_else(|| first_gap(&numbers)),
            Ok(numbers) => wrong_order(&numbers),
            Err(problem) => Some(problem),
        };
        if let Some(problem) = problem {
            let headline = format!("requests: at {run}, {problem}");
            findings.violation(|| evidence::about_run(test, &headline, run));
        } else if is_complete {
            findings.checked_many(calls.len());
        } else {
            findings.undecided(format!("not all requests to {run} have got an outcome"));
        }
    }
    findings.verdict()
}

fn outcomes<'a>(calls: &[&'a RequestCall]) -> impl Iterator<Item = &'a RequestCall> {
    let calls = calls.iter().copied();
    calls.filter(|call| call.answer.is_outcome())
}

/// The request that has got each number, or what is wrong with an outcome.
fn numbers_of<'a>(calls: &Calls<'a>) -> Result<BTreeMap<u64, Counted<'a>>, String> {
    let mut numbers = BTreeMap::new();
    for (request, calls) in calls {
        let Some(first) = outcomes(calls).min_by_key(|call| call.t_ret) else {
            continue;
        };
        let outcome = &first.answer;
        let differs = |call: &&&RequestCall| match &call.answer {
            RequestAnswer::Failed(_) => false,
            RequestAnswer::Pending => call.t_inv > first.t_ret,
            other => other != outcome,
        };
        if let Some(RequestCall { answer, .. }) = calls.iter().find(differs) {
            return Err(format!(
                "request {request} got {outcome:?}, and then {answer:?}"
            ));
        }
        let is_withdrawal = |call: &&RequestCall| call.action == RequestAction::Withdraw;
        match outcome {
            RequestAnswer::Replied(number) => {
                let counted = Counted {
                    request,
                    sent_at: calls[0].t_inv,
                    replied_at: first.t_ret,
                };
                if let Some(Counted { request: other, .. }) = numbers.insert(*number, counted) {
                    return Err(format!("requests {other} and {request} both got {number}"));
                }
            }
            RequestAnswer::Withdrawn if calls.iter().any(is_withdrawal) => {}
            _ => {
                return Err(format!(
                    "request {request} got {outcome:?} without a reason"
                ));
            }
        }
    }
    Ok(numbers)
}

/// A request that is sent after the reply to another one gets a higher number.
fn wrong_order(numbers: &BTreeMap<u64, Counted<'_>>) -> Option<String> {
    numbers.iter().find_map(|(number, higher)| {
        let mut lower = numbers.range(..number).map(|(_, lower)| lower);
        let late = lower.find(|lower| lower.sent_at > higher.replied_at)?;
        Some(format!(
            "request {} was sent after {} had got {number}, and got a lower number",
            late.request, higher.request
        ))
    })
}

fn first_gap(numbers: &BTreeMap<u64, Counted<'_>>) -> Option<String> {
    let mut numbers = (1..).zip(numbers.keys());
    let (missing, next) = numbers.find(|(expected, number)| expected != *number)?;
    Some(format!("a request got {next}, but none got {missing}"))
}
