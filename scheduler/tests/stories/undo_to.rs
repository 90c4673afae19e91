//! How a workflow undoes some of its steps and goes on.

use super::*;

fn mark() -> OperationKind {
    OperationKind::Record(bytes("null"))
}

/// A run that undoes its second step, which is entry 2, and a worker.
fn undoing_one_of_two() -> (Story, RunId, SessionId) {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge(), mark(), charge()]);
    let done = vec![driver.done(0), driver.done(2)];
    story.advance(&mut driver, done, vec![undo_to(1)]);
    (story, id, worker)
}

/// Executes the undo of entry 2 with this outcome.
fn end_undo(story: &mut Story, id: &RunId, worker: SessionId, outcome: AttemptOutcome) {
    let undo = Work::Undo(id.clone(), OperationNo(2));
    assert_eq!(story.grant(undo, worker), Reply::Done);
    let fence = story.granted_fence();
    story.report(id, 2, fence, outcome);
}

fn terminal() -> AttemptOutcome {
    AttemptOutcome::Terminal {
        code: "GONE".into(),
        message: "no card".into(),
    }
}

#[test]
fn steps_since_a_mark_are_undone_in_reverse_order_and_then_the_workflow_continues() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let operations = vec![charge(), mark(), charge(), charge()];
    story.advance(&mut driver, vec![], operations);
    let done = vec![driver.done(0), driver.done(2), driver.done(3)];
    let reply = story.advance(&mut driver, done, vec![undo_to(1)]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    let undos = [(0, "will run on failure"), (2, "queued"), (3, "queued")];
    let undos = undos.map(|(step, state)| format!("undo refund of charge (#{step}): {state}"));
    assert_eq!(story.explanation(&id).evidence, undos);
    let undo = |operation| Work::Undo(id.clone(), OperationNo(operation));
    assert_eq!(story.grant(undo(2), worker), Reply::NothingToDo);
    story.undo(&id, 3, worker);
    assert_eq!(story.status(&id), Status::Waiting);
    story.undo(&id, 2, worker);

    assert_eq!(story.status(&id), Status::Ready);
    let last = story.journal(&id).pop().unwrap();
    let undone = (OperationNo(4), Outcome::Done(bytes("null")));
    assert_eq!(last.outcomes, [undone]);
    assert_eq!(story.grant(undo(0), worker), Reply::NothingToDo);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(story.status(&id), Status::Completed);
}

#[test]
fn a_run_that_fails_later_undoes_only_the_rest() {
    let (mut story, id, worker) = undoing_one_of_two();
    story.undo(&id, 2, worker);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("NO")]);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Failed);
}

#[test]
fn without_steps_since_the_mark_the_workflow_continues_at_once() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let reply = story.advance(&mut driver, vec![], vec![mark(), undo_to(0)]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
    let Reply::Advanced(advanced) = &reply else {
        panic!("{reply:?}")
    };
    let undone = (OperationNo(1), Outcome::Done(bytes("null")));
    assert_eq!(advanced.deliveries[0].outcomes, [undone]);
}

#[test]
fn steps_in_flight_since_the_mark_are_stopped_first_and_earlier_ones_go_on() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let ship = OperationKind::Step(step("ship"));
    let operations = vec![charge(), mark(), charge(), ship];
    story.advance(&mut driver, vec![], operations);
    story.advance(&mut driver, vec![], vec![undo_to(1)]);
    let run = story.live_run(&id);
    let stopped = run.steps().filter(|(_, step)| step.withdrawn);
    let stopped: Vec<u32> = stopped.map(|(operation, _)| operation.0).collect();
    assert_eq!(stopped, [2, 3]);

    let undo = Work::Undo(id.clone(), OperationNo(2));
    assert_eq!(story.grant(undo, worker), Reply::NothingToDo);
    let stopped = driver.result(2, AttemptOutcome::Stopped);
    story.advance(&mut driver, vec![stopped], vec![]);
    story.undo(&id, 2, worker);
    let is_undoing = |story: &Story| story.live_run(&id).open.contains_key(&OperationNo(4));
    assert!(is_undoing(&story), "step 3 is still in flight");
    let stopped = driver.result(3, AttemptOutcome::Stopped);
    story.advance(&mut driver, vec![stopped], vec![]);
    assert!(!is_undoing(&story), "only step 0 is still in flight");
}

