//! Counts the situations that a campaign has to reach.
//!
//! Invariants that hold prove little if the histories never reached the situations that they are
//! about.

use holdfast_scheduler::{
    effect::Effect,
    entry::{
        AttemptOutcome, Audited, Body, ClientCommand, Command, Entry, ExpireLeases, LeaderCommand,
        Operation, OperationKind, RestartPoint, RunAction, Work,
    },
    ids::{PayloadId, Version},
    large_payload,
    reply::{AdvanceOutcome, JournalRow, Outcome, Rejected, Reply, Reported, Status},
    rows::Row,
    values::{
        run::{Run, WakeSource},
        schedule::TimeOutcome,
    },
};

macro_rules! milestones {
    ($($name:ident $text:literal,)*) => {
        /// A situation that a campaign has to reach.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Milestone { $(#[doc = $text] $name,)* }
        /// The descriptions of all milestones, in the order of the enum.
        pub const MILESTONES: &[&str] = &[$($text,)*];
    };
}
milestones! {
    Scheduled "status scheduled", Ready "status ready", Running "status running",
    Waiting "status waiting", Paused "status paused", Quarantined "status quarantined",
    Undoing "status undoing", Completed "status completed", Failed "status failed",
    Cancelled "status cancelled", Terminated "status terminated", TimedOut "status timed out",

    WaitsForWorker "wake source: a worker", WaitsForLease "wake source: a lease",
    WaitsForDeadline "wake source: a deadline", WaitsForSignal "wake source: a signal",
    WaitsForLimit "wake source: a limit", WaitsForPerson "wake source: a person",
    WaitsForChild "wake source: a child run",
    WaitsForTurn "wake source: its turn", WaitsForReply "wake source: a reply",

    Start "command start", Signal "command signal", Cancel "command cancel",
    Terminate "command terminate", Pause "command pause", Resume "command resume",
    Delete "command delete",
    Retry "command retry", Attach "command attach", Advance "command advance",
    Report "command report", Progress "command progress", SaveValue "command save value",
    StorePart "command store part", Return "command return",
    ReturnRest "command return with all other leases",
    Detach "command detach", Deploy "command deploy", RampVersion "command ramp version",
    PauseWorkflow "command pause workflow", MarkCause "command mark cause",
    RecordDurations "command record durations",
    RetireVersion "command retire version", MoveRun "command move run",
    RestartRun "command restart run", SetLimit "command set limit",
    Noop "command noop", AnswerWait "command resolve", Settle "command settle",
    SetSetting "command set setting", ChangeKeys "command change keys",
    RecordChange "command record change", RememberCall "command remember call",
    Grant "command grant", Admit "command admit",
    ExpireSession "command expire session", ExpireAttempt "command expire attempt",
    ExpireDrive "command expire drive", Fire "command fire due", Repair "command repair",
    Collect "command collect", ChangeSchedule "command change schedule",
    RunSchedule "command run schedule", TidyLimits "command tidy limits",
    JumpClock "command jump clock", SendRequest "command send request",
    WithdrawRequest "command withdraw request", Emit "command emit", SetShare "command set share",
    RepairEntity "command repair entity", SettleOutgoing "command settle outgoing",
    ChangeDeadLetters "command change dead letters",

    UnknownWorkflow "refused: unknown workflow", UnknownVersion "refused: unknown version",
    VersionInUse "refused: version in use", IdConflict "refused: id conflict", KeyReused "refused: key reused",
    RunEnded "refused: run ended", NoSuchRun "refused: no such run", NotNow "refused: not now",
    StaleFence "refused: stale fence", SessionEnded "refused: session ended",
    NoSuchToken "refused: no such token", TokenSpent "refused: token spent",
    NoSuchKey "refused: no such key", NoSuchSchedule "refused: no such schedule",
    ScheduleExists "refused: schedule exists", SignalOverflow "refused: signal overflow",
    TooLarge "refused: too large", PayloadMissing "refused: payload missing",
    Invalid "refused: invalid", RequestOverflow "refused: request overflow",

    WrongEpoch "a leader's command from another epoch", NothingToDo "a leader's command with nothing to do",
    Admitted "a step admitted by a limit", RunsCollected "expired runs collected",
    StaleReport "a report without a lease", RepeatedReport "a repeated report",

    DriveContinues "drive continues", Suspended "drive suspended", Finished "drive finished",
    DeliveriesWait "ending refused, because deliveries wait", Interrupted "drive interrupted",
    Superseded "drive superseded",

    Done "attempt done", Retryable "attempt retryable", Terminal "attempt terminal",
    Throttled "attempt throttled", Panicked "attempt panicked", Stopped "attempt stopped",
    Absent "probe found nothing", Unsure "probe cannot tell",

    StartedOnTime "a run started by a schedule", TimeOverlapped "a time left out because of an open run",
    TimeMissed "a time of a schedule missed", TimeSuperseded "a time left out for a newer one",
    RequestTookScheduledId "a request that starts a run with an ID of a schedule",

    ChildStarted "a child run started", ChildRefused "a child run refused",
    ChildrenEnd "a run that ends its children",
    ChildWaits "a child run whose workflow is unknown", VersionChosen "a version for a child run that has waited",

    RequestReplied "a request with a reply", RequestRefused "a request refused by its function",
    RequestUnreadable "a request that its function cannot read", RequestWithdrawn "a request withdrawn",
    RequestNotReceived "a request that was not received", RequestUnanswered "a request unanswered at the end of its run",
    RequestUnansweredAtFold "a request unanswered at a fold", RequestGivenBack "a request given back by a receive",
    RequestStartedRun "a run started by a request", RequestSentAgain "a request sent to another generation",
    OutcomeExpired "the outcome of a request forgotten after a day",

    UnclaimedReturned "a step that its worker has not claimed in time",
    UnbegunReturned "a step that a leaving worker has never claimed",
    RequestAfterAnother "a request in its turn after another one that has no outcome",

    FunctionEmitted "a batch of a function", UndoEmitted "a batch of an undo", BatchRepeated "a repeated batch",
    BatchRetried "the first batch of another attempt", StreamTrimmed "a stream without its oldest batches",
    OldStreamDeleted "a position in a deleted stream of an earlier generation",

    EventSkipped "an event skipped", EventRepeated "a repeated event", CancelledByEvent "a run cancelled by a newer event",
    ReplacedBegan "a run that begins with a replaced input", DebouncedBegan "a run that begins after debounced events",
    ListBegan "a run that begins with several items", LargeEventInput "an input of events that is stored in parts",

    EndNoticed "a notice of a failure or a timeout", PauseNoticed "a notice of a pause",
    QuarantineNoticed "a notice of a quarantine", NoticesJoined "a list of several notices",
    NoticeDeleted "a notice deleted with its run", HandlerInTrouble "trouble of a run that handles notices",

    BatchCommitted "several requests in one commit", HandlerCommitted "a commit of a handler that has awaited something",
    HandlerFailed "a request in progress that fails or is cancelled", CommitOutdated "an outdated commit",
    RequestPostponed "a request that waits for its handler", NoHandler "a request without a handler",
    LetterKept "a dead letter", LetterRetried "a dead letter that other code handles",
    LetterRetriedByHand "a dead letter that an operator retries", LetterDiscarded "a discarded dead letter",
    StatePatched "a patch of a state", StateReplaced "a state replaced by an operator",
    RefusedByOperator "a queued request refused by an operator", HistoryCut "an entity that deletes old history",
    EntityClosed "an entity ended by a handler", EntityIdle "an entity ended by its idle timeout",
    EntityTerminated "an entity terminated",

    HandlerSent "a request sent with a commit", SentForLater "a request sent for later",
    SentReplied "a sent request with a reply", SentRefused "a sent request refused",
    SentWithdrawn "a sent request withdrawn", SentUnanswered "a sent request unanswered",
    RepliedAfterGivingUp "a reply to a request that its sender has given up", SettledAgain "an outcome relayed twice",
    RequestUndone "a request undone", UndoRefused "the undo of a request refused",
    KeyKept "a named key used again", KeyChanged "a name with a new key",

    KeyInherited "a key inherited from an earlier try", OutcomeTaken "an outcome taken from an earlier try",
    CallUnmatched "a second try paused for a call without a match",
    ChosenAsSame "a call that a person matches with a leftover", ChosenAsNew "a call that a person declares new",
    RequestTriedAgain "a second try of a request", LateTry "a call of a request that a higher try has overtaken",
    HandlerResumed "a handler resumed after the mistake of another run",
    AttemptFollowed "a child that has the keys of an earlier attempt",
    LetterUndelivered "a dead letter of a send that no run has taken",

    Audited "a command with its requester", NewGeneration "a new generation",
    EarlierReplaced "an earlier generation replaced", FailureStored "a failed attempt stored",
    StepsKept "a new generation that keeps steps", VersionRetired "a version retired",
    RepeatedCommand "a repeated command",
    OldFence "a command with an old fence", InjectedPanic "a panic in the middle of a command",
    LeaderChange "a change of leader", Restarted "a restart",
    LargeEntry "an entry of 100 commands or more", UndoStarted "an undo started",
    ProbeStarted "a probe started", NewsDelivered "news for a driver",
    ItemsRecorded "items recorded before the end of their map", MapCompleted "a map completed",
    MapFailed "a map stopped before its end", Folded "a journal folded",
    LargeOutput "an output that is stored in parts", LargeInput "a run with an input that is stored in parts",
    LargeSignal "a signal that is stored in parts",
    SavedValueReceived "an attempt with a value that an earlier one had saved",
    Withdrawn "operations withdrawn after a race", SignalGivenBack "a signal given back by a wait",
    ChildWithdrawn "a child run withdrawn after a race",
    UndoRequested "undos requested by a run that goes on",
    ProposedByLeader "a command proposed by the scheduling code",
    HeartbeatEchoed "a heartbeat echoed", HeartbeatNotEchoed "a heartbeat not echoed",
    LeasesOfferedAgain "leases offered again", Polled "a worker asked for steps", SessionExpired "a silent session expired",
    ProposalLost "a proposal lost", LateProposal "a proposal of a deposed leader",
    AttemptStopping "an attempt that keeps its places until it has stopped",
    ShareFilled "an attempt in the last place of a share", StepMoved "a movable step given to all workers",
    WaitsForRoom "work that a leader holds back from a full worker",
    AllRunsFinished "every run finished", Encoded "an entry and its rows encoded and decoded",
}

