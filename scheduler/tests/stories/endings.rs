//! How runs end, and which steps are undone before that.

use super::*;

#[test]
fn a_failing_run_undoes_its_steps_in_reverse_order() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let ship = OperationKind::Step(StepSpec {
        undo: Some(name("unship")),
        ..step("ship")
    });
    story.advance(&mut driver, vec![], vec![charge(), ship]);
    let done = vec![driver.done(0), driver.done(1)];
    story.advance(&mut driver, done, vec![fail("REJECTED")]);
    assert_eq!(story.status(&id), Status::Undoing);
    assert_eq!(
        story.grant(Work::Undo(id.clone(), OperationNo(0)), worker),
        Reply::NothingToDo
    );
    story.undo(&id, 1, worker);
    assert_eq!(story.status(&id), Status::Undoing);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Failed);
}

#[test]
fn an_undo_receives_the_output_of_its_step() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge(), charge()]);
    let charged = driver.result(0, AttemptOutcome::Done(bytes("\"receipt-1\"")));
    story.advance(&mut driver, vec![charged], vec![]);
    // The second charge completes while the run is already ending.
    story.cancel(&id);
    let charged = driver.result(1, AttemptOutcome::Done(bytes("\"receipt-2\"")));
    story.advance(&mut driver, vec![charged], vec![]);
    let run = story.live_run(&id);
    for (operation, receipt) in [(0, "\"receipt-1\""), (1, "\"receipt-2\"")] {
        let operation = OperationNo(operation);
        let seq = run.undo(operation).unwrap().output_seq.unwrap();
        let row = story.rows.journal_row(&id, run.generation, seq);
        let outcomes = &row.unwrap().unwrap().outcomes;
        assert_eq!(*outcomes, [(operation, Outcome::Done(bytes(receipt)))]);
    }
}

#[test]
fn cancel_waits_for_a_running_step_before_it_undoes_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    assert_eq!(story.cancel(&id), Reply::Changed(Status::Undoing));
    let cancel = story.journal(&id).pop().unwrap().cancel;
    assert_eq!(cancel.as_deref(), Some("because"), "the workflow sees it");
    assert_eq!(
        story.explain(&id),
        "undoing after a cancellation: refund is waiting for charge to finish"
    );
    assert_eq!(
        story.grant(Work::Undo(id.clone(), OperationNo(0)), worker),
        Reply::NothingToDo
    );
    let done = driver.done(0);
    let reply = story.advance(&mut driver, vec![done], vec![complete()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Cancelled);
}

#[test]
fn a_workflow_that_fails_while_a_step_is_granted_again_ends_after_the_step() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let ship = OperationKind::Step(step("ship"));
    story.advance(&mut driver, vec![], vec![charge(), ship]);
    let failed = driver.failed(1);
    story.advance(&mut driver, vec![failed], vec![]);
    story.wait(100).fire_timers();
    let again = Work::Step(id.clone(), OperationNo(1));
    assert_eq!(story.grant(again, worker), Reply::Done);
    let fence = story.granted_fence();
    // The driver has not seen this grant yet when the workflow fails.
    let done = driver.done(0);
    let reply = story.advance(&mut driver, vec![done], vec![fail("NO")]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Interrupted);
    let handed_back = StepResult {
        operation: OperationNo(1),
        fence,
        outcome: AttemptOutcome::Stopped,
        traceback: String::new(),
        has_read_key: false,
    };
    let reply = story.advance(&mut driver, vec![handed_back], vec![]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Failed);
}

#[test]
fn a_cancelled_run_is_undone_even_if_its_worker_is_lost() {
    let mut story = Story::new();
    let (a, b) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, a);
    story.advance(&mut driver, vec![], vec![charge()]);
    story.cancel(&id);
    story.lose_worker(a);
    story.undo(&id, 0, b);
    assert_eq!(story.status(&id), Status::Cancelled);
}

