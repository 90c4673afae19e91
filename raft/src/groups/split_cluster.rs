//! Decides which side continues if a node was recovered as a cluster of its own although the other nodes worked.
//!
//! The node was only cut off, so that the cluster exists twice. The side whose history did not stop continues: the other
//! nodes, if they had a leader and a majority at the time of the recovery. The recovered side then stops (HF6005). After
//! a real loss, the old nodes had neither, and they stay refused even if a majority of them returns.
//!
//! Each node remembers when its cluster worked, also after a restart. The recovered side asks the members that it has
//! left. The other side asks when the node was recovered, and tells it to stop. Either of them may be unable to reach the
//! other. Times are sent as ages, so that wrong clocks do not matter unless they are corrected in between.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use prost::Message;
use tokio::sync::oneshot;

use holdfast_proto::peer as wire;
use holdfast_proto::peer::working_times::Period;

use crate::error::StorageFault;
use crate::log::{LogBackend, LogOp};
use crate::machine::Machine;
use crate::peer::identity::{Member, NodeRef, Recovery, Reservation};
use crate::platform;
use crate::replica::Replica;
use crate::types::NodeId;

use super::Groups;

/// How often a recovered cluster asks the members that it has left. Until they answer, both sides execute steps.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// A follower that hears nothing for this long has no leader.
const LEADER_SILENT_MAX: Duration = Duration::from_secs(2);
/// An election is no interruption, and neither is a busy machine.
const ELECTION_MAX_MS: u64 = 10_000;
/// A cluster has worked in few periods: only the loss of a majority or a restart of this node ends one.
const PERIODS_MAX: usize = 200;
/// How often a node notes that its cluster works.
const NOTE_EVERY: Duration = Duration::from_secs(1);
/// The times are stored after so many notes. If all nodes crash, they forget what came after that.
const NOTES_TO_STORE: u32 = 60;

/// The times in which the cluster of this node worked, by the wall clock of this node.
#[derive(Debug, Default)]
pub(crate) struct WorkingTimes {
    periods: Vec<Period>,
    /// Whether the last period began in this process. The cluster may have stopped before.
    is_current: bool,
}

impl WorkingTimes {
    pub(super) fn decode(stored: &[u8]) -> Self {
        Self {
            // Damaged ones only make a healthy side look like one that has stopped.
            periods: wire::WorkingTimes::decode(stored)
                .unwrap_or_default()
                .periods,
            ..Self::default()
        }
    }

    fn encode(&self) -> Vec<u8> {
        let periods = self.periods.clone();
        wire::WorkingTimes { periods }.encode_to_vec()
    }

    /// The cluster works now.
    fn add(&mut self, now_unix_ms: u64) {
        let last = self.periods.last_mut().filter(|last| {
            let pause_ms = now_unix_ms.abs_diff(last.until_unix_ms);
            self.is_current && pause_ms <= ELECTION_MAX_MS && now_unix_ms >= last.from_unix_ms
        });
        if let Some(last) = last {
            last.until_unix_ms = now_unix_ms;
            return;
        }
        self.is_current = true;
        if self.periods.len() >= PERIODS_MAX {
            self.periods.remove(0);
        }
        self.periods.push(Period {
            from_unix_ms: now_unix_ms,
            until_unix_ms: now_unix_ms,
        });
    }

    /// Whether the cluster has worked since this node started.
    #[cfg(feature = "testing")]
    pub(crate) fn has_worked_since_start(&self) -> bool {
        self.is_current
    }

    fn contains(&self, unix_ms: u64) -> bool {
        let mut periods = self.periods.iter();
        periods.any(|period| (period.from_unix_ms..=period.until_unix_ms).contains(&unix_ms))
    }
}

impl<M: Machine> Groups<M> {
    /// Notes that the cluster works now, if it does.
    fn note_work(&self) {
        let replicas = self.replicas.borrow();
        if replicas.iter().any(|replica| self.works(replica)) {
            let now_unix_ms = self.environment.clock.wall_ms();
            self.working_times.lock().add(now_unix_ms);
        }
    }

