//! A run that one worker cannot replay never stays ready for a worker that is gone.

use holdfast_scheduler::levels;

use super::*;
use crate::{
    deploys::move_now,
    workers::{may_get, refuse},
};

const QUARANTINED: &str = "quarantined: replay diverged at charge#0: the journal has step charge, the code asked for step ship";

/// Returns a run that the worker `changed` has refused, and the session of the worker for which it waits.
fn refused_run(story: &mut Story) -> (RunId, SessionId) {
    let (other, changed) = (story.worker("w1"), story.worker("changed"));
    let id = story.start("order-1");
    refuse(story, &id, changed);
    assert_eq!(story.status(&id), Status::Ready);
    (id, other)
}

#[test]
fn a_refused_run_is_quarantined_however_the_last_other_worker_goes() {
    let ways: [fn(&mut Story, SessionId) -> Reply; 3] = [
        Story::lose_worker,
        |story, worker| story.send(ClientCommand::Detach(worker)),
        |story, worker| story.send(attach_again(worker)), // without the workflow
    ];
    for lose in ways {
        let mut story = Story::new();
        let (id, other) = refused_run(&mut story);
        let waiting = story.explain(&id);
        assert!(waiting.ends_with("does not fit the journal"), "{waiting}");
        lose(&mut story, other);
        assert_eq!(story.explain(&id), QUARANTINED);
        let fixed = story.worker("fixed");
        assert!(may_get(&story, &id, fixed));
    }
}

#[test]
fn a_refused_run_is_quarantined_if_the_other_worker_dies_while_it_drives_the_run() {
    let mut story = Story::new();
    let (id, other) = refused_run(&mut story);
    story.drive(&id, other);
    story.lose_worker(other);
    assert_eq!(story.explain(&id), QUARANTINED);
}

#[test]
fn a_refused_run_that_waits_is_quarantined_when_it_wakes_without_the_other_worker() {
    let mut story = Story::new();
    let (id, other) = refused_run(&mut story);
    let mut driver = story.drive(&id, other);
    story.advance(&mut driver, vec![], vec![wait_for("go", None)]);
    story.lose_worker(other);
    assert_eq!(story.status(&id), Status::Waiting);
    story.signal(&id, "go", "s1");
    assert_eq!(story.explain(&id), QUARANTINED);
}

#[test]
fn a_refused_run_stays_ready_as_long_as_one_worker_has_not_tried_it() {
    let mut story = Story::new();
    let (id, other) = refused_run(&mut story);
    let third = story.worker("third");
    story.lose_worker(other);
    assert!(may_get(&story, &id, third));
}

#[test]
fn a_run_that_moves_to_another_version_may_go_to_the_worker_that_has_refused_it() {
    let mut story = Story::new();
    story.worker("w1");
    let both = story.worker_for("both", &[("order", 1), ("order", 2)]);
    let id = story.start("order-1");
    refuse(&mut story, &id, both);
    story.send(ClientCommand::MoveRun(move_now(&story, &id, 2)));
    assert!(may_get(&story, &id, both));
}

#[test]
fn a_refused_run_that_release_0_2_0_has_left_ready_is_quarantined_when_the_level_rises() {
    let mut story = Story::with_level(levels::RELEASE_0_2_0);
    let (id, other) = refused_run(&mut story);
    story.lose_worker(other);
    assert_eq!(story.status(&id), Status::Ready);
    story.level = levels::RELEASE_0_3_0;
    story.send(ClientCommand::Noop(bytes("")));
    assert_eq!(
        story.explain(&id),
        "quarantined: replay diverged: the code of no connected worker fits the journal"
    );
}
