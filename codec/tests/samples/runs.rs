//! Fixed samples of open and finished runs, in all of their states.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::{Certainty, GiveUp, RunOrder},
    ids::*,
    reply::{AdvanceOutcome, Advanced, End, JournalRow, Outcome, StepGrant},
    time::{Millis, Timestamp},
    values::{
        attribute::Attributes,
        note::Note,
        outgoing::FailureOrigin,
        reason::Reason,
        request::OpenRequests,
        run::{
            CachedWorkflow, Children, Driver, DriverFields, DriverLease, FinishedRun,
            FoldedJournal, Inherited, Journal, JournalFields, LastAdvance, Mode, OpenKind,
            OpenOperation, OpenOperations, Recent, RecentFields, ResumeState, Run, RunPart,
            SignalCounts, SignalCountsFields, StepFailures, TimeLimit, TimeLimitFields, Tries,
            WorkerFailures, WorkerFailuresFields,
        },
        step::{AttemptState, Attempts, PendingUndo, Phase, Step, StepLease},
    },
};

use super::{bytes, commands::operations, fence, limit, name, retry_policy, run, step_key};

pub(super) const AT: Timestamp = Timestamp(1_700_000_000_000);

fn attempts(state: AttemptState) -> Attempts {
    Attempts {
        state,
        count: 3,
        failures: 2,
        spent: Millis(1_234),
        last_error: "503".into(),
        failing_since: None,
        progress: Some(bytes("half")),
        saved: None,
        lost: None,
        failure_rows: Vec::new(),
    }
}

fn attempt_states() -> Vec<AttemptState> {
    vec![
        AttemptState::WaitingForLimit {
            since: AT,
            ticket: (99, 1),
        },
        AttemptState::Scheduled { since: AT },
        AttemptState::Leased(StepLease {
            session: SessionId(5 << 16),
            fence: fence(9),
            since: AT,
        }),
        AttemptState::Backoff {
            until: AT.after(Millis(500)),
            since: AT,
        },
        AttemptState::Held,
    ]
}

fn open_steps() -> Vec<OpenKind> {
    let step = |(nth, state): (u32, AttemptState)| {
        let reconcile = Certainty::Reconcile(name("find"));
        let (certainty, give_up) = match nth % 3 {
            0 => (reconcile, GiveUp::Pause),
            1 => (Certainty::AtLeastOnce, GiveUp::Fail),
            _ => (Certainty::AtMostOnce, GiveUp::Compensate),
        };
        OpenKind::Step(Arc::new(Step {
            step: name("charge"),
            queue: (nth > 0).then(|| name("payments")),
            input_seq: Seq(4),
            retry: retry_policy(give_up),
            timeout: (nth > 0).then_some(Millis(30_000)),
            heartbeat: (nth > 0).then_some(Millis(5_000)),
            limits: vec![limit("erp")],
            certainty,
            undo: (nth > 0).then(|| name("refund")),
            phase: if nth == 3 { Phase::Probe } else { Phase::Body },
            admitted: nth == 2,
            turns: Vec::new(),
            called: None,
            missed_calls: 0,
            withdrawn: false,
            attempts: attempts(state),
            key: None,
            inherited_key: None,
        }))
    };
    (0..).zip(attempt_states()).map(step).collect()
}

fn opens() -> OpenOperations {
    let mut kinds = open_steps();
    kinds.push(OpenKind::Timer { due: AT });
    kinds.push(OpenKind::Wait {
        signal: name("approval"),
        due: Some(AT),
        ask: Some("ship it?".into()),
        token: None,
        yes_or_no: false,
        shape: None,
        since: AT,
        fallible: None,
        last_heartbeat: None,
    });
    kinds.push(OpenKind::Wait {
        signal: name("go"),
        due: None,
        ask: None,
        token: None,
        yes_or_no: false,
        shape: None,
        since: AT,
        fallible: None,
        last_heartbeat: None,
    });
    let open = |kind| OpenOperation {
        key: step_key(),
        kind,
    };
    (0..)
        .map(OperationNo)
        .zip(kinds.into_iter().map(open))
        .collect()
}

