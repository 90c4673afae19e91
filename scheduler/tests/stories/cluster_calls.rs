//! Changes of the cluster: a repeat within a day has no effect, and a key belongs to a single change.

use holdfast_scheduler::{
    bounds,
    commands::calls::idempotency::find_cluster_call,
    levels,
    values::{
        cluster_call::{CallTarget, ClusterCall, ClusterPart, Day, FirstReply},
        schedule::ScheduleState,
    },
};
use proptest::prelude::*;

use super::{
    keys::{create, new_key},
    limits::{ONE_AT_A_TIME, set, stripe},
    schedules::{new_schedule, time},
    story::request_id,
    *,
};

const DAY: u64 = 24 * 3600 * 1000;

const TWO_AT_A_TIME: LimitSpec = LimitSpec {
    concurrency: Some(2),
    ..ONE_AT_A_TIME
};

fn set_retention(value: &str, request: &str) -> ClientCommand {
    ClientCommand::SetSetting(SetSetting {
        name: name("retention.completed"),
        value: value.to_owned(),
        request: request_id(request),
        partitions: 0,
    })
}

fn deploy(version: u32, request: &str) -> ClientCommand {
    ClientCommand::Deploy(Deploy {
        workflow: name("order"),
        version: Version(version),
        request: request_id(request),
    })
}

fn ramp(percent: u32, request: &str) -> ClientCommand {
    ClientCommand::RampVersion(RampVersion {
        workflow: name("order"),
        version: Version(1),
        percent,
        request: Some(request_id(request)),
    })
}

fn retire(version: u32, request: &str) -> ClientCommand {
    ClientCommand::RetireVersion(RetireVersion {
        workflow: name("order"),
        version: Version(version),
        request: Some(request_id(request)),
    })
}

fn revoke(text: &str, request: &str) -> ClientCommand {
    ClientCommand::ChangeKeys(KeyChange::Revoke {
        name: name(text),
        request: Some(request_id(request)),
    })
}

fn change_schedule(change: ScheduleChange, request: &str) -> ClientCommand {
    ClientCommand::ChangeSchedule(ChangeSchedule {
        change,
        request: Some(request_id(request)),
    })
}

fn create_schedule(overlap: Overlap, request: &str) -> ClientCommand {
    let new = Box::new(new_schedule(overlap));
    change_schedule(ScheduleChange::Create(new), request)
}

fn pause(reason: &str, request: &str) -> ClientCommand {
    let (schedule, reason) = (name("report"), reason.to_owned());
    change_schedule(ScheduleChange::Pause { schedule, reason }, request)
}

fn resume(minutes: u64, request: &str) -> ClientCommand {
    let (schedule, next) = (name("report"), time(minutes));
    change_schedule(ScheduleChange::Resume { schedule, next }, request)
}

fn trigger(minutes: u64, request: &str) -> ClientCommand {
    let change = ScheduleChange::Request {
        schedule: name("report"),
        times: vec![time(minutes)],
        range: None,
        must_be_new: false,
    };
    change_schedule(change, request)
}

/// Returns a request for the runs of a range. There may be more times in it when it is repeated.
fn backfill(to: u64, times: u64, request: &str) -> ClientCommand {
    let change = ScheduleChange::Request {
        schedule: name("report"),
        times: (0..times).map(time).collect(),
        range: Some((time(0).at, time(to).at)),
        must_be_new: false,
    };
    change_schedule(change, request)
}

fn delete_schedule(request: &str) -> ClientCommand {
    change_schedule(ScheduleChange::Delete(name("report")), request)
}

/// Remembers a change that nodes have made without a command.
fn remove_node(timeout: u64, request: &str) -> ClientCommand {
    ClientCommand::RememberCall(RememberCall {
        name: Name::from_stored("the removal of node 3"),
        request: request_id(request),
        digest: Digest(timeout),
        reply: bytes("node 3 is gone"),
    })
}

/// Begins with two versions of a workflow, of which new runs take the second one, with a schedule and
/// with two API keys.
fn story() -> Story {
    let mut story = Story::new();
    story.worker_for("w1", &[("order", 1), ("order", 2)]);
    create(&mut story, new_key("ada", Role::Admin));
    create(&mut story, new_key("ci", Role::Worker));
    let created = story.send(create_schedule(Overlap::Skip, "create-1"));
    assert_eq!(created, Reply::Done);
    story
}

