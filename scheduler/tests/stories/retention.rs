//! Retention: when the data of ended runs is deleted, and when their ids.

use std::{collections::BTreeSet, sync::Arc};

use holdfast_scheduler::{
    apply::apply,
    bounds,
    commands::{calls::store_part, runs::collect_expired_runs::due_keys},
    entry::*,
    ids::*,
    levels,
    reply::*,
    rows::{Key, RetentionClass, Row, Rows, TypedRows},
    time::{Millis, Timestamp},
    values::{
        attribute::{Attribute, Attributes},
        run::FinishedRun,
    },
    views::{self, AnyRun, Filter},
};

use crate::{
    keys::send_with_key,
    restarts::{assert_refused, restart, restart_from},
    story::*,
};

/// Starts a run of one step and completes it.
fn complete_run(story: &mut Story, id: &str, worker: SessionId) -> RunId {
    let id = story.start(id);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![complete()]);
    assert_eq!(story.status(&id), Status::Completed);
    id
}

/// Deletes expired runs. The retention periods in milliseconds are for completed runs, for all
/// others, and for ids.
pub fn collect(story: &mut Story, [completed, failed, ids]: [u64; 3], at_most: u32) -> Reply {
    let now = story.now;
    let ended_before = |retention: u64| Timestamp(now.0.saturating_sub(retention) + 1);
    story.propose(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
        completed_before: ended_before(completed),
        failed_before: ended_before(failed),
        ids_before: ended_before(ids),
        max_runs: at_most,
        of_workflows: Vec::new(),
    }))
}

fn deleted(count: u32, more: bool) -> Reply {
    Reply::Processed {
        count,
        has_more: more,
    }
}

fn has_no_data(story: &Story, id: &RunId) -> bool {
    let AnyRun::Final(run) = story.run(id) else {
        return false;
    };
    // The reply to the last Advance may contain payloads.
    assert!(!run.forgotten || run.last_advance.is_none());
    run.forgotten
}

/// Returns all keys that contain the id of the run.
pub fn keys_of(story: &Story, id: &RunId) -> Vec<Key> {
    let keys = story.rows.iter().map(|(key, _)| key);
    let keys = keys.filter(|key| format!("{key:?}").contains(id.as_str()));
    keys.cloned().collect()
}

/// Returns whether a start has created this generation.
fn has_started(reply: &Reply, expected: u32) -> bool {
    matches!(reply, Reply::Started { generation, created: true, .. } if generation.0 == expected)
}

fn listed_runs(story: &Story) -> usize {
    let (page, _) = views::list(&story.rows, &Filter::default(), &None, 100).unwrap();
    page.len()
}

#[test]
fn the_data_of_a_run_is_deleted_after_its_retention_period_and_its_id_later() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = complete_run(&mut story, "order-1", worker);
    story.wait(10_000);
    assert_eq!(collect(&mut story, [10_001, 0, 0], 9), deleted(0, false));
    assert!(!has_no_data(&story, &id) && listed_runs(&story) == 1);

    assert_eq!(
        collect(&mut story, [10_000, 0, 60_000], 9),
        deleted(1, false)
    );
    assert!(has_no_data(&story, &id) && listed_runs(&story) == 0);
    assert_eq!(story.status(&id), Status::Completed);
    let left = keys_of(&story, &id);
    assert!(
        matches!(&left[..], [Key::Finished(_), Key::ByEnd(..)]),
        "{left:?}"
    );

    story.wait(50_000);
    assert_eq!(collect(&mut story, [0, 0, 60_000], 9), deleted(1, false));
    assert_eq!(keys_of(&story, &id), []);
    let reply = story.start_with("order-1", "2");
    assert!(has_started(&reply, 1), "{reply:?}");
}

#[test]
fn a_run_whose_data_is_deleted_cannot_be_restarted() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = complete_run(&mut story, "order-1", worker);
    collect(story.wait(1), [1, 1, 9], 9);
    assert!(has_no_data(&story, &id));
    let refused = restart(&mut story, &id, None, "again");
    assert_refused(&refused, "its input is deleted");
    let refused = restart_from(&mut story, &id, "charge");
    assert_refused(&refused, "its steps cannot be kept");
}

