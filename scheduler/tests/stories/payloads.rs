//! Large payloads of runs, steps, signals, answers and folds, which are stored in parts.

use bytes::Bytes;
use holdfast_scheduler::{
    bounds, commands::calls::store_part, large_payload, levels, repeated_payload,
};

use super::{restarts::restart, *};

/// Sends a command as nodes do: after the parts of its large payloads.
pub fn send(story: &mut Story, mut command: ClientCommand) -> Reply {
    store_parts(story, &mut command);
    story.send(command)
}

/// Sends a command as nodes do for clients: the parts follow only if the core misses them. Returns their number, too.
fn call(story: &mut Story, command: &ClientCommand) -> (Reply, usize) {
    let mut command = command.clone();
    let parts = large_payload::take_parts(&mut command);
    let reply = story.send(command.clone());
    if !matches!(reply, Reply::Rejected(Rejected::PayloadMissing(_))) {
        return (reply, 0);
    }
    let count = parts.len();
    for part in parts {
        assert_eq!(story.send(ClientCommand::StorePart(part)), Reply::Done);
    }
    (story.send(command), count)
}

fn started(reply: &Reply) -> bool {
    match reply {
        Reply::Started { created, .. } => *created,
        other => panic!("{other:?}"),
    }
}

/// Stores the parts of a command, and does not send it yet.
fn store_parts(story: &mut Story, command: &mut ClientCommand) {
    for part in large_payload::take_parts(command) {
        assert_eq!(story.send(ClientCommand::StorePart(part)), Reply::Done);
    }
}

/// A payload that needs two parts.
pub fn large(digit: &str) -> Bytes {
    bytes(&digit.repeat(600_000))
}

fn large_signal(run: &RunId, id: &str, digit: &str) -> ClientCommand {
    ClientCommand::Signal(Signal {
        run: run.clone(),
        name: name("go"),
        id: RequestId::new(id).unwrap(),
        payload: large(digit),
    })
}

/// Deletes the data of runs that have ended.
pub fn collect(story: &mut Story) {
    let now = story.wait(10).now;
    collect_ended_before(story, now);
}

fn collect_ended_before(story: &mut Story, before: Timestamp) {
    story.propose(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
        completed_before: before,
        failed_before: before,
        ids_before: Timestamp(0),
        max_runs: 10,
        of_workflows: Vec::new(),
    }));
}

/// The result of an open step with an output that needs two parts.
fn large_result(driver: &Driver, operation: u32) -> StepResult {
    driver.result(operation, AttemptOutcome::Done(large("7")))
}

/// The payload to which a row of this run refers.
pub fn whole(story: &Story, id: &RunId, reference: &Bytes) -> Bytes {
    assert!(reference.len() < 100, "a row has no large payload itself");
    let mut payload = reference.clone();
    large_payload::restore(&story.rows, id, &mut payload).unwrap();
    payload
}

/// The large payloads that a run has received, in their order.
fn received(story: &Story, id: &RunId) -> Vec<Bytes> {
    let journal = story.journal(id);
    let outcomes = journal.iter().flat_map(|row| &row.outcomes);
    let received = outcomes.map(|(_, outcome)| match outcome {
        Outcome::Done(payload) => whole(story, id, payload),
        other => panic!("{other:?}"),
    });
    received.collect()
}

/// The number of rows that large payloads take.
pub fn count_rows(story: &Story) -> usize {
    let keys = story.rows.iter().map(|(key, _)| key);
    keys.filter(|key| matches!(key, Key::LargePayload(..) | Key::Part(..)))
        .count()
}

/// A run that executes one step.
fn with_step(step: OperationKind) -> (Story, Driver) {
    with_step_in(Story::new(), step)
}

fn with_step_in(mut story: Story, step: OperationKind) -> (Story, Driver) {
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![step]);
    (story, driver)
}

