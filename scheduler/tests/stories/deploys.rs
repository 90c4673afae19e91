//! How versions get new runs, how open runs move between versions, and how a version is retired.

use super::{
    limits::{ONE_AT_A_TIME, admit, is_checked_again, limited, set},
    restarts::restart_from,
    *,
};

const BOTH: [(&str, u32); 2] = [("order", 1), ("order", 2)];

pub fn deploy(story: &mut Story, version: u32) -> Reply {
    story.send(ClientCommand::Deploy(Deploy {
        workflow: name("order"),
        version: Version(version),
        request: story.next_request(),
    }))
}

pub fn ramp(story: &mut Story, version: u32, percent: u32) -> Reply {
    story.send(ClientCommand::RampVersion(RampVersion {
        workflow: name("order"),
        version: Version(version),
        percent,
        request: None,
    }))
}

pub fn retire(story: &mut Story, version: u32) -> Reply {
    story.send(ClientCommand::RetireVersion(RetireVersion {
        workflow: name("order"),
        version: Version(version),
        request: None,
    }))
}

/// Moves a run whose journal was replayed in its present state.
pub fn move_now(story: &Story, id: &RunId, version: u32) -> MoveRun {
    let run = story.live_run(id);
    MoveRun {
        run: id.clone(),
        version: Version(version),
        generation: run.generation,
        journal_rows: run.journal.next_seq,
        request: None,
        option: None,
    }
}

#[test]
fn a_ramp_gives_a_version_its_share_of_the_new_runs_and_an_id_always_the_same_version() {
    let mut story = Story::new();
    story.worker_for("w1", &BOTH);
    deploy(&mut story, 1);
    let previous = Some(Version(1));
    assert_eq!(ramp(&mut story, 2, 30), Reply::Deployed { previous });
    let ids: Vec<String> = (0..200).map(|number| format!("order-{number}")).collect();
    let first = ids.iter().map(|id| {
        let id = story.start(id);
        story.live_run(&id).version.0
    });
    let first: Vec<u32> = first.collect();
    let on_ramp = first.iter().filter(|version| **version == 2).count();
    assert!((30..90).contains(&on_ramp), "{on_ramp} of 200 runs");
    for id in &ids {
        let change = story.change(&run_id(id), "t");
        story.send(RunAction::Terminate.command(change));
    }
    let again = ids.iter().map(|id| {
        let reply = story.send(ClientCommand::Start(Start {
            if_ended: IfEnded::NewGeneration,
            ..start(id, "1")
        }));
        let Reply::Started { version, .. } = reply else {
            panic!("{reply:?}")
        };
        version.0
    });
    assert!(again.eq(first), "a repeated start gets the same version");
}

#[test]
fn each_percent_of_a_ramp_adds_one_hundredth_of_the_ids() {
    let mut ids = (0..).map(|number| run_id(&format!("r{number}")));
    let id = ids.find(|id| id.percentile() == 30).unwrap();
    for (percent, version) in [(30, 1), (31, 2)] {
        let mut story = Story::new();
        story.worker_for("w1", &BOTH);
        deploy(&mut story, 1);
        ramp(&mut story, 2, percent);
        story.start(id.as_str());
        assert_eq!(story.live_run(&id).version, Version(version));
    }
}

#[test]
fn a_ramp_ends_when_a_version_is_deployed() {
    let mut story = Story::new();
    story.worker_for("w1", &BOTH);
    deploy(&mut story, 1);
    ramp(&mut story, 2, 99);
    deploy(&mut story, 1);
    let mut ids = (0..).map(|number| run_id(&format!("r{number}")));
    let id = ids.find(|id| id.percentile() < 99).unwrap();
    story.start(id.as_str());
    assert_eq!(story.live_run(&id).version, Version(1));
    for (version, percent) in [(1, 10), (2, 0), (2, 100)] {
        let refused = ramp(&mut story, version, percent);
        let Reply::Rejected(Rejected::Invalid(why)) = &refused else {
            panic!("{refused:?}")
        };
        assert!(why.contains("; "), "it says what to do: {why}");
    }
}

