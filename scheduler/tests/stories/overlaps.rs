//! The rules for starts that overlap: skip, latest, cancel, debounce and collect.

mod changes;
mod ids;

use holdfast_scheduler::{bounds, collected, large_payload, levels, values::attribute::Attribute};

use super::*;
use StartOverlap::{Cancel, Latest, Skip};

const DEBOUNCE: StartOverlap = StartOverlap::Debounce {
    quiet: Millis(2_000),
    max_wait: Millis(5_000),
};
const COLLECT: StartOverlap = collect_up_to(3);
const RULES: [StartOverlap; 5] = [Skip, Latest, Cancel, DEBOUNCE, COLLECT];

const fn collect_up_to(max_items: u32) -> StartOverlap {
    StartOverlap::Collect {
        max_items,
        max_wait: Millis(5_000),
    }
}

fn story_with_worker() -> (Story, SessionId) {
    let mut story = Story::new();
    let workflows = [("order", 1), ("order", 2), ("billing", 1)];
    let worker = story.worker_with_protocol(Protocol::COLLECTED_ITEMS, "w1", &workflows);
    deploys::deploy(&mut story, 1);
    (story, worker)
}

fn id(number: u32) -> RunId {
    run_id(&format!("ada~{number}"))
}

/// A start with the serial key `ada`, whose input is its number.
fn event(number: u32, rule: impl Into<Option<StartOverlap>>) -> Start {
    Start {
        order: RunOrder {
            serial_key: Some(SerialKey::new("ada").unwrap()),
            overlap: rule.into(),
            ..RunOrder::default()
        },
        ..start(id(number).as_str(), &number.to_string())
    }
}

/// Returns the run that has taken the start.
fn send(story: &mut Story, start: Start) -> RunId {
    let own = start.run.clone();
    match payloads::send(story, ClientCommand::Start(start)) {
        Reply::Started { .. } => own,
        Reply::Merged { run, .. } => run,
        other => panic!("{other:?}"),
    }
}

/// The run `ada~1` has taken the events 1 and 2, and has not begun.
fn after_two_events(rule: StartOverlap) -> (Story, SessionId) {
    let (mut story, worker) = story_with_worker();
    for number in [1, 2] {
        assert_eq!(send(&mut story, event(number, rule)), id(1));
    }
    (story, worker)
}

pub fn input_of(story: &Story, id: &RunId) -> String {
    let generation = story.run(id).generation();
    let mut input = story.rows.input(id, generation).unwrap().unwrap();
    large_payload::restore(&story.rows, id, &mut input).unwrap();
    String::from_utf8(input.to_vec()).unwrap()
}

/// Completes a run that is ready, and returns the input that its worker got.
pub fn execute(story: &mut Story, id: &RunId, worker: SessionId) -> String {
    let mut driver = story.drive(id, worker);
    let input = input_of(story, id);
    story.advance(&mut driver, vec![], vec![complete()]);
    input
}

pub fn change(story: &mut Story, action: RunAction, id: &RunId) -> Reply {
    story.send(action.command(story.change(id, story.next_request().as_str())))
}

pub fn status_after(story: &mut Story, ms: u64, id: &RunId) -> Status {
    story.wait(ms).fire_timers();
    story.status(id)
}

fn customer(text: &str) -> Vec<(Name, Attribute)> {
    vec![(name("customer"), Attribute::text(text).unwrap())]
}

#[test]
fn skip_returns_the_open_run_whatever_its_rule_until_it_has_ended() {
    let (mut story, worker) = story_with_worker();
    let first = send(&mut story, event(1, None));
    assert_eq!(send(&mut story, event(2, Skip)), first);
    let mut driver = story.drive(&first, worker);
    let expected = Reply::Merged {
        run: first.clone(),
        generation: Generation(1),
        version: Version(1),
        status: Status::Running,
    };
    assert_eq!(story.send(ClientCommand::Start(event(3, Skip))), expected);
    assert_eq!(input_of(&story, &first), "1");
    story.advance(&mut driver, vec![], vec![complete()]);
    assert!(story.explain(&first).ends_with("; stands for 3 starts"));
    assert_eq!(send(&mut story, event(4, Skip)), id(4));
}

