//! The rules of earlier feature levels and protocols, by which old logs are replayed.

use holdfast_scheduler::{
    bounds, levels,
    values::run::{OpenKind, PartitionRow, RunPart},
};

use super::*;

const NEWER: Protocol = Protocol(2);

pub fn group(story: &Story) -> PartitionRow {
    story.rows.partition().unwrap().unwrap()
}

/// Starts a run whose journal can be replayed only with the newer protocol, and that waits for the
/// signal `go`.
fn run_with_newer_protocol(story: &mut Story, worker: SessionId) -> RunId {
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let advance = Advance {
        protocol: NEWER,
        ..driver.next_advance(vec![], vec![wait_for("go", None)])
    };
    story.send(ClientCommand::Advance(advance));
    assert_eq!(story.status(&id), Status::Waiting);
    id
}

#[test]
fn a_run_whose_journal_needs_a_newer_protocol_is_granted_only_to_workers_that_support_it() {
    let mut story = Story::new();
    let newer = story.worker_with_protocol(NEWER, "new", &[("order", 1)]);
    let id = run_with_newer_protocol(&mut story, newer);
    story.send(ClientCommand::Detach(newer));
    story.signal(&id, "go", "1");
    let older = story.worker("old");
    assert_eq!(
        story.grant(Work::Run(id.clone()), older),
        Reply::NothingToDo
    );
    let why = story.explain(&id);
    assert!(why.starts_with("no worker serves order@v1"), "{why}");
    let newer = story.worker_with_protocol(NEWER, "new-again", &[("order", 1)]);
    assert_eq!(story.grant(Work::Run(id), newer), Reply::Done);
}

/// Nodes take the protocol from the operations, whatever the worker says.
#[test]
fn a_run_with_a_child_is_granted_only_to_workers_that_know_child_runs() {
    for (opened, expected) in [
        (wait_for("ship", None), Reply::Done),
        (child("ship"), Reply::NothingToDo),
    ] {
        let mut story = Story::new();
        let older = story.worker("old");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, older);
        let mut advance = driver.next_advance(vec![], vec![opened, sleep(1_000)]);
        advance.protocol = advance.operations[0].protocol();
        story.send(ClientCommand::Advance(advance));
        story.wait(1_000).fire_timers();
        assert_eq!(story.grant(Work::Run(id), older), expected);
    }
}

#[test]
fn a_worker_is_warned_if_new_runs_do_not_take_its_version() {
    let mut story = Story::new();
    let mut warnings = |process: &str, queue: &str, version| {
        let reply = story.send(ClientCommand::Attach(Attach {
            session: None,
            process: ProcessId::new(process).unwrap(),
            worker: name(process),
            queue: name(queue),
            workflows: vec![(name("order"), Version(version))],
            shapes: vec![],
            steps: vec![],
            limits: vec![],
            slots: 1,
            protocol: Protocol::FIRST,
            entities: Vec::new(),
            capacity: None,
            build: None,
        }));
        match reply {
            Reply::Attached { warnings, .. } => warnings.join("; "),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(warnings("w1", "q", 2), "");
    assert_eq!(warnings("w2", "q", 2), "");
    assert_eq!(warnings("w3", "q", 1), "");
    assert_eq!(
        warnings("w4", "q", 3),
        "order@v3 is not rolled out: new runs take order@v2, which this worker lacks, so they wait unless another one has it; `holdfast deploy set order@v3` rolls it out"
    );
    assert_eq!(warnings("w5", "other", 2), "");
}

#[test]
fn undos_wait_on_the_queue_to_which_the_workers_have_moved_if_all_nodes_support_that() {
    let is_ignored = "order@v1 is served on queue q, its runs do not wait on new";
    for (level, expected, queue) in [
        (levels::RELEASE_0_1_0, is_ignored, "q"),
        (levels::RELEASE_0_1_1, "", "new"),
    ] {
        let mut story = Story::with_level(level);
        story.worker("w1");
        let id = story.start("order-1");
        let reply = story.send(ClientCommand::Attach(Attach {
            session: None,
            process: ProcessId::new("w2").unwrap(),
            worker: name("w2"),
            queue: name("new"),
            workflows: vec![(name("order"), Version(1))],
            shapes: vec![],
            steps: vec![],
            limits: vec![],
            slots: 1,
            protocol: Protocol::FIRST,
            entities: Vec::new(),
            capacity: None,
            build: None,
        }));
        let Reply::Attached { session, warnings } = reply else {
            panic!("{reply:?}")
        };
        assert_eq!(warnings.join("; "), expected);
        let mut driver = story.drive(&id, session);
        story.advance(&mut driver, vec![], vec![charge()]);
        assert_eq!(story.live_run(&id).undos[0].queue, name(queue));
    }
}

#[test]
fn a_worker_with_a_newer_protocol_drives_runs_of_the_first_protocol() {
    let mut story = Story::new();
    let newer = story.worker_with_protocol(NEWER, "new", &[("order", 1)]);
    let id = story.start("order-1");
    assert_eq!(story.grant(Work::Run(id), newer), Reply::Done);
}

#[test]
fn until_the_level_rises_rows_are_those_that_the_first_release_writes() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    let newer = story.worker_with_protocol(NEWER, "new", &[("order", 1)]);
    let id = run_with_newer_protocol(&mut story, newer);
    assert_eq!(group(&story).level, levels::RELEASE_0_1_0);
    let session = story.rows.session(newer).unwrap().unwrap();
    let run = story.live_run(&id);
    assert_eq!(
        (session.protocol, run.journal.protocol),
        (Protocol::FIRST, Protocol::FIRST)
    );
}

#[test]
fn until_the_level_rises_a_run_with_a_full_journal_is_paused_again_after_a_resume() {
    for (level, advice, after_resume) in [
        (levels::RELEASE_0_1_0, "split the work", Status::Paused),
        (levels::RELEASE_0_1_1, "resume the run", Status::Running),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let mut run = Arc::unwrap_or_clone(story.live_run(&id));
        run.journal
            .forge(|journal| journal.next_seq = Seq(bounds::JOURNAL_ROWS_MAX - 1));
        let key = Key::Run(id.clone());
        story.rows.put(key, Row::Run(Arc::new(run)));
        story.advance(&mut driver, vec![], vec![charge()]);
        let why = story.explain(&id);
        assert!(why.contains(&format!("50000 rows; {advice}")), "{why}");

        let change = story.change(&id, "resume-1");
        story.send(RunAction::Resume.command(change));
        let mut driver = story.drive(&id, worker);
        let done = driver.done(0);
        story.advance(&mut driver, vec![done], vec![charge()]);
        assert_eq!(story.status(&id), after_resume);
    }
}

/// Replicas of an earlier release do not write the size.
#[test]
fn the_size_of_a_journal_is_counted_only_if_all_nodes_know_it() {
    for (level, is_counted) in [
        (levels::RELEASE_0_1_0, false),
        (levels::RELEASE_0_1_1, true),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![charge()]);
        assert_eq!(story.live_run(&id).journal.bytes > 0, is_counted);
    }
}