#[test]
fn a_version_is_retired_once_neither_open_nor_new_runs_use_it() {
    let mut story = Story::new();
    let worker = story.worker_for("w1", &BOTH);
    let in_use = |reply: Reply, why: &str| {
        let Reply::Rejected(rejected @ Rejected::VersionInUse { .. }) = reply else {
            panic!("{reply:?}")
        };
        assert!(rejected.to_string().contains(why), "{rejected}");
    };
    deploy(&mut story, 1);
    let id = story.start("old");
    in_use(retire(&mut story, 1), "new runs take it");
    deploy(&mut story, 2);
    ramp(&mut story, 1, 10);
    in_use(retire(&mut story, 1), "new runs take it");
    deploy(&mut story, 2);
    in_use(retire(&mut story, 1), "1 open run;");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(retire(&mut story, 1), Reply::Done);
    let Reply::Rejected(unknown @ Rejected::UnknownVersion { .. }) = deploy(&mut story, 1) else {
        panic!("the version still exists")
    };
    let advice = "since it was retired; restart a worker that has it";
    assert!(unknown.to_string().ends_with(advice), "{unknown}");
}

#[test]
fn a_run_that_moves_is_replayed_by_a_worker_of_the_other_version() {
    let mut story = Story::new();
    let old = story.worker_for("w1", &[("order", 1)]);
    let new = story.worker_for("w2", &[("order", 2)]);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, old);
    story.advance(&mut driver, vec![], vec![wait_for("go", None)]);
    assert!(story.live_run(&id).driver.cached.is_some());
    let moved = move_now(&story, &id, 2);
    let reply = story.send(ClientCommand::MoveRun(moved.clone()));
    assert_eq!(reply, Reply::Changed(Status::Waiting));
    let repeated = story.send(ClientCommand::MoveRun(moved));
    assert_eq!(repeated, Reply::Changed(Status::Waiting));
    story.signal(&id, "go", "s1");
    assert_eq!(story.grant(Work::Run(id.clone()), old), Reply::NothingToDo);
    story.drive(&id, new);
    let shown_from = story.live_run(&id).driver.lease.unwrap().shown_from;
    assert_eq!(shown_from, Seq(0), "the whole journal is replayed");
}

#[test]
fn a_run_that_moves_before_its_turn_keeps_its_place_and_its_priority() {
    let mut story = Story::new();
    let worker = story.worker_for("w1", &BOTH);
    deploy(&mut story, 1);
    let first = story.start_with_key("first", "ada");
    let order = RunOrder {
        serial_key: Some(SerialKey::new("ada").unwrap()),
        priority: Priority(5),
        tenant: Some(Tenant::new("acme").unwrap()),
        ..RunOrder::default()
    };
    story.send(ClientCommand::Start(Start {
        order: order.clone(),
        ..start("moved", "1")
    }));
    let last = story.start_with_key("last", "ada");
    let id = run_id("moved");
    let moved = move_now(&story, &id, 2);
    let reply = story.send(ClientCommand::MoveRun(moved));
    assert_eq!(reply, Reply::Changed(Status::Waiting));
    assert_eq!(story.live_run(&id).order, order);
    for (run, version) in [(first, 1), (id, 2), (last.clone(), 1)] {
        assert_eq!(story.live_run(&run).version, Version(version));
        let is_last = run == last;
        assert_eq!(story.status(&last) == Status::Ready, is_last);
        let mut driver = story.drive(&run, worker);
        story.advance(&mut driver, vec![], vec![complete()]);
    }
}

#[test]
fn a_run_that_restarts_from_a_step_continues_on_the_current_version() {
    let mut story = Story::new();
    let old = story.worker_for("w1", &[("order", 1)]);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, old);
    let [ship, mail] = ["ship", "mail"].map(|name| OperationKind::Step(step(name)));
    story.advance(&mut driver, vec![], vec![ship]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![mail]);
    let done = driver.done(1);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    assert_eq!(story.status(&id), Status::Failed);

    let new = story.worker_for("w2", &[("order", 2)]);
    deploy(&mut story, 2);
    let reply = restart_from(&mut story, &id, "mail");
    let expected = Reply::Started {
        generation: Generation(2),
        version: Version(2),
        created: true,
    };
    assert_eq!(reply, expected);
    assert_eq!(story.grant(Work::Run(id.clone()), old), Reply::NothingToDo);
    let driver = story.drive(&id, new);
    assert_eq!(
        driver.next_operation, 1,
        "the new code gets the first result"
    );
}

