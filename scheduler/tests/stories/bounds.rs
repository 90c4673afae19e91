//! Maxima: the last value that is accepted, and the first that is refused.

use holdfast_scheduler::{
    bounds,
    commands::limits::waiter_search::AdmissibleWaiters,
    values::run::{Run, RunPart},
};

use super::{
    limits::{ONE_AT_A_TIME, admit, limited, set, stripe},
    restarts::{restart, restart_from},
    *,
};

const PAYLOAD_MAX: usize = bounds::INLINE_PAYLOAD_BYTES_MAX;

/// Returns what was too large, its size and the maximum.
fn too_large(reply: &Reply) -> (&str, u64, u64) {
    match reply {
        Reply::Rejected(Rejected::TooLarge {
            what, size, max, ..
        }) => (what, *size, *max),
        other => panic!("not refused for its size: {other:?}"),
    }
}

/// Returns a signal with the name `added`.
fn signal(id: &RunId, number: usize, payload: &str) -> Command {
    Command::Client(ClientCommand::Signal(Signal {
        run: id.clone(),
        name: name("added"),
        id: RequestId::new(format!("s{number}").as_str()).unwrap(),
        payload: bytes(payload),
    }))
}

/// Sends an Advance that is refused, after which the driver can send another one.
fn refused_advance(
    story: &mut Story,
    driver: &mut Driver,
    operations: Vec<OperationKind>,
) -> Reply {
    let before = driver.clone();
    let reply = story.advance(driver, vec![], operations);
    *driver = before;
    reply
}

#[test]
fn a_run_buffers_a_thousand_signals_and_refuses_the_next_without_losing_one() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let count = bounds::SIGNALS_PER_RUN_MAX;
    let signals = (0..count).map(|number| signal(&id, number, "1"));
    let replies = story.apply_commands(story.epoch, signals.collect());
    assert!(replies.iter().all(|r| *r == Reply::Changed(Status::Ready)));
    let next = || vec![signal(&id, count, "1")];
    let overflow = Rejected::SignalOverflow {
        run: id.clone(),
        signals: u32::try_from(count).unwrap(),
        bytes: count as u64,
    };
    assert_eq!(story.apply_commands(story.epoch, next()), [overflow.into()]);
    // The refused signal was not remembered, so that it can be sent again once there is room.
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![wait_for("added", None)]);
    assert_eq!(
        story.apply_commands(story.epoch, next()),
        [Reply::Changed(Status::Running)]
    );
    assert_eq!(story.live_run(&id).signals.buffered as usize, count);
}

#[test]
fn the_payloads_of_buffered_signals_have_a_common_maximum() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    let payload = "x".repeat(PAYLOAD_MAX);
    let count = bounds::SIGNAL_BYTES_PER_RUN_MAX / PAYLOAD_MAX;
    let signals = (0..=count).map(|number| signal(&id, number, &payload));
    let replies = story.apply_commands(story.epoch, signals.collect());
    let (accepted, refused) = replies.split_at(count);
    assert!(accepted.iter().all(|r| *r == Reply::Changed(Status::Ready)));
    assert!(matches!(
        refused,
        [Reply::Rejected(Rejected::SignalOverflow { .. })]
    ));
}

/// Returns the largest payload that is accepted, and one that is a byte longer.
fn payloads() -> (String, String) {
    ("x".repeat(PAYLOAD_MAX), "x".repeat(PAYLOAD_MAX + 1))
}

/// Returns what `too_large` finds if `what` is a byte too long.
fn refused(what: &str) -> (&str, u64, u64) {
    (what, PAYLOAD_MAX as u64 + 1, PAYLOAD_MAX as u64)
}

