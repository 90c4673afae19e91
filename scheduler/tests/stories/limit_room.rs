//! Limits and capacities together: a step that finds no room has no place and no token.

use holdfast_scheduler::{
    bounds,
    commands::limits::{
        limit_calls::MISSED_CALLS_MAX,
        waiter_search::{AdmissibleWaiters, WaiterSearch},
    },
    effect::Effect,
    values::limit::Limit,
};

use super::{
    fleet::*,
    limits::{ONE_AT_A_TIME, admit, limited, set, stripe},
    maps::map,
    *,
};

pub fn limited_spec() -> StepSpec {
    StepSpec {
        limits: vec![stripe()],
        ..step("charge")
    }
}

pub fn limited_on(queue: &str) -> OperationKind {
    OperationKind::Step(StepSpec {
        queue: Some(name(queue)),
        ..limited_spec()
    })
}

pub fn limited_map(items: u32) -> OperationKind {
    OperationKind::Map(Box::new(MapSpec {
        step: limited_spec(),
        ..map(items, items)
    }))
}

pub fn stripe_of(fleet: &Fleet) -> Limit {
    fleet.story.rows.limit(&stripe()).unwrap().unwrap()
}

pub fn at_a_time(places: u32) -> LimitSpec {
    LimitSpec {
        concurrency: Some(places),
        ..ONE_AT_A_TIME
    }
}

fn fleet_with(limit: LimitSpec, capacity: u32) -> (Fleet, SessionId) {
    let mut fleet = Fleet::new();
    fleet.send(set(limit, "1"));
    let worker = fleet.worker(capacity);
    (fleet, worker)
}

/// Adds a worker on the queue `busy` whose only place is taken by a backlog of a lower priority.
fn busy_worker(fleet: &mut Fleet) -> SessionId {
    let remote = OperationKind::Step(StepSpec {
        queue: Some(name("busy")),
        ..step("charge")
    });
    let mut backlog = start("backlog", "1");
    backlog.order.priority = Priority(-1);
    fleet.start_as(backlog, vec![vec![remote; 9]]);
    fleet.worker_on("busy", Some(1))
}

fn calls(fleet: &Fleet) -> usize {
    let waiters = fleet.story.indexes.limit_queues[&stripe()].waiters();
    waiters
        .values()
        .filter(|waiter| waiter.called_at.is_some())
        .count()
}

#[test]
fn local_moved_and_remote_steps_and_items_hold_no_place_without_room() {
    let movable = OperationKind::Step(StepSpec {
        movable: true,
        ..limited_spec()
    });
    for steps in [
        vec![limited(); 9],
        vec![movable; 9],
        vec![limited_on("q"); 9],
        vec![limited_map(9)],
    ] {
        let (mut fleet, _) = fleet_with(at_a_time(5), 2);
        let id = fleet.start("a", vec![steps]);
        assert_eq!(calls(&fleet), 3);
        for _ in 0..8 {
            assert_eq!((fleet.running.len(), stripe_of(&fleet).held), (2, 2));
            fleet.finish(1);
        }
        fleet.finish(1);
        assert_eq!(fleet.story.status(&id), Status::Completed);
    }
}

#[test]
fn steps_without_room_collect_no_tokens_for_a_later_burst() {
    let rate = LimitSpec {
        rate: Some((1, Millis(1_000))),
        burst: 2,
        ..LimitSpec::default()
    };
    let (mut fleet, _) = fleet_with(rate, 1);
    fleet.start("a", vec![vec![limited_on("q"); 9]]);
    fleet.wait_seconds(10);
    let later = fleet.worker(8);
    assert_eq!(fleet.attempts_at(later), 2);
    fleet.wait_seconds(1);
    assert_eq!(fleet.attempts_at(later), 3);
}

#[test]
fn with_room_and_an_open_limit_a_step_costs_no_further_commit() {
    let (mut fleet, _) = fleet_with(at_a_time(2), 2);
    fleet.start("a", vec![vec![limited(); 2]; 3]);
    let before = fleet.story.last_index;
    fleet.finish(6);
    assert_eq!(fleet.story.last_index - before, 6);
}

#[test]
fn a_backlog_that_keeps_the_workers_full_does_not_starve_a_step_at_a_limit() {
    let (mut fleet, _) = fleet_with(ONE_AT_A_TIME, 2);
    for id in ["first", "second"] {
        fleet.start(id, vec![vec![limited()]]);
    }
    for number in 0..5 {
        fleet.start(&format!("r{number}"), in_sequence(9));
    }
    assert!(fleet.finish(4).contains("second"));
}

#[test]
fn workers_with_room_use_the_limit_and_the_step_without_room_keeps_its_position() {
    let (mut fleet, free) = fleet_with(ONE_AT_A_TIME, 2);
    let busy = busy_worker(&mut fleet);
    let early = fleet.start("early", vec![vec![limited_on("busy")]]);
    let since = fleet.story.now;
    fleet.start("late", vec![vec![limited(); 3]]);
    assert_eq!(fleet.running_runs(), "backlog late");
    fleet.finish_at(busy);
    assert_eq!(fleet.running_runs(), "late backlog", "no place is idle");
    assert!(fleet.story.explain(&early).contains("place 1 of 3"));
    assert_eq!(stripe_of(&fleet).oldest, Some(since));
    fleet.worker_on("busy", Some(9));
    fleet.finish_at(free);
    assert!(fleet.running_runs().ends_with("early"));
}

