//! Warnings: what was left out of a run, for the people who look at it.

use holdfast_scheduler::{bounds, levels, values::attribute::Attribute, views::AnyRun};

use super::*;

/// Sends an Advance of a workflow that has left out this view.
fn leave_out(
    story: &mut Story,
    driver: &mut Driver,
    view: &str,
    next: Vec<OperationKind>,
) -> Reply {
    let mut operations = vec![OperationKind::Record(bytes("\"left out\""))];
    operations.extend(next);
    story.send(ClientCommand::Advance(Advance {
        warnings: vec![Warning::new(&format!("view {view}"), "it is too large")],
        ..driver.next_advance(vec![], operations)
    }))
}

/// Starts a run whose client has left out the attribute `coupon`.
fn start_without_coupon(story: &mut Story, if_ended: IfEnded) -> RunId {
    story.send(ClientCommand::Start(Start {
        warnings: vec![Warning::of_attribute("coupon", "it has 0 bytes")],
        if_ended,
        ..start("order-1", "1")
    }));
    run_id("order-1")
}

fn left_out(story: &Story, id: &RunId) -> Vec<String> {
    let warnings = match story.run(id) {
        AnyRun::Live(run) => run.warnings.clone(),
        AnyRun::Final(run) => run.warnings.clone(),
    };
    let left_out = warnings.into_iter().map(|warning| warning.left_out);
    left_out.collect()
}

#[test]
fn a_run_has_one_warning_for_each_value_that_was_left_out_also_after_its_end() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = start_without_coupon(&mut story, IfEnded::ReturnResult);
    let mut driver = story.drive(&id, worker);
    let waits = vec![wait_for("go", None)];
    leave_out(&mut story, &mut driver, "stage", waits);
    let expected = ["attribute coupon", "view stage"];
    assert_eq!(left_out(&story, &id), expected);
    story.signal(&id, "go", "s1");
    let mut driver = story.drive(&id, worker);
    leave_out(&mut story, &mut driver, "stage", vec![complete()]);
    assert_eq!(story.status(&id), Status::Completed);
    assert_eq!(left_out(&story, &id), expected);
}

#[test]
fn a_repeated_advance_adds_no_warning_and_a_run_keeps_only_the_first_ones() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    for number in 0..=bounds::WARNINGS_PER_RUN_MAX {
        let mut repeated = driver.clone();
        let view = format!("v{number}");
        let first = leave_out(&mut story, &mut driver, &view, vec![]);
        let again = leave_out(&mut story, &mut repeated, &view, vec![]);
        assert_eq!(first, again);
    }
    let all = left_out(&story, &id);
    assert_eq!(all.len(), bounds::WARNINGS_PER_RUN_MAX);
    assert_eq!((all[0].as_str(), all[7].as_str()), ("view v0", "view v7"));
}

#[test]
fn a_run_gets_warnings_about_what_its_function_requests_after_a_cancellation() {
    // The second run is still undoing its step when the warning arrives.
    for (first, status) in [
        (OperationKind::Step(step("charge")), Status::Cancelled),
        (charge(), Status::Undoing),
    ] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![first]);
        let done = driver.done(0);
        story.advance(&mut driver, vec![done], vec![sleep(1_000)]);
        story.cancel(&id);
        assert_eq!(story.status(&id), status);
        let asks_function = |effect: &Effect| match effect {
            Effect::Stop {
                work,
                session,
                fence,
                ..
            } => (work, *session, *fence) == (&Work::Run(id.clone()), worker, driver.fence),
            _ => false,
        };
        assert!(
            story.effects.iter().any(asks_function),
            "{:?}",
            story.effects
        );
        let late = Advance {
            warnings: vec![Warning::new("step tell", "the run was cancelled")],
            ..driver.next_advance(vec![], vec![])
        };
        let reply = story.send(ClientCommand::Advance(late));
        assert_eq!(reply, Reply::Done);
        assert_eq!(left_out(&story, &id), ["step tell"]);
        assert_eq!(story.status(&id), status);
    }
}

#[test]
fn a_new_generation_has_only_its_own_warnings() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    leave_out(&mut story, &mut driver, "stage", vec![complete()]);
    assert_eq!(left_out(&story, &id), ["view stage"]);
    start_without_coupon(&mut story, IfEnded::NewGeneration);
    assert_eq!(left_out(&story, &id), ["attribute coupon"]);
}