fn is_paused(story: &Story) -> bool {
    let schedule = story.rows.schedule(&name("report")).unwrap().unwrap();
    matches!(schedule.state, ScheduleState::Paused(_))
}

fn retention(story: &Story) -> Option<bytes::Bytes> {
    story.rows.setting(&name("retention.completed")).unwrap()
}

fn remembered_calls(story: &Story) -> usize {
    let keys = story.rows.iter().map(|(key, _)| key);
    let calls = keys.filter(|key| matches!(key, Key::ClusterCall(..) | Key::ClusterCallCount(..)));
    calls.count()
}

#[test]
fn a_repeat_of_any_change_gets_the_first_reply_and_has_no_effect() {
    let mut story = story();
    let changes = [
        set(ONE_AT_A_TIME, "limit-1"),
        set(LimitSpec::default(), "limit-2"),
        set_retention("7d", "setting-1"),
        set_retention("", "setting-2"),
        ramp(10, "ramp-1"),
        deploy(1, "deploy-1"),
        deploy(2, "deploy-2"),
        retire(1, "retire-1"),
        pause("holidays", "pause-1"),
        resume(5, "resume-1"),
        delete_schedule("delete-1"),
        create_schedule(Overlap::Queue, "create-2"),
        revoke("ci", "revoke-1"),
        remove_node(30, "remove-1"),
    ];
    let replies = changes.clone().map(|change| story.send(change));
    let before = story.rows.clone();
    for (change, first) in changes.into_iter().zip(replies) {
        assert!(
            !matches!(first, Reply::Rejected(_)),
            "{change:?}: {first:?}"
        );
        assert_eq!(story.send(change.clone()), first, "{change:?}");
    }
    assert_eq!(story.rows, before);
}

#[test]
fn a_late_repeat_of_a_pause_does_not_pause_the_schedule_again() {
    let mut story = story();
    story.send(pause("holidays", "pause-1"));
    assert!(is_paused(&story));
    story.send(resume(5, "resume-1"));
    story.wait(DAY - 1);
    assert_eq!(story.send(pause("holidays", "pause-1")), Reply::Done);
    assert!(!is_paused(&story));
}

#[test]
fn a_repeated_deletion_succeeds_and_leaves_a_new_schedule_with_the_same_name() {
    let mut story = story();
    let exists = |story: &Story| story.rows.schedule(&name("report")).unwrap().is_some();
    for _ in 0..2 {
        assert_eq!(story.send(delete_schedule("delete-1")), Reply::Done);
        assert!(!exists(&story));
    }
    let repeated = story.send(create_schedule(Overlap::Skip, "create-1"));
    assert_eq!((repeated, exists(&story)), (Reply::Done, false));
    story.send(create_schedule(Overlap::Skip, "create-2"));
    assert_eq!(story.send(delete_schedule("delete-1")), Reply::Done);
    assert!(exists(&story));
}

#[test]
fn a_late_repeat_of_a_revocation_leaves_a_new_key_with_the_same_name() {
    let mut story = story();
    story.send(revoke("ci", "revoke-1"));
    let again = NewKey {
        hash: KeyHash([1; 32]),
        ..new_key("ci", Role::Worker)
    };
    create(&mut story, again);
    assert_eq!(story.send(revoke("ci", "revoke-1")), Reply::Done);
    let keys = story.rows.api_keys().unwrap().unwrap();
    assert!(keys.by_name[&name("ci")].is_active(story.now));
}

#[test]
fn a_repeated_request_for_runs_starts_them_once_even_if_there_are_more_times_in_its_range() {
    let mut story = story();
    for (first, repeated) in [
        (trigger(0, "trigger-1"), trigger(0, "trigger-1")),
        (backfill(9, 2, "backfill-1"), backfill(9, 3, "backfill-1")),
    ] {
        story.send(first);
        let before = story.rows.clone();
        assert_eq!(story.send(repeated), Reply::Done);
        assert_eq!(story.rows, before);
    }
}

/// `Schedule::trigger` of the client requests a run of its own, and repeats the request if the reply is lost.
#[test]
fn a_repeated_request_for_a_new_run_is_no_conflict_with_the_run_that_it_has_started() {
    let mut story = story();
    let trigger = |request| {
        let change = ScheduleChange::Request {
            schedule: name("report"),
            times: vec![time(0)],
            range: None,
            must_be_new: true,
        };
        change_schedule(change, request)
    };
    let started = story.send(trigger("trigger-1"));
    assert!(matches!(started, Reply::Started { created: true, .. }));
    assert_eq!(story.send(trigger("trigger-1")), Reply::Done);
    let other = story.send(trigger("trigger-2"));
    assert!(matches!(other, Reply::Rejected(Rejected::IdConflict(_))));
}

