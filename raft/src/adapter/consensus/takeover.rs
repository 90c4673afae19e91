//! Starts an election at once after the process of the leader has died, or if the leader is unfit and does not hand over.
//!
//! The follower that notices this asks the other voters how long their logs are, and tells the one with the longest
//! to start an election. The two calls are a pre-vote, and a transfer of the leadership.
//!
//! # Why it is safe
//!
//! A takeover only makes an election begin earlier:
//!
//! 1. A pre-vote changes nothing, and the election that follows is an ordinary one of Raft. So a wrong suspicion costs a term,
//!    and never a committed entry.
//! 2. The old leader may still be alive. It serves no read without a majority, and the margin of workers covers the leases
//!    that it still renews.
//! 3. The candidate has the longest log of a majority, so it can win. It accepts only while it has the vote that it has
//!    reported, so several followers cause one election.

mod choice;

use std::time::Duration;

use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use openraft::raft::{TransferLeaderRequest, VoteRequest};
use tokio::time::{Instant, timeout, timeout_at};

use self::choice::{Choice, Voter, choose, is_quorum};
use super::Consensus;
use crate::{
    adapter::{
        codec,
        types::{CoreVote, Types},
    },
    peer::identity::addressed,
    types::NodeId,
};

impl Consensus {
    /// Replaces the leader `dead`, unless it is alive after all. `broken_at` is when the connection to it broke.
    pub(crate) async fn take_over(&self, dead: NodeId, broken_at: Instant) {
        if !self.pulses.is_leader_alive(dead, broken_at).await {
            self.replace_leader(dead).await;
        }
    }

    /// Gets another leader elected, as if `old` had transferred its leadership: without waiting for its lease.
    pub(crate) async fn replace_leader(&self, old: NodeId) {
        let own = self.own_state().await;
        let follows_old = |vote: &CoreVote| vote.committed && vote.leader_id.node_id == old.0;
        let Some(old_vote) = own.map(|own| own.vote).filter(follows_old) else {
            return;
        };
        // Afterwards, the ordinary election timeouts have passed.
        let end = Instant::now() + self.cut_off_after;
        let mut last_choice = None;
        while Instant::now() < end {
            let Some(voters) = self.ask_voters(old).await else {
                return;
            };
            let choice = choose(old_vote, &voters, &self.voters());
            match choice {
                Choice::Replaced => return,
                // The same choice means that the call is still on its way.
                Choice::Elect { candidate, vote } if last_choice != Some(choice) => {
                    debug_assert!(
                        choice::has_longest_log(candidate, &voters),
                        "{candidate:?} is to be elected with a short log"
                    );
                    last_choice = self.start_election(candidate, vote).await.then_some(choice);
                }
                Choice::Elect { .. } | Choice::Wait => {}
            }
            let is_replaced = self.wait_until(self.patience(), |status| {
                status.leader.is_some() && status.term > old_vote.leader_id.term
            });
            if is_replaced.await {
                return;
            }
        }
    }

    /// How long a takeover waits for a voter that a majority does not need, and before it looks at an election again.
    fn patience(&self) -> Duration {
        self.timings.heartbeat / 2
    }

    /// The voters that answer in time, with this node. `None` if this node does not vote, or its replica has stopped.
    async fn ask_voters(&self, old: NodeId) -> Option<Vec<Voter>> {
        let sets = self.voters();
        let mut others: Vec<NodeId> = sets.iter().flatten().copied().collect();
        if !others.contains(&self.this) {
            return None;
        }
        others.sort_unstable();
        others.dedup();
        others.retain(|node| *node != old && *node != self.this);
        let own = self.own_state().await?;
        let asking = others.into_iter().map(|node| self.ask(node, own));
        let mut asking: FuturesUnordered<_> = asking.collect();
        let (began, mut voters) = (Instant::now(), vec![own]);
        loop {
            let wait = if is_quorum(&sets, &voters) {
                self.patience()
            } else {
                self.timings.election_max
            };
            match timeout_at(began + wait, asking.next()).await {
                Ok(Some(answer)) => voters.extend(answer),
                Ok(None) | Err(_) => break,
            }
        }
        // Meanwhile, this node may have voted, or have read the last messages of the old leader.
        voters[0] = self.own_state().await?;
        Some(voters)
    }

    async fn own_state(&self) -> Option<Voter> {
        let read = self
            .raft
            .with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().copied()));
        let (vote, last) = read.await.ok()?;
        Some(Voter {
            node: self.this,
            vote,
            last,
            applied: self.pulses.applied_here(),
            is_slow: self.peers.fitness.slowness(self.this).is_some(),
        })
    }

    /// A pre-vote changes nothing, and its reply has the vote and the log of the receiver even if it is refused.
    async fn ask(&self, node: NodeId, own: Voter) -> Option<Voter> {
        self.peers.verify_may_vote_with(node).ok()?;
        let peer = self.peers.find(node)?;
        let address = peer.address(self.group).ok()?;
        let next = CoreVote::new(own.vote.leader_id.term + 1, self.this.0);
        let request = VoteRequest::new(next, own.last);
        let request = codec::vote_request_to_wire(&request, self.pulses.own());
        let reply = peer.consensus().pre_vote(addressed(request, address)).await;
        let reply = reply.ok()?.into_inner();
        let applied = reply.pulse.as_ref().map_or(0, |pulse| pulse.applied);
        let reply = codec::vote_reply_from_wire(reply).ok()?;
        Some(Voter {
            node,
            vote: reply.vote,
            last: reply.last_log_id,
            applied,
            is_slow: self.peers.fitness.slowness(node).is_some(),
        })
    }

    /// Makes `candidate` start an election, unless it has another vote than `vote` by now. So several followers can
    /// do this at the same time, and cause only one election. Returns whether the candidate has accepted.
    async fn start_election(&self, candidate: NodeId, vote: CoreVote) -> bool {
        let request = TransferLeaderRequest::new(vote, candidate.0, None);
        let accepted = if candidate == self.this {
            let reply = self.raft.handle_transfer_leader(request);
            reply.map(|reply| matches!(reply, Ok(Ok(())))).await
        } else {
            let sending = self.send_transfer(candidate, &request);
            let sent = timeout(self.timings.election_max, sending).await;
            sent.is_ok_and(|accepted| accepted.is_some())
        };
        tracing::info!(
            group = self.group.0,
            term = vote.leader_id.term,
            node = candidate.0,
            accepted,
            "the leader has died or is unfit; the follower with the longest log is asked to start an election"
        );
        accepted
    }

    /// `None` unless the receiver accepts.
    async fn send_transfer(
        &self,
        to: NodeId,
        request: &TransferLeaderRequest<Types>,
    ) -> Option<()> {
        let peer = self.peers.find(to)?;
        let address = peer.address(self.group).ok()?;
        let request = addressed(codec::transfer_to_wire(request), address);
        let reply = peer.consensus().transfer(request).await.ok()?;
        let reply = codec::transfer_reply_from_wire(reply.into_inner());
        reply.ok()?.ok()
    }
}