#[test]
fn a_ninth_attribute_of_a_workflow_is_left_out_and_its_other_operations_count() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let eight = (0..8).map(|n| (name(&format!("a{n}")), Attribute::Flag(true)));
    story.send(ClientCommand::Start(Start {
        attributes: eight.collect(),
        ..start("order-1", "1")
    }));
    let id = run_id("order-1");
    let mut driver = story.drive(&id, worker);
    let set = |attribute: &str| OperationKind::SetAttribute {
        name: name(attribute),
        value: Attribute::Number(7),
    };
    let view = OperationKind::Publish {
        view: name("stage"),
        value: bytes("1"),
    };
    let operations = vec![set("a9"), set("a1"), view, charge()];
    let reply = story.advance(&mut driver, vec![], operations);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
    let run = story.live_run(&id);
    assert_eq!(run.attributes.len(), 8);
    assert_eq!(run.attributes[&name("a1")], Attribute::Number(7));
    let warning = Warning::of_attribute("a9", "a run has at most 8 attributes");
    assert_eq!(run.warnings, [warning]);
    assert_eq!(
        views::view(&story.rows, &id, &name("stage")),
        Ok(Some(bytes("1")))
    );
}

#[test]
fn until_the_level_rises_runs_have_no_warnings() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    let worker = story.worker("w1");
    let id = start_without_coupon(&mut story, IfEnded::ReturnResult);
    let mut driver = story.drive(&id, worker);
    leave_out(&mut story, &mut driver, "stage", vec![complete()]);
    assert_eq!(story.status(&id), Status::Completed);
    assert!(left_out(&story, &id).is_empty());
}

/// Completes a run that got these signals, and has read one of the name `paid`.
fn complete_with_signals(story: &mut Story, signals: &[&str]) -> Vec<Warning> {
    let worker = story.worker("w1");
    let id = story.start("order-1");
    for (number, signal) in signals.iter().enumerate() {
        story.signal(&id, signal, &format!("s{number}"));
    }
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![wait_for("paid", None)]);
    let too_large = |number| Warning::new(&format!("view v{number}"), "it is too large");
    story.send(ClientCommand::Advance(Advance {
        warnings: (0..bounds::WARNINGS_PER_RUN_MAX).map(too_large).collect(),
        ..driver.next_advance(vec![], vec![complete()])
    }));
    let finished = story.rows.finished(&id).unwrap().unwrap();
    finished.warnings[bounds::WARNINGS_PER_RUN_MAX..].to_vec()
}

#[test]
fn a_run_that_ends_names_its_unread_signals_even_if_it_has_no_room_for_other_warnings() {
    let mut story = Story::new();
    let warnings = complete_with_signals(&mut story, &["paid", "payd", "paid", "payd"]);
    let expected = [
        (
            "unread signal paid",
            "the run ended without reading 1 signal with this name",
        ),
        (
            "unread signal payd",
            "the run ended without reading 2 signals with this name",
        ),
    ];
    assert_eq!(
        warnings,
        expected.map(|(left_out, reason)| Warning::new(left_out, reason))
    );
    let id = run_id("order-1");
    restarts::restart(&mut story, &id, None, "again");
    assert_eq!(left_out(&story, &id).len(), bounds::WARNINGS_PER_RUN_MAX);
}

#[test]
fn unread_signals_with_many_names_are_all_counted() {
    let signals = [
        "paid", "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "j",
    ];
    let warnings = complete_with_signals(&mut Story::new(), &signals);
    assert_eq!(warnings.len(), 8);
    let last = "the run ended without reading 1 signal with this name, and 3 with further names";
    assert_eq!(warnings[7], Warning::new("unread signal h", last));
}

#[test]
fn a_run_has_no_warning_about_signals_if_it_has_read_all_or_the_level_has_not_risen() {
    assert_eq!(complete_with_signals(&mut Story::new(), &["paid"]), []);
    let mut released = Story::with_level(levels::RELEASE_0_2_0);
    assert_eq!(complete_with_signals(&mut released, &["paid", "paid"]), []);
}

#[test]
fn the_function_of_a_run_that_times_out_is_cancelled_once_the_level_has_risen() {
    for (level, is_cancelled) in [
        (levels::RELEASE_0_2_0, false),
        (levels::RELEASE_0_3_0, true),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        story.send(ClientCommand::Start(Start {
            timeout: Some(Millis(1_000)),
            ..start("order-1", "1")
        }));
        let id = run_id("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![wait_for("go", None)]);
        story.wait(1_000).fire_timers();
        assert_eq!(story.status(&id), Status::TimedOut);
        let is_replay = |effect: &Effect| matches!(effect, Effect::MissedCancel(_));
        assert_eq!(story.effects.iter().any(is_replay), is_cancelled);
        let last = story.journal(&id).pop().unwrap();
        assert_eq!(last.cancel.is_some(), is_cancelled);
    }
}
