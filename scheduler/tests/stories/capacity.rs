//! Workers with a capacity: what cannot begin stays in the cluster.

use holdfast_scheduler::{
    effect::Effect, entry::*, ids::*, leader::Demand, reply::*, time::Millis,
    values::capacity::Share,
};

use crate::{fleet::*, maps::map, story::*};

fn backlog(runs: usize, rounds: &Rounds) -> Fleet {
    let mut fleet = Fleet::new();
    for number in 0..runs {
        fleet.start(&format!("r{number}"), rounds.clone());
    }
    fleet
}

fn set_share(session: SessionId, places: u32, number: u64) -> ClientCommand {
    let share = Share { places, number };
    ClientCommand::SetShare(SetShare { session, share })
}

/// A worker with one place, at which the run `slow` waits for room between two steps.
fn interrupted_run() -> (Fleet, SessionId, RunId) {
    let mut fleet = Fleet::new();
    let worker = fleet.worker(1);
    let transfer = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        timeout: Some(Millis(1_000)),
        ..step("charge")
    });
    let slow = fleet.start("slow", vec![vec![charge()], vec![transfer]]);
    fleet.start_urgent("urgent", in_sequence(1));
    fleet.finish(1);
    assert_eq!(fleet.running_runs(), "urgent");
    (fleet, worker, slow)
}

#[test]
fn a_backlog_stays_in_the_cluster_for_later_workers_and_an_urgent_run_is_next() {
    let mut fleet = backlog(10, &in_sequence(1));
    let first = fleet.worker(2);
    assert_eq!(fleet.story.indexes.ready.work().len(), 8);
    let second = fleet.worker(3);
    assert_eq!(
        (fleet.attempts_at(first), fleet.attempts_at(second)),
        (2, 3)
    );
    fleet.start_urgent("urgent", in_sequence(1));
    fleet.finish(1);
    assert_eq!(fleet.running_runs(), "r1 r2 r3 r4 urgent");
}

#[test]
fn a_step_passes_its_place_to_the_next_one_of_its_run_without_a_further_commit() {
    let mut fleet = backlog(3, &in_sequence(4));
    fleet.worker(1);
    let before = fleet.story.last_index;
    assert_eq!(fleet.finish(3), "r0 r0 r0");
    assert_eq!(fleet.story.last_index - before, 3);
}

#[test]
fn parallel_steps_stay_on_the_worker_of_their_run_and_within_its_capacity_across_a_failover() {
    let mut fleet = backlog(1, &in_parallel(7));
    let (own, other) = (fleet.worker(2), fleet.worker(8));
    for _ in 0..5 {
        assert_eq!((fleet.attempts_at(own), fleet.attempts_at(other)), (2, 0));
        fleet.fail_over();
        fleet.finish(1);
    }
    fleet.finish(2);
    assert_eq!(fleet.story.status(&run_id("r0")), Status::Completed);
}

#[test]
fn movable_steps_go_to_other_workers_only_if_their_own_has_no_room() {
    let movable = OperationKind::Step(StepSpec {
        movable: true,
        ..step("charge")
    });
    let mut fleet = backlog(1, &vec![vec![movable.clone(); 2], vec![movable; 9]]);
    let (own, other) = (fleet.worker(2), fleet.worker(3));
    assert_eq!((fleet.attempts_at(own), fleet.attempts_at(other)), (2, 0));
    for ended in [2, 4] {
        fleet.finish(ended);
        assert_eq!((fleet.attempts_at(own), fleet.attempts_at(other)), (2, 3));
    }
    fleet.finish(5);
    assert_eq!(fleet.story.status(&run_id("r0")), Status::Completed);
}

#[test]
fn a_step_without_room_does_not_time_out_and_keeps_its_worker() {
    let (mut fleet, worker, slow) = interrupted_run();
    fleet.worker(1);
    fleet.wait_seconds(30);
    assert_eq!(fleet.finish(1), "urgent");
    assert_eq!(fleet.attempts_at(worker), 1);
    let run = fleet.story.live_run(&slow);
    let attempts = &run.step(OperationNo(1)).unwrap().attempts;
    assert_eq!((attempts.count, attempts.failures), (1, 0));
}

#[test]
fn a_crash_does_not_pause_an_at_most_once_step_that_had_no_room() {
    let (mut fleet, worker, slow) = interrupted_run();
    fleet.kill(worker);
    fleet.worker(1);
    assert_eq!(fleet.finish(2), "urgent slow");
    assert_eq!(fleet.story.status(&slow), Status::Completed);
}

#[test]
fn a_run_that_is_paused_while_it_waits_for_room_takes_none() {
    let (mut fleet, _, slow) = interrupted_run();
    fleet.start("next", in_sequence(1));
    fleet.send(RunAction::Pause.command(fleet.story.change(&slow, "pause")));
    assert_eq!(fleet.finish(2), "urgent next");
    fleet.send(RunAction::Resume.command(fleet.story.change(&slow, "resume")));
    assert_eq!(fleet.finish(1), "slow");
}

#[test]
fn a_driver_that_waits_for_room_learns_that_it_has_lost_its_run() {
    for action in [RunAction::Cancel, RunAction::Pause] {
        let (Fleet { mut story, .. }, _, slow) = interrupted_run();
        let lease = story.live_run(&slow).driver.lease.unwrap().fence;
        story.send(action.command(story.change(&slow, "change")));
        let stops_it =
            |effect: &Effect| matches!(effect, Effect::Stop { fence, .. } if *fence == lease);
        assert!(story.effects.iter().any(stops_it), "{action:?}");
    }
}