#[test]
fn a_large_output_comes_back_whole_and_is_deleted_with_its_run() {
    let (mut story, mut driver) = with_step(OperationKind::Step(step("ship")));
    let id = driver.run.clone();
    let done = large_result(&driver, 0);
    let advance = driver.next_advance(vec![done], vec![complete()]);
    let reply = send(&mut story, ClientCommand::Advance(advance));
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
    let journal = story.journal(&id);
    let (_, Outcome::Done(output)) = &journal[1].outcomes[0] else {
        panic!("{journal:?}")
    };
    let mut output = output.clone();
    assert!(output.len() < 100, "the journal has a reference");
    large_payload::restore(&story.rows, &id, &mut output).unwrap();
    assert_eq!(output.len(), 600_000);
    assert_eq!(count_rows(&story), 3);

    collect(&mut story);
    assert_eq!(count_rows(&story), 0);
}

#[test]
fn each_row_of_a_restarted_run_fits_into_a_message_however_large_the_results_are_that_it_keeps() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let ship = || OperationKind::Step(step("ship"));
    story.advance(&mut driver, vec![], vec![charge(), ship(), ship()]);
    for (operation, digit) in [(0, "7"), (1, "8")] {
        let output = bytes(&digit.repeat(bounds::LARGE_PAYLOAD_BYTES_MAX / 2 + 1));
        let done = driver.result(operation, AttemptOutcome::Done(output));
        let advance = driver.next_advance(vec![done], vec![]);
        send(&mut story, ClientCommand::Advance(advance));
    }
    story.send(RunAction::Terminate.command(story.change(&id, "stop")));
    let last = StepSelector::Entry(OperationNo(2));
    let restarted = restart(&mut story, &id, last, "again");
    assert!(started(&restarted));
    let journal = story.journal(&id);
    let late: Vec<OperationNo> = journal[1..]
        .iter()
        .map(|row| match row.outcomes[..] {
            [(operation, _)] => operation,
            _ => panic!("{row:?}"),
        })
        .collect();
    assert_eq!(late, [0, 1].map(OperationNo));
    let undo = &story.live_run(&id).undos[0];
    assert_eq!(undo.output_seq, Some(journal[1].seq));
}

#[test]
fn an_output_without_its_last_part_is_refused_and_changes_nothing() {
    let (mut story, mut driver) = with_step(OperationKind::Step(step("ship")));
    let done = large_result(&driver, 0);
    let mut command = ClientCommand::Advance(driver.next_advance(vec![done], vec![]));
    let parts = large_payload::take_parts(&mut command);
    let [first, last] = &parts[..] else {
        panic!("it has {} parts", parts.len())
    };
    let too_early = story.send(ClientCommand::StorePart(last.clone()));
    assert!(matches!(too_early, Reply::Rejected(Rejected::Invalid(_))));
    story.send(ClientCommand::StorePart(first.clone()));
    let before = story.live_run(&driver.run);
    let Reply::Rejected(refused) = story.send(command) else {
        panic!("it was accepted")
    };
    assert!(refused.to_string().contains("send it again"), "{refused}");
    assert_eq!(story.live_run(&driver.run), before);
}

#[test]
fn after_a_large_output_only_workers_that_can_receive_it_continue_the_run() {
    let (mut story, mut driver) = with_step(OperationKind::Step(step("ship")));
    let done = large_result(&driver, 0);
    let advance = driver.next_advance(vec![done], vec![sleep(1_000)]);
    send(&mut story, ClientCommand::Advance(advance));
    let protocol = story.live_run(&driver.run).journal.protocol;
    assert_eq!(protocol, large_payload::PROTOCOL);
}

#[test]
fn the_size_of_a_journal_includes_large_payloads_and_errors_until_the_run_folds() {
    let (mut story, mut driver) = with_step(OperationKind::Step(step("ship")));
    let id = driver.run.clone();
    let before = story.live_run(&id).journal.bytes;
    let done = large_result(&driver, 0);
    let next = vec![OperationKind::Step(step("mail")); 2];
    let input_bytes = 2 * step("mail").input.len() as u64;
    let advance = driver.next_advance(vec![done], next);
    let Reply::Advanced(advanced) = send(&mut story, ClientCommand::Advance(advance)) else {
        panic!("it was refused")
    };
    driver.grants.extend(advanced.grants);
    let (code, message) = ("NO".to_owned(), "address".to_owned());
    let error_bytes = (code.len() + message.len()) as u64;
    let failed = driver.result(2, AttemptOutcome::Terminal { code, message });
    story.advance(&mut driver, vec![failed], vec![]);
    let grown = story.live_run(&id).journal.bytes - before;
    assert_eq!(grown, 600_000 + input_bytes + error_bytes);
    let done = driver.result(1, AttemptOutcome::Done(bytes("12")));
    story.advance(&mut driver, vec![done], vec![fold("345")]);
    assert_eq!(story.live_run(&id).journal.bytes, 5);
}

