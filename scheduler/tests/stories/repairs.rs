//! How a failed run is restarted from what has failed, and what happens again then.

use holdfast_scheduler::{
    commands::restarts::restart_run::plan::preview_restart,
    levels::{RELEASE_0_1_1, RELEASE_0_2_0},
    values::{
        ended_operations::{EffectState, RepeatedEffect},
        run::KeySource,
    },
};

use super::{
    completed_children::complete_with_step,
    maps::{granted, map},
    restarts::assert_refused,
    *,
};

fn mail() -> OperationKind {
    OperationKind::Step(step("mail"))
}

fn refused() -> AttemptOutcome {
    AttemptOutcome::Terminal {
        code: "NO_SUCH_ADDRESS".into(),
        message: "550".into(),
    }
}

/// A step that gives up after its first attempt, which may have had its effect.
fn without_answer(name: &str) -> StepSpec {
    StepSpec {
        retry: RetryPolicy {
            max_attempts: Some(1),
            give_up: GiveUp::Fail,
            ..RetryPolicy::default()
        },
        ..step(name)
    }
}

fn repair(story: &mut Story, id: &RunId) -> Reply {
    let request = story.next_request();
    story.send(ClientCommand::RestartRun(RestartRun {
        run: id.clone(),
        from: RestartPoint::Failure,
        request,
    }))
}

#[track_caller]
fn repaired(story: &mut Story, id: &RunId) {
    let reply = repair(story, id);
    assert!(
        matches!(reply, Reply::Started { created: true, .. }),
        "{reply:?}"
    );
}

/// Returns what a restart would repeat: names, states, first entries and counts.
fn preview(story: &Story, id: &RunId, from: &RestartPoint) -> Vec<(String, EffectState, u32, u32)> {
    let preview = preview_restart(&story.rows, id, from).unwrap().unwrap();
    let effects = preview.repeated.into_iter();
    effects
        .map(
            |RepeatedEffect {
                 name,
                 state,
                 first,
                 count,
                 ..
             }| (name.to_string(), state, first.0, count),
        )
        .collect()
}

fn effect(
    name: &str,
    state: EffectState,
    first: u32,
    count: u32,
) -> (String, EffectState, u32, u32) {
    (name.to_owned(), state, first, count)
}

fn source(generation: u32, operation: u32) -> KeySource {
    KeySource {
        generation: Generation(generation),
        operation: OperationNo(operation),
        named: None,
        owner: None,
    }
}

/// Requests operations again, under the keys that they had.
fn request_again(story: &mut Story, driver: &mut Driver, again: Vec<(u32, OperationKind)>) {
    let (numbers, kinds): (Vec<u32>, Vec<OperationKind>) = again.into_iter().unzip();
    let mut advance = driver.next_advance(vec![], kinds);
    for (operation, number) in advance.operations.iter_mut().zip(numbers) {
        operation.key.name = format!("op{number}").as_str().into();
    }
    let reply = story.send(ClientCommand::Advance(advance));
    let Reply::Advanced(advanced) = reply else {
        panic!("{reply:?}")
    };
    driver.grants.extend(advanced.grants);
}

#[test]
fn of_many_parallel_steps_only_the_one_that_failed_runs_again() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![mail(), mail(), mail(), mail()]);
    let results = vec![driver.done(3), driver.result(1, refused()), driver.done(0)];
    story.advance(&mut driver, results, vec![]);
    story.advance(&mut driver, vec![], vec![fail("NO_SUCH_ADDRESS")]);
    // The workflow has failed already, but the mail was sent.
    let late = driver.done(2);
    story.advance(&mut driver, vec![late], vec![]);
    assert_eq!(story.status(&id), Status::Failed);
    let again = preview(&story, &id, &RestartPoint::Failure);
    assert_eq!(again, [effect("mail", EffectState::Failed, 1, 1)]);

    repaired(&mut story, &id);
    let rows = story.journal(&id);
    let kept = rows.iter().flat_map(|row| &row.operations);
    assert!(kept.map(|operation| operation.number.0).eq([0, 2, 3]));
    let results = rows.iter().flat_map(|row| &row.outcomes);
    let mut results: Vec<u32> = results.map(|(operation, _)| operation.0).collect();
    results.sort_unstable();
    assert_eq!(results, [0, 2, 3]);
    assert!(story.live_run(&id).open.is_empty());

    let mut driver = story.drive(&id, worker);
    request_again(&mut story, &mut driver, vec![(1, mail())]);
    assert_eq!(granted(&driver), [4]);
    assert_eq!(driver.grants[0].key_source, None, "it was refused for good");
    let done = driver.done(4);
    story.advance(&mut driver, vec![done], vec![complete()]);
    assert_eq!(story.status(&id), Status::Completed);
}

