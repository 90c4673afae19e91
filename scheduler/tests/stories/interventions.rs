//! What people do when a run needs help: settle steps and undos, correct answers and change settings.

use holdfast_scheduler::{
    bounds,
    entry::*,
    ids::*,
    repeated_payload,
    reply::*,
    rows::{Key, TypedRows},
    time::Millis,
    values::run::OpenKind,
};

use crate::{restarts::restart, story::*};

pub fn settle(id: &RunId, step: StepSelector, outcome: StatedOutcome) -> ClientCommand {
    ClientCommand::CompleteStep(CompleteStep {
        run: id.clone(),
        step,
        outcome,
        by: "ada".into(),
        reason: "it stands in the bank's records".into(),
        request: RequestId::new("settle-1").unwrap(),
    })
}

fn named(step: &str) -> StepSelector {
    StepSelector::Name(name(step))
}

fn done(output: &str) -> StatedOutcome {
    StatedOutcome::Done(bytes(output))
}

fn failed() -> StatedOutcome {
    StatedOutcome::Failed {
        code: "DECLINED".into(),
        message: "the bank never saw it".into(),
    }
}

/// Returns a run that is paused because its step `charge` may have been executed and must not be
/// repeated.
fn run_in_doubt() -> (Story, RunId) {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let once = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        undo: Some(name("refund")),
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![once]);
    story.lose_worker(worker);
    assert_eq!(story.status(&id), Status::Paused);
    (story, id)
}

#[test]
fn a_step_in_doubt_that_a_person_records_as_done_lets_the_run_continue() {
    let (mut story, id) = run_in_doubt();
    let command = settle(&id, named("charge"), done("\"receipt-9\""));
    assert_eq!(story.send(command.clone()), Reply::Changed(Status::Ready));
    let journal = story.journal(&id);
    let settled = journal.iter().find(|row| !row.outcomes.is_empty()).unwrap();
    let expected = Outcome::Done(bytes("\"receipt-9\""));
    assert_eq!(settled.outcomes, [(OperationNo(0), expected)]);
    assert_eq!(
        settled.note.as_ref().unwrap().to_string(),
        "step charge was completed by ada: it stands in the bank's records"
    );
    assert_eq!(story.send(command), Reply::Changed(Status::Ready));
    assert_eq!(story.journal(&id), journal, "a repeat has no effect");

    let worker = story.worker("w2");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fail("NO")]);
    assert_eq!(story.status(&id), Status::Undoing, "the refund is pending");
}

#[test]
fn a_step_that_a_person_has_done_before_any_worker_got_it_is_undone_with_the_others() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let advance = Advance {
        free_slots: 0,
        ..driver.next_advance(vec![], vec![charge()])
    };
    story.send(ClientCommand::Advance(advance));
    let reply = story.send(settle(&id, named("charge"), done("\"receipt-9\"")));
    assert_eq!(reply, Reply::Changed(Status::Running));
    story.cancel(&id);
    assert_eq!(story.status(&id), Status::Undoing);
    let granted = story.grant(Work::Undo(id.clone(), OperationNo(0)), worker);
    assert_eq!(granted, Reply::Done);
}

#[test]
fn a_step_in_doubt_that_a_person_records_as_failed_fails_in_the_workflow() {
    let (mut story, id) = run_in_doubt();
    let reply = story.send(settle(&id, StepSelector::Entry(OperationNo(0)), failed()));
    assert_eq!(reply, Reply::Changed(Status::Ready));
    let journal = story.journal(&id);
    let outcomes = journal.iter().flat_map(|row| &row.outcomes);
    let codes = outcomes.filter_map(|(_, outcome)| match outcome {
        Outcome::Failed { code, .. } => Some(code.as_str()),
        _ => None,
    });
    assert_eq!(codes.collect::<Vec<_>>(), ["DECLINED"]);
}