#[test]
fn the_feature_level_rises_with_the_first_entry_that_has_it_and_never_falls() {
    let mut story = Story::new();
    assert_eq!(group(&story).level, levels::NEWEST);
    story.level = levels::RELEASE_0_1_0; // as from a leader that does not know the new level yet
    story.elect_leader();
    story.send(ClientCommand::Noop(bytes("")));
    assert_eq!(group(&story).level, levels::NEWEST);

    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    story.send(ClientCommand::Noop(bytes("")));
    assert_eq!(group(&story).level, levels::RELEASE_0_1_0);
    story.level = levels::NEWEST;
    story.send(ClientCommand::Noop(bytes("")));
    assert_eq!(group(&story).level, levels::NEWEST);
}

/// Replicas of an earlier release would write another row.
#[test]
fn the_journal_describes_expected_payloads_only_if_all_nodes_know_these_descriptions() {
    let described = |level| {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let mut wait = wait_for("go", None);
        if let OperationKind::Wait { shape, .. } = &mut wait {
            *shape = Some("{}".into());
        }
        let charge = OperationKind::Step(StepSpec {
            queue: Some(name("bank")),
            output_shape: Some("{}".into()),
            ..step("charge")
        });
        story.advance(&mut driver, vec![], vec![wait, charge]);
        let row = story.journal(&id).pop().unwrap();
        let operations = row
            .operations
            .iter()
            .map(|operation| match &operation.kind {
                OperationKind::Wait { shape, .. } => shape.is_some(),
                OperationKind::Step(spec) => spec.output_shape.is_some(),
                other => panic!("{other:?}"),
            });
        let in_journal: Vec<bool> = operations.collect();
        let run = story.live_run(&id);
        let wait = &run.open[&OperationNo(0)].kind;
        let in_run = matches!(wait, OpenKind::Wait { shape: Some(_), .. });
        (in_journal, in_run)
    };
    assert_eq!(
        described(levels::RELEASE_0_1_0),
        (vec![false, false], false)
    );
    assert_eq!(described(levels::RELEASE_0_1_1), (vec![true, true], true));
}

/// Replicas of an earlier release would suspend the run.
#[test]
fn a_drive_waits_for_more_operations_only_if_all_nodes_know_that() {
    for (level, expected) in [
        (levels::RELEASE_0_1_0, AdvanceOutcome::Suspended),
        (levels::RELEASE_0_1_1, AdvanceOutcome::GoesOn),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let advance = Advance {
            more: true,
            ..driver.next_advance(vec![], vec![sleep(1_000)])
        };
        let reply = story.send(ClientCommand::Advance(advance));
        assert_eq!(outcome(&reply), &expected);
    }
}

#[test]
fn a_signal_that_arrived_before_an_upgrade_is_recognized_after_it() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    story.worker("w1");
    let id = story.start("order-1");
    story.signal(&id, "paid", "webhook-7");
    story.level = levels::NEWEST;
    let repeated = story.signal(&id, "paid", "webhook-7");
    assert_eq!(repeated, Reply::Changed(Status::Ready));
    assert_eq!(story.live_run(&id).signals.buffered, 1);
}