#[test]
fn a_key_cannot_be_used_for_another_change_of_the_same_kind_and_target() {
    for (first, other, target) in [
        (
            set(ONE_AT_A_TIME, "k"),
            set(TWO_AT_A_TIME, "k"),
            "limit stripe",
        ),
        (
            set_retention("7d", "k"),
            set_retention("8d", "k"),
            "setting retention.completed",
        ),
        (deploy(1, "k"), deploy(2, "k"), "workflow order"),
        (ramp(10, "k"), ramp(20, "k"), "workflow order"),
        (retire(1, "k"), retire(2, "k"), "workflow order"),
        (
            remove_node(30, "k"),
            remove_node(60, "k"),
            "the removal of node 3",
        ),
        (pause("a", "k"), pause("b", "k"), "schedule report"),
        (trigger(0, "k"), trigger(1, "k"), "schedule report"),
        (backfill(5, 1, "k"), backfill(6, 1, "k"), "schedule report"),
        (
            create_schedule(Overlap::Skip, "k"),
            create_schedule(Overlap::Allow, "k"),
            "schedule report",
        ),
    ] {
        let mut story = story();
        let reply = story.send(first);
        assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
        let before = story.rows.clone();
        let Reply::Rejected(refused) = story.send(other) else {
            panic!("another request about {target} was accepted")
        };
        let expected = format!(
            "key k was already used for another request about {target}; if this is a repeat, the first one counts, and a new key would do it twice"
        );
        assert_eq!(refused.to_string(), expected);
        assert_eq!(story.rows, before);
    }
}

#[test]
fn a_key_can_be_used_again_for_another_kind_of_change_and_for_another_target() {
    let mut story = story();
    story.send(pause("holidays", "k"));
    assert!(is_paused(&story));
    story.send(resume(5, "k"));
    assert!(!is_paused(&story));
    for limit in ["erp", "bank"] {
        let reply = story.send(ClientCommand::SetLimit(SetLimit {
            name: LimitName::new(limit).unwrap(),
            spec: ONE_AT_A_TIME,
            request: request_id("k"),
        }));
        assert_eq!(reply, Reply::LimitSet { previous: None });
    }
    assert_eq!(views::limits(&story.rows).unwrap().len(), 2);
}

#[test]
fn a_repeated_limit_may_have_its_rate_in_another_unit() {
    let mut story = story();
    let set = |count, per| {
        ClientCommand::SetLimit(SetLimit {
            name: LimitName::new("bank").unwrap(),
            spec: LimitSpec {
                rate: Some((count, Millis(per))),
                ..ONE_AT_A_TIME
            },
            request: request_id("k"),
        })
    };
    let first = story.send(set(10, 1_000));
    assert_eq!(story.send(set(600, 60_000)), first);
    let other = story.send(set(10, 60_000));
    assert!(matches!(other, Reply::Rejected(_)), "{other:?}");
}

#[test]
fn a_refused_change_can_be_corrected_under_its_key() {
    let mut story = story();
    let refused = story.send(deploy(3, "k"));
    assert!(matches!(refused, Reply::Rejected(_)), "{refused:?}");
    let previous = Some(Version(2));
    assert_eq!(story.send(deploy(1, "k")), Reply::Deployed { previous });
}

#[test]
fn a_change_counts_again_after_a_day_and_the_old_ones_are_forgotten() {
    let mut story = Story::new();
    story.send(set_retention("7d", "first"));
    story.wait(DAY - 1).send(set_retention("", "second"));
    story.send(set_retention("7d", "first"));
    assert_eq!(retention(&story), None);
    story.wait(1).send(set_retention("7d", "first"));
    assert_eq!(retention(&story), Some(bytes("7d")));
    story.wait(2 * DAY).send(set_retention("8d", "third"));
    assert_eq!(remembered_calls(&story), 2, "the last one and its counter");
}

#[test]
fn a_new_change_deletes_at_most_four_old_ones() {
    let mut story = Story::new();
    for number in 0..6 {
        story.send(set_retention("7d", &format!("old-{number}")));
    }
    story.wait(2 * DAY).send(set_retention("7d", "new"));
    assert_eq!(remembered_calls(&story), 2 + 2, "and the new counter");
}

