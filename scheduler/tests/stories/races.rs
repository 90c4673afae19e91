//! What happens to the operations that a workflow withdraws after a race.

use super::{children::last_outcomes, restarts::restart_from, *};

fn send(story: &mut Story, id: &RunId, signal: &str, payload: &str) {
    let reply = story.send(ClientCommand::Signal(Signal {
        run: id.clone(),
        name: name(signal),
        id: RequestId::new(payload).unwrap(),
        payload: bytes(payload),
    }));
    assert!(matches!(reply, Reply::Changed(_)), "{reply:?}");
}

fn received(operation: u32, payload: &str) -> (OperationNo, Outcome) {
    (OperationNo(operation), Outcome::Done(bytes(payload)))
}

#[test]
fn a_running_step_that_lost_a_race_is_asked_to_stop_and_undone_when_the_run_ends() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge(), sleep(1_000)]);
    story.wait(1_000).fire_timers();
    story.advance(&mut driver, vec![], vec![withdraw(&[0], &[])]);
    let is_stop = |effect: &Effect| matches!(effect, Effect::Stop { work: Work::Step(_, operation), .. } if *operation == OperationNo(0));
    assert!(story.effects.iter().any(is_stop));
    let undo = Work::Undo(id.clone(), OperationNo(0));
    assert_eq!(story.grant(undo, worker), Reply::NothingToDo);

    let stopped = driver.result(0, AttemptOutcome::Stopped);
    story.advance(&mut driver, vec![stopped], vec![complete()]);
    assert_eq!(story.status(&id), Status::Undoing);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Completed);
}

#[test]
fn a_step_that_ended_after_the_race_is_undone_too() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge(), charge()]);
    let both = vec![driver.done(0), driver.done(1)];
    story.advance(&mut driver, both, vec![withdraw(&[1], &[]), complete()]);
    assert_eq!(story.status(&id), Status::Undoing);
    let winner = Work::Undo(id.clone(), OperationNo(0));
    assert_eq!(story.grant(winner, worker), Reply::NothingToDo);
    story.undo(&id, 1, worker);
    assert_eq!(story.status(&id), Status::Completed);
}

#[test]
fn a_withdrawn_step_is_not_repeated_and_pauses_nothing() {
    let at_most_once = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        ..step("mail")
    });
    for is_lost in [false, true] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let operations = vec![at_most_once.clone(), wait_for("go", None)];
        story.advance(&mut driver, vec![], operations);
        story.advance(&mut driver, vec![], vec![withdraw(&[0], &[])]);
        if is_lost {
            story.lose_worker(worker);
        } else {
            let failed = driver.failed(0);
            story.advance(&mut driver, vec![failed], vec![]);
        }
        let run = story.live_run(&id);
        assert!(run.is_live(), "{:?}", run.mode);
        assert!(
            run.open.keys().eq(&[OperationNo(1)]),
            "only the wait is open"
        );
    }
}

#[test]
fn timers_and_waits_that_lost_a_race_are_closed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let raced = vec![sleep(1_000), wait_for("go", None), wait_for("stop", None)];
    story.advance(&mut driver, vec![], raced);
    send(&mut story, &id, "stop", "1");
    let mut driver = story.drive(&id, worker);
    let operations = vec![withdraw(&[0], &[1]), wait_for("next", None)];
    story.advance(&mut driver, vec![], operations);
    let run = story.live_run(&id);
    assert!(run.open.keys().eq(&[OperationNo(4)]), "{:?}", run.open);
    send(&mut story, &id, "go", "2");
    assert_eq!(story.live_run(&id).buffered.0, 1, "no wait takes it");
}

#[test]
fn signals_that_a_lost_wait_has_received_reach_the_next_waits_in_order() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let raced = vec![wait_for("go", None), wait_for("go", None)];
    story.advance(&mut driver, vec![], raced);
    for payload in ["1", "2", "3"] {
        send(&mut story, &id, "go", payload);
    }
    let mut driver = story.drive(&id, worker);
    let go = || wait_for("go", None);
    let operations = vec![withdraw(&[], &[0, 1]), go(), go(), go()];
    story.advance(&mut driver, vec![], operations);
    let expected = [received(3, "1"), received(4, "2"), received(5, "3")];
    assert_eq!(last_outcomes(&story, &id), expected);
    assert_eq!(story.live_run(&id).buffered, (0, 0));
}

