//! Random rows with their keys.

use std::{cmp::Reverse, sync::Arc};

use holdfast_scheduler::{
    entry::*,
    ids::*,
    levels,
    reply::{AdvanceOutcome, Advanced, End, ItemOutcomes, JournalRow, Outcome, Status, StepGrant},
    rows::{Key, NewestFirst, RetentionClass, Row, StatusClass},
    values::durations::Span,
    values::{
        api_keys::ApiKeys,
        attribute::Attributes,
        audit::AuditRecord,
        child::{ChildrenToEnd, ParentRun},
        cluster_call::{ClusterCall, ClusterPart, Day, FirstReply},
        ended_runs::EndedRuns,
        failed_attempt::{AttemptKind, FailedAttempt},
        limit::{Limit, Scope, ServedTurn},
        limit_waiter::{Arrival, UndoLimits},
        map::Map,
        note::Note,
        reason::Reason,
        request::{RequestInput, RequestNumbers, SettledRequest},
        run::{
            Answer, BufferedSignal, CachedWorkflow, Call, CallNumbers, Children, ChildrenFields,
            Driver, DriverFields, DriverLease, EarlierGeneration, FailedStep, FinishedRun,
            FoldedJournal, Inherited, InheritedFields, Journal, JournalFields, KeptOperations,
            KeySource, LastAdvance, LastFold, LostEntries, Mode, NumberedCall, NumberedSignal,
            OpenKind, OpenOperation, PartitionRow, Question, Ramp, Recent, RecentFields,
            RestartData, ResumeState, Run, RunPart, Session, SignalCounts, SignalCountsFields,
            SignalNumbers, StepFailures, StepFailuresFields, TimeLimit, TimeLimitFields,
            UnansweredStep, VersionRow, WorkerFailures, WorkerFailuresFields, Workflow,
        },
        run_order::SerialPlace,
        step::{
            AttemptState, Attempts, LostLease, PendingUndo, Phase, SavedValue, Step, StepLease,
        },
        stopping_attempt::StoppingAttempt,
    },
};

use super::super::rows;
use super::Choices;

