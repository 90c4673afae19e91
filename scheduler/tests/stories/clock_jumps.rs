//! What a jump of the group clock changes, and what it leaves as it is.

use holdfast_scheduler::{
    audit_log,
    entry::CollectExpiredRuns,
    recovery::{Loss, begin_incarnation},
};

use super::{keys::*, levels::group, *};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

fn jump(story: &mut Story, by_ms: u64) {
    let to = story.now.after(Millis(by_ms));
    assert_eq!(story.propose(LeaderCommand::JumpClock(to)), Reply::Done);
    story.now = to;
}

/// Deletes everything about runs that ended this long ago, as a leader does. Returns how many there were.
fn collect(story: &mut Story, retention_ms: u64) -> u32 {
    let now = group(story).clock.max(story.now).0 - group(story).jumped.0;
    let before = Timestamp(now.saturating_sub(retention_ms));
    let collected = story.propose(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
        completed_before: before,
        failed_before: before,
        ids_before: before,
        max_runs: 9,
        of_workflows: Vec::new(),
    }));
    match collected {
        Reply::Processed { count, .. } => count,
        other => panic!("{other:?}"),
    }
}

fn terminated(story: &mut Story, id: &str) -> RunId {
    let id = story.start(id);
    story.send(RunAction::Terminate.command(story.change(&id, "t")));
    id
}

#[test]
fn a_clock_that_jumps_ahead_deletes_no_history_and_no_ids_and_measured_time_still_does() {
    let mut story = Story::new();
    story.wait(100 * DAY_MS).worker("w1");
    terminated(&mut story, "before");
    jump(&mut story, 40 * DAY_MS);
    terminated(&mut story, "after");
    assert_eq!(collect(&mut story, 7 * DAY_MS), 0);
    story.wait(6 * DAY_MS);
    assert_eq!(collect(&mut story, 7 * DAY_MS), 0);
    story.wait(DAY_MS + 1);
    assert_eq!(collect(&mut story, 7 * DAY_MS), 2, "their data");
    jump(&mut story, 400 * DAY_MS);
    assert_eq!(collect(&mut story, 90 * DAY_MS), 0, "their ids");
    story.wait(90 * DAY_MS);
    assert_eq!(collect(&mut story, 90 * DAY_MS), 2, "their ids");
}

#[test]
fn calls_and_audit_records_from_before_a_jump_are_remembered() {
    let mut story = Story::new();
    story.wait(100 * DAY_MS).worker("w1");
    create(&mut story, new_key("first", Role::Admin));
    let id = story.start("order-1");
    let pause = RunAction::Pause.command(story.change(&id, "p"));
    send_with_key(&mut story, "first", pause.clone());
    let set = ClientCommand::SetSetting(SetSetting {
        name: name("retention.completed"),
        value: "3d".into(),
        request: RequestId::new("r").unwrap(),
        partitions: 0,
    });
    send_with_key(&mut story, "first", set.clone());
    jump(&mut story, 400 * DAY_MS);

    story.wait(1);
    let resume = RunAction::Resume.command(story.change(&id, "r"));
    send_with_key(&mut story, "first", resume);
    send_with_key(&mut story, "first", pause);
    assert_eq!(story.status(&id), Status::Ready, "the pause is a repeat");
    send_with_key(&mut story, "first", set);
    let records = audit_log::list(&story.rows, None, 9).unwrap();
    let records = records.iter().map(|(_, record)| record.action.as_str());
    assert_eq!(
        records.collect::<Vec<_>>(),
        ["resume", "pause", "set-setting"]
    );
}

#[test]
fn a_timer_follows_a_jump_of_the_clock() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![sleep(HOUR_MS)]);
    story.fire_timers();
    assert_eq!(story.status(&id), Status::Waiting);
    jump(&mut story, HOUR_MS);
    story.fire_timers();
    assert_eq!(story.status(&id), Status::Ready);
}

/// The machines may be wrong, so a leader first has to know why their clocks differ.
#[test]
fn a_new_leader_does_not_move_the_clock_unless_the_cluster_was_restored() {
    let mut story = Story::new();
    let before = group(&story);
    story.wait(40 * DAY_MS).elect_leader();
    assert_eq!(group(&story).clock, before.clock);

    let at = LogIndex(story.last_index + 1);
    let (rows, indexes) = (&mut story.rows, &mut story.indexes);
    begin_incarnation(rows, indexes, at, Loss::Restore).unwrap();
    story.last_index += 1;
    story.elect_leader();
    let restored = group(&story);
    assert_eq!(restored.clock, story.now);
    assert_eq!(restored.steady_clock(), before.steady_clock());
}
