//! Child runs whose workflow no worker has registered yet: they wait for it.

use holdfast_scheduler::{
    leader::{Input, Output},
    levels, views,
};

use super::{
    children::{end_children, last_outcomes},
    restarts::{assert_refused, restart},
    *,
};

const SHIPMENT: &str = "order-1~shipment";

/// A child of the workflow `shipment`, which no worker has registered.
fn shipment(id: &str) -> ChildSpec {
    ChildSpec {
        workflow: name("shipment"),
        ..child_spec(id)
    }
}

/// The run `order-1` waits for a shipment, whose worker is not deployed yet.
fn story_with_waiting_child() -> (Story, RunId, RunId) {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let parent = story.start("order-1");
    let mut driver = story.drive(&parent, worker);
    let child = OperationKind::Child(shipment(SHIPMENT));
    story.advance(&mut driver, vec![], vec![child]);
    (story, parent, run_id(SHIPMENT))
}

#[test]
fn a_child_waits_until_a_worker_registers_its_workflow() {
    let (mut story, parent, child) = story_with_waiting_child();
    assert_eq!(story.status(&parent), Status::Waiting);
    assert_eq!(story.status(&child), Status::Ready);
    let late = story.worker_for("late", &[("shipment", 3)]);
    let mut driver = story.drive(&child, late);
    assert_eq!(story.live_run(&child).version, Version(3));
    story.advance(&mut driver, vec![], vec![complete()]);
    let output = Outcome::Done(bytes("\"done\""));
    assert_eq!(last_outcomes(&story, &parent), [(OperationNo(0), output)]);
}

#[test]
fn the_leader_gives_a_waiting_child_to_the_first_worker_of_its_workflow() {
    let (mut story, _, child) = story_with_waiting_child();
    let session = story.worker_for("late", &[("shipment", 3)]);
    let mut leader = story.leader_from_rows();
    leader.handle_input(Input::BecameLeader(story.epoch), 0, story.now);
    leader.handle_input(Input::StreamOpened(session), 0, story.now);
    let credit = Input::Credit {
        session,
        drives: 1,
        steps: 0,
    };
    let outputs = leader.handle_input(credit, 0, story.now);
    let grants = outputs.iter().filter_map(|output| match output {
        Output::Propose {
            command: LeaderCommand::GrantLease(grant),
            ..
        } => Some((&grant.work, grant.session)),
        _ => None,
    });
    let work = Work::Run(child);
    assert_eq!(grants.collect::<Vec<_>>(), [(&work, session)]);
}

#[test]
fn a_waiting_child_takes_the_version_of_new_runs_even_if_an_old_worker_asks_first() {
    let (mut story, _, child) = story_with_waiting_child();
    let new = story.worker_for("new", &[("shipment", 2)]);
    let old = story.worker_for("old", &[("shipment", 1)]);
    assert_eq!(
        story.grant(Work::Run(child.clone()), old),
        Reply::NothingToDo
    );
    assert_eq!(story.live_run(&child).version, Version(2));
    story.drive(&child, new);
}

#[test]
fn explanations_name_the_missing_workflow_and_similar_ones() {
    let (mut story, parent, child) = story_with_waiting_child();
    story.worker_for("other", &[("shipmnet", 1)]);
    let why = "no worker has registered workflow shipment; registered workflows: shipmnet, order";
    story.wait(180_000);
    assert_eq!(
        story.explain(&child),
        format!("waiting for 3 min 0 s: {why}")
    );
    assert_eq!(
        story.explain(&parent),
        format!("waiting for child run {SHIPMENT}, which is ready: {why}")
    );
    let [missing] = &views::missing_workflows(&story.rows).unwrap()[..] else {
        panic!("one workflow is missing")
    };
    assert_eq!(missing.name, name("shipment"));
    assert_eq!(missing.open, [(Status::Ready, 1)].into());
    assert_eq!(missing.nearest.as_deref(), Some("shipmnet"));
}

#[test]
fn a_registered_workflow_is_not_missing_although_its_children_have_no_version_yet() {
    let (mut story, _, child) = story_with_waiting_child();
    let late = story.worker_for("late", &[("shipment", 3)]);
    assert_eq!(views::missing_workflows(&story.rows).unwrap(), []);
    let open_runs = |story: &Story| {
        let workflows = views::workflows(&story.rows).unwrap();
        let shipment = workflows.iter().find(|view| view.name == name("shipment"));
        let [(version, true)] = &shipment.unwrap().versions[..] else {
            panic!("{shipment:?}")
        };
        (version.version, views::WorkflowView::open_runs(version))
    };
    assert_eq!(open_runs(&story), (Version(3), 1));
    story.drive(&child, late);
    assert_eq!(open_runs(&story), (Version(3), 1));
}

#[test]
fn a_cancel_of_the_parent_ends_the_waiting_of_its_child() {
    let (mut story, parent, child) = story_with_waiting_child();
    story.cancel(&parent);
    end_children(&mut story);
    assert_eq!(story.status(&child), Status::Cancelled);
    assert_eq!(story.status(&parent), Status::Cancelled);
    assert_eq!(views::missing_workflows(&story.rows).unwrap(), []);
    let reply = restart(&mut story, &child, None, "again");
    assert_refused(&reply, "no worker has registered workflow shipment");
}

#[test]
fn the_timeout_of_the_parent_ends_the_waiting_of_its_child() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(ClientCommand::Start(Start {
        timeout: Some(Millis(8_000)),
        ..start("order-1", "1")
    }));
    let parent = run_id("order-1");
    let mut driver = story.drive(&parent, worker);
    let child = OperationKind::Child(shipment(SHIPMENT));
    story.advance(&mut driver, vec![], vec![child]);
    story.wait(8_000);
    end_children(&mut story);
    assert_eq!(story.status(&parent), Status::TimedOut);
    assert_eq!(story.status(&run_id(SHIPMENT)), Status::Cancelled);
}

#[test]
fn a_detached_child_waits_for_its_worker_after_its_parent_has_completed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let parent = story.start("order-1");
    let mut driver = story.drive(&parent, worker);
    let detached = ChildSpec {
        detached: true,
        ..shipment(SHIPMENT)
    };
    let operations = vec![OperationKind::Child(detached), complete()];
    story.advance(&mut driver, vec![], operations);
    assert_eq!(story.status(&parent), Status::Completed);
    let late = story.worker_for("late", &[("shipment", 1)]);
    story.drive(&run_id(SHIPMENT), late);
}

#[test]
fn the_client_still_gets_a_refusal_for_an_unknown_workflow() {
    let (mut story, _, _) = story_with_waiting_child();
    let reply = story.send(ClientCommand::Start(Start {
        workflow: name("shipment"),
        ..start("shipment-7", "1")
    }));
    assert!(
        matches!(reply, Reply::Rejected(Rejected::UnknownWorkflow { .. })),
        "{reply:?}"
    );
}

#[test]
fn below_the_third_level_a_child_of_an_unknown_workflow_fails() {
    let mut story = Story::with_level(levels::RELEASE_0_1_1);
    let worker = story.worker("w1");
    let parent = story.start("order-1");
    let mut driver = story.drive(&parent, worker);
    let child = OperationKind::Child(shipment(SHIPMENT));
    story.advance(&mut driver, vec![], vec![child]);
    let outcome = &last_outcomes(&story, &parent)[0].1;
    assert!(
        matches!(outcome, Outcome::Failed { code, .. } if code == "UNKNOWN_WORKFLOW"),
        "{outcome:?}"
    );
}
