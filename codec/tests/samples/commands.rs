//! Fixed samples of log entries, with every command and each variant within it.

use holdfast_scheduler::{
    entry::*,
    ids::*,
    time::{Millis, Timestamp},
    values::attribute::Attribute,
};

use super::{
    attributes, bytes, fence, limit, limit_spec, name, parent, request, retry_policy, run,
    step_key, token,
};

fn step(certainty: Certainty, give_up: GiveUp) -> OperationKind {
    OperationKind::Step(StepSpec {
        queue: Some(name("payments")),
        retry: retry_policy(give_up),
        timeout: Some(Millis(30_000)),
        heartbeat: Some(Millis(5_000)),
        limits: vec![limit("stripe:acct_42"), limit("erp")],
        certainty,
        undo: Some(name("refund")),
        ..StepSpec::new(name("charge"), bytes("{\"amount\":5}"))
    })
}

/// Returns operations of all kinds, with steps of each certainty and each way to give up.
pub fn operations() -> Vec<Operation> {
    let plain = OperationKind::Step(StepSpec {
        retry: RetryPolicy {
            max_attempts: None,
            ..retry_policy(GiveUp::Pause)
        },
        inline: true,
        ..StepSpec::new(name("ship"), bytes(""))
    });
    let kinds = vec![
        step(Certainty::AtLeastOnce, GiveUp::Pause),
        step(Certainty::AtMostOnce, GiveUp::Fail),
        step(Certainty::Reconcile(name("find")), GiveUp::Compensate),
        plain,
        OperationKind::Timer(TimerSpec::After(Millis(1_500))),
        OperationKind::Timer(TimerSpec::At(Timestamp(1_700_000_000_000))),
        OperationKind::Wait {
            signal: name("approval"),
            timeout: Some(Millis(3_000)),
            ask: Some("ship it?".into()),
            token: None,
            yes_or_no: false,
            shape: None,
            fallible: None,
        },
        OperationKind::Wait {
            signal: name("go"),
            timeout: None,
            ask: None,
            token: None,
            yes_or_no: false,
            shape: None,
            fallible: None,
        },
        OperationKind::Record(bytes("42")),
        OperationKind::Publish {
            view: name("progress"),
            value: bytes("50"),
        },
        OperationKind::Complete(bytes("\"done\"")),
        OperationKind::Fail {
            code: "REJECTED".into(),
            message: "no stock".into(),
        },
    ];
    (3..)
        .zip(kinds)
        .map(|(number, kind)| Operation {
            number: OperationNo(number),
            key: step_key(),
            digest: Digest(0x0123_4567_89ab_cdef),
            kind,
        })
        .collect()
}

fn results() -> Vec<StepResult> {
    let message = "503".to_owned();
    let outcomes = vec![
        AttemptOutcome::Done(bytes("\"ok\"")),
        AttemptOutcome::Retryable {
            message: message.clone(),
            after: Some(Millis(50)),
            not_yet: false,
        },
        AttemptOutcome::Retryable {
            message: message.clone(),
            after: None,
            not_yet: false,
        },
        AttemptOutcome::Terminal {
            code: "CARD".into(),
            message: "declined".into(),
        },
        AttemptOutcome::Throttled {
            limit: limit("stripe"),
            after: Millis(2_000),
            message: "429".into(),
        },
        AttemptOutcome::Panicked("index out of bounds".into()),
        AttemptOutcome::Stopped,
        AttemptOutcome::Absent,
        AttemptOutcome::Unsure("the callee is down".into()),
    ];
    (1..)
        .zip(outcomes)
        .map(|(number, outcome)| StepResult {
            operation: OperationNo(number),
            fence: fence(77 << 16 | u64::from(number)),
            outcome,
            traceback: String::new(),
            has_read_key: false,
        })
        .collect()
}

