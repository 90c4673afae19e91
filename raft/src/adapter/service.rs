//! Answers the consensus calls that a group receives from its peers, by passing them to openraft.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use tonic::{Status, Streaming, async_trait};

use holdfast_proto::{peer as wire, v1::Stage};

use crate::adapter::codec::{self, Malformed};
use crate::adapter::consensus::{Consensus, NoReadIndex};
use crate::adapter::types::Types;
use crate::failpoints;
use crate::fitness::verdict;
use crate::peer::append_stream::REPLY_TIMEOUT;
use crate::peer::server::{GroupService, Sender};
use crate::types::NodeId;

type Replies = Pin<Box<dyn Stream<Item = Result<wire::AppendReply, Status>> + Send + 'static>>;

fn malformed(cause: &Malformed) -> Status {
    Status::invalid_argument(cause.to_string())
}

/// openraft has ended, because the node is shutting down. The caller backs off.
fn ended(cause: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("the group has ended on this node: {cause}"))
}

/// The leader backs off, and does not count this node towards its quorum.
fn disk_hangs() -> Status {
    Status::unavailable("the disk of this node hangs")
}

#[async_trait]
impl GroupService for Arc<Consensus> {
    /// Replies come in the order of the requests.
    fn append_stream(
        &self,
        from: Sender,
        frames: BoxStream<'static, wire::AppendRequest>,
    ) -> Replies {
        // The leader opens another stream whenever replies are missing. Their entries would pile up in memory.
        if self.unfinished_sync() >= REPLY_TIMEOUT {
            return Box::pin(futures::stream::iter([Err(disk_hangs())]));
        }
        let receiver = Arc::new((Arc::clone(self), from));
        // The stream ends at a frame that is refused, since the frames after it could leave a gap.
        let requests = frames
            .then(move |frame| {
                let receiver = Arc::clone(&receiver);
                async move {
                    let (consensus, from) = &*receiver;
                    consensus.receive_append(from, frame).await
                }
            })
            .take_while(|request| std::future::ready(request.is_ok()))
            .filter_map(|request| std::future::ready(request.ok()));
        let pulses = Arc::clone(&self.pulses);
        let replies = self
            .raft
            .stream_append(requests)
            .map(move |result| match result {
                Ok(result) => {
                    failpoints::reach("append::before-reply");
                    Ok(codec::appended_to_wire(&result, pulses.own()))
                }
                Err(fatal) => Err(ended(fatal)),
            });
        Box::pin(replies)
    }

    async fn heartbeat(
        &self,
        from: Sender,
        beat: wire::AppendRequest,
    ) -> Result<wire::AppendReply, Status> {
        let request = self.receive_append(&from, beat).await?;
        let result = self.raft.append_entries(request).await.map_err(ended)?;
        // openraft has seen the heartbeat, so this node starts no election.
        if result.is_ok() && self.must_not_count() {
            return Err(disk_hangs());
        }
        let pulse = self.pulses.own_with_digests();
        Ok(codec::appended_to_wire(&result, pulse))
    }

    async fn vote(&self, request: wire::VoteRequest) -> Result<wire::VoteReply, Status> {
        let mut request = self.receive_vote_request(request)?;
        self.authorize_transfer(&mut request).await;
        let reply = self.raft.vote(request).await.map_err(ended)?;
        Ok(codec::vote_reply_to_wire(&reply, self.pulses.own()))
    }

    async fn pre_vote(&self, request: wire::VoteRequest) -> Result<wire::VoteReply, Status> {
        let request = self.receive_vote_request(request)?;
        let reply = self.raft.pre_vote(request).await.map_err(ended)?;
        Ok(codec::vote_reply_to_wire(&reply, self.pulses.own()))
    }

    async fn transfer(
        &self,
        request: wire::TransferRequest,
    ) -> Result<wire::TransferReply, Status> {
        let request = codec::transfer_from_wire(request).map_err(|cause| malformed(&cause))?;
        let reply = self.raft.handle_transfer_leader(request);
        let reply = reply.await.map_err(ended)?;
        Ok(codec::transfer_reply_to_wire(&reply))
    }

    async fn read_index(&self) -> Result<wire::ReadIndexReply, Status> {
        use wire::read_index_reply::{NotLeader, Result as Outcome};
        self.follower_reads.send_replace(());
        let outcome = match Consensus::read_index(self).await {
            Ok(index) => Outcome::Index(index),
            Err(NoReadIndex::NotLeader(leader)) => Outcome::NotLeader(NotLeader {
                leader: leader.map_or(0, |node| node.0),
            }),
            Err(NoReadIndex::NoQuorum(why)) => Outcome::NoQuorum(why),
            Err(NoReadIndex::Stopped) => return Err(ended("it was stopped")),
        };
        Ok(wire::ReadIndexReply {
            result: Some(outcome),
        })
    }

    async fn install(
        &self,
        frames: Streaming<wire::SnapshotFrame>,
    ) -> Result<wire::SnapshotReply, Status> {
        self.verify_running()?;
        let receiving = self.transfers.receive(self.group, &self.state, frames);
        let (vote, snapshot) = receiving.await?;
        let installing = self.raft.install_full_snapshot(vote, snapshot);
        let reply = installing.await.map_err(ended)?;
        Ok(wire::SnapshotReply {
            vote: Some(codec::vote_to_wire(&reply.vote)),
        })
    }

    async fn kept_parts(&self, offer: wire::SnapshotOffer) -> Result<wire::KeptParts, Status> {
        self.verify_running()?;
        let kept = self.transfers.kept_parts(self.group, &self.state, offer);
        kept.await
    }
}

impl Consensus {
    fn unfinished_sync(&self) -> Duration {
        let measured = self.peers.fitness.measured.borrow();
        let log = verdict::find(&measured, self.this, Stage::Log);
        Duration::from_millis(log.map_or(0, |log| log.unfinished_ms))
    }

    /// openraft answers heartbeats without the disk. A leader that needs this node for its quorum would stay, although it
    /// can commit nothing, and although a majority works without this node.
    fn must_not_count(&self) -> bool {
        self.peers.fitness.unfit(self.this).is_some() && self.unfinished_sync() >= REPLY_TIMEOUT
    }

    /// Fails if this replica has stopped. It could receive a snapshot, but not install it. So the leader would send the
    /// same one again and again, and purge nothing of the log after it.
    fn verify_running(&self) -> Result<(), Status> {
        self.status().running.map_err(ended)
    }

    /// Decodes a request of a leader, unless this node must not follow it.
    async fn receive_append(
        &self,
        from: &Sender,
        mut frame: wire::AppendRequest,
    ) -> Result<AppendEntriesRequest<Types>, Status> {
        let pulse = frame.pulse.take();
        let request = codec::append_from_wire(frame).map_err(|cause| malformed(&cause))?;
        let verified = self.verify_leader(&request).await;
        verified.map_err(|fault| Status::failed_precondition(fault.to_string()))?;
        self.pulses.receive_from_leader(from, pulse.as_ref());
        Ok(request)
    }

    /// Decodes a request of a candidate, unless this node must not vote with it yet.
    fn receive_vote_request(
        &self,
        request: wire::VoteRequest,
    ) -> Result<VoteRequest<Types>, Status> {
        let request = codec::vote_request_from_wire(request).map_err(|cause| malformed(&cause))?;
        let candidate = NodeId(request.vote.leader_id.node_id);
        let verified = self.peers.verify_may_vote_with(candidate);
        verified.map_err(Status::unavailable)?;
        Ok(request)
    }
}
