//! Entities: how their requests are committed, and what happens to their rows over time.

mod dead_letters;
mod histories;

use bytes::Bytes;
use holdfast_scheduler::{
    bounds,
    commands::entities::state,
    invariants, large_payload, levels,
    memory_indexes::MemoryIndexes,
    values::{request::RequestOutcome, run::RunPart},
    views::AnyRun,
};

use super::{story::request_id, *};

fn ada() -> RunId {
    run_id("ada")
}

fn send_request(run: &str, id: &str) -> ClientCommand {
    ClientCommand::SendRequest(SendRequest {
        run: run_id(run),
        name: name("add"),
        id: request_id(id),
        input: bytes("1"),
        digest: Digest(1),
        start: Some(Box::new(Start {
            workflow: name("account"),
            ..start(run, "null")
        })),
        entity: None,
        sender: None,
        parent: None,
    })
}

fn withdraw_request(id: &str) -> ClientCommand {
    ClientCommand::WithdrawRequest(WithdrawRequest {
        run: ada(),
        id: request_id(id),
        try_number: 0,
    })
}

/// A request whose handler replies, and sends the ID to another run.
fn replied(id: &str) -> HandledRequest {
    let send = StepSpec {
        input: bytes(id),
        ..request_step("bob", Some(Millis(0)))
    };
    HandledRequest {
        sends: vec![send],
        ..handled(id, Some(RequestReply::Value(bytes("ok"))))
    }
}

fn whole(state: &str) -> StateChange {
    StateChange::Whole(bytes(state))
}

/// Adds so many spaces that the state is stored in parts.
fn large(state: &str) -> String {
    state.to_owned() + &" ".repeat(bounds::INLINE_PAYLOAD_BYTES_MAX + 1)
}

/// Applies a command as a node does: after the parts of its large payloads.
fn send_in_parts(story: &mut Story, mut command: ClientCommand) -> Reply {
    for part in large_payload::take_parts(&mut command) {
        story.send(ClientCommand::StorePart(part));
    }
    story.send(command)
}

/// Sends one request, and commits it with this change.
fn add(story: &mut Story, worker: SessionId, id: &str, change: StateChange) {
    story.send(send_request("ada", id));
    let operations = vec![commit(vec![replied(id)], Some(change))];
    let advance = story.drive(&ada(), worker).next_advance(vec![], operations);
    let reply = send_in_parts(story, ClientCommand::Advance(advance));
    assert_eq!(outcome(&reply), &AdvanceOutcome::Finished);
}

/// The state up to its first space. In these tests, a patch is a text to append.
fn stored_state(story: &Story) -> String {
    let stored = match views::run(&story.rows, &ada()).unwrap() {
        None => return String::new(),
        Some(AnyRun::Live(run)) => run.entity.as_ref().unwrap().state,
        Some(AnyRun::Final(run)) => run.entity_state.unwrap(),
    };
    let text_of = |mut part: Bytes| {
        large_payload::restore(&story.rows, &ada(), &mut part).unwrap();
        let text = part.split(|byte| *byte == b' ').next().unwrap();
        String::from_utf8(text.to_vec()).unwrap()
    };
    let parts = state::read(&story.rows, &ada(), stored).unwrap();
    parts.into_iter().map(text_of).collect()
}

fn outcome_of(story: &Story, id: &str) -> Option<RequestOutcome> {
    let record = story.rows.request(&ada(), &request_id(id)).unwrap();
    record?.outcome.clone()
}

fn change_run(story: &Story, action: RunAction) -> ClientCommand {
    action.command(story.change(&ada(), story.next_request().as_str()))
}

fn restart(story: &Story) -> ClientCommand {
    ClientCommand::RestartRun(RestartRun {
        run: ada(),
        from: RestartPoint::Beginning,
        request: story.next_request(),
    })
}

fn deploy(story: &Story, version: u32) -> ClientCommand {
    ClientCommand::Deploy(Deploy {
        workflow: name("account"),
        version: Version(version),
        request: story.next_request(),
    })
}

/// Deletes the data of all runs that have ended, and the IDs of those that have no data any more.
fn collect(story: &Story) -> LeaderCommand {
    LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
        completed_before: story.now,
        failed_before: story.now,
        ids_before: story.now,
        max_runs: 100,
        of_workflows: Vec::new(),
    })
}

fn keys_of_ada(story: &Story) -> Vec<String> {
    let keys = story.rows.iter().map(|(key, _)| format!("{key:?}"));
    keys.filter(|key| key.contains("ada")).collect()
}