#[test]
fn the_results_of_moved_steps_wait_for_the_worker_that_has_their_run_in_memory() {
    let movable = OperationKind::Step(StepSpec {
        movable: true,
        ..step("charge")
    });
    let mut fleet = backlog(1, &vec![vec![movable; 9]]);
    let own = fleet.worker(1);
    fleet.worker(2);
    for _ in 0..5 {
        fleet.finish(1);
        let cached = fleet.story.live_run(&run_id("r0")).driver.cached.unwrap();
        assert_eq!((cached.session, fleet.running.len()), (own, 3));
    }
}

#[test]
fn the_undo_of_a_terminated_run_keeps_its_place_until_it_has_stopped() {
    let mut fleet = backlog(1, &vec![vec![charge()], vec![fail("NO")]]);
    fleet.start("next", in_sequence(1));
    fleet.worker(1);
    fleet.finish(1);
    fleet.send(RunAction::Terminate.command(fleet.story.change(&run_id("r0"), "end")));
    assert_eq!(fleet.running_runs(), "r0");
    assert_eq!(fleet.finish(2), "r0 next");
}

#[test]
fn a_sleeping_run_takes_no_room_and_goes_before_new_runs_when_it_wakes() {
    let mut fleet = Fleet::new();
    fleet.start("sleeper", vec![vec![sleep(1_000)], vec![charge()]]);
    fleet.start("one", in_sequence(1));
    fleet.start("two", in_sequence(1));
    fleet.worker(1);
    fleet.wait_seconds(2);
    assert_eq!(fleet.finish(3), "one sleeper two");
}

#[test]
fn a_child_goes_before_new_runs_and_its_parent_takes_no_room_meanwhile() {
    let mut fleet = Fleet::new();
    fleet.define("parent~child", in_sequence(1));
    fleet.start("parent", vec![vec![child("parent~child")], vec![charge()]]);
    fleet.start("new", in_sequence(1));
    fleet.worker(1);
    assert_eq!(fleet.finish(3), "parent~child parent new");
}

#[test]
fn undos_take_turns_with_a_backlog_of_a_higher_priority() {
    let mut fleet = backlog(2, &vec![vec![charge()], vec![sleep(60_000)]]);
    fleet.worker(1);
    fleet.finish(2);
    for id in ["u0", "u1", "u2"] {
        fleet.start_urgent(id, in_sequence(1));
    }
    for id in ["r0", "r1"] {
        fleet.change(|story| story.cancel(&run_id(id)));
    }
    assert_eq!(fleet.finish(5), "u0 r0 u1 r1 u2");
    assert_eq!(fleet.story.status(&run_id("r1")), Status::Cancelled);
}

#[test]
fn the_step_of_a_terminated_run_keeps_its_place_until_it_has_stopped() {
    let mut fleet = backlog(2, &in_sequence(1));
    fleet.worker(1);
    let stopping = fleet.running.remove(0);
    fleet.send(RunAction::Terminate.command(fleet.story.change(&run_id("r0"), "end")));
    assert_eq!(fleet.running_runs(), "");
    fleet.send(ClientCommand::ReturnLeases(ReturnLeases {
        runs: Vec::new(),
        steps: Vec::new(),
        unbegun: false,
        rest_of: None,
        stopped: vec![stopping.fence],
    }));
    assert_eq!(fleet.running_runs(), "r1");
}

#[test]
fn a_leader_with_an_outdated_count_cannot_exceed_a_capacity() {
    let mut fleet = backlog(1, &in_parallel(2));
    let worker = fleet.worker(1);
    let second = Work::Step(run_id("r0"), OperationNo(1));
    assert_eq!(fleet.story.grant(second, worker), Reply::NothingToDo);
}

#[test]
fn a_partition_keeps_to_its_newest_share_and_says_what_it_needs() {
    let mut fleet = backlog(5, &in_sequence(1));
    let worker = fleet.worker(3);
    fleet.send(set_share(worker, 1, 2));
    fleet.send(set_share(worker, 3, 1));
    fleet.finish(1);
    fleet.wait_seconds(1);
    let demand = Demand {
        share: 2,
        used: 2,
        waiting: 2,
    };
    assert_eq!(fleet.demand[&worker], demand);
    fleet.finish(2);
    assert_eq!(fleet.running_runs(), "r3");
    fleet.send(set_share(worker, 2, 3));
    assert_eq!(fleet.running_runs(), "r3 r4");
}

#[test]
fn a_run_that_finds_no_room_for_its_first_step_returns_to_the_cluster() {
    let mut fleet = Fleet::new();
    let (first, second) = (fleet.worker(1), fleet.worker(1));
    let story = &mut fleet.story;
    let id = story.start("order-1");
    let mut driver = story.drive(&id, first);
    story.send(set_share(first, 0, 1));
    let reply = story.advance(&mut driver, vec![], vec![charge()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    assert_eq!(story.drive(&id, second).grants[0].attempt, 1);
}

#[test]
fn the_items_of_a_map_stay_on_their_worker_and_count_against_its_capacity() {
    let mut fleet = backlog(1, &vec![vec![OperationKind::Map(Box::new(map(7, 5)))]]);
    let (own, other) = (fleet.worker(2), fleet.worker(8));
    for _ in 0..6 {
        assert_eq!((fleet.attempts_at(own), fleet.attempts_at(other)), (2, 0));
        fleet.finish(1);
    }
    fleet.finish(1);
    assert_eq!(fleet.story.status(&run_id("r0")), Status::Completed);
}