    /// Returns once the times in which the cluster worked are on the disk.
    pub(super) async fn store_working_times(&self) {
        self.note_work();
        let group = self.replicas.borrow().first().map(Replica::group);
        let Some(group) = group else { return };
        let (log, times) = (Arc::clone(&self.log), self.working_times.lock().encode());
        let storing = platform::blocking(move || log.store_working_times(&times));
        drop(storing.await); // fails only while the process ends
        let (done, synced) = oneshot::channel();
        let done = Box::new(move |result| drop(done.send(result)));
        self.log.submit(group, LogOp::Barrier, done).await;
        drop(synced.await);
    }

    /// Whether this replica has a leader and a majority, as far as this node can tell.
    fn works(&self, replica: &Replica<M>) -> bool {
        let status = replica.status();
        let has_leader = if status.is_leader {
            !replica.is_cut_off()
        } else {
            let silent_for = replica.leader_silent_for();
            silent_for.is_some_and(|silent| silent <= LEADER_SILENT_MAX)
        };
        let is_up =
            |node: &&NodeId| **node == self.this().id || self.peers.level_of(**node).is_some();
        let has_majority = status
            .voters
            .iter()
            .all(|voters| voters.iter().filter(is_up).count() > voters.len() / 2);
        status.running.is_ok() && has_leader && has_majority
    }

    /// Whether the cluster worked this long ago, as far as this node has seen.
    pub(super) fn worked_before(&self, age_ms: u64) -> bool {
        self.note_work();
        let then = self.environment.clock.wall_ms().saturating_sub(age_ms);
        self.working_times.lock().contains(then)
    }

    /// How long ago this cluster was recovered, if it was.
    pub(super) fn recovered_before_ms(&self) -> Option<u64> {
        let recovery = self.reservation()?.recovery?;
        let now_unix_ms = self.environment.clock.wall_ms();
        Some(now_unix_ms.saturating_sub(recovery.unix_ms))
    }

    /// Whether this cluster continues although `node`, one of its members, was recovered as a cluster of its own: this
    /// one worked at that time. The node then has to stop, and the status of this cluster names it.
    pub async fn continues_without(&self, node: NodeId) -> bool {
        let Some(peer) = self.peers.find(node) else {
            return false;
        };
        let address = &peer.member.peer_address;
        if !peer.is_split_off() {
            if !self.worked_at_recovery_of(address).await {
                return false;
            }
            peer.set_split_off();
            tracing::error!(
                node = node.0,
                "another node was recovered as a cluster of its own although this one worked; this one continues, and the other node \
                 stops (HF6005): replace it under a new id with `holdfast cluster replace`"
            );
        }
        // The node may know only earlier addresses of this cluster.
        let claim = wire::ProbeRequest {
            continues: true,
            ..wire::ProbeRequest::default()
        };
        drop(self.ask(address, claim).await); // repeated as long as the node answers
        true
    }

    /// Whether the node at this address was recovered at a time when this cluster worked.
    async fn worked_at_recovery_of(&self, address: &str) -> bool {
        let Some(own) = self.reservation() else {
            return false;
        };
        let reply = self.probe_seed(address).await;
        let recovered = reply.filter(|reply| is_split(&own, reply));
        let Some(age_ms) = recovered.and_then(|reply| reply.recovered_before_ms) else {
            return false;
        };
        if self.worked_before(age_ms) {
            return true;
        }
        // This node may have been down at that time.
        let others = self.peers.all();
        let others = others.iter().map(|peer| &peer.member);
        let replies = self.ask_whether_worked(others, age_ms).await;
        let mut replies = replies.iter();
        replies.any(|reply| reply.worked_then && !is_split(&own, reply))
    }

    /// Asks nodes whether their cluster worked this long ago. Returns the replies.
    async fn ask_whether_worked(
        &self,
        members: impl Iterator<Item = &Member>,
        age_ms: u64,
    ) -> Vec<wire::ProbeReply> {
        let question = wire::ProbeRequest {
            recovered_before_ms: Some(age_ms),
            ..wire::ProbeRequest::default()
        };
        let asking = members.map(|member| self.ask(&member.peer_address, question.clone()));
        join_all(asking).await.into_iter().flatten().collect()
    }

