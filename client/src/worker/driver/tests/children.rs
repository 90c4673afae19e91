//! Child runs: what a driver requests, and how it replays their results.

use super::*;
use crate::names::Workflow;

const SHIP: Workflow<u32, u32> = Workflow::new("ship");

fn requested_child(advance: &v1::Advance, nth: usize) -> v1::ChildIntent {
    match advance.intents[nth].kind.clone() {
        Some(intent::Kind::Child(child)) => child,
        other => panic!("{other:?} is not a child"),
    }
}

async fn one_child(cx: Cx) -> Result<u32, Fail> {
    Ok(cx.child(SHIP, 1).await?)
}

#[test]
fn each_child_has_an_id_and_its_output_is_replayed() {
    let two = async |cx: Cx| {
        let (first, last) = (cx.child(SHIP, 1), cx.child(SHIP, 2).id("order-7~last"));
        let (first, last) = futures::join!(first, last);
        Ok((first?, last?))
    };
    let first = start(&mut driver_of(two));
    assert_eq!(
        requested(&first),
        ["child child.ship#0", "child child.ship#1"]
    );
    let children = [0, 1].map(|nth| requested_child(&first, nth));
    assert!(!children[0].traceparent.is_empty(), "its span has a parent");
    let ids = children.map(|child| child.run_id);
    assert_eq!(ids, ["order-7~ship", "order-7~last"]);
    let outputs = vec![json_outcome(0, "10"), json_outcome(1, "20")];
    let next = replay(two, vec![row_of(&first), delivery(1, outputs)]);
    assert_eq!(run_output(&next), "[10,20]");
}

#[test]
fn a_parent_continues_from_memory_after_a_child_has_ended_while_it_started_another() {
    let three = async |cx: Cx| {
        let two = async {
            cx.child(SHIP, 1).await?;
            cx.child(SHIP, 2).await
        };
        let (last, other) = futures::join!(two, cx.child(SHIP, 3));
        Ok((last?, other?))
    };
    let mut driver = driver_of(three);
    let first = start(&mut driver);
    driver.handle_advanced(answer(&first, v1::AdvanceOutcome::Suspended));
    let ended = v1::JournalRow {
        seq: 1,
        outcomes: vec![json_outcome(0, "10")],
        ..Default::default()
    };
    let second = sent(driver.drive(v1::Drive {
        first_seq: 1,
        fence: 2,
        ..drive(vec![ended], vec![])
    }));
    assert_eq!(second.intents.len(), 1);
    let before_second = v1::JournalRow {
        seq: 2,
        ..delivery(1, vec![json_outcome(1, "30")])
    };
    let third = sent(driver.handle_advanced(v1::Advanced {
        deliveries: vec![before_second],
        ..accepted(&second, vec![])
    }));
    let actions = driver.handle_advanced(answer(&third, v1::AdvanceOutcome::Suspended));
    // Two rows for the Advances with intents, and one for each child that has ended.
    assert_eq!(
        (actions.next, driver.rows_seen()),
        (DriverState::Suspended, 4)
    );
}

#[test]
fn the_failure_of_a_child_names_it_and_its_cause() {
    let first = start(&mut driver_of(one_child));
    let failed = EntryOutcome::Failed(v1::StepFailed {
        code: "NO_STOCK".to_owned(),
        message: "sold out".to_owned(),
        attempts: 1,
    });
    let rows = vec![row_of(&first), delivery(1, vec![outcome(0, failed)])];
    let failure = run_failure(&replay(one_child, rows));
    assert_eq!(failure.code, "NO_STOCK");
    assert_eq!(failure.message, "child run order-7~ship: sold out");
}

#[test]
fn a_detached_child_keeps_the_id_that_the_journal_has() {
    let detached = async |cx: Cx| Ok(cx.child(SHIP, 1).detached().await?);
    let renamed = async |cx: Cx| Ok(cx.child(SHIP, 1).id("order-7~new").detached().await?);
    let first = start(&mut driver_of(detached));
    assert!(requested_child(&first, 0).detached);
    let rows = vec![row_of(&first), delivery(1, vec![json_outcome(0, "")])];
    assert_eq!(run_output(&replay(renamed, rows)), r#""order-7~ship""#);
}

#[test]
fn a_child_with_an_id_that_no_run_can_have_fails_and_its_parent_goes_on() {
    let named = async |cx: Cx| {
        let attached = cx.child(SHIP, 1).id("order\t7").await.unwrap_err();
        let detached = cx.child(SHIP, 1).detached().id("").await.unwrap_err();
        cx.step(A, 1).await?;
        Ok((attached.code, attached.message, detached.message))
    };
    let first = start(&mut driver_of(named));
    let refused = ["record cx.refused_child#0", "record cx.refused_child#1"];
    assert_eq!(requested(&first), [refused[0], refused[1], "step a#0"]);
    let rows = vec![row_of(&first), delivery(1, vec![json_outcome(2, "1")])];
    let output = run_output(&replay(named, rows));
    let expected = ["CHILD_ID_INVALID", "U+0009", "must not be empty"];
    assert_contains(&output, &expected);
}

#[test]
fn a_child_whose_id_an_earlier_release_has_refused_is_refused_in_every_replay() {
    let named = async |cx: Cx| {
        Ok(cx
            .child(SHIP, 1)
            .detached()
            .id("Ko\u{308}ln 7")
            .await
            .is_ok())
    };
    let new = start(&mut driver_of(named));
    assert_eq!(requested_child(&new, 0).run_id, "K\u{f6}ln 7");
    let refused = async |cx: Cx| Ok(cx.child(SHIP, 1).detached().id("").await.is_ok());
    let mut old = start(&mut driver_of(refused));
    old.intents.truncate(1);
    assert_eq!(requested(&old), ["record cx.refused_child#0"]);
    let replayed = replay(named, vec![row_of(&old)]);
    assert_eq!(run_output(&replayed), "false");
}

#[test]
fn an_input_that_is_too_large_is_refused_by_name() {
    const KEEP: Workflow<String, u32> = Workflow::new("keep");
    let of_size = |bytes: usize| {
        let large = async move |cx: Cx| Ok(cx.child(KEEP, "x".repeat(bytes)).await?);
        start(&mut driver_of(large))
    };
    let input = requested_child(&of_size(300_000), 0).input;
    assert_eq!(input.len(), 300_002);
    let refused = panic_message(&of_size(33 << 20));
    let size = "the input of a child run of workflow keep has 34603010 bytes as JSON, and at most 33554432";
    assert_contains(&refused, &[size]);
}

#[test]
fn a_changed_function_that_starts_other_children_does_not_fit_the_journal() {
    let first = start(&mut driver_of(one_child));
    let other_input = async |cx: Cx| Ok(cx.child(SHIP, 2).await?);
    let diverged = divergence(&replay(other_input, vec![row_of(&first)]));
    assert_eq!(diverged.expected, "a child run of workflow ship");
    assert_contains(&diverged.got, &["with a different input"]);
    let step = async |cx: Cx| Ok(cx.step(A, 1).await?);
    let journal = drive(vec![row_of(&first)], vec![]);
    let misfit = driver_of(step).find_misfit(journal).unwrap();
    let diverged = misfit.diverged.unwrap();
    let texts = (diverged.expected.as_str(), diverged.got.as_str());
    assert_eq!(texts, ("a child run of workflow ship", "step a"));
}
