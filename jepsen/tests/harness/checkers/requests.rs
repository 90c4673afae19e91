//! Histories of a counter, with and without violations.

use holdfast_jepsen::checker::{Overall, check};
use holdfast_jepsen::records::RequestAction::{Close, Count, Withdraw};
use holdfast_jepsen::records::RequestAnswer::{Failed, Pending, Replied, Unexpected, Withdrawn};
use holdfast_jepsen::records::{RequestAction, RequestAnswer, RequestCall, Verdict};

use super::generator::correct_test_run;
use super::mutations::{verdict_after, violates};

type Call = (&'static str, RequestAction, RequestAnswer);

/// The answer to `b` is lost, `c` is withdrawn in time, and `d` too late.
fn correct_calls() -> Vec<Call> {
    vec![
        ("a", Count, Replied(1)),
        ("b", Count, Failed("HF1001".into())),
        ("c", Count, Pending),
        ("c", Withdraw, Withdrawn),
        ("d", Count, Replied(3)),
        ("d", Withdraw, Replied(3)),
        ("b", Count, Replied(2)),
        ("close", Close, Replied(4)),
        ("a", Count, Replied(1)),
    ]
}

/// Each call is sent after the one before it has returned.
fn recorded(calls: Vec<Call>) -> Vec<RequestCall> {
    let record = |(t, (request, action, answer)): (u64, Call)| RequestCall {
        run: "counter-1".into(),
        request: request.into(),
        action,
        node: "n1".into(),
        t_inv: 10 * t,
        t_ret: 10 * t + 5,
        answer,
    };
    (0..).zip(calls).map(record).collect()
}

fn verdict_on(calls: Vec<Call>) -> (Verdict, Overall) {
    verdict_after("requests", |test| test.request_calls = recorded(calls))
}

/// Expects a violation with this text if some of the correct calls get other answers.
fn assert_violation(answers: &[(usize, RequestAnswer)], text: &str) {
    let mut calls = correct_calls();
    for (index, answer) in answers {
        calls[*index].2 = answer.clone();
    }
    let (Verdict::Violated { descriptions }, Overall::Violated) = verdict_on(calls) else {
        panic!("no violation with {answers:?}");
    };
    assert!(descriptions[0].contains(text), "{descriptions:?}");
}

#[test]
fn lost_answers_repeats_and_withdrawals_are_valid() {
    let (judged, excused) = (5, 0);
    let valid = (Verdict::Valid { judged, excused }, Overall::Valid);
    assert_eq!(verdict_on(correct_calls()), valid);
}

#[test]
fn a_request_that_was_counted_twice_or_after_its_withdrawal_leaves_a_gap() {
    assert_violation(&[(7, Replied(5))], "none got 4");
}

#[test]
fn a_number_that_two_requests_get_is_a_violation() {
    assert_violation(&[(6, Replied(3))], "b and d both got 3");
}

#[test]
fn an_outcome_that_changes_is_a_violation() {
    assert_violation(&[(5, Withdrawn)], "Replied(3), and then Withdrawn");
    assert_violation(&[(8, Pending)], "Replied(1), and then Pending");
    violates("requests", "idempotent", |test, _| {
        let mut calls = correct_calls();
        calls.push(("b", Count, Replied(5)));
        test.request_calls = recorded(calls);
        Some(())
    });
}

#[test]
fn an_outcome_for_which_no_caller_and_no_counter_gave_a_reason_is_a_violation() {
    assert_violation(&[(6, Withdrawn)], "without a reason");
    assert_violation(&[(6, Unexpected("UNANSWERED".into()))], "without a reason");
}

#[test]
fn a_request_that_overtakes_an_earlier_reply_is_a_violation() {
    let swapped = [(0, Replied(2)), (8, Replied(2)), (6, Replied(1))];
    assert_violation(&swapped, "b was sent after a had got 2");
}

#[test]
fn a_counter_with_an_open_request_or_without_its_last_number_is_not_valid() {
    for missing in [6, 7] {
        let mut calls = correct_calls();
        calls.remove(missing);
        let (verdict, overall) = verdict_on(calls);
        assert!(matches!(verdict, Verdict::Unknown { .. }), "{verdict:?}");
        assert_eq!(overall, Overall::Unknown);
    }
}

#[test]
fn a_test_run_that_requires_requests_and_has_none_is_not_valid() {
    let mut test = correct_test_run(1, "idempotent");
    test.setup.require.push(("requests".into(), 1));
    assert_eq!(check(&test).overall, Overall::Unknown);
}
