//! `Replica`, the interface of one group to `node`: proposes commands, reads rows, and watches the leader.
//!
//! A quorum confirms every linearizable read after the read has begun. A replica that
//! lags behind waits, or refuses the read.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use holdfast_proto::peer::{self as wire, read_index_reply};

pub use crate::adapter::consensus::{ChangeError, LeaderHint, Status};
use crate::adapter::consensus::{Consensus, NoReadIndex};
pub use crate::adapter::snapshot_transfer::StateCopy;
use crate::divergence::Verdict;
use crate::error::{ProposeError, ReadError, StorageFault};
use crate::machine::Machine;
use crate::peer::identity::addressed;
use crate::proposer::Proposer;
use crate::state::{Effects, GroupState, RowSnapshot};
use crate::types::{GroupId, NodeId, Position};

/// Which rows a read may show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// Those of the moment when the read began, or newer ones.
    Linear,
    /// Those that this replica has.
    Stale,
    /// Those after the entry at this log index, or newer ones.
    AtLeast(u64),
}

/// How long a read waits until this replica has caught up.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(1);
/// A member that has started takes part in the group after fewer elections than this, even if some of them fail.
const ELECTIONS_AFTER_START_MAX: u32 = 5;

/// One group on this node.
pub struct Replica<M: Machine> {
    pub(crate) consensus: Arc<Consensus>,
    pub(crate) state: GroupState<M>,
    pub(crate) proposer: Arc<Proposer<M>>,
    pub(crate) leader: watch::Receiver<LeaderHint>,
    pub(crate) verdict: Arc<watch::Sender<Verdict>>,
    pub(crate) is_left_behind: watch::Sender<bool>,
}

impl<M: Machine> Clone for Replica<M> {
    fn clone(&self) -> Self {
        Self {
            consensus: Arc::clone(&self.consensus),
            state: self.state.clone(),
            proposer: Arc::clone(&self.proposer),
            leader: self.leader.clone(),
            verdict: Arc::clone(&self.verdict),
            is_left_behind: self.is_left_behind.clone(),
        }
    }
}

impl<M: Machine> Replica<M> {
    pub fn group(&self) -> GroupId {
        self.consensus.group
    }

    /// Proposes a command, and waits until it is applied on this node. After `ProposeError::Unknown` it may have been
    /// applied; after any other error it was not.
    pub async fn propose(&self, command: M::Command) -> Result<(M::Reply, Position), ProposeError> {
        let (done, answered) = oneshot::channel();
        self.propose_with(command, move |result| drop(done.send(result)));
        answered.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Like [`Replica::propose`]. `done` is called once, on any thread, and must not block.
    pub fn propose_with(
        &self,
        command: M::Command,
        done: impl FnOnce(Result<(M::Reply, Position), ProposeError>) + Send + 'static,
    ) {
        self.proposer.propose(command, Box::new(done));
    }

    /// Lets the commands that `propose` proposes share an entry, if they fit. It must not block, because all other
    /// commands wait for it.
    pub fn propose_together<T>(&self, propose: impl FnOnce() -> T) -> T {
        self.proposer.together(propose)
    }

    /// Ends the consensus of this replica, and answers all proposals.
    pub(crate) async fn end_consensus(&self) {
        self.proposer.stop();
        self.consensus.shutdown().await;
        // A write that is sent while openraft ends can stay in its channel, where it gets no answer.
        self.proposer.give_up();
    }

    /// Reads rows on a thread that may wait for the disk.
    pub async fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        query: impl FnOnce(&RowSnapshot<'_>) -> T + Send + 'static,
    ) -> Result<(T, Position), ReadError> {
        self.wait_until_fresh(freshness).await?;
        let read = self.state.read(|rows| (query(rows), rows.applied()));
        let (found, index) = read.await.map_err(ReadError::Storage)?;
        let position = Position {
            group: self.consensus.group,
            index,
            slot: 0,
        };
        Ok((found, position))
    }

    /// Reads the current rows of this replica on the calling thread. Only for a few rows
    /// that are most likely in memory.
    pub fn look<T>(&self, query: impl FnOnce(&RowSnapshot<'_>) -> T) -> T {
        self.state.look(query)
    }

    /// Waits until the rows of this replica are as fresh as a read needs them.
    pub async fn wait_until_fresh(&self, freshness: Freshness) -> Result<(), ReadError> {
        if let Some(fault @ StorageFault::Diverged { .. }) = self.state.fault() {
            return Err(ReadError::Storage(fault.clone()));
        }
        match freshness {
            Freshness::Stale => {}
            _ if self.is_left_behind() => return Err(ReadError::Unfit),
            Freshness::AtLeast(index) => {
                if let Some(fault) = self.consensus.other_history() {
                    return Err(ReadError::Storage(fault));
                }
                self.wait_applied(index).await?;
            }
            Freshness::Linear => {
                // Boxed, because the future of every read would otherwise have room for this one.
                let index = Box::pin(self.read_index()).await?;
                self.wait_applied(index).await?;
            }
        }
        Ok(())
    }

    async fn wait_applied(&self, wanted: u64) -> Result<(), ReadError> {
        let mut applied = self.state.applied_watch();
        let waiting = applied.wait_for(|applied| *applied >= wanted);
        let waited = tokio::time::timeout(CATCH_UP_MAX, waiting).await;
        match waited {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ReadError::Stopped),
            Err(_) => {
                let applied = *self.state.applied_watch().borrow();
                Err(ReadError::Behind { applied, wanted })
            }
        }
    }

    /// The index up to which a linearizable read needs entries. A follower gets it from its leader.
    async fn read_index(&self) -> Result<u64, ReadError> {
        let group = self.consensus.group;
        let leader = match self.consensus.read_index().await {
            Ok(index) => return Ok(index),
            Err(NoReadIndex::NotLeader(leader)) => leader,
            Err(NoReadIndex::NoQuorum(_)) => return Err(ReadError::NoLeader { group }),
            Err(NoReadIndex::Stopped) => return Err(ReadError::Stopped),
        };
        let leader = leader.ok_or(ReadError::NoLeader { group })?;
        let call = self.read_index_of(leader);
        let index = tokio::time::timeout(READ_INDEX_TIMEOUT, call).await;
        index.ok().flatten().ok_or(ReadError::NoLeader { group })
    }

    async fn read_index_of(&self, leader: NodeId) -> Option<u64> {
        let peer = self.consensus.peers.find(leader)?;
        let address = peer.address(self.consensus.group).ok()?;
        let request = addressed(wire::ReadIndexRequest {}, address);
        let reply = peer.consensus().read_index(request).await.ok()?;
        match reply.into_inner().result? {
            read_index_reply::Result::Index(index) => Some(index),
            read_index_reply::Result::NotLeader(_) | read_index_reply::Result::NoQuorum(_) => None,
        }
    }

    /// The last applied log index.
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.state.applied_watch()
    }

