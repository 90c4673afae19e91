//! Fixed samples of rows, at least one for each kind and for each variant within a kind.

use std::{collections::BTreeMap, sync::Arc};

use holdfast_scheduler::{
    entry::{CallKind, Role},
    ids::*,
    levels,
    reply::{Advanced, End, JournalRow, Status},
    rows::{Key, NewestFirst, RetentionClass, Row, StatusClass},
    time::Millis,
    values::{
        attribute::Attributes,
        limit::{Limit, Scope},
        run::{
            Answer, BufferedSignal, Call, CallNumbers, Driver, DriverFields, FinishedRun,
            FoldedJournal, Journal, JournalFields, LastAdvance, LostEntries, Mode, NumberedCall,
            OpenKind, OpenOperation, OpenOperations, PartitionRow, Question, Recent, RecentFields,
            Run, RunPart, Session, TimeLimit, TimeLimitFields, VersionRow, WorkerFailures,
            WorkerFailuresFields, Workflow,
        },
        step::{LostLease, Phase},
    },
};

use super::{
    attributes, bytes,
    commands::set_attributes,
    fence, limit, limit_spec, name, parent, run,
    runs::{AT, bare_run, finished, full_run, journal, modes},
    step_key, token,
};

fn classes() -> [StatusClass; 9] {
    [
        StatusClass::Live,
        StatusClass::Paused,
        StatusClass::Quarantined,
        StatusClass::Undoing,
        StatusClass::Completed,
        StatusClass::Failed,
        StatusClass::Cancelled,
        StatusClass::Terminated,
        StatusClass::TimedOut,
    ]
}

fn statuses() -> BTreeMap<Status, u64> {
    let all = [
        Status::Scheduled,
        Status::Ready,
        Status::Running,
        Status::Waiting,
        Status::Paused,
        Status::Quarantined,
        Status::Undoing,
        Status::Completed,
        Status::Failed,
        Status::Cancelled,
        Status::Terminated,
        Status::TimedOut,
    ];
    all.into_iter().zip(1..).collect()
}

pub fn session(leaving: bool) -> Session {
    Session {
        id: SessionId(5 << 16),
        process: ProcessId::new("host-1:77:abc").unwrap(),
        worker: name("worker-1"),
        queue: name("default"),
        workflows: vec![(name("order"), Version(1))],
        steps: vec![name("charge")],
        slots: 16,
        capacity: None,
        since: AT,
        leaving,
        protocol: Protocol::FIRST,
        limits: Vec::new(),
        build: None,
    }
}

