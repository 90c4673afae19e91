//! The pulse in every consensus message: the clocks of the sender, its running digest, and sometimes its notice.
//!
//! Pulses correct the group clock and detect diverged replicas. No commit depends on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use holdfast_proto::peer as wire;

use crate::divergence::{Digest, OwnDigests, PeerDigests, Verdict, compare};
use crate::environment::{Clock, StampSource};
use crate::machine::Machine;
use crate::peer::connections::Peer;
use crate::peer::inbound::ConnectionHandle;
use crate::peer::server::Sender;
use crate::replica::Replica;
use crate::types::NodeId;

/// The connections of a dead process are seen to end within this time, even on a busy node.
const DEAD_CONNECTION_ENDS_WITHIN: Duration = Duration::from_millis(250);
/// A notice hardly ever changes, so it is not sent with every message.
const NOTICE_EVERY: Duration = Duration::from_secs(1);

/// What this node knows about a member of a group. This node itself is a member too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberHealth {
    pub node: NodeId,
    /// Whether this node is connected to it.
    pub is_up: bool,
    /// Why its replica of the group has stopped, and what to do, if it has reported that.
    pub failure: Option<String>,
    /// When it was last up, by this node's wall clock. `None`: it was not up since this node started.
    pub last_up_unix_ms: Option<u64>,
    /// How far its wall clock is ahead of the clock of this node.
    pub clock_ahead_ms: Option<i64>,
    /// What it has announced with [`Replica::announce`].
    pub notice: Option<Bytes>,
}

#[derive(Default)]
struct Notices {
    own: Bytes,
    /// When the own notice was last sent.
    sent: Option<Instant>,
    others: BTreeMap<NodeId, Bytes>,
    last_up_unix_ms: BTreeMap<NodeId, u64>,
}

pub(crate) struct Pulses {
    clock: Arc<dyn Clock>,
    stamps: Arc<dyn StampSource>,
    this: NodeId,
    own: Arc<Mutex<OwnDigests>>,
    peers: Mutex<PeerDigests>,
    /// The sender of the last message from a leader, and when it arrived.
    last_leader: Mutex<Option<(Sender, Instant)>>,
    notices: Mutex<Notices>,
}

impl Pulses {
    pub(crate) fn new(
        clock: Arc<dyn Clock>,
        stamps: Arc<dyn StampSource>,
        this: NodeId,
        own: Arc<Mutex<OwnDigests>>,
    ) -> Self {
        Self {
            clock,
            stamps,
            this,
            own,
            peers: Mutex::default(),
            last_leader: Mutex::default(),
            notices: Mutex::default(),
        }
    }

    pub(crate) fn own(&self) -> wire::Pulse {
        let Digest { index, digest } = self.own.lock().last();
        wire::Pulse {
            wall_ms: self.clock.wall_ms(),
            applied: index,
            digest: Bytes::copy_from_slice(&digest.to_be_bytes()),
            reports: self.due_notice().into_iter().collect(),
            group_clock_ms: self.stamps.stamp().at_ms,
        }
    }

    /// The notice of this node, if it is time to send it again.
    fn due_notice(&self) -> Option<wire::NodeReport> {
        let mut notices = self.notices.lock();
        let is_due = notices
            .sent
            .is_none_or(|sent| sent.elapsed() >= NOTICE_EVERY);
        if notices.own.is_empty() || !is_due {
            return None;
        }
        notices.sent = Some(Instant::now());
        Some(self.report_of(notices.own.clone()))
    }

    fn report_of(&self, notice: Bytes) -> wire::NodeReport {
        wire::NodeReport {
            node: self.this.0,
            notice,
            ..wire::NodeReport::default()
        }
    }

    /// The pulse for the first entries on a stream. A due notice goes to only one follower, but each may be the next
    /// leader, and has to know which lease term this one gives to workers.
    pub(crate) fn own_with_notice(&self) -> wire::Pulse {
        let notice = self.notices.lock().own.clone();
        wire::Pulse {
            reports: vec![self.report_of(notice)],
            ..self.own()
        }
    }

    /// The pulse with older digests and those of other nodes, so that replicas at
    /// different indexes can be compared. For heartbeats, which are few.
    pub(crate) fn own_with_digests(&self) -> wire::Pulse {
        let mut pulse = self.own();
        let report = |node: NodeId, digest: Digest| wire::NodeReport {
            node: node.0,
            applied: digest.index,
            digest: Bytes::copy_from_slice(&digest.digest.to_be_bytes()),
            notice: Bytes::new(),
        };
        let own = self.own.lock();
        let checkpoints = own.checkpoints().map(|digest| report(self.this, digest));
        pulse.reports.extend(checkpoints);
        drop(own);
        let peers = self.peers.lock();
        let others = peers.to_share().map(|(node, digest)| report(node, digest));
        pulse.reports.extend(others);
        pulse
    }

