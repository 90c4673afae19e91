//! The connections to the other nodes: two to each, opened once and kept.
//!
//! All consensus calls to a node share one connection. Snapshots have another one, so
//! that they cannot delay a heartbeat.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;
use tonic::Status;
use tonic::metadata::{Binary, MetadataValue};
use tonic::transport::{Channel, Endpoint};

use holdfast_proto::peer::{Delay, DiskSpace, NodePulse, peer_client::PeerClient};
use holdfast_proto::tls::NodeTls;

use crate::environment::Clock;
use crate::error::StorageFault;
use crate::fitness::{Fitness, meter::Meter};
use crate::peer::identity::{Identity, Member, NodeRef};
use crate::peer::watch::PULSE_EVERY;
use crate::platform;
use crate::types::{GroupId, NodeId};

/// Far above the size of any valid message. The largest ones are blocks of snapshots, because rows are not divided: if a
/// run has 2,000 open steps that have saved values and progress, its row has 70 MB.
pub(crate) const MESSAGE_BYTES_MAX: usize = 256 << 20;

const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;
/// Each frame takes a system call. With the default of 16 KiB, a full entry would take 16 of them.
const FRAME_BYTES_MAX: u32 = 128 << 10;
const KEEPALIVE_EVERY: Duration = Duration::from_secs(1);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A node that stalls then finds the cancelled heartbeats of all groups. By default, more than 20 of them
/// count as a flood, and close the connection. This is enough for 256 groups until the keepalive gives up.
const CANCELLED_CALLS_MAX: usize = 16_384;

/// Another node.
pub(crate) struct Peer {
    pub(crate) node: NodeRef,
    pub(crate) member: Member,
    identity: Arc<Identity>,
    consensus: Channel,
    bulk: Channel,
    /// The encoded address for each group, which is the same in every call.
    addresses: RwLock<BTreeMap<GroupId, MetadataValue<Binary>>>,
    reported: Mutex<Reported>,
    /// How often the node has started, as far as it has reported. Kept when the connection ends (`groups::old_copy`).
    starts: AtomicU64,
    /// Whether the node was recovered as a cluster of its own although this one worked (`groups::split_cluster`).
    is_split_off: AtomicBool,
    /// The feature level that the node has to support.
    level_min: u32,
    /// Whether it has reported a lower level. Kept when the connection ends, until the node reports another one.
    is_too_old: AtomicBool,
    /// How long the node takes to answer the probes of this one (`fitness::probes`).
    pub(crate) network: Meter,
    pub(crate) api: Meter,
}

/// What a node last reported about itself. Empty while there is no connection.
#[derive(Debug, Default)]
struct Reported {
    /// Its wall clock minus the monotonic clock of this node, whose wall clock may be changed at any time.
    clock_offset_ms: Option<i64>,
    /// The newest feature level that the node can apply.
    level: Option<u32>,
    /// Whether an operator holds the feature level there.
    holds_level: bool,
    /// The groups whose replica has stopped there, with the reason.
    stopped: BTreeMap<GroupId, String>,
    disk_space: DiskSpace,
    delays: Vec<Delay>,
    at: Option<Instant>,
    /// Whether the verdicts in `Fitness` include a report of this connection.
    is_judged: bool,
}

impl Peer {
    fn new(
        identity: Arc<Identity>,
        node: NodeRef,
        member: Member,
        tls: Option<&Arc<NodeTls>>,
        level_min: u32,
    ) -> Result<Self, tonic::transport::Error> {
        let consensus = platform::connect_lazy(&endpoint(&member.peer_address)?, tls);
        let bulk = platform::connect_lazy(&endpoint(&member.peer_address)?, tls);
        Ok(Self {
            node,
            member,
            identity,
            consensus,
            bulk,
            addresses: RwLock::default(),
            reported: Mutex::default(),
            starts: AtomicU64::default(),
            is_split_off: AtomicBool::default(),
            level_min,
            is_too_old: AtomicBool::default(),
            network: Meter::default(),
            api: Meter::default(),
        })
    }

    pub(crate) fn is_split_off(&self) -> bool {
        self.is_split_off.load(Ordering::Relaxed)
    }

    pub(crate) fn set_split_off(&self) {
        self.is_split_off.store(true, Ordering::Relaxed);
    }

    pub(crate) fn record_clock(&self, wall_ms: u64, own: &dyn Clock) {
        let offset = i128::from(wall_ms) - i128::from(own.mono_ms());
        self.reported.lock().clock_offset_ms = i64::try_from(offset).ok();
    }

    /// Notes the newest feature level that the node supports, which decides whether this node works with it.
    pub(crate) fn record_level(&self, level: u32) {
        let was_too_old = self
            .is_too_old
            .swap(level < self.level_min, Ordering::Relaxed);
        if !was_too_old && let Err(why) = self.verify_release() {
            tracing::error!("{why}");
        }
    }