#[expect(clippy::too_many_lines, reason = "a list")]
pub fn rows() -> Vec<(Key, Row)> {
    let id = run();
    let newest = NewestFirst::from_time(AT);
    let mut rows = vec![
        (Key::Partition, Row::Partition(PartitionRow::default())),
        (
            Key::Partition,
            Row::Partition(PartitionRow {
                clock: AT,
                epoch: 41,
                boot: Some(name("7c1d")),
                incarnation: 3,
                ..PartitionRow::default()
            }),
        ),
        (Key::Run(id.clone()), Row::Run(Arc::new(full_run()))),
    ];
    let run_row = |mode| (Key::Run(run()), Row::Run(Arc::new(bare_run(mode))));
    rows.extend(modes().into_iter().map(run_row));
    let finished_row = |finished| (Key::Finished(run()), Row::Finished(Arc::new(finished)));
    rows.extend(finished().into_iter().map(finished_row));
    rows.push((
        Key::Input(id.clone(), Generation(1)),
        Row::Bytes(bytes("1001")),
    ));
    for delivery in [None, Some(DeliveryNo(3))] {
        let key = Key::Journal(id.clone(), Generation(1), Seq(6));
        rows.push((key, Row::Journal(Arc::new(journal(delivery)))));
    }
    let signal = BufferedSignal {
        id: RequestId::new("s1").unwrap(),
        payload: bytes("true"),
    };
    let key = Key::Signal(id.clone(), name("go"), (900, 2));
    rows.push((key, Row::Signal(signal)));
    let seen = Key::ReceivedSignal(id.clone(), RequestId::new("s1").unwrap());
    rows.push((seen, Row::Mark));
    rows.push((
        Key::View(id.clone(), name("progress")),
        Row::Bytes(bytes("50")),
    ));
    for leaving in [false, true] {
        let key = Key::Session(SessionId(5 << 16));
        rows.push((key, Row::Session(Arc::new(session(leaving)))));
    }
    let declared = Limit {
        spec: Some(limit_spec()),
        scope: Scope::Single,
        tokens_milli: 1_500,
        refilled: AT,
        held: 2,
        closed_until: Some(AT),
        waiting: 4,
        oldest: Some(AT),
        served: Vec::new(),
        has_served_undo_last: false,
        declared_by: None,
    };
    rows.push((Key::Limit(limit("erp")), Row::Limit(declared)));
    rows.push((Key::Limit(limit("erp")), Row::Limit(Limit::undeclared(AT))));
    let workflow = Workflow {
        name: name("order"),
        current: Version(2),
        ramp: None,
        failures: None,
        rolled_back_from: None,
        paused_since: None,
    };
    rows.push((Key::Workflow(name("order")), Row::Workflow(workflow)));
    let version = VersionRow {
        name: name("order"),
        version: Version(2),
        queue: name("default"),
        open: statuses(),
        shape: "".into(),
        entity: None,
    };
    let key = Key::Version(name("order"), Version(2));
    rows.push((key, Row::Version(Arc::new(version))));
    for class in classes() {
        rows.push((Key::ByClass(class, newest, id.clone()), Row::Mark));
    }
    let key = Key::ByWorkflow(name("order"), Version(2), newest, id.clone());
    rows.push((key, Row::Mark));
    rows.push((Key::ByTime(newest, id.clone()), Row::Mark));
    for keeps in [
        RetentionClass::Completed,
        RetentionClass::Failed,
        RetentionClass::Id,
    ] {
        rows.push((Key::ByEnd(keeps, AT, id.clone()), Row::Mark));
    }
    rows.extend(questions());
    rows.extend(rows_with_attributes());
    rows.extend(rows_with_a_parent_span());
    rows.extend(rows_with_a_newer_protocol());
    let level = FeatureLevel(2);
    let group = PartitionRow {
        level,
        ..PartitionRow::default()
    };
    rows.push((Key::Partition, Row::Partition(group)));
    rows.extend(second_level_rows());
    rows.extend(super::access::rows());
    rows.push(super::saved_values::row());
    rows.extend(super::schedules::rows());
    rows.extend(super::deploys::rows());
    rows.extend(super::children::rows());
    rows.extend(super::run_order::rows());
    rows.extend(super::races::rows());
    rows.extend(super::maps::rows());
    rows.extend(super::payloads::rows());
    rows.extend(super::warnings::rows());
    rows.extend(super::limit_families::rows());
    rows.extend(rows_with_reports());
    rows.push(row_without_deliveries());
    rows.push(row_with_idle_folds());
    rows.extend(rows_with_a_time_limit());
    rows.push(row_with_a_large_journal());
    rows.extend(super::cluster_calls::rows());
    rows.push(super::payloads::early_row());
    rows.extend(super::cluster_calls::rows_with_timings());
    rows.push(super::cluster_calls::node_change().1);
    rows.extend(numbered_calls());
    rows.push(row_after_a_delivery());
    rows.extend(super::children::undoable_rows());
    rows.push(row_with_refusals());
    rows.extend(rows_after_a_jump_of_the_clock());
    rows.push(row_that_withdraws_what_is_dropped());
    rows.extend(super::deploys::rows_restarted_from_a_failure());
    rows.push(row_with_a_lost_lease());
    let kept_longer = Key::ByWorkflowEnd(RetentionClass::Failed, name("order"), AT, run());
    rows.push((kept_longer, Row::Mark));
    rows.push((Key::Deleted(run()), Row::Deleted(Status::Cancelled)));
    rows.push(super::outside::row());
    rows.push(super::access::row_with_role(Role::Starter));
    rows.extend(super::schedules::third_level_rows());
    rows.extend(super::failing_steps::rows());
    rows.extend(super::history::rows());
    rows.extend(super::stops_and_signals::rows());
    rows.extend(super::partitions::rows());
    rows.extend(super::requests_and_streams::rows());
    rows.push(super::deploys::row_with_a_last_fold());
    rows.push(super::access::row_with_role(Role::Client));
    rows.push(row_with_lost_entries());
    rows.extend(super::entities::rows());
    rows.extend(super::entities::rows_of_a_sender());
    rows.extend(super::run_order::rows_with_tenant());
    rows.push(super::capacity::row());
    rows.push(super::capacity::row_with_a_called_step());
    rows.push(super::capacity::row_with_a_served_turn());
    rows.extend(super::stops_and_signals::slow_stop_and_buffered_signal());
    rows.push(super::access::row_with_people());
    rows.extend(super::triggers::rows());
    rows.extend(super::dead_letters::rows());
    rows.extend(super::second_tries::rows());
    rows.extend(super::limit_sources::rows());
    rows.extend(super::builds::rows());
    rows.extend(super::reasons::rows());
    rows
}

