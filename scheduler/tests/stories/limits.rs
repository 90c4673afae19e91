//! Limits: which steps have to wait for them, how long, and how that is explained to users.

use holdfast_scheduler::{commands::limits::waiter_search::AdmissibleWaiters, levels};

use super::*;

pub fn stripe() -> LimitName {
    LimitName::new("stripe").unwrap()
}

/// Returns a step with the limit `stripe`.
pub fn limited() -> OperationKind {
    OperationKind::Step(StepSpec {
        limits: vec![stripe()],
        ..step("charge")
    })
}

pub fn set(spec: LimitSpec, request: &str) -> ClientCommand {
    ClientCommand::SetLimit(SetLimit {
        name: stripe(),
        spec,
        request: RequestId::new(request).unwrap(),
    })
}

/// Admits all waiters of `stripe` that the limit allows now, and returns their number.
pub fn admit(story: &mut Story) -> u32 {
    let admit = AdmitWaiters {
        limit: stripe(),
        waiters: vec![],
    };
    match story.propose(LeaderCommand::AdmitWaiters(admit)) {
        Reply::Processed {
            count,
            has_more: false,
        } => count,
        other => panic!("{other:?}"),
    }
}

pub fn throttled() -> AttemptOutcome {
    AttemptOutcome::Throttled {
        limit: stripe(),
        after: Millis(2_000),
        message: "429".into(),
    }
}

pub const ONE_AT_A_TIME: LimitSpec = LimitSpec {
    rate: None,
    burst: 1,
    concurrency: Some(1),
    share: None,
};

#[test]
fn a_throttled_step_closes_its_limit_for_all_runs_and_does_not_count_as_failed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let (a, b) = (story.start("a"), story.start("b"));
    let once = || match limited() {
        OperationKind::Step(mut step) => {
            step.retry.max_attempts = Some(1);
            OperationKind::Step(step)
        }
        other => other,
    };
    let mut first = story.drive(&a, worker);
    story.advance(&mut first, vec![], vec![once()]);
    let throttled = first.result(0, throttled());
    story.advance(&mut first, vec![throttled], vec![]);
    let mut second = story.drive(&b, worker);
    let reply = story.advance(&mut second, vec![], vec![once()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    story.wait(1_999);
    assert_eq!(admit(&mut story), 0);
    story.wait(1_001);
    assert_eq!(admit(&mut story), 1);
    assert_eq!(story.status(&a), Status::Ready, "first come, first served");
    assert_eq!(story.drive(&a, worker).grants.len(), 1);
}

/// Such a delay is a mistake, but it closes the limit for all runs.
#[test]
fn a_limit_that_a_step_has_closed_for_ever_opens_if_a_person_sets_or_removes_it() {
    for (level, admitted) in [(levels::RELEASE_0_1_0, 0), (levels::RELEASE_0_1_1, 1)] {
        for spec in [ONE_AT_A_TIME, LimitSpec::default()] {
            let mut story = Story::with_level(level);
            let worker = story.worker("w1");
            story.send(set(ONE_AT_A_TIME, "1"));
            let id = story.start("a");
            let mut driver = story.drive(&id, worker);
            story.advance(&mut driver, vec![], vec![limited()]);
            let forever = AttemptOutcome::Throttled {
                limit: stripe(),
                after: Millis(u64::MAX),
                message: "429".into(),
            };
            let throttled = driver.result(0, forever);
            story.advance(&mut driver, vec![throttled], vec![]);
            assert_eq!(admit(&mut story), 0);
            story.send(set(spec, "2"));
            assert_eq!(admit(&mut story), admitted);
        }
    }
}

#[test]
fn a_limit_of_one_step_an_hour_admits_the_next_one_an_hour_after_it_was_closed() {
    let hour = Millis::from_secs(3_600);
    let spec = LimitSpec {
        rate: Some((1, hour)),
        burst: 1,
        concurrency: None,
        share: None,
    };
    for (level, admitted) in [(levels::RELEASE_0_1_0, 0), (levels::RELEASE_0_1_1, 1)] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        story.send(set(spec, "1"));
        let id = story.start("a");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![limited()]);
        let throttled = driver.result(0, throttled());
        story.advance(&mut driver, vec![throttled], vec![]);
        let reopened_after = 2_000 + 10_000;
        story.wait(reopened_after + hour.0 - 1);
        assert_eq!(admit(&mut story), 0);
        story.wait(1);
        assert_eq!(admit(&mut story), admitted);
    }
}

#[test]
fn a_step_occupies_a_concurrency_limit_until_it_ends() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![limited(), limited()]);
    assert_eq!(driver.grants.len(), 1);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![]);
    assert_eq!(admit(&mut story), 1);
}