    /// Fails if the node runs a release that this one refuses. The error says what to do.
    pub(crate) fn verify_release(&self) -> Result<(), String> {
        if !self.is_too_old.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(format!(
            "node {} runs a release that is too old to work with node {}, which needs feature level {}; stop all nodes, and start \
             the new release on each of them",
            self.node.id.0,
            self.identity.this().id.0,
            self.level_min
        ))
    }

    /// A node that is too old does not count as connected.
    pub(crate) fn record_pulse(&self, pulse: &NodePulse, own: &dyn Clock) {
        self.record_level(pulse.level);
        if self.is_too_old.load(Ordering::Relaxed) {
            return;
        }
        self.record_clock(pulse.wall_ms, own);
        {
            let mut reported = self.reported.lock();
            reported.level = Some(pulse.level);
            reported.holds_level = pulse.holds_level;
            reported.disk_space = pulse.disk_space();
            reported.delays.clone_from(&pulse.delays);
            reported.at = Some(Instant::now());
            let stopped = pulse.stopped_groups.iter();
            reported.stopped = stopped
                .map(|stopped| (GroupId(stopped.group), stopped.reason.clone()))
                .collect();
        }
        self.starts.fetch_max(pulse.starts, Ordering::Relaxed);
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.reported.lock().at.is_some()
    }

    /// What the node has measured. `None` if it has fallen silent, or cannot be part of every majority.
    pub(crate) fn delays(&self) -> Option<Vec<Delay>> {
        let reported = self.reported.lock();
        let is_working = reported.at?.elapsed() < PULSE_EVERY * 3 && reported.stopped.is_empty();
        is_working.then(|| reported.delays.clone())
    }

    /// Whether the node has connected since all nodes were last judged.
    pub(crate) fn awaits_verdict(&self) -> bool {
        let reported = self.reported.lock();
        reported.at.is_some() && !reported.is_judged
    }

    pub(crate) fn set_judged(&self) {
        let mut reported = self.reported.lock();
        reported.is_judged = reported.at.is_some();
    }

    /// The connection broke. The node may come back with another clock and another release.
    pub(crate) fn disconnected(&self) {
        *self.reported.lock() = Reported::default();
    }

    /// The connection for votes, heartbeats and entries.
    pub(crate) fn consensus(&self) -> PeerClient<Channel> {
        client(self.consensus.clone())
    }

    /// The connection for snapshots.
    pub(crate) fn bulk(&self) -> PeerClient<Channel> {
        client(self.bulk.clone())
    }

    /// The metadata of a `Watch` call. It also goes to a node that is too old, because it shows when that was upgraded.
    pub(crate) fn watch_address(&self) -> Result<MetadataValue<Binary>, Status> {
        self.identity.address(self.node, GroupId(0))
    }

    /// The metadata of a call to this node about `group`. Fails if the node is too old.
    pub(crate) fn address(&self, group: GroupId) -> Result<MetadataValue<Binary>, Status> {
        self.verify_release().map_err(Status::failed_precondition)?;
        if let Some(address) = self.addresses.read().get(&group) {
            return Ok(address.clone());
        }
        let address = self.identity.address(self.node, group)?;
        self.addresses.write().insert(group, address.clone());
        Ok(address)
    }
}

pub(crate) fn client(channel: Channel) -> PeerClient<Channel> {
    PeerClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

/// The settings of a connection to `address` (`host:port`).
pub(crate) fn endpoint(address: &str) -> Result<Endpoint, tonic::transport::Error> {
    Ok(Endpoint::from_shared(format!("http://{address}"))?
        .tcp_nodelay(true)
        .connect_timeout(CONNECT_TIMEOUT)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keep_alive_interval(KEEPALIVE_EVERY)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true))
}

pub(crate) fn server() -> tonic::transport::Server {
    tonic::transport::Server::builder()
        .tcp_nodelay(true)
        .max_frame_size(FRAME_BYTES_MAX)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keepalive_interval(Some(KEEPALIVE_EVERY))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .http2_max_pending_accept_reset_streams(Some(CANCELLED_CALLS_MAX))
}

/// All other nodes that this one is connected to.
pub(crate) struct Peers {
    identity: Arc<Identity>,
    tls: Option<Arc<NodeTls>>,
    /// The feature level that the other nodes have to support.
    level_min: u32,
    all: RwLock<BTreeMap<NodeId, Arc<Peer>>>,
    changes: tokio::sync::watch::Sender<u64>,
    /// Whether an operator holds the feature level on this node, which the others have to know.
    holds_level: tokio::sync::watch::Sender<bool>,
    /// The groups whose replica has stopped on this node, with the reason. The others have to know this.
    stopped: tokio::sync::watch::Sender<BTreeMap<GroupId, String>>,
    /// How full the disk of this node is. The others have to know this before it leads.
    disk_space: tokio::sync::watch::Sender<DiskSpace>,
    /// The members that may still know that this node has an old copy of its data (`groups::old_copy`).
    uncompared: RwLock<BTreeSet<NodeId>>,
    pub(crate) fitness: Fitness,
}

