//! Random commands of clients, people and workers, except for Advances and reports.

use bytes::Bytes;
use holdfast_scheduler::{
    entry::{
        Advance, AnswerKind, AnswerWait, ChangeRun, ClientCommand, CompleteStep, Deploy, IfEnded,
        KeyChange, KeyHash, LimitSpec, MoveRun, NewKey, NodeSecret, PauseWorkflow, Progress,
        RampVersion, RememberCall, Report, RestartPoint, RestartRun, RetireVersion, RetryNow,
        ReturnLeases, Role, RunAction, RunOrder, SaveValue, SetLimit, SetSetting, Signal, Start,
        StatedOutcome, StepResult, StepSelector, Warning, Work,
    },
    ids::{
        AdvanceNo, DeliveryNo, Digest, Name, OperationNo, Priority, Protocol, RequestId, SerialKey,
        Tenant, Token, Version,
    },
    rows::{Key, Row},
    time::Millis,
    values::attribute::Attribute,
};

use super::{
    super::{coverage::Milestone, swarm::Action},
    Generator, LATE_WORKFLOW, LIMITS, SIGNALS, attach, name, payload, sessions,
};

impl Generator {
    pub(super) fn client_command(&mut self, action: Action) -> ClientCommand {
        match action {
            Action::Start => self.start_or_restart(),
            Action::Signal if self.swarm.has_large_payloads() && self.dice.chance(60) => {
                self.store_part()
            }
            Action::Signal => ClientCommand::Signal(self.signal()),
            Action::AnswerWait => ClientCommand::AnswerWait(self.resolve()),
            Action::Cancel => RunAction::Cancel.command(self.change()),
            Action::Terminate => RunAction::Terminate.command(self.change()),
            Action::Pause | Action::Resume
                if self.swarm.has_paused_workflows() && self.dice.chance(50) =>
            {
                ClientCommand::PauseWorkflow(PauseWorkflow {
                    workflow: name("order"),
                    is_paused: self.dice.chance(50),
                    request: Some(self.request()),
                })
            }
            Action::Pause => RunAction::Pause.command(self.change()),
            Action::Resume => RunAction::Resume.command(self.change()),
            Action::RetryNow if self.dice.chance(20) => ClientCommand::CompleteStep(self.settle()),
            Action::RetryNow => ClientCommand::RetryNow(RetryNow {
                run: self.random_run(),
                step: self.dice.chance(50).then(|| name("charge")),
                request: self.request(),
            }),
            Action::Attach => self.attach(),
            Action::ReturnLeases => self.return_leases(),
            Action::Detach => ClientCommand::Detach(self.random_session()),
            Action::Deploy => self.deploy(),
            Action::SetLimit if self.dice.chance(15) => self.cluster_change(),
            Action::SetLimit => {
                let limit = self.dice.pick_text(&LIMITS);
                ClientCommand::SetLimit(SetLimit {
                    name: self.set_limit_name(limit),
                    spec: self.limit_spec(),
                    request: self.request(),
                })
            }
            Action::Progress => self.progress(),
            _ => ClientCommand::Noop(Bytes::new()),
        }
    }

    /// Starts a run, or restarts it, mostly from a step. The dice do not decide which, so that fewer
    /// seeds change their meaning.
    fn start_or_restart(&mut self) -> ClientCommand {
        let start = self.start();
        let index = self.group().next_index().0;
        if !index.is_multiple_of(4) {
            return ClientCommand::Start(start);
        }
        self.requests += 1;
        let from = match index / 4 % 4 {
            0 => StepSelector::Name(name("charge")),
            entry => StepSelector::Entry(OperationNo(u32::try_from(entry).unwrap_or(0))),
        };
        let is_whole = index.is_multiple_of(7);
        ClientCommand::RestartRun(RestartRun {
            run: start.run,
            from: if is_whole {
                RestartPoint::Beginning
            } else {
                RestartPoint::Step(from)
            },
            request: RequestId::from_stored(&format!("q{}", self.requests)),
        })
    }

