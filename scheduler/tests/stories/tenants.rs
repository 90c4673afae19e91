//! Tenants take turns at workers.

use holdfast_scheduler::{entry::*, ids::*};

use crate::{fleet::*, story::*};

fn start_all(fleet: &mut Fleet, ids: &str) {
    for id in ids.split(' ') {
        fleet.start_for_tenant(id, in_sequence(1));
    }
}

#[test]
fn one_tenant_gets_all_places_until_another_one_gets_the_next_free_place() {
    let mut fleet = Fleet::new();
    fleet.worker(3);
    start_all(&mut fleet, "a0 a1 a2 a3 a4 a5 b0");
    assert_eq!(fleet.running_runs(), "a0 a1 a2");
    assert_eq!(fleet.finish(7), "a0 a1 a2 b0 a3 a4 a5");
}

#[test]
fn tenants_take_turns_within_a_priority_and_runs_without_one_count_as_one() {
    let mut fleet = Fleet::new();
    start_all(&mut fleet, "a0 a1 a2 b0 b1");
    fleet.start("none0", in_sequence(1));
    fleet.start("none1", in_sequence(1));
    fleet.start_urgent("urgent0", in_sequence(1));
    fleet.start_urgent("urgent1", in_sequence(1));
    fleet.worker(1);
    assert_eq!(
        fleet.finish(9),
        "urgent0 urgent1 a0 b0 none0 a1 b1 none1 a2"
    );
}

#[test]
fn a_new_leader_finds_a_small_tenant_behind_a_backlog_in_its_first_round() {
    let mut fleet = Fleet::new();
    fleet.worker(1);
    start_all(&mut fleet, "a0 a1 a2 a3 a4 b0");
    fleet.fail_over();
    assert_eq!(fleet.finish(3), "a0 a1 b0");
}

#[test]
fn a_single_long_run_does_not_keep_another_tenant_waiting() {
    for rounds in [in_parallel(9), in_sequence(9)] {
        let mut fleet = Fleet::new();
        fleet.worker(1);
        fleet.start_for_tenant("a", rounds);
        fleet.start_for_tenant("b", in_sequence(2));
        assert_eq!(fleet.finish(6), "a b a b a a");
    }
}

#[test]
fn a_tenant_with_several_workflows_has_one_turn() {
    let mut fleet = Fleet::new();
    fleet.worker(1);
    start_all(&mut fleet, "a0 a1 a2");
    for id in ["a3", "a4"] {
        let mut invoice = Start {
            workflow: name("invoice"),
            ..start(id, "1")
        };
        invoice.order.tenant = Some(Tenant::new("a").unwrap());
        fleet.start_as(invoice, in_sequence(1));
    }
    start_all(&mut fleet, "b0 b1 b2");
    assert_eq!(fleet.finish(8), "a0 b0 a1 b1 a2 b2 a3 a4");
}

#[test]
fn tenants_that_keep_arriving_do_not_starve_a_large_one() {
    let mut fleet = Fleet::new();
    fleet.worker(1);
    start_all(&mut fleet, "a0 a1 a2");
    let order = ["b", "c", "d", "e"].map(|id| {
        start_all(&mut fleet, id);
        fleet.finish(1)
    });
    assert_eq!(order, ["a0", "b", "a1", "c"]);
}

#[test]
fn the_turns_of_many_tenants_do_not_bring_their_runs_to_one_worker() {
    let mut fleet = Fleet::new();
    for id in ["a", "b", "c", "d", "e", "f"] {
        fleet.start_for_tenant(id, in_sequence(4));
    }
    fleet.worker(1);
    assert_eq!(fleet.finish(5), "a b a b a");
    let later = fleet.worker(4);
    assert_eq!(fleet.attempts_at(later), 4);
}

#[test]
fn the_long_runs_of_two_tenants_do_not_keep_a_third_one_from_its_turn() {
    for long in [in_sequence, in_parallel] {
        let mut fleet = Fleet::new();
        fleet.worker(1);
        fleet.start_for_tenant("a", long(30));
        fleet.start_for_tenant("b", long(30));
        fleet.start_for_tenant("c", in_sequence(1));
        assert_eq!(fleet.finish(11), "a b a b a b a b a c b");
    }
}
