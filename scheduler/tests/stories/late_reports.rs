//! Reports of workers that were silent for too long, for example because a step has computed without a break.

use holdfast_scheduler::levels;

use super::{reports::sent, *};

fn mail(certainty: Certainty) -> StepSpec {
    StepSpec {
        queue: Some(name("q")),
        certainty,
        ..step("mail")
    }
}

fn failed() -> AttemptOutcome {
    AttemptOutcome::Retryable {
        message: "no such file".into(),
        after: Some(Millis(100)),
        not_yet: false,
    }
}

/// Begins with a run that waits for this step.
fn waiting_run(level: FeatureLevel, step: StepSpec) -> (Story, RunId) {
    let mut story = Story::with_level(level);
    let driver = story.worker("driver");
    let id = story.start("order-1");
    let mut drive = story.drive(&id, driver);
    story.advance(&mut drive, vec![], vec![OperationKind::Step(step)]);
    (story, id)
}

fn lease(story: &mut Story, id: &RunId, worker: SessionId) -> Fence {
    let work = Work::Step(id.clone(), OperationNo(0));
    assert_eq!(story.grant(work, worker), Reply::Done);
    story.granted_fence()
}

/// Leases the step to a worker that is silent from then on.
fn lose(story: &mut Story, id: &RunId, process: &str) -> Fence {
    let worker = story.worker(process);
    let fence = lease(story, id, worker);
    story.lose_worker(worker);
    fence
}

fn report(story: &mut Story, id: &RunId, fence: Fence, outcome: AttemptOutcome) -> Reported {
    match story.report(id, 0, fence, outcome) {
        Reply::Reported(reported) => reported,
        other => panic!("not the reply to a report: {other:?}"),
    }
}

fn last_outcome(story: &Story, id: &RunId) -> Outcome {
    let outcomes = story.journal(id).into_iter().flat_map(|row| row.outcomes);
    outcomes.last().unwrap().1
}

#[test]
fn a_late_report_counts_if_no_other_attempt_has_begun() {
    let probe = Certainty::Reconcile(name("find"));
    for certainty in [Certainty::AtLeastOnce, Certainty::AtMostOnce, probe] {
        let (mut story, id) = waiting_run(levels::NEWEST, mail(certainty));
        let fence = lose(&mut story, &id, "p1");
        assert_eq!(report(&mut story, &id, fence, sent()), Reported::Accepted);
        assert_eq!(last_outcome(&story, &id), Outcome::Done(bytes("\"sent\"")));
        assert_eq!(story.status(&id), Status::Ready);
        assert_eq!(report(&mut story, &id, fence, sent()), Reported::Duplicate);
    }
}

#[test]
fn a_late_report_is_stale_once_another_attempt_has_begun() {
    let (mut story, id) = waiting_run(levels::NEWEST, mail(Certainty::AtLeastOnce));
    let first = lose(&mut story, &id, "p1");
    let second = lose(&mut story, &id, "p2");
    let before = story.rows.clone();
    assert_eq!(report(&mut story, &id, first, sent()), Reported::Stale);
    assert_eq!(story.rows, before);
    assert_eq!(report(&mut story, &id, second, sent()), Reported::Accepted);
}

#[test]
fn a_run_continues_if_the_last_of_three_silent_workers_reports_after_all() {
    let (mut story, id) = waiting_run(levels::NEWEST, mail(Certainty::AtLeastOnce));
    lose(&mut story, &id, "p1");
    lose(&mut story, &id, "p2");
    let last = lose(&mut story, &id, "p3");
    assert_eq!(story.status(&id), Status::Quarantined);
    assert_eq!(report(&mut story, &id, last, sent()), Reported::Accepted);
    assert_eq!(story.status(&id), Status::Ready);
    assert!(story.live_run(&id).worker_failures.suspects.is_empty());
}

