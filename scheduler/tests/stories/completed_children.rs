//! Child runs that have completed, and undo their steps because their parent does not complete.

use holdfast_scheduler::{
    levels,
    rows::{Key, TypedRows},
    views::AnyRun,
};

use super::{
    children::last_outcomes,
    restarts::{assert_refused, restart, restart_from},
    *,
};

struct Booking {
    story: Story,
    worker: SessionId,
    parent: Driver,
}

/// `order-1` has charged a card, its child `book` has charged another one and completed, and it has charged a third one.
fn booking(level: FeatureLevel) -> Booking {
    let mut story = Story::with_level(level);
    let worker = story.worker("w1");
    let order = story.start("order-1");
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![charge()]);
    let done = parent.done(0);
    story.advance(&mut parent, vec![done], vec![child("book")]);
    complete_with_step(&mut story, "book", worker);
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![charge()]);
    Booking {
        story,
        worker,
        parent,
    }
}

/// Drives a run that executes one step and completes.
pub fn complete_with_step(story: &mut Story, id: &str, worker: SessionId) {
    let mut driver = story.drive(&run_id(id), worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![complete()]);
    assert_eq!(story.status(&run_id(id)), Status::Completed);
}

impl Booking {
    /// Ends the last step of the parent, and requests this operation.
    fn go_on(&mut self, next: OperationKind) {
        let done = self.parent.done(2);
        self.story.advance(&mut self.parent, vec![done], vec![next]);
    }

    fn status(&self, id: &str) -> Status {
        self.story.status(&run_id(id))
    }

    fn undo(&mut self, id: &str, operation: u32) -> Reply {
        self.story.undo(&run_id(id), operation, self.worker)
    }

    fn has_undo(&mut self, id: &str, operation: u32) -> bool {
        let undo = Work::Undo(run_id(id), OperationNo(operation));
        self.story
            .live_run(&run_id(id))
            .ready_work()
            .iter()
            .any(|(work, _)| *work == undo)
    }
}

#[test]
fn a_completed_child_undoes_its_steps_in_its_turn_if_its_parent_fails() {
    let mut booking = booking(levels::NEWEST);
    booking.go_on(fail("NO_SEAT"));
    assert_eq!(booking.status("book"), Status::Completed);
    booking.undo("order-1", 2);
    assert_eq!(booking.status("book"), Status::Undoing);
    assert!(!booking.has_undo("order-1", 0), "the child comes first");
    booking.undo("book", 0);
    let AnyRun::Final(book) = booking.story.run(&run_id("book")) else {
        panic!("the child has undone all steps")
    };
    let reason = "its parent order-1 has failed: no";
    assert_eq!(book.end, End::Cancelled(reason.into()));
    booking.undo("order-1", 0);
    assert_eq!(booking.status("order-1"), Status::Failed);
}

#[test]
fn a_completed_child_keeps_its_effects_if_its_parent_completes_or_does_not_know_the_feature() {
    let mut kept = booking(levels::NEWEST);
    kept.go_on(complete());
    assert_eq!(kept.status("order-1"), Status::Completed);
    assert_eq!(kept.status("book"), Status::Completed);

    let mut earlier = booking(levels::RELEASE_0_1_1);
    earlier.go_on(fail("NO_SEAT"));
    earlier.undo("order-1", 2);
    earlier.undo("order-1", 0);
    assert_eq!(earlier.status("order-1"), Status::Failed);
    assert_eq!(earlier.status("book"), Status::Completed);
}

#[test]
fn the_children_of_a_completed_child_undo_their_steps_before_those_of_the_child() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let order = story.start("order-1");
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![child("trip")]);
    let mut trip = story.drive(&run_id("trip"), worker);
    story.advance(&mut trip, vec![], vec![charge()]);
    let done = trip.done(0);
    story.advance(&mut trip, vec![done], vec![child("hotel"), child("flight")]);
    complete_with_step(&mut story, "flight", worker);
    complete_with_step(&mut story, "hotel", worker);
    let mut trip = story.drive(&run_id("trip"), worker);
    story.advance(&mut trip, vec![], vec![complete()]);
    assert_eq!(story.status(&run_id("trip")), Status::Completed);

    story.cancel(&order);
    for (run, next) in [("flight", "hotel"), ("hotel", "trip"), ("trip", "order-1")] {
        assert_eq!(story.status(&run_id(run)), Status::Undoing, "{run}");
        story.undo(&run_id(run), 0, worker);
        assert_eq!(story.status(&run_id(run)), Status::Cancelled, "{run}");
        assert_ne!(story.status(&run_id(next)), Status::Completed, "{next}");
    }
    assert_eq!(story.status(&order), Status::Cancelled);
}

