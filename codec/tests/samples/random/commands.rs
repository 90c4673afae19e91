//! Random log entries with their commands.

use holdfast_scheduler::{
    entry::*,
    ids::*,
    values::{
        capacity::{Capacity, Share},
        limit::LimitShare,
    },
};

use super::super::entries;
use super::Choices;

impl Choices {
    pub fn entry(&mut self) -> Entry {
        let level = FeatureLevel(self.n32());
        let body = if self.below(8) == 0 {
            Body::BecomeLeader(BecomeLeader {
                node: NodeId(self.n64()),
                incarnation: self.name(),
                boot: self.name(),
                levels: (FeatureLevel(self.n32()), FeatureLevel(self.n32())),
                anchor: self.time(),
            })
        } else {
            Body::Batch {
                epoch: Epoch(self.n64()),
                proposed_at: self.time(),
                commands: self.list(Self::command),
            }
        };
        Entry { level, body }
    }

    /// Returns a command of the same kind as one of the fixed samples, so that no kind is
    /// forgotten. Its fields are random.
    fn command(&mut self) -> Command {
        let known = entries();
        let kinds = known.iter().filter_map(|entry| match &entry.body {
            Body::Batch { commands, .. } => commands.first().cloned(),
            Body::BecomeLeader(_) => None,
        });
        match self.one_of(&kinds.collect::<Vec<_>>()) {
            Command::Client(kind) | Command::Audited(Audited { command: kind, .. }) => {
                let command = self.client_command(kind);
                match self.maybe(Self::requester) {
                    Some(requester) => Command::Audited(Audited { requester, command }),
                    None => Command::Client(command),
                }
            }
            Command::Leader(kind) => Command::Leader(self.leader_command(kind)),
        }
    }

    pub(super) fn start(&mut self) -> Start {
        Start {
            run: self.run_id(),
            workflow: self.name(),
            input: self.bytes(),
            digest: Digest(self.n64()),
            value_digest: self.maybe(|choices| Digest(choices.n64())),
            at: self.maybe(Self::time),
            timeout: self.maybe(Self::span),
            if_ended: self.one_of(&[
                IfEnded::ReturnResult,
                IfEnded::Reject,
                IfEnded::NewGeneration,
                IfEnded::RetryFailed,
            ]),
            signal: self.maybe(|choices| (choices.name(), choices.request(), choices.bytes())),
            attributes: self.list(|choices| (choices.name(), choices.attribute())),
            warnings: self.list(Self::warning),
            parent: self.maybe(Self::parent),
            request: self.maybe(Self::request),
            order: self.order(),
        }
    }

    pub(super) fn order(&mut self) -> RunOrder {
        RunOrder {
            serial_key: self.maybe(|choices| SerialKey::new(&choices.word()).unwrap()),
            priority: Priority(self.n32().cast_signed()),
            tenant: self.maybe(|choices| Tenant::new(&choices.word()).unwrap()),
            overlap: self.maybe(Self::start_overlap),
            handles_trouble: self.flag(),
        }
    }

    pub(super) fn warning(&mut self) -> Warning {
        Warning {
            left_out: self.text(),
            reason: self.text(),
        }
    }

