//! Maps: one operation for many items, whose outputs the function gets with the journal.

use super::*;

async fn map(cx: Cx) -> Result<Vec<u32>, Fail> {
    Ok(cx.map(A, [1, 2, 3]).max_in_flight(2).await?)
}

async fn map_then_step(cx: Cx) -> Result<u32, Fail> {
    let outputs = cx.map(A, [1, 2, 3]).await?;
    Ok(cx.step(B, outputs.iter().sum()).await?)
}

/// A delivery with outcomes of items of the map with entry 0.
fn end_of_items(items: Vec<v1::Outcome>, map: Option<v1::Outcome>) -> v1::JournalRow {
    v1::JournalRow {
        items: Some(v1::ItemOutcomes {
            entry: 0,
            outcomes: items,
            done: 0,
        }),
        ..delivery(1, map.into_iter().collect())
    }
}

/// All items are done, and the last one was the first to end.
fn completed() -> v1::JournalRow {
    let items = [
        json_outcome(3, "30"),
        json_outcome(1, "10"),
        json_outcome(2, "20"),
    ];
    end_of_items(
        items.to_vec(),
        Some(json_outcome(0, r#"{"done":3,"failed":0}"#)),
    )
}

#[test]
fn a_map_is_one_operation_and_its_outputs_have_the_order_of_its_items() {
    let mut driver = driver_of(map);
    let first = start(&mut driver);
    assert_eq!(requested(&first), ["map a#0"]);
    let actions = driver.handle_advanced(accepted(&first, vec![grant(1, 10), grant(2, 11)]));
    assert_eq!(actions.start.len(), 2);
    driver.add_result(done(2, 11, "20"));
    let second = next_advance(&mut driver);
    assert!(second.intents.is_empty(), "the map has not ended");
    let answer = v1::Advanced {
        deliveries: vec![completed()],
        ..accepted(&second, vec![])
    };
    let last = sent(driver.handle_advanced(answer));
    assert_eq!(run_output(&last), "[10,20,30]");
}

#[test]
fn the_next_operation_has_the_number_after_the_last_item() {
    let mut driver = driver_of(map_then_step);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let second = sent(driver.handle_news(news(vec![completed()], vec![])));
    assert_eq!(second.intents[0].entry, 4);
    let replayed = replay(map_then_step, vec![row_of(&first), completed()]);
    assert_eq!(replayed.intents, second.intents);
}

#[test]
fn a_failed_map_names_its_item() {
    let failed = |entry, message: &str| {
        let failure = v1::StepFailed {
            code: "DARK".to_owned(),
            message: message.to_owned(),
            attempts: 1,
        };
        outcome(entry, EntryOutcome::Failed(failure))
    };
    let which_item = async |cx: Cx| {
        let failed = cx.map(A, [1, 2, 3]).await.unwrap_err();
        Ok((failed.item, failed.message))
    };
    let first = start(&mut driver_of(which_item));
    let items = vec![json_outcome(1, "10"), failed(2, "no light")];
    let end = end_of_items(items, Some(failed(0, "item 1: no light")));
    let last = replay(which_item, vec![row_of(&first), end]);
    assert_eq!(run_output(&last), r#"[1,"item 1: no light"]"#);
}

#[test]
fn a_map_that_settles_returns_all_outcomes() {
    let count = async |cx: Cx| {
        let outcomes = cx.map(A, [1, 2]).settle().await?;
        let failed = outcomes.iter().filter(|outcome| outcome.is_err());
        Ok((outcomes.len(), failed.count()))
    };
    let first = start(&mut driver_of(count));
    let failure = EntryOutcome::Failed(v1::StepFailed::default());
    let items = vec![outcome(2, failure), json_outcome(1, "10")];
    let end = end_of_items(items, Some(json_outcome(0, r#"{"done":1,"failed":1}"#)));
    let last = replay(count, vec![row_of(&first), end]);
    assert_eq!(run_output(&last), "[2,1]");
}

#[test]
fn a_replay_notices_that_an_item_has_changed() {
    let other = async |cx: Cx| Ok(cx.map(A, [1, 2, 4]).await?);
    let first = start(&mut driver_of(map));
    let diverged = divergence(&replay(other, vec![row_of(&first)]));
    assert_eq!(diverged.expected, "a map over step a");
    assert_contains(&diverged.got, &["a map over step a with a different input"]);
}

#[test]
fn a_worker_that_shuts_down_finishes_the_items_in_progress_and_returns_the_run() {
    let mut driver = driver_of(map);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![grant(1, 10)]));
    driver.leave(LeftSteps::Items);
    let actions = driver.handle_news(news(vec![], vec![grant(2, 11)]));
    assert!(actions.start.is_empty());
    assert_eq!(actions.next, DriverState::Active, "item 1 is in progress");
    driver.add_result(done(1, 10, "10"));
    let second = next_advance(&mut driver);
    let actions = driver.handle_advanced(accepted(&second, vec![grant(3, 12)]));
    assert!(actions.start.is_empty() && actions.advance.is_none());
    assert_eq!(actions.next, DriverState::Left);
}
