//! Folds: the function begins again with a state, in the same run.

use super::*;
use crate::{Mark, notice::tests::events_of};

async fn count(cx: Cx) -> Result<u32, Fail> {
    let first = cx.folded().unwrap_or(1);
    let next = cx.step(A, first).await?;
    if next < 4 {
        return cx.fold(next).await;
    }
    Ok(next)
}

/// The Advance with which a function folds after its step.
fn folding_advance(driver: &mut Driver) -> v1::Advance {
    let first = start(driver);
    driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    driver.add_result(done(0, 10, "2"));
    next_advance(driver)
}

#[test]
fn a_function_that_folds_begins_again_with_its_state_and_new_keys() {
    let mut driver = driver_of(count);
    let folded = folding_advance(&mut driver);
    assert_eq!(requested(&folded), ["fold fold#0"]);
    assert_eq!(folded.results.len(), 1);
    let answered = driver.handle_advanced(answer(&folded, v1::AdvanceOutcome::StaleFence));
    assert_eq!(answered.next, DriverState::Dropped);

    let next = replay(count, vec![row_of(&folded)]);
    let intent = &next.intents[0];
    let key = intent.key.clone().unwrap();
    assert_eq!((intent.entry, key.scope.as_str()), (2, "1"));
    let Some(intent::Kind::Step(step)) = &intent.kind else {
        panic!("{intent:?}");
    };
    assert_eq!(step.input, "2");
}

#[test]
fn what_a_function_did_right_before_a_fold_is_not_expected_again() {
    async fn publishes(cx: Cx) -> Result<u32, Fail> {
        if cx.folded::<u32>().is_none() {
            cx.publish(STAGE, "first".to_owned());
            return cx.fold(1_u32).await;
        }
        Ok(7)
    }
    let folded = start(&mut driver_of(publishes));
    assert_eq!(folded.intents.len(), 2);
    assert_eq!(run_output(&replay(publishes, vec![row_of(&folded)])), "7");
}

#[test]
fn a_fold_waits_for_a_step_that_the_function_has_given_up() {
    let gives_up = async |cx: Cx| {
        let mut step = cx.step(A, 1);
        assert!(futures::poll!(&mut step).is_pending());
        cx.fold::<u32>(1_u32).await
    };
    let mut driver = driver_of(gives_up);
    let first = start(&mut driver);
    assert_eq!(requested(&first), ["step a#0"]);
    let actions = driver.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    assert_eq!(actions.start.len(), 1);
    assert!(actions.advance.is_none());
    driver.add_result(done(0, 10, "2"));
    assert_eq!(requested(&next_advance(&mut driver)), ["fold fold#0"]);
}

#[test]
fn a_fold_waits_for_a_withdrawn_step_only_while_this_worker_executes_it() {
    async fn gives_up(cx: Cx) -> Result<u32, Fail> {
        cx.race(cx.step(A, 1), cx.sleep(Duration::from_secs(1)))
            .await;
        cx.fold(1_u32).await
    }
    let timer = || {
        let fired = outcome(1, EntryOutcome::Fired(v1::Empty {}));
        news(vec![delivery(1, vec![fired])], vec![])
    };
    let mut elsewhere = driver_of(gives_up);
    let first = start(&mut elsewhere);
    elsewhere.handle_advanced(accepted(&first, vec![]));
    let next = sent(elsewhere.handle_news(timer()));
    assert_eq!(requested(&next), ["race cx.race#0", "fold fold#0"]);

    let mut here = driver_of(gives_up);
    let first = start(&mut here);
    here.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    let next = sent(here.handle_news(timer()));
    assert_eq!(requested(&next), ["race cx.race#0"]);
    here.handle_advanced(accepted(&next, vec![]));
    here.add_result(stopped(0, 10));
    assert_eq!(requested(&next_advance(&mut here)), ["fold fold#0"]);
}

