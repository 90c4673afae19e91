//! Helpers for tests of the core, which apply commands to rows in memory and check all invariants after each entry.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_scheduler::{
    apply::{Applied, apply},
    effect::Effect,
    entry::*,
    explain::{self, Explanation},
    ids::*,
    invariants,
    leader::{Input, LeaderCore, LeaderView, LeaseTimes},
    levels,
    memory_indexes::MemoryIndexes,
    reply::*,
    rows::{Key, MemRows, Row, Rows, TypedRows},
    schedules,
    time::{Millis, Timestamp},
    values::outgoing::RequestTry,
    values::{
        outgoing::{OutgoingKey, OutgoingRequest},
        run::Run,
    },
    views::{self, AnyRun},
};

use crate::counted_rows::{CountedRows, Counts};

/// A replica in memory, with the clock and the epoch of its leader.
#[derive(Clone)]
pub struct Story {
    pub rows: MemRows,
    pub indexes: MemoryIndexes,
    pub last_index: u64,
    pub now: Timestamp,
    pub epoch: Epoch,
    pub level: FeatureLevel,
    /// The effects of the last entry.
    pub effects: Vec<Effect>,
}

/// The state of a worker that drives a run.
#[derive(Debug, Clone)]
pub struct Driver {
    pub run: RunId,
    pub fence: Fence,
    /// The number of the last Advance.
    pub number: u32,
    pub next_operation: u32,
    /// The number of the last delivery that the worker has seen.
    pub seen: u32,
    pub grants: Vec<StepGrant>,
}

pub fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub fn run_id(text: &str) -> RunId {
    RunId::new(text).unwrap()
}

pub fn request_id(text: &str) -> RequestId {
    RequestId::new(text).unwrap()
}

pub fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

impl Story {
    /// Begins with a leader, no runs and no workers.
    pub fn new() -> Self {
        Self::with_level(levels::NEWEST)
    }

    /// Begins like [`Story::new`], in a group that has agreed on this feature level.
    pub fn with_level(level: FeatureLevel) -> Self {
        let mut story = Self {
            rows: MemRows::default(),
            indexes: MemoryIndexes::default(),
            last_index: 0,
            now: Timestamp(1_000_000),
            epoch: Epoch(0),
            level,
            effects: Vec::new(),
        };
        story.elect_leader();
        story
    }

    pub fn elect_leader(&mut self) {
        self.apply_entry(Body::BecomeLeader(BecomeLeader {
            node: NodeId(1),
            incarnation: name("i"),
            boot: name("b"),
            levels: (levels::RELEASE_0_1_0, levels::NEWEST),
            anchor: self.now,
        }));
        self.epoch = Epoch(self.last_index);
    }

    pub fn apply_entry(&mut self, body: Body) -> Applied {
        self.last_index += 1;
        let entry = Entry {
            level: self.level,
            body,
        };
        let index = LogIndex(self.last_index);
        let mut leader = self.leader_from_rows();
        let applied = apply(&mut self.rows, &mut self.indexes, index, &entry).unwrap();
        let broken = invariants::check_since(&self.rows, &self.indexes, self.level).unwrap();
        assert!(broken.is_empty(), "{broken:?} after {entry:?}");
        leader.handle_input(Input::Effects(applied.effects.clone()), 0, self.now);
        let (known, actual) = (overview(&leader), overview(&self.leader_from_rows()));
        assert_eq!(known, actual, "the effects of {entry:?} are not complete");
        self.effects = applied.effects.clone();
        applied
    }

    /// Returns a leader that knows what the rows say now.
    pub fn leader_from_rows(&self) -> LeaderCore {
        let times = LeaseTimes {
            term_ms: 5_000,
            election_lease_ms: 400,
        };
        let mut leader = LeaderCore::new(times);
        let sessions = views::sessions(&self.rows).unwrap();
        let schedules = schedules::all_due(&self.rows).unwrap();
        let view = Box::new(LeaderView::rebuild(&self.indexes, &sessions, schedules));
        leader.handle_input(Input::Rebuild { view, sessions }, 0, self.now);
        leader
    }

    pub fn apply_commands(&mut self, epoch: Epoch, commands: Vec<Command>) -> Vec<Reply> {
        let body = Body::Batch {
            epoch,
            proposed_at: self.now,
            commands,
        };
        self.apply_entry(body).replies
    }

