//! Tenants take turns at limits.

use holdfast_scheduler::{bounds, commands::limits::waiter_search::WaiterSearch, levels};

use super::{
    fleet::*,
    limit_room::{limited_map, limited_on, stripe_of},
    limits::{ONE_AT_A_TIME, limited, set, stripe},
    *,
};

/// A limit with one place, and a worker that has enough room, with and without a capacity.
fn fleets() -> [Fleet; 2] {
    [None, Some(8)].map(|capacity| {
        let mut fleet = Fleet::new();
        fleet.worker_on("q", capacity);
        fleet.send(set(ONE_AT_A_TIME, "1"));
        fleet
    })
}

fn start_all(fleet: &mut Fleet, ids: &str) {
    for id in ids.split(' ') {
        fleet.start_for_tenant(id, vec![vec![limited()]]);
    }
}

#[test]
fn tenants_take_turns_within_a_priority_also_after_a_failover() {
    for mut fleet in fleets() {
        start_all(&mut fleet, "a0 a1 a2 a3 a4 b0 b1");
        fleet.start("none", vec![vec![limited()]]);
        fleet.start_urgent("urgent", vec![vec![limited(); 2]]);
        fleet.fail_over();
        assert_eq!(fleet.finish(10), "a0 urgent urgent a1 b0 none a2 b1 a3 a4");
    }
}

#[test]
fn the_steps_of_one_advance_and_the_items_of_a_map_take_turns() {
    for mut fleet in fleets() {
        fleet.start_for_tenant("a", vec![vec![limited(); 6]]);
        fleet.start_for_tenant("b", vec![vec![limited(); 3]]);
        fleet.start_for_tenant("c", vec![vec![limited_map(3)]]);
        assert_eq!(fleet.finish(12), "a a b c a b c a b c a a");
    }
}

#[test]
fn tenants_that_keep_arriving_do_not_starve_a_large_one() {
    for mut fleet in fleets() {
        start_all(&mut fleet, "a0 a1 a2 a3");
        let order = ["b", "c", "d", "e", "f", "g", "h"].map(|id| {
            start_all(&mut fleet, id);
            fleet.finish(1)
        });
        assert_eq!(order, ["a0", "a1", "b", "a2", "c", "d", "a3"]);
    }
}

#[test]
fn a_step_without_a_worker_gives_a_later_tenant_no_head_start() {
    for mut fleet in fleets() {
        fleet.start_for_tenant("x", vec![vec![limited_on("nowhere")]]);
        fleet.start_for_tenant("a", vec![vec![limited(); 9]]);
        fleet.finish(4);
        fleet.start_for_tenant("b", vec![vec![limited(); 4]]);
        assert_eq!(fleet.finish(7), "a a a b a b a");
    }
}

#[test]
fn a_limit_of_its_own_does_not_bring_a_tenant_past_the_others() {
    let both = OperationKind::Step(StepSpec {
        limits: vec![LimitName::new("account:a").unwrap(), stripe()],
        ..step("charge")
    });
    for mut fleet in fleets() {
        fleet.start_for_tenant("a", vec![vec![both.clone(); 5]]);
        start_all(&mut fleet, "b0 b1");
        assert_eq!(fleet.finish(7), "a a b0 a b1 a a");
    }
}

#[test]
fn positions_follow_the_turns_and_the_longest_wait_does_not() {
    for mut fleet in fleets() {
        start_all(&mut fleet, "a0 a1 a2");
        let oldest = fleet.story.now;
        start_all(&mut fleet, "a3 b");
        fleet.finish(1);
        assert!(fleet.story.explain(&run_id("b")).contains("place 1 of 3"));
        assert!(fleet.story.explain(&run_id("a3")).contains("place 3 of 3"));
        assert_eq!(stripe_of(&fleet).oldest, Some(oldest));
    }
}

#[test]
fn a_resumed_run_comes_before_the_later_runs_of_its_tenant() {
    for mut fleet in fleets() {
        start_all(&mut fleet, "a0 a1 a2 a3");
        let paused = run_id("a3");
        fleet.send(RunAction::Pause.command(fleet.story.change(&paused, "pause")));
        fleet.finish(3);
        start_all(&mut fleet, "a4 a5 a6");
        fleet.send(RunAction::Resume.command(fleet.story.change(&paused, "resume")));
        assert_eq!(fleet.finish(4), "a4 a3 a5 a6");
    }
}

#[test]
fn no_turns_are_stored_while_nodes_of_an_earlier_release_are_members() {
    let mut story = Story::with_level(levels::RELEASE_0_3_0);
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![limited(); 3]);
    let run = story.live_run(&id);
    assert!(run.steps().all(|(_, step)| step.turns.is_empty()));
}

/// Lets the tenant `a` queue steps that also need a limit of its own, whose only place stays taken.
fn start_held_backlog(fleet: &mut Fleet, runs: usize, steps: usize) {
    let own = LimitName::new("account:a").unwrap();
    fleet.send(ClientCommand::SetLimit(SetLimit {
        name: own.clone(),
        spec: ONE_AT_A_TIME,
        request: RequestId::new("2").unwrap(),
    }));
    let step_with = |limits| {
        OperationKind::Step(StepSpec {
            limits,
            ..step("charge")
        })
    };
    fleet.start_for_tenant("a", vec![vec![step_with(vec![own.clone()])]]);
    fleet.running.clear();
    let both = step_with(vec![own, stripe()]);
    for number in 0..runs {
        fleet.start_for_tenant(&format!("a{number}"), vec![vec![both.clone(); steps]]);
    }
}

#[test]
fn a_backlog_that_another_limit_holds_gives_a_later_tenant_no_head_start() {
    for mut fleet in fleets() {
        start_held_backlog(&mut fleet, 1, 2);
        fleet.start_for_tenant("b", vec![vec![limited(); 9]]);
        fleet.finish(5);
        fleet.fail_over();
        fleet.start_for_tenant("c", vec![vec![limited(); 3]]);
        assert_eq!(fleet.finish(7), "b b c b c b c");
    }
}

#[test]
fn a_search_skips_a_backlog_that_another_limit_holds() {
    let [_, mut fleet] = fleets();
    start_held_backlog(&mut fleet, bounds::WAITERS_PER_COMMAND_MAX / 100 + 1, 100);
    let story = &fleet.story;
    let search = WaiterSearch::begin(&story.rows, &story.indexes, stripe(), story.now);
    assert!(search.unwrap().is_over());
    start_all(&mut fleet, "b");
    assert_eq!(fleet.running_runs(), "b");
}

#[test]
fn a_cancelled_backlog_does_not_delay_the_later_steps_of_its_tenant() {
    let [mut fleet, _] = fleets();
    fleet.start_for_tenant("b", vec![vec![limited(); 9]]);
    let backlog =
        ["a0", "a1", "a2"].map(|id| fleet.start_for_tenant(id, vec![vec![limited(); 100]]));
    start_all(&mut fleet, "a3");
    for id in backlog {
        fleet.send(RunAction::Cancel.command(fleet.story.change(&id, "cancel")));
    }
    start_all(&mut fleet, "a4 a5");
    assert_eq!(fleet.finish(6), "b b b a4 b a5");
}
