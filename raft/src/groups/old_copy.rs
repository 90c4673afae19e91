//! Detects at a start that the data folder is an old copy, with the help of the other members.
//!
//! Such a node must not take part (HF6003): it lacks committed entries, and its vote could lose them everywhere. Its
//! folder has counted fewer starts than the other members have seen, or its log lacks entries that it has acknowledged.
//!
//! A member that does not reply at the start is asked again until it does. Before that, this node takes part in no
//! election with it. So an old copy is also found if its node starts first.
//!
//! Each node stores what it knows about the others beside its log, so it can answer while it starts itself. A stored
//! number may be too small. It must never be too large, because a node that lost nothing would be refused. So only
//! committed entries count, which no node truncates, and numbers belong to an incarnation, which an emptied data folder
//! changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tonic::Request;

use holdfast_proto::peer as wire;

use crate::error::StorageFault;
use crate::log::LogBackend;
use crate::machine::Machine;
use crate::peer::connections::Peer;
use crate::peer::identity::{Member, NodeRef, Reservation};
use crate::platform;
use crate::replica::Replica;
use crate::types::{GroupId, LogId, NodeId};

use super::Groups;

/// How long a connected peer that does not reply can delay a start. On a busy machine a reply can take seconds, and
/// without it an old copy could take part. A peer that is down costs less: the connect timeout or the keepalive ends the
/// call.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node waits before it asks a silent member again. No election timeout is much shorter, so this hardly delays
/// the first election after a start of all nodes.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// How often a node stores what it knows about its peers.
const REMEMBER_EVERY: Duration = Duration::from_secs(1);
/// The number of starts of a peer is stored under this group, which does not exist.
const STARTS: GroupId = GroupId(0);

impl<M: Machine> Groups<M> {
    /// Refuses an old copy of the data folder, and counts this start otherwise. The groups must not run yet. Returns the
    /// members that have not replied, for [`compare_later`].
    pub(super) async fn verify_not_old(
        &self,
        replicas: &[Replica<M>],
    ) -> Result<Vec<NodeId>, StorageFault> {
        let silent = self.compare_with_peers(replicas).await?;
        // Only after the check, because an old copy that is started again and again would otherwise reach the number of its
        // peers.
        let log = Arc::clone(&self.log);
        let counted = platform::blocking(move || log.count_start()).await;
        let starts = counted.map_err(|cause| StorageFault::io("counting the start", cause))??;
        // The number is durable before it is reported. So no crash leaves the peers with a larger one than the folder.
        self.starts.send_replace(starts);
        Ok(silent)
    }

    /// Compares the data folder with what the other members know about this node. Prevents elections with those that do
    /// not reply, and returns them.
    async fn compare_with_peers(
        &self,
        replicas: &[Replica<M>],
    ) -> Result<Vec<NodeId>, StorageFault> {
        let mut logs = replicas.iter().map(|r| self.log.state(r.group()));
        if logs.all(|log| log.vote.is_none()) {
            return Ok(Vec::new()); // this node has never taken part
        }
        let peers = self.other_members(replicas);
        let comparing = peers.iter().map(|peer| self.compare_with(peer, replicas));
        let compared = join_all(comparing).await;
        let mut silent = Vec::new();
        for (peer, has_replied) in peers.iter().zip(compared) {
            if !has_replied? {
                self.peers.prevent_votes_with(peer.node.id);
                silent.push(peer.node.id);
            }
        }
        Ok(silent)
    }

    /// Compares the data folder with what `peer` knows about this node. Returns whether it has replied.
    async fn compare_with(
        &self,
        peer: &Peer,
        replicas: &[Replica<M>],
    ) -> Result<bool, StorageFault> {
        let Some(known) = ask(peer, self.this()).await else {
            return Ok(false);
        };
        // This is read after the reply, which may contain what this node has acknowledged just now.
        let last = replicas.iter().map(|replica| {
            let index = |id: LogId| id.index;
            let (applied, _) = replica.state.applied();
            let log = self.log.state(replica.group());
            log.last.map(index).max(applied.map(index)).unwrap_or(0)
        });
        let found = wire::Progress {
            starts: self.log.starts()?,
            acknowledged: last.collect(),
        };
        compare(peer.node.id, &found, &known)?;
        Ok(true)
    }