fn ends() -> Vec<End> {
    vec![
        End::Completed(bytes("\"done\"")),
        End::Failed {
            code: "REJECTED".into(),
            message: "no stock".into(),
        },
        End::Cancelled("changed my mind".into()),
        End::Terminated {
            reason: "stuck".into(),
            not_undone: vec!["charge (entry 3, by refund)".into()],
        },
        End::TimedOut(String::new()),
    ]
}

fn last(outcome: AdvanceOutcome) -> LastAdvance {
    let number = AdvanceNo(4);
    let grant = |progress| StepGrant {
        operation: OperationNo(3),
        fence: fence(9),
        attempt: 2,
        timeout: Some(Millis(30_000)),
        progress,
        saved: None,
        key_source: None,
    };
    LastAdvance {
        fence: fence(8),
        number,
        reply: Advanced {
            number,
            outcome,
            grants: vec![grant(Some(bytes("half"))), grant(None)],
            deliveries: vec![journal(Some(DeliveryNo(3)))],
        },
        delivered: None,
    }
}

pub(super) fn journal(delivery: Option<DeliveryNo>) -> JournalRow {
    let outcomes = vec![
        Outcome::Done(bytes("\"ok\"")),
        Outcome::Failed {
            code: "CARD".into(),
            message: "declined".into(),
            attempts: 3,
            origin: FailureOrigin::Decision,
        },
        Outcome::Fired,
        Outcome::TimedOut,
        Outcome::Cancelled("stopped".into()),
    ];
    JournalRow {
        seq: Seq(6),
        at: AT,
        position: (901, 2),
        signal_ticket: (0, 0),
        delivery,
        seen: delivery.is_none().then_some(DeliveryNo(2)),
        outcomes: (1..).map(OperationNo).zip(outcomes).collect(),
        items: None,
        operations: if delivery.is_none() {
            operations()
        } else {
            Vec::new()
        },
        cancel: delivery.map(|_| "changed my mind".into()),
        note: delivery.map(|_| Box::new(Note::Text("resumed".into()))),
    }
}

pub(super) fn bare_run(mode: Mode) -> Run {
    Run {
        id: run(),
        generation: Generation(1),
        workflow: name("order"),
        version: Version(1),
        queue: name("default"),
        digest: Digest(9),
        value_digest: None,
        started: AT,
        mode,
        open: OpenOperations::new(),
        maps: Vec::new(),
        undos: Vec::new(),
        open_input: None,
        merged_starts: 0,
        open_requests: OpenRequests::default(),
        attributes: Attributes::new(),
        warnings: Vec::new(),
        parent_span: None,
        parent_run: None,
        order: RunOrder::default(),
        serial_place: None,
        entity: None,
        time_limit: TimeLimit::default(),
        driver: Driver::default(),
        journal: Journal::default(),
        worker_failures: WorkerFailures::default(),
        signals: SignalCounts::default(),
        step_failures: StepFailures::default(),
        recent: Recent::default(),
        inherited: Inherited::default(),
        children: Children::default(),
        tries: Tries::default(),
    }
}

