//! Tests of which leases `LeaderCore` proposes, how many at a time, and when it expires sessions.

use super::*;

/// The worker attaches again with these abilities, and with the step `mail`.
fn attached_with(slots: u32, protocol: Protocol) -> Input {
    Input::Effects(vec![Effect::SessionAttached {
        session: SESSION,
        queue: Name::from_stored("q"),
        workflows: vec![(Name::from_stored("order"), Version(1))],
        steps: vec![Name::from_stored("mail")],
        slots,
        protocol,
    }])
}

fn ready(work: Work, needs: Needs) -> Effect {
    ready_for("order", work, needs)
}

fn ready_for(workflow: &str, work: Work, needs: Needs) -> Effect {
    Effect::Ready(
        work,
        WorkClass::new(Name::from_stored(workflow), needs).ready_since(Timestamp(0)),
    )
}

#[test]
fn the_rest_of_two_long_queues_gets_leases_as_soon_as_earlier_ones_are_granted() {
    let runs = PROPOSALS_MAX as u64 + 9;
    let mut core = leader_with_worker(runs);
    step(&mut core, attached_with(4, Protocol(2)), 4);
    let queues = [1, 2].map(|protocol| {
        let order = Name::from_stored("order");
        Needs::Workflow(order, Version(1), Protocol(protocol))
    });
    let waiting = (0..runs).zip(queues.iter().cycle()).map(|(run, needs)| {
        let run = RunId::from_stored(&format!("order-{run}"));
        ready(Work::Run(run), needs.clone())
    });
    let grants = granted(&step(&mut core, Input::Effects(waiting.collect()), 4));
    assert_eq!(grants.len(), PROPOSALS_MAX - 1, "one command fires timers");
    let (id, first) = &grants[0];
    let work = Work::Run(RunId::from_stored(first));
    let taken = vec![Effect::NotReady(work.clone()), lease_began(work, 9)];
    assert_eq!(granted(&step(&mut core, Input::Effects(taken), 5)), []);
    let outputs = step(&mut core, done(*id, CommandOutcome::Done), 6);
    assert_eq!(granted(&outputs).len(), 1);
}

#[test]
fn a_long_queue_does_not_delay_the_others() {
    let runs = PROPOSALS_MAX as u64 + 9;
    let mut core = leader_with_worker(runs);
    step(&mut core, attached_with(4, Protocol::FIRST), 4);
    let waiting = (0..runs).map(|run| ready_run(&format!("order-{run}"), false));
    let mail = Needs::Step {
        queue: Name::from_stored("q"),
        step: Name::from_stored("mail"),
    };
    let mail = ready(Work::Step(RunId::from_stored("mail"), OperationNo(0)), mail);
    let effects = waiting.chain([mail]).collect();
    let grants = granted(&step(&mut core, Input::Effects(effects), 5));
    assert!(grants.iter().all(|(_, run)| run != "mail"));
    let mut next = grants.iter().map(|(id, run)| {
        let work = Work::Run(RunId::from_stored(run));
        let taken = vec![Effect::NotReady(work.clone()), lease_began(work, *id)];
        step(&mut core, Input::Effects(taken), 6);
        let outputs = step(&mut core, done(*id, CommandOutcome::Done), 7);
        granted(&outputs).remove(0).1
    });
    assert_eq!(next.next().as_deref(), Some("mail"));
    assert!(next.next().unwrap().starts_with("order-"));
}

#[test]
fn a_worker_takes_back_unused_credit_and_replaces_credit_that_was_lost() {
    let mut core = leader_with_worker(8);
    step(&mut core, Input::UnusedDrives(SESSION, 1), 4);
    let grants = granted(&step(&mut core, starting("order-1"), 5));
    step(&mut core, Input::UnusedDrives(SESSION, 1), 6); // the grant is on its way
    assert_eq!(granted(&step(&mut core, starting("order-2"), 7)), []);
    step(&mut core, done(grants[0].0, CommandOutcome::Unknown), 8);
    step(&mut core, Input::UnusedDrives(SESSION, 1), 9);
    assert_eq!(granted(&step(&mut core, starting("order-3"), 10)).len(), 1);
}