    /// The newest entry that this node has applied. Unlike the state, this never waits for a read of the disk.
    pub(crate) fn applied_here(&self) -> u64 {
        self.own.lock().last().index
    }

    /// The newest entry that another node is known to have applied.
    pub(crate) fn applied_by(&self, node: NodeId) -> Option<u64> {
        let peers = self.peers.lock();
        let digests = peers.to_share().filter(|(of, _)| *of == node);
        digests.map(|(_, digest)| digest.index).max()
    }

    /// Takes the pulse of a reply from `peer`.
    pub(crate) fn receive(&self, peer: &Peer, pulse: Option<&wire::Pulse>) {
        let Some(pulse) = pulse else { return };
        peer.record_clock(pulse.wall_ms, &*self.clock);
        self.add_reports(peer.node.id, pulse);
    }

    /// Takes the pulse of a request from the leader.
    pub(crate) fn receive_from_leader(&self, from: &Sender, pulse: Option<&wire::Pulse>) {
        *self.last_leader.lock() = Some((from.clone(), Instant::now()));
        if let Some(pulse) = pulse {
            self.add_reports(from.node, pulse);
            if pulse.group_clock_ms > 0 {
                self.stamps.hear(pulse.group_clock_ms);
            }
        }
    }

    fn add_reports(&self, from: NodeId, pulse: &wire::Pulse) {
        let mut peers = self.peers.lock();
        let mut add = |node: NodeId, index: u64, digest: &[u8]| {
            // This node knows its own digests better.
            if let (true, Ok(bytes)) = (node != self.this, <[u8; 16]>::try_from(digest)) {
                let digest = u128::from_be_bytes(bytes);
                peers.add(node, Digest { index, digest });
            }
        };
        for report in &pulse.reports {
            add(NodeId(report.node), report.applied, &report.digest);
            if !report.notice.is_empty() && report.node == from.0 {
                // Copied, since the original bytes keep the whole message in memory.
                let notice = Bytes::copy_from_slice(&report.notice);
                self.notices.lock().others.insert(from, notice);
            }
        }
        add(from, pulse.applied, &pulse.digest);
        let heard_at = self.clock.wall_ms();
        let mut notices = self.notices.lock();
        notices.last_up_unix_ms.insert(from, heard_at);
    }

    /// Compares the rows of this replica with those of the other members.
    pub(crate) fn compare(
        &self,
        voters: &[BTreeSet<NodeId>],
        members: &BTreeSet<NodeId>,
    ) -> Verdict {
        let (own, peers) = (self.own.lock(), self.peers.lock());
        compare((self.this, &*own), &peers, voters, members)
    }

    /// Whether `node` had the same rows as this replica when it last reported its digest.
    pub(crate) fn agrees_with(&self, node: NodeId) -> bool {
        let (own, peers) = (self.own.lock(), self.peers.lock());
        peers.agrees(node, &own)
    }

    /// Whether `leader` is alive although a connection to it broke at `broken_at`: a
    /// message has arrived since then, on a connection that stays open. A dead process
    /// can have sent messages that are read only now, but its connections end soon.
    pub(crate) async fn is_leader_alive(&self, leader: NodeId, broken_at: Instant) -> bool {
        while let Some(connection) = self.connection_used_since(leader, broken_at) {
            let ended = timeout(DEAD_CONNECTION_ENDS_WITHIN, connection.ended()).await;
            if ended.is_err() {
                return true;
            }
        }
        false
    }

    /// The connection of the last message from `leader`, if it came after `since` and the connection is open.
    fn connection_used_since(&self, leader: NodeId, since: Instant) -> Option<ConnectionHandle> {
        let last = self.last_leader.lock();
        let (from, heard) = last.as_ref()?;
        let counts = from.node == leader && *heard > since && !from.connection.has_ended();
        counts.then(|| from.connection.clone())
    }
}

impl<M: Machine> Replica<M> {
    /// Sends these bytes to the other members of the group, now and once a second.
    pub fn announce(&self, notice: Bytes) {
        let mut notices = self.consensus.pulses.notices.lock();
        notices.own = notice;
        notices.sent = None;
    }

    /// The time since the last message from a leader. `None`: there was none since this node started.
    pub fn leader_silent_for(&self) -> Option<Duration> {
        let leader = self.consensus.pulses.last_leader.lock();
        leader.as_ref().map(|(_, heard)| heard.elapsed())
    }

    /// Why this replica has stopped, and what to do. A replica that stops at its start does not know its members.
    pub fn failure(&self) -> Option<String> {
        let core = &self.consensus;
        core.peers.failure(core.this, core.group)
    }