/// Returns whether the last entry lets the leader check the waiters of `stripe` now.
pub fn is_checked_again(story: &Story) -> bool {
    let (limit, at) = (stripe(), story.now);
    story.effects.contains(&Effect::LimitWaits { limit, at })
}

#[test]
fn a_step_that_is_not_being_executed_holds_no_place() {
    let unsure = AttemptOutcome::Unsure("timeout".into());
    let retryable = AttemptOutcome::Retryable {
        message: "503".into(),
        after: None,
        not_yet: false,
    };
    for outcome in [unsure, retryable, AttemptOutcome::Stopped] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        story.send(set(ONE_AT_A_TIME, "1"));
        let [mut holds, mut waits] = ["holds", "waits"].map(|id| {
            let id = story.start(id);
            story.drive(&id, worker)
        });
        let OperationKind::Step(mut once) = limited() else {
            unreachable!()
        };
        once.certainty = Certainty::AtMostOnce;
        story.advance(&mut holds, vec![], vec![OperationKind::Step(once)]);
        story.advance(&mut waits, vec![], vec![limited()]);
        assert_eq!(admit(&mut story), 0);
        let result = holds.result(0, outcome);
        story.advance(&mut holds, vec![result], vec![]);
        assert!(is_checked_again(&story));
        assert_eq!(admit(&mut story), 1);
    }
}

#[test]
fn undos_run_in_reverse_order_even_if_a_limit_has_delayed_the_first_step() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let [mut holds, mut driver] = ["holds", "order-1"].map(|id| {
        let id = story.start(id);
        story.drive(&id, worker)
    });
    story.advance(&mut holds, vec![], vec![limited()]);
    let OperationKind::Step(mut delayed) = limited() else {
        unreachable!()
    };
    delayed.undo = Some(name("refund"));
    let steps = vec![OperationKind::Step(delayed), charge()];
    story.advance(&mut driver, vec![], steps);
    let done = holds.done(0);
    story.advance(&mut holds, vec![done], vec![complete()]);
    assert_eq!(admit(&mut story), 1);
    let first = Work::Step(driver.run.clone(), OperationNo(0));
    assert_eq!(story.grant(first, worker), Reply::Done);
    let undos = &story.live_run(&driver.run).undos;
    let order: Vec<OperationNo> = undos.iter().map(|undo| undo.operation).collect();
    assert_eq!(order, [OperationNo(0), OperationNo(1)]);
}

#[test]
fn a_resumed_run_waits_for_its_limit_again() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let [mut holds, mut waits] = ["holds", "waits"].map(|id| {
        let id = story.start(id);
        story.drive(&id, worker)
    });
    story.advance(&mut holds, vec![], vec![limited()]);
    story.advance(&mut waits, vec![], vec![limited()]);
    story.send(RunAction::Pause.command(story.change(&waits.run, "p")));
    let done = holds.done(0);
    story.advance(&mut holds, vec![done], vec![complete()]);
    assert_eq!(admit(&mut story), 0);
    story.send(RunAction::Resume.command(story.change(&waits.run, "r")));
    assert!(is_checked_again(&story));
    assert_eq!(admit(&mut story), 1);
}

#[test]
fn a_paused_run_keeps_no_place_for_a_step_that_no_worker_has_begun() {
    for (level, expected) in [(levels::RELEASE_0_1_0, 0), (levels::RELEASE_0_1_1, 1)] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        story.send(set(ONE_AT_A_TIME, "1"));
        let [mut holds, mut paused, mut waits] = ["holds", "paused", "waits"].map(|id| {
            let id = story.start(id);
            story.drive(&id, worker)
        });
        for driver in [&mut holds, &mut paused, &mut waits] {
            story.advance(driver, vec![], vec![limited()]);
        }
        let done = holds.done(0);
        story.advance(&mut holds, vec![done], vec![complete()]);
        assert_eq!(admit(&mut story), 1);
        story.send(RunAction::Pause.command(story.change(&paused.run, "p")));
        assert_eq!(admit(&mut story), expected);
    }
}

