//! Limits with a key: one declaration gives each of them a budget of its own.

use holdfast_scheduler::{
    bounds, levels,
    limit_families::untidy,
    values::limit::{Limit, Scope},
};

use super::{limits::ONE_AT_A_TIME, maps::granted, *};

const ONE_IN_TEN_SECONDS: LimitSpec = LimitSpec {
    rate: Some((1, Millis(10_000))),
    burst: 1,
    concurrency: None,
    share: None,
};

fn limit(name: &str) -> LimitName {
    LimitName::new(name).unwrap()
}

fn at_a_time(steps: u32) -> LimitSpec {
    LimitSpec {
        concurrency: Some(steps),
        ..ONE_AT_A_TIME
    }
}

fn set(story: &mut Story, name: &str, spec: LimitSpec) -> Reply {
    story.send(ClientCommand::SetLimit(SetLimit {
        name: limit(name),
        spec,
        request: story.next_request(),
    }))
}

/// Returns a step for each of these limits.
fn steps(limits: &[&str]) -> Vec<OperationKind> {
    let limited = |name: &&str| {
        OperationKind::Step(StepSpec {
            limits: vec![limit(name)],
            ..step("charge")
        })
    };
    limits.iter().map(limited).collect()
}

/// Starts a run with a step for each of these limits.
fn run_with(story: &mut Story, id: &str, worker: SessionId, limits: &[&str]) -> Driver {
    let id = story.start(id);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], steps(limits));
    driver
}

fn admit(story: &mut Story, name: &str) -> u32 {
    let command = AdmitWaiters {
        limit: limit(name),
        waiters: vec![],
    };
    match story.propose(LeaderCommand::AdmitWaiters(command)) {
        Reply::Processed { count, .. } => count,
        other => panic!("{other:?}"),
    }
}

fn row(story: &Story, name: &str) -> Option<Limit> {
    story.rows.limit(&limit(name)).unwrap()
}

#[test]
fn the_declaration_of_a_family_gives_each_key_a_limit_of_its_own() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    set(&mut story, "stripe:*", ONE_AT_A_TIME);
    let limits = ["stripe:a", "stripe:a", "stripe:b", "stripe", "stripe"];
    let driver = run_with(&mut story, "order-1", worker, &limits);
    assert_eq!(granted(&driver), [0, 2, 3, 4]);
    let other = run_with(&mut story, "order-2", worker, &["stripe:a"]);
    assert_eq!(granted(&other), [0; 0]);
    let why = story.explain(&other.run);
    assert!(
        why.contains("waiting for limit stripe:a") && why.contains("1 of 1 in use"),
        "{why}"
    );
    let shown = |name: &str| {
        let view = views::limit(&story.rows, &limit(name), story.now).unwrap();
        view.map(|view| (view.waiting, view.limit.held))
    };
    assert_eq!(shown("stripe:a"), Some((2, 1)));
    assert_eq!(shown("stripe:unused"), Some((0, 0)));
    assert_eq!(shown("paypal:a"), None);
}

#[test]
fn a_throttled_step_closes_the_limit_of_its_key_alone() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    set(&mut story, "stripe:*", at_a_time(5));
    let mut driver = run_with(&mut story, "order-1", worker, &["stripe:a", "stripe:b"]);
    let throttled = AttemptOutcome::Throttled {
        limit: limit("stripe:a"),
        after: Millis(2_000),
        message: "429".into(),
    };
    let result = driver.result(0, throttled);
    story.advance(&mut driver, vec![result], steps(&["stripe:a", "stripe:b"]));
    assert_eq!(granted(&driver), [0, 1, 3]);
}

#[test]
fn a_change_of_a_family_reaches_steps_that_wait_already() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    set(&mut story, "stripe:*", ONE_AT_A_TIME);
    run_with(&mut story, "order-1", worker, &["stripe:a"; 4]);
    for (spec, admitted) in [(at_a_time(2), 1), (LimitSpec::default(), 2)] {
        set(&mut story, "stripe:*", spec);
        let (limit, at) = (limit("stripe:a"), story.now);
        let checked = Effect::LimitWaits { limit, at };
        assert!(story.effects.contains(&checked), "{:?}", story.effects);
        assert_eq!(admit(&mut story, "stripe:a"), admitted);
    }
    let change = story.change(&run_id("order-1"), "t");
    story.send(RunAction::Terminate.command(change));
    assert_eq!(row(&story, "stripe:a"), None);
    assert_eq!(row(&story, "stripe:*"), None);
}