impl Choices {
    #[expect(clippy::too_many_lines, reason = "one arm per kind")]
    pub fn key(&mut self) -> Key {
        let (key, _) = self.one_of(&rows());
        let newest = |choices: &mut Self| NewestFirst::from_number(choices.n64());
        match key {
            Key::Partition => Key::Partition,
            Key::Run(_) => Key::Run(self.run_id()),
            Key::Finished(_) => Key::Finished(self.run_id()),
            Key::Input(..) => Key::Input(self.run_id(), Generation(self.n32())),
            Key::Journal(..) => {
                Key::Journal(self.run_id(), Generation(self.n32()), Seq(self.n32()))
            }
            Key::Signal(..) => Key::Signal(self.run_id(), self.name(), (self.n64(), self.n32())),
            Key::ReceivedSignal(..) => Key::ReceivedSignal(self.run_id(), self.request()),
            Key::View(..) => Key::View(self.run_id(), self.name()),
            Key::Session(_) => Key::Session(self.session()),
            Key::Limit(_) => Key::Limit(self.limit_name()),
            Key::Workflow(_) => Key::Workflow(self.name()),
            Key::Version(..) => Key::Version(self.name(), Version(self.n32())),
            Key::ByClass(..) => Key::ByClass(self.class(), newest(self), self.run_id()),
            Key::ByWorkflow(..) => {
                let (name, version) = self.registered();
                Key::ByWorkflow(name, version, newest(self), self.run_id())
            }
            Key::ByTime(..) => Key::ByTime(newest(self), self.run_id()),
            Key::ByEnd(..) => Key::ByEnd(self.retention_class(), self.time(), self.run_id()),
            Key::ByWorkflowEnd(..) => Key::ByWorkflowEnd(
                self.retention_class(),
                self.name(),
                self.time(),
                self.run_id(),
            ),
            Key::Deleted(_) => Key::Deleted(self.run_id()),
            Key::Token(_) => Key::Token(self.token()),
            Key::OpenQuestion(..) => {
                Key::OpenQuestion(self.time(), self.run_id(), self.operation_no())
            }
            Key::ByAttribute(..) => {
                Key::ByAttribute(self.name(), self.attribute(), newest(self), self.run_id())
            }
            Key::Call(..) => {
                let kind = self.one_of(&[
                    CallKind::Start,
                    CallKind::CompleteStep,
                    CallKind::Restart,
                    CallKind::ReplaceState,
                    CallKind::RefuseRequest,
                ]);
                Key::Call(self.run_id(), self.request(), kind)
            }
            Key::Setting(_) => Key::Setting(self.name()),
            Key::ApiKeys => Key::ApiKeys,
            Key::Audit(..) => Key::Audit(newest(self), (self.n64(), self.n32())),
            Key::AuditOfRun(..) => Key::AuditOfRun(self.run_id(), (self.n64(), self.n32())),
            Key::Schedule(_) => Key::Schedule(self.name()),
            Key::ByParent(..) => Key::ByParent(self.run_id(), newest(self), self.run_id()),
            Key::UndoableChild(..) => {
                let generation = Generation(self.n32());
                Key::UndoableChild(self.run_id(), generation, Reverse(self.operation_no()))
            }
            Key::LargePayload(..) => Key::LargePayload(self.run_id(), self.payload_id()),
            Key::Part(..) => Key::Part(self.run_id(), self.payload_id(), self.n32()),
            Key::EarlyParts(..) => Key::EarlyParts(self.time(), self.run_id()),
            Key::ClusterCall(..) => {
                let kind =
                    self.one_of(&[CallKind::SetLimit, CallKind::Deploy, CallKind::RevokeKey]);
                Key::ClusterCall(Day(self.n64()), self.cluster_part(), self.request(), kind)
            }
            Key::ClusterCallCount(..) => {
                Key::ClusterCallCount(Day(self.n64()), self.cluster_part())
            }
            Key::CallNumbers(_) => Key::CallNumbers(self.run_id()),
            Key::NumberedCall(..) => Key::NumberedCall(self.run_id(), self.n32()),
            Key::FailedAttempt(..) => {
                Key::FailedAttempt(self.run_id(), Generation(self.n32()), self.n32())
            }
            Key::EarlierGeneration(_) => Key::EarlierGeneration(self.run_id()),
            Key::RecentSignal(..) => {
                Key::RecentSignal(self.run_id(), Generation(self.n32()), self.request())
            }
            Key::SignalNumbers(_) => Key::SignalNumbers(self.run_id()),
            Key::NumberedSignal(..) => Key::NumberedSignal(self.run_id(), self.n64()),
            Key::StoppingAttempt(_) => Key::StoppingAttempt(self.fence()),
            Key::EndedRuns(..) => Key::EndedRuns(self.n32(), self.name()),
            Key::Request(..) => Key::Request(self.run_id(), self.request()),
            Key::OpenRequest(..) => Key::OpenRequest(self.run_id(), self.n64()),
            Key::RequestNumbers(_) => Key::RequestNumbers(self.run_id()),
            Key::SettledRequest(..) => Key::SettledRequest(self.run_id(), self.n64()),
            Key::State(..) => Key::State(self.run_id(), self.n32()),
            Key::Sweeps => Key::Sweeps,
            Key::Outgoing(_) => Key::Outgoing(self.outgoing_key()),
            Key::KeyRound(..) => Key::KeyRound(self.run_id(), self.key_name()),
            Key::Item(..) => Key::Item(self.run_id(), self.n32()),
            Key::MergedStart(_) => Key::MergedStart(self.run_id()),
            Key::NumberedStart(..) => Key::NumberedStart(self.run_id(), self.n64()),
            Key::Notice(..) => Key::Notice(self.run_id(), self.run_id(), self.n32()),
            Key::NoticePace(_) => Key::NoticePace(self.name()),
            Key::DeadLetter(..) => Key::DeadLetter(self.run_id(), BatchPlace(self.n64())),
            Key::LetterSender(..) => Key::LetterSender(self.run_id(), self.run_id()),
            Key::RetrySweep => Key::RetrySweep,
            Key::Losses(_) => Key::Losses(self.run_id()),
            Key::LossCounts(_) => Key::LossCounts(self.name()),
            Key::LetterExpiry(..) => {
                Key::LetterExpiry(self.time(), self.run_id(), BatchPlace(self.n64()))
            }
            Key::LossExpiry(..) => Key::LossExpiry(self.time(), self.run_id()),
            Key::Delayed(..) => Key::Delayed(self.run_id(), self.outgoing_key()),
            Key::UnindexedFrom => Key::UnindexedFrom,
            Key::Leftover(..) => self.leftover_key(),
            Key::Build(..) => Key::Build(self.time(), self.name(), self.name()),
            Key::Rollouts(_) => Key::Rollouts(self.name()),
            Key::CauseMarks(_) => Key::CauseMarks(self.name()),
            Key::Durations(..) => Key::Durations(self.name(), self.one_of(&Span::ALL), self.n32()),
            Key::DurationsUpTo => Key::DurationsUpTo,
            Key::PartitionCount => Key::PartitionCount,
            Key::Streams(_) => Key::Streams(self.run_id()),
            Key::Batch(..) => Key::Batch(
                self.run_id(),
                Generation(self.n32()),
                self.name(),
                BatchPlace(self.n64()),
            ),
        }
    }