/// How often each milestone was reached.
#[derive(Debug, Clone)]
pub struct Coverage([u64; MILESTONES.len()]);

impl Default for Coverage {
    fn default() -> Self {
        Self([0; MILESTONES.len()])
    }
}

impl Coverage {
    pub fn reach(&mut self, milestone: Milestone) {
        self.0[milestone as usize] += 1;
    }

    pub fn count(&self, milestone: Milestone) -> u64 {
        self.0[milestone as usize]
    }

    pub fn add(&mut self, other: &Self) {
        for (count, more) in self.0.iter_mut().zip(other.0) {
            *count += more;
        }
    }

    /// The milestones that were never reached.
    pub fn missing(&self) -> Vec<&'static str> {
        let counts = MILESTONES.iter().zip(self.0);
        let never = counts.filter(|(_, count)| *count == 0);
        never.map(|(milestone, _)| *milestone).collect()
    }

    /// Counts what an applied entry reached.
    pub fn add_entry(&mut self, entry: &Entry, replies: &[Reply], effects: &[Effect]) {
        let Body::Batch { commands, .. } = &entry.body else {
            self.reach(Milestone::LeaderChange);
            return;
        };
        if commands.len() >= 100 {
            self.reach(Milestone::LargeEntry);
        }
        for (command, reply) in commands.iter().zip(replies) {
            self.add_command(command, reply);
        }
        for effect in effects {
            match effect {
                Effect::RunChanged { status, .. } => self.add_status(*status),
                Effect::JournalGrew { .. } => self.reach(Milestone::NewsDelivered),
                Effect::Granted { grants, .. }
                    if grants.iter().any(|grant| grant.saved.is_some()) =>
                {
                    self.reach(Milestone::SavedValueReceived);
                }
                Effect::LeaseBegan {
                    work: Work::Undo(..),
                    ..
                } => self.reach(Milestone::UndoStarted),
                _ => {}
            }
        }
    }

    fn add_command(&mut self, command: &Command, reply: &Reply) {
        if matches!(command, Command::Audited(_)) {
            self.reach(Milestone::Audited);
        }
        self.reach(match command {
            Command::Client(command) | Command::Audited(Audited { command, .. }) => {
                kind_of_client_command(command)
            }
            Command::Leader(command) => kind_of_leader_command(command),
        });
        match (command, reply) {
            (_, Reply::Rejected(rejected)) => self.reach(kind_of_refusal(rejected)),
            (_, Reply::WrongEpoch) => self.reach(Milestone::WrongEpoch),
            (_, Reply::NothingToDo) => self.reach(Milestone::NothingToDo),
            (_, Reply::Reported(Reported::Stale)) => self.reach(Milestone::StaleReport),
            (_, Reply::Reported(Reported::Duplicate)) => self.reach(Milestone::RepeatedReport),
            (
                Command::Leader(LeaderCommand::AdmitWaiters(_)),
                Reply::Processed { count: 1.., .. },
            ) => {
                self.reach(Milestone::Admitted);
            }
            (
                Command::Leader(LeaderCommand::CollectExpiredRuns(_)),
                Reply::Processed { count: 1.., .. },
            ) => {
                self.reach(Milestone::RunsCollected);
            }
            (Command::Leader(_), _) => {}
            (Command::Client(command) | Command::Audited(Audited { command, .. }), _) => {
                self.add_client_command(command, reply);
            }
        }
    }

    fn add_client_command(&mut self, command: &ClientCommand, reply: &Reply) {
        match (command, reply) {
            (ClientCommand::Report(report), Reply::Reported(_)) => {
                self.add_outcome(&report.result.outcome);
            }
            (ClientCommand::Advance(advance), Reply::Advanced(advanced)) => {
                for result in &advance.results {
                    self.add_outcome(&result.outcome);
                }
                for operation in &advance.operations {
                    self.add_operation(&operation.kind);
                }
                self.add_advance(&advanced.outcome);
                let is_fold =
                    |operation: &Operation| matches!(operation.kind, OperationKind::Fold(_));
                if advanced.outcome == AdvanceOutcome::Superseded
                    && advance.operations.iter().any(is_fold)
                {
                    self.reach(Milestone::Folded);
                }
                for delivery in &advanced.deliveries {
                    self.add_items(delivery);
                }
            }
            (
                ClientCommand::Start(_),
                Reply::Started {
                    generation,
                    created: true,
                    ..
                },
            ) if generation.0 > 1 => {
                self.reach(Milestone::NewGeneration);
            }
            (ClientCommand::RestartRun(restart), Reply::Started { created: true, .. })
                if restart.from != RestartPoint::Beginning =>
            {
                self.reach(Milestone::StepsKept);
            }
            (ClientCommand::RetireVersion(_), Reply::Done) => {
                self.reach(Milestone::VersionRetired);
            }
            (ClientCommand::Signal(signal), Reply::Changed(_))
                if PayloadId::parse(&signal.payload).is_some() =>
            {
                self.reach(Milestone::LargeSignal);
            }
            _ => {}
        }
        if let (ClientCommand::Start(start), Reply::Started { created: true, .. }) =
            (command, reply)
            && PayloadId::parse(&start.input).is_some()
        {
            self.reach(Milestone::LargeInput);
        }
    }

    fn add_operation(&mut self, kind: &OperationKind) {
        match kind {
            OperationKind::Withdraw(withdrawal) => {
                self.reach(Milestone::Withdrawn);
                if !withdrawal.children.is_empty() {
                    self.reach(Milestone::ChildWithdrawn);
                }
            }
            OperationKind::UndoTo(_) => self.reach(Milestone::UndoRequested),
            _ => {}
        }
    }

    fn add_outcome(&mut self, outcome: &AttemptOutcome) {
        if large_payload::output_of(outcome).is_some() {
            self.reach(Milestone::LargeOutput);
        }
        self.reach(match outcome {
            AttemptOutcome::Done(_) => Milestone::Done,
            AttemptOutcome::Retryable { .. } => Milestone::Retryable,
            AttemptOutcome::Terminal { .. } => Milestone::Terminal,
            AttemptOutcome::Throttled { .. } => Milestone::Throttled,
            AttemptOutcome::Panicked(_) => Milestone::Panicked,
            AttemptOutcome::Stopped => Milestone::Stopped,
            AttemptOutcome::Absent => Milestone::Absent,
            AttemptOutcome::Unsure(_) => Milestone::Unsure,
        });
    }

    fn add_items(&mut self, row: &JournalRow) {
        if row.items.is_some() {
            self.reach(match row.outcomes.first() {
                None => Milestone::ItemsRecorded,
                Some((_, Outcome::Done(_))) => Milestone::MapCompleted,
                Some(_) => Milestone::MapFailed,
            });
        }
    }

    fn add_advance(&mut self, outcome: &AdvanceOutcome) {
        self.reach(match outcome {
            AdvanceOutcome::GoesOn => Milestone::DriveContinues,
            AdvanceOutcome::Suspended => Milestone::Suspended,
            AdvanceOutcome::Finished => Milestone::Finished,
            AdvanceOutcome::DeliveriesWait => Milestone::DeliveriesWait,
            AdvanceOutcome::Interrupted => Milestone::Interrupted,
            AdvanceOutcome::Superseded => Milestone::Superseded,
        });
    }

    fn add_status(&mut self, status: Status) {
        self.reach(match status {
            Status::Scheduled => Milestone::Scheduled,
            Status::Ready => Milestone::Ready,
            Status::Running => Milestone::Running,
            Status::Waiting => Milestone::Waiting,
            Status::Paused => Milestone::Paused,
            Status::Quarantined => Milestone::Quarantined,
            Status::Undoing => Milestone::Undoing,
            Status::Completed => Milestone::Completed,
            Status::Failed => Milestone::Failed,
            Status::Cancelled => Milestone::Cancelled,
            Status::Terminated => Milestone::Terminated,
            Status::TimedOut => Milestone::TimedOut,
        });
    }

    pub fn add_past_time(&mut self, outcome: TimeOutcome) {
        match outcome {
            TimeOutcome::Started => self.reach(Milestone::StartedOnTime),
            TimeOutcome::Overlapped => self.reach(Milestone::TimeOverlapped),
            TimeOutcome::Missed => self.reach(Milestone::TimeMissed),
            TimeOutcome::Superseded => self.reach(Milestone::TimeSuperseded),
            TimeOutcome::Paused | TimeOutcome::Refused => {} // rare
        }
    }

    /// Counts what a written row says about child runs.
    pub fn add_children(&mut self, before: Option<&Row>, after: Option<&Row>) {
        let is_refusal = |outcome: &Outcome| matches!(outcome, Outcome::Failed { code, attempts: 0, .. } if code.starts_with("CHILD_"));
        let is_pending = |run: &Run| run.version == Version::PENDING;
        match (before, after) {
            (None, Some(Row::Run(run))) if is_pending(run) => self.reach(Milestone::ChildWaits),
            (Some(Row::Run(before)), Some(Row::Run(run)))
                if is_pending(before) != is_pending(run) =>
            {
                self.reach(Milestone::VersionChosen);
            }
            (Some(_), Some(Row::EarlierGeneration(_))) => self.reach(Milestone::EarlierReplaced),
            (None, Some(Row::FailedAttempt(_))) => self.reach(Milestone::FailureStored),
            // A completed child that is open again is rare.
            (None, Some(Row::Run(run))) if run.parent_run.is_some() && !run.is_ending() => {
                self.reach(Milestone::ChildStarted);
            }
            (Some(_), Some(Row::Run(run))) if run.children.to_end.is_some() => {
                self.reach(Milestone::ChildrenEnd);
            }
            (_, Some(Row::Journal(row)))
                if row.outcomes.iter().any(|(_, outcome)| is_refusal(outcome)) =>
            {
                self.reach(Milestone::ChildRefused);
            }
            _ => {}
        }
    }

    pub fn add_wake_source(&mut self, source: WakeSource) {
        self.reach(match source {
            WakeSource::Ready => Milestone::WaitsForWorker,
            WakeSource::Lease => Milestone::WaitsForLease,
            WakeSource::Deadline => Milestone::WaitsForDeadline,
            WakeSource::Subscription => Milestone::WaitsForSignal,
            WakeSource::Limit => Milestone::WaitsForLimit,
            WakeSource::SerialKey => Milestone::WaitsForTurn,
            WakeSource::Held => Milestone::WaitsForPerson,
            WakeSource::Child => Milestone::WaitsForChild,
            WakeSource::Reply => Milestone::WaitsForReply,
        });
    }
}