#[test]
fn a_limit_that_is_declared_by_its_full_name_does_not_follow_its_family() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    set(&mut story, "stripe:*", ONE_AT_A_TIME);
    set(&mut story, "stripe:big", at_a_time(2));
    set(&mut story, "stripe:*", at_a_time(1));
    let mut driver = run_with(&mut story, "order-1", worker, &["stripe:big"; 2]);
    assert_eq!(granted(&driver), [0, 1]);

    let removed = set(&mut story, "stripe:big", LimitSpec::default());
    let previous = Some(at_a_time(2));
    assert_eq!(removed, Reply::LimitSet { previous });
    let done = [0, 1].map(|step| driver.done(step)).to_vec();
    story.advance(&mut driver, done, steps(&["stripe:big"; 2]));
    assert_eq!(granted(&driver), [0, 1, 2], "it follows the family again");
    let removed = set(&mut story, "stripe:big", LimitSpec::default());
    assert_eq!(removed, Reply::LimitSet { previous: None });
}

#[test]
fn the_row_of_a_key_is_deleted_once_its_bucket_is_full_again() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    set(&mut story, "stripe:*", ONE_IN_TEN_SECONDS);
    let mut first = run_with(&mut story, "order-1", worker, &["stripe:a"]);
    let done = first.done(0);
    story.advance(&mut first, vec![done], vec![complete()]);

    story.wait(9_999);
    assert_eq!(
        untidy(&story.rows, None, story.now).unwrap(),
        (vec![], None)
    );
    let tidy = LeaderCommand::TidyLimits(vec![limit("stripe:a"), limit("stripe:*")]);
    assert_eq!(story.propose(tidy.clone()), Reply::Done);
    assert!(
        row(&story, "stripe:a").is_some(),
        "its token is still spent"
    );

    story.wait(1);
    let found = untidy(&story.rows, None, story.now).unwrap();
    assert_eq!(found, (vec![limit("stripe:a")], None));
    story.propose(tidy);
    let effects = &story.effects;
    assert!(effects.is_empty(), "no step waits for it: {effects:?}");
    assert_eq!(row(&story, "stripe:a"), None);
    assert!(row(&story, "stripe:*").is_some());
    let second = run_with(&mut story, "order-2", worker, &["stripe:a"; 2]);
    assert_eq!(granted(&second), [0]);
}

#[test]
fn one_command_changes_a_limited_number_of_keys_and_the_leader_finds_the_others() {
    let mut story = Story::new();
    set(&mut story, "stripe:*", ONE_IN_TEN_SECONDS);
    let keys = 0..=bounds::LIMITS_PER_COMMAND_MAX;
    let members: Vec<String> = keys.map(|key| format!("stripe:{key:05}")).collect();
    for member in &members {
        let used = Limit {
            spec: Some(ONE_IN_TEN_SECONDS),
            scope: Scope::Member,
            tokens_milli: 0,
            ..Limit::undeclared(story.now)
        };
        story.rows.put(Key::Limit(limit(member)), Row::Limit(used));
    }
    let changed = LimitSpec {
        rate: Some((2, Millis(10_000))),
        ..ONE_IN_TEN_SECONDS
    };
    set(&mut story, "stripe:*", changed);
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let (part, next) = untidy(&story.rows, after.as_ref(), story.now).unwrap();
        found.extend(part);
        if next.is_none() {
            break;
        }
        after = next;
    }
    assert!(!found.is_empty() && found.len() < 10, "{found:?}");
    story.propose(LeaderCommand::TidyLimits(found));
    for member in &members {
        let spec = row(&story, member).and_then(|limit| limit.spec);
        assert_eq!(spec, Some(changed), "{member}");
    }
    let (mut listed, next) = views::limits_after(&story.rows, None).unwrap();
    assert_eq!(listed.len(), bounds::LIMITS_PER_COMMAND_MAX);
    let (rest, last) = views::limits_after(&story.rows, next.as_ref()).unwrap();
    listed.extend(rest);
    assert_eq!((listed, last), (views::limits(&story.rows).unwrap(), None));
}