#[test]
fn an_undo_that_fails_permanently_pauses_the_run_and_resume_retries_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    story.grant(Work::Undo(id.clone(), OperationNo(0)), worker);
    let fence = story.granted_fence();
    let terminal = AttemptOutcome::Terminal {
        code: "GONE".into(),
        message: "no card".into(),
    };
    story.report(&id, 0, fence, terminal);
    assert_eq!(story.status(&id), Status::Paused);
    assert!(
        story.explain(&id).contains("undo stuck: refund"),
        "{}",
        story.explain(&id)
    );
    let change = story.change(&id, "resume-1");
    assert_eq!(
        story.send(RunAction::Resume.command(change)),
        Reply::Changed(Status::Undoing)
    );
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Failed);
}

#[test]
fn an_undo_that_fails_for_a_whole_day_pauses_the_run() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    let undo = Work::Undo(id.clone(), OperationNo(0));
    for status in [Status::Undoing, Status::Undoing, Status::Paused] {
        assert_eq!(story.grant(undo.clone(), worker), Reply::Done);
        let fence = story.granted_fence();
        let failed = AttemptOutcome::Retryable {
            message: "503".into(),
            after: None,
            not_yet: false,
        };
        story.report(&id, 0, fence, failed);
        assert_eq!(story.status(&id), status);
        story.wait(12 * 3600 * 1000).fire_timers();
    }
    let why = story.explain(&id);
    assert!(why.contains("undo stuck: refund"), "{why}");
}

#[test]
fn a_step_that_a_completed_workflow_did_not_wait_for_is_undone() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge(), charge()]);
    let done = driver.done(0);
    let reply = story.advance(&mut driver, vec![done], vec![complete()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Interrupted);
    let stopped = driver.result(1, AttemptOutcome::Stopped);
    story.advance(&mut driver, vec![stopped], vec![]);
    assert_eq!(story.status(&id), Status::Undoing);
    let awaited = Work::Undo(id.clone(), OperationNo(0));
    assert_eq!(story.grant(awaited, worker), Reply::NothingToDo);
    story.undo(&id, 1, worker);
    assert_eq!(story.status(&id), Status::Completed);
}

#[test]
fn a_run_that_is_undoing_its_steps_asks_nothing_any_more() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    let asks = question("approval", 7, None);
    story.advance(&mut driver, vec![done], vec![asks]);
    assert_eq!(story.cancel(&id), Reply::Changed(Status::Undoing));
    let (questions, _) = views::questions(&story.rows, &None, 9).unwrap();
    assert!(questions.is_empty());
    let reply = story.resolve(&id, 7, "ada", "true");
    assert!(
        matches!(reply, Reply::Rejected(Rejected::TokenSpent { .. })),
        "{reply:?}"
    );
}

#[test]
fn terminate_undoes_nothing_and_lists_the_steps_that_were_not_undone() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let change = story.change(&id, "t");
    assert_eq!(
        story.send(RunAction::Terminate.command(change)),
        Reply::Changed(Status::Terminated)
    );
    let stops = story.effects.iter().filter_map(|effect| match effect {
        Effect::Stop { fence, .. } => Some(*fence),
        _ => None,
    });
    let expected = [driver.fence, driver.grants[0].fence];
    assert_eq!(stops.collect::<Vec<_>>(), expected, "the worker stops");
    assert!(
        story
            .explain(&id)
            .contains("not undone: charge (entry 0, by refund)")
    );
}

#[test]
fn a_run_that_times_out_is_undone_like_a_cancelled_one() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let start = Start {
        timeout: Some(Millis(5_000)),
        ..start("order-1", "1")
    };
    story.send(ClientCommand::Start(start));
    let id = run_id("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![wait_for("never", None)]);
    story.wait(5_000).fire_timers();
    assert_eq!(story.status(&id), Status::Undoing);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::TimedOut);
}

#[test]
fn a_cancelled_run_does_not_undo_a_step_that_its_probe_has_not_found() {
    let mut story = Story::new();
    let (a, b) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, a);
    let probed = OperationKind::Step(StepSpec {
        certainty: Certainty::Reconcile(name("find")),
        undo: Some(name("refund")),
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![probed]);
    story.lose_worker(a);
    let probe = Work::Step(id.clone(), OperationNo(0));
    assert_eq!(story.grant(probe, b), Reply::Done);
    let fence = story.granted_fence();
    assert_eq!(story.cancel(&id), Reply::Changed(Status::Undoing));
    story.report(&id, 0, fence, AttemptOutcome::Absent);
    assert_eq!(story.status(&id), Status::Cancelled);
}

