//! Timers, scheduled starts and timeouts on the group clock.

use holdfast_scheduler::{bounds, levels};

use super::*;

/// Starts a run that sleeps.
fn sleeping_run(story: &mut Story, worker: SessionId, id: &str, ms: u64) -> RunId {
    let id = story.start(id);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![sleep(ms)]);
    assert_eq!(story.status(&id), Status::Waiting);
    id
}

fn fire(story: &mut Story, up_to: Timestamp, max_runs: u32) -> (u32, bool) {
    match story.propose(LeaderCommand::FireDue { up_to, max_runs }) {
        Reply::Processed { count, has_more } => (count, has_more),
        other => panic!("{other:?}"),
    }
}

#[test]
fn timers_fire_in_parts_with_the_earliest_first() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let runs = [("a", 300), ("b", 100), ("c", 200)]
        .map(|(id, ms)| sleeping_run(&mut story, worker, id, ms));
    story.wait(300);
    let now = story.now;
    assert_eq!(fire(&mut story, now, 2), (2, true));
    let statuses = runs.each_ref().map(|id| story.status(id));
    assert_eq!(statuses, [Status::Waiting, Status::Ready, Status::Ready]);
    assert_eq!(fire(&mut story, now, 2), (1, false));
    assert_eq!(story.status(&runs[0]), Status::Ready);
}

#[test]
fn a_timer_that_the_leader_fires_too_early_is_announced_to_it_again() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = sleeping_run(&mut story, worker, "order-1", 500);
    let due = story.now.after(Millis(500));
    assert_eq!(fire(&mut story, due, 9), (0, false));
    assert_eq!(story.status(&id), Status::Waiting);
    assert!(story.effects.contains(&Effect::Due(due)));
}

#[test]
fn the_timeout_of_a_scheduled_run_begins_with_its_scheduled_time() {
    let mut story = Story::new();
    story.worker("w1");
    let at = story.now.after(Millis(1_000));
    story.send(ClientCommand::Start(Start {
        at: Some(at),
        timeout: Some(Millis(500)),
        ..start("order-1", "1")
    }));
    let id = run_id("order-1");
    assert_eq!(story.run(&id).summary().starts, Some(at));
    for (ms, status) in [
        (999, Status::Scheduled),
        (1, Status::Ready),
        (499, Status::Ready),
        (1, Status::TimedOut),
    ] {
        story.wait(ms).fire_timers();
        assert_eq!(story.status(&id), status);
        if status == Status::Ready {
            let waits_since = story.live_run(&id).driver.ready_since;
            assert_eq!(waits_since, Some(at), "for a worker");
            assert_eq!(story.run(&id).summary().starts, None);
        }
    }
    let why = "timed out after 500 ms, waiting for a worker";
    assert_eq!(story.explain(&id), why);
}

#[test]
fn a_run_that_is_resumed_after_its_deadline_has_its_whole_timeout_again() {
    for starts_in in [None, Some(Millis(1_000))] {
        let mut story = Story::new();
        story.worker("w1");
        story.send(ClientCommand::Start(Start {
            at: starts_in.map(|delay| story.now.after(delay)),
            timeout: Some(Millis(500)),
            ..start("order-1", "1")
        }));
        let id = run_id("order-1");
        story.send(RunAction::Pause.command(story.change(&id, "pause")));
        story.wait(60_000).fire_timers();
        assert_eq!(story.status(&id), Status::Paused);
        story.send(RunAction::Resume.command(story.change(&id, "resume")));
        for (ms, status) in [
            (0, Status::Ready),
            (499, Status::Ready),
            (1, Status::TimedOut),
        ] {
            story.wait(ms).fire_timers();
            assert_eq!(story.status(&id), status, "scheduled: {starts_in:?}");
        }
    }
}

#[test]
fn a_scheduled_run_waits_for_a_worker_from_its_start_time_on_at_every_level() {
    for level in [levels::RELEASE_0_1_0, levels::NEWEST] {
        let mut story = Story::with_level(level);
        story.worker("w1");
        story.send(ClientCommand::Start(Start {
            at: Some(story.now.after(Millis(60_000))),
            ..start("order-1", "1")
        }));
        story.wait(60_000).fire_timers();
        let waits_since = story.live_run(&run_id("order-1")).driver.ready_since;
        assert_eq!(waits_since, Some(story.now));
    }
}

#[test]
fn a_run_that_was_paused_before_its_start_time_waits_for_a_worker_from_that_time_on() {
    // Replicas of earlier releases count the time since the pause.
    for (level, waited) in [
        (levels::RELEASE_0_1_0, "1 min 0 s"),
        (levels::RELEASE_0_1_1, "0 ms"),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        story.send(ClientCommand::Start(Start {
            at: Some(story.now.after(Millis(60_000))),
            ..start("order-1", "1")
        }));
        let id = run_id("order-1");
        story.send(RunAction::Pause.command(story.change(&id, "pause")));
        story.send(RunAction::Resume.command(story.change(&id, "resume")));
        let early = story.grant(Work::Run(id.clone()), worker);
        assert_eq!(early, Reply::NothingToDo);
        story.wait(60_000).fire_timers();
        let expected = format!("waiting for {waited} for a free worker");
        let why = story.explain(&id);
        assert!(why.starts_with(&expected), "{why}");
    }
}

#[test]
fn a_timer_for_a_past_time_fires_at_once() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let now = OperationKind::Timer(TimerSpec::At(story.now));
    let reply = story.advance(&mut driver, vec![], vec![now]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
    let last = story.journal(&id).pop().unwrap();
    assert_eq!(last.outcomes, [(OperationNo(0), Outcome::Fired)]);
}

/// The first outcome in the journal decides who wins a race.
#[test]
fn what_falls_due_together_is_recorded_in_the_order_of_its_times() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let raced = vec![sleep(300), wait_for("go", Some(100)), sleep(200)];
    story.advance(&mut driver, vec![], raced);
    story.wait(300).fire_timers();
    let expected = [
        (OperationNo(1), Outcome::TimedOut),
        (OperationNo(2), Outcome::Fired),
        (OperationNo(0), Outcome::Fired),
    ];
    assert_eq!(story.journal(&id).pop().unwrap().outcomes, expected);
}

#[test]
fn ending_runs_with_many_children_are_spread_over_several_commands() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let parents = ["order-1", "order-2"].map(|id| {
        let id = story.start(id);
        let mut driver = story.drive(&id, worker);
        let children = (0..bounds::RUNS_PER_COMMAND_MAX).map(|n| child(&format!("{id}~{n}")));
        story.advance(&mut driver, vec![], children.collect());
        story.cancel(&id);
        id
    });
    let now = story.now;
    assert_eq!(fire(&mut story, now, 9), (1, true));
    assert_eq!(fire(&mut story, now, 9), (1, false));
    for id in parents {
        assert_eq!(story.status(&id), Status::Cancelled);
    }
}
