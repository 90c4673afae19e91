//! What a command announces to the leader, and what it changes in the memory indexes.

use holdfast_scheduler::values::ready_work::{Stage, WorkClass};

use holdfast_scheduler::{
    bounds::OPERATIONS_PER_ADVANCE_MAX,
    commands::limits::waiter_search::AdmissibleWaiters,
    effect::{EndedRun, Needs},
    levels,
};

use super::{
    counted_rows::CountedRows,
    limit_waiters::waiter_behind_many,
    limits::{admit, limited, set, stripe},
    *,
};

#[test]
fn a_command_announces_only_what_it_has_changed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let [ready, running, sleeping] = ["ready", "running", "sleeping"].map(|id| story.start(id));
    let mut driver = story.drive(&running, worker);
    let two = vec![charge(), OperationKind::Step(step("ship"))];
    story.advance(&mut driver, vec![], two);
    let mut driver = story.drive(&sleeping, worker);
    story.advance(&mut driver, vec![], vec![sleep(60_000)]);
    for id in [ready, running, sleeping] {
        story.signal(&id, "later", "s1");
        assert_eq!(story.effects, [], "{id}");
    }
}

#[test]
fn the_leader_learns_how_long_an_attempt_may_take_and_when_it_has_ended() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let timed = StepSpec {
        timeout: Some(Millis(9_000)),
        heartbeat: Some(Millis(3_000)),
        ..step("ship")
    };
    story.advance(&mut driver, vec![], vec![OperationKind::Step(timed)]);
    let work = Work::Step(id, OperationNo(0));
    let fence = driver.grants[0].fence;
    let began = Effect::LeaseBegan {
        work: work.clone(),
        session: worker,
        fence,
        timeout: Some(Millis(9_000)),
        heartbeat: Some(Millis(3_000)),
    };
    assert!(story.effects.contains(&began), "{:?}", story.effects);

    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![complete()]);
    let ended = Effect::LeaseEnded {
        work,
        session: worker,
        fence,
        step: Some(name("ship")),
    };
    assert!(story.effects.contains(&ended), "{:?}", story.effects);
}

/// Returns the changes of status that the last entry has announced.
fn new_statuses(story: &Story) -> Vec<(Status, Option<EndedRun>)> {
    let changes = story.effects.iter().filter_map(|effect| match effect {
        Effect::RunChanged { status, ended, .. } => Some((*status, ended.clone())),
        _ => None,
    });
    changes.collect()
}

#[test]
fn each_change_of_status_is_announced_once_and_the_end_with_figures() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    assert_eq!(new_statuses(&story), [(Status::Ready, None)]);
    let mut driver = story.drive(&id, worker);
    assert_eq!(new_statuses(&story), [(Status::Running, None)]);
    let ship = OperationKind::Step(step("ship"));
    story.advance(&mut driver, vec![], vec![ship]);
    assert!(new_statuses(&story).is_empty());

    story.wait(5_000);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![complete()]);
    let ended = EndedRun {
        workflow: name("order"),
        duration: Millis(5_000),
        journal_rows: 2,
    };
    assert_eq!(new_statuses(&story), [(Status::Completed, Some(ended))]);
}

#[test]
fn a_run_that_wakes_up_is_offered_with_the_worker_that_has_it_in_memory() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![wait_for("go", None)]);
    story.wait(1_000);
    story.signal(&id, "go", "s1");
    let ready = Effect::Ready(
        Work::Run(id),
        WorkClass {
            preferred_session: Some(worker),
            stage: Stage::Begun,
            ..WorkClass::new(
                name("order"),
                Needs::Workflow(name("order"), Version(1), Protocol::FIRST),
            )
        }
        .ready_since(story.now),
    );
    assert!(story.effects.contains(&ready), "{:?}", story.effects);
}