#[test]
fn below_the_second_level_a_run_remembers_its_newest_changes_itself() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    story.worker("w1");
    let id = story.start("order-1");
    let pause_and_resume = |story: &mut Story, number: u32| {
        let [pause, resume] = ["pause", "resume"].map(|change| format!("{change}-{number}"));
        story.send(RunAction::Pause.command(story.change(&id, &pause)));
        story.send(RunAction::Resume.command(story.change(&id, &resume)));
    };
    for number in 0..4 {
        pause_and_resume(&mut story, number);
    }
    let first = RunAction::Pause.command(story.change(&id, "pause-0"));
    assert_eq!(story.send(first.clone()), Reply::Changed(Status::Ready));
    pause_and_resume(&mut story, 4);
    let is_forgotten = story.send(first) == Reply::Changed(Status::Paused);
    assert!(is_forgotten, "it remembers eight changes");
}

#[test]
fn from_the_second_level_on_the_key_of_a_change_is_refused_with_another_reason() {
    for (level, is_refused) in [
        (levels::RELEASE_0_1_0, false),
        (levels::RELEASE_0_1_1, true),
    ] {
        let mut story = Story::with_level(level);
        story.worker("w1");
        let id = story.start("order-1");
        let change = story.change(&id, "pause-1");
        story.send(RunAction::Pause.command(change.clone()));
        let reply = story.send(RunAction::Pause.command(ChangeRun {
            reason: "stock-taking".into(),
            ..change
        }));
        let is_reused = matches!(reply, Reply::Rejected(Rejected::KeyReused { .. }));
        assert_eq!(is_reused, is_refused, "{reply:?}");
    }
}

/// Replicas of the first release would leave it closed.
#[test]
fn a_wait_whose_answer_cannot_be_read_opens_again_only_if_all_nodes_know_that() {
    for (level, is_open) in [
        (levels::RELEASE_0_1_0, false),
        (levels::RELEASE_0_1_1, true),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let operations = vec![wait_for("go", None), charge()];
        story.advance(&mut driver, vec![], operations);
        story.signal(&id, "go", "s1");
        driver.seen = 1;
        let complaint = Advance {
            unreadable: vec![(OperationNo(0), "it is empty".into())],
            ..driver.next_advance(vec![], vec![])
        };
        story.send(ClientCommand::Advance(complaint));
        let run = story.live_run(&id);
        assert_eq!(run.open.contains_key(&OperationNo(0)), is_open);
        assert_eq!(!run.warnings.is_empty(), is_open, "{:?}", run.warnings);
    }
}

#[test]
fn until_the_level_rises_an_attempt_with_an_unknown_outcome_is_repeated() {
    let unsure = || AttemptOutcome::Unsure("its output has no JSON form".into());
    let begin = |level| {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![charge()]);
        (story, worker, driver)
    };
    for (level, status) in [
        (levels::RELEASE_0_1_0, Status::Waiting),
        (levels::RELEASE_0_1_1, Status::Paused),
    ] {
        let (mut story, _, mut driver) = begin(level);
        let result = driver.result(0, unsure());
        story.advance(&mut driver, vec![result], vec![]);
        assert_eq!(story.status(&driver.run), status, "after a step");
    }
    for (level, status) in [
        (levels::RELEASE_0_1_0, Status::Undoing),
        (levels::RELEASE_0_1_1, Status::Paused),
    ] {
        let (mut story, worker, mut driver) = begin(level);
        let done = driver.done(0);
        story.advance(&mut driver, vec![done], vec![fail("NO")]);
        let undo = Work::Undo(driver.run.clone(), OperationNo(0));
        assert_eq!(story.grant(undo, worker), Reply::Done);
        let fence = story.granted_fence();
        story.report(&driver.run, 0, fence, unsure());
        assert_eq!(story.status(&driver.run), status, "after an undo");
    }
}

#[test]
fn a_version_has_the_newest_description_of_its_input_if_all_nodes_know_descriptions() {
    for (level, expected) in [
        (levels::RELEASE_0_1_0, ["", "", ""]),
        (levels::RELEASE_0_1_1, ["first", "second", "third"]),
    ] {
        let mut story = Story::with_level(level);
        let workers = [("first", "q"), ("second", "q"), ("third", "other")];
        let stored = workers.map(|(shape, queue)| {
            story.send(ClientCommand::Attach(Attach {
                session: None,
                process: ProcessId::new(shape).unwrap(),
                worker: name(shape),
                queue: name(queue),
                workflows: vec![(name("order"), Version(1))],
                shapes: vec![shape.to_owned()],
                steps: vec![],
                limits: vec![],
                slots: 1,
                protocol: Protocol::FIRST,
                entities: Vec::new(),
                capacity: None,
                build: None,
            }));
            let version = story.rows.version(&name("order"), Version(1));
            version.unwrap().unwrap().shape.to_string()
        });
        assert_eq!(stored, expected);
    }
}
