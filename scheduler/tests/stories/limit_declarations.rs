//! The limits that workers declare: the strictest numbers apply, unless a person has set others.

use holdfast_scheduler::levels;

use super::{
    limit_room::at_a_time,
    limits::{admit, attach_with, limited, set, stripe},
    *,
};

/// Returns the session of a new worker, and its warnings.
fn declare(story: &mut Story, worker: &str, spec: LimitSpec) -> (SessionId, String) {
    match story.send(attach_with(spec, worker)) {
        Reply::Attached { session, warnings } => (session, warnings.join("; ")),
        other => panic!("{other:?}"),
    }
}

/// The numbers that apply, and the worker from which they are.
fn setting(story: &Story) -> (LimitSpec, Option<Name>) {
    let limit = story.rows.limit(&stripe()).unwrap().unwrap();
    (limit.spec.unwrap(), limit.declared_by)
}

#[test]
fn a_lower_limit_applies_with_the_first_worker_that_declares_it() {
    let mut story = Story::new();
    declare(&mut story, "without", LimitSpec::default());
    assert_eq!(story.rows.limit(&stripe()).unwrap(), None);
    declare(&mut story, "old", at_a_time(20));
    let (_, warnings) = declare(&mut story, "new", at_a_time(2));
    assert_eq!(warnings, "");
    assert_eq!(setting(&story), (at_a_time(2), Some(name("new"))));
}

#[test]
fn a_higher_limit_applies_once_the_stricter_workers_are_gone_and_stays_without_workers() {
    let mut story = Story::new();
    let (leaves, _) = declare(&mut story, "leaves", at_a_time(1));
    let (dies, _) = declare(&mut story, "dies", at_a_time(2));
    let (new, warnings) = declare(&mut story, "new", at_a_time(3));
    assert!(warnings.contains("limit stripe has stricter numbers"));
    let id = story.start("a");
    let mut driver = story.drive(&id, new);
    story.advance(&mut driver, vec![], vec![limited(); 4]);

    story.send(ClientCommand::Detach(leaves));
    let is_checked = |effect: &Effect| matches!(effect, Effect::LimitWaits { .. });
    assert!(story.effects.iter().any(is_checked));
    assert_eq!(admit(&mut story), 1);
    story.lose_worker(dies);
    assert_eq!(admit(&mut story), 1);
    story.lose_worker(new);
    assert_eq!(setting(&story), (at_a_time(3), Some(name("new"))));
}

#[test]
fn the_setting_of_a_person_applies_until_it_is_removed_and_workers_say_so() {
    let mut story = Story::new();
    declare(&mut story, "w1", at_a_time(5));
    story.send(set(at_a_time(9), "set"));
    let (_, warnings) = declare(&mut story, "w2", at_a_time(2));
    assert!(warnings.ends_with("`holdfast limit rm stripe` lets the code decide"));
    assert_eq!(declare(&mut story, "w3", at_a_time(9)).1, "");
    assert_eq!(setting(&story), (at_a_time(9), None));
    story.send(set(LimitSpec::default(), "rm"));
    assert_eq!(setting(&story), (at_a_time(2), Some(name("w2"))));
}

#[test]
fn a_limit_from_an_earlier_release_keeps_its_numbers_like_one_that_a_person_has_set() {
    let mut story = Story::with_level(levels::RELEASE_0_5_0);
    declare(&mut story, "w1", at_a_time(20));
    assert_eq!(declare(&mut story, "w2", at_a_time(2)).1, "");
    assert_eq!(setting(&story), (at_a_time(20), None));
}

#[test]
fn the_strictest_limit_has_the_lowest_rate_burst_and_concurrency() {
    let rate = |count, per_ms, burst| LimitSpec {
        rate: Some((count, Millis(per_ms))),
        burst,
        ..LimitSpec::default()
    };
    let mut story = Story::new();
    declare(&mut story, "w1", rate(10, 1_000, 5));
    declare(&mut story, "w2", rate(60, 60_000, 9));
    declare(&mut story, "w3", at_a_time(2));
    let strictest = LimitSpec {
        concurrency: Some(2),
        ..rate(60, 60_000, 5)
    };
    assert_eq!(setting(&story).0, strictest);
}