    fn step_selector(&mut self) -> StepSelector {
        if self.flag() {
            StepSelector::Name(self.name())
        } else {
            StepSelector::Entry(self.operation_no())
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm per kind")]
    fn client_command(&mut self, kind: ClientCommand) -> ClientCommand {
        match kind {
            ClientCommand::Start(_) => ClientCommand::Start(self.start()),
            ClientCommand::Signal(_) => ClientCommand::Signal(Signal {
                run: self.run_id(),
                name: self.name(),
                id: self.request(),
                payload: self.bytes(),
            }),
            ClientCommand::ChangeRun(action, _) => action.command(self.change()),
            ClientCommand::RetryNow(_) => ClientCommand::RetryNow(RetryNow {
                run: self.run_id(),
                step: self.maybe(Self::name),
                request: self.request(),
            }),
            ClientCommand::Attach(_) => ClientCommand::Attach(Attach {
                session: self.maybe(Self::session),
                process: self.process(),
                worker: self.name(),
                queue: self.name(),
                workflows: self.list(Self::registered),
                shapes: self.list(Self::word),
                steps: self.list(Self::name),
                limits: self.list(|choices| (choices.limit_name(), choices.limit_spec())),
                slots: self.n32(),
                capacity: self.maybe(Self::capacity),
                protocol: Protocol(self.n32()),
                entities: self.list(|choices| {
                    (
                        choices.name(),
                        Version(choices.n32()),
                        choices.entity_spec(),
                    )
                }),
                build: self.maybe(Self::name),
            }),
            ClientCommand::Advance(_) => ClientCommand::Advance(self.advance()),
            ClientCommand::Report(_) => ClientCommand::Report(Report {
                run: self.run_id(),
                result: self.result(),
            }),
            ClientCommand::Progress(_) => ClientCommand::Progress(Progress {
                run: self.run_id(),
                operation: self.operation_no(),
                fence: self.fence(),
                progress: self.bytes(),
            }),
            ClientCommand::SendRequest(_) => ClientCommand::SendRequest(self.send_request()),
            ClientCommand::WithdrawRequest(_) => ClientCommand::WithdrawRequest(WithdrawRequest {
                run: self.run_id(),
                id: self.request(),
                try_number: self.n32(),
            }),
            ClientCommand::Emit(_) => ClientCommand::Emit(self.emit()),
            ClientCommand::RepairEntity(_) => ClientCommand::RepairEntity(self.repair_entity()),
            ClientCommand::ChangeDeadLetters(_) => {
                ClientCommand::ChangeDeadLetters(self.change_dead_letters())
            }
            ClientCommand::SettleOutgoing(_) => {
                ClientCommand::SettleOutgoing(self.settle_outgoing())
            }
            ClientCommand::SaveValue(_) => ClientCommand::SaveValue(SaveValue {
                run: self.run_id(),
                operation: self.operation_no(),
                fence: self.fence(),
                number: self.n32(),
                value: self.bytes(),
            }),
            ClientCommand::StorePart(_) => ClientCommand::StorePart(StorePart {
                run: self.run_id(),
                payload: self.payload_id(),
                number: self.n32(),
                bytes: self.bytes(),
                of_client: self.flag(),
            }),
            ClientCommand::ReturnLeases(_) => ClientCommand::ReturnLeases(ReturnLeases {
                runs: self.list(|choices| (choices.run_id(), choices.fence())),
                steps: self
                    .list(|choices| (choices.run_id(), choices.operation_no(), choices.fence())),
                unbegun: self.flag(),
                rest_of: self.maybe(Self::session),
                stopped: self.list(Self::fence),
            }),
            ClientCommand::SetShare(_) => ClientCommand::SetShare(SetShare {
                session: self.session(),
                share: self.capacity().share,
            }),
            ClientCommand::Detach(_) => ClientCommand::Detach(self.session()),
            ClientCommand::Deploy(_) => ClientCommand::Deploy(Deploy {
                workflow: self.name(),
                version: Version(self.n32()),
                request: self.request(),
            }),
            ClientCommand::MoveRun(_) => ClientCommand::MoveRun(MoveRun {
                run: self.run_id(),
                version: Version(self.n32()),
                generation: Generation(self.n32()),
                journal_rows: Seq(self.n32()),
                request: self.maybe(Self::request),
                option: self.maybe(|choices| {
                    choices.one_of(&[
                        MoveOption::AtFold,
                        MoveOption::AcceptData,
                        MoveOption::AcceptOutcomes,
                    ])
                }),
            }),
            ClientCommand::RestartRun(_) => ClientCommand::RestartRun(RestartRun {
                run: self.run_id(),
                from: match self.maybe(Self::step_selector) {
                    Some(step) => RestartPoint::Step(step),
                    None if self.flag() => RestartPoint::Failure,
                    None if self.flag() => RestartPoint::EarlierFailure,
                    None => RestartPoint::Beginning,
                },
                request: self.request(),
            }),
            ClientCommand::RampVersion(_) => ClientCommand::RampVersion(RampVersion {
                workflow: self.name(),
                version: Version(self.n32()),
                percent: self.n32(),
                request: self.maybe(Self::request),
            }),
            ClientCommand::PauseWorkflow(_) => ClientCommand::PauseWorkflow(PauseWorkflow {
                workflow: self.name(),
                is_paused: self.flag(),
                request: self.maybe(Self::request),
            }),
            ClientCommand::MarkCause(_) => ClientCommand::MarkCause(self.mark_cause()),
            ClientCommand::RetireVersion(_) => ClientCommand::RetireVersion(RetireVersion {
                workflow: self.name(),
                version: Version(self.n32()),
                request: self.maybe(Self::request),
            }),
            ClientCommand::SetLimit(_) => ClientCommand::SetLimit(SetLimit {
                name: self.limit_name(),
                spec: self.limit_spec(),
                request: self.request(),
            }),
            ClientCommand::Noop(_) => ClientCommand::Noop(self.bytes()),
            ClientCommand::AnswerWait(_) => ClientCommand::AnswerWait(AnswerWait {
                run: self.run_id(),
                token: self.token(),
                by: self.text(),
                payload: self.bytes(),
                kind: match self.below(3) {
                    0 => None,
                    1 => Some(AnswerKind::Heartbeat),
                    _ => Some(AnswerKind::Failure {
                        code: self.text(),
                        message: self.text(),
                    }),
                },
            }),
            ClientCommand::CompleteStep(_) => ClientCommand::CompleteStep(CompleteStep {
                run: self.run_id(),
                step: self.step_selector(),
                outcome: if self.flag() {
                    StatedOutcome::Done(self.bytes())
                } else {
                    StatedOutcome::Failed {
                        code: self.text(),
                        message: self.text(),
                    }
                },
                by: self.text(),
                reason: self.text(),
                request: self.request(),
            }),
            ClientCommand::SetSetting(_) => ClientCommand::SetSetting(SetSetting {
                name: self.name(),
                value: self.text(),
                request: self.request(),
                partitions: self.n32(),
            }),
            ClientCommand::ChangeKeys(kind) => ClientCommand::ChangeKeys(self.key_change(&kind)),
            ClientCommand::RecordChange(_) => ClientCommand::RecordChange(self.text()),
            ClientCommand::ChangeSchedule(kind) => ClientCommand::ChangeSchedule(ChangeSchedule {
                change: self.schedule_change(&kind.change),
                request: self.maybe(Self::request),
            }),
            ClientCommand::RememberCall(_) => ClientCommand::RememberCall(RememberCall {
                name: self.name(),
                request: self.request(),
                digest: Digest(self.n64()),
                reply: self.bytes(),
            }),
        }
    }

    fn leader_command(&mut self, kind: LeaderCommand) -> LeaderCommand {
        match kind {
            LeaderCommand::GrantLease(_) => LeaderCommand::GrantLease(GrantLease {
                work: self.work(),
                session: self.session(),
                free_slots: self.n32(),
            }),
            LeaderCommand::AdmitWaiters(_) => LeaderCommand::AdmitWaiters(AdmitWaiters {
                limit: self.limit_name(),
                waiters: self.list(Self::work),
            }),
            LeaderCommand::ExpireLeases(ExpireLeases::Session { .. }) => {
                LeaderCommand::ExpireLeases(ExpireLeases::Session {
                    session: self.session(),
                    max_runs: self.n32(),
                })
            }
            LeaderCommand::ExpireLeases(ExpireLeases::Attempt { .. }) => {
                LeaderCommand::ExpireLeases(ExpireLeases::Attempt {
                    work: self.work(),
                    fence: self.fence(),
                })
            }
            LeaderCommand::ExpireLeases(ExpireLeases::Drive { .. }) => {
                LeaderCommand::ExpireLeases(ExpireLeases::Drive {
                    run: self.run_id(),
                    fence: self.fence(),
                })
            }
            LeaderCommand::FireDue { .. } => LeaderCommand::FireDue {
                up_to: self.time(),
                max_runs: self.n32(),
            },
            LeaderCommand::CollectExpiredRuns(_) => {
                LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
                    completed_before: self.time(),
                    failed_before: self.time(),
                    ids_before: self.time(),
                    max_runs: self.n32(),
                    of_workflows: self.list(|choices| WorkflowCutoff {
                        class: choices.retention_class(),
                        workflow: choices.name(),
                        before: choices.time(),
                    }),
                })
            }
            LeaderCommand::Repair(_) => LeaderCommand::Repair(self.run_id()),
            LeaderCommand::RunSchedule(_) => LeaderCommand::RunSchedule(self.run_schedule()),
            LeaderCommand::TidyLimits(_) => LeaderCommand::TidyLimits(self.list(Self::limit_name)),
            LeaderCommand::RecordDurations(_) => {
                LeaderCommand::RecordDurations(self.record_durations())
            }
            LeaderCommand::JumpClock(_) => LeaderCommand::JumpClock(self.time()),
        }
    }

