//! How a finished run is restarted, from the beginning or from one of its steps.

use holdfast_scheduler::{
    levels,
    values::{
        attribute::Attribute,
        run::{OpenOperation, Run},
    },
};

use super::*;

pub fn restart(
    story: &mut Story,
    id: &RunId,
    from: impl Into<Option<StepSelector>>,
    request: &str,
) -> Reply {
    let from = from.into();
    let from = from.map_or(RestartPoint::Beginning, RestartPoint::Step);
    story.send(ClientCommand::RestartRun(RestartRun {
        run: id.clone(),
        from,
        request: RequestId::new(request).unwrap(),
    }))
}

/// Restarts a finished run from the only call of this step.
pub fn restart_from(story: &mut Story, id: &RunId, step: &str) -> Reply {
    restart(story, id, StepSelector::Name(name(step)), "again")
}

fn ship() -> OperationKind {
    OperationKind::Step(step("ship"))
}

fn terminate(story: &mut Story, id: &RunId) {
    let change = story.change(id, "stop");
    let reply = story.send(RunAction::Terminate.command(change));
    assert_eq!(reply, Reply::Changed(Status::Terminated));
}

fn is_second_generation(reply: &Reply) -> bool {
    matches!(
        reply,
        Reply::Started {
            generation: Generation(2),
            created: true,
            ..
        }
    )
}

#[track_caller]
pub fn assert_refused(reply: &Reply, expected: &str) {
    let Reply::Rejected(rejected) = reply else {
        panic!("{reply:?}")
    };
    assert!(rejected.to_string().contains(expected), "{rejected}");
}

#[test]
fn earlier_results_stay_with_their_keys_and_are_undone_if_the_new_generation_fails() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![ship()]);
    assert_refused(&restart_from(&mut story, &id, "ship"), "finished run");
    terminate(&mut story, &id);
    let before = story.journal(&id);
    assert!(is_second_generation(&restart_from(&mut story, &id, "ship")));

    let after = story.journal(&id);
    assert_eq!(after[0], before[0], "the charge is requested as before");
    assert_eq!(after[1].outcomes, before[1].outcomes);
    assert!(
        after[1].operations.is_empty(),
        "the step is requested again"
    );
    let run = story.live_run(&id);
    assert_eq!(run.journal.next_operation, OperationNo(1));
    let kept_bytes = "{}".len() + "\"ok\"".len(); // the input and the output of the charge
    assert_eq!(run.journal.bytes, kept_bytes as u64);
    let generations = [0, 1].map(|operation| run.generation_of(OperationNo(operation)).0);
    assert_eq!(generations, [1, 2]);

    let mut driver = story.drive(&id, worker);
    let reply = story.advance(&mut driver, vec![], vec![ship()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
    let done = driver.done(1);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    story.undo(&id, 0, worker);
    assert_eq!(story.status(&id), Status::Failed);
}

#[test]
fn a_kept_step_is_not_undone_because_the_earlier_generation_wanted_that() {
    for undone in [withdraw(&[0], &[]), undo_to(0)] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![charge()]);
        let done = driver.done(0);
        story.advance(&mut driver, vec![done], vec![charge()]);
        let done = driver.done(1);
        story.advance(&mut driver, vec![done], vec![undone, sleep(1_000)]);
        terminate(&mut story, &id);
        restart(
            &mut story,
            &id,
            StepSelector::Entry(OperationNo(1)),
            "again",
        );
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![complete()]);
        assert_eq!(story.status(&id), Status::Completed);
    }
}

#[test]
fn a_step_whose_undo_has_begun_is_not_kept() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![ship()]);
    let done = driver.done(1);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    // The run is terminated while the undo waits for a worker.
    terminate(&mut story, &id);
    let refused = restart_from(&mut story, &id, "ship");
    assert_refused(&refused, "its undo refund is not pending");
    let reply = restart_from(&mut story, &id, "charge");
    assert!(is_second_generation(&reply), "{reply:?}");
    let run = story.live_run(&id);
    assert_eq!(run.journal.next_operation, OperationNo(0));
    assert!(run.inherited.kept.is_empty());
}

#[test]
fn a_restart_keeps_steps_that_were_undone_and_refuses_undos_that_were_not_finished() {
    for is_finished in [true, false] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![charge(), charge()]);
        let done = driver.done(0);
        story.advance(&mut driver, vec![done], vec![undo_to(0)]);
        let stopped = driver.result(1, AttemptOutcome::Stopped);
        if is_finished {
            story.advance(&mut driver, vec![stopped], vec![]);
            story.undo(&id, 1, worker);
            story.undo(&id, 0, worker);
            driver = story.drive(&id, worker);
            story.advance(&mut driver, vec![], vec![ship()]);
        } else {
            story.advance(&mut driver, vec![stopped], vec![ship()]);
        }
        terminate(&mut story, &id);
        let reply = restart_from(&mut story, &id, "ship");
        if is_finished {
            assert!(is_second_generation(&reply), "{reply:?}");
        } else {
            assert_refused(
                &reply,
                "the undos that entry #2 requested were not finished",
            );
        }
    }
}