pub fn advance(
    results: Vec<StepResult>,
    operations: Vec<Operation>,
    failure: Option<WorkflowFailure>,
) -> ClientCommand {
    ClientCommand::Advance(Advance {
        run: run(),
        fence: fence(77 << 16),
        number: AdvanceNo(4),
        seen: DeliveryNo(2),
        results,
        operations,
        free_slots: 8,
        failure,
        protocol: Protocol::FIRST,
        unreadable: Vec::new(),
        warnings: Vec::new(),
        more: false,
        receives: Vec::new(),
        upgrades: false,
        has_had_effect: false,
    })
}

fn change() -> ChangeRun {
    ChangeRun {
        run: run(),
        reason: "because".into(),
        request: request(),
        choice: None,
    }
}

pub(super) fn start(if_ended: IfEnded) -> Start {
    Start {
        run: run(),
        workflow: name("order"),
        input: bytes("1001"),
        digest: Digest(9),
        value_digest: None,
        at: Some(Timestamp(1_700_000_000_000)),
        timeout: Some(Millis(60_000)),
        if_ended,
        signal: Some((name("go"), request(), bytes("true"))),
        attributes: Vec::new(),
        warnings: Vec::new(),
        parent: None,
        request: None,
        order: RunOrder::default(),
    }
}

fn attach(session: Option<SessionId>) -> ClientCommand {
    ClientCommand::Attach(Attach {
        session,
        process: ProcessId::new("host-1:77:abc").unwrap(),
        worker: name("worker-1"),
        queue: name("default"),
        workflows: vec![(name("order"), Version(1)), (name("order"), Version(2))],
        shapes: Vec::new(),
        steps: vec![name("charge"), name("refund")],
        limits: vec![(limit("erp"), limit_spec())],
        slots: 16,
        capacity: None,
        protocol: Protocol::FIRST,
        entities: Vec::new(),
        build: None,
    })
}

#[expect(clippy::too_many_lines, reason = "a list")]
fn client_commands() -> Vec<ClientCommand> {
    let (expected, got) = ("step charge".to_owned(), "step ship".to_owned());
    let key = step_key();
    vec![
        ClientCommand::Start(start(IfEnded::ReturnResult)),
        ClientCommand::Start(Start {
            at: None,
            timeout: None,
            signal: None,
            ..start(IfEnded::Reject)
        }),
        ClientCommand::Start(start(IfEnded::NewGeneration)),
        ClientCommand::Signal(Signal {
            run: run(),
            name: name("go"),
            id: request(),
            payload: bytes("true"),
        }),
        RunAction::Cancel.command(change()),
        RunAction::Terminate.command(change()),
        RunAction::Pause.command(change()),
        RunAction::Resume.command(change()),
        ClientCommand::RetryNow(RetryNow {
            run: run(),
            step: Some(name("charge")),
            request: request(),
        }),
        ClientCommand::RetryNow(RetryNow {
            run: run(),
            step: None,
            request: request(),
        }),
        attach(None),
        attach(Some(SessionId(5 << 16))),
        advance(results(), operations(), None),
        advance(vec![], vec![], Some(WorkflowFailure::Panicked("oh".into()))),
        advance(
            vec![],
            vec![],
            Some(WorkflowFailure::Diverged { key, expected, got }),
        ),
        ClientCommand::Report(Report {
            run: run(),
            result: results().remove(0),
        }),
        ClientCommand::Progress(Progress {
            run: run(),
            operation: OperationNo(3),
            fence: fence(9),
            progress: bytes("half"),
        }),
        ClientCommand::ReturnLeases(ReturnLeases {
            runs: vec![(run(), fence(8))],
            steps: vec![(run(), OperationNo(3), fence(9))],
            ..ReturnLeases::default()
        }),
        ClientCommand::Detach(SessionId(5 << 16)),
        ClientCommand::Deploy(Deploy {
            workflow: name("order"),
            version: Version(3),
            request: request(),
        }),
        ClientCommand::SetLimit(SetLimit {
            name: limit("erp"),
            spec: limit_spec(),
            request: request(),
        }),
        ClientCommand::SetLimit(SetLimit {
            name: limit("erp"),
            spec: LimitSpec {
                rate: None,
                burst: 1,
                concurrency: None,
                share: None,
            },
            request: request(),
        }),
        ClientCommand::Noop(bytes("xxxx")),
    ]
}