/// Returns two runs that wait for `stripe`, which has a free place. The function of the first one has panicked while
/// its driver executes another step, so its limited step has to wait for the next driver.
fn interrupted_run(level: FeatureLevel, is_admitted_before: bool) -> (Story, Driver, Driver) {
    let mut story = Story::with_level(level);
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let [mut holds, mut panics, mut waits] = ["holds", "panics", "waits"].map(|id| {
        let id = story.start(id);
        story.drive(&id, worker)
    });
    story.advance(&mut holds, vec![], vec![limited()]);
    story.advance(&mut panics, vec![], vec![charge(), limited()]);
    story.advance(&mut waits, vec![], vec![limited()]);
    let done = holds.done(0);
    story.advance(&mut holds, vec![done], vec![complete()]);
    if is_admitted_before {
        assert_eq!(admit(&mut story), 1);
    }
    let failure = Some(WorkflowFailure::Panicked("index out of bounds".into()));
    let advance = panics.next_advance(vec![], vec![]);
    let reply = story.send(ClientCommand::Advance(Advance { failure, ..advance }));
    assert_eq!(outcome(&reply), &AdvanceOutcome::Interrupted);
    (story, panics, waits)
}

#[test]
fn a_step_that_has_to_wait_for_the_next_driver_keeps_no_place_from_others() {
    for (level, expected) in [
        (levels::RELEASE_0_1_0, false),
        (levels::RELEASE_0_1_1, true),
    ] {
        for is_admitted_before in [false, true] {
            let (mut story, mut panics, waits) = interrupted_run(level, is_admitted_before);
            admit(&mut story);
            let other = story.live_run(&waits.run);
            let other = other.step(OperationNo(0)).unwrap();
            assert_eq!(other.admitted, expected);

            let done = panics.done(0);
            story.advance(&mut panics, vec![done], vec![]);
            assert_eq!(is_checked_again(&story), expected);
        }
    }
}

/// A command admits a limited number of steps, and would never reach the others.
#[test]
fn the_leader_admits_no_step_that_has_to_wait_for_the_next_driver() {
    let (story, _, waits) = interrupted_run(levels::NEWEST, false);
    let found = AdmissibleWaiters::find(&story.rows, &story.indexes, &stripe(), story.now).unwrap();
    assert_eq!(found.waiters, [Work::Step(waits.run, OperationNo(0))]);
}

#[test]
fn a_new_step_does_not_take_a_free_place_from_a_step_that_waits_longer() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let [mut holds, mut waits, mut comes] = ["holds", "waits", "comes"].map(|id| {
        let id = story.start(id);
        story.drive(&id, worker)
    });
    story.advance(&mut holds, vec![], vec![limited()]);
    story.advance(&mut waits, vec![], vec![limited()]);
    let done = holds.done(0);
    story.advance(&mut holds, vec![done], vec![complete()]);
    story.advance(&mut comes, vec![], vec![limited()]);
    assert_eq!(comes.grants, []);
    assert!(is_checked_again(&story), "the leader admits the next one");
    assert_eq!(admit(&mut story), 1);
    assert_eq!(story.drive(&waits.run, worker).grants.len(), 1);
}

#[test]
fn a_removed_limit_admits_all_waiters_and_its_row_is_deleted_after_use() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![limited(), limited()]);
    assert_eq!(driver.grants.len(), 1);
    let previous = Some(ONE_AT_A_TIME);
    let removed = story.send(set(LimitSpec::default(), "2"));
    assert_eq!(removed, Reply::LimitSet { previous });
    assert_eq!(admit(&mut story), 1);
    assert!(
        story.rows.limit(&stripe()).unwrap().is_some(),
        "two steps use it"
    );
    story.send(RunAction::Terminate.command(story.change(&id, "t")));
    assert_eq!(story.rows.limit(&stripe()).unwrap(), None);
}

/// Returns the command with which a worker connects and declares the limit `stripe`.
pub fn attach_with(spec: LimitSpec, process: &str) -> ClientCommand {
    ClientCommand::Attach(Attach {
        session: None,
        process: ProcessId::new(process).unwrap(),
        worker: name(process),
        queue: name("q"),
        workflows: vec![(name("order"), Version(1))],
        shapes: vec![],
        steps: vec![name("charge")],
        limits: vec![(stripe(), spec)],
        slots: 10,
        protocol: Protocol::FIRST,
        entities: Vec::new(),
        capacity: None,
        build: None,
    })
}

#[test]
fn a_worker_that_connects_again_as_before_lets_only_its_own_limits_be_checked() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![limited(), limited()]);
    let ClientCommand::Attach(declares) = attach_with(ONE_AT_A_TIME, "w2") else {
        unreachable!()
    };
    let attach = |session, limits| {
        ClientCommand::Attach(Attach {
            session,
            limits,
            ..declares.clone()
        })
    };
    let reply = story.send(attach(None, vec![]));
    let Reply::Attached { session, .. } = reply else {
        panic!("{reply:?}")
    };
    assert!(is_checked_again(&story), "it may execute the waiting step");
    story.send(attach(Some(session), vec![]));
    assert!(!is_checked_again(&story));
    story.send(attach(Some(session), declares.limits.clone()));
    assert!(is_checked_again(&story));
}