#[test]
fn a_run_with_two_steps_in_doubt_continues_after_both_are_settled() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let once = OperationKind::Step(StepSpec {
        certainty: Certainty::AtMostOnce,
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![once.clone(), once]);
    story.lose_worker(worker);
    for (entry, status) in [(0, Status::Paused), (1, Status::Ready)] {
        let ClientCommand::CompleteStep(mut command) =
            settle(&id, StepSelector::Entry(OperationNo(entry)), done("1"))
        else {
            unreachable!()
        };
        command.request = RequestId::new(format!("settle-{entry}").as_str()).unwrap();
        let reply = story.send(ClientCommand::CompleteStep(command));
        assert_eq!(reply, Reply::Changed(status));
    }
}

#[test]
fn a_step_whose_probe_cannot_decide_can_be_recorded_as_failed() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let probed = OperationKind::Step(StepSpec {
        certainty: Certainty::Reconcile(name("find")),
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![probed]);
    story.lose_worker(worker);
    let worker = story.worker("w2");
    story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
    let fence = story.granted_fence();
    story.report(&id, 0, fence, AttemptOutcome::Unsure("two charges".into()));
    assert_eq!(story.status(&id), Status::Paused);
    let reply = story.send(settle(&id, named("charge"), failed()));
    assert_eq!(reply, Reply::Changed(Status::Ready));
    assert!(story.live_run(&id).open.is_empty());
}

#[test]
fn only_an_open_step_that_no_worker_executes_can_be_settled() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let charges = vec![charge(), charge()];
    story.advance(&mut driver, vec![], charges);
    let mut why = |step: StepSelector| match story.send(settle(&id, step, done("1"))) {
        Reply::Rejected(Rejected::NotNow { why, .. }) => why,
        other => panic!("{other:?}"),
    };
    assert_eq!(
        why(StepSelector::Entry(OperationNo(0))),
        "a worker is running #0"
    );
    assert_eq!(
        why(named("ship")),
        "it has no open step ship; `holdfast run show order-1` lists the open ones"
    );
    assert_eq!(
        why(named("charge")),
        "charge is open several times; name one of #0, #1"
    );
}

#[test]
fn a_refusal_names_only_the_first_of_many_open_steps() {
    for (open, end) in [(5, "#3, #4"), (6, "#3, #4, …")] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let charges = (0..open).map(|_| charge()).collect();
        story.advance(&mut driver, vec![], charges);
        let reply = story.send(settle(&id, named("charge"), done("1")));
        let Reply::Rejected(rejected) = reply else {
            panic!("{reply:?}")
        };
        let refusal = rejected.to_string();
        assert!(refusal.ends_with(end), "{refusal}");
    }
}

#[test]
fn the_first_output_of_a_repeated_outcome_is_found_if_it_has_other_bytes() {
    let (mut story, id) = run_in_doubt();
    let outcome = |output: &str| {
        let ClientCommand::CompleteStep(outcome) = settle(&id, named("charge"), done(output))
        else {
            unreachable!()
        };
        outcome
    };
    let first = |story: &Story, output: &str| {
        repeated_payload::of_completed_step(&story.rows, &outcome(output)).unwrap()
    };
    assert_eq!(first(&story, "1"), None, "a new call");
    story.send(ClientCommand::CompleteStep(outcome("1")));
    assert_eq!(first(&story, "1"), None, "the same bytes");
    assert_eq!(first(&story, "1.0"), Some(bytes("1")));
}

#[test]
fn the_key_of_an_outcome_cannot_be_used_for_another_reason() {
    let (mut story, id) = run_in_doubt();
    let first = settle(&id, named("charge"), done("1"));
    assert_eq!(story.send(first.clone()), Reply::Changed(Status::Ready));
    let ClientCommand::CompleteStep(first) = first else {
        unreachable!()
    };
    let reply = story.send(ClientCommand::CompleteStep(CompleteStep {
        reason: "a guess".into(),
        ..first
    }));
    let is_refused = matches!(reply, Reply::Rejected(Rejected::KeyReused { .. }));
    assert!(is_refused, "{reply:?}");
}