#[test]
fn a_restart_from_a_wait_is_refused_with_the_steps_around_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let operations = vec![charge(), sleep(1_000), sleep(1_000), ship()];
    story.advance(&mut driver, vec![], operations);
    terminate(&mut story, &id);
    for (entry, nearest) in [(1, "#0 or #3"), (2, "#0 or #3"), (4, "#3")] {
        let selected = StepSelector::Entry(OperationNo(entry));
        let refused = restart(&mut story, &id, selected, "again");
        let expected = format!("#{entry} is not a step; restart from {nearest}");
        assert_refused(&refused, &expected);
    }
}

#[test]
fn a_kept_timer_has_the_same_time_and_a_kept_sleep_begins_again() {
    for (waited, is_open) in [(999, true), (1_000, false)] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let due = story.now.after(Millis(1_000));
        let timer = OperationKind::Timer(TimerSpec::At(due));
        let operations = vec![timer, sleep(5_000), ship()];
        story.advance(&mut driver, vec![], operations);
        terminate(&mut story, &id);
        let reply = restart_from(story.wait(waited), &id, "ship");
        assert!(is_second_generation(&reply), "{reply:?}");
        let run = story.live_run(&id);
        let timer = run.open.get(&OperationNo(0));
        let expected = is_open.then_some(due);
        assert_eq!(timer.and_then(OpenOperation::next_due), expected);
        let slept = run.open[&OperationNo(1)].next_due();
        assert_eq!(slept, Some(story.now.after(Millis(5_000))));
    }
}

#[test]
fn a_run_that_ended_before_an_upgrade_restarts_only_from_the_beginning() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![ship()]);
    terminate(&mut story, &id);
    story.level = levels::RELEASE_0_1_1;
    let refused = restart_from(&mut story, &id, "ship");
    assert_refused(&refused, "ended before the cluster was upgraded");
    let reply = restart(&mut story, &id, None, "from-the-beginning");
    assert!(is_second_generation(&reply), "{reply:?}");
}

#[test]
fn the_result_of_a_parallel_step_is_kept_even_if_it_came_later() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge(), ship()]);
    terminate(&mut story, &id);
    let refused = restart_from(&mut story, &id, "ship");
    assert_refused(&refused, "has no result; restart from #0");

    let id = story.start("order-2");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge(), ship()]);
    story.advance(&mut driver, vec![], vec![sleep(1_000)]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![]);
    terminate(&mut story, &id);
    assert!(is_second_generation(&restart_from(&mut story, &id, "ship")));
    let last = story.journal(&id).pop().unwrap();
    assert_eq!(
        last.outcomes,
        [(OperationNo(0), Outcome::Done(bytes("\"ok\"")))]
    );
    assert_eq!(story.live_run(&id).undos[0].output_seq, Some(last.seq));
}

#[test]
fn a_wait_that_timed_out_begins_again_with_its_token() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let approval = question("approval", 7, Some(1_000));
    story.advance(&mut driver, vec![], vec![approval, ship()]);
    let done = driver.done(1);
    story.advance(&mut driver, vec![done], vec![]);
    story.wait(2_000).fire_timers();
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("NOT_APPROVED")]);
    assert_eq!(story.status(&id), Status::Failed);
    assert!(is_second_generation(&restart_from(&mut story, &id, "ship")));
    assert!(story.live_run(&id).open.contains_key(&OperationNo(0)));
    let answered = story.resolve(&id, 7, "mia", "true");
    assert!(matches!(answered, Reply::Changed(_)), "{answered:?}");
}

#[test]
fn a_kept_answer_that_cannot_be_read_opens_its_question_again_for_the_whole_timeout() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(Protocol(2), "w1", &[("order", 1)]);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let approval = question("approval", 7, Some(1_000));
    story.advance(&mut driver, vec![], vec![approval]);
    story.resolve(&id, 7, "mia", "{}");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![ship()]);
    terminate(&mut story, &id);
    story.wait(2_000);
    assert!(is_second_generation(&restart_from(&mut story, &id, "ship")));

    let mut driver = story.drive(&id, worker);
    let advance = Advance {
        unreadable: vec![(OperationNo(0), "approved is missing".into())],
        protocol: Protocol(2),
        ..driver.next_advance(vec![], vec![])
    };
    story.send(ClientCommand::Advance(advance));
    let due = story.live_run(&id).open[&OperationNo(0)].next_due();
    assert_eq!(due, Some(story.now.after(Millis(1_000))));
    let answered = story.resolve(&id, 7, "mia", "true");
    assert!(matches!(answered, Reply::Changed(_)), "{answered:?}");
}