    fn change(&mut self) -> ChangeRun {
        ChangeRun {
            run: self.run_id(),
            reason: self.text(),
            request: self.request(),
            choice: self.maybe(Self::choice),
        }
    }

    pub(super) fn registered(&mut self) -> (Name, Version) {
        (self.name(), Version(self.n32()))
    }

    pub(super) fn limit_spec(&mut self) -> LimitSpec {
        LimitSpec {
            rate: self.maybe(|choices| (choices.n32(), choices.span())),
            burst: self.n32(),
            concurrency: self.maybe(Self::n32),
            share: self.maybe(|choices| LimitShare {
                partition: choices.n32(),
                partitions: choices.n32(),
            }),
        }
    }

    fn work(&mut self) -> Work {
        let (run, operation) = (self.run_id(), self.operation_no());
        match self.below(3) {
            0 => Work::Run(run),
            1 => Work::Step(run, operation),
            _ => Work::Undo(run, operation),
        }
    }

    pub fn advance(&mut self) -> Advance {
        Advance {
            run: self.run_id(),
            fence: self.fence(),
            number: AdvanceNo(self.n32()),
            seen: DeliveryNo(self.n32()),
            results: self.list(Self::result),
            operations: self.list(Self::operation),
            free_slots: self.n32(),
            failure: self.maybe(Self::workflow_failure),
            protocol: Protocol(self.n32()),
            unreadable: self.list(|choices| (choices.operation_no(), choices.text())),
            warnings: self.list(Self::warning),
            more: self.flag(),
            receives: self.list(|choices| (OperationNo(choices.n32()), choices.list(Self::name))),
            upgrades: self.flag(),
            has_had_effect: self.flag(),
        }
    }