#[test]
fn the_calls_that_a_run_remembers_are_deleted_with_its_id() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("order-1");
    story.cancel(&id);
    story.wait(1);
    assert_eq!(collect(&mut story, [1, 1, 2], 9), deleted(1, false));
    let is_call = |key: &Key| matches!(key, Key::Call(..));
    assert!(keys_of(&story, &id).iter().any(is_call));
    story.wait(1);
    assert_eq!(collect(&mut story, [1, 1, 2], 9), deleted(1, false));
    assert_eq!(keys_of(&story, &id), []);
}

#[test]
fn the_audit_records_of_a_run_are_deleted_with_its_data_and_a_late_repeat_adds_none() {
    let mut story = Story::new();
    story.worker("w1");
    let first = start("order-1", "1");
    let id = first.run.clone();
    let is_recorded = |story: &Story| {
        let is_record = |key: &Key| matches!(key, Key::AuditOfRun(..));
        keys_of(story, &id).iter().any(is_record)
    };
    send_with_key(&mut story, "ada", ClientCommand::Start(first.clone()));
    assert!(is_recorded(&story));
    story.cancel(&id);
    story.wait(1);
    assert_eq!(collect(&mut story, [1, 1, 2], 9), deleted(1, false));
    assert!(!is_recorded(&story));
    let late = Start {
        if_ended: IfEnded::RetryFailed,
        request: Some(RequestId::new("late").unwrap()),
        ..first
    };
    send_with_key(&mut story, "ada", ClientCommand::Start(late));
    assert!(!is_recorded(&story));
    story.wait(1);
    assert_eq!(collect(&mut story, [1, 1, 2], 9), deleted(1, false));
    assert_eq!(keys_of(&story, &id), []);
}

#[test]
fn failed_runs_have_a_retention_period_of_their_own() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let good = complete_run(&mut story, "good", worker);
    let bad = story.start("bad");
    story.cancel(&bad);
    assert_eq!(story.status(&bad), Status::Cancelled);
    story.wait(100);
    assert_eq!(collect(&mut story, [100, 200, 900], 9), deleted(1, false));
    assert!(has_no_data(&story, &good) && !has_no_data(&story, &bad));
    story.wait(100);
    assert_eq!(collect(&mut story, [100, 200, 900], 9), deleted(1, false));
    assert!(has_no_data(&story, &bad));
}

#[test]
fn the_id_of_a_run_whose_data_was_deleted_stays_in_use() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = complete_run(&mut story, "order-1", worker);
    story.wait(1_000);
    collect(&mut story, [0, 0, 9_000], 9);
    let same = story.start_with("order-1", "1");
    assert!(matches!(same, Reply::Started { created: false, .. }));
    let other = story.start_with("order-1", "2");
    assert_eq!(other, Reply::Rejected(Rejected::IdConflict(id.clone())));
    let reply = story.send(RunAction::Cancel.command(story.change(&id, "late")));
    assert!(
        matches!(reply, Reply::Rejected(Rejected::RunEnded { .. })),
        "{reply:?}"
    );
    let restart = Start {
        if_ended: IfEnded::NewGeneration,
        ..start("order-1", "2")
    };
    let reply = story.send(ClientCommand::Start(restart));
    assert!(has_started(&reply, 2), "{reply:?}");
    // The new generation is not deleted while it runs, and its retention period begins when it
    // ends.
    story.wait(60_000);
    assert_eq!(collect(&mut story, [0, 0, 0], 9), deleted(0, false));
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(collect(&mut story, [1, 1, 1], 9), deleted(0, false));
    story.wait(1);
    assert_eq!(collect(&mut story, [1, 1, 90_000], 9), deleted(1, false));
}

#[test]
fn expired_runs_are_deleted_in_batches_with_the_oldest_first() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let ids: Vec<RunId> = (0..5)
        .map(|nth| {
            story.wait(10);
            complete_run(&mut story, &format!("order-{}", 9 - nth), worker)
        })
        .collect();
    story.wait(1_000);
    assert_eq!(collect(&mut story, [0, 0, 9_000], 2), deleted(2, true));
    let gone = ids.iter().map(|id| has_no_data(&story, id));
    assert_eq!(gone.collect::<Vec<_>>(), [true, true, false, false, false]);
    assert_eq!(collect(&mut story, [0, 0, 9_000], 2), deleted(2, true));
    assert_eq!(collect(&mut story, [0, 0, 9_000], 2), deleted(1, false));
    assert_eq!(collect(&mut story, [0, 0, 9_000], 2), deleted(0, false));
}

