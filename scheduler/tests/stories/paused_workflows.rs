//! The runs of a paused workflow get workers only for undos, and continue where they were once it is resumed.

use super::{
    fleet::*,
    limit_room::stripe_of,
    limits::{ONE_AT_A_TIME, limited, set},
    *,
};

fn set_paused(workflow: &str, is_paused: bool) -> ClientCommand {
    ClientCommand::PauseWorkflow(PauseWorkflow {
        workflow: name(workflow),
        is_paused,
        request: None,
    })
}

fn start_invoice(fleet: &mut Fleet, id: &str, rounds: Rounds) {
    let invoice = Start {
        workflow: name("invoice"),
        ..start(id, "1")
    };
    fleet.start_as(invoice, rounds);
}

#[test]
fn starts_are_kept_and_get_no_worker_also_after_a_failover_while_other_workflows_go_on() {
    for capacity in [None, Some(4)] {
        let mut fleet = Fleet::new();
        fleet.worker_on("q", capacity);
        fleet.send(set_paused("order", true));
        let order = fleet.start("a", in_sequence(1));
        start_invoice(&mut fleet, "invoice", in_sequence(1));
        fleet.fail_over();
        fleet.wait_seconds(2);
        assert_eq!(fleet.running_runs(), "invoice");
        assert_eq!(
            fleet.story.explain(&order),
            "workflow order has been paused for 2 s; `holdfast workflow resume order` lets its runs continue"
        );
        fleet.send(set_paused("order", false));
        assert_eq!(fleet.finish(2), "invoice a");
        assert_eq!(fleet.story.status(&order), Status::Completed);
    }
}

#[test]
fn the_core_refuses_a_lease_that_the_leader_has_proposed_before_the_pause() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("a");
    story.send(set_paused("order", true));
    assert_ne!(story.grant(Work::Run(id.clone()), worker), Reply::Done);
    assert_eq!(story.live_run(&id).driver.lease, None);
}

#[test]
fn a_step_that_has_begun_is_recorded_and_the_next_one_does_not_begin() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    story.send(set_paused("order", true));
    let done = driver.done(0);
    let reply = story.advance(&mut driver, vec![done], vec![charge(), child("b")]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
    let run = story.live_run(&id);
    assert_eq!((run.open.len(), run.journal.next_operation.0), (0, 1));
    assert!(views::run(&story.rows, &run_id("b")).unwrap().is_none());

    story.send(set_paused("order", false));
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(story.status(&id), Status::Completed);
}

#[test]
fn a_function_that_only_returns_may_end() {
    let mut fleet = Fleet::new();
    fleet.worker(4);
    let id = fleet.start("a", in_sequence(1));
    fleet.send(set_paused("order", true));
    fleet.finish(1);
    assert_eq!(fleet.story.status(&id), Status::Completed);
}

#[test]
fn a_cancelled_run_of_a_paused_workflow_is_undone_and_ends() {
    let mut fleet = Fleet::new();
    fleet.worker(4);
    let id = fleet.start("a", vec![vec![charge()], vec![wait_for("go", None)]]);
    fleet.finish(1);
    fleet.send(set_paused("order", true));
    fleet.change(|story| story.cancel(&id));
    assert_eq!(fleet.finish(1), "a");
    assert_eq!(fleet.story.status(&id), Status::Cancelled);
}

#[test]
fn a_paused_workflow_leaves_a_shared_limit_to_the_others() {
    for capacity in [None, Some(9)] {
        let mut fleet = Fleet::new();
        fleet.worker_on("q", capacity);
        fleet.send(set(ONE_AT_A_TIME, "1"));
        for id in ["a", "b", "c"] {
            fleet.start(id, vec![vec![limited()]]);
        }
        start_invoice(&mut fleet, "invoice", vec![vec![limited()]]);
        fleet.send(set_paused("order", true));
        assert_eq!(fleet.finish(2), "a invoice");
        assert_eq!((fleet.running.len(), stripe_of(&fleet).held), (0, 0));
        fleet.send(set_paused("order", false));
        assert_eq!(fleet.finish(2), "b c");
    }
}

#[test]
fn an_unknown_workflow_cannot_be_paused() {
    let mut story = Story::new();
    story.worker("w1");
    let reply = story.send(set_paused("oder", true));
    assert!(matches!(reply, Reply::Rejected(_)), "{reply:?}");
}
