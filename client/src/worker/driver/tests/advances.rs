//! Advances and their answers: grants, results, and messages that are lost or repeated.

use super::*;
use crate::worker::driver::advance::INTENTS_MAX;

#[test]
fn no_step_starts_before_the_node_has_granted_it() {
    let mut driver = driver_of(two_steps);
    let actions = driver.drive(drive(vec![], vec![]));
    assert!(actions.start.is_empty());
    let first = sent(actions);
    assert_eq!(requested(&first), ["step a#0"]);
    let actions = driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    assert_eq!(actions.start.len(), 1);
    assert!(actions.advance.is_none());
}

#[test]
fn a_result_and_the_operations_that_follow_it_share_one_advance() {
    let mut driver = driver_of(two_steps);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    driver.add_result(done(0, 10, "2"));
    let second = next_advance(&mut driver);
    assert_eq!((second.number, second.results.len()), (2, 1));
    assert_eq!(requested(&second), ["step b#0"]);
    driver.handle_advanced(accepted(&second, vec![grant(1, 11)]));
    driver.add_result(done(1, 11, "3"));
    assert_eq!(run_output(&next_advance(&mut driver)), "5");
}

#[test]
fn an_attempt_starts_once_per_fence_however_often_it_is_assigned() {
    let mut driver = driver_of(two_steps);
    let first = start(&mut driver);
    let offer = |fence| news(vec![], vec![grant(0, fence)]);
    let started = driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    assert_eq!(started.start.len(), 1);
    assert!(driver.handle_news(offer(10)).start.is_empty());
    driver.add_result(stopped(0, 10));
    assert!(driver.handle_news(offer(10)).start.is_empty());
    let next_attempt = driver.handle_news(offer(12)).start;
    assert_eq!(next_attempt.len(), 1, "it has a fence of its own");
}

#[test]
fn a_step_that_a_shutdown_has_stopped_is_left_to_another_worker() {
    let mut driver = driver_of(two_steps);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    driver.leave(LeftSteps::All);
    driver.add_result(stopped(0, 10));
    let second = next_advance(&mut driver);
    driver.handle_advanced(accepted(&second, vec![]));
    let actions = driver.handle_news(news(vec![], vec![grant(0, 11)]));
    assert!(actions.start.is_empty());
    assert_eq!(actions.next, DriverState::Left);
}

#[test]
fn many_operations_are_sent_in_several_advances() {
    let many = async |cx: Cx| {
        let steps = (0..300).map(|n| cx.step(A, n));
        Ok(cx.join_all(steps).await?.len())
    };
    let mut driver = driver_of(many);
    let mut advance = start(&mut driver);
    let mut entries = Vec::new();
    for count in 1.. {
        assert!(advance.intents.len() <= INTENTS_MAX);
        entries.extend(advance.intents.iter().map(|intent| intent.entry));
        let is_last = entries.len() == 300;
        assert_eq!(advance.more, !is_last, "the node waits for the others");
        let actions = driver.handle_advanced(accepted(&advance, vec![]));
        match actions.advance {
            Some(next) => advance = Arc::unwrap_or_clone(next),
            None => {
                assert_eq!(count, 3);
                break;
            }
        }
    }
    let in_program_order: Vec<u32> = (0..300).collect();
    assert_eq!(entries, in_program_order);
    for entry in 0..300 {
        driver.add_result(done(entry, 1_000 + u64::from(entry), &entry.to_string()));
    }
    assert_eq!(run_output(&next_advance(&mut driver)), "300");
}

#[test]
fn the_end_of_a_function_is_one_of_the_operations_that_fit_into_an_advance() {
    let records = async |cx: Cx| {
        let numbers: Vec<u64> = (0..INTENTS_MAX).map(|_| cx.random()).collect();
        Ok(numbers.len())
    };
    let mut driver = driver_of(records);
    let first = start(&mut driver);
    assert_eq!((first.intents.len(), first.more), (INTENTS_MAX - 1, true));
    let last = sent(driver.handle_advanced(accepted(&first, vec![])));
    assert_eq!((last.intents.len(), last.more), (2, false));
    assert_eq!(run_output(&last), INTENTS_MAX.to_string());
}

#[test]
fn large_results_are_sent_in_several_advances() {
    let many = async |cx: Cx| {
        let steps = (0..5).map(|n| cx.step(Step::<u32, String>::new("large"), n));
        Ok(cx.join_all(steps).await?.len())
    };
    let mut driver = driver_of(many);
    let first = start(&mut driver);
    let grants = (0..5).map(|n| grant(n, 10 + u64::from(n))).collect();
    driver.handle_advanced(accepted(&first, grants));
    let large = format!("\"{}\"", "x".repeat(150_000));
    for entry in 0..5 {
        driver.add_result(done(entry, 10 + u64::from(entry), &large));
    }
    let mut counts = Vec::new();
    let mut next = driver.next_advance();
    let mut state = DriverState::Active;
    while let Some(advance) = next {
        assert!(prost::Message::encoded_len(&*advance) < 1024 * 1024);
        counts.push(advance.results.len());
        let has_all = counts.iter().sum::<usize>() == 5;
        assert!(!driver.has_recorded_results());
        let outcome = if has_all {
            v1::AdvanceOutcome::Finished
        } else {
            v1::AdvanceOutcome::GoesOn
        };
        let actions = driver.handle_advanced(answer(&advance, outcome));
        assert_eq!(driver.has_recorded_results(), has_all);
        (next, state) = (actions.advance, actions.next);
    }
    assert_eq!(state, DriverState::Dropped);
    assert_eq!(counts, [2, 2, 1]);
}