#[test]
fn a_resumed_run_has_its_earlier_place_at_a_limit() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let erp = LimitName::new("erp").unwrap();
    story.send(ClientCommand::SetLimit(SetLimit {
        name: erp.clone(),
        spec: LimitSpec {
            rate: None,
            burst: 1,
            concurrency: Some(1),
            share: None,
        },
        request: RequestId::new("1").unwrap(),
    }));
    let [_, first, second] = ["holds", "first", "second"].map(|id| {
        story.wait(1_000);
        let id = story.start(id);
        let mut driver = story.drive(&id, worker);
        let limited = StepSpec {
            limits: vec![erp.clone()],
            ..step("charge")
        };
        story.advance(&mut driver, vec![], vec![OperationKind::Step(limited)]);
        id
    });
    let waiting = |story: &Story| {
        let view = views::limits(&story.rows).unwrap().remove(0);
        let oldest = view.oldest.map(|oldest| story.now.since(oldest).0);
        (view.waiting, oldest)
    };
    assert_eq!(waiting(&story), (2, Some(1_000)));
    story.send(RunAction::Pause.command(story.change(&first, "p")));
    assert_eq!(waiting(&story), (1, Some(0)));
    story.send(RunAction::Resume.command(story.change(&first, "r")));
    assert_eq!(waiting(&story), (2, Some(1_000)));
    let explained = story.explain(&second);
    assert!(explained.contains("place 2 of 2"), "{explained}");
}

#[test]
fn the_leader_learns_when_a_driver_begins_to_execute_steps_and_when_none_is_left() {
    let in_flight = |story: &Story| -> Vec<u32> {
        let counts = story.effects.iter().filter_map(|effect| match effect {
            Effect::DriveAdvanced { in_flight, .. } => Some(*in_flight),
            _ => None,
        });
        counts.collect()
    };
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let two = vec![charge(), OperationKind::Step(step("ship"))];
    story.advance(&mut driver, vec![], two);
    assert_eq!(in_flight(&story), [2]);
    let first = driver.done(0);
    story.advance(&mut driver, vec![first], vec![]);
    assert!(
        in_flight(&story).is_empty(),
        "nothing changes for the leader"
    );

    let last = driver.done(1);
    let mut expired = story.clone();
    expired.propose(LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
        work: Work::Step(id, OperationNo(1)),
        fence: last.fence,
    }));
    assert_eq!(in_flight(&expired), [0]);
    story.advance(&mut driver, vec![last], vec![sleep(1_000)]);
    assert_eq!(in_flight(&story), [0]);
}

#[test]
fn the_leader_learns_when_time_alone_admits_the_next_step_but_does_not_wait_for_a_worker() {
    let next_checks = |story: &Story| -> Vec<Timestamp> {
        let times = story.effects.iter().filter_map(|effect| match effect {
            Effect::LimitWaits { at, .. } => Some(*at),
            _ => None,
        });
        times.collect()
    };
    let mut story = Story::new();
    let worker = story.worker("w1");
    let one_in_ten_seconds = LimitSpec {
        rate: Some((1, Millis(10_000))),
        burst: 1,
        concurrency: None,
        share: None,
    };
    story.send(set(one_in_ten_seconds, "1"));
    for id in ["passes", "second", "third"] {
        let id = story.start(id);
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![limited()]);
    }
    story.wait(10_000);
    assert_eq!(admit(&mut story), 1);
    assert_eq!(next_checks(&story), [story.now.after(Millis(10_000))]);

    story.send(ClientCommand::Detach(worker));
    story.wait(10_000);
    assert_eq!(admit(&mut story), 0);
    assert!(
        next_checks(&story).is_empty(),
        "a new worker lets it check again"
    );
}

#[test]
fn an_advance_with_many_steps_lets_the_leader_check_their_limit_once_for_each() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let elsewhere = |_| {
        OperationKind::Step(StepSpec {
            queue: Some(name("elsewhere")),
            limits: vec![stripe()],
            ..step("mail")
        })
    };
    let steps = (0..OPERATIONS_PER_ADVANCE_MAX).map(elsewhere).collect();
    story.advance(&mut driver, vec![], steps);
    let is_check = |effect: &&Effect| matches!(effect, Effect::LimitWaits { .. });
    let checks = story.effects.iter().filter(is_check);
    assert_eq!(checks.count(), OPERATIONS_PER_ADVANCE_MAX);
}

#[test]
fn the_leader_reads_no_run_to_find_the_step_that_may_pass_before_hundreds_of_others() {
    let (mut story, waiter) = waiter_behind_many(levels::NEWEST);
    let rows = CountedRows::new(&mut story.rows);
    let found = AdmissibleWaiters::find(&rows, &story.indexes, &stripe(), story.now).unwrap();
    assert_eq!(found.waiters, [waiter]);
    assert_eq!(rows.reads(), 1, "the limit");
}