    pub(super) fn retention_class(&mut self) -> RetentionClass {
        use RetentionClass::{Completed, Failed, Id, WithParent};
        self.one_of(&[Completed, Failed, Id, WithParent])
    }

    fn cluster_part(&mut self) -> ClusterPart {
        match self.below(6) {
            0 => ClusterPart::Limit(self.limit_name()),
            1 => ClusterPart::Setting(self.name()),
            2 => ClusterPart::Workflow(self.name()),
            3 => ClusterPart::Schedule(self.name()),
            4 => ClusterPart::ApiKey(self.name()),
            _ => ClusterPart::NodeChange(self.name()),
        }
    }

    fn class(&mut self) -> StatusClass {
        let statuses: Vec<Status> = (1..=12)
            .map(|n| holdfast_codec::rows::status_from_number(n).unwrap())
            .collect();
        StatusClass::from(self.one_of(&statuses))
    }

    /// Returns a row that may be stored under this key.
    #[expect(clippy::too_many_lines, reason = "one arm per kind")]
    pub fn row(&mut self, key: &Key) -> Row {
        match key {
            Key::Partition => Row::Partition(PartitionRow {
                level: if self.flag() {
                    levels::RELEASE_0_1_0
                } else {
                    levels::NEWEST
                },
                clock: self.time(),
                jumped: self.span(),
                epoch: self.n64(),
                boot: self.maybe(Self::name),
                incarnation: u8::try_from(self.below(256)).unwrap(),
                lost: (0..self.below(3))
                    .map(|_| LostEntries {
                        after: self.n64(),
                        next_epoch: self.maybe(Self::n64),
                    })
                    .collect(),
            }),
            Key::Run(_) => Row::Run(Arc::new(self.run())),
            Key::UndoableChild(..) => Row::UndoableChild(Arc::new(self.run())),
            Key::Finished(_) => Row::Finished(Arc::new(self.finished())),
            Key::EarlierGeneration(_) => Row::EarlierGeneration(EarlierGeneration {
                run: Arc::new(self.finished()),
                payloads: self.list(Self::payload_id),
            }),
            Key::FailedAttempt(..) => Row::FailedAttempt(Arc::new(FailedAttempt {
                operation: self.operation_no(),
                kind: self.one_of(&[AttemptKind::Step, AttemptKind::Probe, AttemptKind::Undo]),
                name: self.name(),
                number: self.n32(),
                started: self.time(),
                ended: self.time(),
                wait: self.maybe(Self::span),
                worker: self.maybe(Self::name),
                code: self.text(),
                message: self.text(),
                traceback: self.text(),
                build: self.maybe(Self::name),
            })),
            Key::Input(..)
            | Key::View(..)
            | Key::Setting(_)
            | Key::Part(..)
            | Key::State(..)
            | Key::Item(..)
            | Key::Notice(..) => Row::Bytes(self.bytes()),
            Key::Journal(..) => Row::Journal(Arc::new(self.journal())),
            Key::Signal(..) => Row::Signal(BufferedSignal {
                id: self.request(),
                payload: self.bytes(),
            }),
            Key::Call(..) => Row::Call(Call {
                at: self.time(),
                digest: Digest(self.n64()),
                generation: Generation(self.n32()),
                version: Version(self.n32()),
            }),
            // A digest of 0 would be read as `Row::Mark`, which is what the first release stored.
            Key::ReceivedSignal(..) if self.flag() => Row::SignalDigest(Digest(self.n64() | 1)),
            Key::ReceivedSignal(..)
            | Key::ByClass(..)
            | Key::ByWorkflow(..)
            | Key::ByTime(..)
            | Key::ByEnd(..)
            | Key::ByWorkflowEnd(..)
            | Key::OpenQuestion(..)
            | Key::ByAttribute(..)
            | Key::ByParent(..)
            | Key::LetterExpiry(..)
            | Key::LossExpiry(..)
            | Key::Delayed(..)
            | Key::LargePayload(..)
            | Key::EarlyParts(..) => Row::Mark,
            Key::Token(_) => Row::Question(Arc::new(Question {
                run: self.run_id(),
                generation: Generation(self.n32()),
                operation: self.operation_no(),
                answer: self.maybe(Self::answer),
            })),
            Key::Session(_) => Row::Session(Arc::new(Session {
                id: self.session(),
                process: self.process(),
                worker: self.name(),
                queue: self.name(),
                workflows: self.list(Self::registered),
                steps: self.list(Self::name),
                slots: self.n32(),
                capacity: self.maybe(Self::capacity),
                since: self.time(),
                leaving: self.flag(),
                limits: self.list(|choices| (choices.limit_name(), choices.limit_spec())),
                protocol: Protocol(self.n32()),
                build: self.maybe(Self::name),
            })),
            Key::Limit(_) => Row::Limit(Limit {
                spec: self.maybe(Self::limit_spec),
                scope: self.one_of(&[Scope::Single, Scope::Family, Scope::Member]),
                tokens_milli: self.n64(),
                refilled: self.time(),
                held: self.n32(),
                closed_until: self.maybe(Self::time),
                waiting: self.n32(),
                oldest: self.maybe(Self::time),
                served: self.list(Self::served_turn),
                has_served_undo_last: self.flag(),
                declared_by: self.maybe(Self::name),
            }),
            Key::Workflow(_) => Row::Workflow(Workflow {
                name: self.name(),
                current: Version(self.n32()),
                ramp: self.maybe(|choices| Ramp {
                    version: Version(choices.n32()),
                    percent: choices.n32(),
                }),
                failures: self.maybe(|choices| holdfast_scheduler::values::run::Failures {
                    count: choices.n32(),
                    last: choices.time(),
                }),
                rolled_back_from: self.maybe(Self::n32).map(Version),
                paused_since: self.maybe(Self::time),
            }),
            Key::Version(..) => Row::Version(Arc::new(VersionRow {
                name: self.name(),
                version: Version(self.n32()),
                queue: self.name(),
                open: self
                    .list(|choices| (choices.status(), choices.n64()))
                    .into_iter()
                    .collect(),
                shape: self.text().into(),
                entity: self.maybe(Self::entity_spec).map(Arc::new),
            })),
            Key::ApiKeys => {
                let keys = self.list(Self::api_key);
                Row::ApiKeys(Arc::new(ApiKeys {
                    node_secret: NodeSecret(self.secret()),
                    open_until: self.time(),
                    people: self.people(),
                    by_name: keys
                        .into_iter()
                        .map(|key| (key.name.clone(), key))
                        .collect(),
                }))
            }
            Key::Audit(..) | Key::AuditOfRun(..) => Row::Audit(AuditRecord {
                at: self.time(),
                requester: self.requester(),
                action: self.text(),
                subject: self.text(),
                detail: self.text(),
            }),
            Key::Schedule(_) => Row::Schedule(Arc::new(self.schedule())),
            Key::ClusterCall(..) => Row::ClusterCall(ClusterCall {
                at: self.time(),
                digest: Digest(self.n64()),
                reply: match self.below(5) {
                    0 => FirstReply::Done,
                    1 => FirstReply::Deployed {
                        previous: self.maybe(|choices| Version(choices.n32())),
                    },
                    2 => FirstReply::LimitSet {
                        previous: self.maybe(Self::limit_spec),
                    },
                    3 => FirstReply::RunsRequested(self.timing()),
                    _ => FirstReply::OfNode(self.bytes()),
                },
            }),
            Key::Sweeps => Row::Sweeps(self.list(Self::sweep)),
            Key::Outgoing(_) => Row::Outgoing(Arc::new(self.outgoing())),
            Key::MergedStart(_) => Row::MergedStart(self.merged_start()),
            Key::NumberedStart(..) => Row::NumberedStart(self.run_id()),
            Key::NoticePace(_) => Row::NoticePace(self.notice_pace()),
            Key::DeadLetter(..) => Row::DeadLetter(Arc::new(self.dead_letter())),
            Key::LetterSender(..) => Row::LetterSender(self.letter_sender()),
            Key::RetrySweep => Row::RetrySweep(self.retry_sweep()),
            Key::Losses(_) => Row::Losses(Arc::new(self.losses())),
            Key::LossCounts(_) => Row::LossCounts(Arc::new(self.loss_counts())),
            Key::UnindexedFrom => Row::UnindexedFrom(self.outgoing_key()),
            Key::Leftover(..) => Row::Leftover(Arc::new(self.leftover())),
            Key::Build(..) => Row::Build(Arc::new(self.build())),
            Key::Rollouts(_) => Row::Rollouts(self.list(Self::rollout)),
            Key::CauseMarks(_) => Row::CauseMarks(self.list(Self::cause_mark)),
            Key::Durations(..) => Row::Durations(Arc::new(self.workflow_durations())),
            Key::DurationsUpTo => Row::DurationsUpTo(LogIndex(self.n64())),
            Key::ClusterCallCount(..) | Key::KeyRound(..) | Key::PartitionCount => {
                Row::Count(self.n32())
            }
            Key::CallNumbers(_) => Row::CallNumbers(CallNumbers {
                oldest: self.n32(),
                next: self.n32(),
            }),
            Key::RecentSignal(..) => Row::SignalDigest(Digest(self.n64() | 1)),
            Key::SignalNumbers(_) => Row::SignalNumbers(SignalNumbers {
                oldest: self.n64(),
                next: self.n64(),
            }),
            Key::Request(..) => Row::Request(Arc::new(self.request_record())),
            Key::OpenRequest(..) => Row::OpenRequest(RequestInput {
                id: self.request(),
                input: self.bytes(),
                arrived: self.time(),
                sender: self.maybe(Self::sender),
            }),
            Key::RequestNumbers(_) => Row::RequestNumbers(RequestNumbers {
                oldest: self.n64(),
                next: self.n64(),
                remembered_for: self.maybe(Self::span),
            }),
            Key::SettledRequest(..) => Row::SettledRequest(SettledRequest {
                at: self.time(),
                id: self.request(),
            }),
            Key::Streams(_) => Row::Streams(Arc::new(self.streams())),
            Key::Batch(..) => Row::Batch(self.batch()),
            Key::NumberedSignal(..) => Row::NumberedSignal(NumberedSignal {
                at: self.time(),
                generation: Generation(self.n32()),
                identity: self.request(),
            }),
            Key::StoppingAttempt(_) => Row::StoppingAttempt(StoppingAttempt {
                session: self.session(),
                limits: self.list(Self::limit_name),
                since: self.time(),
                lease_ends: self.maybe(Self::time),
                can_be_confirmed: self.flag(),
            }),
            Key::EndedRuns(..) => Row::EndedRuns(EndedRuns {
                minute: self.time(),
                completed: self.n64(),
                failed: self.n64(),
                cancelled: self.n64(),
                terminated: self.n64(),
                timed_out: self.n64(),
            }),
            Key::Deleted(_) => Row::Deleted(self.one_of(&[Status::Completed, Status::TimedOut])),
            Key::NumberedCall(..) => Row::NumberedCall(NumberedCall {
                at: self.time(),
                request: self.request(),
                kind: self.one_of(&[
                    CallKind::Start,
                    CallKind::CompleteStep,
                    CallKind::Restart,
                    CallKind::ReplaceState,
                    CallKind::RefuseRequest,
                ]),
            }),
        }
    }

