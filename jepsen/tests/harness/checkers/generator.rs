//! Generates the records of correct test runs.
//!
//! A small cluster keeps every promise and leaves the same records as a real one. The seed decides
//! how the runs are interleaved. Operations of clients overlap.

use std::collections::BTreeSet;

use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::dice::Dice;
use holdfast_jepsen::records::{
    Answer, AppliedCommand, AppliedEntry, AttemptEvent, AttemptEventKind, Call, Effect, Fault,
    FaultStatus, Op, Outcome, Position, Setup, SinkResponse, TapEvent, TapLimit,
};

use super::builders::{command, run_answer, session};
use super::generated_runs::{Run, Stage};

pub const MS: u64 = 1_000_000;
pub(super) const NODES: u16 = 3;
/// The group clock at the beginning, in milliseconds.
const CLOCK_MS: u64 = 1_700_000_000_000;

pub struct Cluster {
    /// Everything that was recorded so far.
    pub recorded: Records,
    pub dice: Dice,
    /// The current time in nanoseconds.
    pub(super) t: u64,
    /// The last log index.
    pub(super) index: u64,
    pub(super) epoch: u64,
    /// The number of the leading node.
    pub(super) leader: u64,
    pub(super) last_serial: u64,
    /// The number of cancel requests.
    pub(super) cancels: u64,
    /// The idempotency keys that the sink has seen.
    pub(super) keys: BTreeSet<String>,
    /// The current version of workflow `reg`.
    pub(super) version: u32,
    /// When the limit last admitted a step, on the group clock in milliseconds.
    pub(super) admitted_at_ms: u64,
    /// The steps that the limit has admitted and that have not ended.
    pub(super) admitted: BTreeSet<String>,
    /// The process ids of the workers.
    pub(super) pids: [u32; 2],
}

/// A complete test run in which no invariant is violated.
pub fn correct_test_run(seed: u64, sink: &str) -> Records {
    let mut cluster = Cluster::new(seed, sink);
    cluster.run_to_end();
    cluster.recorded.sort();
    cluster.recorded
}

impl Cluster {
    fn new(seed: u64, sink: &str) -> Self {
        let setup = Setup {
            command: "jepsen run".into(),
            seed,
            nodes: NODES,
            partitions: 1,
            workers: 2,
            clients: 4,
            workload: "mix".into(),
            nemeses: vec!["kill".into(), "kill-worker".into()],
            sink: sink.into(),
            term_ms: 5_000,
            deadline_ms: 5_000,
            require: vec![("kill-worker".into(), 1)],
            ..Setup::default()
        };
        Self {
            recorded: Records {
                setup,
                ..Records::default()
            },
            dice: Dice::new(seed),
            t: 1_000_000 * MS,
            index: 0,
            epoch: 0,
            leader: 1,
            last_serial: 100,
            cancels: 0,
            keys: BTreeSet::new(),
            version: 0,
            admitted_at_ms: 0,
            admitted: BTreeSet::new(),
            pids: [11, 12],
        }
    }

    fn run_to_end(&mut self) {
        self.recorded.setup.phases[0] = self.t;
        self.elect(1);
        self.attach_worker(0);
        self.attach_worker(1);
        self.set_version();
        let mut runs: Vec<Run> = (0..6).map(|number| self.new_run(number)).collect();
        let leader_dies_in_round = 25 + self.dice.below(20);
        for round in 0.. {
            let open: Vec<usize> = (0..runs.len())
                .filter(|i| runs[*i].stage != Stage::Ended)
                .collect();
            if open.is_empty() {
                break;
            }
            if round == leader_dies_in_round {
                self.kill_leader();
            }
            self.pass_time(3);
            let next = open[self.dice.index(open.len())];
            self.advance_run(&mut runs[next]);
            let read = self.dice.index(runs.len());
            self.read(&runs[read]);
        }
        self.end_faults(&runs);
    }

    /// The group clock in milliseconds.
    pub(super) fn clock_ms(&self) -> u64 {
        CLOCK_MS + self.t / MS
    }

