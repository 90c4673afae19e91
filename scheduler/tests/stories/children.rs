//! Child runs: their start, their result, their refusals, and how they end with their parent.

use holdfast_scheduler::{
    bounds,
    values::outgoing::FailureOrigin,
    views::{AnyRun, Filter},
};

use super::{
    restarts::{assert_refused, restart},
    *,
};

/// Starts the run `order-1`, which a worker drives.
fn story_with_parent() -> (Story, SessionId, Driver) {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let driver = story.drive(&id, worker);
    (story, worker, driver)
}

/// Drives an open run until its function returns.
fn end(story: &mut Story, id: &str, worker: SessionId, ending: OperationKind) {
    let mut driver = story.drive(&run_id(id), worker);
    story.advance(&mut driver, vec![], vec![ending]);
}

fn detached(id: &str) -> OperationKind {
    let detached = true;
    OperationKind::Child(ChildSpec {
        detached,
        ..child_spec(id)
    })
}

/// Returns the runs that are listed with their parent.
fn children_of(story: &Story, parent: &RunId) -> Vec<RunId> {
    let filter = Filter {
        parent: Some(parent.clone()),
        ..Filter::default()
    };
    let (children, _) = views::list(&story.rows, &filter, &None, 9).unwrap();
    children.into_iter().map(|run| run.id).collect()
}

/// Returns the outcomes in the last row of a journal.
pub fn last_outcomes(story: &Story, id: &RunId) -> Vec<(OperationNo, Outcome)> {
    story.journal(id).pop().unwrap().outcomes
}

fn failed(code: &str, message: &str, attempts: u32) -> Outcome {
    Outcome::Failed {
        code: code.into(),
        message: message.into(),
        attempts,
        origin: FailureOrigin::Decision,
    }
}

/// Fires timers until nothing is due. That ends the children of ending runs.
pub fn end_children(story: &mut Story) {
    for _ in 0..99 {
        if let Reply::Processed { count: 0, .. } = story.fire_timers() {
            return;
        }
    }
    panic!("something is always due")
}