#[test]
fn a_stuck_undo_can_be_settled_and_another_cancel_is_refused() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let charged = driver.done(0);
    story.advance(&mut driver, vec![charged], vec![sleep(60_000)]);
    story.cancel(&id);
    story.grant(Work::Undo(id.clone(), OperationNo(0)), worker);
    let fence = story.granted_fence();
    let stuck = AttemptOutcome::Terminal {
        code: "OUTPUT".into(),
        message: "the receipt cannot be read".into(),
    };
    story.report(&id, 0, fence, stuck);
    assert_eq!(story.status(&id), Status::Paused);

    let again = RunAction::Cancel.command(story.change(&id, "cancel-2"));
    let Reply::Rejected(Rejected::NotNow { why, .. }) = story.send(again) else {
        panic!("a cancel without effect was accepted")
    };
    assert!(why.contains("refund is stuck"), "{why}");
    let refused = story.send(settle(&id, named("refund"), failed()));
    assert!(matches!(refused, Reply::Rejected(Rejected::NotNow { .. })));
    let reply = story.send(settle(&id, named("refund"), done("null")));
    assert_eq!(reply, Reply::Changed(Status::Cancelled));
    let journal = story.journal(&id);
    let mut notes = journal.iter().filter_map(|row| row.note.as_deref());
    assert!(notes.any(|note| {
        note.to_string()
            .starts_with("step refund was completed by ada")
    }));
}

/// The run may end while a person finds out whether the money has moved.
#[test]
fn an_output_for_the_number_of_a_step_that_has_ended_does_not_replace_its_undo() {
    let (mut story, id) = run_in_doubt();
    story.cancel(&id);
    let charge = StepSelector::Entry(OperationNo(0));
    for output in ["\"receipt-9\"", "null"] {
        let reply = story.send(settle(&id, charge.clone(), done(output)));
        let Reply::Rejected(Rejected::NotNow { why, .. }) = &reply else {
            panic!("{reply:?}")
        };
        assert_eq!(
            why,
            "step #0 is not open any more; to mark its undo refund as completed, name it, or leave out the output"
        );
    }
    assert_eq!(story.status(&id), Status::Undoing, "the refund is pending");
    let reply = story.send(settle(&id, charge, done("")));
    assert_eq!(reply, Reply::Changed(Status::Cancelled));
}

#[test]
fn a_step_returns_null_if_the_person_who_completes_it_leaves_out_its_output() {
    let (mut story, id) = run_in_doubt();
    let reply = story.send(settle(&id, StepSelector::Entry(OperationNo(0)), done("")));
    assert_eq!(reply, Reply::Changed(Status::Ready));
    let journal = story.journal(&id);
    let outcomes: Vec<_> = journal.iter().flat_map(|row| &row.outcomes).collect();
    assert_eq!(outcomes, [&(OperationNo(0), Outcome::Done(bytes("null")))]);
}

#[test]
fn a_step_with_an_unknown_outcome_is_neither_repeated_nor_undone_automatically() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let unsure = AttemptOutcome::Unsure("its result has no JSON form: total is NaN".into());
    let result = driver.result(0, unsure);
    story.advance(&mut driver, vec![result], vec![]);
    assert_eq!(story.status(&id), Status::Paused);
    assert!(story.explain(&id).contains("total is NaN"));
    story.wait(1_000_000).fire_timers();
    assert_eq!(
        story.grant(Work::Step(id.clone(), OperationNo(0)), worker),
        Reply::NothingToDo
    );
    // A person can decide that the step is undone, by cancelling the run.
    let mut cancelled = story.clone();
    cancelled.cancel(&id);
    cancelled.grant(Work::Undo(id.clone(), OperationNo(0)), worker);
    let fence = cancelled.granted_fence();
    cancelled.report(&id, 0, fence, AttemptOutcome::Done(bytes("null")));
    assert_eq!(cancelled.status(&id), Status::Cancelled);
    let reply = story.send(settle(&id, named("charge"), done("{\"total\":12}")));
    assert_eq!(reply, Reply::Changed(Status::Ready));
}