#[test]
fn a_payload_of_the_largest_size_is_accepted_and_one_more_byte_is_refused() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let (fits, exceeds) = payloads();
    let reply = story.start_with("order-1", &exceeds);
    assert_eq!(too_large(&reply), refused("the input"));
    let with_signal = |input: &str, payload: &str| {
        let id = RequestId::new("s0").unwrap();
        ClientCommand::Start(Start {
            signal: Some((name("added"), id, bytes(payload))),
            ..start("order-1", input)
        })
    };
    let reply = story.send(with_signal("1", &exceeds));
    assert_eq!(too_large(&reply), refused("the signal's payload"));
    let reply = story.send(with_signal(&fits, &fits));
    assert!(matches!(reply, Reply::Started { created: true, .. }));
    let id = run_id("order-1");

    let signals = vec![signal(&id, 1, &exceeds), signal(&id, 1, &fits)];
    let replies = story.apply_commands(story.epoch, signals);
    assert_eq!(too_large(&replies[0]), refused("the signal's payload"));
    assert_eq!(replies[1], Reply::Changed(Status::Ready));

    let mut driver = story.drive(&id, worker);
    let step_with = |input: &str| {
        OperationKind::Step(StepSpec {
            input: bytes(input),
            ..step("charge")
        })
    };
    let publish = |value: &str| OperationKind::Publish {
        view: name("stage"),
        value: bytes(value),
    };
    for (operation, what) in [
        (step_with(&exceeds), "a step's input"),
        (OperationKind::Record(bytes(&exceeds)), "a recorded value"),
        (publish(&exceeds), "a view's value"),
        (OperationKind::Complete(bytes(&exceeds)), "the run's output"),
    ] {
        let reply = refused_advance(&mut story, &mut driver, vec![operation]);
        assert_eq!(too_large(&reply), refused(what));
    }
    let all_fit = vec![
        step_with(&fits),
        OperationKind::Record(bytes(&fits)),
        publish(&fits),
    ];
    let reply = story.advance(&mut driver, vec![], all_fit);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
}

#[test]
fn an_output_or_answer_of_the_largest_size_is_accepted_and_one_more_byte_is_refused() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let (fits, exceeds) = payloads();
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let operations = vec![charge(), question("approval", 7, None)];
    story.advance(&mut driver, vec![], operations);

    let reply = story.resolve(&id, 7, "ada", &exceeds);
    assert_eq!(too_large(&reply), refused("the answer"));
    let reply = story.resolve(&id, 7, "ada", &fits);
    assert_eq!(reply, Reply::Changed(Status::Running));

    let settle = |output: &str| {
        ClientCommand::CompleteStep(CompleteStep {
            run: id.clone(),
            step: StepSelector::Entry(OperationNo(0)),
            outcome: StatedOutcome::Done(bytes(output)),
            by: "ada".into(),
            reason: String::new(),
            request: RequestId::new("settle").unwrap(),
        })
    };
    let reply = story.send(settle(&exceeds));
    assert_eq!(too_large(&reply), refused("a step's output"));
    let done = AttemptOutcome::Done(bytes(&exceeds));
    let reply = story.report(&id, 0, driver.grants[0].fence, done);
    assert_eq!(too_large(&reply), refused("a step's output"));

    let before = driver.clone();
    let done = driver.result(0, AttemptOutcome::Done(bytes(&exceeds)));
    let reply = story.advance(&mut driver, vec![done], vec![]);
    assert_eq!(too_large(&reply), refused("a step's output"));
    driver = before;
    let done = driver.result(0, AttemptOutcome::Done(bytes(&fits)));
    let reply = story.advance(&mut driver, vec![done.clone()], vec![]);
    assert!(matches!(reply, Reply::Advanced(_)), "{reply:?}");
    // These come too late, and are not too large.
    let reply = story.report(&id, 0, done.fence, done.outcome);
    assert_eq!(reply, Reply::Reported(Reported::Stale));
    let reply = story.send(settle(&fits));
    let is_late = matches!(reply, Reply::Rejected(Rejected::NotNow { .. }));
    assert!(is_late, "{reply:?}");
}

#[test]
fn a_run_has_at_most_a_thousand_open_timers() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let first = vec![wait_for("go", None), charge(), charge()];
    story.advance(&mut driver, vec![], first);
    story.signal(&id, "go", "s1");
    let timers = |count: usize| vec![sleep(60_000); count];
    let per_advance = bounds::OPERATIONS_PER_ADVANCE_MAX;
    let reply = refused_advance(&mut story, &mut driver, timers(per_advance + 1));
    assert_eq!(too_large(&reply).0, "intents in one Advance");

    let mut left = bounds::OPEN_OPERATIONS_MAX;
    while left > 0 {
        let count = left.min(per_advance);
        let reply = story.advance(&mut driver, vec![], timers(count));
        assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
        left -= count;
    }
    let reply = refused_advance(&mut story, &mut driver, timers(1));
    let max = bounds::OPEN_OPERATIONS_MAX as u64;
    assert_eq!(too_large(&reply), ("open timers", max + 1, max));
    let others = vec![child("ship"), charge(), wait_for("go", None)];
    let reply = story.advance(&mut driver, vec![], others);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
}

