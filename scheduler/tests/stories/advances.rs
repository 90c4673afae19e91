//! Which Advances are accepted, and what they and other commands leave behind, even after a panic.

use holdfast_scheduler::{commands::advance::step_input, levels, values::run::RunPart};

use super::{call_memory::record, *};

#[test]
fn the_reply_to_an_advance_has_only_deliveries_that_the_driver_has_not_seen() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let waits = vec![wait_for("a", None), wait_for("b", None), charge()];
    story.advance(&mut driver, vec![], waits);
    story.signal(&id, "a", "s1");
    story.signal(&id, "b", "s2");
    driver.seen = 1;
    let Reply::Advanced(advanced) = story.advance(&mut driver, vec![], vec![]) else {
        panic!("the Advance was refused")
    };
    let numbers = advanced.deliveries.iter().map(|row| row.delivery);
    assert_eq!(numbers.collect::<Vec<_>>(), [Some(DeliveryNo(2))]);
    assert_eq!(advanced.outcome, AdvanceOutcome::GoesOn);
}

#[test]
fn an_advance_from_one_step_to_the_next_writes_no_row_of_an_index() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let seq = story.live_run(&id).journal.next_seq;
    let done = driver.done(0);
    let next = driver.next_advance(vec![done], vec![charge()]);
    let rows = record(&story, ClientCommand::Advance(next));
    let journal = Key::Journal(id.clone(), Generation(1), seq);
    assert_eq!(rows.written, [Key::Run(id), journal]);
}

#[test]
fn a_drive_goes_on_while_its_worker_has_more_operations_to_send() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let first = Advance {
        more: true,
        ..driver.next_advance(vec![], vec![sleep(1_000)])
    };
    let reply = story.send(ClientCommand::Advance(first));
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
    let reply = story.advance(&mut driver, vec![], vec![sleep(2_000)]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
}

#[test]
fn an_advance_that_skips_a_number_is_refused() {
    type Change = fn(&mut Advance);
    let changes: [(Change, &str); 3] = [
        (|advance| advance.number.0 += 1, "1 comes next"),
        (|advance| advance.seen.0 += 1, "delivery 1 of run order-1"),
        (
            |advance| advance.operations[0].number.0 += 1,
            "intent 0 comes next, not 1",
        ),
    ];
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let driver = story.drive(&id, worker);
    for (change, expected) in changes {
        let mut advance = driver.clone().next_advance(vec![], vec![charge()]);
        change(&mut advance);
        let reply = story.send(ClientCommand::Advance(advance));
        let Reply::Rejected(Rejected::Invalid(why)) = reply else {
            panic!("{reply:?}")
        };
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn nothing_can_follow_the_end_of_a_run() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let reply = story.advance(&mut driver, vec![], vec![complete(), charge()]);
    assert!(
        matches!(reply, Reply::Rejected(Rejected::Invalid(_))),
        "{reply:?}"
    );
}

#[test]
fn a_published_value_can_be_read_until_a_new_generation_begins() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let publish = OperationKind::Publish {
        view: name("stage"),
        value: bytes("\"shipped\""),
    };
    story.advance(&mut driver, vec![], vec![publish, complete()]);
    let stage = |story: &Story| story.rows.view(&id, &name("stage")).unwrap();
    assert_eq!(stage(&story), Some(bytes("\"shipped\"")));
    story.send(ClientCommand::Start(Start {
        if_ended: IfEnded::NewGeneration,
        ..start("order-1", "1")
    }));
    assert_eq!(stage(&story), None);
}

#[test]
fn a_run_that_panics_three_times_without_completing_a_step_is_quarantined() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let panic_again = |story: &mut Story| {
        let mut driver = story.drive(&id, worker);
        let failure = Some(WorkflowFailure::Panicked("index out of bounds".into()));
        let advance = driver.next_advance(vec![], vec![]);
        story.send(ClientCommand::Advance(Advance { failure, ..advance }));
        story.status(&id)
    };
    assert_eq!(panic_again(&mut story), Status::Ready);
    assert_eq!(panic_again(&mut story), Status::Ready);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![sleep(1_000)]);
    story.wait(1_000).fire_timers();
    assert_eq!(panic_again(&mut story), Status::Ready);
    assert_eq!(panic_again(&mut story), Status::Ready);
    assert_eq!(panic_again(&mut story), Status::Quarantined);
    let why = story.explain(&id);
    assert!(why.contains("panicked 3 times"), "{why}");
    story.send(RunAction::Resume.command(story.change(&id, "r")));
    assert_eq!(panic_again(&mut story), Status::Ready, "counted anew");
}