    /// Changes which version new runs take, or moves an open run. The dice do not decide what.
    fn deploy(&mut self) -> ClientCommand {
        let (workflow, version) = (name("order"), Version(1 + self.dice.below_u32(3)));
        let request = self.request();
        let index = self.group().next_index().0;
        match index % 5 {
            0 => ClientCommand::RampVersion(RampVersion {
                workflow,
                version,
                percent: 50,
                request: Some(request),
            }),
            1 => ClientCommand::RetireVersion(RetireVersion {
                workflow,
                version,
                request: Some(request),
            }),
            2 | 3 => match self.open_runs().first() {
                Some(run) => ClientCommand::MoveRun(MoveRun {
                    run: run.id.clone(),
                    version,
                    generation: run.generation,
                    journal_rows: run.journal.next_seq,
                    request: Some(request),
                    option: None,
                }),
                None => ClientCommand::Noop(Bytes::new()),
            },
            _ => ClientCommand::Deploy(Deploy {
                workflow,
                version,
                request,
            }),
        }
    }

    fn cluster_change(&mut self) -> ClientCommand {
        match self.dice.below(5) {
            0 => self.change_without_command(),
            1 => ClientCommand::SetSetting(SetSetting {
                name: name("retention.completed"),
                value: (*self.dice.pick(&["7d", ""])).to_owned(),
                request: self.request(),
                partitions: 0,
            }),
            _ => ClientCommand::ChangeKeys(self.key_change()),
        }
    }

    /// Records a change that no command makes, or remembers it under its key. The dice do not decide which, so
    /// that fewer seeds change their meaning.
    fn change_without_command(&self) -> ClientCommand {
        let index = self.group().next_index().0;
        if index.is_multiple_of(2) {
            return ClientCommand::RecordChange("a new member".to_owned());
        }
        ClientCommand::RememberCall(RememberCall {
            name: name("a new member"),
            request: RequestId::from_stored(&format!("q{}", self.requests)),
            digest: Digest(index / 2 % 2),
            reply: Bytes::new(),
        })
    }

    fn key_change(&mut self) -> KeyChange {
        let key = name(self.dice.pick_text(&["ada", "ci", "ops"]));
        match self.dice.below(5) {
            0 => KeyChange::MarkUsed(vec![(key, self.now)]),
            1 | 2 => KeyChange::Revoke {
                name: key,
                request: self.sometimes_repeated_request(),
            },
            _ => KeyChange::Create(NewKey {
                name: key,
                hash: KeyHash([*self.dice.pick(&[1, 2, 3, 4, 5, 6]); 32]),
                role: *self.dice.pick(&[Role::Admin, Role::Worker]),
                workflows: Vec::new(),
                queues: vec![name("q"); self.dice.index(2)],
                payloads: false,
                expires: self.dice.chance(20).then(|| self.now.after(Millis(400))),
                grace: Millis(0),
                node_secret: NodeSecret([0; 32]),
            }),
        }
    }

    /// Records progress, or saves a value. The dice do not decide which, so that fewer seeds change
    /// their meaning.
    fn progress(&mut self) -> ClientCommand {
        let index = self.group().next_index().0;
        match self.random_lease() {
            Some((Work::Step(run, operation) | Work::Undo(run, operation), fence))
                if index.is_multiple_of(2) =>
            {
                ClientCommand::SaveValue(SaveValue {
                    run,
                    operation,
                    fence,
                    number: if index.is_multiple_of(4) { 1 } else { 2 },
                    value: payload(&format!("job {index}")),
                })
            }
            Some((Work::Step(run, operation) | Work::Undo(run, operation), fence)) => {
                ClientCommand::Progress(Progress {
                    run,
                    operation,
                    fence,
                    progress: payload("half"),
                })
            }
            _ => ClientCommand::Noop(Bytes::new()),
        }
    }

    pub(super) fn change(&mut self) -> ChangeRun {
        ChangeRun {
            run: self.random_run(),
            reason: (*self.dice.pick(&["because", "because", "lunch"])).to_owned(),
            request: self.request(),
            choice: None,
        }
    }

