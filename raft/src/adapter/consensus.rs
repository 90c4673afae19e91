//! `Consensus` runs one Raft group on this node: writes, read indexes, changes of members and leaders.
//!
//! Every write ends with exactly one [`WriteOutcome`], whatever happens to openraft.

mod lost_entries;
mod membership;
mod takeover;
mod transfer_votes;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use openraft::{
    Raft, ReadPolicy,
    async_runtime::watch::WatchReceiver,
    error::{ClientWriteError, Fatal, InitializeError, RaftError},
};
use tokio::{sync::watch, time::Instant};

use crate::{
    adapter::{
        acks::{Acks, SentAt},
        log_storage::LogStorage,
        network::Network,
        pulse::Pulses,
        settings::{Profile, Timings},
        slow_votes::StoredVotes,
        snapshot_transfer::Transfers,
        stages::Stages,
        state_machine::{AnyState, StateMachine},
        types::{
            BatchBytes, BoxedResponder, CoreMembership, LeaderId, Types, membership_from_bytes,
        },
    },
    error::{StorageFault, where_to_send},
    log::LogBackend,
    peer::{connections::Peers, identity::Member},
    types::{GroupId, NodeId},
};

/// What happened to an entry.
pub(crate) enum WriteOutcome {
    Applied {
        index: u64,
        replies: Box<dyn std::any::Any + Send>,
    },
    /// The entry was not appended.
    NotLeader { leader: Option<NodeId> },
    /// The entry may or may not have been appended.
    Unknown,
}

/// Who leads the group, as far as this node knows. It may be wrong by now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LeaderHint {
    pub term: u64,
    pub leader: Option<NodeId>,
    /// Whether this node leads.
    pub is_self: bool,
}

/// Why there is no read index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NoReadIndex {
    NotLeader(Option<NodeId>),
    NoQuorum(String),
    Stopped,
}

/// Why a change of the members or of the leader failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    #[error("this node does not lead partition {}; {}", group.0, where_to_send(*leader))]
    NotLeader {
        group: GroupId,
        leader: Option<NodeId>,
    },
    /// Another change is in progress, or happened since the caller read the membership.
    #[error("another membership change came first: {0}; check the membership, then retry")]
    Raced(String),
    #[error("{0}")]
    Refused(String),
    #[error("the change may or may not have happened; check the membership")]
    Unknown,
    #[error("the group has stopped on this node")]
    Stopped,
}

/// The state of a group on this node. All numbers of entries are log indexes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub group: GroupId,
    pub term: u64,
    /// The leader, if this node knows it.
    pub leader: Option<NodeId>,
    /// Whether this node believes that it leads.
    pub is_leader: bool,
    /// The last entry of the log on this node.
    pub last_log: Option<u64>,
    /// The last entry that this node knows to be committed.
    pub committed: Option<u64>,
    /// The last entry that is applied on this node.
    pub applied: Option<u64>,
    /// The last entry that is purged on this node.
    pub purged: Option<u64>,
    /// The last entry that is covered by a snapshot.
    pub snapshot: Option<u64>,
    /// The sets of voters: several while a voter is replaced, otherwise one.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// All members, including those that do not vote.
    pub members: BTreeMap<NodeId, Member>,
    /// On the leader: the last entry of each follower that is known to match the leader's log.
    pub replication: BTreeMap<NodeId, Option<u64>>,
    /// On the leader: the time since a quorum last acknowledged it.
    pub quorum_ack_age: Option<Duration>,
    /// Whether the group runs, or why it has stopped.
    pub running: Result<(), String>,
}

pub(crate) struct ConsensusParts {
    pub(crate) group: GroupId,
    pub(crate) this: NodeId,
    pub(crate) cluster: String,
    pub(crate) profile: Profile,
    pub(crate) peers: Arc<Peers>,
    pub(crate) log: Arc<dyn LogBackend>,
    pub(crate) state: Arc<dyn AnyState>,
    pub(crate) pulses: Arc<Pulses>,
    pub(crate) transfers: Arc<Transfers>,
}

