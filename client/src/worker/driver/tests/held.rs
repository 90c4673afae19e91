//! Steps that wait for room, and maps whose items are steps.

use futures::future::join;

use super::*;

/// Sends all that the function requests, and returns the Advances.
fn send_all(driver: &mut Driver, first: v1::Advance) -> Vec<v1::Advance> {
    let mut advances = vec![first];
    while let Some(next) = driver
        .handle_advanced(accepted(advances.last().unwrap(), vec![]))
        .advance
    {
        advances.push(Arc::unwrap_or_clone(next));
    }
    advances
}

fn start_all(driver: &mut Driver) -> Vec<v1::Advance> {
    let first = start(driver);
    send_all(driver, first)
}

fn all_requested(advances: &[v1::Advance]) -> Vec<String> {
    advances.iter().flat_map(requested).collect()
}

fn many(cx: &Cx) -> impl Future<Output = Vec<Result<u32, crate::StepFailed>>> {
    cx.settle_all((0..1_002).map(|number| cx.step(ELSEWHERE, number)))
}

fn deliver(driver: &mut Driver, row: v1::JournalRow) -> v1::Advance {
    sent(driver.handle_news(news(vec![row], vec![])))
}

#[test]
fn a_held_step_starts_when_another_one_has_ended_also_on_the_next_worker() {
    let function = async |cx: Cx| Ok(many(&cx).await.len());
    let mut driver = driver_of(function);
    let advances = start_all(&mut driver);
    assert_eq!(all_requested(&advances).len(), 1_000);
    assert!(!advances.last().unwrap().more, "the run can be suspended");

    let ended = delivery(1, vec![json_outcome(5, "5")]);
    let next = deliver(&mut driver, ended.clone());
    assert_eq!(requested(&next), ["step elsewhere#1000"]);
    let rows = advances.iter().map(row_of).chain([ended]).collect();
    assert_eq!(requested(&replay(function, rows)), ["step elsewhere#1000"]);
}

#[test]
fn an_undo_does_not_wait_for_room_and_ends_the_held_steps() {
    let mut driver = driver_of(async |cx: Cx| {
        let mark = cx.mark();
        let (outcomes, undone) = join(many(&cx), cx.undo_to(mark)).await;
        undone?;
        Ok(outcomes[1_001].clone().unwrap_err().code)
    });
    let all = all_requested(&start_all(&mut driver));
    assert_eq!(all[1_000..], ["step elsewhere#999", "undo cx.undo_to#0"]);
    let end = deliver(&mut driver, delivery(1, vec![json_outcome(1_001, "null")]));
    assert_eq!(requested(&end), ["complete end#0"]);
    assert_eq!(run_output(&end), r#""UNDONE""#);
}

#[test]
fn a_mark_that_would_come_before_held_steps_is_refused() {
    let mut driver = driver_of(async |cx: Cx| {
        join(many(&cx), async { cx.mark() }).await;
        Ok(())
    });
    let message = panic_message(&start(&mut driver));
    assert_contains(&message, &["cx.mark cannot be set", "set it before them"]);
}

#[test]
fn a_cancellation_ends_the_held_steps() {
    let mut driver = driver_of(async |cx: Cx| {
        let outcomes = many(&cx).await;
        Ok(outcomes[1_001].clone().unwrap_err().code)
    });
    start_all(&mut driver);
    let end = deliver(&mut driver, cancellation(1));
    assert_eq!(requested(&end), ["complete end#0"]);
    assert_eq!(run_output(&end), r#""CANCELLED""#);
}

#[test]
fn a_fold_waits_for_the_held_steps_that_the_function_has_not_awaited() {
    let mut driver =
        driver_of(async |cx: Cx| -> Result<(), Fail> { join(many(&cx), cx.fold(1)).await.1 });
    start_all(&mut driver);
    let ended =
        |entries: std::ops::Range<u32>| entries.map(|step| json_outcome(step, "0")).collect();
    let next = deliver(&mut driver, delivery(1, ended(0..1_000)));
    assert_eq!(
        requested(&next),
        ["step elsewhere#1000", "step elsewhere#1001"]
    );
    driver.handle_advanced(accepted(&next, vec![]));
    let last = deliver(&mut driver, delivery(2, ended(1_000..1_002)));
    assert_eq!(requested(&last), ["fold fold#0"]);
}

#[test]
fn a_replay_follows_the_kind_of_map_that_its_journal_has() {
    let plain = async |cx: Cx| Ok(cx.map(A, [1, 2]).await?);
    let with_queue = async |cx: Cx| Ok(cx.map(A, [1, 2]).queue("gpu").await?);
    let as_map = start(&mut driver_of(plain));
    let as_steps = start(&mut driver_of(with_queue));
    assert_eq!(requested(&as_map), ["map a#0"]);
    let steps = ["record cx.map.a#0", "step a#1", "step a#2"];
    assert_eq!(requested(&as_steps), steps);

    let ended = |entries: &[u32]| {
        delivery(
            1,
            entries
                .iter()
                .map(|entry| json_outcome(*entry, "7"))
                .collect(),
        )
    };
    let end = replay(with_queue, vec![row_of(&as_map), ended(&[1, 2, 0])]);
    assert_eq!(run_output(&end), "[7,7]");
    let end = replay(plain, vec![row_of(&as_steps), ended(&[1, 2])]);
    assert_eq!(run_output(&end), "[7,7]");
}