#[test]
fn a_fold_deletes_large_payloads_except_those_that_undos_need() {
    for (kind, left) in [(OperationKind::Step(step("ship")), 0), (charge(), 3)] {
        let (mut story, mut driver) = with_step(kind);
        let done = large_result(&driver, 0);
        let next = vec![OperationKind::Step(step("mail"))];
        let advance = driver.next_advance(vec![done], next);
        let reply = send(&mut story, ClientCommand::Advance(advance));
        let Reply::Advanced(advanced) = reply else {
            panic!("{reply:?}")
        };
        driver.grants.extend(advanced.grants);
        assert_eq!(count_rows(&story), 3);
        let done = driver.done(1);
        story.advance(&mut driver, vec![done], vec![fold("1")]);
        assert_eq!(count_rows(&story), left);
    }
}

#[test]
fn the_output_of_an_item_of_a_map_can_be_as_large_as_that_of_a_step() {
    let map = OperationKind::Map(Box::new(MapSpec {
        step: step("resize"),
        items: 1,
        in_flight_max: 1,
        settle: false,
        enough: None,
        tolerated: None,
        inherited_keys: Vec::new(),
    }));
    let (mut story, mut driver) = with_step(map);
    let before = story.live_run(&driver.run).journal.bytes;
    let done = large_result(&driver, 1);
    let advance = driver.next_advance(vec![done], vec![]);
    let reply = send(&mut story, ClientCommand::Advance(advance));
    let Reply::Advanced(advanced) = reply else {
        panic!("{reply:?}")
    };
    let deliveries = advanced.deliveries.iter().filter_map(|row| row.delivery);
    driver.seen = deliveries.map(|delivery| delivery.0).max().unwrap();
    assert_eq!(count_rows(&story), 3, "the parts are stored");
    let grown = story.live_run(&driver.run).journal.bytes - before;
    assert!(grown > 600_000, "workers get the whole output");
    story.advance(&mut driver, vec![], vec![fold("1")]);
    assert_eq!(count_rows(&story), 0, "the fold deletes them");
}

#[test]
fn an_output_whose_parts_a_fold_has_deleted_can_be_sent_again() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let elsewhere = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("ship")
    });
    story.advance(&mut driver, vec![], vec![elsewhere, sleep(1_000)]);
    story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
    let report = ClientCommand::Report(Report {
        run: id.clone(),
        result: StepResult {
            operation: OperationNo(0),
            fence: story.granted_fence(),
            outcome: AttemptOutcome::Done(large("7")),
            traceback: String::new(),
            has_read_key: false,
        },
    });
    let mut late = report.clone();
    store_parts(&mut story, &mut late);
    story.wait(1_000).fire_timers();
    let mut driver = story.drive(&id, worker);
    let folded = vec![withdraw(&[0], &[]), fold("1")];
    story.advance(&mut driver, vec![], folded);
    assert_eq!(count_rows(&story), 0);
    let refused = story.send(late);
    let is_missing = matches!(refused, Reply::Rejected(Rejected::PayloadMissing(_)));
    assert!(is_missing, "{refused:?}");
    assert_eq!(
        send(&mut story, report),
        Reply::Reported(Reported::Accepted)
    );
}

#[test]
fn an_output_is_read_as_a_reference_only_in_groups_that_have_large_payloads() {
    let reference = PayloadId {
        digest: 7,
        bytes: 600_000,
    };
    for level in [levels::RELEASE_0_1_0, levels::RELEASE_0_1_1] {
        let (mut story, mut driver) =
            with_step_in(Story::with_level(level), OperationKind::Step(step("ship")));
        let done = driver.result(0, AttemptOutcome::Done(reference.reference()));
        let reply = story.advance(&mut driver, vec![done], vec![complete()]);
        let is_accepted = matches!(reply, Reply::Advanced(_));
        assert_eq!(is_accepted, level < levels::RELEASE_0_1_1, "{reply:?}");
    }
}