fn kind_of_client_command(command: &ClientCommand) -> Milestone {
    match command {
        ClientCommand::Start(_) => Milestone::Start,
        ClientCommand::Signal(_) => Milestone::Signal,
        ClientCommand::ChangeRun(RunAction::Cancel, _) => Milestone::Cancel,
        ClientCommand::ChangeRun(RunAction::Terminate, _) => Milestone::Terminate,
        ClientCommand::ChangeRun(RunAction::Pause, _) => Milestone::Pause,
        ClientCommand::ChangeRun(RunAction::Resume, _) => Milestone::Resume,
        ClientCommand::RetryNow(_) => Milestone::Retry,
        ClientCommand::ChangeDeadLetters(_) => Milestone::ChangeDeadLetters,
        ClientCommand::RepairEntity(_) => Milestone::RepairEntity,
        ClientCommand::SettleOutgoing(_) => Milestone::SettleOutgoing,
        ClientCommand::Attach(_) => Milestone::Attach,
        ClientCommand::SetShare(_) => Milestone::SetShare,
        ClientCommand::Advance(_) => Milestone::Advance,
        ClientCommand::Report(_) => Milestone::Report,
        ClientCommand::Progress(_) => Milestone::Progress,
        ClientCommand::SaveValue(_) => Milestone::SaveValue,
        ClientCommand::StorePart(_) => Milestone::StorePart,
        ClientCommand::ReturnLeases(leases) if leases.unbegun && leases.rest_of.is_some() => {
            Milestone::ReturnRest
        }
        ClientCommand::ReturnLeases(_) => Milestone::Return,
        ClientCommand::Detach(_) => Milestone::Detach,
        ClientCommand::Deploy(_) => Milestone::Deploy,
        ClientCommand::PauseWorkflow(_) => Milestone::PauseWorkflow,
        ClientCommand::MarkCause(_) => Milestone::MarkCause,
        ClientCommand::RampVersion(_) => Milestone::RampVersion,
        ClientCommand::RetireVersion(_) => Milestone::RetireVersion,
        ClientCommand::MoveRun(_) => Milestone::MoveRun,
        ClientCommand::RestartRun(_) => Milestone::RestartRun,
        ClientCommand::SetLimit(_) => Milestone::SetLimit,
        ClientCommand::ChangeRun(RunAction::Delete, _) => Milestone::Delete,
        ClientCommand::Noop(_) => Milestone::Noop,
        ClientCommand::AnswerWait(_) => Milestone::AnswerWait,
        ClientCommand::CompleteStep(_) => Milestone::Settle,
        ClientCommand::SetSetting(_) => Milestone::SetSetting,
        ClientCommand::ChangeKeys(_) => Milestone::ChangeKeys,
        ClientCommand::RecordChange(_) => Milestone::RecordChange,
        ClientCommand::ChangeSchedule(_) => Milestone::ChangeSchedule,
        ClientCommand::RememberCall(_) => Milestone::RememberCall,
        ClientCommand::SendRequest(_) => Milestone::SendRequest,
        ClientCommand::WithdrawRequest(_) => Milestone::WithdrawRequest,
        ClientCommand::Emit(_) => Milestone::Emit,
    }
}

