//! Generates a random history of one group: all commands of the core, in any order.
//!
//! Most commands are chosen to fit the current rows. Some are late, repeated, too large or invalid
//! on purpose. Nothing is checked here.

mod calling_workers;
mod capacities;
mod client_commands;
mod entities;
mod history;
mod invalid_commands;
mod limits;
mod maps;
mod overlaps;
mod payloads;
mod requests;
mod schedules;
mod second_part;
mod streams;
pub(super) mod worker_commands;

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use holdfast_scheduler::{
    apply::Applied,
    commands::limits::stopping_attempts,
    effect::{Effect, Needs},
    entry::{
        Advance, Attach, Audited, BecomeLeader, Body, ClientCommand, CollectExpiredRuns, Command,
        Emit, Entry, ExpireLeases, GrantLease, LeaderCommand, Requester, RunAction, SendRequest,
        Work, WorkflowCutoff,
    },
    ids::{
        Epoch, Fence, LimitName, Name, NodeId, ProcessId, Protocol, RequestId, RunId, SessionId,
        StepKey, Version,
    },
    large_payload, levels,
    reply::Reply,
    rows::{Key, RetentionClass, Row, TypedRows},
    time::{Millis, Timestamp},
    values::run::{PartitionRow, Run},
};

use super::{
    Event, History,
    coverage::Milestone,
    group::Group,
    node_events::{NodeSimulator, ProposalId, proposal_result},
    nodes::NodeEvent,
    swarm::{Action, Swarm},
    violation::Violation,
};
use crate::dice::Dice;

const LIMITS: [&str; 2] = ["api", "erp"];
const SIGNALS: [&str; 2] = ["go", "stop"];
/// A workflow that few workers register, and for which child runs wait until then.
pub(super) const LATE_WORKFLOW: &str = "late";
/// The number of ids that usually belong to child runs.
const CHILD_IDS: u64 = 4;
/// One byte more than a payload may have.
static LARGE_PAYLOAD: [u8; 256 * 1024 + 1] = [b'x'; 256 * 1024 + 1];
/// How many commands and leases are remembered, to be used again later.
const MEMORY_MAX: usize = 8;
/// The maximum number of commands in an entry, as in production.
pub(super) const COMMANDS_MAX: u32 = 512;

/// A history, and what is needed to continue it.
#[derive(Debug)]
pub struct Generator {
    pub(super) dice: Dice,
    pub(super) swarm: Swarm,
    pub(super) history: History,
    /// The group clock.
    pub(super) now: Timestamp,
    pub(super) epoch: Epoch,
    /// When each limit may admit waiting steps, as leaders learn it from effects.
    pub(super) next_admissions: BTreeMap<LimitName, Timestamp>,
    /// If there is one, the scheduling code of leaders proposes the leader's commands.
    nodes: Option<NodeSimulator>,
    requests: u64,
    processes: u64,
    tokens: u128,
    last_advance: Option<Advance>,
    recent_commands: Vec<ClientCommand>,
    old_leases: Vec<(Work, Fence)>,
    is_in_second_part: bool,
    has_capacities: bool,
    events: overlaps::Events,
    entities: entities::Entities,
    sent_requests: Vec<SendRequest>,
    sent_batches: Vec<Emit>,
    /// The number of all batches, which gives each its own piece.
    batches: u64,
    batches_of_attempts: BTreeMap<Fence, u32>,
}

impl Generator {
    pub fn new(mut dice: Dice, swarm: Swarm, group: Group) -> Self {
        let nodes = swarm.has_leaders.then(|| NodeSimulator::new(&mut dice));
        Self {
            dice,
            swarm,
            history: History::new(group),
            now: Timestamp(1_000_000),
            epoch: Epoch(0),
            next_admissions: BTreeMap::new(),
            nodes,
            requests: 0,
            processes: 0,
            tokens: 0,
            last_advance: None,
            recent_commands: Vec::new(),
            old_leases: Vec::new(),
            is_in_second_part: false,
            has_capacities: false,
            events: overlaps::Events::default(),
            entities: entities::Entities::default(),
            sent_requests: Vec::new(),
            sent_batches: Vec::new(),
            batches: 0,
            batches_of_attempts: BTreeMap::new(),
        }
    }