#[test]
fn a_repeated_restart_begins_one_generation_and_a_step_is_named_exactly() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![ship()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![ship()]);
    terminate(&mut story, &id);
    assert_refused(&restart_from(&mut story, &id, "ship"), "2 times");
    assert_refused(&restart_from(&mut story, &id, "mail"), "no step mail");
    let entry = || StepSelector::Entry(OperationNo(1));
    let reply = restart(&mut story, &id, entry(), "click");
    assert!(is_second_generation(&reply), "{reply:?}");
    terminate_again(&mut story, &id);
    let repeated = restart(&mut story, &id, entry(), "click");
    let Reply::Started {
        generation,
        created,
        ..
    } = repeated
    else {
        panic!("{repeated:?}")
    };
    assert_eq!((generation, created), (Generation(2), false));
}

fn terminate_again(story: &mut Story, id: &RunId) {
    let change = story.change(id, "stop-again");
    story.send(RunAction::Terminate.command(change));
}

#[test]
fn a_restart_from_the_beginning_has_the_same_input_and_an_empty_journal() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    assert_refused(&restart(&mut story, &id, None, "early"), "finished run");
    terminate(&mut story, &id);
    let reply = restart(&mut story, &id, None, "again");
    assert!(is_second_generation(&reply), "{reply:?}");
    assert!(story.journal(&id).is_empty());
    let input = story.rows.input(&id, Generation(2)).unwrap();
    assert_eq!(input, Some(bytes("1")));
    let repeated = restart(&mut story, &id, None, "again");
    assert!(matches!(repeated, Reply::Started { created: false, .. }));
    let other = restart_from(&mut story, &id, "charge");
    assert_refused(&other, "already used for another request");
}

#[test]
fn a_restarted_run_keeps_everything_that_its_start_has_said() {
    let mut story = Story::new();
    story.worker("w1");
    let id = run_id("order-1");
    story.send(ClientCommand::Start(Start {
        value_digest: Some(Digest(7)),
        timeout: Some(Millis(60_000)),
        attributes: vec![(name("customer"), Attribute::Number(7))],
        warnings: vec![Warning::of_attribute("coupon", "it has 0 bytes")],
        parent: Some(ParentSpan([7; 25])),
        ..start("order-1", "1")
    }));
    let first = story.live_run(&id);
    terminate(&mut story, &id);
    restart(&mut story, &id, None, "again");
    let expected = Run {
        generation: Generation(2),
        ..Run::clone(&first)
    };
    assert_eq!(*story.live_run(&id), expected);
}

#[test]
fn the_key_of_a_start_can_be_used_for_a_restart_too() {
    let mut story = Story::new();
    story.worker("w1");
    let id = run_id("order-1");
    let with_key = ClientCommand::Start(Start {
        request: Some(RequestId::new("click").unwrap()),
        ..start("order-1", "1")
    });
    story.send(with_key.clone());
    terminate(&mut story, &id);
    let restarted = restart(&mut story, &id, None, "click");
    assert!(is_second_generation(&restarted), "{restarted:?}");
    let repeated = story.send(with_key);
    assert!(matches!(repeated, Reply::Started { created: false, .. }));
}

#[test]
fn a_restarted_run_has_its_time_limit_again_from_its_new_start() {
    let limit = Millis(1_000);
    // A run that began at an earlier level only remembers when it times out.
    for (level, delay) in [(levels::RELEASE_0_1_0, 0), (levels::RELEASE_0_1_1, 9_000)] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = run_id("order-1");
        story.send(ClientCommand::Start(Start {
            at: Some(story.now.after(Millis(delay))),
            timeout: Some(limit),
            ..start("order-1", "1")
        }));
        story.wait(delay).fire_timers();
        story.level = levels::RELEASE_0_1_1;
        for from in [Some(StepSelector::Name(name("ship"))), None] {
            let mut driver = story.drive(&id, worker);
            story.advance(&mut driver, vec![], vec![ship()]);
            let request = format!("stop-{}", story.last_index);
            story.send(RunAction::Terminate.command(story.change(&id, &request)));
            story.wait(700);
            let reply = restart(&mut story, &id, from, &request);
            assert!(matches!(reply, Reply::Started { created: true, .. }));
            let due = story.live_run(&id).time_limit.due;
            assert_eq!(due, Some(story.now.after(limit)));
        }
    }
}
