//! Simulated clients.
//!
//! A request without an answer has an unknown result. Clients repeat it later with the same ids.
//! They never forget what was acknowledged. A request runs in the runtime of its node, as it would
//! in the API, and ends with the process.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::Mutex;

use holdfast_node::{
    machine::{Proposal, SnapshotRows},
    partitions::Partition,
    storage::disk::Disk,
};
use holdfast_raft::{
    Freshness, GroupId,
    platform::sim::{self, Dice},
};
use holdfast_scheduler::{
    entry::{ChangeRun, ClientCommand, IfEnded, RunAction, RunOrder, Signal, Start},
    ids::{Digest, Name, RequestId, RunId},
    reply::{Rejected, Reply},
    values::run::{Mode, Run},
    views,
};

use super::{
    Bug,
    checks::{Checks, is_leader, members},
    node::Node,
    workers::run_worker,
};

/// The result of a request is unknown if there is no answer within this time.
const REQUEST_TIMEOUT_MS: u64 = 3_000;
/// A run is quarantined after this many of its workers died.
const DEAD_WORKERS_MAX: usize = 3;

/// All runs have this workflow.
pub const WORKFLOW: &str = "order";

/// A request about a run, which is given by its number.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Request {
    Start(u64),
    Signal(u64),
    /// Checks that the run exists.
    Read(u64),
    Resume(u64),
}

#[derive(Debug, Clone)]
enum Answer {
    /// The log index of the command.
    Acknowledged(u64),
    Refused,
    /// Whether a read has found the run.
    Found(bool),
    /// The answer violates an invariant.
    Violation(String),
}

type Answers = Arc<Mutex<Vec<(u64, Answer)>>>;

struct OpenRequest {
    request: Request,
    sent_ms: u64,
    /// The node and its boot number. The request ends with this process.
    process: (u64, u64),
}

pub struct Clients {
    rng: Dice,
    partitions: u32,
    /// The number of the last request.
    last_request: u64,
    /// The run that was acknowledged last.
    newest_run: Option<u64>,
    open: BTreeMap<u64, OpenRequest>,
    /// Requests that had no answer in time, with the process that got them.
    timed_out: BTreeMap<u64, (u64, u64)>,
    /// All runs that were ever requested, with the log index if a start was acknowledged.
    runs: BTreeMap<u64, Option<u64>>,
    answers: Answers,
    next_at_ms: u64,
    /// Worker, group and epoch. For a while, a group may have two leaders with their own workers.
    workers: BTreeSet<(u64, u32, u64)>,
    processes: u64,
    bug: Option<Bug>,
    pub answered: u64,
    pub acknowledged: u64,
    pub unknown: u64,
}

fn run_id(number: u64) -> RunId {
    RunId::new(&format!("r{number}")).expect("the run id is valid")
}

fn group_of(run: u64, partitions: u32) -> u32 {
    run_id(run).partition(partitions).0
}

impl Clients {
    pub fn new(seed: u64, partitions: u32, bug: Option<Bug>) -> Self {
        Self {
            rng: Dice::new(seed),
            partitions,
            last_request: 0,
            newest_run: None,
            open: BTreeMap::new(),
            timed_out: BTreeMap::new(),
            runs: BTreeMap::new(),
            answers: Answers::default(),
            next_at_ms: 0,
            workers: BTreeSet::new(),
            processes: 0,
            bug,
            answered: 0,
            acknowledged: 0,
            unknown: 0,
        }
    }

    /// Handles answers, and sends new requests if it is time.
    pub fn step(&mut self, nodes: &[Node], interval_ms: u64, burst_max: u64, checks: &mut Checks) {
        self.handle_answers(checks);
        if sim::now_ms() < self.next_at_ms {
            return;
        }
        self.next_at_ms = sim::now_ms() + self.rng.between(1, interval_ms * 2);
        for _ in 0..self.rng.between(1, burst_max) {
            self.send_random_request(nodes);
        }
    }

