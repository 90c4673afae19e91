//! What happens to the operations that a workflow withdraws after a race.

use bytes::Bytes;
use holdfast_scheduler::levels;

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

fn outcomes(story: &Story, id: &RunId) -> Vec<(OperationNo, Outcome)> {
    let rows = story.journal(id).into_iter();
    rows.flat_map(|row| row.outcomes).collect()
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
    assert_eq!(story.live_run(&id).signals.buffered, 1, "no wait takes it");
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
    assert!(outcomes(&story, &id).ends_with(&expected));
    let signals = story.live_run(&id).signals.clone();
    assert_eq!((signals.buffered, signals.buffered_bytes), (0, 0));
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
    assert_eq!(story.live_run(&id).signals.buffered, 1);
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
    assert_eq!(story.live_run(&id).signals.buffered, 1);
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
    assert_eq!(story.live_run(&id).signals.buffered, 1);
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
    assert_eq!(story.live_run(&id).signals.buffered, 0);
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
        assert_eq!(story.live_run(&id).journal.withdraws_dropped, expected);
    }
}

/// Sends these signals, and then races the waits for `a` and `b` once for each. Returns the winners.
fn winners(mut story: Story, signals: &[&str]) -> Vec<Bytes> {
    let worker = story.worker("w1");
    let id = story.start("order-1");
    for signal in signals {
        send(&mut story, &id, &signal[..1], signal);
    }
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]); // it keeps the driver
    let mut winners = Vec::new();
    for a in (1..).step_by(3).take(signals.len()) {
        let known = outcomes(&story, &id).len();
        let waits = vec![wait_for("a", None), wait_for("b", None)];
        story.advance(&mut driver, vec![], waits);
        let (winner, Outcome::Done(payload)) = outcomes(&story, &id).remove(known) else {
            panic!("no wait has got a signal");
        };
        winners.push(payload);
        let loser = if winner.0 == a { a + 1 } else { a };
        story.advance(&mut driver, vec![], vec![withdraw(&[], &[loser])]);
    }
    winners
}

#[test]
fn the_oldest_signal_wins_each_race_also_if_it_has_lost_earlier_ones() {
    for signals in [
        ["b1", "a2", "b3", "a4"],
        ["a1", "b2", "a3", "a4"],
        ["b1", "b2", "a3", "b4"],
        ["a1", "a2", "b3", "b4"],
    ] {
        assert_eq!(winners(Story::new(), &signals), signals.map(bytes));
    }
}

#[test]
fn the_first_wait_wins_while_a_node_of_an_earlier_release_may_apply_the_log() {
    let story = Story::with_level(levels::RELEASE_0_3_0);
    assert_eq!(winners(story, &["b1", "a2"]), ["a2", "b1"].map(bytes));
}

/// The function returns while the step that has lost is still running.
fn complete_beside_loser(story: &mut Story, timeout: Option<Millis>) -> (Driver, SessionId) {
    let worker = story.worker("w1");
    story.send(ClientCommand::Start(Start {
        timeout,
        ..start("order-1", "1")
    }));
    let mut driver = story.drive(&run_id("order-1"), worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    story.advance(&mut driver, vec![], vec![withdraw(&[0], &[]), complete()]);
    (driver, worker)
}

#[test]
fn a_run_whose_step_does_not_stop_is_paused_at_its_timeout_and_continues_when_the_step_ends() {
    for (timeout, paused_after_ms) in [
        (Some(1_000), 10_000),
        (Some(60_000), 60_000),
        (None, 300_000),
    ] {
        let (mut story, id) = (Story::new(), run_id("order-1"));
        let (mut driver, worker) = complete_beside_loser(&mut story, timeout.map(Millis));
        story.wait(paused_after_ms - 100).fire_timers();
        assert_eq!(story.status(&id), Status::Undoing);
        story.wait(100).fire_timers();
        assert_eq!(story.status(&id), Status::Paused);
        let why = story.explain(&id);
        assert!(why.contains("its end waits for step charge"), "{why}");
        assert_eq!(story.cancel(&id), Reply::Changed(Status::Paused));

        let late = driver.done(0);
        story.advance(&mut driver, vec![late], vec![]);
        story.undo(&id, 0, worker);
        assert_eq!(story.status(&id), Status::Completed);
    }
}

#[test]
fn the_pause_for_a_step_that_does_not_stop_ends_with_its_worker_unless_a_person_has_paused_too() {
    for expected in [Status::Undoing, Status::Paused] {
        let (mut story, id) = (Story::new(), run_id("order-1"));
        let (_, worker) = complete_beside_loser(&mut story, None);
        story.wait(300_000).fire_timers();
        if expected == Status::Paused {
            story.send(RunAction::Pause.command(story.change(&id, "pause")));
        }
        story.lose_worker(worker);
        assert_eq!(story.status(&id), expected);
    }
}

#[test]
fn no_run_is_paused_for_its_steps_while_a_node_of_an_earlier_release_may_apply_the_log() {
    let mut story = Story::with_level(levels::RELEASE_0_3_0);
    let (driver, _) = complete_beside_loser(&mut story, None);
    story.wait(300_000).fire_timers();
    assert_eq!(story.status(&driver.run), Status::Undoing);
}