fn kind_of_leader_command(command: &LeaderCommand) -> Milestone {
    match command {
        LeaderCommand::GrantLease(_) => Milestone::Grant,
        LeaderCommand::AdmitWaiters(_) => Milestone::Admit,
        LeaderCommand::ExpireLeases(ExpireLeases::Session { .. }) => Milestone::ExpireSession,
        LeaderCommand::ExpireLeases(ExpireLeases::Attempt { .. }) => Milestone::ExpireAttempt,
        LeaderCommand::ExpireLeases(ExpireLeases::Drive { .. }) => Milestone::ExpireDrive,
        LeaderCommand::FireDue { .. } => Milestone::Fire,
        LeaderCommand::CollectExpiredRuns(_) => Milestone::Collect,
        LeaderCommand::Repair(_) => Milestone::Repair,
        LeaderCommand::RunSchedule(_) => Milestone::RunSchedule,
        LeaderCommand::TidyLimits(_) => Milestone::TidyLimits,
        LeaderCommand::RecordDurations(_) => Milestone::RecordDurations,
        LeaderCommand::JumpClock(_) => Milestone::JumpClock,
    }
}

fn kind_of_refusal(rejected: &Rejected) -> Milestone {
    match rejected {
        Rejected::UnknownWorkflow { .. } => Milestone::UnknownWorkflow,
        Rejected::UnknownVersion { .. } => Milestone::UnknownVersion,
        Rejected::VersionInUse { .. } => Milestone::VersionInUse,
        Rejected::IdConflict(_) => Milestone::IdConflict,
        Rejected::RunEnded { .. } | Rejected::RunDeleted(_) => Milestone::RunEnded,
        Rejected::NoSuchRun(_) => Milestone::NoSuchRun,
        Rejected::NotNow { .. } => Milestone::NotNow,
        Rejected::StaleFence(_) => Milestone::StaleFence,
        Rejected::SessionEnded(_) => Milestone::SessionEnded,
        Rejected::SignalOverflow { .. } => Milestone::SignalOverflow,
        Rejected::RequestOverflow { .. } => Milestone::RequestOverflow,
        Rejected::NoSuchToken => Milestone::NoSuchToken,
        Rejected::NoSuchKey(_) => Milestone::NoSuchKey,
        Rejected::NoSuchSchedule(_) => Milestone::NoSuchSchedule,
        Rejected::ScheduleExists(_) => Milestone::ScheduleExists,
        Rejected::TokenSpent { .. } => Milestone::TokenSpent,
        Rejected::KeyReused { .. } => Milestone::KeyReused,
        Rejected::TooLarge { .. } | Rejected::TooManyCalls { .. } => Milestone::TooLarge,
        Rejected::PayloadMissing(_) => Milestone::PayloadMissing,
        Rejected::Invalid(_) => Milestone::Invalid,
    }
}