/// Starts a run that waits for an approval. The workflow cannot read what `answer` sends, and its
/// worker reports that.
fn run_with_unreadable_answer(story: &mut Story, answer: impl FnOnce(&mut Story, &RunId)) -> RunId {
    let worker = story.worker_with_protocol(Protocol(2), "w1", &[("order", 1)]);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let approval = question("approval", 7, Some(60_000));
    story.advance(&mut driver, vec![], vec![approval]);
    story.wait(10_000);
    answer(story, &id);
    let mut driver = story.drive(&id, worker);
    let advance = Advance {
        unreadable: vec![(OperationNo(0), "approved is missing".into())],
        protocol: Protocol(2),
        ..driver.next_advance(vec![], vec![])
    };
    let reply = story.send(ClientCommand::Advance(advance));
    assert_eq!(
        outcome(&reply),
        &AdvanceOutcome::GoesOn,
        "the reply has a delivery about the ignored answer"
    );
    driver.seen = 1;
    story.advance(&mut driver, vec![], vec![]);
    id
}

#[test]
fn an_answer_that_the_workflow_cannot_read_is_ignored_and_the_next_one_counts() {
    for by_signal in [true, false] {
        let mut story = Story::new();
        let id = run_with_unreadable_answer(&mut story, |story, id| {
            let reply = if by_signal {
                story.signal(id, "approval", "s1")
            } else {
                story.resolve(id, 7, "ada", "{}")
            };
            assert_eq!(reply, Reply::Changed(Status::Ready));
        });
        assert_eq!(story.status(&id), Status::Waiting);
        let run = story.live_run(&id);
        let OpenKind::Wait { token, due, .. } = &run.open[&OperationNo(0)].kind else {
            panic!("{run:?}")
        };
        assert_eq!(*token, Some(Token::new(7)));
        assert_eq!(
            due.map(|due| due.since(story.now).0),
            Some(50_000),
            "the timeout is the same as before"
        );
        assert!(run.recent.answers.is_empty());
        let notes: Vec<_> = story
            .journal(&id)
            .into_iter()
            .filter_map(|row| Some(row.note?.to_string()))
            .collect();
        let note = "approval was ignored, its function cannot read it: approved is missing";
        assert!(notes.iter().any(|other| other == note), "{notes:?}");
        let expected = [
            "approval: waiting, expires in 50 s",
            "signal approval was left out: its function cannot read it: approved is missing",
            "1 loss, last 0 ms ago: [UNREADABLE_SIGNAL] signal approval: its function cannot read it: approved is missing",
        ];
        assert_eq!(story.explanation(&id).evidence, expected);

        let reply = story.resolve(&id, 7, "ada", "{\"approved\":true}");
        assert_eq!(reply, Reply::Changed(Status::Ready));
        let last = story.journal(&id).pop().unwrap();
        let expected = Outcome::Done(bytes("{\"approved\":true}"));
        assert_eq!(last.outcomes, [(OperationNo(0), expected)]);
    }
}

#[test]
fn a_complaint_neither_discards_a_newer_answer_nor_reopens_the_wait_of_a_cancelled_run() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(Protocol(2), "w1", &[("order", 1)]);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let waits = vec![wait_for("approval", None), charge()];
    story.advance(&mut driver, vec![], waits);
    story.signal(&id, "approval", "wrong");
    let complain = |story: &mut Story, driver: &mut Driver, seen| {
        driver.seen = seen;
        let advance = Advance {
            unreadable: vec![(OperationNo(0), "approved is missing".into())],
            protocol: Protocol(2),
            ..driver.next_advance(vec![], vec![])
        };
        story.send(ClientCommand::Advance(advance));
    };
    complain(&mut story, &mut driver, 1);
    assert!(story.live_run(&id).open.contains_key(&OperationNo(0)));
    story.signal(&id, "approval", "right");
    complain(&mut story, &mut driver, 2); // the driver has not seen the right answer yet
    assert!(!story.live_run(&id).open.contains_key(&OperationNo(0)));
    story.cancel(&id);
    complain(&mut story, &mut driver, 4);
    assert!(!story.live_run(&id).open.contains_key(&OperationNo(0)));
}