#[test]
fn a_command_that_breaks_a_rule_changes_nothing_and_quarantines_its_run() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let publish = |value| OperationKind::Publish {
        view: name("stage"),
        value: bytes(value),
    };
    story.advance(&mut driver, vec![], vec![publish("1"), charge()]);
    let before = story.journal(&id);
    // With this row, the next step gets the number of the first one, which is still open.
    let mut run = Arc::unwrap_or_clone(story.live_run(&id));
    run.journal
        .forge(|journal| journal.next_operation = OperationNo(0));
    let key = Key::Run(id.clone());
    story.rows.put(key, Row::Run(Arc::new(run)));
    driver.next_operation = 0;
    let reply = story.advance(&mut driver, vec![], vec![publish("2"), charge()]);
    assert_eq!(reply, Reply::Quarantined);
    assert_eq!(story.status(&id), Status::Quarantined);
    assert_eq!(story.journal(&id), before);
    let published = story.rows.view(&id, &name("stage")).unwrap();
    assert_eq!(published, Some(bytes("1")));
    let why = story.explain(&id);
    assert!(why.contains("broke a rule of Holdfast"), "{why}");
}

#[test]
fn signals_that_no_wait_has_taken_are_deleted_when_the_run_ends() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    story.signal(&id, "late", "s1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    let is_signal = |(key, _): (&Key, &Row)| matches!(key, Key::Signal(..));
    assert!(!story.rows.iter().any(is_signal));
}

#[test]
fn an_entry_with_an_earlier_time_does_not_set_the_clock_back() {
    let mut story = Story::new();
    story.worker("w1");
    let earlier = story.now;
    story.wait(60_000);
    story.send(ClientCommand::Noop(bytes("")));
    let latest = std::mem::replace(&mut story.now, earlier);
    let id = story.start("order-1");
    assert_eq!(story.live_run(&id).started, latest);
}

#[test]
fn the_input_of_a_step_is_in_the_journal_row_that_has_its_operation() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let steps = ["1", "2"].map(|input| {
        OperationKind::Step(StepSpec {
            input: bytes(input),
            ..step("charge")
        })
    });
    story.advance(&mut driver, vec![], steps.into());
    let row = story.journal(&id).pop().unwrap();
    let inputs = [0, 1, 2].map(|operation| step_input(&row, OperationNo(operation)));
    assert_eq!(inputs, [Some(bytes("1")), Some(bytes("2")), None]);
}

#[test]
fn an_advance_from_a_lost_lease_changes_nothing() {
    let mut story = Story::new();
    let (a, b) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut lost = story.drive(&id, a);
    story.advance(&mut lost, vec![], vec![charge()]);
    story.lose_worker(a);
    let current = story.drive(&id, b);
    assert!(current.fence > lost.fence);
    let before = story.rows.clone();
    let done = lost.done(0);
    let reply = story.advance(&mut lost, vec![done], vec![complete()]);
    assert_eq!(reply, Reply::Rejected(Rejected::StaleFence(lost.fence)));
    assert_eq!(story.rows, before);
}

#[test]
fn an_advance_with_an_old_fence_is_still_refused_after_the_run_has_ended() {
    let mut story = Story::new();
    let (a, b) = (story.worker("a"), story.worker("b"));
    let id = story.start("order-1");
    let mut first = story.drive(&id, a);
    let advance = first.next_advance(vec![], vec![charge()]);
    story.send(ClientCommand::Advance(advance.clone()));
    story.lose_worker(a);
    story.drive(&id, b);
    let stale = Reply::Rejected(Rejected::StaleFence(first.fence));
    assert_eq!(story.send(ClientCommand::Advance(advance.clone())), stale);
    let change = story.change(&id, "t");
    story.send(RunAction::Terminate.command(change));
    assert_eq!(story.send(ClientCommand::Advance(advance)), stale);
}