impl Peers {
    pub(crate) fn new(
        identity: Arc<Identity>,
        tls: Option<Arc<NodeTls>>,
        level_min: u32,
    ) -> Arc<Self> {
        let (changes, _) = tokio::sync::watch::channel(0);
        Arc::new(Self {
            identity,
            tls,
            level_min,
            all: RwLock::default(),
            changes,
            holds_level: tokio::sync::watch::Sender::new(false),
            stopped: tokio::sync::watch::Sender::default(),
            disk_space: tokio::sync::watch::Sender::default(),
            uncompared: RwLock::default(),
            fitness: Fitness::default(),
        })
    }

    /// Returns the peer `id`. Connects to it if it is new, or has another address than
    /// before. Fails if the address is not `host:port`.
    pub(crate) fn connect(
        &self,
        id: NodeId,
        member: &Member,
    ) -> Result<Arc<Peer>, tonic::transport::Error> {
        if let Some(peer) = self.all.read().get(&id)
            && peer.member == *member
        {
            return Ok(Arc::clone(peer));
        }
        let node = NodeRef {
            id,
            incarnation: member.incarnation,
        };
        let (identity, tls) = (Arc::clone(&self.identity), self.tls.as_ref());
        let peer = Peer::new(identity, node, member.clone(), tls, self.level_min)?;
        if let Some(previous) = self.find(id).filter(|previous| previous.node == node) {
            let starts = previous.starts.load(Ordering::Relaxed);
            peer.starts.store(starts, Ordering::Relaxed);
        }
        let peer = Arc::new(peer);
        self.fitness.note_absence(id);
        self.all.write().insert(id, Arc::clone(&peer));
        self.changes.send_modify(|count| *count += 1);
        Ok(peer)
    }

