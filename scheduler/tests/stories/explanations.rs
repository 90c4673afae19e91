//! How `explain` describes a run in one sentence: its end, its worker, or what it waits for.

use holdfast_scheduler::{
    explain::{Explanation, for_log, next_try, pause_reason},
    levels,
    values::{reason::Reason, run::Run},
};

use super::{interventions::settle, *};

/// Returns a step for a queue that no worker serves.
fn mail_elsewhere() -> OperationKind {
    OperationKind::Step(StepSpec {
        queue: Some(name("other")),
        ..step("mail")
    })
}

/// Returns a failure after which the next attempt is made in 100 ms.
fn overloaded() -> AttemptOutcome {
    AttemptOutcome::Retryable {
        message: "503".into(),
        after: Some(Millis(100)),
        not_yet: false,
    }
}

/// Starts a run whose workflow requests these operations, and explains it two seconds later.
fn explain_waiting(operations: Vec<OperationKind>) -> Explanation {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], operations);
    story.wait(2_000);
    story.explanation(&id)
}

/// Ends a run, and explains it five seconds later.
fn explain_ended(end: impl FnOnce(&mut Story, &RunId, SessionId)) -> String {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    end(&mut story, &id, worker);
    story.wait(5_000);
    let explained = story.explanation(&id);
    assert_eq!(explained.evidence, [""; 0]);
    explained.sentence
}

#[test]
fn an_ended_run_is_explained_by_its_end_and_the_time_since_then() {
    let by_workflow = |ending: OperationKind| {
        explain_ended(|story, id, worker| {
            let mut driver = story.drive(id, worker);
            story.advance(&mut driver, vec![], vec![ending]);
        })
    };
    assert_eq!(by_workflow(complete()), "completed 5 s ago");
    let failed = by_workflow(fail("REJECTED"));
    assert_eq!(failed, "failed 5 s ago [REJECTED]: no");
    let without_message = by_workflow(OperationKind::Fail {
        code: "REJECTED".to_owned(),
        message: String::new(),
    });
    assert_eq!(without_message, "failed 5 s ago [REJECTED]");

    let by_person = |action: RunAction, reason: &str| {
        explain_ended(|story, id, _| {
            let change = ChangeRun {
                reason: reason.to_owned(),
                ..story.change(id, "c")
            };
            story.send(action.command(change));
        })
    };
    let cancelled = by_person(RunAction::Cancel, "too late");
    assert_eq!(cancelled, "cancelled 5 s ago: too late");
    let without_reason = by_person(RunAction::Cancel, " ");
    assert_eq!(without_reason, "cancelled 5 s ago");
    let terminated = by_person(RunAction::Terminate, "too late");
    assert_eq!(terminated, "terminated 5 s ago: too late");
}

/// Lets a run reach its timeout of eight seconds, and explains it two seconds later.
fn explain_timeout(level: FeatureLevel, operation: OperationKind) -> String {
    let mut story = Story::with_level(level);
    let worker = story.worker("w1");
    story.send(ClientCommand::Start(Start {
        timeout: Some(Millis(8_000)),
        ..start("order-1", "1")
    }));
    let id = run_id("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![operation]);
    story.wait(8_000).fire_timers();
    story.wait(2_000);
    story.explain(&id)
}

#[test]
fn a_run_that_timed_out_names_the_operation_that_it_waited_for() {
    let explain = |operation| explain_timeout(levels::NEWEST, operation);
    assert_eq!(
        explain(wait_for("go", None)),
        "timed out after 8 s, waiting for signal go"
    );
    assert_eq!(
        explain(mail_elsewhere()),
        "timed out after 8 s in step mail"
    );
    assert_eq!(explain(sleep(60_000)), "timed out after 8 s");
    // The first release does not store what the run was doing.
    let earlier = explain_timeout(levels::RELEASE_0_1_0, wait_for("go", None));
    assert_eq!(earlier, "timed out 2 s ago");
}

#[test]
fn a_run_that_timed_out_before_it_began_says_what_it_waited_for() {
    let mut story = Story::new();
    story.worker("w1");
    let order = RunOrder {
        serial_key: Some(SerialKey::new("ada").unwrap()),
        ..RunOrder::default()
    };
    for (id, timeout) in [("order-1", 8_000), ("order-2", 4_000)] {
        story.send(ClientCommand::Start(Start {
            timeout: Some(Millis(timeout)),
            order: order.clone(),
            ..start(id, "1")
        }));
    }
    story.wait(4_000).fire_timers();
    story.wait(4_000).fire_timers();
    assert_eq!(
        story.explain(&run_id("order-2")),
        "timed out after 4 s, waiting for its turn"
    );
    assert_eq!(
        story.explain(&run_id("order-1")),
        "timed out after 8 s, waiting for a worker"
    );
}

/// Replicas of an earlier release store a shorter text.
#[test]
fn until_the_level_rises_a_run_that_timed_out_does_not_say_that_it_waited_for_a_worker() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    story.worker("w1");
    story.send(ClientCommand::Start(Start {
        timeout: Some(Millis(8_000)),
        ..start("order-1", "1")
    }));
    story.wait(8_000).fire_timers();
    assert_eq!(story.explain(&run_id("order-1")), "timed out 0 ms ago");
}