#[test]
fn no_run_is_deleted_before_the_group_clock_has_reached_its_time() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    complete_run(&mut story, "order-1", worker);
    let later = story.now.after(Millis(1_000_000));
    let all = CollectExpiredRuns {
        completed_before: later,
        failed_before: later,
        ids_before: later,
        max_runs: 9,
        of_workflows: Vec::new(),
    };
    assert_eq!(
        story.propose(LeaderCommand::CollectExpiredRuns(all.clone())),
        deleted(0, false)
    );
}

#[test]
fn the_leader_finds_a_run_as_soon_as_its_retention_period_is_over() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    complete_run(&mut story, "completed", worker);
    let completed = story.now.0;
    story.wait(1_000);
    let id = story.start("cancelled");
    story.cancel(&id);
    let cancelled = story.now.0;
    let is_found = |[completed, failed, ids]: [u64; 3]| {
        let expired = CollectExpiredRuns {
            completed_before: Timestamp(completed),
            failed_before: Timestamp(failed),
            ids_before: Timestamp(ids),
            max_runs: 9,
            of_workflows: Vec::new(),
        };
        !due_keys(&story.rows, &expired, Timestamp(u64::MAX), 1)
            .unwrap()
            .is_empty()
    };
    // Both runs still have their data, so no id alone can expire.
    assert!(!is_found([completed, cancelled, cancelled + 1]));
    assert!(is_found([completed + 1, 0, 0]));
    assert!(is_found([0, cancelled + 1, 0]));
}

#[test]
fn the_rows_of_all_generations_of_a_run_are_deleted() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = complete_run(&mut story, "order-1", worker);
    let restart = Start {
        if_ended: IfEnded::NewGeneration,
        ..start("order-1", "1")
    };
    story.send(ClientCommand::Start(restart));
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    story.wait(5);
    collect(&mut story, [5, 5, 9_000], 9);
    let left = keys_of(&story, &id);
    assert!(
        matches!(&left[..], [Key::Finished(_), Key::ByEnd(..)]),
        "{left:?}"
    );
}

/// Asks a question and ships, and completes the run then.
fn ask_and_ship(story: &mut Story, id: &RunId, worker: SessionId, token: u128) {
    let mut driver = story.drive(id, worker);
    story.advance(&mut driver, vec![], vec![question("approval", token, None)]);
    story.resolve(id, token, "mia", "true");
    ship(story, id, worker);
}

fn ship(story: &mut Story, id: &RunId, worker: SessionId) {
    let mut driver = story.drive(id, worker);
    let ship = OperationKind::Step(step("ship"));
    story.advance(&mut driver, vec![], vec![ship]);
    let done = driver.done(1);
    story.advance(&mut driver, vec![done], vec![complete()]);
    assert_eq!(story.status(id), Status::Completed);
}

/// Such a run never expires.
#[test]
fn a_run_that_is_started_again_and_again_keeps_only_its_last_journal_and_input() {
    for (level, expected) in [
        (levels::RELEASE_0_1_0, 1..=3_u32),
        (levels::RELEASE_0_1_1, 3..=3),
    ] {
        let mut story = Story::with_level(level);
        let worker = story.worker("w1");
        let id = run_id("order-1");
        for token in 1..=3 {
            story.send(ClientCommand::Start(Start {
                if_ended: IfEnded::NewGeneration,
                ..start("order-1", "1")
            }));
            ask_and_ship(&mut story, &id, worker, token);
        }
        let keys = || story.rows.iter().map(|(key, _)| key);
        let journals = keys().filter_map(|key| match key {
            Key::Journal(_, generation, _) => Some(generation.0),
            _ => None,
        });
        let inputs = keys().filter_map(|key| match key {
            Key::Input(_, generation) => Some(generation.0),
            _ => None,
        });
        let tokens = keys().filter(|key| matches!(key, Key::Token(_)));
        assert_eq!(tokens.count(), expected.clone().count());
        let journals: BTreeSet<u32> = journals.collect();
        assert!(journals.into_iter().eq(expected.clone()));
        assert!(inputs.eq(expected));
    }
}

