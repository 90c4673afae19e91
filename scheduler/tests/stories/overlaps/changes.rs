//! What else can happen to a run that waits for further starts: pauses, timeouts, restarts, deploys and restores.

use holdfast_scheduler::{
    commands::calls::store_part,
    recovery::keys_at_risk::{self, Risk},
};

use super::*;

#[test]
fn a_paused_list_takes_items_and_begins_at_its_resumption_if_it_can_take_no_more() {
    for (rule, expected) in [(Some(COLLECT), "[1,2,3]"), (None, "[1,2]")] {
        let (mut story, worker) = after_two_events(COLLECT);
        change(&mut story, RunAction::Pause, &id(1));
        send(&mut story, event(3, rule));
        assert_eq!(story.status(&id(1)), Status::Paused);
        change(&mut story, RunAction::Resume, &id(1));
        assert_eq!(execute(&mut story, &id(1), worker), expected);
    }
}

#[test]
fn a_start_during_a_pause_has_its_quiet_time() {
    let (mut story, worker) = after_two_events(DEBOUNCE);
    story.wait(2_000).fire_timers();
    change(&mut story, RunAction::Pause, &id(1));
    send(&mut story, event(3, DEBOUNCE));
    change(&mut story, RunAction::Resume, &id(1));
    assert_eq!(status_after(&mut story, 1_999, &id(1)), Status::Scheduled);
    story.wait(1).fire_timers();
    assert_eq!(execute(&mut story, &id(1), worker), "3");
}

#[test]
fn the_timeout_counts_from_the_end_of_the_wait() {
    let (mut story, _) = story_with_worker();
    let timeout = Some(Millis(100));
    for number in [1, 2] {
        send(
            story.wait(1_000),
            Start {
                timeout,
                ..event(number, DEBOUNCE)
            },
        );
    }
    assert_eq!(status_after(&mut story, 2_000, &id(1)), Status::Ready);
    assert_eq!(status_after(&mut story, 99, &id(1)), Status::Ready);
    assert_eq!(status_after(&mut story, 1, &id(1)), Status::TimedOut);
}

#[test]
fn a_list_that_ends_before_it_begins_keeps_its_items_for_a_restart_and_takes_no_more() {
    for action in [RunAction::Cancel, RunAction::Terminate] {
        let (mut story, worker) = after_two_events(COLLECT);
        change(&mut story, action, &id(1));
        restarts::restart(&mut story, &id(1), None, "again");
        assert_eq!(send(&mut story, event(2, COLLECT)), id(1));
        assert_eq!(send(&mut story, event(3, COLLECT)), id(3));
        let old = story.worker("old");
        assert_eq!(story.grant(Work::Run(id(1)), old), Reply::NothingToDo);
        assert_eq!(execute(&mut story, &id(1), worker), "[1,2]");
    }
}

#[test]
fn the_input_stays_fixed_after_the_first_worker_is_lost() {
    let (mut story, worker) = after_two_events(Latest);
    story.drive(&id(1), worker);
    story.lose_worker(worker);
    assert_eq!(story.status(&id(1)), Status::Ready);
    assert_eq!(send(&mut story, event(3, Latest)), id(3));
}

#[test]
fn after_a_deploy_a_replaced_run_has_the_new_version_and_an_item_begins_a_new_list() {
    for (rule, taker) in [(DEBOUNCE, id(1)), (COLLECT, id(3))] {
        let (mut story, _) = after_two_events(rule);
        deploys::deploy(&mut story, 2);
        assert_eq!(send(&mut story, event(3, rule)), taker);
        assert_eq!(story.live_run(&taker).version, Version(2));
        let is_retired = deploys::retire(&mut story, 1) == Reply::Done;
        assert_eq!(is_retired, rule == DEBOUNCE);
    }
}

