//! What operators learn about work that waits for room.

use holdfast_scheduler::{entry::*, explain, leader::Input, views::Reader};

use crate::{fleet::*, story::*};

const ADD_WORKERS: &str = "to make room, add workers or raise their capacity";

/// Adds a worker, and returns its name.
fn add_worker(fleet: &mut Fleet, capacity: u32) -> String {
    let name = format!("worker-{}", fleet.story.last_index);
    fleet.worker(capacity);
    name
}

#[test]
fn a_waiting_run_says_how_full_its_workers_are_and_names_their_long_steps() {
    let mut fleet = Fleet::new();
    let worker = add_worker(&mut fleet, 2);
    let [.., last] = ["a", "b", "c"].map(|id| fleet.start(id, in_sequence(1)));
    let full = format!("worker {worker}: 2 of 2 places in use");
    assert_eq!(
        fleet.story.explanation(&last).evidence,
        [full.as_str(), ADD_WORKERS]
    );

    fleet.wait_seconds(20);
    let explained = fleet.story.explanation(&last);
    assert_eq!(
        explained.sentence,
        "waiting for 20 s for room at a worker of order@v1"
    );
    let longest = "running longest: charge of run a for 20 s, charge of run b for 20 s";
    assert_eq!(explained.evidence[0], format!("{full}; {longest}"));
    assert!(explained.evidence[1].starts_with("a step keeps its place while it waits for another"));
}

#[test]
fn an_explanation_names_only_some_workers_and_some_of_their_steps() {
    let mut fleet = Fleet::new();
    for number in 0..5 {
        fleet.worker(4);
        fleet.start(&format!("r{number}"), in_parallel(4));
    }
    let last = fleet.start("last", in_sequence(1));
    fleet.wait_seconds(5);
    let evidence = fleet.story.explanation(&last).evidence;
    assert_eq!(evidence.concat().matches("charge of run").count(), 9);
    assert_eq!(
        evidence[3],
        "these are 3 of 5 workers; see: holdfast worker list"
    );
}

#[test]
fn a_local_step_without_room_says_that_more_workers_do_not_help() {
    let mut fleet = Fleet::new();
    let own = add_worker(&mut fleet, 1);
    let slow = fleet.start("slow", in_sequence(2));
    fleet.start_urgent("urgent", in_sequence(1));
    fleet.finish(1);
    fleet.worker(8);
    fleet.wait_seconds(2);
    let explained = fleet.story.explanation(&slow);
    assert_eq!(
        explained.sentence,
        format!("step charge is waiting for room at worker {own} for 2 s")
    );
    let [.., worker, advice] = &explained.evidence[..] else {
        panic!("{explained:?}");
    };
    assert_eq!(*worker, format!("worker {own}: 1 of 1 place in use"));
    assert!(advice.contains("more workers do not help"), "{advice}");
}

#[test]
fn a_step_in_a_queue_waits_for_room_at_any_worker() {
    let mut fleet = Fleet::new();
    fleet.worker(1);
    let movable = OperationKind::Step(StepSpec {
        movable: true,
        ..step("charge")
    });
    let slow = fleet.start("slow", vec![vec![charge()], vec![movable]]);
    fleet.start_urgent("urgent", in_sequence(1));
    fleet.finish(1);
    fleet.wait_seconds(2);
    let explained = fleet.story.explanation(&slow);
    assert_eq!(
        explained.sentence,
        "step charge is waiting for room at a worker on queue q for 2 s"
    );
    assert_eq!(explained.evidence.last().unwrap(), ADD_WORKERS);
}

#[test]
fn a_waiting_run_says_that_workers_without_a_capacity_take_runs_gradually() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let [first, second] = ["a", "b"].map(|id| story.start(id));
    let mut driver = story.drive(&first, worker);
    story.advance(&mut driver, vec![], vec![charge(), charge()]);
    let expected = [
        "worker w1: 2 attempts in progress, no capacity set",
        "workers without a capacity take runs gradually; add workers, or set a capacity",
    ];
    assert_eq!(story.explanation(&second).evidence, expected);
}

#[test]
fn a_reader_does_not_learn_which_steps_of_other_workflows_fill_a_worker() {
    let mut fleet = Fleet::new();
    fleet.worker(1);
    let invoice = Start {
        workflow: name("invoice"),
        ..start("secret", "1")
    };
    fleet.start_as(invoice, in_sequence(1));
    let own = fleet.start("own", in_sequence(1));
    fleet.wait_seconds(20);
    let reader = Reader {
        workflows: Some([name("order")].into()),
        ..Reader::default()
    };
    let story = &fleet.story;
    let explained = explain::run_for(
        &reader,
        &story.rows,
        &story.indexes,
        &story.run(&own),
        story.now,
    );
    let evidence = explained.unwrap().evidence;
    assert!(
        evidence[0].ends_with("longest: a step of another workflow for 20 s"),
        "{evidence:?}"
    );
}

#[test]
fn the_age_of_a_queue_is_that_of_its_oldest_work_of_any_tenant_and_priority() {
    let mut fleet = Fleet::new();
    let mut runs = Vec::new();
    for id in ["b1", "a1", "b2", "c1"] {
        runs.push((fleet.start_for_tenant(id, in_sequence(1)), fleet.story.now));
    }
    runs.push((
        fleet.start_urgent("urgent", in_sequence(1)),
        fleet.story.now,
    ));
    let mut story = fleet.story;
    let worker = story.worker("w1");
    let mut leader = story.leader_from_rows();
    for (id, since) in runs {
        assert_eq!(leader.overview(0).queues[0].oldest, since, "{id}");
        story.grant(Work::Run(id), worker);
        drop(leader.handle_input(Input::Effects(story.effects.clone()), 0, story.now));
    }
    assert_eq!(leader.overview(0).queues, []);
}