    fn served_turn(&mut self) -> ServedTurn {
        ServedTurn {
            priority: Priority(self.n32().cast_signed()),
            turn: self.n64(),
        }
    }

    fn status(&mut self) -> Status {
        let number = 1 + self.below(12);
        holdfast_codec::rows::status_from_number(number).unwrap()
    }

    fn run(&mut self) -> Run {
        let open = self.list(|choices| (choices.operation_no(), choices.open()));
        Run {
            id: self.run_id(),
            generation: Generation(self.n32()),
            workflow: self.name(),
            version: Version(self.n32()),
            queue: self.name(),
            digest: Digest(self.n64()),
            value_digest: self.maybe(|choices| Digest(choices.n64())),
            started: self.time(),
            mode: self.mode(),
            open: open.into_iter().collect(),
            maps: self.list(Self::map),
            undos: self.list(Self::pending_undo),
            open_input: self.maybe(Self::open_input).map(Box::new),
            merged_starts: self.n64(),
            open_requests: self.open_requests(),
            attributes: self.attributes(),
            warnings: self.list(Self::warning),
            parent_span: self.maybe(Self::parent),
            parent_run: self.maybe(Self::parent_run),
            order: self.order(),
            serial_place: self.maybe(|choices| SerialPlace {
                ticket: (choices.n64(), choices.n32()),
                is_first: choices.flag(),
            }),
            entity: self.maybe(Self::entity).map(Box::new),
            time_limit: TimeLimit::from_stored(TimeLimitFields {
                due: self.maybe(Self::time),
                timeout: self.maybe(Self::span),
                stop_due: self.maybe(Self::time),
            }),
            driver: self.driver_of_run(),
            journal: self.journal_of_run(),
            worker_failures: WorkerFailures::from_stored(WorkerFailuresFields {
                suspects: self.list(Self::process),
                refused_by: self.list(Self::session),
                diverged_at: self.maybe(|choices| Seq(choices.n32())),
                panics: self.n32(),
            }),
            signals: SignalCounts::from_stored(SignalCountsFields {
                lasting: self.n32(),
                buffered: self.n32(),
                buffered_bytes: self.n64(),
            }),
            step_failures: StepFailures::from_stored(StepFailuresFields {
                steps: self.list(Self::failed_step),
                rows: self.n32(),
                function: self.maybe(Self::failed_build),
            }),
            recent: Recent::from_stored(RecentFields {
                changes: self.list(Self::request),
                reports: self.list(Self::fence),
                answers: self.list(Self::answer),
            }),
            inherited: Inherited::from_stored(InheritedFields {
                kept: self.list(Self::kept_operations),
                unanswered: self.list(Self::unanswered_step),
            }),
            children: self.children_of_run(),
            tries: self.tries(),
        }
    }