pub(crate) struct Consensus {
    pub(crate) group: GroupId,
    pub(crate) this: NodeId,
    pub(crate) raft: Raft<Types, StateMachine>,
    pub(crate) pulses: Arc<Pulses>,
    acks: Arc<Acks>,
    /// Changes when a follower asks for a read index, so that it gets its entries without delay (`pacing`).
    pub(super) follower_reads: watch::Sender<()>,
    pub(super) votes: Arc<StoredVotes>,
    lease: Duration,
    pub(super) timings: Timings,
    pub(crate) spans_sites: bool,
    #[cfg(holdfast_sim)]
    pub(super) log: Arc<dyn LogBackend>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) state: Arc<dyn AnyState>,
    pub(crate) transfers: Arc<Transfers>,
    /// If no quorum has acknowledged this leader for this long, another node may lead: a
    /// lease, and the longest election after it.
    pub(crate) cut_off_after: Duration,
    /// When [`Consensus::run`] was called.
    running_since: OnceLock<Instant>,
    /// The term in the log at the start. openraft reports no term until it has run for a moment.
    term_at_start: u64,
    /// The newest entry that this node has known as committed. openraft forgets it when the leader changes.
    committed: parking_lot::Mutex<Option<u64>>,
    /// Whether [`Consensus::shutdown`] was called.
    is_shut_down: AtomicBool,
    /// Why this replica has to stop, although its disk works.
    fault: watch::Sender<Option<StorageFault>>,
}