#[test]
fn a_late_output_is_stored_although_the_run_fails_as_it_resumes() {
    for (level, is_stored) in [(levels::NEWEST, true), (levels::RELEASE_0_4_0, false)] {
        let mut story = Story::with_level(level);
        let driver = story.worker("driver");
        let id = story.start("order-1");
        let mut drive = story.drive(&id, driver);
        let mut local = step("charge");
        local.certainty = Certainty::AtMostOnce;
        local.retry.give_up = GiveUp::Compensate;
        let steps = [mail(Certainty::AtLeastOnce), local].map(OperationKind::Step);
        story.advance(&mut drive, vec![], steps.to_vec());
        lose(&mut story, &id, "p1");
        lose(&mut story, &id, "p2");
        let last = lose(&mut story, &id, "p3");
        assert_eq!(story.status(&id), Status::Quarantined);

        assert_eq!(report(&mut story, &id, last, sent()), Reported::Accepted);
        assert_eq!(story.status(&id), Status::Failed);
        let output = (OperationNo(0), Outcome::Done(bytes("\"sent\"")));
        let journal = story.journal(&id);
        let has_output = journal.iter().any(|row| row.outcomes.contains(&output));
        assert_eq!(has_output, is_stored);
    }
}

#[test]
fn a_late_failure_counts_once_and_is_retried_by_the_policy() {
    let (mut story, id) = waiting_run(levels::NEWEST, mail(Certainty::AtLeastOnce));
    let attempts = |story: &Story| {
        let run = story.live_run(&id);
        run.step(OperationNo(0)).unwrap().attempts.clone()
    };
    let fence = lose(&mut story, &id, "p1");
    assert_eq!(report(&mut story, &id, fence, failed()), Reported::Accepted);
    assert_eq!(attempts(&story).failures, 1);
    assert_eq!(attempts(&story).last_error, "no such file");

    story.wait(100).fire_timers();
    let worker = story.worker("p2");
    let fence = lease(&mut story, &id, worker);
    let work = Work::Step(id.clone(), OperationNo(0));
    let overdue = ExpireLeases::Attempt { work, fence };
    story.propose(LeaderCommand::ExpireLeases(overdue));
    assert_eq!(attempts(&story).failures, 2, "it took longer than it may");
    assert_eq!(report(&mut story, &id, fence, failed()), Reported::Accepted);
    assert_eq!(attempts(&story).failures, 2);
}

#[test]
fn an_attempt_that_had_to_stop_is_repeated_although_it_says_so_late() {
    let (mut story, id) = waiting_run(levels::NEWEST, mail(Certainty::AtMostOnce));
    let fence = lose(&mut story, &id, "p1");
    let stopped = AttemptOutcome::Stopped;
    assert_eq!(report(&mut story, &id, fence, stopped), Reported::Stale);
    assert_eq!(story.status(&id), Status::Paused);
}

#[test]
fn a_late_report_does_not_resume_what_a_person_has_paused() {
    let (mut story, id) = waiting_run(levels::NEWEST, mail(Certainty::AtMostOnce));
    let worker = story.worker("p1");
    let fence = lease(&mut story, &id, worker);
    let change = story.change(&id, "pause");
    story.send(RunAction::Pause.command(change));
    story.lose_worker(worker);
    assert_eq!(report(&mut story, &id, fence, sent()), Reported::Accepted);
    assert_eq!(last_outcome(&story, &id), Outcome::Done(bytes("\"sent\"")));
    assert_eq!(story.status(&id), Status::Paused);
}

#[test]
fn the_late_report_of_an_undo_counts_too() {
    let charge = StepSpec {
        undo: Some(name("refund")),
        ..mail(Certainty::AtLeastOnce)
    };
    let (mut story, id) = waiting_run(levels::NEWEST, charge);
    let worker = story.worker("p1");
    let fence = lease(&mut story, &id, worker);
    report(&mut story, &id, fence, sent());
    story.cancel(&id);
    assert_eq!(
        story.grant(Work::Undo(id.clone(), OperationNo(0)), worker),
        Reply::Done
    );
    let fence = story.granted_fence();
    story.lose_worker(worker);
    assert_eq!(story.status(&id), Status::Undoing);
    assert_eq!(report(&mut story, &id, fence, sent()), Reported::Accepted);
    assert_eq!(story.status(&id), Status::Cancelled);
}

#[test]
fn until_the_level_rises_no_late_report_counts() {
    let (mut story, id) = waiting_run(levels::RELEASE_0_1_1, mail(Certainty::AtLeastOnce));
    let fence = lose(&mut story, &id, "p1");
    assert_eq!(report(&mut story, &id, fence, sent()), Reported::Stale);
}