#[test]
fn a_grant_that_may_have_been_applied_uses_the_credit_of_its_worker() {
    for (outcome, count) in [(CommandOutcome::Unknown, 0), (CommandOutcome::Refused, 1)] {
        let mut core = leader_with_worker(1);
        let grants = granted(&step(&mut core, starting("order-1"), 4));
        step(&mut core, done(grants[0].0, outcome), 5);
        let grants = granted(&step(&mut core, starting("order-2"), 6));
        assert_eq!(grants.len(), count, "{outcome:?}");
    }
}

#[test]
fn only_steps_outside_of_drives_use_credit_for_steps() {
    let elsewhere = Needs::Step {
        queue: Name::from_stored("q"),
        step: Name::from_stored("mail"),
    };
    for (needs, count) in [(Needs::Session(SESSION), 5), (elsewhere, 4)] {
        let mut core = leader_with_worker(4);
        step(&mut core, attached_with(4, Protocol::FIRST), 4);
        let steps = (0..5).map(|operation| Work::Step(run(), OperationNo(operation)));
        let steps = steps.map(|work| ready(work, needs.clone()));
        let outputs = step(&mut core, Input::Effects(steps.collect()), 5);
        assert_eq!(granted(&outputs).len(), count, "{needs:?}");
    }
}

#[test]
fn a_worker_gets_only_steps_of_workflows_that_its_api_key_permits() {
    let mail = |workflow: &str, operation| {
        let needs = Needs::Step {
            queue: Name::from_stored("q"),
            step: Name::from_stored("mail"),
        };
        let step = Work::Step(RunId::from_stored(workflow), OperationNo(operation));
        ready_for(workflow, step, needs)
    };
    let runs = |outputs: &[Output]| {
        let runs = granted(outputs).into_iter().map(|(_, run)| run);
        runs.collect::<Vec<String>>()
    };
    let mut core = leader_with_worker(4);
    step(&mut core, attached_with(4, Protocol::FIRST), 4);
    let limited = Input::KeyLimited {
        session: SESSION,
        workflows: [Name::from_stored("order")].into(),
    };
    step(&mut core, limited, 4);
    let effects = vec![mail("invoice", 0), mail("invoice", 1), mail("order", 0)];
    let outputs = step(&mut core, Input::Effects(effects), 5);
    assert_eq!(runs(&outputs), ["order"]);
    // The worker connects again with a key that permits all workflows.
    step(&mut core, Input::StreamOpened(SESSION), 6);
    let outputs = step(&mut core, credit(4), 7);
    assert_eq!(runs(&outputs), ["invoice", "invoice"]);
}

#[test]
fn a_worker_that_is_drained_gets_only_the_steps_of_its_own_runs() {
    let mail = Needs::Step {
        queue: Name::from_stored("q"),
        step: Name::from_stored("mail"),
    };
    let mut core = leader_with_worker(4);
    step(&mut core, attached_with(4, Protocol::FIRST), 4);
    step(&mut core, Input::Draining(SESSION), 5);
    let effects = vec![
        ready_run("order-2", false),
        ready(
            Work::Step(RunId::from_stored("order-3"), OperationNo(0)),
            mail,
        ),
        ready(Work::Step(run(), OperationNo(0)), Needs::Session(SESSION)),
    ];
    let grants = granted(&step(&mut core, Input::Effects(effects), 6));
    let runs: Vec<&str> = grants.iter().map(|(_, run)| run.as_str()).collect();
    assert_eq!(runs, ["order-1"]);
    // The worker may not have got the request, and no other leader repeats it.
    step(&mut core, Input::LostLeadership, 7);
    step(&mut core, Input::StreamOpened(SESSION), 8);
    step(&mut core, credit(4), 9);
    let outputs = step(&mut core, Input::BecameLeader(Epoch(2)), 10);
    assert_eq!(granted(&outputs).len(), 3);
}

