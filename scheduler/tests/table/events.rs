//! Everything that can happen to a run or to an attempt at a step.

use holdfast_scheduler::values::{cause::Cause, cause_mark::Mark, durations::WorkflowDurations};

use super::*;

// A new command breaks the build until it has a name, and a test until it has an event.
named!(COMMANDS, command_name(Command),
    Command::Client(ClientCommand::Start(_)) => "start",
    Command::Client(ClientCommand::Signal(_)) => "signal",
    Command::Client(ClientCommand::AnswerWait(_)) => "resolve",
    Command::Client(ClientCommand::ChangeRun(..)) => "change run",
    Command::Client(ClientCommand::RetryNow(_)) => "retry",
    Command::Client(ClientCommand::Attach(_)) => "attach",
    Command::Client(ClientCommand::Advance(_)) => "advance",
    Command::Client(ClientCommand::Report(_)) => "report",
    Command::Client(ClientCommand::Progress(_)) => "progress",
    Command::Client(ClientCommand::SaveValue(_)) => "save",
    Command::Client(ClientCommand::StorePart(_)) => "store part",
    Command::Client(ClientCommand::MoveRun(_)) => "move",
    Command::Client(ClientCommand::RestartRun(_)) => "restart",
    Command::Client(ClientCommand::RampVersion(_)) => "ramp-version",
    Command::Client(ClientCommand::PauseWorkflow(_)) => "pause-workflow",
    Command::Client(ClientCommand::MarkCause(_)) => "mark-cause",
    Command::Client(ClientCommand::RetireVersion(_)) => "retire-version",
    Command::Client(ClientCommand::ReturnLeases(_)) => "return",
    Command::Client(ClientCommand::Detach(_)) => "detach",
    Command::Client(ClientCommand::SetShare(_)) => "set-share",
    Command::Client(ClientCommand::Deploy(_)) => "deploy",
    Command::Client(ClientCommand::SetLimit(_)) => "set limit",
    Command::Client(ClientCommand::Noop(_)) => "noop",
    Command::Client(ClientCommand::CompleteStep(_)) => "settle",
    Command::Client(ClientCommand::SetSetting(_)) => "set setting",
    Command::Client(ClientCommand::ChangeKeys(_)) => "change keys",
    Command::Client(ClientCommand::RecordChange(_)) => "record change",
    Command::Client(ClientCommand::ChangeSchedule(_)) => "change schedule",
    Command::Client(ClientCommand::RememberCall(_)) => "remember call",
    Command::Client(ClientCommand::SendRequest(_)) => "request",
    Command::Client(ClientCommand::WithdrawRequest(_)) => "withdraw request",
    Command::Client(ClientCommand::Emit(_)) => "emit",
    Command::Client(ClientCommand::RepairEntity(_)) => "repair entity",
    Command::Client(ClientCommand::ChangeDeadLetters(_)) => "change dead letters",
    Command::Client(ClientCommand::SettleOutgoing(_)) => "settle outgoing",
    Command::Audited(_) => "audited",
    Command::Leader(LeaderCommand::GrantLease(_)) => "grant",
    Command::Leader(LeaderCommand::AdmitWaiters(_)) => "admit",
    Command::Leader(LeaderCommand::ExpireLeases(ExpireLeases::Session { .. })) => "expire session",
    Command::Leader(LeaderCommand::ExpireLeases(ExpireLeases::Attempt { .. })) => "expire attempt",
    Command::Leader(LeaderCommand::ExpireLeases(ExpireLeases::Drive { .. })) => "expire drive",
    Command::Leader(LeaderCommand::FireDue { .. }) => "fire due",
    Command::Leader(LeaderCommand::CollectExpiredRuns(_)) => "collect",
    Command::Leader(LeaderCommand::Repair(_)) => "repair",
    Command::Leader(LeaderCommand::RunSchedule(_)) => "run schedule",
    Command::Leader(LeaderCommand::TidyLimits(_)) => "tidy limits",
    Command::Leader(LeaderCommand::RecordDurations(_)) => "record durations",
    Command::Leader(LeaderCommand::JumpClock(_)) => "jump clock",
);

pub fn outcomes() -> Vec<AttemptOutcome> {
    let message = "oh".to_owned();
    vec![
        AttemptOutcome::Done(bytes("1")),
        AttemptOutcome::Retryable {
            message: message.clone(),
            after: None,
            not_yet: false,
        },
        AttemptOutcome::Terminal {
            code: "NO".into(),
            message: message.clone(),
        },
        AttemptOutcome::Throttled {
            limit: erp(),
            after: Millis(300),
            message: message.clone(),
        },
        AttemptOutcome::Panicked(message.clone()),
        AttemptOutcome::Stopped,
        AttemptOutcome::Absent,
        AttemptOutcome::Unsure(message),
    ]
}