#[test]
fn a_batch_with_a_request_that_was_withdrawn_meanwhile_does_not_count_at_all() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    story.send(send_request("ada", "a"));
    story.send(send_request("ada", "b"));
    let mut driver = story.drive(&ada(), worker);
    story.send(withdraw_request("b"));

    let batch = commit(vec![replied("a"), replied("b")], Some(whole("ab")));
    let reply = story.advance(&mut driver, vec![], vec![batch]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Superseded);
    assert_eq!(outcome_of(&story, "a"), None);
    assert_eq!(outcome_of(&story, "b"), Some(RequestOutcome::Withdrawn));
    assert_eq!(stored_state(&story), "");
    assert_eq!(story.outgoing(), []);

    add(&mut story, worker, "a", whole("a"));
    assert_eq!(stored_state(&story), "a");
    assert_eq!(story.outgoing().len(), 1);
}

#[test]
fn rows_and_operations_are_numbered_from_0_again_before_their_numbers_run_out() {
    let almost = (1 << 31) - 2;
    for (row, operation) in [(almost, 0), (0, almost)] {
        let mut story = Story::new();
        let worker = story.entity_worker("w1");
        story.send(send_request("ada", "a"));
        let mut run = Arc::unwrap_or_clone(story.live_run(&ada()));
        run.journal.forge(|journal| {
            (journal.next_seq, journal.folded.first_row) = (Seq(row), Seq(row));
            journal.next_operation = OperationNo(operation);
        });
        let entity = run.entity.as_mut().unwrap();
        (entity.first_row, entity.next_cut) = (Seq(row), Seq(row));
        entity.first_operation = OperationNo(operation);
        story.rows.put(Key::Run(ada()), Row::Run(Arc::new(run)));
        story.indexes = MemoryIndexes::rebuild(&story.rows).unwrap();
        let numbers = |story: &Story| -> Vec<(u32, u32)> {
            let rows = story.journal(&ada()).into_iter();
            rows.map(|row| (row.seq.0, row.operations[0].number.0))
                .collect()
        };

        add(&mut story, worker, "a", whole(&large("a")));
        assert_eq!(numbers(&story), [(row, operation)]);
        add(&mut story, worker, "b", StateChange::Patch(bytes("b")));
        add(&mut story, worker, "c", StateChange::Patch(bytes("c")));
        assert_eq!(numbers(&story), [(0, 0)]);
        assert_eq!(stored_state(&story), "abc");
    }
}

#[test]
fn a_sweep_continues_under_a_new_leader() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    let ids = (0..bounds::RUNS_PER_COMMAND_MAX + 2).map(|number| format!("account-{number}"));
    let requests = ids.map(|id| Command::Client(send_request(&id, "a")));
    story.apply_commands(story.epoch, requests.collect());
    let left_behind = |story: &Story| -> u64 {
        let old = story.rows.version(&name("account"), Version(2)).unwrap();
        old.unwrap().open.values().sum()
    };
    story.send(deploy(&story, 1));
    story.fire_timers();
    assert_eq!(left_behind(&story), 2);

    story.indexes = MemoryIndexes::rebuild(&story.rows).unwrap();
    story.elect_leader();
    story.send(attach_again(worker));
    assert!(story.effects.contains(&Effect::Due(story.now)));
    story.fire_timers();
    assert_eq!(left_behind(&story), 0);
    assert_eq!(story.rows.sweeps().unwrap(), None);
}

#[test]
fn a_large_state_survives_several_terminations_and_restarts() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    add(&mut story, worker, "a", whole(&large("a")));
    for _ in 0..3 {
        story.send(change_run(&story, RunAction::Terminate));
        assert_eq!(stored_state(&story), "a");
        story.wait(86_400_000);
        let reply = story.send(restart(&story));
        assert!(matches!(reply, Reply::Started { .. }), "{reply:?}");
        assert_eq!(stored_state(&story), "a");
    }
}