    /// The other members, according to the newest memberships on this disk.
    fn other_members(&self, replicas: &[Replica<M>]) -> Vec<Arc<Peer>> {
        let stored = replicas.iter().map(|r| r.consensus.stored_members());
        let mut members: BTreeMap<NodeId, Member> = stored.flatten().collect();
        if members.is_empty() {
            let reservation = self.reservation();
            members = reservation.map_or_default(|r| r.members);
        }
        members.remove(&self.settings.node);
        let peers = members
            .iter()
            .map(|(id, member)| self.peers.connect(*id, member));
        peers.filter_map(Result::ok).collect() // each call reports an invalid address
    }

    /// What this node knows about another one. All numbers are 0 if it knows nothing.
    pub(super) async fn progress_of(&self, node: NodeRef) -> wire::Progress {
        self.remember_peers().await;
        let remembered = |group| self.log.remembered(node.incarnation, group);
        let cluster = self.reservation();
        let groups = cluster.iter().flat_map(Reservation::groups);
        wire::Progress {
            starts: remembered(STARTS),
            acknowledged: groups.map(remembered).collect(),
        }
    }

    /// Stores what this node knows about its peers, without a sync.
    pub(super) async fn remember_peers(&self) {
        let replicas = self.replicas.borrow().clone();
        let mut known = Vec::new();
        for peer in self.peers.all() {
            let NodeRef { id, incarnation } = peer.node;
            known.push((incarnation, STARTS, self.peers.starts_of(id)));
            for replica in &replicas {
                let acknowledged = replica.consensus.acknowledged_by(id);
                known.push((incarnation, replica.group(), acknowledged.unwrap_or(0)));
            }
        }
        let log = Arc::clone(&self.log);
        let storing = platform::blocking(move || {
            for (peer, group, number) in known {
                log.remember(peer, group, number);
            }
        });
        drop(storing.await); // fails only while the process ends
    }
}

/// Compares the data folder with what this member knows, once it replies. If the folder is an old copy, all replicas
/// stop.
pub(super) async fn compare_later<M: Machine>(groups: Arc<Groups<M>>, member: NodeId) {
    while let Some(peer) = groups.peers.find(member) {
        tokio::time::sleep(ASK_AGAIN_AFTER).await;
        let replicas = groups.replicas.borrow().clone();
        match groups.compare_with(&peer, &replicas).await {
            Ok(true) => break,
            Ok(false) => {}
            Err(fault) => {
                for replica in &replicas {
                    replica.consensus.stop_because(fault.clone());
                }
                return;
            }
        }
    }
    groups.peers.allow_votes_with(member);
}

/// Stores what this node knows about its peers, as long as it runs.
pub(super) async fn remember_regularly<M: Machine>(groups: Arc<Groups<M>>) {
    loop {
        tokio::time::sleep(REMEMBER_EVERY).await;
        groups.remember_peers().await;
    }
}

/// What `peer` knows about `this` node. `None`: it does not reply.
///
/// The reply also shows whether the release of the peer is too old. So that is known before any election with it.
async fn ask(peer: &Peer, this: NodeRef) -> Option<wire::Progress> {
    let request = wire::ProbeRequest {
        from: Some(this.to_wire()),
        ..wire::ProbeRequest::default()
    };
    let mut grpc = peer.consensus();
    let call = grpc.probe(Request::new(request));
    let reply = tokio::time::timeout(REPLY_TIMEOUT, call).await.ok()?;
    let reply = reply.ok()?.into_inner();
    peer.record_level(reply.level);
    Some(reply.caller_progress.unwrap_or_default())
}

/// Fails if `peer` knows that this node has come further than its data folder, which has `found`.
fn compare(
    peer: NodeId,
    found: &wire::Progress,
    known: &wire::Progress,
) -> Result<(), StorageFault> {
    let groups = found.acknowledged.iter().zip(&known.acknowledged);
    for (group, (found, known)) in (1_u32..).zip(groups) {
        if known > found {
            let cause = format!(
                "its log of group {group} ends with entry {found}, and the node has acknowledged entry {known} to node {}",
                peer.0
            );
            return Err(StorageFault::OldCopy { cause });
        }
    }
    if known.starts > found.starts {
        let cause = format!(
            "its number of starts is {}, and the node has reported {} to node {}",
            found.starts, known.starts, peer.0
        );
        return Err(StorageFault::OldCopy { cause });
    }
    Ok(())
}