#[test]
fn skip_does_not_return_a_run_that_undoes_its_steps() {
    let (mut story, worker) = after_two_events(Skip);
    let mut driver = story.drive(&id(1), worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    assert_eq!(story.cancel(&id(1)), Reply::Changed(Status::Undoing));
    assert_eq!(send(&mut story, event(3, Skip)), id(3));
}

#[test]
fn latest_replaces_the_run_that_waits_but_never_one_that_has_begun() {
    let (mut story, worker) = after_two_events(Latest);
    let mut driver = story.drive(&id(1), worker);
    for number in 3..=5 {
        assert_eq!(send(&mut story, event(number, Latest)), id(3));
    }
    assert_eq!(input_of(&story, &id(1)), "2");
    assert_eq!(story.status(&id(3)), Status::Waiting);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(execute(&mut story, &id(3), worker), "5");
}

#[test]
fn a_replaced_run_has_the_options_of_the_newest_start() {
    let (mut story, _) = after_two_events(Latest);
    let mut newest = event(3, Latest);
    newest.attributes = customer("ada");
    newest.timeout = Some(Millis(700));
    newest.order.priority = Priority(5);
    send(story.wait(100), newest.clone());
    let run = story.live_run(&id(1));
    assert_eq!(run.order, newest.order);
    assert_eq!(Vec::from_iter(run.attributes.clone()), newest.attributes);
    assert_eq!(run.time_limit.due, Some(story.now.after(Millis(700))));
}

#[test]
fn cancel_cancels_the_run_that_has_begun_and_the_newest_start_begins_after_its_undos() {
    let (mut story, worker) = after_two_events(Cancel);
    let mut driver = story.drive(&id(1), worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![sleep(60_000)]);
    for number in [3, 4] {
        assert_eq!(send(&mut story, event(number, Cancel)), id(3));
    }
    assert_eq!(story.grant(Work::Run(id(3)), worker), Reply::NothingToDo);
    story.undo(&id(1), 0, worker);
    let ended = story.rows.finished(&id(1)).unwrap().unwrap();
    assert_eq!(ended.end, End::Cancelled("replaced by ada~3".into()));
    assert_eq!(execute(&mut story, &id(3), worker), "4");
}

#[test]
fn cancel_begins_at_once_if_nothing_is_to_undo_and_a_late_repeat_cancels_nothing() {
    let (mut story, worker) = after_two_events(Cancel);
    story.drive(&id(1), worker);
    let newer = send(&mut story, event(3, Cancel));
    assert_eq!(story.status(&id(1)), Status::Cancelled);
    story.drive(&newer, worker);
    for number in 1..=3 {
        send(&mut story, event(number, Cancel));
    }
    assert_eq!(story.status(&newer), Status::Running);
}

#[test]
fn cancel_waits_with_a_warning_behind_a_run_without_this_rule() {
    let (mut story, worker) = after_two_events(Latest);
    story.drive(&id(1), worker);
    let newer = send(&mut story, event(3, Cancel));
    assert_eq!(story.status(&id(1)), Status::Running);
    assert_eq!(story.live_run(&newer).warnings[0].left_out, "cancellation");
}

#[test]
fn a_debounced_run_begins_with_the_last_input_after_the_quiet_time() {
    let (mut story, worker) = after_two_events(DEBOUNCE);
    send(story.wait(1_000), event(3, DEBOUNCE));
    assert_eq!(story.effects, [], "the leader gets no further deadline");
    assert_eq!(
        story.explain(&id(1)),
        "waiting for a quiet time of 2 s, starts in 2 s without a further start, and in 4 s at the latest; stands for 3 starts"
    );
    assert_eq!(status_after(&mut story, 1_999, &id(1)), Status::Scheduled);
    story.wait(1).fire_timers();
    assert_eq!(execute(&mut story, &id(1), worker), "3");
}

#[test]
fn a_debounced_run_begins_after_the_longest_wait_although_starts_go_on() {
    let (mut story, worker) = after_two_events(DEBOUNCE);
    for number in 3..=6 {
        assert_eq!(status_after(&mut story, 1_000, &id(1)), Status::Scheduled);
        send(&mut story, event(number, DEBOUNCE));
    }
    assert_eq!(status_after(&mut story, 1_000, &id(1)), Status::Ready);
    send(&mut story, event(7, DEBOUNCE));
    assert_eq!(execute(&mut story, &id(1), worker), "7");
}

#[test]
fn a_debounced_run_that_no_worker_has_got_waits_again_after_a_further_start() {
    let (mut story, worker) = after_two_events(DEBOUNCE);
    assert_eq!(status_after(&mut story, 2_000, &id(1)), Status::Ready);
    send(&mut story, event(3, DEBOUNCE));
    assert_eq!(story.grant(Work::Run(id(1)), worker), Reply::NothingToDo);
    assert_eq!(status_after(&mut story, 2_000, &id(1)), Status::Ready);
}

#[test]
fn a_debounced_run_behind_a_paused_one_says_that_it_waits_for_its_turn() {
    let (mut story, _) = after_two_events(Skip);
    change(&mut story, RunAction::Pause, &id(1));
    send(&mut story, event(3, DEBOUNCE));
    let why = story.explain(&id(3));
    assert!(why.contains("after run ada~1: paused by a person"), "{why}");
}

#[test]
fn a_list_begins_when_it_is_full_or_its_time_has_passed() {
    let (mut story, worker) = after_two_events(COLLECT);
    assert_eq!(
        story.wait(1_000).explain(&id(1)),
        "collecting items, 2 of 3, starts in 4 s at the latest; stands for 2 starts"
    );
    send(&mut story, event(3, COLLECT));
    assert_eq!(story.status(&id(1)), Status::Ready);
    assert_eq!(send(&mut story, event(4, COLLECT)), id(4));
    assert_eq!(execute(&mut story, &id(1), worker), "[1,2,3]");
    assert_eq!(status_after(&mut story, 4_999, &id(4)), Status::Scheduled);
    send(&mut story, event(5, COLLECT));
    story.wait(1).fire_timers();
    assert_eq!(execute(&mut story, &id(4), worker), "[4,5]");
}

#[test]
fn an_event_in_the_entry_that_grants_the_first_lease_is_in_exactly_one_run() {
    for (rule, first, second) in [
        (collect_up_to(9), "[1,2,3]", "[4]"),
        (DEBOUNCE, "3", "4"),
        (Latest, "3", "4"),
    ] {
        let (mut story, session) = after_two_events(rule);
        story.wait(5_000).fire_timers();
        let grant = GrantLease {
            work: Work::Run(id(1)),
            session,
            free_slots: 1,
        };
        let commands = vec![
            Command::Client(ClientCommand::Start(event(3, rule))),
            Command::Leader(LeaderCommand::GrantLease(grant)),
            Command::Client(ClientCommand::Start(event(4, rule))),
        ];
        story.apply_commands(story.epoch, commands);
        assert_eq!(input_of(&story, &id(1)), first);
        story.cancel(&id(1));
        story.wait(5_000).fire_timers();
        assert_eq!(execute(&mut story, &id(4), session), second);
    }
}

#[test]
fn a_list_ends_before_the_item_that_would_exceed_its_bytes() {
    let (mut story, worker) = story_with_worker();
    let largest = "7".repeat(bounds::INLINE_PAYLOAD_BYTES_MAX);
    let item = |number, input: &str| Start {
        input: bytes(input),
        ..event(number, collect_up_to(100))
    };
    let mut items = vec![largest.as_str(); 7];
    items.push(&largest[1..]);
    for (number, input) in (1..).zip(&items) {
        assert_eq!(send(&mut story, item(number, input)), id(1));
    }
    let mut exactly_full = story.clone();
    assert_eq!(send(&mut exactly_full, item(9, "1")), id(1));
    assert_eq!(exactly_full.status(&id(1)), Status::Ready);

    assert_eq!(send(&mut story, item(9, "12")), id(9));
    assert_eq!(
        execute(&mut story, &id(1), worker),
        format!("[{}]", items.join(","))
    );
    let stored = story.rows.input(&id(1), Generation(1)).unwrap().unwrap();
    assert!(PayloadId::parse(&stored).is_some());
}

#[test]
fn encoded_items_stay_apart_and_go_only_to_a_worker_that_can_join_them() {
    let (mut story, worker) = after_two_events(COLLECT);
    let input = bytes("\0a,b");
    send(
        &mut story,
        Start {
            input,
            ..event(3, COLLECT)
        },
    );
    let old = story.worker_with_protocol(Protocol::REQUESTS_AND_STREAMS, "old", &[("order", 1)]);
    assert_eq!(story.grant(Work::Run(id(1)), old), Reply::NothingToDo);
    let list = execute(&mut story, &id(1), worker);
    let items = ["1", "2", "\0a,b"].map(str::as_bytes);
    assert_eq!(collected::split(list.as_bytes()).unwrap(), items);
}

#[test]
fn an_item_with_other_options_begins_a_list_and_one_with_other_attributes_gives_a_warning() {
    let (mut story, worker) = after_two_events(COLLECT);
    let changes: [fn(&mut Start); 3] = [
        |start| start.timeout = Some(Millis(9_000)),
        |start| start.order.tenant = Some(Tenant::new("acme").unwrap()),
        |start| start.order.overlap = Some(collect_up_to(9)),
    ];
    for change in changes {
        let (mut story, mut other) = (story.clone(), event(3, COLLECT));
        change(&mut other);
        assert_eq!(send(&mut story, other), id(3));
        assert_eq!(execute(&mut story, &id(1), worker), "[1,2]");
    }
    let attributes = customer("bob");
    send(
        &mut story,
        Start {
            attributes,
            ..event(3, COLLECT)
        },
    );
    let run = story.live_run(&id(1));
    assert!(run.attributes.is_empty());
    assert!(run.warnings[0].left_out.contains("customer"));
}

#[test]
fn no_rule_touches_a_run_of_another_workflow_with_the_same_key() {
    for rule in RULES {
        let (waiting, worker) = after_two_events(rule);
        let mut running = waiting.clone();
        running.wait(5_000).fire_timers();
        running.drive(&id(1), worker);
        for mut story in [waiting, running] {
            let before = story.live_run(&id(1));
            let workflow = name("billing");
            let other = send(
                &mut story,
                Start {
                    workflow,
                    ..event(3, rule)
                },
            );
            assert_eq!(story.live_run(&id(1)), before, "{rule:?}");
            assert!(story.live_run(&other).waits_for_turn());
        }
    }
}

#[test]
fn a_rule_finds_its_run_among_those_of_other_workflows_and_keys() {
    let (mut story, worker) = after_two_events(COLLECT);
    let workflow = name("billing");
    send(
        &mut story,
        Start {
            workflow,
            ..event(3, None)
        },
    );
    let mut of_bob = event(4, COLLECT);
    of_bob.order.serial_key = Some(SerialKey::new("bob").unwrap());
    send(&mut story, of_bob);
    send(&mut story, event(5, COLLECT));
    assert_eq!(execute(&mut story, &id(1), worker), "[1,2,5]");
}

#[test]
fn starts_with_two_rules_on_one_key_all_run_in_their_order() {
    let rules = [
        None,
        Some(Latest),
        Some(Cancel),
        Some(DEBOUNCE),
        Some(COLLECT),
    ];
    for one in rules {
        for other in rules.into_iter().filter(|other| *other != one) {
            let (mut story, worker) = story_with_worker();
            for (number, rule) in [(1, one), (2, other), (3, one)] {
                assert_eq!(send(&mut story, event(number, rule)), id(number));
            }
            // No start can reach the first two any more, so they do not wait.
            for (number, rule) in [(1, one), (2, other)] {
                let input = execute(&mut story, &id(number), worker);
                assert_eq!(input.trim_matches(['[', ']']), number.to_string());
                assert_eq!(input.starts_with('['), rule == Some(COLLECT));
            }
        }
    }
}

#[test]
fn the_start_of_an_entity_cannot_have_a_rule() {
    let mut story = Story::new();
    story.entity_worker("w1");
    let workflow = name("account");
    let reply = story.send(ClientCommand::Start(Start {
        workflow,
        ..event(1, Latest)
    }));
    assert!(
        matches!(reply, Reply::Rejected(Rejected::Invalid(why)) if why.contains("is an entity"))
    );
}

#[test]
fn below_its_level_a_rule_changes_no_row() {
    let rows_with = |rule: Option<StartOverlap>| {
        let mut story = Story::with_level(levels::RELEASE_0_3_0);
        story.worker_for("w1", &[("order", 1), ("order", 2)]);
        deploys::deploy(&mut story, 1);
        deploys::ramp(&mut story, 2, 50);
        for number in 1..10 {
            let request = Some(story.next_request());
            send(
                &mut story,
                Start {
                    request,
                    ..event(number, rule)
                },
            );
        }
        story.rows
    };
    for rule in RULES {
        assert!(rows_with(Some(rule)) == rows_with(None), "{rule:?}");
    }
}

#[test]
fn a_debounced_or_collected_event_writes_fewer_rows_than_a_plain_start() {
    let writes = [None, Some(DEBOUNCE), Some(COLLECT), Some(Skip)].map(|rule| {
        let (mut story, _) = story_with_worker();
        send(&mut story, event(1, rule));
        let start = Command::Client(ClientCommand::Start(event(2, rule)));
        story.count_rows(start).1.writes
    });
    assert_eq!(writes, [6, 4, 4, 3]);
}