pub(super) fn full_run() -> Run {
    let pending_undo = |attempts| PendingUndo {
        operation: OperationNo(3),
        step: name("charge"),
        undo: name("refund"),
        queue: name("payments"),
        input_seq: Seq(4),
        output_seq: Some(Seq(6)),
        withdrawn: true,
        requested: false,
        attempts,
        saved_by_step: None,
        key: None,
        is_request: false,
        inherited_key: None,
        is_unclear: false,
        limits: None,
    };
    Run {
        open: opens(),
        undos: vec![
            pending_undo(None),
            pending_undo(Some(attempts(AttemptState::Held))),
        ],
        time_limit: TimeLimit::from_stored(TimeLimitFields {
            due: Some(AT),
            ..TimeLimitFields::default()
        }),
        driver: Driver::from_stored(DriverFields {
            ready_since: Some(AT),
            lease: Some(DriverLease {
                session: SessionId(5 << 16),
                fence: fence(8),
                since: AT,
                delivery: DeliveryNo(3),
                seen: DeliveryNo(2),
                unseen_from: Seq(6),
                shown_from: Seq(4),
            }),
            newest_fence: Some(fence(8)),
            last_advance: Some(last(AdvanceOutcome::GoesOn)),
            cached: Some(CachedWorkflow {
                session: SessionId(5 << 16),
                shown_from: Seq(4),
            }),
        }),
        journal: Journal::from_stored(JournalFields {
            next_operation: OperationNo(12),
            next_seq: Seq(7),
            ..JournalFields::default()
        }),
        worker_failures: WorkerFailures::from_stored(WorkerFailuresFields {
            suspects: vec![ProcessId::new("host-1:77:abc").unwrap()],
            panics: 1,
            ..WorkerFailuresFields::default()
        }),
        recent: Recent::from_stored(RecentFields {
            changes: vec![RequestId::new("ask-1").unwrap()],
            ..RecentFields::default()
        }),
        signals: SignalCounts::from_stored(SignalCountsFields {
            buffered: 2,
            buffered_bytes: 17,
            ..SignalCountsFields::default()
        }),
        ..bare_run(Mode::Live)
    }
}

pub(super) fn modes() -> Vec<Mode> {
    let (reason, evidence) = ("lunch".to_owned(), "it killed three workers".to_owned());
    let undoing = |end: End| Mode::Undoing { end };
    let mut modes = vec![Mode::Scheduled { at: AT }, Mode::Live];
    modes.extend(ends().into_iter().map(undoing));
    let end = End::TimedOut(String::new());
    for resume_state in [
        ResumeState::Scheduled { at: AT },
        ResumeState::Live,
        ResumeState::Undoing { end },
    ] {
        modes.push(Mode::Paused {
            reason: Box::new(Reason::Text(reason.clone())),
            by_system: resume_state == ResumeState::Live,
            resume_state: resume_state.clone(),
        });
        modes.push(Mode::Quarantined {
            evidence: Box::new(Reason::Text(evidence.clone())),
            resume_state,
        });
    }
    modes
}

pub(super) fn finished() -> Vec<FinishedRun> {
    let outcomes = [
        AdvanceOutcome::GoesOn,
        AdvanceOutcome::Suspended,
        AdvanceOutcome::Finished,
        AdvanceOutcome::DeliveriesWait,
        AdvanceOutcome::Interrupted,
        AdvanceOutcome::Superseded,
    ];
    let lasts = outcomes.map(|outcome| Some(last(outcome)));
    let ends = ends().into_iter().chain([End::TimedOut(String::new())]);
    let done = ends.zip(lasts).map(|(end, last)| FinishedRun {
        id: run(),
        generation: Generation(2),
        workflow: name("order"),
        version: Version(1),
        digest: Digest(9),
        value_digest: None,
        started: AT,
        timeout: None,
        ended: AT.after(Millis(9)),
        jumped: Millis(0),
        end,
        failed_step: None,
        journal_rows: Seq(7),
        failure_rows: 0,
        last_advance: last,
        reports: Vec::new(),
        answers: Vec::new(),
        attributes: Attributes::new(),
        warnings: Vec::new(),
        parent_span: None,
        parent_run: None,
        restart: None,
        order: RunOrder::default(),
        kept_for_parent: false,
        forgotten: false,
        entity_state: None,
        merged_starts: 0,
        kept_longer: Millis(0),
        key_owner: None,
        failed_function: None,
    });
    let mut done: Vec<FinishedRun> = done.collect();
    done.push(FinishedRun {
        last_advance: None,
        ..done[0].clone()
    });
    done.push(FinishedRun {
        end: End::Completed(bytes("")),
        last_advance: None,
        kept_for_parent: false,
        forgotten: true,
        ..done[0].clone()
    });
    done
}
