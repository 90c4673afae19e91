//! `Fleet`: a real leader with workers that have a capacity, whose steps end when the test says so.

use std::collections::{BTreeMap, VecDeque};

use holdfast_scheduler::{
    commands::{leases::lost_lease::local_step_leases, limits::waiter_search::AdmissibleWaiters},
    effect::Effect,
    entry::*,
    ids::*,
    leader::{CommandOutcome, Demand, Input, LeaderCore, Output},
    reply::*,
    values::capacity::Capacity,
};

use crate::story::*;

/// A workflow function. It requests the operations of a round together, and the next round once all steps have ended.
pub type Rounds = Vec<Vec<OperationKind>>;

pub fn in_sequence(steps: usize) -> Rounds {
    vec![vec![charge()]; steps]
}

pub fn in_parallel(steps: usize) -> Rounds {
    vec![vec![charge(); steps]]
}

#[derive(Debug, Clone)]
pub struct Attempt {
    pub work: Work,
    pub session: SessionId,
    pub fence: Fence,
    is_local: bool,
}

pub struct Fleet {
    pub story: Story,
    /// The attempts in progress, the oldest first.
    pub running: Vec<Attempt>,
    /// What workers have learned last.
    pub demand: BTreeMap<SessionId, Demand>,
    leader: LeaderCore,
    outputs: VecDeque<Output>,
    pub sessions: Vec<SessionId>,
    functions: BTreeMap<RunId, VecDeque<Vec<OperationKind>>>,
    drivers: BTreeMap<RunId, Driver>,
}

impl Fleet {
    /// Begins with a registered workflow, and no worker.
    pub fn new() -> Self {
        let mut story = Story::new();
        let first = story.worker("first");
        story.send(ClientCommand::Detach(first));
        let mut fleet = Self {
            leader: story.leader_from_rows(),
            story,
            running: Vec::new(),
            demand: BTreeMap::new(),
            outputs: VecDeque::new(),
            sessions: Vec::new(),
            functions: BTreeMap::new(),
            drivers: BTreeMap::new(),
        };
        fleet.fail_over();
        fleet
    }

    /// Replaces the leader by one that knows only the rows.
    pub fn fail_over(&mut self) {
        self.story.elect_leader();
        self.leader = self.story.leader_from_rows();
        self.input(Input::BecameLeader(self.story.epoch));
        for session in self.sessions.clone() {
            self.open_stream(session);
        }
    }

    pub fn worker(&mut self, capacity: u32) -> SessionId {
        self.worker_on("q", Some(capacity))
    }

    /// Only the workers of the queue `q` drive runs.
    pub fn worker_on(&mut self, queue: &str, capacity: Option<u32>) -> SessionId {
        let workflows = ["order", "invoice"].into_iter().filter(|_| queue == "q");
        let process = format!("worker-{}", self.story.last_index);
        let attach = ClientCommand::Attach(Attach {
            session: None,
            process: ProcessId::new(&process).unwrap(),
            worker: name(&process),
            queue: name(queue),
            workflows: workflows
                .map(|workflow| (name(workflow), Version(1)))
                .collect(),
            shapes: Vec::new(),
            steps: vec![name("charge"), name("refund")],
            limits: Vec::new(),
            slots: capacity.unwrap_or(10),
            capacity: capacity.map(Capacity::undivided),
            protocol: Protocol::ENTITIES,
            entities: Vec::new(),
            build: None,
        });
        let Reply::Attached { session, .. } = self.send(attach) else {
            panic!("the worker was refused");
        };
        self.sessions.push(session);
        self.open_stream(session);
        session
    }

    pub fn kill(&mut self, session: SessionId) {
        self.sessions.retain(|other| *other != session);
        self.running.retain(|attempt| attempt.session != session);
        self.change(|story| story.lose_worker(session));
    }