    /// Completes when this replica has stopped and applies nothing more.
    pub fn stopped(&self) -> impl Future<Output = ()> + Send + use<M> {
        let mut leader = self.leader.clone();
        async move { drop(leader.wait_for(|_| false).await) }
    }

    /// The effects of applied entries, in log order. A group has one reader.
    pub fn effects(&self) -> Effects<M> {
        self.state.effects()
    }

    /// The leader, as far as this node knows.
    pub fn watch_leader(&self) -> watch::Receiver<LeaderHint> {
        self.leader.clone()
    }

    pub fn status(&self) -> Status {
        self.consensus.status()
    }

    /// The number of commands that are not part of an entry yet.
    pub fn proposals_pending(&self) -> usize {
        self.proposer.pending()
    }

    /// The nodes that copy the state from this one.
    pub fn state_copies(&self) -> Vec<StateCopy> {
        self.consensus.transfers.copies(self.group())
    }

    /// An estimate of the size of a snapshot.
    pub fn snapshot_bytes(&self) -> u64 {
        self.state.disk_bytes()
    }

    /// Flushes everything that is applied, so that a restart does not apply it again. Returns the last flushed index,
    /// or `None` if it takes longer than `within`. The flush then continues.
    pub async fn snapshot(&self, within: Duration) -> Option<u64> {
        let applied = *self.applied().borrow();
        let flushed = async {
            loop {
                let last = self.consensus.status().snapshot;
                if last >= Some(applied) {
                    return last;
                }
                // openraft ignores this while it builds another snapshot, which may be older than `applied`.
                self.consensus.trigger_snapshot().await;
                let is_newer = |status: &Status| status.snapshot > last;
                if !self.consensus.wait_until(within, is_newer).await {
                    return None;
                }
            }
        };
        tokio::time::timeout(within, flushed).await.ok().flatten()
    }

    /// The last result of comparing the rows of this replica with those of the others.
    pub fn verdict(&self) -> Verdict {
        *self.verdict.borrow()
    }

    /// Compares the rows of this replica with those of the others now.
    pub(crate) fn compare(&self) -> Verdict {
        let status = self.consensus.status();
        let members = status.members.keys().copied().collect();
        self.consensus.pulses.compare(&status.voters, &members)
    }

    /// Whether a node is a member whose rows are not known to be the same as those of this replica.
    pub(crate) fn may_differ_from(&self, node: NodeId) -> bool {
        let is_member = self.consensus.status().members.contains_key(&node);
        is_member && !self.consensus.pulses.agrees_with(node)
    }

    /// On the leader: the time since a quorum last acknowledged it.
    pub fn quorum_ack_age(&self) -> Option<Duration> {
        self.consensus.quorum_ack_age()
    }

    /// Whether this node leads, but no quorum has acknowledged it for so long that another node may lead by now.
    /// Requests to this node would then wait in vain.
    pub fn is_cut_off(&self) -> bool {
        self.consensus.is_cut_off()
    }

    /// Whether this node has led, or a leader has called it, since it started. Before that, it knows only the members of
    /// an earlier time.
    pub fn has_taken_part(&self) -> bool {
        self.leader_silent_for().is_some() || self.consensus.has_led()
    }

    /// Whether this node may have been removed while it was down, because it has not taken part for much longer than an
    /// election takes.
    pub fn may_be_removed(&self) -> bool {
        let elections = self.consensus.cut_off_after * ELECTIONS_AFTER_START_MAX;
        self.consensus.running_for() > elections && !self.has_taken_part()
    }

    /// The wall clocks of the connected nodes, minus the monotonic clock of this node.
    pub fn clock_offsets_ms(&self) -> Vec<i64> {
        let offsets = self.consensus.peers.clock_offsets_ms().into_iter();
        offsets.map(|(_, offset)| offset).collect()
    }

    /// The newest feature level to which this group may rise, because every member can apply it. `None`: not all
    /// members are connected, or an operator holds the level on one of them.
    pub fn common_level(&self) -> Option<u32> {
        if self.consensus.peers.holds_level() {
            return None;
        }
        let members = self.consensus.status().members;
        let others = members.keys().filter(|node| **node != self.consensus.this);
        others
            .map(|node| self.consensus.peers.accepted_level_of(*node))
            .try_fold(M::LEVEL_MAX, |least, level| Some(least.min(level?)))
    }

    /// The last applied index, and the running digest of all row changes up to it.
    pub fn digest(&self) -> (u64, u128) {
        self.state.digest()
    }
}