    pub(super) fn pass_time(&mut self, max_ms: u64) {
        self.t += MS / 2 + self.dice.below(max_ms * MS);
    }

    /// Adds a log entry that every node applies. Returns its position.
    pub(super) fn apply(&mut self, command: AppliedCommand, events: Vec<TapEvent>) -> Position {
        self.pass_time(2);
        self.index += 1;
        let answer = if command.answer.is_empty() {
            "ok".into()
        } else {
            command.answer
        };
        let command = AppliedCommand {
            slot: 0,
            answer,
            ..command
        };
        let digest = self.index.wrapping_mul(0x1234_5678_9abc_def1);
        for node in 1..=NODES {
            let record = AppliedEntry {
                t: self.t + u64::from(node - 1) * MS / 4,
                group: 1,
                index: self.index,
                epoch: self.epoch,
                in_force: self.epoch,
                now: self.clock_ms(),
                commands: vec![command.clone()],
                events: events.clone(),
                digest: format!("{digest:032x}"),
            };
            let records = self.recorded.taps.entry(format!("n{node}"));
            records.or_default().push(record);
        }
        self.last_position()
    }

    pub(super) fn last_position(&self) -> Position {
        Position {
            group: 1,
            index: self.index,
            slot: 0,
        }
    }

    fn elect(&mut self, node: u64) {
        self.epoch = self.index + 1;
        self.leader = node;
        let command = AppliedCommand {
            number: Some(node),
            name: Some(format!("boot-{node}-{}", self.epoch)),
            ..command("become-leader")
        };
        self.apply(command, Vec::new());
    }

    fn attach_worker(&mut self, worker: usize) {
        let session = session(worker, self.pids[worker]);
        let limit = TapLimit {
            name: "api".into(),
            rate_count: Some(20),
            rate_per_ms: 1000,
            burst: 2,
            concurrency: Some(2),
            partitions: None,
        };
        let command = AppliedCommand {
            session: Some(session),
            limits: vec![limit],
            ..command("attach")
        };
        let event = TapEvent::SessionAttached {
            session,
            process: format!("p{}", self.pids[worker]),
        };
        self.apply(command, vec![event]);
    }

    /// Records an operation that takes effect now: it began a little earlier and ends a little
    /// later.
    pub(super) fn record_op(
        &mut self,
        client: u32,
        call: Call,
        result: Result<Answer, &str>,
        position: Option<Position>,
    ) {
        let node = 1 + self.dice.below(u64::from(NODES));
        let (before, after) = (self.dice.below(4 * MS), 1 + self.dice.below(6 * MS));
        let (outcome, answer, error) = match result {
            Ok(answer) => (Outcome::Ok, Some(answer), None),
            Err(error) => (Outcome::Fail, None, Some(error.to_owned())),
        };
        self.recorded.history.push(Op {
            id: self.recorded.history.len() as u64,
            client,
            node: format!("n{node}"),
            call,
            t_inv: self.t - before,
            t_ret: self.t + after,
            outcome,
            answer,
            error,
            position,
        });
    }

    /// Sometimes reads the version of the workflow, and sometimes this run.
    fn read(&mut self, run: &Run) {
        if self.dice.chance(30) {
            self.pass_time(1);
            if self.dice.chance(30) {
                self.set_version();
            }
            let call = Call::GetCurrent {
                workflow: "reg".into(),
            };
            let answer = Answer::Version {
                version: self.version,
            };
            self.record_op(2, call, Ok(answer), Some(self.last_position()));
        }
        if self.dice.chance(50) {
            self.pass_time(1);
            let call = Call::Get {
                run: run.id.clone(),
                stale: self.dice.chance(25),
                at_least: None,
            };
            let answer = if run.status.is_empty() {
                Answer::NoRun
            } else {
                run_answer(run)
            };
            self.record_op(3, call, Ok(answer), Some(self.last_position()));
        }
    }

