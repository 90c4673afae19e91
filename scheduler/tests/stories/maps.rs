//! Maps: one operation of the workflow that executes a step for many items.

use holdfast_scheduler::{bounds, values::map::Map, values::outgoing::FailureOrigin};

use super::{
    interventions::settle,
    limits::{ONE_AT_A_TIME, admit, set, stripe},
    restarts::{assert_refused, restart},
    *,
};

/// Returns a map over `items`, of which `in_flight_max` may be in progress.
pub fn map(items: u32, in_flight_max: u32) -> MapSpec {
    MapSpec {
        step: step("mail"),
        items,
        in_flight_max,
        settle: false,
        enough: None,
        tolerated: None,
        inherited_keys: Vec::new(),
    }
}

/// Begins a run with this map, which has the number 0.
fn begin(map: MapSpec) -> (Story, RunId, SessionId, Driver) {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![OperationKind::Map(Box::new(map))]);
    (story, id, worker, driver)
}

/// Reports items as done, and returns the reply.
fn end_items(story: &mut Story, driver: &mut Driver, items: &[u32]) -> Advanced {
    let results = items.iter().map(|item| driver.done(*item)).collect();
    advanced(story.advance(driver, results, vec![]))
}

fn advanced(reply: Reply) -> Advanced {
    match reply {
        Reply::Advanced(advanced) => advanced,
        other => panic!("{other:?}"),
    }
}

/// Returns the numbers of the steps and items that were granted, in the order of their grants.
pub fn granted(driver: &Driver) -> Vec<u32> {
    driver
        .grants
        .iter()
        .map(|grant| grant.operation.0)
        .collect()
}

/// The outcome of the map, and the items whose outcomes are in the same row.
fn end_of_map(row: &JournalRow) -> (&Outcome, Vec<u32>) {
    let items = row.items.iter().flat_map(|items| &items.outcomes);
    let items = items.map(|(item, _)| item.0).collect();
    match &row.outcomes[..] {
        [(OperationNo(0), outcome)] => (outcome, items),
        other => panic!("{other:?}"),
    }
}

fn terminal(message: &str) -> AttemptOutcome {
    AttemptOutcome::Terminal {
        code: "NO".into(),
        message: message.into(),
    }
}

