//! What a leader learns from the rows, and that its commands change nothing in another epoch.

use holdfast_scheduler::leader::{Input, Output};

use super::*;

#[test]
fn a_driver_that_executes_a_step_keeps_its_run_under_a_leader_that_has_just_read_the_rows() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let [busy, idle] = ["busy", "idle"].map(|id| {
        let id = story.start(id);
        story.drive(&id, worker)
    });
    story.advance(&mut busy.clone(), vec![], vec![charge()]);
    let mut leader = story.leader_from_rows();
    leader.handle_input(Input::BecameLeader(story.epoch), 0, story.now);
    let outputs = leader.handle_input(Input::Tick, 10_000, story.now);
    let expired = outputs.iter().filter_map(|output| match output {
        Output::Propose {
            command: LeaderCommand::ExpireLeases(ExpireLeases::Drive { run, .. }),
            ..
        } => Some(run.clone()),
        _ => None,
    });
    assert_eq!(expired.collect::<Vec<_>>(), [idle.run]);
}

#[test]
fn a_leader_that_has_missed_effects_of_a_run_knows_everything_after_it_has_read_its_row() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    story.start("order-2");
    let mut leader = story.leader_from_rows();
    let mut driver = story.drive(&id, worker);
    let mail = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    });
    story.advance(&mut driver, vec![], vec![charge(), mail]);
    let reload = |story: &Story| Input::ReloadRun(id.clone(), story.rows.run(&id).unwrap());
    leader.handle_input(reload(&story), 0, story.now);
    assert_eq!(overview(&leader), overview(&story.leader_from_rows()));
    story.send(RunAction::Terminate.command(story.change(&id, "t")));
    leader.handle_input(reload(&story), 0, story.now);
    assert_eq!(overview(&leader), overview(&story.leader_from_rows()));
}

#[test]
fn leader_commands_of_another_epoch_are_ignored_and_client_commands_beside_them_are_applied() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let old = story.epoch;
    story.elect_leader();
    let grant = GrantLease {
        work: Work::Run(id),
        session: worker,
        free_slots: 1,
    };
    let commands = vec![
        Command::Leader(LeaderCommand::GrantLease(grant)),
        Command::Client(ClientCommand::Start(start("order-2", "1"))),
    ];
    let replies = story.apply_commands(old, commands);
    assert_eq!(replies[0], Reply::WrongEpoch);
    assert!(matches!(replies[1], Reply::Started { created: true, .. }));
}

/// Otherwise a restarted node would take itself for the leader that it was before.
#[test]
fn the_rows_name_the_epoch_and_the_process_of_the_leader() {
    let story = Story::new();
    let group = story.rows.partition().unwrap().unwrap();
    assert_eq!((group.epoch, group.boot), (story.epoch.0, Some(name("b"))));
}

#[test]
fn a_new_leader_whose_clock_is_behind_does_not_set_the_group_clock_back() {
    let mut story = Story::new();
    let earlier = story.now;
    story.wait(60_000).worker("w1");
    let latest = std::mem::replace(&mut story.now, earlier);
    story.elect_leader();
    let group = story.rows.partition().unwrap().unwrap();
    assert_eq!(group.clock, latest);
}
