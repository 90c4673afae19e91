//! Folds: a run drops its journal, and its workflow function begins again with a state.

use holdfast_scheduler::{
    bounds,
    values::{attribute::Attribute, step::PendingUndo},
};

use super::{
    children::last_outcomes,
    restarts::{assert_refused, restart, restart_from},
    *,
};

/// A run whose worker executes one step with an undo, and the result of that step.
fn charging() -> (Story, RunId, SessionId, Driver, StepResult) {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let done = charge_once(&mut story, &mut driver);
    (story, id, worker, driver, done)
}

fn charge_once(story: &mut Story, driver: &mut Driver) -> StepResult {
    let step = driver.next_operation;
    story.advance(driver, vec![], vec![charge()]);
    driver.done(step)
}

#[test]
fn a_fold_drops_the_journal_and_keeps_everything_else_about_the_run() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let attribute = OperationKind::SetAttribute {
        name: name("customer"),
        value: Attribute::Number(7),
    };
    let opened = vec![
        attribute,
        OperationKind::Step(step("ship")),
        question("ok", 7, None),
    ];
    story.advance(&mut driver, vec![], opened);
    story.signal(&id, "go", "s1");
    let done = driver.done(1);
    let reply = story.advance(&mut driver, vec![done], vec![fold("9")]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Superseded);
    assert_eq!(story.status(&id), Status::Ready);

    let run = story.live_run(&id);
    assert!(run.open.is_empty(), "the question is withdrawn");
    assert_eq!((run.attributes.len(), run.signals.buffered), (1, 1));
    assert_eq!(run.journal.next_operation, OperationNo(4));
    let rows = story.journal(&id);
    assert_eq!(rows.len(), 1);
    assert_eq!(rows[0].operations[0].kind, fold("9"));
    assert_eq!(story.run(&id).first_row(), rows[0].seq);
    let answered = story.resolve(&id, 7, "ada", "true");
    assert!(matches!(answered, Reply::Rejected(Rejected::NoSuchToken)));

    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![wait_for("go", None)]);
    assert_eq!(
        story.live_run(&id).signals.buffered,
        0,
        "the signal was not lost"
    );
}

#[test]
fn an_answer_can_be_repeated_after_a_fold_as_long_as_its_run_shows_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    for token in (0..).take(bounds::ANSWERS_SHOWN_MAX + 1) {
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![question("ok", token, None)]);
        story.resolve(&id, token, "ada", "true");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![fold("1")]);
    }
    let repeated = story.resolve(&id, 1, "ada", "true");
    assert_eq!(repeated, Reply::Changed(Status::Ready));
    let other = story.resolve(&id, 1, "ada", "false");
    assert_refused(&other, "already has an answer by ada");
    let oldest = story.resolve(&id, 0, "ada", "true");
    assert_eq!(oldest, Reply::Rejected(Rejected::NoSuchToken));

    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    let repeated = story.resolve(&id, 1, "ada", "true");
    assert_eq!(repeated, Reply::Changed(Status::Completed));
    restart(&mut story, &id, None, "again");
    let mut keys = story.rows.iter().map(|(key, _)| key);
    assert!(!keys.any(|key| matches!(key, Key::Token(_))));
}

#[test]
fn steps_before_a_fold_are_undone_when_the_run_fails() {
    let (mut story, id, worker, mut driver, done) = charging();
    story.advance(&mut driver, vec![done], vec![fold("1")]);
    let mut driver = story.drive(&id, worker);
    let second = driver.next_operation;
    let done = charge_once(&mut story, &mut driver);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    story.undo(&id, second, worker);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Failed);
    let first = story.journal(&id).remove(0);
    assert_eq!(
        first.operations[0].kind,
        fold("1"),
        "nothing before it is left"
    );
}

#[test]
fn a_journal_that_is_folded_again_and_again_does_not_grow() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut sizes = Vec::new();
    for round in 0..5 {
        let mut driver = story.drive(&id, worker);
        let step = driver.next_operation;
        story.advance(
            &mut driver,
            vec![],
            vec![OperationKind::Step(super::step("ship"))],
        );
        let done = driver.done(step);
        story.advance(&mut driver, vec![done], vec![fold(&round.to_string())]);
        sizes.push(story.journal(&id).len());
    }
    assert_eq!(sizes, [1; 5]);
}

#[test]
fn a_function_that_only_folds_is_quarantined_and_other_runs_go_on() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let (id, other) = (story.start("order-1"), story.start("order-2"));
    let fold_once = |story: &mut Story| {
        let mut driver = story.drive(&id, worker);
        let published = OperationKind::Publish {
            view: name("round"),
            value: bytes("1"),
        };
        story.advance(&mut driver, vec![], vec![published, fold("1")]);
        story.status(&id)
    };
    fold_once(&mut story); // the run begins with it
    for _ in 1..bounds::IDLE_FOLDS_MAX {
        assert_eq!(fold_once(&mut story), Status::Ready);
    }
    assert_eq!(fold_once(&mut story), Status::Quarantined);
    let why = story.explain(&id);
    assert!(why.contains("folded 1000 times in a row"), "{why}");

    let change = story.change(&id, "resume-1");
    story.send(RunAction::Resume.command(change));
    assert_eq!(fold_once(&mut story), Status::Ready);
    let mut driver = story.drive(&other, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(story.status(&other), Status::Completed);
}