#[test]
fn items_begin_as_others_end_and_all_outcomes_arrive_with_the_end_of_the_map() {
    let (mut story, id, _, mut driver) = begin(map(3, 2));
    assert_eq!(granted(&driver), [1, 2]);
    let reply = end_items(&mut story, &mut driver, &[2]);
    assert_eq!(reply.outcome, AdvanceOutcome::GoesOn);
    assert!(reply.deliveries.is_empty(), "the workflow has to wait");
    assert_eq!(granted(&driver), [1, 2, 3]);
    assert!(story.explain(&id).contains("mail (1 of 3 items done)"));
    let reply = end_items(&mut story, &mut driver, &[3, 1]);
    let done = Outcome::Done(bytes(r#"{"done":3,"failed":0}"#));
    assert_eq!(end_of_map(&reply.deliveries[0]), (&done, vec![2, 3, 1]));
    let run = story.live_run(&id);
    assert!(run.maps.is_empty() && run.open.is_empty());
    assert_eq!(run.journal.next_operation, OperationNo(4));
}

#[test]
fn a_map_without_items_ends_in_the_same_command() {
    let (story, id, _, _) = begin(map(0, 1));
    let rows = story.journal(&id);
    let done = Outcome::Done(bytes(r#"{"done":0,"failed":0}"#));
    assert_eq!(end_of_map(&rows[1]), (&done, vec![]));
}

#[test]
fn only_the_journal_has_the_input_of_a_map() {
    let (story, id, _, _) = begin(map(3, 1));
    assert!(story.live_run(&id).maps[0].spec.step.input.is_empty());
    let rows = story.journal(&id);
    assert_eq!(
        rows[0].operations[0].kind,
        OperationKind::Map(Box::new(map(3, 1)))
    );
}

#[test]
fn the_first_failure_stops_a_map_once_its_items_in_progress_are_over() {
    let (mut story, id, _, mut driver) = begin(map(5, 3));
    let failed = driver.result(2, terminal("too dark"));
    let reply = advanced(story.advance(&mut driver, vec![failed], vec![]));
    assert!(
        reply.deliveries.is_empty(),
        "two items are still in progress"
    );
    assert_eq!(granted(&driver), [1, 2, 3], "no further item begins");
    let is_stop = |effect: &Effect| matches!(effect, Effect::Stop { work: Work::Step(_, item), .. } if item.0 == 1);
    assert!(story.effects.iter().any(is_stop));
    story.signal(&id, "go", "s1");
    assert!(!story.effects.iter().any(is_stop), "it is asked only once");
    let [first, last] = [1, 3].map(|item| driver.result(item, AttemptOutcome::Stopped));
    let reply = advanced(story.advance(&mut driver, vec![first], vec![]));
    assert!(reply.deliveries.is_empty(), "item 3 is still in progress");
    let reply = advanced(story.advance(&mut driver, vec![last], vec![]));
    let failure = Outcome::Failed {
        code: "NO".into(),
        message: "item 1: too dark".into(),
        attempts: 1,
        origin: FailureOrigin::Decision,
    };
    assert_eq!(end_of_map(&reply.deliveries[0]), (&failure, vec![2]));
}

#[test]
fn a_map_that_settles_continues_after_a_failure() {
    let settling = MapSpec {
        settle: true,
        ..map(3, 1)
    };
    let (mut story, id, _, mut driver) = begin(settling);
    let failed = driver.result(1, terminal("too dark"));
    story.advance(&mut driver, vec![failed], vec![]);
    end_items(&mut story, &mut driver, &[2]);
    assert!(story.explain(&id).contains("mail (2 of 3 items done)"));
    let reply = end_items(&mut story, &mut driver, &[3]);
    let counts = Outcome::Done(bytes(r#"{"done":2,"failed":1}"#));
    assert_eq!(end_of_map(&reply.deliveries[0]), (&counts, vec![1, 2, 3]));
}

#[test]
fn many_outcomes_are_recorded_before_the_end_of_the_map() {
    let (mut story, id, _, mut driver) = begin(map(1_000, 100));
    let mut recorded = Vec::new();
    for first in [1, 101, 201] {
        let items: Vec<u32> = (first..first + 100).collect();
        let reply = end_items(&mut story, &mut driver, &items);
        recorded.extend(reply.deliveries);
    }
    let [row] = &recorded[..] else {
        panic!("{recorded:?}")
    };
    let items = row.items.as_ref().unwrap();
    assert_eq!((items.outcomes.len(), row.outcomes.len()), (300, 0));
    let run = story.live_run(&id);
    assert_eq!((run.maps[0].done, run.maps[0].outcomes.len()), (300, 0));
}

#[test]
fn the_outcomes_of_many_maps_leave_room_in_the_row_of_their_run() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let maps = vec![OperationKind::Map(Box::new(map(2, 1))); 20];
    story.advance(&mut driver, vec![], maps);
    for first_item in (1..60).step_by(3) {
        let output = AttemptOutcome::Done(bytes(&"7".repeat(40_000)));
        let result = driver.result(first_item, output);
        story.advance(&mut driver, vec![result], vec![]);
        let run = story.live_run(&id);
        let stored: usize = run.maps.iter().map(Map::outcome_bytes).sum();
        assert!(stored <= bounds::ITEM_BYTES_PER_RUN, "{stored}");
    }
    let rows = story.journal(&id);
    let recorded = rows.iter().filter(|row| row.items.is_some());
    assert_eq!(recorded.count(), 7);
}

#[test]
fn a_worker_without_free_slots_gets_items_but_no_steps() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let operations = vec![
        OperationKind::Map(Box::new(map(2, 2))),
        OperationKind::Step(step("ship")),
    ];
    let advance = Advance {
        free_slots: 0,
        ..driver.next_advance(vec![], operations)
    };
    let reply = advanced(story.send(ClientCommand::Advance(advance)));
    let items: Vec<u32> = reply.grants.iter().map(|grant| grant.operation.0).collect();
    assert_eq!(items, [1, 2]);
}

#[test]
fn a_late_output_of_an_item_does_not_end_the_drive() {
    let (mut story, id, _, mut driver) = begin(map(2, 2));
    let late = driver.done(1);
    story.propose(LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
        work: Work::Step(id, OperationNo(1)),
        fence: late.fence,
    }));
    let reply = advanced(story.advance(&mut driver, vec![late], vec![]));
    assert_eq!(reply.outcome, AdvanceOutcome::GoesOn);
}

#[test]
fn after_the_loss_of_a_worker_only_the_items_in_progress_are_repeated() {
    let (mut story, id, worker, mut driver) = begin(map(4, 2));
    end_items(&mut story, &mut driver, &[1, 2]);
    story.lose_worker(worker);
    let other = story.worker("w2");
    let mut driver = story.drive(&id, other);
    assert_eq!(granted(&driver), [3, 4]);
    assert_eq!(driver.grants[0].attempt, 2);
    let reply = end_items(&mut story, &mut driver, &[3, 4]);
    assert_eq!(end_of_map(&reply.deliveries[0]).1, [1, 2, 3, 4]);
}

#[test]
fn only_one_item_waits_for_a_limit() {
    let limited = || {
        let mut map = map(100, 10);
        map.step.limits = vec![stripe()];
        map
    };
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(
        &mut driver,
        vec![],
        vec![OperationKind::Map(Box::new(limited()))],
    );
    assert_eq!(granted(&driver), [1]);
    assert_eq!(story.live_run(&id).open.len(), 2);
    let reply = end_items(&mut story, &mut driver, &[1]);
    assert_eq!(reply.outcome, AdvanceOutcome::Suspended);
    assert_eq!(admit(&mut story), 1);
    let run = story.live_run(&id);
    assert_eq!((run.open.len(), run.maps[0].begun), (2, 3));
}

#[test]
fn a_paused_run_takes_results_and_begins_no_items_until_it_is_resumed() {
    let (mut story, id, worker, mut driver) = begin(map(3, 1));
    story.send(RunAction::Pause.command(story.change(&id, "pause")));
    end_items(&mut story, &mut driver, &[1]);
    assert_eq!(story.live_run(&id).maps[0].begun, 1);
    story.send(RunAction::Resume.command(story.change(&id, "resume")));
    assert_eq!(granted(&story.drive(&id, worker)), [2]);
}

#[test]
fn a_map_continues_once_a_person_has_stated_the_output_of_an_item() {
    let (mut story, id, worker, mut driver) = begin(map(2, 1));
    let unsure = driver.result(1, AttemptOutcome::Unsure("no answer".into()));
    story.advance(&mut driver, vec![unsure], vec![]);
    assert_eq!(story.status(&id), Status::Paused);
    let output = StatedOutcome::Done(bytes("7"));
    story.send(settle(&id, StepSelector::Name(name("mail")), output));
    let mut driver = story.drive(&id, worker);
    assert_eq!(granted(&driver), [2]);
    end_items(&mut story, &mut driver, &[2]);
    let counts = Outcome::Done(bytes(r#"{"done":2,"failed":0}"#));
    let rows = story.journal(&id);
    assert_eq!(end_of_map(&rows[rows.len() - 1]), (&counts, vec![1, 2]));
}

#[test]
fn an_item_is_completed_by_its_number_which_the_list_of_steps_has() {
    let (mut story, id, ..) = begin(map(3, 2));
    for (step, expected) in [
        (
            StepSelector::Name(name("mail")),
            "in `holdfast step list`, such as #1",
        ),
        (
            StepSelector::Entry(OperationNo(9)),
            "`holdfast step list` lists the open ones",
        ),
    ] {
        let output = StatedOutcome::Done(bytes("7"));
        assert_refused(&story.send(settle(&id, step, output)), expected);
    }
}

#[test]
fn the_outcomes_of_a_map_that_never_ended_are_in_the_journal_of_its_run() {
    let (mut story, id, _, mut driver) = begin(map(3, 1));
    end_items(&mut story, &mut driver, &[1]);
    story.send(RunAction::Terminate.command(story.change(&id, "stop")));
    let rows = story.journal(&id);
    let items = rows.last().and_then(|row| row.items.as_ref()).unwrap();
    assert_eq!(items.outcomes.len(), 1);
}

#[test]
fn a_finished_run_can_be_restarted_from_its_map_and_from_a_step_after_it() {
    let (mut story, id, worker, mut driver) = begin(map(2, 2));
    end_items(&mut story, &mut driver, &[1, 2]);
    story.advance(&mut driver, vec![], vec![OperationKind::Step(step("ship"))]);
    let done = driver.done(3);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    let from = |step| StepSelector::Name(name(step));
    restart(&mut story, &id, from("ship"), "first");
    let kept = story.journal(&id);
    assert!(kept.iter().any(|row| row.items.is_some()));
    assert_eq!(story.live_run(&id).journal.next_operation, OperationNo(3));
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("NO")]);
    restart(&mut story, &id, from("mail"), "second");
    assert_eq!(story.live_run(&id).journal.next_operation, OperationNo(0));
}

#[test]
fn a_restart_from_a_step_does_not_keep_a_map_that_ended_later() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let operations = vec![
        OperationKind::Map(Box::new(map(1, 1))),
        OperationKind::Step(step("ship")),
    ];
    story.advance(&mut driver, vec![], operations);
    end_items(&mut story, &mut driver, &[1, 2]);
    story.advance(&mut driver, vec![], vec![fail("NO")]);
    let ship = StepSelector::Name(name("ship"));
    let refused = restart(&mut story, &id, ship, "again");
    assert_refused(&refused, "was still in progress");
}

#[test]
fn maps_that_are_too_large_or_cannot_run_are_refused_by_name() {
    let refusal = |map: MapSpec| {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        match story.advance(&mut driver, vec![], vec![OperationKind::Map(Box::new(map))]) {
            Reply::Rejected(rejected) => rejected.to_string(),
            other => panic!("{other:?}"),
        }
    };
    let too_many = refusal(map(bounds::MAP_ITEMS_MAX + 1, 1));
    assert!(
        too_many.contains("items of the map over step mail"),
        "{too_many}"
    );
    assert!(too_many.contains("100000"), "{too_many}");
    let too_wide = refusal(map(1, bounds::ITEMS_IN_FLIGHT_MAX + 1));
    assert!(too_wide.contains("items in flight"), "{too_wide}");
    let with = |change: fn(&mut StepSpec)| {
        let mut changed = map(1, 1);
        change(&mut changed.step);
        changed
    };
    for impossible in [
        map(1, 0),
        with(|step| step.queue = Some(name("q"))),
        with(|step| step.undo = Some(name("refund"))),
        with(|step| step.certainty = Certainty::AtMostOnce),
        with(|step| step.inline = true),
    ] {
        let refused = refusal(impossible);
        assert!(
            refused.contains("a map needs at least one item"),
            "{refused}"
        );
    }
}

#[test]
fn a_map_of_the_largest_size_is_accepted() {
    let largest = map(bounds::MAP_ITEMS_MAX, bounds::ITEMS_IN_FLIGHT_MAX);
    let (mut story, id, _, mut driver) = begin(largest);
    let run = story.live_run(&id);
    assert_eq!(run.open.len(), bounds::ITEMS_IN_FLIGHT_MAX as usize);
    assert_eq!(
        run.journal.next_operation,
        OperationNo(bounds::MAP_ITEMS_MAX + 1)
    );
    let ship = vec![OperationKind::Step(step("ship"))];
    let reply = advanced(story.advance(&mut driver, vec![], ship));
    assert_eq!(reply.outcome, AdvanceOutcome::GoesOn, "items do not count");
}
