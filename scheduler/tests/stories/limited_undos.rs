//! An undo passes the limits of its step, and takes turns there with other steps.

use holdfast_scheduler::{levels, values::limit::Limit};

use super::{
    fleet::*,
    limit_room::{limited_spec, stripe_of},
    limits::{ONE_AT_A_TIME, admit, limited, set, stripe, throttled},
    *,
};

fn reserve() -> OperationKind {
    OperationKind::Step(StepSpec {
        undo: Some(name("refund")),
        ..limited_spec()
    })
}

/// Starts runs that reserve something, and then wait.
fn reserved(fleet: &mut Fleet, ids: &[&str]) -> Vec<RunId> {
    let reserve = |id: &&str| {
        let id = fleet.start(id, vec![vec![reserve()], vec![wait_for("go", None)]]);
        fleet.finish(1);
        id
    };
    ids.iter().map(reserve).collect()
}

/// Returns a cancelled run whose undo is due.
fn cancelled(story: &mut Story) -> (RunId, SessionId) {
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![reserve()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![wait_for("go", None)]);
    story.cancel(&id);
    (id, worker)
}

fn begin_undo(story: &mut Story, id: &RunId, worker: SessionId) -> Fence {
    assert_eq!(admit(story), 1);
    story.grant(Work::Undo(id.clone(), OperationNo(0)), worker);
    story.granted_fence()
}

fn limit_of(story: &Story) -> Limit {
    story.rows.limit(&stripe()).unwrap().unwrap()
}

#[test]
fn undos_keep_to_the_rate_of_their_steps_also_behind_a_full_worker_and_after_a_failover() {
    let each_second = LimitSpec {
        rate: Some((1, Millis(1_000))),
        burst: 1,
        ..LimitSpec::default()
    };
    for capacity in [None, Some(1)] {
        let mut fleet = Fleet::new();
        fleet.worker_on("q", capacity);
        let runs = reserved(&mut fleet, &["a", "b", "c"]);
        fleet.send(set(each_second, "1"));
        for id in &runs {
            fleet.change(|story| story.cancel(id));
        }
        let explained = fleet.story.explain(&runs[2]);
        assert!(
            explained.contains("refund is waiting for limit stripe for 0 ms: place 2 of 2"),
            "{explained}"
        );
        fleet.fail_over();
        fleet.wait_seconds(if capacity.is_some() { 9 } else { 1 });
        assert_eq!(fleet.finish(2), "a b");
        assert_eq!(fleet.running_runs(), "");
        fleet.wait_seconds(1);
        assert_eq!(fleet.finish(1), "c");
        assert_eq!(fleet.story.status(&runs[2]), Status::Cancelled);
    }
}

#[test]
fn undos_and_steps_take_turns_so_that_neither_waits_behind_a_backlog() {
    for capacity in [None, Some(9)] {
        let mut fleet = Fleet::new();
        fleet.worker_on("q", capacity);
        let runs = reserved(&mut fleet, &["a", "b", "c"]);
        fleet.send(set(ONE_AT_A_TIME, "1"));
        fleet.start_urgent("backlog", vec![vec![limited(); 50]]);
        for id in &runs {
            fleet.change(|story| story.cancel(id));
        }
        assert_eq!(fleet.finish(7), "backlog a backlog b backlog c backlog");
        assert_eq!(stripe_of(&fleet).held, 1);
    }
}

#[test]
fn a_throttled_undo_closes_the_limit_and_does_not_count_as_failed() {
    let mut story = Story::new();
    let (id, worker) = cancelled(&mut story);
    let fence = begin_undo(&mut story, &id, worker);
    story.report(&id, 0, fence, throttled());
    let attempts = story.live_run(&id).undos[0].attempts.clone().unwrap();
    assert_eq!(attempts.failures, 0);
    assert!(story.explain(&id).ends_with("closed for 2 s more"));
    assert_eq!(admit(&mut story), 0);
    assert_eq!(admit(story.wait(3_000)), 1);
}

#[test]
fn each_attempt_of_an_undo_passes_the_limit_again() {
    let mut story = Story::new();
    let (id, worker) = cancelled(&mut story);
    let fence = begin_undo(&mut story, &id, worker);
    story.report(&id, 0, fence, AttemptOutcome::Stopped);
    assert_eq!((limit_of(&story).held, limit_of(&story).waiting), (0, 1));
}

#[test]
fn the_undo_of_a_paused_run_leaves_its_place_to_others() {
    let mut story = Story::new();
    let (id, _) = cancelled(&mut story);
    assert_eq!(admit(&mut story), 1);
    story.send(RunAction::Pause.command(story.change(&id, "pause")));
    assert_eq!((limit_of(&story).held, limit_of(&story).waiting), (0, 0));
    story.send(RunAction::Resume.command(story.change(&id, "resume")));
    assert_eq!(admit(&mut story), 1);
}

#[test]
fn the_undo_of_a_terminated_run_keeps_its_place_until_it_has_stopped() {
    let mut story = Story::new();
    let (id, worker) = cancelled(&mut story);
    let fence = begin_undo(&mut story, &id, worker);
    story.send(RunAction::Terminate.command(story.change(&id, "end")));
    assert_eq!(limit_of(&story).held, 1);
    story.report(&id, 0, fence, AttemptOutcome::Stopped);
    assert_eq!(limit_of(&story).held, 0);
}

#[test]
fn undos_have_no_limits_until_all_nodes_support_that() {
    let mut story = Story::with_level(levels::RELEASE_0_5_0);
    let (id, worker) = cancelled(&mut story);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Cancelled);
}
