//! Reports of workers that execute steps of a queue, and what a repeated or late one is answered.

use holdfast_scheduler::{bounds, levels};

use super::*;

/// The step `mail`, which any worker of queue `q` executes.
fn mail() -> OperationKind {
    OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    })
}

pub fn sent() -> AttemptOutcome {
    AttemptOutcome::Done(bytes("\"sent\""))
}

/// Begins with a run that has requested these operations, and waits for them.
fn waiting_run(level: FeatureLevel, operations: Vec<OperationKind>) -> (Story, SessionId, RunId) {
    let mut story = Story::with_level(level);
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let reply = story.advance(&mut driver, vec![], operations);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    (story, worker, id)
}

/// Leases a step to a worker of its queue.
fn lease(story: &mut Story, id: &RunId, operation: u32, worker: SessionId) -> Fence {
    let work = Work::Step(id.clone(), OperationNo(operation));
    assert_eq!(story.grant(work, worker), Reply::Done);
    story.granted_fence()
}

fn report(
    story: &mut Story,
    id: &RunId,
    operation: u32,
    fence: Fence,
    outcome: AttemptOutcome,
) -> Reported {
    match story.report(id, operation, fence, outcome) {
        Reply::Reported(reported) => reported,
        other => panic!("not the reply to a report: {other:?}"),
    }
}

#[test]
fn a_repeated_report_is_recognized_even_after_the_run_has_ended() {
    let (mut story, worker, id) = waiting_run(levels::NEWEST, vec![mail()]);
    let fence = lease(&mut story, &id, 0, worker);
    assert_eq!(
        report(&mut story, &id, 0, fence, sent()),
        Reported::Accepted
    );
    assert_eq!(
        report(&mut story, &id, 0, fence, sent()),
        Reported::Duplicate
    );
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(story.status(&id), Status::Completed);
    let before = story.rows.clone();
    assert_eq!(
        report(&mut story, &id, 0, fence, sent()),
        Reported::Duplicate
    );
    assert_eq!(story.rows, before);
}

#[test]
fn the_repeated_report_of_a_failed_attempt_does_not_count_as_another_failure() {
    let (mut story, worker, id) = waiting_run(levels::NEWEST, vec![mail()]);
    let fence = lease(&mut story, &id, 0, worker);
    let failed = AttemptOutcome::Retryable {
        message: "503".into(),
        after: Some(Millis(100)),
        not_yet: false,
    };
    assert_eq!(
        report(&mut story, &id, 0, fence, failed.clone()),
        Reported::Accepted
    );
    assert_eq!(
        report(&mut story, &id, 0, fence, failed.clone()),
        Reported::Duplicate
    );
    story.wait(100).fire_timers();
    lease(&mut story, &id, 0, worker);
    assert_eq!(
        report(&mut story, &id, 0, fence, failed),
        Reported::Duplicate
    );
    let run = story.live_run(&id);
    assert_eq!(run.step(OperationNo(0)).unwrap().attempts.failures, 1);
}

#[test]
fn the_report_of_an_attempt_that_was_replaced_is_stale_and_changes_nothing() {
    let (mut story, lost, id) = waiting_run(levels::NEWEST, vec![mail()]);
    let old = lease(&mut story, &id, 0, lost);
    story.lose_worker(lost);
    let worker = story.worker("w2");
    let fence = lease(&mut story, &id, 0, worker);
    let before = story.rows.clone();
    assert_eq!(report(&mut story, &id, 0, old, sent()), Reported::Stale);
    assert_eq!(story.rows, before);
    assert_eq!(
        report(&mut story, &id, 0, fence, sent()),
        Reported::Accepted
    );
    assert_eq!(report(&mut story, &id, 0, old, sent()), Reported::Stale);
}

#[test]
fn a_run_remembers_a_limited_number_of_reports() {
    let steps = u32::try_from(bounds::REPORTS_REMEMBERED_MAX).unwrap() + 1;
    let all = (0..steps).map(|_| mail()).collect::<Vec<_>>();
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    // One Advance cannot have all of them.
    for part in all.chunks(100) {
        let more = Advance {
            more: true,
            ..driver.next_advance(vec![], part.to_vec())
        };
        story.send(ClientCommand::Advance(more));
    }
    let fences: Vec<Fence> = (0..steps)
        .map(|operation| lease(&mut story, &id, operation, worker))
        .collect();
    for (operation, fence) in (0..).zip(&fences) {
        assert_eq!(
            report(&mut story, &id, operation, *fence, sent()),
            Reported::Accepted
        );
    }
    assert_eq!(
        report(&mut story, &id, 0, fences[0], sent()),
        Reported::Stale
    );
    assert_eq!(
        report(&mut story, &id, 1, fences[1], sent()),
        Reported::Duplicate
    );
}

#[test]
fn until_the_level_rises_no_report_is_remembered() {
    let (mut story, worker, id) = waiting_run(levels::RELEASE_0_1_0, vec![mail()]);
    let fence = lease(&mut story, &id, 0, worker);
    assert_eq!(
        report(&mut story, &id, 0, fence, sent()),
        Reported::Accepted
    );
    assert_eq!(report(&mut story, &id, 0, fence, sent()), Reported::Stale);
    assert!(story.live_run(&id).recent.reports.is_empty());
}