#[test]
fn an_open_wait_takes_the_signal_of_a_lost_one_at_once() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let waits = vec![wait_for("go", None), wait_for("go", None)];
    story.advance(&mut driver, vec![], waits);
    send(&mut story, &id, "go", "1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![withdraw(&[], &[0])]);
    assert_eq!(last_outcomes(&story, &id), [received(1, "1")]);
}

#[test]
fn a_wait_that_is_withdrawn_as_soon_as_it_begins_takes_no_signal() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    send(&mut story, &id, "go", "1");
    let mut driver = story.drive(&id, worker);
    let lost = vec![wait_for("go", None), withdraw(&[], &[0]), sleep(1_000)];
    story.advance(&mut driver, vec![], lost);
    assert_eq!(story.live_run(&id).buffered.0, 1);
    let mut outcomes = story.journal(&id).into_iter().flat_map(|row| row.outcomes);
    assert_eq!(outcomes.next(), None);
}

#[test]
fn a_signal_is_given_back_once() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let raced = vec![wait_for("go", None), sleep(1_000)];
    story.advance(&mut driver, vec![], raced);
    send(&mut story, &id, "go", "1");
    let mut driver = story.drive(&id, worker);
    let twice = vec![withdraw(&[], &[0]), withdraw(&[], &[0])];
    story.advance(&mut driver, vec![], twice);
    assert_eq!(story.live_run(&id).buffered.0, 1);
}

#[test]
fn a_signal_that_two_lost_waits_have_received_is_kept_for_a_third_one() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    send(&mut story, &id, "go", "1");
    let mut driver = story.drive(&id, worker);
    let go = || wait_for("go", None);
    story.advance(&mut driver, vec![], vec![go(), sleep(1_000)]);
    story.advance(&mut driver, vec![], vec![withdraw(&[], &[0]), go()]);
    assert_eq!(last_outcomes(&story, &id), [received(3, "1")]);
    story.advance(&mut driver, vec![], vec![withdraw(&[], &[3])]);
    assert_eq!(story.live_run(&id).buffered.0, 1);
}

#[test]
fn the_answer_to_a_question_is_given_to_no_other_wait() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let raced = vec![question("approval", 7, None), sleep(1_000)];
    story.advance(&mut driver, vec![], raced);
    story.resolve(&id, 7, "mia", "true");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![withdraw(&[], &[0])]);
    assert_eq!(story.live_run(&id).buffered.0, 0);
}

#[test]
fn a_withdrawal_names_only_earlier_operations() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    for operation in [withdraw(&[0], &[]), withdraw(&[], &[7]), undo_to(0)] {
        let reply = story.advance(&mut driver.clone(), vec![], vec![operation]);
        let Reply::Rejected(Rejected::Invalid(why)) = &reply else {
            panic!("{reply:?}")
        };
        assert!(why.contains("not an earlier one"), "{why}");
    }
    let reply = story.advance(&mut driver, vec![], vec![sleep(1_000)]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
}

#[test]
fn a_run_restarts_from_a_step_after_a_race_although_the_loser_is_undone() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge(), sleep(1_000)]);
    story.wait(1_000).fire_timers();
    let ship = OperationKind::Step(step("ship"));
    story.advance(&mut driver, vec![], vec![withdraw(&[0], &[]), ship]);
    let ended = vec![driver.result(0, AttemptOutcome::Stopped), driver.done(3)];
    story.advance(&mut driver, ended, vec![fail("NO")]);
    story.undo(&id, 0, worker);
    let reply = restart_from(&mut story, &id, "ship");
    assert!(matches!(reply, Reply::Started { .. }), "{reply:?}");
    let run = story.live_run(&id);
    assert!(run.open.is_empty() && run.undos.is_empty(), "{run:?}");
}

#[test]
fn the_first_driver_decides_whether_a_run_withdraws_what_its_function_drops() {
    let mut story = Story::new();
    let old = story.worker("old");
    let protocol = Protocol::WITHDRAWS_DROPPED;
    let new = story.worker_with_protocol(protocol, "new", &[("order", 1)]);
    for (id, first, second, expected) in [("a", old, new, false), ("b", new, old, true)] {
        let id = story.start(id);
        let mut driver = story.drive(&id, first);
        story.advance(&mut driver, vec![], vec![sleep(1_000)]);
        story.wait(1_000).fire_timers();
        story.drive(&id, second);
        assert_eq!(story.live_run(&id).withdraws_dropped, expected);
    }
}