#[test]
fn a_child_starts_with_the_operation_of_its_parent_which_gets_its_output() {
    let (mut story, worker, mut driver) = story_with_parent();
    let parent = driver.run.clone();
    let reply = story.advance(&mut driver, vec![], vec![child("order-1~ship")]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    assert_eq!(story.status(&parent), Status::Waiting);
    assert_eq!(story.status(&run_id("order-1~ship")), Status::Ready);
    assert_eq!(
        story.explain(&parent),
        "waiting for child run order-1~ship, which is ready"
    );

    end(&mut story, "order-1~ship", worker, complete());
    let output = Outcome::Done(bytes("\"done\""));
    assert_eq!(last_outcomes(&story, &parent), [(OperationNo(0), output)]);
    assert_eq!(story.status(&parent), Status::Ready);
    end(&mut story, "order-1", worker, complete());
    assert_eq!(story.status(&parent), Status::Completed);
}

#[test]
fn a_run_that_waits_for_a_child_names_it_even_if_others_have_ended() {
    let (mut story, worker, mut driver) = story_with_parent();
    let parent = driver.run.clone();
    story.advance(&mut driver, vec![], vec![child("pack"), child("ship")]);
    end(&mut story, "pack", worker, complete());
    let mut driver = story.drive(&parent, worker);
    story.advance(&mut driver, vec![], vec![]);
    assert_eq!(
        story.explain(&parent),
        "waiting for child run ship, which is ready"
    );
}

#[test]
fn a_child_that_does_not_complete_is_a_failure_with_its_cause() {
    let change = |action: RunAction| {
        let (mut story, _, mut driver) = story_with_parent();
        story.advance(&mut driver, vec![], vec![child("ship")]);
        let change = story.change(&run_id("ship"), "c");
        story.send(action.command(change));
        last_outcomes(&story, &driver.run)
    };
    let cancelled = failed("CHILD_CANCELLED", "it was cancelled: because", 1);
    assert_eq!(change(RunAction::Cancel), [(OperationNo(0), cancelled)]);
    let terminated = failed("CHILD_TERMINATED", "it was terminated: because", 1);
    assert_eq!(change(RunAction::Terminate), [(OperationNo(0), terminated)]);

    let (mut story, worker, mut driver) = story_with_parent();
    story.advance(&mut driver, vec![], vec![child("ship")]);
    end(&mut story, "ship", worker, fail("NO_STOCK"));
    let result = (OperationNo(0), failed("NO_STOCK", "no", 1));
    assert_eq!(last_outcomes(&story, &driver.run), [result]);
}

#[test]
fn a_run_that_timed_out_says_that_it_waited_for_child_runs() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(ClientCommand::Start(Start {
        timeout: Some(Millis(8_000)),
        ..start("order-1", "1")
    }));
    let id = run_id("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![child("ship")]);
    story.wait(8_000);
    end_children(&mut story);
    assert_eq!(
        story.explain(&id),
        "timed out after 8 s, waiting for child runs"
    );
}

#[test]
fn a_cancelled_run_undoes_its_steps_after_its_children_and_theirs_have_ended() {
    let (mut story, worker, mut driver) = story_with_parent();
    let (parent, ship) = (driver.run.clone(), run_id("ship"));
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![child("ship")]);
    let mut driver = story.drive(&ship, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![child("label")]);

    assert_eq!(story.cancel(&parent), Reply::Changed(Status::Undoing));
    let undo = Work::Undo(parent.clone(), OperationNo(0));
    assert_eq!(story.grant(undo, worker), Reply::NothingToDo);
    let explained = story.explain(&parent);
    assert!(explained.contains("child run ship"), "{explained}");
    end_children(&mut story);
    assert_eq!(story.status(&run_id("label")), Status::Cancelled);
    assert_eq!(story.status(&ship), Status::Undoing);
    story.undo(&ship, 0, worker);
    let AnyRun::Final(run) = story.run(&ship) else {
        panic!("the child is open")
    };
    let reason = "its parent order-1 was cancelled: because";
    assert_eq!(run.end, End::Cancelled(reason.into()));
    assert_eq!(story.status(&parent), Status::Undoing);
    story.undo(&parent, 0, worker);
    assert_eq!(story.status(&parent), Status::Cancelled);
}

#[test]
fn a_terminated_run_ends_once_its_children_are_terminated() {
    let (mut story, worker, mut driver) = story_with_parent();
    let (parent, ship) = (driver.run.clone(), run_id("ship"));
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![child("ship")]);
    let mut driver = story.drive(&ship, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    for (request, reason) in [("t1", "because"), ("t2", "once more")] {
        let change = ChangeRun {
            reason: reason.into(),
            ..story.change(&parent, request)
        };
        let reply = story.send(RunAction::Terminate.command(change));
        assert_eq!(reply, Reply::Changed(Status::Undoing));
    }
    end_children(&mut story);
    assert_eq!(story.status(&ship), Status::Terminated);
    let AnyRun::Final(run) = story.run(&parent) else {
        panic!("the parent is open")
    };
    let end = End::Terminated {
        reason: "because".into(),
        not_undone: vec!["charge (entry 0, by refund)".into()],
    };
    assert_eq!(run.end, end);
}

#[test]
fn a_terminated_run_has_no_lease_while_its_children_end() {
    let (mut story, worker, mut driver) = story_with_parent();
    let parent = driver.run.clone();
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    let operations = vec![child("ship"), undo_to(0)];
    story.advance(&mut driver, vec![done], operations);
    let undo = Work::Undo(parent.clone(), OperationNo(0));
    assert_eq!(story.grant(undo, worker), Reply::Done);
    let change = story.change(&parent, "t");
    story.send(RunAction::Terminate.command(change));
    assert!(story.live_run(&parent).leases().is_empty());
}

#[test]
fn a_child_that_is_ending_keeps_its_end_when_its_parent_is_cancelled() {
    let (mut story, worker, mut driver) = story_with_parent();
    let (parent, ship) = (driver.run.clone(), run_id("ship"));
    story.advance(&mut driver, vec![], vec![child("ship")]);
    let mut driver = story.drive(&ship, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("NO_STOCK")]);
    story.cancel(&parent);
    end_children(&mut story);
    story.undo(&ship, 0, worker);
    assert_eq!(story.status(&ship), Status::Failed);
    assert_eq!(story.status(&parent), Status::Cancelled);
}