#[test]
fn a_workflow_that_undoes_its_steps_and_goes_on_undoes_a_completed_child_as_well() {
    let mut booking = booking(levels::NEWEST);
    booking.go_on(undo_to(1));
    booking.undo("order-1", 2);
    assert_eq!(booking.status("book"), Status::Undoing);
    assert_eq!(booking.status("order-1"), Status::Waiting);
    booking.undo("book", 0);
    assert_eq!(booking.status("book"), Status::Cancelled);
    assert_eq!(booking.status("order-1"), Status::Ready);
    let last = booking.story.journal(&run_id("order-1")).pop().unwrap();
    assert_eq!(
        last.outcomes,
        [(OperationNo(3), Outcome::Done(bytes("null")))]
    );
    assert!(!booking.has_undo("order-1", 0), "it is before the mark");
}

#[test]
fn a_child_that_has_completed_and_lost_a_race_undoes_its_steps() {
    let mut booking = booking(levels::NEWEST);
    booking.go_on(withdraw(&[1], &[]));
    assert_eq!(booking.status("book"), Status::Undoing);
    booking.undo("book", 0);
    let AnyRun::Final(book) = booking.story.run(&run_id("book")) else {
        panic!("the child has undone all steps")
    };
    let reason = "its parent order-1 does not need it any more";
    assert_eq!(book.end, End::Cancelled(reason.into()));
}

#[test]
fn a_child_that_completes_after_it_has_lost_a_race_undoes_its_steps() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let order = story.start("order-1");
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![child("book"), sleep(1_000)]);
    let mut book = story.drive(&run_id("book"), worker);
    story.advance(&mut book, vec![], vec![charge()]);
    story.wait(1_000).fire_timers();
    let mut parent = story.drive(&order, worker);
    let lost = OperationKind::Withdraw(Withdrawal {
        operations: vec![OperationNo(0)],
        waits: vec![],
        children: vec![run_id("book")],
    });
    story.advance(&mut parent, vec![], vec![lost, wait_for("go", None)]);
    let done = book.done(0);
    story.advance(&mut book, vec![done], vec![complete()]);
    assert_eq!(story.status(&run_id("book")), Status::Undoing);
    story.undo(&run_id("book"), 0, worker);
    assert_eq!(story.status(&run_id("book")), Status::Cancelled);
}

#[test]
fn a_child_that_has_withdrawn_a_step_completes_after_the_undo_of_that_step() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let order = story.start("order-1");
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![child("book")]);
    let book = run_id("book");
    let mut driver = story.drive(&book, worker);
    story.advance(&mut driver, vec![], vec![charge(), charge()]);
    let done = vec![driver.done(0), driver.done(1)];
    story.advance(&mut driver, done, vec![withdraw(&[0], &[]), complete()]);
    assert_eq!(story.status(&book), Status::Undoing);
    story.undo(&book, 0, worker);
    assert_eq!(story.status(&book), Status::Completed);
    story.cancel(&order);
    story.undo(&book, 1, worker);
    assert_eq!(story.status(&order), Status::Cancelled);
}

#[test]
fn a_terminated_run_names_the_completed_children_that_it_does_not_undo() {
    let mut booking = booking(levels::NEWEST);
    let change = booking.story.change(&run_id("order-1"), "t");
    booking.story.send(RunAction::Terminate.command(change));
    let AnyRun::Final(order) = booking.story.run(&run_id("order-1")) else {
        panic!("no child is open")
    };
    let End::Terminated { not_undone, .. } = &order.end else {
        panic!("{:?}", order.end)
    };
    assert_eq!(not_undone.last().unwrap(), "child run book (entry 1)");
    assert_eq!(booking.status("book"), Status::Completed);
}

#[test]
fn a_completed_child_starts_again_only_after_the_end_of_its_parent() {
    let mut booking = booking(levels::NEWEST);
    let book = run_id("book");
    let refused = "has to undo its steps if its parent order-1 fails";
    assert_refused(&restart(&mut booking.story, &book, None, "r1"), refused);
    let again = Start {
        if_ended: IfEnded::NewGeneration,
        ..start("book", "1")
    };
    let reply = booking.story.send(ClientCommand::Start(again));
    assert_refused(&reply, refused);
    booking.go_on(complete());
    let reply = restart(&mut booking.story, &book, None, "r2");
    assert!(
        matches!(reply, Reply::Started { created: true, .. }),
        "{reply:?}"
    );
}

