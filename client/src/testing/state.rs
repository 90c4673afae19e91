//! `State`: the log and the rows of a test cluster, with the leader that decides what happens next.
//!
//! There is one node, and every command is applied at once. What a command does, and which commands a leader proposes,
//! is decided by the same functions as on real nodes.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Instant,
};

use holdfast_codec::wire::offers::Offers;
use holdfast_proto::v1;
use holdfast_scheduler::{
    apply::{Applied, apply},
    commands::limits::waiter_search::AdmissibleWaiters,
    effect::Effect,
    entry::{BecomeLeader, Body, ClientCommand, Command, Entry, LeaderCommand},
    ids::{Epoch, Fence, LimitName, LogIndex, Name, NodeId, RunId, SessionId},
    large_payload,
    leader::{CommandOutcome, Input, LeaderCore, LeaseTimes, Output},
    levels,
    memory_indexes::MemoryIndexes,
    reply::Reply,
    rows::MemRows,
    time::Timestamp,
};

use super::{commits::Commits, keys::Recording, link::Link, node::Ready, traffic::Meter};

/// The number of the only partition.
pub(super) const GROUP: u32 = 1;
/// The first log entry has begun the only epoch.
const EPOCH: Epoch = Epoch(1);
/// The prefix of idempotency keys.
pub(super) const NAMESPACE: &str = "test";
/// The clock of every test cluster starts here, at 2026-01-01T00:00:00Z, so that a test does the same on every day.
const START: Timestamp = Timestamp(1_767_225_600_000);
/// The defaults of real clusters.
pub(super) const LEASE_TIMES: LeaseTimes = LeaseTimes {
    term_ms: 5_000,
    election_lease_ms: 400,
};
/// Why reading rows cannot fail.
pub(super) const READABLE: &str = "rows in memory can be read";

pub(super) struct State {
    pub(super) rows: MemRows,
    pub(super) indexes: MemoryIndexes,
    pub(super) leader: LeaderCore,
    /// The index of the last log entry.
    index: u64,
    /// The clock of the cluster. It moves only by jumps, see `time`.
    pub(super) now: Timestamp,
    /// The clock with which the leader measures the silence of workers.
    pub(super) mono_ms: u64,
    /// Counts everything that happens, except for heartbeats.
    pub(super) version: u64,
    /// The version at which the requests of workflows were last delivered.
    delivered_at: u64,
    pub(super) last_change: Instant,
    /// The runs whose results the test has requested, with the time of the first request.
    pub(super) awaited: BTreeMap<RunId, Instant>,
    /// The attempts that wait for other runs, such as for a result or a reply.
    pub(super) waiting_steps: Vec<(Fence, Ready)>,
    /// The workers that have a connection.
    pub(super) links: BTreeMap<SessionId, Link>,
    /// When the leases of workers without a connection end.
    pub(super) silent: BTreeMap<SessionId, Timestamp>,
    /// The workers that the test has started, by the id of their process.
    pub(super) processes: BTreeMap<String, ProcessState>,
    /// The workers in other processes that can crash, which for them means that their session ends.
    pub(super) outside: BTreeSet<String>,
    /// Processes that were killed, each with the id of the one that replaces it.
    pub(super) killed: Vec<(String, String)>,
    pub(super) commits: Commits,
    pub(super) recording: Recording,
    pub(super) meter: Meter,
}

/// A worker process that the test has started.
pub(super) enum ProcessState {
    Starting,
    /// It has connected, and accepts work.
    Started,
    /// The cluster has refused it for this reason.
    Refused(String),
    Killed,
}