#[test]
fn the_journal_of_an_ending_run_records_only_the_outputs_of_its_children() {
    for (ending, recorded) in [(complete(), 1), (fail("NO_STOCK"), 0)] {
        let (mut story, worker, mut driver) = story_with_parent();
        let parent = driver.run.clone();
        story.advance(&mut driver, vec![], vec![child("ship")]);
        let mut of_child = story.drive(&run_id("ship"), worker);
        story.cancel(&parent);
        let rows = story.journal(&parent).len();
        story.advance(&mut of_child, vec![], vec![ending]);
        assert_eq!(story.status(&parent), Status::Cancelled);
        assert_eq!(story.journal(&parent).len(), rows + recorded);
    }
}

#[test]
fn a_run_that_completes_cancels_the_children_that_it_has_not_awaited() {
    let (mut story, _, mut driver) = story_with_parent();
    let parent = driver.run.clone();
    story.advance(&mut driver, vec![], vec![child("ship"), complete()]);
    assert_eq!(story.status(&parent), Status::Undoing);
    end_children(&mut story);
    assert_eq!(story.status(&run_id("ship")), Status::Cancelled);
    assert_eq!(story.status(&parent), Status::Completed);
}

#[test]
fn a_paused_run_gets_the_result_of_its_child_once_it_is_resumed() {
    let (mut story, worker, mut driver) = story_with_parent();
    let parent = driver.run.clone();
    story.advance(&mut driver, vec![], vec![child("ship")]);
    let change = story.change(&parent, "p");
    story.send(RunAction::Pause.command(change));
    end(&mut story, "ship", worker, complete());
    assert_eq!(story.status(&parent), Status::Paused);
    let change = story.change(&parent, "r");
    story.send(RunAction::Resume.command(change));
    end(&mut story, "order-1", worker, complete());
    assert_eq!(story.status(&parent), Status::Completed);
}

#[test]
fn a_detached_child_goes_on_without_its_parent_and_is_listed_with_it() {
    let (mut story, _, mut driver) = story_with_parent();
    let parent = driver.run.clone();
    story.advance(&mut driver, vec![], vec![detached("mail")]);
    let started = Outcome::Done(bytes(""));
    assert_eq!(last_outcomes(&story, &parent), [(OperationNo(0), started)]);
    story.cancel(&parent);
    assert_eq!(story.status(&parent), Status::Cancelled);
    assert_eq!(story.status(&run_id("mail")), Status::Ready);
    assert_eq!(children_of(&story, &parent), [run_id("mail")]);
}

#[test]
fn a_child_is_known_by_its_input_and_belongs_to_the_trace_of_its_parent() {
    let (mut story, _, mut driver) = story_with_parent();
    let parent = Some(ParentSpan([7; 25]));
    let spec = ChildSpec {
        parent,
        ..child_spec("ship")
    };
    let mut advance = driver.next_advance(vec![], vec![OperationKind::Child(spec)]);
    advance.operations[0].digest = start("ship", "1").digest;
    story.send(ClientCommand::Advance(advance));
    let same = story.start_with("ship", "1");
    let is_known = matches!(same, Reply::Started { created: false, .. });
    assert!(is_known, "{same:?}");
    assert_eq!(story.live_run(&run_id("ship")).parent_span, parent);
}

/// Returns the code and the message with which a child is refused.
fn refusal(story: &mut Story, driver: &mut Driver, operation: OperationKind) -> (String, String) {
    let number = OperationNo(driver.next_operation);
    story.advance(driver, vec![], vec![operation]);
    match last_outcomes(story, &driver.run).as_slice() {
        [(operation, Outcome::Failed { code, message, .. })] if *operation == number => {
            (code.clone(), message.clone())
        }
        other => panic!("not refused: {other:?}"),
    }
}