#[test]
fn a_map_goes_on_with_the_items_that_have_no_output() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(
        &mut driver,
        vec![],
        vec![OperationKind::Map(Box::new(map(6, 4)))],
    );
    let results = vec![driver.done(1), driver.done(3), driver.result(2, refused())];
    story.advance(&mut driver, results, vec![]);
    let stopped = driver.result(4, AttemptOutcome::Stopped);
    story.advance(&mut driver, vec![stopped], vec![]);
    story.advance(&mut driver, vec![], vec![fail("NO_SUCH_ADDRESS")]);
    let again = preview(&story, &id, &RestartPoint::Failure);
    assert!(
        again.contains(&effect("mail", EffectState::Failed, 0, 1)),
        "{again:?}"
    );
    let named = preview_restart(&story.rows, &id, &RestartPoint::Failure);
    let effects = named.unwrap().unwrap().repeated.into_iter();
    assert!(effects.flat_map(|effect| effect.failed_items).eq([1]));
    assert!(
        again
            .iter()
            .all(|(_, state, ..)| *state != EffectState::Done)
    );

    repaired(&mut story, &id);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![]);
    let mut items = granted(&driver);
    items.sort_unstable();
    assert_eq!(items, [2, 4, 5, 6]);
    let run = story.live_run(&id);
    assert_eq!(
        run.key_source(OperationNo(2)),
        source(2, 2),
        "refused for good"
    );
    assert_eq!(
        run.key_source(OperationNo(4)),
        source(1, 4),
        "it was stopped"
    );
    let results = items.iter().map(|item| driver.done(*item)).collect();
    let reply = story.advance(&mut driver, results, vec![]);
    let Reply::Advanced(advanced) = reply else {
        panic!("{reply:?}")
    };
    let done = Outcome::Done(bytes(r#"{"done":6,"failed":0}"#));
    assert_eq!(advanced.deliveries[0].outcomes, [(OperationNo(0), done)]);
}

#[test]
fn what_the_workflow_requested_after_it_had_seen_a_failure_is_dropped() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![mail(), mail()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![mail()]); // it follows from a success
    let failed = driver.result(1, refused());
    story.advance(&mut driver, vec![failed], vec![mail()]); // the failure is not seen yet
    story.advance(&mut driver, vec![], vec![OperationKind::Step(step("ship"))]);
    let done = [2, 3, 4].map(|operation| driver.done(operation));
    story.advance(&mut driver, done.into(), vec![fail("NO")]);
    let again = preview(&story, &id, &RestartPoint::Failure);
    let shipped = effect("ship", EffectState::Done, 4, 1);
    assert_eq!(again, [effect("mail", EffectState::Failed, 1, 1), shipped]);
    repaired(&mut story, &id);
    assert_eq!(story.live_run(&id).journal.next_operation, OperationNo(4));
}

#[test]
fn what_was_undone_runs_again_with_everything_that_followed_from_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![mail()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![charge()]);
    let done = driver.done(1);
    story.advance(&mut driver, vec![done], vec![mail()]);
    let done = driver.done(2);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    story.undo(&id, 1, worker);
    let again = preview(&story, &id, &RestartPoint::Failure);
    let charged = effect("charge", EffectState::Undone, 1, 1);
    assert_eq!(again, [charged, effect("mail", EffectState::Done, 2, 1)]);

    repaired(&mut story, &id);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    assert_eq!(driver.grants[0].key_source, None, "another charge");
    assert!(
        story
            .live_run(&id)
            .undos
            .iter()
            .map(|undo| undo.operation.0)
            .eq([1])
    );
}

