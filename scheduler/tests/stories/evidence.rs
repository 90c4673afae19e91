//! What `explain` says about open operations, undos and limits.

use holdfast_scheduler::{explain, memory_indexes::MemoryIndexes};

use super::*;

#[test]
fn the_evidence_has_a_line_for_each_operation_undo_and_kind_of_signal() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let elsewhere = StepSpec {
        queue: Some(name("other")),
        ..step("mail")
    };
    let operations = vec![
        charge(),
        OperationKind::Step(step("ship")),
        OperationKind::Step(elsewhere),
        sleep(60_000),
        wait_for("go", None),
        wait_for("stop", Some(10_000)),
    ];
    story.advance(&mut driver, vec![], operations);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    story.signal(&id, "later", "s1");
    let expected = [
        "charge: attempt 1 failed, retrying in 100 ms: 503",
        "ship: attempt 1 running",
        "mail: queued",
        "sleep: wakes in 1 min 0 s",
        "go: waiting",
        "stop: waiting, expires in 10 s",
        "undo refund of charge: waiting for its step to end",
        "1 unread signal: later",
        "no worker of queue other has registered a step",
    ];
    assert_eq!(story.explanation(&id).evidence, expected);
}

#[test]
fn the_undo_of_a_completed_step_will_run_on_failure() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![wait_for("go", None)]);
    story.signal(&id, "later", "s1");
    story.signal(&id, "later", "s2");
    story.signal(&id, "gone", "s3");
    let expected = [
        "go: waiting",
        "undo refund of charge: will run on failure",
        "3 unread signals: gone, later",
    ];
    assert_eq!(story.explanation(&id).evidence, expected);
}

#[test]
fn a_run_that_is_undoing_its_steps_says_how_far_the_next_undo_is() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("REJECTED")]);
    let undoing = |state: &str| format!("undoing after a failure: {state}");
    assert_eq!(
        story.explain(&id),
        undoing("refund is waiting for a free worker on queue q")
    );
    story.grant(Work::Undo(id.clone(), OperationNo(0)), worker);
    assert_eq!(story.explain(&id), undoing("refund is running"));
    let overloaded = AttemptOutcome::Retryable {
        message: "503".into(),
        after: Some(Millis(100)),
        not_yet: false,
    };
    let fence = story.granted_fence();
    story.report(&id, 0, fence, overloaded);
    assert_eq!(
        story.explain(&id),
        undoing("refund failed, retrying in 100 ms: 503")
    );
    story.send(ClientCommand::Detach(worker));
    story.wait(100).fire_timers();
    assert_eq!(
        story.explain(&id),
        undoing("no worker serves refund on queue q")
    );
}

/// Ends a run while a worker executes its only step, and explains it.
fn explain_ending(step: OperationKind, end: impl FnOnce(&mut Story, &mut Driver)) -> String {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(ClientCommand::Start(Start {
        timeout: Some(Millis(8_000)),
        ..start("order-1", "1")
    }));
    let mut driver = story.drive(&run_id("order-1"), worker);
    story.advance(&mut driver, vec![], vec![step]);
    end(&mut story, &mut driver);
    story.explain(&driver.run)
}

#[test]
fn a_run_that_waits_for_a_step_before_it_ends_says_why_it_ends() {
    let by_workflow = |ending: OperationKind| {
        explain_ending(charge(), |story, driver| {
            story.advance(driver, vec![], vec![ending]);
        })
    };
    let cancel = |story: &mut Story, driver: &mut Driver| {
        story.cancel(&driver.run);
    };
    let time_out = |story: &mut Story, _: &mut Driver| {
        story.wait(8_000).fire_timers();
    };
    for (explained, reason) in [
        (by_workflow(complete()), "completion"),
        (by_workflow(fail("REJECTED")), "a failure"),
        (explain_ending(charge(), cancel), "a cancellation"),
        (explain_ending(charge(), time_out), "a timeout"),
    ] {
        assert_eq!(
            explained,
            format!("undoing after {reason}: refund is waiting for charge to finish")
        );
    }
    let without_undo = OperationKind::Step(step("ship"));
    assert_eq!(
        explain_ending(without_undo, cancel),
        "ending after a cancellation: waiting for ship to finish"
    );
}

#[test]
fn a_step_at_a_limit_is_explained_without_its_position_if_that_is_unknown() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let erp = LimitName::new("erp").unwrap();
    story.send(ClientCommand::SetLimit(SetLimit {
        name: erp.clone(),
        spec: LimitSpec {
            rate: Some((1, Millis(10_000))),
            burst: 1,
            concurrency: None,
            share: None,
        },
        request: RequestId::new("1").unwrap(),
    }));
    for id in ["passes", "waits"] {
        let id = story.start(id);
        let mut driver = story.drive(&id, worker);
        let limited = StepSpec {
            limits: vec![erp.clone()],
            ..step("charge")
        };
        story.advance(&mut driver, vec![], vec![OperationKind::Step(limited)]);
    }
    story.wait(3_000);
    let run = story.run(&run_id("waits"));
    let queues = MemoryIndexes::default(); // as if the step were too far back to be counted
    let explained = explain::run(&story.rows, &queues, &run, story.now).unwrap();
    assert_eq!(
        explained.sentence,
        "step charge is waiting for limit erp for 3 s: 1 waiting, next admission in 7 s"
    );
    assert_eq!(explained.evidence, ["charge: waiting for a limit"]);
}