#[test]
fn a_fold_after_an_operation_begins_the_count_of_idle_folds_again() {
    let (mut story, id, worker, mut driver, done) = charging();
    story.advance(&mut driver, vec![done], vec![fold("1")]);
    let idle_folds = |story: &Story| story.live_run(&id).journal.folded.idle_folds;
    assert_eq!(idle_folds(&story), 0);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fold("2")]);
    assert_eq!(idle_folds(&story), 1);
    let mut driver = story.drive(&id, worker);
    let done = charge_once(&mut story, &mut driver);
    story.advance(&mut driver, vec![done], vec![fold("3")]);
    assert_eq!(idle_folds(&story), 0);
}

#[test]
fn a_fold_waits_for_steps_and_deliveries() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let opened = vec![OperationKind::Step(step("ship")), wait_for("go", None)];
    story.advance(&mut driver, vec![], opened);
    let reply = story.advance(&mut driver, vec![], vec![fold("1")]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn, "a step is open");
    driver.next_operation -= 1;
    story.signal(&id, "go", "s1");
    let done = driver.done(0);
    let reply = story.advance(&mut driver, vec![done], vec![fold("1")]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::DeliveriesWait);
    driver.next_operation -= 1;
    let reply = story.advance(&mut driver, vec![], vec![fold("1")]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Superseded);
}

#[test]
fn a_signal_that_a_wait_gets_together_with_a_fold_goes_to_the_next_wait() {
    let go = || wait_for("go", None);
    // A wait has lost a race, and another open one takes its signal.
    let passed_on = (vec![go(), go()], vec![withdraw(&[], &[0]), fold("1")]);
    let taken = (vec![sleep(1_000)], vec![go(), fold("1")]);
    for (opened, last) in [passed_on, taken] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], opened);
        story.signal(&id, "go", "s1");
        story.wait(1_000).fire_timers();
        let mut driver = story.drive(&id, worker);
        let reply = story.advance(&mut driver, vec![], last);
        assert_eq!(outcome(&reply), &AdvanceOutcome::Superseded);
        assert_eq!(story.live_run(&id).signals.buffered, 1);

        let mut driver = story.drive(&id, worker);
        let next = OperationNo(driver.next_operation);
        story.advance(&mut driver, vec![], vec![go()]);
        let received = Outcome::Done(bytes("true"));
        assert_eq!(last_outcomes(&story, &id), [(next, received)]);
    }
}

#[test]
fn a_state_that_is_too_large_is_refused_by_name_and_nothing_is_lost() {
    let (mut story, id, _, mut driver, _) = charging();
    let before = story.journal(&id);
    let large = "x".repeat(bounds::INLINE_PAYLOAD_BYTES_MAX + 1);
    let reply = story.advance(&mut driver, vec![], vec![fold(&large)]);
    assert_refused(&reply, "the state of a fold");
    assert_eq!(story.journal(&id), before);
}

#[test]
fn a_run_that_has_too_many_steps_to_undo_cannot_fold() {
    const STEPS: u32 = 10; // the free slots of the worker
    let (mut story, id, _, mut driver, first) = charging();
    let mut done = vec![first];
    while story.live_run(&id).undos.len() < bounds::UNDOS_AFTER_FOLD_MAX {
        let next = driver.next_operation;
        story.advance(&mut driver, done, vec![charge(); STEPS as usize]);
        done = (next..next + STEPS).map(|step| driver.done(step)).collect();
    }
    let before = story.journal(&id);
    let reply = story.advance(&mut driver, done, vec![fold("1")]);
    assert_refused(&reply, "steps to undo after a fold");
    assert_eq!(story.journal(&id), before);
}

#[test]
fn a_run_that_has_folded_and_completed_cannot_be_restarted_from_a_step() {
    let (mut story, id, worker, mut driver, done) = charging();
    story.advance(&mut driver, vec![done], vec![fold("1")]);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    let refused = restart_from(&mut story, &id, "charge");
    assert_refused(&refused, "journal is folded");
}

#[test]
fn a_run_can_fold_as_long_as_a_thousand_steps_may_be_undone() {
    let (mut story, id, _, driver, done) = charging();
    let mut fold_with = |undos: u32| {
        let mut run = Arc::unwrap_or_clone(story.live_run(&id));
        let first = run.undos.remove(0);
        let undos = (0..undos).map(|operation| PendingUndo {
            operation: OperationNo(operation),
            ..first.clone()
        });
        run.undos = undos.collect();
        story
            .rows
            .put(Key::Run(id.clone()), Row::Run(Arc::new(run)));
        story.advance(&mut driver.clone(), vec![done.clone()], vec![fold("1")])
    };
    let max = u32::try_from(bounds::UNDOS_AFTER_FOLD_MAX).unwrap();
    assert_refused(&fold_with(max + 1), "steps to undo after a fold");
    let reply = fold_with(max);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Superseded);
}