#[test]
fn a_step_without_a_clear_answer_keeps_its_key_through_all_restarts() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let ship = || OperationKind::Step(without_answer("ship"));
    for generation in 1..4 {
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![charge()]);
        let done = driver.done(0);
        story.advance(&mut driver, vec![done], vec![ship()]);
        let kept = driver.grants[1].key_source.clone();
        assert_eq!(kept, (generation > 1).then(|| source(1, 1)));
        let gave_up = driver.failed(1);
        story.advance(&mut driver, vec![gave_up], vec![]);
        story.advance(&mut driver, vec![], vec![fail("GAVE_UP")]);
        story.undo(&id, 0, worker);
        repaired(&mut story, &id);
    }
    // With another input, it is another effect.
    let mut driver = story.drive(&id, worker);
    let mut advance = driver.next_advance(vec![], vec![charge(), ship()]);
    advance.operations[1].digest = Digest(7);
    if let OperationKind::Step(step) = &mut advance.operations[1].kind {
        step.input = "7".into();
    }
    let Reply::Advanced(advanced) = story.send(ClientCommand::Advance(advance)) else {
        panic!("the run is driven")
    };
    assert_eq!(advanced.grants[1].key_source, None);
}

#[test]
fn a_step_that_can_be_looked_up_is_looked_up_before_it_runs_again() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let pay = || {
        OperationKind::Step(StepSpec {
            certainty: Certainty::Reconcile(name("find")),
            undo: Some(name("refund")),
            ..step("charge")
        })
    };
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![pay()]);
    story.send(RunAction::Terminate.command(story.change(&id, "stop")));
    let stopped = driver.result(0, AttemptOutcome::Stopped);
    story.advance(&mut driver, vec![stopped], vec![]);
    assert_eq!(story.status(&id), Status::Terminated);
    repaired(&mut story, &id);

    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![pay()]);
    assert!(driver.grants.is_empty(), "the probe comes first");
    let probe = Work::Step(id.clone(), OperationNo(0));
    assert_eq!(story.grant(probe, worker), Reply::Done);
    let fence = story.granted_fence();
    story.report(&id, 0, fence, AttemptOutcome::Done(bytes("7")));
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("NO")]);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Failed);
}

#[test]
fn a_restart_from_what_has_failed_is_refused_if_nothing_has_or_no_result_can_be_kept() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    assert_refused(&repair(&mut story, &id), "finished run");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![mail()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("REJECTED")]);
    let expected = "no step of it has failed or was undone; restart it from a step, such as #0, or from the beginning";
    assert_refused(&repair(&mut story, &id), expected);

    let id = story.start("order-2");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![mail()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fold("1")]);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    let expected = "its journal is folded or deleted, or it ended before the cluster was upgraded; restart it from the beginning";
    assert_refused(&repair(&mut story, &id), expected);
}

#[test]
fn a_run_that_has_failed_because_nobody_answered_asks_again() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![mail()]);
    let done = driver.done(0);
    let approval = question("approval", 7, Some(1_000));
    story.advance(&mut driver, vec![done], vec![approval]);
    story.wait(2_000).fire_timers();
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("NOT_APPROVED")]);
    repaired(&mut story, &id);
    assert!(story.live_run(&id).open.contains_key(&OperationNo(1)));
}