    /// Stores a row without a command, for states that would take too long to reach.
    pub fn put_row(&mut self, key: Key, row: Row) {
        self.indexes.registry.update(&key, Some(&row));
        self.rows.put(key, row);
    }

    /// Applies a command without checking the invariants, and counts the rows that it reads and writes.
    pub fn count_rows(&mut self, command: Command) -> (Reply, Counts) {
        self.last_index += 1;
        let entry = Entry {
            level: self.level,
            body: Body::Batch {
                epoch: self.epoch,
                proposed_at: self.now,
                commands: vec![command],
            },
        };
        let mut rows = CountedRows::new(&mut self.rows);
        let index = LogIndex(self.last_index);
        let mut applied = apply(&mut rows, &mut self.indexes, index, &entry).unwrap();
        (applied.replies.remove(0), rows.counts())
    }

    /// Applies a command of a client or a worker.
    pub fn send(&mut self, command: ClientCommand) -> Reply {
        self.apply_commands(self.epoch, vec![Command::Client(command)])
            .remove(0)
    }

    /// Applies a command of the leader.
    pub fn propose(&mut self, command: LeaderCommand) -> Reply {
        self.apply_commands(self.epoch, vec![Command::Leader(command)])
            .remove(0)
    }

    pub fn wait(&mut self, ms: u64) -> &mut Self {
        self.now = self.now.after(Millis(ms));
        self
    }

    pub fn fire_timers(&mut self) -> Reply {
        self.propose(LeaderCommand::FireDue {
            up_to: self.now,
            max_runs: 100,
        })
    }

    /// Attaches a worker for queue `q`, workflow `order@v1` and all steps that the tests use.
    pub fn worker(&mut self, process: &str) -> SessionId {
        self.worker_for(process, &[("order", 1)])
    }

    pub fn worker_for(&mut self, process: &str, workflows: &[(&str, u32)]) -> SessionId {
        self.worker_with_protocol(Protocol::FIRST, process, workflows)
    }

    pub fn worker_with_protocol(
        &mut self,
        protocol: Protocol,
        process: &str,
        workflows: &[(&str, u32)],
    ) -> SessionId {
        let steps = ["charge", "refund", "find", "ship", "unship", "mail"];
        let reply = self.send(ClientCommand::Attach(Attach {
            session: None,
            process: ProcessId::new(process).unwrap(),
            worker: name(process),
            queue: name("q"),
            workflows: workflows
                .iter()
                .map(|(workflow, version)| (name(workflow), Version(*version)))
                .collect(),
            shapes: Vec::new(),
            steps: steps.iter().map(|step| name(step)).collect(),
            limits: Vec::new(),
            slots: 10,
            protocol,
            entities: Vec::new(),
            capacity: None,
            build: None,
        }));
        let Reply::Attached { session, .. } = reply else {
            panic!("{reply:?}")
        };
        session
    }

    /// Attaches a worker for `order@v1` and two versions of the entity `account`. Only the first has an idle timeout.
    pub fn entity_worker(&mut self, process: &str) -> SessionId {
        let account = |version, idle_timeout| {
            let spec = EntitySpec {
                handlers: vec![name("add")],
                idle_timeout,
                remember_ids: None,
            };
            (name("account"), Version(version), spec)
        };
        let workflows = [("order", 1), ("account", 1), ("account", 2)];
        let reply = self.send(ClientCommand::Attach(Attach {
            session: None,
            process: ProcessId::new(process).unwrap(),
            worker: name(process),
            queue: name("q"),
            workflows: workflows
                .map(|(workflow, version)| (name(workflow), Version(version)))
                .into(),
            shapes: Vec::new(),
            steps: vec![name("charge"), name("refund")],
            limits: Vec::new(),
            slots: 10,
            protocol: Protocol::ENTITIES,
            entities: vec![account(1, Some(Millis(60_000))), account(2, None)],
            capacity: None,
            build: None,
        }));
        let Reply::Attached { session, .. } = reply else {
            panic!("{reply:?}")
        };
        session
    }

    /// Returns the requests that workflows have sent, and that have no outcome yet.
    pub fn outgoing(&self) -> Vec<(OutgoingKey, Arc<OutgoingRequest>)> {
        let mut all = Vec::new();
        views::scan_outgoing(&self.rows, OutgoingKey::default(), |key, request| {
            all.push((key, request));
            true
        })
        .unwrap();
        all
    }

