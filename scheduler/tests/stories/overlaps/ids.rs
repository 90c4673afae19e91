//! The IDs of starts that another run has taken: what a repeat gets, and when they are deleted.

use super::*;
use crate::deletion::rows_with;

const DAY_MS: u64 = 86_400_000;

fn assert_conflict(story: &mut Story, start: Start) {
    let conflict = Rejected::IdConflict(start.run.clone());
    assert_eq!(story.send(ClientCommand::Start(start)), conflict.into());
}

#[test]
fn a_start_that_another_run_has_taken_is_no_run_and_in_no_list() {
    for rule in RULES {
        let (story, _) = after_two_events(rule);
        let rows = rows_with(&story, "ada~2");
        let kinds: Vec<_> = rows
            .iter()
            .filter_map(|row| row.split('(').nth(1))
            .collect();
        assert_eq!(kinds, ["MergedStart", "NumberedStart"]);
    }
}

#[test]
fn a_repeat_gets_the_same_run_and_changes_nothing_also_without_the_rule() {
    for rule in RULES {
        let (mut waiting, worker) = after_two_events(rule);
        send(&mut waiting, event(3, rule));
        let mut ended = waiting.clone();
        ended.wait(5_000).fire_timers();
        execute(&mut ended, &id(1), worker);
        send(&mut ended, event(4, rule));
        for mut story in [waiting, ended] {
            let before = story.rows.clone();
            for repeat in [
                event(1, rule),
                event(2, rule),
                event(1, None),
                event(2, None),
            ] {
                assert_eq!(send(&mut story, repeat), id(1));
            }
            assert_eq!(story.rows, before);
        }
    }
}

#[test]
fn any_other_use_of_the_id_of_an_event_is_a_conflict() {
    let (mut story, _) = after_two_events(Latest);
    assert_conflict(
        &mut story,
        Start {
            run: id(1),
            ..event(2, Latest)
        },
    );
    let changes: [fn(&mut Start); 4] = [
        |start| start.digest = Digest(7),
        |start| start.workflow = name("billing"),
        |start| start.if_ended = IfEnded::NewGeneration,
        |start| start.signal = Some((name("go"), request_id("s1"), bytes("1"))),
    ];
    for change in changes {
        let mut other = event(2, None);
        change(&mut other);
        assert_conflict(&mut story, other);
    }
    let request = SendRequest {
        run: id(2),
        start: Some(Box::new(event(2, None))),
        ..requests::add("r1")
    };
    assert_eq!(
        story.send(ClientCommand::SendRequest(request)),
        Rejected::IdConflict(id(2)).into()
    );
}

#[test]
fn a_list_that_its_worker_cannot_read_is_not_overwritten_by_a_corrected_start() {
    let (mut story, worker) = after_two_events(collect_up_to(2));
    let mut driver = story.drive(&id(1), worker);
    story.advance(&mut driver, vec![], vec![fail("BAD_INPUT")]);
    assert_conflict(
        &mut story,
        Start {
            run: id(1),
            ..event(7, None)
        },
    );
    assert_eq!(input_of(&story, &id(1)), "[1,2]");
}

#[test]
fn a_new_generation_remembers_the_starts_of_the_earlier_one() {
    let (mut story, worker) = after_two_events(Skip);
    execute(&mut story, &id(1), worker);
    let if_ended = IfEnded::NewGeneration;
    send(
        &mut story,
        Start {
            if_ended,
            ..event(1, None)
        },
    );
    for number in [2, 3] {
        assert_eq!(send(&mut story, event(number, Skip)), id(1));
    }
    assert_eq!(story.live_run(&id(1)).merged_starts, 2);
}

#[test]
fn the_id_and_the_audit_record_of_an_event_stay_as_long_as_the_id_of_its_run() {
    let (mut story, worker) = after_two_events(COLLECT);
    keys::send_with_key(&mut story, "shop", ClientCommand::Start(event(3, COLLECT)));
    execute(story.wait(9 * DAY_MS), &id(1), worker);
    for _ in 0..2 {
        retention::collect(story.wait(10), [0, 0, DAY_MS], 10);
    }
    assert_eq!(send(&mut story, event(3, COLLECT)), id(1));
    retention::collect(story.wait(DAY_MS), [0, 0, DAY_MS], 10);
    assert_eq!(rows_with(&story, "ada~"), [""; 0]);
    assert_eq!(send(&mut story, event(3, COLLECT)), id(3));
}

#[test]
fn a_deletion_leaves_nothing_of_the_events_of_a_run_and_their_repeats_are_refused() {
    let (mut story, worker) = after_two_events(Latest);
    let input = payloads::large("3");
    send(
        &mut story,
        Start {
            input,
            ..event(3, Latest)
        },
    );
    keys::send_with_key(&mut story, "shop", ClientCommand::Start(event(4, Latest)));
    execute(&mut story, &id(1), worker);
    change(&mut story, RunAction::Delete, &id(1));
    assert_eq!(rows_with(&story, "ada~"), [""; 0]);
    let repeat = story.send(ClientCommand::Start(event(2, Latest)));
    assert_eq!(repeat, Rejected::RunDeleted(id(2)).into());
    retention::collect(story.wait(10), [0, 0, 0], 10);
    assert_eq!(send(&mut story, event(2, Latest)), id(2));
}

#[test]
fn thousands_of_ids_are_deleted_by_several_commands() {
    let (mut story, worker) = story_with_worker();
    let starts =
        (1..=2_100).map(|number| Command::Client(ClientCommand::Start(event(number, Skip))));
    story.apply_commands(story.epoch, starts.collect());
    execute(&mut story, &id(1), worker);

    let mut deleted = story.clone();
    let first = change(&mut deleted, RunAction::Delete, &id(1));
    assert!(matches!(first, Reply::Processed { has_more: true, .. }));
    change(&mut deleted, RunAction::Delete, &id(1));
    assert_eq!(rows_with(&deleted, "ada~"), [""; 0]);

    for has_more in [false, true, false] {
        let reply = retention::collect(story.wait(10), [0, 0, 0], 10);
        assert_eq!(reply, Reply::Processed { count: 1, has_more });
    }
    assert_eq!(rows_with(&story, "ada~"), [""; 0]);
}

#[test]
fn a_run_that_remembers_the_most_starts_forgets_its_oldest_one() {
    let (mut story, worker) = after_two_events(Skip);
    let mut run = Arc::unwrap_or_clone(story.live_run(&id(1)));
    run.merged_starts = bounds::MERGED_STARTS_REMEMBERED_MAX;
    story.rows.put(Key::Run(id(1)), Row::Run(Arc::new(run)));
    send(&mut story, event(3, Skip));
    assert_eq!(rows_with(&story, "ada~2"), [""; 0]);
    execute(&mut story, &id(1), worker);
    change(&mut story, RunAction::Delete, &id(1));
    assert_eq!(rows_with(&story, "ada~"), [""; 0]);
}