#[test]
fn a_restart_keeps_a_completed_child_and_undoes_it_if_the_run_fails_again() {
    let mut booking = booking(levels::NEWEST);
    let change = booking.story.change(&run_id("order-1"), "t");
    booking.story.send(RunAction::Terminate.command(change));
    let reply = restart(
        &mut booking.story,
        &run_id("order-1"),
        StepSelector::Entry(OperationNo(2)),
        "r",
    );
    assert!(
        matches!(reply, Reply::Started { created: true, .. }),
        "{reply:?}"
    );
    booking.story.cancel(&run_id("order-1"));
    assert_eq!(booking.status("book"), Status::Undoing);
    booking.undo("book", 0);
    booking.undo("order-1", 0);
    assert_eq!(booking.status("order-1"), Status::Cancelled);
}

#[test]
fn a_restart_does_not_keep_the_result_of_a_child_that_was_undone() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let order = story.start("order-1");
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![child("book")]);
    complete_with_step(&mut story, "book", worker);
    let mut parent = story.drive(&order, worker);
    let ship = OperationKind::Step(step("ship"));
    story.advance(&mut parent, vec![], vec![ship]);
    story.cancel(&order);
    let stopped = parent.result(1, AttemptOutcome::Stopped);
    story.advance(&mut parent, vec![stopped], vec![]);
    let explained = story.explain(&order);
    assert!(explained.contains("child run book"), "{explained}");
    story.undo(&run_id("book"), 0, worker);
    assert_eq!(story.status(&order), Status::Cancelled);
    let reply = restart_from(&mut story, &order, "ship");
    assert_refused(&reply, "the result of child run book cannot be kept");
}

#[test]
fn a_completed_child_that_has_folded_its_journal_can_still_undo_its_steps() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let order = story.start("order-1");
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![child("book")]);
    let book = run_id("book");
    let mut driver = story.drive(&book, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fold("1")]);
    let mut driver = story.drive(&book, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(story.status(&book), Status::Completed);
    story.cancel(&order);
    let undo = story.live_run(&book).undos[0].clone();
    let generation = story.live_run(&book).generation;
    let input = story.rows.journal_row(&book, generation, undo.input_seq);
    assert!(input.unwrap().is_some(), "the undo needs it");
    story.undo(&book, 0, worker);
    assert_eq!(story.status(&order), Status::Cancelled);
}

#[test]
fn the_data_of_a_completed_child_is_kept_as_long_as_that_of_its_parent() {
    let mut booking = booking(levels::NEWEST);
    let collect = |booking: &mut Booking| {
        let now = booking.story.wait(1_000_000).now;
        for _ in 0..3 {
            booking
                .story
                .propose(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
                    completed_before: now,
                    failed_before: now,
                    ids_before: Timestamp(0),
                    max_runs: 9,
                    of_workflows: Vec::new(),
                }));
        }
        let AnyRun::Final(book) = booking.story.run(&run_id("book")) else {
            panic!("it is finished")
        };
        book.forgotten
    };
    assert!(!collect(&mut booking), "its parent is open");
    booking.go_on(complete());
    assert!(collect(&mut booking));
    let mut keys = booking.story.rows.iter().map(|(key, _)| key);
    assert!(!keys.any(|key| matches!(key, Key::UndoableChild(..))));
}

#[test]
fn a_restarted_run_goes_on_with_the_result_of_a_child_that_a_person_has_repaired() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let (order, book) = (story.start("order-1"), run_id("book"));
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![child("book")]);
    let mut driver = story.drive(&book, worker);
    story.advance(&mut driver, vec![], vec![fail("NO_ROOM")]);
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![fail("NO_ROOM")]);
    restart(&mut story, &book, None, "r1");
    complete_with_step(&mut story, "book", worker);

    restart(&mut story, &order, None, "r2");
    let mut parent = story.drive(&order, worker);
    story.advance(&mut parent, vec![], vec![child("book")]);
    assert_eq!(story.status(&book), Status::Completed, "no second room");
    let output = Outcome::Done(bytes("\"done\""));
    assert_eq!(last_outcomes(&story, &order), [(OperationNo(0), output)]);

    story.cancel(&order);
    assert_eq!(story.status(&book), Status::Undoing);
    story.undo(&book, 0, worker);
    assert_eq!(story.status(&order), Status::Cancelled);
}