#[test]
fn a_large_input_is_stored_once_and_lasts_as_long_as_its_run() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let id = run_id("order-1");
    let command = ClientCommand::Start(start("order-1", &"7".repeat(600_000)));
    let (reply, parts) = call(&mut story, &command);
    assert!(started(&reply) && parts == 2);
    let (repeated, parts) = call(&mut story, &command);
    assert!(!started(&repeated) && parts == 0);
    assert_eq!(count_rows(&story), 3);

    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fold("1")]);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    let restarted = story.send(ClientCommand::RestartRun(RestartRun {
        run: id.clone(),
        from: RestartPoint::Beginning,
        request: story.next_request(),
    }));
    assert!(started(&restarted));
    let mut input = story.rows.input(&id, Generation(2)).unwrap().unwrap();
    large_payload::restore(&story.rows, &id, &mut input).unwrap();
    assert_eq!(input, large("7"));
    assert_eq!(
        story.live_run(&id).journal.protocol,
        large_payload::PROTOCOL,
        "older workers cannot receive it"
    );

    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    collect(&mut story);
    assert_eq!(count_rows(&story), 0);
}

#[test]
fn a_run_that_ends_again_deletes_the_large_input_of_its_earlier_generation() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let id = run_id("order-1");
    for digit in ["7", "7", "8"] {
        let command = ClientCommand::Start(Start {
            if_ended: IfEnded::NewGeneration,
            ..start("order-1", &digit.repeat(600_000))
        });
        let (reply, _) = call(&mut story, &command);
        assert!(started(&reply));
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![complete()]);
        assert_eq!(count_rows(&story), 3);
    }
}

#[test]
fn a_run_receives_large_signals_that_came_before_and_during_its_wait() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let id = run_id("order-1");
    let with_signal = ClientCommand::Start(Start {
        signal: Some((name("go"), RequestId::new("s1").unwrap(), large("1"))),
        ..start("order-1", "1")
    });
    let (reply, parts) = call(&mut story, &with_signal);
    assert!(started(&reply) && parts == 2);
    for (command, count) in [
        (large_signal(&id, "s1", "1"), 0),
        (large_signal(&id, "s2", "2"), 2),
    ] {
        let (reply, parts) = call(&mut story, &command);
        assert_eq!((reply, parts), (Reply::Changed(Status::Ready), count));
    }
    let (reused, parts) = call(&mut story, &large_signal(&id, "s1", "3"));
    let is_refused = matches!(reused, Reply::Rejected(Rejected::KeyReused { .. }));
    assert!(is_refused && parts == 0, "{reused:?}");

    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fold("1")]);
    assert_eq!(count_rows(&story), 6, "the fold keeps unread signals");
    let mut driver = story.drive(&id, worker);
    let waits = vec![wait_for("go", None), wait_for("go", None)];
    story.advance(&mut driver, vec![], waits);
    story.advance(&mut driver, vec![], vec![wait_for("go", None)]);
    let (reply, parts) = call(&mut story, &large_signal(&id, "s3", "3"));
    assert!(matches!(reply, Reply::Changed(_)) && parts == 2);
    assert_eq!(received(&story, &id), ["1", "2", "3"].map(large));
}

#[test]
fn a_fold_deletes_what_the_run_has_read_and_keeps_what_clients_are_sending() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let id = story.start("order-1");
    let mut of_other_run = large_signal(&run_id("order-0"), "s1", "1");
    store_parts(&mut story, &mut of_other_run);
    let mut signal = large_signal(&id, "s1", "1");
    store_parts(&mut story, &mut signal);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fold("1")]);
    assert_eq!(story.send(signal), Reply::Changed(Status::Ready));

    let mut abandoned = large_signal(&id, "s2", "2");
    store_parts(&mut story, &mut abandoned);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![wait_for("go", None)]);
    story.advance(&mut driver, vec![], vec![fold("2")]);
    assert_eq!(count_rows(&story), 6, "the first signal was read");

    story.wait(600_000);
    collect(&mut story);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fold("3")]);
    assert_eq!(count_rows(&story), 0);
}

