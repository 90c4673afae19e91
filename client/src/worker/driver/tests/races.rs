//! Races: who wins, what is withdrawn, and that every replay has the same result.

use super::*;
use crate::{Either, names::Workflow};

/// Starts a run, lets the node accept its first Advance, and passes these deliveries. Returns the first and the last
/// Advance.
fn race<F, T>(function: F, deliveries: Vec<v1::JournalRow>) -> (v1::Advance, v1::Advance)
where
    F: AsyncFnOnce(Cx) -> Result<T, Fail> + 'static,
    T: serde::Serialize + 'static,
{
    let mut driver = driver_of(function);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let last = sent(driver.handle_news(news(deliveries, vec![])));
    (first, last)
}

fn fired(entry: u32) -> v1::Outcome {
    outcome(entry, EntryOutcome::Fired(v1::Empty {}))
}

/// The operations and the waits that the first intent of an Advance withdraws.
fn withdrawn(advance: &v1::Advance) -> (Vec<u32>, Vec<u32>) {
    match &advance.intents[0].kind {
        Some(intent::Kind::Withdraw(lost)) => (lost.operations.clone(), lost.waits.clone()),
        other => panic!("{other:?} withdraws nothing"),
    }
}

async fn a_or_b(cx: Cx) -> Result<String, Fail> {
    Ok(match cx.race(cx.step(A, 1), cx.step(B, 1)).await {
        Either::Left(a) => format!("a {}", a?),
        Either::Right(b) => format!("b {}", b?),
    })
}

/// Two steps, one after the other, within a minute.
async fn both_in_time(cx: Cx) -> Result<Option<u32>, Fail> {
    let steps = two_steps(cx.clone());
    match cx.race(steps, cx.sleep(Duration::from_secs(60))).await {
        Either::Left(sum) => Ok(Some(sum?)),
        Either::Right(slept) => {
            slept?;
            Ok(None)
        }
    }
}