    pub fn start(&mut self, id: &str, rounds: Rounds) -> RunId {
        self.start_as(start(id, "1"), rounds)
    }

    /// Starts a run for the tenant whose name is the first letter of its ID.
    pub fn start_for_tenant(&mut self, id: &str, rounds: Rounds) -> RunId {
        let mut start = start(id, "1");
        start.order.tenant = Some(Tenant::new(&id[..1]).unwrap());
        self.start_as(start, rounds)
    }

    pub fn start_urgent(&mut self, id: &str, rounds: Rounds) -> RunId {
        let mut start = start(id, "1");
        start.order.priority = Priority(10);
        self.start_as(start, rounds)
    }

    pub fn start_as(&mut self, start: Start, rounds: Rounds) -> RunId {
        let id = start.run.clone();
        self.define(id.as_str(), rounds);
        self.story.wait(1);
        self.send(ClientCommand::Start(start));
        id
    }

    pub fn define(&mut self, id: &str, rounds: Rounds) {
        self.functions.insert(run_id(id), rounds.into());
    }

    pub fn send(&mut self, command: ClientCommand) -> Reply {
        self.change(|story| story.send(command))
    }

    /// Applies one entry, and then everything that the leader and the workers do about it.
    pub fn change(&mut self, apply: impl FnOnce(&mut Story) -> Reply) -> Reply {
        let reply = self.apply(apply);
        self.settle();
        reply
    }

    /// Lets time pass, in which the workers send their heartbeats.
    pub fn wait_seconds(&mut self, seconds: u64) {
        for number in 0..seconds {
            self.story.wait(1_000);
            for session in self.sessions.clone() {
                self.input(Input::Heartbeat {
                    session,
                    number,
                    ack_age_ms: 0,
                });
            }
            self.settle();
        }
    }

    /// The runs of the attempts in progress.
    pub fn running_runs(&self) -> String {
        let runs = self
            .running
            .iter()
            .map(|attempt| attempt.work.run().as_str());
        runs.collect::<Vec<_>>().join(" ")
    }

    pub fn attempts_at(&self, session: SessionId) -> usize {
        self.running
            .iter()
            .filter(|attempt| attempt.session == session)
            .count()
    }

    /// Ends this many attempts, each time the oldest. Returns their runs.
    pub fn finish(&mut self, count: usize) -> String {
        let runs: Vec<String> = (0..count).map(|_| self.finish_nth(0).to_string()).collect();
        runs.join(" ")
    }

    /// Ends the oldest attempt of a worker.
    pub fn finish_at(&mut self, session: SessionId) -> RunId {
        let nth = self
            .running
            .iter()
            .position(|attempt| attempt.session == session);
        self.finish_nth(nth.unwrap())
    }

    pub fn finish_nth(&mut self, nth: usize) -> RunId {
        self.story.wait(1);
        let attempt = self.running.remove(nth);
        let (Work::Step(run, operation) | Work::Undo(run, operation)) = attempt.work else {
            panic!("a run is no attempt");
        };
        let (fence, outcome) = (attempt.fence, AttemptOutcome::Done(bytes("1")));
        if attempt.is_local {
            let traceback = String::new();
            self.advance(
                &run,
                vec![StepResult {
                    operation,
                    fence,
                    outcome,
                    traceback,
                    has_read_key: false,
                }],
            );
        } else {
            self.apply(|story| story.report(&run, operation.0, fence, outcome));
        }
        self.settle();
        run
    }

    fn open_stream(&mut self, session: SessionId) {
        self.input(Input::StreamOpened(session));
        self.input(Input::Credit {
            session,
            drives: 10_000,
            steps: 10_000,
        });
        self.settle();
    }

    fn input(&mut self, input: Input) {
        let now = self.story.now;
        self.outputs
            .extend(self.leader.handle_input(input, now.0, now));
    }