    /// If this cluster was recovered: why it has to stop, if a lost member continues because its cluster worked at that
    /// time.
    pub(super) async fn find_split(&self) -> Option<StorageFault> {
        let own = self.reservation()?;
        let recovery = own.recovery.as_ref()?;
        if let Some(by) = recovery.continued_by {
            return Some(StorageFault::MajorityWorked { by });
        }
        let age_ms = self.recovered_before_ms()?;
        let replies = self
            .ask_whether_worked(recovery.lost.values(), age_ms)
            .await;
        // If both sides were recovered, the later one continues, because it is the one that worked at the first recovery.
        let gives_way = |reply: &wire::ProbeReply| {
            let other_age_ms = reply.recovered_before_ms.filter(|other| *other > age_ms);
            other_age_ms.is_some_and(|other_age_ms| self.worked_before(other_age_ms))
        };
        let mut others = replies.iter();
        let by =
            others.find(|reply| reply.worked_then && is_split(&own, reply) && !gives_way(reply))?;
        let by = NodeId(by.node.as_ref()?.id);
        Some(self.remember_split(by).await)
    }

    /// Stops this node, after a lost member has reported that it continues the cluster.
    pub(super) async fn give_way_to(&self, by: NodeRef) {
        let recovery = self.reservation().and_then(|own| own.recovery);
        let is_lost = |recovery: &Recovery| {
            let member = recovery.lost.get(&by.id);
            member.is_some_and(|member| member.incarnation == by.incarnation)
        };
        if recovery.is_some_and(|recovery| recovery.continued_by.is_none() && is_lost(&recovery)) {
            let fault = self.remember_split(by.id).await;
            self.stop_all(&fault);
        }
    }

    /// Stores who continues the cluster, since the other side may be out of reach at the next start.
    async fn remember_split(&self, by: NodeId) -> StorageFault {
        let mut own = self.reservation();
        if let Some(recovery) = own.as_mut().and_then(|own| own.recovery.as_mut()) {
            recovery.continued_by = Some(by);
        }
        if let Some(own) = own {
            if let Err(fault) = self.store_reservation(Some(own.clone())).await {
                tracing::error!(%fault, "the next start will not know that the other nodes continue the cluster");
            }
            self.identity.reserve(own);
        }
        StorageFault::MajorityWorked { by }
    }

    fn stop_all(&self, fault: &StorageFault) {
        for replica in &*self.replicas.borrow() {
            replica.consensus.stop_because(fault.clone());
        }
    }
}

/// Whether the reply comes from another side of this cluster, which has another genesis and the same namespace.
fn is_split(own: &Reservation, reply: &wire::ProbeReply) -> bool {
    reply.reservation.as_ref().is_some_and(|other| {
        other.namespace.as_ref() == own.namespace.as_bytes()
            && other.genesis.as_ref() != own.genesis.as_bytes()
    })
}

/// Remembers when the cluster works, as long as this node runs.
pub(super) async fn remember_work<M: Machine>(groups: Arc<Groups<M>>) {
    loop {
        for _ in 0..NOTES_TO_STORE {
            tokio::time::sleep(NOTE_EVERY).await;
            groups.note_work();
        }
        groups.store_working_times().await;
    }
}

/// In a cluster that was recovered: stops all replicas of this node as soon as a lost member reports that the others
/// worked all the time.
pub(super) async fn watch_lost_members<M: Machine>(groups: Arc<Groups<M>>) {
    loop {
        tokio::time::sleep(ASK_EVERY).await;
        if let Some(fault) = groups.find_split().await {
            return groups.stop_all(&fault);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(unix_ms: &[u64]) -> WorkingTimes {
        let mut times = WorkingTimes::default();
        for now in unix_ms {
            times.add(*now);
        }
        times
    }

    #[test]
    fn an_election_does_not_interrupt_the_work_and_a_lost_majority_does() {
        let times = times(&[1_000, 2_000, 9_000, 60_000, 61_000]);
        assert!(times.contains(5_000) && times.contains(60_500));
        assert!(!times.contains(30_000) && !times.contains(999) && !times.contains(61_001));
    }

    #[test]
    fn a_restart_interrupts_the_work_however_short_it_is() {
        let mut times = WorkingTimes::decode(&times(&[1_000, 2_000]).encode());
        times.add(4_000);
        assert!(times.contains(1_500) && !times.contains(3_000) && times.contains(4_000));
    }

    #[test]
    fn only_the_newest_periods_are_kept() {
        let periods = PERIODS_MAX as u64 + 1;
        let times = times(
            &(0..periods)
                .map(|hour| hour * 3_600_000)
                .collect::<Vec<_>>(),
        );
        assert_eq!(times.periods.len(), PERIODS_MAX);
        assert!(!times.contains(0) && times.contains(3_600_000));
    }
}