    pub(super) fn group(&self) -> &Group {
        &self.history.group
    }

    /// The attempts that keep places at limits until they have stopped.
    pub(super) fn stopping_attempts(&self) -> Vec<Fence> {
        let attempts = stopping_attempts::all(self.group().rows()).unwrap_or_default();
        attempts.into_iter().map(|(fence, _)| fence).collect()
    }

    /// What the replicas have agreed on.
    fn partition_row(&self) -> PartitionRow {
        let stored = self.group().rows().partition().ok().flatten();
        stored.unwrap_or_default()
    }

    /// Creates a leader and a worker.
    pub fn begin(&mut self) -> Result<(), Violation> {
        self.change_leader()?;
        self.apply_client_command(ClientCommand::Attach(attach("p0", None)))?;
        Ok(())
    }

    fn change_leader(&mut self) -> Result<(), Violation> {
        let drift = Millis(self.dice.below(500));
        if let Some(nodes) = &mut self.nodes {
            let mut events = nodes.create_nodes();
            events.extend(nodes.depose_leader(&self.history, &mut self.dice));
            self.play_node_events(events)?;
        }
        let (node, anchor) = match &mut self.nodes {
            Some(nodes) => nodes.choose_leader(&mut self.dice, self.now),
            None if self.dice.chance(30) => (NodeId(1), Timestamp(self.now.0 - drift.0)),
            None => (NodeId(1), self.now.after(drift)),
        };
        let body = Body::BecomeLeader(BecomeLeader {
            node,
            incarnation: name("i"),
            boot: name(&format!("b{node}")),
            levels: (levels::FIRST, levels::NEWEST),
            anchor,
        });
        self.now = self.now.max(anchor);
        self.epoch = Epoch(self.group().next_index().0);
        self.apply(body, None)?;
        Ok(())
    }

    /// Applies an entry, and remembers from its effects what a leader would have to know.
    fn apply(&mut self, body: Body, panic_choice: Option<u64>) -> Result<Arc<Applied>, Violation> {
        let index = self.group().next_index();
        let level = levels::NEWEST;
        let applied = self.history.play(Event::Apply {
            index,
            entry: Arc::new(Entry { level, body }),
            panic_choice,
        })?;
        self.now = self.now.max(self.partition_row().clock); // it may have jumped
        for effect in &applied.effects {
            if let Effect::LeaseBegan {
                work: Work::Run(run),
                ..
            } = effect
            {
                self.note_offer(run);
            }
            match effect {
                Effect::LimitWaits { limit, at } => {
                    let next = self.next_admissions.entry(limit.clone()).or_insert(*at);
                    *next = (*next).min(*at);
                }
                Effect::LeaseBegan { work, fence, .. } if self.dice.chance(30) => {
                    remember(&mut self.old_leases, (work.clone(), *fence));
                }
                _ => {}
            }
        }
        Ok(applied)
    }

    /// Applies these commands in one entry, in the current epoch and at the current time.
    pub(super) fn apply_commands(
        &mut self,
        commands: Vec<Command>,
    ) -> Result<Vec<Reply>, Violation> {
        let body = Body::Batch {
            epoch: self.epoch,
            proposed_at: self.now,
            commands,
        };
        let panics = self.dice.chance_per_mille(self.swarm.panics_per_mille);
        let panic_choice = panics.then(|| self.dice.next_u64());
        Ok(self.apply(body, panic_choice)?.replies.clone())
    }

    fn apply_command(&mut self, command: Command) -> Result<Reply, Violation> {
        let reply = self.apply_commands(vec![command])?.pop();
        reply.ok_or_else(|| Violation::new("harness", "a command got no reply"))
    }

    pub(super) fn apply_client_command(
        &mut self,
        command: ClientCommand,
    ) -> Result<Reply, Violation> {
        self.apply_command(Command::Client(command))
    }