#[test]
fn a_limit_that_changes_too_often_within_a_day_refuses_more_and_others_do_not() {
    let mut story = Story::new();
    let (day, part) = (Day::of(story.now), ClusterPart::Limit(stripe()));
    for number in 0..bounds::CALLS_PER_DAY_MAX {
        let request = RequestId::from_stored(&format!("c{number}"));
        let call = ClusterCall {
            at: story.now,
            digest: Digest(0),
            reply: FirstReply::Done,
        };
        let key = Key::ClusterCall(day, part.clone(), request, CallKind::SetLimit);
        story.rows.put(key, Row::ClusterCall(call));
    }
    let count = Row::Count(bounds::CALLS_PER_DAY_MAX);
    let counter = Key::ClusterCallCount(day, part.clone());
    story.rows.put(counter, count);
    let retry_after = day.end().since(story.now);
    let refused = Rejected::TooManyCalls {
        target: CallTarget::Part(part),
        retry_after,
    };
    assert_eq!(story.send(set(ONE_AT_A_TIME, "more")), refused.into());
    assert_eq!(story.send(set_retention("7d", "other")), Reply::Done);
    story.wait(retry_after.0);
    let previous = None;
    let accepted = story.send(set(ONE_AT_A_TIME, "more"));
    assert_eq!(accepted, Reply::LimitSet { previous });
}

#[test]
fn a_change_that_no_command_makes_is_remembered_for_a_day_with_its_reply() {
    let remove = remove_node(30, "remove-1");
    let first_reply = |story: &Story| {
        let first = find_cluster_call(&story.rows, &remove).unwrap();
        first.map(|call| call.reply)
    };
    let mut story = Story::new();
    assert_eq!(first_reply(&story), None);
    assert_eq!(story.send(remove.clone()), Reply::Done);
    let reply = Some(FirstReply::OfNode(bytes("node 3 is gone")));
    story.wait(DAY - 1).send(ClientCommand::Noop(bytes("")));
    assert_eq!(first_reply(&story), reply);
    story.wait(1).send(ClientCommand::Noop(bytes("")));
    assert_eq!(first_reply(&story), None);

    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    assert_eq!(story.send(remove.clone()), Reply::Done);
    assert_eq!(first_reply(&story), None);
}

/// Replicas of an earlier release remember no such calls.
#[test]
fn until_the_level_rises_a_repeated_change_of_the_cluster_counts_again() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    for (value, request) in [("7d", "first"), ("", "second"), ("7d", "first")] {
        assert_eq!(story.send(set_retention(value, request)), Reply::Done);
    }
    assert_eq!(retention(&story), Some(bytes("7d")));
    assert_eq!(remembered_calls(&story), 0);
}

fn random_change(kind: u8, number: usize) -> ClientCommand {
    let (request, minutes) = (format!("call-{number}"), number as u64);
    let request = request.as_str();
    match kind {
        0 => set(ONE_AT_A_TIME, request),
        1 => set(LimitSpec::default(), request),
        2 => set_retention("7d", request),
        3 => set_retention("", request),
        4 => deploy(1, request),
        5 => deploy(2, request),
        6 => ramp(10, request),
        7 => retire(1, request),
        8 => create_schedule(Overlap::Skip, request),
        9 => pause("lunch", request),
        10 => resume(minutes, request),
        11 => trigger(minutes, request),
        12 => backfill(minutes, 2, request),
        13 => revoke("ci", request),
        14 => remove_node(30, request),
        _ => delete_schedule(request),
    }
}

proptest! {
    #[test]
    fn repeated_changes_of_the_cluster_have_no_additional_effect(
        script in prop::collection::vec((0..16_u8, prop::option::of(any::<prop::sample::Index>())), 1..40)
    ) {
        let mut once = story();
        let mut repeated = once.clone();
        let mut accepted: Vec<ClientCommand> = Vec::new();
        for (number, (kind, repeat)) in script.into_iter().enumerate() {
            let change = random_change(kind, number);
            let reply = once.send(change.clone());
            prop_assert_eq!(&reply, &repeated.send(change.clone()));
            if !matches!(reply, Reply::Rejected(_)) {
                accepted.push(change);
            }
            if let Some(repeat) = repeat && !accepted.is_empty() {
                once.send(ClientCommand::Noop(bytes("")));
                repeated.send(repeat.get(&accepted).clone());
            }
            prop_assert_eq!(&once.rows, &repeated.rows);
        }
    }
}