    pub fn handle_answers(&mut self, checks: &mut Checks) {
        let answers = std::mem::take(&mut *self.answers.lock());
        for (number, answer) in answers {
            if self.bug == Some(Bug::AnswerLost) && number == 1 {
                continue;
            }
            self.answered += 1;
            self.timed_out.remove(&number);
            let Some(open) = self.open.remove(&number) else {
                continue; // the answer came too late
            };
            match (answer, open.request) {
                (Answer::Acknowledged(index), Request::Start(run)) => {
                    self.acknowledged += 1;
                    self.runs.entry(run).or_default().get_or_insert(index);
                    self.newest_run = Some(run);
                }
                (Answer::Acknowledged(_), Request::Signal(_)) => self.acknowledged += 1,
                (Answer::Found(false), Request::Read(run)) => checks.add_violation(format!(
                    "S1: a linearizable read does not find run r{run}, which was acknowledged before"
                )),
                (Answer::Violation(description), _) => checks.add_violation(description),
                (Answer::Found(_) | Answer::Refused | Answer::Acknowledged(_), _) => {}
            }
        }
        let now_ms = sim::now_ms();
        let is_late = |open: &OpenRequest| open.sent_ms + REQUEST_TIMEOUT_MS <= now_ms;
        let late = self.open.iter().filter(|(_, open)| is_late(open));
        let late: Vec<u64> = late.map(|(number, _)| *number).collect();
        for number in late {
            let open = self.open.remove(&number);
            let open = open.map(|open| (number, open.process));
            self.timed_out.extend(open);
            self.unknown += 1;
        }
    }

    fn send_random_request(&mut self, nodes: &[Node]) {
        let new_run = self.runs.len() as u64;
        let run = match self.rng.below(100) {
            _ if new_run == 0 => new_run,
            0..55 => new_run,
            // A replica that is behind does not have the newest run yet.
            55..75 => self.newest_run.unwrap_or(0),
            _ => self.rng.below(new_run),
        };
        let is_acknowledged = self.is_acknowledged(run);
        self.runs.entry(run).or_default();
        let request = match self.rng.below(10) {
            0..4 if is_acknowledged && self.newest_run == Some(run) => Request::Read(run),
            0..2 if is_acknowledged => Request::Read(run),
            2..4 if is_acknowledged => Request::Signal(run),
            _ => Request::Start(run),
        };
        let group = group_of(run, self.partitions);
        let any_node_percent = if matches!(request, Request::Read(_)) {
            50
        } else {
            15
        };
        if let Some(at) = self.choose_node(nodes, group, any_node_percent) {
            self.send(&nodes[at], group, request);
        }
    }

    /// The leader of the group, or any running node.
    fn choose_node(&mut self, nodes: &[Node], group: u32, any_node_percent: u64) -> Option<usize> {
        let running: Vec<usize> = (0..nodes.len())
            .filter(|at| nodes[*at].process.is_some())
            .collect();
        let mut leaders = running.iter().copied();
        let leader = leaders.find(|at| is_leader(&nodes[*at], group));
        if leader.is_some() && !self.rng.chance(any_node_percent) {
            return leader;
        }
        let count = running.len() as u64;
        (count > 0).then(|| running[usize::try_from(self.rng.below(count)).unwrap_or(0)])
    }

    fn send(&mut self, node: &Node, group: u32, request: Request) {
        self.last_request += 1;
        let number = self.last_request;
        let open = OpenRequest {
            request: request.clone(),
            sent_ms: sim::now_ms(),
            process: (node.id, node.boots),
        };
        self.open.insert(number, open);
        let Some(process) = node.process.as_ref() else {
            return;
        };
        let answers = Arc::clone(&self.answers);
        let mut partitions = process.parts.partitions.all().into_iter();
        let partition = partitions.find(|partition| partition.number == group);
        let Some(partition) = partition else {
            answers.lock().push((number, Answer::Refused));
            return;
        };
        let disk = process.parts.disk.as_ref();
        if disk.is_some_and(|disk| is_refused_by_disk(disk, &request)) {
            sim::trace(&format!("client {number} {request:?}: the disk is full"));
            answers.lock().push((number, Answer::Refused));
            return;
        }
        process.runtime.spawn(async move {
            let answer = answer(&partition, &request).await;
            sim::trace(&format!("client {number} {request:?}: {answer:?}"));
            answers.lock().push((number, answer));
        });
    }