#[test]
fn a_run_that_is_scheduled_or_paused_says_until_when_or_why() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(ClientCommand::Start(Start {
        at: Some(story.now.after(Millis(90_000))),
        ..start("later", "1")
    }));
    assert_eq!(
        story.explain(&run_id("later")),
        "scheduled, starts in 1 min 30 s"
    );

    let id = story.start("paused");
    story.send(RunAction::Pause.command(ChangeRun {
        reason: String::new(),
        ..story.change(&id, "p")
    }));
    assert_eq!(story.explain(&id), "paused by a person");

    let id = story.start("gave-up");
    let mut driver = story.drive(&id, worker);
    let mut once = step("charge");
    once.retry.max_attempts = Some(1);
    story.advance(&mut driver, vec![], vec![OperationKind::Step(once)]);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    let expected = Explanation {
        sentence: "paused by the system: charge gave up after 1 attempt: 503".into(),
        evidence: vec![
            "charge: stuck: 503".into(),
            "to let the workflow catch such a failure, give the step a retry policy that ends with \"fail\"".into(),
        ],
    };
    assert_eq!(story.explanation(&id), expected);
}

#[test]
fn a_single_attempt_is_no_plural_whichever_release_has_stored_it() {
    for (level, stored) in [
        (levels::RELEASE_0_1_0, "attempts"),
        (levels::RELEASE_0_1_1, "attempt"),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let mut once = step("charge");
        once.retry.max_attempts = Some(1);
        story.advance(&mut driver, vec![], vec![OperationKind::Step(once)]);
        let failed = driver.failed(0);
        story.advance(&mut driver, vec![failed], vec![]);
        let run = story.live_run(&id);
        let Mode::Paused { reason, .. } = &run.mode else {
            panic!("{run:?}")
        };
        assert_eq!(
            reason.to_string(),
            format!("charge gave up after 1 {stored}: 503")
        );
        let shown = "paused by the system: charge gave up after 1 attempt: 503";
        assert_eq!(story.explain(&id), shown);
    }
}

#[test]
fn the_reason_for_a_pause_ends_without_a_colon_if_the_error_was_empty() {
    let mut story = Story::new();
    story.worker("w1");
    let run = story.start("order-1");
    let run = story.live_run(&run);
    for (stored, shown) in [
        (
            "charge gave up after 3 attempts: ",
            "charge gave up after 3 attempts",
        ),
        ("undo stuck: refund: ", "undo stuck: refund"),
        ("charge: 503", "charge: 503"),
    ] {
        let mut run = Run::clone(&run);
        run.pause_by_system(Reason::Text(stored.to_owned()));
        assert_eq!(pause_reason(&run), shown);
    }
}

#[test]
fn a_paused_run_names_a_step_that_is_still_stuck_with_its_number() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("pay-4");
    let mut driver = story.drive(&id, worker);
    let mut once = step("pay-one");
    once.retry.max_attempts = Some(1);
    let four = vec![OperationKind::Step(once); 4];
    story.advance(&mut driver, vec![], four);
    let results = vec![
        driver.done(0),
        driver.failed(1),
        driver.done(2),
        driver.failed(3),
    ];
    story.advance(&mut driver, results, vec![]);
    assert_eq!(
        story.explain(&id),
        "paused by the system: pay-one (#1) gave up after 1 attempt: 503 (1 more is stuck)"
    );
    let stuck = ["pay-one (#1): stuck: 503", "pay-one (#3): stuck: 503"];
    assert_eq!(story.explanation(&id).evidence[..2], stuck);
    let seen_at_the_bank = StatedOutcome::Done(bytes("1"));
    story.send(settle(
        &id,
        StepSelector::Entry(OperationNo(1)),
        seen_at_the_bank,
    ));
    assert_eq!(
        story.explain(&id),
        "paused by the system: pay-one gave up after 1 attempt: 503"
    );
}