    fn driver_of_run(&mut self) -> Driver {
        Driver::from_stored(DriverFields {
            ready_since: self.maybe(Self::time),
            lease: self.maybe(Self::driver_lease),
            newest_fence: self.maybe(Self::fence),
            last_advance: self.maybe(Self::last),
            cached: self.maybe(Self::cached),
        })
    }

    fn journal_of_run(&mut self) -> Journal {
        Journal::from_stored(JournalFields {
            next_operation: self.operation_no(),
            next_seq: Seq(self.n32()),
            bytes: self.n64(),
            last_delivery: DeliveryNo(self.n32()),
            folded: self.folded_journal(),
            protocol: Protocol(self.n32()),
            withdraws_dropped: self.flag(),
        })
    }

    fn children_of_run(&mut self) -> Children {
        Children::from_stored(ChildrenFields {
            open: self.n32(),
            withdrawn: self.n32(),
            has_undoable: self.flag(),
            to_end: self.maybe(|choices| ChildrenToEnd {
                since: choices.time(),
                after: choices.maybe(|choices| (choices.time(), choices.run_id())),
            }),
        })
    }

    fn driver_lease(&mut self) -> DriverLease {
        DriverLease {
            session: self.session(),
            fence: self.fence(),
            since: self.time(),
            delivery: DeliveryNo(self.n32()),
            seen: DeliveryNo(self.n32()),
            unseen_from: Seq(self.n32()),
            shown_from: Seq(self.n32()),
        }
    }