    pub(super) fn apply_leader_command(
        &mut self,
        command: LeaderCommand,
    ) -> Result<Reply, Violation> {
        self.apply_command(Command::Leader(command))
    }

    /// Adds the next random entry to the history, with what happens before and after it.
    pub fn add_entry(&mut self) -> Result<(), Violation> {
        if self.dice.chance(60) {
            let is_long = self.dice.chance(5);
            let end = if is_long {
                200_000
            } else {
                self.swarm.clock_step_ms
            };
            let time = Millis(self.dice.below(end));
            self.pass_time(time)?;
        }
        if self.dice.chance_per_mille(self.swarm.restarts_per_mille) {
            self.history.play(Event::Restart)?;
        }
        if self
            .dice
            .chance_per_mille(self.swarm.leader_changes_per_mille)
        {
            return self.change_leader();
        }
        if self.swarm.has_deletions() && self.dice.chance(4) {
            // Alone in its entry, because the invariants see only what an entry leaves behind.
            let delete = Command::Client(RunAction::Delete.command(self.change()));
            let delete = self.sometimes_audited(delete);
            return self.apply_commands(vec![delete]).map(drop);
        }
        let (count, mut commands) = if self.is_in_second_part {
            (0, self.commands_of_second_part())
        } else if self.sends_events() {
            (0, self.commands_with_events())
        } else if self.has_entities() {
            (0, vec![self.next_remembered_command()])
        } else {
            (self.next_command_count(), Vec::new())
        };
        let mut proposed = Vec::new();
        self.add_proposals(&mut proposed, &mut commands)?;
        while (commands.len() as u64) < count {
            commands.push(self.next_remembered_command());
        }
        if self.announce(&commands)? {
            self.add_proposals(&mut proposed, &mut commands)?;
        }
        let replies = self.apply_random_entry(commands)?;
        for (id, position) in proposed {
            let event = proposal_result(id, Some(&replies[position]));
            self.history.play(Event::Node(event))?;
        }
        self.apply_late_proposals()
    }

    fn next_command_count(&mut self) -> u64 {
        let max = u64::from(self.swarm.commands_max);
        if max == u64::from(COMMANDS_MAX) && self.dice.chance(60) {
            100 + self.dice.below(413)
        } else {
            1 + self.dice.below(max)
        }
    }

    /// Applies an entry, sometimes with an old epoch and an old time.
    fn apply_random_entry(&mut self, commands: Vec<Command>) -> Result<Vec<Reply>, Violation> {
        if !self
            .dice
            .chance_per_mille(self.swarm.wrong_epochs_per_mille)
        {
            return self.apply_commands(commands);
        }
        let body = Body::Batch {
            epoch: Epoch(self.epoch.0.saturating_sub(1)),
            proposed_at: Timestamp(*self.dice.pick(&[0, self.now.0 - 1_000])),
            commands,
        };
        Ok(self.apply(body, None)?.replies.clone())
    }

    /// Adds the proposals of the leader to an entry, and remembers their positions.
    fn add_proposals(
        &mut self,
        proposed: &mut Vec<(ProposalId, usize)>,
        commands: &mut Vec<Command>,
    ) -> Result<(), Violation> {
        for (id, command) in self.proposals()? {
            let is_repeated = proposed.iter().any(|(earlier, _)| *earlier == id);
            if !is_repeated && commands.len() < COMMANDS_MAX as usize {
                proposed.push((id, commands.len()));
                commands.push(Command::Leader(command));
            }
        }
        Ok(())
    }

    /// Reports some of the commands that start or wake runs to the leader before their entry is applied. Returns
    /// whether the leader may add proposals for them to the entry.
    fn announce(&mut self, commands: &[Command]) -> Result<bool, Violation> {
        let mut events = Vec::new();
        for command in commands.iter().filter_map(Command::of_client) {
            let nodes = self.nodes.as_ref();
            let event = nodes.and_then(|nodes| nodes.proposing(command, self.group().rows()));
            events.extend(event.filter(|_| self.dice.chance(60)));
        }
        let has_events = !events.is_empty();
        self.play_node_events(events)?;
        Ok(has_events && self.dice.chance(50))
    }