#[test]
fn hundreds_of_generations_from_before_an_upgrade_are_deleted_by_several_commands() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    let worker = story.worker("w1");
    let id = run_id("order-1");
    let complete_again = |story: &mut Story| {
        story.send(ClientCommand::Start(Start {
            if_ended: IfEnded::NewGeneration,
            ..start("order-1", "1")
        }));
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![complete()]);
    };
    let count_inputs = |story: &Story| {
        let keys = story.rows.iter().map(|(key, _)| key);
        keys.filter(|key| matches!(key, Key::Input(..))).count()
    };
    for _ in 0..200 {
        complete_again(&mut story);
    }
    story.level = levels::RELEASE_0_1_1;
    complete_again(&mut story);
    assert_eq!(count_inputs(&story), 199, "each end deletes two");
    story.wait(5);
    assert_eq!(collect(&mut story, [5, 5, 9_000], 9), deleted(1, true));
    assert_eq!(count_inputs(&story), 199 - bounds::RUNS_PER_COMMAND_MAX);
    while let Reply::Processed { has_more: true, .. } = collect(&mut story, [5, 5, 9_000], 9) {}
    assert!(has_no_data(&story, &id) && count_inputs(&story) == 0);
}

#[test]
fn an_answer_that_a_restart_has_kept_can_be_repeated_as_long_as_the_new_journal_has_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    ask_and_ship(&mut story, &id, worker, 7);
    let restarted = restart_from(&mut story, &id, "ship");
    assert!(has_started(&restarted, 2), "{restarted:?}");
    ship(&mut story, &id, worker);
    let repeated = story.resolve(&id, 7, "mia", "true");
    assert_eq!(repeated, Reply::Changed(Status::Completed));
}

#[test]
fn only_the_identity_and_the_end_of_a_run_remain_after_its_retention_period() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = run_id("order-1");
    story.send(ClientCommand::Start(Start {
        timeout: Some(Millis(60_000)),
        attributes: vec![(name("customer"), Attribute::Number(7))],
        warnings: vec![Warning::of_attribute("coupon", "it has 0 bytes")],
        parent: Some(ParentSpan([7; 25])),
        order: RunOrder {
            serial_key: Some(SerialKey::new("ada").unwrap()),
            priority: Priority(5),
            tenant: Some(Tenant::new("acme").unwrap()),
            ..RunOrder::default()
        },
        ..start("order-1", "1")
    }));
    let mut driver = story.drive(&id, worker);
    let mail = OperationKind::Step(StepSpec {
        queue: Some(name("q")),
        ..step("mail")
    });
    let operations = vec![mail, question("approval", 7, None)];
    story.advance(&mut driver, vec![], operations);
    story.grant(Work::Step(id.clone(), OperationNo(0)), worker);
    let fence = story.granted_fence();
    story.report(&id, 0, fence, AttemptOutcome::Done(bytes("1")));
    story.resolve(&id, 7, "mia", "true");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);

    let finished = |story: &Story| {
        let run = story.rows.finished(&id).unwrap().unwrap();
        FinishedRun::clone(&run)
    };
    let before = finished(&story);
    assert_eq!((before.reports.len(), before.answers.len()), (1, 1));
    assert!(before.last_advance.is_some() && before.restart.is_some());
    assert!(before.parent_span.is_some());
    story.wait(1);
    assert_eq!(collect(&mut story, [1, 1, 9_000], 9), deleted(1, false));
    let expected = FinishedRun {
        timeout: None,
        end: End::Completed(bytes("")),
        last_advance: None,
        reports: vec![],
        answers: vec![],
        attributes: Attributes::new(),
        warnings: vec![],
        parent_span: None,
        restart: None,
        order: RunOrder::default(),
        forgotten: true,
        ..before
    };
    assert_eq!(finished(&story), expected);
}

#[test]
fn one_command_deletes_a_limited_number_of_payloads_whose_run_did_not_start() {
    let mut story = Story::new();
    let payload = PayloadId {
        digest: 7,
        bytes: 1,
    };
    for number in 0..=bounds::RUNS_PER_COMMAND_MAX {
        story.send(ClientCommand::StorePart(StorePart {
            run: run_id(&format!("lost-{number}")),
            payload,
            number: 0,
            bytes: bytes("7"),
            of_client: true,
        }));
    }
    story.wait(600_000);
    for is_left in [true, false] {
        collect(&mut story, [1, 1, 1], 9);
        let has_abandoned = store_part::has_abandoned(&story.rows, story.now);
        assert_eq!(has_abandoned.unwrap(), is_left);
    }
}

