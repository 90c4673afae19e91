//! An attempt whose run does not wait for it keeps its place at a limit until it has stopped.

use holdfast_scheduler::{commands::limits::stopping_attempts, levels};

use super::*;
use crate::limits::{ONE_AT_A_TIME, admit, limited, set, stripe};

const TERM: Millis = Millis(5_000);

/// One run whose step has the only place at the limit, and one whose step waits for it.
struct Scene {
    story: Story,
    worker: SessionId,
    other_worker: SessionId,
    holder: Driver,
    /// The fence of the attempt that has the place.
    fence: Fence,
    waiter: RunId,
}

impl Scene {
    fn new(mut story: Story, protocol: Protocol, step: OperationKind) -> Self {
        let worker = story.worker_with_protocol(protocol, "w1", &[("order", 1)]);
        let other_worker = story.worker("w2");
        story.send(set(ONE_AT_A_TIME, "set"));
        let (first, waiter) = (story.start("order-1"), story.start("order-2"));
        let mut holder = story.drive(&first, worker);
        story.advance(&mut holder, vec![], vec![step]);
        if holder.grants.is_empty() {
            admit(&mut story);
            story.grant(Work::Step(first.clone(), OperationNo(0)), worker);
        }
        let run = story.live_run(&first);
        let lease = run.step(OperationNo(0)).unwrap().attempts.lease();
        let mut driver = story.drive(&waiter, other_worker);
        story.advance(&mut driver, vec![], vec![limited()]);
        Self {
            story,
            worker,
            other_worker,
            holder,
            fence: lease.unwrap().fence,
            waiter,
        }
    }

    fn with_local_step() -> Self {
        Self::new(Story::new(), Protocol::CONFIRMS_STOPS, limited())
    }

    fn change(&mut self, action: RunAction) -> Reply {
        let change = self.story.change(&self.holder.run, "change");
        self.story.send(action.command(change))
    }

    fn confirm_stop(&mut self) {
        self.story.send(ClientCommand::ReturnLeases(ReturnLeases {
            stopped: vec![self.fence],
            ..ReturnLeases::default()
        }));
    }

    fn has_expired_after(&self, ms: u64) -> bool {
        let attempts = stopping_attempts::all(&self.story.rows).unwrap();
        let (_, attempt) = &attempts[0];
        attempt.has_expired(self.story.now.after(Millis(ms)), TERM)
    }
}

#[test]
fn a_terminated_run_ends_at_once_and_its_place_is_free_when_its_attempt_has_stopped() {
    let mut scene = Scene::with_local_step();
    let reply = scene.change(RunAction::Terminate);
    assert_eq!(reply, Reply::Changed(Status::Terminated));
    let (session, fence) = (scene.worker, scene.fence);
    let request = Effect::ConfirmStop { session, fence };
    assert!(scene.story.effects.contains(&request));
    assert_eq!(admit(&mut scene.story), 0);
    let why = scene.story.explain(&scene.waiter);
    let expected = "1 of 1 in use; a step on worker w1 was told to stop and still has its place";
    assert!(why.ends_with(expected), "{why}");
    scene.confirm_stop();
    let is_check = |effect: &Effect| matches!(effect, Effect::LimitWaits { .. });
    assert!(scene.story.effects.iter().any(is_check));
    scene.confirm_stop(); // a repeat frees no further place
    assert_eq!(admit(&mut scene.story), 1);
}

#[test]
fn the_place_of_a_terminated_run_is_free_when_its_worker_is_lost() {
    let mut scene = Scene::with_local_step();
    scene.change(RunAction::Terminate);
    scene.story.lose_worker(scene.worker);
    assert_eq!(admit(&mut scene.story), 1);
}

#[test]
fn the_place_of_a_terminated_run_is_free_when_its_step_is_reported_even_after_the_run_was_deleted()
{
    let remote = OperationKind::Step(StepSpec {
        limits: vec![stripe()],
        queue: Some(name("q")),
        ..step("charge")
    });
    let mut scene = Scene::new(Story::new(), Protocol::FIRST, remote);
    scene.change(RunAction::Terminate);
    scene.change(RunAction::Delete);
    assert_eq!(admit(&mut scene.story), 0);
    let (id, fence) = (&scene.holder.run, scene.fence);
    let reply = scene.story.report(id, 0, fence, AttemptOutcome::Stopped);
    assert_eq!(reply, Reply::Reported(Reported::Stale));
    assert_eq!(admit(&mut scene.story), 1);
}

#[test]
fn a_local_step_of_a_quarantined_run_keeps_its_place_when_the_run_is_resumed_or_cancelled() {
    for action in [RunAction::Resume, RunAction::Cancel] {
        let mut scene = Scene::with_local_step();
        let diverged = Advance {
            failure: Some(workers::diverged()),
            ..scene.holder.next_advance(vec![], vec![])
        };
        scene.story.send(ClientCommand::Detach(scene.other_worker)); // it would get the run
        scene.story.send(ClientCommand::Advance(diverged));
        assert_eq!(scene.story.status(&scene.holder.run), Status::Quarantined);
        scene.change(action);
        assert_eq!(admit(&mut scene.story), 0, "{action:?}");
        scene.confirm_stop();
        assert_eq!(admit(&mut scene.story), 1, "{action:?}");
    }
}

#[test]
fn the_lease_of_a_stopping_attempt_expires_after_a_term_only_if_its_worker_cannot_confirm() {
    let mut confirming = Scene::with_local_step();
    confirming.change(RunAction::Terminate);
    assert!(!confirming.has_expired_after(3_600_000));
    let mut released = Scene::new(Story::new(), Protocol::WITHDRAWS_DROPPED, limited());
    released.change(RunAction::Terminate);
    assert!(!released.has_expired_after(TERM.0 - 1) && released.has_expired_after(TERM.0));
}

#[test]
fn the_lease_of_a_stopping_attempt_expires_after_the_timeout_of_its_step() {
    let with_timeout = OperationKind::Step(StepSpec {
        limits: vec![stripe()],
        timeout: Some(Millis(30_000)),
        ..step("charge")
    });
    let mut scene = Scene::new(Story::new(), Protocol::CONFIRMS_STOPS, with_timeout);
    scene.change(RunAction::Terminate);
    assert!(!scene.has_expired_after(34_999) && scene.has_expired_after(35_000));
}

#[test]
fn a_stopping_attempt_keeps_its_place_after_its_timeout_if_its_worker_keeps_overdue_leases() {
    let with_timeout = OperationKind::Step(StepSpec {
        limits: vec![stripe()],
        timeout: Some(Millis(30_000)),
        ..step("charge")
    });
    let mut scene = Scene::new(Story::new(), Protocol::KEEPS_OVERDUE_LEASES, with_timeout);
    scene.change(RunAction::Terminate);
    assert!(!scene.has_expired_after(3_600_000));
}

#[test]
fn until_the_level_rises_a_terminated_run_frees_its_place_at_once() {
    let story = Story::with_level(levels::RELEASE_0_2_0);
    let mut scene = Scene::new(story, Protocol::WITHDRAWS_DROPPED, limited());
    scene.change(RunAction::Terminate);
    assert_eq!(admit(&mut scene.story), 1);
}
