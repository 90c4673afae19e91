//! What happens to a step when an attempt fails, is lost or was the last one.

use holdfast_scheduler::{levels, views::AnyRun};

use super::{
    limits::{ONE_AT_A_TIME, admit, limited, set, throttled},
    *,
};

#[test]
fn a_failed_step_backs_off_and_is_granted_again_with_the_same_number() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let failed = driver.failed(0);
    let reply = story.advance(&mut driver, vec![failed], vec![]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    assert!(
        story.explain(&id).contains("attempt 1 failed"),
        "{}",
        story.explain(&id)
    );
    story.wait(100).fire_timers();
    let driver = story.drive(&id, worker);
    assert_eq!(driver.grants[0].attempt, 2);
}

#[test]
fn not_yet_counts_as_a_failure_only_while_members_of_the_last_release_may_apply_it() {
    for (level, failures) in [(levels::RELEASE_0_1_1, 1), (levels::RELEASE_0_2_0, 0)] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![charge()]);
        let not_yet = AttemptOutcome::Retryable {
            message: "not yet".into(),
            after: Some(Millis(100)),
            not_yet: true,
        };
        let not_yet = driver.result(0, not_yet);
        story.advance(&mut driver, vec![not_yet], vec![]);
        let run = story.live_run(&id);
        let attempts = &run.step(OperationNo(0)).unwrap().attempts;
        assert_eq!(
            (attempts.failures, attempts.is_polling()),
            (failures, failures == 0)
        );
    }
}

#[test]
fn a_driver_gets_as_many_steps_as_it_has_free_slots_and_the_others_later() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let advance = Advance {
        free_slots: 1,
        ..driver.next_advance(vec![], vec![charge(), charge()])
    };
    let Reply::Advanced(advanced) = story.send(ClientCommand::Advance(advance)) else {
        panic!("the Advance was refused")
    };
    let granted: Vec<OperationNo> = advanced
        .grants
        .iter()
        .map(|grant| grant.operation)
        .collect();
    assert_eq!(granted, [OperationNo(0)]);
    let second = Work::Step(id, OperationNo(1));
    let other = story.worker("w2");
    assert_eq!(story.grant(second.clone(), other), Reply::NothingToDo);
    assert_eq!(story.grant(second, worker), Reply::Done);
    let is_sent_to_driver = |effect: &Effect| matches!(effect, Effect::Granted { driver: Some(fence), .. } if *fence == driver.fence);
    assert!(story.effects.iter().any(is_sent_to_driver));
}

#[test]
fn a_step_without_attempts_left_pauses_its_run_until_it_is_retried() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let retry = RetryPolicy {
        max_attempts: Some(1),
        ..RetryPolicy::default()
    };
    let kind = OperationKind::Step(StepSpec {
        retry,
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![kind]);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    assert_eq!(story.status(&id), Status::Paused);
    assert!(
        story
            .explain(&id)
            .contains("charge gave up after 1 attempt: 503")
    );
    let request = RequestId::new("retry-1").unwrap();
    let reply = story.send(ClientCommand::RetryNow(RetryNow {
        run: id.clone(),
        step: None,
        request,
    }));
    assert_eq!(reply, Reply::Changed(Status::Ready));
    assert_eq!(story.drive(&id, worker).grants[0].attempt, 2);
}

#[test]
fn a_step_is_granted_only_to_a_worker_that_serves_its_queue_and_has_registered_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let on_queue = |queue, name_of_step| {
        OperationKind::Step(StepSpec {
            queue: Some(name(queue)),
            ..step(name_of_step)
        })
    };
    let steps = vec![
        on_queue("other", "mail"),
        on_queue("q", "unknown"),
        on_queue("q", "mail"),
    ];
    story.advance(&mut driver, vec![], steps);
    let replies = [0, 1, 2].map(|n| story.grant(Work::Step(id.clone(), OperationNo(n)), worker));
    let refused = Reply::NothingToDo;
    assert_eq!(replies, [refused.clone(), refused, Reply::Done]);
}

#[test]
fn a_lost_step_that_must_run_at_most_once_pauses_its_run() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let kind = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![kind]);
    story.lose_worker(worker);
    assert_eq!(story.status(&id), Status::Paused);
    assert!(
        story.explain(&id).contains("must not be repeated"),
        "{}",
        story.explain(&id)
    );
}