    /// Sets the outcome of a step or an undo. All runs use the same names for both. Some numbers come without an
    /// output, because with one they never select an undo.
    fn settle(&mut self) -> CompleteStep {
        let run = self.random_run();
        let step = match self.dice.below(3) {
            0 => StepSelector::Name(name("charge")),
            1 => StepSelector::Name(name("refund")),
            _ => StepSelector::Entry(OperationNo(self.dice.below_u32(4))),
        };
        let has_output = !matches!(step, StepSelector::Entry(OperationNo(1 | 3)));
        CompleteStep {
            run,
            step,
            outcome: if self.dice.chance(70) {
                StatedOutcome::Done(if has_output {
                    self.run_payload("by hand")
                } else {
                    Bytes::new()
                })
            } else {
                StatedOutcome::Failed {
                    code: "NO".into(),
                    message: "no".into(),
                }
            },
            by: "ada".to_owned(),
            reason: String::new(),
            request: self.request(),
        }
    }

    /// The payload is the id of the signal, or large.
    pub(super) fn signal(&mut self) -> Signal {
        let id = self.request();
        let payload = self.run_payload(id.as_str());
        Signal {
            run: self.random_run(),
            name: self.signal_name(),
            id,
            payload,
        }
    }

    /// Answers a wait that has a token and may be over. Sometimes token and run do not belong
    /// together, or no wait has the token.
    fn resolve(&mut self) -> AnswerWait {
        let first = Key::Token(Token::new(0));
        let rows = self.group().rows().iter_from(&first);
        let tokens = rows.map_while(|(key, row)| match (key, row) {
            (Key::Token(token), Row::Question(question)) => Some((question.run.clone(), *token)),
            _ => None,
        });
        let tokens: Vec<_> = tokens.collect();
        let existing = self.dice.choose(&tokens).cloned();
        let (run, token) = existing.unwrap_or_else(|| (self.random_run(), Token::new(0)));
        let request = self.request();
        let (code, message) = ("NO".to_owned(), request.to_string());
        let (payload, kind) = match self.dice.below(10) {
            0 => (Bytes::new(), Some(AnswerKind::Heartbeat)),
            1 => (Bytes::new(), Some(AnswerKind::Failure { code, message })),
            _ => (self.run_payload(request.as_str()), None),
        };
        AnswerWait {
            kind,
            run: if self.dice.chance(95) {
                run
            } else {
                self.random_run()
            },
            token,
            by: "ada".to_owned(),
            payload,
        }
    }

    pub(super) fn signal_name(&mut self) -> Name {
        name(self.dice.pick_text(&SIGNALS))
    }

    pub(super) fn start(&mut self) -> Start {
        let if_ended = *self.dice.pick(&[
            IfEnded::ReturnResult,
            IfEnded::Reject,
            IfEnded::NewGeneration,
            IfEnded::NewGeneration,
            IfEnded::RetryFailed,
        ]);
        let signal = self.dice.chance(20).then(|| {
            let id = self.request();
            let payload = self.run_payload(id.as_str());
            (name("go"), id, payload)
        });
        // The reply to a repeated start does not show whether its signal was sent again. So no
        // start has both a signal and a key.
        let has_key = signal.is_none() && self.dice.chance(50);
        Start {
            request: has_key.then(|| self.request()),
            value_digest: None,
            run: self.random_run(),
            workflow: name("order"),
            input: self.run_payload("1"),
            digest: Digest(u64::from(self.dice.chance(5))),
            at: self.dice.chance(10).then(|| self.now.after(Millis(400))),
            timeout: self.dice.chance(15).then_some(Millis(5_000)),
            if_ended,
            signal,
            attributes: (0..self.dice.below(3)).map(|_| self.attribute()).collect(),
            warnings: vec![Warning::of_attribute("coupon", "it is empty")],
            parent: None,
            order: self.run_order(),
        }
    }

    /// Some runs have the same serial key, some a higher priority, and some one of two tenants. The dice do not
    /// decide which, so that fewer seeds change their meaning.
    pub(super) fn run_order(&self) -> RunOrder {
        let index = self.group().next_index().0;
        RunOrder {
            serial_key: (index % 8 == 1).then(|| SerialKey::from_stored("k")),
            priority: Priority(if index % 4 == 3 { 5 } else { 0 }),
            tenant: match index % 5 {
                0 | 1 => Some(Tenant::from_stored("large")),
                2 => Some(Tenant::from_stored("small")),
                _ => None,
            },
            ..RunOrder::default()
        }
    }

