//! Values that steps save for their next attempts, such as the id of a job that runs elsewhere.

use holdfast_scheduler::{bounds, levels, values::step::Attempts};

use super::{deploys::move_now, *};

/// Begins with a run whose step `charge` is being executed by worker `w1`.
fn running_step() -> (Story, SessionId, Driver) {
    running_step_in(Story::new())
}

fn running_step_in(mut story: Story) -> (Story, SessionId, Driver) {
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    (story, worker, driver)
}

/// Saves the first value of an attempt at operation 0.
fn save(story: &mut Story, id: &RunId, fence: Fence, value: &str) -> Reply {
    story.send(ClientCommand::SaveValue(SaveValue {
        run: id.clone(),
        operation: OperationNo(0),
        fence,
        number: 1,
        value: bytes(value),
    }))
}

fn attempts(story: &Story, id: &RunId) -> Attempts {
    let run = story.live_run(id);
    run.step(OperationNo(0)).unwrap().attempts.clone()
}

#[test]
fn a_saved_value_reaches_every_later_attempt() {
    let (mut story, worker, mut driver) = running_step();
    let id = driver.run.clone();
    assert_eq!(driver.grants[0].saved, None);
    let saved = save(&mut story, &id, driver.grants[0].fence, "job-1");
    assert_eq!(saved, Reply::Done);

    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    story.wait(100).fire_timers();
    let second = story.drive(&id, worker);
    assert_eq!(second.grants[0].saved, Some(bytes("job-1")));

    story.lose_worker(worker);
    story.elect_leader();
    let worker = story.worker("w2");
    let third = story.drive(&id, worker);
    assert_eq!(third.grants[0].attempt, 3);
    assert_eq!(third.grants[0].saved, Some(bytes("job-1")));
}

#[test]
fn a_saved_value_reaches_the_next_attempt_after_the_run_has_moved_to_another_version() {
    let (mut story, _, mut driver) = running_step();
    let id = driver.run.clone();
    save(&mut story, &id, driver.grants[0].fence, "job-1");
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    let worker = story.worker_for("w2", &[("order", 2)]);
    let moved = move_now(&story, &id, 2);
    let reply = story.send(ClientCommand::MoveRun(moved));
    assert!(matches!(reply, Reply::Changed(_)), "{reply:?}");
    story.wait(100).fire_timers();
    let next = story.drive(&id, worker);
    assert_eq!(next.grants[0].saved, Some(bytes("job-1")));
}

#[test]
fn a_value_of_an_attempt_that_was_replaced_is_refused_and_changes_nothing() {
    let (mut story, worker, driver) = running_step();
    let (id, old) = (driver.run.clone(), driver.grants[0].fence);
    story.lose_worker(worker);
    let worker = story.worker("w2");
    let next = story.drive(&id, worker);
    save(&mut story, &id, next.grants[0].fence, "job-2");
    let before = story.live_run(&id);
    let refused = save(&mut story, &id, old, "job-1");
    assert_eq!(refused, Reply::Rejected(Rejected::StaleFence(old)));
    assert_eq!(story.live_run(&id), before);
}

#[test]
fn saving_a_value_counts_neither_as_an_attempt_nor_as_a_failure() {
    let (mut story, _, driver) = running_step();
    let id = driver.run.clone();
    let before = attempts(&story, &id);
    story.wait(1_000);
    save(&mut story, &id, driver.grants[0].fence, "job-1");
    let after = attempts(&story, &id);
    assert_eq!(after.saved_value(), Some(&bytes("job-1")));
    let without_value = Attempts {
        saved: None,
        ..after
    };
    assert_eq!(without_value, before);
}

#[test]
fn a_saved_value_has_a_maximum() {
    let (mut story, _, driver) = running_step();
    let (id, fence) = (driver.run.clone(), driver.grants[0].fence);
    let fits = "x".repeat(bounds::SAVED_BYTES_MAX);
    assert_eq!(save(&mut story, &id, fence, &fits), Reply::Done);
    let refused = save(&mut story, &id, fence, &format!("{fits}x"));
    let Reply::Rejected(Rejected::TooLarge { what, max, .. }) = refused else {
        panic!("{refused:?}")
    };
    assert_eq!(what, "the saved value of a step");
    assert_eq!(max, bounds::SAVED_BYTES_MAX as u64);
}

#[test]
fn a_completed_step_leaves_no_saved_value() {
    let (mut story, _, mut driver) = running_step();
    let id = driver.run.clone();
    save(&mut story, &id, driver.grants[0].fence, "job-1");
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![wait_for("go", None)]);
    let run = story.live_run(&id);
    assert!(run.step(OperationNo(0)).is_none());
    assert_eq!(run.undos[0].saved_by_step, None);
}

#[test]
fn the_undo_of_a_completed_step_gets_the_mark_of_once() {
    let mark = r#""holdfast.once""#;
    for (level, kept) in [
        (levels::RELEASE_0_5_0, None),
        (levels::MARK_OF_ONCE_KEPT, Some(bytes(mark))),
    ] {
        let (mut story, _, mut driver) = running_step_in(Story::with_level(level));
        let id = driver.run.clone();
        save(&mut story, &id, driver.grants[0].fence, mark);
        let done = driver.done(0);
        story.advance(&mut driver, vec![done], vec![wait_for("go", None)]);
        assert_eq!(story.live_run(&id).undos[0].saved_by_step, kept);
    }
}

#[test]
fn the_undo_of_a_step_without_an_output_gets_its_saved_value_and_may_save_one_of_its_own() {
    let (mut story, worker, mut driver) = running_step();
    let id = driver.run.clone();
    save(&mut story, &id, driver.grants[0].fence, "job-1");
    story.cancel(&id);
    let stopped = driver.result(0, AttemptOutcome::Stopped);
    story.advance(&mut driver, vec![stopped], vec![]);
    let work = Work::Undo(id.clone(), OperationNo(0));
    assert_eq!(story.grant(work, worker), Reply::Done);
    let fence = story.granted_fence();
    assert_eq!(save(&mut story, &id, fence, "refund-1"), Reply::Done);
    let undo = story.live_run(&id).undos[0].clone();
    assert_eq!(undo.saved_by_step, Some(bytes("job-1")));
    let attempts = undo.attempts.unwrap();
    assert_eq!(attempts.saved_value(), Some(&bytes("refund-1")));
    story.report(&id, 0, fence, AttemptOutcome::Done(bytes("null")));
    assert_eq!(story.status(&id), Status::Cancelled);
}

#[test]
fn an_explanation_says_that_a_step_has_saved_a_value_but_not_which() {
    let (mut story, _, driver) = running_step();
    let id = driver.run.clone();
    save(&mut story, &id, driver.grants[0].fence, "job-1");
    let evidence = story.explanation(&id).evidence;
    let expected = "charge: attempt 1 running, with a saved value";
    assert_eq!(evidence[0], expected, "{evidence:?}");
    assert!(!evidence.concat().contains("job-1"));
}