fn leader_commands() -> Vec<LeaderCommand> {
    let (session, step) = (SessionId(5 << 16), Work::Step(run(), OperationNo(3)));
    let grant = |work| {
        LeaderCommand::GrantLease(GrantLease {
            work,
            session,
            free_slots: 4,
        })
    };
    vec![
        grant(Work::Run(run())),
        grant(step.clone()),
        grant(Work::Undo(run(), OperationNo(3))),
        LeaderCommand::AdmitWaiters(AdmitWaiters {
            limit: limit("erp"),
            waiters: vec![step.clone()],
        }),
        LeaderCommand::ExpireLeases(ExpireLeases::Session {
            session,
            max_runs: 128,
        }),
        LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
            work: step,
            fence: fence(9),
        }),
        LeaderCommand::ExpireLeases(ExpireLeases::Drive {
            run: run(),
            fence: fence(8),
        }),
        LeaderCommand::FireDue {
            up_to: Timestamp(1_700_000_000_000),
            max_runs: 128,
        },
        LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
            completed_before: Timestamp(1_700_000_000_000),
            failed_before: Timestamp(1_690_000_000_000),
            ids_before: Timestamp(1_680_000_000_000),
            max_runs: 128,
            of_workflows: Vec::new(),
        }),
        LeaderCommand::Repair(run()),
    ]
}

/// Returns the operations with which a workflow sets these attributes.
pub fn set_attributes() -> Vec<Operation> {
    let set = |(number, (name, value)): (u32, (Name, Attribute))| Operation {
        number: OperationNo(number),
        key: step_key(),
        digest: Digest(0),
        kind: OperationKind::SetAttribute { name, value },
    };
    (0..).zip(attributes()).map(set).collect()
}

/// Returns samples of what was added later. The golden file has a line for each sample, so new ones
/// go to its end.
#[expect(clippy::too_many_lines, reason = "a list")]
fn later_commands() -> Vec<Command> {
    let approval = Operation {
        number: OperationNo(3),
        key: step_key(),
        digest: Digest(0),
        kind: OperationKind::Wait {
            signal: name("approval"),
            timeout: Some(Millis(3_000)),
            ask: Some("ship it?".into()),
            token: Some(token()),
            yes_or_no: true,
            shape: None,
            fallible: None,
        },
    };
    let resolve = AnswerWait {
        run: run(),
        token: token(),
        by: "ada".into(),
        payload: bytes("true"),
        kind: None,
    };
    let commands = [
        advance(vec![], vec![approval], None),
        ClientCommand::AnswerWait(resolve),
        ClientCommand::Start(Start {
            attributes: attributes(),
            ..start(IfEnded::Reject)
        }),
        advance(vec![], set_attributes(), None),
        ClientCommand::Start(Start {
            parent: Some(parent()),
            ..start(IfEnded::ReturnResult)
        }),
    ];
    let unbegun = ClientCommand::ReturnLeases(ReturnLeases {
        unbegun: true,
        rest_of: Some(SessionId(5 << 16)),
        ..ReturnLeases::default()
    });
    commands
        .into_iter()
        .chain(second_level_commands())
        .map(Command::Client)
        .chain(super::access::commands())
        .chain([super::saved_values::command()])
        .chain(super::schedules::commands())
        .chain(super::deploys::commands())
        .chain([super::children::command()])
        .chain(super::run_order::commands())
        .chain([super::races::command()])
        .chain(super::maps::commands())
        .chain([super::payloads::command()])
        .chain(super::warnings::commands())
        .chain([super::limit_families::command()])
        .chain([super::deploys::restart_from_the_beginning()])
        .chain(super::cluster_calls::commands())
        .chain([super::payloads::early_command()])
        .chain([super::cluster_calls::node_change().0])
        .chain([Command::Client(unbegun)])
        .chain([Command::Leader(LeaderCommand::JumpClock(Timestamp(
            1_700_000_000_456,
        )))])
        .chain([super::deploys::restart_from_a_failure()])
        .chain([collect_by_workflow()])
        .chain([Command::Client(RunAction::Delete.command(change()))])
        .chain(super::outside::commands())
        .chain([super::access::command_with_role(Role::Starter)])
        .chain(super::schedules::third_level_commands())
        .chain([super::stops_and_signals::command()])
        .chain(super::requests_and_streams::commands())
        .chain(super::deploys::commands_of_loops())
        .chain([super::access::command_with_role(Role::Client)])
        .chain(super::entities::commands())
        .chain([super::run_order::command_with_tenant()])
        .chain(super::capacity::commands())
        .chain(super::access::commands_of_people())
        .chain(super::triggers::commands())
        .chain(super::dead_letters::commands())
        .chain(super::second_tries::commands())
        .chain([super::deploys::pause_workflow()])
        .chain(super::builds::commands())
        .collect()
}