#[test]
fn a_lost_step_that_must_run_at_most_once_fails_with_a_code_of_its_own_if_its_policy_says_so() {
    for (give_up, status) in [
        (GiveUp::Fail, Status::Ready),
        (GiveUp::Compensate, Status::Failed),
    ] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let mut once = step("charge");
        once.certainty = Certainty::AtMostOnce;
        once.retry.give_up = give_up;
        story.advance(&mut driver, vec![], vec![OperationKind::Step(once)]);
        story.lose_worker(worker);
        assert_eq!(story.status(&id), status);
        let outcomes = story.journal(&id).into_iter().flat_map(|row| row.outcomes);
        let codes = outcomes.map(|(_, outcome)| match outcome {
            Outcome::Failed { code, attempts, .. } => (code, attempts),
            other => panic!("not a failure: {other:?}"),
        });
        let seen: Vec<(String, u32)> = codes.collect();
        match story.run(&id) {
            AnyRun::Live(_) => assert_eq!(seen, [("OUTCOME_UNKNOWN".to_owned(), 1)]),
            AnyRun::Final(run) => {
                assert!(matches!(&run.end, End::Failed { code, .. } if code == "OUTCOME_UNKNOWN"));
            }
        }
    }
}

/// Ends the lease on the first step because its attempt took too long.
fn expire_attempt(story: &mut Story, id: &RunId, fence: Fence) -> Reply {
    let work = Work::Step(id.clone(), OperationNo(0));
    story.propose(LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
        work,
        fence,
    }))
}

#[test]
fn a_step_that_must_run_at_most_once_is_not_retried_after_a_timeout() {
    for (certainty, status) in [
        (Certainty::AtMostOnce, Status::Paused),
        (Certainty::AtLeastOnce, Status::Running),
    ] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let kind = OperationKind::Step(StepSpec {
            certainty,
            ..step("charge")
        });
        story.advance(&mut driver, vec![], vec![kind]);
        let fence = driver.grants[0].fence;
        assert_eq!(expire_attempt(&mut story, &id, fence), Reply::Done);
        assert_eq!(story.status(&id), status);
    }
}

#[test]
fn a_late_expiry_does_not_end_the_next_attempt() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut first = story.drive(&id, worker);
    story.advance(&mut first, vec![], vec![charge()]);
    story.lose_worker(worker);
    let worker = story.worker("w2");
    let second = story.drive(&id, worker);
    let before = story.rows.clone();
    let reply = expire_attempt(&mut story, &id, first.grants[0].fence);
    assert_eq!(reply, Reply::NothingToDo);
    assert_eq!(story.rows, before);
    let reply = expire_attempt(&mut story, &id, second.grants[0].fence);
    assert_eq!(reply, Reply::Done);
}

#[test]
fn a_step_that_has_given_up_gets_all_its_attempts_again_when_its_run_is_resumed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let mut twice = step("charge");
    twice.retry.max_attempts = Some(2);
    story.advance(&mut driver, vec![], vec![OperationKind::Step(twice)]);
    for attempt in 1..=4 {
        let failed = driver.failed(0);
        story.advance(&mut driver, vec![failed], vec![]);
        let is_last = attempt % 2 == 0;
        assert_eq!(story.status(&id) == Status::Paused, is_last, "{attempt}");
        if is_last {
            let why = story.explain(&id);
            assert!(why.contains("gave up after 2 attempts: 503"), "{why}");
            let change = story.change(&id, &format!("resume-{attempt}"));
            story.send(RunAction::Resume.command(change));
        }
        story.wait(100).fire_timers();
        driver = story.drive(&id, worker);
    }
}

#[test]
fn after_a_lost_attempt_a_probe_supplies_the_output_of_the_step() {
    let mut story = Story::new();
    let (a, b) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, a);
    let certainty = Certainty::Reconcile(name("find"));
    let kind = OperationKind::Step(StepSpec {
        certainty,
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![kind]);
    story.lose_worker(a);
    assert_eq!(
        story.grant(Work::Step(id.clone(), OperationNo(0)), b),
        Reply::Done
    );
    let fence = story.granted_fence();
    let reply = story.report(&id, 0, fence, AttemptOutcome::Done(bytes("\"receipt\"")));
    assert_eq!(reply, Reply::Reported(Reported::Accepted));
    let driver = story.drive(&id, b);
    assert!(driver.grants.is_empty(), "the charge must not run again");
    let row = story.journal(&id).pop().unwrap();
    assert_eq!(
        row.outcomes,
        [(OperationNo(0), Outcome::Done(bytes("\"receipt\"")))]
    );
}

