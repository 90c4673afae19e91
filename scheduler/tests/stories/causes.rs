//! Which runs are retrying, and how their errors are grouped into causes.

use holdfast_scheduler::{
    error_report::{ErrorGroup, ErrorReport, Subject},
    levels,
    rows::StatusClass,
    values::{
        cause::Cause,
        retry_policy::{GiveUp, RetryPolicy},
    },
    views::{ErrorFilter, Filter, Reader, RunError},
};

use super::{filters::listed, maps::map, *};

pub fn retryable(message: &str) -> AttemptOutcome {
    AttemptOutcome::Retryable {
        message: message.into(),
        after: Some(Millis(100)),
        not_yet: false,
    }
}

pub fn terminal(code: &str, message: &str) -> AttemptOutcome {
    let (code, message) = (code.into(), message.into());
    AttemptOutcome::Terminal { code, message }
}

pub fn failure(code: &str, message: &str) -> OperationKind {
    let (code, message) = (code.into(), message.into());
    OperationKind::Fail { code, message }
}

/// Starts a run whose only step ends its first attempt like this. Then the workflow requests `next`.
pub fn attempt(
    story: &mut Story,
    id: &str,
    step: StepSpec,
    outcome: AttemptOutcome,
    next: Vec<OperationKind>,
) -> RunId {
    let worker = story.worker("w1");
    let id = story.wait(1).start(id);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![OperationKind::Step(step)]);
    let result = driver.result(0, outcome);
    story.advance(&mut driver, vec![result], next);
    id
}

pub fn retrying(story: &mut Story, id: &str, message: &str) -> RunId {
    attempt(story, id, step("charge"), retryable(message), vec![])
}

fn gives_up(give_up: GiveUp) -> StepSpec {
    let retry = RetryPolicy {
        max_attempts: Some(1),
        give_up,
        ..RetryPolicy::default()
    };
    StepSpec {
        retry,
        ..step("charge")
    }
}

pub fn by_error(error: ErrorFilter) -> Filter {
    Filter {
        error,
        ..Filter::default()
    }
}

pub fn only_retrying() -> Filter {
    by_error(ErrorFilter {
        is_retried: true,
        ..ErrorFilter::default()
    })
}

fn with_cause(cause: Cause, reader: &Reader) -> Filter {
    let mut filter = Filter::default();
    filter.error.cause = Some(cause.to_string().parse().unwrap());
    filter.reader = reader.clone();
    filter
}

/// Each cause with the runs that its key lists, sorted by these.
fn causes(story: &Story, reader: &Reader) -> Vec<(String, Cause, ErrorGroup)> {
    let filter = Filter {
        reader: reader.clone(),
        ..Filter::default()
    };
    let mut causes = Vec::new();
    for (kind, group) in ErrorReport::read(&story.rows, &filter).unwrap().groups {
        if let Subject::Cause(cause) = kind.subject {
            let runs = listed(story, &with_cause(cause, reader));
            assert_eq!(runs.split(' ').count() as u64, group.count, "{runs}");
            causes.push((runs, cause, group));
        }
    }
    causes.sort_by(|a, b| a.0.cmp(&b.0));
    causes
}

fn runs_by_cause(story: &Story, reader: &Reader) -> Vec<String> {
    let causes = causes(story, reader).into_iter();
    causes.map(|(runs, ..)| runs).collect()
}

fn error_of(story: &Story, id: &RunId) -> RunError {
    views::errors(&story.run(id), false).remove(0)
}

#[test]
fn a_run_is_retrying_from_the_failure_of_a_step_until_its_success() {
    let mut story = Story::new();
    story.worker("w1");
    story.start("healthy");
    let id = retrying(&mut story, "order-1", "503");
    assert_eq!(listed(&story, &only_retrying()), "order-1");
    story.wait(100).fire_timers();
    let worker = story.worker("w2");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![]);
    assert!(story.live_run(&id).has_leased_step());
    assert_eq!(
        listed(&story, &only_retrying()),
        "order-1",
        "in its next attempt"
    );
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![sleep(1_000)]);
    assert_eq!(listed(&story, &only_retrying()), "");
    assert!(causes(&story, &Reader::default()).is_empty());
}

