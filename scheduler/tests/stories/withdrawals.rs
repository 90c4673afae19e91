//! What a workflow withdraws besides steps, timers and waits: maps and child runs.

use holdfast_scheduler::views::AnyRun;

use super::{children::last_outcomes, maps::map, restarts::restart, *};

/// Begins the run `order-1` with these operations, and lets its worker continue after a second.
fn one_second_after(operations: Vec<OperationKind>) -> (Story, RunId, SessionId, Driver) {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], operations);
    story.wait(1_000).fire_timers();
    if story.live_run(&id).driver.lease.is_none() {
        driver = story.drive(&id, worker);
    }
    (story, id, worker, driver)
}

fn withdraw_child(operation: u32, id: &str) -> OperationKind {
    OperationKind::Withdraw(Withdrawal {
        operations: vec![OperationNo(operation)],
        waits: vec![],
        children: vec![run_id(id)],
    })
}

#[test]
fn a_child_run_that_lost_a_race_is_cancelled_and_its_parent_goes_on() {
    let (mut story, id, _, mut driver) = one_second_after(vec![child("ship"), sleep(1_000)]);
    let go = wait_for("go", None);
    story.advance(&mut driver, vec![], vec![withdraw_child(0, "ship"), go]);
    story.fire_timers();
    let AnyRun::Final(ship) = story.run(&run_id("ship")) else {
        panic!("the child is open")
    };
    let reason = "its parent order-1 does not need it any more";
    assert_eq!(ship.end, End::Cancelled(reason.into()));
    let parent = story.live_run(&id);
    assert_eq!((parent.children.open, parent.children.withdrawn), (0, 0));
    assert_eq!(
        story.status(&id),
        Status::Waiting,
        "its result does not wake the parent"
    );
}

#[test]
fn a_child_run_is_withdrawn_once_and_a_detached_one_never() {
    let mail = OperationKind::Child(ChildSpec {
        detached: true,
        ..child_spec("mail")
    });
    let begun = vec![child("ship"), mail, sleep(1_000)];
    let (mut story, id, _, mut driver) = one_second_after(begun);
    let both = OperationKind::Withdraw(Withdrawal {
        operations: vec![OperationNo(0), OperationNo(1)],
        waits: vec![],
        children: ["ship", "ship", "mail"].map(run_id).to_vec(),
    });
    story.advance(&mut driver, vec![], vec![both, wait_for("go", None)]);
    assert_eq!(story.live_run(&id).children.withdrawn, 1);
    story.fire_timers();
    assert_eq!(story.status(&run_id("ship")), Status::Cancelled);
    assert_eq!(story.status(&run_id("mail")), Status::Ready);
}