#[test]
fn a_run_that_is_full_of_steps_accepts_a_timer_a_withdrawal_and_one_step_for_each_result() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    for _ in 0..10 {
        story.advance(&mut driver, vec![], vec![charge(); 100]);
    }
    let reply = refused_advance(&mut story, &mut driver, vec![charge()]);
    assert_eq!(too_large(&reply), ("open steps", 1_001, 1_000));
    let done = driver.done(0);
    let accepted = [
        (vec![done], vec![charge()]),
        (vec![], vec![sleep(60_000)]),
        // Both steps still run.
        (vec![], vec![withdraw(&[1, 2], &[]), charge()]),
        (vec![], vec![charge()]),
    ];
    for (results, operations) in accepted {
        let reply = story.advance(&mut driver, results, operations);
        assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
    }
    let reply = refused_advance(&mut story, &mut driver, vec![charge()]);
    assert_eq!(too_large(&reply), ("open steps", 1_001, 1_000));
}

#[test]
fn one_withdrawal_names_at_most_a_thousand_operations() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let one_more = withdraw(&[0; bounds::OPEN_OPERATIONS_MAX + 1], &[]);
    let reply = refused_advance(&mut story, &mut driver, vec![one_more]);
    assert_eq!(too_large(&reply).0, "operations of one withdrawal");
    let most = withdraw(&[0; bounds::OPEN_OPERATIONS_MAX], &[]);
    let reply = story.advance(&mut driver, vec![], vec![most]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
}

#[test]
fn a_restart_keeps_payloads_of_a_limited_size() {
    let record = |bytes_of_value: usize| {
        let value = "x".repeat(bytes_of_value);
        OperationKind::Record(bytes(&value))
    };
    for (more, is_kept) in [(0, true), (1, false)] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let mut operations = vec![record(PAYLOAD_MAX); bounds::KEPT_BYTES_MAX / PAYLOAD_MAX];
        operations.extend([record(more), OperationKind::Step(step("ship"))]);
        story.advance(&mut driver, vec![], operations);
        story.send(RunAction::Terminate.command(story.change(&id, "t")));
        let reply = restart_from(&mut story, &id, "ship");
        if is_kept {
            assert!(matches!(reply, Reply::Started { .. }), "{reply:?}");
        } else {
            assert_eq!(too_large(&reply).0, "payloads that the restart keeps");
        }
    }
}

#[test]
fn results_that_came_after_the_step_count_for_the_size_that_a_restart_keeps() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let waits = bounds::KEPT_BYTES_MAX / PAYLOAD_MAX + 1;
    let mut operations = vec![wait_for("added", None); waits];
    operations.push(OperationKind::Step(step("ship")));
    story.advance(&mut driver, vec![], operations);
    let payload = "x".repeat(PAYLOAD_MAX);
    let signals = (0..waits).map(|number| signal(&id, number, &payload));
    story.apply_commands(story.epoch, signals.collect());
    story.send(RunAction::Terminate.command(story.change(&id, "t")));
    let reply = restart_from(&mut story, &id, "ship");
    assert_eq!(too_large(&reply).0, "payloads that the restart keeps");
}

#[test]
fn a_step_names_at_most_eight_limits() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let limited = |count: usize| {
        let limits = (0..count).map(|n| LimitName::new(format!("l{n}").as_str()).unwrap());
        OperationKind::Step(StepSpec {
            limits: limits.collect(),
            ..step("charge")
        })
    };
    let max = bounds::LIMITS_PER_STEP_MAX;
    let reply = refused_advance(&mut story, &mut driver, vec![limited(max + 1)]);
    assert_eq!(too_large(&reply).0, "limits of one step");
    let reply = story.advance(&mut driver, vec![], vec![limited(max)]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
}

#[test]
fn a_worker_registers_at_most_a_thousand_workflows_and_steps() {
    let mut story = Story::new();
    let mut attach = |steps: usize| {
        story.send(ClientCommand::Attach(Attach {
            session: None,
            process: ProcessId::new("w1").unwrap(),
            worker: name("w1"),
            queue: name("q"),
            workflows: vec![(name("order"), Version(1))],
            shapes: vec![],
            steps: (0..steps).map(|n| name(&format!("s{n}"))).collect(),
            limits: vec![],
            slots: 1,
            protocol: Protocol::FIRST,
            entities: Vec::new(),
            capacity: None,
            build: None,
        }))
    };
    let max = bounds::REGISTRATIONS_PER_SESSION_MAX;
    assert_eq!(
        too_large(&attach(max)).0,
        "workflows and steps of one worker"
    );
    assert!(matches!(attach(max - 1), Reply::Attached { .. }));
}