#[test]
fn a_step_runs_again_if_its_probe_finds_no_effect_and_no_undo_is_pending() {
    let mut story = Story::new();
    let (a, b) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, a);
    let certainty = Certainty::Reconcile(name("find"));
    let undo = Some(name("refund"));
    let kind = OperationKind::Step(StepSpec {
        certainty,
        undo,
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![kind]);
    story.lose_worker(a);
    story.grant(Work::Step(id.clone(), OperationNo(0)), b);
    let fence = story.granted_fence();
    story.report(&id, 0, fence, AttemptOutcome::Absent);
    assert!(story.live_run(&id).undos.is_empty());
    assert_eq!(story.drive(&id, b).grants.len(), 1);
}

#[test]
fn a_returned_lease_does_not_count_as_a_failure() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    story.send(ClientCommand::ReturnLeases(ReturnLeases {
        runs: vec![(id.clone(), driver.fence)],
        ..ReturnLeases::default()
    }));
    let run = story.live_run(&id);
    assert_eq!(run.step(OperationNo(0)).unwrap().attempts.failures, 0);
    assert_eq!(story.status(&id), Status::Ready);
}

#[test]
fn a_step_that_never_began_is_given_to_another_worker_even_if_it_must_not_be_repeated() {
    let mut story = Story::new();
    let (a, b) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, a);
    let once = |queue| {
        OperationKind::Step(StepSpec {
            certainty: Certainty::AtMostOnce,
            queue,
            ..step("mail")
        })
    };
    let steps = vec![once(None), once(Some(name("q")))];
    story.advance(&mut driver, vec![], steps);
    let remote = Work::Step(id.clone(), OperationNo(1));
    assert_eq!(story.grant(remote.clone(), a), Reply::Done);
    let fence = story.granted_fence();
    story.send(ClientCommand::ReturnLeases(ReturnLeases {
        runs: vec![(id.clone(), driver.fence)],
        steps: vec![(id.clone(), OperationNo(1), fence)],
        unbegun: true,
        rest_of: None,
        stopped: vec![],
    }));
    assert_eq!(story.status(&id), Status::Ready);
    assert_eq!(story.grant(remote, b), Reply::Done);
    assert_eq!(story.drive(&id, b).grants.len(), 1);
}

#[test]
fn a_step_that_has_not_reached_its_worker_before_that_leaves_is_given_to_another_one() {
    let mut story = Story::new();
    let (leaving, other) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, other);
    let once = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        queue: Some(name("q")),
        ..step("mail")
    });
    story.advance(&mut driver, vec![], vec![once]);
    let mail = Work::Step(id, OperationNo(0));
    assert_eq!(story.grant(mail.clone(), leaving), Reply::Done);
    story.send(ClientCommand::ReturnLeases(ReturnLeases {
        unbegun: true,
        rest_of: Some(leaving),
        ..ReturnLeases::default()
    }));
    assert_eq!(story.grant(mail.clone(), leaving), Reply::NothingToDo);
    assert_eq!(story.grant(mail, other), Reply::Done);
}

#[test]
fn retry_does_not_resume_a_run_that_a_person_has_paused() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let retry = RetryPolicy {
        max_attempts: Some(1),
        ..RetryPolicy::default()
    };
    let kind = OperationKind::Step(StepSpec {
        retry,
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![kind]);
    let change = story.change(&id, "p");
    story.send(RunAction::Pause.command(change));
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    assert_eq!(story.explain(&id), "paused by a person: because");
    let reply = story.send(ClientCommand::RetryNow(RetryNow {
        run: id.clone(),
        step: None,
        request: RequestId::new("r").unwrap(),
    }));
    assert_eq!(reply, Reply::Changed(Status::Paused));
}

#[test]
fn a_resumed_run_is_paused_again_if_a_step_that_must_not_be_repeated_was_lost() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let once = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        ..step("charge")
    });
    let elsewhere = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    });
    story.advance(&mut driver, vec![], vec![once, elsewhere]);
    // The other step crashes three workers. This quarantines the run, and so it loses its driver,
    // which can no longer report the outcome of the first step.
    for process in ["p1", "p2", "p3"] {
        let other = story.worker(process);
        story.grant(Work::Step(id.clone(), OperationNo(1)), other);
        story.lose_worker(other);
    }
    assert_eq!(story.status(&id), Status::Quarantined);
    let change = story.change(&id, "r");
    assert_eq!(
        story.send(RunAction::Resume.command(change)),
        Reply::Changed(Status::Paused)
    );
    assert!(story.explain(&id).contains("must not be repeated"));
    assert_eq!(
        views::open_operations(&story.live_run(&id))[0].state,
        "held"
    );
}