/// Returns a run that is quarantined because its step on another queue has killed three workers. Its driver is alive,
/// and executes another step, which must not be repeated.
fn run_that_killed_other_workers() -> (Story, Driver, SessionId) {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let elsewhere = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    });
    let here = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        ..step("ship")
    });
    story.advance(&mut driver, vec![], vec![here, elsewhere]);
    for process in ["p1", "p2", "p3"] {
        let other = story.worker(process);
        story.grant(Work::Step(id.clone(), OperationNo(1)), other);
        story.lose_worker(other);
    }
    assert_eq!(story.status(&id), Status::Quarantined);
    (story, driver, worker)
}

#[test]
fn a_quarantined_run_can_be_cancelled_although_its_last_driver_still_has_a_step() {
    let (mut story, driver, _) = run_that_killed_other_workers();
    assert!(story.live_run(&driver.run).has_leased_step());
    let reply = story.cancel(&driver.run);
    assert_eq!(reply, Reply::Changed(Status::Cancelled));
}

#[test]
fn the_driver_of_a_run_that_has_killed_other_workers_is_told_to_stop() {
    let (story, driver, worker) = run_that_killed_other_workers();
    let stop = Effect::Stop {
        work: Work::Run(driver.run),
        session: worker,
        fence: driver.fence,
        why: "the run was quarantined",
    };
    assert!(story.effects.contains(&stop), "{:?}", story.effects);
}

#[test]
fn a_step_of_a_quarantined_run_may_have_begun_although_its_worker_has_forgotten_it() {
    let (mut story, driver, worker) = run_that_killed_other_workers();
    story.send(ClientCommand::ReturnLeases(ReturnLeases {
        unbegun: true,
        rest_of: Some(worker),
        ..ReturnLeases::default()
    }));
    let run = story.live_run(&driver.run);
    let ship = run.step(OperationNo(0)).unwrap();
    assert!(ship.attempts.is_held(), "it waits for a person: {ship:?}");
}

#[test]
fn a_run_that_fails_while_it_is_paused_undoes_its_steps_once_it_is_resumed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let once = |name_of_step, give_up| {
        let mut once = step(name_of_step);
        once.retry.max_attempts = Some(1);
        once.retry.give_up = give_up;
        OperationKind::Step(once)
    };
    let pauses = once("mail", GiveUp::Pause);
    let fails = once("ship", GiveUp::Compensate);
    story.advance(&mut driver, vec![], vec![charge(), pauses, fails]);
    let results = vec![driver.done(0), driver.failed(1)];
    story.advance(&mut driver, results, vec![]);
    assert_eq!(story.status(&id), Status::Paused);
    let failed = driver.failed(2);
    story.advance(&mut driver, vec![failed], vec![]);

    let run = story.live_run(&id);
    assert!(run.is_paused_by_system() && run.is_ending());
    let undo = Work::Undo(id.clone(), OperationNo(0));
    assert_eq!(story.grant(undo, worker), Reply::NothingToDo);
    let resume = RunAction::Resume.command(story.change(&id, "r"));
    assert_eq!(story.send(resume), Reply::Changed(Status::Undoing));
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Failed);
}

#[test]
fn a_run_that_fails_during_the_pause_of_a_person_waits_for_that_person() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let mut fails = step("ship");
    fails.retry.max_attempts = Some(1);
    fails.retry.give_up = GiveUp::Compensate;
    let steps = vec![charge(), OperationKind::Step(fails)];
    story.advance(&mut driver, vec![], steps);
    story.send(RunAction::Pause.command(story.change(&id, "p")));
    let results = vec![driver.done(0), driver.failed(1)];
    story.advance(&mut driver, results, vec![]);
    let run = story.live_run(&id);
    assert!(run.is_ending());
    assert_eq!(run.status(), Status::Paused);
    assert!(!run.is_paused_by_system());
}