#[test]
fn a_child_with_an_id_of_another_run_is_refused() {
    let (mut story, worker, mut driver) = story_with_parent();
    story.start("order-2");
    let (code, message) = refusal(&mut story, &mut driver, child("order-2"));
    assert_eq!(code, "CHILD_ID_IN_USE");
    assert!(message.contains("another id"), "{message}");
    end(&mut story, "order-2", worker, complete());
    let (code, _) = refusal(&mut story, &mut driver, detached("order-2"));
    assert_eq!(code, "CHILD_ID_IN_USE");
}

#[test]
fn a_detached_child_is_not_started_twice_and_cannot_start_its_parent() {
    let (mut story, worker, mut driver) = story_with_parent();
    story.advance(&mut driver, vec![], vec![detached("mail")]);
    let (code, _) = refusal(&mut story, &mut driver, detached("mail"));
    assert_eq!(code, "CHILD_ID_IN_USE");
    let mut driver = story.drive(&run_id("mail"), worker);
    let (code, _) = refusal(&mut story, &mut driver, child("order-1"));
    assert_eq!(code, "CHILD_ID_IN_USE", "its parent does not wait for it");
}

#[test]
fn a_cycle_of_children_is_refused() {
    let (mut story, worker, mut driver) = story_with_parent();
    let (code, _) = refusal(&mut story, &mut driver, child("order-1"));
    assert_eq!(code, "CHILD_CYCLE");
    story.advance(&mut driver, vec![], vec![child("ship")]);
    let mut driver = story.drive(&run_id("ship"), worker);
    let (code, message) = refusal(&mut story, &mut driver, child("order-1"));
    assert_eq!(code, "CHILD_CYCLE");
    assert!(message.contains("run ship"), "{message}");
}

#[test]
fn too_deep_a_nesting_is_refused_unless_the_child_is_detached() {
    let (mut story, worker, mut driver) = story_with_parent();
    for level in 1..=bounds::CHILD_DEPTH_MAX {
        let id = format!("level-{level}");
        story.advance(&mut driver, vec![], vec![child(&id)]);
        driver = story.drive(&run_id(&id), worker);
    }
    let (code, message) = refusal(&mut story, &mut driver, child("too-deep"));
    assert_eq!(code, "CHILD_TOO_DEEP");
    assert!(message.contains("start the child detached"), "{message}");
    story.advance(&mut driver, vec![], vec![detached("elsewhere")]);
    let mut driver = story.drive(&run_id("elsewhere"), worker);
    story.advance(&mut driver, vec![], vec![child("below")]);
    assert_eq!(story.status(&run_id("below")), Status::Ready);
}

#[test]
fn a_child_is_refused_if_its_node_says_so() {
    let (mut story, _, mut driver) = story_with_parent();
    let refused = ChildSpec {
        refusal: Some(ChildRefusal::new("CHILD_NOT_ALLOWED", "ask for a key")),
        ..child_spec("ship")
    };
    let refusal = refusal(&mut story, &mut driver, OperationKind::Child(refused));
    assert_eq!(
        refusal,
        ("CHILD_NOT_ALLOWED".into(), "ask for a key".into())
    );
    assert!(views::run(&story.rows, &run_id("ship")).unwrap().is_none());
}

#[test]
fn many_children_end_in_commands_of_a_bounded_size() {
    let (mut story, _, mut driver) = story_with_parent();
    let parent = driver.run.clone();
    let children = |part: u32| {
        let ids = (0..100).map(move |number| format!("part-{part}-{number}"));
        ids.map(|id| child(&id))
    };
    let mut first = vec![OperationKind::Step(step("ship"))];
    first.extend(children(1));
    story.advance(&mut driver, vec![], first);
    let done = driver.done(0);
    let second = children(2).collect();
    story.wait(1).advance(&mut driver, vec![done], second);
    assert_eq!(story.live_run(&parent).children.open, 200);
    story.cancel(&parent);
    let reply = story.fire_timers();
    assert!(
        matches!(reply, Reply::Processed { has_more: true, .. }),
        "{reply:?}"
    );
    let open = story.live_run(&parent).children.open;
    assert_eq!(open as usize, 200 - bounds::RUNS_PER_COMMAND_MAX);
    end_children(&mut story);
    assert_eq!(story.status(&parent), Status::Cancelled);
}