    fn cached(&mut self) -> CachedWorkflow {
        CachedWorkflow {
            session: self.session(),
            shown_from: Seq(self.n32()),
        }
    }

    fn parent_run(&mut self) -> ParentRun {
        ParentRun {
            run: self.run_id(),
            generation: Generation(self.n32()),
            operation: self.operation_no(),
            detached: self.flag(),
            depth: self.n32(),
            withdrawn: self.maybe(Self::time),
        }
    }

    fn map(&mut self) -> Map {
        let (operation, key, spec) = (self.operation_no(), self.step_key(), self.map_spec());
        Map {
            begun: self.n32(),
            again: self.list(Self::n32),
            done: self.n32(),
            failed: self.n32(),
            outcomes: self.list(Self::operation_outcome),
            failure: self.maybe(Self::outcome),
            ..Map::new(operation, key, spec)
        }
    }

    fn operation_outcome(&mut self) -> (OperationNo, Outcome) {
        (self.operation_no(), self.outcome())
    }

    fn folded_journal(&mut self) -> FoldedJournal {
        FoldedJournal {
            first_row: Seq(self.n32()),
            kept_rows: self.list(|choices| Seq(choices.n32())),
            idle_folds: self.n32(),
            rows_at_pause: self.n32(),
            bytes_at_pause: self.n64(),
            next_version: self.maybe(|choices| Version(choices.n32())),
            guards_state: self.flag(),
            outcomes_accepted_below: OperationNo(self.n32()),
        }
    }

    fn pending_undo(&mut self) -> PendingUndo {
        PendingUndo {
            operation: self.operation_no(),
            step: self.name(),
            undo: self.name(),
            queue: self.name(),
            input_seq: Seq(self.n32()),
            output_seq: self.maybe(|choices| Seq(choices.n32())),
            withdrawn: self.flag(),
            requested: self.flag(),
            attempts: self.maybe(Self::attempts),
            saved_by_step: self.maybe(Self::bytes),
            key: self.maybe(Self::named_key),
            is_request: self.flag(),
            inherited_key: self.inherited_key(),
            is_unclear: self.flag(),
            limits: self.maybe(|choices| {
                Box::new(UndoLimits {
                    names: choices.list(Self::limit_name),
                    admitted: choices.flag(),
                    called: choices.maybe(|choices| Arrival {
                        since: choices.time(),
                        ticket: (choices.n64(), choices.n32()),
                    }),
                    missed_calls: choices.n32(),
                })
            }),
        }
    }

    fn kept_operations(&mut self) -> KeptOperations {
        KeptOperations {
            below: self.operation_no(),
            generation: Generation(self.n32()),
        }
    }

    fn unanswered_step(&mut self) -> UnansweredStep {
        UnansweredStep {
            key: self.step_key(),
            digest: Digest(self.n64()),
            source: self.key_source(),
            again: self.maybe(Self::operation_no),
        }
    }

    pub(super) fn key_source(&mut self) -> KeySource {
        KeySource {
            generation: Generation(self.n32()),
            operation: self.operation_no(),
            named: self.maybe(Self::named_key),
            owner: self.maybe(Self::run_id),
        }
    }