#[test]
fn a_repeated_advance_gets_the_first_answer_with_only_live_grants() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let advance = driver.next_advance(vec![], vec![charge(), charge()]);
    let first = story.send(ClientCommand::Advance(advance.clone()));
    let before = story.rows.clone();
    assert_eq!(story.send(ClientCommand::Advance(advance.clone())), first);
    assert_eq!(story.rows, before);
    let Reply::Advanced(advanced) = first else {
        panic!()
    };
    let work = Work::Step(id.clone(), OperationNo(0));
    story.propose(LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
        work,
        fence: advanced.grants[0].fence,
    }));
    let Reply::Advanced(again) = story.send(ClientCommand::Advance(advance)) else {
        panic!()
    };
    assert_eq!(again.grants, advanced.grants[1..]);
}

#[test]
fn a_repeat_of_the_last_advance_gets_the_same_reply_after_the_run_has_ended() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let advance = driver.next_advance(vec![], vec![complete()]);
    let first = story.send(ClientCommand::Advance(advance.clone()));
    assert_eq!(story.status(&id), Status::Completed);
    assert_eq!(story.send(ClientCommand::Advance(advance)), first);
}

#[test]
fn a_repeated_advance_gets_the_deliveries_of_the_first_reply_and_no_later_ones() {
    for level in [levels::RELEASE_0_1_0, levels::RELEASE_0_1_1] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let [a, b, c] = ["a", "b", "c"].map(|signal| wait_for(signal, None));
        let operations = vec![a, b, c, charge()];
        story.advance(&mut driver, vec![], operations);
        story.signal(&id, "a", "s1");
        story.signal(&id, "b", "s2");
        let advance = ClientCommand::Advance(driver.next_advance(vec![], vec![]));
        let first = story.send(advance.clone());
        let Reply::Advanced(advanced) = &first else {
            panic!("{first:?}")
        };
        assert_eq!(advanced.deliveries.len(), 2);
        let last = story.live_run(&id).driver.last_advance.clone().unwrap();
        let stored = last.reply.deliveries.len();
        assert_eq!(stored, if level == levels::RELEASE_0_1_0 { 2 } else { 0 });

        story.signal(&id, "c", "s3");
        assert_eq!(story.send(advance.clone()), first);
        story.send(RunAction::Terminate.command(story.change(&id, "t")));
        assert_eq!(story.status(&id), Status::Terminated);
        assert_eq!(story.send(advance), first);
    }
}

/// A replay shows the output of a step after the deliveries that this names.
#[test]
fn an_advance_has_seen_the_deliveries_to_earlier_drivers() {
    for (level, to_earlier) in [(levels::RELEASE_0_1_0, 0), (levels::RELEASE_0_1_1, 1)] {
        let mut story = Story::with_level(level);
        let (lost, next) = (story.worker("lost"), story.worker("next"));
        let id = story.start("order-1");
        let mut driver = story.drive(&id, lost);
        let [a, b] = ["a", "b"].map(|signal| wait_for(signal, None));
        story.advance(&mut driver, vec![], vec![a, b, charge(), charge()]);
        story.signal(&id, "a", "s1");
        story.lose_worker(lost);

        let mut driver = story.drive(&id, next);
        let done = driver.done(2);
        story.advance(&mut driver, vec![done], vec![]);
        let seen = |story: &Story| story.journal(&id).pop().unwrap().seen;
        assert_eq!(seen(&story), Some(DeliveryNo(to_earlier)));

        story.signal(&id, "b", "s2");
        let done = driver.done(3);
        story.advance(&mut driver, vec![done], vec![]);
        assert_eq!(
            seen(&story),
            Some(DeliveryNo(0)),
            "it has not seen this one"
        );
    }
}

#[test]
fn an_ending_is_refused_while_deliveries_wait_and_all_else_is_kept() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let kinds = vec![wait_for("approval", None), charge()];
    story.advance(&mut driver, vec![], kinds);
    story.signal(&id, "approval", "s1");
    let done = driver.done(1);
    let reply = story.advance(&mut driver, vec![done], vec![complete()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::DeliveriesWait);
    assert_eq!(driver.seen, 1);
    driver.next_operation -= 1; // the operation that ends the run was not applied
    let reply = story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
}