#[test]
fn a_repeated_delivery_is_shown_to_the_function_once() {
    let two_waits = async |cx: Cx| Ok((cx.wait(GO).await?, cx.wait(GO).await?));
    let mut driver = driver_of(two_waits);
    let first = start(&mut driver);
    let signal = || news(vec![delivery(1, vec![json_outcome(0, r#""one""#)])], vec![]);
    let while_in_flight = driver.handle_news(signal()).advance;
    assert!(while_in_flight.is_none(), "one Advance is in flight");
    assert!(driver.handle_news(signal()).advance.is_none());
    let second = sent(driver.handle_advanced(accepted(&first, vec![])));
    assert_eq!(second.delivery, 1);
    assert_eq!(requested(&second), ["wait go#1"]);
    let of_another_lease = v1::News {
        fence: 99,
        ..signal()
    };
    assert!(driver.handle_news(of_another_lease).advance.is_none());
}

#[test]
fn a_driver_that_has_missed_a_delivery_asks_for_it_and_sees_all_in_their_order() {
    let mut driver = driver_of(async |cx: Cx| {
        let (one, other) = futures::join!(cx.step(A, 1), cx.step(A, 2));
        Ok((one?, other?))
    });
    let first = start(&mut driver);
    let lost = delivery(1, vec![json_outcome(0, "1")]);
    let next = delivery(2, vec![json_outcome(1, "2")]);
    let while_in_flight = driver.handle_news(news(vec![next.clone()], vec![]));
    assert!(while_in_flight.advance.is_none());
    let second = sent(driver.handle_advanced(accepted(&first, vec![])));
    assert_eq!((second.delivery, second.intents.len()), (0, 0));
    let answer = v1::Advanced {
        deliveries: vec![lost, next],
        ..accepted(&second, vec![])
    };
    let last = sent(driver.handle_advanced(answer));
    assert_eq!((last.delivery, run_output(&last).as_str()), (2, "[1,2]"));
}

#[test]
fn an_advance_whose_fate_is_unknown_is_sent_again_unchanged() {
    let mut driver = driver_of(two_steps);
    let first = start(&mut driver);
    assert_eq!(driver.unanswered().as_ref(), Some(&first));
    driver.add_result(done(0, 10, "2"));
    let again = sent(driver.handle_advanced(answer(&first, v1::AdvanceOutcome::Unknown)));
    assert_eq!(again, first);
    let second = sent(driver.handle_advanced(accepted(&first, vec![])));
    assert_eq!((second.number, second.results.len()), (2, 1));
    let repeated_answer = driver.handle_advanced(accepted(&first, vec![]));
    assert!(repeated_answer.advance.is_none(), "an answer counts once");
}

#[test]
fn a_driver_whose_lease_is_lost_is_dropped() {
    let mut driver = driver_of(two_steps);
    let first = start(&mut driver);
    let actions = driver.handle_advanced(answer(&first, v1::AdvanceOutcome::StaleFence));
    assert_eq!(actions.next, DriverState::Dropped);
    assert!(actions.advance.is_none());
}

#[test]
fn a_suspended_function_continues_with_the_rows_that_it_has_not_seen() {
    let mut driver = driver_of(async |cx: Cx| Ok(cx.wait(GO).await?));
    let first = start(&mut driver);
    let actions = driver.handle_advanced(answer(&first, v1::AdvanceOutcome::Suspended));
    assert_eq!(
        (actions.next, driver.rows_seen()),
        (DriverState::Suspended, 1)
    );
    let signal = v1::JournalRow {
        outcomes: vec![json_outcome(0, r#""yes""#)],
        ..Default::default()
    };
    let continued = v1::Drive {
        first_seq: 1,
        fence: 2,
        ..drive(vec![signal], vec![])
    };
    assert_eq!(run_output(&sent(driver.drive(continued))), r#""yes""#);
}

#[test]
fn a_refused_advance_becomes_a_panic_with_the_same_number_and_keeps_its_results() {
    let mut driver = driver_of(async |cx: Cx| {
        futures::join!(cx.step(A, 1), cx.step(A, 2), cx.step(A, 3)).0?;
        Ok(cx.step(B, 1).await?)
    });
    let first = start(&mut driver);
    let grants = (0..3).map(|n| grant(n, 10 + u64::from(n))).collect();
    driver.handle_advanced(accepted(&first, grants));
    driver.add_result(done(0, 10, "2"));
    driver.add_result(result(
        1,
        11,
        StepOutcome::Throttled(v1::Throttled::default()),
    ));
    let second = next_advance(&mut driver);
    let refused = |advance: &v1::Advance| v1::Advanced {
        code: "HF3001".to_owned(),
        detail: "too large".to_owned(),
        ..answer(advance, v1::AdvanceOutcome::Refused)
    };
    let third = sent(driver.handle_advanced(refused(&second)));
    assert_eq!(
        third.number, second.number,
        "the refused one does not count"
    );
    assert!(third.intents.is_empty());
    assert_contains(&panic_message(&third), &["[HF3001] too large"]);
    let outcomes = third.results.iter().map(|result| result.outcome.clone());
    let kinds: Vec<_> = outcomes.map(|outcome| outcome.unwrap().kind).collect();
    assert!(
        matches!(
            &kinds[..],
            [Some(StepOutcome::Done(_)), Some(StepOutcome::Throttled(_))]
        ),
        "{kinds:?}"
    );
    let fourth = sent(driver.handle_advanced(refused(&third)));
    let actions = driver.handle_advanced(refused(&fourth));
    assert_eq!(actions.next, DriverState::Returned, "it would never end");
}

#[test]
fn a_step_that_is_over_is_not_tried_again_because_the_node_refuses_something_else() {
    let failure = || v1::Failure {
        code: "DECLINED".to_owned(),
        message: "the card has expired".to_owned(),
    };
    for outcome in [
        StepOutcome::Terminal(failure()),
        StepOutcome::Unsure(failure()), // it is done, but its output cannot be recorded
    ] {
        let mut driver = driver_of(two_steps);
        let first = start(&mut driver);
        driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
        let ended = result(0, 10, outcome);
        driver.add_result(ended.clone());
        let second = next_advance(&mut driver);
        let refused = answer(&second, v1::AdvanceOutcome::Refused);
        let next = sent(driver.handle_advanced(refused));
        assert!(next.panicked.is_some());
        assert_eq!(next.results, [ended]);
    }
}

#[test]
fn a_refused_advance_is_first_sent_again_without_its_views_and_attributes() {
    let labels = async |cx: Cx| {
        cx.set_attribute("express", true);
        Ok(cx.step(A, 1).await?)
    };
    let mut driver = driver_of(labels);
    let first = start(&mut driver);
    assert!(first.warnings.is_empty());
    let again = sent(driver.handle_advanced(v1::Advanced {
        code: "HF3002".to_owned(),
        detail: "no flags today".to_owned(),
        ..answer(&first, v1::AdvanceOutcome::Refused)
    }));
    assert_eq!((again.number, again.panicked.is_none()), (1, true));
    let expected = ["record attribute.express#0", "step a#0"];
    assert_eq!(requested(&again), expected);
    let warning = v1::Warning {
        left_out: "attribute express".to_owned(),
        reason: "[HF3002] no flags today".to_owned(),
    };
    assert_eq!(again.warnings, [warning]);
    let actions = driver.handle_advanced(accepted(&again, vec![grant(1, 10)]));
    assert_eq!(actions.start.len(), 1);
    let replayed = replay(labels, vec![row_of(&again)]);
    assert!(replayed.diverged.is_none(), "{replayed:?}");
}

#[test]
fn a_step_that_only_another_worker_has_is_sent_to_the_queue_or_retried_later() {
    let elsewhere = async |cx: Cx| Ok(cx.step(ELSEWHERE, 1).await?);
    let first = start(&mut driver_of(elsewhere));
    let mut row = row_of(&first);
    let Some(intent::Kind::Step(step)) = &mut row.intents[0].kind else {
        panic!("{row:?}");
    };
    assert_eq!(step.queue, "shop", "any worker of the same queue");
    step.queue.clear(); // a worker that has registered the step records it like this
    let next = sent(driver_of(elsewhere).drive(drive(vec![row], vec![grant(0, 20)])));
    let Some(StepOutcome::Retryable(error)) = next.results[0].outcome.clone().unwrap().kind else {
        panic!("{next:?}");
    };
    assert_contains(&error.message, &["not registered"]);
    assert!(error.after_ms > 0);
}

#[test]
fn a_worker_that_shuts_down_leaves_the_parallel_steps_that_have_waited_for_room() {
    let mut driver = driver_of(async |cx: Cx| {
        let outputs = cx.join_all((0..3).map(|input| cx.step(A, input))).await?;
        Ok(outputs[0])
    });
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    driver.leave(LeftSteps::Parallel);
    let actions = driver.handle_news(news(vec![], vec![grant(1, 11)]));
    assert!(actions.start.is_empty());
    driver.add_result(done(0, 10, "10"));
    let second = next_advance(&mut driver);
    let actions = driver.handle_advanced(accepted(&second, vec![grant(2, 12)]));
    assert!(actions.start.is_empty());
    assert_eq!(actions.next, DriverState::Left);
}
