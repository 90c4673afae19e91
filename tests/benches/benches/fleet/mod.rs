//! Generates log entries for benchmarks: many runs at a time, each of ten steps that do nothing.

use bytes::Bytes;
use holdfast_scheduler::{entry::*, ids::*, reply::*};

/// The number of steps of a run.
pub const STEPS: u32 = 10;
/// The number of log entries of a run: its start, an Advance before each step, and one after the
/// last step.
pub const ENTRIES: u32 = STEPS + 2;

/// Runs that are all at the same step.
pub struct Fleet {
    width: usize,
    started: u64,
    session: SessionId,
    drivers: Vec<Driver>,
}

/// The state of the worker that drives one run.
struct Driver {
    run: RunId,
    fence: Fence,
    /// The step that the worker executes now.
    step: Option<(OperationNo, Fence)>,
    /// The number of the last Advance.
    number: u32,
}

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

impl Fleet {
    /// Returns a fleet of `width` runs. The caller applies `attach_command` first, and passes the
    /// reply to `handle_attached`.
    pub fn new(width: usize) -> Self {
        Self {
            width,
            started: 0,
            session: SessionId(0),
            drivers: Vec::new(),
        }
    }

    pub fn attach_command() -> Command {
        Command::Client(ClientCommand::Attach(Self::attach()))
    }

    pub fn attach() -> Attach {
        Attach {
            session: None,
            process: ProcessId::new("p").unwrap(),
            worker: name("w"),
            queue: name("q"),
            workflows: vec![(name("order"), Version(1))],
            shapes: Vec::new(),
            steps: vec![name("charge")],
            limits: Vec::new(),
            slots: 1_000,
            protocol: Protocol::ENTITIES,
            entities: Vec::new(),
            capacity: None,
            build: None,
        }
    }

    pub fn start(run: RunId) -> Start {
        Start {
            run,
            workflow: name("order"),
            input: Bytes::from_static(b"1001"),
            digest: Digest(1),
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

    pub fn handle_attached(&mut self, reply: &Reply) {
        let Reply::Attached { session, .. } = reply else {
            panic!("{reply:?}");
        };
        self.session = *session;
    }

    /// Returns the commands of the next log entry, which must be applied at this index.
    pub fn next_entry(&mut self, index: LogIndex) -> Vec<Command> {
        if self.drivers.is_empty() {
            return self.start_runs(index);
        }
        let advances = self.drivers.iter_mut().map(|driver| {
            driver.number += 1;
            Command::Client(ClientCommand::Advance(advance(driver)))
        });
        advances.collect()
    }

    /// Starts new runs and grants each of them in the same entry.
    fn start_runs(&mut self, index: LogIndex) -> Vec<Command> {
        let mut commands = Vec::with_capacity(2 * self.width);
        for nth in 0..self.width as u64 {
            let run = RunId::new(&format!("order-{}", self.started)).unwrap();
            self.started += 1;
            commands.push(Command::Client(ClientCommand::Start(Self::start(
                run.clone(),
            ))));
            commands.push(Command::Leader(LeaderCommand::GrantLease(GrantLease {
                work: Work::Run(run.clone()),
                session: self.session,
                free_slots: 1,
            })));
            // A fence has the index of its entry, and the number of the grant within the entry.
            let fence = Fence::from_wire(index.0 << 16 | nth);
            self.drivers.push(Driver {
                run,
                fence,
                step: None,
                number: 0,
            });
        }
        commands
    }

    /// Takes the replies to the last entry, which grant the next steps or end the runs.
    pub fn handle_replies(&mut self, replies: &[Reply]) {
        if self.drivers[0].number == 0 {
            let ignored = replies
                .iter()
                .find(|reply| matches!(reply, Reply::NothingToDo));
            assert_eq!(ignored, None, "a grant had no effect");
            return;
        }
        for (driver, reply) in self.drivers.iter_mut().zip(replies) {
            let Reply::Advanced(advanced) = reply else {
                panic!("{reply:?}");
            };
            let grant = advanced.grants.first();
            driver.step = grant.map(|grant| (grant.operation, grant.fence));
            let is_finished = advanced.outcome == AdvanceOutcome::Finished;
            assert_eq!(is_finished, driver.number > STEPS, "{advanced:?}");
        }
        if self.drivers[0].number > STEPS {
            self.drivers.clear();
        }
    }
}

fn advance(driver: &Driver) -> Advance {
    let result = driver.step.map(|(operation, fence)| StepResult {
        operation,
        fence,
        outcome: AttemptOutcome::Done(Bytes::from_static(b"null")),
        traceback: String::new(),
        has_read_key: false,
    });
    let entry = driver.number - 1;
    let (name, kind) = if entry < STEPS {
        ("charge", OperationKind::Step(step()))
    } else {
        ("end", OperationKind::Complete(Bytes::from_static(b"null")))
    };
    let operation = Operation {
        number: OperationNo(entry),
        key: StepKey {
            scope: "0".into(),
            name: name.into(),
            occurrence: entry,
        },
        digest: Digest(7),
        kind,
    };
    Advance {
        run: driver.run.clone(),
        fence: driver.fence,
        number: AdvanceNo(driver.number),
        seen: DeliveryNo(0),
        results: result.into_iter().collect(),
        operations: vec![operation],
        free_slots: 1,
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

fn step() -> StepSpec {
    StepSpec::new(name("charge"), Bytes::from_static(b"{}"))
}