    /// Starts this many workers at each new leader.
    pub fn start_workers(&mut self, nodes: &[Node], count: u64) {
        for node in nodes {
            let Some(process) = node.process.as_ref() else {
                continue;
            };
            for partition in process.parts.partitions.all() {
                let Some(epoch) = partition.clock.epoch() else {
                    continue;
                };
                for worker in 0..count {
                    if !self.workers.insert((worker, partition.number, epoch)) {
                        continue;
                    }
                    self.processes += 1;
                    let name = format!("w{}", self.processes);
                    let disk = process.parts.disk.clone();
                    let partition = Arc::clone(&partition);
                    process
                        .runtime
                        .spawn(run_worker(partition, epoch, name, disk, self.bug));
                }
            }
        }
    }

    /// The number of runs with an acknowledged start.
    pub fn started(&self) -> usize {
        self.runs.values().flatten().count()
    }

    pub fn has_open_requests(&self) -> bool {
        !self.open.is_empty()
    }

    /// Requests that never got an answer, although their process still runs.
    pub fn find_unanswered(&self, nodes: &[Node]) -> Vec<String> {
        let is_running = |(id, boot): &(u64, u64)| {
            let mut nodes = nodes.iter();
            nodes.any(|node| node.id == *id && node.boots == *boot && node.process.is_some())
        };
        let timed_out = self.timed_out.iter();
        let unanswered = timed_out.filter(|(_, process)| is_running(process));
        unanswered
            .map(|(number, (node, _))| format!("L6: n{node} never answered request {number}"))
            .collect()
    }

    /// Starts another run at the leader of its group. Returns its number, or `None` if there is no
    /// leader.
    pub fn start_run(&mut self, nodes: &[Node]) -> Option<u64> {
        let run = self.runs.len() as u64;
        let group = group_of(run, self.partitions);
        // A leader that is cut off does not know of its successor.
        let term = |node: &&Node| {
            let partition = node
                .process
                .as_ref()?
                .parts
                .partitions
                .get(holdfast_scheduler::ids::PartitionId(group))?;
            Some(partition.replica.watch_leader().borrow().term)
        };
        let leader = nodes
            .iter()
            .filter(|node| is_leader(node, group))
            .max_by_key(term)?;
        self.runs.entry(run).or_default();
        self.send(leader, group, Request::Start(run));
        Some(run)
    }

    /// Resumes the runs that were quarantined because three of their workers died.
    ///
    /// A simulated worker ends if its Advance gets no answer or if its leader is deposed, and to
    /// the core it is then a dead process. Runs that are held for any other reason stay held, so
    /// the simulation finds them.
    pub fn resume_quarantined_runs(&mut self, nodes: &[Node]) {
        for run in self.find_runs(nodes).open {
            let has_dead_workers = run.worker_failures.suspects.len() >= DEAD_WORKERS_MAX;
            if matches!(run.mode, Mode::Quarantined { .. })
                && has_dead_workers
                && let Ok(number) = run.id.as_str().trim_start_matches('r').parse()
            {
                self.resume(nodes, number);
            }
        }
    }

    fn resume(&mut self, nodes: &[Node], run: u64) {
        let request = Request::Resume(run);
        let group = group_of(run, self.partitions);
        let is_requested = self.open.values().any(|open| open.request == request);
        if let Some(leader) = nodes.iter().find(|node| is_leader(node, group))
            && !is_requested
        {
            self.send(leader, group, request);
        }
    }

    /// Whether a start of the run was acknowledged.
    pub fn is_acknowledged(&self, run: u64) -> bool {
        self.runs.get(&run).is_some_and(Option::is_some)
    }

    /// Acknowledged runs that are missing on a member of their group.
    pub fn find_lost_runs(&self, nodes: &[Node]) -> Vec<String> {
        let mut lost = Vec::new();
        for node in nodes {
            let Some(groups) = node.groups() else {
                continue;
            };
            for replica in groups.replicas().borrow().iter() {
                if !members(nodes, replica.group()).contains(&node.id) {
                    continue; // a node that was removed gets no more entries
                }
                for (run, acknowledged) in &self.runs {
                    let group = GroupId(group_of(*run, self.partitions));
                    let Some(index) = acknowledged.filter(|_| group == replica.group()) else {
                        continue;
                    };
                    let found = replica.look(|rows| {
                        let run = views::run(&SnapshotRows(rows), &run_id(*run));
                        run.map(|run| run.is_some())
                    });
                    if !matches!(found, Ok(true)) {
                        lost.push(format!(
                            "S1: run r{run} was acknowledged at entry {index}, but is not on n{}",
                            node.id
                        ));
                    }
                }
            }
        }
        lost
    }