    /// What this node knows about the members of the group. Call this regularly, because each call stores which
    /// members are up.
    pub fn member_health(&self) -> Vec<MemberHealth> {
        let core = &self.consensus;
        let members = core.status().members;
        let offsets: BTreeMap<NodeId, i64> = core.peers.clock_offsets_ms().into_iter().collect();
        let clock = &core.pulses.clock;
        let (wall, mono) = (clock.wall_ms(), clock.mono_ms());
        let mut notices = core.pulses.notices.lock();
        let mut health = Vec::new();
        for node in members.into_keys() {
            let is_self = node == core.this;
            let is_up = is_self || core.peers.level_of(node).is_some();
            if is_up {
                notices.last_up_unix_ms.insert(node, wall);
            }
            let notice = if is_self {
                Some(notices.own.clone()).filter(|own| !own.is_empty())
            } else {
                notices.others.get(&node).cloned()
            };
            let ahead = offsets
                .get(&node)
                .map(|offset| i128::from(*offset) + i128::from(mono) - i128::from(wall));
            health.push(MemberHealth {
                node,
                is_up,
                failure: core.peers.failure(node, core.group),
                last_up_unix_ms: notices.last_up_unix_ms.get(&node).copied(),
                clock_ahead_ms: if is_self {
                    Some(0)
                } else {
                    ahead.and_then(|ahead| i64::try_from(ahead).ok())
                },
                notice,
            });
        }
        health
    }
}

#[cfg(test)]
mod tests {
    use tonic::transport::server::Connected;

    use super::*;
    use crate::environment::EntryStamp;
    use crate::peer::credentials::Credentials;
    use crate::peer::inbound::InboundConnection;

    const LEADER: NodeId = NodeId(1);

    struct NoClock;
    impl Clock for NoClock {
        fn wall_ms(&self) -> u64 {
            0
        }
        fn mono_ms(&self) -> u64 {
            0
        }
    }

    impl StampSource for NoClock {
        fn stamp(&self) -> EntryStamp {
            EntryStamp::default()
        }
    }

    fn pulses() -> Pulses {
        let clock = Arc::new(NoClock);
        Pulses::new(clock.clone(), clock, NodeId(2), Arc::default())
    }

    /// A connection from the leader, and the leader as the sender of messages on it.
    fn connection() -> (InboundConnection<()>, Sender) {
        let connection = InboundConnection::new(((), Credentials::NotRequired));
        let sender = Sender {
            node: LEADER,
            connection: connection.connect_info(),
        };
        (connection, sender)
    }

    #[tokio::test(start_paused = true)]
    async fn a_notice_is_sent_once_a_second_and_without_a_digest() {
        let (node, other) = (pulses(), pulses());
        assert!(node.own().reports.is_empty(), "there is no notice yet");
        node.notices.lock().own = Bytes::from_static(b"7d");
        let pulse = node.own();
        other.add_reports(node.this, &pulse);
        assert_eq!(other.notices.lock().others[&node.this], "7d");
        assert!(node.own().reports.is_empty(), "it was just sent");
        assert_eq!(node.own_with_notice().reports, pulse.reports);
        tokio::time::advance(NOTICE_EVERY).await;
        assert_eq!(node.own().reports, pulse.reports);
        assert!(pulse.reports[0].digest.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_that_a_dead_leader_has_sent_before_is_no_sign_of_life() {
        let pulses = pulses();
        let (connection, leader) = connection();
        let broken_at = Instant::now();
        tokio::time::advance(Duration::from_millis(1)).await;
        pulses.receive_from_leader(&leader, None);
        let (is_alive, ()) = tokio::join!(pulses.is_leader_alive(LEADER, broken_at), async {
            tokio::time::sleep(Duration::from_millis(5)).await;
            drop(connection); // now this node reads the end of the connection
        });
        assert!(!is_alive);
        pulses.receive_from_leader(&leader, None); // one more message from before
        assert!(!pulses.is_leader_alive(LEADER, broken_at).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_sends_on_another_connection_is_alive() {
        let pulses = pulses();
        let (first, leader) = connection();
        pulses.receive_from_leader(&leader, None);
        tokio::time::advance(Duration::from_millis(1)).await;
        let broken_at = Instant::now();
        assert!(!pulses.is_leader_alive(LEADER, broken_at).await, "silent");
        tokio::time::advance(Duration::from_millis(1)).await;
        pulses.receive_from_leader(&leader, None);
        let (_second, reconnected) = connection();
        let (is_alive, ()) = tokio::join!(pulses.is_leader_alive(LEADER, broken_at), async {
            pulses.receive_from_leader(&reconnected, None);
            drop(first);
        });
        assert!(is_alive);
        let other = NodeId(3);
        assert!(!pulses.is_leader_alive(other, broken_at).await);
    }
}