    pub fn start_with(&mut self, id: &str, input: &str) -> Reply {
        self.send(ClientCommand::Start(start(id, input)))
    }

    pub fn start(&mut self, id: &str) -> RunId {
        let reply = self.start_with(id, "1");
        assert!(
            matches!(reply, Reply::Started { created: true, .. }),
            "{reply:?}"
        );
        run_id(id)
    }

    /// Starts a run with a serial key.
    pub fn start_with_key(&mut self, id: &str, key: &str) -> RunId {
        let order = RunOrder {
            serial_key: Some(SerialKey::new(key).unwrap()),
            ..RunOrder::default()
        };
        let reply = self.send(ClientCommand::Start(Start {
            order,
            ..start(id, "1")
        }));
        assert!(
            matches!(reply, Reply::Started { created: true, .. }),
            "{reply:?}"
        );
        run_id(id)
    }

    /// Grants a ready run to a worker.
    pub fn drive(&mut self, id: &RunId, session: SessionId) -> Driver {
        let reply = self.grant(Work::Run(id.clone()), session);
        assert_eq!(reply, Reply::Done);
        let granted = self.effects.iter().find_map(|effect| match effect {
            Effect::Granted {
                work: Work::Run(_),
                fence,
                grants,
                ..
            } => Some((*fence, grants.clone())),
            _ => None,
        });
        let (fence, grants) = granted.unwrap();
        let next_operation = self.live_run(id).journal.next_operation.0;
        Driver {
            run: id.clone(),
            fence,
            number: 0,
            next_operation,
            seen: 0,
            grants,
        }
    }

    pub fn grant(&mut self, work: Work, session: SessionId) -> Reply {
        self.propose(LeaderCommand::GrantLease(GrantLease {
            work,
            session,
            free_slots: 10,
        }))
    }

    pub fn advance(
        &mut self,
        driver: &mut Driver,
        results: Vec<StepResult>,
        operations: Vec<OperationKind>,
    ) -> Reply {
        let advance = driver.next_advance(results, operations);
        let reply = self.send(ClientCommand::Advance(advance));
        if let Reply::Advanced(advanced) = &reply {
            driver.grants.extend(advanced.grants.clone());
            let deliveries = advanced.deliveries.iter().filter_map(|row| row.delivery);
            let last = deliveries.map(|delivery| delivery.0).max();
            driver.seen = driver.seen.max(last.unwrap_or(0));
        }
        reply
    }

    /// Expires the session of a worker that died.
    pub fn lose_worker(&mut self, session: SessionId) -> Reply {
        self.propose(LeaderCommand::ExpireLeases(ExpireLeases::Session {
            session,
            max_runs: 100,
        }))
    }

    pub fn signal(&mut self, id: &RunId, signal: &str, signal_id: &str) -> Reply {
        self.send(ClientCommand::Signal(Signal {
            run: id.clone(),
            name: name(signal),
            id: RequestId::new(signal_id).unwrap(),
            payload: bytes("true"),
        }))
    }

    pub fn resolve(&mut self, id: &RunId, token: u128, by: &str, answer: &str) -> Reply {
        self.send(ClientCommand::AnswerWait(AnswerWait {
            run: id.clone(),
            token: Token::new(token),
            by: by.to_owned(),
            payload: bytes(answer),
            kind: None,
        }))
    }

    /// Returns an idempotency key that no earlier entry has.
    pub fn next_request(&self) -> RequestId {
        RequestId::new(&format!("request-{}", self.last_index)).unwrap()
    }

    pub fn change(&self, id: &RunId, request: &str) -> ChangeRun {
        let request = RequestId::new(request).unwrap();
        ChangeRun {
            run: id.clone(),
            reason: "because".into(),
            request,
            choice: None,
        }
    }

    pub fn cancel(&mut self, id: &RunId) -> Reply {
        self.send(RunAction::Cancel.command(self.change(id, "cancel-1")))
    }

    pub fn run(&self, id: &RunId) -> AnyRun {
        views::run(&self.rows, id).unwrap().unwrap()
    }

    /// Returns the row of a run that has not ended.
    pub fn live_run(&self, id: &RunId) -> Arc<Run> {
        self.rows.run(id).unwrap().unwrap()
    }

    pub fn status(&self, id: &RunId) -> Status {
        let run = self.run(id);
        let has_ended = matches!(run, AnyRun::Final(_));
        assert_eq!(run.status().is_final(), has_ended);
        run.status()
    }