fn collect_by_workflow() -> Command {
    Command::Leader(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
        of_workflows: vec![WorkflowCutoff {
            class: holdfast_scheduler::rows::RetentionClass::Completed,
            workflow: name("ping"),
            before: Timestamp(1_700_000_000_789),
        }],
        ..CollectExpiredRuns::default()
    }))
}

pub fn shape() -> &'static str {
    r#"{"type":["boolean"]}"#
}

/// Returns samples of what feature level 2 added.
fn second_level_commands() -> [ClientCommand; 7] {
    let wait = Operation {
        number: OperationNo(3),
        key: step_key(),
        digest: Digest(0),
        kind: OperationKind::Wait {
            signal: name("approval"),
            timeout: None,
            ask: None,
            token: None,
            yes_or_no: false,
            shape: Some(shape().into()),
            fallible: None,
        },
    };
    let settle = |step, outcome| {
        ClientCommand::CompleteStep(CompleteStep {
            run: run(),
            step,
            outcome,
            by: "ada".into(),
            reason: "it stands in the bank's records".into(),
            request: request(),
        })
    };
    let ClientCommand::Attach(attach) = attach(None) else {
        unreachable!("`attach` returns this variant")
    };
    let ClientCommand::Advance(advance) = advance(vec![], vec![wait], None) else {
        unreachable!("`advance` returns this variant")
    };
    [
        ClientCommand::Start(Start {
            request: Some(request()),
            value_digest: Some(Digest(10)),
            ..start(IfEnded::RetryFailed)
        }),
        ClientCommand::Attach(Attach {
            shapes: vec![shape().into(), String::new()],
            ..attach
        }),
        ClientCommand::Advance(Advance {
            unreadable: vec![(OperationNo(2), "a flag is expected".into())],
            ..advance
        }),
        settle(
            StepSelector::Name(name("charge")),
            StatedOutcome::Done(bytes("1")),
        ),
        settle(
            StepSelector::Entry(OperationNo(3)),
            StatedOutcome::Failed {
                code: "CARD".into(),
                message: "declined".into(),
            },
        ),
        ClientCommand::SetSetting(SetSetting {
            name: name("retention.completed"),
            value: "7d".into(),
            request: request(),
            partitions: 0,
        }),
        ClientCommand::SetSetting(SetSetting {
            name: name("retention.completed"),
            value: String::new(),
            request: request(),
            partitions: 0,
        }),
    ]
}

/// Returns an entry for a new leader, then one for each command.
pub fn entries() -> Vec<Entry> {
    let leader = Body::BecomeLeader(BecomeLeader {
        node: NodeId(3),
        incarnation: name("0b5f3c1e"),
        boot: name("7c1d"),
        levels: (FeatureLevel(1), FeatureLevel(2)),
        anchor: Timestamp(1_700_000_000_000),
    });
    let commands = client_commands().into_iter().map(Command::Client);
    let commands = commands
        .chain(leader_commands().into_iter().map(Command::Leader))
        .chain(later_commands());
    let batches = commands.map(|command| Body::Batch {
        epoch: Epoch(41),
        proposed_at: Timestamp(1_700_000_000_123),
        commands: vec![command],
    });
    std::iter::once(leader)
        .chain(batches)
        .map(|body| Entry {
            level: FeatureLevel(1),
            body,
        })
        .collect()
}