#[test]
fn a_wait_whose_answer_was_ignored_takes_the_next_buffered_signal() {
    let mut story = Story::new();
    let id = run_with_unreadable_answer(&mut story, |story, id| {
        story.signal(id, "approval", "wrong");
        story.signal(id, "approval", "right");
    });
    let run = story.live_run(&id);
    assert!(run.open.is_empty());
    assert_eq!((run.signals.buffered, run.signals.buffered_bytes), (0, 0));
    // Workers of the first protocol cannot replay a wait with two outcomes.
    assert_eq!(run.journal.protocol, Protocol(2));
}

#[test]
fn a_wait_whose_answer_is_ignored_after_its_deadline_has_timed_out() {
    let mut story = Story::new();
    let id = run_with_unreadable_answer(&mut story, |story, id| {
        story.signal(id, "approval", "wrong");
        story.wait(50_000);
    });
    let rows = story.journal(&id).into_iter();
    let mut outcomes = rows.flat_map(|row| row.outcomes);
    let timed_out = (OperationNo(0), Outcome::TimedOut);
    assert_eq!(outcomes.next_back(), Some(timed_out));
}

#[test]
fn a_signal_that_came_before_the_deadline_counts_even_if_an_unreadable_one_is_ignored_after_it() {
    let mut story = Story::new();
    let id = run_with_unreadable_answer(&mut story, |story, id| {
        story.signal(id, "approval", "wrong");
        story.signal(id, "approval", "right");
        story.wait(50_000);
    });
    let signals = story.live_run(&id).signals.clone();
    assert_eq!((signals.buffered, signals.buffered_bytes), (0, 0));
    let rows = story.journal(&id).into_iter();
    let outcomes: Vec<_> = rows.flat_map(|row| row.outcomes).collect();
    let received = (OperationNo(0), Outcome::Done(bytes("true")));
    assert_eq!(outcomes, [received.clone(), received]);
}

#[test]
fn a_restarted_run_has_no_warning_about_a_signal_that_it_never_got() {
    let mut story = Story::new();
    let id = run_with_unreadable_answer(&mut story, |story, id| {
        story.signal(id, "approval", "wrong");
    });
    assert_eq!(story.live_run(&id).warnings.len(), 1);
    story.send(RunAction::Terminate.command(story.change(&id, "t")));
    story.send(ClientCommand::RestartRun(RestartRun {
        run: id.clone(),
        from: RestartPoint::Beginning,
        request: story.next_request(),
    }));
    assert!(story.live_run(&id).warnings.is_empty());
}

#[test]
fn a_complaint_does_not_reopen_a_wait_that_has_lost_a_race() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(Protocol(2), "w1", &[("order", 1)]);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let waits = vec![wait_for("approval", None), charge()];
    story.advance(&mut driver, vec![], waits);
    story.signal(&id, "approval", "s1");
    driver.seen = 1;
    let advance = Advance {
        unreadable: vec![(OperationNo(0), "approved is missing".into())],
        protocol: Protocol(2),
        ..driver.next_advance(vec![], vec![withdraw(&[], &[0])])
    };
    story.send(ClientCommand::Advance(advance));
    let run = story.live_run(&id);
    assert!(!run.open.contains_key(&OperationNo(0)));
    assert_eq!(run.signals.buffered, 1, "the next wait receives the signal");
}

#[test]
fn a_run_that_timed_out_explains_what_it_was_doing() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(ClientCommand::Start(Start {
        timeout: Some(Millis(8_000)),
        ..start("order-1", "1")
    }));
    let id = run_id("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(
        &mut driver,
        vec![],
        vec![OperationKind::Step(step("charge"))],
    );
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    story.wait(8_000).fire_timers();
    assert_eq!(
        story.explain(&id),
        "timed out after 8 s in step charge, attempt 1: 503"
    );
}