/// Returns how many rows have changed, and the length of their new values as text.
fn changes(before: &MemRows, after: &MemRows) -> (usize, usize) {
    let is_new = |(key, row): &(&Key, &Row)| before.get(key).unwrap().as_ref() != Some(*row);
    let written = after.iter().filter(is_new);
    let sizes: Vec<usize> = written.map(|(_, row)| format!("{row:?}").len()).collect();
    let is_deleted = |(key, _): &(&Key, &Row)| after.get(key).unwrap().is_none();
    let deleted = before.iter().filter(is_deleted).count();
    (sizes.len() + deleted, sizes.iter().sum())
}

#[test]
fn the_end_of_a_child_writes_no_more_after_many_others_have_ended() {
    let (mut story, worker, mut driver) = story_with_parent();
    let ids: Vec<String> = (0..50).map(|number| format!("part-{number}")).collect();
    let children = ids.iter().map(|id| child(id)).collect();
    let mut advance = driver.next_advance(vec![], children);
    let mut written = Vec::new();
    for id in &ids {
        // The worker goes on, and has not seen any result yet.
        let more = true;
        story.send(ClientCommand::Advance(Advance { more, ..advance }));
        advance = driver.next_advance(vec![], vec![]);
        let mut of_child = story.drive(&run_id(id), worker);
        let before = story.rows.clone();
        story.advance(&mut of_child, vec![], vec![complete()]);
        written.push(changes(&before, &story.rows));
    }
    let ((rows, size), (last_rows, last_size)) = (written[0], written[49]);
    assert_eq!(last_rows, rows);
    assert!(last_size < 2 * size, "{last_size} bytes after {size}");
}

#[test]
fn a_restarted_parent_starts_its_children_again_but_not_those_that_went_on() {
    let (mut story, worker, mut driver) = story_with_parent();
    let parent = driver.run.clone();
    story.advance(&mut driver, vec![], vec![child("ship"), detached("mail")]);
    end(&mut story, "ship", worker, fail("NO_STOCK"));
    story.advance(&mut driver, vec![], vec![]); // the function learns the result
    story.advance(&mut driver, vec![], vec![fail("NO_STOCK")]);
    let workflow = StepSelector::Name(name("order"));
    let refused = restart(&mut story, &parent, workflow, "by-name");
    assert_refused(&refused, "it called order 2 times");
    let first = StepSelector::Entry(OperationNo(0));
    let reply = restart(&mut story, &parent, first, "again");
    assert!(
        matches!(reply, Reply::Started { created: true, .. }),
        "{reply:?}"
    );
    let mut driver = story.drive(&parent, worker);
    story.advance(&mut driver, vec![], vec![child("ship"), detached("mail")]);
    assert_eq!(story.run(&run_id("ship")).generation(), Generation(2));
    assert_eq!(story.run(&run_id("mail")).generation(), Generation(1));
    let started = Outcome::Done(bytes(""));
    assert_eq!(last_outcomes(&story, &parent), [(OperationNo(1), started)]);
}

#[test]
fn a_child_that_a_person_restarts_has_no_parent_that_waits() {
    let (mut story, worker, mut driver) = story_with_parent();
    let (parent, ship) = (driver.run.clone(), run_id("ship"));
    story.advance(&mut driver, vec![], vec![child("ship")]);
    let mut driver = story.drive(&ship, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("NO_STOCK")]);
    story.undo(&ship, 0, worker);
    let rows = story.journal(&parent).len();
    let first = StepSelector::Entry(OperationNo(0));
    let reply = restart(&mut story, &ship, first, "again");
    assert!(matches!(reply, Reply::Started { .. }), "{reply:?}");
    assert_eq!(story.live_run(&ship).depth(), 0, "no run waits for it");
    assert_eq!(children_of(&story, &parent), std::slice::from_ref(&ship));
    end(&mut story, "ship", worker, complete());
    assert_eq!(story.journal(&parent).len(), rows);
    end(&mut story, "order-1", worker, complete());
    assert_eq!(story.status(&parent), Status::Completed);
}