    pub(super) fn parent(&mut self) -> ParentSpan {
        let mut bytes = [0; 25];
        bytes[..8].copy_from_slice(&self.n64().to_be_bytes());
        ParentSpan(bytes)
    }

    fn attributes(&mut self) -> Attributes {
        let all = self.list(|choices| (choices.name(), choices.attribute()));
        all.into_iter().collect()
    }

    fn answer(&mut self) -> Answer {
        Answer {
            signal: self.name(),
            by: self.text(),
            at: self.time(),
            digest: Digest(self.n64()),
            folded_token: self.maybe(Self::token),
        }
    }

    fn reason(&mut self) -> Reason {
        let text = Reason::Text(self.text());
        self.text_or_one_of(text, crate::samples::reasons())
    }

    fn note(&mut self) -> Note {
        let text = Note::Text(self.text());
        self.text_or_one_of(text, crate::samples::notes())
    }

    fn text_or_one_of<T>(&mut self, text: T, facts: Vec<T>) -> T {
        facts
            .into_iter()
            .nth(self.below(40) as usize)
            .unwrap_or(text)
    }

    fn mode(&mut self) -> Mode {
        match self.below(5) {
            0 => Mode::Live,
            1 => Mode::Scheduled { at: self.time() },
            2 => Mode::Undoing { end: self.end() },
            3 => Mode::Paused {
                reason: Box::new(self.reason()),
                by_system: self.flag(),
                resume_state: self.resume_state(),
            },
            _ => Mode::Quarantined {
                evidence: Box::new(self.reason()),
                resume_state: self.resume_state(),
            },
        }
    }

    fn resume_state(&mut self) -> ResumeState {
        match self.below(3) {
            0 => ResumeState::Live,
            1 => ResumeState::Scheduled { at: self.time() },
            _ => ResumeState::Undoing { end: self.end() },
        }
    }

    pub(super) fn end(&mut self) -> End {
        match self.below(5) {
            0 => End::Completed(self.bytes()),
            1 => End::Failed {
                code: self.text(),
                message: self.text(),
            },
            2 => End::Cancelled(self.text()),
            3 => End::Terminated {
                reason: self.text(),
                not_undone: self.list(Self::text),
            },
            _ => End::TimedOut(self.text()),
        }
    }

    fn open(&mut self) -> OpenOperation {
        let kind = match self.below(5) {
            4 => OpenKind::Receive {
                names: self.list(Self::name),
                due: self.maybe(Self::time),
                since: self.time(),
            },
            2 => OpenKind::UndoTo(self.operation_no()),
            0 => OpenKind::Timer { due: self.time() },
            1 => OpenKind::Wait {
                signal: self.name(),
                due: self.maybe(Self::time),
                ask: self.maybe(Self::text),
                token: self.maybe(Self::token),
                yes_or_no: self.flag(),
                shape: self.maybe(Self::text).map(Into::into),
                since: self.time(),
                fallible: self.maybe(Self::fallible),
                last_heartbeat: self.maybe(Self::time),
            },
            _ => OpenKind::Step(Arc::new(Step {
                step: self.name(),
                queue: self.maybe(Self::name),
                input_seq: Seq(self.n32()),
                retry: self.retry(),
                timeout: self.maybe(Self::span),
                heartbeat: self.maybe(Self::span),
                limits: self.list(Self::limit_name),
                certainty: self.certainty(),
                undo: self.maybe(Self::name),
                phase: self.one_of(&[Phase::Body, Phase::Probe]),
                admitted: self.flag(),
                turns: self.list(Self::n64),
                called: self.maybe(|choices| Arrival {
                    since: choices.time(),
                    ticket: (choices.n64(), choices.n32()),
                }),
                missed_calls: self.n32(),
                withdrawn: self.flag(),
                attempts: self.attempts(),
                key: self.maybe(Self::named_key),
                inherited_key: self.inherited_key(),
            })),
        };
        let key = self.step_key();
        OpenOperation { key, kind }
    }

    fn failed_step(&mut self) -> FailedStep {
        FailedStep {
            step: self.name(),
            code: Digest(self.n64()),
            since: self.time(),
        }
    }

