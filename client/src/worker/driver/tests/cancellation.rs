//! The end of a run: by cancellation, by a failure, or while steps are still running.

use std::cell::RefCell;

use super::*;

#[test]
fn a_cancellation_ends_each_await_that_follows() {
    let continues = async |cx: Cx| {
        let slept = cx.sleep(Duration::from_secs(60)).await.is_err();
        let waited = cx.wait(GO).await.is_err();
        let stepped = cx.step(A, 1).await.is_err_and(|error| error.is_cancelled());
        cx.sleep(Duration::from_secs(1)).await?;
        Ok((slept, waited, stepped))
    };
    let observed = Rc::new(RefCell::new(None));
    let observer = Rc::clone(&observed);
    let mut driver = driver_of(async move |cx: Cx| {
        let end: Result<(bool, bool, bool), Fail> = continues(cx).await;
        *observer.borrow_mut() = Some(end);
        Ok(())
    });
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    driver.handle_news(news(vec![cancellation(1)], vec![]));
    let end = observed.borrow_mut().take();
    let end = end.expect("the function reaches its end");
    let fail = end.expect_err("the last await was cancelled");
    assert_eq!(fail.code, "CANCELLED");
    assert_eq!(fail.message, "the customer changed her mind");
}

/// Begins a step if its run is cancelled while it sleeps.
async fn tells_afterwards(cx: Cx) -> Result<u32, Fail> {
    if cx.sleep(Duration::from_secs(60)).await.is_err() {
        cx.step(A, 1).await?;
    }
    Ok(0)
}

#[test]
fn a_step_that_the_function_requests_after_a_cancellation_is_named_in_a_warning() {
    let warned = |advance: v1::Advance| {
        let warnings = advance.warnings.into_iter();
        warnings.map(|warning| warning.left_out).collect::<Vec<_>>()
    };
    let suspended = || {
        let mut driver = driver_of(tells_afterwards);
        let first = start(&mut driver);
        (driver, first)
    };
    let (mut driver, first) = suspended();
    driver.handle_advanced(accepted(&first, vec![]));
    let last = sent(driver.handle_news(news(vec![cancellation(1)], vec![])));
    assert_eq!(warned(last), ["step a"]);

    let (mut driver, first) = suspended();
    driver.handle_advanced(answer(&first, v1::AdvanceOutcome::Suspended));
    let last = driver.end_cancelled("the run was cancelled".to_owned());
    let last = Arc::unwrap_or_clone(last.expect("there is a warning"));
    assert!(last.intents.is_empty());
    assert_eq!((last.number, warned(last)), (2, vec!["step a".to_owned()]));

    let mut driver = driver_of(async |cx: Cx| Ok(cx.sleep(Duration::from_secs(60)).await?));
    let first = start(&mut driver);
    driver.handle_advanced(answer(&first, v1::AdvanceOutcome::Suspended));
    assert!(
        driver
            .end_cancelled("the run was cancelled".to_owned())
            .is_none()
    );
}

#[test]
fn a_cancelled_run_ends_even_if_its_function_continues_forever() {
    let mut driver = driver_of(async |cx: Cx| -> Result<u32, Fail> {
        loop {
            let _ = cx.step(A, 1).await;
            let _ = cx.sleep(Duration::from_secs(600)).await;
        }
    });
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    let last = sent(driver.handle_news(news(vec![cancellation(1)], vec![])));
    assert_eq!(last.delivery, 1);
    assert!(last.intents.is_empty() && last.panicked.is_none());
    driver.handle_advanced(answer(&last, v1::AdvanceOutcome::Interrupted));
    driver.add_result(stopped(0, 10));
    let report = next_advance(&mut driver);
    assert_eq!(report.results.len(), 1, "its step is still reported");
}

#[test]
fn a_cancelled_run_ends_even_if_its_function_awaits_the_same_signal_forever() {
    let mut driver = driver_of(async |cx: Cx| -> Result<u32, Fail> {
        let mut wait = cx.wait(GO);
        loop {
            let _ = (&mut wait).await;
        }
    });
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let last = sent(driver.handle_news(news(vec![cancellation(1)], vec![])));
    assert!(last.intents.is_empty() && last.panicked.is_none());
}