#[test]
fn a_late_repeat_of_a_move_does_not_move_the_run_again() {
    let mut story = Story::new();
    story.worker_for("w1", &BOTH);
    deploy(&mut story, 1);
    let id = story.start("order-1");
    let move_to = |story: &mut Story, version| {
        let moved = MoveRun {
            request: Some(story.next_request()),
            ..move_now(story, &id, version)
        };
        let reply = story.send(ClientCommand::MoveRun(moved.clone()));
        assert_eq!(reply, Reply::Changed(Status::Ready));
        moved
    };
    let first = move_to(&mut story, 2);
    move_to(&mut story, 1);
    let repeated = story.send(ClientCommand::MoveRun(first));
    assert_eq!(repeated, Reply::Changed(Status::Ready));
    assert_eq!(story.live_run(&id).version, Version(1));
}

#[test]
fn a_step_that_waits_for_a_limit_gets_a_worker_of_the_version_to_which_its_run_moves() {
    let mut story = Story::new();
    let old = story.worker_for("w1", &[("order", 1)]);
    story.worker_for("w2", &[("order", 2)]);
    story.send(set(ONE_AT_A_TIME, "1"));
    let [mut holds, mut waits] = ["holds", "waits"].map(|id| {
        let id = story.start(id);
        story.drive(&id, old)
    });
    story.advance(&mut holds, vec![], vec![limited()]);
    story.advance(&mut waits, vec![], vec![limited()]);
    let done = holds.done(0);
    story.advance(&mut holds, vec![done], vec![complete()]);
    story.send(ClientCommand::Detach(old));
    assert_eq!(admit(&mut story), 0, "no worker has version 1");
    let moved = move_now(&story, &waits.run, 2);
    let reply = story.send(ClientCommand::MoveRun(moved));
    assert_eq!(reply, Reply::Changed(Status::Waiting));
    assert!(is_checked_again(&story));
    assert_eq!(admit(&mut story), 1);
}

#[test]
fn a_run_does_not_move_if_it_has_continued_since_the_replay() {
    let mut story = Story::new();
    let worker = story.worker_for("w1", &BOTH);
    deploy(&mut story, 1);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let replayed = move_now(&story, &id, 2);
    story.advance(&mut driver, vec![], vec![charge()]);
    let mut refuse = |moved, expected: &str| {
        let reply = story.send(ClientCommand::MoveRun(moved));
        let Reply::Rejected(Rejected::NotNow { why, .. }) = reply else {
            panic!("{reply:?}")
        };
        assert!(why.contains(expected), "{why}");
    };
    refuse(replayed, "has continued");
    let now = MoveRun {
        run: id.clone(),
        version: Version(2),
        generation: Generation(1),
        journal_rows: Seq(1),
        request: None,
        option: None,
    };
    refuse(now.clone(), "running its steps");
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![sleep(1_000)]);
    let now = MoveRun {
        journal_rows: Seq(2),
        ..now
    };
    let reply = story.send(ClientCommand::MoveRun(now));
    assert_eq!(reply, Reply::Changed(Status::Waiting));
    assert_eq!(story.live_run(&id).version, Version(2));
}

#[test]
fn a_run_moves_while_it_has_an_idle_driver_but_not_while_it_undoes_its_steps() {
    let mut story = Story::new();
    let worker = story.worker_for("w1", &BOTH);
    deploy(&mut story, 1);
    let id = story.start("order-1");
    let mut idle = story.drive(&id, worker);
    let moved = move_now(&story, &id, 2);
    let reply = story.send(ClientCommand::MoveRun(moved));
    assert_eq!(reply, Reply::Changed(Status::Ready));
    let reply = story.advance(&mut idle, vec![], vec![charge()]);
    assert_eq!(reply, Reply::Rejected(Rejected::StaleFence(idle.fence)));

    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    let moved = move_now(&story, &id, 1);
    let reply = story.send(ClientCommand::MoveRun(moved));
    let Reply::Rejected(Rejected::NotNow { why, .. }) = reply else {
        panic!("{reply:?}")
    };
    assert!(why.contains("its function has ended"), "{why}");
}