#[test]
fn a_run_goes_to_the_worker_that_has_it_in_memory_and_otherwise_to_the_one_with_most_room() {
    let other = SessionId(8);
    let attached = Effect::SessionAttached {
        session: other,
        queue: Name::from_stored("q"),
        workflows: vec![(Name::from_stored("order"), Version(1))],
        steps: Vec::new(),
        slots: 4,
        protocol: Protocol::FIRST,
    };
    let leader = |drives, drives_of_other| {
        let mut core = leader_with_worker(drives);
        step(&mut core, Input::Effects(vec![attached.clone()]), 4);
        step(&mut core, Input::StreamOpened(other), 4);
        let credit = Input::Credit {
            session: other,
            drives: drives_of_other,
            steps: 4,
        };
        step(&mut core, credit, 4);
        core
    };
    let chosen = |mut core: LeaderCore, preferred| {
        let ready = Effect::Ready(
            Work::Run(run()),
            WorkClass {
                preferred_session: preferred,
                ..WorkClass::new(
                    Name::from_stored("order"),
                    Needs::Workflow(Name::from_stored("order"), Version(1), Protocol::FIRST),
                )
            }
            .ready_since(Timestamp(0)),
        );
        let outputs = step(&mut core, Input::Effects(vec![ready]), 5);
        let mut proposed = proposed(&outputs).into_iter();
        proposed.find_map(|(_, command)| match command {
            LeaderCommand::GrantLease(grant) => Some(grant.session),
            _ => None,
        })
    };
    assert_eq!(chosen(leader(3, 2), None), Some(SESSION));
    assert_eq!(chosen(leader(2, 3), None), Some(other));
    let mut busy = leader(2_048, 1);
    step(&mut busy, starting("order-2"), 4);
    assert_eq!(chosen(busy, None), Some(other), "it has fewer leases");
    assert_eq!(chosen(leader(1, 3), Some(SESSION)), Some(SESSION));
    assert_eq!(chosen(leader(0, 3), Some(SESSION)), Some(other));
}

#[test]
fn a_run_goes_only_to_a_worker_that_can_replay_its_journal() {
    for (protocol, count) in [(3, 1), (4, 0)] {
        let mut core = leader_with_worker(4);
        step(&mut core, attached_with(4, Protocol(3)), 4);
        let order = Name::from_stored("order");
        let needs = Needs::Workflow(order, Version(1), Protocol(protocol));
        let effects = vec![ready(Work::Run(run()), needs)];
        let outputs = step(&mut core, Input::Effects(effects), 5);
        assert_eq!(granted(&outputs).len(), count, "protocol {protocol}");
    }
}

#[test]
fn a_driver_gets_steps_for_its_slots_but_no_more_than_one_command_grants() {
    for (slots, expected) in [(4, 4), (500, 128)] {
        let mut core = leader_with_worker(4);
        step(&mut core, attached_with(slots, Protocol::FIRST), 4);
        let outputs = step(&mut core, starting("order-1"), 5);
        let proposed = proposed(&outputs);
        let [(_, LeaderCommand::GrantLease(grant))] = &proposed[..] else {
            panic!("{outputs:?}")
        };
        assert_eq!(grant.free_slots, expected);
    }
}

#[test]
fn the_sessions_of_a_new_leader_do_not_all_expire_at_once() {
    let sessions = (0..10).map(|session| Effect::SessionAttached {
        session: SessionId(session),
        queue: Name::from_stored("q"),
        workflows: Vec::new(),
        steps: Vec::new(),
        slots: 4,
        protocol: Protocol::FIRST,
    });
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::Effects(sessions.collect()), 0);
    step(&mut core, Input::BecameLeader(Epoch(1)), 100_000);
    // Each begins its term of 5 s a hundredth of a term after the one before.
    let times = [105_000, 105_001, 105_050, 105_051, 105_450, 105_451];
    let expired = times.map(|mono| proposed(&step(&mut core, Input::Tick, mono)).len());
    assert_eq!(expired, [0, 1, 0, 1, 7, 1]);
}

#[test]
fn a_run_that_has_lost_two_workers_does_not_share_the_third_with_a_backlog() {
    let mut core = leader_with_worker(8);
    let ready = vec![ready_run("order-1", true), ready_run("order-2", false)];
    let grants = granted(&step(&mut core, Input::Effects(ready), 4));
    let runs: Vec<&str> = grants.iter().map(|(_, run)| run.as_str()).collect();
    assert_eq!(runs, ["order-2"]);
}

#[test]
fn a_run_that_has_lost_two_workers_lets_others_go_first_only_for_a_minute() {
    let mut core = leader_with_worker(8);
    let ready = vec![ready_run("order-1", true), ready_run("order-2", false)];
    let outputs = core.handle_input(Input::Effects(ready), 4, Timestamp(60_000));
    assert_eq!(granted(&outputs)[0].1, "order-1");
}