    pub fn explain(&self, id: &RunId) -> String {
        self.explanation(id).sentence
    }

    pub fn explanation(&self, id: &RunId) -> Explanation {
        explain::run(&self.rows, &self.indexes, &self.run(id), self.now).unwrap()
    }

    /// Executes an undo that is ready.
    pub fn undo(&mut self, id: &RunId, operation: u32, session: SessionId) -> Reply {
        let work = Work::Undo(id.clone(), OperationNo(operation));
        assert_eq!(
            self.grant(work, session),
            Reply::Done,
            "undo of {operation}"
        );
        let fence = self.granted_fence();
        self.report(id, operation, fence, AttemptOutcome::Done(bytes("null")))
    }

    pub fn granted_fence(&self) -> Fence {
        let granted = self.effects.iter().find_map(|effect| match effect {
            Effect::Granted { fence, .. } => Some(*fence),
            _ => None,
        });
        granted.unwrap()
    }

    pub fn report(
        &mut self,
        id: &RunId,
        operation: u32,
        fence: Fence,
        outcome: AttemptOutcome,
    ) -> Reply {
        let result = StepResult {
            operation: OperationNo(operation),
            fence,
            outcome,
            traceback: String::new(),
            has_read_key: false,
        };
        self.send(ClientCommand::Report(Report {
            run: id.clone(),
            result,
        }))
    }

    pub fn journal(&self, id: &RunId) -> Vec<JournalRow> {
        let generation = self.run(id).generation();
        views::journal(&self.rows, id, generation, Seq(0), 1000).unwrap()
    }
}

/// Returns how much ready work and how many leases a leader knows, and all sessions.
pub fn overview(leader: &LeaderCore) -> (usize, usize, Vec<SessionId>, Vec<(Name, Timestamp)>) {
    let view = leader.view();
    let sessions = view.session_ids().collect();
    (
        view.ready_count(),
        view.lease_count(),
        sessions,
        view.schedule_times(),
    )
}

impl Driver {
    pub fn next_advance(
        &mut self,
        results: Vec<StepResult>,
        operations: Vec<OperationKind>,
    ) -> Advance {
        self.number += 1;
        let next = &mut self.next_operation;
        let operations = operations.into_iter().map(|kind| {
            let operation = Operation {
                number: OperationNo(*next),
                key: StepKey {
                    scope: "0".into(),
                    name: format!("op{next}").as_str().into(),
                    occurrence: 0,
                },
                digest: Digest(0),
                kind,
            };
            *next = operation.next_number().0;
            operation
        });
        let operations = operations.collect();
        Advance {
            run: self.run.clone(),
            fence: self.fence,
            number: AdvanceNo(self.number),
            seen: DeliveryNo(self.seen),
            results,
            operations,
            free_slots: 10,
            failure: None,
            protocol: Protocol::FIRST,
            unreadable: Vec::new(),
            warnings: Vec::new(),
            more: false,
            receives: Vec::new(),
            upgrades: false,
            has_had_effect: false,
        }
    }

    /// Returns a result for the latest grant of this operation.
    pub fn result(&self, operation: u32, outcome: AttemptOutcome) -> StepResult {
        let grant = self
            .grants
            .iter()
            .rev()
            .find(|grant| grant.operation.0 == operation)
            .unwrap();
        StepResult {
            operation: OperationNo(operation),
            fence: grant.fence,
            outcome,
            traceback: String::new(),
            has_read_key: false,
        }
    }

    pub fn done(&self, operation: u32) -> StepResult {
        self.result(operation, AttemptOutcome::Done(bytes("\"ok\"")))
    }

    pub fn failed(&self, operation: u32) -> StepResult {
        let outcome = AttemptOutcome::Retryable {
            message: "503".into(),
            after: Some(Millis(100)),
            not_yet: false,
        };
        self.result(operation, outcome)
    }
}

pub fn start(id: &str, input: &str) -> Start {
    let digest = Digest(input.bytes().map(u64::from).sum());
    Start {
        run: run_id(id),
        workflow: name("order"),
        input: bytes(input),
        digest,
        value_digest: None,
        at: None,
        timeout: None,
        if_ended: IfEnded::ReturnResult,
        signal: None,
        attributes: Vec::new(),
        warnings: Vec::new(),
        parent: None,
        request: None,
        order: RunOrder::default(),
    }
}