#[test]
fn a_run_that_is_paused_or_polls_is_not_retrying() {
    let mut story = Story::new();
    let id = retrying(&mut story, "paused", "503");
    story.send(RunAction::Pause.command(story.change(&id, "p")));
    let not_yet = AttemptOutcome::Retryable {
        message: "not ready".into(),
        after: None,
        not_yet: true,
    };
    attempt(&mut story, "polls", step("check"), not_yet, vec![]);
    assert_eq!(listed(&story, &only_retrying()), "");
    assert_eq!(error_of(&story, &id).next_try, None);
    story.send(RunAction::Resume.command(story.change(&id, "r")));
    assert_eq!(listed(&story, &only_retrying()), "paused");
}

#[test]
fn a_healthy_run_and_the_log_of_an_old_level_store_nothing_about_failures() {
    let stores_failures = |story: &Story| {
        story.rows.iter().any(|(key, row)| match row {
            Row::Run(run) => {
                let is_marked = run
                    .steps()
                    .any(|(_, step)| step.attempts.failing_since.is_some());
                is_marked || !run.step_failures.steps.is_empty()
            }
            Row::Finished(run) => run.failed_step.is_some(),
            _ => matches!(key, Key::ByClass(StatusClass::Retrying, ..)),
        })
    };
    let mut story = Story::new();
    let done = AttemptOutcome::Done(bytes("1"));
    attempt(&mut story, "healthy", step("ship"), done, vec![charge()]);
    assert!(!stores_failures(&story));
    for level in [levels::RELEASE_0_1_1, levels::NEWEST] {
        let mut story = Story::with_level(level);
        retrying(&mut story, "retries", "503");
        attempt(
            &mut story,
            "refused",
            step("ship"),
            terminal("NO", "no"),
            vec![fail("NO")],
        );
        attempt(
            &mut story,
            "gave-up",
            gives_up(GiveUp::Compensate),
            retryable("503"),
            vec![],
        );
        assert_eq!(stores_failures(&story), level == levels::NEWEST);
    }
}

#[test]
fn a_cause_has_the_time_of_the_first_failure_and_the_earliest_next_try() {
    let mut story = Story::new();
    let id = retrying(&mut story, "order-1", "503");
    let first = story.now;
    story.wait(50);
    story.send(ClientCommand::RetryNow(RetryNow {
        run: id.clone(),
        step: None,
        request: story.next_request(),
    }));
    let worker = story.worker("w2");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![]);
    let failed = driver.failed(0);
    story.wait(7).advance(&mut driver, vec![failed], vec![]);
    let next_try = story.now.after(Millis(100));
    retrying(&mut story, "order-2", "503");
    let (.., group) = causes(&story, &Reader::default()).remove(0);
    assert_eq!((group.first, group.last), (first, story.now));
    assert_eq!(group.next_try, Some(next_try));
}

#[test]
fn a_run_that_has_failed_keeps_the_time_at_which_its_step_began_to_fail() {
    let mut story = Story::new();
    let id = retrying(&mut story, "order-1", "503");
    let first = story.now;
    story.wait(100).fire_timers();
    let worker = story.worker("w2");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![]);
    let refused = driver.result(0, terminal("NO", "no"));
    story.advance(&mut driver, vec![refused], vec![fail("NO")]);
    let error = error_of(&story, &id);
    assert_eq!((error.first, error.last), (first, story.now));
}

#[test]
fn runs_that_retry_have_paused_or_have_given_up_for_one_reason_have_one_cause() {
    let mut story = Story::new();
    let refused = |port| retryable(&format!("10.0.0.1:{port} refused the connection"));
    attempt(&mut story, "retries", step("charge"), refused(1), vec![]);
    attempt(
        &mut story,
        "paused",
        gives_up(GiveUp::Pause),
        refused(22),
        vec![],
    );
    attempt(
        &mut story,
        "undone",
        gives_up(GiveUp::Compensate),
        refused(333),
        vec![],
    );
    let returned = failure("GAVE_UP", "charge: 10.0.0.1:4444 refused the connection");
    attempt(
        &mut story,
        "failed",
        gives_up(GiveUp::Fail),
        refused(4_444),
        vec![returned],
    );
    let [(runs, _, group)] = &causes(&story, &Reader::default())[..] else {
        panic!("{:?}", runs_by_cause(&story, &Reader::default()));
    };
    assert_eq!(runs, "failed undone paused retries");
    assert_eq!(
        (group.retrying, group.paused, group.failed, group.open),
        (1, 1, 2, 2)
    );
    assert_eq!(group.code.as_deref(), Some("GAVE_UP"));
    assert_eq!(group.message, "10.0.0.1:4444 refused the connection");
}