    /// An attribute with one of ten names, which is more than a run may have.
    pub(super) fn attribute(&mut self) -> (Name, Attribute) {
        let number = i64::from(self.dice.below_u32(2)) - 1;
        let value = match self.dice.below(3) {
            0 => Attribute::Flag(number > 0),
            1 => Attribute::Number(number),
            _ => Attribute::Text(format!("t{number}").as_str().into()),
        };
        (name(&format!("a{}", self.dice.below(10))), value)
    }

    pub(super) fn limit_spec(&mut self) -> LimitSpec {
        let rates = [
            None,
            None,
            Some((8, Millis(1_000))),
            Some((4, Millis(1_000))),
        ];
        LimitSpec {
            rate: *self.dice.pick(&rates),
            burst: *self.dice.pick(&[1, 2, 4]),
            concurrency: *self.dice.pick(&[None, Some(1), Some(2)]),
            share: None,
        }
    }

    fn attach(&mut self) -> ClientCommand {
        if self.dice.chance(30) {
            let sessions = sessions(self.group());
            if let Some((session, process)) = self.dice.choose(&sessions) {
                let worker = self.with_accounts(attach(process.as_str(), Some(*session)));
                return ClientCommand::Attach(self.with_capacity(worker));
            }
        }
        self.processes += u64::from(self.dice.chance(80));
        let mut worker = attach(&format!("p{}", self.processes), None);
        if self.dice.chance(20) {
            worker.queue = name("elsewhere");
        }
        if self.dice.chance(30) {
            let max = 2 + usize::from(self.dice.chance(50));
            worker.workflows.truncate(max - 1);
            worker.steps.truncate(max);
        }
        if self.dice.chance(5) {
            let version = Version(1 + self.dice.below_u32(2));
            worker.workflows.push((name(LATE_WORKFLOW), version));
        }
        if self.dice.chance(20) {
            let limit = self.dice.pick_text(&LIMITS);
            let name = self.set_limit_name(limit);
            worker.limits.push((name, self.limit_spec()));
        }
        let worker = self.with_accounts(worker);
        ClientCommand::Attach(self.with_capacity(worker))
    }

    fn return_leases(&mut self) -> ClientCommand {
        let (mut runs, mut steps) = (Vec::new(), Vec::new());
        for _ in 0..=self.dice.below(2) {
            match self.random_lease() {
                Some((Work::Run(run), fence)) => runs.push((run, fence)),
                Some((Work::Step(run, operation) | Work::Undo(run, operation), fence)) => {
                    steps.push((run, operation, fence));
                }
                None => {}
            }
        }
        ClientCommand::ReturnLeases(ReturnLeases {
            runs,
            steps,
            unbegun: self.dice.chance(50),
            rest_of: self.dice.chance(30).then(|| self.random_session()),
            stopped: self.stopping_attempts().into_iter().take(1).collect(),
        })
    }

    /// A command of a worker that does not know that its lease may have ended.
    pub(super) fn command_with_old_fence(&mut self) -> Option<ClientCommand> {
        let (work, fence) = self.dice.choose(&self.old_leases).cloned()?;
        self.reach(Milestone::OldFence);
        Some(match work {
            Work::Run(run) => ClientCommand::Advance(Advance {
                run,
                fence,
                number: AdvanceNo(1),
                seen: DeliveryNo(0),
                results: Vec::new(),
                operations: Vec::new(),
                free_slots: 1,
                failure: None,
                protocol: Protocol::FIRST,
                unreadable: Vec::new(),
                warnings: Vec::new(),
                more: false,
                receives: Vec::new(),
                upgrades: false,
                has_had_effect: false,
            }),
            Work::Step(run, operation) | Work::Undo(run, operation) => {
                ClientCommand::Report(Report {
                    run,
                    result: StepResult {
                        operation,
                        fence,
                        outcome: self.random_outcome(),
                        traceback: String::new(),
                        has_read_key: false,
                    },
                })
            }
        })
    }
}