    /// The state of all requested runs, as the leaders of their groups have it.
    pub fn find_runs(&self, nodes: &[Node]) -> RunStates {
        let mut states = RunStates::default();
        for node in nodes {
            let Some(groups) = node.groups() else {
                continue;
            };
            for replica in groups.replicas().borrow().iter() {
                if !replica.watch_leader().borrow().is_self {
                    continue;
                }
                let group = replica.group().0;
                let is_of_group = |run: &&u64| group_of(**run, self.partitions) == group;
                for run in self.runs.keys().filter(is_of_group) {
                    let found = replica.look(|rows| views::run(&SnapshotRows(rows), &run_id(*run)));
                    match found {
                        Ok(Some(views::AnyRun::Final(_))) => states.finished += 1,
                        Ok(Some(views::AnyRun::Live(run))) => states.open.push(run),
                        Ok(None) | Err(_) => {}
                    }
                }
            }
        }
        states
    }
}

#[derive(Default)]
pub struct RunStates {
    pub finished: u64,
    pub open: Vec<Arc<Run>>,
}

/// Whether the API would refuse the request because the disk is too full.
fn is_refused_by_disk(disk: &Disk, request: &Request) -> bool {
    match request {
        Request::Start(_) => disk.verify_starts().is_err(),
        Request::Signal(_) | Request::Resume(_) => disk.verify_proposals().is_err(),
        Request::Read(_) => false,
    }
}

async fn answer(partition: &Partition, request: &Request) -> Answer {
    match request {
        Request::Read(run) => {
            let id = run_id(*run);
            let exists = move |rows: &holdfast_raft::RowSnapshot<'_>| {
                views::run(&SnapshotRows(rows), &id).map(|run| run.is_some())
            };
            match partition.replica.read(Freshness::Linear, exists).await {
                Ok((Ok(exists), _)) => Answer::Found(exists),
                Ok((Err(fault), _)) => Answer::Violation(format!("a read failed: {fault:?}")),
                Err(_) => Answer::Refused,
            }
        }
        Request::Start(run) => propose(partition, start(*run)).await,
        Request::Signal(run) => propose(partition, signal(*run)).await,
        Request::Resume(run) => propose(partition, resume(*run)).await,
    }
}

async fn propose(partition: &Partition, command: ClientCommand) -> Answer {
    match partition.replica.propose(Proposal::from(command)).await {
        Ok((Reply::Started { .. } | Reply::Done | Reply::Changed(_), position)) => {
            Answer::Acknowledged(position.index)
        }
        // No worker has connected yet, or the run has ended or has too many signals.
        Ok((
            Reply::Rejected(
                Rejected::UnknownWorkflow { .. }
                | Rejected::NotNow { .. }
                | Rejected::RunEnded { .. }
                | Rejected::SignalOverflow { .. },
            ),
            _,
        )) => Answer::Refused,
        Ok((Reply::Rejected(Rejected::NoSuchRun(run)), _)) => Answer::Violation(format!(
            "S1: a command does not find run {run}, which was acknowledged"
        )),
        Ok((reply, _)) => Answer::Violation(format!("a client got the reply {reply:?}")),
        Err(_) => Answer::Refused,
    }
}

fn start(run: u64) -> ClientCommand {
    let input = Bytes::from(format!("{{\"order\":{run}}}"));
    ClientCommand::Start(Start {
        run: run_id(run),
        workflow: Name::from_stored(WORKFLOW),
        digest: Digest(run + 1),
        value_digest: None,
        input,
        at: None,
        timeout: None,
        if_ended: IfEnded::ReturnResult,
        signal: None,
        attributes: Vec::new(),
        warnings: Vec::new(),
        parent: None,
        request: None,
        order: RunOrder::default(),
    })
}

fn signal(run: u64) -> ClientCommand {
    ClientCommand::Signal(Signal {
        run: run_id(run),
        name: Name::from_stored("go"),
        id: RequestId::new("s1").expect("the request id is valid"),
        payload: Bytes::from_static(b"true"),
    })
}

fn resume(run: u64) -> ClientCommand {
    RunAction::Resume.command(ChangeRun {
        run: run_id(run),
        reason: "the faults killed its workers".to_owned(),
        request: RequestId::new("resume").expect("the request id is valid"),
        choice: None,
    })
}