#[test]
fn a_run_keeps_two_unread_signals_of_the_largest_size_and_receives_them_in_two_rows() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let id = story.start("order-1");
    for digest in 1..=3 {
        let payload = PayloadId {
            digest,
            bytes: u32::try_from(bounds::LARGE_PAYLOAD_BYTES_MAX).unwrap(),
        };
        for number in (0..payload.parts()).filter(|_| digest < 3) {
            let part = StorePart {
                run: id.clone(),
                payload,
                number,
                bytes: bytes("7"),
                of_client: false,
            };
            story.send(ClientCommand::StorePart(part));
        }
        let reply = story.send(ClientCommand::Signal(Signal {
            run: id.clone(),
            name: name("go"),
            id: RequestId::new(&format!("s{digest}")).unwrap(),
            payload: payload.reference(),
        }));
        let bytes_of_each = payload.bytes as usize + payload.reference().len();
        let overflow = Rejected::SignalOverflow {
            run: id.clone(),
            signals: 2,
            bytes: 2 * bytes_of_each as u64,
        };
        assert_eq!(reply == Reply::Rejected(overflow), digest == 3, "{reply:?}");
    }
    let mut driver = story.drive(&id, worker);
    let waits = vec![wait_for("go", None), wait_for("go", None)];
    let Reply::Advanced(advanced) = story.advance(&mut driver, vec![], waits) else {
        panic!("the waits were refused")
    };
    assert_eq!(advanced.deliveries.len(), 2, "a message has room for each");
}

#[test]
fn a_child_run_gets_a_large_input_and_its_parent_keeps_the_large_result() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let (parent, child) = (story.start("order-1"), run_id("child-1"));
    let mut driver = story.drive(&parent, worker);
    let spec = ChildSpec {
        input: large("1"),
        ..child_spec("child-1")
    };
    let advance = driver.next_advance(vec![], vec![OperationKind::Child(spec)]);
    send(&mut story, ClientCommand::Advance(advance));
    assert_eq!(count_rows(&story), 6, "each run has its own parts");
    let input = story.rows.input(&child, Generation(1)).unwrap().unwrap();
    assert_eq!(whole(&story, &child, &input), large("1"));
    let protocol = story.live_run(&child).journal.protocol;
    assert_eq!(protocol, large_payload::PROTOCOL);

    let mut driver = story.drive(&child, worker);
    let advance = driver.next_advance(vec![], vec![OperationKind::Complete(large("2"))]);
    let reply = send(&mut story, ClientCommand::Advance(advance));
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
    assert_eq!(count_rows(&story), 12);
    collect(&mut story);
    assert_eq!(count_rows(&story), 6, "the data of the child is deleted");
    assert_eq!(received(&story, &parent), [large("2")]);
}

#[test]
fn a_child_run_that_returns_its_large_input_stores_nothing_more_for_its_parent() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let parent = story.start("order-1");
    let mut driver = story.drive(&parent, worker);
    let spec = ChildSpec {
        input: large("1"),
        ..child_spec("child-1")
    };
    let advance = driver.next_advance(vec![], vec![OperationKind::Child(spec)]);
    send(&mut story, ClientCommand::Advance(advance));
    let mut driver = story.drive(&run_id("child-1"), worker);
    let advance = driver.next_advance(vec![], vec![OperationKind::Complete(large("1"))]);
    send(&mut story, ClientCommand::Advance(advance));
    assert_eq!(count_rows(&story), 6);
    assert_eq!(received(&story, &parent), [large("1")]);
}

#[test]
fn people_give_large_answers_and_state_large_outputs() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let elsewhere = OperationKind::Step(StepSpec {
        queue: Some(name("elsewhere")),
        ..step("ship")
    });
    let operations = vec![question("approval", 7, None), elsewhere];
    story.advance(&mut driver, vec![], operations);
    let answer = ClientCommand::AnswerWait(AnswerWait {
        run: id.clone(),
        token: Token::new(7),
        by: "ada".to_owned(),
        payload: large("1"),
        kind: None,
    });
    let mut settle = CompleteStep {
        run: id.clone(),
        step: StepSelector::Name(name("ship")),
        outcome: StatedOutcome::Done(large("2")),
        by: "ada".to_owned(),
        reason: String::new(),
        request: RequestId::new("settle-1").unwrap(),
    };
    for command in [answer, ClientCommand::CompleteStep(settle.clone())] {
        for stored_parts in [2, 0] {
            let (reply, parts) = call(&mut story, &command);
            assert!(matches!(reply, Reply::Changed(_)), "{reply:?}");
            assert_eq!(parts, stored_parts, "a repeat stores nothing");
        }
    }
    assert_eq!(received(&story, &id), ["1", "2"].map(large));

    let with_space = format!("{} ", "2".repeat(600_000));
    settle.outcome = StatedOutcome::Done(bytes(&with_space));
    let first = repeated_payload::of_completed_step(&story.rows, &settle);
    assert!(first.unwrap() == Some(large("2")), "it has other bytes");
}

