//! Runs the scheduling code of leaders on several nodes, and checks what it does.
//!
//! Every node gets the effects of all applied entries, and events from its workers. This is what
//! has to hold:
//!
//! - A node echoes a heartbeat only if it leads, was acknowledged by a quorum lately, and has not
//!   proposed to expire the session.
//! - A session expires only after a silent lease term.
//! - A node sends nothing to a session without an open stream.
//! - A node knows the same ready work, leases, sessions and times of schedules as the rows.
//! - A leader leaves no work waiting while a worker that could do it has room.

mod room;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use holdfast_scheduler::{
    effect::Effect,
    entry::{ExpireLeases, LeaderCommand},
    ids::{Epoch, Name, NodeId, RunId, SessionId},
    leader::{CommandOutcome, Input, LeaderCore, LeaderView, LeaseTimes, Output},
    memory_indexes::MemoryIndexes,
    rows::{Fault, Key, MemRows, Row},
    schedules,
    time::{Millis, Timestamp},
    values::run::{Run, Session},
};

use super::{
    coverage::{Coverage, Milestone},
    violation::{Violation, require},
};

/// The default settings of a cluster.
pub const LEASE_TIMES: LeaseTimes = LeaseTimes {
    term_ms: 5_000,
    election_lease_ms: 400,
};

/// An event on a node that is not an entry. Nodes are numbered from 0.
#[derive(Debug, Clone)]
pub enum NodeEvent {
    /// Creates this many nodes.
    Create(u32),
    /// Sets the monotonic clock of a node.
    Time {
        node: usize,
        mono_ms: u64,
    },
    /// Lets a node look at its timers.
    Tick {
        node: usize,
    },
    StreamOpened {
        node: usize,
        session: SessionId,
    },
    StreamClosed {
        node: usize,
        session: SessionId,
    },
    Heartbeat {
        node: usize,
        session: SessionId,
        number: u64,
        /// How long ago a quorum acknowledged the node.
        ack_age_ms: u64,
    },
    /// A worker accepts this much work, counted from the beginning of its stream.
    Credit {
        node: usize,
        session: SessionId,
        total: u64,
    },
    /// A worker asks for this many steps, and names none of the leases that it has.
    Polled {
        node: usize,
        session: SessionId,
        steps: u64,
    },
    /// The result of a command that the node has proposed.
    Proposed {
        node: usize,
        id: u64,
        outcome: CommandOutcome,
    },
    /// The start of a run was proposed.
    Starting {
        node: usize,
        run: RunId,
        workflow: Name,
    },
    /// A signal or an answer was proposed for which this run waits.
    Waking {
        node: usize,
        run: Arc<Run>,
    },
    /// The node applies no entries from now on.
    FallBehind {
        node: usize,
    },
    /// The node applies the entries that it has missed.
    CatchUp {
        node: usize,
    },
}

impl NodeEvent {
    fn node(&self) -> usize {
        match self {
            Self::Create(_) => usize::MAX,
            Self::Time { node, .. }
            | Self::Tick { node }
            | Self::StreamOpened { node, .. }
            | Self::StreamClosed { node, .. }
            | Self::Heartbeat { node, .. }
            | Self::Credit { node, .. }
            | Self::Polled { node, .. }
            | Self::Proposed { node, .. }
            | Self::Starting { node, .. }
            | Self::Waking { node, .. }
            | Self::FallBehind { node }
            | Self::CatchUp { node } => *node,
        }
    }

    /// The event as an input of the scheduling code, if it is one.
    fn input(&self) -> Option<Input> {
        Some(match self.clone() {
            Self::Create(_)
            | Self::Time { .. }
            | Self::FallBehind { .. }
            | Self::CatchUp { .. } => return None,
            Self::Tick { .. } => Input::Tick,
            Self::StreamOpened { session, .. } => Input::StreamOpened(session),
            Self::StreamClosed { session, .. } => Input::StreamClosed(session),
            Self::Heartbeat {
                session,
                number,
                ack_age_ms,
                ..
            } => Input::Heartbeat {
                session,
                number,
                ack_age_ms,
            },
            Self::Credit { session, total, .. } => Input::Credit {
                session,
                drives: total,
                steps: total,
            },
            Self::Polled { session, steps, .. } => Input::Polled {
                session,
                held: Vec::new(),
                steps,
            },
            Self::Proposed { id, outcome, .. } => Input::CommandDone { id, outcome },
            Self::Starting { run, workflow, .. } => Input::RunStarting { run, workflow },
            Self::Waking { run, .. } => Input::RunWaking(run),
        })
    }
}

#[derive(Debug, Default)]
pub struct Nodes {
    nodes: Vec<Node>,
}

