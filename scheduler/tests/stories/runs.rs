//! How runs start, wait, pause and continue, and which version of their workflow they use.

use holdfast_scheduler::{levels, memory_indexes::MemoryIndexes};

use super::*;

#[test]
fn a_run_of_two_steps_completes_with_one_commit_per_step() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    assert_eq!(story.status(&id), Status::Ready);
    let input = story.rows.input(&id, Generation(1)).unwrap();
    assert_eq!(input, Some(bytes("1")));
    let mut driver = story.drive(&id, worker);
    let reply = story.advance(&mut driver, vec![], vec![charge()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
    let ship = OperationKind::Step(step("ship"));
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![ship]);
    let outcomes = story.journal(&id).pop().unwrap().outcomes;
    assert_eq!(outcomes, [(OperationNo(0), Outcome::Done(bytes("\"ok\"")))]);
    let done = driver.done(1);
    let reply = story.advance(&mut driver, vec![done], vec![complete()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
    assert_eq!(story.status(&id), Status::Completed);
}

#[test]
fn the_same_id_and_input_is_the_same_run_and_another_input_is_a_conflict() {
    let mut story = Story::new();
    story.worker("w1");
    story.start("order-1");
    assert!(matches!(
        story.start_with("order-1", "1"),
        Reply::Started { created: false, .. }
    ));
    let conflict = story.start_with("order-1", "2");
    assert_eq!(
        conflict,
        Reply::Rejected(Rejected::IdConflict(run_id("order-1")))
    );
}

#[test]
fn an_unknown_workflow_is_refused_with_a_list_of_similar_names() {
    let mut story = Story::new();
    let mut similar = |process: &str, workflows: &[(&str, u32)]| {
        story.worker_for(process, workflows);
        let misspelled = ClientCommand::Start(Start {
            workflow: name("odrer"),
            ..start("x", "1")
        });
        match story.send(misspelled) {
            Reply::Rejected(Rejected::UnknownWorkflow { registered, .. }) => registered,
            reply => panic!("{reply:?}"),
        }
    };
    assert_eq!(
        similar("w1", &[("bill", 1), ("order", 1)]),
        ["order", "bill"]
    );
    let others = [("long-name-1", 1), ("long-name-2", 1), ("long-name-3", 1)];
    assert_eq!(similar("w2", &others).len(), 5);
    let last = similar("w3", &[("long-name-4", 1)]).pop();
    assert_eq!(last.as_deref(), Some("…"), "there are more");
}

#[test]
fn a_start_that_names_a_version_is_refused_with_the_reason() {
    let mut story = Story::new();
    story.worker("w1");
    let with_version = ClientCommand::Start(Start {
        workflow: name("order@v1"),
        ..start("x", "1")
    });
    let Reply::Rejected(refusal) = story.send(with_version) else {
        panic!("it has started")
    };
    let expected = "no worker has registered workflow order@v1; leave out @v1: new runs take the default version";
    assert_eq!(refusal.to_string(), expected);
}

#[test]
fn a_start_with_the_id_of_an_ended_run_does_what_if_ended_says() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert!(matches!(
        story.start_with("order-1", "1"),
        Reply::Started { created: false, .. }
    ));
    let reject = Start {
        if_ended: IfEnded::Reject,
        ..start("order-1", "1")
    };
    assert!(matches!(
        story.send(ClientCommand::Start(reject)),
        Reply::Rejected(Rejected::RunEnded { .. })
    ));
    let restart = Start {
        if_ended: IfEnded::NewGeneration,
        ..start("order-1", "2")
    };
    let reply = story.send(ClientCommand::Start(restart));
    assert!(
        matches!(
            reply,
            Reply::Started {
                generation: Generation(2),
                created: true,
                ..
            }
        ),
        "{reply:?}"
    );
    assert!(matches!(story.live_run(&id).mode, Mode::Live));
}

#[test]
fn a_sleeping_run_is_suspended_until_its_timer_fires() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let reply = story.advance(&mut driver, vec![], vec![sleep(3 * 86_400_000)]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    assert_eq!(story.status(&id), Status::Waiting);
    assert_eq!(story.explain(&id), "sleeping, wakes in 3 d 0 h");
    story.wait(3 * 86_400_000 - 1).fire_timers();
    assert_eq!(story.status(&id), Status::Waiting);
    story.wait(1).fire_timers();
    assert_eq!(story.status(&id), Status::Ready);
}

#[test]
fn a_run_is_suspended_while_a_worker_of_another_queue_executes_its_step() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let kind = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    });
    let reply = story.advance(&mut driver, vec![], vec![kind]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
    let fence = story.granted_fence();
    let done = AttemptOutcome::Done(bytes("1"));
    assert_eq!(
        story.report(&id, 0, fence, done.clone()),
        Reply::Reported(Reported::Accepted)
    );
    assert_eq!(
        story.report(&id, 0, fence, done),
        Reply::Reported(Reported::Duplicate)
    );
    assert_eq!(story.status(&id), Status::Ready);
}

#[test]
fn a_wait_takes_a_buffered_signal_at_once_and_a_repeat_is_the_same_send() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    story.signal(&id, "approval", "s1");
    story.signal(&id, "approval", "s1");
    let mut driver = story.drive(&id, worker);
    let reply = story.advance(&mut driver, vec![], vec![wait_for("approval", None)]);
    let Reply::Advanced(advanced) = &reply else {
        panic!()
    };
    assert_eq!(advanced.deliveries.len(), 1);
    assert_eq!(advanced.outcome, AdvanceOutcome::GoesOn);
    let signals = story.live_run(&id).signals.clone();
    assert_eq!((signals.buffered, signals.buffered_bytes), (0, 0));
}