impl State {
    pub(super) fn new() -> Self {
        let mut state = Self {
            rows: MemRows::default(),
            indexes: MemoryIndexes::default(),
            leader: LeaderCore::new(LEASE_TIMES),
            index: 0,
            now: START,
            mono_ms: 0,
            version: 0,
            delivered_at: 0,
            last_change: Instant::now(),
            awaited: BTreeMap::new(),
            waiting_steps: Vec::new(),
            links: BTreeMap::new(),
            silent: BTreeMap::new(),
            processes: BTreeMap::new(),
            outside: BTreeSet::new(),
            killed: Vec::new(),
            commits: Commits::default(),
            recording: Recording::default(),
            meter: Meter::default(),
        };
        state.apply(Body::BecomeLeader(BecomeLeader {
            node: NodeId(1),
            incarnation: Name::from_stored("test"),
            boot: Name::from_stored("test"),
            levels: (levels::FIRST, levels::NEWEST),
            anchor: START,
        }));
        state.lead(Input::BecameLeader(EPOCH));
        state.meter.pause();
        state
    }

    pub(super) fn note_change(&mut self) {
        self.version += 1;
        self.last_change = Instant::now();
    }

    fn apply(&mut self, body: Body) -> Applied {
        self.note_change();
        self.index += 1;
        let level = levels::NEWEST;
        let (index, entry) = (LogIndex(self.index), Entry { level, body });
        self.meter.count_entry(&entry);
        apply(&mut self.rows, &mut self.indexes, index, &entry).expect(READABLE)
    }

    /// Appends a command to the log and applies it. Give the effects to `lead` once the reply is sent.
    pub(super) fn append(&mut self, mut command: Command) -> (Reply, Vec<Effect>) {
        if let Command::Client(command) = &mut command {
            for part in large_payload::take_parts(command) {
                self.apply_command(Command::Client(ClientCommand::StorePart(part)));
            }
        }
        let mut applied = self.apply_command(command);
        let reply = applied.replies.pop();
        (reply.expect("each command has a reply"), applied.effects)
    }

    fn apply_command(&mut self, command: Command) -> Applied {
        self.apply(Body::Batch {
            epoch: EPOCH,
            proposed_at: self.now,
            commands: vec![command],
        })
    }

    /// The position of the last entry.
    pub(super) fn position(&self) -> v1::Position {
        v1::Position {
            group: GROUP,
            index: self.index,
            slot: 0,
        }
    }

    /// Gives an input to the leader, and does what it decides, until it has nothing left to do.
    pub(super) fn lead(&mut self, input: Input) {
        self.follow(input);
        // A request that is refused for now must not count as a change after each heartbeat.
        if self.delivered_at != self.version {
            self.deliver_requests();
            self.delivered_at = self.version;
        }
    }

    pub(super) fn follow(&mut self, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            for output in self.leader.handle_input(input, self.mono_ms, self.now) {
                match output {
                    Output::Propose { id, command } => inputs.extend(self.propose(id, command)),
                    output => self.send_output(&output),
                }
            }
        }
    }

    /// Applies a command of the leader. Returns what the leader learns from it.
    fn propose(&mut self, id: u64, mut command: LeaderCommand) -> [Input; 2] {
        let (mut effects, mut is_full) = (Vec::new(), false);
        if let LeaderCommand::AdmitWaiters(admit) = &mut command {
            let found = self.find_waiters(&admit.limit);
            is_full = found.is_full();
            let reopening = found.reopening.into_iter();
            effects.extend(reopening.map(|(limit, at)| Effect::LimitWaits { limit, at }));
            admit.waiters = found.waiters;
            if admit.waiters.is_empty() {
                let outcome = CommandOutcome::Done;
                return [Input::Effects(effects), Input::CommandDone { id, outcome }];
            }
        }
        let (reply, applied) = self.append(Command::Leader(command));
        effects.extend(applied);
        let outcome = if is_full {
            CommandOutcome::More
        } else {
            CommandOutcome::of(&reply)
        };
        [Input::Effects(effects), Input::CommandDone { id, outcome }]
    }

    /// The steps that may pass a limit now. The leader has to name them in its command.
    fn find_waiters(&self, limit: &LimitName) -> AdmissibleWaiters {
        AdmissibleWaiters::find(&self.rows, &self.indexes, limit, self.now).expect(READABLE)
    }

    /// Builds messages for workers.
    pub(super) fn offers(&self) -> Offers<'_, MemRows> {
        Offers {
            rows: &self.rows,
            group: GROUP,
            namespace: NAMESPACE,
            now: self.now,
        }
    }
}