#[test]
fn a_step_does_not_starve_if_other_workers_have_the_limit_whenever_it_has_room() {
    let (mut fleet, free) = fleet_with(ONE_AT_A_TIME, 2);
    let busy = busy_worker(&mut fleet);
    fleet.start("early", vec![vec![limited_on("busy")]]);
    fleet.start("late", vec![vec![limited(); 9]]);
    for _ in 0..MISSED_CALLS_MAX {
        fleet.finish_at(busy);
        fleet.finish_at(free);
    }
    fleet.finish_at(busy);
    assert_eq!(fleet.running_runs(), "early");
}

#[test]
fn an_urgent_step_does_not_wait_for_a_called_one() {
    let (mut fleet, _) = fleet_with(ONE_AT_A_TIME, 1);
    busy_worker(&mut fleet);
    fleet.start("early", vec![vec![limited_on("busy")]]);
    fleet.start_urgent("urgent", vec![vec![limited_on("busy")]]);
    assert_eq!(fleet.finish(3), "backlog urgent early");
}

#[test]
fn the_next_step_is_called_if_the_run_of_a_called_one_is_paused_or_cancelled() {
    for action in [RunAction::Pause, RunAction::Cancel] {
        let (mut fleet, _) = fleet_with(ONE_AT_A_TIME, 1);
        busy_worker(&mut fleet);
        let first = fleet.start("first", vec![vec![limited_on("busy")]]);
        fleet.start("second", vec![vec![limited_on("busy")]]);
        fleet.send(action.command(fleet.story.change(&first, "stop")));
        assert_eq!(fleet.finish(2), "backlog second");
    }
}

#[test]
fn a_driver_whose_limit_has_closed_while_it_waited_for_room_keeps_no_place() {
    let (mut fleet, own) = fleet_with(ONE_AT_A_TIME, 1);
    let slow = fleet.start("slow", vec![vec![charge()], vec![limited()]]);
    fleet.start_urgent("urgent", in_sequence(1));
    fleet.finish(1);
    fleet.worker(1);
    fleet.start("other", vec![vec![limited()]]);
    fleet.start("next", in_sequence(1));
    fleet.finish_at(own);
    assert_eq!(fleet.running_runs(), "other next");
    assert_eq!(fleet.story.status(&slow), Status::Waiting);
    assert_eq!(fleet.finish(3), "other next slow");
}

#[test]
fn a_worker_that_has_room_but_gets_no_lease_holds_up_a_limit_for_a_second() {
    let (mut fleet, _) = fleet_with(ONE_AT_A_TIME, 1);
    fleet.worker_on("silent", Some(1));
    let (driver, story) = (fleet.sessions[0], &mut fleet.story);
    let id = story.start("a");
    let mut driver = story.drive(&id, driver);
    story.advance(
        &mut driver,
        vec![],
        vec![limited_on("silent"), limited_on("q")],
    );
    assert_eq!(admit(story), 1);
    let found = AdmissibleWaiters::find(&story.rows, &story.indexes, &stripe(), story.now).unwrap();
    assert!(found.waiters.is_empty() && found.reopening.contains_key(&stripe()));
    assert_eq!(admit(story.wait(1_000)), 1);
}

#[test]
fn a_long_queue_without_room_is_neither_searched_nor_changed() {
    let (mut fleet, _) = fleet_with(at_a_time(3), 1);
    busy_worker(&mut fleet);
    for number in 0..=bounds::WAITERS_PER_COMMAND_MAX / 100 {
        fleet.start(&format!("r{number}"), vec![vec![limited_on("busy"); 100]]);
    }
    let before = fleet.story.last_index;
    fleet.wait_seconds(3);
    let story = &fleet.story;
    assert_eq!((story.last_index, calls(&fleet)), (before, 3));
    let search = WaiterSearch::begin(&story.rows, &story.indexes, stripe(), story.now);
    assert!(search.unwrap().is_over());
    fleet.finish(4);
    let commands = fleet.story.last_index - before;
    assert!(
        commands <= 4 * 5,
        "{commands}: a step needs a call, a lease, a report, a drive and an Advance"
    );
}

fn is_check_requested(story: &Story) -> bool {
    let mut effects = story.effects.iter();
    effects.any(|effect| matches!(effect, Effect::LimitWaits { .. }))
}

#[test]
fn a_limit_is_checked_again_if_a_waiter_gets_another_pool() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![limited()]);
    let id = story.start("b");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![limited(), charge()]);
    let result = StepResult {
        operation: driver.grants[0].operation,
        fence: driver.grants[0].fence,
        outcome: AttemptOutcome::Done(bytes("1")),
        traceback: String::new(),
        has_read_key: false,
    };
    story.advance(&mut driver, vec![result], vec![]);
    assert!(story.live_run(&id).driver.lease.is_none());
    assert!(is_check_requested(&story));
}

#[test]
fn a_limit_is_checked_again_if_the_worker_of_a_named_waiter_has_left() {
    let mut fleet = Fleet::new();
    fleet.send(set(ONE_AT_A_TIME, "1"));
    let staying = fleet.worker_on("q", None);
    let leaving = fleet.worker_on("other", Some(1));
    let story = &mut fleet.story;
    let id = story.start("a");
    let mut driver = story.drive(&id, staying);
    story.advance(
        &mut driver,
        vec![],
        vec![limited_on("other"), limited_on("q")],
    );
    let found = AdmissibleWaiters::find(&story.rows, &story.indexes, &stripe(), story.now).unwrap();
    let (limit, waiters) = (stripe(), found.waiters);
    assert_eq!(waiters.len(), 1);
    story.send(ClientCommand::Detach(leaving));
    story.propose(LeaderCommand::AdmitWaiters(AdmitWaiters { limit, waiters }));
    assert!(is_check_requested(story));
}