    /// Applies what a deposed leader still proposes, if there is one.
    fn apply_late_proposals(&mut self) -> Result<(), Violation> {
        let Some(nodes) = &mut self.nodes else {
            return Ok(());
        };
        let late = nodes.late_proposals(&self.history, &mut self.dice);
        let Some((epoch, commands, events)) = late else {
            return Ok(());
        };
        if !commands.is_empty() {
            self.reach(Milestone::LateProposal);
            let body = Body::Batch {
                epoch,
                proposed_at: self.now,
                commands: commands.into_iter().map(Command::Leader).collect(),
            };
            self.apply(body, None)?;
        }
        self.play_node_events(events)
    }

    /// Ends the faults of nodes and workers.
    pub(super) fn heal_nodes(&mut self) -> Result<(), Violation> {
        let events = self.nodes.as_mut().map(NodeSimulator::heal);
        self.play_node_events(events.unwrap_or_default())
    }

    fn play_node_events(&mut self, events: Vec<NodeEvent>) -> Result<(), Violation> {
        for event in events {
            self.history.play(Event::Node(event))?;
        }
        Ok(())
    }

    pub(super) fn pass_time(&mut self, time: Millis) -> Result<(), Violation> {
        let Some(nodes) = &mut self.nodes else {
            self.now = self.now.after(time);
            return Ok(());
        };
        let sessions = sessions(&self.history.group);
        let events = nodes.pass_time(time, &sessions, &mut self.dice);
        self.play_node_events(events)?;
        self.now = self.history.nodes.now().max(self.now);
        Ok(())
    }

    /// The proposals of the leader that are neither delayed nor lost.
    pub(super) fn proposals(&mut self) -> Result<Vec<(ProposalId, LeaderCommand)>, Violation> {
        let Some(nodes) = &self.nodes else {
            return Ok(Vec::new());
        };
        let (proposals, lost) = nodes.proposals(&self.history, &mut self.dice);
        if !lost.is_empty() {
            self.reach(Milestone::ProposalLost);
        }
        self.play_node_events(lost)?;
        Ok(self.add_times(proposals))
    }

    pub(super) fn has_leaders(&self) -> bool {
        self.nodes.is_some()
    }

    /// The next command, which may be repeated later.
    fn next_remembered_command(&mut self) -> Command {
        let command = self.next_command();
        if let Some(command) = command.of_client()
            && self.dice.chance(30)
        {
            remember(&mut self.recent_commands, command.clone());
        }
        command
    }

    fn next_command(&mut self) -> Command {
        if self.has_capacities && self.dice.chance(5) {
            return Command::Client(self.set_share());
        }
        if self.swarm.has_schedules() && !self.has_entities() && self.dice.chance(15) {
            let command = self.schedule_command();
            return self.sometimes_audited(command);
        }
        let action = self.swarm.next_action(&mut self.dice);
        // If there is a leader, most of these commands come from its scheduling code.
        let is_allowed = !self.has_leaders() || self.dice.chance(10);
        let command = match action {
            Action::GrantLease if is_allowed => self.grant().map(Command::Leader),
            Action::Fire if is_allowed => Some(Command::Leader(self.fire_due())),
            Action::AdmitWaiters if is_allowed => Some(Command::Leader(self.admit())),
            Action::GrantLease | Action::Fire | Action::AdmitWaiters => None,
            Action::CollectExpiredRuns => Some(Command::Leader(self.collect())),
            Action::Repair if self.swarm.looks_back() && self.now.0.is_multiple_of(2) => {
                Some(self.look_back())
            }
            Action::Repair if self.swarm.has_limit_families() => {
                Some(Command::Leader(self.tidy_limits()))
            }
            Action::Repair if self.now.0.is_multiple_of(3) => {
                Some(Command::Leader(self.jump_clock()))
            }
            Action::Repair => Some(Command::Leader(LeaderCommand::Repair(self.random_run()))),
            Action::ExpireLease => self.expire_lease().map(Command::Leader),
            Action::ExpireSession => Some(Command::Leader(LeaderCommand::ExpireLeases(
                ExpireLeases::Session {
                    session: self.random_session(),
                    max_runs: 1 + self.dice.below_u32(3),
                },
            ))),
            Action::Advance => {
                let advance = self.advance();
                advance.map(|advance| Command::Client(ClientCommand::Advance(advance)))
            }
            Action::Report => {
                let report = self.report();
                report.map(|report| Command::Client(ClientCommand::Report(report)))
            }
            Action::Repeat => self.repeat().map(Command::Client),
            Action::OldFence => self.command_with_old_fence().map(Command::Client),
            Action::Invalid => Some(Command::Client(self.invalid_command())),
            other => Some(Command::Client(self.client_command(other))),
        };
        let command = command.unwrap_or_else(|| Command::Client(self.fallback_command()));
        self.sometimes_audited(command)
    }