#[test]
fn a_list_that_is_moved_to_the_new_version_goes_on_collecting() {
    let (mut story, worker) = after_two_events(COLLECT);
    deploys::deploy(&mut story, 2);
    story.send(ClientCommand::MoveRun(deploys::move_now(&story, &id(1), 2)));
    send(&mut story, event(3, COLLECT));
    assert_eq!(execute(&mut story, &id(1), worker), "[1,2,3]");
}

#[test]
fn a_ramp_does_not_split_a_list() {
    let (mut story, _) = story_with_worker();
    deploys::ramp(&mut story, 2, 50);
    for number in 1..=20 {
        assert_eq!(send(&mut story, event(number, collect_up_to(20))), id(1));
    }
}

#[test]
fn a_run_keeps_only_its_newest_large_input_also_after_the_parts_of_the_starts_have_expired() {
    let (mut story, worker) = story_with_worker();
    for (number, digit) in [(1, "1"), (2, "2"), (3, "2")] {
        let input = payloads::large(digit);
        send(
            &mut story,
            Start {
                input,
                ..event(number, Latest)
            },
        );
    }
    payloads::collect(story.wait(600_000));
    assert!(!store_part::has_abandoned(&story.rows, story.now).unwrap());
    let stored = story
        .rows
        .iter()
        .filter(|(key, _)| matches!(key, Key::LargePayload(..)));
    assert_eq!(stored.count(), 1);
    assert!(execute(&mut story, &id(1), worker) == payloads::large("2"));
}

#[test]
fn signals_and_requests_do_not_end_the_wait_and_stay_when_the_input_is_replaced() {
    let (mut story, _) = after_two_events(DEBOUNCE);
    story.signal(&id(1), "go", "s1");
    story.send(ClientCommand::SendRequest(SendRequest {
        run: id(1),
        ..requests::add("r1")
    }));
    assert_eq!(story.status(&id(1)), Status::Scheduled);
    assert_eq!(send(&mut story, event(3, DEBOUNCE)), id(1));
    let run = story.live_run(&id(1));
    assert_eq!((run.signals.buffered, run.open_requests.list.len()), (1, 1));
}

#[test]
fn a_jump_of_the_clock_ends_the_wait() {
    let (mut story, worker) = after_two_events(COLLECT);
    story.propose(LeaderCommand::JumpClock(story.now.after(Millis(3_600_000))));
    story.wait(3_600_000).fire_timers();
    assert_eq!(execute(&mut story, &id(1), worker), "[1,2]");
}

#[test]
fn after_the_loss_of_entries_a_run_that_may_have_begun_takes_no_further_starts() {
    for (rule, input) in [(DEBOUNCE, "2"), (COLLECT, "[1,2]")] {
        let (mut story, _) = after_two_events(rule);
        recovery::recover(&mut story);
        assert_eq!(
            keys_at_risk::find(&story.rows).unwrap()[0].risk,
            Risk::OpenInput
        );
        for (number, taker) in [(2, 1), (3, 3), (4, 3)] {
            assert_eq!(send(&mut story, event(number, rule)), id(taker));
        }
        let worker = story.entity_worker("w2");
        assert_eq!(execute(&mut story, &id(1), worker), input);
    }
}

#[test]
fn the_verification_of_a_backup_misses_each_row_of_a_list() {
    let (story, _) = after_two_events(COLLECT);
    for (lost, expected) in [
        (Key::Item(id(1), 1), "run ada~1 miscounts its items"),
        (
            Key::MergedStart(id(2)),
            "start ada~2 does not lead to run ada~1",
        ),
        (Key::NumberedStart(id(1), 0), "does not list start ada~2"),
        (Key::NumberedStart(id(1), 0), "remembers none of its starts"),
        (Key::Run(id(1)), "items are stored for ada~1"),
        (Key::Run(id(1)), "run ada~1 miscounts its starts"),
    ] {
        let mut rows = story.rows.clone();
        rows.delete(lost);
        let found = verification::verify(&rows);
        assert!(found.contains(expected), "{expected} is not in:\n{found}");
    }
}