#[test]
fn a_child_that_was_undone_begins_again_and_one_that_a_person_has_repaired_does_not() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let children = || vec![(0, child("book")), (1, child("fly"))];
    let requested = children().into_iter().map(|(_, child)| child).collect();
    story.advance(&mut driver, vec![], requested);
    complete_with_step(&mut story, "book", worker);
    let mut fly = story.drive(&run_id("fly"), worker);
    story.advance(&mut fly, vec![], vec![fail("FULL")]);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("FULL")]);
    story.undo(&run_id("book"), 0, worker);
    assert_eq!(story.status(&id), Status::Failed);
    let again = preview(&story, &id, &RestartPoint::Failure);
    let undone = effect("order", EffectState::Undone, 0, 1);
    assert_eq!(again, [undone, effect("order", EffectState::Failed, 1, 1)]);

    let beginning = RestartRun {
        run: run_id("fly"),
        from: RestartPoint::Beginning,
        request: story.next_request(),
    };
    story.send(ClientCommand::RestartRun(beginning));
    let children_in_preview = |story: &Story| {
        let preview = preview_restart(&story.rows, &id, &RestartPoint::Failure);
        let preview = preview.unwrap().unwrap();
        let repeated = preview.repeated.into_iter();
        let repeated = repeated.filter_map(|effect| effect.child).collect();
        [repeated, preview.kept_children, preview.open_children]
    };
    let (book, fly) = (|| vec![run_id("book")], || vec![run_id("fly")]);
    assert_eq!(children_in_preview(&story), [book(), vec![], fly()]);
    complete_with_step(&mut story, "fly", worker);
    assert_eq!(children_in_preview(&story), [book(), fly(), vec![]]);
    repaired(&mut story, &id);
    let mut driver = story.drive(&id, worker);
    request_again(&mut story, &mut driver, children());
    assert_eq!(story.status(&run_id("book")), Status::Ready);
    assert_eq!(story.status(&run_id("fly")), Status::Completed);
    let last = story.journal(&id).pop().unwrap();
    assert!(matches!(
        last.outcomes[..],
        [(OperationNo(1), Outcome::Done(_))]
    ));
}

#[test]
fn a_command_in_a_refusal_quotes_an_id_with_spaces() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order 1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("NO")]);
    let from = RestartPoint::Step(StepSelector::Name(name("ship")));
    let no_step = preview_restart(&story.rows, &id, &from)
        .unwrap()
        .unwrap_err();
    let command = "`holdfast run show --journal 'order 1'`";
    assert!(no_step.to_string().contains(command), "{no_step}");
    let why = "has ended".to_owned();
    let spent = Rejected::TokenSpent { run: id, why }.to_string();
    assert!(
        spent.contains("`holdfast run explain 'order 1'`"),
        "{spent}"
    );
}

#[test]
fn every_restart_can_name_what_it_repeats() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![mail(), mail()]);
    let done = vec![driver.done(0), driver.done(1)];
    story.advance(&mut driver, done, vec![OperationKind::Step(step("ship"))]);
    story.send(RunAction::Terminate.command(story.change(&id, "stop")));
    let stopped = driver.result(2, AttemptOutcome::Stopped);
    story.advance(&mut driver, vec![stopped], vec![]);
    let ship = || effect("ship", EffectState::Unclear, 2, 1);
    let all = preview(&story, &id, &RestartPoint::Beginning);
    assert_eq!(all, [effect("mail", EffectState::Done, 0, 2), ship()]);
    let from_ship = RestartPoint::Step(StepSelector::Name(name("ship")));
    assert_eq!(preview(&story, &id, &from_ship), [ship()]);
    assert_eq!(preview(&story, &id, &RestartPoint::Failure), [ship()]);
}

#[test]
fn a_panic_has_its_own_code_and_a_restart_notes_the_failure_only_from_the_third_level_on() {
    for (level, code, notes) in [
        (RELEASE_0_1_1, "GAVE_UP", 0),
        (RELEASE_0_2_0, "PANICKED", 1),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let charge = OperationKind::Step(without_answer("charge"));
        story.advance(&mut driver, vec![], vec![charge]);
        let panic = driver.result(0, AttemptOutcome::Panicked("overflow".into()));
        story.advance(&mut driver, vec![panic], vec![]);
        story.advance(&mut driver, vec![], vec![fail("BUG")]);
        let mut outcomes = story.journal(&id).into_iter().flat_map(|row| row.outcomes);
        let (_, outcome) = outcomes.next().unwrap();
        assert!(
            matches!(&outcome, Outcome::Failed { code: seen, .. } if seen == code),
            "{outcome:?}"
        );

        let request = story.next_request();
        story.send(ClientCommand::RestartRun(RestartRun {
            run: id.clone(),
            from: RestartPoint::Beginning,
            request,
        }));
        assert_eq!(story.journal(&id).len(), notes);
    }
}