    /// Adds a requester to some commands. The dice do not decide this, so that fewer seeds change
    /// their meaning.
    fn sometimes_audited(&self, command: Command) -> Command {
        match command {
            Command::Client(command) if self.requests.is_multiple_of(8) => {
                let requester = Requester {
                    by: "ada".to_owned(),
                    from: String::new(),
                };
                Command::Audited(Audited { requester, command })
            }
            other => other,
        }
    }

    /// A command that is always possible, for actions that find nothing to do.
    fn fallback_command(&mut self) -> ClientCommand {
        let action = match self.dice.below(10) {
            0..5 => Action::Start,
            5..7 => Action::Signal,
            7..9 => Action::Resume,
            _ => Action::Noop,
        };
        self.client_command(action)
    }

    fn repeat(&mut self) -> Option<ClientCommand> {
        self.reach(Milestone::RepeatedCommand);
        self.dice.choose(&self.recent_commands).cloned()
    }

    pub(super) fn reach(&mut self, milestone: Milestone) {
        self.history.group.coverage.reach(milestone);
    }

    pub(super) fn open_runs(&self) -> Vec<Arc<Run>> {
        let first = Key::Run(RunId::from_stored(""));
        let rows = self.group().rows().iter_from(&first);
        let runs = rows.map_while(|(_, row)| match row {
            Row::Run(run) => Some(run.clone()),
            _ => None,
        });
        runs.collect()
    }

    fn random_run(&mut self) -> RunId {
        if self.swarm.has_children() && self.dice.chance(40) {
            return RunId::from_stored(&format!("c{}", self.dice.below(CHILD_IDS)));
        }
        run_id(self.dice.below(self.swarm.run_ids))
    }

    fn random_session(&mut self) -> SessionId {
        let sessions = sessions(&self.history.group);
        let session = self.dice.choose(&sessions);
        session.map_or_default(|(id, _)| *id)
    }

