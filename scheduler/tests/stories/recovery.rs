//! What is left of leases, sessions and running steps after the newest log entries were lost.

use holdfast_scheduler::{
    invariants,
    recovery::{Loss, begin_incarnation},
    steps::StepView,
};

use super::*;

/// A log index that no lost entry had.
const AFTER_ALL_LOST_ENTRIES: u64 = 1_000_000;

/// Recovers the replica of this story, and elects its leader.
pub fn recover(story: &mut Story) -> Vec<StepView> {
    let at = LogIndex(AFTER_ALL_LOST_ENTRIES);
    let (rows, indexes) = (&mut story.rows, &mut story.indexes);
    let interrupted = begin_incarnation(rows, indexes, at, Loss::Majority).unwrap();
    let broken = invariants::check(&story.rows, &story.indexes).unwrap();
    assert!(broken.is_empty(), "{broken:?}");
    story.last_index = AFTER_ALL_LOST_ENTRIES;
    story.elect_leader();
    interrupted
}

#[test]
fn leases_from_before_a_recovery_are_void_and_newer_fences_are_larger_than_lost_ones() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    // The other nodes went on, and granted leases of which this replica knows nothing.
    let mut lost = story.clone();
    lost.last_index += 100_000;
    lost.lose_worker(worker);
    let other = lost.worker("w2");
    let lost_lease = lost.drive(&id, other);

    let interrupted = recover(&mut story);
    let names = interrupted.iter().map(|step| step.open.name.as_str());
    assert_eq!(names.collect::<Vec<_>>(), ["charge"]);
    for mut old in [driver, lost_lease.clone()] {
        let done = old.done(0);
        let reply = story.advance(&mut old, vec![done], vec![complete()]);
        assert_eq!(reply, Reply::Rejected(Rejected::StaleFence(old.fence)));
    }
    let worker = story.worker("w1");
    let newest = story.drive(&id, worker);
    assert!(newest.fence > lost_lease.fence);
    assert!(newest.grants[0].fence > lost_lease.grants[0].fence);
    assert!(story.live_run(&id).worker_failures.suspects.is_empty());
}

#[test]
fn a_late_report_from_before_a_recovery_does_not_count_because_a_lost_entry_may_have_granted_the_step()
 {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let elsewhere = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    });
    story.advance(&mut driver, vec![], vec![elsewhere]);
    story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
    let fence = story.granted_fence();
    recover(&mut story);
    let sent = AttemptOutcome::Done(bytes("1"));
    let reply = story.report(&id, 0, fence, sent);
    assert_eq!(reply, Reply::Reported(Reported::Stale));
}

#[test]
fn a_worker_from_before_a_recovery_has_to_open_a_new_session() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    recover(&mut story);
    let reply = story.send(attach_again(worker));
    assert_eq!(reply, Reply::Rejected(Rejected::SessionEnded(worker)));
}

#[test]
fn after_a_recovery_a_step_that_must_not_be_repeated_waits_for_a_person() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let once = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![once]);
    recover(&mut story);
    assert_eq!(story.status(&id), Status::Paused);
    let why = story.explain(&id);
    assert!(why.contains("loss of a majority"), "{why}");
}

#[test]
fn incarnations_end_before_a_fence_would_become_smaller() {
    let mut story = Story::new();
    for _ in 0..127 {
        let at = LogIndex(AFTER_ALL_LOST_ENTRIES);
        begin_incarnation(&mut story.rows, &mut story.indexes, at, Loss::Majority).unwrap();
    }
    let before = story.rows.clone();
    let at = LogIndex(AFTER_ALL_LOST_ENTRIES);
    let refused = begin_incarnation(&mut story.rows, &mut story.indexes, at, Loss::Restore);
    assert!(refused.unwrap_err().0.contains("start a new one"));
    assert_eq!(story.rows, before);
}