#[test]
fn the_limits_of_a_run_are_checked_again_when_it_gets_a_driver_from_any_queue() {
    for queue in ["q", "new"] {
        let mut story = Story::new();
        let lost = story.worker("w1");
        let ClientCommand::Attach(attach) = attach_with(LimitSpec::default(), "w2") else {
            unreachable!()
        };
        let queue = name(queue);
        let reply = story.send(ClientCommand::Attach(Attach { queue, ..attach }));
        let Reply::Attached { session, .. } = reply else {
            panic!("{reply:?}")
        };
        let id = story.start("a");
        let mut driver = story.drive(&id, lost);
        story.advance(&mut driver, vec![], vec![limited()]);
        story.lose_worker(lost);
        story.drive(&id, session);
        assert!(is_checked_again(&story));
    }
}

#[test]
fn a_limit_that_would_never_admit_a_step_is_refused() {
    let mut story = Story::new();
    let rate = |count, per| LimitSpec {
        rate: Some((count, per)),
        burst: 1,
        concurrency: None,
        share: None,
    };
    let year = Millis::from_secs(366 * 24 * 3600);
    let nothing_at_a_time = LimitSpec {
        concurrency: Some(0),
        ..ONE_AT_A_TIME
    };
    for spec in [
        rate(0, Millis(1_000)),
        rate(1, Millis(0)),
        rate(1, Millis(year.0 + 1)),
        nothing_at_a_time,
    ] {
        for command in [set(spec, "1"), attach_with(spec, "w1")] {
            let reply = story.send(command);
            assert!(
                matches!(reply, Reply::Rejected(Rejected::Invalid(_))),
                "{reply:?}"
            );
        }
    }
    let previous = None;
    assert_eq!(
        story.send(set(rate(1, year), "1")),
        Reply::LimitSet { previous }
    );
}

#[test]
fn explain_says_why_a_limit_does_not_admit_a_step() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let one_in_ten_seconds = LimitSpec {
        rate: Some((1, Millis(10_000))),
        burst: 1,
        concurrency: None,
        share: None,
    };
    story.send(set(one_in_ten_seconds, "1"));
    let [mut first, mut second] = ["a", "b"].map(|id| {
        let id = story.start(id);
        story.drive(&id, worker)
    });
    story.advance(&mut first, vec![], vec![limited()]);
    story.advance(&mut second, vec![], vec![limited()]);
    story.wait(3_000);
    let explain = |story: &Story| story.explain(&run_id("b"));
    assert_eq!(
        explain(&story),
        "step charge is waiting for limit stripe for 3 s: place 1 of 1, about 7 s"
    );
    story.send(set(ONE_AT_A_TIME, "2"));
    assert_eq!(
        explain(&story),
        "step charge is waiting for limit stripe for 3 s: place 1 of 1, 1 of 1 in use"
    );
    let throttled = first.result(0, throttled());
    story.advance(&mut first, vec![throttled], vec![]);
    assert_eq!(
        explain(&story),
        "step charge is waiting for limit stripe for 3 s: place 1 of 2, closed for 2 s more"
    );
    story.wait(2_000);
    assert_eq!(
        explain(&story),
        "step charge is waiting for limit stripe for 5 s: place 1 of 2, next admission in 1 s"
    );
    story.send(set(LimitSpec::default(), "3"));
    story.wait(60_000);
    assert_eq!(
        explain(&story),
        "step charge is waiting for its turn at limit stripe for 1 min 5 s"
    );
}

#[test]
fn explain_gives_the_position_at_a_limit_and_the_estimated_wait() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let two_a_second = LimitSpec {
        rate: Some((2, Millis(1_000))),
        burst: 1,
        concurrency: None,
        share: None,
    };
    story.send(set(two_a_second, "1"));
    for id in ["now", "first", "gone", "second"] {
        let id = story.start(id);
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![limited()]);
    }
    story.send(RunAction::Terminate.command(story.change(&run_id("gone"), "t")));
    let explain = |story: &Story, id| story.explain(&run_id(id));
    let waits = "step charge is waiting for limit stripe for 0 ms: place";
    assert_eq!(
        explain(&story, "first"),
        format!("{waits} 1 of 2, about 500 ms")
    );
    assert_eq!(
        explain(&story, "second"),
        format!("{waits} 2 of 2, about 1 s")
    );
    story.wait(500);
    assert_eq!(admit(&mut story), 1);
    assert!(explain(&story, "second").ends_with("place 1 of 1, about 500 ms"));
}