#[test]
fn a_panic_after_a_cancellation_is_not_reported() {
    let mut driver = driver_of(async |cx: Cx| Ok(cx.step(A, 1).await.unwrap()));
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let last = sent(driver.handle_news(news(vec![cancellation(1)], vec![])));
    assert_eq!((last.panicked, last.intents.len()), (None, 0));
}

#[test]
fn join_all_returns_the_first_failure() {
    let all = async |cx: Cx| Ok(cx.join_all([cx.step(A, 1), cx.step(A, 2)]).await?);
    let mut driver = driver_of(all);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let failed = EntryOutcome::Failed(v1::StepFailed {
        code: "CARD_DECLINED".to_owned(),
        message: "no money".to_owned(),
        attempts: 1,
    });
    let failed = delivery(1, vec![outcome(1, failed)]);
    let next = sent(driver.handle_news(news(vec![failed], vec![])));
    assert_eq!(run_failure(&next).code, "CARD_DECLINED");
    assert_eq!(run_failure(&next).message, "a: no money");
}

/// A function that runs two steps in parallel, and ends because the first has failed. Returns its driver and the
/// Advance that ends the run. `second` is the result of the other step, if it has one.
fn ended_by_first_step(second: Option<v1::StepResult>) -> (Driver, v1::Advance) {
    let mut driver = driver_of(async |cx: Cx| {
        let (a, b) = (cx.step(A, 1), cx.step(B, 1));
        Ok(cx.join_all([a, b]).await?)
    });
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![grant(0, 10), grant(1, 11)]));
    if let Some(result) = second {
        driver.add_result(result);
    }
    driver.add_result(result(0, 10, StepOutcome::Terminal(v1::Failure::default())));
    let report = next_advance(&mut driver);
    let failed = EntryOutcome::Failed(v1::StepFailed::default());
    let ending = sent(driver.handle_advanced(v1::Advanced {
        deliveries: vec![delivery(1, vec![outcome(0, failed)])],
        ..accepted(&report, vec![])
    }));
    assert!(matches!(
        ending.intents[0].kind,
        Some(intent::Kind::Fail(_))
    ));
    (driver, ending)
}

#[test]
fn a_driver_stays_after_the_end_of_its_function_until_all_steps_are_reported() {
    let (mut driver, ending) = ended_by_first_step(None);
    let actions = driver.handle_advanced(answer(&ending, v1::AdvanceOutcome::Finished));
    assert_eq!(actions.next, DriverState::Active);
    assert!(actions.advance.is_none());
    driver.add_result(stopped(1, 11));
    let last = next_advance(&mut driver);
    assert_eq!((last.results.len(), last.intents.len()), (1, 0));
    let actions = driver.handle_advanced(answer(&last, v1::AdvanceOutcome::Finished));
    assert_eq!(actions.next, DriverState::Dropped);
}

#[test]
fn a_grant_that_arrives_after_the_end_of_the_function_is_returned() {
    let retried = result(1, 11, StepOutcome::Retryable(v1::Retryable::default()));
    let (mut driver, ending) = ended_by_first_step(Some(retried));
    // The node granted the other step again before it committed the end, and the answer arrives before that grant.
    let actions = driver.handle_advanced(answer(&ending, v1::AdvanceOutcome::Interrupted));
    assert_eq!(actions.next, DriverState::Active);
    assert!(actions.advance.is_none());
    let actions = driver.handle_news(news(vec![], vec![grant(1, 12)]));
    assert!(actions.start.is_empty(), "its output would not be used");
    let last = sent(actions);
    assert_eq!(last.results, [stopped(1, 12)]);
    assert!(last.intents.is_empty());
    let actions = driver.handle_advanced(answer(&last, v1::AdvanceOutcome::Finished));
    assert_eq!(actions.next, DriverState::Dropped);
}

#[test]
fn a_paused_run_requests_nothing_and_still_reports_its_steps() {
    let mut driver = driver_of(two_steps);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    let paused = sent(driver.handle_news(news(vec![delivery(1, vec![])], vec![])));
    driver.handle_advanced(answer(&paused, v1::AdvanceOutcome::Interrupted));
    driver.add_result(done(0, 10, "2"));
    let last = next_advance(&mut driver);
    assert_eq!((last.results.len(), last.intents.len()), (1, 0));
    let actions = driver.handle_advanced(answer(&last, v1::AdvanceOutcome::Finished));
    assert_eq!(actions.next, DriverState::Dropped);
}