/// Otherwise the leader would repeat the command without end.
#[test]
fn a_command_that_cannot_delete_any_expired_run_does_not_say_that_there_are_more() {
    let mut story = Story::new();
    for id in ["order-1", "order-2"] {
        // Only a bug could lose the row of the run itself.
        let key = Key::ByEnd(RetentionClass::Completed, Timestamp(0), run_id(id));
        story.rows.put(key, Row::Mark);
    }
    let expired = CollectExpiredRuns {
        completed_before: story.now,
        failed_before: story.now,
        ids_before: story.now,
        max_runs: 1,
        of_workflows: Vec::new(),
    };
    let body = Body::Batch {
        epoch: story.epoch,
        proposed_at: story.now,
        commands: vec![Command::Leader(LeaderCommand::CollectExpiredRuns(expired))],
    };
    let (level, index) = (story.level, LogIndex(story.last_index + 1));
    let entry = Entry { level, body };
    let applied = apply(&mut story.rows, &mut story.indexes, index, &entry);
    assert_eq!(applied.unwrap().replies, [deleted(0, false)]);
}

#[test]
fn a_run_with_a_long_journal_fills_the_command_that_deletes_it() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let first = complete_run(&mut story, "order-1", worker);
    story.wait(1);
    complete_run(&mut story, "order-2", worker);
    story.wait(1);
    let mut long = Arc::unwrap_or_clone(story.rows.finished(&first).unwrap().unwrap());
    long.journal_rows = Seq(4_096);
    story
        .rows
        .put(Key::Finished(first), Row::Finished(Arc::new(long)));
    assert_eq!(collect(&mut story, [0, 0, 9_000], 9), deleted(1, true));
    assert_eq!(collect(&mut story, [0, 0, 9_000], 9), deleted(1, false));
}

/// Deletes runs that completed an hour ago, except that each of these workflows has a period of its own.
fn collect_by_workflow(story: &mut Story, periods_ms: &[(&str, u64)]) {
    let now = story.now;
    let own = periods_ms
        .iter()
        .map(|(workflow, period_ms)| WorkflowCutoff {
            class: RetentionClass::Completed,
            workflow: name(workflow),
            before: Timestamp(now.0.saturating_sub(*period_ms)),
        });
    let command = CollectExpiredRuns {
        completed_before: Timestamp(now.0.saturating_sub(HOUR_MS)),
        of_workflows: own.collect(),
        max_runs: 10,
        ..CollectExpiredRuns::default()
    };
    story.propose(LeaderCommand::CollectExpiredRuns(command));
}

const HOUR_MS: u64 = 3_600_000;

/// Completes a run of each of the workflows `order`, `ping` and `report`. Each has the name of its workflow.
fn runs_of_three_workflows(story: &mut Story) -> [RunId; 3] {
    let worker = story.worker_for("w1", &[("order", 1), ("ping", 1), ("report", 1)]);
    ["order", "ping", "report"].map(|workflow| {
        story.send(ClientCommand::Start(Start {
            workflow: name(workflow),
            ..start(workflow, "1")
        }));
        let mut driver = story.drive(&run_id(workflow), worker);
        story.advance(&mut driver, vec![], vec![complete()]);
        run_id(workflow)
    })
}

#[test]
fn a_workflow_can_keep_its_runs_for_a_longer_or_a_shorter_time_than_the_others() {
    let mut story = Story::new();
    let ids = runs_of_three_workflows(&mut story);
    for (wait_ms, expected) in [
        (500, [false, false, false]),
        (1_000, [false, true, false]),
        (HOUR_MS, [false, true, true]),
        (24 * HOUR_MS, [true, true, true]),
    ] {
        collect_by_workflow(
            story.wait(wait_ms),
            &[("order", 24 * HOUR_MS), ("ping", 1_000)],
        );
        assert_eq!(ids.each_ref().map(|id| has_no_data(&story, id)), expected);
    }
}

#[test]
fn runs_that_were_kept_longer_expire_when_their_workflow_has_no_period_of_its_own_any_more() {
    let mut story = Story::new();
    let [order, ping, _] = runs_of_three_workflows(&mut story);
    let longer = [("order", 24 * HOUR_MS), ("ping", 24 * HOUR_MS)];
    collect_by_workflow(story.wait(2 * HOUR_MS), &longer);
    assert!(!has_no_data(&story, &order));
    restart(&mut story, &ping, None, "again"); // the check of the indexes notices a key that stays
    collect_by_workflow(&mut story, &[]);
    assert!(has_no_data(&story, &order));
    assert_eq!(story.status(&ping), Status::Ready);
}