#[test]
fn an_explanation_in_a_log_has_no_errors_even_of_another_run() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let first = story.start_with_key("first", "ada");
    let second = story.start_with_key("second", "ada");
    let mut driver = story.drive(&first, worker);
    let mut twice = step("charge");
    twice.retry.max_attempts = Some(2);
    story.advance(&mut driver, vec![], vec![OperationKind::Step(twice)]);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    let explain = |story: &Story, id: &RunId| {
        let explained = for_log(&story.rows, &story.indexes, id, story.now);
        explained.unwrap().unwrap()
    };
    assert_eq!(
        explain(&story, &first),
        "step charge: attempt 1 failed 0 ms ago, retrying in 100 ms"
    );
    story.wait(100).fire_timers();
    let mut driver = story.drive(&first, worker);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    let paused = "paused by the system: charge is stuck";
    assert_eq!(explain(&story, &first), paused);
    assert_eq!(
        explain(&story, &second),
        format!("waiting for its turn with serial key ada, place 2, after run first: {paused}")
    );
}

#[test]
fn an_explanation_in_a_log_knows_the_workers() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    let explained = for_log(&story.rows, &story.indexes, &id, story.now);
    assert_eq!(explained, Ok(Some(story.explain(&id))));
}

#[test]
fn a_ready_run_says_why_no_worker_takes_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    story.wait(2_000);
    let busy = "for a free worker: all workers of order@v1 are busy";
    assert_eq!(story.explain(&id), format!("waiting for 2 s {busy}"));
    story.send(ClientCommand::Detach(worker));
    assert_eq!(
        story.explain(&id),
        "no worker serves order@v1 on queue q (waiting for 2 s)"
    );

    let mut deaths = Vec::new();
    for process in ["p1", "p2"] {
        let worker = story.worker(process);
        story.drive(&id, worker);
        story.lose_worker(worker);
        deaths.extend(story.explanation(&id).evidence);
    }
    let expected = [
        "1 worker was lost while running it",
        "2 workers were lost while running it",
    ];
    assert_eq!(deaths, expected);
    story.worker("w2");
    story.wait(1_000);
    assert_eq!(
        story.explain(&id),
        "waiting for 1 s for an idle worker: workers were lost while running it"
    );
    story.worker("p1"); // so this worker had only lost its connection
    assert_eq!(story.explain(&id), format!("waiting for 1 s {busy}"));
}

#[test]
fn a_running_run_names_its_worker_and_the_steps_that_are_executed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    assert_eq!(story.explain(&id), "running workflow code on worker w1");
    let ship = OperationKind::Step(step("ship"));
    let steps = vec![charge(), ship, mail_elsewhere()];
    story.advance(&mut driver, vec![], steps);
    story.wait(3_000);
    assert_eq!(
        story.explain(&id),
        "running charge, ship on worker w1 for 3 s"
    );
}

#[test]
fn a_new_step_is_not_as_old_as_the_steps_before_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    story.wait(3_000);
    let (charged, ship) = (driver.done(0), OperationKind::Step(step("ship")));
    story.advance(&mut driver, vec![charged], vec![ship]);
    story.wait(1_000);
    assert_eq!(story.explain(&id), "running ship on worker w1 for 1 s");
}

#[test]
fn a_waiting_run_names_the_timer_or_the_timeout_that_is_due_first() {
    let explain = |operations| explain_waiting(operations).sentence;
    let go = |timeout| wait_for("go", timeout);
    assert_eq!(
        explain(vec![sleep(60_000), go(Some(10_000)), sleep(20_000)]),
        "waiting for signal go for 2 s · expires in 8 s"
    );
    assert_eq!(
        explain(vec![go(Some(60_000)), sleep(10_000), sleep(20_000)]),
        "sleeping, wakes in 8 s"
    );
    assert_eq!(
        explain(vec![go(None), sleep(10_000)]),
        "sleeping, wakes in 8 s"
    );
    assert_eq!(explain(vec![go(None)]), "waiting for signal go for 2 s");
    assert_eq!(
        explain(vec![question("release", 7, None)]),
        "waiting for an answer to release for 2 s"
    );
    assert_eq!(
        explain(vec![question("approval", 7, None)]),
        "waiting for approval for 2 s"
    );
}

#[test]
fn a_step_that_no_worker_serves_is_explained_with_the_registered_steps() {
    let misspelled = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("email")
    });
    for (operation, step, queue, registered) in [
        (
            misspelled,
            "email",
            "q",
            "steps that the workers of queue q have registered: charge, find, mail, refund, ship, unship",
        ),
        (
            mail_elsewhere(),
            "mail",
            "other",
            "no worker of queue other has registered a step",
        ),
    ] {
        let expected = Explanation {
            sentence: format!("no worker serves step {step} on queue {queue} (waiting for 2 s)"),
            evidence: vec![format!("{step}: queued"), registered.into()],
        };
        assert_eq!(explain_waiting(vec![operation]), expected);
    }
}

#[test]
fn the_registered_steps_of_a_queue_are_listed_once_for_all_its_steps() {
    let explanation = explain_waiting(vec![mail_elsewhere(), mail_elsewhere()]);
    let expected = [
        "mail (#0): queued",
        "mail (#1): queued",
        "no worker of queue other has registered a step",
    ];
    assert_eq!(explanation.evidence, expected);
}