#[test]
fn retention_deletes_all_rows_of_an_entity() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    add(&mut story, worker, "a", whole(&large("a")));
    add(&mut story, worker, "b", StateChange::Patch(bytes("b")));
    story.send(send_request("ada", "c"));
    let mut driver = story.drive(&ada(), worker);
    let named = OperationKind::Step(StepSpec {
        key_name: Some("bill-1".into()),
        undo: Some(name("refund")),
        ..step("charge")
    });
    story.advance(&mut driver, vec![], vec![handle("c"), named]);
    let done = driver.done(3);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    story.undo(&ada(), 3, worker);
    story.send(change_run(&story, RunAction::Terminate));
    let keys = keys_of_ada(&story);
    for kind in ["State(", "Part(", "KeyRound(", "Request(", "Journal("] {
        assert!(keys.iter().any(|key| key.starts_with(kind)), "{keys:?}");
    }

    for _ in 0..2 {
        story.wait(1);
        story.propose(collect(&story));
    }
    assert_eq!(keys_of_ada(&story), Vec::<String>::new());
    assert_eq!(story.outgoing().len(), 2, "its sends are still delivered");
}

#[test]
fn a_caller_learns_that_the_state_of_a_terminated_entity_has_expired() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    add(&mut story, worker, "a", whole("a"));
    story.send(change_run(&story, RunAction::Terminate));
    story.wait(1);
    story.propose(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
        completed_before: story.now,
        failed_before: story.now,
        ids_before: Timestamp(0),
        max_runs: 100,
        of_workflows: Vec::new(),
    }));
    let why = why_not_now(story.send(send_request("ada", "b")));
    assert!(why.contains("its state is deleted"), "{why}");

    story.send(ClientCommand::Start(Start {
        workflow: name("account"),
        if_ended: IfEnded::NewGeneration,
        ..start("ada", "null")
    }));
    add(&mut story, worker, "b", whole("b"));
}

#[test]
fn a_move_gives_no_handlers_to_a_function_and_no_function_to_an_entity() {
    let mut story = Story::new();
    story.entity_worker("w1");
    story.send(send_request("ada", "a"));
    story.worker_for("w2", &[("account", 3)]);
    story.send(deploy(&story, 3));
    story.send(send_request("bob", "a"));
    for (run, version, advice) in [("ada", 3, "no handlers"), ("bob", 2, "--at-fold")] {
        let why = why_not_now(story.send(ClientCommand::MoveRun(MoveRun {
            run: run_id(run),
            version: Version(version),
            generation: Generation(1),
            journal_rows: Seq(0),
            request: None,
            option: None,
        })));
        assert!(why.contains(advice), "{why}");
    }
}

fn why_not_now(reply: Reply) -> String {
    match reply {
        Reply::Rejected(Rejected::NotNow { why, .. }) => why,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_jump_of_the_clock_does_not_count_as_idle_time() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    story.send(deploy(&story, 1));
    add(&mut story, worker, "a", whole("kept"));
    let to = story.now.after(Millis(600_000));
    story.propose(LeaderCommand::JumpClock(to));
    story.now = to;
    story.wait(59_000).fire_timers();
    assert_eq!(stored_state(&story), "kept");
    story.wait(1_000).fire_timers();
    assert_eq!(stored_state(&story), "");
}

/// An entity has version 2 until its idle time is over, while version 1 is current.
fn end_with_another_version(level: FeatureLevel) -> Story {
    let mut story = Story::with_level(level);
    let worker = story.entity_worker("w1");
    story.send(deploy(&story, 1));
    add(&mut story, worker, "a", whole("a"));
    story.fire_timers();
    story.send(ClientCommand::MoveRun(MoveRun {
        run: ada(),
        version: Version(2),
        generation: Generation(1),
        journal_rows: story.live_run(&ada()).journal.next_seq,
        request: None,
        option: None,
    }));
    assert_eq!(story.live_run(&ada()).version, Version(2));
    story.wait(60_000).fire_timers();
    story
}

#[test]
fn the_outdated_index_rows_of_release_0_4_0_do_not_count_as_damage() {
    let mut story = end_with_another_version(levels::RELEASE_0_4_0);
    for _ in 0..2 {
        let check = |oldest| invariants::check_since(&story.rows, &story.indexes, oldest).unwrap();
        assert_eq!(check(levels::FIRST).len(), 0);
        assert_eq!(check(levels::NEWEST).len(), 1);
        story.send(change_run(&story, RunAction::Delete));
    }
}

#[test]
fn an_entity_that_takes_the_current_version_as_it_ends_is_listed_under_that_version() {
    let story = end_with_another_version(levels::NEWEST);
    let filter = views::Filter {
        workflow: Some(name("account")),
        version: Some(Version(1)),
        ..views::Filter::default()
    };
    let (listed, _) = views::list(&story.rows, &filter, &None, 10).unwrap();
    let statuses: Vec<Status> = listed.iter().map(|run| run.status).collect();
    assert_eq!(statuses, [Status::Completed]);
}