/// A node, with what is known about its sessions.
#[derive(Debug)]
pub struct Node {
    boot: String,
    leader_core: LeaderCore,
    mono_ms: u64,
    /// The group clock and the monotonic clock when the node became leader.
    leads_since: Option<(Timestamp, u64)>,
    is_behind: bool,
    missed_effects: VecDeque<Vec<Effect>>,
    /// The proposed commands without a result.
    pub proposals: BTreeMap<u64, LeaderCommand>,
    streams: BTreeSet<SessionId>,
    /// When each session last showed a sign of life, on the monotonic clock.
    last_signs_of_life: BTreeMap<SessionId, u64>,
    /// The sessions that the node has proposed to expire.
    expiring: BTreeSet<SessionId>,
    /// The sessions that have ended, although they may still have leases.
    ended: BTreeSet<SessionId>,
    grants: room::PossibleGrants,
}

impl Nodes {
    pub fn get(&self, node: usize) -> Option<&Node> {
        self.nodes.get(node)
    }

    /// The group clock of the leader, or 0 if there is none.
    pub fn now(&self) -> Timestamp {
        let nodes = self.nodes.iter().filter(|node| !node.is_behind);
        nodes.map(Node::now).max().unwrap_or_default()
    }

    pub fn play(
        &mut self,
        event: &NodeEvent,
        rows: &MemRows,
        indexes: &MemoryIndexes,
        coverage: &mut Coverage,
    ) -> Result<(), Violation> {
        if let NodeEvent::Create(count) = event {
            let ids = (1..=*count).map(|id| NodeId(u64::from(id)));
            self.nodes = ids.map(Node::new).collect();
            return Ok(());
        }
        let Some(node) = self.nodes.get_mut(event.node()) else {
            return Ok(());
        };
        match event {
            NodeEvent::Time { mono_ms, .. } => node.mono_ms = node.mono_ms.max(*mono_ms),
            NodeEvent::FallBehind { .. } => node.is_behind = true,
            NodeEvent::CatchUp { .. } => {
                node.is_behind = false;
                node.apply_missed(rows, coverage)?;
                node.check_view(rows, indexes)?;
            }
            _ => {
                if matches!(
                    event,
                    NodeEvent::StreamOpened { .. } | NodeEvent::Proposed { .. }
                ) {
                    // A real node also applies everything before it accepts a stream, and it learns the result of a
                    // command by applying it. A deposed leader that is elected again may still be behind.
                    node.apply_missed(rows, coverage)?;
                }
                if let Some(input) = event.input() {
                    node.receive(event, input, coverage)?;
                }
                if matches!(event, NodeEvent::Tick { .. }) {
                    node.check_room(rows, indexes, coverage)?;
                }
            }
        }
        Ok(())
    }

    /// Gives the effects of an entry to every node. Nodes that are behind get them later.
    pub fn apply(
        &mut self,
        effects: &[Effect],
        rows: &MemRows,
        indexes: &MemoryIndexes,
        coverage: &mut Coverage,
    ) -> Result<(), Violation> {
        for node in &mut self.nodes {
            if node.is_behind {
                node.missed_effects.push_back(effects.to_vec());
            } else {
                node.apply(effects.to_vec(), rows, coverage)?;
                node.check_view(rows, indexes)?;
            }
        }
        Ok(())
    }

    /// Lets every node rebuild its view from the rows, as after a restart.
    pub fn rebuild(
        &mut self,
        rows: &MemRows,
        indexes: &MemoryIndexes,
        coverage: &mut Coverage,
    ) -> Result<(), Violation> {
        for node in self.nodes.iter_mut().filter(|node| !node.is_behind) {
            let sessions = sessions(rows);
            for session in &sessions {
                node.record_sign_of_life(session.id);
            }
            let schedules = schedule_times(rows)?;
            let view = LeaderView::rebuild(indexes, &sessions, schedules);
            let view = Box::new(view);
            node.step(Input::Rebuild { view, sessions }, None, coverage)?;
        }
        Ok(())
    }
}

impl Node {
    fn new(id: NodeId) -> Self {
        Self {
            boot: format!("b{id}"),
            leader_core: LeaderCore::new(LEASE_TIMES),
            mono_ms: 0,
            leads_since: None,
            is_behind: false,
            missed_effects: VecDeque::new(),
            proposals: BTreeMap::new(),
            streams: BTreeSet::new(),
            last_signs_of_life: BTreeMap::new(),
            expiring: BTreeSet::new(),
            ended: BTreeSet::new(),
            grants: room::PossibleGrants::default(),
        }
    }

    /// The epoch in which the node leads.
    pub fn epoch(&self) -> Option<Epoch> {
        self.leader_core.epoch()
    }