#[test]
fn a_run_that_waits_for_a_step_says_how_far_the_step_is() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let mail = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    });
    story.advance(&mut driver, vec![], vec![mail]);
    story.wait(3_000);
    assert_eq!(
        story.explain(&id),
        "step mail is waiting for a free worker on queue q for 3 s"
    );
    story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
    let fence = story.granted_fence();
    story.wait(2_000);
    assert_eq!(
        story.explain(&id),
        "running step mail on worker w1 for 2 s (attempt 1)"
    );
    story.report(&id, 0, fence, overloaded());
    story.wait(40);
    assert_eq!(
        story.explain(&id),
        "step mail: attempt 1 failed 40 ms ago, retrying in 60 ms: 503"
    );
}

#[test]
fn what_follows_a_failed_attempt_depends_on_the_retry_policy() {
    let after_failure = |retry: RetryPolicy| {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let charge = OperationKind::Step(StepSpec {
            retry,
            ..step("charge")
        });
        story.advance(&mut driver, vec![], vec![charge]);
        let failed = driver.failed(0);
        story.advance(&mut driver, vec![failed], vec![]);
        let run = story.rows.run(&id).unwrap();
        next_try(run.as_deref(), OperationNo(0))
    };
    let gives_up = |give_up| {
        after_failure(RetryPolicy {
            max_attempts: Some(1),
            give_up,
            ..RetryPolicy::default()
        })
    };
    assert_eq!(after_failure(RetryPolicy::default()), "next try in 100 ms");
    for (give_up, reason) in [
        (GiveUp::Pause, "the run is paused until a person decides"),
        (GiveUp::Fail, "the step has failed"),
        (GiveUp::Compensate, "the run has ended"),
    ] {
        assert_eq!(gives_up(give_up), format!("no more tries: {reason}"));
    }
}

#[test]
fn after_a_step_has_failed_only_its_undo_is_tried_again() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let mut once = step("charge");
    once.undo = Some(name("refund"));
    once.retry.max_attempts = Some(1);
    once.retry.give_up = GiveUp::Compensate;
    story.advance(&mut driver, vec![], vec![OperationKind::Step(once)]);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    let next = |story: &Story| {
        let run = story.rows.run(&id).unwrap();
        next_try(run.as_deref(), OperationNo(0))
    };
    assert_eq!(next(&story), "no more tries: the run is ending");
    story.grant(Work::Undo(id.clone(), OperationNo(0)), worker);
    let fence = story.granted_fence();
    story.report(&id, 0, fence, overloaded());
    assert_eq!(next(&story), "next try in 100 ms");
}

#[test]
fn a_probe_is_explained_as_such() {
    let mut story = Story::new();
    let (a, b) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, a);
    let probed = OperationKind::Step(StepSpec {
        certainty: Certainty::Reconcile(name("find")),
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![probed]);
    story.lose_worker(a);
    let mut driver = story.drive(&id, b);
    story.advance(&mut driver, vec![], vec![]);
    story.grant(Work::Step(id.clone(), OperationNo(0)), b);
    story.wait(1_000);
    assert_eq!(
        story.explain(&id),
        "running probe find of step charge on worker b for 1 s (attempt 2)"
    );
}

#[test]
fn explain_says_which_undo_a_cancelled_run_is_waiting_for() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let charged = driver.done(0);
    story.advance(&mut driver, vec![charged], vec![sleep(60_000)]);
    let explanation = story.explanation(&id);
    assert_eq!(explanation.sentence, "sleeping, wakes in 1 min 0 s");
    assert_eq!(
        explanation.evidence,
        [
            "sleep: wakes in 1 min 0 s",
            "undo refund of charge: will run on failure"
        ]
    );
    story.cancel(&id);
    assert_eq!(
        story.explain(&id),
        "undoing after a cancellation: refund is waiting for a free worker on queue q"
    );
    story.grant(Work::Undo(id.clone(), OperationNo(0)), worker);
    let explanation = story.explanation(&id);
    assert_eq!(
        explanation.sentence,
        "undoing after a cancellation: refund is running"
    );
    assert_eq!(explanation.evidence, ["undo refund of charge: running"]);
}

#[test]
fn a_run_whose_workers_have_only_a_newer_version_names_the_commands_that_let_it_continue() {
    let mut story = Story::new();
    let old = story.worker("old");
    story.send(ClientCommand::Detach(old));
    story.worker_for("new", &[("order", 2)]);
    let id = story.start("order-1");
    let advice = "; workers have v2, which is not rolled out: `holdfast deploy set order@v2` gives it the new runs, and `holdfast deploy move order-1 order@v2` moves this run";
    let explained = story.explain(&id);
    assert!(explained.ends_with(advice), "{explained}");
}