/// The name of an event, and the command that it sends to a scene.
pub type Event = (String, Box<dyn Fn(&Scene) -> Command>);

pub fn event(name: &str, command: impl Fn(&Scene) -> Command + 'static) -> Event {
    (name.to_owned(), Box::new(command))
}

/// Returns all events that do not end an attempt.
#[expect(clippy::too_many_lines, reason = "a list")]
pub fn events() -> Vec<Event> {
    let starts = |if_ended, input: &'static str| {
        move |_: &Scene| {
            let start = start("r", input);
            client(ClientCommand::Start(Start { if_ended, ..start }))
        }
    };
    let advance = |operations: Vec<OperationKind>| {
        move |scene: &Scene| {
            client(ClientCommand::Advance(
                scene.next_advance(vec![], operations.clone()),
            ))
        }
    };
    let failure = |failure: WorkflowFailure| {
        move |scene: &Scene| {
            let advance = scene.next_advance(vec![], vec![]);
            let failure = Some(failure.clone());
            client(ClientCommand::Advance(Advance { failure, ..advance }))
        }
    };
    let signal = |signal: &'static str| {
        move |_: &Scene| {
            client(ClientCommand::Signal(Signal {
                run: id(),
                name: name(signal),
                id: request("s1"),
                payload: bytes("1"),
            }))
        }
    };
    let sends = |if_ended: Option<IfEnded>| {
        move |_: &Scene| {
            let start = if_ended.map(|if_ended| Start {
                if_ended,
                ..start("r", "1")
            });
            client(ClientCommand::SendRequest(SendRequest {
                run: id(),
                name: name("add"),
                id: request("r1"),
                input: bytes("1"),
                digest: Digest(1),
                start: start.map(Box::new),
                entity: None,
                sender: None,
                parent: None,
            }))
        }
    };
    let settle = |outcome: StatedOutcome| {
        move |_: &Scene| {
            client(ClientCommand::CompleteStep(CompleteStep {
                run: id(),
                step: StepSelector::Entry(OperationNo(0)),
                outcome: outcome.clone(),
                by: "ada".into(),
                reason: String::new(),
                request: request("event"),
            }))
        }
    };
    let grant = |work: Work| {
        move |scene: &Scene| {
            leader(LeaderCommand::GrantLease(GrantLease {
                work: work.clone(),
                session: scene.worker,
                free_slots: 10,
            }))
        }
    };
    let attach = |again: bool| {
        move |scene: &Scene| {
            client(ClientCommand::Attach(Attach {
                session: again.then_some(scene.worker),
                process: ProcessId::new(if again { "w1" } else { "w2" }).unwrap(),
                worker: name("w"),
                queue: name("q"),
                workflows: vec![(name("order"), Version(1))],
                shapes: vec![],
                steps: vec![name("charge")],
                limits: vec![],
                slots: 1,
                protocol: Protocol::FIRST,
                entities: Vec::new(),
                capacity: None,
                build: None,
            }))
        }
    };
    let key = StepKey {
        scope: "0".into(),
        name: "op0".into(),
        occurrence: 0,
    };
    let (expected, got) = ("a".to_owned(), "b".to_owned());
    let panicked = WorkflowFailure::Panicked("oh".into());
    let diverged = WorkflowFailure::Diverged { key, expected, got };
    vec![
        event("start, same input", starts(IfEnded::ReturnResult, "1")),
        event("start, other input", starts(IfEnded::ReturnResult, "2")),
        event("start, or refuse", starts(IfEnded::Reject, "1")),
        event("start, or start again", starts(IfEnded::NewGeneration, "1")),
        event("start, or retry", starts(IfEnded::RetryFailed, "1")),
        event("signal go", signal("go")),
        event("signal stop", signal("stop")),
        event("request", sends(None)),
        event("request with a start", sends(Some(IfEnded::NewGeneration))),
        event("withdraw request", |_| {
            client(ClientCommand::WithdrawRequest(WithdrawRequest {
                run: id(),
                id: request("r1"),
                try_number: 0,
            }))
        }),
        event("resolve", |_| {
            client(ClientCommand::AnswerWait(AnswerWait {
                run: id(),
                token: Token::new(7),
                by: "ada".into(),
                payload: bytes("1"),
                kind: None,
            }))
        }),
        event("cancel", |s| client(RunAction::Cancel.command(change(s)))),
        event("terminate", |s| {
            client(RunAction::Terminate.command(change(s)))
        }),
        event("terminate, no reason", |s| {
            let reason = " ".to_owned();
            client(RunAction::Terminate.command(ChangeRun {
                reason,
                ..change(s)
            }))
        }),
        event("pause", |s| client(RunAction::Pause.command(change(s)))),
        event("resume", |s| client(RunAction::Resume.command(change(s)))),
        event("delete", |s| client(RunAction::Delete.command(change(s)))),
        event("retry", |_| {
            client(ClientCommand::RetryNow(RetryNow {
                run: id(),
                step: None,
                request: request("event"),
            }))
        }),
        event("step complete", settle(StatedOutcome::Done(bytes("")))),
        event(
            "step fail",
            settle(StatedOutcome::Failed {
                code: "NO".into(),
                message: "no".into(),
            }),
        ),
        event("attach again", attach(true)),
        event("attach another", attach(false)),
        event("set share", |s| {
            let share = holdfast_scheduler::values::capacity::Share::default();
            client(ClientCommand::SetShare(SetShare {
                session: s.worker,
                share,
            }))
        }),
        event("detach", |s| client(ClientCommand::Detach(s.worker))),
        event("advance, nothing", advance(vec![])),
        event("advance, step", advance(vec![charge()])),
        event("advance, child", advance(vec![child("child")])),
        event("advance, withdraw", advance(vec![withdraw(&[0], &[0])])),
        event("advance, undo", advance(vec![undo_to(0)])),
        event("advance, complete", advance(vec![complete()])),
        event("advance, fail", advance(vec![fail("NO")])),
        event("advance, fold", advance(vec![fold("1")])),
        event("advance, panicked", failure(panicked)),
        event("advance, diverged", failure(diverged)),
        event("advance, old fence", |s| {
            let advance = s.next_advance(vec![], vec![]);
            let fence = Fence::from_wire(2);
            client(ClientCommand::Advance(Advance { fence, ..advance }))
        }),
        event("progress", |s| {
            client(ClientCommand::Progress(Progress {
                run: id(),
                operation: OperationNo(0),
                fence: s.lease_fence(),
                progress: bytes("half"),
            }))
        }),
        event("save value", |s| {
            client(ClientCommand::SaveValue(SaveValue {
                run: id(),
                operation: OperationNo(0),
                fence: s.lease_fence(),
                number: 1,
                value: bytes("job-1"),
            }))
        }),
        event("emit", |s| {
            client(ClientCommand::Emit(Emit {
                run: id(),
                operation: OperationNo(0),
                fence: s.lease_fence(),
                number: 1,
                stream: name("tokens"),
                pieces: bytes("[1]"),
            }))
        }),
        event("store part", |_| {
            client(ClientCommand::StorePart(StorePart {
                run: id(),
                payload: PayloadId {
                    digest: 7,
                    bytes: 2,
                },
                number: 0,
                bytes: bytes("[]"),
                of_client: false,
            }))
        }),
        event("return drive", |s| {
            client(ClientCommand::ReturnLeases(ReturnLeases {
                runs: vec![(id(), s.driver_fence())],
                ..ReturnLeases::default()
            }))
        }),
        event("return attempt", |s| {
            client(ClientCommand::ReturnLeases(ReturnLeases {
                steps: vec![(id(), OperationNo(0), s.lease_fence())],
                ..ReturnLeases::default()
            }))
        }),
        event("deploy", |_| {
            client(ClientCommand::Deploy(Deploy {
                workflow: name("order"),
                version: Version(1),
                request: request("event"),
            }))
        }),
        event("ramp version", |_| {
            client(ClientCommand::RampVersion(RampVersion {
                workflow: name("order"),
                version: Version(1),
                percent: 10,
                request: None,
            }))
        }),
        event("pause workflow", |_| {
            client(ClientCommand::PauseWorkflow(PauseWorkflow {
                workflow: name("order"),
                is_paused: true,
                request: None,
            }))
        }),
        event("mark cause", |_| {
            client(ClientCommand::MarkCause(MarkCause {
                workflow: name("order"),
                cause: Cause::new(&name("order"), None, None, "down"),
                mark: Some(Mark::Dismissed),
                request: None,
            }))
        }),
        event("retire version", |_| {
            client(ClientCommand::RetireVersion(RetireVersion {
                workflow: name("order"),
                version: Version(1),
                request: None,
            }))
        }),
        event("move to its own version", |_| {
            client(ClientCommand::MoveRun(MoveRun {
                run: id(),
                version: Version(1),
                generation: Generation(1),
                journal_rows: Seq(0),
                request: None,
                option: None,
            }))
        }),
        event("restart from step", |_| {
            client(ClientCommand::RestartRun(RestartRun {
                run: id(),
                from: RestartPoint::Step(StepSelector::Entry(OperationNo(0))),
                request: request("event"),
            }))
        }),
        event("set limit", |_| {
            client(ClientCommand::SetLimit(one_at_a_time(erp())))
        }),
        event("set setting", |_| {
            client(ClientCommand::SetSetting(SetSetting {
                name: name("retention.completed"),
                value: "7d".into(),
                request: request("event"),
                partitions: 0,
            }))
        }),
        event("revoke key", |_| {
            let name = name("ci");
            let change = KeyChange::Revoke {
                name,
                request: None,
            };
            client(ClientCommand::ChangeKeys(change))
        }),
        event("delete schedule", |_| {
            client(ClientCommand::ChangeSchedule(ChangeSchedule {
                change: ScheduleChange::Delete(name("report")),
                request: None,
            }))
        }),
        event("record change", |_| {
            client(ClientCommand::RecordChange("a new member".into()))
        }),
        event("remember call", |_| {
            client(ClientCommand::RememberCall(RememberCall {
                name: Name::from_stored("a new member"),
                request: request("event"),
                digest: Digest(0),
                reply: bytes(""),
            }))
        }),
        event("cancel, audited", |s| {
            Command::Audited(Audited {
                requester: Requester {
                    by: "ada".into(),
                    from: String::new(),
                },
                command: RunAction::Cancel.command(change(s)),
            })
        }),
        event("noop", |_| client(ClientCommand::Noop(bytes("")))),
        event("grant run", grant(Work::Run(id()))),
        event("grant step", grant(work())),
        event("grant undo", grant(Work::Undo(id(), OperationNo(0)))),
        event("admit", admit),
        event("expire session", |s| {
            leader(LeaderCommand::ExpireLeases(ExpireLeases::Session {
                session: s.worker,
                max_runs: 9,
            }))
        }),
        event("expire attempt", |s| {
            let has_step = |run: &Run| run.step(OperationNo(0)).is_some();
            let is_undoing = s.live_run().is_some_and(|run| !has_step(&run));
            let work = if is_undoing {
                Work::Undo(id(), OperationNo(0))
            } else {
                work()
            };
            let fence = s.lease_fence();
            leader(LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
                work,
                fence,
            }))
        }),
        event("expire drive", |s| {
            let (run, fence) = (id(), s.driver_fence());
            leader(LeaderCommand::ExpireLeases(ExpireLeases::Drive {
                run,
                fence,
            }))
        }),
        event("fire due", |s| {
            leader(LeaderCommand::FireDue {
                up_to: s.story.now,
                max_runs: 9,
            })
        }),
        event("collect", |s| {
            let all = s.story.now;
            leader(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
                completed_before: all,
                failed_before: all,
                ids_before: all,
                max_runs: 9,
                of_workflows: Vec::new(),
            }))
        }),
        event("repair", |_| leader(LeaderCommand::Repair(id()))),
        event("run schedule", |_| {
            leader(LeaderCommand::RunSchedule(RunSchedule {
                schedule: name("report"),
                passed: None,
            }))
        }),
        event("tidy limits", |_| {
            leader(LeaderCommand::TidyLimits(vec![erp()]))
        }),
        event("record durations", |_| {
            leader(LeaderCommand::RecordDurations(RecordDurations {
                measured: vec![(name("order"), WorkflowDurations::default())],
                up_to: LogIndex(1),
            }))
        }),
        event("jump clock", |s| {
            leader(LeaderCommand::JumpClock(s.story.now.after(Millis(1))))
        }),
    ]
}

/// Returns an event for each outcome of an attempt at operation 0, as its worker would report it.
pub fn attempts() -> Vec<Event> {
    let outcomes = outcomes().into_iter();
    let events = outcomes.map(|outcome| {
        let name = outcome_name(&outcome);
        event(name, move |scene: &Scene| {
            let result = StepResult {
                operation: OperationNo(0),
                fence: scene.lease_fence(),
                outcome: outcome.clone(),
                traceback: String::new(),
                has_read_key: false,
            };
            let run = scene.live_run();
            let is_local = run.and_then(|run| Some(run.step(OperationNo(0))?.is_local()));
            if is_local == Some(true) {
                return client(ClientCommand::Advance(
                    scene.next_advance(vec![result], vec![]),
                ));
            }
            let run = id();
            client(ClientCommand::Report(Report { run, result }))
        })
    });
    events.collect()
}