    fn workflow_failure(&mut self) -> WorkflowFailure {
        if self.flag() {
            return WorkflowFailure::Panicked(self.text());
        }
        WorkflowFailure::Diverged {
            key: self.step_key(),
            expected: self.text(),
            got: self.text(),
        }
    }

    fn result(&mut self) -> StepResult {
        StepResult {
            operation: self.operation_no(),
            fence: self.fence(),
            outcome: match self.below(8) {
                0 => AttemptOutcome::Done(self.bytes()),
                1 => AttemptOutcome::Retryable {
                    message: self.text(),
                    after: self.maybe(Self::span),
                    not_yet: self.flag(),
                },
                2 => AttemptOutcome::Terminal {
                    code: self.text(),
                    message: self.text(),
                },
                3 => AttemptOutcome::Throttled {
                    limit: self.limit_name(),
                    after: self.span(),
                    message: self.text(),
                },
                4 => AttemptOutcome::Panicked(self.text()),
                5 => AttemptOutcome::Stopped,
                6 => AttemptOutcome::Absent,
                _ => AttemptOutcome::Unsure(self.text()),
            },
            traceback: self.text(),
            has_read_key: self.flag(),
        }
    }

    pub(super) fn step_key(&mut self) -> StepKey {
        StepKey {
            scope: self.text().into(),
            name: self.text().into(),
            occurrence: self.n32(),
        }
    }