#[test]
fn no_step_passes_under_an_earlier_declaration_of_its_family_however_many_keys_there_are() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    set(&mut story, "stripe:*", at_a_time(2));
    let first = run_with(&mut story, "order-1", worker, &["stripe:z"]);
    assert_eq!(granted(&first), [0]);
    for key in 0..=bounds::LIMITS_PER_COMMAND_MAX {
        let other = Limit {
            spec: Some(at_a_time(2)),
            scope: Scope::Member,
            ..Limit::undeclared(story.now)
        };
        let key = limit(&format!("stripe:{key:05}"));
        story.rows.put(Key::Limit(key), Row::Limit(other));
    }
    set(&mut story, "stripe:*", at_a_time(1));
    let second = run_with(&mut story, "order-2", worker, &["stripe:z"]);
    assert_eq!(granted(&second), [0; 0]);
}

#[test]
fn a_name_with_a_colon_means_what_it_did_until_its_family_is_declared_at_the_new_level() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    let worker = story.worker("w1");
    set(&mut story, "stripe:*", ONE_AT_A_TIME);
    set(&mut story, "bank:a", ONE_AT_A_TIME);
    story.level = levels::RELEASE_0_1_1;
    let limits = [
        "stripe:a", "stripe:a", "stripe:*", "stripe:*", "bank:a", "bank:a", "bank:b",
    ];
    let driver = run_with(&mut story, "order-1", worker, &limits);
    assert_eq!(granted(&driver), [0, 1, 2, 4, 6]);

    let previous = Some(ONE_AT_A_TIME);
    let again = set(&mut story, "stripe:*", ONE_AT_A_TIME);
    assert_eq!(again, Reply::LimitSet { previous });
    let driver = run_with(&mut story, "order-2", worker, &["stripe:a", "stripe:b"]);
    assert_eq!(granted(&driver), [1]);
}

#[test]
fn a_star_that_does_not_stand_for_all_keys_is_refused_in_new_declarations() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    let known = set(&mut story, "old*", ONE_AT_A_TIME);
    assert_eq!(known, Reply::LimitSet { previous: None });
    story.level = levels::RELEASE_0_1_1;
    for name in ["stripe*", "*", "stripe:eu:*"] {
        let Reply::Rejected(Rejected::Invalid(why)) = set(&mut story, name, ONE_AT_A_TIME) else {
            panic!("{name} was accepted")
        };
        assert!(why.contains("as in stripe:*"), "{why}");
        let removed = set(&mut story, name, LimitSpec::default());
        assert_eq!(removed, Reply::LimitSet { previous: None });
    }
    let previous = Some(ONE_AT_A_TIME);
    let changed = set(&mut story, "old*", at_a_time(2));
    assert_eq!(changed, Reply::LimitSet { previous });
}

#[test]
fn a_worker_declares_families_and_single_keys_that_have_no_declaration_yet() {
    let attach = |limits: &[(&str, LimitSpec)]| {
        let ClientCommand::Attach(attach) = attach_again(SessionId(0)) else {
            unreachable!()
        };
        let limits = limits.iter().map(|(name, spec)| (limit(name), *spec));
        ClientCommand::Attach(Attach {
            session: None,
            limits: limits.collect(),
            ..attach
        })
    };
    let declared = |story: &Story, name| row(story, name).and_then(|limit| limit.own_spec());
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    story.send(attach(&[("stripe:*", ONE_AT_A_TIME)]));
    story.level = levels::RELEASE_0_1_1;
    story.send(attach(&[
        ("stripe:*", at_a_time(9)),
        ("stripe:big", at_a_time(2)),
    ]));
    assert_eq!(declared(&story, "stripe:*"), Some(ONE_AT_A_TIME));
    assert_eq!(declared(&story, "stripe:big"), Some(at_a_time(2)));
    let known = row(&story, "stripe:big");
    story.wait(1).send(attach(&[("stripe:big", at_a_time(3))]));
    let after = row(&story, "stripe:big");
    assert_eq!(after, known, "it stays as it is");

    let worker = story.worker("w2");
    let limits = ["stripe:a", "stripe:a", "stripe:big", "stripe:big"];
    let driver = run_with(&mut story, "order-1", worker, &limits);
    assert_eq!(
        granted(&driver),
        [0, 2, 3],
        "the family applies to its keys"
    );
}