impl Consensus {
    /// Applies what is committed and not applied yet. The group does not take part before [`Consensus::run`].
    ///
    /// The future is boxed, so that openraft is compiled with this crate. An async method is compiled with each crate
    /// that awaits it.
    pub(crate) fn build(parts: ConsensusParts) -> BoxFuture<'static, Result<Arc<Self>, String>> {
        Box::pin(Self::assemble(parts))
    }

    async fn assemble(parts: ConsensusParts) -> Result<Arc<Self>, String> {
        let config = parts
            .profile
            .config(&parts.cluster)
            .map_err(|cause| cause.to_string())?;
        let acks = Arc::new(Acks::new(parts.this));
        let follower_reads = watch::Sender::new(());
        let network = Network {
            group: parts.group,
            lease: parts.profile.lease(),
            acks: Arc::clone(&acks),
            log: Arc::clone(&parts.log),
            follower_reads: follower_reads.clone(),
            peers: Arc::clone(&parts.peers),
            pulses: Arc::clone(&parts.pulses),
            transfers: Arc::clone(&parts.transfers),
        };
        let vote = parts.log.state(parts.group).vote;
        let term_at_start = vote.map_or(0, |vote| vote.term);
        let stages = Stages::new(parts.group);
        let log = LogStorage::new(parts.group, Arc::clone(&parts.log), stages.clone());
        let votes = Arc::clone(&log.votes);
        let state_machine = StateMachine::new(
            parts.group,
            Arc::clone(&parts.state),
            Arc::clone(&parts.log),
            stages,
            Arc::clone(&parts.transfers),
        );
        let raft = Raft::build(parts.this.0, Arc::new(config), network, log, state_machine)
            .await
            .map_err(|fatal| without_types(&fatal.to_string()))?;
        Ok(Arc::new(Self {
            group: parts.group,
            this: parts.this,
            raft,
            pulses: parts.pulses,
            acks,
            follower_reads,
            votes,
            lease: parts.profile.lease(),
            timings: parts.profile.timings(),
            spans_sites: parts.profile.spans_sites(),
            #[cfg(holdfast_sim)]
            log: parts.log,
            peers: parts.peers,
            state: parts.state,
            transfers: parts.transfers,
            cut_off_after: parts.profile.lease() + parts.profile.timings().election_max,
            running_since: OnceLock::new(),
            term_at_start,
            committed: parking_lot::Mutex::default(),
            is_shut_down: AtomicBool::new(false),
            fault: watch::Sender::new(None),
        }))
    }

    pub(crate) fn run(&self) {
        self.running_since.get_or_init(Instant::now);
        self.raft.run();
    }

    /// The time since this group takes part.
    pub(crate) fn running_for(&self) -> Duration {
        let since = self.running_since.get();
        since.map_or(Duration::ZERO, Instant::elapsed)
    }

    /// Writes the first membership. Returns whether there was a log already.
    pub(crate) async fn initialize(
        &self,
        members: BTreeMap<NodeId, Member>,
    ) -> Result<bool, ChangeError> {
        let members: BTreeMap<u64, Member> = members
            .into_iter()
            .map(|(id, member)| (id.0, member))
            .collect();
        match self.raft.initialize(members).await {
            Ok(()) => Ok(false),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(true),
            Err(RaftError::APIError(cause)) => Err(ChangeError::Refused(cause.to_string())),
            Err(RaftError::Fatal(_)) => Err(ChangeError::Stopped),
        }
    }

    /// Writes one entry if `expected` (term and node) still leads. `done` is called
    /// exactly once, on any thread, and must not block.
    pub(crate) async fn write(
        &self,
        batch: Bytes,
        expected: Option<(u64, NodeId)>,
        done: impl FnOnce(WriteOutcome) + Send + 'static,
    ) {
        let responder = BoxedResponder::new(move |result| done(outcome(result)));
        let write = self.raft.write(BatchBytes(batch)).responder(responder);
        let write = match expected {
            Some((term, node)) => write.with_leader(LeaderId {
                term,
                node_id: node.0,
            }),
            None => write,
        };
        // If openraft has ended, it drops the responder, which calls `done`.
        if let Err(fatal) = write.await {
            tracing::debug!(group = self.group.0, %fatal, "a write to a group that has ended on this node");
        }
    }

    /// The index up to which entries have to be applied before a linearizable read that begins now.
    pub(crate) async fn read_index(&self) -> Result<u64, NoReadIndex> {
        use openraft::error::LinearizableReadError as Error;
        let began = self.acks.now(0);
        // This sends a heartbeat at once. The read also waits for the exact count in `acks`.
        let read = self.raft.get_read_log_id(ReadPolicy::ReadIndex);
        let mut is_blocked = self.votes.is_blocked.subscribe();
        let read = tokio::select! {
            biased;
            _ = is_blocked.wait_for(|is_blocked| *is_blocked) => return Err(NoReadIndex::NotLeader(None)),
            read = read => read,
        };
        let (read, _) = read.map_err(|error| match error {
            RaftError::APIError(Error::ForwardToLeader(to)) => {
                NoReadIndex::NotLeader(to.leader_id.map(NodeId))
            }
            RaftError::APIError(cause @ Error::QuorumNotEnough(_)) => {
                NoReadIndex::NoQuorum(cause.to_string())
            }
            RaftError::Fatal(_) => NoReadIndex::Stopped,
        })?;
        // The read index is never before the first entry of the leader's own term, so this is that term.
        let term = read.committed_leader_id().term;
        let quorum = self
            .acks
            .wait_for_quorum_since(term, began, || self.voters());
        let confirmed = tokio::time::timeout(self.lease, quorum).await;
        confirmed.map_err(|_| {
            NoReadIndex::NoQuorum(format!("no quorum has answered within {:?}", self.lease))
        })?;
        Ok(read.index())
    }

    pub(crate) fn voters(&self) -> Vec<BTreeSet<NodeId>> {
        voters(&self.raft.metrics().borrow_watched())
    }

    /// The leader as this node knows it.
    pub(crate) fn watch_leader(&self) -> watch::Receiver<LeaderHint> {
        let mut metrics = self.raft.server_metrics();
        let this = self.this;
        let (tx, rx) = watch::channel(hint_of(&metrics.borrow_watched(), this));
        let mut is_blocked = self.votes.is_blocked.subscribe();
        tokio::spawn(async move {
            while !tx.is_closed() {
                tokio::select! {
                    biased;
                    changed = metrics.changed() => if changed.is_err() { return },
                    Ok(()) = is_blocked.changed() => {}
                }
                let mut hint = hint_of(&metrics.borrow_watched(), this);
                if *is_blocked.borrow() {
                    hint.leader = None;
                    hint.is_self = false;
                }
                tx.send_if_modified(|old| std::mem::replace(old, hint) != hint);
            }
        });
        rx
    }

    /// Calls `on_change` with the members, now and whenever the membership changes. Ends with the group.
    pub(crate) async fn watch_members(&self, mut on_change: impl FnMut(BTreeMap<NodeId, Member>)) {
        let mut metrics = self.raft.server_metrics();
        let mut last = None;
        loop {
            let config = Arc::clone(&metrics.borrow_and_update().membership_config);
            if last.as_ref() != Some(config.log_id()) {
                last = Some(*config.log_id());
                on_change(members_of(config.membership()));
            }
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// On the leader: the time since a quorum last acknowledged it. `None` before the first time.
    pub(crate) fn quorum_ack_age(&self) -> Option<Duration> {
        self.quorum_ack_age_in(&self.raft.metrics().borrow_watched())
    }

    /// Whether this node leads, and no quorum has acknowledged it for so long that another node may lead by now.
    pub(crate) fn is_cut_off(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if !metrics.state.is_leader() {
            return false;
        }
        let (term, voters) = (metrics.current_term, voters(&metrics));
        self.acks.time_without_quorum(term, &voters) >= self.cut_off_after
    }

    /// Whether this node leads, or has led others since it started.
    pub(crate) fn has_led(&self) -> bool {
        self.acks.has_any() || self.raft.metrics().borrow_watched().state.is_leader()
    }

    fn quorum_ack_age_in(&self, metrics: &openraft::RaftMetrics<Types>) -> Option<Duration> {
        if !metrics.state.is_leader() {
            return None;
        }
        self.acks.quorum_age(metrics.current_term, &voters(metrics))
    }

    pub(crate) fn status(&self) -> Status {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let index = |id: &Option<openraft::LogId<LeaderId>>| id.as_ref().map(|id| id.index);
        let replication = metrics.replication.iter().flatten();
        let running = match &*self.fault.borrow() {
            Some(fault) => Err(fault.to_string()),
            None => metrics
                .running_state
                .clone()
                .map_err(|fatal| fatal.to_string()),
        };
        // A replica that has stopped, or cannot store its vote, does not lead any more, and learns of no other leader.
        let is_running = running.is_ok() && !*self.votes.is_blocked.borrow();
        let leader = metrics.current_leader.filter(|_| is_running);
        Status {
            group: self.group,
            term: metrics.current_term.max(self.term_at_start),
            leader: leader.map(NodeId),
            is_leader: is_running && metrics.state.is_leader(),
            last_log: metrics.last_log_index,
            committed: remember_newest(
                &self.committed,
                index(&metrics.cluster_committed).max(index(&metrics.last_applied)),
            ),
            applied: index(&metrics.last_applied),
            purged: index(&metrics.purged),
            snapshot: index(&metrics.snapshot),
            voters: voters(&metrics),
            members: members_of(metrics.membership_config.membership()),
            replication: replication
                .map(|(id, matched)| (NodeId(*id), index(matched)))
                .collect(),
            quorum_ack_age: self.quorum_ack_age_in(&metrics),
            running,
        }
    }

    /// The newest committed entry that `node` has acknowledged, as far as this node knows.
    pub(crate) fn acknowledged_by(&self, node: NodeId) -> Option<u64> {
        let status = self.status();
        let matched = status.replication.get(&node).copied().flatten();
        let applied = self.pulses.applied_by(node);
        matched.min(status.committed).max(applied)
    }

    /// On the leader: those of `nodes` that respond, and the leader itself.
    pub(crate) fn responding(&self, nodes: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let term = self.raft.metrics().borrow_watched().current_term;
        let responds = |node: NodeId| {
            // The connection to a dead process ends at once. One to a host that is cut off does not.
            let is_connected = self.peers.level_of(node).is_some();
            let age = self.acks.node_age(term, node);
            is_connected && age.is_some_and(|age| age < self.cut_off_after)
        };
        let nodes = nodes.iter().copied();
        nodes
            .filter(|node| *node == self.this || responds(*node))
            .collect()
    }

    /// The current moment, for `responded_since`.
    pub(crate) fn now(&self) -> SentAt {
        self.acks.now(0)
    }

    /// On the leader: those of `nodes` that have answered a request which was sent after
    /// `moment`, and the leader itself.
    pub(crate) fn responded_since(
        &self,
        moment: SentAt,
        nodes: &BTreeSet<NodeId>,
    ) -> BTreeSet<NodeId> {
        let term = self.raft.metrics().borrow_watched().current_term;
        let responded =
            |node: NodeId| node == self.this || self.acks.has_answered_since(term, node, moment);
        let nodes = nodes.iter().copied();
        nodes.filter(|node| responded(*node)).collect()
    }

    /// The members in the state of the group, which are known before it runs.
    pub(crate) fn stored_members(&self) -> BTreeMap<NodeId, Member> {
        let (_, stored) = self.state.applied();
        let membership = stored.and_then(|(_, bytes)| membership_from_bytes(&bytes).ok());
        membership.as_ref().map_or_default(members_of)
    }

    /// Waits until the status fulfils `condition`. Returns whether it did in time.
    pub(crate) async fn wait_until(
        &self,
        within: Duration,
        condition: impl Fn(&Status) -> bool,
    ) -> bool {
        let mut metrics = self.raft.metrics();
        let waiting = async {
            loop {
                // Marks the metrics as seen before they are checked, so that a change in between is not missed.
                drop(metrics.borrow_and_update());
                if condition(&self.status()) {
                    return true;
                }
                if metrics.changed().await.is_err() {
                    return false;
                }
            }
        };
        tokio::time::timeout(within, waiting).await.unwrap_or(false)
    }

    /// Waits until openraft has ended. Returns the reason, or `None` after a shutdown.
    pub(crate) async fn ended(&self) -> Option<String> {
        // This channel ends with openraft. Its metrics do as well, but they change with each entry.
        let mut votes = self.raft.watch_vote_progress();
        while votes.changed().await.is_ok() {}
        match self.raft.with_raft_state(|_| ()).await {
            // openraft reports the end of its state machine like a shutdown.
            Err(Fatal::Stopped) if !self.is_shut_down.load(Ordering::Acquire) => {
                Some("the task that applies entries has ended".to_owned())
            }
            Ok(()) | Err(Fatal::Stopped) => None,
            Err(fatal) => Some(fatal.to_string()),
        }
    }

    /// Makes the maintenance of this group stop the replica.
    pub(crate) fn stop_because(&self, fault: StorageFault) {
        self.fault.send_replace(Some(fault));
    }

    /// Why the positions that callers know mean nothing here: other nodes continue the history of this replica.
    pub(crate) fn other_history(&self) -> Option<StorageFault> {
        let fault = self.fault.borrow();
        let fault = fault.as_ref();
        fault
            .filter(|fault| matches!(fault, StorageFault::MajorityWorked { .. }))
            .cloned()
    }

    /// Waits until this replica has to stop, and returns why.
    pub(crate) async fn must_stop(&self) -> StorageFault {
        let mut faults = self.fault.subscribe();
        loop {
            let fault = faults.borrow_and_update().clone();
            if let Some(fault) = fault {
                return fault;
            }
            let _ = faults.changed().await; // never fails, since this object has the sender
        }
    }

    /// Starts a snapshot, which flushes the state. The log can be purged up to it.
    pub(crate) async fn trigger_snapshot(&self) {
        let _ended = self.raft.trigger().snapshot().await;
    }

    pub(crate) async fn trigger_purge(&self, upto: u64) {
        let _ended = self.raft.trigger().purge_log(upto).await;
    }

    #[cfg(feature = "testing")]
    pub(crate) async fn panic(&self) {
        let panicking = self
            .raft
            .with_raft_state(|_| -> () { panic!("for a test") });
        drop(panicking.await);
    }

    #[cfg(feature = "testing")]
    pub(crate) async fn panic_in_state_machine(&self) {
        let panicking = self
            .raft
            .external_state_machine_request(|_| panic!("for a test"));
        drop(panicking.await);
    }

    pub(crate) async fn shutdown(&self) {
        self.is_shut_down.store(true, Ordering::Release);
        if let Err(cause) = self.raft.shutdown().await {
            tracing::warn!(group = self.group.0, %cause, "a group did not shut down properly");
        }
    }
}

fn outcome(result: Option<openraft::raft::ClientWriteResult<Types>>) -> WriteOutcome {
    match result {
        Some(Ok(applied)) => WriteOutcome::Applied {
            index: applied.log_id.index,
            replies: applied.data.into_any(),
        },
        Some(Err(ClientWriteError::ForwardToLeader(to))) => WriteOutcome::NotLeader {
            leader: to.leader_id.map(NodeId),
        },
        // The only precondition of our writes is `with_leader`, and it is checked before the append.
        Some(Err(
            ClientWriteError::PreconditionFailed(_) | ClientWriteError::ChangeMembershipError(_),
        )) => WriteOutcome::NotLeader { leader: None },
        Some(Err(ClientWriteError::LogEntryDiscarded(_))) | None => WriteOutcome::Unknown,
    }
}

fn hint_of(metrics: &openraft::metrics::RaftServerMetrics<Types>, this: NodeId) -> LeaderHint {
    let leader = metrics.current_leader.map(NodeId);
    LeaderHint {
        term: metrics.vote.leader_id.term,
        leader,
        is_self: leader == Some(this) && metrics.state.is_leader(),
    }
}

fn members_of(membership: &CoreMembership) -> BTreeMap<NodeId, Member> {
    let nodes = membership.nodes();
    nodes
        .map(|(id, member)| (NodeId(*id), member.clone()))
        .collect()
}

fn voters(metrics: &openraft::RaftMetrics<Types>) -> Vec<BTreeSet<NodeId>> {
    voters_of(metrics.membership_config.membership())
}

fn voters_of(membership: &CoreMembership) -> Vec<BTreeSet<NodeId>> {
    let sets = membership.get_joint_config();
    sets.iter()
        .map(|set| set.iter().copied().map(NodeId).collect())
        .collect()
}

/// openraft writes its own types and a type of Rust before the error of a disk.
fn without_types(fatal: &str) -> String {
    let error = format!("{}: ", std::any::type_name::<std::io::Error>());
    let cause = fatal.rsplit_once(&error).map(|(_, cause)| cause);
    cause.unwrap_or(fatal).to_owned()
}

/// Returns the newest index that was ever passed.
fn remember_newest(newest: &parking_lot::Mutex<Option<u64>>, index: Option<u64>) -> Option<u64> {
    let mut newest = newest.lock();
    *newest = (*newest).max(index);
    *newest
}

#[cfg(test)]
mod tests {
    use super::{Types, remember_newest, without_types};
    use openraft::StorageError;
    use openraft::error::{ErrorSource, Fatal};

    #[test]
    fn an_error_of_the_disk_at_the_start_is_reported_without_types() {
        let cause = std::io::Error::other("flushing the state: Corruption: x");
        let cause = ErrorSource::from_error(&cause);
        let fatal = Fatal::<Types>::from(StorageError::<Types>::write_snapshot(None, cause));
        let text = without_types(&fatal.to_string());
        assert_eq!(text, "flushing the state: Corruption: x");
        assert_eq!(without_types("panicked"), "panicked");
    }

    #[test]
    fn the_committed_index_does_not_decrease_when_the_leader_changes() {
        let newest = parking_lot::Mutex::default();
        assert_eq!(remember_newest(&newest, None), None);
        assert_eq!(remember_newest(&newest, Some(835)), Some(835));
        assert_eq!(remember_newest(&newest, Some(569)), Some(835));
        assert_eq!(remember_newest(&newest, None), Some(835));
        assert_eq!(remember_newest(&newest, Some(840)), Some(840));
    }
}