    pub fn operation(&mut self) -> Operation {
        Operation {
            number: self.operation_no(),
            key: self.step_key(),
            digest: Digest(self.n64()),
            kind: match self.below(18) {
                16 | 17 => self.entity_operation(),
                14 | 15 => self.request_or_stream_operation(),
                13 => OperationKind::Fold(self.bytes()),
                12 => OperationKind::Map(Box::new(self.map_spec())),
                11 => OperationKind::Child(self.child_spec()),
                10 => OperationKind::UndoTo(self.operation_no()),
                9 => OperationKind::Withdraw(Withdrawal {
                    operations: self.list(Self::operation_no),
                    waits: self.list(Self::operation_no),
                    children: self.list(Self::run_id),
                }),
                8 => OperationKind::SetAttribute {
                    name: self.name(),
                    value: self.attribute(),
                },
                0 => OperationKind::Step(self.step_spec()),
                1 => OperationKind::Timer(TimerSpec::After(self.span())),
                2 => OperationKind::Timer(TimerSpec::At(self.time())),
                3 => OperationKind::Wait {
                    signal: self.name(),
                    timeout: self.maybe(Self::span),
                    ask: self.maybe(Self::text),
                    token: self.maybe(Self::token),
                    yes_or_no: self.flag(),
                    shape: self.maybe(Self::text).map(Into::into),
                    fallible: self.maybe(Self::fallible),
                },
                4 => OperationKind::Record(self.bytes()),
                5 => OperationKind::Publish {
                    view: self.name(),
                    value: self.bytes(),
                },
                6 => OperationKind::Complete(self.bytes()),
                _ => OperationKind::Fail {
                    code: self.text(),
                    message: self.text(),
                },
            },
        }
    }

    pub(super) fn fallible(&mut self) -> Fallible {
        Fallible {
            heartbeat: self.maybe(Self::span),
        }
    }

    fn child_spec(&mut self) -> ChildSpec {
        ChildSpec {
            run: self.run_id(),
            workflow: self.name(),
            input: self.bytes(),
            detached: self.flag(),
            parent: self.maybe(Self::parent),
            refusal: self.maybe(|choices| ChildRefusal {
                code: choices.text(),
                message: choices.text(),
            }),
            timeout: self.maybe(Self::span),
        }
    }

    pub(super) fn map_spec(&mut self) -> MapSpec {
        MapSpec {
            step: self.step_spec(),
            items: self.n32(),
            in_flight_max: self.n32(),
            settle: self.flag(),
            enough: self.maybe(Self::n32),
            tolerated: self.maybe(Self::n32),
            inherited_keys: self.list(Self::item_keys),
        }
    }

    pub(super) fn capacity(&mut self) -> Capacity {
        Capacity {
            total: self.n32(),
            share: Share {
                places: self.n32(),
                number: self.n32().into(),
            },
            stopping: self.n32(),
        }
    }

    pub(super) fn step_spec(&mut self) -> StepSpec {
        StepSpec {
            step: self.name(),
            queue: self.maybe(Self::name),
            input: self.bytes(),
            retry: self.retry(),
            timeout: self.maybe(Self::span),
            heartbeat: self.maybe(Self::span),
            limits: self.list(Self::limit_name),
            certainty: self.certainty(),
            undo: self.maybe(Self::name),
            inline: self.flag(),
            output_shape: self.maybe(Self::text).map(Into::into),
            key_name: self.maybe(Self::text),
            movable: self.n32().is_multiple_of(2),
            request: self.maybe(Self::request_spec),
            inherited_key: self.inherited_key(),
        }
    }

    pub(super) fn retry(&mut self) -> RetryPolicy {
        RetryPolicy {
            initial: self.span(),
            factor_percent: self.n32(),
            cap: self.span(),
            max_attempts: self.maybe(Self::n32),
            give_up_after: self.span(),
            give_up: self.one_of(&[GiveUp::Pause, GiveUp::Fail, GiveUp::Compensate]),
            without_jitter: self.flag(),
        }
    }

    pub(super) fn certainty(&mut self) -> Certainty {
        match self.below(3) {
            0 => Certainty::AtLeastOnce,
            1 => Certainty::AtMostOnce,
            _ => Certainty::Reconcile(self.name()),
        }
    }
}