    fn finished(&mut self) -> FinishedRun {
        FinishedRun {
            id: self.run_id(),
            generation: Generation(self.n32()),
            workflow: self.name(),
            version: Version(self.n32()),
            digest: Digest(self.n64()),
            value_digest: self.maybe(|choices| Digest(choices.n64())),
            started: self.time(),
            timeout: self.maybe(Self::span),
            ended: self.time(),
            jumped: self.span(),
            end: self.end(),
            failed_step: self.maybe(Self::failed_step),
            journal_rows: Seq(self.n32()),
            last_advance: self.maybe(Self::last),
            reports: self.list(Self::fence),
            answers: self.list(Self::answer),
            attributes: self.attributes(),
            warnings: self.list(Self::warning),
            parent_span: self.maybe(Self::parent),
            parent_run: self.maybe(Self::parent_run),
            restart: self.maybe(|choices| RestartData {
                undos: choices.list(Self::pending_undo),
                kept: choices.list(Self::kept_operations),
                unanswered: choices.list(Self::unanswered_step),
                protocol: Protocol(choices.n32()),
                fold: choices.maybe(|choices| LastFold {
                    journal: choices.folded_journal(),
                    has_undoable_children: choices.flag(),
                }),
                keyed_steps: choices.list(Self::name),
            }),
            kept_for_parent: self.flag(),
            forgotten: self.flag(),
            order: self.order(),
            failure_rows: self.n32(),
            entity_state: self.maybe(Self::stored_state),
            merged_starts: self.n64(),
            kept_longer: self.span(),
            key_owner: self.maybe(Self::run_id),
            failed_function: self.maybe(Self::failed_build),
        }
    }

    fn attempts(&mut self) -> Attempts {
        Attempts {
            state: match self.below(6) {
                0 => AttemptState::Scheduled { since: self.time() },
                1 => AttemptState::WaitingForLimit {
                    since: self.time(),
                    ticket: (self.n64(), self.n32()),
                },
                2 => AttemptState::Leased(StepLease {
                    session: self.session(),
                    fence: self.fence(),
                    since: self.time(),
                }),
                3 => AttemptState::Backoff {
                    until: self.time(),
                    since: self.time(),
                },
                4 => AttemptState::Sent(self.outgoing_key()),
                _ => AttemptState::Held,
            },
            count: self.n32(),
            failures: self.n32(),
            spent: self.span(),
            failing_since: self.maybe(Self::time),
            last_error: self.text(),
            failure_rows: self.list(Self::n32),
            progress: self.maybe(Self::bytes),
            saved: self.maybe(|choices| SavedValue {
                value: choices.bytes(),
                fence: choices.fence(),
                number: choices.n32(),
            }),
            lost: self.maybe(|choices| LostLease {
                fence: choices.fence(),
                phase: choices.one_of(&[Phase::Body, Phase::Probe]),
                is_failure: choices.flag(),
            }),
        }
    }

    fn last(&mut self) -> LastAdvance {
        let number = AdvanceNo(self.n32());
        LastAdvance {
            fence: self.fence(),
            number,
            reply: Advanced {
                number,
                outcome: self.one_of(&[
                    AdvanceOutcome::GoesOn,
                    AdvanceOutcome::Suspended,
                    AdvanceOutcome::Finished,
                    AdvanceOutcome::DeliveriesWait,
                    AdvanceOutcome::Interrupted,
                    AdvanceOutcome::Superseded,
                ]),
                grants: self.list(|choices| StepGrant {
                    operation: choices.operation_no(),
                    fence: choices.fence(),
                    attempt: choices.n32(),
                    timeout: choices.maybe(Self::span),
                    progress: choices.maybe(Self::bytes),
                    saved: choices.maybe(Self::bytes),
                    key_source: choices.maybe(Self::key_source),
                }),
                deliveries: self.list(Self::journal),
            },
            delivered: self.maybe(|choices| (Seq(choices.n32()), Seq(choices.n32()))),
        }
    }

    pub fn journal(&mut self) -> JournalRow {
        JournalRow {
            seq: Seq(self.n32()),
            at: self.time(),
            position: (self.n64(), self.n32()),
            signal_ticket: (self.n64(), self.n32()),
            delivery: self.maybe(|choices| DeliveryNo(choices.n32())),
            seen: self.maybe(|choices| DeliveryNo(choices.n32())),
            outcomes: self.list(Self::operation_outcome),
            items: self.maybe(|choices| ItemOutcomes {
                map: choices.operation_no(),
                outcomes: choices.list(Self::operation_outcome),
            }),
            operations: self.list(Self::operation),
            cancel: self.maybe(Self::text),
            note: self.maybe(Self::note).map(Box::new),
        }
    }

    pub(super) fn outcome(&mut self) -> Outcome {
        match self.below(6) {
            5 => Outcome::Request {
                name: self.name(),
                id: self.request(),
                input: self.bytes(),
            },
            0 => Outcome::Done(self.bytes()),
            1 => Outcome::Failed {
                code: self.text(),
                message: self.text(),
                attempts: self.n32(),
                origin: self.failure_origin(),
            },
            2 => Outcome::Fired,
            3 => Outcome::TimedOut,
            _ => Outcome::Cancelled(self.text()),
        }
    }
}