#[test]
fn a_large_answer_is_not_found_any_more_after_a_later_generation_has_folded_its_journal() {
    // From the next level on, a restart keeps the earlier generation with its payloads.
    let mut story = Story::with_level(levels::RELEASE_0_1_1);
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![question("approval", 7, None)]);
    let answer = ClientCommand::AnswerWait(AnswerWait {
        run: id.clone(),
        token: Token::new(7),
        by: "ada".to_owned(),
        payload: large("1"),
        kind: None,
    });
    call(&mut story, &answer);
    let answered = story.rows.question(Token::new(7)).unwrap().unwrap();
    let first = |story: &Story| repeated_payload::of_answer(&story.rows, &answered).unwrap();
    assert_eq!(first(&story), Some(large("1")));

    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    let restarted = story.send(ClientCommand::RestartRun(RestartRun {
        run: id.clone(),
        from: RestartPoint::Beginning,
        request: story.next_request(),
    }));
    assert!(started(&restarted));
    story.wait(600_000);
    collect(&mut story); // from now on, no command is expected to refer to the parts
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![fold("1")]);
    assert_eq!(count_rows(&story), 0);
    assert!(first(&story).is_none());
}

#[test]
fn a_run_keeps_only_the_large_state_of_its_last_fold() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let id = story.start("order-1");
    for digit in ["1", "2"] {
        let mut driver = story.drive(&id, worker);
        let advance = driver.next_advance(vec![], vec![OperationKind::Fold(large(digit))]);
        let reply = send(&mut story, ClientCommand::Advance(advance));
        assert_eq!(outcome(&reply), &AdvanceOutcome::Superseded);
        assert_eq!(count_rows(&story), 3);
        let journal = story.journal(&id);
        let OperationKind::Fold(state) = &journal[0].operations[0].kind else {
            panic!("{journal:?}")
        };
        assert_eq!(whole(&story, &id, state), large(digit));
    }
}

#[test]
fn parts_are_deleted_after_a_while_if_their_run_does_not_start() {
    let mut story = Story::new();
    story.worker("w1");
    let command = |id: &str| ClientCommand::Start(start(id, &"7".repeat(600_000)));
    let first = large_payload::take_parts(&mut command("lost")).remove(0);
    assert_eq!(story.send(ClientCommand::StorePart(first)), Reply::Done);
    call(&mut story, &command("order-1"));
    let unknown = ClientCommand::Start(Start {
        workflow: name("ordre"),
        ..start("order-2", &"7".repeat(600_000))
    });
    assert_eq!(
        call(&mut story, &unknown).1,
        0,
        "it is refused without them"
    );
    collect(&mut story);
    assert_eq!(count_rows(&story), 5);

    story.wait(600_000);
    assert!(store_part::has_abandoned(&story.rows, story.now).unwrap());
    collect(&mut story);
    assert_eq!(count_rows(&story), 3, "those of the open run");
    assert!(!store_part::has_abandoned(&story.rows, story.now).unwrap());
    let (reply, parts) = call(&mut story, &command("lost"));
    assert!(started(&reply) && parts == 2);
}

#[test]
fn a_run_that_ends_soon_keeps_its_large_input_as_long_as_its_other_data() {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(large_payload::PROTOCOL, "w1", &[("order", 1)]);
    let command = ClientCommand::Start(start("order-1", &"7".repeat(600_000)));
    call(&mut story, &command);
    let mut driver = story.drive(&run_id("order-1"), worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    story.wait(600_000);
    collect_ended_before(&mut story, Timestamp(0));
    assert_eq!(count_rows(&story), 3);
    collect(&mut story);
    assert_eq!(count_rows(&story), 0);
}