#[test]
fn errors_are_grouped_by_their_code_or_by_their_message_without_numbers_and_quoted_parts() {
    let mut story = Story::new();
    let long = |number: &str| format!("{number} {}", "too long ".repeat(999));
    for (id, message) in [
        ("a1", r#"Get "https://bank/ada": refused after 0.25s"#),
        ("a2", r#"Get "https://bank/\"eve\"": refused after 17ms"#),
        ("b1", r#"Get "https://bank/ada": timed out"#),
        ("c1", "order-17 isn't in 'Köln' (7f3a9c2e-abcd-4e6f)"),
        ("c2", "order-4711 isn't in 'Bonn' (00000000-1111-ffff)"),
        ("d1", &long("1")),
        ("d2", &long("1000")),
    ] {
        retrying(&mut story, id, message);
    }
    attempt(
        &mut story,
        "e1",
        step("ship"),
        retryable(&long("1")),
        vec![],
    );
    for (id, code, message) in [
        ("f1", "NO", "expired"),
        ("f2", "NO", "stolen"),
        ("g1", "LIMIT", "stolen"),
    ] {
        let fails = vec![failure(code, &format!("charge: {message}"))];
        attempt(
            &mut story,
            id,
            step("charge"),
            terminal(code, message),
            fails,
        );
    }
    let expected = ["a2 a1", "b1", "c2 c1", "d2 d1", "e1", "f2 f1", "g1"];
    assert_eq!(runs_by_cause(&story, &Reader::default()), expected);
}

#[test]
fn a_run_counts_once_however_many_of_its_items_fail() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(
        &mut driver,
        vec![],
        vec![OperationKind::Map(Box::new(map(3, 3)))],
    );
    let results = vec![driver.failed(1), driver.failed(2)];
    story.advance(&mut driver, results, vec![]);
    let (.., group) = causes(&story, &Reader::default()).remove(0);
    assert_eq!((group.count, group.retrying), (1, 1));
}

#[test]
fn a_run_has_failed_in_the_step_whose_error_it_returns() {
    for (returned, expected) in [
        (failure("NO", "charge: no"), Some("charge")),
        (failure("NO", "in other words"), Some("ship")),
        (failure("OWN", "charge: no"), None),
    ] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let steps = ["charge", "ship"].map(|name| OperationKind::Step(step(name)));
        story.advance(&mut driver, vec![], steps.into());
        let results = [0, 1].map(|step| driver.result(step, terminal("NO", "no")));
        story.advance(&mut driver, results.into(), vec![returned]);
        assert_eq!(story.status(&id), Status::Failed);
        assert_eq!(error_of(&story, &id).step, expected.map(name));
    }
}

#[test]
fn nothing_that_a_reader_without_payloads_gets_depends_on_what_a_message_quotes() {
    let mut story = Story::new();
    retrying(&mut story, "one", r#"bad card "4242" of "ada" is "stolen""#);
    retrying(&mut story, "two", r#"bad card "a"secret"b""#);
    let (operator, viewer) = (
        Reader::default(),
        Reader {
            hides_quotes: true,
            ..Reader::default()
        },
    );
    assert_eq!(runs_by_cause(&story, &operator), ["one", "two"]);
    let (runs, key, group) = causes(&story, &viewer).remove(0);
    assert_eq!((&*runs, &*group.message), ("two one", "bad card …"));
    assert_eq!(listed(&story, &with_cause(key, &operator)), runs);
    for (_, guessed, _) in causes(&story, &operator) {
        assert_eq!(listed(&story, &with_cause(guessed, &viewer)), runs);
    }
    for (text, expected) in [("bad card", "two one"), ("4242", ""), ("secret", "")] {
        let filter = Filter {
            text: Some(text.to_owned()),
            reader: viewer.clone(),
            ..Filter::default()
        };
        assert_eq!(listed(&story, &filter), expected, "{text}");
    }
}