    pub(crate) fn find(&self, id: NodeId) -> Option<Arc<Peer>> {
        self.all.read().get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Peer>> {
        self.all.read().values().cloned().collect()
    }

    /// Disconnects from all nodes except these.
    pub(crate) fn retain(&self, is_kept: impl Fn(NodeId) -> bool) {
        let mut all = self.all.write();
        let before = all.len();
        all.retain(|id, _| is_kept(*id));
        if all.len() < before {
            self.changes.send_modify(|count| *count += 1);
        }
    }

    /// Disconnects from all nodes. Their addresses name a cluster that this node has left.
    pub(crate) fn clear(&self) {
        self.all.write().clear();
        self.changes.send_modify(|count| *count += 1);
    }

    /// Prevents elections with this member until [`Peers::allow_votes_with`].
    pub(crate) fn prevent_votes_with(&self, member: NodeId) {
        self.uncompared.write().insert(member);
    }

    pub(crate) fn allow_votes_with(&self, member: NodeId) {
        self.uncompared.write().remove(&member);
    }

    /// Whether this node may ask the member for its vote, and vote for it. If not, the error says why.
    pub(crate) fn verify_may_vote_with(&self, member: NodeId) -> Result<(), String> {
        if !self.uncompared.read().contains(&member) {
            return Ok(());
        }
        Err(format!(
            "node {} has not yet confirmed that the data of this node is up to date; retry",
            member.0
        ))
    }

    /// Runs a task for each peer, also for those that are added later, until the peer is removed or the future dropped.
    pub(crate) async fn for_each(&self, task: impl Fn(Arc<Peer>) -> BoxFuture<'static, ()>) {
        let mut changes = self.changes.subscribe();
        let mut running: BTreeMap<NodeId, (Arc<Peer>, AbortHandle)> = BTreeMap::new();
        let mut tasks = JoinSet::new();
        loop {
            let all = self.all();
            running.retain(|_, (peer, handle)| {
                let is_current = all.iter().any(|current| Arc::ptr_eq(current, peer));
                if !is_current {
                    handle.abort();
                }
                is_current
            });
            for peer in all {
                let start = || (Arc::clone(&peer), tasks.spawn(task(Arc::clone(&peer))));
                running.entry(peer.node.id).or_insert_with(start);
            }
            let _ = changes.changed().await; // never fails, since this object has the sender
        }
    }

    /// The wall clocks of the connected nodes, minus the monotonic clock of this node.
    pub(crate) fn clock_offsets_ms(&self) -> Vec<(NodeId, i64)> {
        let all = self.all.read();
        all.values()
            .filter_map(|peer| Some((peer.node.id, peer.reported.lock().clock_offset_ms?)))
            .collect()
    }

    /// How often the node has started, as far as this one knows. 0: it has not reported that.
    pub(crate) fn starts_of(&self, node: NodeId) -> u64 {
        let peer = self.find(node);
        peer.map_or(0, |peer| peer.starts.load(Ordering::Relaxed))
    }

    /// The newest feature level that the node can apply. `None`: it is not connected.
    pub(crate) fn level_of(&self, node: NodeId) -> Option<u32> {
        let all = self.all.read();
        all.get(&node)?.reported.lock().level
    }

    /// The newest feature level to which the node lets a group rise. `None`: it is not connected, or the level is held
    /// there.
    pub(crate) fn accepted_level_of(&self, node: NodeId) -> Option<u32> {
        let all = self.all.read();
        let reported = all.get(&node)?.reported.lock();
        reported.level.filter(|_| !reported.holds_level)
    }

    /// Holds the feature level on this node, or lets it rise again.
    pub(crate) fn hold_level(&self, is_held: bool) {
        self.holds_level.send_replace(is_held);
    }

    /// Whether the feature level is held on this node.
    pub(crate) fn holds_level(&self) -> bool {
        *self.holds_level.borrow()
    }

    /// Changes when the feature level is held on this node, and when it is released.
    pub(crate) fn level_hold(&self) -> tokio::sync::watch::Receiver<bool> {
        self.holds_level.subscribe()
    }

    /// The connected nodes on which the feature level is held.
    pub(crate) fn level_holders(&self) -> Vec<NodeId> {
        let all = self.all.read();
        let holders = all.values().filter(|peer| peer.reported.lock().holds_level);
        holders.map(|peer| peer.node.id).collect()
    }

    /// Tells the other nodes how full the disk of this one is.
    pub(crate) fn report_disk_space(&self, space: DiskSpace) {
        self.disk_space.send_if_modified(|reported| {
            let is_new = *reported != space;
            *reported = space;
            is_new
        });
    }

    /// Changes when the disk of this node becomes fuller, or has more space again.
    pub(crate) fn disk_space(&self) -> tokio::sync::watch::Receiver<DiskSpace> {
        self.disk_space.subscribe()
    }

    /// How full the disk of another node is, if the node is connected and reports that.
    pub(crate) fn disk_space_of(&self, node: NodeId) -> DiskSpace {
        let peer = self.find(node);
        peer.map_or(DiskSpace::Unknown, |peer| peer.reported.lock().disk_space)
    }

    /// Tells the other nodes why the replica of a group has stopped on this one.
    pub(crate) fn report_stopped(&self, group: GroupId, fault: &StorageFault) {
        self.stopped.send_modify(|stopped| {
            stopped.insert(group, fault.without_run_ids());
        });
    }

    /// Changes when a replica stops on this node.
    pub(crate) fn stopped(&self) -> tokio::sync::watch::Receiver<BTreeMap<GroupId, String>> {
        self.stopped.subscribe()
    }

    /// Why the replica of a group has stopped on this or another node, if the node has reported that.
    pub(crate) fn failure(&self, node: NodeId, group: GroupId) -> Option<String> {
        if node == self.identity.this().id {
            return self.stopped.borrow().get(&group).cloned();
        }
        let peer = self.find(node)?;
        if let Err(why) = peer.verify_release() {
            return Some(why);
        }
        if peer.is_split_off() {
            let by = self.identity.this().id;
            return Some(StorageFault::MajorityWorked { by }.to_string());
        }
        let reported = peer.reported.lock();
        reported.stopped.get(&group).cloned()
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    struct NoClock;
    impl Clock for NoClock {
        fn wall_ms(&self) -> u64 {
            0
        }
        fn mono_ms(&self) -> u64 {
            0
        }
    }

    #[tokio::test]
    async fn a_node_on_which_the_level_is_held_lets_it_rise_only_when_it_is_released() {
        let this = NodeRef {
            id: NodeId(1),
            incarnation: Uuid::nil(),
        };
        let other = NodeId(2);
        let peers = Peers::new(Arc::new(Identity::new(this, None)), None, 4);
        let member = Member {
            peer_address: "127.0.0.1:1".to_owned(),
            ..Member::default()
        };
        let peer = peers.connect(other, &member).unwrap();
        assert_eq!(peers.accepted_level_of(other), None, "it is not connected");
        for (holds_level, accepted) in [(true, None), (false, Some(4))] {
            let pulse = NodePulse {
                level: 4,
                holds_level,
                ..NodePulse::default()
            };
            peer.record_pulse(&pulse, &NoClock);
            assert_eq!(peers.accepted_level_of(other), accepted);
            assert_eq!(peers.level_holders().contains(&other), holds_level);
            assert_eq!(peers.level_of(other), Some(4));
        }
    }
}