    fn set_version(&mut self) {
        let previous = self.version;
        self.version = 1 + u32::try_from(self.dice.below(5)).unwrap();
        let command = AppliedCommand {
            name: Some("reg".into()),
            number: Some(u64::from(self.version)),
            ..command("deploy")
        };
        let position = self.apply(command, Vec::new());
        let call = Call::SetCurrent {
            workflow: "reg".into(),
            version: self.version,
        };
        let answer = Answer::Version { version: previous };
        self.record_op(2, call, Ok(answer), Some(position));
    }

    pub(super) fn record_fault(&mut self, fault: &str, target: &str, status: FaultStatus) {
        // Each fault ends before the next one begins.
        let id = self.recorded.faults.len() as u64 / 2;
        self.recorded.faults.push(Fault {
            id: Some(id),
            t: self.t,
            fault: fault.into(),
            targets: vec![target.into()],
            status,
            note: String::new(),
        });
    }

    fn kill_leader(&mut self) {
        let killed = format!("n{}", self.leader);
        self.record_fault("kill", &killed, FaultStatus::Installed);
        self.t += 80 * MS;
        self.elect(self.leader % u64::from(NODES) + 1);
        self.record_fault("kill", &killed, FaultStatus::Healed);
    }

    /// The killed node replays the log, and then every node answers reads.
    fn end_faults(&mut self, runs: &[Run]) {
        self.t += 100 * MS;
        let mut faults = self.recorded.faults.iter();
        let killed = faults.find(|fault| fault.fault == "kill");
        if let Some(node) = killed.map(|fault| fault.targets[0].clone()) {
            let records = self.recorded.taps.get_mut(&node).unwrap();
            let replayed: Vec<AppliedEntry> = records.iter().skip(3).cloned().collect();
            let t = self.t;
            records.extend(
                replayed
                    .into_iter()
                    .map(|record| AppliedEntry { t, ..record }),
            );
        }
        let began = self.recorded.setup.phases[0];
        self.recorded.setup.phases = [began, began, self.t, self.t];
        for number in 0..u64::from(NODES) * 25 {
            self.t += 7 * MS;
            let run = &runs[self.dice.index(runs.len())];
            let call = Call::Get {
                run: run.id.clone(),
                stale: false,
                at_least: None,
            };
            self.record_op(5, call, Ok(run_answer(run)), Some(self.last_position()));
            let op = self.recorded.history.last_mut().unwrap();
            op.node = format!("n{}", number % u64::from(NODES) + 1);
        }
        self.recorded.setup.phases[3] = self.t;
    }

    /// Records the beginning or the end of the current attempt.
    pub(super) fn record_attempt(&mut self, run: &Run, what: AttemptEventKind, step: &str) {
        self.pass_time(1);
        self.recorded.attempt_events.push(AttemptEvent {
            t: self.t,
            worker: format!("w{}", run.worker + 1),
            pid: self.pids[run.worker],
            run: run.id.clone(),
            step: step.into(),
            attempt: run.attempt,
            fence: run.fence,
            what,
            value: None,
        });
    }

    /// Records a call to the sink. Only an idempotent sink recognizes a key that it has seen
    /// before.
    pub(super) fn call_sink(&mut self, run: &Run, step: &str, response: SinkResponse, undo: bool) {
        self.pass_time(1);
        let key = format!("ns:{}:1:{step}", run.id);
        let is_repeated = response == SinkResponse::Acted && !self.keys.insert(key.clone());
        let response = if is_repeated && self.recorded.setup.sink == "idempotent" {
            SinkResponse::Repeated
        } else {
            response
        };
        self.recorded.effects.push(Effect {
            seq: self.recorded.effects.len() as u64,
            t: self.t,
            run: run.id.clone(),
            generation: 1,
            step: step.into(),
            attempt: run.attempt,
            fence: run.fence,
            key,
            worker: format!("w{}", run.worker + 1),
            serial: run.serial * 1000 + u64::from(run.entry),
            undo,
            response,
        });
    }
}