    fn apply(&mut self, apply: impl FnOnce(&mut Story) -> Reply) -> Reply {
        let reply = apply(&mut self.story);
        self.input(Input::Effects(self.story.effects.clone()));
        reply
    }

    fn settle(&mut self) {
        for _ in 0..1_000 {
            match self.outputs.pop_front() {
                Some(output) => self.perform(output),
                None => return,
            }
        }
        panic!("the leader does not come to rest: {:?}", self.outputs);
    }

    fn perform(&mut self, output: Output) {
        match output {
            Output::Propose {
                id,
                command: LeaderCommand::AdmitWaiters(admit),
            } => {
                let outcome = self.admit(admit.limit);
                self.input(Input::CommandDone { id, outcome });
            }
            Output::Propose { id, command } => {
                let outcome = CommandOutcome::of(&self.apply(|story| story.propose(command)));
                self.input(Input::CommandDone { id, outcome });
            }
            Output::Drive { run, fence, .. } => {
                let driver = Driver {
                    run: run.clone(),
                    fence,
                    number: 0,
                    next_operation: self.story.live_run(&run).journal.next_operation.0,
                    seen: 0,
                    grants: Vec::new(),
                };
                self.drivers.insert(run.clone(), driver);
                self.advance(&run, Vec::new());
            }
            Output::News { run, .. } => self.continue_run(&run),
            Output::Execute {
                session,
                work,
                fence,
            } => {
                self.running.push(Attempt {
                    work,
                    session,
                    fence,
                    is_local: false,
                });
            }
            Output::Demand { session, demand } => drop(self.demand.insert(session, demand)),
            _ => {}
        }
    }

    /// Names the waiters as a node does.
    fn admit(&mut self, limit: LimitName) -> CommandOutcome {
        let story = &self.story;
        let found =
            AdmissibleWaiters::find(&story.rows, &story.indexes, &limit, story.now).unwrap();
        let outcome = if found.is_full() {
            CommandOutcome::More
        } else {
            CommandOutcome::Done
        };
        for (limit, at) in found.reopening {
            self.input(Input::Effects(vec![Effect::LimitWaits { limit, at }]));
        }
        if !found.waiters.is_empty() {
            let waiters = found.waiters;
            let admit = LeaderCommand::AdmitWaiters(AdmitWaiters { limit, waiters });
            self.apply(|story| story.propose(admit));
        }
        outcome
    }

    fn continue_run(&mut self, id: &RunId) {
        self.begin_local_steps(id);
        if !self.story.status(id).is_final() && self.story.live_run(id).idle_driver().is_some() {
            self.advance(id, Vec::new());
        }
    }

    fn advance(&mut self, id: &RunId, results: Vec<StepResult>) {
        let run = self.story.live_run(id);
        let Some(drive) = run
            .driver
            .lease
            .filter(|drive| drive.fence == self.drivers[id].fence)
        else {
            return; // the run was taken from this driver
        };
        let is_round_over =
            run.open.len() == results.len() && run.children.open == 0 && run.maps.is_empty();
        let function = self.functions.get_mut(id).unwrap();
        let operations = if is_round_over {
            function.pop_front().unwrap_or_else(|| vec![complete()])
        } else {
            Vec::new()
        };
        let driver = self.drivers.get_mut(id).unwrap();
        driver.seen = drive.delivery.0;
        let advance = ClientCommand::Advance(driver.next_advance(results, operations));
        outcome(&self.apply(|story| story.send(advance)));
        self.begin_local_steps(id);
    }

    fn begin_local_steps(&mut self, id: &RunId) {
        if self.story.status(id).is_final() {
            return;
        }
        for (operation, lease) in local_step_leases(&self.story.live_run(id)) {
            if self.running.iter().all(|known| known.fence != lease.fence) {
                self.running.push(Attempt {
                    work: Work::Step(id.clone(), operation),
                    session: lease.session,
                    fence: lease.fence,
                    is_local: true,
                });
            }
        }
    }
}