#[test]
fn a_run_that_awaits_only_undos_since_its_last_fold_continues_after_them() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![undo_to(0), fold("1")]);
    let mut driver = story.drive(&id, worker);
    let reply = story.advance(&mut driver, vec![], vec![]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Ready);
}

#[test]
fn an_undo_in_progress_ends_before_that_of_a_newer_step_begins() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![undo_to(0), charge()]);
    let undo = |operation| Work::Undo(id.clone(), OperationNo(operation));
    assert_eq!(story.grant(undo(0), worker), Reply::Done);
    let fence = story.granted_fence();
    let done = driver.done(2);
    story.advance(&mut driver, vec![done], vec![]);
    story.cancel(&id);
    assert_eq!(story.grant(undo(2), worker), Reply::NothingToDo);
    story.report(&id, 0, fence, AttemptOutcome::Done(bytes("null")));
    story.undo(&id, 2, worker);
    assert_eq!(story.status(&id), Status::Cancelled);
}

#[test]
fn an_undo_that_fails_is_retried_while_the_run_waits_for_it() {
    let (mut story, id, worker) = undoing_one_of_two();
    let failed = AttemptOutcome::Retryable {
        message: "503".into(),
        after: Some(Millis(5_000)),
        not_yet: false,
    };
    end_undo(&mut story, &id, worker, failed);
    let why = story.explain(&id);
    let expected = "undoing steps as its function requested: refund failed, retrying in 5 s: 503";
    assert_eq!(why, expected);
    story.wait(5_000).fire_timers();
    story.undo(&id, 2, worker);
    assert_eq!(story.status(&id), Status::Ready);
}

#[test]
fn a_stuck_undo_pauses_the_run_and_a_resumed_run_continues_after_it() {
    let (mut story, id, worker) = undoing_one_of_two();
    end_undo(&mut story, &id, worker, terminal());
    assert_eq!(story.status(&id), Status::Paused);
    let change = story.change(&id, "resume-1");
    story.send(RunAction::Resume.command(change));
    story.undo(&id, 2, worker);
    assert_eq!(story.status(&id), Status::Ready);
}

#[test]
fn a_person_retries_a_stuck_undo_by_its_own_name() {
    let (mut story, id, worker) = undoing_one_of_two();
    end_undo(&mut story, &id, worker, terminal());
    let mut retry = |step: &str| {
        story.send(ClientCommand::RetryNow(RetryNow {
            run: id.clone(),
            step: Some(name(step)),
            request: RequestId::new(step).unwrap(),
        }))
    };
    let refused = retry("charge");
    let is_refused = matches!(refused, Reply::Rejected(Rejected::NotNow { .. }));
    assert!(is_refused, "{refused:?}");
    assert_eq!(retry("refund"), Reply::Changed(Status::Ready));
    story.undo(&id, 2, worker);
}

#[test]
fn an_undo_that_may_have_happened_is_not_repeated_before_a_person_has_decided() {
    let (mut story, id, worker) = undoing_one_of_two();
    let unsure = AttemptOutcome::Unsure("its output has 40000000 bytes".into());
    end_undo(&mut story, &id, worker, unsure);
    assert_eq!(story.status(&id), Status::Paused);
    let why = story.explain(&id);
    assert!(why.contains("40000000 bytes"), "{why}");
    story.wait(100_000_000).fire_timers();
    let undo = Work::Undo(id.clone(), OperationNo(2));
    assert_eq!(story.grant(undo, worker), Reply::NothingToDo);
}

#[test]
fn a_run_that_is_cancelled_while_an_undo_is_stuck_tries_it_again() {
    let (mut story, id, worker) = undoing_one_of_two();
    end_undo(&mut story, &id, worker, terminal());
    assert_eq!(story.cancel(&id), Reply::Changed(Status::Undoing));
    story.undo(&id, 2, worker);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Cancelled);
}

#[test]
fn a_person_can_mark_a_stuck_undo_as_completed() {
    let (mut story, id, worker) = undoing_one_of_two();
    end_undo(&mut story, &id, worker, terminal());
    let reply = story.send(ClientCommand::CompleteStep(CompleteStep {
        run: id.clone(),
        step: StepSelector::Entry(OperationNo(2)),
        outcome: StatedOutcome::Done(bytes("")),
        by: "mia".into(),
        reason: String::new(),
        request: RequestId::new("settle-1").unwrap(),
    }));
    assert_eq!(reply, Reply::Changed(Status::Ready));
}