pub fn step(step: &str) -> StepSpec {
    StepSpec::new(name(step), bytes("{}"))
}

/// Returns the command with which a worker continues its session after a reconnect.
pub fn attach_again(session: SessionId) -> ClientCommand {
    ClientCommand::Attach(Attach {
        session: Some(session),
        process: ProcessId::new("w1").unwrap(),
        worker: name("w1"),
        queue: name("q"),
        workflows: vec![],
        shapes: vec![],
        steps: vec![],
        limits: vec![],
        slots: 1,
        protocol: Protocol::FIRST,
        entities: Vec::new(),
        capacity: None,
        build: None,
    })
}

/// Returns the step `charge`, which has the undo `refund`.
pub fn charge() -> OperationKind {
    OperationKind::Step(StepSpec {
        undo: Some(name("refund")),
        ..step("charge")
    })
}

/// Returns a request to another run. With `send_after` it is not awaited.
pub fn request_step(run: &str, send_after: Option<Millis>) -> StepSpec {
    let request = RequestSpec {
        run: run_id(run),
        workflow: None,
        name: name("add"),
        send_after,
        permitted: Vec::new(),
        only_starts: false,
        this_try: RequestTry::default(),
    };
    StepSpec {
        request: Some(Arc::new(request)),
        ..step("request.add")
    }
}

pub fn refusal(code: &str) -> RequestReply {
    RequestReply::Refusal {
        code: code.into(),
        message: "no".into(),
    }
}

pub fn handled(id: &str, reply: Option<RequestReply>) -> HandledRequest {
    HandledRequest {
        id: RequestId::new(id).unwrap(),
        name: name("add"),
        reply,
        input: Bytes::new(),
        arrived: Timestamp(0),
        sends: Vec::new(),
        traceback: String::new(),
    }
}

pub fn handle(id: &str) -> OperationKind {
    OperationKind::Handle(Box::new(handled(id, None)))
}

pub fn commit(requests: Vec<HandledRequest>, state: Option<StateChange>) -> OperationKind {
    OperationKind::Commit(Box::new(Commit {
        requests,
        state,
        layout: String::new(),
    }))
}

pub fn complete() -> OperationKind {
    OperationKind::Complete(bytes("\"done\""))
}

pub fn fail(code: &str) -> OperationKind {
    OperationKind::Fail {
        code: code.into(),
        message: "no".into(),
    }
}

pub fn child_spec(id: &str) -> ChildSpec {
    ChildSpec {
        run: run_id(id),
        workflow: name("order"),
        input: bytes("1"),
        detached: false,
        parent: None,
        refusal: None,
        timeout: None,
    }
}

/// Returns a child run that its parent waits for.
pub fn child(id: &str) -> OperationKind {
    OperationKind::Child(child_spec(id))
}

pub fn fold(state: &str) -> OperationKind {
    OperationKind::Fold(bytes(state))
}

pub fn wait_for(signal: &str, timeout: Option<u64>) -> OperationKind {
    OperationKind::Wait {
        signal: name(signal),
        timeout: timeout.map(Millis),
        ask: None,
        token: None,
        yes_or_no: false,
        shape: None,
        fallible: None,
    }
}

/// Returns a wait for the answer of a person, who can give it with this token.
pub fn question(signal: &str, token: u128, timeout: Option<u64>) -> OperationKind {
    OperationKind::Wait {
        signal: name(signal),
        timeout: timeout.map(Millis),
        ask: Some("ship it?".into()),
        token: Some(Token::new(token)),
        yes_or_no: true,
        shape: None,
        fallible: None,
    }
}

pub fn sleep(ms: u64) -> OperationKind {
    OperationKind::Timer(TimerSpec::After(Millis(ms)))
}

/// Withdraws operations after a race. Waits are listed apart.
pub fn withdraw(operations: &[u32], waits: &[u32]) -> OperationKind {
    let numbers = |operations: &[u32]| operations.iter().copied().map(OperationNo).collect();
    OperationKind::Withdraw(Withdrawal {
        operations: numbers(operations),
        waits: numbers(waits),
        children: vec![],
    })
}

pub fn undo_to(mark: u32) -> OperationKind {
    OperationKind::UndoTo(OperationNo(mark))
}

pub fn outcome(reply: &Reply) -> &AdvanceOutcome {
    match reply {
        Reply::Advanced(advanced) => &advanced.outcome,
        other => panic!("not the reply to an Advance: {other:?}"),
    }
}
