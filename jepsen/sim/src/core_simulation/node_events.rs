//! Chooses what happens on nodes and workers: clocks, heartbeats, streams and lost proposals.

use std::collections::BTreeMap;

use holdfast_scheduler::{
    entry::{ClientCommand, LeaderCommand},
    ids::{Epoch, NodeId, ProcessId, SessionId},
    leader::{CommandOutcome, Input},
    reply::Reply,
    rows::{MemRows, TypedRows},
    time::{Millis, Timestamp},
};

use super::{
    History,
    nodes::{Node, NodeEvent},
};
use crate::dice::Dice;

/// How many proposals of a leader go into one entry.
const PROPOSALS_MAX: usize = 4;

/// Three nodes and their workers.
#[derive(Debug)]
pub struct NodeSimulator {
    clocks: Vec<Clock>,
    leader: usize,
    /// Workers that never send anything again.
    silent: Vec<SessionId>,
    /// The credit of each worker with an open stream.
    streams: BTreeMap<SessionId, u64>,
    heartbeats: u64,
    /// An earlier leader that does not know that it was deposed, with its epoch.
    deposed: Option<(usize, Epoch)>,
    has_created_nodes: bool,
    /// Whether workers stay connected, and the leader reaches its quorum, from now on.
    is_healed: bool,
}

#[derive(Debug)]
struct Clock {
    mono_ms: u64,
    /// How many milliseconds this clock counts in a second.
    rate: u64,
}

/// A proposed command: the node that proposed it, and its number there.
pub type ProposalId = (usize, u64);

impl NodeSimulator {
    pub fn new(dice: &mut Dice) -> Self {
        let clock = |dice: &mut Dice| Clock {
            mono_ms: dice.below(1_000_000),
            rate: 970 + dice.below(61),
        };
        Self {
            clocks: (0..3).map(|_| clock(dice)).collect(),
            leader: 0,
            silent: Vec::new(),
            streams: BTreeMap::new(),
            heartbeats: 0,
            deposed: None,
            has_created_nodes: false,
            is_healed: false,
        }
    }

    /// The events that create the nodes. Later calls return nothing.
    pub fn create_nodes(&mut self) -> Vec<NodeEvent> {
        if std::mem::replace(&mut self.has_created_nodes, true) {
            return Vec::new();
        }
        let mut events = vec![NodeEvent::Create(3)];
        events.extend(self.times());
        events
    }