#[test]
fn the_operation_that_is_first_in_the_journal_wins_although_both_have_ended() {
    let both = vec![json_outcome(1, "20"), json_outcome(0, "10")];
    let (first, last) = race(a_or_b, vec![delivery(1, both)]);
    assert_eq!(requested(&first), ["step a#0", "step b#0"]);
    assert_eq!(requested(&last), ["race cx.race#0", "complete end#0"]);
    assert_eq!(withdrawn(&last), (vec![0], vec![]));
    assert_eq!(run_output(&last), r#""b 20""#);
}

#[test]
fn a_replay_decides_the_same_however_many_events_it_gets_at_once() {
    let (a, b) = (json_outcome(0, "10"), json_outcome(1, "20"));
    for (events, output) in [
        (vec![a.clone(), b.clone()], r#""a 10""#),
        (vec![b, a], r#""b 20""#),
    ] {
        let (first, last) = race(a_or_b, vec![delivery(1, events.clone())]);
        assert_eq!(run_output(&last), output);
        let one_by_one = (1..).zip(events.clone());
        let one_by_one = one_by_one.map(|(number, event)| delivery(number, vec![event]));
        for deliveries in [vec![delivery(1, events)], one_by_one.collect()] {
            // The race may be recorded or not.
            let journal = || [vec![row_of(&first)], deliveries.clone()].concat();
            let recorded = [journal(), vec![row_of(&last)]].concat();
            assert!(
                driver_of(a_or_b)
                    .find_misfit(drive(recorded, vec![]))
                    .is_none()
            );
            let again = sent(driver_of(a_or_b).drive(drive(journal(), vec![])));
            assert_eq!(again.intents, last.intents);
        }
    }
}

#[test]
fn a_branch_with_several_steps_sees_the_events_in_their_order() {
    // Step a ends before the timer fires, and step b after it.
    let ended = vec![json_outcome(0, "1"), fired(1)];
    let (first, last) = race(both_in_time, vec![delivery(1, ended)]);
    assert_eq!(requested(&first), ["step a#0", "sleep cx.sleep#0"]);
    let expected = ["step b#0", "race cx.race#0", "complete end#0"];
    assert_eq!(requested(&last), expected);
    assert_eq!(run_output(&last), "null");

    let b_first = vec![
        row_of(&first),
        delivery(1, vec![json_outcome(0, "1")]),
        row_of(&v1::Advance {
            delivery: 1,
            intents: last.intents[..1].to_vec(),
            ..Default::default()
        }),
        delivery(2, vec![json_outcome(2, "2"), fired(1)]),
    ];
    let last = sent(driver_of(both_in_time).drive(drive(b_first, vec![])));
    assert_eq!(run_output(&last), "3");
    assert_eq!(withdrawn(&last), (vec![1], vec![]));
}

#[test]
fn a_race_within_a_race_does_not_see_events_that_come_later() {
    async fn nested(cx: Cx) -> Result<&'static str, Fail> {
        let inner = async {
            match cx.race(cx.step(A, 1), cx.step(B, 1)).await {
                Either::Left(_) => "a",
                Either::Right(_) => "b",
            }
        };
        Ok(
            match cx.race(inner, cx.sleep(Duration::from_secs(1))).await {
                Either::Left(inner) => inner,
                Either::Right(_) => "timer",
            },
        )
    }
    let (a, b) = (json_outcome(0, "1"), json_outcome(1, "1"));
    for (events, winner) in [
        (vec![fired(2), b.clone(), a.clone()], "timer"),
        (vec![b.clone(), fired(2), a.clone()], "b"),
        (vec![a, b, fired(2)], "a"),
    ] {
        let (_, last) = race(nested, vec![delivery(1, events)]);
        assert_eq!(run_output(&last), format!("\"{winner}\""));
    }
}

#[test]
fn many_operations_within_a_branch_are_polled_when_their_events_become_visible() {
    async fn all_in_time(cx: Cx) -> Result<bool, Fail> {
        let all = cx.join_all((0..40).map(|n| cx.step(A, n)));
        let first = cx.race(all, cx.sleep(Duration::from_secs(1))).await;
        Ok(matches!(first, Either::Left(_)))
    }
    let mut events: Vec<v1::Outcome> = (0..40).map(|entry| json_outcome(entry, "1")).collect();
    events.push(fired(40));
    let (_, last) = race(all_in_time, vec![delivery(1, events)]);
    assert_eq!(run_output(&last), "true");
}

#[test]
fn operations_that_the_function_keeps_get_their_outcomes_after_the_race() {
    async fn all_without_haste(cx: Cx) -> Result<usize, Fail> {
        let mut all = Box::pin(cx.join_all((0..40).map(|n| cx.step(A, n))));
        let first = cx.race(&mut all, cx.sleep(Duration::from_secs(1))).await;
        assert!(matches!(first, Either::Right(Ok(()))));
        Ok(all.await?.len())
    }
    let mut events = vec![fired(40)];
    events.extend((0..40).map(|entry| json_outcome(entry, "1")));
    let (_, last) = race(all_without_haste, vec![delivery(1, events)]);
    assert_eq!(run_output(&last), "40");
}

#[test]
fn waits_are_withdrawn_apart_and_an_operation_that_the_function_keeps_is_not() {
    async fn keeps_a(cx: Cx) -> Result<u32, Fail> {
        let mut a = cx.step(A, 1);
        let stop = cx.race(cx.wait(GO), cx.sleep(Duration::from_secs(1)));
        if let Either::Right(stopped) = cx.race(&mut a, stop).await {
            assert!(matches!(stopped, Either::Right(Ok(()))));
        }
        Ok(a.await?)
    }
    let mut driver = driver_of(keeps_a);
    let first = start(&mut driver);
    assert_eq!(
        requested(&first),
        ["step a#0", "wait go#0", "sleep cx.sleep#0"]
    );
    driver.handle_advanced(accepted(&first, vec![]));
    let next = sent(driver.handle_news(news(vec![delivery(1, vec![fired(2)])], vec![])));
    assert_eq!(requested(&next), ["race cx.race#1"], "the inner one");
    assert_eq!(withdrawn(&next), (vec![], vec![1]));
    driver.handle_advanced(accepted(&next, vec![]));
    let output = delivery(2, vec![json_outcome(0, "7")]);
    let last = sent(driver.handle_news(news(vec![output], vec![])));
    assert_eq!(run_output(&last), "7");
}

#[test]
fn a_step_that_has_lost_a_race_does_not_start_and_its_grant_is_returned_after_the_withdrawal() {
    async fn goes_on(cx: Cx) -> Result<(), Fail> {
        cx.race(cx.step(A, 1), cx.sleep(Duration::from_secs(1)))
            .await;
        cx.wait(GO).await?;
        Ok(())
    }
    let mut driver = driver_of(goes_on);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let withdrawal = sent(driver.handle_news(news(vec![delivery(1, vec![fired(1)])], vec![])));
    assert_eq!(withdrawn(&withdrawal), (vec![0], vec![]));
    // The node has granted the step before it got the withdrawal.
    let actions = driver.handle_news(news(vec![], vec![grant(0, 10)]));
    assert!(actions.start.is_empty() && actions.advance.is_none());
    let next = sent(driver.handle_advanced(accepted(&withdrawal, vec![])));
    assert_eq!(next.results, [stopped(0, 10)]);
}

#[test]
fn a_step_that_has_lost_against_the_end_of_its_function_is_returned_after_the_node_knows_it() {
    async fn in_time(cx: Cx) -> Result<bool, Fail> {
        let paid = cx.step(A, 1).at_most_once();
        let first = cx.race(paid, cx.sleep(Duration::from_secs(1))).await;
        Ok(matches!(first, Either::Left(_)))
    }
    let first = start(&mut driver_of(in_time));
    let rows = vec![row_of(&first), delivery(1, vec![fired(1)])];
    let mut driver = driver_of(in_time);
    let ending = sent(driver.drive(drive(rows, vec![grant(0, 20)])));
    assert_eq!(run_output(&ending), "false");
    assert!(ending.results.is_empty(), "the run would pause");
    let interrupted = answer(&ending, v1::AdvanceOutcome::Interrupted);
    let last = sent(driver.handle_advanced(interrupted));
    assert_eq!(last.results, [stopped(0, 20)]);
}

#[test]
fn the_first_of_several_operations_is_named_by_its_position() {
    async fn first_two(cx: Cx) -> Result<(usize, usize), Fail> {
        let mut steps: Vec<_> = (0..3).map(|n| cx.step(A, n)).collect();
        let (first, _) = cx.select(&mut steps).await;
        drop(steps.remove(first));
        let (second, _) = cx.select(steps).await;
        Ok((first, second))
    }
    let events = [2, 0, 1].map(|entry| json_outcome(entry, "1"));
    let (_, last) = race(first_two, vec![delivery(1, events.into())]);
    assert_eq!(run_output(&last), "[2,0]");
    assert_eq!(withdrawn(&last), (vec![1], vec![]));
}

const SHIP: Workflow<u32, u32> = Workflow::new("ship");

/// Awaits one of two operations, drops both, and continues.
async fn drops_the_other(cx: Cx) -> Result<(), Fail> {
    let mut ships = vec![cx.child(SHIP, 1), cx.child(SHIP, 2)];
    cx.select(&mut ships).await.1?;
    drop(ships);
    cx.wait(GO).await?;
    Ok(())
}

/// Replays this journal in a run that withdraws what its function drops.
fn drive_new_run<F>(function: F, rows: Vec<v1::JournalRow>) -> v1::Advance
where
    F: AsyncFnOnce(Cx) -> Result<(), Fail> + 'static,
{
    let drive = v1::Drive {
        withdraws_dropped: true,
        ..drive(rows, vec![])
    };
    sent(driver_of(function).drive(drive))
}

#[test]
fn an_operation_that_is_dropped_after_a_race_is_withdrawn_once() {
    let first = drive_new_run(drops_the_other, vec![]);
    let rows = vec![row_of(&first), delivery(1, vec![json_outcome(1, "7")])];
    let next = drive_new_run(drops_the_other, rows.clone());
    assert_eq!(requested(&next), ["wait go#0", "race cx.drop#0"]);
    let Some(intent::Kind::Withdraw(lost)) = &next.intents[1].kind else {
        panic!("{next:?} withdraws nothing");
    };
    assert_eq!(lost.operations, [0]);
    assert_eq!(lost.child_runs, ["order-7~ship"]);

    let rows = [rows, vec![row_of(&next)]].concat();
    let last = drive_new_run(drops_the_other, rows);
    assert!(last.intents.is_empty() && last.diverged.is_none());
}

#[test]
fn a_run_that_an_older_worker_has_begun_leaves_open_what_it_drops_after_a_race() {
    let first = start(&mut driver_of(drops_the_other));
    let rows = vec![row_of(&first), delivery(1, vec![json_outcome(1, "7")])];
    assert_eq!(requested(&replay(drops_the_other, rows)), ["wait go#0"]);
}

#[test]
fn operations_that_continue_after_the_failure_of_another_one_are_not_withdrawn() {
    async fn fails_after_a_race(cx: Cx) -> Result<(), Fail> {
        let mut ships = vec![cx.child(SHIP, 1), cx.child(SHIP, 2), cx.child(SHIP, 3)];
        let (first, _) = cx.select(&mut ships).await;
        drop(ships.remove(first));
        assert!(cx.join_all(ships).await.is_err());
        cx.wait(GO).await?;
        Ok(())
    }
    let first = drive_new_run(fails_after_a_race, vec![]);
    let failed = EntryOutcome::Failed(v1::StepFailed::default());
    let rows = vec![
        row_of(&first),
        delivery(1, vec![json_outcome(2, "7")]),
        delivery(2, vec![outcome(0, failed)]),
    ];
    let next = drive_new_run(fails_after_a_race, rows);
    assert_eq!(requested(&next), ["wait go#0"]);
}

#[test]
fn a_child_run_and_a_map_can_lose_a_race() {
    async fn neither(cx: Cx) -> Result<bool, Fail> {
        let both = futures::future::join(cx.child(SHIP, 1), cx.map(A, [1, 2]));
        let first = cx.race(both, cx.sleep(Duration::from_secs(1))).await;
        Ok(matches!(first, Either::Left(_)))
    }
    let (_, last) = race(neither, vec![delivery(1, vec![fired(4)])]);
    let Some(intent::Kind::Withdraw(lost)) = &last.intents[0].kind else {
        panic!("{last:?} withdraws nothing");
    };
    assert_eq!(lost.operations, [0, 1]);
    assert_eq!(lost.child_runs, ["order-7~ship"], "the node cancels it");
}

#[test]
fn an_item_of_a_map_that_has_lost_a_race_does_not_start() {
    async fn goes_on(cx: Cx) -> Result<(), Fail> {
        cx.race(cx.map(A, [1, 2]), cx.sleep(Duration::from_secs(1)))
            .await;
        cx.wait(GO).await?;
        Ok(())
    }
    let mut driver = driver_of(goes_on);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![grant(1, 10)]));
    let withdrawal = sent(driver.handle_news(news(vec![delivery(1, vec![fired(3)])], vec![])));
    assert_eq!(withdrawn(&withdrawal), (vec![0], vec![]));
    let actions = driver.handle_advanced(accepted(&withdrawal, vec![grant(2, 11)]));
    assert!(actions.start.is_empty());
    assert_eq!(sent(actions).results, [stopped(2, 11)]);
}

#[test]
fn a_race_of_nothing_is_refused_by_name() {
    async fn of_nothing(cx: Cx) -> Result<usize, Fail> {
        let none: Vec<crate::Call<u32, u32>> = Vec::new();
        Ok(cx.select(none).await.0)
    }
    let refused = panic_message(&start(&mut driver_of(of_nothing)));
    assert_contains(&refused, &["cx.select has got no operation"]);
}

#[test]
fn a_cancellation_ends_a_race() {
    async fn observed(cx: Cx) -> Result<(), Fail> {
        match cx.race(cx.sleep(Duration::from_secs(1)), cx.wait(GO)).await {
            Either::Left(slept) => Ok(slept?),
            Either::Right(_) => Err(Fail::new("WRONG", "the first operation ends first")),
        }
    }
    let mut driver = driver_of(observed);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let last = sent(driver.handle_news(news(vec![cancellation(1)], vec![])));
    assert_eq!(run_failure(&last).code, "CANCELLED");
}