#[test]
fn an_advance_that_has_seen_less_than_the_one_before_is_refused() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![wait_for("a", None), charge()]);
    story.signal(&id, "a", "s1");
    driver.seen = 1;
    story.advance(&mut driver, vec![], vec![wait_for("b", None)]);
    driver.seen = 0;
    let reply = story.advance(&mut driver, vec![], vec![]);
    let Reply::Rejected(Rejected::Invalid(why)) = reply else {
        panic!("{reply:?}")
    };
    assert!(why.contains("had seen delivery"), "{why}");
}

#[test]
fn the_steps_after_an_output_that_does_not_count_are_refused() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.propose(LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
        work: Work::Step(id.clone(), OperationNo(0)),
        fence: done.fence,
    }));
    let ship = OperationKind::Step(step("ship"));
    let reply = story.advance(&mut driver, vec![done], vec![ship]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Superseded);
    assert_eq!(story.live_run(&id).journal.next_operation, OperationNo(1));
    assert_eq!(
        story.status(&id),
        Status::Ready,
        "another driver replays it"
    );
}

#[test]
fn a_late_output_does_not_end_the_leases_on_other_steps() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let ship = StepSpec {
        certainty: Certainty::AtMostOnce,
        ..step("ship")
    };
    let both = vec![charge(), OperationKind::Step(ship)];
    story.advance(&mut driver, vec![], both);
    let late = driver.done(0);
    story.propose(LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
        work: Work::Step(id.clone(), OperationNo(0)),
        fence: late.fence,
    }));
    let reply = story.advance(&mut driver, vec![late], vec![]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Interrupted);
    let shipped = driver.done(1);
    let reply = story.advance(&mut driver, vec![shipped], vec![]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
    assert_eq!(
        story.status(&id),
        Status::Ready,
        "another driver replays it"
    );
}

#[test]
fn a_run_that_was_paused_and_resumed_during_a_step_is_not_woken_after_its_drive() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    story.send(RunAction::Pause.command(story.change(&id, "p")));
    story.send(RunAction::Resume.command(story.change(&id, "r")));
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![sleep(1_000)]);
    let reply = story.advance(&mut driver, vec![], vec![]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    assert_eq!(story.status(&id), Status::Waiting);
}

/// Its worker would return them at once, and get them again, until the other steps have ended.
#[test]
fn an_interrupted_drive_gets_no_further_steps() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge(), charge()]);
    let failed = driver.failed(1);
    let advance = driver.next_advance(vec![failed], vec![]);
    let failure = Some(WorkflowFailure::Panicked("index out of bounds".into()));
    let reply = story.send(ClientCommand::Advance(Advance { failure, ..advance }));
    assert_eq!(outcome(&reply), &AdvanceOutcome::Interrupted);
    story.wait(60_000).fire_timers();
    assert!(story.indexes.ready.work().is_empty());

    let done = driver.done(0);
    let reply = story.advance(&mut driver, vec![done], vec![]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
    let next = story.drive(&id, worker);
    let retried: Vec<OperationNo> = next.grants.iter().map(|grant| grant.operation).collect();
    assert_eq!(retried, [OperationNo(1)]);
}

#[test]
fn a_drive_that_a_pause_has_interrupted_opens_no_steps_after_the_run_was_resumed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    story.send(RunAction::Pause.command(story.change(&id, "p")));
    let ship = OperationKind::Step(step("ship"));
    let reply = story.advance(&mut driver, vec![], vec![ship.clone()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Interrupted);
    story.send(RunAction::Resume.command(story.change(&id, "r")));
    driver.next_operation -= 1; // the step was refused
    let done = driver.done(0);
    let reply = story.advance(&mut driver, vec![done], vec![ship]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
    assert_eq!(story.live_run(&id).journal.next_operation, OperationNo(1));
    assert_eq!(
        story.status(&id),
        Status::Ready,
        "another driver replays it"
    );
}