    /// The group clock, or 0 if the node does not lead.
    fn now(&self) -> Timestamp {
        let now = |(clock, mono_ms): (Timestamp, u64)| clock.after(Millis(self.mono_ms - mono_ms));
        self.leads_since.map_or_default(now)
    }

    fn record_sign_of_life(&mut self, session: SessionId) {
        self.last_signs_of_life.insert(session, self.mono_ms);
    }

    fn receive(
        &mut self,
        event: &NodeEvent,
        input: Input,
        coverage: &mut Coverage,
    ) -> Result<(), Violation> {
        match event {
            NodeEvent::StreamOpened { session, .. } => {
                self.streams.insert(*session);
                let last = self.last_signs_of_life.entry(*session).or_default();
                *last = self.mono_ms.max(*last);
            }
            NodeEvent::StreamClosed { session, .. } => {
                self.streams.remove(session);
            }
            NodeEvent::Polled { session, .. } => {
                coverage.reach(Milestone::Polled);
                self.streams.insert(*session); // the answer to the poll takes the place of a stream
            }
            NodeEvent::Proposed { id, .. } => {
                self.proposals.remove(id);
            }
            _ => {}
        }
        self.grants.observe(event, self.mono_ms);
        self.step(input, Some(event), coverage)
    }

    fn apply_missed(&mut self, rows: &MemRows, coverage: &mut Coverage) -> Result<(), Violation> {
        for effects in std::mem::take(&mut self.missed_effects) {
            self.apply(effects, rows, coverage)?;
        }
        Ok(())
    }

    fn apply(
        &mut self,
        effects: Vec<Effect>,
        rows: &MemRows,
        coverage: &mut Coverage,
    ) -> Result<(), Violation> {
        let mut batch = Vec::new();
        let mut ended = Vec::new();
        for effect in effects {
            match effect {
                Effect::EpochStarted { epoch, boot } => {
                    let effects = std::mem::take(&mut batch);
                    self.step(Input::Effects(effects), None, coverage)?;
                    self.begin_epoch(Epoch(epoch), boot.as_str(), rows, coverage)?;
                    continue;
                }
                Effect::SessionAttached { session, .. } => {
                    self.record_sign_of_life(session);
                    self.ended.remove(&session);
                }
                Effect::SessionEnded(session) => {
                    self.ended.insert(session);
                    ended.push(session);
                }
                _ => {}
            }
            batch.push(effect);
        }
        self.step(Input::Effects(batch), None, coverage)?;
        for session in ended {
            self.streams.remove(&session);
        }
        Ok(())
    }

    fn begin_epoch(
        &mut self,
        epoch: Epoch,
        boot: &str,
        rows: &MemRows,
        coverage: &mut Coverage,
    ) -> Result<(), Violation> {
        self.proposals.clear();
        if boot != self.boot {
            self.leads_since = None;
            self.streams.clear();
            return self.step(Input::LostLeadership, None, coverage);
        }
        self.leads_since = Some((group_clock(rows), self.mono_ms));
        self.expiring.clear(); // proposals from an earlier epoch have no effect
        let known: Vec<SessionId> = self.leader_core.view().session_ids().collect();
        for session in known {
            self.record_sign_of_life(session);
        }
        self.step(Input::BecameLeader(epoch), None, coverage)
    }

    /// Gives an input to the scheduling code and checks its outputs.
    fn step(
        &mut self,
        input: Input,
        event: Option<&NodeEvent>,
        coverage: &mut Coverage,
    ) -> Result<(), Violation> {
        let outputs = self
            .leader_core
            .handle_input(input, self.mono_ms, self.now());
        let mut has_echoed = false;
        for output in outputs {
            require!(
                self.leader_core.epoch().is_some(),
                "S19",
                "{} does not lead, but has the output {output:?}",
                self.boot
            );
            match output {
                Output::Propose { id, command } => self.check_proposal(id, command, coverage)?,
                Output::Echo { session, number } => {
                    has_echoed = true;
                    self.check_echo(session, number, event)?;
                }
                Output::Reoffer { session, .. } => {
                    coverage.reach(Milestone::LeasesOfferedAgain);
                    self.check_stream(session)?;
                }
                Output::Drive { session, .. }
                | Output::Execute { session, .. }
                | Output::News { session, .. }
                | Output::Stop { session, .. }
                | Output::Demand { session, .. }
                | Output::ConfirmStop { session, .. } => self.check_stream(session)?,
                Output::SessionEnded(session) => {
                    self.streams.remove(&session);
                }
            }
        }
        if matches!(event, Some(NodeEvent::Heartbeat { .. })) {
            coverage.reach(if has_echoed {
                Milestone::HeartbeatEchoed
            } else {
                Milestone::HeartbeatNotEchoed
            });
        }
        Ok(())
    }