#[test]
fn a_run_keeps_the_newest_sixteen_answers() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let tokens = 1..=bounds::ANSWERS_SHOWN_MAX as u128 + 1;
    let questions = tokens.clone().map(|token| question("q", token, None));
    story.advance(&mut driver, vec![], questions.collect());
    for token in tokens {
        story.resolve(&id, token, &format!("person-{token}"), "true");
    }
    let answers = &story.live_run(&id).recent.answers;
    assert_eq!(answers.len(), bounds::ANSWERS_SHOWN_MAX);
    assert_eq!(answers[0].by, "person-2");
}

#[test]
fn a_run_whose_journal_is_full_is_paused_but_can_still_complete() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let mut run = Arc::unwrap_or_clone(story.live_run(&id));
    run.journal
        .forge(|journal| journal.next_seq = Seq(bounds::JOURNAL_ROWS_MAX - 2));
    story
        .rows
        .put(Key::Run(id.clone()), Row::Run(Arc::new(run)));
    let reply = story.advance(&mut driver, vec![], vec![charge()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
    let mut completes = (story.clone(), driver.clone());

    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![charge()]);
    assert_eq!(story.status(&id), Status::Paused);
    let why = story.explain(&id);
    assert!(why.contains("its journal has 50000 rows"), "{why}");

    let (story, driver) = (&mut completes.0, &mut completes.1);
    let done = driver.done(0);
    story.advance(driver, vec![done], vec![complete()]);
    assert_eq!(story.status(&id), Status::Completed);
}

#[test]
fn a_run_whose_journal_has_too_many_bytes_is_paused() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let mut run = Arc::unwrap_or_clone(story.live_run(&id));
    run.journal
        .forge(|journal| journal.bytes = bounds::JOURNAL_BYTES_MAX - 6); // the output and the next input
    let key = Key::Run(id.clone());
    story.rows.put(key, Row::Run(Arc::new(run)));
    let result = driver.result(0, AttemptOutcome::Done(bytes("1234")));
    let next = OperationKind::Step(step("ship"));
    story.advance(&mut driver, vec![result], vec![next]);
    assert_eq!(story.status(&id), Status::Paused);
    let why = story.explain(&id);
    assert!(why.contains("its journal has 1024 MiB; resume"), "{why}");
}

/// Ends the step of a run whose journal grows meanwhile, and begins the next one.
fn begin_next_step(story: &mut Story, driver: &mut Driver, grow: fn(&mut Run)) -> Status {
    let mut run = Arc::unwrap_or_clone(story.live_run(&driver.run));
    grow(&mut run);
    let key = Key::Run(run.id.clone());
    story.rows.put(key, Row::Run(Arc::new(run)));
    let done = driver.done(driver.next_operation - 1);
    story.advance(driver, vec![done], vec![OperationKind::Step(step("ship"))]);
    story.status(&driver.run)
}

#[test]
fn each_resume_of_a_run_with_a_full_journal_allows_the_same_amount_again() {
    let half_the_rows: fn(&mut Run) = |run| {
        run.journal
            .forge(|journal| journal.next_seq.0 += bounds::JOURNAL_ROWS_MAX / 2);
    };
    let half_the_bytes: fn(&mut Run) = |run| {
        run.journal
            .forge(|journal| journal.bytes += bounds::JOURNAL_BYTES_MAX / 2);
    };
    for grow in [half_the_rows, half_the_bytes] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![OperationKind::Step(step("ship"))]);
        for request in ["resume-1", "resume-2", "resume-3"] {
            let half = begin_next_step(&mut story, &mut driver, grow);
            let full = begin_next_step(&mut story, &mut driver, grow);
            assert_eq!([half, full], [Status::Running, Status::Paused], "{request}");
            let change = story.change(&id, request);
            story.send(RunAction::Resume.command(change));
            driver = story.drive(&id, worker);
        }
        let done = driver.done(driver.next_operation - 1);
        story.advance(&mut driver, vec![done], vec![complete()]);
        // The journal was never folded, so its steps can be kept.
        let first = StepSelector::Entry(OperationNo(0));
        let reply = restart(&mut story, &id, first, "again");
        assert!(matches!(reply, Reply::Started { .. }), "{reply:?}");
    }
}