    fn times(&self) -> impl Iterator<Item = NodeEvent> + '_ {
        let clocks = self.clocks.iter().enumerate();
        clocks.map(|(node, clock)| NodeEvent::Time {
            node,
            mono_ms: clock.mono_ms,
        })
    }

    /// Chooses the next leader, and the median of the wall clocks that it proposes as the group
    /// clock.
    pub fn choose_leader(&mut self, dice: &mut Dice, now: Timestamp) -> (NodeId, Timestamp) {
        self.streams.clear();
        // The same node is often elected again. What it knew from its earlier epoch must do no
        // harm.
        if dice.chance(60) {
            self.leader = dice.index(3);
        }
        let skew = Millis(dice.below(2_000));
        let anchor = if dice.chance(50) {
            now.after(skew)
        } else {
            Timestamp(now.0.saturating_sub(skew.0))
        };
        (NodeId(self.leader as u64 + 1), anchor)
    }

    /// Sometimes lets the leader fall behind just before another one is elected. It then does not
    /// know that it was deposed.
    pub fn depose_leader(&mut self, history: &History, dice: &mut Dice) -> Vec<NodeEvent> {
        let epoch = history.nodes.get(self.leader).and_then(Node::epoch);
        match epoch {
            Some(epoch) if self.deposed.is_none() && dice.chance(40) => {
                self.deposed = Some((self.leader, epoch));
                vec![NodeEvent::FallBehind { node: self.leader }]
            }
            _ => Vec::new(),
        }
    }

    /// Sometimes returns what a deposed leader still proposes in its own epoch. The events let it
    /// catch up afterwards.
    pub fn late_proposals(
        &mut self,
        history: &History,
        dice: &mut Dice,
    ) -> Option<(Epoch, Vec<LeaderCommand>, Vec<NodeEvent>)> {
        if !dice.chance(20) {
            return None;
        }
        let (node, epoch) = self.deposed.take()?;
        let proposals = history.nodes.get(node)?.proposals.values();
        let commands = proposals.take(PROPOSALS_MAX).cloned().collect();
        Some((epoch, commands, vec![NodeEvent::CatchUp { node }]))
    }

    /// Ends all faults for good. The returned events let a deposed leader catch up.
    pub fn heal(&mut self) -> Vec<NodeEvent> {
        self.is_healed = true;
        let deposed = self.deposed.take();
        let events = deposed.map(|(node, _)| NodeEvent::CatchUp { node });
        events.into_iter().collect()
    }

    /// Lets time pass: clocks run, workers send heartbeats and open streams, and the leader looks
    /// at its timers.
    pub fn pass_time(
        &mut self,
        time: Millis,
        sessions: &[(SessionId, ProcessId)],
        dice: &mut Dice,
    ) -> Vec<NodeEvent> {
        let time_ms = time.0.min(12_000);
        let mut events = Vec::new();
        // Workers send something every two seconds, so a long time is not a silence.
        let parts = 1 + time_ms / 2_000;
        for _ in 0..parts {
            for clock in &mut self.clocks {
                clock.mono_ms += 1 + time_ms / parts * clock.rate / 1_000;
            }
            events.extend(self.times());
            for (session, _) in sessions {
                self.add_worker_events(*session, dice, &mut events);
            }
            events.push(NodeEvent::Tick { node: self.leader });
        }
        if let Some((node, _)) = self.deposed {
            events.push(NodeEvent::Tick { node });
        }
        events
    }

    fn add_worker_events(
        &mut self,
        session: SessionId,
        dice: &mut Dice,
        events: &mut Vec<NodeEvent>,
    ) {
        let leader = self.leader;
        if self.silent.contains(&session) {
            return;
        }
        if !self.is_healed && dice.chance_per_mille(4) {
            self.silent.push(session);
            return;
        }
        let credit = |node, total| NodeEvent::Credit {
            node,
            session,
            total,
        };
        let Some(total) = self.streams.get_mut(&session) else {
            if dice.chance(70) {
                self.streams.insert(session, 4);
                events.push(NodeEvent::StreamOpened {
                    node: leader,
                    session,
                });
                events.push(credit(leader, 4));
            }
            return;
        };
        *total += 2;
        let total = *total;
        if dice.chance_per_mille(20) {
            self.streams.remove(&session);
            events.push(NodeEvent::StreamClosed {
                node: leader,
                session,
            });
            return;
        }
        self.heartbeats += 1;
        let ages = [0, 50, 150, 399, 400, 3_000];
        let ack_age_ms = if self.is_healed {
            ages[1]
        } else {
            *dice.pick(&ages)
        };
        // A worker that is cut off from the new leader sends to the deposed one.
        let node = match self.deposed {
            Some((deposed, _)) if dice.chance(10) => deposed,
            _ => leader,
        };
        events.push(NodeEvent::Heartbeat {
            node,
            session,
            number: self.heartbeats,
            ack_age_ms,
        });
        events.push(credit(node, total));
        if !self.is_healed && self.heartbeats.is_multiple_of(5) {
            events.push(NodeEvent::Polled {
                node: leader,
                session,
                steps: total % 8,
            });
        }
    }

    /// Reports to the leader that a command was proposed, if that starts or wakes a run.
    pub fn proposing(&self, command: &ClientCommand, rows: &MemRows) -> Option<NodeEvent> {
        let node = self.leader;
        match Input::before(command, |id| rows.run(id).ok()?)? {
            Input::RunStarting { run, workflow } => Some(NodeEvent::Starting {
                node,
                run,
                workflow,
            }),
            Input::RunWaking(run) => Some(NodeEvent::Waking { node, run }),
            _ => None,
        }
    }

    /// The leader's proposals that reach the log now, and events for those that are lost.
    pub fn proposals(
        &self,
        history: &History,
        dice: &mut Dice,
    ) -> (Vec<(ProposalId, LeaderCommand)>, Vec<NodeEvent>) {
        let (mut delivered, mut lost) = (Vec::new(), Vec::new());
        let Some(leader) = history.nodes.get(self.leader) else {
            return (delivered, lost);
        };
        for (number, command) in &leader.proposals {
            if delivered.len() == PROPOSALS_MAX {
                break;
            }
            let id = (self.leader, *number);
            match dice.below(20) {
                0 => lost.push(proposal_result(id, None)),
                1..4 => {} // delayed
                _ => delivered.push((id, command.clone())),
            }
        }
        (delivered, lost)
    }
}

/// Sends a node the result of its proposal. Without a reply, it is unknown whether the command was
/// applied.
pub fn proposal_result((node, id): ProposalId, reply: Option<&Reply>) -> NodeEvent {
    let outcome = reply.map_or(CommandOutcome::Unknown, CommandOutcome::of);
    NodeEvent::Proposed { node, id, outcome }
}