    fn check_stream(&self, session: SessionId) -> Result<(), Violation> {
        require!(
            self.streams.contains(&session),
            "S9",
            "{} sends to session {session}, which has no open stream there",
            self.boot
        );
        Ok(())
    }

    fn check_echo(
        &mut self,
        session: SessionId,
        number: u64,
        event: Option<&NodeEvent>,
    ) -> Result<(), Violation> {
        let Some(NodeEvent::Heartbeat {
            session: sender,
            number: sent,
            ack_age_ms,
            ..
        }) = event
        else {
            require!(
                false,
                "S6",
                "a heartbeat of session {session} was echoed, but none was sent"
            );
            return Ok(());
        };
        require!(
            (*sender, *sent) == (session, number),
            "S6",
            "heartbeat {number} of session {session} was echoed in place of {sent} of {sender}"
        );
        require!(
            *ack_age_ms < LEASE_TIMES.election_lease_ms,
            "S6",
            "a heartbeat of session {session} was echoed {ack_age_ms} ms after the last quorum"
        );
        require!(
            !self.expiring.contains(&session),
            "S6",
            "a heartbeat of session {session} was echoed after its expiry was proposed"
        );
        self.record_sign_of_life(session);
        Ok(())
    }

    fn check_proposal(
        &mut self,
        id: u64,
        command: LeaderCommand,
        coverage: &mut Coverage,
    ) -> Result<(), Violation> {
        coverage.reach(Milestone::ProposedByLeader);
        match &command {
            LeaderCommand::ExpireLeases(ExpireLeases::Session { session, .. }) => {
                let last = self.last_signs_of_life.get(session);
                let last = last.copied().unwrap_or_default();
                let is_silent = self.mono_ms > last + LEASE_TIMES.term_ms;
                let is_ending = self.ended.contains(session) || self.expiring.contains(session);
                require!(
                    is_silent || is_ending,
                    "S6",
                    "session {session} expires at {} ms, but showed a sign of life at {last} ms",
                    self.mono_ms
                );
                if is_silent {
                    coverage.reach(Milestone::SessionExpired);
                }
                self.expiring.insert(*session);
            }
            LeaderCommand::GrantLease(grant) => {
                let session = grant.session;
                self.grants.use_credit(session);
                self.check_stream(session)?;
                require!(
                    !self.expiring.contains(&session),
                    "S6",
                    "{:?} is granted to session {session} after its expiry was proposed",
                    grant.work
                );
            }
            _ => {}
        }
        self.proposals.insert(id, command);
        Ok(())
    }

    /// Compares the view of the leader with the rows and their indexes.
    fn check_view(&self, rows: &MemRows, indexes: &MemoryIndexes) -> Result<(), Violation> {
        let view = self.leader_core.view();
        let leases: usize = indexes.leases.values().map(BTreeMap::len).sum();
        require!(
            view.ready_count() == indexes.ready.work().len(),
            "S20",
            "{} knows {} pieces of ready work, but there are {}",
            self.boot,
            view.ready_count(),
            indexes.ready.work().len()
        );
        require!(
            view.lease_count() == leases,
            "S20",
            "{} knows {} leases, but there are {leases}",
            self.boot,
            view.lease_count()
        );
        let sessions = sessions(rows);
        let sessions = sessions.iter().filter(|session| !session.leaving);
        let has_same_sessions = sessions.map(|session| session.id).eq(view.session_ids());
        require!(
            has_same_sessions,
            "S20",
            "{} knows other sessions than the rows have",
            self.boot
        );
        let (known, expected) = (view.schedule_times(), schedule_times(rows)?);
        require!(
            known == expected,
            "S20",
            "{} has to run schedules at {known:?}, but they are due at {expected:?}",
            self.boot
        );
        Ok(())
    }
}

fn group_clock(rows: &MemRows) -> Timestamp {
    match rows.iter_from(&Key::Partition).next() {
        Some((_, Row::Partition(group))) => group.clock,
        _ => Timestamp::default(),
    }
}

fn schedule_times(rows: &MemRows) -> Result<Vec<(Name, Timestamp)>, Violation> {
    schedules::all_due(rows).map_err(|Fault(text)| Violation::new("fault", text))
}

fn sessions(rows: &MemRows) -> Vec<Arc<Session>> {
    let rows = rows.iter_from(&Key::Session(SessionId(0)));
    let sessions = rows.map_while(|(_, row)| match row {
        Row::Session(session) => Some(session.clone()),
        _ => None,
    });
    sessions.collect()
}