#[test]
fn the_progress_of_an_attempt_reaches_the_next_one_and_has_a_maximum() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let mut record = |progress: &str| {
        story.send(ClientCommand::Progress(Progress {
            run: id.clone(),
            operation: OperationNo(0),
            fence: driver.grants[0].fence,
            progress: bytes(progress),
        }))
    };
    let fits = "x".repeat(bounds::PROGRESS_BYTES_MAX);
    assert_eq!(record(&fits), Reply::Done);
    let reply = record(&format!("{fits}x"));
    assert_eq!(too_large(&reply).0, "the progress of an attempt");
    story.lose_worker(worker);
    let worker = story.worker("w2");
    let next = story.drive(&id, worker);
    assert_eq!(next.grants[0].progress, Some(bytes(&fits)));
}

#[test]
fn one_command_admits_a_limited_number_of_steps_and_says_that_there_are_more() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let max = bounds::RUNS_PER_COMMAND_MAX;
    for count in [1 + max / 2, 1 + max - max / 2] {
        story.advance(&mut driver, vec![], vec![limited(); count]);
    }
    story.send(set(LimitSpec::default(), "2"));
    let found = AdmissibleWaiters::find(&story.rows, &story.indexes, &stripe(), story.now).unwrap();
    assert_eq!((found.waiters.len(), found.is_full()), (max, true));
    let reply = story.propose(LeaderCommand::AdmitWaiters(AdmitWaiters {
        limit: stripe(),
        waiters: vec![],
    }));
    let first = Reply::Processed {
        count: u32::try_from(max).unwrap(),
        has_more: true,
    };
    assert_eq!(reply, first);
    assert_eq!(admit(&mut story), 1);
}

#[test]
fn a_run_that_has_used_the_numbers_of_all_operations_or_rows_can_only_end() {
    let last_row = Seq(u32::MAX - 1_000_000);
    for (next_operation, next_seq) in [
        (OperationNo(u32::MAX - 1), Seq(0)),
        (OperationNo(0), last_row),
    ] {
        let mut story = Story::new();
        let worker = story.worker("w1");
        let id = story.start("order-1");
        let mut run = Arc::unwrap_or_clone(story.live_run(&id));
        run.journal.forge(|journal| {
            (journal.next_operation, journal.next_seq) = (next_operation, next_seq);
            journal.folded.first_row = next_seq;
        });
        let key = Key::Run(id.clone());
        story.rows.put(key, Row::Run(Arc::new(run)));

        let mut driver = story.drive(&id, worker);
        let reply = refused_advance(&mut story, &mut driver, vec![sleep(1_000)]);
        let Reply::Rejected(Rejected::Invalid(why)) = &reply else {
            panic!("{reply:?}")
        };
        assert!(why.contains("has used the numbers"), "{why}");
        story.advance(&mut driver, vec![], vec![complete()]);
        assert_eq!(story.status(&id), Status::Completed);
    }
}

#[test]
fn a_part_has_a_maximum_size_and_a_number_below_that_of_its_payload() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    let mut store = |payload_bytes: usize, number: u32, bytes: usize| {
        let payload = PayloadId {
            digest: 7,
            bytes: u32::try_from(payload_bytes).unwrap(),
        };
        let reply = story.send(ClientCommand::StorePart(StorePart {
            run: id.clone(),
            payload,
            number,
            bytes: vec![b'7'; bytes].into(),
            of_client: false,
        }));
        match reply {
            Reply::Done => true,
            Reply::Rejected(Rejected::Invalid(why)) if why.contains("has no part") => false,
            other => panic!("{other:?}"),
        }
    };
    let (part, max) = (bounds::PART_BYTES, bounds::LARGE_PAYLOAD_BYTES_MAX);
    assert!(store(part + 1, 0, part) && store(part + 1, 1, 1));
    assert!(!store(part + 1, 1, part + 1), "the part is too large");
    assert!(!store(part + 1, 2, 1), "the payload has two parts");
    assert!(store(max, 0, part));
    assert!(!store(max + 1, 0, part), "the payload is too large");
}

/// The number of a fence within its log entry has 16 bits.
#[test]
fn one_reply_grants_a_limited_number_of_leases() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let max = bounds::GRANTS_PER_COMMAND_MAX;
    let mut advance = |free_slots, steps: usize| {
        let advance = Advance {
            free_slots,
            ..driver.next_advance(vec![], vec![charge(); steps])
        };
        match story.send(ClientCommand::Advance(advance)) {
            Reply::Advanced(advanced) => advanced.grants.len(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!([advance(0, max), advance(0, 2)], [0, 0]);
    assert_eq!(advance(1_000, 0), max);
    assert_eq!(advance(1_000, 0), 2);
}