#[test]
fn a_signal_wakes_a_waiting_run_and_is_refused_by_a_finished_one() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![wait_for("approval", Some(1_000))]);
    assert_eq!(
        story.explain(&id),
        "waiting for approval for 0 ms · expires in 1 s"
    );
    story.signal(&id, "approval", "s1");
    assert_eq!(story.status(&id), Status::Ready);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    let refused = story.signal(&id, "approval", "s2");
    assert!(
        matches!(refused, Reply::Rejected(Rejected::RunEnded { .. })),
        "{refused:?}"
    );
}

#[test]
fn a_run_that_waits_for_a_worker_keeps_its_place_when_another_signal_arrives() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let waits = vec![wait_for("paid", None), wait_for("packed", None)];
    story.advance(&mut driver, vec![], waits);
    story.signal(&id, "paid", "s1");
    let since = story.now;
    story.wait(10).signal(&id, "packed", "s2");
    assert_eq!(story.live_run(&id).driver.ready_since, Some(since));
}

#[test]
fn a_run_that_waits_for_nothing_is_paused_with_an_explanation() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![]);
    assert_eq!(story.status(&id), Status::Paused);
    assert!(
        story
            .explain(&id)
            .contains("awaits nothing that could wake it")
    );
    let resume = RunAction::Resume.command(story.change(&id, "r"));
    assert_eq!(story.send(resume), Reply::Changed(Status::Ready));
}

#[test]
fn a_paused_run_is_not_granted_until_it_is_resumed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let change = story.change(&id, "p");
    assert_eq!(
        story.send(RunAction::Pause.command(change)),
        Reply::Changed(Status::Paused)
    );
    assert_eq!(
        story.grant(Work::Run(id.clone()), worker),
        Reply::NothingToDo
    );
    let change = story.change(&id, "r");
    assert_eq!(
        story.send(RunAction::Resume.command(change)),
        Reply::Changed(Status::Ready)
    );
    story.drive(&id, worker);
}

#[test]
fn the_journal_says_why_a_run_was_paused_and_resumed() {
    // Replicas of earlier releases leave out the reason of a resume.
    for (level, resumed) in [
        (levels::RELEASE_0_1_0, "resumed"),
        (levels::RELEASE_0_1_1, "resumed: because"),
    ] {
        let mut story = Story::with_level(level);
        story.worker("w1");
        let id = story.start("order-1");
        for (request, reason) in [("1", "because"), ("2", "")] {
            let change = ChangeRun {
                reason: reason.into(),
                ..story.change(&id, &format!("resume-{request}"))
            };
            story.send(RunAction::Pause.command(story.change(&id, request)));
            story.send(RunAction::Resume.command(change));
        }
        let journal = story.journal(&id);
        let notes: Vec<String> = journal
            .into_iter()
            .filter_map(|row| Some(row.note?.to_string()))
            .collect();
        let expected = ["paused: because", resumed, "paused: because", "resumed"];
        assert_eq!(notes, expected);
    }
}

#[test]
fn a_run_finishes_on_the_version_it_began_on_and_new_ones_take_the_current() {
    let mut story = Story::new();
    let v1 = story.worker("w1");
    let old = story.start("old");
    let v2 = story.worker_for("w2", &[("order", 2)]);
    let deploy = Deploy {
        workflow: name("order"),
        version: Version(2),
        request: RequestId::new("d").unwrap(),
    };
    assert_eq!(
        story.send(ClientCommand::Deploy(deploy)),
        Reply::Deployed {
            previous: Some(Version(1))
        }
    );
    let new = story.start("new");
    assert_eq!(story.grant(Work::Run(old.clone()), v2), Reply::NothingToDo);
    assert_eq!(story.grant(Work::Run(new.clone()), v1), Reply::NothingToDo);
    story.drive(&old, v1);
    story.drive(&new, v2);
}

#[test]
fn a_deploy_of_an_unknown_version_is_refused_with_a_list_of_the_registered_ones() {
    let mut story = Story::new();
    story.worker_for("w1", &[("order", 1), ("order", 2)]);
    let mut deploy = |version| {
        story.send(ClientCommand::Deploy(Deploy {
            workflow: name("order"),
            version: Version(version),
            request: RequestId::new("d").unwrap(),
        }))
    };
    let reply = deploy(3);
    let Reply::Rejected(Rejected::UnknownVersion { registered, .. }) = reply else {
        panic!("{reply:?}")
    };
    assert_eq!(registered, ["v1", "v2"]);
    let previous = Some(Version(2));
    assert_eq!(deploy(1), Reply::Deployed { previous });
}

#[test]
fn a_run_that_nothing_would_move_is_woken_by_a_repair_and_any_other_is_left_alone() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![sleep(1_000)]);
    let repair = || LeaderCommand::Repair(run_id("order-1"));
    assert_eq!(story.propose(repair()), Reply::NothingToDo);

    // Only a bug could lose the timer.
    let mut run = Arc::unwrap_or_clone(story.live_run(&id));
    run.open.remove(&OperationNo(0));
    let key = Key::Run(id.clone());
    story.rows.put(key, Row::Run(Arc::new(run)));
    story.indexes = MemoryIndexes::rebuild(&story.rows).unwrap();
    assert_eq!(story.propose(repair()), Reply::Done);
    assert_eq!(story.status(&id), Status::Ready);
    let note = story.journal(&id).pop().unwrap().note.unwrap().to_string();
    assert!(note.contains("woken by the audit"), "{note}");
}