fn row_with_lost_entries() -> (Key, Row) {
    let lost = |after, next_epoch| LostEntries { after, next_epoch };
    let partition = PartitionRow {
        lost: vec![lost(40, Some(42)), lost(77, None)],
        ..PartitionRow::default()
    };
    (Key::Partition, Row::Partition(partition))
}

fn row_with_a_lost_lease() -> (Key, Row) {
    let mut run = full_run();
    if let Some(step) = run.step_mut(OperationNo(1)) {
        step.attempts.lost = Some(LostLease {
            fence: fence(9),
            phase: Phase::Probe,
            is_failure: true,
        });
    }
    (Key::Run(run.id.clone()), Row::Run(Arc::new(run)))
}

fn row_with_refusals() -> (Key, Row) {
    let run = Run {
        worker_failures: WorkerFailures::from_stored(WorkerFailuresFields {
            refused_by: vec![SessionId(7), SessionId(0)],
            ..WorkerFailuresFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    (Key::Run(run.id.clone()), Row::Run(Arc::new(run)))
}

fn row_that_withdraws_what_is_dropped() -> (Key, Row) {
    let run = Run {
        journal: Journal::from_stored(JournalFields {
            withdraws_dropped: true,
            ..JournalFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    (Key::Run(run.id.clone()), Row::Run(Arc::new(run)))
}

fn rows_after_a_jump_of_the_clock() -> [(Key, Row); 2] {
    let jumped = Millis(9 * 3_600_000);
    let group = PartitionRow {
        clock: AT,
        jumped,
        ..PartitionRow::default()
    };
    let done = FinishedRun {
        jumped,
        ..finished().remove(0)
    };
    [
        (Key::Partition, Row::Partition(group)),
        (Key::Finished(run()), Row::Finished(Arc::new(done))),
    ]
}

fn row_after_a_delivery() -> (Key, Row) {
    let live = Run {
        journal: Journal::from_stored(JournalFields {
            last_delivery: DeliveryNo(3),
            ..JournalFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    (Key::Run(run()), Row::Run(Arc::new(live)))
}

fn numbered_calls() -> [(Key, Row); 2] {
    let numbers = CallNumbers { oldest: 3, next: 5 };
    let call = NumberedCall {
        at: AT,
        request: RequestId::new("ask-1").unwrap(),
        kind: CallKind::Pause,
    };
    [
        (Key::CallNumbers(run()), Row::CallNumbers(numbers)),
        (Key::NumberedCall(run(), 4), Row::NumberedCall(call)),
    ]
}

/// Returns samples of what feature level 2 added.
fn second_level_rows() -> [(Key, Row); 8] {
    let wait = OpenKind::Wait {
        signal: name("approval"),
        due: None,
        ask: None,
        token: None,
        yes_or_no: false,
        shape: Some(super::commands::shape().into()),
        since: AT,
        fallible: None,
        last_heartbeat: None,
    };
    let open = OpenOperation {
        key: step_key(),
        kind: wait,
    };
    let live = Run {
        value_digest: Some(Digest(10)),
        open: OpenOperations::from_iter([(OperationNo(3), open)]),
        ..bare_run(Mode::Live)
    };
    let activity = "after 8 s in step charge, attempt 7: connection refused";
    let done = FinishedRun {
        value_digest: Some(Digest(10)),
        end: End::TimedOut(activity.into()),
        ..finished().remove(0)
    };
    let version = VersionRow {
        name: name("order"),
        version: Version(2),
        queue: name("default"),
        open: BTreeMap::new(),
        shape: super::commands::shape().into(),
        entity: None,
    };
    let request = || RequestId::new("ask-1").unwrap();
    let call = Call {
        at: AT,
        digest: Digest(9),
        generation: Generation(2),
        version: Version(1),
    };
    [
        (Key::Run(run()), Row::Run(Arc::new(live))),
        (Key::Finished(run()), Row::Finished(Arc::new(done))),
        (
            Key::Version(name("order"), Version(2)),
            Row::Version(Arc::new(version)),
        ),
        (
            Key::ReceivedSignal(run(), RequestId::from_stored("go s1")),
            Row::SignalDigest(Digest(9)),
        ),
        (
            Key::Call(run(), request(), CallKind::Start),
            Row::Call(call),
        ),
        (
            Key::Call(run(), request(), CallKind::CompleteStep),
            Row::Call(call),
        ),
        (
            Key::Setting(name("retention.completed")),
            Row::Bytes(bytes("7d")),
        ),
        (
            Key::Setting(name("retention.failed")),
            Row::Bytes(bytes("30d")),
        ),
    ]
}

fn rows_with_attributes() -> Vec<(Key, Row)> {
    let all: Attributes = attributes().into_iter().collect();
    let live = Run {
        attributes: all.clone(),
        ..bare_run(Mode::Live)
    };
    let done = FinishedRun {
        attributes: all,
        ..finished().remove(0)
    };
    let mut rows = vec![
        (Key::Run(run()), Row::Run(Arc::new(live))),
        (Key::Finished(run()), Row::Finished(Arc::new(done))),
    ];
    let asked = JournalRow {
        seq: Seq(4),
        at: AT,
        position: (901, 2),
        signal_ticket: (0, 0),
        delivery: None,
        seen: Some(DeliveryNo(0)),
        outcomes: Vec::new(),
        items: None,
        operations: set_attributes(),
        cancel: None,
        note: None,
    };
    let key = Key::Journal(run(), Generation(1), asked.seq);
    rows.push((key, Row::Journal(Arc::new(asked))));
    for (name, value) in attributes() {
        let key = Key::ByAttribute(name, value, NewestFirst::from_time(AT), run());
        rows.push((key, Row::Mark));
    }
    rows
}

/// Returns a run that only workers of a newer release can replay, and the session of such a worker.
fn rows_with_a_newer_protocol() -> [(Key, Row); 2] {
    let protocol = Protocol(2);
    let run_row = Run {
        journal: Journal::from_stored(JournalFields {
            protocol,
            ..JournalFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let worker = Session {
        protocol,
        ..session(false)
    };
    [
        (Key::Run(run()), Row::Run(Arc::new(run_row))),
        (Key::Session(worker.id), Row::Session(Arc::new(worker))),
    ]
}

/// Returns runs that remember the reports of workers.
fn rows_with_reports() -> [(Key, Row); 2] {
    let reports = vec![fence(9), fence(5 << 40)];
    let live = Run {
        recent: Recent::from_stored(RecentFields {
            reports: reports.clone(),
            ..RecentFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let done = FinishedRun {
        reports,
        ..finished().remove(0)
    };
    [
        (Key::Run(run()), Row::Run(Arc::new(live))),
        (Key::Finished(run()), Row::Finished(Arc::new(done))),
    ]
}

/// Returns a run that folds without awaiting anything, and whose journal has a size.
fn row_with_idle_folds() -> (Key, Row) {
    let live = Run {
        journal: Journal::from_stored(JournalFields {
            bytes: 70_000,
            folded: FoldedJournal {
                first_row: Seq(900),
                idle_folds: 7,
                ..FoldedJournal::default()
            },
            ..JournalFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    (Key::Run(run()), Row::Run(Arc::new(live)))
}

/// Returns a run that was paused for the size of its journal, and resumed.
fn row_with_a_large_journal() -> (Key, Row) {
    let live = Run {
        journal: Journal::from_stored(JournalFields {
            folded: FoldedJournal {
                rows_at_pause: 50_000,
                bytes_at_pause: 70_000,
                ..FoldedJournal::default()
            },
            ..JournalFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    (Key::Run(run()), Row::Run(Arc::new(live)))
}

fn rows_with_a_time_limit() -> [(Key, Row); 2] {
    let timeout = Some(Millis(3_600_000));
    let live = Run {
        time_limit: TimeLimit::from_stored(TimeLimitFields {
            timeout,
            ..TimeLimitFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let done = FinishedRun {
        timeout,
        ..finished().remove(0)
    };
    [
        (Key::Run(run()), Row::Run(Arc::new(live))),
        (Key::Finished(run()), Row::Finished(Arc::new(done))),
    ]
}

/// Returns a run that only names the deliveries of its last reply.
fn row_without_deliveries() -> (Key, Row) {
    let last_advance = finished().remove(0).last_advance;
    let last_advance = last_advance.map(|last| LastAdvance {
        reply: Advanced {
            deliveries: Vec::new(),
            ..last.reply
        },
        delivered: Some((Seq(3), Seq(6))),
        ..last
    });
    let live = Run {
        driver: Driver::from_stored(DriverFields {
            last_advance,
            ..DriverFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    (Key::Run(run()), Row::Run(Arc::new(live)))
}

fn rows_with_a_parent_span() -> [(Key, Row); 2] {
    let live = Run {
        parent_span: Some(parent()),
        ..bare_run(Mode::Live)
    };
    let done = FinishedRun {
        parent_span: Some(parent()),
        ..finished().remove(0)
    };
    [
        (Key::Run(run()), Row::Run(Arc::new(live))),
        (Key::Finished(run()), Row::Finished(Arc::new(done))),
    ]
}

fn questions() -> Vec<(Key, Row)> {
    let answer = Answer {
        signal: name("approval"),
        by: "ada".into(),
        at: AT,
        digest: Digest(9),
        folded_token: None,
    };
    let wait = OpenKind::Wait {
        signal: name("approval"),
        due: None,
        ask: Some("ship it?".into()),
        token: Some(token()),
        yes_or_no: true,
        shape: None,
        since: AT,
        fallible: None,
        last_heartbeat: None,
    };
    let open = OpenOperation {
        key: step_key(),
        kind: wait,
    };
    let asking = Run {
        open: OpenOperations::from_iter([(OperationNo(3), open)]),
        recent: Recent::from_stored(RecentFields {
            answers: vec![answer.clone()],
            ..RecentFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let answered = FinishedRun {
        answers: vec![answer.clone()],
        ..finished().remove(0)
    };
    let question = |answer| {
        Row::Question(Arc::new(Question {
            run: run(),
            generation: Generation(2),
            operation: OperationNo(3),
            answer,
        }))
    };
    vec![
        (Key::Run(run()), Row::Run(Arc::new(asking))),
        (Key::Finished(run()), Row::Finished(Arc::new(answered))),
        (Key::Token(token()), question(None)),
        (Key::Token(token()), question(Some(answer))),
        (Key::OpenQuestion(AT, run(), OperationNo(3)), Row::Mark),
    ]
}