#[test]
fn a_cluster_setting_is_stored_until_it_is_removed() {
    let mut story = Story::new();
    let retention = name("retention.completed");
    let set = |value: String| {
        ClientCommand::SetSetting(SetSetting {
            name: name("retention.completed"),
            request: RequestId::new(&format!("set-{}", value.len())).unwrap(),
            value,
            partitions: 0,
        })
    };
    assert_eq!(story.send(set("7d".into())), Reply::Done);
    assert_eq!(story.rows.setting(&retention).unwrap(), Some(bytes("7d")));
    let longest = "x".repeat(bounds::SETTING_BYTES_MAX);
    assert_eq!(story.send(set(longest.clone())), Reply::Done);
    assert!(matches!(
        story.send(set(longest + "x")),
        Reply::Rejected(Rejected::TooLarge { .. })
    ));
    assert_eq!(story.send(set(String::new())), Reply::Done);
    assert_eq!(story.rows.setting(&retention).unwrap(), None);
    assert!(
        !story
            .rows
            .iter()
            .any(|(key, _)| matches!(key, Key::Setting(_)))
    );
}

#[test]
fn a_retry_can_be_limited_to_one_step() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let steps = vec![charge(), OperationKind::Step(step("ship"))];
    story.advance(&mut driver, vec![], steps);
    let both = vec![driver.failed(0), driver.failed(1)];
    story.advance(&mut driver, both, vec![]);
    let mut retry = |step: &str| {
        story.send(ClientCommand::RetryNow(RetryNow {
            run: id.clone(),
            step: Some(name(step)),
            request: RequestId::new(step).unwrap(),
        }))
    };
    let Reply::Rejected(Rejected::NotNow { why, .. }) = retry("mail") else {
        panic!("there is no such step")
    };
    assert_eq!(why, "it has no failed step mail to retry");
    assert_eq!(retry("ship"), Reply::Changed(Status::Ready));
    let run = story.live_run(&id);
    let backs_off = [0, 1].map(|operation| {
        let step = run.step(OperationNo(operation)).unwrap();
        step.attempts.retry_at().is_some()
    });
    assert_eq!(backs_off, [true, false]);
}

/// Otherwise the step would not be undone if the run fails later.
#[test]
fn an_undo_cannot_be_settled_before_it_is_due() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let charged = driver.done(0);
    story.advance(&mut driver, vec![charged], vec![sleep(1_000)]);
    let reply = story.send(settle(&id, named("refund"), done("null")));
    let Reply::Rejected(Rejected::NotNow { why, .. }) = &reply else {
        panic!("{reply:?}")
    };
    assert!(why.starts_with("it has no open step refund; "), "{why}");
}

/// Executes these steps one after the other. Then the run fails.
fn execute_and_fail(story: &mut Story, id: &RunId, worker: SessionId, steps: &[&str]) {
    let mut driver = story.drive(id, worker);
    let mut results = vec![];
    for next in steps {
        let operation = driver.next_operation;
        let next = OperationKind::Step(step(next));
        story.advance(&mut driver, results, vec![next]);
        results = vec![driver.done(operation)];
    }
    story.advance(&mut driver, results, vec![fail("NO")]);
    assert_eq!(story.status(id), Status::Failed);
}

/// Idempotency keys contain the generation, so a kept step must not get another one.
#[test]
fn each_kept_step_has_the_generation_that_executed_it_however_often_its_run_is_restarted() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let generations = |story: &Story| {
        let run = story.live_run(&id);
        [0, 1, 2].map(|operation| run.generation_of(OperationNo(operation)).0)
    };
    execute_and_fail(&mut story, &id, worker, &["charge", "ship", "mail"]);
    restart(&mut story, &id, named("ship"), "second");
    assert_eq!(generations(&story), [1, 2, 2]);
    execute_and_fail(&mut story, &id, worker, &["ship", "mail"]);
    restart(&mut story, &id, named("mail"), "third");
    assert_eq!(generations(&story), [1, 2, 3]);
    execute_and_fail(&mut story, &id, worker, &["mail"]);
    restart(&mut story, &id, named("ship"), "fourth");
    assert_eq!(generations(&story), [1, 4, 4]);
    assert_eq!(story.live_run(&id).inherited.kept.len(), 1);
}