    /// A request id that no other command has.
    pub(super) fn unique_request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId::from_stored(&format!("end-{}", self.requests))
    }

    /// A request id that is sometimes the last one again.
    fn request(&mut self) -> RequestId {
        if !self.dice.chance(10) {
            self.requests += 1;
        }
        RequestId::from_stored(&format!("q{}", self.requests))
    }

    fn grant(&mut self) -> Option<LeaderCommand> {
        let ready = self.history.group.indexes().ready.work();
        let (work, ready) = ready.iter().nth(self.dice.index(ready.len()))?;
        let needs = ready.class.needs.clone();
        let session = match needs {
            Needs::Session(session) => session,
            Needs::Workflow(..) | Needs::Step { .. } => self.random_session(),
        };
        Some(LeaderCommand::GrantLease(GrantLease {
            work,
            session,
            free_slots: self.dice.below_u32(4),
        }))
    }

    /// Fires what is due now, or sometimes what will be due later.
    fn fire_due(&mut self) -> LeaderCommand {
        let ahead = Millis(if self.dice.chance(10) { 5_000 } else { 0 });
        LeaderCommand::FireDue {
            up_to: self.now.after(ahead),
            max_runs: 1 + self.dice.below_u32(3),
        }
    }

    /// Moves the clock ahead, as after a suspend, or sometimes nowhere.
    fn jump_clock(&mut self) -> LeaderCommand {
        let by = Millis(*self.dice.pick(&[0, 1_000, 60_000, 600_000]));
        LeaderCommand::JumpClock(self.now.after(by))
    }

    /// Collects runs that ended a while ago, or sometimes all that have ended. The limits may also
    /// be in the future.
    fn collect(&mut self) -> LeaderCommand {
        let now = self.partition_row().steady_clock();
        let has_own_retention = self.swarm.has_deletions();
        let mut before = || {
            let ago_ms = [0, 5_000, 60_000, 600_000][self.dice.index(3)];
            let before = Timestamp(now.0.saturating_sub(ago_ms));
            before.after(Millis(if self.dice.chance(5) { 5_000 } else { 0 }))
        };
        let (completed, failed, ids) = (before(), before(), before());
        let classes = [
            RetentionClass::Completed,
            RetentionClass::Failed,
            RetentionClass::Id,
        ];
        let classes = classes.into_iter().filter(|_| has_own_retention);
        let of_workflows = classes.map(|class| WorkflowCutoff {
            class,
            workflow: name("order"),
            before: before(),
        });
        LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
            completed_before: completed,
            failed_before: failed,
            ids_before: ids,
            of_workflows: of_workflows.collect(),
            max_runs: 1 + self.dice.below_u32(3),
        })
    }

    fn expire_lease(&mut self) -> Option<LeaderCommand> {
        Some(LeaderCommand::ExpireLeases(match self.random_lease()? {
            (Work::Run(run), fence) => ExpireLeases::Drive { run, fence },
            (work, fence) => ExpireLeases::Attempt { work, fence },
        }))
    }

    fn random_lease(&mut self) -> Option<(Work, Fence)> {
        let leases = self.history.group.indexes().leases.values();
        let leases = leases.flat_map(BTreeMap::values);
        let mut leases: Vec<_> = leases
            .map(|(work, lease)| (lease.session, work.clone(), lease.fence))
            .collect();
        leases.sort(); // the meaning of seeds depends on this order
        let (_, work, fence) = self.dice.choose(&leases)?;
        Some((work.clone(), *fence))
    }
}

fn remember<T>(memory: &mut Vec<T>, value: T) {
    if memory.len() == MEMORY_MAX {
        memory.remove(0);
    }
    memory.push(value);
}

/// All sessions with the processes of their workers.
fn sessions(group: &Group) -> Vec<(SessionId, ProcessId)> {
    let rows = group.rows().iter_from(&Key::Session(SessionId(0)));
    let sessions = rows.map_while(|(key, row)| match (key, row) {
        (Key::Session(id), Row::Session(session)) => Some((*id, session.process.clone())),
        _ => None,
    });
    sessions.collect()
}

pub(super) fn name(text: &str) -> Name {
    Name::from_stored(text)
}

pub(super) fn payload(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn limit_name(text: &str) -> LimitName {
    LimitName::from_stored(text)
}

fn run_id(number: u64) -> RunId {
    RunId::from_stored(&format!("r{number}"))
}

fn step_key(number: u32) -> StepKey {
    StepKey {
        scope: "0".into(),
        name: format!("op{number}").as_str().into(),
        occurrence: 0,
    }
}

/// Attaches a worker that can run everything. Whether it speaks the first or the newest protocol
/// depends on the length of its name.
pub(super) fn attach(process: &str, session: Option<SessionId>) -> Attach {
    let steps = ["charge", "refund", "find"];
    let is_new = process.len().is_multiple_of(2);
    Attach {
        session,
        process: ProcessId::from_stored(process),
        worker: name(process),
        queue: name("q"),
        workflows: (1..=2).map(|v| (name("order"), Version(v))).collect(),
        shapes: Vec::new(),
        steps: steps.map(name).to_vec(),
        limits: vec![limits::declared_by(process)],
        slots: 10,
        capacity: None,
        protocol: if is_new {
            large_payload::PROTOCOL
        } else {
            Protocol::FIRST
        },
        entities: Vec::new(),
        build: is_new.then(|| name("4f2a1c")),
    }
}