#[test]
fn the_end_of_a_withdrawn_step_wakes_its_run_only_if_it_waits_for_nothing_else() {
    let elsewhere = || {
        OperationKind::Step(StepSpec {
            queue: Some(name("q")),
            ..step("mail")
        })
    };
    for (next, status) in [
        (vec![], Status::Ready),
        (vec![wait_for("go", None)], Status::Waiting),
        (vec![child("label")], Status::Waiting),
    ] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let both = vec![elsewhere(), OperationKind::Step(step("ship"))];
        story.advance(&mut driver, vec![], both);
        story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
        let fence = story.granted_fence();
        let done = driver.done(1);
        let mut operations = vec![withdraw(&[0], &[])];
        operations.extend(next);
        let reply = story.advance(&mut driver, vec![done], operations);
        assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
        assert_eq!(story.status(&id), Status::Waiting);
        story.report(&id, 0, fence, AttemptOutcome::Stopped);
        assert_eq!(story.status(&id), status);
    }
}

/// Starts a run whose step has a probe and the limit `stripe`, and lets its first attempt fail.
fn fail_probed_step(story: &mut Story, worker: SessionId, attempts_max: Option<u32>) -> RunId {
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let OperationKind::Step(mut probed) = limited() else {
        unreachable!()
    };
    probed.certainty = Certainty::Reconcile(name("find"));
    probed.retry.max_attempts = attempts_max;
    story.advance(&mut driver, vec![], vec![OperationKind::Step(probed)]);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    id
}

fn next_handler(story: &Story, id: &RunId) -> Name {
    let run = story.live_run(id);
    run.step(OperationNo(0)).unwrap().handler_name().clone()
}

#[test]
fn a_step_keeps_its_name_while_its_probe_waits_and_is_retried_under_both() {
    for selected in ["charge", "find"] {
        let mut story = Story::new();
        let worker = story.worker("a");
        let id = fail_probed_step(&mut story, worker, None);
        story.wait(100).fire_timers();
        admit(&mut story);
        story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
        let fence = story.granted_fence();
        story.report(&id, 0, fence, crate::causes::retryable("no statement"));
        let open = views::open_operations(&story.live_run(&id));
        assert_eq!(open[0].name, "charge");
        let reply = story.send(ClientCommand::RetryNow(RetryNow {
            run: id,
            step: Some(name(selected)),
            request: RequestId::new("r").unwrap(),
        }));
        assert!(matches!(reply, Reply::Changed(_)), "{selected}: {reply:?}");
    }
}

#[test]
fn a_probe_runs_before_a_failed_step_is_retried_once_all_members_support_that() {
    for (level, next) in [
        (levels::RELEASE_0_5_0, "charge"),
        (levels::PROBES_AFTER_FAILURES, "find"),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("a");
        let id = fail_probed_step(&mut story, worker, None);
        assert!(story.explain(&id).contains("charge: attempt 1 failed"));
        story.wait(100).fire_timers();
        assert_eq!(next_handler(&story, &id), name(next));
    }
}

#[test]
fn a_probe_runs_first_when_a_person_resumes_a_step_that_has_given_up() {
    let mut story = Story::new();
    let worker = story.worker("a");
    let id = fail_probed_step(&mut story, worker, Some(1));
    assert_eq!(story.status(&id), Status::Paused);
    story.send(RunAction::Resume.command(story.change(&id, "r")));
    assert_eq!(next_handler(&story, &id), name("find"));
}

#[test]
fn a_probe_holds_a_place_at_the_limits_of_its_step_until_it_has_answered() {
    for answer in [
        AttemptOutcome::Done(bytes("1")),
        AttemptOutcome::Absent,
        AttemptOutcome::Unsure("no statement".into()),
        throttled(),
    ] {
        let mut story = Story::new();
        let worker = story.worker("a");
        let id = fail_probed_step(&mut story, worker, None);
        story.wait(100).fire_timers();
        assert_eq!(admit(&mut story), 1);
        story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
        let fence = story.granted_fence();
        story.report(&id, 0, fence, answer);
        assert!(story.live_run(&id).steps().all(|(_, step)| !step.admitted));
    }
}

#[test]
fn a_throttled_probe_closes_the_limit_of_its_step() {
    let mut story = Story::new();
    let worker = story.worker("a");
    let id = fail_probed_step(&mut story, worker, None);
    story.wait(100).fire_timers();
    admit(&mut story);
    story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
    let fence = story.granted_fence();
    story.report(&id, 0, fence, throttled());
    assert_eq!(admit(&mut story), 0);
    assert!(
        story
            .explain(&id)
            .contains("probe find of step charge is waiting for limit")
    );
}