#[test]
fn a_fold_closes_the_waits_that_the_function_leaves_behind() {
    async fn listens(cx: Cx) -> Result<u32, Fail> {
        let mut go = cx.wait(GO);
        cx.race(&mut go, cx.sleep(Duration::from_secs(1))).await;
        cx.fold(1_u32).await
    }
    let mut driver = driver_of(listens);
    let first = start(&mut driver);
    assert_eq!(requested(&first), ["wait go#0", "sleep cx.sleep#0"]);
    driver.handle_advanced(accepted(&first, vec![]));
    let fired = delivery(1, vec![outcome(1, EntryOutcome::Fired(v1::Empty {}))]);
    let folded = sent(driver.handle_news(news(vec![fired.clone()], vec![])));
    assert_eq!(requested(&folded), ["race cx.fold#0", "fold fold#0"]);
    let Some(intent::Kind::Withdraw(closed)) = &folded.intents[0].kind else {
        panic!("{folded:?}");
    };
    assert_eq!(closed.waits, [0]);

    // A signal has arrived at the same time, so the node has closed the waits, and the fold comes later.
    let closed = v1::JournalRow {
        intents: folded.intents[..1].to_vec(),
        ..row_of(&folded)
    };
    let again = replay(listens, vec![row_of(&first), fired, closed]);
    assert_eq!(again.intents, folded.intents[1..]);
}

#[test]
fn a_fold_closes_all_of_its_waits_even_if_a_worker_dies_after_the_first_thousand() {
    async fn leaves_waits(cx: Cx) -> Result<u32, Fail> {
        let mut waits: Vec<_> = (0..1_015).map(|_| cx.wait(GO)).collect();
        for wait in &mut waits {
            assert!(futures::poll!(wait).is_pending());
        }
        cx.fold(1_u32).await
    }
    let mut driver = driver_of(leaves_waits);
    let mut next = start(&mut driver);
    let mut rows = Vec::new();
    while next.more {
        rows.push(row_of(&next));
        next = sent(driver.handle_advanced(accepted(&next, vec![])));
    }
    // The waits and the first of the two entries fill all earlier Advances.
    assert_eq!(requested(&next), ["race cx.fold#1000", "fold fold#0"]);
    assert_eq!(replay(leaves_waits, rows).intents, next.intents);
}

#[test]
fn a_mark_stays_valid_after_a_fold() {
    async fn undoes_earlier_steps(cx: Cx) -> Result<(), Fail> {
        if let Some(start) = cx.folded::<Mark>() {
            return Ok(cx.undo_to(start).await?);
        }
        let start = cx.mark();
        cx.step(A, 1).await?;
        cx.fold(start).await
    }
    let mut driver = driver_of(undoes_earlier_steps);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![grant(1, 10)]));
    driver.add_result(done(1, 10, "2"));
    let folded = next_advance(&mut driver);
    assert_eq!(requested(&folded), ["fold fold#0"]);
    let next = replay(undoes_earlier_steps, vec![row_of(&folded)]);
    assert_eq!(next.intents[0].kind, Some(intent::Kind::UndoTo(0)));
    assert_eq!(next.intents[0].entry, 3);
}

#[test]
fn a_run_that_had_passed_a_change_gets_it_after_a_fold() {
    async fn before(cx: Cx) -> Result<bool, Fail> {
        cx.step(A, 1).await?;
        cx.fold(1_u32).await
    }
    async fn after(cx: Cx) -> Result<bool, Fail> {
        let has_change = cx.patched("ask-b");
        if cx.folded::<u32>().is_some() {
            return Ok(has_change);
        }
        assert!(!has_change, "it had passed this place");
        cx.step(A, 1).await?;
        cx.fold(1_u32).await
    }
    let first = start(&mut driver_of(before));
    let output = delivery(1, vec![json_outcome(0, "1")]);
    let folded = replay(after, vec![row_of(&first), output]);
    assert_eq!(requested(&folded), ["fold fold#0"]);
    assert_eq!(run_output(&replay(after, vec![row_of(&folded)])), "true");
}

#[test]
fn a_state_that_is_too_large_is_refused_by_name() {
    let grows = async |cx: Cx| cx.fold::<u32>("x".repeat(33 << 20)).await;
    let advance = start(&mut driver_of(grows));
    assert!(advance.intents.is_empty());
    assert_contains(
        &panic_message(&advance),
        &["the state of a fold has 34603010 bytes as JSON, and at most 33554432"],
    );
}

#[test]
fn a_function_that_folds_without_reading_its_state_gets_a_warning() {
    let forgets = async |cx: Cx| -> Result<u32, Fail> { cx.fold(1_u32).await };
    let log = events_of(|| drop(start(&mut driver_of(forgets))));
    assert_contains(&log.concat(), &[RUN, "has not called cx.folded"]);
    let log = events_of(|| drop(folding_advance(&mut driver_of(count))));
    assert!(!log.concat().contains("cx.folded"), "{log:?}");
}