#[test]
fn a_withdrawn_operation_whose_child_was_refused_cancels_no_other_child_with_its_id() {
    let begun = vec![child("ship"), child("ship"), sleep(1_000)];
    let (mut story, id, worker, mut driver) = one_second_after(begun);
    let go = wait_for("go", None);
    story.advance(&mut driver, vec![], vec![withdraw_child(1, "ship"), go]);
    assert_eq!(story.live_run(&id).children.withdrawn, 0);
    story.fire_timers();
    let ship = run_id("ship");
    let mut driver = story.drive(&ship, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(story.status(&ship), Status::Completed);
    let output = Outcome::Done(bytes("\"done\""));
    assert_eq!(last_outcomes(&story, &id), [(OperationNo(0), output)]);
}

#[test]
fn a_child_run_that_lost_a_race_goes_on_after_a_person_has_restarted_it() {
    let (mut story, _, _, mut driver) = one_second_after(vec![child("ship"), sleep(1_000)]);
    let go = wait_for("go", None);
    story.advance(&mut driver, vec![], vec![withdraw_child(0, "ship"), go]);
    story.fire_timers();
    let ship = run_id("ship");
    assert_eq!(story.status(&ship), Status::Cancelled);
    restart(&mut story, &ship, None, "again");
    story.fire_timers();
    assert_eq!(story.status(&ship), Status::Ready);
}

#[test]
fn a_map_that_lost_a_race_begins_no_item_and_ends_after_those_in_progress() {
    let items = OperationKind::Map(Box::new(map(5, 2)));
    let (mut story, id, _, mut driver) = one_second_after(vec![items, sleep(1_000)]);
    story.advance(&mut driver, vec![], vec![withdraw(&[0], &[])]);
    let is_stop = |effect: &&Effect| matches!(effect, Effect::Stop { .. });
    assert_eq!(story.effects.iter().filter(is_stop).count(), 2);
    let ended = vec![driver.result(1, AttemptOutcome::Stopped), driver.done(2)];
    story.advance(&mut driver, ended, vec![]);
    let outcomes = last_outcomes(&story, &id);
    assert!(
        matches!(outcomes[..], [(OperationNo(0), Outcome::Cancelled(_))]),
        "{outcomes:?}"
    );
    assert!(story.live_run(&id).maps.is_empty());
}

#[test]
fn an_item_of_a_map_that_lost_a_race_is_not_tried_again_and_pauses_nothing() {
    let mut items = map(5, 2);
    items.step.retry.max_attempts = Some(1);
    let (mut story, id, _, mut driver) =
        one_second_after(vec![OperationKind::Map(Box::new(items)), sleep(1_000)]);
    story.advance(&mut driver, vec![], vec![withdraw(&[0], &[])]);
    let failed = vec![driver.failed(1), driver.failed(2)];
    story.advance(&mut driver, failed, vec![]);
    assert_eq!(story.status(&id), Status::Running);
    assert!(story.live_run(&id).maps.is_empty());
}

#[test]
fn an_item_is_withdrawn_only_together_with_its_map() {
    let items = OperationKind::Map(Box::new(map(2, 2)));
    let (mut story, id, _, mut driver) = one_second_after(vec![items, sleep(1_000)]);
    story.advance(&mut driver, vec![], vec![withdraw(&[1], &[])]);
    let is_stop = |effect: &Effect| matches!(effect, Effect::Stop { .. });
    assert!(!story.effects.iter().any(is_stop));
    let both = vec![driver.done(1), driver.done(2)];
    story.advance(&mut driver, both, vec![]);
    let done = Outcome::Done(bytes(r#"{"done":2,"failed":0}"#));
    assert_eq!(last_outcomes(&story, &id), [(OperationNo(0), done)]);
}

#[test]
fn requested_undos_begin_after_the_child_runs_have_ended() {
    let begun = vec![charge(), child("ship"), sleep(1_000)];
    let (mut story, id, worker, mut driver) = one_second_after(begun);
    let mut ship = story.drive(&run_id("ship"), worker);
    story.advance(&mut ship, vec![], vec![charge()]);
    let charged = ship.done(0);
    story.advance(&mut ship, vec![charged], vec![wait_for("go", None)]);

    let charged = driver.done(0);
    let undone = vec![withdraw_child(1, "ship"), undo_to(0)];
    story.advance(&mut driver, vec![charged], undone);
    let reply = story.advance(&mut driver, vec![], vec![]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    let undo = Work::Undo(id.clone(), OperationNo(0));
    assert_eq!(story.grant(undo, worker), Reply::NothingToDo);
    let explained = story.explain(&id);
    assert!(explained.contains("child run ship"), "{explained}");
    story.fire_timers();
    story.undo(&run_id("ship"), 0, worker);
    assert_eq!(story.status(&run_id("ship")), Status::Cancelled);
    story.undo(&id, 0, worker);
    let undone = Outcome::Done(bytes("null"));
    assert_eq!(last_outcomes(&story, &id), [(OperationNo(4), undone)]);
}

#[test]
fn a_workflow_that_undoes_some_steps_continues_after_the_end_of_its_withdrawn_child_runs() {
    let (mut story, id, _, mut driver) = one_second_after(vec![child("ship"), sleep(1_000)]);
    let undone = vec![withdraw_child(0, "ship"), undo_to(0)];
    story.advance(&mut driver, vec![], undone);
    assert!(story.live_run(&id).open.contains_key(&OperationNo(3)));
    story.fire_timers();
    let undone = Outcome::Done(bytes("null"));
    assert_eq!(last_outcomes(&story, &id), [(OperationNo(3), undone)]);
}

#[test]
fn child_runs_since_a_mark_are_cancelled_even_if_the_run_has_folded_since() {
    let mark = OperationKind::Record(bytes("null"));
    let begun = vec![child("label"), mark, child("ship"), sleep(1_000)];
    let (mut story, id, worker, mut driver) = one_second_after(begun);
    story.advance(&mut driver, vec![], vec![fold("1")]);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![undo_to(1)]);
    story.fire_timers();
    assert_eq!(story.status(&run_id("ship")), Status::Cancelled);
    assert_eq!(story.status(&run_id("label")), Status::Ready);
    let undone = Outcome::Done(bytes("null"));
    assert_eq!(last_outcomes(&story, &id), [(OperationNo(5), undone)]);
}

#[test]
fn one_command_withdraws_only_some_of_the_child_runs_since_a_mark() {
    let ship = |n: u32| child(&format!("ship-{n}"));
    let begun = (0..100).map(ship).chain([sleep(1_000)]);
    let (mut story, id, worker, mut driver) = one_second_after(begun.collect());
    let folded = (100..200).map(ship).chain([fold("1")]);
    story.advance(&mut driver, vec![], folded.collect());
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![undo_to(0)]);
    assert_eq!(story.live_run(&id).children.withdrawn, 128);
    while let Reply::Processed { has_more: true, .. } = story.fire_timers() {}
    let run = story.live_run(&id);
    assert_eq!((run.children.open, run.open.len()), (0, 0));
}

#[test]
fn a_map_since_the_mark_ends_before_the_workflow_continues() {
    let items = OperationKind::Map(Box::new(map(5, 1)));
    let (mut story, id, _, mut driver) = one_second_after(vec![items, sleep(1_000)]);
    story.advance(&mut driver, vec![], vec![undo_to(0)]);
    assert_eq!(story.live_run(&id).open.len(), 2, "an item and the request");
    let stopped = driver.result(1, AttemptOutcome::Stopped);
    story.advance(&mut driver, vec![stopped], vec![]);
    let undone = Outcome::Done(bytes("null"));
    assert_eq!(last_outcomes(&story, &id), [(OperationNo(7), undone)]);
}

#[test]
fn a_fold_keeps_child_runs_and_the_steps_that_have_lost_a_race() {
    let elsewhere = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        undo: Some(name("unship")),
        ..step("ship")
    });
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let begun = vec![elsewhere, child("label"), sleep(1_000)];
    story.advance(&mut driver, vec![], begun);
    let shipping = Work::Step(id.clone(), OperationNo(0));
    assert_eq!(story.grant(shipping, worker), Reply::Done);
    let fence = story.granted_fence();
    story.wait(1_000).fire_timers();
    let mut driver = story.drive(&id, worker);
    let folded = vec![withdraw(&[0], &[]), fold("1")];
    let reply = story.advance(&mut driver, vec![], folded);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Superseded);
    let run = story.live_run(&id);
    assert!(run.open.keys().eq(&[OperationNo(0)]), "{:?}", run.open);
    assert_eq!(run.children.open, 1);

    story.report(&id, 0, fence, AttemptOutcome::Done(bytes("7")));
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    story.fire_timers();
    assert_eq!(story.status(&run_id("label")), Status::Cancelled);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Completed);
}
